/* Two of five masters have accepted a write, and a higher ballot has overtaken it. Then two masters
 * are removed (protocol.md 2.8, Reports). Danger: the two are a majority now, their value counts as
 * written, and the later write replaces it when its master is back. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 5, AWAY = 3 };

static void split(struct fixture *f, bool cut)
{
	for (unsigned a = 1; a <= 2; a++)
		for (unsigned b = 3; b <= MASTERS; b++)
			fixture_cut(f, a, b, cut);
}

static void isolate(struct fixture *f, bool cut)
{
	for (unsigned id = 1; id <= MASTERS; id++)
		if (id != AWAY)
			fixture_cut(f, AWAY, id, cut);
}

/* Until the gate would let the next change pass. */
static void remove_master(struct fixture *f, struct engine_members *m, uint8_t id)
{
	*m = fixture_next(m, 0, id);
	fixture_config_all(f, m);
	fixture_run_ms(f, 7000);
	for (unsigned i = 0; i < m->n_masters; i++)
		assert_true(m->masters[i] == AWAY ||
			    fixture_stats(f, m->masters[i]).mended_epoch == m->masters_epoch);
}

/* Masters 1 and 2 have v2, and master 3 the later v3. The holder extends v2 without master 3. */
static struct fixture *extended_after_two_removals(void)
{
	struct fixture *f = fixture_new_masters(MASTERS, MASTERS, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_ok(f, 1, "a", "v1", 60000);
	split(f, true);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "a", "v1", "v2")), OUT_UNKNOWN);
	fixture_lose(f, AWAY, 0, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, AWAY, "a", "v1", "v3")), OUT_UNKNOWN);
	fixture_let_go(f);
	split(f, false);
	isolate(f, true);
	remove_master(f, &m, 5);
	remove_master(f, &m, 4);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "a", "v2", 60000)), OUT_OK);
	isolate(f, false);
	fixture_until_in_sync(f, &m);
	fixture_run_ms(f, 3000);
	return f;
}

static void value_that_was_extended_stays(void **state)
{
	struct fixture *f = extended_after_two_removals();
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "a", "v2", "v4")), OUT_OK);
	fixture_free(f);
}

static void other_writer_cannot_release_it(void **state)
{
	struct fixture *f = extended_after_two_removals();
	assert_int_equal(fixture_await(f, fixture_release(f, AWAY, "a", "v3")), OUT_NOTOWNER);
	assert_int_equal(fixture_lock_at_last(f, 2, "a", "other", 10000), OUT_HELD);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(value_that_was_extended_stays),
		cmocka_unit_test(other_writer_cannot_release_it),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
