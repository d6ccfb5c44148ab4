/* A thread that writes the state file, so that a slow disk does not hold up the control thread.
 * Owner: the control thread. */
#pragma once

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "node/state_file.h"

struct state_writer {
	bool busy; /* from begin to finish; the owner must not write the file meanwhile */
	bool has_thread;
	pthread_t thread;
	sem_t asked; /* to write, or to end if it is not busy */
	sem_t written;
	struct state_file *file;
	struct state state;
	int wake_fd;
	int result;
	_Atomic bool ended; /* state_writer_finish() would not wait for the disk */
};

/* The end of each write makes the eventfd @wake_fd readable. If the system gives no thread,
 * state_writer_begin() does the write itself. */
void state_writer_start(struct state_writer *w, struct state_file *file, int wake_fd);
/* Begins state_file_write_both(). */
void state_writer_begin(struct state_writer *w, const struct state *s);
/* Waits for the write, and returns its result. */
int state_writer_finish(struct state_writer *w);
/* Waits for the thread, if there is one. */
void state_writer_stop(struct state_writer *w);
