#include "engine/memory/wheel.h"

#include "base/check.h"

#include <string.h>

enum {
	LEVEL_SHIFT = 6, /* each level is 64 times coarser */
	SLOT_MASK = WHEEL_SLOTS - 1,
};
static_assert(WHEEL_WORDS == 16, "a bit of busy_words per word");

static struct wheel_link *link_of(const struct wheel *w, uint32_t ref)
{
	return (void *)(w->base + (size_t)ref * w->unit + w->offset);
}

static uint32_t *head_of(struct wheel *w, uint32_t slot)
{
	return &w->head[slot / WHEEL_SLOTS][slot % WHEEL_SLOTS];
}

static void mark_busy(struct wheel *w, uint32_t slot)
{
	unsigned level = slot / WHEEL_SLOTS, word = slot / 64 % WHEEL_WORDS;
	w->busy[level][word] |= UINT64_C(1) << slot % 64;
	w->busy_words[level] |= (uint16_t)(1U << word);
}

static void mark_empty(struct wheel *w, uint32_t slot)
{
	unsigned level = slot / WHEEL_SLOTS, word = slot / 64 % WHEEL_WORDS;
	w->busy[level][word] &= ~(UINT64_C(1) << slot % 64);
	if (w->busy[level][word] == 0)
		w->busy_words[level] &= (uint16_t)~(1U << word);
}

void wheel_init(struct wheel *w, void *base, size_t unit, size_t offset, uint64_t now_ns)
{
	memset(w, 0, sizeof *w);
	w->base = base;
	w->unit = unit;
	w->offset = offset;
	w->tick = now_ns / WHEEL_TICK_NS;
}

/* The finest level that reaches the deadline. Its slot begins after w->tick: whatever the finer
 * level did not reach is at least 15 slots away on this one. So an entry put back from a pop never
 * comes out again at the same tick, and each time it is put back it gets to a finer level. */
static uint32_t choose_slot(const struct wheel *w, uint64_t deadline_ns)
{
	uint64_t tick_before = (deadline_ns - (deadline_ns != 0)) / WHEEL_TICK_NS;
	uint64_t due = (tick_before > w->tick ? tick_before : w->tick) + 1;
	unsigned level = 0, shift = 0;
	while ((due >> shift) - (w->tick >> shift) > SLOT_MASK) {
		if (level == WHEEL_LEVELS - 1) {
			due = ((w->tick >> shift) + SLOT_MASK) << shift;
			break;
		}
		level++;
		shift += LEVEL_SHIFT;
	}
	return level * WHEEL_SLOTS + (uint32_t)((due >> shift) & SLOT_MASK);
}

void wheel_add(struct wheel *w, uint32_t ref, uint64_t deadline_ns)
{
	CHECK(ref != 0 && ref < WHEEL_HEAD);
	struct wheel_link *link = link_of(w, ref);
	CHECK(link->prev == 0);
	uint32_t slot = choose_slot(w, deadline_ns);
	uint32_t *head = head_of(w, slot);
	link->next = *head;
	link->prev = WHEEL_HEAD | slot;
	if (link->next != 0)
		link_of(w, link->next)->prev = ref;
	else
		mark_busy(w, slot);
	*head = ref;
	w->count++;
}

void wheel_remove(struct wheel *w, uint32_t ref)
{
	struct wheel_link *link = link_of(w, ref);
	if (link->prev == 0)
		return;
	if (link->next != 0)
		link_of(w, link->next)->prev = link->prev;
	if (link->prev & WHEEL_HEAD) {
		uint32_t slot = link->prev & ~WHEEL_HEAD;
		*head_of(w, slot) = link->next;
		if (link->next == 0)
			mark_empty(w, slot);
	} else {
		link_of(w, link->prev)->next = link->next;
	}
	*link = (struct wheel_link){};
	w->count--;
}

void wheel_replace(struct wheel *w, uint32_t from, uint32_t to)
{
	struct wheel_link link = *link_of(w, from);
	CHECK(link.prev != 0 && to != 0 && to < WHEEL_HEAD);
	*link_of(w, from) = (struct wheel_link){};
	*link_of(w, to) = link;
	if (link.next != 0)
		link_of(w, link.next)->prev = to;
	if (link.prev & WHEEL_HEAD)
		*head_of(w, link.prev & ~WHEEL_HEAD) = to;
	else
		link_of(w, link.prev)->next = to;
}

bool wheel_has(const struct wheel *w, uint32_t ref)
{
	return link_of(w, ref)->prev != 0;
}

struct nearest {
	uint64_t tick; /* start of the slot; UINT64_MAX: all are empty */
	uint32_t slot;
};

/* Count the slots from @from up to the next busy one, round the end of the level. It has one. */
static unsigned slots_to_busy(const struct wheel *w, unsigned level, unsigned from)
{
	unsigned word = from / 64;
	uint64_t rest = w->busy[level][word] >> from % 64;
	if (rest != 0)
		return (unsigned)__builtin_ctzll(rest);
	uint32_t twice = w->busy_words[level] * (UINT32_C(1) << WHEEL_WORDS | 1);
	word += 1 + (unsigned)__builtin_ctz(twice >> (word + 1));
	return word * 64 + (unsigned)__builtin_ctzll(w->busy[level][word % WHEEL_WORDS]) - from;
}

/* Busy slots of a level lie less than one lap behind that of w->tick. */
static struct nearest find_nearest(const struct wheel *w)
{
	struct nearest found = {.tick = UINT64_MAX};
	for (unsigned level = 0, shift = 0; level < WHEEL_LEVELS; level++, shift += LEVEL_SHIFT) {
		if (w->busy_words[level] == 0)
			continue;
		uint64_t here = w->tick >> shift;
		uint64_t number = here + slots_to_busy(w, level, here & SLOT_MASK);
		if (number << shift < found.tick) {
			found.tick = number << shift;
			found.slot = level * WHEEL_SLOTS + (uint32_t)(number & SLOT_MASK);
			if (found.tick == w->tick)
				break; /* it is being emptied */
		}
	}
	return found;
}

uint32_t wheel_pop(struct wheel *w, uint64_t now_ns)
{
	uint64_t now = now_ns / WHEEL_TICK_NS;
	struct nearest found = find_nearest(w);
	if (found.tick > now) {
		if (now > w->tick)
			w->tick = now;
		return 0;
	}
	w->tick = found.tick;
	uint32_t ref = *head_of(w, found.slot);
	wheel_remove(w, ref);
	return ref;
}

uint64_t wheel_next_ns(const struct wheel *w)
{
	uint64_t tick = find_nearest(w).tick;
	return tick > UINT64_MAX / WHEEL_TICK_NS ? UINT64_MAX : tick * WHEEL_TICK_NS;
}

/* Returns how many entries the slots of one word of busy have. */
static uint64_t validate_word(const struct wheel *w, unsigned level, unsigned word)
{
	static const uint32_t empty[64];
	uint64_t busy = w->busy[level][word], count = 0;
	CHECK((w->busy_words[level] >> word & 1) == (busy != 0));
	if (busy == 0 && memcmp(&w->head[level][(size_t)word * 64], empty, sizeof empty) == 0)
		return 0;
	unsigned shift = level * LEVEL_SHIFT;
	for (uint32_t slot = word * 64; slot < (word + 1) * 64; slot++) {
		uint32_t ref = w->head[level][slot];
		CHECK((busy >> slot % 64 & 1) == (ref != 0));
		/* A slot already begun holds something only while it is being emptied. */
		bool begun = ((w->tick >> shift) & SLOT_MASK) == slot;
		CHECK(ref == 0 || !begun || w->tick >> shift << shift == w->tick);
		uint32_t prev = WHEEL_HEAD | (level * WHEEL_SLOTS + slot);
		for (; ref != 0; ref = link_of(w, ref)->next) {
			CHECK(ref < WHEEL_HEAD);
			CHECK(link_of(w, ref)->prev == prev);
			CHECK(++count <= w->count);
			prev = ref;
		}
	}
	return count;
}

void wheel_validate(const struct wheel *w)
{
	uint64_t count = 0;
	for (unsigned level = 0; level < WHEEL_LEVELS; level++)
		for (unsigned word = 0; word < WHEEL_WORDS; word++)
			count += validate_word(w, level, word);
	CHECK(count == w->count);
}
