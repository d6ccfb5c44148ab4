/* Node 1 has granted a lock and has missed its release. The client holds the key again, with the
 * same value, and asks node 1. Dangers: node 1 acts on its stale copy and says OK, while the lock
 * stays as it is; an ordinary release is taken for such a one. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TTL_MS = 60000, ROUND_MS = 1100 };

static void isolate(struct fixture *f, unsigned id, bool cut)
{
	for (unsigned k = 1; k <= f->n; k++)
		if (k != id)
			fixture_cut(f, id, k, cut);
}

/* Masters 1 to @stale keep the first lock. The last master grants the second one, to @value. */
static void lock_again_apart(struct fixture *f, unsigned stale, const char *value)
{
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	for (unsigned id = 1; id <= stale; id++)
		isolate(f, id, true);
	assert_int_equal(fixture_outcome(f, fixture_release(f, f->n, "k", "me")), OUT_OK);
	fixture_lock_ok(f, f->n, "k", value, TTL_MS);
}

static void rejoin(struct fixture *f, unsigned stale)
{
	for (unsigned id = 1; id <= stale; id++)
		isolate(f, id, false);
	fixture_run_ms(f, 1);
}

static void lock_again(struct fixture *f, unsigned stale, const char *value)
{
	lock_again_apart(f, stale, value);
	rejoin(f, stale);
}

static enum outcome release(struct fixture *f)
{
	return fixture_outcome(f, fixture_release(f, 1, "k", "me"));
}

static enum outcome extend(struct fixture *f, const char *value)
{
	return fixture_outcome(f, fixture_extend(f, 2, "k", value, TTL_MS));
}

static void assert_repetition_releases(struct fixture *f)
{
	assert_int_equal(extend(f, "me"), OUT_OK);
	assert_int_equal(release(f), OUT_OK);
	fixture_lock_ok(f, 2, "k", "rival", TTL_MS);
	fixture_free(f);
}

/* ---- the later lock is held ---- */

static void stale_copy_is_no_release(void **state)
{
	(void)state;
	for (unsigned n = 3; n <= 5; n++) {
		struct fixture *f = fixture_new(n, NULL);
		lock_again(f, (n - 1) / 2, "me");
		assert_int_equal(release(f), OUT_UNKNOWN);
		assert_repetition_releases(f);
	}
}

/* By the time of the last answer the request is older than the lock was in the first. */
static void slow_master_makes_the_later_lock_no_younger(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	lock_again(f, 1, "me");
	fixture_run_ms(f, 5);
	f->way_ms[1][3] = 30;
	assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "me")), OUT_UNKNOWN);
	f->way_ms[1][3] = 0;
	assert_repetition_releases(f);
}

/* A new configuration puts the release off, and it goes on with a PREPARE. */
static void release_that_was_put_off_finds_the_later_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	struct engine_members same = fixture_members(f, 1);
	lock_again(f, 1, "me");
	fixture_lose(f, 1, 0, MSG_SYNC);
	fixture_lose(f, 0, 1, MSG_RELEASE);
	fixture_config(f, 1, &same);
	uint64_t tag = fixture_release(f, 1, "k", "me");
	fixture_config(f, 2, &same);
	fixture_config(f, 3, &same);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_lock_ok(f, 2, "k", "rival", TTL_MS);
	fixture_free(f);
}

/* Master 2 knows the later lock only as a promise, and master 3 does not answer. */
static void promise_may_be_the_later_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose(f, 3, 2, MSG_CONFIRM);
	lock_again(f, 1, "me");
	fixture_lose(f, 1, 3, MSG_RELEASE);
	uint64_t tag = fixture_release(f, 1, "k", "me");
	fixture_run_ms(f, ROUND_MS);
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_UNKNOWN);
	fixture_let_go(f);
	assert_repetition_releases(f);
}

/* The last master has alone taken an update, and answers before those that have not. */
static void half_done_update_hides_no_later_lock(void **state)
{
	(void)state;
	for (unsigned n = 3; n <= 5; n += 2) {
		struct fixture *f = fixture_new(n, NULL);
		lock_again_apart(f, n / 2, "me");
		fixture_lose(f, n, 0, MSG_ACCEPT);
		assert_int_equal(
			fixture_await(f, fixture_update(f, n, "k", "me", "new")), OUT_UNKNOWN);
		fixture_let_go(f);
		rejoin(f, n / 2);
		for (unsigned id = n / 2 + 1; id < n; id++)
			f->way_ms[1][id] = 2;
		assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "me")), OUT_UNKNOWN);
		fixture_free(f);
	}
}

static void stale_copy_is_no_update(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	lock_again(f, 1, "me");
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "k", "me", "new")), OUT_UNKNOWN);
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "k", "me", "new")), OUT_OK);
	assert_int_equal(extend(f, "new"), OUT_OK);
	fixture_free(f);
}

static void later_lock_is_extended_and_broken(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	lock_again(f, 1, "me");
	uint64_t token = fixture_reply(f, fixture_read(f, 3, "k", false))->token;
	uint64_t tag = fixture_extend(f, 1, "k", "me", TTL_MS);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_int_equal(fixture_reply(f, tag)->token, token);
	tag = fixture_op(f, 1,
		(struct op_request){.kind = OP_RELEASE,
			.key = bytes_str("k"),
			.token = token,
			.has_token = true,
			.any_value = true});
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_int_equal(extend(f, "me"), OUT_NOTFOUND);
	fixture_free(f);
}

/* ---- the client holds nothing afterwards ---- */

static void later_lock_of_another_client_is_no_doubt(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	lock_again(f, 1, "rival");
	assert_int_equal(release(f), OUT_OK);
	assert_int_equal(extend(f, "rival"), OUT_OK);
	fixture_free(f);
}

/* Master 2 has missed the lock and votes for a rival with the same value. It answers first. */
static void vote_of_a_minority_is_no_doubt(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 1, 2, "k", "me", TTL_MS);
	fixture_run_ms(f, 1);
	fixture_lose(f, 2, 0, MSG_TRYLOCK);
	(void)fixture_lock(f, 2, "k", "me", TTL_MS);
	assert_int_equal(release(f), OUT_OK);
	fixture_free(f);
}

/* Node 2 has compared the value with a majority, so it releases the lock that was held then. The
 * next lock comes before its RELEASE. */
static void lock_after_the_comparison_is_no_doubt(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_delay(f, 2, 0, MSG_RELEASE);
	uint64_t tag = fixture_release(f, 2, "k", "me");
	fixture_run_ms(f, 10);
	assert_int_equal(release(f), OUT_OK);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_int_equal(extend(f, "me"), OUT_OK);
	fixture_free(f);
}

/* Master 2 has missed the lock. The next client, with the same value, is faster than the RELEASE.
 * After UNKNOWN the first client would repeat its release, and take the lock of the next. */
static void next_holder_with_the_same_value_is_no_doubt(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 1, 2, "k", "me", TTL_MS);
	fixture_run_ms(f, 1);
	fixture_delay(f, 1, 0, MSG_RELEASE);
	uint64_t tag = fixture_release(f, 1, "k", "me");
	fixture_run_ms(f, 1);
	fixture_lock_ok(f, 3, "k", "me", TTL_MS);
	fixture_run_ms(f, 1);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_int_equal(extend(f, "me"), OUT_OK);
	fixture_free(f);
}

/* Master 1 of five misses the release of the first lock, and master 5 hears only its PREPARE. */
static struct fixture *half_released(void)
{
	struct fixture *f = fixture_new(5, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "me", TTL_MS);
	fixture_lose(f, 2, 1, 0);
	fixture_lose(f, 2, 5, MSG_RELEASE);
	fixture_lose(f, 2, 5, MSG_TRYLOCK);
	fixture_lose(f, 2, 5, MSG_CONFIRM);
	assert_int_equal(fixture_await(f, fixture_release(f, 2, "k", "me")), OUT_OK);
	return f;
}

static uint64_t redlock_release(struct fixture *f, unsigned id)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_RELEASE,
			.idempotent = true,
			.key = bytes_str("k"),
			.value = bytes_str("me")});
}

/* Node 1 has no link to masters 3 and 4 just then, and master 5 refuses its guard. So it prepares
 * after its RELEASE, which masters 1 and 2 have noted. */
static uint64_t redlock_release_with_three_masters(struct fixture *f)
{
	for (unsigned id = 3; id <= 4; id++)
		fixture_link(f, 1, id, false);
	uint64_t tag = redlock_release(f, 1);
	for (unsigned id = 3; id <= 4; id++)
		fixture_link(f, 1, id, true);
	return tag;
}

static uint64_t redlock_release_after_a_lock_of(struct fixture *f, const char *value)
{
	fixture_lock_ok(f, 2, "k", value, TTL_MS);
	fixture_run_ms(f, 500);
	fixture_let_go(f);
	return redlock_release_with_three_masters(f);
}

static void redlock_release_does_not_believe_its_own_note(void **state)
{
	(void)state;
	struct fixture *f = half_released();
	assert_int_equal(fixture_await(f, redlock_release_after_a_lock_of(f, "me")), OUT_UNKNOWN);
	assert_repetition_releases(f);
}

static void redlock_release_beside_another_holder_is_no_doubt(void **state)
{
	(void)state;
	struct fixture *f = half_released();
	assert_int_equal(fixture_await(f, redlock_release_after_a_lock_of(f, "other")), OUT_OK);
	assert_int_equal(extend(f, "other"), OUT_OK);
	fixture_free(f);
}

/* Danger: after UNKNOWN the client repeats its release, and takes the next holder's lock. */
static void redlock_release_before_the_next_lock_is_no_doubt(void **state)
{
	(void)state;
	struct fixture *f = half_released();
	fixture_delay(f, 1, 0, MSG_PREPARE);
	uint64_t tag = redlock_release_with_three_masters(f);
	fixture_run_ms(f, 1);
	fixture_lock_ok(f, 2, "k", "me", TTL_MS);
	f->hold = true;
	fixture_let_go(f);
	f->hold = false;
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	assert_int_equal(extend(f, "me"), OUT_OK);
	fixture_free(f);
}

/* The later lock is 500 ms older than the request. Node 1 has three promises, and is held up for
 * longer than that while it waits for master 5. */
static void promises_are_judged_when_they_come(void **state)
{
	(void)state;
	struct fixture *f = half_released();
	fixture_lock_ok(f, 2, "k", "me", TTL_MS);
	fixture_run_ms(f, 500);
	fixture_let_go(f);
	fixture_delay_reply(f, 0, 1, MSG_PREPARE);
	uint64_t tag = redlock_release_with_three_masters(f);
	fixture_cut(f, 1, 5, true);
	fixture_run_ms(f, 2);
	fixture_let_go(f);
	assert_null(fixture_result(f, tag));
	fixture_pause(f, 1, true);
	fixture_run_ms(f, 550);
	fixture_pause(f, 1, false);
	assert_int_equal(fixture_await(f, tag), OUT_UNKNOWN);
	fixture_free(f);
}

/* Master 5 has missed the lock, and has voted for the next holder before the release is asked for.
 * Node 7 outdates the guard of node @id and releases. The next lock is granted, and node @id
 * prepares; @deaf masters do not hear that. */
static void release_beside_an_early_vote(unsigned id, unsigned deaf)
{
	enum { BALLOT_MS = 20 }; /* after so long it keeps no rival away */
	struct fixture *f = fixture_new_masters(7, 5, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 5, "k", "me", TTL_MS);
	fixture_run_ms(f, 1);
	fixture_delay(f, 5, 0, MSG_TRYLOCK);
	uint64_t next = fixture_lock(f, 5, "k", "me", TTL_MS);
	fixture_run_ms(f, 2);
	fixture_delay(f, 0, 0, MSG_RELEASE);
	uint64_t tag = redlock_release(f, id);
	fixture_run_ms(f, BALLOT_MS);
	uint64_t other = redlock_release(f, 7);
	fixture_run_ms(f, 2);
	fixture_let_go_of(f, MSG_RELEASE);
	fixture_pause(f, id, true);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, other), OUT_OK);
	assert_int_equal(fixture_await(f, next), OUT_OK);
	fixture_run_ms(f, BALLOT_MS);
	for (unsigned to = 1; to <= deaf; to++)
		fixture_lose(f, id, to, MSG_PREPARE);
	fixture_pause(f, id, false);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	assert_int_equal(extend(f, "me"), OUT_OK);
	fixture_free(f);
}

static void early_vote_is_no_doubt_after_a_sticky_release(void **state)
{
	(void)state;
	release_beside_an_early_vote(1, 0);
}

static void early_vote_is_no_doubt_after_a_comparison(void **state)
{
	(void)state;
	release_beside_an_early_vote(6, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stale_copy_is_no_release),
		cmocka_unit_test(slow_master_makes_the_later_lock_no_younger),
		cmocka_unit_test(release_that_was_put_off_finds_the_later_lock),
		cmocka_unit_test(promise_may_be_the_later_lock),
		cmocka_unit_test(half_done_update_hides_no_later_lock),
		cmocka_unit_test(stale_copy_is_no_update),
		cmocka_unit_test(later_lock_is_extended_and_broken),
		cmocka_unit_test(later_lock_of_another_client_is_no_doubt),
		cmocka_unit_test(vote_of_a_minority_is_no_doubt),
		cmocka_unit_test(lock_after_the_comparison_is_no_doubt),
		cmocka_unit_test(next_holder_with_the_same_value_is_no_doubt),
		cmocka_unit_test(redlock_release_does_not_believe_its_own_note),
		cmocka_unit_test(redlock_release_beside_another_holder_is_no_doubt),
		cmocka_unit_test(redlock_release_before_the_next_lock_is_no_doubt),
		cmocka_unit_test(promises_are_judged_when_they_come),
		cmocka_unit_test(early_vote_is_no_doubt_after_a_sticky_release),
		cmocka_unit_test(early_vote_is_no_doubt_after_a_comparison),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
