/* RESP: locker and Redis. Requests are copies of one written in advance, with other digits. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "direct.h"
#include "wire/resp.h"

enum {
	REPLY_NODES = 64,
	ARGS = 7,
	/* Stand for key and value until their places are known; in no other argument. */
	KEY_MARK = 1,
	VALUE_MARK = 2,
};

struct shape {
	struct buf text;
	size_t key_at, value_at;
	bool has_value;
};

struct resp_shared {
	uint32_t key_bytes, value_bytes;
	struct shape shapes[OPS];
	struct buf login; /* empty: nobody asks who this is */
};

struct resp_talk {
	const struct resp_shared *shared;
	struct conn *conn;
	bool logs_in;
};

static bool shape_init(struct shape *s, size_t argc, const struct bytes *argv)
{
	if (resp_command(&s->text, argc, argv) != 0)
		return false;
	const uint8_t *value = memchr(s->text.data, VALUE_MARK, s->text.len);

	s->key_at = (size_t)((uint8_t *)memchr(s->text.data, KEY_MARK, s->text.len) - s->text.data);
	s->has_value = value != NULL;
	s->value_at = value ? (size_t)(value - s->text.data) : 0;
	s->text.data[s->key_at++] = KEY_FIRST;
	return true;
}

static void resp_free(void *shared)
{
	struct resp_shared *r = shared;

	for (unsigned i = 0; i < OPS; i++)
		buf_fini(&r->shapes[i].text);
	buf_fini(&r->login);
	free(r);
}

bool resp_login(struct buf *out, const char *auth)
{
	const char *colon = strchr(auth, ':');
	struct bytes argv[] = {bytes_str("AUTH"), bytes_str("default"), bytes_str(auth)};

	if (colon) {
		argv[1] = bytes_of(auth, (size_t)(colon - auth));
		argv[2] = bytes_str(colon + 1);
	}
	return resp_command(out, 3, argv) == 0;
}

static void *resp_new(const struct load_config *cfg)
{
	uint8_t key[KEY_MAX_BYTES], value[VALUE_MAX_BYTES];
	char ttl[16], wait[16];
	struct resp_shared *r = calloc(1, sizeof *r);
	size_t prefix_bytes = strlen(cfg->prefix);

	if (!r)
		return NULL;
	r->key_bytes = cfg->key_bytes - 1;
	r->value_bytes = cfg->value_bytes;
	memset(key, KEY_MARK, sizeof key);
	memcpy(key, cfg->prefix, prefix_bytes);
	memset(value, VALUE_MARK, sizeof value);
	struct bytes k = bytes_of(key, prefix_bytes + cfg->key_bytes),
		     v = bytes_of(value, cfg->value_bytes);
	(void)snprintf(ttl, sizeof ttl, "%" PRIu32, cfg->ttl_ms);
	(void)snprintf(wait, sizeof wait, "%" PRIu32, cfg->wait_ms);
	const struct {
		size_t argc;
		struct bytes argv[ARGS];
	} all[OPS] = {
		[OP_TAKE] = {5, {bytes_str("LOCK"), k, v, bytes_str(ttl), bytes_str("IDEMPOTENT")}},
		[OP_LOCK] = {4, {bytes_str("LOCK"), k, v, bytes_str(ttl)}},
		[OP_WAIT] = {6, {bytes_str("LOCK"), k, v, bytes_str(ttl), bytes_str("WAIT"),
					bytes_str(wait)}},
		[OP_SET] = {6,
			{bytes_str("SET"), k, v, bytes_str("NX"), bytes_str("PX"), bytes_str(ttl)}},
		[OP_EXTEND] = {4, {bytes_str("EXTEND"), k, v, bytes_str(ttl)}},
		[OP_RELEASE] = {3, {bytes_str("RELEASE"), k, v}},
		[OP_READ] = {2, {bytes_str("READ"), k}},
		[OP_QUORUM] = {3, {bytes_str("READ"), k, bytes_str("QUORUM")}},
	};
	for (unsigned i = OP_NONE + 1; i < OPS; i++) {
		if (!shape_init(&r->shapes[i], all[i].argc, all[i].argv)) {
			resp_free(r);
			return NULL;
		}
	}
	if (cfg->auth && !resp_login(&r->login, cfg->auth)) {
		resp_free(r);
		return NULL;
	}
	return r;
}

static void *resp_open(void *shared, struct conn *conn, struct buf *out)
{
	struct resp_talk *t = calloc(1, sizeof *t);

	if (!t)
		return NULL;
	t->shared = shared;
	t->conn = conn;
	t->logs_in = t->shared->login.len > 0;
	if (!t->logs_in) {
		load_ready(conn);
	} else if (buf_append(out, t->shared->login.data, t->shared->login.len) != 0) {
		free(t);
		return NULL;
	}
	return t;
}

static bool resp_ask(void *talk, struct buf *out, const struct ask *ask)
{
	const struct resp_shared *r = ((struct resp_talk *)talk)->shared;
	const struct shape *s = &r->shapes[ask->op];
	uint8_t *p = buf_reserve(out, s->text.len);

	if (!p)
		return false;
	memcpy(p, s->text.data, s->text.len);
	put_digits(p + s->key_at, r->key_bytes, ask->key);
	if (s->has_value)
		put_digits(p + s->value_at, r->value_bytes, ask->value);
	out->len += s->text.len;
	return true;
}

static struct answer judge(const struct resp_value *v)
{
	struct answer a = {.place = PLACE_OLDEST, .verdict = VERDICT_YES};

	switch (v->type) {
	case RESP_SIMPLE:
	case RESP_BULK:
	case RESP_ARRAY:
	case RESP_MAP:
		return a;
	case RESP_NULL:
		a.verdict = VERDICT_NO;
		return a;
	default:
		a.verdict = VERDICT_ERROR;
		a.word = v->type == RESP_ERR ? v->str : bytes_str("odd-reply");
		return a;
	}
}

static ssize_t resp_hear(void *talk, struct buf *out, const uint8_t *data, size_t len)
{
	struct resp_talk *t = talk;
	struct resp_value nodes[REPLY_NODES];
	size_t used = 0, n_nodes, bytes;

	(void)out;
	while (used < len) {
		enum resp_status s = resp_reply_parse(
			data + used, len - used, nodes, REPLY_NODES, &n_nodes, &bytes);

		if (s == RESP_MORE)
			break;
		if (s == RESP_ERROR)
			return -1;
		used += bytes;
		if (t->logs_in && nodes->type != RESP_ERR) {
			t->logs_in = false;
			load_ready(t->conn);
			continue;
		}
		struct answer a = judge(nodes);
		load_answered(t->conn, &a);
	}
	return (ssize_t)used;
}

const struct codec codec_resp = {
	.new = resp_new,
	.free = resp_free,
	.open = resp_open,
	.close = free,
	.ask = resp_ask,
	.hear = resp_hear,
	.find_threads = direct_find,
};
