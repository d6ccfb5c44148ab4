#include "node/state_writer.h"

#include <errno.h>
#include <sys/eventfd.h>

#include "base/check.h"

static void wait_for(sem_t *event)
{
	while (sem_wait(event) != 0)
		CHECK(errno == EINTR);
}

static void write_file(struct state_writer *w)
{
	w->result = state_file_write_both(w->file, &w->state);
	w->ended = true;
	(void)sem_post(&w->written);
	(void)eventfd_write(w->wake_fd, 1);
}

static void *serve(void *arg)
{
	struct state_writer *w = arg;

	(void)pthread_setname_np(pthread_self(), "writer");
	for (wait_for(&w->asked); w->busy; wait_for(&w->asked))
		write_file(w);
	return NULL;
}

void state_writer_start(struct state_writer *w, struct state_file *file, int wake_fd)
{
	*w = (struct state_writer){.file = file, .wake_fd = wake_fd};
	(void)sem_init(&w->asked, 0, 0);
	(void)sem_init(&w->written, 0, 0);
	w->has_thread = pthread_create(&w->thread, NULL, serve, w) == 0;
}

void state_writer_begin(struct state_writer *w, const struct state *s)
{
	CHECK(!w->busy);
	w->busy = true;
	w->ended = false;
	w->state = *s;
	if (w->has_thread)
		(void)sem_post(&w->asked);
	else
		write_file(w);
}

int state_writer_finish(struct state_writer *w)
{
	CHECK(w->busy);
	wait_for(&w->written);
	w->busy = false;
	return w->result;
}

void state_writer_stop(struct state_writer *w)
{
	if (!w->has_thread)
		return;
	if (w->busy)
		(void)state_writer_finish(w);
	(void)sem_post(&w->asked);
	(void)pthread_join(w->thread, NULL);
	w->has_thread = false;
}
