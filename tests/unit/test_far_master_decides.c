/* The near masters do not agree, and a far one would decide. Danger: each round ends before its
 * answer, so the operation fails although all masters work. Or a round waits for it too long. */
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
static struct fixture *held_beside_a_rivals_promise(void)
{
	struct fixture *f = near_masters(4, 3);
	fixture_lock_missed_by(f, 2, 1, "k", "v", LEASE_MS);
	fixture_cut(f, 4, 2, true);
	fixture_cut(f, 4, 3, true);
	(void)fixture_lock(f, 4, "k", "rival", LEASE_MS);
	fixture_run_ms(f, 5);
	fixture_crash(f, 4);
	assert_int_equal(fixture_stats(f, 1).promises, 1);
	return f;
}

static void lock_hears_it_beside_a_rivals_promise(void **state)
{
	for (unsigned i = 0; i < WAYS; i++) {
		struct fixture *f = held_beside_a_rivals_promise();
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

/* A client at node 2 loses attempt after attempt to the promises for nodes 4 and 5. Then node 5
 * wins, and the TRYLOCK is lost that would show it. */
static void lost_races_lengthen_no_wait(void **state)
{
	struct fixture *f = near_masters(5, 3);
	fixture_cut(f, 4, 2, true);
	fixture_cut(f, 4, 3, true);
	fixture_cut(f, 5, 1, true);
	fixture_delay_reply(f, 3, 5, MSG_TRYLOCK);
	(void)fixture_lock(f, 4, "k", "rival", LEASE_MS);
	uint64_t winner = fixture_lock(f, 5, "k", "v", LEASE_MS);
	fixture_run_ms(f, 5);
	uint64_t tag = fixture_lock(f, 2, "k", "stranger", LEASE_MS);
	fixture_run_ms(f, 300);
	fixture_let_go(f);
	fixture_lose(f, 2, 3, MSG_TRYLOCK);
	(void)granted_token(f, winner);
	fixture_run_ms(f, 80);
	assert_null(fixture_result(f, tag));
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_HELD);
	fixture_free(f);
}

static bool count_attempts(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	unsigned *attempts = f->lose_arg;
	*attempts += from == 2 && to == 1 && m->type == MSG_TRYLOCK;
	return false;
}

/* The waiter has heard HELD only after long waits for master 3. When it tries again, some ten
 * seconds later, the answers of that master are lost. */
static void parked_waiter_begins_with_a_short_wait(void **state)
{
	struct fixture *f = held_beside_a_rivals_promise();
	fixture_sever(f, 1, 3);
	f->way_ms[2][3] = f->way_ms[3][2] = 150;
	(void)fixture_lock_wait(f, 2, "k", "waiter", LEASE_MS, LEASE_MS);
	fixture_run_ms(f, 3000);
	f->way_ms[2][3] = f->way_ms[3][2] = 1;
	fixture_lose_reply(f, 3, 2, MSG_TRYLOCK);
	unsigned attempts = 0;
	f->lose = count_attempts;
	f->lose_arg = &attempts;
	for (unsigned ms = 0; attempts == 0 && ms < LEASE_MS / 2; ms++)
		fixture_run_ms(f, 1);
	fixture_run_ms(f, 300);
	assert_int_equal(attempts, 4); /* then it is back in the queue */
	fixture_free(f);
}

/* Master 3 writes "v", and is too far from master 1 to count its promise. */
static struct fixture *learned_copy_at_first_master(unsigned way_ms)
{
	struct fixture *f = near_masters(3, 3);
	f->way_ms[1][3] = f->way_ms[3][1] = way_ms;
	(void)granted_token(f, fixture_lock(f, 1, "k", "first", LEASE_MS));
	fixture_run_ms(f, 100);
	(void)granted_token(f, fixture_update(f, 3, "k", "first", "v"));
	fixture_run_ms(f, 100);
	return f;
}

/* Reads that have waited for master 3 lengthen the round trip that node 1 expects. */
static void short_lease_outlives_the_far_master(void **state)
{
	enum { SHORT_MS = 120 };
	struct fixture *f = learned_copy_at_first_master(18);
	for (unsigned i = 0; i < 20; i++)
		(void)granted_token(f, fixture_read(f, 1, "k", true));
	fixture_pause(f, 3, true);
	uint64_t tag = fixture_extend(f, 1, "k", "v", SHORT_MS);
	fixture_run_ms(f, SHORT_MS * 2 / 3);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* Node 1 stands still until 80 ms before the deadline of its read. */
static void wait_leaves_time_for_the_write_back(void **state)
{
	struct fixture *f = learned_copy_at_first_master(60);
	uint64_t tag = fixture_read(f, 1, "k", true);
	fixture_run_ms(f, 3);
	fixture_pause(f, 1, true);
	fixture_lose_reply(f, 3, 1, MSG_READ);
	fixture_run_ms(f, f->node[1].cfg.op_timeout_ms - 83);
	fixture_pause(f, 1, false);
	(void)granted_token(f, tag);
	fixture_free(f);
}

/* The near masters show the client's lock and a dead promise. Danger: the waiter compares only the
 * promise, and then stands in the queue behind its own lock. */
static void waiter_finds_its_own_lock_beside_a_promise(void **state)
{
	struct fixture *f = held_beside_a_rivals_promise();
	fixture_sever(f, 1, 3);
	f->way_ms[2][3] = f->way_ms[3][2] = 80;
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "v", LEASE_MS, 20000);
	fixture_run_ms(f, 1500);
	assert_true(fixture_is_ok(f, tag));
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
		cmocka_unit_test(lost_races_lengthen_no_wait),
		cmocka_unit_test(parked_waiter_begins_with_a_short_wait),
		cmocka_unit_test(short_lease_outlives_the_far_master),
		cmocka_unit_test(wait_leaves_time_for_the_write_back),
		cmocka_unit_test(waiter_finds_its_own_lock_beside_a_promise),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
