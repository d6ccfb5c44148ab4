/* What a step sends, and to which masters; ballots and clock margins. */
#pragma once

#include "engine/state/state.h"

/* ---- reports to the queues, see struct queue_hooks ---- */
static inline bool has_waiters(const struct engine *e)
{
	return e->queues.map.count + e->tickets.used > 0;
}

static inline void key_ended(struct engine *e, uint64_t hash, struct bytes key)
{
	if (has_waiters(e))
		e->hooks->ended(e, hash, key);
}

static inline void key_end_missed(struct engine *e, uint64_t hash, struct bytes key)
{
	if (has_waiters(e))
		e->hooks->missed(e, hash, key);
}

static inline void key_held(struct engine *e, uint64_t hash, struct bytes key)
{
	if (e->queues.map.count > 0)
		e->hooks->held(e, hash, key);
}

static inline void key_changed(struct engine *e, struct bytes key)
{
	if (e->queues.n_observers > 0)
		e->hooks->changed(e, key);
}

static inline void key_lease_over(struct engine *e, const struct lease *l)
{
	if (e->queues.n_observers > 0)
		e->hooks->lease_over(e, l);
}

static inline void all_keys_changed(struct engine *e)
{
	if (e->queues.n_observers > 0)
		e->hooks->all_changed(e);
}

/* ---- effects.c ---- */
struct effect *effect_new(struct engine *e, enum effect_type type);
/* Is there room for the effects, and the blocks to free, of one more batch of work? */
bool effects_room(const struct engine *e);
/* Free a block at the next step: effects of this one may point into it. */
void block_dispose(struct engine *e, uint32_t ref, size_t bytes);
/* What this step has disposed of so far, without texts. */
uint64_t blocks_disposed_bytes(const struct engine *e);
/* Free what the last step disposed of. */
void blocks_free(struct engine *e);
/* A block for the texts of an operation, a ticket or a repair; 0: none. Their pools bound these
 * blocks, and --max-memory does not count them: a crowd would keep this master from voting. */
uint32_t text_alloc(struct engine *e, size_t bytes);
/* Free such a block at the next step, or at once if nothing points into it. */
void text_dispose(struct engine *e, uint32_t ref, size_t bytes);
void text_free(struct engine *e, uint32_t ref, size_t bytes);
/* Send to the linked masters of @mask, but not to this node. */
void send_masters(struct engine *e, uint16_t mask, const struct msg *m);
/* The same with a cleared message, which the caller fills in: a copy of one that was just written
 * would wait for those stores. Returns @unsent if none of the masters is linked. */
struct msg *send_masters_blank(struct engine *e, uint16_t mask, struct msg *unsent);
void send_node(struct engine *e, uint8_t node, const struct msg *m);
/* The same, but only the few fields of a plain vote are copied. */
void send_plain_vote(struct engine *e, uint8_t node, const struct msg *vote);

/* ---- detour.c ---- */
/* Ask a linked master that is not in @avoid to pass @m on to the node @m->node. */
void send_by_detour(struct engine *e, uint16_t avoid, const struct msg *m);
/* Do that for @from. */
[[gnu::cold]] void detour_pass_on(struct engine *e, uint8_t from, const struct msg *m);

/* ---- masters.c ---- */
/* This node counts if it is a master, whether it votes or not. */
bool majority_is_linked(const struct engine *e);
/* The same, now or within T_att: links are down for a moment at each change of the members. */
bool majority_was_linked(const struct engine *e);
/* Take indices, quorums and links over from e->cfg. */
void masters_take_over(struct engine *e);
/* True for T_att after a change: other nodes may not act by it yet. */
bool config_is_fresh(const struct engine *e);
uint8_t peer_at(const struct engine *e, unsigned index);
/* The other masters of before the last change, a bit for each index: all; those linked now; those
 * linked now or within T_att. */
uint16_t all_before(const struct engine *e);
uint16_t peers_before(const struct engine *e);
uint16_t recent_before(const struct engine *e);
/* A master that has not answered for so long is asked for an answer (operation/silence.c). */
static inline uint64_t silence_look_ns(const struct engine *e)
{
	return e->attempt_ns / 4;
}

/* A bit for each master that was asked in vain. */
uint16_t masters_silent(const struct engine *e);
/* A bit for each linked master, and for this one if it votes in the slot. */
uint16_t masters_reachable(const struct engine *e, uint16_t slot);

/* Can an attempt of this node get enough votes? */
static inline bool majority_is_reachable(const struct engine *e, uint16_t slot)
{
	return count_bits(masters_reachable(e, slot)) >= e->masters.majority;
}

/* ---- ballot.c ---- */
uint64_t ballot_next(struct engine *e);
void ballot_merge(struct engine *e, uint64_t n);
/* What a master seals so that no vote for @n ever comes from it. Only its own refusal of a TRYLOCK
 * seals that ballot itself: if a majority grants the lock all the same, it may still vote for it.
 */
uint64_t ballot_above(struct engine *e, uint64_t n);
/* Keep the durable ceiling ahead of @n. False: it is not durable yet, and the master must not
 * answer. */
bool ballot_cover(struct engine *e, uint64_t n);
uint64_t less_drift(const struct engine *e, uint64_t ns); /* ns * (1 - 2 rho), rounded down */
uint64_t more_drift(const struct engine *e, uint64_t ns); /* ns * kappa, rounded up */
/* L_eff: how long a holder may believe in a lease of that length; 0: not at all. */
uint64_t lease_holder_ns(const struct engine *e, uint64_t lease_ns);
