#include "node/cgroup.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Version 1 writes "no limit" as a number near 2^63. */
#define NO_LIMIT_FROM (UINT64_C(1) << 62)

static FILE *open_in(const char *folder, const char *name)
{
	char path[PATH_MAX];
	int n = snprintf(path, sizeof path, "%s/%s", folder, name);
	return n > 0 && (size_t)n < sizeof path ? fopen(path, "re") : NULL;
}

/* Number @nth of the file's first line, from 0 on. 0: there is none, as with "max" or "-1". */
static uint64_t number_in(const char *folder, const char *name, unsigned nth)
{
	char line[64] = "";
	FILE *file = open_in(folder, name);
	if (file == NULL)
		return 0;
	char *at = fgets(line, sizeof line, file);
	(void)fclose(file);
	uint64_t number = 0;
	for (unsigned i = 0; at != NULL && i <= nth; i++)
		number = strtoull(at, &at, 10);
	return number < NO_LIMIT_FROM ? number : 0;
}

static void lower(uint64_t *limit, uint64_t to)
{
	if (to != 0 && (*limit == 0 || to < *limit))
		*limit = to;
}

static uint64_t cpus_of(uint64_t quota_us, uint64_t period_us)
{
	return period_us == 0 ? 0 : (quota_us + period_us - 1) / period_us;
}

/* A group has only the files of its version and its controllers. */
static void read_group(const char *folder, struct cgroup_limits *ret)
{
	lower(&ret->memory_bytes, number_in(folder, "memory.max", 0));
	lower(&ret->memory_bytes, number_in(folder, "memory.limit_in_bytes", 0));
	lower(&ret->cpus,
		cpus_of(number_in(folder, "cpu.max", 0), number_in(folder, "cpu.max", 1)));
	lower(&ret->cpus, cpus_of(number_in(folder, "cpu.cfs_quota_us", 0),
				  number_in(folder, "cpu.cfs_period_us", 0)));
}

/* In a container the mount may begin at the process's own group: then only the top one is there. */
static void read_groups(
	const char *root, const char *controllers, const char *group, struct cgroup_limits *ret)
{
	char folder[PATH_MAX];
	int n = snprintf(folder, sizeof folder, "%s/sys/fs/cgroup/%s%s", root, controllers, group);
	if (n < 0 || (size_t)n >= sizeof folder)
		return;
	char *below_mount = folder + n - strlen(group);
	for (;;) {
		read_group(folder, ret);
		char *slash = strrchr(below_mount, '/');
		if (slash == NULL)
			return;
		*slash = '\0';
	}
}

/* Version 2 names no controllers. */
static bool has_limits(const char *controllers)
{
	return controllers[0] == '\0' || strstr(controllers, "memory") != NULL ||
	       strstr(controllers, "cpu") != NULL;
}

struct cgroup_limits cgroup_limits(const char *root)
{
	struct cgroup_limits ret = {};
	char line[PATH_MAX];
	FILE *file = open_in(root, "proc/self/cgroup");
	if (file == NULL)
		return ret;
	while (fgets(line, sizeof line, file) != NULL) { /* "4:cpu,cpuacct:/group" or "0::/group" */
		char *rest = line;
		(void)strsep(&rest, ":");
		const char *controllers = strsep(&rest, ":");
		const char *group = strsep(&rest, "\n");
		/* "/..": a group outside of the mount, whose limits are not those that it shows. */
		if (group != NULL && has_limits(controllers) && strncmp(group, "/..", 3) != 0)
			read_groups(root, controllers, group, &ret);
	}
	(void)fclose(file);
	return ret;
}
