/* Clients wait for one key, hold it and release it, again and again. A seed draws the distances
 * between the masters and the clients' habits. Danger: one of them is never served, or none.
 * About one seed of 10,000 meets the limit for idempotent waiters in protocol.md 4, such as 7092.
 * usage: test_busy_key_random [RUNS [FIRST-SEED]] */
#include "cluster_fixture.h"

#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"

enum { CLIENTS_MAX = 5, LEASE_MS = 3000, WAIT_MS = 60000, MORE_MS = 6000, RESULTS_KEPT = 64 };

enum fate {
	NO_FAULT,
	MASTER_IS_AWAY,
	MASTER_DIES,
	MASTER_LOSES_POWER,
	MASTER_RESTARTS,
	LINKS_BREAK
};
enum client_state { IDLE, WAITS, HOLDS, RELEASES };

struct client {
	unsigned node, hold_ms, pause_ms;
	bool idempotent;
	bool polls; /* it asks without WAIT, again and again */
	enum client_state state;
	unsigned state_ms; /* since when */
	uint64_t tag;      /* of its request; 0: it has to ask */
	bool repeats;
	char value[24];
};

static unsigned runs = 2, first_seed = 1;
static struct trial {
	struct prng dice;
	struct fixture *f;
	char key[8];
	struct client clients[CLIENTS_MAX];
	unsigned n_clients, serial, now_ms, way_ms;
	unsigned gone;       /* the node that clients have left; 0: none */
	unsigned granted_ms; /* the last lock */
} t;

static unsigned draw(unsigned bound)
{
	return (unsigned)prng_below(&t.dice, bound);
}

#define ONE_OF(all) (all)[draw(sizeof(all) / sizeof(all)[0])]

static void draw_distances(void)
{
	static const unsigned ways_ms[] = {1, 1, 1, 1, 2, 5, 15, 30, 50, 70, 100};
	unsigned far_ms[NODES_MAX + 1] = {};
	for (unsigned id = 1; id <= t.f->n; id++) {
		far_ms[id] = ONE_OF(ways_ms);
		t.way_ms = far_ms[id] > t.way_ms ? far_ms[id] : t.way_ms;
	}
	for (unsigned a = 1; a <= t.f->n; a++)
		for (unsigned b = 1; b <= t.f->n; b++)
			t.f->way_ms[a][b] = far_ms[a] > far_ms[b] ? far_ms[a] : far_ms[b];
}

/* Returns the time in which all have their turn, if each hand-over takes four round trips. */
static unsigned draw_clients(void)
{
	static const unsigned holds_ms[] = {0, 2, 20, 100, 400};
	unsigned cycle_ms = 0;
	for (struct client *c = t.clients; c < t.clients + t.n_clients; c++) {
		c->node = 1 + draw(t.f->n);
		c->hold_ms = ONE_OF(holds_ms);
		c->idempotent = draw(3) == 0;
		c->pause_ms = draw(3) == 0 ? draw(50) : 0;
		cycle_ms += c->hold_ms + 8 * t.way_ms + 10;
	}
	return cycle_ms;
}

static void enter(struct client *c, enum client_state state)
{
	c->state = state;
	c->state_ms = t.now_ms;
	t.granted_ms = state == HOLDS ? t.now_ms : t.granted_ms;
	c->tag = 0;
	c->repeats = false;
}

/* As liblocker does. */
static void repeat_elsewhere(struct client *c)
{
	do
		c->node = c->node % t.f->n + 1;
	while (c->node == t.gone);
	c->tag = 0;
	c->repeats = true;
}

static uint64_t ask(const struct client *c)
{
	if (c->state == RELEASES)
		return fixture_release(t.f, c->node, t.key, c->value);
	if (c->polls)
		return fixture_lock(t.f, c->node, t.key, c->value, LEASE_MS);
	if (c->idempotent || c->repeats)
		return fixture_lock_idempotent(t.f, c->node, t.key, c->value, LEASE_MS, WAIT_MS);
	return fixture_lock_wait(t.f, c->node, t.key, c->value, LEASE_MS, WAIT_MS);
}

static void answered(struct client *c, enum outcome outcome)
{
	bool is_gone = outcome == OUT_NOTFOUND || outcome == OUT_NOTOWNER;
	if (c->state == WAITS && outcome == OUT_OK)
		enter(c, HOLDS);
	else if (c->state == RELEASES ? outcome == OUT_OK || is_gone : c->polls)
		enter(c, IDLE);
	else
		repeat_elsewhere(c);
}

static void client_step(struct client *c)
{
	unsigned passed_ms = t.now_ms - c->state_ms;
	if (c->node == t.gone)
		repeat_elsewhere(c);
	if (c->state == IDLE && passed_ms >= c->pause_ms) {
		(void)snprintf(c->value, sizeof c->value, "%u", ++t.serial);
		enter(c, WAITS);
	} else if (c->state == HOLDS && passed_ms >= c->hold_ms) {
		enter(c, RELEASES);
	}
	if (c->state != WAITS && c->state != RELEASES)
		return;
	if (c->tag == 0)
		c->tag = ask(c);
	else if (fixture_result(t.f, c->tag) != NULL)
		answered(c, fixture_reply(t.f, c->tag)->outcome);
}

/* The fixture has room for some thousand. */
static void drop_old_results(void)
{
	unsigned kept = 0;
	for (unsigned i = 0; i < t.f->n_results; i++)
		for (unsigned k = 0; k < t.n_clients; k++)
			if (t.clients[k].tag == t.f->results[i].r.tag)
				t.f->results[kept++] = t.f->results[i];
	t.f->n_results = kept;
}

/* False: a client has waited for longer than @patience_ms. */
static bool run_ms(unsigned ms, unsigned patience_ms)
{
	for (unsigned end_ms = t.now_ms + ms; t.now_ms < end_ms; t.now_ms++) {
		for (struct client *c = t.clients; c < t.clients + t.n_clients; c++) {
			client_step(c);
			if (t.now_ms - c->state_ms > patience_ms)
				return false;
		}
		if (t.f->n_results > RESULTS_KEPT)
			drop_old_results();
		fixture_run_ms(t.f, 1);
	}
	return true;
}

/* Its last messages reach only some of the others. Without power its links stay up for a while. */
static void die_in_the_middle(unsigned id, enum fate fate, unsigned patience_ms)
{
	(void)run_ms(draw(2000), patience_ms);
	for (unsigned to = 1; to <= t.f->n; to++)
		t.f->cut[id][to] = draw(2) == 0;
	(void)run_ms(draw(2 * t.way_ms + 20), patience_ms);
	t.gone = id;
	if (fate == MASTER_LOSES_POWER) {
		for (unsigned other = 1; other <= t.f->n; other++)
			fixture_cut(t.f, id, other, true);
		(void)run_ms(LEASE_MS, patience_ms);
	}
	if (fate != MASTER_RESTARTS) {
		fixture_crash(t.f, id);
		return;
	}
	memset(t.f->cut, 0, sizeof t.f->cut);
	fixture_resync(t.f, id);
}

static bool all_are_served(unsigned seed, enum fate fate)
{
	t = (struct trial){};
	prng_seed(&t.dice, seed);
	t.f = fixture_new(draw(3) == 0 ? 5 : 3, NULL);
	t.n_clients = 2 + draw(CLIENTS_MAX - 1);
	(void)snprintf(t.key, sizeof t.key, "k%u", seed % 97);
	draw_distances();
	unsigned patience_ms = 3 * draw_clients() + 2000, victim = 1 + draw(t.f->n);
	if (fate == MASTER_IS_AWAY) {
		t.gone = victim;
		fixture_crash(t.f, victim);
		fixture_run_ms(t.f, 3000);
	} else if (fate != NO_FAULT) {
		patience_ms += 2 * LEASE_MS;
		die_in_the_middle(victim, fate, patience_ms);
	}
	bool served = run_ms(patience_ms + MORE_MS, patience_ms);
	fixture_free(t.f);
	return served;
}

/* Four masters are up, and each lacks a link to one other at most: all reach a majority. */
static void break_links(void)
{
	if (t.f->n == 5) {
		t.gone = 5;
		fixture_crash(t.f, t.gone);
	}
	t.f->detours = true;
	fixture_sever(t.f, 1, 2);
	if (draw(2) == 0)
		fixture_sever(t.f, 3, 4);
}

/* Behind a broken link a client may be overtaken again and again (protocol.md 4), so only the key
 * is watched. */
static bool key_changes_hands(unsigned seed)
{
	t = (struct trial){};
	prng_seed(&t.dice, seed);
	t.f = fixture_new(4 + draw(2), NULL);
	t.n_clients = 2 + draw(2);
	(void)snprintf(t.key, sizeof t.key, "k%u", seed % 97);
	draw_distances();
	unsigned patience_ms = 3 * draw_clients() + 500;
	for (struct client *c = t.clients; c < t.clients + t.n_clients; c++)
		c->polls = draw(2) == 0;
	break_links();
	while (t.now_ms < patience_ms + MORE_MS && t.now_ms - t.granted_ms <= patience_ms)
		(void)run_ms(1, UINT_MAX);
	fixture_free(t.f);
	return t.now_ms - t.granted_ms <= patience_ms;
}

static void try_seeds(enum fate fate)
{
	unsigned starved = 0;
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++) {
		if (fate == LINKS_BREAK ? key_changes_hands(seed) : all_are_served(seed, fate))
			continue;
		print_error("seed %u: a client is not served at %u ms\n", seed, t.now_ms);
		starved++;
	}
	assert_int_equal(starved, 0);
}

static void without_a_fault(void **state)
{
	try_seeds(NO_FAULT);
}

static void while_a_master_is_away(void **state)
{
	try_seeds(MASTER_IS_AWAY);
}

static void after_a_master_has_died(void **state)
{
	try_seeds(MASTER_DIES);
}

static void after_a_master_has_lost_its_power(void **state)
{
	try_seeds(MASTER_LOSES_POWER);
}

static void after_a_master_has_restarted(void **state)
{
	try_seeds(MASTER_RESTARTS);
}

static void while_links_are_broken(void **state)
{
	try_seeds(LINKS_BREAK);
}

/* It is woken before each of its attempts has ended, so it sends no further STAND. */
static void far_waiter_that_always_comes_too_late(void **state)
{
	assert_true(all_are_served(915, NO_FAULT));
}

/* It has a ticket, but an attempt has used that up. */
static void idempotent_waiter_that_keeps_meeting_promises(void **state)
{
	assert_true(all_are_served(2441, MASTER_IS_AWAY));
}

/* Each of them has another master that decides a split. */
static void two_clients_that_split_four_votes(void **state)
{
	assert_true(key_changes_hands(35));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(without_a_fault),
		cmocka_unit_test(while_a_master_is_away),
		cmocka_unit_test(after_a_master_has_died),
		cmocka_unit_test(after_a_master_has_lost_its_power),
		cmocka_unit_test(after_a_master_has_restarted),
		cmocka_unit_test(while_links_are_broken),
		cmocka_unit_test(far_waiter_that_always_comes_too_late),
		cmocka_unit_test(idempotent_waiter_that_keeps_meeting_promises),
		cmocka_unit_test(two_clients_that_split_four_votes),
	};

	if (argc > 1)
		runs = (unsigned)strtoul(argv[1], NULL, 10);
	if (argc > 2)
		first_seed = (unsigned)strtoul(argv[2], NULL, 10);
	return cmocka_run_group_tests_name("busy_key_random", tests, NULL, NULL);
}
