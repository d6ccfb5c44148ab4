/* A queue owner gives two answers to a repeated STAND: a ticket and a refusal. It refuses while it
 * has no room, and in the first release while it does not vote. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, FAR = 4, TTL_MS = 60000, OWN_TRY_MS = 1300 };

/* The waiter's STAND, which the test answers in place of the queue owner. */
static struct {
	uint8_t waiter, owner;
	uint64_t req;
} stand;

static bool keep_stand(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f;
	if (m->type == MSG_STAND && m->req != 0) {
		stand.waiter = from;
		stand.owner = to;
		stand.req = m->req;
	}
	return m->type == MSG_STAND;
}

static void answer(struct fixture *f, uint8_t verdict)
{
	fixture_msg(f, stand.owner, stand.waiter,
		(struct msg){.type = MSG_REPLY,
			.req_type = MSG_STAND,
			.req = stand.req,
			.verdict = verdict});
}

/* Returns the tag of a waiter that has heard of its ticket, and then of a refusal. */
static uint64_t refused_waiter(struct fixture *f, uint64_t wait_ms)
{
	fixture_run_ms(f, 10); /* new links make each waiter look for its queue owner */
	f->lose = keep_stand;
	fixture_lock_ok(f, 1, "k", "holder", TTL_MS);
	uint64_t tag = fixture_lock_wait(f, FAR, "k", "waiter", TTL_MS, wait_ms);
	answer(f, VERDICT_ACK);
	answer(f, VERDICT_RESYNC);
	return tag;
}

/* The danger: the client hears nothing for 10 s, however short its wait. */
static void wait_ends_in_time_after_a_ticket_and_a_refusal(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(FAR, MASTERS, NULL);
	uint64_t tag = refused_waiter(f, 300);
	fixture_run_ms(f, 310);
	assert_int_equal(fixture_reply(f, tag)->outcome, OUT_HELD);
	fixture_free(f);
}

/* The danger: no queue owner wakes the waiter, and the key is free for 10 s. */
static void refused_waiter_tries_by_itself(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(FAR, MASTERS, NULL);
	uint64_t tag = refused_waiter(f, 60000);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "holder")));
	fixture_run_ms(f, OWN_TRY_MS);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

/* The waiter has seen the lock end, and asks the queue owner with READ. The danger: that answer
 * puts its try off again. */
static void answer_to_a_read_does_not_undo_the_refusal(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(MASTERS, NULL);
	fixture_run_ms(f, 10);
	f->lose = keep_stand;
	fixture_lock_ok(f, 2, "k", "holder", TTL_MS);
	uint64_t tag = fixture_lock_wait(f, 1, "k", "waiter", TTL_MS, 60000);
	assert_int_equal(stand.waiter, 1);
	answer(f, VERDICT_ACK);
	fixture_delay_reply(f, 0, 1, MSG_READ);
	assert_true(fixture_is_ok(f, fixture_release(f, 2, "k", "holder")));
	fixture_run_ms(f, 110);
	answer(f, VERDICT_RESYNC);
	fixture_let_go(f);
	fixture_run_ms(f, OWN_TRY_MS);
	assert_true(fixture_is_ok(f, tag));
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(wait_ends_in_time_after_a_ticket_and_a_refusal),
		cmocka_unit_test(refused_waiter_tries_by_itself),
		cmocka_unit_test(answer_to_a_read_does_not_undo_the_refusal),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
