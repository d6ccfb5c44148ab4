/* The guard of `locker run`. Danger: the command runs on beside the next holder. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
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

/* Until then a signal that stops locker stops the guard, too. */
static void command_waits_until_the_guard_has_its_own_group(void **state)
{
	char name[] = "true";
	char *argv[] = {name, NULL};
	struct child c;
	sigset_t mask;
	int err;
	assert_int_equal(sigemptyset(&mask), 0);
	assert_int_equal(pthread_atfork(count_fork, NULL, delay_the_guard), 0);
	assert_int_equal(child_start(&c, argv, environ, &mask, instant_now(), 600 * SECOND_NS), 0);
	assert_int_equal(waitpid(c.pid, &c.status, 0), c.pid);
	pid_t group = getpgid(c.guard);
	assert_int_equal(child_finish(&c, &err), 0);
	assert_int_equal(group, c.guard);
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
		cmocka_unit_test(command_waits_until_the_guard_has_its_own_group),
		cmocka_unit_test(pause_before_the_alarm_is_set_does_not_put_it_off),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
