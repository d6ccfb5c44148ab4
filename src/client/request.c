#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "client/raw.h"

enum { WORDS_MAX = 8 };

static bool waits(const struct request *r)
{
	return r->command.wait_ms > 0;
}

enum lane request_lane(const struct locker_client *c, const struct request *r)
{
	switch ((int)r->command.verb) {
	case VERB_PING:
	case VERB_PING_ALL:
	case VERB_REACH:
		return LANE_PULSE;
	case VERB_OBSERVE:
		return LANE_OBSERVE;
	case VERB_RAW:
		return LANE_RAW;
	case LOCKER_EXTEND:
	case LOCKER_RELEASE:
	case VERB_SHORTEN:
		if (r->is_hedge)
			return LANE_HEDGE;
		return r->apart ? LANE_APART : LANE_KEEP;
	case LOCKER_UPDATE: /* a slow command before it would hold it up at each node */
		return r->is_repeat ? LANE_REPEAT : LANE_ASK;
	case LOCKER_LOCK:
		if (waits(r) && !c->no_async)
			return LANE_LINE;
		break;
	}
	return waits(r) ? LANE_WAIT : LANE_ASK;
}

/* ---- the words of a command ---- */

struct words {
	struct bytes at[WORDS_MAX];
	size_t n;
	char numbers[3][24];
	size_t n_numbers;
};

static void add_text(struct words *w, const char *text)
{
	w->at[w->n++] = bytes_str(text);
}

static void add_bytes(struct words *w, struct locker_bytes b)
{
	w->at[w->n++] = bytes_of(b.data, b.bytes);
}

static void add_number(struct words *w, int64_t v)
{
	char *text = w->numbers[w->n_numbers++];

	(void)snprintf(text, sizeof w->numbers[0], "%" PRId64, v);
	add_text(w, text);
}

static void add_options(struct words *w, const struct request *r, int64_t wait_ms)
{
	const struct locker_command *k = &r->command;

	if (k->verb == LOCKER_CHECK) {
		add_number(w, (int64_t)k->token);
	} else if (verb_has_token(k->verb) && k->token > 0) {
		add_text(w, "TOKEN");
		add_number(w, (int64_t)k->token);
	}
	if (k->verb == LOCKER_WAITFOR || k->verb == LOCKER_WAITRELEASE)
		add_number(w, wait_ms);
	if (k->verb != LOCKER_LOCK) {
		if (k->quorum && (k->verb == LOCKER_READ || k->verb == LOCKER_HOLDER))
			add_text(w, "QUORUM");
		return;
	}
	bool async = r->conn->lane == LANE_LINE;
	if (wait_ms > 0 || async) {
		add_text(w, "WAIT");
		add_number(w, wait_ms);
	}
	if (async)
		add_text(w, "ASYNC");
	if (k->idempotent || (r->unsure && !r->anew))
		add_text(w, "IDEMPOTENT");
}

static int64_t wait_left(const struct request *r, const struct locker_client *c)
{
	return r->wait_end_ns > c->now_ns ? r->wait_end_ns - c->now_ns : 0;
}

static int64_t ms_left(const struct request *r, const struct locker_client *c)
{
	return (wait_left(r, c) + NS_PER_MS - 1) / NS_PER_MS;
}

/* EXTEND never ends a lease earlier. */
static int encode_shorten(const struct locker_command *k, int64_t left_ns, struct buf *out)
{
	struct words w = {};

	add_text(&w, "SET");
	add_bytes(&w, k->key);
	add_bytes(&w, k->value);
	add_text(&w, "IFEQ");
	add_bytes(&w, k->value);
	add_text(&w, "PX");
	add_number(&w, left_ns > 0 ? (left_ns + NS_PER_MS - 1) / NS_PER_MS : 1);
	return resp_command(out, w.n, w.at);
}

static int encode(const struct request *r, const struct locker_client *c, struct buf *out)
{
	static const char *const verbs[] = {[LOCKER_LOCK] = "LOCK",
		[LOCKER_UPDATE] = "UPDATE",
		[LOCKER_EXTEND] = "EXTEND",
		[LOCKER_RELEASE] = "RELEASE",
		[LOCKER_READ] = "READ",
		[LOCKER_HOLDER] = "HOLDER",
		[LOCKER_CHECK] = "CHECK",
		[LOCKER_WAITFOR] = "WAITFOR",
		[LOCKER_WAITRELEASE] = "WAITRELEASE",
		[LOCKER_LAG] = "LAG",
		[VERB_PING] = "PING",
		[VERB_PING_ALL] = "INFO",
		[VERB_OBSERVE] = "OBSERVE",
		[VERB_REACH] = "SHARDINFO",
		[VERB_OVERTAKE] = "OVERTAKE"};
	const struct locker_command *k = &r->command;
	struct words w = {};

	if (k->verb == VERB_RAW)
		return raw_encode(r->raw, ms_left(r, c), out);
	if (k->verb == VERB_SHORTEN)
		return encode_shorten(k, r->lease_end_ns - c->now_ns, out);
	add_text(&w, verbs[k->verb]);
	if (k->verb == VERB_PING_ALL)
		add_text(&w, "keyspace");
	if (verb_has_key(k->verb) && !r->node)
		add_bytes(&w, k->key);
	if (verb_has_value(k->verb))
		add_bytes(&w, k->value);
	if (k->verb == LOCKER_UPDATE)
		add_bytes(&w, k->new_value);
	if (verb_has_ttl(k->verb))
		add_number(&w, k->ttl_ms);
	add_options(&w, r, verb_has_wait(k->verb) ? ms_left(r, c) : 0);
	return resp_command(out, w.n, w.at);
}

/* 1: others follow the same key here. */
static int encode_leaving(struct request *r, struct buf *out)
{
	struct words w = {};

	if (r->command.verb == VERB_OBSERVE) {
		if (standing_has_other(r->conn, r))
			return 1;
		add_text(&w, "UNOBSERVE");
		add_bytes(&w, r->command.key);
	} else {
		add_text(&w, "CANCEL");
		add_number(&w, (int64_t)r->name);
	}
	int result = resp_command(out, w.n, w.at);
	r->leaves = result == 0;
	return result;
}

/* Who is told of a key already is told its present state only when he asks anew. */
static int encode_observe(struct request *r, const struct locker_client *c, struct buf *out)
{
	struct bytes key = bytes_of(r->command.key.data, r->command.key.bytes);
	struct bytes leave[] = {bytes_str("UNOBSERVE"), key};
	size_t before = out->len;

	r->twice = standing_has_other(r->conn, r);
	if ((r->twice && resp_command(out, 2, leave) < 0) || encode(r, c, out) < 0) {
		out->len = before;
		return -ENOBUFS;
	}
	standing_add(r->conn, r, hash_bytes(key));
	return 0;
}

/* With one node. When none has answered in time they may all be that slow, and each further round
 * gives them longer; but time is left for another node. */
static int64_t patience_ns(const struct request *r, const struct locker_client *c)
{
	int64_t half_ns = (r->end_ns - c->now_ns) / 2;
	int64_t most_ns = half_ns < c->answer_ns ? half_ns : c->answer_ns;
	int64_t ns = r->answer_ns;

	for (size_t round = r->losses / client_count_hosts(c); round > 0 && ns < most_ns; round--)
		ns = ns < most_ns / PATIENCE_GROWTH ? ns * PATIENCE_GROWTH : most_ns;
	if (r->conn->direct)
		return ns / 4 * 3;
	/* A lease has no time for two whole tries at a node that hangs. */
	return r->half_tried == &c->nodes[r->conn->node] ? ns / 4 : ns;
}

int request_encode(struct request *r, struct locker_client *c, struct buf *out)
{
	if (r->stands)
		return encode_leaving(r, out);
	if (r->is_hedge && r->unwanted)
		return 1;
	int result =
		r->command.verb == VERB_OBSERVE ? encode_observe(r, c, out) : encode(r, c, out);
	if (result < 0)
		return -ENOBUFS;
	r->sent_at = c->now;
	r->on_wire = true;
	r->attempts++;
	int64_t due_ns = later(c->now_ns, later(wait_left(r, c), patience_ns(r, c)));
	r->half_tried = NULL;
	timer_set(&c->timers, &r->timer, due_ns < r->end_ns ? due_ns : r->end_ns);
	return 0;
}

/* ---- ends ---- */

void request_take_off(struct request *r)
{
	list_remove(&r->link);
	list_remove(&r->standing);
	if (r->conn && --r->conn->load == 0) {
		r->conn->idle_ns = r->conn->client->now_ns;
		conn_make_due(r->conn);
	}
	if (r->conn && r->conn->overtaken == r)
		r->conn->overtaken = NULL;
	r->conn = NULL;
	r->on_wire = r->stands = r->twice = r->leaves = false;
}

void request_finish(struct locker_client *c, struct request *r, struct locker_reply *reply)
{
	request_take_off(r);
	timer_cancel(&c->timers, &r->timer);
	timer_unreserve(&c->timers);
	if (r->hedge) {
		r->hedge->done = NULL;
		r->hedge->unwanted = true;
	}
	reply->attempts = r->attempts;
	if (r->done)
		r->done(c, r, reply);
	if (r->background && --c->background == 0) {
		c->given_back = true;
		pthread_cond_broadcast(&c->changed);
	}
	raw_free(r->raw);
	free(r);
}

static void reply_clear(struct locker_reply *reply)
{
	/* The value is large and rarely there. */
	memset(reply, 0, offsetof(struct locker_reply, value));
	reply->value[0] = '\0';
}

static int64_t left_ms(const struct locker_client *c, const struct request *r, int64_t valid_ms)
{
	int64_t left_ns = valid_ms * NS_PER_MS - instant_between_ns(r->sent_at, c->now);

	return left_ns > 0 ? left_ns / NS_PER_MS : 0;
}

static bool changes(const struct request *r)
{
	enum locker_verb verb = r->command.verb;

	return verb == LOCKER_EXTEND || verb == LOCKER_RELEASE || verb == LOCKER_UPDATE ||
	       (r->raw && r->raw->repeat != LOCKER_REPEAT_READ);
}

/* A LOCK without a quorum may leave votes behind, unless the node says that it asked nobody. */
static bool left_votes(const struct request *r, const struct locker_reply *reply)
{
	return reply->outcome == LOCKER_NOQUORUM && (r->command.verb == LOCKER_LOCK || r->raw) &&
	       !strstr(reply->message, "nothing was sent");
}

/* What this node cannot say another one may, for it may have a copy, or links to a majority. */
static bool asks_another(const struct request *r, const struct locker_reply *reply)
{
	enum locker_outcome said = reply->outcome;

	if (r->unwanted || r->node || (r->raw && r->raw->same_node))
		return false;
	/* Another node has granted the lock: this one may have an old file of users. */
	if (said == LOCKER_REFUSED && r->of_lock && r->command.verb == LOCKER_EXTEND &&
		strncmp(reply->message, "NOPERM ", strlen("NOPERM ")) == 0)
		return true;
	if (said == LOCKER_REFUSED)
		return strcmp(reply->message, "ERR max number of clients reached") == 0;
	if (said == LOCKER_LIMIT && r->conn->lane >= LANE_LINE)
		return r->command.verb == LOCKER_LOCK || r->command.verb == VERB_OBSERVE;
	if (said == LOCKER_UNKNOWN || left_votes(r, reply))
		return !r->once;
	return said == LOCKER_NOTREADY || said == LOCKER_NOQUORUM;
}

/* "Nothing changed" is true of the last try alone where an earlier one may have got through. */
static enum locker_outcome of_all_tries(const struct request *r, enum locker_outcome last)
{
	bool did_nothing = last == LOCKER_NOQUORUM || last == LOCKER_NOTREADY ||
			   last == LOCKER_BUSY || last == LOCKER_LIMIT || last == LOCKER_REFUSED;

	if (!r->unsure || !did_nothing)
		return last;
	if (changes(r))
		return LOCKER_UNKNOWN;
	/* NOQUORUM promises no more of a LOCK than this does. */
	return r->command.verb == LOCKER_LOCK && last != LOCKER_NOQUORUM ? LOCKER_TIMEOUT : last;
}

static void note_threads(struct node *node, const struct resp_value *info)
{
	const struct resp_value *shards = resp_map_get(info, "shards");

	node->has_threads = shards && shards->type == RESP_INT && shards->num > 1;
}

int request_answer(struct locker_client *c, struct request *r, const struct resp_value *v)
{
	struct locker_reply reply;

	reply_clear(&reply);
	if (!reply_parse(r->command.verb, v, &reply))
		return -EPROTO;
	/* What waited for long is refused by the node of now, not by that of then. */
	bool has_waited = c->now.boot_ns - r->sent_at.boot_ns > r->answer_ns;
	if (has_waited)
		r->refusals = 0;
	r->moved |= reply.outcome == LOCKER_NOTREADY && (r->stands || has_waited);
	if (reply.outcome == LOCKER_OK && changes(r) &&
		r->sent_at.boot_ns > r->conn->served.boot_ns)
		r->conn->served = r->sent_at;
	if (r->command.verb == VERB_REACH)
		note_threads(r->node, v);
	if (r->raw)
		raw_replied(c, r, &reply);
	if (reply.outcome == LOCKER_BUSY && r->gives_up && r->busy_repeats < BUSY_REPEATS &&
		c->now_ns < r->end_ns) {
		r->busy_repeats++;
		r->refusal = LOCKER_BUSY;
		return -EBUSY;
	}
	bool is_full = reply.outcome == LOCKER_LIMIT;
	bool elsewhere = asks_another(r, &reply);
	if (elsewhere && c->now_ns < r->end_ns &&
		(++r->refusals < client_count_hosts(c) || (!is_full && request_waits_on(c, r)))) {
		r->unsure |= reply.outcome == LOCKER_UNKNOWN || (!r->raw && left_votes(r, &reply));
		r->refusal = reply.outcome;
		return -EAGAIN;
	}
	bool cut_off = reply.outcome == LOCKER_NOQUORUM || reply.outcome == LOCKER_UNKNOWN;
	reply.outcome = of_all_tries(r, reply.outcome);
	reply.left_ms = left_ms(c, r, reply.valid_ms);
	c->nodes[r->conn->node].has_helped |= r->background;
	request_finish(c, r, &reply);
	return elsewhere && cut_off && client_count_hosts(c) == 1 ? -ENOLINK : 0;
}

void request_fail(
	struct locker_client *c, struct request *r, enum locker_outcome failure, const char *why)
{
	struct locker_reply reply;
	/* This needs the operator, whatever a node has answered before. */
	bool is_shut_out = failure == LOCKER_REFUSED || failure == LOCKER_PROTOCOL;

	reply_clear(&reply);
	reply.outcome = failure;
	if (failure != LOCKER_CLOSED) {
		if (r->unsure)
			reply.outcome = changes(r) ? LOCKER_UNKNOWN : LOCKER_TIMEOUT;
		else if (r->refusal != LOCKER_OK && !is_shut_out)
			reply.outcome = r->refusal;
	}
	(void)snprintf(reply.message, sizeof reply.message, "%s", why);
	request_finish(c, r, &reply);
}

bool request_may_repeat(const struct locker_client *c, const struct request *r)
{
	if (r->unwanted || r->node || (r->raw && r->raw->same_node))
		return false;
	if (!r->unsure)
		return true;
	if (r->once)
		return false;
	/* Nodes that break down over this command: it stops somewhere. */
	return c->now_ns < r->end_ns && r->losses <= 2 * client_count_hosts(c);
}

/* Who has lost the node where he waited does so until his time is over: that node may be what the
 * others miss for a while, too. */
bool request_waits_on(const struct locker_client *c, const struct request *r)
{
	return r->moved && !r->unwanted && waits(r) && c->now_ns < r->wait_end_ns;
}

void request_left(struct locker_client *c, struct request *r)
{
	/* Between the threads of a node a grant may have been on its way. */
	request_fail(c, r, LOCKER_TIMEOUT, "");
}

bool request_crossed(struct locker_client *c, struct request *r, const struct resp_value *v)
{
	struct locker_reply reply;
	request_fn done = r->done;

	reply_clear(&reply);
	if (!reply_parse(r->command.verb, v, &reply))
		return false;
	list_remove(&r->standing);
	r->done = NULL;
	reply.outcome = of_all_tries(r, reply.outcome);
	reply.attempts = r->attempts;
	if (done)
		done(c, r, &reply);
	return true;
}

/* ---- for those who wait, and those who are called ---- */

void reply_copy(struct locker_reply *ret, const struct locker_reply *reply)
{
	if (ret)
		memcpy(ret, reply, offsetof(struct locker_reply, value) + reply->value_bytes + 1);
}

enum locker_outcome reply_usage(
	struct locker_reply *ret, enum locker_outcome outcome, const char *why)
{
	if (ret) {
		reply_clear(ret);
		ret->outcome = outcome;
		(void)snprintf(ret->message, sizeof ret->message, "%s", why);
	}
	return outcome;
}
