/* EVAL, EVALSHA and SCRIPT: recognised scripts become operations, all others are refused. */
#include "client_world.h"

/* As the libraries send them, by digest; users' own ways to write them, by form. */
#define PY_RELEASE   "c3f8721cbb97f72bc19e972846bd7aaf91901658"
#define PY_EXTEND    "a4e8783852e6b949f9ef3a97212805108459a890"
#define PY_REACQUIRE "1cac51482acf5858da00f6d685d68f886cd6b6b2"
#define SYNC_RELEASE "e950836ed1e694540c503ef9972b8de518044d3b"
#define NODE_LOCK    "96da70f7716f27d278a5218544df37fd8b0a5e4c"
#define RUBY_LOCK    "ceb2b2062e40c51a2b3963fd078bc71f11bdc65c"
#define RUBY_PTTL    "78d2ca48a6dc9ef6892059792a3a0c5237733d64"
#define POTTERY_LEFT "f5f7bd3a3aa4a63c507c1155c5ea1219b350d992"
#define SPRING_TAKE  "175897a4e379e99e79a54937be09226f76cdcfe5"
#define NET_TAKE     "9f614a785a5f9ae8c6396c6b4bf94d2087342603"
#define BSM_9_OBTAIN "80a1b5f2cfccec3b7119ba7721d2127682b691a7"
#define DAPR_RELEASE "08741c111900b6318ee3f60cb3c2fa1f6c74d859"

static void run_words(struct wire *x, unsigned n, const char *const *words)
{
	struct bytes argv[8];
	assert_true(n <= 8);
	for (unsigned i = 0; i < n; i++)
		argv[i] = bytes_str(words[i]);
	resp_command(&x->in, n, argv);
	feed(x);
	turns(3);
}

static void eval(struct wire *x, const char *text)
{
	const char *const words[] = {"EVAL", text, "1", "k", "v", "1000"};
	run_words(x, 6, words);
}

static void answer(enum op_kind kind, enum outcome outcome)
{
	w.next = (struct result){.kind = kind, .outcome = outcome, .token = 7, .quorum = 2};
}

static void test_client_scripts_results_of_each_library(void **state)
{
	(void)state;
	static const struct {
		const char *say;
		enum op_kind kind;
		enum outcome outcome;
		const char *reply;
	} cases[] = {
		{"EVALSHA " PY_RELEASE " 1 k v", OP_RELEASE, OUT_OK, ":1\r\n"},
		{"EVALSHA " PY_RELEASE " 1 k v", OP_RELEASE, OUT_NOTOWNER, ":0\r\n"},
		{"EVALSHA " PY_RELEASE " 1 k v", OP_RELEASE, OUT_NOTFOUND, ":0\r\n"},
		{"EVALSHA C3F8721CBB97F72BC19E972846BD7AAF91901658 1 k v more", OP_RELEASE, OUT_OK,
			":1\r\n"},
		{"EVALSHA " SYNC_RELEASE " 1 k v", OP_RELEASE, OUT_NOTOWNER, ":0\r\n"},
		{"EVALSHA " SYNC_RELEASE " 1 k v", OP_RELEASE, OUT_NOTFOUND, ":-1\r\n"},
		{"EVALSHA " DAPR_RELEASE " 1 k v", OP_RELEASE, OUT_NOTOWNER, ":-2\r\n"},
		{"EVALSHA " DAPR_RELEASE " 1 k v", OP_RELEASE, OUT_NOTFOUND, ":-1\r\n"},
		{"EVALSHA " PY_REACQUIRE " 1 k v 1000", OP_EXTEND, OUT_OK, ":1\r\n"},
		{"EVALSHA " PY_REACQUIRE " 1 k v 1000", OP_EXTEND, OUT_NOTOWNER, ":0\r\n"},
		{"EVALSHA " PY_EXTEND " 1 k v 1000 1", OP_EXTEND, OUT_OK, ":1\r\n"},
		{"EVALSHA " NODE_LOCK " 1 k v 1000", OP_LOCK, OUT_OK, ":1\r\n"},
		{"EVALSHA " NODE_LOCK " 1 k v 1000", OP_LOCK, OUT_HELD, ":0\r\n"},
		{"EVALSHA " RUBY_LOCK " 1 k v 1000 yes", OP_LOCK, OUT_OK, "+OK\r\n"},
		{"EVALSHA " RUBY_LOCK " 1 k v 1000 yes", OP_LOCK, OUT_HELD, "$-1\r\n"},
		{"EVALSHA " RUBY_LOCK " 1 k v 1000 @", OP_EXTEND, OUT_OK, "+OK\r\n"},
		{"EVALSHA " RUBY_LOCK " 1 k v 1000 @", OP_EXTEND, OUT_NOTFOUND, "$-1\r\n"},
		{"EVALSHA " RUBY_PTTL " 1 k", OP_READ_QUORUM, OUT_NULL, "*2\r\n$-1\r\n:-2\r\n"},
		{"EVALSHA " SPRING_TAKE " 1 k v 1000", OP_LOCK, OUT_OK, ":1\r\n"},
		{"EVALSHA " SPRING_TAKE " 1 k v 1000", OP_LOCK, OUT_HELD, "$-1\r\n"},
		{"EVALSHA " BSM_9_OBTAIN " 1 k v 1 1000", OP_LOCK, OUT_OK, "+OK\r\n"},
		{"EVALSHA " BSM_9_OBTAIN " 1 k v 1 1000", OP_LOCK, OUT_HELD, "$-1\r\n"},
		{"EVALSHA " NET_TAKE " 1 k v 1000", OP_LOCK, OUT_HELD, ":-1\r\n"},
		{"EVALSHA " PY_RELEASE " 1 k v", OP_RELEASE, OUT_UNKNOWN, "-UNKNOWN "},
		{"EVALSHA " PY_RELEASE " 1 k v", OP_RELEASE, OUT_NOQUORUM, "-NOQUORUM "},
		{"EVALSHA " SPRING_TAKE " 1 k v 1000", OP_LOCK, OUT_BUSY, "-BUSY "},
		{"EVALSHA " PY_REACQUIRE " 1 k v 1000", OP_EXTEND, OUT_NOTREADY, "-NOTREADY "},
	};
	struct wire *x = dial(0);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		unsigned before = w.n_ops;
		answer(cases[i].kind, cases[i].outcome);
		say(x, cases[i].say);
		turns(3);
		assert_int_equal(w.n_ops, before + 1);
		assert_int_equal(w.ops[before].op.kind, cases[i].kind);
		expect_start(x, cases[i].reply);
	}
}

static void test_client_scripts_take_is_idempotent_and_lock_is_not(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	w.defer = true;
	say(x, "EVALSHA " SPRING_TAKE " 1 a v 1000");
	say(x, "EVALSHA " NODE_LOCK " 1 b v 1000");
	turns(3);
	assert_true(op_on("a")->op.idempotent);
	assert_false(op_on("a")->op.keeps_ballot); /* its value is the same for each lock */
	assert_int_equal(op_on("a")->op.ttl_ms, 1000);
	assert_false(op_on("b")->op.idempotent);
}

/* PEXPIRE ends a lease when it says, EXTEND never earlier than before. */
static void test_client_scripts_leases_end_when_told(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	w.defer = true;
	say(x, "EVALSHA " PY_REACQUIRE " 1 a v 1000");
	say(x, "EVALSHA " SPRING_TAKE " 1 b v 1000");
	say(x, "SET c w IFEQ v PX 1000");
	say(x, "SET d w IFEQ v");
	say(x, "EXTEND e v 1000");
	say(x, "LOCK f v 1000 IDEMPOTENT");
	turns(3);
	assert_true(op_on("a")->op.exact && op_on("b")->op.exact && op_on("c")->op.exact);
	assert_true(bytes_eq(op_on("a")->op.new_value, bytes_str("v")));
	assert_false(op_on("d")->op.exact || op_on("e")->op.exact || op_on("f")->op.exact);
}

static void test_client_scripts_bad_arguments(void **state)
{
	(void)state;
	static const struct {
		const char *say, *start;
	} cases[] = {
		{"EVALSHA " PY_RELEASE " x k v", "-ERR value is not an integer"},
		{"EVALSHA " PY_RELEASE " -1 k v", "-ERR Number of keys can't be negative"},
		{"EVALSHA " PY_RELEASE " 3 k v", "-ERR Number of keys can't be greater"},
		{"EVALSHA " PY_RELEASE " 0", "-ERR this script is answered for one key, not for 0"},
		{"EVALSHA " PY_RELEASE " 2 k v", "-ERR this script is answered for one key"},
		/* ObtainMulti of bsm/redislock. The danger: OK, and only the first key is locked.
		 */
		{"EVALSHA eb0c00d98f6f33b4262419a509002884540f30be 2 a b v 1 1000",
			"-ERR this script is answered for one key, not for 2"},
		{"EVALSHA " PY_RELEASE " 1 k", "-ERR this script needs 1 arguments"},
		{"EVALSHA " PY_REACQUIRE " 1 k v", "-ERR this script needs 2 arguments"},
		{"EVALSHA " PY_EXTEND " 1 k v 1000", "-ERR this script needs 3 arguments"},
		{"EVALSHA " PY_REACQUIRE " 1 k v 0", "-LIMIT lease 0 ms is below 1 ms"},
		{"EVALSHA " PY_REACQUIRE " 1 k v -5", "-LIMIT lease -5 ms is below 1 ms"},
		{"EVALSHA " PY_REACQUIRE " 1 k v 1.5", "-ERR value is not an integer"},
		{"EVALSHA " PY_REACQUIRE " 1 k v 70000",
			"-LIMIT lease 70000 ms is above max-lease"},
		{"EVALSHA " PY_EXTEND " 1 k v 0 0", "-LIMIT lease 0 ms is below 1 ms"},
		{"EVALSHA " PY_RELEASE " 1 @ v", "-ERR the key is empty"},
		{"EVALSHA " PY_RELEASE "0 1 k v",
			"-NOSCRIPT No matching script. Please use EVAL.\r\n"},
		{"EVALSHA g3f8721cbb97f72bc19e972846bd7aaf91901658 1 k v", "-NOSCRIPT No matching"},
		{"EVALSHA_RO " PY_RELEASE " 1 k v", "-ERR Write commands are not allowed"},
		{"EVALSHA_RO aa 1 k v", "-NOSCRIPT No matching"},
		{"SCRIPT EXISTS " PY_RELEASE " aa " NET_TAKE, "*3\r\n:1\r\n:0\r\n:1\r\n"},
		{"SCRIPT FLUSH", "+OK\r\n"},
		{"SCRIPT FLUSH ASYNC", "+OK\r\n"},
		{"SCRIPT FLUSH NOW", "-ERR syntax error\r\n"},
		{"SCRIPT LOAD", "-ERR wrong number of arguments for 'script|load' command\r\n"},
		{"SCRIPT KILL", "-ERR unknown subcommand 'KILL'"},
	};
	struct wire *x = dial(0);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		say(x, cases[i].say);
		expect_start(x, cases[i].start);
	}
	char big[VALUE_MAX_BYTES + 2];
	memset(big, 'b', sizeof big - 1);
	big[sizeof big - 1] = '\0';
	const char *const words[] = {"EVALSHA", PY_RELEASE, "1", "k", big};
	run_words(x, 5, words);
	expect_start(x, "-LIMIT value of 4097 bytes");
	const char *const keys[] = {"EVALSHA", PY_RELEASE, "1", big, "v"};
	run_words(x, 5, keys);
	expect_start(x, "-LIMIT key of 4097 bytes");
	assert_int_equal(w.n_ops, 0);
}

static void test_client_scripts_texts_are_recognised(void **state)
{
	(void)state;
	static const struct {
		const char *text;
		enum op_kind kind;
	} cases[] = {
		{"local held = redis.call(\"GET\", KEYS[1]);\r\nif held == ARGV[1] then\r\n"
		 "return redis.call(\"DEL\", KEYS[1]) elseif held == false then return -1 "
		 "else return 0 end",
			OP_RELEASE},
		{"if server.call('get',KEYS[1])==ARGV[1] then return server.call('pexpire',KEYS[1],"
		 "ARGV[2]) else return 0 end",
			OP_EXTEND},
		{"local x=redis.call('get',KEYS[1]) if not x or x~=ARGV[1] then return 0 end "
		 "redis.call('del',KEYS[1]) return 1 -- ours",
			OP_RELEASE},
		{"for n,name in ipairs(KEYS) do if redis.call('EXISTS',name)==1 then return 0 end "
		 "end "
		 "for n,name in ipairs(KEYS) do redis.call('SET',name,ARGV[1],'px',ARGV[2]) end "
		 "return #KEYS",
			OP_LOCK},
	};
	struct wire *x = dial(0);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		answer(cases[i].kind, OUT_OK);
		eval(x, cases[i].text);
		assert_int_equal(w.n_ops, i + 1);
		assert_int_equal(w.ops[i].op.kind, cases[i].kind);
		expect(x, ":1\r\n");
	}
}

static void test_client_scripts_what_is_no_lock_is_refused(void **state)
{
	(void)state;
	static const char *const texts[] = {
		"if redis.call('get',KEYS[1])~=ARGV[1] then return redis.call('del',KEYS[1]) else "
		"return 0 end",
		"if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[2]) else "
		"return 0 end",
		"return redis.call('del',KEYS[1])",
		"--\rredis.call('flushall') if redis.call('get',KEYS[1])==ARGV[1] then return "
		"redis.call('del',KEYS[1]) else return 0 end",
		"return redis.call('set',KEYS[1],ARGV[1],'PX',ARGV[2])",
		"",
	};
	struct wire *x = dial(0);
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		eval(x, texts[i]);
		expect_start(x, "-ERR script not recognised: it ");
		const char *const words[] = {"SCRIPT", "LOAD", texts[i]};
		run_words(x, 3, words);
		expect_start(x, "-ERR script not recognised: it ");
	}
	assert_int_equal(w.n_ops, 0);
}

/* Danger: a library that loads its scripts cannot use one that EVAL carries out. */
static void test_client_scripts_load_with_seconds_or_many_arguments(void **state)
{
	static const char *const times[] = {
		"'expire',KEYS[1],ARGV[2]/1000", "'pexpire',KEYS[1],ARGV[9]"};
	struct wire *x = dial(0);
	for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
		char text[160];
		(void)snprintf(text, sizeof text,
			"if redis.call('get',KEYS[1])==ARGV[1] then return redis.call(%s) end "
			"return 0",
			times[i]);
		const char *const words[] = {"SCRIPT", "LOAD", text};
		run_words(x, 3, words);
		expect_start(x, "$40\r\n");
	}
}

/* What the arguments are is known when the script is run. */
static void test_client_scripts_texts_and_bad_arguments(void **state)
{
	(void)state;
	static const char text[] = "local k, v, ms = KEYS[1], ARGV[1], ARGV[2] "
				   "if redis.call('get', k) == v then "
				   "return redis.call('pexpire', k, ms) end return 0";
	static const struct {
		const char *keys, *key, *ms, *start;
	} cases[] = {
		{"1", "k", "0", "-LIMIT lease 0 ms is below 1 ms"},
		{"1", "k", "1.5", "-ERR script not recognised: the time that it gives"},
		{"1", "k", "70000", "-LIMIT lease 70000 ms is above max-lease"},
		{"1", "", "1000", "-ERR the key is empty"},
		{"0", "k", "1000", "-ERR script not recognised: it calls a command without a key"},
		{"9", "k", "1000", "-ERR Number of keys can't be greater"},
	};
	struct wire *x = dial(0);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		const char *const words[] = {
			"EVAL", text, cases[i].keys, cases[i].key, "v", cases[i].ms};
		run_words(x, 6, words);
		expect_start(x, cases[i].start);
	}
	assert_int_equal(w.n_ops, 0);
}

static void test_client_scripts_look_at_a_lock(void **state)
{
	(void)state;
	static const char text[] = "if redis.call('get',KEYS[1])==ARGV[1] then "
				   "return redis.call('pttl',KEYS[1]) end return 0";
	static const struct {
		const char *value, *reply;
	} cases[] = {{"v", ":1500\r\n"}, {"w", ":0\r\n"}};
	struct wire *x = dial(0);
	for (size_t i = 0; i < 2; i++) {
		w.next = (struct result){.kind = OP_READ_QUORUM,
			.outcome = OUT_OK,
			.remaining_ns = 1501000000,
			.value = bytes_str(cases[i].value)};
		const char *const words[] = {"EVAL_RO", text, "1", "k", "v"};
		run_words(x, 5, words);
		expect(x, cases[i].reply);
	}
	answer(OP_READ_QUORUM, OUT_NOQUORUM);
	eval(x, text);
	expect_start(x, "-NOQUORUM ");
}

/* Danger: a rival hears that the lock is its own. */
static void test_client_scripts_tell_values_of_one_hash_apart(void **state)
{
	(void)state;
	static const char held[] = "\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe-holder-0123456789abcdef";
	static const char other[] = "\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe-rival--0123456789abcdef";
	struct wire *x = dial(0);
	assert_int_equal(hash_bytes(bytes_str(held)), hash_bytes(bytes_str(other)));
	w.next = (struct result){
		.kind = OP_READ_QUORUM, .remaining_ns = 1501000000, .value = bytes_str(held)};
	say(x, with("EVALSHA " POTTERY_LEFT " 1 k $", other));
	turns(3);
	expect(x, ":0\r\n");
}

/* Danger: a command is refused while it reads, and the next one takes that answer for its key. */
static void test_client_scripts_refused_look_answers_no_other(void **state)
{
	(void)state;
	struct result held = {
		.kind = OP_READ_QUORUM, .remaining_ns = 1501000000, .value = bytes_str("v")};
	struct wire *x = dial(0);
	w.defer = true;
	say(x, "GET before");
	say(x, "EVALSHA " POTTERY_LEFT " 1 a v");
	turns(3);
	assert_int_equal(set_users("user default on nopass ~b* +@all\n"), 0);
	say(x, "EVALSHA " POTTERY_LEFT " 1 b v");
	complete("before", held); /* the script runs again, and its read is still under way */
	turns(3);
	complete("a", held);
	turns(3);
	expect_start(x, "$1\r\nv\r\n-NOPERM ");
	assert_non_null(op_on("b"));
	held.value = bytes_str("rival");
	complete("b", held);
	turns(3);
	expect(x, ":0\r\n");
}

static void test_client_scripts_loaded_on_one_thread_run_on_another(void **state)
{
	(void)state;
	static const char text[] = "if redis.call('get',KEYS[1])==ARGV[1] then return "
				   "redis.call('unlink',KEYS[1]) else "
				   "return 0 end -- loaded";
	struct wire *a = dial(0);
	struct wire *b = dial(1);
	const char *const words[] = {"SCRIPT", "LOAD", text};
	run_words(a, 3, words);
	char digest[41] = "";
	struct bytes out = bytes_of(a->link.out.data, a->link.out.len);
	assert_int_equal(out.len, 5 + 40 + 2);
	memcpy(digest, out.p + 5, 40);
	forget(a);
	const char *const exists[] = {"SCRIPT", "EXISTS", digest};
	run_words(b, 3, exists);
	expect(b, "*1\r\n:1\r\n");
	answer(OP_RELEASE, OUT_OK);
	const char *const evalsha[] = {"EVALSHA", digest, "1", "k", "v"};
	run_words(b, 5, evalsha);
	expect(b, ":1\r\n");
}

static const char *numbered_script(unsigned n)
{
	static char text[200];
	(void)snprintf(text, sizeof text,
		"if redis.call('get',KEYS[1])==ARGV[1] then return "
		"redis.call('unlink',KEYS[1]) else return 0 end -- %u",
		n);
	return text;
}

/* Danger: one client sends ever new texts by EVAL, and nobody's SCRIPT LOAD works any more. */
static void test_client_scripts_kept_texts_are_bounded(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	unsigned loaded = 0;
	answer(OP_RELEASE, OUT_OK);
	for (unsigned i = 0; i < 400; i++) {
		eval(x, numbered_script(i));
		expect(x, ":1\r\n");
	}
	for (unsigned i = 400; i < 600; i++) {
		const char *const words[] = {"SCRIPT", "LOAD", numbered_script(i)};
		run_words(x, 3, words);
		loaded += x->link.out.data[0] == '$';
		if (x->link.out.data[0] != '$')
			expect_start(x, "-LIMIT too many scripts are kept");
		forget(x);
	}
	assert_int_equal(loaded, 128);
	eval(x, numbered_script(599));
	expect(x, ":1\r\n");
}

/* ---- adding to what is left of a lease ---- */

static void test_client_scripts_add_asks_first(void **state)
{
	(void)state;
	for (unsigned thread = 0; thread < THREADS; thread++) {
		struct wire *x = dial(0);
		const char *key = key_of(thread, "add");
		w.defer = true;
		say(x, with("EVALSHA " PY_EXTEND " 1 $ v 1000 0", key));
		say(x, "PING");
		turns(3);
		assert_int_equal(op_on(key)->op.kind, OP_READ_QUORUM);
		assert_true(op_on(key)->op.has_ttl); /* the longest time that a master keeps */
		expect(x, "");
		struct result left = {.kind = OP_READ_QUORUM,
			.outcome = OUT_OK,
			.token = 9,
			.remaining_ns = 2500000001,
			.value = bytes_str("v")};
		complete(key, left);
		turns(3);
		struct pending *p = op_on(key);
		assert_non_null(p);
		assert_int_equal(p->op.kind, OP_EXTEND);
		assert_int_equal(p->op.ttl_ms, 3500);
		assert_int_equal(p->op.token, 9);
		assert_true(p->op.has_token);
		complete(key, (struct result){.kind = OP_EXTEND, .outcome = OUT_OK});
		turns(3);
		expect(x, ":1\r\n+PONG\r\n");
		hang_up(x);
	}
}

static void test_client_scripts_add_to_what_is_not_there(void **state)
{
	(void)state;
	static const struct {
		struct result left;
		const char *reply;
	} cases[] = {
		{{.kind = OP_READ_QUORUM, .outcome = OUT_NULL}, ":0\r\n"},
		{{.kind = OP_READ_QUORUM, .outcome = OUT_NOQUORUM, .masters = 3, .quorum = 2},
			"-NOQUORUM "},
		{{.outcome = OUT_OK,
			 .remaining_ns = 59002000000,
			 .value = {(const uint8_t *)"v", 1}},
			"-LIMIT lease 60001 ms, with what is left"},
		/* The client has to hear that it has lost the lock. */
		{{.outcome = OUT_OK,
			 .remaining_ns = 59002000000,
			 .value = {(const uint8_t *)"w", 1}},
			":0\r\n"},
	};
	struct wire *x = dial(0);
	w.defer = true;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		say(x, "EVALSHA " PY_EXTEND " 1 k v 1000 0");
		turns(3);
		complete("k", cases[i].left);
		turns(3);
		expect_start(x, cases[i].reply);
	}
	assert_int_equal(w.n_ops, 4);
}

/* Danger: the client reads another one's grant, and takes each later reply for that of the next
 * command. */
static void test_client_scripts_hear_no_reply_of_another_connection(void **state)
{
	char first[32], second[32], own[32];
	struct wire *other = dial(0), *x = dial(0);
	(void)snprintf(first, sizeof first, "%s", key_of(0, "first"));
	(void)snprintf(second, sizeof second, "%s", key_of(0, "second"));
	(void)snprintf(own, sizeof own, "%s", key_of(0, "own"));
	w.defer = true;
	say(other, with("SET $ v NX PX 1000", first));
	say(other, with("SET $ v NX PX 1000", second));
	say(x, with("SET $ v NX PX 1000", own));
	w.defer = false;
	w.meanwhile = second;
	answer(OP_READ_QUORUM, OUT_NULL);
	say(x, with("EVALSHA " PY_EXTEND " 1 $ v 1000 0", key_of(0, "add")));
	complete(own, granted);
	complete(first, granted);
	expect(x, "+OK\r\n:0\r\n");
	expect(other, "+OK\r\n+OK\r\n");
}

static void test_client_scripts_add_and_the_client_goes(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	w.defer = true;
	say(x, "EVALSHA " PY_EXTEND " 1 k v 1000 0");
	turns(3);
	hang_up(x);
	complete("k", (struct result){.kind = OP_READ_QUORUM, .outcome = OUT_OK});
	turns(3);
	assert_int_equal(w.n_ops, 1);
}

static void test_client_scripts_add_is_no_plain_line(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	type_line(x, "EVALSHA " PY_EXTEND " 1 k v 1000 0\r\n");
	turns(3);
	expect_start(x, "-ERR this is not answered as a plain line");
	type_line(x, "EVALSHA " PY_EXTEND " 1 k v 1000 1\r\n");
	turns(3);
	assert_int_equal(w.n_ops, 1);
}

/* ---- keys of Redlock ---- */

static void test_client_scripts_redlock_keys_are_idempotent(void **state)
{
	(void)state;
	static const struct {
		const char *prefixes;
		bool dlm, other;
	} cases[] = {{NULL, false, false}, {"", false, false}, {"dlm:", true, false},
		{"x,dlm:,y", true, false}, {"*", true, true}, {"dlm:key-and-more", false, false},
		{"*x", false, false}};
	struct wire *x = dial(0);
	w.defer = true;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char say_it[100];
		w.sh[0].cfg.redlock_idempotent = cases[i].prefixes;
		(void)snprintf(say_it, sizeof say_it, "SET dlm:%zu v NX PX 1000", i);
		say(x, say_it);
		(void)snprintf(say_it, sizeof say_it, "EVALSHA " NODE_LOCK " 1 o%zu v 1000", i);
		say(x, say_it);
		turns(3);
		(void)snprintf(say_it, sizeof say_it, "dlm:%zu", i);
		assert_int_equal(op_on(say_it)->op.idempotent, cases[i].dlm);
		assert_int_equal(op_on(say_it)->op.keeps_ballot, cases[i].dlm);
		(void)snprintf(say_it, sizeof say_it, "o%zu", i);
		assert_int_equal(op_on(say_it)->op.idempotent, cases[i].other);
		assert_int_equal(op_on(say_it)->op.keeps_ballot, cases[i].other);
	}
}

/* Its client goes on after two answers of three. The danger: the third request comes late, and cuts
 * an extension that the client has been told of since. */
static void test_client_scripts_shorten_no_redlock_key(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	w.defer = true;
	w.sh[0].cfg.redlock_idempotent = "*";
	say(x, "EVALSHA " NODE_LOCK " 1 a v 1000");
	say(x, "EVALSHA " PY_REACQUIRE " 1 b v 1000");
	turns(3);
	assert_false(op_on("a")->op.exact);
	assert_false(op_on("b")->op.exact);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

/* To understand a text takes as long as many commands. */
static void test_client_scripts_share_the_thread(void **state)
{
	(void)state;
	static const char *const words[] = {
		"EVAL", "for i=1,4000 do end return redis.call('incr', KEYS[1])", "1", "k"};
	struct bytes argv[4];
	struct wire *x = dial(0);
	for (unsigned i = 0; i < 4; i++)
		argv[i] = bytes_str(words[i]);
	for (unsigned i = 0; i < 10; i++)
		resp_command(&x->in, 4, argv);
	feed(x);
	assert_true(x->link.paused && x->in.len > 0);
	turns(2);
	assert_int_equal(x->in.len, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_client_scripts_results_of_each_library),
		TEST(test_client_scripts_take_is_idempotent_and_lock_is_not),
		TEST(test_client_scripts_leases_end_when_told),
		TEST(test_client_scripts_bad_arguments),
		TEST(test_client_scripts_texts_are_recognised),
		TEST(test_client_scripts_what_is_no_lock_is_refused),
		TEST(test_client_scripts_load_with_seconds_or_many_arguments),
		TEST(test_client_scripts_texts_and_bad_arguments),
		TEST(test_client_scripts_look_at_a_lock),
		TEST(test_client_scripts_tell_values_of_one_hash_apart),
		TEST(test_client_scripts_refused_look_answers_no_other),
		TEST(test_client_scripts_loaded_on_one_thread_run_on_another),
		TEST(test_client_scripts_kept_texts_are_bounded),
		TEST(test_client_scripts_add_asks_first),
		TEST(test_client_scripts_add_to_what_is_not_there),
		TEST(test_client_scripts_hear_no_reply_of_another_connection),
		TEST(test_client_scripts_add_and_the_client_goes),
		TEST(test_client_scripts_add_is_no_plain_line),
		TEST(test_client_scripts_redlock_keys_are_idempotent),
		TEST(test_client_scripts_shorten_no_redlock_key),
		TEST(test_client_scripts_share_the_thread),
	};
	return cmocka_run_group_tests_name("client_scripts", tests, NULL, NULL);
}
