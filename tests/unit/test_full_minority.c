/* A minority of the masters has no room for a longer value, and the others may be far away. A seed
 * draws the distances and the requests of one holder. Danger: each request writes its value back to
 * the near masters alone and fails, so the holder loses a lock that a majority keeps.
 * usage: test_full_minority [RUNS [FIRST-SEED]] */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"

enum { LEASE_MS = 12000, FILLER_MS = 60000, SMALL_BYTES = 16 << 10, REQUESTS = 20 };

static unsigned runs = 100, first_seed = 1;
static struct trial {
	struct prng dice;
	struct fixture *f;
	unsigned seed, masters;
	unsigned full; /* a bit for each id */
	const char *value;
} t;

static unsigned draw(unsigned bound)
{
	return (unsigned)prng_below(&t.dice, bound);
}

#define ONE_OF(all) (all)[draw(sizeof(all) / sizeof(all)[0])]

static const char *value_of(unsigned bytes)
{
	static char longest[VALUE_MAX_BYTES + 1];
	if (longest[0] == 0)
		memset(longest, 'v', VALUE_MAX_BYTES);
	return longest + VALUE_MAX_BYTES - bytes;
}

static void drawn_limits(struct engine_config *cfg)
{
	cfg->max_bytes = t.full & (1U << cfg->self) ? SMALL_BYTES : 0;
}

static void succeeds(uint64_t tag, const char *request)
{
	enum outcome outcome = fixture_await(t.f, tag);
	if (outcome != OUT_OK)
		fail_msg("seed %u: %s has outcome %d", t.seed, request, outcome);
	t.f->n_results = 0;
}

static void fill_the_minority(void)
{
	char key[FIXTURE_KEY_BYTES];
	for (unsigned i = 0; i < SMALL_BYTES / 500; i++) {
		(void)snprintf(key, sizeof key, "x%u", i);
		succeeds(fixture_lock(t.f, 1, key, value_of(500), FILLER_MS), "LOCK of a filler");
	}
}

static void draw_distances(void)
{
	static const unsigned ways_ms[] = {0, 0, 1, 2, 5, 20, 50};
	for (unsigned a = 1; a <= t.masters; a++)
		for (unsigned b = 1; b < a; b++)
			t.f->way_ms[a][b] = t.f->way_ms[b][a] = ONE_OF(ways_ms);
}

static void ask_as_the_holder(unsigned id)
{
	static const unsigned lengths[] = {1, 2000, 3000, 4000};
	const char *before = t.value;
	switch (draw(4)) {
	case 0:
		t.value = value_of(ONE_OF(lengths));
		succeeds(fixture_update(t.f, id, "k", before, t.value), "UPDATE");
		break;
	case 1:
		succeeds(fixture_read(t.f, id, "k", true), "READ");
		break;
	case 2:
		succeeds(fixture_lock_idempotent(t.f, id, "k", t.value, LEASE_MS, 0), "LOCK");
		break;
	default:
		break;
	}
	succeeds(fixture_extend(t.f, 1 + draw(t.masters), "k", t.value, LEASE_MS), "EXTEND");
}

/* The write-backs may use up the time of the first release. */
static void release(unsigned id)
{
	uint64_t tag = fixture_release(t.f, id, "k", t.value);
	if (fixture_await(t.f, tag) == OUT_BUSY)
		tag = fixture_release(t.f, id, "k", t.value);
	succeeds(tag, "RELEASE");
}

static void hold_a_lock(unsigned seed, unsigned masters)
{
	/* A write at a node that has not yet heard of the one before may end UNKNOWN. */
	static const unsigned pauses_ms[] = {100, 200, 1000};
	t = (struct trial){.seed = seed, .masters = masters, .value = value_of(1)};
	prng_seed(&t.dice, seed);
	for (unsigned i = 0; i < masters / 2; i++)
		t.full |= 1U << (1 + draw(masters));
	t.f = fixture_new(masters, drawn_limits);
	fixture_lock_ok(t.f, 1 + draw(masters), "k", t.value, LEASE_MS);
	fill_the_minority();
	draw_distances();
	for (unsigned i = 0; i < REQUESTS; i++) {
		ask_as_the_holder(1 + draw(masters));
		fixture_run_ms(t.f, ONE_OF(pauses_ms));
	}
	release(1 + draw(masters));
	fixture_free(t.f);
}

static void one_of_three_is_full(void **state)
{
	(void)state;
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++)
		hold_a_lock(seed, 3);
}

static void up_to_two_of_five_are_full(void **state)
{
	(void)state;
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++)
		hold_a_lock(seed, 5);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_of_three_is_full),
		cmocka_unit_test(up_to_two_of_five_are_full),
	};

	if (argc > 1)
		runs = (unsigned)strtoul(argv[1], NULL, 10);
	if (argc > 2)
		first_seed = (unsigned)strtoul(argv[2], NULL, 10);
	return cmocka_run_group_tests_name("full_minority", tests, NULL, NULL);
}
