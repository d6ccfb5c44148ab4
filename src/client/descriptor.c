#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "client/internal.h"

int descriptor_lift(int fd)
{
	if (fd < 0 || fd > STDERR_FILENO)
		return fd;
	int lifted = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	int error = errno;

	close(fd);
	errno = error;
	return lifted;
}
