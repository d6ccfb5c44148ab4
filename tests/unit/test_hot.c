/* The sketch of hot keys, and what HOT makes of it. */
#include "client_world.h"

#define MS UINT64_C(1000000)

static struct hot hot;

static int hot_setup(void **state)
{
	(void)state;
	memset(&hot, 0, sizeof hot);
	return 0;
}

static void count(uint64_t now_ns, const char *key)
{
	hot_count(&hot, now_ns, hash_bytes(bytes_str(key)), bytes_str(key));
}

/* Operations a second that it has for @key; 0: not among the first ten. */
static double rate_of(uint64_t now_ns, const char *key)
{
	struct ranked top[10];
	unsigned n = hot_top(&hot, now_ns, 10, top);
	for (unsigned i = 0; i < n; i++) {
		const struct hot_key *k = top[i].what;
		if (bytes_eq(bytes_of(k->key, k->key_bytes), bytes_str(key)))
			return (double)top[i].amount / 1000;
	}
	return 0;
}

static void assert_near(double found, double wanted, double by)
{
	if (found < wanted * (1 - by) || found > wanted * (1 + by))
		fail_msg("%.3f instead of %.3f", found, wanted);
}

static void test_hot_few_operations_are_counted_all(void **state)
{
	(void)state;
	uint64_t now = 1000 * MS;
	for (unsigned i = 0; i < 300; i++, now += 100 * MS) {
		count(now, "often");
		if (i % 10 == 0)
			count(now, "seldom");
	}
	assert_near(rate_of(now, "often"), 10, 0.05);
	assert_near(rate_of(now, "seldom"), 1, 0.3);
	assert_true(hot.spread == 0);
}

static void test_hot_what_is_over_is_forgotten(void **state)
{
	(void)state;
	uint64_t now = 1000 * MS;
	for (unsigned i = 0; i < 1000; i++, now += MS)
		count(now, "once");
	assert_near(rate_of(now, "once"), 1000, 0.05);
	double before = rate_of(now, "once");
	for (unsigned i = 0; i < 10; i++, now += 4000 * MS) {
		double rate = rate_of(now + 4000 * MS, "once");
		assert_true(rate < before / 2 || rate == 0);
		before = rate;
	}
	assert_true(rate_of(now + 3600000 * MS, "once") == 0);
	assert_int_equal(hot.n, 0);
}

static void test_hot_one_operation_is_no_rate(void **state)
{
	(void)state;
	uint64_t now = 1000 * MS;
	count(now, "once");
	for (unsigned i = 0; i < 100; i++, now += 100 * MS)
		assert_true(rate_of(now, "once") == 0);
	count(now, "twice");
	count(now + 100 * MS, "twice");
	assert_true(rate_of(now + 200 * MS, "twice") > 0);
}

/* A hundred thousand keys and a million operations a second: two of them stand out. */
static void test_hot_keys_are_found_among_many(void **state)
{
	(void)state;
	uint64_t now = 1000 * MS, calls = 0;
	struct prng prng;
	char key[16];
	prng_seed(&prng, 7);
	for (unsigned i = 0; i < 6000000; i++, now += 1000) {
		uint64_t n = prng_below(&prng, 100);
		uint32_t skip = hot.skip;
		if (n < 10)
			strcpy(key, "hot");
		else if (n < 13)
			strcpy(key, "warm");
		else
			snprintf(key, sizeof key, "%u", (unsigned)prng_below(&prng, 100000));
		count(now, key);
		calls += skip == 0;
	}
	assert_near(rate_of(now, "hot"), 100000, 0.25);
	assert_near(rate_of(now, "warm"), 30000, 0.4);
	struct ranked top[3];
	assert_int_equal(hot_top(&hot, now, 3, top), 3);
	/* The rest has next to nothing that is surely its own. */
	assert_true(top[2].amount < top[1].amount / 5);
	assert_true(calls < 60000);
	assert_int_equal(hot.n, HOT_KEYS);
}

static uint64_t least_count(void)
{
	uint64_t least = UINT64_MAX;
	for (unsigned i = 0; i < HOT_KEYS; i++)
		least = hot.counts[i] < least ? hot.counts[i] : least;
	return least;
}

/* Danger: a new key takes the counter of a busy one, and that is no longer shown. */
static void test_hot_new_key_replaces_a_least_one(void **state)
{
	(void)state;
	uint64_t now = 1000 * MS;
	unsigned replaced = 0;
	struct prng prng;
	char key[16];
	prng_seed(&prng, 7);
	for (unsigned i = 0; i < 20000; i++, now += 10 * MS) {
		struct ranked top[1];
		(void)hot_top(&hot, now, 1, top); /* halves the counts if that is due */
		uint64_t least = hot.n == HOT_KEYS ? least_count() : 0;
		bool is_new = prng_below(&prng, 2) == 0;
		snprintf(key, sizeof key, "%u",
			is_new ? 1000 + i : (unsigned)prng_below(&prng, 200));
		count(now, key);
		for (unsigned k = 0; is_new && k < hot.n; k++) {
			if (!bytes_eq(bytes_of(hot.keys[k].key, hot.keys[k].key_bytes),
				    bytes_str(key)))
				continue;
			assert_int_equal(hot.keys[k].error, least);
			replaced += least > 0;
		}
	}
	assert_true(replaced > 5000);
}

static void test_hot_ranks(void **state)
{
	(void)state;
	static const unsigned amounts[] = {5, 1, 9, 5, 7, 0, 9};
	struct ranked v[4];
	unsigned n = 0;
	for (unsigned i = 0; i < 7; i++)
		n = rank_put(v, n, 4, amounts[i], &amounts[i]);
	assert_int_equal(n, 4);
	assert_ptr_equal(v[0].what, &amounts[2]);
	assert_ptr_equal(v[1].what, &amounts[6]);
	assert_ptr_equal(v[2].what, &amounts[4]);
	assert_ptr_equal(v[3].what, &amounts[0]);
	assert_int_equal(rank_put(v, 0, 0, 1, v), 0);
}

static void test_hot_command(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *here = key_of(0, "k"), *there = key_of(1, "k");
	for (unsigned i = 0; i < 30; i++) {
		say(x, with("READ $", there));
		turns(3);
		if (i % 3 == 0)
			say(x, with("READ $", here));
		say(x, "LAG");
		turns(3);
	}
	forget(x);
	pass_ms(1000);
	say(x, "HELLO 3");
	forget(x);
	say(x, "HOT COUNT 3");
	turns(2);
	struct resp_value v[64];
	size_t n, used;
	const struct buf *out = &x->link.out;
	assert_int_equal(resp_reply_parse(out->data, out->len, v, 64, &n, &used), RESP_OK);
	/* keys [{key, per-second} {..}] lines [{key, waiters} ...] */
	assert_int_equal(v[0].num, 2);
	assert_int_equal(v[2].num, 2);
	assert_true(bytes_eq(v[5].str, bytes_str(there)));
	assert_true(bytes_eq(v[10].str, bytes_str(here)));
	assert_near(v[7].dbl, 30, 0.05);
	assert_near(v[12].dbl, 10, 0.05);
	forget(x);
	say(x, "HELLO 2");
	forget(x);
	say(x, "hot count 3");
	turns(2);
	expect_has(x, "$5\r\nlines\r\n*3\r\n*4\r\n$3\r\nkey\r\n$1\r\na\r\n$7\r\nwaiters\r\n:9\r\n"
		      "*4\r\n$3\r\nkey\r\n$1\r\nc\r\n$7\r\nwaiters\r\n:5\r\n"
		      "*4\r\n$3\r\nkey\r\n$1\r\nb\r\n$7\r\nwaiters\r\n:2\r\n");
}

static void test_hot_arguments(void **state)
{
	(void)state;
	static const char *const cases[][2] = {
		{"HOT COUNT", "-ERR syntax error\r\n"},
		{"HOT TOP 3", "-ERR syntax error\r\n"},
		{"HOT COUNT 0", "-ERR syntax error\r\n"},
		{"HOT COUNT x", "-ERR value is not an integer"},
		{"HOT COUNT 3 4", "-ERR wrong number of arguments for 'hot' command\r\n"},
		{"HOT COUNT 9223372036854775807",
			"*4\r\n$4\r\nkeys\r\n*0\r\n$5\r\nlines\r\n*4\r\n"},
	};
	struct wire *x = dial(0);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		say(x, cases[i][0]);
		turns(2);
		expect_start(x, cases[i][1]);
	}
}

#define WORLD(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_hot_few_operations_are_counted_all, hot_setup),
		cmocka_unit_test_setup(test_hot_what_is_over_is_forgotten, hot_setup),
		cmocka_unit_test_setup(test_hot_one_operation_is_no_rate, hot_setup),
		cmocka_unit_test_setup(test_hot_keys_are_found_among_many, hot_setup),
		cmocka_unit_test_setup(test_hot_new_key_replaces_a_least_one, hot_setup),
		cmocka_unit_test(test_hot_ranks),
		WORLD(test_hot_command),
		WORLD(test_hot_arguments),
	};
	return cmocka_run_group_tests_name("hot", tests, NULL, NULL);
}
