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

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(noted_release_wakes_the_waiter),
		cmocka_unit_test(refused_client_leaves_the_waiter_its_ticket),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
