/* Many clients that log in at the same time, with a connection and a lock each: what
 * bench/logins.py and tests/cluster/test_tls_library.py start.
 * usage: login-crowd CLIENTS LEASE-MS [CACERT]
 * With CACERT they come by TLS, and offer the last session that one of them had.
 * Each line of input, "LOCK NODES" or "EXTEND NODES", ends their connections and sends them to the
 * nodes in turn. A client whose connection ends before its answer goes on at the next node; after
 * all nodes it rests, as liblocker does. When all have their answer, one line tells the seconds
 * that took, how many connections ended early, how many sessions were resumed, and the seconds of
 * CPU time that the clients took. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "tls/tls.h"
#include "wire/resp.h"

enum {
	NODES_MAX = 16,
	USERS = 100,
	MACHINES = 250, /* addresses that they come from */
	EVENTS_MAX = 64,
	BEGIN_MAX = 16, /* at a time: who has an answer goes first, as on a machine of its own */
	READ_BYTES = 4096,
	REPLY_NODES_MAX = 64,
	REST_MS = 250,
	PATIENCE_MS = 60000,
};

#define PASSWORD "3u3sCsMYvXBsQmBhYAEXw5tqqP6GN5hb5IKFvxpdRbY"

enum state { SHAKES, ASKS, DONE };

struct client {
	enum state state;
	int fd;
	unsigned turns; /* nodes that it has tried */
	struct tls *tls;
	struct buf heard;
	int64_t begin_ms;    /* not before */
	struct client *next; /* of those that have to begin */
};

static struct client *clients;
static unsigned n_clients;
static const char *lease_ms;
static struct tls_context *context;
static int epoll_fd;

static struct sockaddr_in nodes[NODES_MAX];
static char names[NODES_MAX][INET_ADDRSTRLEN];
static unsigned n_nodes;
static char verb[16];
static struct client *first, **last; /* to begin, in order of time */
static unsigned n_left, n_early, n_resumed;

static void die(const char *what, const char *why)
{
	(void)fprintf(stderr, "login-crowd: %s: %s\n", what, why);
	exit(1);
}

static unsigned number(const char *text, unsigned max)
{
	char *end;
	unsigned long n = strtoul(text, &end, 10);
	if (n == 0 || n > max || *end != '\0')
		die("no number, or one out of range", text);
	return (unsigned)n;
}

static double seconds(clockid_t clock)
{
	struct timespec t;

	(void)clock_gettime(clock, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int64_t now_ms(void)
{
	return (int64_t)(seconds(CLOCK_MONOTONIC) * 1e3);
}

/* ---- a connection ---- */

static void begin_later(struct client *c, int64_t at_ms)
{
	c->begin_ms = at_ms;
	c->next = NULL;
	*last = c;
	last = &c->next;
}

static void hang_up(struct client *c)
{
	tls_free(c->tls);
	c->tls = NULL;
	c->heard.len = 0;
	if (c->fd >= 0)
		(void)close(c->fd);
	c->fd = -1;
}

static void begin(struct client *c)
{
	unsigned number = (unsigned)(c - clients);
	unsigned node = (number + c->turns) % n_nodes;
	struct epoll_event e = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = c};
	struct sockaddr_in own = {.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(0x7f010001U + ((number % MACHINES) << 8))};
	int on = 1;

	hang_up(c);
	c->state = SHAKES;
	c->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (c->fd < 0 || bind(c->fd, (struct sockaddr *)&own, sizeof own) < 0)
		die("no socket", strerror(errno));
	(void)setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	if (connect(c->fd, (struct sockaddr *)&nodes[node], sizeof nodes[node]) < 0 &&
		errno != EINPROGRESS)
		die("cannot connect", strerror(errno));
	c->tls = context ? tls_dial(context, c->fd, names[node]) : NULL;
	if ((context && !c->tls) || epoll_ctl(epoll_fd, EPOLL_CTL_ADD, c->fd, &e) < 0)
		die("no connection", strerror(errno));
}

static void ended_early(struct client *c)
{
	n_early++;
	c->turns++;
	hang_up(c);
	if (c->turns % n_nodes == 0)
		begin_later(c, now_ms() + REST_MS);
	else
		begin(c);
}

/* ---- what it says and hears ---- */

/* The greeting, and behind it what it came for. */
static void ask(struct client *c)
{
	unsigned number = (unsigned)(c - clients);
	char user[16], key[16], value[16];
	struct buf out;

	(void)snprintf(user, sizeof user, "user%u", number % USERS);
	(void)snprintf(key, sizeof key, "key%u", number);
	(void)snprintf(value, sizeof value, "client%u", number);
	const struct bytes greeting[] = {bytes_str("HELLO"), bytes_str("3"), bytes_str("AUTH"),
		bytes_str(user), bytes_str(PASSWORD)};
	const struct bytes wish[] = {
		bytes_str(verb), bytes_str(key), bytes_str(value), bytes_str(lease_ms)};
	buf_init(&out, 0);
	if (resp_command(&out, 5, greeting) < 0 || resp_command(&out, 4, wish) < 0)
		die("no request", "out of memory");
	ssize_t n = c->tls ? tls_write(c->tls, out.data, out.len)
			   : send(c->fd, out.data, out.len, MSG_NOSIGNAL);
	buf_fini(&out);
	c->state = ASKS;
	n_resumed += c->tls && tls_is_resumed(c->tls);
	if (n < 0)
		ended_early(c);
}

/* Both answers, or not yet. */
static bool is_answered(struct client *c)
{
	struct resp_value v[REPLY_NODES_MAX];
	size_t done = 0;

	for (unsigned i = 0; i < 2; i++) {
		size_t n, used;
		enum resp_status r = resp_reply_parse(
			c->heard.data + done, c->heard.len - done, v, REPLY_NODES_MAX, &n, &used);
		if (r == RESP_MORE)
			return false;
		if (r == RESP_ERROR || v->type != RESP_MAP)
			die("refused", r == RESP_OK && v->type == RESP_ERR ? (const char *)v->str.p
									   : "no such answer");
		done += used;
	}
	return true;
}

static ssize_t hear(struct client *c, uint8_t *room)
{
	if (c->tls)
		return tls_read(c->tls, room, READ_BYTES);
	ssize_t n = recv(c->fd, room, READ_BYTES, 0);
	return n < 0 ? -errno : n;
}

static void go_on(struct client *c)
{
	if (c->state == SHAKES) {
		int r = c->tls ? tls_handshake(c->tls) : 0;
		if (r == -EPROTO)
			die("no TLS", tls_why(c->tls));
		if (r == 0)
			ask(c);
		else if (r != -EAGAIN)
			ended_early(c);
	}
	while (c->state == ASKS && c->fd >= 0) {
		uint8_t *room = buf_reserve(&c->heard, READ_BYTES);
		ssize_t n = room ? hear(c, room) : -ENOMEM;
		if (n == -EAGAIN)
			return;
		if (n <= 0) {
			ended_early(c);
			return;
		}
		c->heard.len += (size_t)n;
		if (is_answered(c)) {
			c->state = DONE;
			buf_fini(&c->heard);
			n_left--;
		}
	}
}

/* ---- all of them ---- */

static void find_nodes(char *list)
{
	n_nodes = 0;
	for (char *at = strtok(list, ","); at && n_nodes < NODES_MAX; at = strtok(NULL, ",")) {
		char *port = strchr(at, ':');
		struct sockaddr_in *node = &nodes[n_nodes];
		if (port)
			*port++ = '\0';
		*node = (struct sockaddr_in){.sin_family = AF_INET,
			.sin_port = htons((uint16_t)(port ? number(port, UINT16_MAX) : 0))};
		if (!port || inet_pton(AF_INET, at, &node->sin_addr) != 1)
			die("no IPv4 address and port", at);
		(void)snprintf(names[n_nodes++], sizeof *names, "%s", at);
	}
	if (n_nodes == 0)
		die("no nodes", list);
}

static void begin_some(void)
{
	int64_t now = first ? now_ms() : 0;

	for (unsigned n = 0; n < BEGIN_MAX && first && first->begin_ms <= now; n++) {
		struct client *c = first;
		first = c->next;
		if (!first)
			last = &first;
		begin(c);
	}
}

static void run(void)
{
	struct epoll_event events[EVENTS_MAX];

	first = NULL;
	last = &first;
	n_left = n_clients;
	n_early = n_resumed = 0;
	for (unsigned i = 0; i < n_clients; i++) {
		clients[i].turns = 0;
		begin_later(&clients[i], 0);
	}
	while (n_left > 0) {
		begin_some();
		int64_t wait = first ? first->begin_ms - now_ms() : PATIENCE_MS;
		int n = epoll_wait(epoll_fd, events, EVENTS_MAX, wait > 0 ? (int)wait : 0);
		if (n == 0 && !first)
			die("no answer", "some clients hear nothing");
		for (int i = 0; i < n; i++) {
			struct client *c = events[i].data.ptr;
			if (c->state != DONE && c->fd >= 0)
				go_on(c);
		}
	}
}

int main(int argc, char **argv)
{
	struct rlimit files;
	char why[TLS_WHY_BYTES], line[512], list[sizeof line];

	if (argc < 3 || argc > 4)
		return 2;
	n_clients = number(argv[1], INT32_MAX);
	lease_ms = argv[2];
	clients = calloc(n_clients, sizeof *clients);
	epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (!clients || epoll_fd < 0)
		die("no clients", strerror(errno));
	for (unsigned i = 0; i < n_clients; i++)
		clients[i].fd = -1;
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
	const struct tls_client wish = {.cacert = argc > 3 ? argv[3] : NULL, .resume = true};
	if (argc > 3 && !(context = tls_client_new(&wish, why)))
		die("no TLS", why);
	while (fgets(line, sizeof line, stdin)) {
		if (sscanf(line, "%15s %511s", verb, list) != 2)
			return 2;
		find_nodes(list);
		double began = seconds(CLOCK_MONOTONIC), cpu = seconds(CLOCK_PROCESS_CPUTIME_ID);
		run();
		(void)printf("%.3f %u %u %.3f\n", seconds(CLOCK_MONOTONIC) - began, n_early,
			n_resumed, seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu);
		(void)fflush(stdout);
	}
	return 0;
}
