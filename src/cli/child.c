#include "child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "helper.h"

enum { EXIT_CANNOT_RUN = 126, EXIT_NOT_FOUND = 127, EXIT_SIGNALLED = 128 };

/* ---- the guard ---- */

/* Until the last term is over, or the parent is gone. After a pause later terms may be waiting. */
static void wait_out(struct child_term term, int fd, int alarm_fd)
{
	for (;;) {
		struct pollfd p[] = {
			{.fd = fd, .events = POLLIN}, {.fd = alarm_fd, .events = POLLIN}};
		struct instant now = instant_now();
		int64_t left_ns = term.run_ns - instant_between_ns(term.since, now);

		alarm_set(alarm_fd, now, left_ns);
		bool news = poll(p, 2, left_ns > 0 ? -1 : 0) > 0 && p[0].revents != 0;
		if (news ? read(fd, &term, sizeof term) != (ssize_t)sizeof term : left_ns <= 0)
			return;
	}
}

/* It never ends by itself without killing the group. */
[[noreturn]] static void guard(const struct child *c, int fd, int alarm_fd)
{
	(void)setpgid(0, 0);
	if (dup2(fd, 0) == 0 && dup2(alarm_fd, 1) == 1) {
		helper_detach("lock-guard", 2);
		wait_out(c->term, 0, 1);
	}
	(void)kill(-c->pid, SIGKILL);
	_exit(0);
}

void child_run_until(struct child *c, struct instant since, int64_t run_ns)
{
	struct child_term term = {.since = since, .run_ns = run_ns};

	c->term = term;
	/* A guard that does not read keeps to the earlier end. */
	if (c->guard != 0)
		(void)!write(c->guard_fd, &term, sizeof term);
}

/* 0 or -errno. */
static int start_guard(struct child *c)
{
	int fds[2], err = 0;

	if (pipe2(fds, O_CLOEXEC) < 0)
		return -errno;
	int alarm_fd = alarm_open();
	pid_t pid = alarm_fd < 0 || fcntl(fds[1], F_SETFL, O_NONBLOCK) < 0 ? -1 : fork();
	if (pid == 0)
		guard(c, fds[0], alarm_fd);
	if (pid < 0)
		err = errno;
	if (alarm_fd >= 0)
		close(alarm_fd);
	close(fds[0]);
	if (err) {
		close(fds[1]);
		return -err;
	}
	(void)setpgid(pid, pid);
	c->guard = pid;
	c->guard_fd = fds[1];
	return 0;
}

/* ---- start ---- */

[[noreturn]] static void run_command(char *const *argv, char *const *envp, const sigset_t *mask,
	pid_t parent, int go_fd, int failure_fd)
{
	char go;

	(void)setpgid(0, 0);
	/* The parent may have died before this counts. */
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || getppid() != parent)
		_exit(EXIT_CANNOT_RUN);
	/* Not before the guard is there. */
	if (read(go_fd, &go, 1) != 1)
		_exit(EXIT_CANNOT_RUN);
	/* Guard and sentinel close their copies of the pipe when they have their groups and names.
	 */
	if (read(go_fd, &go, 1) != 0)
		_exit(EXIT_CANNOT_RUN);
	terminal_prepare_command(getpgid(parent));
	(void)sigprocmask(SIG_SETMASK, mask, NULL);
	execvpe(argv[0], argv, envp);
	int err = errno;
	(void)!write(failure_fd, &err, sizeof err);
	_exit(err == ENOENT ? EXIT_NOT_FOUND : EXIT_CANNOT_RUN);
}

static void close_pipe(const int *pipe)
{
	for (int i = 0; i < 2; i++) {
		if (pipe[i] >= 0)
			close(pipe[i]);
	}
}

/* 0 or -errno; then what was started waits for a word through @go. */
static int fork_both(struct child *c, char *const *argv, char *const *envp, const sigset_t *mask,
	const int *go, const int *failure)
{
	pid_t parent = getpid();

	c->pid = fork();
	if (c->pid == 0) {
		close(go[1]);
		run_command(argv, envp, mask, parent, go[0], failure[1]);
	}
	if (c->pid < 0)
		return -errno;
	/* Both sides do it: neither knows who comes first. */
	(void)setpgid(c->pid, c->pid);
	int r = start_guard(c);
	if (r < 0) {
		(void)kill(c->pid, SIGKILL);
		(void)waitpid(c->pid, NULL, 0);
	}
	return r;
}

int child_start(struct child *c, char *const *argv, char *const *envp, const sigset_t *mask,
	struct instant since, int64_t run_ns)
{
	int go[2] = {-1, -1}, failure[2] = {-1, -1};
	int r = 0;

	*c = (struct child){.term = {since, run_ns}};
	/* Orphans of the group become ours: its end is known when all of them are waited for. */
	(void)prctl(PR_SET_CHILD_SUBREAPER, 1);
	if (pipe2(go, O_CLOEXEC) < 0 || pipe2(failure, O_CLOEXEC | O_NONBLOCK) < 0)
		r = -errno;
	if (r == 0)
		r = fork_both(c, argv, envp, mask, go, failure);
	if (r < 0) {
		close_pipe(go);
		close_pipe(failure);
		return r;
	}
	c->failure_fd = failure[0];
	terminal_open(&c->terminal, c->pid);
	(void)!write(go[1], "", 1);
	close_pipe(go);
	close(failure[1]);
	return 0;
}

/* ---- while it runs ---- */

void child_signal(struct child *c, int number)
{
	c->killed |= number == SIGKILL;
	/* As long as one of the group is not waited for, its number is nobody else's. */
	if (!c->gone)
		(void)kill(-c->pid, number);
}

/* Is none of the group left? One whose parent lives outside of it is not ours to wait for. */
static bool is_gone(const struct child *c)
{
	siginfo_t info;

	if (waitid(P_PGID, (id_t)c->pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 ||
		errno != ECHILD)
		return false;
	return c->killed || kill(-c->pid, 0) < 0;
}

int child_reap(struct child *c)
{
	int status, stopped_by = 0;
	pid_t pid;

	/* All there are: what has left the group and lost its parent has become ours, too. */
	while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0) {
		if (pid == c->guard && WIFSTOPPED(status)) {
			(void)kill(pid, SIGCONT);
		} else if (pid == c->guard) {
			close(c->guard_fd);
			c->guard = 0;
		} else if ((pid == c->pid || pid == c->terminal.sentinel) && WIFSTOPPED(status)) {
			stopped_by = WSTOPSIG(status);
		} else if (pid == c->terminal.sentinel) {
			c->terminal.sentinel = 0;
		} else if (pid == c->pid) {
			c->status = status;
			c->ended = true;
			terminal_end_sentinel(&c->terminal);
		}
	}
	c->gone = is_gone(c);
	if (c->guard == 0 && !c->gone && !c->killed) {
		c->guard_errno = -start_guard(c);
		if (c->guard_errno != 0)
			child_signal(c, SIGKILL);
	}
	return stopped_by;
}

int child_finish(struct child *c, int *ret_errno)
{
	terminal_close(&c->terminal);
	if (c->guard != 0) {
		(void)kill(c->guard, SIGKILL);
		(void)waitpid(c->guard, NULL, 0);
		close(c->guard_fd);
	}
	if (read(c->failure_fd, ret_errno, sizeof *ret_errno) != (ssize_t)sizeof *ret_errno)
		*ret_errno = 0;
	close(c->failure_fd);
	return WIFSIGNALED(c->status) ? EXIT_SIGNALLED + WTERMSIG(c->status)
				      : WEXITSTATUS(c->status);
}
