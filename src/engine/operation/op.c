/* Operations in flight: their pool, their timers and their answers. */
#include <string.h>

#include "base/prefetch.h"
#include "engine/operation/operation.h"

static size_t text_bytes(const struct op *op)
{
	return (size_t)op->key.len + op->value.len + op->new_value.len + op->client.len;
}

static struct bytes keep(uint8_t **to, struct bytes from)
{
	struct bytes ret = bytes_of(*to, from.len);
	copy_in(to, from);
	return ret;
}

static void keep_at(struct op *op, uint8_t *to)
{
	op->key = keep(&to, op->key);
	op->value = keep(&to, op->value);
	op->new_value = keep(&to, op->new_value);
	op->client = keep(&to, op->client);
	op->kept = true;
}

void op_keep(struct op *op)
{
	if (!op->kept)
		keep_at(op, op->text);
}

/* The next request will write to all of the operation that is free then. */
static void prefetch_next(const struct engine *e)
{
	if (e->ops.free == 0)
		return;
	const char *next = (const char *)op_at(e, e->ops.free - 1);
	for (size_t i = 0; i < offsetof(struct op, text); i += 64)
		__builtin_prefetch(next + i, 1);
}

void op_prefetch_answers(const struct engine *e, uint32_t index)
{
	prefetch_to_write(e->ops.answers + (size_t)index * MASTERS_MAX,
		e->cfg.n_masters * sizeof(struct answer));
}

static uint32_t take_index(struct engine *e)
{
	uint32_t index = e->ops.free;
	if (index != 0) {
		e->ops.free = op_at(e, index - 1)->q_next;
		prefetch_next(e);
		return index;
	}
	if (e->ops.touched == e->cfg.max_ops)
		return 0;
	return ++e->ops.touched;
}

static uint64_t tag_hash(const struct engine *e, uint64_t tag)
{
	return hash_mix(tag, e->cfg.cid);
}

uint64_t op_waiting_hash(const void *owner, uint32_t value)
{
	return tag_hash(owner, op_at(owner, value)->tag);
}

struct op *op_waiting(const struct engine *e, uint64_t tag)
{
	struct map_slot *s = map_find(&e->ops.waiting, tag_hash(e, tag));
	while (s != NULL && op_at(e, s->value)->tag != tag)
		s = map_next(&e->ops.waiting, tag_hash(e, tag), s);
	return s == NULL ? NULL : op_at(e, s->value);
}

/* Only what may wait long can be cancelled; the rest ends by itself. */
static bool may_wait_long(enum op_kind kind, bool wait)
{
	return wait || kind == OP_WAITFOR || kind == OP_WAITRELEASE || kind == OP_OBSERVE;
}

void round_reset(struct engine *e, struct op *op)
{
	for (uint16_t left = op->told; left != 0; left &= (uint16_t)(left - 1)) {
		struct answer *a = &op->answers[__builtin_ctz(left)];
		if (a->block != 0)
			text_dispose(e, a->block, (size_t)a->value_bytes + a->name_bytes);
		*a = (struct answer){};
	}
	if (op->answered != 0)
		memset(op->verdicts, 0, sizeof op->verdicts);
	op->asked = op->answered = op->told = 0;
}

/* For all at once gcc takes `rep stos`, which is slow to start. */
static inline void clear_by_lines(uint8_t *p, size_t bytes)
{
#pragma GCC unroll 8
	for (size_t at = 0; at < bytes; at += 64)
		memset(p + at, 0, bytes - at < 64 ? bytes - at : 64);
}

static void fill(const struct engine *e, struct op *op, uint32_t index, const struct op_request *r)
{
	clear_by_lines((uint8_t *)op + offsetof(struct op, config),
		offsetof(struct op, text) - offsetof(struct op, config));
	op->index = index;
	op->answers = e->ops.answers + (size_t)index * MASTERS_MAX;
	op->kind = op->asked_kind = (uint8_t)r->kind;
	op->state = OPS_RETRY;
	op->refusal = OUT_NOQUORUM;
	op->slot = slot_of(e, r->hash);
	op->wait = r->wait;
	op->idempotent = r->idempotent;
	op->keeps_ballot = r->keeps_ballot;
	op->receipt = r->receipt;
	op->receipt_late = r->receipt_late;
	op->has_token = r->has_token;
	op->any_value = r->any_value;
	op->has_ttl = r->has_ttl;
	op->exact = r->exact;
	op->key = r->key;
	op->value = r->value;
	op->new_value = r->new_value;
	op->client = r->client;
	if (op->client.len > CLIENT_NAME_MAX_BYTES)
		op->client.len = CLIENT_NAME_MAX_BYTES;
	op->ttl_ms = r->ttl_ms;
	op->hash = r->hash;
	op->tag = r->tag;
	op->token = r->token;
	op->asked_slow_ns = e->now.slow_ns;
	op->asked_fast_ns = r->asked_fast_ns;
	op->deadline_ns = e->now.fast_ns + (e->cfg.op_timeout_ms + r->wait_ms) * NS_PER_MS;
}

/* Room for the texts, if they are long, and for a name under which it can be cancelled. */
static bool has_room(struct engine *e, struct op *op, bool waits)
{
	size_t bytes = text_bytes(op);
	if (bytes > OP_TEXT_BYTES) {
		op->block = text_alloc(e, bytes);
		if (op->block == 0)
			return false;
		keep_at(op, arena_at(&e->table.arena, op->block));
	}
	if (!waits)
		return true;
	op->in_waiting = map_insert(&e->ops.waiting, tag_hash(e, op->tag), op->index) == 0;
	if (!op->in_waiting && op->block != 0)
		text_free(e, op->block, bytes);
	return op->in_waiting;
}

struct op *op_new(struct engine *e, const struct op_request *r)
{
	bool waits = may_wait_long(r->kind, r->wait);
	if (waits && e->ops.waiting.count >= e->cfg.max_ops - e->cfg.max_ops / OPS_SPARE_PART)
		return NULL;
	uint32_t index = take_index(e);
	if (index == 0)
		return NULL;
	struct op *op = op_at(e, index - 1);
	fill(e, op, index - 1, r);
	if (!has_room(e, op, waits)) {
		op->state = OPS_FREE;
		op->q_next = e->ops.free;
		e->ops.free = index;
		return NULL;
	}
	/* Messages to others refer to its texts, and it outlives this step. */
	if (e->masters.links_up != 0)
		op_keep(op);
	e->ops.used++;
	return op;
}

void op_free(struct engine *e, struct op *op)
{
	CHECK(op->state != OPS_FREE);
	if (op->in_waiting)
		map_remove(&e->ops.waiting, tag_hash(e, op->tag), op->index);
	e->queues.n_observers -= op->kind == OP_OBSERVE;
	e->ops.n_released -= op->state == OPS_RELEASED;
	round_reset(e, op);
	attempt_ends(e, op);
	if (op->in_queue)
		e->hooks->left(e, op);
	if (op->block != 0)
		text_dispose(e, op->block, text_bytes(op));
	op->state = OPS_FREE;
	op->round = (op->round + 1) & ROUND_MASK;
	e->ops.used--;
	/* One that is still in the run list goes to the free list when it comes up there. */
	if (op->in_run)
		return;
	op->q_next = e->ops.free;
	e->ops.free = op->index + 1;
}

/* Masters that could be asked where nothing was sent, else those that have answered. */
static unsigned heard_of(const struct engine *e, const struct op *op)
{
	if (!op->sent)
		return count_bits(masters_reachable(e, op->slot));
	return op->heard != 0 ? op->heard : count_bits(op->answered);
}

struct result *op_reply(struct engine *e, struct op *op, enum outcome outcome)
{
	CHECK_SLOW(op->state != OPS_FREE);
	/* The result for a client that has gone away goes nowhere. */
	struct result *r = op->orphan ? &e->out.nobody : &effect_new(e, FX_REPLY)->reply;
	*r = (struct result){
		.tag = op->tag,
		.kind = (enum op_kind)op->asked_kind,
		.outcome = outcome,
		.quorum = e->masters.majority,
		.masters = e->cfg.n_masters,
		.sent = op->sent,
		.elapsed_ns = e->now.fast_ns - op->asked_fast_ns,
	};
	if (outcome == OUT_OK)
		return r;
	if (op->prolonged &&
		(outcome == OUT_BUSY || outcome == OUT_NOQUORUM || outcome == OUT_LIMIT))
		r->outcome = outcome = OUT_UNKNOWN; /* those say that nothing has changed */
	r->answered = (uint8_t)heard_of(e, op);
	if (outcome == OUT_NOQUORUM)
		e->stats.no_quorum++;
	else if (outcome == OUT_UNKNOWN)
		e->stats.unknown++;
	else if (outcome == OUT_LIMIT)
		e->stats.limit++;
	return r;
}

void op_finish(struct engine *e, struct op *op, enum outcome outcome)
{
	struct result *r = op_reply(e, op, outcome);
	if (outcome == OUT_LIMIT)
		r->limit = "leases of a master";
	op_free(e, op);
}

static void bring_up(struct engine *e, struct op *op, uint64_t at_fast_ns)
{
	op->wheel_ns = at_fast_ns;
	wheel_add(&e->ops.wheel, op->index + 1, at_fast_ns);
}

/* Few operations last until their timer is due. So the place in the wheel stays when the timer
 * ends, for this operation or the next one here: ops_tick() puts back what came up early. */
void op_timer(struct engine *e, struct op *op, uint64_t due_fast_ns)
{
	CHECK_SLOW(op->state != OPS_FREE);
	op->timer_ns = due_fast_ns;
	if (op->wheel.prev != 0 && op->wheel_ns <= due_fast_ns)
		return;
	wheel_remove(&e->ops.wheel, op->index + 1);
	bring_up(e, op, due_fast_ns);
}

void op_run_later(struct engine *e, struct op *op)
{
	CHECK_SLOW(op->state == OPS_LOCK_PARKED || op->state == OPS_WATCH);
	if (op->in_run)
		return;
	op->in_run = true;
	op->run_next = 0;
	if (e->ops.run_head == 0)
		e->ops.run_head = op->index + 1;
	else
		op_at(e, e->ops.run_tail - 1)->run_next = op->index + 1;
	e->ops.run_tail = op->index + 1;
	if (op->state == OPS_WATCH)
		e->ops.last_watcher = op->index + 1;
}

static unsigned racer_place(const struct op *op)
{
	return (op->hash + op->kind) % RACERS_MAX;
}

void op_race(struct engine *e, struct op *op)
{
	op->races = true;
	e->ops.racers[racer_place(op)] = op->index + 1;
}

const struct op *op_other_racer(const struct engine *e, const struct op *op)
{
	uint32_t ref = e->ops.racers[racer_place(op)];
	const struct op *racer = ref == 0 ? op : op_at(e, ref - 1);
	bool races = racer != op && racer->state != OPS_FREE && racer->races;
	return races && racer->hash == op->hash && racer->kind == op->kind ? racer : NULL;
}

/* Decorrelated jitter over the round-trip time (protocol.md 2.6). */
void op_retry_later(struct engine *e, struct op *op)
{
	uint64_t base = e->rtt_ns;
	uint64_t cap = BACKOFF_CAP_MS * NS_PER_MS;
	uint64_t last = op->backoff_ns < base ? base : op->backoff_ns;
	uint64_t sleep = base / 2 + prng_below(&e->prng, 3 * last - base / 2 + 1);
	/* Never the cap itself: rivals that all sit at it would retry in step for ever (sim seed
	 * 6189). */
	op->backoff_ns = sleep < cap ? sleep : cap / 2 + prng_below(&e->prng, cap);
	e->stats.retries++;
	if (op->state != OPS_LOCK_BACKOFF)
		op->state = OPS_RETRY;
	if (op->kind == OP_READ_QUORUM)
		op->heard = (uint8_t)count_bits(op->answered);
	round_reset(e, op);
	op->round = (op->round + 1) & ROUND_MASK;
	uint64_t due_ns = e->now.fast_ns + op->backoff_ns;
	op_timer(e, op, due_ns < op->deadline_ns ? due_ns : op->deadline_ns);
}

/* No certificate is made of answers in two configurations. */
bool op_renew(struct engine *e, struct op *op)
{
	if (op->config == e->masters.configs)
		return false;
	op->voided |= op->removed != 0;
	if (e->op_steps[op->state].masters_changed == NULL)
		return false;
	op->prolonged |= op->state == OPS_EXTEND;
	op->voided |= op->state == OPS_RELEASE;
	op->config = e->masters.configs; /* also where nothing is sent and only time has to pass */
	e->op_steps[op->state].masters_changed(e, op);
	return true;
}

void ops_tick(struct engine *e)
{
	uint32_t ref;
	while (effects_room(e) && (ref = wheel_pop(&e->ops.wheel, e->now.fast_ns)) != 0) {
		struct op *op = op_at(e, ref - 1);
		if (op->state == OPS_FREE || op->timer_ns == 0)
			continue;
		if (e->now.fast_ns < op->timer_ns)
			bring_up(e, op, op->timer_ns);
		else if (!op_renew(e, op))
			e->op_steps[op->state].due(e, op);
	}
}

void ops_run(struct engine *e)
{
	for (unsigned done = 0; e->ops.run_head != 0; done++) {
		/* A watcher that finds nothing new makes no effect. */
		if (!effects_room(e) || (done >= STEP_LOOKS_MAX && e->ops.last_watcher != 0)) {
			e->out.fx->watchers_left = e->ops.last_watcher != 0;
			return;
		}
		if (e->ops.run_head == e->ops.last_watcher)
			e->ops.last_watcher = 0;
		struct op *op = op_at(e, e->ops.run_head - 1);
		e->ops.run_head = op->run_next;
		op->in_run = false;
		if (op->state == OPS_FREE) {
			op->q_next = e->ops.free;
			e->ops.free = op->index + 1;
		} else if (op->state == OPS_LOCK_PARKED || op->state == OPS_WATCH) {
			op_go(e, op, (enum op_state)op->state);
		}
	}
}
