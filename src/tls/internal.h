/* What the files of this room share. */
#pragma once

#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>

#include "tls/secret.h"
#include "tls/tls.h"

/* The name of a certificate is an alternative name, whole or with a star for its first part. */
#define TLS_NAME_FLAGS (X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT)
struct tls_nodes_rules;

/* Of yesterday, today and tomorrow, where the clocks of nodes differ. */
enum { TICKET_DAYS = 3, TICKET_TODAY = 1 };

struct ticket_key {
	uint8_t name[SECRET_KEY_BYTES]; /* the first 16 say which key it is */
	uint8_t cipher[SECRET_KEY_BYTES], mac[SECRET_KEY_BYTES];
};

struct ticket_keys {
	pthread_mutex_t lock;
	int64_t today; /* since 1970; 0: there are none yet */
	struct ticket_key of[SECRETS_MAX][TICKET_DAYS];
};

struct tls_context {
	_Atomic uint32_t refs;
	SSL_CTX *ssl;
	/* Owned by @ssl. OpenSSL takes the chain of a lone certificate from it; NULL: from cacert.
	 */
	X509_STORE *chain_store;
	BIO_METHOD *bytes;              /* bytes.c: how its connections read and write */
	_Atomic(SSL_SESSION *) session; /* resume.c: the last one; NULL: none yet, or taken */
	struct secrets tickets;         /* tickets.c; none: those of this process */
	struct ticket_keys ticket_keys;
	struct tls_nodes_rules *nodes; /* of a node towards others; NULL: towards clients */
	size_t nodes_bytes;
};

struct tls {
	struct tls_context *context;
	SSL *ssl;
	int fd;            /* -1: detached */
	bool in_over;      /* the socket has come to its end */
	int error;         /* or this errno was its end */
	short wants;       /* poll for it */
	uint64_t sent;     /* records, since the key was renewed */
	const uint8_t *in; /* detached: what has come and is not read yet */
	size_t in_bytes;
	struct buf out; /* detached: what is to be sent */
	/* nodes.c */
	uint8_t dialled;     /* the node that has to answer; 0: any */
	uint8_t proven;      /* the node that dialled; 0: not known */
	uint8_t alert;       /* the last one that the other side sent */
	const char *refusal; /* why this side does not take its key; NULL: it does */
	char why[TLS_WHY_BYTES];
};

/* ---- context.c ---- */
/* With what holds for every context; the caller adds who is believed. NULL, and @why. */
struct tls_context *context_new(char *why);
/* A node reads its files again, and must not wait for whoever writes into a pipe. @path may be
 * NULL. */
bool context_may_read(const char *path, char *why);
/* Show @cert, and believe what a CA in @cacert has signed. False: @why names the file. */
bool context_show(struct tls_context *c, const char *cert, const char *key, char *why);
bool context_believe(struct tls_context *c, const char *cacert, char *why);

/* ---- renewal.c ---- */
/* Show the certificate that @old shows. False, and @why: out of memory. */
bool context_keep_shown(struct tls_context *c, const struct tls_context *old, char *why);

/* ---- bytes.c ---- */
/* For context_new(). NULL: out of memory. */
BIO_METHOD *bytes_new(void);

/* ---- stream.c ---- */
struct tls *stream_new(struct tls_context *c, int fd);

/* ---- refusal.c ---- */
/* Write what OpenSSL has against it, behind @what, and forget it. */
void explain(char *why, const char *what);
/* An SSL call has failed for good: -EPROTO, and t->why. */
int refuse(struct tls *t);
/* For SSL_CTX_set_verify(): write t->why where a certificate is not good. */
int verdict_note(int good, X509_STORE_CTX *x);

/* ---- tickets.c ---- */
/* Give tickets to clients, with keys that are made of the secret in this file, or of random bytes.
 * False, and @why: it cannot be read. */
bool tickets_begin(struct tls_context *c, const char *secret, char *why);

/* ---- resume.c ---- */
/* Keep the sessions of this client. */
void resume_begin(struct tls_context *c);
/* Before the handshake with @name: offer the last session, if its certificate is good for that. */
void resume_offer(struct tls *t, const char *name, bool is_number);
