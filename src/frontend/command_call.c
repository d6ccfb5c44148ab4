#include "frontend/gather.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/prefetch.h"

/* Operations in flight. A key belongs to one thread of the node; its engine may run here or there.
 *
 *   here:   op_start -> shard_step ... client_result -> reply
 *   there:  op_start -> MAIL_OP -> shard_step ... client_result -> MAIL_RESULT -> reply
 *
 * Here the result may come before shard_step() returns. Then the reply goes to where that of PING
 * goes, and there is no call to remember.
 *
 * The tag names the call at home. A call that was given up gets a new generation, so a result that
 * comes late finds nothing. */

enum {
	TAG_THREAD_SHIFT = 56,
	TAG_INDEX_SHIFT = 32,
};
#define CALL_NONE UINT32_MAX

/* How a result is answered. */
struct form {
	uint64_t token; /* CHECK's */
	uint8_t reply;  /* enum reply_kind */
	bool resp3;
	bool waited; /* its client was ready to wait */
};

/* An operation that is just being given to the engine of this thread. Only if that does not answer
 * it in the same step, there is a call, and a slot for its reply. */
struct starting {
	struct request *rq;
	uint64_t tag; /* as that of the next call */
	struct form form;
	bool answered;
	enum run run; /* then: what op_start() returns */
};

/* ---- the pool ---- */

static struct call *call_at(const struct clients *c, uint32_t index)
{
	return &c->chunks[index / CALLS_CHUNK][index % CALLS_CHUNK];
}

static bool add_chunk(struct clients *c)
{
	if (c->n_chunks == c->chunks_max)
		return false;
	struct call *chunk = calloc(CALLS_CHUNK, sizeof *chunk);
	if (chunk == NULL)
		return false;
	uint32_t first = c->n_chunks * CALLS_CHUNK;
	for (uint32_t i = 0; i < CALLS_CHUNK; i++) {
		chunk[i].index = first + i;
		chunk[i].next_free = i + 1 < CALLS_CHUNK ? first + i + 1 : c->free_call;
	}
	c->chunks[c->n_chunks++] = chunk;
	c->free_call = first;
	return true;
}

static bool calls_available(struct clients *c, uint32_t n)
{
	return c->calls_max - c->calls_used >= n;
}

/* What call_new() takes next, or NULL. It stays the next one while others are freed. */
static inline struct call *next_call(struct clients *c)
{
	if (!calls_available(c, 1))
		return NULL;
	if (c->next_call == CALL_NONE) {
		if (c->free_call == CALL_NONE && !add_chunk(c))
			return NULL;
		c->next_call = c->free_call;
		c->free_call = call_at(c, c->next_call)->next_free;
		if (c->free_call != CALL_NONE)
			prefetch_to_write(call_at(c, c->free_call), sizeof(struct call));
	}
	return call_at(c, c->next_call);
}

static inline struct call *take_call(struct shard *s, struct client_conn *conn, bool resp3)
{
	struct clients *c = s->clients;
	struct call *call = next_call(c);
	if (call == NULL)
		return NULL;
	c->next_call = CALL_NONE;
	c->calls_used++;
	*call = (struct call){
		.conn = conn,
		.index = call->index,
		.generation = call->generation + 1,
		.used = true,
		.resp3 = resp3,
		.shard = (uint16_t)s->cfg.index,
	};
	return call;
}

struct call *call_new(struct shard *s, struct client_conn *conn)
{
	struct call *call = take_call(s, conn, conn->resp3);
	if (call != NULL)
		list_add_tail(&conn->calls, &call->in_conn);
	return call;
}

struct call *call_new_guest(struct shard *s)
{
	struct call *call = take_call(s, NULL, true);
	if (call != NULL)
		list_init(&call->in_conn);
	return call;
}

void call_free(struct clients *c, struct call *call)
{
	CHECK(call->used);
	presence_forget(call);
	/* Few calls have either, and free() of nothing takes some ten instructions. */
	if (call->note != NULL || call->key != NULL) {
		free(call->note);
		free(call->key);
		call->note = NULL;
		call->key = NULL;
	}
	list_remove(&call->in_conn);
	call->used = false;
	call->next_free = c->free_call;
	c->free_call = call->index;
	c->calls_used--;
	c->waits -= call->waits || call->async;
}

static uint64_t tag_of(const struct shard *s, uint32_t index, uint32_t generation)
{
	return (uint64_t)s->cfg.index << TAG_THREAD_SHIFT | (uint64_t)index << TAG_INDEX_SHIFT |
	       generation;
}

uint64_t call_tag(const struct shard *s, const struct call *call)
{
	return tag_of(s, call->index, call->generation);
}

static unsigned thread_of_tag(uint64_t tag)
{
	return (unsigned)(tag >> TAG_THREAD_SHIFT);
}

struct call *call_of_tag(struct shard *s, uint64_t tag)
{
	struct clients *c = s->clients;
	uint32_t index = (uint32_t)(tag >> TAG_INDEX_SHIFT) & ((1U << CALL_INDEX_BITS) - 1);
	CHECK(thread_of_tag(tag) == s->cfg.index);
	CHECK(index < c->n_chunks * CALLS_CHUNK);
	struct call *call = call_at(c, index);
	return call->used && call->generation == (uint32_t)tag ? call : NULL;
}

void calls_free(struct clients *c)
{
	for (uint32_t i = 0; i < c->n_chunks; i++) {
		for (uint32_t k = 0; k < CALLS_CHUNK; k++) {
			struct call *call = &c->chunks[i][k];
			if (call->used && call->gather != NULL)
				gather_drop(call->gather);
			presence_forget(call);
			free(call->note);
			free(call->key);
		}
		free(c->chunks[i]);
	}
	free(c->chunks);
}

/* ---- start ---- */

static void run_here(struct shard *s, const struct event *ev)
{
	hot_count(&s->hot, s->now.mclk, ev->op.hash, ev->op.key);
	shard_step(s, ev);
}

/* Who asks, and when. */
static inline void sign(
	struct shard *s, const struct client_conn *conn, uint64_t tag, struct op_request *op)
{
	op->tag = tag;
	op->asked_fast_ns = s->now.fast;
	op->client = login_label(s->clients, conn);
	op->receipt_late = op->wait;
}

void op_launch(struct shard *s, struct call *call, struct event *ev)
{
	struct op_request *op = &ev->op;
	sign(s, call->conn, call_tag(s, call), op);
	/* What is granted there when its client leaves here would be nobody's. So would what is
	 * granted to a command that has waited behind another one, if its machine has gone
	 * meanwhile. */
	op->receipt = op->kind == OP_LOCK && op->wait &&
		      (call->shard != s->cfg.index || presence_doubted_soon(s, call->conn));
	if (s->cfg.log_locks != NULL)
		lock_log_begin(s, call, op);
	if (call->shard == s->cfg.index)
		run_here(s, ev);
	else
		op_mail_send(s, call->shard, op);
}

static bool may_wait_long(const struct op_request *op)
{
	return (op->kind == OP_LOCK && op->wait) || op->kind == OP_WAITFOR ||
	       op->kind == OP_WAITRELEASE;
}

enum run fail_in_flight(struct request *rq)
{
	resp_error(rq->out,
		"LIMIT %u commands in flight on this thread; nothing changed, retry later",
		rq->c->calls_max);
	return RUN_DONE;
}

enum run fail_no_call(struct request *rq)
{
	if (!calls_available(rq->c, 1))
		return fail_in_flight(rq);
	resp_error(rq->out, "LIMIT this node is out of memory; nothing changed, retry later");
	return RUN_DONE;
}

/* What a client calls a wait of its connection: never used twice while a call is remembered. Like a
 * token, it stays exact in a double. */
static uint64_t async_id(const struct call *call)
{
	return ((uint64_t)call->generation << CALL_INDEX_BITS | call->index) & BALLOT_MAX;
}

static struct call *call_of_id(const struct clients *c, const struct client_conn *conn, uint64_t id)
{
	uint32_t index = (uint32_t)(id & ((1U << CALL_INDEX_BITS) - 1));
	struct call *call = index < c->n_chunks * CALLS_CHUNK ? call_at(c, index) : NULL;
	bool is_it = call != NULL && call->used && call->async && call->conn == conn &&
		     async_id(call) == id;
	return is_it ? call : NULL;
}

/* QUEUED goes out before the operation begins, which may end at once. */
static enum run op_start_async(
	struct request *rq, struct event *ev, struct op_options options, unsigned shard)
{
	struct client_conn *conn = rq->conn;
	if (!pending_empty(conn))
		return RUN_WAIT;
	if (conn->lines == LINES_MAX) {
		resp_error(rq->out,
			"LIMIT %d locks waited for on this connection; nothing changed, "
			"use another connection",
			LINES_MAX);
		return RUN_DONE;
	}
	struct call *call = call_new(rq->s, conn);
	if (call == NULL)
		return fail_no_call(rq);
	call->shard = (uint16_t)shard;
	call->reply = options.reply;
	call->async = true;
	call->awaited_key = (uint8_t)ev->op.hash;
	call->asked_mclk = rq->s->now.mclk;
	list_move_tail(&conn->in_line, &call->in_conn);
	conn->lines++;
	rq->c->waits++;
	resp_array(rq->out, 2);
	resp_simple(rq->out, "QUEUED");
	resp_int(rq->out, (int64_t)async_id(call));
	op_launch(rq->s, call, ev);
	return RUN_DONE;
}

/* Nothing new is given to a client that may not hear of it. What it has is still extended and given
 * back, and what would wait is tried once. */
static bool may_start(struct request *rq, struct op_request *op)
{
	if (op->kind == OP_LOCK &&
		(rq->s->draining || rq->conn->link->unheard || (op->wait && rq->conn->gave_up))) {
		reply_ending(rq->s, rq->out);
		return false;
	}
	op->wait_ms = 0;
	return true;
}

/* The answers of all commands under way may come in one turn, before the client can read any. */
static bool read_lacks_room(const struct request *rq, const struct op_request *op)
{
	enum { ANSWER_MAX_BYTES = ERROR_MAX_BYTES + VALUE_MAX_BYTES + CLIENT_NAME_MAX_BYTES };
	if (op->kind != OP_READ && op->kind != OP_READ_QUORUM)
		return false;
	const struct shard_config *c = &rq->s->cfg;
	size_t owed = rq->conn->unfinished - rq->conn->waits;
	return owed > 0 &&
	       c->output_soft_bytes + (owed + 1) * ANSWER_MAX_BYTES > c->output_max_bytes;
}

enum run op_start(struct request *rq, struct event *ev, struct op_options options)
{
	struct shard *s = rq->s;
	struct client_conn *conn = rq->conn;
	struct op_request *op = &ev->op;
	ev->type = EV_OP;
	bool hashed = rq->hash != 0 && op->key.p == rq->argv[1].p && op->key.len == rq->argv[1].len;
	op->hash = hashed ? rq->hash : hash_bytes(op->key);
	uint32_t key_hash = (uint32_t)(op->hash >> 32);
	if (pending_busy(conn, key_hash) || read_lacks_room(rq, op))
		return RUN_WAIT;
	unsigned shard = shard_of_hash(s, op->hash);
	if (shard != s->cfg.index && mail_holds_up(s, conn, shard, rq->bytes))
		return RUN_CROWDED;
	bool waits = may_wait_long(op);
	if ((client_is_ending(s, conn) || (waits && conn->link->unheard)) && !may_start(rq, op))
		return RUN_DONE;
	if (waits && !rq->inlined && mail_holds_up_wait(s, conn, shard, rq->bytes))
		return RUN_CROWDED;
	if (waits && !calls_available(rq->c, rq->c->calls_max / WAITS_SPARE))
		return fail_in_flight(rq);
	if (options.async)
		return op_start_async(rq, ev, options, shard);
	if (waits && conn->waits == WAITS_MAX) {
		resp_error(rq->out,
			"LIMIT %d waiting commands on this connection; nothing changed, "
			"use another connection",
			WAITS_MAX);
		return RUN_DONE;
	}
	/* What the log is told is kept with the call, and so is a grant that is held back. */
	bool at_once = shard == s->cfg.index && options.note == NULL && s->cfg.log_locks == NULL &&
		       !(waits && presence_doubted_soon(s, conn));
	if (at_once) {
		const struct call *next = next_call(rq->c);
		if (next == NULL)
			return fail_no_call(rq);
		struct starting now = {.rq = rq,
			.tag = tag_of(s, next->index, next->generation + 1),
			.form = {options.token, options.reply, conn->resp3, waits},
			.run = RUN_PENDING};
		sign(s, conn, now.tag, op);
		rq->c->starting = &now;
		run_here(s, ev);
		rq->c->starting = NULL;
		if (now.answered)
			return now.run;
	}
	struct call *call = call_new(s, conn);
	if (call == NULL)
		return fail_no_call(rq);
	call->note = options.note != NULL ? strdup(options.note) : NULL;
	if ((options.note != NULL && call->note == NULL) || !pending_push(conn, &call->slot)) {
		uint64_t tag = call_tag(s, call);
		call_free(rq->c, call);
		if (at_once && waits) /* the engine has it already */
			op_cancel(s, shard, tag);
		client_out_of_memory(s, conn);
		return RUN_PENDING;
	}
	pending_set_key(conn, call->slot, key_hash);
	call->shard = (uint16_t)shard;
	call->reply = options.reply;
	call->token = options.token;
	if (waits) {
		call->waits = true;
		call->awaited_key = (uint8_t)op->hash;
		call->asked_mclk = s->now.mclk;
		conn->waits++;
		rq->c->waits++;
	} else if (shard != s->cfg.index) {
		call->away = true;
		conn->away++;
		rq->c->away++;
	}
	if (!at_once)
		op_launch(s, call, ev);
	return RUN_PENDING;
}

static bool look_end(struct request *rq, enum run run, enum run *ret_run)
{
	rq->conn->look = LOOK_NONE;
	*ret_run = run;
	return false;
}

bool op_look_first(
	struct request *rq, struct bytes key, bool to_add, struct result *ret, enum run *ret_run)
{
	struct shard *s = rq->s;
	struct client_conn *conn = rq->conn;
	struct event ev = {.type = EV_OP};
	ev.op.kind = OP_READ_QUORUM;
	ev.op.has_ttl = to_add;
	ev.op.key = key;
	ev.op.hash = hash_bytes(key);
	*ret_run = RUN_WAIT;
	if (conn->look == LOOK_NONE) {
		unsigned shard = shard_of_hash(s, ev.op.hash);
		if (rq->inlined) {
			resp_error(
				rq->out, "ERR this is not answered as a plain line: send an array");
			return look_end(rq, RUN_DONE, ret_run);
		}
		if (pending_busy(conn, (uint32_t)(ev.op.hash >> 32)))
			return false;
		if (shard != s->cfg.index && mail_holds_up(s, conn, shard, rq->bytes))
			return look_end(rq, RUN_CROWDED, ret_run);
		struct call *call = call_new(s, conn);
		if (call == NULL)
			return look_end(rq, fail_no_call(rq), ret_run);
		call->shard = (uint16_t)shard;
		call->look = true;
		conn->look = LOOK_ASKED;
		op_launch(s, call, &ev);
	}
	if (conn->look == LOOK_ASKED)
		return false;
	conn->look = LOOK_NONE;
	*ret = conn->looked;
	return true;
}

static void look_finish(struct shard *s, struct client_conn *conn, const struct result *r)
{
	conn->looked = *r;
	sha256_of(r->value, conn->looked_digest);
	conn->looked.value = conn->looked.client = (struct bytes){};
	conn->look = LOOK_DONE;
	client_progress(s, conn);
}

enum run op_start_exists(struct request *rq)
{
	struct shard *s = rq->s;
	struct client_conn *conn = rq->conn;
	uint32_t parts = rq->argc - 1;
	uint64_t hash[ARGS_MAX];
	if (conn->unfinished > 0)
		return RUN_WAIT;
	for (uint32_t i = 0; i < parts; i++) {
		hash[i] = hash_bytes(rq->argv[i + 1]);
		unsigned shard = shard_of_hash(s, hash[i]);
		if (shard != s->cfg.index && mail_holds_up(s, conn, shard, rq->bytes))
			return RUN_CROWDED;
	}
	if (!calls_available(rq->c, parts))
		return fail_in_flight(rq);
	uint32_t slot;
	if (!pending_push(conn, &slot)) {
		client_out_of_memory(s, conn);
		return RUN_PENDING;
	}
	pending_set_barrier(conn, slot);
	pending_at(conn, slot)->parts_left = parts;
	for (uint32_t i = 0; i < parts; i++) {
		struct call *call = call_new(s, conn);
		if (call == NULL) {
			client_out_of_memory(s, conn);
			break;
		}
		call->slot = slot;
		call->part = true;
		call->reply = REPLY_EXISTS;
		call->shard = (uint16_t)shard_of_hash(s, hash[i]);
		struct event ev = {.type = EV_OP};
		ev.op.kind = OP_READ;
		ev.op.key = rq->argv[i + 1];
		ev.op.hash = hash[i];
		op_launch(s, call, &ev);
	}
	return RUN_PENDING;
}

/* ---- end ---- */

static void part_finish(
	struct shard *s, struct client_conn *conn, uint32_t n, bool resp3, const struct result *r)
{
	struct slot *slot = pending_at(conn, n);
	if (r->outcome == OUT_OK)
		slot->sum++;
	else if (r->outcome != OUT_NULL && slot->failed == 0)
		slot->failed = (uint8_t)r->outcome;
	if (--slot->parts_left > 0)
		return;
	struct buf *b = reply_open(s, conn, n, ERROR_MAX_BYTES);
	if (b != NULL && slot->failed != 0) {
		struct result failed = {
			.kind = OP_READ, .outcome = slot->failed, .limit = r->limit};
		size_t from = b->len;
		reply_result(b, resp3, REPLY_EXISTS, 0, &failed);
		reply_add_wait(s, b, from, &failed);
	} else if (b != NULL) {
		resp_int(b, slot->sum);
	}
	reply_close(s, conn, n, b);
}

/* Whose wait was cut short hears why. */
static inline void write_result(struct shard *s, const struct client_conn *conn, struct form form,
	const struct result *r, struct buf *b)
{
	size_t from = b->len;
	if (form.waited && client_is_ending(s, conn) &&
		(r->outcome == OUT_HELD || r->outcome == OUT_BUSY || r->outcome == OUT_NULL)) {
		reply_ending(s, b);
		return;
	}
	reply_result(b, form.resp3, form.reply, form.token, r);
	reply_add_wait(s, b, from, r);
}

static struct form form_of(const struct call *call)
{
	return (struct form){call->token, call->reply, call->resp3, call->waits || call->async};
}

static void push_result(struct shard *s, const struct call *was, const struct result *r)
{
	struct client_conn *conn = was->conn;
	if (conn->closing || !reply_room(s, conn, ERROR_MAX_BYTES + reply_bound_bytes(r)))
		return;
	struct buf *out = &conn->link->out;
	resp_push(out, 3);
	resp_bulk_str(out, "lock");
	resp_int(out, (int64_t)async_id(was));
	write_result(s, conn, form_of(was), r, out);
	env_dirty(s->env, conn->link);
	client_settle(s, conn);
}

void call_finish(struct shard *s, struct call *call, const struct result *r)
{
	struct client_conn *conn = call->conn;
	if (call->note != NULL)
		call_tell_log(call, r);
	struct call was = *call;
	call_free(s->clients, call);
	times_count(&s->times, r, was.waits || was.async);
	s->clients->away -= was.away;
	if (conn == NULL)
		return;
	if (was.async) {
		conn->lines--;
		push_result(s, &was, r);
		return;
	}
	conn->waits -= was.waits;
	conn->away -= was.away;
	if (conn->closing)
		return;
	if (was.look) {
		look_finish(s, conn, r);
		return;
	}
	if (was.part) {
		part_finish(s, conn, was.slot, was.resp3, r);
		return;
	}
	struct buf *b = reply_open(s, conn, was.slot, reply_bound_bytes(r));
	if (b != NULL)
		write_result(s, conn, form_of(&was), r, b);
	reply_close(s, conn, was.slot, b);
}

/* Its request is still there, and with it the place for the answer. */
static void answer_at_once(struct shard *s, struct starting *now, const struct result *r)
{
	struct client_conn *conn = now->rq->conn;
	struct buf *out = now->rq->out;
	bool direct = out == &conn->link->out;
	now->answered = true;
	times_count(&s->times, r, now->form.waited);
	if (conn->closing)
		return;
	/* command_run() has made room for an answer without a value. */
	if (r->value.len + r->client.len > 0 &&
		!(direct ? reply_room(s, conn, reply_bound_bytes(r))
			 : buf_reserve(out, reply_bound_bytes(r)) != NULL)) {
		client_out_of_memory(s, conn);
		return;
	}
	write_result(s, conn, now->form, r, out);
	if (direct) {
		now->run = RUN_DONE;
		return;
	}
	/* Others are before it. */
	uint32_t slot;
	if (!pending_push(conn, &slot))
		client_out_of_memory(s, conn);
	else
		reply_close(s, conn, slot, out);
}

void call_taken(struct shard *s, struct call *call, bool heard)
{
	uint64_t tag = call_tag(s, call);
	if (!heard) { /* it is taken back: the log is told of no lock */
		free(call->note);
		call->note = NULL;
	}
	if (call->shard != s->cfg.index) {
		put_u64(mailbox_put(
				s->mail, call->shard, heard ? MAIL_TAKEN : MAIL_CANCEL, sizeof tag),
			tag);
		return;
	}
	struct event ev = {.type = heard ? EV_TAKEN : EV_CANCEL};
	if (heard)
		ev.taken_tag = tag;
	else
		ev.cancel_tag = tag;
	shard_step(s, &ev);
}

/* Its client, closed, gives it back. */
static void hold_grant(struct shard *s, struct call *call, const struct result *r)
{
	if (!call->conn->closing && !presence_hold(s, call, r))
		client_out_of_memory(s, call->conn);
}

LINK_INLINE void client_result(struct shard *s, const struct result *r)
{
	unsigned home = thread_of_tag(r->tag);
	if (home >= s->cfg.threads) {
		guest_result(s, r);
		return;
	}
	if (home != s->cfg.index) {
		if (r->kind == OP_OBSERVE)
			observer_mail(s, home, r);
		else
			result_mail_send(s, home, r);
		return;
	}
	struct starting *now = s->clients->starting;
	if (now != NULL && r->tag == now->tag) {
		answer_at_once(s, now, r);
		return;
	}
	struct call *call = call_of_tag(s, r->tag);
	if (call != NULL && call->key != NULL)
		observer_result(s, call, r);
	else if (call != NULL && r->receipt)
		hold_grant(s, call, r);
	else if (call != NULL)
		call_finish(s, call, r);
}

static void op_arrived(struct shard *s, const void *body, size_t bytes)
{
	struct event ev;
	ev.type = EV_OP;
	op_mail_take(s, body, bytes, &ev.op);
	run_here(s, &ev);
}

static void result_arrived(struct shard *s, const void *body, size_t bytes)
{
	struct result r;
	result_mail_take(body, bytes, &r);
	/* Where the call is gone its end was mailed before. */
	struct call *call = call_of_tag(s, r.tag);
	if (call != NULL && r.kind == OP_LOCK && r.receipt && !presence_doubted(s, call->conn)) {
		call_taken(s, call, !call->conn->closing && !call->conn->link->unheard);
		r.receipt = false;
	}
	client_result(s, &r);
}

void client_mail(struct shard *s, unsigned from, uint16_t type, const void *body, size_t bytes)
{
	CHECK(from < s->cfg.threads);
	switch (type) {
	case MAIL_OP:
		op_arrived(s, body, bytes);
		break;
	case MAIL_RESULT:
		result_arrived(s, body, bytes);
		break;
	case MAIL_CANCEL: {
		CHECK(bytes == sizeof(uint64_t));
		struct event ev = {.type = EV_CANCEL, .cancel_tag = get_u64(body)};
		shard_step(s, &ev);
		break;
	}
	case MAIL_TAKEN:
	case MAIL_REGRANT: {
		CHECK(bytes == sizeof(uint64_t));
		struct event ev = {.type = type == MAIL_TAKEN ? EV_TAKEN : EV_REGRANT,
			.taken_tag = get_u64(body)};
		shard_step(s, &ev);
		break;
	}
	case MAIL_END_WAIT: {
		CHECK(bytes == sizeof(uint64_t));
		struct event ev = {.type = EV_END_WAIT, .wait_tag = get_u64(body)};
		shard_step(s, &ev);
		break;
	}
	case MAIL_DEAD_WAITER:
		CHECK(bytes == 1);
		presence_sweep_key(s->clients, *(const uint8_t *)body);
		break;
	default:
		CHECK(!"mail of another file");
	}
}

/* ---- given up ---- */

void op_cancel(struct shard *s, unsigned shard, uint64_t tag)
{
	if (shard == s->cfg.index) {
		struct event ev = {.type = EV_CANCEL, .cancel_tag = tag};
		shard_step(s, &ev);
		return;
	}
	put_u64(mailbox_put(s->mail, shard, MAIL_CANCEL, sizeof tag), tag);
}

static void leave_line(struct shard *s, struct call *call)
{
	uint64_t tag = call_tag(s, call);
	unsigned shard = call->shard;
	call->conn->lines--;
	call_free(s->clients, call);
	op_cancel(s, shard, tag);
}

bool async_cancel(struct shard *s, struct client_conn *conn, uint64_t id)
{
	struct call *call = call_of_id(s->clients, conn, id);
	if (call != NULL)
		leave_line(s, call);
	return call != NULL;
}

void async_cancel_all(struct shard *s, struct client_conn *conn)
{
	/* The last one first: a grant that is taken back would go to the next wait. */
	while (!list_empty(&conn->in_line))
		leave_line(s, container_of(conn->in_line.prev, struct call, in_conn));
}

void calls_abandon(struct shard *s, struct client_conn *conn)
{
	observers_stop(s, conn);
	while (!list_empty(&conn->calls)) {
		struct call *call = container_of(conn->calls.next, struct call, in_conn);
		uint64_t tag = call_tag(s, call);
		unsigned shard = call->shard;
		if (call->waits) {
			/* No result will come; one under way finds the generation gone. */
			bool engine = !call->setnodes;
			call_free(s->clients, call);
			if (engine)
				op_cancel(s, shard, tag);
		} else {
			list_remove(&call->in_conn);
			call->conn = NULL;
		}
	}
	async_cancel_all(s, conn); /* these waits are the older ones */
}
