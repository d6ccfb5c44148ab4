/* Who holds a key, as the nodes report it: for elections and observers.
 * Owner  the client's mutex. */
#pragma once

#include "client/lock.h"

enum { NODE_HASHES = 8 };

struct follower {
	struct locker_client *client;
	struct locker_bytes key; /* the owner's */
	/* Of a value, these bytes are what the owner is told about; the rest may change unnoticed.
	 */
	size_t (*shown)(const uint8_t *value, size_t bytes);
	/* The holder is another one, or nobody; or (@trouble) it cannot be found out now. */
	void (*changed)(struct follower *f, const struct locker_reply *trouble);
	bool thorough; /* ask a majority at the start and now and then: a node may have missed a
			  vote */

	struct request *watch; /* follows the key at a node */
	struct request *asked; /* a majority, where that node seems to be behind */
	bool crossed;          /* the node has shown a state since */
	bool overtaken;        /* a change has been reported since */
	enum { IN_TOUCH, BEHIND, SILENT } node;
	bool in_trouble;
	bool is_over;        /* the last that was reported of `token` is its end */
	bool doubts;         /* an expiry has been reported, and no majority has confirmed it */
	bool ahead;          /* the value came from elsewhere, and the node has not shown it yet */
	int64_t catch_up_ns; /* until then the node may show it, and nobody else is asked */
	/* A ring of the last values that the node has shown, back to the last question at most. */
	uint32_t node_hashes[NODE_HASHES];
	size_t node_values;
	size_t silent_nodes;   /* that have said, one after another, that they have no copy */
	size_t moves;          /* from node to node, each soon after the one before */
	int64_t moved_ns;      /* the last one */
	unsigned failures;     /* of questions, since an answer or a node in touch */
	unsigned told_attempt; /* of watch, when the last news came; 0: none */
	int64_t refused_ms;    /* the pause after the next refusal */
	int64_t doubt_ms;      /* likewise, after the next failure of a question that can wait */
	struct timer look;     /* what the node's state demands */
	struct timer check;    /* thorough, or doubts: the next question, whatever the node says */
	enum locker_outcome state; /* LOCKER_OK: held, LOCKER_NONE; else why it is not known */
	uint64_t token;            /* of the latest holder that was reported */
	struct lock_value *value;  /* LOCKER_OK */
};

/* The fields up to thorough are set. 0 or -ENOMEM; then follower_fini() is due. */
int follower_init(struct follower *f);
/* Begin to ask. */
void follower_start(struct follower *f);
void follower_fini(struct follower *f);
