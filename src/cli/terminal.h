/* Job control for a command that runs in a process group of its own.
 *
 * The shell knows only our group, and the terminal signals only one group. These functions let the
 * two groups act as one job. The caller blocks SIGTTOU and SIGCONT. */
#pragma once

#include <sys/types.h>

struct terminal {
	int fd;         /* -1: there is no terminal */
	pid_t group;    /* of the command */
	pid_t sentinel; /* our child in that group, or 0; stops when a member needs the terminal */
	bool ctrl_c;    /* has reached that group and not ours; known once the sentinel has ended */
	pid_t awaited;  /* the group without a leader that had the terminal last ... */
	unsigned retries; /* ... and how often we have waited for it */
};

/* In the command's process, before the exec. */
void terminal_prepare_command(pid_t our_group);
void terminal_open(struct terminal *t, pid_t group);
/* Call it when the command has ended: the sentinel would keep the group alive. */
void terminal_end_sentinel(struct terminal *t);
/* Takes the terminal back. */
void terminal_close(struct terminal *t);

/* Signal @number has stopped the command. Hands the terminal over if the command needs it and we
 * have it; else stops our job until the shell resumes it. True: the command has to be resumed. */
bool terminal_follow_stop(struct terminal *t, int number);
/* Stops this process as Ctrl-Z does. Returns at once where no shell could resume it. */
void terminal_suspend(void);
