/* A master loses its state file, and begins in epoch 1 (protocol.md 2.10, lost memory). Danger: it
 * learns from masters that have missed a change, and grants a lock that it has granted since. */
#include "members_world.h"

/* Node 1 makes a change, and tells nobody of the decision. */
static void decide_untold(unsigned nodes, const char *masters, const char *replicas)
{
	begin(1, masters, replicas);
	for (unsigned turn = 0;; turn++) {
		unsigned id = 1 + turn % nodes;
		assert_true(turn < 100);
		save(id);
		if (members_current(w.m[1])->epoch == 2)
			return;
		struct config_msg msg;
		uint8_t to;
		while (members_take_message(w.m[id], &to, &msg))
			tell(to, id, &msg);
	}
}

static bool is_behind_after_meeting(unsigned other)
{
	w.slow[1] = true;
	link_both(1, other, true);
	settle();
	return members_may_be_behind(w.m[1]);
}

static void half_of_four_that_has_accepted_is_too_few(void **state)
{
	(void)state;
	world(4, 0, 4);
	decide_untold(4, "\1\2\3", NULL);
	lose_file_of(4, 1);
	assert_true(is_behind_after_meeting(3));
	assert_true(is_behind_after_meeting(4));
}

static void one_of_two_that_has_accepted_is_too_few(void **state)
{
	(void)state;
	world(2, 0, 2);
	decide_untold(2, "\1", NULL);
	lose_file_of(2, 1);
	assert_true(is_behind_after_meeting(2));
}

static void blocking_set_is_enough_without_a_proposal(void **state)
{
	(void)state;
	for (unsigned masters = 2; masters <= 6; masters++) {
		unsigned blocking = masters - masters / 2;
		world(masters, 0, masters);
		lose_file_of(masters, 1);
		for (unsigned met = 1; met <= blocking; met++)
			assert_int_equal(is_behind_after_meeting(1 + met), met < blocking);
	}
}

/* Danger: two masters never finish that change, and each restart costs them the longest lease. */
static void proposal_of_a_replica_holds_up_nobody(void **state)
{
	(void)state;
	world(2, 0, 3);
	decide_untold(3, "\1\2", "\3");
	lose_file_of(2, 1);
	assert_false(is_behind_after_meeting(2));
}

/* Danger: master 2 counts what master 1 has reported in epoch 2, while that one votes in epoch 1
 * again. Master 2 lacks those locks, and the next change loses them. */
static void majority_that_has_accepted_is_too_few(void **state)
{
	(void)state;
	world(5, 0, 5);
	decide_untold(5, "\1\2\3\4", NULL);
	lose_file_of(5, 1);
	for (unsigned other = 3; other <= 5; other++)
		assert_true(is_behind_after_meeting(other));
}

static void wait_ends_when_the_change_is_repeated(void **state)
{
	(void)state;
	world(5, 0, 5);
	decide_untold(5, "\1\2\3\4", NULL);
	lose_file_of(5, 1);
	for (unsigned other = 2; other <= 4; other++)
		assert_true(is_behind_after_meeting(other));
	down(5);
	begin(2, "\1\2\3\4", NULL);
	later(SEC);
	assert_int_equal(members_current(w.m[1])->epoch, 2);
	assert_false(members_may_be_behind(w.m[1]));
}

static void master_with_its_file_waits_for_nobody(void **state)
{
	(void)state;
	world(4, 0, 4);
	down(1);
	assert_false(members_may_be_behind(boot(1, false)));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(half_of_four_that_has_accepted_is_too_few),
		cmocka_unit_test(one_of_two_that_has_accepted_is_too_few),
		cmocka_unit_test(blocking_set_is_enough_without_a_proposal),
		cmocka_unit_test(proposal_of_a_replica_holds_up_nobody),
		cmocka_unit_test(majority_that_has_accepted_is_too_few),
		cmocka_unit_test(wait_ends_when_the_change_is_repeated),
		cmocka_unit_test(master_with_its_file_waits_for_nobody),
	};
	return cmocka_run_group_tests(tests, NULL, world_end);
}
