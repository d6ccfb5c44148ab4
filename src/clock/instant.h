/* How much time has passed for a holder, at most (protocol.md 2.1). Any thread. */
#pragma once

#include <stdint.h>
#include <time.h>

/* A point in time on two clocks. Both go on while the machine is suspended. */
struct instant {
	int64_t boot_ns; /* NTP corrects its rate, and slews it by up to a twelfth */
	int64_t raw_ns;  /* at the rate of the hardware */
};

static inline int64_t instant_read_ns(clockid_t clock)
{
	struct timespec t;
	(void)clock_gettime(clock, &t);
	return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

/* BOOTTIME is ahead of MONOTONIC by the time in suspend. In this order a pause between two readings
 * gives a time that has come before the function returns. */
static inline struct instant instant_now(void)
{
	int64_t raw_ns = instant_read_ns(CLOCK_MONOTONIC_RAW);
	int64_t awake_ns = instant_read_ns(CLOCK_MONOTONIC);
	int64_t boot_ns = instant_read_ns(CLOCK_BOOTTIME);
	return (struct instant){.boot_ns = boot_ns, .raw_ns = raw_ns + boot_ns - awake_ns};
}

/* On the clock on which more has passed. */
static inline int64_t instant_between_ns(struct instant from, struct instant to)
{
	int64_t boot_ns = to.boot_ns - from.boot_ns, raw_ns = to.raw_ns - from.raw_ns;
	return boot_ns > raw_ns ? boot_ns : raw_ns;
}

static inline int64_t elapsed_ns(struct instant since)
{
	return instant_between_ns(since, instant_now());
}
