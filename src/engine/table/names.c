/* Client names, interned: a client that holds many leases has its name stored once. A name that no
 * entry refers to is kept for the next lock of that client, and swept when such names pile up. */
#include <string.h>

#include "engine/table/table.h"

struct name {
	uint32_t refs;
	uint8_t bytes;
	uint8_t data[];
};

static struct name *at(const struct engine *e, uint32_t ref)
{
	return arena_at(&e->table.arena, ref);
}

struct bytes name_at(const struct engine *e, uint32_t ref)
{
	return ref == 0 ? (struct bytes){} : bytes_of(at(e, ref)->data, at(e, ref)->bytes);
}

uint64_t name_hash(const void *owner, uint32_t value)
{
	return hash_bytes(name_at(owner, value));
}

static uint32_t refer_to(struct engine *e, uint32_t ref)
{
	e->table.names_idle -= at(e, ref)->refs == 0;
	at(e, ref)->refs++;
	e->table.last_name = ref;
	return ref;
}

static bool room_for(struct engine *e, size_t bytes)
{
	return budget_fits(&e->table.budgets.bytes, table_net_bytes(e) + bytes);
}

/* As for an entry, each split finds its room first. */
static bool add_to_index(struct engine *e, uint64_t hash, uint32_t ref)
{
	struct map *index = &e->table.names;
	while (!map_insert_without_split(index, hash, ref)) {
		if (!room_for(e, MAP_GROWTH_BYTES + map_doubling_bytes(index, hash)))
			return false;
		if (!map_split(index, hash))
			return map_insert(index, hash, ref) == 0;
	}
	return true;
}

uint32_t name_take(struct engine *e, struct bytes name)
{
	if (name.len == 0)
		return 0;
	if (bytes_eq(name_at(e, e->table.last_name), name))
		return refer_to(e, e->table.last_name);
	uint64_t hash = hash_bytes(name);
	struct map_slot *s = map_find(&e->table.names, hash);
	while (s != NULL && !bytes_eq(name_at(e, s->value), name))
		s = map_next(&e->table.names, hash, s);
	if (s != NULL)
		return refer_to(e, s->value);
	size_t bytes = sizeof(struct name) + name.len;
	uint32_t ref =
		room_for(e, arena_block_bytes(bytes)) ? arena_alloc(&e->table.arena, bytes) : 0;
	if (ref == 0)
		return 0; /* a lock without its client's name is better than none */
	if (!add_to_index(e, hash, ref)) {
		arena_free(&e->table.arena, ref, bytes);
		return 0;
	}
	*at(e, ref) = (struct name){.refs = 1, .bytes = (uint8_t)name.len};
	memcpy(at(e, ref)->data, name.p, name.len);
	return ref;
}

void name_drop(struct engine *e, uint32_t ref)
{
	if (ref == 0)
		return;
	CHECK(at(e, ref)->refs > 0);
	at(e, ref)->refs--;
	e->table.names_idle += at(e, ref)->refs == 0;
}

struct sweep {
	struct engine *e;
	uint32_t refs[NAMES_SWEEP];
	unsigned n;
};

static void pick_idle(void *arg, struct map_slot slot)
{
	struct sweep *w = arg;
	if (w->n < NAMES_SWEEP && at(w->e, slot.value)->refs == 0)
		w->refs[w->n++] = slot.value;
}

void names_tick(struct engine *e)
{
	if (e->table.names_idle <= e->table.names_idle_max)
		return;
	struct sweep w = {.e = e};
	e->table.last_name = 0; /* it may go now */
	e->table.names_cursor = map_scan(&e->table.names, e->table.names_cursor, pick_idle, &w);
	for (unsigned i = 0; i < w.n; i++) {
		struct bytes name = name_at(e, w.refs[i]);
		map_remove(&e->table.names, hash_bytes(name), w.refs[i]);
		e->table.names_idle--;
		block_dispose(e, w.refs[i], sizeof(struct name) + name.len);
	}
}
