/* Keys, and the actors that hold or watch them. One thread runs all actors, so each key knows
 * its true holder. */
#pragma once

#include <locker/locker.h>

enum {
	HOLD_MAX_MS = 1500, /* by a holder that has a rival */
	/* A key with a waiter may be unused for a lease, if its grant was lost with a node, and
	 * then for this long, until the waiter has left that node. */
	FAILOVER_MS = 3000,
	/* A node shows an update before it is decided, and a write-back may undo it there
	 * (protocol.md 4). That is sent before the update succeeds, and lives so long. */
	UNDO_MS = 1000,
	UPDATES_KEPT = 1 << 16,
};

struct habit {
	const char *name;
	const struct role *role;
	int rivals;       /* each at another client */
	bool takes_turns; /* gives the key up after a while */
	bool by_hand;     /* extends when half of the lease is over */
	bool updates;     /* changes the value */
	bool frees;       /* frees the lock or election, whatever is under way */
	bool is_watched;  /* by an observer and a follower at each of three nodes */
};

struct state {
	uint64_t token; /* of the last grant */
	long updates;   /* the number in its value; 0 before the first update */
	long base;      /* of a watcher: the number that this update was to replace */
	bool is_held;
};

struct key {
	char name[32];
	const struct habit *habit;
	struct actor *last; /* has got the last grant */
	struct state state;
	int64_t unused_since_ms; /* 0: it is held, or that was reported */
};

struct actor {
	const struct role *role;
	struct key *key;
	struct locker_client *client;
	struct locker_lock *lock; /* NULL also if it is freed, and a callback is still to come */
	struct locker_election *election;
	struct locker_observer *observer;

	/* Of a holder or a candidate. */
	bool holds, has_asked;
	long updates;
	int64_t next_ms; /* of the next acquisition or update */
	int64_t end_ms;  /* of its turn */

	/* Of an observer or a follower. */
	struct state seen;
	struct state owed; /* it has yet to see this state, or a later one */
	int64_t owed_since_ms;
};

struct role {
	void (*step)(struct actor *a, int64_t at_ms);
	void (*end)(struct actor *a);
};

extern const struct role role_holder, role_candidate, role_observer;
extern const struct role role_follower; /* an election that only observes */

extern struct trial {
	int64_t ttl_ms;
	int keys, grants;
	int64_t succeeded_ms[UPDATES_KEPT]; /* by the number of an update; 0: it has not */
} trial;

int64_t now_ms(void);
/* Prints a violation. @kind is "unsafe", "late" or "excused". */
void report(const char *kind, const struct key *k, const char *what, const char *detail);
/* Judges the grant, and makes @a the key's holder. */
void begin_turn(struct actor *a, uint64_t token);
void end_turn(struct actor *a);
void lose_turn(struct actor *a, enum locker_outcome reason);
void judge_unused(struct key *k, int64_t at_ms);
