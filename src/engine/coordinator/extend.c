/* EXTEND: one round from any node, matched on the instance (protocol.md 2.6). */
#include "engine/coordinator/shorten.h"

static void refused(struct engine *e, struct op *op, enum outcome outcome)
{
	if (op->adopting)
		op_adopted(e, op, outcome);
	else
		op_finish(e, op, outcome);
}

void extend_start(struct engine *e, struct op *op)
{
	uint16_t mask = masters_reachable(e, op->slot);
	uint32_t here = op->exact ? lease_find(e, op->hash, op_key(e, op)) : 0;
	if (here != 0 && shorten_is_due(e, op, lease_at(e, here))) {
		shorten_start(e, op);
		return;
	}
	op->state = OPS_RETRY;
	if (round_put_off(e, op, mask))
		return;
	if (count_bits(mask) < e->masters.majority) {
		refused(e, op, OUT_NOQUORUM);
		return;
	}
	op->state = OPS_EXTEND;
	op->t0_ns = e->now.fast_ns;
	op->t0_slow_ns = e->now.slow_ns;
	struct msg unsent, *m = round_begin(e, op, mask, &unsent);
	m->type = MSG_EXTEND;
	m->lease_ms = op->ttl_ms;
	m->n = op->has_token ? op->token : 0;
	m->flags = MSG_HAS_VALUE;
	m->value = op_value(e, op);
	/* Too few masters may have the value for a lock. The client repeats after UNKNOWN, and
	 * would renew these copies for as long as another master is away. */
	if (op->compares) {
		m->flags |= MSG_COMPARE;
		m->lease_ms = 1;
	}
	/* Of this value there may be attempts that have failed and wait for their ABORT. */
	if (op->adopting)
		m->uid = op->uid;
	round_self(e, op, m, round_next_look_ns(e, op));
}

static void extended(struct engine *e, struct op *op, struct ballot uid, unsigned acks)
{
	round_rtt(e, op);
	e->stats.extended++;
	struct result *r = op_reply(e, op, OUT_OK);
	r->token = uid.n;
	r->valid_ms = lease_valid_ms(e, op);
	r->votes = r->commits = (uint8_t)acks;
	op_free(e, op);
}

/* Another value that is decided, or only seen in passing? A write that is half done must not make
 * its own holder hear NOTOWNER. */
static bool mismatch_decided(const struct engine *e, const struct op *op)
{
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		if (op->verdicts[i] == VERDICT_MISMATCH &&
			round_count_version(e, op, VERDICT_MISMATCH, a) >= e->masters.majority)
			return true;
	}
	return false;
}

/* An update half done stands in the way: to be finished first. */
static bool is_half_written(
	const struct engine *e, const struct op *op, struct ballot uid, unsigned acks)
{
	if (acks == 0)
		(void)round_best_uid(e, op, VERDICT_MISMATCH, &uid);
	return e->now.fast_ns < op->deadline_ns &&
	       acks + round_count_uid(e, op, VERDICT_MISMATCH, uid) >= e->masters.majority;
}

/* A master that has not answered may have extended. */
static void finish_write(struct engine *e, struct op *op)
{
	op->prolonged |= round_outstanding(op) > 0;
	op_prepare(e, op, GOAL_EXTEND);
}

/* A waiter retries for its whole wait, and must not renew too few copies meanwhile. */
static void retry_later(struct engine *e, struct op *op, unsigned acks)
{
	op->compares |= op->adopting && op->wait && acks < e->masters.blocking;
	op_retry_later(e, op);
}

/* A majority has to say so, not only a blocking set, which is smaller where their number is even: a
 * majority of the next configuration might do without it, and have granted the lock already
 * (protocol.md 2.10; simulator, seed 3001877, drill members). */
static void not_extended(struct engine *e, struct op *op, struct ballot uid, unsigned acks)
{
	unsigned absent = round_count(e, op, VERDICT_ABSENT);
	unsigned mismatch = round_count(e, op, VERDICT_MISMATCH);
	unsigned other = round_count(e, op, VERDICT_OTHER) + mismatch;
	/* Masters that show one instance with other values may have missed a write, or have one
	 * that comes to nothing. */
	struct ballot theirs;
	unsigned unsure = op->adopting ? 0 : round_best_uid(e, op, VERDICT_MISMATCH, &theirs);
	bool all_in = round_outstanding(op) == 0;
	/* An idempotent lock finishes a write only if some master may have its value. */
	bool stranger = op->adopting && acks == 0;
	bool nowhere = stranger && absent + other == e->cfg.n_masters;
	unsigned enough =
		op->adopting ? e->masters.blocking : e->masters.majority; /* HELD claims less */
	if (round_count(e, op, VERDICT_LIMIT) >= e->masters.blocking)
		refused(e, op, OUT_LIMIT);
	else if (absent >= enough || (op->adopting && other - mismatch >= e->masters.majority))
		refused(e, op, OUT_NOTFOUND); /* adopting: another than the one it names, perhaps of
					       * this value too */
	else if (mismatch_decided(e, op) || other - mismatch >= enough)
		refused(e, op, OUT_NOTOWNER);
	else if (!all_in && mismatch > 0 && is_half_written(e, op, uid, acks))
		round_wait(e, op, 0, lease_window_ns(e, op));
	else if (!all_in && mismatch > 0 && !stranger)
		return; /* the rest decides whether there is a write to finish */
	else if (!nowhere && is_half_written(e, op, uid, acks))
		finish_write(e, op);
	else if (absent + other - unsure >= enough)
		refused(e, op, OUT_NOTOWNER);
	else if (round_is_early(e, op))
		retry_later(e, op, acks);
	else if (all_in)
		refused(e, op, OUT_UNKNOWN);
}

/* Two writes of the same value prove nothing together. */
static unsigned of_one_version(const struct engine *e, const struct op *op)
{
	unsigned best = 0;
	for (unsigned i = 0; i < e->cfg.n_masters && best < e->masters.majority; i++) {
		if (op->verdicts[i] != VERDICT_ACK)
			continue;
		unsigned n = round_count_version(e, op, VERDICT_ACK, &op->answers[i]);
		best = n > best ? n : best;
	}
	return best;
}

/* Only @same decides: accepted copies of one instance and one version. */
void extend_answered(struct engine *e, struct op *op)
{
	struct ballot uid = {};
	unsigned acks = round_best_uid(e, op, VERDICT_ACK, &uid);
	if (op->compares && acks >= e->masters.blocking) {
		op->compares = false; /* so many are a lock, or enough for a repair */
		op->uid = uid;
		op_go(e, op, OPS_EXTEND);
		return;
	}
	unsigned same = of_one_version(e, op);
	op->prolonged |= acks > 0;
	if (same >= e->masters.majority) {
		if (op->adopting && !op->keeps_ballot && !op->renewed) {
			/* A RELEASE carries the ballot that it compared the value under. A client
			 * that had no answer to one may take its lock up again before the messages
			 * have landed, so the value gets a ballot of its own. */
			op_prepare(e, op, GOAL_EXTEND);
		} else if (op->exact && shorten_count(e, op) < e->masters.majority)
			shorten_start(e, op);
		else if (e->now.fast_ns - op->t0_ns < lease_window_ns(e, op))
			extended(e, op, uid, acks);
		else
			refused(e, op, OUT_UNKNOWN);
	} else if (same + round_outstanding(op) < e->masters.majority) {
		not_extended(e, op, uid, acks);
	} else if (is_half_written(e, op, uid, acks)) {
		/* The others may settle which version it is. */
		round_wait(e, op, 0, lease_window_ns(e, op));
	}
}

void extend_timeout(struct engine *e, struct op *op)
{
	struct ballot uid = {};
	unsigned acks = round_best_uid(e, op, VERDICT_ACK, &uid);
	bool in_time = round_in_window(e, op) && e->now.fast_ns < op->deadline_ns;
	if (is_half_written(e, op, uid, acks)) {
		finish_write(e, op);
	} else if (!in_time) {
		refused(e, op, OUT_UNKNOWN);
	} else if (round_follows_a_change(e) && round_hangs_on_the_silent(e, op) &&
		   round_lacks_a_voter(e, op)) {
		op->prolonged = true; /* a silent master may have extended */
		retry_later(e, op, acks);
	} else {
		op_timer(e, op, round_next_look_ns(e, op));
	}
}
