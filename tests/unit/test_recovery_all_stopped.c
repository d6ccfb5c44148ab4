/* The masters have changed once. Later all of them stop in good order, and start with their
 * entries. Danger: they doubt a lock, and shut a free key or hold up the holder. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "wire/sync.h"

enum { REMOVED = 4, TTL_MS = 60000, KEYS = 20 };

static struct saved {
	struct buf entries;
	uint64_t top_n;
} saved[NODES_MAX + 1];

static void save_entry(void *arg, const struct sync_entry *held)
{
	assert_int_equal(sync_entry_encode(arg, held), 0);
}

static void stop(struct fixture *f, unsigned first, unsigned last)
{
	for (unsigned id = first; id <= last; id++) {
		free(saved[id].entries.data);
		buf_init(&saved[id].entries, 0);
		(void)engine_holds_nothing(f->node[id].engine, &saved[id].top_n);
		engine_save(f->node[id].engine, save_entry, &saved[id].entries);
		fixture_crash(f, id);
	}
}

static void restore(struct fixture *f, unsigned masters)
{
	for (unsigned id = 1; id <= masters; id++) {
		struct bytes rest = bytes_of(saved[id].entries.data, saved[id].entries.len);
		struct sync_entry held;
		fixture_restart(f, id);
		while (sync_entry_decode(&rest, &held) == 0)
			assert_true(engine_restore(f->node[id].engine, &held));
		if (saved[id].entries.len > 0) /* the others ask, as if they had no note */
			engine_restored(f->node[id].engine);
	}
}

static void start(struct fixture *f, unsigned masters, unsigned apart_ms)
{
	restore(f, masters);
	for (unsigned id = 1; id <= masters; id++) {
		fixture_activate(f, id, saved[id].top_n);
		fixture_run_ms(f, apart_ms);
	}
}

static struct fixture *three_of_four(bool stays_as_replica)
{
	struct fixture *f = fixture_new_masters(REMOVED, REMOVED, fixture_one_slot);
	struct engine_members before = fixture_members(f, 1);
	struct engine_members after = fixture_next(&before, 0, REMOVED);
	for (unsigned id = 1; id <= REMOVED; id++) {
		after.replica = stays_as_replica && id == REMOVED;
		fixture_config(f, id, &after);
	}
	fixture_until_in_sync(f, &after);
	fixture_settled(f, REMOVED);
	return f;
}

/* Master 1 stops before the release. */
static void release_and_restart(struct fixture *f, unsigned masters, unsigned apart_ms)
{
	fixture_run_ms(f, 1000);
	fixture_lock_ok(f, 2, "k", "holder", TTL_MS);
	fixture_run_ms(f, 2000);
	stop(f, 1, 1);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "holder")), OUT_OK);
	stop(f, 2, masters);
	fixture_run_ms(f, 1000);
	start(f, masters, apart_ms);
	assert_int_equal(fixture_lock_at_last(f, 2, "k", "next", TTL_MS), OUT_OK);
	fixture_free(f);
}

/* They stop before the replica has heard of the release. Master 1 starts alone. */
static void copy_of_a_former_master_is_no_report(void **state)
{
	(void)state;
	struct fixture *f = three_of_four(true);
	fixture_run_ms(f, 1000);
	fixture_lock_ok(f, 2, "k", "holder", TTL_MS);
	fixture_run_ms(f, 2000);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "holder")), OUT_OK);
	stop(f, 1, 3);
	assert_int_equal(fixture_stats(f, REMOVED).leases, 1);
	start(f, 1, 5000);
	assert_int_equal(fixture_stats(f, 1).slots_voting, 1);
	assert_int_equal(fixture_stats(f, 1).shadows, 0);
	fixture_free(f);
}

/* Each says for a moment that it has lost its memory. */
static void saved_copy_shuts_no_key_of_three(void **state)
{
	(void)state;
	struct fixture *f = three_of_four(false);
	fixture_crash(f, REMOVED);
	release_and_restart(f, 3, 200);
}

static void saved_copy_shuts_no_key_of_five(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 4, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_change_masters(f, &m, 5, 0);
	release_and_restart(f, 5, 5);
}

static void master_that_is_added_again_doubts_no_old_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(2, 2, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	stop(f, 1, 2);
	start(f, 2, 5);
	fixture_run_ms(f, 5000);
	fixture_change_masters(f, &m, 0, 2);
	fixture_settled(f, 2);
	fixture_run_ms(f, 5000);
	fixture_change_masters(f, &m, 2, 0);
	assert_true(fixture_is_ok(f, fixture_extend(f, 1, "k", "holder", TTL_MS)));
	fixture_free(f);
}

/* The last master has stopped before the grants, the others before their CONFIRMs. With many slots
 * each order of a comparison occurs. */
static struct fixture *stop_before_confirms(unsigned masters, unsigned voters)
{
	struct fixture *f = fixture_new(masters, NULL);
	fixture_run_ms(f, 1000);
	stop(f, masters, masters);
	fixture_lose(f, 1, 0, MSG_CONFIRM);
	for (unsigned id = voters + 1; id < masters; id++)
		fixture_lose(f, 1, id, MSG_TRYLOCK);
	for (char key[] = "a"; key[0] < 'a' + KEYS; key[0]++)
		(void)fixture_lock(f, 1, key, "holder", TTL_MS);
	stop(f, 1, masters - 1);
	fixture_let_go(f);
	return f;
}

static void assert_repairs(unsigned masters, unsigned voters, unsigned repaired)
{
	struct fixture *f = stop_before_confirms(masters, voters);
	start(f, masters, 0);
	for (unsigned id = 1; id <= masters; id++)
		fixture_missed(f, id);
	fixture_run_ms(f, 3000);
	assert_true(fixture_is_active(f, masters));
	assert_int_equal(fixture_stats(f, masters).healed, repaired);
	fixture_free(f);
}

/* Danger: it stays on a bare majority, and the next restart costs its holder the lock. */
static void lock_whose_confirm_came_too_late_is_repaired(void **state)
{
	assert_repairs(3, 2, KEYS);
	assert_repairs(4, 3, KEYS);
	assert_repairs(5, 3, KEYS);
}

/* Danger: a failed attempt gets a majority, and shuts the key for its lease. */
static void promise_of_half_the_masters_is_not_repaired(void **state)
{
	assert_repairs(4, 2, 0);
}

/* Danger: the repair asks again later, and has forgotten that promises count. */
static void promises_are_repaired_if_a_master_votes_late(void **state)
{
	struct fixture *f = stop_before_confirms(3, 2);
	restore(f, 3);
	fixture_activate(f, 3, saved[3].top_n);
	fixture_activate(f, 2, saved[2].top_n);
	fixture_missed(f, 3);
	fixture_run_ms(f, 600);
	fixture_activate(f, 1, saved[1].top_n);
	fixture_run_ms(f, 5000);
	assert_int_equal(fixture_stats(f, 3).healed, KEYS);
	fixture_free(f);
}

/* Danger: the comparison leaves the promises out, and no other one follows. */
static void promises_are_repaired_if_a_link_comes_late(void **state)
{
	struct fixture *f = stop_before_confirms(3, 2);
	start(f, 3, 0);
	fixture_sever(f, 1, 3);
	fixture_missed(f, 3);
	fixture_run_ms(f, 600);
	fixture_cut(f, 1, 3, false);
	fixture_link(f, 1, 3, true);
	fixture_run_ms(f, 5000);
	assert_int_equal(fixture_stats(f, 3).healed, KEYS);
	fixture_free(f);
}

/* Danger: the doubt has a repair already, which counts no promises. */
static void promises_of_a_majority_settle_a_doubt(void **state)
{
	struct fixture *f = fixture_new(5, NULL);
	fixture_run_ms(f, 1000);
	fixture_lose(f, 4, 0, MSG_CONFIRM);
	fixture_lose(f, 4, 1, MSG_TRYLOCK);
	fixture_lose(f, 4, 5, MSG_TRYLOCK);
	for (char key[] = "a"; key[0] < 'a' + KEYS; key[0]++)
		(void)fixture_lock(f, 4, key, "holder", TTL_MS);
	stop(f, 1, 5);
	fixture_let_go(f);
	start(f, 4, 0);
	fixture_restart(f, 5);
	fixture_resync(f, 5);
	fixture_run_ms(f, 15000);
	assert_int_equal(fixture_stats(f, 5).shadows, 0);
	assert_int_equal(fixture_stats(f, 5).leases + fixture_stats(f, 5).promises, KEYS);
	fixture_free(f);
}

/* Danger: comparisons follow each other until the promise runs out. */
static void promise_of_a_dead_master_holds_up_no_comparison(void **state)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_run_ms(f, 1000);
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_lose_reply(f, 2, 1, MSG_TRYLOCK);
	(void)fixture_lock(f, 1, "k", "holder", TTL_MS);
	fixture_run_ms(f, 600);
	fixture_crash(f, 1);
	fixture_let_go(f);
	fixture_missed(f, 3);
	fixture_run_ms(f, 1000);
	assert_int_equal(fixture_stats(f, 2).promises, 1);
	assert_false(fixture_stats(f, 3).comparing);
	fixture_free(f);
}

/* Master 1 was killed, and comes back when master 2 has begun to ask. Danger: each waits for the
 * other's report, until D_Q. */
static void master_that_held_nothing_votes_beside_a_killed_one(void **state)
{
	struct fixture *f = fixture_new_masters(2, 1, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_change_masters(f, &m, 2, 0);
	fixture_lock_ok(f, 1, "k", "holder", 100);
	fixture_run_ms(f, 1000);
	stop(f, 1, 2);
	fixture_restart(f, 2);
	engine_restored(f->node[2].engine);
	fixture_run_ms(f, 1100);
	fixture_status(f, 2, NODE_RESYNC);
	fixture_restart(f, 1);
	fixture_activate(f, 2, saved[2].top_n);
	fixture_resync(f, 1);
	fixture_run_ms(f, 1000);
	assert_int_equal(fixture_lock_at_last(f, 2, "k", "next", TTL_MS), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lock_whose_confirm_came_too_late_is_repaired),
		cmocka_unit_test(promise_of_half_the_masters_is_not_repaired),
		cmocka_unit_test(promises_are_repaired_if_a_master_votes_late),
		cmocka_unit_test(promises_are_repaired_if_a_link_comes_late),
		cmocka_unit_test(promises_of_a_majority_settle_a_doubt),
		cmocka_unit_test(promise_of_a_dead_master_holds_up_no_comparison),
		cmocka_unit_test(copy_of_a_former_master_is_no_report),
		cmocka_unit_test(saved_copy_shuts_no_key_of_three),
		cmocka_unit_test(saved_copy_shuts_no_key_of_five),
		cmocka_unit_test(master_that_is_added_again_doubts_no_old_lock),
		cmocka_unit_test(master_that_held_nothing_votes_beside_a_killed_one),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
