/* Looking at the lease table from outside: walks and self-checks. */
#include "base/rank.h"
#include "engine/coordinator/coordinator.h"
#include "engine/engine.h"

struct walk {
	const struct engine *e;
	const struct engine_time *now;
	void (*each)(void *arg, const struct scan_item *item);
	void *arg;
	unsigned seen;
};

static void walk_slot(void *arg, struct map_slot slot)
{
	struct walk *w = arg;
	const struct lease *l = lease_at(w->e, slot.value);
	w->seen++;
	if ((l->flags & (LEASE_UNSEEN | LEASE_HIDDEN)) || w->now->slow_ns >= l->end_ns)
		return;
	if ((l->flags & LEASE_COPY) &&
		!slot_readable(w->e, slot_of(w->e, hash_bytes(lease_key(l)))))
		return; /* not all of it is here yet, or it is copied no more */
	struct scan_item item = {
		.key = lease_key(l),
		.value = lease_value(l),
		.client = name_at(w->e, l->name),
		.token = l->token,
		.remaining_ns = l->end_ns - w->now->slow_ns,
		.held_ns = lease_held_ns(l, w->now),
		.node = l->node,
	};
	w->each(w->arg, &item);
}

uint64_t engine_scan(const struct engine *e, const struct engine_time *now, uint64_t cursor,
	unsigned count, void (*each)(void *arg, const struct scan_item *item), void *arg)
{
	struct walk w = {.e = e, .now = now, .each = each, .arg = arg};
	do
		cursor = map_scan(&e->table.leases, cursor, walk_slot, &w);
	while (cursor != 0 && w.seen < count);
	return cursor;
}

struct last_end {
	const struct engine *e;
	uint64_t end_ns;
};

/* Whatever the entry says: also a SHADOW stands for a vote, of an earlier life of this master. */
static void note_end(void *arg, struct map_slot slot)
{
	struct last_end *last = arg;
	const struct lease *l = lease_at(last->e, slot.value);
	const struct side *side = l->side == 0 ? NULL : arena_at(&last->e->table.arena, l->side);
	if (l->end_ns > last->end_ns)
		last->end_ns = l->end_ns;
	if (side != NULL && side->rival_until_ns > last->end_ns)
		last->end_ns = side->rival_until_ns;
}

uint64_t engine_left_ns(const struct engine *e)
{
	struct last_end last = {.e = e};
	uint64_t cursor = 0;
	do
		cursor = map_scan(&e->table.leases, cursor, note_end, &last);
	while (cursor != 0);
	return last.end_ns > e->now.slow_ns ? last.end_ns - e->now.slow_ns : 0;
}

uint32_t engine_waiters(const struct engine *e, struct bytes key)
{
	const struct queue *l = queue_find(e, hash_bytes(key), key);
	return l == NULL ? 0 : l->count - l->watchers;
}

unsigned engine_lines(const struct engine *e, unsigned max, struct line_item *ret)
{
	struct ranked longest[LINES_SHOWN_MAX];
	unsigned n = 0;
	max = max < LINES_SHOWN_MAX ? max : LINES_SHOWN_MAX;
	for (uint32_t i = 0; i < e->queues.touched; i++) {
		const struct queue *l = &e->queues.pool[i];
		if (l->count > l->watchers)
			n = rank_put(longest, n, max, l->count - l->watchers, l);
	}
	for (unsigned i = 0; i < n; i++) {
		const struct queue *l = longest[i].what;
		ret[i] = (struct line_item){
			op_key(e, op_at(e, l->lock_head - 1)), (uint32_t)longest[i].amount};
	}
	return n;
}
