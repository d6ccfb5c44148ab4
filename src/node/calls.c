/* include/locker/node.h: commands that cross no socket, and the look that crosses no thread. */
#include <errno.h>
#include <semaphore.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "api/command.h"
#include "base/hash.h"
#include "clock/instant.h"
#include "node/internal.h"
#include "frontend/frontend.h"

/* ---- answers ---- */

static uint64_t ms_up(uint64_t ns)
{
	return ns / MS + (ns % MS != 0);
}

static int64_t left_ms(const struct locker_reply *reply, const struct instant *asked)
{
	int64_t gone = (int64_t)ms_up((uint64_t)elapsed_ns(*asked));
	return reply->valid_ms > gone ? reply->valid_ms - gone : 0;
}

static enum locker_outcome null_means(enum locker_verb verb)
{
	return verb == LOCKER_CHECK         ? LOCKER_NOTOWNER
	       : verb == LOCKER_WAITRELEASE ? LOCKER_HELD
					    : LOCKER_NONE;
}

static enum locker_outcome outcome_of(const struct guest *g, const struct result *r)
{
	static const enum locker_outcome same[] = {
		[OUT_OK] = LOCKER_OK,
		[OUT_HELD] = LOCKER_HELD,
		[OUT_NOTLOCKED] = LOCKER_NOTLOCKED,
		[OUT_NOTOWNER] = LOCKER_NOTOWNER,
		[OUT_NOTFOUND] = LOCKER_NOTFOUND,
		[OUT_NOQUORUM] = LOCKER_NOQUORUM,
		[OUT_UNKNOWN] = LOCKER_UNKNOWN,
		[OUT_BUSY] = LOCKER_BUSY,
		[OUT_NOTREADY] = LOCKER_NOTREADY,
		[OUT_LIMIT] = LOCKER_LIMIT,
	};
	if (r->outcome == OUT_NULL)
		return null_means(g->verb);
	bool other = g->verb == LOCKER_CHECK && r->outcome == OUT_OK && r->token != g->token;
	return other ? LOCKER_NOTOWNER : same[r->outcome];
}

static void put_text(char *to, size_t size, struct bytes text)
{
	size_t n = text.len < size ? text.len : size - 1;
	if (n > 0)
		memcpy(to, text.p, n);
	to[n] = '\0';
}

/* Of the value only what is used is written: it is by far the longest part. */
static void begin_reply(struct locker_reply *reply, enum locker_outcome outcome)
{
	memset(reply, 0, offsetof(struct locker_reply, value) + 1);
	reply->outcome = outcome;
}

static void copy_reply(struct locker_reply *to, const struct locker_reply *from)
{
	memcpy(to, from, offsetof(struct locker_reply, value) + from->value_bytes + 1);
}

static void fill_reply(struct locker_reply *reply, const struct guest *g, const struct result *r)
{
	begin_reply(reply, outcome_of(g, r));
	reply->attempts = 1;
	reply->quorum = r->quorum;
	reply->votes = r->votes;
	reply->commits = r->commits;
	if (r->outcome >= OUT_NOTOWNER)
		shard_explain(r, reply->message, sizeof reply->message);
	if (r->outcome != OUT_OK)
		return;
	reply->token = r->token;
	reply->valid_ms = (int64_t)r->valid_ms;
	reply->left_ms = left_ms(reply, &(struct instant){g->boot_ns, g->raw_ns});
	reply->remaining_ms = (int64_t)ms_up(r->remaining_ns);
	reply->held_ms = (int64_t)(r->held_ns / MS);
	reply->lag_ms = (double)r->elapsed_ns / 1e6;
	reply->node = r->node;
	put_text(reply->client, sizeof reply->client, r->client);
	put_text(reply->value, sizeof reply->value, r->value);
	reply->value_bytes = r->value.len;
}

static void answer(const struct guest *g, const struct result *r)
{
	struct locker_reply reply;
	if (r != NULL) {
		fill_reply(&reply, g, r);
	} else {
		begin_reply(&reply, LOCKER_CLOSED);
		(void)snprintf(reply.message, sizeof reply.message, "the node was stopped");
	}
	((locker_reply_fn)g->fn)(g->context, &reply);
}

/* ---- questions ---- */

static struct bytes view(struct locker_bytes b)
{
	return bytes_of(b.data, b.bytes);
}

/* What command_check() cannot know. */
static enum locker_outcome check(
	const struct node *n, const struct locker_command *command, const char **ret_why)
{
	if (command == NULL) {
		*ret_why = "no command";
		return LOCKER_USAGE;
	}
	enum locker_outcome bad = command_check(command, ret_why);
	if (bad != LOCKER_OK)
		return bad;
	if (verb_has_key(command->verb) && command->key.bytes >= PROBE_PREFIX_BYTES &&
		memcmp(command->key.data, PROBE_PREFIX, PROBE_PREFIX_BYTES) == 0) {
		*ret_why = "this key's prefix is reserved for LAG";
		return LOCKER_USAGE;
	}
	if (verb_has_ttl(command->verb) && command->ttl_ms > n->max_lease_ms) {
		*ret_why = "the lease is above max-lease";
		return LOCKER_LIMIT;
	}
	if (verb_has_wait(command->verb) && command->wait_ms > WAIT_MAX_MS) {
		*ret_why = "a wait is at most 24 h";
		return LOCKER_LIMIT;
	}
	return LOCKER_OK;
}

/* LOCK, UPDATE, EXTEND, RELEASE, then those that look and wait. */
static struct op_request operation(const struct locker_command *k)
{
	static const enum op_kind kinds[] = {
		[LOCKER_LOCK] = OP_LOCK,
		[LOCKER_UPDATE] = OP_UPDATE,
		[LOCKER_EXTEND] = OP_EXTEND,
		[LOCKER_RELEASE] = OP_RELEASE,
		[LOCKER_READ] = OP_READ,
		[LOCKER_HOLDER] = OP_READ,
		[LOCKER_CHECK] = OP_READ_QUORUM,
		[LOCKER_WAITFOR] = OP_WAITFOR,
		[LOCKER_WAITRELEASE] = OP_WAITRELEASE,
		[LOCKER_LAG] = OP_LAG,
	};
	struct op_request op = {.kind = kinds[k->verb], .key = view(k->key)};
	if (op.kind == OP_READ && k->quorum)
		op.kind = OP_READ_QUORUM;
	if (verb_has_value(k->verb))
		op.value = view(k->value);
	if (k->verb == LOCKER_UPDATE)
		op.new_value = view(k->new_value);
	if (verb_has_ttl(k->verb)) {
		op.has_ttl = true;
		op.ttl_ms = (uint32_t)k->ttl_ms;
	}
	if (verb_has_token(k->verb) && k->verb != LOCKER_CHECK && k->token != 0) {
		op.has_token = true;
		op.token = k->token;
	}
	if (verb_has_wait(k->verb)) {
		op.wait_ms = (uint64_t)k->wait_ms;
		op.wait = k->verb != LOCKER_LOCK || k->wait_ms > 0;
	}
	op.idempotent = k->verb == LOCKER_LOCK && k->idempotent;
	return op;
}

/* A key of its own each time: probes never meet. */
static void make_probe(struct node *n, struct op_request *op, char key[KEY_MAX_BYTES])
{
	memcpy(key, PROBE_PREFIX, PROBE_PREFIX_BYTES);
	int bytes = snprintf(key + PROBE_PREFIX_BYTES, KEY_MAX_BYTES - PROBE_PREFIX_BYTES,
		"%u:embedded:%llx:%llu", n->cfg.id, (unsigned long long)n->self.inc,
		(unsigned long long)atomic_fetch_add_explicit(&n->probes, 1, memory_order_relaxed));
	op->key = bytes_of(key, PROBE_PREFIX_BYTES + (size_t)bytes);
	op->value = bytes_str("lag");
	op->ttl_ms = n->max_lease_ms < 1000 ? n->max_lease_ms : 1000;
	op->has_ttl = true;
}

static struct shard_thread *thread_of(struct node *n, uint64_t hash)
{
	return &n->threads[shard_of_key(hash, (uint16_t)n->cfg.slots, n->cfg.threads)];
}

static enum locker_outcome ask(struct locker_node *node, const struct locker_command *command,
	locker_reply_fn fn, void *context, struct instant *ret_asked, const char **ret_why)
{
	struct node *n =
		node == NULL ? NULL : atomic_load_explicit(&node->open, memory_order_acquire);
	*ret_why = "the node does not run";
	if (n == NULL)
		return node == NULL ? LOCKER_USAGE : LOCKER_CLOSED;
	enum locker_outcome bad = check(n, command, ret_why);
	if (bad != LOCKER_OK)
		return bad;
	if (command->verb == LOCKER_LOCK && node->told) {
		*ret_why = "the node was stopped";
		return LOCKER_CLOSED;
	}
	char probe[KEY_MAX_BYTES];
	*ret_asked = instant_now();
	struct guest_call call = {.guest = {.answer = answer,
					  .fn = (void (*)(void))fn,
					  .context = context,
					  .boot_ns = ret_asked->boot_ns,
					  .raw_ns = ret_asked->raw_ns,
					  .token = command->token,
					  .verb = (uint8_t)command->verb},
		.op = operation(command)};
	if (command->verb == LOCKER_LAG)
		make_probe(n, &call.op, probe);
	call.op.hash = hash_bytes(call.op.key);
	struct shard_thread *t = thread_of(n, call.op.hash);
	const struct bytes parts[] = {
		bytes_of(&call, sizeof call), call.op.key, call.op.value, call.op.new_value};
	bool by_holder = command->verb == LOCKER_EXTEND || command->verb == LOCKER_RELEASE;
	int r = inlet_put_within(t->inlet, parts, sizeof parts / sizeof parts[0],
		by_holder ? INLET_BYTES : INLET_COMMON_BYTES);
	if (r == 0 && mailbox_rouse(mailbox_of(n->mesh, t->index)))
		node_wake(n, t->index);
	if (r == -ENOBUFS)
		*ret_why = "too many calls are under way; nothing changed";
	return r == 0 ? LOCKER_OK : r == -ENOBUFS ? LOCKER_LIMIT : LOCKER_CLOSED;
}

enum locker_outcome locker_node_submit(struct locker_node *node,
	const struct locker_command *command, locker_reply_fn fn, void *context)
{
	struct instant asked;
	const char *why;
	return fn == NULL ? LOCKER_USAGE : ask(node, command, fn, context, &asked, &why);
}

struct waiter {
	sem_t done;
	struct locker_reply *ret;
	enum locker_outcome outcome;
};

static void wake_waiter(void *context, const struct locker_reply *reply)
{
	struct waiter *w = context;
	w->outcome = reply->outcome;
	if (w->ret != NULL)
		copy_reply(w->ret, reply);
	(void)sem_post(&w->done);
}

enum locker_outcome locker_node_call(
	struct locker_node *node, const struct locker_command *command, struct locker_reply *ret)
{
	struct waiter w = {.ret = ret};
	struct instant asked;
	const char *why = "this is a callback of a node";
	(void)sem_init(&w.done, 0, 0);
	enum locker_outcome outcome =
		thread_is_ours() ? LOCKER_USAGE : ask(node, command, wake_waiter, &w, &asked, &why);
	if (outcome == LOCKER_OK) {
		while (sem_wait(&w.done) != 0)
			; /* a signal */
		outcome = w.outcome;
		if (ret != NULL && ret->valid_ms > 0)
			ret->left_ms = left_ms(ret, &asked);
	} else if (ret != NULL) {
		begin_reply(ret, outcome);
		(void)snprintf(ret->message, sizeof ret->message, "%s", why);
	}
	(void)sem_destroy(&w.done);
	return outcome;
}

/* ---- looking ---- */

enum locker_outcome locker_node_look(
	struct locker_node *node, struct locker_bytes key, struct locker_node_view *ret)
{
	if (node == NULL || ret == NULL || key.data == NULL || key.bytes == 0 ||
		key.bytes > KEY_MAX_BYTES)
		return LOCKER_USAGE;
	struct node *n = atomic_load_explicit(&node->open, memory_order_acquire);
	if (n == NULL)
		return LOCKER_CLOSED;
	uint64_t hash = hash_bytes(view(key));
	struct shard_thread *t = thread_of(n, hash);
	/* The copy ends with its thread, and the stop may still wait for the disk. */
	if (atomic_load_explicit(&t->stop, memory_order_relaxed))
		return LOCKER_CLOSED;
	struct peeked p;
	switch (engine_peek(t->engine, hash, view(key), &p, (uint8_t *)ret->value)) {
	case PEEK_FREE:
		return LOCKER_NONE;
	case PEEK_NOTREADY:
		return LOCKER_NOTREADY;
	case PEEK_BUSY:
		return LOCKER_BUSY;
	case PEEK_HELD:
		break;
	}
	uint64_t now_ns = io_clock_slow_ns(&t->clock);
	if (now_ns >= p.end_ns)
		return LOCKER_NONE;
	int64_t held_ns = (int64_t)now_ns - p.since_ns;
	ret->token = p.token;
	ret->remaining_ms = (int64_t)ms_up(p.end_ns - now_ns);
	ret->held_ms = held_ns > 0 ? held_ns / (int64_t)MS : 0;
	ret->node = p.node;
	ret->value_bytes = p.value_bytes;
	ret->value[p.value_bytes] = '\0';
	return LOCKER_OK;
}
