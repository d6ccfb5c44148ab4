/* locker_lock_hold_at_least(): the key stays shut for that time, and is free soon after. */
#include <stdio.h>

#include "lock_fixture.h"

static void acquire_for(int64_t at_least_ms, const char *text, const char *grant)
{
	heard.calls = 0;
	locker_lock_hold_at_least(lock, at_least_ms);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, text), grant);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

static void test_lock_held_at_least_is_left_to_its_end(void **state)
{
	acquire_for(5000, "LOCK k v 5000", GRANT("7", "4990"));
	/* The lease is long enough, but only an extension finds out that the lock was broken. */
	world_pass(&world, 300);
	world_answer(&world, world_expect(&world, 0, "EXTEND k v 900 TOKEN 7"), GRANT("7", "899"));
	world_settle(&world);
	assert_int_equal(locker_lock_remaining_ms(lock), 4690);
	world_expect_nothing(&world);
	heard.calls = 0;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_false(locker_lock_valid(lock));
	world_pass(&world, 2000);
	world_expect_nothing(&world);
	assert_int_equal(events.at_risk + events.gone, 0);

	acquire_for(5000, "LOCK k v 5000", GRANT("8", "4990"));
	locker_lock_free(lock);
	world_expect_nothing(&world);
	make_lock(true, "v");
}

/* A lease that is longer than that ends when the time is over. */
static void test_lock_held_at_least_is_shortened(void **state)
{
	char want[160], value[64] = "";

	for (int freed = 0; freed < 2; freed++) {
		remake(true, NULL);
		locker_lock_hold_at_least(lock, 300);
		heard.calls = 0;
		assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
		world_answer(&world, world_expect_start(&world, 0, "LOCK k p-"), GRANT("7", "899"));
		assert_int_equal(world_await(&world, &heard), LOCKER_OK);
		(void)locker_lock_value(lock, value, sizeof value);
		world_pass(&world, 100);
		if (freed) {
			locker_lock_free(lock);
			make_lock(true, "v");
		} else {
			heard.calls = 0;
			assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
			assert_int_equal(world_await(&world, &heard), LOCKER_OK);
		}
		(void)snprintf(want, sizeof want, "SET k %s IFEQ %s PX 200", value, value);
		world_answer(&world, world_expect(&world, 0, want), freed ? "_\r\n" : "+OK\r\n");
		world_expect_nothing(&world);
	}

	/* Others may have the same value, and the request may come late. */
	remake(true, NULL);
	locker_lock_hold_at_least(lock, 300);
	heard.calls = 0;
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k p-"), GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	heard.calls = 0;
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "UPDATE k p-"), GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	remake(true, "v");
	world_expect_nothing(&world);
	acquire_for(300, "LOCK k v 900", GRANT("8", "899"));
	heard.calls = 0;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	world_expect_nothing(&world);
}

/* Danger: the lease that was confirmed is short enough, but the one under way is not. */
static void test_lock_left_during_a_long_extension_is_shortened(void **state)
{
	remake(false, NULL);
	locker_lock_hold_at_least(lock, 900);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k p-"), GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_int_equal(locker_extend_async(lock, 60000, heard_fn, &heard), LOCKER_OK);
	struct fake_command *extend = world_expect_start(&world, 0, "EXTEND k p-");
	remake(false, "v");
	world_answer(&world, extend, GRANT("7", "59000"));
	(void)world_expect_start(&world, 0, "SET k p-");
}

/* Danger: the extension that has had no answer keeps the key for a lease beyond that time. */
static void test_lock_lost_within_its_least_time_is_shortened(void **state)
{
	remake(false, NULL);
	locker_lock_hold_at_least(lock, 1000);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k p-"), GRANT("7", "900"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	world_pass(&world, 890);
	assert_int_equal(locker_extend_async(lock, 60000, heard_fn, &heard), LOCKER_OK);
	struct fake_command *extend = world_expect_start(&world, 0, "EXTEND k p-");
	world_pass(&world, 20);
	world_settle(&world);
	assert_int_equal(events.gone, 1);
	world_answer(&world, extend, GRANT("7", "59000"));
	(void)world_expect_start(&world, 0, "SET k p-");
}

static void test_lock_held_long_enough_is_released(void **state)
{
	acquire_for(1000, "LOCK k v 1000", GRANT("7", "990"));
	world_pass(&world, 400);
	world_answer(&world, world_expect(&world, 0, "EXTEND k v 900 TOKEN 7"), GRANT("7", "899"));
	world_settle(&world);
	world_pass(&world, 590);
	struct fake_command *late = world_expect(&world, 0, "EXTEND k v 900 TOKEN 7");
	world_pass(&world, 20);
	heard.calls = 0;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, late, GRANT("7", "899"));
	world_answer(&world, world_expect(&world, 0, "RELEASE k v TOKEN 7"), RELEASED);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

static void test_lock_left_while_it_is_extended(void **state)
{
	acquire_for(1000, "LOCK k v 1000", GRANT("7", "990"));
	world_pass(&world, 400);
	struct fake_command *extend = world_expect(&world, 0, "EXTEND k v 900 TOKEN 7");
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, extend, GRANT("7", "899"));
	world_expect_nothing(&world);
	assert_false(locker_lock_valid(lock));
}

/* The answer to an extension is read when the lease is over, and the least time is not. */
static void test_lock_left_after_a_late_extension(void **state)
{
	acquire_for(1000, "LOCK k v 1000", GRANT("7", "990"));
	world_pass(&world, 400);
	world_answer(&world, world_expect(&world, 0, "EXTEND k v 900 TOKEN 7"), GRANT("7", "899"));
	world.now.boot_ns += 595 * NS_PER_MS;
	world.now.raw_ns += 595 * NS_PER_MS;
	world_expect_nothing(&world);
	assert_int_equal(events.gone, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_lock_held_at_least_is_left_to_its_end),
		TEST(test_lock_held_at_least_is_shortened),
		TEST(test_lock_left_during_a_long_extension_is_shortened),
		TEST(test_lock_lost_within_its_least_time_is_shortened),
		TEST(test_lock_held_long_enough_is_released),
		TEST(test_lock_left_while_it_is_extended),
		TEST(test_lock_left_after_a_late_extension),
	};
	return cmocka_run_group_tests_name("locker_at_least", tests, NULL, NULL);
}
