/* Waiting in line: many on one connection, what becomes of them when their node does, and who
 * leaves. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "fake_node.h"

enum { WAITERS = 5 };

static struct fake_world world;
static struct locker_lock *lock;
static struct heard heard, all_heard[WAITERS];

static void make_lock(const char *value)
{
	struct locker_lock_options options = {
		.key = locker_text("k"), .value = locker_text(value), .ttl_ms = 900};

	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
}

static int setup(void **state)
{
	heard = (struct heard){};
	memset(all_heard, 0, sizeof all_heard);
	world_open(&world, (struct locker_client_options){.value_prefix = "p-"});
	make_lock("v");
	return 0;
}

static int teardown(void **state)
{
	locker_lock_free(lock);
	world_close(&world);
	return 0;
}

static struct fake_command *stand(void)
{
	heard.calls = 0;
	assert_int_equal(locker_acquire_async(lock, 5000, heard_fn, &heard), LOCKER_OK);
	return world_expect_start(&world, 0, "LOCK k ");
}

static void submit_all(void)
{
	struct locker_command k = {
		.verb = LOCKER_LOCK, .key = locker_text("k"), .ttl_ms = 1000, .wait_ms = 9000};

	for (size_t i = 0; i < WAITERS; i++) {
		char value[2] = {(char)('a' + i)};
		k.value = locker_text(value);
		assert_int_equal(
			locker_submit(world.client, &k, heard_fn, &all_heard[i]), LOCKER_OK);
	}
}

/* Each stands in line at @node; its number is 20 and its place. */
static void queue_all(size_t node, const char *options)
{
	for (size_t i = 0; i < WAITERS; i++) {
		char text[64], answer[64];
		(void)snprintf(text, sizeof text, "LOCK k %c 1000 %s", (char)('a' + i), options);
		(void)snprintf(answer, sizeof answer, "*2\r\n+QUEUED\r\n:%zu\r\n", 20 + i);
		world_answer(&world, world_expect(&world, node, text), answer);
	}
}

static void test_lines_share_a_connection(void **state)
{
	submit_all();
	queue_all(0, "WAIT 9000 ASYNC");
	world_settle(&world);
	assert_int_equal(world.nodes[0].n_conns, 1);
	for (size_t i = 0; i < WAITERS; i++)
		assert_int_equal(all_heard[i].calls, 0);
	world_answer(&world, &world.nodes[0].commands[0],
		PUSH("22", GRANT("7", "900")) PUSH("20", "_\r\n") PUSH("24", "-LIMIT x\r\n"));
	assert_int_equal(world_await(&world, &all_heard[2]), LOCKER_OK);
	assert_int_equal(all_heard[2].reply.token, 7);
	assert_int_equal(world_await(&world, &all_heard[0]), LOCKER_HELD);
	assert_int_equal(all_heard[1].calls + all_heard[3].calls + all_heard[4].calls, 0);
	/* There may be room elsewhere. */
	world_expect(&world, 1, "LOCK k e 1000 WAIT 9000 ASYNC");
}

/* Danger: refusals of an hour ago count, and the wait ends though the next node has room. */
static void test_lines_that_have_stood_ask_all_nodes_anew(void **state)
{
	locker_lock_free(lock);
	make_lock("");
	world_answer(&world, stand(), "-LIMIT x\r\n");
	world_answer(&world, world_expect_start(&world, 1, "LOCK k "), QUEUED("1"));
	world_settle(&world);
	fake_hang_up(&world.nodes[1]);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k "), "-LIMIT x\r\n");
	(void)world_expect_start(&world, 1, "LOCK k ");
}

static void assert_all_move(const char *options)
{
	queue_all(1, options);
	world_answer(&world, &world.nodes[1].commands[0], PUSH("23", GRANT("7", "900")));
	assert_int_equal(world_await(&world, &all_heard[3]), LOCKER_OK);
	assert_int_equal(all_heard[3].reply.attempts, 2);
}

static void test_lines_of_a_dead_node_go_on_elsewhere(void **state)
{
	submit_all();
	queue_all(0, "WAIT 9000 ASYNC");
	world_pass(&world, 1000);
	world_settle(&world);
	fake_refuse(&world.nodes[0]);
	assert_all_move("WAIT 8000 ASYNC IDEMPOTENT");
}

static void test_lines_of_a_node_that_stands_still_go_on_elsewhere(void **state)
{
	submit_all();
	queue_all(0, "WAIT 9000 ASYNC");
	world_settle(&world);
	assert_int_equal(world.nodes[0].pings, 0);
	world_pass(&world, 1500);
	world_settle(&world);
	assert_int_equal(world.nodes[0].pings, 1);
	world.nodes[0].silent = true;
	world_pass(&world, 1500);
	world_settle(&world);
	assert_int_equal(world.nodes[1].n_commands, 0);
	world_pass(&world, 3000);
	assert_all_move("WAIT 3000 ASYNC IDEMPOTENT");
}

/* Danger: the key is free on the other side, and no standby becomes leader. While no node has a
 * quorum they keep their places. */
static void test_lines_of_a_node_that_is_cut_off_go_on_elsewhere(void **state)
{
	static const char *const stay[][WORLD_NODES] = {
		{REACHES("1"), "%0\r\n"}, {"%0\r\n", REACHES("3")}, {REACHES("1"), REACHES("1")}};

	submit_all();
	queue_all(0, "WAIT 9000 ASYNC");
	for (size_t i = 0; i < sizeof stay / sizeof *stay; i++) {
		world.nodes[0].shardinfo = stay[i][0];
		world.nodes[1].shardinfo = stay[i][1];
		world_feel_pulse(&world);
		world_expect_nothing(&world);
	}
	world.nodes[0].shardinfo = world.nodes[1].shardinfo = REACHES("2");
	world_feel_pulse(&world);
	world_expect_nothing(&world);
	world.nodes[0].shardinfo = REACHES("1");
	world_feel_pulse(&world);
	assert_all_move("WAIT 1500 ASYNC IDEMPOTENT");
}

/* As those of a node that is killed. */
static void test_lines_of_a_node_that_stops_outlast_the_trouble(void **state)
{
	fake_refuse(&world.nodes[1]);
	struct fake_command *line = stand();
	world_answer(&world, line, QUEUED("5") PUSH("5", "-NOTREADY shutting down\r\n"));
	world_answer(&world, world_expect_start(&world, 0, "LOCK k v 900 WAIT "),
		"-NOTREADY shutting down\r\n");
	world_settle(&world);
	assert_int_equal(heard.calls, 0);
	world_pass(&world, 250);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k v 900 WAIT "),
		QUEUED("6") PUSH("6", GRANT("7", "900")));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

/* The others may miss that node for a moment, too, or be slow. */
static void test_lines_of_a_dead_node_outlast_the_trouble(void **state)
{
	static const char again[] = "LOCK k v 900 WAIT ";

	world_answer(&world, stand(), QUEUED("5"));
	world_settle(&world);
	world.nodes[1].silent = true;
	fake_refuse(&world.nodes[0]);
	for (int i = 0; i < 3; i++) {
		world_settle(&world);
		world_pass(&world, 1000);
		world_settle(&world);
		world_pass(&world, 250);
	}
	world.nodes[1].silent = false;
	for (int i = 0; i < 4; i++) {
		world_answer(&world, world_expect_start(&world, 1, again),
			QUEUED("6") PUSH("6", "-NOQUORUM 1 of 2\r\n"));
		world_settle(&world);
		world_pass(&world, 250);
	}
	world_answer(&world, world_expect_start(&world, 1, again),
		QUEUED("6") PUSH("6", GRANT("7", "5900")));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

/* But no longer than he wanted to wait. */
static void test_lines_of_a_dead_node_end_in_time(void **state)
{
	world_answer(&world, stand(), QUEUED("5"));
	world_settle(&world);
	fake_refuse(&world.nodes[1]);
	fake_refuse(&world.nodes[0]);
	for (int i = 0; i < 19; i++) {
		world_settle(&world);
		assert_int_equal(heard.calls, 0);
		world_pass(&world, 250);
	}
	world_pass(&world, 250);
	assert_int_equal(world_await(&world, &heard), LOCKER_TIMEOUT);
}

static void test_lines_stay_at_a_node_that_takes_no_more_clients(void **state)
{
	submit_all();
	queue_all(0, "WAIT 9000 ASYNC");
	world_settle(&world);
	world.nodes[0].greeting = "-ERR max number of clients reached\r\n";
	for (int i = 0; i < 3; i++) {
		world_pass(&world, 1500);
		world_expect_nothing(&world);
	}
	world_answer(&world, &world.nodes[0].commands[0], PUSH("22", GRANT("7", "5400")));
	assert_int_equal(world_await(&world, &all_heard[2]), LOCKER_OK);
	assert_int_equal(all_heard[2].reply.attempts, 1);
}

static void test_lines_kept_at_a_node_draw_nobody_back(void **state)
{
	struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};
	struct locker_command wait = {
		.verb = LOCKER_WAITFOR, .key = locker_text("k"), .wait_ms = 9000};

	submit_all();
	queue_all(0, "WAIT 9000 ASYNC");
	assert_int_equal(locker_submit(world.client, &read, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, "READ k"), "-NOTREADY x\r\n");
	world_answer(&world, world_expect(&world, 1, "READ k"), "$1\r\nv\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	world_pass(&world, 1500);
	world_settle(&world);
	assert_int_equal(world.nodes[0].pings, 1);
	assert_int_equal(locker_submit(world.client, &wait, heard_fn, &heard), LOCKER_OK);
	world_expect(&world, 1, "WAITFOR k 9000");
}

static void test_lines_a_blocking_wait_notices_that_too(void **state)
{
	struct locker_command k = {
		.verb = LOCKER_WAITRELEASE, .key = locker_text("k"), .wait_ms = 60000};
	bool by_tls = world.client->encryption != NULL; /* a handshake may take its time */

	assert_int_equal(locker_submit(world.client, &k, heard_fn, &heard), LOCKER_OK);
	world_expect(&world, 0, "WAITRELEASE k 60000");
	world.nodes[0].silent = true;
	world_pass(&world, 1500);
	world_settle(&world);
	world_pass(&world, by_tls ? 3000 : 1000);
	world_answer(&world,
		world_expect(&world, 1, by_tls ? "WAITRELEASE k 55500" : "WAITRELEASE k 57500"),
		"+RELEASED\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	/* Nobody waits any more. */
	for (int i = 0; i < 4; i++) {
		world_pass(&world, 1500);
		world_settle(&world);
	}
	assert_true(world.nodes[1].pings <= 1);
	assert_int_equal(locker_next_timeout_ms(world.client), -1);
}

static void test_lines_who_is_freed_leaves(void **state)
{
	world_answer(&world, stand(), QUEUED("5"));
	world_settle(&world);
	locker_lock_free(lock);
	assert_int_equal(world_await(&world, &heard), LOCKER_CLOSED);
	world_answer(&world, world_expect(&world, 0, "CANCEL 5"), ":1\r\n");
	world_expect_nothing(&world);
	make_lock("v");
}

static void test_lines_who_is_freed_before_he_stands(void **state)
{
	struct fake_command *command = stand();

	locker_lock_free(lock);
	world_expect_nothing(&world);
	world_answer(&world, command, QUEUED("5"));
	world_answer(&world, world_expect(&world, 0, "CANCEL 5"), ":1\r\n");
	make_lock("v");
	/* Not a word was sent of this one. */
	fake_refuse(&world.nodes[1]);
	fake_hang_up(&world.nodes[0]);
	world_settle(&world);
	assert_int_equal(locker_acquire_async(lock, 5000, heard_fn, &heard), LOCKER_OK);
	locker_lock_free(lock);
	world_expect_nothing(&world);
	make_lock("v");
}

static void test_lines_a_grant_that_crosses_is_given_back(void **state)
{
	struct fake_command *command = stand();

	world_answer(&world, command, QUEUED("5"));
	world_settle(&world);
	locker_lock_free(lock);
	world_answer(&world, command, PUSH("5", GRANT("9", "899")) ":0\r\n");
	world_expect(&world, 0, "CANCEL 5");
	world_answer(&world, world_expect(&world, 0, "RELEASE k v TOKEN 9"), RELEASED);
	/* The connection is as good as before. */
	make_lock("v");
	assert_int_equal(stand()->fd, command->fd);
}

static void test_lines_who_left_a_lost_node_is_not_sure(void **state)
{
	char release[64] = "RELEASE k ";

	locker_lock_free(lock);
	make_lock(NULL);
	struct fake_command *command = stand();
	memcpy(release + 10, command->text + 7, 34);
	world_answer(&world, command, QUEUED("5"));
	world_settle(&world);
	locker_lock_free(lock);
	world_expect(&world, 0, "CANCEL 5");
	fake_refuse(&world.nodes[0]);
	world_answer(&world, world_expect(&world, 1, release), "-NOTFOUND x\r\n");
	make_lock("v");
}

static void test_lines_at_a_node_of_before(void **state)
{
	struct fake_command *first = stand();

	world_answer(&world, first, "-ERR syntax error\r\n");
	struct fake_command *plain = world_expect(&world, 0, "LOCK k v 900 WAIT 5000");
	assert_int_not_equal(plain->fd, first->fd);
	world_answer(&world, plain, "_\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_HELD);
	assert_string_equal(stand()->text, "LOCK k v 900 WAIT 5000");
}

static void test_lines_who_is_freed_stands_nowhere_else(void **state)
{
	struct fake_command *command = stand();

	locker_lock_free(lock);
	world_answer(&world, command, "-ERR syntax error\r\n");
	world_expect_nothing(&world);
	make_lock("v");
}

static void test_lines_nonsense_is_no_push(void **state)
{
	static const char *const pushes[] = {PUSH("6", "_\r\n"), PUSH("5", ":1\r\n"),
		PUSH("5", GRANT("0", "5")), ">2\r\n$4\r\nlock\r\n:5\r\n",
		">3\r\n$4\r\nlock\r\n+5\r\n_\r\n"};

	for (size_t i = 0; i < sizeof pushes / sizeof *pushes; i++) {
		struct fake_command *command = stand();
		world_answer(&world, command, QUEUED("5"));
		world_answer(&world, command, pushes[i]);
		world_expect(&world, 1, "LOCK k v 900 WAIT 5000 ASYNC");
		teardown(NULL);
		setup(NULL);
	}
	struct fake_command *command = stand();
	world_answer(&world, command, QUEUED("5") ">1\r\n$3\r\nnew\r\n" PUSH("5", "_\r\n"));
	assert_int_equal(world_await(&world, &heard), LOCKER_HELD);
}

/* Danger: a node that stands still takes a plain close for that of a client which reads on. */
static void test_lines_are_reset_when_the_client_is_freed(void **state)
{
	char rest[1024];
	ssize_t got;

	submit_all();
	int fd = world_expect_start(&world, 0, "LOCK k a")->fd;
	locker_lock_free(lock);
	lock = NULL;
	assert_int_equal(locker_client_free(world.client), LOCKER_OK);
	world.client = NULL;
	do
		got = recv(fd, rest, sizeof rest, 0);
	while (got > 0 || (got < 0 && errno == EAGAIN));
	assert_true(got < 0 && errno == ECONNRESET);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_lines_share_a_connection),
		TEST(test_lines_of_a_dead_node_go_on_elsewhere),
		TEST(test_lines_that_have_stood_ask_all_nodes_anew),
		TEST(test_lines_of_a_node_that_stands_still_go_on_elsewhere),
		TEST(test_lines_of_a_node_that_is_cut_off_go_on_elsewhere),
		TEST(test_lines_of_a_node_that_stops_outlast_the_trouble),
		TEST(test_lines_of_a_dead_node_outlast_the_trouble),
		TEST(test_lines_of_a_dead_node_end_in_time),
		TEST(test_lines_stay_at_a_node_that_takes_no_more_clients),
		TEST(test_lines_kept_at_a_node_draw_nobody_back),
		TEST(test_lines_a_blocking_wait_notices_that_too),
		TEST(test_lines_who_is_freed_leaves),
		TEST(test_lines_who_is_freed_before_he_stands),
		TEST(test_lines_a_grant_that_crosses_is_given_back),
		TEST(test_lines_who_left_a_lost_node_is_not_sure),
		TEST(test_lines_at_a_node_of_before),
		TEST(test_lines_who_is_freed_stands_nowhere_else),
		TEST(test_lines_are_reset_when_the_client_is_freed),
		TEST(test_lines_nonsense_is_no_push),
	};
	return cmocka_run_group_tests_name("locker_lines", tests, NULL, NULL);
}
