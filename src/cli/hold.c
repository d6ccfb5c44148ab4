#include "hold.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "child.h"
#include "login.h"
#include "output.h"

extern char **environ;

enum {
	GROUP_LOOK_NS = 100 * 1000 * 1000,
	NEWS_NS = 10 * 1000 * 1000, /* by which a lease ends later, if it was extended */
};

enum phase {
	PHASE_SEEKS,  /* the lock */
	PHASE_RUNS,   /* the command */
	PHASE_STOPS,  /* it has been asked to end */
	PHASE_KILLED, /* it has been killed, and is not gone yet */
};

struct hold {
	const struct hold_wish *wish;
	struct holder holder;
	struct child child;
	enum phase phase;
	bool lost;
	bool told_to_end; /* by a signal from outside */
	bool ctrl_c;      /* the terminal has sent SIGINT to our group */
	bool resumes;     /* the command gets SIGCONT, once the lease is checked */
	int64_t margin_ns, grace_ns;
	struct lease told; /* what the guard of the command knows */
	struct instant stops_since;
	int signal_fd, alarm_fd;
	sigset_t mask_before;
	char why_shown[sizeof((struct holder *)0)->why];
	char unsaid[PIPE_BUF];
};

static const int forwarded[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGTSTP};

static void write_unsaid(struct hold *h)
{
	fputs(h->unsaid, stderr);
	h->unsaid[0] = '\0';
}

/* The client's thread extends the lock while a write blocks. So the last line waits for room in
 * stderr, or for the end of the program. */
static void write_if_room(struct hold *h)
{
	struct pollfd room = {.fd = STDERR_FILENO, .events = POLLOUT};

	if (h->unsaid[0] != '\0' && poll(&room, 1, 0) != 0)
		write_unsaid(h);
}

static void say_of(struct hold *h, const char *subject, const char *what, const char *why)
{
	FILE *line = fmemopen(h->unsaid, sizeof h->unsaid - 1, "w");

	if (!line) {
		(void)snprintf(h->unsaid, sizeof h->unsaid, "locker: %s\n", what);
		write_if_room(h);
		return;
	}
	fputs("locker: ", line);
	plain_string(line, bytes_str(subject));
	fprintf(line, ": %s%s", what, *why ? ": " : "");
	plain_string(line, bytes_str(why));
	fputc('\n', line);
	(void)fclose(line);
	write_if_room(h);
}

static void say(struct hold *h, const char *what, const char *why)
{
	say_of(h, h->wish->lock.key, what, why);
}

static int fail_to_start(struct hold *h, int error)
{
	say(h, "not acquired",
		error == -ENOMEM ? locker_outcome_sentence(LOCKER_MEMORY) : strerror(-error));
	write_unsaid(h);
	return STATUS_NOT_ACQUIRED;
}

/* ---- the environment of the command ---- */

static bool is_ours(const char *variable)
{
	/* The command has the lock, and no password. */
	static const char *const names[] = {
		"LOCKER_KEY=", "LOCKER_TOKEN=", "LOCKER_VALUE=", "LOCKER_AUTH="};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		if (strncmp(variable, names[i], strlen(names[i])) == 0)
			return true;
	}
	return false;
}

/* NULL: out of memory. environment_free() takes it back. */
static char **environment_new(const struct hold *h)
{
	size_t n = 0, kept = 3;

	while (environ[n])
		n++;
	char **ret = calloc(n + 4, sizeof *ret);
	if (!ret)
		return NULL;
	if (asprintf(&ret[0], "LOCKER_KEY=%s", h->wish->lock.key) < 0 ||
		asprintf(&ret[1], "LOCKER_VALUE=%s", h->holder.value) < 0 ||
		asprintf(&ret[2], "LOCKER_TOKEN=%" PRIu64, locker_lock_token(h->holder.lock)) < 0) {
		free(ret);
		return NULL;
	}
	for (size_t i = 0; i < n; i++) {
		if (!is_ours(environ[i]))
			ret[kept++] = environ[i];
	}
	return ret;
}

static void environment_free(char **e)
{
	for (int i = 0; i < 3; i++)
		free(e[i]);
	free(e);
}

/* ---- signals ---- */

/* What came of writing where nobody reads, or to a terminal that is another's, is not to end us
 * now. */
static void unblock_all(struct hold *h)
{
	const struct timespec at_once = {};
	sigset_t silenced;

	sigemptyset(&silenced);
	sigaddset(&silenced, SIGPIPE);
	sigaddset(&silenced, SIGTTOU);
	while (sigtimedwait(&silenced, NULL, &at_once) > 0)
		;
	(void)sigprocmask(SIG_SETMASK, &h->mask_before, NULL);
}

/* A signal ends the wait for room in stderr. */
static void say_last_words(struct hold *h)
{
	sigset_t mask = h->mask_before;

	sigaddset(&mask, SIGPIPE);
	sigaddset(&mask, SIGTTOU);
	(void)sigprocmask(SIG_SETMASK, &mask, NULL);
	write_unsaid(h);
}

/* One that is ignored (nohup) stays so, for us and for the command. */
static int open_signals(struct hold *h)
{
	sigset_t watched, blocked;
	struct sigaction now;

	/* Ignored by whoever started us, it would take the statuses of our children away. */
	(void)signal(SIGCHLD, SIG_DFL);
	sigemptyset(&watched);
	sigaddset(&watched, SIGCHLD);
	sigaddset(&watched, SIGCONT);
	for (size_t i = 0; i < sizeof forwarded / sizeof *forwarded; i++) {
		if (sigaction(forwarded[i], NULL, &now) == 0 && now.sa_handler != SIG_IGN)
			sigaddset(&watched, forwarded[i]);
	}
	blocked = watched;
	/* Neither a terminal that is another's nor a closed stderr may end us before the command.
	 */
	sigaddset(&blocked, SIGTTOU);
	sigaddset(&blocked, SIGPIPE);
	(void)sigprocmask(SIG_BLOCK, &blocked, &h->mask_before);
	h->signal_fd = signalfd(-1, &watched, SFD_CLOEXEC | SFD_NONBLOCK);
	return h->signal_fd < 0 ? -errno : 0;
}

[[noreturn]] static void die_of(struct hold *h, int number)
{
	holder_forget_at_least(&h->holder);
	holder_end(&h->holder);
	unblock_all(h);
	(void)signal(number, SIG_DFL);
	(void)raise(number);
	_exit(128 + number);
}

/* A waiter that is stopped would keep its grant unused for a whole lease. To leave the line may
 * take a while, and a script around us may be resumed before that. */
static void suspend_waiter(struct hold *h)
{
	sigset_t pending;
	bool has_led = h->holder.has_led;

	holder_forget_at_least(&h->holder);
	holder_end(&h->holder);
	if (sigpending(&pending) != 0 || !sigismember(&pending, SIGCONT))
		terminal_suspend();
	int r = holder_start(&h->holder, &h->wish->lock, h->holder.begun);
	if (r < 0)
		exit(fail_to_start(h, r));
	h->holder.has_led = has_led;
}

static void take_signals(struct hold *h)
{
	struct signalfd_siginfo info;

	while (read(h->signal_fd, &info, sizeof info) == (ssize_t)sizeof info) {
		int number = (int)info.ssi_signo;
		bool ends = number == SIGTERM || number == SIGINT || number == SIGQUIT;

		/* A command that is stopped could not act on a signal that ends it. */
		h->resumes |=
			h->phase != PHASE_SEEKS && (ends || number == SIGHUP || number == SIGCONT);
		if (number == SIGCHLD || number == SIGCONT)
			continue;
		h->told_to_end |= ends;
		h->ctrl_c |= number == SIGINT && info.ssi_code == SI_KERNEL;
		if (h->phase != PHASE_SEEKS)
			child_signal(&h->child, number);
		else if (number == SIGTSTP)
			suspend_waiter(h);
		else
			die_of(h, number);
	}
}

/* A shell ends its script at Ctrl-C only if it gets SIGINT itself and its child dies of it. */
static void pass_on_ctrl_c(const struct hold *h)
{
	if (h->ctrl_c)
		(void)raise(SIGINT);
	else if (h->child.terminal.ctrl_c)
		(void)kill(0, SIGINT);
}

/* ---- phases ---- */

static void ask_to_end(struct hold *h)
{
	h->phase = PHASE_STOPS;
	h->stops_since = instant_now();
	child_signal(&h->child, SIGTERM);
	child_signal(&h->child, SIGCONT);
}

static void kill_it(struct hold *h)
{
	h->phase = PHASE_KILLED;
	child_signal(&h->child, SIGKILL);
}

static int start_child(struct hold *h)
{
	char **env = environment_new(h);

	if (!env)
		return -ENOMEM;
	h->told = h->holder.lease;
	int r = child_start(&h->child, h->wish->argv, env, &h->mask_before, h->told.since,
		h->told.valid_ns - h->margin_ns);
	environment_free(env);
	if (r == 0)
		h->phase = PHASE_RUNS;
	return r;
}

/* The lease was extended since the guard was told its end. After that end it is too late. */
static void tell_guard(struct hold *h)
{
	if (lease_left_ns(&h->holder.lease) <= lease_left_ns(&h->told) + NEWS_NS ||
		lease_left_ns(&h->told) <= h->margin_ns)
		return;
	h->told = h->holder.lease;
	child_run_until(&h->child, h->told.since, h->told.valid_ns - h->margin_ns);
}

static void lose(struct hold *h)
{
	if (!h->lost)
		say(h,
			h->holder.state == HOLDER_LOST ? "the lock is lost; the command is killed"
						       : "the lock cannot be extended; the command "
							 "is stopped",
			h->holder.why);
	h->lost = true;
}

/* What the state of the lock asks for. Returns when to look again. */
static int64_t watch_lease(struct hold *h)
{
	int64_t left_ns = lease_left_ns(&h->told) - h->margin_ns;

	if (h->holder.state == HOLDER_LOST || left_ns <= 0) {
		if (h->phase != PHASE_KILLED)
			kill_it(h);
		if (!h->child.ended)
			lose(h);
	} else if (h->phase == PHASE_RUNS && left_ns <= h->grace_ns) {
		ask_to_end(h);
		lose(h);
	}
	if (h->phase == PHASE_RUNS)
		return left_ns - h->grace_ns;
	if (h->phase == PHASE_KILLED)
		return INT64_MAX;
	int64_t grace_left_ns = h->grace_ns - elapsed_ns(h->stops_since);
	if (grace_left_ns <= 0)
		kill_it(h);
	return grace_left_ns < left_ns ? grace_left_ns : left_ns;
}

/* 0; or a status to end with. */
static int seek(struct hold *h)
{
	bool lost = h->holder.state == HOLDER_LOST && !holder_seek_again(&h->holder);

	if (h->holder.state == HOLDER_REFUSED || lost) {
		say(h, "not acquired", h->holder.why);
		return STATUS_NOT_ACQUIRED;
	}
	if (h->holder.state == HOLDER_SEEKS) {
		if (*h->holder.why && strcmp(h->holder.why, h->why_shown) != 0)
			say(h, "still waiting", h->holder.why);
		memcpy(h->why_shown, h->holder.why, sizeof h->why_shown);
		return 0;
	}
	/* After a long wait little may be left: the first extension is on its way then. */
	if (lease_left_ns(&h->holder.lease) <= h->margin_ns + h->grace_ns)
		return 0;
	int r = start_child(h);
	if (r == 0)
		return 0;
	say(h, "cannot start a process", strerror(-r));
	holder_forget_at_least(&h->holder);
	return STATUS_NOT_ACQUIRED;
}

static int finish(struct hold *h)
{
	int err;
	int status = child_finish(&h->child, &err);

	if (err) {
		holder_forget_at_least(&h->holder);
		say_of(h, h->wish->argv[0], err == ENOENT ? "command not found" : strerror(err),
			"");
	}
	if (h->child.guard_errno != 0) {
		say(h, "cannot start a new guard; the command is killed",
			strerror(h->child.guard_errno));
		h->lost = true;
	}
	return h->lost ? STATUS_LOST : status;
}

static void wait_for_news(struct hold *h, struct instant since, int64_t at_most_ns)
{
	struct pollfd p[] = {{.fd = h->signal_fd, .events = POLLIN},
		{.fd = h->holder.news_fd, .events = POLLIN}, {.fd = h->alarm_fd, .events = POLLIN}};

	alarm_set(h->alarm_fd, since, at_most_ns);
	(void)poll(p, sizeof p / sizeof *p, -1);
}

/* Look after the command. Returns when to look again; 0: it is gone. */
static int64_t serve_child(struct hold *h)
{
	int64_t at_most_ns;
	int stopped_by;

	tell_guard(h);
	at_most_ns = watch_lease(h);
	if (h->resumes)
		child_signal(&h->child, SIGCONT);
	h->resumes = false;
	stopped_by = child_reap(&h->child);
	if (h->child.gone)
		return 0;
	if (h->child.ended && h->phase == PHASE_RUNS) {
		ask_to_end(h);
		return 1;
	}
	if (stopped_by && h->phase == PHASE_RUNS &&
		terminal_follow_stop(&h->child.terminal, stopped_by)) {
		h->resumes = true;
		return 1;
	}
	if (h->child.ended && at_most_ns > GROUP_LOOK_NS)
		at_most_ns = GROUP_LOOK_NS;
	return at_most_ns > 0 ? at_most_ns : 1;
}

static int serve(struct hold *h)
{
	for (;;) {
		struct instant since = instant_now();
		int64_t at_most_ns = holder_look(&h->holder);

		if (h->phase == PHASE_SEEKS) {
			int status = seek(h);

			if (status)
				return status;
		}
		if (h->phase != PHASE_SEEKS) {
			int64_t child_ns = serve_child(h);

			if (child_ns == 0)
				return finish(h);
			at_most_ns = child_ns < at_most_ns ? child_ns : at_most_ns;
		}
		write_if_room(h);
		wait_for_news(h, since, at_most_ns);
		take_signals(h);
	}
}

/* Take the lock, run the command, give the lock back. */
static int serve_term(struct hold *h)
{
	bool has_led = h->lost;

	h->phase = PHASE_SEEKS;
	h->lost = h->resumes = false;
	h->why_shown[0] = '\0';
	int r = holder_start(&h->holder, &h->wish->lock, instant_now());
	if (r == -EINVAL) {
		fprintf(stderr, "locker: --node: '%.128s' is no list of HOST:PORT\n",
			h->wish->lock.nodes);
		return STATUS_RUN_USAGE;
	}
	if (r == -EACCES) {
		fprintf(stderr, "locker: " LOGIN_UNUSABLE "\n");
		return STATUS_RUN_USAGE;
	}
	if (r < 0)
		return fail_to_start(h, r);
	h->holder.has_led = has_led;
	int status = serve(h);
	if (!holder_end(&h->holder) && !h->lost)
		say(h, "may stay held until its lease ends", "no node has confirmed the release");
	return status;
}

int hold_run(const struct hold_wish *w, bool stands_again)
{
	static struct hold h;
	int status;

	h = (struct hold){
		.wish = w, .margin_ns = w->margin_ns, .grace_ns = w->grace_ms * NS_PER_MS};
	h.alarm_fd = alarm_open();
	int r = h.alarm_fd < 0 ? h.alarm_fd : open_signals(&h);
	if (r < 0)
		return fail_to_start(&h, r);
	/* Signals stay blocked between two terms: the first process of a container would lose them.
	 */
	do
		status = serve_term(&h);
	while (stands_again && h.lost && !h.told_to_end);
	say_last_words(&h);
	unblock_all(&h);
	close(h.signal_fd);
	close(h.alarm_fd);
	if (status == 128 + SIGINT)
		pass_on_ctrl_c(&h);
	return status;
}
