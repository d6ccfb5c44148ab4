/* A RELEASE by a value that was written over finds that value at one master, nothing at another
 * one, and the third is away. That looks like the holder's release of a lock on a bare majority.
 * The danger: it is taken for one, and a second client gets the key. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { FIRST_MS = 2000, EXTENDED_MS = 30000, OPERATION_MS = 2100 };

/* Masters 1 and 2 have the extension, masters 1 and 3 the write. A sticky write carries no lease,
 * so the copy of master 3 runs out, and the one that was not written over guards the key. */
static void copy_with_the_old_value_keeps_the_extension(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "mine", FIRST_MS);
	fixture_lose(f, 1, 3, MSG_EXTEND);
	assert_true(fixture_is_ok(f, fixture_extend(f, 1, "k", "mine", EXTENDED_MS)));
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	assert_true(fixture_is_ok(f, fixture_update(f, 1, "k", "mine", "heir")));
	fixture_let_go(f);
	fixture_run_ms(f, FIRST_MS + 1000);
	assert_int_equal(fixture_stats(f, 3).leases, 0);
	fixture_crash(f, 1);
	uint64_t release = fixture_release(f, 3, "k", "mine");
	fixture_run_ms(f, OPERATION_MS);
	assert_int_not_equal(fixture_outcome(f, release), OUT_OK);
	assert_int_not_equal(fixture_lock_at_last(f, 3, "k", "other", EXTENDED_MS), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(copy_with_the_old_value_keeps_the_extension),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
