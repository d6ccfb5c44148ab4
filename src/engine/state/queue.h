/* Who waits for a key. Each node keeps a queue of its own waiters. The first of them takes a ticket
 * at the queue owner of the key, a master, which wakes the lowest ticket when the lock ends
 * (protocol.md 2.9).
 *
 * Owner  the shard thread.
 * Bounds one ticket for each key and node, max_ops in all. A waiter without a ticket tries by
 * itself. */
#pragma once

#include "engine/memory/map.h"
#include "engine/memory/wheel.h"
#include "engine/state/events.h"

struct engine;
struct lease;
struct op;

/* The waiters of one key at this node. */
struct queue {
	uint64_t hash;
	uint32_t lock_head, lock_tail;       /* LOCK WAIT; op index + 1 */
	uint32_t watch_head, watch_tail;     /* WAITFOR, WAITRELEASE */
	uint32_t observe_head, observe_tail; /* OBSERVE, in the order of their last looks */
	uint32_t count, watchers;            /* in all lists; in the last two */
	uint32_t next_free;
	uint64_t first_until; /* a waiter with a lower place is before all that the queue owner
			       * knows of */
	uint64_t shown_n;     /* the highest token that an observer has been told */
	/* These outlive a head; fast clock. */
	uint64_t news_ns;     /* a head has last tried, or a lock has begun or ended here */
	uint64_t reminded_ns; /* a new head has last reminded the queue owner */
	uint64_t asked_ns;    /* the first STAND since the last ticket; 0: none */
};

enum { WAITED_KEYS = 256 };

struct queues {
	struct map map; /* by hash */
	struct queue *pool;
	uint32_t free, touched;
	uint64_t n_waiters, n_observers;
	uint64_t n_heads; /* keys that a LOCK waits for */
	/* Keys that this node has released while another node waited, by their hash: newcomer.c. */
	uint16_t waited[WAITED_KEYS];
};

enum ticket_state {
	TICKET_FREE,
	TICKET_WAITS,
	TICKET_WOKEN,    /* its node has been sent TURN */
	TICKET_PASSED,   /* its node did not try in time. For a moment it is woken only if the lock
			  * ends once more */
	TICKET_PROMISED, /* its waiter has the promise of this master. The ticket waits again if
			  * the attempt fails, or is dropped after T_att */
};

/* The first waiter of another node. */
struct ticket {
	struct wheel_link wheel; /* must be first */
	uint64_t due_ns, end_ns; /* slow clock: next look; end of the wait */
	uint64_t woken_ns;       /* slow clock: its first TURN since it asked, or a lock ended */
	uint64_t hash;
	uint64_t place; /* the lowest is the first */
	uint32_t block; /* the key, arena */
	uint32_t next;  /* in the list of those to be woken, or free */
	uint16_t key_bytes;
	uint8_t node;
	uint8_t state;
	uint8_t tries; /* looks in a row at a key whose end this master would not notice */
	uint8_t lost;  /* tickets.lost of the node when it asked */
	bool was_late; /* it has been passed over, and no attempt has told of the cause yet */
	bool listed;   /* to be woken at the end of this step */
};

struct tickets {
	struct ticket *pool;
	struct map map;      /* by hash, one for each key and node */
	struct wheel wheel;  /* slow clock */
	uint32_t head, tail; /* to be woken */
	uint64_t come_ns;    /* how long the slower nodes take from TURN to TRYLOCK */
	uint8_t slowest;     /* the node that has raised come_ns last */
	uint32_t free, touched, used;
	uint32_t unswept;              /* tickets to be checked since a link went down */
	uint8_t lost[NODE_ID_MAX + 1]; /* how often the link to a node went down, modulo 256 */
	bool mute[NODE_ID_MAX + 1];    /* it did not try when woken, and has sent nothing since */
};

/* What lower folders report to the queues: hooks.c. */
struct queue_hooks {
	/* The lock of this key has ended here. */
	void (*ended)(struct engine *e, uint64_t hash, struct bytes key);
	/* A lock was released that this master does not hold. The other masters may grant the next
	 * one. */
	void (*missed)(struct engine *e, uint64_t hash, struct bytes key);
	/* Readers of this node see a lock now. */
	void (*held)(struct engine *e, uint64_t hash, struct bytes key);
	/* This master has promised the key to a waiter of @node. */
	void (*granted)(struct engine *e, uint64_t hash, struct bytes key, uint8_t node);
	/* What readers see of this key is changing. */
	void (*changed)(struct engine *e, struct bytes key);
	/* @l is being removed. Observers want to know when it was to end. */
	void (*lease_over)(struct engine *e, const struct lease *l);
	/* Any key may look different from now on. */
	void (*all_changed)(struct engine *e);
	/* This node's copy of the slot is whole again, or no longer. Waiters may have missed a
	 * change. */
	void (*copied)(struct engine *e, uint16_t slot);
	/* @op ends, and is in a queue. */
	void (*left)(struct engine *e, struct op *op);
};
