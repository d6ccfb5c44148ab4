/* Two nodes that prove to one another who they are, in one thread; and others that cannot. */
#include <errno.h>
#include <openssl/ssl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/sha256.h"
#include "tls/internal.h"
#include "tls/secret.h"
#include "tls/tls.h"

#define ONE "one-secret-that-has-enough-characters-0123"
#define TWO "two-secret-that-has-enough-characters-0123"

struct ends {
	int fds[2];
	struct tls *dialled, *dialler;
	int dialled_r, dialler_r; /* what came of their handshakes */
};

static char file[64];

static int make_file(void **state)
{
	(void)snprintf(file, sizeof file, "/tmp/locker-secret.XXXXXX");
	int fd = mkstemp(file);
	return fd < 0 ? -1 : close(fd);
}

static int remove_file(void **state)
{
	return unlink(file);
}

static void write_bytes(const char *text, size_t n)
{
	FILE *f = fopen(file, "we");
	assert_non_null(f);
	assert_int_equal(fwrite(text, 1, n, f), n);
	assert_int_equal(fclose(f), 0);
}

static struct tls_context *node_of(const char *cluster, uint8_t id, const char *secrets)
{
	char why[TLS_WHY_BYTES] = "";
	struct tls_nodes files = {.cluster = cluster, .self = id, .secret = file};
	write_bytes(secrets, strlen(secrets));
	struct tls_context *c = tls_nodes_new(&files, why);
	assert_string_equal(why, "");
	assert_non_null(c);
	return c;
}

static struct tls_context *node(uint8_t id)
{
	return node_of("prod", id, ONE "\n");
}

static struct tls_context *certified(uint8_t id, const char *folder, const char *cert)
{
	char why[TLS_WHY_BYTES] = "";
	char paths[3][512];
	const char *certs = getenv("LOCKER_TEST_CERTS");
	(void)snprintf(paths[0], sizeof paths[0], "%s/%s%s.crt", certs, folder, cert);
	(void)snprintf(paths[1], sizeof paths[1], "%s/%s%s.key", certs, folder, cert);
	(void)snprintf(paths[2], sizeof paths[2], "%s/%sca.crt", certs, folder);
	struct tls_nodes files = {.cluster = "prod",
		.self = id,
		.cert = paths[0],
		.key = paths[1],
		.cacert = paths[2]};
	struct tls_context *c = tls_nodes_new(&files, why);
	assert_string_equal(why, "");
	assert_non_null(c);
	return c;
}

static int step(struct tls *t, int r)
{
	return r == -EAGAIN ? tls_handshake(t) : r;
}

/* Takes both contexts. @node: whom the dialler wants. */
static void meet(
	struct ends *e, struct tls_context *dialler, struct tls_context *dialled, uint8_t node)
{
	char text[8];
	*e = (struct ends){.dialled_r = -EAGAIN, .dialler_r = -EAGAIN};
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, e->fds), 0);
	e->dialled = tls_accept(dialled, e->fds[0]);
	e->dialler = tls_dial_node(dialler, e->fds[1], node);
	assert_non_null(e->dialled);
	assert_non_null(e->dialler);
	tls_context_unref(dialled);
	tls_context_unref(dialler);
	for (int i = 0; i < 20; i++) {
		e->dialler_r = step(e->dialler, e->dialler_r);
		e->dialled_r = step(e->dialled, e->dialled_r);
	}
	/* In TLS 1.3 who dials is done before its certificate is judged. */
	if (e->dialler_r == 0 && e->dialled_r != 0)
		e->dialler_r = (int)tls_read(e->dialler, text, sizeof text);
}

static void part(struct ends *e)
{
	tls_free(e->dialled);
	tls_free(e->dialler);
	(void)close(e->fds[0]);
	(void)close(e->fds[1]);
}

static void assert_refused(struct ends *e, const char *dialler_says, const char *dialled_says)
{
	assert_int_equal(e->dialled_r, -EPROTO);
	assert_int_equal(e->dialler_r, -EPROTO);
	if (strstr(tls_node_why(e->dialler), dialler_says) == NULL)
		fail_msg("the dialling node says: %s", tls_node_why(e->dialler));
	if (strstr(tls_node_why(e->dialled), dialled_says) == NULL)
		fail_msg("the dialled node says: %s", tls_node_why(e->dialled));
	assert_false(tls_is_node(e->dialler, 1));
	assert_false(tls_is_node(e->dialled, 3));
	part(e);
}

static void assert_linked(struct ends *e)
{
	char text[16] = "";
	if (e->dialler_r != 0 || e->dialled_r != 0)
		fail_msg("%d %s, %d %s", e->dialler_r, tls_node_why(e->dialler), e->dialled_r,
			tls_node_why(e->dialled));
	assert_int_equal(tls_write(e->dialler, "hello", 5), 5);
	assert_int_equal(tls_read(e->dialled, text, sizeof text), 5);
	assert_string_equal(text, "hello");
	part(e);
}

static void who_has_the_secret_is_known_by_its_id(void **state)
{
	struct ends e;
	meet(&e, node(3), node(1), 1);
	assert_true(tls_is_node(e.dialled, 3));
	assert_false(tls_is_node(e.dialled, 2));
	assert_true(tls_is_node(e.dialler, 1));
	assert_false(tls_is_node(e.dialler, 2));
	assert_linked(&e);
	/* It joins, and does not know yet who answers. */
	meet(&e, node(3), node(1), 0);
	assert_true(tls_is_node(e.dialled, 3));
	assert_true(tls_is_node(e.dialler, 1));
	assert_linked(&e);
}

static void another_secret_is_refused(void **state)
{
	struct ends e;
	meet(&e, node(3), node_of("prod", 1, TWO), 1);
	assert_refused(&e, "it does not know the secret of this node: give both the same",
		"it has another secret than this node: give both the same");
}

static void the_wrong_place_is_refused(void **state)
{
	struct ends e;
	static const char *const alert = "refuses this node: its log says why";
	meet(&e, node(3), node_of("test", 1, ONE), 1);
	assert_refused(&e, alert, "it belongs to another cluster");
	meet(&e, node(3), node(2), 1);
	assert_refused(&e, alert, "it takes this node for another one");
	meet(&e, node(1), node(1), 1);
	assert_refused(&e, alert, "it has the same --id as this node");
	meet(&e, node(1), node(1), 0);
	assert_refused(&e, alert, "it has the same --id as this node");
}

/* A stranger who has no key sends a node its own words back. */
static void words_that_are_sent_back_are_refused(void **state)
{
	for (uint8_t wanted = 0; wanted <= 1; wanted++) {
		uint8_t words[4096];
		struct ends e;
		struct tls_context *three = node(3);
		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, e.fds), 0);
		e.dialler = tls_dial_node(three, e.fds[1], wanted);
		assert_int_equal(tls_handshake(e.dialler), -EAGAIN);
		ssize_t n = recv(e.fds[0], words, sizeof words, 0);
		assert_true(n > 0 && n < (ssize_t)sizeof words);
		e.dialled = tls_accept(three, e.fds[0]);
		tls_context_unref(three);
		assert_int_equal(send(e.fds[1], words, (size_t)n, 0), n);
		assert_int_equal(tls_handshake(e.dialled), -EPROTO);
		assert_false(tls_is_node(e.dialled, 3));
		part(&e);
	}
}

static void without_a_key_nobody_gets_through(void **state)
{
	struct ends e;
	char why[TLS_WHY_BYTES] = "";
	struct tls_client believes_all = {.insecure = true};
	char cert[512], key[512];
	(void)snprintf(cert, sizeof cert, "%s/node.crt", getenv("LOCKER_TEST_CERTS"));
	(void)snprintf(key, sizeof key, "%s/node.key", getenv("LOCKER_TEST_CERTS"));
	struct tls_server shows_one = {.cert = cert, .key = key};
	meet(&e, tls_client_new(&believes_all, why), node(1), 0);
	assert_int_equal(e.dialler_r, -EPROTO);
	assert_int_equal(e.dialled_r, -EPROTO);
	assert_non_null(strstr(tls_node_why(e.dialled), "it offers no secret"));
	part(&e);
	meet(&e, node(3), tls_server_new(&shows_one, why), 1);
	assert_int_equal(e.dialler_r, -EPROTO);
	assert_int_equal(e.dialled_r, -EPROTO);
	assert_non_null(strstr(tls_node_why(e.dialler), "it shows a certificate"));
	part(&e);
}

/* ---- who has seen a handshake knows the name of a key, and not the key ---- */

static char seen_name[128];

static int offer_guess(
	SSL *ssl, const EVP_MD *md, const unsigned char **name, size_t *bytes, SSL_SESSION **ret)
{
	static const unsigned char cipher[] = {0x13, 0x02}, guess[32] = "guess";
	*ret = SSL_SESSION_new();
	(void)SSL_SESSION_set1_master_key(*ret, guess, sizeof guess);
	(void)SSL_SESSION_set_cipher(*ret, SSL_CIPHER_find(ssl, cipher));
	(void)SSL_SESSION_set_protocol_version(*ret, TLS1_3_VERSION);
	*name = (const unsigned char *)seen_name;
	*bytes = strlen(seen_name);
	return 1;
}

static void the_name_of_a_key_is_no_key(void **state)
{
	uint8_t words[4096];
	int fds[2];
	struct tls_context *c = node(3);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
	struct tls *t = tls_dial_node(c, fds[1], 1);
	assert_int_equal(tls_handshake(t), -EAGAIN);
	ssize_t n = recv(fds[0], words, sizeof words, 0);
	const uint8_t *at = memmem(words, (size_t)n, "prod/3>1/", 9);
	assert_non_null(at);
	memcpy(seen_name, at, 9 + 16);
	assert_null(memmem(words, (size_t)n, "secret", 6));
	tls_free(t);
	tls_context_unref(c);

	c = node(1);
	t = tls_accept(c, fds[1]);
	SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
	SSL_CTX_set_psk_use_session_callback(ctx, offer_guess);
	SSL *ssl = SSL_new(ctx);
	assert_int_equal(SSL_set_fd(ssl, fds[0]), 1);
	SSL_set_connect_state(ssl);
	(void)!SSL_set_ciphersuites(ssl, "TLS_AES_256_GCM_SHA384");
	BIO_set_nbio(SSL_get_rbio(ssl), 1);
	assert_int_equal(setsockopt(fds[0], SOL_SOCKET, SO_RCVTIMEO,
				 &(struct timeval){.tv_usec = 1000}, sizeof(struct timeval)),
		0);
	(void)SSL_do_handshake(ssl);
	assert_int_equal(tls_handshake(t), -EPROTO);
	assert_false(tls_is_node(t, 3));
	SSL_free(ssl);
	SSL_CTX_free(ctx);
	tls_free(t);
	tls_context_unref(c);
	(void)close(fds[0]);
	(void)close(fds[1]);
}

static void garbage_is_no_handshake(void **state)
{
	static const char *const texts[] = {"GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\xff\xff",
		"\x16\x03\x01\x00\x04\x01\x00\x00\x00", "locker\r\n\x10\x00\x00\x00"};
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		struct tls_context *c = node(1);
		int fds[2];
		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
		struct tls *t = tls_accept(c, fds[0]);
		tls_context_unref(c);
		assert_int_equal(send(fds[1], texts[i], i == 2 ? 9 : strlen(texts[i]), 0),
			i == 2 ? 9 : (ssize_t)strlen(texts[i]));
		assert_int_equal(tls_handshake(t), -EPROTO);
		assert_true(tls_node_why(t)[0] != '\0');
		tls_free(t);
		(void)close(fds[0]);
		(void)close(fds[1]);
	}
}

/* ---- the file ---- */

/* Nodes of different releases have to make the same ones; these are from another implementation. */
static void keys_stay_as_they_are(void **state)
{
	char why[TLS_WHY_BYTES], hex[SHA256_HEX_BYTES + 1];
	uint8_t key[SECRET_KEY_BYTES];
	struct secrets s;
	write_bytes(ONE, strlen(ONE));
	assert_true(secrets_read(file, &s, why));
	assert_string_equal(s.v[0].id, "d490a20369223bf5");
	secret_key(&s.v[0], "locker: nodes prod/3>1", key);
	sha256_hex(key, hex);
	assert_string_equal(
		hex, "27dcfad0af56435b141fa1390d9ef5ce81bf14702552f64ef44eec41ad2f93e2");
}

static bool has_no_memory;
static unsigned fails_in; /* allocations; 0: never */

static void *allocate(size_t bytes, const char *where, int line)
{
	return has_no_memory || (fails_in > 0 && --fails_in == 0) ? NULL : malloc(bytes);
}

/* Danger: each handshake makes a key, and one failed allocation there ends the node. */
static void keys_need_no_memory(void **state)
{
	has_no_memory = true;
	keys_stay_as_they_are(state);
	has_no_memory = false;
}

/* Danger: a callback of the handshake finds no connection, and the process crashes. */
static void a_connection_is_whole_or_not_made(void **state)
{
	(void)state;
	struct tls_context *c = node(1);
	unsigned made = 0;
	tls_free(tls_accept(c, -1)); /* what OpenSSL does once */
	for (unsigned n = 1; n <= 40; n++) {
		fails_in = n;
		struct tls *t = tls_accept(c, -1);
		fails_in = 0;
		if (t == NULL)
			continue;
		assert_ptr_equal(SSL_get_app_data(t->ssl), t);
		tls_free(t);
		made++;
	}
	assert_in_range(made, 1, 39);
	tls_context_unref(c);
}

static void a_secret_is_changed_in_three_steps(void **state)
{
	static const char *const steps[] = {ONE, ONE "\n" TWO, TWO "\n" ONE, TWO};
	for (unsigned i = 0; i + 1 < sizeof steps / sizeof steps[0]; i++) {
		struct ends e;
		meet(&e, node_of("prod", 3, steps[i]), node_of("prod", 1, steps[i + 1]), 1);
		assert_linked(&e);
		meet(&e, node_of("prod", 3, steps[i + 1]), node_of("prod", 1, steps[i]), 1);
		assert_linked(&e);
	}
}

static void a_secret_may_be_typed_in_any_way(void **state)
{
	static const char *const texts[] = {ONE "\r\n", "\n\n  " ONE "\t\n", "# ours\r\n" ONE,
		"\xef\xbb\xbf" ONE "  # since May\r\n\r\n", "\t# old: " TWO "\n" ONE "\n#"};
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		struct ends e;
		meet(&e, node_of("prod", 3, texts[i]), node(1), 1);
		assert_linked(&e);
	}
}

static void a_wrong_file_is_named_with_its_line(void **state)
{
	static const struct {
		const char *text, *why;
	} cases[] = {{"", ": there is no secret in it: `locker secret` makes one"},
		{"# " ONE "\n", ": there is no secret in it"},
		{"\npassword\n", ":2: this secret has 8 characters, and 32 to 512 are allowed"},
		{ONE " " TWO, ":1: there is a blank inside"},
		{ONE "\n" TWO "\n\n" ONE "\n", ":4: a third secret"},
		{ONE "\xc3\xa4", ":1: a secret has letters"}};
	char why[TLS_WHY_BYTES];
	struct tls_nodes files = {.cluster = "prod", .self = 1, .secret = file};
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		write_bytes(cases[i].text, strlen(cases[i].text));
		assert_null(tls_nodes_new(&files, why));
		if (strncmp(why, file, strlen(file)) != 0 || strstr(why, cases[i].why) == NULL)
			fail_msg("%s", why);
		assert_null(strstr(why, "characters-0123"));
	}
	write_bytes("\xff\xfeo\0n\0e\0", 8);
	assert_null(tls_nodes_new(&files, why));
	assert_non_null(strstr(why, "it may be UTF-16"));
	files.secret = "/nowhere/cluster.key";
	assert_null(tls_nodes_new(&files, why));
	assert_string_equal(why, "/nowhere/cluster.key: No such file or directory");
	files.secret = "/tmp";
	assert_null(tls_nodes_new(&files, why));
	assert_non_null(strstr(why, "no regular file"));
}

/* ---- certificates ---- */

static void certificates_name_nodes(void **state)
{
	struct ends e;
	meet(&e, certified(3, "", "3.prod.locker"), certified(1, "", "1.prod.locker"), 1);
	assert_true(tls_is_node(e.dialled, 3));
	assert_false(tls_is_node(e.dialled, 1));
	assert_true(tls_is_node(e.dialler, 1));
	assert_false(tls_is_node(e.dialler, 2));
	assert_linked(&e);
	meet(&e, certified(3, "", "prod.locker"), certified(2, "", "prod.locker"), 2);
	assert_true(tls_is_node(e.dialled, 3));
	assert_linked(&e);
	meet(&e, certified(3, "", "prod.locker"), certified(1, "", "1.prod.locker"), 0);
	assert_linked(&e);
	meet(&e, certified(3, "", "3.prod.locker"), certified(1, "", "1.prod.locker"), 2);
	assert_refused(&e, "its certificate names another node or cluster",
		"it does not believe the certificate of this node");
}

static void other_certificates_are_refused(void **state)
{
	struct ends e;
	meet(&e, certified(3, "other/", "prod.locker"), certified(1, "", "prod.locker"), 1);
	assert_refused(&e, "the certificate is not good",
		"it does not believe the certificate of this node");
	meet(&e, certified(3, "", "prod.locker"), node(1), 1);
	assert_refused(&e, "all nodes need the same", "it offers no secret");
	meet(&e, node(3), certified(1, "", "prod.locker"), 1);
	assert_refused(&e, "it shows a certificate", "it does not believe the certificate");
}

/* Append "leaf/@name" to @file. */
static void add_pem(const char *name)
{
	char path[512], text[8192];
	(void)snprintf(path, sizeof path, "%s/leaf/%s", getenv("LOCKER_TEST_CERTS"), name);
	FILE *from = fopen(path, "re");
	FILE *to = fopen(file, "ae");
	if (from == NULL || to == NULL) {
		fail_msg("cannot append %s to %s: %s", path, file, strerror(errno));
		return; /* the analyzer does not know that a failure ends the test */
	}
	size_t n = fread(text, 1, sizeof text, from);
	assert_int_equal(fwrite(text, 1, n, to), n);
	assert_int_equal(fclose(from) | fclose(to), 0);
}

/* Node 3 has signed a certificate for all nodes with the key to its own. */
static void a_node_is_no_ca(void **state)
{
	struct ends e;
	char why[TLS_WHY_BYTES] = "", key[512];
	(void)snprintf(key, sizeof key, "%s/leaf/prod.locker.key", getenv("LOCKER_TEST_CERTS"));
	write_bytes("", 0);
	add_pem("prod.locker.crt");
	add_pem("ca.crt");
	struct tls_client stranger = {.cert = file, .key = key, .insecure = true};
	struct tls_context *c = tls_client_new(&stranger, why);
	assert_string_equal(why, "");
	meet(&e, c, certified(1, "", "prod.locker"), 0);
	assert_int_equal(e.dialled_r, -EPROTO);
	assert_non_null(strstr(tls_node_why(e.dialled), "invalid CA certificate"));
	part(&e);
}

static void own_certificates_are_checked_at_the_start(void **state)
{
	char why[TLS_WHY_BYTES];
	char cert[512], key[512], cacert[512];
	const char *certs = getenv("LOCKER_TEST_CERTS");
	struct tls_nodes files = {
		.cluster = "prod", .self = 1, .cert = cert, .key = key, .cacert = cacert};
	(void)snprintf(cert, sizeof cert, "%s/3.prod.locker.crt", certs);
	(void)snprintf(key, sizeof key, "%s/3.prod.locker.key", certs);
	(void)snprintf(cacert, sizeof cacert, "%s/ca.crt", certs);
	assert_null(tls_nodes_new(&files, why));
	assert_non_null(strstr(why, "it needs the DNS name 1.prod.locker or *.prod.locker"));
	files.self = 3;
	(void)snprintf(cacert, sizeof cacert, "%s/other/ca.crt", certs);
	assert_null(tls_nodes_new(&files, why));
	assert_non_null(strstr(why, "so no other node would believe it"));
	(void)snprintf(key, sizeof key, "%s/1.prod.locker.key", certs);
	assert_null(tls_nodes_new(&files, why));
	assert_non_null(strstr(why, "1.prod.locker.key"));
}

int main(void)
{
	if (CRYPTO_set_mem_functions(allocate, NULL, NULL) != 1)
		return 1;
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_has_the_secret_is_known_by_its_id),
		cmocka_unit_test(another_secret_is_refused),
		cmocka_unit_test(the_wrong_place_is_refused),
		cmocka_unit_test(words_that_are_sent_back_are_refused),
		cmocka_unit_test(without_a_key_nobody_gets_through),
		cmocka_unit_test(the_name_of_a_key_is_no_key),
		cmocka_unit_test(garbage_is_no_handshake),
		cmocka_unit_test(keys_stay_as_they_are),
		cmocka_unit_test(keys_need_no_memory),
		cmocka_unit_test(a_connection_is_whole_or_not_made),
		cmocka_unit_test(a_secret_is_changed_in_three_steps),
		cmocka_unit_test(a_secret_may_be_typed_in_any_way),
		cmocka_unit_test(a_wrong_file_is_named_with_its_line),
		cmocka_unit_test(certificates_name_nodes),
		cmocka_unit_test(other_certificates_are_refused),
		cmocka_unit_test(a_node_is_no_ca),
		cmocka_unit_test(own_certificates_are_checked_at_the_start),
	};
	return cmocka_run_group_tests(tests, make_file, remove_file);
}
