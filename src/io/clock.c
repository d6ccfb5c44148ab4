#include "io/internal.h"

#include <stdlib.h>
#include <time.h>

#include "clock/instant.h"

enum { RATE_MAX_PPM = 900000 };

#define ANCHOR_NS     SECOND_NS
#define OFFSET_MAX_MS INT64_C(1000000000000)

/* Test-only; set by io_clock_init, the same for all threads. */
static _Atomic int64_t wall_offset_us;

static uint64_t read_clock(clockid_t id)
{
	return (uint64_t)instant_read_ns(id);
}

uint64_t clock_monotonic_ns(void)
{
	return read_clock(CLOCK_MONOTONIC);
}

struct io_thread_time io_thread_time(void)
{
	return (struct io_thread_time){read_clock(CLOCK_THREAD_CPUTIME_ID), clock_monotonic_ns()};
}

uint64_t io_wall_us(void)
{
	int64_t now = (int64_t)(read_clock(CLOCK_REALTIME) / 1000);
	now += atomic_load_explicit(&wall_offset_us, memory_order_relaxed);
	return now > 0 ? (uint64_t)now : 0;
}

/* A number from the environment within +-@max; 0 when it is missing or none. */
static int64_t number_from(const char *name, int64_t max)
{
	const char *text = getenv(name);
	if (text == NULL || *text == '\0')
		return 0;
	char *end;
	long long v = strtoll(text, &end, 10);
	return *end == '\0' && v >= -max && v <= max ? v : 0;
}

/* Bend a reading itself and not its deltas: all threads of a process agree on the result. */
static uint64_t bend(int64_t rate_ppm, uint64_t ns)
{
	if (rate_ppm == 0)
		return ns;
	int64_t millions = (int64_t)(ns / 1000000);
	int64_t rest = (int64_t)(ns % 1000000);
	return ns + (uint64_t)(millions * rate_ppm + rest * rate_ppm / 1000000);
}

/* And the time in suspend. They have to be of one moment: a message is dated on one clock, and its
 * sender waits for its end on another. */
static void read_both(struct io_clock *c, uint64_t *ret_boot, uint64_t *ret_raw)
{
	struct instant_clocks now = instant_read_all();
	c->asleep_ns = bend(c->rate_ppm, now.asleep_ns > 0 ? (uint64_t)now.asleep_ns : 0);
	*ret_boot = bend(c->rate_ppm, (uint64_t)now.boot_ns);
	*ret_raw = bend(c->rate_ppm, (uint64_t)now.raw_ns);
}

void io_clock_init(struct io_clock *c)
{
	*c = (struct io_clock){.rate_ppm = number_from("LOCKER_TEST_CLOCK_RATE_PPM", RATE_MAX_PPM)};
	atomic_store_explicit(&wall_offset_us,
		number_from("LOCKER_TEST_WALL_OFFSET_MS", OFFSET_MAX_MS) * 1000,
		memory_order_relaxed);
	read_both(c, &c->boot_anchor, &c->raw_anchor);
	c->asleep_anchor = c->asleep_ns;
	c->slow = c->fast = c->boot_anchor;
}

static void show(const struct io_clock *c)
{
	struct io_clock_view *v = c->view;
	uint32_t turn = atomic_load_explicit(&v->turn, memory_order_relaxed) + 1;
	atomic_store_explicit(&v->anchor[turn % 2].slow, c->slow, memory_order_release);
	atomic_store_explicit(&v->anchor[turn % 2].boot, c->boot_anchor, memory_order_release);
	atomic_store_explicit(&v->anchor[turn % 2].raw, c->raw_anchor, memory_order_release);
	atomic_store_explicit(&v->turn, turn, memory_order_release);
}

void io_clock_show(struct io_clock *c, struct io_clock_view *view)
{
	view->rate_ppm = c->rate_ppm;
	c->view = view;
	show(c);
}

/* Two clocks cannot be read at one instant, and min and max always take that jitter to their own
 * side. Measured from an anchor it counts once per anchor; added up per loop it would amount to
 * thousands of ppm, more than the drift bound allows (protocol.md 2.1). A new anchor is set as soon
 * as the clocks are apart. Else slow would catch up with the one that has fallen behind. */
void clock_advance(struct io_clock *c, uint64_t boot, uint64_t raw, struct clocks *ret)
{
	uint64_t by_boot = boot > c->boot_anchor ? boot - c->boot_anchor : 0;
	uint64_t by_raw = raw > c->raw_anchor ? raw - c->raw_anchor : 0;
	uint64_t least = by_boot < by_raw ? by_boot : by_raw;
	uint64_t asleep = c->asleep_ns > c->asleep_anchor ? c->asleep_ns - c->asleep_anchor : 0;
	uint64_t most = by_boot < by_raw + asleep ? by_raw + asleep : by_boot;
	ret->slow = c->slow + least;
	/* A pause between two readings looks like a suspend, once. */
	ret->fast = c->last_fast = c->fast + most > c->last_fast ? c->fast + most : c->last_fast;
	ret->mclk = boot;
	if (most >= ANCHOR_NS || most - least >= INSTANT_APART_NS) {
		c->slow = ret->slow;
		c->fast = ret->fast;
		c->boot_anchor = boot;
		c->raw_anchor = raw;
		c->asleep_anchor = c->asleep_ns;
		if (c->view != NULL)
			show(c);
	}
}

/* An anchor is written again only after the turn has changed. A reader that sees such a change
 * reads the next one. */
uint64_t io_clock_slow_ns(struct io_clock_view *v)
{
	for (;;) {
		uint32_t turn = atomic_load_explicit(&v->turn, memory_order_acquire);
		struct io_clock c = {
			.slow = atomic_load_explicit(
				&v->anchor[turn % 2].slow, memory_order_acquire),
			.boot_anchor = atomic_load_explicit(
				&v->anchor[turn % 2].boot, memory_order_acquire),
			.raw_anchor = atomic_load_explicit(
				&v->anchor[turn % 2].raw, memory_order_acquire),
		};
		if (atomic_load_explicit(&v->turn, memory_order_relaxed) != turn)
			continue;
		struct clocks now;
		clock_advance(&c, bend(v->rate_ppm, read_clock(CLOCK_BOOTTIME)),
			bend(v->rate_ppm, read_clock(CLOCK_MONOTONIC_RAW)), &now);
		return now.slow;
	}
}

void io_clock_read(struct io_clock *c, struct clocks *ret)
{
	uint64_t boot, raw;
	read_both(c, &boot, &raw);
	clock_advance(c, boot, raw, ret);
	ret->wall_us = io_wall_us();
}
