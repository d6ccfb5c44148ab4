/* The node's certificate for clients, and whose certificates of clients are good: read again when
 * the files change. A connection keeps the context that it began with. Owner: one thread at a time;
 * beside it any thread may call certificates_accept(). */
#pragma once

#include <pthread.h>

#include "node/tls_files.h"
#include "shard/state/tls_counts.h"

struct certificates {
	struct tls_server server;
	struct tls_files files;
	struct tls_expiry own, ca, crl;
	pthread_mutex_t lock; /* the owner takes it to change the context, others to read it */
	struct tls_context *context;
	struct tls_counts *counts;
	bool lists_wait; /* the CAs and lists for clients failed beside the old certificate, too */
};

/* The strings of @server have to stay, and @c must not move. False, and a whole sentence in @why
 * (TLS_WHY_BYTES): no client could be served. */
bool certificates_begin(struct certificates *c, const struct tls_server *server,
	struct tls_counts *counts, const struct clocks *now, char *why);
void certificates_free(struct certificates *c);
/* tls_accept() with the context that is in force. */
struct tls *certificates_accept(struct certificates *c, int fd);
/* Read the files again if it is time to, or if that is @asked for. Their mount may hang. */
void certificates_read(struct certificates *c, const struct clocks *now, bool asked);
/* Log what ends. */
void certificates_warn(struct certificates *c, const struct clocks *now);
