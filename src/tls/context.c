/* Keys and rules that many connections share. */
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "tls/internal.h"

bool tls_is_built(void)
{
	return true;
}

/* OpenSSL would ask at the terminal, and all wait for that. */
static int no_passphrase(char *ret, int bytes, int writing, void *context)
{
	return -1;
}

struct tls_context *context_new(char *why)
{
	/* Else exit() takes OpenSSL away under threads that still use it. */
	(void)OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL);
	struct tls_context *c = calloc(1, sizeof *c);
	if (c != NULL) {
		atomic_init(&c->refs, 1);
		(void)pthread_mutex_init(&c->ticket_keys.lock, NULL);
		c->ssl = SSL_CTX_new(TLS_method());
		c->bytes = bytes_new();
	}
	if (c == NULL || c->ssl == NULL || c->bytes == NULL ||
		SSL_CTX_set_app_data(c->ssl, c) != 1) {
		explain(why, "no memory for TLS");
		tls_context_unref(c);
		return NULL;
	}
	SSL_CTX_set_default_passwd_cb(c->ssl, no_passphrase);
	(void)SSL_CTX_set_min_proto_version(c->ssl, TLS1_2_VERSION);
	(void)SSL_CTX_set_cipher_list(c->ssl, "ECDHE+AESGCM:ECDHE+CHACHA20");
	/* SHA-256 first: handshakes hash a lot, and processors have instructions for this one. */
	(void)SSL_CTX_set_ciphersuites(c->ssl, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"
					       "TLS_CHACHA20_POLY1305_SHA256");
	SSL_CTX_set_options(c->ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
					    SSL_OP_CIPHER_SERVER_PREFERENCE |
					    SSL_OP_PRIORITIZE_CHACHA);
	/* The rest of a write may have moved when it is offered again. */
	SSL_CTX_set_mode(
		c->ssl, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	return c;
}

struct tls_context *tls_context_ref(struct tls_context *c)
{
	(void)atomic_fetch_add_explicit(&c->refs, 1, memory_order_relaxed);
	return c;
}

void tls_context_unref(struct tls_context *c)
{
	if (c == NULL || atomic_fetch_sub_explicit(&c->refs, 1, memory_order_acq_rel) > 1)
		return;
	SSL_SESSION_free(atomic_load(&c->session));
	SSL_CTX_free(c->ssl);
	BIO_meth_free(c->bytes);
	(void)pthread_mutex_destroy(&c->ticket_keys.lock);
	OPENSSL_cleanse(&c->ticket_keys, sizeof c->ticket_keys);
	OPENSSL_cleanse(&c->tickets, sizeof c->tickets);
	OPENSSL_clear_free(c->nodes, c->nodes_bytes);
	free(c);
}

/* ---- files ---- */

static bool fail(char *why, const char *what, const char *path)
{
	char text[TLS_WHY_BYTES - 128];
	(void)snprintf(text, sizeof text, "%s %s", what, path);
	explain(why, text);
	return false;
}

bool context_may_read(const char *path, char *why)
{
	struct stat st;
	if (path == NULL || stat(path, &st) != 0 || S_ISREG(st.st_mode))
		return true;
	(void)snprintf(
		why, TLS_WHY_BYTES, "%.256s is no regular file, which can be read again", path);
	return false;
}

bool context_show(struct tls_context *c, const char *cert, const char *key, char *why)
{
	if (SSL_CTX_use_certificate_chain_file(c->ssl, cert) != 1)
		return fail(why, "no certificate can be read from", cert);
	/* OpenSSL takes a key of another kind than the certificate for that of a second one. */
	if (SSL_CTX_use_PrivateKey_file(c->ssl, key, SSL_FILETYPE_PEM) != 1 ||
		SSL_CTX_check_private_key(c->ssl) != 1)
		return fail(why, "no key for the certificate can be read from", key);
	return true;
}

static bool show_or_keep(struct tls_context *c, const char *cert, const char *key,
	const struct tls_context *shown, char *why)
{
	return shown != NULL ? context_keep_shown(c, shown, why) : context_show(c, cert, key, why);
}

bool context_believe(struct tls_context *c, const char *cacert, char *why)
{
	if (cacert == NULL && SSL_CTX_set_default_verify_paths(c->ssl) == 1)
		return true;
	/* OpenSSL is content with a list of revoked certificates. */
	if (cacert != NULL && SSL_CTX_load_verify_file(c->ssl, cacert) == 1 &&
		tls_ca_dates(c).until != 0)
		return true;
	return fail(why, "no certificate of a CA can be read from",
		cacert != NULL ? cacert : "this machine's store");
}

/* A list past its date is the best that there is: without it nobody could come, or the revoked
 * ones. So is one from a CA whose clock is ahead. */
static int judge_client(int good, X509_STORE_CTX *x)
{
	int error = X509_STORE_CTX_get_error(x);
	if (good || (error != X509_V_ERR_CRL_HAS_EXPIRED && error != X509_V_ERR_CRL_NOT_YET_VALID))
		return verdict_note(good, x);
	X509_STORE_CTX_set_error(x, X509_V_OK);
	return 1;
}

static bool forbid(struct tls_context *c, const char *crl, char *why)
{
	X509_STORE *store = SSL_CTX_get_cert_store(c->ssl);
	X509_LOOKUP *lookup = X509_STORE_add_lookup(store, X509_LOOKUP_file());
	if (lookup == NULL || X509_load_crl_file(lookup, crl, X509_FILETYPE_PEM) < 1)
		return fail(why, "no list of revoked certificates can be read from", crl);
	/* All: a CA between the client and the root can be revoked as well. */
	return X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL) == 1;
}

/* A new CA often has the name of the old one, so the signature decides. */
static bool has_crl(const X509 *ca, const STACK_OF(X509_OBJECT) * all)
{
	for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
		X509_CRL *crl = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(all, i));
		if (crl != NULL &&
			X509_NAME_cmp(X509_CRL_get_issuer(crl), X509_get_subject_name(ca)) == 0 &&
			X509_CRL_verify(crl, X509_get0_pubkey(ca)) == 1)
			return true;
	}
	return false;
}

unsigned tls_cas_without_crl(const struct tls_context *c)
{
	STACK_OF(X509_OBJECT) *all = X509_STORE_get0_objects(SSL_CTX_get_cert_store(c->ssl));
	unsigned n = 0;
	for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
		const X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(all, i));
		n += ca != NULL && !has_crl(ca, all);
	}
	ERR_clear_error();
	return n;
}

struct tls_context *tls_server_new(const struct tls_server *files, char *why)
{
	static const unsigned char name[] = "locker";
	struct tls_context *c = context_new(why);
	if (c == NULL)
		return NULL;
	bool good = (files->shown != NULL || (context_may_read(files->cert, why) &&
						     context_may_read(files->key, why))) &&
		    context_may_read(files->cacert, why) && context_may_read(files->crl, why) &&
		    show_or_keep(c, files->cert, files->key, files->shown, why) &&
		    (files->ask != TLS_ASK_NOBODY || tickets_begin(c, files->secret, why)) &&
		    (files->cacert == NULL || context_believe(c, files->cacert, why)) &&
		    (files->crl == NULL || forbid(c, files->crl, why));
	if (!good) {
		tls_context_unref(c);
		return NULL;
	}
	if (files->ask != TLS_ASK_NOBODY) {
		SSL_CTX_set_verify(c->ssl,
			SSL_VERIFY_PEER |
				(files->ask == TLS_REQUIRE ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
			judge_client);
		SSL_CTX_set_client_CA_list(c->ssl, SSL_load_client_CA_file(files->cacert));
		/* A connection that is resumed would outlive what was revoked. */
		(void)SSL_CTX_set_num_tickets(c->ssl, 0);
		SSL_CTX_set_options(c->ssl, SSL_OP_NO_TICKET);
	}
	(void)SSL_CTX_set_session_cache_mode(c->ssl, SSL_SESS_CACHE_OFF);
	(void)SSL_CTX_set_session_id_context(c->ssl, name, sizeof name - 1);
	return c;
}

int tls_rsa_bits(const struct tls_context *c)
{
	const EVP_PKEY *key = SSL_CTX_get0_privatekey(c->ssl);
	return key != NULL && EVP_PKEY_is_a(key, "RSA") ? EVP_PKEY_get_bits(key) : 0;
}

struct tls_context *tls_client_new(const struct tls_client *files, char *why)
{
	struct tls_context *c = context_new(why);
	if (c == NULL)
		return NULL;
	if (files->believed != NULL)
		SSL_CTX_set1_cert_store(c->ssl, SSL_CTX_get_cert_store(files->believed->ssl));
	bool good = (files->insecure || files->believed != NULL ||
			    context_believe(c, files->cacert, why)) &&
		    (files->cert == NULL ||
			    show_or_keep(c, files->cert, files->key, files->shown, why));
	if (!good) {
		tls_context_unref(c);
		return NULL;
	}
	if (!files->insecure)
		SSL_CTX_set_verify(c->ssl, SSL_VERIFY_PEER, verdict_note);
	if (files->resume)
		resume_begin(c);
	return c;
}
