/* A lock passes from one client to the next, and no message is lost or slow. The waiter's own
 * master hears of the release a moment after it has asked for the lock, so the lock is on the two
 * others. Until that master has repaired the key, more than a second later, the crash of one of the
 * two must not cost the holder its lock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

enum { LEASE_MS = 10000 };

/* The holder extends again and again until the lease that it was given at @since_ns is over. */
static bool extends_in_time(struct fixture *f, uint64_t since_ns, uint64_t lease_ms)
{
	while (f->now_ns < since_ns + lease_ms * UINT64_C(1000000)) {
		uint64_t tag = fixture_extend(f, 1, "k", "next", LEASE_MS);
		while (fixture_result(f, tag) == NULL)
			fixture_run_ms(f, 1);
		if (fixture_result(f, tag)->r.outcome == OUT_OK)
			return true;
		fixture_run_ms(f, 50);
	}
	return false;
}

/* Node 1 waits, and node 2 releases. Master 1 hears of the release after the grant, in the same
 * millisecond. */
static struct fixture *hand_over(void)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "first", LEASE_MS);
	uint64_t tag = fixture_lock_wait(f, 1, "k", "next", LEASE_MS, 60000);
	fixture_run_ms(f, 100);
	fixture_delay(f, 2, 1, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "first")), OUT_OK);
	assert_true(fixture_is_ok(f, tag));
	fixture_let_go(f);
	return f;
}

/* Node 3 crashes @after_ms later. */
static void hand_over_and_crash(uint64_t after_ms)
{
	struct fixture *f = hand_over();
	uint64_t since_ns = f->now_ns;
	fixture_run_ms(f, after_ms);
	fixture_resync(f, 3);
	fixture_run_ms(f, LEASE_MS / 3);
	assert_true(extends_in_time(f, since_ns, LEASE_MS));
	fixture_free(f);
}

static void test_crash_long_after_a_hand_over(void **state)
{
	(void)state;
	hand_over_and_crash(2000);
}

static void test_crash_soon_after_a_hand_over(void **state)
{
	(void)state;
	hand_over_and_crash(400);
}

/* The waiter's attempt has left right behind a RELEASE at its node, but a rival was faster. Master
 * 1 refuses the attempt after that, and its answer comes after the grant. */
static void test_crash_after_a_hand_over_that_had_failed(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, fixture_one_slot);
	fixture_lock_ok(f, 4, "k", "first", LEASE_MS);
	uint64_t tag = fixture_lock_wait(f, 4, "k", "next", LEASE_MS, 60000);
	fixture_run_ms(f, 100);
	fixture_delay(f, 4, 0, MSG_TRYLOCK);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 4, "k", "first")), OUT_OK);
	fixture_lock_ok(f, 5, "k", "rival", LEASE_MS);
	fixture_let_go(f);
	fixture_run_ms(f, 200);
	assert_null(fixture_result(f, tag));
	fixture_delay(f, 5, 1, MSG_RELEASE);
	fixture_delay_reply(f, 1, 4, MSG_TRYLOCK);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 5, "k", "rival")), OUT_OK);
	assert_true(fixture_is_ok(f, tag));
	fixture_let_go(f);
	uint64_t since_ns = f->now_ns;
	fixture_run_ms(f, 400);
	fixture_resync(f, 2);
	assert_true(extends_in_time(f, since_ns, LEASE_MS));
	fixture_free(f);
}

/* Masters 2 and 3 both say that the key is held. */
static void test_rival_is_refused_at_once(void **state)
{
	(void)state;
	struct fixture *f = hand_over();
	fixture_run_ms(f, 400);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "k", "rival", LEASE_MS)), OUT_HELD);
	fixture_free(f);
}

/* It asks again by its value, as a client does that has lost its connection. */
static void test_holder_has_its_lock_at_once(void **state)
{
	(void)state;
	struct fixture *f = hand_over();
	fixture_run_ms(f, 400);
	uint64_t tag = fixture_lock_idempotent(f, 1, "k", "next", LEASE_MS, 0);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_crash_long_after_a_hand_over),
		cmocka_unit_test(test_crash_soon_after_a_hand_over),
		cmocka_unit_test(test_crash_after_a_hand_over_that_had_failed),
		cmocka_unit_test(test_rival_is_refused_at_once),
		cmocka_unit_test(test_holder_has_its_lock_at_once),
	};
	return cmocka_run_group_tests_name("recovery_hand_over", tests, NULL, NULL);
}
