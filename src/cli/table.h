/* Rows of cells in columns that are as wide as they have to be. */
#pragma once

#include <stdio.h>

#include "base/buf.h"

enum { TABLE_COLUMNS_MAX = 16 };

struct column {
	const char *name;
	bool right; /* numbers */
};

struct table {
	const struct column *columns;
	unsigned n;
	int width[TABLE_COLUMNS_MAX]; /* of all that was printed: what follows stands below it */
	int room;    /* columns that would end beyond it are left out; 0: no bound */
	bool begun;  /* its head is printed */
	FILE *cells; /* NULL: out of memory */
	struct buf text;
};

/* @t has to stay where it is. table_close() is due in any case. */
void table_open(struct table *t, const struct column *columns, unsigned n);
/* The next cell of the next row. What does not come from a format can be written to t->cells before
 * it, without a NUL. */
[[gnu::format(printf, 2, 3)]] void table_cell(struct table *t, const char *format, ...);
/* All rows since the last call, the head before the first. False: out of memory. */
bool table_print(struct table *t, FILE *f);
/* The same, or a line that says that it is missing. Then false. */
bool table_show(struct table *t, FILE *f);
void table_close(struct table *t);
