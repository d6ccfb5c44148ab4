/* When TLS handshakes give way to other threads (node/door_priority.h). */
#include "node/door_priority.h"

#include "io/io.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/resource.h>

#include <cmocka.h>

#define MS       UINT64_C(1000000)
#define DAY_NS   (86400000 * MS)
#define BURST_NS (DOOR_BURST_MS * MS)

static void steady_trickle_is_no_crowd(void **state)
{
	(void)state;
	struct door_load load = {};
	for (unsigned i = 0; i < 10 * DOOR_BURST_MS; i++)
		door_load_add(&load, MS, DOOR_SHARE * MS);
	assert_false(load.crowded);
}

static void quiet_day_allows_one_burst(void **state)
{
	(void)state;
	struct door_load load = {};
	door_load_add(&load, 0, DAY_NS);
	door_load_add(&load, BURST_NS - MS, 0);
	assert_false(load.crowded);
	door_load_add(&load, MS, 0);
	assert_true(load.crowded);
}

static void expected_crowd_gives_way_only_after_its_time(void **state)
{
	(void)state;
	struct door_load load = {.expect_ns = DOOR_EXPECT_MS * MS};
	door_load_add(&load, 10 * BURST_NS, (DOOR_EXPECT_MS - 1) * MS);
	assert_false(load.crowded);
	door_load_add(&load, 0, MS);
	door_load_add(&load, BURST_NS, 0);
	assert_true(load.crowded);
}

static void long_flood_is_over_after_half_a_burst(void **state)
{
	(void)state;
	struct door_load load = {};
	door_load_add(&load, DAY_NS, DAY_NS);
	door_load_add(&load, 0, DOOR_SHARE * BURST_NS / 2);
	assert_true(load.crowded);
	door_load_add(&load, 0, MS);
	assert_false(load.crowded);
}

enum { TURNS = 4, NAME_BYTES = 16 };

struct diary {
	unsigned turns, threads;
	char name[TURNS][NAME_BYTES];
	int nice[TURNS];
};

static struct io_thread_time time_of_test;

struct io_thread_time io_thread_time(void)
{
	return time_of_test;
}

static void count_thread(void *arg)
{
	((struct diary *)arg)->threads++;
}

/* A burst and a quiet day by turns. */
static bool note_turn(void *arg)
{
	struct diary *d = arg;
	(void)pthread_getname_np(pthread_self(), d->name[d->turns], NAME_BYTES);
	d->nice[d->turns] = getpriority(PRIO_PROCESS, 0);
	if (d->turns % 2 == 0)
		time_of_test.cpu_ns += BURST_NS;
	else
		time_of_test.at_ns += DAY_NS;
	return ++d->turns < TURNS;
}

/* Danger: after a single crowd, each later failover waits for a thread that gives way. */
static void first_thread_takes_over_when_the_crowd_is_gone(void **state)
{
	(void)state;
	struct diary d = {};
	_Atomic bool expect = false;
	int nice = getpriority(PRIO_PROCESS, 0);
	door_take_turns(&(struct door_turns){
		.enter = count_thread, .turn = note_turn, .expect = &expect, .arg = &d});
	for (unsigned i = 0; i < TURNS; i++)
		assert_string_equal(d.name[i], i % 2 == 0 ? "door" : "door-crowd");
	assert_int_equal(d.nice[2], nice);
	assert_int_equal(d.threads, 3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(steady_trickle_is_no_crowd),
		cmocka_unit_test(quiet_day_allows_one_burst),
		cmocka_unit_test(expected_crowd_gives_way_only_after_its_time),
		cmocka_unit_test(long_flood_is_over_after_half_a_burst),
		cmocka_unit_test(first_thread_takes_over_when_the_crowd_is_gone),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
