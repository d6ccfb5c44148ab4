/* Writes the state file on a thread that lives for this one write, so that a slow disk does not
 * hold up the control thread. Owner: the control thread. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "node/state_file.h"

struct state_writer {
	bool busy; /* from begin to finish; the owner must not write the file meanwhile */
	bool has_thread;
	pthread_t thread;
	struct state_file *file;
	struct state state;
	int wake_fd;
	int result;
	_Atomic bool ended; /* state_writer_finish() would not wait for the disk */
};

/* Begins state_file_write_both(), whose end makes the eventfd @wake_fd readable. If the system
 * gives no thread, the write ends within this call. */
void state_writer_begin(
	struct state_writer *w, struct state_file *file, const struct state *s, int wake_fd);
/* Waits for the write, and returns its result. */
int state_writer_finish(struct state_writer *w);
