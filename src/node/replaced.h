/* The mark of a master that another process has replaced: an empty file beside its state file.
 *
 * A service manager restarts a node that stops. Peers take the new life for a successor, so it
 * would vote beside the true one. The mark keeps it from starting until the operator decides. */
#pragma once

#include "node/state_file.h"

/* False: the mark could not be made. */
bool replaced_mark(const struct state_file *f);
/* 0, or -EEXIST with a sentence in @why. */
int replaced_check(const char *state_path, char *why, size_t why_bytes);
