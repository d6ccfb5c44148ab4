#include "memory_text.h"

static ssize_t append(void *to, const char *text, size_t bytes)
{
	return buf_append(to, text, bytes) == 0 ? (ssize_t)bytes : 0;
}

FILE *memory_text_open(struct buf *to)
{
	return fopencookie(to, "w", (cookie_io_functions_t){.write = append});
}

bool memory_text_flush(FILE *f)
{
	return fflush(f) == 0 && !ferror(f);
}

bool memory_text_close(FILE *f)
{
	bool whole = memory_text_flush(f);

	return fclose(f) == 0 && whole;
}
