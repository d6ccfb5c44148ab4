/* Files of TLS that change while the node runs: certificates with their keys, CAs, secrets.
 *
 * Several files belong together and become one thing, such as a context. Every 10 s their content
 * is looked at, through symbolic links: Kubernetes changes a link. What is new is built aside and
 * replaces the old one when it is whole; until then the old one stays in force. While files arrive
 * one after the other they do not go together: that is an error once it has lasted for 30 s.
 * Owner: one thread at a time. */
#pragma once

#include <stdatomic.h>

#include "base/sha256.h"
#include "env/env.h"
#include "tls/tls.h"

enum { TLS_FILES_MAX = 6 };

struct tls_files {
	/* The owner's. */
	const char *paths[TLS_FILES_MAX]; /* NULL or "": none */
	/* Build what the files say, and use it from now on. False: @why (TLS_WHY_BYTES) is a
	 * whole sentence, and nothing has changed unless it sets @stays. */
	bool (*load)(void *arg, const struct clocks *now, char *why);
	void *arg;
	const char *stays; /* names what load() has left as it was; NULL: everything */
	/* Any thread may read it. */
	_Atomic uint64_t errors;
	/* tls_files.c */
	uint8_t digest[SHA256_BYTES]; /* of the files when load() was called last */
	uint64_t looked_at;           /* mclk */
	uint64_t wrong_at; /* mclk; load() refuses what is there since then; 0: it does not */
	bool wrong_said;
	bool refuses;   /* it has said so of this content or an earlier one, and taken none since */
	bool unchanged; /* at the last look */
};

/* Read them for the first time. False: as load() says. */
bool tls_files_begin(struct tls_files *f, const struct clocks *now, char *why);
/* Look at them if it is time to. @asked: somebody wants them read now, and hears at once what is
 * wrong. */
void tls_files_serve(struct tls_files *f, const struct clocks *now, bool asked);
/* Its two halves, for an owner that uses what load() has built only later. True: load() has. */
bool tls_files_look(struct tls_files *f, const struct clocks *now, bool asked);
void tls_files_log_read(const struct tls_files *f);
/* Until it is time to. */
uint64_t tls_files_wait_ns(const struct tls_files *f, const struct clocks *now);

/* A certificate whose end the log tells of: daily from the last third of its lifetime on, hourly on
 * the last day and after it. */
struct tls_expiry {
	const char *path;
	bool revokes; /* it is a list of revoked certificates: told of only when it is past its date
		       */
	struct tls_dates dates;
	uint64_t said_at; /* mclk; 0: not yet */
	bool end_said;
};

void tls_expiry_serve(struct tls_expiry *e, const struct clocks *now);
/* Is a certificate good now? */
bool tls_dates_hold(struct tls_dates d, const struct clocks *now);
/* Seconds until its end, negative after it. */
int64_t tls_dates_left_s(struct tls_dates d, const struct clocks *now);
