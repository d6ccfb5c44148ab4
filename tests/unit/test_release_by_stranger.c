/* A client releases a key that it does not hold, as Redlock clients do after each failed attempt.
 * Danger: masters seal the ballot of its PREPARE, and refuse the votes that another lock needs. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TTL_MS = 60000, SETTLE_MS = 5000 };

/* Node 1 grants with master 2 and dies. Master 2 passes its vote on to master 3. */
static void vote_is_still_passed_on(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose(f, 1, 3, 0);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_crash(f, 1);
	fixture_let_go(f);
	fixture_run_ms(f, 5);
	(void)fixture_release(f, 3, "k", "stranger");
	fixture_run_ms(f, SETTLE_MS);
	assert_int_equal(fixture_await(f, fixture_extend(f, 2, "k", "me", TTL_MS)), OUT_OK);
	fixture_free(f);
}

/* The PREPARE overtakes the TRYLOCK to master 3. Master 2 crashes before a repair could end. */
static void late_vote_still_counts(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_delay(f, 1, 3, 0);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_run_ms(f, 1);
	uint64_t tag = fixture_release(f, 3, "k", "stranger");
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, tag), OUT_NOTOWNER);
	fixture_run_ms(f, 500);
	fixture_crash(f, 2);
	fixture_run_ms(f, SETTLE_MS);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "me", TTL_MS)), OUT_OK);
	fixture_free(f);
}

/* A release comes at node 2 while each TRYLOCK of node 1 is on its way. */
static void free_key_stays_open(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_delay(f, 1, 0, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, 1, "k", "me", TTL_MS);
	for (unsigned ms = 0; ms < SETTLE_MS && fixture_result(f, tag) == NULL; ms += 2) {
		fixture_run_ms(f, 2);
		(void)fixture_release(f, 2, "k", "stranger");
		fixture_let_go_of(f, MSG_TRYLOCK);
	}
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	fixture_free(f);
}

static void low_ceiling(struct engine_config *cfg)
{
	cfg->ceiling_n = 1000;
}

static void release_of_a_free_key_waits_for_no_disk(void **state)
{
	(void)state;
	for (unsigned n = 1; n <= 3; n += 2) {
		struct fixture *f = fixture_new(n, low_ceiling);
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, 1, "k", "me")), OUT_NOTFOUND);
		fixture_free(f);
	}
}

/* The stranger's PREPARE reaches the masters before the holder's RELEASE, whose guard they refuse.
 * Danger: soon after a change of the masters the coordinator repeats that guard until its time is
 * over. */
static void refused_guard_is_not_repeated_after_a_change(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 4, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_change_masters(f, &m, 0, 4);
	fixture_run_ms(f, 20);
	fixture_lock_ok(f, 1, "k", "holder", 30000);
	f->hold = true;
	(void)fixture_release(f, 4, "k", "stranger");
	uint64_t release = fixture_release(f, 1, "k", "holder");
	f->hold = false;
	fixture_run_ms(f, 100);
	assert_true(fixture_is_ok(f, release));
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(vote_is_still_passed_on),
		cmocka_unit_test(late_vote_still_counts),
		cmocka_unit_test(free_key_stays_open),
		cmocka_unit_test(release_of_a_free_key_waits_for_no_disk),
		cmocka_unit_test(refused_guard_is_not_repeated_after_a_change),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
