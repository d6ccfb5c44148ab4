/* UPDATE, and the two rounds PREPARE/ACCEPT that it shares with RELEASE by value and with the
 * healing of half-done updates: CASPaxos within one lock instance (protocol.md 2.6, 2.7). */
#include "engine/coordinator/shorten.h"

enum {
	TRIAL_RTTS = 6,   /* in an attempt-time: a release may need four in 3/4 of it */
	YIELD_RTTS = 4,   /* so long the second of two rivals stays away ... */
	RELEASE_RTTS = 2, /* ... and a release then needs so long to prepare */
};

/* Another master may have had room for the write, or may find some for a late copy of it. */
[[gnu::cold]] static void lacked_room(struct engine *e, struct op *op)
{
	op_reply(e, op, OUT_UNKNOWN)->limit = "bytes for the --max-memory of a master";
	op_free(e, op);
}

static void goal_failed(struct engine *e, struct op *op, enum outcome outcome)
{
	bool refused = outcome == OUT_NOTFOUND || outcome == OUT_NOTOWNER;
	if (op->adopting)
		op_adopted(e, op, outcome);
	else if (op->kind == OP_READ_QUORUM)
		op_finish(e, op, OUT_NOQUORUM);
	else if (refused && release_is_repeated(e, op))
		return;
	else if (op->kind == OP_RELEASE && (!refused || op->removed != 0))
		release_fail(e, op, outcome);
	else if (op->maybe && outcome == OUT_LIMIT)
		lacked_room(e, op);
	else /* something of ours may have changed: then nothing else may be claimed */
		op_finish(e, op, op->maybe ? OUT_UNKNOWN : outcome);
}

static bool token_matches(const struct op *op, uint64_t token)
{
	return !op->has_token || op->token == token;
}

/* The name of a write is odd if it, or a write before it, has changed the value of the grant. Nodes
 * of the first release name all writes so. */
static bool is_original(uint64_t op_id)
{
	return op_id % 2 == 0;
}

/* No other value can have been decided between these two writes of one instance. */
static bool is_same_value(uint64_t op_id, uint64_t base_op)
{
	return op_id == base_op || (is_original(op_id) && is_original(base_op));
}

/* The writers of a value are a majority that a RELEASE of the value before cannot touch, so they
 * have to keep the lease for as long as any of those who were promised it under that value: the
 * copies of others may be taken away (protocol.md 2.6; simulator, seed 5143). */
static uint64_t longest_promise(const struct engine *e, const struct op *op)
{
	uint64_t longest_ns = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		if (op->verdicts[i] == VERDICT_PROMISE && ballot_eq(a->uid, op->uid) &&
			a->remaining_ns > longest_ns)
			longest_ns = a->remaining_ns;
	}
	return longest_ns;
}

/* The masters whose promise was counted: nobody else is asked to be a witness (protocol.md 3,
 * Lemma 1). */
static uint16_t promised_by(const struct engine *e, const struct op *op)
{
	uint16_t mask = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (op->verdicts[i] == VERDICT_PROMISE && ballot_eq(op->answers[i].uid, op->uid))
			mask |= (uint16_t)(1u << i);
	return mask;
}

/* The masters of @mask get the write @m as a learned copy, or hear by it that they lack the lock.
 */
static void send_learned(struct engine *e, const struct op *op, uint16_t mask, struct msg m)
{
	m.flags = MSG_HAS_VALUE | MSG_HEARSAY;
	op_tell(e, op, &m, mask);
}

/* A new value that is written once more may have been read, and extended by its new owner. */
static bool may_shorten_with(const struct engine *e, const struct op *op, enum accept_kind kind)
{
	return kind == ACCEPT_NEW ||
	       (kind == ACCEPT_OWN && bytes_eq(op_value(e, op), op_new_value(e, op)));
}

static void accept_start(struct engine *e, struct op *op, enum accept_kind kind, struct bytes value,
	uint64_t op_id, uint64_t base_op)
{
	bool sticky = op->state != OPS_PREPARE;
	CHECK(sticky || !op->trial);
	uint64_t remaining_ns = sticky ? 0 : longest_promise(e, op);
	uint16_t reachable = masters_reachable(e, op->slot);
	uint16_t witnesses = sticky ? reachable : promised_by(e, op) & reachable;
	if (count_bits(witnesses) < e->masters.majority) { /* links are gone since they promised */
		op_retry_later(e, op);
		return;
	}
	op->state = OPS_ACCEPT;
	op->accept = (uint8_t)kind;
	if (kind == ACCEPT_NEW && !op->maybe) {
		op->base_op = base_op;
		op->base_uid = op->uid;
		if (is_original(base_op) && bytes_eq(value, op_value(e, op)))
			op_id = op->op_id &= ~UINT64_C(1);
	}
	if (kind != ACCEPT_IDENTITY)
		op->maybe = true;
	uint16_t able = !sticky && may_shorten_with(e, op, kind) ? shorten_able(e, op) : 0;
	bool shortens = count_bits(witnesses & able) >= e->masters.majority;
	if (shortens)
		witnesses &= able;
	struct msg unsent, *m = round_begin(e, op, witnesses, &unsent);
	m->type = MSG_ACCEPT;
	m->uid = op->uid;
	m->b = op->b;
	m->op_id = op_id;
	m->flags = MSG_HAS_VALUE | (shortens ? MSG_SHORTEN : 0);
	m->value = value;
	m->remaining_ns = remaining_ns;
	m->lease_ms = kind != ACCEPT_IDENTITY && op->has_ttl ? op->ttl_ms : 0;
	send_learned(e, op, reachable & (uint16_t)~witnesses, *m);
	round_self(e, op, m, round_next_look_ns(e, op));
}

void update_start(struct engine *e, struct op *op)
{
	op->op_id = prng_next(&e->prng) | 3; /* not 0, also if it becomes even */
	uint32_t ref = lease_find(e, op->hash, op_key(e, op));
	struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	bool sticky = l != NULL && lease_is_sticky(e, l, op->slot) && token_matches(op, l->token) &&
		      bytes_eq(lease_value(l), op_value(e, op)) && !shorten_is_due(e, op, l) &&
		      majority_is_reachable(e, op->slot);
	if (!sticky) {
		op_prepare(e, op, GOAL_UPDATE);
		return;
	}
	/* Until the outcome is known nobody else may build on this ballot. */
	l->flags &= (uint16_t)~LEASE_STICKY;
	op->goal = GOAL_UPDATE;
	op->uid = lease_uid(l);
	op->b = lease_pb(e, l);
	op->b.seq++;
	op->t0_ns = e->now.fast_ns;
	accept_start(e, op, ACCEPT_NEW, op_new_value(e, op), op->op_id, lease_last_op(e, l));
}

/* Would the operation be refused by an entry with this token and value? */
static bool is_foreign(
	const struct engine *e, const struct op *op, uint64_t token, struct bytes value)
{
	bool repeated = op->kind == OP_UPDATE && op->has_token && op->token == token &&
			bytes_eq(value, op_new_value(e, op));
	return !repeated && !release_is_of(e, op, token, value);
}

/* The client has asked all masters for this release, and another one may have done it. Then this
 * one is a stranger to the next lock. Of an even number each may have to finish_release(). */
static bool may_be_outrun(const struct engine *e, const struct op *op)
{
	return op->kind == OP_RELEASE && op->idempotent && !op->may_land &&
	       e->masters.self_index != NO_MASTER && e->cfg.n_masters % 2 == 1;
}

/* By the answers to its EXTEND, or by this node's copy, the client is a stranger, whose ballot
 * would only hold up the holder. Where rounds take long, a holder whose node has missed a write has
 * no time for one more. */
static bool begins_with_trial(struct engine *e, const struct op *op)
{
	if (op->goal == GOAL_EXTEND && round_count(e, op, VERDICT_MISMATCH) > 0)
		return round_count(e, op, VERDICT_ACK) == 0;
	bool outrun = may_be_outrun(e, op) && !op->trial;
	if ((op->sent && !outrun) || TRIAL_RTTS * e->rtt_ns > e->attempt_ns)
		return false;
	uint32_t ref = lease_find(e, op->hash, op_key(e, op));
	if (ref == 0)
		return outrun;
	return is_foreign(e, op, lease_at(e, ref)->token, lease_value(lease_at(e, ref)));
}

void prepare_start(struct engine *e, struct op *op)
{
	uint16_t mask = masters_reachable(e, op->slot);
	op->state = OPS_RETRY;
	if (round_put_off(e, op, mask))
		return;
	/* A link may be down only because that master is the first to act by a change. */
	bool has_begun = op->goal == GOAL_RELEASE && op->sent && !op->may_land;
	if (count_bits(mask) < e->masters.majority) {
		if (has_begun && release_can_land(e, op->deadline_ns))
			round_retry_later(e, op);
		else
			goal_failed(e, op, OUT_NOQUORUM);
		return;
	}
	/* Rounds that find one another's work half done may go on like that. */
	if (e->now.fast_ns >= op->deadline_ns) {
		goal_failed(e, op, op->goal == GOAL_EXTEND ? OUT_UNKNOWN : OUT_BUSY);
		return;
	}
	op->state = OPS_PREPARE;
	if (op->kind == OP_RELEASE && !op->may_land) /* else it tells when the last RELEASE left */
		op->t0_slow_ns = e->now.slow_ns;
	op->t0_ns = e->now.fast_ns;
	op->b = (struct version){ballot_next(e), e->cfg.cid, 0};
	op->trial = begins_with_trial(e, op);
	struct msg unsent, *m = round_begin(e, op, mask, &unsent);
	m->type = MSG_PREPARE;
	m->flags = op->trial ? MSG_TRIAL : 0;
	m->b = op->b;
	m->op_id = op->goal == GOAL_RELEASE ? op->op_id : 0;
	round_self(e, op, m, round_next_look_ns(e, op));
}

static const struct answer *highest_promise(
	const struct engine *e, const struct op *op, unsigned *ret_same)
{
	const struct answer *best = NULL;
	*ret_same = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		if (op->verdicts[i] != VERDICT_PROMISE || !ballot_eq(a->uid, op->uid))
			continue;
		int order = best == NULL ? 1 : version_cmp(a->b, best->b);
		if (order > 0) {
			best = a;
			*ret_same = 0;
		}
		*ret_same += order >= 0 && !(op->flags[i] & MSG_HEARSAY);
	}
	return best;
}

/* What is there is not what the caller expects. It may only be said of a decided value. */
static void mismatch(struct engine *e, struct op *op, const struct answer *a, bool decided)
{
	/* The client may have its value from this node's copy, and would keep asking. */
	repair_value(e, op->hash, op_key(e, op), a->uid, a->b, answer_value(e, a));
	if (!decided)
		accept_start(e, op, ACCEPT_IDENTITY, answer_value(e, a), a->op_id, 0);
	else
		goal_failed(e, op, OUT_NOTOWNER);
}

static void prepared_update(struct engine *e, struct op *op, const struct answer *a, bool decided)
{
	struct bytes value = answer_value(e, a);
	bool token_ok = token_matches(op, a->uid.n);
	bool mine = op->maybe && a->op_id == op->op_id;
	bool repeated = op->has_token && token_ok && bytes_eq(value, op_new_value(e, op));
	/* Once an ACCEPT of ours was out, it may have taken effect and been overwritten, with the
	 * very value it began from: only the unchanged record says that it has not. */
	bool unchanged = is_same_value(a->op_id, op->base_op) && ballot_eq(a->uid, op->base_uid);
	if (mine || (repeated && !bytes_eq(value, op_value(e, op))))
		accept_start(e, op, ACCEPT_OWN, value, a->op_id, 0);
	else if (op->maybe && !unchanged)
		goal_failed(e, op, OUT_UNKNOWN);
	else if (token_ok && bytes_eq(value, op_value(e, op)))
		accept_start(e, op, ACCEPT_NEW, op_new_value(e, op), op->op_id, a->op_id);
	else
		mismatch(e, op, a, decided);
}

static void prepared(struct engine *e, struct op *op, struct ballot uid)
{
	unsigned same;
	if (op->kind == OP_RELEASE && !release_may_take(e, op, uid)) {
		goal_failed(e, op, OUT_NOTFOUND); /* the key was free before that one */
		return;
	}
	op->renewed = op->renewed && ballot_eq(uid, op->uid);
	op->uid = uid;
	const struct answer *a = highest_promise(e, op, &same);
	bool decided = same >= e->masters.majority || is_original(a->op_id);
	if (op->trial) {
		if (decided && is_foreign(e, op, uid.n, answer_value(e, a)))
			goal_failed(e, op, OUT_NOTOWNER);
		else
			prepare_start(e, op); /* nothing has been promised */
		return;
	}
	switch ((enum prepare_goal)op->goal) {
	case GOAL_UPDATE:
		prepared_update(e, op, a, decided);
		break;
	case GOAL_RELEASE:
		op->held_ns = a->held_ns;
		if (!release_is_of(e, op, uid.n, answer_value(e, a)))
			mismatch(e, op, a, decided);
		else if (same < e->masters.majority)
			accept_start(e, op, ACCEPT_IDENTITY, answer_value(e, a), a->op_id, 0);
		else if (!op->may_land && !majority_is_reachable(e, op->slot))
			prepare_start(e, op); /* half a release would shut the key */
		else
			release_send(e, op, uid, op->b, a->op_id);
		break;
	case GOAL_EXTEND:
	case GOAL_READ:
		if (op->goal == GOAL_READ && same >= e->masters.majority)
			op_go(e, op, OPS_READ); /* the writer has finished it meanwhile */
		else
			accept_start(e, op, ACCEPT_IDENTITY, answer_value(e, a), a->op_id, 0);
		break;
	case GOAL_NONE:
		CHECK(false);
	}
}

/* Does this promise show that its master is no witness of a later value than the RELEASE compared?
 * It has the write that was compared, or both are original, or its version is not above the guard:
 * who promised the guard keeps any other write up to it from a majority. */
static bool has_no_later_value(const struct op *op, const struct answer *a)
{
	return version_cmp(a->b, op->base_guard) <= 0 || is_same_value(a->op_id, op->base_op);
}

/* A RELEASE has taken some copies away, and prepares again. Has nobody written over the value
 * meanwhile? A write needs a majority, and none of it is among those whose copy this RELEASE took
 * nor among those that have no later value. The others may have accepted one and then seen the
 * lease end. So may a master that has repaired the key: that takes T_wait, and the word of a
 * blocking set. */
static bool is_unchanged(const struct engine *e, const struct op *op)
{
	uint16_t removed = e->now.fast_ns - op->asked_fast_ns < e->attempt_ns ? op->removed : 0;
	unsigned others = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		bool same = op->verdicts[i] == VERDICT_PROMISE && ballot_eq(a->uid, op->uid) &&
			    has_no_later_value(op, a);
		others += !same && !(removed & (1u << i));
	}
	return others < e->masters.blocking;
}

static bool meets_a_rival(const struct engine *e, const struct op *op)
{
	return round_count(e, op, VERDICT_HIGHER) + round_count(e, op, VERDICT_BUSY) > 0;
}

/* Such a RELEASE needs no majority of promises, but a majority has still to be sealed. A rival that
 * is at work goes first: it may be a release too, and both would say OK. */
static bool resume_release(struct engine *e, struct op *op)
{
	if (meets_a_rival(e, op) && round_count(e, op, VERDICT_ABSENT) < e->masters.majority)
		return false;
	if (op->removed == 0 || op->voided || !round_in_window(e, op) || !is_unchanged(e, op))
		return false;
	release_send(e, op, op->uid, op->b, op->base_op);
	return true;
}

static void absent(struct engine *e, struct op *op)
{
	/* Who tells of a release is sealed up to the ballot of this round: it has to be above. */
	bool too_low = release_before(e, op) > op->b.n && e->now.fast_ns < op->deadline_ns;
	if (op->goal == GOAL_READ || too_low)
		op_retry_later(e, op);
	else if (!shorten_back_to_lock(e, op))
		goal_failed(e, op, OUT_NOTFOUND);
}

/* Of an even number of masters one half may have released and the other half not: then no majority
 * holds the lock, and none does without it. A RELEASE that was begun is brought to its end: any
 * write that was decided would be seen in that half. */
static bool finish_release(struct engine *e, struct op *op)
{
	struct ballot uid = {};
	unsigned same, left = round_best_uid(e, op, VERDICT_PROMISE, &uid);
	if (op->state != OPS_PREPARE || op->trial || op->goal != GOAL_RELEASE ||
		left < e->masters.blocking ||
		left + round_count(e, op, VERDICT_ABSENT) < e->masters.majority ||
		!round_in_window(e, op))
		return false;
	bool begun = op->removed != 0 || release_before(e, op) == uid.n;
	if (!begun || !release_may_take(e, op, uid))
		return false;
	op->uid = uid;
	const struct answer *a = highest_promise(e, op, &same);
	if (same < left || !release_is_of(e, op, uid.n, answer_value(e, a)))
		return false;
	release_send(e, op, uid, op->b, a->op_id);
	return true;
}

/* Does the first master that has the key promise it to a rival? */
static bool comes_second(const struct engine *e, const struct op *op)
{
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		uint8_t verdict = op->verdicts[i];
		if (verdict == VERDICT_BUSY || verdict == VERDICT_HIGHER)
			return true;
		if (verdict == VERDICT_PROMISE)
			return false;
	}
	return false;
}

/* Not an update: the first rival may be a stranger that never stops. Nor a release that has no time
 * for it, unless that rival may be the same release at another node. */
static bool may_yield(const struct engine *e, const struct op *op)
{
	uint64_t needed_ns = (YIELD_RTTS + RELEASE_RTTS) * e->rtt_ns;
	if (op->kind == OP_RELEASE && !op->idempotent)
		return needed_ns < op->deadline_ns &&
		       release_can_land(e, op->deadline_ns - needed_ns);
	return op->kind != OP_UPDATE;
}

/* Rivals that need each other's promises refuse each other for as long as all keep coming back.
 * The second one stays away until the first has asked again, and has written or released. */
static void retry_in_turn(struct engine *e, struct op *op)
{
	bool yields = may_yield(e, op) && comes_second(e, op);
	op_retry_later(e, op);
	uint64_t due_ns = op->timer_ns + YIELD_RTTS * e->rtt_ns;
	if (yields)
		op_timer(e, op, due_ns < op->deadline_ns ? due_ns : op->deadline_ns);
}

/* This ACCEPT shortens the lease, and its repetition may not: it would spread the old end. */
static bool shortens_once(const struct engine *e, const struct op *op)
{
	return op->state == OPS_ACCEPT && op->exact && op->accept == ACCEPT_NEW && op->b.seq == 0 &&
	       !may_shorten_with(e, op, ACCEPT_OWN);
}

/* A read or an extension has seen a write half done. The key may have been released since, or have
 * changed hands: its own round tells. */
static bool may_ask_again(const struct engine *e, const struct op *op)
{
	bool writes_back = op->goal == GOAL_READ || op->goal == GOAL_EXTEND;
	return writes_back && round_count(e, op, VERDICT_LIMIT) == 0;
}

/* A next round can do without the silent masters if a rival was in the way, if another master can
 * be a witness, or if no write may be needed any more. */
static bool leave_the_silent(struct engine *e, struct op *op)
{
	if (!round_hangs_on_the_silent(e, op) || shortens_once(e, op))
		return false;
	if (resume_release(e, op))
		return true;
	if (!meets_a_rival(e, op) && !round_lacks_a_voter(e, op) && !may_ask_again(e, op))
		return false;
	retry_in_turn(e, op);
	return true;
}

/* The next lock may be half granted, and no rival refuses a trial. Of a bare majority the halves
 * may stay as they are. */
static bool trial_is_split(const struct engine *e, const struct op *op)
{
	return op->trial && may_be_outrun(e, op) && round_outstanding(op) == 0 &&
	       count_bits(op->answered) > e->masters.majority && e->now.fast_ns < op->deadline_ns;
}

/* A master has no room for this write. With those that were not waited for there may be a majority
 * for it, or for an extension of the value before. */
static bool far_masters_may_help(const struct engine *e, const struct op *op)
{
	unsigned full = round_count(e, op, VERDICT_LIMIT);
	bool needs_no_write = op->goal == GOAL_EXTEND && !op->adopting;
	return full > 0 && (full < e->masters.blocking || needs_no_write) && !op->hears_all &&
	       e->now.fast_ns < op->deadline_ns;
}

static void retry_with_all(struct engine *e, struct op *op)
{
	op->hears_all = true;
	op_retry_later(e, op);
}

/* A majority cannot be had in this round any more. */
static void round_lost(struct engine *e, struct op *op)
{
	bool contended =
		meets_a_rival(e, op) || (round_count(e, op, VERDICT_PROMISE) > 0 &&
						count_bits(op->answered) == e->cfg.n_masters);
	if (resume_release(e, op))
		return;
	bool is_absent = round_count(e, op, VERDICT_ABSENT) >= e->masters.majority;
	if (is_absent && op->removed != 0 && !op->idempotent && round_is_awaited(e, op))
		return; /* the last master may have the copy that this release has left */
	if (is_absent)  /* as in extend.c */
		absent(e, op);
	else if (finish_release(e, op))
		return;
	else if (far_masters_may_help(e, op))
		retry_with_all(e, op);
	else if (round_count(e, op, VERDICT_LIMIT) >= e->masters.blocking)
		goal_failed(e, op, OUT_LIMIT);
	else if (e->now.fast_ns < op->deadline_ns && contended)
		retry_in_turn(e, op);
	else if (round_is_early(e, op) || may_ask_again(e, op) || trial_is_split(e, op))
		op_retry_later(e, op);
	else if (round_outstanding(op) == 0)
		goal_failed(e, op, contended ? OUT_BUSY : OUT_UNKNOWN);
}

/* The holder has no time to lose. A reader or a stranger has: it may then need no write-back. A
 * stranger waits in its trial, for the next stranger would overtake a ballot that waits. */
static unsigned patience_for_promises(const struct engine *e, const struct op *op)
{
	bool stranger = op->trial, changed = false;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		if (op->verdicts[i] != VERDICT_PROMISE)
			continue;
		stranger &= is_foreign(e, op, a->uid.n, answer_value(e, a));
		changed |= !is_original(a->op_id);
	}
	if (!stranger && shorten_cuts_a_promise(e, op))
		return 1;
	bool has_time = op->goal == GOAL_READ || (stranger && changed);
	return has_time ? round_patience_for_accepted(e, op) : 0;
}

void prepare_answered(struct engine *e, struct op *op)
{
	(void)release_later_locks(e, op); /* now, for the round may yet wait */
	struct ballot uid = {};
	unsigned promises = round_best_uid(e, op, VERDICT_PROMISE, &uid);
	if (promises + round_outstanding(op) < e->masters.majority) {
		round_lost(e, op);
	} else if (promises >= e->masters.majority && round_in_window(e, op)) {
		/* The wait that follows is no part of the round trip. */
		if (promises == e->masters.majority)
			round_rtt(e, op);
		/* Only who is counted can be a witness, so the others get a moment. */
		if (round_outstanding(op) == 0)
			prepared(e, op, uid);
		else
			round_wait(e, op, patience_for_promises(e, op), e->attempt_ns);
	} else {
		(void)leave_the_silent(e, op);
	}
}

static bool is_witness_ack(const struct op *op, unsigned i)
{
	return op->verdicts[i] == VERDICT_ACK && !(op->flags[i] & MSG_HEARSAY);
}

static void accepted(struct engine *e, struct op *op, unsigned acks)
{
	uint64_t remaining_ns = UINT64_MAX;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (is_witness_ack(op, i) && op->answers[i].remaining_ns < remaining_ns)
			remaining_ns = op->answers[i].remaining_ns;
	uint32_t ref = lease_find(e, op->hash, op_key(e, op));
	/* What is only told of by others, so far, is not ours to write under: the promise may have
	 * been forgotten (test_races_write_in_a_slot_that_does_not_vote). */
	if (ref != 0 && lease_is_live(lease_at(e, ref)) &&
		version_cmp(lease_vb(e, lease_at(e, ref)), op->b) == 0 &&
		version_cmp(lease_pb(e, lease_at(e, ref)), op->b) == 0)
		lease_at(e, ref)->flags |= LEASE_STICKY;
	if (op->accept == ACCEPT_IDENTITY) {
		op->renewed = true; /* the value has a ballot of this operation */
		if (op->goal == GOAL_EXTEND)
			op_go(e, op, OPS_EXTEND);
		else if (op->goal == GOAL_READ)
			op_go(e, op, OPS_READ);
		else /* a RELEASE at once might meet a rival too late, and stay half done */
			prepare_start(e, op);
		return;
	}
	e->stats.updated++;
	struct result *r = op_reply(e, op, OUT_OK);
	r->token = op->uid.n;
	r->valid_ms = lease_holder_ns(e, remaining_ns) / NS_PER_MS;
	r->votes = r->commits = (uint8_t)acks;
	op_free(e, op);
}

/* Only some masters may end the lease when the client was told: those that do not know MSG_SHORTEN,
 * or have acknowledged an EXTEND meanwhile, keep it longer. */
static void accepted_exactly(struct engine *e, struct op *op, unsigned acks)
{
	unsigned in_time = shorten_count(e, op);
	if (in_time >= e->masters.majority)
		accepted(e, op, acks);
	else if (op->b.seq != 0) /* a sticky write, which can only lengthen */
		op_prepare(e, op, GOAL_UPDATE);
	else if (in_time + round_outstanding(op) < e->masters.majority)
		goal_failed(e, op, OUT_UNKNOWN);
}

void accept_answered(struct engine *e, struct op *op)
{
	unsigned acks = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		acks += is_witness_ack(op, i);
	bool enough = acks >= e->masters.majority;
	if (enough && round_in_window(e, op) && op->exact && op->accept != ACCEPT_IDENTITY)
		accepted_exactly(e, op, acks);
	else if (enough && round_in_window(e, op))
		accepted(e, op, acks);
	else if (acks + round_outstanding(op) < e->masters.majority)
		round_lost(e, op);
	else
		(void)leave_the_silent(e, op);
}

void prepare_timeout(struct engine *e, struct op *op)
{
	struct ballot uid = {};
	bool in_time = round_in_window(e, op) && e->now.fast_ns < op->deadline_ns;
	if (!in_time)
		goal_failed(e, op, OUT_UNKNOWN);
	else if (round_best_uid(e, op, VERDICT_PROMISE, &uid) >= e->masters.majority)
		prepared(e, op, uid);
	else if (!leave_the_silent(e, op))
		op_timer(e, op, round_next_look_ns(e, op));
}
