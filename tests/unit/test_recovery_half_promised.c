/* The coordinator of an attempt dies when half of an even number of masters have promised it. The
 * others are a blocking set that rules it out, before a change of the masters and after it. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static unsigned closed_ms(unsigned n, uint8_t joined, uint8_t departed, unsigned promises)
{
	struct fixture *f = fixture_new_masters(5, n, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	for (unsigned id = promises + 1; id <= n; id++)
		fixture_lose(f, 5, id, MSG_TRYLOCK);
	(void)fixture_lock(f, 5, "a", "x", 60000);
	fixture_crash(f, 5);
	fixture_let_go(f);
	if (joined != 0 || departed != 0) {
		m = fixture_next(&m, joined, departed);
		fixture_config_all(f, &m);
	}
	unsigned ms = 0;
	for (; ms < 70000; ms += 500) {
		uint64_t tag = fixture_lock(f, 1, "a", "y", 1000);
		fixture_run_ms(f, 500);
		if (fixture_is_ok(f, tag))
			break;
	}
	fixture_free(f);
	return ms;
}

static void change(void **state)
{
	(void)state;
	printf("4 masters, no change: %u ms\n", closed_ms(4, 0, 0, 2));
	printf("2 masters, no change: %u ms\n", closed_ms(2, 0, 0, 1));
	unsigned three = closed_ms(4, 0, 4, 2), also = closed_ms(4, 0, 1, 2),
		 grown = closed_ms(2, 3, 0, 1), alone = closed_ms(2, 0, 2, 1),
		 alone2 = closed_ms(2, 0, 1, 1);
	printf("4 to 3 (4 leaves): %u ms, (1 leaves): %u ms, 2 to 3: %u ms, 2 to 1: %u ms (%u)\n",
		three, also, grown, alone, alone2);
	assert_true(three <= 5000 && also <= 5000 && grown <= 5000 && alone <= 5000);
}

/* Master 4 hangs, and its report could rule the promise out. Danger: no key of the slot can be
 * locked or extended for 4 T_att. */
static void promise_stops_a_slot_for_less_time_than_a_lock(void **)
{
	struct fixture *f = fixture_new_masters(5, 4, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_lose(f, 5, 3, MSG_TRYLOCK);
	fixture_lose(f, 5, 4, MSG_TRYLOCK);
	(void)fixture_lock(f, 5, "a", "x", 60000);
	fixture_crash(f, 5);
	fixture_let_go(f);
	fixture_pause(f, 4, true);
	m = fixture_next(&m, 0, 4);
	for (unsigned id = 1; id <= 3; id++)
		fixture_config(f, id, &m);
	fixture_run_ms(f, 2500);
	fixture_lock_ok(f, 1, "other", "y", 1000);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(change),
		cmocka_unit_test(promise_stops_a_slot_for_less_time_than_a_lock),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
