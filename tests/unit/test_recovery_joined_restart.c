/* The master that was added last restarts while another one is away. What it has forgotten has
 * ended after the longest lease, so it has to vote then: without it there is no majority, and no
 * change of the masters either. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void short_leases(struct engine_config *c)
{
	fixture_short_attempts(c);
	c->max_lease_ms = 2000;
}

/* What the control thread does: T_wait, ask, and after the quarantine a vote above a floor. */
static void restart(struct fixture *f, unsigned id)
{
	const struct engine_config *c = &f->node[id].cfg;
	fixture_resync(f, id);
	fixture_run_ms(f, engine_quarantine_ns(c->max_lease_ms, 100, c->drift_ppm) / 1000000 + 1);
	fixture_activate(f, id, c->start_n + 1);
	fixture_run_ms(f, 10000);
}

static void third_of_three(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(3, 2, short_leases);
	struct engine_members m = fixture_members(f, 1);
	m = fixture_next(&m, 3, 0);
	fixture_config_all(f, &m);
	fixture_until_in_sync(f, &m);
	fixture_run_ms(f, 60000);
	fixture_crash(f, 1); /* for good */
	restart(f, 3);
	assert_int_equal(fixture_stats(f, 3).slots_voting, fixture_stats(f, 3).slots);
	fixture_lock_ok(f, 2, "a", "x", 1000);
	fixture_free(f);
}

static void fifth_of_five(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 4, short_leases);
	struct engine_members m = fixture_members(f, 1);
	m = fixture_next(&m, 5, 0);
	fixture_config_all(f, &m);
	fixture_until_in_sync(f, &m);
	fixture_run_ms(f, 60000);
	fixture_crash(f, 1);
	fixture_crash(f, 2);
	restart(f, 5);
	assert_int_equal(fixture_stats(f, 5).slots_voting, fixture_stats(f, 5).slots);
	fixture_free(f);
}

/* Of the two masters before it one is a blocking set. But a release by the three leaves one copy.
 */
static void late_report_brings_no_released_lock_back(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(3, 2, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	fixture_change_masters(f, &m, 3, 0);
	fixture_run_ms(f, 2000);
	uint64_t lock = fixture_lock(f, 2, "k", "v", 50000);
	assert_int_equal(fixture_outcome(f, lock), OUT_OK);
	fixture_cut(f, 1, 2, true);
	fixture_cut(f, 1, 3, true);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "v")), OUT_OK);
	fixture_crash(f, 2);
	fixture_crash(f, 3); /* a stop in good order: it holds nothing */
	fixture_restart(f, 3);
	fixture_activate(f, 3, fixture_reply(f, lock)->token + 1);
	fixture_run_ms(f, 1000);
	fixture_cut(f, 1, 3, false);
	fixture_run_ms(f, 2000);
	assert_int_equal(fixture_stats(f, 3).slots_voting, fixture_stats(f, 3).slots);
	uint64_t read = fixture_read(f, 3, "k", true);
	fixture_run_ms(f, 1000);
	assert_int_not_equal(fixture_outcome(f, read), OUT_OK);
	fixture_free(f);
}

/* Master 4 has lost its state file, and starts with the configuration of before it was added. So it
 * takes itself for a new master. The next change comes before it has learned. */
static void master_that_seems_new_reports_no_empty_memory(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 2, fixture_quick_slot);
	struct engine_members first = fixture_members(f, 4), m = first;
	fixture_change_masters(f, &m, 4, 0);
	fixture_run_ms(f, 2000);
	fixture_lock_missed_by(f, 1, 2, "k", "holder", 50000);
	fixture_cut(f, 1, 4, true);
	fixture_crash(f, 4);
	fixture_restart(f, 4);
	fixture_move(f, 4, &first);
	fixture_move(f, 4, &m);
	fixture_status(f, 4, NODE_RESYNC);
	fixture_crash(f, 1);
	m = fixture_next(&m, 5, 0);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 2000);
	assert_int_not_equal(fixture_lock_at_last(f, 2, "k", "rival", 1000), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(third_of_three),
		cmocka_unit_test(fifth_of_five),
		cmocka_unit_test(master_that_seems_new_reports_no_empty_memory),
		cmocka_unit_test(late_report_brings_no_released_lock_back),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
