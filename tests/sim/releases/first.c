/* A node that runs the first release. Its sources come from unpack.py, which also renames its
 * functions: here, engine_step() and the others are those of that release. */
#include "release.h"

#include "core/internal.h"

RELEASE_ENTRIES_MATCH(LEASE_UNCONFIRMED, LEASE_SHADOW, LEASE_RESYNC, LEASE_NOT_LIVE);

/* It lets the next change of the masters begin as soon as it is in sync. */
static void stats(const struct engine *e, struct engine_stats *ret)
{
	engine_stats(e, ret);
	ret->mended_epoch = ret->synced_epoch;
}

static const struct lease *entry(const struct engine *e, uint64_t hash)
{
	const struct map_slot *s = map_find(&e->leases, hash);
	return s == NULL ? NULL : lease_at(e, (uint32_t)s->value);
}

static uint64_t entries(const struct engine *e)
{
	return e->leases.count;
}

static bool votes(const struct engine *e, uint64_t hash)
{
	return slot_votes(e, slot_of(e, hash));
}

/* After a change of the masters it goes on voting while it learns. */
static bool reports(const struct engine *e, uint64_t hash)
{
	return votes(e, hash) && e->slot_merged[slot_of(e, hash)];
}

static bool in_sync(const struct engine *e)
{
	return e->slots_voting == e->slots_mine && !e->healing && !e->heal_wanted;
}

static bool lingers(const struct engine *e)
{
	return false;
}

static const struct release_code first = {
	.name = "first",
	RELEASE_CALLS,
	.engine.stats = stats,
	.view = {.entry = entry,
		.entries = entries,
		.sealed_n = free_maxn,
		.votes = votes,
		.reports = reports,
		.in_sync = in_sync,
		.lingers = lingers,
		.doubt_follows = lease_has_behind},
};

const struct release_code *const release_first = &first;
