/* Standing in line, leaving it, asking again for one's own lock, and coming back after a restart.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "cluster_fixture.h"

/* Master 2 refuses a RELEASE whose guard is below the ballot that it has promised. */
static void test_refused_release_wakes_nobody(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t tag = fixture_lock(f, 1, "k", "x", 30000);
	struct ballot x = {fixture_reply(f, tag)->token, f->node[1].cfg.cid};
	tag = fixture_op(f, 2,
		(struct op_request){
			.kind = OP_WAITRELEASE, .key = bytes_str("k"), .wait_ms = 30000});
	fixture_promise_to_rival(f, 2, "k");
	fixture_msg(f, 1, 2,
		(struct msg){.type = MSG_RELEASE,
			.req = 1,
			.key = bytes_str("k"),
			.uid = x,
			.b = {x.n, x.cid, 0}});
	fixture_run_ms(f, 100);
	assert_null(fixture_result(f, tag));
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

/* The first waiter is not woken, for the message is lost, and another client of its node is granted
 * the lock first: one that repeats a LOCK. The waiter comes next all the same. */
static void test_waiter_comes_after_one_that_did_not_wait(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 3; id++) { /* one of them is the queue owner */
		struct fixture *f = fixture_new(3, NULL);
		fixture_lock_ok(f, id, "k", "a", 1000);
		uint64_t waiter = fixture_lock_wait(f, id, "k", "b", 1000, 20000);
		fixture_run_ms(f, 500);
		fixture_lose(f, 0, id, MSG_TURN);
		fixture_run_ms(f, 510);
		f->n_rules = 0;
		(void)fixture_lock_idempotent(f, id, "k", "c", 1500, 0);
		fixture_run_ms(f, 2000);
		assert_true(fixture_is_ok(f, waiter));
		fixture_free(f);
	}
}

static void test_wait_zero_answers_at_once(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t tag = fixture_lock_wait(f, 1, "k", "x", 1000, 0);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	tag = fixture_lock_wait(f, 2, "k", "y", 1000, 0);
	assert_non_null(fixture_result(f, tag));
	assert_int_equal(fixture_outcome(f, tag), OUT_HELD);
	for (unsigned i = 0; i < 2; i++) {
		tag = fixture_op(f, 1,
			(struct op_request){.kind = i == 0 ? OP_WAITFOR : OP_WAITRELEASE,
				.key = bytes_str(i == 0 ? "other" : "k"),
				.wait_ms = 0});
		fixture_run_ms(f, 2);
		assert_int_equal(fixture_reply(f, tag)->outcome, OUT_NULL);
	}
	fixture_free(f);
}

static void test_longest_lines_come_first(void **state)
{
	(void)state;
	static const struct {
		const char *key;
		unsigned waiters;
	} wanted[] = {{"long", 5}, {"middle", 3}, {"short", 1}};
	struct fixture *f = fixture_new(1, NULL);
	struct line_item found[LINES_SHOWN_MAX];
	for (unsigned i = 3; i-- > 0;) {
		fixture_lock(f, 1, wanted[i].key, "x", 10000);
		for (unsigned k = 0; k < wanted[i].waiters; k++)
			fixture_lock_wait(f, 1, wanted[i].key, "w", 1000, 5000);
	}
	/* Who only looks on stands in no line. */
	fixture_lock(f, 1, "watched", "x", 10000);
	fixture_op(f, 1,
		(struct op_request){
			.kind = OP_WAITRELEASE, .key = bytes_str("watched"), .wait_ms = 5000});
	fixture_run_ms(f, 2);
	assert_int_equal(engine_lines(f->node[1].engine, 100, found), 3);
	for (unsigned i = 0; i < 3; i++) {
		assert_true(bytes_eq(found[i].key, bytes_str(wanted[i].key)));
		assert_int_equal(found[i].waiters, wanted[i].waiters);
	}
	assert_int_equal(engine_lines(f->node[1].engine, 1, found), 1);
	assert_int_equal(found[0].waiters, 5);
	fixture_free(f);
}

/* The second in line becomes the head when the first gets the lock; its time may end right then. */
static void test_waiter_behind_a_granted_one_gets_null(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock(f, 1, "k", "x", 100);
	uint64_t first = fixture_lock_wait(f, 1, "k", "a", 10000, 5000);
	uint64_t second = fixture_lock_wait(f, 1, "k", "b", 10000, 300);
	uint64_t third = fixture_lock_wait(f, 1, "k", "c", 10000, 300);
	fixture_run_ms(f, 320);
	assert_int_equal(fixture_reply(f, first)->outcome, OUT_OK);
	assert_int_equal(fixture_reply(f, second)->outcome, OUT_HELD);
	assert_int_equal(fixture_reply(f, third)->outcome, OUT_HELD);
	fixture_free(f);
}

static void test_cancelled_waiter_leaves_the_line(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock(f, 1, "k", "x", 60000);
	uint64_t w[4];
	for (unsigned i = 0; i < 4; i++)
		w[i] = fixture_lock_wait(f, 1, "k", "w", 10000, 30000);
	uint64_t watch = fixture_op(f, 1,
		(struct op_request){
			.kind = OP_WAITRELEASE, .key = bytes_str("k"), .wait_ms = 30000});
	assert_int_equal(fixture_stats(f, 1).waiters, 5);
	fixture_cancel(f, 1, w[0]); /* the head */
	fixture_cancel(f, 1, w[2]);
	fixture_cancel(f, 1, watch);
	fixture_cancel(f, 1, 999999);
	assert_int_equal(fixture_stats(f, 1).waiters, 2);
	fixture_release(f, 1, "k", "x");
	assert_int_equal(fixture_outcome(f, w[1]), OUT_OK);
	fixture_release(f, 1, "k", "w");
	assert_int_equal(fixture_outcome(f, w[3]), OUT_OK);
	assert_null(fixture_result(f, w[0]));
	assert_null(fixture_result(f, w[2]));
	assert_null(fixture_result(f, watch));
	assert_int_equal(fixture_stats(f, 1).waiters, 0);
	fixture_free(f);
}

/* Its client goes while its attempt is under way: refused, it does not go on waiting for nobody. */
static void test_waiter_cancelled_in_its_attempt_stops(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock(f, 2, "k", "x", 3000);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	uint64_t gone = fixture_lock_wait(f, 1, "k", "gone", 60000, 30000);
	fixture_cancel(f, 1, gone);
	fixture_let_go(f);
	fixture_run_ms(f, 5);
	assert_int_equal(fixture_stats(f, 1).waiters, 0);
	fixture_run_ms(f, 6000);
	assert_int_equal(fixture_outcome(f, fixture_read(f, 2, "k", true)), OUT_NULL);
	fixture_free(f);
}

/* Its client goes while its attempt is under way: granted, the lock goes to the next in line. */
static void test_waiter_cancelled_in_its_attempt_holds_nothing(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	uint64_t gone = fixture_lock_wait(f, 1, "k", "gone", 60000, 30000);
	uint64_t next = fixture_lock_wait(f, 1, "k", "next", 1000, 30000);
	fixture_cancel(f, 1, gone);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, next), OUT_OK);
	assert_null(fixture_result(f, gone));
	fixture_free(f);
}

static void test_wait_that_is_ended_is_answered(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t first = fixture_lock(f, 1, "k", "first", 60000);
	assert_int_equal(fixture_outcome(f, first), OUT_OK);
	uint64_t head = fixture_lock_wait(f, 1, "k", "head", 60000, 50000);
	uint64_t second = fixture_lock_wait(f, 1, "k", "second", 60000, 50000);
	uint64_t last = fixture_lock_wait(f, 1, "k", "last", 60000, 50000);
	uint64_t watch = fixture_op(f, 1,
		(struct op_request){
			.kind = OP_WAITRELEASE, .key = bytes_str("k"), .wait_ms = 50000});
	fixture_run_ms(f, 100);
	fixture_end_wait(f, 1, second);
	fixture_end_wait(f, 1, watch);
	assert_int_equal(fixture_reply(f, second)->outcome, OUT_HELD);
	assert_int_equal(fixture_reply(f, watch)->outcome, OUT_NULL);
	assert_null(fixture_result(f, head));
	fixture_end_wait(f, 1, head);
	assert_int_equal(fixture_reply(f, head)->outcome, OUT_HELD);
	fixture_end_wait(f, 1, head); /* of what is over */
	fixture_release(f, 1, "k", "first");
	assert_int_equal(fixture_outcome(f, last), OUT_OK);
	fixture_free(f);
}

/* The lock is free, and the votes are on their way. */
static void test_wait_that_is_ended_in_its_attempt_is_granted(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_delay(f, 1, 2, MSG_TRYLOCK);
	fixture_delay(f, 1, 3, MSG_TRYLOCK);
	uint64_t tag = fixture_lock_wait(f, 1, "k", "x", 60000, 50000);
	fixture_end_wait(f, 1, tag);
	assert_null(fixture_result(f, tag));
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

static uint64_t with_receipt(struct fixture *f, unsigned id, const char *value)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_LOCK,
			.key = bytes_str("k"),
			.value = bytes_str(value),
			.ttl_ms = 60000,
			.has_ttl = true,
			.wait = true,
			.wait_ms = 1000,
			.receipt = true});
}

/* Granted, and nobody there to hear it: the next in line gets it at once, here or elsewhere. */
static void test_grant_that_was_not_taken_is_given_back(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 3; id++) {
		struct fixture *f = fixture_new(3, NULL);
		uint64_t gone = with_receipt(f, 1, "x");
		assert_int_equal(fixture_outcome(f, gone), OUT_OK);
		uint64_t next = fixture_lock_wait(f, id, "k", "y", 60000, 20000);
		fixture_run_ms(f, 5000); /* however long its thread may be busy */
		assert_null(fixture_result(f, next));
		fixture_cancel(f, 1, gone);
		fixture_run_ms(f, 1500);
		assert_int_equal(fixture_outcome(f, next), OUT_OK);
		fixture_free(f);
	}
}

/* Who has waited for long may be gone: that grant, and no other, wants a receipt. */
static void test_late_grant_wants_a_receipt(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "first", 60000);
	uint64_t tags[3];
	for (unsigned i = 0; i < 3; i++) {
		fixture_run_ms(f, i == 1 ? RECEIPT_LATE_MS : 2);
		tags[i] = fixture_op(f, 1,
			(struct op_request){.kind = OP_LOCK,
				.key = bytes_str("k"),
				.value = bytes_str(i == 0 ? "gone" : "next"),
				.ttl_ms = 60000,
				.has_ttl = true,
				.wait = true,
				.wait_ms = 60000,
				.receipt_late = true});
	}
	fixture_release(f, 1, "k", "first");
	assert_int_equal(fixture_outcome(f, tags[0]), OUT_OK);
	assert_true(fixture_reply(f, tags[0])->receipt);
	fixture_cancel(f, 1, tags[0]);
	fixture_run_ms(f, 50);
	assert_int_equal(fixture_outcome(f, tags[1]), OUT_OK);
	assert_false(fixture_reply(f, tags[1])->receipt);
	assert_int_equal(fixture_stats(f, 2).leases, 1);
	fixture_free(f);
}

static void test_grant_that_was_taken_stays(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t tag = with_receipt(f, 1, "x");
	assert_int_equal(fixture_stats(f, 1).ops, 1);
	fixture_taken(f, 1, tag);
	assert_int_equal(fixture_stats(f, 1).ops, 0);
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(fixture_stats(f, id).leases, 1);
	fixture_cancel(f, 1, tag); /* of what is over */
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 2, "k", "y", 1000)), OUT_HELD);
	fixture_free(f);
}

/* Its client is faster than the receipt, and at another node: the next in line does not wait for an
 * end that has been. */
static void test_grant_that_ended_before_it_was_taken(void **state)
{
	(void)state;
	for (unsigned home = 1; home <= 3; home++) {
		struct fixture *f = fixture_new(3, NULL);
		uint64_t first = with_receipt(f, home, "x");
		uint64_t next = fixture_lock_wait(f, home, "k", "y", 60000, 20000);
		uint64_t release = fixture_release(f, home % 3 + 1, "k", "x");
		assert_int_equal(fixture_outcome(f, release), OUT_OK);
		fixture_taken(f, home, first);
		fixture_run_ms(f, 50);
		assert_non_null(fixture_result(f, next));
		fixture_free(f);
	}
}

static bool looks_for_it(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)from;
	(void)to;
	*(bool *)f->lose_arg |= m->type == MSG_SYNC;
	return false;
}

/* ... and no master looks for what it has seen end. */
static void test_grant_that_ended_is_not_confirmed(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	bool looked = false;
	f->lose = looks_for_it;
	f->lose_arg = &looked;
	uint64_t tag = with_receipt(f, 1, "x");
	assert_int_equal(fixture_outcome(f, fixture_release(f, 2, "k", "x")), OUT_OK);
	fixture_taken(f, 1, tag);
	fixture_run_ms(f, 1000);
	assert_false(looked);
	fixture_free(f);
}

/* Its client has lost the connection, and asked for the same lock at another node. */
static void test_grant_taken_up_elsewhere_is_not_given_back(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t gone = with_receipt(f, 1, "x");
	assert_int_equal(
		fixture_outcome(f, fixture_lock_idempotent(f, 2, "k", "x", 10000, 0)), OUT_OK);
	fixture_cancel(f, 1, gone);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 3, "k", "y", 1000)), OUT_HELD);
	fixture_free(f);
}

static void test_idempotent_lock_finds_its_own(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t token = fixture_reply(f, fixture_lock(f, 1, "k", "x", 1000))->token;
	for (unsigned id = 1; id <= 3; id++) {
		fixture_run_ms(f, 500);
		uint64_t tag = fixture_lock_idempotent(f, id, "k", "x", 10000, id == 2 ? 1000 : 0);
		assert_int_equal(fixture_outcome(f, tag), OUT_OK);
		assert_int_equal(fixture_reply(f, tag)->token, token);
		assert_in_range(fixture_reply(f, tag)->valid_ms, 9900, 9999);
		assert_int_equal(
			fixture_outcome(f, fixture_lock_idempotent(f, id, "k", "y", 10000, 0)),
			OUT_HELD);
	}
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
	uint64_t tag = fixture_lock_idempotent(f, 1, "k", "x", 10000, 0);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_true(fixture_reply(f, tag)->token > token);
	fixture_free(f);
}

/* Danger: the client takes its own lock for a rival's, and leaves the key shut. One of the two
 * masters in reach has the lock, which is too few to try an extension. */
static void test_idempotent_lock_does_not_call_its_own_held(void **state)
{
	for (uint32_t wait_ms = 0; wait_ms <= 3000; wait_ms += 3000) {
		struct fixture *f = fixture_new(3, NULL);
		fixture_lock_missed_by(f, 3, 2, "k", "x", 30000);
		for (unsigned id = 1; id <= 2; id++) {
			fixture_cut(f, 3, id, true);
			fixture_link(f, 3, id, false);
		}
		uint64_t tag = fixture_lock_idempotent(f, 1, "k", "x", 30000, wait_ms);
		fixture_run_ms(f, 5100);
		assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
		fixture_free(f);
	}
}

/* Its own lock is not a place at the end of the line. */
static void test_idempotent_lock_passes_the_line(void **state)
{
	(void)state;
	for (unsigned wait = 0; wait < 2; wait++) {
		struct fixture *f = fixture_new(3, NULL);
		uint64_t token = fixture_reply(f, fixture_lock(f, 1, "k", "x", 60000))->token;
		uint64_t w = fixture_lock_wait(f, 1, "k", "w", 10000, 30000);
		uint64_t tag =
			fixture_lock_idempotent(f, 1, "k", "x", 10000, wait == 1 ? 20000 : 0);
		fixture_run_ms(f, 10);
		assert_int_equal(fixture_reply(f, tag)->outcome, OUT_OK);
		assert_int_equal(fixture_reply(f, tag)->token, token);
		/* Somebody else's value stands in line like everybody. */
		tag = fixture_lock_idempotent(f, 1, "k", "z", 10000, 20000);
		fixture_run_ms(f, 10);
		assert_null(fixture_result(f, w));
		fixture_release(f, 1, "k", "x");
		assert_int_equal(fixture_outcome(f, w), OUT_OK);
		assert_null(fixture_result(f, tag));
		fixture_release(f, 1, "k", "w");
		assert_int_equal(fixture_outcome(f, tag), OUT_OK);
		fixture_free(f);
	}
}

/* Danger: it takes the extension of its own earlier request for an attempt, skips the comparison,
 * and waits behind its own lock. */
static void test_idempotent_lock_passes_a_head_that_adopts(void **state)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "x", 60000);
	fixture_delay_reply(f, 0, 2, MSG_EXTEND);
	uint64_t gone = fixture_lock_idempotent(f, 2, "k", "x", 60000, 30000);
	(void)fixture_lock_wait(f, 2, "k", "w", 10000, 30000);
	fixture_cancel(f, 2, gone);
	uint64_t again = fixture_lock_idempotent(f, 2, "k", "x", 60000, 30000);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, again), OUT_OK);
	fixture_free(f);
}

/* The attempt whose answer was lost is still a promise: it becomes the lock, under its token. */
static void test_idempotent_lock_adopts_a_promise(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose_reply(f, 0, 1, MSG_TRYLOCK);
	uint64_t first = fixture_lock(f, 1, "k", "x", 10000);
	fixture_crash(f, 1);
	f->n_rules = 0;
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "x", 10000, 0);
	fixture_run_ms(f, 2001);
	assert_null(fixture_result(f, first));
	/* Busy behind its own promise, or the owner of it: never anything else. */
	enum outcome o = fixture_reply(f, tag)->outcome;
	assert_true(o == OUT_OK || o == OUT_BUSY);
	if (o == OUT_OK) {
		tag = fixture_extend(f, 3, "k", "x", 1000);
		assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	}
	fixture_free(f);
}

/* A client loses its connection in the middle of LOCK and asks again at another node: the first
 * node, which has nobody to grant to, must not take the lock away from the second. */
static void test_idempotent_lock_survives_its_first_attempt(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	uint64_t gone = fixture_lock_wait(f, 1, "k", "x", 60000, 0);
	fixture_cancel(f, 1, gone);
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "x", 10000, 0);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_let_go(f);
	assert_null(fixture_result(f, gone));
	for (unsigned id = 1; id <= 3; id++) {
		uint64_t read = fixture_read(f, id, "k", true);
		assert_int_equal(fixture_outcome(f, read), OUT_OK);
		assert_int_equal(fixture_reply(f, read)->token, fixture_reply(f, tag)->token);
	}
	fixture_free(f);
}

static void test_idempotent_lock_gone_meanwhile_is_a_new_one(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t token = fixture_reply(f, fixture_lock(f, 1, "k", "x", 60000))->token;
	fixture_status(f, 2, NODE_QUARANTINE); /* so that 2 asks and does not know */
	fixture_delay(f, 2, 0, MSG_EXTEND);
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "x", 10000, 0);
	fixture_status(f, 2, NODE_ACTIVE);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "x")), OUT_OK);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_true(fixture_reply(f, tag)->token > token);
	fixture_free(f);
}

/* ---- restart ---- */

static void test_quarantine_votes_nothing(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_crash(f, 2);
	fixture_restart(f, 2);
	fixture_cut(f, 1, 3, true);
	static const enum op_kind kinds[] = {
		OP_LOCK, OP_EXTEND, OP_RELEASE, OP_UPDATE, OP_READ_QUORUM};
	uint64_t tag[5];
	for (unsigned i = 0; i < 5; i++)
		tag[i] = fixture_op(f, 1,
			(struct op_request){.kind = kinds[i],
				.key = bytes_str("k"),
				.value = bytes_str("x"),
				.ttl_ms = 1000,
				.has_ttl = i < 2});
	fixture_run_ms(f, 2001);
	for (unsigned i = 0; i < 5; i++)
		assert_int_not_equal(fixture_reply(f, tag[i])->outcome, OUT_OK);
	struct engine_stats s = fixture_stats(f, 2);
	assert_int_equal(s.leases + s.promises + s.tombstones, 0);
	fixture_activate(f, 2, 0);
	fixture_lock_ok(f, 1, "k", "y", 1000);
	fixture_free(f);
}

/* Everybody restarts and the wall clock has stepped back an hour: the floor keeps tokens rising. */
static void test_tokens_rise_over_a_full_restart(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t token = fixture_reply(f, fixture_lock(f, 1, "k", "x", 1000))->token;
	uint64_t floor = token + 60000000;
	for (unsigned id = 1; id <= 3; id++)
		fixture_crash(f, id);
	f->wall_us -= UINT64_C(3600000000);
	for (unsigned id = 1; id <= 3; id++)
		fixture_restart(f, id);
	for (unsigned id = 1; id <= 3; id++)
		fixture_activate(f, id, floor);
	for (unsigned i = 0; i < 6; i++) {
		uint64_t tag = fixture_lock(f, 1 + i % 3, i < 3 ? "k" : "other", "x", 1000);
		assert_int_equal(fixture_outcome(f, tag), OUT_OK);
		assert_true(fixture_reply(f, tag)->token > floor);
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, 2, i < 3 ? "k" : "other", "x")),
			OUT_OK);
	}
	fixture_free(f);
}

/* A coordinator that was not there learns the floor from the refusal. */
static void test_floor_refuses_an_ignorant_coordinator(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t floor = fixture_reply(f, fixture_lock(f, 1, "k", "x", 1000))->token + 60000000;
	for (unsigned id = 1; id <= 3; id++)
		fixture_crash(f, id);
	for (unsigned id = 1; id <= 3; id++)
		fixture_restart(f, id);
	fixture_activate(f, 2, floor);
	fixture_activate(f, 3, floor);
	uint64_t tag = fixture_lock(f, 1, "k", "x", 1000);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_true(fixture_reply(f, tag)->token > floor);
	fixture_free(f);
}

static void low_ceiling(struct engine_config *cfg)
{
	cfg->ceiling_n = 1;
}

/* No vote above what is durable, and one request to raise it however many votes wait. */
static void test_ceiling_comes_before_the_vote(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, low_ceiling);
	uint64_t tag = fixture_lock(f, 1, "k", "x", 60000);
	for (unsigned i = 0; i < 5; i++)
		(void)fixture_lock(f, 2, "q", "x", 60000);
	fixture_run_ms(f, 100);
	assert_null(fixture_result(f, tag));
	for (unsigned id = 1; id <= 3; id++) {
		assert_int_equal(f->node[id].ceilings, 1);
		assert_int_equal(fixture_stats(f, id).promises, 0);
	}
	for (unsigned id = 1; id <= 2; id++)
		fixture_ceiling(f, id, f->node[id].ceiling_n);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_true(fixture_reply(f, tag)->token <= f->node[1].ceiling_n);
	for (unsigned id = 1; id <= 2; id++)
		assert_int_equal(f->node[id].ceilings, 1);
	/* Half the window later it is raised ahead, and nobody waits. */
	fixture_ceiling(f, 3, f->node[3].ceiling_n);
	f->wall_us += 31000000;
	fixture_lock_ok(f, 1, "z", "x", 1000);
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(f->node[id].ceilings, 2);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_waiter_comes_after_one_that_did_not_wait),
		cmocka_unit_test(test_wait_zero_answers_at_once),
		cmocka_unit_test(test_longest_lines_come_first),
		cmocka_unit_test(test_waiter_behind_a_granted_one_gets_null),
		cmocka_unit_test(test_cancelled_waiter_leaves_the_line),
		cmocka_unit_test(test_waiter_cancelled_in_its_attempt_stops),
		cmocka_unit_test(test_waiter_cancelled_in_its_attempt_holds_nothing),
		cmocka_unit_test(test_wait_that_is_ended_is_answered),
		cmocka_unit_test(test_wait_that_is_ended_in_its_attempt_is_granted),
		cmocka_unit_test(test_grant_that_was_not_taken_is_given_back),
		cmocka_unit_test(test_late_grant_wants_a_receipt),
		cmocka_unit_test(test_grant_that_was_taken_stays),
		cmocka_unit_test(test_grant_that_ended_before_it_was_taken),
		cmocka_unit_test(test_grant_that_ended_is_not_confirmed),
		cmocka_unit_test(test_grant_taken_up_elsewhere_is_not_given_back),
		cmocka_unit_test(test_idempotent_lock_finds_its_own),
		cmocka_unit_test(test_idempotent_lock_does_not_call_its_own_held),
		cmocka_unit_test(test_idempotent_lock_passes_the_line),
		cmocka_unit_test(test_idempotent_lock_passes_a_head_that_adopts),
		cmocka_unit_test(test_idempotent_lock_adopts_a_promise),
		cmocka_unit_test(test_idempotent_lock_survives_its_first_attempt),
		cmocka_unit_test(test_idempotent_lock_gone_meanwhile_is_a_new_one),
		cmocka_unit_test(test_quarantine_votes_nothing),
		cmocka_unit_test(test_tokens_rise_over_a_full_restart),
		cmocka_unit_test(test_floor_refuses_an_ignorant_coordinator),
		cmocka_unit_test(test_ceiling_comes_before_the_vote),
		cmocka_unit_test(test_refused_release_wakes_nobody),
	};
	return cmocka_run_group_tests_name("engine_waiters", tests, NULL, NULL);
}
