/* Which branches the engines have taken: once, twice, more often, or very often. */
#include "breed.h"

enum { EDGES = 1 << 15, COUNT_MAX = 16 };

static uint8_t counts[EDGES], seen[EDGES];
static uintptr_t last_block;

/* -fsanitize-coverage=trace-pc calls it in each block. The offset is the same in each process. */
void coverage_note(void) __asm__("__sanitizer_cov_trace_pc");
void coverage_note(void)
{
	uintptr_t block = (uintptr_t)__builtin_return_address(0) - (uintptr_t)coverage_note;
	uint8_t *count = &counts[(block ^ last_block) % EDGES];
	*count += *count < COUNT_MAX;
	last_block = block * 31 >> 3;
}

void coverage_discard(void)
{
	memset(counts, 0, sizeof counts);
}

bool coverage_has_grown(void)
{
	uint8_t news = 0;
	for (unsigned i = 0; i < EDGES; i++) {
		uint8_t n = counts[i], often = n < COUNT_MAX ? 4 : 8, bit = n < 3 ? n : often;
		news |= (uint8_t)(bit & ~seen[i]);
		seen[i] |= bit;
	}
	coverage_discard();
	return news != 0;
}
