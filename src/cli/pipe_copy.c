#include "pipe_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { COPY_MAX_BYTES = 16 << 20 };

static const char *read_into(int to, const char *path)
{
	int from = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n, bytes = 0;

	if (from < 0)
		return strerror(errno);
	while ((n = splice(from, NULL, to, NULL, COPY_MAX_BYTES, 0)) > 0 &&
		bytes + n <= COPY_MAX_BYTES)
		bytes += n;
	int error = errno;
	(void)close(from);
	if (n < 0)
		return strerror(error);
	if (n > 0)
		return "it has more than 16 MiB";
	return bytes == 0 ? "it is empty" : NULL;
}

const char *pipe_copy_take(struct pipe_copy *copy, const char **path)
{
	struct stat st;

	if (!*path || stat(*path, &st) != 0 || !S_ISFIFO(st.st_mode))
		return NULL;
	if (access("/proc/self/fd", X_OK) != 0) /* the first client can still read the pipe */
		return NULL;
	int fd = memfd_create("pipe", MFD_CLOEXEC);
	if (fd < 0)
		return strerror(errno);
	const char *why = read_into(fd, *path);
	if (why) {
		(void)close(fd);
		return why;
	}
	(void)snprintf(copy->path, sizeof copy->path, "/proc/self/fd/%d", fd);
	*path = copy->path;
	return NULL;
}
