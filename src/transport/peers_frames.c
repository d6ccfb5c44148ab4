/* Frames out: the bytes to other nodes, and what tells their age. */
#include "transport/peers.h"

#include <errno.h>

#include "base/log.h"

static const uint64_t heartbeat_ns = (uint64_t)HEARTBEAT_MS * 1000 * 1000;

enum {
	BACKLOG_BYTES = 8 << 20, /* unsent on a link: beyond, it takes only small messages ... */
	DRAINED_BYTES = 5 << 20, /* ... until so few are left */
	SLOW_AGES = 10, /* times age_max_ns: longer than the commands of a burst are repeated */
};
static_assert((int)WATCHED_BYTES < DRAINED_BYTES, "or large messages keep a link above that");

/* kappa = (1 + rho) / (1 - rho), protocol.md 2.1 */
static uint64_t times_kappa_up(uint64_t ns, uint32_t drift_ppm)
{
	uint64_t up = PPM + drift_ppm, down = PPM - drift_ppm;
	return ns / down * up + (ns % down * up + down - 1) / down;
}

/* The echo says: the receiver's clock showed this, at the latest @held_ns before the oldest message
 * was born. A message that another thread made can be older than the echo: then the reading is set
 * back to what that clock showed at least at the birth, lest the receiver takes it for younger. */
static void frame_stamp_echo(
	const struct shard *s, const struct peer_link *pl, uint64_t birth, struct frame_header *h)
{
	if (pl->echo_mclk == 0)
		return;
	int64_t held_ns = (int64_t)(s->now.slow - pl->echo_slow_ns - (s->now.mclk - birth));
	if (held_ns >= 0) {
		h->echo_mclk = pl->echo_mclk;
		/* The handshake has run on BOOTTIME, and each side's may be off by a twelfth. */
		h->held_ns = (uint64_t)(pl->heard ? held_ns : held_ns / 13 * 11);
		return;
	}
	uint64_t back = times_kappa_up((uint64_t)-held_ns, s->cfg.engine.drift_ppm);
	h->echo_mclk = pl->echo_mclk > back ? pl->echo_mclk - back : 1;
}

void frame_finish(struct shard *s, struct peer_link *pl)
{
	struct link *link = pl->link;
	struct peer_info *count = &s->peers->peer[pl->node]->count;
	struct frame_header h = {
		.frame_bytes = (uint32_t)(link->out.len - pl->frame_at),
		.count = pl->count,
		.cluster = s->cfg.cluster,
		.epoch = s->cfg.members.epoch,
		.src_inc = s->cfg.inc,
		.dst_inc = pl->inc,
		.mclk = link_clock(s, pl),
		.hlc_n = engine_hlc(s->engine),
		.src_node = s->cfg.engine.self,
		.status = s->status.status,
		.slots_voting = s->status.slots_voting,
		.slots_in_sync = s->status.slots_in_sync,
		.lag_ms = s->status.lag_ms,
	};
	frame_stamp_echo(s, pl, pl->oldest_birth, &h);
	frame_header_encode(link->out.data + pl->frame_at, &h);
	pl->open = false;
	pl->beat_due = s->now.mclk + heartbeat_ns;
	count->frames_out++;
	count->msgs_out += pl->count;
	count->bytes_out += h.frame_bytes;
	env_dirty(s->env, link);
}

void link_drop(struct shard *s, struct peer_link *pl, const char *reason)
{
	if (pl->dropped)
		return;
	log_warn("peer %u: link %u (%s) dropped: %s", pl->node, pl->index, pl->link->addr, reason);
	/* What is in `out` may still be sent: leave it whole. */
	if (pl->open)
		frame_finish(s, pl);
	pl->dropped = true;
	s->env->ops->close(s->env, pl->link, false);
}

bool frame_open(struct shard *s, struct peer_link *pl)
{
	struct buf *out = &pl->link->out;
	uint8_t *header = buf_reserve(out, FRAME_HEADER_BYTES);
	if (header == NULL) {
		link_drop(s, pl, "no room for output");
		return false;
	}
	memset(header, 0, FRAME_HEADER_BYTES);
	pl->frame_at = out->len;
	pl->count = 0;
	pl->oldest_birth = s->now.mclk;
	pl->open = true;
	out->len += FRAME_HEADER_BYTES;
	return true;
}

/* A burst of large values must not cost all clients the link. So a link with a backlog loses large
 * messages first, and the peer is told. True: this one is lost. */
[[gnu::cold]] static bool shed(struct shard *s, struct peer_link *pl, size_t bytes)
{
	struct peer *peer = s->peers->peer[pl->node];
	uint64_t drain_ns = s->peers->age_max_ns * (BACKLOG_BYTES - DRAINED_BYTES) / BACKLOG_BYTES;
	size_t most = s->now.mclk < peer->slow_until ? BACKLOG_BYTES : PEER_OUTPUT_MAX_BYTES;

	if (link_unsent_bytes(pl) + MSG_MAX_BYTES > most)
		link_drop(s, pl, "it does not take what is sent to it");
	if (link_unsent_bytes(pl) > BACKLOG_BYTES && pl->drain_due == 0)
		pl->drain_due = s->now.mclk + drain_ns;
	if (bytes <= SMALL_BYTES || pl->drain_due == 0)
		return false;
	peer->count.msgs_dropped++;
	pl->lost = true;
	return true;
}

/* On a slower link the messages behind the backlog would arrive too old. A new link has none. */
void link_check_backlog(struct shard *s, struct peer_link *pl)
{
	if (link_unsent_bytes(pl) <= DRAINED_BYTES) {
		pl->drain_due = 0;
	} else if (s->now.mclk >= pl->drain_due) {
		s->peers->peer[pl->node]->slow_until =
			s->now.mclk + SLOW_AGES * s->peers->age_max_ns;
		link_drop(s, pl, "it does not take what is sent to it");
	}
}

/* Where at most @bytes more go, in the frame of this loop; NULL: they are lost. */
static struct buf *link_room(struct shard *s, struct peer_link *pl, size_t bytes)
{
	struct buf *out = &pl->link->out;

	if (pl->open && out->len - pl->frame_at + bytes > FRAME_MAX_BYTES)
		frame_finish(s, pl);
	if (!pl->dropped && (pl->open || frame_open(s, pl)))
		return out;
	s->peers->peer[pl->node]->count.msgs_dropped++;
	return NULL;
}

/* @result: of writing the message there. */
static void link_written(struct shard *s, struct peer_link *pl, int result, uint64_t birth)
{
	if (result != 0) {
		s->peers->peer[pl->node]->count.msgs_dropped++;
		link_drop(s, pl, "no room for output");
		return;
	}
	pl->count++;
	if (birth < pl->oldest_birth)
		pl->oldest_birth = birth;
}

void link_append(struct shard *s, struct peer_link *pl, struct bytes msg, uint64_t birth)
{
	if (link_is_watched(pl) && shed(s, pl, msg.len))
		return;
	struct buf *out = link_room(s, pl, msg.len);
	if (out != NULL)
		link_written(s, pl, buf_append(out, msg.p, msg.len), birth);
}

struct bytes link_encode(struct shard *s, struct peer_link *pl, const struct msg *m)
{
	struct buf *out = link_room(s, pl, MSG_MAX_BYTES);
	if (out == NULL)
		return (struct bytes){};
	size_t at = out->len;
	int result = msg_encode(out, m);
	link_written(s, pl, result, s->now.mclk);
	return result == 0 ? bytes_of(out->data + at, out->len - at) : (struct bytes){};
}

unsigned link_encode_votes(
	struct shard *s, struct peer_link *pl, const struct effect *fx, unsigned n)
{
	size_t most_bytes = (size_t)n * MSG_HEAD_BYTES;
	struct buf *out = link_room(s, pl, most_bytes);
	if (out == NULL)
		return 1;
	uint8_t *p = buf_reserve(out, most_bytes);
	if (p == NULL) {
		link_written(s, pl, -ENOBUFS, s->now.mclk);
		return 1;
	}
	uint8_t to = pl->node;
	size_t done = 0;
	do
		msg_encode_plain_vote(p + done * MSG_HEAD_BYTES, &fx[done].send.msg);
	while (++done < n && effect_is_plain_vote(&fx[done]) && fx[done].send.to[0] == to);
	out->len += done * MSG_HEAD_BYTES;
	pl->count += (uint32_t)done;
	return (unsigned)done;
}

/* A frame that echoes no time is too old. The peer drops its message unread, and compares. */
void link_tell_loss(struct shard *s, struct peer_link *pl)
{
	uint64_t echo_mclk = pl->echo_mclk;
	pl->lost = false;
	pl->echo_mclk = 0;
	(void)link_encode(s, pl, &(struct msg){.type = MSG_SYNC});
	if (pl->open)
		frame_finish(s, pl);
	pl->echo_mclk = echo_mclk;
}
