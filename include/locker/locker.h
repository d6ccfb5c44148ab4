/* liblocker: the client library of locker, a distributed lock service.
 *
 *	struct locker_client_options options = {.nodes = "10.0.0.1:7401,10.0.0.2:7401"};
 *	struct locker_client *client;
 *	struct locker_lock *lock;
 *	struct locker_lock_options wish = {
 *		.key = locker_text("report"), .ttl_ms = 10000, .extend = true};
 *
 *	if (locker_client_new(&options, &client) != LOCKER_OK ||
 *		locker_lock_new(client, &wish, &lock) != LOCKER_OK)
 *		return 1;
 *	if (locker_acquire(lock, 5000, NULL) == LOCKER_OK) {
 *		while (work_left() && locker_lock_valid(lock))
 *			work_a_little(locker_lock_token(lock));
 *		locker_release(lock, NULL);
 *	}
 *	locker_lock_free(lock);
 *	locker_client_free(client);
 *
 * WHAT A LOCK PROMISES. While locker_lock_valid() says true nobody else has reason to believe that
 * he holds the lock. It is asked before each protected action, for it cannot stop an action that is
 * under way: a process that is stopped between asking and acting acts late. Against that only the
 * token helps, which grows with every grant of a key: hand it to what you protect, and let that
 * refuse a token smaller than the largest it has seen (struct locker_guard does).
 *
 * THREADS. Every function may be called from every thread at any time, also on the same client or
 * lock, with one exception: what is being freed must not be in use elsewhere, nor be freed again,
 * which is found out as little as with free(). Of two operations on one lock at the same time the
 * later one waits for an automatic extension and is else refused with LOCKER_USAGE. A client has
 * one thread of its own, which keeps locks extended and calls back; or none, where the caller's
 * loop does that (own_loop). After fork() the child must not use a client of its parent, nor TLS at
 * all if such a client speaks it on a thread of its own. A thread must not be cancelled inside
 * these functions. A program that uses OpenSSL itself frees its TLS clients before exit(), which
 * takes OpenSSL from their threads.
 *
 * CALLBACKS come one at a time, on the client's thread, or inside locker_process() and the blocking
 * functions where the client has none. Inside one, everything may be called but the functions that
 * block (locker_call, locker_acquire, locker_extend, locker_update, locker_release,
 * locker_client_free): those answer LOCKER_USAGE. A callback that takes long delays the extension
 * of all locks of its client.
 *
 * The library writes to no stream, ends no process, raises no signal and has no global state.
 * Times are milliseconds. Keys and values are bytes, and are copied. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#if defined(__GNUC__)
#define LOCKER_API __attribute__((visibility("default")))
#else
#define LOCKER_API
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum {
	LOCKER_KEY_MAX_BYTES = 512,
	LOCKER_VALUE_MAX_BYTES = 4096,
	LOCKER_VALUE_PREFIX_MAX_BYTES = 64,
	LOCKER_NODES_MAX = 64,
};

struct locker_bytes {
	const void *data;
	size_t bytes;
};

static inline struct locker_bytes locker_text(const char *text)
{
	struct locker_bytes b;

	b.data = text;
	b.bytes = text ? strlen(text) : 0;
	return b;
}

/* ---- Outcomes ----
 * None of them stands for another. The numbers do not change; later versions may add some. */

enum locker_outcome {
	LOCKER_OK = 0,

	/* Said by a node: */
	LOCKER_HELD = 1,     /* LOCK: not yours; WAITRELEASE: still held when the time was over */
	LOCKER_NOTOWNER = 2, /* not held with this value or token, but by another, now or a moment
				ago; nothing changed */
	LOCKER_NOTFOUND = 3, /* not held; nothing changed */
	LOCKER_NOQUORUM = 4, /* too few masters. LOCK: not yours, and the key may stay blocked for
			      * up to its ttl. Else nothing happened */
	LOCKER_UNKNOWN = 5,  /* EXTEND, RELEASE, UPDATE: may or may not have taken effect. It may be
			      * repeated. After RELEASE the lock is not yours; else what was promised
			      * before still stands. LOCK with IDEMPOTENT: as LOCKER_TIMEOUT */
	LOCKER_BUSY = 6,     /* rivals held one another up; nothing changed */
	LOCKER_NOTREADY = 7, /* no node has a copy to answer from yet */
	LOCKER_LIMIT = 8,    /* a limit was exceeded; nothing changed */
	LOCKER_NONE = 9,     /* READ, HOLDER: not held. WAITFOR: not held within the time */
	LOCKER_NOTLOCKED = 10, /* WAITRELEASE: was not held at the start */
	LOCKER_REFUSED = 11,   /* refused for another reason; see the message */

	/* Found by the library: */
	LOCKER_CONNECT = 32,  /* no node could be reached; nothing was sent */
	LOCKER_PROTOCOL = 33, /* what answers there is no node of locker, or cannot prove it by its
			       * certificate; nothing was sent */
	LOCKER_TIMEOUT = 34,  /* sent, and no answer came. LOCK: not yours, and the key may stay
			       * blocked for up to its ttl. Never of EXTEND, RELEASE, UPDATE */
	LOCKER_USAGE = 35,    /* this call makes no sense; nothing was sent */
	LOCKER_LOST = 36,     /* the lock is not held any more, or never was */
	LOCKER_MEMORY = 37, /* no memory, thread, file descriptor or randomness; nothing was sent */
	LOCKER_CLOSED = 38, /* the client was freed meanwhile; may or may not have taken effect */
};

/* "HELD", and a sentence for people. Never NULL. */
LOCKER_API const char *locker_outcome_word(enum locker_outcome outcome);
LOCKER_API const char *locker_outcome_sentence(enum locker_outcome outcome);

/* ---- A client: the nodes of one cluster ----
 * Commands are sent one behind the other without waiting, and connections are shared: one for what
 * keeps locks, one for each 8,192 that wait in line for a lock, one for each 1,000 elections that
 * are followed, one for all else; one more for each WAITFOR, WAITRELEASE and locker_ask() that runs
 * beside another, until it has been idle for 5 to 10 s; and one while a locker_update() is
 * repeated. When the node does not answer, has no quorum or no copy, all that goes on at the next
 * node, and stays there.
 *
 * A client's own work can cost it its locks. Its EXTEND and RELEASE commands share the connection
 * that keeps locks, so extensions wait behind a backlog of them. A backlog of any commands as long
 * as the call timeout makes it change nodes again and again. Give such bulk work another client.
 * And leave the process some descriptors: that connection is dialled at the first extension.
 *
 * Where somebody waits for long, the node is asked now and then whether it is alive, so that one
 * that stands still is left within one and a half answer timeouts. One that has lost its links to
 * the masters is left as soon after it has noticed that, if another node has a quorum. A node of
 * which only one thread hangs is left within three answer timeouts, if the client has several
 * addresses. A wait for a shared value ends in these cases, as at a node that dies. With a single
 * address, as of a balancer, the client dials anew when its node has no quorum, at most four times
 * a second; but waiters and locker_ask() stay where they are. Behind a balancer a node that stands
 * still may keep WAITFOR, WAITRELEASE and locker_ask(); behind several, all waiters and observers.
 * So name each node if you can. Who has lost the node where he waited waits on until his time is
 * over, also while no other node can be reached or has a quorum. Nodes of a version that knows no
 * LOCK ... ASYNC get a connection for each wait in line. Where a node has a port for each of its
 * threads (--shard-ports), the first and the last of these connections get others beside them, one
 * for each thread, so that commands reach the thread that serves their key; where such a port
 * cannot be reached, or stops answering, they go the ordinary way. All of them count towards the
 * node's --max-clients. A client with a password and without TLS dials none if its node names
 * another port than was dialled. Behind a forward that keeps the number, its password goes to
 * whatever listens at the ports of the threads.
 *
 * A name with several addresses of one family stands for as many nodes: commands go on at the next
 * address as they do at the next node. A list is still better. With one name, waiters stay at a
 * node that has no quorum, only the node of the oldest waiting connection is asked whether it is
 * alive, and locker_extend() and locker_client_free() do not turn to a second node early.
 *
 * One balanced address is weaker than either: each dial may reach the bad node again, and a lock
 * can be lost that way. If TCP gets no answer there within a second, the connection that keeps
 * locks is dialled anew, twice at most, before a longer connect timeout begins.
 *
 * If the connection that keeps locks is refused, or is not up within 50 ms, extensions and releases
 * borrow one that is idle; the update of a lock borrows theirs. If their answer is late there, it
 * is closed, also for commands that have come since.
 *
 * A slow answer holds up those of locks and elections for 50 ms. Then the client lets all pass
 * (OVERTAKE), so the callbacks of different keys may come in any order. While later writes succeed,
 * the client stays at that node, for an answer timeout at most, and sends a late extension to the
 * next node too. No answer passes at a node of the first release, or behind a second command on the
 * slow key. At the next node the slow key goes last. Releases of locks that had no answer, or
 * follow a LOCK or UPDATE without one, take a connection of their own. Slow answers can still cost
 * a lease of 2 s or less beside a faulty node: give such locks a client of their own.
 */

struct locker_client;

/* Zero stands for the default everywhere. */
struct locker_client_options {
	const char *nodes; /* "HOST:PORT,[v6]:PORT,..."; tried in this order. Without a port it is
			    * 7401. A name is looked up for new connections, after failures, and
			    * when the first lock is taken, by a thread that lives as long as that
			    * takes. Meanwhile the client uses the addresses that it knows */
	const char *client_name;    /* shown to operators, printable; default "liblocker"; "": none,
				     * and they see the address */
	const char *value_prefix;   /* in front of the 128 random bits that make the value of each
				     * lock unique; default: the client's name and ":" */
	int64_t connect_timeout_ms; /* for each node, greeting included; default 1000, with TLS
				     * 3000. Less where a command or a lease needs the time for
				     * another node; of several nodes each has 1000 at most, before
				     * they get more */
	int64_t answer_timeout_ms;  /* then the next node is tried; keep it above the nodes'
				     * --op-timeout; default 3000 */
	int64_t call_timeout_ms;    /* for all tries together, beside what a command waits by
				     * itself, and once more for a grant that needs an extension at
				     * once;    default 10000 */
	bool own_loop;              /* start no thread: the caller drives, see locker_fd() */
};

/* LOCKER_OK and *@ret; or *@ret is NULL, and LOCKER_USAGE: the options make no sense;
 * LOCKER_MEMORY. Connects to nobody: the first command does. */
LOCKER_API enum locker_outcome locker_client_new(
	const struct locker_client_options *options, struct locker_client **ret);

/* Who the client is, where nodes ask (--acl-file), and TLS. Each path is a file in PEM. Files are
 * read anew for later connections when they have changed, so a new certificate needs no restart.
 * A relative path begins at the working directory of the call of locker_client_secure(). */
struct locker_security {
	const char *user;          /* NULL: "default" */
	const char *password;      /* this, or ... */
	const char *password_file; /* ... a file whose first line it is, read for each connection: a
				    * new password needs no restart. A local file: all else waits.
				    * A pipe is read once, by locker_client_secure() */

	/* Any of these turns TLS on; without them passwords cross the network in clear. */
	const char *cacert;      /* the CA, or several, whose certificates the nodes have; NULL: the
				  * CAs that this machine trusts */
	const char *cert, *key;  /* of the client, where nodes ask for one; both or neither */
	const char *server_name; /* what certificates have to name; NULL: the host that stands in
				  * the list of nodes, a name or a number */
	bool tls;                /* for those who need none of the others */
	bool insecure; /* do not ask who the node is: whoever is on the way can read and change all.
			* For tries; not with cacert */
	bool reserved_bools[sizeof(void *) - 2]; /* false */
	const void *reserved[4]; /* NULL; a later version of this library may know more */
};

/* Log in at every node, or speak TLS with it, before anything else. Once, before the first command.
 * A node that refuses the password is passed over; where all do, commands end with LOCKER_REFUSED,
 * and a lock that is kept extended is at risk. So it is with a node whose certificate is not good,
 * or that speaks no TLS: where all are like that, it is LOCKER_PROTOCOL. A file that cannot be read
 * is LOCKER_REFUSED. The message says what to do. Never does the client go on without TLS.
 * What @security names is copied. LOCKER_OK; LOCKER_USAGE: it makes no sense, or comes too late;
 * LOCKER_MEMORY. */
LOCKER_API enum locker_outcome locker_client_secure(
	struct locker_client *client, const struct locker_security *security);

/* Waits until what was freed before is given back to the nodes (for one connect timeout at most,
 * and never longer than 2 s; a silent node leaves half of that to the next one), calls back what is
 * on its way with LOCKER_CLOSED, and frees the client. LOCKER_USAGE, and nothing happens: locks,
 * elections or observers of it are not freed yet, or this is one of its callbacks. NULL is fine. */
LOCKER_API enum locker_outcome locker_client_free(struct locker_client *client);

/* The address of the node in use (or to be tried next), as it was given: at most @bytes with the
 * NUL, cut where that is too few. */
LOCKER_API void locker_client_node(struct locker_client *client, char *ret, size_t bytes);

/* ---- Commands ----
 * For all that is not about a lock of one's own: those are better served by struct locker_lock. */

enum locker_verb {
	LOCKER_LOCK,    /* key value ttl_ms [wait_ms] [idempotent] */
	LOCKER_UPDATE,  /* key value new_value [token] */
	LOCKER_EXTEND,  /* key value ttl_ms [token] */
	LOCKER_RELEASE, /* key value [token] */
	LOCKER_READ,    /* key [quorum] */
	LOCKER_HOLDER,  /* key [quorum] */
	LOCKER_CHECK,   /* key token: LOCKER_OK, or LOCKER_NOTOWNER when it is not the holder's */
	LOCKER_WAITFOR, /* key wait_ms */
	LOCKER_WAITRELEASE, /* key wait_ms */
	LOCKER_LAG,
};

struct locker_command {
	enum locker_verb verb;
	struct locker_bytes key;
	struct locker_bytes value;
	struct locker_bytes new_value;
	int64_t ttl_ms;
	int64_t wait_ms;
	uint64_t token;  /* 0: none */
	bool idempotent; /* a lock that is held with this very value counts as taken */
	bool quorum;     /* ask a majority; else the node's own copy, which may be stale */
};

struct locker_reply {
	enum locker_outcome outcome;
	unsigned attempts; /* how often it was sent. LOCKER_NOTFOUND or LOCKER_NOTOWNER of a RELEASE
			      that was sent more than once: one whose answer was lost may have done
			      it */
	char message[256]; /* of the node, or what failed at which; "" where all is said */
	uint64_t token;
	int64_t valid_ms;     /* LOCK, UPDATE, EXTEND: surely ours that long after sending */
	int64_t left_ms;      /* of it, when the answer was read, by our own clocks */
	int64_t remaining_ms; /* HOLDER: until the lease ends */
	int64_t held_ms;      /* HOLDER */
	double lag_ms;        /* LAG */
	unsigned quorum, votes, commits;
	unsigned node;      /* HOLDER: id of the node that coordinated the grant */
	char client[64];    /* HOLDER: name or address of the client */
	size_t value_bytes; /* READ, HOLDER, WAITFOR */
	char value[LOCKER_VALUE_MAX_BYTES + 1]; /* with a NUL behind it */
};

/* Send and wait for the answer. A command whose answer is lost is sent again to another node where
 * that is safe: LOCK with IDEMPOTENT, UPDATE only with a token (else LOCKER_UNKNOWN), all others as
 * they are. A node that answers NOTREADY, NOQUORUM or UNKNOWN is passed over likewise: the outcome
 * is one of these when no node could do better.
 * LOCK needs a value that nobody else uses: who takes the same one counts as the same holder. After
 * a RELEASE that was sent twice or ended LOCKER_UNKNOWN it needs a new one: that may still arrive.
 * Returns reply->outcome; @ret may be NULL. */
LOCKER_API enum locker_outcome locker_call(struct locker_client *client,
	const struct locker_command *command, struct locker_reply *ret);

/* @reply is valid during the call. */
typedef void (*locker_reply_fn)(void *context, const struct locker_reply *reply);

/* Send, and call back exactly once, later. LOCKER_OK: it will call; LOCKER_USAGE (also for a NULL
 * @fn), LOCKER_LIMIT, LOCKER_MEMORY: it will not. Commands may take different connections, and run
 * in any order, also on one key: submit one that depends on another from its callback. */
LOCKER_API enum locker_outcome locker_submit(struct locker_client *client,
	const struct locker_command *command, locker_reply_fn fn, void *context);

/* ---- Any command, and its whole reply ----
 * For programs that send what has no verb above, or that show people all of a reply. The server's
 * manual describes commands and replies. */

/* What a command does when it is sent a second time because its first answer was lost. */
enum locker_repeat {
	LOCKER_REPEAT_NEVER =
		0, /* something else: it is not sent again once it may have been done */
	LOCKER_REPEAT_SAFE = 1, /* the same as once */
	LOCKER_REPEAT_READ = 2, /* nothing: it only reads */
};

struct locker_words {
	const struct locker_bytes *at; /* the command and its arguments */
	size_t n;                      /* 1 to 64 */
	enum locker_repeat repeat;
	int64_t wait_ms; /* the command may wait for so long before it is answered */
	size_t wait_at;  /* the argument that tells the node so: the client writes what is left of
			  * wait_ms there, in milliseconds; 0: there is none */
	bool same_node;  /* send it over the connection that answered the last command, or not at
			  * all: for cursors, which belong to one node. Only on a client whose asks
			  * never overlap */
};

/* Later versions may add fields at the end. */
struct locker_answer {
	enum locker_outcome outcome; /* LOCKER_OK for every reply that is no error, a null too */
	struct locker_bytes reply;   /* one value of RESP3; empty: no reply decides the outcome */
	const char *node;            /* who replied, "10.0.0.1:7401"; "": nobody */
	const char *message;         /* as in struct locker_reply */
	int64_t age_ms; /* from sending the command to reading the reply, rounded up: a time that
			 * the reply promises is shorter by this now */
	bool unsure;    /* an earlier try was not answered, and may have taken effect: what is not
			 * found now may have been released by it */
};

/* As locker_call(). *@ret is for locker_answer_free(); NULL only with LOCKER_MEMORY. */
LOCKER_API enum locker_outcome locker_ask(
	struct locker_client *client, const struct locker_words *words, struct locker_answer **ret);
LOCKER_API void locker_answer_free(struct locker_answer *answer);

/* @answer is valid during the call. */
typedef void (*locker_answer_fn)(void *context, const struct locker_answer *answer);

/* As locker_submit(). */
LOCKER_API enum locker_outcome locker_ask_async(struct locker_client *client,
	const struct locker_words *words, locker_answer_fn fn, void *context);

/* ---- The caller's loop (own_loop) ----
 * Wait until the descriptor is readable or the time is over, then call locker_process(), and ask
 * for the time anew. What another call makes due before that time makes the descriptor readable.
 * Watch it level-triggered: a turn may leave input for the next one. */

/* One descriptor for the client's whole life; it belongs to the client. */
LOCKER_API int locker_fd(struct locker_client *client);

/* Do what is due and call back. Never waits. Callbacks and the news of observers get some 20 ms
 * each, and the rest stays due: locks are extended in between. LOCKER_USAGE: the client has a
 * thread, another thread is in here, or this is a callback. */
LOCKER_API enum locker_outcome locker_process(struct locker_client *client);

/* Milliseconds until locker_process() is due, rounded up; 0: now; -1: no time is set. */
LOCKER_API int locker_next_timeout_ms(struct locker_client *client);

/* ---- Locks ----
 * A lock is known to the nodes by its value and its token: an UPDATE of its value by whomever makes
 * it another's, and it is gone. */

struct locker_lock;

enum locker_event {
	LOCKER_AT_RISK, /* too little is left for comfort: begin to wind down */
	LOCKER_GONE,    /* stop: the lock is not ours (any more) */
};

/* @reason: what came of the last attempt to extend, or LOCKER_LOST: none had failed; the answer
 * is still missing, nobody extended the lease, or this process was stopped.
 * LOCKER_AT_RISK comes before the end, and once only unless an extension succeeds after it.
 * LOCKER_GONE comes once for each grant, unless it was released, freed, or taken anew before. A
 * lock that is gone is never taken again by itself. After the machine was suspended, or where the
 * loop or another callback takes its time, both come late; locker_lock_valid() never is. The
 * next holder of the key may then hear of its grant first, also within one client. */
typedef void (*locker_event_fn)(void *context, struct locker_lock *lock, enum locker_event event,
	enum locker_outcome reason);

struct locker_lock_options {
	struct locker_bytes key;
	struct locker_bytes
		value; /* empty: a new unique one for each grant. One that is given has
			* to be unique among all who take this key. It cannot tell two
			* grants apart: one whose answer is lost with its node stays
			* unused until it ends, and locker_acquire() finds the key held */
	struct locker_bytes value_prefix; /* of those; empty: the client's */
	int64_t ttl_ms;                   /* the lease; at least 1 */
	bool extend;     /* keep it alive, every third of the lease, until it is released */
	int64_t risk_ms; /* LOCKER_AT_RISK when less is left; 0: a third of the lease. One that is
			  * given leaves time to extend the lock at a third node before, when two
			  * do not answer */
	locker_event_fn on_event; /* may be NULL */
	void *context;
};

/* LOCKER_OK and *@ret; or *@ret is NULL, and LOCKER_USAGE, LOCKER_LIMIT, LOCKER_MEMORY. Sends
 * nothing. */
LOCKER_API enum locker_outcome locker_lock_new(struct locker_client *client,
	const struct locker_lock_options *options, struct locker_lock **ret);

/* Before the first locker_acquire(): the value of the options is no secret of this lock, others may
 * take the same key with it. So a request that may have taken the lock is not sent again:
 * locker_acquire() ends with LOCKER_TIMEOUT then. */
LOCKER_API void locker_lock_share_value(struct locker_lock *lock);

/* Before the first locker_acquire(): nobody else can take the lock for @ms (at most 24 h, and the
 * cluster's --max-lease) after a grant, however early it is released or freed. For a job that a
 * timer starts on several machines, and one is to do. The first lease is made as long. A lock that
 * is given up earlier is not released: its lease ends after @ms, or, if the value was given or
 * updated, when it would have ended. */
LOCKER_API void locker_lock_hold_at_least(struct locker_lock *lock, int64_t ms);

/* A lock that is held, or being taken, is given up: that is sent and not waited for (its lease ends
 * in any case). on_event is not called any more (one that another thread is in is waited for);
 * operations under way are called back with LOCKER_CLOSED. But one whose answer has been read is
 * called back with that, also with LOCKER_OK: its callback has to know that the lock is freed. NULL
 * is fine. */
LOCKER_API void locker_lock_free(struct locker_lock *lock);

/* Take the lock, standing in line for at most @wait_ms. LOCKER_OK: it was valid when the answer
 * was read. A caller that runs late may find it gone, and on_event may have said so already: go by
 * locker_lock_valid(), not by a flag that you set after this call.
 * LOCKER_LOST: it was granted, and over before the answer was read; or the extension has failed
 * that follows a grant with little of its lease left, after a wait or with `extend`. LOCKER_USAGE:
 * it is held, or another operation is under way. @ret may be NULL. */
LOCKER_API enum locker_outcome locker_acquire(
	struct locker_lock *lock, int64_t wait_ms, struct locker_reply *ret);
LOCKER_API enum locker_outcome locker_acquire_async(
	struct locker_lock *lock, int64_t wait_ms, locker_reply_fn fn, void *context);

/* Let the lease end @ttl_ms from now, and never earlier than before. For locks that are not
 * extended by themselves. LOCKER_LOST: not held. LOCKER_NOTOWNER, LOCKER_NOTFOUND: the lock is
 * gone. After all others it stands as before. When half of the remaining lease (50 ms at least)
 * has passed without an answer, the client asks its next node too. Either node may then extend it.
 */
LOCKER_API enum locker_outcome locker_extend(
	struct locker_lock *lock, int64_t ttl_ms, struct locker_reply *ret);
LOCKER_API enum locker_outcome locker_extend_async(
	struct locker_lock *lock, int64_t ttl_ms, locker_reply_fn fn, void *context);

/* Change the value that others see, and by which the nodes know the lock. It stays held, its token
 * and its end are the same. LOCKER_UNKNOWN: may or may not have taken effect; the lock is held
 * under the one value or the other, and whatever is done with it next finds out first. After
 * LOCKER_LOST, LOCKER_NOTOWNER and LOCKER_NOTFOUND the lock is gone, after all others its value is
 * as before. The next locker_acquire() begins with the value of the options again.
 * After an update with more than one attempt, do not go back to the value before it: the first
 * attempt may still arrive, and the lock is gone then. */
LOCKER_API enum locker_outcome locker_update(
	struct locker_lock *lock, struct locker_bytes value, struct locker_reply *ret);
LOCKER_API enum locker_outcome locker_update_async(
	struct locker_lock *lock, struct locker_bytes value, locker_reply_fn fn, void *context);

/* Give the lock up. From the call on it is not valid, whatever comes of it, and it is extended no
 * more: an extension that is under way is waited for first. A node that does not answer is left for
 * the next one after a quarter of the lease, or later if it serves other locks meanwhile. One that
 * answers BUSY is asked up to three more times. LOCKER_LOST: was not held. After LOCKER_MEMORY the
 * client may still give it back, and tells nobody. */
LOCKER_API enum locker_outcome locker_release(struct locker_lock *lock, struct locker_reply *ret);
LOCKER_API enum locker_outcome locker_release_async(
	struct locker_lock *lock, locker_reply_fn fn, void *context);

/* Is it ours now? Two readings of the clock and no message: ask before each protected action. What
 * has once been false stays so until the next locker_acquire(). Counted from before the request was
 * sent, on CLOCK_BOOTTIME and CLOCK_MONOTONIC_RAW: on whichever more time has gone by. */
LOCKER_API bool locker_lock_valid(struct locker_lock *lock);

/* How long it will be valid if nothing extends it, rounded down; 0: it is not valid. */
LOCKER_API int64_t locker_lock_remaining_ms(struct locker_lock *lock);

/* The value that the nodes know the lock by, that of the latest acquire, granted or not: at most
 * @bytes of it, without a NUL. Returns how many it has. */
LOCKER_API size_t locker_lock_value(struct locker_lock *lock, void *ret, size_t bytes);

/* The fencing token of the latest grant; 0: there was none. */
LOCKER_API uint64_t locker_lock_token(struct locker_lock *lock);

/* ---- Observers ---- */

struct locker_observer;

/* Who holds the key: at first, and after each change. @reply is valid during the call.
 * LOCKER_OK: value and token; LOCKER_NONE: nobody. All others: it cannot be found out at the
 * moment, and the message says why; the observer goes on, and calls again when the holder is
 * another one. Of changes that follow one another quickly the last is reported. Tokens only grow.
 * An update may be reported while it is under way. The value before it may then be reported again:
 * for good if the update fails, else until a node or a majority shows the update once more.
 * A node that has missed the extensions reports nobody; then the same token follows.
 */
typedef void (*locker_observer_fn)(
	void *context, struct locker_observer *observer, const struct locker_reply *reply);

/* LOCKER_OK and *@ret; or *@ret is NULL, and LOCKER_USAGE, LOCKER_LIMIT, LOCKER_MEMORY. */
LOCKER_API enum locker_outcome locker_observer_new(struct locker_client *client,
	struct locker_bytes key, locker_observer_fn fn, void *context,
	struct locker_observer **ret);

/* No callback comes afterwards; one that another thread is in is waited for. Not inside @fn. NULL
 * is fine. */
LOCKER_API void locker_observer_free(struct locker_observer *observer);

/* ---- For what is protected ---- */

/* {0} to begin with; keep @highest with the data where a restart must not forget it. */
struct locker_guard {
	uint64_t highest;
};

/* May the holder of @token act? True, and the smaller ones are refused from now on; false: a later
 * holder has been here. 0 is no token. For any number of threads. */
LOCKER_API bool locker_guard_accept(struct locker_guard *guard, uint64_t token);

/* ---- Elections ----
 * The leader is who holds the lock @key, and its value is his name with ":" and random digits. Who
 * campaigns stands in line for it; who leads is extended until he resigns or is deposed. An
 * election takes about 1 KB here, so that a process may stand in 100,000 of them. */

struct locker_election;

enum locker_election_event {
	LOCKER_ELECTED,        /* we lead; locker_election_token() is the term */
	LOCKER_LEAD_AT_RISK,   /* as LOCKER_AT_RISK */
	LOCKER_DEPOSED,        /* as LOCKER_GONE: stop leading. It campaigns again when told to */
	LOCKER_LEADER_CHANGED, /* see locker_election_leader() */
};

/* @reason is that of LOCKER_AT_RISK and LOCKER_GONE, else LOCKER_OK. Once LOCKER_ELECTED has
 * been told, LOCKER_DEPOSED overtakes the callbacks that wait. */
typedef void (*locker_election_fn)(void *context, struct locker_election *election,
	enum locker_election_event event, enum locker_outcome reason);

struct locker_election_options {
	struct locker_bytes key;
	struct locker_bytes name; /* of this candidate: 1 to 63 bytes; several may have the same */
	int64_t ttl_ms;           /* how long a leader that died is leader still, at most */
	bool observe;             /* follow who leads, also while not campaigning */
	locker_election_fn on_event;
	void *context;
};

/* LOCKER_OK and *@ret; or *@ret is NULL, and LOCKER_USAGE (also for a NULL on_event), LOCKER_LIMIT,
 * LOCKER_MEMORY. */
LOCKER_API enum locker_outcome locker_election_new(struct locker_client *client,
	const struct locker_election_options *options, struct locker_election **ret);

/* Resigns, without waiting for it. No callback comes afterwards; one that another thread is in is
 * waited for. NULL is fine. */
LOCKER_API void locker_election_free(struct locker_election *election);

/* Stand until elected or resigned, over all failures. Waits for nothing, so it may be called inside
 * the callback. LOCKER_USAGE: it does so, or leads. No event tells of a refusal that lasts, as of a
 * ttl_ms above the cluster's --max-lease: `locker lock` with that key and lease shows the reason.
 * The LOCKER_DEPOSED of the last term still comes, and before the next LOCKER_ELECTED. */
LOCKER_API enum locker_outcome locker_election_campaign(struct locker_election *election);

/* Stop leading or campaigning. From the call on locker_election_valid() is false; that is sent to
 * the nodes and not waited for, and not called back. A LOCKER_ELECTED that another thread is about
 * to deliver may still come: lead only while locker_election_valid() says so. LOCKER_LOST: does
 * neither. */
LOCKER_API enum locker_outcome locker_election_resign(struct locker_election *election);

/* Do we lead now? As locker_lock_valid(). */
LOCKER_API bool locker_election_valid(struct locker_election *election);
LOCKER_API uint64_t locker_election_token(struct locker_election *election);

/* Who leads, as the node in use tells (@observe), which may be late: LOCKER_OK and the name in
 * ret->value, the term in ret->token; LOCKER_NONE: nobody; LOCKER_UNKNOWN: not known yet, or
 * @observe was not asked for; LOCKER_REFUSED: the node is of a version that cannot be followed,
 * or refuses this user; LOCKER_MEMORY: it asks again.
 * Terms only grow, also from one node to the next. A node with a broken link may miss whole terms,
 * or say for some seconds that nobody leads. A locker_observer finds such terms, at more cost.
 * While no majority answers, the election comes to believe a node that shows no leader. */
LOCKER_API enum locker_outcome locker_election_leader(
	struct locker_election *election, struct locker_reply *ret);

#ifdef __cplusplus
}
#endif
