/* The limits of a container or service, read from files as the kernel writes them. */
#include "node/cgroup.h"

#include <ftw.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

static char root[64];

static int make_root(void **state)
{
	(void)snprintf(root, sizeof root, "/tmp/locker-cgroup-XXXXXX");
	return mkdtemp(root) == NULL ? -1 : 0;
}

static int remove_entry(const char *path, const struct stat *st, int kind, struct FTW *where)
{
	return remove(path);
}

static int remove_root(void **state)
{
	return nftw(root, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}

static void put(const char *name, const char *text)
{
	char path[PATH_MAX];
	(void)snprintf(path, sizeof path, "%s/%s", root, name);
	for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
		*slash = '\0';
		(void)mkdir(path, 0700);
		*slash = '/';
	}
	FILE *file = fopen(path, "we");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static void assert_limits(uint64_t memory_bytes, uint64_t cpus)
{
	struct cgroup_limits found = cgroup_limits(root);
	assert_int_equal(found.memory_bytes, memory_bytes);
	assert_int_equal(found.cpus, cpus);
}

static void test_a_service_has_the_least_limit_of_the_groups_above_it(void **state)
{
	put("proc/self/cgroup", "0::/system.slice/locker.service\n");
	put("sys/fs/cgroup/system.slice/locker.service/memory.max", "max\n");
	put("sys/fs/cgroup/system.slice/locker.service/cpu.max", "max 100000\n");
	put("sys/fs/cgroup/system.slice/other.service/memory.max", "4096\n");
	assert_limits(0, 0);
	put("sys/fs/cgroup/system.slice/locker.service/cpu.max", "150000 100000\n");
	put("sys/fs/cgroup/system.slice/cpu.max", "400000 100000\n");
	put("sys/fs/cgroup/system.slice/memory.max", "8589934592\n");
	assert_limits(8589934592, 2);
}

static void test_a_container_has_its_group_at_the_top(void **state)
{
	put("proc/self/cgroup", "0::/\n");
	put("sys/fs/cgroup/memory.max", "268435456\n");
	put("sys/fs/cgroup/cpu.max", "10000 100000\n");
	assert_limits(268435456, 1);
	put("proc/self/cgroup", "0::/../elsewhere\n");
	assert_limits(0, 0);
}

static void test_a_container_of_version_1_names_a_group_that_it_cannot_see(void **state)
{
	put("proc/self/cgroup", "5:cpu,cpuacct:/docker/a:b\n4:memory:/docker/a:b\n0::/\n");
	put("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
	put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n");
	put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n");
	assert_limits(0, 0);
	put("sys/fs/cgroup/memory/memory.limit_in_bytes", "268435456\n");
	put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "300000\n");
	assert_limits(268435456, 3);
}

static void test_files_that_are_missing_or_odd_set_no_limit(void **state)
{
	static char long_line[3 * PATH_MAX] = "0::";
	assert_limits(0, 0);
	put("sys/fs/cgroup/cpu.max", "100000 0\n");
	put("sys/fs/cgroup/memory.max", "");
	memset(long_line + 3, '/', sizeof long_line - 4);
	const char *const texts[] = {"", "\n", "0", "0:", "0::", "0::/", "0::x\n", long_line};
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		put("proc/self/cgroup", texts[i]);
		assert_limits(0, 0);
	}
}

#define IN_ROOT(test) cmocka_unit_test_setup_teardown(test, make_root, remove_root)

int main(void)
{
	const struct CMUnitTest tests[] = {
		IN_ROOT(test_a_service_has_the_least_limit_of_the_groups_above_it),
		IN_ROOT(test_a_container_has_its_group_at_the_top),
		IN_ROOT(test_a_container_of_version_1_names_a_group_that_it_cannot_see),
		IN_ROOT(test_files_that_are_missing_or_odd_set_no_limit),
	};
	return cmocka_run_group_tests_name("cgroup", tests, NULL, NULL);
}
