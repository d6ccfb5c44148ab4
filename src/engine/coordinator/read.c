/* READ: this node's copy, or linearizable by quorum (protocol.md 2.6). */
#include "engine/coordinator/coordinator.h"

enum {
	WRITER_ROUNDS = 4, /* a far reader leaves a half-done write to its writer for so long ... */
	SPARE_ROUNDS = 8,  /* ... if it has time for these: twice a read, a write-back and a read */
};

void read_local(struct engine *e, const struct op_request *r)
{
	struct result *out = &effect_new(e, FX_REPLY)->reply;
	*out = (struct result){.tag = r->tag, .kind = r->kind, .outcome = OUT_NOTREADY};
	if (!slot_readable(e, slot_of(e, r->hash)))
		return;
	out->outcome = OUT_NULL;
	const struct lease *l = lease_shown(e, r->hash, r->key);
	if (l == NULL)
		return;
	out->outcome = OUT_OK;
	out->value = lease_value(l);
	out->client = name_at(e, l->name);
	out->token = l->token;
	out->node = l->node;
	out->remaining_ns = l->end_ns - e->now.slow_ns;
	out->held_ns = lease_held_ns(l, &e->now);
}

void read_start(struct engine *e, struct op *op)
{
	uint16_t mask = masters_reachable(e, op->slot);
	op->state = OPS_RETRY;
	if (round_put_off(e, op, mask))
		return;
	if (count_bits(mask) < e->masters.majority) {
		op_finish(e, op, OUT_NOQUORUM);
		return;
	}
	op->state = OPS_READ;
	op->t0_ns = e->now.fast_ns;
	struct msg unsent, *m = round_begin(e, op, mask, &unsent);
	m->type = MSG_READ;
	m->n = op->seal_n;
	round_self(e, op, m, op->t0_ns + e->attempt_ns);
}

/* Of the majority that has the version of @like. The shortest time all of them keep. The longest
 * covers the last extension, which one of them has acknowledged. */
static uint64_t remaining_ns(const struct engine *e, const struct op *op, const struct answer *like)
{
	uint64_t ns = like->remaining_ns;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		if (op->verdicts[i] == VERDICT_LIVE && ballot_eq(a->uid, like->uid) &&
			version_cmp(a->b, like->b) == 0 && (a->remaining_ns > ns) == op->has_ttl)
			ns = a->remaining_ns;
	}
	return ns;
}

static void read_done(struct engine *e, struct op *op, const struct answer *a)
{
	round_rtt(e, op);
	struct result *r = op_reply(e, op, a == NULL ? OUT_NULL : OUT_OK);
	if (a != NULL) {
		const uint8_t *data = a->block == 0 ? NULL : arena_at(&e->table.arena, a->block);
		r->value = bytes_of(data, a->value_bytes);
		r->client = bytes_of(data == NULL ? NULL : data + a->value_bytes, a->name_bytes);
		r->token = a->uid.n;
		r->node = a->node;
		r->remaining_ns = remaining_ns(e, op, a);
		r->held_ns = a->held_ns;
	}
	op_free(e, op);
}

static const struct answer *held_by_majority(const struct engine *e, const struct op *op)
{
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		unsigned same = 0;
		if (op->verdicts[i] != VERDICT_LIVE)
			continue;
		same = round_count_version(e, op, VERDICT_LIVE, a);
		if (same >= e->masters.majority)
			return a;
	}
	return NULL;
}

/* A majority that agrees on the highest ballot it has refused for ever. */
static bool free_by_majority(const struct engine *e, const struct op *op)
{
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		unsigned same = 0;
		if (op->verdicts[i] != VERDICT_FREE)
			continue;
		for (unsigned k = 0; k < e->cfg.n_masters; k++)
			same += op->verdicts[k] == VERDICT_FREE &&
				op->answers[k].n == op->answers[i].n;
		if (same >= e->masters.majority)
			return true;
	}
	return false;
}

/* So many masters do not hold it and are sealed that it is live on fewer than blk of them, and a
 * RESYNC cannot bring it back (protocol.md 2.8). With an even number of masters blk sealed ones
 * would not be enough for that. */
static bool can_reach_majority(const struct engine *e, const struct op *op, struct ballot uid)
{
	unsigned sealed = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		bool without = op->verdicts[i] == VERDICT_FREE ||
			       (op->verdicts[i] == VERDICT_LIVE && !ballot_eq(a->uid, uid));
		sealed += without && a->n >= uid.n;
	}
	return sealed < e->masters.majority;
}

/* Every instance seen is a ghost, now and for ever. An instance granted before this read began
 * would be live at one of the majority that answered. */
static bool only_ghosts(const struct engine *e, const struct op *op)
{
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (op->verdicts[i] == VERDICT_LIVE &&
			can_reach_majority(e, op, op->answers[i].uid))
			return false;
	return true;
}

static unsigned informative(const struct engine *e, const struct op *op)
{
	return round_count(e, op, VERDICT_LIVE) + round_count(e, op, VERDICT_FREE);
}

static void read_again(struct engine *e, struct op *op)
{
	uint64_t highest = op->seal_n;
	if (e->now.fast_ns >= op->deadline_ns) {
		op_finish(e, op, OUT_NOQUORUM);
		return;
	}
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		highest = op->answers[i].n > highest ? op->answers[i].n : highest;
		highest = op->answers[i].uid.n > highest ? op->answers[i].uid.n : highest;
	}
	if (op->attempts > 0)
		op->seal_n = highest;
	op->attempts += op->attempts < UINT8_MAX;
	op_retry_later(e, op);
}

/* A write that looks half done is mostly still on its way, and a write-back would overtake it. So
 * would the readers of one thread: only one of them writes, until its round is overdue. */
static bool another_may_finish(const struct engine *e, const struct op *op)
{
	uint64_t age_ns = e->now.fast_ns - op->asked_fast_ns;
	if (age_ns < PROMISE_CAP_MS * NS_PER_MS && age_ns < e->attempt_ns / 16)
		return true;
	uint64_t round_ns = e->now.fast_ns - op->t0_ns;
	bool has_time = e->now.fast_ns + SPARE_ROUNDS * round_ns < op->deadline_ns;
	if (age_ns < WRITER_ROUNDS * round_ns && has_time)
		return true;
	const struct op *racer = op_other_racer(e, op);
	return racer != NULL && e->now.fast_ns - racer->t0_ns < round_again_ns(e);
}

static void finish_update(struct engine *e, struct op *op)
{
	if (another_may_finish(e, op)) {
		op_retry_later(e, op); /* a seal would keep late votes from this lock */
		return;
	}
	op_race(e, op);
	op_prepare(e, op, GOAL_READ);
}

/* No more answers are waited for. */
static void undecided(struct engine *e, struct op *op)
{
	struct ballot uid = {};
	if (round_best_uid(e, op, VERDICT_LIVE, &uid) >= e->masters.majority)
		finish_update(e, op);
	else if (informative(e, op) >= e->masters.majority)
		read_again(e, op);
	else if (round_is_early(e, op))
		op_retry_later(e, op);
	else
		op_finish(e, op, OUT_NOQUORUM);
}

/* Beside a busy writer the near masters may be one write apart in every round. */
static unsigned patience(const struct engine *e, const struct op *op)
{
	unsigned repeated = op->attempts != 0 ? op->attempts : op->backoff_ns != 0;
	unsigned learned = round_patience_for_accepted(e, op);
	return repeated > learned ? repeated : learned;
}

void read_answered(struct engine *e, struct op *op)
{
	const struct answer *a = held_by_majority(e, op);
	unsigned told = informative(e, op);
	if (!round_in_window(e, op)) {
		op_finish(e, op, OUT_NOQUORUM);
	} else if (a != NULL) {
		read_done(e, op, a);
	} else if (free_by_majority(e, op) ||
		   (op->seal_n != 0 && told >= e->masters.majority && only_ghosts(e, op))) {
		read_done(e, op, NULL);
	} else if (round_outstanding(op) == 0) {
		undecided(e, op);
	} else if (told >= e->masters.majority) {
		round_wait(e, op, patience(e, op), e->attempt_ns);
	}
}

void read_timer(struct engine *e, struct op *op)
{
	undecided(e, op);
}
