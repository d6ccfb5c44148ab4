/* A script as it is written has one order of events. Its variants have others: acts come some
 * milliseconds earlier or later, clients ask other nodes, and another node is far away. */
#include "place.h"

enum {
	SHIFT_MS = 12, /* some rounds, or two writes of a state file */
	NAME_MAX_BYTES = 48,
	NEWS_MS = 500, /* so often a node tells the others its configuration */
};

static bool one_in(struct prng *rng, unsigned n)
{
	return prng_below(rng, n) == 0;
}

static uint8_t any_node(struct prng *rng, const struct scenario *s)
{
	return (uint8_t)(1 + prng_below(rng, scenario_nodes(s, 0)));
}

static bool loses_power(const struct scenario *s, unsigned node)
{
	for (const struct act *a = s->acts; a->what != END; a++)
		if (a->what == UNPOWER && a->node == node)
			return true;
	return false;
}

static void vary_act(struct prng *rng, const struct scenario *s, struct act *a)
{
	unsigned earlier = a->at < SHIFT_MS ? a->at : SHIFT_MS;
	if (one_in(rng, 2))
		a->at = (uint16_t)(a->at - earlier + prng_below(rng, earlier + SHIFT_MS + 1));
	uint8_t node = a->who < OPERATOR && one_in(rng, 3) ? any_node(rng, s) : a->node;
	if (!loses_power(s, node))
		a->node = node;
}

const struct scenario *scenario_variant(const struct scenario *s, uint32_t number)
{
	static struct scenario variant;
	static struct act acts[ACTS_MAX];
	static char name[NAME_MAX_BYTES];
	struct prng rng;
	if (number == 0)
		return s;
	prng_seed(&rng, hash_mix(hash_bytes(bytes_str(s->name)), number));
	(void)snprintf(name, sizeof name, "%s~%u", s->name, number);
	variant = *s;
	variant.name = name;
	variant.acts = acts;
	variant.varied = true;
	if (s->drawn != WRITTEN) {
		scenario_draw(&rng, &variant, acts);
		return &variant;
	}
	if (one_in(&rng, 3))
		variant.far = any_node(&rng, s);
	unsigned n = 0;
	for (; s->acts[n].what != END; n++) {
		CHECK(n + 1 < ACTS_MAX);
		acts[n] = s->acts[n];
		vary_act(&rng, s, &acts[n]);
	}
	acts[n] = s->acts[n];
	return &variant;
}

/* ---- what section 4 of the protocol does not promise ---- */

static struct ballot entry_of(struct world *w, unsigned id, unsigned key)
{
	const struct lease *l = lease_of(w, id, key);
	return l != NULL ? lease_uid(l) : (struct ballot){};
}

static bool others_differ(struct world *w, unsigned victim, unsigned key)
{
	unsigned first = 0;
	for (unsigned id = 1; id <= w->nodes; id++) {
		if (id == victim || !w->node[id].up || !is_master(w, id))
			continue;
		first = first == 0 ? id : first;
		if (!ballot_eq(entry_of(w, id, key), entry_of(w, first, key)))
			return true;
	}
	return false;
}

/* A node is lost while a lock, or its release, has reached a bare majority only. */
static bool breaks_bare_majority(struct world *w, unsigned id, enum fault_kind fault)
{
	bool cut_off = fault == CUTOFF || fault == HEARS_NOT || fault == UNLINKED || fault == PAUSE;
	bool lost = fault == CRASH || fault == GONE || fault == STOP || (cut_off && w->churn);
	for (unsigned key = 0; lost && key < w->keys; key++)
		if (others_differ(w, id, key))
			return true;
	return false;
}

static bool is_drawn_change(void)
{
	return run.scenario->drawn != WRITTEN &&
	       (run.scenario->rests ? run.scenario->membership : run.traits.changes);
}

void variant_node_struck(struct world *w, unsigned id, enum fault_kind fault)
{
	run.crowded |=
		is_drawn_change() || (run.scenario->varied && breaks_bare_majority(w, id, fault));
}

void variant_struck(const struct world *w, struct placed f)
{
	struct trouble *t = &run.trouble[run.striking];
	uint64_t attempt_ns = w->node[1].cfg.attempt_ms * MS;
	bool of_news = !point_is_event(f.at) && f.at.kind >= POINT_LETTER;
	if (!run.scenario->varied)
		return;
	/* A verification may overtake it. */
	run.unnoticed |= f.kind == LATER && f.at.kind == POINT_MSG + MSG_EXTEND;
	run.crowded |= f.kind == DEAF && is_drawn_change();
	if (w->churn && (of_news || f.kind == CUTOFF || f.kind == HEARS_NOT || f.kind == DEAF))
		t->aftermath_ns = NEWS_MS * MS;
	if (f.kind == SLOW) /* messages are still under way at its end */
		t->aftermath_ns = attempt_ns;
	if (f.kind == LATER || f.kind == ECHO || f.kind == NAP || f.kind == HELD || f.kind == SLOW)
		run.leases_late_ns = attempt_ns;
}
