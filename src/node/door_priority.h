/* How much of a busy processor TLS handshakes get. A few compete as equals with other threads:
 * the clients of a dead node have leases to extend. A crowd gives way, for strangers can make one.
 * It does not while the node has a reason of its own to expect holders.
 */
#pragma once

#include <stdint.h>

enum {
	DOOR_BURST_MS = 250, /* of processor time as an equal: some hundred handshakes */
	DOOR_SHARE = 200,    /* and one part in so many of all time: too little to show in a p99 */
	DOOR_EXPECT_MS = 15000, /* until the holders are back, or their leases over */
};

struct door_load {
	uint64_t used_ns;   /* processor time beyond the share, up to the burst */
	uint64_t expect_ns; /* for so much longer no processor time counts */
	bool crowded;       /* from a whole burst until half of it is made up for */
};

/* Handshakes have taken @cpu_ns of the last @elapsed_ns. */
void door_load_add(struct door_load *load, uint64_t cpu_ns, uint64_t elapsed_ns);

struct door_turns {
	void (*enter)(void *arg); /* a thread begins */
	bool (*turn)(void *arg);  /* false: that was the last one */
	_Atomic bool *expect;     /* set by any thread: holders are about to come */
	void *arg;
};

/* Take all turns, one at a time: on this thread, or on a nicer one while there is a crowd. */
void door_take_turns(const struct door_turns *turns);
