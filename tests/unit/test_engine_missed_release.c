/* One master misses a RELEASE and the grant that follows, and keeps its copy of the old lock. The
 * holder of the later lock must not pay for that when a master is restarted, added or removed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

static enum outcome extend(struct fixture *f, const char *value)
{
	uint64_t tag = fixture_extend(f, 1, "a", value, 5000);
	fixture_run_ms(f, 500);
	const struct fixture_result *r = fixture_result(f, tag);
	return r == NULL ? OUT_UNKNOWN : r->r.outcome;
}

/* "old" is released and "new" granted; master 3 knows the old lock only, which lasts a minute. */
static void miss_a_release(struct fixture *f)
{
	fixture_lock_ok(f, 1, "a", "old", 60000);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "old")), OUT_OK);
	fixture_lock_missed_by(f, 1, 3, "a", "new", 5000);
}

/* The danger: the later lock stands on a bare majority for as long as the old one lasts, and an
 * ordinary restart takes that majority away. */
static void test_holder_keeps_its_lock_when_a_master_restarts(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_short_attempts);
	miss_a_release(f);
	for (unsigned i = 0; i < 6; i++)
		assert_int_equal(extend(f, "new"), OUT_OK);
	fixture_resync(f, 2);
	for (unsigned i = 0; i < 6; i++)
		assert_int_equal(extend(f, "new"), OUT_OK);
	fixture_free(f);
}

/* A master that hears of the later grant lets its copy of the old lock go at once. */
static void test_confirm_of_a_later_grant_ends_the_old_copy(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_short_attempts);
	fixture_lock_ok(f, 1, "a", "old", 60000);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "old")), OUT_OK);
	assert_int_equal(fixture_stats(f, 3).leases, 1);
	fixture_lock_ok(f, 1, "a", "new", 5000);
	assert_int_equal(fixture_stats(f, 3).leases, 0);
	fixture_free(f);
}

/* Two changes of the masters, the holder extending all the time. */
static void replace(const uint8_t joined[2], const uint8_t departed[2])
{
	struct fixture *f = fixture_new_masters(4, 3, fixture_quick_slot);
	struct engine_members m = fixture_members(f, 1);
	miss_a_release(f);
	for (unsigned step = 0; step < 2; step++) {
		assert_int_equal(extend(f, "new"), OUT_OK);
		fixture_change_masters(f, &m, joined[step], departed[step]);
	}
	for (unsigned i = 0; i < 12; i++)
		assert_int_equal(extend(f, "new"), OUT_OK);
	fixture_free(f);
}

static void test_holder_keeps_its_lock_when_a_master_is_added_then_one_removed(void **state)
{
	(void)state;
	replace((uint8_t[]){4, 0}, (uint8_t[]){0, 2});
	replace((uint8_t[]){4, 0}, (uint8_t[]){0, 3});
}

static void test_holder_keeps_its_lock_when_a_master_is_removed_then_one_added(void **state)
{
	(void)state;
	replace((uint8_t[]){0, 4}, (uint8_t[]){2, 0});
	replace((uint8_t[]){0, 4}, (uint8_t[]){3, 0});
}

#define HOUR_US UINT64_C(3600000000)

static void first_clock_ahead(struct engine_config *c)
{
	fixture_quick_slot(c);
	if (c->self == 1) /* its wall clock is an hour ahead, and its tokens with it */
		c->start_n = UINT64_C(1800000000000000) - UINT64_C(1577836800000000) + HOUR_US;
}

static bool lose_reports_to_3(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	(void)from;
	return to == 3 && m->type == MSG_REPLY && m->req_type == MSG_SYNC;
}

/* The danger: the later lock expires where a copy of the old one stands behind it, its token is
 * remembered by that copy alone, and master 3 sets that copy aside when it is told of it. */
static void test_tokens_rise_while_masters_leave(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 4, first_clock_ahead);
	struct engine_members m = fixture_members(f, 2);
	fixture_lock_ok(f, 2, "a", "old", 5000);
	fixture_lose(f, 2, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "a", "old")), OUT_OK);
	fixture_let_go(f);
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_lose(f, 1, 3, MSG_CONFIRM);
	uint64_t tag = fixture_lock(f, 1, "a", "new", 1000);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	uint64_t token = fixture_result(f, tag)->r.token;
	fixture_let_go(f);
	fixture_lose(f, 2, 3, MSG_RELEASE);
	/* 4 leaves. 1 and 2 are in sync at once, 3 takes longer; meanwhile the later lock expires.
	 */
	f->lose = lose_reports_to_3;
	m = fixture_next(&m, 0, 4);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 1300);
	f->lose = NULL;
	fixture_change_masters(f, &m, 0, 2);
	m = fixture_next(&m, 0, 1);
	fixture_crash(f, 1);
	fixture_config(f, 3, &m);
	fixture_config(f, 5, &m);
	fixture_run_ms(f, 5000);
	tag = fixture_lock(f, 5, "a", "next", 1000);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_true(fixture_result(f, tag)->r.token > token);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_holder_keeps_its_lock_when_a_master_restarts),
		cmocka_unit_test(test_confirm_of_a_later_grant_ends_the_old_copy),
		cmocka_unit_test(
			test_holder_keeps_its_lock_when_a_master_is_added_then_one_removed),
		cmocka_unit_test(
			test_holder_keeps_its_lock_when_a_master_is_removed_then_one_added),
		cmocka_unit_test(test_tokens_rise_while_masters_leave),
	};
	return cmocka_run_group_tests_name("engine_missed_release", tests, NULL, NULL);
}
