/* An entry of the lease table. */
#pragma once

#include "engine/memory/wheel.h"
#include "engine/state/events.h"

enum lease_flag {
	LEASE_UNCONFIRMED = 1 << 0, /* a promise: granted here; a majority is not known yet */
	LEASE_STICKY = 1 << 1,      /* a majority has promised this coordinator's ballot, and the
				     * last write is known: UPDATE and RELEASE take one round */
	LEASE_ASKED = 1 << 2,  /* a promise whose coordinator has been asked once; a lock that is
				* to be verified once more */
	LEASE_HIDDEN = 1 << 3, /* a probe key of LAG */
	LEASE_VERIFY = 1 << 4, /* ask the other masters whether they hold it */
	LEASE_PASSED = 1 << 5, /* not to be passed on (again): promise.c */
	/* What is not LIVE (protocol.md 2.3, 2.8). */
	LEASE_REPORTED = 1 << 6,  /* other masters reported it; the slot does not vote yet */
	LEASE_IN_DOUBT = 1 << 7,  /* a client may hold the key: the master refuses it */
	LEASE_IN_REPAIR = 1 << 8, /* the master does not vote on the key while it asks what others
				   * hold; only its struct repair ends that */
	LEASE_SEALED = 1 << 9,    /* released while the master learns its slot: reports from before
				   * do not bring the lock back */
	LEASE_LEARNED = 1 << 10,  /* another node sent this value. The copy never counts towards a
				   * quorum (protocol.md 2.6) */
	LEASE_COPY = 1 << 11,     /* a replica's copy, from a master's log */
	LEASE_EXTENDED = 1 << 12, /* an EXTEND came after the last PREPARE: shorten.h */
	LEASE_SHORTENED =
		1 << 13,          /* its holder has asked for an earlier end than others may know */
	LEASE_REMINDED = 1 << 14, /* it is verified only because of a waiter's reminder */
	LEASE_OUTBID = 1 << 15,   /* another master has prepared a later ballot: LEASE_STICKY does
				   * not count until the next PREPARE */
	LEASE_NOT_LIVE = LEASE_REPORTED | LEASE_IN_DOUBT | LEASE_IN_REPAIR,
	LEASE_UNSEEN = LEASE_NOT_LIVE | LEASE_UNCONFIRMED, /* hidden from this node's readers */
};

/* A live entry: one cache line, then key and value. */
struct lease {
	uint64_t token; /* uid.n */
	uint64_t cid;   /* uid.cid; 0 in doubt: because of any instance up to the token */
	uint64_t maxn;
	uint64_t end_ns;  /* slow clock */
	int64_t since_ns; /* slow clock; negative: before this machine was booted */
	struct wheel_link wheel;
	uint32_t side; /* struct side, or 0: vb = pb = (token, cid, 0), no probe */
	uint32_t name; /* of the client: table/names.c, or 0 */
	uint16_t key_bytes;
	uint16_t value_bytes;
	uint16_t flags; /* enum lease_flag */
	uint8_t node;
	uint8_t reports; /* other masters that reported this instance while the slot, or the key, is
			  * being learnt or compared */
	uint8_t data[];  /* key value */
};

static_assert(sizeof(struct lease) == 64, "one cache line");

/* What only an update, or a promise that grows old, needs. */
struct side {
	struct version vb; /* version of the value */
	struct version pb; /* promised ballot */
	uint64_t pb_ns;    /* when promised or written, slow clock; 0: not by this incarnation */
	uint64_t last_op;
	/* While the slot is being learnt: what other masters reported beside the entry's instance.
	 */
	struct ballot rival;     /* another instance */
	uint64_t rival_until_ns; /* slow clock: all of that has ended then */
	bool rival_confirmed;    /* a master knows the rival as a lock */
	bool intricate;          /* a doubt, a write, or an end that is later than the rival's */
	uint8_t rivals, unclear; /* masters that hold the rival; that may hold anything else */
	uint32_t probe;          /* index + 1 of a running probe of a promise, or 0 */
};

static_assert(sizeof(struct side) == 96, "three units of the arena");
