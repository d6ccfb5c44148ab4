/* What a node does, and what it waits for, for whoever looks after its process. The control thread
 * writes it down after each turn; any thread may read it. */
#include "node/internal.h"

#include <stdio.h>

enum { UNKNOWN_S = UINT16_MAX };

static unsigned masters_there(const struct node *n)
{
	const struct membership *m = &n->self.config;
	unsigned there = 0;
	for (unsigned i = 0; i < m->n_masters; i++) {
		uint8_t id = m->masters[i].id;
		there += id == n->self.node || n->peers[id].inc != 0;
	}
	return there;
}

/* Seconds until a master votes at the latest. */
static uint16_t left_s(const struct mail_status *told, const struct clocks *now)
{
	uint64_t s = told->vote_mclk > now->mclk ? (told->vote_mclk - now->mclk) / SEC + 1 : 0;
	return told->vote_mclk == 0 || s >= UNKNOWN_S ? UNKNOWN_S : (uint16_t)s;
}

static void note_lacking(struct node *n, const struct clocks *now)
{
	struct lacking *l = &n->lacking;
	uint64_t refusals = n->limits[LIMIT_LEASES].hits + n->limits[LIMIT_MEMORY].hits +
			    atomic_load_explicit(&n->state_file_errors, memory_order_relaxed);
	if (refusals != l->refusals)
		l->until_mclk = now->mclk + engine_quarantine_ns(n->cfg.max_lease_ms,
						    n->cfg.attempt_ms, n->cfg.drift_ppm);
	l->refusals = refusals;
	/* No lock rests on the copy of another node. */
	uint64_t left_ms = n->role == ROLE_MASTER && l->until_mclk > now->mclk
				   ? (l->until_mclk - now->mclk) / MS
				   : 0;
	atomic_store_explicit(&l->left_ms, left_ms, memory_order_relaxed);
}

void health_note(struct node *n, const struct clocks *now)
{
	note_lacking(n, now);
	const struct mail_status *told = &n->status_told;
	struct health h = {.status = n->self.status,
		.masters = n->self.config.n_masters,
		.there = (uint8_t)masters_there(n),
		.has_copy = voting_has_copy(n),
		.for_masters = n->self.first_boot || n->restart.kind == RESTART_KEPT,
		.unwritable = n->failure_said_at != 0,
		.slots = told->status == NODE_REPLICA ? told->slots_in_sync : told->slots_voting,
		.left_s = left_s(told, now)};
	bool stops = n->draining || n->done;
	atomic_store_explicit(&n->ready, h.has_copy != 0 && !stops, memory_order_release);
	atomic_store_explicit(&n->health, h, memory_order_release);
	/* The watchdog and /health take a write that hangs for a thread that hangs. */
	if (!n->writer.busy)
		(void)atomic_fetch_add_explicit(&n->turns, 1, memory_order_relaxed);
}

static void describe_active(const struct health *h, char *ret, size_t bytes)
{
	unsigned quorum = h->masters / 2 + 1;
	if (!h->has_copy)
		(void)snprintf(ret, bytes, "begins to vote");
	else if (h->masters == 1)
		(void)snprintf(ret, bytes, "votes, the only master");
	else if (h->there >= quorum)
		(void)snprintf(
			ret, bytes, "votes; %u of %u masters are there", h->there, h->masters);
	else
		(void)snprintf(ret, bytes,
			"votes; nobody gets a lock until %u of %u masters are there, now %u",
			quorum, h->masters, h->there);
}

static void describe(const struct health *h, unsigned slots, char *ret, size_t bytes)
{
	char latest[40] = "";
	if (h->left_s != UNKNOWN_S)
		(void)snprintf(latest, sizeof latest, ", in %u s at the latest", h->left_s);
	switch ((enum node_status)h->status) {
	case NODE_ACTIVE:
		describe_active(h, ret, bytes);
		break;
	case NODE_QUARANTINE:
		(void)snprintf(ret, bytes,
			"waits before it votes%s, for %s; %u of %u masters are there", latest,
			h->for_masters ? "the other masters" : "leases that it may have forgotten",
			h->there, h->masters);
		break;
	case NODE_RESYNC:
		(void)snprintf(ret, bytes,
			"learns leases from the other masters: votes for %u of %u slots, for "
			"all%s; "
			"%u of %u masters are there",
			h->slots, slots, latest[0] == '\0' ? " when it knows them" : latest + 1,
			h->there, h->masters);
		break;
	case NODE_REPLICA:
		(void)snprintf(ret, bytes, "replica: %u of %u slots are copied", h->slots, slots);
		break;
	case NODE_NONMEMBER:
		(void)snprintf(ret, bytes,
			"serves clients, and votes when `locker nodes set` has named it");
		break;
	}
}

static uint32_t longest_hang_s(const struct node *n)
{
	uint32_t users = atomic_load_explicit(&n->users.reading.hung_s, memory_order_relaxed);
	uint32_t links = atomic_load_explicit(&n->peer_tls.looking.hung_s, memory_order_relaxed);
	uint32_t door = door_hung_s(n->door), longest = users > links ? users : links;
	return door > longest ? door : longest;
}

bool node_health(struct locker_node *node, struct node_health *ret)
{
	struct node *n = atomic_load_explicit(&node->open, memory_order_acquire);
	*ret = (struct node_health){};
	if (n == NULL)
		return false;
	struct health h = atomic_load_explicit(&n->health, memory_order_acquire);
	ret->useful = h.has_copy != 0 || h.status == NODE_NONMEMBER;
	ret->hung_s = longest_hang_s(n);
	if (h.unwritable)
		(void)snprintf(ret->text, sizeof ret->text,
			"cannot write its state file, and soon votes for no new lock: see the log");
	else
		describe(&h, n->cfg.slots, ret->text, sizeof ret->text);
	return h.status != 0;
}

/* A thread's clock is anchored anew each second, by the thread. */
static uint32_t turns_of(struct node *n, unsigned thread)
{
	return thread == n->cfg.threads
		       ? atomic_load_explicit(&n->turns, memory_order_relaxed)
		       : atomic_load_explicit(&n->threads[thread].clock.turn, memory_order_relaxed);
}

bool node_turned(struct locker_node *node, struct node_turns *since)
{
	struct node *n = atomic_load_explicit(&node->open, memory_order_acquire);
	if (n == NULL)
		return false;
	for (unsigned i = 0; i <= n->cfg.threads; i++)
		if (turns_of(n, i) == since->n[i])
			return false;
	for (unsigned i = 0; i <= n->cfg.threads; i++)
		since->n[i] = turns_of(n, i);
	return true;
}
