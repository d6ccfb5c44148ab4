/* An attempt is given up by its coordinator and adopted by its client elsewhere. Master 1 has only
 * the promise, and notes the ABORT while it learns the slot (protocol.md 2.8, LEASE_SEALED).
 * Danger: the promise becomes a lock under that note, the holders' reports count as "free", and the
 * key gets a second holder. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { OUTSIDER = 4 };

enum phase { ATTEMPT, ADOPTION, NO_REPORTS, TWO_HEARS_ONE, ONE_HEARS_TWO, ONE_HEARS_THREE, WHOLE };

struct story {
	enum phase phase;
	bool abort_arrives; /* at master 1 */
};

static bool is_lost(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	const struct story *s = f->lose_arg;
	if (m->type == MSG_ABORT && from == OUTSIDER)
		return !(s->abort_arrives && to == 1);
	if (m->type == MSG_REPLY && to == OUTSIDER)
		return s->phase < WHOLE;
	if (m->type == MSG_TRYLOCK && from == OUTSIDER)
		return s->phase > ATTEMPT;
	if (m->type == MSG_EXTEND && from == 2 && to == 1)
		return s->phase <= ADOPTION;
	if (m->type != MSG_SYNC || s->phase < NO_REPORTS)
		return false;
	if (from == 2)
		return to == 3 || (to == 1 && s->phase < TWO_HEARS_ONE);
	return from == 1 && s->phase < (to == 2 ? ONE_HEARS_TWO : ONE_HEARS_THREE);
}

static void go_on(struct fixture *f, struct story *s, enum phase phase, unsigned ms)
{
	s->phase = phase;
	fixture_run_ms(f, ms);
}

/* Masters 2 and 3 hold the lock for a minute. Then 3 is removed. Returns the instance. */
static struct ballot adopt_and_note_abort(struct fixture *f, struct story *s)
{
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, 0, 3);
	struct op_request lock = {.kind = OP_LOCK,
		.key = bytes_str("a"),
		.value = bytes_str("x"),
		.ttl_ms = 60000,
		.has_ttl = true,
		.idempotent = true,
		.keeps_ballot = true};
	f->lose = is_lost;
	f->lose_arg = s;
	(void)fixture_op(f, OUTSIDER, lock);
	s->phase = ADOPTION;
	uint64_t tag = fixture_op(f, 2, lock);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_run_ms(f, 2500);
	s->phase = NO_REPORTS;
	fixture_config_all(f, &m);
	fixture_run_ms(f, 2100);
	/* It comes when master 1 has stopped waiting for the coordinator. */
	struct ballot uid = {fixture_reply(f, tag)->token, f->node[OUTSIDER].cfg.cid};
	s->abort_arrives = true;
	fixture_msg(
		f, OUTSIDER, 1, (struct msg){.type = MSG_ABORT, .key = bytes_str("a"), .uid = uid});
	s->abort_arrives = false;
	return uid;
}

static void assert_no_second_holder(struct fixture *f, struct story *s)
{
	go_on(f, s, TWO_HEARS_ONE, 2600);
	go_on(f, s, ONE_HEARS_TWO, 130);
	go_on(f, s, ONE_HEARS_THREE, 200);
	go_on(f, s, WHOLE, 3000);
	assert_int_equal(fixture_lock_at_last(f, 1, "a", "y", 10000), OUT_HELD);
	fixture_free(f);
}

static void doubt_of_another_master_cancels_the_note(void **state)
{
	struct story s = {};
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	(void)adopt_and_note_abort(f, &s);
	assert_no_second_holder(f, &s);
}

/* A coordinator that has forgotten the attempt answers a QUERY so. */
static void confirm_cancels_the_note(void **state)
{
	struct story s = {};
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	struct ballot uid = adopt_and_note_abort(f, &s);
	fixture_msg(f, OUTSIDER, 1,
		(struct msg){.type = MSG_CONFIRM,
			.flags = MSG_ANSWER,
			.key = bytes_str("a"),
			.uid = uid});
	assert_no_second_holder(f, &s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(doubt_of_another_master_cancels_the_note),
		cmocka_unit_test(confirm_cancels_the_note),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
