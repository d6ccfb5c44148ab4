/* The voter: one handler per request of protocol.md 2.5. Nothing here looks at what this node
 * coordinates itself; a local request comes through the same door as a remote one. */
#include "engine/master/master.h"

/* After both of these the CONFIRM or ABORT of a promise is overdue. */
enum { OVERDUE_MS = 50, OVERDUE_RTTS = 2 };

/* Raise what is known of the key without granting anything: refusals and releases bind. */
static void seal(struct engine *e, uint64_t hash, uint32_t ref, uint64_t n)
{
	if (ref != 0)
		lease_raise_maxn(e, ref, n);
	else if (n > free_maxn(e, hash))
		tombs_put(&e->table.tombs, hash, slot_of(e, hash), n, e->now.slow_ns);
}

/* An answer that seals @n has to outlive a crash. While the ceiling is below @n the master says
 * instead that it does not vote: a coordinator would wait for a master that says nothing. */
static bool answer_if_covered(struct engine *e, uint64_t n, struct msg *reply)
{
	if (ballot_cover(e, n))
		return true;
	reply->verdict = reply->req_type == MSG_TRYLOCK ? VERDICT_CEIL : VERDICT_RESYNC;
	return !(reply->flags & MSG_WAS_LIVE); /* a refusal would deny that the copy is gone */
}

static void tell_instance(const struct engine *e, const struct lease *l, struct msg *reply)
{
	reply->uid = lease_uid(l);
	reply->remaining_ns = l->end_ns - e->now.slow_ns;
	reply->flags |= l->flags & LEASE_UNCONFIRMED ? MSG_UNCONFIRMED : 0;
	reply->flags |= l->flags & LEASE_LEARNED ? MSG_HEARSAY : 0;
}

static void tell_value(const struct engine *e, const struct lease *l, struct msg *reply)
{
	tell_instance(e, l, reply);
	reply->b = lease_vb(e, l);
	reply->value = lease_value(l);
	reply->name = name_at(e, l->name);
	reply->node = l->node;
	reply->held_ns = lease_held_ns(l, &e->now);
	reply->flags |= MSG_HAS_VALUE;
}

/* An attempt that is given up goes only while it is a promise. An EXTEND by value may have adopted
 * it: then it is somebody's lock. */
static bool is_promise_of(const struct lease *l, struct ballot uid)
{
	return ballot_eq(lease_uid(l), uid) && (l->flags & LEASE_UNCONFIRMED);
}

/* A key in repair is verified afterwards. */
static bool is_doubt_up_to(const struct lease *l, uint64_t n)
{
	return (l->flags & LEASE_NOT_LIVE) == LEASE_IN_DOUBT && l->token <= n;
}

/* A coordinator that has prepared may have no copy itself, and learns only from WAS_LIVE that its
 * release has taken effect. The answer to a doubled RELEASE may come first, and has to say the
 * same.
 */
[[gnu::cold]] static void answer_alike(struct engine *e, const struct msg *m, struct msg *reply)
{
	uint64_t name = hash_mix(m->b.n, m->b.cid + m->b.seq);
	if (reply->flags & MSG_WAS_LIVE)
		releases_note(&e->table.guards, name, m->uid.n);
	else if (releases_token(&e->table.guards, name) == m->uid.n)
		reply->flags |= MSG_WAS_LIVE;
}

/* A release at several nodes has a name, and says OK without WAS_LIVE. */
static bool needs_was_live(const struct msg *m)
{
	bool prepared = m->b.n != 0 && !ballot_eq((struct ballot){m->b.n, m->b.cid}, m->uid);
	return prepared && m->op_id == 0;
}

/* SHADOW and RESYNC: nothing is granted and nothing told; a release is sealed all the same. */
static bool on_blocked(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m, struct msg *reply)
{
	struct lease *l = lease_at(e, ref);
	if (m->type == MSG_RELEASE || m->type == MSG_ABORT) {
		uint64_t sealed_n = m->type == MSG_RELEASE ? ballot_above(e, m->uid.n) : m->uid.n;
		lease_raise_maxn(e, ref, sealed_n);
		/* Without a guard it comes from a coordinator that has heard a majority. */
		if (m->type == MSG_RELEASE && m->b.n == 0 && is_doubt_up_to(l, m->uid.n))
			promise_verify_now(e, ref);
		/* A shadow does not know which version a guarded release is of. */
		bool blind = (l->flags & LEASE_IN_DOUBT) && m->b.n != 0;
		if ((l->flags & LEASE_IN_REPAIR) && !blind && repair_is_of(e, hash, m->key, m->uid))
			(void)repair_stop(e, hash, ref);
		if (m->type == MSG_RELEASE)
			key_end_missed(e, hash, m->key);
		reply->verdict = blind ? VERDICT_SHADOW : VERDICT_ACK;
		if (m->type == MSG_RELEASE && !blind && needs_was_live(m))
			answer_alike(e, m, reply);
		return answer_if_covered(e, sealed_n, reply);
	}
	if (m->type == MSG_EXTEND || m->type == MSG_ACCEPT)
		repair_hinted(e, hash, m->key);
	reply->verdict = l->flags & LEASE_IN_REPAIR ? VERDICT_RESYNC : VERDICT_SHADOW;
	reply->remaining_ns = l->end_ns > e->now.slow_ns ? l->end_ns - e->now.slow_ns : 0;
	return true;
}

/* An old promise keeps a client from the key: its ABORT may be lost. */
static void ask_if_overdue(struct engine *e, uint32_t ref)
{
	const struct lease *l = lease_at(e, ref);
	uint64_t age_ns = lease_held_ns(l, &e->now);
	if (!(l->flags & LEASE_UNCONFIRMED))
		return;
	if (age_ns >= e->attempt_ns)
		promise_ask(e, ref);
	else if (age_ns >= OVERDUE_MS * NS_PER_MS && age_ns >= OVERDUE_RTTS * e->rtt_ns)
		promise_ask_if_aborted(e, ref);
}

/* The first release seals a released lock with its own number, as a refusal does. So a number that
 * a reader has heard, or that may come from a report, may stand for a release. */
static bool is_mere_refusal(const struct engine *e, uint64_t hash, uint64_t n)
{
	return n > e->table.told_n[hash % TOLD_MAX] && n > e->table.learnt_n;
}

uint32_t master_vote_on_free_key(
	struct engine *e, uint64_t hash, const struct msg *m, struct msg *reply)
{
	bool granted = (m->flags & MSG_GRANTED) != 0;
	if (master_lingers(e)) {
		reply->verdict = VERDICT_RESYNC;
		return 0;
	}
	/* Most ballots are above all that has ended here, and need no look at a tombstone. */
	uint64_t maxn = m->uid.n > e->table.tombs.top ? 0 : free_maxn(e, hash);
	bool may_equal = granted && is_mere_refusal(e, hash, m->uid.n);
	if (m->uid.n < maxn || (m->uid.n == maxn && !may_equal)) {
		reply->verdict = VERDICT_STALE;
		reply->n = maxn;
		e->stats.stale++;
		return 0;
	}
	if (!ballot_cover(e, m->uid.n)) {
		reply->verdict = VERDICT_CEIL;
		return 0;
	}
	uint32_t ref = lease_new(e, hash, m);
	reply->verdict = ref != 0 ? VERDICT_ACK : VERDICT_LIMIT;
	if (e->tickets.used > 0 && ref != 0)
		e->hooks->granted(e, hash, m->key, m->node);
	return ref;
}

/* Out of line, for the sake of the vote on a free key. */
[[gnu::noinline]] static bool refuse_as_held(
	struct engine *e, uint32_t ref, const struct msg *m, struct msg *reply)
{
	lease_raise_maxn(e, ref, m->uid.n);
	reply->verdict = VERDICT_HELD;
	tell_instance(e, lease_at(e, ref), reply);
	if (lease_at(e, ref)->flags & LEASE_UNCONFIRMED)
		reply->held_ns = lease_held_ns(lease_at(e, ref), &e->now);
	ask_if_overdue(e, ref);
	return answer_if_covered(e, m->uid.n, reply);
}

static bool on_trylock(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m, struct msg *reply)
{
	if (ref != 0 && ballot_eq(lease_uid(lease_at(e, ref)), m->uid)) {
		reply->verdict = VERDICT_ACK; /* a duplicate; its end stays what it was */
		return true;
	}
	if (m->lease_ms > e->cfg.max_lease_ms) {
		reply->verdict = VERDICT_LIMIT;
		return true;
	}
	bool granted = (m->flags & MSG_GRANTED) != 0;
	if (ref != 0 && is_promise_of(lease_at(e, ref), m->prev)) {
		lease_withdraw(e, hash, ref);
		ref = 0;
	}
	if (ref != 0 && granted && lease_at(e, ref)->token < m->uid.n) {
		lease_end(e, hash, ref); /* as CONFIRM does */
		ref = 0;
	}
	if (ref != 0)
		return refuse_as_held(e, ref, m, reply);
	(void)master_vote_on_free_key(e, hash, m, reply);
	return true;
}

static bool on_release(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m, struct msg *reply)
{
	uint64_t sealed_n = ballot_above(e, m->uid.n);
	reply->verdict = VERDICT_ACK;
	if (ref != 0 && ballot_eq(lease_uid(lease_at(e, ref)), m->uid)) {
		const struct lease *l = lease_at(e, ref);
		/* Without a side record only the grant is prepared, and no guard is below that. */
		if (l->side != 0 && m->b.n != 0 && version_cmp(lease_pb(e, l), m->b) > 0) {
			reply->verdict = VERDICT_PROMISED;
			lease_verify(e, ref);
			return true;
		}
		lease_raise_maxn(e, ref, sealed_n);
		lease_end(e, hash, ref);
		reply->flags |= MSG_WAS_LIVE;
		ref = 0;
	}
	if (ref != 0 && lease_at(e, ref)->token > m->uid.n)
		tell_value(e, lease_at(e, ref), reply); /* the client may mean this one */
	else if (ref != 0 && lease_is_visible(lease_at(e, ref)))
		promise_verify_now(e, ref); /* an earlier lock is over, and wakes no waiter */
	if (e->repairs.used != 0)
		repair_released(e, hash, m->key, m->uid);
	if (m->op_id != 0)
		releases_note(&e->table.releases, m->op_id, m->uid.n);
	/* Where a rival's promise took the place of the lock, nothing ends here. */
	if ((reply->flags & MSG_WAS_LIVE) == 0 &&
		(ref == 0 || (lease_at(e, ref)->flags & LEASE_UNCONFIRMED)))
		key_end_missed(e, hash, m->key);
	if (needs_was_live(m))
		answer_alike(e, m, reply);
	seal(e, hash, ref, sealed_n);
	return answer_if_covered(e, sealed_n, reply);
}

static bool on_abort(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m, struct msg *reply)
{
	reply->verdict = VERDICT_ACK;
	if (ref != 0 && is_promise_of(lease_at(e, ref), m->uid)) {
		lease_withdraw(e, hash, ref);
		ref = 0;
	}
	seal(e, hash, ref, m->uid.n);
	if (ref == 0)
		repair_rival_gone(e, hash, m->key);
	return ballot_cover(e, m->uid.n);
}

static bool extend_matches(const struct lease *l, const struct msg *m, struct msg *reply)
{
	if ((m->uid.n != 0 && !ballot_eq(m->uid, lease_uid(l))) ||
		(m->n != 0 && m->n != l->token)) {
		reply->verdict = VERDICT_OTHER;
		return false;
	}
	if ((m->flags & MSG_HAS_VALUE) && !bytes_eq(m->value, lease_value(l))) {
		reply->verdict = VERDICT_MISMATCH;
		return false;
	}
	return true;
}

static void last_until(struct lease *l, uint64_t end_ns)
{
	if (end_ns > l->end_ns)
		l->end_ns = end_ns; /* the wheel finds out when it comes by */
}

static void prolong(struct engine *e, struct lease *l, uint32_t lease_ms)
{
	uint64_t end_ns = e->now.slow_ns + (lease_ms + 1) * NS_PER_MS;
	last_until(l, end_ns);
}

/* An EXTEND that names no instance also matches an attempt that has lost against one of the same
 * value and n. So it proves nothing of a promise. */
static void confirm_extended(struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m)
{
	if ((lease_at(e, ref)->flags & LEASE_UNCONFIRMED) && m->uid.n == 0)
		lease_verify(e, ref);
	lease_confirm(e, hash, ref);
}

static bool on_extend(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m, struct msg *reply)
{
	if (m->lease_ms > e->cfg.max_lease_ms) {
		reply->verdict = VERDICT_LIMIT;
		return true;
	}
	if (ref == 0) {
		reply->verdict = VERDICT_ABSENT; /* an EXTEND never installs (protocol.md 2.5) */
		repair_hinted(e, hash, m->key);
		return true;
	}
	struct lease *l = lease_at(e, ref);
	bool matches = extend_matches(l, m, reply);
	if (matches && (m->flags & MSG_COMPARE)) {
		reply->verdict = VERDICT_ACK;
	} else if (matches) {
		l->flags &= (uint16_t)~LEASE_SHORTENED;
		prolong(e, l, m->lease_ms);
		l->flags |= LEASE_EXTENDED;
		if (lease_is_visible(l))
			log_changed(e, hash, l);
		confirm_extended(e, hash, ref, m);
		reply->verdict = VERDICT_ACK;
	} else {
		lease_verify(e,
			ref); /* whoever asks may hold a later one, which this master has missed */
	}
	tell_instance(e, l, reply);
	reply->b = lease_vb(e, l);
	return true;
}

static bool tell_promised(const struct engine *e, const struct lease *l, struct msg *reply)
{
	reply->verdict = VERDICT_PROMISE;
	reply->op_id = lease_last_op(e, l);
	tell_value(e, l, reply);
	reply->flags |= MSG_CAN_SHORTEN;
	return true;
}

static bool on_prepare(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m, struct msg *reply)
{
	if (m->op_id != 0)
		reply->n = releases_token(&e->table.releases, m->op_id);
	if (ref == 0) {
		reply->verdict = VERDICT_ABSENT;
		/* Half of an even number may have released it, and the other half is no majority.
		 */
		if (e->masters.blocking < e->masters.majority)
			repair_hinted(e, hash, m->key);
		if (m->op_id == 0)
			return true;
		/* This may be called released (release.c): no late vote brings it back. */
		uint64_t sealed_n = ballot_above(e, m->b.n);
		seal(e, hash, 0, sealed_n);
		return answer_if_covered(e, sealed_n, reply);
	}
	struct lease *l = lease_at(e, ref);
	if (m->flags & MSG_TRIAL)
		return tell_promised(e, l, reply);
	struct version pb = lease_pb(e, l);
	if (version_cmp(m->b, pb) <= 0) {
		reply->verdict = VERDICT_HIGHER;
		reply->b = pb;
		reply->n = pb.n;
		return true;
	}
	struct side *side = lease_side(e, l);
	if (side == NULL) {
		reply->verdict = VERDICT_LIMIT;
		return true;
	}
	uint64_t patience_ns = 3 * e->rtt_ns;
	if (patience_ns > PROMISE_CAP_MS * NS_PER_MS)
		patience_ns = PROMISE_CAP_MS * NS_PER_MS;
	if (pb.cid != m->b.cid && version_cmp(pb, side->vb) > 0 &&
		e->now.slow_ns - side->pb_ns < patience_ns) {
		reply->verdict = VERDICT_BUSY; /* contention control only */
		return true;
	}
	side->pb = m->b;
	side->pb_ns = e->now.slow_ns;
	l->flags &= (uint16_t)~(LEASE_STICKY | LEASE_OUTBID | LEASE_EXTENDED);
	return tell_promised(e, l, reply);
}

/* Did this master promise what the ACCEPT rests on, and was that counted? A sticky one (nothing
 * remaining) rests on what a majority promised before. */
static bool is_witness(const struct engine *e, const struct lease *l, const struct msg *m)
{
	if (m->remaining_ns == 0)
		return true;
	const struct side *side = l->side == 0 ? NULL : arena_at(&e->table.arena, l->side);
	return !(m->flags & MSG_HEARSAY) && side != NULL && side->pb_ns != 0 &&
	       version_cmp(side->pb, m->b) == 0;
}

/* Extended since it promised, beyond what the other writers of the value keep: the promises have to
 * be asked for anew (protocol.md 3, Lemma 1). Counted from the promise: the ACCEPT may be late. */
static bool outlasts(const struct engine *e, const struct lease *l, const struct msg *m)
{
	if (m->remaining_ns == 0 || !is_witness(e, l, m))
		return false;
	bool undercut = (m->flags & MSG_SHORTEN) && (l->flags & LEASE_EXTENDED);
	if (undercut && !bytes_eq(m->value, lease_value(l)))
		return true;
	const struct side *side = arena_at(&e->table.arena, l->side);
	return l->end_ns > side->pb_ns + m->remaining_ns;
}

/* Only an accepted copy, and only if the lease has not been extended since the promise. */
static bool may_shorten(const struct lease *l, const struct msg *m, bool witness)
{
	return (m->flags & MSG_SHORTEN) && m->remaining_ns != 0 && witness &&
	       !(l->flags & LEASE_EXTENDED);
}

static bool on_accept(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m, struct msg *reply)
{
	if (ref == 0 || !ballot_eq(lease_uid(lease_at(e, ref)), m->uid)) {
		reply->verdict = VERDICT_ABSENT;
		/* As for EXTEND: a holder may renew its lease by writes alone. */
		if (ref == 0)
			repair_hinted(e, hash, m->key);
		else
			lease_verify(e, ref);
		return true;
	}
	struct lease *l = lease_at(e, ref);
	struct version pb = lease_pb(e, l), vb = lease_vb(e, l);
	/* The sticky coordinator writes under the ballot it was promised with: only seq moves. */
	bool promised = version_cmp(m->b, pb) < 0;
	if (promised || version_cmp(m->b, vb) <= 0 || outlasts(e, l, m)) {
		reply->verdict = VERDICT_HIGHER;
		reply->b = pb;
		reply->n = pb.n;
		repair_value(e, hash, m->key, m->uid, m->b, m->value);
		/* The others may go on without this master. A write that is only late is no reason:
		 * the answers could undo a SHORTEN that has overtaken it. */
		if (promised && (m->lease_ms != 0 || version_cmp(m->b, vb) > 0))
			lease_verify(e, ref);
		return true;
	}
	bool witness = is_witness(e, l, m);
	bool bounded = m->lease_ms <= e->cfg.max_lease_ms && m->remaining_ns <= remaining_max_ns(e);
	struct side *side = bounded ? lease_side(e, l) : NULL;
	uint32_t moved = side == NULL ? 0 : lease_set_value(e, hash, ref, m->value);
	if (moved == 0) {
		reply->verdict = VERDICT_LIMIT;
		return true;
	}
	l = lease_at(e, moved);
	/* Whoever wrote this owns the ballot now; if that was us, accepted() says so. */
	l->flags &= (uint16_t)~(LEASE_STICKY | LEASE_LEARNED);
	l->flags |= witness ? 0 : LEASE_LEARNED;
	side->vb = side->pb = m->b;
	side->pb_ns = e->now.slow_ns;
	side->last_op = m->op_id;
	bool shortens = may_shorten(l, m, witness);
	if (shortens && m->remaining_ns > (m->lease_ms + 1) * NS_PER_MS)
		l->flags |= LEASE_SHORTENED; /* most writes with SHORTEN only renew */
	if (shortens && (l->flags & LEASE_SHORTENED))
		l->flags &= (uint16_t)~LEASE_VERIFY; /* its answers could bring the old end back */
	uint64_t old_end_ns = l->end_ns;
	if (shortens)
		l->end_ns = e->now.slow_ns;
	else if (m->remaining_ns != 0)
		last_until(l, e->now.slow_ns + m->remaining_ns);
	if (m->lease_ms != 0)
		prolong(e, l, m->lease_ms);
	if (l->end_ns < old_end_ns) /* a renewal puts no verification off */
		lease_rearm(e, moved);
	lease_confirm(e, hash, moved);
	reply->verdict = VERDICT_ACK;
	tell_instance(e, l, reply);
	return true;
}

/* A reader counts on it that @n is refused for good. */
static void note_told(struct engine *e, uint64_t hash, uint64_t n)
{
	uint64_t *told_n = &e->table.told_n[hash % TOLD_MAX];
	*told_n = n > *told_n ? n : *told_n;
}

static bool on_read(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m, struct msg *reply)
{
	if (m->n != 0) {
		uint64_t sealed_n = ballot_above(e, m->n);
		seal(e, hash, ref, sealed_n);
		if (!ballot_cover(e, sealed_n))
			return false;
	}
	if (ref != 0) {
		reply->verdict = VERDICT_LIVE;
		tell_value(e, lease_at(e, ref), reply);
		/* The asking master refuses all writes under this ballot: the next one prepares. */
		if (version_cmp(m->b, lease_pb(e, lease_at(e, ref))) > 0)
			lease_at(e, ref)->flags |= LEASE_OUTBID;
		reply->n = lease_at(e, ref)->maxn;
		if (reply->n > reply->uid.n)
			note_told(e, hash, reply->n);
		return true;
	}
	reply->verdict = VERDICT_FREE;
	/* Without a tombstone the answer is "none": nothing of it for T_tomb at least. After an
	 * early fold nobody can say that, so the floor is told, and the reader has to seal. */
	bool whole =
		m->n == 0 && !tombs_forgot_early(&e->table.tombs, slot_of(e, hash), e->now.slow_ns);
	reply->n = whole ? tombs_get(&e->table.tombs, hash) : free_maxn(e, hash);
	note_told(e, hash, reply->n);
	return true;
}

bool master_handle(struct engine *e, uint64_t hash, const struct msg *m, struct msg *reply)
{
	CHECK_SLOW(m->type != MSG_REPLY && m->type != MSG_CONFIRM && m->type != MSG_QUERY);
	msg_clear(reply);
	reply->type = MSG_REPLY;
	reply->req_type = m->type;
	reply->slot = m->slot;
	reply->req = m->req;
	ballot_merge(e, m->uid.n);
	ballot_merge(e, m->b.n);
	/* The n of EXTEND is what a client calls its token: no ballot that anybody made. */
	if (m->type == MSG_READ)
		ballot_merge(e, m->n);
	/* The slot that a message is addressed to is only for finding its way. */
	if (!slot_votes(e, slot_of(e, hash))) {
		if (m->type == MSG_RELEASE || m->type == MSG_ABORT)
			lease_note_end(e, hash, m);
		if (m->type == MSG_RELEASE && m->b.n != 0) /* its repetitions have no guard */
			key_end_missed(e, hash, m->key);
		recovery_first(e, slot_of(e, hash));
		reply->verdict = VERDICT_RESYNC;
		return true;
	}
	uint32_t ref = lease_find(e, hash, m->key);
	if (ref != 0 && !lease_is_live(lease_at(e, ref)))
		return on_blocked(e, hash, ref, m, reply);
	switch (m->type) {
	case MSG_TRYLOCK:
		return on_trylock(e, hash, ref, m, reply);
	case MSG_RELEASE:
		return on_release(e, hash, ref, m, reply);
	case MSG_ABORT:
		return on_abort(e, hash, ref, m, reply);
	case MSG_EXTEND:
		return on_extend(e, hash, ref, m, reply);
	case MSG_PREPARE:
		return on_prepare(e, hash, ref, m, reply);
	case MSG_ACCEPT:
		return on_accept(e, hash, ref, m, reply);
	case MSG_READ:
		return on_read(e, hash, ref, m, reply);
	default:
		return false;
	}
}

/* Is the entry about nothing but instances before @n? */
static bool is_earlier(const struct engine *e, uint64_t hash, const struct lease *l, uint64_t n)
{
	if ((l->flags & LEASE_NOT_LIVE) == LEASE_IN_REPAIR)
		return repair_is_before(e, hash, lease_key(l), n);
	return lease_is_live(l) ? l->token < n : (l->flags & LEASE_IN_DOUBT) && l->maxn < n;
}

/* A majority that has granted a lock has let go of every earlier one. A copy of such a one here, or
 * a doubt, would only keep this master from the lock that is held. MSG_FRESH proves a grant. */
[[gnu::cold]] static void confirm_unknown(
	struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m)
{
	const struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	if (!slot_votes(e, slot_of(e, hash)))
		return; /* it is learnt with all others */
	bool over = (m->flags & MSG_FRESH) && l != NULL && is_earlier(e, hash, l, m->uid.n);
	if (over && (l->flags & LEASE_IN_REPAIR))
		ref = repair_stop(e, hash, ref);
	if (over && ref != 0)
		lease_end(e, hash, ref);
	repair_later(e, hash, m->key);
}

void master_confirm(struct engine *e, uint64_t hash, const struct msg *m)
{
	uint32_t ref = lease_find(e, hash, m->key);
	struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	if (l != NULL && !(l->flags & (LEASE_IN_DOUBT | LEASE_IN_REPAIR)) &&
		ballot_eq(lease_uid(l), m->uid)) {
		lease_confirm(e, hash, ref);
		if (m->flags & MSG_ANSWER)
			lease_verify(e, ref); /* it may have been released since */
		return;
	}
	confirm_unknown(e, hash, ref, m);
}
