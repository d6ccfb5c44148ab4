/* One connection: its beginning, what is read and written, and its end. */
#include <arpa/inet.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "tls/internal.h"

/* A key of AES-GCM is good for 2^24.5 records (RFC 8446 5.5), and links between nodes live long. */
enum { RECORDS_PER_KEY = 1 << 23 };

/* ---- beginning and end ---- */

struct tls *stream_new(struct tls_context *c, int fd)
{
	struct tls *t = calloc(1, sizeof *t);
	if (t == NULL)
		return NULL;
	t->fd = fd;
	t->wants = POLLIN;
	t->context = tls_context_ref(c);
	t->ssl = SSL_new(c->ssl);
	bool is_made = t->ssl != NULL && SSL_set_app_data(t->ssl, t) == 1;
	BIO *bytes = is_made ? BIO_new(c->bytes) : NULL;
	if (bytes == NULL) {
		ERR_clear_error();
		tls_free(t);
		return NULL;
	}
	BIO_set_data(bytes, t);
	SSL_set_bio(t->ssl, bytes, bytes);
	return t;
}

struct tls *tls_accept(struct tls_context *c, int fd)
{
	struct tls *t = stream_new(c, fd);
	if (t != NULL)
		SSL_set_accept_state(t->ssl);
	return t;
}

static bool is_number(const char *name)
{
	struct in6_addr number;
	return inet_pton(AF_INET, name, &number) == 1 || inet_pton(AF_INET6, name, &number) == 1;
}

/* The name is said to the node as well, unless it is a number (RFC 6066 3). */
static bool expect(struct tls *t, const char *name)
{
	if (is_number(name))
		return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(t->ssl), name) == 1;
	SSL_set_hostflags(t->ssl, TLS_NAME_FLAGS);
	return SSL_set1_host(t->ssl, name) == 1 && SSL_set_tlsext_host_name(t->ssl, name) == 1;
}

struct tls *tls_dial(struct tls_context *c, int fd, const char *name)
{
	struct tls *t = stream_new(c, fd);
	if (t == NULL)
		return NULL;
	SSL_set_connect_state(t->ssl);
	t->wants = POLLOUT;
	if (!expect(t, name)) {
		ERR_clear_error();
		tls_free(t);
		return NULL;
	}
	resume_offer(t, name, is_number(name));
	return t;
}

void tls_free(struct tls *t)
{
	if (t == NULL)
		return;
	SSL_free(t->ssl);
	buf_fini(&t->out);
	tls_context_unref(t->context);
	free(t);
}

void tls_detach(struct tls *t)
{
	CHECK(SSL_is_init_finished(t->ssl));
	t->fd = -1;
}

bool tls_socket_failed(const struct tls *t)
{
	return t->error != 0;
}

void tls_bring(struct tls *t, const void *p, size_t n)
{
	CHECK(t->fd < 0 && (t->in_bytes == 0 || n == 0));
	t->in = p;
	t->in_bytes = n;
}

struct buf *tls_out(struct tls *t)
{
	return &t->out;
}

void tls_rest(struct tls *t)
{
	(void)SSL_free_buffers(t->ssl);
	buf_shrink(&t->out, 0);
}

short tls_wants(const struct tls *t)
{
	return t->wants;
}

const char *tls_why(const struct tls *t)
{
	return t->why;
}

/* ---- what came of it ---- */

/* An error that was left in OpenSSL's queue would be taken for one of the next call. Looking first
 * costs less, and mostly there is none. */
static void forget_errors(void)
{
	if (ERR_peek_error() != 0)
		ERR_clear_error();
}

/* @r: of an SSL call that did not succeed. */
static int failure(struct tls *t, int r)
{
	switch (SSL_get_error(t->ssl, r)) {
	case SSL_ERROR_WANT_READ:
		t->wants = POLLIN;
		return -EAGAIN;
	case SSL_ERROR_WANT_WRITE:
		t->wants = POLLOUT;
		return -EAGAIN;
	case SSL_ERROR_ZERO_RETURN:
		return 0;
	default:
		break;
	}
	if (t->error != 0) {
		ERR_clear_error();
		return -t->error;
	}
	if (t->in_over) {
		ERR_clear_error();
		return 0;
	}
	return refuse(t);
}

int tls_handshake(struct tls *t)
{
	forget_errors();
	int r = SSL_do_handshake(t->ssl);
	if (r == 1)
		return 0;
	r = failure(t, r);
	return r == 0 ? -ECONNRESET : r;
}

bool tls_has_answered(const struct tls *t)
{
	return BIO_number_written(SSL_get_wbio(t->ssl)) > 0;
}

ssize_t tls_read(struct tls *t, void *p, size_t n)
{
	/* OpenSSL would begin a record, and fail. */
	if (t->fd < 0 && t->in_bytes == 0 && !SSL_has_pending(t->ssl))
		return -EAGAIN;
	forget_errors();
	size_t done = 0;
	int r = SSL_read_ex(t->ssl, p, n, &done);
	return r == 1 ? (ssize_t)done : failure(t, r);
}

static void renew_key(struct tls *t)
{
	if (++t->sent < RECORDS_PER_KEY || SSL_version(t->ssl) < TLS1_3_VERSION)
		return;
	t->sent = 0;
	(void)SSL_key_update(t->ssl, SSL_KEY_UPDATE_NOT_REQUESTED);
}

/* One record. */
static ssize_t write_some(struct tls *t, const void *p, size_t n)
{
	size_t done = 0;
	int r = SSL_write_ex(t->ssl, p, n, &done);
	if (r != 1)
		return failure(t, r);
	renew_key(t);
	return (ssize_t)done;
}

ssize_t tls_write(struct tls *t, const void *p, size_t n)
{
	size_t done = 0;
	forget_errors();
	while (done < n) {
		ssize_t r = write_some(t, (const uint8_t *)p + done, n - done);
		if (r <= 0)
			return done > 0 && r == -EAGAIN ? (ssize_t)done : r == 0 ? -EPIPE : r;
		done += (size_t)r;
	}
	return (ssize_t)done;
}

void tls_end(struct tls *t)
{
	ERR_clear_error();
	(void)SSL_shutdown(t->ssl);
	ERR_clear_error();
}
