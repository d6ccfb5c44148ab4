/* Was each waiter served as soon as the lock was free, and in its turn? Judged by what clients
 * asked and heard. */
#include "place.h"

#include <inttypes.h>

/* From the moment at which the lock is free, and nothing is out of order, to the grant. */
#define SERVED_WITHIN (200 * MS)

/* The latest end, in true time, of a lease of @ttl_ms that a master began by @now: its clock may
 * run slow by the drift, and BOOTTIME by 5 % more. */
static uint64_t latest_end(uint64_t now, uint32_t ttl_ms)
{
	return now + ttl_ms * MS * 106 / 100 + 5 * MS;
}

/* When the lock that record @r speaks of was given up; UINT64_MAX: it was not. */
static uint64_t released_at(const struct world *w, const struct record *r)
{
	const struct history *h = &w->history;
	for (uint32_t i = 0; i < h->records; i++) {
		const struct record *o = &h->record[i];
		if (o->kind != OP_RELEASE || o->key != r->key || !o->done || o->outcome != OUT_OK ||
			o->end < r->begin)
			continue;
		if (o->any_value ? o->asked_token == r->token
				 : client_first_value(o->value) == client_first_value(r->value))
			return o->end;
	}
	return UINT64_MAX;
}

/* A lock may have been held until then because of what @r asked for. */
static uint64_t holds_until(const struct world *w, const struct record *r)
{
	bool lends = (r->kind == OP_LOCK || r->kind == OP_EXTEND || r->exact) &&
		     r->client != CLIENTS_MAX;
	bool granted = r->done && !r->optional && r->outcome == OUT_OK;
	bool maybe =
		r->done && r->outcome != OUT_HELD && (r->optional || r->outcome == OUT_NOQUORUM);
	if (!lends || (!granted && !maybe))
		return 0;
	uint64_t end = latest_end(r->end + run.leases_late_ns, r->ttl_ms),
		 released = released_at(w, r);
	return released < end ? released : end;
}

uint64_t waits_held_until(const struct world *w, unsigned key, uint64_t before)
{
	const struct history *h = &w->history;
	uint64_t until = 0;
	for (uint32_t i = 0; i < h->records; i++) {
		const struct record *r = &h->record[i];
		uint64_t end = r->key == key && r->done && r->end < before ? holds_until(w, r) : 0;
		until = end > until ? end : until;
	}
	return until;
}

/* For how long the key was free, and all was in order, while @r waited. */
static uint64_t waited_in_vain(const struct world *w, const struct record *r)
{
	if (!r->wait || (r->done && r->optional) || r->outcome == OUT_NOTREADY)
		return 0; /* the client lost its connection, and with it its place */
	if (r->client == CLIENTS_MAX)
		return 0; /* its machine is gone */
	uint64_t end = r->done ? r->end : w->now;
	uint64_t free_at = waits_held_until(w, r->key, end);
	free_at = r->begin > free_at ? r->begin : free_at;
	for (const struct trouble *t = run.trouble; t < run.trouble + run.troubles; t++)
		if (t->begin < end && t->end + t->aftermath_ns > free_at)
			free_at = t->end + t->aftermath_ns;
	return end > free_at ? end - free_at : 0;
}

bool waits_were_long(const struct world *w)
{
	const struct history *h = &w->history;
	for (uint32_t i = 0; i < h->records; i++)
		if (h->record[i].done && waited_in_vain(w, &h->record[i]) > SERVED_WITHIN)
			return true;
	return false;
}

static bool was_served(const struct record *r)
{
	return r->kind == OP_LOCK && r->wait && r->done && r->outcome == OUT_OK;
}

/* Scripts let some milliseconds pass between two requests that wait. */
static void check_order(struct world *w, const struct record *r)
{
	const struct history *h = &w->history;
	for (uint32_t i = 0; i < h->records && was_served(r) && !w->over; i++) {
		const struct record *o = &h->record[i];
		if (was_served(o) && o->key == r->key && o->begin > r->begin && o->token < r->token)
			violation(w, RUN_STUCK,
				"order: nothing went wrong, and client %u overtook client %u",
				o->client, r->client);
	}
}

void waits_check(struct world *w)
{
	const struct history *h = &w->history;
	for (uint32_t i = 0; i < h->records && !w->over; i++) {
		const struct record *r = &h->record[i];
		uint64_t ns = waited_in_vain(w, r);
		if (ns > SERVED_WITHIN)
			violation(w, RUN_STUCK,
				"waiter: client %u waits for key %u, which has been free for "
				"%" PRIu64 " ms",
				r->client, r->key, ns / MS);
		if (run.plan->n == 0 && run.troubles == 0 && !run.scenario->varied)
			check_order(w, r);
	}
}
