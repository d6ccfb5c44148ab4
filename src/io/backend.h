/* How the loop reaches the kernel: by io_uring (uring.c) or by epoll (epoll.c). io_new() chooses
 * one for the life of the loop.
 * Both bring what happened as completions in io->batch, in the shape that io_uring gives them, so
 * links, buffers, back-pressure and ends are the same code for both (links.c, stream.c, accept.c).
 * A backend counts what it has begun and not yet completed in conn->in_flight and io->in_flight. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct io;
struct conn;

struct backend {
	const char *name; /* as INFO has it */
	/* 0; or -errno and the reason in @why, as io_new(). */
	int (*init)(struct io *io, char *why, size_t why_bytes);
	/* From then on the kernel writes to no buffer. Also after an init that failed. */
	void (*fini)(struct io *io);

	/* A socket got a slot, or is about to leave it. False: no memory. */
	bool (*attach)(struct io *io, struct conn *c);
	void (*detach)(struct io *io, struct conn *c);

	/* False from these: the kernel takes no more for now, the next turn tries again. */
	bool (*receive)(struct io *io, struct conn *c); /* until it ends or is stopped */
	bool (*stop_receiving)(struct io *io, struct conn *c);
	bool (*send)(struct io *io, struct conn *c);   /* conn->sending from sent_bytes on */
	bool (*cancel)(struct io *io, struct conn *c); /* all that is in flight of a dead link */
	bool (*accept)(struct io *io, unsigned listener);
	bool (*watch_wake)(struct io *io);

	/* When the loop ends: accept nothing more; later, let go of all that is left. */
	void (*end_accepts)(struct io *io);
	void (*end_all)(struct io *io);

	/* Completions can be had without the kernel. */
	bool (*has_ready)(const struct io *io);
	/* Something has happened. Cheap enough to be asked in a spin. */
	bool (*has_news)(struct io *io);
	/* Hand over what was begun and ask the kernel for news, without waiting. 0 or -errno: the
	 * backend is dead. */
	int (*look)(struct io *io);
	/* The same, and wait for news at most @ns. 1: there is some, 0: none, or -errno. */
	int (*wait)(struct io *io, uint64_t ns);
	/* Put completions into io->batch, as many as fit. 0 or -errno. */
	int (*collect)(struct io *io);
};

extern const struct backend backend_uring;
extern const struct backend backend_epoll;
