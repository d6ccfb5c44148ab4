/* OVERTAKE at the node. Danger: a client takes the reply of one key for that of another. */
#include "client_world.h"

#define PUSHED(distance, reply) ">3\r\n$5\r\nreply\r\n:" distance "\r\n" reply
#define OK                      "+OK\r\n"
#define PONG                    "+PONG\r\n"

static void begin(struct wire *x, const char *key)
{
	say(x, with("SET $ v NX PX 1000", key));
	turns(2);
}

static void grant(const char *key)
{
	complete(key, granted);
	turns(2);
}

static struct wire *held_up_by(const char *key)
{
	struct wire *x = dial(0);
	say(x, "HELLO 3");
	forget(x);
	w.defer = true;
	begin(x, key);
	return x;
}

static void ready_and_later_replies_pass_a_slow_one(void **state)
{
	struct wire *x = held_up_by("slow");
	begin(x, "a");
	say(x, "PING");
	expect(x, "");
	say(x, "OVERTAKE");
	expect(x, PUSHED("2", PONG) PUSHED("3", OK));
	begin(x, "b");
	grant("b");
	grant("a");
	expect(x, PUSHED("4", OK) PUSHED("1", OK));
	grant("slow");
	expect(x, OK);
	assert_int_equal(client_unsent_bytes(x->link.user), 0);
}

static void distance_counts_from_the_first_unanswered_request(void **state)
{
	struct wire *x = held_up_by("slow");
	say(x, "PING");
	begin(x, "slower");
	say(x, "OVERTAKE");
	forget(x);
	grant("slow");
	say(x, "PING");
	expect(x, OK PUSHED("2", PONG));
}

static void order_returns_when_the_earlier_replies_have_left(void **state)
{
	struct wire *x = held_up_by("slow");
	say(x, "OVERTAKE");
	begin(x, "later");
	grant("slow");
	forget(x);
	say(x, "PING");
	expect(x, "");
	grant("later");
	say(x, "OVERTAKE");
	expect(x, OK PONG OK);
	begin(x, "last");
	say(x, "PING");
	expect(x, "");
}

static void resp2_gets_no_push(void **state)
{
	struct wire *x = held_up_by("slow");
	say(x, "OVERTAKE");
	forget(x);
	say(x, "RESET");
	say(x, "OVERTAKE");
	expect(x, "");
	grant("slow");
	expect(x, OK "+RESET\r\n-ERR OVERTAKE needs RESP3: send HELLO 3 first\r\n");
}

static void pushes_do_not_use_up_the_output_limit(void **state)
{
	struct wire *x = held_up_by("slow");
	for (unsigned i = 0; i < 50; i++)
		say(x, "PING");
	w.sh[0].cfg.output_max_bytes = 1024;
	say(x, "OVERTAKE");
	grant("slow");
	expect_has(x, PONG PONG OK);
	assert_false(x->close_wanted);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(ready_and_later_replies_pass_a_slow_one),
		TEST(distance_counts_from_the_first_unanswered_request),
		TEST(order_returns_when_the_earlier_replies_have_left),
		TEST(resp2_gets_no_push),
		TEST(pushes_do_not_use_up_the_output_limit),
	};
	return cmocka_run_group_tests_name("client_overtake", tests, NULL, NULL);
}
