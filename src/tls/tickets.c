/* Tickets of clients by TLS 1.3: a node gives one to each client, which comes back with it without
 * looking at a certificate. Their keys are made of the cluster's secret and the day, so any node of
 * the cluster takes a ticket of any other one: clients of a node that died are quick at the next.
 * Without a secret they are random, and good at this node only. */
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/sha256.h"
#include "tls/internal.h"

enum {
	NAME_BYTES = 16, /* as OpenSSL has it */
	DAY_S = 24 * 3600,
	NOT_KNOWN = 0, /* what OpenSSL is told; without a ticket a client shakes hands in full */
	GOOD = 1,
	TO_BE_RENEWED = 2,
};

/* For all contexts of this process, so that tickets outlive another certificate. */
static struct secrets own;

static void make_own(void)
{
	own.n = (unsigned)(RAND_bytes(own.v[0].root, sizeof own.v[0].root) == 1);
}

static void make_part(const struct secret *s, int64_t day, const char *part, uint8_t *ret)
{
	char purpose[64];
	(void)snprintf(purpose, sizeof purpose, "locker: ticket of a client, day %lld, %s",
		(long long)day, part);
	secret_key(s, purpose, ret);
}

static void make_key(const struct secret *s, int64_t day, struct ticket_key *ret)
{
	make_part(s, day, "name", ret->name);
	make_part(s, day, "cipher", ret->cipher);
	make_part(s, day, "seal", ret->mac);
}

static const struct secrets *secrets_of(const struct tls_context *c)
{
	return c->tickets.n > 0 ? &c->tickets : &own;
}

/* Once a day: a handshake would make the same seven keys as the one before. */
static void make_keys(struct tls_context *c, int64_t today)
{
	const struct secrets *s = secrets_of(c);
	if (c->ticket_keys.today == today)
		return;
	for (unsigned i = 0; i < s->n; i++)
		for (int d = 0; d < TICKET_DAYS; d++)
			make_key(&s->v[i], today + d - TICKET_TODAY, &c->ticket_keys.of[i][d]);
	c->ticket_keys.today = today;
}

static int take_key(const struct ticket_key *key, const uint8_t *iv, EVP_CIPHER_CTX *cipher,
	EVP_MAC_CTX *mac, int seals)
{
	const OSSL_PARAM params[] = {
		OSSL_PARAM_construct_octet_string(
			OSSL_MAC_PARAM_KEY, (uint8_t *)key->mac, sizeof key->mac),
		OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, (char[]){"SHA256"}, 0),
		OSSL_PARAM_construct_end(),
	};
	return EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), NULL, key->cipher, iv, seals) == 1 &&
	       EVP_MAC_CTX_set_params(mac, params) == 1;
}

static int seal(const struct ticket_keys *keys, uint8_t *name, uint8_t *iv, EVP_CIPHER_CTX *cipher,
	EVP_MAC_CTX *mac)
{
	const struct ticket_key *key = &keys->of[0][TICKET_TODAY];
	memcpy(name, key->name, NAME_BYTES);
	return RAND_bytes(iv, EVP_CIPHER_iv_length(EVP_aes_256_cbc())) == 1 &&
			       take_key(key, iv, cipher, mac, 1)
		       ? GOOD
		       : NOT_KNOWN;
}

static int open_sealed(const struct ticket_keys *keys, unsigned n_secrets, const uint8_t *name,
	const uint8_t *iv, EVP_CIPHER_CTX *cipher, EVP_MAC_CTX *mac)
{
	for (unsigned i = 0; i < n_secrets; i++) {
		for (int d = 0; d < TICKET_DAYS; d++) {
			const struct ticket_key *key = &keys->of[i][d];
			if (!same_bytes(key->name, name, NAME_BYTES))
				continue;
			if (!take_key(key, iv, cipher, mac, 0))
				return NOT_KNOWN;
			return i == 0 && d == TICKET_TODAY ? GOOD : TO_BE_RENEWED;
		}
	}
	return NOT_KNOWN;
}

static int on_ticket(
	SSL *ssl, uint8_t *name, uint8_t *iv, EVP_CIPHER_CTX *cipher, EVP_MAC_CTX *mac, int seals)
{
	struct tls_context *c = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
	unsigned n_secrets = secrets_of(c)->n;
	/* By TLS 1.2 a ticket would cross the network in clear, and its key would open all. */
	if (SSL_version(ssl) < TLS1_3_VERSION || n_secrets == 0)
		return NOT_KNOWN;
	(void)pthread_mutex_lock(&c->ticket_keys.lock);
	make_keys(c, time(NULL) / DAY_S);
	int r = seals ? seal(&c->ticket_keys, name, iv, cipher, mac)
		      : open_sealed(&c->ticket_keys, n_secrets, name, iv, cipher, mac);
	(void)pthread_mutex_unlock(&c->ticket_keys.lock);
	return r;
}

bool tickets_begin(struct tls_context *c, const char *secret, char *why)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	(void)pthread_once(&once, make_own);
	if (secret != NULL && !secrets_read(secret, &c->tickets, why))
		return false;
	(void)SSL_CTX_set_num_tickets(c->ssl, 1);
	return SSL_CTX_set_tlsext_ticket_key_evp_cb(c->ssl, on_ticket) == 1;
}
