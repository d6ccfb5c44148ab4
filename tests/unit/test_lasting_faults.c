/* Masters 1 and 2 are well and linked. Master 3 has a fault that lasts, and node 4 is no master.
 * Danger: what clients ask at nodes 3 and 4 keeps a free key from those at nodes 1 and 2. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TTL_MS = 60000, WAIT_MS = 60000, WAY_MS = 5, SERVED_MS = 200 };

/* Each master keeps the queue of some. */
static const char *const keys[] = {"k0", "k1", "k2", "k3", "k4", "k5", NULL};

static void full_disk_at_3(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	if (cfg->self == 3)
		cfg->ceiling_n = 1;
}

static struct fixture *cluster(void (*change)(struct engine_config *cfg))
{
	struct fixture *f = fixture_new_masters(4, 3, change);
	f->detours = true;
	fixture_move_apart(f, WAY_MS);
	return f;
}

static void hold(struct fixture *f, unsigned id, const char *key)
{
	assert_int_equal(fixture_await(f, fixture_lock(f, id, key, "holder", TTL_MS)), OUT_OK);
	fixture_run_ms(f, 30);
}

static void release(struct fixture *f, unsigned id, const char *key)
{
	assert_int_equal(fixture_await(f, fixture_release(f, id, key, "holder")), OUT_OK);
}

/* The holder at node @id releases, and a waiter at the other good master gets the key. */
static void assert_handed_over(struct fixture *f, unsigned id, const char *key)
{
	uint64_t waiter = fixture_lock_wait(f, 3 - id, key, "next", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 300);
	release(f, id, key);
	fixture_run_ms(f, SERVED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

static void assert_waiter_is_passed(struct fixture *f, unsigned hopeless, const char *key)
{
	hold(f, 2, key);
	(void)fixture_lock_wait(f, hopeless, key, "first", TTL_MS, WAIT_MS);
	fixture_run_ms(f, 300);
	assert_handed_over(f, 2, key);
}

static void queue_owner_with_too_few_voters_keeps_no_place(void **state)
{
	(void)state;
	for (const char *const *key = keys; *key != NULL; key++) {
		struct fixture *f = cluster(full_disk_at_3);
		fixture_sever(f, 2, 3);
		assert_waiter_is_passed(f, 3, *key);
	}
}

/* Master 3 has missed a release. Node 4 takes its HELD for that of a rival who will withdraw. */
static void dead_copy_is_no_rival(void **state)
{
	(void)state;
	for (const char *const *key = keys; *key != NULL; key++) {
		struct fixture *f = cluster(fixture_one_slot);
		hold(f, 1, *key);
		fixture_sever(f, 1, 3);
		fixture_sever(f, 2, 3);
		release(f, 1, *key);
		fixture_run_ms(f, 5000);
		fixture_assert_copy(f, 3, *key, "holder");
		fixture_sever(f, 2, 4);
		assert_waiter_is_passed(f, 4, *key);
	}
}

/* Master 3 has heard of a lock from master 2 alone, and cannot ask again. */
static void assert_doubt_is_no_vote(const char *key)
{
	struct fixture *f = cluster(fixture_one_slot);
	f->detours = false;
	hold(f, 1, key);
	fixture_lose(f, 1, 2, MSG_RELEASE);
	release(f, 1, key);
	fixture_resync(f, 3);
	fixture_run_ms(f, 60);
	fixture_sever(f, 1, 3);
	fixture_sever(f, 2, 3);
	fixture_let_go(f);
	fixture_run_ms(f, 4000);
	fixture_sever(f, 2, 4);
	(void)fixture_lock(f, 4, key, "first", TTL_MS);
	fixture_run_ms(f, 50);
	uint64_t waiter = fixture_lock_wait(f, 2, key, "next", TTL_MS, WAIT_MS);
	fixture_run_ms(f, SERVED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

static void master_in_doubt_is_no_voter(void **state)
{
	(void)state;
	for (const char *const *key = keys; *key != NULL; key++)
		assert_doubt_is_no_vote(*key);
}

/* A stranger has prepared at master 2 alone, so the holder's first RELEASE is refused there. */
static void assert_release_gets_past_a_stranger(struct fixture *f)
{
	hold(f, 1, "k");
	fixture_sever(f, 1, 4);
	assert_int_not_equal(fixture_await(f, fixture_release(f, 4, "k", "stranger")), OUT_OK);
	fixture_run_ms(f, 3000);
	assert_handed_over(f, 1, "k");
}

/* Master 3 answers all but the RELEASE, so it never counts as silent. */
static void release_does_without_a_lost_answer(void **state)
{
	(void)state;
	struct fixture *f = cluster(fixture_one_slot);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	assert_release_gets_past_a_stranger(f);
}

static void release_does_without_a_master_whose_disk_is_full(void **state)
{
	(void)state;
	assert_release_gets_past_a_stranger(cluster(full_disk_at_3));
}

/* Masters 1 and 3 say ABSENT before master 2 promises. */
static void half_done_release_hears_the_last_copy(void **state)
{
	(void)state;
	struct fixture *f = cluster(full_disk_at_3);
	f->way_ms[2][1]++;
	assert_release_gets_past_a_stranger(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(queue_owner_with_too_few_voters_keeps_no_place),
		cmocka_unit_test(dead_copy_is_no_rival),
		cmocka_unit_test(master_in_doubt_is_no_voter),
		cmocka_unit_test(release_does_without_a_lost_answer),
		cmocka_unit_test(release_does_without_a_master_whose_disk_is_full),
		cmocka_unit_test(half_done_release_hears_the_last_copy),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
