/* What to do with an entry whose time has come: end it, ask what became of it, or look later. */
#include "engine/recovery/recovery.h"

/* When to look again at an entry of a slot that is being learnt. learn_settle() ends what is over
 * before it, and that may be long in coming. Until the slot votes nobody is asked. */
static uint64_t look_later_ns(const struct engine *e, const struct lease *l, uint16_t slot)
{
	uint64_t later_ns = e->now.slow_ns + e->attempt_ns;
	if (e->now.slow_ns >= l->end_ns)
		return slot_is_settled(e, slot) ? e->now.slow_ns + WHEEL_TICK_NS : later_ns;
	uint64_t last_ns = lease_last_look_ns(e, l);
	return lease_is_asked_about(l) && later_ns < last_ns ? later_ns : last_ns;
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
		lease_end(e, due.hash, ref);
		return;
	}
	uint64_t next_ns = lease_last_look_ns(e, l);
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

enum {
	EXPIRY_STEP = 32 * EXPIRY_BATCH, /* many a lease is looked at and not over */
	HALF = EXPIRY_BATCH / 2,
};

/* The processor looks up the pages of several prefetches at once only if no work lies between. */
static void prefetch_ends(const struct engine *e, const struct due *due, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		if (due[i].hash == 0)
			continue;
		(void)map_prefetch(&e->table.leases, due[i].hash);
		tombs_prefetch(&e->table.tombs, due[i].hash);
	}
}

/* Entries that end are spread over all memory. So each one waits in a ring for its cache lines,
 * while those before it have their turns. A turn ends only the entry at hand. */
void leases_tick(struct engine *e)
{
	struct due ring[EXPIRY_BATCH];
	unsigned taken = 0;
	for (unsigned done = 0;; done++) {
		while (taken - done < EXPIRY_BATCH && taken < EXPIRY_STEP && effects_room(e)) {
			uint32_t ref = wheel_pop(&e->table.wheel, e->now.slow_ns);
			if (ref == 0)
				break;
			ring[taken++ % EXPIRY_BATCH] =
				(struct due){ref, hash_if_needed(e, lease_at(e, ref))};
			if (taken % HALF == 0)
				prefetch_ends(e, &ring[(taken - HALF) % EXPIRY_BATCH], HALF);
		}
		if (done == taken)
			return;
		[[maybe_unused]] unsigned before = e->out.fx->n;
		lease_due(e, ring[done % EXPIRY_BATCH]);
		CHECK_SLOW(e->out.fx->n - before <=
			   STEP_EFFECTS / EXPIRY_BATCH); /* the whole ring fits */
	}
}
