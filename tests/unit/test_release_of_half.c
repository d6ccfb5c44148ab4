/* A RELEASE reaches half of an even number of masters (protocol.md 2.6, Release 6). Danger: neither
 * half is a majority, each repetition says BUSY, and the key is shut until its lease ends. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static enum outcome release(struct fixture *f)
{
	return fixture_await(f, fixture_release(f, 1, "k", "v"));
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

static void long_operations(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	cfg->op_timeout_ms = 4000;
}

/* Danger: the half that has released repairs the key and accepts a write, and the release of the
 * old value says OK all the same. */
static void release_that_a_write_has_overtaken_is_not_ok(void **state)
{
	for (unsigned n = 2; n <= 4; n += 2) {
		struct fixture *f = fixture_new_masters(n + 1, n, long_operations);
		fixture_lock_ok(f, 1, "k", "v", 60000);
		fixture_run_ms(f, 3000);
		for (unsigned id = n / 2 + 1; id <= n; id++)
			f->way_ms[n + 1][id] = 60;
		uint64_t old = fixture_release(f, n + 1, "k", "v");
		fixture_run_ms(f, 62);
		assert_int_equal(fixture_await(f, fixture_update(f, n, "k", "v", "w")), OUT_OK);
		assert_int_equal(fixture_await(f, fixture_release(f, n, "k", "w")), OUT_OK);
		assert_int_equal(fixture_await(f, old), OUT_UNKNOWN);
		fixture_free(f);
	}
}

static uint64_t release_by_name(struct fixture *f, unsigned node)
{
	return fixture_op(f, node,
		(struct op_request){.kind = OP_RELEASE,
			.key = bytes_str("k"),
			.value = bytes_str("v"),
			.idempotent = true});
}

/* The next holder uses the same value, and takes its lock up again after a release that one master
 * has noted. Danger: the release of the lock before finishes that one. */
static void assert_next_lock_stays(bool sent)
{
	enum { MASTERS = 4, OLD = 5, NEXT = 6 };
	struct fixture *f = fixture_new_masters(NEXT, MASTERS, long_operations);
	fixture_lock_ok(f, NEXT, "k", "v", 200);
	fixture_run_ms(f, 190);
	fixture_delay(f, OLD, 0, MSG_RELEASE);
	if (!sent) /* its first PREPARE is refused */
		(void)fixture_await(f, fixture_release(f, NEXT, "k", "stranger"));
	uint64_t old = release_by_name(f, OLD);
	if (sent) {
		fixture_run_ms(f, 5);
		(void)fixture_await(f, fixture_release(f, NEXT, "k", "stranger"));
	}
	fixture_let_go(f);
	fixture_pause(f, OLD, true);
	fixture_run_ms(f, 15);
	fixture_lock_ok(f, NEXT, "k", "v", 60000);
	for (unsigned id = 1; id < MASTERS; id++)
		fixture_lose(f, NEXT, id, MSG_RELEASE);
	assert_int_equal(fixture_await(f, release_by_name(f, NEXT)), OUT_UNKNOWN);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, fixture_extend(f, NEXT, "k", "v", 60000)), OUT_OK);
	fixture_cut(f, OLD, 3, true);
	fixture_link(f, OLD, 3, false);
	fixture_pause(f, OLD, false);
	assert_int_equal(fixture_await(f, old), OUT_UNKNOWN);
	assert_int_equal(fixture_lock_at_last(f, 1, "k", "third", 60000), OUT_HELD);
	fixture_free(f);
}

static void release_finishes_no_other_instance(void **state)
{
	assert_next_lock_stays(true);
}

static void release_finishes_no_younger_lock(void **state)
{
	assert_next_lock_stays(false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(repetition_frees_the_key),
		cmocka_unit_test(release_that_a_write_has_overtaken_is_not_ok),
		cmocka_unit_test(release_finishes_no_other_instance),
		cmocka_unit_test(release_finishes_no_younger_lock)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
