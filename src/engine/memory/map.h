/* Hash map from a 64-bit hash to a 64-bit value, growing segment by segment: extendible hashing
 * (Fagin et al. 1979) over segments of 4 KiB, so that growth never moves more than one segment.
 * Several entries may have the same hash; they are found in the order in which they came.
 *
 * The directory is indexed by the top bits of the hash. So segments lie in the order of their
 * hashes, and a range of hashes can be walked. Inside a segment an entry takes the first free slot
 * from its home group on. The tags of all groups lie apart, in a sixteenth of the memory: they stay
 * in the caches longer, and they mostly suffice to miss a key.
 * Stored hash 0 is mapped to 1 inside. No malloc: everything lives in the range given at init.
 * Owner: the shard thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/prefetch.h"
#include "engine/memory/map_group.h"

/* Means nothing while its tag is 0. */
struct map_slot {
	uint64_t hash;
	uint64_t value;
};

enum {
	MAP_SEGMENT_SLOTS = 256,
	MAP_SEGMENT_GROUPS = MAP_SEGMENT_SLOTS / MAP_GROUP_SLOTS,
	MAP_SEGMENT_ENTRIES = MAP_SEGMENT_GROUPS * MAP_GROUP_TAGS,
};
#define MAP_ENTRIES_MAX (UINT64_C(1) << 32) /* largest max_entries */

struct map {
	uint32_t *dir; /* 2^depth segment numbers */
	struct map_slot *segments;
	struct map_group *groups; /* in the order of their slots */
	uint16_t *seg_count;      /* entries per segment */
	uint8_t *seg_depth;
	uint8_t depth, depth_max;
	uint32_t n_segments, max_segments;
	uint32_t touched_segments; /* high-water mark of n_segments: those beyond are still zero */
	uint64_t count;
};

/* Bytes of address space for @max_entries at the worst fill; touched as needed. @parts: the hashes
 * lie in one of so many parts of their range (a shard's do), which takes a deeper directory. */
size_t map_memory_bytes(uint64_t max_entries, unsigned parts);
/* @mem: zeroed, 64-byte aligned, map_memory_bytes(max_entries, parts) long. */
void map_init(struct map *m, void *mem, uint64_t max_entries, unsigned parts);

/* Reports use stored hashes as cursors, and cursor 0 is the end. */
static inline uint64_t map_stored_hash(uint64_t hash)
{
	return hash | (hash == 0);
}

/* Two shifts, since one by 64 - 0 is undefined. */
static inline size_t map_dir_index(const struct map *m, uint64_t hash)
{
	return (size_t)((hash >> 1) >> (63 - m->depth));
}

static inline size_t map_home_in(uint32_t segment, uint64_t hash)
{
	return (size_t)segment * MAP_SEGMENT_GROUPS + (hash >> 28) % MAP_SEGMENT_GROUPS;
}

/* The number of the group where the search for @hash begins. */
static inline size_t map_home(const struct map *m, uint64_t hash)
{
	return map_home_in(m->dir[map_dir_index(m, hash)], hash);
}

/* The first group of a segment follows its last one. */
static inline size_t map_next_group(size_t group)
{
	return group - group % MAP_SEGMENT_GROUPS + (group + 1) % MAP_SEGMENT_GROUPS;
}

/* A bit for each slot of @group that has an entry. */
static inline unsigned map_taken_slots(const struct map *m, size_t group)
{
	return map_group_match(&m->groups[group], 0) ^ MAP_GROUP_ALL;
}

/* The first slot of those that @mask, not 0, names in @group. */
static inline struct map_slot *map_first_slot(const struct map *m, size_t group, unsigned mask)
{
	return m->segments + group * MAP_GROUP_SLOTS + (unsigned)__builtin_ctz(mask);
}

/* Prefetch the tags that a search for @hash begins with. */
static inline void map_prefetch(const struct map *m, uint64_t hash)
{
	__builtin_prefetch(&m->groups[map_home(m, hash)]);
}

/* Read those tags, and prefetch the slot that @hash probably has or would get. Returns that slot if
 * it has an entry, which may be of another hash; else NULL. */
static inline const struct map_slot *map_prefetch_slot(const struct map *m, uint64_t hash)
{
	size_t home = map_home(m, hash);
	unsigned found = map_group_match(&m->groups[home], map_tag(hash));
	unsigned mask = found != 0 ? found : map_group_match(&m->groups[home], 0);
	const struct map_slot *slot = map_first_slot(m, home, mask | 1U << MAP_GROUP_TAGS);
	prefetch_to_write(slot, 1);
	return found != 0 ? slot : NULL;
}

/* Search the slots of @mask in @group, then the later groups. */
struct map_slot *map_search(const struct map *m, uint64_t hash, size_t group, unsigned mask);

/* First slot with this hash, or NULL; map_next() goes on from a slot found. The pointer is valid
 * until the next insert or erase; its value may be overwritten in place. */
static inline __attribute__((always_inline)) struct map_slot *map_find(
	const struct map *m, uint64_t hash)
{
	size_t home = map_home(m, hash);
	unsigned mask = map_group_match(&m->groups[home], map_tag(hash));
	if (mask != 0 && map_first_slot(m, home, mask)->hash == hash)
		return map_first_slot(m, home, mask);
	return (mask | m->groups[home].passed) == 0 ? NULL : map_search(m, hash, home, mask);
}

struct map_slot *map_next(const struct map *m, uint64_t hash, const struct map_slot *after);
/* The slot of an entry that has to be there. */
struct map_slot *map_slot_of(const struct map *m, uint64_t hash, uint64_t value);

/* Insert without looking for an equal entry. 0, or -ENOSPC with nothing changed. */
int map_insert(struct map *m, uint64_t hash, uint64_t value);
/* Erase the slot found. */
void map_erase(struct map *m, uint64_t hash, struct map_slot *slot);
/* Erase an entry. Aborts if it is not there. */
void map_remove(struct map *m, uint64_t hash, uint64_t value);

/* Visit every entry whose hash's top bits put it in the segment(s) at @cursor; returns the next
 * cursor, 0 when done. @cursor holds the top 32 bits of a hash; starting at 0 and following the
 * returned cursors visits every entry that stays put in between at least once, also when segments
 * split meanwhile. One segment a call. @each must not change the map. */
uint64_t map_scan(const struct map *m, uint64_t cursor,
	void (*each)(void *arg, struct map_slot slot), void *arg);

/* Bytes touched so far. */
size_t map_used_bytes(const struct map *m);
/* So much more by one entry at most, but when the directory doubles. */
enum { MAP_GROWTH_BYTES = MAP_SEGMENT_SLOTS * (sizeof(struct map_slot) + 1) + 3 };
/* Aborts on a broken invariant. */
void map_validate(const struct map *m);
