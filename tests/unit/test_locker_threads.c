/* Many threads on one client, and on one lock. What it finds ThreadSanitizer says (tools/test). */
#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/internal.h"

enum { THREADS = 4, ROUNDS = 150, CONNS_MAX = 64, LEASE_MS = 30 };

/* ---- a node that grants everything, on a thread of its own ---- */

static struct {
	pthread_t thread;
	int listen_fd, port;
	atomic_bool stop;
	atomic_uint token;
	unsigned lines;
	atomic_uint extensions;
} node;

static void push_news(struct buf *out, struct bytes key)
{
	resp_push(out, 5);
	resp_bulk_str(out, "observe");
	resp_bulk(out, key);
	resp_bulk_str(out, "granted");
	resp_bulk_str(out, "somebody");
	resp_int(out, 1 + node.token++);
}

/* True: that was all. */
static bool answer_in_passing(struct buf *out, const struct resp_request *request)
{
	struct bytes word = request->argv[0];

	if (bytes_eq(word, bytes_str("READ"))) {
		resp_null(out, true);
	} else if (bytes_eq(word, bytes_str("CANCEL"))) {
		resp_int(out, 0);
	} else if (bytes_eq(word, bytes_str("UNOBSERVE"))) {
		resp_simple(out, "OK");
	} else if (bytes_eq(word, bytes_str("OBSERVE"))) {
		push_news(out, request->argv[1]);
		resp_simple(out, "OK");
	} else {
		return false;
	}
	return true;
}

static void answer(struct buf *out, const struct resp_request *request)
{
	bool hello = bytes_eq(request->argv[0], bytes_str("HELLO"));
	bool extend = bytes_eq(request->argv[0], bytes_str("EXTEND"));
	bool async = request->argc > 6 && bytes_eq(request->argv[6], bytes_str("ASYNC"));

	node.extensions += extend;
	if (answer_in_passing(out, request))
		return;
	if (async) {
		unsigned id = node.lines++;
		resp_array(out, 2);
		resp_simple(out, "QUEUED");
		resp_int(out, id);
		resp_push(out, 3);
		resp_bulk_str(out, "lock");
		resp_int(out, id);
	}
	resp_map(out, true, hello ? 1 : 3);
	if (hello) {
		resp_bulk_str(out, "server");
		resp_bulk_str(out, "locker");
		return;
	}
	resp_bulk_str(out, "token");
	resp_int(out, extend ? 1 : 1 + node.token++);
	resp_bulk_str(out, "valid-ms");
	resp_int(out, LEASE_MS);
	resp_bulk_str(out, "quorum");
	resp_int(out, 1);
}

static bool serve(int fd)
{
	static uint8_t in[65536];
	struct resp_request request;
	struct buf out;
	const char *why;
	size_t used, done = 0;
	ssize_t n = recv(fd, in, sizeof in, 0);

	if (n <= 0)
		return false;
	buf_init(&out, 0);
	/* What is cut off at the end is lost: commands here are short, and come whole. */
	while (done < (size_t)n &&
		resp_parse(in + done, (size_t)n - done, &request, &used, &why) == RESP_OK) {
		answer(&out, &request);
		done += used;
	}
	(void)!send(fd, out.data, out.len, MSG_NOSIGNAL);
	buf_fini(&out);
	return true;
}

static void *node_main(void *context)
{
	struct epoll_event event = {.events = EPOLLIN, .data.fd = node.listen_fd};
	int epoll_fd = epoll_create1(0);

	epoll_ctl(epoll_fd, EPOLL_CTL_ADD, node.listen_fd, &event);
	while (!node.stop) {
		if (epoll_wait(epoll_fd, &event, 1, 20) != 1)
			continue;
		int fd = event.data.fd;
		if (fd != node.listen_fd && !serve(fd))
			close(fd);
		if (fd != node.listen_fd)
			continue;
		event.events = EPOLLIN;
		event.data.fd = accept(fd, NULL, NULL);
		epoll_ctl(epoll_fd, EPOLL_CTL_ADD, event.data.fd, &event);
	}
	close(epoll_fd);
	return NULL;
}

static void node_open(void)
{
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t bytes = sizeof a;

	node.stop = false;
	node.listen_fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(bind(node.listen_fd, (struct sockaddr *)&a, sizeof a), 0);
	assert_int_equal(listen(node.listen_fd, 16), 0);
	assert_int_equal(getsockname(node.listen_fd, (struct sockaddr *)&a, &bytes), 0);
	node.port = ntohs(a.sin_port);
	assert_int_equal(pthread_create(&node.thread, NULL, node_main, NULL), 0);
}

static void node_close(void)
{
	node.stop = true;
	pthread_join(node.thread, NULL);
	close(node.listen_fd);
}

/* ---- those who use it ---- */

static struct locker_client *client;
static struct locker_lock *shared;
static atomic_uint taken, called;

static void on_event(void *context, struct locker_lock *lock, enum locker_event event,
	enum locker_outcome reason)
{
	(void)locker_lock_valid(lock);
}

static void on_reply(void *context, const struct locker_reply *reply)
{
	called++;
}

static struct locker_lock *make_lock(const char *key, bool extend)
{
	struct locker_lock_options options = {.key = locker_text(key),
		.ttl_ms = LEASE_MS,
		.extend = extend,
		.on_event = on_event};
	struct locker_lock *lock = NULL;

	(void)locker_lock_new(client, &options, &lock);
	return lock;
}

static void on_election(void *context, struct locker_election *election,
	enum locker_election_event event, enum locker_outcome reason)
{
	struct locker_reply leader;

	if (event == LOCKER_ELECTED && locker_election_token(election) % 2)
		(void)locker_election_resign(election);
	(void)locker_election_leader(election, &leader);
	/* Also while another thread frees it. */
	(void)locker_election_campaign(election);
}

static struct locker_election *make_election(void)
{
	struct locker_election_options options = {.key = locker_text("post"),
		.name = locker_text("me"),
		.ttl_ms = LEASE_MS,
		.observe = true,
		.on_event = on_election};
	struct locker_election *election = NULL;

	(void)locker_election_new(client, &options, &election);
	(void)locker_election_campaign(election);
	return election;
}

static void *user_main(void *context)
{
	struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};

	for (int i = 0; i < ROUNDS; i++) {
		struct locker_lock *own = make_lock("own", i % 2);
		struct locker_election *election = make_election();
		if (locker_acquire(own, 0, NULL) == LOCKER_OK && i % 3 == 0)
			(void)locker_release(own, NULL);
		if (locker_acquire(shared, 0, NULL) == LOCKER_OK)
			taken++;
		(void)locker_lock_valid(shared);
		(void)locker_lock_remaining_ms(shared);
		(void)locker_lock_token(shared);
		if (i % 4 == 0)
			usleep(1000 * LEASE_MS / 3);
		if (i % 7 == 0)
			(void)locker_release(shared, NULL);
		(void)locker_extend(shared, LEASE_MS, NULL);
		(void)locker_call(client, &read, NULL);
		if (locker_submit(client, &read, on_reply, NULL) != LOCKER_OK)
			called++;
		(void)locker_update(own, locker_text("new"), NULL);
		locker_election_free(election);
		locker_lock_free(own);
	}
	return NULL;
}

static void run(bool own_loop)
{
	pthread_t users[THREADS];
	char nodes[32];
	struct locker_client_options options = {.nodes = nodes, .own_loop = own_loop};

	node_open();
	taken = called = node.extensions = 0;
	(void)snprintf(nodes, sizeof nodes, "127.0.0.1:%d", node.port);
	assert_int_equal(locker_client_new(&options, &client), LOCKER_OK);
	shared = make_lock("shared", true);
	for (size_t i = 0; i < THREADS; i++)
		assert_int_equal(pthread_create(&users[i], NULL, user_main, NULL), 0);
	for (size_t i = 0; i < THREADS; i++)
		pthread_join(users[i], NULL);
	locker_lock_free(shared);
	assert_int_equal(locker_client_free(client), LOCKER_OK);
	node_close();
	assert_int_equal(called, THREADS * ROUNDS);
	assert_true(taken > 0);
	assert_true(node.extensions > 0);
}

static void test_threads_with_the_clients_own(void **state)
{
	run(false);
}

static void test_threads_that_drive_in_turn(void **state)
{
	run(true);
}

static long sleeps;

static void *sleeper_main(void *waiter)
{
	struct rusage used;

	client_lock(client);
	(void)waiter_wait(client, waiter);
	client_unlock(client);
	(void)getrusage(RUSAGE_THREAD, &used);
	sleeps = used.ru_nvcsw;
	return NULL;
}

/* Danger: hundreds of threads that wait for locks starve the thread that extends. */
static void test_answer_wakes_only_its_own_caller(void **state)
{
	enum { CALLS = 500 };
	const struct locker_command lock = {
		.verb = LOCKER_LOCK, .key = locker_text("k"), .ttl_ms = LEASE_MS};
	struct locker_reply reply;
	struct waiter waiter;
	pthread_t sleeper;
	char nodes[32];

	node_open();
	(void)snprintf(nodes, sizeof nodes, "127.0.0.1:%d", node.port);
	assert_int_equal(
		locker_client_new(&(struct locker_client_options){.nodes = nodes}, &client),
		LOCKER_OK);
	waiter_init(&waiter, NULL);
	assert_int_equal(pthread_create(&sleeper, NULL, sleeper_main, &waiter), 0);
	for (int i = 0; i < CALLS; i++)
		assert_int_equal(locker_call(client, &lock, &reply), LOCKER_OK);
	client_lock(client);
	waiter.hearer.hear(client, &waiter.hearer, &reply);
	client_unlock(client);
	pthread_join(sleeper, NULL);
	assert_int_equal(locker_client_free(client), LOCKER_OK);
	node_close();
	assert_true(sleeps < CALLS / 4);
}

static bool has_dead_connections(void)
{
	pthread_mutex_lock(&client->mutex);
	bool has = client->dead != NULL;
	pthread_mutex_unlock(&client->mutex);
	return has;
}

/* Danger: while the kernel refuses every dial, each blocking call leaves a connection behind. */
static void test_calls_that_cannot_dial_keep_no_memory(void **state)
{
	const struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};
	struct locker_reply reply;
	struct rlimit files;

	assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
	for (int own_loop = 0; own_loop < 2; own_loop++) {
		struct locker_client_options options = {
			.nodes = "127.0.0.1:1", .own_loop = own_loop};
		assert_int_equal(locker_client_new(&options, &client), LOCKER_OK);
		assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, files.rlim_max}), 0);
		unsigned refused = 0;
		for (int i = 0; i < 100; i++)
			refused += locker_call(client, &read, &reply) == LOCKER_MEMORY;
		assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
		assert_int_equal(refused, 100);
		for (int ms = 0; ms < 10000 && has_dead_connections(); ms++)
			(void)usleep(1000);
		assert_false(has_dead_connections());
		assert_int_equal(locker_client_free(client), LOCKER_OK);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_calls_that_cannot_dial_keep_no_memory),
		cmocka_unit_test(test_threads_with_the_clients_own),
		cmocka_unit_test(test_threads_that_drive_in_turn),
		cmocka_unit_test(test_answer_wakes_only_its_own_caller),
	};
	return cmocka_run_group_tests_name("locker_threads", tests, NULL, NULL);
}
