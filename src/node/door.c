#include "node/door.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/list.h"
#include "base/log.h"
#include "io/io.h"
#include "node/door_priority.h"
#include "node/errand.h"
#include "transport/sock.h"

#define NO_TLS "-ERR this port speaks TLS: rediss://, redis-cli --tls\r\n"
#define MS     UINT64_C(1000000)
#define SECOND (1000 * MS)

enum {
	EVENTS_MAX = 256,
	ACCEPTS_MAX = 8,       /* at a time */
	ACCEPT_AGAIN_MS = 100, /* no descriptor or memory was left */
	FULL_AGAIN_MS = 5,     /* no place */
	SILENT_MS = 1000,
	SILENT_AT_FIRST_MS = 200,
	RECORD_HEAD_BYTES = 5,
	RECORD_MAX_BYTES = (1 << 14) + 256,
	DROP_BYTES = 4096,
	DROP_COSTS_MS = 10, /* of the time of a client that does not close its side but sends on */
	SAY_EVERY_S = 10,
	TAG_WAKE = DOOR_PORTS_MAX, /* of events; ports are below, shakes above */
	TAG_SHAKES,
};

/* A connection that is not through. */
struct shake {
	struct list order; /* door.order or door.unused */
	int fd;
	int shard;
	uint64_t since;  /* mclk; not ready since then: it is the client's turn */
	uint64_t left;   /* ns of silence that it may still take */
	struct tls *tls; /* NULL: nothing is known yet of what it speaks */
	bool ready;      /* the socket may have something */
	bool answered;   /* it has had a part of the handshake */
	bool gone;       /* the client has closed its side */
	bool leaving;    /* it has been told why, and closes its side */
	char addr[DOOR_ADDR_BYTES];
};

struct arrival {
	struct list all; /* door.arrivals */
	struct door_arrival a;
};

struct door {
	struct door_config cfg;
	struct door_port ports[DOOR_PORTS_MAX];
	bool port_ready[DOOR_PORTS_MAX];
	pthread_t thread;
	bool runs;
	int epoll_fd, wake_fd;
	_Atomic bool stop, reload, expect;
	pthread_mutex_t lock; /* over the arrivals */
	struct list arrivals;
	_Atomic unsigned n_arrivals;

	/* The thread's. */
	struct io_clock clock;
	struct clocks now;
	struct certificates certificates; /* the errand's while that is busy */
	struct errand reading;
	struct clocks read_at; /* for it */
	bool read_asked;
	uint64_t accept_at; /* mclk; not before */
	unsigned next_port;
	uint64_t said_at;  /* mclk; the last line about a handshake that failed */
	unsigned silent;   /* without one since then */
	struct list order; /* the newest first */
	struct list unused;
	struct shake shakes[DOOR_SHAKES_MAX];
};

static void count(_Atomic uint64_t *n)
{
	(void)atomic_fetch_add_explicit(n, 1, memory_order_relaxed);
}

/* ---- who is not through ---- */

static void end(struct door *d, struct shake *s)
{
	tls_free(s->tls);
	s->tls = NULL;
	/* A child of this process may have the socket as well. */
	(void)epoll_ctl(d->epoll_fd, EPOLL_CTL_DEL, s->fd, NULL);
	(void)shutdown(s->fd, SHUT_RDWR);
	(void)close(s->fd);
	list_move_tail(&d->unused, &s->order);
}

static void give_way(struct door *d, struct shake *s)
{
	if (!s->leaving)
		count(&d->cfg.counts->dropped);
	end(d, s);
}

static struct shake *oldest(struct door *d)
{
	return list_empty(&d->order) ? NULL : container_of(d->order.prev, struct shake, order);
}

static uint64_t silent_ns(const struct door *d, const struct shake *s)
{
	return s->ready || d->now.mclk < s->since ? 0 : d->now.mclk - s->since;
}

/* All in all: who sends a byte now and then is as slow as who sends none. */
static uint64_t waited_ns(const struct door *d, const struct shake *s)
{
	return DOOR_SILENT_S * SECOND - s->left + silent_ns(d, s);
}

/* There is no place left: whoever gives way has let us wait for longer than most clients do. They
 * send their first words right behind the connection; an answer takes the way there and back. Of
 * these the one that was heard last: a machine on which many clients begin at once serves them in
 * turn, and is with the first. NULL: nobody, so whoever comes waits in the kernel's queue. */
static struct shake *find_silent(struct door *d)
{
	struct shake *found = NULL;
	for (struct list *at = d->order.next; at != &d->order; at = at->next) {
		struct shake *s = container_of(at, struct shake, order);
		uint64_t patience = (s->answered ? SILENT_MS : SILENT_AT_FIRST_MS) * MS;
		if (waited_ns(d, s) >= patience && (found == NULL || s->since > found->since))
			found = s;
	}
	return found;
}

static void begin(struct door *d, int fd, int shard)
{
	struct shake *s = container_of(d->unused.next, struct shake, order);
	s->fd = fd;
	s->shard = shard;
	s->left = DOOR_SILENT_S * SECOND;
	s->ready = true;
	s->leaving = s->answered = s->gone = false;
	io_peer_address(fd, s->addr, sizeof s->addr);
	struct epoll_event e = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
		.data.u32 = (uint32_t)(TAG_SHAKES + (s - d->shakes))};
	list_remove(&s->order);
	list_add_tail(d->order.next, &s->order); /* in front of the newest until now */
	if (epoll_ctl(d->epoll_fd, EPOLL_CTL_ADD, fd, &e) != 0)
		end(d, s);
}

static void accept_one(struct door *d, unsigned port)
{
	struct shake *silent = list_empty(&d->unused) ? find_silent(d) : NULL;
	/* The control thread takes no arrivals while it waits for a disk. */
	if ((list_empty(&d->unused) && silent == NULL) || d->n_arrivals >= DOOR_SHAKES_MAX) {
		d->accept_at = d->now.mclk + FULL_AGAIN_MS * MS;
		return;
	}
	int fd = sock_accept(d->ports[port].fd);
	if (fd >= 0 && silent != NULL)
		give_way(d, silent);
	if (fd >= 0)
		begin(d, fd, d->ports[port].shard);
	else if (fd == -EAGAIN)
		d->port_ready[port] = false;
	else
		d->accept_at = d->now.mclk + ACCEPT_AGAIN_MS * MS;
}

/* From the ports in turn: a crowd at one of them keeps nobody out at another. */
static void accept_some(struct door *d)
{
	unsigned n = 0;
	unsigned idle = 0;
	while (n < ACCEPTS_MAX && idle < d->cfg.n_ports && d->now.mclk >= d->accept_at) {
		unsigned port = d->next_port;
		d->next_port = (port + 1) % d->cfg.n_ports;
		if (d->port_ready[port]) {
			accept_one(d, port);
			n++;
			idle = 0;
		} else {
			idle++;
		}
	}
}

/* ---- a step ---- */

static void wait_for(const struct door *d, struct shake *s)
{
	s->ready = false;
	s->since = d->now.mclk;
}

/* With unread input close(2) resets the connection, which can destroy what was said last. So the
 * client reads the end of the stream first, and closes its side. */
static void see_off(struct shake *s)
{
	tls_free(s->tls);
	s->tls = NULL;
	s->leaving = true;
	s->answered = false; /* nor is it nearly through */
	sock_finish(s->fd);
}

static void drop_input(struct door *d, struct shake *s)
{
	char waste[DROP_BYTES];
	ssize_t n = sock_recv(s->fd, waste, sizeof waste);
	if (n == -EAGAIN)
		wait_for(d, s);
	else if (n <= 0 || s->left == 0)
		end(d, s);
	else
		s->left = s->left > DROP_COSTS_MS * MS ? s->left - DROP_COSTS_MS * MS : 0;
}

/* As far as it is there. */
static bool is_record(const uint8_t *p, size_t n)
{
	size_t bytes = n == RECORD_HEAD_BYTES ? (size_t)p[3] << 8 | p[4] : 1;
	return p[0] == TLS_FIRST_BYTE && (n < 2 || p[1] == 3) && bytes > 0 &&
	       bytes <= RECORD_MAX_BYTES;
}

/* Before OpenSSL allocates anything for it. */
static void look_at(struct door *d, struct shake *s)
{
	uint8_t head[RECORD_HEAD_BYTES];
	ssize_t n = recv(s->fd, head, sizeof head, MSG_PEEK | MSG_DONTWAIT);
	if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
		wait_for(d, s);
	} else if (n <= 0) {
		end(d, s);
	} else if (!is_record(head, (size_t)n)) {
		count(&d->cfg.counts->failed);
		(void)sock_send(s->fd, NO_TLS, sizeof NO_TLS - 1);
		see_off(s);
	} else if (s->gone) {
		end(d, s); /* it waited in the kernel's queue until it gave up */
	} else if (n < RECORD_HEAD_BYTES) {
		wait_for(d, s);
	} else {
		s->tls = certificates_accept(&d->certificates, s->fd);
		if (s->tls == NULL)
			give_way(d, s);
	}
}

static void through(struct door *d, struct shake *s)
{
	struct arrival *a = calloc(1, sizeof *a);
	if (a == NULL) {
		give_way(d, s);
		return;
	}
	(void)epoll_ctl(d->epoll_fd, EPOLL_CTL_DEL, s->fd, NULL);
	a->a.fd = s->fd;
	a->a.shard = s->shard;
	a->a.tls = s->tls;
	a->a.names_bytes = tls_names(s->tls, a->a.names, sizeof a->a.names);
	memcpy(a->a.addr, s->addr, sizeof a->a.addr);
	tls_detach(s->tls);
	s->tls = NULL;
	list_move_tail(&d->unused, &s->order);
	count(&d->cfg.counts->done);
	(void)pthread_mutex_lock(&d->lock);
	list_add_tail(&d->arrivals, &a->all);
	d->n_arrivals++;
	(void)pthread_mutex_unlock(&d->lock);
	d->cfg.wake(d->cfg.arg);
}

/* One line in a while: strangers can make as many as they like. */
static void failed(struct door *d, struct shake *s, int error)
{
	char more[48] = "";
	count(&d->cfg.counts->failed);
	if (d->said_at != 0 && d->now.mclk - d->said_at < SAY_EVERY_S * SECOND) {
		d->silent++;
	} else {
		if (d->silent > 0)
			(void)snprintf(more, sizeof more, "; %u more were not logged", d->silent);
		log_info("client %s: no TLS connection: %s%s", s->addr,
			error == -EPROTO ? tls_why(s->tls) : strerror(-error), more);
		d->said_at = d->now.mclk;
		d->silent = 0;
	}
	see_off(s);
}

static void step(struct door *d, struct shake *s)
{
	if (s->leaving) {
		drop_input(d, s);
		return;
	}
	if (s->tls == NULL) {
		look_at(d, s);
		return;
	}
	int r = tls_handshake(s->tls);
	s->answered = tls_has_answered(s->tls);
	if (r == -EAGAIN)
		wait_for(d, s);
	else if (r == 0)
		through(d, s);
	else
		failed(d, s, r);
}

/* Whoever has had an answer is nearly through, and the costly part is done. */
static struct shake *next_ready(struct door *d)
{
	struct shake *newest = NULL;
	for (struct list *at = d->order.next; at != &d->order; at = at->next) {
		struct shake *s = container_of(at, struct shake, order);
		if (s->ready && s->answered)
			return s;
		if (s->ready && newest == NULL)
			newest = s;
	}
	return newest;
}

/* ---- the certificates ---- */

/* The errand. */
static void read_certificates(void *arg)
{
	struct door *d = arg;
	certificates_read(&d->certificates, &d->read_at, d->read_asked);
}

static void serve_certificates(struct door *d)
{
	if (d->reading.busy && !errand_has_ended(&d->reading, d->now.mclk))
		return;
	certificates_warn(&d->certificates, &d->now);
	d->read_asked = atomic_exchange_explicit(&d->reload, false, memory_order_acquire);
	d->read_at = d->now;
	if (d->read_asked || tls_files_wait_ns(&d->certificates.files, &d->now) == 0)
		errand_begin(&d->reading, d->now.mclk);
}

/* ---- the thread ---- */

static bool can_accept(const struct door *d)
{
	bool any = false;
	for (unsigned i = 0; i < d->cfg.n_ports; i++)
		any |= d->port_ready[i];
	return any;
}

static uint64_t until(const struct door *d, uint64_t at)
{
	return at > d->now.mclk ? at - d->now.mclk : 0;
}

static int wait_ms(struct door *d)
{
	uint64_t wait =
		d->reading.busy ? SECOND : tls_files_wait_ns(&d->certificates.files, &d->now);
	if (next_ready(d) != NULL)
		return 0;
	for (const struct list *at = d->order.next; at != &d->order; at = at->next) {
		const struct shake *s = container_of(at, struct shake, order);
		if (until(d, s->since + s->left) < wait)
			wait = until(d, s->since + s->left);
	}
	if (can_accept(d) && until(d, d->accept_at) < wait)
		wait = until(d, d->accept_at);
	return (int)((wait + MS - 1) / MS);
}

/* The socket has something to say. */
static void hear(struct door *d, struct shake *s, uint32_t events)
{
	s->gone |= (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
	uint64_t silent = silent_ns(d, s);
	s->left -= silent < s->left ? silent : s->left;
	s->ready = true;
}

/* Only the client's time is counted: when many come at once, they wait for this thread. */
static void end_silence(struct door *d)
{
	struct list *next;
	for (struct list *at = d->order.next; at != &d->order; at = next) {
		struct shake *s = container_of(at, struct shake, order);
		next = at->next;
		if (!s->ready && silent_ns(d, s) >= s->left)
			give_way(d, s);
	}
}

static void note(struct door *d, const struct epoll_event *e)
{
	uint64_t wakes = 0;
	if (e->data.u32 < TAG_WAKE)
		d->port_ready[e->data.u32] = true;
	else if (e->data.u32 == TAG_WAKE)
		(void)!read(d->wake_fd, &wakes, sizeof wakes);
	else
		hear(d, &d->shakes[e->data.u32 - TAG_SHAKES], e->events);
}

static bool turn(void *arg)
{
	struct door *d = arg;
	struct epoll_event events[EVENTS_MAX];
	int n = epoll_wait(d->epoll_fd, events, EVENTS_MAX, wait_ms(d));
	io_clock_read(&d->clock, &d->now);
	/* All of them, before a place has another connection. */
	for (int i = 0; i < n; i++)
		note(d, &events[i]);
	end_silence(d);
	/* What has begun goes first: whoever comes while all come at once waits in the kernel's
	 * queue. */
	struct shake *s = next_ready(d);
	if (s != NULL)
		step(d, s);
	else
		accept_some(d);
	serve_certificates(d);
	return !atomic_load_explicit(&d->stop, memory_order_acquire);
}

static void enter(void *arg)
{
	const struct door *d = arg;
	d->cfg.enter(d->cfg.arg);
}

static void *serve(void *arg)
{
	struct door *d = arg;
	door_take_turns(&(struct door_turns){enter, turn, &d->expect, d});
	while (!list_empty(&d->order))
		end(d, oldest(d));
	return NULL;
}

/* ---- from other threads ---- */

static void rouse(void *arg)
{
	const struct door *d = arg;
	(void)eventfd_write(d->wake_fd, 1);
}

void door_reload(struct door *d)
{
	atomic_store_explicit(&d->reload, true, memory_order_release);
	rouse(d);
}

uint32_t door_hung_s(const struct door *d)
{
	return d == NULL ? 0 : atomic_load_explicit(&d->reading.hung_s, memory_order_relaxed);
}

void door_expect_holders(struct door *d)
{
	if (d == NULL)
		return;
	atomic_store(&d->expect, true);
	rouse(d);
}

bool door_next(struct door *d, struct door_arrival *ret)
{
	struct arrival *a = NULL;
	(void)pthread_mutex_lock(&d->lock);
	if (!list_empty(&d->arrivals)) {
		a = container_of(d->arrivals.next, struct arrival, all);
		list_remove(&a->all);
		d->n_arrivals--;
	}
	(void)pthread_mutex_unlock(&d->lock);
	if (a == NULL)
		return false;
	*ret = a->a;
	free(a);
	return true;
}

void door_turn_away(struct door *d)
{
	struct door_arrival a;
	while (door_next(d, &a)) {
		tls_free(a.tls);
		(void)shutdown(a.fd, SHUT_RDWR); /* as in end() */
		(void)close(a.fd);
	}
}

void door_ask_to_stop(struct door *d)
{
	atomic_store_explicit(&d->stop, true, memory_order_release);
	rouse(d);
}

void door_stop(struct door *d)
{
	if (!d->runs)
		return;
	door_ask_to_stop(d);
	(void)pthread_join(d->thread, NULL);
	d->runs = false;
	door_turn_away(d);
	errand_await(&d->reading);
}

void door_free(struct door *d)
{
	if (d == NULL)
		return;
	door_stop(d);
	certificates_free(&d->certificates);
	if (d->epoll_fd >= 0)
		(void)close(d->epoll_fd);
	if (d->wake_fd >= 0)
		(void)close(d->wake_fd);
	(void)pthread_mutex_destroy(&d->lock);
	free(d);
}

/* A client speaks first. Until it does the kernel keeps the connection, so whoever only connects
 * takes no place. */
static void defer_silent(int fd)
{
	const int seconds = 1;
	(void)setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT, &seconds, sizeof seconds);
}

static int watch(struct door *d, int fd, uint32_t tag)
{
	struct epoll_event e = {.events = EPOLLIN | EPOLLET, .data.u32 = tag};
	return epoll_ctl(d->epoll_fd, EPOLL_CTL_ADD, fd, &e) == 0 ? 0 : -errno;
}

static int start(struct door *d)
{
	d->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	d->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	int r = d->epoll_fd < 0 || d->wake_fd < 0 ? -errno : watch(d, d->wake_fd, TAG_WAKE);
	for (unsigned i = 0; r == 0 && i < d->cfg.n_ports; i++) {
		defer_silent(d->ports[i].fd);
		r = watch(d, d->ports[i].fd, i);
	}
	if (r == 0)
		r = -pthread_create(&d->thread, NULL, serve, d);
	d->runs = r == 0;
	return r;
}

int door_new(const struct door_config *cfg, struct door **ret, char *why, size_t why_bytes)
{
	char reason[TLS_WHY_BYTES] = "";
	struct door *d = calloc(1, sizeof *d);
	if (d == NULL) {
		(void)snprintf(why, why_bytes, "out of memory");
		return -ENOMEM;
	}
	d->cfg = *cfg;
	d->epoll_fd = d->wake_fd = -1;
	d->reading = (struct errand){.enter = enter,
		.run = read_certificates,
		.wake = rouse,
		.arg = d,
		.path = cfg->files.cert};
	memcpy(d->ports, cfg->ports, cfg->n_ports * sizeof d->ports[0]);
	(void)pthread_mutex_init(&d->lock, NULL);
	list_init(&d->arrivals);
	list_init(&d->order);
	list_init(&d->unused);
	for (unsigned i = 0; i < DOOR_SHAKES_MAX; i++)
		list_add_tail(&d->unused, &d->shakes[i].order);
	io_clock_init(&d->clock);
	io_clock_read(&d->clock, &d->now);
	if (!certificates_begin(&d->certificates, &cfg->files, cfg->counts, &d->now, reason)) {
		(void)snprintf(why, why_bytes, "%s", reason);
		door_free(d);
		return -EINVAL;
	}
	int r = start(d);
	if (r != 0) {
		(void)snprintf(why, why_bytes, "no thread for handshakes of TLS: %s", strerror(-r));
		door_free(d);
		return r;
	}
	*ret = d;
	return 0;
}
