#include "base/check.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"

[[gnu::weak, noreturn]] void check_fail(const char *condition, const char *file, int line)
{
	(void)fprintf(stderr, "%scheck failed: %s (%s:%d)\n", log_priority(LOG_ERROR), condition,
		file, line);
	abort();
}
