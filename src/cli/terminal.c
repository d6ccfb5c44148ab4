#include "terminal.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "helper.h"

enum { RETRY_US = 20000, RETRIES_MAX = 50 };
enum { SAW_CTRL_C = 2 }; /* exit status of the sentinel */

/* True if Ctrl-C was pressed meanwhile. The command passes it on if it is another `locker run`. */
static bool await_end(pid_t group)
{
	sigset_t set;
	siginfo_t info;

	sigemptyset(&set);
	sigaddset(&set, SIGRTMIN);
	while (sigwaitinfo(&set, NULL) < 0)
		;
	sigemptyset(&set);
	sigaddset(&set, SIGINT);
	return sigtimedwait(&set, &info, &(struct timespec){}) == SIGINT &&
	       (info.si_code == SI_KERNEL || info.si_pid == group);
}

/* The kernel reports only the stops of our own children. A command like timeout(1) ignores SIGTTIN
 * while its child stops. The terminal signals the whole group, so the sentinel stops too. */
[[noreturn]] static void run_sentinel(pid_t parent, pid_t group)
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
	_exit(await_end(group) ? SAW_CTRL_C : 0);
}

/* Inside $(...) an interactive shell ignores these signals. The command's read would fail, and
 * nobody would know that it wants the terminal. */
void terminal_prepare_command(pid_t our_group)
{
	int fd = open("/dev/tty", O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return;
	if (tcgetpgrp(fd) == our_group) {
		(void)signal(SIGTTIN, SIG_DFL);
		(void)signal(SIGTTOU, SIG_DFL);
	}
	close(fd);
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
	int status = 0;

	if (t->sentinel == 0)
		return;
	(void)kill(t->sentinel, SIGRTMIN);
	do
		(void)kill(t->sentinel, SIGCONT);
	while (waitpid(t->sentinel, &status, WUNTRACED) > 0 && WIFSTOPPED(status));
	t->ctrl_c = WIFEXITED(status) && WEXITSTATUS(status) == SAW_CTRL_C &&
		    tcgetpgrp(t->fd) == t->group;
	t->sentinel = 0;
}

static bool hand_over(const struct terminal *t, pid_t from, pid_t to)
{
	return tcgetpgrp(t->fd) == from && tcsetpgrp(t->fd, to) == 0;
}

void terminal_close(struct terminal *t)
{
	if (t->fd < 0)
		return;
	terminal_end_sentinel(t);
	(void)hand_over(t, t->group, getpgrp());
	close(t->fd);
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
	return sigtimedwait(&set, NULL, &(struct timespec){}) == SIGCONT;
}

void terminal_suspend(void)
{
	(void)stop(getpid(), SIGTSTP);
}

/* 0 if it is not known. */
static pid_t parent_of(pid_t pid)
{
	char path[32], stat[128] = "";

	(void)snprintf(path, sizeof path, "/proc/%d/stat", pid);
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	(void)!read(fd, stat, sizeof stat - 1);
	close(fd);
	const char *rest = strrchr(stat, ')'); /* "PID (NAME) STATE PARENT" */
	return rest && strlen(rest) > 3 ? (pid_t)strtol(rest + 3, NULL, 10) : 0;
}

/* The leader, or else any member; 0 if there is none. `locker run` adopts what its command leaves.
 */
static pid_t member_of(pid_t group)
{
	if (group <= 0 || getpgid(group) >= 0)
		return group;
	DIR *all = opendir("/proc");
	pid_t member = 0;

	if (!all)
		return 0;
	for (const struct dirent *e; member == 0 && (e = readdir(all)) != NULL;) {
		pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);
		if (pid > 0 && getpgid(pid) == group)
			member = pid;
	}
	(void)closedir(all);
	return member;
}

/* Our own group, or that of a command which another `locker run` of the same script has started. */
static bool is_of_our_job(pid_t group)
{
	for (pid_t pid = member_of(group); pid > 0; pid = parent_of(pid))
		if (getpgid(pid) == getpgrp())
			return true;
	return group == getpgrp();
}

/* A group without its leader may be of our job, and about to give the terminal back. Or it is the
 * rest of a foreign pipeline, so the wait has an end. True: we have waited. */
static bool await_leaderless(struct terminal *t, pid_t foreground)
{
	if (foreground <= 0 || (getpgid(foreground) >= 0 && tcgetpgrp(t->fd) == foreground))
		return false;
	t->retries = foreground == t->awaited ? t->retries + 1 : 0;
	t->awaited = foreground;
	if (t->retries >= RETRIES_MAX)
		return false;
	(void)usleep(RETRY_US);
	return true;
}

bool terminal_follow_stop(struct terminal *t, int number)
{
	/* Some editors catch Ctrl-Z, and then stop themselves. */
	if (t->fd >= 0 && number == SIGSTOP && tcgetpgrp(t->fd) == t->group)
		number = SIGTSTP;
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
	} else if (is_of_our_job(foreground) || foreground == t->group) {
		(void)hand_over(t, foreground, t->group);
	} else if (!await_leaderless(t, foreground) && !stop(0, number)) {
		/* The terminal is out of reach, and the command would only stop again. */
		(void)raise(SIGSTOP);
	}
	(void)hand_over(t, getpgrp(), t->group);
	return true;
}
