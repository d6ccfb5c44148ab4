/* A master verifies a copy just before its end, and takes over a later end (protocol.md 2.11).
 * Dangers: the copy of a living holder runs out; that of a dead one never does. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, LONG_MS = 10000 };

static enum outcome extend(struct fixture *f, unsigned id)
{
	return fixture_await(f, fixture_extend(f, id, "k", "holder", LONG_MS));
}

static void run_until(struct fixture *f, uint64_t begun_ns, unsigned ms)
{
	fixture_run_ms(f, ms - (f->now_ns - begun_ns) / 1000000);
}

/* The ways from 1 to 2 to 3 to 1 are slow, the ways back fast. Danger: each master takes the end of
 * the one before it, later by the way of the answer, and so round the ring for ever. */
static void polled_lease_of_a_dead_holder_ends(void **state)
{
	(void)state;
	enum { LEASE_MS = 3000, BACK_MS = 10, POLL_MS = 50, LATE_MS = 200 };
	for (unsigned slow_ms = 70; slow_ms <= 110; slow_ms += 10) {
		struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
		for (unsigned id = 1; id <= MASTERS; id++) {
			f->way_ms[id][id % MASTERS + 1] = slow_ms;
			f->way_ms[id % MASTERS + 1][id] = BACK_MS;
		}
		assert_int_equal(
			fixture_await(f, fixture_lock(f, 1, "k", "dead", LEASE_MS)), OUT_OK);
		for (unsigned ms = 0; ms < LEASE_MS + LATE_MS; ms += POLL_MS) {
			(void)fixture_extend(f, 2, "k", "stranger", LEASE_MS);
			fixture_run_ms(f, POLL_MS);
		}
		for (unsigned id = 1; id <= MASTERS; id++)
			assert_int_equal(fixture_stats(f, id).leases, 0);
		fixture_free(f);
	}
}

static uint64_t left_ns(struct fixture *f, unsigned id)
{
	return fixture_reply(f, fixture_read(f, id, "k", false))->remaining_ns;
}

/* Master 3 has missed a renewal. The wheel brings its copy up early and again at the last look, so
 * it asks twice before an answer comes. Danger: the first answer counts from the second question.
 */
static void end_counts_from_the_question_that_is_answered(void **state)
{
	(void)state;
	for (unsigned phase_ms = 0; phase_ms < 64; phase_ms += 7) { /* of the wheel */
		struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
		fixture_run_ms(f, phase_ms);
		fixture_lock_ok(f, 1, "k", "holder", LONG_MS);
		fixture_run_ms(f, LONG_MS - 1500);
		fixture_lose(f, 1, 3, MSG_EXTEND);
		assert_int_equal(extend(f, 1), OUT_OK);
		(void)fixture_extend(f, 3, "k", "stranger", LONG_MS);
		f->way_ms[1][3] = f->way_ms[2][3] = 100;
		fixture_run_ms(f, 2000);
		assert_in_range(left_ns(f, 3), left_ns(f, 1) - 2000000, left_ns(f, 1));
		fixture_free(f);
	}
}

/* Master 3 alone has the promise of node 4, which is dead. It rules that out after 4 s. Danger: a
 * reason to verify moves its timer on to the last look. */
static void stranger_puts_off_no_question_about_a_promise(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, MASTERS, fixture_one_slot);
	fixture_lose(f, 4, 1, MSG_TRYLOCK);
	fixture_lose(f, 4, 2, MSG_TRYLOCK);
	(void)fixture_lock(f, 4, "k", "dead", 6000);
	fixture_run_ms(f, 1);
	fixture_crash(f, 4);
	fixture_run_ms(f, 3900);
	assert_int_equal(fixture_stats(f, 3).promises, 1);
	(void)fixture_extend(f, 1, "k", "stranger", LONG_MS);
	fixture_run_ms(f, 600);
	assert_int_equal(fixture_stats(f, 3).promises, 0);
	fixture_crash(f, 1);
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "next", LONG_MS)), OUT_OK);
	fixture_free(f);
}

/* Master 3 grants, and dies before its CONFIRM leaves. It learns the promise back, and refuses a
 * renewal while that is young. Danger: the timer stands at the end, and stays there. */
static void learned_promise_has_a_last_look(void **state)
{
	(void)state;
	enum { LEASE_MS = 2900, REFUSAL_MS = 1700 };
	for (unsigned phase_ms = 0; phase_ms < 64; phase_ms += 7) { /* of the wheel */
		struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
		fixture_run_ms(f, phase_ms);
		uint64_t begun_ns = f->now_ns;
		fixture_lose(f, 3, 0, MSG_CONFIRM);
		fixture_lock_ok(f, 3, "k", "before", LEASE_MS);
		fixture_resync(f, 3);
		fixture_let_go(f);
		run_until(f, begun_ns, REFUSAL_MS);
		assert_int_equal(fixture_stats(f, 3).promises, 1);
		f->way_ms[3][1] = f->way_ms[3][2] = f->way_ms[2][3] = 40;
		f->way_ms[1][3] = 45; /* the EXTEND overtakes the write */
		assert_int_equal(
			fixture_await(f, fixture_update(f, 1, "k", "before", "holder")), OUT_OK);
		assert_int_equal(extend(f, 2), OUT_OK);
		run_until(f, begun_ns, LEASE_MS + 200);
		fixture_crash(f, 1);
		assert_int_equal(extend(f, 2), OUT_OK);
		fixture_free(f);
	}
}

/* Master 3 refuses an EXTEND that has overtaken a write, when its copy has about @refusal_ms left.
 * The write comes when it has @write_ms left. Master 1 dies after the time of a repair. */
static void outlives_a_refusal(unsigned refusal_ms, unsigned write_ms)
{
	enum { WAY_MS = 10, REPAIR_MS = 1400 };
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_move_apart(f, WAY_MS);
	uint64_t begun_ns = f->now_ns;
	(void)fixture_lock(f, 1, "k", "before", LONG_MS);
	fixture_run_ms(f, LONG_MS - refusal_ms - 2 * WAY_MS);
	fixture_delay(f, 1, 3, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "before", "holder")), OUT_OK);
	assert_int_equal(extend(f, 2), OUT_OK);
	run_until(f, begun_ns, WAY_MS + LONG_MS - write_ms);
	fixture_let_go(f);
	fixture_run_ms(f, write_ms + REPAIR_MS);
	fixture_crash(f, 1);
	assert_int_equal(extend(f, 2), OUT_OK);
	fixture_free(f);
}

/* The refusal comes after the last look, or the write drops its answers (protocol.md 4). Danger:
 * the copy runs out, and stays away until the next renewal. */
static void copy_that_misses_its_last_look_is_repaired(void **state)
{
	(void)state;
	for (unsigned refusal_ms = 30; refusal_ms <= 130; refusal_ms += 10)
		outlives_a_refusal(refusal_ms, 1);
	for (unsigned write_ms = 95; write_ms <= 135; write_ms += 5)
		outlives_a_refusal(700, write_ms);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(polled_lease_of_a_dead_holder_ends),
		cmocka_unit_test(end_counts_from_the_question_that_is_answered),
		cmocka_unit_test(stranger_puts_off_no_question_about_a_promise),
		cmocka_unit_test(learned_promise_has_a_last_look),
		cmocka_unit_test(copy_that_misses_its_last_look_is_repaired),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
