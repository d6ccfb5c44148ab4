/* A RELEASE is under way for long, or the node that sends it has missed an earlier one. Dangers: it
 * takes a lock that its client, or the next one with this value, took later; it waits for a master
 * that cannot change its answer; it takes its own lock for a later one. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TTL_MS = 60000, HOP_MS = 5 };

static void isolate(struct fixture *f, unsigned id, bool cut)
{
	for (unsigned k = 1; k <= f->n; k++)
		if (k != id)
			fixture_cut(f, id, k, cut);
}

/* Node 1 has granted a lock, and has missed that its client released it at node 2. */
static struct fixture *missed_release(void)
{
	struct fixture *f = fixture_new_masters(4, 3, NULL);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	isolate(f, 1, true);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "me")), OUT_OK);
	fixture_run_ms(f, 1);
	return f;
}

static void assert_held(struct fixture *f)
{
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 3, "k", "me", TTL_MS)), OUT_OK);
	fixture_free(f);
}

/* ---- a live lock is taken ---- */

/* At node 2, before the first RELEASE arrives. */
static void release_and_lock_again(struct fixture *f)
{
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "me")), OUT_OK);
	fixture_lock_ok(f, 2, "k", "me", TTL_MS);
	fixture_let_go(f);
	fixture_run_ms(f, 200);
	assert_held(f);
}

/* Node 1 does not answer for 0.3 s. Its client gives up, releases at node 2, hears OK, and locks
 * again there. */
static void client_has_asked_another_node(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, NULL);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_delay(f, 1, 0, MSG_RELEASE);
	fixture_release(f, 1, "k", "me");
	fixture_run_ms(f, 300);
	release_and_lock_again(f);
}

/* The same in the second round: the first one was refused for a rival's ballot, so a majority has
 * been asked for the value since. */
static void client_has_asked_another_node_in_the_second_round(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, NULL);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_lose(f, 4, 1, MSG_PREPARE);
	fixture_delay_reply(f, 0, 4, MSG_PREPARE);
	fixture_release(f, 4, "k", "other");
	fixture_release(f, 1, "k", "me");
	fixture_delay(f, 1, 0, MSG_RELEASE);
	fixture_run_ms(f, 100);
	release_and_lock_again(f);
}

static uint64_t redlock_release(struct fixture *f, unsigned id)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_RELEASE,
			.key = bytes_str("k"),
			.value = bytes_str("me"),
			.idempotent = true});
}

/* A Redlock client asks all three nodes, and locks again when two have said OK. */
static void two_of_three_have_said_ok(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_run_ms(f, 1);
	fixture_delay(f, 1, 0, 0);
	f->hold = true;
	(void)redlock_release(f, 1);
	uint64_t second = redlock_release(f, 2), third = redlock_release(f, 3);
	f->hold = false;
	fixture_run_ms(f, 100);
	assert_int_equal(fixture_reply(f, second)->outcome, OUT_OK);
	assert_int_equal(fixture_reply(f, third)->outcome, OUT_OK);
	fixture_lock_ok(f, 2, "k", "me", TTL_MS);
	fixture_let_go(f);
	fixture_run_ms(f, 200);
	assert_held(f);
}

/* A client does not wait for the answer to its RELEASE. The next one with its value, at another
 * connection of this node, is granted the key right behind it. */
static void assert_next_one_keeps_its_lock(struct fixture *f)
{
	f->hold = true;
	fixture_release(f, 1, "k", "me");
	uint64_t lock = fixture_lock(f, 1, "k", "me", TTL_MS);
	f->hold = false;
	fixture_run_ms(f, 200);
	f->lose = NULL;
	assert_int_equal(fixture_reply(f, lock)->outcome, OUT_OK);
	assert_held(f);
}

static void next_one_locks_after_a_missed_release(void **state)
{
	(void)state;
	struct fixture *f = missed_release();
	isolate(f, 1, false);
	assert_next_one_keeps_its_lock(f);
}

static bool lose_first_answer(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f, (void)from, (void)to;
	return m->type == MSG_REPLY && m->req_type == MSG_RELEASE && (m->flags & MSG_WAS_LIVE);
}

/* Nobody has missed anything: the network doubles RELEASE, and only the second answer arrives. */
static void next_one_locks_after_a_doubled_release(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, NULL);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_run_ms(f, 1);
	f->twice = true;
	f->lose = lose_first_answer;
	assert_next_one_keeps_its_lock(f);
}

static bool count_releases(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	*(unsigned *)f->lose_arg += from == 1 && to == 3 && m->type == MSG_RELEASE;
	return false;
}

/* Four masters. Two refuse the first round for a rival's ballot, and the link to the one that has
 * released breaks. Then more masters have released than are counted in the second round. */
static void next_one_locks_after_two_rounds(void **state)
{
	(void)state;
	unsigned rounds = 0;
	struct fixture *f = fixture_new_masters(5, 4, NULL);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_run_ms(f, 1);
	fixture_lose(f, 5, 1, MSG_PREPARE);
	fixture_lose(f, 5, 2, MSG_PREPARE);
	fixture_lose_reply(f, 0, 5, MSG_PREPARE);
	fixture_update(f, 5, "k", "other", "x");
	f->lose = count_releases;
	f->lose_arg = &rounds;
	fixture_release(f, 1, "k", "me");
	fixture_link(f, 1, 2, false);
	f->hold = true;
	while (rounds < 2)
		if (!fixture_deliver_one(f))
			fixture_run_ms(f, 1);
	uint64_t lock = fixture_lock(f, 1, "k", "me", TTL_MS);
	f->hold = false;
	fixture_run_ms(f, 100);
	fixture_link(f, 1, 2, true);
	assert_int_equal(fixture_reply(f, lock)->outcome, OUT_OK);
	assert_held(f);
}

/* ---- what is answered, and when ---- */

static void pass_ms(struct fixture *f, unsigned ms)
{
	f->hold = true;
	for (; ms > 0; ms--) {
		fixture_run_ms(f, 1);
		if (f->now_ns / 1000000 % HOP_MS == 0)
			for (unsigned n = f->mail_tail - f->mail_head; n > 0; n--)
				fixture_deliver_one(f);
	}
}

static void lock_far(struct fixture *f)
{
	f->hold = true;
	uint64_t lock = fixture_lock(f, 1, "k", "me", TTL_MS);
	pass_ms(f, 5 * HOP_MS);
	assert_int_equal(fixture_reply(f, lock)->outcome, OUT_OK);
}

static uint64_t release_far_ms(struct fixture *f)
{
	uint64_t begun_ns = f->now_ns, release = fixture_release(f, 1, "k", "me");
	while (fixture_result(f, release) == NULL)
		pass_ms(f, 1);
	assert_int_equal(fixture_reply(f, release)->outcome, OUT_OK);
	return (f->now_ns - begun_ns) / 1000000;
}

/* Messages take 5 ms. Master 2 misses the lock, then master 3 loses its power. A majority has
 * acknowledged the RELEASE after 10 ms; what follows is a wait for nobody. */
static void silent_master_is_not_waited_for(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	for (int i = 0; i < 20; i++) {
		lock_far(f);
		(void)release_far_ms(f);
		pass_ms(f, 4 * HOP_MS);
	}
	fixture_lose(f, 1, 2, MSG_TRYLOCK);
	fixture_lose(f, 1, 2, MSG_CONFIRM);
	lock_far(f);
	isolate(f, 3, true);
	assert_in_range(release_far_ms(f), 0, 4 * HOP_MS);
	fixture_free(f);
}

/* Messages take 5 ms again, and T_att is 100 ms. The majority's last acknowledgement comes after
 * 90 ms. */
static void late_majority_is_ok(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_short_attempts);
	for (int i = 0; i < 20; i++) {
		lock_far(f);
		(void)release_far_ms(f);
		pass_ms(f, 4 * HOP_MS);
	}
	fixture_lose(f, 1, 2, MSG_TRYLOCK);
	fixture_lose(f, 1, 2, MSG_CONFIRM);
	lock_far(f);
	isolate(f, 3, true);
	fixture_delay_reply(f, 2, 1, MSG_RELEASE);
	uint64_t release = fixture_release(f, 1, "k", "me");
	pass_ms(f, 90);
	f->hold = false;
	fixture_let_go(f);
	fixture_run_ms(f, 400);
	assert_int_equal(fixture_reply(f, release)->outcome, OUT_OK);
	fixture_free(f);
}

/* ---- the lock is older than the request ---- */

/* Masters 1 and 2 grant the lock, and master 3 votes only after the release was asked for. Master 2
 * restarts, and hears from master @first before the other. */
static void release_beside_a_late_vote(unsigned first)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 1, 3, MSG_TRYLOCK);
	fixture_delay(f, 1, 3, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_crash(f, 2);
	fixture_restart(f, 2);
	fixture_run_ms(f, 100);
	uint64_t tag = fixture_release(f, 3, "k", "me");
	fixture_run_ms(f, 100);
	fixture_let_go(f);
	fixture_sever(f, 1, 3);
	f->way_ms[first == 1 ? 3 : 1][2] = 2;
	fixture_run_ms(f, 830);
	fixture_status(f, 2, NODE_RESYNC);
	assert_int_equal(fixture_await(f, tag), OUT_BUSY); /* too late for a RELEASE */
	assert_int_equal(fixture_await(f, fixture_release(f, 3, "k", "me")), OUT_OK);
	fixture_free(f);
}

static void restart_makes_a_lock_no_younger(void **state)
{
	(void)state;
	release_beside_a_late_vote(1);
	release_beside_a_late_vote(3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(client_has_asked_another_node),
		cmocka_unit_test(client_has_asked_another_node_in_the_second_round),
		cmocka_unit_test(two_of_three_have_said_ok),
		cmocka_unit_test(next_one_locks_after_a_missed_release),
		cmocka_unit_test(next_one_locks_after_a_doubled_release),
		cmocka_unit_test(next_one_locks_after_two_rounds),
		cmocka_unit_test(silent_master_is_not_waited_for),
		cmocka_unit_test(late_majority_is_ok),
		cmocka_unit_test(restart_makes_a_lock_no_younger),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
