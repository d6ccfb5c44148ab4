/* SIGHUP: the options are read again, from where they were read at the start. */
#pragma once

#include "locker/node.h"
#include "node/config.h"

/* @cfg and the arguments of main() have to stay. */
void reload_from(const struct config *cfg, int argc, char *const *argv);
/* Take over what can change while the node runs, and log what cannot. Returns the log level that
 * holds from now on. False in @ret_any: there is no --config to read again. Waits about a second
 * for the file at most. */
enum log_level reload_options(enum log_level level, bool *ret_any);
/* A thread still reads --config. */
bool reload_hangs(void);
/* Have @node read --acl-file, certificates and secrets again. False: there are none. */
bool reload_files(struct locker_node *node);
