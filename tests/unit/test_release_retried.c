/* Masters refuse the guard of a RELEASE, and its coordinator prepares again after a pause
 * (protocol.md 2.6, Release 3). Danger: it acts on what it knew before the pause. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, RELEASER = 4, STRANGER = 5, NODES = 5, TTL_MS = 60000 };

/* A stranger's PREPARE comes before the RELEASE to the masters from @first on. */
static uint64_t refused_release(struct fixture *f, unsigned first)
{
	for (unsigned id = first; id <= MASTERS; id++)
		fixture_delay(f, RELEASER, id, MSG_RELEASE);
	uint64_t release = fixture_release(f, RELEASER, "k", "v");
	fixture_run_ms(f, 5);
	(void)fixture_await(f, fixture_release(f, STRANGER, "k", "stranger"));
	fixture_let_go(f);
	fixture_pause(f, RELEASER, true);
	return release;
}

/* Danger: the release takes the lock of the next holder, who uses the same value. */
static void next_lock_of_the_same_value_stays(void **state)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "v", 200);
	fixture_run_ms(f, 190);
	uint64_t release = refused_release(f, 1);
	fixture_run_ms(f, 15);
	fixture_lock_ok(f, 1, "k", "v", TTL_MS);
	fixture_pause(f, RELEASER, false);
	assert_int_equal(fixture_await(f, release), OUT_NOTFOUND);
	assert_int_equal(fixture_lock_at_last(f, 1, "k", "third", TTL_MS), OUT_HELD);
	fixture_free(f);
}

static void long_operations(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	cfg->op_timeout_ms = 4000;
}

/* Danger: the master whose copy was removed repairs the key and accepts a write, and the release of
 * the old value says OK all the same. */
static void write_at_a_repaired_copy_is_not_overlooked(void **state)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, long_operations);
	fixture_lock_ok(f, 1, "k", "v", TTL_MS);
	fixture_run_ms(f, 3000);
	uint64_t release = refused_release(f, 2);
	(void)fixture_await(f, fixture_extend(f, STRANGER, "k", "v", TTL_MS));
	fixture_run_ms(f, 1400);
	fixture_cut(f, STRANGER, 2, true);
	fixture_link(f, STRANGER, 2, false);
	assert_int_equal(fixture_await(f, fixture_update(f, STRANGER, "k", "v", "w")), OUT_OK);
	assert_int_equal(fixture_await(f, fixture_release(f, STRANGER, "k", "w")), OUT_OK);
	f->way_ms[RELEASER][3] = 5;
	fixture_pause(f, RELEASER, false);
	assert_int_equal(fixture_await(f, release), OUT_UNKNOWN);
	fixture_free(f);
}

/* Danger: the same, where the first PREPARE is refused and no RELEASE was sent yet. */
static void lock_that_is_younger_than_the_request_stays(void **state)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "v", 300);
	(void)fixture_await(f, fixture_release(f, STRANGER, "k", "stranger"));
	uint64_t release = fixture_release(f, RELEASER, "k", "v");
	assert_null(fixture_result(f, release));
	fixture_pause(f, RELEASER, true);
	fixture_run_ms(f, 350);
	fixture_lock_ok(f, 1, "k", "v", TTL_MS);
	fixture_run_ms(f, 10);
	fixture_pause(f, RELEASER, false);
	assert_int_equal(fixture_await(f, release), OUT_NOTFOUND);
	assert_int_equal(fixture_lock_at_last(f, 1, "k", "third", TTL_MS), OUT_HELD);
	fixture_free(f);
}

/* Danger: a change of the masters puts a release off. When it goes on, its node is the sticky
 * coordinator of the next lock of that value. */
static void lock_that_came_while_the_release_was_put_off_stays(void **state)
{
	for (unsigned gap_ms = 100; gap_ms <= 400; gap_ms += 60) {
		struct fixture *f = fixture_new_masters(4, 4, fixture_one_slot);
		fixture_lock_ok(f, 1, "k", "v", 200);
		fixture_run_ms(f, 150);
		struct engine_members before = fixture_members(f, 1);
		struct engine_members next = fixture_next(&before, 0, 4);
		fixture_config(f, 1, &next);
		uint64_t release = fixture_release(f, 1, "k", "v");
		fixture_run_ms(f, gap_ms);
		uint64_t lock = fixture_lock(f, 1, "k", "v", TTL_MS);
		fixture_run_ms(f, 1);
		for (unsigned id = 2; id <= 4; id++)
			fixture_config(f, id, &next);
		assert_int_equal(fixture_await(f, lock), OUT_OK);
		assert_int_equal(fixture_await(f, release), OUT_NOTFOUND);
		assert_int_equal(fixture_lock_at_last(f, 3, "k", "third", TTL_MS), OUT_HELD);
		fixture_free(f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(next_lock_of_the_same_value_stays),
		cmocka_unit_test(write_at_a_repaired_copy_is_not_overlooked),
		cmocka_unit_test(lock_that_is_younger_than_the_request_stays),
		cmocka_unit_test(lock_that_came_while_the_release_was_put_off_stays),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
