/* Links to other nodes, as the other parts of a shard see them: frames, message ages, who is there.
 */
#pragma once

#include "shard/state/internal.h"

struct peers *peers_new(struct shard *s);
void peers_free(struct shard *s);
/* Queue a message for each node; encoded once per link into the frame of this loop. A node without
 * a link is skipped (the protocol takes it as loss). */
void peers_send(struct shard *s, const uint8_t *to, unsigned n, const struct msg *m);
/* The same for the plain vote of @fx, and for those of the next @n - 1 effects that follow it to
 * the same node. Returns how many effects are done, one at least. */
unsigned peers_send_votes(struct shard *s, const struct effect *fx, unsigned n);
void peers_adopt(struct shard *s, const struct mail_adopt *a);
ssize_t peers_data(struct shard *s, struct link *link, const uint8_t *data, size_t len);
void peers_close(struct shard *s, struct link *link);
void peers_mail(struct shard *s, unsigned from, uint16_t type, const void *body, size_t bytes);
void peers_epoch_told(struct shard *s, const struct mail_peer_epoch *told);
/* Send a MSG_CONFIG (@body: as MAIL_CONFIG_OUT) on this thread's link; skipped without one. */
void peers_config_out(struct shard *s, const uint8_t *body, size_t bytes);
/* Before the epoch changes: what is in a frame is of the epoch that it is stamped with. */
void peers_close_frames(struct shard *s);
/* After it has: who is linked now, in the engine's eyes. */
void peers_config_changed(struct shard *s);
/* Close this loop's frames (stamp ages and counts), send heartbeats that are due, drop dead links.
 */
void peers_finish_loop(struct shard *s);
uint64_t peers_wait_ns(const struct shard *s);
/* Nothing waits in this thread's links to be sent. */
bool peers_flushed(const struct shard *s);

/* What this thread knows of a peer, for NODES and INFO. */
struct peer_info {
	bool linked;  /* some link of this thread to it is up */
	bool reached; /* so is the link that takes what this thread sends, whichever thread has it
		       */
	bool missed;  /* its link may have lost messages, and no comparison has begun for that */
	bool late; /* its link is up, but has long brought no frame in time, or another is down */
	uint8_t state;         /* node_state() of its last frame; 0: down */
	uint16_t slots_voting; /* by its last frame, as the next two */
	uint16_t slots_in_sync;
	uint16_t links;                  /* links of this thread to it that are up */
	uint16_t tls_links;              /* of them, those that speak TLS */
	uint32_t lag_ms;                 /* UINT32_MAX: no replica, or one that has no copy */
	uint64_t epoch;                  /* that all its shards act by; 0: not known */
	uint64_t heard_ago_ns, since_ns; /* since_ns: in this state; UINT64_MAX: not known */
	uint64_t frames_in, frames_out, msgs_in, msgs_out, stale_frames, bytes_in, bytes_out;
	uint64_t msgs_dropped; /* in or out: too old, or the mailbox or link had no room */
	uint64_t
		msgs_other_epoch; /* likewise dropped: of another epoch than the shard it was for */
	char addr[MEMBER_ADDR_MAX_BYTES + 1]; /* where it listens for other nodes; "": not known */
	char version[VERSION_MAX_BYTES + 1];  /* likewise */
};
void peers_info(const struct shard *s, uint8_t node, struct peer_info *ret);
