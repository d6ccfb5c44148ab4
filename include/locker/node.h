/* liblockernode: a node of locker inside this process, with threads of its own.
 *
 *	struct locker_node_options options = {
 *		.config = "id 1\n"
 *			  "masters 1=10.0.0.1:7501,2=10.0.0.2:7501,3=10.0.0.3:7501\n"
 *			  "state-dir /var/lib/myprogram\n"
 *			  "new-cluster\n"
 *			  "listen none\n"};
 *	struct locker_command lock = {.verb = LOCKER_LOCK, .key = locker_text("report"),
 *		.value = locker_text("me, and something nobody else says"), .ttl_ms = 10000};
 *	struct locker_node *node;
 *	struct locker_reply reply;
 *	char why[1024];
 *
 *	if (locker_node_new(&options, &node, why, sizeof why) != LOCKER_OK ||
 *		locker_node_start(node, why, sizeof why) != LOCKER_OK)
 *		return complain(why);
 *	for (int i = 0; i < 600 && !locker_node_ready(node); i++)
 *		usleep(100000);
 *	if (locker_node_call(node, &lock, &reply) == LOCKER_OK)
 *		work_until(reply.left_ms, reply.token);
 *	locker_node_free(node);
 *
 * `new-cluster` says that the cluster has never run, so that nobody waits for forgotten leases. It
 * is ignored where the state file exists. Give it at the first start only: after a lost file, or at
 * a restart with `ephemeral`, it can give a lock a second holder.
 *
 * It is a node like any other: it votes, other nodes speak to it, and clients may, unless it says
 * `listen none`. The program that embeds it talks to it without a socket. Commands and answers are
 * those of locker.h, which also says what a lock promises. They ask this node only: there is no
 * other one to go to when it has no quorum, and nothing is extended by itself. For that let
 * liblocker speak to the node's client port.
 *
 * THREADS. Every function may be called from every thread at any time, also on the same node, with
 * one exception: what is being freed must not be in use elsewhere. A node has one thread for each
 * of its `threads`, one more, and another one each for a state file and for `tls-listen`. Threads
 * that come and go read its users and, every 10 s, the secret or certificates of its links. They
 * block all signals but those of a crash. Several nodes may live in one process, each with its own
 * `peer-listen`, and its own `state-dir` or `id` if it keeps a state file. After fork() the child
 * must not use a node of its parent. If the parent dies, a child that has not called exec() keeps
 * its ports and state file from the next start. A thread must not be cancelled inside these
 * functions: locker_node_stop() ends their waits. A program that uses OpenSSL itself frees its
 * nodes before exit(), which takes OpenSSL from their threads.
 *
 * CALLBACKS of commands come on the threads that serve the locks: until one returns, the node
 * answers nobody else who asks for the same part of the keys, other nodes included, and it may miss
 * a vote. So they only note what they heard, or hand it on. Inside one (and inside on_log)
 * everything may be called but what waits, which answers LOCKER_USAGE there: locker_node_call,
 * locker_node_start, locker_node_wait and locker_node_free.
 *
 * The library writes to no stream, ends no process, and changes neither signal handlers nor limits
 * of the process; it opens files and sockets, so RLIMIT_NOFILE has to leave room for `max-clients`.
 * It opens /dev/null in place of a closed standard stream. A node reserves gigabytes of address
 * space, so mlockall() needs MCL_ONFAULT.
 * It reads users, secrets and certificates again by their names: a program that changes its
 * directory gives absolute paths.
 * Two things it does not survive. A node that finds its own tables broken aborts, for it could
 * grant a lock twice. So does one that has no memory for a backlog between its threads. */
#pragma once

#include <locker/locker.h>

#ifdef __cplusplus
extern "C" {
#endif

struct locker_node;

enum locker_node_level {
	LOCKER_NODE_ERROR,
	LOCKER_NODE_WARN,
	LOCKER_NODE_INFO,
	LOCKER_NODE_DEBUG,
};

/* One message of the log, without time and line end; valid during the call. It comes on any thread
 * of the node, several at a time. */
typedef void (*locker_node_log_fn)(
	void *context, enum locker_node_level level, const char *message);

struct locker_node_options {
	/* What a file for `lockerd --config` would hold: lines of `name value`, # comments. The
	 * names are those that `lockerd --help` explains, with the same defaults but two: `threads`
	 * is 1, and `pin` is off. `log-level` is that of on_log. */
	const char *config;
	locker_node_log_fn on_log; /* NULL: nothing is logged */
	void *context;
};

/* LOCKER_OK and *@ret; or *@ret is NULL, and LOCKER_USAGE: the configuration makes no sense;
 * LOCKER_MEMORY. Starts nothing. @why, of @why_bytes, gets a whole sentence when it is not
 * LOCKER_OK; NULL is fine. */
LOCKER_API enum locker_outcome locker_node_new(const struct locker_node_options *options,
	struct locker_node **ret, char *why, size_t why_bytes);

/* Start it, once. LOCKER_OK: its ports accept, and its state file is written. LOCKER_REFUSED: it
 * cannot run, and @why says why (a port in use, a disk without room, ...); LOCKER_CLOSED: it
 * was told to stop while it waited; LOCKER_USAGE: it was started before; LOCKER_MEMORY. With `join`
 * it waits until a member of that cluster answers, however long that takes: locker_node_stop() ends
 * it. */
LOCKER_API enum locker_outcome locker_node_start(
	struct locker_node *node, char *why, size_t why_bytes);

/* Has it locks of its own to answer from? True for a master that votes, and for a replica with a
 * whole copy. A master that has just been started waits first, as `lockerd --help` tells; commands
 * that need a majority may succeed meanwhile, and fail while too few others are there. False once
 * the node has begun to stop. */
LOCKER_API bool locker_node_ready(struct locker_node *node);

/* Where clients reach it, "127.0.0.1:7401", or "none": at most @bytes with the NUL. With `listen
 * none`, where they do by TLS. "" when it was not started. */
LOCKER_API void locker_node_address(struct locker_node *node, char *ret, size_t bytes);

/* Read `acl-file`, secrets and certificates again, soon, on a thread of the node. What is wrong
 * with them is logged, and then all stays as it is. It concerns clients of the node's port only:
 * the program around the node has all rights. LOCKER_CLOSED: the node does not run; one that is
 * starting reads them once it does. */
LOCKER_API enum locker_outcome locker_node_reload(struct locker_node *node);

/* Tell it to stop, and do not wait for that: it ends what clients wait for, finishes what it was
 * asked before, and closes its ports, within 2 seconds where nothing is slow. Until then it takes
 * LOCKER_RELEASE, and answers other commands with LOCKER_CLOSED. A wait whose turn comes just then
 * is still granted. An idle node ends at once, so release before you stop.
 * Locks that are held stay held, at the other nodes. A signal handler may call this; in a
 * child of the process that started the node it does nothing.
 * Stopping twice, or before the start, is fine; it cannot be started again. */
LOCKER_API void locker_node_stop(struct locker_node *node);

/* Wait until it has stopped, by itself or because it was told. LOCKER_OK: it was told;
 * LOCKER_REFUSED: it could not go on, and @why says more (another node has its id, ...);
 * LOCKER_TIMEOUT: it was told, and a thread of it did not end within 10 seconds (a callback that
 * does not return?): a second wait lasts until it has. An on_log that does not return
 * may hold up the first one, too, and a disk that hangs does. LOCKER_USAGE: it was not started,
 * or this is a callback of it. */
LOCKER_API enum locker_outcome locker_node_wait(
	struct locker_node *node, char *why, size_t why_bytes);

/* Stop it, wait however long it takes, and free it. LOCKER_USAGE, and nothing happens: this is a
 * callback. NULL is fine. */
LOCKER_API enum locker_outcome locker_node_free(struct locker_node *node);

/* ---- Commands ----
 * As locker_call() and locker_submit(), with the differences told above; reply->attempts is 1. Of a
 * LOCK, UPDATE or EXTEND, left_ms is counted from before the call on this machine's clocks.
 * Commands under way at the same time are carried out in any order.
 * Calls queue for the thread of their key: 1 MiB, some 5,000 calls with short keys and values.
 * EXTEND and RELEASE have four times that room. A callback that hears LOCKER_LIMIT must return
 * before it tries again, for its own thread may be the one to make room. A caller that loses the
 * CPU while it queues holds up later calls, extensions too: do not call from threads of low
 * priority. */

/* Ask and wait for the answer. LOCKER_CLOSED: the node was stopped meanwhile; it may or may not
 * have taken effect; or it does not run, and nothing was done. LOCKER_LIMIT: also where more calls
 * are under way than the node takes; nothing changed. Returns reply->outcome; @ret may be NULL. */
LOCKER_API enum locker_outcome locker_node_call(
	struct locker_node *node, const struct locker_command *command, struct locker_reply *ret);

/* Ask, and call back exactly once, later, on a thread of the node. LOCKER_OK: it will call;
 * LOCKER_USAGE (also for a NULL @fn), LOCKER_LIMIT, LOCKER_CLOSED: it will not. Waits for nothing.
 */
LOCKER_API enum locker_outcome locker_node_submit(struct locker_node *node,
	const struct locker_command *command, locker_reply_fn fn, void *context);

/* ---- Looking ---- */

struct locker_node_view {
	uint64_t token;
	int64_t remaining_ms; /* until the lease ends, rounded up */
	int64_t held_ms;
	unsigned node;      /* that coordinated the grant */
	size_t value_bytes; /* of value, which has a NUL behind it */
	char value[LOCKER_VALUE_MAX_BYTES + 1];
};

/* What a READ without `quorum` would find: this node's own copy, which may be stale. It asks
 * nobody: no lock is taken, no thread is woken, no system call made. LOCKER_OK and *@ret: the key
 * is held; LOCKER_NONE: it is not; LOCKER_NOTREADY: this node has no copy (see
 * locker_node_ready()); LOCKER_BUSY: the node was in the middle of a change for some 20 us, as when
 * its thread lost the CPU: look again, or send a READ. LOCKER_USAGE: no such key can be;
 * LOCKER_CLOSED: it does not run. */
LOCKER_API enum locker_outcome locker_node_look(
	struct locker_node *node, struct locker_bytes key, struct locker_node_view *ret);

#ifdef __cplusplus
}
#endif
