/* A context that follows another one: what it takes over, and what it must not lose. */
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "tls/internal.h"

enum { CHAIN_MAX = 16 }; /* two CAs may have signed each other */

static STACK_OF(X509) * chain_of(const struct tls_context *c)
{
	STACK_OF(X509) *between = NULL;
	(void)SSL_CTX_get0_chain_certs(c->ssl, &between);
	return between;
}

bool context_keep_shown(struct tls_context *c, const struct tls_context *old, char *why)
{
	c->chain_store =
		old->chain_store != NULL ? old->chain_store : SSL_CTX_get_cert_store(old->ssl);
	if (SSL_CTX_set1_chain_cert_store(c->ssl, c->chain_store) == 1 &&
		SSL_CTX_use_cert_and_key(c->ssl, SSL_CTX_get0_certificate(old->ssl),
			SSL_CTX_get0_privatekey(old->ssl), chain_of(old), 1) == 1)
		return true;
	explain(why, "no memory for TLS");
	return false;
}

/* The certificate in the chain of @c that has signed @cert, or NULL. */
static X509 *issuer_in(const struct tls_context *c, X509 *cert)
{
	STACK_OF(X509) *between = chain_of(c);
	for (int i = 0; i < sk_X509_num(between); i++) {
		X509 *ca = sk_X509_value(between, i);
		if (X509_verify(cert, X509_get0_pubkey(ca)) == 1)
			return ca;
		ERR_clear_error();
	}
	return NULL;
}

/* The other side has a root by itself. */
static bool is_below_a_root(X509 *cert)
{
	return cert != NULL && X509_self_signed(cert, 0) != 1;
}

/* A root that another one has signed for a while is left out on purpose when that time is nearly
 * over. It would end the whole chain early. */
static bool ends_before(const X509 *ca, const X509 *below)
{
	return ASN1_TIME_compare(X509_get0_notAfter(ca), X509_get0_notAfter(below)) < 0;
}

bool tls_complete_chain(struct tls_context *next, const struct tls_context *old)
{
	bool added = false;
	X509 *cert = SSL_CTX_get0_certificate(next->ssl);
	for (int depth = 0; depth < CHAIN_MAX && is_below_a_root(cert); depth++) {
		X509 *ca = issuer_in(next, cert);
		if (ca == NULL) {
			ca = issuer_in(old, cert);
			if (!is_below_a_root(ca) || (depth > 0 && ends_before(ca, cert)) ||
				X509_cmp_current_time(X509_get0_notAfter(ca)) <= 0 ||
				SSL_CTX_add1_chain_cert(next->ssl, ca) != 1)
				break;
			added = true;
		}
		cert = ca;
	}
	return added;
}

bool tls_chain_is_stale(const struct tls_context *next, const struct tls_context *old)
{
	return issuer_in(next, SSL_CTX_get0_certificate(next->ssl)) == NULL &&
	       is_below_a_root(issuer_in(next, SSL_CTX_get0_certificate(old->ssl)));
}
