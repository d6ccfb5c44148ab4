/* Nothing fails. The holder counts up, and one client reads by quorum without a pause. Danger: the
 * reader finishes each write that is still on its way, and so overtakes it at some master. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

enum { MASTERS = 5, WRITES = 400, LEASE_MS = 60000, PROMPT_MS = 300 };

struct site {
	unsigned way_ms[MASTERS][MASTERS];
	unsigned writer, reader;
};

/* Let a millisecond pass. Returns the tag of the read that runs then, or 0. */
static uint64_t keep_reading(struct fixture *f, unsigned reader, uint64_t tag)
{
	tag = tag != 0 ? tag : fixture_read(f, reader, "k", true);
	fixture_run_ms(f, 1);
	if (fixture_result(f, tag) == NULL)
		return tag;
	assert_true(fixture_is_ok(f, tag));
	return 0;
}

static struct fixture *count_up(const struct site *s)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	for (unsigned a = 0; a < MASTERS; a++)
		for (unsigned b = 0; b < a; b++)
			f->way_ms[a + 1][b + 1] = f->way_ms[b + 1][a + 1] = s->way_ms[a][b];
	assert_int_equal(fixture_await(f, fixture_lock(f, s->writer, "k", "0", LEASE_MS)), OUT_OK);
	uint64_t read = 0;
	for (unsigned n = 0; n < WRITES; n++) {
		char value[16], next[16];
		(void)snprintf(value, sizeof value, "%u", n);
		(void)snprintf(next, sizeof next, "%u", n + 1);
		uint64_t write = fixture_update(f, s->writer, "k", value, next);
		unsigned ms = 0;
		do
			read = keep_reading(f, s->reader, read);
		while (++ms < PROMPT_MS && fixture_result(f, write) == NULL);
		assert_true(fixture_is_ok(f, write));
	}
	return f;
}

/* The writer needs master 2, which the reader reaches sooner. */
static void holder_gets_its_writes_through(void **state)
{
	const struct site s = {
		{{0}, {6}, {2, 0}, {22, 2, 29}, {1, 2, 0, 0}}, .writer = 4, .reader = 3};
	fixture_free(count_up(&s));
}

/* Master 4 would get the reader's next PREPARE before each write. */
static void far_copy_keeps_up(void **state)
{
	const struct site s = {
		{{0}, {0}, {0, 1}, {21, 30, 10}, {17, 0, 27, 12}}, .writer = 2, .reader = 1};
	struct fixture *f = count_up(&s);
	const char *shown = fixture_result(f, fixture_read(f, 4, "k", false))->value;
	assert_in_range(strtoul(shown, NULL, 10), WRITES / 2, WRITES);
	fixture_free(f);
}

/* The other danger: the reader seals while it waits, and the lock stays on a bare majority. */
static void reader_keeps_no_vote_from_a_young_lock(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_move_apart(f, 1);
	f->way_ms[1][3] = 40;
	assert_int_equal(fixture_await(f, fixture_lock(f, 1, "k", "old", LEASE_MS)), OUT_OK);
	fixture_delay(f, 1, 2, MSG_ACCEPT);
	(void)fixture_update(f, 1, "k", "old", "new");
	assert_int_equal(fixture_await(f, fixture_read(f, 2, "k", true)), OUT_OK);
	fixture_run_ms(f, 40);
	fixture_assert_copy(f, 3, "k", "new");
	fixture_free(f);
}

/* Master 3 would decide. Danger: the reader drops its answers, and then outbids the holder. */
static void waiting_reader_hears_a_far_master(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "old", LEASE_MS);
	fixture_move_apart(f, 1);
	f->way_ms[3][2] = 15;
	fixture_delay(f, 1, 2, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 1, "k", "old", "new")), OUT_OK);
	uint64_t tag = fixture_read(f, 2, "k", true);
	fixture_run_ms(f, 45);
	assert_true(fixture_is_ok(f, tag));
	fixture_assert_copy(f, 2, "k", "old");
	fixture_free(f);
}

/* Master 3 is away, and the ACCEPT to master 2 is held up. */
static struct fixture *half_written(unsigned way_ms, uint64_t *ret_write)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "old", LEASE_MS);
	fixture_crash(f, 3);
	f->way_ms[1][2] = f->way_ms[2][1] = way_ms;
	fixture_delay(f, 1, 2, MSG_ACCEPT);
	*ret_write = fixture_update(f, 1, "k", "old", "new");
	return f;
}

static void far_reader_leaves_the_holder_its_ballot(void **state)
{
	uint64_t write;
	struct fixture *f = half_written(75, &write);
	uint64_t read = fixture_read(f, 2, "k", true);
	fixture_run_ms(f, 200);
	fixture_let_go(f);
	fixture_run_ms(f, 160);
	assert_true(fixture_is_ok(f, write));
	assert_int_equal(fixture_await(f, read), OUT_OK);
	fixture_free(f);
}

static void far_reader_finishes_a_lost_write_in_time(void **state)
{
	for (unsigned way_ms = 20; way_ms <= 220; way_ms += 20) {
		uint64_t write;
		struct fixture *f = half_written(way_ms, &write);
		uint64_t read = fixture_read(f, 2, "k", true);
		assert_int_equal(fixture_await(f, read), OUT_OK);
		assert_string_equal(fixture_result(f, read)->value, "new");
		fixture_free(f);
	}
}

/* Danger: each write-back lengthens the lease, and the next reader sees it half done. */
static void reader_writes_nothing_that_is_finished_meanwhile(void **state)
{
	uint64_t write;
	struct fixture *f = half_written(1, &write);
	fixture_delay(f, 1, 2, MSG_PREPARE);
	uint64_t read = fixture_read(f, 1, "k", true);
	fixture_run_ms(f, 200);
	fixture_let_go_of(f, MSG_ACCEPT); /* any later one is held up */
	fixture_let_go_of(f, MSG_PREPARE);
	assert_int_equal(fixture_outcome(f, read), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(holder_gets_its_writes_through),
		cmocka_unit_test(far_copy_keeps_up),
		cmocka_unit_test(reader_keeps_no_vote_from_a_young_lock),
		cmocka_unit_test(waiting_reader_hears_a_far_master),
		cmocka_unit_test(far_reader_leaves_the_holder_its_ballot),
		cmocka_unit_test(far_reader_finishes_a_lost_write_in_time),
		cmocka_unit_test(reader_writes_nothing_that_is_finished_meanwhile),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
