/* include/locker/node.h: the life of a node in somebody's program. Its calls are in calls.c. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "node/internal.h"

static void say(char *why, size_t why_bytes, const char *text)
{
	if (why != NULL && why_bytes > 0)
		(void)snprintf(why, why_bytes, "%s", text);
}

static void log_to_caller(void *context, enum log_level level, const char *message)
{
	const struct locker_node *node = context;
	node->on_log(node->context, (enum locker_node_level)level, message);
}

static_assert(LOCKER_NODE_ERROR == (int)LOG_ERROR && LOCKER_NODE_WARN == (int)LOG_WARN &&
		      LOCKER_NODE_INFO == (int)LOG_INFO && LOCKER_NODE_DEBUG == (int)LOG_DEBUG,
	"levels are the same");

/* A closed one would be the next file to be opened, and the log would go into the state file. */
static void fill_standard_files(void)
{
	int fd;
	do
		fd = open("/dev/null", O_RDWR | O_CLOEXEC);
	while (fd >= 0 && fd <= STDERR_FILENO);
	if (fd >= 0)
		(void)close(fd);
}

struct locker_node *node_embed(const struct config *cfg)
{
	fill_standard_files();
	struct locker_node *node = calloc(1, sizeof *node);
	if (node == NULL)
		return NULL;
	node->stop_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (node->stop_fd < 0) {
		free(node);
		return NULL;
	}
	node->cfg = *cfg;
	node->to_stderr = true;
	(void)pthread_mutex_init(&node->lock, NULL);
	(void)pthread_cond_init(&node->moved, NULL);
	return node;
}

enum locker_outcome locker_node_new(const struct locker_node_options *options,
	struct locker_node **ret, char *why, size_t why_bytes)
{
	char reason[1024] = "";
	if (ret != NULL)
		*ret = NULL;
	if (options == NULL || ret == NULL || options->config == NULL) {
		say(why, why_bytes, "no configuration was given, or no place for the node");
		return LOCKER_USAGE;
	}
	struct config *cfg = calloc(1, sizeof *cfg);
	int r = cfg == NULL ? -ENOMEM
			    : config_embedded(cfg, options->config, reason, sizeof reason);
	struct locker_node *node = r == 0 ? node_embed(cfg) : NULL;
	free(cfg);
	if (node == NULL) {
		bool memory = r == 0 || r == -ENOMEM;
		say(why, why_bytes, memory ? "out of memory or file descriptors" : reason);
		return memory ? LOCKER_MEMORY : LOCKER_USAGE;
	}
	node->to_stderr = false;
	node->on_log = options->on_log;
	node->context = options->context;
	node->sink = (struct log_sink){.write = options->on_log == NULL ? NULL : log_to_caller,
		.context = node,
		.level = node->cfg.log_level};
	*ret = node;
	return LOCKER_OK;
}

static void move_to(struct locker_node *node, enum life life, int result)
{
	(void)pthread_mutex_lock(&node->lock);
	node->life = life;
	node->result = result;
	(void)pthread_cond_broadcast(&node->moved);
	(void)pthread_mutex_unlock(&node->lock);
}

static void *control_main(void *arg)
{
	struct locker_node *node = arg;
	struct node *n = NULL;
	(void)pthread_setname_np(pthread_self(), "control");
	int r = node_new(&node->cfg, node->stop_fd, node->to_stderr ? NULL : &node->sink, &n,
		node->why, sizeof node->why);
	if (r != 0) {
		move_to(node, LIFE_ENDED, r);
		return NULL;
	}
	node->node = n;
	atomic_store(&node->open, n);
	if (node->reload_wanted)
		(void)locker_node_reload(node);
	move_to(node, LIFE_RUNS, 0);
	r = node_run(n);
	atomic_store_explicit(&node->open, NULL, memory_order_release);
	if (r == -ETIMEDOUT) {
		move_to(node, LIFE_STUCK, r);
		(void)threads_stop(n, UINT64_MAX);
		r = node_finish(n);
	}
	(void)snprintf(node->why, sizeof node->why, "%s", n->why);
	move_to(node, LIFE_ENDED, r);
	return NULL;
}

/* The program's handlers run on its own threads, but for what this thread has done to itself. */
static int create_quietly(struct locker_node *node)
{
	static const int crashes[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT};
	sigset_t most, before;
	(void)sigfillset(&most);
	for (size_t i = 0; i < sizeof crashes / sizeof crashes[0]; i++)
		(void)sigdelset(&most, crashes[i]);
	/* Threads inherit the mask, and those that the new one makes. */
	(void)pthread_sigmask(SIG_SETMASK, &most, &before);
	int r = pthread_create(&node->thread, NULL, control_main, node);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	return r;
}

enum locker_outcome locker_node_start(struct locker_node *node, char *why, size_t why_bytes)
{
	if (node == NULL || thread_is_ours()) {
		say(why, why_bytes, "no node, or this is a callback of one");
		return LOCKER_USAGE;
	}
	(void)pthread_mutex_lock(&node->lock);
	enum locker_outcome outcome = LOCKER_OK;
	if (node->life != LIFE_NEW) {
		say(why, why_bytes, "it was started before");
		outcome = LOCKER_USAGE;
	} else if (node->told) {
		say(why, why_bytes, "it was told to stop");
		outcome = LOCKER_CLOSED;
	} else if (create_quietly(node) != 0) {
		say(why, why_bytes, "cannot start a thread");
		outcome = LOCKER_MEMORY;
	} else {
		node->life = LIFE_STARTS;
		node->started_by = getpid();
		while (node->life == LIFE_STARTS)
			(void)pthread_cond_wait(&node->moved, &node->lock);
		/* It may have ended since: then the end is for locker_node_wait() to tell. */
		if (node->node == NULL) {
			say(why, why_bytes, node->why);
			outcome = node->result == -EINTR    ? LOCKER_CLOSED
				  : node->result == -ENOMEM ? LOCKER_MEMORY
							    : LOCKER_REFUSED;
		}
	}
	(void)pthread_mutex_unlock(&node->lock);
	return outcome;
}

enum locker_outcome locker_node_reload(struct locker_node *node)
{
	if (node == NULL)
		return LOCKER_USAGE;
	node->reload_wanted = true;
	struct node *n = atomic_load(&node->open);
	if (n == NULL)
		return LOCKER_CLOSED;
	atomic_store_explicit(&n->users.wanted, true, memory_order_release);
	atomic_store_explicit(&n->peer_tls.wanted, true, memory_order_release);
	if (n->door != NULL)
		door_reload(n->door);
	node_wake(n, n->cfg.threads);
	return LOCKER_OK;
}

void locker_node_stop(struct locker_node *node)
{
	/* A child shares stop_fd, and may have inherited a signal handler that calls this. */
	if (node == NULL || (node->started_by != 0 && node->started_by != getpid()))
		return;
	node->told = true;
	(void)eventfd_write(node->stop_fd, 1);
}

enum locker_outcome locker_node_wait(struct locker_node *node, char *why, size_t why_bytes)
{
	if (node == NULL || thread_is_ours()) {
		say(why, why_bytes, "no node, or this is a callback of one");
		return LOCKER_USAGE;
	}
	(void)pthread_mutex_lock(&node->lock);
	enum locker_outcome outcome = LOCKER_OK;
	while (node->life == LIFE_STARTS || node->life == LIFE_RUNS ||
		(node->life == LIFE_STUCK && node->stuck_said))
		(void)pthread_cond_wait(&node->moved, &node->lock);
	if (node->life == LIFE_STUCK) {
		node->stuck_said = true;
		say(why, why_bytes, "a thread did not end in time");
		outcome = LOCKER_TIMEOUT;
	} else if (node->node == NULL) {
		say(why, why_bytes, "it does not run");
		outcome = LOCKER_USAGE;
	} else if (node->result != 0) {
		say(why, why_bytes, node->why);
		outcome = LOCKER_REFUSED;
	}
	(void)pthread_mutex_unlock(&node->lock);
	return outcome;
}

enum locker_outcome locker_node_free(struct locker_node *node)
{
	if (node == NULL)
		return LOCKER_OK;
	if (thread_is_ours())
		return LOCKER_USAGE;
	locker_node_stop(node);
	(void)pthread_mutex_lock(&node->lock);
	bool started = node->life != LIFE_NEW;
	(void)pthread_mutex_unlock(&node->lock);
	if (started)
		(void)pthread_join(node->thread, NULL);
	node_free(node->node);
	(void)close(node->stop_fd);
	(void)pthread_mutex_destroy(&node->lock);
	(void)pthread_cond_destroy(&node->moved);
	free(node);
	return LOCKER_OK;
}

bool locker_node_ready(struct locker_node *node)
{
	const struct node *n =
		node == NULL ? NULL : atomic_load_explicit(&node->open, memory_order_acquire);
	return n != NULL && !node->told && atomic_load_explicit(&n->ready, memory_order_acquire);
}

void locker_node_address(struct locker_node *node, char *ret, size_t bytes)
{
	const struct node *n =
		node == NULL ? NULL : atomic_load_explicit(&node->open, memory_order_acquire);
	say(ret, bytes,
		n == NULL                      ? ""
		: config_serves_plain(&n->cfg) ? n->client_addr
					       : n->tls_ports.addr);
}
