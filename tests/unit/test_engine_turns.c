/* A line over all nodes: who waits for a key at other nodes stands at its home and is called. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "engine/coordinator/coordinator.h"
#include "engine/engine.h"

enum { WAIT_MS = 60000, KEYS = 16, FAR = 4, FARTHER = 5 };

/* 4 and 5 coordinate and are no masters: nothing ends at them. */
static void few_waiters(struct engine_config *c)
{
	c->max_waiters_per_key = 8;
}

static unsigned count_of[MSG_TYPE_MAX + 1];

static bool count(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	(void)from;
	(void)to;
	count_of[m->type]++;
	return false;
}

static void begin_to_count(struct fixture *f)
{
	memset(count_of, 0, sizeof count_of);
	f->lose = count;
}

/* Whatever key, so whatever home: a waiter at each node, released one by one. */
static void first_come_first_served(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	static const uint8_t order[] = {4, 1, 5, 3, 2};
	for (unsigned k = 0; k < KEYS; k++) {
		char key[16], value[2] = "0";
		uint64_t tags[5];
		(void)snprintf(key, sizeof key, "key%u", k);
		fixture_lock_ok(f, 1, key, "first", 60000);
		for (unsigned i = 0; i < 5; i++) {
			value[0] = (char)('0' + i);
			tags[i] = fixture_lock_wait(f, order[i], key, value, 60000, WAIT_MS);
			fixture_run_ms(f, 2);
		}
		assert_int_equal(fixture_outcome(f, fixture_release(f, 2, key, "first")), OUT_OK);
		for (unsigned i = 0; i < 5; i++) {
			fixture_settle(f);
			for (unsigned other = 0; other < 5; other++)
				assert_int_equal(fixture_is_ok(f, tags[other]), other <= i);
			value[0] = (char)('0' + i);
			assert_int_equal(
				fixture_outcome(f, fixture_release(f, 1, key, value)), OUT_OK);
		}
	}
	fixture_free(f);
}

/* An expiry is told as a release is. */
static void called_when_a_lease_ends(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	fixture_lock_ok(f, 1, "k", "x", 3000);
	uint64_t tag = fixture_lock_wait(f, FAR, "k", "y", 60000, WAIT_MS);
	fixture_run_ms(f, 2950);
	assert_null(fixture_result(f, tag));
	fixture_run_ms(f, 100);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* One waiter is called, nobody else asks for the lock. While nothing ends each node only reminds
 * the queue owner, once a second. */
static void nobody_asks_in_vain(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	fixture_lock_ok(f, 1, "k", "x", 60000);
	uint64_t tags[6];
	for (unsigned id = 1; id <= 5; id++) {
		tags[id] = fixture_lock_wait(f, id, "k", "y", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
	}
	begin_to_count(f);
	fixture_run_ms(f, 9000);
	assert_int_equal(count_of[MSG_TRYLOCK] + count_of[MSG_TURN], 0);
	assert_true(count_of[MSG_STAND] <= 9 * 4);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
	assert_true(fixture_is_ok(f, tags[1]));
	assert_true(count_of[MSG_TRYLOCK] <= 2);
	/* Nor is anybody called in vain: who has had the lock does not stand there any more. */
	for (unsigned id = 1; id <= 5; id++)
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "y")), OUT_OK);
	assert_true(count_of[MSG_TURN] <= 4);
	assert_true(fixture_is_ok(f, tags[5]));
	fixture_free(f);
}

/* A waiter that went away, a node that is dead, one that stands still, a call that is lost: the
 * line goes on. */
static void who_does_not_come_is_passed_over(void **state)
{
	(void)state;
	for (unsigned fault = 0; fault < 4; fault++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		fixture_lock_ok(f, 1, "k", "x", 60000);
		uint64_t gone = fixture_lock_wait(f, FAR, "k", "y", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		uint64_t next = fixture_lock_wait(f, FARTHER, "k", "z", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		if (fault == 0)
			fixture_cancel(f, FAR, gone);
		else if (fault == 1)
			fixture_crash(f, FAR);
		else if (fault == 2)
			fixture_pause(f, FAR, true);
		else
			fixture_lose(f, 0, FAR, MSG_TURN);
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
		/* Who answers for a waiter that is gone, or is gone with it, is not waited for. */
		fixture_run_ms(f, fault < 2 ? 5 : 250);
		assert_true(fixture_is_ok(f, next));
		if (fault == 2)
			fixture_pause(f, FAR, false);
		fixture_free(f);
	}
}

/* The home crashes: who stood there stands at the next one. */
static void the_home_dies(void **state)
{
	(void)state;
	for (unsigned dead = 1; dead <= 3; dead++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		unsigned alive = dead == 1 ? 2 : 1;
		fixture_lock_ok(f, alive, "k", "x", 60000);
		uint64_t tag = fixture_lock_wait(f, FAR, "k", "y", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		fixture_crash(f, dead);
		fixture_run_ms(f, 2);
		assert_int_equal(fixture_outcome(f, fixture_release(f, alive, "k", "x")), OUT_OK);
		fixture_run_ms(f, 50);
		assert_true(fixture_is_ok(f, tag));
		fixture_free(f);
	}
}

/* What stands in the way is a promise that comes to nothing: it wakes nobody, so it is looked at.
 */
static void behind_a_promise(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	fixture_lose_reply(f, 0, FAR, MSG_TRYLOCK);
	(void)fixture_lock(f, FAR, "k", "x", 60000);
	fixture_run_ms(f, 2);
	uint64_t tag = fixture_lock_wait(f, FARTHER, "k", "y", 60000, WAIT_MS);
	fixture_run_ms(f, 4500);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* A home that missed the lock takes the key for free. It calls less and less often, until it does
 * so every 100 ms. */
static void the_home_does_not_know(void **state)
{
	(void)state;
	for (unsigned home = 1; home <= 3; home++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		unsigned other = home == 1 ? 2 : 1;
		fixture_lose(f, 0, home, MSG_TRYLOCK);
		fixture_lose(f, 0, home, MSG_CONFIRM);
		fixture_lock_ok(f, other, "k", "x", 60000);
		begin_to_count(f);
		uint64_t tag = fixture_lock_wait(f, FAR, "k", "y", 60000, WAIT_MS);
		fixture_run_ms(f, 10000);
		assert_null(fixture_result(f, tag));
		assert_true(count_of[MSG_TURN] < 120);
		fixture_let_go(f);
		assert_int_equal(fixture_outcome(f, fixture_release(f, other, "k", "x")), OUT_OK);
		fixture_run_ms(f, 2500);
		assert_true(fixture_is_ok(f, tag));
		fixture_free(f);
	}
}

/* Who was called and goes away before it has the lock: the next one is called at once, at whatever
 * node, and nobody who came later is before it. */
static void who_leaves_in_its_turn(void **state)
{
	(void)state;
	for (unsigned k = 0; k < KEYS; k++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		char key[16];
		(void)snprintf(key, sizeof key, "key%u", k);
		fixture_lock_ok(f, 1, key, "x", 60000);
		uint64_t gone = fixture_lock_wait(f, FAR, key, "y", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		uint64_t next = fixture_lock_wait(f, 1 + k % 3, key, "z", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		uint64_t last = fixture_lock_wait(f, FAR, key, "last", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		if (k % 2 == 0)
			fixture_cancel(f, FAR, last);
		fixture_delay_reply(f, 0, FAR, MSG_TRYLOCK);
		(void)fixture_release(f, 1, key, "x");
		fixture_run_ms(f, 2);
		fixture_cancel(f, FAR, gone);
		fixture_let_go(f);
		fixture_run_ms(f, 50);
		assert_true(fixture_is_ok(f, next));
		assert_false(fixture_is_ok(f, last));
		fixture_free(f);
	}
}

/* A node that stands still has its 100 ms once, not at each release; when it is back it has its
 * turn as before. */
static void who_stands_still_is_waited_for_once(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	fixture_lock_ok(f, 1, "k", "x", 60000);
	uint64_t still = fixture_lock_wait(f, FAR, "k", "still", 60000, WAIT_MS);
	fixture_run_ms(f, 2);
	uint64_t tags[6];
	for (unsigned i = 0; i < 6; i++) {
		tags[i] = fixture_lock_wait(f, 1 + i % 3, "k", "x", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
	}
	fixture_pause(f, FAR, true);
	for (unsigned i = 0; i < 5; i++) {
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
		fixture_run_ms(f, i == 0 ? 150 : 5);
		assert_true(fixture_is_ok(f, tags[i]));
	}
	fixture_pause(f, FAR, false);
	fixture_run_ms(f, 5);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
	fixture_run_ms(f, 5);
	assert_true(fixture_is_ok(f, still));
	assert_false(fixture_is_ok(f, tags[5]));
	fixture_free(f);
}

/* Far away, a call and its answer may take longer than that: the home learns it, and waits. */
static void who_is_far_away_is_waited_for(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	fixture_lock_ok(f, 1, "k", "x", 60000);
	for (unsigned i = 0; i < 4; i++) {
		uint64_t far = fixture_lock_wait(f, FAR, "k", "x", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		uint64_t next = fixture_lock_wait(f, FARTHER, "k", "x", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		fixture_delay(f, 0, FAR, MSG_TURN);
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
		/* Just in time at first; from then on it is known what to expect. */
		fixture_run_ms(f, i == 0 ? 99 : 150);
		fixture_let_go(f);
		fixture_run_ms(f, 5);
		assert_true(fixture_is_ok(f, far));
		assert_false(fixture_is_ok(f, next));
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
		fixture_run_ms(f, 5);
		assert_true(fixture_is_ok(f, next));
	}
	fixture_free(f);
}

/* Where who releases and who is next are at one node, the next attempt leaves together with the
 * RELEASE: the lock is his after one round, before the home has said anything. But not before
 * anybody who came earlier elsewhere. */
static void handed_over_in_one_round(void **state)
{
	(void)state;
	for (unsigned k = 0; k < KEYS; k++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		char key[16];
		(void)snprintf(key, sizeof key, "key%u", k);
		fixture_lock_ok(f, FAR, key, "x", 60000);
		uint64_t tags[5];
		for (unsigned i = 0; i < 5; i++) {
			tags[i] = fixture_lock_wait(
				f, i == 3 ? FARTHER : FAR, key, "x", 60000, WAIT_MS);
			fixture_run_ms(f, 2);
		}
		fixture_lose(f, 0, 0, MSG_TURN);
		for (unsigned i = 0; i < 3; i++) {
			begin_to_count(f);
			assert_int_equal(
				fixture_outcome(f, fixture_release(f, FAR, key, "x")), OUT_OK);
			fixture_settle(f);
			assert_true(fixture_is_ok(f, tags[i]));
			assert_int_equal(count_of[MSG_TRYLOCK], 3); /* to three masters */
		}
		assert_int_equal(fixture_outcome(f, fixture_release(f, FAR, key, "x")), OUT_OK);
		fixture_settle(f);
		assert_false(fixture_is_ok(f, tags[4]));
		fixture_free(f);
	}
}

/* Nobody else waits, and the call went to a node that stood still and threw it away. */
static void called_again(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	fixture_lock_ok(f, 1, "k", "x", 60000);
	uint64_t tag = fixture_lock_wait(f, FAR, "k", "y", 60000, WAIT_MS);
	fixture_run_ms(f, 2);
	fixture_lose(f, 0, FAR, MSG_TURN);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
	fixture_run_ms(f, 500);
	fixture_let_go(f);
	fixture_run_ms(f, 1200);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* The home has lost who stood there, and its link is back before anybody has looked. */
static void a_link_that_was_away_for_a_moment(void **state)
{
	(void)state;
	for (unsigned home = 1; home <= 3; home++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		unsigned other = home == 1 ? 2 : 1;
		fixture_lock_ok(f, other, "k", "x", 60000);
		uint64_t tag = fixture_lock_wait(f, FAR, "k", "y", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		fixture_pause(f, FAR, true);
		fixture_link(f, FAR, home, false);
		fixture_run_ms(f, 2);
		fixture_link(f, FAR, home, true);
		fixture_pause(f, FAR, false);
		fixture_run_ms(f, 5);
		assert_int_equal(fixture_outcome(f, fixture_release(f, other, "k", "x")), OUT_OK);
		fixture_run_ms(f, 50);
		assert_true(fixture_is_ok(f, tag));
		fixture_free(f);
	}
}

/* After a change of the masters a node may ask before it is known here that it acts by the same
 * ones. */
static void stands_before_its_link_is_up(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	fixture_lock_ok(f, 1, "k", "x", 60000);
	fixture_link(f, FAR, 1, false);
	fixture_msg(f, FAR, 1,
		(struct msg){.type = MSG_STAND,
			.key = bytes_str("k"),
			.n = 1,
			.remaining_ns = 1000000000});
	fixture_run_ms(f, 5);
	fixture_link(f, FAR, 1, true);
	begin_to_count(f);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
	assert_int_equal(count_of[MSG_TURN], 1);
	fixture_free(f);
}

/* However many stood there: their room is free as soon as their node is gone. */
static void who_is_gone_is_forgotten_at_once(void **state)
{
	(void)state;
	enum { MANY = 200 };
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	for (unsigned i = 0; i < MANY; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "key%u", i);
		fixture_lock_ok(f, 1, key, "x", 60000);
		(void)fixture_lock_wait(f, FAR, key, "y", 60000, WAIT_MS);
	}
	const struct tickets *turns = &f->node[1].engine->tickets;
	assert_true(turns->used > MANY / 5);
	fixture_crash(f, FAR);
	fixture_run_ms(f, 1);
	assert_int_equal(turns->used, 0);
	fixture_free(f);
}

/* The home hears the first attempt of FAR and its end, then nothing of FAR. */
struct silence {
	uint8_t home;
	bool begins;
};

static bool fall_silent(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	struct silence *s = f->lose_arg;
	bool lost = from == FAR && to == s->home && s->begins;
	s->begins |= from == FAR && to == s->home && m->type == MSG_ABORT;
	return lost;
}

/* The danger: the next waiter is granted a lock that the key's home never gets. Nothing ends there
 * when that lock does, so the home calls nobody, and the rest of the queue waits for its own look
 * after ten seconds. */
static void lock_ends_that_the_home_never_had(bool last_is_there)
{
	for (unsigned k = 0; k < KEYS; k++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		struct silence silence = {.home = (uint8_t)(1 + k % 3)};
		char key[16];
		(void)snprintf(key, sizeof key, "key%u", k);
		fixture_lock_ok(f, FAR, key, "x", 1000);
		uint64_t next = fixture_lock_wait(f, FAR, key, "y", 1000, WAIT_MS);
		fixture_run_ms(f, 2);
		unsigned node = last_is_there ? silence.home : FARTHER;
		uint64_t last = fixture_lock_wait(f, node, key, "z", 1000, WAIT_MS);
		/* The lease of "x" ends at the home a moment earlier than elsewhere. */
		fixture_lose(f, FARTHER, silence.home, MSG_EXTEND);
		assert_int_equal(
			fixture_outcome(f, fixture_extend(f, FARTHER, key, "x", 1000)), OUT_OK);
		fixture_let_go(f);
		f->lose_arg = &silence;
		f->lose = fall_silent;
		fixture_run_ms(f, 1100);
		assert_true(fixture_is_ok(f, next));
		f->lose = NULL;
		fixture_run_ms(f, 2500);
		assert_true(fixture_is_ok(f, last));
		fixture_free(f);
	}
}

static void called_when_a_lock_ends_that_the_home_never_had(void **state)
{
	(void)state;
	lock_ends_that_the_home_never_had(false);
}

static void called_at_the_home_when_a_lock_ends_that_it_never_had(void **state)
{
	(void)state;
	lock_ends_that_the_home_never_had(true);
}

/* The home looks for itself ten times a second. The RELEASE tells it at once. */
static void called_when_a_lock_is_released_that_the_home_never_had(void **state)
{
	(void)state;
	for (unsigned k = 0; k < KEYS; k++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		char key[16];
		(void)snprintf(key, sizeof key, "key%u", k);
		fixture_lose(f, FAR, 1 + k % 3, MSG_TRYLOCK);
		fixture_lose(f, FAR, 1 + k % 3, MSG_CONFIRM);
		fixture_lock_ok(f, FAR, key, "x", 9000);
		fixture_let_go(f);
		uint64_t next = fixture_lock_wait(f, FARTHER, key, "y", 1000, WAIT_MS);
		fixture_run_ms(f, 1000 + k);
		assert_int_equal(fixture_outcome(f, fixture_release(f, FAR, key, "x")), OUT_OK);
		fixture_run_ms(f, 5);
		assert_true(fixture_is_ok(f, next));
		fixture_free(f);
	}
}

/* A lost STAND left its waiter to its own look, up to a second after the key was free. */
static void stands_again_when_that_was_lost(void **state)
{
	(void)state;
	for (unsigned k = 0; k < KEYS; k++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		char key[16];
		(void)snprintf(key, sizeof key, "key%u", k);
		fixture_lock_ok(f, 1, key, "x", 9000);
		for (unsigned id = 1; id <= 3; id++)
			fixture_lose(f, FAR, id, MSG_STAND);
		uint64_t next = fixture_lock_wait(f, FAR, key, "y", 1000, WAIT_MS);
		fixture_run_ms(f, 10);
		fixture_let_go(f);
		fixture_run_ms(f, 60);
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, key, "x")), OUT_OK);
		fixture_run_ms(f, 5);
		assert_true(fixture_is_ok(f, next));
		fixture_free(f);
	}
}

/* A waiter whose node has lost all masters has nowhere to stand. */
static void tries_when_masters_are_back(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(5, 3, few_waiters);
	fixture_lock_ok(f, 1, "k", "x", 9000);
	uint64_t next = fixture_lock_wait(f, FAR, "k", "y", 1000, WAIT_MS);
	fixture_run_ms(f, 10);
	for (unsigned id = 1; id <= 3; id++)
		fixture_link(f, FAR, id, false);
	fixture_run_ms(f, 10);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
	for (unsigned id = 1; id <= 3; id++)
		fixture_link(f, FAR, id, true);
	fixture_run_ms(f, 5);
	assert_true(fixture_is_ok(f, next));
	fixture_free(f);
}

/* STAND comes when the lease is over and its master has not looked yet. Whoever that calls has time
 * to come. */
static void called_by_a_look_at_what_is_over(void **state)
{
	(void)state;
	for (unsigned k = 0; k < KEYS; k++) {
		struct fixture *f = fixture_new_masters(5, 3, few_waiters);
		char key[16];
		(void)snprintf(key, sizeof key, "key%u", k);
		fixture_lock_ok(f, 1, key, "x", 40);
		fixture_delay(f, FAR, 0, MSG_STAND);
		uint64_t first = fixture_lock_wait(f, FAR, key, "y", 60000, WAIT_MS);
		fixture_run_ms(f, 2);
		uint64_t next = fixture_lock_wait(f, FARTHER, key, "z", 60000, WAIT_MS);
		fixture_run_ms(f, 30);
		f->now_ns += 15 * NS_PER_MS;
		fixture_delay(f, 0, FAR, MSG_TURN);
		fixture_let_go_of(f, MSG_STAND);
		fixture_run_ms(f, 10);
		assert_false(fixture_is_ok(f, next));
		fixture_let_go(f);
		assert_true(fixture_is_ok(f, first));
		fixture_free(f);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(first_come_first_served),
		cmocka_unit_test(called_when_a_lease_ends),
		cmocka_unit_test(nobody_asks_in_vain),
		cmocka_unit_test(called_when_a_lock_ends_that_the_home_never_had),
		cmocka_unit_test(called_at_the_home_when_a_lock_ends_that_it_never_had),
		cmocka_unit_test(called_when_a_lock_is_released_that_the_home_never_had),
		cmocka_unit_test(who_does_not_come_is_passed_over),
		cmocka_unit_test(the_home_dies),
		cmocka_unit_test(behind_a_promise),
		cmocka_unit_test(the_home_does_not_know),
		cmocka_unit_test(who_leaves_in_its_turn),
		cmocka_unit_test(who_stands_still_is_waited_for_once),
		cmocka_unit_test(who_is_far_away_is_waited_for),
		cmocka_unit_test(handed_over_in_one_round),
		cmocka_unit_test(called_again),
		cmocka_unit_test(a_link_that_was_away_for_a_moment),
		cmocka_unit_test(stands_before_its_link_is_up),
		cmocka_unit_test(who_is_gone_is_forgotten_at_once),
		cmocka_unit_test(stands_again_when_that_was_lost),
		cmocka_unit_test(tries_when_masters_are_back),
		cmocka_unit_test(called_by_a_look_at_what_is_over),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
