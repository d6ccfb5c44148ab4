/* The load of redlock-bench: a Redlock client over independent Redis servers, as its published
 * description has it: SET NX PX to all of them at once, held with a majority within the time that
 * the lease leaves, then the compare-and-delete script to all of them. Source:
 * https://redis.io/docs/latest/develop/use/patterns/distributed-locks/
 *
 * Takes the place of load.c. A connection is one to each of the servers here, and each place of its
 * pipeline a logical client, which waits for all answers. */
#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/list.h"
#include "base/prng.h"
#include "load.h"
#include "meter.h"
#include "pace.h"

enum {
	EVENTS = 256,
	LOOK_AGAIN_MS = 100,
	/* Redlock: what clocks may drift apart is taken off the lease, 1 % and 2 ms. */
	DRIFT_DIVISOR = 100,
	DRIFT_MS = 2,
};

#define DRAIN_MAX_NS UINT64_C(10000000000)

static const char unlock_script[] = "if redis.call(\"get\",KEYS[1]) == ARGV[1] then "
				    "return redis.call(\"del\",KEYS[1]) else return 0 end";

struct client {
	struct link *links; /* one to each server */
	unsigned number;
	enum op op;
	unsigned waiting; /* answers due */
	unsigned yes;
	uint64_t due_ns;
	char key[KEY_MAX_BYTES], value[VALUE_MAX_BYTES];
	struct list resting;
};

struct link {
	redisContext *redis;
	unsigned *asked; /* a ring: the clients who wait for the next answers */
	unsigned head, n_asked;
	bool wants_write;
	struct list dirty;
};

struct worker {
	struct load *load;
	unsigned n_servers, n_links, n_clients;
	struct link *links;
	struct client *clients;
	struct list resting, dirty;
	char digest[48], ttl[16];
	int epoll;
	struct prng prng;
	uint64_t now_ns, count_from_ns, end_ns, busy;
	bool draining;
};

static bool failed(struct worker *w, const char *what, const char *why)
{
	struct load *l = w->load;

	if (l->why[0] == '\0')
		(void)snprintf(l->why, sizeof l->why, "%s: %s", what, why);
	atomic_store(&l->shared->stop, true);
	return false;
}

static void link_flush(struct worker *w, struct link *l)
{
	int done = 0;

	if (redisBufferWrite(l->redis, &done) == REDIS_ERR) {
		failed(w, "write", l->redis->errstr);
		return;
	}
	if (l->wants_write == !done)
		return;
	l->wants_write = !done;
	struct epoll_event e = {.events = EPOLLIN | (done ? 0 : EPOLLOUT), .data.ptr = l};
	(void)!epoll_ctl(w->epoll, EPOLL_CTL_MOD, l->redis->fd, &e);
}

static void ask_all(struct worker *w, struct client *c, enum op op, uint64_t due_ns)
{
	const struct load_config *cfg = w->load->config;
	size_t key = cfg->key_bytes, value = cfg->value_bytes;
	const char *lock[] = {"SET", c->key, c->value, "NX", "PX", w->ttl};
	const size_t lock_bytes[] = {3, key, value, 2, 2, strlen(w->ttl)};
	const char *unlock[] = {"EVALSHA", w->digest, "1", c->key, c->value};
	const size_t unlock_bytes[] = {7, strlen(w->digest), 1, key, value};

	c->op = op;
	c->waiting = w->n_servers;
	c->yes = 0;
	c->due_ns = due_ns;
	for (unsigned i = 0; i < w->n_servers; i++) {
		struct link *l = &c->links[i];

		if (op == OP_LOCK)
			(void)!redisAppendCommandArgv(l->redis, 6, lock, lock_bytes);
		else
			(void)!redisAppendCommandArgv(l->redis, 5, unlock, unlock_bytes);
		l->asked[(l->head + l->n_asked++) % cfg->pipeline] = (unsigned)(c - w->clients);
		if (list_empty(&l->dirty))
			list_add_tail(&w->dirty, &l->dirty);
	}
}

static void begin(struct worker *w, struct client *c, uint64_t due_ns)
{
	const struct load_config *cfg = w->load->config;

	w->busy++;
	put_digits((uint8_t *)c->key, cfg->key_bytes, prng_below(&w->prng, cfg->keys));
	put_digits((uint8_t *)c->value, cfg->value_bytes, c->number);
	ask_all(w, c, OP_LOCK, due_ns);
}

/* All servers have answered. */
static void step(struct worker *w, struct client *c)
{
	struct load *l = w->load;
	uint64_t took_ns = w->now_ns - c->due_ns;
	uint64_t drift_ms = l->config->ttl_ms / DRIFT_DIVISOR + DRIFT_MS;
	bool most = c->yes > w->n_servers / 2;
	bool grants = c->op == OP_LOCK && most && took_ns / 1000000 + drift_ms < l->config->ttl_ms;

	atomic_fetch_add_explicit(&l->answers, 1, memory_order_relaxed);
	if (w->now_ns >= w->count_from_ns) {
		histogram_add(&l->stats.latency[c->op], took_ns);
		if (w->draining)
			stats_count_late(&l->stats, grants);
		if (c->op == OP_RELEASE)
			l->stats.released += most;
		else if (grants)
			l->stats.granted++;
		else
			l->stats.refused++;
	}
	/* Not granted: what was taken has to be given back as well. */
	if (c->op == OP_LOCK) {
		ask_all(w, c, OP_RELEASE, w->now_ns);
		return;
	}
	w->busy--;
	if (w->draining || l->config->rate > 0)
		list_add_tail(&w->resting, &c->resting);
	else
		begin(w, c, w->now_ns);
}

static void on_reply(struct worker *w, struct link *l, const redisReply *r)
{
	struct client *c = &w->clients[l->asked[l->head]];

	l->head = (l->head + 1) % w->load->config->pipeline;
	l->n_asked--;
	if (r->type == REDIS_REPLY_ERROR)
		stats_count_error(&w->load->stats, bytes_of(r->str, r->len), 1);
	else if (c->op == OP_LOCK)
		c->yes += r->type == REDIS_REPLY_STATUS;
	else
		c->yes += r->type == REDIS_REPLY_INTEGER && r->integer == 1;
	if (--c->waiting == 0)
		step(w, c);
}

static void on_event(struct worker *w, struct link *l, uint32_t events)
{
	void *reply;

	if (events & EPOLLOUT)
		link_flush(w, l);
	if (!(events & ~(uint32_t)EPOLLOUT))
		return;
	if (redisBufferRead(l->redis) != REDIS_OK) {
		failed(w, "read", l->redis->errstr);
		return;
	}
	while (redisGetReplyFromReader(l->redis, &reply) == REDIS_OK && reply) {
		if (l->n_asked > 0)
			on_reply(w, l, reply);
		freeReplyObject(reply);
	}
}

/* ---- setting up ---- */

static bool link_open(struct worker *w, struct link *l, const char *address)
{
	char host[128];
	const char *colon = strrchr(address, ':');

	if (!colon || (size_t)(colon - address) >= sizeof host)
		return failed(w, address, "not HOST:PORT");
	(void)snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
	l->asked = calloc(w->load->config->pipeline, sizeof *l->asked);
	l->redis = redisConnect(host, atoi(colon + 1));
	if (!l->asked || !l->redis || l->redis->err)
		return failed(w, address, l->redis ? l->redis->errstr : "out of memory");
	redisReply *r = redisCommand(l->redis, "SCRIPT LOAD %s", unlock_script);
	bool loaded = r && r->type == REDIS_REPLY_STRING;
	if (loaded)
		(void)snprintf(w->digest, sizeof w->digest, "%s", r->str);
	else
		failed(w, "SCRIPT LOAD", r && r->str ? r->str : l->redis->errstr);
	freeReplyObject(r);
	/* From here on non-blocking; hiredis looks at this flag when it reads and writes. */
	l->redis->flags &= ~REDIS_BLOCK;
	(void)!fcntl(l->redis->fd, F_SETFL, fcntl(l->redis->fd, F_GETFL) | O_NONBLOCK);
	struct epoll_event e = {.events = EPOLLIN, .data.ptr = l};
	return loaded && epoll_ctl(w->epoll, EPOLL_CTL_ADD, l->redis->fd, &e) == 0;
}

static bool setup(struct worker *w)
{
	struct load *load = w->load;
	const struct load_config *cfg = load->config;
	unsigned connections =
		cfg->connections / cfg->threads + (load->index < cfg->connections % cfg->threads);

	list_init(&w->resting);
	list_init(&w->dirty);
	prng_seed(&w->prng, cfg->seed + load->index);
	(void)snprintf(w->ttl, sizeof w->ttl, "%" PRIu32, cfg->ttl_ms);
	w->n_servers = cfg->n_addresses;
	w->epoll = epoll_create1(EPOLL_CLOEXEC);
	w->links = calloc((size_t)connections * w->n_servers, sizeof *w->links);
	w->clients = calloc((size_t)connections * cfg->pipeline, sizeof *w->clients);
	if (w->epoll < 0 || !w->links || !w->clients)
		return failed(w, "start", strerror(errno));
	for (; w->n_links < connections * w->n_servers; w->n_links++) {
		struct link *l = &w->links[w->n_links];

		list_init(&l->dirty);
		if (!link_open(w, l, cfg->addresses[w->n_links % w->n_servers])) {
			w->n_links++;
			return false;
		}
	}
	for (; w->n_clients < connections * cfg->pipeline; w->n_clients++) {
		struct client *c = &w->clients[w->n_clients];

		c->links = w->links + (size_t)(w->n_clients / cfg->pipeline) * w->n_servers;
		c->number = w->n_clients * cfg->threads + load->index;
		list_add_tail(&w->resting, &c->resting);
	}
	return true;
}

static void finish(struct worker *w)
{
	for (unsigned i = 0; i < w->n_links; i++) {
		if (w->links[i].redis)
			redisFree(w->links[i].redis);
		free(w->links[i].asked);
	}
	free(w->links);
	free(w->clients);
	if (w->epoll >= 0)
		(void)close(w->epoll);
}

/* ---- the loop ---- */

/* Until all threads are connected; false: it was called off. */
static bool meet(struct worker *w)
{
	const struct load_config *cfg = w->load->config;
	struct load_shared *s = w->load->shared;

	if (atomic_fetch_sub(&s->unready, 1) == 1)
		atomic_store(&s->start_ns, meter_now_ns());
	while (atomic_load(&s->start_ns) == 0 && !atomic_load(&s->stop))
		(void)usleep(1000);
	uint64_t start_ns = atomic_load(&s->start_ns);
	w->count_from_ns = start_ns + cfg->warmup_ns;
	w->end_ns = w->count_from_ns + cfg->measure_ns;
	w->load->n_paces = cfg->rate > 0; /* each client asks all servers */
	if (cfg->rate > 0)
		pace_init(w->load->paces, start_ns, cfg->rate, w->load->index, cfg->threads);
	return start_ns > 0;
}

/* Begin what is due: everybody who rests, or those whose time has come. */
static void go_on(struct worker *w)
{
	bool paced = w->load->config->rate > 0;

	while (!w->draining && !list_empty(&w->resting)) {
		struct client *c = container_of(w->resting.next, struct client, resting);
		uint64_t due_ns = paced ? pace_due_ns(w->load->paces) : w->now_ns;

		if (due_ns > w->now_ns || due_ns >= w->end_ns)
			return;
		list_remove(&c->resting);
		begin(w, c, due_ns);
		if (paced)
			pace_go_on(w->load->paces);
	}
}

static struct timespec wait_time(const struct worker *w)
{
	uint64_t now_ns = meter_now_ns(), wait_ns = LOOK_AGAIN_MS * UINT64_C(1000000);

	if (w->load->config->rate > 0 && !w->draining && !list_empty(&w->resting)) {
		uint64_t due_ns = pace_due_ns(w->load->paces);
		uint64_t left_ns = due_ns > now_ns ? due_ns - now_ns : 0;
		wait_ns = left_ns < wait_ns ? left_ns : wait_ns;
	}
	return (struct timespec){.tv_nsec = (long)wait_ns};
}

static void loop(struct worker *w)
{
	struct load *l = w->load;
	struct epoll_event events[EVENTS];
	uint64_t give_up_ns = UINT64_MAX;

	w->now_ns = meter_now_ns();
	while ((!w->draining || w->busy > 0) && w->now_ns < give_up_ns && l->why[0] == '\0') {
		go_on(w);
		for (struct list *at; (at = w->dirty.next) != &w->dirty;) {
			list_remove(at);
			link_flush(w, container_of(at, struct link, dirty));
		}
		struct timespec wait = wait_time(w);
		int n = epoll_pwait2(w->epoll, events, EVENTS, &wait, NULL);

		w->now_ns = meter_now_ns();
		if (!w->draining && (w->now_ns >= w->end_ns || atomic_load(&l->shared->stop))) {
			w->draining = true;
			give_up_ns = w->now_ns + DRAIN_MAX_NS;
			l->end_ns = w->now_ns < w->end_ns ? w->now_ns : w->end_ns;
		}
		for (int i = 0; i < n; i++)
			on_event(w, events[i].data.ptr, events[i].events);
	}
	for (unsigned i = 0; i < w->n_clients; i++) {
		const struct client *c = &w->clients[i];

		if (c->waiting > 0)
			stats_count_unanswered(&l->stats, c->op, w->now_ns - c->due_ns);
	}
}

void *load_run(void *arg)
{
	struct worker w = {.load = arg, .epoll = -1};

	(void)!prctl(PR_SET_TIMERSLACK, 1);
	if (setup(&w) && meet(&w))
		loop(&w);
	finish(&w);
	return NULL;
}

const struct workload workloads[] = {
	{"redlock", "lock a majority of independent Redis servers, then unlock all of them", NULL,
		MANY_KEYS, 0, {{100, {OP_LOCK, OP_RELEASE}}}},
	{0},
};
