/* One of three masters has long been dead, and is replaced while a holder releases. Danger: only
 * one of the others lets go of the lock. Both then doubt it, and the key is shut for its lease. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { STICKY = 1, OTHER = 2, DEAD = 3, NEW = 4, NO_MASTER_NODE = 5, WAY_MS = 5, LEASE_MS = 60000 };

struct schedule {
	unsigned way_ms;    /* 0: WAY_MS */
	bool adds;          /* else the dead master is removed */
	unsigned releaser;  /* the node that the holder asks */
	unsigned first;     /* the node that acts by the change first ... */
	unsigned first_ms;  /* ... so long after the request */
	unsigned others_ms; /* all others follow so much later */
	unsigned new_ms;    /* the new master comes so much later than these */
};

static struct fixture *held_beside_a_dead_master(unsigned way_ms)
{
	struct fixture *f = fixture_new_masters(NO_MASTER_NODE, DEAD, fixture_one_slot);
	fixture_move_apart(f, way_ms);
	assert_int_equal(
		fixture_await(f, fixture_lock(f, STICKY, "k", "holder", LEASE_MS)), OUT_OK);
	fixture_run_ms(f, 500);
	fixture_crash(f, DEAD);
	fixture_run_ms(f, 2000);
	return f;
}

static void change(struct fixture *f, struct schedule s)
{
	struct engine_members m = fixture_members(f, STICKY);
	m = s.adds ? fixture_next(&m, NEW, 0) : fixture_next(&m, 0, DEAD);
	fixture_run_ms(f, s.first_ms);
	fixture_config(f, s.first, &m);
	fixture_run_ms(f, s.others_ms);
	for (unsigned id = 1; id <= f->n; id++)
		if (id != s.first && id != DEAD && id != NEW)
			fixture_config(f, id, &m);
	fixture_run_ms(f, s.new_ms);
	fixture_config(f, NEW, &m);
	if (s.adds)
		fixture_status(f, NEW, NODE_RESYNC);
}

/* The client repeats a release that has failed. Returns the first outcome. */
static enum outcome assert_key_gets_free(struct schedule s)
{
	struct fixture *f = held_beside_a_dead_master(s.way_ms != 0 ? s.way_ms : WAY_MS);
	uint64_t tag = fixture_release(f, s.releaser, "k", "holder");
	change(f, s);
	enum outcome outcome = fixture_await(f, tag);
	fixture_run_ms(f, 500);
	if (outcome != OUT_OK)
		(void)fixture_await(f, fixture_release(f, s.releaser, "k", "holder"));
	assert_int_equal(fixture_await(f, fixture_lock(f, OTHER, "k", "next", LEASE_MS)), OUT_OK);
	fixture_free(f);
	return outcome;
}

/* The RELEASE of the old epoch is dropped. The next one must not wait until the slot votes. */
static void masters_that_learn_hear_of_the_release(void **)
{
	for (unsigned ms = 0; ms <= WAY_MS; ms++) {
		struct schedule s = {
			.releaser = STICKY, .first = OTHER, .first_ms = ms, .others_ms = 20};
		assert_int_equal(assert_key_gets_free(s), OUT_OK);
		s.adds = true;
		assert_int_equal(assert_key_gets_free(s), OUT_OK);
	}
}

/* It has the lock back from the other master's report, and the new master would learn its doubt. */
static void own_master_hears_of_it_too(void **)
{
	for (unsigned ms = 0; ms <= WAY_MS; ms++) {
		struct schedule s = {.adds = true,
			.releaser = STICKY,
			.first = STICKY,
			.first_ms = ms,
			.others_ms = 3,
			.new_ms = WAY_MS + 1};
		assert_int_equal(assert_key_gets_free(s), OUT_OK);
	}
}

/* A master has promised, and acts by the change before the coordinator does. */
static void no_release_goes_to_a_minority(void **)
{
	for (unsigned ms = WAY_MS; ms <= 2 * WAY_MS; ms++) {
		struct schedule s = {.releaser = NO_MASTER_NODE,
			.first = STICKY,
			.first_ms = ms,
			.others_ms = 20};
		assert_int_equal(assert_key_gets_free(s), OUT_OK);
		s.releaser = OTHER;
		assert_int_equal(assert_key_gets_free(s), OUT_OK);
	}
}

/* Danger: its round asks nobody, and ends UNKNOWN. */
static void master_that_is_left_alone_finishes_its_release(void **)
{
	struct fixture *f = fixture_new_masters(2, 2, fixture_one_slot);
	struct engine_members m = fixture_members(f, STICKY);
	fixture_lock_ok(f, STICKY, "k", "holder", LEASE_MS);
	fixture_lose(f, STICKY, OTHER, MSG_RELEASE);
	uint64_t tag = fixture_release(f, STICKY, "k", "holder");
	m = fixture_next(&m, 0, OTHER);
	fixture_config_all(f, &m);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	fixture_free(f);
}

/* Five masters far apart, and the fifth is dead. Master 4 is linked only when the RELEASE has left
 * again. It settles the key before that round is over. */
static void master_that_acts_by_the_change_late_hears_of_it_at_once(void **)
{
	struct fixture *f = fixture_new(5, fixture_one_slot);
	struct engine_members m = fixture_members(f, STICKY);
	fixture_move_apart(f, 100);
	assert_int_equal(
		fixture_await(f, fixture_lock(f, STICKY, "k", "holder", LEASE_MS)), OUT_OK);
	fixture_crash(f, 5);
	fixture_run_ms(f, 2000);
	(void)fixture_release(f, STICKY, "k", "holder");
	m = fixture_next(&m, 0, 5);
	fixture_run_ms(f, 50);
	fixture_config(f, STICKY, &m);
	fixture_config(f, 3, &m);
	fixture_run_ms(f, 30);
	fixture_config(f, 2, &m);
	fixture_run_ms(f, 20);
	fixture_config(f, 4, &m);
	fixture_run_ms(f, 2000);
	assert_int_equal(fixture_await(f, fixture_lock(f, OTHER, "k", "next", LEASE_MS)), OUT_OK);
	fixture_free(f);
}

/* The node that releases has restarted. Its link to a master that has promised breaks for good. */
static void master_that_does_not_vote_is_no_part_of_that_majority(void **)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 2, "k", "holder", LEASE_MS);
	fixture_crash(f, 1);
	fixture_restart(f, 1);
	fixture_delay_reply(f, 2, 1, MSG_PREPARE);
	uint64_t tag = fixture_release(f, 1, "k", "holder");
	fixture_sever(f, 1, 3);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, tag), OUT_NOQUORUM);
	assert_int_equal(fixture_await(f, fixture_release(f, 2, "k", "holder")), OUT_OK);
	fixture_free(f);
}

/* Danger: the RELEASE waits for a timer, and the question for a report overtakes it. */
static void far_master_hears_of_it_before_it_reports(void **)
{
	assert_int_equal(assert_key_gets_free((struct schedule){.way_ms = 80,
				 .adds = true,
				 .releaser = STICKY,
				 .first = STICKY,
				 .first_ms = 10,
				 .others_ms = 20}),
		OUT_OK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(masters_that_learn_hear_of_the_release),
		cmocka_unit_test(own_master_hears_of_it_too),
		cmocka_unit_test(no_release_goes_to_a_minority),
		cmocka_unit_test(master_that_is_left_alone_finishes_its_release),
		cmocka_unit_test(master_that_acts_by_the_change_late_hears_of_it_at_once),
		cmocka_unit_test(master_that_does_not_vote_is_no_part_of_that_majority),
		cmocka_unit_test(far_master_hears_of_it_before_it_reports),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
