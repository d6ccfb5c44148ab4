#include "node/restart.h"

#include "engine/engine.h"

/* In attempt times: enough for a million leases, and the repairs after them. */
enum { LEARN_ATTEMPTS = 10 };

void restart_init(struct restart *r, const struct restart_config *cfg)
{
	*r = (struct restart){
		.kind = cfg->kind,
		.status = NODE_QUARANTINE,
		.alone = cfg->n_masters == 1,
		.heard_ns = cfg->now_slow_ns + cfg->objections_ns,
		.ask_ns =
			cfg->now_slow_ns + engine_restart_wait_ns(cfg->attempt_ms, cfg->drift_ppm),
		.vote_ns = cfg->now_slow_ns +
			   engine_quarantine_ns(cfg->max_lease_ms, cfg->attempt_ms, cfg->drift_ppm),
		.loaded_n = cfg->loaded_n,
	};
	uint64_t learn_ns = (uint64_t)LEARN_ATTEMPTS * cfg->attempt_ms * 1000000;
	r->learn_ns = learn_ns < r->vote_ns - r->ask_ns ? learn_ns : r->vote_ns - r->ask_ns;
	/* As a loss of memory, but for the leases that there were. */
	r->free_ns = r->vote_ns;
	bool ends = cfg->kind == RESTART_STOPPED || cfg->kind == RESTART_KEPT;
	if (ends && cfg->left_ms < cfg->max_lease_ms)
		r->free_ns = cfg->now_slow_ns +
			     engine_quarantine_ns(cfg->left_ms, cfg->attempt_ms, cfg->drift_ppm);
	/* T_wait counts from the start of the process: without its state file a master hears anew
	 * that it is one. It asks until D_Q has passed at most: a master that restarts may forget
	 * what it holds before it has reported it here. */
	if (cfg->kind == RESTART_JOINED)
		r->ask_ns -= cfg->now_slow_ns - cfg->started_slow_ns;
}

void restart_distrust(struct restart *r)
{
	if (r->kind == RESTART_CLEAN || r->kind == RESTART_STOPPED || r->kind == RESTART_KEPT)
		r->kind = RESTART_EMPTY;
}

void restart_longer(struct restart *r, uint64_t more_ns)
{
	r->vote_ns += more_ns;
}

bool restart_changed(struct restart *r)
{
	bool first = r->kind == RESTART_FIRST_BOOT && r->status != NODE_ACTIVE;
	if (r->status != NODE_ACTIVE)
		restart_distrust(r);
	if (first)
		r->kind = RESTART_EMPTY;
	return first;
}

/* Nothing at or below the floor is granted, and the ceiling is durable above it before the first
 * vote. Writing it also takes back that the node stopped in good order. */
static enum restart_action vote_above(
	struct restart *r, const struct restart_news *news, uint64_t floor_n, uint64_t *ret_n)
{
	if (news->durable_n <= floor_n) {
		*ret_n = ceiling_above(floor_n > news->wall_n ? floor_n : news->wall_n);
		return RESTART_COVER;
	}
	*ret_n = floor_n;
	r->status = NODE_ACTIVE;
	return RESTART_VOTE;
}

/* A majority has gone on without this master. Whoever restarts one node after the other goes on
 * when it is active, so it gets the time to learn their locks, however late it asks. */
static bool needs_time(const struct restart *r, const struct restart_news *news)
{
	return r->status == NODE_QUARANTINE && news->others_vote &&
	       r->vote_ns < news->slow_ns + r->learn_ns;
}

static enum restart_action ask(struct restart *r, const struct restart_news *news)
{
	if (needs_time(r, news))
		r->vote_ns = news->slow_ns + r->learn_ns;
	r->status = NODE_RESYNC;
	if (r->kind == RESTART_KEPT)
		r->kind = RESTART_STOPPED; /* what it learns takes the place of that */
	return RESTART_ASK;
}

static enum restart_action next_forgetful(
	struct restart *r, const struct restart_news *news, uint64_t *ret_n)
{
	if (r->status == NODE_RESYNC && news->in_sync) {
		*ret_n = 0;
		r->status = NODE_ACTIVE;
		return RESTART_VOTE;
	}
	if (news->slow_ns >= r->vote_ns && needs_time(r, news))
		return ask(r, news);
	if (news->slow_ns >= r->vote_ns)
		return vote_above(r, news, r->loaded_n != 0 ? r->loaded_n : news->wall_n, ret_n);
	if (news->may_be_behind)
		return RESTART_WAIT;
	if (r->status == NODE_QUARANTINE && !r->alone && news->slow_ns >= r->ask_ns)
		return ask(r, news);
	return RESTART_WAIT;
}

enum restart_action restart_next(
	struct restart *r, const struct restart_news *news, uint64_t *ret_n)
{
	if (r->status == NODE_ACTIVE)
		return RESTART_WAIT;
	if (r->kind == RESTART_FIRST_BOOT) {
		if (!news->all_heard && news->slow_ns < r->heard_ns)
			return RESTART_WAIT;
		/* Where the others vote, this node has missed their locks, as below. */
		return news->others_vote ? next_forgetful(r, news, ret_n)
					 : vote_above(r, news, 0, ret_n);
	}
	/* A file may be an old copy. Any other master may be the one that knows, so all are asked;
	 * while one is away, this node goes on as if it had forgotten everything. So it does where
	 * the others vote: it has missed their latest locks, and whoever restarts one node after
	 * the other goes on when this one votes. */
	bool knows = r->kind == RESTART_CLEAN || r->kind == RESTART_KEPT;
	if (knows && news->all_heard && !news->others_vote)
		return vote_above(r, news, r->loaded_n, ret_n);
	/* All nodes were stopped, and the others are not back yet. */
	if (r->kind == RESTART_KEPT && !news->others_tell && news->slow_ns < r->free_ns)
		return RESTART_WAIT;
	/* The same, when the leases have ended. Others that know are better: what they tell keeps
	 * every lock with all masters. */
	bool none_knows = r->alone || (news->untold && !news->others_vote);
	if (r->kind == RESTART_STOPPED && news->all_heard && news->slow_ns >= r->free_ns &&
		none_knows)
		return vote_above(r, news, r->loaded_n, ret_n);
	return next_forgetful(r, news, ret_n);
}

uint64_t restart_latest_ns(const struct restart *r, bool all_heard)
{
	bool ends = r->kind == RESTART_STOPPED || r->kind == RESTART_KEPT;
	return ends && all_heard ? r->free_ns : r->vote_ns;
}

/* The file's word for an earlier end is passed on only if all masters have confirmed it: they
 * compare the last incarnation, and that is this one from now on. */
bool restart_forgotten_ns(
	const struct restart *r, bool all_heard, uint64_t now_slow_ns, uint64_t *ret_ns)
{
	bool held_nothing = r->kind == RESTART_CLEAN && all_heard;
	uint64_t at_ns = held_nothing ? 0 : restart_latest_ns(r, all_heard);
	*ret_ns = at_ns > now_slow_ns ? at_ns - now_slow_ns : 0;
	return r->kind != RESTART_JOINED;
}

uint64_t restart_due_ns(const struct restart *r)
{
	if (r->status == NODE_ACTIVE)
		return UINT64_MAX;
	if (r->kind == RESTART_FIRST_BOOT)
		return r->heard_ns;
	if (r->status == NODE_QUARANTINE && !r->alone)
		return r->ask_ns;
	return r->kind == RESTART_STOPPED ? r->free_ns : r->vote_ns;
}
