/* What goes into the engine and what comes out: types alone. */
#pragma once

#include "base/bytes.h"
#include "base/limits.h"
#include "engine/memory/budget.h"
#include "wire/frame.h"
#include "wire/msg.h"

/* What the engine wants to know of time (protocol.md 2.1). */
struct engine_time {
	uint64_t slow_ns; /* expiry, quarantine */
	uint64_t fast_ns; /* attempt windows */
	uint64_t wall_us; /* since 1970; ballots only */
};

struct engine_config {
	uint8_t self;                 /* node id */
	uint8_t n_masters;            /* 1..MASTERS_MAX */
	uint8_t masters[MASTERS_MAX]; /* ids, ascending */
	/* Which change made them so (struct membership). 0, 0, 0: none, as in a first boot. */
	uint64_t masters_epoch;
	uint8_t joined, departed;
	bool replica;                 /* copies, and follows a master's log */
	uint32_t replica_interval_ms; /* master: between two batches to a replica; 0: 5 */
	uint32_t replica_batch_bytes; /* of one batch and slot; 0: as large as they get */
	uint16_t slots;               /* cluster-wide */
	uint16_t threads;             /* of this node */
	uint16_t shard;               /* 0..threads-1; owns slots with slot % threads == shard */
	uint32_t max_lease_ms;
	uint32_t attempt_ms; /* T_att */
	uint32_t drift_ppm;  /* rho */
	uint32_t op_timeout_ms;
	uint32_t max_leases; /* of this shard */
	uint64_t max_bytes;  /* likewise, that they take with their index; 0: any */
	/* What all shards of the node may have together, instead of these two; NULL: nothing
	 * shared. */
	struct budget *lease_budget, *byte_budget, *gross_byte_budget;
	uint32_t max_ops; /* operations and waiters in flight in this shard */
	uint32_t max_waiters_per_key;
	uint32_t tomb_buckets; /* for the freed keys of a slot; 0: as many as suit */
	uint64_t cid;          /* random, fresh per process start and shard */
	uint64_t seed;         /* new at each start: for jitter, and the names of updates */
	uint64_t ceiling_n;    /* durable ballot ceiling; BALLOT_MAX: no state file */
	uint64_t start_n;      /* hybrid clock starts above this */
	bool always_rounds;    /* also as the only master: the simulator compares */
};

/* W_ceil of protocol.md 2.1, in ballot units: how far ahead the ceiling is reserved. */
#define CEILING_STEP_N UINT64_C(60000000)

static inline uint64_t ceiling_above(uint64_t n)
{
	return n < BALLOT_MAX - CEILING_STEP_N ? n + CEILING_STEP_N : BALLOT_MAX;
}

enum op_kind {
	OP_LOCK,
	OP_UPDATE, /* value -> new_value; has_ttl: extend in the same step */
	OP_EXTEND,
	OP_RELEASE,
	OP_READ,        /* this node's copy */
	OP_READ_QUORUM, /* also HOLDER QUORUM and CHECK. has_ttl: the longest time left, to add to
			 */
	OP_WAITFOR,
	OP_WAITRELEASE,
	OP_LAG,     /* key: the probe key; value: anything; locks and releases it */
	OP_OBSERVE, /* a result for each thing that happens, the state at the start first */
};

struct op_request {
	enum op_kind kind;
	uint64_t tag;  /* the caller's name for it; comes back in the result; unique while in flight
			*/
	uint64_t hash; /* hash_bytes(key) */
	struct bytes key;
	struct bytes value;
	struct bytes new_value;
	struct bytes client; /* name or address, for HOLDER; truncated to CLIENT_NAME_MAX_BYTES */
	uint64_t token;
	uint64_t wait_ms;       /* LOCK with wait, WAITFOR, WAITRELEASE */
	uint64_t asked_fast_ns; /* when the request reached this node, fast clock of this thread */
	uint32_t ttl_ms;
	bool has_token;
	bool any_value; /* RELEASE with a token, which alone names the grant */
	bool has_ttl;
	bool exact; /* EXTEND, UPDATE, idempotent LOCK: the lease ends after ttl_ms, even if that is
		     * earlier than before. new_value is the value that the client has then */
	bool wait;
	bool idempotent; /* LOCK: what is held with this value is had; RELEASE: what was released by
			  * this value lately, by another node perhaps, is released */
	bool keeps_ballot; /* idempotent LOCK that all nodes get at once: saves two rounds, but a
			      RELEASE of before that is still on its way may end what is taken up */
	bool receipt; /* LOCK with wait: whoever asks may be gone before the result reaches him.
		       * The lock is his from EV_TAKEN on; EV_CANCEL and EV_REGRANT give it back */
	bool receipt_late; /* the same if it has waited for RECEIPT_LATE_MS: result.receipt tells */
};

enum { RECEIPT_LATE_MS = 2000 };

enum event_type {
	EV_OP,     /* a client operation: exactly one FX_REPLY will come, now or later; of an
		    * OP_OBSERVE any number, until EV_CANCEL or one that is not OUT_OK */
	EV_CANCEL, /* the client of @tag is gone: no reply is wanted, a waiter leaves its line. Only
		    * for LOCK with wait, WAITFOR, WAITRELEASE and OBSERVE; others end by
		    * themselves. */
	EV_END_WAIT, /* the time that @tag may wait is over now: its reply comes as soon as an
		      * attempt that runs has ended. For the same kinds but OBSERVE. */
	EV_TAKEN,    /* the grant of @tag has arrived, for which a receipt was wanted */
	EV_MSG,      /* a message of a peer */
	EV_MSGS,     /* some that came together: a step costs as much as many a message */
	EV_LINK,     /* a link to a peer is up with this incarnation, or down */
	EV_MISSED,   /* nothing was heard of a peer for a while: look for what was missed */
	EV_STATUS,  /* NODE_RESYNC: T_wait is over, ask the others; NODE_ACTIVE: vote in every slot;
		     * NODE_QUARANTINE: in none, unless others are just telling what they hold */
	EV_CONFIG,  /* another configuration: rounds that run begin again (protocol.md 2.10) */
	EV_SETTLED, /* every master is in sync with the last change of the masters: what a node that
		     * is none any more has kept for them may go */
	EV_CEILING, /* ballots up to n are durable */
	EV_TICK,    /* time passes: expiry, timeouts, answers that wait in line. Bounded work. */
	EV_STOP,    /* the node is to stop: vote for no more locks; see engine_linger_ns() */
	EV_REGRANT, /* instead of EV_TAKEN: the grant is too old, and another reply is to come */
	EV_GO_ON,   /* nothing has happened: operations that are woken go on */
};

struct engine_members {
	uint64_t masters_epoch; /* the change, if it has not been seen yet */
	uint8_t n_masters;
	uint8_t masters[MASTERS_MAX];
	uint8_t joined, departed;
	bool replica;
	uint32_t max_lease_ms; /* 0: as it was; never shorter */
	uint64_t since; /* this node is a master since that masters_epoch; 0: the first, or it is
			   none */
};

struct msg_in {
	struct msg msg;
	uint64_t hash; /* hash_bytes(msg.key); an answer needs none */
};

struct event {
	enum event_type type;
	union {
		struct op_request op;
		uint64_t cancel_tag;
		uint64_t wait_tag;  /* EV_END_WAIT */
		uint64_t taken_tag; /* EV_TAKEN, EV_REGRANT */
		struct {
			uint8_t from; /* node id */
			const struct msg *msg;
			uint64_t hash; /* as in struct msg_in */
		} msg;
		struct {
			uint8_t from;
			unsigned n;
			const struct msg_in *v;
			unsigned *ret_taken; /* at least one; the others need a step of their own */
		} msgs;
		struct {
			uint8_t node;
			bool up;
		} link;
		struct {
			enum node_status status;
			/* NODE_ACTIVE: slots that do not vote yet begin to, and accept no ballot
			 * <= floor_n. */
			uint64_t floor_n;
		} status;
		uint64_t ceiling_n;
		struct engine_members members; /* EV_CONFIG */
	};
};

/* Outcomes of commands.md. */
enum outcome {
	OUT_OK,        /* granted, done, found */
	OUT_HELD,      /* LOCK: null; READ*: never */
	OUT_NULL,      /* READ*: not held; WAIT*: the time ran out */
	OUT_NOTLOCKED, /* WAITRELEASE: not held at the start */
	OUT_NOTOWNER,
	OUT_NOTFOUND,
	OUT_NOQUORUM,
	OUT_UNKNOWN,
	OUT_BUSY,
	OUT_NOTREADY,
	OUT_LIMIT,
};

/* What happened to a key. */
enum observed {
	OBSERVED_GRANTED,
	OBSERVED_UPDATED,
	OBSERVED_RELEASED, /* token 0: it was not held when this was first looked at */
	OBSERVED_EXPIRED,
	OBSERVED_LOST, /* this node can no longer tell */
};

struct result {
	uint64_t tag;
	enum op_kind kind;
	enum outcome outcome;
	uint64_t token;
	uint64_t valid_ms; /* counted from when the client sent the request */
	uint8_t quorum;    /* masters needed */
	uint8_t votes;
	uint8_t commits;
	uint8_t masters;  /* all of them: "1 of 3" */
	uint8_t answered; /* NOQUORUM, UNKNOWN: reachable (nothing sent) or answering masters */
	uint8_t node;     /* HOLDER: coordinator */
	bool sent;        /* NOQUORUM: something was sent */
	union {
		uint8_t event; /* OBSERVE: enum observed */
		bool receipt;  /* LOCK: granted; EV_TAKEN, EV_REGRANT or EV_CANCEL follows */
	};
	struct bytes value; /* READ*, WAITFOR, OBSERVE */
	struct bytes client;
	uint64_t remaining_ns;
	uint64_t held_ns;    /* READ*; RELEASE: 0 where it is not known */
	uint64_t elapsed_ns; /* since asked_fast_ns */
	const char *limit;   /* OUT_LIMIT: which. OUT_UNKNOWN: the same, if that is the cause */
};

enum effect_type {
	FX_SEND, /* msg to each node of to[] */
	FX_REPLY,
	FX_CEILING, /* make ceiling_n durable, then EV_CEILING */
};

struct effect {
	enum effect_type type;
	union {
		struct {
			uint8_t to_count;
			uint8_t to[MASTERS_MAX];
			struct msg msg;
		} send;
		struct result reply;
		uint64_t ceiling_n;
	};
};

enum { EFFECTS_MAX = 64 };

/* Views in effects stay valid until the next step. */
struct effects {
	unsigned n;
	/* Not 0: the step is full, and a watcher has yet to look at its key. Any other event
	 * than EV_GO_ON may change the key before it does. */
	unsigned watchers_left;
	struct effect v[EFFECTS_MAX];
};

struct engine_stats {
	enum node_status status;
	uint16_t slots, slots_voting; /* of this shard */
	uint16_t slots_in_sync; /* of them: with the configuration; of a replica: has a copy */
	uint64_t synced_epoch;  /* masters_epoch with which all are in sync; 0: not all are */
	uint64_t mended_epoch;  /* the same, when what they missed is repaired, or had its time */
	uint64_t lag_ns; /* replica: age of the copy of the slot where it is oldest, as of the last
			  * step; UINT64_MAX: a slot has none */
	uint64_t followers; /* replicas that have asked for the log lately, added up over slots */
	uint64_t log_records, log_sent, log_gaps; /* master: appended; told; asked for too late */
	uint64_t copied, snapshots;               /* replica: entries taken in; slots begun anew */
	bool healing;      /* looking through all slots for keys that were missed */
	bool comparing;    /* the same, also in the background */
	uint64_t leases;   /* confirmed live entries, probe keys left out */
	uint64_t promises; /* unconfirmed ones */
	uint64_t waiters;  /* LOCK WAIT, WAITFOR, WAITRELEASE */
	uint64_t observers;
	uint64_t ops; /* rounds in flight, background ones included */
	uint64_t ops_max;
	uint64_t tombstones;
	uint64_t shadows;      /* keys in doubt: refused until a repair or the end of the lease */
	uint64_t staged;       /* told of by others, in slots that do not vote yet */
	uint64_t resync;       /* single keys without a vote */
	uint64_t memory_bytes; /* touched so far, approximately */
	uint64_t lease_bytes;  /* in use by leases and their index */
	uint64_t leases_full, memory_full; /* entries refused at max_leases, at max_bytes */
	uint64_t granted, refused, released, extended, updated, expired;
	uint64_t stale, retries, aborts, queries, dissolved, no_quorum, unknown, limit;
	uint64_t healed;    /* entries got back from others, slots after a restart not counted */
	uint64_t sync_full; /* slots that could not be taken in for want of room */
	uint64_t msgs_in, msgs_out;
};

/* Keys with this prefix are hidden from counts and walks (LAG probes). */
#define PROBE_PREFIX "\0locker:probe:"

enum { PROBE_PREFIX_BYTES = sizeof PROBE_PREFIX - 1 };
