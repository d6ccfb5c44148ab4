/* A fingerprint of all that decides how a run goes on. Two runs with the same one have the same
 * future. What nothing reads again is left out: counters, freed memory, times that are over. */
#pragma once

#include "place.h"

struct fingerprint {
	uint64_t high, low;
};

/* Between two events. @salt sets apart what may not be compared. */
struct fingerprint fingerprint_take(struct world *w, uint64_t salt);

/* ---- between the files that make it ---- */

/* The bytes that are hashed. */
struct print {
	size_t len;
	uint8_t bytes[1 << 20];
};

/* Inlined, for most lengths are constants. */
[[gnu::always_inline]] static inline void print_bytes(struct print *p, const void *from, size_t len)
{
	CHECK(len <= sizeof p->bytes - p->len);
	if (len != 0)
		memcpy(p->bytes + p->len, from, len);
	p->len += len;
}

static inline void print_word(struct print *p, uint64_t word)
{
	print_bytes(p, &word, sizeof word);
}

static inline void print_text(struct print *p, struct bytes text)
{
	print_word(p, text.len);
	print_bytes(p, text.p, text.len);
}

#define PRINT(p, object) print_bytes(p, &(object), sizeof(object))
/* The fields of *s from @first to @last, so that a new one between them is not forgotten. */
#define PRINT_FIELDS(p, s, first, last)                                                            \
	print_bytes(p, (const char *)(s) + offsetof(typeof(*(s)), first),                          \
		offsetof(typeof(*(s)), last) + sizeof((s)->last) - offsetof(typeof(*(s)), first))

/* fingerprint_engine.c. @now: the node's clocks at this moment. */
void print_engine(struct print *p, const struct engine *e, const struct engine_time *now);
/* The number of a question about a slot, counted back from the last one that @asker has put. */
uint64_t print_question(const struct engine *asker, uint64_t req);
