/* What this node is, and when it votes: restart.h carried out, and what people and the other nodes
 * are told of it. */
#include "node/internal.h"

#include <string.h>

#include "base/log.h"

enum {
	RESYNC_REPORT_MS = 1000,
	SPREAD_MS = 100,
	REDIAL_ATTEMPTS = 3, /* attempt times for a broken link to come back */
	/* A first boot votes as soon as it has heard all other masters, or those that are there
	 * have had time to dial it: one that knows better says so then. */
	OBJECTIONS_MS = PEERING_BACKOFF_MAX_MS + 500,
};

/* ---- what the shards report, added up ---- */

static struct mail_progress progress_sum(const struct node *n)
{
	struct mail_progress sum = {};
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		const struct mail_progress *p = &n->progress[i];
		sum.slots_voting = (uint16_t)(sum.slots_voting + p->slots_voting);
		sum.slots_in_sync = (uint16_t)(sum.slots_in_sync + p->slots_in_sync);
		sum.lag_ns = p->lag_ns > sum.lag_ns ? p->lag_ns : sum.lag_ns;
		sum.leases += p->leases;
		sum.shadows += p->shadows;
		sum.staged += p->staged;
		sum.full += p->full;
	}
	return sum;
}

uint16_t voting_slots_in_sync(const struct node *n)
{
	return progress_sum(n).slots_in_sync;
}

uint64_t voting_synced_epoch(const struct node *n)
{
	uint64_t epoch = n->progress[0].synced_epoch;
	for (unsigned i = 1; i < n->cfg.threads; i++)
		if (n->progress[i].synced_epoch != epoch)
			return 0;
	return epoch;
}

/* What a shard told before it acted by the configuration was about another one. */
static bool in_sync(const struct node *n)
{
	for (unsigned i = 0; i < n->cfg.threads; i++)
		if (n->moved[i] != n->self.config.epoch || !n->progress[i].in_sync)
			return false;
	return true;
}

static bool all_masters_heard(const struct node *n)
{
	const struct membership *m = &n->self.config;
	for (unsigned i = 0; i < m->n_masters; i++)
		if (m->masters[i].id != n->self.node && !n->heard[m->masters[i].id])
			return false;
	return true;
}

/* Nodes that are started together link while none of them votes. Those that are quicker than this
 * one have granted nothing that it could have missed. */
void voting_met(struct node *n, uint8_t node, uint64_t inc, uint8_t status)
{
	if (n->peers[node].met_inc == inc)
		return;
	n->peers[node].met_inc = inc;
	n->peers[node].voted = status == NODE_ACTIVE;
	n->peers[node].counts_until = 0;
}

void voting_lost(struct node *n, uint8_t node, uint64_t inc, const struct clocks *now)
{
	if (n->peers[node].met_inc != inc)
		return;
	bool voted = n->peers[node].voted;
	voting_met(n, node, 0, NODE_QUARANTINE);
	if (voted)
		n->peers[node].counts_until = now->mclk + n->cfg.attempt_ms * MS * REDIAL_ATTEMPTS;
}

/* How many of the other masters voted when they linked. */
static unsigned others_voting(const struct node *n)
{
	const struct membership *m = &n->self.config;
	unsigned votes = 0;
	for (unsigned i = 0; i < m->n_masters; i++)
		votes += m->masters[i].id != n->self.node && n->peers[m->masters[i].id].voted;
	return votes;
}

/* A broken link must not look as if all had been stopped. But a master that stays away may be dead,
 * and then this node's vote is needed. */
static bool majority_votes(const struct node *n, const struct clocks *now)
{
	const struct membership *m = &n->self.config;
	unsigned votes = others_voting(n);
	for (unsigned i = 0; i < m->n_masters; i++)
		votes += now->mclk < n->peers[m->masters[i].id].counts_until;
	return votes > m->n_masters / 2u;
}

/* ---- what the shards are told ---- */

static uint32_t lag_ms(uint64_t lag_ns)
{
	return lag_ns / MS < UINT32_MAX ? (uint32_t)(lag_ns / MS) : UINT32_MAX;
}

static void fill_progress(const struct node *n, struct mail_status *m)
{
	struct mail_progress p = progress_sum(n);
	bool replica = m->status == NODE_REPLICA;
	bool syncs = replica || m->status == NODE_ACTIVE || m->status == NODE_RESYNC;
	/* An active master counts as voting in all slots, also while it learns them anew after a
	 * change of the masters: slots_in_sync tells how far that is. */
	m->slots_voting = m->status == NODE_ACTIVE   ? (uint16_t)n->cfg.slots
			  : m->status == NODE_RESYNC ? p.slots_voting
						     : 0;
	m->slots_in_sync = syncs ? p.slots_in_sync : 0;
	m->lag_ms = replica ? lag_ms(p.lag_ns) : 0;
}

static void tell_status(struct node *n, enum node_status status, uint64_t floor_n,
	uint64_t until_mclk, uint64_t vote_mclk)
{
	n->status_told = (struct mail_status){.status = (uint8_t)status,
		.floor_n = floor_n,
		.until_mclk = until_mclk,
		.vote_mclk = vote_mclk,
		.kept = n->restart.kind == RESTART_KEPT,
		.longest_ns = engine_quarantine_ns(
			n->cfg.max_lease_ms, n->cfg.attempt_ms, n->cfg.drift_ppm)};
	fill_progress(n, &n->status_told);
	n->self.status = (uint8_t)status;
	control_tell_all(n, MAIL_STATUS, &n->status_told, sizeof n->status_told);
}

static bool to_spread(const struct node *n)
{
	struct mail_status m = n->status_told;
	if (m.status == 0)
		return false;
	fill_progress(n, &m);
	return m.slots_voting != n->status_told.slots_voting ||
	       m.slots_in_sync != n->status_told.slots_in_sync || m.lag_ms != n->status_told.lag_ms;
}

/* The other nodes show how far it is; that it has come to its end is not kept waiting. */
static void spread_progress(struct node *n, const struct clocks *now)
{
	bool whole = voting_slots_in_sync(n) == n->cfg.slots &&
		     n->status_told.slots_in_sync != n->cfg.slots;
	if ((now->mclk < n->spread_at && !whole) || !to_spread(n))
		return;
	n->spread_at = now->mclk + SPREAD_MS * MS;
	fill_progress(n, &n->status_told);
	control_tell_all(n, MAIL_STATUS, &n->status_told, sizeof n->status_told);
}

bool voting_has_copy(const struct node *n)
{
	struct mail_progress p = progress_sum(n);
	return (n->status_told.status == NODE_ACTIVE && p.slots_voting == n->cfg.slots) ||
	       (n->status_told.status == NODE_REPLICA && p.slots_in_sync == n->cfg.slots);
}

/* ---- a master ---- */

bool voting_trusts_file(const struct node *n, const struct clocks *now)
{
	enum restart_kind kind = n->restart.kind;
	bool noted = kind == RESTART_CLEAN || kind == RESTART_STOPPED || kind == RESTART_KEPT;
	return noted && n->status_told.floor_n != 0 && now->slow < n->restart.vote_ns;
}

static void log_active(const struct node *n, uint64_t floor_n, const struct clocks *now)
{
	static const char *const reasons[] = {[RESTART_FIRST_BOOT] = "first boot",
		[RESTART_CLEAN] = "it had stopped in good order and held nothing",
		[RESTART_STOPPED] = "it had stopped in good order, and what it held has ended",
		[RESTART_KEPT] = "it had stopped in good order, and has back what it held"};
	struct mail_progress p = progress_sum(n);
	if (n->restart.kind == RESTART_FIRST_BOOT || voting_trusts_file(n, now)) {
		log_info("active: this node votes (%s)", reasons[n->restart.kind]);
	} else if (floor_n == 0) {
		log_info("active: this node votes and is in sync, %.1f s after it began to ask: "
			 "%llu leases, %llu keys that somebody may hold",
			(double)(now->mclk - n->asked_at) / (double)SEC,
			(unsigned long long)p.leases, (unsigned long long)p.shadows);
	} else {
		log_info("active: this node votes; whatever it may have forgotten has ended");
		if (!n->file_loaded)
			log_warn("no state file tells the last ballot: tokens go on from the wall "
				 "clock, %llu",
				(unsigned long long)floor_n);
	}
}

/* 0: it has just become a master, and has no leases of its own to wait for. */
static uint64_t vote_by_mclk(const struct node *n, const struct clocks *now)
{
	uint64_t at =
		restart_latest_ns(&n->restart, all_masters_heard(n) && !majority_votes(n, now));
	if (n->restart.kind == RESTART_JOINED)
		return 0;
	return now->mclk + (at > now->slow ? at - now->slow : 0);
}

static void begin_to_vote(struct node *n, uint64_t floor_n, const struct clocks *now)
{
	tell_status(n, NODE_ACTIVE, floor_n, 0, 0);
	log_active(n, floor_n, now);
}

static void begin_to_ask(struct node *n, const struct clocks *now)
{
	n->asked_at = now->mclk;
	n->was_in_sync = false;
	n->report_at = now->mclk + RESYNC_REPORT_MS * MS;
	tell_status(n, NODE_RESYNC, 0, vote_by_mclk(n, now), vote_by_mclk(n, now));
	bool clean = n->restart.kind == RESTART_CLEAN, heard = all_masters_heard(n);
	log_info("resync: asking the other masters what %s%s",
		n->restart.kind == RESTART_JOINED || n->restart.kind == RESTART_FIRST_BOOT ||
				(clean && heard)
			? "they hold"
			: "this node may have forgotten",
		clean && !heard ? ", for not all of them are there to confirm that it is nothing"
				: "");
}

/* The masters that have not accepted yet what this node claims to be: " 2, 3". */
static void away_text(const struct node *n, char *ret, size_t bytes)
{
	const struct membership *m = &n->self.config;
	size_t at = 0;
	ret[0] = '\0';
	for (unsigned i = 0; i < m->n_masters && at < bytes; i++)
		if (m->masters[i].id != n->self.node && !n->heard[m->masters[i].id])
			at += (size_t)snprintf(ret + at, bytes - at, "%s %u", at == 0 ? "" : ",",
				m->masters[i].id);
}

/* It has back what it held. Those that vote are asked after T_wait; until then it may be that they
 * have not been met yet. */
static void report_kept(struct node *n, const struct clocks *now)
{
	const struct restart *r = &n->restart;
	bool met = now->slow >= r->ask_ns;
	uint64_t until_ns = r->free_ns > now->slow ? r->free_ns - now->slow : 0;
	char away[5 * MASTERS_MAX + 1];
	away_text(n, away, sizeof away);
	n->report_at = now->mclk + (met ? REPORT_MS * MS : r->ask_ns - now->slow);
	tell_status(n, NODE_QUARANTINE, 0, now->mclk + until_ns, vote_by_mclk(n, now));
	if (met && away[0] != '\0')
		log_info("quarantine: this node has back what it held, and votes when the masters "
			 "that are not back yet have come:%s; at the latest in %.0f s",
			away, (double)(vote_by_mclk(n, now) - now->mclk) / (double)SEC);
}

static void report_behind(struct node *n, const struct clocks *now)
{
	uint64_t left_ns = n->restart.vote_ns - now->slow;
	n->report_at = now->mclk + REPORT_MS * MS;
	tell_status(n, NODE_QUARANTINE, 0, now->mclk + left_ns, now->mclk + left_ns);
	log_warn("quarantine: this node may have forgotten a change of the masters, and too few "
		 "others rule that out. It waits for %.0f s more at most. If there was such a "
		 "change, stop it and start it with a new id",
		(double)left_ns / (double)SEC);
}

static void report_quarantine(struct node *n, const struct clocks *now)
{
	if (n->restart.kind == RESTART_KEPT) {
		report_kept(n, now);
		return;
	}
	uint64_t due_ns = restart_due_ns(&n->restart);
	uint64_t left = due_ns > now->slow ? due_ns - now->slow : 0;
	bool behind = members_may_be_behind(n->members);
	if (behind && left == 0 && now->slow < n->restart.vote_ns) {
		report_behind(n, now);
		return;
	}
	n->report_at = now->mclk + (behind && left < REPORT_MS * MS ? left + MS : REPORT_MS * MS);
	tell_status(n, NODE_QUARANTINE, 0, now->mclk + left, vote_by_mclk(n, now));
	if (n->restart.kind == RESTART_EMPTY || n->restart.kind == RESTART_STOPPED)
		log_info("quarantine: this node coordinates, and %s in %.1f s",
			n->restart.alone ? "votes" : "asks the other masters for their leases",
			(double)left / (double)SEC);
}

static void report_resync(struct node *n, const struct clocks *now)
{
	struct mail_progress p = progress_sum(n);
	char latest[64] = "";
	if (n->restart.kind != RESTART_JOINED)
		(void)snprintf(latest, sizeof latest, "; at the latest in %.0f s all vote",
			(double)(vote_by_mclk(n, now) - now->mclk) / (double)SEC);
	n->report_at = now->mclk + RESYNC_REPORT_MS * MS;
	/* Sooner, once all others have confirmed what the state file says. */
	tell_status(n, NODE_RESYNC, 0, vote_by_mclk(n, now), vote_by_mclk(n, now));
	log_info("resync: %u of %u slots vote, %llu leases here, %llu being taken over%s%s",
		p.slots_voting, n->cfg.slots, (unsigned long long)p.leases,
		(unsigned long long)p.staged,
		p.full != 0 ? ", NO ROOM for more (raise --max-leases or --max-memory)" : "",
		latest);
}

/* While others tell what they know there is more of it every moment. */
static bool untold(struct node *n, const struct clocks *now)
{
	struct mail_progress p = progress_sum(n);
	uint64_t sum = p.slots_voting + p.staged + p.leases + p.shadows;
	if (sum != n->told_sum || n->restart.status != NODE_RESYNC)
		n->told_at = now->mclk;
	n->told_sum = sum;
	return now->mclk - n->told_at >= n->cfg.attempt_ms * MS;
}

/* A master refuses new locks until its ceiling is above their ballots. It waits only for what was
 * asked for when it came in sync: ballots may rise as fast as a slow disk follows them. */
static bool awaits_ceiling(struct node *n)
{
	if (!n->was_in_sync && n->restart.status == NODE_RESYNC) {
		n->was_in_sync = true;
		n->awaited_n = n->asked_n;
		if (durable_is_raising_to(n, n->awaited_n))
			log_info("resync: this node is in sync, and waits for a write of %s",
				n->file.path);
	}
	return durable_is_raising_to(n, n->awaited_n);
}

static void serve_restart(struct node *n, const struct clocks *now)
{
	unsigned masters = n->self.config.n_masters, majority = masters / 2 + 1;
	struct restart_news news = {
		.slow_ns = now->slow,
		.wall_n = node_wall_n(),
		.durable_n = n->durable_n,
		.all_heard = all_masters_heard(n),
		.others_vote = majority_votes(n, now),
		.others_tell = others_voting(n) > masters - majority,
		.in_sync = in_sync(n) && !awaits_ceiling(n),
		.untold = untold(n, now),
		.may_be_behind = members_may_be_behind(n->members),
	};
	uint64_t arg_n = 0;
	enum restart_action action = restart_next(&n->restart, &news, &arg_n);
	n->covers = action == RESTART_COVER;
	if (n->covers) {
		/* That ceiling rises with the wall clock, and the write that runs may be enough. */
		if (!n->writer.busy)
			durable_want_ceiling(n, arg_n);
		return;
	}
	if (action == RESTART_VOTE)
		begin_to_vote(n, arg_n, now);
	else if (action == RESTART_ASK)
		begin_to_ask(n, now);
	else if (n->restart.status == NODE_RESYNC && now->mclk >= n->report_at)
		report_resync(n, now);
	else if (n->restart.status == NODE_QUARANTINE && now->mclk >= n->report_at)
		report_quarantine(n, now);
}

void voting_serve(struct node *n, const struct clocks *now)
{
	bool restarting = n->role == ROLE_MASTER && n->restart.status != NODE_ACTIVE;
	/* Whoever remembers another life of this node need not any more. */
	if (n->role == ROLE_MASTER && now->slow >= n->restart.vote_ns)
		n->self.first_boot = false;
	if (restarting && !durable_pending(n))
		serve_restart(n, now);
	spread_progress(n, now);
}

uint64_t voting_wait_ns(const struct node *n, const struct clocks *now)
{
	uint64_t wait = UINT64_MAX;
	if (to_spread(n))
		wait = n->spread_at > now->mclk ? n->spread_at - now->mclk : 0;
	if (n->role != ROLE_MASTER || n->restart.status == NODE_ACTIVE)
		return wait;
	uint64_t due = restart_due_ns(&n->restart);
	uint64_t left = due > now->slow ? due - now->slow : RETRY_MS * MS;
	wait = left < wait ? left : wait;
	left = n->report_at > now->mclk ? n->report_at - now->mclk : RETRY_MS * MS;
	return left < wait ? left : wait;
}

uint32_t voting_left_ms(const struct node *n, const struct clocks *now)
{
	const struct restart *r = &n->restart;
	uint64_t left_ns = 0;
	if (n->role != ROLE_MASTER || durable_pending(n))
		return 0;
	if (n->self.status == NODE_ACTIVE) {
		for (unsigned i = 0; i < n->cfg.threads; i++)
			if (n->threads[i].synced_epoch != n->state.reg.committed.masters_epoch)
				return 0;
	} else if (!restart_forgotten_ns(r, all_masters_heard(n), now->slow, &left_ns)) {
		return 0;
	}
	for (unsigned i = 0; i < n->cfg.threads; i++)
		left_ns = n->threads[i].left_ns > left_ns ? n->threads[i].left_ns : left_ns;
	uint64_t left_ms = left_ns / MS + 1;
	return left_ms < UINT32_MAX ? (uint32_t)left_ms : 0;
}

/* ---- roles ---- */

static void begin_restart(struct node *n, enum restart_kind kind, const struct clocks *now)
{
	const struct restart_config cfg = {
		.kind = kind,
		.now_slow_ns = now->slow,
		.started_slow_ns = n->started_slow_ns,
		.objections_ns = OBJECTIONS_MS * MS,
		.max_lease_ms = n->cfg.max_lease_ms,
		.attempt_ms = n->cfg.attempt_ms,
		.drift_ppm = n->cfg.drift_ppm,
		.left_ms = n->left_ms,
		.n_masters = n->self.config.n_masters,
		.loaded_n =
			kind == RESTART_JOINED && n->has_file ? n->durable_n : n->loaded_ceiling_n,
	};
	restart_init(&n->restart, &cfg);
	n->self.status = NODE_QUARANTINE;
}

static void tell_no_master(struct node *n)
{
	n->self.first_boot = false;
	tell_status(n, n->role == ROLE_REPLICA ? NODE_REPLICA : NODE_NONMEMBER, 0, 0, 0);
}

void voting_init(struct node *n, const struct clocks *now)
{
	n->started_slow_ns = now->slow;
	n->role = membership_role(&n->self.config, n->self.node);
	if (n->role == ROLE_MASTER) {
		begin_restart(n,
			n->self.first_boot ? RESTART_FIRST_BOOT
			: n->stopped_clean ? RESTART_CLEAN
			: n->kept          ? RESTART_KEPT
			: n->left_ms != 0  ? RESTART_STOPPED
					   : RESTART_EMPTY,
			now);
		return;
	}
	tell_no_master(n);
	log_info("not one of the masters: this node coordinates%s and does not vote",
		n->role == ROLE_REPLICA ? ", copies what they hold," : "");
}

static void become_master(struct node *n, const struct clocks *now)
{
	n->self.first_boot = false;
	begin_restart(n, RESTART_JOINED, now);
	/* What the shards were told before is no news any more. */
	tell_status(n, NODE_QUARANTINE, 0, 0, 0);
	log_info(
		"this node is a master from configuration %llu on: it votes when it knows what the "
		"others hold",
		(unsigned long long)n->self.config.epoch);
}

static void stay_master(struct node *n)
{
	n->restart.alone = n->self.config.n_masters == 1;
	if (!restart_changed(&n->restart))
		return;
	n->self.first_boot = false;
	log_warn("not the first boot: this cluster has changed since; waiting as after a loss of "
		 "memory");
}

void voting_role(struct node *n, const struct membership *was, const struct clocks *now)
{
	enum role before = n->role;
	const struct membership *m = &n->self.config;
	/* A new epoch ends the claim of a first boot for the register, too. */
	if (n->self.first_boot && n->restart.status != NODE_ACTIVE)
		members_forget(n->members, now->mclk);
	n->role = membership_role(m, n->self.node);
	if (n->role == ROLE_MASTER) {
		/* It may have been away from the masters in epochs that it has not seen. */
		bool again = membership_since(m, n->self.node) > was->epoch;
		if (before != ROLE_MASTER || again)
			become_master(n, now);
		else
			stay_master(n);
		return;
	}
	if (before == n->role)
		return;
	tell_no_master(n);
	const char *what = n->role == ROLE_REPLICA ? "copies what the masters hold"
						   : "coordinates for its clients and nothing else";
	if (before == ROLE_MASTER)
		log_info("this node is a master no more: it has stopped voting, and %s", what);
	else
		log_info("this node %s from now on", what);
}

void voting_longer_lease(struct node *n, uint32_t max_lease_ms)
{
	const struct config *c = &n->cfg;
	uint64_t was_ns = engine_quarantine_ns(c->max_lease_ms, c->attempt_ms, c->drift_ppm);
	uint64_t now_ns = engine_quarantine_ns(max_lease_ms, c->attempt_ms, c->drift_ppm);
	log_info("max-lease is %u ms now, it was %u", max_lease_ms, c->max_lease_ms);
	n->max_lease_ms = n->cfg.max_lease_ms = max_lease_ms;
	restart_longer(&n->restart, now_ns - was_ns);
}

void voting_outdated(struct node *n, const char *reason, const struct clocks *now)
{
	bool waits = n->role == ROLE_MASTER && n->restart.status != NODE_ACTIVE;
	log_warn("%s: %sit takes no part in the next change of the members, for it may have agreed "
		 "to another one before",
		reason, waits ? "this node waits as after a loss of memory, and " : "");
	if (waits)
		restart_distrust(&n->restart);
	members_forget(n->members, now->mclk);
}
