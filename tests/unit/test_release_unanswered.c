/* A RELEASE that not all masters hear of, or whose client does not hear the answer. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static uint64_t take_up(struct fixture *f, unsigned id)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str("a"),
			.value = bytes_str("x"),
			.ttl_ms = 30000,
			.has_ttl = true,
			.idempotent = true});
}

/* The node is cut off or dies, and its messages are still on their way. The client takes the lock
 * up again by value at another node. The danger: the old RELEASE lands, and the next client gets a
 * lock that the first one believes in. */
static void test_late_release_does_not_end_a_lock_that_was_taken_up_again(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 3; id++) {
		struct fixture *f = fixture_new(3, NULL);
		assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "a", "x", 30000)), OUT_OK);
		fixture_delay(f, 1, 2, MSG_RELEASE);
		fixture_delay(f, 1, 3, MSG_RELEASE);
		(void)fixture_release(f, 1, "a", "x"); /* nobody waits for the answer */
		fixture_run_ms(f, 10);
		uint64_t tag = take_up(f, id);
		fixture_run_ms(f, 100);
		assert_int_equal(fixture_outcome(f, tag), OUT_OK);
		fixture_let_go(f);
		tag = fixture_lock(f, 3, "a", "y", 30000);
		fixture_run_ms(f, 500);
		assert_int_not_equal(fixture_outcome(f, tag), OUT_OK);
		fixture_free(f);
	}
}

/* A script also says when the lease ends, earlier or later than before. */
static void test_late_release_does_not_end_a_lock_that_a_script_has_taken_up(void **state)
{
	(void)state;
	for (unsigned n = 0; n < 12; n++) {
		struct fixture *f = fixture_new(3, NULL);
		struct op_request take = {.kind = OP_LOCK,
			.key = bytes_str("a"),
			.value = bytes_str("x"),
			.new_value = bytes_str("x"),
			.ttl_ms = n % 2 == 0 ? 5000 : 40000,
			.has_ttl = true,
			.exact = true,
			.idempotent = true};
		fixture_lock_ok(f, 1 + n / 2 % 2, "a", "x", 30000);
		fixture_delay(f, 1, 2, MSG_RELEASE);
		fixture_delay(f, 1, 3, MSG_RELEASE);
		(void)fixture_release(f, 1, "a", "x");
		fixture_run_ms(f, 10);
		uint64_t tag = fixture_op(f, 1 + n / 4, take);
		fixture_run_ms(f, 100);
		assert_int_equal(fixture_outcome(f, tag), OUT_OK);
		assert_in_range(
			fixture_reply(f, tag)->valid_ms, take.ttl_ms - 200, take.ttl_ms + 100);
		fixture_let_go(f);
		tag = fixture_lock(f, 3, "a", "y", 30000);
		fixture_run_ms(f, 500);
		assert_int_not_equal(fixture_outcome(f, tag), OUT_OK);
		fixture_free(f);
	}
}

/* The write of node 4 misses master 3, and the answers to its next EXTEND come late. */
static bool halve_the_write(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	if (from != 4 || to != 3 || m->type != MSG_ACCEPT)
		return false;
	f->lose = NULL;
	fixture_lose(f, 4, 1, MSG_EXTEND);
	fixture_delay_reply(f, 0, 4, MSG_EXTEND);
	return true;
}

/* An idempotent lock has written its ballot, and prepares again when the value has another lock.
 * The danger: it takes that one up without a ballot. */
static void test_ballot_for_an_earlier_lock_is_not_that_of_the_waiter(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, NULL);
	fixture_lock_ok(f, 1, "a", "x", 30000);
	f->lose = halve_the_write;
	uint64_t tag = take_up(f, 4);
	fixture_run_ms(f, 5);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_lock_ok(f, 1, "a", "x", 30000);
	f->n_rules = 0;
	fixture_delay(f, 4, 0, MSG_ACCEPT);
	fixture_let_go_of(f, MSG_EXTEND);
	fixture_run_ms(f, 30);
	fixture_delay(f, 5, 0, MSG_RELEASE);
	(void)fixture_release(f, 5, "a", "x");
	fixture_run_ms(f, 60);
	fixture_crash(f, 5);
	f->n_rules = 0;
	fixture_let_go_of(f, MSG_ACCEPT); /* all refuse it */
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	fixture_let_go(f);
	assert_int_not_equal(fixture_lock_at_last(f, 3, "a", "y", 30000), OUT_OK);
	fixture_free(f);
}

/* The danger: a waiter has finished a write of another holder, and takes that for its own ballot.
 */
static void test_ballot_for_another_value_is_not_that_of_the_waiter(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "a", "p", 60000);
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	assert_true(fixture_is_ok(f, fixture_update(f, 1, "a", "p", "q")));
	fixture_lose(f, 2, 3, MSG_EXTEND);
	uint64_t tag = fixture_lock_idempotent(f, 2, "a", "x", 30000, 30000);
	fixture_run_ms(f, 10); /* it gives master 3 a moment */
	fixture_let_go(f);
	uint64_t write = fixture_update(f, 1, "a", "q", "x");
	fixture_run_ms(f, 10);
	assert_int_equal(fixture_outcome(f, write), OUT_OK);
	assert_null(fixture_result(f, tag));
	fixture_lose(f, 2, 0, MSG_PREPARE);
	fixture_run_ms(f, 33000);
	assert_int_not_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

/* The danger: the masters are promised to the dead node, the first PREPARE fails, and the LOCK says
 * OK without a ballot of its own. */
static void test_lock_is_taken_up_under_a_new_ballot_at_the_second_try(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 2, "a", "x", 30000);
	fixture_delay(f, 1, 0, MSG_RELEASE);
	(void)fixture_release(f, 1, "a", "x");
	fixture_pause(f, 1, true);
	uint64_t tag = take_up(f, 2);
	fixture_run_ms(f, 300);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_let_go(f);
	tag = fixture_lock(f, 3, "a", "y", 30000);
	fixture_run_ms(f, 2100);
	assert_int_not_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

static bool note_for_third(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	struct msg *noted = f->lose_arg;
	if (from != 1 || to != 3 || (m->type != MSG_ACCEPT && m->type != MSG_RELEASE))
		return false;
	noted += m->type == MSG_RELEASE;
	*noted = *m;
	noted->key = bytes_str("a");
	noted->value = bytes_str(m->type == MSG_ACCEPT ? "w" : "");
	return true;
}

/* The danger: master 3 refuses the RELEASE, as one of the first release does that lacks a write.
 * The client hears UNKNOWN and extends. Then the write arrives, and a double of the RELEASE. */
static void test_double_of_a_refused_release_does_not_land_after_unknown(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	struct msg noted[2] = {};
	fixture_lock_ok(f, 1, "a", "x", 30000);
	f->lose = note_for_third;
	f->lose_arg = noted;
	assert_true(fixture_is_ok(f, fixture_update(f, 1, "a", "x", "w")));
	fixture_link(f, 1, 2, false);
	uint64_t tag = fixture_release(f, 1, "a", "w");
	fixture_msg(f, 3, 1,
		(struct msg){.type = MSG_REPLY,
			.req_type = MSG_RELEASE,
			.req = noted[1].req,
			.verdict = VERDICT_PROMISED});
	fixture_link(f, 1, 3, false);
	unsigned ms = 0;
	for (; fixture_result(f, tag) == NULL; ms++)
		fixture_run_ms(f, 1);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	f->lose = NULL;
	fixture_link(f, 1, 2, true);
	fixture_link(f, 1, 3, true);
	fixture_msg(f, 1, 3, noted[0]);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "a", "w", 30000)), OUT_OK);
	if (ms < f->node[1].cfg.attempt_ms)
		fixture_msg(f, 1, 3, noted[1]);
	assert_int_not_equal(fixture_lock_at_last(f, 3, "a", "y", 30000), OUT_OK);
	fixture_free(f);
}

/* The danger: a master keeps its copy, another one restarts and learns of it, and the two refuse
 * the free key for a minute. */
static void test_release_is_repeated_to_a_master_that_missed_it(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "a", "x", 60000)), OUT_OK);
	fixture_lose(f, 1, 2, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_let_go(f);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	fixture_run_ms(f, 1100);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	fixture_resync(f, 3);
	fixture_run_ms(f, 1100);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "a", "y", 60000)), OUT_OK);
	fixture_free(f);
}

/* The danger: each release takes memory for as long as a master hangs. */
static void test_release_is_not_repeated_for_ever(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "a", "x", 60000)), OUT_OK);
	fixture_lose(f, 1, 2, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	assert_int_equal(fixture_stats(f, 1).ops, 1);
	fixture_run_ms(f, 4100);
	assert_int_equal(fixture_stats(f, 1).ops, 0);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	fixture_free(f);
}

/* The danger: a link that is down for a moment is too short a silence for a comparison. */
static void test_release_reaches_a_master_whose_link_was_down(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "a", "x", 60000)), OUT_OK);
	fixture_link(f, 1, 2, false);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_run_ms(f, 200);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	fixture_link(f, 1, 2, true);
	fixture_run_ms(f, 900);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	assert_int_equal(fixture_stats(f, 1).ops, 0);
	fixture_free(f);
}

static void short_attempts(struct engine_config *cfg)
{
	cfg->attempt_ms = 100;
}

/* A master compares after a silence of 1 s and 3 T_att. Three times T_att alone is less. */
static void test_release_is_repeated_until_a_comparison_would_be(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, short_attempts);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "a", "x", 60000)), OUT_OK);
	fixture_cut(f, 1, 2, true);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_run_ms(f, 1250);
	fixture_cut(f, 1, 2, false);
	fixture_run_ms(f, 100);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	assert_int_equal(fixture_stats(f, 1).ops, 0);
	fixture_free(f);
}

/* A master that has promised a ballot to a rival refuses the RELEASE. It may say so when the others
 * have decided already, and miss what it is told at once. */
static void test_release_is_repeated_to_a_master_that_refused_it(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "a", "x", 60000)), OUT_OK);
	fixture_delay(f, 1, 2, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_msg(f, 3, 2,
		(struct msg){.type = MSG_PREPARE,
			.key = bytes_str("a"),
			.b = {BALLOT_MAX / 2, 0x1003, 0}});
	f->n_rules = 0;
	fixture_lose(f, 1, 2, MSG_RELEASE);
	fixture_let_go_of(f, MSG_RELEASE);
	fixture_let_go(f);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	fixture_run_ms(f, 1100);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	fixture_free(f);
}

/* The danger: the attempts of its lock are counted as repeats of its release. */
static void test_lag_repeats_its_release_as_often_as_others(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	for (unsigned id = 2; id <= 3; id++) {
		fixture_crash(f, id);
		fixture_restart(f, id); /* it does not vote yet */
	}
	uint64_t lag = fixture_op(f, 1,
		(struct op_request){.kind = OP_LAG,
			.key = bytes_of(PROBE_PREFIX "1", PROBE_PREFIX_BYTES + 1),
			.value = bytes_str("lag")});
	fixture_run_ms(f, 300);
	assert_null(fixture_result(f, lag));
	fixture_lose(f, 1, 3, MSG_RELEASE);
	fixture_activate(f, 2, 0);
	assert_int_equal(fixture_outcome(f, lag), OUT_OK);
	assert_int_equal(fixture_stats(f, 1).ops, 1);
	fixture_run_ms(f, 4100);
	assert_int_equal(fixture_stats(f, 1).ops, 0);
	fixture_free(f);
}

static bool lose_first_answers(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	bool *lost = f->lose_arg;
	if (m->type != MSG_REPLY || m->req_type != MSG_RELEASE || lost[from])
		return false;
	lost[from] = true;
	return true;
}

/* The coordinator has no copy. Its RELEASE arrives twice, and only the second answer comes back.
 * The danger: the holder hears NOTFOUND, and believes that it had lost its lock. */
static void test_doubled_release_is_answered_alike(void **state)
{
	(void)state;
	bool lost[NODES_MAX + 1] = {false};
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 1, 3, "a", "x", 60000);
	f->twice = true;
	f->lose = lose_first_answers;
	f->lose_arg = lost;
	assert_int_equal(fixture_outcome(f, fixture_release(f, 3, "a", "x")), OUT_OK);
	assert_true(lost[1] && lost[2]);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 3, "a", "x")), OUT_NOTFOUND);
	fixture_free(f);
}

static bool keep_release_and_lose_answer(
	struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	struct msg *kept = f->lose_arg;
	if (m->type == MSG_RELEASE && to == 1) {
		*kept = *m;
		kept->key = bytes_str("a");
	}
	return m->type == MSG_REPLY && m->req_type == MSG_RELEASE && from == 1;
}

/* The same, but master 1 alone removes a copy, and repairs a later lock when the double comes. */
static void test_doubled_release_is_answered_alike_during_a_repair(void **state)
{
	(void)state;
	struct msg twin = {};
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 1, 3, "a", "x", 60000);
	fixture_delay(f, 3, 2, MSG_RELEASE);
	f->lose = keep_release_and_lose_answer;
	f->lose_arg = &twin;
	uint64_t tag = fixture_release(f, 3, "a", "x");
	f->lose = NULL;
	assert_int_equal(twin.type, MSG_RELEASE);
	fixture_lock_ok(f, 1, "a", "y", 60000); /* its CONFIRM ends the copy of master 2 */
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "y")), OUT_OK);
	fixture_lock_missed_by(f, 2, 1, "a", "z", 60000);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "a", "z", 60000)), OUT_OK);
	fixture_run_ms(f, 400);
	assert_null(fixture_result(f, tag));
	fixture_msg(f, 3, 1, twin);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

static bool delay_extend_after_accept(
	struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	if (m->type == MSG_ACCEPT) {
		f->lose = NULL;
		fixture_delay(f, from, 0, MSG_EXTEND);
	}
	return false;
}

/* The lock ends behind the write of an idempotent lock, whose next attempt finds another one of its
 * value. The danger: it takes that one up without a ballot. */
static void test_each_attempt_takes_a_lock_up_under_a_new_ballot(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, NULL);
	fixture_lock_ok(f, 1, "a", "x", 30000);
	f->lose = delay_extend_after_accept;
	uint64_t tag = take_up(f, 4);
	fixture_run_ms(f, 5);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_lock_ok(f, 1, "a", "x", 30000);
	assert_null(fixture_result(f, tag));
	f->n_rules = 0;
	fixture_delay(f, 5, 0, MSG_RELEASE);
	(void)fixture_release(f, 5, "a", "x");
	fixture_run_ms(f, 60);
	fixture_crash(f, 5);
	fixture_let_go_of(f, MSG_EXTEND);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	fixture_let_go(f);
	assert_int_not_equal(fixture_lock_at_last(f, 3, "a", "y", 30000), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_late_release_does_not_end_a_lock_that_was_taken_up_again),
		cmocka_unit_test(test_late_release_does_not_end_a_lock_that_a_script_has_taken_up),
		cmocka_unit_test(test_ballot_for_an_earlier_lock_is_not_that_of_the_waiter),
		cmocka_unit_test(test_ballot_for_another_value_is_not_that_of_the_waiter),
		cmocka_unit_test(test_lock_is_taken_up_under_a_new_ballot_at_the_second_try),
		cmocka_unit_test(test_double_of_a_refused_release_does_not_land_after_unknown),
		cmocka_unit_test(test_release_is_repeated_to_a_master_that_missed_it),
		cmocka_unit_test(test_release_is_not_repeated_for_ever),
		cmocka_unit_test(test_release_reaches_a_master_whose_link_was_down),
		cmocka_unit_test(test_release_is_repeated_until_a_comparison_would_be),
		cmocka_unit_test(test_release_is_repeated_to_a_master_that_refused_it),
		cmocka_unit_test(test_lag_repeats_its_release_as_often_as_others),
		cmocka_unit_test(test_doubled_release_is_answered_alike),
		cmocka_unit_test(test_doubled_release_is_answered_alike_during_a_repair),
		cmocka_unit_test(test_each_attempt_takes_a_lock_up_under_a_new_ballot),
	};
	return cmocka_run_group_tests_name("release_unanswered", tests, NULL, NULL);
}
