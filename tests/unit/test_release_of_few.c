/* The release of a lock that no majority holds any more: it was on a bare one, and a master of that
 * is away or in doubt. Dangers: the key stays shut for the whole lease; or the release takes a lock
 * that is not the client's. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { TTL_MS = 30000, OPERATION_MS = 2100 };

/* Masters 1 and 2 hold the lock. */
static struct fixture *locked_without_master_3(void)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 3, "k", "mine", TTL_MS);
	fixture_run_ms(f, 600); /* master 2 would pass on a younger lock when master 1 dies */
	return f;
}

static void put_in_doubt(struct fixture *f, unsigned id)
{
	fixture_resync(f, id);
	fixture_run_ms(f, 100);
	assert_int_equal(fixture_stats(f, id).shadows, 1);
}

static enum outcome release_at_last(struct fixture *f, unsigned id, const char *value)
{
	uint64_t tag = fixture_release(f, id, "k", value);
	fixture_run_ms(f, OPERATION_MS);
	return fixture_outcome(f, tag);
}

static void assert_passes_on(struct fixture *f, unsigned id)
{
	assert_int_equal(fixture_outcome(f, fixture_release(f, id, "k", "mine")), OUT_UNKNOWN);
	fixture_lock_ok(f, id, "k", "next", TTL_MS);
	fixture_free(f);
}

static void holder_releases_beside_a_master_in_doubt(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 3; id++) {
		struct fixture *f = locked_without_master_3();
		put_in_doubt(f, 1);
		assert_passes_on(f, id);
	}
}

static uint64_t guard_seq, prepare_req;

static bool note_request(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	(void)from;
	(void)to;
	if (m->type == MSG_RELEASE && m->b.n != 0)
		guard_seq = m->b.seq;
	if (m->type == MSG_PREPARE)
		prepare_req = m->req;
	return false;
}

static void holder_releases_while_a_master_is_away(void **state)
{
	(void)state;
	struct fixture *f = locked_without_master_3();
	fixture_crash(f, 1);
	f->lose = note_request;
	assert_passes_on(f, 3);
	assert_int_equal(guard_seq, GUARD_FIRST_VALUE);
}

/* Its coordinator dies when two others of five masters have released. */
static void holder_repeats_a_release_that_was_cut_off(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(5, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "mine", TTL_MS);
	fixture_lose(f, 1, 4, MSG_RELEASE);
	fixture_lose(f, 1, 5, MSG_RELEASE);
	fixture_lose_reply(f, 0, 1, MSG_RELEASE);
	(void)fixture_release(f, 1, "k", "mine");
	fixture_crash(f, 1);
	fixture_lose(f, 2, 5, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "mine")), OUT_UNKNOWN);
	fixture_let_go(f);
	fixture_run_ms(f, 200); /* it is repeated to who has missed it */
	assert_int_equal(fixture_stats(f, 5).leases, 0);
	fixture_lock_ok(f, 2, "k", "next", TTL_MS);
	fixture_free(f);
}

static void stranger_releases_nothing(void **state)
{
	(void)state;
	struct fixture *f = locked_without_master_3();
	put_in_doubt(f, 1);
	assert_int_not_equal(release_at_last(f, 3, "other"), OUT_OK);
	fixture_assert_copy(f, 2, "k", "mine");
	fixture_free(f);
}

/* One master has taken the write, so the value may still be the holder's. */
static void value_that_may_not_count_releases_nothing(void **state)
{
	(void)state;
	struct fixture *f = locked_without_master_3();
	fixture_lose(f, 2, 0, MSG_ACCEPT);
	(void)fixture_update(f, 2, "k", "mine", "half");
	fixture_crash(f, 1);
	uint64_t sent = fixture_stats(f, 3).msgs_out;
	uint64_t tag = fixture_release(f, 3, "k", "half");
	assert_int_equal(fixture_stats(f, 3).msgs_out, sent + 1); /* PREPARE alone */
	fixture_run_ms(f, OPERATION_MS);
	assert_int_not_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_assert_copy(f, 2, "k", "half");
	fixture_free(f);
}

/* A PREPARE that comes late, or twice, gives a master the ballot although its value was never
 * compared. */
static void guard_fits_no_copy_that_was_written_over(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	uint64_t token = fixture_reply(f, fixture_lock(f, 1, "k", "mine", TTL_MS))->token;
	assert_true(fixture_is_ok(f, fixture_update(f, 1, "k", "mine", "heir")));
	struct msg m = {.type = MSG_PREPARE, .key = bytes_str("k"), .b = {token + 1000, 7, 0}};
	fixture_msg(f, 3, 2, m);
	m.type = MSG_RELEASE;
	m.uid = (struct ballot){token, f->node[1].cfg.cid};
	m.b.seq = GUARD_FIRST_VALUE;
	fixture_msg(f, 3, 2, m);
	fixture_assert_copy(f, 2, "k", "heir");
	m.b.seq = 0;
	fixture_msg(f, 3, 2, m);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	fixture_free(f);
}

/* Master 3 promises the key to an attempt with this value, which comes to nothing. */
static void leave_promise(struct fixture *f, const char *value)
{
	fixture_msg(f, 2, 3,
		(struct msg){.type = MSG_TRYLOCK,
			.flags = MSG_HAS_VALUE,
			.key = bytes_str("k"),
			.value = bytes_str(value),
			.uid = {engine_hlc(f->node[2].engine) + 1000, 7},
			.lease_ms = TTL_MS,
			.node = 2});
	assert_int_equal(fixture_stats(f, 3).promises, 1);
}

static void loser_of_the_race_leaves_the_lock(void **state)
{
	(void)state;
	struct fixture *f = locked_without_master_3();
	leave_promise(f, "loser");
	fixture_crash(f, 1);
	assert_int_equal(release_at_last(f, 3, "loser"), OUT_UNKNOWN);
	fixture_assert_copy(f, 2, "k", "mine");
	assert_passes_on(f, 3);
}

/* The client may hold either. It hears UNKNOWN, and its repetition takes the other one. */
static void two_instances_of_one_value_go_one_after_the_other(void **state)
{
	(void)state;
	struct fixture *f = locked_without_master_3();
	leave_promise(f, "mine");
	fixture_crash(f, 1);
	assert_int_equal(release_at_last(f, 3, "mine"), OUT_UNKNOWN);
	fixture_assert_copy(f, 2, "k", "mine");
	assert_passes_on(f, 3);
}

/* The master that is away has answered the client, and its CONFIRM is lost. */
static void holder_releases_what_is_left_as_a_promise(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lose(f, 1, 0, MSG_CONFIRM);
	fixture_lock_missed_by(f, 1, 3, "k", "mine", TTL_MS);
	fixture_run_ms(f, 600);
	assert_int_equal(fixture_stats(f, 2).promises, 1);
	fixture_crash(f, 1);
	assert_passes_on(f, 3);
}

/* Master 1 has the lock, but does not vote for a moment. The danger: UNKNOWN where OK is to be had.
 */
static void release_waits_for_a_master_that_learns(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 3, "k", "mine", TTL_MS);
	fixture_delay_reply(f, 1, 4, MSG_PREPARE);
	f->lose = note_request;
	uint64_t tag = fixture_release(f, 4, "k", "mine");
	f->n_rules = 0;
	fixture_msg(f, 1, 4,
		(struct msg){.type = MSG_REPLY,
			.req_type = MSG_PREPARE,
			.req = prepare_req,
			.verdict = VERDICT_RESYNC});
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

/* A machine that loses its power leaves its links up. The first RELEASE finds that out. */
static void holder_releases_beside_a_silent_master(void **state)
{
	(void)state;
	struct fixture *f = locked_without_master_3();
	fixture_pause(f, 1, true);
	uint64_t tag = fixture_release(f, 3, "k", "mine");
	fixture_run_ms(f, 1010);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	assert_passes_on(f, 3);
}

/* The coordinator hears the same as of a lock on a bare majority. The danger: OK tells a client
 * that its lock has lasted, although another one has written over it and released it. */
static void remains_of_a_lock_are_not_called_released(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "mine", TTL_MS);
	fixture_cut(f, 1, 2, true);
	assert_true(fixture_is_ok(f, fixture_update(f, 1, "k", "mine", "heir")));
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "heir")));
	fixture_run_ms(f, 600);
	fixture_crash(f, 1);
	assert_passes_on(f, 3);
}

/* The release could not succeed, and the holder may want to keep its lock. */
static void nothing_is_removed_without_a_majority(void **state)
{
	(void)state;
	struct fixture *f = locked_without_master_3();
	fixture_crash(f, 1);
	fixture_crash(f, 3);
	fixture_restart(f, 3);
	assert_int_not_equal(release_at_last(f, 2, "mine"), OUT_OK);
	fixture_assert_copy(f, 2, "k", "mine");
	fixture_free(f);
}

/* Two masters say that they do not hold it: the lock was released before. */
static void copy_that_was_left_behind_is_no_lock(void **state)
{
	(void)state;
	struct fixture *f = locked_without_master_3();
	fixture_lose(f, 1, 2, MSG_RELEASE);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "mine")));
	leave_promise(f, "next");
	assert_int_equal(release_at_last(f, 2, "mine"), OUT_BUSY);
	fixture_free(f);
}

/* The release has removed one copy and begins anew. Meanwhile the lock ends, and its client takes
 * the key again with the same value. */
static void release_does_not_go_on_with_the_next_instance(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	uint64_t token = fixture_reply(f, fixture_lock(f, 1, "k", "mine", TTL_MS))->token;
	struct msg rival = {.type = MSG_PREPARE, .key = bytes_str("k"), .b = {token + 1, 7, 0}};
	fixture_msg(f, 3, 2, rival);
	fixture_msg(f, 2, 3, rival);
	uint64_t tag = fixture_release(f, 1, "k", "mine");
	assert_null(fixture_result(f, tag));
	rival.type = MSG_RELEASE;
	rival.uid = (struct ballot){token, f->node[1].cfg.cid};
	fixture_msg(f, 3, 2, rival);
	fixture_msg(f, 2, 3, rival);
	fixture_lock_missed_by(f, 2, 1, "k", "mine", TTL_MS);
	fixture_crash(f, 3);
	fixture_run_ms(f, OPERATION_MS);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	fixture_assert_copy(f, 2, "k", "mine");
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(holder_releases_beside_a_master_in_doubt),
		cmocka_unit_test(holder_releases_while_a_master_is_away),
		cmocka_unit_test(holder_repeats_a_release_that_was_cut_off),
		cmocka_unit_test(stranger_releases_nothing),
		cmocka_unit_test(value_that_may_not_count_releases_nothing),
		cmocka_unit_test(guard_fits_no_copy_that_was_written_over),
		cmocka_unit_test(loser_of_the_race_leaves_the_lock),
		cmocka_unit_test(two_instances_of_one_value_go_one_after_the_other),
		cmocka_unit_test(holder_releases_what_is_left_as_a_promise),
		cmocka_unit_test(release_waits_for_a_master_that_learns),
		cmocka_unit_test(holder_releases_beside_a_silent_master),
		cmocka_unit_test(remains_of_a_lock_are_not_called_released),
		cmocka_unit_test(nothing_is_removed_without_a_majority),
		cmocka_unit_test(copy_that_was_left_behind_is_no_lock),
		cmocka_unit_test(release_does_not_go_on_with_the_next_instance),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
