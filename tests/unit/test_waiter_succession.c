/* The first waiter of a node leaves, and the next one takes its place. Danger: what either of them
 * was in the middle of is lost. */
#include "waiter_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, FAR = 4, NODES = 4, TTL_MS = 30000, WAIT_MS = 60000, SERVED_MS = 200 };

/* The queue owner has missed the release. The first waiter has seen it, and tries by itself. */
static void next_waiter_knows_of_the_end(void **state)
{
	(void)state;
	const char *key = key_of_node_1();
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, FAR, key, "holder", TTL_MS);
	uint64_t first = fixture_lock_wait(f, 2, key, "first", TTL_MS, WAIT_MS);
	uint64_t second = fixture_lock_wait(f, 2, key, "second", TTL_MS, WAIT_MS);
	fixture_lose(f, FAR, 1, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, FAR, key, "holder")), OUT_OK);
	fixture_crash(f, FAR);
	fixture_delay_reply(f, 0, 2, MSG_TRYLOCK);
	fixture_run_ms(f, 110);
	assert_int_equal(fixture_stats(f, 2).promises, 1);
	fixture_cancel(f, 2, first);
	fixture_let_go(f);
	fixture_run_ms(f, SERVED_MS);
	assert_true(fixture_is_ok(f, second));
	fixture_free(f);
}

/* NOQUORUM would say that no master has extended. */
static void extension_without_answers_stays_unknown(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, 1, "k", "own", 5000);
	uint64_t first = fixture_lock_wait(f, FAR, "k", "first", TTL_MS, WAIT_MS);
	fixture_lose_reply(f, 0, FAR, MSG_EXTEND);
	uint64_t second = fixture_lock_idempotent(f, FAR, "k", "own", TTL_MS, 1000);
	for (unsigned id = 1; id <= MASTERS; id++)
		fixture_link(f, FAR, id, false);
	fixture_cancel(f, FAR, first);
	assert_int_equal(fixture_await(f, second), OUT_UNKNOWN);
	fixture_free(f);
}

static void waiter_that_is_gone_does_not_move_up(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(MASTERS, NULL);
	fixture_delay_reply(f, 0, 2, MSG_TRYLOCK);
	fixture_delay_reply(f, 0, 2, MSG_EXTEND);
	uint64_t first = fixture_lock_wait(f, 2, "k", "first", TTL_MS, WAIT_MS);
	fixture_cancel(f, 2, fixture_lock_idempotent(f, 2, "k", "second", TTL_MS, WAIT_MS));
	fixture_let_go(f);
	assert_true(fixture_is_ok(f, first));
	assert_int_equal(fixture_stats(f, 2).waiters, 0);
	fixture_free(f);
}

/* Its extension has met the lock before, and the first waiter gets the next one with its value. */
static void refusal_of_before_is_not_the_last_word(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	uint64_t first = fixture_lock_wait(f, FAR, "k", "own", TTL_MS, WAIT_MS);
	fixture_delay_reply(f, 0, FAR, MSG_EXTEND);
	uint64_t second = fixture_lock_idempotent(f, FAR, "k", "own", TTL_MS, WAIT_MS);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "holder")));
	assert_true(fixture_is_ok(f, first));
	fixture_let_go(f);
	fixture_run_ms(f, SERVED_MS);
	assert_true(fixture_is_ok(f, second));
	fixture_free(f);
}

/* The first waiter gets the lock while the extension of the next one runs. */
static void next_waiter_hears_held(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(MASTERS, NULL);
	set_all_ways(f, 5);
	uint64_t first = fixture_lock_wait(f, 2, "k", "first", TTL_MS, 500);
	fixture_run_ms(f, 2);
	uint64_t second = fixture_lock_idempotent(f, 2, "k", "second", TTL_MS, 500);
	assert_int_equal(fixture_await(f, first), OUT_OK);
	assert_int_equal(fixture_await(f, second), OUT_HELD);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(next_waiter_knows_of_the_end),
		cmocka_unit_test(extension_without_answers_stays_unknown),
		cmocka_unit_test(waiter_that_is_gone_does_not_move_up),
		cmocka_unit_test(refusal_of_before_is_not_the_last_word),
		cmocka_unit_test(next_waiter_hears_held),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
