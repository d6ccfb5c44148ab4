/* A stream that appends to a buffer. That of open_memstream() loses text without an error when it
 * cannot grow. */
#pragma once

#include <stdio.h>

#include "base/buf.h"

/* @to has to stay where it is. NULL: out of memory. */
FILE *memory_text_open(struct buf *to);
/* False: something that was ever written is not in the buffer. */
bool memory_text_flush(FILE *f);
bool memory_text_close(FILE *f);
