/* What a link that speaks TLS has more: bytes are opened between the receive buffer and the
 * handler, and sealed between link->out and the kernel. */
#include <errno.h>
#include <stdlib.h>

#include "io/internal.h"
#include "tls/tls.h"

enum {
	SEAL_MAX_BYTES = 128 * 1024, /* in one turn */
	RECORD_MAX_BYTES = 16 * 1024,
	/* Of TLS itself, while the other side reads nothing: hundreds of requests for new keys. */
	ANSWERS_MAX_BYTES = 16 * 1024,
};

#define REST_AFTER_NS SECOND_NS

struct cipher {
	struct tls *tls;
	struct buf clear; /* taken from link->out, to be sealed from `sealed` on */
	size_t sealed;
	bool said_end;
	struct list awake; /* on io->awake; off it: it rests */
	uint64_t used_ns;  /* mclk */
};

bool cipher_begin(struct conn *c, struct tls *tls)
{
	struct cipher *s = calloc(1, sizeof *s);
	if (s == NULL)
		return false;
	s->tls = tls;
	buf_init(&s->clear, c->link.out.max);
	/* It takes turns with tls_out(). What is sealed is longer than what link->out may have. */
	buf_init(&c->sending, 0);
	list_init(&s->awake);
	c->cipher = s;
	if (c->link.kind == LINK_CLIENT && tls_socket_failed(tls))
		conn_unheard(c);
	return true;
}

void cipher_end(struct conn *c)
{
	struct cipher *s = c->cipher;
	if (s == NULL)
		return;
	list_remove(&s->awake);
	buf_fini(&s->clear);
	tls_free(s->tls);
	free(s);
	c->cipher = NULL;
}

/* ---- a link that is silent needs little memory ---- */

static void note_use(struct io *io, struct conn *c)
{
	c->cipher->used_ns = io->now.mclk;
	list_move_tail(&io->awake, &c->cipher->awake);
}

/* When the first of them may rest. */
uint64_t cipher_rest_at_ns(const struct io *io)
{
	if (list_empty(&io->awake))
		return UINT64_MAX;
	return container_of(io->awake.next, struct cipher, awake)->used_ns + REST_AFTER_NS;
}

void cipher_rest(struct io *io)
{
	while (cipher_rest_at_ns(io) <= io->now.mclk) {
		struct cipher *s = container_of(io->awake.next, struct cipher, awake);
		list_remove(&s->awake);
		tls_rest(s->tls);
	}
}

/* ---- in ---- */

void cipher_received(struct io *io, struct conn *c, const uint8_t *p, size_t n)
{
	uint8_t clear[RECORD_MAX_BYTES];
	struct tls *tls = c->cipher->tls;
	ssize_t got = 0;
	note_use(io, c);
	tls_bring(tls, p, n);
	while (c->state == CONN_OPEN && (got = tls_read(tls, clear, sizeof clear)) > 0)
		if (!c->input_unwanted)
			stream_feed(io, c, clear, (size_t)got);
	tls_bring(tls, NULL, 0);
	if (got == 0 && c->state == CONN_OPEN)
		stream_input_ended(io, c);
	else if (got < 0 && got != -EAGAIN)
		conn_close(io, c, true); /* what TLS has to say about it still goes out */
	if (tls_out(tls)->len > ANSWERS_MAX_BYTES)
		conn_close(io, c, false);
	else if (tls_out(tls)->len > 0)
		conn_todo(io, c);
}

/* ---- out ---- */

static size_t unsealed(const struct cipher *s)
{
	return s->clear.len - s->sealed;
}

static bool has_to_say_end(const struct conn *c)
{
	return (c->output_ending || c->state == CONN_FLUSHING) && !c->cipher->said_end;
}

bool cipher_has_output(const struct conn *c)
{
	return unsealed(c->cipher) > 0 || tls_out(c->cipher->tls)->len > 0 || has_to_say_end(c);
}

size_t cipher_unsealed(const struct conn *c)
{
	return unsealed(c->cipher);
}

void cipher_forget_output(struct conn *c)
{
	c->cipher->clear.len = c->cipher->sealed = 0;
	tls_out(c->cipher->tls)->len = 0;
}

static void swap(struct buf *a, struct buf *b)
{
	struct buf was = *a;
	*a = *b;
	*b = was;
}

/* False: TLS has failed. */
static bool seal(struct conn *c)
{
	struct cipher *s = c->cipher;
	if (unsealed(s) == 0) {
		s->clear.len = s->sealed = 0;
		swap(&s->clear, &c->link.out);
	}
	size_t n = unsealed(s) < SEAL_MAX_BYTES ? unsealed(s) : SEAL_MAX_BYTES;
	if (n > 0 && tls_write(s->tls, s->clear.data + s->sealed, n) != (ssize_t)n)
		return false;
	s->sealed += n;
	if (unsealed(s) == 0) {
		s->clear.len = s->sealed = 0;
		buf_shrink(&s->clear, OUTPUT_KEEP_BYTES);
		if (c->link.out.len == 0 && has_to_say_end(c)) {
			tls_end(s->tls);
			s->said_end = true;
		}
	}
	return true;
}

bool cipher_fill(struct io *io, struct conn *c)
{
	struct buf *out = tls_out(c->cipher->tls);
	note_use(io, c);
	if (!seal(c)) {
		conn_close(io, c, false); /* a part of the stream is lost */
		return false;
	}
	if (out->len == 0)
		return false;
	swap(out, &c->sending);
	out->len = 0;
	return true;
}
