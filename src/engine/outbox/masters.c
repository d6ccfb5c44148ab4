/* Who the masters are, and which of them are linked (protocol.md 2.10). */
#include <string.h>

#include "engine/outbox/outbox.h"

uint8_t peer_at(const struct engine *e, unsigned index)
{
	return index < e->cfg.n_masters ? e->cfg.masters[index] : e->cfg.departed;
}

static bool is_linked(const struct engine *e, uint8_t node)
{
	return node != e->cfg.self && e->masters.linked[node];
}

uint16_t all_before(const struct engine *e)
{
	uint16_t mask = e->masters.before;
	if (e->cfg.departed != 0 && e->cfg.departed != e->cfg.self)
		mask |= (uint16_t)(1u << e->cfg.n_masters);
	if (e->masters.self_index != NO_MASTER)
		mask &= (uint16_t)~(1u << e->masters.self_index);
	return mask;
}

/* Who acted by the change a moment earlier is not linked any more, and will be again. */
uint16_t recent_before(const struct engine *e)
{
	uint16_t mask = peers_before(e);
	for (unsigned i = 0; i <= e->cfg.n_masters; i++) {
		uint8_t node = peer_at(e, i);
		bool before = i == e->cfg.n_masters ? node != 0 : node != e->cfg.joined;
		bool lately = e->masters.unlinked_ns[node] != 0 &&
			      e->now.slow_ns - e->masters.unlinked_ns[node] < e->attempt_ns;
		if (before && lately && node != e->cfg.self)
			mask |= (uint16_t)(1u << i);
	}
	return mask;
}

uint16_t peers_before(const struct engine *e)
{
	uint16_t mask = e->masters.links_up & e->masters.before;
	if (e->masters.departed_up)
		mask |= (uint16_t)(1u << e->cfg.n_masters);
	return mask;
}

/* Indices, quorums and links for the masters of e->cfg. */
void masters_take_over(struct engine *e)
{
	unsigned n = e->cfg.n_masters, before = n;
	memset(e->masters.index_of, NO_MASTER, sizeof e->masters.index_of);
	e->masters.links_up = e->masters.before = 0;
	for (unsigned i = 0; i < n; i++) {
		uint8_t node = e->cfg.masters[i];
		uint16_t bit = (uint16_t)(1u << i);
		e->masters.index_of[node] = (uint8_t)i;
		e->masters.links_up |= is_linked(e, node) ? bit : 0;
		e->masters.before |= node != e->cfg.joined ? bit : 0;
		before -= node == e->cfg.joined;
	}
	e->masters.self_index = e->masters.index_of[e->cfg.self];
	if (e->cfg.departed != 0) {
		e->masters.index_of[e->cfg.departed] = (uint8_t)n;
		before++;
	}
	e->masters.departed_up = e->cfg.departed != 0 && is_linked(e, e->cfg.departed);
	e->masters.majority = (uint8_t)(n / 2 + 1);
	e->masters.blocking = (uint8_t)(n - e->masters.majority + 1);
	e->masters.blocking_before = (uint8_t)(before - (before / 2 + 1) + 1);
	e->masters.changed = e->cfg.joined != 0 || e->cfg.departed != 0;
}

bool config_is_fresh(const struct engine *e)
{
	return e->masters.configs != 0 &&
	       e->now.fast_ns - e->masters.changed_fast_ns < e->attempt_ns;
}

bool majority_is_linked(const struct engine *e)
{
	unsigned linked = count_bits(e->masters.links_up) + (e->masters.self_index != NO_MASTER);
	return linked >= e->masters.majority;
}

bool majority_was_linked(const struct engine *e)
{
	unsigned linked = 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++) {
		uint8_t node = e->cfg.masters[i];
		linked += node == e->cfg.self || e->masters.linked[node] ||
			  e->now.slow_ns - e->masters.unlinked_ns[node] < e->attempt_ns;
	}
	return linked >= e->masters.majority;
}

uint16_t masters_reachable(const struct engine *e, uint16_t slot)
{
	uint16_t mask = e->masters.links_up;
	if (slot_votes(e, slot))
		mask |= (uint16_t)(1u << e->masters.self_index);
	return mask;
}

uint16_t masters_silent(const struct engine *e)
{
	const struct master_silence *s = &e->silence;
	uint16_t mask = 0;
	/* While there was no operation nobody has looked. */
	if (s->n_silent == 0 || e->now.slow_ns > s->due_ns + silence_look_ns(e))
		return 0;
	for (unsigned i = 0; i < e->cfg.n_masters; i++)
		if (s->silent[e->cfg.masters[i]])
			mask |= (uint16_t)(1u << i);
	return mask;
}
