/* A master that is to stop lingers (protocol.md 2.8). The winner of a race may rest on this master
 * and too few others, until those that refused it have repaired it from this master's report. */
#include "engine/engine.h"
#include "engine/state/state.h"

/* A repair begins T_att / 4 after the grant and takes T_wait. The rest is for three round trips. */
uint64_t engine_linger_max_ns(uint32_t attempt_ms, uint32_t drift_ppm)
{
	return engine_restart_wait_ns(attempt_ms, drift_ppm) + attempt_ms * NS_PER_MS * 3 / 4;
}

uint64_t engine_linger_ns(const struct engine *e, const struct engine_time *now)
{
	/* A copy whose release a master has missed would be learned by this one at its start. */
	bool holds = e->table.n_leases + e->table.n_promises + e->ops.n_released > 0;
	if (!master_lingers(e) || !holds || e->table.voted_ns == 0)
		return 0;
	uint64_t until_ns =
		e->table.voted_ns + engine_linger_max_ns(e->cfg.attempt_ms, e->cfg.drift_ppm);
	return until_ns > now->slow_ns ? until_ns - now->slow_ns : 0;
}
