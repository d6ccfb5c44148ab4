/* Frames in: the bytes from other nodes, and how old the messages in them are at most. */
#include "transport/peers.h"

#include <errno.h>

#include "base/hash.h"

enum { MSGS_AHEAD = ENGINE_PREFETCH_MAX }; /* read before the first of them is handled */

/* kappa = (1 + rho) / (1 - rho), protocol.md 2.1 */
static uint64_t over_kappa_down(uint64_t ns, uint32_t drift_ppm)
{
	uint64_t up = PPM + drift_ppm, down = PPM - drift_ppm;
	return ns / up * down + ns % up * down / up;
}

/* How old the oldest message of a frame is at most (protocol.md 2.4): what passed since we stamped
 * the echo, less what the peer had it in hand before the message was born. */
static uint64_t age_at_most(uint64_t now, uint64_t echo, uint64_t held, uint32_t drift_ppm)
{
	uint64_t since = now - echo;
	uint64_t before = over_kappa_down(held, drift_ppm);
	/* Held for longer than passed: a clock is off by more than rho, as in the first release
	 * while NTP slews it. The undiminished time is a bound in any case. */
	return before <= since ? since - before : since;
}

/* A frame that is being read. */
struct inbound {
	struct peer_link *pl;
	uint64_t epoch, born;
	const uint8_t *p, *end; /* what is not read yet */
	uint32_t left;          /* messages there */
	const char *wrong;      /* with the message at p; NULL: nothing */
};

/* To the shard of its key. */
static void pass_on(struct shard *s, const struct inbound *f, unsigned owner, struct bytes raw)
{
	const struct peer_link *pl = f->pl;
	struct peer *peer = s->peers->peer[pl->node];
	if (f->epoch != s->cfg.members.epoch) {
		peer->count.msgs_other_epoch++;
		return;
	}
	struct mail_peer_in head = {.born_mclk = f->born,
		.epoch = f->epoch,
		.inc = pl->inc,
		.index = pl->index,
		.node = pl->node};
	uint8_t *p = mail_room(s, peer, owner, MAIL_PEER_IN, sizeof head + raw.len);
	if (p == NULL) {
		peer->missed = true;
		return;
	}
	memcpy(p, &head, sizeof head);
	memcpy(p + sizeof head, raw.p, raw.len);
}

/* Pass the next message on if it is for another shard. Returns its length; 0: it stays here. */
static size_t pass_on_foreign(struct shard *s, const struct inbound *f)
{
	uint16_t slot;
	size_t len;
	if (s->cfg.threads == 1 || msg_peek(f->p, (size_t)(f->end - f->p), &slot, &len) != 0 ||
		slot >= s->cfg.engine.slots || s->shard_of_slot[slot] == s->cfg.index)
		return 0;
	pass_on(s, f, s->shard_of_slot[slot], bytes_of(f->p, len));
	return len;
}

/* Read on until MSGS_AHEAD messages for this shard are in @ret, and ask for the cache lines that
 * they will touch: the engine's tables are far larger than the caches, and several misses take the
 * time of one. Returns how many there are. Messages for other shards are passed on meanwhile. */
static unsigned look_ahead(struct shard *s, struct inbound *f, struct msg_in *ret)
{
	uint64_t hashes[MSGS_AHEAD];
	unsigned keys = 0;
	struct msg_in *in = ret;
	for (size_t len; f->left > 0 && in < ret + MSGS_AHEAD; f->left--, f->p += len) {
		len = pass_on_foreign(s, f);
		if (len != 0)
			continue;
		if (msg_decode(f->p, (size_t)(f->end - f->p), &in->msg, &len) != 0) {
			f->wrong = "a malformed message";
			break;
		}
		if (in->msg.slot >= s->cfg.engine.slots) {
			f->wrong = "a message for a slot that does not exist";
			break;
		}
		if (in->msg.type == MSG_REPLY) {
			in->hash = 0;
			engine_prefetch_round(s->engine, &in->msg);
		} else {
			hashes[keys++] = in->hash = hash_bytes(in->msg.key);
		}
		in++;
	}
	if (keys > 1)
		engine_prefetch_leases(s->engine, hashes, keys);
	return (unsigned)(in - ret);
}

/* NULL or what is wrong. */
static const char *messages_in(struct shard *s, struct peer_link *pl, const struct frame_header *h,
	const uint8_t *frame, uint64_t born)
{
	struct inbound f = {.pl = pl,
		.epoch = h->epoch,
		.born = born,
		.p = frame + FRAME_HEADER_BYTES,
		.end = frame + h->frame_bytes,
		.left = h->count};

	while (f.left > 0 && f.wrong == NULL && !pl->dropped) {
		struct msg_in own[MSGS_AHEAD];
		unsigned n = look_ahead(s, &f, own);
		for (unsigned i = 0; i < n && !pl->dropped;)
			i += peer_messages(s, pl->node, pl->inc, f.epoch, &own[i], n - i);
	}
	s->peers->peer[pl->node]->count.msgs_in += h->count - f.left;
	if (f.wrong == NULL && !pl->dropped && f.p != f.end)
		return "bytes left over in a frame";
	return f.wrong;
}

static const char *header_wrong(
	const struct shard *s, const struct peer_link *pl, const struct frame_header *h)
{
	if (h->cluster != s->cfg.cluster)
		return "a frame of another cluster";
	if (h->src_node != pl->node)
		return "a frame of another node";
	if (h->src_inc != pl->inc)
		return "a frame of another incarnation";
	if (h->dst_inc != s->cfg.inc)
		return "a frame for another incarnation of this node";
	if (h->echo_mclk > link_clock(s, pl))
		return "it echoes a time that has not come yet";
	return NULL;
}

static const char *frame_in(
	struct shard *s, struct peer_link *pl, const struct frame_header *h, const uint8_t *frame)
{
	struct peer *peer = s->peers->peer[pl->node];
	uint64_t now = s->now.mclk;
	const char *wrong = header_wrong(s, pl, h);

	if (wrong != NULL)
		return wrong;
	/* Who sends frames has accepted our hello; a dialer does that after we have accepted its.
	 */
	if (!pl->heard)
		tell_control(s, MAIL_LINK_HEARD, pl);
	pl->heard = true;
	pl->echo_mclk = h->mclk;
	pl->echo_slow_ns = s->now.slow;
	pl->heard_at = peer->heard_at = now;
	peer->status = h->status;
	peer->slots_voting = h->slots_voting;
	peer->slots_in_sync = h->slots_in_sync;
	peer->lag_ms = h->lag_ms;
	peer_state_noted(s, peer);
	peer->count.frames_in++;
	peer->count.bytes_in += h->frame_bytes;
	engine_hlc_merge(s->engine, h->hlc_n);
	uint64_t age =
		age_at_most(link_clock(s, pl), h->echo_mclk, h->held_ns, s->cfg.engine.drift_ppm);
	if (h->echo_mclk == 0 || age > s->peers->age_max_ns) {
		peer->count.stale_frames += h->count != 0;
		peer->missed |= h->count != 0;
		return NULL;
	}
	missed_fresh_frame(s, pl);
	return messages_in(s, pl, h, frame, now - age);
}

ssize_t peers_data(struct shard *s, struct link *link, const uint8_t *data, size_t len)
{
	struct peer_link *pl = link->user;
	size_t used = 0;

	if (pl == NULL || pl->dropped)
		return -1;
	for (;;) {
		struct frame_header h;
		int r = frame_header_decode(data + used, len - used, &h);
		if (r == -EAGAIN)
			return (ssize_t)used;
		const char *wrong =
			r != 0 ? "what it sends is no frame" : frame_in(s, pl, &h, data + used);
		if (wrong != NULL)
			link_drop(s, pl, wrong);
		if (pl->dropped)
			return -1;
		used += h.frame_bytes;
	}
}
