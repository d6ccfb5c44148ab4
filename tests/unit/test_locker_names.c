/* Names of nodes: a name server that takes its time holds up nothing else. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "fake_names.h"
#include "fake_node.h"

static struct fake_world world;
static struct heard heard;

static void replace_client(const char *nodes)
{
	struct locker_client_options options = {
		.nodes = nodes, .own_loop = true, .connect_timeout_ms = 5000};
	struct client_clock clock = world.client->clock;

	assert_int_equal(locker_client_free(world.client), LOCKER_OK);
	assert_int_equal(client_new(&options, clock, &world.client), LOCKER_OK);
}

static int setup(void **state)
{
	char nodes[64];

	names_reset();
	world_open(&world, (struct locker_client_options){});
	(void)snprintf(nodes, sizeof nodes, "slow.example:%d,127.0.0.1:%d", world.nodes[0].port,
		world.nodes[1].port);
	replace_client(nodes);
	return 0;
}

static void wait_for_the_name_server(void)
{
	for (size_t k = 0; k < world.client->n_nodes; k++)
		for (unsigned i = 0; i < 10000 && !node_is_looked_up(&world.client->nodes[k]); i++)
			(void)usleep(1000);
}

static int teardown(void **state)
{
	names_answer(); /* an open question would take the answer of the next test */
	wait_for_the_name_server();
	world_close(&world);
	return 0;
}

static void submit(void)
{
	struct locker_command k = {.verb = LOCKER_READ, .key = locker_text("k")};

	heard.calls = 0;
	assert_int_equal(locker_submit(world.client, &k, heard_fn, &heard), LOCKER_OK);
	world_step(&world);
}

static void answer_at(size_t node)
{
	world_answer(&world, world_expect(&world, node, "READ k"), "_\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_NONE);
}

static void test_names_are_waited_for(void **state)
{
	submit();
	world_settle(&world);
	world_expect_nothing(&world);
	names_answer();
	answer_at(0);
	submit();
	answer_at(0);
	assert_int_equal(names_asked, 1);
}

/* Danger: a request that is overdue cuts the next look-up short, "within -100 ms". */
static void test_a_late_loop_reports_no_negative_time(void **state)
{
	world.client->call_ns = 1200 * NS_PER_MS;
	fake_refuse(&world.nodes[1]);
	submit();
	world_pass(&world, 500);
	submit();
	world_pass(&world, 100);
	world_step(&world);
	world_pass(&world, 800);
	world_settle(&world);
	assert_int_equal(heard.calls, 2);
	assert_non_null(strstr(heard.reply.message, "no address within 0 ms"));
}

static void test_names_hold_up_nothing(void **state)
{
	submit();
	/* This returns, while nobody has answered yet. */
	world_pass(&world, 1000);
	answer_at(1);
	/* The answer is of use when it comes, and no dial waits for another one. */
	names_answer();
	wait_for_the_name_server();
	world_settle(&world);
	fake_refuse(&world.nodes[1]);
	world_settle(&world);
	submit();
	answer_at(0);
	/* That dial has refreshed the name, and the next one within a second does not. */
	for (int dial = 0; dial < 2; dial++) {
		names_answer();
		wait_for_the_name_server();
		assert_int_equal(names_asked, 2);
		fake_hang_up(&world.nodes[0]);
		world_settle(&world);
		submit();
		answer_at(0);
	}
}

static void test_names_that_are_none(void **state)
{
	names_none = true;
	names_answer();
	submit();
	answer_at(1);
	fake_refuse(&world.nodes[1]);
	world_settle(&world);
	names_answer();
	submit();
	assert_int_equal(world_await(&world, &heard), LOCKER_CONNECT);
	assert_non_null(strstr(heard.reply.message, ": no address is known for this name"));
	assert_int_equal(names_asked, 2);
}

static void test_names_outlive_their_client(void **state)
{
	submit();
	assert_int_equal(locker_client_free(world.client), LOCKER_OK);
	assert_int_equal(heard.calls, 1);
	assert_int_equal(heard.reply.outcome, LOCKER_CLOSED);
	names_answer();
	world_open(&world, (struct locker_client_options){});
}

static void use_one_name(void)
{
	char nodes[64];

	(void)snprintf(nodes, sizeof nodes, "one.example:%d", world.nodes[0].port);
	replace_client(nodes);
	names_answer();
	submit();
	answer_at(0);
}

/* Danger: a rolling update gives each node another address, and the client loses all its locks. */
static void test_names_are_looked_up_again_after_a_failure(void **state)
{
	use_one_name();
	names_port = world.nodes[1].port;
	fake_refuse(&world.nodes[0]);
	world_settle(&world);
	submit();
	assert_int_equal(world_await(&world, &heard), LOCKER_CONNECT);
	names_answer();
	wait_for_the_name_server();
	submit();
	answer_at(1);
	assert_int_equal(names_asked, 2);
}

static void test_names_keep_their_address_while_no_other_is_known(void **state)
{
	use_one_name();
	names_none = true;
	for (unsigned answered = 0; answered < 2; answered++) {
		world.nodes[0].greeting = "-ERR max number of clients reached\r\n";
		fake_hang_up(&world.nodes[0]);
		world_settle(&world);
		submit();
		assert_int_equal(world_await(&world, &heard), LOCKER_CONNECT);
		if (answered) {
			names_answer();
			wait_for_the_name_server();
		}
		world.nodes[0].greeting = NULL;
		submit();
		answer_at(0);
	}
}

static size_t connections_after(const char *refusal)
{
	submit();
	world_answer(&world, world_expect(&world, 0, "READ k"), refusal);
	(void)world_await(&world, &heard);
	world_settle(&world);
	return world.nodes[0].n_conns;
}

/* Danger: a balancer has put the connection on a node that is cut off, and each EXTEND goes there.
 */
static void test_one_name_for_many_nodes_is_dialled_anew_after_a_refusal(void **state)
{
	use_one_name();
	assert_int_equal(
		connections_after("-NOQUORUM x\r\n"), 1); /* or a loop would use up the ports */
	world_pass(&world, 250);
	assert_int_equal(
		connections_after("-NOTREADY x\r\n"), 1); /* a node that stops takes RELEASE */
	assert_int_equal(connections_after("-NOQUORUM x\r\n"), 0);
	submit();
	answer_at(0);
}

/* Danger: the node of the idle connection hangs, and the release fails although the balancer has
 * other nodes. */
static void test_one_name_is_dialled_anew_where_the_idle_connection_hangs(void **state)
{
	struct locker_command release = {
		.verb = LOCKER_RELEASE, .key = locker_text("k"), .value = locker_text("v")};

	use_one_name();
	world.nodes[0].silent = true;
	assert_int_equal(locker_submit(world.client, &release, heard_fn, &heard), LOCKER_OK);
	world_settle(&world);
	assert_int_equal(world.nodes[0].n_conns, 2);
	world.nodes[0].silent = false;
	heard.calls = 0;
	world_answer(&world, world_expect(&world, 0, "RELEASE k v"), RELEASED);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

/* Returns when two thirds of the lease are over. */
static struct locker_lock *hold_at_a_node_that_hangs(void)
{
	struct locker_lock_options options = {
		.key = locker_text("k"), .value = locker_text("v"), .ttl_ms = 900, .extend = true};
	struct locker_lock *lock = NULL;

	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, "LOCK k v 900"), GRANT("7", "899"));
	world_settle(&world);
	world.nodes[0].silent = true;
	for (int third = 1; third <= 2; third++) {
		world_pass(&world, 300);
		world_settle(&world);
	}
	return lock;
}

/* The same for an extension. Danger: the time to connect is longer than the lease. */
static void test_one_name_is_dialled_anew_before_the_lease_ends(void **state)
{
	use_one_name();
	struct locker_lock *lock = hold_at_a_node_that_hangs();
	size_t n_conns = world.nodes[0].n_conns;
	world.nodes[0].silent = false;
	world_answer(&world, world_expect(&world, 0, "EXTEND k v 900 TOKEN 7"), GRANT("7", "899"));
	locker_lock_free(lock);
	/* A release that fails would leave a question to the name server for the next test. */
	world_answer(&world, world_expect(&world, 0, "RELEASE k v TOKEN 7"), RELEASED);
	world_settle(&world);
	assert_int_equal(n_conns, 2);
}

/* The first address is silent. Danger: an answer of the name server makes it skip the second. */
static void test_names_are_not_replaced_under_a_connection_that_tries_them(void **state)
{
	struct locker_command extend = {.verb = LOCKER_EXTEND,
		.key = locker_text("k"),
		.value = locker_text("v"),
		.ttl_ms = 9000};
	struct heard extended = {};

	names_second_port = world.nodes[1].port;
	use_one_name();
	for (size_t i = 0; i < WORLD_NODES; i++)
		world.nodes[i].greeting = "-ERR max number of clients reached\r\n";
	fake_hang_up(&world.nodes[0]);
	world_settle(&world);
	submit();
	assert_int_equal(world_await(&world, &heard), LOCKER_CONNECT);
	world.nodes[0].silent = true;
	world.nodes[1].greeting = NULL;
	assert_int_equal(locker_submit(world.client, &extend, heard_fn, &extended), LOCKER_OK);
	world_settle(&world);
	names_answer();
	wait_for_the_name_server();
	submit();
	fake_hang_up(&world.nodes[0]);
	for (unsigned i = 0; i < 1000 && world.nodes[1].n_commands < 2 && !extended.calls; i++)
		world_step(&world);
	assert_int_equal(extended.calls, 0);
	assert_int_equal(world.nodes[1].n_commands, 2);
	world_close(&world); /* it calls back */
	world_open(&world, (struct locker_client_options){});
}

static void use_one_name_for_both(void)
{
	names_second_port = world.nodes[1].port;
	use_one_name();
}

static void submit_on_key(struct locker_command command)
{
	command.key = locker_text("k");
	command.value = locker_text("v");
	heard.calls = 0;
	assert_int_equal(locker_submit(world.client, &command, heard_fn, &heard), LOCKER_OK);
	world_settle(&world);
}

/* Danger: each new connection returns to the first address, whose node is cut off. */
static void test_an_address_without_a_quorum_is_left(void **state)
{
	use_one_name_for_both();
	submit();
	world_answer(&world, world_expect(&world, 0, "READ k"), "-NOQUORUM x\r\n");
	answer_at(1);
	submit_on_key((struct locker_command){.verb = LOCKER_RELEASE});
	world_answer(&world, world_expect(&world, 1, "RELEASE k v"), "-UNKNOWN x\r\n");
	world_answer(&world, world_expect(&world, 0, "RELEASE k v"), "-NOQUORUM x\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_UNKNOWN);
}

/* Danger: the repetition goes to the node that has not answered. */
static void test_an_address_that_does_not_answer_is_left(void **state)
{
	use_one_name_for_both();
	submit();
	(void)world_expect(&world, 0, "READ k");
	world_pass(&world, 3000);
	answer_at(1);
}

/* Danger: the first address has the whole time to connect, and the lease ends meanwhile. */
static void test_an_address_that_does_not_greet_leaves_time_for_the_next(void **state)
{
	use_one_name_for_both();
	struct locker_lock *lock = hold_at_a_node_that_hangs();
	world_answer(&world, world_expect(&world, 1, "EXTEND k v 900 TOKEN 7"), GRANT("7", "899"));
	locker_lock_free(lock);
	world_answer(&world, world_expect(&world, 1, "RELEASE k v TOKEN 7"), RELEASED);
	world_settle(&world);
}

/* Later connections go to the other address. */
static void be_refused_at(size_t node)
{
	submit();
	world_answer(&world, world_expect(&world, node, "READ k"), "-NOTREADY x\r\n");
	answer_at(1 - node);
	world_settle(&world);
}

static void wait_at(size_t node)
{
	submit_on_key((struct locker_command){.verb = LOCKER_WAITFOR, .wait_ms = 60000});
	(void)world_expect_start(&world, node, "WAITFOR k");
}

/* Danger: another address answers the pings, and the waiter stays at a node that hangs. */
static void test_the_address_of_a_waiter_gets_the_pings(void **state)
{
	use_one_name_for_both();
	wait_at(0);
	be_refused_at(0);
	for (size_t node = 0; node < WORLD_NODES; node++) {
		world_feel_pulse(&world);
		assert_int_equal(world.nodes[node].pings, 1);
		world.nodes[node].silent = true;
		world.nodes[1 - node].silent = false;
		world_feel_pulse(&world);
		world_pass(&world, 3000);
		(void)world_expect_start(&world, 1 - node, "WAITFOR k");
	}
}

/* Danger: the same, because a later waiter of another kind is taken for the oldest. */
static void test_the_oldest_waiter_gets_the_pings_whatever_its_lane(void **state)
{
	use_one_name_for_both();
	wait_at(0);
	be_refused_at(0);
	submit_on_key(
		(struct locker_command){.verb = LOCKER_LOCK, .ttl_ms = 900, .wait_ms = 60000});
	world_answer(&world, world_expect_start(&world, 1, "LOCK k"), QUEUED("1"));
	world_feel_pulse(&world);
	assert_int_equal(world.nodes[0].pings, 1);
}

/* Danger: a waiter at a living address hides the later waiters at the dead one. */
static void test_all_waiters_leave_an_address_that_hangs(void **state)
{
	use_one_name_for_both();
	wait_at(0);
	be_refused_at(0);
	wait_at(1);
	be_refused_at(1);
	wait_at(0);
	world_feel_pulse(&world);
	world.nodes[0].silent = true;
	world_feel_pulse(&world);
	world_pass(&world, 3000);
	for (int waiter = 0; waiter < 2; waiter++)
		(void)world_expect_start(&world, 1, "WAITFOR k");
}

/* Danger: the address refuses the release twice, and the other one is never asked. */
static void test_a_refused_request_does_not_borrow_at_the_same_address(void **state)
{
	use_one_name_for_both();
	world.nodes[1].crowded = true;
	submit_on_key((struct locker_command){.verb = LOCKER_RELEASE});
	world_answer(&world, world_expect(&world, 0, "RELEASE k v"), "-NOQUORUM x\r\n");
	world_settle(&world);
	world_pass(&world, BORROW_MS);
	world_settle(&world);
	world.nodes[1].crowded = false;
	(void)world_expect(&world, 1, "RELEASE k v");
}

/* Danger: the first address was only slow, and the dead last one uses up the time. */
static void test_the_last_address_leaves_time_for_a_second_round(void **state)
{
	use_one_name_for_both();
	world.nodes[0].silent = world.nodes[1].silent = true;
	submit_on_key((struct locker_command){.verb = LOCKER_WAITFOR, .wait_ms = 60000});
	for (size_t node = 0; node < WORLD_NODES; node++) {
		world_pass(&world, 1000);
		world_settle(&world);
	}
	names_answer();
	wait_for_the_name_server();
	world.nodes[0].silent = false;
	(void)world_expect_start(&world, 0, "WAITFOR k");
}

/* Danger: commands go to the threads of one node, and their failures count against another. */
static void test_the_threads_of_one_address_get_no_commands_of_another(void **state)
{
	static char info[160];

	(void)snprintf(info, sizeof info,
		"%%5\r\n$5\r\nslots\r\n:1\r\n$6\r\nshards\r\n:2\r\n$5\r\nshard\r\n:0\r\n"
		"$6\r\nrun-id\r\n$2\r\nab\r\n$6\r\ndirect\r\n*2\r\n$6\r\n:%05d\r\n$2\r\n:1\r\n",
		world.nodes[1].port);
	world.nodes[0].shardinfo = "%1\r\n$5\r\nshard\r\n:1\r\n";
	world.nodes[1].shardinfo = info;
	use_one_name_for_both();
	submit_on_key((struct locker_command){.verb = LOCKER_RELEASE});
	world_answer(&world, world_expect(&world, 0, "RELEASE k v"), "-NOTREADY x\r\n");
	world_answer(&world, world_expect(&world, 1, "RELEASE k v"), RELEASED);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	submit();
	answer_at(0);
	world_settle(&world);
	assert_int_equal(world.nodes[1].n_conns, 1);
}

/* Danger: a hosts file has an address twice, and the client takes one node for two. */
static void test_an_address_counts_once(void **state)
{
	names_second_port = world.nodes[0].port;
	use_one_name();
	assert_int_equal(connections_after("-NOTREADY x\r\n"), 1);
}

static ino_t newest_socket(void)
{
	struct stat status;

	assert_int_equal(
		fstat(container_of(world.client->conns.prev, struct conn, link)->fd, &status), 0);
	return status.st_ino;
}

static unsigned count_redials_of_a_release(void)
{
	unsigned redials = 0;

	submit_on_key((struct locker_command){.verb = LOCKER_RELEASE});
	for (int second = 0; second < 4; second++) {
		ino_t before = newest_socket();
		world_pass(&world, 1000);
		world_settle(&world);
		redials += newest_socket() != before;
	}
	return redials;
}

/* The kernel drops a SYN while the backlog is full. Returns the socket that fills it. */
static int switch_off(struct fake_node *node)
{
	struct sockaddr at;
	socklen_t bytes = sizeof at;
	int filler = socket(AF_INET, SOCK_STREAM, 0);

	node->silent = node->crowded = true;
	assert_int_equal(listen(node->listen_fd, 0), 0);
	assert_int_equal(getsockname(node->listen_fd, &at, &bytes), 0);
	assert_int_equal(connect(filler, &at, bytes), 0);
	return filler;
}

/* Danger: after a rolling update the leases end while the client waits at the old addresses. */
static void test_a_dial_leaves_an_address_that_the_name_has_lost(void **state)
{
	use_one_name();
	world_pass(&world, 1000);
	int filler = switch_off(&world.nodes[0]);
	submit_on_key((struct locker_command){.verb = LOCKER_RELEASE});
	names_port = world.nodes[1].port;
	names_answer();
	wait_for_the_name_server();
	world_answer(&world, world_expect(&world, 1, "RELEASE k v"), RELEASED);
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	close(filler);
}

/* The name server then answers one question. */
static void grant(struct locker_lock *lock)
{
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k"), GRANT("7", "899"));
	world_settle(&world);
	names_answer();
	wait_for_the_name_server();
}

static struct locker_lock *hold_beside_a_spare(void)
{
	struct locker_lock_options options = {.key = locker_text("k"), .ttl_ms = 900};
	struct locker_lock *lock = NULL;
	char nodes[64];

	(void)snprintf(nodes, sizeof nodes, "127.0.0.1:%d,spare.example:%d", world.nodes[0].port,
		world.nodes[1].port);
	replace_client(nodes);
	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	grant(lock);
	return lock;
}

/* Danger: the name server dies with the first node, and the holder knows no other address. */
static void test_a_holder_knows_its_spare_node(void **state)
{
	struct locker_lock *lock = hold_beside_a_spare();
	names_none = true;
	fake_refuse(&world.nodes[0]);
	locker_lock_free(lock);
	world_answer(&world, world_expect_start(&world, 1, "RELEASE k"), RELEASED);
	world_settle(&world);
}

/* Danger: a balancer leads the dial to a machine that is off, and the lease ends meanwhile. Or the
 * client never stops dialling anew, and cannot reach a far node. */
static void test_one_address_is_dialled_anew_while_tcp_gets_no_answer(void **state)
{
	use_one_name();
	int filler = switch_off(&world.nodes[0]);
	assert_int_equal(count_redials_of_a_release(), 2);
	close(filler);
}

/* Danger: the client gives up its place in a crowd that waits for the only node. */
static void test_one_address_keeps_its_time_to_greet(void **state)
{
	use_one_name();
	world.nodes[0].silent = true;
	assert_int_equal(count_redials_of_a_release(), 0);
}

/* Danger: a balancer leads the pings to a healthy node, and the waiter's node hangs. */
static void test_one_address_gets_pings_on_the_connection_of_the_waiters(void **state)
{
	use_one_name();
	submit_on_key(
		(struct locker_command){.verb = LOCKER_LOCK, .ttl_ms = 900, .wait_ms = 60000});
	struct fake_command *wait = world_expect_start(&world, 0, "LOCK k");
	world_answer(&world, wait, QUEUED("1"));
	world_settle(&world);
	for (int i = 0; i < 4; i++)
		world_feel_pulse(&world);
	world_expect_nothing(&world);
	world.nodes[0].hung_fd = wait->fd;
	for (int i = 0; i < 3; i++)
		world_feel_pulse(&world);
	assert_int_not_equal(world_expect_start(&world, 0, "LOCK k")->fd, wait->fd);
}

/* Danger: each new answer begins the dial anew, and it never goes on to the next node. */
static void test_a_dial_follows_one_change_of_its_name(void **state)
{
	use_one_name();
	world.nodes[0].silent = world.nodes[1].silent = true;
	submit_on_key((struct locker_command){.verb = LOCKER_WAITFOR, .wait_ms = 60000});
	const struct conn *dial = container_of(world.client->conns.prev, struct conn, link);
	for (int change = 0; change < 2; change++) {
		names_port = world.nodes[1].port;
		names_second_port = change == 0 ? 0 : world.nodes[0].port;
		node_look_up_again(world.client, &world.client->nodes[0]);
		names_answer();
		wait_for_the_name_server();
		node_take_addresses(world.client, &world.client->nodes[0]);
		assert_int_equal(dial->next != NULL, change == 0);
	}
}

/* Danger: the call fails at the spare's old address, a moment before the new one is known. */
static void test_a_spare_node_that_has_moved(void **state)
{
	names_port = world.nodes[0].port;
	struct locker_lock *lock = hold_beside_a_spare();
	world_pass(&world, 1000);
	names_port = 0;
	fake_refuse(&world.nodes[0]);
	world_settle(&world);
	submit();
	world_settle(&world);
	names_answer();
	wait_for_the_name_server();
	world_pass(&world, 250);
	answer_at(1);
	locker_lock_free(lock);
}

static void test_a_spare_without_an_address_is_looked_up_again(void **state)
{
	names_none = true;
	struct locker_lock *lock = hold_beside_a_spare();
	world_pass(&world, 5000);
	grant(lock);
	assert_int_equal(names_asked, 2);
	/* The lease ends. A release would wait for the name server, by a clock that stands. */
	world_pass(&world, 1000);
	world_settle(&world);
	locker_lock_free(lock);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_names_are_waited_for),
		TEST(test_a_dial_follows_one_change_of_its_name),
		TEST(test_a_spare_node_that_has_moved),
		TEST(test_a_spare_without_an_address_is_looked_up_again),
		TEST(test_one_address_gets_pings_on_the_connection_of_the_waiters),
		TEST(test_a_late_loop_reports_no_negative_time),
		TEST(test_names_hold_up_nothing),
		TEST(test_names_that_are_none),
		TEST(test_names_are_looked_up_again_after_a_failure),
		TEST(test_names_keep_their_address_while_no_other_is_known),
		TEST(test_one_name_for_many_nodes_is_dialled_anew_after_a_refusal),
		TEST(test_one_name_is_dialled_anew_where_the_idle_connection_hangs),
		TEST(test_one_name_is_dialled_anew_before_the_lease_ends),
		TEST(test_names_are_not_replaced_under_a_connection_that_tries_them),
		TEST(test_an_address_without_a_quorum_is_left),
		TEST(test_an_address_that_does_not_answer_is_left),
		TEST(test_an_address_that_does_not_greet_leaves_time_for_the_next),
		TEST(test_the_address_of_a_waiter_gets_the_pings),
		TEST(test_the_oldest_waiter_gets_the_pings_whatever_its_lane),
		TEST(test_all_waiters_leave_an_address_that_hangs),
		TEST(test_a_refused_request_does_not_borrow_at_the_same_address),
		TEST(test_the_last_address_leaves_time_for_a_second_round),
		TEST(test_the_threads_of_one_address_get_no_commands_of_another),
		TEST(test_an_address_counts_once),
		TEST(test_one_address_is_dialled_anew_while_tcp_gets_no_answer),
		TEST(test_one_address_keeps_its_time_to_greet),
		TEST(test_a_dial_leaves_an_address_that_the_name_has_lost),
		TEST(test_a_holder_knows_its_spare_node),
		/* Last: its thread may take the answer to the next test's question. */
		TEST(test_names_outlive_their_client),
	};
	return cmocka_run_group_tests_name("locker_names", tests, NULL, NULL);
}
