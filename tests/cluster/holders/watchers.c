/* Observers and followers. Neither may go back, nor stay behind the key's true state. */
#include <stdlib.h>

#include "trial.h"

enum { LOOK_MS = 2000 }; /* an observer asks a majority so often */

static const char *name_of(const struct actor *w)
{
	return w->observer ? "an observer" : "a follower";
}

static bool is_before(const struct state *a, const struct state *b)
{
	return a->token < b->token || (a->token == b->token && a->updates < b->updates);
}

/* One update may be undone. How soon a watcher hears of that depends on the machine. */
static const char *judge_step_back(const struct actor *w, const struct state *to)
{
	const struct state *from = &w->seen;

	if (to->token != from->token || to->updates < from->base)
		return "unsafe";
	int64_t succeeded_ms = trial.succeeded_ms[(unsigned long)from->updates % UPDATES_KEPT];

	return succeeded_ms == 0 || now_ms() - succeeded_ms <= UNDO_MS ? "excused" : "late";
}

static void see(struct actor *w, const struct locker_reply *reply)
{
	if (reply->outcome == LOCKER_NONE)
		w->seen.is_held = false;
	if (reply->outcome != LOCKER_OK)
		return;
	char *rest;
	struct state seen = {
		.token = reply->token, .updates = strtol(reply->value, &rest, 10), .is_held = true};

	seen.base = *rest == '/' ? strtol(rest + 1, NULL, 10) : seen.updates;
	if (is_before(&seen, &w->seen))
		report(judge_step_back(w, &seen), w->key, "went back for ", name_of(w));
	w->seen = seen;
}

static bool has_caught_up(const struct actor *w)
{
	const struct state *truth = &w->key->state;

	if (w->seen.token > w->owed.token)
		return true;
	if (w->seen.is_held)
		return w->owed.is_held && !is_before(&w->seen, &w->owed);
	return !w->owed.is_held || !truth->is_held;
}

/* Begins the next wait if the watcher has caught up, or has been behind for more than @limit_ms. */
static void judge_lag(struct actor *w, int64_t at_ms, int64_t limit_ms)
{
	if (!has_caught_up(w)) {
		if (at_ms - w->owed_since_ms <= limit_ms)
			return;
		report("late", w->key, "is out of date for ", name_of(w));
	}
	w->owed = w->key->state;
	w->owed_since_ms = at_ms;
}

static void on_change(
	void *context, struct locker_observer *observer, const struct locker_reply *reply)
{
	see(context, reply);
}

static void observe(struct actor *w, int64_t at_ms)
{
	struct locker_bytes key = locker_text(w->key->name);

	if (!w->observer &&
		locker_observer_new(w->client, key, on_change, w, &w->observer) != LOCKER_OK)
		abort();
	judge_lag(w, at_ms, trial.ttl_ms + FAILOVER_MS + LOOK_MS);
}

static void on_event(void *context, struct locker_election *election,
	enum locker_election_event event, enum locker_outcome reason)
{
	struct locker_reply reply;

	(void)locker_election_leader(election, &reply);
	see(context, &reply);
}

/* A follower knows only its node's copy, so it may be behind for as long as the fault lasts. */
static void follow(struct actor *w, int64_t at_ms)
{
	const struct locker_election_options options = {.key = locker_text(w->key->name),
		.name = locker_text("follower"),
		.ttl_ms = trial.ttl_ms,
		.observe = true,
		.on_event = on_event,
		.context = w};

	if (!w->election && locker_election_new(w->client, &options, &w->election) != LOCKER_OK)
		abort();
	judge_lag(w, at_ms, INT64_MAX);
}

/* By now the watcher must know all that happened before the fault was over. */
static void end(struct actor *w)
{
	judge_lag(w, now_ms(), trial.ttl_ms + FAILOVER_MS);
	locker_observer_free(w->observer);
	locker_election_free(w->election);
}

const struct role role_observer = {.step = observe, .end = end};
const struct role role_follower = {.step = follow, .end = end};
