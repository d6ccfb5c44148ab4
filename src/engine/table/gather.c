/* The entries of a slot, one part of the table after another, in the order of their hash. */
#include <string.h>

#include "engine/table/table.h"

uint64_t slot_first_hash(const struct engine *e, uint16_t slot)
{
	uint64_t slots = e->cfg.slots;
	return (((uint64_t)slot << 32) + slots - 1) / slots << 32;
}

struct gathering {
	const struct engine *e;
	struct gathered v[MAP_SEGMENT_SLOTS];
	unsigned n;
};

/* The keys are read later, when their cache lines have come. */
static void gather(void *arg, struct map_slot entry)
{
	struct gathering *g = arg;
	const struct lease *l = lease_at(g->e, entry.value);
	__builtin_prefetch(l);
	__builtin_prefetch(l->data);
	g->v[g->n++].ref = entry.value;
}

/* Keep the entries of @slot from hash @from on. */
static void choose(struct gathering *g, uint16_t slot, uint64_t from)
{
	unsigned kept = 0;
	for (unsigned i = 0; i < g->n; i++) {
		uint64_t hash = map_nonzero_hash(lease_hash(g->e, g->v[i].ref));
		g->v[kept] = (struct gathered){hash, g->v[i].ref};
		kept += hash >= from && slot_of(g->e, hash) == slot;
	}
	g->n = kept;
}

int key_cmp(struct bytes a, struct bytes b)
{
	size_t both = a.len < b.len ? a.len : b.len;
	int order = memcmp(a.p, b.p, both);
	return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static bool comes_before(const struct engine *e, struct gathered a, struct gathered b)
{
	if (a.hash != b.hash)
		return a.hash < b.hash;
	return key_cmp(lease_key(lease_at(e, a.ref)), lease_key(lease_at(e, b.ref))) < 0;
}

/* Copy the entries in the order of the first eight bits in which their hashes differ. */
static void sort_roughly(const struct gathering *g, struct gathered *ret)
{
	uint64_t differing = UINT8_MAX;
	for (unsigned i = 1; i < g->n; i++)
		differing |= g->v[i].hash ^ g->v[0].hash;
	unsigned shift = 56 - (unsigned)__builtin_clzll(differing);
	uint8_t next[UINT8_MAX + 1] = {};
	for (unsigned i = 0; i < g->n; i++)
		next[(uint8_t)(g->v[i].hash >> shift)]++;
	for (unsigned bits = 0, before = 0; bits <= UINT8_MAX; bits++) {
		unsigned count = next[bits];
		next[bits] = (uint8_t)before;
		before += count;
	}
	for (unsigned i = 0; i < g->n; i++)
		ret[next[(uint8_t)(g->v[i].hash >> shift)]++] = g->v[i];
}

/* By insertion: few entries are out of order, and a segment has few in any case. */
static void sort(const struct engine *e, struct gathered *v, unsigned n)
{
	for (unsigned i = 1; i < n; i++) {
		struct gathered one = v[i];
		unsigned at = i;
		for (; at > 0 && comes_before(e, one, v[at - 1]); at--)
			v[at] = v[at - 1];
		v[at] = one;
	}
}

uint64_t slot_gather(const struct engine *e, uint16_t slot, uint64_t from,
	struct gathered ret[MAP_SEGMENT_SLOTS], unsigned *ret_n)
{
	struct gathering g;
	g.e = e;
	g.n = 0;
	uint64_t next = map_scan(&e->table.leases, from >> 32, gather, &g) << 32;
	choose(&g, slot, from);
	if (g.n > 0)
		sort_roughly(&g, ret);
	sort(e, ret, g.n);
	*ret_n = g.n;
	return next != 0 && slot_of(e, next) == slot ? next : 0;
}
