/* Commands in the caller's words, and their whole replies: what locker_ask() sends and gets. */
#pragma once

#include "client/internal.h"

struct answer {
	struct locker_answer seen; /* by the caller; its pointers lead to what follows */
	char node[80];
	char message[sizeof((struct locker_reply *)0)->message];
	uint8_t reply[];
};

/* VERB_RAW: the caller's words, and the last reply to them. */
struct raw {
	struct answer *answer; /* empty at first: once sent, a command cannot say LOCKER_MEMORY */
	enum locker_repeat repeat;
	bool same_node;
	size_t wait_at, n;
	struct bytes at[];
};

/* LOCKER_OK; LOCKER_USAGE; LOCKER_LIMIT; LOCKER_MEMORY. */
enum locker_outcome raw_new(const struct locker_words *words, struct raw **ret);
/* 0 or -ENOBUFS. @wait_ms: what is left of the wait. */
int raw_encode(const struct raw *raw, int64_t wait_ms, struct buf *out);
/* Keep the reply that is being read, and what it says. */
void raw_replied(struct locker_client *c, struct request *r, const struct locker_reply *reply);
void raw_free(struct raw *raw);
/* What came of all tries. */
struct answer *raw_take_answer(struct request *r, const struct locker_reply *reply);
/* One that has no reply. NULL: out of memory. */
struct answer *answer_new(struct bytes reply);
