/* What remains of freed keys: the highest ballot n that any of them had, in buckets by the hash of
 * the key (protocol.md 2.3; why buckets are as good as keys: 2.12). A bucket belongs to one slot.
 * Time is cut into generations of keep_ns; a bucket that was touched neither in this one nor in the
 * one before says nothing, and the floor of its slot covers what it had. So a tombstone lives
 * between one and two keep_ns, and nothing is ever searched for age.
 *
 * Keys of one bucket share the larger n: conservative, hence safe. A key that lives again leaves
 * its tombstone where it is: n only rises. No malloc. Time: ns, passed in; it may repeat but not
 * go back. Owner: the shard thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* A bucket is n and, in the bits that no ballot uses, the generation that touched it last. An old
 * one that nobody touches looks young again for two generations of 2,048, which costs a quorum read
 * its second round and nothing else. */
enum { TOMB_GENERATION_BITS = 11, TOMB_GENERATIONS = 1 << TOMB_GENERATION_BITS };

struct tombs {
	uint64_t *buckets; /* [slots * per_slot] */
	uint32_t n_buckets;
	uint32_t generation;
	uint64_t top;             /* no bucket and no floor is above it */
	uint64_t rotate_ns;       /* when the current generation was begun */
	uint64_t keep_ns;         /* T_tomb: engine_init() sets it */
	uint64_t *floors;         /* [slots] */
	uint64_t *gen_max[2];     /* [slots] highest n in each generation */
	uint64_t *early_until_ns; /* [slots] something younger than keep_ns may be missing until
				   * then */
	uint64_t touched[2];      /* buckets in each generation */
	uint16_t slots;
};

/* Bytes of address space; touched as needed. */
size_t tombs_memory_bytes(uint16_t slots, uint32_t per_slot);
/* @mem: zeroed, 64-byte aligned, tombs_memory_bytes() long. @per_slot >= 1: buckets. */
void tombs_init(struct tombs *t, void *mem, uint16_t slots, uint32_t per_slot, uint64_t keep_ns,
	uint64_t now_ns);

/* Slots are ranges of hashes, cut by the top half as well (hash_slot()). */
static inline uint64_t *tombs_bucket(const struct tombs *t, uint64_t hash)
{
	return t->buckets + ((hash >> 32) * t->n_buckets >> 32);
}

static inline void tombs_prefetch(const struct tombs *t, uint64_t hash)
{
	__builtin_prefetch(tombs_bucket(t, hash), 1);
}

/* Highest n buried where @hash belongs; 0: none. */
static inline uint64_t tombs_get(const struct tombs *t, uint64_t hash)
{
	uint64_t bucket = *tombs_bucket(t, hash);
	bool young = (t->generation - bucket) % TOMB_GENERATIONS <= 1;
	return young ? bucket >> TOMB_GENERATION_BITS : 0;
}

/* What a key of @slot without tombstone may have had at most. */
uint64_t tombs_floor(const struct tombs *t, uint16_t slot);
/* What a key of @slot may have had at most, with a tombstone or without. Never falls. */
uint64_t tombs_top(const struct tombs *t, uint16_t slot);

/* Raise, never lower, the n under @hash, which is of @slot, and keep it for keep_ns from now. n 0
 * says nothing and is ignored. */
void tombs_put(struct tombs *t, uint64_t hash, uint16_t slot, uint64_t n, uint64_t now_ns);

/* The floor of @slot may stand for something young: a key without tombstone may not be called never
 * seen. */
bool tombs_forgot_early(const struct tombs *t, uint16_t slot, uint64_t now_ns);

/* Fold what is old. */
void tombs_tick(struct tombs *t, uint64_t now_ns);
/* When tombs_tick() has something to do; UINT64_MAX: nothing. */
uint64_t tombs_next_ns(const struct tombs *t);

/* Buckets that say something; one touched in both generations counts twice. */
uint64_t tombs_count(const struct tombs *t);

/* The floor of @slot is not below @n from here on: after a restart, whatever was forgotten was
 * below. That may have been young, so it counts as forgotten early. */
void tombs_raise_floor(struct tombs *t, uint16_t slot, uint64_t n, uint64_t now_ns);

/* Aborts on a broken invariant. */
void tombs_validate(const struct tombs *t);
