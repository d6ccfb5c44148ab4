/* The voter by itself: requests out of nowhere, late, twice or with the wrong name (protocol.md
 * 2.5), and answers that come when their round is over. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/hash.h"
#include "cluster_fixture.h"

static struct ballot ballot_after(struct fixture *f, uint64_t more)
{
	return (struct ballot){engine_hlc(f->node[1].engine) + more, 77};
}

static void trylock(
	struct fixture *f, struct ballot uid, struct ballot prev, uint8_t flags, uint32_t lease_ms)
{
	fixture_msg(f, 2, 1,
		(struct msg){.type = MSG_TRYLOCK,
			.key = bytes_str("k"),
			.uid = uid,
			.prev = prev,
			.lease_ms = lease_ms,
			.node = 2,
			.value = bytes_str("v"),
			.flags = flags | MSG_HAS_VALUE,
			.req = 1});
}

static void send_flagged(struct fixture *f, enum msg_type type, uint8_t flags, struct ballot uid)
{
	struct msg m = {.type = (uint8_t)type, .flags = flags, .key = bytes_str("k"), .uid = uid};
	fixture_msg(f, 2, 1, m);
}

static void send_uid(struct fixture *f, enum msg_type type, struct ballot uid)
{
	send_flagged(f, type, type == MSG_CONFIRM ? MSG_FRESH : 0, uid);
}

static uint64_t held_token(struct fixture *f)
{
	uint64_t tag = fixture_read(f, 1, "k", false);
	return fixture_reply(f, tag)->outcome == OUT_OK ? fixture_reply(f, tag)->token : 0;
}

static void test_master_replaces_only_abandoned_attempts(void **state)
{
	(void)state;
	struct ballot none = {};
	for (unsigned i = 0; i < 4; i++) {
		struct fixture *f = fixture_new(3, NULL);
		struct ballot a = ballot_after(f, 10), b = ballot_after(f, 20);
		bool confirmed = i & 1;
		uint8_t flags = i & 2 ? MSG_FLAGS_ALL & ~MSG_GRANTED : 0; /* none makes a lock go */
		trylock(f, a, none, 0, 10000);
		if (confirmed)
			send_uid(f, MSG_CONFIRM, a);
		trylock(f, b, a, flags, 10000);
		if (!confirmed)
			send_uid(f, MSG_CONFIRM, b);
		assert_int_equal(held_token(f), confirmed ? a.n : b.n);
		/* Another prev than the one that is there removes nothing. */
		struct ballot c = ballot_after(f, 30);
		trylock(f, c, (struct ballot){a.n, 78}, flags, 10000);
		assert_int_equal(held_token(f), confirmed ? a.n : b.n);
		fixture_free(f);
	}
}

static void test_master_keeps_the_end_of_a_repeated_vote(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	struct ballot a = ballot_after(f, 10);
	trylock(f, a, (struct ballot){}, 0, 1000);
	fixture_run_ms(f, 900);
	trylock(f, a, (struct ballot){}, 0, 60000);
	send_uid(f, MSG_CONFIRM, a);
	assert_int_equal(held_token(f), a.n);
	fixture_run_ms(f, 102);
	assert_int_equal(held_token(f), 0);
	trylock(f, a, (struct ballot){}, 0, 60000); /* once more, after its end */
	send_uid(f, MSG_CONFIRM, a);
	assert_int_equal(held_token(f), 0);
	fixture_free(f);
}

/* A coordinator answers QUERY with CONFIRM, too, if it has forgotten that it gave the attempt up.
 * That must not take a lock away from its holder (simulator, seed 1004419). */
static void test_master_lets_go_of_a_lock_only_when_a_later_one_is_granted(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	struct ballot a = ballot_after(f, 10), b = ballot_after(f, 20);
	trylock(f, a, (struct ballot){}, 0, 60000);
	send_uid(f, MSG_CONFIRM, a);
	send_flagged(f, MSG_CONFIRM, MSG_ANSWER, b);
	assert_int_equal(held_token(f), a.n);
	send_uid(f, MSG_CONFIRM, b);
	assert_int_equal(held_token(f), 0);
	fixture_free(f);
}

/* The first release marks neither a grant nor an answer about an attempt that it has forgotten.
 * The danger: such an answer ends a valid lock, and a rolling upgrade has two holders. */
static void test_master_takes_no_confirm_of_an_older_node_for_a_grant(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	struct ballot held = ballot_after(f, 10), forgotten = ballot_after(f, 20);
	trylock(f, held, (struct ballot){}, 0, 60000);
	send_flagged(f, MSG_CONFIRM, 0, held);
	assert_int_equal(held_token(f), held.n);
	send_flagged(f, MSG_CONFIRM, 0, forgotten);
	assert_int_equal(held_token(f), held.n);
	fixture_free(f);
}

/* The master refuses a lock because of the one before, and hears late that it is granted. In
 * between @read_key is read: before the other lock is released, or after. Does it vote then? */
static bool votes_late(const char *read_key, bool after_release)
{
	struct fixture *f = fixture_new(3, NULL);
	struct ballot before = ballot_after(f, 10), refused = ballot_after(f, 20);
	struct msg read = {.type = MSG_READ, .key = bytes_str(read_key), .req = 1};
	trylock(f, before, (struct ballot){}, 0, 60000);
	trylock(f, refused, (struct ballot){}, 0, 60000);
	if (!after_release)
		fixture_msg(f, 2, 1, read);
	send_uid(f, MSG_RELEASE, before);
	if (after_release)
		fixture_msg(f, 2, 1, read);
	trylock(f, refused, (struct ballot){}, MSG_GRANTED, 60000);
	send_uid(f, MSG_CONFIRM, refused);
	bool votes = held_token(f) == refused.n;
	fixture_free(f);
	return votes;
}

/* A master of the first release tells the same number when it has released that lock. The danger: a
 * quorum reads the key as free, and then the lock is held again. */
static void test_master_keeps_refusing_what_it_told_a_reader(void **state)
{
	(void)state;
	for (unsigned after_release = 0; after_release < 2; after_release++) {
		assert_false(votes_late("k", after_release));
		assert_true(votes_late("other", after_release));
	}
}

static void test_master_obeys_names_exactly(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	struct ballot a = ballot_after(f, 10), other = {a.n, 78};
	trylock(f, a, (struct ballot){}, 0, 60000);
	send_uid(f, MSG_CONFIRM, other);
	assert_int_equal(fixture_stats(f, 1).promises, 1);
	send_uid(f, MSG_CONFIRM, a);
	send_uid(f, MSG_ABORT, a); /* confirmed: spared */
	send_uid(f, MSG_RELEASE, other);
	send_uid(f, MSG_ABORT, other);
	struct msg guarded = {.type = MSG_PREPARE, .key = bytes_str("k"), .b = {a.n + 1, a.cid, 0}};
	fixture_msg(f, 2, 1, guarded);
	guarded = (struct msg){
		.type = MSG_RELEASE, .key = bytes_str("k"), .uid = a, .b = {a.n, a.cid, 0}};
	fixture_msg(f, 2, 1, guarded);
	assert_int_equal(held_token(f), a.n);
	guarded.b.n = a.n + 1;
	fixture_msg(f, 2, 1, guarded);
	assert_int_equal(held_token(f), 0);
	send_uid(f, MSG_CONFIRM, a); /* installs nothing */
	assert_int_equal(held_token(f), 0);
	fixture_free(f);
}

static void test_master_seals_what_it_has_not_seen(void **state)
{
	(void)state;
	static const enum msg_type types[] = {MSG_RELEASE, MSG_ABORT};
	for (unsigned i = 0; i < 2; i++) {
		struct fixture *f = fixture_new(3, NULL);
		struct ballot a = ballot_after(f, 10), b = ballot_after(f, 5),
			      c = ballot_after(f, 20);
		send_uid(f, types[i], a);
		trylock(f, a, (struct ballot){}, 0, 60000);
		trylock(f, b, (struct ballot){}, 0, 60000);
		assert_int_equal(fixture_stats(f, 1).promises, 0);
		trylock(f, c, (struct ballot){}, 0, 60000);
		assert_int_equal(fixture_stats(f, 1).promises, 1);
		fixture_free(f);
	}
}

/* An ACCEPT below the promised ballot, or for another instance, writes nothing. */
static void test_master_accepts_only_what_it_promised(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	struct ballot a = ballot_after(f, 10);
	trylock(f, a, (struct ballot){}, 0, 60000);
	send_uid(f, MSG_CONFIRM, a);
	fixture_msg(f, 2, 1,
		(struct msg){.type = MSG_PREPARE, .key = bytes_str("k"), .b = {a.n + 10, 77, 0}});
	struct msg accept = {.type = MSG_ACCEPT,
		.key = bytes_str("k"),
		.uid = a,
		.b = {a.n + 9, 99, 9},
		.value = bytes_str("w"),
		.flags = MSG_HAS_VALUE,
		.op_id = 1};
	fixture_msg(f, 2, 1, accept);
	accept.b = (struct version){a.n + 10, 77, 0};
	accept.uid.cid++;
	fixture_msg(f, 2, 1, accept);
	uint64_t tag = fixture_read(f, 1, "k", false);
	assert_string_equal(fixture_result(f, tag)->value, "v");
	accept.uid.cid--;
	fixture_msg(f, 2, 1, accept);
	accept.value = bytes_str("z"); /* the same ballot a second time */
	fixture_msg(f, 2, 1, accept);
	tag = fixture_read(f, 1, "k", false);
	assert_string_equal(fixture_result(f, tag)->value, "w");
	fixture_free(f);
}

/* A question about an attempt that still runs is not answered: its end will tell. */
static void test_coordinator_is_silent_about_running_attempts(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	uint64_t tag = fixture_lock(f, 1, "k", "x", 60000);
	struct ballot uid = {engine_hlc(f->node[1].engine), f->node[1].cfg.cid};
	fixture_msg(f, 2, 1, (struct msg){.type = MSG_QUERY, .key = bytes_str("k"), .uid = uid});
	assert_int_equal(fixture_stats(f, 2).promises, 1);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	assert_int_equal(fixture_reply(f, tag)->token, uid.n);
	fixture_free(f);
}

/* The coordinator stood still for longer than T_att: answers that wait in its mailbox count no
 * more, whichever comes first, they or the timer. */
static void test_late_answers_do_not_count(void **state)
{
	(void)state;
	static const struct {
		enum op_kind kind;
		enum msg_type type;
		unsigned node;
	} rows[] = {{OP_EXTEND, MSG_EXTEND, 1}, {OP_RELEASE, MSG_RELEASE, 1},
		{OP_RELEASE, MSG_PREPARE, 2}, {OP_UPDATE, MSG_ACCEPT, 1},
		{OP_UPDATE, MSG_PREPARE, 2}, {OP_READ_QUORUM, MSG_READ, 1},
		{OP_LOCK, MSG_TRYLOCK, 1}};
	for (unsigned i = 0; i < sizeof rows / sizeof rows[0]; i++) {
		struct fixture *f = fixture_new(3, NULL);
		if (rows[i].kind != OP_LOCK)
			fixture_lock(f, 1, "k", "x", 60000);
		fixture_delay_reply(f, 0, rows[i].node, rows[i].type);
		uint64_t tag = fixture_op(f, rows[i].node,
			(struct op_request){.kind = rows[i].kind,
				.key = bytes_str("k"),
				.value = bytes_str("x"),
				.new_value = bytes_str("y"),
				.ttl_ms = 60000,
				.has_ttl = rows[i].kind == OP_EXTEND});
		assert_null(fixture_result(f, tag));
		fixture_pause(f, rows[i].node, true);
		fixture_run_ms(f, 1500);
		uint64_t first_try = engine_hlc(f->node[1].engine);
		fixture_pause(f, rows[i].node, false);
		fixture_let_go(f); /* before the timer */
		const struct fixture_result *r = fixture_result(f, tag);
		assert_true(r == NULL || r->r.outcome != OUT_OK || r->r.token > first_try);
		fixture_run_ms(f, 1000);
		assert_non_null(fixture_result(f, tag));
		fixture_free(f);
	}
}

/* A peer gone mad may spoil its own key, not the clock of this node. */
static void test_master_survives_the_end_of_the_ballot_range(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	for (uint64_t back = 0; back < 3; back++) {
		fixture_msg(f, 2, 1,
			(struct msg){
				.type = MSG_READ, .key = bytes_str("k"), .n = BALLOT_MAX - back});
		send_uid(f, MSG_RELEASE, (struct ballot){BALLOT_MAX - back, 77});
		fixture_msg(f, 2, 1,
			(struct msg){.type = MSG_PREPARE,
				.key = bytes_str("k"),
				.b = {BALLOT_MAX - back, 77, 0}});
	}
	for (unsigned i = 0; i < 5; i++) {
		fixture_lock_ok(f, 1, "q", "x", 1000);
		assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "q", "x")), OUT_OK);
	}
	fixture_free(f);
}

/* Everything arrives two times: nothing is counted, done or undone twice. */
static void test_everything_twice_changes_nothing(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(5, NULL);
	f->twice = true;
	for (unsigned id = 1; id <= 5; id++) {
		unsigned other = id % 5 + 1;
		uint64_t tag = fixture_lock(f, id, "k", "x", 10000);
		assert_int_equal(fixture_outcome(f, tag), OUT_OK);
		assert_int_equal(
			fixture_outcome(f, fixture_lock(f, other, "k", "y", 500)), OUT_HELD);
		assert_int_equal(
			fixture_outcome(f, fixture_extend(f, other, "k", "x", 500)), OUT_OK);
		assert_int_equal(
			fixture_outcome(f, fixture_update(f, other, "k", "x", "y")), OUT_OK);
		assert_int_equal(fixture_outcome(f, fixture_update(f, id, "k", "y", "z")), OUT_OK);
		uint64_t read = fixture_read(f, other, "k", true);
		assert_string_equal(fixture_result(f, read)->value, "z");
		assert_int_equal(fixture_reply(f, read)->token, fixture_reply(f, tag)->token);
		assert_int_equal(fixture_outcome(f, fixture_release(f, other, "k", "z")), OUT_OK);
		assert_int_equal(
			fixture_outcome(f, fixture_release(f, id, "k", "z")), OUT_NOTFOUND);
	}
	/* Two masters that speak twice are not three. */
	for (unsigned id = 3; id <= 5; id++)
		fixture_cut(f, 1, id, true);
	uint64_t tag = fixture_lock(f, 1, "k", "x", 10000);
	fixture_run_ms(f, 2001);
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_NOQUORUM);
	fixture_free(f);
}

/* Returns how many messages the engine takes of those that came together; @ret: what it says. */
static unsigned come_together(
	struct fixture *f, const struct msg_in *m, unsigned n, struct effects *ret)
{
	unsigned taken = 0;
	engine_step(f->node[1].engine, &f->node[1].time,
		&(struct event){
			.type = EV_MSGS, .msgs = {.from = 2, .n = n, .v = m, .ret_taken = &taken}},
		ret);
	return taken;
}

static void test_watcher_sees_a_lock_whose_messages_come_together(void **state)
{
	(void)state;
	static struct effects said;
	struct fixture *f = fixture_new(3, fixture_one_slot);
	struct msg m = {.key = bytes_str("k"), .uid = {1000, 7}, .lease_ms = 9000, .node = 2};
	struct msg_in all[3];
	const uint8_t types[] = {MSG_TRYLOCK, MSG_CONFIRM, MSG_RELEASE};
	for (unsigned i = 0; i < 3; i++) {
		m.type = types[i];
		all[i] = (struct msg_in){.msg = m, .hash = hash_bytes(m.key)};
	}
	(void)fixture_op(f, 1,
		(struct op_request){
			.kind = OP_WAITFOR, .key = m.key, .wait = true, .wait_ms = 3000});
	(void)come_together(f, all, 3, &said);
	assert_int_equal(said.n, 1);
	assert_true(said.v[0].type == FX_REPLY && said.v[0].reply.outcome == OUT_OK);
	fixture_free(f);
}

/* More than there is room for in one step: each has its answer all the same. */
static void test_messages_that_come_together_are_all_answered(void **state)
{
	(void)state;
	enum { N = 100 };
	struct fixture *f = fixture_new(3, NULL);
	static struct effects fx;
	static char keys[N][8];
	static struct msg_in m[N];
	for (unsigned i = 0; i < N; i++) {
		(void)snprintf(keys[i], sizeof keys[i], "k%u", i);
		m[i] = (struct msg_in){.hash = hash_bytes(bytes_str(keys[i])),
			.msg = {.type = MSG_TRYLOCK,
				.key = bytes_str(keys[i]),
				.uid = ballot_after(f, 10 + i),
				.lease_ms = 10000,
				.node = 2,
				.req = 1 + i}};
	}
	unsigned steps = 0;
	for (unsigned at = 0; at < N; steps++) {
		unsigned taken = come_together(f, m + at, N - at, &fx);
		assert_in_range(taken, 1, N - at);
		assert_int_equal(fx.n, taken);
		for (unsigned i = 0; i < taken; i++) {
			assert_int_equal(fx.v[i].send.msg.req, m[at + i].msg.req);
			assert_int_equal(fx.v[i].send.msg.verdict, VERDICT_ACK);
		}
		at += taken;
	}
	assert_in_range(steps, 2, N / 4);
	fixture_free(f);
}

/* There is memory for one report in a step: the next one would overwrite it before it is sent. */
static void test_reports_that_are_asked_for_together_come_one_by_one(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	static struct effects fx;
	struct msg_in m[2] = {{.msg = {.type = MSG_SYNC, .req = 1}},
		{.msg = {.type = MSG_SYNC, .slot = 1, .req = 2}}};
	assert_int_equal(come_together(f, m, 2, &fx), 1);
	assert_int_equal(fx.n, 1);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_master_replaces_only_abandoned_attempts),
		cmocka_unit_test(test_master_keeps_the_end_of_a_repeated_vote),
		cmocka_unit_test(test_master_lets_go_of_a_lock_only_when_a_later_one_is_granted),
		cmocka_unit_test(test_master_takes_no_confirm_of_an_older_node_for_a_grant),
		cmocka_unit_test(test_master_keeps_refusing_what_it_told_a_reader),
		cmocka_unit_test(test_master_obeys_names_exactly),
		cmocka_unit_test(test_master_seals_what_it_has_not_seen),
		cmocka_unit_test(test_master_accepts_only_what_it_promised),
		cmocka_unit_test(test_coordinator_is_silent_about_running_attempts),
		cmocka_unit_test(test_master_survives_the_end_of_the_ballot_range),
		cmocka_unit_test(test_everything_twice_changes_nothing),
		cmocka_unit_test(test_late_answers_do_not_count),
		cmocka_unit_test(test_watcher_sees_a_lock_whose_messages_come_together),
		cmocka_unit_test(test_messages_that_come_together_are_all_answered),
		cmocka_unit_test(test_reports_that_are_asked_for_together_come_one_by_one),
	};
	return cmocka_run_group_tests_name("engine_master", tests, NULL, NULL);
}
