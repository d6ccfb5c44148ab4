/* All that an engine remembers. No function here changes anything. */
#pragma once

#include <stdatomic.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/prng.h"
#include "engine/memory/arena.h"
#include "engine/memory/map.h"
#include "engine/memory/tomb.h"
#include "engine/memory/wheel.h"
#include "engine/state/lease.h"
#include "engine/state/operation.h"
#include "engine/state/queue.h"
#include "engine/state/recovery.h"
#include "engine/state/releases.h"
#include "engine/state/replica.h"
#include "wire/sync.h"

#define NS_PER_MS UINT64_C(1000000)

#define EPOCH_US UINT64_C(1577836800000000) /* 2020-01-01 UTC: ballots count from there */

#define PROBE_REQ (UINT64_C(1) << 63) /* marks `req` of a promise's own questions */

enum {
	ABORTED_MAX = 65536,   /* aborted attempts remembered for QUERY */
	TOMB_BUCKETS = 131072, /* of a shard: 1 MiB, which a core's cache holds */
	LIMBO_MAX = 512,       /* blocks whose views may still be in effects */
	STEP_BLOCKS = 96,      /* room kept for the blocks a batch of actions disposes of */
	NAMES_IDLE_MAX = 1024, /* names without an entry that are kept, ... */
	IDLE_NAME_ROOM = 2048, /* ... but only one for so many bytes of a thread's share */
	NAMES_SWEEP = 16,      /* and how many of the others go at a time */
	EXPIRY_BATCH = 16,     /* entries whose end is looked at together */
	STEP_EFFECTS = 40,     /* room kept for the effects of a batch of actions */
	STEP_LOOKS_MAX = 64,   /* of watchers at their keys */
	BACKOFF_CAP_MS = 50,
	GIVE_WAY_MS_MAX = 200, /* the longest pause for a round trip that is not measured */
	SYNC_SEGMENTS = 16,    /* of the table, looked at for one report or one slice of settling */
	DOUBT_PARTS = 8,       /* a SHADOW is asked about after T_att over this */
	LAST_LOOK_PARTS = 8,   /* a copy is verified T_att over this before its end */
	PASS_ON_PARTS = 4,     /* a vote is passed on after T_att over this */
	BACKGROUND_PARTS =
		2, /* who asks at leisure rests so many times as long as an answer took */
	BACKGROUND_MAX_MS = 5,
	OBSERVERS_PART = 4,      /* of all operations at most so many are observers */
	OPS_SPARE_PART = 8,      /* and so many are left for what does not wait: holders extend */
	TOLD_MAX = 256,          /* places for numbers that readers were told */
	REPEATED_MAX = 4096,     /* releases that some master has not acknowledged */
	BACKGROUND_SEGMENTS = 2, /* settled in one go at leisure */
	REPAIRS_SPARE = 16,      /* a heal pass asks for no more when a 16th of its room is left */
	REPAIRS_HINTED = 4,      /* clients who extend what is not there get a quarter of it */
	POLL_MS = 1000,      /* so often a waiter tries by itself, or reminds the queue owner of its
				ticket */
	PROMISE_CAP_MS = 50, /* T_prom */
	RTT_START_NS = 1000000,
	PART_ALIGN = 4096, /* each part of an engine's memory begins on a page of its own */
};

static_assert(2 * COPY_ENTRIES + STEP_BLOCKS <= LIMBO_MAX, "one answer is one step");

struct aborted {
	uint64_t n;
	uint64_t until_ns; /* fast clock */
};

struct block {
	uint32_t ref;
	uint32_t bytes;
};

/* Who votes, and which of them are linked. */
struct masters {
	uint8_t majority, blocking;
	uint8_t self_index; /* among the masters, or NO_MASTER */
	uint8_t index_of[NODE_ID_MAX + 1];
	uint16_t links_up; /* bit per master index */
	bool linked[NODE_ID_MAX + 1];
	uint64_t unlinked_ns[NODE_ID_MAX + 1]; /* slow clock: when its link went away last */
	uint32_t configs;                      /* counts configurations */
	uint32_t void_next;       /* op index: rounds from here on may be of an older one */
	uint64_t changed_fast_ns; /* when the last configuration came */
	uint64_t changed_ns;      /* slow clock: when the masters changed last */
	/* Before that change. */
	bool changed;            /* there was one since the first configuration */
	bool departed_up;        /* cfg.departed, at index cfg.n_masters, is linked */
	uint16_t before;         /* bit per index, the departed one included */
	uint8_t blocking_before; /* their blocking set */
	uint16_t there_before;   /* of them, those that were linked then, or a moment before */
};

/* What a step says, and the ballots that it may use. */
struct outbox {
	struct effects *fx;
	uint64_t hlc;
	uint64_t ceiling, ceiling_asked;
	struct block limbo[LIMBO_MAX]; /* effects may refer to them still */
	uint32_t n_limbo;
	struct result nobody; /* for a client that is gone */
};

struct table {
	struct arena arena;
	struct map leases;
	struct budgets budgets; /* what leases and their bytes may have */
	struct wheel wheel;     /* slow clock; of leases */
	struct tombs tombs;
	struct releases releases;  /* by key and value */
	struct releases guards;    /* the others, by their guard: they are many more */
	uint64_t told_n[TOLD_MAX]; /* by hash: the highest ballot that a reader heard was refused */
	uint64_t learnt_n; /* the highest ballot in the reports by which a slot began to vote */
	uint64_t n_leases, n_promises, n_hidden, n_reported, n_in_doubt, n_in_repair;
	uint64_t n_sides;
	uint64_t texts_bytes;          /* of the arena, in blocks of text_alloc() */
	uint64_t disposed_texts_bytes; /* of those, in blocks that the next step frees */
	uint64_t voted_ns;             /* slow clock: the last promise was stored; 0: none yet */
	struct map names;
	uint64_t names_idle, names_idle_max, names_cursor;
	uint32_t last_name; /* found last, or 0: the locks of a pipeline have one client */
	/* Attempts of this node's clients that were given up. */
	struct map aborted_map;
	struct aborted aborted[ABORTED_MAX];
	uint32_t aborted_head, n_aborted;
	uint64_t forgotten_n; /* the highest that had to make room before its time */
};

enum { RACERS_MAX = 256 };

/* Operations in flight. */
struct ops {
	uint8_t *pool;
	size_t stride;
	struct answer *answers; /* MASTERS_MAX for each operation */
	uint32_t free, used, touched;
	uint64_t *trying;            /* a bit for each operation: an attempt to take a lock runs */
	struct wheel wheel;          /* fast clock */
	uint32_t run_head, run_tail; /* op index + 1: work to go on with */
	uint32_t last_watcher;       /* of that list; 0: it has none */
	struct map waiting;          /* by tag: operations that EV_CANCEL may name */
	uint64_t n_released;         /* in OPS_RELEASED */
	uint32_t racers[RACERS_MAX]; /* by key and kind: op_race(), index + 1 */
};

struct engine {
	struct engine_config cfg;
	_Atomic uint64_t steps; /* odd while one is under way: peek.c */
	struct engine_time now;
	enum node_status status;
	bool stopping;     /* since EV_STOP */
	uint8_t next_tick; /* the part with which the next EV_TICK begins */
	uint64_t attempt_ns, drift_ppm;
	uint64_t promise_ns; /* T_promise */
	uint64_t wait_ns;    /* T_wait */
	uint64_t landed_ns;  /* after that nothing of a message sent now can land */
	uint64_t rtt_ns;
	struct prng prng;
	uint64_t slow_round_at_ns; /* fast clock; before that no slow round counts for rtt_ns */
	uint64_t lead_at_ns;       /* fast clock; before that no ballot takes a lead */
	struct masters masters;
	struct outbox out;
	struct table table;
	struct logs logs;
	struct copies copies;
	struct recovery recovery;
	struct repairs repairs;
	struct ops ops;
	const struct op_steps *op_steps;
	struct queues queues;
	struct tickets tickets;
	struct master_silence silence;
	const struct queue_hooks *hooks;
	/* Tells recovery that an entry goes during its verification. */
	void (*unverified)(struct engine *e, uint64_t hash, const struct lease *l);
	struct engine_stats stats;
};

enum {
	NO_MASTER = 0xff,
	NO_SLOT = 0xffff,
	ROUND_MASK = 0x7fffffff /* the top bit of `req` marks probes */
};

/* From a table in a word: popcount is a call into libgcc on the oldest x86-64. */
static inline unsigned count_bits(uint16_t mask)
{
	const uint64_t of_nibble = UINT64_C(0x4332322132212110);
	unsigned n = 0;
	for (; mask > 15; mask >>= 4)
		n += of_nibble >> 4 * (mask & 15) & 15;
	return n + (of_nibble >> 4 * mask & 15);
}

/* This node is to stop, and has links to a majority of masters without itself. */
static inline bool master_lingers(const struct engine *e)
{
	return e->stopping && count_bits(e->masters.links_up) >= e->masters.majority;
}

static inline struct lease *lease_at(const struct engine *e, uint32_t ref)
{
	return arena_at(&e->table.arena, ref);
}

static inline struct bytes lease_key(const struct lease *l)
{
	return bytes_of(l->data, l->key_bytes);
}

static inline struct bytes lease_value(const struct lease *l)
{
	return bytes_of(l->data + l->key_bytes, l->value_bytes);
}

static inline struct ballot lease_uid(const struct lease *l)
{
	return (struct ballot){l->token, l->cid};
}

static inline uint16_t slot_of(const struct engine *e, uint64_t hash)
{
	return hash_slot(hash, e->cfg.slots);
}

static inline uint64_t lease_held_ns(const struct lease *l, const struct engine_time *now)
{
	int64_t held_ns = (int64_t)now->slow_ns - l->since_ns;
	return held_ns > 0 ? (uint64_t)held_ns : 0; /* lease_new() */
}

/* No master keeps a lease for longer. A peer that says so is not believed. */
static inline uint64_t remaining_max_ns(const struct engine *e)
{
	return UINT64_C(2) * e->cfg.max_lease_ms * NS_PER_MS;
}

static inline bool lease_is_live(const struct lease *l)
{
	return (l->flags & LEASE_NOT_LIVE) == 0;
}

/* What a replica's readers may see: confirmed and not in doubt. */
static inline bool lease_is_visible(const struct lease *l)
{
	return (l->flags & LEASE_UNSEEN) == 0;
}

/* Does this master have to ask others about it, before it ends? */
static inline bool lease_is_asked_about(const struct lease *l)
{
	return (l->flags & (LEASE_UNCONFIRMED | LEASE_VERIFY)) != 0;
}

/* The one instance because of which the key is in doubt, or {0, 0}. A repair that has taken a
 * report in has put another instance in its place. */
static inline struct ballot lease_doubted(const struct lease *l)
{
	return (l->flags & LEASE_VERIFY) && l->cid != 0 ? lease_uid(l) : (struct ballot){};
}

static inline bool slot_votes(const struct engine *e, uint16_t slot)
{
	return e->recovery.slot_state[slot] == SLOT_VOTES;
}

/* Its entries are being counted. None ends before that is over: another may be behind it. */
static inline bool slot_is_learnt(const struct engine *e, uint16_t slot)
{
	return e->recovery.slot_state[slot] == SLOT_LEARNS ||
	       e->recovery.slot_state[slot] == SLOT_KEPT;
}

/* This node's readers get answers. */
static inline bool slot_readable(const struct engine *e, uint16_t slot)
{
	return slot_votes(e, slot) || e->recovery.slot_state[slot] == SLOT_COPIES ||
	       (e->recovery.slot_state[slot] == SLOT_KEPT && e->recovery.slot_voted[slot]);
}

static inline uint16_t shard_slots(const struct engine_config *cfg)
{
	return (uint16_t)((cfg->slots + cfg->threads - 1) / cfg->threads);
}

static inline struct op *op_at(const struct engine *e, uint32_t index)
{
	return (struct op *)(void *)(e->ops.pool + (size_t)index * e->ops.stride);
}

static inline struct bytes op_key(const struct engine *e, const struct op *op)
{
	(void)e;
	return op->key;
}

static inline struct bytes op_value(const struct engine *e, const struct op *op)
{
	(void)e;
	return op->value;
}

static inline struct bytes op_new_value(const struct engine *e, const struct op *op)
{
	(void)e;
	return op->new_value;
}

static inline struct bytes op_client(const struct engine *e, const struct op *op)
{
	(void)e;
	return op->client;
}

static inline struct bytes answer_value(const struct engine *e, const struct answer *a)
{
	return a->block == 0 ? (struct bytes){}
			     : bytes_of(arena_at(&e->table.arena, a->block), a->value_bytes);
}

static inline struct queue *op_queue(const struct engine *e, const struct op *op)
{
	return &e->queues.pool[op->queue - 1];
}
