/* The backend on epoll, for where io_uring is refused. It plays the kernel's part of io_uring: a
 * receive that is armed brings completions until it is stopped, each with a buffer of its group.
 *
 * A socket is registered once, edge-triggered, for both directions. A turn costs one epoll_wait;
 * then collect() reads what is readable, before the loop reads its clocks (protocol.md 2.1). A
 * send is done at once, at the end of the turn; what does not fit waits for the socket's next
 * edge. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "io/internal.h"

enum {
	EVENTS_MAX = 256,
	ACCEPTS_MAX = 64, /* in one turn */
	NS_PER_MS = 1000000,
};

#define LONG_WAIT_NS  (SECOND_NS / 20)
#define INPUT_EVENTS  (EPOLLIN | EPOLLRDHUP | EPOLLPRI | EPOLLHUP | EPOLLERR)
#define OUTPUT_EVENTS (EPOLLOUT | EPOLLHUP | EPOLLERR)

struct poller {
	int fd;
	bool coarse; /* no epoll_pwait2: sleeps end at a whole millisecond */
	uint64_t waits;
	unsigned accept_ready; /* a bit for each listener that may have a connection */
	/* Links whose receive is armed and which may have input. */
	struct list readable[BUFFER_GROUPS];
	unsigned taken[BUFFER_GROUPS]; /* buffers in the batch that is being collected */
	struct epoll_event events[EVENTS_MAX];
};

/* ---- registration ---- */

static int watch(const struct poller *p, int fd, uint32_t events, uint64_t name)
{
	struct epoll_event event = {.events = events | EPOLLET, .data.u64 = name};
	return epoll_ctl(p->fd, EPOLL_CTL_ADD, fd, &event) == 0 ? 0 : -errno;
}

static int watch_listener(struct io *io, unsigned i)
{
	int fd = io->listeners[i];
	int flags = fcntl(fd, F_GETFL);
	if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) != 0)
		return -errno;
	return watch(io->poller, fd, EPOLLIN, user_data(OP_ACCEPT, 0, i));
}

static int poller_init(struct io *io)
{
	struct poller *p = calloc(1, sizeof *p);
	if (p == NULL)
		return -ENOMEM;
	io->poller = p;
	list_init(&p->readable[LINK_CLIENT]);
	list_init(&p->readable[LINK_PEER]);
	p->fd = epoll_create1(EPOLL_CLOEXEC);
	if (p->fd < 0)
		return -errno;
	int err = 0;
	for (unsigned i = 0; i < io->n_listeners && err == 0; i++)
		err = watch_listener(io, i);
	/* Each write to an eventfd is an edge, so the counter need not be read back. */
	int wake_fd = io->cfg.wake_fds[io->cfg.thread];
	return err != 0 ? err : watch(p, wake_fd, EPOLLIN, user_data(OP_WAKE, 0, 0));
}

static int epoll_init(struct io *io, char *why, size_t why_bytes)
{
	int err = poller_init(io);
	if (err != 0)
		(void)snprintf(why, why_bytes, "epoll cannot be set up: %s", strerror(-err));
	else
		(void)snprintf(io->description, sizeof io->description, "epoll");
	return err;
}

static void epoll_fini(struct io *io)
{
	if (io->poller == NULL)
		return;
	if (io->poller->fd >= 0)
		(void)close(io->poller->fd);
	free(io->poller);
	io->poller = NULL;
}

static bool epoll_attach(struct io *io, struct conn *c)
{
	c->input_ready = c->read_to_end = false;
	uint64_t name = user_data((enum operation)c->link.kind, c->generation, conn_slot(io, c));
	return watch(io->poller, c->fd, EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLPRI, name) == 0;
}

/* close(2) would do that, but for a socket that a child of this process has as well. */
static void epoll_detach(struct io *io, struct conn *c)
{
	list_remove(&c->readable);
	(void)epoll_ctl(io->poller->fd, EPOLL_CTL_DEL, c->fd, NULL);
}

/* ---- what links want ---- */

static bool epoll_receive(struct io *io, struct conn *c)
{
	if (c->input_ready)
		list_move_tail(&io->poller->readable[c->link.kind], &c->readable);
	return true;
}

static bool epoll_stop_receiving(struct io *io, struct conn *c)
{
	list_remove(&c->readable);
	c->recv_armed = false;
	c->in_flight--;
	io->in_flight--;
	return true;
}

/* The next edge ends it: the kernel promises one to who was refused. */
static void await_room(struct io *io, struct conn *c)
{
	c->send_busy = true;
	c->in_flight++;
	io->in_flight++;
}

static bool epoll_send(struct io *io, struct conn *c)
{
	while (stream_unsent(c) > 0) {
		ssize_t n = send(c->fd, c->sending.data + c->sent_bytes, stream_unsent(c),
			MSG_DONTWAIT | MSG_NOSIGNAL);
		if (n < 0 && errno == EAGAIN) {
			await_room(io, c);
			return true;
		}
		stat_add(&io->stats.sends, 1);
		if (n < 0) {
			/* No edge would follow a lack of memory: that is the end, too. */
			stream_sent(io, c, errno == ENOBUFS ? -ENOMEM : -errno);
			return true;
		}
		stream_sent(io, c, (int32_t)n);
	}
	return true;
}

static bool epoll_cancel(struct io *io, struct conn *c)
{
	io->in_flight -= c->in_flight;
	c->in_flight = 0;
	return true;
}

static bool epoll_accept(struct io *io, unsigned listener)
{
	/* An edge may have come before. */
	io->poller->accept_ready |= 1U << listener;
	return true;
}

static bool epoll_watch_wake(struct io *io)
{
	(void)io;
	return true;
}

static void epoll_end_accepts(struct io *io)
{
	io->in_flight -= (unsigned)__builtin_popcount(io->accepts_armed);
	io->accepts_armed = 0;
}

static void epoll_end_all(struct io *io)
{
	(void)io;
}

/* ---- events ---- */

static void note_events(struct io *io, struct conn *c, uint32_t events)
{
	if ((events & INPUT_EVENTS) != 0) {
		c->input_ready = true;
		c->read_to_end |= (events & INPUT_EVENTS) != EPOLLIN;
		if (c->recv_armed && list_empty(&c->readable))
			list_add_tail(&io->poller->readable[c->link.kind], &c->readable);
	}
	if ((events & OUTPUT_EVENTS) != 0 && c->send_busy) {
		c->send_busy = false;
		c->in_flight--;
		io->in_flight--;
		conn_todo(io, c);
	}
}

static void note_event(struct io *io, const struct epoll_event *event)
{
	uint64_t name = event->data.u64;
	enum operation op = user_data_op(name);
	struct conn *c;
	if (op == OP_ACCEPT)
		io->poller->accept_ready |= 1U << (uint32_t)name;
	else if (op != OP_WAKE && (c = conn_of(io, name)) != NULL)
		note_events(io, c, event->events);
}

/* epoll_wait in nanoseconds where the kernel has that (5.11), and a filter allows it. */
static int wait_for_events(struct poller *p, uint64_t ns)
{
#ifdef SYS_epoll_pwait2
	if (ns > 0 && !p->coarse) {
		const struct timespec ts = {
			.tv_sec = (time_t)(ns / SECOND_NS), .tv_nsec = (long)(ns % SECOND_NS)};
		long n = syscall(SYS_epoll_pwait2, p->fd, p->events, EVENTS_MAX, &ts, NULL, 0);
		if (n >= 0 || (errno != ENOSYS && errno != EPERM))
			return (int)n;
	}
#endif
	p->coarse |= ns > 0;
	uint64_t ms = (ns + NS_PER_MS - 1) / NS_PER_MS;
	return epoll_wait(p->fd, p->events, EVENTS_MAX, ms < INT_MAX ? (int)ms : INT_MAX);
}

/* The kernel may end a wait late by a thousandth of it, with a nice process by a 200th
 * (fs/select.c). What is due after a long wait is not to be late by that, so the end of the wait is
 * one of its own. That nothing is due for SLEEP_MAX_NS needs no such care. */
static int wait_exactly(struct poller *p, uint64_t ns)
{
	if (ns < LONG_WAIT_NS || ns >= SLEEP_MAX_NS)
		return wait_for_events(p, ns);
	uint64_t end_ns = clock_monotonic_ns() + ns;
	int n = wait_for_events(p, ns - ns / 128);
	uint64_t now_ns = clock_monotonic_ns();
	return n != 0 || now_ns >= end_ns ? n : wait_for_events(p, end_ns - now_ns);
}

static bool epoll_has_ready(const struct io *io)
{
	const struct poller *p = io->poller;
	return !list_empty(&p->readable[LINK_CLIENT]) || !list_empty(&p->readable[LINK_PEER]) ||
	       (p->accept_ready & io->accepts_armed) != 0;
}

static int epoll_await(struct io *io, uint64_t ns)
{
	struct poller *p = io->poller;
	int n = wait_exactly(p, epoll_has_ready(io) ? 0 : ns);
	if (n < 0 && errno == EINTR) /* as after SIGCONT: events first, then the timers */
		n = wait_for_events(p, 0);
	p->waits++;
	if (n < 0)
		return errno == EINTR ? 0 : -errno;
	for (int i = 0; i < n; i++)
		note_event(io, &p->events[i]);
	return n > 0 || epoll_has_ready(io);
}

static int epoll_look(struct io *io)
{
	int news = epoll_await(io, 0);
	return news < 0 ? news : 0;
}

/* An error comes again, and is reported then. */
static bool epoll_has_news(struct io *io)
{
	return epoll_has_ready(io) || epoll_await(io, 0) != 0;
}

/* ---- completions ---- */

static void complete(struct io *io, uint64_t name, int32_t res, uint32_t flags)
{
	io->batch[io->batch_n++] = (struct ring_cqe){name, res, flags};
}

static void not_readable(struct conn *c)
{
	list_remove(&c->readable);
	c->input_ready = false;
}

/* A buffer full at most. False: this turn has no buffer left. */
static bool read_some(struct io *io, struct conn *c)
{
	enum link_kind kind = c->link.kind;
	const struct buffer_group *g = &io->buffers.group[kind];
	unsigned id = io->poller->taken[kind];
	if (id == g->shape.entries) {
		stat_add(&io->stats.no_buffers, 1);
		return false;
	}
	uint64_t name = user_data((enum operation)kind, c->generation, conn_slot(io, c));
	ssize_t n =
		recv(c->fd, g->base + (size_t)id * g->shape.bytes, g->shape.bytes, MSG_DONTWAIT);
	if (n > 0) {
		io->poller->taken[kind]++;
		complete(io, name, (int32_t)n,
			id << RING_CQE_BUFFER_SHIFT | IORING_CQE_F_BUFFER | IORING_CQE_F_MORE);
		if ((size_t)n < g->shape.bytes && !c->read_to_end)
			not_readable(c); /* what comes now is a new edge */
		else
			list_move_tail(&io->poller->readable[kind], &c->readable);
		return true;
	}
	int err = n == 0 ? 0 : errno;
	not_readable(c);
	if (err == EAGAIN)
		c->read_to_end = false;
	else
		complete(io, name, -err, 0);
	return true;
}

static void read_in_turns(struct io *io, const struct list *readable, bool once_each)
{
	const struct list *last = once_each ? readable->prev : NULL;
	while (!list_empty(readable) && io->batch_n < BATCH_MAX) {
		struct list *at = readable->next;
		if (!read_some(io, container_of(at, struct conn, readable)) || at == last)
			return;
	}
}

/* As one that the kernel does by itself: it goes on until there is an error. */
static void accept_some(struct io *io, unsigned i)
{
	for (unsigned n = 0; n < ACCEPTS_MAX && io->batch_n < BATCH_MAX; n++) {
		int fd = accept4(io->listeners[i], NULL, NULL, SOCK_CLOEXEC);
		if (fd < 0 && (errno == ECONNABORTED || errno == EINTR))
			continue;
		if (fd < 0)
			io->poller->accept_ready &= ~(1U << i);
		if (fd < 0 && errno == EAGAIN)
			return;
		complete(io, user_data(OP_ACCEPT, 0, i), fd < 0 ? -errno : fd,
			fd < 0 ? 0 : IORING_CQE_F_MORE);
		if (fd < 0)
			return;
	}
}

static int epoll_collect(struct io *io)
{
	struct poller *p = io->poller;
	/* The last turn has given back all buffers. */
	CHECK_SLOW(io->batch_n == 0);
	p->taken[LINK_CLIENT] = p->taken[LINK_PEER] = 0;
	for (unsigned i = 0; i < io->n_listeners; i++)
		if ((p->accept_ready & io->accepts_armed & 1U << i) != 0)
			accept_some(io, i);
	read_in_turns(io, &p->readable[LINK_PEER], false);
	read_in_turns(io, &p->readable[LINK_CLIENT], io->backlog);
	stat_set(&io->stats.enters, p->waits);
	return 0;
}

const struct backend backend_epoll = {
	.name = "epoll",
	.init = epoll_init,
	.fini = epoll_fini,
	.attach = epoll_attach,
	.detach = epoll_detach,
	.receive = epoll_receive,
	.stop_receiving = epoll_stop_receiving,
	.send = epoll_send,
	.cancel = epoll_cancel,
	.accept = epoll_accept,
	.watch_wake = epoll_watch_wake,
	.end_accepts = epoll_end_accepts,
	.end_all = epoll_end_all,
	.has_ready = epoll_has_ready,
	.has_news = epoll_has_news,
	.look = epoll_look,
	.wait = epoll_await,
	.collect = epoll_collect,
};
