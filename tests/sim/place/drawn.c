/* Scripts that nobody has written: clients take turns with one key, with a server's times, while an
 * operator may change the cluster. */
#include "place.h"

enum {
	LONG_MS = 4000,  /* a lease that masters repair */
	BEGIN_MS = 40,   /* clients begin within this time */
	STEP_MS = 30,    /* and go on after at most this */
	SCRIPT_MS = 700, /* with a restart: RESTART_MS */
	RESTART_MS = 3600,
	FAULTS_MS = 150,
	MASTERS = 3,
};

struct draft {
	struct prng *rng;
	struct scenario *s;
	struct act *next;
	unsigned begin_ms; /* of the clients */
};

static unsigned pick(struct draft *d, unsigned n)
{
	return (unsigned)prng_below(d->rng, n);
}

static uint8_t some_master_of(struct draft *d)
{
	return (uint8_t)(1 + pick(d, d->s->masters));
}

static uint8_t some_node_of(struct draft *d)
{
	return (uint8_t)(1 + pick(d, d->s->nodes));
}

/* The client takes the lock, may extend it, and releases it or is never heard of again. */
static void draw_turn(struct draft *d, struct act *a)
{
	bool vanishes = pick(d, 5) == 0;
	a->what = pick(d, 5) == 0 ? LOCK : LOCK_WAIT;
	a->ttl = (uint16_t)(vanishes ? 40 + pick(d, 60) : LONG_MS);
	*d->next++ = *a;
	if (vanishes)
		return;
	const uint8_t then[] = {EXTEND, RELEASE};
	for (unsigned i = pick(d, 4) == 0 ? 0 : 1; i < sizeof then; i++) {
		a->what = then[i];
		a->at = (uint16_t)(a->at + pick(d, STEP_MS));
		a->node = pick(d, 4) == 0 ? some_node_of(d) : a->node;
		*d->next++ = *a;
	}
}

static void draw_client(struct draft *d, unsigned who, bool twice)
{
	struct act a = {.at = (uint16_t)(d->begin_ms + pick(d, BEGIN_MS)),
		.who = (uint8_t)who,
		.node = some_node_of(d)};
	draw_turn(d, &a);
	if (twice && a.what == RELEASE)
		draw_turn(d, &a);
}

static void draw_change(struct draft *d)
{
	struct scenario *s = d->s;
	struct act a = {.at = (uint16_t)pick(d, BEGIN_MS), .who = OPERATOR, .what = SETNODES};
	s->nodes = MASTERS + 1;
	s->membership = true;
	a.node = some_master_of(d);
	switch (pick(d, 3)) {
	case 0:
		a.joins = 1U << s->nodes;
		break;
	case 1:
		s->masters = s->nodes;
		a.leaves = (uint8_t)(1U << some_master_of(d));
		break;
	default:
		a.replicas = 1U << s->nodes;
		break;
	}
	d->begin_ms = a.at;
	*d->next++ = a;
}

static void draw_restart(struct draft *d)
{
	d->s->ms = RESTART_MS;
	struct act a = {.at = (uint16_t)pick(d, BEGIN_MS), .who = OPERATOR, .what = LINGER};
	a.node = some_master_of(d);
	a.ttl = 10;
	*d->next++ = a;
}

/* Nobody is excused by it: the others are to do without that link. */
static void draw_broken_link(struct draft *d)
{
	struct act a = {.at = (uint16_t)pick(d, 2 * BEGIN_MS), .who = OPERATOR, .what = SEVER};
	unsigned master = some_master_of(d);
	a.node = (uint8_t)(1 + (master + pick(d, d->s->nodes - 1U)) % d->s->nodes);
	a.leaves = (uint8_t)(1U << master);
	a.ttl = SCRIPT_MS;
	*d->next++ = a;
}

void scenario_draw(struct prng *rng, struct scenario *s, struct act acts[ACTS_MAX])
{
	struct draft d = {.rng = rng, .s = s, .next = acts};
	s->ms = SCRIPT_MS;
	s->faults_ms = FAULTS_MS;
	s->attempt_ms = SERVER_ATTEMPT_MS;
	s->max_lease_ms = LONG_MS;
	s->masters = MASTERS;
	s->nodes = (uint8_t)(MASTERS + pick(&d, 2));
	unsigned operation = pick(&d, 6);
	if (s->drawn == DRAWN_BROKEN_LINK)
		draw_broken_link(&d);
	else if (operation < 2)
		draw_change(&d);
	else if (operation == 2)
		draw_restart(&d);
	s->far = pick(&d, 2) == 0 ? some_node_of(&d) : 0;
	s->slow_nodes = (uint8_t)(pick(&d, 1U << s->nodes) << 1);
	unsigned clients = 2 + pick(&d, CLIENTS_MAX - 1);
	for (unsigned who = 0; who < clients; who++)
		draw_client(&d, who, who == 0 && pick(&d, 3) == 0);
	CHECK(d.next < acts + ACTS_MAX);
	*d.next = (struct act){0};
}
