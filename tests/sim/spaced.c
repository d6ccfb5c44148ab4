/* One fault at a time, and quiet in between, while old leases still run: who holds a lock can
 * extend it, who waits is served soon, and a free key can be locked. */
#include "sim.h"

#include <inttypes.h>

enum { TRIES = 8, FAULTS_IN_A_ROW = 3 };

enum spaced_fault { CUT_OFF, CRASHED, RESTARTED, STOOD_STILL, CHANGED, UPGRADED };
static const char *const names[] = {"a master was cut off", "a master crashed",
	"a master was restarted", "a master stood still", "the masters changed",
	"a node was upgraded"};

/* What all steps work on. */
struct spaced {
	struct world *w;
	unsigned key, node; /* the clients' node, which no fault strikes */
	unsigned holder;    /* client */
	uint64_t round_ns;
};

static uint64_t attempt_ns(const struct world *w)
{
	return w->node[1].cfg.attempt_ms * MS;
}

static void run_until_idle(struct world *w, unsigned client)
{
	while (!w->over && w->client[client].call < CALLS_MAX)
		run_for(w, MS);
}

/* The steps end when the lock is lost, which is the holder's fault only if it has asked too late.
 */
static bool holds(const struct spaced *s)
{
	const struct client *c = &s->w->client[s->holder];
	if (!s->w->over && client_has_lapsed(s->w, c))
		violation(s->w, RUN_STUCK,
			"extend: token %" PRIu64
			" of key %u has run out over an EXTEND: outcome %u",
			c->token, s->key, c->outcome);
	return !s->w->over && client_believes(s->w, c);
}

/* Nobody holds the key: a client gets it within a second. */
static void must_lock(const struct spaced *s, unsigned client, const char *when)
{
	struct world *w = s->w;
	const struct client *c = &w->client[client];
	uint64_t until = w->now + SEC + s->round_ns;
	do {
		probe_lock(w, client, s->node, s->key, 0, probe_longest_ms(w));
		run_until_idle(w, client);
		run_for(w, 5 * MS);
	} while (!w->over && c->outcome != OUT_OK && w->now < until);
	if (!w->over && c->outcome != OUT_OK)
		violation(w, RUN_STUCK,
			"blocked: key %u is free and cannot be locked %s: outcome %u", s->key, when,
			c->outcome);
}

/* The holder extends again and again for so long: a master that has missed its lock lets go of an
 * old copy after one EXTEND, and fetches the lock after the next. */
static void extend_for(const struct spaced *s, uint64_t ns)
{
	struct world *w = s->w;
	uint64_t until = w->now + ns, third = probe_longest_ms(w) * MS / 3;
	while (holds(s) && w->now < until) {
		probe_extend(w, s->holder, s->node, s->key);
		run_until_idle(w, s->holder);
		run_for(w, third < attempt_ns(w) ? third : attempt_ns(w));
	}
}

bool spaced_masters_work(const struct world *w)
{
	for (unsigned id = 1; id <= w->nodes; id++) {
		const struct node *n = &w->node[id];
		bool works = n->up && n->restart.status == NODE_ACTIVE && n->paused_until <= w->now;
		if (is_master(w, id) && !works)
			return false;
	}
	return true;
}

/* What a fault has left is repaired within some attempts after the masters work again, and after
 * the next EXTEND, which tells a master of a lock that it has missed. */
static void let_repair(const struct spaced *s)
{
	while (holds(s) && !spaced_masters_work(s->w))
		extend_for(s, MS);
	extend_for(s, 6 * attempt_ns(s->w) + s->round_ns);
}

static void must_extend(const struct spaced *s, enum spaced_fault fault)
{
	struct world *w = s->w;
	const struct client *c = &w->client[s->holder];
	unsigned tries = 0;
	for (; holds(s) && tries < TRIES; tries++) {
		probe_extend(w, s->holder, s->node, s->key);
		run_until_idle(w, s->holder);
		if (w->over || c->outcome == OUT_OK)
			return;
		run_for(w, 5 * MS);
	}
	if (!w->over && tries > 2)
		violation(w, RUN_STUCK,
			"extend: token %" PRIu64
			" of key %u cannot be extended after %s: outcome %u",
			c->token, s->key, names[fault], c->outcome);
}

static unsigned another_master(const struct spaced *s)
{
	struct world *w = s->w;
	unsigned i = (unsigned)below(w, w->n);
	return w->master[i] != s->node ? w->master[i] : w->master[(i + 1) % w->n];
}

static void cut(const struct spaced *s, unsigned id, bool off)
{
	for (unsigned o = 1; o <= s->w->nodes; o++)
		s->w->cut[id][o] = s->w->cut[o][id] = off;
}

/* One master joins, or one leaves; the holder extends meanwhile. */
static void change_masters(const struct spaced *s)
{
	struct world *w = s->w;
	uint16_t masters = w->node[s->node].config.masters, all = (uint16_t)((2u << w->nodes) - 2);
	uint16_t spare = all & (uint16_t)~masters;
	unsigned leaves = another_master(s);
	if (count_bits(masters) > 3)
		masters &= (uint16_t)~(1u << leaves);
	else if (spare != 0)
		masters |= (uint16_t)(1u << change_pick(w, spare));
	struct members_target t = change_target(masters, 0, false);
	if (!change_ask(w, s->node, &t))
		return;
	while (holds(s) && w->node[s->node].asked)
		extend_for(s, 10 * MS);
	w->n = t.n_masters;
	memcpy(w->master, t.masters, t.n_masters);
}

static enum spaced_fault strike(const struct spaced *s)
{
	struct world *w = s->w;
	unsigned id = another_master(s);
	enum spaced_fault fault = (enum spaced_fault)(CRASHED + below(w, w->churn ? 4 : 3));
	TRACE(w, "*** %s: %u", names[fault], id);
	if (fault == CHANGED)
		change_masters(s);
	else if (fault == STOOD_STILL)
		w->node[id].paused_until = w->now + 2 * attempt_ns(w);
	else if (fault == RESTARTED)
		node_stop(w, id);
	else
		node_crash(w, id);
	return fault;
}

/* The next client takes the lock while a master hears of nothing, and then one fault follows
 * another. */
static void check_holder(struct spaced *s)
{
	struct world *w = s->w;
	unsigned away = another_master(s);
	must_lock(s, 0, "after all faults");
	TRACE(w, "*** %s: %u", names[CUT_OFF], away);
	cut(s, away, !w->shard_level);
	probe_release(w, 0, s->node, s->key);
	run_until_idle(w, 0);
	bool released = w->client[0].outcome == OUT_OK;
	if (released)
		must_lock(s, 1, "while a master is cut off");
	cut(s, away, false);
	if (!released)
		return; /* a ceiling is being raised: without that master there is no majority */
	s->holder = 1;
	let_repair(s);
	for (unsigned i = 0; i < FAULTS_IN_A_ROW && holds(s); i++) {
		enum spaced_fault fault = strike(s);
		must_extend(s, fault);
		let_repair(s);
		must_extend(s, fault);
	}
}

/* The holder writes while a master hears of nothing. Afterwards no master shows the old value. */
static void check_write(const struct spaced *s)
{
	struct world *w = s->w;
	const struct client *c = &w->client[s->holder];
	unsigned away = another_master(s);
	struct call *call = probe_ask(w, s->holder, s->node, OP_UPDATE, s->key);
	if (call == NULL)
		return;
	TRACE(w, "*** %s: %u", names[CUT_OFF], away);
	cut(s, away, true);
	call->new_value = client_new_value(w, call->value);
	call_send(w, call);
	run_until_idle(w, s->holder);
	cut(s, away, false);
	bool written = c->outcome == OUT_OK;
	let_repair(s);
	for (unsigned i = 0; written && i < w->n && holds(s); i++) {
		const struct lease *l = lease_of(w, w->master[i], s->key);
		if (l != NULL && lease_is_visible(l) && get_u32(lease_value(l).p) != c->value)
			violation(w, RUN_STUCK, "outdated: master %u keeps an old value of key %u",
				w->master[i], s->key);
	}
}

/* A node whose host has died is missed when it has been silent for a while. */
static bool death_is_known(const struct world *w)
{
	for (unsigned id = 1; id <= w->nodes; id++)
		for (unsigned o = 1; o <= w->nodes; o++)
			if (w->node[id].up && !w->node[o].up && w->node[id].linked[o] != 0)
				return false;
	return true;
}

/* A fault strikes while a client waits; then the holder gives the lock up. */
static void check_waiter(struct spaced *s)
{
	struct world *w = s->w;
	const struct client *c = &w->client[2];
	probe_lock(w, 2, s->node, s->key, 20000, probe_longest_ms(w));
	run_for(w, s->round_ns);
	enum spaced_fault fault = holds(s) ? strike(s) : CUT_OFF;
	if (!holds(s))
		return;
	do
		extend_for(s, 4 * attempt_ns(w));
	while (holds(s) && !death_is_known(w));
	if (!holds(s))
		return;
	probe_release(w, s->holder, s->node, s->key);
	run_until_idle(w, s->holder);
	if (w->over || w->client[s->holder].outcome != OUT_OK)
		return;
	uint64_t until = w->now + 200 * MS + s->round_ns;
	while (!w->over && c->outcome != OUT_OK && w->now < until)
		run_for(w, MS);
	if (!w->over && c->outcome != OUT_OK)
		violation(w, RUN_STUCK, "waiter: key %u is free and client 2 waits, after %s",
			s->key, names[fault]);
	s->holder = 2;
}

/* As the manual says: stop the node, start it with the new program, wait until it is active. */
static void upgrade(struct spaced *s, unsigned id)
{
	struct world *w = s->w;
	TRACE(w, "*** %s: %u", names[UPGRADED], id);
	s->node = w->master[w->master[0] == id];
	w->older &= (uint16_t)~(1U << id);
	node_stop(w, id);
	uint64_t until = w->now + 4 * (probe_longest_ms(w) * MS + 5 * attempt_ns(w)) + 5 * SEC;
	while (!w->over && (!w->node[id].up || !spaced_masters_work(w))) {
		if (w->now > until)
			violation(w, RUN_STUCK, "upgrade: node %u never becomes active", id);
		extend_for(s, MS);
		run_for(w, MS);
	}
	must_extend(s, UPGRADED);
}

static bool all_masters_hold(const struct spaced *s)
{
	for (unsigned i = 0; i < s->w->n; i++) {
		const struct lease *l = lease_of(s->w, s->w->master[i], s->key);
		if (l == NULL || !lease_is_visible(l))
			return false;
	}
	return true;
}

/* What heartbeats do between real nodes. Without them a ballot may be one that a master has sealed.
 */
static void tell_ballots(const struct spaced *s)
{
	const struct node *to = &s->w->node[s->node];
	for (unsigned id = 1; id <= s->w->nodes; id++) {
		const struct node *from = &s->w->node[id];
		to->release->engine.hlc_merge(to->engine, from->release->engine.hlc(from->engine));
	}
}

/* A master misses a lock while it raises its ceiling. And the first release does not linger until
 * that is repaired (protocol.md 4). */
static void lock_at_all_masters(const struct spaced *s)
{
	struct world *w = s->w;
	for (unsigned tries = 0; tries < TRIES && !w->over; tries++) {
		tell_ballots(s);
		must_lock(s, s->holder, "before the upgrade");
		run_for(w, 2 * (w->swarm.delay_ns + w->swarm.jitter_ns));
		if (w->over || all_masters_hold(s))
			return;
		run_for(w, probe_longest_ms(w) * MS * 5 / 4 + 4 * attempt_ns(w));
	}
	violation(w, RUN_STUCK, "upgrade: key %u never gets the votes of all masters", s->key);
}

void spaced_upgrade(struct world *w, uint64_t round_ns)
{
	struct spaced s = {.w = w, .node = w->master[0], .round_ns = round_ns};
	uint64_t lease_ns = probe_longest_ms(w) * MS;
	lock_at_all_masters(&s);
	for (unsigned id = 1; id <= w->nodes && !w->over; id++)
		if (node_is_older(&w->node[id]))
			upgrade(&s, id);
	if (!w->over && !holds(&s) && w->n >= 3)
		violation(w, RUN_STUCK, "upgrade: a holder that extends has lost key %u", s.key);
	run_for(w, lease_ns * 5 / 4 + 4 * attempt_ns(w));
}

void spaced_check(struct world *w, uint64_t round_ns)
{
	struct spaced s = {.w = w,
		.key = (unsigned)below(w, w->keys),
		.node = w->master[below(w, w->n)],
		.round_ns = round_ns};
	if (w->n < 3 || w->clients < 3)
		return;
	check_holder(&s);
	if (holds(&s) && !w->shard_level)
		check_write(&s);
	if (holds(&s))
		check_waiter(&s);
	if (holds(&s)) {
		probe_release(w, s.holder, s.node, s.key);
		run_until_idle(w, s.holder);
		if (!w->over && w->client[s.holder].outcome == OUT_OK)
			must_lock(&s, 0, "after its release");
	}
	for (unsigned i = 0; i < 3; i++)
		run_until_idle(w, i);
	run_for(w, probe_longest_ms(w) * MS * 5 / 4 + 4 * attempt_ns(w));
}
