/* A master restarts while a client takes and releases a key all the time. The others report at
 * different moments, so the master is in doubt. Danger: the doubt stays, the next master that
 * restarts learns it, and the two refuse the free key for a whole lease. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LEASE_MS = 30000, WAIT_MS = 1020 /* T_wait */, ASKED_MS = 140 /* T_att / 8 */ };

static void restart(struct fixture *f, unsigned id)
{
	fixture_resync(f, id);
	fixture_run_ms(f, 5);
}

static void release_ok(struct fixture *f, const char *value)
{
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", value)), OUT_OK);
}

/* Master 1 reports the lock "first" to master 3. Master 2 reports later: @second, or nothing. */
static struct fixture *doubt_of_master_3(const char *second)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "first", LEASE_MS);
	fixture_delay(f, 3, 2, MSG_SYNC);
	restart(f, 3);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	release_ok(f, "first");
	if (second != NULL)
		fixture_lock_ok(f, 1, "k", second, LEASE_MS);
	return f;
}

static void assert_doubts(const struct fixture *f, unsigned n)
{
	assert_int_equal(fixture_stats(f, 3).slots_voting, 1);
	assert_int_equal(fixture_stats(f, 3).shadows, n);
}

static void assert_free_after_the_next_restart(struct fixture *f)
{
	restart(f, 2);
	assert_int_equal(fixture_lock_at_last(f, 1, "k", "last", LEASE_MS), OUT_OK);
	fixture_free(f);
}

/* The comparison that follows the recovery does not get through, and so begins no repair. */
static void finish_recovery(struct fixture *f)
{
	f->n_rules = 0;
	fixture_lose(f, 3, 0, MSG_SYNC);
	fixture_let_go_of(f, MSG_SYNC);
	fixture_run_ms(f, 5);
	assert_doubts(f, 1);
}

static void later_grant_ends_the_doubt(void **state)
{
	(void)state;
	struct fixture *f = doubt_of_master_3(NULL);
	finish_recovery(f);
	fixture_lock_ok(f, 1, "k", "next", LEASE_MS);
	assert_doubts(f, 0);
	release_ok(f, "next");
	fixture_let_go(f);
	assert_free_after_the_next_restart(f);
}

/* The comparison finds "second", and the master stops voting on the key to repair it. */
static struct fixture *doubt_in_repair(void)
{
	struct fixture *f = doubt_of_master_3("second");
	fixture_let_go(f);
	fixture_run_ms(f, 5);
	assert_doubts(f, 1);
	assert_true(fixture_stats(f, 3).healing);
	release_ok(f, "second");
	return f;
}

static void later_grant_ends_a_doubt_in_repair(void **state)
{
	(void)state;
	struct fixture *f = doubt_in_repair();
	fixture_lock_ok(f, 1, "k", "next", LEASE_MS);
	assert_doubts(f, 0);
	release_ok(f, "next");
	assert_free_after_the_next_restart(f);
}

/* When the master calls itself active, its operator goes on. */
static void doubt_is_verified_before_the_master_is_active(void **state)
{
	(void)state;
	struct fixture *f = doubt_in_repair();
	while (fixture_stats(f, 3).healing)
		fixture_run_ms(f, 1);
	assert_doubts(f, 0);
	assert_free_after_the_next_restart(f);
}

static void doubt_of_two_instances_is_ruled_out(void **state)
{
	(void)state;
	struct fixture *f = doubt_of_master_3("second");
	finish_recovery(f);
	release_ok(f, "second");
	fixture_run_ms(f, ASKED_MS);
	assert_doubts(f, 0);
	fixture_let_go(f);
	assert_free_after_the_next_restart(f);
}

/* As an operator does it: the next master goes when the last one is active. */
static void roll_on(struct fixture *f)
{
	for (unsigned ms = 0; !fixture_is_active(f, 3); ms++) {
		assert_true(ms < LEASE_MS / 4);
		fixture_run_ms(f, 1);
	}
	restart(f, 2);
}

static void assert_held_after_the_next_restart(struct fixture *f)
{
	roll_on(f);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, "k", "held", LEASE_MS)), OUT_OK);
	fixture_free(f);
}

/* Master 3 refuses it, so it begins on a bare majority. */
static void lock_that_ends_a_doubt_outlives_the_next_restart(void **state)
{
	(void)state;
	struct fixture *f = doubt_of_master_3(NULL);
	fixture_let_go(f);
	fixture_run_ms(f, 5);
	assert_doubts(f, 1);
	fixture_lock_ok(f, 1, "k", "held", LEASE_MS);
	assert_held_after_the_next_restart(f);
}

static void lock_taken_during_a_repair_outlives_the_next_restart(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay_reply(f, 2, 3, MSG_SYNC);
	restart(f, 3);
	fixture_lock_ok(f, 1, "k", "first", LEASE_MS); /* after both reports */
	fixture_let_go(f);
	fixture_run_ms(f, WAIT_MS / 2);
	assert_int_equal(fixture_stats(f, 3).resync, 1);
	release_ok(f, "first");
	fixture_lock_ok(f, 1, "k", "held", LEASE_MS);
	assert_held_after_the_next_restart(f);
}

/* Danger: each repair refuses the next lock, so that another one begins, until the master's
 * patience is over and it is active without the last lock. */
static void key_that_changes_hands_outlives_the_next_restart(void **state)
{
	(void)state;
	for (unsigned hold_ms = 650; hold_ms <= 950; hold_ms += 100) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_delay_reply(f, 2, 3, MSG_SYNC);
		restart(f, 3);
		fixture_lock_ok(f, 1, "k", "held", LEASE_MS);
		fixture_let_go(f);
		for (unsigned ms = 1; !fixture_is_active(f, 3) && ms < LEASE_MS; ms++) {
			fixture_run_ms(f, 1);
			if (ms % hold_ms != 0)
				continue;
			release_ok(f, "held");
			fixture_lock_ok(f, 1, "k", "held", LEASE_MS);
		}
		assert_held_after_the_next_restart(f);
	}
}

/* Master 3 compares with one of the others, and the TRYLOCK to that one is late. */
static void comparison_keeps_no_vote_from_a_young_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 2, 1, MSG_TRYLOCK);
	fixture_delay(f, 2, 1, MSG_CONFIRM);
	fixture_lock_ok(f, 2, "k", "held", LEASE_MS);
	fixture_run_ms(f, 1);
	fixture_missed(f, 3);
	fixture_run_ms(f, ASKED_MS);
	fixture_let_go(f);
	fixture_assert_copy(f, 1, "k", "held");
	fixture_free(f);
}

/* Master 3 has refused it just before its first vote. The CONFIRM comes after the comparison. */
static void lock_under_way_outlives_the_next_restart(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	restart(f, 3);
	fixture_delay(f, 1, 2, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, 1, "k", "held", LEASE_MS);
	f->n_rules = 0;
	fixture_let_go_of(f, MSG_SYNC);
	fixture_run_ms(f, 5);
	assert_true(fixture_stats(f, 3).healing);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_held_after_the_next_restart(f);
}

/* Master 3 does not vote yet, so it gets no RELEASE from its own node. Older reports have the lock.
 */
static void copy_of_a_released_lock_is_gone_before_the_master_is_active(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "first", LEASE_MS);
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	restart(f, 3);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 3, "k", "first")), OUT_OK);
	fixture_let_go(f);
	roll_on(f);
	fixture_lock_ok(f, 1, "k", "last", LEASE_MS);
	fixture_free(f);
}

/* The same, after one report has come. Master 2 dies before master 3 has compared its locks. */
static void release_at_a_learning_master_leaves_no_copy(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "first", LEASE_MS);
	fixture_delay_reply(f, 2, 3, MSG_SYNC);
	restart(f, 3);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 3, "k", "first")), OUT_OK);
	f->n_rules = 0;
	fixture_lose(f, 3, 2, 0);
	fixture_let_go_of(f, MSG_SYNC);
	fixture_run_ms(f, 5);
	fixture_crash(f, 2);
	assert_int_equal(fixture_lock_at_last(f, 1, "k", "last", LEASE_MS), OUT_OK);
	fixture_free(f);
}

/* The others answer the delayed questions of master 3 now. Their reports stay under way. */
static void report_now(struct fixture *f)
{
	f->n_rules = 0;
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	fixture_let_go_of(f, MSG_SYNC);
}

/* The reports tell of a promise. Master 2 releases the lock, and restarts before master 3 has heard
 * of that. */
static void assert_reported_promise_goes(struct fixture *f)
{
	report_now(f);
	fixture_lose(f, 2, 3, MSG_RELEASE);
	fixture_let_go_of(f, MSG_CONFIRM);
	assert_int_equal(fixture_await(f, fixture_release(f, 2, "k", "first")), OUT_OK);
	assert_int_equal(fixture_stats(f, 3).slots_voting, 0);
	fixture_let_go(f);
	fixture_lose(f, 2, 3, MSG_RELEASE);
	roll_on(f);
	assert_int_equal(fixture_lock_at_last(f, 1, "k", "last", LEASE_MS), OUT_OK);
	fixture_free(f);
}

static void own_promise_is_gone_before_the_master_is_active(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 3, 0, MSG_SYNC);
	fixture_delay(f, 3, 0, MSG_CONFIRM);
	restart(f, 3);
	fixture_lock_ok(f, 3, "k", "first", LEASE_MS);
	assert_reported_promise_goes(f);
}

static void promise_of_a_dead_coordinator_is_gone_before_the_master_is_active(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 3, 0, MSG_SYNC);
	fixture_lose(f, 3, 0, MSG_CONFIRM);
	fixture_lock_ok(f, 3, "k", "first", LEASE_MS);
	restart(f, 3);
	assert_reported_promise_goes(f);
}

/* The client takes its grant up at node 2, and node 3 aborts it. Danger: master 3 keeps the promise
 * with the note of that ABORT, and neither reports nor repairs the lock. */
static void adopted_grant_of_the_own_node_outlives_the_next_restart(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 3, 0, MSG_SYNC);
	restart(f, 3);
	uint64_t tag = fixture_op(f, 3,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str("k"),
			.value = bytes_str("held"),
			.ttl_ms = LEASE_MS,
			.receipt = true,
			.wait = true,
			.wait_ms = 5000});
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	report_now(f);
	assert_int_equal(fixture_await(f, fixture_extend(f, 2, "k", "held", LEASE_MS)), OUT_OK);
	fixture_cancel(f, 3, tag);
	fixture_run_ms(f, 1);
	fixture_let_go(f);
	roll_on(f);
	fixture_run_ms(f, LEASE_MS / 4);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "held", LEASE_MS)), OUT_OK);
	fixture_free(f);
}

/* The PREPARE of the release has come to master 3 before the lock. It refuses the guard when the
 * client has its answer already. Then the coordinator restarts. */
static void late_refusal_of_a_guard_is_answered_at_once(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 1, 3, 0);
	fixture_lock_ok(f, 1, "k", "first", LEASE_MS);
	fixture_delay(f, 2, 3, MSG_RELEASE);
	uint64_t tag = fixture_release(f, 2, "k", "first");
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_let_go(f);
	assert_free_after_the_next_restart(f);
}

/* Master 3 doubts because of "first", and of "second", whose lease is @ttl_ms. */
static struct fixture *doubt_of_a_shorter_lease(uint32_t ttl_ms)
{
	struct fixture *f = doubt_of_master_3(NULL);
	fixture_lock_ok(f, 1, "k", "second", ttl_ms);
	fixture_let_go(f);
	fixture_run_ms(f, ASKED_MS);
	assert_doubts(f, 1);
	return f;
}

static void repaired_lock_ends_with_its_own_lease(void **state)
{
	(void)state;
	struct fixture *f = doubt_of_a_shorter_lease(LEASE_MS / 6);
	roll_on(f);
	fixture_run_ms(f, LEASE_MS / 6);
	fixture_lock_ok(f, 1, "k", "last", LEASE_MS);
	fixture_free(f);
}

/* The lease is too short for a repair, and is still held when the master first verifies. */
static void doubt_is_verified_again_before_the_master_is_active(void **state)
{
	(void)state;
	struct fixture *f = doubt_of_a_shorter_lease(LEASE_MS / 12);
	release_ok(f, "second");
	roll_on(f);
	fixture_lock_ok(f, 1, "k", "last", LEASE_MS);
	fixture_free(f);
}

/* Master 1 has a copy of a released lock. The lock "held" rests on master 2 and on the vote that
 * master 3 forgets. */
static struct fixture *doubt_of_a_held_lock(struct ballot *ret_held)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "before", WAIT_MS + ASKED_MS / 2);
	fixture_cut(f, 2, 1, true);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "before")), OUT_OK);
	uint64_t tag = fixture_lock(f, 2, "k", "held", LEASE_MS);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	*ret_held = (struct ballot){fixture_reply(f, tag)->token, f->node[2].cfg.cid};
	restart(f, 3);
	assert_doubts(f, 1);
	return f;
}

static void assert_no_second_holder(struct fixture *f)
{
	fixture_run_ms(f, LEASE_MS / 6);
	assert_doubts(f, 1);
	assert_false(fixture_stats(f, 3).healing); /* it waits for no doubt for ever */
	assert_int_not_equal(fixture_lock_at_last(f, 1, "k", "rival", LEASE_MS), OUT_OK);
	fixture_free(f);
}

static void doubt_of_two_instances_stays_while_one_is_held(void **state)
{
	(void)state;
	struct ballot held;
	assert_no_second_holder(doubt_of_a_held_lock(&held));
}

static void late_confirm_of_the_doubted_lock_ends_nothing(void **state)
{
	(void)state;
	struct ballot held;
	struct fixture *f = doubt_of_a_held_lock(&held);
	fixture_msg(f, 2, 3,
		(struct msg){.type = MSG_CONFIRM,
			.flags = MSG_FRESH,
			.key = bytes_str("k"),
			.uid = held});
	assert_no_second_holder(f);
}

/* Danger: the report of a lock that is over takes the place of the next lock's repair. */
static void late_report_hides_no_later_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 3, "k", "first", LEASE_MS);
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	fixture_missed(f, 3);
	fixture_run_ms(f, 5);
	release_ok(f, "first");
	fixture_lose(f, 2, 3, MSG_TRYLOCK);
	fixture_lock_ok(f, 2, "k", "second", LEASE_MS);
	fixture_let_go(f);
	fixture_run_ms(f, 2 * WAIT_MS + 2 * ASKED_MS); /* one repair in vain, and the right one */
	fixture_assert_copy(f, 3, "k", "second");
	fixture_free(f);
}

/* The same where the repair waits for a rival's promise, and that wait is nearly over. */
static void wait_for_a_rival_hides_no_later_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_delay(f, 1, 3, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "k", "first", LEASE_MS);
	fixture_run_ms(f, 1);
	fixture_lose(f, 4, 3, MSG_ABORT);
	(void)fixture_lock(f, 4, "k", "rival", LEASE_MS);
	fixture_crash(f, 4);
	fixture_let_go(f);
	fixture_run_ms(f, 2100); /* of T_att / 4 and T_promise */
	assert_int_equal(fixture_stats(f, 3).promises, 1);
	release_ok(f, "first");
	fixture_lose(f, 2, 3, MSG_TRYLOCK);
	fixture_lock_ok(f, 2, "k", "second", LEASE_MS);
	fixture_let_go(f);
	fixture_run_ms(f, 2 * (uint64_t)WAIT_MS);
	fixture_assert_copy(f, 3, "k", "second");
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(wait_for_a_rival_hides_no_later_lock),
		cmocka_unit_test(late_report_hides_no_later_lock),
		cmocka_unit_test(later_grant_ends_the_doubt),
		cmocka_unit_test(later_grant_ends_a_doubt_in_repair),
		cmocka_unit_test(doubt_is_verified_before_the_master_is_active),
		cmocka_unit_test(doubt_of_two_instances_is_ruled_out),
		cmocka_unit_test(lock_that_ends_a_doubt_outlives_the_next_restart),
		cmocka_unit_test(lock_taken_during_a_repair_outlives_the_next_restart),
		cmocka_unit_test(key_that_changes_hands_outlives_the_next_restart),
		cmocka_unit_test(comparison_keeps_no_vote_from_a_young_lock),
		cmocka_unit_test(lock_under_way_outlives_the_next_restart),
		cmocka_unit_test(copy_of_a_released_lock_is_gone_before_the_master_is_active),
		cmocka_unit_test(release_at_a_learning_master_leaves_no_copy),
		cmocka_unit_test(own_promise_is_gone_before_the_master_is_active),
		cmocka_unit_test(promise_of_a_dead_coordinator_is_gone_before_the_master_is_active),
		cmocka_unit_test(adopted_grant_of_the_own_node_outlives_the_next_restart),
		cmocka_unit_test(late_refusal_of_a_guard_is_answered_at_once),
		cmocka_unit_test(repaired_lock_ends_with_its_own_lease),
		cmocka_unit_test(doubt_is_verified_again_before_the_master_is_active),
		cmocka_unit_test(doubt_of_two_instances_stays_while_one_is_held),
		cmocka_unit_test(late_confirm_of_the_doubted_lock_ends_nothing),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
