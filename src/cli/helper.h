/* What a process needs that we fork without exec: the guard, the sentinel. */
#pragma once

/* Takes @name, so that pkill and killall do not find this process under its parent's name. Closes
 * the files from @first_fd on, so that a pipe ends when the parent leaves it. */
void helper_detach(const char *name, int first_fd);
