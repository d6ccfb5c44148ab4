/* Strangers keep releasing or updating a key that they do not hold, as Redlock clients do after
 * each refusal. Danger: their ballots keep the holder from renewing and releasing its lock
 * (protocol.md 2.6, trial). */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MASTERS = 3, TTL_MS = 60000 };

static struct fixture *held_at_3(unsigned way_ms)
{
	struct fixture *f = fixture_new(MASTERS, fixture_one_slot);
	fixture_lock_ok(f, 3, "k", "held", TTL_MS);
	fixture_move_apart(f, way_ms);
	return f;
}

/* A stranger at each node asks again as soon as it has an answer, until @holder has one. */
static enum outcome beside_strangers(
	struct fixture *f, uint64_t strangers[MASTERS], uint64_t holder)
{
	for (; fixture_result(f, holder) == NULL; fixture_run_ms(f, 1)) {
		for (unsigned i = 0; i < MASTERS; i++) {
			if (strangers[i] != 0 && fixture_result(f, strangers[i]) == NULL)
				continue;
			strangers[i] = i == 1 ? fixture_update(f, i + 1, "k", "stranger", "mine")
					      : fixture_release(f, i + 1, "k", "stranger");
		}
	}
	return fixture_reply(f, holder)->outcome;
}

static void holder_writes_and_releases_beside_strangers(void **state)
{
	static const unsigned ways_ms[] = {1, 2, 5, 20, 40, 80};
	for (unsigned i = 0; i < sizeof ways_ms / sizeof ways_ms[0]; i++) {
		struct fixture *f = held_at_3(ways_ms[i]);
		uint64_t strangers[MASTERS] = {};
		for (unsigned n = 0; n < 12; n++) {
			uint64_t write = fixture_update(f, 1 + n % MASTERS, "k", "held", "held");
			assert_int_equal(beside_strangers(f, strangers, write), OUT_OK);
		}
		uint64_t release = fixture_release(f, 1, "k", "held");
		assert_int_equal(beside_strangers(f, strangers, release), OUT_OK);
		fixture_free(f);
	}
}

static void stranger_leaves_the_holder_its_ballot(void **state)
{
	struct fixture *f = held_at_3(1);
	assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "stranger")), OUT_NOTOWNER);
	assert_int_equal(fixture_await(f, fixture_update(f, 2, "k", "other", "x")), OUT_NOTOWNER);
	fixture_lose(f, 0, 0, MSG_PREPARE);
	assert_int_equal(fixture_await(f, fixture_release(f, 3, "k", "held")), OUT_OK);
	fixture_free(f);
}

/* Master 1 has missed that the value became "new", so its node takes the holder for a stranger. */
static struct fixture *missed_at_1(unsigned way_ms)
{
	struct fixture *f = held_at_3(way_ms);
	fixture_lose(f, 3, 1, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "held", "new")), OUT_OK);
	fixture_let_go(f);
	return f;
}

/* Danger: a value is stored under a ballot that nobody has promised. */
static bool check_promised(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	uint64_t *promised_n = f->lose_arg;
	if (m->type == MSG_PREPARE && !(m->flags & MSG_TRIAL))
		*promised_n = m->b.n;
	if (m->type == MSG_ACCEPT || (m->type == MSG_RELEASE && m->b.n != 0))
		assert_int_equal(m->b.n, *promised_n);
	return false;
}

static void holder_that_is_taken_for_a_stranger_prepares_again(void **state)
{
	for (unsigned releases = 0; releases <= 1; releases++) {
		uint64_t promised_n = 0;
		struct fixture *f = missed_at_1(1);
		f->lose = check_promised;
		f->lose_arg = &promised_n;
		uint64_t tag = releases ? fixture_release(f, 1, "k", "new")
					: fixture_update(f, 1, "k", "new", "newer");
		assert_int_equal(fixture_await(f, tag), OUT_OK);
		fixture_free(f);
	}
}

/* Danger: the trial takes the time that the release needs. */
static void no_trial_where_a_round_takes_long(void **state)
{
	struct fixture *f = missed_at_1(200);
	assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "new")), OUT_OK);
	fixture_free(f);
	f = missed_at_1(110);
	fixture_crash(f, 2); /* so it has to write the value back, too */
	assert_int_equal(fixture_await(f, fixture_release(f, 1, "k", "new")), OUT_OK);
	fixture_free(f);
}

/* Only master 1 accepts the write. */
static void write_half(struct fixture *f, const char *value, const char *new_value)
{
	fixture_lose(f, 1, 0, MSG_ACCEPT);
	assert_int_equal(
		fixture_await(f, fixture_update(f, 1, "k", value, new_value)), OUT_UNKNOWN);
	fixture_let_go(f);
}

/* Danger: strangers overtake each other's writes, and scatter the versions ever anew. */
static void stranger_writes_no_original_value_back(void **state)
{
	struct fixture *f = held_at_3(1);
	write_half(f, "held", "held");
	fixture_lose(f, 0, 0, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_release(f, 2, "k", "stranger")), OUT_NOTOWNER);
	fixture_free(f);
}

/* Danger: a client hears that its value is written over, and that value comes back. */
static void refusal_makes_a_changed_value_stay(void **state)
{
	for (unsigned renewed = 0; renewed <= 1; renewed++) {
		struct fixture *f = held_at_3(1);
		write_half(f, "held", "new");
		if (renewed)
			write_half(f, "new", "new");
		assert_int_equal(
			fixture_await(f, fixture_release(f, 1, "k", "held")), OUT_NOTOWNER);
		fixture_crash(f, 1);
		uint64_t read = fixture_read(f, 2, "k", true);
		assert_int_equal(fixture_await(f, read), OUT_OK);
		assert_string_equal(fixture_result(f, read)->value, "new");
		fixture_free(f);
	}
}

/* Two masters tell a stranger's EXTEND of two versions, and the third one is silent. */
static void stranger_that_extends_leaves_the_holder_its_ballot(void **state)
{
	struct fixture *f = held_at_3(1);
	fixture_lose(f, 3, 2, MSG_ACCEPT);
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "held", "held")), OUT_OK);
	fixture_let_go(f);
	fixture_lose(f, 2, 3, 0);
	assert_int_equal(
		fixture_await(f, fixture_extend(f, 2, "k", "stranger", TTL_MS)), OUT_NOTOWNER);
	fixture_lose(f, 0, 0, MSG_PREPARE);
	assert_int_equal(fixture_await(f, fixture_update(f, 3, "k", "held", "held")), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(holder_writes_and_releases_beside_strangers),
		cmocka_unit_test(stranger_leaves_the_holder_its_ballot),
		cmocka_unit_test(holder_that_is_taken_for_a_stranger_prepares_again),
		cmocka_unit_test(no_trial_where_a_round_takes_long),
		cmocka_unit_test(stranger_that_extends_leaves_the_holder_its_ballot),
		cmocka_unit_test(stranger_writes_no_original_value_back),
		cmocka_unit_test(refusal_makes_a_changed_value_stay),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
