#include "node/replaced.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SUFFIX ".replaced"

bool replaced_mark(const struct state_file *f)
{
	char path[sizeof f->path + sizeof SUFFIX];
	(void)snprintf(path, sizeof path, "%s" SUFFIX, f->path);
	/* The directory may have been moved aside, and its path be the successor's. */
	int fd = openat(
		f->dir_fd, basename(path), O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0640);
	if (fd < 0)
		return false;
	(void)close(fd);
	(void)fsync(f->dir_fd);
	return true;
}

int replaced_check(const char *state_path, char *why, size_t why_bytes)
{
	char path[PATH_MAX + sizeof SUFFIX];
	(void)snprintf(path, sizeof path, "%s" SUFFIX, state_path);
	int error = access(path, F_OK) == 0 ? 0 : errno;
	/* Of a directory that cannot be used the start tells. */
	if (error == ENOENT || error == ENOTDIR || error == EACCES)
		return 0;
	if (error != 0) {
		(void)snprintf(why, why_bytes,
			"cannot tell whether another process has replaced this node: %s: %s", path,
			strerror(error));
		return -error;
	}
	(void)snprintf(why, why_bytes,
		"another process has replaced this node, and two of one id can grant a lock twice. "
		"If this one is to stay, end the other for good, then remove %s",
		path);
	return -EEXIST;
}
