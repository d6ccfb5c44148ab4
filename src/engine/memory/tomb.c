#include "engine/memory/tomb.h"

#include "base/check.h"
#include "base/limits.h"

#include <string.h>

enum { LINE_BYTES = 64 };

static_assert(BALLOT_MAX <= UINT64_MAX >> TOMB_GENERATION_BITS, "a bucket holds any ballot");

static size_t round_up(size_t n)
{
	return (n + LINE_BYTES - 1) / LINE_BYTES * LINE_BYTES;
}

static size_t slot_array_bytes(uint16_t slots)
{
	return round_up(slots * sizeof(uint64_t));
}

size_t tombs_memory_bytes(uint16_t slots, uint32_t per_slot)
{
	return 4 * slot_array_bytes(slots) + round_up(slots * (size_t)per_slot * sizeof(uint64_t));
}

void tombs_init(struct tombs *t, void *mem, uint16_t slots, uint32_t per_slot, uint64_t keep_ns,
	uint64_t now_ns)
{
	CHECK(slots >= 1 && per_slot >= 1 && per_slot <= UINT32_MAX / slots);
	/* Zeroed buckets are of generation 0, which is old. */
	*t = (struct tombs){
		.n_buckets = slots * per_slot,
		.generation = 2,
		.rotate_ns = now_ns,
		.keep_ns = keep_ns,
		.slots = slots,
	};
	uint8_t *p = mem;
	t->floors = (void *)p;
	p += slot_array_bytes(slots);
	t->early_until_ns = (void *)p;
	p += slot_array_bytes(slots);
	for (unsigned g = 0; g < 2; g++) {
		t->gen_max[g] = (void *)p;
		p += slot_array_bytes(slots);
	}
	t->buckets = (void *)p;
}

uint64_t tombs_floor(const struct tombs *t, uint16_t slot)
{
	CHECK(slot < t->slots);
	return t->floors[slot];
}

uint64_t tombs_top(const struct tombs *t, uint16_t slot)
{
	uint64_t top = tombs_floor(t, slot);
	for (unsigned g = 0; g < 2; g++)
		top = t->gen_max[g][slot] > top ? t->gen_max[g][slot] : top;
	return top;
}

/* The older generation sinks into the floors, and the next one begins. */
static void rotate(struct tombs *t, uint64_t now_ns)
{
	t->generation++;
	t->rotate_ns = now_ns;
	unsigned now = t->generation % 2;
	uint64_t *max = t->gen_max[now];
	for (unsigned i = 0; i < t->slots; i++)
		t->floors[i] = max[i] > t->floors[i] ? max[i] : t->floors[i];
	memset(max, 0, t->slots * sizeof *max);
	t->touched[now] = 0;
}

void tombs_tick(struct tombs *t, uint64_t now_ns)
{
	if (now_ns >= t->rotate_ns && now_ns - t->rotate_ns >= t->keep_ns)
		rotate(t, now_ns);
}

void tombs_put(struct tombs *t, uint64_t hash, uint16_t slot, uint64_t n, uint64_t now_ns)
{
	CHECK(slot < t->slots && n <= BALLOT_MAX);
	if (n == 0)
		return;
	/* A generation collects for keep_ns and no longer, however late the owner ticks. */
	tombs_tick(t, now_ns);

	uint64_t *bucket = tombs_bucket(t, hash);
	uint64_t old_n = *bucket >> TOMB_GENERATION_BITS;
	uint64_t generation = t->generation % TOMB_GENERATIONS;
	t->touched[t->generation % 2] += *bucket % TOMB_GENERATIONS != generation;
	n = old_n > n ? old_n : n;
	*bucket = n << TOMB_GENERATION_BITS | generation;
	uint64_t *max = &t->gen_max[t->generation % 2][slot];
	if (n > *max)
		*max = n;
	if (n > t->top)
		t->top = n;
}

bool tombs_forgot_early(const struct tombs *t, uint16_t slot, uint64_t now_ns)
{
	return now_ns < t->early_until_ns[slot];
}

uint64_t tombs_next_ns(const struct tombs *t)
{
	return tombs_count(t) == 0 ? UINT64_MAX : t->rotate_ns + t->keep_ns;
}

uint64_t tombs_count(const struct tombs *t)
{
	return t->touched[0] + t->touched[1];
}

void tombs_raise_floor(struct tombs *t, uint16_t slot, uint64_t n, uint64_t now_ns)
{
	CHECK(slot < t->slots);
	if (n > t->floors[slot])
		t->floors[slot] = n;
	if (n > t->top)
		t->top = n;
	t->early_until_ns[slot] = now_ns + t->keep_ns;
}

void tombs_validate(const struct tombs *t)
{
	uint32_t per_slot = t->n_buckets / t->slots;
	for (uint16_t slot = 0; slot < t->slots; slot++)
		CHECK(tombs_top(t, slot) <= t->top);
	for (uint32_t i = 0; i < t->n_buckets; i++) {
		uint64_t n = t->buckets[i] >> TOMB_GENERATION_BITS;
		CHECK(n <= tombs_top(t, (uint16_t)(i / per_slot)));
	}
}
