/* How a node that knows no configuration gets one, before anything else of it runs (--join). */
#include "transport/join.h"

#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "transport/sock.h"

enum {
	ANSWER_MS = 5000, /* for one try, from the connect on */
	PAUSE_MS = 1000,  /* between two tries */
};

struct try {
	const struct join *from;
	struct tls *tls; /* NULL: plain */
	int fd;
	uint64_t until_ms;
	char *why;
	size_t why_bytes;
};

[[gnu::format(printf, 3, 4)]] static int fail(int r, struct try *t, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	(void)vsnprintf(t->why, t->why_bytes, format, args);
	va_end(args);
	return r;
}

static uint64_t now_ms(const struct join *from)
{
	struct io_clock clock = *from->clock;
	struct clocks now;
	io_clock_read(&clock, &now);
	return now.mclk / 1000000;
}

/* 0: @fd (-1: none) is ready; -ETIMEDOUT; -EINTR: we are told to end. */
static int await(const struct join *from, int fd, short events, uint64_t until_ms)
{
	struct pollfd set[] = {
		{.fd = from->stop_fd, .events = POLLIN}, {.fd = fd, .events = events}};
	for (;;) {
		uint64_t now = now_ms(from);
		if (now >= until_ms)
			return -ETIMEDOUT;
		int r = poll(set, 2, (int)(until_ms - now));
		if (r > 0 && set[0].revents != 0)
			return -EINTR;
		if (r > 0)
			return 0;
	}
}

static int await_peer(struct try *t, short events)
{
	int r = await(t->from, t->fd, events, t->until_ms);
	return r == -ETIMEDOUT ? fail(r, t, "no answer within %d s", ANSWER_MS / 1000) : r;
}

static int reach(struct try *t)
{
	int r = await_peer(t, POLLOUT);
	if (r != 0)
		return r;
	r = sock_connected(t->fd);
	return r != 0 ? fail(r, t, "%s", strerror(-r)) : 0;
}

/* @error: of a call that read or wrote. */
static int broken(struct try *t, int error)
{
	return fail(error, t, "%s",
		error == -EPROTO && t->tls != NULL ? tls_node_why(t->tls) : strerror(-error));
}

static int secure(struct try *t)
{
	int r = 0;
	while ((r = tls_handshake(t->tls)) == -EAGAIN)
		if ((r = await_peer(t, tls_wants(t->tls))) != 0)
			return r;
	if (r == -ECONNRESET)
		return fail(r, t,
			"it closed the connection when this node began TLS: give both the same "
			"--cluster-secret file");
	return r != 0 ? broken(t, r) : 0;
}

static int ask(struct try *t, const struct hello *h)
{
	uint8_t out[HELLO_MAX_BYTES];
	size_t len = hello_encode(out, h);
	size_t done = 0;
	int r = 0;
	while (done < len) {
		ssize_t n = t->tls != NULL ? tls_write(t->tls, out + done, len - done)
					   : sock_send(t->fd, out + done, len - done);
		if (n < 0 && n != -EAGAIN)
			return broken(t, (int)n);
		done += n > 0 ? (size_t)n : 0;
		if (n == -EAGAIN && (r = await_peer(t, POLLOUT)) != 0)
			return r;
	}
	return 0;
}

static int hear(struct try *t, struct hello *ret)
{
	uint8_t in[HELLO_MAX_BYTES];
	size_t len = 0;
	for (;;) {
		size_t want = HELLO_PREFIX_BYTES;
		int r = hello_decode(in, len, ret, &want);
		if (r == 0)
			return 0;
		if (r == -EAGAIN && len < HELLO_PREFIX_BYTES)
			want = HELLO_PREFIX_BYTES;
		if (r != -EAGAIN || want <= len || want > sizeof in)
			return fail(-EPROTO, t,
				"does not speak the peer protocol (name the peer "
				"port of a member)");
		ssize_t n = t->tls != NULL ? tls_read(t->tls, in + len, want - len)
					   : sock_recv(t->fd, in + len, want - len);
		if (n == 0)
			return fail(-ECONNRESET, t, "closed the connection");
		if (n < 0 && n != -EAGAIN)
			return broken(t, (int)n);
		len += n > 0 ? (size_t)n : 0;
		if (n == -EAGAIN && (r = await_peer(t, POLLIN)) != 0)
			return r;
	}
}

static int talk(struct try *t, struct membership *ret)
{
	const struct identity *self = t->from->self;
	struct hello h;
	handshake_offer(self, 0, now_ms(t->from) * 1000000, &h);
	int r = reach(t);
	if (r == 0 && t->tls != NULL)
		r = secure(t);
	if (r == 0)
		r = ask(t, &h);
	if (r == 0)
		r = hear(t, &h);
	if (r != 0)
		return r;
	bool proven = t->tls == NULL || tls_is_node(t->tls, h.node);
	if (h.refused)
		return fail(-EPROTO, t, "refused by node %u: %.199s", h.node, h.reason);
	char why[200] = "";
	if (handshake_check(self, &h, 0, proven, why, sizeof why) != 0)
		return fail(-EPROTO, t, "%s", why);
	if (handshake_asks(&h))
		return fail(-EPROTO, t, "node %u is waiting for a configuration itself", h.node);
	*ret = h.config;
	return 0;
}

static int try_once(const struct join *from, unsigned tries, struct membership *ret, char *why,
	size_t why_bytes)
{
	struct try t = {.from = from,
		.fd = -1,
		.until_ms = now_ms(from) + ANSWER_MS,
		.why = why,
		.why_bytes = why_bytes};
	/* With both, an address of a name has its turn with either. */
	unsigned first = from->tls != NULL && !from->tls_required ? tries / 2 : tries;
	int r = io_connect(from->address, first, &t.fd, why, why_bytes);
	if (r != 0)
		return r;
	sock_set_nonblocking(t.fd);
	bool plain = from->tls == NULL || (!from->tls_required && tries % 2 == 1);
	if (!plain)
		t.tls = tls_dial_node(from->tls, t.fd, 0);
	r = plain || t.tls != NULL ? talk(&t, ret) : fail(-ENOMEM, &t, "out of memory");
	tls_free(t.tls);
	(void)close(t.fd);
	return r;
}

int join_fetch(const struct join *from, struct membership *ret, char *why, size_t why_bytes)
{
	char problem[320] = "";
	log_info("asking %s who the members are", from->address);
	for (unsigned tries = 0;; tries++) {
		int r = try_once(from, tries, ret, problem, sizeof problem);
		if (r == 0)
			return 0;
		if (r != -EINTR) {
			log_info("no configuration from %s: %s; trying on", from->address, problem);
			r = await(from, -1, 0, now_ms(from) + PAUSE_MS);
		}
		if (r == -EINTR) {
			(void)snprintf(why, why_bytes,
				"stopped while it asked %s who the members are", from->address);
			return -EINTR;
		}
	}
}
