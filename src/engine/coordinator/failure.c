#include "engine/coordinator/failure.h"

static bool is_refusal(uint8_t verdict)
{
	return verdict == VERDICT_HELD || verdict == VERDICT_STALE || verdict == VERDICT_SHADOW;
}

struct failure failure_explain(const struct engine *e, const struct op *op)
{
	struct failure f = {.limit = round_count(e, op, VERDICT_LIMIT)};
	struct ballot uid;
	unsigned best = round_best_uid(e, op, VERDICT_HELD, &uid);
	unsigned shadows = 0;
	bool confirmed = false;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		f.refused += is_refusal(op->verdicts[i]);
		f.stale |= op->verdicts[i] == VERDICT_STALE;
		shadows += op->verdicts[i] == VERDICT_SHADOW;
		if (op->verdicts[i] == VERDICT_SHADOW && a->remaining_ns > f.remaining_ns)
			f.remaining_ns = a->remaining_ns;
		if (op->verdicts[i] != VERDICT_HELD)
			continue;
		if (said_leftover(e, op, i))
			f.leftovers++;
		else if (op->flags[i] & MSG_UNCONFIRMED)
			f.rival_promises++;
		if (!(op->flags[i] & MSG_UNCONFIRMED)) {
			f.held_confirmed++;
			confirmed = confirmed || ballot_eq(a->uid, uid);
		}
		if (ballot_eq(a->uid, uid) && a->remaining_ns > f.remaining_ns)
			f.remaining_ns = a->remaining_ns;
	}
	f.held_by_one = confirmed && best >= e->masters.blocking;
	f.promised_to_one = best >= e->masters.majority;
	f.in_the_way =
		best + shadows > 0 && count_bits(op->asked) - best - shadows < e->masters.majority;
	return f;
}

unsigned failure_note_time(const struct engine *e, struct op *op)
{
	unsigned before_ms = op->attempts > 1 ? op->failed_ms : 0;
	uint64_t took_ms = (e->now.fast_ns - op->t0_ns) / NS_PER_MS;
	took_ms = took_ms < GIVE_WAY_MS_MAX ? took_ms : GIVE_WAY_MS_MAX;
	op->failed_ms = op->heard >= e->masters.majority ? (uint8_t)took_ms : 0;
	return before_ms;
}

/* The next attempt of a rival may need as long as this round took. A slow round may have met a
 * loss. Two in a row tell of a round trip that is not measured yet. */
void split_give_way(struct engine *e, struct op *op, const struct failure *f)
{
	uint64_t took_ns = e->now.fast_ns - op->t0_ns;
	uint64_t most_ms = f->before_ms > BACKOFF_CAP_MS ? f->before_ms : BACKOFF_CAP_MS;
	uint64_t most_ns = most_ms * NS_PER_MS;
	most_ns = most_ns > 2 * e->rtt_ns ? most_ns : 2 * e->rtt_ns;
	uint64_t due_ns = op->timer_ns + (took_ns < most_ns ? took_ns : most_ns);
	op_timer(e, op, due_ns < op->deadline_ns ? due_ns : op->deadline_ns);
}

/* A coordinator with too few voters would only keep the key from those that have enough. */
static bool can_win(const struct engine *e, const struct op *op, const struct failure *f)
{
	unsigned voters = round_count(e, op, VERDICT_ACK) + f->refused;
	voters -= round_count(e, op, VERDICT_SHADOW);
	voters -= f->leftovers;
	return voters >= e->masters.majority;
}

/* A rival may reach an earlier master than the one that decides here, and take itself for the
 * winner as well. Both would keep their promises for good. So the one with the later master gives
 * way first, and before its fourth attempt, after which a waiter goes back into the queue. */
bool split_is_won(const struct engine *e, const struct op *op, const struct failure *f)
{
	unsigned decider = deciding_master(e, op);
	if (!can_win(e, op, f) || op->verdicts[decider] != VERDICT_ACK)
		return false;
	unsigned before = masters_before(e, op, decider);
	return before == 0 || op->prev.n == 0 || op->attempts + before < 4;
}

/* A busy key of the same bucket may overtake each ballot on its way. Then the next one begins
 * ahead, also beside fewer promises of rivals than STALEs: these are overtaken as well. The rest
 * after a lead is longer than the lead, so that the clocks catch up. */
bool stale_take_lead(struct engine *e, const struct op *op, const struct failure *f)
{
	uint64_t lead_ns = 2 * (e->now.fast_ns - op->t0_ns);
	if (op->attempts < 3)
		return false;
	if (f->rival_promises >= round_count(e, op, VERDICT_STALE))
		return false; /* an ordinary race must not use up the leads of this thread */
	if (lead_ns == 0) /* its own master has refused: without a rest this step would not end */
		return false;
	if (!round_in_window(e, op) || e->now.fast_ns < e->lead_at_ns)
		return false;
	e->lead_at_ns = e->now.fast_ns + 4 * lead_ns;
	ballot_merge(e, ballot_next(e) + lead_ns / 1000);
	return true;
}

/* After STALE the promises stay for the next attempt. Rivals that are STALE time after time would
 * keep theirs from each other for good, so from the third attempt on they have a split. */
bool stale_needs_only_a_ballot(const struct op *op, const struct failure *f)
{
	return f->stale && (op->attempts < 3 || f->rival_promises == 0);
}
