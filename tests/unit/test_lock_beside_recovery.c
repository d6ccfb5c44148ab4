/* A key is held, and one master answers RESYNC. Dangers: the coordinator gives up each attempt too
 * early to learn that the key is held; a waiter loses its place, or is not woken. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TTL_MS = 10000, WAIT_MS = 60000, REPAIR_BEGUN_MS = 300, AT_ONCE_MS = 100 };

static void held_key_is_called_held_while_a_master_recovers(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "holder", TTL_MS);
	fixture_crash(f, 1);
	fixture_restart(f, 1);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 3, "k", "rival", TTL_MS)), OUT_HELD);
	fixture_free(f);
}

/* Each rival has the vote of one of the two masters that vote. Danger: both withdraw, or pause for
 * equally long, and meet again. Master 3 is the queue owner of some of these keys. */
static void split_of_two_voters_is_decided_without_a_pause(void **state)
{
	(void)state;
	for (char key[] = "a"; key[0] <= 'l'; key[0]++) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_crash(f, 3);
		fixture_restart(f, 3);
		f->hold = true;
		uint64_t one = fixture_lock(f, 1, key, "one", TTL_MS);
		uint64_t two = fixture_lock(f, 2, key, "two", TTL_MS);
		f->hold = false;
		fixture_settle(f);
		assert_int_equal(fixture_is_ok(f, one) + fixture_is_ok(f, two), 1);
		fixture_free(f);
	}
}

/* Master 3 has missed a lock, and the answers that the others hold it are under way when it is
 * released. Danger: the master stops voting on the free key for a second. */
static void release_ends_a_repair_that_has_asked(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	fixture_run_ms(f, REPAIR_BEGUN_MS);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "holder")));
	fixture_let_go(f);
	fixture_crash(f, 2);
	fixture_lock_ok(f, 1, "k", "next", TTL_MS);
	fixture_free(f);
}

/* Master 3 has promised the loser of a race, and so it repairs the key for a second. */
static void waiter_at_a_master_that_repairs_keeps_its_place(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	f->hold = true;
	uint64_t won = fixture_lock(f, 1, "k", "holder", TTL_MS);
	f->now_ns += 10000;
	(void)fixture_lock(f, 3, "k", "rival", TTL_MS);
	f->hold = false;
	fixture_run_ms(f, REPAIR_BEGUN_MS);
	assert_true(fixture_is_ok(f, won));
	uint64_t first = fixture_lock_wait(f, 3, "k", "first", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 300);
	uint64_t second = fixture_lock_wait(f, 2, "k", "second", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 300);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "holder")), OUT_OK);
	fixture_run_ms(f, AT_ONCE_MS);
	assert_false(fixture_is_ok(f, second));
	assert_true(fixture_is_ok(f, first));
	fixture_free(f);
}

/* The master that has restarted is the queue owner of some of these keys. The lock ends while its
 * answer to the STAND is under way. */
static void queue_owner_that_does_not_vote_wakes_its_waiter(void **state)
{
	(void)state;
	for (char key[] = "a"; key[0] <= 'l'; key[0]++) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_lock_ok(f, 1, key, "holder", TTL_MS);
		fixture_crash(f, 3);
		fixture_restart(f, 3);
		fixture_run_ms(f, AT_ONCE_MS);
		fixture_delay_reply(f, 3, 2, MSG_STAND);
		uint64_t tag = fixture_lock_wait(f, 2, key, "waiter", TTL_MS, WAIT_MS);
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, key, "holder")), OUT_OK);
		fixture_let_go(f);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_true(fixture_is_ok(f, tag));
		fixture_free(f);
	}
}

/* The later waiter is at that master itself. */
static void queue_owner_that_does_not_vote_keeps_one_queue(void **state)
{
	(void)state;
	for (char key[] = "a"; key[0] <= 'l'; key[0]++) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_lock_ok(f, 1, key, "holder", TTL_MS);
		fixture_crash(f, 3);
		fixture_restart(f, 3);
		uint64_t first = fixture_lock_wait(f, 2, key, "first", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 300);
		(void)fixture_lock_wait(f, 3, key, "second", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 300);
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, key, "holder")), OUT_OK);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_true(fixture_is_ok(f, first));
		fixture_free(f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(held_key_is_called_held_while_a_master_recovers),
		cmocka_unit_test(split_of_two_voters_is_decided_without_a_pause),
		cmocka_unit_test(release_ends_a_repair_that_has_asked),
		cmocka_unit_test(waiter_at_a_master_that_repairs_keeps_its_place),
		cmocka_unit_test(queue_owner_that_does_not_vote_wakes_its_waiter),
		cmocka_unit_test(queue_owner_that_does_not_vote_keeps_one_queue),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
