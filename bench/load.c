#include "load.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/list.h"
#include "base/prng.h"
#include "direct.h"
#include "io/io.h"
#include "loop.h"
#include "meter.h"
#include "pace.h"
#include "secure.h"
#include "zipf.h"

#define MS_NS          UINT64_C(1000000)
#define LOOK_AGAIN_NS  (100 * MS_NS) /* whether it was asked to stop */
#define MEET_NS        MS_NS
#define GREET_MAX_NS   (10000 * MS_NS)
#define DRAIN_MAX_NS   (10000 * MS_NS)
#define SILENCE_MAX_NS (10000 * MS_NS)

enum {
	OUTPUT_MAX_BYTES = 64 * 1024 * 1024,
	INPUT_MAX_BYTES = 1024 * 1024,
};

/* One place in a connection's pipeline: a client of its own. */
struct place {
	uint64_t due_ns;
	uint64_t key, value;
	const struct flow *flow;
	unsigned step;
	bool in_flight;
};

struct conn {
	struct worker *worker;
	struct link *link; /* NULL: gone */
	void *talk;
	unsigned number;
	bool ready;
	unsigned lane;       /* of the thread's addresses: names its pace and its list */
	struct list resting; /* on worker->resting[lane] while a place is idle */
	struct place *places;
	/* Where answers come in the order of the requests: the places in flight, oldest first. */
	unsigned *ring;
	unsigned head, in_flight;
	unsigned *idle;
	unsigned n_idle;
};

enum phase {
	PHASE_GREET, /* until all connections are ready */
	PHASE_TAKE,  /* the leases that the workload wants */
	PHASE_MEET,  /* until the other threads are as far */
	PHASE_RUN,
	PHASE_DRAIN, /* nothing new; answers are waited for */
	PHASE_OVER,
};

struct worker {
	struct load *load;
	struct io *io;
	struct tls_context *tls; /* NULL: none */
	const struct codec *codec;
	void *codec_shared;
	struct conn *conns;
	unsigned n_conns, n_live, n_ready;
	uint64_t in_flight;
	unsigned n_lanes;
	struct list resting[ADDRESSES_MAX];
	enum phase phase;
	uint64_t now_ns, give_up_ns, answered_ns;
	uint64_t count_from_ns, end_ns;
	struct prng prng;
	struct zipf zipf;
};

static const struct flow take_all = {100, {OP_TAKE}};

/* ---- requests ---- */

static void send_step(struct conn *c, unsigned number, uint64_t due_ns)
{
	struct worker *w = c->worker;
	struct place *p = &c->places[number];
	struct env *env = io_env(w->io);
	const struct ask ask = {
		.op = p->flow->steps[p->step], .place = number, .key = p->key, .value = p->value};

	p->due_ns = due_ns;
	p->in_flight = true;
	c->ring[(c->head + c->in_flight++) % w->load->config->pipeline] = number;
	w->in_flight++;
	if (ask.op == OP_RELEASE && w->load->shared->released_ns)
		atomic_store_explicit(
			&w->load->shared->released_ns[p->key], w->now_ns, memory_order_relaxed);
	if (w->codec->ask(c->talk, &c->link->out, &ask))
		env_dirty(env, c->link);
	else
		env->ops->close(env, c->link, false);
}

static const struct flow *draw_flow(struct worker *w)
{
	const struct flow *f = w->load->config->workload->flows;

	if (f->percent == 100)
		return f;
	for (uint64_t roll = prng_below(&w->prng, 100); roll >= f->percent; f++)
		roll -= f->percent;
	return f;
}

static uint64_t draw_key(struct worker *w, const struct conn *c, enum op op)
{
	const struct load_config *cfg = w->load->config;
	/* Those below are held. */
	uint64_t key, first = workload_is(cfg->workload, HELD) && op == OP_LOCK ? cfg->keys : 0;

	do {
		key = first + (cfg->zipf > 0 ? zipf_draw(&w->zipf, &w->prng)
					     : prng_below(&w->prng, cfg->keys));
	} while (cfg->slots > 0 && !direct_serves(cfg, c->number, key));
	return key;
}

/* What a place does next. False: there is nothing left to begin. */
static bool draw(struct worker *w, struct conn *c, unsigned number)
{
	const struct load_config *cfg = w->load->config;
	struct place *p = &c->places[number];
	bool taking = w->phase == PHASE_TAKE, once = taking || workload_is(cfg->workload, ONCE);

	if (w->phase != PHASE_RUN && !taking)
		return false;
	p->step = 0;
	p->flow = taking ? &take_all : draw_flow(w);
	p->key = once ? atomic_fetch_add_explicit(
				&w->load->shared->next_key, 1, memory_order_relaxed)
		      : draw_key(w, c, p->flow->steps[0]);
	bool ours = !once && p->flow->steps[0] != OP_EXTEND;

	/* What was taken at the start is extended by anybody, so its value is known to all. */
	p->value = ours ? (uint64_t)c->number * cfg->pipeline + number : p->key;
	return !once || p->key < cfg->keys;
}

static unsigned take_idle(struct conn *c)
{
	if (c->n_idle == 1)
		list_remove(&c->resting);
	return c->idle[--c->n_idle];
}

static void give_idle(struct conn *c, unsigned number)
{
	c->idle[c->n_idle++] = number;
	if (c->n_idle == 1)
		list_add_tail(&c->worker->resting[c->lane], &c->resting);
}

static void fill(struct worker *w)
{
	for (unsigned i = 0; i < w->n_conns; i++) {
		struct conn *c = &w->conns[i];

		while (c->link && c->n_idle > 0 && draw(w, c, c->idle[c->n_idle - 1]))
			send_step(c, take_idle(c), w->now_ns);
	}
}

/* Begin what is due at one address, its connections in turns. */
static void keep_pace(struct worker *w, unsigned lane)
{
	struct pace *pace = &w->load->paces[lane];
	struct list *resting = &w->resting[lane];
	uint64_t due_ns;

	while ((due_ns = pace_due_ns(pace)) <= w->now_ns && due_ns < w->end_ns &&
		!list_empty(resting)) {
		struct conn *c = container_of(resting->next, struct conn, resting);
		unsigned number = take_idle(c);

		if (c->n_idle > 0)
			list_move_tail(resting, &c->resting);
		(void)draw(w, c, number);
		send_step(c, number, due_ns);
		pace_go_on(pace);
	}
}

/* ---- answers ---- */

void load_ready(struct conn *c)
{
	if (!c->ready)
		c->worker->n_ready++;
	c->ready = true;
}

static void count_handover(struct worker *w, uint64_t key, uint64_t due_ns)
{
	uint64_t released_ns = atomic_exchange_explicit(
		&w->load->shared->released_ns[key], 0, memory_order_relaxed);

	/* Nobody who came later was waiting. */
	if (released_ns > due_ns && released_ns < w->now_ns)
		histogram_add(&w->load->stats.handover, w->now_ns - released_ns);
}

static void count(struct worker *w, const struct place *p, const struct answer *a)
{
	struct stats *stats = &w->load->stats;
	enum op op = p->flow->steps[p->step];
	bool grants = a->verdict == VERDICT_YES && (op == OP_LOCK || op == OP_SET || op == OP_WAIT);

	histogram_add(&stats->latency[op], w->now_ns - p->due_ns);
	if (w->end_ns == UINT64_MAX)
		w->load->end_ns = w->now_ns;
	if (w->now_ns > w->end_ns)
		stats_count_late(stats, grants);
	if (a->verdict == VERDICT_ERROR)
		stats_count_error(stats, a->word, 1);
	else if (a->verdict == VERDICT_NO)
		stats->refused++;
	else if (grants)
		stats->granted++;
	else if (op == OP_RELEASE)
		stats->released++;
	if (op == OP_WAIT && a->verdict == VERDICT_YES)
		count_handover(w, p->key, p->due_ns);
}

static void fail(struct worker *w, const char *where, struct bytes why)
{
	struct load *l = w->load;

	if (l->why[0] == '\0')
		(void)snprintf(l->why, sizeof l->why, "%s: %.*s", where, (int)why.len, why.p);
	atomic_store(&l->shared->stop, true);
}

static const char *address_of(const struct conn *c)
{
	const struct load_config *cfg = c->worker->load->config;

	return cfg->addresses[c->number % cfg->n_addresses];
}

void load_answered(struct conn *c, const struct answer *a)
{
	struct worker *w = c->worker;
	struct load *l = w->load;

	if (c->in_flight == 0) { /* a server that is full says so without being asked */
		fail(w, address_of(c), a->word);
		return;
	}
	unsigned number = a->place == PLACE_OLDEST ? c->ring[c->head] : a->place;
	struct place *p = &c->places[number];

	c->head = (c->head + 1) % l->config->pipeline;
	p->in_flight = false;
	c->in_flight--;
	w->in_flight--;
	w->answered_ns = w->now_ns;
	atomic_store_explicit(&l->answers,
		atomic_load_explicit(&l->answers, memory_order_relaxed) + 1, memory_order_relaxed);
	if (p->flow == &take_all) {
		if (a->verdict != VERDICT_YES)
			fail(w, "cannot take the leases",
				a->verdict == VERDICT_NO ? bytes_str("held by others") : a->word);
	} else if (w->now_ns >= w->count_from_ns) {
		count(w, p, a);
	}
	if (a->verdict == VERDICT_YES && p->flow->steps[p->step + 1] != OP_NONE) {
		p->step++;
		send_step(c, number, w->now_ns);
	} else if ((l->config->rate == 0 || w->phase == PHASE_TAKE) && draw(w, c, number)) {
		send_step(c, number, w->now_ns);
	} else {
		give_idle(c, number);
	}
}

/* ---- phases ---- */

static void drain(struct worker *w)
{
	if (w->phase == PHASE_RUN) {
		w->load->end_ns = w->now_ns < w->end_ns ? w->now_ns : w->end_ns;
		w->load->is_cut_off = w->n_live == 0;
		if (!workload_is(w->load->config->workload, ONCE))
			w->end_ns = w->load->end_ns;
	}
	w->phase = PHASE_DRAIN;
	w->give_up_ns = w->now_ns + DRAIN_MAX_NS;
}

static void meet(struct worker *w)
{
	struct load_shared *s = w->load->shared;

	w->phase = PHASE_MEET;
	if (atomic_fetch_sub(&s->unready, 1) == 1)
		atomic_store(&s->start_ns, w->now_ns);
}

static void run(struct worker *w, uint64_t start_ns)
{
	const struct load_config *cfg = w->load->config;

	w->phase = PHASE_RUN;
	w->count_from_ns = start_ns + cfg->warmup_ns;
	w->end_ns =
		workload_is(cfg->workload, ONCE) ? UINT64_MAX : w->count_from_ns + cfg->measure_ns;
	w->load->n_paces = cfg->rate > 0 ? w->n_lanes : 0;
	for (unsigned i = 0; i < w->load->n_paces; i++)
		pace_init(&w->load->paces[i], start_ns, cfg->rate,
			w->load->index + i * cfg->threads, w->n_lanes * cfg->threads);
	if (cfg->rate == 0)
		fill(w);
}

static void give_up(struct worker *w, struct conn *c)
{
	for (unsigned i = 0; c->in_flight > 0 && i < w->load->config->pipeline; i++) {
		const struct place *p = &c->places[i];

		if (p->in_flight)
			stats_count_unanswered(
				&w->load->stats, p->flow->steps[p->step], w->now_ns - p->due_ns);
	}
	w->in_flight -= c->in_flight;
	c->in_flight = 0;
}

static void over(struct worker *w)
{
	for (unsigned i = 0; i < w->n_conns; i++)
		give_up(w, &w->conns[i]);
	w->phase = PHASE_OVER;
	io_stop(w->io);
}

static bool all_taken(const struct worker *w)
{
	return atomic_load(&w->load->shared->next_key) >= w->load->config->keys;
}

/* Work that ends with its last key, not with a time, would wait for a hung node without end. */
static void end_if_silent(struct worker *w)
{
	if (w->now_ns - w->answered_ns < SILENCE_MAX_NS)
		return;
	for (unsigned i = 0; i < w->n_conns; i++) {
		if (w->conns[i].in_flight > 0) {
			fail(w, address_of(&w->conns[i]), bytes_str("no answer for 10 s"));
			over(w);
			return;
		}
	}
}

static void on_work(void *self)
{
	struct worker *w = self;
	const struct load_config *cfg = w->load->config;
	struct load_shared *s = w->load->shared;
	uint64_t start_ns;

	if (w->phase < PHASE_DRAIN && (atomic_load(&s->stop) || w->n_live == 0))
		drain(w);
	if (w->phase == PHASE_GREET || w->phase == PHASE_MEET)
		w->answered_ns = w->now_ns;
	else if (w->phase == PHASE_TAKE || (w->phase == PHASE_RUN && w->end_ns == UINT64_MAX))
		end_if_silent(w);
	switch (w->phase) {
	case PHASE_GREET:
		if (w->n_ready < w->n_conns) {
			if (w->now_ns >= w->give_up_ns)
				fail(w, cfg->addresses[0], bytes_str("no greeting for 10 s"));
		} else if (workload_is(cfg->workload, HELD)) {
			w->phase = PHASE_TAKE;
			fill(w);
		} else {
			meet(w);
		}
		break;
	case PHASE_TAKE:
		if (all_taken(w) && w->in_flight == 0)
			meet(w);
		break;
	case PHASE_MEET:
		start_ns = atomic_load(&s->start_ns);
		if (start_ns > 0)
			run(w, start_ns);
		break;
	case PHASE_RUN:
		for (unsigned i = 0; i < w->load->n_paces; i++)
			keep_pace(w, i);
		if (w->now_ns >= w->end_ns || (workload_is(cfg->workload, ONCE) && all_taken(w)))
			drain(w);
		break;
	case PHASE_DRAIN:
		if (w->in_flight == 0 || w->now_ns >= w->give_up_ns)
			over(w);
		break;
	case PHASE_OVER:
		break;
	}
}

static uint64_t on_wait_ns(void *self)
{
	struct worker *w = self;
	uint64_t now_ns = meter_now_ns(), until_ns = now_ns + LOOK_AGAIN_NS;

	if (w->phase == PHASE_MEET || (w->phase == PHASE_DRAIN && w->in_flight == 0))
		return MEET_NS;
	if (w->phase == PHASE_RUN) {
		until_ns = w->end_ns < until_ns ? w->end_ns : until_ns;
		for (unsigned i = 0; i < w->load->n_paces; i++) {
			uint64_t due_ns = pace_due_ns(&w->load->paces[i]);

			if (!list_empty(&w->resting[i]) && due_ns < until_ns)
				until_ns = due_ns;
		}
	}
	return until_ns > now_ns ? until_ns - now_ns : 0;
}

/* ---- the loop ---- */

static void on_begin(void *self, const struct clocks *now)
{
	((struct worker *)self)->now_ns = now->mclk;
}

static ssize_t on_data(void *self, struct link *link, const uint8_t *data, size_t len)
{
	struct conn *c = link->user;
	ssize_t used = c->worker->codec->hear(c->talk, &link->out, data, len);

	(void)self;
	if (link->out.len > 0)
		env_dirty(io_env(c->worker->io), link);
	return used;
}

/* A server that sends no more is of no use. */
static void on_ended(void *self, struct link *link)
{
	struct env *env = io_env(((struct worker *)self)->io);

	env->ops->close(env, link, false);
}

static void on_close(void *self, struct link *link)
{
	struct worker *w = self;
	struct conn *c = link->user;

	c->link = NULL;
	list_remove(&c->resting);
	w->n_live--;
	if (w->phase == PHASE_OVER)
		return;
	give_up(w, c);
	c->n_idle = 0;
	if (w->phase < PHASE_RUN)
		fail(w, address_of(c), bytes_str("closed the connection"));
	w->load->stats.lost++;
}

/* ---- setting up ---- */

static bool conn_open(struct worker *w, struct conn *c)
{
	struct load *l = w->load;
	unsigned pipeline = l->config->pipeline;
	struct env *env = io_env(w->io);

	c->places = calloc(pipeline, sizeof *c->places);
	c->ring = calloc(pipeline, sizeof *c->ring);
	c->idle = calloc(pipeline, sizeof *c->idle);
	(void)snprintf(l->why, sizeof l->why, "out of memory");
	if (!c->places || !c->ring || !c->idle)
		return false;
	for (unsigned i = 0; i < pipeline; i++)
		c->idle[c->n_idle++] = pipeline - 1 - i;
	int fd = dial(address_of(c), l->why, sizeof l->why);
	if (fd < 0)
		return false;
	struct tls *tls = NULL;
	if (w->tls) {
		tls = secure_dial(w->tls, fd, address_of(c), l->why, sizeof l->why);
		if (!tls) {
			(void)close(fd);
			return false;
		}
		tls_detach(tls);
	}
	c->link = env->ops->adopt(env, fd, LINK_CLIENT, address_of(c), tls);
	if (!c->link)
		return false;
	c->link->user = c;
	list_add_tail(&w->resting[c->lane], &c->resting);
	w->n_live++;
	c->talk = w->codec->open(w->codec_shared, c, &c->link->out);
	if (!c->talk)
		return false;
	if (c->link->out.len > 0)
		env_dirty(env, c->link);
	l->why[0] = '\0';
	return true;
}

static bool setup(struct worker *w)
{
	struct load *l = w->load;
	const struct load_config *cfg = l->config;
	unsigned i = l->index;
	unsigned each = cfg->connections / cfg->threads, rest = cfg->connections % cfg->threads;
	/* In a row, so that each thread has connections to all addresses. */
	unsigned first = i * each + (i < rest ? i : rest);

	w->codec = cfg->workload->codec;
	w->count_from_ns = UINT64_MAX;
	prng_seed(&w->prng, cfg->seed + i);
	if (cfg->zipf > 0)
		zipf_init(&w->zipf, cfg->keys, cfg->zipf);
	w->n_conns = each + (i < rest);
	w->n_lanes = w->n_conns < cfg->n_addresses ? w->n_conns : cfg->n_addresses;
	for (unsigned k = 0; k < w->n_lanes; k++)
		list_init(&w->resting[k]);
	const struct io_config io = {.max_links = w->n_conns,
		.full_reply = "",
		.listen_fd = -1,
		.wake_fds = &l->wake_fd,
		.input_max_bytes = INPUT_MAX_BYTES,
		.output_max_bytes = OUTPUT_MAX_BYTES};
	if (io_new(&io, &w->io, l->why, sizeof l->why) != 0)
		return false;
	l->why[0] = '\0'; /* or it says why the loop has epoll */
	if (cfg->tls) {
		w->tls = secure_new(cfg, l->why, sizeof l->why);
		if (!w->tls)
			return false;
	}
	w->codec_shared = w->codec->new(cfg);
	w->conns = calloc(w->n_conns, sizeof *w->conns);
	if (!w->conns || !w->codec_shared) {
		(void)snprintf(l->why, sizeof l->why, "out of memory");
		return false;
	}
	for (unsigned k = 0; k < w->n_conns; k++) {
		w->conns[k].worker = w;
		w->conns[k].number = first + k;
		w->conns[k].lane = k % cfg->n_addresses;
		list_init(&w->conns[k].resting);
	}
	for (unsigned k = 0; k < w->n_conns; k++) {
		if (!conn_open(w, &w->conns[k]))
			return false;
	}
	return true;
}

void *load_run(void *arg)
{
	struct worker w = {.load = arg};
	struct load *l = arg;
	struct env_handler handler = {.self = &w,
		.begin = on_begin,
		.data = on_data,
		.ended = on_ended,
		.close = on_close,
		.work = on_work,
		.wait_ns = on_wait_ns};

	loop_alone(&handler);
	/* Or the kernel wakes us up to 50 us late for what is due. */
	(void)!prctl(PR_SET_TIMERSLACK, 1);
	if (!setup(&w)) {
		atomic_store(&l->shared->stop, true);
		w.phase = PHASE_OVER;
	}
	w.give_up_ns = meter_now_ns() + GREET_MAX_NS;
	if (w.phase == PHASE_OVER && w.io)
		io_stop(w.io);
	int err = w.io ? io_run(w.io, &handler) : 0;
	if (err != 0 && l->why[0] == '\0')
		(void)snprintf(l->why, sizeof l->why, "the loop ended: %s", strerror(-err));
	for (unsigned i = 0; w.conns && i < w.n_conns; i++) {
		struct conn *c = &w.conns[i];

		if (c->talk)
			w.codec->close(c->talk);
		free(c->places);
		free(c->ring);
		free(c->idle);
	}
	free(w.conns);
	if (w.codec_shared)
		w.codec->free(w.codec_shared);
	io_free(w.io);
	tls_context_unref(w.tls);
	return NULL;
}
