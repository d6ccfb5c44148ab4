/* A lease that ends after the time it is given, even if that is earlier than before (protocol.md
 * 2.6, *shorten*).
 *
 * EXTEND only lengthens, so late and repeated ones do no harm. Shortening needs an order: masters
 * have one for writes. So the coordinator writes the value anew, with PREPARE and an ACCEPT that
 * carries MSG_SHORTEN. A master that acknowledged an EXTEND between the two keeps the later end,
 * and refuses a new value. */
#pragma once

#include "engine/coordinator/coordinator.h"

/* True if @l lasts longer than the client of @op asked for. */
bool shorten_is_due(const struct engine *e, const struct op *op, const struct lease *l);
/* Write the value anew. @op holds it as its new value. */
void shorten_start(struct engine *e, struct op *op);
/* The key of @op has turned out free. True if @op is a LOCK that has written nothing: it goes back
 * to taking the key. */
bool shorten_back_to_lock(struct engine *e, struct op *op);
/* True if a promise tells of a later end than @op asks for. A master whose promise is not counted
 * would keep that end, and as queue owner wake nobody. */
bool shorten_cuts_a_promise(const struct engine *e, const struct op *op);
/* The masters that may be witnesses of a SHORTEN of @op, by their promises. One of the first
 * release would not refuse a new value whose other writers drop its last extension. */
uint16_t shorten_able(const struct engine *e, const struct op *op);
/* Count the masters that acknowledged the round and let go of the key in time. The key is free when
 * a majority has let go. */
unsigned shorten_count(const struct engine *e, const struct op *op);
