/* The shard engine: lease table, votes, rounds, waiters of one shard.
 *
 * One event and the time in, effects out, in the order to carry them out. No clock, no socket, no
 * allocation: memory is handed over once at engine_init().
 * Owner  one shard thread.
 * Source protocol.md (the rules), frontend/commands.md (the outcomes). Begin with README.md. */
#pragma once

#include "engine/state/events.h"

/* Bytes of address space the engine wants (reserve, do not commit: pages are touched as needed).
 * 0: a limit in @cfg is out of range. */
size_t engine_memory_bytes(const struct engine_config *cfg);

/* T_wait and D_Q of protocol.md 2.1: how long after its start a master that lost its memory waits
 * before it asks the others, and before it votes without them. Only a node without peers is in
 * quarantine for the longer time. */
uint64_t engine_restart_wait_ns(uint32_t attempt_ms, uint32_t drift_ppm);
uint64_t engine_quarantine_ns(uint32_t max_lease_ms, uint32_t attempt_ms, uint32_t drift_ppm);

/* The beginning of that memory has what requests touch all over, whatever their key: tombstones,
 * and operations. On small pages many a look-up there would first wait for the address of its page.
 */
enum { ENGINE_HOT_BYTES = 4 * 1024 * 1024 };

struct engine;
struct sync_entry;

/* Build an engine inside [mem, mem+bytes): zeroed, 64-byte aligned, at least
 * engine_memory_bytes(). It starts in NODE_QUARANTINE. */
struct engine *engine_init(
	const struct engine_config *cfg, const struct engine_time *now, void *mem, size_t bytes);

/* One step. @fx is emptied first. EV_TICK stops early when @fx fills up: engine_wait_ns() is 0
 * then. */
void engine_step(struct engine *e, const struct engine_time *now, const struct event *ev,
	struct effects *fx);

/* Nanoseconds until the next EV_TICK is due: 0 now, UINT64_MAX none. */
uint64_t engine_wait_ns(const struct engine *e, const struct engine_time *now);

/* Warm the cache lines that operations on these keys will touch, for so many keys at most. */
enum { ENGINE_PREFETCH_MAX = 16 };

void engine_prefetch_leases(const struct engine *e, const uint64_t *hashes, unsigned n);

/* The same of the operation whose round @reply answers. */
void engine_prefetch_round(const struct engine *e, const struct msg *reply);

/* Its memory grows at these places: all from there on is untouched yet, for megabytes at least. */
enum { ENGINE_GROWS = 2 };

void engine_grows_at(const struct engine *e, uint8_t *ret[ENGINE_GROWS]);

/* Highest ballot n known here, and learning one from elsewhere (frame headers carry it). */
uint64_t engine_hlc(const struct engine *e);

void engine_hlc_merge(struct engine *e, uint64_t n);

/* Nothing is held here that a restart would forget: it votes in all its slots and has no entry of
 * any kind. *ret_top_n: the highest ballot that it has ever accepted, refused, sealed or heard of.
 */
bool engine_holds_nothing(const struct engine *e, uint64_t *ret_top_n);

/* For how long any lease lasts still that this master may have voted for, counted from its last
 * step; 0: there is none. */
uint64_t engine_left_ns(const struct engine *e);

/* After EV_STOP: for how long the other masters may still need this one to repair a young lock; 0:
 * it can stop. That is never longer than engine_linger_max_ns(). */
uint64_t engine_linger_ns(const struct engine *e, const struct engine_time *now);
uint64_t engine_linger_max_ns(uint32_t attempt_ms, uint32_t drift_ppm);

/* Tell all that this master holds, after its last step. */
void engine_save(
	const struct engine *e, void (*each)(void *arg, const struct sync_entry *held), void *arg);

/* Before the first step: take back what was saved in the life before this one, the entries of other
 * shards left out. It counts if this master votes without asking others, and is forgotten if it
 * asks them. False: no room, or the key is there already. */
bool engine_restore(struct engine *e, const struct sync_entry *held);
/* All that was saved is back. Also for a shard that held nothing, and if no shard did. */
void engine_restored(struct engine *e);

void engine_stats(const struct engine *e, struct engine_stats *ret);

/* Only what counts up is true in it; for who looks often. */
const struct engine_stats *engine_counters(const struct engine *e);

/* Now and then, between steps: let other shards have what this one does not need of the budgets. */
void engine_trim_budgets(struct engine *e);

struct scan_item {
	struct bytes key, value, client;
	uint64_t token, remaining_ns, held_ns;
	uint8_t node;
};

/* Walk confirmed live entries in hash order from @cursor (0: start) calling @each; returns the
 * next cursor, 0 when done. Visits whole segments until at least @count entries were seen. An
 * entry there during the whole walk is seen at least once. Cursors fit 32 bits. */
uint64_t engine_scan(const struct engine *e, const struct engine_time *now, uint64_t cursor,
	unsigned count, void (*each)(void *arg, const struct scan_item *item), void *arg);

/* Clients of this node that stand in line for the key. */
uint32_t engine_waiters(const struct engine *e, struct bytes key);

struct line_item {
	struct bytes key;
	uint32_t waiters; /* as engine_waiters() */
};

/* The longest lines, longest first; at most @max, and no more than LINES_SHOWN_MAX. */
enum { LINES_SHOWN_MAX = 64 };

unsigned engine_lines(const struct engine *e, unsigned max, struct line_item *ret);

enum peek {
	PEEK_HELD,
	PEEK_FREE,
	PEEK_NOTREADY, /* as OUT_NOTREADY */
	PEEK_BUSY,     /* a step that takes long was under way all the time */
};

struct peeked {
	uint64_t token;
	uint64_t end_ns;  /* slow clock of the engine: it is over then, whatever PEEK_HELD says */
	int64_t since_ns; /* likewise */
	uint16_t value_bytes;
	uint8_t node;
};

/* What OP_READ would find, from any thread: takes no lock, makes no call, changes nothing. The
 * engine's memory has to be there. @value: VALUE_MAX_BYTES long; what it holds without PEEK_HELD
 * says nothing. */
enum peek engine_peek(const struct engine *e, uint64_t hash, struct bytes key, struct peeked *ret,
	uint8_t *value);

/* Walks everything; aborts on a broken invariant. For tests. */
void engine_validate(const struct engine *e);
