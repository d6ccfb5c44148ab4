/* A context that follows another one: what it takes over, and what it must not lose. */
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "tls/internal.h"

static STACK_OF(X509) * chain_of(const struct tls_context *c)
{
	STACK_OF(X509) *between = NULL;
	(void)SSL_CTX_get0_chain_certs(c->ssl, &between);
	return between;
}

bool context_keep_shown(struct tls_context *c, const struct tls_context *old, char *why)
{
	if (SSL_CTX_use_cert_and_key(c->ssl, SSL_CTX_get0_certificate(old->ssl),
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
static bool is_intermediate(X509 *ca)
{
	return ca != NULL && X509_self_signed(ca, 0) != 1;
}

bool tls_loses_issuer(const struct tls_context *old, const struct tls_context *next)
{
	X509 *cert = SSL_CTX_get0_certificate(next->ssl);
	X509 *old_cert = SSL_CTX_get0_certificate(old->ssl);
	if (cert == NULL || old_cert == NULL || issuer_in(next, cert) != NULL)
		return false;
	bool left_out = is_intermediate(issuer_in(old, cert));
	bool outdated = is_intermediate(issuer_in(next, old_cert));
	return left_out || outdated;
}
