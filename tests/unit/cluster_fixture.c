#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

#include <cmocka.h>

#include "base/hash.h"

#define NS_PER_MS UINT64_C(1000000)

void *fixture_memory(size_t bytes)
{
	void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
		MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	assert_true(memory != MAP_FAILED);
	return memory;
}

void fixture_memory_free(void *memory, size_t bytes)
{
	/* ASan's munmap() lifts what the arena has poisoned. By hand that would write to the shadow
	 * of all pages, also of those that nobody has touched. */
	munmap(memory, bytes);
}

/* The first rule that matches, or NULL. */
static const struct fixture_rule *rule_for(
	const struct fixture *f, unsigned from, unsigned to, const struct msg *m)
{
	bool reply = m->type == MSG_REPLY;
	uint8_t type = reply ? m->req_type : m->type;
	for (unsigned i = 0; i < f->n_rules; i++) {
		const struct fixture_rule *r = &f->rules[i];
		if ((r->from == 0 || r->from == from) && (r->to == 0 || r->to == to) &&
			(r->type == 0 || r->type == type) && r->reply == reply)
			return r;
	}
	return NULL;
}

static void post(struct fixture *f, unsigned from, unsigned to, const struct msg *m)
{
	const struct fixture_rule *rule = rule_for(f, from, to, m);
	bool barred = msg_is_on_detour(m) && !f->detours;
	if (barred || f->node[to].down || f->cut[from][to] || (rule != NULL && !rule->delay) ||
		(f->lose != NULL && f->lose(f, (uint8_t)from, (uint8_t)to, m)))
		return;
	for (int copies = f->twice ? 2 : 1; copies > 0; copies--) {
		struct buf b;
		buf_init(&b, 0);
		assert_int_equal(msg_encode(&b, m), 0);
		struct fixture_mail *mail = &f->mail[f->mail_tail++ % MAIL_MAX];
		assert_false(mail->used);
		*mail = (struct fixture_mail){.from = (uint8_t)from,
			.to = (uint8_t)to,
			.used = true,
			.delayed = rule != NULL,
			.moves = f->node[from].moves,
			.due_ns = f->now_ns + f->way_ms[from][to] * NS_PER_MS,
			.bytes = b.data,
			.len = b.len};
	}
}

static void carry_out(struct fixture *f, unsigned id, const struct effects *fx)
{
	for (unsigned i = 0; i < fx->n; i++) {
		const struct effect *e = &fx->v[i];
		if (e->type == FX_REPLY) {
			assert_true(f->n_results < RESULTS_MAX);
			struct fixture_result *r = &f->results[f->n_results++];
			r->r = e->reply;
			r->at_fast_ns = f->now_ns;
			memset(r->value, 0, sizeof r->value);
			memset(r->client, 0, sizeof r->client);
			size_t len = e->reply.value.len;
			if (len > 0)
				memcpy(r->value, e->reply.value.p,
					len < sizeof r->value ? len : sizeof r->value - 1);
			if (e->reply.client.len > 0)
				memcpy(r->client, e->reply.client.p, e->reply.client.len);
		} else if (e->type == FX_SEND) {
			for (unsigned k = 0; k < e->send.to_count; k++)
				post(f, id, e->send.to[k], &e->send.msg);
		} else {
			f->node[id].ceilings++;
			f->node[id].ceiling_n = e->ceiling_n;
		}
	}
}

static void step(struct fixture *f, unsigned id, const struct event *ev)
{
	static struct effects fx;
	struct fixture_node *n = &f->node[id];
	n->time.slow_ns = f->now_ns - n->booted_ns;
	n->time.fast_ns = n->time.slow_ns + n->suspended_ns;
	n->time.wall_us = f->wall_us + f->now_ns / 1000;
	n->idle_until_ns = 0;
	engine_step(n->engine, &n->time, ev, &fx);
	carry_out(f, id, &fx);
}

static void start_node(struct fixture *f, unsigned id)
{
	struct fixture_node *n = &f->node[id];
	n->memory_bytes = engine_memory_bytes(&n->cfg);
	assert_true(n->memory_bytes > 0);
	n->memory = fixture_memory(n->memory_bytes);
	n->time.slow_ns = f->now_ns - n->booted_ns;
	n->time.fast_ns = n->time.slow_ns + n->suspended_ns;
	n->time.wall_us = f->wall_us + f->now_ns / 1000;
	n->engine = engine_init(&n->cfg, &n->time, n->memory, n->memory_bytes);
	n->down = n->paused = false;
}

void fixture_next_key_of_slot(
	const struct fixture *f, unsigned slot, unsigned *i, char key[FIXTURE_KEY_BYTES])
{
	do {
		(void)snprintf(key, FIXTURE_KEY_BYTES, "k%u", (*i)++);
	} while (hash_slot(hash_bytes(bytes_str(key)), f->node[1].cfg.slots) != slot);
}

void fixture_key_of_slot(const struct fixture *f, unsigned slot, char key[FIXTURE_KEY_BYTES])
{
	unsigned i = 0;
	fixture_next_key_of_slot(f, slot, &i, key);
}

void fixture_one_slot(struct engine_config *cfg)
{
	cfg->slots = 1;
}

void fixture_short_attempts(struct engine_config *cfg)
{
	cfg->attempt_ms = 100;
	cfg->op_timeout_ms = 400;
}

void fixture_quick_slot(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	fixture_short_attempts(cfg);
}

static struct fixture *start(unsigned n, unsigned masters, uint64_t masters_epoch,
	void (*change)(struct engine_config *cfg))
{
	struct fixture *f = calloc(1, sizeof *f);
	assert_non_null(f);
	f->n = n;
	f->now_ns = 1000 * NS_PER_MS;
	f->next_tag = 1;
	f->wall_us = UINT64_C(1800000000000000);
	for (unsigned id = 1; id <= n; id++) {
		struct engine_config *c = &f->node[id].cfg;
		*c = (struct engine_config){.self = (uint8_t)id,
			.n_masters = (uint8_t)masters,
			.masters_epoch = masters_epoch,
			.slots = 64,
			.threads = 1,
			.max_lease_ms = 60000,
			.attempt_ms = 1000,
			.drift_ppm = 1000,
			.op_timeout_ms = 2000,
			.max_leases = 4096,
			.max_ops = 1024,
			.max_waiters_per_key = 512,
			.cid = 0x1000 + id,
			.seed = id,
			.ceiling_n = BALLOT_MAX};
		for (unsigned k = 0; k < n; k++)
			c->masters[k] = (uint8_t)(k + 1);
		if (change != NULL)
			change(c);
		start_node(f, id);
		fixture_activate(f, id, 0);
	}
	for (unsigned a = 1; a <= n; a++)
		for (unsigned b = a + 1; b <= n; b++)
			fixture_link(f, a, b, true);
	return f;
}

struct fixture *fixture_new(unsigned n, void (*change)(struct engine_config *cfg))
{
	return start(n, n, 0, change);
}

struct fixture *fixture_new_masters(
	unsigned n, unsigned masters, void (*change)(struct engine_config *cfg))
{
	return start(n, masters, 1, change);
}

void fixture_free(struct fixture *f)
{
	f->hold = false;
	for (; f->mail_head != f->mail_tail; f->mail_head++) {
		if (f->mail[f->mail_head % MAIL_MAX].used)
			free(f->mail[f->mail_head % MAIL_MAX].bytes);
		f->mail[f->mail_head % MAIL_MAX].used = false;
	}
	for (unsigned id = 1; id <= f->n; id++) {
		if (f->node[id].down)
			continue;
		engine_validate(f->node[id].engine);
		fixture_memory_free(f->node[id].memory, f->node[id].memory_bytes);
	}
	free(f);
}

/* Returns false if mail number @i is gone, or has to wait. */
static bool deliver(struct fixture *f, unsigned i)
{
	struct fixture_mail *m = &f->mail[i % MAIL_MAX];
	if (!m->used || m->delayed || m->due_ns > f->now_ns || f->node[m->to].paused)
		return false;
	struct msg msg;
	size_t used;
	m->used = false;
	if (!f->node[m->to].down && !f->cut[m->from][m->to] && f->node[m->to].moves == m->moves) {
		assert_int_equal(msg_decode(m->bytes, m->len, &msg, &used), 0);
		assert_int_equal(used, m->len);
		f->messages++;
		step(f, m->to,
			&(struct event){
				.type = EV_MSG, .msg = {m->from, &msg, hash_bytes(msg.key)}});
	}
	free(m->bytes);
	while (f->mail_head != f->mail_tail && !f->mail[f->mail_head % MAIL_MAX].used)
		f->mail_head++;
	return true;
}

bool fixture_deliver_one(struct fixture *f)
{
	for (unsigned i = f->mail_head; i != f->mail_tail; i++)
		if (deliver(f, i))
			return true;
	return false;
}

void fixture_settle(struct fixture *f)
{
	if (f->hold)
		return;
	/* One pass is enough: a delivery only adds mail at the tail. */
	for (unsigned i = f->mail_head; i != f->mail_tail; i++)
		deliver(f, i);
}

void fixture_tick(struct fixture *f, unsigned id)
{
	step(f, id, &(struct event){.type = EV_TICK});
}

static void tick_until_idle(struct fixture *f, unsigned id)
{
	struct fixture_node *n = &f->node[id];
	uint64_t wait_ns = 0;
	for (int i = 0; i < 1000 && wait_ns == 0; i++) {
		fixture_tick(f, id);
		wait_ns = engine_wait_ns(n->engine, &n->time);
	}
	n->idle_until_ns = wait_ns < UINT64_MAX - f->now_ns ? f->now_ns + wait_ns : UINT64_MAX;
}

/* An engine gets a tick after an event, and at the time that it has named. It also gets one in the
 * first and the last millisecond: the test may have changed it, and may look at it. */
void fixture_run_ms(struct fixture *f, uint64_t ms)
{
	for (uint64_t i = 0; i < ms; i++) {
		f->now_ns += NS_PER_MS;
		for (unsigned id = 1; id <= f->n; id++) {
			const struct fixture_node *n = &f->node[id];
			bool is_due = i == 0 || i == ms - 1 || f->now_ns >= n->idle_until_ns;
			if (is_due && !n->down && !n->paused)
				tick_until_idle(f, id);
		}
		fixture_settle(f);
	}
}

void fixture_crash(struct fixture *f, unsigned id)
{
	for (unsigned k = 1; k <= f->n; k++)
		if (k != id && !f->node[k].down)
			fixture_link(f, id, k, false);
	f->node[id].down = true;
	/* What is under way to the dead incarnation reaches no later one (protocol.md 2.4). */
	for (unsigned i = f->mail_head; i != f->mail_tail; i++) {
		struct fixture_mail *m = &f->mail[i % MAIL_MAX];
		if (!m->used || m->to != id)
			continue;
		free(m->bytes);
		m->used = false;
	}
	fixture_memory_free(f->node[id].memory, f->node[id].memory_bytes);
	f->node[id].memory = NULL;
}

void fixture_restart(struct fixture *f, unsigned id)
{
	f->node[id].cfg.cid += 0x100;
	f->node[id].cfg.seed += 0x100;
	start_node(f, id);
	for (unsigned k = 1; k <= f->n; k++)
		if (k != id && !f->node[k].down)
			fixture_link(f, id, k, true);
}

void fixture_activate(struct fixture *f, unsigned id, uint64_t floor_n)
{
	step(f, id, &(struct event){.type = EV_STATUS, .status = {NODE_ACTIVE, floor_n}});
}

static void come_back(struct fixture *f, unsigned id)
{
	const struct engine_config *c = &f->node[id].cfg;
	fixture_restart(f, id);
	fixture_run_ms(f, engine_restart_wait_ns(c->attempt_ms, c->drift_ppm) / NS_PER_MS + 1);
	fixture_status(f, id, NODE_RESYNC);
}

void fixture_resync(struct fixture *f, unsigned id)
{
	fixture_crash(f, id);
	come_back(f, id);
}

bool fixture_is_active(const struct fixture *f, unsigned id)
{
	struct engine_stats s = fixture_stats(f, id);
	return s.slots_voting == s.slots && !s.healing;
}

void fixture_reboot(struct fixture *f, unsigned id)
{
	fixture_crash(f, id);
	f->node[id].booted_ns = f->now_ns;
	come_back(f, id);
}

struct engine_members fixture_members(const struct fixture *f, unsigned id)
{
	const struct engine_config *c = &f->node[id].cfg;
	struct engine_members m = {.masters_epoch = c->masters_epoch,
		.n_masters = c->n_masters,
		.joined = c->joined,
		.departed = c->departed};
	memcpy(m.masters, c->masters, sizeof m.masters);
	return m;
}

struct engine_members fixture_next(const struct engine_members *m, uint8_t joined, uint8_t departed)
{
	struct engine_members next = {
		.masters_epoch = m->masters_epoch + 1, .joined = joined, .departed = departed};
	for (unsigned node = 1; node <= NODES_MAX; node++) {
		bool is_one = node == joined;
		for (unsigned i = 0; i < m->n_masters; i++)
			is_one = is_one || (m->masters[i] == node && node != departed);
		if (is_one)
			next.masters[next.n_masters++] = (uint8_t)node;
	}
	return next;
}

static bool all_in_sync(const struct fixture *f, const struct engine_members *m)
{
	for (unsigned i = 0; i < m->n_masters; i++)
		if (!f->node[m->masters[i]].down &&
			fixture_stats(f, m->masters[i]).synced_epoch != m->masters_epoch)
			return false;
	return true;
}

void fixture_until_in_sync(struct fixture *f, const struct engine_members *m)
{
	for (unsigned i = 0; i < 5000 && !all_in_sync(f, m); i++)
		fixture_run_ms(f, 1);
	assert_true(all_in_sync(f, m));
}

void fixture_config(struct fixture *f, unsigned id, const struct engine_members *m)
{
	struct engine_config *c = &f->node[id].cfg;
	c->n_masters = m->n_masters;
	memcpy(c->masters, m->masters, sizeof c->masters);
	c->masters_epoch = m->masters_epoch;
	c->joined = m->joined;
	c->departed = m->departed;
	c->replica = m->replica;
	for (unsigned k = 1; k <= f->n; k++)
		if (k != id && !f->node[k].down && f->node[k].moves == f->node[id].moves)
			fixture_link(f, id, k, false);
	f->node[id].moves++;
	step(f, id, &(struct event){.type = EV_CONFIG, .members = *m});
	for (unsigned k = 1; k <= f->n; k++)
		if (k != id && !f->node[k].down && f->node[k].moves == f->node[id].moves)
			fixture_link(f, id, k, true);
}

void fixture_move(struct fixture *f, unsigned id, const struct engine_members *m)
{
	/* Nobody has moved as often as this node, so no link is touched. */
	for (unsigned k = 1; k <= f->n; k++)
		f->node[k].moves = k == id ? 0 : 99;
	fixture_config(f, id, m);
	for (unsigned k = 1; k <= f->n; k++)
		f->node[k].moves = 1;
}

void fixture_config_all(struct fixture *f, const struct engine_members *m)
{
	for (unsigned id = 1; id <= f->n; id++)
		if (!f->node[id].down)
			fixture_config(f, id, m);
	if (m->joined != 0 && !f->node[m->joined].down)
		fixture_status(f, m->joined, NODE_RESYNC);
}

void fixture_change_masters(
	struct fixture *f, struct engine_members *m, uint8_t joined, uint8_t departed)
{
	*m = fixture_next(m, joined, departed);
	fixture_config_all(f, m);
	fixture_until_in_sync(f, m);
}

void fixture_settled(struct fixture *f, unsigned id)
{
	step(f, id, &(struct event){.type = EV_SETTLED});
}

void fixture_tell_to_stop(struct fixture *f, unsigned id)
{
	step(f, id, &(struct event){.type = EV_STOP});
}

uint64_t fixture_linger_ns(const struct fixture *f, unsigned id)
{
	return engine_linger_ns(f->node[id].engine, &f->node[id].time);
}

void fixture_missed(struct fixture *f, unsigned id)
{
	step(f, id, &(struct event){.type = EV_MISSED});
	fixture_settle(f);
}

void fixture_cut(struct fixture *f, unsigned a, unsigned b, bool cut)
{
	f->cut[a][b] = f->cut[b][a] = cut;
}

void fixture_link(struct fixture *f, unsigned a, unsigned b, bool up)
{
	step(f, a, &(struct event){.type = EV_LINK, .link = {(uint8_t)b, up}});
	step(f, b, &(struct event){.type = EV_LINK, .link = {(uint8_t)a, up}});
}

void fixture_move_apart(struct fixture *f, unsigned way_ms)
{
	for (unsigned from = 1; from <= f->n; from++)
		for (unsigned to = 1; to <= f->n; to++)
			f->way_ms[from][to] = way_ms;
	for (unsigned i = 0; i < 30; i++) {
		for (unsigned id = 1; id <= f->n; id++) {
			const char key[] = {(char)('0' + id), '\0'};
			(void)fixture_lock(f, id, key, "v", 4 * way_ms);
		}
		fixture_run_ms(f, UINT64_C(6) * way_ms);
	}
}

void fixture_sever(struct fixture *f, unsigned a, unsigned b)
{
	fixture_cut(f, a, b, true);
	fixture_link(f, a, b, false);
}

void fixture_pause(struct fixture *f, unsigned id, bool paused)
{
	f->node[id].paused = paused;
}

static void add_rule(
	struct fixture *f, unsigned from, unsigned to, enum msg_type type, bool reply, bool delay)
{
	assert_true(f->n_rules < RULES_MAX);
	f->rules[f->n_rules++] =
		(struct fixture_rule){(uint8_t)from, (uint8_t)to, (uint8_t)type, reply, delay};
}

void fixture_lose(struct fixture *f, unsigned from, unsigned to, enum msg_type type)
{
	add_rule(f, from, to, type, false, false);
}

void fixture_lose_reply(struct fixture *f, unsigned from, unsigned to, enum msg_type type)
{
	add_rule(f, from, to, type, true, false);
}

void fixture_delay(struct fixture *f, unsigned from, unsigned to, enum msg_type type)
{
	add_rule(f, from, to, type, false, true);
}

void fixture_delay_reply(struct fixture *f, unsigned from, unsigned to, enum msg_type type)
{
	add_rule(f, from, to, type, true, true);
}

void fixture_let_go_of(struct fixture *f, enum msg_type type)
{
	for (unsigned i = f->mail_head; i != f->mail_tail; i++) {
		struct fixture_mail *m = &f->mail[i % MAIL_MAX];
		struct msg msg;
		size_t used;
		if (!m->used || !m->delayed)
			continue;
		assert_int_equal(msg_decode(m->bytes, m->len, &msg, &used), 0);
		if (msg.type == type || (msg.type == MSG_REPLY && msg.req_type == type))
			m->delayed = false;
	}
	fixture_settle(f);
}

void fixture_let_go(struct fixture *f)
{
	f->n_rules = 0;
	for (unsigned i = f->mail_head; i != f->mail_tail; i++)
		f->mail[i % MAIL_MAX].delayed = false;
	fixture_settle(f);
}

void fixture_status(struct fixture *f, unsigned id, enum node_status status)
{
	step(f, id, &(struct event){.type = EV_STATUS, .status = {status, 0}});
	fixture_settle(f);
}

void fixture_ceiling(struct fixture *f, unsigned id, uint64_t n)
{
	step(f, id, &(struct event){.type = EV_CEILING, .ceiling_n = n});
	fixture_settle(f);
}

void fixture_cancel(struct fixture *f, unsigned id, uint64_t tag)
{
	step(f, id, &(struct event){.type = EV_CANCEL, .cancel_tag = tag});
	fixture_settle(f);
}

void fixture_end_wait(struct fixture *f, unsigned id, uint64_t tag)
{
	step(f, id, &(struct event){.type = EV_END_WAIT, .wait_tag = tag});
	fixture_run_ms(f, 1);
}

void fixture_taken(struct fixture *f, unsigned id, uint64_t tag)
{
	step(f, id, &(struct event){.type = EV_TAKEN, .taken_tag = tag});
	fixture_settle(f);
}

void fixture_regrant(struct fixture *f, unsigned id, uint64_t tag)
{
	f->results[fixture_result(f, tag) - f->results].r.tag = 0;
	step(f, id, &(struct event){.type = EV_REGRANT, .taken_tag = tag});
	fixture_settle(f);
}

void fixture_msg(struct fixture *f, unsigned from, unsigned to, struct msg m)
{
	if (m.type != MSG_REPLY) /* a reply has no key */
		m.slot = hash_slot(hash_bytes(m.key), f->node[to].cfg.slots);
	post(f, from, to, &m);
	fixture_settle(f);
}

void fixture_promise_to_rival(struct fixture *f, unsigned id, const char *key)
{
	enum { AHEAD_N = 100, RIVAL_CID = 77 };
	const uint64_t until_2020_us = UINT64_C(1577836800000000);
	struct version b = {
		.n = f->wall_us - until_2020_us + f->now_ns / 1000 + AHEAD_N, .cid = RIVAL_CID};
	fixture_msg(f, id % f->n + 1, id,
		(struct msg){.type = MSG_PREPARE, .key = bytes_str(key), .b = b});
}

struct engine_stats fixture_stats(const struct fixture *f, unsigned id)
{
	struct engine_stats s;
	engine_stats(f->node[id].engine, &s);
	return s;
}

uint64_t fixture_op(struct fixture *f, unsigned id, struct op_request r)
{
	r.tag = f->next_tag++;
	r.hash = hash_bytes(r.key);
	r.asked_fast_ns = f->now_ns - f->node[id].booted_ns;
	if (r.client.len == 0)
		r.client = bytes_str("tester");
	step(f, id, &(struct event){.type = EV_OP, .op = r});
	fixture_settle(f);
	return r.tag;
}

uint64_t fixture_lock(
	struct fixture *f, unsigned id, const char *key, const char *value, uint32_t ttl_ms)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str(key),
			.value = bytes_str(value),
			.ttl_ms = ttl_ms,
			.has_ttl = true});
}

uint64_t fixture_lock_wait(struct fixture *f, unsigned id, const char *key, const char *value,
	uint32_t ttl_ms, uint64_t wait_ms)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str(key),
			.value = bytes_str(value),
			.ttl_ms = ttl_ms,
			.has_ttl = true,
			.wait = true,
			.wait_ms = wait_ms});
}

enum outcome fixture_lock_at_last(
	struct fixture *f, unsigned id, const char *key, const char *value, uint32_t ttl_ms)
{
	uint64_t tag = fixture_lock(f, id, key, value, ttl_ms);
	fixture_run_ms(f, f->node[id].cfg.op_timeout_ms + 1);
	return fixture_outcome(f, tag);
}

enum outcome fixture_await(struct fixture *f, uint64_t tag)
{
	for (unsigned ms = 0; ms < 5000 && fixture_result(f, tag) == NULL; ms++)
		fixture_run_ms(f, 1);
	return fixture_reply(f, tag)->outcome;
}

uint64_t fixture_lock_idempotent(struct fixture *f, unsigned id, const char *key, const char *value,
	uint32_t ttl_ms, uint64_t wait_ms)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str(key),
			.value = bytes_str(value),
			.ttl_ms = ttl_ms,
			.has_ttl = true,
			.idempotent = true,
			.wait = wait_ms != 0,
			.wait_ms = wait_ms});
}

void fixture_lock_ok(
	struct fixture *f, unsigned id, const char *key, const char *value, uint32_t ttl_ms)
{
	assert_int_equal(fixture_outcome(f, fixture_lock(f, id, key, value, ttl_ms)), OUT_OK);
}

void fixture_lock_missed_by(struct fixture *f, unsigned id, unsigned absent, const char *key,
	const char *value, uint32_t ttl_ms)
{
	fixture_lose(f, id, absent, MSG_TRYLOCK);
	fixture_lose(f, id, absent, MSG_CONFIRM);
	fixture_lock_ok(f, id, key, value, ttl_ms);
	fixture_let_go(f);
}

uint64_t fixture_release(struct fixture *f, unsigned id, const char *key, const char *value)
{
	return fixture_op(f, id,
		(struct op_request){
			.kind = OP_RELEASE, .key = bytes_str(key), .value = bytes_str(value)});
}

uint64_t fixture_extend(
	struct fixture *f, unsigned id, const char *key, const char *value, uint32_t ttl_ms)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_EXTEND,
			.key = bytes_str(key),
			.value = bytes_str(value),
			.ttl_ms = ttl_ms,
			.has_ttl = true});
}

uint64_t fixture_update(
	struct fixture *f, unsigned id, const char *key, const char *value, const char *new_value)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_UPDATE,
			.key = bytes_str(key),
			.value = bytes_str(value),
			.new_value = bytes_str(new_value)});
}

uint64_t fixture_read(struct fixture *f, unsigned id, const char *key, bool quorum)
{
	return fixture_op(f, id,
		(struct op_request){
			.kind = quorum ? OP_READ_QUORUM : OP_READ, .key = bytes_str(key)});
}

const struct fixture_result *fixture_result(const struct fixture *f, uint64_t tag)
{
	for (unsigned i = 0; i < f->n_results; i++)
		if (f->results[i].r.tag == tag)
			return &f->results[i];
	return NULL;
}

const struct result *fixture_reply(const struct fixture *f, uint64_t tag)
{
	const struct fixture_result *r = fixture_result(f, tag);
	assert_non_null(r);
	return &r->r;
}

bool fixture_is_ok(const struct fixture *f, uint64_t tag)
{
	const struct fixture_result *r = fixture_result(f, tag);
	return r != NULL && r->r.outcome == OUT_OK;
}

enum outcome fixture_outcome(struct fixture *f, uint64_t tag)
{
	fixture_settle(f);
	/* Rivals back off for moments. */
	for (unsigned ms = 0; ms < 100 && fixture_result(f, tag) == NULL; ms++)
		fixture_run_ms(f, 1);
	const struct fixture_result *r = fixture_result(f, tag);
	assert_non_null(r);
	return r->r.outcome;
}

void fixture_assert_copy(struct fixture *f, unsigned id, const char *key, const char *value)
{
	uint64_t tag = fixture_read(f, id, key, false);
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	assert_string_equal(fixture_result(f, tag)->value, value);
}
