/* A client comes back with the ticket of the last session, and neither side needs a certificate
 * then. Another node that knows the key of the ticket takes it as well. */
#include <openssl/x509v3.h>

#include "tls/internal.h"

static int keep(SSL *ssl, SSL_SESSION *session)
{
	struct tls_context *c = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
	if (SSL_SESSION_get_protocol_version(session) < TLS1_3_VERSION)
		return 0;
	/* A copy: OpenSSL spoils the session of a connection that breaks. */
	SSL_SESSION_free(atomic_exchange(&c->session, SSL_SESSION_dup(session)));
	return 0;
}

void resume_begin(struct tls_context *c)
{
	(void)SSL_CTX_set_session_cache_mode(
		c->ssl, SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL);
	SSL_CTX_sess_set_new_cb(c->ssl, keep);
}

/* The certificate that the session began with is all that will ever be looked at, so it has to be
 * good for this name too (RFC 8446 4.6.1). */
static bool is_good_for(const SSL_SESSION *session, const char *name, bool is_number)
{
	X509 *cert = SSL_SESSION_get0_peer((SSL_SESSION *)session);
	if (cert == NULL || X509_cmp_current_time(X509_get0_notAfter(cert)) <= 0)
		return false;
	if (is_number)
		return X509_check_ip_asc(cert, name, 0) == 1;
	return X509_check_host(cert, name, 0, TLS_NAME_FLAGS, NULL) == 1;
}

void resume_offer(struct tls *t, const char *name, bool is_number)
{
	struct tls_context *c = t->context;
	SSL_SESSION *session = atomic_exchange(&c->session, NULL);
	SSL_SESSION *none = NULL;
	if (session == NULL)
		return;
	SSL_SESSION *copy = is_good_for(session, name, is_number) ? SSL_SESSION_dup(session) : NULL;
	if (copy != NULL)
		(void)SSL_set_session(t->ssl, copy);
	SSL_SESSION_free(copy);
	/* Unless a newer one has come meanwhile. */
	if (!atomic_compare_exchange_strong(&c->session, &none, session))
		SSL_SESSION_free(session);
}

bool tls_is_resumed(const struct tls *t)
{
	return SSL_session_reused(t->ssl) == 1;
}
