/* The lease table, and all that is found by a key or a hash. */
#pragma once

#include "engine/outbox/outbox.h"

/* What --max-memory bounds: entries and their index. */
static inline uint64_t table_bytes(const struct engine *e)
{
	return e->table.arena.used_bytes + e->table.leases.used_bytes + e->table.names.used_bytes -
	       e->table.texts_bytes;
}

/* The same without side records. */
static inline uint64_t table_net_bytes(const struct engine *e)
{
	uint64_t units = (sizeof(struct side) + ARENA_UNIT - 1) / ARENA_UNIT;
	return table_bytes(e) - e->table.n_sides * units * ARENA_UNIT;
}

/* ---- lease.c ---- */
map_hash_fn lease_hash;
/* Reference of the key's entry, or 0. An entry that is over is removed. */
uint32_t lease_find(struct engine *e, uint64_t hash, struct bytes key);
/* True: no key of this hash has an entry, not even one that is over. */
bool lease_is_absent(const struct engine *e, uint64_t hash);
/* True: this thread's part of the budgets has room for an entry with so much key and value. */
bool lease_has_room(const struct engine *e, size_t data_bytes);
/* The same for an entry that a master learns. It may go a little beyond the limit of bytes. */
bool lease_fits_back(struct engine *e, size_t data_bytes);
/* The lock that readers of this node see, or NULL. */
struct lease *lease_shown(struct engine *e, uint64_t hash, struct bytes key);
/* Store the promise that a TRYLOCK asks for; 0: no room. */
uint32_t lease_new(struct engine *e, uint64_t hash, const struct msg *m);
/* Remove an entry that was released or is over. Its ballot stays in a tombstone; waiters are woken.
 */
void lease_end(struct engine *e, uint64_t hash, uint32_t ref);
/* Remove a promise that its coordinator has given up. Nobody is woken, for two waiters could wake
 * each other with their own failures for ever. */
void lease_withdraw(struct engine *e, uint64_t hash, uint32_t ref);
/* The promise is a lock: a majority has granted it. */
void lease_confirm(struct engine *e, uint64_t hash, uint32_t ref);
/* Ask the other masters, after T_promise, whether a client can still hold this lock. A promise
 * keeps that order until it is a lock. */
void lease_verify(struct engine *e, uint32_t ref);
/* Store another value. Returns the entry's reference, which may be new; 0: no room, and nothing has
 * changed. */
uint32_t lease_set_value(struct engine *e, uint64_t hash, uint32_t ref, struct bytes value);
/* The lease gets a later end that another master has reported; replicas hear of it. */
void lease_take_end(struct engine *e, struct lease *l, uint64_t end_ns);

static inline struct version lease_vb(const struct engine *e, const struct lease *l)
{
	if (l->side == 0)
		return (struct version){l->token, l->cid, 0};
	return ((struct side *)arena_at(&e->table.arena, l->side))->vb;
}

static inline struct version lease_pb(const struct engine *e, const struct lease *l)
{
	if (l->side == 0)
		return (struct version){l->token, l->cid, 0};
	return ((struct side *)arena_at(&e->table.arena, l->side))->pb;
}

static inline bool lease_has_first_value(const struct engine *e, const struct lease *l)
{
	return version_cmp(lease_vb(e, l), (struct version){l->token, l->cid, 0}) == 0;
}

/* The entry has none from now on. */
void lease_drop_side(struct engine *e, struct lease *l);
uint64_t lease_last_op(const struct engine *e, const struct lease *l);
/* May this coordinator write or release in one round, without PREPARE? */
bool lease_is_sticky(const struct engine *e, const struct lease *l, uint16_t slot);
/* The side record, made when it is needed; NULL: no room. */
struct side *lease_side(struct engine *e, struct lease *l);
void lease_raise_maxn(struct engine *e, uint32_t ref, uint64_t n);
/* The highest ballot that was refused or released for a key without an entry. */
uint64_t free_maxn(const struct engine *e, uint64_t hash);
/* Set and clear flags, and keep the counts. */
void lease_flags(struct engine *e, struct lease *l, uint16_t set, uint16_t clear);
/* The latest time to look at an entry: its end. A verification has to ask a moment before, for the
 * answers may bring a later end. So does a promise: a reason to verify it moves no timer. */
uint64_t lease_last_look_ns(const struct engine *e, const struct lease *l);
/* Look at the entry again after T_promise, or at its last look if that is earlier. */
void lease_rearm(struct engine *e, uint32_t ref);

/* Read the next entry of a peer's report or log; false: it is malformed. A faulty peer must not
 * shut a key for good, so the remaining time is cut to what no true lease exceeds. */
bool report_next(const struct engine *e, struct bytes *rest, struct sync_entry *ret);
/* Entries that other nodes have reported (protocol.md 2.8). 0 or false: no room. */
uint32_t lease_add_reported(struct engine *e, uint64_t hash, const struct sync_entry *s);
/* Count one more report of the same instance. Returns the entry's reference, which may be new. */
uint32_t lease_add_report(
	struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s);
/* Store the later value of @s as a learned copy, if there is room. The entry may move. */
void lease_learn_value(struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s);
/* Put the reported lock in the place of @ref, an entry that holds a key alone. */
uint32_t lease_replace(
	struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s, uint16_t flags);
/* Enough masters have reported the entry: from now on this master holds it. */
void lease_accept_reports(struct engine *e, struct lease *l);
void learn_forget_reports(struct engine *e, struct lease *l);
/* The key is in doubt until @until_ns, because of @uid; {0, 0}: of any instance so far. */
void lease_put_in_doubt(struct engine *e, uint32_t ref, struct ballot uid, uint64_t until_ns);
/* An entry for a key on which this master does not vote. */
uint32_t lease_block(struct engine *e, uint64_t hash, struct bytes key);
/* A RELEASE or ABORT came while the slot is recovered. The master does not acknowledge it, but
 * notes it if the slot is yet to be settled, so that earlier reports do not bring the lock back. */
void lease_note_end(struct engine *e, uint64_t hash, const struct msg *m);
/* What other masters have answered about this entry does not count any more. */
void promise_drop_answers(struct engine *e, struct lease *l);
/* A replica's copy, and one more report of it. */
uint32_t lease_copy(struct engine *e, uint64_t hash, const struct sync_entry *s);
bool lease_copy_again(struct engine *e, uint64_t hash, uint32_t ref, const struct sync_entry *s);

/* An entry that this master held before its start. 0: no room. */
uint32_t lease_restore(struct engine *e, uint64_t hash, const struct sync_entry *s);

/* ---- gather.c ---- */
struct gathered {
	uint64_t hash;
	uint32_t ref;
};

int key_cmp(struct bytes a, struct bytes b);
uint64_t slot_first_hash(const struct engine *e, uint16_t slot);
/* Collect the entries of one segment of @slot from hash @from on, in the order of hash and key.
 * Returns where the next segment begins; 0: the slot has no more. */
uint64_t slot_gather(const struct engine *e, uint16_t slot, uint64_t from,
	struct gathered ret[MAP_SEGMENT_SLOTS], unsigned *ret_n);

/* ---- names.c ---- */
map_hash_fn name_hash;
uint32_t name_take(struct engine *e, struct bytes name); /* 0: no name, or no room */
void name_drop(struct engine *e, uint32_t ref);
struct bytes name_at(const struct engine *e, uint32_t ref);
void names_tick(struct engine *e);

/* ---- attempts.c ---- */
map_hash_fn aborted_hash;
/* This coordinator has given up its attempt @n. */
void aborted_remember(struct engine *e, uint64_t n, uint32_t lease_ms);
void aborted_tick(struct engine *e);
/* What the coordinator answers to QUERY. False: nothing, because the attempt is of another
 * incarnation, or still runs. */
bool attempt_answer(const struct engine *e, const struct msg *m, struct msg *ret);

/* ---- journal.c: which instances of a slot have changed ---- */
static inline struct slot_log *log_of(const struct engine *e, uint16_t slot)
{
	return &e->logs.slots[slot / e->cfg.threads];
}

static inline struct log_record *record_at(const struct engine *e, uint16_t slot, uint64_t number)
{
	size_t ring = (size_t)(slot / e->cfg.threads) * LOG_RECORDS;
	return &e->logs.records[ring + number % LOG_RECORDS];
}

static inline struct follower *follower_at(const struct engine *e, uint32_t ref)
{
	return (struct follower *)(void *)e->logs.followers + (ref - 1);
}

static inline uint32_t first_follower(const struct engine *e, uint16_t slot)
{
	return (uint32_t)(slot / e->cfg.threads) * REPLICAS_MAX + 1;
}

void logs_init(struct engine *e);
void log_append(struct engine *e, uint64_t hash, const struct lease *l);

/* What replicas see of this entry is changing. */
static inline void log_changed(struct engine *e, uint64_t hash, const struct lease *l)
{
	if (e->now.slow_ns < e->logs.until_ns)
		log_append(e, hash, l);
}

/* The slot has changed without a record, so its replicas have to copy it anew. */
void log_break(struct engine *e, uint16_t slot);
/* A replica copies the slot and will follow its log: go on recording. */
void log_keep(struct engine *e, uint16_t slot);
void log_record_on(struct engine *e, struct slot_log *log);
uint64_t log_interval_ns(const struct engine *e);
/* When to answer a replica, now that something has changed. */
uint64_t log_batch_due_ns(const struct engine *e, const struct follower *f);
void log_answer_at(struct engine *e, uint32_t ref, uint64_t due_ns);
