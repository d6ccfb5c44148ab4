/* The thread that writes the state file, and what takes its place where the system gives none. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/state_writer.h"
#include "sample_state.h"

static void write_and_wait(struct state_writer *w, int expected)
{
	eventfd_t wakes = 0;

	state_writer_begin(w, &sample);
	assert_int_equal(eventfd_read(w->wake_fd, &wakes), 0);
	assert_true(w->ended);
	assert_int_equal(state_writer_finish(w), expected);
}

/* One write succeeds, and the next one fails. */
static void write_twice(bool with_thread)
{
	char dir[] = "/tmp/test_state_writer.XXXXXX", why[1024];
	struct state_file file;
	struct state found;
	struct state_writer w;

	assert_non_null(mkdtemp(dir));
	assert_int_equal(
		state_file_open(&file, dir, sample.node, &found, why, sizeof why), STATE_FRESH);
	state_writer_start(&w, &file, eventfd(0, EFD_CLOEXEC));
	assert_int_equal(w.has_thread, with_thread);
	write_and_wait(&w, 0);
	assert_int_equal(state_file_peek(file.path, &found, why, sizeof why), STATE_LOADED);
	assert_int_equal(found.ceiling_n, sample.ceiling_n);
	assert_int_equal(unlink(file.path), 0);
	write_and_wait(&w, -ENOENT);
	state_writer_stop(&w);
	state_file_close(&file);
	assert_int_equal(close(w.wake_fd), 0);
	assert_int_equal(rmdir(dir), 0);
}

static void writer_wakes_its_owner_and_tells_the_result(void **state)
{
	write_twice(true);
}

static void set_stack_bytes(size_t bytes)
{
	pthread_attr_t attributes;

	assert_int_equal(pthread_attr_init(&attributes), 0);
	assert_int_equal(pthread_attr_setstacksize(&attributes, bytes), 0);
	assert_int_equal(pthread_setattr_default_np(&attributes), 0);
	assert_int_equal(pthread_attr_destroy(&attributes), 0);
}

/* Danger: a node at the limit of threads waits for a write that nobody makes, and never votes. */
static void owner_writes_where_no_thread_can_be_had(void **state)
{
	set_stack_bytes(SIZE_MAX / 4);
	write_twice(false);
	set_stack_bytes(1 << 20);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(writer_wakes_its_owner_and_tells_the_result),
		cmocka_unit_test(owner_writes_where_no_thread_can_be_had),
	};
	return cmocka_run_group_tests_name("state_writer", tests, NULL, NULL);
}
