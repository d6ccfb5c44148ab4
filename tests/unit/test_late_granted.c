/* A TRYLOCK that says that the lock is granted comes late, by less than T_msg, to a master that has
 * refused the lock. What is over by then must not come back. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

enum { LEASE_MS = 300 };

/* Node 2 is granted "A" by masters 1 and 2, 100 ms after it has asked. Master 3 has refused it,
 * because it heard too late that the lock before is over. What node 2 sends to it after that is
 * delayed. */
static struct fixture *granted_by_two(void)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "before", 10000);
	fixture_delay(f, 2, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "before")), OUT_OK);
	fixture_delay(f, 2, 1, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, 2, "k", "A", LEASE_MS);
	fixture_delay(f, 2, 3, MSG_TRYLOCK);
	fixture_delay(f, 2, 3, MSG_CONFIRM);
	fixture_let_go_of(f, MSG_RELEASE);
	fixture_run_ms(f, 100);
	f->n_rules = 0;
	fixture_delay(f, 2, 3, MSG_TRYLOCK);
	fixture_delay(f, 2, 3, MSG_CONFIRM);
	/* Only what went to master 1 before the grant. */
	fixture_let_go_of(f, MSG_TRYLOCK);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	return f;
}

/* The lease is over at master 2. A quorum says that nobody holds the lock: then it is over for
 * good, and its holder cannot extend it any more. */
static void test_what_was_read_as_free_stays_free(void **state)
{
	(void)state;
	struct fixture *f = granted_by_two();
	fixture_run_ms(f, LEASE_MS - 100 + 10);
	uint64_t read = fixture_read(f, 1, "k", true);
	assert_int_equal(fixture_outcome(f, read), OUT_NULL);
	fixture_let_go(f);
	uint64_t extend = fixture_extend(f, 1, "k", "A", 10000);
	assert_int_not_equal(fixture_outcome(f, extend), OUT_OK);
	fixture_free(f);
}

static uint64_t release_everywhere(struct fixture *f, unsigned id)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_RELEASE,
			.key = bytes_str("k"),
			.value = bytes_str("A"),
			.idempotent = true});
}

/* Master 3 refuses the lock because of the one before. What is sent to it after that is late. */
static uint64_t lock_late_at_3(struct fixture *f, uint32_t lease_ms)
{
	fixture_delay(f, 2, 1, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, 2, "k", "A", lease_ms);
	f->n_rules = 0;
	fixture_delay(f, 2, 3, MSG_TRYLOCK);
	fixture_delay(f, 2, 3, MSG_CONFIRM);
	fixture_let_go_of(f, MSG_TRYLOCK); /* to master 1 */
	fixture_let_go_of(f, MSG_RELEASE);
	return tag;
}

/* A client that takes the nodes for independent servers releases its lock at nodes 2 and 4. The
 * first RELEASE reaches master 2 alone. Node 4, whose clock shows the microsecond in which the lock
 * was asked for, answers OK: master 2 knows of the release, and a majority does not hold the lock.
 * Then the TRYLOCK comes to master 3. */
static void test_released_lock_stays_released(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "before", 10000);
	fixture_delay(f, 2, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "before")), OUT_OK);
	fixture_run_ms(f, 1);
	uint64_t tag = lock_late_at_3(f, 10000);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_lose(f, 2, 1, MSG_RELEASE);
	fixture_lose(f, 2, 3, MSG_RELEASE);
	(void)release_everywhere(f, 2);
	assert_int_equal(fixture_outcome(f, release_everywhere(f, 4)), OUT_OK);
	fixture_let_go(f);
	assert_int_not_equal(fixture_outcome(f, fixture_extend(f, 1, "k", "A", 10000)), OUT_OK);
	fixture_free(f);
}

/* Masters 2 and 3 report the number of a lock: as their floor, or with the lock before. The first
 * release does so when it has released it, and master 1 may have acknowledged that before its
 * crash.
 */
static void test_number_that_was_learnt_stays_refused(void **state)
{
	(void)state;
	for (unsigned as_floor = 0; as_floor < 2; as_floor++) {
		struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
		fixture_lock_ok(f, 2, "k", "before", 60000);
		struct msg late = {.type = MSG_TRYLOCK,
			.flags = MSG_HAS_VALUE,
			.key = bytes_str("k"),
			.value = bytes_str("A"),
			.uid = {engine_hlc(f->node[2].engine) + 1000, f->node[4].cfg.cid},
			.lease_ms = 10000,
			.node = 4};
		fixture_msg(f, 4, 2, late);
		fixture_msg(f, 4, 3, late);
		if (as_floor)
			assert_true(fixture_is_ok(f, fixture_release(f, 2, "k", "before")));
		fixture_resync(f, 1);
		fixture_run_ms(f, 100);
		assert_int_equal(fixture_stats(f, 1).slots_voting, 1);
		late.flags |= MSG_GRANTED;
		fixture_msg(f, 4, 1, late);
		assert_int_equal(fixture_stats(f, 1).promises, 0);
		fixture_free(f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_what_was_read_as_free_stays_free),
		cmocka_unit_test(test_released_lock_stays_released),
		cmocka_unit_test(test_number_that_was_learnt_stays_refused),
	};
	return cmocka_run_group_tests_name("late_granted", tests, NULL, NULL);
}
