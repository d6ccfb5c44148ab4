#include "client/follow.h"

#include <stdlib.h>

#include "base/hash.h"

/* A node reports what its own copy shows. After a change to another node that may be older than
 * what has been reported already: tokens only grow, so what is of an earlier one is old. */

enum {
	PAUSE_MS = 250, /* after a failure */
	SILENCE_MS =
		5000, /* of a node that has no copy to report from: then another one is asked */
	/* A refusal may pass, as in a change of password, or last, as at an old node. */
	REFUSED_MIN_MS = 1000,
	REFUSED_MAX_MS = 60000,
	SUCCESSOR_MS = 1000,  /* a quorum read would disturb the race after an expiry */
	THOROUGH_MS = 2000,   /* between two questions to a majority */
	DOUBT_MAX_MS = 20000, /* between two checks of an expiry that fail */
};

static void look_in(struct follower *f, int64_t ms)
{
	timer_set(&f->client->timers, &f->look, f->client->now_ns + ms * NS_PER_MS);
}

/* Nothing is wrong. */
static void look_later(struct follower *f)
{
	if (f->thorough)
		look_in(f, THOROUGH_MS);
	else
		timer_cancel(&f->client->timers, &f->look);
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
	}
	if (kept) {
		kept->bytes = value.len;
		if (value.len > 0)
			memcpy(kept->data, value.p, value.len);
	}
	free(f->value);
	f->value = kept;
	f->state = state;
	f->overtaken = true;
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
	return token == f->token && f->state == LOCKER_NONE;
}

static void is_held(struct follower *f, uint64_t token, struct bytes value)
{
	if (token < f->token || (token == f->token && is_shown(f, value)))
		return;
	f->token = token;
	set_state(f, LOCKER_OK, value);
}

static void is_free(struct follower *f)
{
	if (f->state != LOCKER_NONE)
		set_state(f, LOCKER_NONE, (struct bytes){0});
}

/* A node that has had a copy is learning. One that has none from the start may never get one, and
 * what the node before has told grows old meanwhile. */
static void node_is_silent(struct follower *f, bool from_the_start)
{
	struct locker_reply trouble;
	size_t hosts = client_count_hosts(f->client);
	bool knows = f->state == LOCKER_OK || f->state == LOCKER_NONE;

	f->node = SILENT;
	f->silent_nodes++;
	look_in(f, from_the_start && knows && f->silent_nodes < hosts ? PAUSE_MS : SILENCE_MS);
	reply_usage(&trouble, LOCKER_NOTREADY, "no node has a copy to tell from");
	if (f->silent_nodes > hosts)
		report_trouble(f, &trouble);
}

/* If no holder follows an expiry, the node may only have missed the extensions. */
static void has_been_freed(struct follower *f, const struct news *news)
{
	f->token = news->token;
	is_free(f);
	if (news->expired && !f->thorough) {
		f->node = BEHIND;
		look_in(f, SUCCESSOR_MS);
	}
}

/* The values of one token have no order that a client could see. */
static bool is_other_value(const struct follower *f, const struct news *news)
{
	return news->state == NEWS_HELD && f->state == LOCKER_OK && news->token == f->token &&
	       !is_shown(f, news->value);
}

static void note_node_value(struct follower *f, const struct news *news, bool is_first)
{
	if (is_first || news->state != NEWS_HELD)
		f->node_values = 0;
	if (news->state == NEWS_HELD)
		f->node_hashes[f->node_values++ % NODE_HASHES] = (uint32_t)hash_bytes(news->value);
}

static void keep_last_node_value(struct follower *f)
{
	if (f->node_values == 0)
		return;
	f->node_hashes[0] = f->node_hashes[(f->node_values - 1) % NODE_HASHES];
	f->node_values = 1;
}

/* Is @value among the last @count that the node has shown? */
static bool node_has_shown(const struct follower *f, struct bytes value, size_t count)
{
	uint32_t hash = (uint32_t)hash_bytes(value);

	for (size_t i = 1; i <= count && i <= f->node_values; i++)
		if (f->node_hashes[(f->node_values - i) % NODE_HASHES] == hash)
			return true;
	return false;
}

static void key_reported(struct locker_client *c, struct request *r, const struct news *news)
{
	struct follower *f = r->context;
	bool is_first = f->told_attempt != r->attempts;
	bool doubts = f->node == BEHIND && f->state == LOCKER_NONE && !f->thorough;

	f->told_attempt = r->attempts;
	/* It says so again to each newcomer of this connection. */
	if (news->state == NEWS_LOST && f->node == SILENT && !is_first)
		return;
	f->node = IN_TOUCH;
	f->refused_ms = REFUSED_MIN_MS;
	look_later(f);
	if (news->state == NEWS_LOST) {
		node_is_silent(f, is_first);
		return;
	}
	f->in_trouble = false;
	f->silent_nodes = 0;
	f->doubt_ms = SILENCE_MS;
	bool is_earlier = news->token > 0 && news->token < f->token && f->state == LOCKER_OK;
	f->ahead = (f->ahead || is_first) && (is_earlier || is_other_value(f, news));
	f->withheld = f->ahead;
	note_node_value(f, news, is_first);
	if (is_earlier || f->ahead || (news->state == NEWS_HELD && has_ended(f, news->token))) {
		/* Only one node's copy had run out: or this one has missed the release. */
		f->node = BEHIND;
		look_in(f, 0);
	} else if (news->state == NEWS_HELD) {
		is_held(f, news->token, news->value);
	} else if (news->token >= f->token && news->token > 0) {
		has_been_freed(f, news);
	} else if (news->token == 0 &&
		   (f->state == LOCKER_OK || (f->thorough && f->state != LOCKER_NONE))) {
		/* Free where it looks for the first time: or it has missed the vote. */
		f->node = BEHIND;
		look_in(f, 0);
	} else if (news->token == 0 && doubts) {
		f->node = BEHIND;
		look_in(f, SUCCESSOR_MS);
	} else if (news->token == 0) {
		is_free(f);
	}
}

/* Without a majority, all elections get here together. */
static void check_expiry_later(struct follower *f)
{
	look_in(f, f->doubt_ms);
	f->doubt_ms = f->doubt_ms < DOUBT_MAX_MS / 2 ? 2 * f->doubt_ms : DOUBT_MAX_MS;
}

static void majority_replied(
	struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct follower *f = r->context;
	bool known = reply->outcome == LOCKER_OK || reply->outcome == LOCKER_NONE;

	f->asked = NULL;
	if (!f->watch)
		return; /* the timer is for the next watch, which tells the state */
	/* The node that is followed was faster. */
	if (f->overtaken || f->token != f->asked_token || f->node == SILENT ||
		(f->node != BEHIND && !f->thorough)) {
		if (f->look.slot == 0 && f->node != SILENT && (f->node == BEHIND || f->thorough))
			look_in(f, 0); /* it was due meanwhile */
		return;
	}
	if (known)
		f->in_trouble = false;
	else
		report_trouble(f, reply);
	if (reply->outcome == LOCKER_NONE) {
		if (!f->thorough)
			f->node = IN_TOUCH;
		is_free(f);
		look_later(f);
		return;
	}
	if (reply->outcome == LOCKER_OK) {
		struct bytes value = bytes_of(reply->value, reply->value_bytes);

		is_held(f, reply->token, value);
		f->ahead = !node_has_shown(f, value, NODE_HASHES);
		if (f->withheld && !node_has_shown(f, value, 1)) {
			look_in(f, 0); /* that value may be newer than this answer */
			return;
		}
	}
	int64_t end_ms = reply->outcome == LOCKER_OK ? reply->remaining_ms + PAUSE_MS : PAUSE_MS;
	int64_t most_ms = f->thorough ? THOROUGH_MS : SILENCE_MS;
	if (f->node != BEHIND)
		look_later(f);
	else if (f->state == LOCKER_NONE && !f->thorough)
		check_expiry_later(f);
	else /* It hears of the end only once it has heard of the holder. */
		look_in(f, end_ms < most_ms ? end_ms : most_ms);
}

/* No node can be followed now. */
static void watch_over(struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct follower *f = r->context;
	bool refused = reply->outcome == LOCKER_REFUSED;

	f->watch = NULL;
	f->told_attempt = 0;
	if (refused && f->state != LOCKER_REFUSED)
		set_state(f, LOCKER_REFUSED, (struct bytes){0});
	report_trouble(f, reply);
	look_in(f, refused ? f->refused_ms : PAUSE_MS);
	if (refused)
		f->refused_ms =
			f->refused_ms < REFUSED_MAX_MS / 2 ? 2 * f->refused_ms : REFUSED_MAX_MS;
}

static void look(struct locker_client *c, struct timer *t)
{
	struct follower *f = container_of(t, struct follower, look);
	struct locker_command holder = {.verb = LOCKER_HOLDER, .key = f->key, .quorum = true};

	if (!f->watch) {
		f->watch = request_observe(c, f->key, key_reported, watch_over, f);
		if (!f->watch)
			look_in(f, PAUSE_MS);
	} else if (f->node == SILENT) {
		if (f->watch->stands)
			conn_fail(f->watch->conn, LOCKER_NOTREADY, "has no copy to tell from");
	} else if (!f->asked) {
		f->asked_token = f->token;
		f->overtaken = f->withheld = false;
		keep_last_node_value(f);
		f->asked =
			request_submit(c, &holder, c->call_ns, c->answer_ns, majority_replied, f);
		if (!f->asked)
			look_in(f, PAUSE_MS);
	}
}

int follower_init(struct follower *f)
{
	f->state = LOCKER_UNKNOWN;
	f->refused_ms = REFUSED_MIN_MS;
	f->look.fire = look;
	return timer_reserve(&f->client->timers);
}

void follower_start(struct follower *f)
{
	look_in(f, 0);
}

void follower_fini(struct follower *f)
{
	timer_cancel(&f->client->timers, &f->look);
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
