/* Links to other nodes: what their files share, the highest first.
 *
 *   peers_in.c      frames in, and the age of messages
 *   peers_missed.c  when messages may have been lost
 *   peers.c         which thread reaches a node, what the engine knows of it, mail between shards
 *   peers_frames.c  frames out
 *
 * Owner: the shard thread. */
#pragma once

#include "base/buf.h"
#include "transport/links.h"

enum {
	HEARTBEAT_MS = 100, /* protocol.md 2.4 */
	PPM = 1000000,
	WATCHED_BYTES = 4 << 20,
};

/* One stream, owned by this thread. */
struct peer_link {
	struct list all; /* in peers.links, until the world has closed it */
	struct link *link;
	uint64_t inc; /* the peer's incarnation, agreed in the handshake */
	uint16_t index;
	uint8_t node;
	uint8_t serial; /* as in struct mail_adopt */
	bool dropped;   /* closing: nothing more in or out */
	bool replaced;  /* and another stream took its place */
	bool heard;     /* a frame came */
	bool tls;
	bool lost;          /* this node has dropped a message for the peer, and has not told it */
	uint64_t drain_due; /* mclk; its backlog has to be down by then; 0: it has none */
	uint64_t echo_mclk; /* last clock reading of the peer */
	uint64_t echo_slow_ns; /* when we had it */
	uint64_t clock_offset; /* from `fast` to link_clock() */
	uint64_t heard_at, beat_due;
	/* The frame of this loop, at the end of link->out. */
	bool open;
	size_t frame_at;
	uint32_t count;
	uint64_t oldest_birth;
};

/* What the thread that owns link i says of it. */
struct route {
	uint64_t inc;
	uint16_t links;
	bool up;
};

struct peer {
	struct peer_link *own;    /* this thread's link, or NULL */
	const struct route *used; /* by the link that takes what this shard sends; NULL: it is down
				   */
	uint16_t links;           /* between the two nodes; 0: never heard of */
	uint16_t used_index;
	/* By its last frame here. */
	uint8_t status;
	uint16_t slots_voting, slots_in_sync;
	uint32_t lag_ms;
	/* All its shards act by this epoch, as that incarnation said; 0: not known. */
	uint64_t epoch, epoch_inc;
	/* What the engine was told last. */
	bool told_up;
	uint64_t told_inc;
	uint8_t state;           /* as peer_info tells it, ... */
	uint64_t state_at;       /* ... and since when; 0: it never changed */
	uint64_t heard_at;       /* 0: never */
	uint64_t fresh_at;       /* last frame that was not too old, on this thread's link ... */
	uint64_t fresh_inc;      /* ... and whose it was */
	bool missed;             /* messages may be lost, and the engine has not been told */
	uint64_t missed_at;      /* when it was told last; 0: never */
	uint64_t relinked_at;    /* the last new link that was worth two comparisons; 0: none */
	uint64_t again_at;       /* the engine is to be told once more; 0: not */
	uint64_t epoch_moved_at; /* its epoch or ours; 0: the engine has been told since */
	uint64_t dropped_at;     /* this shard has last said NEWS_DROPPED */
	uint64_t lost_at;        /* ... and NEWS_LOST */
	uint64_t slow_until;     /* mclk; until then a link with a backlog is dropped at once */
	char addr[MEMBER_ADDR_MAX_BYTES + 1];
	char version[VERSION_MAX_BYTES + 1];
	struct peer_info count; /* its counters only */
	struct route route[THREADS_MAX];
};

struct peers {
	uint64_t age_max_ns; /* so that none is older than T_msg = T_att */
	struct list links;
	struct buf scratch; /* one message, encoded */
	struct peer *peer[NODE_ID_MAX + 1];
};

/* A message counts in one epoch only (protocol.md 2.10), from the shard that makes it to the one
 * that takes it: each hop compares. MSG_CONFIG is outside of this. */
struct mail_peer_out {
	uint64_t birth;
	uint64_t epoch; /* of the shard that made it */
	uint64_t inc;   /* whom the sending shard talks to */
	uint8_t node;
};

struct mail_peer_in {
	uint64_t born_mclk;
	uint64_t epoch; /* of the frame that brought it */
	uint64_t inc;
	uint16_t index; /* the link it came by */
	uint8_t node;
};

enum link_news {
	NEWS_DOWN,
	NEWS_UP,
	NEWS_MALFORMED, /* to the owner: what you passed on is no message */
	NEWS_DROPPED,   /* to the owner: what you passed on came too late */
	NEWS_MISSED,    /* messages of it may be lost */
	NEWS_LOST,      /* to the owner: there was no room for a message to it */
};

struct mail_peer_link {
	uint64_t inc;
	uint16_t index;
	uint16_t links;
	uint8_t node;
	uint8_t news;
};

/* ---- peers.c ---- */
/* NULL: out of memory. */
struct peer *peer_get(struct peers *p, uint8_t node);
/* Its status, its copy or its link changed, perhaps. */
void peer_state_noted(struct shard *s, struct peer *peer);
/* Room for mail about a peer, or NULL when the thread is far behind: loss, as on a network. */
void *mail_room(struct shard *s, struct peer *peer, unsigned to, uint16_t type, size_t bytes);
/* The next of @n messages of @epoch for slots of this shard. Returns how many are done. */
unsigned peer_messages(struct shard *s, uint8_t node, uint64_t inc, uint64_t epoch,
	const struct msg_in *m, unsigned n);
void tell_control(struct shard *s, enum control_mail what, const struct peer_link *pl);

/* ---- peers_missed.c ---- */
/* What was under way on a link before @pl is lost. */
void missed_new_link(struct shard *s, const struct peer_link *pl);
/* No frame of the peer has come in time for an attempt and some heartbeats. */
bool missed_peer_is_late(const struct shard *s, const struct peer *peer);
/* A comparison will follow when the peer is heard again, or when a pause is over. */
bool missed_is_pending(const struct shard *s, const struct peer *peer);
/* A frame has come that is not too old. */
void missed_fresh_frame(struct shard *s, const struct peer_link *pl);
/* A message that thread @from has passed on has become too old on its way to this one. */
void missed_in_mail(struct shard *s, unsigned from, const struct mail_peer_in *head);
/* There was no room for a message to @node on its way to the thread with the link. */
void missed_out_mail(struct shard *s, uint8_t node);

/* ---- peers_frames.c ---- */
static inline size_t link_unsent_bytes(const struct peer_link *pl)
{
	return pl->link->out.len + pl->link->in_flight_bytes;
}

/* So much is unsent that link_append() has to decide on each message. */
static inline bool link_is_watched(const struct peer_link *pl)
{
	return link_unsent_bytes(pl) > WATCHED_BYTES;
}

/* Append to the frame of this loop. A link that cannot take it is dropped. */
void link_append(struct shard *s, struct peer_link *pl, struct bytes msg, uint64_t birth);
/* The same with @m, whatever the backlog. Returns its bytes there, until more is appended; none: it
 * is lost. */
struct bytes link_encode(struct shard *s, struct peer_link *pl, const struct msg *m);
/* peers_send_votes() on this link, whatever the backlog. */
unsigned link_encode_votes(
	struct shard *s, struct peer_link *pl, const struct effect *fx, unsigned n);
/* Make the peer look for what it has missed. No frame is open. */
void link_tell_loss(struct shard *s, struct peer_link *pl);
/* After each loop, while drain_due is set. */
void link_check_backlog(struct shard *s, struct peer_link *pl);
void link_drop(struct shard *s, struct peer_link *pl, const char *reason);
/* False: the link was dropped. */
bool frame_open(struct shard *s, struct peer_link *pl);
/* What frames are stamped with. It goes on from the mclk of the handshake at the pace of `fast`, so
 * that no slew makes an echo look younger. */
static inline uint64_t link_clock(const struct shard *s, const struct peer_link *pl)
{
	return s->now.fast + pl->clock_offset;
}

/* Stamp it with the epoch, the age of its oldest message, and so on. */
void frame_finish(struct shard *s, struct peer_link *pl);
