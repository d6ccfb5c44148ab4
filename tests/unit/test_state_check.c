/* The options of a start against the state that its file holds. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "sample_state.h"

static char why[1024];

static void assert_differs(const struct state *other, const char *part)
{
	assert_int_equal(state_check(&sample, other, "F", why, sizeof why), -EINVAL);
	if (strstr(why, part) == NULL)
		fail_msg("\"%s\" lacks \"%s\"", why, part);
}

static void test_state_file_other_configuration_is_refused(void **state)
{
	struct state s = sample;
	s.ceiling_n = 5;
	assert_int_equal(state_check(&sample, &s, "F", why, sizeof why), 0);
	s = sample;
	(void)snprintf(s.cluster, sizeof s.cluster, "other");
	assert_differs(&s, "F belongs to cluster \"other\", this start is for \"orders\"");
	s = sample;
	s.node = 3;
	assert_differs(&s, "F belongs to node 3, this start is for node 2");
	s = sample;
	s.reg.committed.masters[2].id = 4;
	assert_differs(&s, "other --masters");
	s = sample;
	s.reg.committed.n_masters = 1;
	assert_differs(&s, "other --masters (1 of them, this start has 3,");
	s = sample;
	(void)strcpy(s.reg.committed.masters[2].addr, "c:4"); /* it has moved */
	assert_int_equal(state_check(&sample, &s, "F", why, sizeof why), 0);
	s = sample;
	s.reg.committed.slots = 65;
	assert_differs(&s, "--slots 65, this start has 64");
	s = sample;
	s.reg.committed.max_lease_ms = 1;
	assert_differs(&s, "--max-lease 1, this start has 60000");
	s = sample;
	s.reg.committed.attempt_ms = 1;
	assert_differs(&s, "--attempt-time 1,");
	s = sample;
	s.reg.committed.drift_ppm = 1;
	assert_differs(&s, "--drift-ppm 1,");
}

/* Followed at once, a sentence that leads to another cluster would lead to two. */
static void test_state_file_the_way_to_another_cluster_waits_for_leases(void **state)
{
	(void)state;
	static const char wait[] = "stop all nodes, wait until the longest lease has ended (60 s), "
				   "then start all of them with another --cluster";
	struct state s = sample;
	(void)snprintf(s.cluster, sizeof s.cluster, "other");
	assert_differs(&s, wait);
	s = sample;
	s.reg.committed.slots = 65;
	assert_differs(&s, wait);
	s = sample;
	s.reg.committed.attempt_ms = 1;
	assert_differs(&s, wait);
	s = sample;
	s.reg.committed.drift_ppm = 1;
	assert_differs(&s, wait);
}

static void assert_agrees(const struct state *want, const struct state *other)
{
	if (state_check(want, other, "F", why, sizeof why) != 0)
		fail_msg("%s", why);
}

/* The flags count where they were given, and the masters until the first change of them. */
static void test_state_file_what_was_not_said_is_not_compared(void **state)
{
	(void)state;
	struct state want = sample, s = sample;
	want.reg = (struct members_register){};
	assert_agrees(&want, &s);
	want.reg.committed.slots = 65;
	assert_int_equal(state_check(&want, &s, "F", why, sizeof why), -EINVAL);
	assert_int_equal(membership_remove(&s.reg.committed, 3), 0);
	assert_agrees(&sample, &s);
	s.reg.committed.slots = 65;
	assert_differs(&s, "--slots 65, this start has 64");
	s = sample;
	s.reg = (struct members_register){};
	assert_agrees(&sample, &s);
	s = sample;
	s.reg.promised = (struct change_ballot){5, 1};
	assert_agrees(&sample, &s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_state_file_other_configuration_is_refused),
		cmocka_unit_test(test_state_file_the_way_to_another_cluster_waits_for_leases),
		cmocka_unit_test(test_state_file_what_was_not_said_is_not_compared),
	};
	return cmocka_run_group_tests_name("state_check", tests, NULL, NULL);
}
