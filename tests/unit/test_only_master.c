/* The only master answers most locks and releases without a round (coordinator/alone.c). Nobody may
 * be able to tell: two engines get the same requests, and one of them runs a round for each. */
#include "base/prng.h"
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "engine/state/state.h"

enum { SEEDS = 30, STEPS = 1500, KEYS = 6, OP_TIMEOUT_MS = 400 };

static uint64_t seed;

/* Some seeds meet each limit. */
static void at_once(struct engine_config *cfg)
{
	cfg->attempt_ms = 100;
	cfg->op_timeout_ms = seed % 10 == 0 ? 110 : OP_TIMEOUT_MS;
	cfg->max_lease_ms = 300;
	cfg->max_leases = seed % 3 == 0 ? KEYS / 2 : 100;
	cfg->max_bytes = seed % 4 == 0 ? 1000 * seed : 0;
	cfg->max_ops = 16;
}

static void by_rounds(struct engine_config *cfg)
{
	at_once(cfg);
	cfg->always_rounds = true;
}

static struct op_request draw_request(struct prng *r, uint64_t token)
{
	static const enum op_kind kinds[] = {OP_LOCK, OP_LOCK, OP_LOCK, OP_LOCK, OP_RELEASE,
		OP_RELEASE, OP_RELEASE, OP_EXTEND, OP_UPDATE, OP_READ, OP_READ_QUORUM, OP_WAITFOR};
	static const char names[] = "abcdefgh";
	static const char large[VALUE_MAX_BYTES];
	static const char client[CLIENT_NAME_MAX_BYTES + 2] = "client";
	struct op_request op = {.kind = kinds[prng_below(r, sizeof kinds / sizeof *kinds)]};
	op.key = bytes_of(names + prng_below(r, KEYS), 1);
	op.value = bytes_of(names + prng_below(r, 2), 1);
	if (seed % 4 == 0 && prng_below(r, 4) != 0)
		op.value = bytes_of(large, sizeof large);
	op.client = bytes_of(client, sizeof client - prng_below(r, 8));
	op.has_ttl = op.kind == OP_LOCK || op.kind == OP_EXTEND;
	op.ttl_ms = op.has_ttl ? 1 + (uint32_t)prng_below(r, 320) : 0;
	op.wait = op.kind == OP_LOCK && prng_below(r, 8) == 0;
	op.wait_ms = op.wait || op.kind == OP_WAITFOR ? 30 : 0;
	op.idempotent = (op.kind == OP_LOCK || op.kind == OP_RELEASE) && prng_below(r, 6) == 0;
	op.has_token = op.kind == OP_RELEASE && prng_below(r, 3) == 0;
	op.token = op.has_token ? token : 0;
	op.any_value = op.has_token && !op.idempotent && prng_below(r, 3) == 0;
	if (op.kind == OP_UPDATE)
		op.new_value = bytes_of(names + prng_below(r, 2), 1);
	return op;
}

static void act(struct fixture *f, struct prng *r)
{
	uint64_t dice = prng_below(r, 100);
	struct engine *e = f->node[1].engine;
	if (dice < 10) {
		fixture_run_ms(f, prng_below(r, 40));
	} else if (dice < 15) {
		f->now_ns += prng_below(r, 20) * NS_PER_MS; /* leases end before their tick */
	} else if (dice == 15) {
		e->out.ceiling = e->out.ceiling_asked = e->out.hlc; /* a slow disk */
	} else if (dice < 30) {
		fixture_ceiling(f, 1, ceiling_above(e->out.hlc));
	} else {
		uint64_t token = f->n_results == 0 ? 0 : f->results[f->n_results - 1].r.token;
		(void)fixture_op(f, 1, draw_request(r, token + (token == 0)));
	}
}

static void assert_same_result(const struct fixture_result *a, const struct fixture_result *b)
{
	assert_memory_equal(&a->r, &b->r, offsetof(struct result, value));
	assert_int_equal(a->r.remaining_ns, b->r.remaining_ns);
	assert_int_equal(a->r.held_ns, b->r.held_ns);
	assert_int_equal(a->r.elapsed_ns, b->r.elapsed_ns);
	assert_ptr_equal(a->r.limit, b->r.limit);
	assert_string_equal(a->value, b->value);
	assert_int_equal(a->r.client.len, b->r.client.len);
	assert_int_equal(a->at_fast_ns, b->at_fast_ns);
}

static void assert_same_state(const struct engine *a, const struct engine *b)
{
	assert_memory_equal(&a->stats, &b->stats, sizeof a->stats);
	assert_int_equal(a->out.hlc, b->out.hlc);
	assert_int_equal(a->rtt_ns, b->rtt_ns);
	assert_int_equal(a->table.n_leases, b->table.n_leases);
	assert_int_equal(a->table.tombs.top, b->table.tombs.top);
}

/* Danger: a rule is changed for rounds, and a single master goes on by the old one. */
static void both_ways_give_the_same(void **state)
{
	(void)state;
	for (seed = 1; seed <= SEEDS; seed++) {
		struct fixture *a = fixture_new(1, at_once), *b = fixture_new(1, by_rounds);
		struct prng dice_a, dice_b;
		prng_seed(&dice_a, seed);
		prng_seed(&dice_b, seed);
		for (unsigned step = 0, compared = 0; step < STEPS; step++) {
			act(a, &dice_a);
			act(b, &dice_b);
			assert_int_equal(a->n_results, b->n_results);
			for (; compared < a->n_results; compared++)
				assert_same_result(&a->results[compared], &b->results[compared]);
			assert_same_state(a->node[1].engine, b->node[1].engine);
		}
		engine_validate(a->node[1].engine);
		fixture_free(a);
		fixture_free(b);
	}
}

static uint32_t operations_stored(unsigned nodes, void (*change)(struct engine_config *cfg))
{
	struct fixture *f = fixture_new(nodes, change);
	fixture_lock_ok(f, 1, "k", "v", 200);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "v")));
	uint32_t stored = f->node[1].engine->ops.touched;
	fixture_free(f);
	return stored;
}

static void only_the_only_master_stores_no_operation(void **state)
{
	(void)state;
	seed = 1;
	assert_int_equal(operations_stored(1, at_once), 0);
	assert_int_not_equal(operations_stored(1, by_rounds), 0);
	assert_int_not_equal(operations_stored(2, at_once), 0);
}

/* Danger: two holders. Its own vote is no majority of two, and one that has left has none. */
static void a_master_that_was_alone_asks_the_next_ones(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(2, 1, NULL);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_ok(f, 1, "k", "v", 50000);
	fixture_change_masters(f, &m, 2, 0);
	fixture_cut(f, 1, 2, true);
	assert_int_equal(fixture_lock_at_last(f, 1, "other", "v", 1000), OUT_NOQUORUM);
	fixture_cut(f, 1, 2, false);
	fixture_change_masters(f, &m, 0, 1);
	fixture_cut(f, 1, 2, true);
	assert_int_equal(fixture_lock_at_last(f, 1, "third", "v", 1000), OUT_NOQUORUM);
	assert_int_not_equal(fixture_await(f, fixture_release(f, 1, "k", "v")), OUT_OK);
	fixture_free(f);
}

/* Danger: two holders. It has forgotten the lock. */
static void the_only_master_grants_nothing_in_quarantine(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(1, NULL);
	fixture_lock_ok(f, 1, "k", "v", 50000);
	fixture_crash(f, 1);
	fixture_restart(f, 1);
	assert_int_equal(fixture_lock_at_last(f, 1, "k", "w", 1000), OUT_NOQUORUM);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(both_ways_give_the_same),
		cmocka_unit_test(only_the_only_master_stores_no_operation),
		cmocka_unit_test(a_master_that_was_alone_asks_the_next_ones),
		cmocka_unit_test(the_only_master_grants_nothing_in_quarantine),
	};
	return cmocka_run_group_tests_name("only_master", tests, NULL, NULL);
}
