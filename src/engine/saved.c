/* What a master holds when it stops in good order, and gets back at its next start (protocol.md
 * 2.8). */
#include "engine/engine.h"
#include "engine/master/master.h"

struct saving {
	const struct engine *e;
	void (*each)(void *arg, const struct sync_entry *held);
	void *arg;
};

static void save(void *arg, struct map_slot slot)
{
	const struct saving *s = arg;
	const struct lease *l = lease_at(s->e, slot.value);
	struct sync_entry held;
	if (!(l->flags & LEASE_HIDDEN) && lease_describe(s->e, l, &held))
		s->each(s->arg, &held);
}

void engine_save(
	const struct engine *e, void (*each)(void *arg, const struct sync_entry *held), void *arg)
{
	struct saving s = {.e = e, .each = each, .arg = arg};
	uint64_t cursor = 0;
	do
		cursor = map_scan(&e->table.leases, cursor, save, &s);
	while (cursor != 0);
}

bool engine_restore(struct engine *e, const struct sync_entry *held)
{
	uint64_t hash = hash_bytes(held->key);
	uint16_t slot = slot_of(e, hash);
	CHECK(!slot_votes(e, slot));
	if (!slot_is_mine(e, slot))
		return true;
	if (lease_find(e, hash, held->key) != 0)
		return false;
	uint32_t ref = lease_restore(e, hash, held);
	if (ref == 0)
		return false;
	ballot_merge(e, held->maxn);
	return true;
}

void engine_restored(struct engine *e)
{
	e->recovery.restored = true;
}
