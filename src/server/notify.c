/* The protocol is a datagram to a socket that an environment variable names. systemd documents it
 * as stable in sd_notify(3), and other managers speak it too, so libsystemd is not needed for it.
 */
#include "server/notify.h"

#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log.h"
#include "node/node.h"

enum {
	MESSAGE_BYTES = 1024,
	STATUS_BYTES = 512,
	STARTS_MS = 100, /* between two looks at a node that is not ready yet */
	RUNS_MS = 1000,
	MORE_TIME_S = 60, /* for the start, asked for at every so many looks: */
	MORE_LOOKS = 100,
};

static struct {
	struct sockaddr_un to;
	socklen_t to_bytes; /* 0: nobody listens */
	int fd, stop_fd;
	pthread_t thread;
	struct locker_node *node;
	bool watchdog;
	_Atomic bool ready;
	/* Owner: the thread. */
	unsigned looks;
	struct node_turns turns;
	char said[STATUS_BYTES];
	pthread_mutex_t lock; /* over the rest */
	char logged[STATUS_BYTES];
} notify = {.lock = PTHREAD_MUTEX_INITIALIZER};

bool notify_logs_to_journal(void)
{
	char own[48];
	struct stat st;
	const char *journal = getenv("JOURNAL_STREAM"); /* systemd.exec(5) */
	if (journal == NULL || fstat(STDERR_FILENO, &st) != 0)
		return false;
	(void)snprintf(own, sizeof own, "%llu:%llu", (unsigned long long)st.st_dev,
		(unsigned long long)st.st_ino);
	return strcmp(own, journal) == 0;
}

static bool find_socket(void)
{
	const char *path = getenv("NOTIFY_SOCKET");
	size_t len = path == NULL ? 0 : strlen(path);
	if (len < 2 || len >= sizeof notify.to.sun_path || strchr("/@", path[0]) == NULL)
		return false;
	notify.to.sun_family = AF_UNIX;
	memcpy(notify.to.sun_path, path, len);
	if (path[0] == '@')
		notify.to.sun_path[0] = '\0';
	notify.fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (notify.fd < 0)
		return false;
	/* A manager that hangs must not keep the node from stopping. */
	(void)setsockopt(notify.fd, SOL_SOCKET, SO_SNDTIMEO, &(struct timeval){.tv_sec = 1},
		sizeof(struct timeval));
	notify.to_bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
	return true;
}

bool notify_say(const char *format, ...)
{
	char text[MESSAGE_BYTES];
	if (notify.to_bytes == 0)
		return false;
	va_list args;
	va_start(args, format);
	int n = vsnprintf(text, sizeof text, format, args);
	va_end(args);
	size_t len = n < 0 ? 0 : (size_t)n < sizeof text ? (size_t)n : sizeof text - 1;
	return sendto(notify.fd, text, len, MSG_NOSIGNAL, (const struct sockaddr *)&notify.to,
		       notify.to_bytes) == (ssize_t)len;
}

/* Until the node runs, its log tells best what it waits for: a name, an address, a member. */
static void hear_log(const char *message)
{
	(void)pthread_mutex_lock(&notify.lock);
	(void)snprintf(notify.logged, sizeof notify.logged, "%s", message);
	(void)pthread_mutex_unlock(&notify.lock);
}

static void say_status(const char *text)
{
	if (strcmp(text, notify.said) != 0 && notify_say("STATUS=%s", text))
		(void)snprintf(notify.said, sizeof notify.said, "%s", text);
}

static void tell_start(void)
{
	char text[STATUS_BYTES];
	(void)pthread_mutex_lock(&notify.lock);
	(void)snprintf(text, sizeof text, "%s", notify.logged);
	(void)pthread_mutex_unlock(&notify.lock);
	say_status(text);
}

static void look(void)
{
	struct node_health health;
	bool runs = node_health(notify.node, &health);
	if (runs)
		say_status(health.text);
	else if (!notify.ready)
		tell_start();
	if (!notify.ready && runs && health.useful && notify_say("READY=1")) {
		notify.ready = true;
		log_set_listener(NULL);
	}
	/* A master may have to wait for as long as leases last, and a new node for a member. */
	if (!notify.ready && notify.looks++ % MORE_LOOKS == 0)
		(void)notify_say("EXTEND_TIMEOUT_USEC=%d000000", MORE_TIME_S);
	if (notify.watchdog && node_turned(notify.node, &notify.turns))
		(void)notify_say("WATCHDOG=1");
}

static void *tell(void *arg)
{
	struct pollfd stop = {.fd = notify.stop_fd, .events = POLLIN};
	do
		look();
	while (poll(&stop, 1, notify.ready ? RUNS_MS : STARTS_MS) == 0);
	return arg;
}

bool notify_begin(struct locker_node *node)
{
	if (!find_socket())
		return false;
	const char *pid = getenv("WATCHDOG_PID");
	notify.node = node;
	notify.watchdog = getenv("WATCHDOG_USEC") != NULL &&
			  (pid == NULL || strtol(pid, NULL, 10) == (long)getpid());
	notify.stop_fd = eventfd(0, EFD_CLOEXEC);
	log_set_listener(hear_log);
	if (notify.stop_fd >= 0 && pthread_create(&notify.thread, NULL, tell, NULL) == 0)
		return true;
	log_set_listener(NULL);
	notify.node = NULL;
	return false;
}

void notify_end(void)
{
	if (notify.node == NULL)
		return;
	(void)eventfd_write(notify.stop_fd, 1);
	(void)pthread_join(notify.thread, NULL);
	log_set_listener(NULL);
	notify.node = NULL;
}

void notify_reload(bool begins)
{
	/* A start that waits still must not be taken for one that has ended. */
	if (notify.ready)
		(void)notify_say(begins ? "RELOADING=1" : "READY=1");
}
