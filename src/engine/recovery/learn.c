/* What a master learns of a key while it does not vote in the key's slot (protocol.md 2.8). The
 * reports of the other masters are counted for each instance as they come in. When enough masters
 * have reported, the count decides whether the key is held, free, or in doubt. A master that kept
 * its memory counts its own entry as one more report. */
#include "engine/recovery/recovery.h"

/* A lock or promise that nobody has prepared or written. SYNC_WRITTEN does not tell: a master that
 * has counted a rival sets it, too. */
static bool is_as_granted(const struct sync_entry *s)
{
	struct version first = {s->uid.n, s->uid.cid, 0};
	return !(s->flags & (SYNC_SHADOW | SYNC_HEARSAY)) && version_cmp(s->vb, first) == 0 &&
	       version_cmp(s->pb, first) == 0;
}

/* Another instance than that of the entry, or one that the other master does not know either. */
static bool count_rival(struct engine *e, struct lease *l, const struct sync_entry *s)
{
	struct side *side = lease_side(e, l);
	if (side == NULL)
		return false;
	uint64_t until_ns = e->now.slow_ns + s->remaining_ns;
	bool unclear = (s->flags & SYNC_SHADOW) != 0;
	/* Of two the later grant is more likely to be held. */
	if (!unclear && (side->rivals == 0 || s->uid.n > side->rival.n)) {
		side->intricate |= until_ns < side->rival_until_ns;
		side->unclear += side->rivals;
		side->rival = s->uid;
		side->rival_confirmed = false;
		side->rivals = 0;
	}
	if (!unclear && ballot_eq(s->uid, side->rival)) {
		side->rival_confirmed |= !(s->flags & SYNC_UNCONFIRMED);
		side->rivals++;
	} else {
		side->intricate |= until_ns > side->rival_until_ns;
		side->unclear++;
	}
	side->intricate |= !is_as_granted(s);
	if (until_ns > side->rival_until_ns)
		side->rival_until_ns = until_ns;
	return true;
}

/* Does a blocking set of before hold the later instance @s, so that nobody believes in that of the
 * entry? A doubt may be about @s itself: it has to stay. */
static bool is_succeeded(const struct engine *e, const struct lease *l, const struct sync_entry *s)
{
	const struct side *side = arena_at(&e->table.arena, l->side);
	return side->rivals >= e->masters.blocking_before && ballot_eq(s->uid, side->rival) &&
	       s->uid.n > l->token && !side->intricate && !(l->flags & LEASE_IN_DOUBT);
}

/* As if the entry had ended before the reports came. A repair would take T_wait, and the lock may
 * have no majority until then. Without room the key is in doubt, and the slot goes on. */
static bool give_way(struct engine *e, uint64_t hash, uint32_t ref, struct sync_entry last)
{
	if (!lease_fits_back(e, last.key.len + last.value.len))
		return true;
	const struct lease *l = lease_at(e, ref);
	const struct side *side = arena_at(&e->table.arena, l->side);
	uint8_t reports = side->rivals;
	last.remaining_ns = side->rival_until_ns - e->now.slow_ns;
	last.maxn = l->maxn;
	last.flags = side->rival_confirmed ? 0 : SYNC_UNCONFIRMED;
	lease_withdraw(e, hash, ref);
	ref = lease_add_reported(e, hash, &last);
	if (ref != 0)
		lease_at(e, ref)->reports = reports;
	return ref != 0;
}

/* Another master doubts the instance that this one knows as a promise, and knew it as a lock. A
 * client may have adopted it, so no ABORT may take it away; if none has, the masters rule it out.
 */
static void keep_adopted(struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s)
{
	const struct lease *l = lease_at(e, ref);
	if ((s->flags & (SYNC_SHADOW | SYNC_UNCONFIRMED)) != SYNC_SHADOW ||
		!(l->flags & LEASE_UNCONFIRMED) || !ballot_eq(lease_uid(l), s->uid))
		return;
	lease_confirm(e, hash, ref);
	lease_verify(e, ref);
}

/* The first release leaves values out of a report after a change of the masters. Another master may
 * report the same version with its value. */
static uint32_t fill_in_value(
	struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s)
{
	const struct lease *l = lease_at(e, ref);
	bool lacks = (l->flags & LEASE_REPORTED) && l->value_bytes == 0 && s->value.len > 0;
	return lacks && version_cmp(lease_vb(e, l), s->vb) == 0
		       ? lease_set_value(e, hash, ref, s->value)
		       : ref;
}

bool learn_entry(
	struct engine *e, const struct slot_job *j, uint64_t hash, const struct sync_entry *s)
{
	CHECK_SLOW(slot_is_learnt(e, slot_of(e, hash)));
	uint32_t ref = lease_find(e, hash, s->key);
	if (ref == 0)
		return lease_add_reported(e, hash, s) != 0;
	const struct lease *l = lease_at(e, ref);
	lease_raise_maxn(e, ref, s->maxn);
	bool known = !(l->flags & LEASE_IN_DOUBT) && !(s->flags & SYNC_SHADOW);
	if (known && ballot_eq(lease_uid(l), s->uid)) {
		ref = fill_in_value(e, hash, ref, s);
		return ref != 0 && lease_add_report(e, hash, ref, s) != 0;
	}
	keep_adopted(e, hash, ref, s);
	if (!count_rival(e, lease_at(e, ref), s))
		return false;
	return j->keeps && is_succeeded(e, l, s) ? give_way(e, hash, ref, *s) : true;
}

/* How many of the masters that reported, this one included if it kept its memory, hold what. */
struct count {
	unsigned told;    /* masters */
	unsigned need;    /* a blocking set */
	unsigned holders; /* of the entry's instance */
	unsigned rivals;  /* of the other one that was counted */
	unsigned unclear; /* of anything else */
};

static struct count count_holders(
	const struct engine *e, const struct slot_job *j, const struct lease *l, bool over)
{
	const struct side *side = l->side == 0 ? NULL : arena_at(&e->table.arena, l->side);
	if (side != NULL && side->rival_until_ns <= e->now.slow_ns)
		side = NULL;
	bool shadow = (l->flags & LEASE_IN_DOUBT) != 0, own = !(l->flags & LEASE_REPORTED);
	return (struct count){
		.told = count_bits(j->finished) + own_report(e, j),
		.need = j->keeps ? e->masters.blocking_before : e->masters.blocking,
		.holders = shadow || over ? 0 : l->reports + own,
		.rivals = side == NULL ? 0 : side->rivals,
		.unclear = (side == NULL ? 0 : side->unclear) + (shadow && !over),
	};
}

/* A blocking set holds none of the instances, so no client believes in any. */
static bool is_free(const struct count *c)
{
	unsigned most = (c->holders > c->rivals ? c->holders : c->rivals) + c->unclear;
	return c->told >= most + c->need;
}

/* Before its start this master may have acknowledged a RELEASE of what others still hold. That
 * counts for a while, and may leave as many copies as were a blocking set before the last change.
 */
static bool may_be_released(const struct engine *e, const struct lease *l)
{
	return (l->flags & LEASE_REPORTED) && e->recovery.gave_up &&
	       l->token <= e->recovery.gave_up_n;
}

static void hold(struct engine *e, const struct slot_job *j, uint64_t hash, uint32_t ref)
{
	struct lease *l = lease_at(e, ref);
	/* No master has reported its value: the first release tells only written ones. It leaves
	 * the name out, too. */
	bool unknown = j->keeps && (l->flags & LEASE_REPORTED) && l->value_bytes == 0 &&
		       lease_has_first_value(e, l) && name_at(e, l->name).len == 0;
	if (unknown || may_be_released(e, l)) {
		lease_put_in_doubt(e, ref, lease_uid(l), l->end_ns);
		repair_later(e, hash, lease_key(l));
		return;
	}
	learn_forget_reports(e, l);
	/* Its own value, too: the masters that accepted it may be a majority when there are fewer.
	 */
	lease_accept_reports(e, l);
	if (!(l->flags & LEASE_REPORTED)) {
		l->flags &= (uint16_t)~LEASE_STICKY;
		return;
	}
	lease_flags(e, l, 0, LEASE_REPORTED);
	if (!(l->flags & LEASE_UNCONFIRMED)) {
		key_held(e, hash, lease_key(l));
		return;
	}
	lease_rearm(e, ref);
	/* Its coordinator may have given it up, and has no reason to tell this master. This
	 * node would answer before the slot votes, when an ABORT has no effect. */
	if (l->node != e->cfg.self)
		promise_ask(e, ref);
}

/* Nothing is granted until the last instance that may be held has ended. The other masters can rule
 * them out earlier. */
static void doubt(struct engine *e, uint64_t hash, uint32_t ref, const struct count *c, bool over)
{
	const struct lease *l = lease_at(e, ref);
	const struct side *side = l->side == 0 ? NULL : arena_at(&e->table.arena, l->side);
	unsigned others = c->unclear - ((l->flags & LEASE_IN_DOUBT) && !over);
	uint64_t until_ns = over ? 0 : l->end_ns;
	struct ballot uid = over ? (struct ballot){} : lease_uid(l);
	if (c->rivals > 0 && over)
		uid = side->rival;
	else if (c->rivals > 0 && !ballot_eq(uid, side->rival))
		uid = (struct ballot){};
	if (others > 0)
		uid = (struct ballot){};
	if (side != NULL && side->rival_until_ns > until_ns)
		until_ns = side->rival_until_ns;
	lease_put_in_doubt(e, ref, uid, until_ns);
	repair_later(e, hash, lease_key(l)); /* it may have been reported by too few only */
}

bool learn_is_plain(const struct engine *e, const struct slot_job *j, uint32_t ref)
{
	const struct lease *l = lease_at(e, ref);
	bool over = (l->flags & LEASE_SEALED) || e->now.slow_ns >= l->end_ns;
	struct count c = count_holders(e, j, l, over);
	return is_free(&c) || (c.holders >= c.need && !(l->flags & LEASE_UNCONFIRMED));
}

bool learn_depends(const struct engine *e, const struct slot_job *j, uint32_t ref, unsigned missing)
{
	const struct lease *l = lease_at(e, ref);
	bool over = (l->flags & LEASE_SEALED) || e->now.slow_ns >= l->end_ns;
	struct count c = count_holders(e, j, l, over);
	unsigned most = c.holders > c.rivals ? c.holders : c.rivals;
	/* A mere promise is not worth as long a wait. */
	bool waits = !(l->flags & LEASE_UNCONFIRMED) ||
		     e->now.slow_ns < e->masters.changed_ns + 2 * e->attempt_ns;
	bool may_be_held = most < c.need && most + missing >= c.need;
	/* Of an even number, half: the other half may rule it out. */
	bool may_be_free = most >= c.need && !is_free(&c) && c.told + missing >= most + c.need;
	return waits && most > 0 && (may_be_held || may_be_free);
}

void learn_settle(struct engine *e, const struct slot_job *j, uint64_t hash, uint32_t ref)
{
	CHECK_SLOW(slot_is_learnt(e, slot_of(e, hash)));
	struct lease *l = lease_at(e, ref);
	bool over = (l->flags & LEASE_SEALED) || e->now.slow_ns >= l->end_ns;
	struct count c = count_holders(e, j, l, over);
	/* Half of an even number of masters is a blocking set, and so is the other half. */
	if (is_free(&c)) {
		lease_end(e, hash, ref);
	} else if (c.holders >= c.need) {
		hold(e, j, hash, ref);
	} else if (c.rivals >= c.need) {
		const struct side *side = arena_at(&e->table.arena, l->side);
		lease_put_in_doubt(e, ref, side->rival, side->rival_until_ns);
		repair_later(e, hash, lease_key(l));
	} else {
		doubt(e, hash, ref, &c, over);
	}
}
