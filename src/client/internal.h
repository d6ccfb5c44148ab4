/* The inside of liblocker. One state machine for each connection, without a blocking call; whoever
 * drives the client (its thread, the caller's loop, or a blocking call) feeds it.
 * Owner  client->mutex guards everything, except where a field says otherwise. It is not held while
 *        waiting and during the caller's callbacks.
 * Time   client->now_ns adds up the larger of the deltas of two clocks, so a time set on it is
 *        never reached late. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "api/command.h"
#include "base/buf.h"
#include "base/limits.h"
#include "base/list.h"
#include "client/address.h"
#include "clock/instant.h"
#include "locker/locker.h"
#include "tls/tls.h"
#include "wire/resp.h"

#define NS_PER_MS INT64_C(1000000)
#define NEVER_NS  INT64_MAX

static inline int64_t later(int64_t ns, int64_t more_ns)
{
	return ns > NEVER_NS - more_ns ? NEVER_NS : ns + more_ns;
}

struct client_clock {
	void (*read)(void *context, struct instant *ret);
	void *context;
};

/* instant_now() */
void client_clock_read(void *context, struct instant *ret);

struct timer {
	int64_t at_ns;
	size_t slot; /* in the heap, from 1; 0: not set */
	void (*fire)(struct locker_client *c, struct timer *t);
};

struct timer_heap {
	struct timer **at; /* from 1 */
	size_t n, room, allocated;
};

/* Room for one more timer than before: whoever owns a timer reserves it when he is made, so that
 * setting one cannot fail. */
int timer_reserve(struct timer_heap *h);
void timer_unreserve(struct timer_heap *h);
void timer_set(struct timer_heap *h, struct timer *t, int64_t at_ns);
void timer_cancel(struct timer_heap *h, struct timer *t);

/* Something for the caller's ears; run without the mutex. */
struct callback {
	struct list link;
	void (*run)(struct callback *self);
};

/* A name that a thread of its own looks up. */
struct lookup;

/* Those of a node, where each has a port of its own. */
struct threads;

/* One address of a name. It is a copy, so it outlives the next look-up. */
struct endpoint {
	uint32_t address[7]; /* a struct sockaddr_in or sockaddr_in6 */
	int family;
	unsigned bytes; /* 0: none */
};

struct node {
	char address[ADDRESS_MAX_BYTES];
	struct threads *threads; /* NULL: it has not told of any */
	struct addrinfo *found;  /* NULL: not known yet */
	struct lookup *lookup;   /* under way */
	int64_t fresh_until_ns;  /* a later dial starts another look-up */
	size_t n_hosts;          /* nodes behind the name; 0: not known yet */
	struct endpoint start;   /* a dial begins here, if the name still has this address */
	struct endpoint watched; /* pings go to the address of this waiter; none without waiters */
	struct timer pulse;
	bool is_spare;    /* looked up ahead, and not dialled since */
	bool pinged;      /* and has not answered yet */
	bool has_threads; /* several, by its last answer to VERB_REACH */
	bool has_helped;  /* it has answered a request in the background since linger_begin() */
	unsigned pulses;
};

struct locker_client {
	pthread_mutex_t mutex;
	pthread_cond_t changed; /* a blocking call may be done, or nobody drives any more */
	pthread_t thread;
	bool has_thread, closing;
	bool driving; /* a thread is in drive() */
	bool asleep;  /* and waits for events: wake him when a time was set */
	int64_t sleep_until_ns;
	int64_t fastest_dial_ns; /* until the greeting; 0: there was none */
	int64_t spares_due_ns;   /* of client_look_up_spares() */
	bool calling;            /* a callback runs, on caller */
	pthread_t caller;
	const struct callback *called; /* only to be compared: it may be freed */

	struct client_clock clock;
	struct instant now;
	int64_t now_ns;
	struct timer_heap timers;

	int epoll_fd, wake_fd;
	struct node *nodes;
	size_t n_nodes;
	size_t preferred;  /* the last that served, or the one behind a failed one */
	struct list conns; /* those of one command each come last: there may be thousands */
	struct list due;   /* of them, those for which conn_flush() may have something to do */
	uint64_t conns_begun;
	struct conn *dead;
	struct list callbacks;
	struct list batch; /* while calling: the callbacks that are left of this turn */
	size_t owned;      /* locks, elections and observers */
	size_t background; /* requests that give back what nobody wants any more */
	bool given_back;   /* all of that, or nobody waits for it longer */
	struct timer linger;
	struct timer borrow;  /* runs while requests that keep locks wait for a connection */
	struct timer surplus; /* runs while there are several connections of one command each */
	bool may_overtake;    /* a node knows OVERTAKE; an older one beside it just refuses that */
	bool no_async;        /* a node knows no LOCK ... ASYNC: it is of an older version */

	char name[CLIENT_NAME_MAX_BYTES + 1];
	char prefix[LOCKER_VALUE_PREFIX_MAX_BYTES + 1];
	int64_t connect_ns, answer_ns, call_ns;
	bool connect_default;            /* the program has named no time to connect */
	struct credentials *credentials; /* NULL: it does not log in */
	struct encryption *encryption;   /* NULL: no TLS */
};

void client_lock(struct locker_client *c);   /* and read the clocks */
void client_unlock(struct locker_client *c); /* and send what is to be sent */
void client_tick(struct locker_client *c);
void client_callback(struct locker_client *c, struct callback *cb);
/* The same for news that may come all the time. If @cb waits already it keeps its place: at the end
 * it might never have its turn. */
void client_callback_once(struct locker_client *c, struct callback *cb);
/* The same for news that others must not overtake: @cb runs next. */
void client_callback_first(struct locker_client *c, struct callback *cb);
/* @cb will not run, and does not run any more, but for a caller that is inside it. */
void client_wait_callback(struct locker_client *c, struct callback *cb);
bool client_in_callback(const struct locker_client *c);
/* Drive, or let others drive, until *@done. Whoever sets that calls client_wake() with @own. */
void client_wait(struct locker_client *c, const bool *done, pthread_cond_t *own);
void client_wake(struct locker_client *c, pthread_cond_t *own);
/* With all signals blocked: they are the program's, and its threads' to handle. 0 or -errno. */
int thread_start(pthread_t *thread, void *(*run)(void *), void *context);
/* Moves a new @fd off a closed standard stream. A node would answer what the program prints there,
 * and each request would get the answer of the one before. -1 with errno, also if @fd is. */
int descriptor_lift(int fd);
/* For free(). NULL: out of memory. */
struct path *path_new(const char *given);
/* A name of that file, also after a chdir(). NULL if @p is. */
const char *path_now(const struct path *p);
/* As locker_client_new(), with other clocks. */
enum locker_outcome client_new(const struct locker_client_options *options,
	struct client_clock clock, struct locker_client **ret);

/* Answers come in order, so a slow one holds up all behind it. What keeps locks is not to wait for
 * anything else, and what waits is to hold up nothing. */
enum lane {
	LANE_ASK,
	LANE_KEEP,    /* extensions and releases */
	LANE_HEDGE,   /* copies of slow extensions, at another node; closed when idle */
	LANE_REPEAT,  /* updates of locks that had no answer; closed when idle */
	LANE_APART,   /* releases of locks after a fault; closed when idle */
	LANE_PULSE,   /* is this very node alive? */
	LANE_WAIT,    /* one command that blocks for each connection */
	LANE_RAW,     /* locker_ask(): one command that may block, and replies of any size */
	LANE_LINE,    /* LOCK ... ASYNC: thousands wait on one connection */
	LANE_OBSERVE, /* likewise */
};

static inline bool lane_is_single(enum lane lane)
{
	return lane == LANE_WAIT || lane == LANE_RAW;
}

/* Commands that only the library gives. */
#define VERB_PING     ((enum locker_verb)(LOCKER_LAG + 1))
#define VERB_OBSERVE  ((enum locker_verb)(LOCKER_LAG + 2))
#define VERB_RAW      ((enum locker_verb)(LOCKER_LAG + 3))
#define VERB_SHORTEN  ((enum locker_verb)(LOCKER_LAG + 4))
#define VERB_REACH    ((enum locker_verb)(LOCKER_LAG + 5))
#define VERB_OVERTAKE ((enum locker_verb)(LOCKER_LAG + 6))
#define VERB_PING_ALL ((enum locker_verb)(LOCKER_LAG + 7))

/* ---- requests ---- */

enum { PATIENCE_GROWTH = 4 }; /* after a round in which no node was quick enough */
/* Of what gives a lock up, which its program cannot repeat. They need no pause: a node says BUSY
 * when its own repetitions have used up the time. */
enum { BUSY_REPEATS = 3 };

struct request;
/* Under the mutex; @reply is valid during the call. The request is freed afterwards. */
typedef void (*request_fn)(
	struct locker_client *c, struct request *r, const struct locker_reply *reply);

/* What a node says of an observed key. */
struct news {
	enum { NEWS_HELD, NEWS_FREE, NEWS_LOST } state;
	bool expired;       /* NEWS_FREE: not by a release */
	struct bytes value; /* NEWS_HELD */
	uint64_t token;     /* of who holds it, or did; 0: it was free when the node first looked */
};
typedef void (*news_fn)(struct locker_client *c, struct request *r, const struct news *news);

struct request {
	struct list link;     /* conn->queued or conn->sent */
	struct list standing; /* conn->standing: what has been said of it is not all */
	struct conn *conn;
	struct timer timer;
	struct locker_command command; /* its bytes are in text */
	request_fn done;               /* NULL: nobody cares */
	news_fn news;                  /* VERB_OBSERVE */
	void *context;
	struct node *node;             /* a question without a key: whom it is for; else NULL */
	struct raw *raw;               /* VERB_RAW; it belongs to the request */
	struct request *hedge;         /* its copy at another node; NULL: none is under way */
	const struct node *half_tried; /* the port of its thread there has just been silent */
	struct instant sent_at;
	uint64_t serial;      /* conn->requests_sent, when it was sent */
	uint64_t name;        /* standing: the node's number for it, or the hash of the key */
	int64_t end_ns;       /* of all tries */
	int64_t wait_end_ns;  /* of the wait that the command asks for */
	int64_t lease_end_ns; /* VERB_SHORTEN */
	int64_t answer_ns;    /* patience with one node */
	unsigned attempts, refusals;
	unsigned busy_repeats;
	unsigned losses;             /* tries without an answer, since it last stood */
	enum locker_outcome refusal; /* the last that another node may not repeat */
	bool background;             /* counted in client->background */
	bool on_wire;
	bool once;   /* sent twice it would do something else: not again when unsure */
	bool anew;   /* LOCK: an earlier grant may have its value, so no repetition is IDEMPOTENT */
	bool unsure; /* an earlier try may have taken effect */
	bool moved;  /* a connection has ended under it, or the node its wait */
	bool stands; /* the node has taken it up, and will say more */
	bool updates_lock; /* no extension of that lock goes out meanwhile */
	bool is_repeat;    /* ... and an ordinary connection has failed it, or it has ended UNKNOWN
			      before */
	bool unwanted;     /* it is not repeated, and leaves as soon as it stands */
	bool of_lock;      /* a lock or an election has sent it, not the program itself */
	bool gives_up;     /* it releases or shortens the grant of a lock */
	bool apart; /* ... after a fault. Beside a master that hangs it may be slow at each node */
	bool is_hedge; /* a copy of another request, on LANE_HEDGE */
	bool twice;    /* two answers are due */
	bool leaves;   /* its CANCEL or UNOBSERVE has gone out */
	uint8_t text[];
};

/* Send @command (a checked one); @timeout_ns for all tries beside the wait, @answer_ns for each.
 * NULL: out of memory, and @done is not called. */
struct request *request_submit(struct locker_client *c, const struct locker_command *command,
	int64_t timeout_ns, int64_t answer_ns, request_fn done, void *context);
/* The same for the UPDATE of a lock. */
struct request *request_update(struct locker_client *c, const struct locker_command *command,
	bool is_repeat, int64_t timeout_ns, int64_t answer_ns, request_fn done, void *context);
/* Follow a key until request_cancel(). @done: no node can be followed, or knows how. */
struct request *request_observe(struct locker_client *c, struct locker_bytes key, news_fn news,
	request_fn done, void *context);
/* @raw is taken over on success. */
struct request *request_raw(
	struct locker_client *c, struct raw *raw, int64_t wait_ms, request_fn done, void *context);
/* VERB_PING: is the node there? VERB_PING_ALL: are all its threads? VERB_REACH: LOCKER_NOQUORUM if
 * it reaches too few masters, LOCKER_NONE if its version does not tell. */
struct request *request_pulse(struct locker_client *c, enum locker_verb verb, struct node *node,
	request_fn done, void *context);
/* The same on this very connection, which is its context. */
struct request *request_probe(struct conn *conn, enum locker_verb verb, request_fn done);
/* Ask the next node too, and go on listening to the first: that may hang, or all may be slow.
 * The first clear answer ends @r, which is an EXTEND. False: no other node is being asked. */
bool request_hedge(struct locker_client *c, struct request *r);
/* In the background. No memory for that is no error: leases end by themselves. */
void request_release(struct locker_client *c, const struct locker_command *of, uint64_t token);
/* The same after a fault, on LANE_APART, and with the token of @of if that has one. */
void request_release_apart(struct locker_client *c, const struct locker_command *of);
/* In the background too, and the lease ends at @lease_end_ns, however long it was. Only for a value
 * that no other grant has: one that comes late would end the lease of that. */
void request_shorten(struct locker_client *c, const struct locker_command *of, int64_t lease_end_ns,
	int64_t answer_ns);
void request_to_background(struct locker_client *c, struct request *r);
/* Nobody waits for it any more: leave the line or the node. @r->done is called all the same, now or
 * later. */
void request_cancel(struct locker_client *c, struct request *r);
/* Take @r off its connection. */
void request_take_off(struct request *r);
enum lane request_lane(const struct locker_client *c, const struct request *r);
/* 0; 1: there is nothing to be said; -ENOBUFS. */
int request_encode(struct request *r, struct locker_client *c, struct buf *out);
/* 0: answered and freed; -ENOLINK: the same, and another node behind the client's only address may
 * do better; -EAGAIN: this node cannot serve it, try another; -EBUSY: ask it again; -EPROTO: this
 * is no answer to it. */
int request_answer(struct locker_client *c, struct request *r, const struct resp_value *v);
/* Call @r->done, and free @r. */
void request_finish(struct locker_client *c, struct request *r, struct locker_reply *reply);
/* It cannot be answered any more; @failure: what is wrong with the nodes. */
void request_fail(
	struct locker_client *c, struct request *r, enum locker_outcome failure, const char *why);
bool request_may_repeat(const struct locker_client *c, const struct request *r);
/* Go on with it though no node can serve it now. */
bool request_waits_on(const struct locker_client *c, const struct request *r);
/* The node has answered that @r has left. */
void request_left(struct locker_client *c, struct request *r);
/* The end of a wait came while the word that it is unwanted was on its way, which will be answered
 * too. False: @v is no answer to it. */
bool request_crossed(struct locker_client *c, struct request *r, const struct resp_value *v);

/* Of an EXTEND or UPDATE: no other node would answer differently. */
static inline bool outcome_is_clear(enum locker_outcome outcome)
{
	return outcome == LOCKER_OK || outcome == LOCKER_NOTOWNER || outcome == LOCKER_NOTFOUND;
}

/* Fill @reply from the answer @v to a command of @verb. False: that is none. */
bool reply_parse(enum locker_verb verb, const struct resp_value *v, struct locker_reply *reply);

/* ---- connections ---- */

enum conn_state {
	CONN_NEW,
	CONN_RESTING, /* no node could serve what it has: soon new */
	CONN_LOOKING_UP,
	CONN_CONNECTING,
	CONN_SHAKING, /* hands, for TLS */
	CONN_GREETING,
	CONN_READY,
	CONN_DEAD
};

enum { IN_MAX_BYTES = 4 << 20, RAW_VALUES_MAX = 16384 };

struct conn {
	struct list link;
	struct list due;
	uint64_t number; /* older ones have lower ones */
	struct conn *next_dead;
	struct locker_client *client;
	enum conn_state state;
	enum locker_outcome failure; /* of the tries since the last success */
	int fd;
	enum lane lane;
	bool hurried;       /* this node has less time to greet than usual ... */
	bool cut_short;     /* ... and one has not done it in that time */
	bool retired;       /* takes no new requests */
	bool greeted;       /* CONN_GREETING: and has yet to tell of its threads */
	bool direct;        /* to one thread of the node, beside an ordinary one */
	unsigned thread;    /* which serves it */
	bool peer_has_left; /* the name has lost the address that is being dialled */
	bool redirected;    /* the name has changed during this dial */
	bool guessed;       /* it has dialled a spare, whose new look-up was not done yet */
	bool wants_write;
	struct tls *tls;      /* NULL: none, or not yet */
	bool tls_wants_write; /* before it can read on */
	size_t node;
	size_t failures;
	int64_t dialled_ns;
	int64_t awaited_ns;     /* since when the timer runs for the greeting */
	unsigned redials;       /* of the only address, because TCP got no answer */
	int64_t ready_ns;       /* since when it is CONN_READY */
	bool slow;              /* a node did not greet in the time it had: it gets more */
	struct addrinfo *next;  /* address of the node to try after this one */
	struct addrinfo *first; /* where this dial began; valid while next is set */
	struct endpoint peer;   /* dialled last; if direct, the peer of the ordinary connection */
	struct buf out, in;
	struct bytes reply;        /* that is being read */
	struct resp_value *values; /* LANE_RAW: room for one of any size; else NULL */
	struct list queued, sent;
	struct list *standing; /* a table of STANDING_LISTS; NULL: nothing ever stands here */
	size_t load;           /* requests on it */
	uint64_t requests_sent;
	int64_t idle_ns;           /* when its load fell to 0 last */
	int64_t read_ns;           /* LANE_OBSERVE: when it had its last turn */
	struct instant served;     /* the latest write that has succeeded here was sent then */
	uint64_t overtaken_before; /* serial of the last OVERTAKE; 0: there was none */
	struct request *overtaken; /* in sent, before the last one that has overtaken; or NULL */
	struct timer timer;        /* of the dial; once it is ready, of overtake_watch() */
	bool mistrusted;           /* a dial has ended with LOCKER_PROTOCOL */
	char why[256];
};

/* To the preferred node, when it is flushed. NULL: out of memory. */
struct conn *conn_begin(struct locker_client *c, enum lane lane);
/* Give @r to a connection; nothing is done about it before conn_flush(), so that it cannot end
 * while its owner does not know it yet. 0 or -ENOMEM. */
int conn_dispatch(struct locker_client *c, struct request *r);
/* The same, to this connection. */
void conn_enqueue(struct conn *conn, struct request *r);
/* Is there one that the next request of @lane could go to at once? */
bool conn_is_ready(const struct locker_client *c, enum lane lane);
/* The same for one that was on another; where that fails, so does @r. */
void conn_dispatch_again(struct locker_client *c, struct request *r);
void conn_events(struct conn *conn, uint32_t events);
/* Connect, or send what is to be sent. */
void conn_flush(struct conn *conn);
/* True if that does nothing until the next conn_make_due(). */
bool conn_is_quiet(const struct conn *conn);

static inline void conn_make_due(struct conn *conn)
{
	if (list_empty(&conn->due))
		list_add_tail(&conn->client->due, &conn->due);
}

/* @r stands on @conn, and has something more to say. */
static inline void conn_send_again(struct conn *conn, struct request *r)
{
	list_add_tail(&conn->queued, &r->link);
	conn_make_due(conn);
}

void conn_end(struct conn *conn);
void conn_free_dead(struct locker_client *c);
/* Nothing came in time, what came makes no sense, or it was closed: go on at another node, or where
 * it is a direct one, by way of the ordinary one. */
[[gnu::format(printf, 3, 4)]] void conn_fail(
	struct conn *conn, enum locker_outcome failure, const char *format, ...);
/* Its node has no quorum. Later requests get another connection, which a balancer may lead to
 * another node. */
void conn_dial_anew(struct conn *conn);
/* The node cannot serve @r: later requests go elsewhere too, while this connection serves what it
 * has. */
void conn_pass_over(struct conn *conn, struct request *r);
/* Its node has not answered in time: later requests of the other lanes do not wait for it, too. */
void conn_leave_node(const struct conn *conn);
/* An answer is overdue: the requests go on at the next node. */
void conn_time_out(struct conn *conn);
/* @v is the greeting. False: the connection has failed. */
bool conn_greeted(struct conn *conn, const struct resp_value *v);
void conn_connect(struct conn *conn);
/* No request cuts a dial short before this time. */
int64_t conn_least_dial_ns(const struct locker_client *c);
/* The socket tells what came of connecting: false if the dial has failed. */
bool conn_connected(struct conn *conn);
/* The node can be talked to. */
void conn_greet(struct conn *conn);
/* Bytes have come. */
void conn_receive(struct conn *conn);

/* ---- borrowing a connection for what keeps locks ---- */

enum { BORROW_MS = 50 }; /* a new connection has this time to come up */

/* Is @conn up and idle, and of a lane whose commands do not block it? */
bool conn_can_lend(const struct conn *conn);
/* NULL: none can. */
struct conn *conn_find_lender(const struct locker_client *c);
/* True: @r is the UPDATE of a lock, and is now on an idle connection of LANE_KEEP or LANE_ASK. That
 * one is not at the node of @silent, which may be NULL. */
bool conn_lend_to_update(struct locker_client *c, struct request *r, const struct conn *silent);
void borrow_fire(struct locker_client *c, struct timer *t);

/* ---- closing the connections that a burst of waits or asks has left ---- */

/* A connection of one command has been opened. */
void surplus_watch(struct locker_client *c);
void surplus_fire(struct locker_client *c, struct timer *t);

/* ---- answers that overtake a slow one ---- */

enum { OVERTAKE_MS = 50 }; /* an answer holds up the later ones for this long */

/* Requests have been sent on @conn. */
void overtake_watch(struct conn *conn);
/* Is @push "reply", a distance and an answer? */
bool overtake_is_reply(const struct conn *conn, const struct resp_value *push);
/* The unanswered request that was sent @distance after the first unanswered one, or NULL. */
struct request *overtake_find(struct conn *conn, int64_t distance);

/* ---- the end of a client ---- */

/* Sets @c->given_back when the requests in the background are done, or their time is over. */
void linger_begin(struct locker_client *c);

/* ---- logging in ---- */

/* Write the greeting of @k (NULL: nobody) to @out; @name NULL: none. NULL, or what is wrong: with
 * the password, or GREETING_NO_MEMORY itself. */
const char *credentials_greet(const struct credentials *k, const char *name, struct buf *out);
extern const char GREETING_NO_MEMORY[];
/* Does this error say that another user or password is needed? */
bool credentials_refused(struct bytes error);
/* @error for a person: a node's answer to a HELLO without a login is about the protocol. */
struct bytes credentials_advice(struct bytes error);
enum locker_outcome credentials_new(const struct locker_security *s, struct credentials **ret);
void credentials_free(struct credentials *k);

/* ---- TLS ---- */

/* Does the program ask for it? */
bool encryption_wanted(const struct locker_security *s);
enum locker_outcome encryption_new(const struct locker_security *s, struct encryption **ret);
void encryption_free(struct encryption *e);
/* Before connecting: read the files that are new. NULL, or what is wrong with them. */
const char *encryption_prepare(struct encryption *e);
/* No node will do, and one was not believed. Read everything anew, now and then: the CAs of the
 * machine may have changed, or OpenSSL has lost one in want of memory. */
void encryption_doubt(struct encryption *e, int64_t now_ns);
/* On a socket that is connected. False: out of memory. */
bool encryption_begin(struct conn *conn);
void encryption_end(struct conn *conn);

/* These work with and without TLS, and return -errno: -EAGAIN, -EPROTO of TLS alone, ... */
int conn_handshake(struct conn *conn);
ssize_t conn_read(struct conn *conn, void *p, size_t n);
ssize_t conn_write(struct conn *conn, const void *p, size_t n);
/* In words. */
const char *conn_error(const struct conn *conn, int error);

/* ---- connections to the thread that serves a key ---- */

/* Are there such ones in this lane? */
static inline bool lane_is_direct(enum lane lane)
{
	return lane <= LANE_KEEP;
}

/* It extends or releases, and so does not wait behind other handshakes. */
static inline bool lane_is_urgent(enum lane lane)
{
	return lane == LANE_KEEP || lane == LANE_APART;
}

/* Which thread @r had best go to; that of @conn, an ordinary one, where it makes no difference. */
unsigned direct_thread(const struct conn *conn, const struct request *r);
/* One of the node's threads could not be reached a short while ago. */
bool direct_is_resting(const struct conn *conn);
/* @info: the answer to SHARDINFO. False: @conn is direct, and not where it should be. */
bool direct_greeted(struct conn *conn, const struct resp_value *info);
/* Valid until the next call. */
const struct addrinfo *direct_address(const struct conn *conn);
/* It has failed: no other one is opened to this node for a while. */
void direct_rest(const struct conn *conn);

/* ---- requests that stand: LOCK ... ASYNC and OBSERVE ---- */

enum { STANDING_LISTS = 512 };

struct list *standing_new(void); /* NULL: out of memory */
/* From now on what the node pushes about @name is for @r. */
void standing_add(struct conn *conn, struct request *r, uint64_t name);
/* Does another one follow the same key here, as far as the node has been told? */
bool standing_has_other(const struct conn *conn, const struct request *r);
/* Does @v say that the node has taken @r up? */
bool standing_begins(struct conn *conn, struct request *r, const struct resp_value *v);
/* The request that the node calls @name, or NULL. */
struct request *standing_find(const struct conn *conn, uint64_t name);
/* Give @news to every request that follows @key here. */
void standing_tell(struct conn *conn, struct bytes key, const struct news *news);
/* Take in the push @v of a node. False: it makes no sense. */
bool standing_push(struct conn *conn, const struct resp_value *v);

/* ---- is a node alive where somebody waits? ---- */

/* Somebody waits at @node. */
void pulse_begin(struct locker_client *c, struct node *node);
void pulse_fire(struct locker_client *c, struct timer *t);

/* ---- names ---- */

/* 0: node->found is there; -EINPROGRESS: wake_fd will be written to; -ENOENT: no address could be
 * found for the name; or another -errno. */
int node_look_up(struct locker_client *c, struct node *node);
/* The node may have moved. Until the answer is here, its old addresses are used. */
void node_look_up_again(struct locker_client *c, struct node *node);
/* The same for a dial that begins, unless the last look-up is recent. */
void node_refresh(struct locker_client *c, struct node *node);
/* If a look-up is done. A name that has no address now keeps the one that it had. */
void node_take_addresses(const struct locker_client *c, struct node *node);
/* Looks up the names that are not known yet: the name server may fail together with a node. */
void client_look_up_spares(struct locker_client *c);
/* Nothing is under way. */
bool node_is_looked_up(const struct node *node);
void node_forget(struct node *node);
/* Returns the address at which a dial begins. */
struct addrinfo *node_first_address(const struct node *node);
/* Returns the address after @a; the first follows the last. */
struct addrinfo *node_next_address(const struct node *node, const struct addrinfo *a);
/* Makes later dials begin after @failed, if they began there and the name has other nodes. */
void node_pass_address(struct node *node, const struct endpoint *failed);
/* Counts the nodes behind all names. */
size_t client_count_hosts(const struct locker_client *c);
struct endpoint endpoint_of(const struct addrinfo *a);
/* True if @conn leads to @node, and to the address @at where the name has several nodes. */
bool conn_is_at(const struct conn *conn, const struct node *node, const struct endpoint *at);

/* ---- who is told of an answer ---- */

/* Called once, under the mutex. */
struct hearer {
	void (*hear)(
		struct locker_client *c, struct hearer *self, const struct locker_reply *reply);
};

/* A thread that waits for it, on that thread's stack. */
struct waiter {
	struct hearer hearer;
	bool done;
	pthread_cond_t heard;
	enum locker_outcome outcome;
	struct locker_reply *ret;
};

void waiter_init(struct waiter *w, struct locker_reply *ret);
enum locker_outcome waiter_wait(struct locker_client *c, struct waiter *w);

/* A function of the caller; frees itself when it was called. NULL: out of memory. */
struct hearer *callee_new(locker_reply_fn fn, void *context);
void callee_free(struct hearer *hearer); /* one that will not be called */

enum locker_outcome reply_usage(
	struct locker_reply *ret, enum locker_outcome outcome, const char *why);
void reply_copy(struct locker_reply *ret, const struct locker_reply *reply);
