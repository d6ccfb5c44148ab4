/* A master is dead or hangs while the masters change (protocol.md 2.8, Ask). Danger: each of the 64
 * slots waits for its report in turn, and holders of short leases cannot extend in time. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/hash.h"

enum { SLOTS = 64, ONE_WAIT_MS = 1100 };

static const char *key_in(unsigned slot)
{
	static char key[16];
	unsigned i = 0;
	do
		(void)snprintf(key, sizeof key, "k%u", i++);
	while (hash_slot(hash_bytes(bytes_str(key)), SLOTS) != slot);
	return key;
}

static struct fixture *locks_in_all_slots_from(unsigned first)
{
	struct fixture *f = fixture_new_masters(4, 3, NULL);
	for (unsigned slot = first; slot < SLOTS; slot++)
		fixture_lock_ok(f, 1, key_in(slot), "v", 60000);
	return f;
}

static void assert_extended_from(struct fixture *f, unsigned first)
{
	for (unsigned slot = first; slot < SLOTS; slot++)
		assert_true(fixture_is_ok(f, fixture_extend(f, 1, key_in(slot), "v", 60000)));
}

static void remove_3_right_after_its_death(struct fixture *f)
{
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, 0, 3);
	fixture_crash(f, 3);
	fixture_run_ms(f, 100);
	fixture_config_all(f, &m);
}

static void dead_master_is_waited_for_once(void **state)
{
	struct fixture *f = locks_in_all_slots_from(0);
	remove_3_right_after_its_death(f);
	fixture_run_ms(f, ONE_WAIT_MS);
	assert_extended_from(f, 0);
	fixture_free(f);
}

static void hanging_master_is_waited_for_once(void **state)
{
	struct fixture *f = locks_in_all_slots_from(0);
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, 0, 3);
	fixture_config(f, 3, &m);
	fixture_pause(f, 3, true);
	fixture_config(f, 1, &m);
	fixture_config(f, 2, &m);
	fixture_run_ms(f, ONE_WAIT_MS);
	assert_extended_from(f, 0);
	fixture_free(f);
}

/* Locks on masters 1 and 3 alone are worth a longer wait for 3. */
static void slots_that_need_the_dead_master_hold_up_no_others(void **state)
{
	enum { NEEDY = 4 };
	struct fixture *f = locks_in_all_slots_from(NEEDY);
	for (unsigned slot = 0; slot < NEEDY; slot++)
		fixture_lock_missed_by(f, 1, 2, key_in(slot), "v", 60000);
	remove_3_right_after_its_death(f);
	fixture_run_ms(f, ONE_WAIT_MS);
	assert_extended_from(f, NEEDY);
	assert_int_equal(fixture_stats(f, 1).slots_voting, SLOTS - NEEDY);
	fixture_free(f);
}

/* Without its own vote the coordinator sends nothing, so no other master asks for that slot. */
static void slot_that_a_client_needs_is_learnt_first(void **state)
{
	struct fixture *f = locks_in_all_slots_from(0);
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, 0, 3);
	for (unsigned from = 1; from <= 3; from++)
		for (unsigned to = 1; to <= 3; to++)
			f->way_ms[from][to] = 40;
	fixture_config_all(f, &m);
	uint64_t tag = fixture_extend(f, 1, key_in(SLOTS - 1), "v", 60000);
	fixture_run_ms(f, 500);
	assert_true(fixture_stats(f, 1).slots_voting < SLOTS);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(dead_master_is_waited_for_once),
		cmocka_unit_test(hanging_master_is_waited_for_once),
		cmocka_unit_test(slots_that_need_the_dead_master_hold_up_no_others),
		cmocka_unit_test(slot_that_a_client_needs_is_learnt_first),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
