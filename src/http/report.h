/* What the node said of itself, and what it is made into for those who ask by HTTP. */
#pragma once

#include "http/text.h"

enum topic {
	TOPIC_STATS, /* the replies of these commands, in RESP3 */
	TOPIC_NODES,
	TOPIC_PEERS, /* INFO PEERS */
	TOPIC_HOT,
	TOPIC_TIMES,
	TOPICS,
};

/* LAG: a lock of the node's own, taken and given back. */
struct probe {
	bool done; /* within the time that whoever asks can wait */
	bool granted;
	double seconds; /* that it took, or has taken so far */
};

struct report {
	/* What each topic's reply was decoded to; all are there. */
	const struct resp_value *about[TOPICS];
	struct probe probe;
};

struct locker_node;

/* holder.c: who holds @key by this node's copy, as JSON; null: nobody, or it cannot tell. Asks no
 * thread. */
void holder_write(struct locker_node *node, struct bytes key, struct buf *b);

/* metrics.c: /metrics */
void metrics_write(const struct report *r, struct buf *b);
/* Those that no shard knows. */
void metrics_write_health(struct locker_node *node, struct buf *b);
/* process.c: those that every program has, by the names that they have everywhere */
void process_write(struct buf *b);
/* ready.c: would this node serve a lock, and has it done with its start? @why gets a line that says
 * what it is, or waits for. */
bool ready_write(const struct report *r, struct buf *why);
/* page_state.c: /state.json, what the page shows */
void state_write(const struct report *r, struct locker_node *node, struct buf *b);
/* /locks.json, made of the reply of LOCKS; and who holds the very key @name, if it is not empty */
void locks_write(struct bytes reply, struct locker_node *node, struct bytes name, struct buf *b);
/* A whole reply, or NULL: it is broken, or memory is out. To be freed; its texts are in @reply. */
struct resp_value *report_decode(struct bytes reply);

/* Of a map in a report: the value, or NULL; the number, or 0; the text, or none. */
static inline const struct resp_value *value_of(const struct resp_value *map, const char *name)
{
	return map == NULL ? NULL : resp_map_get(map, name);
}

static inline int64_t number_of(const struct resp_value *map, const char *name)
{
	const struct resp_value *v = value_of(map, name);
	return v == NULL ? 0 : v->num;
}

static inline struct bytes text_of(const struct resp_value *map, const char *name)
{
	const struct resp_value *v = value_of(map, name);
	return v == NULL ? (struct bytes){} : v->str;
}
