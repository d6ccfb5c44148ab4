/* Recovery of more keys than its pools have places (protocol.md 2.8, 2.11). */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static const char *key_of(unsigned i)
{
	static char key[16];
	(void)snprintf(key, sizeof key, "k%u", i);
	return key;
}

static void much_room(struct engine_config *cfg)
{
	cfg->max_leases = 1 << 15;
	cfg->max_ops = 1 << 14; /* releases are repeated */
}

static void lock_keys(struct fixture *f, unsigned id, unsigned keys)
{
	for (unsigned i = 0; i < keys; i++) {
		fixture_lock_ok(f, id, key_of(i), "v", 60000);
		f->n_results = 0;
	}
}

static void set_ways(struct fixture *f, unsigned ms)
{
	for (unsigned from = 1; from <= f->n; from++)
		for (unsigned to = 1; to <= f->n; to++)
			f->way_ms[from][to] = ms;
}

static void cut_from_3(struct fixture *f, unsigned id, bool cut)
{
	fixture_cut(f, id, 3, cut);
	fixture_link(f, id, 3, !cut);
	if (!cut)
		fixture_missed(f, 3);
}

/* Danger: only as many copies are verified as there are probes. The next master that restarts
 * doubts the others, and the keys are shut until their leases would have ended. */
static void miss_releases(unsigned second_link_ms)
{
	enum { KEYS = 10000 };
	struct fixture *f = fixture_new(3, much_room);
	lock_keys(f, 1, KEYS);
	fixture_run_ms(f, 1500);
	cut_from_3(f, 1, true);
	cut_from_3(f, 2, true);
	for (unsigned i = 0; i < KEYS; i++) {
		assert_true(fixture_is_ok(f, fixture_release(f, 1, key_of(i), "v")));
		f->n_results = 0;
	}
	fixture_run_ms(f, 5000);
	set_ways(f, 20);
	cut_from_3(f, 1, false);
	fixture_run_ms(f, second_link_ms);
	cut_from_3(f, 2, false);
	assert_int_equal(fixture_stats(f, 3).leases, KEYS);
	fixture_run_ms(f, 1);
	for (unsigned ms = 0; ms < 10000 && !fixture_is_active(f, 3); ms++)
		fixture_run_ms(f, 1);
	assert_true(fixture_is_active(f, 3));
	assert_int_equal(fixture_stats(f, 3).leases, 0);
	fixture_free(f);
}

/* The first questions reach one master only, and keep their probes. */
static void master_is_active_when_its_dead_copies_are_gone(void **state)
{
	miss_releases(0);
	miss_releases(200);
	miss_releases(8000);
}

/* Master 3 is away while @keys locks end, and as many begin, from key @first on. */
static void assert_all_repaired(struct fixture *f, unsigned keys, unsigned first)
{
	lock_keys(f, 1, keys);
	fixture_run_ms(f, 1500);
	cut_from_3(f, 1, true);
	cut_from_3(f, 2, true);
	for (unsigned i = 0; i < keys; i++) {
		assert_true(fixture_is_ok(f, fixture_release(f, 1, key_of(i), "v")));
		fixture_lock_ok(f, 1, key_of(first + i), "w", 60000);
		f->n_results = 0;
	}
	fixture_run_ms(f, 5000);
	set_ways(f, 1);
	cut_from_3(f, 1, false);
	cut_from_3(f, 2, false);
	fixture_run_ms(f, 1);
	for (unsigned ms = 0; ms < 20000 && !fixture_is_active(f, 3); ms++)
		fixture_run_ms(f, 1);
	assert_true(fixture_is_active(f, 3));
	for (unsigned i = 0; i < keys; i++) {
		fixture_assert_copy(f, 3, key_of(first + i), "w");
		f->n_results = 0;
	}
	fixture_free(f);
}

/* Danger: their repairs begin when the old copies are verified, and most find no place. The locks
 * stay on a bare majority, and the next stop loses them. */
static void master_is_active_when_it_has_the_locks_that_changed_hands(void **state)
{
	assert_all_repaired(fixture_new(3, much_room), 8000, 0);
}

static void little_room(struct engine_config *cfg)
{
	much_room(cfg);
	cfg->max_leases = 4010;
}

/* Danger: the same, for dead copies have filled its table. */
static void master_is_active_when_it_has_the_locks_that_found_no_room_at_first(void **state)
{
	assert_all_repaired(fixture_new(3, little_room), 4000, 4000);
}

/* Danger: the promises that all have keep the probes, or those of master 1 alone get them once in
 * T_promise. Their keys are shut when the next master restarts. */
static void promises_of_a_dead_coordinator_are_all_verified(void **state)
{
	enum { OF_ALL = 1500, KEYS = 10000 };
	struct fixture *f = fixture_new_masters(4, 3, much_room);
	fixture_lose_reply(f, 0, 4, MSG_TRYLOCK);
	for (unsigned i = 0; i < KEYS; i++) {
		f->cut[4][2] = f->cut[4][3] = i >= OF_ALL;
		(void)fixture_lock(f, 4, key_of(i), "v", 60000);
	}
	fixture_crash(f, 4);
	set_ways(f, 1);
	assert_int_equal(fixture_stats(f, 1).promises, KEYS);
	fixture_run_ms(f, 7000);
	assert_int_equal(fixture_stats(f, 1).promises, OF_ALL);
	fixture_free(f);
}

static void remove_3(struct fixture *f)
{
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, 0, 3);
	fixture_config_all(f, &m);
}

/* Danger: the slots wait for a coordinator that has long been silent about these promises. */
static void old_promises_hold_up_no_change(void **state)
{
	struct fixture *f = fixture_new_masters(4, 3, NULL);
	fixture_lose(f, 4, 0, MSG_CONFIRM);
	lock_keys(f, 4, 20);
	fixture_crash(f, 4);
	fixture_let_go(f);
	fixture_restart(f, 4);
	fixture_run_ms(f, 5000);
	remove_3(f);
	fixture_run_ms(f, 500);
	assert_int_equal(fixture_stats(f, 1).promises, 20);
	assert_int_equal(fixture_stats(f, 1).slots_voting, 64);
	fixture_free(f);
}

/* Danger: the last of 64 slots waits for 32 round trips, and short leases run out meanwhile. */
static void far_masters_learn_many_slots_at_a_time(void **state)
{
	struct fixture *f = fixture_new_masters(3, 3, NULL);
	set_ways(f, 20);
	remove_3(f);
	fixture_run_ms(f, 640); /* 16 round trips */
	assert_int_equal(fixture_stats(f, 1).slots_voting, 64);
	fixture_free(f);
}

/* How many slots a new master has learnt after 30 round trips. */
static unsigned slots_of_joiner(uint8_t id, bool master_1_dies)
{
	struct fixture *f = fixture_new_masters(id, id - 1U, NULL);
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, id, 0);
	set_ways(f, 40);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 800);
	if (master_1_dies)
		fixture_crash(f, 1);
	fixture_run_ms(f, 1600);
	unsigned slots = fixture_stats(f, id).slots_voting;
	fixture_free(f);
	return slots;
}

/* Danger: no majority votes on the last slot for 64 round trips, and its holders lose their locks.
 */
static void new_master_hurries_only_if_it_is_needed(void **state)
{
	assert_int_equal(slots_of_joiner(2, false), 64);
	assert_int_equal(slots_of_joiner(4, true), 64);
	assert_in_range(slots_of_joiner(4, false), 1, 40);
}

/* Master 2 takes up other slots than master 1, and needs its reports. Danger: master 1 throws away
 * the slots that it has nearly learnt. */
static void slot_that_has_come_furthest_keeps_its_place(void **state)
{
	enum { KEYS = 20000 };
	struct fixture *f = fixture_new_masters(3, 3, much_room);
	lock_keys(f, 1, KEYS);
	set_ways(f, 10);
	remove_3(f);
	fixture_run_ms(f, 30);
	for (unsigned i = 0; i < 12; i++) { /* the key chooses the slot */
		fixture_msg(f, 2, 1,
			(struct msg){.type = MSG_SYNC,
				.flags = MSG_MERGE,
				.key = bytes_str(key_of(i)),
				.req = 1});
		fixture_run_ms(f, 1);
	}
	assert_int_equal(fixture_stats(f, 1).slots_voting, 0);
	fixture_run_ms(f, 30);
	assert_in_range(fixture_stats(f, 1).slots_voting, 7, 8);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(master_is_active_when_its_dead_copies_are_gone),
		cmocka_unit_test(master_is_active_when_it_has_the_locks_that_changed_hands),
		cmocka_unit_test(
			master_is_active_when_it_has_the_locks_that_found_no_room_at_first),
		cmocka_unit_test(promises_of_a_dead_coordinator_are_all_verified),
		cmocka_unit_test(old_promises_hold_up_no_change),
		cmocka_unit_test(far_masters_learn_many_slots_at_a_time),
		cmocka_unit_test(new_master_hurries_only_if_it_is_needed),
		cmocka_unit_test(slot_that_has_come_furthest_keeps_its_place),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
