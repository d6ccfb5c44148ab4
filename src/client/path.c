#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/internal.h"

/* Links stay unresolved: a new certificate often comes as a new link. */
char *path_from_root(const char *path)
{
	if (*path == '/')
		return strdup(path);
	char *folder = getcwd(NULL, 0), *whole;

	if (!folder)
		return errno == ENOMEM ? NULL : strdup(path);
	if (asprintf(&whole, "%s/%s", folder, path) < 0)
		whole = NULL;
	free(folder);
	return whole;
}
