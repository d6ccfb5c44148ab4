/* A pipe can be read once, but each client of this program reads the files for TLS. So the program
 * keeps what a pipe has brought in a file in memory, which its children do not inherit. */
#pragma once

struct pipe_copy {
	char path[32];
};

/* If *@path is a pipe, read it to its end and let *@path name @copy, for the life of the process.
 * Returns why that has failed, or NULL. */
const char *pipe_copy_take(struct pipe_copy *copy, const char **path);
