/* The machine of a master loses its power. Its links stay up for seconds, and nothing comes through
 * them. Danger: clients wait all that time for a lock that is free. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "engine/outbox/outbox.h"

enum { MASTERS = 3, FAR = 4, NODES = 4, WAIT_MS = 60000, TTL_MS = 60000 };

/* T_att is 1 s in these clusters. */
enum { NOTICED_MS = 800, LONG_MS = 1600, AT_ONCE_MS = 100 };

static void set_power(struct fixture *f, unsigned id, bool on)
{
	for (unsigned other = 1; other <= NODES; other++)
		if (other != id)
			fixture_cut(f, id, other, !on);
}

static unsigned another(unsigned dead)
{
	return dead == 1 ? 2 : 1;
}

/* One of the three is the queue owner. */
static void waiter_is_served_without_the_queue_owner(void **state)
{
	(void)state;
	for (unsigned dead = 1; dead <= MASTERS; dead++) {
		struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
		fixture_lock_ok(f, another(dead), "k", "holder", TTL_MS);
		uint64_t waits = fixture_lock_wait(f, FAR, "k", "waiter", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 3000);
		set_power(f, dead, false);
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, another(dead), "k", "holder")),
			OUT_OK);
		fixture_run_ms(f, NOTICED_MS);
		assert_true(fixture_is_ok(f, waits));
		fixture_free(f);
	}
}

/* Who comes to wait later does not ask the silent master first. */
static void later_waiter_is_served_at_once(void **state)
{
	(void)state;
	for (unsigned dead = 1; dead <= MASTERS; dead++) {
		struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
		fixture_lock_ok(f, another(dead), "other", "holder", TTL_MS);
		(void)fixture_lock_wait(f, FAR, "other", "waiter", TTL_MS, WAIT_MS);
		set_power(f, dead, false);
		fixture_run_ms(f, LONG_MS);
		fixture_lock_ok(f, another(dead), "k", "holder", TTL_MS);
		uint64_t waits = fixture_lock_wait(f, FAR, "k", "waiter", TTL_MS, WAIT_MS);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, another(dead), "k", "holder")),
			OUT_OK);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_true(fixture_is_ok(f, waits));
		fixture_free(f);
	}
}

/* The power is back before anybody has noticed the links: all nodes ask the same queue owner again,
 * and serve in the order in which their clients came. */
static void queue_owner_is_heard_again(void **state)
{
	(void)state;
	for (unsigned dead = 1; dead <= MASTERS; dead++) {
		struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
		unsigned holder = another(dead);
		fixture_lock_ok(f, holder, "k", "holder", TTL_MS);
		uint64_t first = fixture_lock_wait(f, FAR, "k", "first", TTL_MS, WAIT_MS);
		set_power(f, dead, false);
		fixture_run_ms(f, LONG_MS);
		set_power(f, dead, true);
		fixture_run_ms(f, NOTICED_MS);
		uint64_t second = fixture_lock_wait(f, dead, "k", "second", TTL_MS, WAIT_MS);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, holder, "k", "holder")), OUT_OK);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_true(fixture_is_ok(f, first));
		assert_null(fixture_result(f, second));
		assert_int_equal(fixture_outcome(f, fixture_release(f, FAR, "k", "first")), OUT_OK);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_true(fixture_is_ok(f, second));
		fixture_free(f);
	}
}

/* One node alone has taken the queue owner for silent, and its waiter has a second ticket at the
 * master that stood in. Danger: that master wakes it before an earlier waiter. */
static void master_that_stood_in_wakes_nobody(void **state)
{
	(void)state;
	for (unsigned unheard = 1; unheard <= MASTERS; unheard++) {
		struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
		unsigned holder = another(unheard);
		fixture_lock_ok(f, holder, "k", "holder", TTL_MS);
		uint64_t first = fixture_lock_wait(f, unheard, "k", "first", TTL_MS, WAIT_MS);
		fixture_run_ms(f, AT_ONCE_MS);
		uint64_t second = fixture_lock_wait(f, FAR, "k", "second", TTL_MS, WAIT_MS);
		fixture_cut(f, FAR, unheard, true);
		fixture_run_ms(f, LONG_MS);
		fixture_cut(f, FAR, unheard, false);
		fixture_run_ms(f, NOTICED_MS);
		fixture_delay(f, unheard, 0, MSG_TRYLOCK); /* the first waiter is slower */
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, holder, "k", "holder")), OUT_OK);
		fixture_run_ms(f, 10);
		fixture_let_go(f);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_null(fixture_result(f, second));
		assert_true(fixture_is_ok(f, first));
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, unheard, "k", "first")), OUT_OK);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_true(fixture_is_ok(f, second));
		fixture_free(f);
	}
}

/* The first message of a queue owner that was silent is the TURN. */
static void turn_of_an_owner_that_is_heard_again_counts(void **state)
{
	(void)state;
	for (unsigned unheard = 1; unheard <= MASTERS; unheard++) {
		struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
		fixture_lock_ok(f, unheard, "k", "holder", TTL_MS);
		uint64_t first = fixture_lock_wait(f, FAR, "k", "first", TTL_MS, WAIT_MS);
		fixture_run_ms(f, AT_ONCE_MS);
		(void)fixture_lock_wait(f, unheard, "k", "second", TTL_MS, WAIT_MS);
		fixture_cut(f, FAR, unheard, true);
		fixture_run_ms(f, LONG_MS);
		fixture_cut(f, FAR, unheard, false);
		for (unsigned other = 1; other <= MASTERS; other++)
			if (other != unheard)
				fixture_delay(f, other, FAR, MSG_TURN);
		(void)fixture_release(f, unheard, "k", "holder");
		fixture_run_ms(f, 1);
		fixture_let_go(f);
		assert_true(fixture_is_ok(f, first));
		fixture_free(f);
	}
}

/* Each of two rivals has the vote of one master, and the third one does not decide between them. */
static void rivals_do_not_wait_for_a_silent_master(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, 1, "other", "holder", TTL_MS);
	(void)fixture_lock_wait(f, 1, "other", "waiter", TTL_MS, WAIT_MS);
	(void)fixture_lock_wait(f, 2, "other", "waiter", TTL_MS, WAIT_MS);
	set_power(f, 3, false);
	fixture_run_ms(f, NOTICED_MS);
	f->hold = true; /* each votes for itself before it hears of the other */
	uint64_t a = fixture_lock(f, 1, "k", "a", TTL_MS), b = fixture_lock(f, 2, "k", "b", TTL_MS);
	f->hold = false;
	fixture_run_ms(f, AT_ONCE_MS);
	assert_true(fixture_is_ok(f, a) || fixture_is_ok(f, b));
	fixture_free(f);
}

/* It hears nothing, but its clients keep it sending. Danger: that ends its silence each time. */
static void waiter_is_served_beside_a_deaf_queue_owner(void **state)
{
	for (unsigned deaf = 1; deaf <= MASTERS; deaf++) {
		struct fixture *f = fixture_new(MASTERS, NULL);
		unsigned holder = another(deaf);
		fixture_lock_ok(f, holder, "k", "holder", TTL_MS);
		uint64_t waits =
			fixture_lock_wait(f, 6 - deaf - holder, "k", "waiter", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 3000);
		fixture_lose(f, 0, deaf, 0);
		fixture_lose_reply(f, 0, deaf, 0);
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, holder, "k", "holder")), OUT_OK);
		for (unsigned ms = 0; ms < NOTICED_MS; ms += AT_ONCE_MS) {
			(void)fixture_read(f, deaf, "other", true);
			fixture_run_ms(f, AT_ONCE_MS);
		}
		assert_true(fixture_is_ok(f, waits));
		fixture_free(f);
	}
}

/* Danger: the questions about a batch of promises do not fit into one step, and the node aborts. */
static void many_promises_of_a_silent_coordinator_are_asked_about(void **state)
{
	enum { KEYS = 60 };
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	f->detours = true;
	fixture_lock_ok(f, 2, "other", "holder", TTL_MS);
	(void)fixture_lock_wait(f, 2, "other", "waiter", TTL_MS, WAIT_MS);
	fixture_lose(f, 1, 0, MSG_CONFIRM);
	for (char key[] = "A"; key[0] < 'A' + KEYS; key[0]++)
		fixture_lock_ok(f, 1, key, "holder", TTL_MS);
	set_power(f, 1, false);
	fixture_run_ms(f, 5000);
	assert_int_equal(fixture_stats(f, 2).promises, KEYS);
	fixture_free(f);
}

/* Node 2 has a waiter, and has measured the round trip of the near majority. */
static struct fixture *with_a_far_master(unsigned way_ms)
{
	struct fixture *f = fixture_new(MASTERS, NULL);
	for (unsigned id = 2; id <= MASTERS; id++)
		f->way_ms[1][id] = f->way_ms[id][1] = way_ms;
	fixture_lock_ok(f, 2, "k", "holder", TTL_MS);
	(void)fixture_lock_wait(f, 2, "k", "waiter", TTL_MS, WAIT_MS);
	return f;
}

static void assert_none_falls_silent(struct fixture *f, unsigned ms)
{
	for (; ms > 0; ms--) {
		fixture_run_ms(f, 1);
		assert_int_equal(masters_silent(f->node[2].engine), 0);
	}
}

/* Danger: its queues move back and forth, and their waiters are overtaken. */
static void far_master_that_sends_requests_is_not_silent(void **state)
{
	struct fixture *f = with_a_far_master(200);
	for (unsigned i = 0; i < 30; i++) {
		(void)fixture_read(f, 1, "other", true);
		assert_none_falls_silent(f, 100);
	}
	fixture_free(f);
}

static void question_on_an_old_link_makes_no_master_silent(void **state)
{
	struct fixture *f = with_a_far_master(20);
	fixture_cut(f, 1, 2, true);
	fixture_run_ms(f, 1000);
	fixture_link(f, 1, 2, false);
	fixture_run_ms(f, 990);
	fixture_cut(f, 1, 2, false);
	fixture_link(f, 1, 2, true);
	assert_none_falls_silent(f, 1000);
	fixture_free(f);
}

/* Both other masters take 0.7 attempt-times to answer. Danger: they count as silent, and no lock is
 * granted any more. */
static void slow_masters_are_waited_for(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	for (unsigned lock = 0; lock < 3; lock++) {
		char key[] = {'k', (char)('0' + lock), '\0'};
		fixture_delay(f, 0, 1, 0);
		fixture_delay_reply(f, 0, 1, 0);
		uint64_t tag = fixture_lock(f, 1, key, "holder", TTL_MS);
		fixture_run_ms(f, 700);
		fixture_let_go(f);
		assert_true(fixture_is_ok(f, tag));
	}
	fixture_free(f);
}

/* The attempt has one vote and one refusal when the link to the third master breaks. */
static void split_attempt_does_not_wait_for_a_lost_link(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	fixture_delay(f, 1, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "holder")), OUT_OK);
	fixture_delay(f, 3, 2, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, 3, "k", "next", TTL_MS);
	fixture_crash(f, 2);
	fixture_let_go(f);
	fixture_run_ms(f, AT_ONCE_MS);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

static unsigned attempt_ms;

static void with_attempt_time(struct engine_config *cfg)
{
	cfg->attempt_ms = attempt_ms;
	cfg->op_timeout_ms = 2 * attempt_ms;
}

static void write_without_master_3(unsigned way_ms, bool shortens)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, with_attempt_time);
	fixture_move_apart(f, way_ms);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "v", TTL_MS)), OUT_OK);
	fixture_run_ms(f, attempt_ms);
	set_power(f, 3, false);
	const struct op_request write = {.kind = shortens ? OP_EXTEND : OP_UPDATE,
		.key = bytes_str("k"),
		.value = bytes_str("v"),
		.new_value = bytes_str("v"),
		.ttl_ms = TTL_MS / 2,
		.has_ttl = true,
		.exact = shortens};
	assert_int_equal(fixture_await(f, fixture_op(f, 2, write)), OUT_OK);
	fixture_free(f);
}

/* PREPARE and ACCEPT share one attempt-time. Danger: a holder that renews by writing loses its
 * lock. */
static void wait_for_the_last_promise_leaves_time_for_the_write(void **state)
{
	(void)state;
	for (attempt_ms = 20; attempt_ms <= 160; attempt_ms *= 2) {
		for (unsigned way_ms = 1; way_ms <= attempt_ms / 5; way_ms += attempt_ms / 20) {
			write_without_master_3(way_ms, false);
			write_without_master_3(way_ms, true);
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(waiter_is_served_without_the_queue_owner),
		cmocka_unit_test(later_waiter_is_served_at_once),
		cmocka_unit_test(queue_owner_is_heard_again),
		cmocka_unit_test(master_that_stood_in_wakes_nobody),
		cmocka_unit_test(turn_of_an_owner_that_is_heard_again_counts),
		cmocka_unit_test(waiter_is_served_beside_a_deaf_queue_owner),
		cmocka_unit_test(far_master_that_sends_requests_is_not_silent),
		cmocka_unit_test(question_on_an_old_link_makes_no_master_silent),
		cmocka_unit_test(many_promises_of_a_silent_coordinator_are_asked_about),
		cmocka_unit_test(slow_masters_are_waited_for),
		cmocka_unit_test(rivals_do_not_wait_for_a_silent_master),
		cmocka_unit_test(split_attempt_does_not_wait_for_a_lost_link),
		cmocka_unit_test(wait_for_the_last_promise_leaves_time_for_the_write),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
