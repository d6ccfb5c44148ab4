#include <stdio.h>
#include <stdlib.h>

#include "client/follow.h"

enum {
	NAME_MAX_BYTES = LOCKER_VALUE_PREFIX_MAX_BYTES - 1,
	MARK_BYTES = 1 + 32, /* what is behind the name in a value: ":" and digits */
	LINE_MIN_MS = 10000, /* in one line. The clocks may drift apart while he waits, which */
	LINE_LEASES = 10,    /* shortens his first lease: by no more than a hundredth of it */
	PAUSE_MS = 250,      /* after a failure */
};

struct locker_election {
	struct locker_client *client;
	struct locker_lock *lock;
	locker_election_fn on_event;
	void *context;

	bool campaigning, leading;
	struct hearer taken;
	struct hearer released;
	struct timer retry;

	bool observe;
	struct follower leader;

	struct callback events;
	unsigned pending; /* a bit for each event, told in their order */
	enum locker_outcome reason;
};

/* ---- events ---- */

/* Another candidate of this client may be elected next, and its grant may have been read first. So
 * ELECTED goes behind all that waits, and the DEPOSED that follows it goes before. */
static void queue_events(struct locker_election *e)
{
	if ((e->pending & (1U << LOCKER_ELECTED | 1U << LOCKER_DEPOSED)) == 1U << LOCKER_DEPOSED)
		client_callback_first(e->client, &e->events);
	else
		client_callback_once(e->client, &e->events);
}

static void run_events(struct callback *self)
{
	struct locker_election *e = container_of(self, struct locker_election, events);
	unsigned event = 0;

	client_lock(e->client);
	bool pending = e->pending != 0;
	while (event < LOCKER_LEADER_CHANGED && !(e->pending & 1U << event))
		event++;
	e->pending &= ~(1U << event);
	enum locker_outcome reason =
		event == LOCKER_LEAD_AT_RISK || event == LOCKER_DEPOSED ? e->reason : LOCKER_OK;
	list_remove(&e->events.link); /* another thread may have told one since its turn */
	if (e->pending)
		queue_events(e);
	if (event == LOCKER_DEPOSED && e->campaigning)
		timer_set(&e->client->timers, &e->retry, e->client->now_ns);
	client_unlock(e->client);
	/* Between its turn and this it may have been taken back. */
	if (pending)
		e->on_event(e->context, e, (enum locker_election_event)event, reason);
}

static void tell(struct locker_election *e, enum locker_election_event event)
{
	e->pending |= 1U << event;
	if (event == LOCKER_ELECTED)
		list_remove(&e->events.link);
	queue_events(e);
}

/* What the caller knows by himself, or does not want to know any more. */
static void forget(struct locker_election *e)
{
	e->pending &= 1U << LOCKER_LEADER_CHANGED;
	if (!e->pending)
		list_remove(&e->events.link);
}

static void lock_told(struct locker_lock *lock, enum locker_event event, enum locker_outcome reason)
{
	struct locker_election *e = lock->context;

	e->reason = reason;
	if (event == LOCKER_AT_RISK) {
		tell(e, LOCKER_LEAD_AT_RISK);
		return;
	}
	e->leading = false;
	e->pending &= ~(1U << LOCKER_LEAD_AT_RISK);
	tell(e, LOCKER_DEPOSED);
}

/* ---- campaigning ---- */

static void pause_campaign(struct locker_election *e)
{
	timer_set(&e->client->timers, &e->retry, e->client->now_ns + PAUSE_MS * NS_PER_MS);
}

static void stand_in_line(struct locker_client *c, struct timer *t)
{
	struct locker_election *e = container_of(t, struct locker_election, retry);
	struct lock_wish wish = {.wait_ms = LINE_LEASES * e->lock->ttl_ms};

	if (e->pending & 1U << LOCKER_DEPOSED)
		return; /* until that is told, which the next ELECTED would overtake */
	if (wish.wait_ms < LINE_MIN_MS)
		wish.wait_ms = LINE_MIN_MS;
	if (wish.wait_ms > WAIT_MAX_MS)
		wish.wait_ms = WAIT_MAX_MS;
	/* Also while the last term is being given back. */
	if (lock_begin_acquire(e->lock, &wish, &e->taken) != LOCKER_OK)
		pause_campaign(e);
}

static void election_taken(
	struct locker_client *c, struct hearer *self, const struct locker_reply *reply)
{
	struct locker_election *e = container_of(self, struct locker_election, taken);

	if (reply->outcome == LOCKER_OK) {
		e->campaigning = false;
		e->leading = true;
		tell(e, LOCKER_ELECTED);
	} else if (reply->outcome == LOCKER_HELD) {
		timer_set(&c->timers, &e->retry, c->now_ns);
	} else {
		pause_campaign(e);
	}
}

static void election_released(
	struct locker_client *c, struct hearer *self, const struct locker_reply *reply)
{
	struct locker_election *e = container_of(self, struct locker_election, released);

	if (e->campaigning)
		timer_set(&c->timers, &e->retry, c->now_ns);
}

enum locker_outcome locker_election_campaign(struct locker_election *election)
{
	struct locker_election *e = election;

	client_lock(e->client);
	lock_check(e->lock);
	bool busy = e->campaigning || e->leading;
	if (!busy) {
		if (e->pending & 1U << LOCKER_ELECTED) /* a term that it has never heard of */
			forget(e);
		e->campaigning = true;
		timer_set(&e->client->timers, &e->retry, e->client->now_ns);
	}
	client_unlock(e->client);
	return busy ? LOCKER_USAGE : LOCKER_OK;
}

static enum locker_outcome resign(struct locker_election *e)
{
	struct lock_wish wish = {};

	if (!e->campaigning && !e->leading)
		return LOCKER_LOST;
	timer_cancel(&e->client->timers, &e->retry);
	if (e->campaigning)
		lock_cancel(e->lock);
	else
		(void)lock_begin_release(e->lock, &wish, &e->released);
	e->campaigning = e->leading = false;
	forget(e);
	return LOCKER_OK;
}

enum locker_outcome locker_election_resign(struct locker_election *election)
{
	client_lock(election->client);
	enum locker_outcome outcome = resign(election);
	client_unlock(election->client);
	return outcome;
}

/* ---- who leads ---- */

/* A name without what was put behind it to make it unique. */
static size_t name_bytes(const uint8_t *value, size_t bytes)
{
	if (bytes <= MARK_BYTES || value[bytes - MARK_BYTES] != ':')
		return bytes;
	for (size_t i = bytes - MARK_BYTES + 1; i < bytes; i++)
		if (!strchr("0123456789abcdef", value[i]) || value[i] == '\0')
			return bytes;
	return bytes - MARK_BYTES;
}

static void leader_changed(struct follower *f, const struct locker_reply *trouble)
{
	if (!trouble)
		tell(container_of(f, struct locker_election, leader), LOCKER_LEADER_CHANGED);
}

enum locker_outcome locker_election_leader(
	struct locker_election *election, struct locker_reply *ret)
{
	struct locker_election *e = election;

	client_lock(e->client);
	enum locker_outcome outcome = reply_usage(ret, e->leader.state, "");
	if (ret && outcome == LOCKER_OK) {
		const struct lock_value *value = e->leader.value;
		ret->token = e->leader.token;
		ret->value_bytes = name_bytes(value->data, value->bytes);
		memcpy(ret->value, value->data, ret->value_bytes);
		ret->value[ret->value_bytes] = '\0';
	}
	client_unlock(e->client);
	return outcome;
}

/* ---- making and freeing ---- */

static enum locker_outcome make_lock(struct locker_election *e, struct locker_client *client,
	const struct locker_election_options *options)
{
	char prefix[LOCKER_VALUE_PREFIX_MAX_BYTES];
	struct locker_lock_options wish = {.key = options->key,
		.value_prefix = {.data = prefix, .bytes = options->name.bytes + 1},
		.ttl_ms = options->ttl_ms,
		.extend = true,
		.context = e};

	memcpy(prefix, options->name.data, options->name.bytes);
	prefix[options->name.bytes] = ':';
	return locker_lock_new(client, &wish, &e->lock);
}

/* Under the mutex. */
static bool start(struct locker_election *e)
{
	struct locker_client *c = e->client;

	if (timer_reserve(&c->timers) < 0)
		return false;
	e->leader.key = e->lock->key;
	if (follower_init(&e->leader) < 0) {
		timer_unreserve(&c->timers);
		return false;
	}
	c->owned++;
	e->lock->tell = lock_told;
	if (e->observe)
		follower_start(&e->leader);
	return true;
}

enum locker_outcome locker_election_new(struct locker_client *client,
	const struct locker_election_options *options, struct locker_election **ret)
{
	if (ret)
		*ret = NULL;
	if (!client || !options || !ret || !options->on_event || !options->name.data ||
		options->name.bytes == 0 || options->name.bytes > NAME_MAX_BYTES)
		return LOCKER_USAGE;
	struct locker_election *e = calloc(1, sizeof *e);
	if (!e)
		return LOCKER_MEMORY;
	e->client = client;
	e->on_event = options->on_event;
	e->context = options->context;
	e->observe = options->observe;
	e->leader =
		(struct follower){.client = client, .shown = name_bytes, .changed = leader_changed};
	e->taken.hear = election_taken;
	e->released.hear = election_released;
	e->retry.fire = stand_in_line;
	e->events.run = run_events;
	list_init(&e->events.link);
	enum locker_outcome outcome = make_lock(e, client, options);
	if (outcome != LOCKER_OK) {
		free(e);
		return outcome;
	}
	client_lock(client);
	bool started = start(e);
	client_unlock(client);
	if (!started) {
		locker_lock_free(e->lock);
		free(e);
		return LOCKER_MEMORY;
	}
	*ret = e;
	return LOCKER_OK;
}

void locker_election_free(struct locker_election *election)
{
	struct locker_election *e = election;

	if (!e)
		return;
	struct locker_client *c = e->client;
	client_lock(c);
	(void)resign(e);
	client_wait_callback(c, &e->events);
	/* That callback may have campaigned again. */
	(void)resign(e);
	list_remove(&e->events.link);
	follower_fini(&e->leader);
	timer_cancel(&c->timers, &e->retry);
	timer_unreserve(&c->timers);
	c->owned--;
	client_unlock(c);
	locker_lock_free(e->lock);
	free(e);
}

bool locker_election_valid(struct locker_election *election)
{
	return locker_lock_valid(election->lock);
}

uint64_t locker_election_token(struct locker_election *election)
{
	return locker_lock_token(election->lock);
}
