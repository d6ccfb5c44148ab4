/* A lock is on a bare majority. Its RELEASE reaches one master, and the repetition hears NOTFOUND.
 * Danger: the master that had missed the lock votes for it afterwards. Then the lock is back, and
 * shuts the key for its whole lease. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, FAR = 4, TTL_MS = 60000, AHEAD_US = 1000000 };

/* Masters 1 and 2 grant the lock, and master 1 releases it. What else node 1 sends is delayed. */
static void release_at_one_master(struct fixture *f)
{
	fixture_delay(f, 1, 3, 0);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_lose(f, 1, 0, MSG_RELEASE);
	(void)fixture_release(f, 1, "k", "me");
	fixture_run_ms(f, 1);
	fixture_lose(f, FAR, 2, MSG_PREPARE);
}

static void assert_not_found(struct fixture *f)
{
	assert_int_equal(fixture_outcome(f, fixture_release(f, FAR, "k", "me")), OUT_NOTFOUND);
}

static void assert_stays_away(struct fixture *f)
{
	uint64_t extend = fixture_extend(f, FAR, "k", "me", TTL_MS);
	fixture_run_ms(f, 2100);
	assert_int_not_equal(fixture_reply(f, extend)->outcome, OUT_OK);
	fixture_free(f);
}

static void assert_not_passed_on(struct fixture *f)
{
	release_at_one_master(f);
	assert_not_found(f);
	fixture_crash(f, 1);
	fixture_run_ms(f, 500);
	f->n_rules = 0;
	assert_stays_away(f);
}

/* Node 1 dies, and master 2 passes its vote on. */
static void vote_is_passed_on_after_not_found(void **state)
{
	(void)state;
	assert_not_passed_on(fixture_new_masters(FAR, MASTERS, NULL));
}

static bool lose_releases(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f, (void)from, (void)to;
	return m->type == MSG_RELEASE;
}

static void first_trylock_comes_after_not_found(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(FAR, MASTERS, NULL);
	f->lose = lose_releases;
	release_at_one_master(f);
	assert_not_found(f);
	fixture_let_go(f);
	assert_stays_away(f);
}

/* The ballots of node 1 are a second ahead of those of node 4. */
static struct fixture *with_a_clock_behind(void)
{
	struct fixture *f = fixture_new_masters(FAR, MASTERS, NULL);
	uint64_t tag = fixture_lock(f, 1, "other", "me", TTL_MS);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	struct ballot ahead = {fixture_reply(f, tag)->token + AHEAD_US, 1};
	fixture_msg(
		f, 2, 1, (struct msg){.type = MSG_ABORT, .key = bytes_str("other"), .uid = ahead});
	return f;
}

static void ballot_of_the_release_is_below_the_lock(void **state)
{
	(void)state;
	assert_not_passed_on(with_a_clock_behind());
}

/* The client gives up, and locks again before node 4 asks with a higher ballot. */
static void higher_ballot_takes_no_later_lock(void **state)
{
	(void)state;
	struct fixture *f = with_a_clock_behind();
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "me")), OUT_OK);
	fixture_delay_reply(f, 0, FAR, MSG_PREPARE);
	uint64_t release = fixture_release(f, FAR, "k", "me");
	fixture_run_ms(f, 1);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, release), OUT_NOTFOUND);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, "k", "me", TTL_MS)), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(vote_is_passed_on_after_not_found),
		cmocka_unit_test(first_trylock_comes_after_not_found),
		cmocka_unit_test(ballot_of_the_release_is_below_the_lock),
		cmocka_unit_test(higher_ballot_takes_no_later_lock),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
