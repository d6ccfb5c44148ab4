/* Clients ask as soon as they can. Danger: a later request gets the lock before a client that
 * waits, and does so again and again. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* One of the masters is the queue owner of the key, so the tests try each. FAR is no master. */
enum { MASTERS = 3, FAR = 4, NODES = 4, TTL_MS = 10000, WAIT_MS = 60000 };
enum { AT_ONCE_MS = 10, SOON_MS = 150 };

static uint64_t lock_and_wait(struct fixture *f, unsigned node, const char *value, bool idempotent)
{
	return idempotent ? fixture_lock_idempotent(f, node, "k", value, TTL_MS, WAIT_MS)
			  : fixture_lock_wait(f, node, "k", value, TTL_MS, WAIT_MS);
}

static void release(struct fixture *f, unsigned node, const char *value)
{
	assert_int_equal(fixture_outcome(f, fixture_release(f, node, "k", value)), OUT_OK);
}

/* The holder has released at @near. The waiter at @far is woken, and its attempt is under way. */
static struct fixture *between_two_holders(unsigned near, unsigned far, uint64_t *ret_waiter)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, near, "k", "holder", TTL_MS);
	*ret_waiter = lock_and_wait(f, far, "waiter", false);
	fixture_run_ms(f, AT_ONCE_MS);
	fixture_delay(f, far, 0, MSG_TRYLOCK);
	fixture_delay(f, 0, far, MSG_TURN);
	release(f, near, "holder");
	return f;
}

static void asks_again(unsigned near, unsigned far, bool idempotent)
{
	uint64_t waiter;
	struct fixture *f = between_two_holders(near, far, &waiter);
	uint64_t again = lock_and_wait(f, near, "again", idempotent);
	fixture_run_ms(f, AT_ONCE_MS);
	fixture_let_go(f);
	assert_null(fixture_result(f, again));
	assert_true(fixture_is_ok(f, waiter));
	release(f, far, "waiter");
	assert_true(fixture_is_ok(f, again));
	fixture_free(f);
}

static void holder_that_asks_again_goes_behind_the_waiter(void **state)
{
	(void)state;
	for (unsigned near = 1; near <= NODES; near++)
		for (unsigned far = 1; far <= NODES; far++)
			for (unsigned idempotent = 0; near != far && idempotent < 2; idempotent++)
				asks_again(near, far, idempotent);
}

/* With one master away, the queue owner's ACK is among those that make the release. */
static void holder_goes_behind_the_waiter_on_a_bare_majority(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_crash(f, MASTERS);
	fixture_lock_ok(f, FAR, "k", "holder", TTL_MS);
	uint64_t waiter = lock_and_wait(f, 1, "waiter", false);
	fixture_run_ms(f, AT_ONCE_MS);
	fixture_delay(f, 1, 0, MSG_TRYLOCK);
	fixture_delay(f, 0, 1, MSG_TURN);
	release(f, FAR, "holder");
	uint64_t again = lock_and_wait(f, FAR, "again", false);
	fixture_run_ms(f, AT_ONCE_MS);
	fixture_let_go(f);
	assert_null(fixture_result(f, again));
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

/* The waiter has come and gone. No timer stands between the new request and its lock. */
static void newcomer_takes_a_free_key_at_once(void **state)
{
	(void)state;
	for (unsigned near = 1; near <= MASTERS; near++) {
		uint64_t waiter;
		struct fixture *f = between_two_holders(near, FAR, &waiter);
		fixture_let_go(f);
		release(f, FAR, "waiter");
		assert_true(fixture_is_ok(f, lock_and_wait(f, near, "again", false)));
		fixture_free(f);
	}
}

/* The waiter has the lock, has not heard of it, and asks at the node of the holder before. Danger:
 * it waits for the end of its own lock. */
static void newcomer_finds_its_own_lock(void **state)
{
	(void)state;
	for (unsigned near = 1; near <= MASTERS; near++) {
		uint64_t waiter;
		struct fixture *f = between_two_holders(near, FAR, &waiter);
		fixture_let_go(f);
		uint64_t repeated = lock_and_wait(f, near, "waiter", true);
		fixture_run_ms(f, SOON_MS);
		assert_true(fixture_is_ok(f, repeated));
		fixture_free(f);
	}
}

/* Danger: the wait is over before the first attempt, and a free key is called held. */
static void newcomer_tries_before_its_wait_ends(void **state)
{
	(void)state;
	for (unsigned near = 1; near <= MASTERS; near++) {
		uint64_t waiter;
		struct fixture *f = between_two_holders(near, FAR, &waiter);
		fixture_let_go(f);
		release(f, FAR, "waiter");
		fixture_lose(f, near, 0, MSG_STAND);
		uint64_t again = lock_and_wait(f, near, "again", false);
		fixture_end_wait(f, near, again);
		fixture_run_ms(f, AT_ONCE_MS);
		assert_true(fixture_is_ok(f, again));
		fixture_free(f);
	}
}

/* The same for a waiter behind a newcomer that hangs up. */
static void waiter_behind_a_newcomer_tries_before_its_wait_ends(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, FAR, "k", "holder", TTL_MS);
	uint64_t waiter = lock_and_wait(f, 1, "waiter", false);
	fixture_run_ms(f, AT_ONCE_MS);
	fixture_delay(f, 1, 0, MSG_TRYLOCK);
	fixture_delay(f, 0, 1, MSG_TURN);
	release(f, FAR, "holder");
	fixture_let_go(f);
	assert_true(fixture_is_ok(f, waiter));
	release(f, 1, "waiter");
	fixture_lose(f, FAR, 0, MSG_STAND);
	uint64_t newcomer = lock_and_wait(f, FAR, "newcomer", false);
	uint64_t next = lock_and_wait(f, FAR, "next", false);
	fixture_cancel(f, FAR, newcomer);
	fixture_end_wait(f, FAR, next);
	fixture_run_ms(f, AT_ONCE_MS);
	assert_true(fixture_is_ok(f, next));
	fixture_free(f);
}

/* Two clients wait at one node, a third one elsewhere. The first releases as soon as it can. */
static void idempotent_waiter_keeps_its_place(void **state)
{
	(void)state;
	for (unsigned node = 1; node <= MASTERS; node++) {
		struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
		unsigned other = node % MASTERS + 1;
		fixture_lock_ok(f, other, "k", "holder", TTL_MS);
		uint64_t first = lock_and_wait(f, node, "first", false);
		fixture_run_ms(f, AT_ONCE_MS);
		uint64_t second = lock_and_wait(f, node, "second", true);
		fixture_run_ms(f, AT_ONCE_MS);
		uint64_t third = lock_and_wait(f, FAR, "third", false);
		fixture_run_ms(f, AT_ONCE_MS);
		f->hold = true;
		(void)fixture_release(f, other, "k", "holder");
		while (!fixture_is_ok(f, first))
			assert_true(fixture_deliver_one(f));
		(void)fixture_release(f, node, "k", "first");
		f->hold = false;
		fixture_run_ms(f, AT_ONCE_MS);
		assert_null(fixture_result(f, third));
		assert_true(fixture_is_ok(f, second));
		fixture_free(f);
	}
}

/* The STAND of a waiter comes after that of the next one at its node. Danger: the queue owner wakes
 * a waiter that has left, and the next one sleeps on. */
static void late_ticket_replaces_no_later_one(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	fixture_delay(f, FAR, 0, MSG_STAND);
	uint64_t leaves = lock_and_wait(f, FAR, "leaves", false);
	uint64_t next = lock_and_wait(f, FAR, "next", false);
	f->n_rules = 0; /* what is delayed stays so */
	fixture_cancel(f, FAR, leaves);
	fixture_run_ms(f, AT_ONCE_MS);
	fixture_let_go(f);
	release(f, 1, "holder");
	assert_true(fixture_is_ok(f, next));
	fixture_free(f);
}

/* The same for the STAND by which a waiter gives its ticket back. */
static void late_return_takes_no_later_ticket(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	uint64_t leaves = lock_and_wait(f, FAR, "leaves", false);
	fixture_delay(f, FAR, 0, MSG_STAND);
	fixture_cancel(f, FAR, leaves);
	f->n_rules = 0;
	uint64_t next = lock_and_wait(f, FAR, "next", false);
	fixture_run_ms(f, AT_ONCE_MS);
	fixture_let_go(f);
	release(f, 1, "holder");
	assert_true(fixture_is_ok(f, next));
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(holder_that_asks_again_goes_behind_the_waiter),
		cmocka_unit_test(holder_goes_behind_the_waiter_on_a_bare_majority),
		cmocka_unit_test(newcomer_takes_a_free_key_at_once),
		cmocka_unit_test(newcomer_finds_its_own_lock),
		cmocka_unit_test(newcomer_tries_before_its_wait_ends),
		cmocka_unit_test(waiter_behind_a_newcomer_tries_before_its_wait_ends),
		cmocka_unit_test(idempotent_waiter_keeps_its_place),
		cmocka_unit_test(late_ticket_replaces_no_later_one),
		cmocka_unit_test(late_return_takes_no_later_ticket),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
