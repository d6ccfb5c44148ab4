#include "io/internal.h"

#include <errno.h>
#include <sys/socket.h>

#include "base/check.h"
#include "base/log.h"

/* One send must fit an int: its result is one. */
enum { SEND_MAX_BYTES = 1 << 30 };
enum { SMALL_INPUT_BYTES = 64 * 1024 };

/* ---- in ---- */

void stream_release_input(struct io *io, struct conn *c)
{
	io->kept_bytes -= conn_kept(c);
	c->input_used = 0;
	buf_fini(&c->input);
}

static void keep(struct io *io, struct conn *c, const uint8_t *p, size_t n)
{
	if (n == 0)
		return;
	/* Move the rest down only when that at least halves it, so that feeding a large buffer in
	 * small steps stays linear; or when it is in the way. */
	if (c->input_used > 0 &&
		(c->input_used >= c->input.len / 2 || c->input.len + n > c->input.max)) {
		buf_drop_front(&c->input, c->input_used);
		c->input_used = 0;
	}
	size_t kept = conn_kept(c) + n;
	bool crowded = io->kept_bytes + n > KEPT_TOTAL_MAX_BYTES && kept > conn_input_max(io, c);
	if (crowded) {
		log_warn("%s closed: this thread keeps %d MiB of input that has to wait",
			c->link.addr, KEPT_TOTAL_MAX_BYTES >> 20);
		conn_close(io, c, true);
	} else if (buf_append(&c->input, p, n) != 0) {
		log_warn("%s closed: no room for %zu bytes of its input", c->link.addr, kept);
		conn_close(io, c, true);
	} else {
		io->kept_bytes += n;
	}
}

static size_t offer(struct io *io, struct conn *c, const uint8_t *p, size_t n)
{
	ssize_t used = io->handler->data(io->handler->self, &c->link, p, n);
	if (used < 0) {
		conn_close(io, c, true);
		return n;
	}
	CHECK((size_t)used <= n);
	return (size_t)used;
}

static void offer_kept(struct io *io, struct conn *c)
{
	size_t n = conn_kept(c);
	if (n == 0)
		return;
	size_t used = offer(io, c, c->input.data + c->input_used, n);
	c->input_used += used;
	io->kept_bytes -= used;
}

/* The rest of a long pipeline may wait for hours, and only its bytes count as kept. */
static void shrink_input(struct conn *c)
{
	struct buf small;
	buf_init(&small, c->input.max);
	if (buf_append(&small, c->input.data + c->input_used, conn_kept(c)) != 0)
		return;
	buf_fini(&c->input);
	c->input = small;
	c->input_used = 0;
}

/* After feeding: no memory for nothing, and no growth of what will never be used. */
static void settle_input(struct io *io, struct conn *c)
{
	size_t kept = conn_kept(c);
	if (kept == 0 && c->input.data != NULL)
		stream_release_input(io, c);
	else if (c->input.cap > SMALL_INPUT_BYTES && kept < c->input.cap / 8)
		shrink_input(c);
	if (c->state != CONN_OPEN)
		return;
	if (!c->link.paused && kept > conn_input_max(io, c))
		conn_close(io, c, true);
	else if (c->link.paused && kept >= conn_input_max(io, c))
		conn_todo(io, c); /* to stop receiving */
}

void stream_feed(struct io *io, struct conn *c, const uint8_t *p, size_t n)
{
	if (c->link.paused || conn_kept(c) > 0) {
		keep(io, c, p, n);
		if (c->state == CONN_OPEN && !c->link.paused)
			offer_kept(io, c);
	} else {
		size_t used = offer(io, c, p, n);
		if (c->state == CONN_OPEN)
			keep(io, c, p + used, n - used);
	}
	settle_input(io, c);
}

void stream_feed_resumed(struct io *io)
{
	/* Those that are resumed from here on have their turn in the next round. */
	struct list now;
	list_init(&now);
	while (!list_empty(&io->resumed)) {
		struct list *n = io->resumed.next;
		list_remove(n);
		list_add_tail(&now, n);
	}
	while (!list_empty(&now)) {
		struct conn *c = container_of(now.next, struct conn, resumed);
		list_remove(&c->resumed);
		if (!c->link.paused) {
			offer_kept(io, c);
			settle_input(io, c);
		}
		conn_todo(io, c); /* receiving may have been stopped */
	}
}

static void receive_ended(struct io *io, struct conn *c)
{
	c->recv_armed = false;
	c->recv_cancelled = false;
	c->in_flight--;
	conn_todo(io, c);
}

void stream_input_ended(struct io *io, struct conn *c)
{
	if (c->input_over)
		return; /* TLS has said so before the stream ended */
	c->input_over = true;
	if (c->state == CONN_LINGERING)
		linger_end(io, c);
	else if (c->link.kind == LINK_PEER)
		conn_close(io, c, false);
	else if (c->state == CONN_OPEN)
		io->handler->ended(io->handler->self, &c->link);
}

static void receive_failed(struct io *io, struct conn *c, int32_t res)
{
	switch (-res) {
	case ENOBUFS: /* no byte is lost; armed again when this loop has given its buffers back */
		stat_add(&io->stats.no_buffers, 1);
		break;
	case ECANCELED:
	case EAGAIN: /* completion queue full: armed again */
	case EINTR:
		break;
	default:
		if (c->link.kind == LINK_CLIENT && c->state <= CONN_FLUSHING)
			conn_unheard(c);
		stream_input_ended(io, c);
	}
}

void stream_received(struct io *io, const struct ring_cqe *cqe)
{
	enum link_kind kind = (enum link_kind)user_data_op(cqe->user_data);
	struct buffer_group *g = &io->buffers.group[kind];
	bool buffer = (cqe->flags & IORING_CQE_F_BUFFER) != 0;
	const uint8_t *p = buffer ? buffers_take(g, cqe->flags) : NULL;
	struct conn *c = conn_of(io, cqe->user_data);

	if (c != NULL) {
		if ((cqe->flags & IORING_CQE_F_MORE) == 0) {
			io->in_flight--;
			receive_ended(io, c);
		}
		if (cqe->res > 0 && c->state == CONN_OPEN) {
			CHECK(buffer && (uint32_t)cqe->res <= g->shape.bytes);
			stat_add(&io->stats.recv_bytes, (uint64_t)cqe->res);
			if (c->cipher != NULL)
				cipher_received(io, c, p, (size_t)cqe->res);
			else if (!c->input_unwanted)
				stream_feed(io, c, p, (size_t)cqe->res);
		} else if (cqe->res == 0) {
			stream_input_ended(io, c);
		} else if (cqe->res < 0) {
			receive_failed(io, c, cqe->res);
		}
	}
	if (buffer)
		buffers_put(g, cqe->flags);
}

bool stream_receive(struct io *io, struct conn *c)
{
	if (!io->backend->receive(io, c))
		return false;
	if (c->recv_armed_before)
		stat_add(&io->stats.rearms, 1);
	c->recv_armed = c->recv_armed_before = true;
	c->in_flight++;
	io->in_flight++;
	return true;
}

/* ---- out ---- */

size_t stream_unsent(const struct conn *c)
{
	size_t n = c->sending.len - c->sent_bytes;
	return n < SEND_MAX_BYTES ? n : SEND_MAX_BYTES;
}

/* Put what is to go next into the empty conn->sending. False: there is nothing. */
static bool fill_sending(struct io *io, struct conn *c)
{
	c->sending.len = c->sent_bytes = 0;
	if (c->cipher != NULL)
		return cipher_fill(io, c);
	if (c->link.out.len == 0)
		return false;
	struct buf full = c->link.out;
	c->link.out = c->sending;
	c->sending = full;
	return true;
}

static void note_in_flight(struct conn *c)
{
	c->link.in_flight_bytes = c->sending.len - c->sent_bytes;
	if (c->cipher != NULL)
		c->link.in_flight_bytes += cipher_unsealed(c);
}

bool stream_send(struct io *io, struct conn *c)
{
	/* One at a time: overlapping sends on a stream may overtake each other in the kernel. */
	if (c->send_busy)
		return true;
	if (c->link.unheard) {
		conn_unheard(c);
		return true;
	}
	if (c->sending.len == c->sent_bytes) {
		if (!fill_sending(io, c)) {
			if (c->output_ending) {
				(void)shutdown(c->fd, SHUT_WR);
				conn_unheard(c);
			}
			return true;
		}
		note_in_flight(c);
	}
	return io->backend->send(io, c);
}

/* What a client sent before it went away is still done: the receive tells its end. It would not
 * come after a lack of memory, nor on kernels whose multishot receive misses a reset behind data.
 */
static void give_up_client(struct conn *c)
{
	conn_unheard(c);
	(void)shutdown(c->fd, SHUT_RDWR);
}

void stream_sent(struct io *io, struct conn *c, int32_t res)
{
	if (res > 0) {
		stat_add(&io->stats.send_bytes, (uint64_t)res);
		c->sent_bytes += (size_t)res;
		CHECK(c->sent_bytes <= c->sending.len);
		note_in_flight(c);
		if (c->sending.len == c->sent_bytes) {
			c->sending.len = c->sent_bytes = 0;
			if (c->link.out.len == 0) {
				size_t keep = c->link.kind == LINK_PEER ? PEER_KEEP_BYTES
									: OUTPUT_KEEP_BYTES;
				buf_shrink(&c->sending, keep);
				buf_shrink(&c->link.out, keep);
			}
		}
	} else if (res != -EAGAIN && res != -EINTR && res != -ENOBUFS) {
		if (c->link.kind == LINK_CLIENT)
			give_up_client(c);
		else
			conn_close(io, c, false);
	}
	/* Not always: that would also send what the handler writes later in this loop and holds
	 * back for a fuller packet. */
	if (c->state != CONN_OPEN || c->output_ending || c->link.unheard || conn_has_output(c))
		conn_todo(io, c);
	if (c->state == CONN_FLUSHING && !conn_has_output(c))
		conn_over(io, c);
}
