/* Which keys of a shard are asked about most: counters for a few of them, fed with a sample of the
 * operations, the thinner the more there are.
 *
 * Owner  the shard thread.
 * Bounds HOT_KEYS counters; some hundred samples a second, whatever the load.
 * Source Space-Saving: Metwally, Agrawal, El Abbadi, Efficient Computation of Frequent and Top-k
 *        Elements in Data Streams, 2005. A key with more than 1/HOT_KEYS of all operations has a
 *        counter, and each knows how much of it may belong to keys that had it before. */
#pragma once

#include "base/bytes.h"
#include "base/limits.h"
#include "base/prng.h"
#include "base/rank.h"

enum { HOT_KEYS = 128 };

struct hot_key {
	uint64_t error; /* of its count, at most, of other keys */
	uint16_t key_bytes;
	uint8_t key[KEY_MAX_BYTES];
};

/* All zero: nothing has been counted. */
struct hot {
	uint32_t skip;   /* operations until the next sample */
	uint32_t spread; /* one in 1 << spread is looked at, on average */
	uint32_t samples;
	uint32_t n;
	uint32_t unseen; /* so many counts, the first ones, may still equal least_count */
	uint64_t least_count;
	uint64_t aged_ns; /* when the counts were halved last */
	uint64_t span_ns; /* how long they had been growing then, halved as they are */
	struct prng prng;
	/* Of keys[], side by side: they are searched. */
	uint8_t tags[HOT_KEYS];    /* a byte of the hash */
	uint64_t counts[HOT_KEYS]; /* halved again and again: the present weighs more */
	struct hot_key keys[HOT_KEYS];
};

void hot_sample(struct hot *h, uint64_t now_ns, uint64_t hash, struct bytes key);

/* An operation on @key begins. */
static inline void hot_count(struct hot *h, uint64_t now_ns, uint64_t hash, struct bytes key)
{
	if (h->skip-- == 0)
		hot_sample(h, now_ns, hash, key);
}

/* The keys with the most operations, at most @max: thousandths of an operation a second that are
 * surely theirs (but for the chance of the sample), and as what a struct hot_key. */
unsigned hot_top(struct hot *h, uint64_t now_ns, unsigned max, struct ranked *ret);
