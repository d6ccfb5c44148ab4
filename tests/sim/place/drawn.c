/* Scripts that nobody has written: clients take turns with one key, with a server's times, while an
 * operator may change the cluster. */
#include "place.h"

enum {
	LONG_MS = 4000, /* a lease that masters repair */
	LASTING_MS = 40000,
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

/* A lease ends well before the question of rest.c, or well after it. */
static uint16_t short_or_lasting_ms(struct draft *d)
{
	return (uint16_t)(pick(d, 2) == 0 ? LASTING_MS : LONG_MS + 2 * SERVER_ATTEMPT_MS);
}

/* Mostly none. Else until about when a master begins a repair, has restarted, or ends a repair. */
static unsigned pause_ms(struct draft *d)
{
	static const unsigned quarters[] = {1, 1, 4, 5};
	if (pick(d, 4) != 0)
		return 0;
	unsigned ms = quarters[pick(d, 4)] * SERVER_ATTEMPT_MS / 4;
	return ms + pick(d, ms / 40);
}

static void draw_request(struct draft *d, struct act *a, enum deed what)
{
	a->what = (uint8_t)what;
	a->ttl = what == LOCK_WAIT ? short_or_lasting_ms(d) : LASTING_MS;
	a->node = pick(d, 2) == 0 ? some_node_of(d) : a->node;
	*d->next++ = *a;
	a->at = (uint16_t)(a->at + pause_ms(d));
}

static void draw_holder(struct draft *d, struct act *a, bool releases)
{
	static const enum deed deeds[] = {EXTEND, EXTEND, UPDATE, UPDATE, SHORTEN};
	draw_request(d, a, LOCK_WAIT);
	for (unsigned n = pick(d, 4); n > 0; n--)
		draw_request(d, a, deeds[pick(d, sizeof deeds / sizeof *deeds)]);
	if (releases)
		draw_request(d, a, RELEASE);
}

/* One or two holders, and perhaps a stranger beside the last one. */
static void draw_rest(struct draft *d)
{
	d->s->max_lease_ms = LASTING_MS;
	d->s->unslewed = true;
	if (pick(d, 8) == 0)
		draw_change(d);
	d->s->far = pick(d, 2) == 0 ? some_node_of(d) : 0;
	struct act a = {.at = (uint16_t)d->begin_ms, .node = some_node_of(d)};
	if (pick(d, 2) == 0)
		draw_holder(d, &a, true);
	a.who++;
	a.at = (uint16_t)(a.at + pick(d, STEP_MS));
	struct act stranger = {.at = (uint16_t)(a.at + pick(d, 10)), .who = 2, .node = 1};
	if (pick(d, 3) == 0)
		draw_request(d, &stranger, pick(d, 2) == 0 ? READ : STRAY);
	draw_holder(d, &a, pick(d, 5) == 0);
	d->s->faults_ms = (uint16_t)(a.at + 2 * FAULTS_MS);
	d->s->ms = (uint16_t)(a.at + RESTART_MS);
}

static void draw_queue(struct draft *d)
{
	struct scenario *s = d->s;
	unsigned operation = pick(d, 6);
	if (s->drawn == DRAWN_BROKEN_LINK)
		draw_broken_link(d);
	else if (operation < 2)
		draw_change(d);
	else if (operation == 2)
		draw_restart(d);
	s->far = pick(d, 2) == 0 ? some_node_of(d) : 0;
	s->slow_nodes = (uint8_t)(pick(d, 1U << s->nodes) << 1);
	unsigned clients = 2 + pick(d, CLIENTS_MAX - 1);
	for (unsigned who = 0; who < clients; who++)
		draw_client(d, who, who == 0 && pick(d, 3) == 0);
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
	if (s->drawn == DRAWN_REST)
		draw_rest(&d);
	else
		draw_queue(&d);
	CHECK(d.next < acts + ACTS_MAX);
	*d.next = (struct act){};
}
