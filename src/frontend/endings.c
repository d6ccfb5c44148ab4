/* How a connection ends: by its client, by CLIENT KILL, or with the node. The end of the input is
 * not the end of the work. Commands that were received are run and answered, commands that wait in
 * a queue end at once with an answer that says so, and then the connection is closed. */
#include "frontend/client.h"

#define MS UINT64_C(1000000)

/* Of a node that stops. */
enum {
	IDLE_MS = 1000,      /* without a request for so long: closed at once */
	QUIET_MS = 50,       /* likewise: the client reads the end of the stream, ... */
	LAST_WORDS_MS = 100, /* ... and requests that crossed it are still run, without an answer */
	DRAIN_LOOK_MS = 5,
};

/* ---- commands that wait ---- */

/* `printf … | nc -N` closes its side right behind the request, and reads on. A client that closes
 * so much later has most likely exited. The node cannot tell the two apart otherwise. */
enum { GAVE_UP_MS = 200 };

static bool client_gave_up(const struct shard *s, const struct call *call)
{
	return call->conn->ending && !call->conn->killed &&
	       s->now.mclk - call->asked_mclk >= GAVE_UP_MS * MS;
}

void call_refuse_wait(struct shard *s, struct call *call)
{
	uint64_t tag = call_tag(s, call);
	unsigned shard = call->shard;
	call_finish(s, call, &(struct result){.kind = OP_LOCK, .outcome = OUT_BUSY});
	op_cancel(s, shard, tag);
}

static void op_end_wait(struct shard *s, const struct call *call)
{
	uint64_t tag = call_tag(s, call);
	if (call->shard == s->cfg.index) {
		struct event ev = {.type = EV_END_WAIT, .wait_tag = tag};
		shard_step(s, &ev);
		return;
	}
	put_u64(mailbox_put(s->mail, call->shard, MAIL_END_WAIT, sizeof tag), tag);
}

/* The engine ends the wait and tells the outcome, so that a lock that is just being granted reaches
 * its client. Nothing reaches a client whose connection broke: its wait is cancelled, and a grant
 * under way is taken back. */
static void end_wait(struct shard *s, struct client_conn *conn, struct call *call)
{
	if (call->setnodes && !call->changes_members && !s->draining)
		return; /* the answer is on its way */
	if (!call->setnodes && !conn->link->unheard) {
		bool gave_up = client_gave_up(s, call);
		conn->gave_up |= gave_up;
		if (call->reply == REPLY_LOCK && gave_up)
			call_refuse_wait(s, call);
		else
			op_end_wait(s, call);
		return;
	}
	uint64_t tag = call_tag(s, call);
	unsigned shard = call->shard;
	uint32_t slot = call->slot;
	bool engine = !call->setnodes;
	call_free(s->clients, call);
	conn->waits--;
	if (engine)
		op_cancel(s, shard, tag);
	if (conn->closing)
		return;
	struct buf *b = reply_open(s, conn, slot, ERROR_MAX_BYTES);
	if (b != NULL)
		reply_ending(s, b);
	reply_close(s, conn, slot, b);
}

/* The last one first: a grant that is taken back would go to the next wait. Each call comes to the
 * end of @all once and is marked; those before a marked one are marked. */
static void end_waits_of(struct shard *s, struct client_conn *conn, struct list *all)
{
	while (!conn->closing && !list_empty(all)) {
		struct call *call = container_of(all->prev, struct call, in_conn);
		if (call->ending)
			return;
		call->ending = true;
		list_remove(&call->in_conn);
		list_add_tail(all->next, &call->in_conn);
		if (call->waits || call->async)
			end_wait(s, conn, call);
	}
}

static void end_waits(struct shard *s, struct client_conn *conn)
{
	observers_stop(s, conn);
	end_waits_of(s, conn, &conn->calls);
	if (!conn->closing && conn->link->unheard)
		async_cancel_all(s, conn);
	end_waits_of(s, conn, &conn->in_line);
	if (!conn->closing && conn->blocked == BLOCK_OUTPUT && !client_may_read_slowly(s, conn))
		client_block(s, conn, BLOCK_TURN);
}

/* ---- one connection ---- */

static bool has_work(const struct client_conn *conn)
{
	return conn->feeding || conn->resumed || conn->blocked != BLOCK_NONE ||
	       !pending_empty(conn) || conn->look == LOOK_ASKED || !list_empty(&conn->in_line);
}

/* A socket that has taken all before it seldom lacks room for so much. */
enum { ONE_SEND_BYTES = 4096 };

/* The env sends for a second at most after a close, however well the client reads. */
[[gnu::cold]] void client_close_when_sent(struct shard *s, struct client_conn *conn)
{
	if (conn->closing)
		return;
	conn->finished = true;
	bool one_send = conn->link->in_flight_bytes == 0 && conn->link->out.len <= ONE_SEND_BYTES;
	bool stranger = !list_empty(&conn->stranger), observes = !list_empty(&conn->observing);
	if (one_send || stranger || observes || client_has_read_out(s, conn)) {
		client_drop(s, conn, true);
		return;
	}
	list_remove(&conn->partial);
	list_remove(&conn->waiting);
	list_add_tail(&s->clients->slow, &conn->waiting);
}

void client_settle(struct shard *s, struct client_conn *conn)
{
	if (conn->ending && !conn->closing && !has_work(conn))
		client_close_when_sent(s, conn);
}

static void finish(struct shard *s, struct client_conn *conn)
{
	conn->ending = true;
	end_waits(s, conn);
	client_settle(s, conn);
}

void client_ended(struct shard *s, struct link *link)
{
	struct client_conn *conn = link->user;
	if (conn != NULL && !conn->closing)
		finish(s, conn);
}

void client_finish(struct shard *s, struct client_conn *conn)
{
	if (conn->killed) {
		client_drop(s, conn, true);
		return;
	}
	conn->killed = true;
	s->env->ops->end_input(s->env, conn->link);
	finish(s, conn);
}

/* ---- all of them: the node stops ---- */

/* Clients that use the node lock and release all the time. A connection that is closed between the
 * two leaves a lock behind, so new locks are refused, and a connection is closed when its client
 * has nothing more to say: it is silent, or it has read the end of the stream and closes its side.
 */
static void drain_one(struct shard *s, struct client_conn *conn)
{
	uint64_t now = s->now.mclk, silent_ns = now - conn->active_mclk;
	uint64_t since_ns = now - s->clients->drain_mclk, most_ns = s->cfg.engine.attempt_ms * MS;
	end_waits(s, conn);
	if (conn->closing)
		return;
	if (since_ns >= most_ns) {
		client_drop(s, conn, true);
	} else if (has_work(conn)) {
		return;
	} else if (conn->parted_mclk != 0) {
		if (now - conn->parted_mclk >= LAST_WORDS_MS * MS)
			client_drop(s, conn, true);
	} else if (silent_ns >= IDLE_MS * MS) {
		client_drop(s, conn, true);
	} else if (silent_ns >= QUIET_MS * MS || since_ns >= most_ns / 2) {
		conn->parted_mclk = now;
		s->env->ops->end_output(s->env, conn->link);
	}
}

bool clients_drain(struct shard *s)
{
	struct clients *c = s->clients;
	struct list *next;
	if (c->drain_mclk == 0)
		c->drain_mclk = s->now.mclk;
	for (struct list *at = c->conns.next; at != &c->conns; at = next) {
		next = at->next;
		struct client_conn *conn = container_of(at, struct client_conn, all);
		if (!conn->closing)
			drain_one(s, conn);
	}
	c->drain_again = !list_empty(&c->conns);
	return !c->drain_again;
}

uint64_t clients_drain_wait_ns(const struct shard *s)
{
	return s->clients->drain_again ? DRAIN_LOOK_MS * MS : UINT64_MAX;
}
