/* lockerd: one node of a lock store. Exit status 0 stopped by a signal, 1 cannot run, 2 usage. */
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/log.h"
#include "http/http.h"
#include "node/cgroup.h"
#include "node/config.h"
#include "node/node.h"
#include "server/notify.h"
#include "server/reload.h"
#include "server/signals.h"

enum { EXIT_CANNOT_RUN = 1, EXIT_USAGE = 2 };

/* @why may quote a file or an argument that is anything but text, and is read on a terminal. */
static int complain(int status, const char *why)
{
	enum { ROOM_MS = 3000 }; /* a pipe that nobody reads must not keep the process alive */
	struct pollfd room = {.fd = STDERR_FILENO, .events = POLLOUT};
	if (poll(&room, 1, ROOM_MS) == 0)
		return status;
	(void)fprintf(stderr, "%slockerd: ", log_priority(status == 0 ? LOG_INFO : LOG_ERROR));
	for (const char *p = why; *p != '\0'; p++) {
		unsigned char ch = (unsigned char)*p;
		if (ch < ' ' || ch >= 0x7f)
			(void)fprintf(stderr, "\\x%02x", ch);
		else
			(void)fputc(ch, stderr);
	}
	(void)fputc('\n', stderr);
	return status;
}

static void raise_open_files(void)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
		limit.rlim_cur = limit.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &limit);
	}
}

/* All masters hold the same locks, so the kernel would kill them together. */
static void warn_of_little_memory(const struct config *cfg)
{
	uint64_t limit_bytes = cgroup_limits("").memory_bytes;
	uint64_t full_bytes = config_memory_bytes(cfg);
	if (limit_bytes != 0 && limit_bytes < full_bytes)
		log_warn("the memory limit of this process is %llu MiB, and with a full table it "
			 "may take %llu MiB, so the kernel may kill it: %s --max-memory on all "
			 "nodes, lower --threads, or raise that limit",
			(unsigned long long)(limit_bytes >> 20),
			(unsigned long long)(full_bytes >> 20),
			cfg->max_memory != 0 ? "lower" : "set");
}

/* Whatever the log level: scripts wait for it. A full pipe delays the line, but not the exit. */
static void say_ready(struct locker_node *node)
{
	enum { LOOK_MS = 100 };
	struct pollfd room = {.fd = STDERR_FILENO, .events = POLLOUT};
	struct locker_node_view unused;
	char line[512];
	node_ready_line(node, line, sizeof line);
	while (poll(&room, 1, LOOK_MS) == 0)
		if (locker_node_look(node, locker_text("any"), &unused) == LOCKER_CLOSED)
			return;
	(void)fprintf(stderr, "%s\n", line);
}

static int serve(struct locker_node *node)
{
	char why[1024] = "";
	enum locker_outcome outcome = locker_node_start(node, why, sizeof why);
	if (outcome != LOCKER_OK) {
		notify_end();
		(void)notify_say("STATUS=%s", why);
		return complain(outcome == LOCKER_CLOSED ? 0 : EXIT_CANNOT_RUN, why);
	}
	say_ready(node);
	outcome = locker_node_wait(node, NULL, 0);
	/* A thread that does not end has the node's memory: there is no tidy way out left. */
	if (outcome == LOCKER_TIMEOUT)
		_exit(EXIT_CANNOT_RUN);
	return outcome == LOCKER_OK ? 0 : EXIT_CANNOT_RUN;
}

int main(int argc, char **argv)
{
	static struct config cfg;
	char why[1024] = "";
	if (notify_logs_to_journal())
		log_mark_priorities();
	if (config_load(&cfg, argc, argv, why, sizeof why) != 0)
		return complain(EXIT_USAGE, why);
	if (cfg.help) {
		config_help(stdout);
		return fflush(stdout) == 0 ? 0 : EXIT_CANNOT_RUN;
	}
	if (cfg.version) {
		(void)printf("lockerd %s\n", node_version());
		return fflush(stdout) == 0 ? 0 : EXIT_CANNOT_RUN;
	}
	if (config_check_users(&cfg, why, sizeof why) != 0 ||
		config_check_tls(&cfg, why, sizeof why) != 0 ||
		config_check_peers(&cfg, why, sizeof why) != 0)
		return complain(EXIT_USAGE, why);
	if (cfg.check && config_check_state(&cfg, stdout, why, sizeof why) != 0)
		return complain(EXIT_USAGE, why);
	if (cfg.check) {
		config_print(&cfg, stdout);
		return fflush(stdout) == 0 ? 0 : EXIT_CANNOT_RUN;
	}
	node_set_log(&cfg);
	warn_of_little_memory(&cfg);
	signals_settle();
	raise_open_files();
	reload_from(&cfg, argc, argv);
	pthread_t signals;
	struct locker_node *node = node_embed(&cfg);
	if (node == NULL || signals_serve(node, cfg.log_level, &signals) != 0)
		return complain(EXIT_CANNOT_RUN, "out of memory, file descriptors or threads");
	struct http *http = NULL;
	if (cfg.http[0] != '\0' && http_start(cfg.http, node, &http, why, sizeof why) != 0)
		return complain(EXIT_CANNOT_RUN, why);
	(void)notify_begin(node);
	int status = serve(node);
	notify_end();
	/* It must not stop what is no more. */
	signals_end(signals);
	http_stop(http);
	(void)locker_node_free(node);
	/* exit() may wait for the stream that is being read. */
	if (reload_hangs())
		_exit(status);
	return status;
}
