#include "engine/memory/tomb.h"

#include "base/check.h"
#include "base/limits.h"
#include "base/prng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

[[noreturn]] void check_fail(const char *condition, const char *file, int line)
{
	mock_assert(0, condition, file, line);
	abort();
}

enum { KEEP = 1000, SLOTS = 16, SLOT = 2, MANY = 4096 };

/* Hash @i of a slot: many of one slot, each in a bucket of its own where there are MANY. */
static uint64_t in_slot(uint16_t slot, uint64_t i)
{
	return ((uint64_t)slot * MANY + i) << 32 << 16;
}

static void *tombs_new(struct tombs *t, uint32_t per_slot, uint64_t now_ns)
{
	size_t bytes = (tombs_memory_bytes(SLOTS, per_slot) + 63) / 64 * 64;
	void *mem = aligned_alloc(64, bytes);
	assert_non_null(mem);
	memset(mem, 0, bytes);
	tombs_init(t, mem, SLOTS, per_slot, KEEP, now_ns);
	return mem;
}

static void test_tomb_lives_one_to_two_keeps(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, MANY, 5000);
	uint64_t hash = in_slot(3, 7);
	assert_int_equal(tombs_get(&t, hash), 0);
	assert_int_equal(tombs_next_ns(&t), UINT64_MAX);
	tombs_put(&t, hash, 3, 40, 5999);
	assert_int_equal(tombs_get(&t, hash), 40);
	assert_int_equal(tombs_next_ns(&t), 6000);
	tombs_tick(&t, 5999);
	assert_int_equal(t.rotate_ns, 5000);
	tombs_tick(&t, 6000);
	assert_int_equal(tombs_get(&t, hash), 40);
	assert_int_equal(tombs_next_ns(&t), 7000);
	tombs_tick(&t, 6999); /* just 1000 old */
	assert_int_equal(tombs_get(&t, hash), 40);
	assert_int_equal(tombs_floor(&t, 3), 0);
	tombs_tick(&t, 7000);
	assert_int_equal(tombs_get(&t, hash), 0);
	assert_int_equal(tombs_floor(&t, 3), 40);
	assert_int_equal(tombs_floor(&t, 2), 0);
	assert_int_equal(tombs_count(&t), 0);
	assert_int_equal(tombs_next_ns(&t), UINT64_MAX);
	assert_false(tombs_forgot_early(&t, SLOT, 7000));
	tombs_validate(&t);
	free(mem);
}

static void test_tomb_is_raised_never_lowered(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, MANY, 0);
	uint64_t hash = in_slot(1, 7);
	tombs_put(&t, hash, 1, 40, 1);
	tombs_put(&t, hash, 1, 30, 2);
	assert_int_equal(tombs_get(&t, hash), 40);
	tombs_put(&t, hash, 1, 50, 3);
	assert_int_equal(tombs_get(&t, hash), 50);
	tombs_put(&t, in_slot(1, 8), 1, 0, 3);
	assert_int_equal(tombs_count(&t), 1);
	/* The older one's larger value moves on and so does its floor. */
	tombs_tick(&t, 1000);
	tombs_put(&t, hash, 1, 20, 1500);
	assert_int_equal(tombs_count(&t), 2);
	tombs_tick(&t, 2000);
	assert_int_equal(tombs_get(&t, hash), 50);
	assert_int_equal(tombs_floor(&t, 1), 50);
	tombs_put(&t, in_slot(1, 9), 1, 5, 2500);
	tombs_tick(&t, 3000);
	assert_int_equal(tombs_get(&t, hash), 0);
	tombs_tick(&t, 4000);
	assert_int_equal(tombs_floor(&t, 1), 50);
	tombs_validate(&t);
	free(mem);
}

/* A put long after the last tick must not end up in a generation about to be folded. */
static void test_tomb_put_after_a_pause_lives_a_keep(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, MANY, 0);
	tombs_put(&t, in_slot(0, 1), 0, 10, 999);
	tombs_put(&t, in_slot(0, 2), 0, 20, 1999);
	assert_int_equal(tombs_get(&t, in_slot(0, 1)), 10);
	tombs_put(&t, in_slot(0, 3), 0, 30, 50000);
	tombs_tick(&t, 50999);
	assert_int_equal(tombs_get(&t, in_slot(0, 3)), 30);
	assert_int_equal(tombs_get(&t, in_slot(0, 1)), 0);
	tombs_tick(&t, 51000);
	assert_int_equal(tombs_get(&t, in_slot(0, 3)), 30);
	assert_int_equal(tombs_floor(&t, 0), 20);
	free(mem);
}

/* Keys of one bucket share the highest n. Those of other slots have none of it, and the floor that
 * it sinks into is that of every key of the bucket. */
static void test_tomb_buckets_are_shared_within_a_slot(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, 1, 0);
	for (uint64_t i = 1; i < MANY; i += 5) {
		tombs_put(&t, in_slot(2, i), 2, 100 + i, 5);
		assert_int_equal(tombs_get(&t, in_slot(2, MANY - 1)), 100 + i);
	}
	tombs_put(&t, in_slot(2, 0), 2, 7, 6);
	assert_int_equal(tombs_get(&t, in_slot(2, 0)), 100 + MANY - 5);
	assert_int_equal(tombs_count(&t), 1);
	assert_int_equal(tombs_get(&t, in_slot(1, MANY - 1)), 0);
	assert_int_equal(tombs_get(&t, in_slot(3, 0)), 0);
	tombs_validate(&t);
	tombs_tick(&t, 1000);
	tombs_tick(&t, 2000);
	assert_int_equal(tombs_get(&t, in_slot(2, 3)), 0);
	assert_int_equal(tombs_floor(&t, 2), 100 + MANY - 5);
	free(mem);
}

/* The number of the generation comes round: what it says then is old, but true. */
static void test_tomb_generations_come_round(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, MANY, 0);
	uint64_t hash = in_slot(4, 1), now = 0;
	tombs_put(&t, hash, 4, 40, now);
	for (unsigned i = 0; i < TOMB_GENERATIONS; i++)
		tombs_tick(&t, now += KEEP);
	assert_int_equal(tombs_get(&t, hash), 40);
	assert_int_equal(tombs_floor(&t, 4), 40);
	tombs_put(&t, hash, 4, 90, now);
	assert_int_equal(tombs_top(&t, 4), 90);
	for (unsigned i = 0; i < 2; i++)
		tombs_tick(&t, now += KEEP);
	assert_int_equal(tombs_get(&t, hash), 0);
	assert_int_equal(tombs_floor(&t, 4), 90);
	free(mem);
}

static void test_tomb_floors_are_raised_for_a_restart(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, 10, 0);
	tombs_put(&t, in_slot(0, 1), 0, 500, 0);
	tombs_tick(&t, 1000);
	tombs_tick(&t, 2000);
	for (uint16_t slot = 0; slot < SLOTS; slot++)
		tombs_raise_floor(&t, slot, 300, 2000);
	assert_int_equal(tombs_floor(&t, 0), 500);
	assert_int_equal(tombs_floor(&t, SLOTS - 1), 300);
	tombs_raise_floor(&t, 1, 200, 2000);
	assert_int_equal(tombs_floor(&t, 1), 300);
	free(mem);
}

/* What it stands for may be young: until it would be old, no key is called never seen. */
static void test_tomb_a_floor_of_a_restart_is_no_forgetting(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, 10, 0);
	tombs_raise_floor(&t, 3, 300, 50);
	assert_int_equal(tombs_floor(&t, 3), 300);
	assert_true(tombs_forgot_early(&t, 3, 50));
	assert_true(tombs_forgot_early(&t, 3, 50 + KEEP - 1));
	assert_false(tombs_forgot_early(&t, 3, 50 + KEEP));
	assert_false(tombs_forgot_early(&t, 4, 50));
	free(mem);
}

static void test_tomb_top_covers_graves_and_floor(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, 10, 0);
	assert_int_equal(tombs_top(&t, 3), 0);
	tombs_put(&t, in_slot(3, 1), 3, 40, 0);
	assert_int_equal(tombs_top(&t, 3), 40);
	tombs_put(&t, in_slot(3, 2), 3, 30, 1000); /* the next generation */
	assert_int_equal(tombs_top(&t, 3), 40);
	tombs_tick(&t, 2000);
	assert_int_equal(tombs_floor(&t, 3), 40);
	assert_int_equal(tombs_top(&t, 3), 40);
	assert_int_equal(t.top, 40); /* above it a master looks at no tombstone */
	tombs_raise_floor(&t, 3, 90, 2000);
	assert_int_equal(t.top, 90);
	assert_int_equal(tombs_top(&t, 3), 90);
	assert_int_equal(tombs_top(&t, 4), 0);
	free(mem);
}

static void test_tomb_refuses_misuse(void **state)
{
	(void)state;
	struct tombs t;
	void *mem = tombs_new(&t, 10, 0);
	expect_assert_failure(tombs_put(&t, 1, SLOTS, 1, 0));
	expect_assert_failure(tombs_floor(&t, SLOTS));
	expect_assert_failure(tombs_put(&t, 1, 0, BALLOT_MAX + 1, 0));
	expect_assert_failure(tombs_init(&t, mem, SLOTS, 0, KEEP, 0));
	expect_assert_failure(tombs_init(&t, mem, 0, 1, KEEP, 0));
	free(mem);
}

enum { KEYS = 500 };

struct grave {
	uint64_t n, at_ns;
};

static uint64_t hash_of(uint64_t key)
{
	return in_slot((uint16_t)(key % SLOTS), key * 97 % MANY);
}

/* Against what was really put: a tombstone younger than keep_ns is there; what is said of a key is
 * never below what it had, by tombstone or by floor, never above what its slot had, and never
 * falls. */
static void run_model(uint64_t seed, uint32_t per_slot)
{
	struct tombs t;
	void *mem = tombs_new(&t, per_slot, 0);
	static struct grave graves[KEYS];
	memset(graves, 0, sizeof graves);
	uint64_t said[KEYS] = {}, largest[SLOTS] = {};
	struct prng r;
	prng_seed(&r, seed);
	uint64_t now = 0;
	for (unsigned step = 0; step < 20000; step++) {
		now += prng_below(&r, 30) == 0 ? prng_below(&r, 200) : 0;
		uint64_t key = prng_below(&r, KEYS), hash = hash_of(key);
		uint16_t slot = (uint16_t)(key % SLOTS);
		struct grave *g = &graves[key];
		uint64_t n = 1 + now + prng_below(&r, 100);
		tombs_prefetch(&t, hash);
		tombs_put(&t, hash, slot, n, now);
		g->n = n > g->n ? n : g->n;
		g->at_ns = now;
		largest[slot] = g->n > largest[slot] ? g->n : largest[slot];
		assert_true(tombs_get(&t, hash) >= n);
		if (prng_below(&r, 4) == 0)
			tombs_tick(&t, now);
		if (step % 50 != 0)
			continue;
		tombs_validate(&t);
		tombs_tick(&t, now);
		assert_true(tombs_next_ns(&t) > now);
		for (uint64_t k = 0; k < KEYS; k++) {
			uint64_t got = tombs_get(&t, hash_of(k)),
				 floor = tombs_floor(&t, k % SLOTS);
			uint64_t says = got > floor ? got : floor;
			assert_true(says >= graves[k].n && says >= said[k]);
			assert_true(says <= largest[k % SLOTS]);
			said[k] = says;
			if (graves[k].n != 0 && now - graves[k].at_ns < KEEP)
				assert_true(got >= graves[k].n);
		}
	}
	assert_true(tombs_floor(&t, 0) > 0);
	free(mem);
}

static void test_tomb_agrees_with_a_list(void **state)
{
	(void)state;
	run_model(1, MANY);
	run_model(2, 2);
	run_model(3, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_tomb_lives_one_to_two_keeps),
		cmocka_unit_test(test_tomb_is_raised_never_lowered),
		cmocka_unit_test(test_tomb_put_after_a_pause_lives_a_keep),
		cmocka_unit_test(test_tomb_buckets_are_shared_within_a_slot),
		cmocka_unit_test(test_tomb_generations_come_round),
		cmocka_unit_test(test_tomb_floors_are_raised_for_a_restart),
		cmocka_unit_test(test_tomb_a_floor_of_a_restart_is_no_forgetting),
		cmocka_unit_test(test_tomb_top_covers_graves_and_floor),
		cmocka_unit_test(test_tomb_refuses_misuse),
		cmocka_unit_test(test_tomb_agrees_with_a_list),
	};
	return cmocka_run_group_tests_name("tomb", tests, NULL, NULL);
}
