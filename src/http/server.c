#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "http/internal.h"
#include "io/io.h"

enum {
	CONNECTIONS_MAX = 32,
	ADDRESS_CONNECTIONS_MAX = 16, /* of one client address: the rest is for Prometheus */
	CONNECTION_BYTES = 32 * 1024,
	CONNECTION_MS = 20 * 1000, /* for one request and its answer */
	SILENCE_S = 10,
	/* The port may still be in use by the process before this one. */
	IN_USE_WAIT_MS = 1500,
	IN_USE_RETRY_MS = 100,
	ABSENT_RETRY_MS = 1000, /* the machine does not have the address yet */
	SWEEP_MS = 1000,        /* between two looks for slow clients */
};

struct connection {
	struct list all;
	int fd;
	uint64_t since_ms;
};

/* ---- connections ---- */

static void on_connection(void *arg, struct MHD_Connection *connection, void **context,
	enum MHD_ConnectionNotificationCode what)
{
	struct http *h = arg;
	struct connection *c = *context;
	if (what == MHD_CONNECTION_NOTIFY_CLOSED) {
		if (c != NULL)
			list_remove(&c->all);
		free(c);
		*context = NULL;
		return;
	}
	const union MHD_ConnectionInfo *fd =
		MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
	c = calloc(1, sizeof *c);
	if (fd == NULL || c == NULL) {
		free(c);
		return;
	}
	c->fd = fd->connect_fd;
	c->since_ms = http_now_ms();
	list_add_tail(&h->open, &c->all);
	*context = c;
}

/* MHD closes silent connections. A client that sends a byte now and then is not silent. */
static void close_slow_clients(struct http *h)
{
	uint64_t now = http_now_ms();
	for (struct list *at = h->open.next; at != &h->open; at = at->next) {
		const struct connection *c = container_of(at, struct connection, all);
		if (now - c->since_ms >= CONNECTION_MS)
			(void)shutdown(c->fd, SHUT_RDWR);
	}
}

/* ---- the thread ---- */

static void on_log(void *arg, const char *format, va_list args)
{
	char text[256];
	(void)vsnprintf(text, sizeof text, format, args);
	text[strcspn(text, "\n")] = '\0';
	log_debug("http: %s", text);
}

static struct MHD_Daemon *open_daemon(struct http *h)
{
	return MHD_start_daemon(MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG, 0,
		NULL, NULL, request_received, h, MHD_OPTION_EXTERNAL_LOGGER, on_log, NULL,
		MHD_OPTION_LISTEN_SOCKET, h->listen_fd, MHD_OPTION_CONNECTION_LIMIT,
		(unsigned)CONNECTIONS_MAX, MHD_OPTION_PER_IP_CONNECTION_LIMIT,
		(unsigned)ADDRESS_CONNECTIONS_MAX, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
		(size_t)CONNECTION_BYTES, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)SILENCE_S,
		MHD_OPTION_NOTIFY_COMPLETED, request_completed, h, MHD_OPTION_NOTIFY_CONNECTION,
		on_connection, h, MHD_OPTION_END);
}

/* Until when the thread may sleep if neither a client nor a shard wakes it. Never for ever: while
 * MHD is full it does not watch its port, and it begins again only in the run after the one that
 * made room. */
static int wait_ms(const struct http *h)
{
	MHD_UNSIGNED_LONG_LONG mhd_ms = 0;
	int wait = SWEEP_MS;
	int collector = collector_wait_ms(h->collector);
	if (collector >= 0 && collector < wait)
		wait = collector;
	if (MHD_get_timeout(h->daemon, &mhd_ms) == MHD_YES && mhd_ms < (unsigned)wait)
		wait = (int)mhd_ms;
	return wait;
}

static void serve(struct http *h)
{
	struct pollfd fds[] = {
		{.fd = MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd,
			.events = POLLIN},
		{.fd = collector_fd(h->collector), .events = POLLIN},
	};
	while (!atomic_load_explicit(&h->stop, memory_order_acquire)) {
		(void)MHD_run(h->daemon);
		collector_work(h->collector, http_now_ms());
		close_slow_clients(h);
		if (!requests_resume(h, false))
			(void)poll(fds, sizeof fds / sizeof fds[0], wait_ms(h));
	}
	/* MHD wants no suspended connection at its end. */
	(void)requests_resume(h, true);
	(void)MHD_run(h->daemon);
}

static void wait_for_address(struct http *h)
{
	struct pollfd stop = {.fd = collector_fd(h->collector), .events = POLLIN};
	char why[256];
	while (h->listen_fd < 0 && !atomic_load_explicit(&h->stop, memory_order_acquire)) {
		(void)poll(&stop, 1, ABSENT_RETRY_MS);
		if (io_listen(h->address, false, &h->listen_fd, why, sizeof why) == 0)
			log_info("--http: %s is there now", h->address);
	}
}

static void *http_main(void *arg)
{
	struct http *h = arg;
	(void)pthread_setname_np(pthread_self(), "http");
	wait_for_address(h);
	if (h->listen_fd < 0)
		return NULL;
	(void)fcntl(h->listen_fd, F_SETFL, fcntl(h->listen_fd, F_GETFL) | O_NONBLOCK);
	atomic_store_explicit(&h->listens, true, memory_order_release);
	h->daemon = open_daemon(h);
	h->listen_fd = -1; /* the daemon closes it, also where it cannot start */
	if (h->daemon == NULL) {
		log_error("--http: cannot serve: out of memory or file descriptors");
		return NULL;
	}
	serve(h);
	MHD_stop_daemon(h->daemon);
	return NULL;
}

/* ---- life ---- */

static int listen_first(struct http *h, char *why, size_t why_bytes)
{
	int r;
	for (unsigned waited = 0;; waited += IN_USE_RETRY_MS) {
		r = io_listen(h->address, false, &h->listen_fd, why, why_bytes);
		if (r != -EADDRINUSE || waited >= IN_USE_WAIT_MS)
			break;
		(void)poll(NULL, 0, IN_USE_RETRY_MS);
	}
	if (r != -EADDRNOTAVAIL && r != -ENOENT)
		return r;
	log_warn("--http: %s; it is tried again until it is there", why);
	return 0;
}

static void http_free(struct http *h)
{
	collector_free(h->collector);
	if (h->listen_fd >= 0)
		(void)close(h->listen_fd);
	free(h);
}

int http_start(const char *address, struct locker_node *node, struct http **ret, char *why,
	size_t why_bytes)
{
	struct http *h = calloc(1, sizeof *h);
	(void)snprintf(why, why_bytes, "--http: out of memory, file descriptors or threads");
	if (h == NULL)
		return -ENOMEM;
	h->listen_fd = -1;
	h->node = node;
	list_init(&h->open);
	list_init(&h->waiting);
	(void)snprintf(h->address, sizeof h->address, "%s", address);
	h->collector = collector_new(node);
	char reason[256] = "";
	int r = h->collector == NULL ? -ENOMEM : listen_first(h, reason, sizeof reason);
	if (r != 0 && reason[0] != '\0')
		(void)snprintf(why, why_bytes, "--http: %s", reason);
	char bound[IO_ADDRESS_BYTES] = "";
	if (r == 0 && h->listen_fd >= 0)
		io_local_address(h->listen_fd, bound, sizeof bound);
	if (r == 0)
		r = -pthread_create(&h->thread, NULL, http_main, h);
	if (r != 0) {
		http_free(h);
		return r;
	}
	if (bound[0] != '\0')
		log_info("http://%s shows this node, /metrics is for Prometheus", bound);
	*ret = h;
	return 0;
}

void http_stop(struct http *h)
{
	if (h == NULL)
		return;
	atomic_store_explicit(&h->stop, true, memory_order_release);
	(void)eventfd_write(collector_fd(h->collector), 1);
	/* A name server that is silent must not hold up the end of the process. The thread ends by
	 * itself when it has an answer. */
	if (!atomic_load_explicit(&h->listens, memory_order_acquire)) {
		(void)pthread_detach(h->thread);
		return;
	}
	(void)pthread_join(h->thread, NULL);
	http_free(h);
}
