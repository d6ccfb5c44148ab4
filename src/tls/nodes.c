/* Nodes towards one another: by one secret, or by certificates that name them. */
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/limits.h"
#include "tls/internal.h"
#include "tls/secret.h"

enum { NAME_MAX_BYTES = CLUSTER_NAME_MAX_BYTES + 64 }; /* of a key, or a certificate's */

/* OpenSSL wants to know what sessions are good for where certificates are asked for. */
static const unsigned char session_use[] = {'n', 'o', 'd', 'e', 's'};

struct tls_nodes_rules {
	char cluster[CLUSTER_NAME_MAX_BYTES + 1];
	uint8_t self;
	struct secrets secrets; /* none: certificates */
};

static struct tls *connection_of(const SSL *ssl)
{
	return SSL_get_app_data(ssl);
}

static const struct tls_nodes_rules *rules_of(const struct tls *t)
{
	return t->context->nodes;
}

/* ---- keys ----
 *
 * Each ordered pair has a key of its own: with one for all, a stranger could send a node its own
 * words back (RFC 9257 4.1). "prod/3>1" is for node 3 that dials node 1, "prod/3>0" for node 3 that
 * does not know yet whom it dials. */

static void name_pair(const struct tls_nodes_rules *r, unsigned dialler, unsigned dialled,
	char ret[NAME_MAX_BYTES])
{
	(void)snprintf(ret, NAME_MAX_BYTES, "%s/%u>%u", r->cluster, dialler, dialled);
}

static SSL_SESSION *new_session(SSL *ssl, const struct secret *s, const char *pair)
{
	static const unsigned char aes_256_gcm_sha384[] = {0x13, 0x02};
	uint8_t key[SECRET_KEY_BYTES];
	char purpose[NAME_MAX_BYTES + 32];
	(void)snprintf(purpose, sizeof purpose, "locker: nodes %s", pair);
	secret_key(s, purpose, key);
	SSL_SESSION *session = SSL_SESSION_new();
	const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, aes_256_gcm_sha384);
	bool good = session != NULL && cipher != NULL &&
		    SSL_SESSION_set1_id_context(session, session_use, sizeof session_use) == 1 &&
		    SSL_SESSION_set1_master_key(session, key, sizeof key) == 1 &&
		    SSL_SESSION_set_cipher(session, cipher) == 1 &&
		    SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1;
	OPENSSL_cleanse(key, sizeof key);
	if (good)
		return session;
	SSL_SESSION_free(session);
	return NULL;
}

/* The side that dials. @md: the only digest that will do, or NULL. */
static int offer_key(SSL *ssl, const EVP_MD *md, const unsigned char **ret_name,
	size_t *ret_name_bytes, SSL_SESSION **ret)
{
	struct tls *t = connection_of(ssl);
	const struct tls_nodes_rules *r = rules_of(t);
	const struct secret *s = &r->secrets.v[0];
	static thread_local char name[NAME_MAX_BYTES + SECRET_ID_BYTES + 1];
	char pair[NAME_MAX_BYTES];
	*ret = NULL;
	*ret_name = NULL;
	*ret_name_bytes = 0;
	if (md != NULL && !EVP_MD_is_a(md, "SHA384"))
		return 1;
	name_pair(r, r->self, t->dialled, pair);
	int n = snprintf(name, sizeof name, "%s/%s", pair, s->id);
	*ret = new_session(ssl, s, pair);
	if (*ret == NULL)
		return 0;
	*ret_name = (const unsigned char *)name; /* copied when this returns */
	*ret_name_bytes = (size_t)n;
	return 1;
}

static const struct secret *find_secret(const struct tls_nodes_rules *r, const char *id)
{
	for (unsigned i = 0; i < r->secrets.n; i++)
		if (strcmp(r->secrets.v[i].id, id) == 0)
			return &r->secrets.v[i];
	return NULL;
}

/* "3>1", written in no other way. */
static bool read_ids(const char *text, unsigned *ret_dialler, unsigned *ret_dialled)
{
	char again[16];
	/* NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): compared below */
	if (sscanf(text, "%3u>%3u", ret_dialler, ret_dialled) != 2)
		return false;
	(void)snprintf(again, sizeof again, "%u>%u", *ret_dialler, *ret_dialled);
	return strcmp(again, text) == 0 && *ret_dialler > 0 && *ret_dialler <= NODE_ID_MAX;
}

/* Is "prod/3>1" for this node? Who knows the secret may still be in the wrong place. */
static bool judge_pair(struct tls *t, const char *pair)
{
	const struct tls_nodes_rules *r = rules_of(t);
	unsigned dialler = 0, dialled = 0;
	const char *ids = strrchr(pair, '/');
	if (ids == NULL || !read_ids(ids + 1, &dialler, &dialled))
		return false;
	size_t cluster_bytes = (size_t)(ids - pair);
	if (strlen(r->cluster) != cluster_bytes || memcmp(pair, r->cluster, cluster_bytes) != 0)
		t->refusal = "it belongs to another cluster: compare --cluster of both nodes";
	else if (dialler == r->self)
		t->refusal = "it has the same --id as this node: give it another one";
	else if (dialled != 0 && dialled != r->self)
		t->refusal = "it takes this node for another one: compare the addresses in its "
			     "--masters with --id and --peer-listen here";
	t->proven = t->refusal == NULL ? (uint8_t)dialler : 0;
	return t->refusal == NULL;
}

/* The side that was dialled. Without a session the handshake fails, for there is no certificate.
 * The dialling node tells by the alert whether its secret was the right one: see explain_alert().
 */
static int find_key(SSL *ssl, const unsigned char *name, size_t bytes, SSL_SESSION **ret)
{
	struct tls *t = connection_of(ssl);
	char text[NAME_MAX_BYTES + SECRET_ID_BYTES] = "";
	*ret = NULL;
	t->proven = 0;
	t->refusal = "it has another secret than this node: give both the same --cluster-secret "
		     "file";
	if (bytes >= sizeof text)
		return 1;
	memcpy(text, name, bytes);
	char *id = strrchr(text, '/');
	const struct secret *s = id != NULL ? find_secret(rules_of(t), id + 1) : NULL;
	if (s == NULL)
		return 1;
	t->refusal = NULL;
	*id = '\0';
	if (!judge_pair(t, text))
		return 0;
	*ret = new_session(ssl, s, text);
	return *ret != NULL;
}

/* ---- certificates ---- */

/* Does the DNS name @name stand for @node of the cluster, or for any if @node is 0? */
static bool names_node(const struct tls_nodes_rules *r, const ASN1_STRING *name, uint8_t node)
{
	char wanted[NAME_MAX_BYTES];
	const char *text = (const char *)ASN1_STRING_get0_data(name);
	size_t bytes = (size_t)ASN1_STRING_length(name);
	size_t first = 0;
	while (first < bytes && text[first] != '.')
		first++;
	int n = snprintf(wanted, sizeof wanted, ".%s.locker", r->cluster);
	if (bytes - first != (size_t)n || strncasecmp(text + first, wanted, (size_t)n) != 0)
		return false;
	if (first == 1 && text[0] == '*')
		return true;
	n = snprintf(wanted, sizeof wanted, "%u", node);
	return node == 0 || ((size_t)n == first && memcmp(text, wanted, first) == 0);
}

static bool certifies(const struct tls_nodes_rules *r, const X509 *cert, uint8_t node)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	bool found = false;
	for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
		const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
		found = name->type == GEN_DNS && names_node(r, name->d.dNSName, node);
	}
	GENERAL_NAMES_free(names);
	return found;
}

/* OpenSSL has judged the signature and the dates of one certificate of the chain. */
static int judge(int good, X509_STORE_CTX *chain)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx());
	struct tls *t = connection_of(ssl);
	if (good == 0 || X509_STORE_CTX_get_error_depth(chain) > 0)
		return verdict_note(good, chain);
	if (certifies(rules_of(t), X509_STORE_CTX_get_current_cert(chain), t->dialled))
		return 1;
	X509_STORE_CTX_set_error(chain, X509_V_ERR_HOSTNAME_MISMATCH);
	return 0;
}

/* ---- contexts ---- */

/* Would other nodes with the same files believe this one? That it has ended does not count here:
 * a node whose certificate is replaced while it runs has to start. */
static bool check_own(struct tls_context *c, const struct tls_nodes *files, char *why)
{
	X509 *own = SSL_CTX_get0_certificate(c->ssl);
	STACK_OF(X509) *between = NULL;
	if (!certifies(c->nodes, own, c->nodes->self)) {
		(void)snprintf(why, TLS_WHY_BYTES,
			"%.200s does not name this node: it needs the DNS name %u.%s.locker or "
			"*.%s.locker",
			files->cert, files->self, files->cluster, files->cluster);
		return false;
	}
	(void)SSL_CTX_get0_chain_certs(c->ssl, &between);
	X509_STORE_CTX *chain = X509_STORE_CTX_new();
	bool good = chain != NULL &&
		    X509_STORE_CTX_init(chain, SSL_CTX_get_cert_store(c->ssl), own, between) == 1;
	if (good)
		X509_STORE_CTX_set_flags(chain, X509_V_FLAG_NO_CHECK_TIME);
	good = good && X509_verify_cert(chain) == 1;
	if (!good && chain != NULL &&
		X509_STORE_CTX_get_error(chain) == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT)
		(void)snprintf(why, TLS_WHY_BYTES,
			"the CA in %.200s is no root: take a root that is only for nodes, because "
			"each CA below it can certify one",
			files->cacert);
	else if (!good)
		(void)snprintf(why, TLS_WHY_BYTES,
			"no CA in %.120s has signed %.120s, so no other node would believe it: %s",
			files->cacert, files->cert,
			chain != NULL
				? X509_verify_cert_error_string(X509_STORE_CTX_get_error(chain))
				: "out of memory");
	X509_STORE_CTX_free(chain);
	ERR_clear_error();
	return good;
}

static bool take_certificates(struct tls_context *c, const struct tls_nodes *files, char *why)
{
	if (!context_may_read(files->cert, why) || !context_may_read(files->key, why) ||
		!context_may_read(files->cacert, why) ||
		!context_show(c, files->cert, files->key, why) ||
		!context_believe(c, files->cacert, why))
		return false;
	SSL_CTX_set_verify(c->ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, judge);
	(void)SSL_CTX_set_purpose(c->ssl, X509_PURPOSE_ANY);
	return check_own(c, files, why);
}

/* A side that has no key cannot go on with a certificate: this one has none, and believes none. */
static bool take_secret(struct tls_context *c, const struct tls_nodes *files, char *why)
{
	if (!secrets_read(files->secret, &c->nodes->secrets, why))
		return false;
	(void)SSL_CTX_set_session_id_context(c->ssl, session_use, sizeof session_use);
	SSL_CTX_set_verify(c->ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
	SSL_CTX_set_psk_use_session_callback(c->ssl, offer_key);
	SSL_CTX_set_psk_find_session_callback(c->ssl, find_key);
	return true;
}

static void note_alert(const SSL *ssl, int where, int alert)
{
	if ((where & SSL_CB_READ_ALERT) == SSL_CB_READ_ALERT)
		connection_of(ssl)->alert = (uint8_t)alert;
}

struct tls_context *tls_nodes_new(const struct tls_nodes *files, char *why)
{
	struct tls_context *c = context_new(why);
	if (c == NULL)
		return NULL;
	c->nodes = OPENSSL_zalloc(sizeof *c->nodes);
	c->nodes_bytes = sizeof *c->nodes;
	CHECK(strlen(files->cluster) <= CLUSTER_NAME_MAX_BYTES);
	bool good = c->nodes != NULL &&
		    SSL_CTX_set_min_proto_version(c->ssl, TLS1_3_VERSION) == 1 &&
		    SSL_CTX_set_ciphersuites(c->ssl, "TLS_AES_256_GCM_SHA384") == 1;
	if (!good)
		explain(why, "no memory for TLS");
	if (good) {
		(void)snprintf(c->nodes->cluster, sizeof c->nodes->cluster, "%s", files->cluster);
		c->nodes->self = files->self;
		good = files->secret != NULL ? take_secret(c, files, why)
					     : take_certificates(c, files, why);
	}
	if (!good) {
		tls_context_unref(c);
		return NULL;
	}
	(void)SSL_CTX_set_num_tickets(c->ssl, 0);
	(void)SSL_CTX_set_session_cache_mode(c->ssl, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_info_callback(c->ssl, note_alert);
	return c;
}

uint32_t tls_secret_id(const struct tls_context *c, unsigned which)
{
	const struct secrets *s = &c->nodes->secrets;
	return which < s->n ? s->v[which].short_id : 0;
}

/* ---- connections ---- */

struct tls *tls_dial_node(struct tls_context *c, int fd, uint8_t node)
{
	struct tls *t = stream_new(c, fd);
	if (t == NULL)
		return NULL;
	SSL_set_connect_state(t->ssl);
	t->wants = POLLOUT;
	t->dialled = node;
	return t;
}

bool tls_is_node(const struct tls *t, uint8_t node)
{
	const struct tls_nodes_rules *r = rules_of(t);
	if (!SSL_is_init_finished(t->ssl))
		return false;
	if (r->secrets.n == 0) {
		const X509 *cert = SSL_get0_peer_certificate(t->ssl);
		return cert != NULL && certifies(r, cert, node);
	}
	/* A handshake without a key would make a new session. */
	if (SSL_session_reused(t->ssl) != 1)
		return false;
	uint8_t proven = SSL_is_server(t->ssl) == 1 ? t->proven : t->dialled;
	return proven == node || (proven == 0 && SSL_is_server(t->ssl) == 0);
}

/* ---- why not ---- */

/* The other side has refused, and says little. */
static const char *explain_alert(const struct tls *t)
{
	bool secret = rules_of(t)->secrets.n > 0;
	switch (t->alert) {
	case SSL_AD_HANDSHAKE_FAILURE:
		return secret ? "it does not know the secret of this node: give both the same "
				"--cluster-secret file"
			      : "it has a secret (--cluster-secret), and this node a certificate: "
				"all nodes need the same";
	case SSL_AD_INTERNAL_ERROR:
		return secret ? "it has the same secret and refuses this node: its log says why"
			      : NULL;
	case SSL_AD_UNKNOWN_CA:
	case SSL_AD_BAD_CERTIFICATE:
	case SSL_AD_CERTIFICATE_EXPIRED:
	case SSL_AD_CERTIFICATE_UNKNOWN:
		return "it does not believe the certificate of this node: its log says why";
	case SSL_AD_CERTIFICATE_REQUIRED:
		return "it asks for a certificate (--peer-cert), and this node has none";
	default:
		return NULL;
	}
}

static const char *explain_certificate(const struct tls *t)
{
	if (rules_of(t)->secrets.n > 0)
		return "it shows a certificate, and this node has a secret: is this its peer port, "
		       "and does it have the same --cluster-secret file?";
	if (SSL_get_verify_result(t->ssl) == X509_V_ERR_HOSTNAME_MISMATCH)
		return "its certificate names another node or cluster: it needs the DNS name "
		       "ID.CLUSTER.locker or *.CLUSTER.locker";
	return NULL;
}

const char *tls_node_why(struct tls *t)
{
	const char *found = t->refusal;
	if (found == NULL && t->alert != 0)
		found = explain_alert(t);
	if (found == NULL && SSL_get_verify_result(t->ssl) != X509_V_OK)
		found = explain_certificate(t);
	if (found == NULL && SSL_is_server(t->ssl) == 1 && rules_of(t)->secrets.n > 0 &&
		t->alert == 0)
		found = "it offers no secret: give it the same --cluster-secret file as this node";
	return found != NULL ? found : t->why;
}
