#include "api/lookup.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Shared by who asked and the thread that asks: the last of them frees it. */
struct lookup {
	atomic_int holders;
	atomic_bool done;
	int wake_fd; /* its own: who asked may have closed his by then */
	char host[NI_MAXHOST], port[NI_MAXSERV];
	int error; /* EAI_ */
	struct addrinfo *found;
};

void lookup_drop(struct lookup *l)
{
	if (atomic_fetch_sub(&l->holders, 1) > 1)
		return;
	if (l->found != NULL)
		freeaddrinfo(l->found);
	if (l->wake_fd >= 0)
		(void)close(l->wake_fd);
	free(l);
}

static void find(struct lookup *l, int flags)
{
	const struct addrinfo hints = {
		.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = flags};
	l->error = getaddrinfo(l->host, l->port, &hints, &l->found);
	if (l->error != 0)
		l->found = NULL;
}

static void *ask(void *arg)
{
	struct lookup *l = arg;
	const uint64_t one = 1;
	find(l, AI_NUMERICSERV);
	atomic_store(&l->done, true);
	if (l->wake_fd >= 0)
		(void)!write(l->wake_fd, &one, sizeof one);
	lookup_drop(l);
	return NULL;
}

/* Signals are for the threads of the program. */
static int start_thread(struct lookup *l)
{
	pthread_t thread;
	sigset_t all, before;
	(void)sigfillset(&all);
	(void)pthread_sigmask(SIG_BLOCK, &all, &before);
	int r = pthread_create(&thread, NULL, ask, l);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (r == 0)
		(void)pthread_detach(thread);
	return r == 0 ? 0 : -ECHILD;
}

int lookup_start(const char *host, const char *port, int wake_fd, struct lookup **ret)
{
	struct lookup *l = calloc(1, sizeof *l);
	if (l == NULL)
		return -ENOMEM;
	l->holders = 1;
	l->wake_fd = -1;
	(void)snprintf(l->host, sizeof l->host, "%s", host);
	(void)snprintf(l->port, sizeof l->port, "%s", port);
	find(l, AI_NUMERICHOST | AI_NUMERICSERV);
	l->done = l->error == 0;
	int r = 0;
	if (!l->done && wake_fd >= 0) {
		l->wake_fd = fcntl(wake_fd, F_DUPFD_CLOEXEC, 0);
		r = l->wake_fd < 0 ? -errno : 0;
	}
	if (!l->done && r == 0) {
		l->holders = 2;
		r = start_thread(l);
		if (r != 0)
			l->holders = 1;
	}
	if (r != 0) {
		lookup_drop(l);
		return r;
	}
	*ret = l;
	return 0;
}

const char *lookup_strerror(int r)
{
	return r == -ECHILD ? "no thread to look the name up: raise the limit of tasks (ulimit -u, "
			      "pids.max), or give an address"
			    : strerror(-r);
}

bool lookup_is_done(const struct lookup *l)
{
	return atomic_load(&l->done);
}

int lookup_take(struct lookup *l, struct addrinfo **ret)
{
	int error = l->error;
	*ret = l->found;
	l->found = NULL;
	lookup_drop(l);
	return error;
}
