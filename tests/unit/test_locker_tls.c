/* A client that speaks TLS with nodes that the test plays: whom it believes, what it makes of the
 * others, and that nothing is lost on the way. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "fake_node.h"

static struct fake_world world;
static struct heard heard;

static const char *path(const char *name)
{
	static char paths[4][512];
	static unsigned next;
	char *p = paths[next++ % 4];

	(void)snprintf(p, sizeof paths[0], "%s/%s", getenv("LOCKER_TEST_CERTS"), name);
	return p;
}

/* From now on @node has the certificate in @folder. */
static void speak_tls(size_t node, const char *folder)
{
	char why[TLS_WHY_BYTES] = "", cert[64], key[64];

	(void)snprintf(cert, sizeof cert, "%s/node.crt", folder);
	(void)snprintf(key, sizeof key, "%s/node.key", folder);
	const struct tls_server files = {.cert = path(cert), .key = path(key)};
	tls_context_unref(world.nodes[node].tls);
	world.nodes[node].tls = tls_server_new(&files, why);
	assert_string_equal(why, "");
}

static void ask_for_certificates(size_t node)
{
	char why[TLS_WHY_BYTES] = "";
	const struct tls_server files = {.cert = path("node.crt"),
		.key = path("node.key"),
		.cacert = path("ca.crt"),
		.ask = TLS_REQUIRE};

	tls_context_unref(world.nodes[node].tls);
	world.nodes[node].tls = tls_server_new(&files, why);
	assert_string_equal(why, "");
}

static int setup(void **state)
{
	heard = (struct heard){};
	world_open(&world, (struct locker_client_options){.client_name = "tester"});
	for (size_t i = 0; i < WORLD_NODES; i++)
		speak_tls(i, ".");
	return 0;
}

static int teardown(void **state)
{
	world_close(&world);
	return 0;
}

static void secure(struct locker_security security)
{
	assert_int_equal(locker_client_secure(world.client, &security), LOCKER_OK);
}

static void submit(enum locker_verb verb)
{
	const struct locker_command command = {
		.verb = verb, .key = locker_text("k"), .value = locker_text("v"), .ttl_ms = 1000};

	heard.calls = 0;
	assert_int_equal(locker_submit(world.client, &command, heard_fn, &heard), LOCKER_OK);
}

/* The command gets through to @node. */
static void expect_service(size_t node)
{
	submit(LOCKER_READ);
	world_answer(&world, world_expect(&world, node, "READ k"), "_\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_NONE);
}

/* No node will do, and no word was said to any. */
static void expect_failure(enum locker_outcome outcome, const char *why)
{
	submit(LOCKER_READ);
	assert_int_equal(world_await(&world, &heard), outcome);
	if (!strstr(heard.reply.message, why))
		fail_msg("'%s' is not in '%s'", why, heard.reply.message);
	assert_int_equal(heard.reply.attempts, 0);
	assert_int_equal(world.nodes[0].n_commands + world.nodes[1].n_commands, 0);
}

static void test_tls_commands_pass(void **state)
{
	secure((struct locker_security){.cacert = path("ca.crt")});
	for (int i = 0; i < 3; i++)
		expect_service(0);
}

/* The number in the list of nodes stands in their certificate; another name can be asked for. */
static void test_tls_name(void **state)
{
	secure((struct locker_security){.cacert = path("ca.crt"), .server_name = "localhost"});
	expect_service(0);
}

static void test_tls_another_name(void **state)
{
	secure((struct locker_security){
		.cacert = path("ca.crt"), .server_name = "lock9.example.net"});
	expect_failure(
		LOCKER_PROTOCOL, "it does not name lock9.example.net but localhost, 127.0.0.1");
}

static void test_tls_another_ca(void **state)
{
	secure((struct locker_security){.cacert = path("other/ca.crt")});
	expect_failure(LOCKER_PROTOCOL, "no CA that is trusted here signed it: see cacert");
}

/* Nobody has told this machine of the test's CA. */
static void test_tls_cas_of_the_machine(void **state)
{
	secure((struct locker_security){.tls = true});
	expect_failure(LOCKER_PROTOCOL, "no CA that is trusted here signed it: see cacert");
}

static void test_tls_expired(void **state)
{
	speak_tls(0, "expired");
	speak_tls(1, "expired");
	secure((struct locker_security){.cacert = path("ca.crt")});
	expect_failure(LOCKER_PROTOCOL, "certificate has expired");
}

static void test_tls_unverified(void **state)
{
	speak_tls(0, "other");
	secure((struct locker_security){.insecure = true});
	expect_service(0);
}

static void test_tls_one_bad_certificate(void **state)
{
	speak_tls(0, "other");
	secure((struct locker_security){.cacert = path("ca.crt")});
	expect_service(1);
}

/* A client that is to speak TLS never says a word in clear. */
static void test_tls_nodes_without(void **state)
{
	for (size_t i = 0; i < WORLD_NODES; i++) {
		tls_context_unref(world.nodes[i].tls);
		world.nodes[i].tls = NULL;
	}
	secure((struct locker_security){.cacert = path("ca.crt"), .password = "geheim"});
	expect_failure(LOCKER_PROTOCOL, "speaks no TLS at this port");
}

static void test_tls_certificate_of_the_client(void **state)
{
	ask_for_certificates(0);
	ask_for_certificates(1);
	secure((struct locker_security){.cacert = path("ca.crt"),
		.cert = path("ci.example.net.crt"),
		.key = path("ci.example.net.key")});
	expect_service(0);
}

static void test_tls_no_certificate_of_the_client(void **state)
{
	ask_for_certificates(0);
	ask_for_certificates(1);
	secure((struct locker_security){.cacert = path("ca.crt")});
	expect_failure(LOCKER_PROTOCOL, "asks for a certificate: see cert and key");
}

/* Many connections begin at once when a node has died. They take turns, and what keeps locks goes
 * first. */
static void test_tls_handshakes_take_turns(void **state)
{
	enum { WAITS = 6, STEPS = 4 };
	struct heard waits[WAITS] = {}, release = {};
	struct locker_command command = {
		.verb = LOCKER_WAITFOR, .key = locker_text("k"), .wait_ms = 5000};

	secure((struct locker_security){.cacert = path("ca.crt")});
	for (int i = 0; i < WAITS; i++)
		assert_int_equal(
			locker_submit(world.client, &command, heard_fn, &waits[i]), LOCKER_OK);
	command = (struct locker_command){
		.verb = LOCKER_RELEASE, .key = locker_text("k"), .value = locker_text("v")};
	assert_int_equal(locker_submit(world.client, &command, heard_fn, &release), LOCKER_OK);
	for (unsigned begun = 0, turn = 0; begun == 0; turn++) {
		assert_true(turn < 10);
		assert_int_equal(locker_process(world.client), LOCKER_OK);
		const struct list *all = &world.client->conns;
		for (const struct list *l = all->next; l != all; l = l->next) {
			const struct conn *conn = container_of(l, struct conn, link);
			bool has_said_hello = conn->tls && tls_wants(conn->tls) == POLLIN;
			begun += has_said_hello;
			assert_true(has_said_hello || begun == 0 || conn->lane != LANE_KEEP);
		}
		assert_in_range(begun, 0, STEPS + 1);
	}
	for (int i = 0; i < WAITS + 1; i++) {
		const struct fake_command *c = world_expect_start(&world, 0, "");
		world_answer(&world, c, c->text[0] == 'R' ? "-NOTFOUND x\r\n" : "_\r\n");
	}
	assert_int_equal(world_await(&world, &release), LOCKER_NOTFOUND);
	for (int i = 0; i < WAITS; i++)
		assert_int_equal(world_await(&world, &waits[i]), LOCKER_NONE);
}

/* Where a client waits for a lock, it asks now and then whether the node is alive. One that is busy
 * with the handshakes of others, or refuses this one, is. */
static void test_tls_a_busy_node_is_alive(void **state)
{
	const struct locker_command command = {.verb = LOCKER_LOCK,
		.key = locker_text("k"),
		.value = locker_text("v"),
		.ttl_ms = 1000,
		.wait_ms = 60000};

	secure((struct locker_security){.cacert = path("ca.crt")});
	assert_int_equal(locker_submit(world.client, &command, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k v"), QUEUED("5"));
	world_settle(&world);
	speak_tls(0, "other");
	world_pass(&world, 1500);
	world_expect_nothing(&world);
	speak_tls(0, ".");
	world_pass(&world, 1500);
	world.nodes[0].silent = true;
	world_expect_nothing(&world);
	world_pass(&world, 2500);
	world_expect_nothing(&world);
	world.nodes[0].silent = false;
	world_settle(&world);
	assert_in_range(world.nodes[0].pings, 1, 2);
	world_answer(&world, &world.nodes[0].commands[0], PUSH("5", GRANT("7", "900")));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
}

/* The node stops in the middle of the handshake. */
static void test_tls_half_a_handshake(void **state)
{
	secure((struct locker_security){.cacert = path("ca.crt")});
	world.nodes[0].silent = true;
	submit(LOCKER_READ);
	world_settle(&world);
	world_pass(&world, 1001);
	world_answer(&world, world_expect(&world, 1, "READ k"), "_\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_NONE);
	world.nodes[1].silent = true;
	fake_hang_up(&world.nodes[1]);
	world_settle(&world);
	submit(LOCKER_READ);
	for (int i = 0; i < 8 && heard.calls == 0; i++) {
		world_settle(&world);
		world_pass(&world, 1001);
	}
	assert_int_equal(world_await(&world, &heard), LOCKER_CONNECT);
	assert_non_null(strstr(heard.reply.message, "no answer to TLS within"));
}

/* When a node dies, its client comes to the next one with the session that it had. */
static void test_tls_a_session_goes_on_at_the_next_node(void **state)
{
	char secret[] = "/tmp/locker-tls-XXXXXX", why[TLS_WHY_BYTES] = "";
	int fd = mkstemp(secret);
	static const char text[] = "a-secret-of-more-than-32-characters\n";

	assert_int_equal(write(fd, text, sizeof text - 1), sizeof text - 1);
	close(fd);
	const struct tls_server files = {
		.cert = path("node.crt"), .key = path("node.key"), .secret = secret};
	for (size_t i = 0; i < WORLD_NODES; i++) {
		tls_context_unref(world.nodes[i].tls);
		world.nodes[i].tls = tls_server_new(&files, why);
		assert_string_equal(why, "");
	}
	secure((struct locker_security){.cacert = path("ca.crt")});
	expect_service(0);
	assert_false(tls_is_resumed(world.nodes[0].conns[0].tls));
	fake_refuse(&world.nodes[0]);
	world_settle(&world);
	expect_service(1);
	assert_true(tls_is_resumed(world.nodes[1].conns[0].tls));
	assert_int_equal(unlink(secret), 0);
}

/* Of what TLS has read and not given out yet, the socket does not tell. */
static void test_tls_many_answers_in_one_piece(void **state)
{
	enum { COMMANDS = 40 };
	static char answers[200000];
	static char value[LOCKER_VALUE_MAX_BYTES + 1];
	struct heard all[COMMANDS] = {};
	const struct locker_command command = {.verb = LOCKER_READ, .key = locker_text("k")};
	struct fake_command *first = NULL;
	size_t used = 0;

	memset(value, 'x', sizeof value - 1);
	secure((struct locker_security){.cacert = path("ca.crt")});
	for (int i = 0; i < COMMANDS; i++) {
		assert_int_equal(
			locker_submit(world.client, &command, heard_fn, &all[i]), LOCKER_OK);
		used += (size_t)snprintf(answers + used, sizeof answers - used, "$%zu\r\n%s\r\n",
			sizeof value - 1, value);
	}
	for (int i = 0; i < COMMANDS; i++)
		first = world_expect(&world, 0, "READ k");
	world_answer(&world, first, answers);
	for (int i = 0; i < COMMANDS; i++)
		assert_int_equal(world_await(&world, &all[i]), LOCKER_OK);
}

/* The node reads late, so what does not fit has to be offered to TLS once more, and more has come
 * behind it by then. */
static void test_tls_writes_are_repeated(void **state)
{
	enum { COMMANDS = 50 };
	static char value[LOCKER_VALUE_MAX_BYTES + 1];
	struct heard all[COMMANDS] = {};
	int little = 4096;

	secure((struct locker_security){.cacert = path("ca.crt")});
	expect_service(0);
	struct conn *conn = container_of(world.client->conns.next, struct conn, link);
	assert_int_equal(setsockopt(conn->fd, SOL_SOCKET, SO_SNDBUF, &little, sizeof little), 0);
	assert_int_equal(setsockopt(world.nodes[0].conns[0].fd, SOL_SOCKET, SO_RCVBUF, &little,
				 sizeof little),
		0);
	world.nodes[0].silent = true;
	for (int i = 0; i < COMMANDS; i++) {
		const struct locker_command command = {.verb = LOCKER_LOCK,
			.key = locker_text("k"),
			.value = {value, sizeof value - 1},
			.ttl_ms = 1000 + i};
		memset(value, 'a' + i % 26, sizeof value - 1);
		assert_int_equal(
			locker_submit(world.client, &command, heard_fn, &all[i]), LOCKER_OK);
		world_step(&world);
	}
	assert_true(conn->out.len > 0);
	world.nodes[0].silent = false;
	for (int i = 0; i < COMMANDS; i++) {
		char start[16];
		(void)snprintf(start, sizeof start, "LOCK k %c%c", 'a' + i % 26, 'a' + i % 26);
		world_answer(&world, world_expect_start(&world, 0, start), "_\r\n");
		assert_int_equal(world_await(&world, &all[i]), LOCKER_HELD);
	}
}

/* What a node is told of its threads' ports is checked by the name that it was reached by. */
static void test_tls_direct_connections(void **state)
{
	static char info[2][512];

	for (int i = 0; i < 2; i++) {
		(void)snprintf(info[i], sizeof info[i],
			"%%5\r\n$5\r\nshard\r\n:%d\r\n$6\r\nshards\r\n:2\r\n$5\r\nslots\r\n:64\r\n"
			"$6\r\nrun-id\r\n$4\r\nabcd\r\n$6\r\ndirect\r\n*2\r\n$6\r\n:%05d\r\n$6\r\n"
			":%05d\r\n",
			i, world.nodes[0].port, world.nodes[1].port);
		world.nodes[i].shardinfo = info[i];
	}
	secure((struct locker_security){.cacert = path("ca.crt")});
	size_t first = 0;
	for (int i = 0; i < 20; i++) {
		char key[8];
		(void)snprintf(key, sizeof key, "k%d", i);
		const struct locker_command command = {
			.verb = LOCKER_READ, .key = locker_text(key)};
		heard.calls = 0;
		assert_int_equal(
			locker_submit(world.client, &command, heard_fn, &heard), LOCKER_OK);
		for (int k = 0; k < 1000 && world.nodes[0].taken == world.nodes[0].n_commands &&
				world.nodes[1].taken == world.nodes[1].n_commands;
			k++)
			world_step(&world);
		size_t node = world.nodes[0].taken < world.nodes[0].n_commands ? 0 : 1;
		first += node == 0;
		world_answer(&world, world_expect_start(&world, node, "READ k"), "_\r\n");
		assert_int_equal(world_await(&world, &heard), LOCKER_NONE);
	}
	assert_in_range(first, 1, 19);
}

static void copy_file(const char *from, const char *to)
{
	char text[8192];
	FILE *in = fopen(from, "r"), *out = fopen(to, "w");

	assert_non_null(in);
	assert_non_null(out);
	size_t n = fread(text, 1, sizeof text, in);
	assert_int_equal(fwrite(text, 1, n, out), n);
	assert_int_equal(fclose(in), 0);
	assert_int_equal(fclose(out), 0);
}

/* A file that is missing, one that comes, and one that takes its place while the program runs. */
static void test_tls_files_change(void **state)
{
	char ca[] = "/tmp/locker-tls-XXXXXX";
	int fd = mkstemp(ca);

	assert_true(fd >= 0);
	close(fd);
	assert_int_equal(unlink(ca), 0);
	secure((struct locker_security){.cacert = ca});
	expect_failure(LOCKER_REFUSED, ca);
	expect_failure(LOCKER_REFUSED, "No such file");
	copy_file(path("other/ca.crt"), ca);
	expect_failure(LOCKER_PROTOCOL, "no CA that is trusted here signed it");
	copy_file(path("ca.crt"), ca);
	expect_service(0);
	/* It is half written: what was good stays. */
	copy_file("/dev/null", ca);
	fake_hang_up(&world.nodes[0]);
	fake_hang_up(&world.nodes[1]);
	world_settle(&world);
	submit(LOCKER_READ);
	world_settle(&world);
	size_t node = world.nodes[0].taken < world.nodes[0].n_commands ? 0 : 1;
	world_answer(&world, world_expect(&world, node, "READ k"), "_\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_NONE);
	assert_int_equal(unlink(ca), 0);
}

/* Danger: when a node fails, hundreds of dials each read the half-written files, and no lock is
 * extended meanwhile. */
static void test_tls_bad_files_are_not_read_for_each_dial(void **state)
{
	enum { DIALS = 50 };
	char events[2 * DIALS][sizeof(struct inotify_event)];
	char ca[] = "/tmp/locker-tls-XXXXXX";
	int watcher = inotify_init1(IN_NONBLOCK);

	close(mkstemp(ca));
	copy_file(path("ca.crt"), ca);
	secure((struct locker_security){.cacert = ca});
	expect_service(0);
	copy_file("/dev/null", ca);
	assert_true(inotify_add_watch(watcher, ca, IN_OPEN | IN_CLOSE) >= 0);
	for (int i = 0; i < DIALS; i++)
		assert_null(encryption_prepare(world.client->encryption));
	assert_in_range((size_t)read(watcher, events, sizeof events) / sizeof *events, 1, DIALS);
	close(watcher);
	assert_int_equal(unlink(ca), 0);
}

/* Danger: a half-written file is completed at once, and is not read for the rest of that second. */
static void test_tls_completed_file_is_read_at_once(void **state)
{
	char ca[] = "/tmp/locker-tls-XXXXXX";

	close(mkstemp(ca));
	copy_file(path("other/ca.crt"), ca);
	secure((struct locker_security){.cacert = ca});
	assert_null(encryption_prepare(world.client->encryption));
	copy_file("/dev/null", ca);
	assert_null(encryption_prepare(world.client->encryption));
	copy_file(path("ca.crt"), ca);
	expect_service(0);
	assert_int_equal(unlink(ca), 0);
}

/* Danger: a daemon goes to /, and finds no CA for its first connection. */
static void test_tls_files_are_found_after_chdir(void **state)
{
	assert_int_equal(chdir(path(".")), 0);
	secure((struct locker_security){.cacert = "ca.crt"});
	assert_int_equal(chdir("/"), 0);
	expect_service(0);
}

static void test_tls_a_long_path_leaves_room_for_the_cause(void **state)
{
	char ca[160] = "/";

	memset(ca + 1, 'x', sizeof ca - 2);
	secure((struct locker_security){.cacert = ca});
	expect_failure(LOCKER_REFUSED, "No such file");
}

/* Danger: the operator installs the CA, and the program refuses all nodes until its restart. */
static void test_tls_cas_of_the_machine_are_read_anew(void **state)
{
	char store[] = "/tmp/locker-tls-XXXXXX";

	close(mkstemp(store));
	copy_file(path("other/ca.crt"), store);
	assert_int_equal(setenv("SSL_CERT_FILE", store, 1), 0);
	secure((struct locker_security){.tls = true});
	for (int i = 0; i < 2; i++)
		expect_failure(LOCKER_PROTOCOL, "no CA that is trusted here signed it");
	copy_file(path("ca.crt"), store);
	expect_failure(LOCKER_PROTOCOL, "no CA"); /* not for each dial */
	world_pass(&world, 5000);
	expect_failure(LOCKER_PROTOCOL, "no CA");
	expect_service(0);
	assert_int_equal(unsetenv("SSL_CERT_FILE"), 0);
	assert_int_equal(unlink(store), 0);
}

static void test_tls_cas_are_read_anew_beside_a_dead_node(void **state)
{
	assert_int_equal(setenv("SSL_CERT_FILE", path("other/ca.crt"), 1), 0);
	secure((struct locker_security){.tls = true});
	fake_refuse(&world.nodes[1]);
	expect_failure(LOCKER_CONNECT, "no CA");
	assert_int_equal(setenv("SSL_CERT_FILE", path("ca.crt"), 1), 0);
	expect_service(0);
	assert_int_equal(unsetenv("SSL_CERT_FILE"), 0);
}

/* As after chroot(). Danger: one wrong certificate costs the client its CAs for good. */
static void test_tls_cas_that_are_out_of_reach_are_kept(void **state)
{
	assert_int_equal(setenv("SSL_CERT_FILE", path("ca.crt"), 1), 0);
	secure((struct locker_security){.tls = true});
	for (size_t i = 0; i < WORLD_NODES; i++)
		speak_tls(i, "other");
	expect_failure(LOCKER_PROTOCOL, "no CA");
	assert_int_equal(setenv("SSL_CERT_FILE", path("none"), 1), 0);
	for (size_t i = 0; i < WORLD_NODES; i++)
		speak_tls(i, ".");
	expect_service(0);
	assert_int_equal(unsetenv("SSL_CERT_FILE"), 0);
}

static void test_tls_refuses_what_makes_no_sense(void **state)
{
	static const struct locker_security bad[] = {
		{0},
		{.tls = true, .user = "kit"},
		{.cert = "a"},
		{.key = "a"},
		{.cacert = ""},
		{.server_name = ""},
		{.cacert = "a", .insecure = true},
		{.tls = true, .reserved = {"more"}},
		{.tls = true, .reserved_bools = {true}},
	};

	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		assert_int_equal(locker_client_secure(world.client, &bad[i]), LOCKER_USAGE);
	secure((struct locker_security){.tls = true});
	assert_int_equal(locker_client_secure(world.client, &(struct locker_security){.tls = true}),
		LOCKER_USAGE);
}

/* Programs that were built before there was TLS pass what they know. */
static void test_tls_struct_is_as_before(void **state)
{
	struct before {
		const char *user, *password, *password_file;
		const void *reserved[9];
	};

	static_assert(sizeof(struct before) == sizeof(struct locker_security), "size");
	static_assert(offsetof(struct before, password_file) ==
			      offsetof(struct locker_security, password_file),
		"offsets");
	const struct before old = {.password = "geheim"};
	struct locker_security now;
	memcpy(&now, &old, sizeof now);
	secure(now);
	assert_null(world.client->encryption);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_tls_commands_pass),
		TEST(test_tls_name),
		TEST(test_tls_another_name),
		TEST(test_tls_another_ca),
		TEST(test_tls_cas_of_the_machine),
		TEST(test_tls_expired),
		TEST(test_tls_unverified),
		TEST(test_tls_one_bad_certificate),
		TEST(test_tls_nodes_without),
		TEST(test_tls_certificate_of_the_client),
		TEST(test_tls_no_certificate_of_the_client),
		TEST(test_tls_handshakes_take_turns),
		TEST(test_tls_a_busy_node_is_alive),
		TEST(test_tls_half_a_handshake),
		TEST(test_tls_a_session_goes_on_at_the_next_node),
		TEST(test_tls_many_answers_in_one_piece),
		TEST(test_tls_writes_are_repeated),
		TEST(test_tls_direct_connections),
		TEST(test_tls_files_change),
		TEST(test_tls_bad_files_are_not_read_for_each_dial),
		TEST(test_tls_completed_file_is_read_at_once),
		TEST(test_tls_files_are_found_after_chdir),
		TEST(test_tls_a_long_path_leaves_room_for_the_cause),
		TEST(test_tls_cas_of_the_machine_are_read_anew),
		TEST(test_tls_cas_are_read_anew_beside_a_dead_node),
		TEST(test_tls_cas_that_are_out_of_reach_are_kept),
		TEST(test_tls_refuses_what_makes_no_sense),
		TEST(test_tls_struct_is_as_before),
	};
	return cmocka_run_group_tests_name("locker_tls", tests, NULL, NULL);
}
