/* What shows only beside thousands of operations: steps that are full, and rings that wrap. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "engine/state/state.h"

enum { TTL_MS = 60000 };

/* Danger: a reader or a watcher is shown a lock that no majority has granted. */
static void forgotten_attempt_is_not_confirmed(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "busy", "holder", TTL_MS);
	fixture_lose(f, 1, 2, MSG_TRYLOCK);
	fixture_lose_reply(f, 0, 1, MSG_TRYLOCK);
	fixture_lose(f, 1, 0, MSG_ABORT);
	fixture_cancel(f, 1, fixture_lock_wait(f, 1, "k", "gone", TTL_MS, 9000));
	fixture_run_ms(f, 1010);
	fixture_let_go(f);
	assert_int_equal(fixture_stats(f, 3).promises, 1);
	for (unsigned i = 0; i < ABORTED_MAX; i++) {
		f->n_results = 0;
		assert_int_equal(
			fixture_outcome(f, fixture_lock(f, 1, "busy", "poller", TTL_MS)), OUT_HELD);
	}
	struct op_request watch = {.kind = OP_WAITFOR, .key = bytes_str("k"), .wait_ms = 4000};
	assert_int_not_equal(fixture_await(f, fixture_op(f, 3, watch)), OUT_OK);
	assert_int_equal(fixture_stats(f, 3).promises, 0);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(forgotten_attempt_is_not_confirmed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
