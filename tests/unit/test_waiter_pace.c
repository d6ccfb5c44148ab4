/* No message is lost, and a queue moves too slowly all the same (protocol.md 2.9). One of the
 * masters is the queue owner of the key, so the tests try each. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* NEAR and FAR are no masters. */
enum { MASTERS = 3, NEAR = 4, FAR = 5, NODES = 5, TTL_MS = 30000, WAIT_MS = 60000 };
enum { AT_ONCE_MS = 20, SERVED_MS = 200 };

/* Messages take 1 ms, and @slow_ms to and from node @slow. */
static struct fixture *held_at(unsigned holder_at, unsigned slow, unsigned slow_ms)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, fixture_one_slot);
	for (unsigned a = 1; a <= NODES; a++)
		for (unsigned b = 1; b <= NODES; b++)
			f->way_ms[a][b] = a == slow || b == slow ? slow_ms : 1;
	assert_int_equal(fixture_await(f, fixture_lock(f, holder_at, "k", "h", TTL_MS)), OUT_OK);
	return f;
}

static uint64_t wait_at(struct fixture *f, unsigned node, const char *value, uint32_t ttl_ms)
{
	uint64_t tag = fixture_lock_wait(f, node, "k", value, ttl_ms, WAIT_MS);
	fixture_run_ms(f, AT_ONCE_MS);
	return tag;
}

static void assert_served_within(struct fixture *f, uint64_t waiter, unsigned ms)
{
	fixture_run_ms(f, ms);
	assert_non_null(fixture_result(f, waiter));
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

/* Danger: no round ends within its lease, and it keeps the first place for its whole wait. */
static void lease_shorter_than_a_round_holds_up_nobody(void **state)
{
	for (unsigned first_at = 1; first_at <= NEAR; first_at++)
		for (unsigned next_at = 1; next_at <= NODES; next_at++) {
			struct fixture *f = held_at(1, 0, 0);
			(void)wait_at(f, first_at, "hasty", 3);
			uint64_t next = wait_at(f, next_at, "next", TTL_MS);
			(void)fixture_release(f, 1, "k", "h");
			assert_served_within(f, next, SERVED_MS);
		}
}

/* Danger: its promise comes too late to be counted, so it keeps the old end and wakes nobody. */
static void slower_queue_owner_shortens_too(void **state)
{
	enum { SHORT_MS = 100 };
	for (unsigned slow = 1; slow <= MASTERS; slow++) {
		unsigned holder_at = slow % MASTERS + 1;
		struct fixture *f = held_at(holder_at, slow, 5);
		uint64_t waiter = wait_at(f, FAR, "next", TTL_MS);
		struct op_request shorten = {.kind = OP_EXTEND,
			.key = bytes_str("k"),
			.value = bytes_str("h"),
			.new_value = bytes_str("h"),
			.ttl_ms = SHORT_MS,
			.has_ttl = true,
			.exact = true};
		assert_int_equal(fixture_await(f, fixture_op(f, holder_at, shorten)), OUT_OK);
		assert_served_within(f, waiter, SHORT_MS + AT_ONCE_MS);
	}
}

/* Danger: the second one tries without a ticket, so nobody gives that of the first one back. */
static void idempotent_waiters_that_are_gone_give_the_ticket_back(void **state)
{
	struct fixture *f = held_at(1, 0, 0);
	uint64_t gone[2];
	for (unsigned i = 0; i < 2; i++) {
		gone[i] = fixture_op(f, NEAR,
			(struct op_request){.kind = OP_LOCK,
				.key = bytes_str("k"),
				.value = bytes_str(i == 0 ? "a" : "b"),
				.ttl_ms = TTL_MS,
				.has_ttl = true,
				.wait = true,
				.wait_ms = WAIT_MS,
				.idempotent = true,
				.receipt = true});
		fixture_run_ms(f, AT_ONCE_MS);
	}
	uint64_t living = wait_at(f, FAR, "living", TTL_MS);
	(void)fixture_release(f, 1, "k", "h");
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(fixture_await(f, gone[i]), OUT_OK);
		fixture_cancel(f, NEAR, gone[i]);
	}
	assert_served_within(f, living, AT_ONCE_MS);
}

/* Danger: it takes no notice of a RELEASE, and each hand-over waits for its next look. */
static void queue_owner_that_does_not_vote_keeps_the_pace(void **state)
{
	enum { WAITERS = 20 };
	for (unsigned restarted = 1; restarted <= MASTERS; restarted++) {
		unsigned holder_at = restarted % MASTERS + 1;
		struct fixture *f = held_at(holder_at, 0, 0);
		fixture_crash(f, restarted);
		fixture_restart(f, restarted);
		uint64_t waiter[WAITERS];
		for (unsigned i = 0; i < WAITERS; i++)
			waiter[i] = wait_at(f, NEAR + i % 2, "v", TTL_MS);
		(void)fixture_release(f, holder_at, "k", "h");
		for (unsigned i = 0; i < WAITERS; i++) {
			fixture_run_ms(f, AT_ONCE_MS);
			assert_non_null(fixture_result(f, waiter[i]));
			(void)fixture_release(f, NEAR + i % 2, "k", "v");
		}
		fixture_free(f);
	}
}

/* Danger: each one tries as soon as the other has failed, and the masters always have a promise. */
static void short_leases_that_take_turns_leave_room(void **state)
{
	struct fixture *f = fixture_new_masters(NODES, MASTERS, fixture_one_slot);
	for (unsigned a = 1; a <= NODES; a++)
		for (unsigned b = 1; b <= NODES; b++)
			f->way_ms[a][b] = 3;
	(void)fixture_lock_wait(f, NEAR, "k", "hasty", 5, WAIT_MS);
	(void)fixture_lock_wait(f, NEAR, "k", "hasty too", 5, WAIT_MS);
	fixture_run_ms(f, 1500);
	assert_served_within(f, wait_at(f, FAR, "next", TTL_MS), SERVED_MS);
}

/* A master that does not vote gets each RELEASE again and again. Danger: each time it gives the
 * first waiter, whose node hangs, its whole time anew. */
static void repeated_releases_do_not_renew_a_turn(void **state)
{
	for (unsigned restarted = 1; restarted <= MASTERS; restarted++) {
		unsigned holder_at = restarted % MASTERS + 1;
		struct fixture *f = held_at(holder_at, 0, 0);
		fixture_crash(f, restarted);
		fixture_restart(f, restarted);
		fixture_run_ms(f, AT_ONCE_MS);
		(void)fixture_release(f, holder_at, "k", "h");
		fixture_run_ms(f, AT_ONCE_MS);
		(void)fixture_await(f, fixture_lock(f, holder_at, "k", "h", TTL_MS));
		(void)wait_at(f, NEAR, "hangs", TTL_MS);
		uint64_t next = wait_at(f, FAR, "next", TTL_MS);
		fixture_pause(f, NEAR, true);
		(void)fixture_release(f, holder_at, "k", "h");
		assert_served_within(f, next, SERVED_MS);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lease_shorter_than_a_round_holds_up_nobody),
		cmocka_unit_test(slower_queue_owner_shortens_too),
		cmocka_unit_test(idempotent_waiters_that_are_gone_give_the_ticket_back),
		cmocka_unit_test(queue_owner_that_does_not_vote_keeps_the_pace),
		cmocka_unit_test(short_leases_that_take_turns_leave_room),
		cmocka_unit_test(repeated_releases_do_not_renew_a_turn),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
