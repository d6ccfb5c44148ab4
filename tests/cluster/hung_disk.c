/* For LD_PRELOAD: fsync() hangs while the file exists that HUNG_DISK names, and open() of a
 * certificate, of users or of options while that of HUNG_CERTS does. Each writes "hangs" into its
 * file first, and goes on if the file is emptied. HUNG_WRITER is as HUNG_DISK, but spares the
 * writes of a node's start. */
#undef _FORTIFY_SOURCE /* it has an open() of its own */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { LOOK_US = 10000, THREAD_NAME_BYTES = 16 };

static void hang(const char *variable)
{
	const char *path = getenv(variable);
	int flag = path ? openat(AT_FDCWD, path, O_WRONLY | O_CLOEXEC) : -1;

	if (flag < 0)
		return;
	(void)!write(flag, "hangs", 5);
	(void)close(flag);
	for (struct stat st; stat(path, &st) == 0 && st.st_size > 0;)
		(void)usleep(LOOK_US);
}

/* The thread that writes the state file while the node runs. */
static bool is_writer(void)
{
	char name[THREAD_NAME_BYTES] = "";

	return prctl(PR_GET_NAME, name) == 0 && strcmp(name, "writer") == 0;
}

[[gnu::visibility("default")]] int fsync(int fd)
{
	hang("HUNG_DISK");
	if (is_writer())
		hang("HUNG_WRITER");
	return (int)syscall(SYS_fsync, fd);
}

[[gnu::visibility("default")]] int open(const char *file, int oflag, ...)
{
	va_list more;

	va_start(more, oflag);
	mode_t mode = oflag & O_CREAT ? va_arg(more, mode_t) : 0;
	va_end(more);
	if (strstr(file, ".crt"))
		hang("HUNG_CERTS");
	return openat(AT_FDCWD, file, oflag, mode);
}

[[gnu::visibility("default")]] FILE *fopen(const char *filename, const char *modes)
{
	FILE *(*next)(const char *, const char *);

	*(void **)&next = dlsym(RTLD_NEXT, "fopen64");
	if (strstr(filename, ".acl") || strstr(filename, ".conf"))
		hang("HUNG_CERTS");
	return next(filename, modes);
}
