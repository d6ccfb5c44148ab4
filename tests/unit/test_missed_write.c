/* Master 3 has missed an UPDATE. Danger: its clients, observers and replicas see the old value for
 * as long as the holder extends the lock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"
#include "engine/table/table.h"

/* T_att is 1 s. */
enum { LEASE_MS = 30000, REPAIRED_MS = 300, VERIFIED_MS = 2000, WAY_MS = 10 };

static struct fixture *missed_by_3(unsigned masters)
{
	struct fixture *f = fixture_new(masters, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "old", LEASE_MS);
	fixture_run_ms(f, 1000);
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "old", "new")), OUT_OK);
	fixture_let_go(f);
	fixture_assert_copy(f, 3, "k", "old");
	return f;
}

static void compare(struct fixture *f, unsigned id)
{
	fixture_missed(f, id);
	fixture_run_ms(f, REPAIRED_MS);
}

static const struct lease *copy_at(struct fixture *f, unsigned id)
{
	return lease_shown(f->node[id].engine, hash_bytes(bytes_str("k")), bytes_str("k"));
}

static void comparison_fetches_the_value(void **state)
{
	for (unsigned masters = 3; masters <= 5; masters++) {
		struct fixture *f = missed_by_3(masters);
		compare(f, 3);
		fixture_assert_copy(f, 3, "k", "new");
		fixture_free(f);
	}
}

static void refused_extension_fetches_the_value(void **state)
{
	struct fixture *f = missed_by_3(3);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "new", LEASE_MS)), OUT_OK);
	fixture_run_ms(f, VERIFIED_MS + REPAIRED_MS);
	fixture_assert_copy(f, 3, "k", "new");
	fixture_free(f);
}

/* Danger: a loop of READ and UPDATE never ends, and its ballots keep the holder from writing. */
static void refused_update_fetches_the_value(void **state)
{
	struct fixture *f = missed_by_3(5);
	fixture_sever(f, 1, 3);
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "old", "mine")), OUT_NOTOWNER);
	fixture_run_ms(f, REPAIRED_MS);
	fixture_assert_copy(f, 3, "k", "new");
	fixture_free(f);
}

/* A PREPARE has reached master 3 alone. The sticky coordinator never hears of it, and goes on. */
static void refused_write_is_fetched(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "old", LEASE_MS);
	fixture_promise_to_rival(f, 3, "k");
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "old", "new")), OUT_OK);
	fixture_assert_copy(f, 3, "k", "old");
	fixture_run_ms(f, REPAIRED_MS);
	fixture_assert_copy(f, 3, "k", "new");
	fixture_free(f);
}

static struct fixture *promised_by_3_alone(void)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "v", LEASE_MS);
	fixture_move_apart(f, WAY_MS);
	fixture_promise_to_rival(f, 3, "k");
	return f;
}

static void write_ok(struct fixture *f, const char *key, const char *value, const char *new_value)
{
	assert_int_equal(fixture_await(f, fixture_update(f, 1, key, value, new_value)), OUT_OK);
}

/* Danger: the answers do not settle the last write, and the master forgets that it has missed it. A
 * write back to the old value makes them show no difference at all. */
static void write_during_the_question_is_fetched(void **state)
{
	for (unsigned ms = 150; ms < REPAIRED_MS; ms += 3) {
		for (unsigned way_ms = 0; way_ms <= 2 * WAY_MS; way_ms += 2 * WAY_MS) {
			struct fixture *f = promised_by_3_alone();
			f->way_ms[2][3] += way_ms;
			write_ok(f, "k", "v", "w");
			const char *value = way_ms == 0 ? "w" : "v";
			write_ok(f, "k", "w", value);
			fixture_run_ms(f, ms);
			write_ok(f, "k", value, "last");
			fixture_run_ms(f, UINT64_C(2) * REPAIRED_MS);
			fixture_assert_copy(f, 3, "k", "last");
			fixture_free(f);
		}
	}
}

/* Danger: the last write brings back the value of this copy, just before a far answer replaces it.
 */
static void write_back_during_the_question_is_fetched(void **state)
{
	struct fixture *f = promised_by_3_alone();
	f->way_ms[2][3] = 100;
	write_ok(f, "k", "v", "w");
	fixture_run_ms(f, REPAIRED_MS);
	write_ok(f, "k", "w", "v");
	fixture_run_ms(f, 100);
	fixture_assert_copy(f, 3, "k", "w");
	fixture_run_ms(f, UINT64_C(2) * REPAIRED_MS);
	fixture_assert_copy(f, 3, "k", "v");
	fixture_free(f);
}

static void few_repairs(struct engine_config *cfg)
{
	cfg->max_ops = 64;
}

/* Danger: the writes beyond the room for repairs stay missed, and the master is active. */
static void comparison_fetches_more_values_than_fit_at_once(void **state)
{
	enum { KEYS = 300 };
	char keys[KEYS][8];
	struct fixture *f = fixture_new(3, few_repairs);
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	for (unsigned i = 0; i < KEYS; i++) {
		(void)snprintf(keys[i], sizeof keys[i], "k%u", i);
		fixture_lock_ok(f, 1, keys[i], "old", LEASE_MS);
		write_ok(f, keys[i], "old", "new");
	}
	fixture_missed(f, 3);
	fixture_run_ms(f, LEASE_MS / 3);
	for (unsigned i = 0; i < KEYS; i++)
		fixture_assert_copy(f, 3, keys[i], "new");
	assert_true(fixture_is_active(f, 3));
	fixture_free(f);
}

/* Danger: master 3 refuses each renewal for as long as the lock is held. Its copy ends early, and
 * may run out just when another master dies. */
static void renew_beside_a_lone_promise(unsigned pause_ms)
{
	const struct op_request renewal = {.kind = OP_UPDATE,
		.key = bytes_str("k"),
		.value = bytes_str("v"),
		.new_value = bytes_str("v"),
		.has_ttl = true,
		.ttl_ms = LEASE_MS};
	struct fixture *f = promised_by_3_alone();
	for (uint64_t end_ns = f->now_ns + NS_PER_MS * 2 * VERIFIED_MS; f->now_ns < end_ns;) {
		fixture_run_ms(f, pause_ms);
		assert_int_equal(fixture_await(f, fixture_op(f, 1, renewal)), OUT_OK);
	}
	assert_true(copy_at(f, 3)->end_ns >= copy_at(f, 1)->end_ns);
	assert_true(lease_is_sticky(f->node[1].engine, copy_at(f, 1), 0));
	fixture_free(f);
}

static void lone_promise_is_overtaken(void **state)
{
	renew_beside_a_lone_promise(VERIFIED_MS + REPAIRED_MS);
}

static void lone_promise_is_overtaken_while_writes_never_pause(void **state)
{
	renew_beside_a_lone_promise(0);
}

/* Danger: the others answer at different moments, so no question finds one write on a majority. */
static void lone_promise_is_overtaken_by_writes_without_a_lease(void **state)
{
	char values[2][16] = {"v"};
	struct fixture *f = promised_by_3_alone();
	f->way_ms[3][2] = 5 * WAY_MS;
	unsigned n = 0;
	while (n++ < VERIFIED_MS / WAY_MS) {
		(void)snprintf(values[n % 2], sizeof *values, "%u", n);
		write_ok(f, "k", values[(n - 1) % 2], values[n % 2]);
	}
	fixture_assert_copy(f, 3, "k", values[(n - 1) % 2]);
	fixture_free(f);
}

/* Danger: the holder has gone on with the old value, and a comparison takes its lock away. */
static void write_of_a_minority_is_not_fetched(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "old", LEASE_MS);
	fixture_lose(f, 1, 0, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "old", "new")), OUT_UNKNOWN);
	fixture_let_go(f);
	compare(f, 3);
	fixture_assert_copy(f, 1, "k", "new");
	fixture_assert_copy(f, 3, "k", "old");
	assert_int_equal(fixture_await(f, fixture_extend(f, 2, "k", "old", LEASE_MS)), OUT_OK);
	fixture_free(f);
}

/* Master @id prepares with master 3, which then misses the write. */
static void write_in_vain(struct fixture *f, unsigned id, const char *value)
{
	fixture_lose(f, id, 3 - id, MSG_PREPARE);
	fixture_lose(f, id, 3, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, id, "k", "old", value)), OUT_UNKNOWN);
	fixture_let_go(f);
	fixture_assert_copy(f, id, "k", value);
}

/* Danger: master 3 takes a write for decided that one master has accepted. */
static void learned_copy_makes_no_majority(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 3, "k", "old", LEASE_MS);
	write_in_vain(f, 1, "new");
	fixture_assert_copy(f, 2, "k", "new");
	assert_true(copy_at(f, 2)->flags & LEASE_LEARNED);
	f->twice = true;
	compare(f, 3);
	fixture_assert_copy(f, 3, "k", "old");
	fixture_free(f);
}

static void two_lone_writes_make_no_majority(void **state)
{
	for (unsigned first = 1; first <= 2; first++) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_lock_ok(f, 3, "k", "old", LEASE_MS);
		fixture_cut(f, 1, 2, true);
		write_in_vain(f, first, "one");
		write_in_vain(f, 3 - first, "other");
		compare(f, 3);
		fixture_assert_copy(f, 3, "k", "old");
		fixture_free(f);
	}
}

/* It proves nothing of the lease (Lemma 1), and a writer knows its own write by the name. */
static void fetched_value_is_a_learned_copy_of_that_write(void **state)
{
	struct fixture *f = missed_by_3(3);
	const struct engine *writer = f->node[1].engine, *e = f->node[3].engine;
	compare(f, 3);
	const struct lease *written = copy_at(f, 1), *fetched = copy_at(f, 3);
	assert_true(fetched->flags & LEASE_LEARNED);
	assert_int_equal(lease_last_op(e, fetched), lease_last_op(writer, written));
	assert_int_equal(version_cmp(lease_vb(e, fetched), lease_vb(writer, written)), 0);
	assert_int_equal(version_cmp(lease_pb(e, fetched), lease_vb(writer, written)), 0);
	fixture_free(f);
}

static void fetched_value_takes_back_no_promise(void **state)
{
	struct fixture *f = missed_by_3(3);
	const struct engine *e = f->node[3].engine;
	fixture_promise_to_rival(f, 3, "k");
	struct version promised = lease_pb(e, copy_at(f, 3));
	compare(f, 3);
	fixture_assert_copy(f, 3, "k", "new");
	assert_int_equal(version_cmp(lease_pb(e, copy_at(f, 3)), promised), 0);
	fixture_free(f);
}

/* Node 1 still takes itself for sticky. Danger: the holder hears UNKNOWN, although nobody can have
 * seen its value. */
static void update_goes_on_over_a_missed_renewal(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "old", LEASE_MS);
	fixture_lose(f, 2, 1, 0);
	assert_int_equal(fixture_await(f, fixture_update(f, 2, "k", "old", "old")), OUT_OK);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "old", "new")), OUT_OK);
	fixture_assert_copy(f, 2, "k", "new");
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(comparison_fetches_the_value),
		cmocka_unit_test(refused_extension_fetches_the_value),
		cmocka_unit_test(refused_update_fetches_the_value),
		cmocka_unit_test(refused_write_is_fetched),
		cmocka_unit_test(write_during_the_question_is_fetched),
		cmocka_unit_test(write_back_during_the_question_is_fetched),
		cmocka_unit_test(comparison_fetches_more_values_than_fit_at_once),
		cmocka_unit_test(lone_promise_is_overtaken),
		cmocka_unit_test(lone_promise_is_overtaken_while_writes_never_pause),
		cmocka_unit_test(lone_promise_is_overtaken_by_writes_without_a_lease),
		cmocka_unit_test(write_of_a_minority_is_not_fetched),
		cmocka_unit_test(learned_copy_makes_no_majority),
		cmocka_unit_test(two_lone_writes_make_no_majority),
		cmocka_unit_test(fetched_value_is_a_learned_copy_of_that_write),
		cmocka_unit_test(fetched_value_takes_back_no_promise),
		cmocka_unit_test(update_goes_on_over_a_missed_renewal),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
