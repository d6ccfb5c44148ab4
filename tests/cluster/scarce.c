/* Linked into a program with --wrap: one of its requests for memory or for a thread fails.
 * SCARCE_AT says which, from 1. The line "scarce: memory" or "scarce: thread" on stderr tells when.
 * With SCARCE_AT=threads no thread starts. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static atomic_long fails_in;
static bool has_no_threads;

[[gnu::constructor]] static void start_counting(void)
{
	const char *at = getenv("SCARCE_AT");

	fails_in = at ? strtol(at, NULL, 10) : 0;
	has_no_threads = at && strcmp(at, "threads") == 0;
}

static bool is_refused(const char *line)
{
	if (atomic_fetch_sub(&fails_in, 1) != 1)
		return false;
	(void)!write(STDERR_FILENO, line, strlen(line));
	errno = ENOMEM;
	return true;
}

static bool lacks_memory(void)
{
	return is_refused("scarce: memory\n");
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
typeof(malloc) __real_malloc, __wrap_malloc;
typeof(calloc) __real_calloc, __wrap_calloc;
typeof(realloc) __real_realloc, __wrap_realloc;
typeof(aligned_alloc) __real_aligned_alloc, __wrap_aligned_alloc;
typeof(strdup) __real_strdup, __wrap_strdup;
typeof(pthread_create) __real_pthread_create, __wrap_pthread_create;

void *__wrap_malloc(size_t bytes)
{
	return lacks_memory() ? NULL : __real_malloc(bytes);
}

void *__wrap_calloc(size_t n, size_t bytes)
{
	return lacks_memory() ? NULL : __real_calloc(n, bytes);
}

void *__wrap_realloc(void *p, size_t bytes)
{
	return lacks_memory() ? NULL : __real_realloc(p, bytes);
}

void *__wrap_aligned_alloc(size_t alignment, size_t bytes)
{
	return lacks_memory() ? NULL : __real_aligned_alloc(alignment, bytes);
}

char *__wrap_strdup(const char *text)
{
	return lacks_memory() ? NULL : __real_strdup(text);
}

int __wrap_pthread_create(
	pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *context)
{
	return has_no_threads || is_refused("scarce: thread\n")
		       ? EAGAIN
		       : __real_pthread_create(thread, attributes, run, context);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
