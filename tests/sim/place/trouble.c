/* When was something out of order, and did the cluster have time to repair it before the next
 * fault? A lock that one fault has left on a bare majority may be lost by another one that comes
 * too soon: such a run is crowded. */
#include "place.h"

/* Attempt-times from the end of a fault, and from the next EXTEND, to the end of all repairs. */
enum { REPAIR_ATTEMPTS = 6 };

static uint64_t repair_ns(const struct world *w)
{
	return (uint64_t)w->node[1].cfg.attempt_ms * MS * REPAIR_ATTEMPTS;
}

/* A master that missed a grant learns of it by the next EXTEND or write. */
static bool holders_have_extended(const struct world *w)
{
	for (unsigned i = 0; i < w->clients; i++)
		if (client_believes(w, &w->client[i]) &&
			(run.extended_at[i] == 0 || w->now < run.extended_at[i] + repair_ns(w)))
			return false;
	return true;
}

/* A planned restart is out of order for a fault that strikes then, but not for the next restart:
 * its operator has waited. */
static bool matters(enum trouble_kind earlier, enum trouble_kind now)
{
	return earlier == TROUBLE_FAULT || (earlier == TROUBLE_RESTART && now == TROUBLE_FAULT);
}

static bool had_any(enum trouble_kind now)
{
	for (unsigned i = 0; i < run.troubles; i++)
		if (matters(run.trouble[i].kind, now))
			return true;
	return false;
}

static bool is_repaired(const struct world *w, enum trouble_kind now)
{
	for (unsigned i = 0; i < run.troubles; i++)
		if (matters(run.trouble[i].kind, now) && w->now < run.trouble[i].end + repair_ns(w))
			return false;
	for (unsigned id = 1; id <= w->nodes; id++)
		if (fault_disk_is_full(&w->node[id]))
			return false;
	return spaced_masters_work(w) && holders_have_extended(w);
}

unsigned trouble_begins(const struct world *w, enum trouble_kind kind)
{
	CHECK(run.troubles < TROUBLES_MAX);
	if (kind != TROUBLE_JOIN) /* a cluster of one has no master to spare */
		run.crowded |= w->n == 1 || (had_any(kind) && !is_repaired(w, kind));
	if (kind == TROUBLE_FAULT)
		memset(run.extended_at, 0, sizeof run.extended_at);
	run.trouble[run.troubles] = (struct trouble){.begin = w->now, .end = w->now, .kind = kind};
	return run.troubles++;
}

void trouble_lasts(unsigned index, uint64_t ns)
{
	run.trouble[index].end = run.trouble[index].begin + ns;
}

void trouble_ends(const struct world *w, unsigned index)
{
	if (run.trouble[index].end > w->now)
		run.trouble[index].end = w->now;
}

void trouble_extended(const struct world *w, unsigned client)
{
	uint64_t end = 0;
	for (unsigned i = 0; i < run.troubles; i++)
		if (run.trouble[i].kind == TROUBLE_FAULT && run.trouble[i].end > end)
			end = run.trouble[i].end;
	if (w->now >= end && run.extended_at[client] == 0)
		run.extended_at[client] = w->now;
}

uint64_t trouble_lenience(const struct world *w, bool more_faults)
{
	uint64_t end = run.start;
	if (run.crowded)
		return LENIENCE_MAX;
	if (!more_faults && !script_operates() && !run.traits.waiters)
		return 0;
	for (unsigned i = 0; i < run.troubles; i++)
		if (run.trouble[i].kind == TROUBLE_FAULT && run.trouble[i].end > end)
			end = run.trouble[i].end;
	return end - run.start < LENIENCE_MAX ? end - run.start : LENIENCE_MAX - 1;
}

uint64_t trouble_print(const struct world *w)
{
	uint64_t script_end = run.start + run.scenario->ms * MS;
	/* A crowded run is not asked about its waits, whichever of them its troubles excuse. */
	uint64_t print = run.traits.waiters && !run.crowded && waits_were_long(w);
	for (unsigned i = 0; i < run.troubles; i++) {
		const struct trouble *t = &run.trouble[i];
		bool waited_for = t->end > script_end && t->end < script_end + 10 * SEC;
		bool excuses = t->kind == TROUBLE_RESTART || t->aftermath_ns != 0 ||
			       (t->kind != TROUBLE_FAULT && run.traits.waiters);
		if (waited_for || excuses)
			print = hash_mix(print, t->end);
	}
	if (run.scenario->keeps && !run.crowded) /* holder_failed() excuses these nodes */
		print = hash_mix(print, run.touched);
	if (run.scenario->rests)
		print = hash_mix(print, 2U * run.has_died + run.unnoticed);
	return print + run.leases_late_ns;
}
