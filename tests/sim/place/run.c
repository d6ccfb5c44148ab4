/* The cluster of a scenario, and one run after another on it. */
#include "place.h"

#include "snapshot.h"

#include <stdlib.h>
#include <unistd.h>

enum { BOOT_MS = 60, LOOK_EVENTS = 32 /* take some times as long as a fingerprint */ };

struct run run;
static struct world *world;
static struct options options = {.runs = 1, .trace_lines = 4000};

[[noreturn]] void check_fail(const char *condition, const char *file, int line)
{
	if (world == NULL || run.start == 0) {
		(void)fprintf(stderr, "place: check %s, %s:%d\n", condition, file, line);
		_exit(RUN_CRASHED);
	}
	violation(world, RUN_CRASHED, "check %s, %s:%d", condition, file, line);
	longjmp(run.failed_check, 1);
}

static const struct schedule hooks = {.message = fault_message,
	.letter = fault_letter,
	.stepped = fault_stepped,
	.agreed = fault_agreed,
	.too_old = rest_too_old,
	.wake = script_wake,
	.operate = script_operate,
	.clear = snapshot_clear};

/* Clocks differ by as much as they may, all the time, so that no fault has to be spent on them:
 * masters run fast, but for those that the scenario calls slow, and clients run slow. BOOTTIME is
 * slewed, one way here and the other there. */
static void set_clocks(struct world *w, const struct scenario *s)
{
	int rho = w->swarm.drift_ppm;
	for (unsigned id = 1; id <= w->nodes; id++) {
		struct node *n = &w->node[id];
		bool slow = s->slow_nodes >> id & 1;
		int raw = slow ? -rho : rho, slew = slow ? -50000 : 50000;
		int boot = s->unslewed ? raw : raw + slew;
		clock_set_rate(&n->slow, w->now, boot < raw ? boot : raw);
		clock_set_rate(&n->fast, w->now, boot > raw ? boot : raw);
		clock_set_rate(&n->mclk, w->now, boot);
	}
	for (unsigned i = 0; i < w->clients; i++)
		clock_set_rate(&w->client[i].clock, w->now, -rho);
}

/* How many masters a search adds to those of the scenario. The only master stays alone. */
static unsigned added_masters(const struct scenario *s, unsigned masters)
{
	unsigned known = scenario_masters(s);
	return known > 1 && masters > known ? masters - known : 0;
}

unsigned scenario_nodes(const struct scenario *s, unsigned masters)
{
	unsigned known = scenario_masters(s);
	return (s->nodes > known ? s->nodes : known) + added_masters(s, masters);
}

/* The scenario numbers its nodes from 1 on, masters first. Masters that it does not know of come
 * after them. */
static void choose_masters(struct world *w, const struct scenario *s, unsigned masters)
{
	unsigned known = scenario_masters(s), nodes = scenario_nodes(s, known);
	w->n = known + added_masters(s, masters);
	w->nodes = scenario_nodes(s, masters);
	CHECK(w->nodes <= NODES_MAX);
	for (unsigned i = 0; i < w->n; i++)
		w->master[i] = (uint8_t)(i < known ? i + 1 : nodes + i - known + 1);
}

static void configure(struct world *w, const struct scenario *s)
{
	w->swarm = (struct swarm){.delay_ns = s->delay_ms != 0 ? s->delay_ms * MS : MS,
		.jitter_ns = 1,
		.think_ns = 100000,
		.files = true,
		.quick_starts = true,
		.by_options = s->by_options && s->older == 0, /* protocol.md 4 */
		.move_ns = 1,
		.old_stream_ppm = s->last_words ? 1000000 : 0,
		.upgrade_ppm = s->upgraded ? 1000000 : 0,
		.writers = CLIENTS_MAX,
		.back_ppm = script_traits(s).undoes ? 1000000 : 0,
		.drift_ppm = 1000};
	for (unsigned k = 0; k < w->keys; k++) {
		w->key[k].name[0] = 'k';
		w->key[k].name[1] = (uint8_t)k;
		w->key[k].hash = hash_bytes(bytes_of(w->key[k].name, 2));
	}
	uint32_t attempt_ms = s->attempt_ms != 0 ? s->attempt_ms : SHORT_ATTEMPT_MS;
	for (unsigned id = 1; id <= w->nodes; id++) {
		struct node *n = &w->node[id];
		n->cfg = (struct engine_config){.self = (uint8_t)id,
			.n_masters = (uint8_t)w->n,
			.slots = s->slots != 0 ? s->slots : 1,
			.threads = 1,
			.max_lease_ms = s->max_lease_ms != 0 ? s->max_lease_ms : 400,
			.attempt_ms = attempt_ms,
			.drift_ppm = 1000,
			.op_timeout_ms = 2 * attempt_ms,
			.max_leases = id == s->small ? 1 : 16,
			.max_ops = 16,
			.max_waiters_per_key = 12,
			.tomb_buckets = 1};
		memcpy(n->cfg.masters, w->master, w->n);
		n->memory_bytes = engine_memory_bytes(&n->cfg);
		if (s->older != 0 && release_first->engine.memory_bytes(&n->cfg) > n->memory_bytes)
			n->memory_bytes = release_first->engine.memory_bytes(&n->cfg);
		n->memory = snapshot_alloc(n->memory_bytes);
		if (w->churn)
			n->members = snapshot_alloc(members_bytes());
		n->wall_skew_us = s->behind_s[id] * INT64_C(-1000000);
	}
}

void run_build(const struct scenario *s, unsigned masters, bool trace)
{
	struct world *w = world = snapshot_alloc(sizeof *world);
	options.trace = trace;
	schedule = &hooks;
	run.scenario = s;
	w->opt = &options;
	prng_seed(&w->rng, 1);
	w->now = 1000 * MS;
	w->churn = s->membership;
	w->older = s->older;
	w->copies = script_traits(s).replicas;
	w->keys = script_traits(s).keys;
	CHECK(w->keys <= KEYS_MAX);
	w->clients = CLIENTS_MAX;
	choose_masters(w, s, masters);
	configure(w, s);
	net_init(w);
	epochs_first(w);
	change_init(w);
	for (unsigned id = 1; id <= w->nodes; id++)
		node_first_boot(w, id);
	for (unsigned a = 1; a <= w->nodes; a++)
		for (unsigned b = a + 1; b <= w->nodes; b++)
			net_link(w, a, b, true);
	clients_init(w);
	faults_start(w);
	set_clocks(w, s);
	for (unsigned id = 1; id <= w->nodes; id++)
		w->node[id].wall_skew_us = s->behind_s[id] * INT64_C(-1000000);
	world_run(w, w->now + BOOT_MS * MS, UINT64_MAX);
	for (unsigned i = 0; i < w->n; i++)
		CHECK(w->node[w->master[i]].restart.status == NODE_ACTIVE);
	trunk_build();
	snapshot_take();
}

static void begin(struct world *w, const struct plan *p)
{
	const struct scenario *s = run.scenario;
	memset(&run, 0, offsetof(struct run, point));
	run.scenario = s;
	run.traits = script_traits(s);
	run.plan = p;
	run.start = w->now;
	run.crowded = s->older != 0;
	for (unsigned i = 0; i < w->n; i++)
		run.masters[OPERATOR] |= (uint16_t)(1u << w->master[i]);
	run.masters[OPERATOR_2] = run.masters[OPERATOR];
	if (s->full != 0)
		fault_fill_disk(&w->node[s->full]);
	script_begin(w);
}

void run_begin(const struct plan *p)
{
	snapshot_restore();
	begin(world, p);
}

/* When the run looks next whether its state is known. All runs look at the same moments; a branch
 * the more seldom, the longer ago its fault struck. */
static uint64_t next_look(const struct world *w)
{
	uint64_t step = run.is_trunk ? MS : 2 * MS;
	while (!run.is_trunk && 2 * step < w->now - run.struck_at)
		step *= 2;
	uint64_t next = w->items > 0 && world_next_at(w) > w->now ? world_next_at(w) : w->now + 1;
	return (next + step - 1) / step * step;
}

/* Runs merge most often right after their fault. A trunk saves many runs when it does. */
static bool look_pays(const struct world *w, uint64_t events)
{
	bool eager = run.is_trunk || w->now <= run.struck_at + 4 * MS;
	return events >= (eager ? 1 : LOOK_EVENTS);
}

/* False: it has come to a state from which another run has gone on. */
static bool run_script(struct world *w)
{
	uint64_t end = run.start + run.scenario->ms * MS, looked = 0;
	while (!w->over && w->now < end) {
		uint64_t look = next_look(w);
		world_run(w, look < end ? look : end, UINT64_MAX);
		if (!run.may_merge || run.struck < run.plan->n || w->over)
			continue;
		if (w->now == end)
			return !seen_at_end(w);
		if (!look_pays(w, w->events - looked))
			continue;
		if (seen_before(w))
			return false;
		looked = w->events;
	}
	return true;
}

enum verdict_of_run run_to_end(void)
{
	struct world *w = world;
	if (setjmp(run.failed_check) == 0) {
		run.merged = !run_script(w);
		if (run.merged)
			return RUN_OK;
		if (!w->over && run.plan->n == 0 && run.refused && !run.scenario->varied &&
			run.scenario->older == 0)
			violation(w, RUN_STUCK,
				"refused: nothing went wrong, and a client waited in vain");
		if (!w->over)
			ends_check(w);
		CHECK(!w->history.closed); /* full: the judges would miss the rest */
		w->history.closed = true;
		if (!w->over)
			linear_check(w);
	}
	return w->verdict;
}

enum verdict_of_run run_plan(const struct plan *p)
{
	run_begin(p);
	return run_to_end();
}

uint64_t run_events(void)
{
	return world->events;
}

uint64_t run_hash(void)
{
	return world->hash;
}

void run_print_trace(void)
{
	if (world->verdict != RUN_OK)
		return; /* it has been printed with the violation */
	world->over = false;
	violation(world, RUN_OK, "(no violation)");
}
