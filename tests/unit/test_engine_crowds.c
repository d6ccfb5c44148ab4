/* What shows only beside thousands of operations: steps that are full, and rings that wrap. */
#include "waiter_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "engine/state/state.h"

enum { TTL_MS = 60000 };

/* Danger: a reader or a watcher is shown a lock that no majority has granted. */
static void forgotten_attempt_is_not_confirmed(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "busy", "holder", TTL_MS);
	fixture_lose(f, 1, 2, MSG_TRYLOCK);
	fixture_lose_reply(f, 0, 1, MSG_TRYLOCK);
	fixture_lose(f, 1, 0, MSG_ABORT);
	fixture_cancel(f, 1, fixture_lock_wait(f, 1, "k", "gone", TTL_MS, 9000));
	fixture_run_ms(f, 1010);
	fixture_let_go(f);
	assert_int_equal(fixture_stats(f, 3).promises, 1);
	for (unsigned i = 0; i < ABORTED_MAX; i++) {
		f->n_results = 0;
		assert_int_equal(
			fixture_outcome(f, fixture_lock(f, 1, "busy", "poller", TTL_MS)), OUT_HELD);
	}
	struct op_request watch = {.kind = OP_WAITFOR, .key = bytes_str("k"), .wait_ms = 4000};
	assert_int_not_equal(fixture_await(f, fixture_op(f, 3, watch)), OUT_OK);
	assert_int_equal(fixture_stats(f, 3).promises, 0);
	fixture_free(f);
}

enum { KEYS = 3000, REMOVED = 4 };

static void room_for_all(struct engine_config *cfg)
{
	cfg->slots = 8; /* all are learned at a time */
	cfg->max_ops = cfg->max_leases = 4 * KEYS;
}

static struct op_request lock(uint64_t wait_ms)
{
	return (struct op_request){.kind = OP_LOCK,
		.value = bytes_str("v"),
		.has_ttl = true,
		.ttl_ms = TTL_MS,
		.wait = wait_ms != 0,
		.wait_ms = wait_ms};
}

/* A master is removed, and no report has come yet. At node 1 a client asks for each key. */
static struct fixture *crowd_in_a_change(struct op_request each, uint64_t *ret_last)
{
	struct fixture *f = fixture_new(REMOVED, room_for_all);
	struct engine_members before = fixture_members(f, 1),
			      after = fixture_next(&before, 0, REMOVED);
	fixture_delay_reply(f, 0, 0, MSG_SYNC);
	fixture_config_all(f, &after);
	for (unsigned i = 0; i < KEYS; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "k%u", i);
		each.key = bytes_str(key);
		*ret_last = fixture_op(f, 1, each);
	}
	return f;
}

/* Node 1 has time for one step in a millisecond. Danger: retries fill each step, so it learns no
 * slot, and the retries go on. */
static void retries_leave_recovery_its_turn(void **state)
{
	(void)state;
	uint64_t last = 0;
	struct fixture *f = crowd_in_a_change(lock(0), &last);
	f->n_rules = 0;
	fixture_lose_reply(f, 0, 2, MSG_SYNC);
	fixture_lose_reply(f, 0, 3, MSG_SYNC);
	for (unsigned ms = 0; ms < 1900; ms++) {
		f->now_ns += NS_PER_MS;
		for (unsigned id = 1; id <= REMOVED; id++)
			fixture_tick(f, id);
		while (fixture_deliver_one(f))
			continue;
	}
	assert_true(fixture_stats(f, 1).slots_voting > 0);
	fixture_free(f);
}

/* Danger: their attempts take the time of all masters, and leases end before the slots vote. */
static void waiters_retry_less_often_the_more_they_are(void **state)
{
	(void)state;
	enum { LOAD_MS = KEYS / 100, FOR_MS = 3 * LOAD_MS };
	uint64_t last = 0;
	struct fixture *f = crowd_in_a_change(lock(TTL_MS), &last);
	uint64_t before = fixture_stats(f, 1).retries;
	fixture_run_ms(f, FOR_MS);
	assert_in_range(fixture_stats(f, 1).retries - before, KEYS, KEYS * FOR_MS / LOAD_MS);
	fixture_let_go(f);
	fixture_run_ms(f, 2000);
	assert_int_equal(fixture_stats(f, 1).granted, KEYS);
	fixture_free(f);
}

/* Danger: a node that stops closes the connection of a waiter that sits out a long pause. */
static void end_of_the_wait_ends_that_pause(void **state)
{
	(void)state;
	uint64_t last = 0;
	struct fixture *f = crowd_in_a_change(lock(TTL_MS), &last);
	fixture_let_go(f);
	fixture_run_ms(f, 10);
	assert_null(fixture_result(f, last));
	fixture_end_wait(f, 1, last);
	fixture_run_ms(f, 5);
	assert_true(fixture_is_ok(f, last));
	fixture_free(f);
}

/* Danger: a lone waiter sits beside a free key, because many other keys are observed. */
static void observers_are_no_crowd(void **state)
{
	(void)state;
	uint64_t last = 0;
	struct fixture *f = crowd_in_a_change((struct op_request){.kind = OP_OBSERVE}, &last);
	uint64_t waiter = fixture_lock_wait(f, 1, "free", "v", TTL_MS, TTL_MS);
	f->n_results = 0;
	fixture_let_go(f);
	fixture_run_ms(f, 20);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

static void must_not_wake_all(struct engine *e)
{
	(void)e;
	fail_msg("the observers of all slots are woken");
}

/* Danger: slots times observers looks, just while holders wait for these slots to vote. */
static void slot_that_votes_again_wakes_only_its_observers(void **state)
{
	(void)state;
	uint64_t last = 0;
	struct fixture *f = crowd_in_a_change((struct op_request){.kind = OP_OBSERVE}, &last);
	struct queue_hooks hooks = *f->node[1].engine->hooks;
	hooks.all_changed = must_not_wake_all;
	f->node[1].engine->hooks = &hooks;
	assert_int_equal(fixture_stats(f, 1).slots_voting, 0);
	fixture_let_go(f);
	fixture_run_ms(f, 20);
	assert_int_equal(fixture_stats(f, 1).slots_voting, f->node[1].cfg.slots);
	fixture_free(f);
}

static void fourth_copies(struct engine_config *cfg)
{
	cfg->n_masters = 3;
	cfg->replica = cfg->self == 4;
	cfg->replica_interval_ms = 20;
}

/* Most slots have to follow another log. Danger: the same looks at a replica, or none at all. */
static void dropped_copy_wakes_only_its_observers(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(4, fourth_copies);
	fixture_run_ms(f, 300);
	uint64_t observer =
		fixture_op(f, 4, (struct op_request){.kind = OP_OBSERVE, .key = bytes_str("k")});
	assert_int_equal(fixture_reply(f, observer)->event, OBSERVED_RELEASED);
	f->n_results = 0;
	struct queue_hooks hooks = *f->node[4].engine->hooks;
	hooks.all_changed = must_not_wake_all;
	f->node[4].engine->hooks = &hooks;
	set_all_ways(f, 1);
	fixture_sever(f, 4, 1);
	fixture_sever(f, 4, 2);
	fixture_run_ms(f, 1000);
	assert_int_equal(f->n_results, 2);
	assert_int_equal(f->results[0].r.event, OBSERVED_LOST);
	assert_int_equal(f->results[1].r.event, OBSERVED_RELEASED);
	fixture_free(f);
}

/* Nor do WAITFOR and WAITRELEASE cause attempts. */
static void watchers_are_no_crowd(void **state)
{
	(void)state;
	uint64_t last = 0;
	struct op_request watch = {.kind = OP_WAITFOR, .wait_ms = TTL_MS};
	struct fixture *f = crowd_in_a_change(watch, &last);
	uint64_t waiter = fixture_lock_wait(f, 1, "free", "v", TTL_MS, TTL_MS);
	fixture_let_go(f);
	fixture_run_ms(f, 20);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

/* Master 3 has missed an extension of each key. Writes overtake the report of that. @outbid:
 * a PREPARE does so too, and the master has to ask about each key. Else it gets no further answer.
 */
static void overtake_many_ends(bool outbid)
{
	enum { MANY = 2 * EFFECTS_MAX, FIRST_MS = 5000 };
	char keys[MANY][8];
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lose(f, 2, 3, MSG_EXTEND);
	for (unsigned i = 0; i < MANY; i++) {
		(void)snprintf(keys[i], sizeof keys[i], "k%u", i);
		fixture_lock_ok(f, 2, keys[i], "a", FIRST_MS);
		assert_true(fixture_is_ok(f, fixture_extend(f, 2, keys[i], "a", TTL_MS)));
	}
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	fixture_missed(f, 3);
	fixture_run_ms(f, 10);
	for (unsigned i = 0; i < MANY; i++)
		assert_true(fixture_is_ok(f, fixture_update(f, 2, keys[i], "a", "b")));
	for (unsigned i = 0; outbid && i < MANY; i++)
		fixture_promise_to_rival(f, 3, keys[i]);
	fixture_let_go(f);
	if (!outbid)
		fixture_lose(f, 3, 0, 0);
	fixture_run_ms(f, FIRST_MS + 100);
	assert_int_equal(fixture_stats(f, 3).leases, MANY);
	fixture_free(f);
}

/* Danger: the questions overfill the step, and a CHECK stops the node. */
static void report_with_many_overtaken_ends_fits_into_a_step(void **state)
{
	(void)state;
	overtake_many_ends(true);
}

/* Danger: the copies run out before their questions are answered. */
static void fresh_writes_cause_no_questions(void **state)
{
	(void)state;
	overtake_many_ends(false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(forgotten_attempt_is_not_confirmed),
		cmocka_unit_test(report_with_many_overtaken_ends_fits_into_a_step),
		cmocka_unit_test(fresh_writes_cause_no_questions),
		cmocka_unit_test(slot_that_votes_again_wakes_only_its_observers),
		cmocka_unit_test(observers_are_no_crowd),
		cmocka_unit_test(waiters_retry_less_often_the_more_they_are),
		cmocka_unit_test(end_of_the_wait_ends_that_pause),
		cmocka_unit_test(retries_leave_recovery_its_turn),
		cmocka_unit_test(dropped_copy_wakes_only_its_observers),
		cmocka_unit_test(watchers_are_no_crowd),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
