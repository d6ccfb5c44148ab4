/* For tests of waiters that need to know the queue owner. */
#pragma once

#include <stdio.h>

#include "base/hash.h"
#include "cluster_fixture.h"

/* A key of the last of 64 slots. Among nodes 1 to 4 its queue owner is node 1, and next node 3. */
static inline const char *key_of_node_1(void)
{
	static char key[16];
	for (unsigned i = 0; key[0] == '\0'; i++) {
		(void)snprintf(key, sizeof key, "k%u", i);
		uint64_t hash = hash_bytes(bytes_str(key)), next = hash_mix(hash, 3);
		if (hash_slot(hash, 64) != 63 || hash_mix(hash, 1) < next ||
			hash_mix(hash, 2) > next || hash_mix(hash, 4) > next)
			key[0] = '\0';
	}
	return key;
}

static inline void set_all_ways(struct fixture *f, unsigned way_ms)
{
	for (unsigned from = 1; from <= f->n; from++)
		for (unsigned to = 1; to <= f->n; to++)
			f->way_ms[from][to] = way_ms;
}
