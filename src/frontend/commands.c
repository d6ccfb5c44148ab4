#include "frontend/gather.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"

/* Looks at keys; takes, changes or ends locks. */
#define READS (RIGHT_READ | RIGHT_READS_ANY)
#define LOCKS (RIGHT_LOCK | RIGHT_CHANGES_ANY)

/* name, handler, least and most words (with the name), flags, first and last key, rights */
const struct command commands[] = {
	/* locks */
	{"LOCK", lock_command, 4, ARGS_MAX, CMD_WRITE, 1, 1, LOCKS},
	{"UPDATE", update_command, 4, ARGS_MAX, CMD_WRITE, 1, 1, LOCKS},
	{"EXTEND", extend_command, 4, ARGS_MAX, CMD_WRITE, 1, 1, LOCKS},
	{"RELEASE", release_command, 3, ARGS_MAX, CMD_WRITE, 1, 1, LOCKS},
	{"READ", read_command, 2, 3, CMD_READ, 1, 1, READS},
	{"HOLDER", holder_command, 2, 3, CMD_READ, 1, 1, READS},
	{"CHECK", check_command, 3, 3, CMD_READ, 1, 1, READS},
	{"WAITFOR", waitfor_command, 3, 3, CMD_READ | CMD_BLOCKING, 1, 1, READS},
	{"WAITRELEASE", waitrelease_command, 3, 3, CMD_READ | CMD_BLOCKING, 1, 1, READS},
	{"CANCEL", cancel_command, 2, 2, CMD_WRITE | CMD_BARRIER, 0, 0, RIGHT_LOCK},
	{"OVERTAKE", overtake_command, 1, 1, CMD_ADMIN, 0, 0, RIGHT_USER},
	{"LOCKS", locks_command, 3, 7, CMD_READ | CMD_BARRIER, 0, 0, RIGHT_LIST | RIGHT_READS_ANY},
	{"BREAK", break_command, 4, 4, CMD_WRITE, 1, 1, RIGHT_BREAK | RIGHT_CHANGES_ANY},
	{"OBSERVE", observe_command, 2, ARGS_MAX, CMD_READ | CMD_BARRIER, 1, -1, READS},
	{"UNOBSERVE", unobserve_command, 1, ARGS_MAX, CMD_READ | CMD_BARRIER, 0, 0, RIGHT_USER},
	{"LAG", lag_command, 1, 1, CMD_ADMIN, 0, 0, RIGHT_WATCH},
	{"SUMMARY", summary_command, 1, 1, CMD_BARRIER, 0, 0, RIGHT_WATCH},
	{"NODES", nodes_command, 1, 1, CMD_BARRIER, 0, 0, RIGHT_WATCH},
	{"STATS", stats_command, 1, 1, CMD_ADMIN | CMD_BARRIER, 0, 0, RIGHT_WATCH},
	{"HOT", hot_command, 1, 3, CMD_ADMIN | CMD_BARRIER, 0, 0, RIGHT_WATCH | RIGHT_READS_ANY},
	{"TIMES", times_command, 1, 1, CMD_ADMIN | CMD_BARRIER, 0, 0, RIGHT_WATCH},
	{"SHARDINFO", shardinfo_command, 1, 1, CMD_ADMIN | CMD_BIG, 0, 0, RIGHT_USER},
	{"SETNODES", setnodes_command, 2, ARGS_MAX, CMD_BARRIER | CMD_ADMIN, 0, 0, RIGHT_ADMIN},
	/* Redis: locks */
	{"SET", set_command, 3, ARGS_MAX, CMD_WRITE, 1, 1, LOCKS},
	{"GET", get_command, 2, 2, CMD_READ, 1, 1, READS},
	{"EXISTS", exists_command, 2, ARGS_MAX, CMD_READ, 1, -1, READS},
	{"TTL", ttl_command, 2, 2, CMD_READ, 1, 1, READS},
	{"PTTL", pttl_command, 2, 2, CMD_READ, 1, 1, READS},
	{"DELIFEQ", delifeq_command, 3, 3, CMD_WRITE, 1, 1, LOCKS},
	{"DELEX", delex_command, 2, ARGS_MAX, CMD_WRITE, 1, 1, LOCKS},
	{"SCAN", scan_command, 2, ARGS_MAX, CMD_READ | CMD_BARRIER, 0, 0,
		RIGHT_LIST | RIGHT_READS_ANY},
	{"DBSIZE", dbsize_command, 1, 1, CMD_READ | CMD_BARRIER, 0, 0, RIGHT_WATCH},
	/* Redis: refused with a sentence; DEL and UNLINK unless --redis-del has the key */
	{"DEL", del_command, 2, ARGS_MAX, CMD_WRITE, 1, -1, LOCKS},
	{"UNLINK", del_command, 2, ARGS_MAX, CMD_WRITE, 1, -1, LOCKS},
	{"GETDEL", refused_delete_command, 2, 2, CMD_WRITE, 1, 1, RIGHT_USER},
	{"EXPIRE", refused_expire_command, 3, 4, CMD_WRITE, 1, 1, RIGHT_USER},
	{"PEXPIRE", refused_expire_command, 3, 4, CMD_WRITE, 1, 1, RIGHT_USER},
	{"EXPIREAT", refused_expire_command, 3, 4, CMD_WRITE, 1, 1, RIGHT_USER},
	{"PEXPIREAT", refused_expire_command, 3, 4, CMD_WRITE, 1, 1, RIGHT_USER},
	{"PERSIST", refused_expire_command, 2, 2, CMD_WRITE, 1, 1, RIGHT_USER},
	{"GETEX", refused_expire_command, 2, ARGS_MAX, CMD_WRITE, 1, 1, RIGHT_USER},
	{"SETNX", refused_set_command, 3, 3, CMD_WRITE, 1, 1, RIGHT_USER},
	{"SETEX", refused_set_command, 4, 4, CMD_WRITE, 1, 1, RIGHT_USER},
	{"PSETEX", refused_set_command, 4, 4, CMD_WRITE, 1, 1, RIGHT_USER},
	{"GETSET", refused_set_command, 3, 3, CMD_WRITE, 1, 1, RIGHT_USER},
	{"MSET", refused_set_command, 3, ARGS_MAX, CMD_WRITE, 1, -1, RIGHT_USER},
	{"MSETNX", refused_set_command, 3, ARGS_MAX, CMD_WRITE, 1, -1, RIGHT_USER},
	{"EVAL", eval_command, 3, ARGS_MAX, 0, 0, 0, LOCKS},
	{"EVAL_RO", eval_ro_command, 3, ARGS_MAX, 0, 0, 0, LOCKS},
	{"EVALSHA", evalsha_command, 3, ARGS_MAX, 0, 0, 0, LOCKS},
	{"EVALSHA_RO", evalsha_ro_command, 3, ARGS_MAX, 0, 0, 0, LOCKS},
	{"SCRIPT", script_command, 2, ARGS_MAX, CMD_BIG, 0, 0, RIGHT_LOCK},
	{"MULTI", multi_command, 1, 1, 0, 0, 0, RIGHT_USER},
	{"EXEC", exec_command, 1, 1, 0, 0, 0, RIGHT_USER},
	{"DISCARD", discard_command, 1, 1, 0, 0, 0, RIGHT_USER},
	{"WATCH", watch_command, 2, ARGS_MAX, 0, 1, -1, RIGHT_USER},
	{"UNWATCH", unwatch_command, 1, 1, 0, 0, 0, RIGHT_USER},
	{"CLUSTER", refused_cluster_command, 2, ARGS_MAX, CMD_ADMIN, 0, 0, RIGHT_USER},
	{"READONLY", refused_cluster_command, 1, 1, CMD_ADMIN, 0, 0, RIGHT_USER},
	{"READWRITE", refused_cluster_command, 1, 1, CMD_ADMIN, 0, 0, RIGHT_USER},
	/* Redis: connection and server */
	{"PING", ping_command, 1, 2, CMD_ADMIN, 0, 0, RIGHT_USER},
	{"ECHO", echo_command, 2, 2, CMD_ADMIN, 0, 0, RIGHT_USER},
	{"HELLO", hello_command, 1, ARGS_MAX, CMD_ADMIN, 0, 0, RIGHT_GREET},
	{"AUTH", auth_command, 2, ARGS_MAX, CMD_ADMIN, 0, 0, RIGHT_GREET},
	{"RESET", reset_command, 1, 1, CMD_ADMIN, 0, 0, RIGHT_GREET},
	{"QUIT", quit_command, 1, ARGS_MAX, CMD_ADMIN, 0, 0, RIGHT_GREET},
	{"SELECT", select_command, 2, 2, CMD_ADMIN, 0, 0, RIGHT_USER},
	{"CLIENT", client_command, 2, ARGS_MAX, CMD_ADMIN | CMD_BIG, 0, 0, RIGHT_ADMIN},
	{"COMMAND", command_command, 1, ARGS_MAX, CMD_ADMIN | CMD_BIG, 0, 0, RIGHT_USER},
	{"ACL", acl_command, 2, ARGS_MAX, CMD_ADMIN | CMD_BIG, 0, 0, RIGHT_ADMIN},
	{"CONFIG", config_command, 2, ARGS_MAX, CMD_ADMIN | CMD_BIG, 0, 0, RIGHT_ADMIN},
	{"INFO", info_command, 1, ARGS_MAX, CMD_ADMIN | CMD_BARRIER, 0, 0, RIGHT_USER},
	{"TIME", time_command, 1, 1, CMD_ADMIN, 0, 0, RIGHT_USER},
	{"POST", http_command, 1, ARGS_MAX, CMD_ADMIN, 0, 0, RIGHT_GREET},
	{"HOST:", http_command, 1, ARGS_MAX, CMD_ADMIN, 0, 0, RIGHT_GREET},
};
const unsigned commands_count = sizeof commands / sizeof commands[0];
static_assert(
	sizeof commands / sizeof commands[0] <= COMMANDS_MAX, "indices fit a byte, load < 1/2");

/* ---- lookup ---- */

static uint8_t upper(uint8_t ch)
{
	return ch >= 'a' && ch <= 'z' ? (uint8_t)(ch - 'a' + 'A') : ch;
}

/* Three letters and the length tell nearly all names apart. Without CASE_BIT a letter is the same
 * in upper and lower case. */
static uint32_t name_hash(struct bytes name)
{
	enum { CASE_BIT = 0x20 };
	uint32_t first = name.p[0] & ~CASE_BIT, middle = name.p[name.len / 2] & ~CASE_BIT,
		 last = name.p[name.len - 1] & ~CASE_BIT;
	return (((first * 31 + last) * 31 + middle) + name.len) % COMMAND_HASH_SIZE;
}

void commands_index(struct clients *c)
{
	for (unsigned i = 0; i < commands_count; i++) {
		CHECK(commands[i].rights !=
			0); /* a row that names none would be open to strangers */
		struct bytes name = bytes_str(commands[i].name);
		uint32_t at = name_hash(name);
		c->name_bytes[i] = (uint8_t)name.len;
		while (c->lookup[at] != 0)
			at = (at + 1) % COMMAND_HASH_SIZE;
		c->lookup[at] = (uint8_t)(i + 1);
	}
}

const struct command *command_find(const struct clients *c, struct bytes name)
{
	if (name.len == 0 || name.len > 16)
		return NULL;
	for (uint32_t at = name_hash(name); c->lookup[at] != 0; at = (at + 1) % COMMAND_HASH_SIZE) {
		unsigned i = c->lookup[at] - 1U;
		if (name.len == c->name_bytes[i] && arg_equals(name, commands[i].name, name.len))
			return &commands[i];
	}
	return NULL;
}

/* A name of three to seven bytes, as all hot commands have, and its length in one word; else 0. */
static uint64_t name_as_word(struct bytes name)
{
	uint64_t n = name.len;
	if (n == 3)
		return n << 56 | (uint64_t)name.p[2] << 16 | get_u16(name.p);
	if (n < 3 || n > 7)
		return 0;
	return n << 56 | (uint64_t)get_u32(name.p + n - 4) << 8 * (n - 4) | get_u32(name.p);
}

/* Most requests have the command of the one before. */
static const struct command *find_again(struct clients *c, struct bytes name)
{
	uint64_t word = name_as_word(name);
	if (word == 0 || word != c->found_name) {
		c->found_name = word;
		c->found = command_find(c, name);
	}
	return c->found;
}

/* ---- arguments ---- */

bool arg_folds_to(const uint8_t *p, const char *word, size_t len)
{
	size_t i = 0;
	while (i < len && upper(p[i]) == (uint8_t)word[i])
		i++;
	return i == len;
}

bool arg_number(struct request *rq, unsigned i, int64_t min, int64_t max, int64_t *ret)
{
	int64_t v;
	if (!arg_int(rq->argv[i], &v) || v < min || v > max) {
		struct bytes word = rq->argv[i];
		resp_error(rq->out,
			"ERR value is not an integer or out of range: '%.*s', word %u of %s",
			(int)(word.len < 64 ? word.len : 64), (const char *)word.p, i + 1,
			rq->command->name);
		return false;
	}
	*ret = v;
	return true;
}

bool arg_key(struct request *rq, unsigned i)
{
	struct bytes key = rq->argv[i];
	if (key.len == 0) {
		resp_error(rq->out, "ERR the key is empty; a key has 1 to %d bytes", KEY_MAX_BYTES);
		return false;
	}
	if (key.len > KEY_MAX_BYTES) {
		resp_error(rq->out, "LIMIT key of %u bytes is above the limit of %d", key.len,
			KEY_MAX_BYTES);
		return false;
	}
	if (key.len >= PROBE_PREFIX_BYTES && memcmp(key.p, PROBE_PREFIX, PROBE_PREFIX_BYTES) == 0) {
		resp_error(
			rq->out, "ERR this key's prefix is reserved for LAG; choose another key");
		return false;
	}
	return true;
}

bool arg_value(struct request *rq, unsigned i)
{
	if (rq->argv[i].len <= VALUE_MAX_BYTES)
		return true;
	resp_error(rq->out, "LIMIT value of %u bytes is above the limit of %d", rq->argv[i].len,
		VALUE_MAX_BYTES);
	return false;
}

bool arg_ttl(struct request *rq, unsigned i, int64_t unit_ms, uint32_t *ret_ms)
{
	int64_t v;
	return arg_number(rq, i, INT64_MIN / 1000, INT64_MAX / 1000, &v) &&
	       lease_in_range(rq, v * unit_ms, ret_ms);
}

bool lease_in_range(struct request *rq, int64_t ms, uint32_t *ret_ms)
{
	if (ms < 1) {
		if (arg_is(bytes_str(rq->command->name), "SET"))
			resp_error(rq->out, "ERR invalid expire time in 'set' command");
		else
			resp_error(rq->out, "LIMIT lease %lld ms is below 1 ms", (long long)ms);
		return false;
	}
	if (ms > rq->s->cfg.engine.max_lease_ms) {
		resp_error(rq->out,
			"LIMIT lease %lld ms is above max-lease %u ms; ask for less and extend it, "
			"or raise it by SETNODES MAXLEASE",
			(long long)ms, rq->s->cfg.engine.max_lease_ms);
		return false;
	}
	*ret_ms = (uint32_t)ms;
	return true;
}

/* ---- common replies ---- */

enum run reply_ok(struct request *rq)
{
	resp_simple(rq->out, "OK");
	return RUN_DONE;
}

enum run fail_syntax(struct request *rq)
{
	resp_error(rq->out, "ERR syntax error");
	return RUN_DONE;
}

static void lower_name(const char *name, char *ret, size_t size)
{
	size_t i = 0;
	for (; name[i] != '\0' && i + 1 < size; i++)
		ret[i] = (char)(name[i] >= 'A' && name[i] <= 'Z' ? name[i] - 'A' + 'a' : name[i]);
	ret[i] = '\0';
}

enum run fail_arguments(struct request *rq, const char *subcommand)
{
	char name[32];
	lower_name(rq->command->name, name, sizeof name);
	resp_error(rq->out, "ERR wrong number of arguments for '%s%s%s' command", name,
		subcommand != NULL ? "|" : "", subcommand != NULL ? subcommand : "");
	return RUN_DONE;
}

enum run fail_subcommand(struct request *rq)
{
	struct bytes sub = rq->argv[1];
	if (rq->argc == 2 && arg_is(sub, "HELP"))
		return command_help(rq);
	resp_error(rq->out, "ERR unknown subcommand '%.*s'. Try %s HELP.",
		(int)(sub.len < 128 ? sub.len : 128), (const char *)sub.p, rq->command->name);
	return RUN_DONE;
}

/* Redis' words, which clients compare; at most 128 bytes of name and of arguments. */
static enum run fail_unknown(struct request *rq)
{
	char args[160];
	size_t n = 0;
	args[0] = '\0';
	for (uint32_t i = 1; i < rq->argc && n < 128; i++) {
		uint32_t room = (uint32_t)(128 - n);
		uint32_t len = rq->argv[i].len < room ? rq->argv[i].len : room;
		n += (size_t)snprintf(args + n, sizeof args - n, "'%.*s' ", (int)len,
			(const char *)rq->argv[i].p);
	}
	struct bytes name = rq->argv[0];
	resp_error(rq->out, "ERR unknown command '%.*s'%s%s",
		(int)(name.len < 128 ? name.len : 128), (const char *)name.p,
		rq->argc > 1 ? ", with args beginning with: " : "", args);
	return RUN_DONE;
}

bool text_add(struct buf *b, const char *format, ...)
{
	va_list ap;
	char *to = (char *)buf_reserve(b, TEXT_ADD_MAX_BYTES);
	if (to == NULL)
		return false;
	va_start(ap, format);
	int n = vsnprintf(to, TEXT_ADD_MAX_BYTES, format, ap);
	va_end(ap);
	CHECK(n >= 0);
	b->len += n < TEXT_ADD_MAX_BYTES ? (size_t)n : TEXT_ADD_MAX_BYTES - 1;
	return true;
}

/* ---- dispatch ---- */

static enum run run_handler(struct request *rq)
{
	struct clients *c = rq->c;
	if (rq->conn->multi_mclk != 0 && transaction_refuses(rq))
		return RUN_DONE;
	/* No command is without rights, and an unknown one is for users. */
	unsigned needs = rq->command != NULL ? rq->command->rights : RIGHT_USER;
	if ((needs & ~(unsigned)rq->conn->rights) != 0 && rights_refuse(rq))
		return RUN_DONE;
	if (rq->command == NULL)
		return fail_unknown(rq);
	if (rq->argc < rq->command->min || rq->argc > rq->command->max)
		return fail_arguments(rq, NULL);
	rq->conn->last_command = rq->command->name;
	if ((rq->command->flags & CMD_BARRIER) != 0 && rq->conn->unfinished > 0)
		return RUN_WAIT;
	enum run ret = rq->command->run(rq);
	c->commands += ret < RUN_WAIT;
	return ret;
}

/* A reply written at once takes its place behind those that are missing. */
static void queue_reply(struct request *rq, bool big)
{
	struct client_conn *conn = rq->conn;
	uint32_t slot;
	bool whole = big ? resp_reply_is_whole(bytes_of(rq->out->data, rq->out->len))
			 : rq->out->len != 0;
	if (!whole || !pending_push(conn, &slot)) {
		client_out_of_memory(rq->s, conn);
		return;
	}
	reply_close(rq->s, conn, slot, rq->out);
}

enum run command_run(struct request *rq)
{
	struct client_conn *conn = rq->conn;
	struct buf *running = &rq->c->running;
	size_t bound = ERROR_MAX_BYTES + rq->bytes;
	if (conn->look == LOOK_ASKED)
		return RUN_WAIT;
	rq->command = find_again(rq->c, rq->argv[0]);
	bool big = rq->command != NULL && (rq->command->flags & CMD_BIG) != 0;
	bool direct = pending_empty(conn) && !big;
	rq->out = direct ? &conn->link->out : running;
	running->len = 0;
	if (direct && !reply_room(rq->s, conn, bound))
		return RUN_PENDING;
	if (!direct && buf_reserve(running, bound) == NULL) {
		client_out_of_memory(rq->s, conn);
		return RUN_PENDING;
	}
	enum run ret = run_handler(rq);
	/* It was refused when it ran again: its read is no answer for the next command. */
	if (conn->look == LOOK_DONE)
		conn->look = LOOK_NONE;
	/* A push that came first may have been too much for a client that does not read. */
	if ((ret != RUN_DONE && ret != RUN_CLOSE) || conn->closing)
		return ret;
	if (!direct)
		queue_reply(rq, big);
	return login_is_deaf_stranger(conn) ? RUN_CLOSE : ret;
}

/* ---- patterns ---- */

static uint8_t fold(uint8_t ch, bool ignore_case)
{
	return ignore_case ? upper(ch) : ch;
}

/* [set]: @i is behind the bracket; returns the index behind the closing one (or the end). */
static uint32_t match_set(struct bytes pattern, uint32_t i, uint8_t ch, bool ignore_case, bool *ret)
{
	bool negate = i < pattern.len && pattern.p[i] == '^';
	bool hit = false;
	ch = fold(ch, ignore_case);
	for (i += negate; i < pattern.len && pattern.p[i] != ']'; i++) {
		if (pattern.p[i] == '\\' && i + 1 < pattern.len) {
			i++;
			hit |= fold(pattern.p[i], ignore_case) == ch;
		} else if (i + 2 < pattern.len && pattern.p[i + 1] == '-') {
			uint8_t a = fold(pattern.p[i], ignore_case);
			uint8_t b = fold(pattern.p[i + 2], ignore_case);
			hit |= a <= b ? ch >= a && ch <= b : ch >= b && ch <= a;
			i += 2;
		} else {
			hit |= fold(pattern.p[i], ignore_case) == ch;
		}
	}
	*ret = hit != negate;
	return i < pattern.len ? i + 1 : i;
}

/* One pattern element against one byte; returns the index behind the element. */
static uint32_t match_one(struct bytes pattern, uint32_t i, uint8_t ch, bool ignore_case, bool *ret)
{
	if (pattern.p[i] == '?') {
		*ret = true;
		return i + 1;
	}
	if (pattern.p[i] == '[')
		return match_set(pattern, i + 1, ch, ignore_case, ret);
	if (pattern.p[i] == '\\' && i + 1 < pattern.len)
		i++;
	*ret = fold(pattern.p[i], ignore_case) == fold(ch, ignore_case);
	return i + 1;
}

/* Only the last star is ever tried again: what an earlier one took can stay as short as it was. */
bool glob_match(struct bytes pattern, struct bytes text, bool ignore_case)
{
	uint32_t i = 0;
	uint32_t k = 0;
	uint32_t star_i = UINT32_MAX;
	uint32_t star_k = 0;
	while (k < text.len) {
		if (i < pattern.len && pattern.p[i] == '*') {
			star_i = ++i;
			star_k = k;
			continue;
		}
		bool hit = false;
		uint32_t next = i;
		if (i < pattern.len)
			next = match_one(pattern, i, text.p[k], ignore_case, &hit);
		if (hit) {
			i = next;
			k++;
		} else if (star_i != UINT32_MAX) {
			i = star_i;
			k = ++star_k;
		} else {
			return false;
		}
	}
	while (i < pattern.len && pattern.p[i] == '*')
		i++;
	return i == pattern.len;
}
