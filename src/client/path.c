/* The name of a file that is read again later, when the program may have changed its directory. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/internal.h"

struct path {
	dev_t device; /* of the working directory at the start */
	ino_t inode;
	size_t given_at;
	char whole[];
};

/* Links stay unresolved: a new certificate often comes as a new link. */
struct path *path_new(const char *given)
{
	struct stat here = {};
	bool is_relative = *given != '/' && stat(".", &here) == 0;
	char *folder = is_relative ? getcwd(NULL, 0) : NULL;

	if (is_relative && !folder && errno == ENOMEM)
		return NULL;
	size_t given_at = folder ? strlen(folder) + 1 : 0, bytes = given_at + strlen(given) + 1;
	struct path *p = malloc(sizeof *p + bytes);

	if (p) {
		*p = (struct path){
			.device = here.st_dev, .inode = here.st_ino, .given_at = given_at};
		(void)snprintf(
			p->whole, bytes, "%s%s%s", folder ? folder : "", folder ? "/" : "", given);
	}
	free(folder);
	return p;
}

/* The given name is better while it holds: the directory may have been renamed, or lie below one
 * that this user may not enter. But the directory may also have been removed and made anew. */
const char *path_now(const struct path *p)
{
	struct stat here, file;

	if (!p)
		return NULL;
	bool has_stayed = p->given_at > 0 && stat(".", &here) == 0 && here.st_dev == p->device &&
			  here.st_ino == p->inode;
	const char *given = p->whole + p->given_at;

	if (!has_stayed)
		return p->whole;
	return stat(given, &file) == 0 || stat(p->whole, &file) < 0 ? given : p->whole;
}
