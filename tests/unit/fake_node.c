#include "fake_node.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

enum { STEPS_MAX = 3000, SETTLE_STEPS = 30 };

static void fake_open(struct fake_node *n)
{
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t bytes = sizeof a;

	n->listen_fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
	assert_true(n->listen_fd >= 0);
	assert_int_equal(bind(n->listen_fd, (struct sockaddr *)&a, sizeof a), 0);
	assert_int_equal(listen(n->listen_fd, 16), 0);
	assert_int_equal(getsockname(n->listen_fd, (struct sockaddr *)&a, &bytes), 0);
	n->port = ntohs(a.sin_port);
}

static void fake_close(struct fake_node *n, size_t i)
{
	tls_free(n->conns[i].tls);
	close(n->conns[i].fd);
	buf_fini(&n->conns[i].in);
	n->conns[i] = n->conns[--n->n_conns];
}

void fake_hang_up(struct fake_node *n)
{
	while (n->n_conns > 0)
		fake_close(n, n->n_conns - 1);
}

void fake_refuse(struct fake_node *n)
{
	fake_hang_up(n);
	if (n->listen_fd >= 0)
		close(n->listen_fd);
	n->listen_fd = -1;
}

static void send_raw(struct fake_node *n, int fd, const char *raw, size_t bytes)
{
	for (size_t i = 0; i < n->n_conns; i++) {
		if (n->conns[i].fd == fd && n->conns[i].tls) {
			assert_int_equal(tls_write(n->conns[i].tls, raw, bytes), bytes);
			return;
		}
	}
	(void)!send(fd, raw, bytes, MSG_NOSIGNAL);
}

static void note(struct fake_node *n, int fd, const struct resp_request *request)
{
	static const char hello[] = "%2\r\n$6\r\nserver\r\n$6\r\nlocker\r\n$5\r\nproto\r\n:3\r\n";

	if (bytes_eq(request->argv[0], bytes_str("HELLO"))) {
		const char *greeting = n->greeting ? n->greeting : hello;
		send_raw(n, fd, greeting, strlen(greeting));
		return;
	}
	if (bytes_eq(request->argv[0], bytes_str("SHARDINFO"))) {
		const char *info = n->shardinfo ? n->shardinfo : "-ERR unknown command\r\n";
		send_raw(n, fd, info, strlen(info));
		return;
	}
	if (n->holder && bytes_eq(request->argv[0], bytes_str("HOLDER"))) {
		send_raw(n, fd, n->holder, strlen(n->holder));
		return;
	}
	if (bytes_eq(request->argv[0], bytes_str("PING"))) {
		n->pings++;
		send_raw(n, fd, "+PONG\r\n", 7);
		return;
	}
	assert_true(n->n_commands < FAKE_COMMANDS_MAX);
	struct fake_command *command = &n->commands[n->n_commands++];
	size_t used = 0;
	command->fd = fd;
	for (uint32_t i = 0; i < request->argc; i++)
		used += (size_t)snprintf(command->text + used, sizeof command->text - used,
			"%s%.*s", i > 0 ? " " : "", (int)request->argv[i].len,
			(const char *)request->argv[i].p);
}

static ssize_t fake_recv(struct fake_node *n, size_t i, uint8_t *room, size_t bytes)
{
	if (n->hung_fd != 0 && n->conns[i].fd == n->hung_fd)
		return -EAGAIN;
	if (n->conns[i].tls) {
		int r = n->conns[i].greeted ? 0 : tls_handshake(n->conns[i].tls);
		n->conns[i].greeted = r == 0;
		return r < 0 ? r : tls_read(n->conns[i].tls, room, bytes);
	}
	ssize_t done = recv(n->conns[i].fd, room, bytes, MSG_DONTWAIT);
	return done < 0 ? -errno : done;
}

/* False: it is at its end. */
static bool fake_read(struct fake_node *n, size_t i)
{
	struct resp_request request;
	const char *why;
	size_t used;
	int fd = n->conns[i].fd;
	struct buf *in = &n->conns[i].in;
	uint8_t *room = buf_reserve(in, 65536);
	ssize_t bytes = fake_recv(n, i, room, 65536);

	if (bytes <= 0)
		return bytes == -EAGAIN;
	/* As a node does with what is no command. */
	if (!n->conns[i].tls && room[0] == TLS_FIRST_BYTE) {
		send_raw(n, fd, "-ERR Protocol error\r\n", 21);
		return false;
	}
	in->len += (size_t)bytes;
	while (in->len > 0 && resp_parse(in->data, in->len, &request, &used, &why) == RESP_OK) {
		note(n, fd, &request);
		buf_drop_front(in, used);
	}
	return true;
}

static void fake_step(struct fake_node *n)
{
	int on = 1;
	int fd = n->listen_fd >= 0 && !n->crowded ? accept(n->listen_fd, NULL, NULL) : -1;

	if (fd >= 0) {
		(void)!setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
		assert_true(n->n_conns < FAKE_CONNS_MAX);
		n->conns[n->n_conns].fd = fd;
		n->conns[n->n_conns].tls = n->tls ? tls_accept(n->tls, fd) : NULL;
		n->conns[n->n_conns].greeted = false;
		buf_init(&n->conns[n->n_conns].in, 0);
		n->n_conns++;
	}
	for (size_t i = 0; i < n->n_conns && !n->silent;) {
		if (fake_read(n, i))
			i++;
		else
			fake_close(n, i);
	}
}

static void clock_read(void *context, struct instant *ret)
{
	const struct fake_world *w = context;

	*ret = w->now;
}

/* What a client does is the same by TLS: see tests/unit/meson.build. */
static void world_speak_tls(struct fake_world *w)
{
	const char *certs = getenv("LOCKER_TEST_BY_TLS");
	char cert[512], key[512], cacert[512], why[TLS_WHY_BYTES] = "";

	if (!certs)
		return;
	(void)snprintf(cert, sizeof cert, "%s/node.crt", certs);
	(void)snprintf(key, sizeof key, "%s/node.key", certs);
	(void)snprintf(cacert, sizeof cacert, "%s/ca.crt", certs);
	const struct tls_server files = {.cert = cert, .key = key};
	const struct locker_security security = {.cacert = cacert};
	for (size_t i = 0; i < WORLD_NODES; i++)
		w->nodes[i].tls = tls_server_new(&files, why);
	assert_string_equal(why, "");
	assert_int_equal(locker_client_secure(w->client, &security), LOCKER_OK);
}

void world_open(struct fake_world *w, struct locker_client_options options)
{
	char nodes[64];

	*w = (struct fake_world){.now = {.boot_ns = 5000000000, .raw_ns = 1000000000}};
	for (size_t i = 0; i < WORLD_NODES; i++)
		fake_open(&w->nodes[i]);
	(void)snprintf(nodes, sizeof nodes, "127.0.0.1:%d,127.0.0.1:%d", w->nodes[0].port,
		w->nodes[1].port);
	options.nodes = nodes;
	options.own_loop = true;
	struct client_clock clock = {.read = clock_read, .context = w};
	assert_int_equal(client_new(&options, clock, &w->client), LOCKER_OK);
	world_speak_tls(w);
}

void world_close(struct fake_world *w)
{
	/* Else the client would wait for them, by a clock that stands. */
	for (size_t i = 0; i < WORLD_NODES; i++)
		fake_refuse(&w->nodes[i]);
	assert_int_equal(locker_client_free(w->client), LOCKER_OK);
	for (size_t i = 0; i < WORLD_NODES; i++)
		tls_context_unref(w->nodes[i].tls);
}

void world_step(struct fake_world *w)
{
	struct pollfd p = {.fd = locker_fd(w->client), .events = POLLIN};

	(void)!poll(&p, 1, 1);
	assert_int_equal(locker_process(w->client), LOCKER_OK);
	for (size_t i = 0; i < WORLD_NODES; i++)
		fake_step(&w->nodes[i]);
}

void world_settle(struct fake_world *w)
{
	for (int i = 0; i < SETTLE_STEPS; i++)
		world_step(w);
}

void world_pass(struct fake_world *w, int64_t ms)
{
	w->now.boot_ns += ms * NS_PER_MS;
	w->now.raw_ns += ms * NS_PER_MS;
}

struct fake_command *world_expect_start(struct fake_world *w, size_t node, const char *text)
{
	struct fake_node *n = &w->nodes[node];

	for (int i = 0; i < STEPS_MAX && n->taken == n->n_commands; i++)
		world_step(w);
	if (n->taken == n->n_commands)
		fail_msg("node %zu got no '%s'", node, text);
	struct fake_command *command = &n->commands[n->taken++];
	if (strncmp(command->text, text, strlen(text)) != 0)
		fail_msg("node %zu got '%s', not '%s'", node, command->text, text);
	return command;
}

struct fake_command *world_expect(struct fake_world *w, size_t node, const char *text)
{
	struct fake_command *command = world_expect_start(w, node, text);

	assert_string_equal(command->text, text);
	return command;
}

void world_expect_nothing(struct fake_world *w)
{
	world_settle(w);
	for (size_t i = 0; i < WORLD_NODES; i++)
		if (w->nodes[i].taken != w->nodes[i].n_commands)
			fail_msg("node %zu got '%s'", i,
				w->nodes[i].commands[w->nodes[i].taken].text);
}

void world_answer(struct fake_world *w, const struct fake_command *command, const char *raw)
{
	for (size_t i = 0; i < WORLD_NODES; i++) {
		for (size_t k = 0; k < w->nodes[i].n_conns; k++) {
			if (w->nodes[i].conns[k].fd == command->fd) {
				send_raw(&w->nodes[i], command->fd, raw, strlen(raw));
				return;
			}
		}
	}
}

void heard_fn(void *context, const struct locker_reply *reply)
{
	struct heard *heard = context;

	heard->calls++;
	heard->reply = *reply;
}

enum locker_outcome world_await(struct fake_world *w, const struct heard *heard)
{
	for (int i = 0; i < STEPS_MAX && heard->calls == 0; i++)
		world_step(w);
	assert_int_equal(heard->calls, 1);
	return heard->reply.outcome;
}

void world_feel_pulse(struct fake_world *w)
{
	world_settle(w);
	world_pass(w, 1500);
	for (int i = 0; i < 3; i++)
		world_settle(w);
}
