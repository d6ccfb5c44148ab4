/* A lock as its holder sees it: taken, kept by extensions, lost, given up.
 * Owner  the client's mutex, but for the atomic fields. At most one request of a lock is on its way
 *        (l->request), so its operations reach the nodes one after the other; one may wait behind
 *        it (l->queued).
 * Value  the nodes know the lock by its value, too. While it is not known whether an update has
 *        taken effect (l->next), that is found out before anything else is done: the same update
 *        again says so. */
#pragma once

#include "client/internal.h"

enum { LOCK_RANDOM_BYTES = 16 }; /* of a value that is made */

enum lock_state {
	LOCK_IDLE,
	LOCK_TAKING,
	LOCK_HELD,
	LOCK_RELEASING, /* or about to, behind an extension under way */
};

/* What waits behind the request that is under way. */
enum lock_queued { QUEUED_NOTHING, QUEUED_EXTEND, QUEUED_UPDATE, QUEUED_RELEASE };

struct lock_value {
	size_t bytes;
	uint8_t data[];
};

struct locker_lock {
	struct locker_client *client;
	_Atomic int64_t until_boot_ns, until_raw_ns; /* INT64_MIN: not held */
	_Atomic uint64_t token;

	enum lock_state state;
	struct locker_bytes key, value; /* in text; value also in *updated */
	struct lock_value *updated, *next;
	bool unsettled; /* an update to next may have taken effect */
	int64_t ttl_ms, risk_ns;
	int64_t patience_ns; /* with one node, for what has to leave time for another */
	int64_t at_least_ms; /* that nobody else may take the lock after a grant: until then it is
			      * not released, but left to its end */
	int64_t granted_ns;
	int64_t may_last_ns; /* by an extension of this grant whose outcome is not known */
	bool extend, value_is_given, value_is_shared;
	size_t prefix_bytes; /* of a value that is made */

	struct request *request;
	struct hearer *hearer; /* of the request; NULL: nobody asked for it */
	int64_t hedge_ns;      /* when a second node gets the request too */
	enum lock_queued queued;
	int64_t queued_ttl_ms;
	struct lock_value *queued_value;
	struct hearer *queued_hearer;

	struct timer timer;
	int64_t until_ns, extend_ns; /* on the client's time */
	bool warned;
	enum locker_outcome reason; /* why nothing has extended it */

	void (*tell)(struct locker_lock *l, enum locker_event event, enum locker_outcome reason);
	locker_event_fn on_event;
	void *context;
	struct callback events;
	bool pending; /* event is to be told */
	enum locker_event event;
	enum locker_outcome event_reason;

	uint8_t text[];
};

/* What an operation was called with. */
struct lock_wish {
	int64_t wait_ms, ttl_ms;
	struct locker_bytes value;
};

/* Under the mutex. LOCKER_OK: @hearer will be told; else it will not. */
enum locker_outcome lock_begin_acquire(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer);
enum locker_outcome lock_begin_extend(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer);
enum locker_outcome lock_begin_update(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer);
enum locker_outcome lock_begin_release(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer);
/* Lose it if its time is over, before its timer does. */
void lock_check(struct locker_lock *l);
/* Stop taking it, and tell nobody. */
void lock_cancel(struct locker_lock *l);
void lock_init(struct locker_lock *l);
/* Give it up in the background; those who wait for it are told that it is freed. */
void lock_fini(struct locker_lock *l);
/* Not positive: over. */
int64_t lock_left_ns(struct locker_lock *l, const struct instant *now);
