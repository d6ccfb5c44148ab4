/* LOCK: vote and commit in one round (protocol.md 2.6, 2.7), waiting in line, and giving up. */
#include "engine/coordinator/failure.h"

static void wait_in_queue(struct engine *e, struct op *op)
{
	round_reset(e, op);
	op->round = (op->round + 1) & ROUND_MASK;
	op->state = OPS_LOCK_QUEUED;
	op->has_waited = true;
	op->refusal = OUT_HELD; /* by whoever is ahead, whatever becomes of its own attempt */
	op_timer(e, op, lock_wait_until_ns(e, op));
}

/* An EXTEND by its value would confirm an attempt that the head may yet have to abort. */
static bool meets_attempt(const struct engine *e, const struct queue *l, const struct op *op)
{
	const struct op *head = op_at(e, l->lock_head - 1);
	return head->state != OPS_LOCK_PARKED && !head->adopting &&
	       bytes_eq(op_value(e, head), op_value(e, op));
}

void lock_start(struct engine *e, struct op *op)
{
	if (op->kind == OP_LAG)
		op->ttl_ms = 2 * e->cfg.attempt_ms < e->cfg.max_lease_ms ? 2 * e->cfg.attempt_ms
									 : e->cfg.max_lease_ms;
	const struct queue *l = queue_find(e, op->hash, op_key(e, op));
	bool behind = l != NULL && l->lock_head != 0;
	if (!majority_is_reachable(e, op->slot) && !config_is_fresh(e)) {
		op_finish(e, op, OUT_NOQUORUM);
		return;
	}
	if (behind && !op->wait && !op->idempotent) {
		/* Held, or about to be handed to those in line: nobody overtakes them here. */
		e->stats.refused++;
		op_finish(e, op, OUT_HELD);
		return;
	}
	if (op->wait)
		op->place = ballot_next(e);
	if (op->wait && !queue_join(e, op)) {
		op_reply(e, op, OUT_LIMIT)->limit = "waiters of this key";
		op_free(e, op);
		return;
	}
	if (behind && op->wait && op->idempotent && !meets_attempt(e, l, op)) {
		/* It may be in line behind its own lock. */
		op->adopting = op->compares = true;
		op_go(e, op, OPS_EXTEND);
	} else if (behind && op->wait) {
		wait_in_queue(e, op);
	} else if (!op->wait || !newcomer_yields(e, op)) {
		lock_attempt(e, op);
	}
}

/* @ret is cleared, or has only what names the round. */
static void trylock(const struct engine *e, const struct op *op, struct msg *ret)
{
	ret->type = MSG_TRYLOCK;
	ret->flags = MSG_HAS_VALUE;
	ret->node = e->cfg.self;
	ret->uid = op->uid;
	ret->prev = op->prev;
	ret->lease_ms = op->ttl_ms;
	ret->value = op_value(e, op);
	ret->name = op_client(e, op);
}

/* The end of the attempt, or the next repetition of its TRYLOCK. */
static uint64_t attempt_due_ns(const struct engine *e, const struct op *op)
{
	uint64_t end_ns = op->t0_ns + lease_window_ns(e, op);
	uint64_t again_ns = e->now.fast_ns + round_again_ns(e);
	return again_ns < end_ns ? again_ns : end_ns;
}

/* After a split one client of this thread goes on. More would fill each pause that a loser makes.
 * Each has a first attempt, which may find its own lock. */
static bool stands_back(const struct engine *e, const struct op *op)
{
	if (op->attempts == 0 || op->wait)
		return false;
	const struct op *racer = op_other_racer(e, op);
	return racer != NULL && (racer->state == OPS_LOCK_TRY || racer->state == OPS_LOCK_BACKOFF);
}

void lock_attempt(struct engine *e, struct op *op)
{
	uint16_t mask = masters_reachable(e, op->slot);
	op->state = OPS_LOCK_BACKOFF;
	if (round_put_off(e, op, mask))
		return;
	if (count_bits(mask) < e->masters.majority) {
		op->refusal = OUT_NOQUORUM;
		if (op->in_queue && (op->sent || op->has_waited))
			lock_park(e, op, POLL_MS * NS_PER_MS);
		else
			op_finish(e, op, OUT_NOQUORUM);
		return;
	}
	if (stands_back(e, op) && op->prev.n == 0) {
		op_retry_later(e, op);
		return;
	}
	op->state = OPS_LOCK_TRY;
	op->called = op->saw_end = op->repeated = false;
	op->moves = 0;
	op->attempts += op->attempts < UINT8_MAX;
	op->t0_ns = e->now.fast_ns;
	op->t0_slow_ns = e->now.slow_ns;
	op->uid = (struct ballot){ballot_next(e), e->cfg.cid};
	attempt_begins(e, op);
	struct msg unsent, *m = round_begin(e, op, mask, &unsent);
	trylock(e, op, m);
	round_self(e, op, m, attempt_due_ns(e, op));
}

/* A master may hear of the end of the lock before only after it has refused this one. Without its
 * vote the lock would be on a bare majority until the master has repaired it. */
static void ask_again(struct engine *e, const struct op *op)
{
	/* Who has not answered yet may refuse it, too. Not if the RELEASE went before it. */
	bool woken = op->in_queue && !(op->handed && op->attempts == 1);
	if (op->told == 0 && !woken)
		return;
	/* It arrives within another T_att. A lease that could be over by then must not begin anew.
	 */
	if (!round_in_window(e, op) || op->ttl_ms * NS_PER_MS <= e->attempt_ns * 9 / 4)
		return;
	uint16_t mask = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (op->verdicts[i] == VERDICT_HELD || (woken && op->verdicts[i] == 0))
			mask |= (uint16_t)(1u << i);
	if (mask == 0)
		return;
	struct msg m = {};
	trylock(e, op, &m);
	m.flags |= MSG_GRANTED;
	op_tell(e, op, &m, mask);
}

static void send_confirm(struct engine *e, const struct op *op)
{
	ask_again(e, op);
	uint32_t ref = lease_find(e, op->hash, op_key(e, op));
	bool granted_here = ref != 0 && lease_is_live(lease_at(e, ref)) &&
			    ballot_eq(lease_uid(lease_at(e, ref)), op->uid);
	if (e->masters.links_up != 0 || !granted_here) {
		struct msg unsent, *m = send_masters_blank(e, e->masters.links_up, &unsent);
		m->type = MSG_CONFIRM;
		m->flags = MSG_FRESH;
		m->slot = op->slot;
		m->key = op_key(e, op);
		m->uid = op->uid;
		if (!granted_here && e->masters.self_index != NO_MASTER)
			master_confirm(e, op->hash, m); /* granted without us: to be healed */
	}
	if (!granted_here)
		return;
	lease_confirm(e, op->hash, ref);
	/* A rival may have prepared a ballot between the vote and the grant: then its ballot is the
	 * promised one, and nobody else may write under it. */
	struct version first = {op->uid.n, op->uid.cid, 0};
	if (version_cmp(lease_pb(e, lease_at(e, ref)), first) == 0)
		lease_at(e, ref)->flags |= LEASE_STICKY;
}

/* Tell the masters of @mask that @uid is not wanted. Others that have granted it ask with QUERY. */
static void abort_attempt(struct engine *e, struct op *op, struct ballot uid, uint16_t mask)
{
	aborted_remember(e, uid.n, op->ttl_ms);
	if (mask == 0)
		return;
	e->stats.aborts++;
	struct msg m = {.type = MSG_ABORT, .uid = uid};
	op_tell(e, op, &m, mask);
}

/* Masters that acknowledged or are silent. Only HELD and STALE bind a master: after another refusal
 * it may have voted on a TRYLOCK that came @twice, and that answer does not count. */
static uint16_t may_hold(const struct engine *e, const struct op *op, bool twice)
{
	uint16_t mask = op->asked;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		uint8_t verdict = op->verdicts[i];
		bool binds = verdict == VERDICT_HELD || verdict == VERDICT_STALE;
		if (verdict != 0 && verdict != VERDICT_ACK && (binds || !twice))
			mask &= (uint16_t)~(1u << i);
	}
	return mask;
}

/* The network may double a TRYLOCK. That is too rare for an ABORT: such a voter asks with QUERY. */
static void withdraw(struct engine *e, struct op *op)
{
	if (may_hold(e, op, true) != 0)
		abort_attempt(e, op, op->uid, may_hold(e, op, op->repeated));
}

static void grant(struct engine *e, struct op *op, unsigned votes)
{
	round_rtt(e, op);
	if (op->orphan) {
		/* Nobody is there to hold it. No RELEASE: its client may be asking for this very
		 * attempt at another node (IDEMPOTENT), and what an EXTEND has adopted an ABORT
		 * spares. */
		withdraw(e, op);
		op_free(e, op);
		return;
	}
	op->quorum_seen = (uint8_t)votes;
	op->receipt |= op->receipt_late &&
		       e->now.slow_ns - op->asked_slow_ns >= RECEIPT_LATE_MS * NS_PER_MS;
	if (!op->receipt)
		send_confirm(e, op);
	if (op->kind == OP_LAG) {
		attempt_ends(e, op);
		release_send(e, op, op->uid, (struct version){}, 0);
		return;
	}
	e->stats.granted++;
	ticket_used(e, op);
	struct result *r = op_reply(e, op, OUT_OK);
	r->token = op->uid.n;
	r->valid_ms = lease_valid_ms(e, op);
	r->votes = r->commits = (uint8_t)votes;
	r->receipt = op->receipt;
	if (!op->receipt) {
		op_free(e, op);
		return;
	}
	/* Until its client has heard of it it is an attempt that runs: nobody confirms it, and an
	 * ABORT takes it back, unless somebody has adopted it by value meanwhile. */
	op->state = OPS_LOCK_GRANTED;
	op->round = (op->round + 1) & ROUND_MASK;
	op->timer_ns = 0;
}

/* Only an extension compares values. Until one has been refused the lock may be the client's. */
static bool may_be_its_own(const struct op *op)
{
	return op->idempotent && op->adopted != OUT_NOTOWNER && op->adopted != OUT_NOTFOUND;
}

static void give_up(struct engine *e, struct op *op, enum outcome outcome)
{
	if (outcome == OUT_HELD && may_be_its_own(op))
		outcome = OUT_UNKNOWN;
	if (outcome == OUT_HELD || outcome == OUT_BUSY)
		e->stats.refused++;
	op_finish(e, op, outcome);
}

/* The key was held here when this attempt was refused, and is not any more: its end has passed, and
 * there will be no other wake-up. */
static bool ended_meanwhile(struct engine *e, const struct op *op)
{
	return e->masters.self_index != NO_MASTER &&
	       op->verdicts[e->masters.self_index] == VERDICT_HELD &&
	       lease_find(e, op->hash, op_key(e, op)) == 0;
}

/* The end may have come here before it came to the others. */
static bool free_here(const struct engine *e, const struct op *op)
{
	return e->masters.self_index != NO_MASTER &&
	       op->verdicts[e->masters.self_index] == VERDICT_ACK;
}

/* Its client may have been faster than the receipt, and have released it by way of another thread
 * or node. Then a CONFIRM would only make the others look for what they do not have, and nobody
 * stood in line here whom that end could have called. */
void lock_taken(struct engine *e, struct op *op)
{
	uint32_t ref = lease_find(e, op->hash, op_key(e, op));
	bool over =
		free_here(e, op) && (ref == 0 || !ballot_eq(lease_uid(lease_at(e, ref)), op->uid));
	if (!over)
		send_confirm(e, op);
	op_free(e, op);
	if (over)
		ticket_wake_next(e, op->hash, op_key(e, op));
}

static void held(struct engine *e, struct op *op, const struct failure *f)
{
	if (op->idempotent && e->now.fast_ns < op->deadline_ns) {
		op->adopting = true;
		op->compares = op->wait;
		op->renewed = false; /* what it has written before may be another lock */
		if (f->held_by_one || f->promised_to_one)
			(void)round_best_uid(e, op, VERDICT_HELD, &op->uid);
		else /* only the value tells which of the copies may be the client's */
			op->uid = (struct ballot){};
		op_go(e, op, OPS_EXTEND);
	} else if (!op->wait || e->now.fast_ns >= lock_wait_until_ns(e, op)) {
		give_up(e, op, OUT_HELD);
	} else if (op->owner == 0 && op->attempts >= 3) {
		lock_park(e, op, POLL_MS * NS_PER_MS); /* on a busy key each attempt sees an end */
	} else if (op->called || ended_meanwhile(e, op) || (free_here(e, op) && op->attempts < 3)) {
		op->state = OPS_LOCK_BACKOFF;
		op_retry_later(e, op);
	} else {
		lock_park(e, op, f->remaining_ns);
	}
}

static void try_again(struct engine *e, struct op *op, const struct failure *f)
{
	bool keeps_seat = split_is_won(e, op, f);
	bool rivals = f->refused > 0 && round_count(e, op, VERDICT_SHADOW) == 0;
	bool goes_on = keeps_seat || !stands_back(e, op);
	bool leads = goes_on && f->stale && stale_take_lead(e, op, f);
	bool outrun = leads || stale_needs_only_a_ballot(op, f);
	op->races = false;
	if (goes_on && rivals && !f->promised_to_one)
		op_race(e, op);
	if (keeps_seat || (outrun && goes_on)) {
		op->prev = op->uid;
		aborted_remember(e, op->uid.n, op->ttl_ms);
	} else {
		withdraw(e, op);
		op->prev = (struct ballot){};
	}
	/* The clock has learnt, or the rivals withdraw and pause: nothing to wait for. */
	if ((outrun || (keeps_seat && rivals)) && (op->attempts < 8 || leads)) {
		e->stats.retries++;
		lock_attempt(e, op);
		return;
	}
	op->state = OPS_LOCK_BACKOFF;
	round_retry_later(e, op);
	if (rivals && !keeps_seat)
		split_give_way(e, op, f);
}

/* The key is taken, and the cluster is there: so many refuse, or, where masters are away, so many
 * of those that could be asked, that this attempt is not granted and will not be. */
static bool is_taken(const struct engine *e, const struct op *op, const struct failure *f)
{
	unsigned votes = round_count(e, op, VERDICT_ACK);
	bool hopeless = votes + round_outstanding(op) < e->masters.majority;
	return f->refused >= e->masters.blocking ||
	       (f->refused > 0 && hopeless && votes + f->refused >= e->masters.majority);
}

/* A node that is to stop keeps its clients for T_att: too short to wait for masters to vote. */
static bool is_last_attempt(const struct engine *e, const struct op *op)
{
	unsigned voters = count_bits(op->answered) - round_count(e, op, VERDICT_RESYNC);
	return e->now.fast_ns >= op->deadline_ns || (e->stopping && voters < e->masters.majority);
}

/* The lease of this waiter has ended before its round, and may be too short for any. */
static bool is_too_short(const struct engine *e, const struct op *op)
{
	uint64_t window_ns = lease_window_ns(e, op);
	return op->in_queue && op->attempts >= 3 && window_ns < e->attempt_ns &&
	       e->now.fast_ns - op->t0_ns >= window_ns;
}

/* The head takes the last place, at this node and at the queue owner. */
static void go_behind(struct engine *e, struct op *op)
{
	withdraw(e, op);
	op->prev = (struct ballot){};
	if (op->q_next == 0) {
		op->place = ballot_next(e);
		lock_park(e, op, POLL_MS * NS_PER_MS);
		return;
	}
	queue_leave(e, op);
	op->place = ballot_next(e);
	op->owner = op->attempts = op->patience = 0;
	CHECK(queue_join(e, op));
	wait_in_queue(e, op);
}

static void failed(struct engine *e, struct op *op)
{
	attempt_ends(e, op);
	ticket_used(e, op);
	if (op->orphan) {
		withdraw(e, op);
		op_free(e, op);
		return;
	}
	struct failure f = failure_explain(e, op);
	if (f.refused >= e->masters.blocking && count_bits(op->answered) >= e->masters.majority)
		round_rtt_refused(e, op);
	op->heard = (uint8_t)count_bits(op->answered);
	f.before_ms = failure_note_time(e, op);
	bool cut_short =
		e->now.fast_ns - op->t0_ns < lease_window_ns(e, op) && round_outstanding(op) > 0;
	bool taken = is_taken(e, op, &f);
	if (f.held_confirmed >= e->masters.blocking || (taken && f.held_confirmed == f.refused))
		op->refusal = OUT_HELD;
	else if (taken)
		op->refusal = OUT_BUSY;
	else if (!cut_short) /* by the end of the operation: then the attempt before knows better */
		op->refusal = OUT_NOQUORUM;

	/* A promise on a majority is as good as held for who would adopt it, and for who has time.
	 * A waiter without time needs more: a single copy may only lack its RELEASE. */
	bool has_time = e->now.fast_ns < lock_wait_until_ns(e, op);
	bool doubted = f.held_confirmed > 0 && round_count(e, op, VERDICT_SHADOW) > 0;
	bool believes = op->wait && (has_time ? op->attempts > 3 : doubted);
	/* On a key that changes hands fast no two masters may show the same instance. STALE alone
	 * needs a lead, not a ticket. */
	bool in_use = has_time && taken && round_count(e, op, VERDICT_HELD) > 0;
	bool settled = f.held_by_one || (f.promised_to_one && op->idempotent) ||
		       (believes && (f.in_the_way || in_use));
	if (f.limit >= e->masters.blocking || settled || is_last_attempt(e, op)) {
		withdraw(e, op);
		op->prev = (struct ballot){};
		if (f.limit >= e->masters.blocking)
			give_up(e, op, OUT_LIMIT);
		else if (settled)
			held(e, op, &f);
		else
			give_up(e, op, (enum outcome)op->refusal);
	} else if (is_too_short(e, op)) {
		go_behind(e, op);
	} else {
		try_again(e, op, &f);
	}
}

/* Not of one instance, so an answer that is missing may say which one is held. */
static bool refusals_differ(const struct engine *e, const struct op *op)
{
	struct ballot uid;
	return round_best_uid(e, op, VERDICT_HELD, &uid) < round_count(e, op, VERDICT_HELD);
}

/* No master is left that could decide between rivals: all have answered, or a majority has, and the
 * others are silent. */
static bool is_split(const struct engine *e, const struct op *op)
{
	return count_bits(op->answered) >= e->masters.majority && !round_is_awaited(e, op);
}

/* Count the answers that are no vote. Where one master holds the key, or of two masters, those that
 * cannot vote now are left out: the missing answers may say HELD, which saves further attempts. */
static unsigned count_refusals(const struct engine *e, const struct op *op, unsigned votes)
{
	unsigned refused = count_bits(op->answered) - votes;
	if (refused == 0 || (round_count(e, op, VERDICT_HELD) == 0 && e->cfg.n_masters != 2))
		return refused;
	unsigned full = round_count(e, op, VERDICT_LIMIT);
	refused -= round_count(e, op, VERDICT_SHADOW);
	refused -= round_count(e, op, VERDICT_RESYNC) + round_count(e, op, VERDICT_CEIL);
	return full < e->masters.blocking ? refused - full : refused;
}

/* The missing answers may show a lock, or a promise that this client can adopt. In a race the
 * rivals need the votes back. */
static bool may_prove_held(const struct engine *e, const struct op *op)
{
	struct failure f = failure_explain(e, op);
	bool adopts = op->idempotent && round_count(e, op, VERDICT_HELD) > 0 &&
		      round_count(e, op, VERDICT_ACK) == 0;
	return !f.held_by_one && !f.promised_to_one && (adopts || f.held_confirmed > 0);
}

static bool is_patient(const struct engine *e, const struct op *op)
{
	return op->attempts > 1 && may_prove_held(e, op);
}

/* A blocking set has refused, and other masters have yet to answer. */
static void blocked(struct engine *e, struct op *op)
{
	bool patient = is_patient(e, op);
	if (patient || refusals_differ(e, op))
		round_wait(e, op, patient ? op->patience + 1U : 0, lease_window_ns(e, op));
	else
		failed(e, op);
}

void lock_answered(struct engine *e, struct op *op)
{
	unsigned votes = round_count(e, op, VERDICT_ACK);
	unsigned refused = count_refusals(e, op, votes);
	bool in_window = e->now.fast_ns - op->t0_ns < lease_window_ns(e, op);
	/* Where masters are unreachable, one refusal makes a majority impossible: the others are
	 * still heard, for it takes a blocking set to say why. */
	if (votes >= e->masters.majority && in_window)
		grant(e, op, votes);
	else if (!in_window || is_split(e, op))
		failed(e, op);
	else if (refused >= e->masters.blocking)
		blocked(e, op);
}

static void stop_waiting(struct engine *e, struct op *op)
{
	if (op->yields && !op->sent) { /* only an attempt tells that the key is held */
		op->yields = false;
		lock_attempt(e, op);
		return;
	}
	if (op->prev.n != 0)
		abort_attempt(e, op, op->prev, masters_reachable(e, op->slot));
	if (op->state == OPS_LOCK_PARKED && op->refusal == OUT_BUSY &&
		lease_shown(e, op->hash, op_key(e, op)) != NULL)
		op->refusal = OUT_HELD; /* the attempt that was in its way has won */
	give_up(e, op, (enum outcome)op->refusal);
}

/* A message may be lost. Nobody would get the key while this attempt keeps its promises. */
static void attempt_timer(struct engine *e, struct op *op)
{
	uint64_t due_ns = attempt_due_ns(e, op);
	due_ns = due_ns < op->deadline_ns ? due_ns : op->deadline_ns;
	unsigned refused = count_refusals(e, op, round_count(e, op, VERDICT_ACK));
	if (due_ns <= e->now.fast_ns || refused >= e->masters.blocking) {
		op->patience += op->patience < UINT8_MAX && is_patient(e, op);
		failed(e, op);
		return;
	}
	struct msg m = {};
	trylock(e, op, &m);
	op->repeated = true;
	round_repeat(e, op, &m);
	op_timer(e, op, due_ns);
}

void lock_timer(struct engine *e, struct op *op)
{
	bool waits = op->state == OPS_LOCK_PARKED || op->state == OPS_LOCK_QUEUED;
	uint64_t end_ns = waits ? lock_wait_until_ns(e, op) : op->deadline_ns;
	if (op->state == OPS_LOCK_TRY)
		attempt_timer(e, op);
	else if (e->now.fast_ns >= end_ns)
		stop_waiting(e, op);
	else if (op->state != OPS_LOCK_PARKED || !ticket_look(e, op))
		lock_attempt(e, op);
}

/* What was granted to this attempt the next one removes; who cannot be told of that one asks. */
void lock_voided(struct engine *e, struct op *op)
{
	attempt_ends(e, op);
	if (op->orphan) {
		abort_attempt(e, op, op->uid, masters_reachable(e, op->slot));
		op_free(e, op);
		return;
	}
	op->prev = op->uid;
	aborted_remember(e, op->uid.n, op->ttl_ms);
	op->state = OPS_LOCK_BACKOFF;
	op_retry_later(e, op);
}

void lock_regrant(struct engine *e, struct op *op)
{
	CHECK(!op->orphan);
	op->quorum_seen = 0;
	op->refusal = OUT_HELD;    /* if no other attempt tells more */
	op->adopted = OUT_UNKNOWN; /* its client may have adopted the grant at another node */
	lock_voided(e, op);
	if (e->now.fast_ns >= op->deadline_ns)
		stop_waiting(e, op);
}

/* The client has gone away: leave the line; an attempt that runs is dealt with when it ends. */
void lock_leave(struct engine *e, struct op *op)
{
	bool idle = op->state == OPS_LOCK_PARKED || op->state == OPS_LOCK_QUEUED ||
		    op->state == OPS_LOCK_BACKOFF;
	if (op->state == OPS_LOCK_GRANTED) {
		op->prev = op->uid;
		op->quorum_seen = 0; /* it leaves without the lock */
	} else if (!idle) {
		return;
	}
	if (op->prev.n != 0)
		abort_attempt(e, op, op->prev, masters_reachable(e, op->slot));
	op_free(e, op);
}

void lock_adopted(struct engine *e, struct op *op)
{
	CHECK_SLOW(op->adopting && op->idempotent);
	enum outcome outcome = (enum outcome)op->adopted;
	op->adopting = false;
	if (op->orphan) {
		op_free(e, op);
		return;
	}
	bool refused = outcome == OUT_NOTOWNER || outcome == OUT_NOTFOUND;
	bool waits_on = op->wait && e->now.fast_ns < lock_wait_until_ns(e, op);
	if (refused && op->in_queue && !queue_is_head(e, op)) {
		wait_in_queue(e, op);
	} else if (refused && waits_on && op->attempts >= 3) {
		lock_park(e, op, POLL_MS * NS_PER_MS); /* on a busy key each round sees an end */
	} else if ((outcome == OUT_NOTFOUND || (refused && op->called)) &&
		   e->now.fast_ns < op->deadline_ns) {
		op->state = OPS_LOCK_BACKOFF; /* it has ended meanwhile, or may have */
		op_retry_later(e, op);
	} else if (refused) {
		if (waits_on)
			lock_park(e, op, POLL_MS * NS_PER_MS);
		else
			give_up(e, op, OUT_HELD);
	} else {
		give_up(e, op,
			outcome); /* UNKNOWN: the lock of that value may have been extended */
	}
}
