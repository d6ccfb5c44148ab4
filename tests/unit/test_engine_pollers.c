/* Many clients keep asking for one key, faster than a round trip. Danger: the rounds of each undo
 * those of the others. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/prng.h"

enum { MASTERS = 3, WAY_MS = 50, TTL_MS = 4000, POLLERS = 90 };

static struct fixture *apart(void)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_move_apart(f, WAY_MS);
	return f;
}

static void one_of_many_pollers_gets_a_free_key(void **state)
{
	struct fixture *f = apart();
	uint64_t tags[POLLERS];
	unsigned granted = 0;
	for (unsigned i = 0; i < POLLERS; i++) {
		tags[i] = fixture_lock(f, 1 + i % MASTERS, "k", "v", TTL_MS);
		fixture_run_ms(f, 1);
	}
	fixture_run_ms(f, 600);
	for (unsigned i = 0; i < POLLERS; i++)
		granted += fixture_is_ok(f, tags[i]);
	assert_int_equal(granted, 1);
	fixture_free(f);
}

/* Some hundred reads a second at each node, none of which may fail. */
static void read_for(struct fixture *f, unsigned ms)
{
	struct prng prng;
	prng_seed(&prng, 1);
	f->n_results = 0;
	for (; ms > 0; ms--) {
		for (unsigned id = 1; id <= MASTERS; id++)
			if (!f->node[id].down && prng_below(&prng, 10) == 0)
				(void)fixture_read(f, id, "k", true);
		fixture_run_ms(f, 1);
	}
	for (unsigned i = 0; i < f->n_results; i++)
		assert_int_not_equal(f->results[i].r.outcome, OUT_NOQUORUM);
}

static struct fixture *half_written(void)
{
	struct fixture *f = apart();
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "old", TTL_MS)), OUT_OK);
	fixture_lose(f, 2, 3, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 2, "k", "old", "new")), OUT_OK);
	fixture_crash(f, 2);
	return f;
}

static void many_readers_finish_a_write(void **state)
{
	struct fixture *f = half_written();
	read_for(f, 3000);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "new", TTL_MS)), OUT_OK);
	fixture_free(f);
}

static void lost_write_back_holds_up_no_other_reader(void **state)
{
	struct fixture *f = half_written();
	fixture_lose(f, 3, 1, MSG_PREPARE);
	(void)fixture_read(f, 3, "k", true);
	fixture_run_ms(f, 600); /* the reader first waits for the writer */
	fixture_let_go(f);
	uint64_t tag = fixture_read(f, 3, "k", true);
	fixture_run_ms(f, 900);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* Each waiter is the first of its node for less than a round trip. */
static void short_waits_get_a_free_key(void **state)
{
	for (unsigned id = 1; id <= MASTERS; id++) {
		struct fixture *f = apart();
		unsigned granted = 0;
		assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "dead", 2000)), OUT_OK);
		f->n_results = 0;
		for (unsigned ms = 0; ms < 2400; ms++) {
			(void)fixture_lock_wait(f, id, "k", "v", TTL_MS, 200);
			fixture_run_ms(f, 1);
		}
		for (unsigned i = 0; i < f->n_results; i++)
			granted += f->results[i].r.outcome == OUT_OK;
		assert_int_equal(granted, 1);
		fixture_free(f);
	}
}

static void waiter_does_not_spin_where_the_owner_lacks_the_lock(void **state)
{
	for (unsigned i = 0; i < MASTERS * MASTERS; i++) {
		struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
		unsigned lacks = 1 + i / MASTERS;
		fixture_lock_missed_by(f, lacks % MASTERS + 1, lacks, "k", "holder", 30000);
		fixture_move_apart(f, 1);
		uint64_t before = f->messages;
		(void)fixture_lock_wait(f, 1 + i % MASTERS, "k", "v", TTL_MS, 100);
		fixture_run_ms(f, 120);
		assert_in_range(f->messages - before, 1, 80);
		fixture_free(f);
	}
}

/* Each reader sees the write-back of the one before half done. */
static void readers_keep_no_lease_alive(void **state)
{
	struct fixture *f = apart();
	fixture_crash(f, 2);
	(void)fixture_lock(f, 1, "k", "old", TTL_MS);
	fixture_run_ms(f, 500);
	(void)fixture_update(f, 3, "k", "old", "dead");
	read_for(f, TTL_MS);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "next", TTL_MS)), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_of_many_pollers_gets_a_free_key),
		cmocka_unit_test(many_readers_finish_a_write),
		cmocka_unit_test(lost_write_back_holds_up_no_other_reader),
		cmocka_unit_test(short_waits_get_a_free_key),
		cmocka_unit_test(waiter_does_not_spin_where_the_owner_lacks_the_lock),
		cmocka_unit_test(readers_keep_no_lease_alive),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
