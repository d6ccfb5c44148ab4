/* A free lock does not stay free while somebody waits for it, whoever held it and however it ended.
 * Clients at three nodes take a lock in turn; some wait in a queue, some ask once and go on;
 * messages take a random time. All time is simulated. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/prng.h"
#include "cluster_fixture.h"

#define US UINT64_C(1000)
#define MS (1000 * US)

enum {
	CLIENTS_MAX = 6,
	STEP_US = 50,
	LATENCY_MIN_US = 30,
	LATENCY_MAX_US = 400,
	HOLD_MS = 5,
	DIES_MS = 30, /* the lease of one that does not release */
	RUN_MS = 3000,
	FREE_MAX_MS = 150, /* a call to a node that does not come is given up after 100 */
	RUNS = 60,
};

enum client_state { AWAY, ASKED, HOLDS, RELEASES };

struct client {
	unsigned node;
	bool waits; /* in the queue; else it asks once */
	bool dies;  /* it takes the lock and is never heard again */
	enum client_state state;
	uint64_t tag;
	uint64_t next_ns; /* AWAY, HOLDS: until then */
};

struct play {
	struct fixture *f;
	struct prng prng;
	const char *key;
	struct client client[CLIENTS_MAX];
	unsigned n;
	uint64_t due_ns[MAIL_MAX];
	uint64_t last_due_ns[NODES_MAX + 1][NODES_MAX + 1];
	unsigned seen;               /* of the mail */
	const struct client *holder; /* the last one */
	uint64_t tick_ns;            /* no node has work of its own before */
	uint64_t free_ns, longest_ns;
	unsigned grants;
};

static uint64_t between(struct play *p, uint64_t min, uint64_t max)
{
	return min + prng_below(&p->prng, max - min + 1);
}

/* Messages of one link keep their order. */
static void take_mail(struct play *p)
{
	struct fixture *f = p->f;
	for (; p->seen != f->mail_tail; p->seen++) {
		struct fixture_mail *m = &f->mail[p->seen % MAIL_MAX];
		uint64_t *last = &p->last_due_ns[m->from][m->to];
		uint64_t due = f->now_ns + between(p, LATENCY_MIN_US, LATENCY_MAX_US) * US;
		*last = due > *last ? due : *last;
		p->due_ns[p->seen % MAIL_MAX] = *last;
		m->delayed = true;
	}
}

static void deliver_mail(struct play *p)
{
	struct fixture *f = p->f;
	take_mail(p);
	for (unsigned i = f->mail_head; i != p->seen; i++) {
		struct fixture_mail *m = &f->mail[i % MAIL_MAX];
		if (!m->used || p->due_ns[i % MAIL_MAX] > f->now_ns)
			continue;
		m->delayed = false;
		p->tick_ns = 0;
		assert_true(fixture_deliver_one(f));
		take_mail(p);
	}
}

static void ask(struct play *p, struct client *c)
{
	char value[16];
	p->tick_ns = 0;
	(void)snprintf(value, sizeof value, "%u", (unsigned)(c - p->client));
	if (c->state == HOLDS) {
		c->tag = fixture_release(p->f, c->node, p->key, value);
		c->state = RELEASES;
	} else {
		c->dies = prng_below(&p->prng, 4) == 0;
		uint32_t ttl_ms = c->dies ? DIES_MS : 20000;
		c->tag = c->waits ? fixture_lock_wait(p->f, c->node, p->key, value, ttl_ms, 20000)
				  : fixture_lock(p->f, c->node, p->key, value, ttl_ms);
		c->state = ASKED;
	}
}

static void answered(struct play *p, struct client *c, const struct result *r)
{
	uint64_t now = p->f->now_ns;
	if (c->state == RELEASES) {
		assert_int_equal(r->outcome, OUT_OK);
		/* The next one may have it already. */
		if (p->holder == c)
			p->free_ns = now;
		c->state = AWAY;
		c->next_ns = now + (c->waits ? 100 * US : between(p, 15, 45) * MS);
	} else if (r->outcome == OUT_OK) {
		p->free_ns = c->dies ? now + DIES_MS * MS : 0;
		p->holder = c;
		p->grants++;
		c->state = c->dies ? AWAY : HOLDS;
		c->next_ns = now + (c->dies ? DIES_MS : HOLD_MS) * MS;
	} else {
		assert_false(c->waits);
		c->state = AWAY;
		c->next_ns = now + between(p, 1, 10) * MS;
	}
}

static void clients_act(struct play *p)
{
	struct fixture *f = p->f;
	for (unsigned i = 0; i < p->n; i++) {
		struct client *c = &p->client[i];
		const struct fixture_result *r = NULL;
		if (c->state == ASKED || c->state == RELEASES)
			r = fixture_result(f, c->tag);
		if (r != NULL)
			answered(p, c, &r->r);
		else if ((c->state == AWAY || c->state == HOLDS) && c->next_ns <= f->now_ns)
			ask(p, c);
	}
	f->n_results = 0;
}

/* The engines get a tick after an event, and at a time that one of them has named. */
static void tick(struct play *p)
{
	struct fixture *f = p->f;
	f->now_ns += STEP_US * US;
	if (f->now_ns < p->tick_ns)
		return;
	f->now_ns -= MS;
	fixture_run_ms(f, 1);
	uint64_t wait_ns = RUN_MS * MS;
	for (unsigned id = 1; id <= f->n; id++) {
		uint64_t ns = engine_wait_ns(f->node[id].engine, &f->node[id].time);
		wait_ns = ns < wait_ns ? ns : wait_ns;
	}
	p->tick_ns = f->now_ns + wait_ns;
}

static void play(uint64_t seed)
{
	static struct play p;
	char key[16];
	(void)snprintf(key, sizeof key, "k%u", (unsigned)(seed % 7));
	p = (struct play){.f = fixture_new(3, NULL), .key = key, .n = 3 + seed % 3};
	prng_seed(&p.prng, seed);
	p.f->hold = true;
	for (unsigned i = 0; i < p.n; i++)
		p.client[i] = (struct client){.node = 1 + (unsigned)prng_below(&p.prng, 3),
			.waits = i > 0,
			.next_ns = p.f->now_ns + i * MS};
	for (uint64_t end_ns = p.f->now_ns + RUN_MS * MS; p.f->now_ns < end_ns;) {
		tick(&p);
		deliver_mail(&p);
		clients_act(&p);
		bool is_free = p.free_ns != 0 && p.f->now_ns > p.free_ns;
		uint64_t free_ns = is_free ? p.f->now_ns - p.free_ns : 0;
		if (free_ns > p.longest_ns)
			p.longest_ns = free_ns;
		if (free_ns > FREE_MAX_MS * MS)
			fail_msg("seed %u: free for %u ms, and somebody waits", (unsigned)seed,
				(unsigned)(free_ns / MS));
	}
	assert_true(p.grants > 0);
	fixture_free(p.f);
}

static void test_free_lock_is_taken(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= RUNS; seed++)
		play(seed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_free_lock_is_taken),
	};
	return cmocka_run_group_tests_name("engine_handover", tests, NULL, NULL);
}
