#include "engine/memory/arena.h"

#include <string.h>

#include "base/check.h"

#if defined(__has_feature)
#if __has_feature(address_sanitizer)
#define ARENA_ASAN 1
#endif
#endif
#if defined(__SANITIZE_ADDRESS__) || defined(ARENA_ASAN)
#include <sanitizer/asan_interface.h>
static void poison(const void *p, size_t bytes)
{
	__asan_poison_memory_region(p, bytes);
}
static void unpoison(const void *p, size_t bytes)
{
	__asan_unpoison_memory_region(p, bytes);
}
#else
static void poison(const void *p, size_t bytes)
{
	(void)p;
	(void)bytes;
}
static void unpoison(const void *p, size_t bytes)
{
	(void)p;
	(void)bytes;
}
#endif

enum {
	FINE_MAX = 512,    /* every multiple of a unit up to here */
	MIDDLE_MAX = 4096, /* 8 classes per doubling up to here, then 4 */
	MIDDLE_FIRST = FINE_MAX / ARENA_UNIT,
	COARSE_FIRST = MIDDLE_FIRST + 3 * 8,
	LARGEST_CLASS = ARENA_CLASSES - 1,
	BLOCK_MAX_UNITS = ARENA_BLOCK_MAX / ARENA_UNIT,
	WASTE_MIN_UNITS = (2 << 20) / ARENA_UNIT, /* less is not worth a cut or a sweep */
	SWEEP_STEPS_PER_UNIT = 4,                 /* of the block that is asked for */
};
static_assert(COARSE_FIRST + 2 * 4 == ARENA_CLASSES, "classes fill the table");
static_assert(FINE_MAX << 3 == MIDDLE_MAX && MIDDLE_MAX << 2 == ARENA_BLOCK_MAX, "doublings");

struct size_class {
	uint32_t index;
	uint32_t units;
};

static struct size_class class_of(size_t bytes)
{
	CHECK(bytes >= 1 && bytes <= ARENA_BLOCK_MAX);
	uint32_t top = (uint32_t)bytes - 1;
	if (bytes <= FINE_MAX)
		return (struct size_class){top / ARENA_UNIT, top / ARENA_UNIT + 1};
	uint32_t log2 = 31 - (uint32_t)__builtin_clz(top);
	uint32_t steps_log2 = bytes <= MIDDLE_MAX ? 3 : 2;
	uint32_t shift = log2 - steps_log2;
	uint32_t first = bytes <= MIDDLE_MAX ? MIDDLE_FIRST + (log2 - 9) * 8
					     : COARSE_FIRST + (log2 - 12) * 4;
	uint32_t step = (top >> shift) & ((1U << steps_log2) - 1);
	return (struct size_class){first + step, (((top >> shift) + 1) << shift) / ARENA_UNIT};
}

static uint32_t class_units(uint32_t index)
{
	if (index < MIDDLE_FIRST)
		return index + 1;
	uint32_t per_doubling = index < COARSE_FIRST ? 8 : 4;
	uint32_t nth = index < COARSE_FIRST ? index - MIDDLE_FIRST : index - COARSE_FIRST;
	uint32_t base = index < COARSE_FIRST ? FINE_MAX : MIDDLE_MAX;
	base <<= nth / per_doubling;
	return (base + base / per_doubling * (nth % per_doubling + 1)) / ARENA_UNIT;
}

void arena_init(struct arena *a, void *mem, size_t bytes)
{
	CHECK(mem != NULL && (uintptr_t)mem % ARENA_UNIT == 0);
	size_t units = bytes / ARENA_UNIT;
	if (units > UINT32_C(1) << 31)
		units = UINT32_C(1) << 31;
	*a = (struct arena){.base = mem, .units = (uint32_t)units, .next = 2};
	if (units < (size_t)2 * WASTE_MIN_UNITS)
		return;
	a->units -= a->units / (8 * ARENA_UNIT) + 1;
	a->sweep.marks = arena_at(a, a->units);
}

static void push_free(struct arena *a, uint32_t ref, struct size_class c)
{
	uint32_t *block = arena_at(a, ref);
	*block = a->free[c.index];
	a->free[c.index] = ref;
	poison(block, (size_t)c.units * ARENA_UNIT);
}

/* One block of class @c from the untouched end, onto the free list. */
static void carve_free(struct arena *a, struct size_class c)
{
	uint32_t ref = a->next;
	a->next += c.units;
	unpoison(arena_at(a, ref), ARENA_UNIT);
	push_free(a, ref, c);
}

/* From the untouched end. Blocks of odd size are carved in pairs, which keeps the end even. */
static uint32_t carve(struct arena *a, struct size_class c)
{
	if (a->units < a->next || a->units - a->next < c.units)
		return 0;
	uint32_t ref = a->next;
	a->next += c.units;
	uint32_t left = a->units - a->next;
	if (c.units % 2 != 0 && left >= c.units)
		carve_free(a, c);
	else if (c.units % 2 != 0 && left >= 1)
		carve_free(a, (struct size_class){.index = 0, .units = 1});
	return ref;
}

/* Put @units from @ref on onto the free lists, in blocks that are as large as they can be. */
static void push_rest(struct arena *a, uint32_t ref, uint32_t units)
{
	while (units > 0) {
		struct size_class c = class_of((size_t)units * ARENA_UNIT);
		if (c.units > units)
			c = (struct size_class){c.index - 1, class_units(c.index - 1)};
		if (c.units % 2 == 0 && ref % 2 != 0)
			c = class_of(ARENA_UNIT);
		push_free(a, ref, c);
		ref += c.units;
		units -= c.units;
	}
}

/* From the smallest free block that is large enough. */
[[gnu::cold, gnu::noinline]] static uint32_t cut(struct arena *a, struct size_class c)
{
	uint32_t from = c.index;
	while (from < ARENA_CLASSES && a->free[from] == 0)
		from++;
	if (from == ARENA_CLASSES)
		return 0;
	uint32_t first = a->free[from], units = class_units(from);
	const uint32_t *block = arena_at(a, first);
	unpoison(block, (size_t)units * ARENA_UNIT);
	a->free[from] = *block;
	uint32_t skipped = c.units % 2 == 0 ? first % 2 : 0;
	push_rest(a, first, skipped);
	push_rest(a, first + skipped + c.units, units - skipped - c.units);
	return first + skipped;
}

/* ---- the sweep ---- */

static bool is_sweeping(const struct arena *a)
{
	return a->sweep.at < a->sweep.end;
}

static bool is_marked(const struct arena *a, uint32_t ref)
{
	return (a->sweep.marks[ref / 8] >> ref % 8 & 1) != 0;
}

static void sweep_begin(struct arena *a)
{
	struct arena_sweep *s = &a->sweep;
	*s = (struct arena_sweep){
		.marks = s->marks, .end = a->next, .spare_blocks = s->spare_blocks};
	unpoison(s->marks, s->end / 8 + 1);
	memset(s->marks, 0, s->end / 8 + 1);
	for (uint32_t i = 0; i < LARGEST_CLASS; i++) {
		s->unmarked[i] = a->free[i];
		a->free[i] = 0;
	}
}

static void mark_next_block(struct arena *a)
{
	struct arena_sweep *s = &a->sweep;
	uint32_t first = s->unmarked[s->list], units = class_units(s->list);
	if (first == 0) {
		s->list++;
		return;
	}
	const uint32_t *block = arena_at(a, first);
	unpoison(block, (size_t)units * ARENA_UNIT);
	s->unmarked[s->list] = *block;
	for (uint32_t ref = first; ref < first + units; ref++)
		s->marks[ref / 8] |= (uint8_t)(1U << ref % 8);
	s->marked_units += units;
}

/* Pass over units in use, then put the run behind them back; a largest block of each at most. */
static void join_next_run(struct arena *a)
{
	struct arena_sweep *s = &a->sweep;
	uint32_t first = s->at, units = 0;
	while (first < s->end && first - s->at < BLOCK_MAX_UNITS && !is_marked(a, first))
		first++;
	/* A run that is cut off ends at an even unit, where a largest block may begin. */
	while (first + units < s->end && units < BLOCK_MAX_UNITS - first % 2 &&
		is_marked(a, first + units))
		units++;
	push_rest(a, first, units);
	s->marked_units -= units;
	s->spare_blocks += units == BLOCK_MAX_UNITS;
	s->at = first + units;
}

static void sweep_on(struct arena *a, uint32_t steps)
{
	for (; steps > 0 && is_sweeping(a); steps--) {
		if (a->sweep.list < ARENA_CLASSES)
			mark_next_block(a);
		else
			join_next_run(a);
	}
}

/* ---- blocks ---- */

/* More than a quarter of the touched units is free. */
static bool is_wasteful(const struct arena *a)
{
	uint32_t free_units = a->next - (uint32_t)(a->used_bytes / ARENA_UNIT);
	return free_units > WASTE_MIN_UNITS && free_units > a->next / 4;
}

/* A few blocks of another size must not undo the lists. And while a sweep keeps those, callers take
 * from the end: less than all that is touched, so that none fails because of it. */
static bool may_sweep(const struct arena *a)
{
	return a->sweep.marks != NULL && !is_sweeping(a) && a->sweep.new_units >= a->next / 8 &&
	       a->next <= a->units / 2;
}

/* From what other classes have freed. Else each class would keep the most that it has ever had.
 * A sweep begins before the largest blocks run out: they serve the callers while it marks. */
[[gnu::cold, gnu::noinline]] static uint32_t reuse(struct arena *a, struct size_class c)
{
	struct arena_sweep *s = &a->sweep;
	sweep_on(a, SWEEP_STEPS_PER_UNIT * c.units);
	uint32_t largest = a->free[LARGEST_CLASS], ref = cut(a, c);
	bool took_largest = a->free[LARGEST_CLASS] != largest;
	if (took_largest && s->spare_blocks > 0)
		s->spare_blocks--;
	bool runs_short =
		ref == 0 || (took_largest && s->spare_blocks < a->next / 8 / BLOCK_MAX_UNITS);
	if (s->new_units < a->next)
		s->new_units += c.units;
	if (runs_short && may_sweep(a))
		sweep_begin(a);
	return ref;
}

/* For a class whose list is empty. */
static uint32_t find_block(struct arena *a, struct size_class c)
{
	uint32_t ref = is_wasteful(a) || is_sweeping(a) ? reuse(a, c) : 0;
	if (ref == 0)
		ref = carve(a, c);
	return ref != 0 ? ref : cut(a, c);
}

uint32_t arena_alloc(struct arena *a, size_t bytes)
{
	struct size_class c = class_of(bytes);
	uint32_t ref = a->free[c.index];
	if (ref == 0) {
		ref = find_block(a, c);
		if (ref == 0)
			return 0;
		/* The range may have been somebody's before, poison included. */
		unpoison(arena_at(a, ref), (size_t)c.units * ARENA_UNIT);
	} else {
		const uint32_t *block = arena_at(a, ref);
		unpoison(block, (size_t)c.units * ARENA_UNIT);
		a->free[c.index] = *block;
		/* The next block of this class, which has been free for long, perhaps. */
		const char *next = arena_at(a, *block);
		__builtin_prefetch(next, 1);
		__builtin_prefetch(next + 64, 1);
	}
	a->used_bytes += (uint64_t)c.units * ARENA_UNIT;
	return ref;
}

void arena_free(struct arena *a, uint32_t ref, size_t bytes)
{
	struct size_class c = class_of(bytes);
	CHECK(ref >= 2 && ref < a->next && c.units <= a->next - ref);
	CHECK(a->used_bytes >= (uint64_t)c.units * ARENA_UNIT);
	a->used_bytes -= (uint64_t)c.units * ARENA_UNIT;
	push_free(a, ref, c);
}

size_t arena_block_bytes(size_t bytes)
{
	return (size_t)class_of(bytes).units * ARENA_UNIT;
}

static uint64_t validate_lists(const struct arena *a, const uint32_t lists[ARENA_CLASSES])
{
	uint64_t listed_units = 0;
	for (uint32_t i = 0; i < ARENA_CLASSES; i++) {
		uint32_t units = class_units(i);
		for (uint32_t ref = lists[i]; ref != 0;) {
			CHECK(ref >= 2 && ref < a->next && units <= a->next - ref);
			CHECK(units % 2 != 0 || ref % 2 == 0);
			listed_units += units;
			CHECK(listed_units <= a->next); /* ends on a cycle too */
			const uint32_t *block = arena_at(a, ref);
			unpoison(block, sizeof *block);
			ref = *block;
			poison(block, ARENA_UNIT);
		}
	}
	return listed_units;
}

void arena_validate(const struct arena *a)
{
	CHECK(a->next == 2 || a->next <= a->units);
	CHECK(is_sweeping(a) || a->sweep.marked_units == 0);
	uint64_t free_units = validate_lists(a, a->free) + validate_lists(a, a->sweep.unmarked) +
			      a->sweep.marked_units;
	CHECK(free_units * ARENA_UNIT + a->used_bytes == (uint64_t)(a->next - 2) * ARENA_UNIT);
}
