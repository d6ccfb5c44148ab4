/* The grant of a waiter is held back while its client's machine is silent (frontend/presence.c).
 * Its lease may be over when it is taken, and the coordinator then asks again who refused it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

enum { LEASE_MS = 150, HELD_BACK_MS = 1500 };

/* A waiter of node 4 is granted "A" by masters 2 and 3. Master 1 has refused it, because it heard
 * too late that the lock before is over. */
static struct fixture *granted_by_two(uint64_t *tag)
{
	struct fixture *f = fixture_new_masters(4, 3, fixture_quick_slot);
	fixture_lock_ok(f, 2, "k", "before", 10000);
	*tag = fixture_op(f, 4,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str("k"),
			.value = bytes_str("A"),
			.ttl_ms = LEASE_MS,
			.has_ttl = true,
			.wait = true,
			.wait_ms = 10000,
			.receipt = true});
	fixture_run_ms(f, 50);
	fixture_delay(f, 2, 1, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "before")), OUT_OK);
	assert_int_equal(fixture_outcome(f, *tag), OUT_OK);
	assert_true(fixture_reply(f, *tag)->receipt);
	fixture_let_go(f);
	return f;
}

/* The lease is over everywhere. When the grant is taken, master 1 must not shut the key for another
 * lease: with master 3 away nobody could lock it. */
static void test_lock_that_ended_does_not_shut_the_key(void **state)
{
	(void)state;
	uint64_t tag;
	struct fixture *f = granted_by_two(&tag);
	fixture_run_ms(f, HELD_BACK_MS);
	fixture_taken(f, 4, tag);
	fixture_crash(f, 3);
	fixture_lock_ok(f, 2, "k", "next", LEASE_MS);
	fixture_free(f);
}

/* An EXTEND by value has reached master 2 alone. Longer than T_tomb after the end at master 3 a
 * quorum says that nobody holds the lock. */
static void test_what_was_read_as_free_stays_free(void **state)
{
	(void)state;
	uint64_t tag;
	struct fixture *f = granted_by_two(&tag);
	fixture_lose(f, 2, 1, MSG_EXTEND);
	fixture_lose(f, 2, 3, MSG_EXTEND);
	(void)fixture_extend(f, 2, "k", "A", 10000);
	fixture_run_ms(f, HELD_BACK_MS);
	f->n_rules = 0;
	uint64_t read = fixture_read(f, 3, "k", true);
	assert_int_equal(fixture_outcome(f, read), OUT_NULL);
	fixture_taken(f, 4, tag);
	uint64_t extend = fixture_extend(f, 1, "k", "A", 10000);
	assert_int_not_equal(fixture_outcome(f, extend), OUT_OK);
	fixture_free(f);
}

/* Danger: the promises of the dropped grant refuse the next attempt, or that has the old lease. */
static void test_dropped_grant_is_followed_by_a_whole_lease(void **state)
{
	uint64_t tag;
	struct fixture *f = granted_by_two(&tag);
	struct result old = *fixture_reply(f, tag);
	fixture_run_ms(f, LEASE_MS * 2 / 3);
	fixture_regrant(f, 4, tag);
	fixture_run_ms(f, 10);
	assert_true(fixture_is_ok(f, tag));
	assert_true(fixture_reply(f, tag)->token > old.token);
	assert_true(fixture_reply(f, tag)->valid_ms >= old.valid_ms + LEASE_MS * 2 / 3);
	fixture_free(f);
}

static void test_waiter_of_a_dropped_grant_waits_for_the_next_holder(void **state)
{
	uint64_t tag;
	struct fixture *f = granted_by_two(&tag);
	fixture_run_ms(f, HELD_BACK_MS);
	fixture_lock_ok(f, 2, "k", "rival", 10000);
	fixture_regrant(f, 4, tag);
	fixture_run_ms(f, 500);
	assert_null(fixture_result(f, tag));
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "rival")), OUT_OK);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

static void test_dropped_grant_ends_a_wait_that_is_over(void **state)
{
	uint64_t tag;
	struct fixture *f = granted_by_two(&tag);
	uint64_t next = fixture_lock_wait(f, 4, "k", "B", LEASE_MS, 60000);
	fixture_run_ms(f, 15000);
	fixture_regrant(f, 4, tag);
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_HELD);
	assert_int_equal(fixture_outcome(f, next), OUT_OK);
	fixture_free(f);
}

static uint64_t granted_in_a_short_wait(struct fixture *f, unsigned node, bool idempotent)
{
	uint64_t tag = fixture_op(f, node,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str("k"),
			.value = bytes_str("A"),
			.ttl_ms = 5000,
			.has_ttl = true,
			.wait = true,
			.wait_ms = 600,
			.idempotent = idempotent,
			.receipt = true});
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	return tag;
}

/* Danger: no attempt was refused, so the waiter has no reason to give. */
static void test_wait_whose_only_grant_was_dropped_ends_as_held(void **state)
{
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	uint64_t tag = granted_in_a_short_wait(f, 4, false);
	fixture_run_ms(f, 3000);
	fixture_regrant(f, 4, tag);
	assert_int_equal(fixture_outcome(f, tag), OUT_HELD);
	fixture_free(f);
}

/* Danger: it takes a ticket for a free key, and waits for the queue owner. */
static void test_next_waiter_takes_no_dropped_grant_for_a_lock(void **state)
{
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	uint64_t tag = granted_in_a_short_wait(f, 4, false);
	uint64_t next = fixture_lock_wait(f, 4, "k", "B", 5000, 60000);
	fixture_run_ms(f, 3000);
	fixture_delay(f, 4, 0, MSG_STAND);
	fixture_regrant(f, 4, tag);
	fixture_run_ms(f, 5);
	assert_true(fixture_is_ok(f, next));
	fixture_free(f);
}

/* Danger: the waiter hears that another client holds the key, because one did before. */
static void test_dropped_grant_may_have_been_adopted(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "before", 500);
	uint64_t tag = granted_in_a_short_wait(f, 1, true);
	assert_int_equal(
		fixture_await(f, fixture_lock_idempotent(f, 2, "k", "A", 5000, 0)), OUT_OK);
	fixture_run_ms(f, 3000);
	fixture_regrant(f, 1, tag);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_lock_that_ended_does_not_shut_the_key),
		cmocka_unit_test(test_what_was_read_as_free_stays_free),
		cmocka_unit_test(test_dropped_grant_is_followed_by_a_whole_lease),
		cmocka_unit_test(test_waiter_of_a_dropped_grant_waits_for_the_next_holder),
		cmocka_unit_test(test_dropped_grant_ends_a_wait_that_is_over),
		cmocka_unit_test(test_wait_whose_only_grant_was_dropped_ends_as_held),
		cmocka_unit_test(test_next_waiter_takes_no_dropped_grant_for_a_lock),
		cmocka_unit_test(test_dropped_grant_may_have_been_adopted),
	};
	return cmocka_run_group_tests_name("late_receipt", tests, NULL, NULL);
}
