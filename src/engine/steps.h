/* The engine's side of peek.c, for readers in other threads: which steps are over. */
#pragma once

#include "engine/coordinator/coordinator.h"
#include "engine/engine.h"

/* Hidden from the sanitizers: see peek.c. */
#define UNWATCHED [[gnu::no_sanitize("address", "thread", "undefined")]]
/* On both sides of all that a step changes; plain stores on x86. */
UNWATCHED static inline void step_begins(struct engine *e)
{
	uint64_t steps = atomic_load_explicit(&e->steps, memory_order_relaxed);
	atomic_store_explicit(&e->steps, steps + 1, memory_order_relaxed);
	atomic_thread_fence(memory_order_release);
}
UNWATCHED static inline void step_ends(struct engine *e)
{
	uint64_t steps = atomic_load_explicit(&e->steps, memory_order_relaxed);
	atomic_store_explicit(&e->steps, steps + 1, memory_order_release);
}
