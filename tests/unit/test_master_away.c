/* A master is away, and a rival has prepared at some of the others, so a round needs every master
 * that is left (protocol.md 2.6). Danger: a release stays half done and the key shut for its lease;
 * a write waits for the silent master until the holder's lease is over. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LONG_LEASE_MS = 60000, SHORT_LEASE_MS = 800 };

/* Its links stay up. */
static void lose_power(struct fixture *f, unsigned id)
{
	fixture_pause(f, id, true);
	for (unsigned from = 1; from <= f->n; from++)
		f->cut[from][id] = true;
}

/* Node 1 holds the lock. The last master has prepared at half of the others, but not at node 1. */
static struct fixture *with_a_rival(unsigned n, uint32_t lease_ms)
{
	struct fixture *f = fixture_new(n, fixture_one_slot);
	fixture_move_apart(f, 1);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "v", lease_ms)), OUT_OK);
	fixture_run_ms(f, 10);
	for (unsigned id = 1; id <= n / 2; id++)
		fixture_lose(f, n, id, MSG_PREPARE);
	fixture_update(f, n, "k", "v", "w");
	fixture_run_ms(f, 1);
	return f;
}

static void release_frees_the_key(struct fixture *f)
{
	fixture_run_ms(f, 100);
	assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "v")), OUT_OK);
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "next", 1000)), OUT_OK);
	fixture_free(f);
}

static void release_goes_on_without_a_dead_master(void **state)
{
	for (unsigned n = 3; n <= 5; n += 2) {
		struct fixture *f = with_a_rival(n, LONG_LEASE_MS);
		fixture_crash(f, n);
		release_frees_the_key(f);
	}
}

static void release_goes_on_without_a_silent_master(void **state)
{
	for (unsigned n = 3; n <= 5; n += 2) {
		struct fixture *f = with_a_rival(n, LONG_LEASE_MS);
		lose_power(f, n);
		release_frees_the_key(f);
	}
}

/* Node 1 looks for silent masters while it serves requests, here since @since_ms before the fault.
 * Danger: a master that was heard just after a look is silent a look later, and the release has no
 * time left to be sent again. */
static void release_goes_on_whenever_the_power_fails(void **state)
{
	for (unsigned since_ms = 0; since_ms < 300; since_ms += 5) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_move_apart(f, 1);
		assert_int_equal(
			fixture_await(f, fixture_lock(f, 1, "k", "v", LONG_LEASE_MS)), OUT_OK);
		fixture_run_ms(f, 1000);
		fixture_lock(f, 1, "other", "v", LONG_LEASE_MS);
		fixture_run_ms(f, since_ms);
		fixture_lose(f, 3, 1, MSG_PREPARE);
		fixture_update(f, 3, "k", "v", "w");
		lose_power(f, 3);
		fixture_run_ms(f, 1);
		assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "v")), OUT_OK);
		assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "next", 1000)), OUT_OK);
		fixture_free(f);
	}
}

/* The promise of master 2 has come too late for the last write, so it has learned that value. */
static void release_goes_on_beside_a_learned_copy(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_move_apart(f, 1);
	f->way_ms[1][2] = f->way_ms[2][1] = f->way_ms[3][2] = f->way_ms[2][3] = 20;
	assert_int_equal(fixture_await(f, fixture_lock(f, 3, "k", "u", LONG_LEASE_MS)), OUT_OK);
	fixture_run_ms(f, 100);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "u", "v")), OUT_OK);
	fixture_run_ms(f, 1000);
	fixture_lose(f, 3, 1, MSG_PREPARE);
	fixture_update(f, 3, "k", "v", "w");
	fixture_run_ms(f, 21);
	fixture_crash(f, 3);
	release_frees_the_key(f);
}

/* Masters 2 and 3 have written the same value anew, and master 1 has heard nothing of that. */
static void release_goes_on_over_a_renewal(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_move_apart(f, 1);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "v", LONG_LEASE_MS)), OUT_OK);
	fixture_run_ms(f, 1000);
	f->cut[3][1] = true;
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "v", "v")), OUT_OK);
	fixture_crash(f, 3);
	release_frees_the_key(f);
}

/* Half of the others still have the value of before, and have promised a rival. */
static void release_goes_on_beside_a_missed_write(void **state)
{
	for (unsigned n = 3; n <= 5; n += 2) {
		struct fixture *f = fixture_new(n, fixture_one_slot);
		fixture_lock_ok(f, 1, "k", "u", LONG_LEASE_MS);
		for (unsigned id = 2; id <= n / 2 + 1; id++)
			fixture_lose(f, 1, id, MSG_ACCEPT);
		assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "u", "v")), OUT_OK);
		fixture_let_go(f);
		for (unsigned id = 2; id <= n / 2 + 1; id++)
			fixture_promise_to_rival(f, id, "k");
		fixture_crash(f, n);
		release_frees_the_key(f);
	}
}

/* Danger: the master that is away has made a majority for another value, which the release of the
 * old one then takes away. */
static void release_does_not_go_on_over_a_write(void **state)
{
	for (unsigned n = 3; n <= 5; n += 2) {
		struct fixture *f = fixture_new(n, fixture_one_slot);
		fixture_lock_ok(f, 1, "k", "v", LONG_LEASE_MS);
		for (unsigned id = 1; id <= n / 2; id++)
			f->cut[n][id] = true;
		assert_int_equal(fixture_await(f, fixture_update(f, n, "k", "v", "w")), OUT_OK);
		fixture_crash(f, n);
		assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "v")), OUT_UNKNOWN);
		assert_int_not_equal(fixture_await(f, fixture_lock(f, 2, "k", "x", 1000)), OUT_OK);
		fixture_free(f);
	}
}

static uint64_t renew(struct fixture *f)
{
	return fixture_op(f, 1,
		(struct op_request){.kind = OP_UPDATE,
			.key = bytes_str("k"),
			.value = bytes_str("v"),
			.new_value = bytes_str("v"),
			.has_ttl = true,
			.ttl_ms = SHORT_LEASE_MS});
}

static void write_that_a_rival_has_split_begins_anew(void **state)
{
	for (unsigned n = 3; n <= 5; n += 2) {
		struct fixture *f = with_a_rival(n, SHORT_LEASE_MS);
		lose_power(f, n);
		assert_int_equal(fixture_await(f, renew(f)), OUT_OK);
		fixture_free(f);
	}
}

/* Master 3 is near and has promised. The promise of master 2 came too late to be counted. */
static void write_finds_another_witness(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_move_apart(f, 1);
	f->way_ms[1][2] = f->way_ms[2][1] = f->way_ms[3][2] = f->way_ms[2][3] = 20;
	assert_int_equal(fixture_await(f, fixture_lock(f, 3, "k", "v", 1000)), OUT_OK);
	fixture_run_ms(f, 100);
	uint64_t write = renew(f);
	fixture_run_ms(f, 2);
	lose_power(f, 3);
	assert_int_equal(fixture_await(f, write), OUT_OK);
	fixture_free(f);
}

/* Masters 1 and 2 are near each other. Node 1 holds the lock. */
static struct fixture *with_a_far_master(unsigned way_ms)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_move_apart(f, 1);
	f->way_ms[1][3] = f->way_ms[3][1] = f->way_ms[2][3] = f->way_ms[3][2] = way_ms;
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "v", LONG_LEASE_MS)), OUT_OK);
	fixture_run_ms(f, 300);
	return f;
}

/* Danger: the far master is taken for one that is away, and its promise never counts. */
static void release_waits_for_a_far_promise(void **state)
{
	struct fixture *f = with_a_far_master(20);
	fixture_lose(f, 2, 1, 0);
	assert_int_equal(fixture_await(f, fixture_update(f, 2, "k", "v", "v")), OUT_OK);
	fixture_run_ms(f, 300);
	fixture_let_go(f);
	release_frees_the_key(f);
}

/* Master 2 has promised a rival, and refuses the guard. Its promise would be lost. */
static void release_waits_for_a_far_acknowledgement(void **state)
{
	struct fixture *f = with_a_far_master(60);
	fixture_promise_to_rival(f, 2, "k");
	fixture_lose(f, 1, 2, MSG_PREPARE);
	release_frees_the_key(f);
}

/* Danger: each round begins anew before the promise that it needs is there. */
static void write_waits_for_a_far_promise(void **state)
{
	struct fixture *f = with_a_far_master(20);
	fixture_promise_to_rival(f, 1, "k");
	uint64_t write = fixture_update(f, 2, "k", "v", "w");
	uint64_t retries = fixture_stats(f, 2).retries;
	assert_int_equal(fixture_await(f, write), OUT_OK);
	assert_int_equal(fixture_stats(f, 2).retries, retries);
	fixture_free(f);
}

static bool accept_is_slow(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	f->way_ms[from][to] = (from == 3 || to == 3 ? 10 : 1) + (m->type == MSG_ACCEPT ? 150 : 0);
	return false;
}

/* Danger: each ACCEPT is given up for the sake of another witness. */
static void slow_write_is_waited_for(void **state)
{
	struct fixture *f = with_a_far_master(10);
	f->lose = accept_is_slow;
	assert_int_equal(fixture_await(f, fixture_update(f, 2, "k", "v", "w")), OUT_OK);
	fixture_free(f);
}

/* Danger: the write begins anew, may not shorten a second time, and spreads the old end. */
static void shortening_write_waits_for_its_witness(void **state)
{
	struct fixture *f = with_a_far_master(20);
	uint64_t write = fixture_op(f, 2,
		(struct op_request){.kind = OP_UPDATE,
			.key = bytes_str("k"),
			.value = bytes_str("v"),
			.new_value = bytes_str("w"),
			.has_ttl = true,
			.ttl_ms = 5000,
			.exact = true});
	fixture_run_ms(f, 2);
	fixture_pause(f, 1, true);
	fixture_run_ms(f, 950);
	fixture_pause(f, 1, false);
	assert_int_equal(fixture_await(f, write), OUT_OK);
	fixture_run_ms(f, 6000);
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "next", 1000)), OUT_OK);
	fixture_free(f);
}

/* Master 3 loses its power as a fourth one joins, so the others vote again only after T_att. The
 * holder asks at node @id before that, and its lease ends soon after. */
static void renew_during_a_change(unsigned id, unsigned asks_ms, bool writes)
{
	enum { LEASE_MS = 1400 };
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	struct engine_members before = fixture_members(f, 1), after = fixture_next(&before, 4, 0);
	fixture_move_apart(f, 2);
	fixture_run_ms(f, 3000);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "v", LEASE_MS)), OUT_OK);
	fixture_run_ms(f, 10);
	lose_power(f, 3);
	fixture_config_all(f, &after);
	fixture_run_ms(f, asks_ms);
	uint64_t tag = writes ? fixture_update(f, id, "k", "v", "w")
			      : fixture_extend(f, id, "k", "v", LEASE_MS);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	fixture_free(f);
}

/* Danger: the round has heard RESYNC from all others, and waits for the silent master alone. */
static void extension_asks_masters_again_that_did_not_vote(void **state)
{
	for (unsigned ms = 300; ms <= 700; ms += 200) {
		renew_during_a_change(1, ms, false);
		renew_during_a_change(4, ms, false);
	}
}

static void write_asks_masters_again_that_did_not_vote(void **state)
{
	for (unsigned ms = 300; ms <= 700; ms += 200) {
		renew_during_a_change(1, ms, true);
		renew_during_a_change(4, ms, true);
	}
}

/* Danger: the master without power is still linked, so the new one takes its own vote for spare. It
 * learns one slot at a time, and a lease in the last one ends meanwhile. */
static void new_master_hurries_beside_a_silent_one(void **state)
{
	enum { LEASE_MS = 2000 };
	char key[FIXTURE_KEY_BYTES];
	struct fixture *f = fixture_new_masters(4, 3, NULL);
	struct engine_members before = fixture_members(f, 1), after = fixture_next(&before, 4, 0);
	fixture_key_of_slot(f, f->node[1].cfg.slots - 1U, key);
	fixture_move_apart(f, 10);
	fixture_run_ms(f, 3000);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, key, "v", LEASE_MS)), OUT_OK);
	fixture_run_ms(f, 20);
	lose_power(f, 3);
	fixture_config_all(f, &after);
	fixture_run_ms(f, 300);
	enum outcome outcome = fixture_await(f, fixture_extend(f, 4, key, "v", LEASE_MS));
	if (outcome == OUT_UNKNOWN) /* the others vote only just before its round ends */
		outcome = fixture_await(f, fixture_extend(f, 4, key, "v", LEASE_MS));
	assert_int_equal(outcome, OUT_OK);
	fixture_free(f);
}

/* Danger: the far master passes for silent, and the round begins anew just before its answer. */
static void extend_beside_a_restart(bool is_back)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "v", LONG_LEASE_MS);
	fixture_run_ms(f, 3000);
	f->way_ms[1][3] = f->way_ms[3][1] = 225;
	fixture_crash(f, 2);
	if (is_back)
		fixture_restart(f, 2);
	uint64_t extend = fixture_extend(f, 1, "k", "v", LONG_LEASE_MS);
	if (!is_back)
		fixture_restart(f, 2);
	assert_int_equal(fixture_await(f, extend), OUT_OK);
	assert_int_equal(fixture_stats(f, 1).retries, 0);
	fixture_free(f);
}

static void extension_beside_a_restart_waits_for_a_far_master(void **state)
{
	extend_beside_a_restart(true);
	extend_beside_a_restart(false);
}

/* The lock reaches the far master 1 after the PREPARE of its own release. Master 3 restarts
 * before the RELEASE, and learns a doubt. Danger: master 1 refuses the guard, and the key stays
 * shut. */
static void release_takes_a_copy_that_has_missed_its_prepare(void **state)
{
	enum { WAY_MS = 70 };
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_move_apart(f, WAY_MS);
	f->way_ms[2][3] = f->way_ms[3][2] = 0;
	fixture_lock_ok(f, 2, "k", "v", LONG_LEASE_MS);
	fixture_run_ms(f, 2);
	uint64_t release = fixture_release(f, 1, "k", "v");
	fixture_run_ms(f, 5 * WAY_MS / 2);
	fixture_resync(f, 3);
	assert_int_equal(fixture_await(f, release), OUT_OK);
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "next", 1000)), OUT_OK);
	fixture_free(f);
}

/* Master 2 has missed a write, so its write-back may meet the release. Master 3 is away. */
static struct fixture *half_written(void (*away)(struct fixture *f, unsigned id))
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "u", LONG_LEASE_MS);
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "u", "v")), OUT_OK);
	fixture_let_go(f);
	fixture_move_apart(f, 2);
	away(f, 3);
	fixture_delay(f, 2, 1, MSG_PREPARE);
	return f;
}

/* The PREPARE of node 2 gets its own PROMISE, and ABSENT from master 1. */
static enum outcome meet_the_release(struct fixture *f, uint64_t tag)
{
	fixture_run_ms(f, 250);
	assert_null(fixture_result(f, tag));
	fixture_delay(f, 1, 2, MSG_RELEASE);
	(void)fixture_release(f, 1, "k", "v");
	fixture_run_ms(f, 5);
	fixture_let_go_of(f, MSG_PREPARE);
	fixture_run_ms(f, 5);
	fixture_let_go(f);
	enum outcome outcome = fixture_await(f, tag);
	fixture_free(f);
	return outcome;
}

/* Danger: the reader says NOQUORUM beside a majority that works. */
static void read_goes_on_when_its_write_back_meets_a_release(void **state)
{
	struct fixture *f = half_written(fixture_crash);
	assert_int_equal(meet_the_release(f, fixture_read(f, 2, "k", true)), OUT_NULL);
	f = half_written(lose_power);
	assert_int_equal(meet_the_release(f, fixture_read(f, 2, "k", true)), OUT_NULL);
}

/* Danger: the waiter hears UNKNOWN, and loses its place. */
static void waiter_goes_on_when_its_write_back_meets_a_release(void **state)
{
	struct fixture *f = half_written(fixture_crash);
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "next", 1000, 4000);
	assert_int_equal(meet_the_release(f, tag), OUT_OK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(extension_beside_a_restart_waits_for_a_far_master),
		cmocka_unit_test(extension_asks_masters_again_that_did_not_vote),
		cmocka_unit_test(write_asks_masters_again_that_did_not_vote),
		cmocka_unit_test(new_master_hurries_beside_a_silent_one),
		cmocka_unit_test(release_goes_on_without_a_dead_master),
		cmocka_unit_test(release_goes_on_without_a_silent_master),
		cmocka_unit_test(release_goes_on_whenever_the_power_fails),
		cmocka_unit_test(release_goes_on_beside_a_learned_copy),
		cmocka_unit_test(release_goes_on_over_a_renewal),
		cmocka_unit_test(release_goes_on_beside_a_missed_write),
		cmocka_unit_test(release_does_not_go_on_over_a_write),
		cmocka_unit_test(write_that_a_rival_has_split_begins_anew),
		cmocka_unit_test(write_finds_another_witness),
		cmocka_unit_test(release_waits_for_a_far_promise),
		cmocka_unit_test(release_waits_for_a_far_acknowledgement),
		cmocka_unit_test(write_waits_for_a_far_promise),
		cmocka_unit_test(slow_write_is_waited_for),
		cmocka_unit_test(shortening_write_waits_for_its_witness),
		cmocka_unit_test(release_takes_a_copy_that_has_missed_its_prepare),
		cmocka_unit_test(read_goes_on_when_its_write_back_meets_a_release),
		cmocka_unit_test(waiter_goes_on_when_its_write_back_meets_a_release),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
