/* Nothing goes wrong, but round trips take longer than the first repetitions wait. Danger: these
 * let a near client overtake a far one time after time, or add many attempts to each grant. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { MASTERS = 3, KEYS = 6 /* so that each master is the queue owner of some */ };
enum { TTL_MS = 30000, WAIT_MS = 60000, HOLD_MS = 600, ROUNDS = 4 };

/* The client of each master, by its id. */
struct clients {
	struct fixture *f;
	char key[8];
	uint64_t waits[MASTERS + 1];
	unsigned trylocks;
};

static const char *const values[MASTERS + 1] = {"", "one", "two", "three"};

static void run_until_ok(struct fixture *f, uint64_t tag)
{
	for (unsigned ms = 0; fixture_result(f, tag) == NULL && ms < 2000; ms++)
		fixture_run_ms(f, 1);
	assert_true(fixture_is_ok(f, tag));
}

static void begin_to_wait(struct clients *c, unsigned id)
{
	c->waits[id] = fixture_lock_wait(c->f, id, c->key, values[id], TTL_MS, WAIT_MS);
}

static void release(struct clients *c, unsigned id)
{
	run_until_ok(c->f, fixture_release(c->f, id, c->key, values[id]));
}

/* Each node measures its round trips, and the queue owner how long each takes to come. */
static void get_used_to_the_distances(struct clients *c)
{
	for (unsigned i = 0; i < 20; i++) {
		char key[8];
		uint64_t tags[MASTERS + 1];
		for (unsigned id = 1; id <= MASTERS; id++) {
			(void)snprintf(key, sizeof key, "%u.%u", i, id);
			tags[id] = fixture_lock(c->f, id, key, "v", 1000);
		}
		for (unsigned id = 1; id <= MASTERS; id++)
			run_until_ok(c->f, tags[id]);
	}
	begin_to_wait(c, MASTERS);
	run_until_ok(c->f, c->waits[MASTERS]);
	for (unsigned id = 1, holder = MASTERS; id <= MASTERS; holder = id++) {
		begin_to_wait(c, id);
		fixture_run_ms(c->f, 2 * (uint64_t)HOLD_MS);
		release(c, holder);
		run_until_ok(c->f, c->waits[id]);
	}
}

static bool count_trylocks(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	((struct clients *)f->lose_arg)->trylocks += m->type == MSG_TRYLOCK;
	return false;
}

/* Each client releases, and asks again when the next one has the lock. */
static void take_turns(unsigned key, unsigned near_ms, unsigned far_ms)
{
	struct clients c = {.f = fixture_new(MASTERS, fixture_one_slot)};
	(void)snprintf(c.key, sizeof c.key, "k%u", key);
	c.f->way_ms[1][2] = c.f->way_ms[2][1] = near_ms;
	for (unsigned id = 1; id < MASTERS; id++)
		c.f->way_ms[id][MASTERS] = c.f->way_ms[MASTERS][id] = far_ms;
	get_used_to_the_distances(&c);
	begin_to_wait(&c, 1);
	fixture_run_ms(c.f, HOLD_MS);
	c.f->lose = count_trylocks;
	c.f->lose_arg = &c;
	for (unsigned i = 0, holder = MASTERS; i < ROUNDS * MASTERS; i++) {
		unsigned next = holder % MASTERS + 1;
		begin_to_wait(&c, next % MASTERS + 1);
		fixture_run_ms(c.f, HOLD_MS);
		release(&c, holder);
		run_until_ok(c.f, c.waits[next]);
		holder = next;
	}
	assert_in_range(c.trylocks / (ROUNDS * MASTERS), 2, 7);
	fixture_free(c.f);
}

static void far_node_keeps_its_turn(void **state)
{
	(void)state;
	for (unsigned key = 0; key < KEYS; key++)
		for (unsigned far_ms = 60; far_ms <= 120; far_ms += 60)
			take_turns(key, 0, far_ms);
}

static void nodes_far_from_one_another_keep_their_turns(void **state)
{
	(void)state;
	for (unsigned key = 0; key < KEYS; key++)
		take_turns(key, 120, 120);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(far_node_keeps_its_turn),
		cmocka_unit_test(nodes_far_from_one_another_keep_their_turns),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
