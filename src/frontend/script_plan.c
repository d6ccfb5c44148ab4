#include "frontend/script_plan.h"

#include "frontend/client.h"

/* How the key is when the script begins. */
enum state { FREE, MINE, THEIRS, STATES };

enum ttl {
	TTL_SAME, /* what was left */
	TTL_NONE, /* set without an end */
	TTL_MS,
	TTL_ADD, /* what was left, and ms */
};

/* The one key that the script works on. */
struct world {
	bool exists, written; /* written: its value was set */
	struct bytes value, key;
	enum ttl ttl;
	int64_t ms;
	uint64_t wall_ms;
	bool trial; /* arguments are made up */
	bool at;    /* the time was one of day */
};

struct trace {
	struct world end;
	struct lua_value result;
};

static const uint8_t secret_value[] = "?";

/* ---- commands ---- */

static struct lua_value number(int64_t v)
{
	return (struct lua_value){.type = LUA_NUMBER, .number = (double)v};
}

static bool take_key(struct lua *l, struct world *w, const struct lua_value *v)
{
	if (v->type != LUA_STRING)
		return lua_fail(l, "it calls a command without a key, or lacks arguments");
	if (w->key.p != NULL && !bytes_eq(w->key, v->text))
		return lua_fail(l, "it works on several keys, and locks of several keys are not "
				   "taken or given back in one step here");
	w->key = v->text;
	return true;
}

/* @unit: 1 or 1000 ms; @at: a time of day. */
static bool take_time(
	struct lua *l, struct world *w, const struct lua_value *v, int64_t unit, bool at)
{
	int64_t n;
	if (v->type == LUA_LEFT) {
		w->ttl = TTL_ADD;
		w->ms = (int64_t)v->number;
		return unit == 1 && !at ? true : lua_fail(l, "it adds seconds to milliseconds");
	}
	/* Half of what fits, for the time of day is taken off and seconds are rounded up. */
	if (!lua_integer(v, &n) || n > INT64_MAX / 2000 || n < INT64_MIN / 2000)
		return lua_fail(l, "the time that it gives the lease is not a whole number");
	w->ttl = TTL_MS;
	w->at = at;
	w->ms = n * unit - (at && !w->trial ? (int64_t)w->wall_ms : 0);
	return true;
}

struct unit {
	const char *name;
	int64_t ms;
	bool at;
};

static const struct unit options[] = {
	{"PX", 1, false}, {"EX", 1000, false}, {"PXAT", 1, true}, {"EXAT", 1000, true}};
static const struct unit expires[] = {{"PEXPIRE", 1, false}, {"EXPIRE", 1000, false},
	{"PEXPIREAT", 1, true}, {"EXPIREAT", 1000, true}};

static const struct unit *find_unit(const struct unit *of, struct bytes name)
{
	for (unsigned i = 0; i < 4; i++)
		if (arg_is(name, of[i].name))
			return &of[i];
	return NULL;
}

static void write_value(struct world *w, struct bytes value)
{
	w->exists = w->written = true;
	w->value = value;
	w->ttl = TTL_NONE;
}

/* SET key value with NX, XX and a time, in any order. */
static bool call_set(struct lua *l, struct world *w, const struct lua_value *argv, unsigned argc,
	struct lua_value *ret)
{
	bool done = true;
	struct world next = *w;
	if (argc < 3 || argv[2].type != LUA_STRING)
		return lua_fail(l, "it sets a value that is no string, or lacks arguments");
	write_value(&next, argv[2].text);
	for (unsigned i = 3; i < argc; i++) {
		const struct unit *unit =
			argv[i].type == LUA_STRING ? find_unit(options, argv[i].text) : NULL;
		if (unit != NULL && i + 1 < argc) {
			if (!take_time(l, &next, &argv[++i], unit->ms, unit->at))
				return false;
		} else if (argv[i].type == LUA_STRING && arg_is(argv[i].text, "NX")) {
			done = done && !w->exists;
		} else if (argv[i].type == LUA_STRING && arg_is(argv[i].text, "XX")) {
			done = done && w->exists;
		} else {
			return lua_fail(l, "it calls SET with an option that is not known here");
		}
	}
	if (done)
		*w = next;
	*ret = done ? (struct lua_value){.type = LUA_STATUS, .text = bytes_str("OK")}
		    : (struct lua_value){.type = LUA_BOOL};
	return true;
}

static struct lua_value left(const struct world *w, bool seconds)
{
	if (!w->exists || w->ttl == TTL_NONE)
		return number(w->exists ? -1 : -2);
	if (w->ttl == TTL_MS)
		return number(seconds ? (w->ms + 999) / 1000 : w->ms);
	return (struct lua_value){.type = seconds ? LUA_LEFT_S : LUA_LEFT,
		.number = w->ttl == TTL_ADD ? (double)w->ms : 0};
}

static struct lua_value value_of(const struct world *w, enum lua_type type)
{
	if (!w->exists)
		return (struct lua_value){.type = type == LUA_LIST ? LUA_LIST : LUA_BOOL};
	return (struct lua_value){.type = type, .text = w->value};
}

/* Commands with nothing but a key. */
static bool call_plain(struct lua *l, struct world *w, struct bytes name, struct lua_value *ret)
{
	if (arg_is(name, "GET"))
		*ret = value_of(w, LUA_STRING);
	else if (arg_is(name, "MGET"))
		*ret = value_of(w, LUA_LIST);
	else if (arg_is(name, "EXISTS") || arg_is(name, "DEL") || arg_is(name, "UNLINK"))
		*ret = number(w->exists);
	else if (arg_is(name, "PTTL") || arg_is(name, "TTL"))
		*ret = left(w, arg_is(name, "TTL"));
	else
		return lua_fail(l, "it calls a command that does not serve a lock");
	if (arg_is(name, "DEL") || arg_is(name, "UNLINK"))
		w->exists = false;
	return true;
}

static bool call_expire(struct lua *l, struct world *w, const struct unit *unit,
	const struct lua_value *time, struct lua_value *ret)
{
	struct world next = *w;
	if (!take_time(l, &next, time, unit->ms, unit->at))
		return false;
	*ret = number(w->exists);
	if (w->exists)
		*w = next;
	return true;
}

static bool call(struct lua *l, const struct lua_value *argv, unsigned argc, struct lua_value *ret)
{
	struct world *w = l->arg;
	if (argv[0].type != LUA_STRING || argc < 2)
		return lua_fail(l, "it calls a command that does not serve a lock");
	struct bytes name = argv[0].text;
	if (arg_is(name, "SELECT")) {
		int64_t db;
		*ret = (struct lua_value){.type = LUA_STATUS, .text = bytes_str("OK")};
		return w->trial || (lua_integer(&argv[1], &db) && db == 0) ||
		       lua_fail(l, "it selects a database, and there is only number 0");
	}
	if (!take_key(l, w, &argv[1]))
		return false;
	const struct unit *unit = find_unit(expires, name);
	if (arg_is(name, "SET"))
		return call_set(l, w, argv, argc, ret);
	if (unit != NULL && argc == 3)
		return call_expire(l, w, unit, &argv[2], ret);
	if (arg_is(name, "SETNX") && argc == 3 && argv[2].type == LUA_STRING) {
		*ret = number(!w->exists);
		if (!w->exists)
			write_value(w, argv[2].text);
		return true;
	}
	bool seconds = arg_is(name, "SETEX");
	if ((seconds || arg_is(name, "PSETEX")) && argc == 4) {
		/* The time comes before the value. */
		struct lua_value set[] = {argv[0], argv[1], argv[3],
			{.type = LUA_STRING, .text = bytes_str(seconds ? "EX" : "PX")}, argv[2]};
		return call_set(l, w, set, sizeof set / sizeof set[0], ret);
	}
	bool takes_keys = arg_is(name, "DEL") || arg_is(name, "UNLINK") || arg_is(name, "EXISTS") ||
			  arg_is(name, "MGET");
	if (argc > 2 && !takes_keys)
		return lua_fail(l, "it calls a command or an option that does not serve a lock");
	for (unsigned i = 2; i < argc; i++)
		if (!take_key(l, w, &argv[i]))
			return false;
	return argc == 2 ? call_plain(l, w, name, ret)
			 : lua_fail(l, "it calls a command that does not serve a lock");
}

/* ---- replies: three, 20 bits each ---- */

enum { REPLY_BITS = 20, KIND_BITS = 3, WORDS = 5, INT_MAX_ABS = 1 << (REPLY_BITS - KIND_BITS - 1) };
enum reply { R_NULL, R_INT, R_STRING, R_STATUS, R_ERROR };

static const char *const words[WORDS] = {"OK", "true", "false", "ERROR", ""};

static bool encode_reply(const struct lua_value *v, uint64_t *ret)
{
	static const uint8_t kinds[] = {
		[LUA_STRING] = R_STRING, [LUA_STATUS] = R_STATUS, [LUA_ERROR] = R_ERROR};
	if (v->type == LUA_NIL || (v->type == LUA_BOOL && v->number == 0)) {
		*ret = R_NULL;
		return true;
	}
	if (v->type == LUA_NUMBER || v->type == LUA_BOOL) {
		*ret = R_INT | (uint64_t)((int64_t)v->number + INT_MAX_ABS) << KIND_BITS;
		return v->number > -INT_MAX_ABS && v->number < INT_MAX_ABS;
	}
	if (v->type != LUA_STRING && v->type != LUA_STATUS && v->type != LUA_ERROR)
		return false;
	for (unsigned i = 0; i < WORDS; i++) {
		*ret = kinds[v->type] | (uint64_t)i << KIND_BITS;
		if (bytes_eq(v->text, bytes_str(words[i])))
			return true;
	}
	return false;
}

static void write_reply(struct buf *b, bool resp3, uint64_t reply)
{
	int64_t n = (int64_t)(reply >> KIND_BITS);
	switch ((enum reply)(reply & ((1 << KIND_BITS) - 1))) {
	case R_NULL:
		resp_null(b, resp3);
		break;
	case R_INT:
		resp_int(b, n - INT_MAX_ABS);
		break;
	case R_STRING:
		resp_bulk_str(b, words[n]);
		break;
	case R_STATUS:
		resp_simple(b, words[n]);
		break;
	case R_ERROR:
		resp_error(b, "ERR %s", words[n]);
		break;
	}
}

bool plan_reply(struct buf *b, bool resp3, uint64_t replies, enum outcome outcome)
{
	unsigned at = outcome == OUT_OK ? MINE : outcome == OUT_NOTFOUND ? FREE : THEIRS;
	if (outcome != OUT_OK && outcome != OUT_NOTFOUND && outcome != OUT_NOTOWNER &&
		outcome != OUT_HELD)
		return false;
	write_reply(b, resp3, replies >> at * REPLY_BITS & ((1 << REPLY_BITS) - 1));
	return true;
}

/* ---- runs ---- */

static void prepare(struct lua *l, const struct plan_input *in)
{
	l->keys = in->keys;
	l->argv = in->argv;
	l->n_keys = in->n_keys;
	l->n_argv = in->n_argv;
	l->call = call;
	l->secret = bytes_of(secret_value, 1);
	l->guess = (struct bytes){};
}

static bool run(struct lua *l, const struct plan_input *in, bool trial, bool exists,
	struct bytes value, struct trace *ret)
{
	ret->end = (struct world){
		.exists = exists, .value = value, .wall_ms = in->wall_us / 1000, .trial = trial};
	l->arg = &ret->end;
	bool ok = lua_run(l);
	ret->result = l->result;
	return ok;
}

static bool is_untouched(const struct world *w, bool exists)
{
	return exists ? w->exists && !w->written && w->ttl == TTL_SAME : !w->exists;
}

/* A write of the value that is there only gives the lease another time. */
static bool is_extended(const struct world *w, struct bytes mine)
{
	return w->exists && bytes_eq(w->value, mine) && w->ttl != TTL_SAME && w->ttl != TTL_NONE;
}

static bool refuse(struct script_plan *p, const char *why)
{
	p->why = why;
	return false;
}

static bool answers_alike(const struct trace *a, const struct trace *b)
{
	uint64_t x, y;
	return encode_reply(&a->result, &x) && encode_reply(&b->result, &y) && x == y;
}

static bool classify(const struct trace t[STATES], struct script_plan *p)
{
	const struct world *vacant = &t[FREE].end, *mine = &t[MINE].end;
	bool takes = !is_untouched(vacant, false);
	bool same = is_untouched(mine, true);
	if (!is_untouched(&t[THEIRS].end, true))
		return refuse(p, "it would change a lock that somebody else holds");
	p->ttl_ms = takes ? vacant->ms : mine->ms;
	/* By a time of day, clocks that differ would shorten a lease that the client counts on. */
	p->exact = !same && !mine->at;
	if (takes && (vacant->ttl != TTL_MS || !bytes_eq(vacant->value, p->value)))
		return refuse(p, "it takes a lock without an end, or with another value");
	if (!takes && same) {
		p->verb = PLAN_LOOK;
	} else if (!mine->exists && !takes) {
		p->verb = PLAN_RELEASE;
	} else if (!same && !is_extended(mine, p->value)) {
		return refuse(p, "it changes the value of a lock, or leaves it without an end");
	} else if (takes) {
		if (!same && (mine->ttl != TTL_MS || mine->ms != vacant->ms))
			return refuse(p, "it takes and extends a lock by different times");
		p->verb = same && answers_alike(&t[MINE], &t[THEIRS]) ? PLAN_LOCK : PLAN_TAKE;
	} else {
		p->verb = mine->ttl == TTL_ADD ? PLAN_ADD : PLAN_EXTEND;
	}
	return true;
}

/* The answer to who has the lock: where it was free, if the script takes it. */
static bool plan_replies(const struct trace t[STATES], struct script_plan *p)
{
	uint64_t r[STATES];
	bool takes = p->verb == PLAN_LOCK || p->verb == PLAN_TAKE;
	if (p->verb == PLAN_LOOK)
		return true;
	for (unsigned i = 0; i < STATES; i++)
		if (!encode_reply(&t[i].result, &r[i]))
			return refuse(p, "it answers with what cannot be told here");
	if (p->verb == PLAN_TAKE && r[FREE] != r[MINE] &&
		(t[FREE].result.type < LUA_STRING || t[MINE].result.type < LUA_STRING ||
			!bytes_eq(t[FREE].result.text, t[MINE].result.text)))
		return refuse(p, "it answers differently when it takes a lock and when it extends "
				 "it");
	uint64_t vacant = r[takes ? THEIRS : FREE], done = r[takes ? FREE : MINE];
	p->replies = vacant << FREE * REPLY_BITS | done << MINE * REPLY_BITS |
		     r[THEIRS] << THEIRS * REPLY_BITS;
	return true;
}

static bool plan(const struct plan_input *in, bool trial, struct script_plan *ret)
{
	static thread_local struct lua l;
	struct trace t[STATES];
	*ret = (struct script_plan){.why = NULL};
	if (!lua_read(&l, in->text))
		return refuse(ret, l.why);
	prepare(&l, in);
	if (!run(&l, in, trial, true, l.secret, &t[THEIRS]) ||
		!run(&l, in, trial, false, (struct bytes){}, &t[FREE]))
		return refuse(ret, l.why);
	/* Its own value is what it compares with, or else what it writes. */
	ret->value = l.guess.p != NULL ? l.guess : t[FREE].end.value;
	ret->key = t[THEIRS].end.key;
	t[MINE] = t[THEIRS];
	if (l.guess.p != NULL && !run(&l, in, trial, true, l.guess, &t[MINE]))
		return refuse(ret, l.why);
	if (ret->key.p == NULL)
		return refuse(ret, "it does not look at any lock");
	return classify(t, ret) && plan_replies(t, ret);
}

bool script_plan(const struct plan_input *in, struct script_plan *ret)
{
	return plan(in, false, ret);
}

enum { TRIAL_ARGS_MAX = 12 };

static bool passes_trial(struct bytes text, const char *const *made_up, const char **ret_why)
{
	struct bytes argv[TRIAL_ARGS_MAX];
	struct bytes keys[] = {bytes_str("k"), bytes_str("2001"), bytes_str("2002")};
	struct script_plan p;
	struct plan_input in = {.text = text, .keys = keys, .argv = argv, .n_keys = 1};
	for (; in.n_argv < TRIAL_ARGS_MAX && made_up[in.n_argv] != NULL; in.n_argv++)
		argv[in.n_argv] = bytes_str(made_up[in.n_argv]);
	bool ok = plan(&in, true, &p);
	*ret_why = p.why;
	/* Some give what belongs to a lock as further keys. */
	in.n_keys = 3;
	return ok || plan(&in, true, &p);
}

bool script_is_understood(struct bytes text, const char **ret_why)
{
	static const char *const usual[TRIAL_ARGS_MAX] = {
		"1001", "1002", "1003", "1004", "1005", "1006"};
	/* For a script that takes more arguments, or makes seconds of one. */
	static const char *const round[TRIAL_ARGS_MAX] = {"1000", "2000", "3000", "4000", "5000",
		"6000", "7000", "8000", "9000", "10000", "11000", "12000"};
	return passes_trial(text, usual, ret_why) || passes_trial(text, round, ret_why);
}

void plan_look(struct buf *b, bool resp3, const struct plan_input *in, bool mine, uint64_t left_ns)
{
	static thread_local struct lua l;
	struct script_plan p;
	struct trace t;
	uint64_t reply;
	if (!script_plan(in, &p) || !lua_read(&l, in->text))
		return;
	prepare(&l, in);
	run(&l, in, false, left_ns != 0, left_ns != 0 && mine ? p.value : l.secret, &t);
	uint64_t left_ms = lease_left_ms(left_ns);
	if (t.result.type == LUA_LEFT)
		resp_int(b, (int64_t)left_ms + (int64_t)t.result.number);
	else if (t.result.type == LUA_LEFT_S)
		resp_int(b, (int64_t)(left_ms + 999) / 1000);
	else if (encode_reply(&t.result, &reply))
		write_reply(b, resp3, reply);
	else
		resp_error(b, "ERR the script answers with what cannot be told here: use READ key "
			      "or HOLDER key QUORUM");
}
