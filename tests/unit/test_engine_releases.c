/* One lock, released by value at several nodes: by clients that take our nodes for so many Redis,
 * and by rivals. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

static uint64_t release_again(struct fixture *f, unsigned id, const char *value)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_RELEASE,
			.key = bytes_str("k"),
			.value = bytes_str(value),
			.idempotent = true});
}

static void assert_released(struct fixture *f, unsigned id, const char *value, enum outcome outcome)
{
	assert_int_equal(fixture_outcome(f, release_again(f, id, value)), outcome);
}

static void test_release_is_repeated_by_who_held_it(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	assert_released(f, 1, "mine", OUT_NOTFOUND);
	fixture_lock_ok(f, 1, "k", "mine", 10000);
	assert_released(f, 2, "other", OUT_NOTOWNER);
	for (unsigned id = 1; id <= 3; id++)
		assert_released(f, id, "mine", OUT_OK);
	assert_released(f, 2, "other", OUT_NOTFOUND);
	/* Who does not ask so hears what is there now. */
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "mine")), OUT_NOTFOUND);
	/* It does not touch who holds the key now. */
	fixture_lock_ok(f, 3, "k", "next", 10000);
	assert_released(f, 1, "mine", OUT_OK);
	assert_released(f, 2, "other", OUT_NOTOWNER);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "next")), OUT_OK);
	/* That one was not released by somebody who may ask again, and this one by nobody. */
	assert_released(f, 1, "next", OUT_NOTFOUND);
	fixture_lock_ok(f, 1, "k", "late", 100);
	fixture_run_ms(f, 200);
	assert_released(f, 1, "late", OUT_NOTFOUND);
	fixture_free(f);
}

/* The danger: what masters note of other clients' plain releases takes the place of this one. */
static void test_release_is_repeated_after_many_plain_ones(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "mine", 60000);
	assert_released(f, 1, "mine", OUT_OK);
	for (unsigned i = 0; i < RESULTS_MAX / 2 - 8; i++) {
		fixture_lock_ok(f, 1, "other", "v", 60000);
		assert_true(fixture_is_ok(f, fixture_release(f, 2, "other", "v")));
	}
	assert_released(f, 2, "mine", OUT_OK);
	fixture_free(f);
}

/* Node 2's own master has not heard of the release when the client asks there. */
static void test_release_is_known_before_it_has_come_everywhere(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "mine", 10000);
	fixture_delay(f, 1, 2, MSG_RELEASE);
	assert_released(f, 1, "mine", OUT_OK);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	assert_released(f, 2, "mine", OUT_OK);
	fixture_free(f);
}

/* The node that granted the lock needs one round, if the others leave it alone. */
static void test_release_is_left_to_who_granted_for_a_moment(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "mine", 10000);
	uint64_t sent = fixture_stats(f, 2).msgs_out;
	uint64_t second = release_again(f, 2, "mine");
	assert_int_equal(fixture_stats(f, 2).msgs_out, sent);
	assert_released(f, 1, "mine", OUT_OK);
	assert_int_equal(fixture_outcome(f, second), OUT_OK);
	/* But it does not have to come. */
	fixture_lock_ok(f, 1, "k", "mine", 10000);
	assert_released(f, 3, "mine", OUT_OK);
	assert_int_equal(fixture_stats(f, 1).leases, 0);
	fixture_free(f);
}

/* One master has released, the others had another value written: that is still held. */
static void test_release_that_failed_is_not_repeated(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "mine", 30000);
	fixture_lose(f, 1, 0, MSG_RELEASE);
	uint64_t failed = release_again(f, 1, "mine");
	assert_int_equal(fixture_outcome(f, fixture_update(f, 2, "k", "mine", "new")), OUT_OK);
	fixture_run_ms(f, 1500);
	assert_int_equal(fixture_outcome(f, failed), OUT_UNKNOWN);
	for (unsigned id = 1; id <= 3; id++)
		assert_released(f, id, "mine", OUT_NOTOWNER);
	assert_released(f, 3, "new", OUT_OK);
	fixture_free(f);
}

/* Master 1 alone has released, and 2 is still to be asked for its vote: when node 2 says that the
 * lock is released, that vote must not bring it back. */
static void release_of_a_lock_on_its_way(uint64_t ahead_us)
{
	struct fixture *f = fixture_new(3, NULL);
	struct engine *first = f->node[1].engine;
	(void)fixture_lock(f, 1, "other", "v", 1000);
	engine_hlc_merge(first, engine_hlc(first) + ahead_us);
	fixture_delay(f, 1, 2, MSG_TRYLOCK);
	fixture_lose(f, 1, 2, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "k", "mine", 30000);
	fixture_lose(f, 1, 0, MSG_RELEASE);
	(void)release_again(f, 1, "mine");
	assert_released(f, 2, "mine", OUT_OK);
	fixture_let_go(f);
	uint64_t extended = fixture_extend(f, 3, "k", "mine", 30000);
	assert_int_equal(fixture_outcome(f, extended), OUT_NOTFOUND);
	fixture_free(f);
}

static void test_release_that_is_repeated_is_final(void **state)
{
	(void)state;
	release_of_a_lock_on_its_way(0);
	release_of_a_lock_on_its_way(5000000); /* node 2 has not heard of such ballots */
}

/* Node 1 sees the lock of another client on a majority, and hears from the last master that "mine"
 * was released there. But that was granted, and not released by the others, since they spoke. */
static void test_release_of_a_lock_that_came_later_is_not_repeated(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(5, NULL);
	fixture_lose(f, 2, 1, 0);
	fixture_lock_ok(f, 2, "k", "other", 50);
	fixture_run_ms(f, 50);
	engine_hlc_merge(f->node[1].engine, engine_hlc(f->node[2].engine) + 5000000);
	fixture_delay(f, 1, 5, MSG_PREPARE);
	uint64_t early = release_again(f, 1, "mine");
	fixture_run_ms(f, 1);
	fixture_lock_ok(f, 5, "k", "mine", 30000);
	fixture_lose(f, 5, 0, MSG_RELEASE);
	(void)release_again(f, 5, "mine");
	fixture_let_go_of(f, MSG_PREPARE);
	assert_int_equal(fixture_outcome(f, early), OUT_NOTOWNER);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 3, "k", "mine", 30000)), OUT_OK);
	fixture_free(f);
}

/* Of four masters two have released, and neither do three hold the lock nor do three not. */
static void test_release_by_half_is_finished(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(4, NULL);
	fixture_lock_ok(f, 1, "k", "mine", 30000);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	fixture_lose(f, 1, 4, MSG_RELEASE);
	uint64_t half = release_again(f, 1, "mine");
	fixture_run_ms(f, 1500);
	assert_int_equal(fixture_outcome(f, half), OUT_UNKNOWN);
	uint64_t other = release_again(f, 3, "other");
	fixture_run_ms(f, 50);
	assert_int_equal(fixture_stats(f, 3).leases, 1);
	assert_released(f, 2, "mine", OUT_OK);
	assert_int_equal(fixture_outcome(f, other), OUT_NOTFOUND);
	fixture_lock_ok(f, 3, "k", "next", 1000);
	fixture_free(f);
}

/* ---- at the same moment ---- */

enum { LATENCY_MAX_MS = 64 };

/* Every message takes @latency_ms. */
static void run_slowly(struct fixture *f, unsigned ms, unsigned latency_ms)
{
	unsigned sent[LATENCY_MAX_MS]; /* where the mail of each millisecond ends */
	for (unsigned i = 0; i < latency_ms; i++)
		sent[i] = f->mail_head;
	f->hold = true;
	for (unsigned i = 0; i < ms; i++) {
		fixture_run_ms(f, 1);
		unsigned due = sent[i % latency_ms];
		sent[i % latency_ms] = f->mail_tail;
		while ((int)(f->mail_head - due) < 0 && fixture_deliver_one(f))
			;
	}
}

static uint64_t seed;

static void other_seed(struct engine_config *cfg)
{
	cfg->seed = 8 * seed + cfg->self;
}

/* The engines know how long a round trip takes, and node 1 has granted the lock. */
static struct fixture *slow_cluster(unsigned latency_ms)
{
	struct fixture *f = fixture_new(3, other_seed);
	f->hold = true;
	for (unsigned i = 0; i < 30; i++) {
		char key[8];
		for (unsigned id = 1; id <= 3; id++) {
			(void)snprintf(key, sizeof key, "%u/%u", id, i);
			(void)fixture_lock(f, id, key, "v", 60000);
		}
		run_slowly(f, 2 * latency_ms + 2, latency_ms);
	}
	uint64_t tag = fixture_lock(f, 1, "k", "mine", 60000);
	run_slowly(f, 4 * latency_ms, latency_ms);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	return f;
}

/* How many say that they have released it, of the nodes from @first on. */
static unsigned release_at_once(unsigned first, unsigned latency_ms, bool idempotent)
{
	struct fixture *f = slow_cluster(latency_ms);
	if (first > 1)
		fixture_crash(f, 1);
	uint64_t tag[4];
	for (unsigned id = first; id <= 3; id++)
		tag[id] = idempotent ? release_again(f, id, "mine")
				     : fixture_release(f, id, "k", "mine");
	run_slowly(f, 1500, latency_ms);
	unsigned done = 0;
	for (unsigned id = first; id <= 3; id++) {
		enum outcome outcome = fixture_outcome(f, tag[id]);
		assert_int_not_equal(outcome, OUT_BUSY);
		done += outcome == OUT_OK;
	}
	fixture_free(f);
	return done;
}

static void test_release_by_rivals_does_not_stand_still(void **state)
{
	(void)state;
	for (seed = 0; seed < 20; seed++) {
		assert_int_equal(release_at_once(1, 30, false), 1);
		assert_int_equal(release_at_once(2, 20, false), 1);
	}
}

static void test_release_at_all_nodes_at_once(void **state)
{
	(void)state;
	static const unsigned latencies_ms[] = {1, 5, 20};
	for (seed = 0; seed < 12; seed++) {
		assert_int_equal(release_at_once(1, latencies_ms[seed % 3], true), 3);
		assert_int_equal(release_at_once(2, latencies_ms[seed % 3], true), 2);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_release_is_repeated_by_who_held_it),
		cmocka_unit_test(test_release_is_repeated_after_many_plain_ones),
		cmocka_unit_test(test_release_is_known_before_it_has_come_everywhere),
		cmocka_unit_test(test_release_that_failed_is_not_repeated),
		cmocka_unit_test(test_release_is_left_to_who_granted_for_a_moment),
		cmocka_unit_test(test_release_that_is_repeated_is_final),
		cmocka_unit_test(test_release_of_a_lock_that_came_later_is_not_repeated),
		cmocka_unit_test(test_release_by_half_is_finished),
		cmocka_unit_test(test_release_by_rivals_does_not_stand_still),
		cmocka_unit_test(test_release_at_all_nodes_at_once),
	};
	return cmocka_run_group_tests_name("engine_releases", tests, NULL, NULL);
}
