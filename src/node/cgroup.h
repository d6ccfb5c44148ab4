/* What a container or a service manager lets this process use, by control groups of version 1 or 2.
 */
#pragma once

#include <stdint.h>

/* The least of the process's own group and all above it that it can see. 0: no limit is known. */
struct cgroup_limits {
	uint64_t memory_bytes;
	uint64_t cpus; /* the quota of processor time, rounded up */
};

/* @root stands in front of /proc and /sys; "" outside of tests. */
struct cgroup_limits cgroup_limits(const char *root);
