/* What a map knows of 16 neighbouring slots without reading them: a byte of each entry's hash, its
 * tag. One comparison of all tags tells which slots are worth a look. */
#pragma once

#include <stdint.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "base/bytes.h"

enum {
	MAP_GROUP_SLOTS = 16,
	MAP_GROUP_TAGS = MAP_GROUP_SLOTS - 1, /* the last slot stays empty */
	MAP_GROUP_ALL = (1 << MAP_GROUP_TAGS) - 1,
};

struct map_group {
	_Alignas(MAP_GROUP_SLOTS) uint8_t tags[MAP_GROUP_TAGS]; /* 0: the slot is empty */
	uint8_t passed; /* entries that found this group full, and lie in a later one */
};

static inline uint8_t map_tag(uint64_t hash)
{
	uint8_t tag = (uint8_t)(hash >> 8);
	return (uint8_t)(tag + (tag == 0));
}

/* A bit for each byte of @word that is 0. */
static inline unsigned map_zero_bytes(uint64_t word)
{
	const uint64_t low_bits = UINT64_C(0x7f7f7f7f7f7f7f7f);
	uint64_t top_bits = ~(((word & low_bits) + low_bits) | word | low_bits);
	return (unsigned)((top_bits >> 7) * UINT64_C(0x0102040810204080) >> 56);
}

/* map_group_match() for processors without SSE2. */
static inline unsigned map_group_match_words(const struct map_group *g, uint8_t tag)
{
	const uint8_t *p = (const uint8_t *)g;
	uint64_t tags = tag * UINT64_C(0x0101010101010101);
	return (map_zero_bytes(get_u64(p) ^ tags) | map_zero_bytes(get_u64(p + 8) ^ tags) << 8) &
	       MAP_GROUP_ALL;
}

/* A bit for each slot that has @tag. */
static inline unsigned map_group_match(const struct map_group *g, uint8_t tag)
{
#ifdef __SSE2__
	__m128i tags = _mm_set1_epi32((int)(tag * UINT32_C(0x01010101)));
	__m128i equal = _mm_cmpeq_epi8(_mm_load_si128((const __m128i *)g), tags);
	return (unsigned)_mm_movemask_epi8(equal) & MAP_GROUP_ALL;
#else
	return map_group_match_words(g, tag);
#endif
}
