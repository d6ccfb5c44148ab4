#include "node/state_writer.h"

#include <sys/eventfd.h>

#include "base/check.h"

static void write_file(struct state_writer *w)
{
	w->result = state_file_write_both(w->file, &w->state);
	w->ended = true;
	(void)eventfd_write(w->wake_fd, 1);
}

static void *run_thread(void *arg)
{
	(void)pthread_setname_np(pthread_self(), "writer");
	write_file(arg);
	return NULL;
}

void state_writer_begin(
	struct state_writer *w, struct state_file *file, const struct state *s, int wake_fd)
{
	CHECK(!w->busy);
	*w = (struct state_writer){.busy = true, .file = file, .state = *s, .wake_fd = wake_fd};
	w->has_thread = pthread_create(&w->thread, NULL, run_thread, w) == 0;
	if (!w->has_thread)
		write_file(w);
}

int state_writer_finish(struct state_writer *w)
{
	CHECK(w->busy);
	if (w->has_thread)
		(void)pthread_join(w->thread, NULL);
	w->busy = false;
	return w->result;
}
