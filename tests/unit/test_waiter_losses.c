/* Messages on which a waiter depends are lost. Danger: the key is free, and its waiter sits out an
 * attempt-time or more. And the other way: repetitions swamp a busy node, or break the order. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

/* One of the masters is the queue owner of the key, so the tests try each. FAR is no master. */
enum { MASTERS = 3, FAR = 4, NODES = 4, TTL_MS = 30000, WAIT_MS = 60000 };
enum { AT_ONCE_MS = 10, SERVED_MS = 200, ATTEMPT_MS = 1000 };

static void release(struct fixture *f, unsigned node, const char *value)
{
	assert_int_equal(fixture_outcome(f, fixture_release(f, node, "k", value)), OUT_OK);
}

static struct fixture *with_waiter(unsigned holder_at, unsigned waiter_at, uint64_t *ret_waiter)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, holder_at, "k", "holder", TTL_MS);
	*ret_waiter = fixture_lock_wait(f, waiter_at, "k", "waiter", TTL_MS, WAIT_MS);
	fixture_run_ms(f, AT_ONCE_MS);
	return f;
}

static void assert_served(struct fixture *f, uint64_t waiter)
{
	fixture_run_ms(f, SERVED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

/* The loss ends at any moment between two repetitions. */
static void lose_until_served(unsigned from, unsigned to, enum msg_type type)
{
	for (unsigned lost_ms = 0; lost_ms < 3 * ATTEMPT_MS; lost_ms += 370) {
		uint64_t waiter;
		struct fixture *f = with_waiter(from == FAR || from == 0 ? 1 : from, FAR, &waiter);
		fixture_lose(f, from, to, type);
		release(f, from == FAR || from == 0 ? 1 : from, "holder");
		fixture_run_ms(f, lost_ms);
		fixture_let_go(f);
		assert_served(f, waiter);
	}
}

static void lost_release_is_repeated_soon(void **state)
{
	(void)state;
	for (unsigned to = 1; to <= MASTERS; to++)
		lose_until_served(to % MASTERS + 1, to, MSG_RELEASE);
}

static void lost_turn_is_repeated_soon(void **state)
{
	(void)state;
	lose_until_served(0, FAR, MSG_TURN);
}

static void lost_trylock_is_repeated_soon(void **state)
{
	(void)state;
	lose_until_served(FAR, 0, MSG_TRYLOCK);
}

/* The node that releases has no link to one master, and the waiter's READs to that one are lost for
 * @lost_ms. */
static void release_past_a_master(unsigned lost_ms)
{
	for (unsigned cut_off = 1; cut_off <= MASTERS; cut_off++) {
		unsigned holder_at = cut_off % MASTERS + 1, waiter_at = holder_at % MASTERS + 1;
		uint64_t waiter;
		struct fixture *f = with_waiter(holder_at, waiter_at, &waiter);
		fixture_link(f, holder_at, cut_off, false);
		fixture_lose(f, waiter_at, cut_off, MSG_READ);
		release(f, holder_at, "holder");
		fixture_run_ms(f, lost_ms);
		fixture_let_go(f);
		assert_served(f, waiter);
	}
}

static void waiter_does_without_an_owner_that_missed_the_release(void **state)
{
	(void)state;
	release_past_a_master(0);
}

static void next_waiter_of_a_node_does_without_that_owner_too(void **state)
{
	(void)state;
	for (unsigned cut_off = 1; cut_off <= MASTERS; cut_off++) {
		unsigned holder_at = cut_off % MASTERS + 1, waiter_at = holder_at % MASTERS + 1;
		uint64_t first;
		struct fixture *f = with_waiter(holder_at, waiter_at, &first);
		uint64_t second = fixture_lock_wait(f, waiter_at, "k", "second", TTL_MS, WAIT_MS);
		fixture_link(f, holder_at, cut_off, false);
		release(f, holder_at, "holder");
		if (fixture_is_ok(f, first))
			release(f, waiter_at, "waiter");
		else
			fixture_cancel(f, waiter_at, first);
		assert_served(f, second);
	}
}

/* Two masters answer that they do not vote yet, and vote on the repetition. Danger: they hear of no
 * ABORT, and their promises become a lock that nobody holds. */
static void vote_on_a_repetition_is_aborted(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, NODES, fixture_one_slot);
	struct engine_members before = fixture_members(f, 1), after = fixture_next(&before, 0, FAR);
	fixture_delay_reply(f, 0, 0, MSG_SYNC);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	fixture_config_all(f, &after);
	fixture_run_ms(f, 2);
	uint64_t waiter = fixture_lock_wait(f, 1, "k", "waiter", TTL_MS, WAIT_MS);
	f->n_rules = 0;
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	fixture_let_go_of(f, MSG_SYNC);
	fixture_run_ms(f, 110);
	assert_int_equal(fixture_stats(f, 2).promises + fixture_stats(f, 3).promises, 2);
	fixture_let_go(f);
	assert_served(f, waiter);
}

/* The same, where the network doubles the TRYLOCK. Danger: the coordinator has no note of the
 * attempt, and confirms it when the masters ask. */
static void vote_on_a_double_is_aborted(void **state)
{
	struct fixture *f = fixture_new_masters(NODES, NODES, fixture_one_slot);
	struct engine_members before = fixture_members(f, 1), after = fixture_next(&before, 0, FAR);
	fixture_run_ms(f, 100);
	fixture_config_all(f, &after);
	unsigned first = f->mail_tail;
	f->hold = f->twice = true;
	uint64_t lock = fixture_lock(f, 1, "k", "v", TTL_MS);
	f->hold = f->twice = false;
	for (unsigned i = first + 1; i < f->mail_tail; i += 2)
		f->mail[i % MAIL_MAX].delayed = true;
	fixture_settle(f);
	f->way_ms[1][2] = f->way_ms[1][3] = 2;
	fixture_until_in_sync(f, &after);
	fixture_let_go(f);
	assert_int_equal(fixture_stats(f, 2).promises + fixture_stats(f, 3).promises, 2);
	assert_int_equal(fixture_await(f, lock), OUT_OK);
	fixture_free(f);
}

/* The node of a waiter is the first to act by a change, so its ABORT reaches nobody. Danger: it has
 * no note of the attempt, and confirms it when the masters ask. */
static void attempt_that_is_given_up_without_links_is_aborted(void **state)
{
	for (unsigned granted = 0; granted < 2; granted++) {
		struct fixture *f = fixture_new_masters(NODES, NODES, fixture_one_slot);
		struct engine_members before = fixture_members(f, 1),
				      m = fixture_next(&before, 0, FAR);
		if (!granted)
			fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
		uint64_t gone = fixture_op(f, 1,
			(struct op_request){.kind = OP_LOCK,
				.key = bytes_str("k"),
				.value = bytes_str("gone"),
				.ttl_ms = TTL_MS,
				.has_ttl = true,
				.wait = true,
				.wait_ms = WAIT_MS,
				.receipt = true});
		if (!granted)
			fixture_cancel(f, 1, gone);
		fixture_config(f, 1, &m);
		if (granted)
			fixture_cancel(f, 1, gone);
		fixture_run_ms(f, 1);
		for (unsigned id = 2; id <= NODES; id++)
			fixture_config(f, id, &m);
		fixture_let_go(f);
		fixture_until_in_sync(f, &m);
		assert_served(f, fixture_lock_wait(f, 2, "k", "waiter", TTL_MS, WAIT_MS));
	}
}

/* Danger: the time of a loss passes for a round trip, and the next repetition comes late. */
static void loss_does_not_slow_the_next_repetition(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lose(f, FAR, 0, MSG_TRYLOCK);
	uint64_t first = fixture_lock_wait(f, FAR, "other", "first", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 850);
	fixture_let_go(f);
	fixture_run_ms(f, SERVED_MS);
	assert_true(fixture_is_ok(f, first));
	fixture_lose(f, FAR, 0, MSG_TRYLOCK);
	uint64_t waiter = fixture_lock_wait(f, FAR, "k", "waiter", TTL_MS, WAIT_MS);
	fixture_let_go(f);
	assert_served(f, waiter);
}

static void slow_release_is_repeated_soon(void **state)
{
	(void)state;
	for (unsigned to = 1; to <= MASTERS; to++) {
		unsigned from = to % MASTERS + 1;
		uint64_t waiter;
		struct fixture *f = with_waiter(from, FAR, &waiter);
		fixture_lose(f, from, to, MSG_RELEASE);
		fixture_delay_reply(f, 0, from, MSG_RELEASE);
		(void)fixture_release(f, from, "k", "holder");
		fixture_run_ms(f, 110);
		fixture_let_go(f);
		assert_served(f, waiter);
	}
}

/* Danger: the queue owner takes losses for distance, and repeats its TURN later each time. */
static void turn_is_repeated_as_soon_after_earlier_losses(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	for (unsigned i = 0; i < 4; i++) {
		fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
		uint64_t waiter = fixture_lock_wait(f, FAR, "k", "waiter", TTL_MS, WAIT_MS);
		fixture_lose(f, 0, FAR, MSG_TURN);
		release(f, 1, "holder");
		fixture_let_go(f);
		fixture_run_ms(f, SERVED_MS);
		assert_true(fixture_is_ok(f, waiter));
		release(f, FAR, "waiter");
	}
	fixture_free(f);
}

static void question_to_the_owner_is_repeated(void **state)
{
	(void)state;
	release_past_a_master(SERVED_MS);
}

/* Two masters compare with the third, whose report of the lock arrives after its release. Danger:
 * both stop voting on the free key for T_wait. */
static void late_report_shuts_no_free_key(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "holder", TTL_MS);
	fixture_delay_reply(f, 0, 0, MSG_SYNC);
	fixture_missed(f, 2);
	fixture_missed(f, 3);
	fixture_run_ms(f, AT_ONCE_MS);
	release(f, 2, "holder");
	fixture_let_go(f);
	assert_served(f, fixture_lock_wait(f, 3, "k", "waiter", TTL_MS, WAIT_MS));
}

/* The first waiter's votes arrive, and neither the answers nor its ABORT do. */
static void promise_in_the_way_is_asked_about(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lose_reply(f, 0, FAR, MSG_TRYLOCK);
	fixture_lose(f, FAR, 0, MSG_ABORT);
	uint64_t first = fixture_lock_wait(f, FAR, "k", "first", TTL_MS, WAIT_MS);
	fixture_cancel(f, FAR, first);
	uint64_t waiter = fixture_lock_wait(f, 1, "k", "waiter", TTL_MS, WAIT_MS);
	fixture_run_ms(f, ATTEMPT_MS + AT_ONCE_MS);
	assert_null(fixture_result(f, waiter));
	fixture_let_go(f);
	assert_served(f, waiter);
}

static bool count_trylocks(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	*(unsigned *)f->lose_arg += m->type == MSG_TRYLOCK && m->req != 0;
	return false;
}

/* The key was free at the master of the second waiter, too, for a moment. */
static void later_waiter_rests_behind_the_next_holder(void **state)
{
	(void)state;
	for (unsigned at = 1; at <= MASTERS; at++) {
		uint64_t first;
		struct fixture *f = with_waiter(at, FAR, &first);
		uint64_t second = fixture_lock_wait(f, at, "k", "second", TTL_MS, WAIT_MS);
		fixture_run_ms(f, AT_ONCE_MS);
		release(f, at, "holder");
		assert_true(fixture_is_ok(f, first));
		unsigned trylocks = 0;
		f->lose = count_trylocks;
		f->lose_arg = &trylocks;
		fixture_run_ms(f, 5 * (uint64_t)ATTEMPT_MS);
		assert_int_equal(trylocks, 0);
		release(f, FAR, "waiter");
		assert_true(fixture_is_ok(f, second));
		fixture_free(f);
	}
}

/* Repetitions of each of @keys attempts that nobody answers, to one master. */
static double repetitions(unsigned keys)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	unsigned trylocks = 0;
	f->lose = count_trylocks;
	f->lose_arg = &trylocks;
	fixture_lose_reply(f, 0, FAR, MSG_TRYLOCK);
	for (unsigned i = 0; i < keys; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "k%u", i);
		(void)fixture_lock_wait(f, FAR, key, "v", TTL_MS, WAIT_MS);
	}
	fixture_run_ms(f, 920);
	assert_int_equal(fixture_stats(f, FAR).waiters, keys);
	fixture_free(f);
	return (double)trylocks / MASTERS / keys - 1;
}

static void busy_node_repeats_more_seldom(void **state)
{
	(void)state;
	assert_true(repetitions(1) == 9);
	assert_true(repetitions(500) == 8);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lost_release_is_repeated_soon),
		cmocka_unit_test(lost_turn_is_repeated_soon),
		cmocka_unit_test(lost_trylock_is_repeated_soon),
		cmocka_unit_test(waiter_does_without_an_owner_that_missed_the_release),
		cmocka_unit_test(next_waiter_of_a_node_does_without_that_owner_too),
		cmocka_unit_test(vote_on_a_repetition_is_aborted),
		cmocka_unit_test(vote_on_a_double_is_aborted),
		cmocka_unit_test(attempt_that_is_given_up_without_links_is_aborted),
		cmocka_unit_test(loss_does_not_slow_the_next_repetition),
		cmocka_unit_test(slow_release_is_repeated_soon),
		cmocka_unit_test(turn_is_repeated_as_soon_after_earlier_losses),
		cmocka_unit_test(question_to_the_owner_is_repeated),
		cmocka_unit_test(late_report_shuts_no_free_key),
		cmocka_unit_test(promise_in_the_way_is_asked_about),
		cmocka_unit_test(later_waiter_rests_behind_the_next_holder),
		cmocka_unit_test(busy_node_repeats_more_seldom),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
