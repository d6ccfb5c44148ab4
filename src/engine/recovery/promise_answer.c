/* What the other masters say of an entry that promise.c has asked about (protocol.md 2.11). */
#include "engine/recovery/recovery.h"

/* A side record that only the probe has needed would stay, and be copied with each report. */
static void drop_idle_side(struct engine *e, struct lease *l)
{
	const struct side *side = arena_at(&e->table.arena, l->side);
	struct version first = {l->token, l->cid, 0};
	if (version_cmp(side->vb, first) != 0 || version_cmp(side->pb, first) != 0 ||
		side->last_op != 0 || side->rival_until_ns != 0)
		return;
	lease_drop_side(e, l);
}

/* So many hold the instance that the others cannot rule it out: there is nothing to verify, and
 * other entries need the probe. But if the @end_ns of this holder is left open, the others have
 * until the next question to answer. */
static void note_holder(struct engine *e, struct probe *p, uint16_t by, uint64_t end_ns)
{
	struct lease *l = lease_at(e, p->lease);
	bool awaits = !(p->holds & by) && (e->masters.links_up & ~(p->holds | p->good | by)) != 0;
	p->holds |= by;
	if (awaits && !(l->flags & LEASE_REMINDED) && end_is_open(e, l, end_ns))
		return;
	if (count_bits(p->holds) + 1U < e->masters.majority || !lease_is_live(l))
		return;
	promise_drop_answers(e, l);
	drop_idle_side(e, l);
	if (l->flags & LEASE_UNCONFIRMED)
		return; /* it is asked about again */
	/* A reason that came after the question needs another one. */
	l->flags &= (uint16_t)~(l->flags & LEASE_ASKED ? LEASE_ASKED : LEASE_VERIFY);
}

/* A master that has missed a write, or promised a ballot that came to nothing, refuses the holder's
 * renewals. Its copy must not run out meanwhile. */
static void keep_up(struct engine *e, struct lease *l, const struct msg *m)
{
	struct sync_entry theirs = {.vb = m->b,
		.remaining_ns = time_left_ns(e, m->req, m->remaining_ns),
		.flags = m->flags & MSG_HEARSAY ? SYNC_HEARSAY : 0};
	if (lease_is_visible(l) && !(l->flags & LEASE_REMINDED))
		repair_end(e, l, &theirs);
}

static bool is_asked_for(const struct probe *p, struct ballot uid)
{
	return p->uid.cid != 0 ? ballot_eq(uid, p->uid) : uid.n <= p->uid.n;
}

void promise_answer(struct engine *e, unsigned from_index, const struct msg *m)
{
	uint32_t index = (uint32_t)(m->req & 0xffff);
	if (index >= PROBES_MAX)
		return;
	struct probe *p = &e->recovery.probes[index];
	if (p->lease == 0 || p->round != (m->req >> PROBE_ROUND_SHIFT & PROBE_ROUND_MASK))
		return;
	bool same = m->verdict == VERDICT_LIVE && is_asked_for(p, m->uid);
	bool without = m->verdict == VERDICT_FREE || (m->verdict == VERDICT_LIVE && !same);
	struct lease *l = lease_at(e, p->lease);
	if (same) {
		keep_up(e, l, m);
		uint64_t end_ns = e->now.slow_ns + time_left_ns(e, m->req, m->remaining_ns);
		note_holder(e, p, (uint16_t)(1u << from_index), end_ns);
		repair_value(e, hash_bytes(lease_key(l)), lease_key(l), m->uid, m->b, m->value);
	}
	bool sealed = m->n >= p->uid.n;
	if (!without || !sealed)
		return; /* SHADOW and RESYNC say nothing; a holder settles it by holding */
	p->good |= (uint16_t)(1u << from_index);
	if (m->verdict == VERDICT_LIVE) /* this entry may have kept a repair from beginning */
		repair_later(e, hash_bytes(lease_key(l)), lease_key(l));
	if (count_bits(p->good) < e->masters.blocking)
		return;
	e->stats.dissolved++;
	lease_end(e, hash_bytes(lease_key(l)), p->lease);
}
