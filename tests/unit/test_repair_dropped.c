/* A lock is on a bare majority, and something meets its repair. Danger: the repair is dropped, or
 * ends with an old end. The holder then loses its lock in the next planned restart. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, FAR = 4, TTL_MS = 10000, LONG_MS = 60000, AMPLE_MS = 15000 };
enum { WHEEL_MS = 64 }; /* the wheel looks at an entry up to so long before its end */

static struct fixture *cluster(unsigned nodes)
{
	struct fixture *f = fixture_new_masters(nodes, MASTERS, fixture_one_slot);
	fixture_run_ms(f, 1000);
	return f;
}

static void extend(struct fixture *f, uint32_t ttl_ms)
{
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "holder", ttl_ms)), OUT_OK);
}

static void assert_outlives_a_restart(struct fixture *f, unsigned after_ms)
{
	fixture_run_ms(f, after_ms);
	fixture_resync(f, 2);
	fixture_run_ms(f, 1000);
	extend(f, TTL_MS);
	fixture_free(f);
}

/* Master 3 has promised a rival when the request of the winner comes. */
static void race(struct fixture *f, const char *value, uint32_t ttl_ms)
{
	fixture_delay(f, 1, 3, 0);
	fixture_lock_ok(f, 1, "k", value, ttl_ms);
	uint64_t rival = fixture_lock(f, 3, "k", "rival", ttl_ms);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, rival), OUT_HELD);
	assert_int_equal(fixture_stats(f, 3).leases, 0);
}

static void renewal_crosses_the_last_answers(void **state)
{
	(void)state;
	struct fixture *f = cluster(MASTERS);
	race(f, "holder", 5000);
	fixture_run_ms(f, 1200);
	fixture_delay_reply(f, 2, 3, MSG_SYNC);
	for (uint64_t before = f->messages; f->messages == before;)
		fixture_run_ms(f, 1);
	assert_int_equal(fixture_stats(f, 3).resync, 1);
	extend(f, LONG_MS);
	fixture_let_go(f);
	assert_outlives_a_restart(f, TTL_MS);
}

static void link_third(struct fixture *f, bool up)
{
	for (unsigned id = 1; id <= 2; id++) {
		fixture_cut(f, id, 3, !up);
		fixture_link(f, id, 3, up);
	}
}

static void comparison_finds_the_next_lock_meanwhile(void **state)
{
	(void)state;
	struct fixture *f = cluster(MASTERS);
	race(f, "first", LONG_MS);
	fixture_run_ms(f, 400);
	link_third(f, false);
	assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "first")), OUT_OK);
	fixture_lock_ok(f, 1, "k", "holder", LONG_MS);
	fixture_run_ms(f, 150);
	link_third(f, true);
	for (unsigned id = 1; id <= MASTERS; id++)
		fixture_missed(f, id);
	assert_outlives_a_restart(f, AMPLE_MS);
}

static void promise_of_a_dead_rival_runs_out(void **state)
{
	(void)state;
	enum { RIVAL_MS = 3000 };
	struct fixture *f = cluster(FAR);
	/* So that its last look leaves no time to rule the promise out. */
	fixture_run_ms(f, WHEEL_MS - (f->now_ns / 1000000 + RIVAL_MS + 2) % WHEEL_MS);
	fixture_delay(f, 1, 3, 0);
	fixture_delay_reply(f, 0, FAR, MSG_TRYLOCK);
	fixture_lock_ok(f, 1, "k", "holder", LONG_MS);
	fixture_run_ms(f, 1);
	(void)fixture_lock(f, FAR, "k", "rival", RIVAL_MS);
	fixture_crash(f, FAR);
	fixture_let_go(f);
	assert_outlives_a_restart(f, AMPLE_MS);
}

static void first_question_is_lost(void **state)
{
	(void)state;
	struct fixture *f = cluster(MASTERS);
	race(f, "holder", LONG_MS);
	fixture_lose(f, 3, 2, MSG_SYNC);
	fixture_run_ms(f, 330);
	fixture_let_go(f);
	assert_outlives_a_restart(f, AMPLE_MS);
}

/* The question leaves before master 2 has its CONFIRM, and it reports only a promise. */
static void confirm_joins_a_strangers_hint(void **state)
{
	(void)state;
	struct fixture *f = cluster(MASTERS);
	(void)fixture_extend(f, 3, "k", "stranger", TTL_MS);
	fixture_run_ms(f, 247);
	fixture_delay(f, 1, 3, MSG_TRYLOCK);
	f->way_ms[1][3] = 1;
	fixture_delay(f, 1, 2, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "k", "holder", LONG_MS);
	fixture_run_ms(f, 5);
	fixture_let_go_of(f, MSG_CONFIRM);
	assert_outlives_a_restart(f, AMPLE_MS);
}

/* Master 3 has missed a write long ago, and refuses renewals. The last one comes late. */
static void copy_runs_out_while_it_is_verified(void **state)
{
	(void)state;
	struct fixture *f = cluster(MASTERS);
	fixture_lock_ok(f, 1, "k", "before", TTL_MS);
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "k", "before", "holder")), OUT_OK);
	fixture_let_go(f);
	fixture_run_ms(f, TTL_MS - 1500);
	for (unsigned id = 1; id <= 2; id++)
		f->way_ms[id][3] = f->way_ms[3][id] = WHEEL_MS / 2 + 3;
	extend(f, TTL_MS);
	assert_outlives_a_restart(f, 4000);
}

/* The other way: the lock runs out while its repair waits for a dead rival. */
static void wait_for_a_rival_shuts_no_free_key(void **state)
{
	(void)state;
	struct fixture *f = cluster(FAR);
	fixture_delay(f, 1, 3, 0);
	fixture_delay_reply(f, 0, FAR, MSG_TRYLOCK);
	fixture_lock_ok(f, 1, "k", "holder", 3200);
	fixture_run_ms(f, 1);
	(void)fixture_lock(f, FAR, "k", "rival", LONG_MS);
	fixture_crash(f, FAR);
	fixture_let_go(f);
	for (unsigned ms = 0; ms < 8000; ms += 100) {
		fixture_run_ms(f, 100);
		assert_int_equal(fixture_stats(f, 3).resync, 0);
	}
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(renewal_crosses_the_last_answers),
		cmocka_unit_test(comparison_finds_the_next_lock_meanwhile),
		cmocka_unit_test(promise_of_a_dead_rival_runs_out),
		cmocka_unit_test(first_question_is_lost),
		cmocka_unit_test(confirm_joins_a_strangers_hint),
		cmocka_unit_test(copy_runs_out_while_it_is_verified),
		cmocka_unit_test(wait_for_a_rival_shuts_no_free_key),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
