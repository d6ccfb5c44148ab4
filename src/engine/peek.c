/* A look at the lease table from another thread than the engine's, by a sequence lock (Lameter
 * 2005; with C's memory model: Boehm, "Can seqlocks get along with programming language memory
 * models?", 2012): what was read counts only if no step was under way from before until after it.
 *
 * Until that is known, what was read may be anything. So every number is held against its bounds
 * before it is followed, and the engine's memory is one range that never moves. The engine writes
 * with plain stores, so these functions are hidden from the sanitizers, which would rightly call
 * that a race, or a look at a freed block; they read by volatile loads only, which no compiler
 * repeats, leaves out or hands to memcpy(). */
#include "base/relax.h"
#include "engine/steps.h"

enum { TRIES_MAX = 1000 }; /* some 20 us: longer than all but the rarest steps */

typedef uint64_t __attribute__((aligned(1), may_alias)) any_word;
typedef uint8_t __attribute__((vector_size(sizeof(struct map_head)), may_alias)) any_head;

UNWATCHED static inline uint64_t word(const void *p)
{
	return *(const volatile any_word *)p;
}

UNWATCHED static inline uint32_t half(const uint32_t *p)
{
	return *(const volatile uint32_t *)p;
}

UNWATCHED static inline uint16_t quarter(const uint16_t *p)
{
	return *(const volatile uint16_t *)p;
}

UNWATCHED static inline uint8_t byte(const uint8_t *p)
{
	return *(const volatile uint8_t *)p;
}

/* By one load: the comparison of all tags would wait for the stores of a copy in two words. */
UNWATCHED static inline struct map_head group_head(const struct map_group *g)
{
	union {
		any_head bytes;
		struct map_head head;
	} read = {.bytes = *(const volatile any_head *)&g->head};
	return read.head;
}

UNWATCHED static bool same(const uint8_t *there, struct bytes key)
{
	uint32_t i = 0;
	for (; key.len - i >= sizeof(uint64_t); i += sizeof(uint64_t))
		if (word(there + i) != word(key.p + i))
			return false;
	for (; i < key.len; i++)
		if (byte(there + i) != key.p[i])
			return false;
	return true;
}

UNWATCHED static void copy(uint8_t *to, const uint8_t *from, uint32_t n)
{
	uint32_t i = 0;
	for (; n - i >= sizeof(uint64_t); i += sizeof(uint64_t))
		*(any_word *)(void *)(to + i) = word(from + i);
	for (; i < n; i++)
		to[i] = byte(from + i);
}

/* The entry if it is of @key and lies within the arena, else NULL. */
UNWATCHED static const struct lease *entry(const struct arena *a, uint64_t ref, struct bytes key)
{
	const uint64_t head = sizeof(struct lease) / ARENA_UNIT;
	if (ref < head || ref + head > a->units)
		return NULL;
	const struct lease *l = arena_at(a, (uint32_t)ref);
	uint32_t value_bytes = quarter(&l->value_bytes);
	uint64_t room = (a->units - ref - head) * ARENA_UNIT;
	bool fits = value_bytes <= VALUE_MAX_BYTES && key.len + value_bytes <= room;
	return fits && quarter(&l->key_bytes) == key.len && same(l->data, key) ? l : NULL;
}

UNWATCHED static const struct lease *find(const struct engine *e, uint64_t hash, struct bytes key)
{
	const struct map *m = &e->table.leases;
	struct map shape = {.depth = byte(&m->depth)};
	if (shape.depth > m->depth_max)
		return NULL;
	uint32_t segment = half(&m->dir[map_dir_index(&shape, hash)]);
	if (segment >= m->max_segments)
		return NULL;
	unsigned index = map_home_index(hash);
	for (unsigned n = 0; n < MAP_SEGMENT_GROUPS; n++, index = map_next_index(index)) {
		struct map_group *g = map_group_at(m, segment, index);
		struct map_head head = group_head(g);
		for (unsigned mask = map_match(&head, map_tag(hash)); mask != 0; mask &= mask - 1) {
			uint32_t ref = half(&map_first_slot(g, mask)->value);
			const struct lease *l = entry(&e->table.arena, ref, key);
			if (l != NULL)
				return l;
		}
		if (!map_may_have_passed(&head, hash))
			break;
	}
	return NULL;
}

UNWATCHED static enum peek look(
	const struct engine *e, uint64_t hash, struct bytes key, struct peeked *ret, uint8_t *value)
{
	uint16_t slot = hash_slot(hash, e->cfg.slots);
	uint8_t state = byte(&e->recovery.slot_state[slot]);
	bool kept = state == SLOT_KEPT && byte((const uint8_t *)&e->recovery.slot_voted[slot]);
	if (state != SLOT_VOTES && state != SLOT_COPIES && !kept) /* as slot_readable() */
		return PEEK_NOTREADY;
	const struct lease *l = find(e, hash, key);
	if (l == NULL || (quarter(&l->flags) & LEASE_UNSEEN))
		return PEEK_FREE;
	ret->token = word(&l->token);
	ret->end_ns = word(&l->end_ns);
	ret->since_ns = (int64_t)word(&l->since_ns);
	ret->node = byte(&l->node);
	ret->value_bytes = quarter(&l->value_bytes);
	if (ret->value_bytes <= VALUE_MAX_BYTES)
		copy(value, l->data + key.len, ret->value_bytes);
	return PEEK_HELD;
}

UNWATCHED enum peek engine_peek(
	const struct engine *e, uint64_t hash, struct bytes key, struct peeked *ret, uint8_t *value)
{
	for (unsigned i = 0; i < TRIES_MAX; i++) {
		uint64_t before = atomic_load_explicit(&e->steps, memory_order_acquire);
		if (before % 2 == 0) {
			enum peek found = look(e, hash, key, ret, value);
			atomic_thread_fence(memory_order_acquire);
			if (atomic_load_explicit(&e->steps, memory_order_relaxed) == before)
				return found;
		}
		relax();
	}
	return PEEK_BUSY;
}
