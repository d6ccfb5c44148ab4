/* What somebody in this process may ask about the node, beside the commands for locks in
 * include/locker/node.h. */
#pragma once

#include "base/bytes.h"
#include "node/node.h"

/* What the commands of these names tell. */
enum node_topic {
	ABOUT_STATS,
	ABOUT_NODES,
	ABOUT_PEERS, /* that section of INFO */
	ABOUT_HOT,
	ABOUT_TIMES,
	ABOUT_LOCKS,
	ABOUT_PULSE, /* no command: the shard answers at once, with nothing, however busy it is */
};

struct node_question {
	enum node_topic about;
	uint64_t cursor;     /* LOCKS; 0: the start */
	uint32_t count;      /* HOT, LOCKS */
	struct bytes prefix; /* LOCKS; at most KEY_MAX_BYTES */
};

/* @reply: what the command answers, in RESP3, valid during the call. Empty: the node is too busy,
 * or stops. A shard makes the call and serves no client meanwhile: copy the reply and return. */
typedef void (*node_answer_fn)(void *context, struct bytes reply);

/* How many shards the node has; 0: it does not run yet, or not any more. */
unsigned node_shards(struct locker_node *node);
/* Has the node been told to stop, and is not through yet? */
bool node_stops(struct locker_node *node);
/* Ask shard number @shard, modulo how many there are. It calls back exactly once. Waits for
 * nothing. -ESHUTDOWN: the node does not run yet, or not any more, or it stops and this is no
 * pulse; -EAGAIN: the shard has not taken earlier queries. Then there is no call. */
int node_ask(struct locker_node *node, unsigned shard, const struct node_question *q,
	node_answer_fn fn, void *context);
