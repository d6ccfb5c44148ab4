/* What the parts of a shard share. */
#pragma once

#include "base/list.h"
#include "env/env.h"
#include "shard/state/hot.h"
#include "shard/state/shard.h"
#include "shard/state/times.h"
#include "wire/config_msg.h"

/* Mail between shards. */
enum shard_mail {
	/* frontend/command_call.c */
	MAIL_OP = 1,      /* an operation for the shard of its key */
	MAIL_RESULT,      /* its result, home again */
	MAIL_CANCEL,      /* u64 tag */
	MAIL_END_WAIT,    /* u64 tag: it is to wait no longer */
	MAIL_TAKEN,       /* u64 tag: the grant has reached its client's thread */
	MAIL_REGRANT,     /* u64 tag: the grant has grown too old there */
	MAIL_DEAD_WAITER, /* u8 awaited_key: the machine of one of its waiters is gone */
	/* frontend/gather.c */
	MAIL_GATHER,   /* a question to every shard */
	MAIL_GATHERED, /* one shard's answer */
	/* transport/peers.c */
	MAIL_PEER_OUT,  /* a message to be sent on a link of the receiving thread */
	MAIL_PEER_IN,   /* a message that came in on the sending thread's link */
	MAIL_PEER_LINK, /* a link of the sending thread went up or down */
};

/* Mail that waits behind a full ring to another thread. Large values give way first, so that they
 * cost no other client its lock. */
enum {
	SMALL_BYTES = 512,                /* a message of at most this size */
	MAIL_LARGE_MAX_BYTES = 4 << 20,   /* beyond, large messages of peers are lost */
	MAIL_EVENTS_MAX_BYTES = 16 << 20, /* beyond, observers miss events */
	MAIL_SMALL_MAX_BYTES = 32 << 20,  /* beyond, all messages are lost, and all commands wait */
};

struct peers;   /* transport/peers.h */
struct clients; /* frontend/client.h */
struct guests;  /* frontend/guests.c */

struct shard {
	struct shard_config cfg;
	struct env *env;
	struct mailbox *mail;
	struct engine *engine;
	struct clocks now;
	struct engine_time time;       /* `now` as the engine wants it */
	struct mail_status status;     /* last one told by the control thread */
	struct mail_change change;     /* likewise */
	uint64_t state_at;             /* mclk; in its node_state() since then */
	struct mail_progress progress; /* last one told to it, ... */
	bool progress_told;            /* ... since the last change of status */
	uint64_t progress_at;          /* mclk; not before, the next one */
	bool draining, drained;
	bool stepping; /* inside shard_step() */
	bool worked;   /* work() of this loop is done: what is sent now must be closed at once */
	uint64_t started_mclk;
	uint64_t ceiling_n;        /* the highest ballot ceiling that is durable or was asked for */
	uint64_t watched_mclk;     /* the last loop that has made steps for watchers alone, ... */
	size_t watched_bytes;      /* ... and what they were told in these */
	uint64_t drain_until_mclk; /* the last rounds are not waited for any longer; 0: not yet set
				    */
	struct peers *peers;
	struct clients *clients;
	struct guests *guests; /* NULL: no inlet */
	/* Do all of `fx`: send, reply, ask for a ceiling. Other parts of the shard step the engine,
	 * and need not know who does that. */
	void (*carry_out)(struct shard *s);
	struct effects fx;
	struct hot hot;     /* command_call.c and guests.c count */
	struct times times; /* likewise */
	struct limit_hits *hits, own_hits;
	uint8_t shard_of_slot[SLOTS_MAX]; /* a table, for a division takes some 25 cycles */
};

/* ---- step.c ---- */
/* Step the engine and carry out the effects: sends go to peers_send(), replies to
 * client_result(), ceilings to the control thread. Not re-entrant: client_result() must not
 * step the engine. */
void shard_step(struct shard *s, const struct event *ev);

static inline bool effect_is_plain_vote(const struct effect *fx)
{
	return fx->type == FX_SEND && fx->send.to_count == 1 && msg_is_plain_vote(&fx->send.msg);
}

/* Fill shard_of_slot[], once `cfg` is set. */
static inline void shard_map_slots(struct shard *s)
{
	for (unsigned slot = 0; slot < SLOTS_MAX; slot++)
		s->shard_of_slot[slot] = (uint8_t)(slot % s->cfg.threads);
}

/* As shard_of_key(). */
static inline unsigned shard_of_hash(const struct shard *s, uint64_t hash)
{
	return s->shard_of_slot[hash_slot(hash, s->cfg.engine.slots)];
}

/* What people are told of a node's status: a replica is active once all its slots have a copy. */
static inline uint8_t node_state(uint8_t status, uint16_t slots_in_sync, uint16_t slots)
{
	if (status != NODE_REPLICA)
		return status;
	return slots_in_sync >= slots ? NODE_ACTIVE : NODE_RESYNC;
}

static inline uint8_t shard_state(const struct shard *s)
{
	return node_state(s->status.status, s->status.slots_in_sync, s->cfg.engine.slots);
}

/* Call before the lag is read. The engine counts it up to its last step, and a replica without a
 * link to a master takes none. */
static inline void shard_age_copy(struct shard *s)
{
	if (s->status.status == NODE_REPLICA)
		shard_step(s, &(struct event){.type = EV_TICK});
}
