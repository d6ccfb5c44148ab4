/* A holder ends its lease earlier than before, and is told so. Then the key is free at that time:
 * no master may bring the longer lease back while all of them are there. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

enum { LEASE_MS = 30000, SHORT_MS = 4000 };

static uint64_t begin_to_shorten(struct fixture *f)
{
	return fixture_op(f, 1,
		(struct op_request){.kind = OP_EXTEND,
			.key = bytes_str("k"),
			.value = bytes_str("V"),
			.new_value = bytes_str("V"),
			.ttl_ms = SHORT_MS,
			.has_ttl = true,
			.exact = true});
}

static void shorten(struct fixture *f)
{
	assert_int_equal(fixture_outcome(f, begin_to_shorten(f)), OUT_OK);
}

static void many_slots(struct engine_config *cfg)
{
	cfg->slots = 63; /* masters 1 and 2 ask master 3 about this key */
}

static struct fixture *held(void)
{
	struct fixture *f = fixture_new_masters(3, 3, many_slots);
	fixture_lock_ok(f, 1, "k", "V", LEASE_MS);
	fixture_run_ms(f, 1000);
	return f;
}

/* A second after the shorter lease is over. */
static void is_free(struct fixture *f)
{
	fixture_run_ms(f, SHORT_MS + 1000);
	assert_int_equal(fixture_lock_at_last(f, 2, "k", "rival", 1000), OUT_OK);
	fixture_free(f);
}

/* An EXTEND of before comes late to one master. The others take the later end over when they
 * compare. */
static void test_comparison_keeps_a_lease_short(void **state)
{
	(void)state;
	struct fixture *f = held();
	fixture_delay(f, 2, 3, MSG_EXTEND);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "V", LEASE_MS)), OUT_OK);
	shorten(f);
	fixture_let_go(f);
	for (unsigned id = 1; id <= 3; id++)
		fixture_missed(f, id);
	is_free(f);
}

/* Master 3 misses the SHORTEN, and has the long end with the next write. Master 2 misses that. */
static void test_comparison_takes_no_old_end_from_a_newer_write(void **state)
{
	(void)state;
	struct fixture *f = held();
	fixture_lose(f, 1, 3, MSG_PREPARE);
	shorten(f);
	fixture_let_go(f);
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "k", "V", "W")), OUT_OK);
	fixture_let_go(f);
	fixture_missed(f, 2);
	is_free(f);
}

/* The same, where master 2 has missed the long EXTEND: the SHORTEN makes its own end later. */
static void test_comparison_takes_no_end_that_a_shorten_has_undone(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(3, 3, many_slots);
	fixture_lock_ok(f, 1, "k", "V", SHORT_MS);
	fixture_run_ms(f, 100);
	fixture_lose(f, 1, 2, MSG_EXTEND);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, "k", "V", LEASE_MS)), OUT_OK);
	fixture_lose(f, 1, 3, MSG_PREPARE);
	shorten(f);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "k", "V", "W")), OUT_OK);
	fixture_missed(f, 2);
	is_free(f);
}

/* Only master 1 shortens the lease. Its holder hears UNKNOWN, and extends the older version at the
 * other two. Master 2 restarts, and hears what it would hear after a SHORTEN that master 3 has
 * missed: a new version that ends soon, and an old one that lasts. */
static void test_recovery_keeps_the_end_of_an_older_version(void **state)
{
	(void)state;
	struct fixture *f = held();
	fixture_lose(f, 1, 0, MSG_ACCEPT);
	uint64_t tag = begin_to_shorten(f);
	fixture_run_ms(f, 1100);
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_UNKNOWN);
	fixture_lose(f, 2, 1, MSG_EXTEND);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "V", LEASE_MS)), OUT_OK);
	fixture_resync(f, 2);
	fixture_run_ms(f, SHORT_MS + 1000);
	assert_int_equal(fixture_lock_at_last(f, 2, "k", "rival", 1000), OUT_HELD);
	fixture_free(f);
}

/* One master misses the SHORTEN, and is the first to answer the queue owner. */
static void test_reminder_takes_no_old_end(void **state)
{
	(void)state;
	for (unsigned missing = 2; missing <= 3; missing++) {
		struct fixture *f = held();
		fixture_delay(f, 1, missing, MSG_PREPARE);
		shorten(f);
		fixture_let_go(f);
		assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "V", "W")), OUT_OK);
		assert_int_equal(
			fixture_await(f, fixture_extend(f, 1, "k", "W", SHORT_MS)), OUT_OK);
		f->way_ms[1][5 - missing] = f->way_ms[5 - missing][1] = 2;
		(void)fixture_lock_wait(f, 1, "k", "waiter", LEASE_MS, SHORT_MS - 1000);
		is_free(f);
	}
}

/* A stranger gives all masters a reason to verify. Master 3 then misses the SHORTEN, has the long
 * end with the next write, and is the first to answer. */
static void test_earlier_verification_takes_no_old_end(void **state)
{
	(void)state;
	struct fixture *f = held();
	assert_int_equal(fixture_await(f, fixture_extend(f, 2, "k", "X", SHORT_MS)), OUT_NOTOWNER);
	fixture_delay(f, 1, 3, MSG_PREPARE);
	shorten(f);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "V", "W")), OUT_OK);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "W", SHORT_MS)), OUT_OK);
	f->way_ms[1][2] = f->way_ms[2][1] = 2;
	is_free(f);
}

/* Master 3 keeps the long end. Danger: each comparison with it verifies all such keys, and beside a
 * master that hangs no probe is left for others. */
static void end_of_an_earlier_ballot_is_not_verified(void **state)
{
	(void)state;
	struct fixture *f = held();
	uint64_t messages[2];
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	for (unsigned shortened = 0; shortened < 2; shortened++) {
		if (shortened)
			shorten(f);
		assert_true(fixture_is_ok(f, fixture_extend(f, 1, "k", "V", SHORT_MS)));
		uint64_t before = f->messages;
		fixture_missed(f, 2);
		fixture_run_ms(f, 1000);
		messages[shortened] = f->messages - before;
	}
	assert_int_equal(messages[1], messages[0]);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_comparison_keeps_a_lease_short),
		cmocka_unit_test(end_of_an_earlier_ballot_is_not_verified),
		cmocka_unit_test(test_comparison_takes_no_old_end_from_a_newer_write),
		cmocka_unit_test(test_comparison_takes_no_end_that_a_shorten_has_undone),
		cmocka_unit_test(test_recovery_keeps_the_end_of_an_older_version),
		cmocka_unit_test(test_reminder_takes_no_old_end),
		cmocka_unit_test(test_earlier_verification_takes_no_old_end),
	};
	return cmocka_run_group_tests_name("recovery_shortened", tests, NULL, NULL);
}
