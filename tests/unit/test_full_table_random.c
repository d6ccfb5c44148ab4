/* Clients lock, write and release until the memory of three masters and a replica is full. A seed
 * draws their requests, the limit and the number of threads; the simulator has no limit of bytes.
 * Danger: what a node has held does not fit into the same limit again, and holders lose their
 * locks. usage: test_full_table_random [RUNS [FIRST-SEED]] */
#include "cluster_fixture.h"
#include "engine/table/table.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"

enum { MASTERS = 3, FOURTH = 4, TTL_MS = 60000, LOCKS_MAX = 4000, REFUSALS = 30 };

struct lock {
	char key[FIXTURE_KEY_BYTES];
	unsigned value_bytes;
};

static unsigned runs = 20, first_seed = 1;
static bool fourth_is_replica;
static struct trial {
	struct prng dice;
	struct fixture *f;
	unsigned seed, max_bytes, threads, longest_value, clients, next_key, n_locks;
	unsigned tight_bytes; /* a limit that just lets in the last lock that has split the index */
	struct lock locks[LOCKS_MAX];
} t;

static unsigned draw(unsigned bound)
{
	return (unsigned)prng_below(&t.dice, bound);
}

#define ONE_OF(all) (all)[draw(sizeof(all) / sizeof(all)[0])]

static const char *value_of(unsigned bytes)
{
	static char longest[VALUE_MAX_BYTES + 1];
	if (longest[0] == 0)
		memset(longest, 'v', VALUE_MAX_BYTES);
	return longest + VALUE_MAX_BYTES - bytes;
}

/* Each engine is the first thread of its node. */
static void drawn_limits(struct engine_config *cfg)
{
	cfg->max_bytes = t.max_bytes;
	cfg->max_leases = LOCKS_MAX;
	cfg->threads = (uint16_t)t.threads;
	cfg->slots = 2 * THREADS_MAX;
	cfg->replica = fourth_is_replica && cfg->self == FOURTH;
	cfg->replica_interval_ms = 100;
}

/* False: there is no room. */
static bool is_done(uint64_t tag)
{
	enum outcome outcome = fixture_await(t.f, tag);
	t.f->n_results = 0;
	if (outcome != OUT_OK && outcome != OUT_LIMIT)
		fail_msg("seed %u: outcome %d", t.seed, outcome);
	return outcome == OUT_OK;
}

static bool lock_another(void)
{
	struct lock *l = &t.locks[t.n_locks];
	char client[CLIENT_NAME_MAX_BYTES];
	assert_true(t.n_locks < LOCKS_MAX);
	fixture_next_key_of_slot(
		t.f, draw(t.f->node[1].cfg.slots) / t.threads * t.threads, &t.next_key, l->key);
	l->value_bytes = 1 + draw(t.longest_value);
	(void)snprintf(client, sizeof client, "a-client-with-a-name:%u", draw(t.clients));
	struct op_request lock = {.kind = OP_LOCK,
		.key = bytes_str(l->key),
		.value = bytes_str(value_of(l->value_bytes)),
		.ttl_ms = TTL_MS,
		.has_ttl = true,
		.client = bytes_str(client)};
	const struct engine *e = t.f->node[1].engine;
	uint64_t segments = e->table.leases.n_segments;
	bool locked = is_done(fixture_op(t.f, 1 + draw(MASTERS), lock));
	if (e->table.leases.n_segments > segments)
		t.tight_bytes = (unsigned)table_bytes(e);
	t.n_locks += locked;
	return locked;
}

/* A longer value that finds no room ends in UNKNOWN, and the holder keeps the old one. */
static void write_one(struct lock *l)
{
	unsigned bytes = 1 + draw(t.longest_value);
	uint64_t tag = fixture_update(
		t.f, 1 + draw(MASTERS), l->key, value_of(l->value_bytes), value_of(bytes));
	if (fixture_await(t.f, tag) == OUT_UNKNOWN && bytes > l->value_bytes)
		return;
	if (is_done(tag))
		l->value_bytes = bytes;
}

static void release_one(struct lock *l)
{
	assert_true(
		is_done(fixture_release(t.f, 1 + draw(MASTERS), l->key, value_of(l->value_bytes))));
	*l = t.locks[--t.n_locks];
}

/* @max_bytes of 0: a drawn limit. */
static void fill(unsigned seed, unsigned max_bytes)
{
	static const unsigned threads[] = {1, 1, 2, 3, 4, 8, 24, THREADS_MAX};
	static const unsigned longest[] = {1, 16, 100, 1000, VALUE_MAX_BYTES};
	static const unsigned clients[] = {1, 30, 1000000}, percent[] = {0, 5, 25};
	t = (struct trial){.seed = seed};
	prng_seed(&t.dice, seed);
	unsigned drawn_bytes = 20000 + draw(100000);
	t.max_bytes = max_bytes != 0 ? max_bytes : drawn_bytes;
	t.threads = ONE_OF(threads);
	t.longest_value = ONE_OF(longest);
	t.clients = ONE_OF(clients);
	unsigned writes = ONE_OF(percent), releases = ONE_OF(percent);
	t.f = fixture_new_masters(FOURTH, MASTERS, drawn_limits);
	fixture_run_ms(t.f, 200);
	for (unsigned refused = 0; refused < REFUSALS;) {
		unsigned what = t.n_locks == 0 ? 100 : draw(100);
		if (what < writes)
			write_one(&t.locks[draw(t.n_locks)]);
		else if (what < writes + releases)
			release_one(&t.locks[draw(t.n_locks)]);
		else
			refused += !lock_another();
	}
	fixture_run_ms(t.f, 200);
}

static void expect(bool holds, const char *what)
{
	if (!holds)
		fail_msg("seed %u, %u locks: %s", t.seed, t.n_locks, what);
}

static void take_back(void *engine, const struct sync_entry *held)
{
	expect(engine_restore(engine, held), "a saved lock finds no room");
}

static void stop_and_start(void)
{
	struct fixture *next = fixture_new_masters(FOURTH, MASTERS, drawn_limits);
	fixture_restart(next, 1);
	engine_save(t.f->node[1].engine, take_back, next->node[1].engine);
	expect(next->node[1].engine->table.leases.count == fixture_stats(t.f, 1).leases,
		"locks were not saved");
	fixture_free(next);
}

static void restart_replica(void)
{
	fixture_crash(t.f, FOURTH);
	fixture_restart(t.f, FOURTH);
	fixture_run_ms(t.f, 2000);
	struct engine_stats s = fixture_stats(t.f, FOURTH);
	expect(s.slots_in_sync == s.slots, "the replica lacks a slot");
}

static void expect_active(unsigned id)
{
	fixture_run_ms(t.f, 2000);
	struct engine_stats s = fixture_stats(t.f, id);
	expect(s.slots_voting == s.slots, "a master does not vote in a slot");
	expect(fixture_is_active(t.f, id), "a master is not active");
}

static void restart_each_node(void)
{
	stop_and_start();
	restart_replica();
	for (unsigned id = 1; id <= MASTERS; id++) {
		fixture_resync(t.f, id);
		expect_active(id);
	}
}

static void replace_a_master(void)
{
	struct engine_members members = fixture_members(t.f, 1);
	fixture_change_masters(t.f, &members, FOURTH, 0);
	expect_active(FOURTH);
	fixture_change_masters(t.f, &members, 0, MASTERS);
	expect_active(1);
	expect_active(2);
	expect_active(FOURTH);
}

static void holders_outlast(void (*event)(void))
{
	for (unsigned id = 1; id <= MASTERS; id++)
		expect(table_net_bytes(t.f->node[id].engine) <= t.max_bytes,
			"a master is beyond its limit");
	event();
	for (const struct lock *l = t.locks; l < t.locks + t.n_locks; l++)
		expect(is_done(fixture_extend(t.f, 1, l->key, value_of(l->value_bytes), TTL_MS)),
			"a holder cannot extend");
	fixture_free(t.f);
}

static void try_seeds(unsigned first, unsigned n, void (*event)(void))
{
	fourth_is_replica = event == restart_each_node;
	for (unsigned seed = first; seed < first + n; seed++) {
		fill(seed, 0);
		holders_outlast(event);
		if (t.tight_bytes == 0)
			continue;
		fill(seed, t.tight_bytes);
		holders_outlast(event);
	}
}

static void each_node_restarts(void **state)
{
	(void)state;
	try_seeds(first_seed, runs, restart_each_node);
}

static void a_master_is_replaced(void **state)
{
	(void)state;
	try_seeds(first_seed, runs, replace_a_master);
}

/* Few seeds reach such a table. */
static void last_lock_has_split_the_index_several_times(void **state)
{
	(void)state;
	try_seeds(127, 1, restart_each_node);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_node_restarts),
		cmocka_unit_test(a_master_is_replaced),
		cmocka_unit_test(last_lock_has_split_the_index_several_times),
	};

	if (argc > 1)
		runs = (unsigned)strtoul(argv[1], NULL, 10);
	if (argc > 2)
		first_seed = (unsigned)strtoul(argv[2], NULL, 10);
	return cmocka_run_group_tests_name("full_table_random", tests, NULL, NULL);
}
