/* Self-checks of the whole engine, for tests. */
#include "engine/coordinator/coordinator.h"
#include "engine/engine.h"

struct validation {
	const struct engine *e;
	uint64_t leases, promises, hidden, staged, shadows, resync, sides;
};

static void validate_slot(void *arg, struct map_slot slot)
{
	struct validation *v = arg;
	const struct lease *l = lease_at(v->e, slot.value);
	CHECK(l->token != 0 || !lease_is_live(l));
	CHECK(l->maxn >= l->token);
	bool votes = slot_votes(v->e, slot_of(v->e, hash_bytes(lease_key(l))));
	/* A master that votes hides no entry from its reports. */
	CHECK(!(l->flags & (LEASE_REPORTED | LEASE_SEALED)) || !votes);
	CHECK(!(l->flags & LEASE_COPY) || (lease_is_visible(l) && !votes));
	CHECK(l->key_bytes >= 1 && l->key_bytes <= KEY_MAX_BYTES);
	CHECK(l->value_bytes <= VALUE_MAX_BYTES);
	CHECK(wheel_has(&v->e->table.wheel, slot.value));
	if (l->flags & LEASE_REPORTED)
		v->staged++;
	else if (l->flags & LEASE_IN_DOUBT)
		v->shadows++;
	else if (l->flags & LEASE_IN_REPAIR)
		v->resync++;
	else if (l->flags & LEASE_HIDDEN)
		v->hidden++;
	else if (l->flags & LEASE_UNCONFIRMED)
		v->promises++;
	else
		v->leases++;
	const struct side *side = l->side == 0 ? NULL : arena_at(&v->e->table.arena, l->side);
	v->sides += side != NULL;
	if (side != NULL && side->probe != 0)
		CHECK(v->e->recovery.probes[side->probe - 1].lease == slot.value);
}

static void validate_ops(const struct engine *e)
{
	uint32_t used = 0, waiters = 0, observers = 0, heads = 0;
	for (uint32_t i = 0; i < e->ops.touched; i++) {
		const struct op *op = op_at(e, i);
		if (op->state == OPS_FREE)
			continue;
		used++;
		waiters += op->in_queue && op->kind != OP_OBSERVE;
		heads += queue_is_head(e, op);
		observers += op->kind == OP_OBSERVE;
		if (op->kind == OP_OBSERVE)
			observe_validate(e, op);
		CHECK(op->index == i);
	}
	CHECK(used == e->ops.used && heads == e->queues.n_heads);
	CHECK(waiters == e->queues.n_waiters && observers == e->queues.n_observers);
}

void engine_validate(const struct engine *e)
{
	struct validation v = {.e = e};
	unsigned voting = 0;
	for (uint16_t i = 0; i < e->cfg.slots; i++)
		voting += slot_votes(e, i);
	CHECK(voting == e->recovery.slots_voting);
	map_validate(&e->table.leases);
	wheel_validate(&e->table.wheel);
	wheel_validate(&e->ops.wheel);
	uint64_t cursor = 0;
	do
		cursor = map_scan(&e->table.leases, cursor, validate_slot, &v);
	while (cursor != 0);
	CHECK(v.leases == e->table.n_leases && v.promises == e->table.n_promises &&
		v.hidden == e->table.n_hidden);
	CHECK(v.staged == e->table.n_reported && v.shadows == e->table.n_in_doubt &&
		v.resync == e->table.n_in_repair);
	CHECK(v.sides == e->table.n_sides);
	wheel_validate(&e->repairs.wheel);
	CHECK(e->repairs.wheel.count == e->repairs.used);
	CHECK(e->table.texts_bytes == e->table.disposed_texts_bytes ||
		e->ops.used + e->tickets.used + e->repairs.used > 0);
	CHECK(e->table.wheel.count == e->table.leases.count);
	tickets_validate(e);
	validate_ops(e);
	logs_validate(e);
	copies_validate(e);
}
