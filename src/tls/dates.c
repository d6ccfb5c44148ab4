/* When certificates end. */
#include <time.h>

#include "tls/internal.h"

static int64_t seconds_of(const ASN1_TIME *at)
{
	struct tm tm = {};
	return ASN1_TIME_to_tm(at, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

/* @d becomes that of @cert, if it ends earlier. */
static void narrow(struct tls_dates *d, const X509 *cert)
{
	int64_t until = seconds_of(X509_get0_notAfter(cert));
	if (d->until == 0 || until < d->until)
		*d = (struct tls_dates){
			.from = seconds_of(X509_get0_notBefore(cert)), .until = until};
}

/* @d begins with @cert, if that has not begun yet. */
static void wait_for(struct tls_dates *d, const X509 *cert)
{
	int64_t from = seconds_of(X509_get0_notBefore(cert));
	if (from > d->from && from > time(NULL))
		d->from = from;
}

struct tls_dates tls_own_dates(const struct tls_context *c)
{
	struct tls_dates d = {};
	STACK_OF(X509) *between = NULL;
	const X509 *own = SSL_CTX_get0_certificate(c->ssl);
	if (own != NULL)
		narrow(&d, own);
	(void)SSL_CTX_get0_chain_certs(c->ssl, &between);
	for (int i = 0; i < sk_X509_num(between); i++)
		narrow(&d, sk_X509_value(between, i));
	if (own != NULL)
		wait_for(&d, own);
	for (int i = 0; i < sk_X509_num(between); i++)
		wait_for(&d, sk_X509_value(between, i));
	return d;
}

struct tls_dates tls_crl_dates(const struct tls_context *c)
{
	struct tls_dates d = {};
	STACK_OF(X509_OBJECT) *all = X509_STORE_get0_objects(SSL_CTX_get_cert_store(c->ssl));
	for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
		const X509_CRL *crl = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(all, i));
		const ASN1_TIME *next = crl != NULL ? X509_CRL_get0_nextUpdate(crl) : NULL;
		if (next == NULL || (d.until != 0 && seconds_of(next) >= d.until))
			continue;
		d.from = seconds_of(X509_CRL_get0_lastUpdate(crl));
		d.until = seconds_of(next);
	}
	return d;
}

struct tls_dates tls_ca_dates(const struct tls_context *c)
{
	struct tls_dates d = {};
	STACK_OF(X509_OBJECT) *all = X509_STORE_get0_objects(SSL_CTX_get_cert_store(c->ssl));
	for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
		const X509 *cert = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(all, i));
		if (cert != NULL)
			narrow(&d, cert);
	}
	return d;
}
