/* A thread for each node asks it how it is, again and again: one that hangs holds up nobody.
 * Owner  watch_* are for the thread that started them. What a node has told is read under the lock.
 * Bounds WATCHED_MAX nodes, and HOT_MAX keys and lines of each. */
#pragma once

#include <pthread.h>

#include "ask.h"
#include "base/limits.h"
#include "nodes.h"

enum { WATCHED_MAX = 32, HOT_MAX = 32, WATCHED_ADDRESS_MAX_BYTES = 256 };

/* A key and how much there is to do. */
struct hot_key {
	double amount; /* operations a second, or waiters */
	uint16_t key_bytes;
	uint8_t key[KEY_MAX_BYTES];
};

struct hot_list {
	unsigned n;
	struct hot_key v[HOT_MAX];
};

/* Counters: two of them make a rate. */
struct counters {
	int64_t at_ns; /* 0: none */
	int64_t commands, granted, refused, cpu_ms;
};

struct told {
	uint8_t id;
	char cluster[64], role[16], state[16];
	char open[16], digest[24]; /* "": not told; of `open` also "none" */
	char secret_ids[24];       /* the one that is used, and ",ID" of a second; "": not told */
	struct counters now, before;
	int64_t leases, promises, waiters, clients, threads;
	int64_t comparing, lacking_ms; /* -1: a node of the first release */
	bool refuses_files;            /* of certificates or secrets */
	bool cert_has_ended;           /* the one for other nodes */
	struct cluster_view view;
	struct hot_list keys, lines;
};

struct watch {
	struct watched *all;
	pthread_t thread;
	char address[WATCHED_ADDRESS_MAX_BYTES];
	struct locker_client *client; /* the thread's own, as the next two */
	struct reply reply;
	struct told fresh;
	/* Under the lock. */
	unsigned answered; /* the last round that it is through with */
	bool ok;           /* @told is of that round; else @why tells */
	bool denies;       /* not @ok: the node has refused this user */
	bool hangs;        /* a round was closed without it, and it has not answered since */
	bool is_slow;      /* the same, but it answers: its last look counts for this round */
	int64_t begun_ns;  /* of the look under way; 0: none is */
	int64_t late_ns; /* what its last look took, if that came too late for its round; else 0 */
	char why[256];
	struct told told;
};

struct watched {
	int news_fd; /* readable: somebody is through */
	pthread_mutex_t mutex;
	pthread_cond_t wake;
	bool wants_hot;  /* also ask for the busiest keys; set before watch_start() */
	bool takes_slow; /* show a node whose looks all come too late; likewise */
	unsigned round;
	unsigned n;
	struct watch v[WATCHED_MAX];
};

/* The nodes of @o. STATUS_DONE, or it has been said why not. */
enum status watch_open(struct watched *all, const struct options *o);
/* 0 or -errno. */
int watch_start(struct watched *all);
/* Ask all of them, and take back the news. */
void watch_ask(struct watched *all);
/* Is everybody through who was not hanging already? */
bool watch_done(struct watched *all);
/* Wait for nobody any longer, and lock: what stands in @all stays until watch_unlock(). */
void watch_lock(struct watched *all);
void watch_unlock(struct watched *all);
/* Under the lock: has it told of this round, or is it slow? */
bool watch_answers(const struct watch *w);
