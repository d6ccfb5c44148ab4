/* A master that is told to stop stays until the others have repaired its young locks (protocol.md
 * 2.8). Dangers: the winner of a race loses its lock in a planned restart; a stop takes time, or
 * keeps clients waiting, where that helps nobody. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LEASE_MS = 30000, SHORT_MS = 400, ASKED_MS = 260 /* T_att / 4 */ };
enum { LINGER_MS = 1770 /* T_wait + 3/4 T_att */ };

/* The last master has promised the key to a rival when the winner's request comes. The masters
 * beyond a bare majority have, too. */
static void race_for(struct fixture *f, const char *key, uint32_t lease_ms)
{
	for (unsigned id = f->n / 2 + 2; id <= f->n; id++)
		fixture_delay(f, 1, id, 0);
	fixture_lock_ok(f, 1, key, "winner", lease_ms);
	uint64_t rival = fixture_lock(f, f->n, key, "rival", LEASE_MS);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, rival), OUT_HELD);
	assert_int_equal(fixture_stats(f, f->n).leases, 0);
}

static void race(struct fixture *f, const char *key)
{
	race_for(f, key, LEASE_MS);
}

static void linger(struct fixture *f, unsigned id)
{
	for (unsigned ms = 0; fixture_linger_ns(f, id) > 0; ms++) {
		assert_true(ms < LINGER_MS);
		fixture_run_ms(f, 1);
	}
}

static void assert_outlives_the_stop_of_master_2(struct fixture *f, const char *value)
{
	fixture_tell_to_stop(f, 2);
	linger(f, 2);
	fixture_crash(f, 2);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, "k", value, LEASE_MS)), OUT_OK);
	fixture_free(f);
}

static void winner_of_a_race_outlives_a_stop(void **state)
{
	(void)state;
	for (unsigned masters = 3; masters <= 5; masters++) {
		struct fixture *f = fixture_new(masters, fixture_one_slot);
		race(f, "k");
		assert_outlives_the_stop_of_master_2(f, "winner");
	}
}

/* Danger: the repair begins only after a renewal, and the master has stopped before it ends. */
static void winner_with_a_lease_of_two_seconds_outlives_a_stop(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	race_for(f, "k", 2000);
	assert_outlives_the_stop_of_master_2(f, "winner");
}

/* Master 3 asks about a lock that is over, and misses the next one before the last answer comes. */
static void lock_missed_during_a_question_is_repaired(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	race(f, "k");
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "winner")));
	fixture_delay_reply(f, 2, 3, MSG_SYNC);
	fixture_run_ms(f, ASKED_MS);
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_lock_ok(f, 1, "k", "next", LEASE_MS);
	fixture_let_go(f);
	assert_outlives_the_stop_of_master_2(f, "next");
}

/* Master 3 repairs a lock whose holder dies, and so refuses the next one. */
static void later_grant_ends_the_repair_before_it(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 3, "k", "dead", SHORT_MS);
	while (fixture_stats(f, 3).resync == 0) {
		assert_true(fixture_is_ok(f, fixture_extend(f, 1, "k", "dead", SHORT_MS)));
		fixture_run_ms(f, SHORT_MS / 4);
	}
	fixture_run_ms(f, SHORT_MS);
	fixture_lock_ok(f, 1, "k", "next", LEASE_MS);
	assert_outlives_the_stop_of_master_2(f, "next");
}

static void with_a_replica(struct engine_config *cfg)
{
	cfg->slots = 1;
	cfg->replica = cfg->self == 4;
}

static void replica_follows_another_master(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, with_a_replica);
	fixture_run_ms(f, SHORT_MS);
	fixture_lock_ok(f, 2, "before", "v", LEASE_MS);
	fixture_tell_to_stop(f, 1);
	fixture_lock_ok(f, 2, "after", "v", LEASE_MS);
	fixture_run_ms(f, SHORT_MS);
	fixture_assert_copy(f, 4, "after", "v");
	fixture_free(f);
}

static bool note_verdict(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	if (from == 1 && to == 4 && m->req_type == MSG_SYNC)
		*(uint8_t *)f->lose_arg = m->verdict;
	return false;
}

static void replica_copies_no_slot_from_it(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, with_a_replica);
	const struct msg page = {.type = MSG_SYNC, .flags = MSG_COPY, .req = 1};
	uint8_t verdict = 0;
	f->lose = note_verdict;
	f->lose_arg = &verdict;
	fixture_msg(f, 4, 1, page);
	assert_int_equal(verdict, VERDICT_SYNC);
	fixture_tell_to_stop(f, 1);
	fixture_msg(f, 4, 1, page);
	assert_int_equal(verdict, VERDICT_RESYNC);
	fixture_free(f);
}

static void later_locks_do_without_it(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "before", "v", LEASE_MS);
	fixture_tell_to_stop(f, 2);
	fixture_run_ms(f, 100);
	fixture_lock_ok(f, 1, "after", "v", LEASE_MS);
	fixture_run_ms(f, LINGER_MS - 100);
	assert_int_equal(fixture_linger_ns(f, 2), 0);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	assert_int_equal(fixture_stats(f, 2).resync, 0);
	fixture_free(f);
}

static void holders_extend_and_release_meanwhile(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	race(f, "k");
	fixture_tell_to_stop(f, 2);
	assert_true(fixture_is_ok(f, fixture_extend(f, 1, "k", "winner", LEASE_MS)));
	assert_true(fixture_linger_ns(f, 2) > 0);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "winner")));
	assert_int_equal(fixture_linger_ns(f, 2), 0);
	fixture_free(f);
}

static void old_locks_hold_up_no_stop(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "v", LEASE_MS);
	fixture_run_ms(f, LINGER_MS);
	fixture_tell_to_stop(f, 2);
	assert_int_equal(fixture_linger_ns(f, 2), 0);
	fixture_free(f);
}

/* It finishes the locks that its clients have asked for, and goes. */
static void master_that_the_others_need_votes_on(void **state)
{
	(void)state;
	for (unsigned masters = 1; masters <= 3; masters++) {
		struct fixture *f = fixture_new(masters, fixture_one_slot);
		if (masters == 3)
			fixture_crash(f, 3);
		fixture_tell_to_stop(f, 1);
		fixture_lock_ok(f, 1, "k", "v", LEASE_MS);
		assert_int_equal(fixture_linger_ns(f, 1), 0);
		fixture_free(f);
	}
}

static void client_is_answered_when_all_masters_stop(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	for (unsigned id = 1; id <= 3; id++)
		fixture_tell_to_stop(f, id);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "k", "v", LEASE_MS)), OUT_NOQUORUM);
	fixture_free(f);
}

static void client_is_answered_beside_a_silent_master(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_pause(f, 3, true);
	fixture_tell_to_stop(f, 1);
	uint64_t tag = fixture_lock(f, 1, "k", "v", LEASE_MS);
	fixture_run_ms(f, 900); /* its node keeps the connection for T_att */
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_NOQUORUM);
	fixture_free(f);
}

/* Danger: at its next start the master learns of the copy, and the two refuse the free key. */
static void master_stays_until_its_release_has_arrived(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "v", LEASE_MS);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "v")));
	fixture_let_go(f);
	fixture_tell_to_stop(f, 1);
	linger(f, 1);
	assert_int_equal(fixture_stats(f, 3).leases, 0);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(winner_of_a_race_outlives_a_stop),
		cmocka_unit_test(winner_with_a_lease_of_two_seconds_outlives_a_stop),
		cmocka_unit_test(lock_missed_during_a_question_is_repaired),
		cmocka_unit_test(later_grant_ends_the_repair_before_it),
		cmocka_unit_test(replica_follows_another_master),
		cmocka_unit_test(replica_copies_no_slot_from_it),
		cmocka_unit_test(later_locks_do_without_it),
		cmocka_unit_test(holders_extend_and_release_meanwhile),
		cmocka_unit_test(old_locks_hold_up_no_stop),
		cmocka_unit_test(master_that_the_others_need_votes_on),
		cmocka_unit_test(client_is_answered_when_all_masters_stop),
		cmocka_unit_test(client_is_answered_beside_a_silent_master),
		cmocka_unit_test(master_stays_until_its_release_has_arrived),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
