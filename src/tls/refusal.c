/* Why a connection came to nothing, in words that say what to do. */
#include <arpa/inet.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>

#include "tls/internal.h"

/* What people do wrong with files; else OpenSSL's own words have to do. */
static const char *reason_of(unsigned long error)
{
	int reason = ERR_GET_REASON(error);
	if (ERR_SYSTEM_ERROR(error))
		return strerror(reason);
	if (reason == ERR_R_INTERRUPTED_OR_CANCELLED)
		return "it has a passphrase, for which nobody can be asked: take it off, and keep "
		       "the file from others";
	if (ERR_GET_LIB(error) == ERR_LIB_PEM && reason == PEM_R_NO_START_LINE)
		return "there is none in it, or not in PEM";
	if (ERR_GET_LIB(error) == ERR_LIB_X509 && reason == X509_R_KEY_VALUES_MISMATCH)
		return "it belongs to another certificate";
	return ERR_reason_error_string(error);
}

void explain(char *why, const char *what)
{
	const char *reason = reason_of(ERR_peek_error());
	(void)snprintf(why, TLS_WHY_BYTES, "%s%s%s", what, reason != NULL ? ": " : "",
		reason != NULL ? reason : "");
	ERR_clear_error();
}

/* What stands in a certificate that nobody has vouched for goes to a terminal. */
static void add_name(char *ret, size_t bytes, const char *name, size_t n)
{
	size_t used = strlen(ret);
	used += (size_t)snprintf(ret + used, bytes - used, "%s", used > 0 ? ", " : "");
	for (size_t i = 0; i < n && used + 1 < bytes; i++)
		ret[used++] = name[i] > ' ' && name[i] <= '~' ? name[i] : '?';
	ret[used < bytes ? used : bytes - 1] = '\0';
}

static void list_names(const X509 *cert, char *ret, size_t bytes)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	for (int i = 0; i < sk_GENERAL_NAME_num(names) && strlen(ret) + 3 < bytes; i++) {
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
		const ASN1_STRING *s = name->d.ia5;
		char number[INET6_ADDRSTRLEN];
		if (name->type == GEN_DNS)
			add_name(ret, bytes, (const char *)ASN1_STRING_get0_data(s),
				(size_t)ASN1_STRING_length(s));
		else if (name->type == GEN_IPADD &&
			 (ASN1_STRING_length(s) == 4 || ASN1_STRING_length(s) == 16) &&
			 inet_ntop(ASN1_STRING_length(s) == 4 ? AF_INET : AF_INET6,
				 ASN1_STRING_get0_data(s), number, sizeof number) != NULL)
			add_name(ret, bytes, number, strlen(number));
	}
	GENERAL_NAMES_free(names);
}

static void explain_name(struct tls *t, const X509 *cert, char *ret, size_t bytes)
{
	X509_VERIFY_PARAM *rules = SSL_get0_param(t->ssl);
	const char *host = X509_VERIFY_PARAM_get0_host(rules, 0);
	char *number = host == NULL ? X509_VERIFY_PARAM_get1_ip_asc(rules) : NULL;
	char names[160] = "";
	list_names(cert, names, sizeof names);
	(void)snprintf(ret, bytes, "it does not name %s but %s",
		host != NULL     ? host
		: number != NULL ? number
				 : "us",
		*names != '\0' ? names : "nobody");
	OPENSSL_free(number);
}

static void explain_verdict(struct tls *t, int verdict, const X509 *cert, bool of_ca)
{
	char why[256] = "";
	switch (verdict) {
	case X509_V_ERR_HOSTNAME_MISMATCH:
	case X509_V_ERR_IP_ADDRESS_MISMATCH:
		explain_name(t, cert, why, sizeof why);
		break;
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
		(void)snprintf(why, sizeof why, "its CA in cacert is no root: add the root");
		break;
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
	case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
	case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
	case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
		(void)snprintf(why, sizeof why, "no CA that is trusted here signed it: see cacert");
		break;
	case X509_V_ERR_CERT_HAS_EXPIRED:
		(void)snprintf(why, sizeof why, "%s has expired",
			of_ca ? "that of its CA" : "certificate");
		break;
	case X509_V_ERR_CERT_NOT_YET_VALID:
		(void)snprintf(why, sizeof why, "it is not valid yet: is the clock right?");
		break;
	default:
		(void)snprintf(why, sizeof why, "%s", X509_verify_cert_error_string(verdict));
	}
	(void)snprintf(t->why, sizeof t->why, "the certificate is not good: %s", why);
}

/* OpenSSL forgets the certificate afterwards. */
int verdict_note(int good, X509_STORE_CTX *x)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(x, SSL_get_ex_data_X509_STORE_CTX_idx());
	if (good == 0)
		explain_verdict(SSL_get_app_data(ssl), X509_STORE_CTX_get_error(x),
			X509_STORE_CTX_get0_cert(x), X509_STORE_CTX_get_error_depth(x) > 0);
	return good;
}

/* NULL: OpenSSL's own words have to do. */
static const char *sentence(int reason)
{
	switch (reason) {
	case SSL_R_WRONG_VERSION_NUMBER:
	case SSL_R_HTTP_REQUEST:
		return "speaks no TLS at this port";
	case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
		return "asks for a certificate: see cert and key";
	case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
		return "showed no certificate";
	case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
		return "does not trust the CA of our certificate";
	case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
		return "says that our certificate has expired";
	default:
		return NULL;
	}
}

int refuse(struct tls *t)
{
	const char *known = sentence(ERR_GET_REASON(ERR_peek_error()));
	/* Unless verdict_note() has said it. */
	if (t->why[0] == '\0' && known != NULL)
		(void)snprintf(t->why, sizeof t->why, "%s", known);
	if (t->why[0] == '\0')
		explain(t->why, "TLS");
	ERR_clear_error();
	return -EPROTO;
}
