/* A single master has a full disk or table, or fails to send or to get messages. Clients do nothing
 * unusual.
 */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { MASTERS = 3, TTL_MS = 30000, WAIT_MS = 60000, WAY_MS = 2, SERVED_MS = 200, RUNS = 32 };
enum { TURNS_MAX = 35 }; /* in the mean: half of what a waiter that gives way sits out */

static void full_disk_at_3(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	if (cfg->self == 3)
		cfg->ceiling_n = 1;
}

static struct fixture *cluster(void (*change)(struct engine_config *cfg))
{
	struct fixture *f = fixture_new(MASTERS, change);
	f->detours = true;
	fixture_move_apart(f, WAY_MS);
	return f;
}

static void hold(struct fixture *f, unsigned id)
{
	assert_int_equal(fixture_await(f, fixture_lock(f, id, "k", "holder", TTL_MS)), OUT_OK);
	fixture_run_ms(f, 30);
}

static uint64_t redlock_release(struct fixture *f, unsigned id)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_RELEASE,
			.key = bytes_str("k"),
			.value = bytes_str("holder"),
			.idempotent = true});
}

/* Danger: master 3 and the first HELD end each attempt, and the client hears NOQUORUM. */
static void assert_refused_in_one_round(struct fixture *f)
{
	f->way_ms[2][1]++;
	hold(f, 2);
	uint64_t rival = fixture_lock(f, 1, "k", "rival", TTL_MS);
	fixture_run_ms(f, 2 * WAY_MS + 2);
	assert_int_equal(fixture_reply(f, rival)->outcome, OUT_HELD);
	fixture_free(f);
}

static void held_key_is_refused_in_one_round_beside_a_full_disk(void **state)
{
	(void)state;
	assert_refused_in_one_round(cluster(full_disk_at_3));
}

static void one_lease_at_3(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	if (cfg->self == 3)
		cfg->max_leases = 1;
}

static struct fixture *full_table_at_3(void)
{
	struct fixture *f = fixture_new(MASTERS, one_lease_at_3);
	fixture_lock_ok(f, 1, "filler", "holder", WAIT_MS);
	return f;
}

static void held_key_is_refused_in_one_round_beside_a_full_table(void **state)
{
	(void)state;
	struct fixture *f = full_table_at_3();
	fixture_move_apart(f, WAY_MS);
	assert_refused_in_one_round(f);
}

/* Master 3 is the queue owner of some of these keys. Danger: both rivals withdraw and pause. */
static void master_with_a_full_table_decides_no_split(void **state)
{
	(void)state;
	struct fixture *f = full_table_at_3();
	for (char key[] = "a"; key[0] <= 'l'; key[0]++) {
		f->hold = true;
		uint64_t one = fixture_lock(f, 1, key, "one", TTL_MS);
		uint64_t two = fixture_lock(f, 2, key, "two", TTL_MS);
		f->hold = false;
		fixture_settle(f);
		assert_true(fixture_is_ok(f, one) != fixture_is_ok(f, two));
	}
	fixture_free(f);
}

static void one_lease(struct engine_config *cfg)
{
	cfg->max_leases = 1;
}

static void full_one_of_two_masters_waits_for_no_answer(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(2, one_lease);
	fixture_lock_ok(f, 1, "filler", "holder", TTL_MS);
	fixture_pause(f, 2, true);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "k", "holder", TTL_MS)), OUT_LIMIT);
	fixture_free(f);
}

static void disks_that_fill_up(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	cfg->ceiling_n = 1;
}

/* Danger: the coordinator's own CEIL ends each attempt, and a held key is NOQUORUM. */
static void held_key_is_refused_by_the_better_of_two_masters(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(2, disks_that_fill_up);
	fixture_ceiling(f, 2, BALLOT_MAX);
	uint64_t first = fixture_lock(f, 1, "k", "holder", TTL_MS);
	fixture_ceiling(f, 1, f->node[1].ceiling_n);
	assert_int_equal(fixture_await(f, first), OUT_OK);
	f->wall_us += 2 * CEILING_STEP_N;
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "rival", TTL_MS)), OUT_HELD);
	fixture_free(f);
}

/* Danger: the releases outdate each other's guards, and wait for master 3 until it is too late. */
static void redlock_release_frees_the_key_beside_a_full_disk(void **state)
{
	(void)state;
	struct fixture *f = cluster(full_disk_at_3);
	for (unsigned run = 0; run < RUNS; run++) {
		hold(f, 1);
		(void)redlock_release(f, 3);
		(void)redlock_release(f, 2);
		fixture_run_ms(f, run % 8);
		(void)redlock_release(f, 1);
		fixture_run_ms(f, SERVED_MS);
		uint64_t next = fixture_lock(f, 2, "k", "next", 50);
		fixture_run_ms(f, SERVED_MS);
		assert_true(fixture_is_ok(f, next));
		fixture_run_ms(f, 60); /* it may have been granted at the last moment */
	}
	fixture_free(f);
}

/* Danger: node 1 waits for a lost answer and says UNKNOWN, although a majority tells of the
 * release. */
static void redlock_release_that_another_node_has_finished_is_ok(void **state)
{
	(void)state;
	struct fixture *f = cluster(fixture_one_slot);
	hold(f, 1);
	fixture_promise_to_rival(f, 2, "k");
	fixture_promise_to_rival(f, 3, "k");
	fixture_delay(f, 1, 2, MSG_PREPARE);
	fixture_lose(f, 1, 3, MSG_PREPARE);
	uint64_t half_done = redlock_release(f, 1);
	fixture_run_ms(f, 30);
	assert_int_equal(fixture_await(f, redlock_release(f, 2)), OUT_OK);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, half_done), OUT_OK);
	fixture_free(f);
}

/* Danger: such releases pile up on a busy key, and keep each holder from releasing. */
static void late_redlock_release_leaves_the_next_holder_its_ballot(void **state)
{
	(void)state;
	struct fixture *f = cluster(fixture_one_slot);
	hold(f, 1);
	assert_int_equal(fixture_await(f, redlock_release(f, 1)), OUT_OK);
	fixture_delay(f, 3, 0, MSG_PREPARE);
	uint64_t late = redlock_release(f, 3);
	fixture_run_ms(f, 1);
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "next", TTL_MS)), OUT_OK);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, late), OUT_OK);
	uint64_t release = fixture_release(f, 2, "k", "next");
	fixture_run_ms(f, 2 * WAY_MS + 1);
	assert_true(fixture_is_ok(f, release));
	fixture_free(f);
}

/* One of five is down. Danger: two have the next lock and two not yet, and the client hears
 * UNKNOWN. */
static void late_redlock_release_outlasts_a_half_granted_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(5, fixture_one_slot);
	fixture_crash(f, 5);
	hold(f, 1);
	assert_int_equal(fixture_await(f, redlock_release(f, 1)), OUT_OK);
	fixture_delay(f, 1, 3, MSG_TRYLOCK);
	fixture_delay(f, 1, 4, MSG_TRYLOCK);
	(void)fixture_lock(f, 1, "k", "next", TTL_MS);
	uint64_t late = redlock_release(f, 3);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, late), OUT_OK);
	fixture_free(f);
}

static bool count_answers(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	unsigned *answers = f->lose_arg;
	*answers += m->req_type == MSG_RELEASE;
	return false;
}

/* A release seals one more than the token. Danger: the coordinator says that nothing has changed.
 */
static void master_denies_no_release_that_took_its_copy(void **state)
{
	(void)state;
	unsigned answers = 0;
	struct fixture *f = fixture_new(MASTERS, full_disk_at_3);
	struct msg m = {.type = MSG_TRYLOCK,
		.key = bytes_str("k"),
		.uid = {1000, 1},
		.lease_ms = TTL_MS,
		.node = 1,
		.flags = MSG_HAS_VALUE,
		.value = bytes_str("holder")};
	fixture_ceiling(f, 3, m.uid.n);
	fixture_msg(f, 1, 3, m);
	fixture_msg(f, 1, 3, (struct msg){.type = MSG_CONFIRM, .key = m.key, .uid = m.uid});
	fixture_assert_copy(f, 3, "k", "holder");
	f->lose = count_answers;
	f->lose_arg = &answers;
	fixture_msg(
		f, 1, 3, (struct msg){.type = MSG_RELEASE, .key = m.key, .uid = m.uid, .req = 1});
	fixture_settle(f);
	assert_int_equal(answers, 0);
	fixture_free(f);
}

/* Clients at nodes 1 and 2 take turns. Returns how many they take while one waits at node 3. */
static unsigned turns_before_the_third(struct fixture *f, const char *key)
{
	uint64_t waits[] = {fixture_lock_wait(f, 1, key, "a", TTL_MS, WAIT_MS),
		fixture_lock_wait(f, 2, key, "b", TTL_MS, WAIT_MS)};
	fixture_run_ms(f, 100);
	uint64_t third = fixture_lock_wait(f, 3, key, "third", TTL_MS, WAIT_MS);
	unsigned turns = 0;
	for (unsigned i = 0; fixture_result(f, third) == NULL; i = 1 - i) {
		const char *value = i == 0 ? "a" : "b";
		fixture_run_ms(f, 1);
		if (!fixture_is_ok(f, waits[i]))
			continue;
		fixture_run_ms(f, 10 + turns++ * 37 % 70);
		assert_int_equal(fixture_await(f, fixture_release(f, 1 + i, key, value)), OUT_OK);
		waits[i] = fixture_lock_wait(f, 1 + i, key, value, TTL_MS, WAIT_MS);
	}
	assert_true(fixture_is_ok(f, third));
	return turns;
}

/* Where master 2 owns the queue, node 3 has no ticket there. Danger: it loses every race. */
static void waiter_behind_a_broken_link_gets_a_busy_key(void **state)
{
	(void)state;
	unsigned turns = 0;
	for (unsigned run = 0; run < RUNS; run++) {
		char key[16];
		(void)snprintf(key, sizeof key, "k%u", run);
		struct fixture *f = cluster(fixture_one_slot);
		fixture_sever(f, 2, 3);
		turns += turns_before_the_third(f, key);
		fixture_free(f);
	}
	assert_in_range(turns / RUNS, 0, TURNS_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(held_key_is_refused_in_one_round_beside_a_full_disk),
		cmocka_unit_test(held_key_is_refused_in_one_round_beside_a_full_table),
		cmocka_unit_test(master_with_a_full_table_decides_no_split),
		cmocka_unit_test(full_one_of_two_masters_waits_for_no_answer),
		cmocka_unit_test(held_key_is_refused_by_the_better_of_two_masters),
		cmocka_unit_test(redlock_release_frees_the_key_beside_a_full_disk),
		cmocka_unit_test(redlock_release_that_another_node_has_finished_is_ok),
		cmocka_unit_test(late_redlock_release_leaves_the_next_holder_its_ballot),
		cmocka_unit_test(late_redlock_release_outlasts_a_half_granted_lock),
		cmocka_unit_test(master_denies_no_release_that_took_its_copy),
		cmocka_unit_test(waiter_behind_a_broken_link_gets_a_busy_key),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
