/* A comparison has found a lock that its master lacks, and the first question of the repair comes
 * to nothing. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { LEASE_MS = 60000, ATTEMPT_MS = 1000, WAIT_MS = 1020 /* T_wait */, PROMISE_MS = 2000 };

static bool is_about_one_key(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	return m->type == MSG_SYNC && (m->flags & MSG_ONE_KEY) != 0;
}

/* Danger: the lock stays on a bare majority. */
static void lost_question_is_asked_again(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 3, "k", "v", LEASE_MS);
	f->lose = is_about_one_key;
	fixture_missed(f, 3);
	fixture_run_ms(f, 10);
	f->lose = NULL;
	fixture_run_ms(f, ATTEMPT_MS + 2 * WAIT_MS + 100);
	fixture_assert_copy(f, 3, "k", "v");
	fixture_free(f);
}

/* Danger: the master is not active for the minute in which the repair waits for another one. */
static void comparison_ends_while_a_master_cannot_report(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 3, "k", "v", LEASE_MS);
	fixture_crash(f, 2);
	fixture_restart(f, 2);
	fixture_missed(f, 3);
	fixture_run_ms(f, ATTEMPT_MS);
	assert_false(fixture_is_active(f, 3));
	fixture_run_ms(f, 2 * (uint64_t)PROMISE_MS);
	assert_true(fixture_is_active(f, 3));
	fixture_free(f);
}

static void fifth_has_no_ceiling(struct engine_config *cfg)
{
	if (cfg->self == 5)
		cfg->ceiling_n = 1;
}

/* Master 1 is near to all and votes first, so no other one can report to it yet. Master 5 never
 * can. Danger: it is the only one that is asked again, and no later comparison begins. */
static void comparison_asks_all_again_that_could_not_report(void **state)
{
	struct fixture *f = fixture_new_masters(5, 4, fifth_has_no_ceiling);
	for (unsigned i = 0; i < 400; i++) { /* each slot has a floor above that ceiling */
		char key[16];
		(void)snprintf(key, sizeof key, "x%u", i);
		fixture_lock_ok(f, 1, key, "v", 100);
	}
	fixture_run_ms(f, 200);
	for (unsigned a = 1; a <= 5; a++)
		for (unsigned b = 1; b <= 5; b++)
			f->way_ms[a][b] = a == 1 || b == 1 ? 1 : 20;
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, 5, 0);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 5 * (uint64_t)ATTEMPT_MS);
	fixture_lock_missed_by(f, 3, 1, "k", "v", LEASE_MS);
	fixture_missed(f, 1);
	fixture_run_ms(f, 5 * (uint64_t)ATTEMPT_MS);
	fixture_assert_copy(f, 1, "k", "v");
	fixture_free(f);
}

/* The report of a lock that is over and the CONFIRM of the next one come together. Danger: the next
 * one stays on a bare majority. */
static void report_hides_no_confirm(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 3, "k", "first", LEASE_MS);
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	fixture_missed(f, 3);
	fixture_run_ms(f, 2);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "first")));
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_delay(f, 1, 3, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "k", "second", LEASE_MS);
	fixture_let_go_of(f, MSG_SYNC);
	fixture_let_go(f);
	fixture_run_ms(f, ATTEMPT_MS + WAIT_MS);
	fixture_assert_copy(f, 3, "k", "second");
	fixture_free(f);
}

/* The other master leaves in the middle of a comparison. Danger: this one waits for a report for
 * ever, is not active, and holds up the next change of the masters. */
static void comparison_ends_when_the_master_is_left_alone(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(2, 2, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_missed(f, 1);
	fixture_run_ms(f, 10);
	assert_false(fixture_is_active(f, 1));
	fixture_change_masters(f, &m, 0, 2);
	fixture_run_ms(f, ATTEMPT_MS);
	assert_true(fixture_is_active(f, 1));
	fixture_free(f);
}

/* Danger: a new master is active while it compares, and the operator stops another one. */
static void comparison_of_a_new_master_is_reported(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(3, 2, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_change_masters(f, &m, 3, 0);
	assert_true(fixture_is_active(f, 3));
	assert_true(fixture_stats(f, 3).comparing);
	fixture_run_ms(f, 5 * (uint64_t)ATTEMPT_MS);
	assert_false(fixture_stats(f, 3).comparing);
	fixture_free(f);
}

/* Danger: it waits for a master that is linked and does not hear it, while others could report. */
static void comparison_does_without_a_deaf_master(void **state)
{
	for (unsigned deaf = 2; deaf <= 5; deaf++) {
		struct fixture *f = fixture_new(5, fixture_one_slot);
		fixture_lock_missed_by(f, deaf == 2 ? 3 : 2, 1, "k", "v", LEASE_MS);
		f->cut[1][deaf] = true;
		fixture_missed(f, 1);
		fixture_run_ms(f, 8 * (uint64_t)ATTEMPT_MS);
		assert_true(fixture_is_active(f, 1));
		fixture_assert_copy(f, 1, "k", "v");
		fixture_free(f);
	}
}

static void third_has_a_low_ceiling(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	if (cfg->self == 3)
		cfg->ceiling_n = UINT64_C(1800000000000000) - UINT64_C(1577836800000000) +
				 3000000; /* for 3 s of the fixture's wall clock */
}

/* Master 3 cannot raise its ceiling, so the repair of each new lock fails. Danger: it never
 * compares, and keeps a copy whose release it has missed. */
static void failing_repairs_put_no_comparison_off(void **state)
{
	struct fixture *f = fixture_new(3, third_has_a_low_ceiling);
	fixture_lock_ok(f, 1, "k", "v", LEASE_MS);
	fixture_lose(f, 0, 3, MSG_RELEASE);
	for (char key[] = "A"; *key <= 'Z'; ++*key) {
		fixture_lock_ok(f, 1, key, "v", 3000);
		if (*key == 'P') {
			assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "v")));
			fixture_assert_copy(f, 3, "k", "v");
			fixture_missed(f, 3);
		}
		fixture_run_ms(f, 500);
	}
	assert_int_equal(fixture_outcome(f, fixture_read(f, 3, "k", false)), OUT_NULL);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lost_question_is_asked_again),
		cmocka_unit_test(comparison_ends_while_a_master_cannot_report),
		cmocka_unit_test(comparison_asks_all_again_that_could_not_report),
		cmocka_unit_test(report_hides_no_confirm),
		cmocka_unit_test(comparison_ends_when_the_master_is_left_alone),
		cmocka_unit_test(comparison_of_a_new_master_is_reported),
		cmocka_unit_test(comparison_does_without_a_deaf_master),
		cmocka_unit_test(failing_repairs_put_no_comparison_off),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
