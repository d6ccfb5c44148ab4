/* What scripts ask for: the operation, its value and time, and the three answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/buf.h"
#include "frontend/script_plan.h"

static bool plan_of(const char *text, struct script_plan *ret)
{
	/* Of exactly its length, for the address sanitizer. */
	size_t len = strlen(text);
	char *copy = malloc(len + (len == 0));
	static struct bytes keys[1], argv[3];
	assert_non_null(copy);
	for (size_t i = 0; i < len; i++)
		copy[i] = text[i];
	keys[0] = bytes_str("key");
	argv[0] = bytes_str("me");
	argv[1] = bytes_str("1000");
	argv[2] = bytes_str("yes");
	struct plan_input in = {.text = bytes_of(copy, len),
		.keys = keys,
		.argv = argv,
		.n_keys = 1,
		.n_argv = 3,
		.wall_us = UINT64_C(1700000000000000)};
	bool ok = script_plan(&in, ret);
	free(copy);
	return ok;
}

static void expect_reply(const struct script_plan *p, enum outcome outcome, const char *text)
{
	struct buf b;
	buf_init(&b, 0);
	assert_true(plan_reply(&b, false, p->replies, outcome));
	if (b.len != strlen(text) || memcmp(b.data, text, b.len) != 0)
		fail_msg("%.*s instead of %s", (int)b.len, (const char *)b.data, text);
	buf_fini(&b);
}

#define GET "redis.call('get', KEYS[1])"
#define DEL "redis.call('del', KEYS[1])"

static void test_script_plan_verbs(void **state)
{
	(void)state;
	static const struct {
		const char *text;
		enum plan_verb verb;
		const char *done, *theirs, *vacant;
	} cases[] = {
		{"if " GET " == ARGV[1] then return " DEL " else return 0 end", PLAN_RELEASE,
			":1\r\n", ":0\r\n", ":0\r\n"},
		{"local v, me = " GET ", ARGV[1] if not v then return -1 end "
		 "if me ~= v then return false end " DEL " return redis.status_reply('OK')",
			PLAN_RELEASE, "+OK\r\n", "$-1\r\n", ":-1\r\n"},
		{"for i, k in ipairs(KEYS) do if redis.call('get', k) ~= ARGV[1] then return 0 end "
		 "end local n = 0 for i = 1, #KEYS do n = n + redis.call('unlink', KEYS[i]) end "
		 "return n",
			PLAN_RELEASE, ":1\r\n", ":0\r\n", ":0\r\n"},
		{"if " GET " == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) end",
			PLAN_EXTEND, ":1\r\n", "$-1\r\n", "$-1\r\n"},
		{"if ARGV[1] == " GET
		 " then return redis.call('SET', KEYS[1], ARGV[1], 'XX', 'EX', "
		 "tonumber(ARGV[2]) / 1000) end return 0",
			PLAN_EXTEND, "+OK\r\n", ":0\r\n", ":0\r\n"},
		{"if " GET " == ARGV[1] then local left = redis.call('pttl', KEYS[1]) "
		 "if left < 0 then return 0 end "
		 "return redis.call('pexpire', KEYS[1], left + ARGV[2]) end return 0",
			PLAN_ADD, ":1\r\n", ":0\r\n", ":0\r\n"},
		{"return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])", PLAN_LOCK,
			"+OK\r\n", "$-1\r\n", "$-1\r\n"},
		{"if redis.call('setnx', KEYS[1], ARGV[1]) == 1 then "
		 "redis.call('pexpire', KEYS[1], ARGV[2]) return true end return false",
			PLAN_LOCK, ":1\r\n", "$-1\r\n", "$-1\r\n"},
		{"return redis.call('exists', KEYS[1]) < 1 and "
		 "redis.call('psetex', KEYS[1], ARGV[2], ARGV[1])",
			PLAN_LOCK, "+OK\r\n", "$-1\r\n", "$-1\r\n"},
		{"local v = " GET
		 " if v and v ~= ARGV[1] then return redis.error_reply('ERROR') end "
		 "return redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2])",
			PLAN_TAKE, "+OK\r\n", "-ERR ERROR\r\n", "-ERR ERROR\r\n"},
		{"if ARGV[3] == 'yes' and not " GET
		 " then redis.call('set', KEYS[1], ARGV[1], 'PX', "
		 "ARGV[2]) return 1 else return 0 end",
			PLAN_LOCK, ":1\r\n", ":0\r\n", ":0\r\n"},
	};
	struct script_plan p;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		bool ok = plan_of(cases[i].text, &p);
		if (!ok || p.verb != cases[i].verb)
			fail_msg("%s: %s, %d", cases[i].text, ok ? "taken" : p.why, (int)p.verb);
		assert_true(bytes_eq(p.key, bytes_str("key")));
		assert_true(bytes_eq(p.value, bytes_str("me")));
		assert_true(p.verb == PLAN_RELEASE || p.ttl_ms == 1000);
		expect_reply(&p, OUT_OK, cases[i].done);
		expect_reply(&p, OUT_NOTOWNER, cases[i].theirs);
		expect_reply(&p, OUT_HELD, cases[i].theirs);
		expect_reply(&p, OUT_NOTFOUND, cases[i].vacant);
	}
}

/* One that was wrong would take somebody's lock away, or say that it is had. */
static void test_script_plan_refused(void **state)
{
	(void)state;
	static const char *const texts[] = {
		DEL,
		"if " GET " ~= ARGV[1] then return " DEL " end",
		"if " GET " == ARGV[1] or " GET " == ARGV[2] then return " DEL " end",
		"if " GET " then return " DEL " end",
		"if " GET " == ARGV[1] then " DEL
		" redis.call('set', KEYS[1], ARGV[2], 'PX', 9) end",
		"redis.call('set', KEYS[1], ARGV[1], 'NX')",
		"redis.call('set', KEYS[1], ARGV[1], 'PX', 1000)",
		"redis.call('setex', KEYS[1], 1, ARGV[1])",
		"return redis.call('incr', KEYS[1])",
		"return redis.call('get', KEYS[2])",
		"if " GET " == ARGV[1] then return redis.call('del', 'other') end",
		"redis.call('select', 1) if " GET " == ARGV[1] then return " DEL " end",
		"local function f() end",
		"while true do end",
		"for i = 1, 1000000000 do end",
		"for i = 1, 4000 do for j = 1, 4000 do end end",
		"return " GET " .. 'x'",
		"--[[ long ]] return 1",
		"return 'a\\'b'",
		"if " GET " == ARGV[1] then return " DEL,
		"x = 1",
		"if " GET " == ARGV[1] and redis.call('ttl', KEYS[1]) ~= 30 then return " DEL
		" end",
		"if redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', 9) then return '' end "
		"if " GET " == ARGV[1] then return -1 end return 0",
		"return 1 end",
		"return (",
		"return ARGV[1][1]",
		"local redis = ARGV return redis.call('del', KEYS[1])",
		"return tostring(redis)",
		"return 1",
		"",
		/* beyond what is exact, and no number at all in the end */
		"local a = 9000000000000000 * 9000000000000000 return " GET,
		"local a = 9000000000000000 + 9000000000000000 return " GET,
		"redis.call('expire', KEYS[1], '9223372036854775') "
		"return redis.call('ttl', KEYS[1])",
		"if " GET " == ARGV[1] then "
		"return redis.call('expireat', KEYS[1], '-9223372036854775') end return 0",
	};
	struct script_plan p;
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		if (plan_of(texts[i], &p))
			fail_msg("taken: %s", texts[i]);
		assert_non_null(p.why);
	}
}

static void test_script_plan_times_of_day(void **state)
{
	(void)state;
	struct script_plan p;
	assert_true(plan_of("return redis.call('set', KEYS[1], ARGV[1], 'NX', 'PXAT', "
			    "'1700000005000')",
		&p));
	assert_int_equal(p.ttl_ms, 5000);
	assert_true(plan_of("if " GET " == ARGV[1] then "
			    "return redis.call('expireat', KEYS[1], 1700000007) end return 0",
		&p));
	assert_int_equal(p.ttl_ms, 7000);
	assert_false(p.exact); /* clocks that differ must not shorten a lease */
}

static void test_script_plan_depth_and_length(void **state)
{
	(void)state;
	static char text[8192];
	struct script_plan p;
	memset(text, '(', sizeof text - 1);
	assert_false(plan_of(text, &p));
	for (unsigned i = 0; i + 1 < sizeof text; i++)
		text[i] = "not "[i % 4];
	assert_false(plan_of(text, &p));
	for (unsigned i = 0; i + 1 < sizeof text; i++)
		text[i] = "- "[i % 2];
	assert_false(plan_of(text, &p));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_script_plan_verbs),
		cmocka_unit_test(test_script_plan_refused),
		cmocka_unit_test(test_script_plan_times_of_day),
		cmocka_unit_test(test_script_plan_depth_and_length),
	};
	return cmocka_run_group_tests_name("script_plan", tests, NULL, NULL);
}
