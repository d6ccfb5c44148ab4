/* Mixed clusters: some nodes run the first release. An operator upgrades them, and takes some back,
 * whenever they are down. */
#include "sim.h"

void upgrades_choose(struct world *w)
{
	if (!w->opt->mixed)
		return;
	/* Any of the nodes, but not all and not none. */
	w->older = (uint16_t)((1 + below(w, (1U << w->nodes) - 2)) << 1);
	w->swarm.upgrade_ppm = some(w, 500000);
	w->swarm.rollback_ppm = (unsigned)below(w, 2 * w->swarm.upgrade_ppm + 1);
}

const struct release_code *upgrades_installed(const struct world *w, unsigned id)
{
	return w->older >> id & 1 ? release_first : &release_present;
}

void upgrades_before_start(struct world *w, unsigned id)
{
	unsigned ppm = w->older >> id & 1 ? w->swarm.upgrade_ppm : w->swarm.rollback_ppm;
	if (!w->calm && chance(w, ppm))
		w->older ^= (uint16_t)(1U << id);
}
