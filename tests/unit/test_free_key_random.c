/* Rivals ask for a free key while other requests keep sealing ballots of its bucket, so that some
 * masters say STALE. Nothing fails. A seed draws the sites, the rivals and those requests.
 * Danger: the rivals keep their promises from each other, and nobody gets the key.
 * usage: test_free_key_random [RUNS [FIRST-SEED]] */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/hash.h"
#include "base/prng.h"

enum { RIVALS_MAX = 4, LEASE_MS = 10000, WAIT_MS = 60000, PROMISED_MS = 1000, NEVER_MS = 5000 };

enum noise { LOCKS, REDLOCK_RELEASES, QUORUM_READS, NOISES };

struct rival {
	unsigned node, start_ms;
	bool waits;
	uint64_t tag; /* 0: it has to ask */
};

static unsigned runs = 20, first_seed = 1;
static struct trial {
	struct prng dice;
	struct fixture *f;
	char key[2];
	struct rival rivals[RIVALS_MAX];
	unsigned n_rivals, way_ms, now_ms;
	enum noise noise;
	unsigned noisy_node, every_ms;
	const char *noisy_key;
	bool granted;
} t;

static unsigned draw(unsigned bound)
{
	return (unsigned)prng_below(&t.dice, bound);
}

#define ONE_OF(all) (all)[draw(sizeof(all) / sizeof(all)[0])]

static void one_bucket(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	cfg->tomb_buckets = 1;
}

static void draw_sites(void)
{
	unsigned site[NODES_MAX + 1] = {}, sites = 2 + draw(2);
	fixture_move_apart(t.f, t.way_ms);
	for (unsigned id = 1; id <= t.f->n; id++)
		site[id] = draw(sites);
	for (unsigned a = 1; a <= t.f->n; a++)
		for (unsigned b = 1; b <= a; b++)
			if (site[a] == site[b])
				t.f->way_ms[a][b] = t.f->way_ms[b][a] = 1 + draw(2);
}

static void draw_clients(void)
{
	static const unsigned pauses_ms[] = {1, 5, 20};
	t.key[0] = (char)('a' + draw(26));
	t.noise = (enum noise)draw(NOISES);
	t.noisy_node = 1 + draw(t.f->n);
	t.every_ms = ONE_OF(pauses_ms);
	t.noisy_key = t.noise != LOCKS && draw(2) == 0 ? t.key : "busy";
	t.n_rivals = 1 + draw(RIVALS_MAX);
	for (struct rival *r = t.rivals; r < t.rivals + t.n_rivals; r++) {
		r->node = 1 + draw(t.f->n);
		r->waits = draw(2) == 0;
		r->start_ms = r == t.rivals || draw(2) == 0 ? 0 : draw(t.way_ms);
	}
}

static void make_noise(void)
{
	const struct op_request release = {.kind = OP_RELEASE,
		.key = bytes_str(t.noisy_key),
		.hash = hash_bytes(bytes_str(t.noisy_key)),
		.value = bytes_str("noise"),
		.idempotent = true};
	if (t.noise == LOCKS)
		(void)fixture_lock(t.f, t.noisy_node, t.noisy_key, "noise", LEASE_MS);
	else if (t.noise == REDLOCK_RELEASES)
		(void)fixture_op(t.f, t.noisy_node, release);
	else
		(void)fixture_read(t.f, t.noisy_node, t.noisy_key, true);
}

/* A rival that is refused asks again. A lock of the busy key is released at once. */
static void answered(const struct result *result)
{
	bool locked = result->kind == OP_LOCK && result->outcome == OUT_OK;
	for (struct rival *r = t.rivals; r < t.rivals + t.n_rivals; r++) {
		if (r->tag == result->tag) {
			r->tag = 0;
			t.granted |= locked;
			return;
		}
	}
	if (locked)
		(void)fixture_release(t.f, t.noisy_node, t.noisy_key, "noise");
}

static void run_one_ms(void)
{
	if (t.now_ms++ % t.every_ms == 0)
		make_noise();
	fixture_run_ms(t.f, 1);
	for (unsigned i = 0; i < t.f->n_results; i++)
		answered(&t.f->results[i].r);
	t.f->n_results = 0;
}

static void ask(struct rival *r)
{
	const char value[] = {(char)('0' + (r - t.rivals)), '\0'};
	r->tag = r->waits ? fixture_lock_wait(t.f, r->node, t.key, value, LEASE_MS, WAIT_MS)
			  : fixture_lock(t.f, r->node, t.key, value, LEASE_MS);
}

static unsigned ms_until_granted(unsigned masters, unsigned way_ms, unsigned seed)
{
	t = (struct trial){.way_ms = way_ms};
	prng_seed(&t.dice, seed);
	t.f = fixture_new_masters(masters + draw(2), masters, one_bucket);
	draw_sites();
	draw_clients();
	t.f->n_results = 0;
	for (unsigned left_ms = 100 + draw(200); left_ms > 0; left_ms--)
		run_one_ms();
	unsigned ms = 0;
	for (; ms < NEVER_MS && !t.granted; ms++) {
		for (struct rival *r = t.rivals; r < t.rivals + t.n_rivals; r++)
			if (r->tag == 0 && ms >= r->start_ms)
				ask(r);
		run_one_ms();
	}
	fixture_free(t.f);
	return ms;
}

static void try_seeds(unsigned masters)
{
	static const unsigned ways_ms[] = {2, 5, 10, 20, 40}; /* between sites */
	unsigned late = 0;
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++) {
		unsigned way_ms = ways_ms[seed % (sizeof ways_ms / sizeof ways_ms[0])];
		unsigned ms = ms_until_granted(masters, way_ms, seed);
		if (ms <= PROMISED_MS)
			continue;
		print_error("seed %u: no holder for %u ms\n", seed, ms);
		late++;
	}
	assert_int_equal(late, 0);
}

static void with_three_masters(void **state)
{
	try_seeds(3);
}

static void with_five_masters(void **state)
{
	try_seeds(5);
}

/* Each of two rivals has one vote, and the third master says STALE to both. */
static void stale_rivals_do_not_keep_their_promises(void **state)
{
	assert_in_range(ms_until_granted(3, 40, 319), 0, PROMISED_MS);
	assert_in_range(ms_until_granted(3, 10, 867), 0, PROMISED_MS);
	assert_in_range(ms_until_granted(5, 20, 758), 0, PROMISED_MS);
}

/* Danger: the first master says STALE to both rivals, so nobody wins their splits. */
static void stale_master_decides_no_split(void **state)
{
	assert_in_range(ms_until_granted(3, 40, 505), 0, PROMISED_MS);
	assert_in_range(ms_until_granted(3, 75, 2180), 0, PROMISED_MS);
}

/* Danger: it takes the first master for that of another winner, and gives way with the loser. */
static void winner_beside_a_stale_master_stays(void **state)
{
	assert_in_range(ms_until_granted(3, 75, 1044), 0, PROMISED_MS);
}

/* Danger: whenever one of them could take a lead, it meets the promise of the other one. */
static void far_rivals_lead_beside_each_other(void **state)
{
	assert_in_range(ms_until_granted(5, 75, 1385), 0, PROMISED_MS);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(with_three_masters),
		cmocka_unit_test(with_five_masters),
		cmocka_unit_test(stale_rivals_do_not_keep_their_promises),
		cmocka_unit_test(stale_master_decides_no_split),
		cmocka_unit_test(winner_beside_a_stale_master_stays),
		cmocka_unit_test(far_rivals_lead_beside_each_other),
	};

	if (argc > 1)
		runs = (unsigned)strtoul(argv[1], NULL, 10);
	if (argc > 2)
		first_seed = (unsigned)strtoul(argv[2], NULL, 10);
	return cmocka_run_group_tests_name("free_key_random", tests, NULL, NULL);
}
