/* What `locker top` shows of the nodes that it watches. All under their lock. */
#pragma once

#include <stdio.h>

#include "watch.h"

/* A table of the nodes, the keys with the most operations and those with the longest lines, on at
 * most @rows lines as far as keys can give way (0: any). The table has the columns that fit into
 * @room characters (0: all). False: out of memory. */
bool top_text(FILE *f, const struct watched *all, unsigned rows, unsigned room);
/* One line. */
void top_json(FILE *f, const struct watched *all);
/* Did any node answer at last? */
bool top_anybody(const struct watched *all);
