/* Operations for other threads, and their results, as mail: a head of 56 bytes, which is a cache
 * line together with that of the mailbox, and the texts. */
#include "frontend/client.h"

#include "base/check.h"

enum { SHARE_BYTES = 16 << 10 };

enum op_bit {
	BIT_HAS_TOKEN = 1 << 0,
	BIT_ANY_VALUE = 1 << 1,
	BIT_HAS_TTL = 1 << 2,
	BIT_EXACT = 1 << 3,
	BIT_WAIT = 1 << 4,
	BIT_IDEMPOTENT = 1 << 5,
	BIT_KEEPS_BALLOT = 1 << 6,
	BIT_RECEIPT = 1 << 7,
	BIT_RECEIPT_LATE = 1 << 8,
};

/* Followed by key, value, new value and client name. */
struct mail_op {
	uint64_t tag, hash, token;
	uint64_t asked_mclk;
	uint32_t ttl_ms, wait_ms;
	uint16_t key_bytes, value_bytes, new_bytes;
	uint16_t bits : 9;
	uint16_t kind : 7;
	uint8_t client_bytes;
};

/* Followed by value and client name. */
struct mail_result {
	uint64_t tag;
	union {
		uint64_t token;
		const char *limit; /* has_limit() */
	};
	uint64_t remaining_ns, held_ns, elapsed_ns;
	uint32_t valid_ms;
	uint16_t value_bytes;
	uint8_t client_bytes;
	uint8_t kind : 4;
	uint8_t outcome : 4;
	uint8_t quorum, votes, commits, masters, answered, node;
	bool sent;
	uint8_t event; /* or receipt */
};

static_assert(sizeof(struct mail_result) == 56, "a cache line with its record");
static_assert(
	sizeof(struct mail_op) + KEY_MAX_BYTES + 2UL * VALUE_MAX_BYTES + CLIENT_NAME_MAX_BYTES <=
		MAIL_MAX_BYTES,
	"an operation fits one record");
static_assert(OP_OBSERVE < 1 << 4 && OUT_LIMIT < 1 << 4, "kinds and outcomes fit");
static_assert(CLIENT_NAME_MAX_BYTES <= UINT8_MAX && VALUE_MAX_BYTES <= UINT16_MAX, "lengths fit");

static struct bytes take_view(const uint8_t **p, uint32_t len)
{
	struct bytes b = bytes_of(*p, len);
	*p += len;
	return b;
}

void op_mail_send(struct shard *s, unsigned to, const struct op_request *op)
{
	size_t texts = (size_t)op->key.len + op->value.len + op->new_value.len + op->client.len;
	struct mail_op *m = mailbox_put(s->mail, to, MAIL_OP, sizeof *m + texts);
	*m = (struct mail_op){
		.tag = op->tag,
		.hash = op->hash,
		.token = op->token,
		.asked_mclk = s->now.mclk,
		.ttl_ms = op->ttl_ms,
		.wait_ms = (uint32_t)op->wait_ms, /* WAIT_MAX_MS */
		.key_bytes = (uint16_t)op->key.len,
		.value_bytes = (uint16_t)op->value.len,
		.new_bytes = (uint16_t)op->new_value.len,
		.bits = (uint16_t)(op->has_token * BIT_HAS_TOKEN | op->any_value * BIT_ANY_VALUE |
				   op->has_ttl * BIT_HAS_TTL | op->exact * BIT_EXACT |
				   op->wait * BIT_WAIT | op->idempotent * BIT_IDEMPOTENT |
				   op->keeps_ballot * BIT_KEEPS_BALLOT | op->receipt * BIT_RECEIPT |
				   op->receipt_late * BIT_RECEIPT_LATE),
		.kind = (uint16_t)op->kind,
		.client_bytes = (uint8_t)op->client.len,
	};
	uint8_t *p = bytes_put((uint8_t *)(m + 1), op->key);
	p = bytes_put(p, op->value);
	p = bytes_put(p, op->new_value);
	(void)bytes_put(p, op->client);
}

void op_mail_take(const struct shard *s, const void *body, size_t bytes, struct op_request *ret)
{
	CHECK(bytes >= sizeof(struct mail_op));
	const struct mail_op *m = body;
	const uint8_t *p = (const uint8_t *)(m + 1);
	unsigned bits = m->bits;
	/* The fast clocks of two threads differ, BOOTTIME does not. It runs no faster than the fast
	 * clock, so this is never earlier than the true time: a wait is told shorter, if anything
	 * (protocol.md 2.6). */
	uint64_t elapsed = s->now.mclk > m->asked_mclk ? s->now.mclk - m->asked_mclk : 0;
	*ret = (struct op_request){
		.kind = (enum op_kind)m->kind,
		.tag = m->tag,
		.hash = m->hash,
		.token = m->token,
		.wait_ms = m->wait_ms,
		.asked_fast_ns = s->now.fast > elapsed ? s->now.fast - elapsed : 0,
		.ttl_ms = m->ttl_ms,
		.has_token = (bits & BIT_HAS_TOKEN) != 0,
		.any_value = (bits & BIT_ANY_VALUE) != 0,
		.has_ttl = (bits & BIT_HAS_TTL) != 0,
		.exact = (bits & BIT_EXACT) != 0,
		.wait = (bits & BIT_WAIT) != 0,
		.idempotent = (bits & BIT_IDEMPOTENT) != 0,
		.keeps_ballot = (bits & BIT_KEEPS_BALLOT) != 0,
		.receipt = (bits & BIT_RECEIPT) != 0,
		.receipt_late = (bits & BIT_RECEIPT_LATE) != 0,
	};
	ret->key = take_view(&p, m->key_bytes);
	ret->value = take_view(&p, m->value_bytes);
	ret->new_value = take_view(&p, m->new_bytes);
	ret->client = take_view(&p, m->client_bytes);
	CHECK((size_t)(p - (const uint8_t *)body) == bytes);
}

/* Others may keep a mailbox crowded for longer than a lease. So each connection has a share. */
bool mail_holds_up(const struct shard *s, const struct client_conn *conn, unsigned to, size_t bytes)
{
	if (!mailbox_crowded(s->mail, to))
		return false;
	size_t away = conn != NULL ? conn->away : 0;
	return away * (sizeof(struct mail_op) + bytes) >= SHARE_BYTES ||
	       mailbox_overflow_bytes(s->mail, to) > MAIL_SMALL_MAX_BYTES;
}

/* Nothing tells which of them are still in the mailbox, so all count. */
bool mail_holds_up_wait(
	const struct shard *s, const struct client_conn *conn, unsigned to, size_t bytes)
{
	size_t waits = (size_t)conn->waits + conn->lines;
	return mailbox_crowded(s->mail, to) &&
	       waits * (sizeof(struct mail_op) + bytes) >= SHARE_BYTES;
}

/* These results have no token. */
static bool has_limit(enum outcome outcome)
{
	return outcome == OUT_LIMIT || outcome == OUT_UNKNOWN;
}

void result_mail_send(struct shard *s, unsigned to, const struct result *r)
{
	size_t bytes = sizeof(struct mail_result) + r->value.len + r->client.len;
	struct mail_result *m = mailbox_put(s->mail, to, MAIL_RESULT, bytes);
	*m = (struct mail_result){
		.tag = r->tag,
		.token = r->token,
		.remaining_ns = r->remaining_ns,
		.held_ns = r->held_ns,
		.elapsed_ns = r->elapsed_ns,
		.valid_ms = (uint32_t)r->valid_ms, /* a lease and a wait at most */
		.value_bytes = (uint16_t)r->value.len,
		.client_bytes = (uint8_t)r->client.len,
		.kind = (uint8_t)r->kind & 15,
		.outcome = (uint8_t)r->outcome & 15,
		.quorum = r->quorum,
		.votes = r->votes,
		.commits = r->commits,
		.masters = r->masters,
		.answered = r->answered,
		.node = r->node,
		.sent = r->sent,
		.event = r->kind == OP_OBSERVE ? r->event : r->receipt,
	};
	if (has_limit(r->outcome))
		m->limit = r->limit;
	(void)bytes_put(bytes_put((uint8_t *)(m + 1), r->value), r->client);
}

void result_mail_take(const void *body, size_t bytes, struct result *ret)
{
	CHECK(bytes >= sizeof(struct mail_result));
	const struct mail_result *m = body;
	const uint8_t *p = (const uint8_t *)(m + 1);
	bool limit = has_limit((enum outcome)m->outcome);
	*ret = (struct result){
		.tag = m->tag,
		.kind = (enum op_kind)m->kind,
		.outcome = (enum outcome)m->outcome,
		.token = limit ? 0 : m->token,
		.limit = limit ? m->limit : NULL,
		.valid_ms = m->valid_ms,
		.quorum = m->quorum,
		.votes = m->votes,
		.commits = m->commits,
		.masters = m->masters,
		.answered = m->answered,
		.node = m->node,
		.sent = m->sent,
		.remaining_ns = m->remaining_ns,
		.held_ns = m->held_ns,
		.elapsed_ns = m->elapsed_ns,
	};
	if (m->kind == OP_OBSERVE)
		ret->event = m->event;
	else
		ret->receipt = m->event != 0;
	ret->value = take_view(&p, m->value_bytes);
	ret->client = take_view(&p, m->client_bytes);
	CHECK((size_t)(p - (const uint8_t *)body) == bytes);
}

void op_mail_ahead(struct shard *s, const struct mail_view *mail, unsigned n)
{
	CHECK(n <= MAILS_AHEAD_MAX);
	uint64_t hashes[MAILS_AHEAD_MAX];
	unsigned keys = 0;
	for (unsigned i = 0; i < n; i++)
		if (mail[i].type == MAIL_OP)
			hashes[keys++] = ((const struct mail_op *)mail[i].body)->hash;
	if (keys > 0)
		engine_prefetch_leases(s->engine, hashes, keys);
}
