/* Do the masters agree once all clients are idle? A holder's next renewal repairs nearly every
 * copy, and so hides it from the other questions. But a master may die before that renewal. */
#include "place.h"

enum {
	REST_ATTEMPTS = 15,    /* some comparisons, verifications and repairs, one after another */
	SAME_END_ATTEMPTS = 1, /* a copy may end so much before the holder's belief */
};

static uint64_t attempt_ns(const struct world *w)
{
	return w->node[1].cfg.attempt_ms * MS;
}

void rest_link_returns(struct world *w, unsigned a, unsigned b, uint64_t at)
{
	if (!run.scenario->rests || a == b)
		return;
	world_push(w, at + attempt_ns(w), ITEM_MISSED, a, 0, w->node[a].life);
	world_push(w, at + attempt_ns(w), ITEM_MISSED, b, 0, w->node[b].life);
}

void rest_too_old(struct world *w, unsigned id)
{
	if (run.scenario->rests)
		world_push(w, w->now + MS, ITEM_MISSED, id, 0, w->node[id].life);
}

static bool is_asked_by_a_client(unsigned id)
{
	for (const struct act *a = run.scenario->acts; a->what != END; a++)
		if (a->who < OPERATOR && a->node == id)
			return true;
	return false;
}

void rest_struck(struct placed f)
{
	bool dies = f.kind == CRASH || f.kind == GONE || f.kind == STOP;
	/* A node that is back at once has new links, and what it sent last is lost. */
	bool last_words = f.kind == GONE && run.scenario->last_words;
	bool of_news = !point_is_event(f.at) && f.at.kind >= POINT_LETTER;
	run.has_died |= dies;
	run.unnoticed |= of_news || (dies && !last_words && is_asked_by_a_client(f.at.to));
}

/* What a request has done whose client has no clear answer may stay with a minority. */
static bool all_answers_are_clear(const struct world *w)
{
	for (uint32_t i = 0; i < w->history.records; i++) {
		const struct record *r = &w->history.record[i];
		if (r->optional || r->outcome >= OUT_NOQUORUM)
			return false;
	}
	return true;
}

static const struct client *holder_of(const struct world *w, unsigned key)
{
	for (unsigned i = 0; i < w->clients; i++)
		if (client_believes(w, &w->client[i]) && w->client[i].belief.key == key)
			return &w->client[i];
	return NULL;
}

/* NULL: the entry of this master is as it should be. */
static const char *flaw_of(struct world *w, unsigned id, unsigned key)
{
	const struct client *holder = holder_of(w, key);
	const struct lease *l = lease_of(w, id, key);
	if (holder == NULL)
		return l != NULL ? "keeps a lock that is over" : NULL;
	if (l == NULL || l->token != holder->belief.token)
		return "lacks the lock";
	/* A coordinator may have died before its CONFIRM. */
	if (run.has_died ? !lease_is_live(l) : !lease_is_visible(l))
		return "has only a promise or a doubt";
	/* A master fetches a write from a majority of others, and only once. */
	if (!run.has_died && get_u32(lease_value(l).p) != holder->value)
		return "has an old value";
	uint64_t left_ns = holder->belief.until_own - clock_read(&holder->clock, w->now);
	if (l->end_ns + SAME_END_ATTEMPTS * attempt_ns(w) <
		clock_read(&w->node[id].slow, w->now) + left_ns)
		return "lacks the last renewal";
	return NULL;
}

void rest_check(struct world *w)
{
	if (!run.scenario->rests || run.scenario->older != 0)
		return;
	run_for(w, REST_ATTEMPTS * attempt_ns(w));
	bool clear = all_answers_are_clear(w);
	run.crowded |= !clear; /* the client may not know its value, and does not ask again */
	if (!clear || run.unnoticed || (run.has_died && run.crowded))
		return;
	for (unsigned key = 0; key < w->keys; key++)
		for (unsigned id = 1; id <= w->nodes && !w->over; id++) {
			const char *flaw = is_master(w, id) ? flaw_of(w, id, key) : NULL;
			if (flaw != NULL)
				violation(
					w, RUN_STUCK, "rest: master %u %s, key %u", id, flaw, key);
		}
}
