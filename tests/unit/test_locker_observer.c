/* locker_observer_*: who holds a key, as a node pushes it and a majority confirms it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fake_node.h"

#define NEWS(what)            ">5\r\n$7\r\nobserve\r\n$1\r\nk\r\n" what
#define GRANTED(value, token) NEWS("$7\r\ngranted\r\n$3\r\n" value "\r\n:" token "\r\n")
#define UPDATED(value)        NEWS("$7\r\nupdated\r\n$3\r\n" value "\r\n:9\r\n")
#define ENDED(token)          NEWS("$7\r\nexpired\r\n_\r\n:" token "\r\n")
#define IS_FREE               NEWS("$8\r\nreleased\r\n_\r\n_\r\n")
#define HOLDER(value, token)                                                                       \
	"%3\r\n$5\r\nvalue\r\n$3\r\n" value "\r\n$5\r\ntoken\r\n:" token                           \
	"\r\n$12\r\nremaining-ms\r\n:500\r\n"

static struct fake_world world;
static struct locker_observer *observer;
static struct {
	unsigned calls;
	struct locker_reply reply;
	bool free;
} seen;

static void observer_fn(void *context, struct locker_observer *o, const struct locker_reply *reply)
{
	seen.calls++;
	seen.reply = *reply;
	if (seen.free)
		locker_observer_free(o);
}

static int setup(void **state)
{
	memset(&seen, 0, sizeof seen);
	world_open(&world, (struct locker_client_options){.client_name = "tester"});
	assert_int_equal(
		locker_observer_new(world.client, locker_text("k"), observer_fn, NULL, &observer),
		LOCKER_OK);
	return 0;
}

static int teardown(void **state)
{
	locker_observer_free(observer);
	world_close(&world);
	return 0;
}

static struct fake_command *follow(size_t node, const char *state)
{
	struct fake_command *command = world_expect(&world, node, "OBSERVE k");

	world_answer(&world, command, state);
	world_answer(&world, command, "+OK\r\n");
	world_settle(&world);
	return command;
}

static void assert_seen(unsigned calls, enum locker_outcome outcome, const char *value)
{
	assert_int_equal(seen.calls, calls);
	assert_int_equal(seen.reply.outcome, outcome);
	assert_string_equal(seen.reply.value, value);
}

static void test_observer_reports_each_change(void **state)
{
	struct fake_command *watch = follow(0, GRANTED("you", "9"));

	assert_seen(1, LOCKER_OK, "you");
	assert_int_equal(seen.reply.token, 9);
	world_answer(&world, watch, ENDED("9"));
	world_settle(&world);
	assert_seen(2, LOCKER_NONE, "");
	world_answer(&world, watch, GRANTED("she", "12") ENDED("12") GRANTED("you", "13"));
	world_settle(&world);
	assert_seen(3, LOCKER_OK, "you");
	assert_int_equal(seen.reply.token, 13);
}

/* The node that is asked first may have missed the vote. */
static void test_observer_asks_a_majority_before_it_says_nobody(void **state)
{
	follow(0, IS_FREE);
	assert_int_equal(seen.calls, 0);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("you", "9"));
	world_settle(&world);
	assert_seen(1, LOCKER_OK, "you");
	world_pass(&world, 800);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), "_\r\n");
	world_settle(&world);
	assert_seen(2, LOCKER_NONE, "");
}

static void test_observer_asks_a_majority_now_and_then(void **state)
{
	struct fake_command *watch = follow(0, GRANTED("you", "9"));

	world_pass(&world, 2000);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("you", "9"));
	world_settle(&world);
	assert_int_equal(seen.calls, 1);
	world_pass(&world, 2000);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("she", "10"));
	world_settle(&world);
	assert_seen(2, LOCKER_OK, "she");
	/* What the node reports meanwhile is newer than an answer under way. */
	world_pass(&world, 2000);
	struct fake_command *ask = world_expect(&world, 0, "HOLDER k QUORUM");
	world_answer(&world, watch, GRANTED("you", "11"));
	world_settle(&world);
	world_answer(&world, ask, "_\r\n");
	world_settle(&world);
	assert_seen(3, LOCKER_OK, "you");
}

static void test_observer_goes_back_to_no_value_that_was_written_over(void **state)
{
	struct fake_command *watch = follow(0, GRANTED("old", "9"));

	world_pass(&world, 2000);
	struct fake_command *ask = world_expect(&world, 0, "HOLDER k QUORUM");
	world_answer(&world, watch, NEWS("$7\r\nupdated\r\n$3\r\nnew\r\n:9\r\n"));
	world_settle(&world);
	world_answer(&world, ask, HOLDER("old", "9"));
	world_settle(&world);
	assert_seen(2, LOCKER_OK, "new");
}

/* Danger: the next question is due while one is under way, and none is ever asked again. */
static void test_observer_asks_again_after_an_answer_that_was_overtaken(void **state)
{
	struct fake_command *watch = follow(0, GRANTED("you", "9"));

	world_pass(&world, 2000);
	struct fake_command *ask = world_expect(&world, 0, "HOLDER k QUORUM");
	world_answer(&world, watch, GRANTED("she", "10") IS_FREE);
	world_settle(&world);
	world_answer(&world, ask, HOLDER("you", "9"));
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), "_\r\n");
	world_settle(&world);
	assert_seen(3, LOCKER_NONE, "");
}

/* The node was cut off for a lease, and its copy ran out. The danger: nobody, for the whole term.
 */
static void test_observer_finds_a_holder_again_that_its_node_had_lost(void **state)
{
	struct fake_command *watch = follow(0, GRANTED("you", "9"));

	world_answer(&world, watch, ENDED("9"));
	world_settle(&world);
	assert_seen(2, LOCKER_NONE, "");
	world_answer(&world, watch, GRANTED("you", "9"));
	world_settle(&world);
	assert_seen(2, LOCKER_NONE, ""); /* it may be a copy whose release was missed */
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("you", "9"));
	world_settle(&world);
	assert_seen(3, LOCKER_OK, "you");
}

static void test_observer_says_once_that_nobody_can_tell(void **state)
{
	follow(0, GRANTED("you", "9"));
	fake_refuse(&world.nodes[1]);
	fake_refuse(&world.nodes[0]);
	for (int i = 0; i < 5; i++) {
		world_settle(&world);
		world_pass(&world, 300);
	}
	assert_seen(2, LOCKER_TIMEOUT, "");
	assert_non_null(strstr(seen.reply.message, "127.0.0.1:"));
}

/* Danger: while its node repairs the key, the observer is blind although a majority answers. */
static void test_observer_asks_a_majority_while_its_node_cannot_tell(void **state)
{
	struct fake_command *watch = follow(0, GRANTED("you", "9"));

	world_pass(&world, 1500);
	world_answer(&world, watch, NEWS("$4\r\nlost\r\n_\r\n_\r\n"));
	world_settle(&world);
	world_pass(&world, 500);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("new", "9"));
	world_settle(&world);
	assert_seen(2, LOCKER_OK, "new");
	world_answer(&world, watch, GRANTED("you", "9")); /* its copy is older */
	world_settle(&world);
	assert_seen(2, LOCKER_OK, "new");
}

static void refuse_quorum_reads(void)
{
	for (size_t i = 0; i < WORLD_NODES; i++)
		world.nodes[i].holder = "-NOQUORUM 1 of 3 masters answered\r\n";
}

static void go_round_without_copies(void)
{
	for (size_t i = 0; i < (size_t)2 * WORLD_NODES; i++) {
		follow(i % WORLD_NODES, NEWS("$4\r\nlost\r\n_\r\n_\r\n"));
		world_pass(&world, 2000);
		world_settle(&world);
		world_settle(&world);
		world_pass(&world, 3000);
	}
}

/* Danger: it goes from node to node for ever, and its caller hears nothing. */
static void test_observer_says_that_neither_nodes_nor_majority_can_tell(void **state)
{
	refuse_quorum_reads();
	go_round_without_copies();
	assert_seen(1, LOCKER_NOQUORUM, "");
	follow(0, GRANTED("you", "9"));
	assert_seen(2, LOCKER_OK, "you");
}

/* Danger: its last word is that nobody can tell, although a majority does each time. */
static void test_observer_needs_no_copy_beside_a_majority(void **state)
{
	for (size_t i = 0; i < WORLD_NODES; i++)
		world.nodes[i].holder = HOLDER("you", "9");
	go_round_without_copies();
	assert_seen(1, LOCKER_OK, "you");
}

/* The next node may be no member. Danger: the holder of before is shown for five seconds more. */
static void test_observer_does_not_stay_at_a_next_node_without_a_copy(void **state)
{
	static const char lost[] = NEWS("$4\r\nlost\r\n_\r\n_\r\n");

	refuse_quorum_reads();
	world_answer(&world, follow(0, GRANTED("you", "9")), lost);
	world_settle(&world);
	world_pass(&world, 1000); /* one that has had a copy gets time to learn */
	world_expect_nothing(&world);
	fake_hang_up(&world.nodes[0]);
	follow(1, GRANTED("you", "9"));
	fake_hang_up(&world.nodes[1]);
	follow(0, lost);
	world_pass(&world, 250);
	follow(1, lost);
	world_pass(&world, 1000); /* all have been tried */
	world_expect_nothing(&world);
}

/* Another key of the connection may have no copy where this one has, and take it along.
 * Danger: all keys of the connection change their node four times a second. */
static void test_observer_does_not_keep_going_round(void **state)
{
	refuse_quorum_reads();
	for (int round = 0; round <= 2; round++) {
		follow(0, GRANTED("you", "9"));
		fake_hang_up(&world.nodes[0]);
		follow(1, NEWS("$4\r\nlost\r\n_\r\n_\r\n"));
		world_pass(&world, 250);
	}
	world_expect_nothing(&world);
	world_pass(&world, 4750);
	follow(0, GRANTED("you", "9"));
}

/* Each newcomer makes the node say it again, to all that follow the key. */
static void test_observer_counts_a_node_without_a_copy_once(void **state)
{
	static const char lost[] = NEWS("$4\r\nlost\r\n_\r\n_\r\n");
	struct fake_command *watch = follow(0, lost);

	for (int i = 0; i < 4; i++) {
		world_pass(&world, 1000);
		world_answer(&world, watch, lost);
		world_settle(&world);
	}
	assert_int_equal(seen.calls, 0);
	world_pass(&world, 1000);
	follow(1, GRANTED("you", "9"));
	assert_seen(1, LOCKER_OK, "you");
}

/* The first one that gives up on a node takes the other one along. */
static void test_observers_of_one_connection_all_say_that(void **state)
{
	static const char lost[] =
		">5\r\n$7\r\nobserve\r\n$1\r\nj\r\n$4\r\nlost\r\n_\r\n_\r\n+OK\r\n";
	struct locker_observer *other;

	refuse_quorum_reads();
	assert_int_equal(
		locker_observer_new(world.client, locker_text("j"), observer_fn, NULL, &other),
		LOCKER_OK);
	for (size_t turn = 0; turn <= WORLD_NODES; turn++) {
		struct fake_command *watch[2];
		for (int i = 0; i < 2; i++)
			watch[i] = world_expect_start(&world, turn % WORLD_NODES, "OBSERVE ");
		for (int i = 0; i < 2; i++) {
			world_answer(&world, watch[i],
				strchr(watch[i]->text, 'j')
					? lost
					: NEWS("$4\r\nlost\r\n_\r\n_\r\n+OK\r\n"));
			world_settle(&world);
			world_pass(&world, 100);
		}
		world_pass(&world, 4800);
	}
	world_settle(&world);
	assert_seen(2, LOCKER_NOQUORUM, "");
	locker_observer_free(other);
}

static void test_observer_at_a_node_that_cannot_be_observed(void **state)
{
	world_answer(&world, world_expect(&world, 0, "OBSERVE k"), "-ERR unknown command\r\n");
	world_settle(&world);
	assert_seen(1, LOCKER_REFUSED, "");
	assert_string_equal(seen.reply.message, "ERR unknown command");
}

static void test_observer_freed_in_its_own_callback(void **state)
{
	seen.free = true;
	follow(0, GRANTED("you", "9"));
	assert_int_equal(seen.calls, 1);
	observer = NULL;
}

static void test_observer_misuse(void **state)
{
	struct locker_observer *none;

	assert_int_equal(
		locker_observer_new(world.client, locker_text(""), observer_fn, NULL, &none),
		LOCKER_USAGE);
	assert_null(none);
	assert_int_equal(locker_observer_new(world.client, locker_text("k"), NULL, NULL, &none),
		LOCKER_USAGE);
	assert_int_equal(locker_client_free(world.client), LOCKER_USAGE);
}

/* Danger: the node misses the release too, and a long lease is reported until its end. */
static void test_observer_goes_on_asking_while_its_node_is_behind(void **state)
{
	follow(0, IS_FREE);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"),
		"%3\r\n$5\r\nvalue\r\n$3\r\nyou\r\n$5\r\ntoken\r\n:9\r\n"
		"$12\r\nremaining-ms\r\n:40000\r\n");
	world_settle(&world);
	world_pass(&world, 2000);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), "_\r\n");
	world_settle(&world);
	assert_seen(2, LOCKER_NONE, "");
}

/* Danger: a password is changed, and the observer is blind for a minute. */
static void test_observer_asks_again_after_a_refusal(void **state)
{
	for (int64_t pause_ms = 1000; pause_ms <= 4000; pause_ms *= 2) {
		world_answer(&world, world_expect(&world, 0, "OBSERVE k"), "-NOPERM no\r\n");
		world_settle(&world);
		world_pass(&world, pause_ms - 1);
		world_expect_nothing(&world);
		world_pass(&world, 1);
	}
	follow(0, GRANTED("you", "9"));
	assert_seen(2, LOCKER_OK, "you");
}

/* Danger: the last of several writes is reported two seconds late. */
static void test_observer_asks_again_if_a_value_crosses_the_answer(void **state)
{
	follow(0, GRANTED("1st", "9"));
	fake_refuse(&world.nodes[0]);
	struct fake_command *watch = follow(1, GRANTED("2nd", "9"));
	struct fake_command *asked = world_expect(&world, 1, "HOLDER k QUORUM");
	world_answer(&world, watch, UPDATED("3rd"));
	world_settle(&world);
	world_answer(&world, asked, HOLDER("2nd", "9"));
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), HOLDER("3rd", "9"));
	world_settle(&world);
	assert_seen(3, LOCKER_OK, "3rd");
}

static void test_observer_takes_no_older_value_from_the_next_node(void **state)
{
	follow(0, GRANTED("new", "9"));
	fake_refuse(&world.nodes[0]);
	struct fake_command *watch = follow(1, GRANTED("old", "9"));
	assert_seen(1, LOCKER_OK, "new");
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), HOLDER("3rd", "9"));
	world_settle(&world);
	assert_seen(2, LOCKER_OK, "3rd");
	world_answer(&world, watch, UPDATED("3rd") UPDATED("4th"));
	world_settle(&world);
	assert_seen(3, LOCKER_OK, "4th");
}

static void test_observer_takes_no_older_value_than_a_majority_has_told(void **state)
{
	struct fake_command *watch = follow(0, GRANTED("1st", "9"));

	world_pass(&world, 2000);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("3rd", "9"));
	world_settle(&world);
	world_answer(&world, watch, UPDATED("2nd"));
	world_settle(&world);
	assert_seen(2, LOCKER_OK, "3rd");
}

/* Danger: each write costs a quorum read from then on, for the node is always one value ahead. */
static void test_observer_trusts_its_node_again_when_a_majority_agrees(void **state)
{
	follow(0, GRANTED("1st", "9"));
	fake_refuse(&world.nodes[0]);
	struct fake_command *watch = follow(1, GRANTED("2nd", "9"));
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), HOLDER("2nd", "9"));
	world_settle(&world);
	world_answer(&world, watch, UPDATED("3rd"));
	world_settle(&world);
	assert_seen(3, LOCKER_OK, "3rd");
}

/* Danger: while writes come faster than answers, each observer reads by quorum without a pause. */
static void test_observer_trusts_a_node_that_has_passed_the_answer(void **state)
{
	follow(0, GRANTED("1st", "9"));
	fake_refuse(&world.nodes[0]);
	struct fake_command *watch = follow(1, GRANTED("2nd", "9"));
	struct fake_command *asked = world_expect(&world, 1, "HOLDER k QUORUM");
	world_answer(&world, watch, UPDATED("3rd") UPDATED("4th"));
	world_settle(&world);
	world_answer(&world, asked, HOLDER("3rd", "9"));
	asked = world_expect(&world, 1, "HOLDER k QUORUM");
	world_answer(&world, watch, UPDATED("5th"));
	world_settle(&world);
	assert_seen(3, LOCKER_OK, "5th");
	world_answer(&world, asked, HOLDER("4th", "9"));
	world_expect_nothing(&world);
	assert_seen(3, LOCKER_OK, "5th");
}

int main(void)
{
#define WORLD(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		WORLD(test_observer_reports_each_change),
		WORLD(test_observer_goes_on_asking_while_its_node_is_behind),
		WORLD(test_observer_asks_again_after_a_refusal),
		WORLD(test_observer_asks_a_majority_before_it_says_nobody),
		WORLD(test_observer_asks_a_majority_now_and_then),
		WORLD(test_observer_finds_a_holder_again_that_its_node_had_lost),
		WORLD(test_observer_says_once_that_nobody_can_tell),
		WORLD(test_observer_asks_a_majority_while_its_node_cannot_tell),
		WORLD(test_observer_says_that_neither_nodes_nor_majority_can_tell),
		WORLD(test_observer_needs_no_copy_beside_a_majority),
		WORLD(test_observers_of_one_connection_all_say_that),
		WORLD(test_observer_asks_again_after_an_answer_that_was_overtaken),
		WORLD(test_observer_does_not_keep_going_round),
		WORLD(test_observer_counts_a_node_without_a_copy_once),
		WORLD(test_observer_at_a_node_that_cannot_be_observed),
		WORLD(test_observer_freed_in_its_own_callback),
		WORLD(test_observer_goes_back_to_no_value_that_was_written_over),
		WORLD(test_observer_misuse),
		WORLD(test_observer_does_not_stay_at_a_next_node_without_a_copy),
		WORLD(test_observer_asks_again_if_a_value_crosses_the_answer),
		WORLD(test_observer_takes_no_older_value_from_the_next_node),
		WORLD(test_observer_takes_no_older_value_than_a_majority_has_told),
		WORLD(test_observer_trusts_its_node_again_when_a_majority_agrees),
		WORLD(test_observer_trusts_a_node_that_has_passed_the_answer),
	};
	return cmocka_run_group_tests_name("locker_observer", tests, NULL, NULL);
}
