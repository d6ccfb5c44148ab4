/* WAITFOR and WAITRELEASE while the masters change. Danger: the copy of a node changes in a way
 * that wakes nobody, and the client waits for an hour while READ there shows what it waits for. */
#include "copy_fixture.h"

enum { KEYS = 8, WAIT_MS = 50000 };

static const char *key_of(unsigned i)
{
	static const char *const keys[KEYS] = {"a", "b", "c", "d", "e", "f", "g", "h"};
	return keys[i];
}

static uint64_t watch_at(struct fixture *f, unsigned id, enum op_kind kind, const char *key)
{
	uint64_t tag = fixture_op(f, id,
		(struct op_request){.kind = kind, .key = bytes_str(key), .wait_ms = WAIT_MS});
	assert_null(fixture_result(f, tag));
	return tag;
}

static void lock_and_watch(struct fixture *f, unsigned id, uint64_t *ret_tags)
{
	for (unsigned i = 0; i < KEYS; i++)
		fixture_lock_ok(f, 1, key_of(i), "v", 60000);
	fixture_run_ms(f, 200);
	for (unsigned i = 0; i < KEYS; i++)
		ret_tags[i] = watch_at(f, id, OP_WAITRELEASE, key_of(i));
}

/* The others stay held. */
static void release_every_second(struct fixture *f)
{
	for (unsigned i = 0; i < KEYS; i += 2)
		assert_true(fixture_is_ok(f, fixture_release(f, 1, key_of(i), "v")));
}

static void assert_every_second_told(struct fixture *f, const uint64_t *tags)
{
	fixture_run_ms(f, 3000);
	for (unsigned i = 0; i < KEYS; i += 2) {
		assert_non_null(fixture_result(f, tags[i]));
		assert_int_equal(fixture_outcome(f, tags[i]), OUT_OK);
		assert_null(fixture_result(f, tags[i + 1]));
	}
}

static void release_at_a_master_that_has_changed_first(void **state)
{
	struct fixture *f = fixture_new_masters(4, 3, NULL);
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, 4, 0);
	uint64_t tags[KEYS];
	lock_and_watch(f, 3, tags);
	fixture_config(f, 3, &m);
	release_every_second(f);
	fixture_config(f, 1, &m);
	fixture_run_ms(f, 200);
	fixture_config(f, 2, &m);
	fixture_config(f, 4, &m);
	fixture_status(f, 4, NODE_RESYNC);
	assert_every_second_told(f, tags);
	fixture_free(f);
}

static void release_at_a_replica_that_becomes_a_master(void **state)
{
	struct fixture *f = following(three_and_one);
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, REPLICA, 0);
	uint64_t tags[KEYS];
	lock_and_watch(f, REPLICA, tags);
	for (unsigned id = 1; id <= REPLICA; id++)
		fixture_config(f, id, &m);
	fixture_run_ms(f, 500);
	release_every_second(f);
	fixture_run_ms(f, 500);
	fixture_status(f, REPLICA, NODE_RESYNC);
	assert_every_second_told(f, tags);
	fixture_free(f);
}

static void promise_that_a_report_makes_a_lock(void **state)
{
	struct fixture *f = fixture_new_masters(3, 3, NULL);
	struct engine_members m = fixture_members(f, 1);
	uint64_t tag = watch_at(f, 3, OP_WAITFOR, "a");
	fixture_lose(f, 1, 3, MSG_CONFIRM);
	fixture_lock_ok(f, 1, "a", "v", 60000);
	fixture_crash(f, 1);
	fixture_change_masters(f, &m, 0, 1);
	fixture_run_ms(f, 3000);
	assert_true(fixture_is_ok(f, fixture_read(f, 3, "a", false)));
	assert_non_null(fixture_result(f, tag));
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

/* Of those that had the lock only master 2 is left, and it cannot tell whether it is held. */
static void lock_in_doubt_is_not_released(void **state)
{
	struct fixture *f = fixture_new_masters(5, 5, NULL);
	struct engine_members m = fixture_members(f, 1);
	for (unsigned id = 4; id <= 5; id++)
		fixture_cut(f, 1, id, true);
	fixture_lock_ok(f, 1, "a", "v", 60000);
	uint64_t tag = watch_at(f, 2, OP_WAITRELEASE, "a");
	fixture_crash(f, 1);
	fixture_crash(f, 3);
	m = fixture_next(&m, 0, 1);
	fixture_config_all(f, &m);
	fixture_run_ms(f, 10000);
	assert_int_equal(fixture_stats(f, 2).shadows, 1);
	assert_null(fixture_result(f, tag));
	fixture_free(f);
}

/* Null would say that the key has stayed as it was. */
static void removed_node_sends_its_watchers_away(void **state)
{
	struct fixture *f = fixture_new_masters(3, 3, NULL);
	struct engine_members m = fixture_members(f, 1);
	fixture_lock_ok(f, 1, "a", "v", 60000);
	uint64_t tags[] = {watch_at(f, 3, OP_WAITRELEASE, "a"), watch_at(f, 3, OP_WAITFOR, "b")};
	fixture_change_masters(f, &m, 0, 3);
	fixture_run_ms(f, 10);
	for (unsigned i = 0; i < 2; i++) {
		assert_non_null(fixture_result(f, tags[i]));
		assert_int_equal(fixture_outcome(f, tags[i]), OUT_NOTREADY);
	}
	fixture_free(f);
}

static void wait_that_ends_without_a_copy_is_not_null(void **state)
{
	struct fixture *f = following(three_and_one);
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, REPLICA, 0);
	uint64_t tag = watch_at(f, REPLICA, OP_WAITFOR, "a");
	fixture_config(f, REPLICA, &m);
	fixture_run_ms(f, WAIT_MS + 10);
	assert_int_equal(fixture_outcome(f, tag), OUT_NOTREADY);
	fixture_free(f);
}

/* It hears of no EXTEND any more, and its old entry runs out before it has a replica's copy. */
static void master_that_becomes_a_replica_tells_of_no_end(void **state)
{
	struct fixture *f = fixture_new_masters(4, 4, NULL);
	struct engine_members before = fixture_members(f, 1), m = fixture_next(&before, 0, REPLICA);
	fixture_lock_ok(f, 1, "a", "v", 2000);
	uint64_t tag = watch_at(f, REPLICA, OP_WAITRELEASE, "a");
	for (unsigned id = 1; id <= REPLICA; id++) {
		m.replica = id == REPLICA;
		fixture_config(f, id, &m);
	}
	fixture_run_ms(f, 500);
	assert_true(fixture_is_ok(f, fixture_extend(f, 1, "a", "v", 60000)));
	fixture_run_ms(f, 3000);
	assert_null(fixture_result(f, tag));
	fixture_settled(f, REPLICA);
	fixture_run_ms(f, 1000);
	assert_null(fixture_result(f, tag));
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "a", "v")));
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

/* Only masters 1 and 2 had the lock, and 2 has restarted. */
static void key_in_doubt_is_not_called_unlocked(void **state)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 1, 3, "a", "v", 60000);
	fixture_resync(f, 2);
	fixture_run_ms(f, 5000);
	assert_int_equal(fixture_stats(f, 2).shadows, 1);
	uint64_t tag = fixture_op(f, 2,
		(struct op_request){
			.kind = OP_WAITRELEASE, .key = bytes_str("a"), .wait_ms = WAIT_MS});
	assert_int_equal(fixture_outcome(f, tag), OUT_NOTREADY);
	fixture_free(f);
}

/* The watcher's master acts by the change first. It doubts the next lock, and then repairs it. */
static void lock_that_changes_hands_in_a_change_is_released(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_one_slot);
	struct engine_members before = fixture_members(f, 1), after = fixture_next(&before, 4, 0);
	fixture_lock_ok(f, 1, "k", "holder", 30000);
	uint64_t watcher = watch_at(f, 3, OP_WAITRELEASE, "k");
	fixture_config(f, 3, &after);
	fixture_run_ms(f, 2);
	assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "holder")), OUT_OK);
	assert_int_equal(fixture_await(f, fixture_lock(f, 2, "k", "next", 30000)), OUT_OK);
	fixture_config(f, 1, &after);
	fixture_config(f, 2, &after);
	fixture_config(f, 4, &after);
	fixture_status(f, 4, NODE_RESYNC);
	assert_int_equal(fixture_await(f, watcher), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(release_at_a_master_that_has_changed_first),
		cmocka_unit_test(release_at_a_replica_that_becomes_a_master),
		cmocka_unit_test(promise_that_a_report_makes_a_lock),
		cmocka_unit_test(lock_in_doubt_is_not_released),
		cmocka_unit_test(removed_node_sends_its_watchers_away),
		cmocka_unit_test(wait_that_ends_without_a_copy_is_not_null),
		cmocka_unit_test(master_that_becomes_a_replica_tells_of_no_end),
		cmocka_unit_test(key_in_doubt_is_not_called_unlocked),
		cmocka_unit_test(lock_that_changes_hands_in_a_change_is_released),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
