/* Another configuration (protocol.md 2.10): what becomes of rounds that were begun with other
 * masters. What a master has to learn then is in recovery.c. */
#include <string.h>

#include "engine/coordinator/coordinator.h"

enum { VOID_SLICE = 256 /* operations looked at in one step */ };

/* Before the control thread has spoken. */
static void begin_status(struct engine *e)
{
	if (e->masters.self_index != NO_MASTER)
		e->status = NODE_QUARANTINE;
	else
		e->status = e->cfg.replica ? NODE_REPLICA : NODE_NONMEMBER;
}

void config_init(struct engine *e)
{
	masters_take_over(e);
	e->masters.void_next = UINT32_MAX;
	begin_status(e);
}

void config_link(struct engine *e, uint8_t node, bool up)
{
	if (e->masters.linked[node] && !up)
		e->masters.unlinked_ns[node] = e->now.slow_ns;
	e->masters.linked[node] = up;
	e->silence.asked_ns[node] = 0;
	silence_ends(e, node);
	if (!up) {
		log_link_down(e, node);
		tickets_link_down(e, node);
	}
	uint8_t index = e->masters.index_of[node];
	if (index == NO_MASTER || index == e->masters.self_index || node == e->cfg.self)
		return;
	if (index == e->cfg.n_masters)
		e->masters.departed_up = up;
	else if (up)
		e->masters.links_up |= (uint16_t)(1u << index);
	else
		e->masters.links_up &= (uint16_t)~(1u << index);
	recovery_link(e, index, up);
	copy_link(e, node, up);
	e->masters.void_next = 0; /* keys may have another home */
}

void config_change(struct engine *e, const struct engine_members *m)
{
	CHECK(m->n_masters >= 1 && m->n_masters <= MASTERS_MAX);
	bool voted = e->masters.self_index != NO_MASTER;
	bool changed = m->masters_epoch != e->cfg.masters_epoch;
	/* It missed that it was removed before: what it holds is of no use to anybody. */
	bool again =
		voted && (m->since > e->cfg.masters_epoch || (changed && m->joined == e->cfg.self));
	e->cfg.n_masters = m->n_masters;
	memcpy(e->cfg.masters, m->masters, sizeof e->cfg.masters);
	e->cfg.masters_epoch = m->masters_epoch;
	e->cfg.joined = m->joined;
	e->cfg.departed = m->departed;
	e->cfg.replica = m->replica;
	if (m->max_lease_ms > e->cfg.max_lease_ms)
		e->cfg.max_lease_ms = m->max_lease_ms;
	masters_take_over(e);
	if (!voted || again || e->masters.self_index == NO_MASTER)
		begin_status(e);
	if (!m->replica)
		copy_stop(e);
	e->masters.void_next = 0;
	e->masters.configs++;
	e->masters.changed_fast_ns = e->now.fast_ns;
	if (changed) {
		e->masters.changed_ns = e->now.slow_ns;
		e->masters.there_before = recent_before(e);
	}
	promises_forget_answers(e);
	if (again)
		recovery_retire(e);
	recovery_config(e, voted && !again, changed);
	copy_begin(e);
}

bool config_tick_due(const struct engine *e)
{
	return e->masters.void_next != UINT32_MAX;
}

/* A node that is no member will never have the copy that it waits at. */
static bool watches_in_vain(const struct engine *e, const struct op *op)
{
	return op->state == OPS_WATCH && op->kind != OP_OBSERVE &&
	       e->masters.self_index == NO_MASTER && !e->cfg.replica;
}

void config_tick(struct engine *e)
{
	for (unsigned i = 0; i < VOID_SLICE && e->masters.void_next < e->ops.touched; i++) {
		if (!effects_room(e))
			return;
		struct op *op = op_at(e, e->masters.void_next++);
		(void)op_renew(e, op);
		ticket_check_owner(e, op);
		if (op->state == OPS_LOCK_TRY)
			lock_answered(e, op); /* it may wait only for a master that is away */
		else if (op->state == OPS_RELEASE)
			release_relinked(e, op);
		else if (watches_in_vain(e, op))
			op_finish(e, op, OUT_NOTREADY);
	}
	if (e->masters.void_next >= e->ops.touched)
		e->masters.void_next = UINT32_MAX;
}
