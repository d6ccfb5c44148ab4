#include "engine/engine.h"

#include <string.h>

#include "engine/coordinator/coordinator.h"
#include "engine/steps.h"

/* Where each part lies inside the memory handed over. */
struct layout {
	size_t ops, answers, trying, queues, queue_map, waiting, aborted_map, leases, names, tombs,
		repairs, repair_map;
	size_t tickets, ticket_map, sync_body, logs, records, followers, bodies, copies, arena, end;
	size_t op_stride;
};

static size_t take(size_t *at, size_t bytes)
{
	size_t begin = (*at + PART_ALIGN - 1) & ~(size_t)(PART_ALIGN - 1);
	*at = begin + bytes;
	return begin;
}

static uint32_t tomb_buckets(const struct engine_config *cfg)
{
	uint32_t mine = cfg->max_leases < TOMB_BUCKETS ? cfg->max_leases : TOMB_BUCKETS;
	return cfg->tomb_buckets != 0 ? cfg->tomb_buckets : mine * cfg->threads / cfg->slots + 1;
}

static void lay_out(const struct engine_config *cfg, struct layout *l)
{
	/* These first: see ENGINE_HOT_BYTES. */
	size_t at = sizeof(struct engine);
	l->tombs = take(&at, tombs_memory_bytes(cfg->slots, tomb_buckets(cfg)));
	l->op_stride = (sizeof(struct op) + 63) & ~(size_t)63;
	l->ops = take(&at, l->op_stride * cfg->max_ops);
	/* There may be more masters later. */
	l->answers = take(&at, MASTERS_MAX * sizeof(struct answer) * cfg->max_ops);
	l->trying = take(&at, cfg->max_ops / 8 + sizeof(uint64_t));
	l->queues = take(&at, sizeof(struct queue) * cfg->max_ops);
	l->queue_map = take(&at, map_memory_bytes(cfg->max_ops, cfg->threads));
	l->waiting = take(&at, map_memory_bytes(cfg->max_ops, 1));
	l->aborted_map = take(&at, map_memory_bytes(ABORTED_MAX, 1));
	l->leases = take(&at, map_memory_bytes(cfg->max_leases, cfg->threads));
	l->names = take(&at, map_memory_bytes(cfg->max_leases + NAMES_IDLE_MAX, 1));
	l->repairs = take(&at, sizeof(struct repair) * cfg->max_ops);
	l->repair_map = take(&at, map_memory_bytes(cfg->max_ops, cfg->threads));
	l->tickets = take(&at, sizeof(struct ticket) * cfg->max_ops);
	l->ticket_map = take(&at, map_memory_bytes(cfg->max_ops, cfg->threads));
	l->sync_body = take(&at, SYNC_BODY_MAX_BYTES);
	size_t slots = shard_slots(cfg);
	l->logs = take(&at, slots * sizeof(struct slot_log));
	l->records = take(&at, slots * LOG_RECORDS * sizeof(struct log_record));
	l->followers = take(&at, slots * REPLICAS_MAX * sizeof(struct follower));
	l->bodies = take(&at, (size_t)LOG_BODIES * SYNC_BODY_MAX_BYTES);
	l->copies = take(&at, slots * sizeof(struct copy));
	/* Address space, not memory: room for leases of 1 KiB, and for operations with the longest
	 * key and values; who uses more meets LIMIT. */
	l->arena = take(&at, (size_t)cfg->max_leases * 1024 + (size_t)cfg->max_ops * 10240);
	l->end = at;
}

static bool config_in_range(const struct engine_config *cfg)
{
	if (cfg->n_masters < 1 || cfg->n_masters > MASTERS_MAX || cfg->self == 0)
		return false;
	if (cfg->slots < 1 || cfg->slots > SLOTS_MAX || cfg->threads < 1 ||
		cfg->threads > THREADS_MAX || cfg->shard >= cfg->threads)
		return false;
	if (cfg->max_lease_ms < 1 || cfg->max_lease_ms > LEASE_MAX_MS || cfg->attempt_ms < 1 ||
		cfg->attempt_ms > 60000 || cfg->drift_ppm > DRIFT_MAX_PPM || cfg->op_timeout_ms < 1)
		return false;
	return cfg->max_leases >= 1 && cfg->max_leases <= 1u << 30 && cfg->max_ops >= 16 &&
	       cfg->max_ops <= 1u << 22 && cfg->max_waiters_per_key >= 1;
}

size_t engine_memory_bytes(const struct engine_config *cfg)
{
	if (!config_in_range(cfg))
		return 0;
	struct layout l;
	lay_out(cfg, &l);
	return l.end;
}

/* ns * kappa, rounded up. */
static uint64_t times_kappa(uint64_t ns, uint32_t drift_ppm)
{
	uint64_t up = 1000000 + drift_ppm, down = 1000000 - drift_ppm;
	return (ns / down + 1) * up;
}

uint64_t engine_restart_wait_ns(uint32_t attempt_ms, uint32_t drift_ppm)
{
	return times_kappa(attempt_ms * NS_PER_MS, drift_ppm) + 10 * NS_PER_MS;
}

uint64_t engine_quarantine_ns(uint32_t max_lease_ms, uint32_t attempt_ms, uint32_t drift_ppm)
{
	uint64_t tomb_ns = 2 * times_kappa(UINT64_C(2) * attempt_ms * NS_PER_MS, drift_ppm);
	uint64_t lease_ns = times_kappa(max_lease_ms * NS_PER_MS, drift_ppm);
	uint64_t wait_ns = lease_ns + engine_restart_wait_ns(attempt_ms, drift_ppm);
	return wait_ns > tomb_ns ? wait_ns : tomb_ns;
}

struct engine *engine_init(
	const struct engine_config *cfg, const struct engine_time *now, void *mem, size_t bytes)
{
	CHECK(config_in_range(cfg));
	CHECK(bytes >= engine_memory_bytes(cfg));
	struct layout l;
	lay_out(cfg, &l);
	uint8_t *base = mem;
	struct engine *e = mem;
	e->cfg = *cfg;
	e->now = *now;
	e->op_steps = op_steps;
	e->hooks = &queue_hooks;
	e->unverified = repair_unverified;
	config_init(e);
	e->attempt_ns = cfg->attempt_ms * NS_PER_MS;
	e->drift_ppm = cfg->drift_ppm;
	/* T_promise > T_att, so that asking does not disturb a running attempt (protocol.md 2.11).
	 */
	e->promise_ns = 2 * e->attempt_ns;
	e->landed_ns = more_drift(e, e->attempt_ns) + NS_PER_MS; /* T_msg = T_att */
	e->wait_ns = engine_restart_wait_ns(cfg->attempt_ms, cfg->drift_ppm);
	e->out.hlc = cfg->start_n;
	e->out.ceiling = e->out.ceiling_asked = cfg->ceiling_n;
	e->rtt_ns = RTT_START_NS;
	prng_seed(&e->prng, cfg->seed);

	e->ops.stride = l.op_stride;
	e->ops.pool = base + l.ops;
	e->ops.answers = (struct answer *)(void *)(base + l.answers);
	e->ops.trying = (uint64_t *)(void *)(base + l.trying);
	arena_init(&e->table.arena, base + l.arena, l.end - l.arena);
	map_init(&e->table.leases, base + l.leases, cfg->max_leases, cfg->threads, lease_hash, e);
	e->table.budgets.leases = (struct budget_part){
		.of = cfg->lease_budget, .mine = cfg->lease_budget != NULL ? 0 : cfg->max_leases};
	uint64_t bytes_mine = cfg->max_bytes != 0 ? cfg->max_bytes : UINT64_MAX;
	e->table.budgets.bytes = (struct budget_part){
		.of = cfg->byte_budget, .mine = cfg->byte_budget != NULL ? 0 : bytes_mine};
	e->table.budgets.gross_bytes = (struct budget_part){.of = cfg->gross_byte_budget,
		.mine = cfg->gross_byte_budget != NULL ? 0 : bytes_mine};
	map_init(
		&e->table.names, base + l.names, cfg->max_leases + NAMES_IDLE_MAX, 1, name_hash, e);
	uint64_t idle_names = bytes_mine / cfg->threads / IDLE_NAME_ROOM;
	e->table.names_idle_max = idle_names < NAMES_IDLE_MAX ? idle_names : NAMES_IDLE_MAX;
	wheel_init(&e->table.wheel, e->table.arena.base, ARENA_UNIT, offsetof(struct lease, wheel),
		now->slow_ns);
	wheel_init(&e->ops.wheel, e->ops.pool - e->ops.stride, e->ops.stride, 0, now->fast_ns);
	/* T_tomb, with T_msg = T_att. */
	uint64_t tomb_ns = 2 * more_drift(e, 2 * e->attempt_ns);
	tombs_init(&e->table.tombs, base + l.tombs, cfg->slots, tomb_buckets(cfg), tomb_ns,
		now->slow_ns);
	map_init(&e->queues.map, base + l.queue_map, cfg->max_ops, cfg->threads, queue_hash, e);
	map_init(&e->repairs.map, base + l.repair_map, cfg->max_ops, cfg->threads, repair_hash, e);
	map_init(&e->tickets.map, base + l.ticket_map, cfg->max_ops, cfg->threads, ticket_hash, e);
	map_init(&e->ops.waiting, base + l.waiting, cfg->max_ops, 1, op_waiting_hash, e);
	map_init(&e->table.aborted_map, base + l.aborted_map, ABORTED_MAX, 1, aborted_hash, e);
	e->queues.pool = (struct queue *)(void *)(base + l.queues);
	e->recovery.sync_body = base + l.sync_body;
	e->repairs.pool = base + l.repairs;
	e->tickets.pool = (struct ticket *)(void *)(base + l.tickets);
	e->logs.slots = (struct slot_log *)(void *)(base + l.logs);
	e->logs.records = (struct log_record *)(void *)(base + l.records);
	e->logs.followers = base + l.followers;
	e->logs.bodies = base + l.bodies;
	e->copies.slots = base + l.copies;
	queues_init(e);
	promises_init(e);
	recovery_init(e);
	repairs_init(e);
	tickets_init(e);
	logs_init(e);
	copies_init(e);
	return e;
}

static void reply_now(
	struct engine *e, const struct op_request *r, enum outcome outcome, const char *limit)
{
	struct effect *f = effect_new(e, FX_REPLY);
	f->reply =
		(struct result){.tag = r->tag, .kind = r->kind, .outcome = outcome, .limit = limit};
}

static void on_op(struct engine *e, const struct op_request *r)
{
	if (r->kind == OP_READ) {
		read_local(e, r);
		return;
	}
	if ((r->kind == OP_LOCK && alone_lock(e, r)) ||
		(r->kind == OP_RELEASE && alone_release(e, r)))
		return;
	struct op *op = op_new(e, r);
	if (op == NULL) {
		e->stats.limit++;
		reply_now(e, r, OUT_LIMIT, "operations in flight");
		return;
	}
	switch (r->kind) {
	case OP_LOCK:
	case OP_LAG:
		lock_start(e, op);
		break;
	case OP_UPDATE:
		update_start(e, op);
		break;
	case OP_EXTEND:
		if (e->ops.free != 0) /* the next request may be a renewal, too */
			op_prefetch_answers(e, e->ops.free - 1);
		extend_start(e, op);
		break;
	case OP_RELEASE:
		release_start(e, op);
		break;
	case OP_READ_QUORUM:
		read_start(e, op);
		break;
	case OP_WAITFOR:
	case OP_WAITRELEASE:
		watch_start(e, op);
		break;
	case OP_OBSERVE:
		observe_start(e, op);
		break;
	case OP_READ:
		break;
	}
	if (op->state != OPS_FREE)
		op_keep(op);
}

/* What is under way gets the time of an operation without a wait. */
static void end_wait(const struct engine *e, struct op *op)
{
	uint64_t end_ns = e->now.fast_ns + e->cfg.op_timeout_ms * NS_PER_MS;
	if (op->deadline_ns > end_ns)
		op->deadline_ns = end_ns;
}

static void on_cancel(struct engine *e, uint64_t tag)
{
	struct op *op = op_waiting(e, tag);
	if (op == NULL || op->orphan)
		return;
	op->orphan = true;
	end_wait(e, op);
	if (op->state == OPS_WATCH)
		op_free(e, op);
	else
		lock_leave(e, op);
}

static void on_end_wait(struct engine *e, uint64_t tag)
{
	struct op *op = op_waiting(e, tag);
	if (op == NULL || op->orphan || op->kind == OP_OBSERVE || op->state == OPS_LOCK_GRANTED)
		return;
	end_wait(e, op);
	if (op->state == OPS_LOCK_PARKED || op->state == OPS_LOCK_QUEUED ||
		op->state == OPS_LOCK_BACKOFF || op->state == OPS_WATCH)
		op_timer(e, op, e->now.fast_ns);
}

static void on_taken(struct engine *e, uint64_t tag)
{
	struct op *op = op_waiting(e, tag);
	if (op != NULL && op->state == OPS_LOCK_GRANTED)
		lock_taken(e, op);
}

static void on_regrant(struct engine *e, uint64_t tag)
{
	struct op *op = op_waiting(e, tag);
	if (op != NULL && op->state == OPS_LOCK_GRANTED)
		lock_regrant(e, op);
}

/* What is no vote, nor an answer to one. Cold: inlined among the votes it would take registers from
 * them. */
[[gnu::cold]] static void on_seldom_msg(struct engine *e, uint8_t from, const struct msg *m)
{
	struct msg reply;
	if (msg_is_on_detour(m))
		detour_pass_on(e, from, m);
	else if (m->type == MSG_FOLLOW)
		log_follow(e, from, m);
	else if (m->type == MSG_STAND)
		ticket_take(e, from, m);
	else if (m->type == MSG_TURN)
		ticket_woken(e, from, m);
	else if (m->type == MSG_QUERY)
		promise_query(e, from, m);
	else if (report_handle(e, m, &reply) && m->req != 0)
		send_node(e, from, &reply);
}

[[gnu::cold]] static void on_seldom_answer(
	struct engine *e, uint8_t from, uint8_t index, const struct msg *m)
{
	bool departed = index == e->cfg.n_masters;
	bool of_key = m->flags & MSG_ONE_KEY;
	if (m->req_type == MSG_FOLLOW || (m->req_type == MSG_SYNC && (m->flags & MSG_COPY)))
		copy_answer(e, from, m);
	else if (m->req_type == MSG_SYNC && !of_key)
		recovery_answer(e, index, m);
	else if (m->req_type == MSG_SYNC && !departed)
		repair_answer(e, index, m);
	else if (m->req_type == MSG_STAND)
		ticket_taken(e, m);
	else if (m->req & PROBE_REQ)
		promise_answer(e, index, m);
}

enum {
	SELDOM = 1 << MSG_FOLLOW | 1 << MSG_STAND | 1 << MSG_TURN | 1 << MSG_QUERY | 1 << MSG_SYNC,
};

static void on_answer(struct engine *e, uint8_t from, const struct msg *m)
{
	e->silence.heard_ns[from] = e->now.slow_ns;
	if (e->silence.n_silent != 0)
		silence_ends(e, from);
	uint8_t index = e->masters.index_of[from];
	bool departed = index == e->cfg.n_masters;
	if (index == NO_MASTER || (departed && m->req_type != MSG_SYNC))
		return;
	ballot_merge(e, m->n);
	ballot_merge(e, m->uid.n);
	if ((SELDOM >> m->req_type & 1) != 0 || (m->req & PROBE_REQ) != 0)
		on_seldom_answer(e, from, index, m);
	else
		round_answer(e, index, m);
}

static void send_vote(
	struct engine *e, uint8_t to, const struct msg *m, uint64_t hash, struct msg *reply)
{
	if (e->queues.map.count + e->tickets.used != 0 && m->type == MSG_RELEASE &&
		reply->verdict == VERDICT_ACK && newcomers_must_yield(e, hash, m->key, to))
		reply->flags |= MSG_WAITED;
	if (e->tickets.used != 0 && m->type == MSG_TRYLOCK && reply->verdict == VERDICT_HELD)
		ticket_refused(e, hash, m->key, to);
	if (msg_is_plain_vote(reply))
		send_plain_vote(e, to, reply);
	else
		send_node(e, to, reply);
}

static void note_sender(struct engine *e, uint8_t from)
{
	e->tickets.mute[from] = false;
	e->silence.spoke[from] = true;
}

static void on_msg(struct engine *e, uint8_t from, const struct msg *m, uint64_t hash)
{
	struct msg reply;
	e->stats.msgs_in++;
	if (m->type == MSG_REPLY)
		on_answer(e, from, m);
	else if (m->type == MSG_CONFIRM)
		master_confirm(e, hash, m);
	else if ((SELDOM >> m->type & 1) != 0 || (m->req == 0 && msg_is_on_detour(m)))
		on_seldom_msg(e, from, m);
	else if (master_handle(e, hash, m, &reply) && m->req != 0)
		send_vote(e, from, m, hash, &reply);
}

/* An answer to one of the seldom ones may refer to memory that there is once a step. */
static bool needs_own_step(const struct msg *m)
{
	return (SELDOM >> (m->type == MSG_REPLY ? m->req_type : m->type) & 1) != 0;
}

/* An operation that a message has woken looks at its key before the next message changes it. */
static void on_msgs(
	struct engine *e, uint8_t from, const struct msg_in *m, unsigned n, unsigned *ret_taken)
{
	unsigned i = 0;
	note_sender(e, from);
	do {
		on_msg(e, from, &m[i].msg, m[i].hash);
		i++;
	} while (i < n && effects_room(e) && e->ops.run_head == 0 && !needs_own_step(&m[i].msg));
	*ret_taken = i;
}

static void on_status(struct engine *e, enum node_status status, uint64_t floor_n)
{
	if (e->masters.self_index == NO_MASTER)
		return;
	if (status == NODE_ACTIVE) {
		/* After a restart whatever has been heard of meanwhile counts too: without its
		 * state file a node knows only the wall clock, and tokens may be ahead of that (sim
		 * seed 3). */
		if (floor_n != 0 && floor_n < e->out.hlc)
			floor_n = e->out.hlc;
		ballot_merge(e, floor_n);
		recovery_give_up(e, floor_n);
		if (floor_n != 0)
			recovery_compare(e);
	} else if (status == NODE_RESYNC) {
		recovery_restart(e);
	} else {
		recovery_stop(e);
	}
	e->status = status;
}

/* The part that fills a step comes last in the next one. Else rounds that are repeated because a
 * slot does not vote would keep it from being learnt. */
[[gnu::noinline]] static void tick_in_turns(struct engine *e)
{
	static void (*const parts[])(struct engine *e) = {config_tick, ops_tick, leases_tick,
		recovery_tick, repairs_tick, silence_tick, tickets_tick, logs_tick, copies_tick};
	const unsigned n = sizeof parts / sizeof parts[0];
	for (unsigned i = 0; i < n; i++) {
		parts[e->next_tick](e);
		e->next_tick = (uint8_t)((e->next_tick + 1U) % n);
		if (!effects_room(e))
			return;
	}
	e->next_tick = 0;
}

void engine_step(
	struct engine *e, const struct engine_time *now, const struct event *ev, struct effects *fx)
{
	step_begins(e);
	fx->n = fx->watchers_left = 0;
	e->out.fx = fx;
	CHECK(now->slow_ns >= e->now.slow_ns && now->fast_ns >= e->now.fast_ns);
	e->now = *now;
	e->logs.bodies_used = 0;
	blocks_free(e);
	switch (ev->type) {
	case EV_OP:
		on_op(e, &ev->op);
		break;
	case EV_CANCEL:
		on_cancel(e, ev->cancel_tag);
		break;
	case EV_END_WAIT:
		on_end_wait(e, ev->wait_tag);
		break;
	case EV_TAKEN:
		on_taken(e, ev->taken_tag);
		break;
	case EV_REGRANT:
		on_regrant(e, ev->taken_tag);
		break;
	case EV_MSG:
		note_sender(e, ev->msg.from);
		on_msg(e, ev->msg.from, ev->msg.msg, ev->msg.hash);
		break;
	case EV_MSGS:
		on_msgs(e, ev->msgs.from, ev->msgs.v, ev->msgs.n, ev->msgs.ret_taken);
		break;
	case EV_LINK:
		config_link(e, ev->link.node, ev->link.up);
		break;
	case EV_MISSED:
		recovery_compare(e);
		break;
	case EV_STATUS:
		on_status(e, ev->status.status, ev->status.floor_n);
		all_keys_changed(e);
		break;
	case EV_CONFIG:
		config_change(e, &ev->members);
		all_keys_changed(e);
		break;
	case EV_SETTLED:
		recovery_settled(e);
		all_keys_changed(e);
		break;
	case EV_CEILING:
		if (ev->ceiling_n > e->out.ceiling)
			e->out.ceiling = ev->ceiling_n;
		recovery_ceiling(e);
		break;
	case EV_TICK:
		tombs_tick(&e->table.tombs, now->slow_ns);
		aborted_tick(e);
		names_tick(e);
		tick_in_turns(e);
		break;
	case EV_STOP:
		e->stopping = true;
		break;
	case EV_GO_ON:
		break;
	}
	ops_run(e);
	if (e->tickets.head != 0)
		tickets_run(e);
	step_ends(e);
}

uint64_t engine_wait_ns(const struct engine *e, const struct engine_time *now)
{
	if (e->ops.run_head != 0 || e->tickets.head != 0 || e->tickets.unswept != 0 ||
		config_tick_due(e) || e->table.names_idle > e->table.names_idle_max)
		return 0;
	uint64_t wait_ns = UINT64_MAX;
	const uint64_t slow_due[] = {wheel_next_ns(&e->table.wheel), tombs_next_ns(&e->table.tombs),
		e->repairs.used == 0 ? UINT64_MAX : wheel_next_ns(&e->repairs.wheel),
		e->tickets.used == 0 ? UINT64_MAX : wheel_next_ns(&e->tickets.wheel),
		e->recovery.due_ns, wheel_next_ns(&e->logs.wheel), copies_next_ns(e),
		silence_next_ns(e)};
	for (unsigned i = 0; i < sizeof slow_due / sizeof slow_due[0]; i++) {
		uint64_t d = slow_due[i] == UINT64_MAX     ? UINT64_MAX
			     : slow_due[i] <= now->slow_ns ? 0
							   : slow_due[i] - now->slow_ns;
		wait_ns = d < wait_ns ? d : wait_ns;
	}
	uint64_t op_due = wheel_next_ns(&e->ops.wheel);
	if (op_due != UINT64_MAX) {
		uint64_t d = op_due <= now->fast_ns ? 0 : op_due - now->fast_ns;
		wait_ns = d < wait_ns ? d : wait_ns;
	}
	return wait_ns;
}

/* GCC finds at link time that a function which only prefetches has no effect, and drops calls of it
 * that are not inlined. An empty asm statement counts as an effect. */
#define HAS_EFFECT() __asm__ volatile("")

void engine_prefetch_leases(const struct engine *e, const uint64_t *hashes, unsigned n)
{
	HAS_EFFECT();
	CHECK(n <= ENGINE_PREFETCH_MAX);
	struct map_group *homes[ENGINE_PREFETCH_MAX];
	for (unsigned i = 0; i < n; i++)
		homes[i] = map_prefetch(&e->table.leases, hashes[i]);
	for (unsigned i = 0; i < n; i++) {
		const struct map_slot *slot = map_guess(homes[i], hashes[i]);
		if (homes[i]->head.passed != 0)
			__builtin_prefetch(homes[i] + 1);
		if (slot == NULL)
			continue;
		const struct lease *l = lease_at(e, slot->value);
		__builtin_prefetch(l);
		__builtin_prefetch(l->data);
		tombs_prefetch(&e->table.tombs, hashes[i]); /* it may end */
	}
}

void engine_prefetch_round(const struct engine *e, const struct msg *reply)
{
	HAS_EFFECT();
	uint32_t index = (uint32_t)reply->req;
	if (index == 0 || index > e->ops.touched)
		return;
	__builtin_prefetch(op_at(e, index - 1));
	if (reply->req_type == MSG_EXTEND)
		op_prefetch_answers(e, index - 1);
}

void engine_grows_at(const struct engine *e, uint8_t *ret[ENGINE_GROWS])
{
	const struct map *m = &e->table.leases;
	ret[0] = arena_at(&e->table.arena, e->table.arena.next);
	ret[1] = (uint8_t *)map_group_at(m, m->n_segments, 0);
}

uint64_t engine_hlc(const struct engine *e)
{
	return e->out.hlc;
}

void engine_hlc_merge(struct engine *e, uint64_t n)
{
	ballot_merge(e, n);
}

bool engine_holds_nothing(const struct engine *e, uint64_t *ret_top_n)
{
	*ret_top_n = e->out.hlc;
	for (uint16_t i = 0; i < e->cfg.slots; i++) {
		uint64_t top = tombs_top(&e->table.tombs, i);
		*ret_top_n = top > *ret_top_n ? top : *ret_top_n;
	}
	return e->masters.self_index != NO_MASTER &&
	       e->recovery.slots_voting == e->recovery.slots_mine && e->table.leases.count == 0;
}

const struct engine_stats *engine_counters(const struct engine *e)
{
	return &e->stats;
}

void engine_trim_budgets(struct engine *e)
{
	budget_trim(&e->table.budgets.leases, e->table.leases.count);
	budget_trim(&e->table.budgets.bytes, table_net_bytes(e));
	budget_trim(&e->table.budgets.gross_bytes, table_bytes(e));
}

void engine_stats(const struct engine *e, struct engine_stats *ret)
{
	*ret = e->stats;
	ret->status = e->status;
	ret->leases = e->table.n_leases;
	ret->promises = e->table.n_promises;
	ret->waiters = e->queues.n_waiters;
	ret->observers = e->queues.n_observers;
	ret->ops = e->ops.used;
	ret->ops_max = e->cfg.max_ops;
	ret->tombstones = tombs_count(&e->table.tombs);
	ret->slots = e->recovery.slots_mine;
	ret->slots_voting = e->recovery.slots_voting;
	ret->slots_in_sync = e->recovery.slots_voting;
	bool voting = e->recovery.slots_voting == e->recovery.slots_mine;
	bool copied = e->cfg.replica && e->copies.whole == e->recovery.slots_mine;
	bool in_sync = e->masters.self_index != NO_MASTER ? voting : copied;
	ret->synced_epoch = in_sync ? e->cfg.masters_epoch : 0;
	bool mended = e->now.slow_ns >= e->recovery.mending_until_ns;
	ret->mended_epoch = mended ? ret->synced_epoch : 0;
	ret->comparing = e->recovery.compare_wanted || e->recovery.comparing;
	/* A new master is active while it compares. */
	ret->healing = ret->comparing && !e->recovery.in_background;
	ret->shadows = e->table.n_in_doubt;
	ret->staged = e->table.n_reported;
	ret->resync = e->table.n_in_repair;
	logs_stats(e, ret);
	copies_stats(e, ret);
	ret->lease_bytes = table_bytes(e);
	ret->memory_bytes =
		(uint64_t)e->table.arena.next * ARENA_UNIT + e->table.leases.used_bytes +
		e->table.tombs.n_buckets / e->cfg.threads * sizeof *e->table.tombs.buckets +
		(uint64_t)e->ops.touched * e->ops.stride;
}
