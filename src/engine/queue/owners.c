/* Which master keeps the queue of a key (protocol.md 2.9). */
#include "engine/queue/queue.h"

/* The first of the masters in @mask in rendezvous order. */
static unsigned first_of(const struct engine *e, const struct op *op, uint16_t mask)
{
	unsigned best = 0;
	uint64_t best_score = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		uint64_t score = hash_mix(op->hash, e->cfg.masters[i]);
		if ((mask & (1u << i)) && score >= best_score) {
			best = i;
			best_score = score;
		}
	}
	return best;
}

/* No rival withdraws a confirmed copy. But in the first attempts its RELEASE may still be on a
 * detour. An old promise is that of a coordinator which is dead, or too slow to wait for. */
bool said_leftover(const struct engine *e, const struct op *op, unsigned index)
{
	if (op->verdicts[index] != VERDICT_HELD)
		return false;
	if (!(op->flags[index] & MSG_UNCONFIRMED))
		return op->attempts >= 3;
	uint64_t took_ns = e->now.fast_ns - op->t0_ns; /* no round trip may be measured yet */
	return op->answers[index].held_ns > round_again_ns(e) + 2 * took_ns;
}

unsigned masters_before(const struct engine *e, const struct op *op, unsigned index)
{
	unsigned before = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (op->verdicts[i] != VERDICT_STALE)
			before += first_of(e, op, (uint16_t)(1u << i | 1u << index)) != index;
	return before;
}

/* Has the master said nothing about who has its promise? */
static bool takes_no_side(uint8_t verdict)
{
	return verdict == VERDICT_RESYNC || verdict == VERDICT_SHADOW || verdict == VERDICT_CEIL ||
	       verdict == VERDICT_LIMIT || verdict == VERDICT_STALE;
}

unsigned deciding_master(const struct engine *e, const struct op *op)
{
	uint16_t mask = masters_reachable(e, op->slot) & (uint16_t)~masters_silent(e);
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (takes_no_side(op->verdicts[i]) || said_leftover(e, op, i))
			mask &= (uint16_t)~(1u << i);
	return first_of(e, op, mask);
}

unsigned ticket_owner(const struct engine *e, const struct op *op)
{
	uint16_t linked = e->masters.links_up;
	/* The other nodes count this master whether it votes or not. */
	if (e->masters.self_index != NO_MASTER)
		linked |= (uint16_t)(1u << e->masters.self_index);
	uint16_t speak = linked & (uint16_t)~masters_silent(e);
	return first_of(e, op, speak != 0 ? speak : linked);
}
