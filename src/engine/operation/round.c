/* The round that an operation runs: who was asked, who answered, in time or not. */
#include <string.h>

#include "engine/operation/operation.h"

enum {
	REPEAT_LOAD_US = 10, /* for each round and key: repetitions stay a small part of the work */
	REPEAT_RTTS = 4,
	LEARNED_PATIENCE = 3, /* 100 ms, and four round trips */
	PATIENCE_MAX = 16,    /* beyond any attempt-time */
	CHANGE_ATTEMPTS = 5,  /* times T_att: learning may wait for a silent master for four */
};

uint64_t repeat_load_ns(const struct engine *e)
{
	uint64_t rounds = e->ops.used - e->queues.n_waiters - e->queues.n_observers;
	uint64_t keys = (uint64_t)e->queues.map.count + e->tickets.used;
	return (rounds + keys) * REPEAT_LOAD_US * 1000;
}

uint64_t round_again_ns(const struct engine *e)
{
	if (e->masters.links_up == 0)
		return REPEAT_MS * NS_PER_MS; /* nothing is sent */
	uint64_t least_ns = REPEAT_MS * NS_PER_MS + repeat_load_ns(e);
	uint64_t rtts_ns = REPEAT_RTTS * e->rtt_ns;
	return least_ns > rtts_ns ? least_ns : rtts_ns;
}

static uint64_t at_most(uint64_t ns, uint64_t most_ns)
{
	return ns < most_ns ? ns : most_ns;
}

static uint64_t at_least(uint64_t ns, uint64_t least_ns)
{
	return ns > least_ns ? ns : least_ns;
}

void round_wait(struct engine *e, struct op *op, unsigned patience, uint64_t window_ns)
{
	/* Short of T_prom together with what follows, or rivals take turns in vain. */
	const uint64_t moment_ns = PROMISE_CAP_MS * NS_PER_MS / 2;
	patience = op->hears_all ? PATIENCE_MAX : patience;
	patience = round_is_awaited(e, op) ? (unsigned)at_most(patience, PATIENCE_MAX) : 0;
	/* The estimate is too long after a pause, and after rounds that waited for a far master. */
	uint64_t took_ns = e->now.fast_ns - op->t0_ns;
	uint64_t wait_ns = at_most(2 * e->rtt_ns, at_least(2 * took_ns, moment_ns));
	if (patience != 0)
		wait_ns = at_least(wait_ns, at_least(e->rtt_ns, moment_ns) << (patience - 1));
	/* An ACCEPT needs the second half of the window, unless it is too late for that. */
	if (op->state == OPS_PREPARE && took_ns <= window_ns / 2)
		wait_ns = at_most(wait_ns, window_ns / 2 - took_ns);

	bool has_promises = op->state == OPS_LOCK_TRY || op->state == OPS_PREPARE;
	uint64_t last_ns = e->now.fast_ns + moment_ns;
	if (!has_promises || patience > 1)
		last_ns = at_least(last_ns, op->t0_ns + window_ns / 2);
	op_timer(e, op, at_most(e->now.fast_ns + wait_ns, at_most(last_ns, op->deadline_ns)));
}

unsigned round_patience_for_accepted(const struct engine *e, const struct op *op)
{
	if (e->now.fast_ns + e->attempt_ns / 2 >= op->deadline_ns)
		return 0; /* the write-back needs the time that is left */
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (op->verdicts[i] != 0 && (op->flags[i] & MSG_HEARSAY))
			return LEARNED_PATIENCE;
	return 0;
}

/* A change of the masters wakes the waiters of all keys. While too few masters vote, they pause the
 * longer the more they are, or no time would be left to learn the slots. */
static uint64_t crowd_pause_ns(const struct engine *e, const struct op *op)
{
	if (!op->in_queue || op->state != OPS_LOCK_BACKOFF || op->prev.n != 0)
		return 0;
	unsigned learners = round_count(e, op, VERDICT_RESYNC);
	unsigned voters =
		count_bits(op->answered == 0 ? masters_reachable(e, op->slot) : op->asked);
	uint64_t until_ns = op->deadline_ns - e->cfg.op_timeout_ms * NS_PER_MS;
	if (voters - learners >= e->masters.majority || e->now.fast_ns >= until_ns)
		return 0;
	uint64_t keys = e->queues.n_heads + e->tickets.used;
	return at_most(keys * REPEAT_LOAD_US * 1000, until_ns - e->now.fast_ns);
}

void round_retry_later(struct engine *e, struct op *op)
{
	uint64_t more_ns = crowd_pause_ns(e, op);
	op_retry_later(e, op);
	if (more_ns != 0)
		op_timer(e, op, at_most(op->timer_ns + more_ns, op->deadline_ns));
}

bool round_put_off(struct engine *e, struct op *op, uint16_t mask)
{
	if (count_bits(mask) >= e->masters.majority)
		return false;
	recovery_first(e, op->slot); /* this master's own vote may be what is missing */
	if (!config_is_fresh(e) || e->now.fast_ns >= op->deadline_ns)
		return false;
	round_retry_later(e, op);
	return true;
}

bool round_is_early(const struct engine *e, const struct op *op)
{
	bool learns = config_is_fresh(e) || round_count(e, op, VERDICT_RESYNC) > 0;
	return learns && round_outstanding(op) == 0 && e->now.fast_ns < op->deadline_ns;
}

static void name_round(const struct engine *e, const struct op *op, struct msg *m)
{
	m->slot = op->slot;
	m->key = op_key(e, op);
	m->req = (uint64_t)op->round << 32 | (op->index + 1); /* 0 would mean: no reply wanted */
}

struct msg *round_begin(struct engine *e, struct op *op, uint16_t mask, struct msg *unsent)
{
	round_reset(e, op);
	op->round = (op->round + 1) & ROUND_MASK;
	op->config = e->masters.configs;
	op->asked = mask;
	op->sent = true;
	struct msg *m = send_masters_blank(e, mask, unsent);
	name_round(e, op, m);
	return m;
}

void round_repeat(struct engine *e, const struct op *op, struct msg *m)
{
	name_round(e, op, m);
	send_masters(e, op->asked & (uint16_t)~op->answered, m);
}

void op_tell(struct engine *e, const struct op *op, struct msg *m, uint16_t mask)
{
	struct msg reply;
	m->slot = op->slot;
	m->key = op_key(e, op);
	m->req = 0;
	send_masters(e, mask, m);
	if (e->masters.self_index != NO_MASTER && (mask & (1u << e->masters.self_index)))
		(void)master_handle(e, op->hash, m, &reply);
}

/* Beside the verdict. False: no room. */
static bool keep_answer(struct engine *e, struct answer *a, const struct msg *m)
{
	size_t bytes = (size_t)m->value.len + m->name.len;
	uint32_t block = bytes == 0 ? 0 : text_alloc(e, bytes);
	if (bytes != 0 && block == 0)
		return false;
	*a = (struct answer){
		.node = m->node,
		.name_bytes = (uint8_t)m->name.len,
		.value_bytes = (uint16_t)m->value.len,
		.block = block,
		.uid = m->uid,
		.b = m->b,
		.n = m->n,
		.op_id = m->op_id,
		.remaining_ns = m->remaining_ns,
		.held_ns = m->held_ns,
	};
	if (bytes == 0)
		return true;
	uint8_t *data = arena_at(&e->table.arena, block);
	copy_in(&data, m->value);
	copy_in(&data, m->name);
	return true;
}

/* Its verdict is all there is to know. */
static bool is_bare(const struct msg *m)
{
	return msg_is_plain_vote(m) && !(m->flags & MSG_WAITED);
}

static void take_answer(struct engine *e, struct op *op, unsigned from_index, const struct msg *m)
{
	uint16_t bit = (uint16_t)(1u << from_index);
	if (!is_bare(m)) {
		ballot_merge(e, m->n); /* the next ballot is above what a master refuses */
		if (!keep_answer(e, &op->answers[from_index], m))
			return;
		op->told |= bit;
	}
	op->verdicts[from_index] = m->verdict;
	op->flags[from_index] = m->flags;
	op->answered |= bit;
	if (e->op_steps[op->state].answered != NULL)
		e->op_steps[op->state].answered(e, op);
}

void round_answer(struct engine *e, unsigned from_index, const struct msg *m)
{
	uint32_t index = (uint32_t)m->req;
	if (index == 0 || index > e->ops.touched)
		return;
	struct op *op = op_at(e, index - 1);
	uint16_t bit = (uint16_t)(1u << from_index);
	if (op->state == OPS_FREE || op->round != (uint32_t)(m->req >> 32) || !(op->asked & bit) ||
		(op->answered & bit))
		return; /* of an older round, or twice */
	if (m->verdict == VERDICT_PROMISE && m->uid.n == 0)
		return; /* of nothing: no master says so */
	if (!op_renew(e, op))
		take_answer(e, op, from_index, m);
}

void round_self(struct engine *e, struct op *op, const struct msg *m, uint64_t due_fast_ns)
{
	uint32_t round = op->round;
	struct msg reply;
	unsigned open = op->asked & ~(unsigned)op->answered;
	if (e->masters.self_index != NO_MASTER && (open & (1u << e->masters.self_index)) &&
		master_handle(e, op->hash, m, &reply))
		take_answer(e, op, e->masters.self_index, &reply);
	/* The local answer may have decided it: every end or new beginning counts the round up. */
	if (op->round == round)
		op_timer(e, op, due_fast_ns < op->deadline_ns ? due_fast_ns : op->deadline_ns);
}

/* How many may still answer in this round. */
unsigned round_outstanding(const struct op *op)
{
	return count_bits((uint16_t)(op->asked & ~op->answered));
}

bool round_is_awaited(const struct engine *e, const struct op *op)
{
	uint16_t there = op->asked & masters_reachable(e, op->slot);
	return (there & ~(op->answered | masters_silent(e))) != 0;
}

static uint16_t not_silent(const struct engine *e, const struct op *op)
{
	return masters_reachable(e, op->slot) & (uint16_t)~masters_silent(e);
}

bool round_hangs_on_the_silent(const struct engine *e, const struct op *op)
{
	return !round_is_awaited(e, op) && count_bits(not_silent(e, op)) >= e->masters.majority;
}

bool round_follows_a_change(const struct engine *e)
{
	return e->masters.configs != 0 && e->masters.changed &&
	       e->now.slow_ns < e->masters.changed_ns + CHANGE_ATTEMPTS * e->attempt_ns;
}

bool round_lacks_a_voter(const struct engine *e, const struct op *op)
{
	if (round_follows_a_change(e) && round_count(e, op, VERDICT_RESYNC) > 0)
		return true;
	return (not_silent(e, op) & ~op->asked) != 0;
}

uint64_t round_next_look_ns(const struct engine *e, const struct op *op)
{
	uint64_t due_ns = at_most(e->now.fast_ns + round_again_ns(e), op->t0_ns + e->attempt_ns);
	return at_most(due_ns, op->deadline_ns);
}

unsigned round_count(const struct engine *e, const struct op *op, uint8_t verdict)
{
	unsigned n = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		n += op->verdicts[i] == verdict;
	return n;
}

unsigned round_count_uid(
	const struct engine *e, const struct op *op, uint8_t verdict, struct ballot uid)
{
	unsigned n = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		n += op->verdicts[i] == verdict && ballot_eq(op->answers[i].uid, uid);
	return n;
}

unsigned round_count_version(
	const struct engine *e, const struct op *op, uint8_t verdict, const struct answer *like)
{
	unsigned n = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		n += op->verdicts[i] == verdict && !(op->flags[i] & MSG_HEARSAY) &&
		     ballot_eq(a->uid, like->uid) && version_cmp(a->b, like->b) == 0;
	}
	return n;
}

unsigned round_best_uid(
	const struct engine *e, const struct op *op, uint8_t verdict, struct ballot *ret_uid)
{
	unsigned best = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		if (op->verdicts[i] != verdict)
			continue;
		unsigned n = round_count_uid(e, op, verdict, op->answers[i].uid);
		if (n > best) {
			best = n;
			*ret_uid = op->answers[i].uid;
		}
	}
	return best;
}

bool round_in_window(const struct engine *e, const struct op *op)
{
	return e->now.fast_ns - op->t0_ns < e->attempt_ns;
}

/* All rounds that a pause has held up end together, and count as one. */
[[gnu::cold]] static bool slow_round_counts(struct engine *e, uint64_t took_ns)
{
	if (took_ns <= 2 * e->rtt_ns)
		return true;
	if (e->now.fast_ns < e->slow_round_at_ns)
		return false;
	e->slow_round_at_ns = e->now.fast_ns + REPEAT_MS * NS_PER_MS;
	return true;
}

void round_rtt_add(struct engine *e, uint64_t took_ns)
{
	e->rtt_ns += took_ns / 8;
	e->rtt_ns -= e->rtt_ns / 8;
	if (e->rtt_ns < 50000)
		e->rtt_ns = 50000;
}

/* What a round took beyond @most_ns may be the time of a loss, or of a pause. */
static void note_rtt(struct engine *e, const struct op *op, uint64_t most_ns)
{
	uint64_t took_ns = e->now.fast_ns - op->t0_ns;
	if (took_ns >= REPEAT_MS * NS_PER_MS && !slow_round_counts(e, took_ns))
		return;
	round_rtt_add(e, took_ns < most_ns ? took_ns : most_ns);
}

void round_rtt(struct engine *e, const struct op *op)
{
	bool quick = e->now.fast_ns - op->t0_ns < REPEAT_MS * NS_PER_MS;
	note_rtt(e, op, quick ? UINT64_MAX : 2 * round_again_ns(e));
}

void round_rtt_refused(struct engine *e, const struct op *op)
{
	note_rtt(e, op, 2 * e->rtt_ns);
}
