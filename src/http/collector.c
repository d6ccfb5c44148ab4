#include "http/collector.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum {
	TIMEOUT_MS = 3000,   /* a shard that does not answer for so long hangs */
	TURN_MS = 90000,     /* so does the control thread, which may wait for a disk */
	PROBE_WAIT_MS = 500, /* a report is complete without its probe after that */
	PAUSE_MS = 100,      /* between the starts of two reports, or two pulses */
	LOCKS_PAUSE_MS = 10,
	RETRY_MS = 20, /* a shard was too busy to take a query */
	/* What a query may be about, beside enum topic. */
	PROBE = TOPICS,
	PULSE,
	LOCKS,
};

/* A query in flight. The shard that answers it fills the second half. */
struct query {
	struct collector *collector;
	uint64_t round; /* answers to an earlier round are dropped */
	unsigned about;

	struct query *next; /* on the stack of answered queries */
	bool answered;      /* false: the shard was too busy, the node stops, or memory is out */
	uint8_t *reply;
	size_t reply_bytes;
	double seconds; /* PROBE */
};

struct decoded {
	uint8_t *reply;
	struct resp_value *values; /* their texts are in `reply` */
};

/* Reports are numbered, and one is collected at a time. So are pulses. */
struct rounds {
	uint64_t wanted, current, finished;
	uint64_t started_ms; /* of `current`; 0: there was none */
	bool running;        /* `current` is not finished */
};

struct collector {
	struct locker_node *node;
	_Atomic(struct query *) answered; /* a stack: the shards push, the HTTP thread takes all */
	int fd;
	unsigned next_shard;
	uint64_t now_ms;

	struct rounds reports;
	bool complete; /* the last finished one has all topics */
	bool no_node;  /* of the current one, or the last */
	uint64_t retry_ms;
	bool sent[TOPICS], received[TOPICS];
	struct decoded incoming[TOPICS], last[TOPICS];

	struct rounds pulses;
	uint64_t unsent; /* a bit for each shard that has not been sent the current one */
	unsigned silent; /* shards that have not answered the current one */
	enum collected pulse;
	struct node_turns turns;
	uint64_t turned_ms; /* when all threads had turned last, or the node did not run */

	/* LAG. One at a time: without a majority it takes longer than a report may. */
	uint64_t probe_round; /* the report that it was started for; 0: none is under way */
	uint64_t probe_ms;
	struct probe incoming_probe, last_probe;
	struct probe late_probe; /* the last one that has ended, if its report had not waited */

	struct locks_query *locks; /* a queue; only the first one may have been sent */
	bool locks_sent;
	uint64_t locks_round, locks_ms;
};

/* ---- rounds ---- */

static uint64_t rounds_want(struct rounds *r)
{
	uint64_t next = (r->running ? r->current : r->finished) + 1;
	if (r->wanted < next)
		r->wanted = next;
	return next;
}

static bool rounds_due(const struct rounds *r, uint64_t now_ms)
{
	return !r->running && r->wanted > r->finished &&
	       (r->started_ms == 0 || now_ms - r->started_ms >= PAUSE_MS);
}

static void rounds_start(struct rounds *r, uint64_t now_ms)
{
	r->running = true;
	r->current = r->wanted;
	r->started_ms = now_ms;
}

static void rounds_finish(struct rounds *r)
{
	r->running = false;
	r->finished = r->current;
}

static bool rounds_pending(const struct rounds *r)
{
	return r->running || r->wanted > r->finished;
}

/* ---- on the shards ---- */

static void push(struct query *q)
{
	struct collector *c = q->collector;
	struct query *top = atomic_load_explicit(&c->answered, memory_order_relaxed);
	do
		q->next = top;
	while (!atomic_compare_exchange_weak_explicit(
		&c->answered, &top, q, memory_order_release, memory_order_relaxed));
	(void)eventfd_write(c->fd, 1);
}

static void on_reply(void *context, struct bytes reply)
{
	struct query *q = context;
	q->reply = reply.len == 0 ? NULL : malloc(reply.len);
	if (q->reply != NULL) {
		memcpy(q->reply, reply.p, reply.len);
		q->reply_bytes = reply.len;
		q->answered = true;
	}
	push(q);
}

static void on_probe(void *context, const struct locker_reply *reply)
{
	struct query *q = context;
	q->answered = reply->outcome == LOCKER_OK;
	q->seconds = reply->lag_ms / 1e3;
	push(q);
}

/* ---- sending ---- */

/* 0, or as node_ask(). @question: not for a PROBE. */
static int send(
	struct collector *c, unsigned about, uint64_t round, const struct node_question *question)
{
	static const struct locker_command lag = {.verb = LOCKER_LAG};
	struct query *q = calloc(1, sizeof *q);
	int r = -EAGAIN;
	if (q == NULL)
		return r;
	*q = (struct query){.collector = c, .round = round, .about = about};
	if (about != PROBE)
		r = node_ask(c->node, c->next_shard++, question, on_reply, q);
	else if (locker_node_submit(c->node, &lag, on_probe, q) == LOCKER_OK)
		r = 0;
	if (r != 0)
		free(q);
	return r;
}

/* Send the queries of the current report that were not sent yet, or not answered. */
static void send_topics(struct collector *c)
{
	static const struct node_question questions[TOPICS] = {
		[TOPIC_STATS] = {.about = ABOUT_STATS},
		[TOPIC_NODES] = {.about = ABOUT_NODES},
		[TOPIC_PEERS] = {.about = ABOUT_PEERS},
		[TOPIC_HOT] = {.about = ABOUT_HOT, .count = 10},
		[TOPIC_TIMES] = {.about = ABOUT_TIMES},
	};
	c->no_node = false;
	for (unsigned i = 0; i < TOPICS && !c->no_node; i++) {
		int r = c->sent[i] ? 0 : send(c, i, c->reports.current, &questions[i]);
		c->sent[i] = r == 0;
		c->no_node = r == -ESHUTDOWN;
	}
	c->retry_ms = c->now_ms + RETRY_MS;
}

static void start_report(struct collector *c)
{
	rounds_start(&c->reports, c->now_ms);
	memset(c->sent, 0, sizeof c->sent);
	memset(c->received, 0, sizeof c->received);
	c->incoming_probe = (struct probe){};
	send_topics(c);
	if (c->probe_round == 0 && send(c, PROBE, c->reports.current, NULL) == 0) {
		c->probe_round = c->reports.current;
		c->probe_ms = c->now_ms;
	}
}

static void drop(struct decoded *d)
{
	free(d->reply);
	free(d->values);
	*d = (struct decoded){};
}

static void finish_report(struct collector *c, bool complete)
{
	rounds_finish(&c->reports);
	c->complete = complete;
	for (unsigned i = 0; i < TOPICS; i++) {
		drop(&c->last[i]);
		c->last[i] = c->incoming[i];
		c->incoming[i] = (struct decoded){};
	}
	/* At a far node each probe is late. */
	c->last_probe = c->incoming_probe;
	if (!c->last_probe.done && c->probe_round != 0 && c->late_probe.granted)
		c->last_probe = c->late_probe;
	if (!c->last_probe.done && c->probe_round != 0)
		c->last_probe.seconds = (double)(c->now_ms - c->probe_ms) / 1e3;
}

static void finish_locks(struct collector *c, enum collected state)
{
	c->locks->state = state;
	c->locks = c->locks->next;
	c->locks_sent = false;
	c->locks_round++;
}

/* ---- answers ---- */

static void take_topic(struct collector *c, struct query *q)
{
	if (!c->reports.running || q->round != c->reports.current)
		return;
	struct resp_value *values = NULL;
	if (q->answered)
		values = report_decode(bytes_of(q->reply, q->reply_bytes));
	if (values == NULL) {
		c->sent[q->about] = false; /* send_topics() sends it again */
		return;
	}
	c->incoming[q->about] = (struct decoded){.reply = q->reply, .values = values};
	c->received[q->about] = true;
	q->reply = NULL;
}

static void take_probe(struct collector *c, const struct query *q)
{
	const struct probe probe = {true, q->answered, q->seconds};
	bool in_time = c->reports.running && q->round == c->reports.current;

	if (in_time)
		c->incoming_probe = probe;
	c->late_probe = in_time ? (struct probe){} : probe;
	c->probe_round = 0;
}

static void take_locks(struct collector *c, const struct query *q)
{
	if (!c->locks_sent || q->round != c->locks_round)
		return;
	c->locks_sent = false; /* work_locks() sends it again unless it is finished here */
	if (q->answered && buf_append(&c->locks->reply, q->reply, q->reply_bytes) == 0)
		finish_locks(c, COLLECT_DONE);
}

static void take_answers(struct collector *c)
{
	eventfd_t count;
	(void)eventfd_read(c->fd, &count);
	struct query *q = atomic_exchange_explicit(&c->answered, NULL, memory_order_acquire);
	for (struct query *next; q != NULL; q = next) {
		next = q->next;
		if (q->about == PROBE)
			take_probe(c, q);
		else if (q->about == PULSE)
			c->silent -= c->pulses.running && q->round == c->pulses.current;
		else if (q->about == LOCKS)
			take_locks(c, q);
		else
			take_topic(c, q);
		free(q->reply);
		free(q);
	}
}

/* ---- each turn of the HTTP thread ---- */

static void work_report(struct collector *c)
{
	uint64_t passed_ms = c->now_ms - c->reports.started_ms;
	if (c->reports.running) {
		bool complete = true;
		for (unsigned i = 0; i < TOPICS; i++)
			complete &= c->received[i];
		bool probed = c->incoming_probe.done || c->probe_round != c->reports.current ||
			      passed_ms >= PROBE_WAIT_MS;
		if ((complete && probed) || c->no_node || passed_ms >= TIMEOUT_MS)
			finish_report(c, complete);
		else if (c->now_ms >= c->retry_ms)
			send_topics(c);
	}
	if (rounds_due(&c->reports, c->now_ms))
		start_report(c);
}

static void finish_pulse(struct collector *c, enum collected result)
{
	rounds_finish(&c->pulses);
	c->pulse = result;
}

/* A shard that hangs takes no queries after a while. One that has ended does not hang. */
static void send_pulses(struct collector *c)
{
	static const struct node_question question = {.about = ABOUT_PULSE};
	for (uint64_t left = c->unsent; left != 0; left &= left - 1) {
		unsigned shard = (unsigned)__builtin_ctzll(left);
		c->next_shard = shard;
		int r = send(c, PULSE, c->pulses.current, &question);
		c->silent -= r == -ESHUTDOWN;
		if (r == 0 || r == -ESHUTDOWN)
			c->unsent &= ~(UINT64_C(1) << shard);
	}
}

static void start_pulse(struct collector *c)
{
	unsigned shards = node_shards(c->node);
	rounds_start(&c->pulses, c->now_ms);
	c->silent = shards;
	c->unsent = shards < 64 ? (UINT64_C(1) << shards) - 1 : UINT64_MAX;
	send_pulses(c);
	if (shards == 0)
		finish_pulse(c, COLLECT_NO_NODE);
}

static void work_pulse(struct collector *c)
{
	if (node_turned(c->node, &c->turns) || node_shards(c->node) == 0 || c->turned_ms == 0)
		c->turned_ms = c->now_ms;
	if (c->pulses.running)
		send_pulses(c);
	if (c->pulses.running && c->silent == 0)
		finish_pulse(
			c, c->now_ms - c->turned_ms < TURN_MS ? COLLECT_DONE : COLLECT_TIMEOUT);
	else if (c->pulses.running && c->now_ms - c->pulses.started_ms >= TIMEOUT_MS)
		finish_pulse(c, COLLECT_TIMEOUT);
	if (rounds_due(&c->pulses, c->now_ms))
		start_pulse(c);
}

static void work_locks(struct collector *c)
{
	if (c->locks == NULL)
		return;
	if (c->now_ms - c->locks->since_ms >= TIMEOUT_MS) {
		finish_locks(c, COLLECT_TIMEOUT);
	} else if (!c->locks_sent && c->now_ms - c->locks_ms >= LOCKS_PAUSE_MS) {
		int r = send(c, LOCKS, c->locks_round, &c->locks->question);
		c->locks_ms = c->now_ms;
		c->locks_sent = r == 0;
		if (r == -ESHUTDOWN)
			finish_locks(c, COLLECT_NO_NODE);
	}
}

void collector_work(struct collector *c, uint64_t now_ms)
{
	c->now_ms = now_ms;
	take_answers(c);
	work_report(c);
	work_pulse(c);
	work_locks(c);
}

int collector_wait_ms(const struct collector *c)
{
	if (c->locks != NULL)
		return LOCKS_PAUSE_MS;
	return rounds_pending(&c->reports) || rounds_pending(&c->pulses) ? RETRY_MS : -1;
}

/* ---- HTTP clients ---- */

uint64_t collector_want_report(struct collector *c)
{
	return rounds_want(&c->reports);
}

uint64_t collector_want_pulse(struct collector *c)
{
	return rounds_want(&c->pulses);
}

enum collected collector_pulse(const struct collector *c, uint64_t number)
{
	return c->pulses.finished < number ? COLLECT_PENDING : c->pulse;
}

enum collected collector_report(const struct collector *c, uint64_t number, struct report *ret)
{
	if (c->reports.finished < number)
		return COLLECT_PENDING;
	if (!c->complete)
		return c->no_node ? COLLECT_NO_NODE : COLLECT_TIMEOUT;
	for (unsigned i = 0; i < TOPICS; i++)
		ret->about[i] = c->last[i].values;
	ret->probe = c->last_probe;
	return COLLECT_DONE;
}

void collector_find_locks(struct collector *c, struct locks_query *q, uint64_t now_ms)
{
	struct locks_query **at = &c->locks;
	while (*at != NULL)
		at = &(*at)->next;
	*at = q;
	q->next = NULL;
	q->since_ms = now_ms;
	q->state = COLLECT_PENDING;
}

void collector_cancel(struct collector *c, struct locks_query *q)
{
	struct locks_query **at = &c->locks;
	while (*at != NULL && *at != q)
		at = &(*at)->next;
	if (*at == NULL)
		return;
	if (q == c->locks) {
		c->locks_sent = false;
		c->locks_round++;
	}
	*at = q->next;
}

/* ---- life ---- */

struct collector *collector_new(struct locker_node *node)
{
	struct collector *c = calloc(1, sizeof *c);
	if (c == NULL)
		return NULL;
	c->node = node;
	c->fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (c->fd >= 0)
		return c;
	free(c);
	return NULL;
}

void collector_free(struct collector *c)
{
	if (c == NULL)
		return;
	take_answers(c);
	for (unsigned i = 0; i < TOPICS; i++) {
		drop(&c->incoming[i]);
		drop(&c->last[i]);
	}
	(void)close(c->fd);
	free(c);
}

int collector_fd(const struct collector *c)
{
	return c->fd;
}
