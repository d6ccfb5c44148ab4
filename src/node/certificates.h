/* The node's certificate for clients, and whose certificates of clients are good: read again when
 * the files change. A connection keeps the context that it began with. Owner: one thread, that of
 * the handshakes. */
#pragma once

#include "node/tls_files.h"
#include "shard/state/tls_counts.h"

struct certificates {
	struct tls_server server;
	struct tls_files files;
	struct tls_expiry own, ca, crl;
	struct tls_context *context;
	struct tls_counts *counts;
	bool lists_wait; /* the CAs and lists for clients failed beside the old certificate, too */
};

/* The strings of @server have to stay, and @c must not move. False, and a whole sentence in @why
 * (TLS_WHY_BYTES): no client could be served. */
bool certificates_begin(struct certificates *c, const struct tls_server *server,
	struct tls_counts *counts, const struct clocks *now, char *why);
void certificates_free(struct certificates *c);
/* Read the files again if it is time to, or if that is @asked for; log what ends. */
void certificates_serve(struct certificates *c, const struct clocks *now, bool asked);
