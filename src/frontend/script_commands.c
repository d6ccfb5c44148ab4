#include "frontend/client.h"
#include "frontend/script_plan.h"
#include "frontend/scripts.h"

/* EVAL, EVALSHA and SCRIPT: arguments to operations. */

enum {
	HEX_BYTES = 2 * SHA1_BYTES,
	TEXT_COMMANDS = 8, /* that a text counts for in a turn: to understand it takes time */
};

/* Symfony compares the whole message, redsync and node-redlock its beginning. */
static enum run no_script(struct request *rq)
{
	resp_error(rq->out, "NOSCRIPT No matching script. Please use EVAL.");
	return RUN_DONE;
}

static void put_hex(const uint8_t digest[SHA1_BYTES], char ret[HEX_BYTES])
{
	static const char digits[] = "0123456789abcdef";
	for (size_t i = 0; i < SHA1_BYTES; i++) {
		ret[2 * i] = digits[digest[i] >> 4];
		ret[2 * i + 1] = digits[digest[i] & 15];
	}
}

static bool take_hex(struct bytes hex, uint8_t ret[SHA1_BYTES])
{
	if (hex.len != HEX_BYTES)
		return false;
	for (unsigned i = 0; i < HEX_BYTES; i++) {
		uint8_t ch = hex.p[i];
		unsigned v;
		if (ch >= '0' && ch <= '9')
			v = ch - '0';
		else if ((ch | 0x20) >= 'a' && (ch | 0x20) <= 'f')
			v = (ch | 0x20) - 'a' + 10U;
		else
			return false;
		ret[i / 2] = (uint8_t)(i % 2 == 0 ? v << 4 : ret[i / 2] | v);
	}
	return true;
}

static int find_digest(struct bytes hex)
{
	uint8_t digest[SHA1_BYTES];
	return take_hex(hex, digest) ? script_by_digest(digest) : -1;
}

static struct bytes find_text(struct bytes hex)
{
	uint8_t digest[SHA1_BYTES];
	return take_hex(hex, digest) ? script_text(digest) : (struct bytes){};
}

static enum run not_understood(struct request *rq, const char *why)
{
	resp_error(rq->out,
		"ERR script not recognised: %s. No Lua runs in this lock server; it does what "
		"scripts mean that compare a value and delete, extend or take that lock. Use "
		"RELEASE key value (or DELEX key IFEQ value) and EXTEND key value ttl-ms (or SET "
		"key value IFEQ value PX ms)",
		why);
	return RUN_DONE;
}

/* script numkeys key ... arg ... */
static bool take_numkeys(struct request *rq, int64_t *ret)
{
	if (!arg_number(rq, 2, INT64_MIN, INT64_MAX, ret))
		return false;
	if (*ret < 0)
		resp_error(rq->out, "ERR Number of keys can't be negative");
	else if (*ret > (int64_t)rq->argc - 3)
		resp_error(rq->out, "ERR Number of keys can't be greater than number of args");
	else
		return true;
	return false;
}

static enum run refuse_keys(struct request *rq, int64_t keys)
{
	resp_error(rq->out,
		"ERR this script is answered for one key, not for %lld: locks of several keys are "
		"not taken or given back in one step here",
		(long long)keys);
	return RUN_DONE;
}

/* script numkeys key arg ...: one key, and at least as many arguments as it uses. */
static bool take_counts(struct request *rq, const struct script *script)
{
	int64_t keys;
	if (!take_numkeys(rq, &keys))
		return false;
	if (keys != 1)
		(void)refuse_keys(rq, keys);
	else if (rq->argc - 4 < script->args)
		resp_error(rq->out, "ERR this script needs %u arguments behind its key, not %u",
			script->args, rq->argc - 4);
	else
		return true;
	return false;
}

enum { KEY = 3, VALUE = 4, TTL = 5, MODE = 6 };

static enum run start(struct request *rq, unsigned index, struct event *ev)
{
	ev->op.key = rq->argv[KEY];
	if (scripts[index].args > 0)
		ev->op.value = rq->argv[VALUE];
	return op_start(rq, ev, (struct op_options){.reply = (uint8_t)(REPLY_SCRIPT + index)});
}

static enum run release(struct request *rq, unsigned index)
{
	struct event ev = {.type = EV_OP};
	ev.op.kind = OP_RELEASE;
	ev.op.idempotent = is_redlock_key(rq->s, rq->argv[KEY]);
	return start(rq, index, &ev);
}

/* As PEXPIRE: a lease of one's own ends then, even if that is earlier. But a Redlock client goes on
 * when most nodes have answered, and its last request may come after its next one. */
static bool may_shorten(const struct request *rq, struct bytes key)
{
	return !is_redlock_key(rq->s, key);
}

static enum run lease(struct request *rq, unsigned index, enum op_kind kind, bool idempotent)
{
	struct event ev = {.type = EV_OP};
	if (!arg_ttl(rq, TTL, 1, &ev.op.ttl_ms))
		return RUN_DONE;
	ev.op.kind = kind;
	ev.op.has_ttl = true;
	ev.op.exact = (kind == OP_EXTEND || idempotent) && may_shorten(rq, rq->argv[KEY]);
	ev.op.new_value = rq->argv[VALUE];
	ev.op.idempotent = idempotent;
	ev.op.keeps_ballot = is_redlock_key(rq->s, rq->argv[KEY]);
	return start(rq, index, &ev);
}

/* The lock that op_look_first() has found has this value. */
static bool is_looked(const struct request *rq, struct bytes value)
{
	uint8_t digest[SHA256_BYTES];
	sha256_of(value, digest);
	return same_bytes(digest, rq->conn->looked_digest, sizeof digest);
}

/* What is left is asked for first, by quorum. The time from that answer to the extension comes on
 * top: longer, not shorter, than the sum. By its token it is the lease that was asked for, or none.
 * False: return *ret_run. */
static bool add_to_left(struct request *rq, struct op_request *op, uint32_t add_ms,
	struct result *ret_left, enum run *ret_run)
{
	uint32_t max_ms = rq->s->cfg.engine.max_lease_ms;
	if (!op_look_first(rq, op->key, true, ret_left, ret_run))
		return false;
	if (ret_left->outcome != OUT_OK)
		return true;
	uint64_t ms = add_ms + lease_left_ms(ret_left->remaining_ns);
	if (ms > max_ms && !is_looked(rq, op->value)) {
		ret_left->outcome = OUT_NOTOWNER;
		return true;
	}
	if (ms > max_ms) {
		resp_error(rq->out,
			"LIMIT lease %llu ms, with what is left of it, is above max-lease %u ms",
			(unsigned long long)ms, max_ms);
		*ret_run = RUN_DONE;
		return false;
	}
	op->kind = OP_EXTEND;
	op->has_ttl = op->has_token = true;
	op->ttl_ms = (uint32_t)ms;
	op->token = ret_left->token;
	return true;
}

static enum run add(struct request *rq, unsigned index)
{
	struct event ev = {.type = EV_OP};
	struct result left;
	enum run run;
	uint32_t add_ms;
	if (!arg_ttl(rq, TTL, 1, &add_ms))
		return RUN_DONE;
	ev.op.key = rq->argv[KEY];
	ev.op.value = rq->argv[VALUE];
	if (!add_to_left(rq, &ev.op, add_ms, &left, &run))
		return run;
	if (left.outcome == OUT_OK)
		return start(rq, index, &ev);
	return reply_looked(rq, (enum reply_kind)(REPLY_SCRIPT + index), 0, &left);
}

static enum run pttl(struct request *rq)
{
	struct event ev = {.type = EV_OP};
	ev.op.kind = OP_READ_QUORUM;
	ev.op.key = rq->argv[KEY];
	return op_start(rq, &ev, (struct op_options){.reply = REPLY_VALUE_PTTL});
}

static enum run run_script(struct request *rq, unsigned index)
{
	const struct script *script = &scripts[index];
	if (!take_counts(rq, script) || !arg_key(rq, KEY) ||
		(script->args > 0 && !arg_value(rq, VALUE)))
		return RUN_DONE;
	switch (script->verb) {
	case SCRIPT_RELEASE:
		return release(rq, index);
	case SCRIPT_EXTEND:
		return lease(rq, index, OP_EXTEND, false);
	case SCRIPT_ADD:
		return add(rq, index);
	case SCRIPT_ADD_OR_EXTEND:
		if (bytes_eq(rq->argv[MODE], bytes_str("0")))
			return add(rq, index);
		return lease(rq, index, OP_EXTEND, false);
	case SCRIPT_LOCK:
		return lease(rq, index, OP_LOCK, is_redlock_key(rq->s, rq->argv[KEY]));
	case SCRIPT_TAKE:
		return lease(rq, index, OP_LOCK, true);
	case SCRIPT_TAKE_OR_EXTEND: {
		bool take = bytes_eq(rq->argv[MODE], bytes_str("yes"));
		return lease(rq, index, take ? OP_LOCK : OP_EXTEND, take);
	}
	case SCRIPT_PTTL:
		return pttl(rq);
	}
	return no_script(rq);
}

/* ---- texts ---- */

/* Keys, values and times that a script gives are checked as those of a command. */
static bool check_plan(struct request *rq, const struct script_plan *p, struct op_request *op)
{
	unsigned key = KEY;
	while (key < rq->argc && rq->argv[key].p != p->key.p)
		key++;
	if (key == rq->argc) {
		not_understood(rq, "it names a key that is not among its KEYS");
		return false;
	}
	if (!arg_key(rq, key) || !rights_cover_key(rq, p->key))
		return false;
	if (p->value.len > VALUE_MAX_BYTES) {
		resp_error(rq->out, "LIMIT value of %u bytes is above the limit of %d",
			p->value.len, VALUE_MAX_BYTES);
		return false;
	}
	*op = (struct op_request){.key = p->key, .value = p->value};
	if (p->verb == PLAN_RELEASE || p->verb == PLAN_LOOK)
		return true;
	op->has_ttl = true;
	op->new_value = p->value;
	return lease_in_range(rq, p->ttl_ms, &op->ttl_ms);
}

static enum run look(struct request *rq, const struct plan_input *in, const struct script_plan *p)
{
	struct result r;
	enum run run;
	if (!op_look_first(rq, p->key, false, &r, &run))
		return run;
	if (r.outcome != OUT_OK && r.outcome != OUT_NULL)
		return reply_looked(rq, REPLY_PLAN, p->replies, &r);
	plan_look(rq->out, rq->conn->resp3, in, p->value.p != NULL && is_looked(rq, p->value),
		r.outcome == OUT_OK ? r.remaining_ns : 0);
	return RUN_DONE;
}

static enum run start_plan(struct request *rq, const struct script_plan *p, struct event *ev)
{
	struct op_request *op = &ev->op;
	struct op_options options = {.reply = REPLY_PLAN, .token = p->replies};
	struct result left;
	enum run run;
	bool redlock = is_redlock_key(rq->s, op->key);
	if (p->verb == PLAN_ADD) {
		if (!add_to_left(rq, op, op->ttl_ms, &left, &run))
			return run;
		if (left.outcome == OUT_OK)
			return op_start(rq, ev, options);
		return reply_looked(rq, REPLY_PLAN, p->replies, &left);
	}
	op->kind = p->verb == PLAN_RELEASE  ? OP_RELEASE
		   : p->verb == PLAN_EXTEND ? OP_EXTEND
					    : OP_LOCK;
	op->idempotent = p->verb == PLAN_TAKE || (p->verb != PLAN_EXTEND && redlock);
	op->keeps_ballot = redlock;
	op->exact = p->exact && op->has_ttl && may_shorten(rq, op->key);
	return op_start(rq, ev, options);
}

static enum run run_text(
	struct request *rq, const uint8_t digest[SHA1_BYTES], struct bytes text, bool read_only)
{
	struct event ev = {.type = EV_OP};
	struct script_plan p;
	int64_t keys;
	rq->c->turn_commands += TEXT_COMMANDS;
	if (!take_numkeys(rq, &keys))
		return RUN_DONE;
	if (keys != 1 && script_is_of_one_key(digest))
		return refuse_keys(rq, keys);
	struct plan_input in = {.text = text,
		.keys = rq->argv + KEY,
		.argv = rq->argv + KEY + keys,
		.n_keys = (unsigned)keys,
		.n_argv = rq->argc - KEY - (unsigned)keys,
		.wall_us = rq->s->now.wall_us};
	if (!script_plan(&in, &p))
		return not_understood(rq, p.why);
	if (read_only && p.verb != PLAN_LOOK) {
		resp_error(rq->out, "ERR Write commands are not allowed from read-only scripts.");
		return RUN_DONE;
	}
	if (!check_plan(rq, &p, &ev.op))
		return RUN_DONE;
	return p.verb == PLAN_LOOK ? look(rq, &in, &p) : start_plan(rq, &p, &ev);
}

/* All scripts of the table but one write, and a library that reads by script does not ask for that
 * one so. */
static enum run refuse_read_only(struct request *rq)
{
	resp_error(rq->out, "ERR Write commands are not allowed from read-only scripts.");
	return RUN_DONE;
}

static enum run eval(struct request *rq, bool read_only)
{
	uint8_t digest[SHA1_BYTES];
	const char *why;
	script_digest(rq->argv[1], digest);
	int script = script_by_digest(digest);
	if (script >= 0)
		return read_only ? refuse_read_only(rq) : run_script(rq, (unsigned)script);
	struct bytes text = script_text(digest);
	if (text.p != NULL)
		return run_text(rq, digest, text, read_only);
	/* EVALSHA may follow. Where there is no room, the client sends EVAL again. */
	if (script_is_understood(rq->argv[1], &why))
		(void)script_keep(digest, rq->argv[1], false);
	return run_text(rq, digest, rq->argv[1], read_only);
}

enum run eval_command(struct request *rq)
{
	return eval(rq, false);
}

enum run eval_ro_command(struct request *rq)
{
	return eval(rq, true);
}

static enum run evalsha(struct request *rq, bool read_only)
{
	uint8_t digest[SHA1_BYTES];
	if (!take_hex(rq->argv[1], digest))
		return no_script(rq);
	int script = script_by_digest(digest);
	if (script >= 0)
		return read_only ? refuse_read_only(rq) : run_script(rq, (unsigned)script);
	struct bytes text = script_text(digest);
	return text.p != NULL ? run_text(rq, digest, text, read_only) : no_script(rq);
}

enum run evalsha_command(struct request *rq)
{
	return evalsha(rq, false);
}

enum run evalsha_ro_command(struct request *rq)
{
	return evalsha(rq, true);
}

bool command_is_script(const struct command *command)
{
	return command->run == eval_command || command->run == eval_ro_command ||
	       command->run == evalsha_command || command->run == evalsha_ro_command;
}

static enum run load(struct request *rq)
{
	uint8_t digest[SHA1_BYTES];
	char hex[HEX_BYTES];
	const char *why;
	script_digest(rq->argv[2], digest);
	if (script_by_digest(digest) < 0 && script_text(digest).p == NULL) {
		if (!script_is_understood(rq->argv[2], &why))
			return not_understood(rq, why);
		if (!script_keep(digest, rq->argv[2], true)) {
			resp_error(rq->out, "LIMIT too many scripts are kept; use EVAL");
			return RUN_DONE;
		}
	}
	put_hex(digest, hex);
	resp_bulk(rq->out, bytes_of(hex, sizeof hex));
	return RUN_DONE;
}

enum run script_command(struct request *rq)
{
	if (arg_is(rq->argv[1], "LOAD"))
		return rq->argc == 3 ? load(rq) : fail_arguments(rq, "load");
	if (arg_is(rq->argv[1], "FLUSH")) {
		bool mode = rq->argc == 3 &&
			    (arg_is(rq->argv[2], "SYNC") || arg_is(rq->argv[2], "ASYNC"));
		return rq->argc == 2 || mode ? reply_ok(rq) : fail_syntax(rq);
	}
	if (!arg_is(rq->argv[1], "EXISTS"))
		return fail_subcommand(rq);
	if (rq->argc < 3)
		return fail_arguments(rq, "exists");
	resp_array(rq->out, rq->argc - 2);
	for (unsigned i = 2; i < rq->argc; i++)
		resp_int(
			rq->out, find_digest(rq->argv[i]) >= 0 || find_text(rq->argv[i]).p != NULL);
	return RUN_DONE;
}
