/* Hash map from a 64-bit hash to a 32-bit value, growing segment by segment: extendible hashing
 * (Fagin et al. 1979), so that growth never moves more than one segment. Several entries may have
 * the same hash; they are found in the order in which they came.
 *
 * The directory is indexed by the top bits of the hash. So segments lie in the order of their
 * hashes, and a range of hashes can be walked. Inside a segment an entry takes the first free slot
 * from its home group on. Most searches read that one cache line.
 *
 * The map keeps a byte of each hash, and asks its owner for the rest: values name entries.
 * No malloc: everything lives in the range given at init. Owner: the shard thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/prefetch.h"
#include "engine/memory/map_group.h"

enum {
	MAP_SEGMENT_GROUPS = 20,
	MAP_SEGMENT_SLOTS = MAP_SEGMENT_GROUPS * MAP_GROUP_SLOTS,
};
#define MAP_ENTRIES_MAX (UINT64_C(1) << 32) /* largest max_entries */

/* The hash under which @value was inserted. The map does not ask before that insert has returned.
 */
typedef uint64_t map_hash_fn(const void *owner, uint32_t value);

struct map {
	uint32_t *dir; /* 2^depth segment numbers */
	struct map_group *groups;
	uint8_t *seg_count; /* entries per segment */
	uint8_t *seg_depth;
	uint8_t depth, depth_max;
	uint32_t n_segments, max_segments;
	uint64_t count;
	uint64_t used_bytes; /* touched so far */
	map_hash_fn *hash_of;
	const void *owner;
};

/* Bytes of address space for @max_entries at the worst fill; touched as needed. @parts: the hashes
 * lie in one of so many parts of their range (a shard's do), which takes a deeper directory and
 * more segments. */
size_t map_memory_bytes(uint64_t max_entries, unsigned parts);
/* @mem: zeroed, 64-byte aligned, map_memory_bytes(max_entries, parts) long. */
void map_init(struct map *m, void *mem, uint64_t max_entries, unsigned parts, map_hash_fn *hash_of,
	const void *owner);

/* Hash 0 counts as 1: reports use hashes as cursors, and cursor 0 is the end. */
static inline uint64_t map_nonzero_hash(uint64_t hash)
{
	return hash | (hash == 0);
}

/* Two shifts, since one by 64 - 0 is undefined. */
static inline size_t map_dir_index(const struct map *m, uint64_t hash)
{
	return (size_t)((hash >> 1) >> (63 - m->depth));
}

static inline uint32_t map_segment(const struct map *m, uint64_t hash)
{
	return m->dir[map_dir_index(m, hash)];
}

/* The group of its segment where the search for @hash begins. */
static inline unsigned map_home_index(uint64_t hash)
{
	return (unsigned)((hash & UINT32_MAX) * MAP_SEGMENT_GROUPS >> 32);
}

static inline struct map_group *map_group_at(const struct map *m, uint32_t segment, unsigned index)
{
	return m->groups + (segment * MAP_SEGMENT_GROUPS + index);
}

static inline struct map_group *map_home(const struct map *m, uint64_t hash)
{
	return map_group_at(m, map_segment(m, hash), map_home_index(hash));
}

/* The first group of a segment follows its last one. */
static inline unsigned map_next_index(unsigned index)
{
	return index + 1 == MAP_SEGMENT_GROUPS ? 0 : index + 1;
}

/* Prefetch what a search, an insert or a removal of @hash begins with. */
static inline struct map_group *map_prefetch(const struct map *m, uint64_t hash)
{
	uint32_t segment = map_segment(m, hash);
	struct map_group *home = map_group_at(m, segment, map_home_index(hash));
	prefetch_to_write(home, 1);
	prefetch_to_write(&m->seg_count[segment], 1);
	return home;
}

/* The slot that @hash probably has, without asking the owner. NULL: none in its @home group. */
static inline struct map_slot *map_guess(struct map_group *home, uint64_t hash)
{
	unsigned mask = map_match(&home->head, map_tag(hash));
	return mask == 0 ? NULL : map_first_slot(home, mask);
}

/* First slot with this hash, or NULL; map_next() goes on from a slot found. The pointer is valid
 * until the next insert or removal; its value may be overwritten by one of the same hash. */
struct map_slot *map_find(const struct map *m, uint64_t hash);
struct map_slot *map_next(const struct map *m, uint64_t hash, const struct map_slot *after);
/* The slot of an entry that has to be there. */
struct map_slot *map_slot_of(const struct map *m, uint64_t hash, uint32_t value);

/* Insert a value that is not in the map. 0, or -ENOSPC with no entry changed. */
[[nodiscard]] int map_insert(struct map *m, uint64_t hash, uint32_t value);
/* Aborts if the entry is not there. */
void map_remove(struct map *m, uint64_t hash, uint32_t value);

/* Visit every entry whose hash's top bits put it in the segment(s) at @cursor; returns the next
 * cursor, 0 when done. @cursor holds the top 32 bits of a hash; starting at 0 and following the
 * returned cursors visits every entry that stays put in between at least once, also when segments
 * split meanwhile. One segment a call. @each must not change the map. */
uint64_t map_scan(const struct map *m, uint64_t cursor,
	void (*each)(void *arg, struct map_slot slot), void *arg);

/* For an owner that finds room for each split first. One entry may take seven: the slots of a shard
 * lie apart. A split adds MAP_GROWTH_BYTES and map_doubling_bytes() to used_bytes. */
enum { MAP_GROWTH_BYTES = MAP_SEGMENT_GROUPS * sizeof(struct map_group) + 2 };
size_t map_doubling_bytes(const struct map *m, uint64_t hash);
/* False: the segment of @hash is due to split, and nothing has changed. */
[[nodiscard]] bool map_insert_without_split(struct map *m, uint64_t hash, uint32_t value);
/* Split the segment of @hash in two by the next bit of the hash. False: that is not possible. */
[[nodiscard]] bool map_split(struct map *m, uint64_t hash);

static inline size_t map_directory_bytes(const struct map *m)
{
	return sizeof(uint32_t) << m->depth;
}

/* Aborts on a broken invariant. */
void map_validate(const struct map *m);
