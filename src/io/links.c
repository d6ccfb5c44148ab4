#include "io/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"

static _Atomic uint64_t next_serial = 1;

int links_init(struct io *io)
{
	io->slots = io->cfg.max_links + SPARE_SLOTS;
	io->conns = calloc(io->slots, sizeof io->conns[0]);
	if (io->conns == NULL)
		return -ENOMEM;
	list_init(&io->free_slots);
	list_init(&io->closing);
	list_init(&io->flushing);
	list_init(&io->ended);
	list_init(&io->lingering);
	list_init(&io->resumed);
	list_init(&io->awake);
	list_init(&io->todo[LINK_CLIENT]);
	list_init(&io->todo[LINK_PEER]);
	for (unsigned i = 0; i < io->slots; i++) {
		struct conn *c = &io->conns[i];
		c->fd = -1;
		list_init(&c->todo);
		list_init(&c->resumed);
		list_init(&c->readable);
		list_add_tail(&io->free_slots, &c->life);
	}
	return 0;
}

struct conn *conn_of(struct io *io, uint64_t ud)
{
	uint32_t slot = (uint32_t)ud;
	CHECK(slot < io->slots);
	struct conn *c = &io->conns[slot];
	bool same = c->state != CONN_FREE && c->generation == user_data_generation(ud);
	return same ? c : NULL;
}

static size_t output_max(const struct io *io, enum link_kind kind)
{
	return kind == LINK_PEER ? io->cfg.peer_output_max_bytes : io->cfg.output_max_bytes;
}

/* What the kernel received before it heard of the stop still arrives on top of what is kept: one
 * stream may have filled all buffers of its group, and again while the stop was under way. */
static size_t input_hard_max(const struct io *io, enum link_kind kind)
{
	size_t soft = kind == LINK_PEER ? io->cfg.peer_input_max_bytes : io->cfg.input_max_bytes;
	const struct buffer_shape *s = &io->buffers.group[kind].shape;
	return soft + 2 * (size_t)s->entries * s->bytes;
}

static struct conn *take_slot(struct io *io, int fd, enum link_kind kind, const char *addr)
{
	if (list_empty(&io->free_slots))
		return NULL;
	struct conn *c = container_of(io->free_slots.next, struct conn, life);
	c->link = (struct link){
		.kind = kind,
		.serial = atomic_fetch_add_explicit(&next_serial, 1, memory_order_relaxed),
	};
	c->fd = fd;
	if (!io->backend->attach(io, c)) {
		c->fd = -1;
		return NULL;
	}
	list_remove(&c->life);
	(void)snprintf(c->link.addr, sizeof c->link.addr, "%s", addr);
	buf_init(&c->link.out, output_max(io, kind));
	buf_init(&c->sending, output_max(io, kind));
	buf_init(&c->input, input_hard_max(io, kind));
	accept_note_link(fd, true);
	c->state = CONN_OPEN;
	c->sent_bytes = 0;
	c->input_used = 0;
	c->recv_armed = c->recv_armed_before = c->recv_cancelled = false;
	c->send_busy = c->cancelled = c->lingers = false;
	c->input_over = c->input_unwanted = c->output_ending = false;
	CHECK(c->in_flight == 0);
	io->in_use++;
	conn_todo(io, c);
	return c;
}

struct conn *conn_new(struct io *io, int fd, enum link_kind kind, const char *addr)
{
	if (kind == LINK_CLIENT && io->clients >= io->cfg.max_links)
		return NULL;
	struct conn *c = take_slot(io, fd, kind, addr);
	if (c == NULL)
		return NULL;
	if (kind == LINK_CLIENT)
		io->clients++;
	stat_add(&io->stats.links, 1);
	return c;
}

/* A child of this process may have the socket as well, and close(2) alone would leave the stream up
 * until it ends. */
static void hang_up(int fd)
{
	(void)shutdown(fd, SHUT_RDWR);
	(void)close(fd);
}

static void conn_free(struct io *io, struct conn *c)
{
	CHECK(c->state == CONN_DEAD);
	io->backend->detach(io, c);
	accept_note_link(c->fd, false);
	hang_up(c->fd);
	c->fd = -1;
	buf_fini(&c->link.out);
	buf_fini(&c->sending);
	cipher_end(c);
	c->generation = (c->generation + 1) & GENERATION_MASK;
	c->state = CONN_FREE;
	io->in_use--;
	list_add_tail(&io->free_slots, &c->life);
}

void links_fini(struct io *io)
{
	if (io->conns == NULL)
		return;
	for (unsigned i = 0; i < io->slots; i++) {
		struct conn *c = &io->conns[i];
		if (c->fd >= 0) {
			accept_note_link(c->fd, false);
			hang_up(c->fd);
		}
		buf_fini(&c->link.out);
		buf_fini(&c->sending);
		buf_fini(&c->input);
		cipher_end(c);
	}
	free(io->conns);
	io->conns = NULL;
}

void conn_todo(struct io *io, struct conn *c)
{
	if (list_empty(&c->todo))
		list_add_tail(&io->todo[c->link.kind], &c->todo);
}

bool conn_has_output(const struct conn *c)
{
	bool unsent = c->sending.len > c->sent_bytes || c->link.out.len > 0 ||
		      (c->cipher != NULL && cipher_has_output(c));
	return c->send_busy || (unsent && !c->link.unheard);
}

void conn_unheard(struct conn *c)
{
	c->link.unheard = true;
	c->lingers = false;
	c->link.out.len = 0;
	if (c->cipher != NULL)
		cipher_forget_output(c);
	if (c->send_busy)
		return; /* stream_sent() forgets the rest */
	c->sending.len = c->sent_bytes = 0;
	c->link.in_flight_bytes = 0;
}

void linger_end(struct io *io, struct conn *c)
{
	list_remove(&c->life);
	io->n_lingering--;
	c->state = CONN_DEAD;
	conn_todo(io, c);
}

void conn_over(struct io *io, struct conn *c)
{
	CHECK(c->state == CONN_OPEN || c->state == CONN_FLUSHING);
	if (c->state == CONN_FLUSHING)
		list_remove(&c->life);
	c->link.closing = true;
	/* Who does not read in time gets no more of it. */
	if (conn_has_output(c))
		c->lingers = false;
	c->state = CONN_ENDED;
	list_remove(&c->resumed);
	list_add_tail(&io->ended, &c->life);
}

/* With unread input close(2) resets the connection, which can destroy our last reply on its way
 * (RFC 1122 4.2.2.13). So the client reads the end of the stream first, and what it still sends is
 * read and dropped until it closes its side, for a bounded time. */
static void linger(struct io *io, struct conn *c)
{
	(void)shutdown(c->fd, SHUT_WR);
	buf_fini(&c->link.out);
	buf_fini(&c->sending);
	c->state = CONN_LINGERING;
	c->lingers = true;
	c->give_up_ns = io->now.mclk + LINGER_MAX_NS;
	list_add_tail(&io->lingering, &c->life);
	if (++io->n_lingering > LINGERING_MAX)
		linger_end(io, container_of(io->lingering.next, struct conn, life));
}

void refuse_politely(struct io *io, int fd, const char *words)
{
	if (words != NULL)
		(void)!send(fd, words, strlen(words), MSG_DONTWAIT | MSG_NOSIGNAL);
	struct conn *c = take_slot(io, fd, LINK_CLIENT, "");
	if (c == NULL)
		hang_up(fd);
	else
		linger(io, c);
}

void conn_close(struct io *io, struct conn *c, bool flush)
{
	c->link.closing = true;
	if (c->state == CONN_OPEN && flush) {
		/* Whether there is anything to send is looked at later: the handler may append its
		 * last words after this call. */
		c->state = CONN_FLUSHING;
		c->lingers = c->link.kind == LINK_CLIENT && !c->link.unheard;
		list_remove(&c->resumed);
		list_add_tail(&io->closing, &c->life);
		conn_todo(io, c);
	} else if (!flush && (c->state == CONN_OPEN || c->state == CONN_FLUSHING)) {
		c->lingers = false;
		conn_over(io, c);
	} else if (!flush && c->state == CONN_LINGERING) {
		linger_end(io, c);
	}
}

static void sort_closing(struct io *io)
{
	while (!list_empty(&io->closing)) {
		struct conn *c = container_of(io->closing.next, struct conn, life);
		if (conn_has_output(c)) {
			list_remove(&c->life);
			c->give_up_ns = io->now.mclk + FLUSH_MAX_NS;
			list_add_tail(&io->flushing, &c->life);
		} else {
			conn_over(io, c);
		}
	}
}

/* The first of a list that has had its time, or NULL. */
static struct conn *overdue(const struct io *io, const struct list *l)
{
	struct conn *c = list_empty(l) ? NULL : container_of(l->next, struct conn, life);
	return c != NULL && c->give_up_ns <= io->now.mclk ? c : NULL;
}

static void give_up(struct io *io)
{
	cipher_rest(io);
	struct conn *c;
	while ((c = overdue(io, &io->flushing)) != NULL)
		conn_over(io, c);
	while ((c = overdue(io, &io->lingering)) != NULL)
		linger_end(io, c);
}

void links_reap(struct io *io)
{
	give_up(io);
	sort_closing(io);
	while (!list_empty(&io->ended)) {
		struct conn *c = container_of(io->ended.next, struct conn, life);
		list_remove(&c->life);
		c->state = CONN_DEAD;
		if (c->link.kind == LINK_CLIENT)
			io->clients--;
		stat_add(&io->stats.links, (uint64_t)-1);
		stream_release_input(io, c);
		io->handler->close(io->handler->self, &c->link);
		if (c->lingers && !c->input_over)
			linger(io, c);
		conn_todo(io, c);
		/* The handler may have closed others. */
		sort_closing(io);
	}
}

/* close(2) does not cancel what is armed: cancel, wait for the last completion, then close. */
static bool bury(struct io *io, struct conn *c)
{
	if (c->in_flight > 0 && !c->cancelled && !io->backend->cancel(io, c))
		return false;
	if (c->in_flight == 0)
		conn_free(io, c);
	return true;
}

static bool wants_receive(const struct io *io, const struct conn *c)
{
	if (c->input_over)
		return false;
	if (c->state != CONN_OPEN)
		return c->lingers && (c->state == CONN_FLUSHING || c->state == CONN_LINGERING);
	return c->input_unwanted || !c->link.paused || conn_kept(c) < conn_input_max(io, c);
}

/* False: the backend takes no more now. */
static bool submit_one(struct io *io, struct conn *c)
{
	c->link.dirty = false;
	if (c->state == CONN_DEAD)
		return bury(io, c);
	if (c->state == CONN_ENDED)
		return true;
	if (c->state != CONN_LINGERING && !stream_send(io, c))
		return false;
	bool want = wants_receive(io, c);
	if (want && !c->recv_armed)
		return stream_receive(io, c);
	if (c->recv_armed && (!want || (io->backlog && c->recv_ahead)))
		return io->backend->stop_receiving(io, c);
	return true;
}

/* A multishot receive takes megabytes before a cancel stops it. So they all end well before the
 * thread's limit, and each client gets one buffer a loop. */
static void watch_backlog(struct io *io)
{
	if (io->kept_bytes < KEPT_TOTAL_MAX_BYTES / 16)
		io->backlog = false;
	if (io->backlog || io->kept_bytes < KEPT_TOTAL_MAX_BYTES / 4)
		return;
	io->backlog = true;
	for (unsigned i = 0; i < io->slots; i++)
		if (io->conns[i].state == CONN_OPEN && io->conns[i].recv_ahead)
			conn_todo(io, &io->conns[i]);
}

void links_submit(struct io *io)
{
	watch_backlog(io);
	/* Peers first: their sends are on the path of every quorum. */
	for (int kind = LINK_PEER; kind >= LINK_CLIENT; kind--) {
		struct list *todo = &io->todo[kind];
		while (!list_empty(todo)) {
			struct conn *c = container_of(todo->next, struct conn, todo);
			/* First: what completes at once wants another look. */
			list_remove(&c->todo);
			if (!submit_one(io, c)) {
				conn_todo(io, c);
				return;
			}
		}
	}
}
