/* What the word of one master may bring back, and what not (protocol.md 2.8, Settle). */
#include "cluster_fixture.h"

#include <stdio.h>
#include <string.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* An EXTEND reaches 1 alone, and the client gives up. The lock ends at 3; 2 never had it. Another
 * client gets the key from 2 and 3, and 1 misses that. Then 3 crashes and is removed. The second
 * lease ends while 1 waits for the report of 3. */
static void an_older_token_does_not_come_back(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(3, 3, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_missed_by(f, 1, 2, "k", "old", 1500);
	fixture_lose(f, 1, 2, MSG_EXTEND);
	fixture_lose(f, 1, 3, MSG_EXTEND);
	uint64_t tag = fixture_extend(f, 1, "k", "old", 30000);
	fixture_run_ms(f, 2100);
	assert_int_not_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	fixture_let_go(f);

	fixture_lose(f, 3, 1, MSG_CONFIRM);
	tag = fixture_lock(f, 3, "k", "new", 800);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	uint64_t token = fixture_reply(f, tag)->token;
	fixture_crash(f, 3);
	m = fixture_next(&m, 0, 3);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 1200);
	fixture_run_ms(f, 3000);

	tag = fixture_read(f, 2, "k", true);
	fixture_run_ms(f, 2100);
	const struct result *r = fixture_reply(f, tag);
	assert_false(r->outcome == OUT_OK && r->token < token);
	fixture_free(f);
}

/* 2 misses a release and the next lock, and keeps the first lease, which is short. The second lock
 * is released by 2 and 3, and 1 misses that. Then 3 crashes and is removed. */
static void a_released_lock_does_not_come_back(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(3, 3, fixture_one_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_ok(f, 3, "k", "first", 900);
	fixture_lose(f, 3, 2, MSG_RELEASE);
	fixture_lose(f, 3, 2, MSG_CONFIRM);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 3, "k", "first")), OUT_OK);
	fixture_run_ms(f, 1);
	fixture_lock_ok(f, 3, "k", "second", 30000);
	fixture_let_go(f);
	fixture_lose(f, 3, 1, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 3, "k", "second")), OUT_OK);
	fixture_crash(f, 3);
	fixture_let_go(f);
	m = fixture_next(&m, 0, 3);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 1200);
	fixture_run_ms(f, 3000);

	uint64_t tag = fixture_read(f, 2, "k", true);
	fixture_run_ms(f, 2100);
	uint64_t extend = fixture_extend(f, 2, "k", "second", 30000);
	fixture_run_ms(f, 2100);
	assert_int_not_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	assert_int_not_equal(fixture_reply(f, extend)->outcome, OUT_OK);
	fixture_free(f);
}

/* An EXTEND reaches 1 alone, and the client hears UNKNOWN. The lock ends at 3; 2 never had it. A
 * quorum finds the key free. Then 3 restarts. */
static void a_lock_does_not_come_back_after_a_read_found_the_key_free(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_missed_by(f, 1, 2, "k", "old", 1500);
	fixture_lose(f, 1, 2, MSG_EXTEND);
	fixture_lose(f, 1, 3, MSG_EXTEND);
	uint64_t tag = fixture_extend(f, 1, "k", "old", 60000);
	fixture_run_ms(f, 2100);
	assert_int_not_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	fixture_let_go(f);
	fixture_run_ms(f, 12000);
	assert_int_equal(fixture_outcome(f, fixture_read(f, 2, "k", true)), OUT_NULL);
	fixture_resync(f, 3);
	fixture_run_ms(f, 10);
	tag = fixture_read(f, 2, "k", true);
	fixture_run_ms(f, 2100);
	assert_int_not_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	fixture_free(f);
}

/* Node 4, no master, reaches 1 alone. Its client is refused, and an EXTEND by value makes a lock of
 * that one vote. No majority ever granted it. A quorum finds the key free. Then 3 restarts. */
static void an_attempt_does_not_become_a_lock_after_a_read_found_the_key_free(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	fixture_cut(f, 4, 2, true);
	fixture_cut(f, 4, 3, true);
	uint64_t lock = fixture_lock(f, 4, "k", "never", 60000);
	fixture_run_ms(f, 10);
	uint64_t tag = fixture_extend(f, 1, "k", "never", 60000);
	fixture_run_ms(f, 2200);
	assert_int_not_equal(fixture_reply(f, lock)->outcome, OUT_OK);
	assert_int_not_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	tag = fixture_read(f, 2, "k", true);
	assert_int_equal(fixture_outcome(f, tag), OUT_NULL);
	fixture_resync(f, 3);
	fixture_run_ms(f, 10);
	tag = fixture_read(f, 2, "k", true);
	fixture_run_ms(f, 2100);
	assert_int_not_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	fixture_free(f);
}

/* Node 3 runs the first release. 2 has missed a release, and hears of the next
 * grant from 3. Then 1 is restarted, for the upgrade. */
static void holder_extends_during_an_upgrade(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 3, "k", "first", 60000);
	fixture_lose(f, 3, 2, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 3, "k", "first")), OUT_OK);
	fixture_run_ms(f, 1);
	fixture_lose(f, 3, 2, MSG_CONFIRM);
	uint64_t tag = fixture_lock(f, 3, "k", "second", 60000);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	f->n_rules = 0;
	fixture_msg(f, 3, 2,
		(struct msg){.type = MSG_CONFIRM,
			.flags = MSG_FRESH,
			.key = bytes_str("k"),
			.uid = {fixture_reply(f, tag)->token, f->node[3].cfg.cid}});
	fixture_run_ms(f, 5000);
	fixture_resync(f, 1);
	fixture_run_ms(f, 3000);
	tag = fixture_extend(f, 3, "k", "second", 60000);
	fixture_run_ms(f, 2100);
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_OK);
	fixture_free(f);
}

/* One of three masters crashes, and the operator removes it at once. Nothing is held. 200 clients
 * ask for 200 keys, and again when they are refused. Returns when the last one has its lock. */
static unsigned last_key_is_locked_after_ms(void (*change)(struct engine_config *cfg))
{
	enum { KEYS = 200 };
	struct fixture *f = fixture_new_masters(3, 3, change);
	struct engine_members m = fixture_members(f, 1);
	char key[KEYS][8];
	uint64_t tags[KEYS]; /* 0: locked */
	fixture_crash(f, 3);
	m = fixture_next(&m, 0, 3);
	fixture_config_all(f, &m);
	for (unsigned i = 0; i < KEYS; i++) {
		(void)snprintf(key[i], sizeof key[i], "k%u", i);
		tags[i] = fixture_lock(f, 1 + i % 2, key[i], "v", 60000);
	}
	unsigned ms = 0, locked = 0;
	for (; ms < 100000 && locked < KEYS; ms += 50) {
		fixture_run_ms(f, 50);
		locked = 0;
		for (unsigned i = 0; i < KEYS; i++) {
			if (tags[i] != 0 && fixture_is_ok(f, tags[i]))
				tags[i] = 0;
			else if (tags[i] != 0 && fixture_result(f, tags[i]) != NULL)
				tags[i] = fixture_lock(f, 1 + i % 2, key[i], "v", 60000);
			locked += tags[i] == 0;
		}
		if (f->n_results > RESULTS_MAX / 2) { /* older ones have been seen */
			memmove(f->results, f->results + RESULTS_MAX / 4,
				(f->n_results - RESULTS_MAX / 4) * sizeof *f->results);
			f->n_results -= RESULTS_MAX / 4;
		}
	}
	fixture_free(f);
	return ms;
}

static void all_slots_vote_soon_after_a_dead_master_has_left(void **state)
{
	(void)state;
	assert_in_range(last_key_is_locked_after_ms(NULL), 0, 5000);
}

static void many_slots(struct engine_config *cfg)
{
	cfg->slots = 256;
}

static void many_slots_vote_soon_after_a_dead_master_has_left(void **state)
{
	(void)state;
	assert_in_range(last_key_is_locked_after_ms(many_slots), 0, 5000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_lock_does_not_come_back_after_a_read_found_the_key_free),
		cmocka_unit_test(an_attempt_does_not_become_a_lock_after_a_read_found_the_key_free),
		cmocka_unit_test(an_older_token_does_not_come_back),
		cmocka_unit_test(a_released_lock_does_not_come_back),
		cmocka_unit_test(all_slots_vote_soon_after_a_dead_master_has_left),
		cmocka_unit_test(many_slots_vote_soon_after_a_dead_master_has_left),
		cmocka_unit_test(holder_extends_during_an_upgrade),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
