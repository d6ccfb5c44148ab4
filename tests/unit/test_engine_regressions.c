/* What a hostile review of the engine broke once, each kept as a test. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"
#include "engine/coordinator/coordinator.h"
#include "engine/engine.h"

static enum outcome read_value(struct fixture *f, unsigned id, const char *value)
{
	uint64_t tag = fixture_read(f, id, "k", true);
	fixture_run_ms(f, 200); /* healing takes a few rounds */
	enum outcome o = fixture_outcome(f, tag);
	if (o == OUT_OK && value != NULL)
		assert_string_equal(fixture_result(f, tag)->value, value);
	return o;
}

/* Node 1 is sticky; node 2 updates to V1 with an ACCEPT whose PREPARE node 1 never saw. */
static struct fixture *accepted_without_prepare(void)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "V0", 30000);
	fixture_lose(f, 2, 1, MSG_PREPARE);
	assert_int_equal(fixture_outcome(f, fixture_update(f, 2, "k", "V0", "V1")), OUT_OK);
	fixture_let_go(f);
	return f;
}

static unsigned ok_of(struct fixture *f, uint64_t a, uint64_t b)
{
	return (fixture_outcome(f, a) == OUT_OK) + (fixture_outcome(f, b) == OUT_OK);
}

/* Two coordinators, one ballot: both would write seq + 1 of it. */
static void test_update_foreign_accept_ends_stickiness(void **state)
{
	(void)state;
	struct fixture *f = accepted_without_prepare();
	uint64_t hash = hash_bytes(bytes_str("k"));
	struct engine *e = f->node[1].engine;
	uint32_t ref = lease_find(e, hash, bytes_str("k"));
	assert_int_not_equal(ref, 0);
	assert_int_equal(lease_pb(e, lease_at(e, ref)).cid, f->node[2].cfg.cid);
	assert_false(lease_is_sticky(e, lease_at(e, ref), slot_of(e, hash)));
	assert_int_equal(lease_at(e, ref)->flags & LEASE_STICKY, 0);
	fixture_free(f);
}

static void test_update_two_from_one_base_have_one_winner(void **state)
{
	(void)state;
	struct fixture *f = accepted_without_prepare();
	f->hold = true;
	uint64_t a = fixture_update(f, 1, "k", "V1", "V2");
	fixture_lose(f, 2, 1, MSG_PREPARE);
	uint64_t b = fixture_update(f, 2, "k", "V1", "V3");
	f->hold = false;
	fixture_settle(f);
	fixture_run_ms(f, 2500);
	assert_in_range(ok_of(f, a, b), 0, 1);
	fixture_free(f);
}

static void test_update_never_leaves_two_values_of_one_version(void **state)
{
	(void)state;
	struct fixture *f = accepted_without_prepare();
	f->hold = true;
	uint64_t a = fixture_update(f, 1, "k", "V1", "V2");
	fixture_lose(f, 2, 3, MSG_ACCEPT);
	uint64_t b = fixture_update(f, 2, "k", "V1", "V3");
	f->hold = false;
	fixture_settle(f);
	fixture_run_ms(f, 2500);
	fixture_let_go(f);
	assert_in_range(ok_of(f, a, b), 0, 1);
	uint64_t tag = fixture_read(f, 3, "k", true);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	const char *value = fixture_result(f, tag)->value;
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(read_value(f, id, value), OUT_OK);
	fixture_cut(f, 2, 1, true);
	assert_int_equal(read_value(f, 2, value), OUT_OK);
	fixture_free(f);
}

/* A -> B half done, seen and overwritten by B -> A: the first must not be done again. */
static void test_update_overwritten_is_not_applied_twice(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "A", 30000);
	fixture_delay(f, 1, 0, MSG_ACCEPT);
	uint64_t x = fixture_update(f, 1, "k", "A", "B");
	assert_int_equal(fixture_outcome(f, fixture_update(f, 2, "k", "B", "A")), OUT_OK);
	fixture_let_go(f);
	fixture_run_ms(f, 2100);
	assert_int_not_equal(fixture_outcome(f, x), OUT_NOTOWNER); /* it took effect */
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(read_value(f, id, "A"), OUT_OK);
	fixture_free(f);
}

/* After UNKNOWN the holder takes its lock up again by value: nothing of the RELEASE may come. */
static void test_release_unknown_leaves_an_adopted_lock_alone(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "X", 20000);
	fixture_cut(f, 1, 2, true);
	fixture_cut(f, 1, 3, true);
	uint64_t release = fixture_release(f, 1, "k", "X");
	fixture_run_ms(f, 1100);
	assert_int_equal(fixture_outcome(f, release), OUT_UNKNOWN);
	assert_int_equal(
		fixture_outcome(f, fixture_lock_idempotent(f, 2, "k", "X", 20000, 0)), OUT_OK);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "X", 20000)), OUT_OK);
	fixture_cut(f, 1, 2, false);
	fixture_cut(f, 1, 3, false);
	fixture_run_ms(f, 1500);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 3, "k", "Y", 20000)), OUT_HELD);
	fixture_free(f);
}

/* Its own copy is gone, the second is absent: without a sealed majority a late vote would bring the
 * lock back. */
static void test_release_ok_means_a_sealed_majority(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_delay(f, 1, 3, MSG_TRYLOCK);
	fixture_lock_ok(f, 1, "k", "V", 30000);
	fixture_link(f, 1, 3, false);
	fixture_promise_to_rival(f, 2, "k");
	f->hold = true;
	uint64_t release = fixture_release(f, 1, "k", "V");
	f->hold = false;
	fixture_settle(f);
	fixture_link(f, 1, 3, true);
	assert_int_equal(fixture_outcome(f, release), OUT_OK);
	fixture_let_go(f);
	assert_int_equal(read_value(f, 3, NULL), OUT_NULL);
	fixture_free(f);
}

/* Its own copy is gone, the others were written over and then ended by themselves: whether the
 * RELEASE or the write came first is decided, and was not in favour of the RELEASE. */
static void test_release_too_late_for_a_write_is_not_ok(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "V", 500);
	fixture_delay(f, 1, 0, MSG_RELEASE);
	fixture_lose(f, 2, 1, MSG_PREPARE);
	uint64_t release = fixture_release(f, 1, "k", "V");
	assert_int_equal(fixture_outcome(f, fixture_update(f, 2, "k", "V", "W")), OUT_OK);
	fixture_let_go(f); /* refused: both are promised to the writer */
	fixture_delay(f, 1, 0, MSG_PREPARE);
	fixture_run_ms(f, 700);
	fixture_let_go(f);
	fixture_run_ms(f, 2000);
	assert_int_equal(fixture_outcome(f, release), OUT_UNKNOWN);
	fixture_free(f);
}

/* A confirmed copy at the master that was promised to a rival stood there for the whole lease. */
static void test_release_removes_the_copy_promised_to_a_rival(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "V", 30000);
	fixture_promise_to_rival(f, 3, "k");
	fixture_pause(f, 2, true); /* the refusal comes before the majority */
	uint64_t release = fixture_release(f, 1, "k", "V");
	fixture_pause(f, 2, false);
	assert_int_equal(fixture_outcome(f, release), OUT_OK);
	assert_int_equal(fixture_outcome(f, fixture_read(f, 3, "k", false)), OUT_NULL);
	fixture_crash(f, 2);
	fixture_lock_ok(f, 1, "k", "Y", 1000);
	fixture_free(f);
}

static void test_cancel_of_a_running_attempt_leaves_the_line(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "X", 3000);
	f->hold = true;
	uint64_t w = fixture_lock_wait(f, 2, "k", "W", 60000, 30000);
	fixture_cancel(f, 2, w);
	f->hold = false;
	fixture_settle(f);
	fixture_run_ms(f, 200);
	assert_int_equal(fixture_stats(f, 2).waiters, 0);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "X")), OUT_OK);
	fixture_run_ms(f, 100);
	fixture_lock_ok(f, 3, "k", "Y", 1000);
	assert_null(fixture_result(f, w));
	fixture_free(f);
}

/* The key is free, the vote of the cancelled waiter is under way: the grant is handed back. */
static void test_cancel_of_a_winning_attempt_hands_the_lock_back(void **state)
{
	(void)state;
	for (unsigned wait_ms = 0; wait_ms <= 30000; wait_ms += 30000) {
		struct fixture *f = fixture_new(3, NULL);
		f->hold = true;
		uint64_t w = fixture_lock_wait(f, 2, "k", "W", 60000, wait_ms);
		fixture_cancel(f, 2, w);
		f->hold = false;
		fixture_settle(f);
		fixture_run_ms(f, 50);
		assert_null(fixture_result(f, w));
		assert_int_equal(fixture_stats(f, 2).ops, 0);
		fixture_lock_ok(f, 3, "k", "Y", 1000);
		fixture_free(f);
	}
}

static void test_wait_second_in_line_hears_held(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "X", 30000);
	uint64_t first = fixture_lock_wait(f, 2, "k", "W1", 30000, 5000);
	uint64_t second = fixture_lock_wait(f, 2, "k", "W2", 30000, 800);
	fixture_run_ms(f, 100);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "X")), OUT_OK);
	assert_int_equal(fixture_outcome(f, first), OUT_OK);
	fixture_run_ms(f, 3500);
	assert_int_equal(fixture_outcome(f, second), OUT_HELD);
	fixture_free(f);
}

/* The waiter's own master missed the vote: it says free, but there is nothing to run for. */
static void test_wait_at_a_master_without_the_lease_does_not_spin(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose(f, 1, 2, MSG_TRYLOCK);
	fixture_lock_ok(f, 1, "k", "X", 20000);
	fixture_let_go(f);
	uint64_t w = fixture_lock_wait(f, 2, "k", "W", 20000, 15000);
	uint64_t before = f->messages;
	fixture_run_ms(f, 10000);
	assert_in_range(f->messages - before, 1, 250);
	assert_null(fixture_result(f, w));
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "X")), OUT_OK);
	fixture_run_ms(f, 1260);
	assert_int_equal(fixture_outcome(f, w), OUT_OK);
	fixture_free(f);
}

/* One master is without the lease, one has V, one has V1: a value that is only half written may not
 * be the reason for NOTOWNER. */
static void test_extend_notowner_is_said_of_a_decided_value(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 3; id++) {
		struct fixture *f = fixture_new(3, NULL);
		fixture_lose(f, 0, 0, MSG_SYNC); /* 1 stays without it */
		fixture_lose(f, 2, 1, MSG_TRYLOCK);
		fixture_lock_ok(f, 2, "k", "V", 30000);
		fixture_lose(f, 2, 3, MSG_ACCEPT);
		fixture_lose_reply(f, 0, 0, MSG_ACCEPT);
		uint64_t update = fixture_update(f, 2, "k", "V", "V1");
		fixture_run_ms(f, 2100);
		assert_int_equal(fixture_outcome(f, update), OUT_UNKNOWN);
		fixture_let_go(f);
		fixture_lose(f, 0, 0, MSG_SYNC);
		uint64_t extend = fixture_extend(f, id, "k", "V", 30000);
		assert_int_equal(fixture_outcome(f, extend), OUT_NOTOWNER);
		for (unsigned k = 2; k <= 3; k++) {
			uint64_t tag = fixture_read(f, k, "k", false);
			assert_string_equal(fixture_result(f, tag)->value, "V1");
		}
		assert_int_equal(
			fixture_outcome(f, fixture_extend(f, id, "k", "V1", 30000)), OUT_OK);
		fixture_free(f);
	}
}

/* Granted, and the coordinator died before its CONFIRM: on a majority, but only promises. */
static void test_idempotent_adopts_an_unconfirmed_majority(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose(f, 1, 0, MSG_CONFIRM);
	uint64_t x = fixture_lock(f, 1, "k", "X", 20000);
	assert_int_equal(fixture_outcome(f, x), OUT_OK);
	fixture_crash(f, 1);
	uint64_t before = f->messages;
	uint64_t y = fixture_lock_idempotent(f, 2, "k", "X", 20000, 0);
	assert_int_equal(fixture_outcome(f, y), OUT_OK);
	assert_int_equal(fixture_result(f, y)->r.token, fixture_result(f, x)->r.token);
	assert_in_range(f->messages - before, 1, 20);
	fixture_free(f);
}

/* `req` 0 means that no reply is wanted: no round of any operation may have it. */
static void test_round_number_wraps_without_losing_replies(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "a", "X", 20000);
	op_at(f->node[1].engine, 0)->round = ROUND_MASK;
	uint64_t tag = fixture_lock(f, 1, "k", "X", 20000);
	assert_non_null(fixture_result(f, tag));
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

/* Node 1 missed that the lease was extended. */
static struct fixture *extended_at_two_and_three(unsigned coordinator)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, coordinator, "k", "a", 3000);
	fixture_lose(f, 2, 1, MSG_EXTEND);
	return f;
}

/* The new value is written on 1 and 3, and 2 still has the old one: a RELEASE of the old value can
 * take that copy away, so 1 must not let go before the time that the extension promised (simulator,
 * seed 5143). */
static void test_update_writers_last_as_long_as_was_promised(void **state)
{
	(void)state;
	struct fixture *f = extended_at_two_and_three(1);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "a", 30000)), OUT_OK);
	fixture_lose(f, 3, 2, 0);
	uint64_t tag = fixture_update(f, 3, "k", "a", "b");
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_true(fixture_result(f, tag)->r.valid_ms > 29000);
	f->n_rules = 0;
	fixture_run_ms(f, 4000);
	fixture_lose(f, 2, 3, 0);
	tag = fixture_release(f, 2, "k", "a");
	fixture_run_ms(f, 2001);
	assert_int_not_equal(fixture_outcome(f, tag), OUT_OK);
	f->n_rules = 0;
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "k", "x", 1000)), OUT_HELD);
	assert_int_equal(read_value(f, 3, "b"), OUT_OK);
	fixture_free(f);
}

/* The same, when the extension comes between the promises and the write. */
static void test_update_sees_an_extension_after_its_promises(void **state)
{
	(void)state;
	struct fixture *f = extended_at_two_and_three(3);
	fixture_lose(f, 1, 2, 0);
	fixture_delay_reply(f, 3, 1, MSG_PREPARE);
	uint64_t tag = fixture_update(f, 1, "k", "a", "b");
	assert_null(fixture_result(f, tag));
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "a", 30000)), OUT_OK);
	fixture_let_go(f);
	fixture_lose(f, 1, 2, 0);
	fixture_run_ms(f, 500);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_true(fixture_result(f, tag)->r.valid_ms > 29000);
	fixture_free(f);
}

static struct ballot uid_of_node_three(struct fixture *f)
{
	const struct fixture_result *r = fixture_result(f, fixture_read(f, 1, "k", false));
	return (struct ballot){r->r.token, 0x1003};
}

static bool count_accepts(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)from;
	(void)to;
	*(uint64_t *)f->lose_arg += m->type == MSG_ACCEPT;
	return false;
}

/* The extension comes between the promises and a write that arrives late where it was extended:
 * what the ACCEPT carries counts from the promise. 1 wrote early and lets go at 3000, the extension
 * by 2 and 3 is good until 3500 (tests/model, m_e_late). */
static void test_update_is_late_where_it_was_extended(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t begin_ns = f->now_ns;
	fixture_lock_ok(f, 2, "k", "a", 3000);
	fixture_run_ms(f, 500);
	fixture_lose(f, 1, 2, 0); /* the update is between 1 and 3 */
	fixture_delay(f, 1, 3, MSG_ACCEPT);
	uint64_t update = fixture_update(f, 1, "k", "a", "b");
	fixture_run_ms(f, 3);
	assert_null(fixture_result(f, update));
	fixture_lose(f, 2, 1, 0);
	uint64_t extend = fixture_extend(f, 2, "k", "a", 3000); /* by 2 and 3 */
	assert_int_equal(fixture_outcome(f, extend), OUT_OK);
	fixture_run_ms(f, 700);
	fixture_let_go(f);
	fixture_run_ms(f, 1800);
	assert_in_range(f->now_ns - begin_ns, 3002000000, 3490000000);
	(void)fixture_release(f, 2, "k", "a");
	fixture_settle(f);
	/* Either the update came to nothing, or who was told of b holds it until 3500. */
	if (fixture_result(f, update)->r.outcome == OUT_OK)
		assert_int_not_equal(
			fixture_outcome(f, fixture_lock(f, 1, "k", "x", 1000)), OUT_OK);
	fixture_free(f);
}

/* A master that came back without knowing more than "somebody may hold this" cannot compare the
 * guard of a RELEASE (tests/model, m_e_shadowack). */
static void test_release_of_a_void_value_is_not_ok_by_a_shadow(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 2, "k", "a", 30000);
	fixture_lose(f, 1, 2, 0);
	uint64_t update = fixture_update(f, 1, "k", "a", "b"); /* by 1 and 3 */
	assert_int_equal(fixture_outcome(f, update), OUT_OK);
	f->n_rules = 0;
	fixture_delay(f, 3, 2, MSG_SYNC);
	fixture_resync(f, 3); /* has heard 1 */
	fixture_delay(f, 2, 3, MSG_RELEASE);
	uint64_t release = fixture_release(f, 2, "k", "a");
	fixture_settle(f);
	assert_null(fixture_result(f, release));
	fixture_let_go_of(f, MSG_SYNC);
	f->n_rules = 0;
	fixture_run_ms(f, 400); /* 2 has nothing any more: 3 has a shadow */
	fixture_let_go(f);
	fixture_run_ms(f, 2000);
	assert_int_not_equal(fixture_outcome(f, release), OUT_OK);
	fixture_free(f);
}

/* The write of b reached 1 and the promises for it 3; 2 has only the promise for a later one. When
 * 2 comes back, the value that 1 tells it of must not look as if 2 had written it: the later write,
 * which has not seen it, may still come (tests/model, m_cas_copy). */
static void test_read_does_not_count_a_value_that_was_told(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 3, "k", "a", 30000);
	struct ballot uid = uid_of_node_three(f);
	struct version b = {uid.n + 1000, 77, 0}, later = {uid.n + 2000, 78, 0};
	struct msg prepare = {.type = MSG_PREPARE, .req = 1, .key = bytes_str("k"), .b = b};
	struct msg accept = {.type = MSG_ACCEPT,
		.req = 1,
		.key = bytes_str("k"),
		.uid = uid,
		.b = b,
		.op_id = 1,
		.flags = MSG_HAS_VALUE,
		.value = bytes_str("b"),
		.remaining_ns = 31 * UINT64_C(1000000000)};
	fixture_msg(f, 3, 1, prepare);
	fixture_msg(f, 3, 1, accept);
	prepare.b = later;
	fixture_msg(f, 1, 3, prepare);
	fixture_resync(f, 2);
	fixture_run_ms(f, 10);
	fixture_lose(f, 0, 3, 0); /* a read by 1 and 2 */
	uint64_t read = fixture_read(f, 2, "k", true);
	fixture_run_ms(f, 2500);
	bool told = fixture_outcome(f, read) == OUT_OK &&
		    strcmp(fixture_result(f, read)->value, "b") == 0;
	f->n_rules = 0;
	accept.b = later;
	accept.op_id = 2;
	accept.value = bytes_str("c");
	fixture_msg(f, 1, 2, accept);
	fixture_msg(f, 1, 3, accept);
	read = fixture_read(f, 1, "k", true);
	fixture_run_ms(f, 100);
	assert_int_equal(fixture_outcome(f, read), OUT_OK);
	assert_false(told && strcmp(fixture_result(f, read)->value, "c") == 0);
	fixture_free(f);
}

/* Two writes of one value at one master each are no decided value, and no lock to build on
 * (tests/model, m_cas_anyversion). */
static void test_extend_counts_acknowledgements_of_one_write(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 3, "k", "a", 30000);
	struct ballot uid = uid_of_node_three(f);
	struct msg accept = {.type = MSG_ACCEPT,
		.req = 1,
		.key = bytes_str("k"),
		.uid = uid,
		.op_id = 1,
		.flags = MSG_HAS_VALUE,
		.value = bytes_str("b")};
	accept.b = (struct version){uid.n + 1000, 77, 0};
	fixture_msg(f, 3, 1, accept);
	accept.b = (struct version){uid.n + 2000, 78, 0};
	fixture_msg(f, 3, 2, accept);
	uint64_t writes = 0;
	f->lose_arg = &writes;
	f->lose = count_accepts;
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, "k", "b", 30000)), OUT_OK);
	assert_true(writes > 0); /* it was made one first */
	fixture_free(f);
}

/* A master that is linked and says nothing: what is waited for it is no round trip, or the wait
 * grows with every write until no majority is in time. */
static void test_update_beside_a_silent_master_stays_quick(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "0", 60000);
	fixture_lose(f, 1, 3, 0);
	fixture_lose(f, 2, 3, 0);
	char old[16] = "0", next[16];
	for (unsigned i = 1; i <= 200; i++) {
		(void)snprintf(next, sizeof next, "%u", i);
		uint64_t tag = fixture_update(f, 1 + i % 2, "k", old, next);
		fixture_run_ms(f, 5);
		assert_int_equal(fixture_result(f, tag)->r.outcome, OUT_OK);
		memcpy(old, next, sizeof old);
	}
	fixture_free(f);
}

/* One witness, one that has the value by hearsay, one that has gone silent: a majority all the
 * same. */
static void test_extend_makes_witnesses_beside_a_silent_master(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "a", 3000);
	fixture_lose(f, 2, 1, MSG_PREPARE);
	uint64_t update = fixture_update(f, 2, "k", "a", "b"); /* by 2 and 3 */
	fixture_run_ms(f, 50);
	assert_int_equal(fixture_outcome(f, update), OUT_OK);
	fixture_let_go(f);
	fixture_pause(f, 3, true);
	for (unsigned id = 1; id <= 2; id++) {
		uint64_t extend = fixture_extend(f, id, "k", "b", 3000);
		fixture_run_ms(f, 100);
		assert_int_equal(fixture_outcome(f, extend), OUT_OK);
	}
	fixture_free(f);
}

/* Votes that arrive after the coordinator was suspended: its window is measured on the clock that
 * counts that (protocol.md 2.1). */
static void test_lock_counts_a_suspend_against_its_window(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, 1, "k", "v", 60000);
	f->node[1].suspended_ns = UINT64_C(1100000000);
	fixture_let_go(f);
	const struct fixture_result *r = fixture_result(f, tag);
	assert_true(r == NULL || r->r.outcome != OUT_OK);
	fixture_free(f);
}

/* What was sent may land for T_msg by any clock: UNKNOWN is not said on the word of the fast one.
 */
static void test_release_unknown_waits_on_the_slow_clock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "v", 60000);
	fixture_lose(f, 1, 0, MSG_RELEASE);
	uint64_t tag = fixture_release(f, 1, "k", "v");
	f->node[1].suspended_ns = UINT64_C(1100000000);
	fixture_run_ms(f, 900);
	assert_null(fixture_result(f, tag));
	fixture_run_ms(f, 200);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	fixture_free(f);
}

/* A read that finds a write half done, and does so again after each time it has finished it: it
 * ends with its time all the same (simulator: --seed 987 --drill restarts, at the commit that
 * mended it). */
static void test_read_ends_though_its_repairs_do_not_reach_everybody(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "a", 60000);
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	fixture_lose(f, 1, 3, MSG_READ);
	assert_int_equal(fixture_outcome(f, fixture_update(f, 1, "k", "a", "b")), OUT_OK);
	uint64_t tag = fixture_read(f, 1, "k", true);
	fixture_run_ms(f, 2010);
	assert_non_null(fixture_result(f, tag));
	assert_int_equal(fixture_result(f, tag)->r.outcome, OUT_NOQUORUM);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_update_foreign_accept_ends_stickiness),
		cmocka_unit_test(test_update_two_from_one_base_have_one_winner),
		cmocka_unit_test(test_update_never_leaves_two_values_of_one_version),
		cmocka_unit_test(test_update_overwritten_is_not_applied_twice),
		cmocka_unit_test(test_update_writers_last_as_long_as_was_promised),
		cmocka_unit_test(test_update_sees_an_extension_after_its_promises),
		cmocka_unit_test(test_update_is_late_where_it_was_extended),
		cmocka_unit_test(test_release_of_a_void_value_is_not_ok_by_a_shadow),
		cmocka_unit_test(test_read_does_not_count_a_value_that_was_told),
		cmocka_unit_test(test_extend_counts_acknowledgements_of_one_write),
		cmocka_unit_test(test_update_beside_a_silent_master_stays_quick),
		cmocka_unit_test(test_extend_makes_witnesses_beside_a_silent_master),
		cmocka_unit_test(test_lock_counts_a_suspend_against_its_window),
		cmocka_unit_test(test_release_unknown_waits_on_the_slow_clock),
		cmocka_unit_test(test_read_ends_though_its_repairs_do_not_reach_everybody),
		cmocka_unit_test(test_release_unknown_leaves_an_adopted_lock_alone),
		cmocka_unit_test(test_release_ok_means_a_sealed_majority),
		cmocka_unit_test(test_release_too_late_for_a_write_is_not_ok),
		cmocka_unit_test(test_release_removes_the_copy_promised_to_a_rival),
		cmocka_unit_test(test_cancel_of_a_running_attempt_leaves_the_line),
		cmocka_unit_test(test_cancel_of_a_winning_attempt_hands_the_lock_back),
		cmocka_unit_test(test_wait_second_in_line_hears_held),
		cmocka_unit_test(test_wait_at_a_master_without_the_lease_does_not_spin),
		cmocka_unit_test(test_extend_notowner_is_said_of_a_decided_value),
		cmocka_unit_test(test_idempotent_adopts_an_unconfirmed_majority),
		cmocka_unit_test(test_round_number_wraps_without_losing_replies),
	};
	return cmocka_run_group_tests_name("engine_regressions", tests, NULL, NULL);
}
