/* A lock begins on a bare majority, and its holder renews it for a long time. Danger: the third
 * master never gets it, and an ordinary restart of another one takes it from its holder. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { HOLDER_NODE = 3, SHORT_MS = 2500, LONG_MS = 10000, HELD_MS = 10000 };

/* OP_UPDATE is SET k v IFEQ v PX. */
static bool renew_from(
	struct fixture *f, unsigned node, enum op_kind how, const char *value, uint32_t ttl_ms)
{
	uint64_t tag = fixture_op(f, node,
		(struct op_request){.kind = how,
			.key = bytes_str("k"),
			.value = bytes_str(value),
			.new_value = bytes_str("holder"),
			.ttl_ms = ttl_ms,
			.has_ttl = true,
			.exact = how == OP_UPDATE});
	while (fixture_result(f, tag) == NULL)
		fixture_run_ms(f, 1);
	return fixture_is_ok(f, tag);
}

static bool renew(struct fixture *f, unsigned node, enum op_kind how, uint32_t ttl_ms)
{
	return renew_from(f, node, how, "holder", ttl_ms);
}

static void outlives_a_restart(struct fixture *f, unsigned node, enum op_kind how, uint32_t ttl_ms)
{
	for (unsigned ms = 0; ms < HELD_MS; ms += ttl_ms / 4) {
		fixture_run_ms(f, ttl_ms / 4);
		assert_true(renew(f, node, how, ttl_ms));
	}
	fixture_resync(f, 2);
	assert_true(renew(f, node, how, ttl_ms));
	fixture_free(f);
}

/* Node 1 asks a moment later for @rival, and its own master promises that. It is the last to hear
 * who has won. Messages are still under way. */
static struct fixture *race(const char *rival, uint32_t ttl_ms)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_run_ms(f, 10);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	f->hold = true;
	uint64_t tag = fixture_lock(f, HOLDER_NODE, "k", "holder", ttl_ms);
	f->now_ns += 20000;
	(void)fixture_lock(f, 1, "k", rival, ttl_ms);
	while (fixture_result(f, tag) == NULL)
		assert_true(fixture_deliver_one(f));
	assert_true(fixture_is_ok(f, tag));
	return f;
}

static void end_race(struct fixture *f)
{
	f->hold = false;
	fixture_settle(f);
	fixture_let_go(f);
}

/* The first lease is too short for a repair. */
static void writes_repair_the_winner_of_a_race(void **state)
{
	(void)state;
	struct fixture *f = race("rival", SHORT_MS);
	end_race(f);
	outlives_a_restart(f, HOLDER_NODE, OP_UPDATE, SHORT_MS);
}

/* Also where the holder asks the very master that has missed it. */
static void writes_repair_a_missed_lock(void **state)
{
	(void)state;
	for (unsigned node = 1; node <= 3; node += 2) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_lock_missed_by(f, HOLDER_NODE, 1, "k", "holder", LONG_MS);
		outlives_a_restart(f, node, OP_UPDATE, LONG_MS);
	}
}

/* Master 1 restarts, and the lock is taken between the two reports to it. The first lease is too
 * short for a repair. */
static void writes_repair_a_key_in_doubt(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 1, 2, MSG_SYNC);
	fixture_resync(f, 1);
	fixture_run_ms(f, 5);
	fixture_lock_ok(f, HOLDER_NODE, "k", "holder", SHORT_MS);
	fixture_let_go(f);
	fixture_run_ms(f, SHORT_MS / 5);
	assert_int_equal(fixture_stats(f, 1).shadows, 1);
	assert_true(renew(f, HOLDER_NODE, OP_UPDATE, LONG_MS));
	fixture_run_ms(f, SHORT_MS * 3 / 5);
	fixture_resync(f, 2);
	assert_true(renew(f, HOLDER_NODE, OP_UPDATE, LONG_MS));
	fixture_free(f);
}

/* Master 1 has missed the release before, all its repetitions, and this lock. */
static void writes_clear_away_the_lock_before(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, HOLDER_NODE, "k", "before", 6 * LONG_MS);
	fixture_cut(f, HOLDER_NODE, 1, true);
	assert_int_equal(
		fixture_outcome(f, fixture_release(f, HOLDER_NODE, "k", "before")), OUT_OK);
	fixture_lock_ok(f, HOLDER_NODE, "k", "holder", LONG_MS);
	fixture_run_ms(f, LONG_MS / 2);
	fixture_cut(f, HOLDER_NODE, 1, false);
	outlives_a_restart(f, HOLDER_NODE, OP_UPDATE, LONG_MS);
}

/* The EXTEND makes a lock of the loser's promise, which has the same value. */
static void extend_by_value_keeps_no_loser_alive(void **state)
{
	(void)state;
	struct fixture *f = race("holder", LONG_MS);
	(void)fixture_extend(f, HOLDER_NODE, "k", "holder", LONG_MS);
	end_race(f);
	outlives_a_restart(f, HOLDER_NODE, OP_EXTEND, LONG_MS);
}

/* The same with a lease that is renewed seldom: no EXTEND tells the master that it lacks the lock.
 */
static void loser_that_is_ruled_out_makes_room_for_the_winner(void **state)
{
	(void)state;
	struct fixture *f = race("holder", LONG_MS);
	(void)fixture_extend(f, HOLDER_NODE, "k", "holder", LONG_MS);
	end_race(f);
	fixture_run_ms(f, LONG_MS / 2);
	fixture_resync(f, 2);
	assert_true(renew(f, HOLDER_NODE, OP_EXTEND, LONG_MS));
	fixture_free(f);
}

/* Both rivals take the same number, so the token matches the loser, too. */
static void extend_by_token_keeps_no_loser_alive(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_run_ms(f, 10);
	fixture_delay_reply(f, 0, 3, MSG_TRYLOCK);
	f->hold = true;
	uint64_t won = fixture_lock(f, 1, "k", "holder", LONG_MS);
	(void)fixture_lock(f, 3, "k", "holder", LONG_MS);
	f->hold = false;
	assert_int_equal(fixture_outcome(f, won), OUT_OK);
	struct op_request extend = {.kind = OP_EXTEND,
		.key = bytes_str("k"),
		.value = bytes_str("holder"),
		.ttl_ms = LONG_MS,
		.has_ttl = true,
		.token = fixture_reply(f, won)->token,
		.has_token = true};
	assert_int_equal(fixture_outcome(f, fixture_op(f, 1, extend)), OUT_OK);
	fixture_let_go(f);
	fixture_run_ms(f, LONG_MS / 2);
	fixture_resync(f, 2);
	assert_int_equal(fixture_outcome(f, fixture_op(f, 1, extend)), OUT_OK);
	fixture_free(f);
}

/* Master 3 refuses the renewals. Master 2 restarts when the first lease runs out. */
static void outlives_the_first_lease(struct fixture *f, enum op_kind how)
{
	for (unsigned i = 0; i < 4; i++) {
		assert_true(renew(f, 1, how, LONG_MS));
		fixture_run_ms(f, LONG_MS / 4 - 100);
	}
	fixture_resync(f, 2);
	assert_true(renew(f, 1, how, LONG_MS));
	fixture_free(f);
}

static void copy_that_missed_a_write_does_not_run_out(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "before", LONG_MS);
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "k", "before", "holder")), OUT_OK);
	fixture_let_go(f);
	outlives_the_first_lease(f, OP_EXTEND);
}

/* An EXTEND overtakes the write of its value on the way to master 3, which refuses it. */
static void overtake_a_write(struct fixture *f)
{
	fixture_delay(f, 1, 3, MSG_ACCEPT);
	fixture_lock_ok(f, 1, "k", "before", LONG_MS);
	fixture_run_ms(f, 1); /* the vote is older than any repair, which would verify it again */
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "k", "before", "holder")), OUT_OK);
	assert_true(renew(f, 2, OP_EXTEND, 6 * LONG_MS));
	fixture_let_go(f);
}

static void outlives_an_overtaken_write(struct fixture *f)
{
	overtake_a_write(f);
	fixture_run_ms(f, LONG_MS + SHORT_MS);
	fixture_crash(f, 1);
	assert_true(renew(f, 2, OP_EXTEND, LONG_MS));
	fixture_free(f);
}

/* Master 3 refuses an EXTEND that has overtaken its write, when its copy has @left_ms. Before that
 * it has refused so many @strangers. */
static void outlives_a_late_refusal(unsigned left_ms, unsigned strangers)
{
	enum { STRANGERS_MS = 2300, WAY_MS = 10 };
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_move_apart(f, WAY_MS);
	fixture_delay(f, 1, 3, MSG_ACCEPT);
	uint64_t tag = fixture_lock(f, 1, "k", "before", LONG_MS);
	fixture_run_ms(f, LONG_MS - left_ms - STRANGERS_MS - 2 * WAY_MS);
	assert_true(fixture_is_ok(f, tag));
	for (unsigned i = 0; i < strangers; i++)
		(void)fixture_extend(f, 3, "k", "stranger", LONG_MS);
	fixture_run_ms(f, STRANGERS_MS);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "before", "holder")), OUT_OK);
	assert_true(renew(f, 2, OP_EXTEND, LONG_MS));
	fixture_let_go(f);
	fixture_run_ms(f, left_ms + 100);
	fixture_crash(f, 1);
	assert_true(renew(f, 2, OP_EXTEND, LONG_MS));
	fixture_free(f);
}

/* Danger: the verification would come after T_promise, and the copy runs out before. With two
 * strangers an earlier verification is still open, and has the timer. */
static void copy_near_its_end_is_verified_in_time(void **state)
{
	(void)state;
	for (unsigned strangers = 0; strangers <= 2; strangers++)
		for (unsigned left_ms = 150; left_ms < 2000; left_ms += 131)
			outlives_a_late_refusal(left_ms, strangers);
}

/* The same, but master 3 has only a promise until the late write: no CONFIRM reaches it. Danger:
 * the timer of a promise stands at its end, and stays there. */
static void promise_near_its_end_is_verified_in_time(void **state)
{
	(void)state;
	enum { LEASE_MS = 9900, LEFT_MS = 700 };
	for (unsigned phase_ms = 0; phase_ms < 64; phase_ms += 7) { /* of the wheel */
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_move_apart(f, 10);
		fixture_run_ms(f, phase_ms);
		fixture_lose(f, 1, 3, MSG_CONFIRM);
		fixture_delay(f, 1, 3, MSG_ACCEPT);
		(void)fixture_lock(f, 1, "k", "before", LEASE_MS);
		fixture_run_ms(f, LEASE_MS - LEFT_MS);
		assert_int_equal(fixture_stats(f, 3).promises, 1);
		assert_int_equal(
			fixture_await(f, fixture_update(f, 1, "k", "before", "holder")), OUT_OK);
		assert_true(renew(f, 2, OP_EXTEND, LONG_MS));
		fixture_let_go(f);
		fixture_run_ms(f, LEFT_MS + 100);
		fixture_crash(f, 1);
		assert_true(renew(f, 2, OP_EXTEND, LONG_MS));
		fixture_free(f);
	}
}

enum { CROWD = 2000 }; /* a thread has 1,024 probes */

static void room_for_a_crowd(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	cfg->max_ops = cfg->max_leases = 2 * CROWD;
}

/* Ask node @id the same about each key of the crowd, within 20 ms. All must succeed. */
static void ask_for_crowd(struct fixture *f, unsigned id, struct op_request request)
{
	char key[FIXTURE_KEY_BYTES];
	f->n_results = 0;
	for (unsigned i = 0; i < CROWD; i++) {
		(void)snprintf(key, sizeof key, "k%u", i);
		request.key = bytes_str(key);
		(void)fixture_op(f, id, request);
		if (i % (CROWD / 20) == 0)
			fixture_run_ms(f, 1);
	}
	fixture_run_ms(f, 80);
	assert_int_equal(f->n_results, CROWD);
	for (unsigned i = 0; i < CROWD; i++)
		assert_int_equal(f->results[i].r.outcome, OUT_OK);
}

/* Danger: a copy that finds no probe at its last look would try again only after its end. */
static void crowd_near_its_end_is_verified_in_time(void **state)
{
	(void)state;
	enum { LEFT_MS = 1500 };
	struct bytes before = bytes_str("before"), holder = bytes_str("holder");
	struct op_request extend = {
		.kind = OP_EXTEND, .value = holder, .ttl_ms = LONG_MS, .has_ttl = true};
	struct fixture *f = fixture_new(3, room_for_a_crowd);
	fixture_move_apart(f, 10);
	ask_for_crowd(f, 1,
		(struct op_request){
			.kind = OP_LOCK, .value = before, .ttl_ms = LONG_MS, .has_ttl = true});
	fixture_run_ms(f, LONG_MS - LEFT_MS);
	fixture_delay(f, 1, 3, MSG_ACCEPT);
	ask_for_crowd(
		f, 1, (struct op_request){.kind = OP_UPDATE, .value = before, .new_value = holder});
	ask_for_crowd(f, 2, extend);
	fixture_let_go(f);
	fixture_run_ms(f, LEFT_MS);
	fixture_crash(f, 1);
	ask_for_crowd(f, 2, extend);
	fixture_free(f);
}

/* A verification is due at master 3 while the masters change. The reports come before a renewal
 * that master 3 misses. Danger: the verification is put off by T_att, beyond the end of the copy.
 */
static void verification_outlasts_a_change_of_the_masters(void **state)
{
	(void)state;
	enum { PROMISE_MS = 2000, LEFT_MS = 700, MOMENT_MS = 100, COMPARED_MS = 300 };
	struct fixture *f = fixture_new(4, fixture_one_slot);
	struct engine_members members = fixture_members(f, 1);
	fixture_lock_ok(f, 1, "k", "holder", LONG_MS);
	fixture_run_ms(f, LONG_MS - LEFT_MS - PROMISE_MS);
	(void)fixture_extend(f, 1, "k", "stranger", LONG_MS);
	fixture_run_ms(f, PROMISE_MS - MOMENT_MS);
	fixture_delay(f, 3, 0, MSG_SYNC);
	members = fixture_next(&members, 0, 4);
	fixture_config_all(f, &members);
	fixture_run_ms(f, MOMENT_MS + MOMENT_MS);
	assert_int_equal(fixture_stats(f, 3).slots_voting, 0);
	fixture_let_go(f);
	fixture_until_in_sync(f, &members);
	fixture_run_ms(f, COMPARED_MS);
	fixture_lose(f, 1, 3, MSG_EXTEND);
	assert_true(renew(f, 1, OP_EXTEND, LONG_MS));
	fixture_let_go(f);
	fixture_run_ms(f, LEFT_MS);
	fixture_crash(f, 1);
	assert_true(renew(f, 2, OP_EXTEND, LONG_MS));
	fixture_free(f);
}

static void late_write_ends_no_verification(void **state)
{
	(void)state;
	outlives_an_overtaken_write(fixture_new(3, fixture_one_slot));
}

static void writes_put_off_no_verification(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	overtake_a_write(f);
	for (unsigned ms = 0; ms < LONG_MS / 2; ms += 100) {
		assert_true(fixture_is_ok(f, fixture_update(f, 1, "k", "holder", "holder")));
		fixture_run_ms(f, 100);
	}
	uint64_t left_ns = fixture_reply(f, fixture_read(f, 3, "k", false))->remaining_ns;
	assert_true(left_ns / 1000000 > LONG_MS);
	fixture_free(f);
}

/* The late write comes with SHORTEN, and its lease is too short for a last look. */
static void renewal_puts_off_no_verification(void **state)
{
	(void)state;
	enum { BRIEF_MS = 100 };
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "before", BRIEF_MS);
	for (unsigned ms = 0; ms < SHORT_MS; ms += BRIEF_MS / 2) {
		assert_true(fixture_is_ok(f, fixture_extend(f, 2, "k", "before", BRIEF_MS)));
		fixture_run_ms(f, BRIEF_MS / 2);
	}
	fixture_delay(f, 1, 3, MSG_ACCEPT);
	assert_true(renew_from(f, 1, OP_UPDATE, "before", BRIEF_MS));
	assert_true(renew(f, 2, OP_EXTEND, LONG_MS));
	fixture_run_ms(f, BRIEF_MS / 10);
	fixture_let_go(f);
	f->way_ms[3][1] = f->way_ms[3][2] = 10;
	fixture_run_ms(f, BRIEF_MS + BRIEF_MS / 2);
	fixture_crash(f, 1);
	assert_true(renew(f, 2, OP_EXTEND, LONG_MS));
	fixture_free(f);
}

static void promise_keeps_a_reason_to_verify(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_delay(f, 1, 3, MSG_CONFIRM);
	outlives_an_overtaken_write(f);
}

/* Master 3 alone has promised a stranger's ballot, and so it refuses sticky writes. */
static void copy_with_a_higher_promise_does_not_run_out(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "holder", LONG_MS);
	fixture_promise_to_rival(f, 3, "k");
	fixture_lose(f, 3, 1, MSG_READ); /* node 1 stays sticky */
	outlives_the_first_lease(f, OP_UPDATE);
}

/* The same, after a renewal at another node than the lock's: that one comes with SHORTEN. */
static void copy_that_took_a_shorten_does_not_run_out(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "holder", LONG_MS);
	fixture_run_ms(f, 1000);
	assert_true(renew(f, 1, OP_UPDATE, LONG_MS));
	fixture_run_ms(f, 100);
	fixture_promise_to_rival(f, 3, "k");
	fixture_lose(f, 3, 1, MSG_READ); /* node 1 stays sticky */
	outlives_the_first_lease(f, OP_UPDATE);
}

/* After such a renewal master 3 misses an EXTEND, and compares. */
static void copy_that_took_a_shorten_takes_over_an_extension(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "holder", LONG_MS);
	fixture_run_ms(f, 1000);
	assert_true(renew(f, 1, OP_UPDATE, LONG_MS));
	fixture_lose(f, 1, 3, MSG_EXTEND);
	assert_true(renew(f, 1, OP_EXTEND, 2 * LONG_MS));
	fixture_let_go(f);
	fixture_missed(f, 3);
	fixture_run_ms(f, LONG_MS + 1000);
	fixture_resync(f, 2);
	assert_true(renew(f, 1, OP_EXTEND, LONG_MS));
	fixture_free(f);
}

/* Master 3 gets no answer when it verifies. That of master 1 is kept, with a year remaining. */
static bool forge_answer(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	if (to != 3 || m->type != MSG_REPLY || m->req_type != MSG_READ)
		return false;
	struct msg *forged = f->lose_arg;
	if (from == 1 && m->verdict == VERDICT_LIVE) {
		*forged = *m;
		forged->value = forged->name = bytes_str("holder");
		forged->remaining_ns = UINT64_C(365) * 86400 * 1000000000;
	}
	return true;
}

/* Danger: one faulty answer makes a master refuse the key for as long as it says. */
static void verification_believes_no_lease_beyond_the_longest(void **state)
{
	(void)state;
	struct msg forged = {};
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "holder", LONG_MS);
	f->lose = forge_answer;
	f->lose_arg = &forged;
	(void)fixture_extend(f, 1, "k", "stranger", LONG_MS);
	fixture_run_ms(f, SHORT_MS);
	assert_int_equal(forged.verdict, VERDICT_LIVE);
	f->lose = NULL;
	fixture_msg(f, 1, 3, forged);
	fixture_run_ms(f, LONG_MS);
	assert_int_equal(fixture_stats(f, 3).leases, 0);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(writes_repair_the_winner_of_a_race),
		cmocka_unit_test(writes_repair_a_missed_lock),
		cmocka_unit_test(writes_repair_a_key_in_doubt),
		cmocka_unit_test(writes_clear_away_the_lock_before),
		cmocka_unit_test(extend_by_value_keeps_no_loser_alive),
		cmocka_unit_test(loser_that_is_ruled_out_makes_room_for_the_winner),
		cmocka_unit_test(extend_by_token_keeps_no_loser_alive),
		cmocka_unit_test(copy_that_missed_a_write_does_not_run_out),
		cmocka_unit_test(copy_near_its_end_is_verified_in_time),
		cmocka_unit_test(promise_near_its_end_is_verified_in_time),
		cmocka_unit_test(crowd_near_its_end_is_verified_in_time),
		cmocka_unit_test(verification_outlasts_a_change_of_the_masters),
		cmocka_unit_test(late_write_ends_no_verification),
		cmocka_unit_test(writes_put_off_no_verification),
		cmocka_unit_test(renewal_puts_off_no_verification),
		cmocka_unit_test(promise_keeps_a_reason_to_verify),
		cmocka_unit_test(copy_with_a_higher_promise_does_not_run_out),
		cmocka_unit_test(copy_that_took_a_shorten_does_not_run_out),
		cmocka_unit_test(copy_that_took_a_shorten_takes_over_an_extension),
		cmocka_unit_test(verification_believes_no_lease_beyond_the_longest),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
