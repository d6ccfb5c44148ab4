/* A master that compares takes over a later end (protocol.md 2.8). Dangers: the lease of a dead
 * holder does not age while reports are under way; the copy of a living one ends too early. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, LEASE_MS = 3000, LONG_MS = 10000, NS_IN_MS = 1000000 };

/* Masters 1 and 2 compare in turns, each just after the other has had its report. A peer with many
 * threads has as many links, and each one that breaks begins a comparison. */
static void lease_of_a_dead_holder_ends(void **state)
{
	(void)state;
	for (unsigned way_ms = 80; way_ms <= 320; way_ms *= 2) {
		struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
		fixture_move_apart(f, way_ms);
		assert_int_equal(
			fixture_await(f, fixture_lock(f, 1, "k", "dead", LEASE_MS)), OUT_OK);
		for (unsigned ms = 0; ms < LEASE_MS; ms++) {
			if (ms % (way_ms + 1) == 0)
				fixture_missed(f, 1 + ms / (way_ms + 1) % 2);
			fixture_run_ms(f, 1);
		}
		for (unsigned id = 1; id <= MASTERS; id++)
			assert_int_equal(fixture_stats(f, id).leases, 0);
		fixture_free(f);
	}
}

static struct fixture *renewal_missed_by_3(void)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "holder", LEASE_MS);
	fixture_lose(f, 1, 3, MSG_EXTEND);
	assert_true(fixture_is_ok(f, fixture_extend(f, 1, "k", "holder", LONG_MS)));
	fixture_let_go(f);
	return f;
}

static uint64_t left_ms(struct fixture *f, unsigned id)
{
	return fixture_reply(f, fixture_read(f, id, "k", false))->remaining_ns / NS_IN_MS;
}

static void assert_3_ends_with_1(struct fixture *f)
{
	assert_in_range(left_ms(f, 3), left_ms(f, 1) - 2, left_ms(f, 1));
	fixture_free(f);
}

/* Danger: the answer to a repetition counts from the first question, which was lost. */
static void lost_question_makes_no_end_earlier(void **state)
{
	(void)state;
	struct fixture *f = renewal_missed_by_3();
	fixture_lose(f, 3, 0, MSG_SYNC);
	fixture_missed(f, 3);
	fixture_run_ms(f, 1200);
	fixture_let_go(f);
	fixture_run_ms(f, 1000);
	assert_3_ends_with_1(f);
}

/* Danger: the answer to the first question counts from its repetition. */
static void late_report_makes_no_end_later(void **state)
{
	(void)state;
	struct fixture *f = renewal_missed_by_3();
	fixture_sever(f, 2, 3); /* else master 2 would get the second question */
	f->way_ms[1][3] = 800;
	fixture_missed(f, 3);
	fixture_run_ms(f, 2000);
	assert_3_ends_with_1(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lease_of_a_dead_holder_ends),
		cmocka_unit_test(lost_question_makes_no_end_earlier),
		cmocka_unit_test(late_report_makes_no_end_later),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
