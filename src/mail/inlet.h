/* The way into a shard for threads that are none of its node: a bounded ring of bytes with any
 * number of writers and one reader. (The mailboxes have one writer a ring.) A writer takes its room
 * by one compare-and-swap, fills it, and marks the record as whole; the reader goes no further than
 * that, so a writer that is held up in between holds up those behind it and nobody else.
 *
 * The reader clears what it has read: whatever lies ahead of the writers is 0, and 0 means "not
 * whole yet". */
#pragma once

#include <stddef.h>

#include "base/bytes.h"

struct inlet;

/* @ring_bytes: a power of two, at least 4 times the longest record. NULL: out of memory. */
struct inlet *inlet_new(size_t ring_bytes);
void inlet_free(struct inlet *in);

/* ---- writers ---- */
/* Put one record, made of these parts; the first one is 8-byte aligned for its reader. 0: there,
 * and the reader is to be woken if it sleeps; -ENOBUFS: full; -EPIPE: closed. Does not wait. */
int inlet_put(struct inlet *in, const struct bytes *parts, unsigned n);
/* The same, but it counts as full beyond @most_bytes: the rest is kept for other records. */
int inlet_put_within(struct inlet *in, const struct bytes *parts, unsigned n, size_t most_bytes);

/* ---- the reader ---- */
/* Note how far the records are whole now: inlet_next() goes no further. */
void inlet_collect(struct inlet *in);
/* The next record up to the mark, or NULL. Valid until the next call. */
const void *inlet_next(struct inlet *in, size_t *ret_bytes);
/* There is a record that was not taken. */
bool inlet_has_news(const struct inlet *in);
/* Where the records end that writers have begun, whole or not; and has the reader got there? */
uint64_t inlet_end(const struct inlet *in);
bool inlet_has_passed(const struct inlet *in, uint64_t end);
/* Take no more. Waits for writers that are about to finish theirs, and collects these. */
void inlet_close(struct inlet *in);
