/* Sockets of the backend on io_uring that have no room for a send. They wait in an epoll set, and
 * the ring polls that set.
 *
 * The ring cannot wait for such a socket itself: each of its polls also ends when the other side
 * has closed its half. After some tries the kernel blocks a worker thread in the send, and clients
 * that do not read would take all of them. */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/log.h"
#include "io/internal.h"

enum { EVENTS_MAX = 64 };

int full_sockets_init(struct io *io)
{
	io->full = (struct full_sockets){.fd = epoll_create1(EPOLL_CLOEXEC)};
	return io->full.fd < 0 ? -errno : 0;
}

void full_sockets_fini(struct io *io)
{
	if (io->full.fd >= 0)
		(void)close(io->full.fd);
	io->full.fd = -1;
}

void full_sockets_add(struct io *io, struct conn *c)
{
	struct epoll_event event = {.events = EPOLLOUT, .data.ptr = c};
	if (epoll_ctl(io->full.fd, EPOLL_CTL_ADD, c->fd, &event) != 0) {
		log_warn("%s closed: cannot wait for room in its socket: %s", c->link.addr,
			strerror(errno));
		conn_close(io, c, false);
		return;
	}
	io->full.n++;
	c->send_busy = true;
}

void full_sockets_remove(struct io *io, struct conn *c)
{
	(void)epoll_ctl(io->full.fd, EPOLL_CTL_DEL, c->fd, NULL);
	io->full.n--;
	c->send_busy = false;
}

bool full_sockets_poll(struct io *io)
{
	if (io->full.n == 0 || io->full.polled || io->full.ended)
		return true;
	struct io_uring_sqe *sqe = ring_sqe(&io->ring);
	if (sqe == NULL)
		return false;
	io_uring_prep_poll_add(sqe, io->full.fd, POLLIN);
	sqe->user_data = user_data(OP_ROOM, 0, 0);
	io->full.polled = true;
	io->in_flight++;
	return true;
}

void full_sockets_polled(struct io *io)
{
	io->full.polled = false;
	io->in_flight--;
	struct epoll_event events[EVENTS_MAX];
	int n = epoll_wait(io->full.fd, events, EVENTS_MAX, 0);
	for (int i = 0; i < n; i++) {
		full_sockets_remove(io, events[i].data.ptr);
		stream_sent(io, events[i].data.ptr, -EAGAIN);
	}
}
