#include "terminal.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "helper.h"

/* The kernel reports only the stops of our own children. A command like timeout(1) ignores SIGTTIN
 * while its child stops. The terminal signals the whole group, so the sentinel stops too. */
static _Noreturn void run_sentinel(pid_t parent, pid_t group)
{
	sigset_t blocked;

	sigfillset(&blocked);
	sigdelset(&blocked, SIGTTIN);
	sigdelset(&blocked, SIGTTOU);
	(void)signal(SIGTTIN, SIG_DFL);
	(void)signal(SIGTTOU, SIG_DFL);
	(void)sigprocmask(SIG_SETMASK, &blocked, NULL);
	if (setpgid(0, group) < 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || getppid() != parent)
		_exit(1);
	helper_detach("lock-tty", 0);
	for (;;)
		pause();
}

void terminal_open(struct terminal *t, pid_t group)
{
	pid_t parent = getpid();

	*t = (struct terminal){.fd = open("/dev/tty", O_RDWR | O_CLOEXEC), .group = group};
	if (t->fd < 0)
		return;
	pid_t pid = fork();
	if (pid == 0)
		run_sentinel(parent, group);
	/* Without a sentinel we still follow the stops of the command itself. */
	if (pid > 0)
		t->sentinel = pid;
}

void terminal_end_sentinel(struct terminal *t)
{
	if (t->sentinel == 0)
		return;
	(void)kill(t->sentinel, SIGKILL);
	(void)waitpid(t->sentinel, NULL, 0);
	t->sentinel = 0;
}

static bool hand_over(const struct terminal *t, pid_t from, pid_t to)
{
	return tcgetpgrp(t->fd) == from && tcsetpgrp(t->fd, to) == 0;
}

bool terminal_close(struct terminal *t)
{
	if (t->fd < 0)
		return false;
	terminal_end_sentinel(t);
	bool had_it = hand_over(t, t->group, getpgrp());
	close(t->fd);
	return had_it;
}

/* @target: this process, or 0 for its group. False if nothing stopped: the kernel drops these
 * signals for a group that has no shell above it. */
static bool stop(pid_t target, int number)
{
	sigset_t set, before;

	sigemptyset(&set);
	sigaddset(&set, number);
	(void)kill(target, number);
	(void)sigprocmask(SIG_UNBLOCK, &set, &before);
	(void)sigprocmask(SIG_SETMASK, &before, NULL);
	sigemptyset(&set);
	sigaddset(&set, SIGCONT);
	return sigtimedwait(&set, NULL, &(struct timespec){0}) == SIGCONT;
}

void terminal_suspend(void)
{
	(void)stop(getpid(), SIGTSTP);
}

bool terminal_follow_stop(const struct terminal *t, int number)
{
	if (t->fd < 0 || (number != SIGTSTP && number != SIGTTIN && number != SIGTTOU))
		return false;
	pid_t foreground = tcgetpgrp(t->fd);

	if (number == SIGTSTP) {
		if (!hand_over(t, t->group, getpgrp())) {
			terminal_suspend();
			return true;
		}
		/* The script or pipeline around us has not seen this Ctrl-Z. */
		(void)stop(0, SIGTSTP);
	} else if (foreground != getpgrp() && foreground != t->group && !stop(0, number)) {
		/* The terminal is out of reach, and the command would only stop again. */
		(void)raise(SIGSTOP);
	}
	(void)hand_over(t, getpgrp(), t->group);
	return true;
}
