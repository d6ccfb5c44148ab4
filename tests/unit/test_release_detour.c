/* The node that releases does not reach a master. Danger: that master keeps its copy. As queue
 * owner it wakes nobody, and its own clients find the free key shut until the lease would have
 * ended. */
#include "cluster_fixture.h"
#include "engine/state/state.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

/* One of the masters is the queue owner of the key, so the tests try each. FAR is no master. */
enum { MASTERS = 3, FAR = 4, NODES = 4, TTL_MS = 30000, WAIT_MS = 60000 };
enum { AT_ONCE_MS = 10, SERVED_MS = 200, REPEATED_MS = 4100 };

static struct fixture *with_lock(unsigned nodes, unsigned masters, unsigned holder_at)
{
	struct fixture *f = fixture_new_masters(nodes, masters, fixture_one_slot);
	f->detours = true;
	fixture_lock_ok(f, holder_at, "k", "holder", TTL_MS);
	return f;
}

static void release(struct fixture *f, unsigned node)
{
	assert_int_equal(fixture_outcome(f, fixture_release(f, node, "k", "holder")), OUT_OK);
}

static void waiter_is_served_at_once_past_a_broken_link(void **state)
{
	(void)state;
	for (unsigned cut_off = 1; cut_off <= MASTERS; cut_off++)
		for (unsigned waiter_at = 1; waiter_at <= NODES; waiter_at++) {
			unsigned holder_at = cut_off % MASTERS + 1;
			struct fixture *f = with_lock(NODES, MASTERS, holder_at);
			uint64_t waiter =
				fixture_lock_wait(f, waiter_at, "k", "waiter", TTL_MS, WAIT_MS);
			fixture_link(f, holder_at, cut_off, false);
			fixture_run_ms(f, REPEATED_MS); /* no repetition waits for that link */
			release(f, holder_at);
			fixture_run_ms(f, AT_ONCE_MS);
			assert_true(fixture_is_ok(f, waiter));
			fixture_free(f);
		}
}

/* A link that loses all messages passes for up, for seconds. */
static void release_gets_past_a_link_that_loses_everything(void **state)
{
	(void)state;
	struct fixture *f = with_lock(NODES, MASTERS, 1);
	fixture_cut(f, 1, 2, true);
	release(f, 1);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	fixture_run_ms(f, SERVED_MS);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	fixture_free(f);
}

static void release_reaches_two_of_five_masters(void **state)
{
	(void)state;
	struct fixture *f = with_lock(5, 5, 3);
	fixture_link(f, 3, 1, false);
	fixture_link(f, 3, 5, false);
	release(f, 3);
	assert_int_equal(fixture_stats(f, 1).leases + fixture_stats(f, 5).leases, 0);
	fixture_free(f);
}

static bool count_detours(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	*(unsigned *)f->lose_arg += m->type == MSG_RELEASE && m->node != 0;
	return false;
}

/* @master_2 says what is wrong with that master; NULL: nothing. */
static unsigned detours_of_a_release(void (*master_2)(struct fixture *f))
{
	unsigned detours = 0;
	struct fixture *f = with_lock(NODES, MASTERS, 1);
	f->lose = count_detours;
	f->lose_arg = &detours;
	if (master_2 != NULL)
		master_2(f);
	release(f, 1);
	fixture_run_ms(f, REPEATED_MS);
	fixture_free(f);
	return detours;
}

static void hangs(struct fixture *f)
{
	fixture_pause(f, 2, true);
}

static void detour_is_taken_once_and_only_when_needed(void **state)
{
	(void)state;
	assert_int_equal(detours_of_a_release(NULL), 0);
	assert_int_equal(detours_of_a_release(hangs), 1);
}

/* Danger: the holder takes its lock up again after UNKNOWN, and the RELEASE lands after that. */
static void release_without_a_majority_takes_no_detour(void **state)
{
	(void)state;
	struct fixture *f = with_lock(5, 5, 1);
	fixture_link(f, 1, 2, false);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	fixture_lose(f, 1, 4, MSG_RELEASE);
	uint64_t tag = fixture_release(f, 1, "k", "holder");
	fixture_run_ms(f, REPEATED_MS);
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_UNKNOWN);
	for (unsigned id = 2; id <= 4; id++)
		assert_int_equal(fixture_stats(f, id).leases, 1);
	fixture_free(f);
}

static void release_for_a_node_without_a_link_is_dropped(void **state)
{
	(void)state;
	static const uint8_t nodes[] = {2, NODES + 1, NODE_ID_MAX};
	struct fixture *f = with_lock(NODES, MASTERS, 1);
	uint64_t sent = fixture_stats(f, 2).msgs_out;
	for (unsigned i = 0; i < sizeof nodes; i++)
		fixture_msg(f, 1, 2,
			(struct msg){.type = MSG_RELEASE,
				.node = nodes[i],
				.key = bytes_str("k"),
				.uid = {1, 1}});
	assert_int_equal(fixture_stats(f, 2).msgs_out, sent);
	fixture_free(f);
}

/* A replica is added, so no master learns anything. */
static void repetition_outlives_a_new_configuration(void **state)
{
	(void)state;
	struct fixture *f = with_lock(NODES, MASTERS, 1);
	struct engine_members same = fixture_members(f, 1);
	fixture_lose(f, 0, 2, MSG_RELEASE);
	release(f, 1);
	fixture_config_all(f, &same);
	fixture_run_ms(f, SERVED_MS);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	fixture_let_go(f);
	fixture_run_ms(f, SERVED_MS);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	assert_int_equal(fixture_stats(f, 1).ops, 0);
	fixture_free(f);
}

static void detour_outlives_a_new_configuration(void **state)
{
	(void)state;
	struct fixture *f = with_lock(NODES, MASTERS, 1);
	struct engine_members same = fixture_members(f, 1);
	fixture_cut(f, 1, 2, true);
	release(f, 1);
	for (unsigned id = 1; id <= NODES; id++) {
		fixture_config(f, id, &same);
		fixture_run_ms(f, 1);
	}
	fixture_run_ms(f, SERVED_MS + AT_ONCE_MS);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	fixture_free(f);
}

/* The first detour is lost, as it is when its nodes act by different configurations. */
static void detour_is_taken_anew_in_a_new_configuration(void **state)
{
	(void)state;
	struct fixture *f = with_lock(NODES, MASTERS, 1);
	struct engine_members same = fixture_members(f, 1);
	fixture_cut(f, 1, 2, true);
	fixture_lose(f, 3, 2, MSG_RELEASE);
	release(f, 1);
	fixture_run_ms(f, SERVED_MS);
	fixture_let_go(f);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	fixture_config_all(f, &same);
	fixture_run_ms(f, SERVED_MS + AT_ONCE_MS);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	fixture_free(f);
}

static void room_for_many(struct engine_config *cfg)
{
	cfg->max_ops = 2 * REPEATED_MAX;
}

static void release_that_is_not_repeated_takes_the_detour(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(MASTERS, room_for_many);
	f->detours = true;
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	fixture_cut(f, 1, 2, true);
	for (unsigned i = 0; i < REPEATED_MAX; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "other%u", i);
		fixture_lock_ok(f, 1, key, "v", TTL_MS);
		assert_true(fixture_is_ok(f, fixture_release(f, 1, key, "v")));
		f->n_results = 0;
	}
	assert_int_equal(fixture_stats(f, 1).ops, REPEATED_MAX);
	release(f, 1);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	fixture_free(f);
}

/* The link fails between the TRYLOCK and the ABORT of the loser of a race. */
static void assert_abort_is_fetched(bool link_ends, unsigned within_ms)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	f->detours = true;
	f->way_ms[3][2] = 2;
	fixture_lock_ok(f, 3, "k", "holder", TTL_MS);
	f->way_ms[3][1] = 1;
	uint64_t loser = fixture_lock(f, 1, "k", "loser", TTL_MS);
	assert_int_equal(fixture_stats(f, 2).promises, 1);
	fixture_cut(f, 1, 2, true);
	if (link_ends)
		fixture_link(f, 1, 2, false);
	assert_int_equal(fixture_outcome(f, loser), OUT_HELD);
	fixture_run_ms(f, AT_ONCE_MS);
	release(f, 3);
	uint64_t waiter = fixture_lock_wait(f, 2, "k", "waiter", TTL_MS, WAIT_MS);
	fixture_run_ms(f, within_ms);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

static void abort_is_fetched_past_a_broken_link(void **state)
{
	assert_abort_is_fetched(true, SERVED_MS);
}

/* Danger: the key is shut until the nodes drop that link, after 5 s. */
static void abort_is_fetched_past_a_silent_link(void **state)
{
	assert_abort_is_fetched(false, 500 + SERVED_MS);
}

/* As the first release does, which knows neither detours nor MSG_ANSWER, and has forgotten that it
 * aborted the attempt. Returns that the real coordinator is not to see the message. */
static bool far_answers_as_of_old(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	struct msg *confirm = f->lose_arg;
	if (to != FAR || m->type != MSG_QUERY)
		return false;
	confirm->node = from;
	if (m->uid.cid == f->node[FAR].cfg.cid)
		confirm->uid = m->uid;
	return true;
}

/* Danger: its CONFIRM goes to the master in between, which has not asked. */
static void older_coordinator_does_not_answer_a_detour(void **state)
{
	(void)state;
	struct msg confirm = {.type = MSG_CONFIRM, .key = bytes_str("k")};
	struct fixture *f = fixture_new_masters(NODES, MASTERS, fixture_one_slot);
	f->detours = true;
	fixture_lock_missed_by(f, 2, 1, "k", "holder", TTL_MS);
	fixture_run_ms(f, AT_ONCE_MS); /* the rival's ballot is a later one */
	fixture_lose(f, FAR, 1, MSG_ABORT);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, FAR, "k", "rival", TTL_MS)), OUT_HELD);
	fixture_link(f, 1, FAR, false);
	f->lose = far_answers_as_of_old;
	f->lose_arg = &confirm;
	fixture_run_ms(f, 2100);
	assert_int_equal(confirm.node, 2);
	assert_int_equal(confirm.uid.n, 0);
	fixture_assert_copy(f, 2, "k", "holder");
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(waiter_is_served_at_once_past_a_broken_link),
		cmocka_unit_test(release_gets_past_a_link_that_loses_everything),
		cmocka_unit_test(release_reaches_two_of_five_masters),
		cmocka_unit_test(detour_is_taken_once_and_only_when_needed),
		cmocka_unit_test(release_without_a_majority_takes_no_detour),
		cmocka_unit_test(release_for_a_node_without_a_link_is_dropped),
		cmocka_unit_test(repetition_outlives_a_new_configuration),
		cmocka_unit_test(detour_outlives_a_new_configuration),
		cmocka_unit_test(detour_is_taken_anew_in_a_new_configuration),
		cmocka_unit_test(release_that_is_not_repeated_takes_the_detour),
		cmocka_unit_test(abort_is_fetched_past_a_broken_link),
		cmocka_unit_test(abort_is_fetched_past_a_silent_link),
		cmocka_unit_test(older_coordinator_does_not_answer_a_detour),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
