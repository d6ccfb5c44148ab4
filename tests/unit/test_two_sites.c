/* Masters 4 and 5 are near each other, and were cut off while a key changed hands. Their links come
 * back one by one. Danger: each hears the other first, and is active without the new lock. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LEASE_MS = 60000, REPAIRED_MS = 6000 };

static struct fixture *cut_off_with_an_old_lock(void)
{
	struct fixture *f = fixture_new(5, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "old", LEASE_MS);
	for (unsigned id = 1; id <= 3; id++) {
		fixture_sever(f, id, 4);
		fixture_sever(f, id, 5);
		f->way_ms[id][4] = f->way_ms[id][5] = 20;
	}
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "old")));
	fixture_lock_ok(f, 1, "k", "new", LEASE_MS);
	fixture_run_ms(f, 5000); /* no RELEASE is repeated any more */
	return f;
}

static void link_again(struct fixture *f, unsigned id, unsigned first, unsigned last)
{
	for (unsigned other = first; other <= last; other++) {
		fixture_cut(f, id, other, false);
		fixture_link(f, id, other, true);
		fixture_missed(f, id);
		fixture_missed(f, other);
	}
}

static void assert_two_may_die(struct fixture *f)
{
	fixture_run_ms(f, REPAIRED_MS);
	assert_true(fixture_is_active(f, 4) && fixture_is_active(f, 5));
	fixture_crash(f, 1);
	fixture_crash(f, 2);
	assert_int_equal(fixture_await(f, fixture_extend(f, 3, "k", "new", LEASE_MS)), OUT_OK);
	fixture_free(f);
}

static void old_lock_of_the_neighbour_hides_no_later_one(void **state)
{
	struct fixture *f = cut_off_with_an_old_lock();
	link_again(f, 4, 1, 3);
	fixture_run_ms(f, REPAIRED_MS);
	fixture_assert_copy(f, 4, "k", "new");
	link_again(f, 5, 1, 3);
	assert_two_may_die(f);
}

/* Master 5 hears of the new lock long before master 4 gives the last word against the old one. */
static void verification_remembers_the_later_lock(void **state)
{
	struct fixture *f = cut_off_with_an_old_lock();
	link_again(f, 5, 1, 2);
	fixture_run_ms(f, 400);
	link_again(f, 4, 1, 3);
	fixture_run_ms(f, 100);
	link_again(f, 5, 3, 3);
	assert_two_may_die(f);
}

/* The neighbour has the later instance, but that has lost a race between equal values. */
static void extended_loser_hides_no_lock(void **state)
{
	struct fixture *f = fixture_new(5, fixture_one_slot);
	fixture_lose(f, 1, 4, MSG_TRYLOCK);
	fixture_lock_missed_by(f, 1, 5, "k", "new", LEASE_MS);
	fixture_lose(f, 2, 5, MSG_TRYLOCK);
	fixture_lose(f, 2, 4, MSG_ABORT);
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "new", LEASE_MS)), OUT_HELD);
	assert_int_equal(fixture_stats(f, 4).promises, 1);
	assert_true(fixture_is_ok(f, fixture_extend(f, 1, "k", "new", LEASE_MS)));
	for (unsigned id = 1; id <= 3; id++)
		f->way_ms[id][5] = 20;
	assert_two_may_die(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(old_lock_of_the_neighbour_hides_no_later_one),
		cmocka_unit_test(verification_remembers_the_later_lock),
		cmocka_unit_test(extended_loser_hides_no_lock),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
