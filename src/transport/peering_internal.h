/* Peering: what its files share, the highest first.
 *
 *   peering.c   handshakes, from accept() or connect() until a link goes to its shard
 *   exchange.c  the bytes of a handshake, and its end
 *   targets.c   whom to dial, when, and where
 *
 * Owner: the control thread. */
#pragma once

#include "base/prng.h"
#include "transport/peering.h"

#define MS UINT64_C(1000000)

enum {
	CONNS_MAX = PEERING_IN_MAX + PEERING_OUT_MAX,
	HANDSHAKE_MS = 5000,
	SHORT_CONNECT_MS = 1500, /* enough for a far node, or for one SYN that is lost */
	BACKOFF_MIN_MS = 100,
	ACCEPTS_PER_TURN = 16,
	ACCEPT_PAUSE_MS = 100, /* after accept() ran out of something: poll would spin */
	SAID_MAX = 32,
	SAID_AGAIN_MS = 10000,
	TLS_STEPS_PER_TURN = 4, /* each takes a part of a millisecond */
};

/* A connection whose handshake is not finished. */
struct conn {
	int fd;          /* -1: free */
	struct tls *tls; /* that it speaks; NULL: plain, or in: not known yet */
	bool begun;      /* in: it is known whether it speaks TLS */
	bool shaking;    /* the handshake of TLS goes on */
	bool connecting;
	bool in_done;
	bool accepted_ok; /* in: the answer under way is a yes, and a link follows */
	bool refusing;    /* out: our hello is a no, and all we have to say */
	bool at_hint;     /* out: to the other address of its target */
	uint8_t node;     /* out: dialled */
	uint16_t link;    /* out */
	uint64_t host;    /* in: a hash of its address, without the port */
	uint64_t deadline;
	uint64_t read_at;
	size_t in_len, out_len, out_done;
	struct hello theirs;
	char addr[64];
	uint8_t in[HELLO_MAX_BYTES];
	uint8_t out[HELLO_MAX_BYTES];
};

enum dial_state { DIAL_IDLE, DIAL_RUNNING, DIAL_UP };

struct dial {
	enum dial_state state;
	uint64_t next_at;
	uint32_t backoff_ms;
	unsigned tries; /* a name may have several addresses: each failure leads to the next */
	uint64_t inc;   /* DIAL_UP: who is at the other end */
	/* Another node has answered. It would drop its good link for each new one, so hellos ask
	 * for no link until the right node answers. So does the one that tells of a move. */
	bool probes;
};

/* A member that we dial. */
struct target {
	uint8_t node;
	char addr[MEMBER_ADDR_MAX_BYTES + 1];
	char hint[MEMBER_ADDR_MAX_BYTES + 1]; /* another one, tried in turn with it; "": none */
	bool at_hint;                         /* it is the hint's turn */
	/* Its address before a move: the hint until a dial has reached the new one; "": none. */
	char before[MEMBER_ADDR_MAX_BYTES + 1];
	/* It dials us. As long as it does not, it is told where we are: it may not know. */
	bool tells;
	bool behind; /* it has answered with an earlier configuration, and is told of this one too
		      */
	/* It closed when this node began TLS, which is not required: plain it is, until a link to
	 * it ends. */
	bool plain;
	uint16_t links;        /* 0: its threads are not known yet */
	bool absence_said;     /* one line an outage */
	struct lookup *lookup; /* of its name, for the dial that is due */
	char refusal[200];     /* what its next hello from us says: we do not talk to it */
	struct dial dials[THREADS_MAX];
};

struct peering {
	struct identity *self;
	struct io_clock *clock;
	int listen_fd;
	uint64_t accept_at; /* not before */
	struct peering_hooks hooks;
	struct prng prng;
	unsigned n_targets;
	struct target targets[PEERING_TARGETS_MAX];
	uint16_t links[NODE_ID_MAX + 1];              /* by node, as last agreed on; 0: never */
	uint8_t serial[NODE_ID_MAX + 1][THREADS_MAX]; /* of the last connection of each link */
	struct {
		uint64_t what, at;
	} said[SAID_MAX];
	struct tls_context *tls; /* NULL: plain */
	bool tls_required;
	unsigned tls_steps;           /* that may be done in this turn */
	unsigned first;               /* whose turn it is among these: */
	struct conn conns[CONNS_MAX]; /* first those that came in, then ours */
};

static inline uint64_t peering_mclk(const struct peering *p)
{
	struct clocks now;
	io_clock_read(p->clock, &now);
	return now.mclk;
}

static inline bool conn_is_out(const struct peering *p, const struct conn *c)
{
	return c - p->conns >= PEERING_IN_MAX;
}

/* ---- exchange.c ---- */
/* Log @text about @addr, unless that was done a moment ago. */
void peering_complain(struct peering *p, const char *addr, const char *text);
/* Find out whether @c speaks TLS, and shake hands. True: it is time for a hello. Ends the
 * connection on an error. */
bool exchange_secure(struct peering *p, struct conn *c);
/* Has TLS proved that it is the node that its hello says, where it is used? */
bool exchange_proven(const struct conn *c);
short exchange_wants(const struct conn *c); /* POLLIN or POLLOUT */
void exchange_offer(struct conn *c, const struct hello *h);
/* True: all is out. Ends the connection on an error. */
bool exchange_push(struct peering *p, struct conn *c);
/* Read the hello and not a byte more: what follows belongs to the shard thread. True: it is whole.
 * Ends the connection on an error. */
bool exchange_pull(struct peering *p, struct conn *c);
/* Close it; what was dialled is dialled again later. */
void exchange_end(struct peering *p, struct conn *c);
/* Close a dial, and repeat it at once at the same address. */
void exchange_repeat(struct peering *p, struct conn *c);

/* ---- targets.c ---- */
struct target *target_of(struct peering *p, uint8_t node);
/* May link @link be dialled, once its time has come? */
bool target_dialable(const struct peering *p, const struct target *t, unsigned link);
const char *target_address(const struct target *t);
/* How long a dial waits for the machine at that address to answer. */
uint32_t target_connect_ms(const struct target *t);
/* Try again in about the back-off, spread over its upper half so that nodes do not meet in step. */
void target_dial_later(struct peering *p, struct dial *d);
/* If this node has moved and the target would not learn of it, its next dial says so. */
void target_tell_move(const struct peering *p, struct target *t);
/* A link is up at its address. */
void target_reached(const struct peering *p, struct target *t);
void target_try_other(struct target *t);
void target_forget_name(struct target *t);
/* A dial has come to nothing: the next one goes to the next address. @at_hint: where it went. */
void target_dial_next(struct peering *p, struct target *t, unsigned link, bool at_hint);
/* The next one is plain, comes soon, and goes to the same address. */
void target_dial_plain(struct peering *p, struct target *t, unsigned link);
/* Once an outage. */
void target_say_absent(struct target *t, const char *why);
/* Is @t to be dialled in the configuration as it was before, at the same address? */
bool target_stays(const struct peering *p, const struct target *t);
/* Take over the configuration. The dials of those that do not stay have ended. */
void targets_update(struct peering *p);
