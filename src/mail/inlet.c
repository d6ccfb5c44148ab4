#include "mail/inlet.h"

#include <errno.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/check.h"

enum { LINE_BYTES = 128 }; /* neighbouring cache lines are fetched in pairs */

#define CLOSED (UINT64_C(1) << 63) /* in `tail` */
#define WRAP   UINT32_MAX          /* the next record is at the start of the ring */

struct record {
	_Atomic uint32_t bytes; /* of the body, or WRAP; 0: not whole yet */
	uint32_t unused;
};
static_assert(sizeof(struct record) == 8, "bodies must be 8-byte aligned");

/* Positions count bytes since the start and never wrap. */
struct inlet {
	alignas(LINE_BYTES) _Atomic uint64_t tail; /* end of what writers have taken */
	alignas(LINE_BYTES) _Atomic uint64_t head; /* what is before it is cleared */
	/* The reader's own. */
	alignas(LINE_BYTES) uint64_t next; /* the record to be taken next */
	uint64_t mark;
	uint8_t *data; /* all; immutable, as the next one */
	size_t ring_bytes;
};

struct inlet *inlet_new(size_t ring_bytes)
{
	CHECK(ring_bytes >= LINE_BYTES && (ring_bytes & (ring_bytes - 1)) == 0);
	struct inlet *in = aligned_alloc(LINE_BYTES, sizeof *in);
	if (in == NULL)
		return NULL;
	*in = (struct inlet){.data = calloc(1, ring_bytes), .ring_bytes = ring_bytes};
	if (in->data != NULL)
		return in;
	free(in);
	return NULL;
}

void inlet_free(struct inlet *in)
{
	if (in == NULL)
		return;
	free(in->data);
	free(in);
}

static struct record *record_at(const struct inlet *in, uint64_t position)
{
	return (void *)(in->data + (position & (in->ring_bytes - 1)));
}

static uint64_t left_in_lap(const struct inlet *in, uint64_t position)
{
	return in->ring_bytes - (position & (in->ring_bytes - 1));
}

static size_t record_bytes(size_t body_bytes)
{
	return sizeof(struct record) + ((body_bytes + 7) & ~(size_t)7);
}

/* ---- writers ---- */

/* Take room for @total bytes in one piece; *ret: where it begins. */
static int take_room(struct inlet *in, size_t total, size_t most_bytes, uint64_t *ret)
{
	uint64_t tail = atomic_load_explicit(&in->tail, memory_order_relaxed);
	for (;;) {
		if (tail & CLOSED)
			return -EPIPE;
		uint64_t left = left_in_lap(in, tail);
		uint64_t skip = left < total ? left : 0;
		/* With the release of the reader: what it gave back, it has cleared. */
		uint64_t head = atomic_load_explicit(&in->head, memory_order_acquire);
		bool stale = head > tail; /* others went on meanwhile */
		if (!stale && tail + skip + total - head > most_bytes)
			return -ENOBUFS;
		if (stale) {
			tail = atomic_load_explicit(&in->tail, memory_order_relaxed);
		} else if (atomic_compare_exchange_weak_explicit(&in->tail, &tail,
				   tail + skip + total, memory_order_relaxed,
				   memory_order_relaxed)) {
			if (skip != 0)
				atomic_store_explicit(
					&record_at(in, tail)->bytes, WRAP, memory_order_release);
			*ret = tail + skip;
			return 0;
		}
	}
}

int inlet_put(struct inlet *in, const struct bytes *parts, unsigned n)
{
	return inlet_put_within(in, parts, n, in->ring_bytes);
}

int inlet_put_within(struct inlet *in, const struct bytes *parts, unsigned n, size_t most_bytes)
{
	size_t bytes = 0;
	for (unsigned i = 0; i < n; i++)
		bytes += parts[i].len;
	size_t total = record_bytes(bytes);
	CHECK(bytes > 0 && total <= most_bytes / 4 && most_bytes <= in->ring_bytes);
	uint64_t at = 0;
	int r = take_room(in, total, most_bytes, &at);
	if (r != 0)
		return r;
	struct record *rec = record_at(in, at);
	uint8_t *to = (uint8_t *)(rec + 1);
	for (unsigned i = 0; i < n; i++) {
		if (parts[i].len > 0)
			memcpy(to, parts[i].p, parts[i].len);
		to += parts[i].len;
	}
	atomic_store_explicit(&rec->bytes, (uint32_t)bytes, memory_order_release);
	return 0;
}

/* ---- the reader ---- */

/* Give back what lies before @to. */
static void clear_until(struct inlet *in, uint64_t to)
{
	uint64_t from = atomic_load_explicit(&in->head, memory_order_relaxed);
	if (from == to)
		return;
	for (uint64_t n; from < to; from += n) {
		uint64_t left = left_in_lap(in, from);
		n = to - from < left ? to - from : left;
		memset(record_at(in, from), 0, n);
	}
	atomic_store_explicit(&in->head, to, memory_order_release);
}

void inlet_collect(struct inlet *in)
{
	uint64_t head = atomic_load_explicit(&in->head, memory_order_relaxed);
	while (in->mark - head < in->ring_bytes) {
		uint32_t bytes =
			atomic_load_explicit(&record_at(in, in->mark)->bytes, memory_order_acquire);
		if (bytes == 0)
			return;
		in->mark += bytes == WRAP ? left_in_lap(in, in->mark) : record_bytes(bytes);
	}
}

const void *inlet_next(struct inlet *in, size_t *ret_bytes)
{
	clear_until(in, in->next);
	if (in->next == in->mark)
		return NULL;
	struct record *rec = record_at(in, in->next);
	uint32_t bytes = atomic_load_explicit(&rec->bytes, memory_order_relaxed);
	if (bytes == WRAP) {
		in->next += left_in_lap(in, in->next);
		/* The record it makes room for may not be whole yet. */
		if (in->next == in->mark)
			return NULL;
		rec = record_at(in, in->next);
		bytes = atomic_load_explicit(&rec->bytes, memory_order_relaxed);
	}
	in->next += record_bytes(bytes);
	*ret_bytes = bytes;
	return rec + 1;
}

bool inlet_has_news(const struct inlet *in)
{
	uint64_t head = atomic_load_explicit(&in->head, memory_order_relaxed);
	if (in->next - head >= in->ring_bytes)
		return false;
	return atomic_load_explicit(&record_at(in, in->next)->bytes, memory_order_acquire) != 0;
}

uint64_t inlet_end(const struct inlet *in)
{
	return atomic_load_explicit(&in->tail, memory_order_relaxed) & ~CLOSED;
}

bool inlet_has_passed(const struct inlet *in, uint64_t end)
{
	return in->next >= end;
}

void inlet_close(struct inlet *in)
{
	uint64_t end = atomic_fetch_or_explicit(&in->tail, CLOSED, memory_order_relaxed) & ~CLOSED;
	for (inlet_collect(in); in->mark != end; inlet_collect(in))
		(void)sched_yield();
}
