/* A client that releases and asks again at once is faster than the waiter that the queue owner has
 * woken. So its node learns of that waiter with the release, and takes a ticket before the first
 * attempt (protocol.md 2.9). A note that is lost costs the order, one that is old a round trip. */
#include "engine/queue/queue.h"

static uint16_t *note_at(struct engine *e, uint64_t hash)
{
	return &e->queues.waited[hash % WAITED_KEYS];
}

/* Never 0. */
static uint16_t note_of(uint64_t hash)
{
	return (uint16_t)(hash / WAITED_KEYS) | 1;
}

bool newcomers_must_yield(struct engine *e, uint64_t hash, struct bytes key, uint8_t node)
{
	const struct op *head = queue_head_of(e, hash, key);
	return (head != NULL && head->owner == e->cfg.self) || ticket_is_woken(e, hash, key, node);
}

void newcomers_note(struct engine *e, const struct op *op)
{
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (op->verdicts[i] == VERDICT_ACK && (op->flags[i] & MSG_WAITED))
			*note_at(e, op->hash) = note_of(op->hash);
}

bool newcomer_yields(struct engine *e, struct op *op)
{
	uint16_t *note = note_at(e, op->hash);
	if (*note == note_of(op->hash))
		*note = 0;
	else if (!ticket_is_woken(e, op->hash, op_key(e, op), e->cfg.self))
		return false;
	op->yields = true;
	op->refusal = OUT_HELD;
	lock_park(e, op, YIELD_MS * NS_PER_MS);
	if (op->owner == e->cfg.self)
		ticket_wake_next(e, op->hash, op_key(e, op));
	return true;
}
