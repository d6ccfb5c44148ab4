/* The guard of `locker run`. Danger: the command runs on beside the next holder. */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "cli/child.h"

#define SECOND_NS (1000 * NS_PER_MS)

static unsigned forks;

static void count_fork(void)
{
	forks++;
}

static void delay_the_guard(void)
{
	if (forks == 2)
		(void)nanosleep(&(struct timespec){.tv_nsec = 300 * NS_PER_MS}, NULL);
}

/* In place of the C library's, as under a filter of system calls. */
int close_range(unsigned fd, unsigned max_fd, int flags)
{
	errno = ENOSYS;
	return -1;
}

static struct child start_sleep(unsigned seconds, int64_t run_ns)
{
	char name[] = "sleep", time[16];
	char *argv[] = {name, time, NULL};
	struct child c;
	sigset_t mask;
	(void)snprintf(time, sizeof time, "%u", seconds);
	assert_int_equal(sigemptyset(&mask), 0);
	assert_int_equal(child_start(&c, argv, environ, &mask, instant_now(), run_ns), 0);
	return c;
}

/* As a parent that is stopped meanwhile. */
static int status_of(struct child *c)
{
	int err;
	if (!c->ended)
		assert_int_equal(waitpid(c->pid, &c->status, 0), c->pid);
	return child_finish(c, &err);
}

static void wait_for(pid_t pid, int what)
{
	siginfo_t info;
	assert_int_equal(waitid(P_PID, (id_t)pid, &info, what | WNOWAIT), 0);
}

/* Until then a signal for locker may hit the guard, too. */
static void command_waits_until_the_guard_has_its_own_name(void **state)
{
	char path[64], name[32] = "";
	assert_int_equal(pthread_atfork(count_fork, NULL, delay_the_guard), 0);
	struct child c = start_sleep(0, 600 * SECOND_NS);
	wait_for(c.pid, WEXITED);
	(void)snprintf(path, sizeof path, "/proc/%d/comm", c.guard);
	FILE *file = fopen(path, "re");
	assert_non_null(fgets(name, sizeof name, file));
	(void)fclose(file);
	assert_int_equal(status_of(&c), 0);
	assert_string_equal(name, "lock-guard\n");
}

static void guard_needs_no_close_range_and_no_word_of_its_parent(void **state)
{
	struct child c = start_sleep(20, SECOND_NS / 10);
	assert_int_equal(status_of(&c), 128 + SIGKILL);
}

static void command_is_killed_if_no_new_guard_can_be_started(void **state)
{
	struct rlimit files;
	struct child c = start_sleep(20, 600 * SECOND_NS);
	assert_int_equal(kill(c.guard, SIGKILL), 0);
	wait_for(c.guard, WEXITED);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, files.rlim_max}), 0);
	(void)child_reap(&c);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
	assert_int_equal(c.guard_errno, EMFILE);
	assert_int_equal(status_of(&c), 128 + SIGKILL);
}

static void stopped_guard_goes_on_and_keeps_to_its_last_term(void **state)
{
	siginfo_t info = {};
	struct child c = start_sleep(1, 600 * SECOND_NS);
	assert_int_equal(kill(c.guard, SIGSTOP), 0);
	wait_for(c.guard, WSTOPPED);
	child_run_until(&c, instant_now(), 0);
	child_run_until(&c, instant_now(), 600 * SECOND_NS);
	(void)child_reap(&c);
	assert_int_equal(waitid(P_PID, (id_t)c.guard, &info, WCONTINUED | WNOHANG), 0);
	(void)kill(c.guard, SIGCONT);
	assert_int_equal(status_of(&c), 0);
	assert_int_equal(info.si_code, CLD_CONTINUED);
}

static void pause_before_the_alarm_is_set_does_not_put_it_off(void **state)
{
	struct itimerspec left;
	struct instant before_the_pause = instant_now();
	before_the_pause.boot_ns -= 40 * SECOND_NS;
	int fd = alarm_open();
	alarm_set(fd, before_the_pause, 80 * SECOND_NS);
	assert_int_equal(timerfd_gettime(fd, &left), 0);
	assert_in_range(left.it_value.tv_sec, 1, 40);
	close(fd);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(command_waits_until_the_guard_has_its_own_name),
		cmocka_unit_test(guard_needs_no_close_range_and_no_word_of_its_parent),
		cmocka_unit_test(command_is_killed_if_no_new_guard_can_be_started),
		cmocka_unit_test(stopped_guard_goes_on_and_keeps_to_its_last_term),
		cmocka_unit_test(pause_before_the_alarm_is_set_does_not_put_it_off),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
