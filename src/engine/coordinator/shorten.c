#include "engine/coordinator/shorten.h"

/* What a master keeps of a new lease. */
static uint64_t asked_ns(const struct op *op)
{
	return (op->ttl_ms + 1) * NS_PER_MS;
}

bool shorten_is_due(const struct engine *e, const struct op *op, const struct lease *l)
{
	return op->exact && lease_is_live(l) && l->end_ns > e->now.slow_ns + asked_ns(op) &&
	       bytes_eq(lease_value(l), op_value(e, op));
}

void shorten_start(struct engine *e, struct op *op)
{
	op->kind = OP_UPDATE;
	op->adopting = false;
	op_go(e, op, OPS_ACCEPT);
}

bool shorten_back_to_lock(struct engine *e, struct op *op)
{
	if (op->asked_kind != OP_LOCK || op->maybe)
		return false;
	op->kind = OP_LOCK;
	op->adopting = true;
	op_adopted(e, op, OUT_NOTFOUND);
	return true;
}

bool shorten_cuts_a_promise(const struct engine *e, const struct op *op)
{
	for (unsigned i = 0; op->exact && i < e->cfg.n_masters; i++)
		if (op->verdicts[i] == VERDICT_PROMISE &&
			op->answers[i].remaining_ns > asked_ns(op))
			return true;
	return false;
}

uint16_t shorten_able(const struct engine *e, const struct op *op)
{
	bool cuts = shorten_cuts_a_promise(e, op);
	uint16_t mask = 0;
	for (unsigned i = 0; op->exact && i < e->cfg.n_masters; i++)
		if (op->verdicts[i] == VERDICT_PROMISE &&
			(!cuts || (op->flags[i] & MSG_CAN_SHORTEN)))
			mask |= (uint16_t)(1u << i);
	return mask;
}

unsigned shorten_count(const struct engine *e, const struct op *op)
{
	unsigned n = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		const struct answer *a = &op->answers[i];
		n += op->verdicts[i] == VERDICT_ACK && !(op->flags[i] & MSG_HEARSAY) &&
		     a->remaining_ns <= asked_ns(op);
	}
	return n;
}
