#include "frontend/client.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/prefetch.h"

/* Replies in the order of requests: a ring of slots per connection. The reply of the head slot goes
 * straight to the output, others are kept in their slot until it is their turn. After OVERTAKE they
 * leave as pushes, and their slots stay empty.
 *
 * busy[] counts unfinished commands by hash of their key, so that the ring is searched only when
 * several share a counter. */
enum {
	RING_FIRST = 8,
	PUSH_HEAD_BYTES = 64, /* at most, before the reply in a push */
	BUSY_PER_SLOT = 4,
	RING_KEEP = 256,        /* larger ones are given back when empty */
	RING_PREFETCH_MAX = 32, /* up to here a pipeline touches most lines of busy[] */
};

struct busy {
	uint32_t n;
	uint32_t sum; /* of the hashes of their keys: of one command, that hash */
};

static struct busy *busy_at(const struct client_conn *conn, uint32_t key_hash)
{
	return &conn->busy[key_hash & (BUSY_PER_SLOT * conn->slots_cap - 1)];
}

static void busy_begin(struct busy *b, uint32_t key_hash)
{
	b->n++;
	b->sum += key_hash;
}

static bool pending_grow(struct client_conn *conn)
{
	uint32_t cap = conn->slots_cap == 0 ? RING_FIRST : 2 * conn->slots_cap;
	CHECK(cap <= PENDING_MAX);
	struct slot *slots = calloc(cap, sizeof *slots);
	struct busy *busy = calloc((size_t)BUSY_PER_SLOT * cap, sizeof *busy);
	if (slots == NULL || busy == NULL) {
		free(slots);
		free(busy);
		return false;
	}
	for (uint32_t n = conn->head; n != conn->tail; n++) {
		slots[n & (cap - 1)] = *pending_at(conn, n);
		const struct slot *slot = &slots[n & (cap - 1)];
		if (slot->has_key && !slot->done)
			busy_begin(
				&busy[slot->key_hash & (BUSY_PER_SLOT * cap - 1)], slot->key_hash);
	}
	free(conn->slots);
	free(conn->busy);
	conn->slots = slots;
	conn->busy = busy;
	conn->slots_cap = cap;
	return true;
}

/* Between two turns of a connection the others push its ring out of the caches. A second unfinished
 * command tells that this is a pipeline. */
static void prefetch_for_requests(const struct client_conn *conn)
{
	prefetch_to_write(&pending_at(conn, conn->tail + 1)->done, 1);
	if (conn->unfinished == 2 && conn->slots_cap <= RING_PREFETCH_MAX)
		prefetch_to_write(conn->busy, sizeof *conn->busy * BUSY_PER_SLOT * conn->slots_cap);
}

/* Results mostly come in the order of their requests. */
static void prefetch_for_results(const struct client_conn *conn, uint32_t finished)
{
	prefetch_to_write(&pending_at(conn, finished + 3)->done, 1);
	prefetch_to_write(busy_at(conn, pending_at(conn, finished + 1)->key_hash), 1);
}

bool pending_push(struct client_conn *conn, uint32_t *ret_slot)
{
	CHECK(!pending_full(conn));
	if (conn->tail - conn->head == conn->slots_cap && !pending_grow(conn))
		return false;
	*ret_slot = conn->tail++;
	struct slot *slot = pending_at(conn, *ret_slot);
	slot->data_bytes = slot->key_hash = 0;
	slot->parts_left = slot->sum = 0;
	slot->failed = 0;
	slot->done = slot->has_key = slot->barrier = false;
	if (++conn->unfinished > 1)
		prefetch_for_requests(conn);
	return true;
}

void pending_set_key(struct client_conn *conn, uint32_t slot, uint32_t key_hash)
{
	struct slot *at = pending_at(conn, slot);
	at->has_key = true;
	at->key_hash = key_hash;
	busy_begin(busy_at(conn, key_hash), key_hash);
}

void pending_set_barrier(struct client_conn *conn, uint32_t slot)
{
	pending_at(conn, slot)->barrier = true;
	conn->barrier = true;
}

bool pending_busy(const struct client_conn *conn, uint32_t key_hash)
{
	if (conn->unfinished == 0)
		return false;
	const struct busy *b = busy_at(conn, key_hash);
	if (b->n < 2)
		return b->n == 1 && b->sum == key_hash;
	for (uint32_t n = conn->head; n != conn->tail; n++) {
		const struct slot *slot = pending_at(conn, n);
		if (!slot->done && slot->has_key && slot->key_hash == key_hash)
			return true;
	}
	return false;
}

static const uint8_t *reply_in(const struct slot *slot)
{
	return slot->data_bytes > SLOT_ROOM_BYTES ? slot->data : slot->room;
}

static void empty_slot(struct slot *slot)
{
	if (slot->data_bytes > SLOT_ROOM_BYTES)
		free(slot->data);
	slot->data_bytes = 0;
}

void pending_fini(struct client_conn *conn)
{
	for (uint32_t n = conn->head; n != conn->tail; n++)
		empty_slot(pending_at(conn, n));
	free(conn->slots);
	free(conn->busy);
	conn->slots = NULL;
	conn->busy = NULL;
	conn->slots_cap = 0;
	conn->head = conn->tail;
}

static bool within_budget(const struct shard *s, const struct client_conn *conn, size_t bytes)
{
	return bytes <= s->cfg.output_max_bytes &&
	       client_unsent_bytes(conn) <= s->cfg.output_max_bytes - bytes;
}

[[gnu::cold, gnu::noinline]] static void too_slow(struct shard *s, struct client_conn *conn)
{
	s->clients->closed_slow++;
	log_warn("client %s reads too slowly: %.1f MiB unsent, closed", conn->link->addr,
		(double)client_unsent_bytes(conn) / (1024 * 1024));
	client_drop(s, conn, false);
}

LINK_INLINE bool reply_room(struct shard *s, struct client_conn *conn, size_t bytes)
{
	if (!within_budget(s, conn, bytes)) {
		too_slow(s, conn);
		return false;
	}
	if (buf_reserve(&conn->link->out, bytes) == NULL) {
		client_out_of_memory(s, conn);
		return false;
	}
	return true;
}

struct buf *reply_open(struct shard *s, struct client_conn *conn, uint32_t slot, size_t bound_bytes)
{
	struct buf *out = &conn->link->out;
	if (slot == conn->head && within_budget(s, conn, bound_bytes) &&
		buf_reserve(out, bound_bytes) != NULL)
		return out;
	/* Short of the budget by the bound only, the real reply may still fit. */
	struct buf *scratch = &s->clients->scratch;
	scratch->len = 0;
	if (buf_reserve(scratch, bound_bytes) == NULL) {
		client_out_of_memory(s, conn);
		return NULL;
	}
	return scratch;
}

static void pop_head(struct client_conn *conn)
{
	struct slot *slot = pending_at(conn, conn->head);
	conn->held_bytes -= slot->data_bytes;
	empty_slot(slot);
	conn->head++;
	if (pending_empty(conn) && conn->slots_cap > RING_KEEP)
		pending_fini(conn);
}

static void flush_done(struct shard *s, struct client_conn *conn)
{
	while (!pending_empty(conn) && pending_at(conn, conn->head)->done) {
		const struct slot *slot = pending_at(conn, conn->head);
		if (conn->head == conn->overtake_slot)
			conn->overtakes = false;
		if (buf_append(&conn->link->out, reply_in(slot), slot->data_bytes) != 0) {
			client_out_of_memory(s, conn);
			return;
		}
		pop_head(conn);
	}
}

static void hold(struct shard *s, struct client_conn *conn, struct slot *slot, const struct buf *b)
{
	if (!within_budget(s, conn, b->len)) {
		too_slow(s, conn);
		return;
	}
	uint8_t *to = b->len > SLOT_ROOM_BYTES ? malloc(b->len) : slot->room;
	if (to == NULL) {
		client_out_of_memory(s, conn);
		return;
	}
	memcpy(to, b->data, b->len);
	if (to != slot->room)
		slot->data = to;
	slot->data_bytes = (uint32_t)b->len;
	conn->held_bytes += b->len;
}

/* A reply that has no room as a push waits for its turn. */
[[gnu::cold, gnu::noinline]] static void push_held(
	struct shard *s, struct client_conn *conn, uint32_t n)
{
	struct slot *slot = pending_at(conn, n);
	struct buf *out = &conn->link->out;
	if (slot->data_bytes == 0 || client_unsent_bytes(conn) > s->cfg.output_max_bytes / 2 ||
		buf_reserve(out, PUSH_HEAD_BYTES + slot->data_bytes) == NULL)
		return;
	resp_push(out, 3);
	resp_bulk_str(out, "reply");
	resp_int(out, n - conn->head);
	(void)!buf_append(out, reply_in(slot), slot->data_bytes);
	conn->held_bytes -= slot->data_bytes;
	empty_slot(slot);
}

void replies_overtake(struct shard *s, struct client_conn *conn)
{
	for (uint32_t n = conn->head; !conn->overtakes && n != conn->tail; n++)
		push_held(s, conn, n);
	conn->overtakes = !pending_empty(conn);
	conn->overtake_slot = conn->tail;
}

static void finish(struct client_conn *conn, struct slot *slot)
{
	CHECK(!slot->done);
	slot->done = true;
	conn->unfinished--;
	if (slot->has_key) {
		struct busy *b = busy_at(conn, slot->key_hash);
		b->n--;
		b->sum -= slot->key_hash;
	}
	if (slot->barrier)
		conn->barrier = false;
}

void reply_close(struct shard *s, struct client_conn *conn, uint32_t n, struct buf *b)
{
	struct slot *slot = pending_at(conn, n);
	finish(conn, slot);
	if (conn->unfinished > 0)
		prefetch_for_results(conn, n);
	if (b == NULL || conn->closing)
		return;
	CHECK(b->len > 0);
	struct buf *out = &conn->link->out;
	if (n != conn->head) {
		hold(s, conn, slot, b);
		if (conn->overtakes)
			push_held(s, conn, n);
	} else {
		if (b != out) {
			if (!reply_room(s, conn, b->len))
				return;
			(void)!buf_append(out, b->data, b->len);
		}
		pop_head(conn);
		flush_done(s, conn);
	}
	if (conn->closing)
		return;
	reply_send(s, conn);
	client_progress(s, conn);
}

/* ---- sending ---- */

enum { CORK_MIN_NS = 200000, CORK_NS_PER_COMMAND = 20000, CORK_MAX_NS = 2000000 };

/* Hold the output back for the commands that have come by the end of this loop. Later commands do
 * not count, for a steady stream always has some under way. False: the output is to go now. */
static bool cork(struct shard *s, struct client_conn *conn)
{
	if (conn->link->dirty)
		return false;
	if (list_empty(&conn->corked)) {
		conn->corked_mclk = s->now.mclk;
		list_add_tail(&s->clients->corked, &conn->corked);
	}
	if (conn->corked_mclk == s->now.mclk)
		conn->corked_tail = conn->tail;
	return (int32_t)(conn->corked_tail - conn->head) > 0;
}

/* A packet costs more than the operations in it. Where half of the requests of a connection are for
 * another thread, its answers would leave in two. */
void reply_send(struct shard *s, struct client_conn *conn)
{
	if (conn->link->out.len == 0)
		return;
	if (conn->away == 0 || !cork(s, conn)) {
		list_remove(&conn->corked);
		env_dirty(s->env, conn->link);
	}
}

/* How long ready answers wait at most. The more commands are at other threads, the longer these
 * take to get through their mail. */
static uint64_t cork_ns(const struct clients *c)
{
	uint64_t ns = (uint64_t)c->away * CORK_NS_PER_COMMAND;
	return ns < CORK_MIN_NS ? CORK_MIN_NS : ns > CORK_MAX_NS ? CORK_MAX_NS : ns;
}

uint64_t replies_wait_ns(const struct shard *s)
{
	const struct list *corked = &s->clients->corked;
	if (list_empty(corked))
		return UINT64_MAX;
	const struct client_conn *conn =
		container_of(corked->next, const struct client_conn, corked);
	uint64_t due = conn->corked_mclk + cork_ns(s->clients);
	return due > s->now.mclk ? due - s->now.mclk : 0;
}

void replies_uncork(struct shard *s)
{
	while (replies_wait_ns(s) == 0) {
		struct client_conn *conn =
			container_of(s->clients->corked.next, struct client_conn, corked);
		list_remove(&conn->corked);
		env_dirty(s->env, conn->link);
	}
}
