/* The time that has passed for a holder, on clocks that the test sets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#define SEC INT64_C(1000000000)

static int64_t running_ns, slewed_ns, suspended_ns;

static int set_clock(clockid_t clock, struct timespec *ret)
{
	int64_t ns = running_ns + (clock == CLOCK_MONOTONIC_RAW ? 0 : slewed_ns) +
		     (clock == CLOCK_BOOTTIME ? suspended_ns : 0);
	*ret = (struct timespec){.tv_sec = ns / SEC, .tv_nsec = ns % SEC};
	return 0;
}

/* NOLINTNEXTLINE(readability-identifier-naming): it takes the place of the C library's function */
#define clock_gettime set_clock
#include "clock/instant.h"

/* The danger: each clock has lost time for a reason of its own, and the holder believes in a lock
 * that the masters have given to another one. */
static void slew_and_suspend_in_one_lease_both_count(void **state)
{
	(void)state;
	struct instant granted = instant_now();
	running_ns += 55 * SEC;
	slewed_ns -= 4 * SEC;
	suspended_ns += 5 * SEC;
	assert_int_equal(elapsed_ns(granted), 60 * SEC);
}

static void faster_clock_counts(void **state)
{
	(void)state;
	struct instant granted = instant_now();
	running_ns += 60 * SEC;
	slewed_ns += SEC;
	assert_int_equal(elapsed_ns(granted), 61 * SEC);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(slew_and_suspend_in_one_lease_both_count),
		cmocka_unit_test(faster_clock_counts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
