/* The questions after the script, when nothing goes wrong any more: can who holds a lock still
 * extend it? Is each waiter served soon? Can a free key be locked within a second, with a greater
 * token? Can every master vote on the next change of the members? */
#include "place.h"

#include <inttypes.h>

enum { TRIES_MIN = 3, FREE_WITHIN_MS = 1000, EXTEND_WITHIN_MS = 1000 };

static void mend(struct world *w)
{
	/* What was put off to the end of a pause comes then, even if the node wakes earlier. */
	for (unsigned i = 0; i < run.troubles; i++)
		if (run.trouble[i].end > w->now && run.trouble[i].end < w->now + 10 * SEC)
			world_run(w, run.trouble[i].end + MS, UINT64_MAX);
	w->calm = true;
	memset(w->cut, 0, sizeof w->cut);
	memset(w->broken_until, 0, sizeof w->broken_until);
	memset(w->clogged_until, 0, sizeof w->clogged_until);
	for (unsigned id = 1; id <= w->nodes; id++) {
		w->node[id].slow_ns = 0;
		node_wake(w, id);
		fault_mend_disk(w, id);
		if (node_lingers(&w->node[id]))
			node_stop(w, id);
		if (!w->node[id].up)
			node_start(w, id);
		net_link_all(w, id);
	}
	for (unsigned i = 0; i < run.troubles; i++)
		trouble_ends(w, i);
	for (unsigned i = 0; i < w->clients; i++)
		w->client[i].probe = true;
}

static unsigned master_after(const struct world *w, unsigned n)
{
	for (unsigned id = 1 + n % w->nodes;; id = 1 + id % w->nodes)
		if (is_master(w, id))
			return id;
}

static bool is_idle(const struct client *c)
{
	return c->call >= CALLS_MAX;
}

static bool anybody_waits(const struct world *w)
{
	for (unsigned i = 0; i < CALLS_MAX; i++)
		if (w->call[i].state != CALL_FREE && w->call[i].wait)
			return true;
	return false;
}

/* ---- holders ---- */

struct holder {
	unsigned tries;
	uint64_t first; /* when it asked to extend for the first time */
	bool asked, extended;
};

/* A change of the masters may wait T_promise for a coordinator that has crashed (protocol.md 4). */
static uint64_t extend_within_ns(const struct world *w)
{
	bool excused = run.scenario->varied && run.traits.changes && run.plan->n > 0;
	return (EXTEND_WITHIN_MS + (excused ? UINT64_C(2) * w->node[1].cfg.attempt_ms : 0)) * MS;
}

/* The client extends its lock, and then gives it up. */
static void use_lock(struct world *w, unsigned i, struct holder *h)
{
	struct client *c = &w->client[i];
	if (!is_idle(c))
		return;
	if (!h->asked)
		c->due_own = 0; /* the script has its own judge */
	if (h->asked && c->outcome == OUT_OK)
		h->extended = true;
	bool believes = client_believes(w, c);
	bool late = h->asked && w->now > h->first + EXTEND_WITHIN_MS * MS;
	bool fails = h->extended ? w->now > h->first + extend_within_ns(w)
				 : h->tries >= TRIES_MIN && (late || !believes);
	if (fails || client_has_lapsed(w, c)) {
		violation(w, RUN_STUCK,
			"extend: client %u holds token %" PRIu64
			" of key %u and cannot extend it for %" PRIu64 " ms: outcome %u",
			i, c->token, c->belief.key, (w->now - h->first) / MS, c->outcome);
		return;
	}
	if (!believes) {
		*h = (struct holder){};
		return;
	}
	unsigned node = master_after(w, i + h->tries);
	if (h->extended) {
		probe_release(w, i, node, c->belief.key);
		*h = (struct holder){};
		return;
	}
	h->first = h->asked ? h->first : w->now;
	h->asked = true;
	h->tries++;
	probe_extend(w, i, node, c->belief.key);
}

/* All who hold a lock, and then all who wait for it, use it one after another. */
static void hand_over(struct world *w)
{
	struct holder holder[CLIENTS_MAX] = {};
	uint64_t until = w->now + 12 * SEC;
	bool held = true;
	while (!w->over && w->now < until && (held || anybody_waits(w))) {
		held = false;
		for (unsigned i = 0; i < w->clients && !w->over; i++) {
			use_lock(w, i, &holder[i]);
			held |= client_believes(w, &w->client[i]) || !is_idle(&w->client[i]);
		}
		if (!w->over)
			run_for(w, 2 * MS);
	}
}

/* ---- after more than one fault at a time ---- */

/* Whoever waits is served at last, when all leases have ended. */
static void wait_for_all(struct world *w)
{
	uint64_t until = w->now + UINT64_C(4) * w->node[1].cfg.max_lease_ms * MS + 3 * SEC / 2;
	if (run.scenario->older != 0) /* a queue owner of the first release may forget a waiter */
		until += WAIT_MS * MS;
	while (anybody_waits(w) && w->now < until && !w->over)
		run_for(w, 10 * MS);
	for (unsigned i = 0; i < CALLS_MAX && !w->over; i++) {
		const struct call *call = &w->call[i];
		if (call->state != CALL_FREE && call->wait)
			violation(w, RUN_STUCK, "never answered: kind %u key %u node %u, client %u",
				call->kind, call->key, call->node, call->client);
	}
}

/* ---- free keys ---- */

/* How long a lock may take whose key is free. After faults that struck together masters may be in
 * doubt until the leases have ended that were under way then. */
static uint64_t lock_within_ms(const struct world *w)
{
	return FREE_WITHIN_MS + (run.crowded ? UINT64_C(4) * w->node[1].cfg.max_lease_ms : 0);
}

static void lock_free_key(struct world *w, unsigned k)
{
	struct client *c = &w->client[0];
	/* A node that stood still may not have answered its last request yet. */
	while (!is_idle(c) && !w->over)
		run_for(w, MS);
	uint64_t held = waits_held_until(w, k, w->now), within_ms = lock_within_ms(w);
	if (run.crowded && held > w->now)
		run_for(w, held - w->now);
	uint64_t until = (held > w->now ? held : w->now) + within_ms * MS;
	c->outcome = OUT_LIMIT;
	for (unsigned tries = 0; c->outcome != OUT_OK && !w->over; tries++) {
		unsigned node = master_after(w, tries);
		if (w->now > until) {
			violation(w, RUN_STUCK,
				"blocked: key %u is free and cannot be locked within %" PRIu64
				" ms: outcome %u",
				k, within_ms, c->outcome);
			return;
		}
		probe_lock(w, 0, node, k, 0, 30 + 4 * (uint32_t)(w->swarm.delay_ns / MS));
		while (!is_idle(c) && !w->over)
			run_for(w, (5 + tries) * MS);
	}
}

/* ---- the members ---- */

/* Operators repeat a SETNODES that has failed: so none is left half made. */
static void abstentions_end(struct world *w)
{
	uint64_t until = w->now + SEC;
	for (unsigned id = 1; id <= w->nodes && run.scenario->older == 0; id++) {
		const struct node *n = &w->node[id];
		while (!w->over && (n->lost || n->reg.promised.n == BALLOT_MAX)) {
			if (w->now > until)
				violation(w, RUN_STUCK,
					"abstains: master %u has no vote in changes", id);
			else
				run_for(w, 10 * MS);
		}
	}
}

static void changes_end(struct world *w)
{
	uint64_t until = w->now + 60 * SEC;
	while (!w->over && run.scenario->older == 0 && !script_finish_changes(w)) {
		if (w->now > until)
			violation(w, RUN_STUCK, "members: SETNODES never succeeds");
		else
			run_for(w, 50 * MS);
	}
}

void ends_check(struct world *w)
{
	mend(w);
	rest_check(w);
	if (run.crowded)
		wait_for_all(w);
	else
		hand_over(w);
	if (!w->over && !run.crowded)
		waits_check(w);
	if (run.scenario->away != 0 && run.plan->n == 0)
		fault_unlink(w, run.scenario->away, 3600 * SEC);
	for (unsigned k = 0; k < w->keys && !w->over; k++)
		lock_free_key(w, k);
	abstentions_end(w);
	changes_end(w);
}
