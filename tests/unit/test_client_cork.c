/* How long ready answers wait for those of other threads, to leave in one packet. */
#include "client_world.h"

#include <stdio.h>

#define SET "SET $ v NX PX 1000"

enum { CROWD = 150, US = 1000 };

static const char *far_key(unsigned n)
{
	char prefix[16];
	(void)snprintf(prefix, sizeof prefix, "far%u-", n);
	return key_of(1, prefix);
}

/* A connection with one ready answer, and behind it @n commands that the other thread has not
 * answered. */
static struct wire *corked_by(unsigned n)
{
	struct wire *x = dial(0);
	w.defer = true;
	queue(x, "PING");
	for (unsigned i = 0; i < n; i++)
		queue(x, with(SET, far_key(i)));
	feed(x);
	turns(2);
	assert_int_equal(x->link.out.len, sizeof "+PONG\r\n" - 1);
	assert_false(x->link.dirty);
	return x;
}

static void answer(unsigned first, unsigned end)
{
	for (unsigned i = first; i < end; i++)
		complete(far_key(i), granted);
	turns(2);
}

static void busy_thread_does_not_split_the_packet(void **state)
{
	struct wire *x = corked_by(CROWD);
	pass_ms(1);
	turn();
	assert_false(x->link.dirty);
	answer(0, CROWD);
	assert_true(x->link.dirty);
}

static void stalled_thread_holds_no_answer_beyond_two_ms(void **state)
{
	struct wire *x = corked_by(CROWD);
	assert_int_equal(clients_wait_ns(x->s), 2000 * US);
	pass_ms(2);
	turn();
	assert_true(x->link.dirty);
	answer(0, CROWD);
}

static void load_of_a_closed_connection_is_forgotten(void **state)
{
	hang_up(corked_by(CROWD));
	answer(0, CROWD);
	assert_int_equal(clients_wait_ns(corked_by(1)->s), 200 * US);
	answer(0, 1);
}

/* One more command, @ns later. Then the other thread answers the first. */
static struct wire *followed_after(uint64_t ns)
{
	struct wire *x = corked_by(1);
	x->s->now.mclk += ns;
	queue(x, with(SET, far_key(1)));
	feed(x);
	turns(2);
	assert_false(x->link.dirty);
	answer(0, 1);
	return x;
}

static void later_commands_hold_no_answer_back(void **state)
{
	assert_true(followed_after(US)->link.dirty);
	answer(1, 2);
}

/* Danger: the thread wakes for nothing, or the next answers inherit this deadline. */
static void output_that_leaves_anyway_sets_no_timer(void **state)
{
	struct wire *x = followed_after(US);
	queue(x, with(SET, far_key(2)));
	feed(x);
	turns(2);
	assert_true(clients_wait_ns(x->s) > UINT64_C(2000) * US);
	answer(1, 3);
}

static void pipeline_in_two_buffers_is_answered_in_one_packet(void **state)
{
	struct wire *x = followed_after(0);
	assert_false(x->link.dirty);
	answer(1, 2);
	assert_true(x->link.dirty);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(busy_thread_does_not_split_the_packet),
		TEST(stalled_thread_holds_no_answer_beyond_two_ms),
		TEST(load_of_a_closed_connection_is_forgotten),
		TEST(later_commands_hold_no_answer_back),
		TEST(output_that_leaves_anyway_sets_no_timer),
		TEST(pipeline_in_two_buffers_is_answered_in_one_packet),
	};
	return cmocka_run_group_tests_name("client_cork", tests, NULL, NULL);
}
