/* The masters act by a change one after another. The first ones keep a lock that the others release
 * meanwhile, and these grant the next one. It must not lose its majority (protocol.md 2.8). */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { LEASE_MS = 1200 /* too short for a repair */ };

static void change_hands(struct fixture *f, unsigned id, const char *from, const char *to)
{
	assert_int_equal(fixture_await(f, fixture_release(f, id, "k", from)), OUT_OK);
	fixture_lock_ok(f, id, "k", to, LEASE_MS);
	fixture_run_ms(f, 2);
}

/* The last of @n masters leaves. The key changes hands after each of the first n / 2 has moved. */
static struct fixture *after_a_removal(unsigned n, uint32_t first_ms)
{
	static const char *const holders[] = {"first", "second", "last"};
	struct fixture *f = fixture_new_masters(n, n, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	const char *const *holder = &holders[2 - n / 2];
	m = fixture_next(&m, 0, n);
	fixture_lock_ok(f, n - 1, "k", *holder, first_ms);
	fixture_run_ms(f, 20);
	for (unsigned id = 1; id <= n; id++) {
		fixture_config(f, id, &m);
		if (id <= n / 2)
			change_hands(f, n - 1, holder[id - 1], holder[id]);
	}
	fixture_run_ms(f, LEASE_MS / 3);
	return f;
}

static void assert_holder_keeps_its_lock(unsigned n)
{
	struct fixture *f = after_a_removal(n, LEASE_MS);
	assert_true(fixture_is_ok(f, fixture_extend(f, n - 1, "k", "last", LEASE_MS)));
	for (unsigned id = 1; id < n; id++)
		fixture_assert_copy(f, id, "k", "last");
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "rival", LEASE_MS)), OUT_HELD);
	fixture_free(f);
}

static void next_holder_keeps_its_lock_with_two_masters(void **)
{
	assert_holder_keeps_its_lock(3);
}

static void next_holder_keeps_its_lock_with_four_masters(void **)
{
	assert_holder_keeps_its_lock(5);
}

/* Master 2 hears of the long lease before, too. */
static void next_lock_ends_with_its_own_lease(void **)
{
	struct fixture *f = after_a_removal(5, 60000);
	fixture_assert_copy(f, 1, "k", "last");
	fixture_run_ms(f, LEASE_MS);
	for (unsigned id = 1; id <= 4; id++)
		assert_int_equal(fixture_await(f, fixture_read(f, id, "k", false)), OUT_NULL);
	fixture_lock_ok(f, 1, "k", "rival", LEASE_MS);
	fixture_free(f);
}

/* Master 3 leaves. Only master 1 acts by that, and then the key changes hands. */
static struct fixture *first_master_moves(struct engine_members *ret)
{
	struct fixture *f = fixture_new_masters(3, 3, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	*ret = fixture_next(&m, 0, 3);
	fixture_lock_ok(f, 2, "k", "first", LEASE_MS);
	fixture_run_ms(f, 20);
	fixture_config(f, 1, ret);
	change_hands(f, 2, "first", "last");
	return f;
}

static void second_master_reports_first(struct fixture *f, const struct engine_members *m)
{
	fixture_lose(f, 1, 3, MSG_SYNC);
	fixture_config(f, 2, m);
	fixture_config(f, 3, m);
	fixture_run_ms(f, 50);
	fixture_let_go(f);
}

/* The renewal has reached only the master that reports first, and its client has had no answer. */
static void next_lock_has_the_latest_reported_end(void **)
{
	struct engine_members m;
	struct fixture *f = first_master_moves(&m);
	fixture_msg(f, 3, 2,
		(struct msg){.type = MSG_EXTEND,
			.flags = MSG_HAS_VALUE,
			.key = bytes_str("k"),
			.value = bytes_str("last"),
			.lease_ms = 60000});
	second_master_reports_first(f, &m);
	fixture_lose(f, 1, 2, MSG_SYNC); /* no comparison brings that end */
	fixture_run_ms(f, LEASE_MS + 500);
	fixture_assert_copy(f, 1, "k", "last");
	fixture_free(f);
}

/* Only the first report tells of a PREPARE. A copy made from the last one would not refuse earlier
 * ballots. */
static void prepared_lock_is_not_taken_from_the_last_report(void **)
{
	struct engine_members m;
	struct fixture *f = first_master_moves(&m);
	fixture_promise_to_rival(f, 2, "k");
	second_master_reports_first(f, &m);
	while (fixture_stats(f, 1).slots_voting == 0)
		fixture_run_ms(f, 1);
	assert_int_equal(fixture_stats(f, 1).shadows, 1);
	fixture_free(f);
}

/* Masters 2 to 4 grant the lock, and 2 only doubts it after a restart. Master 1 must count that
 * doubt: two holders of four alone are no lock. */
static void doubt_counts_beside_the_next_lock(void **)
{
	struct fixture *f = fixture_new_masters(5, 4, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	m = fixture_next(&m, 5, 0);
	fixture_lock_ok(f, 3, "k", "first", 60000);
	fixture_run_ms(f, 20);
	fixture_lose(f, 0, 1, MSG_RELEASE);
	fixture_lose(f, 0, 1, MSG_TRYLOCK);
	fixture_lose(f, 0, 1, MSG_CONFIRM);
	fixture_lose(f, 0, 0, MSG_READ);
	assert_int_equal(fixture_await(f, fixture_release(f, 3, "k", "first")), OUT_OK);
	fixture_lock_ok(f, 3, "k", "last", 60000);
	fixture_crash(f, 2);
	fixture_restart(f, 2);
	fixture_resync(f, 2);
	fixture_run_ms(f, 20);
	assert_int_equal(fixture_stats(f, 2).shadows, 1);
	fixture_assert_copy(f, 1, "k", "first");

	fixture_lose(f, 1, 3, MSG_SYNC);
	fixture_lose(f, 1, 4, MSG_SYNC);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 20);
	fixture_let_go(f);
	while (fixture_stats(f, 1).slots_voting == 0)
		fixture_run_ms(f, 1);
	assert_int_equal(fixture_stats(f, 1).shadows, 1);
	fixture_free(f);
}

static void small_first_master(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	if (cfg->self == 1)
		cfg->max_bytes = 300000;
}

static void next_locks_without_room_stop_no_slot(void **)
{
	struct fixture *f = fixture_new_masters(3, 3, small_first_master);
	struct engine_members m = fixture_members(f, 1);
	char key[FIXTURE_KEY_BYTES], value[1000] = {};
	m = fixture_next(&m, 0, 3);
	memset(value, 'x', sizeof value - 1);
	for (unsigned i = 0; fixture_stats(f, 1).memory_full == 0; i++) {
		(void)snprintf(key, sizeof key, "k%u", i);
		fixture_lock_ok(f, 2, key, "first", 60000);
		f->n_results = 0;
	}
	fixture_config(f, 1, &m);
	for (unsigned i = 0; i < 20; i++) {
		(void)snprintf(key, sizeof key, "k%u", i);
		assert_int_equal(fixture_await(f, fixture_release(f, 2, key, "first")), OUT_OK);
		fixture_lock_ok(f, 2, key, value, 60000);
	}
	fixture_config(f, 2, &m);
	fixture_config(f, 3, &m);
	fixture_run_ms(f, 500);
	assert_int_equal(fixture_stats(f, 1).slots_voting, 1);
	fixture_free(f);
}

static void small_masters(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	cfg->max_bytes = 100000;
}

static const char *key_of(char key[FIXTURE_KEY_BYTES], unsigned i)
{
	(void)snprintf(key, FIXTURE_KEY_BYTES, "k%u", i);
	return key;
}

/* All masters have room for all locks. A slot that started over would not vote for T_att. */
static void replaced_locks_leave_their_room_to_the_same_page(void **)
{
	enum { CHANGED = 500, NEW = 10 };
	struct fixture *f = fixture_new_masters(3, 3, small_masters);
	struct engine_members m = fixture_members(f, 1);
	char key[FIXTURE_KEY_BYTES];
	unsigned keys = 0;
	m = fixture_next(&m, 0, 3);
	while (fixture_await(f, fixture_lock(f, 2, key_of(key, keys), "a", 60000)) == OUT_OK) {
		f->n_results = 0;
		keys++;
	}
	assert_true(keys >= CHANGED + NEW);
	for (unsigned i = keys - NEW; i < keys; i++)
		assert_true(fixture_is_ok(f, fixture_release(f, 2, key_of(key, i), "a")));
	fixture_config(f, 1, &m);
	for (unsigned i = 0; i < CHANGED; i++) {
		assert_true(fixture_is_ok(f, fixture_release(f, 2, key_of(key, i), "a")));
		fixture_lock_ok(f, 2, key, "b", 60000);
		f->n_results = 0;
	}
	for (unsigned i = keys; i < keys + NEW; i++)
		fixture_lock_ok(f, 2, key_of(key, i), "b", 60000);
	fixture_config(f, 2, &m);
	fixture_config(f, 3, &m);
	fixture_run_ms(f, 100);
	assert_int_equal(fixture_stats(f, 1).sync_full, 0);
	assert_int_equal(fixture_stats(f, 1).slots_voting, 1);
	assert_int_equal(fixture_stats(f, 1).shadows, 0);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(next_holder_keeps_its_lock_with_two_masters),
		cmocka_unit_test(next_holder_keeps_its_lock_with_four_masters),
		cmocka_unit_test(next_lock_ends_with_its_own_lease),
		cmocka_unit_test(next_lock_has_the_latest_reported_end),
		cmocka_unit_test(prepared_lock_is_not_taken_from_the_last_report),
		cmocka_unit_test(doubt_counts_beside_the_next_lock),
		cmocka_unit_test(next_locks_without_room_stop_no_slot),
		cmocka_unit_test(replaced_locks_leave_their_room_to_the_same_page),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
