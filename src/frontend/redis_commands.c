#include "frontend/gather.h"

/* Locks in the words of Redis. */

/* @option: a word of SET that is not served; 0: another one is missing. */
static enum run refuse_set(struct request *rq, unsigned option)
{
	struct bytes word = option == 0 ? bytes_str("") : rq->argv[option];
	resp_error(rq->out,
		"ERR this is a lock server%s%.*s: SET key value NX PX ms|EX s takes a lock and SET "
		"key "
		"new-value IFEQ value [PX ms|EX s] changes one you hold. Without NX or IFEQ it "
		"would "
		"overwrite somebody's lock, and a lock without PX or EX would never end",
		option == 0 ? "" : ", which does not serve SET with ", (int)word.len,
		(const char *)word.p);
	return RUN_DONE;
}

bool has_prefix(struct bytes key, const char *prefixes)
{
	const char *at = prefixes;
	while (at != NULL && *at != '\0') {
		size_t n = strcspn(at, ",");
		bool all = n == 1 && *at == '*';
		if (all || (n > 0 && n <= key.len && memcmp(key.p, at, n) == 0))
			return true;
		at += n + (at[n] == ',');
	}
	return false;
}

/* A Redlock client that is given several of our nodes asks each of them for the same lock, with the
 * same value. */
bool is_redlock_key(const struct shard *s, struct bytes key)
{
	return has_prefix(key, s->cfg.redlock_idempotent);
}

struct set_options {
	bool nx, ifeq;
	unsigned other; /* a word that Redis serves and we refuse */
	bool lease;     /* PX, EX or a form that is not served */
	unsigned old;
	unsigned ttl;
	int64_t ttl_unit_ms;
};

/* False: a syntax error. */
static bool set_parse(const struct request *rq, struct set_options *o)
{
	bool condition = false;
	for (unsigned i = 3; i < rq->argc; i++) {
		struct bytes word = rq->argv[i];
		bool more = i + 1 < rq->argc;
		if (arg_is(word, "NX") && !condition) {
			o->nx = condition = true;
		} else if ((arg_is(word, "PX") || arg_is(word, "EX")) && !o->lease && more) {
			o->lease = true;
			o->ttl = ++i;
			o->ttl_unit_ms = arg_is(word, "PX") ? 1 : 1000;
		} else if (arg_is(word, "IFEQ") && !condition && more) {
			o->ifeq = condition = true;
			o->old = ++i;
		} else if (arg_is(word, "XX") && !condition) {
			condition = true;
			o->other = i;
		} else if ((arg_is(word, "IFNE") || arg_is(word, "IFDEQ") ||
				   arg_is(word, "IFDNE")) &&
			   !condition && more) {
			condition = true;
			o->other = i++;
		} else if ((arg_is(word, "EXAT") || arg_is(word, "PXAT")) && !o->lease && more) {
			o->lease = true;
			o->other = i++;
		} else if (arg_is(word, "KEEPTTL") && !o->lease) {
			o->lease = true;
			o->other = i;
		} else if (arg_is(word, "GET")) {
			o->other = i;
		} else {
			return false;
		}
	}
	return true;
}

enum run set_command(struct request *rq)
{
	struct set_options o = {.nx = false};
	struct event ev = {.type = EV_OP};
	struct op_request *op = &ev.op;
	if (!set_parse(rq, &o))
		return fail_syntax(rq);
	if (o.other != 0 || (!o.nx && !o.ifeq) || (o.nx && o.ttl == 0))
		return refuse_set(rq, o.other);
	if (!arg_key(rq, 1) || !arg_value(rq, 2))
		return RUN_DONE;
	if (o.ttl != 0 && !arg_ttl(rq, o.ttl, o.ttl_unit_ms, &op->ttl_ms))
		return RUN_DONE;
	op->has_ttl = o.ttl != 0;
	op->exact = o.ifeq && op->has_ttl;
	op->key = rq->argv[1];
	if (o.nx) {
		op->kind = OP_LOCK;
		op->value = rq->argv[2];
		op->idempotent = op->keeps_ballot = is_redlock_key(rq->s, op->key);
		return op_start(rq, &ev, (struct op_options){.reply = REPLY_SET});
	}
	if (!arg_value(rq, o.old))
		return RUN_DONE;
	op->kind = OP_UPDATE;
	op->value = rq->argv[o.old];
	op->new_value = rq->argv[2];
	return op_start(rq, &ev, (struct op_options){.reply = REPLY_SET_IFEQ});
}

static enum run read_as(struct request *rq, enum op_kind kind, enum reply_kind reply)
{
	struct event ev = {.type = EV_OP};
	if (!arg_key(rq, 1))
		return RUN_DONE;
	ev.op.kind = kind;
	ev.op.key = rq->argv[1];
	return op_start(rq, &ev, (struct op_options){.reply = reply});
}

/* A client that gives its lock back by DEL decides by GET whether the lock is still its own. */
enum run get_command(struct request *rq)
{
	bool guards = has_prefix(rq->argv[1], rq->s->cfg.redis_del);
	return read_as(rq, guards ? OP_READ_QUORUM : OP_READ, REPLY_VALUE);
}

enum run ttl_command(struct request *rq)
{
	return read_as(rq, OP_READ, REPLY_TTL);
}

enum run pttl_command(struct request *rq)
{
	return read_as(rq, OP_READ, REPLY_PTTL);
}

enum run exists_command(struct request *rq)
{
	for (unsigned i = 1; i < rq->argc; i++)
		if (!arg_key(rq, i))
			return RUN_DONE;
	return rq->argc == 2 ? read_as(rq, OP_READ, REPLY_EXISTS) : op_start_exists(rq);
}

static enum run delete_if(struct request *rq, unsigned value)
{
	struct event ev = {.type = EV_OP};
	if (!arg_key(rq, 1) || !arg_value(rq, value))
		return RUN_DONE;
	ev.op.kind = OP_RELEASE;
	ev.op.key = rq->argv[1];
	ev.op.value = rq->argv[value];
	ev.op.idempotent = is_redlock_key(rq->s, rq->argv[1]);
	return op_start(rq, &ev, (struct op_options){.reply = REPLY_DELETED});
}

enum run delifeq_command(struct request *rq)
{
	return delete_if(rq, 2);
}

enum run delex_command(struct request *rq)
{
	if (rq->argc == 4 && arg_is(rq->argv[2], "IFEQ"))
		return delete_if(rq, 3);
	bool known =
		rq->argc == 4 && (arg_is(rq->argv[2], "IFNE") || arg_is(rq->argv[2], "IFDEQ") ||
					 arg_is(rq->argv[2], "IFDNE"));
	return rq->argc == 2 || known ? refused_delete_command(rq) : fail_syntax(rq);
}

/* Who has the lock is asked first. By its token it is that lock that ends, and none that somebody
 * has taken since. */
enum run del_command(struct request *rq)
{
	struct event ev = {.type = EV_OP};
	struct op_request *op = &ev.op;
	struct result held;
	enum run run;
	if (rq->argc != 2 || !has_prefix(rq->argv[1], rq->s->cfg.redis_del))
		return refused_delete_command(rq);
	if (!arg_key(rq, 1))
		return RUN_DONE;
	if (!op_look_first(rq, rq->argv[1], false, &held, &run))
		return run;
	op->kind = OP_RELEASE;
	op->key = rq->argv[1];
	op->has_token = op->any_value = true;
	op->token = held.token;
	if (held.outcome == OUT_OK)
		return op_start(rq, &ev, (struct op_options){.reply = REPLY_DELETED});
	return reply_looked(rq, REPLY_DELETED, 0, &held);
}

enum run refused_delete_command(struct request *rq)
{
	resp_error(rq->out,
		"ERR %s does not say whose lock it means: use RELEASE key value, DELIFEQ key value "
		"or DELEX key IFEQ value",
		rq->command->name);
	return RUN_DONE;
}

enum run refused_expire_command(struct request *rq)
{
	resp_error(rq->out,
		"ERR %s does not say whose lock it means: use EXTEND key value ttl-ms or SET key "
		"value IFEQ value PX ms",
		rq->command->name);
	return RUN_DONE;
}

enum run refused_set_command(struct request *rq)
{
	return refuse_set(rq, 0);
}

enum run refused_cluster_command(struct request *rq)
{
	resp_error(rq->out, "ERR This instance has cluster support disabled");
	return RUN_DONE;
}

/* ---- SCAN ---- */

/* What follows a star is tried at each byte of a key. So a long pattern looks at fewer keys. */
static void bound_matching(struct ask *ask)
{
	enum { STEPS_MAX = 1 << 20 };
	const char *star = memchr(ask->text, '*', ask->text_bytes);
	size_t tail_bytes = star == NULL ? 1 : ask->text_bytes - (size_t)(star - ask->text);
	uint32_t most = (uint32_t)(STEPS_MAX / (KEY_MAX_BYTES * tail_bytes));
	ask->count = ask->count < most ? ask->count : most;
}

enum run scan_command(struct request *rq)
{
	enum { COUNT_DEFAULT = 10, COUNT_MAX = 1000 };
	struct ask ask = {.question = ASK_SCAN, .count = COUNT_DEFAULT};
	bool counted = false;
	if (!arg_cursor(rq, 1, &ask))
		return RUN_DONE;
	for (unsigned i = 2; i < rq->argc; i += 2) {
		if (i + 1 == rq->argc)
			return fail_syntax(rq);
		if (arg_is(rq->argv[i], "MATCH") && !ask.has_text) {
			if (!arg_text(rq, i + 1, "pattern", PATTERN_MAX_BYTES, &ask))
				return RUN_DONE;
		} else if (arg_is(rq->argv[i], "COUNT") && !counted) {
			counted = true;
			if (!arg_count(rq, i + 1, COUNT_MAX, &ask))
				return RUN_DONE;
		} else {
			return fail_syntax(rq);
		}
	}
	bound_matching(&ask);
	return gather_start_one(rq, &ask);
}
