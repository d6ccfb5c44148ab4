/* A RELEASE reaches half of an even number of masters (protocol.md 2.6, Release 6). Danger: neither
 * half is a majority, each repetition says BUSY, and the key is shut until its lease ends. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static enum outcome release(struct fixture *f)
{
	uint64_t tag = fixture_release(f, 1, "k", "v");
	for (unsigned ms = 0; ms < 3000 && fixture_result(f, tag) == NULL; ms++)
		fixture_run_ms(f, 1);
	return fixture_reply(f, tag)->outcome;
}

static void repetition_frees_the_key(void **state)
{
	for (unsigned n = 2; n <= 4; n += 2) {
		struct fixture *f = fixture_new(n, fixture_one_slot);
		fixture_lock_ok(f, 1, "k", "v", 60000);
		fixture_run_ms(f, 3000);
		for (unsigned id = n / 2 + 1; id <= n; id++)
			fixture_lose(f, 1, id, MSG_RELEASE);
		uint64_t first = fixture_release(f, 1, "k", "v");
		fixture_let_go(f);
		fixture_run_ms(f, 2100);
		assert_int_equal(fixture_outcome(f, first), OUT_UNKNOWN);
		assert_true(release(f) == OUT_OK || release(f) == OUT_OK);
		fixture_lock_ok(f, 2, "k", "w", 1000);
		fixture_free(f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(repetition_frees_the_key)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
