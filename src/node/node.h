/* What lockerd needs beside include/locker/node.h: a node from flags, its log on stderr. */
#pragma once

#include <stddef.h>

#include "locker/node.h"
#include "node/config.h"

const char *node_version(void);

/* Log to stderr as @cfg says, with the time and the node's id. Process-wide. */
void node_set_log(const struct config *cfg);

/* As locker_node_new(), of a configuration that was read already. NULL: out of memory. */
struct locker_node *node_embed(const struct config *cfg);

struct node_health {
	bool useful; /* a master votes, a replica has its copy, another node serves its clients */
	uint32_t hung_s; /* for so long a read of users, secrets or certificates has hung; or 0 */
	char text[240];  /* what it does, or what it waits for, in a few words */
};
/* Any thread, until locker_node_free(). False: the node does not run yet, or not any more. */
bool node_health(struct locker_node *node, struct node_health *ret);

struct node_turns {
	uint32_t n[THREADS_MAX + 1];
};
/* Has each thread of the node turned since this last said so? Of a thread that hangs it never does.
 * @since: zeroes at first. */
bool node_turned(struct locker_node *node, struct node_turns *since);

/* What to tell whoever waits for a node that was started; contains the word `ready`. */
void node_ready_line(const struct locker_node *node, char *ret, size_t bytes);
