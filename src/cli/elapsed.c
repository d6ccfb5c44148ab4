#include "elapsed.h"

#include <errno.h>
#include <sys/timerfd.h>
#include <time.h>

int alarm_open(void)
{
	int fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);

	return fd < 0 ? -errno : fd;
}

void alarm_set(int fd, struct instant since, int64_t after_ns)
{
	/* The timer follows a slewed clock, which chrony lets run slow by up to 8.3 %. An eighth
	 * early is more than that, and the caller looks at the other clock then. */
	int64_t ns = after_ns - after_ns / 8;

	if (ns < NS_PER_MS / 10)
		ns = NS_PER_MS / 10;
	ns += since.boot_ns;
	struct itimerspec at = {.it_value = {.tv_sec = ns / (1000 * NS_PER_MS),
					.tv_nsec = ns % (1000 * NS_PER_MS)}};
	(void)timerfd_settime(fd, TFD_TIMER_ABSTIME, &at, NULL);
}
