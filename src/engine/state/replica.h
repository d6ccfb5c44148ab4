/* The log of a master's slots, and the copies of a replica (protocol.md 2.9). */
#pragma once

#include "engine/memory/wheel.h"
#include "engine/state/events.h"

enum {
	LOG_RECORDS = 4096, /* of a slot */
	LOG_BODIES = 4,     /* batches of the log in one step */
	LOG_HOLD_MS = 100,  /* with nothing to tell, a follower waits so long for its answer */
	COPY_PLACES = 2,    /* slots copied anew at one time */
	COPY_ENTRIES = 192, /* of one answer; each may dispose of two blocks */
};

struct log_record {
	uint64_t hash;
	struct ballot uid;
};

struct slot_log {
	uint64_t first, next; /* numbers of the oldest record and of the one to come */
	uint64_t until_ns; /* slow clock: nothing is recorded from then on unless somebody asks */
	bool idle;         /* a follower waits who has had everything */
};

/* One replica in one slot. */
struct follower {
	struct wheel_link wheel; /* must be first */
	uint64_t due_ns;         /* slow clock: to be answered; without a question: forgotten */
	uint64_t asked_ns, sent_ns;
	uint64_t req; /* of the question that waits; 0: none */
	uint64_t cursor;
	uint8_t node;    /* 0: free */
	bool at_once;    /* its next question is answered without waiting for company */
	bool has_choice; /* it could follow another master */
};

struct logs {
	struct slot_log *slots; /* of this shard */
	struct log_record *records;
	uint8_t *followers;
	uint8_t *bodies;
	struct wheel wheel; /* slow clock; of followers */
	unsigned bodies_used;
	uint64_t until_ns; /* the latest of the slots' */
	uint64_t n_followers;
};

enum copy_state {
	COPY_NONE,    /* not ours, voted on, or this node is no replica */
	COPY_QUEUED,  /* to be copied anew when a place is free */
	COPY_ASKING,  /* follows the log */
	COPY_PURGING, /* what is here is thrown away */
	COPY_PAGING,  /* takes the whole slot in, page by page */
};

struct copy {
	struct wheel_link wheel; /* must be first */
	uint64_t due_ns;         /* slow clock: ask, or ask again */
	uint64_t asked_ns;       /* fast clock */
	uint64_t req;            /* of the question out; 0: none */
	uint64_t log;            /* whose log cursor counts in: the cid; 0: none */
	uint64_t cursor;
	uint64_t whole_ns;   /* fast clock, SLOT_COPIES: up to then nothing is missing */
	uint32_t queue_next; /* place in copies.slots + 1 */
	uint16_t tries;
	uint8_t state;
	uint8_t node;   /* asked last */
	uint8_t misses; /* questions in a row that were not answered */
	uint8_t place;  /* in copies.places + 1; 0: none */
};

/* A slot that is copied anew. */
struct copy_place {
	bool used;
	bool behind; /* the slot follows the log to its end before it asks for the next page */
	uint16_t key_bytes;
	uint64_t owed_ns;           /* of rest between pages */
	uint64_t cursor;            /* hash to go on from */
	uint8_t key[KEY_MAX_BYTES]; /* last key heard of, when a page was cut at its hash */
};

struct copies {
	uint8_t *slots;     /* of this shard */
	struct wheel wheel; /* slow clock; of slots with something due */
	uint32_t queue_head, queue_tail;
	struct copy_place places[COPY_PLACES];
	uint16_t active, whole;
	uint64_t seq;
	uint64_t oldest_ns; /* whole_ns of the slot where it is oldest; of a moment ago */
	uint64_t look_ns;   /* when that is looked for again */
};

/* Who has asked within that may come back. */
#define LOG_LATELY_NS (UINT64_C(5000) * NS_PER_MS)
