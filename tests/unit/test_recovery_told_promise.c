/* A master that learns is told of an attempt that is under way. Its coordinator gives it up, and
 * does not tell that master, which had no vote to give. Nobody holds the key. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static void shut(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(2, 1, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	m = fixture_next(&m, 2, 0);
	fixture_config(f, 2, &m);
	fixture_config(f, 1, &m);
	fixture_run_ms(f, 5); /* 1 votes */
	f->hold = true;
	uint64_t tag = fixture_lock(f, 1, "a", "x", 30000); /* its own vote is there */
	fixture_status(f, 2, NODE_RESYNC);
	f->hold = false;
	fixture_run_ms(f, 1);
	unsigned ms = 1;
	for (; ms < 40000; ms += 10) {
		if (fixture_is_ok(f, tag))
			break;
		if (fixture_result(f, tag) != NULL)
			tag = fixture_lock(f, 1, "a", "x", 30000);
		fixture_run_ms(f, 10);
	}
	printf("locked after %u ms, 2 votes: %u\n", ms, fixture_stats(f, 2).slots_voting);
	assert_true(ms < 1000);
	fixture_free(f);
}

/* Two of three masters were killed, and end their D_Q one after the other. The masters have changed
 * before, so each asks for reports. Danger: both doubt an attempt of the waiter, for its lease. */
static void aborted_attempt_is_not_doubted_after_an_outage(void **)
{
	for (unsigned ms = 0; ms < 60; ms += 5) {
		struct fixture *f = fixture_new_masters(4, 4, fixture_one_slot);
		struct engine_members m = fixture_members(f, 1);
		fixture_change_masters(f, &m, 0, 4);
		fixture_move_apart(f, 5);
		fixture_crash(f, 4);
		for (unsigned id = 2; id <= 3; id++) {
			fixture_crash(f, id);
			fixture_restart(f, id);
			fixture_status(f, id, NODE_RESYNC);
		}
		uint64_t tag = fixture_lock_wait(f, 1, "a", "waiter", 60000, 100000);
		fixture_run_ms(f, 2000 + ms);
		for (unsigned id = 2; id <= 3; id++) {
			fixture_activate(f, id, engine_hlc(f->node[1].engine));
			fixture_run_ms(f, 3000);
		}
		assert_true(fixture_is_ok(f, tag));
		fixture_free(f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(shut),
		cmocka_unit_test(aborted_attempt_is_not_doubted_after_an_outage),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
