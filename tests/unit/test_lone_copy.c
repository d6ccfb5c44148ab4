/* A coordinator has died with its TRYLOCK on too few masters. Its client repeats the LOCK at
 * another node, as the answer UNKNOWN tells it to. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

enum { LEASE_MS = 3000, WAIT_MS = 60000, PAUSE_MS = 250 };

/* Masters 2 to @last have the promise. */
static struct fixture *leave_promises(unsigned masters, unsigned last)
{
	struct fixture *f = fixture_new(masters, NULL);
	for (unsigned id = last + 1; id <= masters; id++)
		fixture_lose(f, 1, id, MSG_TRYLOCK);
	fixture_lose_reply(f, 0, 1, MSG_TRYLOCK);
	(void)fixture_lock(f, 1, "k", "x", LEASE_MS);
	fixture_crash(f, 1);
	f->n_rules = 0;
	return f;
}

/* Too few for a repair. The other masters are no majority without them. */
static struct fixture *leave_a_promise(unsigned masters)
{
	return leave_promises(masters, (masters + 1) / 2);
}

/* Repeats at @node until the client has the lock, or @rival has (0: none). */
static void assert_granted_after_a_lease(struct fixture *f, unsigned node, uint64_t rival)
{
	uint64_t tag = 0;
	for (unsigned ms = 0; ms <= 2 * LEASE_MS; ms += PAUSE_MS) {
		if (tag == 0 || fixture_result(f, tag) != NULL)
			tag = fixture_lock_idempotent(f, node, "k", "x", LEASE_MS, WAIT_MS);
		fixture_run_ms(f, PAUSE_MS);
		if (fixture_is_ok(f, tag) || (rival != 0 && fixture_is_ok(f, rival)))
			return;
	}
	fail_msg("nobody has the key at node %u of %u", node, f->n);
}

/* Danger: each repetition renews a copy that can never be a lock, and the key is shut for good. */
static void repeated_waiter_does_not_renew_it(void **state)
{
	for (unsigned masters = 3; masters <= 5; masters++)
		for (unsigned node = 2; node <= masters; node++) {
			struct fixture *f = leave_a_promise(masters);
			assert_granted_after_a_lease(f, node, 0);
			fixture_free(f);
		}
}

/* Danger: the same by the extension with which a waiter joins a queue. */
static void nor_does_one_behind_a_rival(void **state)
{
	for (unsigned masters = 3; masters <= 5; masters++)
		for (unsigned node = 2; node <= masters; node++) {
			struct fixture *f = leave_a_promise(masters);
			uint64_t rival = fixture_lock_wait(f, node, "k", "y", LEASE_MS, WAIT_MS);
			fixture_run_ms(f, PAUSE_MS);
			assert_granted_after_a_lease(f, node, rival);
			fixture_free(f);
		}
}

/* Danger: the comparison makes a lock of it, which readers see and no ABORT takes back. */
static void it_stays_a_promise(void **state)
{
	struct fixture *f = leave_a_promise(3);
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "x", LEASE_MS, WAIT_MS);
	assert_int_equal(fixture_await(f, tag), OUT_UNKNOWN);
	assert_int_equal(fixture_outcome(f, fixture_read(f, 2, "k", false)), OUT_NULL);
	fixture_free(f);
}

/* Danger: they stay promises, so the third master repairs nothing, and the key is shut. */
static void two_copies_of_four_become_the_lock(void **state)
{
	for (unsigned node = 2; node <= 4; node++) {
		struct fixture *f = leave_promises(4, 3);
		uint64_t tag = 0;
		for (unsigned ms = 0; ms < LEASE_MS - PAUSE_MS && !fixture_is_ok(f, tag);
			ms += PAUSE_MS) {
			if (tag == 0 || fixture_result(f, tag) != NULL)
				tag = fixture_lock_idempotent(f, node, "k", "x", LEASE_MS, WAIT_MS);
			fixture_run_ms(f, PAUSE_MS);
		}
		assert_true(fixture_is_ok(f, tag));
		fixture_free(f);
	}
}

/* Danger: the waiter is told of a lease that only its comparison has asked for. */
static void waiter_that_finds_its_lock_gets_the_whole_lease(void **state)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "x", LEASE_MS);
	fixture_run_ms(f, LEASE_MS - PAUSE_MS);
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "x", LEASE_MS, WAIT_MS);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_run_ms(f, LEASE_MS - PAUSE_MS);
	for (unsigned id = 1; id <= 3; id++)
		fixture_assert_copy(f, id, "k", "x");
	fixture_free(f);
}

/* Danger: beside a master that does not vote yet, the node repeats the extension by itself, and
 * renews the last copy for the whole wait. */
static void retries_do_not_renew_the_last_copy(void **state)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "x", LEASE_MS);
	fixture_crash(f, 3);
	fixture_restart(f, 3);
	f->way_ms[1][2] = 20; /* the copy there ends between comparison and extension */
	fixture_run_ms(f, LEASE_MS - 50);
	uint64_t tag = fixture_lock_idempotent(f, 1, "k", "x", LEASE_MS, WAIT_MS);
	fixture_run_ms(f, LEASE_MS + 2 * PAUSE_MS);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* Danger: the extension also confirms a failed attempt with that value, which waits for its ABORT.
 */
static void extension_names_the_instance_that_was_compared(void **state)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 1, 3, "k", "x", LEASE_MS);
	fixture_lose(f, 3, 0, MSG_TRYLOCK);
	(void)fixture_lock(f, 3, "k", "x", LEASE_MS);
	fixture_lose(f, 3, 0, MSG_READ); /* a verification would hide it */
	(void)fixture_lock_wait(f, 2, "k", "y", LEASE_MS, WAIT_MS);
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "x", LEASE_MS, WAIT_MS);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_int_equal(fixture_outcome(f, fixture_read(f, 3, "k", false)), OUT_NULL);
	fixture_free(f);
}

/* Danger: one master alone has its value. The others take over the end that each try gives it. */
static void waiter_does_not_renew_a_lone_write(void **state)
{
	enum { LONG_MS = 30000, LONG_WAIT_MS = 10 * LONG_MS };
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "y", LONG_MS);
	fixture_lose(f, 1, 0, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "y", "x")), OUT_UNKNOWN);
	f->n_rules = 0;
	f->way_ms[2][3] = f->way_ms[3][2] = 5;
	uint64_t tag = fixture_lock_idempotent(f, 1, "k", "x", LONG_MS, LONG_WAIT_MS);
	fixture_run_ms(f, LONG_MS + 1000);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* Danger: the node goes on extending two copies of four for the whole wait of a client that has
 * left. */
static void waiter_that_has_left_stops_renewing(void **state)
{
	struct fixture *f = fixture_new(4, NULL);
	fixture_lock_ok(f, 1, "k", "x", LEASE_MS);
	for (unsigned id = 3; id <= 4; id++) {
		fixture_crash(f, id);
		fixture_restart(f, id);
	}
	fixture_cancel(f, 1, fixture_lock_idempotent(f, 1, "k", "x", LEASE_MS, WAIT_MS));
	fixture_run_ms(f, UINT64_C(3) * LEASE_MS);
	assert_int_equal(fixture_outcome(f, fixture_read(f, 2, "k", false)), OUT_NULL);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(repeated_waiter_does_not_renew_it),
		cmocka_unit_test(nor_does_one_behind_a_rival),
		cmocka_unit_test(it_stays_a_promise),
		cmocka_unit_test(two_copies_of_four_become_the_lock),
		cmocka_unit_test(waiter_that_finds_its_lock_gets_the_whole_lease),
		cmocka_unit_test(retries_do_not_renew_the_last_copy),
		cmocka_unit_test(extension_names_the_instance_that_was_compared),
		cmocka_unit_test(waiter_does_not_renew_a_lone_write),
		cmocka_unit_test(waiter_that_has_left_stops_renewing),
	};
	return cmocka_run_group_tests_name("lone_copy", tests, NULL, NULL);
}
