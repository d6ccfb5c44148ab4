#include "client/follow.h"

#include <stdlib.h>

#include "base/hash.h"

/* A node reports what its own copy shows. After a change to another node that may be older than
 * what has been reported already: tokens only grow, so what is of an earlier one is old. */

enum {
	PAUSE_MS = 250, /* after a failure; for a node to catch up */
	SILENCE_MS =
		5000, /* of a node that has no copy to report from: then another one is asked */
	/* A refusal may pass, as in a change of password, or last, as at an old node. */
	REFUSED_MIN_MS = 1000,
	REFUSED_MAX_MS = 60000,
	SUCCESSOR_MS = 1000,  /* a quorum read would disturb the race after an expiry */
	THOROUGH_MS = 2000,   /* between two questions to a majority */
	DOUBT_MAX_MS = 20000, /* between two checks of an expiry that fail */
	QUICK_FAILURES = 8,   /* of questions in a row; then the majority is taken to be away */
	QUICK_ROUNDS = 2,     /* of all nodes, in search of a copy */
	RESTLESS_MS = 2 * SILENCE_MS, /* moves within that belong together */
};

static void look_in(struct follower *f, int64_t ms)
{
	timer_set(&f->client->timers, &f->look, f->client->now_ns + ms * NS_PER_MS);
}

static void check_in(struct follower *f, int64_t ms)
{
	timer_set(&f->client->timers, &f->check, f->client->now_ns + ms * NS_PER_MS);
}

static void ask_majority_in(struct follower *f, int64_t ms)
{
	f->node = BEHIND;
	look_in(f, ms);
}

static void node_is_in_touch(struct follower *f)
{
	f->node = IN_TOUCH;
	timer_cancel(&f->client->timers, &f->look);
}

/* Only a change or an answer puts the check off: a node may keep pushing that it knows nothing. */
static void check_later(struct follower *f)
{
	if (f->thorough)
		check_in(f, THOROUGH_MS);
}

static void report_trouble(struct follower *f, const struct locker_reply *reply)
{
	if (!f->in_trouble)
		f->changed(f, reply);
	f->in_trouble = true;
}

/* @state: LOCKER_OK and @value, LOCKER_NONE, or why it is not known. */
static void set_state(struct follower *f, enum locker_outcome state, struct bytes value)
{
	struct lock_value *kept = NULL;

	if (state == LOCKER_OK) {
		kept = malloc(sizeof *kept + value.len);
		if (!kept)
			state = LOCKER_MEMORY;
		if (!kept && f->node != SILENT)
			ask_majority_in(f, PAUSE_MS);
	}
	if (kept) {
		kept->bytes = value.len;
		if (value.len > 0)
			memcpy(kept->data, value.p, value.len);
	}
	free(f->value);
	f->value = kept;
	f->state = state;
	if (state != LOCKER_REFUSED)
		f->is_over = state == LOCKER_NONE;
	f->overtaken = true;
	f->in_trouble = false;
	check_later(f);
	f->changed(f, NULL);
}

static bool is_shown(const struct follower *f, struct bytes value)
{
	if (f->state != LOCKER_OK)
		return false;
	size_t bytes = f->shown(value.p, value.len);
	return bytes == f->shown(f->value->data, f->value->bytes) &&
	       (bytes == 0 || memcmp(value.p, f->value->data, bytes) == 0);
}

static bool has_ended(const struct follower *f, uint64_t token)
{
	return token == f->token && f->is_over;
}

static void is_held(struct follower *f, uint64_t token, struct bytes value)
{
	if (token < f->token || (token == f->token && is_shown(f, value)))
		return;
	f->token = token;
	f->doubts = false;
	set_state(f, LOCKER_OK, value);
}

static void is_free(struct follower *f)
{
	if (f->state != LOCKER_NONE)
		set_state(f, LOCKER_NONE, (struct bytes){});
}

static void count_move(struct follower *f)
{
	bool is_soon = f->client->now_ns - f->moved_ns < RESTLESS_MS * NS_PER_MS;

	f->moves = is_soon ? f->moves + 1 : 1;
	f->moved_ns = f->client->now_ns;
}

/* A node that has had a copy is learning. One that has none from the start may never get one, and
 * what the node before has told grows old meanwhile. But a move takes all keys of the connection
 * along, and each node may lack another one of them. */
static void node_is_silent(struct follower *f, bool from_the_start)
{
	size_t hosts = client_count_hosts(f->client);
	bool knows = f->state == LOCKER_OK || f->state == LOCKER_NONE;

	f->node = SILENT;
	f->silent_nodes++;
	bool has_hope = f->silent_nodes < hosts && f->moves <= QUICK_ROUNDS * hosts;
	look_in(f, from_the_start && knows && has_hope ? PAUSE_MS : SILENCE_MS);
}

/* ---- the values that the node has shown ---- */

static uint32_t hash_of(uint64_t token, struct bytes value)
{
	return (uint32_t)(hash_bytes(value) ^ token);
}

static void keep_last_node_value(struct follower *f)
{
	if (f->node_values == 0)
		return;
	f->node_hashes[0] = f->node_hashes[(f->node_values - 1) % NODE_HASHES];
	f->node_values = 1;
}

/* Is @hash among the last @count? */
static bool node_has_shown(const struct follower *f, uint32_t hash, size_t count)
{
	for (size_t i = 1; i <= count && i <= f->node_values; i++)
		if (f->node_hashes[(f->node_values - i) % NODE_HASHES] == hash)
			return true;
	return false;
}

/* ---- what the node reports ---- */

/* Answers that follow each other at once would stay ahead of the node for as long as writes come.
 */
static void ask_majority_soon(struct follower *f)
{
	int64_t wait_ns = f->ahead ? f->catch_up_ns - f->client->now_ns : 0;

	ask_majority_in(f, wait_ns > 0 ? wait_ns / NS_PER_MS : 0);
}

/* No further push puts it off: a node may keep saying that it knows nothing. */
static void check_doubt_soon(struct follower *f)
{
	f->node = BEHIND;
	if (f->check.slot == 0)
		check_in(f, SUCCESSOR_MS);
}

/* An earlier grant, or a key that was free when the node first looked: it may have missed a vote.
 */
static void node_shows_less(struct follower *f, const struct news *news)
{
	if (f->state != LOCKER_NONE && (f->thorough || f->token != 0))
		ask_majority_soon(f);
	else if (f->doubts)
		check_doubt_soon(f);
	else if (news->token == 0)
		is_free(f);
}

/* If no holder follows an expiry, the node may only have missed the extensions. */
static void node_shows_end(struct follower *f, const struct news *news)
{
	f->token = news->token;
	f->overtaken = true;
	is_free(f);
	f->doubts = news->expired && !f->thorough;
	if (f->doubts) {
		f->node = BEHIND;
		check_in(f, SUCCESSOR_MS);
	}
}

/* The values of one token have no order that a client could see. And a grant that was reported as
 * over may have run out at one node only, or this node has missed its release. */
static void node_shows_holder(struct follower *f, const struct news *news)
{
	bool may_be_older = f->ahead && f->state == LOCKER_OK && news->token == f->token &&
			    !is_shown(f, news->value);

	f->node_hashes[f->node_values++ % NODE_HASHES] = hash_of(news->token, news->value);
	if (may_be_older || has_ended(f, news->token)) {
		ask_majority_soon(f);
		return;
	}
	f->ahead = false;
	is_held(f, news->token, news->value);
}

static void key_reported(struct locker_client *c, struct request *r, const struct news *news)
{
	struct follower *f = r->context;
	bool is_first = f->told_attempt != r->attempts;

	f->told_attempt = r->attempts;
	if (is_first)
		count_move(f);
	/* It says so again to each newcomer of this connection. */
	if (news->state == NEWS_LOST && f->node == SILENT && !is_first)
		return;
	node_is_in_touch(f);
	f->refused_ms = REFUSED_MIN_MS;
	f->ahead |= is_first;
	f->crossed = true;
	if (is_first || news->state != NEWS_HELD)
		f->node_values = 0;
	if (news->state == NEWS_LOST) {
		node_is_silent(f, is_first);
		return;
	}
	f->in_trouble = false;
	f->silent_nodes = 0;
	f->doubt_ms = SILENCE_MS;
	if (news->token == 0 || news->token < f->token)
		node_shows_less(f, news);
	else if (news->state == NEWS_FREE)
		node_shows_end(f, news);
	else
		node_shows_holder(f, news);
	if (f->node == IN_TOUCH)
		f->failures = 0;
}

/* ---- what a majority answers ---- */

/* Without a majority, all elections get here together. They have no way to report trouble, so they
 * believe a node that shows no holder. */
static void do_without_majority(struct follower *f)
{
	if (f->node_values == 0 || f->is_over) {
		is_free(f);
		f->doubts = true;
	}
	look_in(f, f->doubt_ms);
	f->doubt_ms = f->doubt_ms < DOUBT_MAX_MS / 2 ? 2 * f->doubt_ms : DOUBT_MAX_MS;
}

static void majority_failed(struct follower *f, const struct locker_reply *reply)
{
	report_trouble(f, reply);
	if (f->node != BEHIND)
		return;
	bool is_away = ++f->failures >= QUICK_FAILURES;
	bool node_agrees = f->state == LOCKER_NONE && f->node_values == 0;

	if (f->thorough)
		look_in(f, is_away ? THOROUGH_MS : PAUSE_MS);
	else if (is_away || node_agrees)
		do_without_majority(f);
	else
		look_in(f, PAUSE_MS);
}

static void majority_shows_nobody(struct follower *f)
{
	f->in_trouble = f->doubts = false;
	node_is_in_touch(f);
	is_free(f);
}

static void majority_shows_holder(struct follower *f, const struct locker_reply *reply)
{
	struct bytes value = bytes_of(reply->value, reply->value_bytes);
	uint32_t hash = hash_of(reply->token, value);
	int64_t end_ms = reply->remaining_ms + PAUSE_MS;
	int64_t most_ms = f->thorough ? THOROUGH_MS : SILENCE_MS;

	f->in_trouble = false;
	is_held(f, reply->token, value);
	if (f->state == LOCKER_MEMORY)
		return;
	if (f->ahead)
		f->catch_up_ns = f->client->now_ns + PAUSE_MS * NS_PER_MS;
	f->ahead = !node_has_shown(f, hash, NODE_HASHES);
	if (node_has_shown(f, hash, 1)) {
		node_is_in_touch(f);
	} else if (f->crossed) {
		ask_majority_soon(f); /* the node's state may be newer than this answer */
	} else {
		/* The node reports the end only of a holder that it knows. */
		ask_majority_in(f, end_ms < most_ms ? end_ms : most_ms);
	}
}

/* The node stays silent, and its time runs on. */
static void majority_stands_in(struct follower *f, const struct locker_reply *reply)
{
	if (reply->outcome != LOCKER_OK && reply->outcome != LOCKER_NONE) {
		report_trouble(f, reply);
		return;
	}
	f->in_trouble = false;
	f->ahead = true;
	f->doubts = false;
	if (reply->outcome == LOCKER_OK)
		is_held(f, reply->token, bytes_of(reply->value, reply->value_bytes));
	else
		is_free(f);
}

static void majority_replied(
	struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct follower *f = r->context;

	f->asked = NULL;
	if (reply->outcome == LOCKER_OK || reply->outcome == LOCKER_NONE)
		f->failures = 0;
	check_later(f);
	/* Without a watch the timer is for the next one, which tells the state. */
	if (!f->watch || (f->node == IN_TOUCH && !f->thorough))
		return;
	if (f->overtaken) {
		bool awaits_successor = f->doubts && f->node_values == 0 && f->check.slot != 0;
		if (f->node == BEHIND && f->look.slot == 0 && !awaits_successor)
			look_in(f, 0); /* it was due meanwhile */
	} else if (f->node == SILENT) {
		majority_stands_in(f, reply);
	} else if (reply->outcome == LOCKER_OK) {
		majority_shows_holder(f, reply);
	} else if (reply->outcome == LOCKER_NONE) {
		majority_shows_nobody(f);
	} else {
		majority_failed(f, reply);
	}
}

/* False: there is no memory for the question. */
static bool ask_majority(struct follower *f)
{
	struct locker_client *c = f->client;
	struct locker_command holder = {.verb = LOCKER_HOLDER, .key = f->key, .quorum = true};

	if (f->asked)
		return true;
	f->overtaken = f->crossed = false;
	keep_last_node_value(f);
	f->asked = request_submit(c, &holder, c->call_ns, c->answer_ns, majority_replied, f);
	return f->asked != NULL;
}

static void check(struct locker_client *c, struct timer *t)
{
	struct follower *f = container_of(t, struct follower, check);

	check_later(f);
	if (f->told_attempt != 0 && (f->thorough || f->doubts) && !ask_majority(f))
		check_in(f, PAUSE_MS);
}

/* ---- the watch ---- */

/* No node can be followed now. */
static void watch_over(struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct follower *f = r->context;
	bool refused = reply->outcome == LOCKER_REFUSED;

	f->watch = NULL;
	f->told_attempt = 0;
	if (refused && f->state != LOCKER_REFUSED)
		set_state(f, LOCKER_REFUSED, (struct bytes){});
	report_trouble(f, reply);
	look_in(f, refused ? f->refused_ms : PAUSE_MS);
	if (refused)
		f->refused_ms =
			f->refused_ms < REFUSED_MAX_MS / 2 ? 2 * f->refused_ms : REFUSED_MAX_MS;
}

static void look(struct locker_client *c, struct timer *t)
{
	struct follower *f = container_of(t, struct follower, look);

	if (!f->watch) {
		f->watch = request_observe(c, f->key, key_reported, watch_over, f);
		if (!f->watch)
			look_in(f, PAUSE_MS);
	} else if (f->node == SILENT) {
		if (f->watch->stands)
			conn_fail(f->watch->conn, LOCKER_NOTREADY, "has no copy to tell from");
	} else if (!ask_majority(f)) {
		look_in(f, PAUSE_MS);
	}
}

int follower_init(struct follower *f)
{
	f->state = LOCKER_UNKNOWN;
	f->refused_ms = REFUSED_MIN_MS;
	f->look.fire = look;
	f->check.fire = check;
	int r = timer_reserve(&f->client->timers);
	if (r < 0)
		return r;
	r = timer_reserve(&f->client->timers);
	if (r < 0)
		timer_unreserve(&f->client->timers);
	return r;
}

void follower_start(struct follower *f)
{
	look_in(f, 0);
	check_later(f);
}

void follower_fini(struct follower *f)
{
	timer_cancel(&f->client->timers, &f->look);
	timer_cancel(&f->client->timers, &f->check);
	timer_unreserve(&f->client->timers);
	timer_unreserve(&f->client->timers);
	if (f->asked)
		f->asked->done = NULL;
	if (f->watch) {
		f->watch->done = NULL;
		request_cancel(f->client, f->watch);
	}
	free(f->value);
	f->value = NULL;
}
