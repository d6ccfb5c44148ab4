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

enum {
	INSTANT_APART_NS = 250000, /* between the first and the last clock of a reading, at most */
	INSTANT_TRIES = 4, /* then that doubles with each try: under a tracer all are slow */
};

struct instant_clocks {
	int64_t raw_ns, boot_ns;
	int64_t asleep_ns; /* time in suspend: by so much BOOTTIME is ahead of MONOTONIC */
};

/* All of one moment: after a pause in between they are read again. */
static inline struct instant_clocks instant_read_all(void)
{
	int64_t most_ns = INSTANT_APART_NS;
	for (unsigned tries = 1;; tries++) {
		struct instant_clocks c;
		int64_t awake_ns = instant_read_ns(CLOCK_MONOTONIC);
		c.raw_ns = instant_read_ns(CLOCK_MONOTONIC_RAW);
		c.boot_ns = instant_read_ns(CLOCK_BOOTTIME);
		c.asleep_ns = c.boot_ns - awake_ns;
		/* A pause looks like a suspend. Only then a fourth call has to tell them apart. */
		if (c.asleep_ns >= 0 && c.asleep_ns < most_ns)
			return c;
		if (instant_read_ns(CLOCK_MONOTONIC) - awake_ns < most_ns)
			return c;
		if (tries >= INSTANT_TRIES)
			most_ns *= 2;
	}
}

static inline struct instant instant_now(void)
{
	struct instant_clocks c = instant_read_all();
	return (struct instant){.boot_ns = c.boot_ns, .raw_ns = c.raw_ns + c.asleep_ns};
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
