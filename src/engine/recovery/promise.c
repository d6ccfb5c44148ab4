/* What becomes of a promise that nobody confirmed (protocol.md 2.11): its master asks the
 * coordinator, and when that is silent, whether enough fellow masters rule the
 * attempt out. Keys in doubt are ruled out in the same way. */
#include "engine/recovery/recovery.h"

void promises_init(struct engine *e)
{
	for (uint32_t i = 0; i < PROBES_MAX; i++)
		e->recovery.probes[i].next_free = i + 2 <= PROBES_MAX ? i + 2 : 0;
	e->recovery.probe_free = 1;
}

void promise_query(struct engine *e, uint8_t from, const struct msg *m)
{
	struct msg answer;
	if (!attempt_answer(e, m, &answer))
		return;
	e->stats.queries++;
	answer.node = (uint8_t)m->op_id; /* back by the same way */
	send_node(e, from, &answer);
}

static struct probe *probe_of(struct engine *e, struct lease *l, uint32_t ref)
{
	struct side *side = lease_side(e, l);
	if (side != NULL && side->probe != 0)
		return &e->recovery.probes[side->probe - 1];
	if (side == NULL || e->recovery.probe_free == 0)
		return NULL;
	side->probe = e->recovery.probe_free;
	struct probe *p = &e->recovery.probes[side->probe - 1];
	e->recovery.probe_free = p->next_free;
	if (p->next_free == 0)
		e->recovery.probes_full_ns = e->now.slow_ns;
	p->uid = lease_uid(l);
	p->lease = ref;
	p->good = p->holds = 0;
	p->round = (p->round + 1) & PROBE_ROUND_MASK;
	return p;
}

bool promise_probe_is_near(const struct engine *e)
{
	return e->recovery.probe_free == 0 &&
	       e->now.slow_ns < e->recovery.probes_full_ns + e->promise_ns + e->attempt_ns;
}

void promises_forget_answers(struct engine *e)
{
	for (uint32_t i = 0; i < PROBES_MAX; i++) {
		e->recovery.probes[i].good = e->recovery.probes[i].holds = 0;
		e->recovery.probes[i].round = (e->recovery.probes[i].round + 1) & PROBE_ROUND_MASK;
	}
}

/* Entries come due in bursts, and would again after T_promise. An entry near its end keeps half of
 * its time for the answers. */
static void wait_for_probe(struct engine *e, uint32_t ref)
{
	uint64_t end_ns = lease_at(e, ref)->end_ns;
	if (e->now.slow_ns + WHEEL_TICK_NS >= end_ns)
		return;
	uint64_t left_ns = end_ns - e->now.slow_ns;
	uint64_t within_ns = (left_ns < e->attempt_ns ? left_ns : e->attempt_ns) / 2;
	uint64_t due_ns = e->now.slow_ns + prng_below(&e->prng, within_ns);
	wheel_remove(&e->table.wheel, ref);
	wheel_add(&e->table.wheel, ref, due_ns + WHEEL_TICK_NS);
}

static uint64_t question_req(const struct engine *e, const struct probe *p)
{
	uint64_t index = (uint64_t)(p - e->recovery.probes);
	return PROBE_REQ | req_stamped(e, (uint64_t)p->round << PROBE_ROUND_SHIFT | index);
}

/* False: no probe is free, and the entry comes due again soon. If none is likely to be free by
 * then, the entry waits for another T_promise. */
static bool ask_fellows(struct engine *e, uint32_t ref)
{
	struct lease *l = lease_at(e, ref);
	struct probe *p = probe_of(e, l, ref);
	if (p == NULL && promise_probe_is_near(e)) {
		wait_for_probe(e, ref);
		return false;
	}
	if (p == NULL)
		return true;
	uint64_t hash = hash_bytes(lease_key(l));
	/* A seal would keep late votes from a young lock. If it is over, its end has sealed it. */
	bool young = lease_is_live(l) && lease_held_ns(l, &e->now) < e->attempt_ns;
	struct msg m = {
		.type = MSG_READ,
		.flags = MSG_PROBE,
		.slot = slot_of(e, hash),
		.key = lease_key(l),
		.n = young ? 0 : l->token,
		.req = question_req(e, p),
	};
	if (lease_is_visible(l) && version_cmp(lease_pb(e, l), lease_vb(e, l)) > 0)
		m.b = lease_pb(e, l);
	send_masters(e, (uint16_t)(e->masters.links_up & ~p->good), &m);
	return true;
}

/* This node is its coordinator, too. */
static void ask_self(struct engine *e, uint64_t hash, uint32_t ref, const struct msg *m)
{
	struct msg answer;
	if (!attempt_answer(e, m, &answer))
		return;
	if (answer.type == MSG_CONFIRM) {
		lease_confirm(e, hash, ref);
		lease_verify(e, ref); /* it may have been released since */
	} else if (slot_votes(e, m->slot)) {
		lease_withdraw(e, hash, ref);
	} else {
		lease_note_end(e, hash, &answer);
		recovery_first(e, m->slot);
	}
}

static bool is_out_of_reach(const struct engine *e, uint8_t node)
{
	return !e->masters.linked[node] || (e->silence.silent[node] && masters_silent(e) != 0);
}

/* One message at most: leases_tick() has no room for more. */
static void ask_coordinator(struct engine *e, uint32_t ref, bool only_aborted)
{
	CHECK_SLOW(lease_at(e, ref)->flags & LEASE_UNCONFIRMED);
	struct lease *l = lease_at(e, ref);
	uint64_t hash = hash_bytes(lease_key(l));
	bool detour = l->node != e->cfg.self && is_out_of_reach(e, l->node);
	struct msg m = {.type = MSG_QUERY,
		.node = detour ? l->node : 0,
		.slot = slot_of(e, hash),
		.key = lease_key(l),
		.uid = lease_uid(l)};
	if (only_aborted || detour) {
		m.prev = m.uid;
		m.uid.cid = 0;
	}
	if (detour)
		send_by_detour(e, masters_silent(e), &m);
	else if (l->node != e->cfg.self)
		send_node(e, l->node, &m);
	else
		ask_self(e, hash, ref, &m);
}

void promise_ask(struct engine *e, uint32_t ref)
{
	ask_coordinator(e, ref, false);
}

void promise_ask_if_aborted(struct engine *e, uint32_t ref)
{
	ask_coordinator(e, ref, true);
}

/* Has the link to this master held since the vote? */
static bool has_kept_link(const struct engine *e, uint8_t node, uint64_t age_ns)
{
	return e->now.slow_ns - e->masters.unlinked_ns[node] > age_ns;
}

/* The coordinator is a master that may be gone, and its own vote with it. */
static bool has_lost_coordinator(const struct engine *e, const struct lease *l)
{
	uint8_t index = e->masters.index_of[l->node];
	bool other = index < e->cfg.n_masters && index != e->masters.self_index;
	uint64_t age_ns = lease_held_ns(l, &e->now);
	return other && !has_kept_link(e, l->node, age_ns) &&
	       e->now.slow_ns - e->masters.changed_ns >= age_ns;
}

/* While this machine is suspended, the age of a vote stands still, and links break. */
static uint16_t still_linked(const struct engine *e, const struct lease *l)
{
	uint16_t mask = e->masters.links_up;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (!has_kept_link(e, e->cfg.masters[i], lease_held_ns(l, &e->now)))
			mask &= (uint16_t)~(1u << i);
	return mask;
}

void promise_pass_on(struct engine *e, uint32_t ref)
{
	struct lease *l = lease_at(e, ref);
	bool late = lease_held_ns(l, &e->now) > e->attempt_ns / 2;
	bool written = !lease_has_first_value(e, l); /* a TRYLOCK carries the first value */
	if (!lease_is_live(l) || (l->flags & LEASE_PASSED) || late || written ||
		!has_lost_coordinator(e, l))
		return;
	l->flags |= LEASE_PASSED;
	uint64_t hash = hash_bytes(lease_key(l)),
		 rest_ms = (l->end_ns - e->now.slow_ns) / NS_PER_MS + 1;
	struct msg m = {
		.type = MSG_TRYLOCK, /* without `req`: nobody counts the votes */
		.slot = slot_of(e, hash),
		.key = lease_key(l),
		.uid = lease_uid(l),
		.lease_ms =
			(uint32_t)(rest_ms < e->cfg.max_lease_ms ? rest_ms : e->cfg.max_lease_ms),
		.node = l->node,
		.flags = MSG_HAS_VALUE,
		.value = lease_value(l),
		.name = name_at(e, l->name),
	};
	send_masters(e, still_linked(e, l), &m);
}

void promise_due(struct engine *e, uint32_t ref)
{
	struct lease *l = lease_at(e, ref);
	if (!(l->flags & LEASE_UNCONFIRMED) || !lease_is_live(l)) {
		(void)ask_fellows(e, ref); /* granted long ago: its coordinator knows no more */
		return;
	}
	/* The second time round the coordinator was silent for T_promise, or to the last look. */
	if ((l->flags & LEASE_ASKED) && !ask_fellows(e, ref))
		return;
	l->flags |= LEASE_ASKED;
	promise_ask(e, ref);
}

void promise_verify_now(struct engine *e, uint32_t ref)
{
	lease_verify(e, ref);
	(void)ask_fellows(e, ref);
}

void promise_verify_for_waiter(struct engine *e, uint32_t ref)
{
	if (!(lease_at(e, ref)->flags & LEASE_VERIFY)) {
		lease_verify(e, ref);
		lease_at(e, ref)->flags |= LEASE_REMINDED;
	}
	(void)ask_fellows(e, ref);
}
