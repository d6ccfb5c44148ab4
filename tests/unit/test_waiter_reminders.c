/* The queue owner has lost a ticket, or keeps a lock that is over, and no waiter can know. Danger:
 * the key is free, and its waiter sleeps for 10 s. And the other way: waiters swamp the masters. */
#include "waiter_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, OWNER = 1, FAR = 4, NODES = 4, TTL_MS = 30000, WAIT_MS = 60000 };
enum { REMINDED_MS = 1200 };

static void lock(struct fixture *f, unsigned id, uint32_t ttl_ms)
{
	uint64_t tag = fixture_lock(f, id, key_of_node_1(), "holder", ttl_ms);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
}

static uint64_t wait_at(struct fixture *f, unsigned id, const char *value)
{
	uint64_t tag = fixture_lock_wait(f, id, key_of_node_1(), value, TTL_MS, WAIT_MS);
	fixture_run_ms(f, 100);
	return tag;
}

static void release(struct fixture *f, unsigned id)
{
	uint64_t tag = fixture_release(f, id, key_of_node_1(), "holder");
	assert_int_equal(fixture_await(f, tag), OUT_OK);
}

static void assert_served(struct fixture *f, uint64_t waiter)
{
	fixture_run_ms(f, REMINDED_MS);
	assert_true(fixture_is_ok(f, waiter));
	fixture_free(f);
}

static void tell_owner_of_link(struct fixture *f, uint8_t node, bool up)
{
	static struct effects effects;
	engine_step(f->node[OWNER].engine, &f->node[OWNER].time,
		&(struct event){.type = EV_LINK, .link = {node, up}}, &effects);
}

/* At node 2 the new connection replaces the old one, and its engine hears nothing of that. */
static void ticket_outlasts_a_break_that_only_the_owner_notices(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(MASTERS, NULL);
	lock(f, 3, TTL_MS);
	uint64_t waiter = wait_at(f, 2, "waiter");
	tell_owner_of_link(f, 2, false);
	fixture_run_ms(f, 50);
	tell_owner_of_link(f, 2, true);
	release(f, 3);
	assert_served(f, waiter);
}

/* No fault: the lease has ended at the other masters when the EXTEND gets there. */
static void extension_of_the_owner_alone_keeps_no_waiter(void **state)
{
	(void)state;
	enum { SHORT_MS = 1500, WAY_MS = 5 };
	for (unsigned at = OWNER; at <= FAR; at += FAR - OWNER) {
		struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
		f->way_ms[2][OWNER] = f->way_ms[OWNER][2] = f->way_ms[OWNER][3] = WAY_MS;
		lock(f, 2, SHORT_MS);
		fixture_run_ms(f, 50);
		uint64_t waiter = wait_at(f, at, "waiter");
		fixture_run_ms(f, SHORT_MS - 150 + WAY_MS - 2);
		uint64_t extend = fixture_extend(f, OWNER, key_of_node_1(), "holder", TTL_MS);
		assert_int_equal(fixture_await(f, extend), OUT_NOTFOUND);
		assert_int_equal(fixture_stats(f, OWNER).leases, 1);
		assert_served(f, waiter);
	}
}

/* The node that releases dies before its RELEASE is at the queue owner. */
static void release_that_the_owner_has_missed_keeps_the_order(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(NODES + 1, MASTERS, NULL);
	lock(f, NODES + 1, TTL_MS);
	uint64_t first = wait_at(f, FAR, "first");
	(void)wait_at(f, OWNER, "second");
	fixture_lose(f, NODES + 1, OWNER, MSG_RELEASE);
	release(f, NODES + 1);
	fixture_crash(f, NODES + 1);
	assert_served(f, first);
}

static bool count_types(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	((unsigned *)f->lose_arg)[m->type]++;
	return false;
}

static void many_waiters_remind_more_seldom(void **state)
{
	(void)state;
	enum { KEYS = 900, SECONDS = 8 };
	unsigned sent[MSG_TYPE_MAX + 1] = {};
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	for (unsigned i = 0; i < KEYS; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "k%u", i);
		fixture_lock_ok(f, OWNER, key, "holder", TTL_MS);
		(void)fixture_lock_wait(f, FAR, key, "waiter", TTL_MS, WAIT_MS);
	}
	fixture_run_ms(f, 2000);
	f->lose = count_types;
	f->lose_arg = sent;
	fixture_run_ms(f, SECONDS * UINT64_C(1000));
	assert_in_range(sent[MSG_STAND], KEYS, KEYS * SECONDS * 2 / 3);
	fixture_free(f);
}

/* Danger: a reminder starts an attempt, which is refused just when the lock is released. */
static void reminder_lets_nobody_overtake(void **state)
{
	(void)state;
	enum { WAY_MS = 30 };
	const char *key = key_of_node_1();
	for (unsigned release_ms = 500; release_ms < 900; release_ms += 20) {
		struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
		fixture_move_apart(f, WAY_MS);
		lock(f, 3, TTL_MS);
		uint64_t first = fixture_lock_idempotent(f, OWNER, key, "first", TTL_MS, WAIT_MS);
		fixture_run_ms(f, 400);
		(void)fixture_lock_idempotent(f, 2, key, "second", TTL_MS, WAIT_MS);
		fixture_run_ms(f, release_ms);
		release(f, 3);
		assert_served(f, first);
	}
}

static bool keep_stand(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	if (m->type == MSG_STAND)
		((struct msg *)f->lose_arg)->req = m->req;
	return m->type == MSG_STAND;
}

/* The queue owner has no room for the first STAND, and has for its repetition. Danger: the waiter
 * believes in a ticket at no node. */
static void ticket_after_a_refusal_does_not_count(void **state)
{
	(void)state;
	struct msg answer = {.type = MSG_REPLY, .req_type = MSG_STAND};
	struct fixture *f = fixture_new_masters(NODES, MASTERS, NULL);
	lock(f, OWNER, TTL_MS);
	f->lose = keep_stand;
	f->lose_arg = &answer;
	uint64_t waiter = wait_at(f, FAR, "waiter");
	f->lose = NULL;
	answer.verdict = VERDICT_RESYNC;
	fixture_msg(f, OWNER, FAR, answer);
	answer.verdict = VERDICT_ACK;
	fixture_msg(f, OWNER, FAR, answer);
	release(f, OWNER);
	fixture_run_ms(f, 100);
	assert_served(f, waiter);
}

/* Node 5 has no link to the queue owner, so master 3 keeps its ticket. Danger: each of the two
 * takes over the other's end, which is later by the way of the answer. */
static void reminders_make_no_lease_longer(void **state)
{
	(void)state;
	enum { WAY_MS = 100 };
	struct fixture *f = fixture_new_masters(NODES + 1, MASTERS, NULL);
	fixture_move_apart(f, WAY_MS);
	f->way_ms[OWNER][3] = f->way_ms[3][OWNER] = WAY_MS - 5;
	fixture_cut(f, NODES + 1, OWNER, true);
	fixture_link(f, NODES + 1, OWNER, false);
	lock(f, 2, TTL_MS);
	uint64_t first = wait_at(f, FAR, "first");
	fixture_run_ms(f, 400);
	uint64_t second = wait_at(f, NODES + 1, "second");
	fixture_run_ms(f, TTL_MS + REMINDED_MS);
	assert_true(fixture_is_ok(f, first) || fixture_is_ok(f, second));
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ticket_outlasts_a_break_that_only_the_owner_notices),
		cmocka_unit_test(extension_of_the_owner_alone_keeps_no_waiter),
		cmocka_unit_test(release_that_the_owner_has_missed_keeps_the_order),
		cmocka_unit_test(many_waiters_remind_more_seldom),
		cmocka_unit_test(reminder_lets_nobody_overtake),
		cmocka_unit_test(ticket_after_a_refusal_does_not_count),
		cmocka_unit_test(reminders_make_no_lease_longer),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
