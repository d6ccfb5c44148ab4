/* A lock of liblocker for a program with a poll loop: it is asked for again while there is time to
 * wait, and news of it make a descriptor readable.
 * Owner  holder_* are for the thread that started it; the client's thread extends the lock. */
#pragma once

#include <pthread.h>

#include "elapsed.h"
#include "locker/locker.h"

#define WAIT_FOREVER INT64_MAX

struct holder_options {
	const char *nodes;
	int64_t timeout_ms; /* for connecting, and for an answer */
	const char *key;
	const char *value; /* others may have the same; NULL: a unique one is made */
	int64_t ttl_ms;
	int64_t wait_ms;     /* 0: take it now or not at all */
	int64_t at_least_ms; /* that nobody else gets it after a grant */
	int64_t risk_ms;     /* an extension has to come before less than this is left */
};

struct lease {
	struct instant since;
	int64_t valid_ns; /* from then on */
};

enum holder_state {
	HOLDER_SEEKS,
	HOLDER_HOLDS,
	HOLDER_REFUSED, /* it could not be taken */
	HOLDER_LOST,    /* a node says that it is not ours any more, or the lease is over */
};

struct holder {
	int news_fd; /* readable: call holder_look() */
	struct holder_options options;
	struct locker_client *client;
	struct locker_lock *lock;
	struct instant begun;
	bool has_led; /* set by a candidate that stands again */
	enum holder_state state;
	struct lease lease; /* HOLDER_HOLDS: as it was at the last look */
	char value[LOCKER_VALUE_MAX_BYTES + 1];
	char why[384];   /* the last thing that went wrong; "": nothing did */
	unsigned rivals; /* tries that have met one, or could not be sent */
	bool pauses;     /* before it asks again */
	struct instant pause_begun;
	int64_t pause_ns;

	pthread_mutex_t mutex; /* for what the client's thread writes */
	bool replied, gone;
	enum locker_outcome outcome, reason; /* of @replied; why the lease is not extended */
	char message[sizeof((struct locker_reply *)0)->message];
};

/* 0; -EINVAL: the nodes are no list of addresses; -EACCES: the login is unusable; or -ENOMEM,
 * -errno. The strings of @options have to stay. The time to wait counts from @begun. */
int holder_start(struct holder *h, const struct holder_options *options, struct instant begun);
/* Bring state, lease and why up to date. Returns when to look again if there is no news. */
int64_t holder_look(struct holder *h);
/* HOLDER_LOST, and nothing was done with the lock: wait on. False: the time to wait is over. */
bool holder_seek_again(struct holder *h);
/* What is left of the lease; 0 or less: nothing. */
int64_t lease_left_ns(const struct lease *l);
/* The job was not done, so another may do it at once. */
void holder_forget_at_least(struct holder *h);
/* Stop waiting, or give the lock back. Takes a few seconds at most. False: no node has confirmed
 * the release. */
bool holder_end(struct holder *h);
