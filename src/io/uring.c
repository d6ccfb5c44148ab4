/* The backend on io_uring: each wish of a link is a request in the submission queue, and the loop
 * submits and waits in one system call. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "io/internal.h"

enum {
	SQ_ENTRIES = 1024,
	CQ_PER_SQ = 16,
	DRAIN_ENTERS_MAX = 64,
};

static int uring_init(struct io *io, char *why, size_t why_bytes)
{
	const struct io_config *cfg = &io->cfg;
	unsigned entries = cfg->entries != 0 ? cfg->entries : SQ_ENTRIES;
	unsigned cq_entries = cfg->cq_entries != 0 ? cfg->cq_entries : entries * CQ_PER_SQ;
	int err = full_sockets_init(io);
	if (err != 0) {
		(void)snprintf(why, why_bytes, "epoll cannot be set up: %s", strerror(-err));
		return err;
	}
	err = ring_init(&io->ring, entries, cq_entries, why, why_bytes);
	if (err != 0)
		return err;
	(void)snprintf(io->description, sizeof io->description, "%s", io->ring.description);
	err = buffers_register(&io->buffers, &io->ring);
	if (err != 0)
		(void)snprintf(why, why_bytes,
			"io_uring takes no receive buffers: %s (RLIMIT_MEMLOCK too small?)",
			strerror(-err));
	return err;
}

static void uring_fini(struct io *io)
{
	ring_fini(&io->ring);
	full_sockets_fini(io);
}

static bool uring_attach(struct io *io, struct conn *c)
{
	(void)io;
	(void)c;
	return true;
}

static void uring_detach(struct io *io, struct conn *c)
{
	if (c->send_busy) /* the ring has no request of it any more */
		full_sockets_remove(io, c);
}

/* ---- requests ---- */

static uint64_t name_of(const struct io *io, const struct conn *c, enum operation op)
{
	return user_data(op, c->generation, conn_slot(io, c));
}

static bool uring_receive(struct io *io, struct conn *c)
{
	struct io_uring_sqe *sqe = ring_sqe(&io->ring);
	if (sqe == NULL)
		return false;
	c->recv_ahead = c->link.kind == LINK_CLIENT && !io->backlog;
	if (c->link.kind == LINK_CLIENT && io->backlog)
		io_uring_prep_recv(sqe, c->fd, NULL, CLIENT_BUFFER_BYTES, 0);
	else /* Length 0: older kernels refuse anything else with multishot. */
		io_uring_prep_recv_multishot(sqe, c->fd, NULL, 0, 0);
	sqe->flags |= IOSQE_BUFFER_SELECT;
	sqe->buf_group = (uint16_t)c->link.kind;
	sqe->user_data = name_of(io, c, (enum operation)c->link.kind);
	return true;
}

static bool uring_send(struct io *io, struct conn *c)
{
	struct io_uring_sqe *sqe = ring_sqe(&io->ring);
	if (sqe == NULL)
		return false;
	io_uring_prep_send(sqe, c->fd, c->sending.data + c->sent_bytes, stream_unsent(c),
		MSG_DONTWAIT | MSG_NOSIGNAL);
	sqe->user_data = name_of(io, c, OP_SEND);
	c->send_busy = true;
	c->in_flight++;
	io->in_flight++;
	stat_add(&io->stats.sends, 1);
	return true;
}

static bool uring_stop_receiving(struct io *io, struct conn *c)
{
	if (c->recv_cancelled)
		return true;
	struct io_uring_sqe *sqe = ring_sqe(&io->ring);
	if (sqe == NULL)
		return false;
	io_uring_prep_cancel64(sqe, name_of(io, c, (enum operation)c->link.kind), 0);
	sqe->user_data = name_of(io, c, OP_CANCEL_RECV);
	c->recv_cancelled = true;
	c->in_flight++;
	io->in_flight++;
	return true;
}

/* Only the receive can be pending, for a send never waits. A cancel by descriptor would walk the
 * requests of all links: seconds where thousands are closed together. */
static bool uring_cancel(struct io *io, struct conn *c)
{
	struct io_uring_sqe *sqe = ring_sqe(&io->ring);
	if (sqe == NULL)
		return false;
	io_uring_prep_cancel64(sqe, name_of(io, c, (enum operation)c->link.kind), 0);
	sqe->user_data = name_of(io, c, OP_CANCEL);
	c->cancelled = true;
	c->in_flight++;
	io->in_flight++;
	return true;
}

static bool uring_accept(struct io *io, unsigned listener)
{
	struct io_uring_sqe *sqe = ring_sqe(&io->ring);
	if (sqe == NULL)
		return false;
	io_uring_prep_multishot_accept(sqe, io->listeners[listener], NULL, NULL, SOCK_CLOEXEC);
	sqe->user_data = user_data(OP_ACCEPT, 0, listener);
	return true;
}

/* A multishot poll is edge-triggered, so the counter need not be read back: saves a system call
 * per wake-up. */
static bool uring_watch_wake(struct io *io)
{
	struct io_uring_sqe *sqe = ring_sqe(&io->ring);
	if (sqe == NULL)
		return false;
	io_uring_prep_poll_multishot(sqe, io->cfg.wake_fds[io->cfg.thread], POLLIN);
	sqe->user_data = user_data(OP_WAKE, 0, 0);
	io->in_flight++;
	return true;
}

static void cancel(struct io *io, uint64_t what, unsigned flags)
{
	struct io_uring_sqe *sqe = ring_sqe(&io->ring);
	if (sqe == NULL)
		return;
	io_uring_prep_cancel64(sqe, what, (int)flags);
	sqe->user_data = user_data(OP_CANCEL_ALL, 0, 0);
	io->in_flight++;
}

static void uring_end_accepts(struct io *io)
{
	for (unsigned i = 0; i < io->n_listeners; i++)
		if ((io->accepts_armed & 1U << i) != 0)
			cancel(io, user_data(OP_ACCEPT, 0, i), 0);
}

static void uring_end_all(struct io *io)
{
	io->full.ended = true;
	cancel(io, 0, IORING_ASYNC_CANCEL_ANY | IORING_ASYNC_CANCEL_ALL);
}

/* ---- completions ---- */

static void wake_done(struct io *io, const struct ring_cqe *cqe)
{
	if ((cqe->flags & IORING_CQE_F_MORE) == 0) {
		io->wake_armed = false;
		io->in_flight--;
	}
}

static void cancel_done(struct io *io, const struct ring_cqe *cqe)
{
	io->in_flight--;
	struct conn *c = conn_of(io, cqe->user_data);
	if (c == NULL)
		return;
	c->in_flight--;
	conn_todo(io, c);
	if (user_data_op(cqe->user_data) == OP_CANCEL_RECV) {
		/* The receive may have been between two states: then it is tried again. */
		if (cqe->res < 0)
			c->recv_cancelled = false;
	} else if (cqe->res < 0 && c->in_flight > 0) {
		/* Found nothing although something is armed: this makes it end by itself. */
		(void)shutdown(c->fd, SHUT_RDWR);
	}
}

static void send_done(struct io *io, const struct ring_cqe *cqe)
{
	io->in_flight--;
	struct conn *c = conn_of(io, cqe->user_data);
	if (c == NULL)
		return;
	c->send_busy = false;
	c->in_flight--;
	if (cqe->res != -EAGAIN || c->state > CONN_FLUSHING)
		stream_sent(io, c, cqe->res);
	else
		full_sockets_add(io, c);
}

void uring_completed(struct io *io, const struct ring_cqe *cqe)
{
	switch (user_data_op(cqe->user_data)) {
	case OP_SEND:
		send_done(io, cqe);
		break;
	case OP_CANCEL:
	case OP_CANCEL_RECV:
		cancel_done(io, cqe);
		break;
	case OP_ROOM:
		full_sockets_polled(io);
		break;
	case OP_WAKE:
		wake_done(io, cqe);
		break;
	default: /* OP_CANCEL_ALL */
		io->in_flight--;
	}
}

/* ---- waiting ---- */

/* A stale flag must not keep the loop awake: the kernel runs waiting work before it sleeps. */
static bool uring_has_ready(const struct io *io)
{
	return io_uring_cq_ready(&io->ring.uring) > 0;
}

static bool uring_has_news(struct io *io)
{
	return ring_has_news(&io->ring);
}

static int uring_look(struct io *io)
{
	(void)full_sockets_poll(io);
	/* Without the flag the kernel does not tell, so it has to be asked. */
	if (ring_unsubmitted(&io->ring) > 0 || ring_wants_enter(&io->ring) || !io->ring.task_flag)
		return ring_enter(&io->ring, 0);
	return 0;
}

static int uring_wait(struct io *io, uint64_t ns)
{
	int err = ring_enter(&io->ring, full_sockets_poll(io) ? ns : 0);
	return err != 0 ? err : ring_has_news(&io->ring);
}

/* One change of a key may end thousands of sends, and votes would wait behind these for many loops.
 * They call no handler and read no clock, so they make room at once. False: there was none. */
[[gnu::cold]] static bool finish_sends(struct io *io)
{
	unsigned kept = 0, had = io->batch_n;
	for (unsigned i = 0; i < had; i++) {
		if (user_data_op(io->batch[i].user_data) == OP_SEND)
			send_done(io, &io->batch[i]);
		else
			io->batch[kept++] = io->batch[i];
	}
	io->batch_n = kept;
	stat_add(&io->stats.cqes, had - kept);
	return kept < had;
}

/* With DEFER_TASKRUN one enter brings at most 20 completions; take what is ready, up to a batch. */
static int uring_collect(struct io *io)
{
	for (unsigned i = 0; i < DRAIN_ENTERS_MAX; i++) {
		if (ring_overflown(&io->ring))
			stat_add(&io->stats.overflows, 1);
		unsigned n =
			ring_harvest(&io->ring, io->batch + io->batch_n, BATCH_MAX - io->batch_n);
		io->batch_n += n;
		if (io->batch_n == BATCH_MAX && finish_sends(io))
			continue;
		/* IORING_SQ_TASKRUN can stay set with no work behind it: the kernel clears the flag
		 * before it runs its work, and runs what is added meanwhile in the same go. An
		 * enter that brought nothing is the last one. */
		if ((i > 0 && n == 0) || io->batch_n == BATCH_MAX || !ring_wants_enter(&io->ring))
			break;
		int err = ring_enter(&io->ring, 0);
		if (err != 0)
			return err;
	}
	stat_set(&io->stats.enters, io->ring.enters);
	stat_set(&io->stats.sqes, io->ring.sqes);
	return 0;
}

const struct backend backend_uring = {
	.name = "io_uring",
	.init = uring_init,
	.fini = uring_fini,
	.attach = uring_attach,
	.detach = uring_detach,
	.receive = uring_receive,
	.stop_receiving = uring_stop_receiving,
	.send = uring_send,
	.cancel = uring_cancel,
	.accept = uring_accept,
	.watch_wake = uring_watch_wake,
	.end_accepts = uring_end_accepts,
	.end_all = uring_end_all,
	.has_ready = uring_has_ready,
	.has_news = uring_has_news,
	.look = uring_look,
	.wait = uring_wait,
	.collect = uring_collect,
};
