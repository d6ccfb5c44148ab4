#include <string.h>

#include "engine/table/table.h"

static size_t block_bytes(const struct lease *l)
{
	return sizeof *l + l->key_bytes + l->value_bytes;
}

uint64_t lease_hash(const void *owner, uint32_t value)
{
	return hash_bytes(lease_key(lease_at(owner, value)));
}

/* Not inlined: its calls would make the usual cases of lease_find() save registers. */
[[gnu::noinline]] static uint32_t search(struct engine *e, uint64_t hash, struct bytes key)
{
	const struct map_slot *s = map_find(&e->table.leases, hash);
	while (s != NULL && !bytes_eq(lease_key(lease_at(e, s->value)), key))
		s = map_next(&e->table.leases, hash, s);
	if (s == NULL)
		return 0;
	uint32_t ref = s->value;
	/* Exactness of an end comes from comparing it here, not from the wheel. */
	const struct lease *l = lease_at(e, ref);
	if (e->now.slow_ns < l->end_ns || (l->flags & LEASE_IN_REPAIR) ||
		slot_is_learnt(e, slot_of(e, hash)))
		return ref;
	e->stats.expired += lease_is_live(l);
	lease_end(e, hash, ref);
	return 0;
}

uint32_t lease_find(struct engine *e, uint64_t hash, struct bytes key)
{
	struct map_group *home = map_home(&e->table.leases, hash);
	const struct map_slot *s = map_guess(home, hash);
	if (s == NULL)
		return map_may_have_passed(&home->head, hash) ? search(e, hash, key) : 0;
	const struct lease *l = lease_at(e, s->value);
	if (e->now.slow_ns < l->end_ns && bytes_eq(lease_key(l), key))
		return s->value;
	return search(e, hash, key);
}

bool lease_is_absent(const struct engine *e, uint64_t hash)
{
	struct map_group *home = map_home(&e->table.leases, hash);
	return (map_guess(home, hash) == NULL && !map_may_have_passed(&home->head, hash)) ||
	       map_find(&e->table.leases, hash) == NULL;
}

struct lease *lease_shown(struct engine *e, uint64_t hash, struct bytes key)
{
	uint32_t ref = lease_find(e, hash, key);
	struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	return l != NULL && lease_is_visible(l) && e->now.slow_ns < l->end_ns ? l : NULL;
}

/* Whatever begins, ends or is seen otherwise from now on comes by here. */
static void count_lease(struct engine *e, const struct lease *l, int by)
{
	if (e->queues.n_observers > 0)
		key_changed(e, lease_key(l));
	bool live = (l->flags & (LEASE_NOT_LIVE | LEASE_HIDDEN)) == 0;
	if (live && (l->flags & LEASE_UNCONFIRMED) == 0)
		e->table.n_leases += (uint64_t)by;
	else if (live)
		e->table.n_promises += (uint64_t)by;
	else if (l->flags & LEASE_REPORTED)
		e->table.n_reported += (uint64_t)by;
	else if (l->flags & LEASE_IN_DOUBT)
		e->table.n_in_doubt += (uint64_t)by;
	else if (l->flags & LEASE_IN_REPAIR)
		e->table.n_in_repair += (uint64_t)by;
	else
		e->table.n_hidden += (uint64_t)by;
}

static void log_visible_change(struct engine *e, const struct lease *l)
{
	if (e->now.slow_ns < e->logs.until_ns)
		log_append(e, hash_bytes(lease_key(l)), l);
}

void lease_take_end(struct engine *e, struct lease *l, uint64_t end_ns)
{
	l->end_ns = end_ns;
	if (lease_is_visible(l))
		log_visible_change(e, l);
}

void lease_flags(struct engine *e, struct lease *l, uint16_t set, uint16_t clear)
{
	bool visible = lease_is_visible(l);
	count_lease(e, l, -1);
	l->flags = (uint16_t)((l->flags & ~clear) | set);
	count_lease(e, l, 1);
	if (visible != lease_is_visible(l))
		log_visible_change(e, l);
}

/* What room is asked for: a new lock; one that is held already; one that a master takes back before
 * it votes, or that a replica copies. */
enum claim { CLAIM_NEW, CLAIM_HELD, CLAIM_BACK };

enum { BACK_SLACK_BYTES = 9 * 1024 };

/* What is taken back may go a little beyond the limit. The first master to report may have old,
 * longer values. And a name that found no room before may come now, and double the directory of
 * names, which is hardly larger than that of the entries. What the same page has replaced does not
 * count. */
[[gnu::noinline]] static bool fits_back(struct engine *e, size_t more)
{
	size_t beyond = BACK_SLACK_BYTES + map_directory_bytes(&e->table.leases);
	uint64_t net = table_net_bytes(e) - blocks_disposed_bytes(e) + more;
	return net <= beyond || budget_fits(&e->table.budgets.bytes, net - beyond);
}

/* A master has to be able to take back what it had before a restart. So side records keep only new
 * locks out: they may overfill the budget, for a holder needs one to renew. */
static inline bool bytes_fit(struct engine *e, size_t more, enum claim claim)
{
	struct budgets *b = &e->table.budgets;
	bool held = claim != CLAIM_NEW;
	size_t ahead = more + MAP_GROWTH_BYTES;
	if ((held || budget_fits(&b->gross_bytes, table_bytes(e) + ahead)) &&
		(claim == CLAIM_BACK ? fits_back(e, more)
				     : budget_fits(&b->bytes, table_net_bytes(e) + ahead)))
		return true;
	e->stats.memory_full++;
	return false;
}

/* Is there room for a block of @bytes in the place of @old? */
static bool growth_fits(struct engine *e, uint64_t hash, const struct lease *old, size_t bytes)
{
	size_t had = arena_block_bytes(block_bytes(old)), needs = arena_block_bytes(bytes);
	enum claim claim = slot_votes(e, slot_of(e, hash)) ? CLAIM_HELD : CLAIM_BACK;
	return needs <= had || bytes_fit(e, needs - had, claim);
}

bool lease_has_room(const struct engine *e, size_t data_bytes)
{
	size_t more = MAP_GROWTH_BYTES + sizeof(struct lease) + data_bytes;
	return e->table.leases.count < e->table.budgets.leases.mine &&
	       table_bytes(e) + more <= e->table.budgets.gross_bytes.mine &&
	       table_net_bytes(e) + more <= e->table.budgets.bytes.mine;
}

bool lease_fits_back(struct engine *e, size_t data_bytes)
{
	return fits_back(e, sizeof(struct lease) + data_bytes);
}

/* Each split finds its room first. Else each shard of a full node could go beyond the limit in
 * turn, and their tables would not fit again. */
[[gnu::noinline]] static bool split_and_insert(
	struct engine *e, uint64_t hash, uint32_t ref, enum claim claim)
{
	struct map *index = &e->table.leases;
	do {
		if (!bytes_fit(e, map_doubling_bytes(index, hash), claim))
			return false;
		if (!map_split(index, hash))
			return map_insert(index, hash, ref) == 0;
	} while (!map_insert_without_split(index, hash, ref));
	return true;
}

/* Room for an entry of this key, in the table already; 0: none. */
static uint32_t entry_alloc(struct engine *e, uint64_t hash, size_t data_bytes, enum claim claim)
{
	size_t bytes = sizeof(struct lease) + data_bytes;
	if (!budget_fits(&e->table.budgets.leases, e->table.leases.count + 1)) {
		e->stats.leases_full++;
		return 0;
	}
	if (!bytes_fit(e, bytes, claim))
		return 0;
	uint32_t ref = arena_alloc(&e->table.arena, bytes);
	if (ref == 0) {
		e->stats.memory_full++;
		return 0;
	}
	if (!map_insert_without_split(&e->table.leases, hash, ref) &&
		!split_and_insert(e, hash, ref, claim)) {
		arena_free(&e->table.arena, ref, bytes);
		return 0;
	}
	return ref;
}

static uint16_t hidden_flag(struct bytes key)
{
	bool probe = key.len >= PROBE_PREFIX_BYTES &&
		     memcmp(key.p, PROBE_PREFIX, PROBE_PREFIX_BYTES) == 0;
	return probe ? LEASE_HIDDEN : 0;
}

uint32_t lease_new(struct engine *e, uint64_t hash, const struct msg *m)
{
	uint32_t ref = entry_alloc(e, hash, m->key.len + m->value.len, CLAIM_NEW);
	if (ref == 0)
		return 0;
	struct lease *l = lease_at(e, ref);
	uint64_t length_ns = (m->lease_ms + 1) * NS_PER_MS; /* L_mst: masters round up */
	*l = (struct lease){
		.token = m->uid.n,
		.cid = m->uid.cid,
		.maxn = m->uid.n,
		.end_ns = e->now.slow_ns + length_ns,
		.since_ns = (int64_t)e->now.slow_ns,
		.key_bytes = (uint16_t)m->key.len,
		.value_bytes = (uint16_t)m->value.len,
		.name = name_take(e, m->name),
		.flags = (uint16_t)(LEASE_UNCONFIRMED | hidden_flag(m->key)),
		.node = m->node,
	};
	(void)bytes_put(bytes_put(l->data, m->key), m->value);
	if (m->req == 0)
		l->flags |= LEASE_PASSED | LEASE_ASKED;
	count_lease(e, l, 1);
	e->table.voted_ns = e->now.slow_ns;
	/* Is its coordinator still there then? The wheel is re-armed lazily to the end. */
	bool own = m->node == e->cfg.self; /* a vote of this node's is not passed on */
	uint64_t look_ns = e->now.slow_ns + (own ? e->promise_ns : e->attempt_ns / PASS_ON_PARTS);
	wheel_add(&e->table.wheel, ref, l->end_ns < look_ns ? l->end_ns : look_ns);
	return ref;
}

uint64_t lease_last_look_ns(const struct engine *e, const struct lease *l)
{
	uint64_t answers_ns = e->attempt_ns / LAST_LOOK_PARTS;
	bool asks = lease_is_asked_about(l) && e->now.slow_ns + answers_ns < l->end_ns;
	return asks ? l->end_ns - answers_ns : l->end_ns;
}

void lease_rearm(struct engine *e, uint32_t ref)
{
	const struct lease *l = lease_at(e, ref);
	uint64_t ask_ns = e->now.slow_ns + e->promise_ns, last_ns = lease_last_look_ns(e, l);
	bool soon = last_ns < ask_ns && !(l->flags & LEASE_IN_REPAIR);
	wheel_remove(&e->table.wheel, ref);
	wheel_add(&e->table.wheel, ref, soon ? last_ns : ask_ns);
}

void promise_drop_answers(struct engine *e, struct lease *l)
{
	struct side *side = l->side == 0 ? NULL : arena_at(&e->table.arena, l->side);
	if (side == NULL || side->probe == 0)
		return;
	struct probe *p = &e->recovery.probes[side->probe - 1];
	p->lease = 0;
	p->next_free = e->recovery.probe_free;
	e->recovery.probe_free = side->probe;
	side->probe = 0;
}

void learn_forget_reports(struct engine *e, struct lease *l)
{
	l->reports = 0;
	if (l->side == 0)
		return;
	struct side *side = arena_at(&e->table.arena, l->side);
	side->rival = (struct ballot){};
	side->rival_until_ns = 0;
	side->rival_confirmed = side->intricate = false;
	side->rivals = side->unclear = 0;
}

/* Settling uses the notes up. A later one would stay, and hide its entry from all reports. */
static bool takes_notes(const struct engine *e, uint16_t slot)
{
	for (unsigned i = 0; i < SLOT_JOBS; i++)
		if (e->recovery.jobs[i].slot == slot && e->recovery.jobs[i].state >= JOB_SETTLING)
			return false;
	return slot_is_learnt(e, slot) || e->recovery.slot_state[slot] == SLOT_RETIRED;
}

void lease_note_end(struct engine *e, uint64_t hash, const struct msg *m)
{
	if (!takes_notes(e, slot_of(e, hash)))
		return; /* as if it were lost: the comparison after the vote finds a dead copy */
	uint32_t ref = lease_find(e, hash, m->key);
	struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	if (l == NULL || (l->flags & (LEASE_IN_DOUBT | LEASE_IN_REPAIR)) ||
		!ballot_eq(lease_uid(l), m->uid))
		return;
	bool taken = m->type == MSG_ABORT ? !(l->flags & LEASE_UNCONFIRMED)
					  : m->b.n != 0 && version_cmp(lease_pb(e, l), m->b) != 0;
	if (!taken)
		l->flags |= LEASE_SEALED;
}

/* A doubt ends as soon as the others rule out what it is about (promise.c). */
static void verify_doubt(struct engine *e, uint32_t ref, struct ballot uid)
{
	struct lease *l = lease_at(e, ref);
	l->maxn = uid.n > l->maxn ? uid.n : l->maxn;
	l->token = uid.cid != 0 ? uid.n : l->maxn;
	l->cid = uid.cid;
	l->flags |= LEASE_VERIFY;
	bool votes = slot_votes(e, slot_of(e, hash_bytes(lease_key(l))));
	uint64_t ask_ns = e->now.slow_ns + (votes ? 0 : e->attempt_ns / DOUBT_PARTS);
	wheel_remove(&e->table.wheel, ref);
	wheel_add(&e->table.wheel, ref, ask_ns < l->end_ns ? ask_ns : l->end_ns);
}

void lease_put_in_doubt(struct engine *e, uint32_t ref, struct ballot uid, uint64_t until_ns)
{
	struct lease *l = lease_at(e, ref);
	CHECK_SLOW(slot_is_learnt(e, slot_of(e, hash_bytes(lease_key(l)))) ||
		   (l->flags & LEASE_NOT_LIVE) == (LEASE_IN_DOUBT | LEASE_IN_REPAIR));
	bool promise = (l->flags & LEASE_UNCONFIRMED) && ballot_eq(uid, lease_uid(l));
	promise_drop_answers(e, l);
	learn_forget_reports(e, l);
	lease_flags(e, l, LEASE_IN_DOUBT | (promise ? LEASE_UNCONFIRMED : 0), UINT16_MAX);
	l->end_ns = until_ns;
	verify_doubt(e, ref, uid);
}

static uint32_t side_new(struct engine *e)
{
	uint32_t ref = arena_alloc(&e->table.arena, sizeof(struct side));
	e->table.n_sides += ref != 0;
	return ref;
}

static void side_free(struct engine *e, uint32_t ref)
{
	if (ref == 0)
		return;
	e->table.n_sides--;
	block_dispose(e, ref, sizeof(struct side));
}

void lease_drop_side(struct engine *e, struct lease *l)
{
	side_free(e, l->side);
	l->side = 0;
}

static void end(struct engine *e, uint64_t hash, uint32_t ref, bool wake)
{
	struct lease *l = lease_at(e, ref);
	if (l->flags & LEASE_VERIFY)
		e->unverified(e, hash, l);
	key_lease_over(e, l);
	if (lease_is_visible(l) && e->now.slow_ns < l->end_ns)
		log_changed(e, hash, l);
	/* An attempt that was given up is granted to nobody. */
	if (wake && l->maxn == l->token)
		l->maxn = ballot_above(e, l->token);
	tombs_put(&e->table.tombs, hash, slot_of(e, hash), l->maxn, e->now.slow_ns);
	map_remove(&e->table.leases, hash, ref);
	wheel_remove(&e->table.wheel, ref);
	promise_drop_answers(e, l);
	count_lease(e, l, -1);
	side_free(e, l->side);
	name_drop(e, l->name);
	if (wake)
		key_ended(e, hash, lease_key(l));
	block_dispose(e, ref, block_bytes(l));
}

void lease_end(struct engine *e, uint64_t hash, uint32_t ref)
{
	end(e, hash, ref, true);
}

void lease_withdraw(struct engine *e, uint64_t hash, uint32_t ref)
{
	end(e, hash, ref, false);
}

void lease_confirm(struct engine *e, uint64_t hash, uint32_t ref)
{
	struct lease *l = lease_at(e, ref);
	promise_drop_answers(e, l);
	l->flags &= (uint16_t)~LEASE_ASKED; /* a verification goes on: this message may be late */
	if (!(l->flags & LEASE_UNCONFIRMED))
		return;
	/* An ABORT that was noted ends no lock, and a client may have adopted this one. */
	lease_flags(e, l, 0, LEASE_UNCONFIRMED | LEASE_ASKED | LEASE_SEALED);
	key_held(e, hash, lease_key(l));
}

void lease_verify(struct engine *e, uint32_t ref)
{
	struct lease *l = lease_at(e, ref);
	l->flags &= (uint16_t)~LEASE_REMINDED;
	if (lease_is_asked_about(l)) {
		l->flags |= l->flags & LEASE_UNCONFIRMED ? LEASE_VERIFY : LEASE_ASKED;
		return;
	}
	l->flags |= LEASE_VERIFY;
	lease_rearm(e, ref);
	/* A young vote may have to be passed on before that. */
	uint64_t held_ns = lease_held_ns(l, &e->now), look_ns = e->attempt_ns / PASS_ON_PARTS;
	if (held_ns < look_ns && e->now.slow_ns + look_ns - held_ns < l->end_ns) {
		wheel_remove(&e->table.wheel, ref);
		wheel_add(&e->table.wheel, ref, e->now.slow_ns + look_ns - held_ns);
	}
}

uint32_t lease_set_value(struct engine *e, uint64_t hash, uint32_t ref, struct bytes value)
{
	struct lease *old = lease_at(e, ref);
	size_t bytes = sizeof *old + old->key_bytes + value.len;
	if (!growth_fits(e, hash, old, bytes))
		return 0;
	uint32_t to = arena_alloc(&e->table.arena, bytes);
	if (to == 0)
		return 0;
	/* Always another block: views of the old value may be among this step's effects. */
	struct lease *l = lease_at(e, to);
	memcpy(l, old, sizeof *l + old->key_bytes);
	if (value.len > 0)
		memcpy(l->data + l->key_bytes, value.p, value.len);
	l->value_bytes = (uint16_t)value.len;
	map_slot_of(&e->table.leases, hash, ref)->value = to;
	wheel_replace(&e->table.wheel, ref, to); /* a write puts no verification off */
	const struct side *side = l->side == 0 ? NULL : arena_at(&e->table.arena, l->side);
	if (side != NULL && side->probe != 0)
		e->recovery.probes[side->probe - 1].lease = to;
	block_dispose(e, ref, block_bytes(old));
	if (lease_is_visible(l))
		log_changed(e, hash, l);
	key_changed(e, lease_key(l));
	return to;
}

uint64_t lease_last_op(const struct engine *e, const struct lease *l)
{
	return l->side == 0 ? 0
			    : ((const struct side *)arena_at(&e->table.arena, l->side))->last_op;
}

bool lease_is_sticky(const struct engine *e, const struct lease *l, uint16_t slot)
{
	/* In a slot that does not vote nothing is heard of what was promised since, and a RELEASE
	 * does not come by. */
	return (l->flags & (LEASE_STICKY | LEASE_OUTBID)) == LEASE_STICKY && slot_votes(e, slot) &&
	       lease_is_live(l) && lease_pb(e, l).cid == e->cfg.cid;
}

struct side *lease_side(struct engine *e, struct lease *l)
{
	if (l->side == 0) {
		uint32_t ref = side_new(e);
		if (ref == 0)
			return NULL;
		struct side *s = arena_at(&e->table.arena, ref);
		struct version first = {l->token, l->cid, 0};
		*s = (struct side){.vb = first, .pb = first};
		l->side = ref;
	}
	return arena_at(&e->table.arena, l->side);
}

void lease_raise_maxn(struct engine *e, uint32_t ref, uint64_t n)
{
	struct lease *l = lease_at(e, ref);
	if (n > l->maxn)
		l->maxn = n;
}

uint64_t free_maxn(const struct engine *e, uint64_t hash)
{
	uint64_t n = tombs_get(&e->table.tombs, hash);
	uint64_t floor = tombs_floor(&e->table.tombs, slot_of(e, hash));
	return n > floor ? n : floor;
}

/* ---- entries that others tell of (protocol.md 2.8) ---- */

bool report_next(const struct engine *e, struct bytes *rest, struct sync_entry *ret)
{
	if (sync_entry_decode(rest, ret) != 0)
		return false;
	if (ret->remaining_ns > remaining_max_ns(e))
		ret->remaining_ns = remaining_max_ns(e);
	return true;
}

/* Not before the holder's belief does: no more of that is left than remaining_ns / (1 + rho), on
 * whichever clock that is counted down (protocol.md 3, Lemma 1). With a margin it would be made
 * longer each time it is told on, and while masters come and go a lease would never end. */
static uint64_t end_of_remaining(const struct engine *e, uint64_t remaining_ns)
{
	return e->now.slow_ns + remaining_ns;
}

static bool is_written(const struct sync_entry *s)
{
	return (s->flags & SYNC_WRITTEN) != 0;
}

static uint64_t end_of_copy(const struct engine *e, const struct sync_entry *s)
{
	return e->now.slow_ns + s->remaining_ns;
}

/* A lease that others tell of is taken to have been held for so long at most: it grows older, and
 * has to be told on. */
#define TOLD_HELD_MAX_NS (SPAN_MAX_NS / 2)

static int64_t reported_since_ns(const struct engine *e, const struct sync_entry *s)
{
	uint64_t held_ns = s->held_ns < TOLD_HELD_MAX_NS ? s->held_ns : TOLD_HELD_MAX_NS;
	return (int64_t)e->now.slow_ns - (int64_t)held_ns;
}

static void fill(
	struct engine *e, uint32_t ref, uint32_t side, const struct sync_entry *s, uint16_t flags)
{
	struct lease *l = lease_at(e, ref);
	*l = (struct lease){
		.token = s->uid.n,
		.cid = s->uid.cid,
		.maxn = s->maxn,
		.end_ns = flags & LEASE_COPY ? end_of_copy(e, s)
					     : end_of_remaining(e, s->remaining_ns),
		.since_ns = reported_since_ns(e, s),
		.side = side,
		.key_bytes = (uint16_t)s->key.len,
		.value_bytes = (uint16_t)s->value.len,
		.name = name_take(e, s->name),
		.flags = flags | LEASE_PASSED | hidden_flag(s->key), /* it is no vote to pass on */
		.node = s->node,
		.reports = !(s->flags & SYNC_SHADOW),
	};
	if (s->flags & SYNC_SHADOW)
		l->flags |= LEASE_IN_DOUBT;
	if (s->flags & SYNC_UNCONFIRMED)
		l->flags |= LEASE_UNCONFIRMED;
	if (s->flags & SYNC_HEARSAY)
		l->flags |= LEASE_LEARNED;
	memcpy(l->data, s->key.p, s->key.len);
	if (s->value.len > 0)
		memcpy(l->data + s->key.len, s->value.p, s->value.len);
	if (side != 0)
		*(struct side *)arena_at(&e->table.arena, side) =
			(struct side){.vb = s->vb, .pb = s->pb, .last_op = s->op_id};
	count_lease(e, l, 1);
	wheel_add(&e->table.wheel, ref, l->end_ns);
}

/* The side record of what was told; false: no room. */
static bool take_side(struct engine *e, const struct sync_entry *s, uint32_t *ret)
{
	*ret = is_written(s) ? side_new(e) : 0;
	return !is_written(s) || *ret != 0;
}

static void side_unused(struct engine *e, uint32_t ref)
{
	if (ref == 0)
		return;
	e->table.n_sides--;
	arena_free(&e->table.arena, ref, sizeof(struct side));
}

static uint32_t entry_told(
	struct engine *e, uint64_t hash, const struct sync_entry *s, uint16_t flags)
{
	uint32_t side = 0;
	if (!take_side(e, s, &side))
		return 0;
	uint32_t ref = entry_alloc(e, hash, s->key.len + s->value.len, CLAIM_BACK);
	if (ref == 0) {
		side_unused(e, side);
		return 0;
	}
	fill(e, ref, side, s, flags);
	return ref;
}

uint32_t lease_add_reported(struct engine *e, uint64_t hash, const struct sync_entry *s)
{
	CHECK_SLOW(slot_is_learnt(e, slot_of(e, hash)));
	return entry_told(e, hash, s, LEASE_REPORTED);
}

uint32_t lease_copy(struct engine *e, uint64_t hash, const struct sync_entry *s)
{
	return entry_told(e, hash, s, LEASE_COPY);
}

uint32_t lease_restore(struct engine *e, uint64_t hash, const struct sync_entry *s)
{
	uint32_t ref = entry_told(e, hash, s, 0);
	if (ref == 0)
		return 0;
	struct lease *l = lease_at(e, ref);
	l->reports = 0;
	if (l->flags & LEASE_IN_DOUBT)
		verify_doubt(e, ref, lease_uid(l));
	else if (lease_is_asked_about(l))
		lease_rearm(e, ref);
	return ref;
}

bool lease_copy_again(struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s)
{
	int newer = version_cmp(s->vb, lease_vb(e, lease_at(e, ref)));
	if (newer < 0)
		return true;
	if (newer > 0) {
		struct side *side = lease_side(e, lease_at(e, ref));
		ref = side == NULL ? 0 : lease_set_value(e, hash, ref, s->value);
		if (ref == 0)
			return false;
		side->vb = side->pb = s->vb;
		side->last_op = s->op_id;
	}
	lease_at(e, ref)->end_ns = end_of_copy(e, s);
	lease_raise_maxn(e, ref, s->maxn);
	wheel_remove(&e->table.wheel, ref);
	wheel_add(&e->table.wheel, ref, lease_at(e, ref)->end_ns);
	return true;
}

void lease_learn_value(struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s)
{
	struct side *side = lease_side(e, lease_at(e, ref));
	uint32_t moved = side == NULL ? 0 : lease_set_value(e, hash, ref, s->value);
	if (moved == 0)
		return;
	struct lease *l = lease_at(e, moved);
	l->flags = (uint16_t)((l->flags & ~LEASE_STICKY) | LEASE_LEARNED);
	side->vb = s->vb;
	side->last_op = s->op_id;
	if (version_cmp(s->vb, side->pb) > 0)
		side->pb = s->vb;
}

uint32_t lease_replace(
	struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s, uint16_t flags)
{
	const struct lease *old = lease_at(e, ref);
	uint32_t side = 0;
	size_t bytes = sizeof(struct lease) + s->key.len + s->value.len;
	if (!growth_fits(e, hash, old, bytes) || !take_side(e, s, &side))
		return 0;
	uint32_t to = arena_alloc(&e->table.arena, bytes);
	if (to == 0) {
		side_unused(e, side);
		return 0;
	}
	map_slot_of(&e->table.leases, hash, ref)->value = to;
	fill(e, to, side, s, flags);
	struct lease *l = lease_at(e, to);
	if (old->maxn > l->maxn)
		l->maxn = old->maxn;
	if (old->end_ns > l->end_ns)
		l->end_ns = old->end_ns;
	wheel_remove(&e->table.wheel, ref);
	count_lease(e, old, -1);
	name_drop(e, old->name);
	side_free(e, old->side);
	block_dispose(e, ref, block_bytes(old));
	return to;
}

void lease_accept_reports(struct engine *e, struct lease *l)
{
	l->reports = 0;
	/* Whoever promised more would not have written it, and it must not look as if he had. */
	if (version_cmp(lease_pb(e, l), lease_vb(e, l)) > 0)
		l->flags |= LEASE_LEARNED;
}

/* Another master has it for longer. */
static void outlast(struct engine *e, uint64_t hash, uint32_t ref, uint64_t remaining_ns)
{
	struct lease *l = lease_at(e, ref);
	uint64_t end_ns = end_of_remaining(e, remaining_ns);
	if (end_ns <= l->end_ns)
		return;
	bool over = e->now.slow_ns >= l->end_ns;
	lease_take_end(e, l, end_ns);
	if (!over)
		return;
	lease_rearm(e, ref); /* lease_due() has put it off */
	key_changed(e, lease_key(l));
	if (lease_is_visible(l))
		key_held(e, hash, lease_key(l));
}

uint32_t lease_add_report(struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s)
{
	struct lease *l = lease_at(e, ref);
	bool own = (l->flags & LEASE_NOT_LIVE) == 0;
	int newer = version_cmp(s->vb, lease_vb(e, l));
	/* What only some have written this master might have refused: it had promised to, and been
	 * extended since. What it has written itself it has not refused. */
	if (newer > 0 || (!own && (newer < 0 || (s->flags & SYNC_HEARSAY))))
		l->flags |= LEASE_LEARNED;
	/* The highest version is the value, and the highest promise binds: with values alone a
	 * write that was prepared would not be refused, and an update lost (protocol.md 2.8). */
	if (is_written(s)) {
		struct side *side = lease_side(e, l);
		if (side == NULL)
			return 0;
		if (version_cmp(s->pb, side->pb) > 0) {
			side->pb = s->pb;
			side->pb_ns = 0;
			l->flags &= (uint16_t)~LEASE_SEALED; /* the RELEASE may have been refused */
		}
		if (newer > 0) {
			uint32_t moved = lease_set_value(e, hash, ref, s->value);
			if (moved == 0)
				return 0;
			ref = moved;
			l = lease_at(e, ref);
			side = lease_side(e, l);
			side->vb = s->vb;
			side->last_op = s->op_id;
		}
	}
	/* A master that has voted late underrates the age, by which a release knows its lock. */
	if (reported_since_ns(e, s) < l->since_ns)
		l->since_ns = reported_since_ns(e, s);
	outlast(e, hash, ref, s->remaining_ns);
	lease_raise_maxn(e, ref, s->maxn);
	if ((l->flags & LEASE_UNCONFIRMED) && !(s->flags & SYNC_UNCONFIRMED)) {
		promise_drop_answers(e, l);
		lease_flags(e, l, 0, LEASE_UNCONFIRMED | LEASE_ASKED | LEASE_SEALED);
	}
	l->reports++;
	return ref;
}

uint32_t lease_block(struct engine *e, uint64_t hash, struct bytes key)
{
	CHECK_SLOW(slot_votes(e, slot_of(e, hash)) && lease_find(e, hash, key) == 0);
	uint32_t ref = entry_alloc(e, hash, key.len, CLAIM_HELD);
	if (ref == 0)
		return 0;
	struct lease *l = lease_at(e, ref);
	*l = (struct lease){
		.maxn = tombs_get(&e->table.tombs, hash),
		.end_ns = e->now.slow_ns,
		.since_ns = (int64_t)e->now.slow_ns,
		.key_bytes = (uint16_t)key.len,
		.flags = LEASE_IN_REPAIR | hidden_flag(key),
	};
	memcpy(l->data, key.p, key.len);
	count_lease(e, l, 1);
	lease_rearm(e, ref);
	return ref;
}
