/* What the files of this room share. Owner: the thread of io_new, for everything. */
#pragma once

#include "base/list.h"
#include "io/backend.h"
#include "io/buffers.h"
#include "io/io.h"
#include "io/ring.h"

enum {
	BATCH_MAX = 256, /* completions handled in one loop */
	/* Slots beyond max_links: peers, and clients whose kernel requests have yet to end. */
	SPARE_SLOTS = 256,
	LINGERING_MAX = SPARE_SLOTS / 2, /* beyond, the oldest are closed */
	LISTENERS_MAX = 8,
	CLIENT_BUFFERS = 1024,
	CLIENT_BUFFER_BYTES = 4096,
	PEER_BUFFERS = 256,
	PEER_BUFFER_BYTES = 32768,
	OUTPUT_KEEP_BYTES = 16 * 1024, /* memory an idle output buffer may hold */
	PEER_KEEP_BYTES = 256 * 1024,  /* likewise towards another node: there are few */
	/* Unparsed input of all links of a thread together; beyond it, links over their own
	 * input_max_bytes are closed. */
	KEPT_TOTAL_MAX_BYTES = 64 * 1024 * 1024,
};

#define SECOND_NS       UINT64_C(1000000000)
#define FLUSH_MAX_NS    SECOND_NS
#define LINGER_MAX_NS   (2 * SECOND_NS)
#define SLEEP_MAX_NS    SECOND_NS /* a lost wake-up costs latency, never a hang */
#define ACCEPT_AGAIN_NS (SECOND_NS / 10)

/* user_data = operation:8 | generation:24 | slot:32. A receive names the kind of its link, so that
 * its buffer finds home even when the link is gone. */
enum operation {
	OP_RECV_CLIENT = LINK_CLIENT,
	OP_RECV_PEER = LINK_PEER,
	OP_SEND,
	OP_CANCEL,      /* the receive of a dead link */
	OP_CANCEL_RECV, /* back-pressure */
	OP_ACCEPT,
	OP_WAKE,
	OP_ROOM,       /* in one of the full sockets */
	OP_CANCEL_ALL, /* of the ring, or the accept, when stopping */
};

#define GENERATION_MASK UINT32_C(0xffffff)

static inline uint64_t user_data(enum operation op, uint32_t generation, uint32_t slot)
{
	return (uint64_t)op << 56 | (uint64_t)(generation & GENERATION_MASK) << 32 | slot;
}

static inline enum operation user_data_op(uint64_t ud)
{
	return (enum operation)(ud >> 56);
}

static inline uint32_t user_data_generation(uint64_t ud)
{
	return (uint32_t)(ud >> 32) & GENERATION_MASK;
}

/* The life of a slot, in this order; ENDED may follow OPEN directly. */
enum conn_state : uint8_t {
	CONN_FREE,
	CONN_OPEN,
	CONN_FLUSHING,  /* sends the rest; input is dropped */
	CONN_ENDED,     /* the handler has yet to be told */
	CONN_LINGERING, /* all is sent; input is dropped until the client closes its side too */
	CONN_DEAD,      /* waits for the kernel to let go */
};

struct cipher;

struct conn {
	struct link link;
	struct cipher *cipher; /* NULL: it speaks plain */
	struct buf sending; /* the kernel reads it while send_busy; link.out is filled meanwhile */
	size_t sent_bytes;  /* of sending */
	struct buf input;   /* kept: not yet used by the handler */
	size_t input_used;
	struct list todo;    /* on io->todo: needs the backend, or to be freed */
	struct list resumed; /* on io->resumed: kept input wants to be fed */
	struct list life; /* on io->free_slots, closing, flushing, ended or lingering, by state */
	uint64_t give_up_ns; /* FLUSHING, LINGERING: mclk */
	int fd;
	uint32_t generation;
	enum conn_state state;
	uint8_t in_flight; /* requests that the backend has */
	bool recv_ahead;   /* the kernel receives for this client until it is cancelled */
	bool recv_armed, recv_armed_before, recv_cancelled, send_busy, cancelled;
	bool input_over;     /* the other side has closed, or the connection broke */
	bool input_unwanted; /* dropped as it comes */
	bool output_ending;  /* the end of the stream follows what is to be sent */
	bool lingers;        /* the handler closed it, with last words that have to arrive */

	/* epoll.c */
	struct list readable; /* on poller->readable: armed, and may have input */
	bool input_ready;     /* may have input, armed or not */
	bool read_to_end;     /* a short read does not mean that this was all */
};

struct poller;

struct full_sockets {
	int fd; /* of epoll */
	unsigned n;
	bool polled; /* the ring has a request for @fd */
	bool ended;  /* the loop stops, and the ring gets no new one */
};

struct io {
	struct env env;
	struct io_config cfg;
	const struct env_handler *handler;
	const struct backend *backend;
	struct ring ring;         /* uring.c */
	struct full_sockets full; /* likewise */
	struct poller *poller;    /* epoll.c */
	char description[384];
	struct buffers buffers;
	struct io_clock clock;
	struct clocks now;
	struct io_stats stats;

	struct conn *conns;
	unsigned slots;
	unsigned clients;  /* open, of max_links */
	unsigned in_use;   /* slots not free */
	bool backlog;      /* so much input is kept that no client is received ahead */
	size_t kept_bytes; /* input of all links */
	struct list free_slots;
	struct list closing;  /* to be flushed, not yet looked at */
	struct list flushing; /* oldest first */
	struct list ended;
	struct list lingering; /* oldest first */
	unsigned n_lingering;
	struct list resumed;
	struct list awake; /* cipher.c; used last: last */
	struct list todo[BUFFER_GROUPS];

	unsigned in_flight; /* requests that the backend has, of links and our own */
	int listeners[LISTENERS_MAX];
	unsigned n_listeners;
	unsigned accepts_armed; /* a bit for each listener */
	bool wake_armed, stopping;
	uint64_t accept_at_ns;    /* mclk; not before */
	uint64_t last_work_ns;    /* CLOCK_MONOTONIC */
	uint64_t loop_started_ns; /* CLOCK_MONOTONIC */

	unsigned batch_n;
	struct ring_cqe batch[BATCH_MAX];
};

static inline void stat_add(_Atomic uint64_t *stat, uint64_t n)
{
	/* One writer: no locked instruction needed. */
	uint64_t v = atomic_load_explicit(stat, memory_order_relaxed);
	atomic_store_explicit(stat, v + n, memory_order_relaxed);
}

static inline void stat_set(_Atomic uint64_t *stat, uint64_t v)
{
	atomic_store_explicit(stat, v, memory_order_relaxed);
}

static inline uint32_t conn_slot(const struct io *io, const struct conn *c)
{
	return (uint32_t)(c - io->conns);
}

static inline size_t conn_kept(const struct conn *c)
{
	return c->input.len - c->input_used;
}

static inline size_t conn_input_max(const struct io *io, const struct conn *c)
{
	bool peer = c->link.kind == LINK_PEER;
	return peer ? io->cfg.peer_input_max_bytes : io->cfg.input_max_bytes;
}

/* ---- uring.c ---- */
/* A completion that only this backend has. */
void uring_completed(struct io *io, const struct ring_cqe *cqe);

/* ---- full_sockets.c ---- */
int full_sockets_init(struct io *io);
void full_sockets_fini(struct io *io);
/* The link is send_busy until its socket has room or fails. It is closed if the kernel refuses. */
void full_sockets_add(struct io *io, struct conn *c);
void full_sockets_remove(struct io *io, struct conn *c);
/* Before each enter. False: the ring takes no request now. */
bool full_sockets_poll(struct io *io);
void full_sockets_polled(struct io *io);

/* ---- links.c: slots, and what a slot needs from the kernel ---- */
int links_init(struct io *io);
void links_fini(struct io *io);
/* NULL: no slot; @fd stays the caller's then. */
struct conn *conn_new(struct io *io, int fd, enum link_kind kind, const char *addr);
void conn_close(struct io *io, struct conn *c, bool flush);
/* The stream is over: the handler will be told. */
void conn_over(struct io *io, struct conn *c);
/* Of a conn that lingers. */
void linger_end(struct io *io, struct conn *c);
void conn_todo(struct io *io, struct conn *c);
/* Tell the handler of streams that ended. */
void links_reap(struct io *io);
/* Begin what every link on the todo lists needs. */
void links_submit(struct io *io);
/* The link of a completion; NULL when it has gone. */
struct conn *conn_of(struct io *io, uint64_t ud);
bool conn_has_output(const struct conn *c);
/* Nothing that is sent arrives any more. */
void conn_unheard(struct conn *c);
/* Send @words to a socket that is no link, and close it when they have arrived. */
void refuse_politely(struct io *io, int fd, const char *words);

/* ---- stream.c: bytes in and out ---- */
void stream_received(struct io *io, const struct ring_cqe *cqe);
/* The result of a send of conn->sending: bytes, or -errno. */
void stream_sent(struct io *io, struct conn *c, int32_t res);
void stream_feed_resumed(struct io *io);
void stream_release_input(struct io *io, struct conn *c);
/* False: the backend takes nothing now. */
bool stream_send(struct io *io, struct conn *c);
bool stream_receive(struct io *io, struct conn *c);
/* Clear bytes have come, or their end. */
void stream_feed(struct io *io, struct conn *c, const uint8_t *p, size_t n);
void stream_input_ended(struct io *io, struct conn *c);
/* What one send may take of conn->sending: its result has to fit an int. */
size_t stream_unsent(const struct conn *c);

/* ---- cipher.c: links that speak TLS ---- */
/* A new link speaks TLS from now on. False: out of memory, and @tls stays the caller's. */
bool cipher_begin(struct conn *c, struct tls *tls);
void cipher_end(struct conn *c);
void cipher_received(struct io *io, struct conn *c, const uint8_t *p, size_t n);
/* Seal what link->out has, a bounded part of it, and put it into the empty conn->sending. False:
 * there is nothing to send. */
bool cipher_fill(struct io *io, struct conn *c);
bool cipher_has_output(const struct conn *c);
/* Bytes taken from link->out that have yet to be sealed. */
size_t cipher_unsealed(const struct conn *c);
void cipher_forget_output(struct conn *c);
/* Give back the memory of links that have been silent for a while, and when that is due next. */
void cipher_rest(struct io *io);
uint64_t cipher_rest_at_ns(const struct io *io);

/* ---- accept.c ---- */
void accept_init(struct io *io);
/* A listener waits to be armed. */
bool accept_is_due(const struct io *io);
void accept_arm(struct io *io);
void accept_done(struct io *io, const struct ring_cqe *cqe);
/* A link has this descriptor from now on, or is about to close it. */
void accept_note_link(int fd, bool open);

/* ---- clock.c ---- */
uint64_t clock_monotonic_ns(void);
/* io_clock_read with the clocks' values given. */
void clock_advance(struct io_clock *c, uint64_t boot, uint64_t raw, struct clocks *ret);
