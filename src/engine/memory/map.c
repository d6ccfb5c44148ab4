#include "engine/memory/map.h"

#include "base/check.h"

#include <errno.h>
#include <string.h>

enum {
	SPLIT_ABOVE = MAP_SEGMENT_SLOTS * 3 / 4,
	TAGS_BYTES = MAP_SEGMENT_GROUPS * sizeof(struct map_group), /* of a segment */
	SEGMENT_BYTES = MAP_SEGMENT_SLOTS * sizeof(struct map_slot),
	LINE_BYTES = 64,
	/* Segments are never joined: under churn each one splits at the top of its fluctuation
	 * (square root of its mean), which leaves halves of some 60 entries in the long run. */
	WORST_FILL = 48,
	SPARE_SEGMENTS = 4,
	/* Depth beyond that of evenly spread hashes. */
	SPARE_DEPTH = 2,
	DEPTH_LIMIT = 32, /* the bits above the home group's */
};
_Static_assert(4096 % SEGMENT_BYTES == 0, "a segment lies within a page");
_Static_assert(MAP_SEGMENT_ENTRIES <= UINT8_MAX, "a byte counts the entries that have passed");

struct layout {
	uint32_t max_segments;
	uint8_t depth_max;
	size_t count_at, depth_at, groups_at, segments_at, total;
};

static size_t round_up(size_t n, size_t to)
{
	return (n + to - 1) / to * to;
}

static unsigned log2_up(uint32_t n)
{
	return n <= 1 ? 0 : 32 - (unsigned)__builtin_clz(n - 1);
}

static struct layout layout_of(uint64_t max_entries, unsigned parts)
{
	CHECK(max_entries <= MAP_ENTRIES_MAX);
	CHECK(parts >= 1);
	struct layout l = {.max_segments = (uint32_t)(max_entries / WORST_FILL) + SPARE_SEGMENTS};
	unsigned depth = log2_up(l.max_segments) + SPARE_DEPTH + log2_up(parts);
	l.depth_max = (uint8_t)(depth < DEPTH_LIMIT ? depth : DEPTH_LIMIT);
	l.count_at = round_up(sizeof(uint32_t) << l.depth_max, LINE_BYTES);
	l.depth_at = round_up(l.count_at + sizeof(uint16_t) * l.max_segments, LINE_BYTES);
	l.groups_at = round_up(l.depth_at + l.max_segments, LINE_BYTES);
	l.segments_at = round_up(l.groups_at + (size_t)l.max_segments * TAGS_BYTES, LINE_BYTES);
	/* A page more: @mem is aligned to a line, segments to a page. */
	l.total = l.segments_at + ((size_t)l.max_segments + 1) * SEGMENT_BYTES;
	return l;
}

size_t map_memory_bytes(uint64_t max_entries, unsigned parts)
{
	return layout_of(max_entries, parts).total;
}

void map_init(struct map *m, void *mem, uint64_t max_entries, unsigned parts)
{
	CHECK(mem != NULL && (uintptr_t)mem % LINE_BYTES == 0);
	struct layout l = layout_of(max_entries, parts);
	uint8_t *p = mem;
	size_t to_page = -(uintptr_t)(p + l.segments_at) % SEGMENT_BYTES;
	*m = (struct map){
		.dir = mem,
		.segments = (void *)(p + l.segments_at + to_page),
		.groups = (void *)(p + l.groups_at),
		.seg_count = (void *)(p + l.count_at),
		.seg_depth = p + l.depth_at,
		.depth_max = l.depth_max,
		.n_segments = 1,
		.max_segments = l.max_segments,
		.touched_segments = 1,
	};
}

static void clear_tags(struct map *m, uint32_t segment)
{
	memset(&m->groups[map_home_in(segment, 0)], 0, TAGS_BYTES);
	m->seg_count[segment] = 0;
}

/* Not inlined: few searches come here. Entries may have passed all groups, so one lap ends it. */
__attribute__((noinline)) struct map_slot *map_search(
	const struct map *m, uint64_t hash, size_t group, unsigned mask)
{
	size_t home = map_home(m, hash);
	for (;;) {
		for (; mask != 0; mask &= mask - 1)
			if (map_first_slot(m, group, mask)->hash == map_stored_hash(hash))
				return map_first_slot(m, group, mask);
		if (m->groups[group].passed == 0 || map_next_group(group) == home)
			return NULL;
		group = map_next_group(group);
		mask = map_group_match(&m->groups[group], map_tag(hash));
	}
}

/* The number of a slot that a search for @hash has found. */
static size_t slot_number(const struct map *m, uint64_t hash, const struct map_slot *slot)
{
	CHECK(slot != NULL && slot->hash == map_stored_hash(hash));
	size_t n = (size_t)(slot - m->segments);
	CHECK(n / MAP_SEGMENT_SLOTS == m->dir[map_dir_index(m, hash)]);
	CHECK(m->groups[n / MAP_GROUP_SLOTS].tags[n % MAP_GROUP_SLOTS] != 0);
	return n;
}

struct map_slot *map_next(const struct map *m, uint64_t hash, const struct map_slot *after)
{
	size_t n = slot_number(m, hash, after), group = n / MAP_GROUP_SLOTS;
	unsigned mask = map_group_match(&m->groups[group], map_tag(hash));
	return map_search(m, hash, group, mask & ~1U << n % MAP_GROUP_SLOTS);
}

struct map_slot *map_slot_of(const struct map *m, uint64_t hash, uint64_t value)
{
	struct map_slot *slot = map_find(m, hash);
	while (slot != NULL && slot->value != value)
		slot = map_next(m, hash, slot);
	CHECK(slot != NULL);
	return slot;
}

/* A new entry may have taken a slot before older ones of its hash. */
__attribute__((noinline)) static void move_behind_equals(struct map *m, struct map_slot *slot)
{
	struct map_slot entry = *slot, *next;
	for (; (next = map_next(m, entry.hash, slot)) != NULL; slot = next)
		slot->value = next->value;
	slot->value = entry.value;
}

/* The segment has room. */
static inline void put(struct map *m, uint32_t segment, struct map_slot entry)
{
	size_t group = map_home_in(segment, entry.hash);
	unsigned empty;
	for (; (empty = map_group_match(&m->groups[group], 0)) == 0; group = map_next_group(group))
		m->groups[group].passed++;
	struct map_group *g = &m->groups[group];
	struct map_slot *slot = map_first_slot(m, group, empty);
	bool alone = (map_group_match(g, map_tag(entry.hash)) | g->passed) == 0;
	*slot = entry;
	m->seg_count[segment]++;
	g->tags[__builtin_ctz(empty)] = map_tag(entry.hash);
	if (!alone)
		move_behind_equals(m, slot);
}

static uint32_t take_segment(struct map *m, uint8_t depth)
{
	uint32_t n = m->n_segments++;
	if (n >= m->touched_segments)
		m->touched_segments = n + 1;
	clear_tags(m, n);
	m->seg_depth[n] = depth;
	return n;
}

/* Copy the entries of a segment, those of one hash in their order. Returns how many there are. */
static unsigned list_entries(
	const struct map *m, uint32_t segment, struct map_slot ret[MAP_SEGMENT_ENTRIES])
{
	struct map_slot wrapped[MAP_SEGMENT_ENTRIES];
	unsigned n = 0, n_wrapped = 0;
	for (size_t group = map_home_in(segment, 0); group < map_home_in(segment + 1, 0); group++) {
		for (unsigned mask = map_taken_slots(m, group); mask != 0; mask &= mask - 1) {
			struct map_slot entry = *map_first_slot(m, group, mask);
			if (map_home_in(segment, entry.hash) <= group)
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
static bool can_part(const struct map *m, const struct map_slot *entries, unsigned n, uint64_t hash)
{
	uint64_t differing = 0;
	for (unsigned i = 0; i < n; i++)
		differing |= entries[i].hash ^ hash;
	return (differing >> 1) >> (63 - m->depth_max) != 0;
}

/* Split the segment of @hash in two by the next bit of the hash. False: that is not possible. */
__attribute__((noinline)) static bool split(struct map *m, uint64_t hash)
{
	uint32_t low = m->dir[map_dir_index(m, hash)];
	uint8_t depth = m->seg_depth[low];
	if (depth == m->depth_max || m->n_segments == m->max_segments)
		return false;
	struct map_slot entries[MAP_SEGMENT_ENTRIES];
	unsigned n = list_entries(m, low, entries);
	if (!can_part(m, entries, n, hash))
		return false;
	if (depth == m->depth)
		double_directory(m);
	m->seg_depth[low] = (uint8_t)(depth + 1);
	uint32_t high = take_segment(m, (uint8_t)(depth + 1));

	size_t half = (size_t)1 << (m->depth - depth - 1);
	size_t first = map_dir_index(m, hash) & ~(2 * half - 1);
	for (size_t i = first + half; i < first + 2 * half; i++)
		m->dir[i] = high;

	clear_tags(m, low);
	for (unsigned i = 0; i < n; i++)
		put(m, entries[i].hash >> (63U - depth) & 1 ? high : low, entries[i]);
	return true;
}

int map_insert(struct map *m, uint64_t hash, uint64_t value)
{
	uint32_t n = m->dir[map_dir_index(m, hash)];
	while (m->seg_count[n] >= SPLIT_ABOVE && split(m, hash))
		n = m->dir[map_dir_index(m, hash)];
	if (m->seg_count[n] >= MAP_SEGMENT_ENTRIES)
		return -ENOSPC;
	m->count++;
	put(m, n, (struct map_slot){.hash = map_stored_hash(hash), .value = value});
	return 0;
}

static void vacate(struct map *m, size_t home, size_t slot)
{
	size_t group = slot / MAP_GROUP_SLOTS;
	for (; home != group; home = map_next_group(home))
		m->groups[home].passed--;
	m->seg_count[slot / MAP_SEGMENT_SLOTS]--;
	m->count--;
	m->groups[group].tags[slot % MAP_GROUP_SLOTS] = 0;
}

void map_erase(struct map *m, uint64_t hash, struct map_slot *slot)
{
	vacate(m, map_home(m, hash), slot_number(m, hash, slot));
}

void map_remove(struct map *m, uint64_t hash, uint64_t value)
{
	vacate(m, map_home(m, hash), (size_t)(map_slot_of(m, hash, value) - m->segments));
}

uint64_t map_scan(const struct map *m, uint64_t cursor,
	void (*each)(void *arg, struct map_slot slot), void *arg)
{
	if (cursor > UINT32_MAX)
		return 0; /* a client may send any cursor back */
	uint32_t n = m->dir[map_dir_index(m, cursor << 32)];
	for (size_t group = map_home_in(n, 0); group < map_home_in(n + 1, 0); group++)
		for (unsigned mask = map_taken_slots(m, group); mask != 0; mask &= mask - 1)
			each(arg, *map_first_slot(m, group, mask));
	unsigned below = 32U - m->seg_depth[n];
	uint64_t next = ((cursor >> below) + 1) << below;
	return next > UINT32_MAX ? 0 : next;
}

size_t map_used_bytes(const struct map *m)
{
	return (sizeof(uint32_t) << m->depth) + (size_t)m->touched_segments * MAP_GROWTH_BYTES;
}

/* @prefix: the hash bits all entries of the segment have in common, at the top. */
static void validate_segment(const struct map *m, uint32_t n, uint64_t prefix)
{
	unsigned depth = m->seg_depth[n], count = 0;
	uint8_t passed[MAP_SEGMENT_GROUPS] = {0};
	size_t first = map_home_in(n, 0);
	for (size_t group = first; group < first + MAP_SEGMENT_GROUPS; group++) {
		for (unsigned mask = map_taken_slots(m, group); mask != 0; mask &= mask - 1) {
			uint64_t hash = map_first_slot(m, group, mask)->hash;
			count++;
			CHECK((hash >> 1) >> (63 - depth) == prefix);
			CHECK(m->groups[group].tags[__builtin_ctz(mask)] == map_tag(hash));
			for (size_t at = map_home_in(n, hash); at != group; at = map_next_group(at))
				passed[at - first]++;
		}
	}
	for (unsigned i = 0; i < MAP_SEGMENT_GROUPS; i++)
		CHECK(m->groups[first + i].passed == passed[i]);
	CHECK(count == m->seg_count[n]);
}

void map_validate(const struct map *m)
{
	CHECK(m->depth <= m->depth_max);
	CHECK(m->n_segments >= 1 && m->n_segments <= m->touched_segments);
	CHECK(m->touched_segments <= m->max_segments);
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
