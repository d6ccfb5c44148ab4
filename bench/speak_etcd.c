/* etcd 3: gRPC over HTTP/2. A lock is a key that is put in a transaction if it is not there, bound
 * to the one lease of its connection, and deleted in another if it still has its value. Source:
 * rpc.proto of etcd 3.4, by field numbers; gRPC's PROTOCOL-HTTP2.md. */
#include <endian.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>

#include "load.h"
#include "rivals.h"

enum {
	ASK_MAX_BYTES = 128, /* over twice the key and the value */
	REPLY_MAX_BYTES = 128,
	GRPC_HEAD_BYTES = 5, /* not compressed, length */
	LENGTH_BYTES = 2,    /* of every nested message here */
	TARGET_CREATE = 1,
	TARGET_VALUE = 3,
	PLACE_LEASE = 0, /* the lease is asked for before any request */
	SENSIBLE_STATUS = 16,
};

struct stream {
	uint8_t *ask;
	size_t ask_bytes, sent_bytes;
	uint8_t reply[REPLY_MAX_BYTES]; /* as much as is looked at */
	size_t reply_bytes;
	char status[SENSIBLE_STATUS]; /* of gRPC; "0" is good */
};

struct etcd_talk {
	const struct load_config *cfg;
	struct conn *conn;
	nghttp2_session *session;
	struct stream *streams; /* one per place */
	uint8_t *asks;
	uint64_t lease;
	bool ready, hearing;
};

/* ---- protocol buffers ---- */

static void put_varint(struct stream *s, uint64_t v)
{
	for (; v >= 0x80; v >>= 7)
		s->ask[s->ask_bytes++] = (uint8_t)(v | 0x80);
	s->ask[s->ask_bytes++] = (uint8_t)v;
}

static void put_number(struct stream *s, unsigned field, uint64_t v)
{
	put_varint(s, field << 3);
	put_varint(s, v);
}

/* A field with a length, which end() fills in: always two bytes, though one would often do. */
static size_t begin(struct stream *s, unsigned field)
{
	put_varint(s, field << 3 | 2);
	s->ask_bytes += LENGTH_BYTES;
	return s->ask_bytes;
}

static void end(struct stream *s, size_t start)
{
	size_t len = s->ask_bytes - start;

	s->ask[start - 2] = (uint8_t)(len | 0x80);
	s->ask[start - 1] = (uint8_t)(len >> 7);
}

static void put_number_text(struct stream *s, unsigned field, uint32_t len, uint64_t n)
{
	size_t start = begin(s, field);

	put_digits(s->ask + s->ask_bytes, len, n);
	s->ask_bytes += len;
	end(s, start);
}

/* Field 2 of a reply is what matters in both: whether the transaction did it, the lease's id. */
static uint64_t second_field(const uint8_t *p, size_t len)
{
	const uint8_t *stop = p + len;

	if (len > 2 && p[0] == (1 << 3 | 2) && p[1] < 0x80) /* the header, which is short */
		p += 2 + p[1];
	if (p >= stop || *p++ != 2 << 3)
		return 0;
	uint64_t v = 0;
	for (unsigned shift = 0; p < stop && shift < 64; shift += 7, p++) {
		v |= (uint64_t)(*p & 0x7F) << shift;
		if (*p < 0x80)
			return v;
	}
	return 0;
}

/* ---- HTTP/2 ---- */

static ssize_t read_ask(nghttp2_session *session, int32_t id, uint8_t *buf, size_t length,
	uint32_t *flags, nghttp2_data_source *source, void *user)
{
	struct stream *s = source->ptr;
	size_t left = s->ask_bytes - s->sent_bytes, n = left < length ? left : length;

	(void)session;
	(void)id;
	(void)user;
	memcpy(buf, s->ask + s->sent_bytes, n);
	s->sent_bytes += n;
	if (n == left)
		*flags |= NGHTTP2_DATA_FLAG_EOF;
	return (ssize_t)n;
}

#define HEADER(n, v)                                                                               \
	{.name = (uint8_t *)(uintptr_t)(n),                                                        \
		.value = (uint8_t *)(uintptr_t)(v),                                                \
		.namelen = strlen(n),                                                              \
		.valuelen = strlen(v)}

/* What nghttp2 has to say goes out, unless it is in the middle of listening. */
static bool flush(struct etcd_talk *t, struct buf *out)
{
	const uint8_t *data;
	ssize_t n;

	if (t->hearing)
		return true;
	while ((n = nghttp2_session_mem_send(t->session, &data)) > 0) {
		if (buf_append(out, data, (size_t)n) != 0)
			return false;
	}
	return n == 0;
}

static void start_ask(struct stream *s)
{
	s->ask_bytes = GRPC_HEAD_BYTES;
	s->sent_bytes = s->reply_bytes = 0;
	s->status[0] = '\0';
}

static bool submit(struct etcd_talk *t, const char *path, unsigned place)
{
	struct stream *s = &t->streams[place];
	const nghttp2_nv headers[] = {HEADER(":method", "POST"), HEADER(":scheme", "http"),
		HEADER(":path", path), HEADER(":authority", "etcd"),
		HEADER("content-type", "application/grpc"), HEADER("te", "trailers")};
	const nghttp2_data_provider data = {.source.ptr = s, .read_callback = read_ask};
	uint32_t big = htobe32((uint32_t)(s->ask_bytes - GRPC_HEAD_BYTES));

	s->ask[0] = 0;
	memcpy(s->ask + 1, &big, sizeof big);
	return nghttp2_submit_request(
		       t->session, NULL, headers, sizeof headers / sizeof *headers, &data, s) > 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
	size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags, void *user)
{
	struct stream *s = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);

	(void)flags;
	(void)user;
	if (s && bytes_eq(bytes_of(name, name_len), bytes_str("grpc-status")))
		(void)snprintf(s->status, sizeof s->status, "%.*s", (int)value_len, value);
	return 0;
}

static int on_chunk(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
	size_t len, void *user)
{
	struct stream *s = nghttp2_session_get_stream_user_data(session, id);

	(void)flags;
	(void)user;
	if (!s)
		return 0;
	size_t room = sizeof s->reply - s->reply_bytes, n = len < room ? len : room;
	memcpy(s->reply + s->reply_bytes, data, n);
	s->reply_bytes += n;
	return 0;
}

static int on_end(nghttp2_session *session, int32_t id, uint32_t error, void *user)
{
	struct etcd_talk *t = user;
	struct stream *s = nghttp2_session_get_stream_user_data(session, id);
	char word[ERROR_WORD_BYTES];

	if (!s)
		return 0;
	struct answer a = {.place = (unsigned)(s - t->streams)};
	bool good = error == 0 && strcmp(s->status, "0") == 0 && s->reply_bytes > GRPC_HEAD_BYTES;
	uint64_t said =
		good ? second_field(s->reply + GRPC_HEAD_BYTES, s->reply_bytes - GRPC_HEAD_BYTES)
		     : 0;

	a.verdict = !good ? VERDICT_ERROR : said ? VERDICT_YES : VERDICT_NO;
	if (!good) {
		(void)snprintf(word, sizeof word, "grpc-status-%.3s", s->status);
		a.word = bytes_str(word);
	}
	if (t->ready || !said) {
		load_answered(t->conn, &a);
	} else {
		t->lease = said;
		t->ready = true;
		load_ready(t->conn);
	}
	return 0;
}

/* ---- the codec ---- */

static void *etcd_new(const struct load_config *cfg)
{
	return (void *)(uintptr_t)cfg;
}

static void etcd_free(void *shared)
{
	(void)shared;
}

static void etcd_close(void *talk)
{
	struct etcd_talk *t = talk;

	nghttp2_session_del(t->session);
	free(t->streams);
	free(t->asks);
	free(t);
}

static bool make_session(struct etcd_talk *t)
{
	nghttp2_session_callbacks *calls;

	if (nghttp2_session_callbacks_new(&calls) != 0)
		return false;
	nghttp2_session_callbacks_set_on_header_callback(calls, on_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_chunk);
	nghttp2_session_callbacks_set_on_stream_close_callback(calls, on_end);
	int r = nghttp2_session_client_new(&t->session, calls, t);
	nghttp2_session_callbacks_del(calls);
	return r == 0 && nghttp2_submit_settings(t->session, NGHTTP2_FLAG_NONE, NULL, 0) == 0;
}

static void *etcd_open(void *shared, struct conn *conn, struct buf *out)
{
	const struct load_config *cfg = shared;
	size_t ask_bytes = ASK_MAX_BYTES + 2 * cfg->key_bytes + cfg->value_bytes;
	struct etcd_talk *t = calloc(1, sizeof *t);

	if (!t)
		return NULL;
	t->cfg = cfg;
	t->conn = conn;
	t->streams = calloc(cfg->pipeline, sizeof *t->streams);
	t->asks = malloc(cfg->pipeline * ask_bytes);
	if (!t->streams || !t->asks || !make_session(t)) {
		etcd_close(t);
		return NULL;
	}
	for (unsigned i = 0; i < cfg->pipeline; i++)
		t->streams[i].ask = t->asks + i * ask_bytes;
	struct stream *s = &t->streams[PLACE_LEASE];
	start_ask(s);
	put_number(s, 1, cfg->ttl_ms / 1000 + 1);
	if (!submit(t, "/etcdserverpb.Lease/LeaseGrant", PLACE_LEASE) || !flush(t, out)) {
		etcd_close(t);
		return NULL;
	}
	return t;
}

static void compare(struct stream *s, const struct load_config *cfg, const struct ask *ask)
{
	size_t start = begin(s, 1);

	put_number(s, 2, ask->op == OP_LOCK ? TARGET_CREATE : TARGET_VALUE);
	put_number_text(s, 3, cfg->key_bytes, ask->key);
	if (ask->op == OP_LOCK)
		put_number(s, 5, 0); /* it was never created */
	else
		put_number_text(s, 7, cfg->value_bytes, ask->value);
	end(s, start);
}

static bool etcd_ask(void *talk, struct buf *out, const struct ask *ask)
{
	struct etcd_talk *t = talk;
	struct stream *s = &t->streams[ask->place];

	start_ask(s);
	compare(s, t->cfg, ask);
	size_t success = begin(s, 2);
	size_t request = begin(s, ask->op == OP_LOCK ? 2 : 3); /* put, or delete */
	put_number_text(s, 1, t->cfg->key_bytes, ask->key);
	if (ask->op == OP_LOCK) {
		put_number_text(s, 2, t->cfg->value_bytes, ask->value);
		put_number(s, 3, t->lease);
	}
	end(s, request);
	end(s, success);
	return submit(t, "/etcdserverpb.KV/Txn", ask->place) && flush(t, out);
}

static ssize_t etcd_hear(void *talk, struct buf *out, const uint8_t *data, size_t len)
{
	struct etcd_talk *t = talk;

	t->hearing = true;
	ssize_t n = nghttp2_session_mem_recv(t->session, data, len);
	t->hearing = false;
	return n == (ssize_t)len && flush(t, out) ? n : -1;
}

const struct codec codec_etcd = {
	.new = etcd_new,
	.free = etcd_free,
	.open = etcd_open,
	.close = etcd_close,
	.ask = etcd_ask,
	.hear = etcd_hear,
};
