/* Before a unit test begins, break the rule that LOCKER_TEST_BREAK names. Only the test that
 * LOCKER_TEST_ONLY names then runs. */
#include "../sim.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

[[gnu::constructor]] static void break_rule(void)
{
	const char *rule = getenv("LOCKER_TEST_BREAK");
	cmocka_set_test_filter(getenv("LOCKER_TEST_ONLY"));
	if (rule == NULL || mutants_break(rule))
		return;
	(void)fprintf(stderr, "no rule '%s': tools/mutants --list names them\n", rule);
	_exit(2);
}
