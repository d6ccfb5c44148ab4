#include "wire/frame.h"

#include <errno.h>

#include "base/check.h"
#include "wire/config_msg.h"
#include "wire/sync.h"

/* A frame, little-endian:
 *   0 magic u32    4 frame_bytes u32   8 count u32      12 src_node u8  13 status u8
 *  14 slots_voting u16
 *  16 cluster u64 24 epoch u64        32 src_inc u64    40 dst_inc u64
 *  48 mclk u64    56 echo_mclk u64    64 held_ns u64    72 hlc_n u64
 *  80 slots_in_sync u16               82 zero u16       84 lag_ms u32     88 zero u64
 * then count messages without gaps. A message:
 *   0 length u16   2 type u8           3 verdict u8      4 flags u8      5 req_type u8
 *   6 slot u16     8 has u16          10 key length u16 12 node u8      13 name length u8
 *  14 value length u16                16 req u64
 * then the fields named by `has`, in the order of its bits, then key, value, name. */
enum {
	FRAME_MAGIC = 0x464b434c, /* "LCKF" */
};

enum {
	HAS_UID = 1 << 0,
	HAS_LEASE = 1 << 1,
	HAS_PREV = 1 << 2,
	HAS_B = 1 << 3,
	HAS_N = 1 << 4,
	HAS_OP_ID = 1 << 5,
	HAS_REMAINING = 1 << 6,
	HAS_HELD = 1 << 7,
	HAS_CURSOR = 1 << 8,
	HAS_ALL = (1 << 9) - 1,
	/* Most messages, TRYLOCK and its answer among them, have none of these. */
	HAS_SELDOM = HAS_ALL & ~(HAS_UID | HAS_LEASE),
	HAS_WORDS = HAS_N | HAS_OP_ID | HAS_REMAINING | HAS_HELD | HAS_CURSOR,
	/* In the head of every message, so never in `has`: for the table of types only. */
	WITH_KEY = 1 << 9,
	WITH_NODE = 1 << 10,
	WITH_VALUE = 1 << 11,
};

enum {
	FIELDS_MAX_BYTES = 16 + 16 + 24 + 8 + 8 + 8 + 8 + 4 + 8,
	MSG_WORST_BYTES = MSG_HEAD_BYTES + FIELDS_MAX_BYTES + KEY_MAX_BYTES + VALUE_MAX_BYTES +
			  CLIENT_NAME_MAX_BYTES,
};

static_assert((int)MSG_WORST_BYTES <= (int)MSG_MAX_BYTES, "every legal message fits");
static_assert(MSG_HEAD_BYTES + FIELDS_MAX_BYTES + KEY_MAX_BYTES + CLIENT_NAME_MAX_BYTES +
			      (int)SYNC_BODY_MAX_BYTES <=
		      (int)MSG_MAX_BYTES,
	"also one full of entries");
static_assert((int)CONFIG_MSG_MAX_BYTES <= (int)SYNC_BODY_MAX_BYTES, "and one of a configuration");
static_assert((int)MSG_FLAGS_ALL == UINT8_MAX, "every bit of the flags means something");
static_assert(MSG_MAX_BYTES <= UINT16_MAX, "the length is a u16");
static_assert(FRAME_HEADER_BYTES + MSG_MAX_BYTES <= FRAME_MAX_BYTES, "a frame holds any message");
static_assert(CLIENT_NAME_MAX_BYTES <= UINT8_MAX, "the length of a name is a u8");

/* protocol.md 2.4, what a message of each type makes no sense without. A value may be empty, so it
 * is needed by nobody; an ACCEPT that writes back what it found has the op_id it found, maybe 0. */
static const struct {
	uint16_t all;    /* every one of these */
	uint16_t any_of; /* at least one of these fields, or the value; 0: no such rule */
} needs[MSG_TYPE_MAX + 1] = {
	[MSG_TRYLOCK] = {WITH_KEY | WITH_NODE | HAS_UID | HAS_LEASE, 0},
	[MSG_RELEASE] = {WITH_KEY | HAS_UID, 0},
	[MSG_ABORT] = {WITH_KEY | HAS_UID, 0},
	[MSG_CONFIRM] = {WITH_KEY | HAS_UID, 0},
	[MSG_QUERY] = {WITH_KEY | HAS_UID, 0},
	[MSG_EXTEND] = {WITH_KEY | HAS_LEASE, HAS_UID | HAS_N | WITH_VALUE},
	[MSG_PREPARE] = {WITH_KEY | HAS_B, 0},
	[MSG_ACCEPT] = {WITH_KEY | HAS_UID | HAS_B, 0},
	[MSG_READ] = {WITH_KEY, 0},
	[MSG_SYNC] = {0, 0},
	[MSG_FOLLOW] = {0, 0},
	[MSG_CONFIG] = {WITH_VALUE, 0},
	[MSG_STAND] = {WITH_KEY, 0},
	[MSG_TURN] = {WITH_KEY, 0},
};

void frame_header_encode(uint8_t *p, const struct frame_header *h)
{
	CHECK(h->frame_bytes >= FRAME_HEADER_BYTES && h->frame_bytes <= FRAME_MAX_BYTES);
	CHECK(h->src_node != 0);
	CHECK(h->status >= NODE_ACTIVE && h->status <= NODE_STATUS_MAX);
	put_u32(p, FRAME_MAGIC);
	put_u32(p + 4, h->frame_bytes);
	put_u32(p + 8, h->count);
	p[12] = h->src_node;
	p[13] = h->status;
	put_u16(p + 14, h->slots_voting);
	put_u64(p + 16, h->cluster);
	put_u64(p + 24, h->epoch);
	put_u64(p + 32, h->src_inc);
	put_u64(p + 40, h->dst_inc);
	put_u64(p + 48, h->mclk);
	put_u64(p + 56, h->echo_mclk);
	put_u64(p + 64, h->held_ns);
	put_u64(p + 72, h->hlc_n);
	put_u16(p + 80, h->slots_in_sync);
	put_u16(p + 82, 0);
	put_u32(p + 84, h->lag_ms);
	put_u64(p + 88, 0);
}

int frame_header_decode(const uint8_t *p, size_t len, struct frame_header *ret)
{
	if (len < FRAME_HEADER_BYTES)
		return -EAGAIN;
	struct frame_header h = {
		.frame_bytes = get_u32(p + 4),
		.count = get_u32(p + 8),
		.src_node = p[12],
		.status = p[13],
		.slots_voting = get_u16(p + 14),
		.cluster = get_u64(p + 16),
		.epoch = get_u64(p + 24),
		.src_inc = get_u64(p + 32),
		.dst_inc = get_u64(p + 40),
		.mclk = get_u64(p + 48),
		.echo_mclk = get_u64(p + 56),
		.held_ns = get_u64(p + 64),
		.hlc_n = get_u64(p + 72),
		.slots_in_sync = get_u16(p + 80),
		.lag_ms = get_u32(p + 84),
	};
	if (get_u32(p) != FRAME_MAGIC || h.frame_bytes < FRAME_HEADER_BYTES ||
		h.frame_bytes > FRAME_MAX_BYTES)
		return -EBADMSG;
	size_t body_bytes = h.frame_bytes - FRAME_HEADER_BYTES;
	if (h.count > body_bytes / MSG_HEAD_BYTES || (h.count == 0) != (body_bytes == 0))
		return -EBADMSG;
	if (h.src_node == 0 || h.status < NODE_ACTIVE || h.status > NODE_STATUS_MAX)
		return -EBADMSG;
	if (h.hlc_n > BALLOT_MAX || h.held_ns > SPAN_MAX_NS)
		return -EBADMSG;
	if (h.slots_voting > SLOTS_MAX || h.slots_in_sync > SLOTS_MAX ||
		(get_u16(p + 82) | get_u64(p + 88)) != 0)
		return -EBADMSG;
	if (len < h.frame_bytes)
		return -EAGAIN;
	*ret = h;
	return 0;
}

/* A message's shape is its type and its fields. A lock and its release have three shapes. Encoder
 * and decoder pass these as constants, so the compiler folds the general rules for each of them. */
#define SHAPE(type, has) ((unsigned)(has) << 8 | (unsigned)(type))
#define FOLDED           [[gnu::always_inline]] static inline

enum {
	USUAL_TRYLOCK = SHAPE(MSG_TRYLOCK, HAS_UID | HAS_LEASE),
	USUAL_CONFIRM = SHAPE(MSG_CONFIRM, HAS_UID),
	USUAL_RELEASE = SHAPE(MSG_RELEASE, HAS_UID | HAS_B),
};

static unsigned msg_has(const struct msg *m)
{
	unsigned often = (unsigned)((m->uid.n | m->uid.cid) != 0) * HAS_UID |
			 (unsigned)(m->lease_ms != 0) * HAS_LEASE;
	if (!msg_has_seldom(m))
		return often;
	return often | (unsigned)((m->prev.n | m->prev.cid) != 0) * HAS_PREV |
	       (unsigned)((m->b.n | m->b.cid | m->b.seq) != 0) * HAS_B |
	       (unsigned)(m->n != 0) * HAS_N | (unsigned)(m->op_id != 0) * HAS_OP_ID |
	       (unsigned)(m->remaining_ns != 0) * HAS_REMAINING |
	       (unsigned)(m->held_ns != 0) * HAS_HELD | (unsigned)(m->cursor != 0) * HAS_CURSOR;
}

FOLDED size_t fields_bytes(unsigned has)
{
	/* By HAS_UID, HAS_LEASE, HAS_PREV and HAS_B. */
	static const uint8_t first[] = {
		0, 16, 4, 20, 16, 32, 20, 36, 24, 40, 28, 44, 40, 56, 44, 60};
	size_t bytes = first[has % HAS_N];
	for (unsigned words = has & HAS_WORDS; words != 0; words &= words - 1)
		bytes += sizeof(uint64_t);
	return bytes;
}

/* A reply makes sense to messages of these types. */
enum {
	ANSWERED = 1 << MSG_TRYLOCK | 1 << MSG_RELEASE | 1 << MSG_ABORT | 1 << MSG_EXTEND |
		   1 << MSG_PREPARE | 1 << MSG_ACCEPT | 1 << MSG_READ | 1 << MSG_SYNC |
		   1 << MSG_FOLLOW | 1 << MSG_STAND,
};

/* Whether its value holds more than that of a lock: entries, or a configuration. */
static bool may_be_large(const struct msg *m)
{
	if (m->type == MSG_REPLY)
		return m->req_type == MSG_SYNC || m->req_type == MSG_FOLLOW;
	return m->type == MSG_CONFIG;
}

static bool seldom_valid(const struct msg *m)
{
	/* Both limits are one less than a power of two, so the ORs are within them iff all are. */
	return (m->prev.n | m->b.n | m->n) <= BALLOT_MAX &&
	       (m->remaining_ns | m->held_ns) <= SPAN_MAX_NS;
}

static bool reply_valid(const struct msg *m)
{
	return m->verdict != 0 && m->verdict <= VERDICT_MAX && m->req_type <= MSG_TYPE_MAX &&
	       (ANSWERED >> m->req_type & 1) != 0;
}

/* Whether @m, which has @shape, is a message that may be sent: one rule for both ends. */
FOLDED bool msg_valid(const struct msg *m, unsigned shape)
{
	unsigned type = (uint8_t)shape, has = shape >> 8;
	if (type == 0 || type > MSG_TYPE_MAX)
		return false;
	if (m->slot >= SLOTS_MAX || m->key.len > KEY_MAX_BYTES ||
		m->name.len > CLIENT_NAME_MAX_BYTES || m->lease_ms > LEASE_MAX_MS)
		return false;
	if (m->value.len > VALUE_MAX_BYTES &&
		(m->value.len > SYNC_BODY_MAX_BYTES || !may_be_large(m)))
		return false;
	if (m->uid.n > BALLOT_MAX || ((has & HAS_SELDOM) != 0 && !seldom_valid(m)))
		return false;
	if (type == MSG_REPLY)
		return reply_valid(m);
	if ((m->verdict | m->req_type) != 0)
		return false;
	unsigned all = needs[type].all, any_of = needs[type].any_of;
	bool value = m->value.len != 0 || (m->flags & MSG_HAS_VALUE) != 0;
	if (((all & WITH_KEY) && m->key.len == 0) || ((all & WITH_NODE) && m->node == 0))
		return false;
	if ((all & HAS_ALL & ~has) != 0 || ((all & WITH_VALUE) && !value))
		return false;
	return any_of == 0 || (any_of & has) != 0 || ((any_of & WITH_VALUE) && value);
}

FOLDED uint8_t *put_fields(uint8_t *p, const struct msg *m, unsigned has)
{
	if (has & HAS_UID) {
		put_u64(p, m->uid.n);
		put_u64(p + 8, m->uid.cid);
		p += 16;
	}
	if (has & HAS_LEASE) {
		put_u32(p, m->lease_ms);
		p += 4;
	}
	if (has & HAS_PREV) {
		put_u64(p, m->prev.n);
		put_u64(p + 8, m->prev.cid);
		p += 16;
	}
	if (has & HAS_B) {
		put_u64(p, m->b.n);
		put_u64(p + 8, m->b.cid);
		put_u64(p + 16, m->b.seq);
		p += 24;
	}
	if ((has & HAS_WORDS) == 0)
		return p;
	const uint64_t words[] = {m->n, m->op_id, m->remaining_ns, m->held_ns, m->cursor};
	for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
		if ((has & HAS_N << i) == 0)
			continue;
		put_u64(p, words[i]);
		p += 8;
	}
	return p;
}

/* What follows the fields; NULL: one was sent as zero, which would make a second way to write the
 * same message. */
FOLDED const uint8_t *get_fields(const uint8_t *p, struct msg *m, unsigned has)
{
	if (has & HAS_UID) {
		m->uid = (struct ballot){get_u64(p), get_u64(p + 8)};
		if ((m->uid.n | m->uid.cid) == 0)
			return NULL;
		p += 16;
	}
	if (has & HAS_LEASE) {
		m->lease_ms = get_u32(p);
		if (m->lease_ms == 0)
			return NULL;
		p += 4;
	}
	if (has & HAS_PREV) {
		m->prev = (struct ballot){get_u64(p), get_u64(p + 8)};
		if ((m->prev.n | m->prev.cid) == 0)
			return NULL;
		p += 16;
	}
	if (has & HAS_B) {
		m->b = (struct version){get_u64(p), get_u64(p + 8), get_u64(p + 16)};
		if ((m->b.n | m->b.cid | m->b.seq) == 0)
			return NULL;
		p += 24;
	}
	if ((has & HAS_WORDS) == 0)
		return p;
	uint64_t *const words[] = {&m->n, &m->op_id, &m->remaining_ns, &m->held_ns, &m->cursor};
	for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++) {
		if ((has & HAS_N << i) == 0)
			continue;
		*words[i] = get_u64(p);
		if (*words[i] == 0)
			return NULL;
		p += 8;
	}
	return p;
}

/* The parts of the head that every message fills. */
static void put_head(uint8_t *p, const struct msg *m, size_t len)
{
	put_u16(p, (uint16_t)len);
	p[2] = m->type;
	p[3] = m->verdict;
	p[4] = m->flags;
	p[5] = m->req_type;
	put_u16(p + 6, m->slot);
	put_u64(p + 16, m->req);
}

/* It is a head, and nothing in its second third. */
void msg_encode_plain_vote(uint8_t *p, const struct msg *m)
{
	CHECK_SLOW(m->type == MSG_REPLY && m->slot < SLOTS_MAX && msg_is_head_only(m));
	put_head(p, m, MSG_HEAD_BYTES);
	put_u64(p + 8, 0);
}

FOLDED int encode(struct buf *b, const struct msg *m, unsigned shape)
{
	unsigned has = shape >> 8;
	CHECK(msg_valid(m, shape));
	size_t len = MSG_HEAD_BYTES + fields_bytes(has) + m->key.len + m->value.len + m->name.len;
	uint8_t *p = buf_reserve(b, len);
	if (p == NULL)
		return -ENOBUFS;
	put_head(p, m, len);
	put_u16(p + 8, (uint16_t)has);
	put_u16(p + 10, (uint16_t)m->key.len);
	p[12] = m->node;
	p[13] = (uint8_t)m->name.len;
	put_u16(p + 14, (uint16_t)m->value.len);
	p = put_fields(p + MSG_HEAD_BYTES, m, has);
	p = bytes_put(p, m->key);
	p = bytes_put(p, m->value);
	(void)bytes_put(p, m->name);
	b->len += len;
	return 0;
}

int msg_encode(struct buf *b, const struct msg *m)
{
	unsigned shape = SHAPE(m->type, msg_has(m));
	switch (shape) {
	case USUAL_TRYLOCK:
		return encode(b, m, USUAL_TRYLOCK);
	case USUAL_CONFIRM:
		return encode(b, m, USUAL_CONFIRM);
	case USUAL_RELEASE:
		return encode(b, m, USUAL_RELEASE);
	default:
		return encode(b, m, shape);
	}
}

/* Read what put_head() writes, and clear the rest of @m. */
FOLDED void get_head(const uint8_t *restrict p, struct msg *restrict m)
{
	msg_clear(m);
	m->type = p[2];
	m->verdict = p[3];
	m->flags = p[4];
	m->req_type = p[5];
	m->slot = get_u16(p + 6);
	m->req = get_u64(p + 16);
}

FOLDED int decode(const uint8_t *restrict p, size_t len, struct msg *restrict m, unsigned shape)
{
	unsigned has = shape >> 8;
	size_t msg_bytes = get_u16(p);
	get_head(p, m);
	m->key.len = get_u16(p + 10);
	m->node = p[12];
	m->name.len = p[13];
	m->value.len = get_u16(p + 14);
	if (msg_bytes > len || msg_bytes > MSG_MAX_BYTES || (has & ~(unsigned)HAS_ALL) != 0)
		return -EBADMSG;
	if (msg_bytes !=
		MSG_HEAD_BYTES + fields_bytes(has) + m->key.len + m->value.len + m->name.len)
		return -EBADMSG;
	m->key.p = get_fields(p + MSG_HEAD_BYTES, m, has);
	if (m->key.p == NULL || !msg_valid(m, shape))
		return -EBADMSG;
	m->value.p = m->key.p + m->key.len;
	m->name.p = m->value.p + m->value.len;
	return 0;
}

/* @len covers the head at least. */
static int decode_any(const uint8_t *p, size_t len, struct msg *ret)
{
	/* As msg_encode_plain_vote() writes it. */
	if (get_u16(p) == MSG_HEAD_BYTES && get_u64(p + 8) == 0 && p[2] == MSG_REPLY) {
		get_head(p, ret);
		return ret->slot < SLOTS_MAX && reply_valid(ret) ? 0 : -EBADMSG;
	}
	unsigned shape = SHAPE(p[2], get_u16(p + 8));
	switch (shape) {
	case USUAL_TRYLOCK:
		return decode(p, len, ret, USUAL_TRYLOCK);
	case USUAL_CONFIRM:
		return decode(p, len, ret, USUAL_CONFIRM);
	case USUAL_RELEASE:
		return decode(p, len, ret, USUAL_RELEASE);
	default:
		return decode(p, len, ret, shape);
	}
}

int msg_decode(const uint8_t *p, size_t len, struct msg *ret, size_t *ret_used)
{
	if (len < MSG_HEAD_BYTES || decode_any(p, len, ret) != 0)
		return -EBADMSG;
	*ret_used = get_u16(p);
	return 0;
}

int msg_peek(const uint8_t *p, size_t len, uint16_t *ret_slot, size_t *ret_len)
{
	if (len < MSG_HEAD_BYTES)
		return -EBADMSG;
	size_t msg_bytes = get_u16(p);
	uint16_t slot = get_u16(p + 6);
	if (msg_bytes < MSG_HEAD_BYTES || msg_bytes > len || msg_bytes > MSG_MAX_BYTES ||
		slot >= SLOTS_MAX)
		return -EBADMSG;
	*ret_slot = slot;
	*ret_len = msg_bytes;
	return 0;
}
