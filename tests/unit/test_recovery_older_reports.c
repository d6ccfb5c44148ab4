/* After a change of the masters, the first release leaves values out of its reports. The danger: a
 * master of today holds the lock with an empty value, which a stranger can read and release. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "cluster_fixture.h"
#include "wire/sync.h"

enum { MASTERS = 5, LEARNER = 1, REMOVED = 5, TTL_MS = 60000, REPAIRED_MS = 5000 };

struct report {
	struct msg msg;
	uint8_t body[256];
	bool waits;
};

struct older {
	unsigned nodes; /* a bit for each */
	unsigned rewritten;
	struct report of[MASTERS + 1];
};

/* Keeps reports back, to come in the order of the ids; those of older nodes without values. */
static bool leave_values_out(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	struct older *older = f->lose_arg;
	struct report *r = &older->of[from];
	if (to != LEARNER || m->verdict != VERDICT_SYNC || (m->flags & MSG_ONE_KEY) ||
		m->value.p == r->body || fixture_stats(f, LEARNER).slots_in_sync != 0)
		return false;
	struct buf body = {.data = r->body, .cap = sizeof r->body, .max = sizeof r->body};
	struct sync_entry entry;
	for (struct bytes rest = m->value; sync_entry_decode(&rest, &entry) == 0;) {
		if ((older->nodes >> from & 1) && !(entry.flags & SYNC_WRITTEN))
			entry.value = entry.name = (struct bytes){};
		assert_int_equal(sync_entry_encode(&body, &entry), 0);
	}
	r->msg = *m;
	r->msg.key = (struct bytes){};
	r->msg.value = bytes_of(r->body, body.len);
	r->waits = true;
	older->rewritten++;
	return true;
}

/* Masters 2, 3 and 4 hold "mine". @stale: master 5 still has the lock before. */
static struct fixture *missed_by_two(bool stale)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "before", TTL_MS);
	if (stale)
		fixture_lose(f, 0, REMOVED, MSG_RELEASE);
	assert_true(fixture_is_ok(f, fixture_release(f, 2, "k", "before")));
	fixture_lose(f, 2, LEARNER, MSG_TRYLOCK);
	fixture_lose(f, 2, LEARNER, MSG_CONFIRM);
	fixture_lose(f, 2, REMOVED, MSG_TRYLOCK);
	fixture_lose(f, 2, REMOVED, MSG_CONFIRM);
	fixture_lock_ok(f, 2, "k", "mine", TTL_MS);
	return f;
}

/* Returns for how many ms the learner was without the lock. */
static unsigned learns_no_empty_value(unsigned older_nodes, bool stale)
{
	unsigned without_ms = 0;
	struct older older = {.nodes = older_nodes};
	struct fixture *f = missed_by_two(stale);
	f->lose = leave_values_out;
	f->lose_arg = &older;
	struct engine_members members = fixture_members(f, 1);
	members = fixture_next(&members, 0, REMOVED);
	fixture_config_all(f, &members);
	for (unsigned ms = 0; ms < REPAIRED_MS; ms += 10) {
		for (unsigned id = 1; id <= MASTERS; id++) {
			bool waits = older.of[id].waits;
			older.of[id].waits = false;
			if (waits)
				fixture_msg(f, id, LEARNER, older.of[id].msg);
		}
		const struct fixture_result *read =
			fixture_result(f, fixture_read(f, LEARNER, "k", false));
		if (read->r.outcome == OUT_OK)
			assert_string_equal(read->value, "mine");
		else
			without_ms += 10;
		fixture_run_ms(f, 10);
	}
	assert_true(older.rewritten > 0);
	fixture_assert_copy(f, LEARNER, "k", "mine");
	fixture_free(f);
	return without_ms;
}

enum { NO_REPAIR_MS = 500 }; /* a repair takes T_wait */
enum { ALL_OTHERS = 1 << 2 | 1 << 3 | 1 << 4 | 1 << 5 };

static void lock_without_a_value_is_repaired(void **state)
{
	(void)state;
	(void)learns_no_empty_value(ALL_OTHERS, false);
}

static void stale_copy_does_not_pass_for_the_value(void **state)
{
	(void)state;
	(void)learns_no_empty_value(ALL_OTHERS, true);
}

static void value_comes_from_the_one_master_of_today(void **state)
{
	(void)state;
	for (unsigned id = 2; id <= 4; id++) {
		unsigned older_nodes = ALL_OTHERS & ~(1U << id);
		assert_true(learns_no_empty_value(older_nodes, true) < NO_REPAIR_MS);
	}
}

/* Danger: the learner doubts a lock that it could hold, and the next crash takes that. */
static void empty_value_of_today_is_a_value(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(4, fixture_one_slot);
	struct engine_members members = fixture_members(f, 1);
	fixture_lock_missed_by(f, 2, LEARNER, "k", "", TTL_MS);
	members = fixture_next(&members, 0, 4);
	fixture_config_all(f, &members);
	fixture_run_ms(f, NO_REPAIR_MS);
	fixture_crash(f, 3);
	assert_int_equal(fixture_await(f, fixture_extend(f, 2, "k", "", TTL_MS)), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lock_without_a_value_is_repaired),
		cmocka_unit_test(empty_value_of_today_is_a_value),
		cmocka_unit_test(stale_copy_does_not_pass_for_the_value),
		cmocka_unit_test(value_comes_from_the_one_master_of_today),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
