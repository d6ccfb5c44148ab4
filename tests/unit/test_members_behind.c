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
	assert_false(is_behind_after_meeting(2)); /* so no blocking set had moved on */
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

/* Nodes that keep no files all abstain, and nobody finishes the change. */
static void majority_is_enough_although_it_abstains(void **state)
{
	(void)state;
	world(3, 0, 3);
	decide_untold(3, "\1\2", NULL);
	lose_file_of(3, 1);
	lose_file_of(3, 3);
	assert_true(is_behind_after_meeting(2));
	assert_false(is_behind_after_meeting(3));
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
		cmocka_unit_test(majority_is_enough_although_it_abstains),
		cmocka_unit_test(master_with_its_file_waits_for_nobody),
	};
	return cmocka_run_group_tests(tests, NULL, world_end);
}
