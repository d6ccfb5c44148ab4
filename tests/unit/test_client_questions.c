/* Commands that a shard answers with what the other shards say as well. */
#include "client_world.h"

static void test_client_questions_exists_counts_over_threads(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	char text[128];
	const char *here = key_of(0, "here");
	const char *there = key_of(1, "there");
	(void)snprintf(text, sizeof text, "EXISTS %s %s %s", here, there, here);
	w.defer = true;
	queue(x, text);
	queue(x, "PING");
	feed(x);
	turn();
	assert_int_equal(w.n_ops, 3);
	complete(there, (struct result){.outcome = OUT_OK});
	complete(here, (struct result){.outcome = OUT_NULL});
	turns(2);
	expect(x, "");
	complete(here, (struct result){.outcome = OUT_OK});
	turns(2);
	expect(x, ":2\r\n+PONG\r\n");
	say(x, text);
	turn();
	complete(there, (struct result){.outcome = OUT_NOTREADY});
	complete(here, (struct result){.outcome = OUT_OK});
	complete(here, (struct result){.outcome = OUT_OK});
	turns(2);
	expect_start(x, "-NOTREADY this node has no copy");
}

static void test_client_questions_gathers_from_all_threads(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	w.stats[1].waiters = 4;
	queue(x, "DBSIZE");
	queue(x, "SUMMARY");
	queue(x, "PING");
	feed(x);
	turns(6);
	expect(x, ":21\r\n*8\r\n$6\r\nleases\r\n:21\r\n$8\r\npromises\r\n:0\r\n$7\r\nwaiters\r\n:"
		  "4\r\n"
		  "$4\r\nnode\r\n:1\r\n+PONG\r\n");
	say(x, "INFO");
	turns(2);
	static const char *const lines[] = {"redis_version:8.4.0\r\n", "locker_version:0.1\r\n",
		"redis_mode:standalone\r\n", "role:master\r\n", "connected_slaves:0\r\n",
		"loading:0\r\n", "aof_enabled:0\r\n", "tcp_port:7401\r\n",
		"connected_clients:1\r\n", "used_memory:0\r\n", "# Locker\r\n", "state:active\r\n",
		"leases:21\r\n", "# Peers\r\n", "peer2:state=active,", "peer3:state=down,"};
	for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
		expect_has(x, lines[i]);
	forget(x);
	say(x, "INFO Replication");
	turns(2);
	expect(x, "$50\r\n# Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n\r\n");
	w.stats[1].slots_voting = 31; /* one is being synchronised */
	say(x, "DBSIZE");
	turns(2);
	expect_start(x, "-NOTREADY this node has no copy");
	say(x, "SCAN 1");
	turns(2);
	expect_start(x, "-NOTREADY this node has no copy");
}

static void test_client_questions_question_waits_for_earlier_commands(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	queue(x, with("SET $ v NX PX 10", key));
	queue(x, "DBSIZE");
	feed(x);
	w.stats[0].leases = 30;
	complete(key, granted);
	turns(3);
	expect(x, "+OK\r\n:41\r\n");
}

static void test_client_questions_scan_visits_every_thread(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	static const char *const steps[][2] = {
		{"SCAN 0", "*2\r\n$1\r\n4\r\n*2\r\n$3\r\nk00\r\n$3\r\nk01\r\n"},
		{"SCAN 4 COUNT 5", "*2\r\n$1\r\n8\r\n*2\r\n$3\r\nk02\r\n$3\r\nk03\r\n"},
		{"SCAN 8", "*2\r\n$1\r\n1\r\n*1\r\n$3\r\nk04\r\n"},
		{"SCAN 1 MATCH k?0", "*2\r\n$1\r\n5\r\n*1\r\n$3\r\nk10\r\n"},
		{"SCAN 5 MATCH none", "*2\r\n$1\r\n9\r\n*0\r\n"},
		{"SCAN 9", "*2\r\n$1\r\n0\r\n*1\r\n$3\r\nk14\r\n"},
	};
	for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
		say(x, steps[i][0]);
		turns(2);
		expect(x, steps[i][1]);
	}
}

/* Danger: a pipeline of walks stops the thread, and with it the votes (bench/stalls.py). */
static void test_client_questions_a_walk_ends_the_turn(void **state)
{
	struct wire *x = dial(0);
	queue(x, "SCAN 0");
	say(x, "PING");
	expect(x, "*2\r\n$1\r\n4\r\n*2\r\n$3\r\nk00\r\n$3\r\nk01\r\n");
	turn();
	expect(x, "+PONG\r\n");
}

static void test_client_questions_a_long_pattern_looks_at_fewer_keys(void **state)
{
	struct wire *x = dial(0);
	char text[200] = {};
	memset(text, 'a', sizeof text - 1);
	say(x, with("SCAN 0 COUNT 1000 MATCH $*", text));
	assert_int_equal(w.scan_count, 1000);
	turn();
	say(x, with("SCAN 0 COUNT 1000 MATCH *$", text));
	assert_in_range(w.scan_count, 1, 10);
}

/* As records of TLS come. Danger: each piece of one loop has a turn of its own. */
static void test_client_questions_walks_in_pieces_share_a_turn(void **state)
{
	struct wire *x = dial(0);
	say(x, "SCAN 0");
	expect_start(x, "*2\r\n");
	say(x, "SCAN 0");
	expect(x, "");
	turn();
	expect_start(x, "*2\r\n");
}

/* Danger: hundreds of connections walk in one loop; or one with a pipeline keeps the others out. */
static void test_client_questions_walkers_take_turns(void **state)
{
	struct wire *first = dial(0), *second = dial(0), *third = dial(0);
	queue(first, "SCAN 0");
	say(first, "SCAN 0");
	say(second, "SCAN 0");
	say(third, "SCAN 0");
	struct wire *const order[] = {first, second, third, first};
	for (size_t i = 0; i < sizeof order / sizeof order[0]; i++, turn()) {
		expect_start(order[i], "*2\r\n");
		assert_int_equal(
			first->link.out.len + second->link.out.len + third->link.out.len, 0);
	}
	assert_true(clients_wait_ns(first->s) == UINT64_MAX);
}

/* Danger: clients that hang up at once fill the mail of another thread with answers. */
static void test_client_questions_walk_of_a_client_that_left_counts(void **state)
{
	struct wire *gone = dial(0), *next = dial(0);
	say(gone, "SCAN 1");
	hang_up(gone);
	clients_work(next->s);
	say(next, "SCAN 0");
	expect(next, "");
	assert_int_not_equal(clients_wait_ns(next->s), 0);
	turns(3);
	expect_start(next, "*2\r\n");
}

/* Danger: at a full node, the operator's CLIENT KILL is closed as idle while it waits. */
static void test_client_questions_walker_keeps_its_reserved_place(void **state)
{
	struct wire *busy = dial(0);
	dial(0);
	dial(0);
	struct wire *admin = dial(0);
	say(busy, "SCAN 1");
	say(admin, "CLIENT KILL ID 999");
	for (unsigned i = 0; i < 4; i++) {
		w.sh[0].now.mclk++;
		dial(0);
	}
	turns(6);
	expect(admin, ":0\r\n");
}

/* Danger: its quotes are gone when it is parsed again, and the client is closed. */
static void test_client_questions_walk_in_a_plain_line_can_wait(void **state)
{
	static const char line[] = "SCAN 0 MATCH \"k?1\"\r\n";
	struct wire *first = dial(0), *second = dial(0);
	say(first, "SCAN 0");
	send_bytes(second, line, sizeof line - 1);
	expect(second, "");
	turn();
	expect(second, "*2\r\n$1\r\n4\r\n*1\r\n$3\r\nk01\r\n");
}

static void test_client_questions_list_and_kill(void **state)
{
	(void)state;
	struct wire *a = dial(0);
	struct wire *b = dial(1);
	say(a, "CLIENT LIST");
	turns(2);
	expect_has(a, "id=100 addr=127.0.0.1:50000 ");
	expect_has(a, "id=101 addr=127.0.0.1:50001 ");
	forget(a);
	say(a, "CLIENT KILL 127.0.0.1:9");
	turns(2);
	expect(a, "-ERR No such client\r\n");
	say(a, "CLIENT KILL ADDR 127.0.0.1:50000");
	turns(2);
	expect(a, ":0\r\n");
	say(a, "CLIENT KILL ID 101");
	turns(3);
	expect(a, ":1\r\n");
	assert_false(b->open);
	say(a, "CLIENT KILL 127.0.0.1:50000");
	turns(2);
	assert_true(a->flushed);
	expect(a, "+OK\r\n");
	assert_false(a->open);
}

static void test_client_questions_gone_during_question(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	say(x, "DBSIZE");
	hang_up(x);
	assert_int_equal(w.sh[0].clients->calls_used, 1);
	turns(3);
	assert_int_equal(w.sh[0].clients->calls_used, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_client_questions_exists_counts_over_threads),
		TEST(test_client_questions_gathers_from_all_threads),
		TEST(test_client_questions_question_waits_for_earlier_commands),
		TEST(test_client_questions_scan_visits_every_thread),
		TEST(test_client_questions_a_walk_ends_the_turn),
		TEST(test_client_questions_a_long_pattern_looks_at_fewer_keys),
		TEST(test_client_questions_walks_in_pieces_share_a_turn),
		TEST(test_client_questions_walkers_take_turns),
		TEST(test_client_questions_walk_of_a_client_that_left_counts),
		TEST(test_client_questions_walker_keeps_its_reserved_place),
		TEST(test_client_questions_walk_in_a_plain_line_can_wait),
		TEST(test_client_questions_list_and_kill),
		TEST(test_client_questions_gone_during_question),
	};
	return cmocka_run_group_tests_name("client_questions", tests, NULL, NULL);
}
