/* A node that runs this tree. */
#include "release.h"

#include "engine/coordinator/coordinator.h"
#include "engine/engine.h"

RELEASE_ENTRIES_MATCH(LEASE_UNCONFIRMED, LEASE_IN_DOUBT, LEASE_IN_REPAIR, LEASE_NOT_LIVE);

static const struct lease *entry(const struct engine *e, uint64_t hash)
{
	if (e->table.leases.count == 0)
		return NULL;
	const struct map_slot *s = map_find(&e->table.leases, hash);
	return s == NULL ? NULL : lease_at(e, s->value);
}

static uint64_t entries(const struct engine *e)
{
	return e->table.leases.count;
}

static bool votes(const struct engine *e, uint64_t hash)
{
	return slot_votes(e, slot_of(e, hash));
}

static bool in_sync(const struct engine *e)
{
	return e->recovery.slots_voting == e->recovery.slots_mine && !e->recovery.comparing &&
	       !e->recovery.compare_wanted;
}

static bool lingers(const struct engine *e)
{
	return e->stopping;
}

static bool doubt_follows(const struct engine *e, const struct lease *l)
{
	return false;
}

const struct release_code release_present = {
	.name = "present",
	RELEASE_CALLS,
	.engine.stats = engine_stats,
	.members.follows = members_follows,
	.members.may_be_behind = members_may_be_behind,
	.members.must_stop = members_must_stop,
	.view = {.entry = entry,
		.entries = entries,
		.sealed_n = free_maxn,
		.votes = votes,
		.reports = votes,
		.in_sync = in_sync,
		.lingers = lingers,
		.doubt_follows = doubt_follows},
};
