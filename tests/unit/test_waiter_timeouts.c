/* Clients of one node wait for some seconds, and ask again. Danger: each head leaves before one of
 * its timers is due, and a free key stays shut for the lease that the queue owner has. */
#include "waiter_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { OWNER = 1, HOLDER = 2, OTHER = 3, FOURTH = 4, TTL_MS = 60000, WAIT_MS = 3000 };
enum { SERVED_MS = 2100 };

/* So many clients begin to wait at a node, so often. */
struct load {
	unsigned node, clients, every_ms;
};

static const struct load loads[] = {{OWNER, 1, 900}, {OWNER, 1, 50}, {OWNER, 5, 200},
	{OTHER, 1, 900}, {OTHER, 1, 50}, {OTHER, 5, 50}};
enum { LOADS = sizeof loads / sizeof *loads };

/* True as soon as one of them has the lock. */
static bool keep_asking(struct fixture *f, struct load load, unsigned ms)
{
	uint64_t before = fixture_stats(f, load.node).granted;
	for (unsigned i = 0; i < ms && fixture_stats(f, load.node).granted == before; i++) {
		bool due = f->now_ns / 1000000 % load.every_ms == 0;
		for (unsigned client = 0; due && client < load.clients; client++)
			fixture_lock_wait(f, load.node, key_of_node_1(), "waiter", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 1);
	}
	return fixture_stats(f, load.node).granted != before;
}

static struct fixture *held_under(struct load load, unsigned masters)
{
	struct fixture *f = fixture_new_masters(FOURTH, masters, NULL);
	fixture_lock_ok(f, HOLDER, key_of_node_1(), "holder", TTL_MS);
	assert_false(keep_asking(f, load, WAIT_MS + 1500));
	return f;
}

static void release(struct fixture *f, unsigned id)
{
	uint64_t tag = fixture_release(f, id, key_of_node_1(), "holder");
	assert_int_equal(fixture_await(f, tag), OUT_OK);
}

static void release_and_die(unsigned masters)
{
	for (const struct load *load = loads; load < loads + LOADS; load++) {
		struct fixture *f = held_under(*load, masters);
		fixture_lose(f, FOURTH, OWNER, MSG_RELEASE);
		release(f, FOURTH);
		fixture_crash(f, FOURTH);
		assert_true(keep_asking(f, *load, SERVED_MS));
		fixture_free(f);
	}
}

static void short_waits_get_past_a_release_that_the_owner_has_missed(void **state)
{
	(void)state;
	release_and_die(3);
}

/* An attempt is not enough: of four masters, the three that are left have to vote. */
static void short_waits_remind_an_owner_whose_vote_they_need(void **state)
{
	(void)state;
	release_and_die(4);
}

static bool owner_hangs(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	return (from == OWNER || to == OWNER) && bytes_eq(m->key, bytes_str(key_of_node_1()));
}

static void short_waits_get_past_a_hung_thread_of_the_owner(void **state)
{
	(void)state;
	for (const struct load *load = loads; load < loads + LOADS; load++) {
		struct load elsewhere = *load;
		elsewhere.node = load->node == OWNER ? FOURTH : load->node;
		struct fixture *f = held_under(elsewhere, 3);
		f->lose = owner_hangs;
		release(f, HOLDER);
		assert_true(keep_asking(f, elsewhere, SERVED_MS));
		fixture_free(f);
	}
}

static bool count_reminders(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	bool reminds = m->type == MSG_STAND && m->req == 0;
	*(unsigned *)f->lose_arg +=
		(reminds || m->type == MSG_TRYLOCK) && from == OTHER && to == OWNER;
	return false;
}

static void short_waits_remind_or_try_once_a_second(void **state)
{
	(void)state;
	struct load load = {OTHER, 2, 20};
	struct fixture *f = held_under(load, 3);
	unsigned sent = 0;
	f->lose = count_reminders;
	f->lose_arg = &sent;
	assert_false(keep_asking(f, load, 5000));
	assert_in_range(sent, 4, 5);
	fixture_free(f);
}

/* The head of a near node leaves while the TURN for a far one is on its way. Node 5 is no master,
 * and sees no lock end. */
static void next_head_overtakes_no_woken_waiter(void **state)
{
	(void)state;
	for (unsigned near = OTHER; near <= 5; near += 2) {
		struct fixture *f = fixture_new_masters(5, 3, NULL);
		fixture_lock_ok(f, HOLDER, key_of_node_1(), "holder", TTL_MS);
		f->way_ms[OWNER][FOURTH] = 40;
		uint64_t first =
			fixture_lock_wait(f, FOURTH, key_of_node_1(), "first", TTL_MS, TTL_MS);
		fixture_run_ms(f, 200);
		fixture_lock_wait(f, near, key_of_node_1(), "leaves", TTL_MS, WAIT_MS);
		fixture_lock_wait(f, near, key_of_node_1(), "next", TTL_MS, TTL_MS);
		fixture_run_ms(f, WAIT_MS - 10);
		release(f, HOLDER);
		fixture_run_ms(f, 200);
		assert_true(fixture_is_ok(f, first));
		fixture_free(f);
	}
}

static void next_head_ends_its_wait_in_time(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, HOLDER, key_of_node_1(), "holder", TTL_MS);
	fixture_lock_wait(f, OTHER, key_of_node_1(), "leaves", TTL_MS, WAIT_MS);
	uint64_t next = fixture_lock_wait(f, OTHER, key_of_node_1(), "next", TTL_MS, WAIT_MS + 3);
	fixture_run_ms(f, WAIT_MS - 100);
	fixture_lose(f, OTHER, 0, 0);
	fixture_run_ms(f, 110);
	assert_int_equal(fixture_reply(f, next)->outcome, OUT_HELD);
	fixture_free(f);
}

/* As an owner of the first release. */
static void short_waits_get_past_an_owner_that_verifies_nothing(void **state)
{
	(void)state;
	struct load load = {FOURTH, 1, 500};
	struct fixture *f = held_under(load, 3);
	fixture_lose(f, 0, OWNER, MSG_RELEASE);
	fixture_lose(f, OWNER, 0, MSG_READ);
	release(f, HOLDER);
	assert_true(keep_asking(f, load, 12500));
	fixture_free(f);
}

/* The waiter takes its ticket again after each attempt of the poller. */
static void poller_does_not_put_off_the_reminder(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(4, NULL);
	fixture_lock_ok(f, HOLDER, key_of_node_1(), "holder", TTL_MS);
	set_all_ways(f, 1);
	fixture_lock_wait(f, OTHER, key_of_node_1(), "waiter", TTL_MS, TTL_MS);
	fixture_run_ms(f, 4550);
	fixture_lose(f, FOURTH, OWNER, MSG_RELEASE);
	release(f, FOURTH);
	fixture_crash(f, FOURTH);
	for (unsigned ms = 0; ms < SERVED_MS; ms += 200) {
		fixture_run_ms(f, 200);
		fixture_lock_idempotent(f, OTHER, key_of_node_1(), "poller", TTL_MS, 0);
	}
	assert_true(fixture_stats(f, OTHER).granted > 0);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(short_waits_get_past_a_release_that_the_owner_has_missed),
		cmocka_unit_test(poller_does_not_put_off_the_reminder),
		cmocka_unit_test(next_head_ends_its_wait_in_time),
		cmocka_unit_test(short_waits_get_past_an_owner_that_verifies_nothing),
		cmocka_unit_test(short_waits_remind_an_owner_whose_vote_they_need),
		cmocka_unit_test(short_waits_get_past_a_hung_thread_of_the_owner),
		cmocka_unit_test(short_waits_remind_or_try_once_a_second),
		cmocka_unit_test(next_head_overtakes_no_woken_waiter),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
