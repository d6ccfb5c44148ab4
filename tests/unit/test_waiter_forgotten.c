/* The queue owner loses sight of a lock or of a ticket. Danger: the key is free, and its waiter
 * sleeps on. */
#include "waiter_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TTL_MS = 30000, WAIT_MS = 60000, SERVED_MS = 200 };

/* The queue owner acts by a change before the others, and misses a release. It notes the repetition
 * before it comes to the slot. Then the node that has released dies. */
static void noted_release_wakes_the_waiter(void **state)
{
	(void)state;
	enum { NEW_MASTER = 4, RELEASER = 5, WAY_MS = 10 };
	const char *key = key_of_node_1();
	struct fixture *f = fixture_new_masters(RELEASER, 3, NULL);
	struct engine_members before = fixture_members(f, 1);
	struct engine_members after = fixture_next(&before, NEW_MASTER, 0);
	set_all_ways(f, WAY_MS);
	assert_int_equal(
		fixture_await(f, fixture_lock(f, RELEASER, key, "holder", TTL_MS)), OUT_OK);
	fixture_run_ms(f, 100);
	uint64_t waiter = fixture_lock_wait(f, 1, key, "waiter", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 200);
	fixture_config(f, NEW_MASTER, &after);
	fixture_config(f, 1, &after);
	assert_int_equal(fixture_await(f, fixture_release(f, RELEASER, key, "holder")), OUT_OK);
	fixture_config(f, 3, &after);
	fixture_config(f, 2, &after);
	fixture_config(f, RELEASER, &after);
	fixture_status(f, NEW_MASTER, NODE_RESYNC);
	fixture_run_ms(f, 50);
	fixture_crash(f, RELEASER);
	fixture_run_ms(f, SERVED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

static bool lose_first_turn(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	unsigned *turns = f->lose_arg;
	return m->type == MSG_TURN && (*turns)++ == 0;
}

/* A slow link delivers repetitions more often than the queue owner looks at a free key. */
static void repeated_stands_do_not_put_off_the_turn(void **state)
{
	struct msg stand = {.type = MSG_STAND,
		.key = bytes_str(key_of_node_1()),
		.n = 1,
		.remaining_ns = UINT64_C(1000000) * WAIT_MS,
		.req = 1};
	unsigned turns = 0;
	struct fixture *f = fixture_new(3, NULL);
	f->lose = lose_first_turn;
	f->lose_arg = &turns;
	for (unsigned ms = 0; ms < SERVED_MS; ms++) {
		fixture_msg(f, 2, 1, stand);
		fixture_run_ms(f, 1);
	}
	assert_true(turns > 0);
	fixture_free(f);
}

/* The lease ends first at the queue owner, whose TURN is lost. Another client of the waiter's node
 * gets the promise of that master alone. */
static void refused_client_leaves_the_waiter_its_ticket(void **state)
{
	(void)state;
	enum { SHORT_MS = 500, WAY_MS = 5, BEFORE_MS = 50 };
	const char *key = key_of_node_1();
	unsigned turns = 0;
	struct fixture *f = fixture_new(3, NULL);
	for (unsigned id = 2; id <= 3; id++)
		f->way_ms[1][id] = WAY_MS;
	uint64_t holder = fixture_lock(f, 1, key, "holder", SHORT_MS);
	fixture_run_ms(f, BEFORE_MS);
	assert_true(fixture_is_ok(f, holder));
	uint64_t waiter = fixture_lock_wait(f, 2, key, "waiter", TTL_MS, WAIT_MS);
	f->lose = lose_first_turn;
	f->lose_arg = &turns;
	fixture_run_ms(f, SHORT_MS - BEFORE_MS + 2);
	assert_int_equal(turns, 1);
	uint64_t other = fixture_lock_idempotent(f, 2, key, "other", TTL_MS, 0);
	fixture_run_ms(f, SERVED_MS);
	assert_int_equal(fixture_outcome(f, other), OUT_HELD);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

/* The first waiter is at a master that has restarted and cannot learn, for a link has failed. It
 * has links to a majority, but not its own vote. */
static void waiter_that_lacks_its_own_vote_keeps_no_turn(void **state)
{
	(void)state;
	const char *key = key_of_node_1();
	for (unsigned at = 1; at <= 3; at += 2) {
		unsigned cut_off = at == 1 ? 3 : 2;
		struct fixture *f = fixture_new(3, NULL);
		fixture_lock_ok(f, 2, key, "holder", TTL_MS);
		fixture_crash(f, at);
		fixture_restart(f, at);
		(void)fixture_lock_wait(f, at, key, "first", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 100);
		uint64_t second = fixture_lock_wait(f, 2, key, "second", TTL_MS, WAIT_MS);
		fixture_cut(f, at, cut_off, true);
		fixture_link(f, at, cut_off, false);
		fixture_run_ms(f, 1000);
		fixture_status(f, at, NODE_RESYNC);
		assert_int_equal(fixture_await(f, fixture_release(f, 2, key, "holder")), OUT_OK);
		fixture_run_ms(f, SERVED_MS);
		assert_true(fixture_is_ok(f, second));
		fixture_free(f);
	}
}

/* The same master, whose waiter is alone, and then it votes. */
static void waiter_tries_when_its_own_master_votes(void **state)
{
	(void)state;
	const char *key = key_of_node_1();
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 2, key, "holder", 1000);
	fixture_crash(f, 3);
	fixture_restart(f, 3);
	uint64_t waiter = fixture_lock_wait(f, 3, key, "waiter", TTL_MS, WAIT_MS);
	fixture_crash(f, 1);
	fixture_run_ms(f, 1500);
	fixture_activate(f, 3, 1);
	fixture_run_ms(f, SERVED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

static void many_leases(struct engine_config *cfg)
{
	cfg->max_leases = 65536;
}

/* The lease ends before its slot is learnt. Only a request makes a master learn that slot first. */
static void waiter_at_the_owner_hurries_its_slot(void **state)
{
	(void)state;
	enum { KEYS = 40000, SHORT_MS = 500, WAY_MS = 15 };
	struct fixture *f = fixture_new_masters(4, 3, many_leases);
	struct engine_members before = fixture_members(f, 1), after = fixture_next(&before, 4, 0);
	for (unsigned i = 0; i < KEYS; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "other%u", i);
		(void)fixture_lock(f, 2, key, "v", TTL_MS);
		f->n_results = 0;
	}
	set_all_ways(f, WAY_MS);
	uint64_t holder = fixture_lock(f, 2, key_of_node_1(), "holder", SHORT_MS);
	assert_int_equal(fixture_await(f, holder), OUT_OK);
	uint64_t waiter = fixture_lock_wait(f, 1, key_of_node_1(), "waiter", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 100);
	for (unsigned id = 4; id >= 1; id--) {
		fixture_config(f, id, &after);
		fixture_run_ms(f, 1);
	}
	fixture_status(f, 4, NODE_RESYNC);
	fixture_run_ms(f, SHORT_MS - 100 + SERVED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

/* A client of node 1 keeps trying with a lease that is too short to win. */
static void poll_in_vain(struct fixture *f, const char *key, unsigned for_ms)
{
	enum { POLL_EVERY_MS = 20 };
	uint64_t poll = 0;
	for (unsigned ms = 0; ms < for_ms; ms += POLL_EVERY_MS) {
		fixture_run_ms(f, POLL_EVERY_MS);
		if (poll == 0 || fixture_result(f, poll) != NULL)
			poll = fixture_lock_idempotent(f, 1, key, "poller", 3, 0);
	}
}

/* The queue owner lacks the lock, so its own waiter looks now and then. */
static void poller_puts_off_no_look_of_the_owner(void **state)
{
	(void)state;
	enum { HELD_MS = 1000 };
	const char *key = key_of_node_1();
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 2, 1, key, "holder", HELD_MS);
	set_all_ways(f, 2);
	uint64_t waiter = fixture_lock_wait(f, 1, key, "waiter", TTL_MS, WAIT_MS);
	poll_in_vain(f, key, HELD_MS + SERVED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

static bool is_for_the_hung_thread(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	(void)from;
	return to == 1 && m->slot == hash_slot(hash_bytes(bytes_str(key_of_node_1())), 64);
}

/* Its other threads answer, so the queue owner never counts as silent. */
static void waiter_does_without_a_hung_thread_of_the_owner(void **state)
{
	(void)state;
	const char *key = key_of_node_1();
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 3, key, "holder", TTL_MS);
	uint64_t waiter = fixture_lock_wait(f, 2, key, "waiter", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 100);
	f->lose = is_for_the_hung_thread;
	assert_int_equal(fixture_await(f, fixture_release(f, 3, key, "holder")), OUT_OK);
	fixture_run_ms(f, 1000);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

/* The queue owner has missed the release. Only the reminder of its waiter ends its copy. */
static void poller_puts_off_no_reminder(void **state)
{
	(void)state;
	enum { REMINDER_MS = 1000 };
	const char *key = key_of_node_1();
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 3, key, "holder", TTL_MS);
	set_all_ways(f, 2);
	uint64_t waiter = fixture_lock_wait(f, 1, key, "waiter", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 100);
	fixture_lose(f, 0, 1, MSG_RELEASE);
	assert_int_equal(fixture_await(f, fixture_release(f, 3, key, "holder")), OUT_OK);
	poll_in_vain(f, key, REMINDER_MS + SERVED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(repeated_stands_do_not_put_off_the_turn),
		cmocka_unit_test(poller_puts_off_no_reminder),
		cmocka_unit_test(waiter_does_without_a_hung_thread_of_the_owner),
		cmocka_unit_test(poller_puts_off_no_look_of_the_owner),
		cmocka_unit_test(noted_release_wakes_the_waiter),
		cmocka_unit_test(refused_client_leaves_the_waiter_its_ticket),
		cmocka_unit_test(waiter_that_lacks_its_own_vote_keeps_no_turn),
		cmocka_unit_test(waiter_tries_when_its_own_master_votes),
		cmocka_unit_test(waiter_at_the_owner_hurries_its_slot),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
