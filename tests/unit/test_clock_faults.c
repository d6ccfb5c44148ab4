/* io_clock_read() on a machine whose clocks are slewed, and whose threads are held up. The
 * simulator takes for granted what is tested here (protocol.md 2.1). */
#include <setjmp.h>
#include <stdarg.h>
#include <time.h>

#include <cmocka.h>

#include "base/prng.h"
#include "clock/instant.h"
#include "io/internal.h"

#define MS_NS    INT64_C(1000000)
#define ERROR_NS MS_NS /* the margin of L_mst */

enum { READINGS = 300, SEEDS = 100, CALLS_MAX = 6 /* of one reading */ };

static struct machine {
	int64_t raw_ns, awake_ns, asleep_ns;
	int64_t slew;     /* in twelfths */
	int64_t call_ns;  /* that each call takes */
	int64_t pause_ns; /* after call number pause_at */
	unsigned calls, pause_at;
} machine;

static void pass(int64_t ns)
{
	machine.raw_ns += ns;
	machine.awake_ns += ns + ns * machine.slew / 12;
}

/* In place of the C library's. */
int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	int64_t ns = clock_id == CLOCK_MONOTONIC_RAW ? machine.raw_ns : machine.awake_ns;
	ns += clock_id == CLOCK_BOOTTIME ? machine.asleep_ns : 0;
	*tp = (struct timespec){.tv_sec = ns / (1000 * MS_NS), .tv_nsec = ns % (1000 * MS_NS)};
	pass(++machine.calls == machine.pause_at ? machine.pause_ns : machine.call_ns);
	return 0;
}

static struct io_clock boot(int64_t call_ns)
{
	struct io_clock c;
	machine = (struct machine){.call_ns = call_ns};
	io_clock_init(&c);
	return c;
}

static struct clocks read_now(struct io_clock *c)
{
	struct clocks now;
	io_clock_read(c, &now);
	return now;
}

/* Danger: a RELEASE is dated after the pause, and the wait for its end counts from before. It
 * lands after UNKNOWN, and takes away a lock that its holder has taken up again. */
static void pause_does_not_split_a_reading(void **state)
{
	for (unsigned call = 1; call <= CALLS_MAX; call++) {
		struct io_clock c = boot(0);
		machine.pause_at = machine.calls + call;
		machine.pause_ns = 350 * MS_NS;
		struct clocks now = read_now(&c);
		assert_int_equal(now.slow, now.mclk);
		assert_int_equal(now.fast, now.mclk);
	}
}

/* Danger: a holder believes for too long. */
static void pause_under_a_slew_dates_no_request_ahead(void **state)
{
	for (unsigned call = 1; call <= CALLS_MAX; call++) {
		machine = (struct machine){.slew = 1, .pause_at = call, .pause_ns = 600 * MS_NS};
		struct instant sent = instant_now();
		assert_true(sent.raw_ns <= machine.raw_ns);
	}
}

static void reading_ends_where_each_call_is_slow(void **state)
{
	struct io_clock c = boot(MS_NS);
	machine.calls = 0;
	(void)read_now(&c);
	assert_in_range(machine.calls, 1, 40);
}

/* Danger: slow catches up with what it has lost, and a lease ends before its holder's belief. */
static void slew_that_turns_round_shortens_no_lease(void **state)
{
	struct io_clock c = boot(0);
	machine.slew = -1;
	pass(300 * MS_NS);
	uint64_t began_ns = read_now(&c).slow;
	machine.slew = 1;
	pass(300 * MS_NS);
	assert_int_equal(read_now(&c).slow - began_ns, 300 * MS_NS);
}

struct reading {
	struct clocks clocks;
	struct machine after;
};

static void check_between(const struct reading *from, const struct reading *to)
{
	int64_t slow_ns = (int64_t)(to->clocks.slow - from->clocks.slow);
	int64_t fast_ns = (int64_t)(to->clocks.fast - from->clocks.fast);
	int64_t boot_ns = (int64_t)(to->clocks.mclk - from->clocks.mclk);
	int64_t raw_ns = to->after.raw_ns - from->after.raw_ns;
	int64_t asleep_ns = to->after.asleep_ns - from->after.asleep_ns;
	assert_true(slow_ns >= 0 && fast_ns >= 0);
	assert_true(slow_ns <= raw_ns + ERROR_NS && slow_ns <= boot_ns + ERROR_NS);
	assert_true(fast_ns >= raw_ns + asleep_ns - ERROR_NS && fast_ns >= boot_ns - ERROR_NS);
}

static void slow_and_fast_bound_both_clocks_between_any_two_readings(void **state)
{
	static struct reading readings[READINGS];
	for (unsigned seed = 1; seed <= SEEDS; seed++) {
		struct io_clock c = boot(20);
		struct prng rng;
		prng_seed(&rng, seed);
		for (unsigned i = 0; i < READINGS; i++) {
			if (prng_next(&rng) % 8 == 0)
				machine.slew = (int64_t)(prng_next(&rng) % 3) - 1;
			if (prng_next(&rng) % 64 == 0)
				machine.asleep_ns += (500 * MS_NS) >> prng_next(&rng) % 16;
			pass((500 * MS_NS) >> prng_next(&rng) % 16);
			machine.pause_at = machine.calls + (unsigned)(prng_next(&rng) % 3);
			machine.pause_ns = (500 * MS_NS) >> prng_next(&rng) % 16;
			readings[i].clocks = read_now(&c);
			readings[i].after = machine;
			for (unsigned k = 0; k < i; k++)
				check_between(&readings[k], &readings[i]);
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(pause_does_not_split_a_reading),
		cmocka_unit_test(pause_under_a_slew_dates_no_request_ahead),
		cmocka_unit_test(reading_ends_where_each_call_is_slow),
		cmocka_unit_test(slew_that_turns_round_shortens_no_lease),
		cmocka_unit_test(slow_and_fast_bound_both_clocks_between_any_two_readings),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
