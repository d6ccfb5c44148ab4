#include "shard/state/hot.h"

#include <string.h>

#include "engine/engine.h"

enum {
	PERIOD_NS = 2 * 1000 * 1000 * 1000, /* between two halvings */
	SAMPLES_MAX = 1024,                 /* in one: above it, half as many are taken */
	SPREAD_MAX = 20,
	/* A single operation counts for this much, so that it outlives some halvings. */
	WEIGHT = 256,
};

static void halve(struct hot *h, unsigned times)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < h->n; i++) {
		if (h->counts[i] >> times == 0)
			continue;
		if (kept != i) {
			h->keys[kept] = h->keys[i];
			h->tags[kept] = h->tags[i];
		}
		h->counts[kept] = h->counts[i] >> times;
		h->keys[kept++].error >>= times;
	}
	h->n = kept;
	h->unseen = 0;
}

static void age(struct hot *h, uint64_t now_ns)
{
	if (h->aged_ns == 0) {
		h->aged_ns = now_ns;
		prng_seed(&h->prng, now_ns);
	}
	uint64_t periods = (now_ns - h->aged_ns) / PERIOD_NS;
	if (periods == 0)
		return;
	unsigned times = periods < 63 ? (unsigned)periods : 63;
	halve(h, times);
	for (unsigned i = 0; i < times; i++)
		h->span_ns = (h->span_ns + PERIOD_NS) / 2;
	h->aged_ns += periods * PERIOD_NS;
	if (h->samples < SAMPLES_MAX / 4 && h->spread > 0)
		h->spread--;
	h->samples = 0;
}

/* Counts only grow between two halvings. So one that equals the last least count is a least one,
 * and where keys are used once, many do. */
static uint32_t least(struct hot *h)
{
	while (h->unseen > 0)
		if (h->counts[--h->unseen] == h->least_count)
			return h->unseen;
	h->least_count = UINT64_MAX;
	for (uint32_t i = 0; i < HOT_KEYS; i++) {
		if (h->counts[i] <= h->least_count) {
			h->least_count = h->counts[i];
			h->unseen = i;
		}
	}
	return h->unseen;
}

static uint64_t *counter_of(struct hot *h, uint64_t hash, struct bytes key)
{
	const uint8_t tag = (uint8_t)hash, *end = h->tags + h->n;
	for (const uint8_t *p = h->tags; (p = memchr(p, tag, (size_t)(end - p))) != NULL; p++) {
		size_t i = (size_t)(p - h->tags);
		if (bytes_eq(bytes_of(h->keys[i].key, h->keys[i].key_bytes), key))
			return &h->counts[i];
	}
	uint32_t at = h->n;
	if (h->n == HOT_KEYS)
		at = least(h);
	else
		h->counts[h->n++] = 0;
	struct hot_key *k = &h->keys[at];
	h->tags[at] = tag;
	k->error = h->counts[at];
	k->key_bytes = (uint16_t)key.len;
	memcpy(k->key, key.p, key.len);
	return &h->counts[at];
}

void hot_sample(struct hot *h, uint64_t now_ns, uint64_t hash, struct bytes key)
{
	uint64_t weight = (uint64_t)WEIGHT << h->spread; /* it stands for those before it, too */
	age(h, now_ns);
	if (++h->samples > SAMPLES_MAX && h->spread < SPREAD_MAX) {
		h->spread++;
		h->samples = 0;
	}
	/* By chance: what comes in a rhythm would be seen always, or never. */
	h->skip = (uint32_t)prng_below(&h->prng, (UINT64_C(2) << h->spread) - 1);
	bool probe = key.len >= PROBE_PREFIX_BYTES &&
		     memcmp(key.p, PROBE_PREFIX, PROBE_PREFIX_BYTES) == 0;
	if (!probe && key.len > 0)
		*counter_of(h, hash, key) += weight;
}

unsigned hot_top(struct hot *h, uint64_t now_ns, unsigned max, struct ranked *ret)
{
	unsigned n = 0;
	age(h, now_ns);
	uint64_t span_ms = (h->span_ns + now_ns - h->aged_ns) / 1000000 + 1;
	for (uint32_t i = 0; i < h->n; i++) {
		const struct hot_key *k = &h->keys[i];
		uint64_t own = h->counts[i] - k->error;
		uint64_t rate = own * 1000 / WEIGHT * 1000 / span_ms;
		/* A single operation has no rate. */
		if (own > WEIGHT && rate > 0)
			n = rank_put(ret, n, max, rate, k);
	}
	return n;
}
