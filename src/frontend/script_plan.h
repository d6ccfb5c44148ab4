/* What a script of a lock library asks for, as one operation of the engine.
 *
 * The script runs three times, with the keys and arguments of the client, on a key that is free, on
 * one that is held with the client's own value, and on one that is held with a value that the
 * client cannot know. What it does and answers in each case tells whether it releases, extends,
 * takes or only looks. A script that no operation can carry out in one atomic step is refused. */
#pragma once

#include "engine/engine.h"
#include "frontend/script_lua.h"

enum plan_verb {
	PLAN_RELEASE,
	PLAN_EXTEND,
	PLAN_ADD, /* ttl_ms to what is left of the lease */
	PLAN_LOCK,
	PLAN_TAKE, /* lock, or extend one's own */
	PLAN_LOOK, /* nothing changes: the answer comes from plan_look() */
};

struct script_plan {
	enum plan_verb verb;
	struct bytes key, value;
	int64_t ttl_ms;
	bool exact;       /* TAKE: one's own lease ends after ttl_ms, too */
	uint64_t replies; /* for plan_reply() */
	const char *why;  /* it was refused: the rest of a sentence */
};

struct plan_input {
	struct bytes text;
	const struct bytes *keys, *argv;
	unsigned n_keys, n_argv;
	uint64_t wall_us; /* for PEXPIREAT and the like */
};

/* False: @ret->why. */
bool script_plan(const struct plan_input *in, struct script_plan *ret);
/* Whether there may be a plan, whatever the arguments. False: *ret_why. */
bool script_is_understood(struct bytes text, const char **ret_why);
/* Write the answer of PLAN_LOOK. @mine: the lock has the value of the plan. @left_ns: 0: it is
 * free. */
void plan_look(struct buf *b, bool resp3, const struct plan_input *in, bool mine, uint64_t left_ns);
/* Write the answer to an outcome of the operation; false: it is an error. */
bool plan_reply(struct buf *b, bool resp3, uint64_t replies, enum outcome outcome);
