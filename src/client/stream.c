#include <errno.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "client/internal.h"

enum {
	READ_BYTES = 16384,
	REPLY_MAX_BYTES = 16384, /* larger than any answer that is due here */
	REPLY_NODES_MAX = 96,    /* SHARDINFO of a node with 64 threads */
	RAW_REPLY_MAX_BYTES = IN_MAX_BYTES - READ_BYTES,
	OUT_HIGH_BYTES = 65536, /* no more is encoded while so much waits to be sent */
	OUT_KEEP_BYTES = 8192,  /* of an empty buffer: there may be a hundred of them */
};

/* ---- what comes in ---- */

/* Nodes of older versions know no ASYNC; nothing has been done then. */
static bool is_old_node(const struct request *r, const struct resp_value *v)
{
	return r->conn->lane == LANE_LINE && r->command.verb == LOCKER_LOCK && !r->stands &&
	       v->type == RESP_ERR && bytes_eq(v->str, bytes_str("ERR syntax error"));
}

static void ask_again(struct locker_client *c, struct request *r)
{
	request_take_off(r);
	conn_dispatch_again(c, r);
}

/* 0, or -EPROTO: @v is no answer to @r. */
static int answer(struct conn *conn, struct request *r, const struct resp_value *v)
{
	struct locker_client *c = conn->client;

	if (r->twice) {
		r->twice = false;
		return 0;
	}
	if (standing_begins(conn, r, v))
		return 0;
	if (r->stands) {
		request_left(c, r);
		return 0;
	}
	/* Who has left the line does not stand in another one. */
	if (!r->unwanted && is_old_node(r, v)) {
		c->no_async = true;
		ask_again(c, r);
		return 0;
	}
	int result = request_answer(c, r, v);
	if (result == -EAGAIN)
		conn_pass_over(conn, r);
	else if (result == -EBUSY)
		ask_again(c, r);
	else if (result == -ENOLINK)
		conn_dial_anew(conn);
	return result == -EPROTO ? result : 0;
}

/* False: the connection has failed. */
static bool take(struct conn *conn, const struct resp_value *v)
{
	bool makes_sense;

	if (conn->state == CONN_GREETING && v->type != RESP_PUSH)
		return conn_greeted(conn, v);
	if (v->type == RESP_PUSH && overtake_is_reply(conn, v)) {
		struct request *r = overtake_find(conn, v[2].num);
		makes_sense = r && answer(conn, r, v + 3) == 0;
	} else if (v->type == RESP_PUSH) {
		makes_sense = standing_push(conn, v);
	} else if (list_empty(&conn->sent)) {
		conn_fail(conn, LOCKER_PROTOCOL, "an answer that nobody asked for");
		return false;
	} else {
		makes_sense =
			answer(conn, container_of(conn->sent.next, struct request, link), v) == 0;
	}
	if (!makes_sense)
		conn_fail(conn, LOCKER_PROTOCOL, "an answer that makes no sense");
	return makes_sense;
}

/* False: the connection has failed. */
static bool parse_all(struct conn *conn)
{
	struct resp_value few[REPLY_NODES_MAX];
	struct resp_value *values = conn->values ? conn->values : few;
	size_t max = conn->values ? RAW_VALUES_MAX : REPLY_NODES_MAX;
	size_t max_bytes = conn->values ? RAW_REPLY_MAX_BYTES : REPLY_MAX_BYTES;
	size_t done = 0;

	while (done < conn->in.len) {
		size_t n, used;
		enum resp_status status = resp_reply_parse(
			conn->in.data + done, conn->in.len - done, values, max, &n, &used);
		if (status == RESP_ERROR ||
			(status == RESP_MORE && conn->in.len - done >= max_bytes)) {
			conn_fail(conn, LOCKER_PROTOCOL,
				status == RESP_MORE ? "an answer that is too large"
						    : "does not speak the Redis protocol");
			return false;
		}
		if (status == RESP_MORE)
			break;
		conn->reply = bytes_of(conn->in.data + done, used);
		if (!take(conn, values))
			return false;
		done += used;
	}
	buf_drop_front(&conn->in, done);
	return true;
}

void conn_receive(struct conn *conn)
{
	/* A push may be for a thousand observers, and the node may never pause. Each read takes a
	 * whole record of TLS, so the socket tells of what is left. */
	size_t most_bytes = conn->lane == LANE_OBSERVE ? READ_BYTES : SIZE_MAX;

	for (size_t bytes = 0; bytes < most_bytes;) {
		uint8_t *room = buf_reserve(&conn->in, READ_BYTES);
		if (!room) {
			conn_fail(conn, LOCKER_MEMORY, "out of memory");
			return;
		}
		ssize_t n = conn_read(conn, room, READ_BYTES);
		if (n == -EAGAIN)
			return;
		/* TLS 1.3 refuses the certificate of a client after the client's handshake. */
		if (n == -EPROTO && conn->lane == LANE_PULSE && conn->state == CONN_GREETING) {
			conn_fail(
				conn, LOCKER_REFUSED, "refused TLS: %s", conn_error(conn, (int)n));
			return;
		}
		if (n <= 0) {
			conn_fail(conn, n == -EPROTO ? LOCKER_PROTOCOL : LOCKER_CONNECT, "%s",
				n < 0 ? conn_error(conn, (int)n) : "the connection was closed");
			return;
		}
		conn->in.len += (size_t)n;
		bytes += (size_t)n;
		if (!parse_all(conn))
			return;
		/* TLS may have more, of which the socket does not tell. */
		if (n < READ_BYTES && !conn->tls)
			return;
	}
}

/* ---- what the socket tells ---- */

static void want_write(struct conn *conn, bool wanted)
{
	struct epoll_event want = {.events = EPOLLIN | (wanted ? EPOLLOUT : 0U), .data.ptr = conn};

	if (conn->wants_write == wanted)
		return;
	conn->wants_write = wanted;
	(void)!epoll_ctl(conn->client->epoll_fd, EPOLL_CTL_MOD, conn->fd, &want);
}

static void shake_hands(struct conn *conn)
{
	int r = conn_handshake(conn);

	if (r == 0)
		conn_greet(conn);
	else if (r == -EAGAIN)
		want_write(conn, conn->tls_wants_write);
	else if (conn->lane == LANE_PULSE && (r == -EPROTO || r == -ECONNRESET))
		/* One that has no time for handshakes is alive for the clients that it has. */
		conn_fail(conn, LOCKER_REFUSED, "refused TLS");
	else if (r == -ECONNRESET)
		conn_fail(conn, LOCKER_CONNECT,
			"closed the connection when TLS began: is this its port for TLS?");
	else
		conn_fail(conn, r == -EPROTO ? LOCKER_PROTOCOL : LOCKER_CONNECT, "%s",
			conn_error(conn, r));
}

static void connected(struct conn *conn)
{
	if (!conn_connected(conn))
		return;
	if (!conn->client->encryption)
		conn_greet(conn);
	else if (encryption_begin(conn))
		conn->state = CONN_SHAKING;
	else
		conn_fail(conn, LOCKER_MEMORY, "out of memory");
}

void conn_events(struct conn *conn, uint32_t events)
{
	if (conn->fd < 0)
		return;
	conn_make_due(conn);
	if (conn->state == CONN_CONNECTING)
		connected(conn);
	else if (conn->state == CONN_SHAKING)
		shake_hands(conn);
	else if (events & (EPOLLIN | EPOLLHUP | EPOLLERR) || conn->tls_wants_write)
		conn_receive(conn);
}

/* ---- what goes out ---- */

static void encode_queued(struct conn *conn)
{
	struct locker_client *c = conn->client;

	if (list_empty(&conn->queued))
		return;
	/* The time that counts for their leases is read before they are sent. */
	client_tick(c);
	while (!list_empty(&conn->queued) && conn->out.len < OUT_HIGH_BYTES) {
		struct request *r = container_of(conn->queued.next, struct request, link);
		int result = request_encode(r, c, &conn->out);
		if (result < 0)
			return;
		if (result != 0) {
			request_left(c, r);
			continue;
		}
		list_move_tail(&conn->sent, &r->link);
		r->serial = conn->requests_sent++;
		if (!r->stands && conn->lane >= LANE_WAIT)
			pulse_begin(c, &c->nodes[conn->node]);
	}
	overtake_watch(conn);
}

static bool is_due_to_dial(struct conn *conn)
{
	struct node *node = &conn->client->nodes[conn->node];

	if (conn->state == CONN_LOOKING_UP)
		return node_is_looked_up(node);
	if (conn->state != CONN_CONNECTING)
		return conn->state == CONN_NEW;
	/* The address of a machine that is gone may stay silent for longer than a lease. */
	node_take_addresses(conn->client, node);
	return conn->peer_has_left;
}

/* Only in the lanes that may have many connections. */
bool conn_is_quiet(const struct conn *conn)
{
	return conn->lane >= LANE_WAIT && conn->state == CONN_READY && list_empty(&conn->queued) &&
	       !conn->wants_write && !(conn->retired && conn->load == 0);
}

void conn_flush(struct conn *conn)
{
	bool is_passing =
		conn->lane == LANE_HEDGE || conn->lane == LANE_REPEAT || conn->lane == LANE_APART;

	if ((conn->retired || is_passing) && conn->load == 0) {
		conn_end(conn);
		return;
	}
	if (is_due_to_dial(conn))
		conn_connect(conn);
	if (conn->state != CONN_GREETING && conn->state != CONN_READY)
		return;
	for (;;) {
		if (conn->state == CONN_READY)
			encode_queued(conn);
		if (conn->out.len == 0)
			break;
		ssize_t n = conn_write(conn, conn->out.data, conn->out.len);
		if (n == -EAGAIN)
			break;
		if (n < 0) {
			conn_fail(conn, LOCKER_CONNECT, "%s", conn_error(conn, (int)n));
			return;
		}
		buf_drop_front(&conn->out, (size_t)n);
	}
	buf_shrink(&conn->out, OUT_KEEP_BYTES);
	want_write(conn, conn->out.len > 0 || conn->tls_wants_write);
}
