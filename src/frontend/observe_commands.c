#include "frontend/client.h"

#include <stdlib.h>

#include "base/hash.h"

/* OBSERVE, UNOBSERVE. An observer is a call that stays: the shard of its key sends a result for
 * each thing that happens there, which becomes a push. The command itself is answered when every
 * shard has told what is there at present.
 *
 * One thread may make events faster than another one passes them on. Then the observer is overrun:
 * the thread of the key stops it, and that of the client pushes `lost` and starts it anew. */

enum { OBSERVED_OVERRUN = OBSERVED_LOST + 1 }; /* only between threads */

enum { OBSERVED_LISTS = 128 }; /* of one connection */

/* Points at the observer of @key, or at the end of the list that would have it. */
static struct call **place_of(const struct client_conn *conn, struct bytes key)
{
	struct call **at = &conn->observed[hash_bytes(key) % OBSERVED_LISTS];
	while (*at != NULL && !bytes_eq(bytes_of((*at)->key, (*at)->key_bytes), key))
		at = &(*at)->next_observed;
	return at;
}

static struct call *observer_of(const struct client_conn *conn, struct bytes key)
{
	return conn->observed == NULL ? NULL : *place_of(conn, key);
}

/* One shard has answered, or need not be asked. */
static void part_done(struct shard *s, struct client_conn *conn, uint32_t n, const struct result *r)
{
	struct slot *slot = pending_at(conn, n);
	if (r != NULL && r->outcome != OUT_OK)
		slot->failed = (uint8_t)r->outcome;
	if (--slot->parts_left > 0)
		return;
	struct buf *b = reply_open(s, conn, n, ERROR_MAX_BYTES);
	if (b != NULL && slot->failed == OUT_NOTREADY)
		reply_ending(s, b);
	else if (b != NULL && slot->failed != 0)
		resp_error(b, "LIMIT too many observers on this node; keys named last may not be "
			      "observed, UNOBSERVE those you can do without");
	else if (b != NULL)
		resp_simple(b, "OK");
	reply_close(s, conn, n, b);
}

static void observer_end(struct shard *s, struct call *call)
{
	*place_of(call->conn, bytes_of(call->key, call->key_bytes)) = call->next_observed;
	call->conn->observers--;
	s->clients->observers--;
	call_free(s->clients, call);
}

static void push(struct shard *s, struct call *call, const struct result *r)
{
	static const char *const events[] = {"granted", "updated", "released", "expired", "lost"};
	static const char head[] = ">5\r\n$7\r\nobserve\r\n";
	struct client_conn *conn = call->conn;
	bool has_value = r->event == OBSERVED_GRANTED || r->event == OBSERVED_UPDATED;
	if (call->lost && r->event == OBSERVED_LOST)
		return;
	call->lost = r->event == OBSERVED_LOST;
	/* The command that runs may count on room for its reply. */
	if (!reply_room(s, conn, (size_t)2 * ERROR_MAX_BYTES + call->key_bytes + r->value.len))
		return;
	struct buf *b = &conn->link->out;
	(void)!buf_append(b, head, sizeof head - 1);
	resp_bulk(b, bytes_of(call->key, call->key_bytes));
	resp_bulk_str(b, events[r->event]);
	if (has_value)
		resp_bulk(b, r->value);
	else
		resp_null(b, true);
	if (r->token != 0)
		resp_int(b, (int64_t)r->token);
	else
		resp_null(b, true);
	env_dirty(s->env, conn->link);
}

static void observer_start(struct shard *s, struct call *call)
{
	struct event ev = {.type = EV_OP};
	ev.op.kind = OP_OBSERVE;
	ev.op.key = bytes_of(call->key, call->key_bytes);
	ev.op.hash = hash_bytes(ev.op.key);
	call->shard = (uint16_t)shard_of_hash(s, ev.op.hash);
	op_launch(s, call, &ev);
}

void observer_mail(struct shard *s, unsigned home, const struct result *r)
{
	struct clients *c = s->clients;
	c->turn_commands++; /* as in observer_result() */
	if (r->outcome != OUT_OK ||
		mailbox_overflow_bytes(s->mail, home) <= MAIL_EVENTS_MAX_BYTES) {
		result_mail_send(s, home, r);
		return;
	}
	struct result overrun = {
		.tag = r->tag, .kind = OP_OBSERVE, .outcome = OUT_OK, .event = OBSERVED_OVERRUN};
	result_mail_send(s, home, &overrun);
	if (c->n_overrun < OVERRUN_MAX) /* else with its next event, or by its own thread */
		c->overrun[c->n_overrun++] = r->tag;
}

void observers_cancel_overrun(struct shard *s)
{
	struct clients *c = s->clients;
	for (uint32_t n = c->n_overrun; n > 0; n--)
		op_cancel(s, s->cfg.index, c->overrun[--c->n_overrun]);
}

/* Events behind the gap have the old tag, and find nothing. */
static void observer_restart(struct shard *s, struct call *call)
{
	op_cancel(s, call->shard, call_tag(s, call));
	call->generation++;
	observer_start(s, call);
	if (!call->part)
		push(s, call, &(struct result){.event = OBSERVED_LOST});
}

void observer_result(struct shard *s, struct call *call, const struct result *r)
{
	struct client_conn *conn = call->conn;
	bool first = call->part;
	uint32_t slot = call->slot;
	s->clients->turn_commands++; /* else a pipeline of changes beside a crowd takes seconds */
	if (conn->closing)
		return;
	if (r->event == OBSERVED_OVERRUN) {
		observer_restart(s, call);
		return;
	}
	call->part = false;
	if (r->outcome != OUT_OK && !first) { /* no push could tell the client */
		log_warn("client %s: no room to observe its key again, closed", conn->link->addr);
		client_drop(s, conn, true);
		return;
	}
	if (r->outcome == OUT_OK)
		push(s, call, r);
	else
		observer_end(s, call);
	if (first && !conn->closing)
		part_done(s, conn, slot, r);
}

/* False: out of memory. */
static bool observer_new(struct shard *s, struct client_conn *conn, uint32_t slot, struct bytes key)
{
	if (conn->observed == NULL)
		conn->observed = (struct call **)calloc(OBSERVED_LISTS, sizeof *conn->observed);
	struct call *call = conn->observed != NULL ? call_new(s, conn) : NULL;
	uint8_t *copy = call != NULL ? malloc(key.len) : NULL;
	if (copy == NULL) {
		if (call != NULL)
			call_free(s->clients, call);
		return false;
	}
	memcpy(copy, key.p, key.len);
	call->key = copy;
	call->key_bytes = (uint16_t)key.len;
	call->slot = slot;
	call->part = true;
	call->next_observed = NULL;
	*place_of(conn, key) = call;
	list_move_tail(&conn->observing, &call->in_conn);
	conn->observers++;
	s->clients->observers++;
	observer_start(s, call);
	return true;
}

static bool fail_limit(struct request *rq)
{
	const struct clients *c = rq->c;
	unsigned n = 0;
	for (unsigned i = 1; i < rq->argc; i++)
		n += observer_of(rq->conn, rq->argv[i]) == NULL;
	if (rq->conn->observers + n > OBSERVERS_MAX)
		resp_error(rq->out, "LIMIT %d observed keys on this connection; use another one",
			OBSERVERS_MAX);
	else if (c->observers + n > c->calls_max / 4)
		resp_error(rq->out, "LIMIT %u observers on this thread; retry later",
			c->calls_max / 4);
	else if (n > 0 && c->calls_max - c->calls_used < n + c->calls_max / WAITS_SPARE)
		(void)fail_in_flight(rq);
	else
		return false;
	return true;
}

enum run observe_command(struct request *rq)
{
	struct shard *s = rq->s;
	struct client_conn *conn = rq->conn;
	if (!conn->resp3) {
		resp_error(rq->out, "ERR OBSERVE answers with pushes: say HELLO 3 first");
		return RUN_DONE;
	}
	if (client_is_ending(s, conn)) {
		reply_ending(s, rq->out);
		return RUN_DONE;
	}
	for (unsigned i = 1; i < rq->argc; i++)
		if (!arg_key(rq, i))
			return RUN_DONE;
	for (unsigned i = 1; i < rq->argc; i++) {
		unsigned shard = shard_of_hash(s, hash_bytes(rq->argv[i]));
		if (shard != s->cfg.index && mail_holds_up(s, conn, shard, rq->bytes))
			return RUN_CROWDED;
	}
	if (fail_limit(rq))
		return RUN_DONE;
	uint32_t slot;
	if (!pending_push(conn, &slot)) {
		client_out_of_memory(s, conn);
		return RUN_PENDING;
	}
	pending_set_barrier(conn, slot);
	pending_at(conn, slot)->parts_left = rq->argc - 1;
	for (unsigned i = 1; i < rq->argc && !conn->closing; i++) {
		if (observer_of(conn, rq->argv[i]) != NULL)
			part_done(s, conn, slot, NULL);
		else if (!observer_new(s, conn, slot, rq->argv[i]))
			client_out_of_memory(s, conn);
	}
	return RUN_PENDING;
}

/* No result comes any more; one under way finds the call gone. */
static void observer_stop(struct shard *s, struct call *call)
{
	uint64_t tag = call_tag(s, call);
	unsigned shard = call->shard;
	observer_end(s, call);
	op_cancel(s, shard, tag);
}

void observers_stop(struct shard *s, struct client_conn *conn)
{
	while (!list_empty(&conn->observing)) {
		struct call *call = container_of(conn->observing.next, struct call, in_conn);
		bool unanswered = call->part;
		uint32_t slot = call->slot;
		observer_stop(s, call);
		if (unanswered && !conn->closing)
			part_done(s, conn, slot, &(struct result){.outcome = OUT_NOTREADY});
	}
}

enum run unobserve_command(struct request *rq)
{
	if (rq->argc == 1)
		observers_stop(rq->s, rq->conn);
	for (unsigned i = 1; i < rq->argc; i++) {
		struct call *call = observer_of(rq->conn, rq->argv[i]);
		if (call != NULL)
			observer_stop(rq->s, call);
	}
	return reply_ok(rq);
}
