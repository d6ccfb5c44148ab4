#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "client/raw.h"

enum {
	HEAD_START_MS = 25, /* with less, a node is not slow for answering after a hedge */
	READ_ON_MS = 100,
};

static struct bytes key_at(const struct list *link)
{
	const struct request *r = container_of(link, struct request, link);

	return bytes_of(r->command.key.data, r->command.key.bytes);
}

/* The first request has held up all others. If its key is the cause, and not the node, it would do
 * so at each node until the other leases have ended. The requests of one key keep their order. */
static void put_slow_key_last(struct list *sent)
{
	struct bytes slow = key_at(sent->next);
	const struct list *last = sent->prev;

	for (struct list *at = NULL, *next = sent->next; at != last;) {
		at = next;
		next = at->next;
		if (bytes_eq(key_at(at), slow))
			list_move_tail(sent, at);
	}
}

/* @r stays on its connection, and its own answer is dropped. */
static void finish_early(struct locker_client *c, struct request *r, struct locker_reply *reply)
{
	request_fn done = r->done;

	r->done = NULL;
	r->unwanted = true;
	reply->attempts = r->attempts;
	if (done)
		done(c, r, reply);
}

/* A write that was sent after @r has succeeded, so the key of @r is slow, and not the node. The
 * patience with the node counts from that write. */
static int64_t patience_earned_ns(const struct locker_client *c, const struct request *r)
{
	if (!r->on_wire || r->conn->lane >= LANE_PULSE ||
		r->conn->served.boot_ns <= r->sent_at.boot_ns)
		return 0;
	int64_t ns = r->answer_ns - instant_between_ns(r->conn->served, c->now);
	int64_t most_ns = c->answer_ns - instant_between_ns(r->sent_at, c->now);

	return ns < most_ns ? ns : most_ns;
}

/* False: there is another node, and @r has to move there. New connections stay with this one. */
static bool ask_next_node_too(struct locker_client *c, struct request *r)
{
	size_t preferred = c->preferred;
	bool is_asked = !r->is_hedge && request_hedge(c, r);

	c->preferred = preferred;
	return is_asked || client_count_hosts(c) == 1;
}

/* One thread of the node may hang while the others serve, so some time stays for the next node.
 * An extension goes there at once as well. An update is repeated after its end. */
static bool wait_longer(struct locker_client *c, struct request *r)
{
	int64_t at_ns = c->now_ns + patience_earned_ns(c, r);
	bool extends = r->command.verb == LOCKER_EXTEND && !r->unwanted;
	bool is_last_chance = !r->unwanted && (!r->updates_lock || r->is_repeat);
	int64_t last_ns = is_last_chance ? r->end_ns - r->answer_ns / 2 : r->end_ns;

	if (at_ns > last_ns)
		at_ns = last_ns;
	if (at_ns <= c->now_ns || (extends && !ask_next_node_too(c, r)))
		return false;
	timer_set(&c->timers, &r->timer, at_ns);
	return true;
}

/* Earlier tries or a dial may have used up the time of a request that keeps a lock. That says
 * nothing of this node, whose connection keeps other locks, too. Returns the time that the node
 * still has. */
static int64_t patience_owed_ns(const struct locker_client *c, const struct request *r)
{
	bool keeps = r->updates_lock || r->command.verb == LOCKER_EXTEND;
	bool may_be_late = !r->updates_lock || r->is_repeat || r->attempts > 1;

	if (!r->on_wire || !keeps || r->is_hedge || r->hedge)
		return 0;
	int64_t earned_ns = patience_earned_ns(c, r);
	return earned_ns > 0 || !may_be_late
		       ? earned_ns
		       : r->answer_ns - instant_between_ns(r->sent_at, c->now);
}

static bool has_unread(const struct conn *conn)
{
	int bytes = 0;

	return ioctl(conn->fd, FIONREAD, &bytes) == 0 && bytes > 0;
}

/* Pushes are read in turns, and the answer may be behind them. */
static bool read_on(struct locker_client *c, struct request *r)
{
	if (!r->on_wire || r->conn->lane != LANE_OBSERVE || !has_unread(r->conn))
		return false;
	timer_set(&c->timers, &r->timer, c->now_ns + READ_ON_MS * NS_PER_MS);
	return true;
}

static void request_timeout(struct locker_client *c, struct timer *t)
{
	struct request *r = container_of(t, struct request, timer);
	bool over = c->now_ns >= r->end_ns;
	struct conn *conn = r->conn;
	bool was_sent = r->on_wire;
	int64_t owed_ns = patience_owed_ns(c, r);
	char why[96];

	if (read_on(c, r) || wait_longer(c, r))
		return;
	(void)snprintf(why, sizeof why, "%.64s: no answer in time", c->nodes[conn->node].address);
	if (over && owed_ns > 0) {
		struct locker_reply reply;

		r->end_ns = c->now_ns + owed_ns;
		timer_set(&c->timers, &r->timer, r->end_ns);
		reply_usage(&reply, LOCKER_UNKNOWN, why);
		finish_early(c, r, &reply);
		return;
	}
	if (was_sent && (lane_is_urgent(conn->lane) || conn->lane == LANE_REPEAT))
		put_slow_key_last(&conn->sent);
	if (was_sent && conn->lane == LANE_KEEP && conn->direct && c->n_nodes > 1)
		r->half_tried = &c->nodes[conn->node];
	if (over) {
		r->unsure |= was_sent;
		request_take_off(r);
	}
	/* Answers come in order: without this one there are none behind it. */
	if (was_sent)
		conn_time_out(conn);
	if (over)
		request_fail(c, r, LOCKER_CONNECT, why);
	else if (!was_sent)
		timer_set(&c->timers, &r->timer, r->end_ns);
}

static struct locker_bytes keep(uint8_t **to, struct locker_bytes from)
{
	struct locker_bytes kept = {.data = *to, .bytes = from.bytes};

	if (from.bytes > 0)
		memcpy(*to, from.data, from.bytes);
	*to += from.bytes;
	return kept;
}

/* A request as @like, with bytes of its own, on its connection or any. NULL: out of memory. */
static struct request *submit(struct locker_client *c, const struct request *like)
{
	struct locker_command k = like->command;

	if (c->closing)
		return NULL;
	if (!verb_has_key(k.verb) || like->node)
		k.key.bytes = 0;
	if (!verb_has_value(k.verb) && k.verb != VERB_SHORTEN)
		k.value.bytes = 0;
	if (k.verb != LOCKER_UPDATE)
		k.new_value.bytes = 0;
	struct request *r = malloc(sizeof *r + k.key.bytes + k.value.bytes + k.new_value.bytes);
	if (!r)
		return NULL;
	if (timer_reserve(&c->timers) < 0) {
		free(r);
		return NULL;
	}
	*r = *like;
	r->command = k;
	r->once = (k.verb == LOCKER_UPDATE && k.token == 0) ||
		  (like->raw && like->raw->repeat == LOCKER_REPEAT_NEVER);
	r->timer.fire = request_timeout;
	uint8_t *to = r->text;
	r->command.key = keep(&to, k.key);
	r->command.value = keep(&to, k.value);
	r->command.new_value = keep(&to, k.new_value);
	list_init(&r->link);
	list_init(&r->standing);
	if (like->conn)
		conn_enqueue(like->conn, r);
	if (like->conn || conn_dispatch(c, r) == 0)
		return r;
	timer_unreserve(&c->timers);
	free(r);
	return NULL;
}

struct request *request_submit(struct locker_client *c, const struct locker_command *command,
	int64_t timeout_ns, int64_t answer_ns, request_fn done, void *context)
{
	struct request like = {
		.command = *command, .done = done, .context = context, .answer_ns = answer_ns};

	if (!verb_has_wait(command->verb))
		like.command.wait_ms = 0;
	like.wait_end_ns = later(c->now_ns, like.command.wait_ms * NS_PER_MS);
	like.end_ns = later(like.wait_end_ns, timeout_ns);
	return submit(c, &like);
}

struct request *request_update(struct locker_client *c, const struct locker_command *command,
	bool is_repeat, int64_t timeout_ns, int64_t answer_ns, request_fn done, void *context)
{
	struct request like = {.command = *command,
		.updates_lock = true,
		.is_repeat = is_repeat,
		.done = done,
		.context = context,
		.answer_ns = answer_ns,
		.end_ns = later(c->now_ns, timeout_ns)};

	return submit(c, &like);
}

struct request *request_observe(struct locker_client *c, struct locker_bytes key, news_fn news,
	request_fn done, void *context)
{
	struct request like = {.command = {.verb = VERB_OBSERVE, .key = key},
		.done = done,
		.news = news,
		.context = context,
		.answer_ns = c->answer_ns,
		.wait_end_ns = NEVER_NS,
		.end_ns = NEVER_NS};

	return submit(c, &like);
}

static struct request question_to(const struct locker_client *c, enum locker_verb verb,
	struct node *node, request_fn done, void *context)
{
	return (struct request){.command.verb = verb,
		.node = node,
		.done = done,
		.context = context,
		.answer_ns = c->answer_ns,
		.wait_end_ns = c->now_ns,
		.end_ns = later(c->now_ns, c->answer_ns)};
}

struct request *request_pulse(struct locker_client *c, enum locker_verb verb, struct node *node,
	request_fn done, void *context)
{
	struct request like = question_to(c, verb, node, done, context);

	return submit(c, &like);
}

struct request *request_probe(struct conn *conn, enum locker_verb verb, request_fn done)
{
	struct locker_client *c = conn->client;
	struct request like = question_to(c, verb, &c->nodes[conn->node], done, conn);

	like.conn = conn;
	return submit(c, &like);
}

struct request *request_raw(
	struct locker_client *c, struct raw *raw, int64_t wait_ms, request_fn done, void *context)
{
	struct request like = {.command = {.verb = VERB_RAW, .wait_ms = wait_ms},
		.raw = raw,
		.done = done,
		.context = context,
		.answer_ns = c->answer_ns,
		.wait_end_ns = later(c->now_ns, wait_ms * NS_PER_MS)};

	like.end_ns = later(like.wait_end_ns, c->call_ns);
	return submit(c, &like);
}

static void hedge_done(
	struct locker_client *c, struct request *hedge, const struct locker_reply *reply)
{
	struct request *r = hedge->context;
	struct conn *overtaken = r->on_wire ? r->conn : NULL;
	struct locker_reply copy;

	r->hedge = NULL;
	r->attempts += hedge->attempts;
	if (!outcome_is_clear(reply->outcome))
		return;
	/* The hedge of another lock may have moved it to a good node meanwhile. */
	int64_t head_start_ns = hedge->sent_at.boot_ns - r->sent_at.boot_ns;
	r->sent_at = hedge->sent_at;
	reply_copy(&copy, reply);
	if (overtaken && head_start_ns < HEAD_START_MS * NS_PER_MS) {
		finish_early(c, r, &copy);
		return;
	}
	if (overtaken)
		put_slow_key_last(&overtaken->sent);
	request_take_off(r);
	if (overtaken) {
		conn_leave_node(overtaken); /* also if it goes to one thread only */
		conn_time_out(overtaken);
	}
	request_finish(c, r, &copy);
}

/* An old copy may keep a connection open to the node that @slow leads to by now. A newer one is
 * there because no other node was to be had, and another dial would end there, too. */
static void retire_hedges_beside(const struct conn *slow)
{
	const struct list *all = &slow->client->conns;

	for (struct list *l = all->next; l != all; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (lane_is_single(conn->lane))
			break;
		conn->retired |= conn->lane == LANE_HEDGE && conn->node == slow->node &&
				 conn->number < slow->number;
	}
}

bool request_hedge(struct locker_client *c, struct request *r)
{
	struct request like = {.command = r->command,
		.done = hedge_done,
		.context = r,
		.of_lock = r->of_lock,
		.is_hedge = true,
		.answer_ns = r->answer_ns,
		.end_ns = r->end_ns};

	if (r->hedge || c->n_nodes == 1)
		return r->hedge != NULL;
	if (c->preferred == r->conn->node)
		c->preferred = (c->preferred + 1) % c->n_nodes;
	retire_hedges_beside(r->conn);
	r->hedge = submit(c, &like);
	r->unsure |= r->hedge != NULL;
	return r->hedge != NULL;
}

static void submit_in_background(struct locker_client *c, struct request like)
{
	like.of_lock = like.gives_up = true;
	like.end_ns = later(c->now_ns, c->call_ns);
	struct request *r = submit(c, &like);

	if (r)
		request_to_background(c, r);
}

static void submit_release(
	struct locker_client *c, const struct locker_command *of, uint64_t token, bool apart)
{
	struct locker_command release = {
		.verb = LOCKER_RELEASE, .key = of->key, .value = of->value, .token = token};
	struct request like = {.command = release, .apart = apart, .answer_ns = c->answer_ns};

	submit_in_background(c, like);
}

void request_release(struct locker_client *c, const struct locker_command *of, uint64_t token)
{
	submit_release(c, of, token, false);
}

void request_release_apart(struct locker_client *c, const struct locker_command *of)
{
	submit_release(c, of, of->token, true);
}

static bool has_key(const struct list *requests, struct locker_bytes key)
{
	for (const struct list *at = requests->next; at != requests; at = at->next)
		if (bytes_eq(key_at(at), bytes_of(key.data, key.bytes)))
			return true;
	return false;
}

static bool carries_hedge(const struct conn *conn, struct locker_bytes key)
{
	return conn->lane == LANE_HEDGE && conn->state == CONN_READY &&
	       (has_key(&conn->sent, key) || has_key(&conn->queued, key));
}

void request_shorten(struct locker_client *c, const struct locker_command *of, int64_t lease_end_ns,
	int64_t answer_ns)
{
	struct request like = {
		.command = {.verb = VERB_SHORTEN, .key = of->key, .value = of->value},
		.lease_end_ns = lease_end_ns,
		.answer_ns = answer_ns};

	submit_in_background(c, like);
	/* The copy of an extension may be under way, and make the lease long again. */
	like.is_hedge = true;
	like.answer_ns = c->answer_ns; /* as that copy has */
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		like.conn = container_of(l, struct conn, link);
		if (carries_hedge(like.conn, of->key))
			submit_in_background(c, like);
	}
}

void request_to_background(struct locker_client *c, struct request *r)
{
	r->background = true;
	c->background++;
}

void request_cancel(struct locker_client *c, struct request *r)
{
	r->unwanted = true;
	if (!r->on_wire)
		request_fail(c, r, LOCKER_CLOSED, "");
	else if (r->conn->lane == LANE_WAIT || r->conn->lane == LANE_RAW)
		conn_end(
			r->conn); /* it is there for this alone, and who hangs up leaves the line */
	else if (r->stands)
		conn_send_again(r->conn, r);
}
