/* What became of the attempts of this coordinator to take a lock (protocol.md 2.11). */
#include "engine/table/table.h"

static uint64_t attempt_hash(const struct engine *e, uint64_t n)
{
	return hash_mix(n, e->cfg.cid);
}

uint64_t aborted_hash(const void *owner, uint32_t value)
{
	const struct engine *e = owner;
	return attempt_hash(e, e->table.aborted[value].n);
}

static const struct map_slot *aborted_find(const struct engine *e, uint64_t n)
{
	const struct map_slot *s = map_find(&e->table.aborted_map, attempt_hash(e, n));
	while (s != NULL && e->table.aborted[s->value].n != n)
		s = map_next(&e->table.aborted_map, attempt_hash(e, n), s);
	return s;
}

static void aborted_forget_oldest(struct engine *e)
{
	uint32_t oldest = e->table.aborted_head;
	map_remove(&e->table.aborted_map, aborted_hash(e, oldest), oldest);
	e->table.aborted_head = (e->table.aborted_head + 1) % ABORTED_MAX;
	e->table.n_aborted--;
}

static void note_forgotten(struct engine *e, uint64_t n)
{
	if (n > e->table.forgotten_n)
		e->table.forgotten_n = n;
}

/* Forgetting too early, when there are too many, is safe: QUERY then gets no answer, as from a dead
 * coordinator. */
void aborted_remember(struct engine *e, uint64_t n, uint32_t lease_ms)
{
	if (aborted_find(e, n) != NULL)
		return;
	if (e->table.n_aborted == ABORTED_MAX) {
		note_forgotten(e, e->table.aborted[e->table.aborted_head].n);
		aborted_forget_oldest(e);
	}
	uint32_t at = (e->table.aborted_head + e->table.n_aborted) % ABORTED_MAX;
	if (map_insert(&e->table.aborted_map, attempt_hash(e, n), at) != 0) {
		note_forgotten(e, n);
		return;
	}
	uint64_t length_ns = more_drift(e, lease_ms * NS_PER_MS + e->attempt_ns);
	e->table.aborted[at] = (struct aborted){.n = n, .until_ns = e->now.fast_ns + length_ns};
	e->table.n_aborted++;
}

void aborted_tick(struct engine *e)
{
	while (e->table.n_aborted > 0 &&
		e->table.aborted[e->table.aborted_head].until_ns <= e->now.fast_ns)
		aborted_forget_oldest(e);
}

static bool attempt_runs(const struct engine *e, uint64_t n)
{
	for (uint32_t i = 0; i < e->ops.touched; i += 64)
		for (uint64_t left = e->ops.trying[i / 64]; left != 0; left &= left - 1)
			if (op_at(e, i + (uint32_t)__builtin_ctzll(left))->uid.n == n)
				return true;
	return false;
}

/* What its coordinator says to QUERY. False: silence, for it is another incarnation's, or it runs
 * and will be told, or it may be forgotten. */
bool attempt_answer(const struct engine *e, const struct msg *m, struct msg *ret)
{
	/* What was neither aborted nor runs was granted (protocol.md 2.11). */
	bool only_aborted = m->prev.n != 0;
	struct ballot uid = only_aborted ? m->prev : m->uid;
	bool aborted = aborted_find(e, uid.n) != NULL;
	if (uid.cid != e->cfg.cid || (!aborted && (only_aborted || attempt_runs(e, uid.n))))
		return false;
	if (!aborted && uid.n <= e->table.forgotten_n)
		return false;
	*ret = (struct msg){
		.type = aborted ? MSG_ABORT : MSG_CONFIRM,
		.flags = aborted ? 0 : MSG_ANSWER,
		.slot = m->slot,
		.key = m->key,
		.uid = uid,
	};
	return true;
}
