/* Messages between nodes (protocol.md 2.4), in memory. Their bytes: wire/frame.h.
 *
 * One flat struct serves every type; which fields a type carries is a table in frame.c.
 * Views (struct bytes) point into memory of whoever made the message. */
#pragma once

#include <string.h>

#include "base/bytes.h"

/* A lock attempt is named by its ballot: n microseconds since 2020 from a hybrid clock, never
 * used twice by one coordinator incarnation, and cid, that incarnation. So uid = (n, cid), and
 * the fencing token is n alone (protocol.md 2.2). {0, 0}: none. */
struct ballot {
	uint64_t n;
	uint64_t cid;
};

/* Write version within one lock instance, ordered lexicographically. */
struct version {
	uint64_t n;
	uint64_t cid;
	uint64_t seq;
};

static inline bool ballot_eq(struct ballot a, struct ballot b)
{
	return a.n == b.n && a.cid == b.cid;
}

static inline int version_cmp(struct version a, struct version b)
{
	if (a.n != b.n)
		return a.n < b.n ? -1 : 1;
	if (a.cid != b.cid)
		return a.cid < b.cid ? -1 : 1;
	if (a.seq != b.seq)
		return a.seq < b.seq ? -1 : 1;
	return 0;
}

/* A QUERY with prev asks only whether that attempt was aborted. Its uid has no cid, so older nodes
 * are silent: they would answer with CONFIRM, too. op_id is the master that asks by a detour. */
enum msg_type {
	MSG_TRYLOCK = 1, /* key uid lease_ms node value name [prev] */
	MSG_RELEASE,     /* key uid [b: guard] */
	MSG_ABORT,       /* key uid */
	MSG_CONFIRM,     /* key uid */
	MSG_QUERY,       /* key uid [prev op_id]: master asks the coordinator incarnation */
	MSG_EXTEND,      /* key lease_ms, value and/or n (token), or uid */
	MSG_PREPARE,     /* key b */
	MSG_ACCEPT,      /* key uid b value op_id [lease_ms] */
	MSG_READ,        /* key [n: seal] [b: the sender has prepared it, and nobody has written] */
	MSG_SYNC,        /* what do you hold? of a slot: [cursor [key]]; MSG_ONE_KEY: of this key */
	MSG_REPLY,  /* answer to any of the others but CONFIRM, QUERY and CONFIG; enum verdict */
	MSG_FOLLOW, /* a replica: what is new in your log of this slot? op_id: whose log, 0: any;
		     * cursor: sequence number of the first record it has not had */
	MSG_CONFIG, /* between control threads: value holds a struct config_msg */
	MSG_STAND,  /* key, n: the place in line of a waiter at this node, 0: nobody waits here,
		     * and op_id is the place that it had (older nodes: 0); remaining_ns: so long it
		     * waits. Without req it is a reminder. To the queue owner (protocol.md 2.9) */
	MSG_TURN,   /* key: it is free, and the waiter there with place n is the next one */
	MSG_TYPE_MAX = MSG_TURN,
};

/* What a master says. Wire values: append only. */
enum verdict {
	VERDICT_ACK = 1,   /* TRYLOCK EXTEND ACCEPT RELEASE ABORT */
	VERDICT_HELD,      /* TRYLOCK: live entry of somebody else */
	VERDICT_STALE,     /* TRYLOCK: n is not above the floor (in n) */
	VERDICT_SHADOW,    /* somebody may hold this; remaining_ns */
	VERDICT_RESYNC,    /* not voting now: quarantine or resynchronisation */
	VERDICT_CEIL,      /* n above the durable ceiling, which is being raised */
	VERDICT_LIMIT,     /* no room for another lease */
	VERDICT_PROMISED,  /* RELEASE: a later ballot than the guard is prepared */
	VERDICT_CONFIRMED, /* not sent: no ABORT asks for an answer */
	VERDICT_ABSENT,    /* EXTEND PREPARE ACCEPT: not live here */
	VERDICT_OTHER,     /* EXTEND: live, another uid or token */
	VERDICT_MISMATCH,  /* EXTEND: live, another value */
	VERDICT_PROMISE,   /* PREPARE */
	VERDICT_HIGHER,    /* PREPARE ACCEPT: promised to b */
	VERDICT_BUSY,      /* PREPARE: another promise is running */
	VERDICT_LIVE,      /* READ */
	VERDICT_FREE,      /* READ; n is maxn, or 0: none */
	VERDICT_SYNC, /* SYNC; value holds entries (wire/sync.h), n the floor of the slot, cursor
		       * where to go on, 0: that was all. To a replica, op_id is the number of the
		       * log's next record; older nodes neither send nor read that */
	VERDICT_LOG,  /* FOLLOW; value holds entries (wire/sync.h), cursor the number of the record
		       * after the last one told, op_id whose log it is */
	VERDICT_GAP, /* FOLLOW; what was asked for is not there any more, or is of another log: take
		      * everything (SYNC), then go on from cursor */
	VERDICT_MAX = VERDICT_GAP,
};

enum msg_flag {
	MSG_UNCONFIRMED = 1 << 0, /* the live entry told of is still a promise */
	MSG_WAS_LIVE = 1 << 1,    /* RELEASE: it was there until now */
	MSG_PREV_RELEASED =
		1 << 2, /* TRYLOCK: no release sets it, and only the first one reads it */
	MSG_PREV_REMOVED = 1 << 3, /* ACK: only the first release sets it, and none reads it */
	MSG_HAS_VALUE = 1 << 4,    /* value is meant, even when empty (set by the sender) */
	MSG_ONE_KEY = 1 << 5,      /* SYNC: asks for the entry of key and nothing else */
	MSG_HEARSAY =
		1 << 6, /* ACCEPT: the promise of this master was not counted. Answers: its copy
			 * was told to it, or came by such an ACCEPT: no witness of its version */
	/* One bit, by type. */
	MSG_PROBE = 1 << 7, /* READ: to decide whether a promise may be removed: only who is in sync
			     * with the configuration answers (protocol.md 2.10) */
	MSG_MERGE = 1 << 7, /* SYNC: for the sync after a change of the masters: whoever kept its
			     * memory answers */
	MSG_SHORTEN = 1 << 7, /* ACCEPT: the lease ends after lease_ms, even if that is earlier.
			       * Older nodes ignore this bit and keep the later end */
	MSG_TRIAL = 1 << 7,   /* PREPARE: the master answers PROMISE, and promises nothing. Older
				 nodes ignore this bit */
	MSG_GRANTED = 1 << 7, /* TRYLOCK: a majority has granted it already. To a master that
			       * refused it because of the lock before. Older nodes ignore this bit
			       * and refuse again */
	MSG_ANSWER = 1 << 7,  /* CONFIRM: to a QUERY. The attempt was granted, or given up so long
			       * ago that its coordinator has forgotten it */
	MSG_WAITED = 1 << 7,  /* ACK, to RELEASE: this master has woken a waiter of another node.
			       * Older nodes ignore this bit */
	MSG_UNTRIED = 1 << 7, /* STAND: the waiter has made no attempt, so the key may be free.
			       * Older nodes ignore this bit, and look a moment later */
	MSG_COMPARE = 1 << 7, /* EXTEND: the master answers, and changes nothing. Older nodes ignore
			       * this bit, so lease_ms is 1 */
	/* PROMISE: this master knows MSG_SHORTEN. Older nodes ignore this bit. */
	MSG_CAN_SHORTEN = MSG_SHORTEN,
	/* CONFIRM: it comes with the grant. Older nodes say neither this nor MSG_ANSWER. */
	MSG_FRESH = MSG_WAS_LIVE,
	MSG_COPY = MSG_PREV_RELEASED, /* SYNC: for a replica: what is no lock is left out */
	MSG_HAS_CHOICE = MSG_COPY,    /* FOLLOW: the replica has links to a majority */
	MSG_FORGOT = 1 << 7,          /* RESYNC, to SYNC: it has lost its memory of the slot, and
				       * will learn from others itself */
	MSG_LOG_END = 1 << 7,         /* LOG: there is no more for now */
	MSG_FLAGS_ALL = (1 << 8) - 1,
};

struct msg {
	uint8_t type;    /* enum msg_type */
	uint8_t verdict; /* enum verdict, MSG_REPLY only */
	uint8_t flags;   /* enum msg_flag */
	uint8_t node; /* id of the coordinating node of the entry (TRYLOCK, READ and HELD answers)
		       */
	uint16_t slot;
	uint8_t req_type; /* MSG_REPLY: type of the request answered */
	uint64_t req; /* names the round at the asking node; echoed in the reply; 0: no reply wanted
		       */
	struct bytes key;
	struct ballot uid;
	struct ballot prev;
	struct version
		b;  /* ballot of PREPARE/ACCEPT, guard of RELEASE, vb in answers, pb in HIGHER */
	uint64_t n; /* seal, token, maxn or floor */
	uint64_t op_id;
	uint64_t remaining_ns;
	uint64_t held_ns;
	uint64_t cursor; /* SYNC: a hash; entries below it, or at it with a key up to key, are known
			  */
	uint32_t lease_ms;
	struct bytes value;
	struct bytes name; /* client name */
};

/* Its receiver is to pass it on to the node that it names. Older nodes take it for their own, which
 * does no harm. */
static inline bool msg_is_on_detour(const struct msg *m)
{
	unsigned types = 1 << MSG_RELEASE | 1 << MSG_ABORT | 1 << MSG_QUERY;
	return (types >> m->type & 1) != 0 && m->node != 0;
}

/* True if it has a field that a TRYLOCK and its vote do without. */
static inline bool msg_has_seldom(const struct msg *m)
{
	return (m->prev.n | m->prev.cid | m->b.n | m->b.cid | m->b.seq | m->n | m->op_id |
		       m->remaining_ns | m->held_ns | m->cursor) != 0;
}

/* True if it has nothing but type, verdict, flags, slot, req_type and req. */
static inline bool msg_is_head_only(const struct msg *m)
{
	return !msg_has_seldom(m) && (m->uid.n | m->uid.cid) == 0 &&
	       (m->lease_ms | m->node | m->key.len | m->value.len | m->name.len) == 0;
}

/* An ACK to a TRYLOCK or a RELEASE that tells of no later lock: four of the ten messages of a lock
 * and its release. A master gives it a head only. */
static inline bool msg_is_plain_vote(const struct msg *m)
{
	return m->verdict == VERDICT_ACK && !(m->flags & MSG_HAS_VALUE) &&
	       (m->req_type == MSG_TRYLOCK || m->req_type == MSG_RELEASE);
}

/* Zero a message on the hot path. The compiler makes a loop of one long memset, and plain stores of
 * short ones. */
static inline void msg_clear(struct msg *m)
{
	enum { PIECE_BYTES = 64, REST_AT = 2 * PIECE_BYTES };
	static_assert(sizeof *m > REST_AT, "three pieces");
	uint8_t *p = (uint8_t *)m;
	memset(p, 0, PIECE_BYTES);
	memset(p + PIECE_BYTES, 0, PIECE_BYTES);
	memset(p + REST_AT, 0, sizeof *m - REST_AT);
}
