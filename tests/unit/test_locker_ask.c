/* Commands in the caller's words: locker_ask(). */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fake_node.h"

static const char nothing_sent[] = "-NOQUORUM 1 of 3 masters reachable; nothing was sent\r\n";
static const char votes_left[] = "-NOQUORUM 1 of 3 masters answered\r\n";
static const char unknown[] = "-UNKNOWN 1 of 3 masters confirmed in time\r\n";

static struct fake_world world;

struct answered {
	unsigned calls;
	enum locker_outcome outcome;
	int64_t age_ms;
	char node[80], message[256], reply[1024];
};

static struct answered answered;

static int setup(void **state)
{
	world_open(&world, (struct locker_client_options){.client_name = ""});
	return 0;
}

static int teardown(void **state)
{
	world_close(&world);
	return 0;
}

static void answer_fn(void *context, const struct locker_answer *answer)
{
	answered.calls++;
	answered.outcome = answer->outcome;
	answered.age_ms = answer->age_ms;
	(void)snprintf(answered.node, sizeof answered.node, "%s", answer->node);
	(void)snprintf(answered.message, sizeof answered.message, "%s", answer->message);
	(void)snprintf(answered.reply, sizeof answered.reply, "%.*s", (int)answer->reply.bytes,
		(const char *)answer->reply.data);
}

static enum locker_outcome ask(struct locker_words more, size_t n, const char *const *words)
{
	struct locker_bytes at[8];

	for (size_t i = 0; i < n; i++)
		at[i] = locker_text(words[i]);
	more.at = at;
	more.n = n;
	answered = (struct answered){};
	return locker_ask_async(world.client, &more, answer_fn, NULL);
}

static void ask_keys(enum locker_repeat repeat)
{
	static const char *const words[] = {"KEYS", "a"};

	assert_int_equal(ask((struct locker_words){.repeat = repeat}, 2, words), LOCKER_OK);
}

static enum locker_outcome await(void)
{
	for (int i = 0; i < 3000 && answered.calls == 0; i++)
		world_step(&world);
	assert_int_equal(answered.calls, 1);
	return answered.outcome;
}

static void test_locker_ask_hands_the_reply_over_as_it_is(void **state)
{
	static const char *const replies[] = {"%1\r\n$1\r\na\r\n:5\r\n", "_\r\n", "+OK\r\n"};
	char node[32];

	(void)snprintf(node, sizeof node, "127.0.0.1:%d", world.nodes[0].port);
	for (size_t i = 0; i < sizeof replies / sizeof *replies; i++) {
		ask_keys(LOCKER_REPEAT_NEVER);
		struct fake_command *command = world_expect(&world, 0, "KEYS a");
		world_pass(&world, 7);
		world_answer(&world, command, replies[i]);
		assert_int_equal(await(), LOCKER_OK);
		assert_string_equal(answered.reply, replies[i]);
		assert_string_equal(answered.node, node);
		assert_int_equal(answered.age_ms, 7);
	}
	ask_keys(LOCKER_REPEAT_NEVER);
	world_answer(&world, world_expect(&world, 0, "KEYS a"), "-LIMIT too many\r\n");
	assert_int_equal(await(), LOCKER_LIMIT);
	assert_string_equal(answered.reply, "-LIMIT too many\r\n");
}

static void test_locker_ask_takes_large_replies(void **state)
{
	enum { ITEMS = 5000 };
	static char reply[ITEMS * 12 + 32];
	int used = snprintf(reply, sizeof reply, "*%d\r\n", ITEMS);

	for (int i = 0; i < ITEMS; i++)
		used += snprintf(reply + used, sizeof reply - (size_t)used, "$5\r\n%05d\r\n", i);
	ask_keys(LOCKER_REPEAT_READ);
	world_answer(&world, world_expect(&world, 0, "KEYS a"), reply);
	assert_int_equal(await(), LOCKER_OK);
	assert_memory_equal(answered.reply, reply, sizeof answered.reply - 1);
}

/* What node 0 says leads to node 1, or decides. */
static void assert_goes_on(enum locker_repeat repeat, const char *reply, bool goes_on)
{
	ask_keys(repeat);
	world_answer(&world, world_expect(&world, 0, "KEYS a"), reply);
	if (goes_on) {
		world_answer(&world, world_expect(&world, 1, "KEYS a"), "+OK\r\n");
		assert_int_equal(await(), LOCKER_OK);
	} else {
		assert_int_not_equal(await(), LOCKER_OK);
		assert_string_equal(answered.reply, reply);
	}
	teardown(NULL);
	setup(NULL);
}

static void test_locker_ask_goes_on_where_that_is_safe(void **state)
{
	assert_goes_on(LOCKER_REPEAT_NEVER, nothing_sent, true);
	assert_goes_on(LOCKER_REPEAT_NEVER, "-NOTREADY x\r\n", true);
	assert_goes_on(LOCKER_REPEAT_NEVER, votes_left, false);
	assert_goes_on(LOCKER_REPEAT_NEVER, unknown, false);
	assert_goes_on(LOCKER_REPEAT_SAFE, votes_left, true);
	assert_goes_on(LOCKER_REPEAT_SAFE, unknown, true);
	assert_goes_on(LOCKER_REPEAT_SAFE, "-NOTFOUND x\r\n", false);
}

static void test_locker_ask_after_a_lost_answer(void **state)
{
	ask_keys(LOCKER_REPEAT_NEVER);
	world_expect(&world, 0, "KEYS a");
	fake_hang_up(&world.nodes[0]);
	assert_int_equal(await(), LOCKER_UNKNOWN);
	assert_string_equal(answered.reply, "");
	assert_non_null(strstr(answered.message, "closed"));
	/* The second has done nothing, but who knows what the first has done. */
	ask_keys(LOCKER_REPEAT_SAFE);
	world_expect(&world, 1, "KEYS a");
	fake_hang_up(&world.nodes[1]);
	world_answer(&world, world_expect(&world, 0, "KEYS a"), "-BUSY x\r\n");
	assert_int_equal(await(), LOCKER_UNKNOWN);
	assert_string_equal(answered.reply, "");
	assert_non_null(strstr(answered.message, "earlier try"));
	ask_keys(LOCKER_REPEAT_READ);
	world_expect(&world, 0, "KEYS a");
	fake_hang_up(&world.nodes[0]);
	world_answer(&world, world_expect(&world, 1, "KEYS a"), "-BUSY x\r\n");
	assert_int_equal(await(), LOCKER_BUSY);
}

static void test_locker_ask_writes_what_is_left_of_a_wait(void **state)
{
	static const char *const words[] = {"WAITFOR", "k", ""};
	struct locker_words more = {.repeat = LOCKER_REPEAT_READ, .wait_ms = 5000, .wait_at = 2};

	assert_int_equal(ask(more, 3, words), LOCKER_OK);
	world_expect(&world, 0, "WAITFOR k 5000");
	world_pass(&world, 1200);
	fake_hang_up(&world.nodes[0]);
	world_answer(&world, world_expect(&world, 1, "WAITFOR k 3800"), "_\r\n");
	assert_int_equal(await(), LOCKER_OK);
}

/* One that must not be repeated could only be ended, and the node may have its links again soon. */
static void test_locker_ask_waits_at_a_node_that_is_cut_off(void **state)
{
	static const char *const words[] = {"WAITFOR", "k", ""};
	struct locker_words more = {.repeat = LOCKER_REPEAT_NEVER, .wait_ms = 5000, .wait_at = 2};

	world.nodes[0].shardinfo = REACHES("1");
	world.nodes[1].shardinfo = REACHES("2");
	assert_int_equal(ask(more, 3, words), LOCKER_OK);
	struct fake_command *wait = world_expect(&world, 0, "WAITFOR k 5000");
	world_feel_pulse(&world);
	world_answer(&world, wait, "_\r\n");
	assert_int_equal(await(), LOCKER_OK);

	more.repeat = LOCKER_REPEAT_READ;
	assert_int_equal(ask(more, 3, words), LOCKER_OK);
	world_expect(&world, 0, "WAITFOR k 5000");
	world_feel_pulse(&world);
	world_answer(&world, world_expect(&world, 1, "WAITFOR k 3500"), "_\r\n");
	assert_int_equal(await(), LOCKER_OK);
}

static void test_locker_ask_the_same_node(void **state)
{
	static const char *const words[] = {"LOCKS", "5"};
	struct locker_words same = {.repeat = LOCKER_REPEAT_READ, .same_node = true};

	/* There was none. */
	assert_int_equal(ask(same, 2, words), LOCKER_CONNECT);
	ask_keys(LOCKER_REPEAT_READ);
	world_answer(&world, world_expect(&world, 0, "KEYS a"), "-NOTREADY x\r\n");
	world_answer(&world, world_expect(&world, 1, "KEYS a"), "+OK\r\n");
	assert_int_equal(await(), LOCKER_OK);
	assert_int_equal(ask(same, 2, words), LOCKER_OK);
	world_answer(&world, world_expect(&world, 1, "LOCKS 5"), "-NOTREADY x\r\n");
	assert_int_equal(await(), LOCKER_NOTREADY);
	assert_int_equal(ask(same, 2, words), LOCKER_OK);
	world_expect(&world, 1, "LOCKS 5");
	fake_hang_up(&world.nodes[1]);
	assert_int_equal(await(), LOCKER_TIMEOUT);
	world_expect_nothing(&world);
	assert_int_equal(ask(same, 2, words), LOCKER_CONNECT);
}

static void test_locker_ask_nonsense(void **state)
{
	static const char *const words[] = {"A"};
	const struct locker_bytes no_data = {.bytes = 5};
	struct locker_answer *answer;

	assert_int_equal(ask((struct locker_words){}, 0, words), LOCKER_USAGE);
	assert_int_equal(ask((struct locker_words){.wait_at = 1}, 1, words), LOCKER_USAGE);
	assert_int_equal(ask((struct locker_words){.wait_ms = -1}, 1, words), LOCKER_USAGE);
	assert_int_equal(locker_ask(world.client, &(struct locker_words){}, &answer), LOCKER_USAGE);
	assert_int_equal(answer->outcome, LOCKER_USAGE);
	assert_int_equal(answer->reply.bytes, 0);
	locker_answer_free(answer);
	locker_answer_free(NULL);
	assert_int_equal(locker_ask_async(world.client,
				 &(struct locker_words){.at = &no_data, .n = 1}, answer_fn, NULL),
		LOCKER_USAGE);
}

/* In the first round a silent node has a second at most; where none is quick, each has all. */
static void test_locker_ask_slow_nodes_have_a_second_chance(void **state)
{
	teardown(NULL);
	world_open(&world, (struct locker_client_options){
				   .connect_timeout_ms = 5000, .answer_timeout_ms = 5000});
	world.nodes[0].silent = world.nodes[1].silent = true;
	ask_keys(LOCKER_REPEAT_NEVER);
	for (int i = 0; i < 2; i++) {
		world_settle(&world);
		world_pass(&world, 1001);
	}
	world_settle(&world);
	world_pass(&world, 3000);
	world_settle(&world);
	assert_int_equal(answered.calls, 0);
	world.nodes[0].silent = false;
	world_answer(&world, world_expect(&world, 0, "KEYS a"), "+OK\r\n");
	assert_int_equal(await(), LOCKER_OK);
}

int main(void)
{
#define WORLD(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		WORLD(test_locker_ask_hands_the_reply_over_as_it_is),
		WORLD(test_locker_ask_takes_large_replies),
		WORLD(test_locker_ask_goes_on_where_that_is_safe),
		WORLD(test_locker_ask_after_a_lost_answer),
		WORLD(test_locker_ask_writes_what_is_left_of_a_wait),
		WORLD(test_locker_ask_the_same_node),
		WORLD(test_locker_ask_waits_at_a_node_that_is_cut_off),
		WORLD(test_locker_ask_nonsense),
		WORLD(test_locker_ask_slow_nodes_have_a_second_chance),
	};
	return cmocka_run_group_tests_name("locker_ask", tests, NULL, NULL);
}
