/* The notation of scripts.
 *
 * An act is {ms, who, what, node, lease in ms, repetitions}: {10, B, LOCK, 2, 100, 1} says that
 * client B asks node 2 at 10 ms for a lock of 100 ms, and asks once more when it is refused. */
#pragma once

#include "place.h"

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* what an act leaves out is 0 */

enum { A, B, C, D, E, F };
#define ACTS  (const struct act[])
#define N(id) (1u << (id))
#define AT_REST                                                                                    \
	.ms = 2400, .attempt_ms = SERVER_ATTEMPT_MS, .max_lease_ms = 40000, .unslewed = true,      \
	.rests = true, .last_words = true, .without = UNNOTICED
