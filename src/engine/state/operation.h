/* An operation in flight, and the round that it runs. */
#pragma once

#include "engine/memory/wheel.h"
#include "engine/state/events.h"

struct engine;

enum op_state {
	OPS_FREE,
	OPS_LOCK_TRY,     /* TRYLOCK out */
	OPS_LOCK_BACKOFF, /* until the timer */
	OPS_LOCK_PARKED,  /* first of this node; waits until the queue owner wakes it, or a timer */
	OPS_LOCK_QUEUED,  /* other waiters of this node are before it */
	OPS_LOCK_ADOPTED, /* LOCK IDEMPOTENT: its EXTEND has ended */
	OPS_LOCK_GRANTED, /* granted; until EV_TAKEN. EV_CANCEL and EV_REGRANT take it back */
	OPS_EXTEND,
	OPS_PREPARE,
	OPS_ACCEPT,
	OPS_RELEASE,
	OPS_LANDING,  /* a RELEASE has failed; UNKNOWN is said when it cannot land any more */
	OPS_RELEASED, /* answered; until all masters have acknowledged it, or some seconds */
	OPS_READ,
	OPS_RETRY, /* waits for its timer, then begins its kind's round again */
	OPS_WATCH, /* WAITFOR, WAITRELEASE, OBSERVE */
	OP_STATES,
};

/* Why an operation prepares a ballot. */
enum prepare_goal {
	GOAL_NONE,
	GOAL_UPDATE,
	GOAL_RELEASE,
	GOAL_EXTEND, /* identity write, then EXTEND again */
	GOAL_READ,   /* identity write, then the value is the answer */
};

/* What an ACCEPT round writes. */
enum accept_kind {
	ACCEPT_NEW,      /* the new value of UPDATE */
	ACCEPT_OWN,      /* write back: it is this operation's own value already */
	ACCEPT_IDENTITY, /* write back somebody else's value, then go on with the goal */
};

enum { OP_TEXT_BYTES = 128 }; /* key, values and name of most operations fit */

/* What a master's answer in the running round says beside its verdict; zero if nothing. */
struct answer {
	uint8_t node;
	uint8_t name_bytes;
	uint16_t value_bytes;
	uint32_t block; /* value and name, arena, or 0 */
	struct ballot uid;
	struct version b;
	uint64_t n;
	uint64_t op_id;
	uint64_t remaining_ns;
	uint64_t held_ns;
};

/* Its first four cache lines are all that most operations need. */
struct op {
	/* These four outlive the operation: fill() clears what follows. */
	struct wheel_link wheel; /* must be first: offset 0 of the op stride */
	uint64_t wheel_ns;       /* fast clock: when the wheel brings it up; meant while in there */
	uint32_t index;
	uint32_t round;  /* counts rounds: answers to older ones are not ours */
	uint32_t config; /* engine.configs when the round began */
	uint8_t state;
	uint8_t kind, asked_kind; /* enum op_kind; what it does, what its client asked for */
	uint8_t goal;
	uint8_t accept;
	uint8_t attempts; /* LOCK: in a row without parking. READ: that have decided nothing */
	uint16_t slot;
	uint16_t asked, answered; /* bit per master index */
	uint16_t told;            /* those whose struct answer says something */
	uint16_t removed;  /* RELEASE: masters that took their copy away, by index unless voided */
	uint64_t timer_ns; /* fast clock: when the state's timer is due; 0: it has none */
	uint64_t t0_ns;    /* fast clock: start of the certificate window */

	/* Side by side: of most votes there is no more to know. */
	uint8_t verdicts[MASTERS_MAX]; /* 0: none yet */
	uint8_t flags[MASTERS_MAX];
	/* In the order of struct op_request, so that they are copied at once. */
	bool has_token, any_value, has_ttl, exact, wait, idempotent, keeps_ballot, receipt,
		receipt_late;
	bool orphan;   /* no reply is wanted any more */
	bool maybe;    /* an ACCEPT of an UPDATE may have taken effect somewhere */
	bool happened; /* WAITFOR, WAITRELEASE: what it waits for */
	bool sent;
	bool voided; /* RELEASE: a change of the masters has cut off a round, with unknown effect */
	bool prolonged;  /* a master has carried out its EXTEND, or may have */
	bool may_land;   /* a RELEASE was sent */
	bool resend;     /* RELEASE: again when enough masters are there */
	bool kept;       /* op_keep() */
	bool in_waiting; /* EV_CANCEL may name it */
	bool in_queue;   /* in the list of waiters, or of those who watch */
	bool adopting;   /* LOCK IDEMPOTENT in its EXTEND */
	bool compares;   /* ... which changes nothing until a blocking set has shown its value */
	bool renewed;    /* ... it has written the value under a ballot of its own */
	bool has_waited; /* LOCK WAIT: it has been queued or parked */
	bool in_run;
	bool called;   /* LOCK WAIT: it was woken during its attempt, and tries once more */
	bool repeated; /* LOCK: the TRYLOCK of this attempt was sent again */
	bool detoured; /* RELEASED: a master that has acknowledged it was asked to pass it on */
	bool saw_end;  /* LOCK WAIT: since its last attempt a lock has ended here, and none begun */
	bool has_ticket;     /* LOCK WAIT, parked: another node has acknowledged it */
	bool handed;         /* LOCK WAIT: woken to send its attempt right behind the RELEASE */
	uint8_t heard;       /* LOCK, READ: how many masters answered the round that failed last */
	uint8_t quorum_seen; /* votes of the round that counted */
	uint8_t refusal;     /* LOCK: best explanation so far, enum outcome */
	uint32_t ttl_ms;
	uint32_t block; /* of its texts, arena; 0: none */

	uint64_t hash;
	uint64_t tag;
	uint64_t token;
	uint64_t deadline_ns; /* fast clock: end of the operation */
	uint64_t t0_slow_ns;
	uint64_t asked_slow_ns, asked_fast_ns;
	uint32_t q_next, q_prev; /* op index + 1 */

	struct ballot uid; /* LOCK: this attempt; others: the instance acted on */
	struct bytes key, value, client, new_value; /* in its event, until op_keep() */
	struct ballot prev;     /* LOCK: attempt to be removed in the same message */
	struct answer *answers; /* by master index. Apart: most operations need none of them */
	uint32_t queue;         /* struct queue index + 1 when in_queue */
	uint32_t run_next;      /* op index + 1 */
	uint64_t seal_n;
	uint64_t op_id;
	uint64_t base_op; /* the record that was compared: by UPDATE for its first ACCEPT, by
			   * RELEASE for the last round of it; and ... */
	union {
		struct ballot base_uid;    /* ... UPDATE: the instance */
		struct version base_guard; /* ... RELEASE: the guard that first removed a copy */
	};
	uint64_t backoff_ns;
	union {
		uint64_t place;   /* LOCK WAIT: in line, over all nodes */
		uint64_t shown_n; /* OBSERVE: that of its queue after its last look */
	};
	struct version b; /* running PREPARE/ACCEPT ballot, or guard */
	uint8_t adopted;  /* LOCK IDEMPOTENT: how its last EXTEND has failed, enum outcome; 0: none
			     has */
	uint8_t owner;    /* LOCK WAIT: the queue owner that it has asked for a ticket; 0: none */
	uint8_t owner_lost; /* tickets.lost of that node when it did */
	uint8_t looks; /* LOCK WAIT, where this node is the queue owner: as ticket.tries; 0: its
			  timer is for a reminder */
	uint8_t moves; /* LOCK WAIT: to another queue owner, since its last attempt */
	uint8_t unanswered; /* LOCK WAIT: READs in a row that the queue owner has not answered */
	bool yields;        /* LOCK WAIT: it has taken a ticket before its first attempt */
	uint8_t patience;   /* LOCK: attempts since parking that waited in vain for a far master */
	uint8_t failed_ms;  /* LOCK: how long its last attempt took, if a majority answered */
	bool hears_all;     /* a write has met a full master: rounds wait for the far ones */
	bool races;         /* op_race() */
	bool trial;         /* the PREPARE of this round asks for no promise */
	bool looking;       /* the timer is for that, and not for an attempt; ... */
	uint8_t seen;       /* OBSERVE: what it was told last; of a lease uid, and b of the value */
	uint64_t try_ns;    /* ... that is due then, fast clock */
	uint64_t end_ns;    /* OBSERVE: when that lease was to end, once it is over; slow clock */
	uint64_t held_ns;   /* RELEASE: how long the lease had been held when it was found; 0: not
			     * known */
	/* From here on nothing is cleared for a new operation. */
	uint8_t text[OP_TEXT_BYTES];
};

/* Which masters are silent: silence.c. */
struct master_silence {
	uint64_t due_ns;                    /* slow clock, like the others: next look */
	uint64_t heard_ns[NODE_ID_MAX + 1]; /* its last answer */
	uint64_t asked_ns[NODE_ID_MAX + 1]; /* when it was first asked for another one */
	bool spoke[NODE_ID_MAX + 1];        /* it has sent some message since that question */
	bool silent[NODE_ID_MAX + 1];       /* it was asked in vain, and has not answered since */
	unsigned n_silent;
	uint32_t any_key; /* what it is asked for */
};

/* What an operation does in a state: steps.c. NULL: nothing. */
struct op_steps {
	void (*start)(struct engine *e, struct op *op);    /* enter the state; or wake up in it */
	void (*answered)(struct engine *e, struct op *op); /* one more master has answered */
	void (*due)(struct engine *e, struct op *op);      /* its timer */
	void (*masters_changed)(struct engine *e, struct op *op); /* in the middle of its round */
};
