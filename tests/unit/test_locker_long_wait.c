/* A wait or a slow node has used up the validity of a grant.
 * Danger: the client calls the lock lost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fake_node.h"

static struct fake_world world;
static struct locker_lock *lock;
static struct heard heard;

static int setup(void **state)
{
	struct locker_lock_options options = {
		.key = locker_text("k"), .value = locker_text("v"), .ttl_ms = 900, .extend = true};

	heard = (struct heard){};
	world_open(&world, (struct locker_client_options){});
	return locker_lock_new(world.client, &options, &lock) == LOCKER_OK ? 0 : -1;
}

static int teardown(void **state)
{
	locker_lock_free(lock);
	world_close(&world);
	return 0;
}

/* The node takes the drift of 500 s off the lease, and nothing is left. */
static struct fake_command *extension_after_a_long_wait(void)
{
	assert_int_equal(locker_acquire_async(lock, 600000, heard_fn, &heard), LOCKER_OK);
	struct fake_command *wait = world_expect_start(&world, 0, "LOCK k v");
	world_answer(&world, wait, QUEUED("1"));
	world_settle(&world);
	world_pass(&world, 500000);
	world_answer(&world, wait, PUSH("1", GRANT("7", "499899")));
	struct fake_command *extend = world_expect_start(&world, 0, "EXTEND k v");
	assert_false(locker_lock_valid(lock));
	assert_int_equal(heard.calls, 0);
	return extend;
}

static void test_lock_is_not_lost_by_a_long_wait(void **state)
{
	world_answer(&world, extension_after_a_long_wait(), GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_int_equal(locker_lock_token(lock), 7);
	assert_int_equal(locker_lock_remaining_ms(lock), 899);
}

static void test_lock_keeps_its_least_time_after_a_long_wait(void **state)
{
	locker_lock_hold_at_least(lock, 1000);
	assert_string_equal(extension_after_a_long_wait()->text, "EXTEND k v 1000 TOKEN 7");
}

static void test_lock_that_has_ended_in_a_long_wait(void **state)
{
	world_answer(&world, extension_after_a_long_wait(), "-NOTFOUND x\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_LOST);
	assert_false(locker_lock_valid(lock));
}

static void test_lock_freed_after_a_long_wait_is_given_back(void **state)
{
	struct fake_command *extend = extension_after_a_long_wait();
	locker_lock_free(lock);
	lock = NULL;
	world_answer(&world, extend, GRANT("7", "899"));
	world_expect(&world, 0, "RELEASE k v TOKEN 7");
}

/* The node counts the wait from when it has read the LOCK. */
static void grant_after_a_hang(int hang_ms)
{
	assert_int_equal(locker_acquire_async(lock, 5000, heard_fn, &heard), LOCKER_OK);
	struct fake_command *wait = world_expect_start(&world, 0, "LOCK k v");
	world_pass(&world, hang_ms);
	world_answer(&world, wait, GRANT("7", "899"));
}

static void test_lock_from_a_node_that_hung_does_not_end_at_once(void **state)
{
	grant_after_a_hang(890);
	struct fake_command *extend = world_expect_start(&world, 0, "EXTEND k v");
	world_pass(&world, 50);
	assert_false(locker_lock_valid(lock));
	world_answer(&world, extend, GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	world_settle(&world);
	assert_int_equal(locker_lock_remaining_ms(lock), 849);
}

static void grant_without_a_wait(int hang_ms)
{
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	struct fake_command *ask = world_expect_start(&world, 0, "LOCK k v");
	world_pass(&world, hang_ms);
	world_answer(&world, ask, GRANT("7", "899"));
}

/* Danger: the caller begins its work, and has lost the lock before its extension is answered. */
static void test_lock_without_a_wait_does_not_end_at_once(void **state)
{
	grant_without_a_wait(890);
	struct fake_command *extend = world_expect_start(&world, 0, "EXTEND k v");
	world_pass(&world, 50);
	assert_int_equal(heard.calls, 0);
	world_answer(&world, extend, GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_int_equal(locker_lock_remaining_ms(lock), 849);
}

/* Danger: the key stays shut for longer than its holder has asked. */
static void test_lock_without_a_wait_is_extended_only_on_request(void **state)
{
	struct locker_lock_options options = {
		.key = locker_text("k"), .value = locker_text("v"), .ttl_ms = 900};

	locker_lock_free(lock);
	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	grant_without_a_wait(890);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_int_equal(locker_lock_remaining_ms(lock), 9);
	world_expect_nothing(&world);
}

static void test_lock_with_half_of_its_lease_is_reported_at_once(void **state)
{
	grant_after_a_hang(450);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_int_equal(locker_lock_remaining_ms(lock), 449);
}

static void test_lock_that_nobody_was_told_of_has_no_least_time(void **state)
{
	locker_lock_hold_at_least(lock, 900);
	grant_after_a_hang(800);
	struct fake_command *extend = world_expect_start(&world, 0, "EXTEND k v");
	locker_lock_free(lock);
	lock = NULL;
	world_answer(&world, extend, GRANT("7", "899"));
	world_expect(&world, 0, "RELEASE k v TOKEN 7");
}

static void test_lock_is_not_worn_for_its_long_least_time(void **state)
{
	locker_lock_hold_at_least(lock, 3000);
	grant_after_a_hang(100);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_lock_is_not_lost_by_a_long_wait),
		TEST(test_lock_keeps_its_least_time_after_a_long_wait),
		TEST(test_lock_that_has_ended_in_a_long_wait),
		TEST(test_lock_freed_after_a_long_wait_is_given_back),
		TEST(test_lock_from_a_node_that_hung_does_not_end_at_once),
		TEST(test_lock_without_a_wait_does_not_end_at_once),
		TEST(test_lock_without_a_wait_is_extended_only_on_request),
		TEST(test_lock_with_half_of_its_lease_is_reported_at_once),
		TEST(test_lock_that_nobody_was_told_of_has_no_least_time),
		TEST(test_lock_is_not_worn_for_its_long_least_time),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
