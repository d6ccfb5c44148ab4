/* A master repairs a key whose lock it has missed (protocol.md 2.8): its vote was lost, or it
 * refused because of a promise that came to nothing, or it was cut off.
 *
 * First it looks whether enough others hold the key at all, and changes nothing. Then it stops
 * voting on the key for T_wait, so that no RELEASE that it has acknowledged counts in a certificate
 * that is still running, asks once more, and has the key again when blk others hold one instance.
 * It has lost no memory, so it may give up at any time and be as it was.
 *
 * A master that has only missed a write takes the first step alone, and learns the value. */
#include <string.h>

#include "engine/recovery/recovery.h"

enum {
	LATER_PARTS =
		4, /* REPAIR_LATER: T_att over this; most of what was missed is gone by then */
	TRIES = 8, /* of which each is twice as much later: about a minute */
	SAME_PARTS = 16, /* ends within T_att over this are the same */
};

static struct repair *repair_at(const struct engine *e, uint32_t ref)
{
	return (struct repair *)(void *)(e->repairs.pool +
					 (size_t)(ref - 1) * sizeof(struct repair));
}

static uint32_t ref_of(const struct engine *e, const struct repair *h)
{
	return (uint32_t)(h - repair_at(e, 1)) + 1;
}

/* A comparison finds keys in the order of their hash. Its first slots would use up all segments. */
static uint64_t index_hash(uint64_t hash)
{
	return hash_mix(hash, 0);
}

uint64_t repair_hash(const void *owner, uint32_t value)
{
	return index_hash(repair_at(owner, value)->hash);
}

void repairs_init(struct engine *e)
{
	wheel_init(&e->repairs.wheel, e->repairs.pool - sizeof(struct repair),
		sizeof(struct repair), 0, e->now.slow_ns);
}

static bool all_in_use(const struct engine *e)
{
	return e->repairs.free == 0 && e->repairs.touched == e->cfg.max_ops;
}

bool repairs_have_room(const struct engine *e)
{
	return e->repairs.used < e->cfg.max_ops - e->cfg.max_ops / REPAIRS_SPARE;
}

static struct bytes repair_key(const struct engine *e, const struct repair *h)
{
	return bytes_of(arena_at(&e->table.arena, h->block), h->key_bytes);
}

static void again_at(struct engine *e, struct repair *h, uint64_t due_ns)
{
	h->due_ns = due_ns;
	wheel_remove(&e->repairs.wheel, ref_of(e, h));
	wheel_add(&e->repairs.wheel, ref_of(e, h), due_ns);
}

static struct repair *repair_new(struct engine *e, uint64_t hash, struct bytes key)
{
	uint32_t block = all_in_use(e) ? 0 : text_alloc(e, key.len);
	if (block == 0) {
		recovery_compare_again(e);
		return NULL;
	}
	uint32_t ref = e->repairs.free != 0 ? e->repairs.free : e->repairs.touched + 1;
	if (map_insert(&e->repairs.map, index_hash(hash), ref) != 0) {
		text_free(e, block, key.len);
		return NULL;
	}
	if (ref == e->repairs.free)
		e->repairs.free = repair_at(e, ref)->next_free;
	else
		e->repairs.touched = ref;
	if (e->repairs.used == 0) /* nobody has turned the wheel meanwhile */
		CHECK(wheel_pop(&e->repairs.wheel, e->now.slow_ns) == 0);
	struct repair *h = repair_at(e, ref);
	uint32_t round = h->round;
	*h = (struct repair){
		.hash = hash, .block = block, .key_bytes = (uint16_t)key.len, .round = round};
	h->begun_ns = e->now.slow_ns;
	memcpy(arena_at(&e->table.arena, block), key.p, key.len);
	e->repairs.used++;
	return h;
}

static struct repair *repair_of(const struct engine *e, uint64_t hash, struct bytes key)
{
	const struct map_slot *s = map_find(&e->repairs.map, index_hash(hash));
	while (s != NULL && !bytes_eq(repair_key(e, repair_at(e, s->value)), key))
		s = map_next(&e->repairs.map, index_hash(hash), s);
	return s == NULL ? NULL : repair_at(e, s->value);
}

static void repair_free(struct engine *e, struct repair *h)
{
	map_remove(&e->repairs.map, index_hash(h->hash), ref_of(e, h));
	wheel_remove(&e->repairs.wheel, ref_of(e, h));
	text_dispose(e, h->block, h->key_bytes);
	h->state = REPAIR_FREE;
	h->round++;
	h->next_free = e->repairs.free;
	e->repairs.free = ref_of(e, h);
	e->repairs.used--;
	if (h->of_pass)
		recovery_repair_ended(e);
}

/* The entry that this heal keeps from voting. */
static uint32_t entry_in_repair(struct engine *e, const struct repair *h)
{
	uint32_t ref = lease_find(e, h->hash, repair_key(e, h));
	CHECK(ref != 0 && (lease_at(e, ref)->flags & LEASE_IN_REPAIR));
	return ref;
}

static void look_for_write(struct engine *e, uint64_t hash, struct bytes key, struct version missed)
{
	repair_later(e, hash, key);
	struct repair *h = repair_of(e, hash, key);
	if (h != NULL && version_cmp(missed, h->missed) > 0)
		h->missed = missed;
}

/* As before: FREE, or the SHADOW that it was. */
static void give_up(struct engine *e, struct repair *h)
{
	uint32_t ref =
		h->state == REPAIR_WAIT || h->state == REPAIR_ASK ? entry_in_repair(e, h) : 0;
	uint64_t hash = h->hash, begun_ns = h->begun_ns;
	struct bytes key = repair_key(e, h); /* it lasts until the next step */
	bool again = h->again;
	struct version missed = h->missed;
	repair_free(e, h);
	if (again)
		look_for_write(e, hash, key, missed);
	struct repair *next = again ? repair_of(e, hash, key) : NULL;
	if (next != NULL)
		next->begun_ns = begun_ns; /* a late vote may have come already */
	if (ref == 0)
		return;
	struct lease *l = lease_at(e, ref);
	if ((l->flags & LEASE_IN_DOUBT) && e->now.slow_ns < l->end_ns)
		lease_put_in_doubt(e, ref, lease_doubted(l), l->end_ns);
	else
		lease_end(e, hash, ref);
}

uint32_t repair_stop(struct engine *e, uint64_t hash, uint32_t ref)
{
	struct bytes key = lease_key(lease_at(e, ref));
	struct repair *h = repair_of(e, hash, key);
	CHECK(h != NULL);
	give_up(e, h);
	return lease_find(e, hash, key);
}

/* Nobody has said that it is not held. */
static void give_up_for_now(struct engine *e, struct repair *h)
{
	if (h->state == REPAIR_ASK || h->of_pass)
		recovery_compare_again(e);
	give_up(e, h);
}

void repair_later(struct engine *e, uint64_t hash, struct bytes key)
{
	if (e->cfg.n_masters == 1 || e->masters.self_index == NO_MASTER || master_lingers(e))
		return;
	struct repair *h = repair_of(e, hash, key);
	uint64_t due_ns = e->now.slow_ns + e->attempt_ns / LATER_PARTS;
	if (h != NULL)
		h->again = true; /* its question may leave before the others know more */
	if (h != NULL && (h->state != REPAIR_LATER || h->due_ns <= due_ns))
		return;
	if (h == NULL)
		h = repair_new(e, hash, key);
	if (h == NULL)
		return;
	h->state = REPAIR_LATER;
	h->uid = (struct ballot){};
	h->tries = 0;
	h->rival = false;
	again_at(e, h, due_ns);
}

void repair_released(struct engine *e, uint64_t hash, struct bytes key, struct ballot uid)
{
	struct repair *h = repair_of(e, hash, key);
	if (h != NULL && uid.n > h->released_n)
		h->released_n = uid.n;
}

void repair_hinted(struct engine *e, uint64_t hash, struct bytes key)
{
	if (e->repairs.used < e->cfg.max_ops / REPAIRS_HINTED)
		repair_later(e, hash, key);
}

void repair_unverified(struct engine *e, uint64_t hash, const struct lease *l)
{
	if ((l->flags & LEASE_IN_REPAIR) || !slot_votes(e, slot_of(e, hash)))
		return;
	struct repair *h = repair_of(e, hash, lease_key(l));
	if (e->now.slow_ns >= l->end_ns)
		repair_later(e, hash, lease_key(l));
	else if (h != NULL && h->state == REPAIR_LATER && h->rival)
		h->again = true; /* a hint would put it off */
	else if (lease_is_live(l) && !(l->flags & LEASE_REMINDED))
		repair_hinted(e, hash, lease_key(l));
}

/* This master's copy of the reported lock, if that has an earlier and different value; or 0. */
static uint32_t outdated_copy(struct engine *e, uint64_t hash, const struct sync_entry *s)
{
	uint32_t ref = slot_votes(e, slot_of(e, hash)) ? lease_find(e, hash, s->key) : 0;
	const struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	bool outdated = l != NULL && lease_is_visible(l) && ballot_eq(lease_uid(l), s->uid) &&
			version_cmp(s->vb, lease_vb(e, l)) > 0 &&
			!bytes_eq(s->value, lease_value(l));
	return outdated ? ref : 0;
}

void repair_value(struct engine *e, uint64_t hash, struct bytes key, struct ballot uid,
	struct version vb, struct bytes value)
{
	struct sync_entry write = {.key = key, .value = value, .uid = uid, .vb = vb};
	const struct repair *h = e->repairs.used == 0 ? NULL : repair_of(e, hash, key);
	/* Also if it has the value of this copy: the answers that are under way may replace that.
	 */
	bool overtakes = h != NULL && h->missed.n != 0 && version_cmp(vb, h->missed) > 0;
	if (!overtakes && outdated_copy(e, hash, &write) == 0)
		return;
	look_for_write(e, hash, key, vb);
}

static bool is_promised(const struct lease *l)
{
	return lease_is_live(l) && (l->flags & LEASE_UNCONFIRMED) != 0;
}

/* The others refuse the rival, whose attempt is given up soon. */
static void wait_for_rival(struct engine *e, struct repair *h)
{
	h->state = REPAIR_LATER;
	h->rival = true;
	again_at(e, h, e->now.slow_ns + e->promise_ns);
}

/* A vote that has come since the repair began may have come after a renewal or a write. */
static void verify_late_vote(struct engine *e, const struct repair *h, uint32_t ref)
{
	const struct lease *l = lease_at(e, ref);
	if (l->since_ns < (int64_t)h->begun_ns || (l->flags & LEASE_SHORTENED))
		return;
	promise_verify_now(e, ref);
	if (h->again) /* a renewal that has just come may still be on its way to the others */
		lease_verify(e, ref);
}

/* From here on this key has no vote of ours. */
static void stop_voting(struct engine *e, struct repair *h)
{
	if (h->uid.n <= h->released_n) {
		give_up(e, h);
		return;
	}
	uint32_t ref = lease_find(e, h->hash, repair_key(e, h));
	if (!slot_votes(e, slot_of(e, h->hash))) {
		ref = 0;
	} else if (ref != 0 && is_promised(lease_at(e, ref)) &&
		   !ballot_eq(lease_uid(lease_at(e, ref)), h->uid)) {
		wait_for_rival(e, h);
		return;
	} else if (ref == 0) {
		ref = lease_block(e, h->hash, repair_key(e, h));
		e->recovery.was_full |= ref == 0;
	} else if ((lease_at(e, ref)->flags & LEASE_NOT_LIVE) == LEASE_IN_DOUBT) {
		promise_drop_answers(e, lease_at(e, ref)); /* it is asked about afterwards */
		lease_flags(e, lease_at(e, ref), LEASE_IN_REPAIR, 0);
	} else {
		verify_late_vote(e, h, ref);
		ref = 0; /* LIVE */
	}
	if (ref == 0) {
		give_up(e, h);
		return;
	}
	lease_at(e, ref)->reports = 0;
	h->state = REPAIR_WAIT;
	again_at(e, h, e->now.slow_ns + e->wait_ns);
}

/* Rivals that ask for the key give their attempts up all the time. */
bool repair_is_of(const struct engine *e, uint64_t hash, struct bytes key, struct ballot uid)
{
	const struct repair *h = repair_of(e, hash, key);
	CHECK(h != NULL);
	return ballot_eq(h->uid, uid);
}

bool repair_is_before(const struct engine *e, uint64_t hash, struct bytes key, uint64_t n)
{
	const struct repair *h = repair_of(e, hash, key);
	CHECK(h != NULL);
	return h->uid.n < n;
}

void repair_rival_gone(struct engine *e, uint64_t hash, struct bytes key)
{
	struct repair *h = e->repairs.used == 0 ? NULL : repair_of(e, hash, key);
	if (h != NULL && h->state == REPAIR_LATER && h->rival)
		stop_voting(e, h);
}

/* True if the lock lasts longer than a repair. Its age counts, for a short lease may be renewed. */
static bool worth_it(const struct engine *e, const struct sync_entry *s)
{
	return !(s->flags & SYNC_SHADOW) &&
	       s->remaining_ns + s->held_ns >= e->wait_ns + e->attempt_ns * 3 / 4;
}

/* This master has a copy of an earlier lock. The repair notes the reported one, so that it
 * counts its promises, too. */
static void repair_behind_copy(
	struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s)
{
	if (!(lease_at(e, ref)->flags & LEASE_VERIFY))
		lease_verify(e, ref);
	repair_later(e, hash, s->key);
	struct repair *h = repair_of(e, hash, s->key);
	if (h != NULL && h->found.n == 0)
		h->found = s->uid;
}

void repair_found(struct engine *e, uint64_t hash, const struct sync_entry *s)
{
	CHECK_SLOW(slot_votes(e, slot_of(e, hash)));
	bool promised = s->flags & SYNC_UNCONFIRMED;
	if (!worth_it(e, s))
		return;
	if (promised && count_bits(e->masters.links_up) < e->masters.majority) {
		e->recovery.left_promises = true;
		return;
	}
	uint32_t ref = lease_find(e, hash, s->key);
	if (ref != 0 && lease_is_live(lease_at(e, ref)) && !is_promised(lease_at(e, ref))) {
		if (s->uid.n > lease_at(e, ref)->token)
			repair_behind_copy(e, hash, ref, s);
		return;
	}
	struct repair *h = repair_of(e, hash, s->key);
	if (h != NULL && h->found.n == 0)
		h->found = s->uid;
	if (h != NULL && promised)
		return; /* it may be a rival of the lock that is being repaired */
	if (h != NULL)
		h->again = true; /* it may be of a later lock than this report */
	if (h == NULL)
		h = repair_new(e, hash, s->key);
	if (h == NULL)
		return;
	e->repairs.of_pass += !h->of_pass;
	h->of_pass = true;
	if (h->state == REPAIR_WAIT || h->state == REPAIR_ASK)
		return;
	h->found = s->uid;
	h->state = REPAIR_LATER;
	h->uid = s->uid;
	h->rival = false;
	again_at(e, h, e->now.slow_ns);
}

/* A report is a moment old, so an end that is hardly later than that of @l is the same. */
static bool end_is_later(const struct engine *e, const struct lease *l, uint64_t end_ns)
{
	return end_ns > l->end_ns + e->attempt_ns / SAME_PARTS;
}

/* True if @vb is older than the value of @l. Sticky writes do not count while the last one may be
 * on its way to the others: they shorten nothing. Later it may have failed, and must run out. */
static bool lacks_write(const struct engine *e, const struct lease *l, struct version vb)
{
	const struct side *side = l->side == 0 ? NULL : arena_at(&e->table.arena, l->side);
	bool written = side != NULL && side->pb_ns != 0 && version_cmp(side->pb, side->vb) == 0;
	if (written && e->now.slow_ns - side->pb_ns < e->attempt_ns)
		vb.seq = side->vb.seq;
	return version_cmp(vb, lease_vb(e, l)) < 0;
}

/* This master may have missed an EXTEND. Then the lock would soon be on too few masters to outlive
 * the next one that is away. Who has missed a SHORTEN reports an older version, or one that it was
 * told of. */
void repair_end(struct engine *e, struct lease *l, const struct sync_entry *s)
{
	uint64_t end_ns = e->now.slow_ns + s->remaining_ns;
	bool known = !(l->flags & LEASE_SHORTENED) && !(s->flags & SYNC_HEARSAY) &&
		     !lacks_write(e, l, s->vb) && s->remaining_ns <= remaining_max_ns(e);
	if (known && end_is_later(e, l, end_ns))
		lease_take_end(e, l, end_ns);
}

bool end_is_open(const struct engine *e, const struct lease *l, uint64_t end_ns)
{
	return end_is_later(e, l, end_ns) && lease_is_visible(l) && !(l->flags & LEASE_SHORTENED);
}

static void ask(struct engine *e, struct repair *h, enum repair_state state)
{
	h->state = (uint8_t)state;
	h->round++;
	h->asked = e->masters.links_up;
	h->answered = 0;
	h->reports = h->holders = h->writers = 0;
	h->unsaid = false;
	h->end_ns = 0;
	if (count_bits(h->asked) < e->masters.blocking) {
		give_up_for_now(e, h);
		return;
	}
	struct msg m = {
		.type = MSG_SYNC,
		.flags = MSG_ONE_KEY,
		.slot = slot_of(e, h->hash),
		.key = repair_key(e, h),
		.req = (uint64_t)h->round << 32 | ref_of(e, h),
	};
	send_masters(e, h->asked, &m);
	again_at(e, h, e->now.slow_ns + e->attempt_ns);
}

/* REPAIR_CHECK: a nearer master may have missed a release, and have reported the lock before. But
 * the later one may be a loser that an EXTEND has confirmed, until its master has verified it. */
static void prefer_later_lock(struct repair *h, const struct sync_entry *s)
{
	bool is_lock = !(s->flags & (SYNC_SHADOW | SYNC_GONE | SYNC_UNCONFIRMED));
	if (!is_lock || ballot_eq(s->uid, h->uid))
		return;
	if (s->uid.n <= h->uid.n)
		return;
	h->uid = (struct ballot){};
	h->reports = 0;
}

static bool tells_of(const struct sync_entry *s, const struct repair *h)
{
	return !(s->flags & (SYNC_SHADOW | SYNC_GONE)) &&
	       (h->uid.n == 0 || ballot_eq(s->uid, h->uid));
}

/* REPAIR_CHECK: one more holds it. A promise may come to nothing; if not, its CONFIRM comes. But a
 * master that compares may have been away then, so it repairs what a majority has promised. */
static void checked(struct engine *e, struct repair *h, const struct sync_entry *s)
{
	if (!worth_it(e, s))
		return;
	bool promised = s->flags & SYNC_UNCONFIRMED;
	h->holders += ballot_eq(s->uid, h->found);
	if (promised && h->holders < e->masters.majority)
		return;
	h->uid = s->uid;
	h->reports += !promised;
	h->unsaid |= !promised; /* the others may have yet to hear of its grant */
	if (h->reports >= e->masters.blocking || h->holders >= e->masters.majority)
		stop_voting(e, h);
}

/* REPAIR_CHECK: one more has a later value than the copy @ref. A write of a minority may come to
 * nothing, and its holder may go on with the value before. */
static void check_value(
	struct engine *e, struct repair *h, uint32_t ref, const struct sync_entry *s)
{
	if (s->flags & SYNC_HEARSAY)
		return;
	if (h->writers == 0 || version_cmp(s->vb, h->written) > 0) {
		h->written = s->vb;
		h->writers = 0;
	}
	h->writers += version_cmp(s->vb, h->written) == 0;
	if (h->writers < e->masters.majority)
		return;
	repair_end(e, lease_at(e, ref), s);
	lease_learn_value(e, h->hash, ref, s);
	give_up(e, h);
}

/* REPAIR_ASK: one more holds it. */
static void restored(struct engine *e, struct repair *h, const struct sync_entry *s)
{
	uint32_t ref = entry_in_repair(e, h);
	uint16_t flags = lease_at(e, ref)->flags;
	if (lease_at(e, ref)->reports == 0)
		ref = lease_replace(e, h->hash, ref, s, flags & LEASE_NOT_LIVE);
	else
		ref = lease_add_report(e, h->hash, ref, s);
	if (ref == 0) {
		e->recovery.was_full = true;
		give_up(e, h);
		return;
	}
	struct lease *l = lease_at(e, ref);
	if (e->now.slow_ns + s->remaining_ns > h->end_ns)
		h->end_ns = e->now.slow_ns + s->remaining_ns;
	if (l->reports < e->masters.blocking)
		return;
	if (!ballot_cover(e, l->maxn)) {
		give_up_for_now(e, h); /* the ceiling is being raised */
		return;
	}
	ballot_merge(e, l->maxn);
	l->end_ns = h->end_ns; /* a doubt may have been about a longer lease */
	lease_flags(e, l, 0, LEASE_IN_REPAIR | LEASE_IN_DOUBT);
	lease_accept_reports(e, l);
	lease_rearm(e, ref);
	lease_verify(e, ref); /* it may have refused a renewal since the others reported */
	if (!(l->flags & LEASE_UNCONFIRMED))
		key_held(e, h->hash, lease_key(l));
	e->stats.healed++;
	repair_free(e, h);
}

static void put_off(struct engine *e, struct repair *h, uint64_t pause_ns)
{
	if (h->of_pass) /* the comparison does not wait for that */
		recovery_repair_ended(e);
	h->of_pass = false;
	h->state = REPAIR_LATER;
	h->uid = (struct ballot){}; /* by then it may be another one */
	again_at(e, h, e->now.slow_ns + pause_ns);
}

/* Not all could report, for their slots do not vote yet; or they differ about the lock. */
static bool ask_later(struct engine *e, struct repair *h)
{
	if (h->state != REPAIR_CHECK || !h->unsaid || ++h->tries == TRIES)
		return false;
	put_off(e, h, e->attempt_ns / LATER_PARTS << h->tries);
	return true;
}

static bool waits_for_answers(const struct repair *h)
{
	return h->state == REPAIR_CHECK || h->state == REPAIR_ASK;
}

void repair_answer(struct engine *e, unsigned from_index, const struct msg *m)
{
	uint32_t ref = (uint32_t)m->req;
	uint16_t bit = (uint16_t)(1u << from_index);
	if (ref == 0 || ref > e->repairs.touched)
		return;
	struct repair *h = repair_at(e, ref);
	if (!waits_for_answers(h) || h->round != (uint32_t)(m->req >> 32) || !(h->asked & bit) ||
		(h->answered & bit))
		return;
	h->answered |= bit;
	struct sync_entry s;
	struct bytes rest = m->value;
	bool has_key = m->verdict == VERDICT_SYNC && report_next(e, &rest, &s) &&
		       bytes_eq(s.key, repair_key(e, h));
	if (has_key && h->state == REPAIR_CHECK)
		prefer_later_lock(h, &s);
	bool holds = has_key && tells_of(&s, h);
	uint32_t outdated = holds ? outdated_copy(e, h->hash, &s) : 0;
	if (outdated != 0)
		check_value(e, h, outdated, &s);
	else if (holds && h->state == REPAIR_CHECK)
		checked(e, h, &s);
	else if (holds)
		restored(e, h, &s);
	h->unsaid |= m->verdict == VERDICT_RESYNC;
	if (waits_for_answers(h) && h->answered == h->asked && !ask_later(e, h))
		give_up(e, h);
}

static bool needs_repair(const struct engine *e, const struct repair *h, const struct lease *l)
{
	return is_promised(l) || (l->flags & LEASE_NOT_LIVE) == LEASE_IN_DOUBT ||
	       version_cmp(h->missed, lease_vb(e, l)) > 0;
}

static void end_with_copy(struct engine *e, struct repair *h, uint32_t ref)
{
	verify_late_vote(e, h, ref);
	repair_free(e, h);
}

static void repair_due(struct engine *e, struct repair *h)
{
	uint32_t ref;
	if (!slot_votes(e, slot_of(e, h->hash))) {
		/* Its slot is learnt as a whole; what that leaves out is looked for afterwards. */
		if (h->state == REPAIR_LATER && slot_is_learnt(e, slot_of(e, h->hash)))
			again_at(e, h, e->now.slow_ns + e->attempt_ns / LATER_PARTS);
		else
			give_up(e, h);
		return;
	}
	switch ((enum repair_state)h->state) {
	case REPAIR_LATER:
		ref = lease_find(e, h->hash, repair_key(e, h));
		h->rival = false; /* the lock may have ended during that wait */
		if (ref == 0 || needs_repair(e, h, lease_at(e, ref)))
			ask(e, h, REPAIR_CHECK);
		else if (lease_at(e, ref)->flags & LEASE_VERIFY) /* that lock may be over */
			put_off(e, h, e->attempt_ns / LATER_PARTS);
		else
			end_with_copy(e, h, ref);
		break;
	case REPAIR_WAIT:
		ask(e, h, REPAIR_ASK);
		break;
	case REPAIR_CHECK:
	case REPAIR_ASK:
		h->unsaid |= !h->of_pass; /* no comparison would follow */
		if (!ask_later(e, h))
			give_up_for_now(e, h); /* too few have answered */
		break;
	case REPAIR_FREE:
		CHECK(false);
	}
}

void repairs_end(struct engine *e)
{
	CHECK(e->masters.self_index == NO_MASTER);
	for (uint32_t ref = 1; e->repairs.used != 0 && ref <= e->repairs.touched; ref++)
		if (repair_at(e, ref)->state != REPAIR_FREE)
			again_at(e, repair_at(e, ref), e->now.slow_ns);
}

void repairs_tick(struct engine *e)
{
	uint32_t ref;
	if (e->repairs.used == 0)
		return;
	while (effects_room(e) && (ref = wheel_pop(&e->repairs.wheel, e->now.slow_ns)) != 0) {
		struct repair *h = repair_at(e, ref);
		if (e->now.slow_ns < h->due_ns)
			wheel_add(&e->repairs.wheel, ref, h->due_ns);
		else
			repair_due(e, h);
	}
}
