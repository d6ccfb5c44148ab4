/* Masters restart one after another, each as soon as the last one is active. Meanwhile clients take
 * and release keys of their own. Messages take random times; links keep their order and lose
 * nothing. Dangers: a client that has kept its lock cannot extend it; a free key is shut. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/prng.h"

/* Clients ask node 1, which stays up. */
enum { MASTERS = 3, CLIENTS = 16, SEEDS = 8, LEASE_MS = 60000, HOLD_MAX_MS = 8 };
enum { WAIT_MS = 1020 /* T_wait */, BUSY_MAX_MS = 1200, ACTIVE_MAX_MS = 10000, OP_MS = 2100 };

struct client {
	char key[2];
	bool holds;
	bool keeps;       /* at the end it holds the lock; else it has released it */
	uint64_t tag;     /* of the request that is under way, or 0 */
	uint64_t next_ns; /* it asks nothing before */
	uint64_t quiet_ns;
};

struct load {
	struct fixture *f;
	struct prng prng;
	struct client client[CLIENTS];
};

/* Releases that a master has missed are kept for a while. */
static void configure(struct engine_config *cfg)
{
	cfg->slots = 1;
	cfg->max_ops = 8192;
}

static uint64_t within_ms(struct load *l, uint64_t ms)
{
	return l->f->now_ns + prng_below(&l->prng, ms) * 1000000;
}

/* Each link lets all that waits in it go, or nothing. */
static void open_some_links(struct load *l)
{
	struct fixture *f = l->f;
	uint64_t open = prng_next(&l->prng);
	for (unsigned i = f->mail_head; i != f->mail_tail; i++) {
		struct fixture_mail *m = &f->mail[i % MAIL_MAX];
		if (open >> (m->from * (MASTERS + 1) + m->to) & 1)
			m->delayed = false;
	}
}

static void take_answer(struct load *l, struct client *c)
{
	if (c->tag == 0 || fixture_result(l->f, c->tag) == NULL)
		return;
	if (c->holds)
		assert_int_equal(fixture_reply(l->f, c->tag)->outcome, OUT_OK);
	c->holds = !c->holds && fixture_is_ok(l->f, c->tag);
	c->tag = 0;
	c->next_ns = within_ms(l, HOLD_MAX_MS);
}

static void ask(struct load *l, struct client *c)
{
	bool done = l->f->now_ns >= c->quiet_ns && c->holds == c->keeps;
	if (c->tag != 0 || done || l->f->now_ns < c->next_ns)
		return;
	c->tag = c->holds ? fixture_release(l->f, 1, c->key, "v")
			  : fixture_lock(l->f, 1, c->key, "v", LEASE_MS);
}

static void run_ms(struct load *l, unsigned ms)
{
	for (unsigned i = 0; i < ms; i++) {
		open_some_links(l);
		fixture_run_ms(l->f, 1);
		for (unsigned k = 0; k < CLIENTS; k++)
			take_answer(l, &l->client[k]);
		l->f->n_results = 0;
		for (unsigned k = 0; k < CLIENTS; k++)
			ask(l, &l->client[k]);
	}
}

static void restart(struct load *l, unsigned id)
{
	fixture_crash(l->f, id);
	fixture_restart(l->f, id);
	run_ms(l, WAIT_MS);
	fixture_status(l->f, id, NODE_RESYNC);
	for (unsigned ms = 0; !fixture_is_active(l->f, id); ms++) {
		assert_true(ms < ACTIVE_MAX_MS);
		run_ms(l, 1);
	}
}

/* Each client falls quiet soon after the first master has begun to learn. Many do so while it gets
 * its reports. */
static void begin(struct load *l, uint64_t seed)
{
	*l = (struct load){.f = fixture_new(MASTERS, configure)};
	prng_seed(&l->prng, seed);
	fixture_delay(l->f, 0, 0, 0);
	fixture_delay_reply(l->f, 0, 0, 0);
	for (unsigned k = 0; k < CLIENTS; k++) {
		uint64_t busy_ns = within_ms(l, k < CLIENTS / 2 ? 2 * HOLD_MAX_MS : BUSY_MAX_MS);
		l->client[k] = (struct client){.key = {(char)('a' + k)},
			.keeps = k % 2 == 0,
			.quiet_ns = busy_ns + WAIT_MS * UINT64_C(1000000)};
	}
}

static void holders_extend_and_other_keys_are_free(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct load l;
		begin(&l, seed);
		restart(&l, 3);
		restart(&l, 2);
		fixture_let_go(l.f);
		run_ms(&l, OP_MS);
		for (const struct client *c = l.client; c < l.client + CLIENTS; c++) {
			uint64_t tag = c->keeps ? fixture_extend(l.f, 2, c->key, "v", LEASE_MS)
						: fixture_lock(l.f, 2, c->key, "w", LEASE_MS);
			if (!fixture_is_ok(l.f, tag))
				fail_msg("seed %u, key %s: %s", (unsigned)seed, c->key,
					c->keeps ? "the lock is lost" : "the key is shut");
		}
		fixture_free(l.f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(holders_extend_and_other_keys_are_free)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
