/* Memory that returns to a saved state, as often as wanted. The first write to a page after
 * snapshot_take() copies that page; snapshot_restore() puts all copied pages back. */
#pragma once

#include <stddef.h>

/* Returns zeroed memory that belongs to the snapshot, aligned to 64 bytes. */
void *snapshot_alloc(size_t bytes);
/* Saves the present state. Call it once, after all allocations. */
void snapshot_take(void);
void snapshot_restore(void);
/* Saves the state of this moment as well, in place of the one marked before. */
void snapshot_mark(void);
void snapshot_return(void);
/* Makes the whole range that begins at @memory zero. */
void snapshot_clear(void *memory);
