/* One cache line of a map: twelve values, and a byte of each one's hash, its tag. One comparison of
 * all tags tells which values are worth a look. */
#pragma once

#include <stdint.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "base/bytes.h"

enum {
	MAP_GROUP_SLOTS = 12,
	MAP_GROUP_ALL = (1 << MAP_GROUP_SLOTS) - 1,
};

/* Means nothing while its tag is 0. */
struct map_slot {
	uint32_t value;
};

struct map_head {
	alignas(16) uint8_t tags[MAP_GROUP_SLOTS]; /* 0: the slot is empty */
	uint16_t passed;      /* entries that found this group full, and lie in a later one */
	uint16_t passed_bits; /* map_passed_bit() of each one since there was none */
};

struct map_group {
	struct map_head head;
	struct map_slot slots[MAP_GROUP_SLOTS];
};

static_assert(sizeof(struct map_group) == 64, "one cache line");

static inline uint8_t map_tag(uint64_t hash)
{
	uint8_t tag = (uint8_t)hash;
	return (uint8_t)(tag + (tag == 0));
}

static inline unsigned map_passed_bit(uint64_t hash)
{
	return 1U << (hash >> 8) % 16;
}

/* False: no entry of @hash lies behind this group. */
static inline bool map_may_have_passed(const struct map_head *h, uint64_t hash)
{
	return (h->passed_bits & map_passed_bit(hash)) != 0;
}

/* A bit for each byte of @word that is 0. */
static inline unsigned map_zero_bytes(uint64_t word)
{
	const uint64_t low_bits = UINT64_C(0x7f7f7f7f7f7f7f7f);
	uint64_t top_bits = ~(((word & low_bits) + low_bits) | word | low_bits);
	return (unsigned)((top_bits >> 7) * UINT64_C(0x0102040810204080) >> 56);
}

/* map_match() for processors without SSE2. */
static inline unsigned map_match_words(const struct map_head *h, uint8_t tag)
{
	const uint8_t *p = (const uint8_t *)h;
	uint64_t tags = tag * UINT64_C(0x0101010101010101);
	return (map_zero_bytes(get_u64(p) ^ tags) | map_zero_bytes(get_u64(p + 8) ^ tags) << 8) &
	       MAP_GROUP_ALL;
}

/* A bit for each slot that has @tag. */
static inline unsigned map_match(const struct map_head *h, uint8_t tag)
{
#ifdef __SSE2__
	__m128i tags = _mm_set1_epi32((int)(tag * UINT32_C(0x01010101)));
	__m128i equal = _mm_cmpeq_epi8(_mm_load_si128((const __m128i *)h), tags);
	return (unsigned)_mm_movemask_epi8(equal) & MAP_GROUP_ALL;
#else
	return map_match_words(h, tag);
#endif
}

/* A bit for each slot that has an entry. */
static inline unsigned map_taken_slots(const struct map_group *g)
{
	return map_match(&g->head, 0) ^ MAP_GROUP_ALL;
}

/* The first slot of those that @mask, not 0, names. */
static inline struct map_slot *map_first_slot(struct map_group *g, unsigned mask)
{
	return &g->slots[(unsigned)__builtin_ctz(mask)];
}
