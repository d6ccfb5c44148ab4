/* A master has a promise, and another one answers that it has the lock. Danger: the first one takes
 * that for a CONFIRM, and shows or keeps a lock that is over. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LONG_MS = 60000 };

/* Master 4 has missed the RELEASE, master 5 the CONFIRM, too. */
static void released_lock_is_not_shown_anew(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(5, fixture_one_slot);
	fixture_lose(f, 1, 5, MSG_CONFIRM);
	fixture_lose(f, 0, 4, MSG_RELEASE);
	fixture_lose(f, 0, 5, MSG_RELEASE);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "a", LONG_MS)), OUT_OK);
	assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "a")), OUT_OK);
	fixture_crash(f, 1);
	fixture_let_go(f);
	fixture_run_ms(f, 30000);
	assert_int_equal(fixture_reply(f, fixture_read(f, 5, "k", false))->outcome, OUT_NULL);
	fixture_free(f);
}

/* Master 3 has only the TRYLOCK. The others end the lock after 6 s. */
static void promise_does_not_outlive_a_shortened_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	fixture_lose(f, 4, 3, MSG_CONFIRM);
	assert_int_equal(fixture_await(f, fixture_lock(f, 4, "k", "a", LONG_MS)), OUT_OK);
	fixture_cut(f, 4, 3, true);
	assert_int_equal(fixture_await(f, fixture_op(f, 4,
						  (struct op_request){.kind = OP_EXTEND,
							  .key = bytes_str("k"),
							  .value = bytes_str("a"),
							  .new_value = bytes_str("a"),
							  .exact = true,
							  .has_ttl = true,
							  .ttl_ms = 6000})),
		OUT_OK);
	fixture_crash(f, 4);
	fixture_let_go(f);
	fixture_run_ms(f, 15000);
	fixture_crash(f, 2);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "b", LONG_MS)), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(released_lock_is_not_shown_anew),
		cmocka_unit_test(promise_does_not_outlive_a_shortened_lock),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
