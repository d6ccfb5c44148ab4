/* Bytes in and out of links, their bounds and their ends. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <sys/socket.h>
#include <unistd.h>

#include "clock/instant.h"
#include "io_world.h"

/* ---- bytes in and out ---- */

static void test_io_joins_fragments_of_one_byte(void **state)
{
	(void)state;
	struct server *s = server_new(ECHO_FRAMES);
	int fd = client_new(s);
	int one = 1;
	assert_int_equal(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one), 0);
	pump(fd, 0, 20 * (size_t)FRAME_BYTES, 1);
	(void)close(fd);
	server_end(s);
}

static void test_io_carries_200_kb_both_ways(void **state)
{
	(void)state;
	struct server *s = server_new(ECHO);
	int fd = client_new(s);
	pump(fd, 0, 200 * KB, SIZE_MAX);
	struct io *io = atomic_load(&s->io);
	assert_int_equal(io_stats(io)->recv_bytes, 200 * KB);
	(void)close(fd);
	server_end(s);
}

static void test_io_resends_the_rest_with_tiny_socket_buffers(void **state)
{
	(void)state;
	struct server *s = server_prepare(ECHO);
	int tiny = 1;
	assert_int_equal(
		setsockopt(s->cfg.listen_fd, SOL_SOCKET, SO_SNDBUF, &tiny, sizeof tiny), 0);
	server_start(s);
	int fd = client_new(s);
	pump(fd, 0, 300 * KB, SIZE_MAX);
	(void)close(fd);
	server_end(s);
}

/* A shard holds answers back for a fuller packet, also in the loop in which a send completes. */
static void test_io_completed_send_takes_no_held_output_along(void **state)
{
	(void)state;
	uint8_t rest[2];
	struct server *s = server_new(ECHO_AND_MORE);
	int fd = client_new(s);
	pump(fd, 0, 1, 1);
	for (unsigned loop = 1; loop <= 2; loop++) {
		atomic_fetch_add(&s->mail, 1);
		wake(s);
		wait_for_count(&s->mail_seen, loop);
	}
	assert_int_equal(io_stats(atomic_load(&s->io))->sends, 1);
	assert_int_equal(shutdown(fd, SHUT_WR), 0);
	assert_int_equal(read_to_end(fd, rest, sizeof rest), 1);
	assert_int_equal(rest[0], '!');
	(void)close(fd);
	server_end(s);
}

static void test_io_ends_its_output_after_the_last_send(void **state)
{
	(void)state;
	uint8_t byte;
	struct server *s = server_new(ECHO_AND_END);
	int fd = client_new(s);
	pump(fd, 0, 1, 1);
	assert_true(wait_for(fd, POLLIN));
	assert_int_equal(read(fd, &byte, 1), 0);
	(void)close(fd);
	server_end(s);
}

static void test_io_serves_many_connections(void **state)
{
	(void)state;
	enum { CLIENTS = 150, BYTES = 3000 };
	struct server *s = server_new(ECHO);
	int fds[CLIENTS];
	size_t sent[CLIENTS] = {};
	for (int i = 0; i < CLIENTS; i++)
		fds[i] = client_new(s);
	for (int i = 0; i < CLIENTS; i++)
		while (sent[i] < BYTES)
			assert_true(send_some(fds[i], &sent[i], BYTES, 1000));
	for (int i = 0; i < CLIENTS; i++) {
		pump(fds[i], sent[i], BYTES, 1);
		(void)close(fds[i]);
	}
	wait_for_count(&s->closes, CLIENTS);
	server_end(s);
}

/* All at once through a pool much smaller than what arrives. */
static void storm(struct server *s, unsigned clients, size_t bytes)
{
	int fds[64];
	size_t sent[64] = {}, got[64] = {};
	unsigned done = 0;
	assert_true(clients <= 64);
	for (unsigned i = 0; i < clients; i++)
		fds[i] = client_new(s);
	for (unsigned idle = 0; done < clients;) {
		size_t before = 0, after = 0;
		done = 0;
		for (unsigned i = 0; i < clients; i++) {
			before += sent[i] + got[i];
			assert_true(send_some(fds[i], &sent[i], bytes, SIZE_MAX));
			assert_true(receive_some(fds[i], &got[i]));
			after += sent[i] + got[i];
			done += got[i] == bytes;
		}
		idle = after > before ? 0 : idle + 1;
		assert_true(idle < PATIENCE_S * 1000);
		if (idle > 0)
			(void)usleep(1000);
	}
	for (unsigned i = 0; i < clients; i++)
		(void)close(fds[i]);
}

static void test_io_survives_a_storm_on_four_buffers(void **state)
{
	(void)state;
	struct server *s = server_prepare(ECHO);
	s->cfg.client_buffers = 4;
	server_start(s);
	storm(s, 40, 64 * KB);
	assert_true(io_stats(atomic_load(&s->io))->no_buffers > 0);
	server_end(s);
}

static void test_io_survives_a_completion_queue_of_eight(void **state)
{
	(void)state;
	struct server *s = server_prepare(ECHO);
	s->cfg.entries = 4;
	s->cfg.cq_entries = 8;
	server_start(s);
	storm(s, 40, 64 * KB);
	assert_true(io_stats(atomic_load(&s->io))->rearms > 0);
	server_end(s);
}

static void test_io_spins_and_still_serves(void **state)
{
	(void)state;
	struct server *s = server_prepare(ECHO);
	s->cfg.spin_us = 1000000;
	server_start(s);
	int fd = client_new(s);
	for (unsigned i = 0; i < 100; i++)
		pump(fd, 0, 10, SIZE_MAX);
	const struct io_stats *stats = io_stats(atomic_load(&s->io));
	/* Nothing else happens, so it has to. */
	for (int tries = 0; stats->spins == 0; tries++) {
		assert_true(tries < PATIENCE_S * 1000);
		(void)usleep(1000);
	}
	pump(fd, 0, 10, SIZE_MAX);
	(void)close(fd);
	server_end(s);
}

/* Danger: timers are late by the spin, and output for which it has found room waits a second. The
 * server counts such a sleep as a fault. */
static void test_io_sleeps_by_no_wait_from_before_a_spin(void **state)
{
	struct server *s = server_prepare(ECHO);
	s->cfg.spin_us = 20000;
	server_start(s);
	int fd = client_new(s);
	const struct io_stats *stats = io_stats(atomic_load(&s->io));
	for (int round = 0; round < 3 || stats->spins == 0; round++) {
		assert_true(round < PATIENCE_S * 20);
		pump(fd, 0, 10, SIZE_MAX);
		(void)usleep(50000);
	}
	assert_int_equal(s->faults, 0);
	(void)close(fd);
	server_end(s);
}

/* The short send is made up, so that its length is known. */
static void test_io_keeps_the_rest_of_a_short_send(void **state)
{
	(void)state;
	struct io *io = calloc(1, sizeof *io);
	struct conn *c = calloc(1, sizeof *c);
	assert_non_null(io);
	assert_non_null(c);
	list_init(&io->todo[LINK_CLIENT]);
	list_init(&c->todo);
	c->state = CONN_OPEN;
	assert_int_equal(buf_append(&c->sending, "0123456789", 10), 0);
	stream_sent(io, c, 4);
	assert_int_equal(c->link.in_flight_bytes, 6);
	assert_int_equal(c->sent_bytes, 4);
	assert_false(list_empty(&c->todo));
	stream_sent(io, c, 6);
	assert_int_equal(c->link.in_flight_bytes, 0);
	assert_int_equal(c->sending.len, 0);
	buf_fini(&c->sending);
	free(c);
	free(io);
}

/* ---- bounds ---- */

static void test_io_lets_the_handler_drop_a_slow_reader(void **state)
{
	(void)state;
	struct server *s = server_prepare(ECHO);
	int small = 4096;
	s->cfg.output_max_bytes = 256 * KB;
	assert_int_equal(
		setsockopt(s->cfg.listen_fd, SOL_SOCKET, SO_SNDBUF, &small, sizeof small), 0);
	server_start(s);
	int fd = client_new(s);
	size_t sent = 0;
	while (send_some(fd, &sent, SIZE_MAX, SIZE_MAX) && atomic_load(&s->closes) == 0)
		(void)usleep(10);
	wait_for_count(&s->closes, 1);
	(void)close(fd);
	server_end(s);
}

static void test_io_closes_a_link_whose_input_is_never_used(void **state)
{
	(void)state;
	struct server *s = server_new(HOARD);
	int fd = client_new(s);
	size_t sent = 0;
	while (send_some(fd, &sent, SIZE_MAX, SIZE_MAX) && atomic_load(&s->closes) == 0)
		(void)usleep(10);
	wait_for_count(&s->closes, 1);
	assert_true(atomic_load(&s->longest_data) <= INPUT_MAX_BYTES + BUFFER_BYTES);
	(void)close(fd);
	server_end(s);
}

static void test_io_keeps_order_over_pause_and_resume(void **state)
{
	(void)state;
	struct server *s = server_new(ECHO_SLOWLY);
	int fd = client_new(s);
	pump(fd, 0, 300 * KB, SIZE_MAX);
	(void)close(fd);
	server_end(s);
}

static void test_io_stops_receiving_while_paused(void **state)
{
	(void)state;
	enum { BUFFERS = 16, STILL_MS = 200 };
	struct server *s = server_prepare(HOLD);
	s->cfg.client_buffers = BUFFERS;
	server_start(s);
	int fd = client_new(s);
	size_t sent = 0;
	struct pollfd p = {.fd = fd, .events = POLLOUT};
	struct io *io = atomic_load(&s->io);
	/* Until it has taken what it may and the sockets' buffers are full on both sides. */
	while (poll(&p, 1, STILL_MS) == 1 || io_stats(io)->recv_bytes < INPUT_MAX_BYTES)
		assert_true(send_some(fd, &sent, SIZE_MAX, SIZE_MAX));
	size_t taken = io_stats(io)->recv_bytes;
	assert_true(taken >= INPUT_MAX_BYTES);
	assert_true(taken <= INPUT_MAX_BYTES + 2 * (size_t)BUFFERS * BUFFER_BYTES);
	assert_true(sent > taken);
	/* Resumed, everything comes, in order. */
	atomic_fetch_add(&s->mail, 1);
	wake(s);
	pump(fd, sent, sent, 0);
	(void)close(fd);
	server_end(s);
}

/* What a link has to offer and is not wanted must not keep the thread awake. */
static void test_io_sleeps_beside_a_paused_link(void **state)
{
	(void)state;
	enum { STILL_MS = 300, FEW = 10 };
	struct server *s = server_new(HOLD);
	struct io *io = atomic_load(&s->io);
	int fd = client_new(s);
	size_t sent = 0;
	while (io_stats(io)->recv_bytes < INPUT_MAX_BYTES) {
		assert_true(send_some(fd, &sent, SIZE_MAX, SIZE_MAX));
		(void)usleep(100);
	}
	(void)usleep(STILL_MS * 1000);
	struct instant then = instant_now();
	uint64_t loops = io_stats(io)->loops;
	(void)usleep(STILL_MS * 1000);
	loops = io_stats(io)->loops - loops;
	/* It looks round once a second. */
	assert_true(loops <= FEW + (uint64_t)elapsed_ns(then) / SECOND_NS);
	(void)close(fd);
	server_end(s);
}

/* A read that ends at the mark of an urgent byte is short, although more has come. */
static void test_io_reads_on_behind_an_urgent_byte(void **state)
{
	(void)state;
	struct server *s = server_new(ECHO);
	int fd = client_new(s);
	for (int i = 0; i < 50; i++) {
		uint8_t reply[8];
		size_t got = 0;
		assert_int_equal(send(fd, "ab", 2, MSG_NOSIGNAL), 2);
		assert_int_equal(send(fd, "!", 1, MSG_NOSIGNAL | MSG_OOB), 1);
		assert_int_equal(send(fd, "cd", 2, MSG_NOSIGNAL), 2);
		while (got < 4) {
			assert_true(wait_for(fd, POLLIN));
			ssize_t n = recv(fd, reply + got, sizeof reply - got, MSG_DONTWAIT);
			assert_true(n > 0);
			got += (size_t)n;
		}
		assert_memory_equal(reply, "abcd", 4);
	}
	(void)close(fd);
	server_end(s);
}

static void test_io_answers_clients_beyond_the_limit(void **state)
{
	(void)state;
	struct server *s = server_prepare(ECHO);
	s->cfg.max_links = 2;
	server_start(s);
	int a = client_new(s), b = client_new(s);
	pump(a, 0, 100, SIZE_MAX);
	pump(b, 0, 100, SIZE_MAX);
	int c = client_new(s);
	uint8_t reply[64];
	size_t n = read_to_end(c, reply, sizeof reply);
	assert_int_equal(n, strlen(FULL_REPLY));
	assert_memory_equal(reply, FULL_REPLY, n);
	assert_int_equal(io_stats(atomic_load(&s->io))->refused, 1);
	(void)close(c);
	/* A place that became free is given away again. */
	(void)close(a);
	wait_for_count(&s->closes, 1);
	a = client_new(s);
	pump(a, 0, 100, SIZE_MAX);
	(void)close(a);
	(void)close(b);
	server_end(s);
}

/* The result of an accept on some kernels when the completion queue overflows: no connection, but a
 * poll mask, whose number may be the descriptor of one. */
static void test_io_takes_no_poll_mask_for_a_connection(void **state)
{
	(void)state;
	enum { MASK = 0xc3 };
	const struct ring_cqe mask = {.res = MASK, .flags = IORING_CQE_F_MORE};
	struct io *io = calloc(1, sizeof *io);
	assert_non_null(io);
	int pair[2];
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
	assert_int_equal(dup2(pair[0], MASK), MASK);
	accept_note_link(MASK, true);
	accept_done(io, &mask);
	assert_int_equal(send(MASK, "x", 1, MSG_NOSIGNAL), 1);
	accept_note_link(MASK, false);
	(void)close(MASK);
	accept_done(io, &mask);
	/* Nor may it be a socket of somebody else: one that listens, or has not been accepted here.
	 */
	char why[256];
	int other = -1;
	assert_int_equal(io_listen("127.0.0.1:0", false, &io->listeners[0], why, sizeof why), 0);
	assert_int_equal(io_listen("127.0.0.1:0", false, &other, why, sizeof why), 0);
	const int others[] = {io->listeners[0], other, pair[0]};
	for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
		assert_int_equal(dup2(others[i], MASK), MASK);
		accept_done(io, &mask);
		assert_true(fcntl(MASK, F_GETFD) >= 0);
	}
	(void)close(MASK);
	(void)close(io->listeners[0]);
	(void)close(other);
	assert_int_equal(io->stats.accepts + io->stats.refused, 0);
	(void)close(pair[0]);
	(void)close(pair[1]);
	free(io);
}

static void test_io_accepts_again_when_descriptors_are_back(void **state)
{
	(void)state;
	enum { FILES = 256, STILL_MS = 50 };
	struct rlimit usual;
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &usual), 0);
	/* The kernel notes the limit when the accept is armed: lower it before. */
	const struct rlimit few = {.rlim_cur = FILES, .rlim_max = usual.rlim_max};
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
	struct server *s = server_new(ECHO);
	int clients[2] = {socket(AF_INET, SOCK_STREAM, 0), socket(AF_INET, SOCK_STREAM, 0)};
	struct sockaddr_in in;
	socklen_t len = sizeof in;
	assert_int_equal(getsockname(s->cfg.listen_fd, (struct sockaddr *)&in, &len), 0);
	int spare[FILES];
	unsigned n = 0;
	while (n < FILES && (spare[n] = dup(s->wake_fds[0])) >= 0)
		n++;
	assert_true(n > 0 && n < FILES);
	for (int i = 0; i < 2; i++)
		assert_int_equal(connect(clients[i], (struct sockaddr *)&in, len), 0);
	(void)usleep(STILL_MS * 1000);
	assert_int_equal(atomic_load(&s->opens), 0);
	while (n > 0)
		(void)close(spare[--n]);
	for (int i = 0; i < 2; i++) {
		pump(clients[i], 0, 1000, SIZE_MAX);
		(void)close(clients[i]);
	}
	server_end(s);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
}

/* ---- closing ---- */

static void test_io_sends_what_a_refusing_handler_said(void **state)
{
	(void)state;
	struct server *s = server_new(REFUSE);
	int fd = client_new(s);
	uint8_t reply[64];
	assert_int_equal(read_to_end(fd, reply, sizeof reply), 3);
	assert_memory_equal(reply, "no\n", 3);
	(void)close(fd);
	wait_for_count(&s->closes, 1);
	server_end(s);
}

static void test_io_flushes_before_it_closes(void **state)
{
	(void)state;
	struct server *s = server_prepare(LAST_WORDS);
	s->cfg.client_buffers = 4;
	server_start(s);
	int fd = client_new(s);
	/* More than the server receives, which must not cost us its answer. */
	static const uint8_t question[10 * BUFFER_BYTES];
	assert_int_equal(send(fd, question, sizeof question, MSG_NOSIGNAL), sizeof question);
	assert_int_equal(read_to_end(fd, NULL, 0), 200000);
	(void)close(fd);
	server_end(s);
}

static void test_io_answers_a_client_that_half_closes(void **state)
{
	(void)state;
	struct server *s = server_new(ECHO);
	int fd = client_new(s);
	uint8_t reply[16];
	assert_int_equal(send(fd, "hello", 5, MSG_NOSIGNAL), 5);
	assert_int_equal(shutdown(fd, SHUT_WR), 0);
	assert_int_equal(read_to_end(fd, reply, sizeof reply), 5);
	assert_memory_equal(reply, "hello", 5);
	(void)close(fd);
	wait_for_count(&s->closes, 1);
	server_end(s);
}

/* Danger: for a cancel by descriptor the kernel walks all requests of the ring. Ten thousand links
 * that end together then stop the thread for seconds (bench/stalls.py). */
static void test_io_cancels_a_receive_by_its_name(void **state)
{
	static const uint8_t too_much[2 * BUFFER_BYTES];
	struct server *s = server_new(CUT);
	int fd = client_new(s);
	assert_int_equal(send(fd, too_much, sizeof too_much, MSG_NOSIGNAL), sizeof too_much);
	(void)read_to_end(fd, NULL, 0);
	const struct io_uring_sq *sq = &atomic_load(&s->io)->ring.uring.sq;
	unsigned cancels = 0;
	for (const struct io_uring_sqe *e = sq->sqes; e < sq->sqes + sq->ring_entries; e++) {
		cancels += e->opcode == IORING_OP_ASYNC_CANCEL;
		assert_true(e->opcode != IORING_OP_ASYNC_CANCEL || e->cancel_flags == 0);
	}
	assert_int_not_equal(cancels, 0);
	(void)close(fd);
	server_end(s);
}

static _Atomic int send_errno; /* of the next send(2) */

ssize_t send(int fd, const void *bytes, size_t n, int flags)
{
	int error = atomic_exchange(&send_errno, 0);
	if (error == 0)
		return sendto(fd, bytes, n, flags, NULL, 0);
	errno = error;
	return -1;
}

/* Danger: the socket is intact, so no receive ends. The client stays, and never hears an answer. */
static void test_io_ends_a_link_whose_send_has_failed(void **state)
{
	struct server *s = server_new(ECHO);
	int fd = client_new(s);
	send_errno = ENOBUFS;
	assert_int_equal(write(fd, "hello", 5), 5);
	assert_int_equal(read_to_end(fd, NULL, 0), 0);
	wait_for_count(&s->closes, 1);
	(void)close(fd);
	server_end(s);
}

static void test_io_closes_while_data_is_in_flight(void **state)
{
	(void)state;
	/* More lives than slots, so that slots with cut requests are used again. */
	enum { CLIENTS = 30, STEPS = 20, ROUNDS = 15 };
	struct server *s = server_prepare(CUT);
	s->cfg.max_links = CLIENTS;
	server_start(s);
	for (unsigned round = 1; round <= ROUNDS; round++) {
		int fds[CLIENTS];
		size_t sent[CLIENTS] = {};
		for (int i = 0; i < CLIENTS; i++)
			fds[i] = client_new(s);
		for (int k = 0; k < STEPS; k++)
			for (int i = 0; i < CLIENTS; i++)
				(void)send_some(fds[i], &sent[i], SIZE_MAX, SIZE_MAX);
		wait_for_count(&s->closes, round * CLIENTS);
		for (int i = 0; i < CLIENTS; i++)
			(void)close(fds[i]);
	}
	server_end(s);
}

/* Few slots, many short lives that end abruptly with bytes in both directions under way: no stream
 * may see a byte of another. */
static void test_io_reuses_slots_without_mixing_streams(void **state)
{
	(void)state;
	enum { LIVES = 300 };
	struct server *s = server_prepare(TAGGED);
	s->cfg.max_links = 4;
	server_start(s);
	for (int i = 0; i < LIVES; i++) {
		uint8_t mine[8000];
		memset(mine, i, sizeof mine);
		int fd = client_new(s);
		(void)!send(fd, mine, sizeof mine, MSG_NOSIGNAL);
		if (i % 3 == 0) {
			uint8_t back;
			assert_true(wait_for(fd, POLLIN));
			if (recv(fd, &back, 1, 0) == 1)
				assert_true(back == (uint8_t)i || back == '-');
		}
		struct linger reset = {.l_onoff = i % 2, .l_linger = 0};
		assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset), 0);
		(void)close(fd);
	}
	server_end(s);
}

static unsigned open_files(void)
{
	unsigned n = 0;
	DIR *d = opendir("/proc/self/fd");
	assert_non_null(d);
	while (readdir(d) != NULL)
		n++;
	(void)closedir(d);
	return n;
}

static void test_io_stop_with_100_connections_leaks_nothing(void **state)
{
	(void)state;
	enum { CLIENTS = 100 };
	unsigned before = open_files();
	struct server *s = server_new(ECHO);
	int fds[CLIENTS];
	for (int i = 0; i < CLIENTS; i++) {
		fds[i] = client_new(s);
		size_t sent = 0;
		assert_true(send_some(fds[i], &sent, 5000, SIZE_MAX));
	}
	wait_for_count(&s->opens, CLIENTS);
	server_end(s);
	for (int i = 0; i < CLIENTS; i++)
		(void)close(fds[i]);
	assert_int_equal(open_files(), before);
}

/* As of a program that a node is embedded in. */
static void test_io_hangs_up_although_a_child_has_the_socket(void **state)
{
	(void)state;
	struct server *s = server_new(ECHO);
	int fd = client_new(s);
	uint8_t byte = 1;
	assert_int_equal(send(fd, &byte, 1, MSG_NOSIGNAL), 1);
	assert_true(wait_for(fd, POLLIN));
	assert_int_equal(recv(fd, &byte, 1, 0), 1);
	pid_t child = fork();
	if (child == 0) {
		(void)close(fd);
		(void)alarm(60);
		for (;;)
			(void)pause();
	}
	server_end(s);
	assert_int_equal(read_to_end(fd, NULL, 0), 0);
	assert_int_equal(kill(child, SIGKILL), 0);
	assert_int_equal(waitpid(child, NULL, 0), child);
	(void)close(fd);
}

/* ---- the rest ---- */

static void test_io_adopts_a_peer(void **state)
{
	(void)state;
	struct server *s = server_prepare(ECHO);
	int fds[2];
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
	s->adopt_fd = fds[1];
	server_start(s);
	pump(fds[0], 0, 300 * KB, SIZE_MAX);
	(void)close(fds[0]);
	wait_for_count(&s->closes, 1);
	server_end(s);
}

static void test_io_wakes_from_another_thread(void **state)
{
	(void)state;
	enum { TIMES = 50 };
	struct server *s = server_new(ECHO);
	for (unsigned i = 1; i <= TIMES; i++) {
		atomic_store(&s->mail, i);
		wake(s);
		wait_for_count(&s->mail_seen, i);
		/* And it wakes others. */
		uint64_t wakes;
		assert_true(wait_for(s->wake_fds[1], POLLIN));
		assert_int_equal(read(s->wake_fds[1], &wakes, sizeof wakes), sizeof wakes);
		assert_int_equal(wakes, 1);
	}
	server_end(s);
}

static void test_io_describes_itself(void **state)
{
	(void)state;
	struct server *s = server_new(ECHO);
	const char *want = world_io == IO_EPOLL ? "epoll" : "io_uring sq 1024 cq 16384";
	struct io *io = atomic_load(&s->io);
	assert_non_null(strstr(io_describe(io), want));
	assert_non_null(strstr(want, io_env(io)->backend));
	server_end(s);
}

static int run_all(const char *name)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_io_joins_fragments_of_one_byte),
		cmocka_unit_test(test_io_carries_200_kb_both_ways),
		cmocka_unit_test(test_io_resends_the_rest_with_tiny_socket_buffers),
		cmocka_unit_test(test_io_completed_send_takes_no_held_output_along),
		cmocka_unit_test(test_io_ends_its_output_after_the_last_send),
		cmocka_unit_test(test_io_serves_many_connections),
		cmocka_unit_test(test_io_survives_a_storm_on_four_buffers),
		cmocka_unit_test(test_io_spins_and_still_serves),
		cmocka_unit_test(test_io_sleeps_by_no_wait_from_before_a_spin),
		cmocka_unit_test(test_io_keeps_the_rest_of_a_short_send),
		cmocka_unit_test(test_io_lets_the_handler_drop_a_slow_reader),
		cmocka_unit_test(test_io_closes_a_link_whose_input_is_never_used),
		cmocka_unit_test(test_io_keeps_order_over_pause_and_resume),
		cmocka_unit_test(test_io_stops_receiving_while_paused),
		cmocka_unit_test(test_io_sleeps_beside_a_paused_link),
		cmocka_unit_test(test_io_reads_on_behind_an_urgent_byte),
		cmocka_unit_test(test_io_answers_clients_beyond_the_limit),
		cmocka_unit_test(test_io_takes_no_poll_mask_for_a_connection),
		cmocka_unit_test(test_io_accepts_again_when_descriptors_are_back),
		cmocka_unit_test(test_io_sends_what_a_refusing_handler_said),
		cmocka_unit_test(test_io_flushes_before_it_closes),
		cmocka_unit_test(test_io_answers_a_client_that_half_closes),
		cmocka_unit_test(test_io_closes_while_data_is_in_flight),
		cmocka_unit_test(test_io_reuses_slots_without_mixing_streams),
		cmocka_unit_test(test_io_stop_with_100_connections_leaks_nothing),
		cmocka_unit_test(test_io_hangs_up_although_a_child_has_the_socket),
		cmocka_unit_test(test_io_adopts_a_peer),
		cmocka_unit_test(test_io_wakes_from_another_thread),
		cmocka_unit_test(test_io_describes_itself),
	};
	const struct CMUnitTest of_a_ring[] = {
		cmocka_unit_test(test_io_survives_a_completion_queue_of_eight),
		cmocka_unit_test(test_io_cancels_a_receive_by_its_name),
	};
	const struct CMUnitTest of_epoll[] = {
		cmocka_unit_test(test_io_ends_a_link_whose_send_has_failed),
	};
	int failed = cmocka_run_group_tests_name(name, tests, NULL, NULL);
	if (world_io == IO_URING)
		failed += cmocka_run_group_tests_name(name, of_a_ring, NULL, NULL);
	else
		failed += cmocka_run_group_tests_name(name, of_epoll, NULL, NULL);
	return failed;
}

int main(void)
{
	return run_with_each_backend(run_all);
}
