/* A holder's requests lose messages, and leave unequal copies behind. Then nobody extends the lock,
 * and clients wait for it, also with the holder's values. A seed draws all that, and one fault that
 * lasts. Danger: the waiters keep the copies alive, and the key stays shut for good.
 * usage: test_shut_key_random [RUNS [FIRST-SEED]] */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/prng.h"

enum { CLIENTS_MAX = 3, WAIT_MS = 600000, STEP_MS = 50, SPARE_MS = 15000 };

enum fault { NO_FAULT, MASTER_IS_AWAY, MASTER_DOES_NOT_VOTE, LINK_IS_BROKEN };

struct client {
	unsigned node, patience_ms, pause_ms;
	const char *value;
	bool idempotent, waits;
	uint64_t tag; /* of its request; 0: it has to ask */
	unsigned due_ms;
};

static const char *const values[] = {"first", "second", "rival"};
static unsigned runs = 10, first_seed = 1;
static struct trial {
	struct prng dice;
	struct fixture *f;
	char key[2];
	unsigned lease_ms, loss_percent;
	struct client clients[CLIENTS_MAX];
	unsigned n_clients;
} t;

static unsigned draw(unsigned bound)
{
	return (unsigned)prng_below(&t.dice, bound);
}

#define ONE_OF(all) (all)[draw(sizeof(all) / sizeof(all)[0])]

static unsigned some_node(void)
{
	for (;;) {
		unsigned id = 1 + draw(t.f->n);
		if (!t.f->node[id].down)
			return id;
	}
}

static void draw_distances(void)
{
	static const unsigned ways_ms[] = {0, 1, 1, 2, 5, 15, 40};
	for (unsigned a = 1; a <= t.f->n; a++)
		for (unsigned b = 1; b < a; b++)
			t.f->way_ms[a][b] = t.f->way_ms[b][a] = ONE_OF(ways_ms);
}

static bool is_lost(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	return draw(100) < t.loss_percent;
}

static void ask_as_holder(unsigned node, unsigned step)
{
	unsigned deed = step == 0 ? 0 : draw(5), which = draw(2);
	if (deed == 0)
		(void)fixture_lock(t.f, node, t.key, values[0], t.lease_ms);
	else if (deed == 1)
		(void)fixture_extend(t.f, node, t.key, values[which], t.lease_ms);
	else if (deed == 2)
		(void)fixture_release(t.f, node, t.key, values[which]);
	else
		(void)fixture_update(t.f, node, t.key, values[deed - 3], values[4 - deed]);
}

/* Returns the node of the last request. */
static unsigned leave_copies(void)
{
	static const unsigned losses[] = {0, 20, 50, 70}, pauses_ms[] = {3, 100, 2500};
	unsigned node = 0;
	t.f->lose = is_lost;
	for (unsigned step = 0, steps = 1 + draw(4); step < steps; step++) {
		t.loss_percent = ONE_OF(losses);
		node = some_node();
		ask_as_holder(node, step);
		fixture_run_ms(t.f, ONE_OF(pauses_ms));
	}
	t.f->lose = NULL;
	return node;
}

static void strike(enum fault fault, unsigned victim)
{
	if (fault == MASTER_IS_AWAY || fault == MASTER_DOES_NOT_VOTE)
		fixture_crash(t.f, victim);
	if (fault == MASTER_DOES_NOT_VOTE)
		fixture_restart(t.f, victim);
	if (fault == LINK_IS_BROKEN)
		fixture_sever(t.f, victim, 1 + (victim + draw(t.f->n - 1)) % t.f->n);
}

/* The first one waits, and stays. */
static void draw_clients(void)
{
	static const unsigned patience_ms[] = {3000, 7000, WAIT_MS, WAIT_MS};
	t.n_clients = 1 + draw(CLIENTS_MAX);
	for (struct client *c = t.clients; c < t.clients + t.n_clients; c++) {
		c->value = ONE_OF(values);
		c->idempotent = draw(4) != 0;
		c->waits = c == t.clients || draw(4) != 0;
		c->patience_ms = c == t.clients ? WAIT_MS : ONE_OF(patience_ms);
		c->pause_ms = draw(1000);
		c->due_ms = draw(2) == 0 ? 0 : draw(t.lease_ms);
	}
}

static void ask(struct client *c)
{
	uint64_t wait_ms = c->waits ? WAIT_MS : 0;
	c->node = some_node();
	if (c->idempotent)
		c->tag =
			fixture_lock_idempotent(t.f, c->node, t.key, c->value, t.lease_ms, wait_ms);
	else if (c->waits)
		c->tag = fixture_lock_wait(t.f, c->node, t.key, c->value, t.lease_ms, wait_ms);
	else
		c->tag = fixture_lock(t.f, c->node, t.key, c->value, t.lease_ms);
}

/* True: it has the lock. After any other answer it asks again, at any node. */
static bool client_step(struct client *c, unsigned now_ms)
{
	if (c->tag == 0) {
		if (now_ms < c->due_ms)
			return false;
		ask(c);
		c->due_ms = now_ms + c->patience_ms;
	}
	if (fixture_is_ok(t.f, c->tag))
		return true;
	if (fixture_result(t.f, c->tag) != NULL || now_ms >= c->due_ms) {
		fixture_cancel(t.f, c->node, c->tag);
		c->tag = 0;
		c->due_ms = now_ms + c->pause_ms;
	}
	return false;
}

static bool somebody_is_served(unsigned seed, enum fault fault)
{
	static const unsigned masters[] = {3, 3, 4, 5}, leases_ms[] = {5000, 30000};
	t = (struct trial){.key = {(char)('a' + seed % 26)}};
	prng_seed(&t.dice, seed);
	t.f = fixture_new(ONE_OF(masters), NULL);
	t.lease_ms = ONE_OF(leases_ms);
	draw_distances();
	unsigned coordinator = leave_copies();
	strike(fault, draw(2) == 0 ? coordinator : some_node());
	draw_clients();
	bool served = false;
	/* A request that is refused may renew a write that is half done, once (protocol.md 4). */
	for (unsigned ms = 0; ms < 2 * t.lease_ms + SPARE_MS && !served; ms += STEP_MS) {
		for (unsigned i = 0; i < t.n_clients; i++)
			served |= client_step(&t.clients[i], ms);
		t.f->n_results = 0; /* the fixture has room for some thousand */
		fixture_run_ms(t.f, STEP_MS);
	}
	fixture_free(t.f);
	return served;
}

static void try_seeds(enum fault fault)
{
	unsigned shut = 0;
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++) {
		if (somebody_is_served(seed, fault))
			continue;
		print_error("seed %u: the key stays shut\n", seed);
		shut++;
	}
	assert_int_equal(shut, 0);
}

static void without_a_lasting_fault(void **state)
{
	try_seeds(NO_FAULT);
}

static void while_a_master_is_away(void **state)
{
	try_seeds(MASTER_IS_AWAY);
}

static void while_a_master_does_not_vote(void **state)
{
	try_seeds(MASTER_DOES_NOT_VOTE);
}

static void while_a_link_is_broken(void **state)
{
	try_seeds(LINK_IS_BROKEN);
}

/* Few seeds reach such a moment. These do if a waiter extends without a comparison. */
static void with_seeds_that_renew_a_lone_copy(void **state)
{
	assert_true(somebody_is_served(1497, NO_FAULT));
	assert_true(somebody_is_served(395, MASTER_DOES_NOT_VOTE));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(without_a_lasting_fault),
		cmocka_unit_test(while_a_master_is_away),
		cmocka_unit_test(while_a_master_does_not_vote),
		cmocka_unit_test(while_a_link_is_broken),
		cmocka_unit_test(with_seeds_that_renew_a_lone_copy),
	};

	if (argc > 1)
		runs = (unsigned)strtoul(argv[1], NULL, 10);
	if (argc > 2)
		first_seed = (unsigned)strtoul(argv[2], NULL, 10);
	return cmocka_run_group_tests_name("shut_key_random", tests, NULL, NULL);
}
