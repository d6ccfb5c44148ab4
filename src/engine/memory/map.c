#include "engine/memory/map.h"

#include "base/check.h"
#include "base/limits.h"

#include <errno.h>
#include <string.h>

enum {
	SPLIT_ABOVE = MAP_SEGMENT_SLOTS * 4 / 5,
	SEGMENT_BYTES = MAP_SEGMENT_GROUPS * sizeof(struct map_group),
	LINE_BYTES = 64,
	/* Segments are never joined: under churn each one splits at the top of its fluctuation
	 * (square root of its mean), which leaves halves of some 60 entries in the long run. */
	WORST_FILL = 48,
	SPARE_SEGMENTS = 4,
	/* Depth beyond that of evenly spread hashes. */
	SPARE_DEPTH = 2,
	DEPTH_LIMIT = 32, /* the bits above the home group's */
};
static_assert(MAP_SEGMENT_SLOTS <= UINT8_MAX, "a byte counts the entries of a segment");
static_assert((MAP_ENTRIES_MAX / WORST_FILL + SPARE_SEGMENTS + UINT64_C(2) * SLOTS_MAX) *
			      MAP_SEGMENT_GROUPS <=
		      UINT32_MAX,
	"32 bits number the groups");

struct layout {
	uint32_t max_segments;
	uint8_t depth_max;
	size_t count_at, depth_at, groups_at, total;
};

struct entry {
	uint64_t hash;
	uint32_t value;
};

static size_t round_up(size_t n, size_t to)
{
	return (n + to - 1) / to * to;
}

static unsigned log2_up(uint32_t n)
{
	return n <= 1 ? 0 : 32 - (unsigned)__builtin_clz(n - 1);
}

/* The slots of a shard lie apart. The splits down to one of them leave empty segments beside it. */
static uint32_t empty_segments(uint64_t max_entries, unsigned parts)
{
	uint64_t slots = SLOTS_MAX / parts + 1, crowded = max_entries / SPLIT_ABOVE;
	return (uint32_t)(slots < crowded ? slots : crowded) * 2 * log2_up(parts);
}

static struct layout layout_of(uint64_t max_entries, unsigned parts)
{
	CHECK(max_entries <= MAP_ENTRIES_MAX);
	CHECK(parts >= 1);
	struct layout l = {.max_segments = (uint32_t)(max_entries / WORST_FILL) + SPARE_SEGMENTS};
	unsigned depth = log2_up(l.max_segments) + SPARE_DEPTH + log2_up(parts);
	l.depth_max = (uint8_t)(depth < DEPTH_LIMIT ? depth : DEPTH_LIMIT);
	l.max_segments += empty_segments(max_entries, parts);
	l.count_at = round_up(sizeof(uint32_t) << l.depth_max, LINE_BYTES);
	l.depth_at = round_up(l.count_at + l.max_segments, LINE_BYTES);
	l.groups_at = round_up(l.depth_at + l.max_segments, LINE_BYTES);
	l.total = l.groups_at + (size_t)l.max_segments * SEGMENT_BYTES;
	return l;
}

size_t map_memory_bytes(uint64_t max_entries, unsigned parts)
{
	return layout_of(max_entries, parts).total;
}

static void count_bytes(struct map *m)
{
	m->used_bytes = map_directory_bytes(m) + (size_t)m->n_segments * MAP_GROWTH_BYTES;
}

void map_init(struct map *m, void *mem, uint64_t max_entries, unsigned parts, map_hash_fn *hash_of,
	const void *owner)
{
	CHECK(mem != NULL && (uintptr_t)mem % LINE_BYTES == 0);
	struct layout l = layout_of(max_entries, parts);
	uint8_t *p = mem;
	*m = (struct map){
		.dir = mem,
		.groups = (void *)(p + l.groups_at),
		.seg_count = p + l.count_at,
		.seg_depth = p + l.depth_at,
		.depth_max = l.depth_max,
		.n_segments = 1,
		.max_segments = l.max_segments,
		.hash_of = hash_of,
		.owner = owner,
	};
	count_bytes(m);
}

static struct entry entry_of(const struct map *m, const struct map_slot *slot)
{
	return (struct entry){map_nonzero_hash(m->hash_of(m->owner, slot->value)), slot->value};
}

/* Search the slots of @mask in group @index, then the later groups. Entries may have passed all
 * groups, so one lap ends it. */
static inline struct map_slot *search(
	const struct map *m, uint64_t hash, unsigned index, unsigned mask)
{
	uint32_t segment = map_segment(m, hash);
	for (;; mask = MAP_GROUP_ALL) {
		struct map_group *g = map_group_at(m, segment, index);
		for (mask &= map_match(&g->head, map_tag(hash)); mask != 0; mask &= mask - 1)
			if (entry_of(m, map_first_slot(g, mask)).hash == map_nonzero_hash(hash))
				return map_first_slot(g, mask);
		index = map_next_index(index);
		if (!map_may_have_passed(&g->head, hash) || index == map_home_index(hash))
			return NULL;
	}
}

struct map_slot *map_find(const struct map *m, uint64_t hash)
{
	return search(m, hash, map_home_index(hash), MAP_GROUP_ALL);
}

struct map_slot *map_next(const struct map *m, uint64_t hash, const struct map_slot *after)
{
	const struct map_group *first = map_group_at(m, map_segment(m, hash), 0);
	size_t index = (size_t)((const char *)after - (const char *)first) / sizeof *first;
	CHECK(index < MAP_SEGMENT_GROUPS);
	return search(m, hash, (unsigned)index, ~1U << (after - first[index].slots));
}

/* Where an entry lies. */
struct place {
	struct map_group *group;
	unsigned slot;
};

/* @leaves: the groups between its home and the entry count it no longer. */
[[gnu::always_inline]] static inline struct place walk_to(
	const struct map *m, uint32_t segment, struct entry entry, bool leaves)
{
	for (unsigned index = map_home_index(entry.hash);;) {
		struct map_group *g = map_group_at(m, segment, index);
		unsigned mask = map_match(&g->head, map_tag(entry.hash));
		for (; mask != 0; mask &= mask - 1)
			if (map_first_slot(g, mask)->value == entry.value)
				return (struct place){g, (unsigned)__builtin_ctz(mask)};
		index = map_next_index(index);
		CHECK(g->head.passed != 0 && index != map_home_index(entry.hash));
		if (leaves && --g->head.passed == 0)
			g->head.passed_bits = 0;
	}
}

struct map_slot *map_slot_of(const struct map *m, uint64_t hash, uint32_t value)
{
	struct place at = walk_to(m, map_segment(m, hash), (struct entry){hash, value}, false);
	return &at.group->slots[at.slot];
}

void map_remove(struct map *m, uint64_t hash, uint32_t value)
{
	uint32_t segment = map_segment(m, hash);
	struct place at = walk_to(m, segment, (struct entry){hash, value}, true);
	m->count--;
	m->seg_count[segment]--;
	at.group->head.tags[at.slot] = 0;
}

/* A new entry may have taken a slot before older ones of its hash. */
[[gnu::noinline]] static void move_behind_equals(
	struct map *m, uint64_t hash, struct map_slot *slot)
{
	struct map_slot last = *slot, *next;
	for (; (next = map_next(m, hash, slot)) != NULL; slot = next)
		*slot = *next;
	*slot = last;
}

/* The segment has room. */
static inline struct place first_free(const struct map *m, uint32_t segment, uint64_t hash)
{
	for (unsigned index = map_home_index(hash);; index = map_next_index(index)) {
		struct map_group *g = map_group_at(m, segment, index);
		unsigned empty = map_match(&g->head, 0);
		if (empty != 0)
			return (struct place){g, (unsigned)__builtin_ctz(empty)};
		g->head.passed++;
		g->head.passed_bits |= map_passed_bit(hash);
	}
}

static inline void put(struct map *m, uint32_t segment, struct place at, struct entry entry)
{
	m->seg_count[segment]++;
	at.group->slots[at.slot].value = entry.value;
	at.group->head.tags[at.slot] = map_tag(entry.hash);
}

/* Copy the entries of a segment, those of one hash in their order. Returns how many there are. */
static unsigned list_entries(
	const struct map *m, uint32_t segment, struct entry ret[MAP_SEGMENT_SLOTS])
{
	struct entry wrapped[MAP_SEGMENT_SLOTS];
	unsigned n = 0, n_wrapped = 0;
	for (unsigned index = 0; index < MAP_SEGMENT_GROUPS; index++) {
		struct map_group *g = map_group_at(m, segment, index);
		for (unsigned mask = map_taken_slots(g); mask != 0; mask &= mask - 1) {
			struct entry entry = entry_of(m, map_first_slot(g, mask));
			if (map_home_index(entry.hash) <= index)
				ret[n++] = entry;
			else
				wrapped[n_wrapped++] = entry;
		}
	}
	memcpy(ret + n, wrapped, n_wrapped * sizeof *wrapped);
	return n + n_wrapped;
}

static void double_directory(struct map *m)
{
	for (size_t i = (size_t)1 << m->depth; i-- > 0;) {
		uint32_t seg = m->dir[i];
		m->dir[2 * i] = seg;
		m->dir[2 * i + 1] = seg;
	}
	m->depth++;
}

/* Does some bit that a directory can look at tell the entries, @hash included, apart? Without this
 * a crowd of equal hashes would split to the last segment and gain nothing. */
static bool can_part(const struct map *m, const struct entry *entries, unsigned n, uint64_t hash)
{
	uint64_t differing = 0;
	for (unsigned i = 0; i < n; i++)
		differing |= entries[i].hash ^ hash;
	return (differing >> 1) >> (63 - m->depth_max) != 0;
}

size_t map_doubling_bytes(const struct map *m, uint64_t hash)
{
	return m->seg_depth[map_segment(m, hash)] == m->depth ? map_directory_bytes(m) : 0;
}

[[gnu::noinline]] bool map_split(struct map *m, uint64_t hash)
{
	uint32_t low = map_segment(m, hash);
	uint8_t depth = m->seg_depth[low];
	if (depth == m->depth_max || m->n_segments == m->max_segments)
		return false;
	struct entry entries[MAP_SEGMENT_SLOTS];
	unsigned n = list_entries(m, low, entries);
	if (!can_part(m, entries, n, hash))
		return false;
	if (depth == m->depth)
		double_directory(m);
	uint32_t high = m->n_segments++;
	m->seg_depth[low] = m->seg_depth[high] = (uint8_t)(depth + 1);
	count_bytes(m);

	size_t half = (size_t)1 << (m->depth - depth - 1);
	size_t first = map_dir_index(m, hash) & ~(2 * half - 1);
	for (size_t i = first + half; i < first + 2 * half; i++)
		m->dir[i] = high;

	memset(map_group_at(m, low, 0), 0, SEGMENT_BYTES);
	m->seg_count[low] = 0;
	for (unsigned i = 0; i < n; i++) {
		uint32_t to = entries[i].hash >> (63U - depth) & 1 ? high : low;
		put(m, to, first_free(m, to, entries[i].hash), entries[i]);
	}
	return true;
}

/* The segment has room. */
static inline void add(struct map *m, uint32_t segment, uint64_t hash, uint32_t value)
{
	struct place at = first_free(m, segment, hash);
	bool alone = map_match(&at.group->head, map_tag(hash)) == 0 &&
		     !map_may_have_passed(&at.group->head, hash);
	m->count++;
	put(m, segment, at, (struct entry){hash, value});
	if (!alone)
		move_behind_equals(m, hash, &at.group->slots[at.slot]);
}

int map_insert(struct map *m, uint64_t hash, uint32_t value)
{
	uint32_t segment = map_segment(m, hash);
	while (m->seg_count[segment] >= SPLIT_ABOVE && map_split(m, hash))
		segment = map_segment(m, hash);
	if (m->seg_count[segment] >= MAP_SEGMENT_SLOTS)
		return -ENOSPC;
	add(m, segment, hash, value);
	return 0;
}

bool map_insert_without_split(struct map *m, uint64_t hash, uint32_t value)
{
	uint32_t segment = map_segment(m, hash);
	if (m->seg_count[segment] >= SPLIT_ABOVE)
		return false;
	add(m, segment, hash, value);
	return true;
}

uint64_t map_scan(const struct map *m, uint64_t cursor,
	void (*each)(void *arg, struct map_slot slot), void *arg)
{
	if (cursor > UINT32_MAX)
		return 0; /* a client may send any cursor back */
	uint32_t segment = map_segment(m, cursor << 32);
	for (unsigned index = 0; index < MAP_SEGMENT_GROUPS; index++) {
		struct map_group *g = map_group_at(m, segment, index);
		for (unsigned mask = map_taken_slots(g); mask != 0; mask &= mask - 1)
			each(arg, *map_first_slot(g, mask));
	}
	unsigned below = 32U - m->seg_depth[segment];
	uint64_t next = ((cursor >> below) + 1) << below;
	return next > UINT32_MAX ? 0 : next;
}

/* @prefix: the hash bits all entries of the segment have in common, at the top. */
static void validate_segment(const struct map *m, uint32_t segment, uint64_t prefix)
{
	unsigned depth = m->seg_depth[segment], count = 0;
	uint8_t passed[MAP_SEGMENT_GROUPS] = {};
	for (unsigned index = 0; index < MAP_SEGMENT_GROUPS; index++) {
		struct map_group *g = map_group_at(m, segment, index);
		for (unsigned mask = map_taken_slots(g); mask != 0; mask &= mask - 1) {
			uint64_t hash = entry_of(m, map_first_slot(g, mask)).hash;
			count++;
			CHECK((hash >> 1) >> (63 - depth) == prefix);
			CHECK(g->head.tags[__builtin_ctz(mask)] == map_tag(hash));
			for (unsigned at = map_home_index(hash); at != index;
				at = map_next_index(at)) {
				passed[at]++;
				CHECK(map_may_have_passed(
					&map_group_at(m, segment, at)->head, hash));
			}
		}
	}
	for (unsigned index = 0; index < MAP_SEGMENT_GROUPS; index++)
		CHECK(map_group_at(m, segment, index)->head.passed == passed[index]);
	CHECK(count == m->seg_count[segment]);
}

void map_validate(const struct map *m)
{
	CHECK(m->depth <= m->depth_max);
	CHECK(m->n_segments >= 1 && m->n_segments <= m->max_segments);
	uint64_t entries = 0, segments = 0, numbers = 0;
	size_t span;
	for (size_t i = 0; i < (size_t)1 << m->depth; i += span) {
		uint32_t n = m->dir[i];
		CHECK(n < m->n_segments);
		CHECK(m->seg_depth[n] <= m->depth);
		span = (size_t)1 << (m->depth - m->seg_depth[n]);
		CHECK(i % span == 0);
		for (size_t j = i; j < i + span; j++)
			CHECK(m->dir[j] == n);
		validate_segment(m, n, i / span);
		entries += m->seg_count[n];
		segments++;
		numbers += n;
	}
	CHECK(entries == m->count);
	/* Every segment is in the directory once. */
	CHECK(segments == m->n_segments);
	CHECK(numbers == segments * (segments - 1) / 2);
}
