/* The part of a fingerprint that one engine makes. */
#include "fingerprint.h"

#include "engine/operation/operation.h"

enum { QUESTION_SHIFT = 16 /* as in recovery.h */ };

uint64_t print_question(const struct engine *asker, uint64_t req)
{
	return req == 0 ? 0 : ((asker->recovery.job_seq + 1) << QUESTION_SHIFT) - req;
}

/* Which entry is in which list follows from the entries, when there are as few as here. */
static void print_wheel(struct print *p, const struct wheel *w)
{
	PRINT_FIELDS(p, w, tick, busy_words);
	for (unsigned level = 0; level < WHEEL_LEVELS; level++)
		for (unsigned left = w->busy_words[level]; left != 0; left &= left - 1)
			print_word(p, w->busy[level][__builtin_ctz(left)]);
}

static void print_entry(struct print *p, const struct engine *e, const struct lease *l)
{
	PRINT_FIELDS(p, l, token, since_ns);
	print_word(p, l->wheel.prev & WHEEL_HEAD ? l->wheel.prev : l->wheel.prev != 0);
	PRINT_FIELDS(p, l, key_bytes, reports);
	print_bytes(p, l->data, (size_t)l->key_bytes + l->value_bytes);
	print_text(p, name_at(e, l->name));
	print_word(p, l->side != 0);
	if (l->side == 0)
		return;
	const struct side *side = arena_at(&e->table.arena, l->side);
	PRINT_FIELDS(p, side, vb, unclear);
	print_word(p, side->probe);
	if (side->probe == 0)
		return;
	const struct probe *probe = &e->recovery.probes[side->probe - 1];
	PRINT_FIELDS(p, probe, uid, uid);
	PRINT_FIELDS(p, probe, round, holds);
}

static void print_tombs(struct print *p, const struct tombs *t)
{
	print_bytes(p, t->buckets, t->n_buckets * sizeof *t->buckets);
	PRINT_FIELDS(p, t, generation, rotate_ns);
	PRINT(p, t->touched);
	for (unsigned i = 0; i < t->slots; i++) {
		print_word(p, t->floors[i]);
		print_word(p, t->gen_max[0][i]);
		print_word(p, t->gen_max[1][i]);
		print_word(p, t->early_until_ns[i]);
	}
}

/* The slots that entries have decide the order of a walk, now and after the next insert. */
static void print_tags(struct print *p, const struct map *m)
{
	CHECK(m->n_segments == 1);
	print_word(p, m->count);
	for (size_t g = 0; m->count != 0 && g < MAP_SEGMENT_GROUPS; g++)
		PRINT(p, m->groups[g].head);
}

static void print_table(struct print *p, const struct engine *e)
{
	const struct table *t = &e->table;
	print_tags(p, &t->leases);
	for (struct map_group *g = t->leases.groups; g < t->leases.groups + MAP_SEGMENT_GROUPS; g++)
		for (unsigned mask = map_taken_slots(g); mask != 0; mask &= mask - 1)
			print_entry(p, e, lease_at(e, map_first_slot(g, mask)->value));
	print_wheel(p, &t->wheel);
	print_tombs(p, &t->tombs);
	for (unsigned i = 0; i < RELEASES_NOTED; i++) {
		if (t->releases.noted[i].token != 0)
			PRINT(p, t->releases.noted[i]);
		if (t->guards.noted[i].token != 0)
			PRINT(p, t->guards.noted[i]);
	}
	PRINT(p, t->told_n);
	print_word(p, t->learnt_n);
	print_word(p, t->n_aborted);
	print_word(p, t->forgotten_n);
	for (uint32_t i = 0; i < t->n_aborted; i++)
		PRINT(p, t->aborted[(t->aborted_head + i) % ABORTED_MAX]);
}

static void print_masters(struct print *p, const struct masters *m)
{
	PRINT_FIELDS(p, m, majority, index_of[NODES_MAX]);
	PRINT_FIELDS(p, m, links_up, linked[NODES_MAX]);
	PRINT_FIELDS(p, m, unlinked_ns[1], unlinked_ns[NODES_MAX]);
	PRINT_FIELDS(p, m, configs, there_before);
}

static void print_job(struct print *p, const struct engine *e, const struct slot_job *j)
{
	print_word(p, j->state);
	if (j->state == JOB_NONE)
		return;
	PRINT_FIELDS(p, j, kind, key);
	for (unsigned i = 0; i <= e->cfg.n_masters; i++) {
		print_word(p, print_question(e, j->pulls[i].req));
		PRINT_FIELDS(p, &j->pulls[i], asked_ns, key);
	}
}

static void print_recovery(struct print *p, const struct engine *e)
{
	PRINT_FIELDS(p, &e->recovery, slot_state, due_ns);
	print_word(p, e->recovery.comparing && e->stats.dissolved != e->recovery.dissolved_before);
	for (unsigned i = 0; i < SLOT_JOBS; i++)
		print_job(p, e, &e->recovery.jobs[i]);
	/* A probe or repair that is free goes on counting its rounds when it is used again. */
	print_word(p, e->recovery.probe_free);
	for (const struct probe *q = e->recovery.probes; q < e->recovery.probes + PROBES_MAX; q++)
		print_word(p, (uint64_t)q->round << 32 | (q->lease == 0 ? q->next_free : 0));
	const struct repair *repairs = (const void *)e->repairs.pool;
	PRINT_FIELDS(p, &e->repairs, free, of_pass);
	if (e->repairs.used != 0)
		print_wheel(p, &e->repairs.wheel);
	for (uint32_t i = 0; i < e->repairs.touched; i++) {
		PRINT_FIELDS(p, &repairs[i], round, next_free);
		if (repairs[i].state == REPAIR_FREE)
			continue;
		print_word(p, i);
		PRINT_FIELDS(p, &repairs[i], wheel, uid);
		PRINT_FIELDS(p, &repairs[i], key_bytes, rival);
	}
}

static void print_answer(struct print *p, const struct engine *e, const struct answer *a)
{
	PRINT_FIELDS(p, a, node, value_bytes);
	PRINT_FIELDS(p, a, uid, held_ns);
	if (a->block != 0)
		print_bytes(p, arena_at(&e->table.arena, a->block),
			(size_t)a->value_bytes + a->name_bytes);
}

static void print_op(struct print *p, const struct engine *e, const struct op *op)
{
	/* A free one may still be in the wheel, and its rounds go on counting. */
	PRINT(p, op->wheel);
	print_word(p, op->wheel.prev != 0 ? op->wheel_ns : 0);
	print_word(p, (uint64_t)op->round << 32 | op->q_next);
	print_word(p, op->state);
	if (op->state == OPS_FREE)
		return;
	PRINT_FIELDS(p, op, config, uid);
	PRINT_FIELDS(p, op, prev, held_ns);
	if (op->races) /* has it kept its place? */
		print_word(p,
			op_other_racer(e, &(struct op){.hash = op->hash, .kind = op->kind}) == op);
	print_text(p, op->key);
	print_text(p, op->value);
	print_text(p, op->new_value);
	print_text(p, op->client);
	for (unsigned i = 0; i < MASTERS_MAX; i++)
		if (op->told >> i & 1)
			print_answer(p, e, &op->answers[i]);
}

static void print_ops(struct print *p, const struct engine *e)
{
	PRINT_FIELDS(p, &e->ops, free, touched);
	PRINT_FIELDS(p, &e->ops, run_head, last_watcher);
	print_wheel(p, &e->ops.wheel);
	for (uint32_t i = 0; i < e->ops.touched; i++)
		print_op(p, e, op_at(e, i));
}

static void print_queues(struct print *p, const struct engine *e)
{
	const struct tickets *t = &e->tickets;
	PRINT_FIELDS(p, &e->queues, free, n_observers);
	if (run.traits.waiters)
		PRINT(p, e->queues.waited);
	print_tags(p, &e->queues.map);
	print_bytes(p, e->queues.pool, e->queues.touched * sizeof *e->queues.pool);
	PRINT_FIELDS(p, t, head, lost[NODES_MAX]);
	PRINT_FIELDS(p, t, mute[1], mute[NODES_MAX]);
	for (uint32_t i = 0; i < t->touched; i++) { /* but for where the key lies */
		PRINT_FIELDS(p, &t->pool[i], wheel, place);
		PRINT_FIELDS(p, &t->pool[i], next, listed);
	}
	if (t->used != 0)
		print_wheel(p, &t->wheel);
}

/* Of a master's last answer it matters only whether it is recent, and newer than the question. */
static void print_silence(struct print *p, const struct engine *e, const struct engine_time *now)
{
	const struct master_silence *s = &e->silence;
	print_word(p, s->due_ns);
	for (unsigned id = 1; id <= NODES_MAX; id++) {
		bool recent = now->slow_ns - s->heard_ns[id] < e->attempt_ns / 4;
		print_word(p, s->asked_ns[id] > s->heard_ns[id] && s->spoke[id]);
		print_word(p, recent ? s->heard_ns[id] : 0);
		print_word(p, s->asked_ns[id] > s->heard_ns[id] ? s->asked_ns[id] : 0);
	}
	PRINT_FIELDS(p, s, silent[1], silent[NODES_MAX]);
}

/* Only where there are replicas. */
static void print_logs(struct print *p, const struct engine *e)
{
	size_t slots = e->cfg.slots;
	PRINT(p, e->now);
	print_bytes(p, e->logs.slots, slots * sizeof *e->logs.slots);
	for (size_t i = 0; i < slots; i++)
		for (uint64_t n = e->logs.slots[i].first; n < e->logs.slots[i].next; n++)
			PRINT(p, e->logs.records[i * LOG_RECORDS + n % LOG_RECORDS]);
	print_bytes(p, e->logs.followers, slots * REPLICAS_MAX * sizeof(struct follower));
	print_wheel(p, &e->logs.wheel);
	PRINT_FIELDS(p, &e->logs, until_ns, n_followers);
	print_bytes(p, e->copies.slots, slots * sizeof(struct copy));
	print_wheel(p, &e->copies.wheel);
	PRINT_FIELDS(p, &e->copies, queue_head, look_ns);
}

void print_engine(struct print *p, const struct engine *e, const struct engine_time *now)
{
	PRINT_FIELDS(p, &e->cfg, n_masters, replica);
	PRINT_FIELDS(p, &e->cfg, cid, start_n);
	print_word(p, e->status);
	if (run.traits.lingers)
		print_word(p, e->table.voted_ns << 1 | e->stopping);
	if (run.traits.stops && script_operates())
		PRINT(p, e->now); /* a stop counts what is left from the last step */
	PRINT_FIELDS(p, e, rtt_ns, prng);
	print_word(p, e->slow_round_at_ns > now->fast_ns ? e->slow_round_at_ns : 0);
	print_word(p, e->next_tick);
	print_word(p, e->lead_at_ns > now->fast_ns ? e->lead_at_ns : 0);
	print_masters(p, &e->masters);
	PRINT_FIELDS(p, &e->out, hlc, ceiling_asked);
	print_table(p, e);
	print_recovery(p, e);
	print_ops(p, e);
	print_queues(p, e);
	print_silence(p, e, now);
	if (run.traits.replicas)
		print_logs(p, e);
}
