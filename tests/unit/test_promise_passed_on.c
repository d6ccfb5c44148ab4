/* A coordinator grants a lock and dies with its vote, before the third master has the request.
 * Danger: something keeps the second one from passing it on, and the holder cannot extend. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TTL_MS = 10000 };

static struct fixture *after_the_death(bool confirmed)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_run_ms(f, 1000);
	fixture_lose(f, 1, 3, 0);
	if (!confirmed)
		fixture_lose(f, 1, 2, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	fixture_crash(f, 1);
	fixture_run_ms(f, 50);
	return f;
}

static void assert_extended(struct fixture *f)
{
	fixture_run_ms(f, 1000);
	assert_int_equal(fixture_await(f, fixture_extend(f, 2, "k", "holder", TTL_MS)), OUT_OK);
	fixture_free(f);
}

static void passed_on_while_it_is_verified(void **state)
{
	(void)state;
	struct fixture *f = after_the_death(true);
	(void)fixture_extend(f, 3, "k", "stranger", TTL_MS);
	assert_extended(f);
}

static void passed_on_after_two_reasons_to_verify_it(void **state)
{
	(void)state;
	struct fixture *f = after_the_death(false);
	(void)fixture_extend(f, 2, "k", "holder", TTL_MS);
	(void)fixture_extend(f, 3, "k", "stranger", TTL_MS);
	assert_extended(f);
}

static void passed_on_by_a_master_that_has_just_become_active(void **state)
{
	(void)state;
	struct fixture *f = after_the_death(true);
	fixture_activate(f, 2, 0);
	assert_extended(f);
}

static bool count_trylocks_of_third(
	struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	*(unsigned *)f->lose_arg += from == 3 && m->type == MSG_TRYLOCK;
	return false;
}

/* Danger: its age leaves out the way of the report, and the TRYLOCK outlives its tombstone. */
static void reported_lock_is_not_passed_on(void **state)
{
	(void)state;
	unsigned trylocks = 0;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_crash(f, 3);
	fixture_restart(f, 3);
	fixture_run_ms(f, 1100);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	fixture_status(f, 3, NODE_RESYNC);
	fixture_run_ms(f, 20);
	assert_int_equal(fixture_stats(f, 3).leases, 1);
	f->lose = count_trylocks_of_third;
	f->lose_arg = &trylocks;
	fixture_crash(f, 1);
	(void)fixture_extend(f, 2, "k", "stranger", TTL_MS);
	fixture_run_ms(f, 1000);
	assert_int_equal(trylocks, 0);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(passed_on_while_it_is_verified),
		cmocka_unit_test(passed_on_after_two_reasons_to_verify_it),
		cmocka_unit_test(passed_on_by_a_master_that_has_just_become_active),
		cmocka_unit_test(reported_lock_is_not_passed_on),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
