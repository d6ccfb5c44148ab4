/* A lock that merely stays held costs no messages. Danger: a master asks about it until its lease
 * ends, and keeps a probe from other entries. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "cluster_fixture.h"

static void assert_quiet(struct fixture *f)
{
	fixture_run_ms(f, 20000);
	uint64_t before = f->messages;
	fixture_run_ms(f, 20000);
	assert_int_equal(f->messages - before, 0);
}

/* Until then no reader or watcher at master 3 is shown the lock. */
static void promise_that_others_hold_as_a_lock_becomes_one(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose(f, 1, 3, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "k", "V", 60000);
	fixture_let_go(f);
	fixture_crash(f, 1);
	assert_quiet(f);
	fixture_assert_copy(f, 3, "k", "V");
	fixture_free(f);
}

static void verification_hears_a_master_that_has_repaired(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(4, NULL);
	fixture_lock_missed_by(f, 1, 4, "k", "V", 60000);
	fixture_run_ms(f, 1500);
	fixture_crash(f, 3);
	fixture_lose(f, 1, 4, MSG_EXTEND);
	(void)fixture_extend(f, 1, "k", "stranger", 1000);
	fixture_run_ms(f, 2500);
	fixture_let_go(f);
	fixture_missed(f, 4);
	fixture_run_ms(f, 3000);
	fixture_assert_copy(f, 4, "k", "V");
	assert_quiet(f);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(promise_that_others_hold_as_a_lock_becomes_one),
		cmocka_unit_test(verification_hears_a_master_that_has_repaired),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
