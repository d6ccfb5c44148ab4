/* What a shard asks of the world, and what the world tells a shard.
 *
 * The world is src/io (io_uring or epoll) in the server and memory in the simulator. It owns byte
 * streams (struct link), clocks and sleep; the shard owns what the bytes mean. One loop of a
 * thread:
 *
 *   wait -> collect completions -> handler.collect() -> read clocks once -> handler.begin(clocks)
 *        -> open/data/close for every stream with news -> handler.work() -> flush dirty links
 *        -> handler.publish() -> handler.wait_ns() -> wait
 *
 * The clocks are read after everything of this loop was collected, so each event is stepped with
 * a time read after its receipt (protocol.md 2.1).
 *
 * Owner: one thread; nothing here is shared between threads except env->wake. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/buf.h"

/* All in nanoseconds but wall. */
struct clocks {
	uint64_t slow;    /* adds up the smaller of the BOOTTIME and MONOTONIC_RAW deltas */
	uint64_t fast;    /* adds up the larger, and all time in suspend */
	uint64_t mclk;    /* BOOTTIME itself: comparable between the threads of a node */
	uint64_t wall_us; /* microseconds since 1970; ballots only */
};

enum link_kind { LINK_CLIENT, LINK_PEER };

/* One byte stream. Made by the world; valid from open() until close() has returned. */
struct link {
	enum link_kind kind;
	uint64_t serial;        /* never reused in this process; unique over all threads */
	struct buf out;         /* the shard appends, then calls env_dirty(); never shrinks it */
	size_t in_flight_bytes; /* handed to the kernel and not yet done; not part of `out` */
	bool dirty;
	bool closing;
	bool paused;   /* the shard does not want data(); see env_ops.resume */
	bool unheard;  /* set by the world: what is written from now on reaches nobody */
	char addr[64]; /* "127.0.0.1:54321", for people */
	void *user;    /* the shard's */
};

struct env;
struct tls; /* tls/tls.h; opaque to shards */

struct env_ops {
	/* Note that link->out has bytes to go; sent once, at the end of the loop. */
	void (*dirty)(struct env *env, struct link *link);
	/* Close; with @flush what is in `out` is sent first (bounded time). handler.close() comes
	 * later in this or another loop, never from inside this call. Idempotent. */
	void (*close)(struct env *env, struct link *link, bool flush);
	/* Take no more input: data() brings only what was kept while the link was paused. */
	void (*end_input)(struct env *env, struct link *link);
	/* When `out` is sent, the client reads the end of the stream. Its input still comes. What
	 * is written after that is dropped. */
	void (*end_output)(struct env *env, struct link *link);
	/* Have the client's machine asked every second whether it is there, or no longer; and how
	 * long ago it was heard last, be it an acknowledgement. */
	void (*probe)(struct env *env, struct link *link, bool on);
	uint64_t (*silent_ns)(struct env *env, const struct link *link);
	/* Feed the bytes kept while link->paused was set; clears it. data() follows in this loop.
	 */
	void (*resume)(struct env *env, struct link *link);
	/* Adopt a connected socket as a link, which speaks @tls unless that is NULL. NULL when out
	 * of memory or slots; @fd is closed and @tls freed then. */
	struct link *(*adopt)(
		struct env *env, int fd, enum link_kind kind, const char *addr, struct tls *tls);
	/* Wake thread @thread from its sleep. Callable for any thread of the node. */
	void (*wake)(struct env *env, unsigned thread);
};

struct env {
	const struct env_ops *ops;
	const char *backend; /* how the thread waits: "io_uring", "epoll"; NULL: it does not */
};

/* What the shard implements. @self is env_handler.self. */
struct env_handler {
	void *self;
	/* All completions of this loop are in hand; note how far the mailboxes reach. */
	void (*collect)(void *self);
	void (*begin)(void *self, const struct clocks *now);
	/* A client connected; not called for adopted links. 0, or -1: refuse (the world sends what
	 * is in link->out and closes; close() follows as for any link). */
	int (*open)(void *self, struct link *link);
	/* Bytes arrived: @data holds what was left over plus what is new. Returns how many were
	 * used, or -1: drop the stream (what is in link->out is still sent). Bytes not used come
	 * again, with more, unless link->paused was set. */
	ssize_t (*data)(void *self, struct link *link, const uint8_t *data, size_t len);
	/* A client sends no more: it closed its side, or (link->unheard) the connection broke. What
	 * it sent before was given to data(), or is kept because the link is paused. The shard
	 * finishes that work and then closes the link. Not called for peers, whose links are closed
	 * at once. */
	void (*ended)(void *self, struct link *link);
	/* The stream ended, whoever ended it. The last call for this link. */
	void (*close)(void *self, struct link *link);
	/* Mail, timers, housekeeping: bounded work. */
	void (*work)(void *self);
	/* Outputs were flushed: show mail to other threads and wake the sleepers. */
	void (*publish)(void *self);
	/* Nanoseconds until work() is wanted again: 0 at once, UINT64_MAX no wish. */
	uint64_t (*wait_ns)(void *self);
	/* About to sleep. True: go on; false: mail is waiting, do not sleep. */
	bool (*sleep)(void *self);
	/* Back from the sleep. */
	void (*awake)(void *self);
	/* Cheap, for spinning: has mail arrived? */
	bool (*has_mail)(void *self);
};

static inline void env_dirty(struct env *env, struct link *link)
{
	if (!link->dirty)
		env->ops->dirty(env, link);
}
