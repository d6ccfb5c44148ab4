/* Messages take their time. Danger: that time adds up, in a lease, an estimate or a ballot. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { MASTERS = 3, STRANGERS = 100, TTL_MS = 30000 };

static void refused_stranger_lengthens_no_lease(void **state)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_move_apart(f, 70);
	(void)fixture_lock(f, 1, "k", "dead", TTL_MS);
	for (unsigned s = 0; s < TTL_MS / 1000 - 2; s++) {
		fixture_run_ms(f, 1000);
		(void)fixture_lock_idempotent(f, 2, "k", "stranger", TTL_MS, 0);
	}
	fixture_run_ms(f, 2100);
	assert_int_equal(fixture_await(f, fixture_lock(f, 3, "k", "next", TTL_MS)), OUT_OK);
	fixture_free(f);
}

static uint64_t shorten(struct fixture *f, unsigned id, const char *value, uint32_t ttl_ms)
{
	const struct op_request r = {.kind = OP_UPDATE,
		.key = bytes_str("k"),
		.value = bytes_str(value),
		.new_value = bytes_str(value),
		.has_ttl = true,
		.exact = true,
		.ttl_ms = ttl_ms};
	return fixture_op(f, id, r);
}

/* Master 3 misses the SHORTEN. Danger: master 2 takes its old end over, and the key stays shut. */
static void overtaken_write_undoes_no_shorten(void **state)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 3, "k", "v", TTL_MS);
	fixture_run_ms(f, 3000);
	f->way_ms[1][2] = 4;
	f->way_ms[3][2] = 60;
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "v", "w")), OUT_OK);
	assert_int_equal(fixture_await(f, shorten(f, 2, "w", 3000)), OUT_OK);
	fixture_run_ms(f, 1000);
	f->way_ms[3][2] = 1;
	assert_int_equal(fixture_await(f, fixture_update(f, 2, "k", "w", "x")), OUT_OK);
	assert_int_equal(fixture_await(f, fixture_extend(f, 2, "k", "x", 3000)), OUT_OK);
	fixture_run_ms(f, 3100);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "next", TTL_MS)), OUT_OK);
	fixture_free(f);
}

/* Master 2 is near to both others, which are far from each other. The holder writes, and dies. */
static void polling_lengthens_no_written_lease(enum op_kind kind, unsigned near_ms, unsigned far_ms)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_move_apart(f, near_ms);
	f->way_ms[1][3] = f->way_ms[3][1] = far_ms;
	(void)fixture_lock(f, 2, "k", "first", 5000);
	fixture_run_ms(f, 100);
	(void)fixture_update(f, 1, "k", "first", "dead");
	fixture_run_ms(f, UINT64_C(5) * near_ms); /* this write lengthens the lease by less */
	for (unsigned i = 0; i < 48; i++) {
		unsigned id = i % 2 == 0 ? 3 : 1;
		fixture_run_ms(f, 100);
		if (kind == OP_READ_QUORUM)
			(void)fixture_read(f, id, "k", true);
		else if (kind == OP_RELEASE)
			(void)fixture_release(f, id, "k", "stranger");
		else
			(void)shorten(f, id, "stranger", 100);
	}
	fixture_run_ms(f, 190);
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "next", TTL_MS)), OUT_OK);
	fixture_free(f);
}

static void readers_write_no_accepted_value_back(void **state)
{
	polling_lengthens_no_written_lease(OP_READ_QUORUM, 2, 15);
}

static void far_readers_write_no_accepted_value_back(void **state)
{
	polling_lengthens_no_written_lease(OP_READ_QUORUM, 30, 85);
}

static void strangers_write_no_accepted_value_back(void **state)
{
	polling_lengthens_no_written_lease(OP_RELEASE, 2, 15);
}

static void strangers_that_shorten_write_no_accepted_value_back(void **state)
{
	polling_lengthens_no_written_lease(OP_UPDATE, 2, 30);
}

/* Danger: each write-back waits until the next one overtakes it, and the holder waits for all. */
static void strangers_finish_a_write_beside_a_far_master(void **state)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	uint64_t tags[STRANGERS];
	fixture_move_apart(f, 70);
	f->way_ms[1][2] = f->way_ms[2][1] = 5;
	(void)fixture_lock(f, 2, "k", "first", TTL_MS);
	fixture_run_ms(f, 200);
	fixture_lose(f, 1, 2, MSG_PREPARE);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "first", "second")), OUT_OK);
	fixture_let_go(f);
	for (unsigned i = 0; i < STRANGERS; i++) {
		tags[i] = fixture_release(f, 1 + i % 2, "k", "stranger");
		fixture_run_ms(f, 20);
	}
	uint64_t extend = fixture_extend(f, 2, "k", "second", TTL_MS);
	fixture_run_ms(f, 20);
	assert_true(fixture_is_ok(f, extend));
	for (unsigned i = 0; i < STRANGERS; i++)
		assert_int_equal(fixture_await(f, tags[i]), OUT_NOTOWNER);
	fixture_free(f);
}

/* Danger: long after the pause a lost message is repeated late, and a release gives way to a rival
 * for long. */
static void one_pause_counts_as_one_slow_round(void **state)
{
	struct fixture *f = fixture_new(MASTERS, NULL);
	char key[16];
	fixture_move_apart(f, 1);
	for (unsigned i = 0; i < 32; i++) {
		(void)snprintf(key, sizeof key, "other%u", i);
		(void)fixture_lock(f, 1, key, "v", 5000);
	}
	fixture_pause(f, 1, true);
	fixture_run_ms(f, 800);
	fixture_pause(f, 1, false);
	fixture_run_ms(f, 10000);
	fixture_lose(f, 1, 0, MSG_TRYLOCK);
	uint64_t repeated = fixture_lock(f, 1, "lost", "v", TTL_MS);
	fixture_let_go(f);
	fixture_run_ms(f, 400);
	assert_true(fixture_is_ok(f, repeated));
	for (unsigned later_ms = 3; later_ms-- > 0;) {
		assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "v", TTL_MS)), OUT_OK);
		fixture_run_ms(f, 10);
		(void)fixture_update(f, 3, "k", "v", "v");
		fixture_run_ms(f, later_ms);
		assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "v")), OUT_OK);
		fixture_run_ms(f, 100);
	}
	fixture_free(f);
}

static void one_bucket(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	cfg->tomb_buckets = 1;
}

/* Masters 1 and 2 are neighbours, and a client of node 1 locks and releases without a pause. */
struct busy {
	struct fixture *f;
	uint64_t tag;
	bool held;
};

static struct busy busy_new(void)
{
	struct fixture *f = fixture_new(MASTERS, one_bucket);
	fixture_move_apart(f, 10);
	f->way_ms[1][2] = f->way_ms[2][1] = 1;
	return (struct busy){.f = f};
}

static void busy_run_ms(struct busy *b, unsigned ms)
{
	for (; ms > 0; ms--) {
		if (b->tag == 0 || fixture_result(b->f, b->tag) != NULL) {
			b->tag = b->held ? fixture_release(b->f, 1, "busy", "v")
					 : fixture_lock(b->f, 1, "busy", "v", TTL_MS);
			b->held = !b->held;
		}
		fixture_run_ms(b->f, 1);
	}
}

static void busy_key_shuts_no_other_key_of_its_bucket(void **state)
{
	struct busy b = busy_new();
	busy_run_ms(&b, 100);
	uint64_t tag = fixture_lock(b.f, 3, "free", "v", TTL_MS);
	busy_run_ms(&b, 100);
	assert_true(fixture_is_ok(b.f, tag));
	fixture_free(b.f);
}

/* Master 3 has missed the release of the free key for good. Danger: that HELD
 * keeps each ballot from its lead, until the lease of the dead copy is over. */
static void busy_key_shuts_no_key_with_a_dead_copy(void **state)
{
	struct busy b = busy_new();
	assert_int_equal(fixture_await(b.f, fixture_lock(b.f, 2, "free", "old", TTL_MS)), OUT_OK);
	fixture_run_ms(b.f, 30);
	fixture_lose(b.f, 2, 3, MSG_RELEASE);
	assert_int_equal(fixture_await(b.f, fixture_release(b.f, 2, "free", "old")), OUT_OK);
	busy_run_ms(&b, 100);
	fixture_assert_copy(b.f, 3, "free", "old");
	uint64_t tag = fixture_lock(b.f, 3, "free", "v", TTL_MS);
	busy_run_ms(&b, 100);
	assert_true(fixture_is_ok(b.f, tag));
	fixture_free(b.f);
}

/* Master 3 has heard of the lock before from master 1 alone, and its questions are lost. Danger:
 * that SHADOW keeps each ballot from its lead. */
static void busy_key_shuts_no_key_in_doubt(void **state)
{
	struct busy b = busy_new();
	assert_int_equal(fixture_await(b.f, fixture_lock(b.f, 2, "free", "old", TTL_MS)), OUT_OK);
	fixture_run_ms(b.f, 30);
	fixture_delay(b.f, 3, 2, MSG_SYNC);
	fixture_resync(b.f, 3);
	fixture_run_ms(b.f, 50);
	fixture_lose(b.f, 2, 3, MSG_RELEASE);
	fixture_lose(b.f, 3, 0, MSG_READ);
	assert_int_equal(fixture_await(b.f, fixture_release(b.f, 2, "free", "old")), OUT_OK);
	fixture_let_go_of(b.f, MSG_SYNC);
	busy_run_ms(&b, 100);
	assert_int_equal(fixture_stats(b.f, 3).shadows, 1);
	uint64_t tag = fixture_lock(b.f, 3, "free", "v", TTL_MS);
	busy_run_ms(&b, 100);
	assert_true(fixture_is_ok(b.f, tag));
	fixture_free(b.f);
}

/* Masters 1 to 3 say STALE to each attempt of the far nodes 4 and 5. Danger: each of these keeps
 * its own vote for the next attempt, and neither gets ahead of the busy key beside the other's
 * HELD. */
static void busy_key_shuts_no_key_that_two_rivals_want(void **state)
{
	struct busy b = {.f = fixture_new(5, one_bucket)};
	fixture_move_apart(b.f, 10);
	for (unsigned from = 1; from <= 5; from++)
		for (unsigned to = 1; to <= 5; to++)
			b.f->way_ms[from][to] = (from > 3) == (to > 3) ? 1 : 10;
	busy_run_ms(&b, 100);
	uint64_t first = fixture_lock(b.f, 4, "free", "x", TTL_MS);
	uint64_t second = fixture_lock(b.f, 5, "free", "y", TTL_MS);
	busy_run_ms(&b, 300);
	assert_int_equal(fixture_is_ok(b.f, first) + fixture_is_ok(b.f, second), 1);
	fixture_free(b.f);
}

/* The node's own STALE ends each attempt in the step that began it. Danger: that step never ends.
 */
static void ballot_out_of_reach_starts_no_endless_leads(void **state)
{
	const struct msg faulty = {
		.type = MSG_ABORT, .key = bytes_str("k"), .uid = {BALLOT_MAX - 1000, 7}};
	for (unsigned masters = 2; masters > 0; masters--) {
		struct fixture *f = fixture_new_masters(2, masters, fixture_one_slot);
		fixture_msg(f, 2, 1, faulty);
		assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "v", TTL_MS)), OUT_BUSY);
		fixture_free(f);
	}
}

static void leads_of_many_attempts_do_not_add_up(void **state)
{
	struct busy b = busy_new();
	char key[16];
	busy_run_ms(&b, 100);
	uint64_t first_n = engine_hlc(b.f->node[1].engine);
	for (unsigned i = 0; i < 50; i++) {
		(void)snprintf(key, sizeof key, "free%u", i);
		(void)fixture_lock(b.f, 3, key, "v", TTL_MS);
	}
	busy_run_ms(&b, 100);
	assert_in_range(engine_hlc(b.f->node[3].engine) - first_n, 0, 200000);
	fixture_free(b.f);
}

/* Each node has a client that keeps asking for one key, and releases it at once. Danger: such races
 * take leads, so ballots outrun the clocks, and a client that needs a lead gets none. */
static void assert_races_keep_ballots_near(unsigned way_ms)
{
	enum { NODES = 15, RUN_MS = 30000 };
	struct fixture *f = fixture_new_masters(NODES, 5, NULL);
	fixture_move_apart(f, way_ms);
	uint64_t tags[NODES + 1] = {}, first_n = engine_hlc(f->node[1].engine);
	bool locks[NODES + 1] = {};
	for (unsigned ms = 0; ms < RUN_MS; ms++) {
		for (unsigned id = 1; id <= NODES; id++) {
			if (tags[id] != 0 && fixture_result(f, tags[id]) == NULL)
				continue;
			const char value[] = {(char)('a' + id), '\0'};
			locks[id] = !locks[id] || !fixture_is_ok(f, tags[id]);
			tags[id] = locks[id] ? fixture_lock(f, id, "k", value, TTL_MS)
					     : fixture_release(f, id, "k", value);
		}
		fixture_run_ms(f, 1);
	}
	assert_in_range(
		engine_hlc(f->node[1].engine) - first_n, 0, UINT64_C(1000) * (RUN_MS + 600));
	fixture_free(f);
}

static void races_keep_ballots_near_the_clocks(void **state)
{
	assert_races_keep_ballots_near(20);
	assert_races_keep_ballots_near(40);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(refused_stranger_lengthens_no_lease),
		cmocka_unit_test(overtaken_write_undoes_no_shorten),
		cmocka_unit_test(readers_write_no_accepted_value_back),
		cmocka_unit_test(far_readers_write_no_accepted_value_back),
		cmocka_unit_test(strangers_write_no_accepted_value_back),
		cmocka_unit_test(strangers_that_shorten_write_no_accepted_value_back),
		cmocka_unit_test(strangers_finish_a_write_beside_a_far_master),
		cmocka_unit_test(one_pause_counts_as_one_slow_round),
		cmocka_unit_test(busy_key_shuts_no_other_key_of_its_bucket),
		cmocka_unit_test(busy_key_shuts_no_key_with_a_dead_copy),
		cmocka_unit_test(busy_key_shuts_no_key_in_doubt),
		cmocka_unit_test(busy_key_shuts_no_key_that_two_rivals_want),
		cmocka_unit_test(ballot_out_of_reach_starts_no_endless_leads),
		cmocka_unit_test(leads_of_many_attempts_do_not_add_up),
		cmocka_unit_test(races_keep_ballots_near_the_clocks),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
