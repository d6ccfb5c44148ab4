/* The histograms of a shard, and what TIMES makes of them. */
#include "client_world.h"

static void test_times_buckets(void **state)
{
	(void)state;
	struct times t = {};
	const uint64_t ns[] = {0, 1, 2, 3, 4, 1023, 1024, UINT64_MAX};
	const unsigned bucket[] = {0, 0, 1, 1, 2, 9, 10, TIME_BUCKETS - 1};
	for (size_t i = 0; i < sizeof ns / sizeof ns[0]; i++) {
		uint64_t before = t.buckets[TIME_WAIT][bucket[i]];
		times_add(&t, TIME_WAIT, ns[i]);
		assert_int_equal(t.buckets[TIME_WAIT][bucket[i]], before + 1);
	}
}

/* Which command is counted as what, on both threads of the node. */
static void test_times_command(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	w.next = granted;
	w.next.elapsed_ns = 7;
	w.next.held_ns = 2048;
	for (unsigned thread = 0; thread < THREADS; thread++) {
		const char *key = key_of(thread, "k");
		say(x, with("LOCK $ v 1000", key));
		say(x, with("LOCK $ v 1000 WAIT 5", key));
		say(x, with("RELEASE $ v", key));
		say(x, with("EXTEND $ v 1000", key));
		turns(3);
	}
	w.next.outcome = OUT_HELD;
	say(x, "LOCK other v 1000");
	turns(3);
	forget(x);
	say(x, "TIMES");
	turns(3);
	expect(x, "*6\r\n"
		  "$5\r\ngrant\r\n*6\r\n$5\r\ncount\r\n:2\r\n$6\r\nsum-us\r\n:0\r\n"
		  "$7\r\nbuckets\r\n*3\r\n:0\r\n:0\r\n:2\r\n"
		  "$4\r\nwait\r\n*6\r\n$5\r\ncount\r\n:2\r\n$6\r\nsum-us\r\n:0\r\n"
		  "$7\r\nbuckets\r\n*3\r\n:0\r\n:0\r\n:2\r\n"
		  "$4\r\nhold\r\n*6\r\n$5\r\ncount\r\n:2\r\n$6\r\nsum-us\r\n:4\r\n"
		  "$7\r\nbuckets\r\n*12\r\n:0\r\n:0\r\n:0\r\n:0\r\n:0\r\n:0\r\n:0\r\n:0\r\n:0\r\n"
		  ":0\r\n:0\r\n:2\r\n");
}

/* Danger: the sum falls to zero after some days, while the count goes on. */
static void test_times_sum_outlasts_64_bits_of_nanoseconds(void **state)
{
	struct wire *x = dial(0);
	for (unsigned i = 0; i < 4; i++)
		times_add(&w.sh[i % 2].times, TIME_HOLD, UINT64_C(10000000000000000000));
	say(x, "TIMES");
	turns(3);
	expect_has(x, "count\r\n:4\r\n$6\r\nsum-us\r\n:40000000000000000\r\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_times_buckets),
		cmocka_unit_test_setup_teardown(test_times_command, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(test_times_sum_outlasts_64_bits_of_nanoseconds,
			world_setup, world_teardown),
	};
	return cmocka_run_group_tests_name("times", tests, NULL, NULL);
}
