/* A change has passed the gate, and a master fails before it is decided (protocol.md 2.10). */
#include "members_world.h"

enum { MASTERS = 3, ALL = 4, LONG_S = 60 };

static void send_once(unsigned id)
{
	struct config_msg msg;
	uint8_t to;
	save(id);
	while (members_take_message(w.m[id], &to, &msg))
		tell(to, id, &msg);
}

static void assert_fails(const char *beginning)
{
	char error[MEMBERS_ERROR_MAX_BYTES];
	later(LONG_S * SEC);
	assert_true(members_take_result(w.m[1], error));
	error[strlen(beginning)] = '\0';
	assert_string_equal(error, beginning);
}

/* Only master 1 has accepted that master 3 leaves. */
static void fail_halfway(void)
{
	world(MASTERS, 0, ALL);
	begin(1, "\1\2", NULL);
	send_once(1);
	send_once(2);
	link_both(1, 2, false);
	link_both(1, 3, false);
	assert_fails("NOQUORUM too few masters, of before and after the change, answer: epoch 1");
	assert_int_equal(w.disk[1].accepted.n_masters, 2);
	link_to_all(1);
	later(SEC);
}

/* Master 2 starts without its file, and reaches master 1 before master 3. */
static void return_empty(void)
{
	lose_file_of(MASTERS, 2);
	link_both(1, 2, true);
	later(SEC);
}

static void assert_members_can_change(void)
{
	link_to_all(2);
	later(SEC);
	assert_result(1, "");
	begin(1, "\1\3\4", NULL);
	later(LONG_S * SEC);
	assert_result(1, "");
}

/* Danger: master 2 completes the removal of master 3, and as one of two abstains for ever. */
static void running_removal_waits_for_a_forgetful_master(void **state)
{
	(void)state;
	world(MASTERS, 0, ALL);
	begin(1, "\1\2", NULL);
	return_empty();
	assert_members_can_change();
}

/* The same danger. The gate looks at the step that is asked for, not at the one that is adopted. */
static void adopted_removal_waits_for_a_forgetful_master(void **state)
{
	(void)state;
	fail_halfway();
	return_empty();
	begin(1, "\1\3", NULL);
	later(SEC);
	assert_members_can_change();
}

/* Danger: the operator's own steps have their majorities, and are repeated in vain. */
static void error_names_the_earlier_step_that_needs_a_dead_master(void **state)
{
	(void)state;
	fail_halfway();
	down(2);
	begin(1, "\1\3\4", NULL);
	assert_fails("NOQUORUM too few masters, of before and after the change, answer "
		     "(begun earlier: remove master 3): epoch 1");
	return_empty();
	begin(1, "\1\3\4", NULL);
	assert_members_can_change();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(running_removal_waits_for_a_forgetful_master),
		cmocka_unit_test(adopted_removal_waits_for_a_forgetful_master),
		cmocka_unit_test(error_names_the_earlier_step_that_needs_a_dead_master),
	};
	return cmocka_run_group_tests(tests, NULL, world_end);
}
