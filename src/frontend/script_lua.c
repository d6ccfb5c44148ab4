#include "frontend/script_lua.h"

#include "wire/decimal.h"

enum kind {
	NAME = 'n', /* keywords as well */
	NUMBER = '0',
	STRING = '"',
	SYMBOL = '.',
};

#define NOT_KNOWN "it has a part of Lua that is not known here"

static const struct lua_value nil = {.type = LUA_NIL};

bool lua_fail(struct lua *l, const char *why)
{
	if (l->why == NULL)
		l->why = why;
	l->at = l->n_tokens;
	return false;
}

/* ---- text to tokens ---- */

static bool is_alpha(uint8_t ch)
{
	return (ch >= 'a' && ch <= 'z') || (ch >= 'A' && ch <= 'Z') || ch == '_';
}

static bool is_digit(uint8_t ch)
{
	return ch >= '0' && ch <= '9';
}

static bool is_blank(uint8_t ch)
{
	return ch == ' ' || (ch >= '\t' && ch <= '\r');
}

/* To Lua a CR alone ends a line, hence a comment, as well. */
static bool is_line_end(uint8_t ch)
{
	return ch == '\n' || ch == '\r';
}

/* The bytes of the token at @at. 0: none that is understood. */
static uint32_t token_bytes(struct bytes text, uint32_t at, struct lua_token *t)
{
	static const char singles[] = "+-*/#<>=()[];,.";
	const uint8_t *p = text.p + at;
	uint32_t left = text.len - at;
	uint32_t n = 1;
	if (is_alpha(*p) || is_digit(*p)) {
		t->kind = is_alpha(*p) ? NAME : NUMBER;
		while (n < left && (is_alpha(p[n]) || is_digit(p[n])))
			n++;
		t->text = bytes_of(p, n);
		return t->kind == NUMBER && n < left && p[n] == '.' ? 0 : n;
	}
	if (*p == '"' || *p == '\'') {
		t->kind = STRING;
		while (n < left && p[n] != *p && p[n] != '\\' && !is_line_end(p[n]))
			n++;
		t->text = bytes_of(p + 1, n - 1);
		return n == left || p[n] != *p ? 0 : n + 1;
	}
	t->kind = SYMBOL;
	if (left > 1 && p[1] == '=' && (*p == '=' || *p == '~' || *p == '<' || *p == '>'))
		n = 2;
	else if (*p == 0 || memchr(singles, *p, sizeof singles - 1) == NULL)
		return 0;
	else if (left > 1 && ((*p == '.' && (p[1] == '.' || is_digit(p[1]))) ||
				     (*p == '[' && (p[1] == '[' || p[1] == '='))))
		return 0;
	t->text = bytes_of(p, n);
	return n;
}

/* Skip blanks and comments. A long comment ends the reading: it may go on behind its first line. */
static bool skip(struct bytes text, uint32_t *at)
{
	for (;;) {
		while (*at < text.len && is_blank(text.p[*at]))
			++*at;
		if (text.len - *at < 2 || text.p[*at] != '-' || text.p[*at + 1] != '-')
			return true;
		*at += 2;
		if (*at < text.len && text.p[*at] == '[')
			return false;
		while (*at < text.len && !is_line_end(text.p[*at]))
			++*at;
	}
}

bool lua_read(struct lua *l, struct bytes text)
{
	uint32_t at = 0;
	l->n_tokens = 0;
	l->why = NULL;
	for (;;) {
		if (!skip(text, &at))
			return lua_fail(l, NOT_KNOWN);
		if (at == text.len)
			return true;
		if (l->n_tokens == LUA_TOKENS_MAX)
			return lua_fail(l, "it is too long");
		uint32_t bytes = token_bytes(text, at, &l->tokens[l->n_tokens]);
		if (bytes == 0)
			return lua_fail(l, NOT_KNOWN);
		l->n_tokens++;
		at += bytes;
	}
}

/* ---- tokens ---- */

static bool is_at(const struct lua *l, const char *text)
{
	const struct lua_token *t = &l->tokens[l->at];
	return l->at < l->n_tokens && t->kind != STRING && bytes_eq(t->text, bytes_str(text));
}

static bool accept(struct lua *l, const char *text)
{
	if (!is_at(l, text))
		return false;
	if (++l->steps > LUA_STEPS_MAX)
		return lua_fail(l, "it runs for too long");
	l->at++;
	return true;
}

static bool expect(struct lua *l, const char *text)
{
	return accept(l, text) || lua_fail(l, NOT_KNOWN);
}

static bool is_keyword(struct bytes name)
{
	static const char *const words[] = {"and", "break", "do", "else", "elseif", "end", "false",
		"for", "function", "if", "in", "local", "nil", "not", "or", "repeat", "return",
		"then", "true", "until", "while", NULL};
	for (unsigned i = 0; words[i] != NULL; i++)
		if (bytes_eq(name, bytes_str(words[i])))
			return true;
	return false;
}

static bool take_name(struct lua *l, struct bytes *ret)
{
	if (l->at == l->n_tokens || l->tokens[l->at].kind != NAME ||
		is_keyword(l->tokens[l->at].text))
		return lua_fail(l, NOT_KNOWN);
	*ret = l->tokens[l->at++].text;
	return true;
}

static struct lua_local *find_local(struct lua *l, struct bytes name)
{
	for (unsigned i = l->n_locals; i-- > 0;)
		if (bytes_eq(l->locals[i].name, name))
			return &l->locals[i];
	return NULL;
}

static bool add_local(struct lua *l, struct bytes name, struct lua_value v)
{
	if (l->n_locals == LUA_LOCALS_MAX)
		return lua_fail(l, "it has too many locals");
	l->locals[l->n_locals++] = (struct lua_local){name, v};
	return true;
}

/* ---- values ---- */

static struct lua_value boolean(bool v)
{
	return (struct lua_value){.type = LUA_BOOL, .number = v};
}

static struct lua_value number(double v)
{
	return (struct lua_value){.type = LUA_NUMBER, .number = v};
}

static struct lua_value string(struct bytes text)
{
	return (struct lua_value){.type = LUA_STRING, .text = text};
}

static bool truthy(const struct lua_value *v)
{
	return v->type != LUA_NIL && (v->type != LUA_BOOL || v->number != 0);
}

/* Beyond, a number stands for its neighbours as well, and may fit no integer. */
static bool is_exact(double v)
{
	return v >= -9e15 && v <= 9e15;
}

bool lua_integer(const struct lua_value *v, int64_t *ret)
{
	if (v->type == LUA_STRING)
		return decimal_parse(v->text.p, v->text.len, ret);
	if (v->type != LUA_NUMBER || !is_exact(v->number))
		return false;
	*ret = (int64_t)v->number;
	return (double)*ret == v->number;
}

/* As arithmetic takes its operands. */
static bool to_number(struct lua *l, struct lua_value *v)
{
	int64_t n;
	if (v->type == LUA_NUMBER || v->type == LUA_LEFT)
		return true;
	if (v->type != LUA_STRING || !lua_integer(v, &n) || n < -9000000000000000 ||
		n > 9000000000000000)
		return lua_fail(l, "it calculates with what is not a whole number");
	*v = number((double)n);
	return true;
}

static bool is_secret(const struct lua *l, const struct lua_value *v)
{
	return v->type == LUA_STRING && v->text.p == l->secret.p && l->secret.p != NULL;
}

/* Seconds are rounded up, so they are never 0 or less. */
static bool may_be_time_left(const struct lua_value *n, const struct lua_value *left)
{
	return n->type == LUA_NUMBER &&
	       (left->type == LUA_LEFT || (left->type == LUA_LEFT_S && n->number > 0));
}

static bool equal(struct lua *l, const struct lua_value *a, const struct lua_value *b)
{
	if (a->type != b->type) {
		bool left = may_be_time_left(a, b) || may_be_time_left(b, a);
		return left ? lua_fail(l, "it compares the time left of a lease") : false;
	}
	if (a->type == LUA_NIL)
		return true;
	if (a->type == LUA_NUMBER || a->type == LUA_BOOL)
		return a->number == b->number;
	if (a->type != LUA_STRING)
		return lua_fail(l, NOT_KNOWN);
	if (!is_secret(l, a) && !is_secret(l, b))
		return bytes_eq(a->text, b->text);
	if (is_secret(l, a) && is_secret(l, b))
		return true;
	struct bytes other = is_secret(l, a) ? b->text : a->text;
	if (l->guess.p != NULL && !bytes_eq(l->guess, other))
		return lua_fail(l, "it compares the value of the lock with two others");
	l->guess = other;
	return false;
}

/* What is left of a lease is more than 0; nothing else is known of it. */
static bool less(struct lua *l, const struct lua_value *a, const struct lua_value *b)
{
	if (a->type == LUA_NUMBER && b->type == LUA_NUMBER)
		return a->number < b->number;
	if (a->type == LUA_LEFT && b->type == LUA_NUMBER && b->number <= a->number)
		return false;
	if (a->type == LUA_NUMBER && b->type == LUA_LEFT && a->number <= b->number)
		return true;
	return lua_fail(l, "it compares what is not a number, or the time left of a lease");
}

/* ---- expressions ---- */

static struct lua_value expression(struct lua *l);

static unsigned length_of(const struct lua *l, const struct lua_value *v)
{
	return v->type == LUA_KEYS ? l->n_keys : v->type == LUA_ARGV ? l->n_argv : 1;
}

static struct lua_value element(struct lua *l, const struct lua_value *v, unsigned i)
{
	if (v->type == LUA_LIST)
		return i != 1 ? nil : v->text.p == NULL ? boolean(false) : string(v->text);
	if (v->type != LUA_KEYS && v->type != LUA_ARGV) {
		lua_fail(l, NOT_KNOWN);
		return nil;
	}
	const struct bytes *all = v->type == LUA_KEYS ? l->keys : l->argv;
	return i == 0 || i > length_of(l, v) ? nil : string(all[i - 1]);
}

/* redis.call and redis.pcall. Arguments are evaluated in a dead branch, too, to be parsed. */
static struct lua_value command(struct lua *l)
{
	struct lua_value argv[LUA_ARGS_MAX];
	struct lua_value ret = nil;
	unsigned argc = 0;
	do {
		struct lua_value v = expression(l);
		unsigned n = v.type == LUA_UNPACKED ? l->n_keys : 1;
		if (l->why != NULL || argc + n > LUA_ARGS_MAX) {
			lua_fail(l, "it calls a command with too many arguments");
			return nil;
		}
		for (unsigned i = 0; i < n; i++)
			argv[argc++] = v.type == LUA_UNPACKED ? string(l->keys[i]) : v;
	} while (accept(l, ","));
	if (expect(l, ")") && l->live)
		l->call(l, argv, argc, &ret);
	return ret;
}

static struct lua_value of_redis(struct lua *l)
{
	struct bytes name;
	if (!expect(l, ".") || !take_name(l, &name) || !expect(l, "("))
		return nil;
	if (bytes_eq(name, bytes_str("call")) || bytes_eq(name, bytes_str("pcall")))
		return command(l);
	bool error = bytes_eq(name, bytes_str("error_reply"));
	struct lua_value v = expression(l);
	if (!expect(l, ")"))
		return nil;
	if ((!error && !bytes_eq(name, bytes_str("status_reply"))) ||
		(l->live && v.type != LUA_STRING)) {
		lua_fail(l, NOT_KNOWN);
		return nil;
	}
	v.type = error ? LUA_ERROR : LUA_STATUS;
	return v;
}

/* A function of Lua with one argument. */
static struct lua_value of_lua(struct lua *l, struct bytes name)
{
	if (!expect(l, "("))
		return nil;
	struct lua_value v = expression(l);
	if (!expect(l, ")") || !l->live)
		return nil;
	if (bytes_eq(name, bytes_str("tonumber"))) {
		if (v.type != LUA_LEFT && v.type != LUA_LEFT_S)
			to_number(l, &v);
	} else if (bytes_eq(name, bytes_str("tostring"))) {
		if (v.type == LUA_BOOL)
			v = string(bytes_str(v.number != 0 ? "true" : "false"));
		else if (v.type != LUA_STRING)
			lua_fail(l, NOT_KNOWN);
	} else if (bytes_eq(name, bytes_str("unpack")) && v.type == LUA_KEYS) {
		v.type = LUA_UNPACKED;
	} else {
		lua_fail(l, "it uses a name that is not known here");
	}
	return v;
}

static struct lua_value named(struct lua *l)
{
	struct bytes name;
	if (accept(l, "nil"))
		return nil;
	if (is_at(l, "true") || is_at(l, "false"))
		return boolean(!accept(l, "false") && accept(l, "true"));
	if (!take_name(l, &name))
		return nil;
	const struct lua_local *local = find_local(l, name);
	if (local != NULL)
		return local->value;
	if (bytes_eq(name, bytes_str("KEYS")))
		return (struct lua_value){.type = LUA_KEYS};
	if (bytes_eq(name, bytes_str("ARGV")))
		return (struct lua_value){.type = LUA_ARGV};
	if (bytes_eq(name, bytes_str("redis")) || bytes_eq(name, bytes_str("server")))
		return of_redis(l);
	return of_lua(l, name);
}

static struct lua_value primary(struct lua *l)
{
	struct lua_value v = nil;
	const struct lua_token *t = &l->tokens[l->at];
	if (l->at == l->n_tokens) {
		lua_fail(l, NOT_KNOWN);
	} else if (accept(l, "(")) {
		v = expression(l);
		expect(l, ")");
	} else if (t->kind == STRING || t->kind == NUMBER) {
		l->at++;
		v = string(t->text);
		if (t->kind == NUMBER)
			to_number(l, &v);
	} else {
		v = named(l);
	}
	while (accept(l, "[")) {
		struct lua_value index = expression(l);
		int64_t i = 0;
		if (!expect(l, "]") || !l->live)
			continue;
		if (index.type != LUA_NUMBER || !lua_integer(&index, &i) || i < 0)
			lua_fail(l, NOT_KNOWN);
		v = element(l, &v, i > UINT16_MAX ? 0 : (unsigned)i);
	}
	return v;
}

static struct lua_value unary(struct lua *l)
{
	if (accept(l, "not")) {
		struct lua_value v = unary(l);
		return boolean(!truthy(&v));
	}
	if (accept(l, "-")) {
		struct lua_value v = unary(l);
		if (l->live && (!to_number(l, &v) || v.type != LUA_NUMBER))
			lua_fail(l, NOT_KNOWN);
		return number(-v.number);
	}
	if (!accept(l, "#"))
		return primary(l);
	struct lua_value v = unary(l);
	if (l->live && v.type != LUA_KEYS && v.type != LUA_ARGV && v.type != LUA_LIST)
		lua_fail(l, NOT_KNOWN);
	return number(length_of(l, &v));
}

static struct lua_value product(struct lua *l)
{
	struct lua_value v = unary(l);
	while (is_at(l, "*") || is_at(l, "/")) {
		bool by = accept(l, "/");
		if (!by)
			accept(l, "*");
		struct lua_value w = unary(l);
		if (!l->live || !to_number(l, &v) || !to_number(l, &w))
			continue;
		if (v.type != LUA_NUMBER || w.type != LUA_NUMBER || (by && w.number == 0))
			lua_fail(l, NOT_KNOWN);
		else
			v.number = by ? v.number / w.number : v.number * w.number;
		if (!is_exact(v.number))
			lua_fail(l, "it calculates with numbers that are too large");
	}
	return v;
}

static struct lua_value sum(struct lua *l)
{
	struct lua_value v = product(l);
	while (is_at(l, "+") || is_at(l, "-")) {
		bool less_it = accept(l, "-");
		if (!less_it)
			accept(l, "+");
		struct lua_value w = product(l);
		if (!l->live || !to_number(l, &v) || !to_number(l, &w))
			continue;
		if (w.type == LUA_LEFT && (less_it || v.type == LUA_LEFT))
			lua_fail(l, NOT_KNOWN);
		v.type = v.type == LUA_LEFT || w.type == LUA_LEFT ? LUA_LEFT : LUA_NUMBER;
		v.number += less_it ? -w.number : w.number;
		if (!is_exact(v.number))
			lua_fail(l, "it calculates with numbers that are too large");
	}
	return v;
}

static struct lua_value comparison(struct lua *l)
{
	static const char *const signs[] = {"==", "~=", "<", ">", "<=", ">="};
	struct lua_value v = sum(l);
	for (unsigned i = 0; i < sizeof signs / sizeof signs[0]; i++) {
		if (!accept(l, signs[i]))
			continue;
		struct lua_value w = sum(l);
		if (!l->live)
			return nil;
		bool swap = i == 3 || i == 4; /* a > b is b < a, a <= b is not b < a */
		bool r = i < 2 ? equal(l, &v, &w) : swap ? less(l, &w, &v) : less(l, &v, &w);
		return boolean(r != (i == 1 || i >= 4));
	}
	return v;
}

/* The right side runs only if the left one does not decide. */
static struct lua_value joined(
	struct lua *l, const char *word, bool goes_on_if, struct lua_value (*part)(struct lua *))
{
	struct lua_value v = part(l);
	while (accept(l, word)) {
		bool live = l->live;
		bool goes_on = truthy(&v) == goes_on_if;
		l->live = live && goes_on;
		struct lua_value w = part(l);
		l->live = live;
		v = goes_on ? w : v;
	}
	return v;
}

static struct lua_value conjunction(struct lua *l)
{
	return joined(l, "and", true, comparison);
}

static struct lua_value expression(struct lua *l)
{
	struct lua_value v = nil;
	if (++l->depth > LUA_DEPTH_MAX || ++l->steps > LUA_STEPS_MAX)
		lua_fail(l, "it is too deep or runs for too long");
	else
		v = joined(l, "or", false, conjunction);
	l->depth--;
	return v;
}

/* ---- statements ---- */

static void block(struct lua *l);

static void if_statement(struct lua *l)
{
	bool live = l->live;
	do {
		struct lua_value v = expression(l);
		bool taken = l->live && truthy(&v);
		if (!expect(l, "then"))
			return;
		bool rest = l->live && !taken;
		l->live = taken;
		block(l);
		/* A return in it ends the run. */
		live = live && (!taken || l->live);
		l->live = rest;
	} while (accept(l, "elseif"));
	if (accept(l, "else")) {
		bool rest = l->live;
		block(l);
		live = live && (!rest || l->live);
	}
	expect(l, "end");
	l->live = live;
}

static void loop(struct lua *l, struct bytes first, const struct bytes *second,
	const struct lua_value *all, unsigned from, unsigned to)
{
	unsigned start = l->at;
	bool live = l->live;
	bool skipped = !live || from > to;
	l->live = !skipped;
	for (unsigned i = from; i <= to || skipped; i++) {
		unsigned n_locals = l->n_locals;
		if (++l->steps > LUA_STEPS_MAX)
			lua_fail(l, "it runs for too long");
		if (l->why != NULL)
			return;
		l->at = start;
		add_local(l, first, number(i));
		if (second != NULL)
			add_local(l, *second, skipped ? nil : element(l, all, i));
		block(l);
		l->n_locals = n_locals;
		if (l->why != NULL || skipped || !l->live)
			break;
	}
	if (skipped)
		l->live = live;
	expect(l, "end");
}

static void for_statement(struct lua *l)
{
	struct bytes first, second;
	if (!take_name(l, &first))
		return;
	if (accept(l, "=")) {
		struct lua_value from = expression(l);
		expect(l, ",");
		struct lua_value to = expression(l);
		if (l->live &&
			(from.type != LUA_NUMBER || from.number != 1 || to.type != LUA_NUMBER ||
				to.number < 0 || to.number > LUA_STEPS_MAX))
			lua_fail(l, NOT_KNOWN);
		if (expect(l, "do"))
			loop(l, first, NULL, NULL, 1, l->live ? (unsigned)to.number : 0);
		return;
	}
	if (!expect(l, ",") || !take_name(l, &second) || !expect(l, "in") || !expect(l, "ipairs") ||
		!expect(l, "("))
		return;
	struct lua_value all = expression(l);
	if (!expect(l, ")") || !expect(l, "do"))
		return;
	if (l->live && all.type != LUA_KEYS && all.type != LUA_ARGV && all.type != LUA_LIST)
		lua_fail(l, NOT_KNOWN);
	else
		loop(l, first, &second, &all, 1, length_of(l, &all));
}

static void local_statement(struct lua *l)
{
	struct bytes names[LUA_LOCALS_MAX];
	unsigned n = 0;
	do
		if (n == LUA_LOCALS_MAX || !take_name(l, &names[n++]))
			return;
	while (accept(l, ","));
	bool given = accept(l, "=");
	struct lua_value values[LUA_LOCALS_MAX];
	for (unsigned i = 0; i < n; i++) {
		values[i] = given ? expression(l) : nil;
		given = given && accept(l, ",");
	}
	if (given)
		lua_fail(l, NOT_KNOWN);
	for (unsigned i = 0; i < n && l->why == NULL; i++)
		add_local(l, names[i], values[i]);
}

static void return_statement(struct lua *l)
{
	bool empty = l->at == l->n_tokens || is_at(l, "end") || is_at(l, "else") ||
		     is_at(l, "elseif") || is_at(l, ";");
	struct lua_value v = empty ? nil : expression(l);
	if (!l->live || l->why != NULL)
		return;
	l->result = v;
	l->live = false;
}

/* A call, or a local that gets another value. */
static void other_statement(struct lua *l)
{
	if (l->at == l->n_tokens)
		return; /* the run has failed in statement() */
	struct lua_local *to =
		l->tokens[l->at].kind == NAME ? find_local(l, l->tokens[l->at].text) : NULL;
	if (to == NULL) {
		if (!is_at(l, "redis") && !is_at(l, "server"))
			lua_fail(l, NOT_KNOWN);
		else
			named(l);
		return;
	}
	l->at++;
	if (!expect(l, "="))
		return;
	struct lua_value v = expression(l);
	if (l->live)
		to->value = v;
}

static void statement(struct lua *l)
{
	if (accept(l, ";"))
		return;
	if (accept(l, "if"))
		if_statement(l);
	else if (accept(l, "for"))
		for_statement(l);
	else if (accept(l, "local"))
		local_statement(l);
	else if (accept(l, "return"))
		return_statement(l);
	else
		other_statement(l);
}

static void block(struct lua *l)
{
	unsigned n_locals = l->n_locals;
	if (++l->depth > LUA_DEPTH_MAX)
		lua_fail(l, "it is too deep");
	while (l->at < l->n_tokens && !is_at(l, "end") && !is_at(l, "else") && !is_at(l, "elseif"))
		statement(l);
	l->depth--;
	l->n_locals = n_locals;
}

bool lua_run(struct lua *l)
{
	l->why = NULL;
	l->at = l->n_locals = l->depth = l->steps = 0;
	l->live = true;
	l->result = nil;
	block(l);
	return l->why == NULL && (l->at == l->n_tokens || lua_fail(l, NOT_KNOWN));
}
