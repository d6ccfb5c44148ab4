/* RELEASE: by instance in one round where this node is the sticky coordinator, after a PREPARE
 * elsewhere; the guard keeps a concurrent update from being released with the old value. */
#include "engine/coordinator/coordinator.h"

/* A RELEASE that succeeded is repeated until 1 s and 3 T_att have passed. A master that has heard
 * nothing for longer compares all that it holds (protocol.md 2.8). */
enum { REPEATED_MS = 1000, REPEATED_ATTEMPTS = 3 };

static uint16_t own_bit(const struct engine *e)
{
	return e->masters.self_index == NO_MASTER ? 0 : (uint16_t)(1u << e->masters.self_index);
}

static uint16_t unlinked_masters(const struct engine *e)
{
	return (uint16_t)(((1u << e->cfg.n_masters) - 1) & ~(e->masters.links_up | own_bit(e)));
}

bool release_is_of(const struct engine *e, const struct op *op, uint64_t token, struct bytes value)
{
	if (op->has_token && op->token != token)
		return false;
	return op->any_value || bytes_eq(value, op_value(e, op));
}

bool release_may_take(const struct engine *e, const struct op *op, struct ballot uid)
{
	if (op->may_land)
		return ballot_eq(uid, op->uid);
	uint64_t age_ns = less_drift(e, op->t0_slow_ns - op->asked_slow_ns);
	bool is_older = false;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		is_older |= op->verdicts[i] == VERDICT_PROMISE &&
			    ballot_eq(op->answers[i].uid, uid) && op->answers[i].held_ns >= age_ns;
	return is_older || op->has_token;
}

/* A majority held it, and a majority does not hold it now: a master of both knows why not. Where
 * that majority holds another grant it has to be a later one: only then can no vote that comes
 * after its answers bring this one. */
uint64_t release_before(const struct engine *e, const struct op *op)
{
	struct ballot held;
	bool is_held = round_best_uid(e, op, VERDICT_PROMISE, &held) >= e->masters.majority;
	uint64_t token = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		bool told = op->verdicts[i] == VERDICT_ABSENT || op->verdicts[i] == VERDICT_PROMISE;
		if (told && a->n > token && !(is_held && a->n >= held.n))
			token = a->n;
	}
	return token;
}

bool release_is_repeated(struct engine *e, struct op *op)
{
	uint64_t token = release_before(e, op);
	if (token == 0 || token > op->b.n || !round_in_window(e, op))
		return false;
	/* The masters may tell of this very release, which has taken a stale copy. Fewer than a
	 * blocking set may have voted for the next holder while the right lock was still held. */
	if (release_later_locks(e, op) >= e->masters.blocking)
		return false;
	op_reply(e, op, OUT_OK)->token = token;
	op_free(e, op);
	return true;
}

void release_start(struct engine *e, struct op *op)
{
	CHECK(op->has_token || !op->any_value);
	if (op->idempotent)
		op->op_id = release_name(op->hash, op_value(e, op));
	uint32_t ref = lease_find(e, op->hash, op_key(e, op));
	const struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	op->held_ns = l == NULL ? 0 : lease_held_ns(l, &e->now);
	bool sticky = l != NULL && lease_is_sticky(e, l, op->slot) &&
		      release_is_of(e, op, l->token, lease_value(l)) &&
		      majority_is_reachable(e, op->slot);
	if (sticky)
		release_send(e, op, lease_uid(l), lease_pb(e, l), lease_last_op(e, l));
	else if (op->idempotent && l != NULL)
		op_retry_later(e, op); /* another node was asked too, and may need one round */
	else
		op_prepare(e, op, GOAL_RELEASE);
}

static void unknown(struct engine *e, struct op *op)
{
	op_finish(e, op, op->kind == OP_LAG ? OUT_NOQUORUM : OUT_UNKNOWN);
}

/* Once more before the operation ends, with the time that its messages may take to land. */
static bool may_send_again(const struct engine *e, const struct op *op)
{
	return release_can_land(e, op->deadline_ns);
}

bool release_can_land(const struct engine *e, uint64_t deadline_ns)
{
	return e->now.fast_ns + e->landed_ns + e->landed_ns / 4 <= deadline_ns;
}

static uint64_t next_repeat_ns(const struct engine *e)
{
	uint64_t again_ns = round_again_ns(e);
	return e->now.fast_ns + (again_ns < e->landed_ns ? again_ns : e->landed_ns);
}

void release_send(
	struct engine *e, struct op *op, struct ballot uid, struct version guard, uint64_t base_op)
{
	/* Once UNKNOWN is said, the holder may take its lock up again by value (EXTEND,
	 * IDEMPOTENT), so nothing of this may land later: a message lives for T_msg = T_att, and
	 * the answer waits for that. */
	if (!may_send_again(e, op)) {
		release_fail(e, op, op->kind == OP_LAG ? OUT_NOQUORUM : OUT_BUSY);
		return;
	}
	op->state = OPS_RELEASE;
	op->may_land = true;
	ballot_merge(e, uid.n + 1); /* the masters seal that */
	op->uid = uid;
	op->b = guard;
	op->base_op = base_op;
	if (op->removed == 0)
		op->base_guard = guard;
	op->t0_ns = e->now.fast_ns;
	op->t0_slow_ns = e->now.slow_ns;
	struct msg unsent, *m = round_begin(e, op, masters_reachable(e, op->slot), &unsent);
	m->type = MSG_RELEASE;
	m->uid = uid;
	m->b = guard;
	m->op_id = op->op_id;
	ticket_hand_over(e, op->hash, m->key);
	round_self(e, op, m, next_repeat_ns(e));
}

/* The guard of a master that is promised to a rival stands against the RELEASE, but with a majority
 * sealed nothing can be done with its copy any more. Where other nodes are asked for the same
 * release, those that are silent may be promised as well. The masters of @mask are told, too. */
static void release_leftovers(struct engine *e, struct op *op, uint16_t mask)
{
	if (op->idempotent)
		mask |= op->asked & (uint16_t)~op->answered;
	for (unsigned i = 0; op->told != 0 && i < e->cfg.n_masters; i++)
		if (op->verdicts[i] == VERDICT_PROMISED)
			mask |= (uint16_t)(1u << i);
	if (mask == 0)
		return;
	struct msg m = {.type = MSG_RELEASE, .uid = op->uid, .op_id = op->op_id};
	op_tell(e, op, &m, mask);
}

static uint64_t repeated_ns(const struct engine *e)
{
	return REPEATED_MS * NS_PER_MS + REPEATED_ATTEMPTS * e->attempt_ns;
}

/* Those of @mask that have not acknowledged the RELEASE. */
static uint16_t unacknowledged(const struct engine *e, const struct op *op, uint16_t mask)
{
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (op->verdicts[i] == VERDICT_ACK)
			mask &= (uint16_t)~(1u << i);
	return mask;
}

/* The other masters that were asked, or whose link went down too short a time ago for a comparison.
 */
static uint16_t to_be_told(const struct engine *e, const struct op *op)
{
	uint16_t mask = op->asked;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		uint64_t down_ns = e->masters.unlinked_ns[e->cfg.masters[i]];
		if (down_ns != 0 && e->now.slow_ns - down_ns < repeated_ns(e))
			mask |= (uint16_t)(1u << i);
	}
	return mask & (uint16_t)~own_bit(e);
}

/* Only the link between this node and the masters of @mask may have failed. */
static void release_by_detour(struct engine *e, const struct op *op, uint16_t mask)
{
	for (unsigned left = mask; left != 0; left &= left - 1) {
		struct msg m = {.type = MSG_RELEASE,
			.node = e->cfg.masters[__builtin_ctz(left)],
			.slot = op->slot,
			.key = op_key(e, op),
			.uid = op->uid};
		send_by_detour(e, mask | masters_silent(e), &m);
	}
}

[[gnu::cold]] static void detour_at_once(struct engine *e, const struct op *op, uint16_t mask)
{
	release_by_detour(e, op, unacknowledged(e, op, mask));
}

/* A master that has missed the release keeps its copy of the lock, and as queue owner wakes nobody.
 * If another one restarts and learns of that copy, the two refuse the free key until the lease
 * would have ended. The majority has sealed this grant, so nobody can take it up again, and a late
 * RELEASE does no harm. */
void release_repeat(struct engine *e, struct op *op)
{
	CHECK_SLOW(op->state == OPS_RELEASED);
	struct msg m = {.type = MSG_RELEASE, .uid = op->uid, .op_id = op->op_id};
	round_repeat(e, op, &m);
	if (!op->detoured && (e->masters.links_up & ~(op->asked | masters_silent(e))) != 0) {
		op->detoured = true;
		release_by_detour(e, op, op->asked);
	}
	if (e->now.fast_ns - op->t0_ns >= repeated_ns(e))
		op_free(e, op);
	else
		op_timer(e, op, e->now.fast_ns + round_again_ns(e));
}

/* Masters are counted by their place in the configuration, so all are told again. */
void release_repeat_to_all(struct engine *e, struct op *op)
{
	round_reset(e, op);
	op->round = (op->round + 1) & ROUND_MASK;
	op->detoured = false;
	op->asked = e->masters.links_up | unlinked_masters(e);
	release_repeat(e, op);
}

/* Who has refused it, or does not vote yet, is told again. */
void release_heard(struct engine *e, struct op *op)
{
	if (op->told != 0) {
		newcomers_note(e, op);
		release_leftovers(e, op, 0); /* this node may stop before the first repetition */
	}
	uint16_t left = unacknowledged(e, op, op->asked);
	if (left == 0) {
		op_free(e, op);
		return;
	}
	round_reset(e, op);
	op->asked = left;
}

/* Or it was there when its value was compared, and that is all that the client asks. */
static bool has_removed(const struct op *op)
{
	return op->removed != 0 || op->idempotent || op->kind == OP_LAG;
}

static void released(struct engine *e, struct op *op, unsigned acks)
{
	round_rtt(e, op);
	/* This node's master is not asked while it learns, but may have been told of the lock. */
	release_leftovers(e, op, own_bit(e) & (uint16_t)~op->asked);
	if (op->told != 0)
		newcomers_note(e, op);
	enum outcome outcome = has_removed(op) ? OUT_OK : OUT_NOTFOUND;
	e->stats.released += outcome == OUT_OK && op->kind != OP_LAG;
	struct result *r = op_reply(e, op, outcome);
	r->token = op->uid.n;
	r->votes = op->kind == OP_LAG ? op->quorum_seen : (uint8_t)acks;
	r->commits = (uint8_t)acks;
	r->held_ns = op->held_ns;
	bool full = e->ops.n_released == REPEATED_MAX;
	if (full || count_bits(op->asked) != e->cfg.n_masters)
		detour_at_once(e, op, unlinked_masters(e) | (full ? e->masters.links_up : 0));
	uint16_t left = acks == e->cfg.n_masters ? 0 : unacknowledged(e, op, to_be_told(e, op));
	if (left == 0 || outcome != OUT_OK || full) {
		op_free(e, op);
		return;
	}
	round_reset(e, op);
	op->asked = left;
	op->state = OPS_RELEASED; /* the timer of the round runs on */
	e->ops.n_released++;
}

/* Also if all masters have answered: one that has refused a RELEASE may take its double. */
static void unknown_later(struct engine *e, struct op *op)
{
	op->heard = (uint8_t)count_bits(op->answered);
	op->state = OPS_LANDING;
	round_reset(e, op);
	op->round = (op->round + 1) & ROUND_MASK;
	release_timer(e, op);
}

void release_fail(struct engine *e, struct op *op, enum outcome outcome)
{
	if (op->may_land)
		unknown_later(e, op);
	else
		op_finish(e, op, outcome);
}

static void send_again_later(struct engine *e, struct op *op)
{
	op->resend = true;
	round_reset(e, op);
	op_timer(e, op, e->now.fast_ns + e->rtt_ns);
}

/* The old epoch's RELEASE may have reached only some masters. Those that learn the slot note the
 * next one, so it does not wait for their votes: they would settle the key as a doubt. */
void release_voided(struct engine *e, struct op *op)
{
	bool in_time = may_send_again(e, op);
	uint16_t asked = masters_reachable(e, op->slot);
	op->resend = false;
	if (in_time && majority_is_linked(e) && asked != 0) {
		struct msg m = {.type = MSG_RELEASE, .uid = op->uid, .b = op->b};
		op_tell(e, op, &m, own_bit(e) & (uint16_t)~asked);
		release_send(e, op, op->uid, op->b, op->base_op);
	} else if (in_time && config_is_fresh(e)) {
		send_again_later(e, op);
	} else {
		unknown_later(e, op);
	}
}

void release_relinked(struct engine *e, struct op *op)
{
	if (op->voided && (e->masters.links_up & ~op->asked) != 0 && may_send_again(e, op))
		release_voided(e, op);
}

/* A write may have reached this master alone, so only the value of the grant rules a lock out. */
static bool may_be_meant(const struct engine *e, const struct op *op, const struct answer *a)
{
	bool written = version_cmp(a->b, (struct version){a->uid.n, a->uid.cid, 0}) != 0;
	return release_is_of(e, op, a->uid.n, written ? op_value(e, op) : answer_value(e, a));
}

/* The sticky coordinator has compared only its own copy, whose release it may have missed. It must
 * not release a later lock instead: the client may have taken that after it gave up this request.
 *
 * A lock that is younger than the request is the next holder's, who may use the same value. UNKNOWN
 * would make the client repeat its release, and take that lock. */
unsigned release_later_locks(const struct engine *e, struct op *op)
{
	if (op->told == 0 || !op->may_land || op->kind == OP_LAG)
		return 0;
	unsigned n = 0;
	uint64_t request_age_ns = more_drift(e, e->now.slow_ns - op->asked_slow_ns);
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		struct answer *a = &op->answers[i];
		bool tells = op->verdicts[i] == VERDICT_ACK || op->verdicts[i] == VERDICT_PROMISE;
		if (!tells || a->uid.n <= op->uid.n || a->held_ns <= request_age_ns)
			continue;
		a->held_ns = UINT64_MAX; /* it stays older, however long other answers take */
		n += may_be_meant(e, op, a);
	}
	return n;
}

void release_answered(struct engine *e, struct op *op)
{
	unsigned sealed = 0;
	for (unsigned left = op->answered; left != 0; left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);
		if (op->verdicts[i] != VERDICT_ACK)
			continue;
		sealed++;
		if (op->flags[i] & MSG_WAS_LIVE)
			op->removed |= (uint16_t)(1u << i);
	}
	bool prepared = op->goal == GOAL_RELEASE;
	unsigned acks = sealed - (prepared ? 0 : release_later_locks(e, op));
	if (acks >= e->masters.majority && round_in_window(e, op)) {
		/* The round before, cut off, may have been the one that removed it. */
		if (op->voided && op->removed == 0)
			unknown_later(e, op);
		else if (has_removed(op) || round_outstanding(op) == 0)
			released(e, op, acks); /* else the last answer may tell of a copy */
		return;
	}
	/* Who is silent may still release. Whatever is said before that can no longer happen,
	 * UNKNOWN too, would let the holder take up again what this round then takes away. */
	if (round_outstanding(op) > 0)
		return;
	bool outdated = !op->voided && round_count(e, op, VERDICT_PROMISED) != 0; /* its guard */
	if (!op->voided && sealed >= e->masters.majority)
		unknown(e, op); /* nobody can take this grant up again */
	else if (!outdated && round_is_early(e, op) && may_send_again(e, op))
		send_again_later(e, op);
	else if (outdated && e->now.fast_ns < op->deadline_ns)
		op_retry_later(e, op); /* a writer was faster: look again what the value is */
	else
		unknown_later(e, op);
}

/* A master whose RELEASE or answer was lost does not become silent by that. */
static bool answer_may_come(const struct engine *e, const struct op *op)
{
	uint64_t waited_ns = e->now.fast_ns - op->t0_ns;
	bool overdue = waited_ns >= e->attempt_ns / 2 && waited_ns >= 4 * e->rtt_ns;
	return round_is_awaited(e, op) && !overdue;
}

/* A rival has outdated the guard, and under a new one those that have answered are enough. Only
 * with a copy removed: such a release is never refused, which would be said before it has landed.
 */
static bool can_do_without_the_silent(const struct engine *e, const struct op *op)
{
	return op->state == OPS_RELEASE && op->removed != 0 && !op->voided &&
	       count_bits(op->answered) >= e->masters.majority &&
	       round_count(e, op, VERDICT_PROMISED) != 0 && !answer_may_come(e, op) &&
	       may_send_again(e, op);
}

void release_timer(struct engine *e, struct op *op)
{
	/* Not before: on the clock that is surely not ahead (simulator, seed 4680: while NTP
	 * slewed, a RELEASE landed after UNKNOWN was said). */
	if (op->resend) {
		release_voided(e, op);
		return;
	}
	if (can_do_without_the_silent(e, op)) {
		op_prepare(e, op, GOAL_RELEASE);
		return;
	}
	uint64_t passed_ns = e->now.slow_ns - op->t0_slow_ns;
	if (passed_ns >= e->landed_ns) {
		unknown(e, op);
		return;
	}
	/* If it succeeds yet, this timer repeats it. */
	uint64_t due_ns = e->now.fast_ns + e->landed_ns - passed_ns, repeat_ns = next_repeat_ns(e);
	op_timer(e, op, due_ns < repeat_ns ? due_ns : repeat_ns);
}
