/* The arena when the sizes of its blocks change. The danger: each size keeps the most room that it
 * has ever had, and a node with few leases is killed for its memory. */
#include "engine/memory/arena.h"

#include "base/check.h"
#include "base/prng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { BURST_BYTES = 8 << 20, RANGE_BYTES = 16 * BURST_BYTES, BLOCKS_MAX = 1 << 18 };

struct block {
	uint32_t ref, bytes;
};

struct heap {
	struct arena arena;
	struct prng prng;
	uint32_t n;
	struct block blocks[BLOCKS_MAX];
};

static struct heap *heap_new(size_t range_bytes)
{
	struct heap *h = calloc(1, sizeof *h);
	uint8_t *range = aligned_alloc(64, range_bytes);
	CHECK(h != NULL && range != NULL);
	/* The marks of a sweep lie at the end, and may find anything there. */
	memset(range + range_bytes - range_bytes / 64, 0xff, range_bytes / 64);
	arena_init(&h->arena, range, range_bytes);
	prng_seed(&h->prng, 7);
	return h;
}

static void heap_free(struct heap *h)
{
	arena_validate(&h->arena);
	free(h->arena.base);
	free(h);
}

static size_t touched_bytes(const struct heap *h)
{
	return (size_t)h->arena.next * ARENA_UNIT;
}

/* Each unit of a block gets its reference, so that blocks which overlap are found. */
static bool take(struct heap *h, uint32_t bytes)
{
	uint32_t ref = arena_alloc(&h->arena, bytes);
	if (ref == 0)
		return false;
	uint32_t units = (uint32_t)(arena_block_bytes(bytes) / ARENA_UNIT);
	assert_true(h->n < BLOCKS_MAX && (units % 2 != 0 || ref % 2 == 0));
	for (uint32_t i = 0; i < units; i++)
		memcpy(arena_at(&h->arena, ref + i), &ref, sizeof ref);
	h->blocks[h->n++] = (struct block){ref, bytes};
	return true;
}

static void give_one_back(struct heap *h)
{
	struct block *b = &h->blocks[prng_below(&h->prng, h->n)];
	for (uint32_t i = 0; i < arena_block_bytes(b->bytes) / ARENA_UNIT; i++)
		assert_true(memcmp(arena_at(&h->arena, b->ref + i), &b->ref, sizeof b->ref) == 0);
	arena_free(&h->arena, b->ref, b->bytes);
	*b = h->blocks[--h->n];
}

static void fill(struct heap *h, uint32_t bytes)
{
	while (h->arena.used_bytes < BURST_BYTES)
		assert_true(take(h, bytes));
}

/* All but @staying blocks are given back, in any order. */
static void burst(struct heap *h, uint32_t bytes, uint32_t staying)
{
	fill(h, bytes);
	arena_validate(&h->arena);
	while (h->n > staying)
		give_one_back(h);
}

static void test_bursts_of_falling_sizes_share_their_memory(void **state)
{
	(void)state;
	struct heap *h = heap_new(RANGE_BYTES);
	for (uint32_t bytes = 4096; bytes >= 128; bytes = bytes * 3 / 4)
		burst(h, bytes, 20);
	assert_in_range(touched_bytes(h), BURST_BYTES, 2 * BURST_BYTES);
	heap_free(h);
}

static void test_bursts_of_rising_sizes_share_their_memory(void **state)
{
	(void)state;
	struct heap *h = heap_new(RANGE_BYTES);
	for (uint32_t bytes = 128; bytes <= 4096; bytes = bytes * 4 / 3)
		burst(h, bytes, 20);
	assert_in_range(touched_bytes(h), BURST_BYTES, 2 * BURST_BYTES);
	heap_free(h);
}

/* A sweep itself takes new memory while it runs: that must not add up. */
static void test_bursts_of_any_sizes_do_not_add_up(void **state)
{
	(void)state;
	struct heap *h = heap_new(RANGE_BYTES);
	for (unsigned i = 0; i < 128; i++)
		burst(h, 64 + (uint32_t)prng_below(&h->prng, i % 2 == 0 ? 500 : 4096), 20);
	assert_in_range(touched_bytes(h), BURST_BYTES, 5 * BURST_BYTES / 2);
	heap_free(h);
}

static void test_blocks_that_come_and_go_during_sweeps_keep_their_content(void **state)
{
	(void)state;
	struct heap *h = heap_new(RANGE_BYTES);
	unsigned steps_in_sweeps = 0;
	for (uint32_t largest = 256; largest <= ARENA_BLOCK_MAX; largest *= 2) {
		for (unsigned i = 0; h->arena.used_bytes < BURST_BYTES; i++) {
			assert_true(take(h, 1 + (uint32_t)prng_below(&h->prng, largest)));
			if (i % 3 == 0)
				give_one_back(h);
			bool sweeps = h->arena.sweep.marked_units != 0;
			if (sweeps && ++steps_in_sweeps % 256 == 0)
				arena_validate(&h->arena);
		}
		for (uint32_t staying = h->n / 10; h->n > staying;)
			give_one_back(h);
	}
	assert_true(steps_in_sweeps > 1000);
	heap_free(h);
}

/* The thread serves nobody during a call. */
static void test_one_call_does_a_small_part_of_a_sweep(void **state)
{
	(void)state;
	struct heap *h = heap_new(RANGE_BYTES);
	burst(h, 64, 0);
	while (h->arena.sweep.marked_units == 0 && h->arena.used_bytes < BURST_BYTES)
		assert_true(take(h, 128));
	assert_in_range(h->arena.sweep.marked_units, 1, 100);
	heap_free(h);
}

static void test_a_sweep_keeps_no_block_from_a_range_that_is_used_up(void **state)
{
	(void)state;
	struct heap *h = heap_new(BURST_BYTES);
	while (take(h, 64))
		;
	uint32_t blocks = h->n;
	while (h->n > 0)
		give_one_back(h);
	for (unsigned i = 0; i < BURST_BYTES / 4096; i++) {
		assert_false(take(h, 4096));
		assert_true(take(h, 64));
	}
	while (take(h, 64))
		;
	assert_int_equal(h->n, blocks);
	heap_free(h);
}

static void test_one_larger_block_does_not_make_bursts_of_one_size_larger(void **state)
{
	(void)state;
	struct heap *h = heap_new(RANGE_BYTES);
	for (unsigned i = 0; i < 4; i++) {
		burst(h, 480, 0);
		assert_true(take(h, 1000 + 500 * i));
	}
	assert_in_range(touched_bytes(h), BURST_BYTES, BURST_BYTES + BURST_BYTES / 100);
	heap_free(h);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_bursts_of_falling_sizes_share_their_memory),
		cmocka_unit_test(test_bursts_of_rising_sizes_share_their_memory),
		cmocka_unit_test(test_bursts_of_any_sizes_do_not_add_up),
		cmocka_unit_test(test_blocks_that_come_and_go_during_sweeps_keep_their_content),
		cmocka_unit_test(test_one_call_does_a_small_part_of_a_sweep),
		cmocka_unit_test(test_a_sweep_keeps_no_block_from_a_range_that_is_used_up),
		cmocka_unit_test(test_one_larger_block_does_not_make_bursts_of_one_size_larger),
	};
	return cmocka_run_group_tests_name("arena_sweep", tests, NULL, NULL);
}
