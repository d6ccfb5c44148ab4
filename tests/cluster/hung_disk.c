/* For LD_PRELOAD: fsync() hangs while the file exists that HUNG_DISK names. It writes "hangs" into
 * that file first. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { LOOK_US = 10000 };

__attribute__((visibility("default"))) int fsync(int fd)
{
	const char *path = getenv("HUNG_DISK");
	int flag = path ? open(path, O_WRONLY | O_CLOEXEC) : -1;

	if (flag >= 0) {
		(void)!write(flag, "hangs", 5);
		(void)close(flag);
		while (access(path, F_OK) == 0)
			(void)usleep(LOOK_US);
	}
	return (int)syscall(SYS_fsync, fd);
}
