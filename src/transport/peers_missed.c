/* May a peer have granted or released locks without this node? Then the engines compare their locks
 * with those of other masters (protocol.md 2.8). A lock that this master lacks is on a bare
 * majority, and the restart of another master would lose it. The thread with the link decides. */
#include "transport/peers.h"

#include "base/log.h"

enum {
	/* An attempt and so many heartbeats without news of a peer, and something was missed. */
	SILENT_BEATS = 3,
	/* Between two comparisons. An overloaded node is silent for a moment again and again, and a
	 * comparison does not help it. */
	REST_S = 5,
	/* A new link brings a second one within that rest, but only once in so long a time. */
	TWICE_S = 60,
	EPOCH_NEWS_PARTS = 4, /* of an attempt: until the peer has heard of our epoch */
};

static uint64_t attempt_ns(const struct shard *s)
{
	return (uint64_t)s->cfg.engine.attempt_ms * PPM;
}

static struct mail_peer_link news_of(uint8_t node, uint64_t inc, enum link_news what)
{
	return (struct mail_peer_link){.inc = inc, .node = node, .news = (uint8_t)what};
}

static void tell_engines(struct shard *s, const struct peer_link *pl)
{
	struct mail_peer_link news = news_of(pl->node, pl->inc, NEWS_MISSED);
	for (unsigned i = 0; i < s->cfg.threads; i++)
		if (i != s->cfg.index)
			memcpy(mailbox_put(s->mail, i, MAIL_PEER_LINK, sizeof news), &news,
				sizeof news);
	shard_step(s, &(struct event){.type = EV_MISSED});
}

/* A master that does not vote yet will learn and compare by itself: this one, or the peer, whose
 * copies then make up for those that are missing here. */
static bool newcomer_may_have_granted(const struct shard *s, const struct peer *peer)
{
	return s->status.status != NODE_QUARANTINE && peer->status != NODE_QUARANTINE &&
	       peer->status != NODE_RESYNC;
}

bool missed_peer_is_late(const struct shard *s, const struct peer *peer)
{
	return s->now.mclk - peer->fresh_at >
	       attempt_ns(s) + (uint64_t)SILENT_BEATS * HEARTBEAT_MS * PPM;
}

bool missed_is_pending(const struct shard *s, const struct peer *peer)
{
	bool back_in_epoch = peer->epoch_moved_at != 0 && peer->epoch == s->cfg.members.epoch;
	return peer->missed || peer->again_at != 0 || back_in_epoch || missed_peer_is_late(s, peer);
}

/* An earlier comparison would not find what the peer grants until it hears of our epoch. */
static bool is_back_in_epoch(const struct shard *s, const struct peer *peer)
{
	return peer->epoch_moved_at != 0 && peer->epoch == s->cfg.members.epoch &&
	       s->now.mclk - peer->epoch_moved_at >= attempt_ns(s) / EPOCH_NEWS_PARTS;
}

void missed_new_link(struct shard *s, const struct peer_link *pl)
{
	struct peer *peer = s->peers->peer[pl->node];
	bool flaps = peer->relinked_at != 0 &&
		     s->now.mclk - peer->relinked_at < TWICE_S * UINT64_C(1000) * PPM;

	peer->missed = true;
	if (peer->fresh_inc == pl->inc && !flaps)
		peer->relinked_at = s->now.mclk;
}

void missed_fresh_frame(struct shard *s, const struct peer_link *pl)
{
	struct peer *peer = s->peers->peer[pl->node];
	uint64_t now = s->now.mclk;

	if (peer->fresh_inc != pl->inc) {
		peer->missed = newcomer_may_have_granted(s, peer);
	} else if (is_back_in_epoch(s, peer)) {
		peer->epoch_moved_at = 0;
		peer->missed = true;
	} else {
		peer->missed |= missed_peer_is_late(s, peer);
	}
	peer->fresh_inc = pl->inc;
	peer->fresh_at = now;
	if (peer->again_at != 0 && now >= peer->again_at) {
		peer->again_at = 0;
		tell_engines(s, pl);
	}
	if (!peer->missed ||
		(peer->missed_at != 0 && now - peer->missed_at < REST_S * UINT64_C(1000) * PPM))
		return;
	peer->missed = false;
	peer->missed_at = now;
	/* What the peer has sent to the others during the break may be under way for T_msg. */
	if (peer->relinked_at != 0 && now < peer->relinked_at + attempt_ns(s))
		peer->again_at = peer->relinked_at + attempt_ns(s);
	log_info("peer %u: link %u may have lost messages, looking for what was missed", pl->node,
		pl->index);
	tell_engines(s, pl);
}

void missed_in_mail(struct shard *s, unsigned from, const struct mail_peer_in *head)
{
	struct peer *peer = s->peers->peer[head->node];
	struct mail_peer_link news = news_of(head->node, head->inc, NEWS_DROPPED);

	if (peer->dropped_at == s->now.mclk) /* once a turn */
		return;
	peer->dropped_at = s->now.mclk;
	memcpy(mailbox_put(s->mail, from, MAIL_PEER_LINK, sizeof news), &news, sizeof news);
}

void missed_out_mail(struct shard *s, uint8_t node)
{
	struct peer *peer = s->peers->peer[node];
	struct mail_peer_link news = news_of(node, peer->used->inc, NEWS_LOST);

	if (peer->lost_at == s->now.mclk) /* once a turn */
		return;
	peer->lost_at = s->now.mclk;
	memcpy(mailbox_put(s->mail, peer->used_index, MAIL_PEER_LINK, sizeof news), &news,
		sizeof news);
}
