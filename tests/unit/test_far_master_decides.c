/* The near masters do not agree, and a far one would decide. Danger: each round ends before its
 * answer, so the operation fails although all masters work. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LEASE_MS = 30000, WAYS = 3 };
static const unsigned far_ms[WAYS] = {5, 40, 200};

static struct fixture *near_masters(unsigned nodes, unsigned masters)
{
	struct fixture *f = fixture_new_masters(nodes, masters, fixture_one_slot);
	fixture_move_apart(f, 1);
	return f;
}

static uint64_t granted_token(struct fixture *f, uint64_t tag)
{
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	return fixture_reply(f, tag)->token;
}

/* Master 1 lacks the lock, and has too few links to repair it. */
static void quorum_read_hears_it(void **state)
{
	for (unsigned i = 0; i < WAYS; i++) {
		struct fixture *f = near_masters(3, 3);
		fixture_sever(f, 1, 3);
		uint64_t token = granted_token(f, fixture_lock(f, 3, "k", "v", LEASE_MS));
		f->way_ms[2][3] = f->way_ms[3][2] = far_ms[i];
		assert_int_equal(granted_token(f, fixture_read(f, 2, "k", true)), token);
		fixture_free(f);
	}
}

/* Master 1 has promised the key to node 4, which has died. */
static void lock_hears_it_beside_a_rivals_promise(void **state)
{
	for (unsigned i = 0; i < WAYS; i++) {
		struct fixture *f = near_masters(4, 3);
		fixture_lock_missed_by(f, 2, 1, "k", "v", LEASE_MS);
		fixture_cut(f, 4, 2, true);
		fixture_cut(f, 4, 3, true);
		(void)fixture_lock(f, 4, "k", "rival", LEASE_MS);
		fixture_run_ms(f, 5);
		fixture_crash(f, 4);
		assert_int_equal(fixture_stats(f, 1).promises, 1);
		f->way_ms[2][3] = f->way_ms[3][2] = far_ms[i];
		uint64_t tag = fixture_lock(f, 2, "k", "stranger", LEASE_MS);
		assert_int_equal(fixture_await(f, tag), OUT_HELD);
		if (far_ms[i] < 100) /* it takes five rounds */
			(void)granted_token(
				f, fixture_lock_idempotent(f, 2, "k", "v", LEASE_MS, 0));
		fixture_free(f);
	}
}

/* Of an even number, half of the masters end an attempt. It takes one more to adopt a promise. */
static void client_adopts_the_attempt_of_its_dead_node(void **state)
{
	for (unsigned masters = 2; masters <= 5; masters++) {
		struct fixture *f = near_masters(masters + 1, masters);
		(void)fixture_lock(f, masters + 1, "k", "v", LEASE_MS);
		fixture_run_ms(f, 1);
		fixture_crash(f, masters + 1);
		assert_int_equal(fixture_stats(f, 1).promises, 1);
		(void)granted_token(f, fixture_lock_idempotent(f, 1, "k", "v", LEASE_MS, 0));
		fixture_free(f);
	}
}

/* The other danger: a loser waits for master 4, and keeps the vote that the winner needs. For this
 * key it is not master 3 that decides a split. */
static void idempotent_rivals_do_not_wait_with_votes(void **state)
{
	struct fixture *f = near_masters(4, 4);
	f->way_ms[4][3] = 200;
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_lose(f, 1, 4, MSG_TRYLOCK);
	(void)fixture_lock(f, 1, "a", "winner", LEASE_MS);
	fixture_run_ms(f, 5);
	(void)fixture_lock_idempotent(f, 3, "a", "loser", LEASE_MS, 0);
	uint64_t promised_ms = 0;
	for (unsigned ms = 0; ms < 400; ms++) {
		fixture_run_ms(f, 1);
		promised_ms += fixture_stats(f, 3).promises;
	}
	assert_in_range(promised_ms, 1, 100);
	fixture_free(f);
}

/* Master 3 has just lost its power, and master 1 has yet to vote for the lock. */
static void quorum_read_does_not_sit_out_a_dead_master(void **state)
{
	struct fixture *f = near_masters(3, 3);
	fixture_pause(f, 3, true);
	fixture_delay(f, 2, 1, MSG_TRYLOCK);
	(void)fixture_lock(f, 2, "k", "v", LEASE_MS);
	uint64_t tag = fixture_read(f, 2, "k", true);
	fixture_run_ms(f, 20);
	assert_null(fixture_result(f, tag));
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(quorum_read_hears_it),
		cmocka_unit_test(lock_hears_it_beside_a_rivals_promise),
		cmocka_unit_test(client_adopts_the_attempt_of_its_dead_node),
		cmocka_unit_test(idempotent_rivals_do_not_wait_with_votes),
		cmocka_unit_test(quorum_read_does_not_sit_out_a_dead_master),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
