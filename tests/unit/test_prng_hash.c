#include "base/prng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/hash.h"

static void test_prng_repeats_from_its_seed(void **state)
{
	(void)state;
	struct prng a;
	struct prng b;
	struct prng c;
	prng_seed(&a, 42);
	prng_seed(&b, 42);
	prng_seed(&c, 43);
	unsigned same = 0;
	for (int i = 0; i < 1000; i++) {
		uint64_t v = prng_next(&a);
		assert_int_equal(v, prng_next(&b));
		same += v == prng_next(&c);
	}
	assert_int_equal(same, 0);
}

/* Computed apart from this code, from the authors' published reference of splitmix64 (first state
 * word for seed 0) and of xoshiro256**: a seed must give the same run on every build for ever. */
static void test_prng_is_xoshiro256starstar(void **state)
{
	(void)state;
	struct prng r;
	prng_seed(&r, 0);
	assert_int_equal(r.s[0], UINT64_C(0xe220a8397b1dcdaf));
	r = (struct prng){.s = {1, 2, 3, 4}};
	assert_int_equal(prng_next(&r), 11520);
	assert_int_equal(prng_next(&r), 0);
	assert_int_equal(prng_next(&r), 1509978240);
	assert_int_equal(prng_next(&r), UINT64_C(1215971899390074240));
}

static void test_prng_below_stays_below_and_reaches_all(void **state)
{
	(void)state;
	struct prng r;
	prng_seed(&r, 7);
	unsigned seen[10] = {};
	for (int i = 0; i < 10000; i++) {
		uint64_t v = prng_below(&r, 10);
		assert_true(v < 10);
		seen[v]++;
	}
	for (int i = 0; i < 10; i++)
		assert_in_range(seen[i], 800, 1200);
	assert_int_equal(prng_below(&r, 0), 0);
	assert_int_equal(prng_below(&r, 1), 0);
}

static void test_hash_is_xxh3(void **state)
{
	(void)state;
	/* Slots of the keys of a cluster follow from it: published value of XXH3_64bits("", 0). */
	assert_int_equal(hash_bytes(bytes_str("")), UINT64_C(0x2d06800538d394c2));
	assert_int_equal(hash_bytes(bytes_of(NULL, 0)), UINT64_C(0x2d06800538d394c2));
}

/* The example of frontend/commands.md: clients map keys to threads by it. */
static void test_hash_slot_is_as_clients_know_it(void **state)
{
	assert_int_equal(hash_slot(hash_bytes(bytes_str("foo")), 64), 42);
	assert_int_equal(hash_slot(UINT64_MAX, 4096), 4095);
}

static void test_hash_depends_on_every_byte(void **state)
{
	(void)state;
	uint8_t key[300] = {};
	uint64_t before = hash_bytes(bytes_of(key, sizeof key));
	for (size_t i = 0; i < sizeof key; i++) {
		key[i] = 1;
		assert_int_not_equal(hash_bytes(bytes_of(key, sizeof key)), before);
		key[i] = 0;
	}
	assert_int_not_equal(hash_bytes(bytes_of(key, 299)), before);
	assert_int_equal(hash_bytes(bytes_of(key, sizeof key)), before);
}

static void test_hash_mix_tells_its_arguments_apart(void **state)
{
	(void)state;
	assert_int_equal(hash_mix(1, 2), hash_mix(1, 2));
	assert_int_not_equal(hash_mix(1, 2), hash_mix(2, 1));
	assert_int_not_equal(hash_mix(1, 2), hash_mix(1, 3));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_prng_repeats_from_its_seed),
		cmocka_unit_test(test_prng_is_xoshiro256starstar),
		cmocka_unit_test(test_prng_below_stays_below_and_reaches_all),
		cmocka_unit_test(test_hash_is_xxh3),
		cmocka_unit_test(test_hash_slot_is_as_clients_know_it),
		cmocka_unit_test(test_hash_depends_on_every_byte),
		cmocka_unit_test(test_hash_mix_tells_its_arguments_apart),
	};
	return cmocka_run_group_tests_name("prng_hash", tests, NULL, NULL);
}
