/* Messages of two nodes about one lock reach master 3 in the wrong order. Danger: its copy lacks
 * the last renewal, or it has none. The holder then loses the lock with the next master that dies.
 */
#include "waiter_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SHORT_MS = 5000, LONG_MS = 60000 };

static struct fixture *third_is_far_from_first(unsigned way_ms)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	set_all_ways(f, 1);
	f->way_ms[1][3] = way_ms;
	return f;
}

static void succeeds(struct fixture *f, uint64_t tag)
{
	assert_int_equal(fixture_await(f, tag), OUT_OK);
}

static void assert_second_may_die(struct fixture *f, const char *value)
{
	fixture_run_ms(f, 2 * (uint64_t)SHORT_MS);
	fixture_assert_copy(f, 3, "k", value);
	fixture_crash(f, 2);
	succeeds(f, fixture_extend(f, 1, "k", value, LONG_MS));
	fixture_free(f);
}

/* The TRYLOCK comes before the repair asks, or before its answers. */
static void extension_overtakes_the_vote(void **state)
{
	(void)state;
	for (unsigned way_ms = 10; way_ms < 400; way_ms += 290) {
		struct fixture *f = third_is_far_from_first(way_ms);
		succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
		succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
		assert_second_may_die(f, "a");
	}
}

static void lock_behind_a_release(struct fixture *f, uint32_t ttl_ms)
{
	succeeds(f, fixture_lock(f, 1, "k", "old", LONG_MS));
	fixture_run_ms(f, 1500);
	succeeds(f, fixture_release(f, 1, "k", "old"));
	succeeds(f, fixture_lock(f, 1, "k", "a", ttl_ms));
}

static void extension_meets_the_lock_before(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	lock_behind_a_release(f, SHORT_MS);
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	assert_second_may_die(f, "a");
}

static void write_meets_the_lock_before(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	lock_behind_a_release(f, LONG_MS);
	succeeds(f, fixture_update(f, 2, "k", "a", "b"));
	assert_second_may_die(f, "b");
}

/* Master 3 has promised a rival. Master 2 still has a promise when it is asked. */
static void repair_overtakes_the_confirm(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(5);
	uint64_t winner = fixture_lock(f, 1, "k", "a", LONG_MS);
	fixture_run_ms(f, 1);
	(void)fixture_lock(f, 3, "k", "rival", LONG_MS);
	fixture_delay(f, 1, 2, MSG_CONFIRM);
	succeeds(f, winner);
	fixture_run_ms(f, 400);
	fixture_let_go(f);
	assert_second_may_die(f, "a");
}

/* Master 3 looks for one write, and finds the next one, which has renewed the lease. */
static void fetched_write_brings_its_end(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(1);
	succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	succeeds(f, fixture_update(f, 1, "k", "a", "b"));
	fixture_missed(f, 3);
	fixture_run_ms(f, 50);
	struct op_request renewal = {.kind = OP_UPDATE,
		.key = bytes_str("k"),
		.value = bytes_str("b"),
		.new_value = bytes_str("c"),
		.has_ttl = true,
		.ttl_ms = LONG_MS};
	succeeds(f, fixture_op(f, 1, renewal));
	fixture_let_go(f);
	assert_second_may_die(f, "c");
}

/* Danger: each one begins a repair, and a rolling restart takes seconds longer for each master. */
static void extensions_of_strangers_hold_up_no_restart(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(1);
	succeeds(f, fixture_lock(f, 1, "k", "a", LONG_MS));
	fixture_resync(f, 3);
	for (unsigned ms = 0; ms < 500; ms += 100) {
		assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "stranger", LONG_MS)),
			OUT_NOTOWNER);
		fixture_run_ms(f, 100);
	}
	assert_true(fixture_is_active(f, 3));
	fixture_free(f);
}

static void extension_meets_the_promise_of_a_rival(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	succeeds(f, fixture_lock(f, 2, "other", "v", LONG_MS));
	struct msg rival = {.type = MSG_TRYLOCK,
		.key = bytes_str("k"),
		.uid = {engine_hlc(f->node[2].engine), 1},
		.lease_ms = LONG_MS,
		.node = 2,
		.flags = MSG_HAS_VALUE,
		.value = bytes_str("rival")};
	fixture_run_ms(f, 10);
	fixture_msg(f, 2, 3, rival);
	fixture_run_ms(f, 2);
	assert_int_equal(fixture_stats(f, 3).promises, 1);
	succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	fixture_msg(f, 2, 3, (struct msg){.type = MSG_ABORT, .key = rival.key, .uid = rival.uid});
	assert_second_may_die(f, "a");
}

/* Masters 1 and 2 say STALE. The second TRYLOCK takes the promise of the first from master 3. */
static void extension_meets_the_attempt_before(void **state)
{
	(void)state;
	enum { COORDINATOR = 4, AHEAD = 1000000 };
	struct fixture *f = fixture_new_masters(COORDINATOR, 3, fixture_one_slot);
	set_all_ways(f, 1);
	succeeds(f, fixture_lock(f, 2, "other", "v", LONG_MS));
	struct msg seal = {.type = MSG_ABORT,
		.key = bytes_str("k"),
		.uid = {engine_hlc(f->node[2].engine) + AHEAD, 1}};
	fixture_msg(f, 2, 1, seal);
	fixture_msg(f, 1, 2, seal);
	uint64_t winner = fixture_lock(f, COORDINATOR, "k", "a", SHORT_MS);
	f->way_ms[COORDINATOR][3] = 20;
	succeeds(f, winner);
	struct op_request renewal = {.kind = OP_EXTEND,
		.key = bytes_str("k"),
		.value = bytes_str("a"),
		.has_token = true,
		.token = fixture_reply(f, winner)->token,
		.has_ttl = true,
		.ttl_ms = LONG_MS};
	succeeds(f, fixture_op(f, 2, renewal));
	assert_second_may_die(f, "a");
}

/* Master 3 misses the RELEASE. A waiter's TRYLOCK, repeated after the grant, ends its copy. */
static void extension_meets_a_copy_that_the_grant_ends(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	succeeds(f, fixture_lock(f, 1, "k", "old", LONG_MS));
	fixture_run_ms(f, 1500);
	fixture_lose(f, 0, 3, MSG_RELEASE);
	succeeds(f, fixture_release(f, 1, "k", "old"));
	succeeds(f, fixture_lock_wait(f, 1, "k", "a", SHORT_MS, LONG_MS));
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	assert_second_may_die(f, "a");
}

/* The first lease ends before T_promise. */
static void late_vote_is_verified_at_once(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	succeeds(f, fixture_lock(f, 1, "k", "a", 2000));
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	fixture_run_ms(f, 2500);
	fixture_crash(f, 2);
	fixture_run_ms(f, SHORT_MS);
	succeeds(f, fixture_extend(f, 1, "k", "a", LONG_MS));
	fixture_free(f);
}

/* Danger: a repair has the next lock verified, whose release begins a repair, and so on. */
static void one_stranger_begins_no_chain_of_repairs(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(1);
	fixture_resync(f, 3);
	for (unsigned i = 0; i < 12; i++) {
		succeeds(f, fixture_lock(f, 1, "k", "a", LONG_MS));
		if (i == 1)
			(void)fixture_await(f, fixture_extend(f, 1, "k", "stranger", LONG_MS));
		fixture_run_ms(f, 80);
		succeeds(f, fixture_release(f, 1, "k", "a"));
	}
	assert_true(fixture_is_active(f, 3));
	fixture_free(f);
}

/* The last FREE that rules the copy out comes between the EXTEND and the TRYLOCK. */
static void extension_meets_a_copy_that_is_ruled_out(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	succeeds(f, fixture_lock(f, 1, "k", "old", LONG_MS));
	fixture_run_ms(f, 1500);
	fixture_lose(f, 0, 3, MSG_RELEASE);
	succeeds(f, fixture_release(f, 1, "k", "old"));
	fixture_delay_reply(f, 0, 3, MSG_READ);
	fixture_missed(f, 3);
	fixture_run_ms(f, 100);
	succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	fixture_let_go_of(f, MSG_READ);
	assert_int_equal(fixture_stats(f, 3).dissolved, 1);
	fixture_let_go(f);
	assert_second_may_die(f, "a");
}

/* A reader finds the old copy over before its timer does. */
static void extension_meets_a_copy_that_a_lookup_ends(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	succeeds(f, fixture_lock(f, 1, "k", "old", 1500));
	fixture_run_ms(f, 1502);
	succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	f->now_ns += 15 * UINT64_C(1000000);
	assert_int_equal(fixture_reply(f, fixture_read(f, 3, "k", false))->outcome, OUT_NULL);
	assert_second_may_die(f, "a");
}

/* The lock before has won a race, and master 3 does not vote on the key. */
static void extension_meets_the_repair_of_the_lock_before(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(2);
	uint64_t winner = fixture_lock(f, 1, "k", "old", SHORT_MS);
	fixture_run_ms(f, 1);
	(void)fixture_lock(f, 3, "k", "rival", SHORT_MS);
	succeeds(f, winner);
	fixture_run_ms(f, 700);
	assert_int_equal(fixture_stats(f, 3).resync, 1);
	f->way_ms[1][3] = 20;
	succeeds(f, fixture_release(f, 1, "k", "old"));
	succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	assert_second_may_die(f, "a");
}

/* A stranger has begun the repair. It is due before the EXTEND has reached master 1. */
static void verification_overtakes_the_extension(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(1);
	(void)fixture_await(f, fixture_extend(f, 1, "k", "stranger", LONG_MS));
	fixture_run_ms(f, 230);
	fixture_delay(f, 1, 3, MSG_TRYLOCK);
	fixture_delay(f, 1, 3, MSG_CONFIRM);
	succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
	f->way_ms[2][1] = 40;
	uint64_t renewal = fixture_extend(f, 2, "k", "a", LONG_MS);
	fixture_run_ms(f, 3);
	fixture_let_go(f);
	succeeds(f, renewal);
	assert_second_may_die(f, "a");
}

/* The EXTEND and then the TRYLOCK come while an earlier repair waits for its answers. */
static void repair_that_begins_anew_knows_the_late_vote(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	(void)fixture_await(f, fixture_extend(f, 2, "k", "stranger", LONG_MS));
	fixture_run_ms(f, 280);
	succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	fixture_run_ms(f, 30);
	fixture_let_go(f);
	assert_second_may_die(f, "a");
}

/* Master 3 learns the slot during the EXTEND, and then compares with master 1. */
static void write_overtakes_the_report_of_an_extension(void **state)
{
	(void)state;
	for (unsigned ms = 0; ms < 10; ms++) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		set_all_ways(f, 5);
		f->way_ms[2][3] = 3;
		succeeds(f, fixture_lock(f, 2, "k", "a", SHORT_MS));
		fixture_run_ms(f, 2000);
		fixture_resync(f, 3);
		fixture_run_ms(f, ms);
		succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
		succeeds(f, fixture_update(f, 2, "k", "a", "b"));
		assert_second_may_die(f, "b");
	}
}

/* Master 3 alone has taken the write. Danger: verifications renew that copy for ever. */
static void failed_write_runs_out(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 3, "k", "a", 2 * SHORT_MS);
	fixture_lose(f, 3, 0, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "a", "b")), OUT_UNKNOWN);
	fixture_let_go(f);
	fixture_missed(f, 3);
	for (unsigned i = 0; i < 6; i++) {
		succeeds(f, fixture_extend(f, 1, "k", "a", 2 * SHORT_MS));
		fixture_run_ms(f, 3000);
	}
	fixture_assert_copy(f, 3, "k", "a");
	fixture_free(f);
}

/* A write is faster than the sticky RELEASE. Only master 5, which repairs the key, acknowledges
 * that. */
static void refused_release_ends_no_repair(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(5, fixture_one_slot);
	fixture_lose(f, 1, 5, MSG_TRYLOCK);
	succeeds(f, fixture_lock(f, 1, "k", "a", LONG_MS));
	fixture_let_go(f);
	succeeds(f, fixture_extend(f, 1, "k", "a", LONG_MS));
	fixture_run_ms(f, 500);
	assert_int_equal(fixture_stats(f, 5).resync, 1);
	fixture_delay(f, 2, 1, 0);
	succeeds(f, fixture_update(f, 2, "k", "a", "b"));
	uint64_t release = fixture_release(f, 1, "k", "a");
	fixture_let_go(f);
	assert_int_not_equal(fixture_await(f, release), OUT_OK);
	fixture_run_ms(f, 10000);
	fixture_crash(f, 2);
	fixture_crash(f, 3);
	succeeds(f, fixture_extend(f, 4, "k", "b", LONG_MS));
	fixture_free(f);
}

/* Master 3 alone has taken the write. Danger: it takes the end of the value before. */
static void comparison_renews_no_failed_write(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 3, "k", "a", SHORT_MS);
	fixture_lose(f, 3, 0, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "a", "b")), OUT_UNKNOWN);
	fixture_let_go(f);
	succeeds(f, fixture_extend(f, 1, "k", "a", LONG_MS));
	fixture_missed(f, 3);
	for (unsigned i = 0; i < 6; i++) {
		fixture_run_ms(f, 3000);
		succeeds(f, fixture_extend(f, 1, "k", "a", LONG_MS));
	}
	fixture_crash(f, 2);
	succeeds(f, fixture_extend(f, 1, "k", "a", LONG_MS));
	fixture_free(f);
}

/* Master 3 verifies its late vote. Master 2 answers first, and has yet to get the write. */
static void write_overtakes_the_answer_to_a_verification(void **state)
{
	(void)state;
	struct fixture *f = third_is_far_from_first(20);
	f->way_ms[3][1] = 2;
	succeeds(f, fixture_lock(f, 1, "k", "a", SHORT_MS));
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	fixture_run_ms(f, 240);
	f->way_ms[1][3] = 1;
	f->way_ms[1][2] = 20;
	succeeds(f, fixture_update(f, 1, "k", "a", "b"));
	assert_second_may_die(f, "b");
}

/* The old lease is nearly over. Each write drops the answers of a verification. */
static void several_writes_overtake_the_report_of_an_extension(void **state)
{
	(void)state;
	for (unsigned ms = 0; ms < 10; ms++) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		set_all_ways(f, 5);
		f->way_ms[2][3] = 3;
		succeeds(f, fixture_lock(f, 2, "k", "a", 2 * SHORT_MS));
		fixture_run_ms(f, 7500);
		fixture_resync(f, 3);
		fixture_run_ms(f, ms);
		succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
		succeeds(f, fixture_update(f, 2, "k", "a", "b"));
		succeeds(f, fixture_update(f, 2, "k", "b", "c"));
		fixture_run_ms(f, 1300);
		assert_true(fixture_is_active(f, 3));
		fixture_crash(f, 2);
		fixture_run_ms(f, SHORT_MS);
		succeeds(f, fixture_extend(f, 1, "k", "c", LONG_MS));
		fixture_free(f);
	}
}

/* Master 3 alone has taken the write. Danger: its verification never ends, and a thousand of them
 * leave no probe for other keys. */
static void verify_failed_write(bool second_is_silent)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 3, "k", "a", LONG_MS);
	fixture_lose(f, 3, 0, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "a", "b")), OUT_UNKNOWN);
	fixture_let_go(f);
	succeeds(f, fixture_extend(f, 1, "k", "a", LONG_MS));
	if (second_is_silent)
		fixture_lose_reply(f, 2, 3, MSG_READ);
	fixture_run_ms(f, 6000);
	uint64_t messages = f->messages;
	fixture_run_ms(f, 10000);
	assert_int_equal(f->messages, messages);
	fixture_free(f);
}

static void failed_write_keeps_no_probe(void **state)
{
	(void)state;
	verify_failed_write(false);
}

static void silent_master_keeps_no_probe(void **state)
{
	(void)state;
	verify_failed_write(true);
}

/* Master 3 has refused the renewal, and master 1 misses the last write. It may fetch that. */
static void first_answer_is_of_no_use(bool fetches)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	set_all_ways(f, 2);
	f->way_ms[2][3] = 20;
	succeeds(f, fixture_lock(f, 2, "k", "a", 2 * SHORT_MS));
	fixture_run_ms(f, 1500);
	succeeds(f, fixture_update(f, 2, "k", "a", "b"));
	succeeds(f, fixture_extend(f, 1, "k", "b", LONG_MS));
	fixture_lose(f, 2, 1, MSG_ACCEPT);
	succeeds(f, fixture_update(f, 2, "k", "b", "c"));
	fixture_run_ms(f, 30);
	if (fetches)
		fixture_missed(f, 1);
	assert_second_may_die(f, "c");
}

static void older_value_ends_no_verification(void **state)
{
	(void)state;
	first_answer_is_of_no_use(false);
}

static void learned_value_ends_no_verification(void **state)
{
	(void)state;
	first_answer_is_of_no_use(true);
}

/* Master 3 has missed the renewal, and compares with master 1 alone. */
static void comparison_asks_the_master_that_has_missed_a_write(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	succeeds(f, fixture_lock(f, 2, "k", "a", SHORT_MS));
	fixture_lose(f, 2, 3, MSG_EXTEND);
	succeeds(f, fixture_extend(f, 2, "k", "a", LONG_MS));
	fixture_lose(f, 2, 1, MSG_ACCEPT);
	succeeds(f, fixture_update(f, 2, "k", "a", "b"));
	fixture_run_ms(f, 1500);
	fixture_missed(f, 3);
	assert_second_may_die(f, "b");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(extension_overtakes_the_vote),
		cmocka_unit_test(older_value_ends_no_verification),
		cmocka_unit_test(learned_value_ends_no_verification),
		cmocka_unit_test(comparison_asks_the_master_that_has_missed_a_write),
		cmocka_unit_test(several_writes_overtake_the_report_of_an_extension),
		cmocka_unit_test(failed_write_keeps_no_probe),
		cmocka_unit_test(silent_master_keeps_no_probe),
		cmocka_unit_test(write_overtakes_the_answer_to_a_verification),
		cmocka_unit_test(comparison_renews_no_failed_write),
		cmocka_unit_test(refused_release_ends_no_repair),
		cmocka_unit_test(write_overtakes_the_report_of_an_extension),
		cmocka_unit_test(failed_write_runs_out),
		cmocka_unit_test(repair_that_begins_anew_knows_the_late_vote),
		cmocka_unit_test(verification_overtakes_the_extension),
		cmocka_unit_test(extension_meets_the_repair_of_the_lock_before),
		cmocka_unit_test(extension_meets_the_promise_of_a_rival),
		cmocka_unit_test(extensions_of_strangers_hold_up_no_restart),
		cmocka_unit_test(fetched_write_brings_its_end),
		cmocka_unit_test(repair_overtakes_the_confirm),
		cmocka_unit_test(extension_meets_the_lock_before),
		cmocka_unit_test(write_meets_the_lock_before),
		cmocka_unit_test(extension_meets_the_attempt_before),
		cmocka_unit_test(extension_meets_a_copy_that_the_grant_ends),
		cmocka_unit_test(late_vote_is_verified_at_once),
		cmocka_unit_test(one_stranger_begins_no_chain_of_repairs),
		cmocka_unit_test(extension_meets_a_copy_that_is_ruled_out),
		cmocka_unit_test(extension_meets_a_copy_that_a_lookup_ends),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
