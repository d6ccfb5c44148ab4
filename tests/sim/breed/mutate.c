/* Small random changes of a script and its faults. */
#include "breed.h"

enum { SCRIPT_CLIENTS = 4, BRED_ACTS_MAX = 14, OPERATIONS_MAX = 6, AT_MAX_MS = 8000 };
static_assert((int)OPERATIONS_MAX + PLAN_MAX <= TROUBLES_MAX, "each one is a trouble");

static unsigned draw(struct prng *rng, unsigned n)
{
	return (unsigned)prng_below(rng, n);
}

/* Mostly some ways of a message, seldom many attempt-times. */
static unsigned some_ms(struct prng *rng)
{
	return 1 + draw(rng, 2U << draw(rng, draw(rng, 2) ? 3 : 11));
}

static uint8_t some_node(struct prng *rng)
{
	return (uint8_t)(1 + draw(rng, scenario_nodes(run.scenario, 0)));
}

/* From a written script, so that its fields fit its deed. Each deed is as likely. */
static struct act some_act(struct prng *rng)
{
	unsigned what = 1 + draw(rng, WALL), n = 0;
	struct act chosen = scenarios[0].acts[0];
	for (const struct scenario *s = scenarios; s->name != NULL; s++)
		for (const struct act *a = s->acts; a->what != END; a++)
			if (a->what == what && draw(rng, ++n) == 0)
				chosen = *a;
	return chosen;
}

static void add_act(struct prng *rng, struct specimen *sp)
{
	const struct act *near = &sp->acts[draw(rng, sp->n_acts + 1)];
	struct act a = near->what != END && draw(rng, 4) == 0 ? *near : some_act(rng);
	unsigned operations = 0;
	for (unsigned i = 0; i < sp->n_acts; i++)
		operations += sp->acts[i].who >= OPERATOR;
	a.at = (uint16_t)((near->at + some_ms(rng) - 1) % AT_MAX_MS);
	a.node = some_node(rng);
	if (a.who < OPERATOR && near->who < OPERATOR && draw(rng, 2))
		a.who = near->who;
	bool room = sp->n_acts < BRED_ACTS_MAX && (a.who < OPERATOR || operations < OPERATIONS_MAX);
	if (!room || !specimen_takes(&a))
		return;
	sp->acts[sp->n_acts++] = a;
	sp->acts[sp->n_acts] = (struct act){};
}

static void move_acts(struct prng *rng, struct act *first, const struct act *end)
{
	int by = (int)some_ms(rng);
	by = draw(rng, 2) ? by : -by;
	for (struct act *a = first; a < end; a++)
		if (a->at + by >= 0 && a->at + by < AT_MAX_MS)
			a->at = (uint16_t)(a->at + by);
}

static void change_act(struct prng *rng, struct act *a)
{
	struct act to = *a;
	unsigned field = draw(rng, 3);
	if (field == 0 && a->ttl != 0)
		to.ttl =
			(uint16_t)(draw(rng, 2) ? some_ms(rng) : 1 + draw(rng, 2U * a->ttl) % 4000);
	else if (field == 1 && a->who < OPERATOR)
		to.who = (uint8_t)draw(rng, SCRIPT_CLIENTS);
	else if (field == 1 && a->leaves != 0)
		to.leaves = (uint8_t)(1U << some_node(rng));
	else
		to.node = some_node(rng);
	if (specimen_takes(&to))
		*a = to;
}

/* Acts of one time keep their order. */
static void sort_acts(struct specimen *sp)
{
	for (unsigned i = 1; i < sp->n_acts; i++) {
		struct act a = sp->acts[i];
		unsigned k = i;
		for (; k > 0 && sp->acts[k - 1].at > a.at; k--)
			sp->acts[k] = sp->acts[k - 1];
		sp->acts[k] = a;
	}
}

void mutate_script(struct prng *rng, struct specimen *sp)
{
	do {
		unsigned how = sp->n_acts > 0 ? draw(rng, 10) : 0;
		unsigned i = sp->n_acts > 0 ? draw(rng, sp->n_acts) : 0;
		if (how < 3)
			add_act(rng, sp);
		else if (how < 6)
			move_acts(rng, &sp->acts[i], &sp->acts[how == 3 ? sp->n_acts : i + 1]);
		else if (how < 8)
			change_act(rng, &sp->acts[i]);
		else if (how == 8 && sp->plan.n > 0)
			specimen_drop_fault(sp, draw(rng, sp->plan.n));
		else
			specimen_drop_act(sp, i);
		sort_acts(sp);
	} while (draw(rng, 2));
}

bool mutate_plan(struct prng *rng, struct specimen *sp, unsigned depth)
{
	if (sp->plan.n >= depth || run.points <= run.last_struck)
		return false;
	struct placed f = {
		.at = run.point[run.last_struck + draw(rng, run.points - run.last_struck)]};
	for (unsigned tries = 0; tries < FAULT_KINDS; tries++) {
		f.kind = (uint8_t)draw(rng, FAULT_KINDS);
		if (specimen_takes_fault(f)) {
			sp->plan.f[sp->plan.n++] = f;
			return true;
		}
	}
	return false;
}
