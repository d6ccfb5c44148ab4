#include "helper.h"

#include <errno.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { FILES_MAX = 65536 }; /* closed one by one where the kernel lacks close_range() */

void helper_detach(const char *name, int first_fd)
{
	size_t room = strlen(program_invocation_name);

	(void)prctl(PR_SET_NAME, name);
	memset(program_invocation_name, 0, room);
	memcpy(program_invocation_name, name, strnlen(name, room));
	if (close_range((unsigned)first_fd, ~0U, 0) == 0)
		return;
	for (int fd = first_fd; fd < FILES_MAX; fd++)
		close(fd);
}
