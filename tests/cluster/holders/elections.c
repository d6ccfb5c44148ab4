/* A candidate of a locker_election. */
#include <stdlib.h>

#include "trial.h"

enum { STAND_MAX_MS = 6000 }; /* by a candidate that withdraws */

static void on_event(void *context, struct locker_election *election,
	enum locker_election_event event, enum locker_outcome reason)
{
	struct actor *c = context;

	if (event == LOCKER_ELECTED) {
		c->has_asked = false;
		begin_turn(c, locker_election_token(election));
	} else if (event == LOCKER_DEPOSED) {
		lose_turn(c, reason);
	}
}

static void campaign(struct actor *c, int64_t at_ms)
{
	const struct locker_election_options options = {.key = locker_text(c->key->name),
		.name = locker_text("candidate"),
		.ttl_ms = trial.ttl_ms,
		.on_event = on_event,
		.context = c};

	if (!c->election && locker_election_new(c->client, &options, &c->election) != LOCKER_OK)
		abort();
	c->has_asked = locker_election_campaign(c->election) == LOCKER_OK;
	c->end_ms = at_ms + random() % STAND_MAX_MS;
}

static void withdraw(struct actor *c)
{
	locker_election_free(c->election);
	c->election = NULL;
	c->has_asked = false;
}

static void step(struct actor *c, int64_t at_ms)
{
	const struct habit *habit = c->key->habit;

	if (!c->holds && !c->has_asked && at_ms >= c->next_ms)
		campaign(c, at_ms);
	if (!habit->takes_turns || at_ms < c->end_ms)
		return;
	if (habit->frees)
		withdraw(c);
	else if (c->holds)
		(void)locker_election_resign(c->election);
	if (c->holds)
		end_turn(c);
}

const struct role role_candidate = {.step = step, .end = withdraw};
