/* Several coordinators find one write half done, and their masters are far apart. Danger: each
 * overtakes the write of another, no two masters have the same version any more, and the holder
 * cannot extend its lock (protocol.md 2.6, Extend). */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, WAY_MS = 40, TTL_MS = 60000 };

/* Each master has another version of the value "held". */
static void scatter_versions(struct fixture *f)
{
	fixture_lock_ok(f, 1, "k", "held", TTL_MS);
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "held", "held")), OUT_OK);
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	fixture_lose(f, 1, 0, MSG_PREPARE);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "held", "held")), OUT_UNKNOWN);
	fixture_let_go(f);
}

static bool count_prepares(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	*(unsigned *)f->lose_arg += m->type == MSG_PREPARE;
	return false;
}

static void stranger_finishes_no_write(void **state)
{
	unsigned prepares = 0;
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	scatter_versions(f);
	f->lose = count_prepares;
	f->lose_arg = &prepares;
	uint64_t tag = fixture_lock_idempotent(f, 2, "k", "stranger", TTL_MS, 0);
	assert_int_equal(fixture_await(f, tag), OUT_HELD);
	assert_int_equal(prepares, 0);
	fixture_free(f);
}

/* Clients share the lock, and each extends it again as soon as it has an answer. */
static void extensions_take_turns(void **state)
{
	enum { CLIENTS = 2 * MASTERS };
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	scatter_versions(f);
	fixture_move_apart(f, WAY_MS);
	uint64_t tags[CLIENTS] = {};
	for (unsigned ms = 0; ms < 4000; ms++) {
		for (unsigned i = 0; i < CLIENTS && i * WAY_MS / 4 <= ms; i++) {
			if (tags[i] != 0 && fixture_result(f, tags[i]) == NULL)
				continue;
			assert_true(tags[i] == 0 || fixture_is_ok(f, tags[i]));
			tags[i] = fixture_extend(f, 1 + i % MASTERS, "k", "held", TTL_MS);
		}
		fixture_run_ms(f, 1);
	}
	fixture_free(f);
}

/* A stranger keeps releasing, at a node that has no copy and so makes no trial. */
static void holder_that_writes_gives_way_to_no_stranger(void **state)
{
	enum { OUTSIDER = MASTERS + 1 };
	struct fixture *f = fixture_new_masters(OUTSIDER, MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "held", TTL_MS);
	fixture_move_apart(f, WAY_MS);
	uint64_t write = 0, release = 0;
	for (unsigned ms = 0; ms < 20000; ms++) {
		if (release == 0 || fixture_result(f, release) != NULL)
			release = fixture_release(f, OUTSIDER, "k", "stranger");
		if (write == 0 || fixture_result(f, write) != NULL) {
			assert_true(write == 0 || fixture_is_ok(f, write));
			write = fixture_update(f, MASTERS, "k", "held", "held");
		}
		fixture_run_ms(f, 1);
	}
	fixture_free(f);
}

/* Master 2 has missed a write. The answer of master 3, which has not, comes 60 ms after its own. */
static void far_answer_is_awaited_before_a_write(void **state)
{
	unsigned prepares = 0;
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "held", TTL_MS);
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "held", "held")), OUT_OK);
	fixture_let_go(f);
	fixture_move_apart(f, WAY_MS);
	f->way_ms[3][1] += 60;
	f->lose = count_prepares;
	f->lose_arg = &prepares;
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "held", TTL_MS)), OUT_OK);
	assert_int_equal(fixture_await(f, fixture_read(f, 1, "k", true)), OUT_OK);
	assert_int_equal(prepares, 0);
	fixture_free(f);
}

/* Danger: the same wait for a master that is silent leaves a short lease no time for the write. */
static void short_lease_waits_for_no_silent_master(void **state)
{
	enum { SHORT_MS = 240 };
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_move_apart(f, WAY_MS);
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "held", SHORT_MS)), OUT_OK);
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "held", "held")), OUT_OK);
	fixture_let_go(f);
	fixture_cut(f, 1, 3, true);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "held", SHORT_MS)), OUT_OK);
	fixture_free(f);
}

/* The same where the write has changed the value, and its coordinator has lost its power. */
static void new_value_waits_for_no_silent_master(void **state)
{
	enum { SHORT_MS = 900 };
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 3, "k", "held", SHORT_MS);
	fixture_lose(f, 3, 2, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "held", "new")), OUT_OK);
	fixture_pause(f, 3, true);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "new", SHORT_MS)), OUT_OK);
	fixture_free(f);
}

/* No version can have a majority any more, whatever the silent one of five has. */
static void scattered_versions_wait_for_no_silent_master(void **state)
{
	enum { SHORT_MS = 900 };
	struct fixture *f = fixture_new(5, fixture_one_slot);
	fixture_lock_ok(f, 5, "k", "held", SHORT_MS);
	fixture_lose(f, 5, 1, MSG_ACCEPT);
	fixture_lose(f, 5, 2, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 5, "k", "held", "new")), OUT_OK);
	fixture_lose(f, 5, 3, MSG_ACCEPT);
	(void)fixture_update(f, 5, "k", "new", "new");
	fixture_pause(f, 5, true);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "new", SHORT_MS)), OUT_OK);
	fixture_free(f);
}

/* A rival has prepared, and never writes. Danger: after four round trips no RELEASE can land in
 * time, and the holder hears BUSY. */
static void release_gives_way_only_while_it_has_time(void **state)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "held", TTL_MS);
	fixture_move_apart(f, 75);
	fixture_promise_to_rival(f, 1, "k");
	fixture_promise_to_rival(f, 3, "k");
	fixture_run_ms(f, 10);
	assert_int_equal(fixture_await(f, fixture_release(f, 2, "k", "held")), OUT_OK);
	fixture_free(f);
}

/* The lock's node has died, so each release needs the promises of all others. */
static bool is_released_at_three_nodes(unsigned way_ms, unsigned apart_ms)
{
	const struct op_request release = {.kind = OP_RELEASE,
		.key = bytes_str("k"),
		.value = bytes_str("held"),
		.idempotent = true};
	struct fixture *f = fixture_new(4, fixture_one_slot);
	fixture_lock_ok(f, 4, "k", "held", TTL_MS);
	fixture_move_apart(f, way_ms);
	fixture_crash(f, 4);
	uint64_t tags[3];
	for (unsigned i = 0; i < 3; i++) {
		tags[i] = fixture_op(f, 3 - i, release);
		fixture_run_ms(f, apart_ms);
	}
	bool released = false;
	for (unsigned i = 0; i < 3; i++)
		released |= fixture_await(f, tags[i]) == OUT_OK;
	fixture_free(f);
	return released;
}

/* Danger: none has time to give way, they outbid each other, and the lock stays. Some fail all the
 * same (protocol.md 4). */
static void far_releases_at_several_nodes_take_turns(void **state)
{
	unsigned released = 0;
	for (unsigned way_ms = 55; way_ms <= 70; way_ms += 5)
		for (unsigned apart_ms = 0; apart_ms <= 30; apart_ms += 5)
			released += is_released_at_three_nodes(way_ms, apart_ms);
	assert_true(released >= 12); /* of 28 */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stranger_finishes_no_write),
		cmocka_unit_test(extensions_take_turns),
		cmocka_unit_test(short_lease_waits_for_no_silent_master),
		cmocka_unit_test(new_value_waits_for_no_silent_master),
		cmocka_unit_test(scattered_versions_wait_for_no_silent_master),
		cmocka_unit_test(far_answer_is_awaited_before_a_write),
		cmocka_unit_test(holder_that_writes_gives_way_to_no_stranger),
		cmocka_unit_test(release_gives_way_only_while_it_has_time),
		cmocka_unit_test(far_releases_at_several_nodes_take_turns),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
