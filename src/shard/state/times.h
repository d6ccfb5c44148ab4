/* How long locks took: a histogram each of grants, waits and holds.
 *
 * Owner  the shard thread, which counts without a lock or a system call, in some ten instructions.
 * Source the buckets are those of Gil Tene's HdrHistogram with one step for each power of two. */
#pragma once

#include <stddef.h>

#include "engine/engine.h"

enum { TIME_BUCKETS = 64 };

enum time_kind {
	TIME_GRANT, /* from a LOCK that does not wait to its grant */
	TIME_WAIT,  /* from a LOCK with WAIT to its grant */
	TIME_HOLD,  /* from the grant to the RELEASE */
	TIME_KINDS,
};

/* With 100,000 locks held, 64 bits of nanoseconds last two days. */
__extension__ typedef unsigned __int128 times_sum;

struct times {
	/* Bucket i counts what took at least 2^i ns and less than twice that; bucket 0 also 0 ns.
	 */
	uint64_t buckets[TIME_KINDS][TIME_BUCKETS];
	times_sum sum_ns[TIME_KINDS];
};

static inline void times_add(struct times *t, enum time_kind kind, uint64_t ns)
{
	t->buckets[kind][63 - __builtin_clzll(ns | 1)]++;
	t->sum_ns[kind] += ns;
}

/* An operation has ended with @r; @waits: its client had asked to wait. */
static inline void times_count(struct times *t, const struct result *r, bool waits)
{
	if (r->outcome != OUT_OK)
		return;
	if (r->kind == OP_LOCK)
		times_add(t, waits ? TIME_WAIT : TIME_GRANT, r->elapsed_ns);
	else if (r->kind == OP_RELEASE && r->held_ns != 0)
		times_add(t, TIME_HOLD, r->held_ns);
}
