#include "node/certificates.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"

enum { RSA_MAX_BITS = 2048 };

/* A node that does not run any more cannot take over a better certificate, so one that has ended is
 * refused only in favour of one that has not. */
static bool is_worse(const struct certificates *c, const struct tls_context *next,
	const struct clocks *now, char *why)
{
	if (c->context == NULL || !tls_dates_hold(tls_own_dates(c->context), now))
		return false;
	if (!tls_dates_hold(tls_own_dates(next), now))
		(void)snprintf(why, TLS_WHY_BYTES,
			"the certificate in %s is not good now, by its dates, by those of one "
			"behind it or by this machine's clock",
			c->server.cert);
	else if (tls_chain_is_stale(next, c->context))
		(void)snprintf(why, TLS_WHY_BYTES,
			"%s lacks the CA that has signed its certificate: take the full chain",
			c->server.cert);
	else
		return false;
	return true;
}

/* Such files count all the same: the other lists may revoke somebody. */
static void warn_of_missing_lists(const struct tls_server *files, const struct tls_context *context)
{
	unsigned missing = files->crl != NULL ? tls_cas_without_crl(context) : 0;
	if (missing != 0)
		log_warn("%s has no list for %u of the CAs in %s, and all their clients are "
			 "refused: "
			 "add a list for each CA, also an empty one",
			files->crl, missing, files->cacert);
	if (files->crl == NULL && tls_crl_dates(context).until != 0)
		log_warn("the list of revoked certificates in %s does not count: "
			 "name that file in tls-crl, too",
			files->cacert);
}

static void take_over(struct certificates *c, struct tls_context *next)
{
	if (tls_rsa_bits(next) > RSA_MAX_BITS)
		log_warn("%s is an RSA key of %d bits, with which a handshake takes many times as "
			 "long as with ECDSA (P-256): when all clients come at once, they wait",
			c->server.key, tls_rsa_bits(next));
	warn_of_missing_lists(&c->server, next);
	c->own = (struct tls_expiry){.path = c->server.cert, .dates = tls_own_dates(next)};
	c->ca = (struct tls_expiry){.path = c->server.cacert, .dates = tls_ca_dates(next)};
	if (c->server.crl != NULL)
		c->crl = (struct tls_expiry){
			.path = c->server.crl, .revokes = true, .dates = tls_crl_dates(next)};
	/* Only now: a handshake sorts the store from which those dates come. */
	struct tls_context *old = c->context;
	(void)pthread_mutex_lock(&c->lock);
	c->context = next;
	(void)pthread_mutex_unlock(&c->lock);
	tls_context_unref(old);
	atomic_store_explicit(&c->counts->cert_until, c->own.dates.until, memory_order_relaxed);
	atomic_store_explicit(&c->counts->ca_until, c->ca.dates.until, memory_order_relaxed);
}

/* A revocation must not wait for the node's own certificate. @why_not: the caller logs that. */
static void load_beside_the_old_certificate(struct certificates *c, const char *why_not)
{
	bool tried_before = c->files.wrong_at != 0;
	if (tried_before && !c->lists_wait)
		return;
	char why[TLS_WHY_BYTES];
	struct tls_server files = c->server;
	files.shown = c->context;
	struct tls_context *next = tls_server_new(&files, why);
	c->lists_wait = next == NULL;
	c->files.stays = next != NULL ? "only the certificate that was read before" : NULL;
	if (next == NULL) {
		if (!tried_before && strcmp(why, why_not) != 0)
			log_warn("%s; the CAs and lists for clients stay as they were", why);
		return;
	}
	take_over(c, next);
	log_info("the files about certificates of clients are in force; only %s and its key wait",
		files.cert);
}

static bool load(void *arg, const struct clocks *now, char *why)
{
	struct certificates *c = arg;
	struct tls_context *next = tls_server_new(&c->server, why);
	if (next != NULL && !is_worse(c, next, now, why)) {
		if (c->context != NULL && tls_complete_chain(next, c->context))
			log_warn("%s lacks a CA of its chain, which is kept from the file before "
				 "until the node stops: take the full chain",
				c->server.cert);
		take_over(c, next);
		return true;
	}
	tls_context_unref(next);
	if (c->context != NULL && c->server.cacert != NULL)
		load_beside_the_old_certificate(c, why);
	return false;
}

bool certificates_begin(struct certificates *c, const struct tls_server *server,
	struct tls_counts *counts, const struct clocks *now, char *why)
{
	*c = (struct certificates){
		.server = *server, .counts = counts, .lock = PTHREAD_MUTEX_INITIALIZER};
	c->files = (struct tls_files){
		.paths = {server->cert, server->key, server->cacert, server->crl, server->secret},
		.load = load,
		.arg = c};
	return tls_files_begin(&c->files, now, why);
}

void certificates_free(struct certificates *c)
{
	tls_context_unref(c->context);
	c->context = NULL;
}

struct tls *certificates_accept(struct certificates *c, int fd)
{
	(void)pthread_mutex_lock(&c->lock);
	struct tls *tls = tls_accept(c->context, fd);
	(void)pthread_mutex_unlock(&c->lock);
	return tls;
}

void certificates_read(struct certificates *c, const struct clocks *now, bool asked)
{
	tls_files_serve(&c->files, now, asked);
	atomic_store_explicit(&c->counts->reload_errors,
		atomic_load_explicit(&c->files.errors, memory_order_relaxed), memory_order_relaxed);
	atomic_store_explicit(&c->counts->refused, c->files.refuses, memory_order_relaxed);
}

void certificates_warn(struct certificates *c, const struct clocks *now)
{
	tls_expiry_serve(&c->own, now);
	tls_expiry_serve(&c->ca, now);
	tls_expiry_serve(&c->crl, now);
}
