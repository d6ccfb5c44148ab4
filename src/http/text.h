/* Text that a program elsewhere reads: what a user wrote stays text in it. */
#pragma once

#include "base/buf.h"
#include "wire/resp.h"

/* Append formatted text. Where memory is out nothing is added and @b->max becomes 1: text_failed().
 */
[[gnu::format(printf, 2, 3)]] void put(struct buf *b, const char *format, ...);
static inline bool text_failed(const struct buf *b)
{
	return b->max == 1;
}

/* A label's value of Prometheus' text format, in its quotes. */
void put_label(struct buf *b, struct bytes value);
/* A reply as JSON. Maps become objects, and bytes that are no UTF-8 the characters U+0080 to
 * U+00FF, as `locker --json` has them. */
void put_json(struct buf *b, const struct resp_value *v);
void put_json_string(struct buf *b, struct bytes s);
