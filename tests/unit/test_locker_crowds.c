/* A client beside its own crowds: many waits or asks, many callbacks, a flood of pushes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "fake_node.h"

enum { BURST = 6, FLOOD = 1100 /* pushes: more than three reads */ };

static const char no_quorum[] = "-NOQUORUM 1 of 3 masters reachable; nothing was sent\r\n";
static struct fake_world world;

static int setup(void **state)
{
	world_open(&world, (struct locker_client_options){.client_name = "tester"});
	return 0;
}

static int teardown(void **state)
{
	world_close(&world);
	return 0;
}

/* ---- connections of one command each ---- */

static void answer_fn(void *context, const struct locker_answer *answer)
{
	heard_fn(context, &(struct locker_reply){.outcome = answer->outcome});
}

static void ask(struct heard *heard, bool same_node)
{
	const struct locker_bytes keys[] = {locker_text("KEYS"), locker_text("a")};
	const struct locker_words words = {
		.at = keys, .n = 2, .repeat = LOCKER_REPEAT_READ, .same_node = same_node};

	*heard = (struct heard){};
	assert_int_equal(locker_ask_async(world.client, &words, answer_fn, heard), LOCKER_OK);
}

/* Leaves BURST idle connections to node 0. Returns the first one's descriptor there. */
static int burst_of_asks(void)
{
	struct heard heard[BURST];
	struct fake_command *commands[BURST];

	for (size_t i = 0; i < BURST; i++) {
		ask(&heard[i], false);
		commands[i] = world_expect(&world, 0, "KEYS a");
	}
	for (size_t i = 0; i < BURST; i++) {
		world_answer(&world, commands[i], "+OK\r\n");
		assert_int_equal(world_await(&world, &heard[i]), LOCKER_OK);
	}
	return commands[0]->fd;
}

static void assert_served_by_node_1(const struct heard *heard)
{
	world_answer(&world, world_expect(&world, 1, "KEYS a"), "+OK\r\n");
	assert_int_equal(world_await(&world, heard), LOCKER_OK);
	world_expect_nothing(&world);
}

/* Danger: each try goes to another idle connection of the same node, and no other one is asked. */
static void test_idle_connections_do_not_lead_back_to_a_node_without_quorum(void **state)
{
	struct heard heard;

	(void)burst_of_asks();
	ask(&heard, false);
	world_answer(&world, world_expect(&world, 0, "KEYS a"), no_quorum);
	assert_served_by_node_1(&heard);
}

static void test_idle_connections_do_not_lead_back_to_a_node_that_hangs(void **state)
{
	struct heard heard;

	(void)burst_of_asks();
	ask(&heard, false);
	(void)world_expect(&world, 0, "KEYS a");
	world_pass(&world, 3001);
	assert_served_by_node_1(&heard);
}

/* Danger: the same, for a request whose connection has been retired before. */
static void test_an_old_ask_does_not_move_to_a_new_connection_of_its_node(void **state)
{
	struct heard old, heard;

	ask(&old, false);
	struct fake_command *command = world_expect(&world, 0, "KEYS a");
	for (size_t node = 0; node < 2; node++) {
		ask(&heard, false);
		world_answer(&world, world_expect(&world, node, "KEYS a"), no_quorum);
		world_answer(&world, world_expect(&world, 1 - node, "KEYS a"), "+OK\r\n");
		assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	}
	world_answer(&world, command, no_quorum);
	assert_served_by_node_1(&old);
}

static size_t connections_of(enum lane lane)
{
	size_t n = 0;

	for (struct list *l = world.client->conns.next; l != &world.client->conns; l = l->next)
		n += container_of(l, struct conn, link)->lane == lane;
	return n;
}

static void pass_seconds(int seconds)
{
	for (int i = 0; i < seconds; i++) {
		world_pass(&world, 1000);
		world_settle(&world);
	}
}

/* Danger: each process keeps the connections of its busiest moment, until the node takes no more.
 */
static void test_idle_connections_are_closed_but_the_first(void **state)
{
	struct heard heard;
	int first = burst_of_asks();

	pass_seconds(4);
	assert_int_equal(connections_of(LANE_RAW), BURST);
	pass_seconds(7);
	assert_int_equal(connections_of(LANE_RAW), 1);
	assert_int_equal(locker_next_timeout_ms(world.client), -1);
	ask(&heard, true);
	struct fake_command *command = world_expect(&world, 0, "KEYS a");
	assert_int_equal(command->fd, first);
	world_answer(&world, command, "+OK\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

static struct fake_command *wait_for_key(struct heard *heard)
{
	const struct locker_command command = {
		.verb = LOCKER_WAITFOR, .key = locker_text("k"), .wait_ms = 60000};

	assert_int_equal(locker_submit(world.client, &command, heard_fn, heard), LOCKER_OK);
	return world_expect(&world, 0, "WAITFOR k 60000");
}

static void test_a_long_wait_keeps_its_connection_until_it_ends(void **state)
{
	struct heard heard[2] = {};
	struct fake_command *waits[] = {wait_for_key(&heard[0]), wait_for_key(&heard[1])};

	pass_seconds(14);
	for (size_t i = 0; i < 2; i++) {
		world_answer(&world, waits[i], "_\r\n");
		assert_int_equal(world_await(&world, &heard[i]), LOCKER_NONE);
	}
	pass_seconds(4);
	assert_int_equal(connections_of(LANE_WAIT), 2);
	pass_seconds(7);
	assert_int_equal(connections_of(LANE_WAIT), 1);
}

/* Danger: long after the client has left a node that hangs, its next wait loses seconds there. */
static void test_waits_leave_a_node_with_the_other_commands(void **state)
{
	struct heard heard = {};
	const struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};
	const struct locker_command wait = {
		.verb = LOCKER_WAITFOR, .key = read.key, .wait_ms = 900};

	world_answer(&world, wait_for_key(&heard), "_\r\n");
	assert_int_equal(locker_submit(world.client, &read, heard_fn, &heard), LOCKER_OK);
	(void)world_expect(&world, 0, "READ k");
	world_pass(&world, 3001);
	world_answer(&world, world_expect(&world, 1, "READ k"), "_\r\n");
	world_settle(&world);
	heard.calls = 0;
	assert_int_equal(locker_submit(world.client, &wait, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect(&world, 1, "WAITFOR k 900"), "_\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_NONE);
}

/* Danger: each extension and each callback walks the connections of all waits. */
static void test_other_commands_do_not_pass_the_waits(void **state)
{
	static struct heard heard[4]; /* the waits end with the client */
	const struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};
	const struct locker_client *c = world.client;

	for (size_t i = 0; i < 3; i++)
		(void)wait_for_key(&heard[i]);
	assert_true(list_empty(&c->due));
	assert_int_equal(locker_submit(world.client, &read, heard_fn, &heard[3]), LOCKER_OK);
	assert_int_equal(container_of(c->conns.next, struct conn, link)->lane, LANE_ASK);
}

/* ---- a turn ---- */

static unsigned calls;

static void slow_fn(void *context, const struct locker_reply *reply)
{
	assert_int_equal(*(const unsigned *)context, calls++);
	world_pass(&world, 15);
}

/* Danger: 100,000 elections hear of a failure, and no lock is extended until the last one has. */
static void test_a_turn_ends_amid_slow_callbacks(void **state)
{
	static unsigned places[] = {0, 1, 2, 3, 4};
	const struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};
	struct fake_command *last = NULL;

	for (size_t i = 0; i < 5; i++) {
		assert_int_equal(
			locker_submit(world.client, &read, slow_fn, &places[i]), LOCKER_OK);
		last = world_expect(&world, 0, "READ k");
	}
	world_answer(&world, last, "_\r\n_\r\n_\r\n_\r\n_\r\n");
	for (int i = 0; i < 3000 && calls == 0; i++)
		world_step(&world);
	assert_int_equal(calls, 2);
	assert_int_equal(locker_next_timeout_ms(world.client), 0);
	world_settle(&world);
	assert_int_equal(calls, 5);
}

static void token_fn(void *context, struct locker_observer *o, const struct locker_reply *reply)
{
	*(uint64_t *)context = reply->token;
}

static void push_grants(const struct fake_command *watch, unsigned first, unsigned last)
{
	static char text[FLOOD * 64];
	size_t n = 0;

	for (unsigned token = first; token <= last; token++)
		n += (size_t)snprintf(text + n, sizeof text - n,
			">5\r\n$7\r\nobserve\r\n$1\r\nk\r\n$7\r\ngranted\r\n$3\r\nyou\r\n:%u\r\n",
			token);
	world_answer(&world, watch, text);
}

/* On a connection of its own, as if the others were full. */
static struct fake_command *observe(uint64_t *token, struct locker_observer **ret)
{
	for (struct list *l = world.client->conns.next; l != &world.client->conns; l = l->next)
		container_of(l, struct conn, link)->retired = true;
	assert_int_equal(locker_observer_new(world.client, locker_text("k"), token_fn, token, ret),
		LOCKER_OK);
	struct fake_command *watch = world_expect(&world, 0, "OBSERVE k");
	push_grants(watch, 1, 1);
	world_answer(&world, watch, "+OK\r\n");
	world_settle(&world);
	assert_int_equal(*token, 1);
	return watch;
}

static void slow_clock_read(void *context, struct instant *ret)
{
	world_pass(&world, 25);
	*ret = world.now;
}

/* Danger: a node pushes faster than the observers listen, and the client never comes to its
 * extensions. Or it never comes to the observers of its other connections. */
static void test_a_flood_of_pushes_is_read_in_turns(void **state)
{
	uint64_t flooded = 0, calm = 0;
	struct locker_observer *observers[2];
	struct fake_command *floods = observe(&flooded, &observers[0]);
	struct fake_command *drips = observe(&calm, &observers[1]);

	push_grants(floods, 2, FLOOD);
	push_grants(drips, 2, 2);
	world.client->clock.read = slow_clock_read;
	for (int i = 0; i < 3000 && calm == 1; i++)
		world_step(&world);
	assert_int_equal(calm, 2);
	assert_true(flooded < FLOOD);
	world_settle(&world);
	assert_int_equal(flooded, FLOOD);
	for (size_t i = 0; i < 2; i++)
		locker_observer_free(observers[i]);
}

static void slow_token_fn(
	void *context, struct locker_observer *o, const struct locker_reply *reply)
{
	token_fn(context, o, reply);
	world_pass(&world, 25);
}

/* Danger: each change sends all callbacks to the end in the same order, and a turn has time for the
 * first ones only. */
static void test_each_observer_of_a_busy_key_has_its_turn(void **state)
{
	uint64_t tokens[3] = {};
	struct locker_observer *observers[3];
	struct fake_command *watch = NULL;

	for (size_t i = 0; i < 3; i++) {
		assert_int_equal(locker_observer_new(world.client, locker_text("k"), slow_token_fn,
					 &tokens[i], &observers[i]),
			LOCKER_OK);
		if (i > 0)
			world_answer(&world, world_expect(&world, 0, "UNOBSERVE k"), ":0\r\n");
		watch = world_expect(&world, 0, "OBSERVE k");
		world_answer(&world, watch, "+OK\r\n");
	}
	world_settle(&world);
	for (unsigned token = 1; token <= 20; token++) {
		push_grants(watch, token, token);
		world_step(&world);
	}
	for (size_t i = 0; i < 3; i++) {
		assert_true(tokens[i] > 10);
		locker_observer_free(observers[i]);
	}
}

/* Behind a balancer the connection of observers gets pings. Danger: a node that has answered is
 * left, because the client has not read that far. */
static void test_an_answer_behind_a_flood_is_not_late(void **state)
{
	uint64_t token = 0;
	struct locker_observer *observer;
	struct fake_command *watch = observe(&token, &observer);

	world.nodes[0].holder = world.nodes[1].holder = "-NOQUORUM x\r\n";
	push_grants(watch, 2, FLOOD);
	client_lock(world.client);
	struct conn *conn = container_of(world.client->conns.next, struct conn, link);
	assert_non_null(request_probe(conn, VERB_PING, NULL));
	client_unlock(world.client);
	world_step(&world);
	world_pass(&world, 3001);
	world_expect_nothing(&world);
	assert_int_equal(token, FLOOD);
	locker_observer_free(observer);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		T(test_idle_connections_do_not_lead_back_to_a_node_without_quorum),
		T(test_idle_connections_do_not_lead_back_to_a_node_that_hangs),
		T(test_an_old_ask_does_not_move_to_a_new_connection_of_its_node),
		T(test_waits_leave_a_node_with_the_other_commands),
		T(test_idle_connections_are_closed_but_the_first),
		T(test_a_long_wait_keeps_its_connection_until_it_ends),
		T(test_other_commands_do_not_pass_the_waits),
		T(test_a_turn_ends_amid_slow_callbacks),
		T(test_a_flood_of_pushes_is_read_in_turns),
		T(test_each_observer_of_a_busy_key_has_its_turn),
		T(test_an_answer_behind_a_flood_is_not_late),
	};
	return cmocka_run_group_tests_name("locker_crowds", tests, NULL, NULL);
}
