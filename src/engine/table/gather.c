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
	struct gathered *ret;
	uint64_t from;
	unsigned n;
	uint16_t slot;
};

static void gather(void *arg, struct map_slot entry)
{
	struct gathering *g = arg;
	uint64_t hash = map_nonzero_hash(lease_hash(g->e, entry.value));
	if (hash >= g->from && slot_of(g->e, hash) == g->slot)
		g->ret[g->n++] = (struct gathered){hash, entry.value};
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

/* A segment's worth, in no order: few enough for insertion, which needs no memory. */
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
	struct gathering g = {.e = e, .ret = ret, .from = from, .slot = slot};
	uint64_t next = map_scan(&e->table.leases, from >> 32, gather, &g) << 32;
	sort(e, ret, g.n);
	*ret_n = g.n;
	return next != 0 && slot_of(e, next) == slot ? next : 0;
}
