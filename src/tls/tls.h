/* TLS on one connection. The only home of OpenSSL.
 *
 * A context holds the keys and the rules of many connections, and does not change: new files make a
 * new context, and a connection keeps the one that it began with.
 * A connection begins on its socket, for the handshake and the first words. A loop that moves bytes
 * by itself then takes it over by tls_detach(): it brings what has come and sends what tls_out()
 * has.
 * Owner: one thread at a time for a connection; any thread may hold a context. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/buf.h"

struct tls_context;
struct tls;

enum {
	TLS_WHY_BYTES = 384,
	/* The first byte of a TLS connection, by which it is told from another one. */
	TLS_FIRST_BYTE = 0x16,
};

/* ---- contexts; files are in PEM ---- */

enum tls_ask { TLS_ASK_NOBODY, TLS_ASK, TLS_REQUIRE };

/* Of a node towards its clients. */
struct tls_server {
	const char *cert, *key; /* the certificate with those between it and its CA behind it */
	const char *cacert;     /* whose clients' certificates are good; NULL: none is asked for */
	const char *crl;        /* those of them that are revoked; NULL: none */
	const char *secret; /* of the cluster, whose nodes take one another's tickets; NULL: none */
	enum tls_ask ask;
	const struct tls_context *shown; /* if set, @cert and @key are not read but taken from it */
};

/* Of a client. */
struct tls_client {
	const char *cacert;     /* who speaks for the nodes; NULL: the CAs of this machine */
	const char *cert, *key; /* the client's own; NULL: none */
	bool insecure;          /* believe any node */
	bool resume;            /* keep the last session, and offer it to the next node: quicker */
	const struct tls_context *shown;    /* as in struct tls_server */
	const struct tls_context *believed; /* the same for @cacert */
};

/* Of a node towards other nodes, which know one secret or show certificates of one CA. */
struct tls_nodes {
	const char *cluster;
	uint8_t self;           /* the id of this node */
	const char *secret;     /* one in each line: the first is used, a second is accepted too */
	const char *cert, *key; /* or these, where @secret is NULL. It names "3.prod.locker", */
	const char *cacert;     /* which is node 3 of cluster prod, or "*.prod.locker" */
};

/* NULL, with a whole sentence in @why: TLS_WHY_BYTES. */
struct tls_context *tls_server_new(const struct tls_server *files, char *why);
struct tls_context *tls_client_new(const struct tls_client *files, char *why);
struct tls_context *tls_nodes_new(const struct tls_nodes *files, char *why);
struct tls_context *tls_context_ref(struct tls_context *c);
void tls_context_unref(struct tls_context *c); /* NULL is fine */

/* Is TLS part of this build? */
bool tls_is_built(void);

/* When a certificate is good, in seconds since 1970. @until 0: there is none. */
struct tls_dates {
	int64_t from, until;
};
/* Of what @c shows: its certificate, or one between it and its CA that ends earlier.
 * While one of them has not begun, @from is the latest beginning. */
struct tls_dates tls_own_dates(const struct tls_context *c);
/* Before @next is used: add the intermediate CAs that its chain lacks and @old shows, unless they
 * have ended, or end before the CA below them. True: there were some. */
bool tls_complete_chain(struct tls_context *next, const struct tls_context *old);
/* Of two servers: @next shows the intermediate CA of the old certificate, and not that of its own.
 */
bool tls_chain_is_stale(const struct tls_context *next, const struct tls_context *old);
/* Of nodes: tells secrets apart. @which is 0 for the secret that is used, 1 for the other one that
 * is accepted. Returns the first bits of the name that a handshake shows, or 0 for no secret. */
uint32_t tls_secret_id(const struct tls_context *c, unsigned which);
/* Bits of the RSA key that @c has; 0: another kind of key. */
int tls_rsa_bits(const struct tls_context *c);
/* Of the CAs that @c believes: the one that ends first. */
struct tls_dates tls_ca_dates(const struct tls_context *c);
/* Of its lists of revoked certificates: the one that is to be replaced first. It still counts then.
 */
struct tls_dates tls_crl_dates(const struct tls_context *c);
/* How many of the CAs that @c believes have signed none of these lists. */
unsigned tls_cas_without_crl(const struct tls_context *c);

/* ---- a connection on its socket, which stays the caller's ---- */

/* The side that was dialled. NULL: out of memory. */
struct tls *tls_accept(struct tls_context *c, int fd);
/* The side that dials. @name: what the certificate has to name, a DNS name or an IP address. */
struct tls *tls_dial(struct tls_context *c, int fd, const char *name);
/* The same between nodes. @node: who has to answer; 0: any node of the cluster. */
struct tls *tls_dial_node(struct tls_context *c, int fd, uint8_t node);
void tls_free(struct tls *t); /* NULL is fine */

/* These return -EAGAIN when the socket has to be waited for, tls_wants() says for what; -EPROTO
 * when the other side breaks the rules or is not who it should be, tls_why() says how; or what the
 * socket said. */
int tls_handshake(struct tls *t); /* 0: done */
/* Has this side said anything in it yet? */
bool tls_has_answered(const struct tls *t);
/* 0: the end. Takes no more from the socket than it needs for the answer. */
ssize_t tls_read(struct tls *t, void *p, size_t n);
/* What was not taken has to be offered again, with more behind it if need be. */
ssize_t tls_write(struct tls *t, const void *p, size_t n);
/* Say that no more is sent. Nothing is waited for. */
void tls_end(struct tls *t);

/* What the certificate that the other side showed calls its owner, if it is good: CN, DNS names and
 * URIs, each with a NUL behind it. Returns their bytes, at most @bytes. */
size_t tls_names(const struct tls *t, char *ret, size_t bytes);

/* After the handshake: did it go on with an earlier session? */
bool tls_is_resumed(const struct tls *t);
/* Between nodes, after the handshake: has the other side proved that it is @node? */
bool tls_is_node(const struct tls *t, uint8_t node);

short tls_wants(const struct tls *t); /* POLLIN or POLLOUT */
const char *tls_why(const struct tls *t);
/* The same between nodes: about the other one ("it ..."), and what to do. */
const char *tls_node_why(struct tls *t);

/* ---- a connection whose owner moves the bytes ---- */

/* From now on the socket is the owner's alone. After the handshake. */
void tls_detach(struct tls *t);
/* The socket failed before that, and will not say so again. The handshake succeeds all the same if
 * only the session ticket was not sent. */
bool tls_socket_failed(const struct tls *t);
/* What has come; it has to stay until tls_read() has returned -EAGAIN, or nothing (@n 0) takes its
 * place. */
void tls_bring(struct tls *t, const void *p, size_t n);
/* What is to be sent. Its owner empties it, or swaps it for another one. tls_write() takes all that
 * it is given, and any call may add to it. */
struct buf *tls_out(struct tls *t);
/* Nothing has been said for a while: give back what memory can be had again. */
void tls_rest(struct tls *t);
