/* When TLS handshakes give way to other threads (node/door_priority.h). */
#include "node/door_priority.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MS       UINT64_C(1000000)
#define DAY_NS   (86400000 * MS)
#define BURST_NS (DOOR_BURST_MS * MS)

static void steady_trickle_is_no_crowd(void **state)
{
	(void)state;
	struct door_load load = {0};
	for (unsigned i = 0; i < 10 * DOOR_BURST_MS; i++)
		door_load_add(&load, MS, DOOR_SHARE * MS);
	assert_false(load.crowded);
}

static void quiet_day_allows_one_burst(void **state)
{
	(void)state;
	struct door_load load = {0};
	door_load_add(&load, 0, DAY_NS);
	door_load_add(&load, BURST_NS - MS, 0);
	assert_false(load.crowded);
	door_load_add(&load, MS, 0);
	assert_true(load.crowded);
}

static void long_flood_is_over_after_half_a_burst(void **state)
{
	(void)state;
	struct door_load load = {0};
	door_load_add(&load, DAY_NS, DAY_NS);
	door_load_add(&load, 0, DOOR_SHARE * BURST_NS / 2);
	assert_true(load.crowded);
	door_load_add(&load, 0, MS);
	assert_false(load.crowded);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(steady_trickle_is_no_crowd),
		cmocka_unit_test(quiet_day_allows_one_burst),
		cmocka_unit_test(long_flood_is_over_after_half_a_burst),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
