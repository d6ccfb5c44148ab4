/* A command in a process group of its own, that cannot outlive its time or its parent.
 *
 * Two look after its end: whoever started it, and a guard, a process of a few lines that kills the
 * group at the time it was last told, or when its parent is gone. So a parent that is stopped or
 * killed leaves nothing behind. What leaves the group (setsid) is out of reach.
 * Owner  the thread that called child_start() has to live as long as the child: to the kernel it
 *        is the parent whose death kills it. */
#pragma once

#include <signal.h>
#include <sys/types.h>

#include "elapsed.h"
#include "terminal.h"

/* What the guard is told. Smaller than PIPE_BUF: it comes whole. */
struct child_term {
	struct instant since;
	int64_t run_ns;
};

struct child {
	pid_t pid;   /* and its process group */
	pid_t guard; /* 0: it has died */
	struct child_term term;
	int guard_fd;    /* tells the guard until when */
	int guard_errno; /* why no new guard could be started; the group is killed then */
	int failure_fd;  /* errno, when the command could not be run */
	bool ended;      /* the command itself: status is known */
	bool killed;     /* the whole group */
	bool gone;       /* and all of its group */
	int status;      /* as waitpid() */
	struct terminal terminal;
};

/* Run @argv with @envp and the signal mask @mask until @since + @run_ns at most. SIGTTOU has to be
 * blocked. 0 or -errno. */
int child_start(struct child *c, char *const *argv, char *const *envp, const sigset_t *mask,
	struct instant since, int64_t run_ns);
void child_run_until(struct child *c, struct instant since, int64_t run_ns);

/* To the whole group. */
void child_signal(struct child *c, int number);
/* Take notice of what SIGCHLD tells. Returns the signal that has stopped the command, or 0. Once
 * the command has ended it is to be called from time to time: of some that are left in its group
 * nobody tells. */
int child_reap(struct child *c);

/* For one that is gone: the exit status as a shell has it. *ret_errno: 0, or why it could not be
 * run. */
int child_finish(struct child *c, int *ret_errno);
