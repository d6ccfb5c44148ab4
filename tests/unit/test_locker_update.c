/* The value of a lock that is held changes, and the nodes know the lock by it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fake_node.h"

static const char unknown[] = "-UNKNOWN x\r\n", noquorum[] = "-NOQUORUM x\r\n";

static struct fake_world world;
static struct locker_lock *lock;
static struct heard heard;
static unsigned gone;

static void event_fn(
	void *context, struct locker_lock *l, enum locker_event event, enum locker_outcome reason)
{
	gone += event == LOCKER_GONE;
}

static int setup(void **state)
{
	struct locker_lock_options options = {.key = locker_text("k"),
		.value = locker_text("v"),
		.ttl_ms = 900,
		.extend = true,
		.on_event = event_fn};

	gone = 0;
	world_open(&world, (struct locker_client_options){});
	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	heard.calls = 0;
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, "LOCK k v 900"), GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	return 0;
}

static int teardown(void **state)
{
	locker_lock_free(lock);
	world_close(&world);
	return 0;
}

/* @raw: what the nodes say; two of them where the first sends on to the second. */
static void exchange(const char *text, const char *raw)
{
	struct fake_node *n = world.nodes;
	bool twice = raw == unknown || raw == noquorum;

	for (int i = 0; i <= twice; i++) {
		for (int step = 0; step < 1000 && n[0].taken == n[0].n_commands &&
				   n[1].taken == n[1].n_commands;
			step++)
			world_step(&world);
		size_t node = n[1].taken < n[1].n_commands;
		world_answer(&world, world_expect(&world, node, text), raw);
	}
	world_settle(&world);
}

static enum locker_outcome update(const char *value, const char *text, const char *raw)
{
	heard.calls = 0;
	assert_int_equal(
		locker_update_async(lock, locker_text(value), heard_fn, &heard), LOCKER_OK);
	exchange(text, raw);
	return world_await(&world, &heard);
}

static void test_update_is_what_it_is_known_by(void **state)
{
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", GRANT("7", "899")), LOCKER_OK);
	assert_int_equal(update("", "UPDATE k w  TOKEN 7", GRANT("7", "899")), LOCKER_OK);
	assert_int_equal(update("x", "UPDATE k  x TOKEN 7", GRANT("7", "899")), LOCKER_OK);
	assert_int_equal(locker_lock_token(lock), 7);
	world_pass(&world, 300);
	exchange("EXTEND k x 900 TOKEN 7", GRANT("7", "899"));
	assert_int_equal(locker_lock_remaining_ms(lock), 899);
	heard.calls = 0;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	exchange("RELEASE k x TOKEN 7", RELEASED);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	heard.calls = 0;
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	exchange("LOCK k v 900", "_\r\n");
}

static void test_update_that_did_nothing(void **state)
{
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", "-BUSY x\r\n"), LOCKER_BUSY);
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", noquorum), LOCKER_NOQUORUM);
	world_pass(&world, 300);
	exchange("EXTEND k v 900 TOKEN 7", GRANT("7", "899"));
	assert_true(locker_lock_valid(lock));
}

static void test_update_unknown_is_found_out_before_the_extension(void **state)
{
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", unknown), LOCKER_UNKNOWN);
	assert_true(locker_lock_valid(lock));
	world_expect_nothing(&world);
	world_pass(&world, 300);
	/* That it cannot be found out now says nothing of the first time. */
	exchange("UPDATE k v w TOKEN 7", noquorum);
	world_pass(&world, 75);
	exchange("UPDATE k v w TOKEN 7", GRANT("7", "500"));
	exchange("EXTEND k w 900 TOKEN 7", GRANT("7", "899"));
	assert_int_equal(locker_lock_remaining_ms(lock), 899);
	assert_int_equal(gone, 0);
}

static void test_update_of_a_lock_that_is_gone(void **state)
{
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", unknown), LOCKER_UNKNOWN);
	world_pass(&world, 300);
	exchange("UPDATE k v w TOKEN 7", "-NOTFOUND x\r\n");
	assert_int_equal(gone, 1);
	assert_false(locker_lock_valid(lock));
	heard.calls = 0;
	assert_int_equal(
		locker_update_async(lock, locker_text("x"), heard_fn, &heard), LOCKER_LOST);
	world_expect_nothing(&world);
}

static void test_update_unknown_then_another(void **state)
{
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", unknown), LOCKER_UNKNOWN);
	heard.calls = 0;
	assert_int_equal(locker_update_async(lock, locker_text("x"), heard_fn, &heard), LOCKER_OK);
	exchange("UPDATE k v w TOKEN 7", GRANT("7", "899"));
	exchange("UPDATE k w x TOKEN 7", GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_int_equal(update("y", "UPDATE k x y TOKEN 7", unknown), LOCKER_UNKNOWN);
	heard.calls = 0;
	assert_int_equal(locker_update_async(lock, locker_text("z"), heard_fn, &heard), LOCKER_OK);
	exchange("UPDATE k x y TOKEN 7", unknown);
	assert_int_equal(world_await(&world, &heard), LOCKER_UNKNOWN);
	assert_true(locker_lock_valid(lock));
}

static void test_update_unknown_then_released(void **state)
{
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", unknown), LOCKER_UNKNOWN);
	heard.calls = 0;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	assert_false(locker_lock_valid(lock));
	exchange("UPDATE k v w TOKEN 7", GRANT("7", "899"));
	exchange("RELEASE k w TOKEN 7", RELEASED);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

static void test_update_unknown_to_the_end(void **state)
{
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", unknown), LOCKER_UNKNOWN);
	heard.calls = 0;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	exchange("UPDATE k v w TOKEN 7", unknown);
	exchange("RELEASE k w TOKEN 7", "-NOTOWNER x\r\n");
	exchange("RELEASE k v TOKEN 7", RELEASED);
	assert_int_equal(world_await(&world, &heard), LOCKER_UNKNOWN);
	assert_int_equal(gone, 0);
}

static void test_update_freed_with_two_values(void **state)
{
	assert_int_equal(update("w", "UPDATE k v w TOKEN 7", unknown), LOCKER_UNKNOWN);
	locker_lock_free(lock);
	exchange("RELEASE k w TOKEN 7", "-NOTOWNER x\r\n");
	exchange("RELEASE k v TOKEN 7", RELEASED);
	world_close(&world);
	setup(NULL);
	heard.calls = 0;
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	struct fake_command *command = world_expect(&world, 0, "UPDATE k v w TOKEN 7");
	locker_lock_free(lock);
	assert_int_equal(world_await(&world, &heard), LOCKER_CLOSED);
	world_answer(&world, command, GRANT("7", "899"));
	exchange("RELEASE k w TOKEN 7", RELEASED);
	world_close(&world);
	setup(NULL);
}

static void test_update_leaves_time_to_extend(void **state)
{
	heard.calls = 0;
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	world_expect(&world, 0, "UPDATE k v w TOKEN 7");
	world_pass(&world, 225);
	world_expect(&world, 1, "UPDATE k v w TOKEN 7");
	world_pass(&world, 225);
	assert_int_equal(world_await(&world, &heard), LOCKER_UNKNOWN);
	exchange("UPDATE k v w TOKEN 7", GRANT("7", "449"));
	exchange("EXTEND k w 900 TOKEN 7", GRANT("7", "899"));
	assert_int_equal(gone, 0);
	assert_int_equal(locker_lock_remaining_ms(lock), 899);
}

/* Danger: the update has used up half of the lease there, and the extension the rest. */
static void test_update_takes_extensions_along_from_a_node_that_hangs(void **state)
{
	world_pass(&world, 300);
	exchange("EXTEND k v 900 TOKEN 7", GRANT("7", "899"));
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	world_expect(&world, 0, "UPDATE k v w TOKEN 7");
	world_pass(&world, 225);
	world_answer(&world, world_expect(&world, 1, "UPDATE k v w TOKEN 7"), GRANT("7", "600"));
	world_settle(&world);
	world_pass(&world, 100);
	world_answer(&world, world_expect(&world, 1, "EXTEND k w 900 TOKEN 7"), GRANT("7", "899"));
}

/* Danger: both go from node to node in the same order, and no extension goes out meanwhile. */
static void test_update_is_not_repeated_behind_a_slow_lock(void **state)
{
	static struct heard other;
	struct locker_command slow = {.verb = LOCKER_LOCK,
		.key = locker_text("s"),
		.value = locker_text("v"),
		.ttl_ms = 900};

	assert_int_equal(locker_submit(world.client, &slow, heard_fn, &other), LOCKER_OK);
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	world_expect(&world, 0, "LOCK s v 900");
	world_expect(&world, 0, "UPDATE k v w TOKEN 7");
	world_pass(&world, 225);
	int held_up = world_expect_start(&world, 1, "LOCK s")->fd;
	struct fake_command *again = world_expect(&world, 1, "UPDATE k v w TOKEN 7");
	assert_int_not_equal(again->fd, held_up);
	world_answer(&world, again, "-BUSY x\r\n"); /* so the next request finds out */
	world_settle(&world);
	world_pass(&world, 100);
	assert_int_not_equal(world_expect(&world, 1, "UPDATE k v w TOKEN 7")->fd, held_up);
}

static void test_update_waits_for_an_extension(void **state)
{
	world_pass(&world, 300);
	struct fake_command *extend = world_expect(&world, 0, "EXTEND k v 900 TOKEN 7");
	heard.calls = 0;
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	assert_int_equal(
		locker_update_async(lock, locker_text("x"), heard_fn, &heard), LOCKER_USAGE);
	world_expect_nothing(&world);
	world_answer(&world, extend, GRANT("7", "899"));
	exchange("UPDATE k v w TOKEN 7", GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

static void test_update_misuse(void **state)
{
	static const char large[LOCKER_VALUE_MAX_BYTES + 1];
	struct locker_bytes value = {.data = NULL, .bytes = 1};

	assert_int_equal(locker_update(lock, value, NULL), LOCKER_USAGE);
	assert_int_equal(locker_update_async(lock, locker_text("x"), NULL, NULL), LOCKER_USAGE);
	value = (struct locker_bytes){.data = large, .bytes = sizeof large};
	assert_int_equal(locker_update(lock, value, NULL), LOCKER_LIMIT);
	world_expect_nothing(&world);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_update_is_what_it_is_known_by),
		TEST(test_update_that_did_nothing),
		TEST(test_update_unknown_is_found_out_before_the_extension),
		TEST(test_update_of_a_lock_that_is_gone),
		TEST(test_update_unknown_then_another),
		TEST(test_update_unknown_then_released),
		TEST(test_update_unknown_to_the_end),
		TEST(test_update_freed_with_two_values),
		TEST(test_update_leaves_time_to_extend),
		TEST(test_update_takes_extensions_along_from_a_node_that_hangs),
		TEST(test_update_is_not_repeated_behind_a_slow_lock),
		TEST(test_update_waits_for_an_extension),
		TEST(test_update_misuse),
	};
	return cmocka_run_group_tests_name("locker_update", tests, NULL, NULL);
}
