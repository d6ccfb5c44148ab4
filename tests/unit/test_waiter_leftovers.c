/* What an attempt or a lock leaves behind at a master. Danger: the key is free, and the next client
 * waits for an attempt-time or longer. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* One of the masters is the queue owner of the key, so the tests try each. FAR is no master. */
enum { MASTERS = 3, FAR = 4, NODES = 4, TTL_MS = 30000, WAIT_MS = 60000 };
enum { SERVED_MS = 200 };

static void assert_ok_after(struct fixture *f, uint64_t tag, unsigned ms)
{
	fixture_run_ms(f, ms);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* The masters keep its promises meanwhile. */
static void lock_without_wait_repeats_its_request(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lose_reply(f, 0, FAR, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, FAR, "k", "v", TTL_MS);
	fixture_let_go(f);
	assert_ok_after(f, tag, SERVED_MS);
}

static void low_ceiling_at_node_1(struct engine_config *cfg)
{
	if (cfg->self == 1)
		cfg->ceiling_n = 1;
}

/* After a restart of any node ballots jump ahead, and a master is silent until it has raised its
 * ceiling. */
static void own_master_is_asked_again(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(MASTERS, low_ceiling_at_node_1);
	fixture_msg(f, 2, 1,
		(struct msg){.type = MSG_TRYLOCK,
			.node = 2,
			.key = bytes_str("k"),
			.uid = {1, 1},
			.lease_ms = 50});
	assert_int_equal(fixture_stats(f, 1).promises, 1);
	fixture_crash(f, 3);
	uint64_t tag = fixture_lock_wait(f, 1, "k", "waiter", TTL_MS, WAIT_MS);
	fixture_ceiling(f, 1, BALLOT_MAX);
	assert_ok_after(f, tag, SERVED_MS);
}

/* The first waiter is gone when its votes arrive, and the masters miss its ABORT. */
static void promise_is_asked_about_soon(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_delay_reply(f, 0, FAR, MSG_TRYLOCK);
	fixture_lose(f, FAR, 0, MSG_ABORT);
	fixture_cancel(f, FAR, fixture_lock_wait(f, FAR, "k", "first", TTL_MS, WAIT_MS));
	fixture_let_go_of(f, MSG_TRYLOCK);
	assert_int_equal(fixture_stats(f, 2).promises, 1);
	fixture_let_go(f);
	assert_ok_after(f, fixture_lock_wait(f, 1, "k", "waiter", TTL_MS, WAIT_MS), SERVED_MS);
}

/* The master has missed a release, and all of the next lock but its release. */
static void release_of_a_later_lock_ends_an_old_copy(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= MASTERS; id++) {
		unsigned at = id % MASTERS + 1;
		struct fixture *f = fixture_new(MASTERS, NULL);
		fixture_lock_ok(f, at, "k", "first", TTL_MS);
		fixture_cut(f, at, id, true);
		assert_int_equal(fixture_outcome(f, fixture_release(f, at, "k", "first")), OUT_OK);
		fixture_lock_ok(f, at, "k", "second", TTL_MS);
		fixture_cut(f, at, id, false);
		assert_int_equal(fixture_stats(f, id).leases, 1);
		assert_int_equal(fixture_outcome(f, fixture_release(f, at, "k", "second")), OUT_OK);
		assert_int_equal(fixture_stats(f, id).leases, 0);
		fixture_free(f);
	}
}

/* A change cuts off an attempt. The others wait for the report of the master that was removed, and
 * that one for what has become of its promise. */
static void removed_master_lets_go_of_a_promise(void **state)
{
	(void)state;
	for (unsigned at = 1; at <= NODES; at += NODES - 1) {
		struct fixture *f = fixture_new(NODES, fixture_one_slot);
		struct engine_members before = fixture_members(f, 1);
		struct engine_members after = fixture_next(&before, 0, NODES);
		fixture_lose_reply(f, 0, at, MSG_TRYLOCK);
		uint64_t tag = fixture_lock_wait(f, at, "k", "waiter", TTL_MS, WAIT_MS);
		assert_int_equal(fixture_stats(f, NODES).promises, 1);
		fixture_let_go(f);
		fixture_config_all(f, &after);
		assert_ok_after(f, tag, SERVED_MS);
	}
}

static bool count_turns(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	*(unsigned *)f->lose_arg += m->type == MSG_TURN;
	return m->type == MSG_TURN;
}

/* The STANDs of a waiter arrive late, one after another. The key is free at the queue owner. */
static void repeated_ticket_does_not_put_off_the_turn(void **state)
{
	(void)state;
	unsigned turns = 0;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	f->lose = count_turns;
	f->lose_arg = &turns;
	for (unsigned i = 0; i < 2 * SERVED_MS; i++) {
		fixture_msg(f, FAR, 1,
			(struct msg){.type = MSG_STAND,
				.key = bytes_str("k"),
				.n = 1,
				.remaining_ns = WAIT_MS * UINT64_C(1000000)});
		fixture_run_ms(f, 1);
	}
	assert_int_not_equal(turns, 0);
	fixture_free(f);
}

static bool count_types(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	((unsigned *)f->lose_arg)[m->type]++;
	return false;
}

/* Danger: for each such question the coordinator searches all attempts that run. Only after that
 * search could it answer CONFIRM. */
static void early_question_is_only_about_an_abort(void **state)
{
	(void)state;
	unsigned sent[MSG_TYPE_MAX + 1] = {};
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lose(f, FAR, 0, MSG_CONFIRM);
	fixture_lock_ok(f, FAR, "k", "holder", TTL_MS);
	fixture_let_go(f);
	fixture_run_ms(f, SERVED_MS);
	f->lose = count_types;
	f->lose_arg = sent;
	(void)fixture_lock(f, 1, "k", "rival", TTL_MS);
	assert_int_not_equal(sent[MSG_QUERY], 0);
	assert_int_equal(sent[MSG_CONFIRM], 0);
	fixture_free(f);
}

/* Danger: a far node whose requests are all refused repeats each of them. */
static void refusals_teach_the_round_trip(void **state)
{
	(void)state;
	unsigned sent[MSG_TYPE_MAX + 1] = {};
	struct fixture *f = fixture_new_masters(NODES, MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	for (unsigned id = 1; id <= MASTERS; id++)
		f->way_ms[FAR][id] = f->way_ms[id][FAR] = 160;
	f->lose = count_types;
	f->lose_arg = sent;
	for (unsigned i = 0; i < 55; i++) {
		sent[MSG_TRYLOCK] = 0;
		uint64_t tag = fixture_lock(f, FAR, "k", "rival", TTL_MS);
		fixture_run_ms(f, 500);
		assert_int_equal(fixture_reply(f, tag)->outcome, OUT_HELD);
	}
	assert_int_equal(sent[MSG_TRYLOCK], MASTERS);
	fixture_free(f);
}

/* The first waiter's node has lost its links to all masters but one, which may be the queue owner.
 * Danger: it takes its ticket again each time that it is woken, and nobody else is. */
static void waiter_without_a_majority_keeps_no_turn(void **state)
{
	(void)state;
	for (unsigned kept = 1; kept <= MASTERS; kept++) {
		struct fixture *f = fixture_new_masters(NODES + 1, MASTERS, NULL);
		fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
		(void)fixture_lock_wait(f, FAR, "k", "first", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 20);
		uint64_t second = fixture_lock_wait(f, FAR + 1, "k", "second", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 20);
		for (unsigned id = 1; id <= MASTERS; id++)
			fixture_link(f, FAR, id, id == kept);
		assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "holder")));
		assert_ok_after(f, second, SERVED_MS);
	}
}

/* Five masters, and node 1 keeps its link to node 2 alone. It is the queue owner of some keys. */
static void queue_owner_without_a_majority_keeps_no_turn(void **state)
{
	(void)state;
	for (char key[] = "a"; key[0] <= 'l'; key[0]++) {
		struct fixture *f = fixture_new(5, NULL);
		fixture_lock_ok(f, 2, key, "holder", TTL_MS);
		(void)fixture_lock_wait(f, 1, key, "first", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 20);
		uint64_t second = fixture_lock_wait(f, 2, key, "second", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 20);
		for (unsigned id = 3; id <= 5; id++)
			fixture_link(f, 1, id, false);
		assert_true(fixture_is_ok(f, fixture_release(f, 2, key, "holder")));
		assert_ok_after(f, second, SERVED_MS);
	}
}

/* Danger: one after another, all who have not tried yet hear NOQUORUM. */
static void waiters_outlast_a_short_loss_of_the_majority(void **state)
{
	(void)state;
	for (unsigned at = 1; at <= NODES; at++) {
		struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
		fixture_lock_ok(f, at, "k", "holder", TTL_MS);
		uint64_t first = fixture_lock_wait(f, at, "k", "first", TTL_MS, WAIT_MS);
		uint64_t second = fixture_lock_wait(f, at, "k", "second", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 20);
		for (unsigned id = 1; id <= MASTERS; id++)
			if (id != at)
				fixture_link(f, at, id, false);
		fixture_cancel(f, at, first);
		fixture_run_ms(f, 1500);
		for (unsigned id = 1; id <= MASTERS; id++)
			if (id != at)
				fixture_link(f, at, id, true);
		assert_null(fixture_result(f, second));
		assert_true(fixture_is_ok(f, fixture_release(f, at, "k", "holder")));
		assert_ok_after(f, second, SERVED_MS);
	}
}

/* Of two masters, a node's own one refuses at once. Danger: that passes for a round trip. */
static void refusal_without_a_majority_teaches_nothing(void **state)
{
	(void)state;
	unsigned sent[MSG_TYPE_MAX + 1] = {};
	struct fixture *f = fixture_new(2, fixture_one_slot);
	f->way_ms[1][2] = f->way_ms[2][1] = 75;
	for (char key[] = "a"; key[0] <= 'p'; key[0]++) {
		(void)fixture_lock(f, 1, key, "holder", TTL_MS);
		fixture_run_ms(f, 160);
	}
	for (unsigned i = 0; i < 60; i++)
		assert_int_equal(
			fixture_outcome(f, fixture_lock(f, 1, "a", "v", TTL_MS)), OUT_HELD);
	f->lose = count_types;
	f->lose_arg = sent;
	assert_ok_after(f, fixture_lock(f, 1, "z", "v", TTL_MS), SERVED_MS);
	assert_int_equal(sent[MSG_TRYLOCK], 1);
}

/* Danger: the loser of a race waits for a key that is held, and hears BUSY instead of null. */
static void wait_behind_an_attempt_that_has_won_ends_as_held(void **state)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	uint64_t winner = fixture_lock(f, 1, "k", "winner", TTL_MS);
	uint64_t loser = fixture_lock_idempotent(f, 2, "k", "loser", TTL_MS, 3000);
	fixture_run_ms(f, 50);
	fixture_let_go(f);
	assert_true(fixture_is_ok(f, winner));
	assert_int_equal(fixture_await(f, loser), OUT_HELD);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(wait_behind_an_attempt_that_has_won_ends_as_held),
		cmocka_unit_test(lock_without_wait_repeats_its_request),
		cmocka_unit_test(own_master_is_asked_again),
		cmocka_unit_test(promise_is_asked_about_soon),
		cmocka_unit_test(release_of_a_later_lock_ends_an_old_copy),
		cmocka_unit_test(removed_master_lets_go_of_a_promise),
		cmocka_unit_test(repeated_ticket_does_not_put_off_the_turn),
		cmocka_unit_test(early_question_is_only_about_an_abort),
		cmocka_unit_test(refusals_teach_the_round_trip),
		cmocka_unit_test(waiter_without_a_majority_keeps_no_turn),
		cmocka_unit_test(queue_owner_without_a_majority_keeps_no_turn),
		cmocka_unit_test(waiters_outlast_a_short_loss_of_the_majority),
		cmocka_unit_test(refusal_without_a_majority_teaches_nothing),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
