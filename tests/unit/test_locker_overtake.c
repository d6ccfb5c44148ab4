/* The extensions of four locks share a connection, and the first is slow. Dangers: the other locks
 * are lost behind it; a lock takes the answer of another for its own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fake_node.h"

#define PUSHED(distance, reply) ">3\r\n$5\r\nreply\r\n:" distance "\r\n" reply

enum { LOCKS = 4, TTL_MS = 3000 };

static struct fake_world world;
static struct locker_lock *locks[LOCKS];
static struct heard heard[LOCKS];
static const struct fake_command *last;

static void pass(int64_t ms)
{
	world_pass(&world, ms);
	world_settle(&world);
}

static void say(const char *raw)
{
	world_answer(&world, last, raw);
	world_settle(&world);
}

static void extend(size_t i)
{
	heard[i].calls = 0;
	assert_int_equal(locker_extend_async(locks[i], TTL_MS, heard_fn, &heard[i]), LOCKER_OK);
	last = world_expect_start(&world, 0, "EXTEND");
}

static void extend_all(void)
{
	for (size_t i = 0; i < LOCKS; i++)
		extend(i);
}

static void ask_to_overtake(void)
{
	extend_all();
	pass(OVERTAKE_MS - 1);
	world_expect_nothing(&world);
	pass(1);
	assert_int_equal(world_expect(&world, 0, "OVERTAKE")->fd, last->fd);
}

static int setup(void **state)
{
	world_open(&world, (struct locker_client_options){});
	for (size_t i = 0; i < LOCKS; i++) {
		const struct locker_lock_options options = {
			.key = {.data = &"abcd"[i], .bytes = 1}, .ttl_ms = TTL_MS};

		assert_int_equal(locker_lock_new(world.client, &options, &locks[i]), LOCKER_OK);
		assert_int_equal(locker_acquire_async(locks[i], 0, heard_fn, &heard[i]), LOCKER_OK);
		last = world_expect_start(&world, 0, "LOCK");
		say(GRANT("7", "2999"));
	}
	for (size_t i = 0; i < WORLD_NODES; i++)
		world.nodes[i].shardinfo = "%1\r\n$8\r\novertake\r\n:1\r\n";
	return 0;
}

static int teardown(void **state)
{
	for (size_t i = 0; i < LOCKS; i++)
		locker_lock_free(locks[i]);
	world_close(&world);
	return 0;
}

static void assert_each_has_its_answer(void)
{
	for (size_t i = 0; i < LOCKS; i++) {
		assert_int_equal(heard[i].calls, 1);
		assert_int_equal(heard[i].reply.valid_ms, 2990 + i);
	}
}

static void others_are_extended_beside_a_slow_key(void **state)
{
	ask_to_overtake();
	say(PUSHED("3", GRANT("7", "2993")) PUSHED("1", GRANT("7", "2991")));
	say(PUSHED("4", "+OK\r\n") PUSHED("2", GRANT("7", "2992")));
	assert_int_equal(heard[0].calls, 0);
	assert_int_equal(heard[3].calls, 1);
	say(GRANT("7", "2990"));
	assert_each_has_its_answer();
}

static void distance_counts_from_the_first_unanswered_request(void **state)
{
	ask_to_overtake();
	say(PUSHED("1", GRANT("7", "2991")) GRANT("7", "2990"));
	say(PUSHED("1", GRANT("7", "2993")) GRANT("7", "2992") "+OK\r\n");
	assert_each_has_its_answer();
}

static void asks_once_for_each_hold_up(void **state)
{
	ask_to_overtake();
	pass(OVERTAKE_MS);
	world_expect_nothing(&world);
	for (size_t i = 0; i < LOCKS; i++)
		say(GRANT("7", "2999"));
	say("-ERR unknown command 'OVERTAKE'\r\n");
	ask_to_overtake();
}

static void second_answer_to_one_request_ends_the_connection(void **state)
{
	ask_to_overtake();
	say(PUSHED("1", GRANT("7", "2991")) PUSHED("1", GRANT("7", "2991")));
	assert_int_equal(heard[2].calls, 0);
	world_expect_start(&world, 1, "EXTEND a");
	world_expect_start(&world, 1, "EXTEND c");
	world_expect_start(&world, 1, "EXTEND d");
	world_expect_nothing(&world);
}

static void older_node_is_not_asked(void **state)
{
	world.nodes[0].shardinfo = NULL;
	extend_all();
	pass(OVERTAKE_MS);
	world_expect_nothing(&world);
}

/* The release of the first lock stays unanswered, and the node serves a later extension. */
static void serve_beside_a_slow_release(const char *answer)
{
	assert_int_equal(locker_release_async(locks[0], heard_fn, &heard[0]), LOCKER_OK);
	world_expect_start(&world, 0, "RELEASE a");
	pass(500);
	extend(1);
	pass(OVERTAKE_MS);
	world_expect(&world, 0, "OVERTAKE");
	say(PUSHED("2", "+OK\r\n"));
	say(answer);
}

/* Danger: all locks go on at the next node, and that is the one that hangs. */
static void slow_key_does_not_drive_the_others_from_a_good_node(void **state)
{
	serve_beside_a_slow_release(PUSHED("1", GRANT("7", "2999")));
	pass(TTL_MS / 4 - OVERTAKE_MS - 1);
	world_expect_nothing(&world);
	pass(1);
	world_expect_start(&world, 1, "RELEASE a");
}

static void answer_without_a_quorum_does_not_speak_for_the_node(void **state)
{
	serve_beside_a_slow_release(PUSHED("1", "-LIMIT x\r\n"));
	pass(TTL_MS / 4 - OVERTAKE_MS - 500);
	world_expect_start(&world, 1, "RELEASE a");
}

/* The patience for an automatic extension ends, and the node has served a later one. */
static void serve_beside_a_slow_extension(void)
{
	const struct locker_lock_options options = {
		.key = locker_text("a"), .ttl_ms = TTL_MS, .extend = true};

	locker_lock_free(locks[0]);
	last = world_expect_start(&world, 0, "RELEASE a");
	say("-NOTFOUND x\r\n");
	assert_int_equal(locker_lock_new(world.client, &options, &locks[0]), LOCKER_OK);
	assert_int_equal(locker_acquire_async(locks[0], 0, heard_fn, &heard[0]), LOCKER_OK);
	last = world_expect_start(&world, 0, "LOCK a");
	say(GRANT("8", "2999"));
	pass(TTL_MS / 3);
	world_expect_start(&world, 0, "EXTEND a");
	pass(500);
	extend(1);
	pass(OVERTAKE_MS);
	world_expect(&world, 0, "OVERTAKE");
	say(PUSHED("2", "+OK\r\n") PUSHED("1", GRANT("7", "2999")));
	pass(TTL_MS / 4 - OVERTAKE_MS - 500);
}

/* Danger: one thread of a node hangs, the others speak for the node, and its locks run out. */
static void late_extension_goes_to_the_next_node_too(void **state)
{
	serve_beside_a_slow_extension();
	const struct fake_command *copy = world_expect_start(&world, 1, "EXTEND a");
	extend(2); /* still at the first node */
	last = copy;
	say(GRANT("8", "2999"));
	assert_int_equal(locker_lock_remaining_ms(locks[0]), 2999);
}

/* Danger: a program of the first release matches its callbacks by their order. */
static void plain_commands_keep_their_order(void **state)
{
	for (size_t i = 0; i < 2; i++) {
		const struct locker_command command = {.verb = LOCKER_EXTEND,
			.key = {.data = &"xy"[i], .bytes = 1},
			.value = locker_text("v"),
			.ttl_ms = TTL_MS};

		assert_int_equal(
			locker_submit(world.client, &command, heard_fn, &heard[i]), LOCKER_OK);
		world_expect_start(&world, 0, "EXTEND");
	}
	pass(OVERTAKE_MS);
	world_expect_nothing(&world);
	extend(2);
	pass(OVERTAKE_MS);
	world_expect(&world, 0, "OVERTAKE");
}

static void hedge_leads_no_other_request_to_a_node_that_hangs(void **state)
{
	const struct locker_command wait = {
		.verb = LOCKER_WAITFOR, .key = locker_text("x"), .wait_ms = 1};

	world.nodes[1].silent = true;
	serve_beside_a_slow_extension();
	assert_int_equal(locker_submit(world.client, &wait, heard_fn, &heard[3]), LOCKER_OK);
	world_expect_start(&world, 0, "WAITFOR x");
}

/* Danger: it begins anew at the same node, each time before its answer. */
static void late_extension_stays_at_the_only_node(void **state)
{
	world.client->n_nodes = 1;
	serve_beside_a_slow_extension();
	world.client->n_nodes = WORLD_NODES;
	world_expect_nothing(&world);
	say(GRANT("8", "2999"));
	assert_int_equal(locker_lock_remaining_ms(locks[0]), 2999 - TTL_MS / 4);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(others_are_extended_beside_a_slow_key),
		TEST(distance_counts_from_the_first_unanswered_request),
		TEST(asks_once_for_each_hold_up),
		TEST(second_answer_to_one_request_ends_the_connection),
		TEST(older_node_is_not_asked),
		TEST(slow_key_does_not_drive_the_others_from_a_good_node),
		TEST(answer_without_a_quorum_does_not_speak_for_the_node),
		TEST(late_extension_goes_to_the_next_node_too),
		TEST(plain_commands_keep_their_order),
		TEST(hedge_leads_no_other_request_to_a_node_that_hangs),
		TEST(late_extension_stays_at_the_only_node),
	};
	return cmocka_run_group_tests_name("locker_overtake", tests, NULL, NULL);
}
