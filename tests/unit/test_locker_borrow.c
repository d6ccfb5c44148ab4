/* Node 0 serves the connection that took a lock, but no new one. Node 1 is full. Danger: the lock
 * is lost, or stays held, beside a connection that works. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fake_node.h"

enum { TTL_MS = 900 };

static const char too_many[] = "-ERR max number of clients reached\r\n";

static struct fake_world world;
static struct locker_lock *lock;
static struct heard heard;

static int setup(void **state)
{
	struct locker_lock_options options = {
		.key = locker_text("k"), .ttl_ms = TTL_MS, .extend = true};

	world_open(&world, (struct locker_client_options){});
	world.nodes[1].greeting = too_many;
	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	return 0;
}

static int teardown(void **state)
{
	locker_lock_free(lock);
	world_close(&world);
	return 0;
}

/* Returns the connection by which @command came. */
static int serve(const char *command, const char *answer)
{
	const struct fake_command *got = world_expect_start(&world, 0, command);

	world_answer(&world, got, answer);
	world_settle(&world);
	return got->fd;
}

static int acquire(int64_t wait_ms)
{
	assert_int_equal(locker_acquire_async(lock, wait_ms, heard_fn, &heard), LOCKER_OK);
	int fd = serve("LOCK", GRANT("7", "899"));
	assert_true(locker_lock_valid(lock));
	return fd;
}

static void pass(int64_t ms)
{
	world_pass(&world, ms);
	world_settle(&world);
}

static void release_in_a_crowd(void)
{
	world.nodes[0].crowded = true;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	pass(BORROW_MS);
}

static void extension_does_not_wait_for_a_handshake(void **state)
{
	int fd = acquire(0);
	world.nodes[0].crowded = true;
	pass(TTL_MS / 3);
	pass(BORROW_MS);
	assert_int_equal(serve("EXTEND", GRANT("7", "899")), fd);
}

static void one_connection_serves_all_at_a_node_that_takes_no_more(void **state)
{
	int fd = acquire(0);
	world.nodes[0].greeting = too_many;
	pass(TTL_MS / 3);
	assert_int_equal(serve("EXTEND", GRANT("7", "899")), fd);
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	assert_int_equal(serve("UPDATE", GRANT("7", "899")), fd);
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	assert_int_equal(serve("RELEASE", RELEASED), fd);
	assert_int_equal(acquire(0), fd);
}

static void busy_connection_is_borrowed_once_it_is_idle(void **state)
{
	struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("other")};

	int fd = acquire(0);
	assert_int_equal(locker_submit(world.client, &read, heard_fn, &heard), LOCKER_OK);
	const struct fake_command *slow = world_expect(&world, 0, "READ other");
	release_in_a_crowd();
	world_expect_nothing(&world);
	world_answer(&world, slow, "_\r\n");
	world_settle(&world);
	pass(BORROW_MS);
	assert_int_equal(serve("RELEASE", RELEASED), fd);
}

/* The release of a waiter that was freed has a connection of its own, which was begun first. */
static void extension_borrows_before_a_release_that_may_be_slow(void **state)
{
	struct locker_lock_options options = {.key = locker_text("a"), .ttl_ms = TTL_MS};
	struct locker_lock *waiter;

	(void)acquire(9000);
	pass(TTL_MS / 3 - 40);
	assert_int_equal(locker_lock_new(world.client, &options, &waiter), LOCKER_OK);
	assert_int_equal(locker_acquire_async(waiter, 9000, heard_fn, &heard), LOCKER_OK);
	const struct fake_command *asked = world_expect_start(&world, 0, "LOCK a");
	locker_lock_free(waiter);
	world.nodes[0].crowded = true;
	world_answer(&world, asked, "-UNKNOWN x\r\n");
	world_settle(&world);
	pass(40);
	pass(BORROW_MS - 40);
	(void)serve("EXTEND k", GRANT("7", "899"));
	pass(BORROW_MS);
	(void)serve("RELEASE a", RELEASED);
}

/* A balancer may lead the new connection to a better node. */
static void connection_to_a_node_without_quorum_is_not_borrowed(void **state)
{
	int fd = acquire(0);
	world.nodes[0].shardinfo = REACHES("1");
	release_in_a_crowd();
	world.nodes[0].crowded = false;
	assert_int_not_equal(serve("RELEASE", RELEASED), fd);
}

/* Danger: node 0 refuses twice, and node 1 is never asked. */
static void request_does_not_go_back_to_the_node_that_has_refused_it(void **state)
{
	(void)acquire(0);
	world.nodes[1].greeting = NULL;
	world.nodes[1].crowded = true;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	(void)serve("RELEASE", "-NOQUORUM x\r\n");
	pass(BORROW_MS);
	world.nodes[1].crowded = false;
	(void)world_expect_start(&world, 1, "RELEASE");
}

/* Danger: a dead connection takes the time in which a node would take a new one again. */
static void connection_that_was_not_probed_gets_a_second(void **state)
{
	struct locker_command release = {
		.verb = LOCKER_RELEASE, .key = locker_text("k"), .value = locker_text("v")};
	struct locker_command read = {.verb = LOCKER_READ, .key = release.key};

	assert_int_equal(locker_submit(world.client, &read, heard_fn, &heard), LOCKER_OK);
	(void)serve("READ", "_\r\n");
	world.nodes[0].greeting = too_many;
	assert_int_equal(locker_submit(world.client, &release, heard_fn, &heard), LOCKER_OK);
	(void)world_expect(&world, 0, "RELEASE k v");
	world.nodes[1].greeting = NULL;
	pass(1000);
	(void)world_expect(&world, 1, "RELEASE k v");
}

/* Danger: where clients wait in line, the OK is taken for the beginning of a wait. */
static void shortening_ends_on_the_connection_of_waiters(void **state)
{
	locker_lock_hold_at_least(lock, TTL_MS / 3);
	int fd = acquire(TTL_MS);
	release_in_a_crowd();
	assert_int_equal(serve("SET", "+OK\r\n"), fd);
	assert_int_equal(world.client->background, 0);
}

/* Returns the outcome of a release that borrows the connection of waiters, and gets @error. */
static enum locker_outcome release_among_waiters(const char *error)
{
	int fd = acquire(TTL_MS);
	heard.calls = 0;
	release_in_a_crowd();
	assert_int_equal(serve("RELEASE", error), fd);
	assert_int_equal(heard.calls, 1);
	return heard.reply.outcome;
}

/* Danger: the client leaves the only connection that works. */
static void limit_of_a_release_is_no_full_queue(void **state)
{
	assert_int_equal(release_among_waiters("-LIMIT x\r\n"), LOCKER_LIMIT);
}

/* Danger: from now on each waiter takes a connection of its own. */
static void syntax_error_of_a_release_is_no_sign_of_an_old_node(void **state)
{
	assert_int_equal(release_among_waiters("-ERR syntax error\r\n"), LOCKER_REFUSED);
	assert_false(world.client->no_async);
}

/* Danger: a node lacks its quorum for a moment, and the lock stays held to the end of its lease. */
static void request_goes_back_if_no_node_takes_a_connection(void **state)
{
	int fd = acquire(0);
	heard.calls = 0;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	const struct fake_command *first = world_expect_start(&world, 0, "RELEASE");
	world.nodes[0].greeting = too_many;
	world_answer(&world, first, "-NOQUORUM x\r\n");
	assert_int_equal(serve("RELEASE", RELEASED), fd);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(extension_does_not_wait_for_a_handshake),
		TEST(one_connection_serves_all_at_a_node_that_takes_no_more),
		TEST(busy_connection_is_borrowed_once_it_is_idle),
		TEST(connection_to_a_node_without_quorum_is_not_borrowed),
		TEST(request_does_not_go_back_to_the_node_that_has_refused_it),
		TEST(connection_that_was_not_probed_gets_a_second),
		TEST(shortening_ends_on_the_connection_of_waiters),
		TEST(limit_of_a_release_is_no_full_queue),
		TEST(syntax_error_of_a_release_is_no_sign_of_an_old_node),
		TEST(request_goes_back_if_no_node_takes_a_connection),
		TEST(extension_borrows_before_a_release_that_may_be_slow),
	};
	return cmocka_run_group_tests_name("locker_borrow", tests, NULL, NULL);
}
