/* A master knows a lock as a promise only, and misses its release. The coordinator then confirms
 * that it has granted the lock. Danger: the copy stays, the next master that restarts learns of it,
 * and the two refuse the free key for a whole lease. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LEASE_MS = 30000, REPEATED_MS = 4500 /* a RELEASE */, VERIFIED_MS = 4100 /* 2 T_promise */ };

static void assert_free_after_a_restart(struct fixture *f, unsigned id)
{
	fixture_resync(f, id);
	fixture_run_ms(f, 5);
	assert_int_equal(fixture_lock_at_last(f, id, "k", "next", LEASE_MS), OUT_OK);
	fixture_free(f);
}

static void confirmed_promise_is_verified(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lose(f, 1, 3, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "k", "v", LEASE_MS);
	fixture_lose(f, 0, 3, 0);
	fixture_lose(f, 3, 0, 0);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "v")));
	fixture_run_ms(f, REPEATED_MS);
	fixture_let_go(f);
	fixture_missed(f, 3);
	fixture_delay_reply(f, 2, 3, MSG_READ); /* the coordinator's answer comes first */
	fixture_run_ms(f, VERIFIED_MS / 2);
	assert_int_equal(fixture_stats(f, 3).leases, 1);
	fixture_let_go(f);
	fixture_run_ms(f, VERIFIED_MS);
	assert_free_after_a_restart(f, 2);
}

/* Master 1 restarts, and grants a lock while it learns. The others report that as a promise. */
static struct fixture *own_promise_is_reported(void)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 1, 0, MSG_SYNC);
	fixture_lose(f, 1, 0, MSG_CONFIRM);
	fixture_resync(f, 1);
	fixture_run_ms(f, 1);
	fixture_lock_ok(f, 1, "k", "v", LEASE_MS);
	return f;
}

static void own_master_hears_of_a_release_while_it_learns(void **state)
{
	(void)state;
	struct fixture *f = own_promise_is_reported();
	fixture_delay(f, 1, 0, MSG_RELEASE);
	uint64_t tag = fixture_release(f, 1, "k", "v");
	fixture_let_go_of(f, MSG_SYNC);
	fixture_run_ms(f, 5);
	assert_int_equal(fixture_stats(f, 1).promises, 1);
	fixture_let_go(f);
	assert_true(fixture_is_ok(f, tag));
	assert_int_equal(fixture_stats(f, 1).promises, 0);
	assert_free_after_a_restart(f, 2);
}

static void own_promise_is_verified(void **state)
{
	(void)state;
	struct fixture *f = own_promise_is_reported();
	fixture_let_go(f);
	fixture_run_ms(f, 5);
	assert_int_equal(fixture_stats(f, 1).promises, 1);
	fixture_lose(f, 2, 1, MSG_PREPARE);
	fixture_lose(f, 2, 1, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "v")), OUT_OK);
	fixture_run_ms(f, VERIFIED_MS);
	assert_free_after_a_restart(f, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(confirmed_promise_is_verified),
		cmocka_unit_test(own_master_hears_of_a_release_while_it_learns),
		cmocka_unit_test(own_promise_is_verified),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
