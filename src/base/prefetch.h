/* Asking for cache lines before they are needed. */
#pragma once

#include <stddef.h>

/* Ask for all lines of [@p, @p + @bytes); @bytes is not 0. Without the empty asm statement GCC
 * finds no effect in a function that only prefetches, and drops its calls. */
static inline void prefetch_to_write(const void *p, size_t bytes)
{
	__asm__ volatile("");
	for (size_t at = 0; at < bytes - 1; at += 64)
		__builtin_prefetch((const char *)p + at, 1);
	__builtin_prefetch((const char *)p + bytes - 1, 1);
}
