/* Who waits for a key, and who watches it. */
#pragma once

#include "engine/operation/operation.h"

/* ---- queue.c: the waiters of this node ---- */
void queues_init(struct engine *e);
map_hash_fn queue_hash;
struct queue *queue_look_up(const struct engine *e, uint64_t hash, struct bytes key);
static inline struct queue *queue_find(const struct engine *e, uint64_t hash, struct bytes key)
{
	return e->queues.map.count == 0 ? NULL : queue_look_up(e, hash, key);
}
/* Join the waiters of the key, or in OPS_WATCH those who watch it. False: full. */
bool queue_join(struct engine *e, struct op *op);
/* Put @op at the end of its list in op_queue(); take it out of that list. Neither counts it. */
void queue_append(struct engine *e, struct op *op);
void queue_unlink(struct engine *e, const struct op *op);
/* Free an empty queue. */
void queue_drop(struct engine *e, struct queue *q);
bool queue_is_head(const struct engine *e, const struct op *op);
/* The first client of this node that wants the lock, or NULL. */
struct op *queue_head_of(const struct engine *e, uint64_t hash, struct bytes key);
/* Let @head try to take the lock. If an attempt runs, it tries once more after that. */
void queue_wake(struct engine *e, struct op *head);

/* ---- owners.c: which master keeps the queue of a key ---- */
/* Has the master at @index refused this attempt for something that no rival will withdraw? */
bool said_leftover(const struct engine *e, const struct op *op, unsigned index);
/* How many masters, linked or not, come before the one at @index in the key's rendezvous order.
 * Not those that have said STALE: no rival has their promise. */
unsigned masters_before(const struct engine *e, const struct op *op, unsigned index);
/* Index of the master that breaks a tie between rivals: the first in rendezvous order that may vote
 * in this attempt. Safety never depends on it. */
unsigned deciding_master(const struct engine *e, const struct op *op);
/* Index of the first linked master in that order that is not silent. It keeps the queue. */
unsigned ticket_owner(const struct engine *e, const struct op *op);

/* ---- tickets.c: the queue owner wakes the first waiter of all nodes ---- */
void tickets_init(struct engine *e);
map_hash_fn ticket_hash;
/* STAND: a node takes a ticket, or gives it back. */
void ticket_take(struct engine *e, uint8_t from, const struct msg *m);
/* Wake the lowest ticket below @before. @ended: the lock has just ended. False: there is none. */
bool ticket_wake_first(
	struct engine *e, uint64_t hash, struct bytes key, uint64_t before, bool ended);
/* Has this master woken a ticket of the key that is not @node's, and seen no attempt of it yet? */
bool ticket_is_woken(const struct engine *e, uint64_t hash, struct bytes key, uint8_t node);
/* Wake the first waiter, at this node or another. */
void queue_wake_first(struct engine *e, uint64_t hash, struct bytes key, bool ended);
/* The same, if the key is free here. This master may have missed the end. */
void ticket_wake_next(struct engine *e, uint64_t hash, struct bytes key);
/* The same; or verify the lock of this master, for the others may have none. */
void ticket_remind(struct engine *e, uint64_t hash, struct bytes key);
void queue_key_granted(struct engine *e, uint64_t hash, struct bytes key, uint8_t node);
/* This master has said HELD to a TRYLOCK of @node. If that came too late for its turn, wait longer.
 */
void ticket_refused(struct engine *e, uint64_t hash, struct bytes key, uint8_t node);
/* The lock has ended, and a waiter before @op was woken: look soon whether this master has the next
 * lock. */
void ticket_expect_next(struct engine *e, struct op *op);
/* How long to wait before the next look at a key whose end this master would not notice. */
uint64_t ticket_pause_ns(const struct engine *e, uint8_t *tries);
/* Does this master notice when the key ends? Only a lock says so, no promise. */
bool end_is_noticed(struct engine *e, uint64_t hash, struct bytes key);
void tickets_link_down(struct engine *e, uint8_t node);
void tickets_tick(struct engine *e);
void tickets_run(struct engine *e);
void tickets_validate(const struct engine *e);

/* ---- waiter.c: the first waiter of this node gets a ticket ---- */
enum { YIELD_MS = 100 }; /* a waiter that has yielded tries by itself after this */
/* Wait for the key, and try again after @look_again_ns at the latest. */
void lock_park(struct engine *e, struct op *op, uint64_t look_again_ns);
uint64_t lock_wait_until_ns(const struct engine *e, const struct op *op);
void ticket_ask(struct engine *e, struct op *op);
/* The queue owner has answered STAND. */
void ticket_taken(struct engine *e, const struct msg *m);
/* TURN: the queue owner wakes the first waiter of this node. Other masters get their ticket back.
 */
void ticket_woken(struct engine *e, uint8_t from, const struct msg *m);
/* The waiter leaves without the lock: the queue owner may wake the next one. */
void ticket_give_back(struct engine *e, const struct op *op);
/* The attempt of @op is over. If its client does not wait, the queue owner may have taken it for
 * that of the first waiter of this node. So that one takes its ticket again. */
void ticket_used(struct engine *e, const struct op *op);
/* A RELEASE leaves this node. If the first waiter of all nodes is here, it tries right behind it.
 */
void ticket_hand_over(struct engine *e, uint64_t hash, struct bytes key);
/* A lock of the key has @ended at this node, or begun. If none begins, @head soon asks the queue
 * owner what it holds. */
void ticket_note_key(struct engine *e, struct op *head, bool ended);
/* The queue owner has answered that. If it still has a lock, the waiter tries by itself. */
void ticket_owner_answered(struct engine *e, struct op *op);
/* The timer of a waiter. False: it is to try by itself. */
bool ticket_look(struct engine *e, struct op *op);
/* Links or masters have changed: another master may be the queue owner. */
void ticket_check_owner(struct engine *e, struct op *op);
void lock_next_in_queue(struct engine *e, struct op *next, const struct op *left);
void queue_leave(struct engine *e, struct op *op);

/* ---- newcomer.c: a new waiter does not overtake one that has just been woken ---- */
/* At the queue owner, after a RELEASE from @node: is a waiter of another node next? */
bool newcomers_must_yield(struct engine *e, uint64_t hash, struct bytes key, uint8_t node);
/* Note the key if an answer to the RELEASE @op says so. */
void newcomers_note(struct engine *e, const struct op *op);
/* Park the first waiter of this node before its first attempt. False: it need not yield. */
bool newcomer_yields(struct engine *e, struct op *op);

/* ---- watch.c: WAITFOR, WAITRELEASE ---- */
void watch_start(struct engine *e, struct op *op);
void watch_run(struct engine *e, struct op *op);
void queue_key_ended(struct engine *e, uint64_t hash, struct bytes key);
void queue_key_missed(struct engine *e, uint64_t hash, struct bytes key);
void queue_key_held(struct engine *e, uint64_t hash, struct bytes key);
void queue_slot_copied(struct engine *e, uint16_t slot);

/* ---- observe.c ---- */
/* True if the key of @op is in doubt or in repair here. */
bool key_is_in_doubt(struct engine *e, const struct op *op);
void observe_start(struct engine *e, struct op *op);
/* Tell the client what has changed since it was told last. */
void observe_look(struct engine *e, struct op *op);
/* All observers of the key look at the end of this step. */
void observers_wake(struct engine *e, const struct queue *q);
void observe_validate(const struct engine *e, const struct op *op);
[[gnu::cold]] void queue_key_changed(struct engine *e, struct bytes key);
void queue_all_changed(struct engine *e);
void queue_lease_over(struct engine *e, const struct lease *l);

/* ---- hooks.c ---- */
extern const struct queue_hooks queue_hooks;
