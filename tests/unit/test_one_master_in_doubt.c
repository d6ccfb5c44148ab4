/* Master 3 has restarted while a lock was granted, and is in doubt about it. The other two hold it.
 */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LEASE_MS = 1500, VERIFIED_MS = 200 }; /* such a lease is too short for a repair */

static struct fixture *doubted_by_3(uint64_t *ret_token)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_crash(f, 3);
	fixture_restart(f, 3);
	fixture_run_ms(f, 1020);
	fixture_delay(f, 2, 1, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, 2, "k", "v", LEASE_MS);
	fixture_status(f, 3, NODE_RESYNC);
	fixture_run_ms(f, 10);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	*ret_token = fixture_reply(f, tag)->token;
	fixture_run_ms(f, VERIFIED_MS);
	assert_int_equal(fixture_stats(f, 3).shadows, 1);
	f->way_ms[1][2] = 20; /* node 1 hears master 3 first */
	return f;
}

/* Danger: each attempt ends before the second HELD, until the lease is over. */
static void holder_renews_by_an_idempotent_lock(void **state)
{
	uint64_t token;
	struct fixture *f = doubted_by_3(&token);
	uint64_t tag = fixture_lock_idempotent(f, 1, "k", "v", LEASE_MS, 0);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	assert_int_equal(fixture_reply(f, tag)->token, token);
	fixture_free(f);
}

static void stranger_hears_held_in_one_round(void **state)
{
	uint64_t token;
	struct fixture *f = doubted_by_3(&token);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "k", "w", LEASE_MS)), OUT_HELD);
	assert_int_equal(fixture_stats(f, 1).retries, 0);
	fixture_free(f);
}

/* Master 2 has lost its power. Danger: the waiter goes on for the time of an operation. */
static void short_wait_ends_with_its_attempt(void **state)
{
	uint64_t token;
	struct fixture *f = doubted_by_3(&token);
	fixture_pause(f, 2, true);
	uint64_t tag = fixture_lock_wait(f, 1, "k", "w", LEASE_MS, 100);
	fixture_run_ms(f, 600);
	assert_int_equal(fixture_outcome(f, tag), OUT_HELD);
	fixture_free(f);
}

/* Danger: the doubt outlasts the lock, and shuts the key when the next master stops. */
static void release_ends_the_doubt(void **state)
{
	uint64_t token;
	struct fixture *f = doubted_by_3(&token);
	assert_int_equal(fixture_await(f, fixture_release(f, 2, "k", "v")), OUT_OK);
	fixture_run_ms(f, VERIFIED_MS);
	fixture_tell_to_stop(f, 2);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "k", "w", LEASE_MS)), OUT_OK);
	fixture_free(f);
}

/* Danger: the verification seals a young lock whose votes are still under way. */
static void release_of_an_earlier_lock_begins_no_verification(void **state)
{
	uint64_t token;
	struct fixture *f = doubted_by_3(&token);
	uint64_t before = f->messages;
	fixture_msg(f, 2, 3,
		(struct msg){.type = MSG_RELEASE, .key = bytes_str("k"), .uid = {token - 2, 1}});
	fixture_settle(f);
	assert_in_range(f->messages - before, 0, 2); /* the RELEASE and its answer */
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(holder_renews_by_an_idempotent_lock),
		cmocka_unit_test(stranger_hears_held_in_one_round),
		cmocka_unit_test(short_wait_ends_with_its_attempt),
		cmocka_unit_test(release_ends_the_doubt),
		cmocka_unit_test(release_of_an_earlier_lock_begins_no_verification),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
