/* Connections to the thread that serves a key. Node 0 has two threads, and node 1 plays the port of
 * the second one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "fake_node.h"

#define OF_FIRST  "b"   /* keys, by the thread that serves them */
#define OF_SECOND "foo" /* two slots: the highest bit of the hash tells */

static struct fake_world world;
static struct heard heard;
static char infos[2][256];

static void tell_threads(const char *run_id, int second_port)
{
	for (int i = 0; i < 2; i++) {
		(void)snprintf(infos[i], sizeof infos[i],
			"%%5\r\n$5\r\nslots\r\n:2\r\n$6\r\nshards\r\n:2\r\n$5\r\nshard\r\n:%d\r\n"
			"$6\r\nrun-id\r\n$2\r\n%s\r\n$6\r\ndirect\r\n*2\r\n$6\r\n:%05d\r\n$6\r\n"
			":%05d\r\n",
			i, i == 0 ? "ab" : run_id, world.nodes[0].port, second_port);
		world.nodes[i].shardinfo = infos[i];
	}
}

static int setup(void **state)
{
	world_open(&world, (struct locker_client_options){.client_name = "tester"});
	tell_threads("ab", world.nodes[1].port);
	return 0;
}

static int teardown(void **state)
{
	world_close(&world);
	return 0;
}

static void submit(enum locker_verb verb, const char *key)
{
	struct locker_command k = {
		.verb = verb, .key = locker_text(key), .value = locker_text("v"), .ttl_ms = 1000};

	heard = (struct heard){};
	assert_int_equal(locker_submit(world.client, &k, heard_fn, &heard), LOCKER_OK);
}

/* A READ of @key comes to @node. */
static void assert_read(const char *key, size_t node)
{
	char text[64];

	(void)snprintf(text, sizeof text, "READ %s", key);
	submit(LOCKER_READ, key);
	world_answer(&world, world_expect(&world, node, text), "$1\r\nv\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_int_equal(heard.reply.attempts, 1);
	world_settle(&world);
}

/* The ordinary connection is there, then the direct one is. */
static void open_both(void)
{
	assert_read(OF_SECOND, 0);
	assert_int_equal(world.nodes[1].n_conns, 0);
	assert_read(OF_SECOND, 0);
	assert_int_equal(world.nodes[1].n_conns, 1);
}

static void test_direct_once_it_is_up(void **state)
{
	open_both();
	assert_read(OF_SECOND, 1);
	assert_read(OF_FIRST, 0);
	submit(LOCKER_LAG, "");
	(void)world_expect(&world, 0, "LAG");
	assert_int_equal(world.nodes[0].n_conns, 1);
	assert_int_equal(world.nodes[1].n_conns, 1);
}

static void test_direct_whole_node_is_left_when_another_extends_first(void **state)
{
	struct locker_lock_options options = {.key = locker_text(OF_SECOND), .ttl_ms = 900};
	struct locker_lock *lock;

	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	for (int i = 0; i < 3;
		i++) { /* the LOCK, and extensions until the direct connection is up */
		world_answer(&world, world_expect_start(&world, 0, ""), GRANT("7", "899"));
		world_settle(&world);
		assert_int_equal(locker_extend_async(lock, 900, heard_fn, &heard), LOCKER_OK);
	}
	(void)world_expect_start(&world, 1, "EXTEND");
	world_pass(&world, 450);
	world_answer(&world, world_expect_start(&world, 1, "EXTEND"), GRANT("7", "899"));
	world_settle(&world);
	assert_int_equal(world.nodes[0].n_conns, 0);
	locker_lock_free(lock);
}

/* Danger: a new connection takes the update past a node that hangs, and extensions stay there. */
static void test_direct_update_goes_on_by_the_ordinary_connection(void **state)
{
	struct locker_lock_options options = {.key = locker_text(OF_SECOND), .ttl_ms = 900};
	struct locker_lock *lock;

	open_both();
	int ordinary = world.nodes[0].conns[0].fd;
	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 1, "LOCK"), GRANT("7", "899"));
	world_settle(&world);
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 1, "UPDATE");
	world_pass(&world, 200);
	assert_int_equal(world_expect_start(&world, 0, "UPDATE")->fd, ordinary);
	locker_lock_free(lock);
}

static void pass_until_commands(size_t node, size_t n, int most_ms)
{
	for (int ms = 0; ms < most_ms && world.nodes[node].n_commands < n && !heard.calls;
		ms += 25) {
		world_pass(&world, 25);
		world_settle(&world);
	}
}

/* Danger: the repetition borrows an idle connection of the node that has yet to answer the update,
 * and the lease ends there. */
static void test_direct_update_is_not_lent_back_to_a_node_that_hangs(void **state)
{
	struct locker_lock_options options = {.key = locker_text(OF_SECOND), .ttl_ms = 4000};
	struct locker_lock *lock;

	open_both();
	submit(LOCKER_RELEASE, OF_FIRST);
	world_answer(&world, world_expect_start(&world, 0, "RELEASE"), RELEASED);
	world_settle(&world);
	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 1, "LOCK"), GRANT("7", "3999"));
	world_settle(&world);
	world_pass(&world, 2100);
	world.nodes[0].silent = true;
	heard.calls = 0;
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 1, "UPDATE"); /* at the port of the thread */
	size_t next = world.nodes[1].n_commands + 1;
	pass_until_commands(1, next, 1000);
	assert_int_equal(world_await(&world, &heard), LOCKER_UNKNOWN);
	heard.calls = 0;
	assert_int_equal(locker_extend_async(lock, 4000, heard_fn, &heard), LOCKER_OK);
	pass_until_commands(1, next, 1000);
	assert_true(locker_lock_valid(lock));
	world_answer(&world, world_expect_start(&world, 1, "UPDATE"), GRANT("7", "3999"));
	world_settle(&world);
	pass_until_commands(1, next + 1, 1000);
	world_answer(&world, world_expect_start(&world, 1, "EXTEND"), GRANT("7", "3999"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	locker_lock_free(lock);
}

static void test_direct_not_to_another_node(void **state)
{
	tell_threads("xy", world.nodes[1].port);
	assert_read(OF_SECOND, 0);
	assert_read(OF_SECOND, 0);
	assert_int_equal(world.nodes[1].n_conns, 0);
	/* It would be right now, but is not tried again at once. */
	tell_threads("ab", world.nodes[1].port);
	world_pass(&world, 20000);
	assert_read(OF_SECOND, 0);
	assert_int_equal(world.nodes[1].n_conns, 0);
	world_pass(&world, 20000);
	assert_read(OF_SECOND, 0);
	assert_read(OF_SECOND, 1);
}

/* The client logs in unless it speaks TLS, and the node says that it listens at @port. */
static void log_in_at(int port)
{
	const struct locker_security kit = {.user = "kit", .password = "geheim"};
	size_t used = strlen(infos[0]);

	infos[0][1] = '6';
	(void)snprintf(
		infos[0] + used, sizeof infos[0] - used, "$7\r\naddress\r\n$6\r\n:%05d\r\n", port);
	if (!world.client->encryption)
		assert_int_equal(locker_client_secure(world.client, &kit), LOCKER_OK);
}

static void test_direct_with_a_password(void **state)
{
	log_in_at(world.nodes[0].port);
	open_both();
}

/* Danger: the password goes in clear to whatever listens beside the forwarded port. */
static void test_direct_not_with_a_password_behind_a_forwarded_port(void **state)
{
	log_in_at(1);
	for (int i = 0; i < 2; i++)
		assert_read(OF_SECOND, 0);
	assert_int_equal(world.nodes[1].n_conns, world.client->encryption ? 1 : 0);
}

static void test_direct_not_where_it_is_refused(void **state)
{
	fake_refuse(&world.nodes[1]);
	for (int i = 0; i < 3; i++)
		assert_read(OF_SECOND, 0);
}

/* Each of these would lead to the second thread but for one thing. */
static void test_direct_not_by_nonsense(void **state)
{
	static const struct {
		int slots, shards;
		const char *run_id, *more;
	} told[] = {{2, 2, "ab", ""}, {0, 2, "ab", ""}, {2, 3, "ab", ""}, {4097, 2, "ab", ""},
		{2, 2, "", ""}, {2, 2, "12345678901234567", ""}, {2, 2, "ab", "x"}};

	for (size_t i = 0; i < sizeof told / sizeof *told; i++) {
		char second[8];
		(void)snprintf(second, sizeof second, "%05d%s", world.nodes[1].port, told[i].more);
		(void)snprintf(infos[0], sizeof infos[0],
			"%%4\r\n$5\r\nslots\r\n:%d\r\n$6\r\nshards\r\n:%d\r\n$6\r\nrun-id\r\n"
			"$%zu\r\n%s\r\n$6\r\ndirect\r\n*2\r\n$6\r\n:%05d\r\n$%zu\r\n:%s\r\n",
			told[i].slots, told[i].shards, strlen(told[i].run_id), told[i].run_id,
			world.nodes[0].port, strlen(second) + 1, second);
		assert_read(OF_SECOND, 0);
		assert_read(OF_SECOND, 0);
		assert_int_equal(world.nodes[1].n_conns, i == 0);
		(void)teardown(state);
		(void)setup(state);
	}
	world.nodes[0].shardinfo = "+OK\r\n";
	assert_read(OF_SECOND, 0);
	assert_read(OF_SECOND, 0);
	assert_int_equal(world.nodes[1].n_conns, 0);
}

/* What was on its way is repeated by way of the ordinary one, and the node is kept. */
static void test_direct_that_is_closed(void **state)
{
	open_both();
	submit(LOCKER_LOCK, OF_SECOND);
	(void)world_expect(&world, 1, "LOCK foo v 1000");
	fake_hang_up(&world.nodes[1]);
	world_answer(
		&world, world_expect(&world, 0, "LOCK foo v 1000 IDEMPOTENT"), GRANT("7", "990"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_int_equal(heard.reply.attempts, 2);
	assert_read(OF_FIRST, 0);
	assert_read(OF_SECOND, 0);
	assert_read(OF_SECOND, 0);
}

/* The same when the whole node ends: then the ordinary one is closed as well. */
static void test_direct_of_a_node_that_ends(void **state)
{
	open_both();
	submit(LOCKER_LOCK, OF_SECOND);
	(void)world_expect(&world, 1, "LOCK foo v 1000");
	fake_hang_up(&world.nodes[1]);
	fake_refuse(&world.nodes[0]);
	world_answer(
		&world, world_expect(&world, 1, "LOCK foo v 1000 IDEMPOTENT"), GRANT("7", "990"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_read(OF_FIRST, 1);
}

/* That says nothing of the node, which would have been left; and the port is left alone for a
 * while. */
static void test_direct_that_is_silent(void **state)
{
	open_both();
	submit(LOCKER_LOCK, OF_SECOND);
	(void)world_expect(&world, 1, "LOCK foo v 1000");
	world_pass(&world, 2251);
	world_answer(
		&world, world_expect(&world, 0, "LOCK foo v 1000 IDEMPOTENT"), GRANT("7", "9000"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	assert_read(OF_SECOND, 0);
	assert_read(OF_SECOND, 0);
	assert_int_equal(world.nodes[0].n_conns, 1);
}

/* It stands still: its ordinary port is silent as well. */
static void test_direct_of_a_node_that_stands_still(void **state)
{
	open_both();
	submit(LOCKER_LOCK, OF_SECOND);
	(void)world_expect(&world, 1, "LOCK foo v 1000");
	world_pass(&world, 2251);
	(void)world_expect(&world, 0, "LOCK foo v 1000 IDEMPOTENT");
	world_pass(&world, 3001);
	(void)world_expect(&world, 1, "LOCK foo v 1000 IDEMPOTENT");
	assert_int_equal(world.nodes[0].n_conns, 0);
}

static void count_gone(
	void *context, struct locker_lock *lock, enum locker_event event, enum locker_outcome why)
{
	*(unsigned *)context += event == LOCKER_GONE;
}

/* All that answers is the ordinary port of one node. */
static void test_direct_that_is_silent_loses_no_lock(void **state)
{
	static const char extend[] = "EXTEND foo v 3000 TOKEN 7";
	unsigned gone = 0;
	struct locker_lock *lock;
	struct locker_lock_options options = {.key = locker_text(OF_SECOND),
		.value = locker_text("v"),
		.ttl_ms = 3000,
		.extend = true,
		.on_event = count_gone,
		.context = &gone};

	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	heard = (struct heard){};
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, "LOCK foo v 3000"), GRANT("7", "3000"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	for (int i = 0; i < 2; i++) {
		world_pass(&world, 1000);
		world_answer(&world, world_expect(&world, 0, extend), GRANT("7", "3000"));
		world_settle(&world);
	}
	world_pass(&world, 1000);
	(void)world_expect(&world, 1, extend);
	world.nodes[1].silent = true;
	for (int i = 0; i < 3; i++) {
		world_pass(&world, i == 0 ? 563 : 1000);
		world_answer(&world, world_expect(&world, 0, extend), GRANT("7", "3000"));
		world_settle(&world);
		assert_true(locker_lock_valid(lock));
	}
	assert_int_equal(gone, 0);
	locker_lock_free(lock);
}

/* Danger: one node hangs, and each of its leaders is told to wind down. */
static void test_direct_extension_leaves_a_hung_node_before_the_risk(void **state)
{
	struct locker_lock_options options = {
		.key = locker_text(OF_SECOND), .ttl_ms = 3000, .extend = true};
	struct locker_lock *lock;

	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	for (int i = 0; i < 3; i++) { /* until the direct connection is up */
		world_answer(&world, world_expect_start(&world, 0, ""), GRANT("7", "3000"));
		world_settle(&world);
		world_pass(&world, 1000);
	}
	(void)world_expect_start(&world, 1, "EXTEND");
	world_pass(&world, 563);
	(void)world_expect_start(&world, 0, "EXTEND");
	world_pass(&world, 188);
	const struct fake_command *at_the_next = world_expect_start(&world, 1, "EXTEND");
	world_pass(&world, 700); /* which has the whole patience again */
	world_expect_nothing(&world);
	world_answer(&world, at_the_next, GRANT("7", "3000"));
	world_settle(&world);
	assert_int_equal(locker_lock_remaining_ms(lock), 3000 - 700);
	locker_lock_free(lock);
}

/* Danger: as with the update, extensions stay at a node that hangs. */
static void test_direct_release_goes_on_by_the_ordinary_connection(void **state)
{
	struct locker_lock_options options = {.key = locker_text(OF_SECOND), .ttl_ms = 900};
	struct locker_lock *lock;
	int ordinary = -1;

	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	for (int i = 0; i < 3; i++) { /* until the direct connection is up */
		if (i > 0)
			submit(LOCKER_EXTEND, OF_SECOND);
		const struct fake_command *command = world_expect_start(&world, 0, "");
		ordinary = command->fd;
		world_answer(&world, command, GRANT("7", "899"));
		world_settle(&world);
	}
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 1, "RELEASE");
	world_pass(&world, 200);
	assert_int_equal(world_expect_start(&world, 0, "RELEASE")->fd, ordinary);
	locker_lock_free(lock);
}

/* Sent twice it might do harm, and for once its answer would not be waited for as long. */
static void test_direct_not_what_cannot_be_repeated(void **state)
{
	open_both();
	submit(LOCKER_UPDATE, OF_SECOND);
	(void)world_expect(&world, 0, "UPDATE foo v ");
}

/* The node has no quorum: so it is for all of its threads. */
static void test_direct_and_no_quorum(void **state)
{
	open_both();
	submit(LOCKER_LOCK, OF_SECOND);
	struct fake_command *command = world_expect(&world, 1, "LOCK foo v 1000");
	int fd = command->fd;
	world_answer(&world, command, "-NOQUORUM 1 of 2\r\n");
	command = world_expect(&world, 1, "LOCK foo v 1000 IDEMPOTENT");
	assert_int_not_equal(command->fd, fd);
	world_settle(&world);
	assert_int_equal(world.nodes[0].n_conns, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_direct_once_it_is_up),
		TEST(test_direct_whole_node_is_left_when_another_extends_first),
		TEST(test_direct_update_goes_on_by_the_ordinary_connection),
		TEST(test_direct_update_is_not_lent_back_to_a_node_that_hangs),
		TEST(test_direct_not_to_another_node),
		TEST(test_direct_with_a_password),
		TEST(test_direct_not_with_a_password_behind_a_forwarded_port),
		TEST(test_direct_not_where_it_is_refused),
		TEST(test_direct_not_by_nonsense),
		TEST(test_direct_that_is_closed),
		TEST(test_direct_of_a_node_that_ends),
		TEST(test_direct_that_is_silent),
		TEST(test_direct_of_a_node_that_stands_still),
		TEST(test_direct_that_is_silent_loses_no_lock),
		TEST(test_direct_not_what_cannot_be_repeated),
		TEST(test_direct_and_no_quorum),
		TEST(test_direct_extension_leaves_a_hung_node_before_the_risk),
		TEST(test_direct_release_goes_on_by_the_ordinary_connection),
	};
	return cmocka_run_group_tests_name("locker_direct", tests, NULL, NULL);
}
