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

/* The next messages of a frame, looked at before their turn. */
struct inbound {
	struct bytes raw[MSGS_AHEAD];
	uint16_t owner[MSGS_AHEAD];
	struct msg_in own[MSGS_AHEAD]; /* of this shard: decoded */
};

/* Read the next messages of a frame, at most MSGS_AHEAD of @left, and ask for the cache lines that
 * they will touch: the engine's tables are far larger than the caches, and several misses take the
 * time of one. Returns how many were read; after less than that comes what @ret_wrong says. */
static unsigned look_ahead(const struct shard *s, const uint8_t *p, const uint8_t *end,
	uint32_t left, struct inbound *ret, const char **ret_wrong)
{
	uint64_t hashes[MSGS_AHEAD];
	unsigned n = 0, keys = 0;
	for (; n < MSGS_AHEAD && n < left; n++) {
		struct msg_in *in = &ret->own[n];
		uint16_t slot = 0;
		size_t len = 0;
		/* A node with one thread need not look who the owner is. */
		if (s->cfg.threads > 1 && msg_peek(p, (size_t)(end - p), &slot, &len) != 0) {
			*ret_wrong = "a malformed message";
			break;
		}
		ret->owner[n] = slot % s->cfg.threads;
		if (ret->owner[n] == s->cfg.index) {
			if (msg_decode(p, (size_t)(end - p), &in->msg, &len) != 0) {
				*ret_wrong = "a malformed message";
				break;
			}
			slot = in->msg.slot;
		}
		if (slot >= s->cfg.engine.slots) {
			*ret_wrong = "a message for a slot that does not exist";
			break;
		}
		ret->raw[n] = bytes_of(p, len);
		p += len;
		if (ret->owner[n] != s->cfg.index)
			continue;
		if (in->msg.type == MSG_REPLY) {
			in->hash = 0;
			engine_prefetch_round(s->engine, &in->msg);
		} else {
			hashes[keys++] = in->hash = hash_bytes(in->msg.key);
		}
	}
	if (keys > 1)
		engine_prefetch_leases(s->engine, hashes, keys);
	return n;
}

/* To the shard of its key. */
static void pass_on(struct shard *s, struct peer_link *pl, uint64_t epoch, uint64_t born,
	uint16_t owner, struct bytes raw)
{
	struct peer *peer = s->peers->peer[pl->node];
	if (epoch != s->cfg.members.epoch) {
		peer->count.msgs_other_epoch++;
		return;
	}
	struct mail_peer_in head = {.born_mclk = born,
		.epoch = epoch,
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

/* NULL or what is wrong. */
static const char *messages_in(struct shard *s, struct peer_link *pl, const struct frame_header *h,
	const uint8_t *frame, uint64_t born)
{
	const uint8_t *p = frame + FRAME_HEADER_BYTES, *end = frame + h->frame_bytes;
	const char *wrong = NULL;
	uint32_t left = h->count;

	while (left > 0 && wrong == NULL) {
		struct inbound ahead;
		unsigned n = look_ahead(s, p, end, left, &ahead, &wrong);
		for (unsigned i = 0; i < n;) {
			unsigned own = 0;
			if (pl->dropped)
				return NULL;
			while (i + own < n && ahead.owner[i + own] == s->cfg.index)
				own++;
			if (own > 0) {
				i += peer_messages(
					s, pl->node, pl->inc, h->epoch, &ahead.own[i], own);
			} else {
				pass_on(s, pl, h->epoch, born, ahead.owner[i], ahead.raw[i]);
				i++;
			}
		}
		if (n > 0)
			p = ahead.raw[n - 1].p + ahead.raw[n - 1].len;
		s->peers->peer[pl->node]->count.msgs_in += n;
		left -= n;
	}
	if (wrong == NULL && !pl->dropped && p != end)
		return "bytes left over in a frame";
	return wrong;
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
