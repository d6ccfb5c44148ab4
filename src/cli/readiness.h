/* May any one master stop, without the loss of the quorum or of a lock? */
#pragma once

#include "watch.h"

/* By what the nodes have reported in this round; under watch_lock(). STATUS_DONE: it may.
 * @ret_text says why, or names the first obstacle. */
enum status readiness_of(const struct watched *all, char *ret_text, size_t text_bytes);
