/* Nothing goes wrong. Clients wait, hold and release in a loop; nodes 1 and 2 are neighbours, and
 * node 3 is far. Danger: its client never gets the lock. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/hash.h"

enum { MASTERS = 3, FAR = 3, RUN_MS = 8000, PATIENCE_MS = 3000 };

enum client_state { IDLE, WAITS, HOLDS, RELEASES };

struct client {
	unsigned node, hold_ms;
	char name; /* of its key */
	bool idempotent;
	enum client_state state;
	char key[8];
	uint64_t tag;
	unsigned state_ms; /* since when */
};

static void choose_key(struct client *c, unsigned owner)
{
	for (unsigned i = 0, first = 0; first != owner; i++) {
		(void)snprintf(c->key, sizeof c->key, "%c%u", c->name, i % 1000);
		uint64_t hash = hash_bytes(bytes_str(c->key));
		first = 1;
		for (unsigned id = 2; id <= MASTERS; id++)
			first = hash_mix(hash, id) >= hash_mix(hash, first) ? id : first;
	}
}

static void client_step(struct fixture *f, struct client *c, unsigned now_ms)
{
	const char value[] = {(char)('0' + c->node), '\0'};
	assert_in_range(now_ms - c->state_ms, 0, PATIENCE_MS);
	if (c->state == IDLE && c->idempotent)
		c->tag = fixture_lock_idempotent(f, c->node, c->key, value, 10000, 60000);
	else if (c->state == IDLE)
		c->tag = fixture_lock_wait(f, c->node, c->key, value, 10000, 60000);
	else if (c->state == HOLDS && now_ms - c->state_ms >= c->hold_ms)
		c->tag = fixture_release(f, c->node, c->key, value);
	else if (c->state == HOLDS || !fixture_is_ok(f, c->tag))
		return;
	c->state = (c->state + 1) % (RELEASES + 1);
	c->state_ms = now_ms;
}

static struct fixture *set_up(unsigned far_ms, unsigned owner, struct client *clients, unsigned n)
{
	struct fixture *f = fixture_new(MASTERS, NULL);
	for (unsigned a = 1; a <= MASTERS; a++)
		for (unsigned b = 1; b <= MASTERS; b++)
			f->way_ms[a][b] = a == FAR || b == FAR ? far_ms : 1;
	for (unsigned i = 0; i < n; i++)
		choose_key(&clients[i], owner);
	return f;
}

static void run(struct fixture *f, struct client *clients, unsigned n)
{
	for (unsigned ms = 0; ms < RUN_MS; ms++) {
		for (unsigned i = 0; i < n; i++)
			client_step(f, &clients[i], ms);
		fixture_run_ms(f, 1);
	}
	fixture_free(f);
}

static void all_are_served(unsigned far_ms, unsigned owner, struct client *clients, unsigned n)
{
	struct fixture *f = set_up(far_ms, owner, clients, n);
	for (unsigned i = 0; i < 10; i++) { /* the nodes get used to the distances */
		(void)fixture_lock(f, 1, clients->key, "near", 700);
		fixture_run_ms(f, 150);
		(void)fixture_lock_wait(f, FAR, clients->key, "far", 400, 5000);
		fixture_run_ms(f, 1400);
	}
	run(f, clients, n);
}

static struct client client(unsigned node, char name, unsigned hold_ms)
{
	return (struct client){.node = node, .name = name, .hold_ms = hold_ms};
}

static void far_waiter_takes_a_ticket_although_each_attempt_sees_an_end(void **state)
{
	struct client all[] = {client(FAR, 'k', 20), client(1, 'k', 20), client(2, 'k', 20)};
	all_are_served(15, 1, all, 3);
}

/* The client of node 1 releases and asks again at once: the key changes hands every 4 ms. That of
 * the last node waits for it. */
static void assert_served_beside_a_fast_key(
	struct fixture *f, unsigned owner, unsigned start_ms, unsigned within_ms)
{
	struct client near = client(1, 'k', 0);
	choose_key(&near, owner);
	uint64_t tag = 0;
	for (unsigned ms = 0; tag == 0 || !fixture_is_ok(f, tag); ms++) {
		assert_in_range(ms, 0, start_ms + within_ms);
		if (ms == start_ms)
			tag = fixture_lock_wait(f, f->n, near.key, "far", 10000, 60000);
		for (unsigned step = IDLE; step <= RELEASES; step++)
			client_step(f, &near, ms);
		fixture_run_ms(f, 1);
	}
	fixture_free(f);
}

/* Its requests reach masters 1 and 2 at different points of the key's cycle. Danger: each attempt
 * passes for a split, and the waiter takes no ticket. */
static void far_waiter_takes_a_ticket_although_no_instance_is_in_its_way(void **state)
{
	for (unsigned start_ms = 100; start_ms < 104; start_ms++) {
		struct fixture *f = set_up(20, 1, NULL, 0);
		f->way_ms[2][FAR] = f->way_ms[FAR][2] = 19;
		assert_served_beside_a_fast_key(f, 1, start_ms, 500);
	}
}

/* Danger: after each STALE it goes back into the queue, and no ballot of its turn leads. */
static void far_replica_leads_in_its_turn(void **state)
{
	enum { REPLICA = MASTERS + 1 };
	for (unsigned start_ms = 300; start_ms < 304; start_ms++) {
		struct fixture *f = fixture_new_masters(REPLICA, MASTERS, NULL);
		fixture_move_apart(f, 1);
		for (unsigned id = 1; id <= MASTERS; id++)
			f->way_ms[id][REPLICA] = f->way_ms[REPLICA][id] = id == 2 ? 110 : 100;
		for (char key[] = "a"; *key < 'u'; ++*key) /* it measures that */
			assert_int_equal(
				fixture_await(f, fixture_lock(f, REPLICA, key, "v", 500)), OUT_OK);
		assert_served_beside_a_fast_key(f, 2, start_ms, 2 * PATIENCE_MS);
	}
}

static void idempotent_far_waiter_takes_a_ticket_too(void **state)
{
	for (unsigned owner = 1; owner <= MASTERS; owner++) {
		struct client all[] = {
			client(FAR, 'k', 20), client(1, 'k', 20), client(2, 'k', 20)};
		all->idempotent = true;
		all_are_served(15, owner, all, 3);
	}
}

/* The key is busy from the start, so each attempt of the far node comes too late. */
static void owner_learns_of_a_far_node_that_has_never_won(void **state)
{
	for (unsigned far_ms = 70; far_ms <= 110; far_ms += 40) {
		struct client all[] = {client(FAR, 'k', 500), client(1, 'k', 500)};
		run(set_up(far_ms, 1, all, 2), all, 2);
	}
}

static void newcomer_yields_until_the_far_waiter_has_come(void **state)
{
	struct client all[] = {client(FAR, 'k', 500), client(1, 'k', 500)};
	all_are_served(70, FAR, all, 2);
}

static void newcomer_soon_leaves_an_owner_without_power(void **state)
{
	struct fixture *f = fixture_new(MASTERS, NULL);
	struct client c = client(2, 'k', 0);
	choose_key(&c, 1);
	fixture_lock_ok(f, 2, c.key, "first", 9000);
	(void)fixture_lock_wait(f, 1, c.key, "waiter", 9000, 9000);
	fixture_lose(f, 1, 0, MSG_TRYLOCK);
	assert_int_equal(fixture_await(f, fixture_release(f, 2, c.key, "first")), OUT_OK);
	fixture_pause(f, 1, true);
	uint64_t tag = fixture_lock_wait(f, 2, c.key, "again", 9000, 9000);
	fixture_run_ms(f, 300);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

static void owner_remembers_a_far_node_beside_quick_ones(void **state)
{
	struct client all[] = {
		client(FAR, 'k', 500), client(1, 'k', 500), client(1, 'o', 10), client(2, 'o', 10)};
	all_are_served(70, 1, all, 4);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(far_waiter_takes_a_ticket_although_each_attempt_sees_an_end),
		cmocka_unit_test(far_waiter_takes_a_ticket_although_no_instance_is_in_its_way),
		cmocka_unit_test(far_replica_leads_in_its_turn),
		cmocka_unit_test(idempotent_far_waiter_takes_a_ticket_too),
		cmocka_unit_test(owner_learns_of_a_far_node_that_has_never_won),
		cmocka_unit_test(newcomer_yields_until_the_far_waiter_has_come),
		cmocka_unit_test(newcomer_soon_leaves_an_owner_without_power),
		cmocka_unit_test(owner_remembers_a_far_node_beside_quick_ones),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
