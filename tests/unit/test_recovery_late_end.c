/* A RELEASE or ABORT reaches a restarted master when it has settled the key. The other masters keep
 * the lock, which is still held. Danger: the master is active without a copy that it reports, and
 * the next restarts take the lock from its holder. */
#include "cluster_fixture.h"

#include "base/check.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

enum { LEASE_MS = 60000, OUTSIDER = 4, MANY_KEYS = 4 * EFFECTS_MAX };

[[noreturn]] void check_fail(const char *condition, const char *file, int line)
{
	fail_msg("%s:%d: %s", file, line, condition);
	abort();
}

static void until_active(struct fixture *f, unsigned id)
{
	for (unsigned ms = 0; ms < 5 || !fixture_is_active(f, id); ms++) {
		assert_true(ms < LEASE_MS / 4);
		fixture_run_ms(f, 1);
	}
}

/* Master 3 is about to ask for reports. It will settle them, and wait for its disk. */
static struct fixture *restart_with_slow_disk(void)
{
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	f->node[3].cfg.ceiling_n = 1;
	fixture_resync(f, 3);
	return f;
}

static void settle_reports(struct fixture *f)
{
	fixture_run_ms(f, 5);
	struct engine_stats s = fixture_stats(f, 3);
	assert_int_equal(s.leases + s.promises, 1);
	assert_int_equal(s.slots_voting, 0);
}

static void vote_and_compare(struct fixture *f)
{
	fixture_ceiling(f, 3, f->node[3].ceiling_n);
	fixture_run_ms(f, 10);
	assert_int_equal(fixture_stats(f, 3).slots_voting, 1);
}

static void assert_outlives_restarts(struct fixture *f, const char *value)
{
	until_active(f, 3);
	for (unsigned id = 1; id <= 2; id++) {
		fixture_resync(f, id);
		until_active(f, id);
	}
	assert_int_equal(fixture_await(f, fixture_extend(f, 2, "k", value, LEASE_MS)), OUT_OK);
	fixture_free(f);
}

static void release_of_a_void_value_hides_no_copy(void **state)
{
	(void)state;
	struct fixture *f = restart_with_slow_disk();
	fixture_lock_ok(f, OUTSIDER, "k", "old", LEASE_MS);
	fixture_delay(f, OUTSIDER, 0, MSG_RELEASE);
	uint64_t release = fixture_release(f, OUTSIDER, "k", "old");
	settle_reports(f);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "old", "new")), OUT_OK);
	fixture_let_go(f);
	vote_and_compare(f);
	assert_int_not_equal(fixture_await(f, release), OUT_OK);
	assert_outlives_restarts(f, "new");
}

/* Nobody takes the grant. The ABORT stays under way. */
static void grant_in_vain(struct fixture *f, const char *key)
{
	uint64_t tag = fixture_op(f, OUTSIDER,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str(key),
			.value = bytes_str("held"),
			.ttl_ms = LEASE_MS,
			.receipt = true,
			.wait = true,
			.wait_ms = 5000});
	assert_true(fixture_is_ok(f, tag));
	fixture_cancel(f, OUTSIDER, tag);
}

/* Master 3 has learnt of a promise, which its client then takes up at masters 1 and 2. */
static struct fixture *miss_adoption(void)
{
	struct fixture *f = restart_with_slow_disk();
	fixture_delay(f, OUTSIDER, 0, MSG_ABORT);
	grant_in_vain(f, "k");
	settle_reports(f);
	uint64_t tag = fixture_lock_idempotent(f, 1, "k", "held", LEASE_MS, 0);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	return f;
}

static void abort_before_the_vote_takes_no_adopted_lock(void **state)
{
	(void)state;
	struct fixture *f = miss_adoption();
	fixture_let_go(f);
	vote_and_compare(f);
	assert_outlives_restarts(f, "held");
}

static void abort_after_the_comparison_takes_no_adopted_lock(void **state)
{
	(void)state;
	struct fixture *f = miss_adoption();
	vote_and_compare(f);
	fixture_let_go(f);
	assert_outlives_restarts(f, "held");
}

/* A slot of many keys takes several steps to settle. engine_validate() finds a note that stays. */
static void half_settled_slot_keeps_no_note(void **state)
{
	(void)state;
	struct fixture *f = restart_with_slow_disk();
	fixture_delay(f, OUTSIDER, 0, MSG_ABORT);
	fixture_delay_reply(f, 0, 3, MSG_SYNC);
	for (unsigned i = 0; i < MANY_KEYS; i++) {
		char key[8];
		(void)snprintf(key, sizeof key, "%u", i);
		grant_in_vain(f, key);
	}
	fixture_run_ms(f, 2);
	f->n_rules = 0;
	fixture_let_go_of(f, MSG_SYNC);
	fixture_tick(f, 3);
	assert_in_range(fixture_stats(f, 3).promises, 1, MANY_KEYS - 1);
	fixture_let_go(f);
	fixture_lose(f, 3, 0, MSG_SYNC); /* no comparison removes the promises */
	fixture_run_ms(f, 2);
	vote_and_compare(f);
	engine_validate(f->node[3].engine);
	fixture_let_go(f);
	until_active(f, 3);
	assert_int_equal(fixture_stats(f, 3).promises, 0);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(release_of_a_void_value_hides_no_copy),
		cmocka_unit_test(abort_before_the_vote_takes_no_adopted_lock),
		cmocka_unit_test(abort_after_the_comparison_takes_no_adopted_lock),
		cmocka_unit_test(half_settled_slot_keeps_no_note),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
