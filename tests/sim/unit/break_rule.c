/* Before a unit test begins, break the rule that LOCKER_TEST_BREAK names. */
#include "../sim.h"

#include <stdlib.h>
#include <unistd.h>

__attribute__((constructor)) static void break_rule(void)
{
	const char *rule = getenv("LOCKER_TEST_BREAK");
	if (rule == NULL || mutants_break(rule))
		return;
	(void)fprintf(stderr, "no rule '%s': tools/mutants --list names them\n", rule);
	_exit(2);
}
