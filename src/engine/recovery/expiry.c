/* What to do with an entry whose time has come: end it, ask what became of it, or look later. */
#include "engine/recovery/recovery.h"

/* When to look again at an entry of a slot that is being learnt. learn_settle() ends what is over
 * before it, and that may be long in coming. Until the slot votes nobody is asked. */
static uint64_t look_later_ns(const struct engine *e, const struct lease *l, uint16_t slot)
{
	uint64_t later_ns = e->now.slow_ns + e->attempt_ns;
	if (e->now.slow_ns >= l->end_ns)
		return slot_is_settled(e, slot) ? e->now.slow_ns + WHEEL_TICK_NS : later_ns;
	return lease_is_asked_about(l) && later_ns < l->end_ns ? later_ns : l->end_ns;
}

/* An entry that the wheel has brought up. */
struct due {
	uint32_t ref;
	uint64_t hash; /* of its key, if it ends or some slot is being learnt; else 0 */
};

/* Most entries that come up do not end yet. Their keys lie in another cache line. */
static uint64_t hash_if_needed(const struct engine *e, const struct lease *l)
{
	bool learns = e->recovery.slots_voting != e->recovery.slots_mine;
	return learns || e->now.slow_ns >= l->end_ns ? hash_bytes(lease_key(l)) : 0;
}

static void lease_due(struct engine *e, struct due due)
{
	uint32_t ref = due.ref;
	struct lease *l = lease_at(e, ref);
	if (l->flags & LEASE_IN_REPAIR) {
		lease_rearm(e, ref); /* its heal ends it */
		return;
	}
	uint16_t slot = slot_of(e, due.hash);
	if (slot_is_learnt(e, slot)) {
		wheel_add(&e->table.wheel, ref, look_later_ns(e, l, slot));
		return;
	}
	bool ended = e->now.slow_ns >= l->end_ns;
	if (ended) {
		e->stats.expired += lease_is_live(l);
		if (l->flags & LEASE_VERIFY) /* the others may have renewed it */
			repair_later(e, due.hash, lease_key(l));
		lease_end(e, due.hash, ref);
		return;
	}
	uint64_t next_ns = l->end_ns;
	bool shadow = (l->flags & LEASE_IN_DOUBT) != 0;
	uint64_t held_ns = lease_held_ns(l, &e->now);
	bool old = shadow || held_ns >= e->promise_ns;
	bool asks = (l->flags & LEASE_VERIFY) != 0 ||
		    (lease_is_live(l) && (l->flags & LEASE_UNCONFIRMED) != 0);
	if (asks) {
		uint64_t ask_ns = e->now.slow_ns + e->promise_ns - (old ? 0 : held_ns);
		next_ns = ask_ns < next_ns ? ask_ns : next_ns;
	}
	wheel_add(&e->table.wheel, ref, next_ns);
	if (asks && old)
		promise_due(e, ref);
	else if (!old && l->node != e->cfg.self) /* else its coordinator is there */
		promise_pass_on(e, ref);
}

enum { EXPIRY_BATCHES = 32 }; /* of a step: many a lease is looked at and not over */

/* Entries that end are spread over all memory: their cache lines are asked for a batch ahead. Only
 * the entry at hand is ever ended by its turn, so the others of the batch stay what they are. */
void leases_tick(struct engine *e)
{
	struct due batch[EXPIRY_BATCH];
	unsigned n = EXPIRY_BATCH;
	for (unsigned k = 0; k < EXPIRY_BATCHES && n == EXPIRY_BATCH && effects_room(e); k++) {
		for (n = 0; n < EXPIRY_BATCH; n++) {
			batch[n].ref = wheel_pop(&e->table.wheel, e->now.slow_ns);
			if (batch[n].ref == 0)
				break;
			__builtin_prefetch(lease_at(e, batch[n].ref));
			__builtin_prefetch(lease_at(e, batch[n].ref)->data);
		}
		for (unsigned i = 0; i < n; i++) {
			batch[i].hash = hash_if_needed(e, lease_at(e, batch[i].ref));
			if (batch[i].hash != 0)
				lease_prefetch_index(e, batch[i].hash);
		}
		for (unsigned i = 0; i < n; i++)
			if (batch[i].hash != 0)
				(void)map_prefetch_slot(&e->table.leases, batch[i].hash);
		for (unsigned i = 0; i < n; i++)
			lease_due(e, batch[i]);
	}
}
