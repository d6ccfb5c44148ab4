/* The memory of place/snapshot.c against plain copies. */
#include "place/snapshot.h"

#include "base/prng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

enum { PAGE = 4096, PAGES = 12, BYTES = PAGES * PAGE, STEPS = 40000 };

static uint8_t taken[BYTES], marked[BYTES], expected[BYTES];

/* Each page is written to half as often as the one before: the last ones are protected again. */
static void write_byte(uint8_t *memory, struct prng *rng)
{
	size_t page = (size_t)__builtin_ctzll(prng_next(rng) | 1U << (PAGES - 1));
	size_t at = page * PAGE + prng_below(rng, PAGE);
	memory[at] = expected[at] = (uint8_t)prng_next(rng);
}

static void take_step(uint8_t *memory, struct prng *rng)
{
	uint64_t step = prng_below(rng, 1000);
	if (step < 1) {
		snapshot_clear(memory);
		memset(expected, 0, BYTES);
	} else if (step < 3) {
		snapshot_restore();
		memcpy(expected, taken, BYTES);
	} else if (step < 200) {
		snapshot_mark();
		memcpy(marked, expected, BYTES);
	} else if (step < 600) {
		snapshot_return();
		memcpy(expected, marked, BYTES);
	} else {
		write_byte(memory, rng);
	}
}

/* Danger: a run begins with what another one has left, and the search tries other runs than it
 * says. */
static void no_write_outlives_its_run(void **state)
{
	(void)state;
	struct prng rng;
	prng_seed(&rng, 1);
	uint8_t *neighbour = memset(snapshot_alloc(1), 1, 1);
	uint8_t *memory = snapshot_alloc(BYTES);
	assert_int_equal((uintptr_t)memory % 64, 0);
	for (unsigned i = 0; i < 100; i++)
		write_byte(memory, &rng);
	snapshot_take();
	memcpy(taken, expected, BYTES);
	snapshot_mark();
	memcpy(marked, expected, BYTES);
	for (unsigned i = 0; i < STEPS; i++) {
		take_step(memory, &rng);
		if (memcmp(memory, expected, BYTES) != 0 || *neighbour != 1)
			fail_msg("the memory differs after step %u", i);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(no_write_outlives_its_run)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
