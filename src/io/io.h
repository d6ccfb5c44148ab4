/* env on io_uring or epoll: one object per thread. The only home of <liburing.h> and of clocks. */
#pragma once

#include <stdatomic.h>

#include "env/env.h"

struct io;

/* How a thread waits for its sockets. IO_AUTO: io_uring where the kernel allows it, else epoll. */
enum io_kind { IO_AUTO, IO_URING, IO_EPOLL };

struct io_config {
	enum io_kind kind;
	unsigned thread;        /* index; names it in messages */
	unsigned entries;       /* submission queue, power of two; 0: 1024 */
	unsigned max_links;     /* clients and peers; sockets beyond are answered and closed */
	const char *full_reply; /* what a client beyond that reads, e.g. "-ERR max number of clients
				   reached\r\n" */
	int listen_fd;          /* listening socket of this thread (SO_REUSEPORT), or -1 */
	const int *more_fds;    /* likewise, or that no other thread listens on; -1: none */
	unsigned n_more_fds;
	const int *wake_fds;    /* eventfds of all threads of the node, [thread] is ours */
	size_t input_max_bytes; /* unparsed input kept per client link */
	size_t peer_input_max_bytes;
	size_t output_max_bytes; /* max of link->out for clients */
	size_t peer_output_max_bytes;
	struct io_clock_view *clock_view; /* for readers in other threads; may be NULL */
	unsigned spin_us; /* spin this long after the last work before sleeping; 0: none */
	/* For tests; 0: the usual. Powers of two. */
	unsigned cq_entries;     /* completion queue */
	unsigned client_buffers; /* receive buffers, shared by all clients */
	unsigned peer_buffers;
};

/* Create on the owning thread, after pinning. 0 or -errno; @why (at least 256 bytes) then says what
 * is missing and what to do about it (seccomp, kernel.io_uring_disabled, RLIMIT_MEMLOCK...). With
 * IO_AUTO it says so as well when the loop has epoll because io_uring could not be had; otherwise a
 * success leaves it alone. */
int io_new(const struct io_config *cfg, struct io **ret, char *why, size_t why_bytes);
struct env *io_env(struct io *io);
/* Read the clocks that the loop goes on with. */
void io_read_clocks(struct io *io, struct clocks *ret);
/* Run the loop with this handler until io_stop(). 0, or -errno when the ring died. */
int io_run(struct io *io, const struct env_handler *handler);
/* Ask the loop to end after this turn: open links are closed (handler.close is called for each;
 * what they have to send goes out, for at most an eighth of a second). From a handler of this
 * thread. */
void io_stop(struct io *io);
/* On the thread of io_new. */
void io_free(struct io *io);
/* One line on flags and features that won, for the log. */
const char *io_describe(const struct io *io);

/* Test at start whether this kernel lets us do what we need: sets up a throw-away ring, arms a
 * multishot receive on a socket pair. 0 or -errno and @why as above. */
int io_probe(char *why, size_t why_bytes);

/* Counters, written by the owner, readable from any thread (relaxed). */
struct io_stats {
	_Atomic uint64_t loops, enters, sqes, cqes, accepts, recv_bytes, send_bytes, sends;
	_Atomic uint64_t no_buffers, rearms, overflows, sleeps, spins, wakes;
	_Atomic uint64_t loop_max_ns, links, refused;
	_Atomic uint64_t accepts_failed; /* no descriptor or memory was left */
	_Atomic uint64_t wake_timeouts;  /* slept to the cap with mail waiting: a lost wake-up */
};
const struct io_stats *io_stats(const struct io *io);

/* ---- clock.c ---- */
/* The slow clock of one thread, for others to read: two anchors that are written in turn. */
struct io_clock_view {
	_Atomic uint32_t turn;
	struct {
		_Atomic uint64_t slow, boot, raw;
	} anchor[2];
	int64_t rate_ppm;
};
struct io_clock {
	uint64_t slow, fast; /* as of the anchor */
	uint64_t last_fast;
	uint64_t boot_anchor, raw_anchor;
	uint64_t asleep_ns, asleep_anchor; /* time in suspend: as read last, and at the anchor */
	int64_t rate_ppm;                  /* test-only, 0 otherwise */
	struct io_clock_view *view;        /* NULL: nobody looks */
};
void io_clock_init(struct io_clock *c);
/* Read the clocks. Test-only: the environment variables LOCKER_TEST_CLOCK_RATE_PPM (signed, bends
 * the rate of all durations) and LOCKER_TEST_WALL_OFFSET_MS are honoured when set at io_clock_init.
 */
void io_clock_read(struct io_clock *c, struct clocks *ret);
/* The processor time of the calling thread, and the monotonic clock. It takes a system call. */
struct io_thread_time {
	uint64_t cpu_ns, at_ns;
};
struct io_thread_time io_thread_time(void);
/* From now on others may read the slow clock of @c in @view, which has to stay. */
void io_clock_show(struct io_clock *c, struct io_clock_view *view);
/* What clocks.slow of that thread would be now. Any thread; takes no lock. */
uint64_t io_clock_slow_ns(struct io_clock_view *view);
uint64_t io_wall_us(void);

/* ---- listen.c ---- */
enum { IO_ADDRESS_BYTES = 64 };

/* "HOST:PORT", "[::1]:PORT" or ":PORT" (all addresses) -> a listening TCP socket; TCP_NODELAY,
 * keepalive and user timeout are inherited by accepted sockets. @reuse_port: the first of a group;
 * nobody else may have the port.
 * 0 or -errno with a sentence in @why that names the address ("127.0.0.1:7401 is in use..."). */
int io_listen(const char *address, bool reuse_port, int *ret_fd, char *why, size_t why_bytes);
/* The same for a further one of that group. */
int io_listen_beside(const char *address, int *ret_fd, char *why, size_t why_bytes);
/* The other addresses of the name in @address, "[::1]:7401" each, at the port of @bound, which is
 * one of them. Returns how many. */
unsigned io_other_addresses(
	const char *address, const char *bound, char (*ret)[IO_ADDRESS_BYTES], unsigned max);
struct addrinfo;
struct io_address {
	char host[256]; /* empty: all addresses */
	char port[8];
};

/* -EINVAL and what is wrong with it. */
int io_parse_address(const char *address, struct io_address *ret, char *why, size_t why_bytes);
/* Non-blocking connect to one of them: a socket that may still be connecting, or -errno. Begins
 * with the address number @first, counted round: whoever counts its attempts there comes to each of
 * them, also behind one that never answers. */
int io_connect_any(const struct addrinfo *all, unsigned first);
/* The same to "HOST:PORT"; waits for the name server. */
int io_connect(const char *address, unsigned first, int *ret_fd, char *why, size_t why_bytes);
/* Let the kernel ask the other machine whether it is there: @closely every second, or as usual. */
void io_keep_alive(int fd, bool closely);
/* Since when nothing came from there, be it an acknowledgement. 0: not known. */
uint64_t io_silent_ns(int fd);
/* Address the socket is bound to, "127.0.0.1:7401"; for port 0. */
void io_local_address(int fd, char *ret, size_t bytes);
void io_peer_address(int fd, char *ret, size_t bytes);
