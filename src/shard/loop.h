/* A shard: one thread's engine, client connections and peer links, driven by src/env. */
#pragma once

#include "env/env.h"
#include "shard/state/shard.h"

/* @memory: zeroed, engine_memory_bytes() long. NULL: out of memory. */
struct shard *shard_new(const struct shard_config *cfg, struct env *env, struct mailbox *mail,
	const struct clocks *now, void *memory, size_t memory_bytes);
/* Guests that wait still are answered, and more are not let in. */
void shard_free(struct shard *s);
struct env_handler shard_handler(struct shard *s);
/* engine_restore() and engine_restored(), before its loop begins. */
bool shard_restore(struct shard *s, const struct sync_entry *held);
void shard_restored(struct shard *s);
/* Likewise: its engine begins anew in its memory, which is zeroed again. */
void shard_forget(struct shard *s, void *memory);
/* engine_holds_nothing() of this shard. */
bool shard_holds_nothing(const struct shard *s, uint64_t *ret_top_n);
/* For engine_peek(). It stays as long as the memory it was given, also after shard_free(). */
const struct engine *shard_engine(const struct shard *s);
