#include "server/signals.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "server/notify.h"
#include "server/reload.h"

enum { LEFT_AT_ONCE = 130, LOG_FILE_MODE = 0640 };

/* Owner: the main thread until signals_serve(), then the thread that takes the signals. */
static struct {
	struct locker_node *node;
	enum log_level level;
	bool leaves_with_terminal;
	bool stdout_too;         /* stdout is the same file */
	char log_path[PATH_MAX]; /* "": stderr is no file */
} to;

static sigset_t taken(void)
{
	static const int numbers[] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2};
	sigset_t set;
	(void)sigemptyset(&set);
	for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
		(void)sigaddset(&set, numbers[i]);
	return set;
}

/* The name of the file behind stderr as it is now: the kernel's changes when the file is renamed.
 */
static void find_log_file(void)
{
	struct stat st;
	struct stat out;
	if (fstat(STDERR_FILENO, &st) != 0 || !S_ISREG(st.st_mode))
		return;
	to.stdout_too = fstat(STDOUT_FILENO, &out) == 0 && out.st_dev == st.st_dev &&
			out.st_ino == st.st_ino;
	ssize_t n = readlink("/proc/self/fd/2", to.log_path, sizeof to.log_path - 1);
	to.log_path[n > 0 ? n : 0] = '\0';
}

void signals_settle(void)
{
	struct sigaction hangup;
	sigset_t set = taken();
	/* Who starts it with nohup means it to outlive the terminal. */
	bool nohup = sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler == SIG_IGN;
	to.leaves_with_terminal = !nohup && isatty(STDERR_FILENO);
	find_log_file();
	(void)pthread_sigmask(SIG_BLOCK, &set, NULL);
	(void)signal(SIGPIPE, SIG_IGN);
	/* A file-size limit is a failed write of the state file, which is tried again. */
	(void)signal(SIGXFSZ, SIG_IGN);
}

/* After logrotate has renamed the file. */
static void reopen_log(void)
{
	int fd = open(to.log_path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, LOG_FILE_MODE);
	/* What keeps the old file open keeps its place on the disk. */
	if (fd >= 0 && to.stdout_too)
		(void)dup2(fd, STDOUT_FILENO);
	if (fd < 0 || dup2(fd, STDERR_FILENO) < 0)
		log_warn("SIGHUP: cannot open %s anew, so messages go where they went: %s",
			to.log_path, strerror(errno));
	else
		log_info("SIGHUP: %s opened anew", to.log_path);
	if (fd >= 0)
		(void)close(fd);
}

static void reload(void)
{
	bool has_file = to.log_path[0] != '\0', has_options = false;
	notify_reload(true);
	if (has_file)
		reopen_log();
	to.level = reload_options(to.level, &has_options);
	bool has_more = reload_files(to.node);
	if (!has_file && !has_options && !has_more)
		log_info(
			"SIGHUP: nothing to do: stderr is no file that could be opened anew, and "
			"there is no --config, --acl-file, --cluster-secret or certificate to read "
			"again");
	notify_reload(false);
}

/* True: the node is to stop. */
static bool take(int number)
{
	switch (number) {
	case SIGHUP:
		if (to.leaves_with_terminal)
			return true;
		reload();
		return false;
	case SIGUSR1:
		log_set_level(LOG_DEBUG);
		log_info("SIGUSR1: debug messages are on, until SIGUSR2");
		return false;
	case SIGUSR2:
		log_info("SIGUSR2: messages up to level %s", log_level_name(to.level));
		log_set_level(to.level);
		return false;
	default:
		return true;
	}
}

static _Atomic bool is_over;

/* 0: the thread is to end. */
static int next_end(const sigset_t *set)
{
	int number = 0;
	do
		(void)sigwait(set, &number);
	while (!is_over && !take(number));
	return is_over ? 0 : number;
}

/* The first signal to end stops the node in good order, another one the process at once. But a
 * terminal that closes sends two: the shell's and the kernel's. */
static void *serve(void *arg)
{
	sigset_t set = taken();
	int number = next_end(&set);
	if (number == 0)
		return NULL;
	log_info("%s: draining", number == SIGINT   ? "SIGINT"
				 : number == SIGHUP ? "SIGHUP, the terminal was closed"
						    : "SIGTERM");
	(void)notify_say("STOPPING=1\nSTATUS=finishes what clients have asked for");
	locker_node_stop(to.node);
	do
		number = next_end(&set);
	while (number == SIGHUP);
	if (number == 0)
		return NULL;
	log_warn("second signal: leaving at once");
	_exit(LEFT_AT_ONCE);
}

int signals_serve(struct locker_node *node, enum log_level level, pthread_t *ret)
{
	to.node = node;
	to.level = level;
	return pthread_create(ret, NULL, serve, NULL);
}

/* pthread_cancel() would load libgcc_s, and abort where it cannot. */
void signals_end(pthread_t thread)
{
	is_over = true;
	(void)pthread_kill(thread, SIGUSR2);
	(void)pthread_join(thread, NULL);
}
