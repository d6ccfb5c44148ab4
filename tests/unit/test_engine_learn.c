/* What masters learn from one another when the masters change, where something else is under way
 * for the key. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/hash.h"
#include "wire/sync.h"

enum { LATE_SLOT = 2 };

static void short_leases(struct engine_config *c)
{
	fixture_short_attempts(c);
	c->max_lease_ms = 2000;
}

/* 2 is a new master, and the longest lease has passed before anybody reported to it. */
static void join_with_nothing(struct fixture *f, const struct engine_members *with_2)
{
	fixture_config(f, 2, with_2);
	fixture_status(f, 2, NODE_RESYNC);
	fixture_run_ms(f, engine_quarantine_ns(2000, 100, f->node[2].cfg.drift_ppm) / 1000000 + 1);
	fixture_activate(f, 2, f->node[2].cfg.start_n + 1);
}

/* The danger: the master of before has not heard of the change and grants on by itself. However
 * long the new one has waited, it must not vote before that one has reported. */
static void new_master_waits_for_those_of_before(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(2, 1, short_leases);
	struct engine_members m = fixture_members(f, 1), with_2 = fixture_next(&m, 2, 0);
	join_with_nothing(f, &with_2);
	fixture_run_ms(f, 1000);
	assert_int_equal(fixture_stats(f, 2).slots_voting, 0);
	/* 1 has not heard of it yet. */
	fixture_lock_ok(f, 1, "a", "x", 300);
	uint64_t until_ns = f->now_ns + 290 * UINT64_C(1000000);
	fixture_config(f, 1, &with_2);
	fixture_until_in_sync(f, &with_2);
	struct engine_members without_1 = fixture_next(&with_2, 0, 1);
	fixture_config_all(f, &without_1);
	fixture_until_in_sync(f, &without_1);
	uint64_t tag = fixture_lock(f, 2, "a", "y", 300);
	assert_true(f->now_ns < until_ns);
	const struct fixture_result *r = fixture_result(f, tag);
	assert_true(r == NULL || r->r.outcome != OUT_OK);
	fixture_free(f);
}

/* What a slot was told of after a restart is LIVE, but its ceiling is not durable yet: it has no
 * vote, so the lock is released and taken by others without it. Then the masters change, and it is
 * told anew. */
static void settled_and_not_voting(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(3, 3, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	assert_int_equal(fixture_lock_at_last(f, 1, "a", "x", 1600), OUT_OK);
	f->node[3].cfg.ceiling_n = f->node[3].cfg.start_n = 1;
	fixture_resync(f, 3);
	fixture_run_ms(f, 10);
	assert_int_equal(fixture_stats(f, 3).leases, 1);
	assert_int_equal(fixture_stats(f, 3).slots_voting, fixture_stats(f, 3).slots - 1);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	assert_int_equal(fixture_lock_at_last(f, 1, "a", "y", 60000), OUT_OK);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	m = fixture_next(&m, 0, 2);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 100);
	fixture_ceiling(f, 3, f->node[3].ceiling_n);
	fixture_until_in_sync(f, &m);
	fixture_run_ms(f, 1000);
	fixture_resync(f, 1); /* of y, 3 has to know by now */
	fixture_run_ms(f, 300);
	assert_int_equal(fixture_stats(f, 1).slots_voting, fixture_stats(f, 1).slots);
	assert_int_equal(fixture_lock_at_last(f, 3, "a", "z", 1000), OUT_HELD);
	fixture_free(f);
}

static bool lose_what_4_tells(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	return from == 4 && (to == 3 || to == 5) && m->type == MSG_REPLY &&
	       m->req_type == MSG_SYNC && m->slot == LATE_SLOT;
}

/* Two of five have missed a lock and stop voting on the key; while they do, the masters change and
 * most of those who hold it tell so. Then the heal has the lock again, and the merge, for which
 * those reports did not count, must not rule it out. */
static void healed_in_the_middle_of_a_merge(void **state)
{
	(void)state;
	char key[FIXTURE_KEY_BYTES];
	struct fixture *f = fixture_new_masters(5, 5, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	fixture_key_of_slot(f, LATE_SLOT, key);
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_lose(f, 1, 5, MSG_TRYLOCK);
	fixture_lock_ok(f, 1, key, "x", 60000);
	fixture_let_go(f);
	fixture_run_ms(f, 60);
	assert_int_equal(fixture_stats(f, 3).resync, 1);
	f->lose = lose_what_4_tells;
	m = fixture_next(&m, 0, 4);
	fixture_config_all(f, &m);
	fixture_until_in_sync(f, &m);
	fixture_run_ms(f, 600);
	assert_int_equal(fixture_stats(f, 3).leases, 1);
	assert_int_equal(fixture_stats(f, 5).leases, 1);
	fixture_cut(f, 1, 2, true);
	fixture_resync(f, 2);
	fixture_run_ms(f, 300);
	fixture_cut(f, 1, 2, false);
	assert_int_equal(fixture_lock_at_last(f, 3, key, "y", 1000), OUT_HELD);
	fixture_free(f);
}

static void cut_off(struct fixture *f, unsigned id, bool cut)
{
	for (unsigned other = 1; other <= f->n; other++)
		if (other != id)
			fixture_cut(f, id, other, cut);
}

/* The clock of a machine that is booted begins anew, so what it is told of was granted at a time
 * before zero: before every change all the same. Three of four release the lock; it does not come
 * back from the fourth. */
static void lock_older_than_the_machine(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 4, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	assert_int_equal(fixture_lock_at_last(f, 1, "a", "x", 60000), OUT_OK);
	fixture_run_ms(f, 20000);
	fixture_reboot(f, 4);
	fixture_run_ms(f, 300);
	assert_int_equal(fixture_stats(f, 4).leases, 1);
	uint64_t tag = fixture_read(f, 4, "a", false);
	assert_true(fixture_result(f, tag)->r.held_ns >= 20000 * UINT64_C(1000000));
	cut_off(f, 4, true);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	assert_int_equal(fixture_lock_at_last(f, 2, "a", "y", 60000), OUT_OK);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "a", "y")), OUT_OK);
	cut_off(f, 4, false);
	fixture_lose(f, 0, 4, MSG_RELEASE);
	fixture_change_masters(f, &m, 0, 1);
	fixture_change_masters(f, &m, 0, 2);
	fixture_missed(f, 3);
	fixture_run_ms(f, 3000);
	assert_int_equal(fixture_stats(f, 3).leases, 0);
	assert_int_equal(fixture_stats(f, 4).leases, 0);
	fixture_free(f);
}

/* i is held by 1, 2 and 4; 4, rebooted, is told of a rival, so that its i is a SHADOW, and when the
 * masters change once more it must not take that for something which these reports have made. */
static void shadow_older_than_the_machine(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 5, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_missed_by(f, 1, 3, "a", "i", 10000);
	fixture_run_ms(f, 5000);
	fixture_lose_reply(f, 3, 4, MSG_SYNC);
	fixture_reboot(f, 4);
	fixture_run_ms(f, 300);
	fixture_lose(f, 1, 3, MSG_EXTEND);
	fixture_lose(f, 1, 5, MSG_EXTEND);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, "a", "i", 60000)), OUT_OK);
	fixture_let_go(f);
	fixture_run_ms(f, 6000);
	assert_int_equal(fixture_stats(f, 5).leases, 0);
	fixture_lose(f, 3, 0, MSG_TRYLOCK);
	(void)fixture_lock(f, 3, "a", "j", 2000);
	m = fixture_next(&m, 0, 3); /* 5 is late, 4 has no link with 2 */
	for (unsigned id = 1; id <= 4; id++)
		fixture_config(f, id, &m);
	fixture_link(f, 4, 2, false);
	fixture_run_ms(f, 2500);
	assert_int_equal(fixture_stats(f, 4).synced_epoch, 2);
	assert_int_equal(fixture_stats(f, 4).shadows, 1);
	fixture_let_go(f);
	m = fixture_next(&m, 0, 1);
	for (unsigned id = 1; id <= 5; id++)
		if (id != 3)
			fixture_config(f, id, &m);
	f->node[5].moves = f->node[4].moves;
	for (unsigned id = 1; id <= 2; id++)
		for (unsigned other = 4; other <= 5; other++) {
			fixture_link(f, id, other, false);
			fixture_cut(f, id, other, true);
		}
	fixture_link(f, 4, 5, true);
	fixture_lose(f, 5, 4, MSG_SYNC);
	fixture_run_ms(f, 1000);
	fixture_let_go(f);
	fixture_run_ms(f, 1000);
	assert_int_equal(fixture_stats(f, 4).shadows, 1);
	assert_int_not_equal(fixture_lock_at_last(f, 4, "a", "k", 1000), OUT_OK);
	fixture_free(f);
}

static bool lose_what_ends_at_4(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	(void)from;
	return to == 4 && (m->type == MSG_RELEASE || m->type == MSG_CONFIRM);
}

/* A thread that stood still votes for a lock that is over, and hears of two changes, all at one
 * reading of its clock: the vote is one of before. */
static void vote_and_two_changes_at_once(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 4, fixture_short_attempts);
	struct engine_members one_less = fixture_members(f, 1), two_less;
	fixture_delay(f, 1, 4, MSG_TRYLOCK);
	f->lose = lose_what_ends_at_4;
	fixture_lock_ok(f, 1, "a", "x", 60000);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	one_less = fixture_next(&one_less, 0, 1);
	two_less = fixture_next(&one_less, 0, 2);
	for (unsigned id = 1; id <= 3; id++)
		fixture_config(f, id, &one_less);
	for (unsigned id = 1; id <= 3; id++)
		fixture_config(f, id, &two_less);
	f->lose = NULL;
	fixture_let_go(f);
	fixture_lose(f, 1, 4, MSG_RELEASE);
	assert_int_equal(fixture_stats(f, 4).promises, 1);
	fixture_config(f, 4, &one_less);
	fixture_config(f, 4, &two_less);
	fixture_link(f, 3, 4, true);
	fixture_run_ms(f, 1500);
	fixture_resync(f, 3);
	fixture_run_ms(f, 300);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 3, "a", "x", 60000)), OUT_NOTFOUND);
	fixture_free(f);
}

/* An attempt that its coordinator gave up, on all three; somebody adopts it on two of them. The
 * third hears so when the masters change, and its coordinator has no say any more. */
static void adopted_before_the_change(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	fixture_lose_reply(f, 0, 4, MSG_TRYLOCK);
	fixture_lose(f, 4, 0, MSG_ABORT);
	fixture_lose(f, 0, 4, MSG_QUERY);
	assert_int_not_equal(fixture_lock_at_last(f, 4, "a", "x", 60000), OUT_OK);
	assert_int_equal(fixture_stats(f, 3).promises, 1);
	fixture_lose(f, 1, 3, MSG_EXTEND);
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	fixture_lose(f, 1, 3, MSG_CONFIRM);
	uint64_t tag = fixture_lock_idempotent(f, 1, "a", "x", 60000, 0);
	fixture_run_ms(f, 10);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_let_go(f);
	assert_int_equal(fixture_stats(f, 2).promises, 0);
	assert_int_equal(fixture_stats(f, 3).promises, 1);
	fixture_change_masters(f, &m, 0, 1);
	fixture_change_masters(f, &m, 0, 2);
	fixture_run_ms(f, 5000); /* it is an old promise now: it asks its coordinator */
	assert_int_equal(fixture_stats(f, 3).promises, 0);
	assert_int_equal(fixture_lock_at_last(f, 4, "a", "y", 1000), OUT_HELD);
	fixture_free(f);
}

static bool lose_first_of_each_slot(
	struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	static bool asked[4][4][64];
	(void)f;
	if (m->type != MSG_SYNC || !(m->flags & MSG_MERGE) || asked[from][to][m->slot])
		return false;
	asked[from][to][m->slot] = true;
	return true;
}

/* Two of three hold a lock when a fourth master is added that takes its time: without the third
 * there is no majority any more. It need not wait for its turn among the slots. */
static void missed_by_one_of_three(void **state)
{
	(void)state;
	char key[FIXTURE_KEY_BYTES];
	struct fixture *f = fixture_new_masters(4, 3, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	fixture_key_of_slot(f, f->node[1].cfg.slots - 1U, key);
	fixture_lock_missed_by(f, 1, 3, key, "x", 60000);
	cut_off(f, 4, true);
	f->lose = lose_first_of_each_slot;
	m = fixture_next(&m, 4, 0);
	for (unsigned id = 1; id <= 3; id++)
		fixture_config(f, id, &m);
	(void)fixture_extend(f, 1, key, "x", 60000);
	fixture_run_ms(f, 500);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, key, "x", 60000)), OUT_OK);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, key, "x")), OUT_OK);
	fixture_free(f);
}

/* The coordinator that granted a lock needs one round to release it, also where it is the first to
 * hear of a change and has to wait for the others: for two rounds the third of them would have to
 * know the lock. */
static void released_while_the_masters_change(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_missed_by(f, 1, 3, "a", "x", 60000);
	cut_off(f, 4, true);
	m = fixture_next(&m, 4, 0);
	fixture_config(f, 1, &m);
	uint64_t tag = fixture_release(f, 1, "a", "x");
	assert_null(fixture_result(f, tag));
	fixture_config(f, 2, &m);
	fixture_config(f, 3, &m);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

/* Under load a joining master misses something all the time in the slots that vote already: the
 * others do not wait for that (two masters joined at once, and neither was ever in sync). */
static void joiner_that_always_misses_something(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	m = fixture_next(&m, 4, 0);
	fixture_config_all(f, &m);
	unsigned slots = fixture_stats(f, 4).slots, keys = 0;
	for (unsigned i = 0; i < 500 && fixture_stats(f, 4).slots_in_sync < slots; i++) {
		char key[FIXTURE_KEY_BYTES];
		fixture_next_key_of_slot(f, 0, &keys, key);
		struct msg missed = {.type = MSG_CONFIRM,
			.flags = MSG_FRESH,
			.key = bytes_str(key),
			.uid = {f->node[1].cfg.start_n + i + 1, 1}};
		fixture_msg(f, 1, 4, missed);
		fixture_run_ms(f, 10);
	}
	assert_int_equal(fixture_stats(f, 4).slots_in_sync, slots);
	fixture_free(f);
}

/* Behind y, held by 1 and 2, stands a copy of x that 3 has kept. Master 1 leaves and joins again:
 * then x is no memory of its own that what the others tell would have to give way to. */
static void forgotten_with_what_stands_behind(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	assert_int_equal(fixture_lock_at_last(f, 2, "a", "x", 5000), OUT_OK);
	fixture_lose(f, 2, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "a", "x")), OUT_OK);
	assert_int_equal(fixture_lock_at_last(f, 1, "a", "y", 60000), OUT_OK);
	static const uint8_t joined[] = {4, 0, 1}, departed[] = {0, 1, 0};
	for (unsigned i = 0; i < 3; i++) {
		m = fixture_next(&m, joined[i], departed[i]);
		fixture_config_all(f, &m);
		fixture_until_in_sync(f, &m);
	}
	fixture_run_ms(f, 5000);
	assert_int_equal(fixture_stats(f, 1).leases + fixture_stats(f, 1).shadows, 1);
	fixture_free(f);
}

/* What others tell master 1 of its slot, or of a single key. */
static bool lose_reports(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	const bool *of_one_key = f->lose_arg;
	(void)from;
	return to == 1 && m->type == MSG_REPLY && m->req_type == MSG_SYNC &&
	       ((m->flags & MSG_ONE_KEY) != 0) == *of_one_key;
}

static void joins_and_hears_late(struct fixture *f, struct engine_members *m)
{
	bool of_one_key = false;
	f->lose = lose_reports;
	f->lose_arg = &of_one_key;
	*m = fixture_next(m, 1, 0);
	for (unsigned id = 1; id <= 3; id++)
		fixture_config(f, id, m);
	fixture_status(f, 1, NODE_RESYNC);
	fixture_run_ms(f, 60);
	of_one_key = true;
	for (unsigned ms = 0; ms < 500; ms++) {
		struct engine_stats s = fixture_stats(f, 1);
		if (s.synced_epoch == m->masters_epoch && s.resync == 0)
			break;
		fixture_run_ms(f, 1);
	}
	assert_int_equal(fixture_stats(f, 1).synced_epoch, m->masters_epoch);
	f->lose = NULL;
}

/* Master 1 missed x for a copy of w that it had kept, and got it back. It leaves and joins again,
 * and forgets x. If it then looked for that key by itself, what the others tell of y would have to
 * give way, and when nothing comes of it, 1 and 4, who has missed y, know nothing of it. */
static void forgotten_with_what_was_missed(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_quick_slot);
	struct engine_members m = fixture_members(f, 1);
	assert_int_equal(fixture_lock_at_last(f, 2, "a", "w", 3000), OUT_OK);
	fixture_lose(f, 2, 1, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "a", "w")), OUT_OK);
	assert_int_equal(fixture_lock_at_last(f, 2, "a", "x", 60000), OUT_OK);
	m = fixture_next(&m, 4, 0);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 3000);
	(void)fixture_extend(f, 2, "a", "x", 60000); /* so 1 and 4 look for it */
	fixture_run_ms(f, 300);
	assert_int_equal(fixture_stats(f, 1).leases, 1);
	fixture_change_masters(f, &m, 0, 1);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "a", "x")), OUT_OK);
	cut_off(f, 4, true);
	assert_int_equal(fixture_lock_at_last(f, 2, "a", "y", 60000), OUT_OK);
	joins_and_hears_late(f, &m);
	/* 2 is to leave. 1 and 4 hear of it, and nothing of 2 and 3. */
	fixture_config(f, 4, &m);
	m = fixture_next(&m, 0, 2);
	fixture_config(f, 4, &m);
	fixture_config(f, 1, &m);
	fixture_cut(f, 1, 4, false);
	fixture_run_ms(f, 1000);
	assert_int_not_equal(fixture_lock_at_last(f, 4, "a", "z", 1000), OUT_OK);
	fixture_free(f);
}

/* Heals at 4 come to nothing, and 5 does not hear what was granted before the change. */
static bool lose_what_4_and_5_lack(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	(void)from;
	bool report = m->type == MSG_REPLY && m->req_type == MSG_SYNC;
	return report && (to == 5 || (to == 4 && (m->flags & MSG_ONE_KEY)));
}

/* 4 hears of an attempt that 5 has kept, and asks whether anybody can hold it; then of a lock. That
 * nobody holds the attempt says nothing of the lock. */
static void ruled_out_while_another_is_told(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 5, fixture_quick_slot);
	struct engine_members m = fixture_members(f, 1);
	struct msg attempt = {.type = MSG_TRYLOCK,
		.req = 1,
		.key = bytes_str("a"),
		.uid = {f->node[1].cfg.start_n + 1, 77},
		.node = 1,
		.lease_ms = 1000,
		.flags = MSG_HAS_VALUE};
	fixture_msg(f, 1, 5, attempt);
	fixture_lock_missed_by(f, 1, 4, "a", "y", 60000);
	f->lose = lose_what_4_and_5_lack;
	fixture_delay_reply(f, 0, 4, MSG_READ);
	for (unsigned id = 1; id <= 3; id++) {
		fixture_lose_reply(f, id, 4, MSG_SYNC);
		fixture_lose_reply(f, 5, id, MSG_SYNC);
	}
	m = fixture_next(&m, 0, 1);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 250);
	f->n_rules = 1;
	fixture_run_ms(f, 60);
	fixture_let_go(f);
	fixture_run_ms(f, 1000);
	/* 2 is to leave. 4 and 5 hear of it first. */
	m = fixture_next(&m, 0, 2);
	fixture_config(f, 4, &m);
	fixture_config(f, 5, &m);
	fixture_run_ms(f, 10);
	assert_int_not_equal(fixture_lock_at_last(f, 4, "a", "z", 1000), OUT_OK);
	fixture_free(f);
}

static bool lose_merge_of_first_slot(
	struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	(void)from;
	bool report = m->type == MSG_REPLY && m->req_type == MSG_SYNC;
	return to == 3 && report && !(m->flags & MSG_ONE_KEY) && m->slot == 0;
}

/* 3 has healed a lock and has not got as far as its slot when it is released without it, and the
 * masters change once more: what it holds is looked for anew. */
static void healed_before_its_slot_is_merged(void **state)
{
	(void)state;
	char key[FIXTURE_KEY_BYTES];
	struct fixture *f = fixture_new_masters(4, 4, fixture_short_attempts);
	struct engine_members m = fixture_members(f, 1);
	fixture_key_of_slot(f, LATE_SLOT, key);
	fixture_lock_missed_by(f, 1, 3, key, "x", 60000);
	f->lose = lose_merge_of_first_slot;
	m = fixture_next(&m, 0, 4);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 300);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, key, "x", 60000)), OUT_OK);
	fixture_run_ms(f, 300);
	assert_int_equal(fixture_stats(f, 3).leases, 1);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, key, "x")), OUT_OK);
	f->lose = NULL;
	fixture_change_masters(f, &m, 0, 1);
	fixture_resync(f, 2);
	fixture_run_ms(f, 300);
	assert_int_not_equal(fixture_outcome(f, fixture_extend(f, 2, key, "x", 60000)), OUT_OK);
	fixture_free(f);
}

/* What 1 tells, and 3 to 4, and until 4 merges for the last time its questions to 5. */
static bool lose_what_1_and_3_tell(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	unsigned *queries = f->lose_arg;
	bool report = m->type == MSG_REPLY && m->req_type == MSG_SYNC;
	bool query = from == 4 && m->type == MSG_QUERY && f->n_rules > 0;
	*queries += query;
	return query || (report && (from == 1 || (from == 3 && to == 4)));
}

/* An attempt that its coordinator, 5, gave up is adopted on 1, 2 and 3. Of the changes that follow
 * 4 misses the first, after which the others only know that somebody may hold it. 4 is told so
 * while it has a promise of it, and the ABORT comes before its merge is over. */
static void adopted_and_told_as_a_shadow(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 5, fixture_quick_slot);
	struct engine_members m = fixture_members(f, 1);
	unsigned queries = 0;
	f->lose = lose_what_1_and_3_tell;
	f->lose_arg = &queries;
	fixture_lose_reply(f, 0, 5, MSG_TRYLOCK);
	fixture_lose(f, 5, 0, MSG_ABORT);
	assert_int_not_equal(fixture_lock_at_last(f, 5, "a", "x", 60000), OUT_OK);
	fixture_lose(f, 1, 4, 0);
	uint64_t tag = fixture_lock_idempotent(f, 1, "a", "x", 60000, 0);
	fixture_run_ms(f, 10);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_int_equal(fixture_stats(f, 4).promises, 1);

	struct engine_members without_1 = fixture_next(&m, 0, 1);
	for (unsigned id = 1; id <= 5; id++)
		if (id != 4)
			fixture_config(f, id, &without_1);
	fixture_run_ms(f, 600);
	assert_int_equal(fixture_stats(f, 3).shadows, 1);
	m = fixture_next(&without_1, 0, 2);
	fixture_config(f, 4, &without_1);
	fixture_config_all(f, &m);
	f->node[4].moves = f->node[5].moves;
	fixture_until_in_sync(f, &m);
	queries = 0;
	for (unsigned ms = 0; ms < 500 && queries == 0; ms++)
		fixture_run_ms(f, 1);
	fixture_run_ms(f, 150);
	m = fixture_next(&m, 0, 3);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 20);
	fixture_let_go(f);
	fixture_run_ms(f, 1000);
	assert_int_not_equal(fixture_lock_at_last(f, 4, "a", "z", 1000), OUT_OK);
	fixture_free(f);
}

/* The same, where 4 granted the lock itself, and has missed that its value was written over. A
 * RELEASE of the value before, which no majority would let pass, takes its copy away. */
static void written_and_told_as_a_shadow(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 5, fixture_quick_slot);
	struct engine_members m = fixture_members(f, 1);
	unsigned queries = 0;
	f->lose = lose_what_1_and_3_tell;
	f->lose_arg = &queries;
	fixture_lose(f, 4, 5, 0);
	fixture_lock_ok(f, 4, "a", "x", 60000);
	fixture_lose(f, 1, 4, 0);
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "a", "x", "w")), OUT_OK);

	struct engine_members without_1 = fixture_next(&m, 0, 1);
	for (unsigned id = 1; id <= 5; id++)
		if (id != 4)
			fixture_config(f, id, &without_1);
	fixture_run_ms(f, 600);
	assert_int_equal(fixture_stats(f, 3).shadows, 1);
	m = fixture_next(&without_1, 0, 2);
	fixture_config(f, 4, &without_1);
	fixture_config_all(f, &m);
	f->node[4].moves = f->node[5].moves;
	f->n_rules = 0;
	fixture_until_in_sync(f, &m);
	m = fixture_next(&m, 0, 3);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 20);
	(void)fixture_release(f, 4, "a", "x");
	fixture_run_ms(f, 1000);
	assert_int_not_equal(fixture_lock_at_last(f, 4, "a", "z", 1000), OUT_OK);
	fixture_free(f);
}

/* 3 has missed a release. 1 has heard of its copy and still waits for 2 when it reports to 2
 * itself: that is one copy, and not two. */
static void reports_are_not_passed_on(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_quick_slot);
	struct engine_members m = fixture_members(f, 1);
	assert_int_equal(fixture_lock_at_last(f, 1, "a", "x", 60000), OUT_OK);
	fixture_lose(f, 1, 3, MSG_RELEASE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_lose_reply(f, 2, 1, MSG_SYNC);
	fixture_delay(f, 2, 1, MSG_SYNC);
	m = fixture_next(&m, 4, 0);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 20);
	assert_int_equal(fixture_stats(f, 1).staged, 1);
	fixture_let_go_of(f, MSG_SYNC);
	fixture_run_ms(f, 5);
	assert_int_equal(fixture_stats(f, 2).slots_voting, 1);
	assert_int_equal(fixture_stats(f, 2).leases, 0);
	fixture_free(f);
}

/* Master 3 reports that it is in doubt because of a lock, whatever it holds. */
static bool report_of_3_is_a_doubt(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	static uint8_t data[SYNC_BODY_MAX_BYTES];
	struct buf body = {.data = data, .cap = sizeof data, .max = sizeof data};
	struct sync_entry entry;
	struct bytes rest = m->value;
	(void)to;
	if (from != 3 || m->type != MSG_REPLY || m->req_type != MSG_SYNC ||
		sync_entry_decode(&rest, &entry) != 0)
		return false;
	entry = (struct sync_entry){.flags = SYNC_SHADOW,
		.key = entry.key,
		.uid = entry.uid,
		.maxn = entry.maxn,
		.remaining_ns = entry.remaining_ns};
	*(struct ballot *)f->lose_arg = entry.uid;
	assert_int_equal(sync_entry_encode(&body, &entry), 0);
	((struct msg *)m)->value = bytes_of(body.data, body.len);
	return false;
}

/* A client may have adopted the attempt that 1 and 2 have promised, for 3 knew it as a lock. The
 * ABORT of the coordinator comes after the change and must spare it. */
static void promised_here_and_a_lock_elsewhere(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, fixture_quick_slot);
	struct engine_members m = fixture_members(f, 1);
	fixture_lose_reply(f, 0, 5, MSG_TRYLOCK);
	fixture_lose(f, 5, 0, MSG_ABORT);
	fixture_lose(f, 0, 5, MSG_QUERY);
	assert_int_not_equal(fixture_lock_at_last(f, 5, "a", "x", 60000), OUT_OK);
	assert_int_equal(fixture_stats(f, 1).promises, 1);
	struct ballot x;
	f->lose_arg = &x;
	f->lose = report_of_3_is_a_doubt;
	m = fixture_next(&m, 4, 0);
	fixture_config_all(f, &m);
	fixture_until_in_sync(f, &m);
	f->lose = NULL;
	for (unsigned id = 1; id <= 2; id++) {
		fixture_msg(f, 5, id,
			(struct msg){.type = MSG_ABORT, .req = 1, .key = bytes_str("a"), .uid = x});
		assert_int_equal(fixture_stats(f, id).leases, 1);
	}
	fixture_free(f);
}

static bool lose_reports_of_slots(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	(void)from;
	(void)to;
	return m->type == MSG_REPLY && m->req_type == MSG_SYNC;
}

/* The danger: a new master that lacks the floor of its slot promises an attempt that is older than
 * a lock which the others have granted. When it is the only master that promise is a majority. */
static void new_master_promises_nothing_before_it_has_learnt(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(3, 1, short_leases);
	struct engine_members m = fixture_members(f, 1), with_2 = fixture_next(&m, 2, 0);
	join_with_nothing(f, &with_2);
	fixture_config(f, 3, &with_2);
	uint64_t tag = fixture_lock(f, 1, "a", "x", 300);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	uint64_t token = fixture_result(f, tag)->r.token;
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "a", "x")), OUT_OK);
	fixture_msg(f, 3, 2,
		(struct msg){.type = MSG_TRYLOCK,
			.req = 1,
			.key = bytes_str("a"),
			.value = bytes_str("y"),
			.uid = {.n = token - 1, .cid = 3},
			.node = 3,
			.lease_ms = 2000,
			.flags = MSG_HAS_VALUE});
	assert_int_equal(fixture_stats(f, 2).promises, 0);
	fixture_config(f, 1, &with_2);
	fixture_until_in_sync(f, &with_2);
	struct engine_members without_1 = fixture_next(&with_2, 0, 1);
	f->lose = lose_reports_of_slots;
	fixture_config_all(f, &without_1);
	tag = fixture_read(f, 3, "a", true);
	fixture_run_ms(f, f->node[3].cfg.op_timeout_ms + 1);
	assert_int_not_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(new_master_waits_for_those_of_before),
		cmocka_unit_test(new_master_promises_nothing_before_it_has_learnt),
		cmocka_unit_test(settled_and_not_voting),
		cmocka_unit_test(forgotten_with_what_stands_behind),
		cmocka_unit_test(forgotten_with_what_was_missed),
		cmocka_unit_test(ruled_out_while_another_is_told),
		cmocka_unit_test(adopted_and_told_as_a_shadow),
		cmocka_unit_test(written_and_told_as_a_shadow),
		cmocka_unit_test(reports_are_not_passed_on),
		cmocka_unit_test(promised_here_and_a_lock_elsewhere),
		cmocka_unit_test(healed_before_its_slot_is_merged),
		cmocka_unit_test(healed_in_the_middle_of_a_merge),
		cmocka_unit_test(lock_older_than_the_machine),
		cmocka_unit_test(shadow_older_than_the_machine),
		cmocka_unit_test(vote_and_two_changes_at_once),
		cmocka_unit_test(adopted_before_the_change),
		cmocka_unit_test(missed_by_one_of_three),
		cmocka_unit_test(released_while_the_masters_change),
		cmocka_unit_test(joiner_that_always_misses_something),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
