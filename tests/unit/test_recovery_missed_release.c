/* RELEASE overtakes a report that was made before it, at a master that learns what others hold
 * after a change. The copy that comes of it must be looked into, or the next restart shuts the key.
 */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static void missed(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 4, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_missed_by(f, 1, 3, "a", "x", 60000);
	m = fixture_next(&m, 0, 4);
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 20);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_let_go(f);
	fixture_run_ms(f, 5000);
	fixture_resync(f, 1);
	fixture_run_ms(f, 3000);
	unsigned ms = 0;
	for (; ms < 70000; ms += 500) {
		uint64_t tag = fixture_lock(f, 2, "a", "y", 1000);
		fixture_run_ms(f, 500);
		if (fixture_is_ok(f, tag))
			break;
	}
	assert_in_range(ms, 0, 1000);
	fixture_free(f);
}

/* Master 1 has missed a release. Master 2 has restarted and doubts that lock, and says so when the
 * first one compares. */
static void doubt_of_another_master_confirms_no_copy(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(4, fixture_one_slot);
	fixture_lock_ok(f, 3, "a", "x", 60000);
	fixture_lose(f, 0, 1, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 3, "a", "x")), OUT_OK);
	fixture_run_ms(f, 5000);
	fixture_lose(f, 2, 4, MSG_SYNC);
	fixture_lose(f, 2, 0, MSG_READ);
	fixture_resync(f, 2);
	fixture_run_ms(f, 20);
	assert_int_equal(fixture_stats(f, 2).shadows, 1);
	fixture_missed(f, 1);
	fixture_run_ms(f, 500);
	assert_int_equal(fixture_stats(f, 1).leases, 0);
	fixture_free(f);
}

/* Master 3 has missed a release and the next grant. Its old copy ends after it has met the new
 * lock in a comparison, and before an answer to the verification. Danger: no repair begins, and
 * the holder loses its lock with the next restart. */
static void old_copy_ends_after(unsigned ms)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "old", 60000);
	fixture_run_ms(f, 1500);
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_lose(f, 1, 3, MSG_CONFIRM);
	fixture_delay(f, 1, 3, MSG_RELEASE);
	fixture_delay_reply(f, 0, 3, MSG_READ);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "old")));
	fixture_lock_ok(f, 1, "k", "new", 60000);
	fixture_missed(f, 3);
	fixture_run_ms(f, ms);
	fixture_assert_copy(f, 3, "k", "old");
	fixture_let_go_of(f, MSG_RELEASE);
	fixture_let_go(f);
	fixture_run_ms(f, 2000);
	fixture_crash(f, 2);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "new", 60000)), OUT_OK);
	fixture_free(f);
}

static void old_copy_hides_no_lock_from_a_comparison(void **state)
{
	(void)state;
	old_copy_ends_after(10);
	old_copy_ends_after(600);
}

/* The coordinator dies with its CONFIRMs, so the others report the new lock as a promise. */
static void old_copy_hides_no_unconfirmed_lock(void **state)
{
	(void)state;
	enum { COORDINATOR = 4 };
	struct fixture *f = fixture_new_masters(COORDINATOR, 3, fixture_one_slot);
	fixture_lock_ok(f, COORDINATOR, "k", "old", 60000);
	fixture_run_ms(f, 1500);
	fixture_sever(f, COORDINATOR, 3);
	fixture_lose(f, COORDINATOR, 0, MSG_CONFIRM);
	assert_true(fixture_is_ok(f, fixture_release(f, COORDINATOR, "k", "old")));
	fixture_lock_ok(f, COORDINATOR, "k", "new", 60000);
	fixture_crash(f, COORDINATOR);
	fixture_delay_reply(f, 0, 3, MSG_READ); /* the repair is due before the copy is ruled out */
	fixture_missed(f, 3);
	fixture_run_ms(f, 600);
	fixture_let_go(f);
	fixture_run_ms(f, 2400);
	fixture_crash(f, 2);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "new", 60000)), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(missed),
		cmocka_unit_test(old_copy_hides_no_unconfirmed_lock),
		cmocka_unit_test(old_copy_hides_no_lock_from_a_comparison),
		cmocka_unit_test(doubt_of_another_master_confirms_no_copy),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
