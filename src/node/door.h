/* The thread on which clients that come by TLS shake hands. A handshake takes up to milliseconds,
 * and the threads that serve locks have no time for that; whoever is through is handed to one of
 * them.
 *
 * A stranger can begin as many handshakes as he likes, and not go on. So their number is bounded:
 * when there is no place left, such a one gives way. The newest is served first: the oldest have
 * given up.
 */
#pragma once

#include "node/certificates.h"

enum {
	DOOR_SHAKES_MAX = 256, /* unfinished */
	DOOR_SILENT_S = 5,     /* how long a client may let us wait, in all */
	DOOR_PORTS_MAX = 128,
	DOOR_ADDR_BYTES = 64,
	DOOR_NAMES_BYTES = 1024,
	DOOR_ANY_SHARD = -1,
};

struct door;

struct door_port {
	int fd;    /* listens; not blocking */
	int shard; /* whose clients come here; or DOOR_ANY_SHARD */
};

struct door_config {
	const struct door_port *ports;
	unsigned n_ports;
	struct tls_server files; /* whose strings have to stay */
	struct tls_counts *counts;
	void (*enter)(void *arg); /* a new thread begins */
	void (*wake)(void *arg);  /* it has something for door_next() */
	void *arg;
};

/* A client that is through. */
struct door_arrival {
	int fd;
	int shard;       /* or DOOR_ANY_SHARD */
	struct tls *tls; /* detached */
	char addr[DOOR_ADDR_BYTES];
	size_t names_bytes;
	char names[DOOR_NAMES_BYTES]; /* tls_names() */
};

/* 0; or -errno, with a whole sentence in @why. The ports stay the caller's. */
int door_new(const struct door_config *cfg, struct door **ret, char *why, size_t why_bytes);
/* The thread is to end, with what is unfinished. door_next() still gives who was through. */
void door_ask_to_stop(struct door *d);
/* Close the connections of those who are through. */
void door_turn_away(struct door *d);
/* Both. Then wait for as long as a file of the certificates hangs. */
void door_stop(struct door *d);
/* NULL is fine. */
void door_free(struct door *d);
/* Any thread: who is through, and the caller's from now on. False: nobody. */
bool door_next(struct door *d, struct door_arrival *ret);
/* Any thread: read the files again. */
void door_reload(struct door *d);
/* Any thread: for so long these files have hung; 0: they do not. NULL is fine. */
uint32_t door_hung_s(const struct door *d);
/* Any thread: a crowd is about to come that has leases to extend. NULL is fine. */
void door_expect_holders(struct door *d);
