/* Rivals that are far from each other split the votes. Danger: they keep withdrawing, or keep
 * meeting, and the free key is granted after seconds. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

/* Each key has another master that decides a split. */
enum { KEYS = 12, TTL_MS = 30000, WAIT_MS = 60000 };

/* All nodes have measured the round trip. */
static struct fixture *far_apart(
	unsigned masters, unsigned way_ms, void (*change)(struct engine_config *cfg))
{
	struct fixture *f = fixture_new(masters, change);
	for (unsigned from = 1; from <= masters; from++)
		for (unsigned to = 1; to <= masters; to++)
			f->way_ms[from][to] = way_ms;
	for (unsigned i = 0; i < 20 * masters; i++) {
		char key[24];
		(void)snprintf(key, sizeof key, "before%u", i);
		(void)fixture_lock(f, 1 + i % masters, key, "v", TTL_MS);
		fixture_run_ms(f, way_ms / 2);
	}
	fixture_run_ms(f, 4 * (uint64_t)way_ms);
	return f;
}

/* Nodes 1 to @rivals ask for each key at nearly the same time. */
static void assert_decided_within(struct fixture *f, unsigned rivals, unsigned ms)
{
	uint64_t tags[KEYS][NODES_MAX];
	for (unsigned k = 0; k < KEYS; k++)
		for (unsigned i = 0; i < rivals; i++) {
			char key[24];
			(void)snprintf(key, sizeof key, "k%u", k);
			tags[k][i] = fixture_lock_wait(f, 1 + i, key, "v", TTL_MS, WAIT_MS);
			fixture_run_ms(f, (k + i) % 2);
		}
	fixture_run_ms(f, ms);
	for (unsigned k = 0; k < KEYS; k++) {
		unsigned granted = 0;
		for (unsigned i = 0; i < rivals; i++)
			granted += fixture_is_ok(f, tags[k][i]);
		assert_int_equal(granted, 1);
	}
	fixture_free(f);
}

static void low_ceiling_at_node_3(struct engine_config *cfg)
{
	if (cfg->self == 3)
		cfg->ceiling_n = 1;
}

static void master_below_its_ceiling_decides_no_split(void **state)
{
	(void)state;
	assert_decided_within(far_apart(3, 50, low_ceiling_at_node_3), 2, 250);
}

/* The losers pause for as long as the winner's next request takes. */
static void far_rivals_need_two_rounds(void **state)
{
	(void)state;
	assert_decided_within(far_apart(5, 146, NULL), 5, 650);
}

/* No node has measured a round trip, and master 5 has just lost its power. */
static void assert_cold_rivals_decide(unsigned way_ms, unsigned ms)
{
	for (unsigned k = 0; k < KEYS; k++) {
		struct fixture *f = fixture_new(5, NULL);
		for (unsigned from = 1; from <= 5; from++) {
			fixture_cut(f, from, 5, true);
			for (unsigned to = 1; to <= 5; to++)
				f->way_ms[from][to] = way_ms;
		}
		char key[24];
		(void)snprintf(key, sizeof key, "k%u", k);
		uint64_t tags[4];
		for (unsigned i = 0; i < 4; i++) {
			tags[i] = fixture_lock_wait(f, 1 + i, key, "v", TTL_MS, WAIT_MS);
			fixture_run_ms(f, 24);
		}
		fixture_run_ms(f, ms);
		unsigned granted = 0;
		for (unsigned i = 0; i < 4; i++)
			granted += fixture_is_ok(f, tags[i]);
		assert_int_equal(granted, 1);
		fixture_free(f);
	}
}

/* Danger: the losers are back before the winner's next request has arrived, until that one gives
 * way, too. */
static void losers_that_know_no_round_trip_stay_away(void **state)
{
	(void)state;
	assert_cold_rivals_decide(70, 900);
}

/* Danger: each promise is older than T_again, so nobody has a majority of voters, or wins. */
static void slow_promises_are_no_leftovers(void **state)
{
	(void)state;
	assert_cold_rivals_decide(110, 1500);
}

/* Nodes 1 and 2 each lack a link to another master, so for some keys each has its own decider.
 * Danger: both win the split, each keeps two votes of four, and nobody gets the free key. */
static void assert_one_winner_gives_way(unsigned masters, bool waits)
{
	enum { WAY_MS = 75 };
	struct fixture *f = far_apart(masters, WAY_MS, NULL);
	if (masters == 5)
		fixture_crash(f, 5);
	fixture_sever(f, 1, 4);
	fixture_sever(f, 2, 3);
	for (unsigned k = 0; k < 4 * KEYS; k++) {
		char key[24];
		(void)snprintf(key, sizeof key, "k%u", k);
		uint64_t tags[2];
		for (unsigned i = 0; i < 2; i++)
			tags[i] = waits ? fixture_lock_wait(f, 1 + i, key, "v", TTL_MS, WAIT_MS)
					: fixture_lock(f, 1 + i, key, "v", TTL_MS);
		fixture_run_ms(f, UINT64_C(9) * WAY_MS);
		assert_int_equal(fixture_is_ok(f, tags[0]) + fixture_is_ok(f, tags[1]), 1);
	}
	fixture_free(f);
}

static void two_winners_do_not_keep_a_free_key_from_each_other(void **state)
{
	(void)state;
	assert_one_winner_gives_way(4, false);
	assert_one_winner_gives_way(4, true);
}

/* Danger: neither has the first master, so both give way, pause alike, and meet again. */
static void two_winners_beside_a_dead_master_do_not_either(void **state)
{
	(void)state;
	assert_one_winner_gives_way(5, false);
	assert_one_winner_gives_way(5, true);
}

/* What node 3 sends to node 1 is lost, so node 1 never hears of that vote. */
static void two_winners_of_three_masters_do_not_either(void **state)
{
	(void)state;
	for (unsigned k = 0; k < KEYS; k++) {
		struct fixture *f = far_apart(3, 50, NULL);
		f->way_ms[1][2] = f->way_ms[2][1] = 60;
		f->way_ms[1][3] = f->way_ms[3][1] = 1;
		f->cut[3][1] = true;
		char key[24];
		(void)snprintf(key, sizeof key, "k%u", k);
		uint64_t first = fixture_lock_wait(f, 1, key, "x", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 3);
		uint64_t second = fixture_lock_wait(f, 3, key, "y", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 1500);
		assert_int_equal(fixture_is_ok(f, first) + fixture_is_ok(f, second), 1);
		fixture_free(f);
	}
}

/* Node @hopeless is linked to a majority, but to too few voters. Nodes 1 and 2 reach enough.
 * Danger: its waiter keeps a promise through all its attempts, and nobody gets the key. */
static void assert_no_key_is_shut_by(struct fixture *f, unsigned hopeless)
{
	for (unsigned k = 0; k < KEYS; k++) {
		char key[24];
		(void)snprintf(key, sizeof key, "k%u", k);
		uint64_t first = fixture_lock_wait(f, hopeless, key, "x", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 100);
		uint64_t second = fixture_lock_wait(f, 1 + k % 2, key, "y", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 200);
		assert_true(fixture_is_ok(f, second));
		assert_null(fixture_result(f, first));
		fixture_cancel(f, hopeless, first);
	}
	fixture_free(f);
}

static void waiter_beside_a_full_disk_shuts_no_key(void **state)
{
	(void)state;
	struct fixture *f = far_apart(3, 2, low_ceiling_at_node_3);
	fixture_sever(f, 2, 3);
	assert_no_key_is_shut_by(f, 3);
}

static void waiter_beside_a_restarted_master_shuts_no_key(void **state)
{
	(void)state;
	struct fixture *f = far_apart(5, 2, NULL);
	fixture_crash(f, 5);
	fixture_restart(f, 5);
	fixture_sever(f, 4, 2);
	fixture_sever(f, 4, 3);
	assert_no_key_is_shut_by(f, 4);
}

enum leftover { COPY, PROMISE };

/* Node 4 is no master. It dies, and master 1 alone keeps its lock. */
static struct fixture *with_leftover(const char *key, enum leftover kind, unsigned way_ms)
{
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	fixture_move_apart(f, way_ms);
	if (kind == PROMISE) {
		fixture_lose(f, 4, 2, MSG_TRYLOCK);
		fixture_lose(f, 4, 3, MSG_TRYLOCK);
	}
	uint64_t tag = fixture_lock(f, 4, key, "old", TTL_MS);
	fixture_run_ms(f, UINT64_C(4) * way_ms);
	assert_int_equal(fixture_is_ok(f, tag), kind == COPY);
	if (kind == COPY) {
		fixture_lose(f, 4, 1, MSG_RELEASE);
		assert_int_equal(fixture_await(f, fixture_release(f, 4, key, "old")), OUT_OK);
	}
	fixture_crash(f, 4);
	fixture_run_ms(f, 500);
	return f;
}

/* Danger: where master 1 decides a split, both rivals lose it, time after time. */
static void assert_decided_beside(enum leftover kind, unsigned ms)
{
	for (unsigned k = 0; k < KEYS; k++) {
		char key[24];
		(void)snprintf(key, sizeof key, "k%u", k);
		struct fixture *f = with_leftover(key, kind, 40);
		uint64_t first = fixture_lock_wait(f, 2, key, "x", TTL_MS, WAIT_MS);
		uint64_t second = fixture_lock_wait(f, 3, key, "y", TTL_MS, WAIT_MS);
		fixture_run_ms(f, ms);
		assert_int_equal(fixture_is_ok(f, first) + fixture_is_ok(f, second), 1);
		fixture_free(f);
	}
}

static void dead_copy_decides_no_split(void **state)
{
	(void)state;
	assert_decided_beside(COPY, 650);
}

static void dead_promise_decides_no_split(void **state)
{
	(void)state;
	assert_decided_beside(PROMISE, 200);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(master_below_its_ceiling_decides_no_split),
		cmocka_unit_test(far_rivals_need_two_rounds),
		cmocka_unit_test(losers_that_know_no_round_trip_stay_away),
		cmocka_unit_test(slow_promises_are_no_leftovers),
		cmocka_unit_test(two_winners_do_not_keep_a_free_key_from_each_other),
		cmocka_unit_test(two_winners_beside_a_dead_master_do_not_either),
		cmocka_unit_test(two_winners_of_three_masters_do_not_either),
		cmocka_unit_test(waiter_beside_a_full_disk_shuts_no_key),
		cmocka_unit_test(waiter_beside_a_restarted_master_shuts_no_key),
		cmocka_unit_test(dead_copy_decides_no_split),
		cmocka_unit_test(dead_promise_decides_no_split),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
