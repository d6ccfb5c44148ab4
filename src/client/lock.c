#include "client/lock.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

enum {
	RETRIES_PER_LEASE = 12,
	BATCHES_PER_LEASE = 16,
	PATIENCE_MIN_MS = 50, /* with a node; less would call every hiccup a failure */
	RETRY_MIN_MS = 5,
	LONG_WAIT_LEASES = 10,
};

/* ---- validity ----
 * Read without the mutex. The two ends are stored one after the other, and a reader may see one of
 * before and one of after: both must lie ahead, and while the lock is held they only move on, so
 * such a reader says no more than the later promise. */

static void store_until(struct locker_lock *l, const struct instant *sent_at, int64_t valid_ns)
{
	int64_t boot_ns = sent_at->boot_ns + valid_ns, raw_ns = sent_at->raw_ns + valid_ns;

	if (boot_ns > atomic_load(&l->until_boot_ns))
		atomic_store(&l->until_boot_ns, boot_ns);
	if (raw_ns > atomic_load(&l->until_raw_ns))
		atomic_store(&l->until_raw_ns, raw_ns);
}

static void invalidate(struct locker_lock *l)
{
	atomic_store(&l->until_boot_ns, INT64_MIN);
	atomic_store(&l->until_raw_ns, INT64_MIN);
}

int64_t lock_left_ns(struct locker_lock *l, const struct instant *now)
{
	int64_t boot_ns = atomic_load(&l->until_boot_ns), raw_ns = atomic_load(&l->until_raw_ns);

	if (boot_ns == INT64_MIN || raw_ns == INT64_MIN)
		return 0;
	boot_ns -= now->boot_ns;
	raw_ns -= now->raw_ns;
	return boot_ns < raw_ns ? boot_ns : raw_ns;
}

static bool is_held(struct locker_lock *l)
{
	return l->state == LOCK_HELD && lock_left_ns(l, &l->client->now) > 0;
}

/* ---- events ---- */

static void run_events(struct callback *self)
{
	struct locker_lock *l = container_of(self, struct locker_lock, events);

	pthread_mutex_lock(&l->client->mutex);
	bool pending = l->pending;
	enum locker_event event = l->event;
	enum locker_outcome reason = l->event_reason;
	l->pending = false;
	pthread_mutex_unlock(&l->client->mutex);
	/* Between its turn and this it may have been taken back. */
	if (pending)
		l->on_event(l->context, l, event, reason);
}

static void take_back_events(struct locker_lock *l)
{
	l->pending = false;
	list_remove(&l->events.link);
}

static void tell_caller(struct locker_lock *l, enum locker_event event, enum locker_outcome reason)
{
	if (!l->on_event)
		return;
	/* One that was not told yet is replaced: the end makes the risk old news. */
	list_remove(&l->events.link);
	l->pending = true;
	l->event = event;
	l->event_reason = reason;
	client_callback(l->client, &l->events);
}

/* ---- requests ---- */

static void hear(struct locker_lock *l, struct hearer **hearer, enum locker_outcome outcome,
	const struct locker_reply *reply)
{
	struct hearer *to = *hearer;
	struct locker_reply changed;

	*hearer = NULL;
	if (!to)
		return;
	if (reply)
		reply_copy(&changed, reply);
	else
		reply_usage(&changed, outcome, "");
	changed.outcome = outcome;
	to->hear(l->client, to, &changed);
}

static struct locker_command after_update(const struct locker_command *update)
{
	struct locker_command after = *update;

	after.value = update->new_value;
	return after;
}

/* A lock whose value may be the one or the other. A node begins nothing behind the second release
 * until the first has ended. */
static void release_either(struct locker_client *c, const struct locker_command *update)
{
	struct locker_command after = after_update(update);

	request_release_apart(c, &after);
	request_release_apart(c, update);
}

/* The answer to a request whose lock is gone or freed: what it may have got is given back. By token
 * where there is one; by value only where nobody else has the same. */
static void orphan_done(
	struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	bool value_is_unique = r->context != NULL;
	bool unsure = reply->outcome == LOCKER_TIMEOUT || reply->outcome == LOCKER_UNKNOWN ||
		      (reply->outcome == LOCKER_CLOSED && r->attempts > 0);
	bool has_left_line = reply->outcome == LOCKER_TIMEOUT && !r->unsure;
	struct locker_command after = after_update(&r->command);

	if (r->command.verb == LOCKER_EXTEND)
		request_release(c, &r->command, r->command.token);
	else if (r->command.verb == LOCKER_UPDATE && reply->outcome == LOCKER_OK)
		request_release(c, &after, after.token);
	else if (r->command.verb == LOCKER_UPDATE)
		release_either(c, &r->command);
	else if (reply->outcome == LOCKER_OK)
		request_release(c, &r->command, reply->token);
	else if (has_left_line && value_is_unique)
		request_release(c, &r->command, 0);
	else if (unsure && value_is_unique)
		request_release_apart(c, &r->command);
}

static struct locker_command command_of(const struct locker_lock *l, enum locker_verb verb)
{
	return (struct locker_command){.verb = verb,
		.key = l->key,
		.value = l->value,
		.token = atomic_load(&l->token),
		.ttl_ms = l->ttl_ms};
}

/* Given up now, it stays another's obstacle until its lease ends. */
static bool is_left(const struct locker_lock *l)
{
	return l->client->now_ns < l->granted_ns + l->at_least_ms * NS_PER_MS;
}

/* Others wait for the least time only, not for the rest of a longer lease. */
static void leave(struct locker_lock *l)
{
	struct locker_command command = command_of(l, LOCKER_RELEASE);
	int64_t end_ns = l->granted_ns + l->at_least_ms * NS_PER_MS;
	bool value_is_unique = !l->value_is_given && !l->updated && !l->next;
	bool is_extended = l->request && l->request->command.verb == LOCKER_EXTEND;

	if (value_is_unique && (l->until_ns > end_ns || l->may_last_ns > end_ns || is_extended))
		request_shorten(l->client, &command, end_ns, l->patience_ns);
}

static void orphan(struct locker_lock *l)
{
	struct request *r = l->request;

	if (!r)
		return;
	l->request = NULL;
	bool leave = l->state != LOCK_TAKING && is_left(l);
	r->done = r->command.verb == LOCKER_RELEASE || leave ? NULL : orphan_done;
	r->context = l->value_is_given ? NULL : r;
	/* The release waits for it, and a repetition would undo leave(). */
	r->unwanted |= r->command.verb == LOCKER_EXTEND;
	request_to_background(l->client, r);
	if (r->command.wait_ms > 0)
		request_cancel(l->client, r);
}

static void drop_queued(struct locker_lock *l, enum locker_outcome outcome)
{
	l->queued = QUEUED_NOTHING;
	free(l->queued_value);
	l->queued_value = NULL;
	hear(l, &l->queued_hearer, outcome, NULL);
}

static void forget_next(struct locker_lock *l)
{
	free(l->next);
	l->next = NULL;
	l->unsettled = false;
}

/* The masters may keep the lock for longer than the holder was told. A request under way gives it
 * back by itself. */
static void give_back_the_rest(struct locker_lock *l, enum locker_outcome reason)
{
	struct locker_command command = command_of(l, LOCKER_RELEASE);
	bool is_another = reason == LOCKER_NOTOWNER || reason == LOCKER_NOTFOUND;

	if (is_another)
		return;
	if (is_left(l))
		leave(l);
	else if (!l->request && l->may_last_ns > l->client->now_ns)
		request_release(l->client, &command, command.token);
}

/* The lease is over, or the nodes say that the lock is another's. */
static void lose(struct locker_lock *l, enum locker_outcome reason)
{
	invalidate(l);
	l->state = LOCK_IDLE;
	timer_cancel(&l->client->timers, &l->timer);
	give_back_the_rest(l, reason);
	orphan(l);
	forget_next(l);
	l->tell(l, LOCKER_GONE, reason);
	hear(l, &l->hearer, LOCKER_LOST, NULL);
	drop_queued(l, LOCKER_LOST);
}

static void lock_extended(
	struct locker_client *c, struct request *r, const struct locker_reply *reply);
static void lock_updated(
	struct locker_client *c, struct request *r, const struct locker_reply *reply);
static void lock_released(
	struct locker_client *c, struct request *r, const struct locker_reply *reply);

static struct locker_command update_of(const struct locker_lock *l)
{
	struct locker_command command = command_of(l, LOCKER_UPDATE);

	command.new_value = (struct locker_bytes){.data = l->next->data, .bytes = l->next->bytes};
	return command;
}

/* LOCKER_OK or LOCKER_MEMORY; @hearer is kept on success only. */
static enum locker_outcome send(struct locker_lock *l, const struct locker_command *command,
	int64_t timeout_ns, int64_t answer_ns, request_fn done, struct hearer *hearer)
{
	struct locker_client *c = l->client;
	struct request *r =
		command->verb == LOCKER_UPDATE
			? request_update(c, command, l->unsettled, timeout_ns, answer_ns, done, l)
			: request_submit(c, command, timeout_ns, answer_ns, done, l);

	if (!r)
		return LOCKER_MEMORY;
	r->of_lock = true;
	l->request = r;
	l->hedge_ns = NEVER_NS;
	l->hearer = hearer;
	return LOCKER_OK;
}

static enum locker_outcome send_release(struct locker_lock *l, struct hearer *hearer)
{
	struct locker_command command = command_of(l, LOCKER_RELEASE);
	enum locker_outcome outcome =
		send(l, &command, l->client->call_ns, l->patience_ns, lock_released, hearer);

	if (outcome == LOCKER_OK)
		l->request->gives_up = true;
	else
		l->state = LOCK_IDLE;
	return outcome;
}

static void schedule(struct locker_lock *l)
{
	int64_t at_ns = l->until_ns;

	if (!l->warned && l->until_ns - l->risk_ns < at_ns)
		at_ns = l->until_ns - l->risk_ns;
	if (l->extend && !l->request && l->extend_ns < at_ns)
		at_ns = l->extend_ns;
	if (l->request && l->hedge_ns < at_ns)
		at_ns = l->hedge_ns;
	timer_set(&l->client->timers, &l->timer, at_ns);
}

/* The caller chooses when to extend, so the lease may be nearly over. A second node gets half of
 * what is left. */
static enum locker_outcome send_extend(struct locker_lock *l, int64_t ttl_ms, struct hearer *hearer)
{
	const struct locker_client *c = l->client;
	struct locker_command command = command_of(l, LOCKER_EXTEND);
	int64_t alone_ns = (l->until_ns - c->now_ns) / 2;

	if (alone_ns < PATIENCE_MIN_MS * NS_PER_MS)
		alone_ns = PATIENCE_MIN_MS * NS_PER_MS;
	command.ttl_ms = ttl_ms;
	enum locker_outcome outcome =
		send(l, &command, c->call_ns, c->answer_ns, lock_extended, hearer);
	if (c->n_nodes > 1) {
		l->hedge_ns = c->now_ns + alone_ns;
		schedule(l);
	}
	return outcome;
}

/* No extension goes out meanwhile, so it ends while there is still time for one. None can follow
 * an update that is unsettled, so its repetition has the whole lease. */
static enum locker_outcome send_update(struct locker_lock *l, struct hearer *hearer)
{
	struct locker_command command = update_of(l);
	int64_t timeout_ns = (l->until_ns - l->client->now_ns) / (l->unsettled ? 1 : 2);

	if (timeout_ns < NS_PER_MS)
		timeout_ns = NS_PER_MS;
	if (timeout_ns > l->client->call_ns)
		timeout_ns = l->client->call_ns;
	return send(l, &command, timeout_ns, l->patience_ns, lock_updated, hearer);
}

/* What had to wait for another request of this lock. */
static void send_queued(struct locker_lock *l)
{
	enum lock_queued queued = l->queued;
	struct hearer *hearer = l->queued_hearer;
	enum locker_outcome outcome = LOCKER_OK;

	if (queued == QUEUED_NOTHING)
		return;
	l->queued = QUEUED_NOTHING;
	l->queued_hearer = NULL;
	if (queued == QUEUED_UPDATE) {
		l->next = l->queued_value;
		l->queued_value = NULL;
		outcome = send_update(l, hearer);
	} else if (queued == QUEUED_EXTEND) {
		outcome = send_extend(l, l->queued_ttl_ms, hearer);
	} else {
		outcome = send_release(l, hearer);
	}
	if (outcome == LOCKER_OK)
		return;
	if (queued == QUEUED_UPDATE)
		forget_next(l);
	hear(l, &hearer, outcome, NULL);
}

/* ---- keeping it ---- */

static void promised(struct locker_lock *l, const struct request *r, int64_t valid_ms)
{
	int64_t ttl_ns = l->ttl_ms * NS_PER_MS;

	store_until(l, &r->sent_at, valid_ms * NS_PER_MS);
	l->until_ns = l->client->now_ns + lock_left_ns(l, &l->client->now);
	l->extend_ns = l->until_ns - 2 * ttl_ns / 3;
	/* A long first lease must not hide that the lock was broken. */
	if (l->at_least_ms > 0 && l->extend_ns > l->client->now_ns + ttl_ns / 3)
		l->extend_ns = l->client->now_ns + ttl_ns / 3;
	/* Locks of one lease come due together, and are extended by one write. */
	l->extend_ns -= l->extend_ns % (ttl_ns / BATCHES_PER_LEASE);
	l->warned = false;
	take_back_events(l); /* a risk that is over was not told yet */
	l->reason = LOCKER_LOST;
	client_look_up_spares(l->client);
	schedule(l);
}

/* A dial has as long as earlier ones took. These may have been slow because this node is sick. */
static void hedge_slow_dial(struct locker_lock *l)
{
	const struct locker_client *c = l->client;
	int64_t alone_ns = l->patience_ns / 3 * 4;

	if (l->request->conn->state != CONN_READY && conn_least_dial_ns(c) > alone_ns)
		l->hedge_ns = c->now_ns + alone_ns;
}

static void extend_by_itself(struct locker_lock *l)
{
	struct locker_client *c = l->client;
	struct locker_command command = command_of(l, LOCKER_EXTEND);
	int64_t retry_ns = l->ttl_ms * NS_PER_MS / RETRIES_PER_LEASE;
	if (retry_ns < RETRY_MIN_MS * NS_PER_MS)
		retry_ns = RETRY_MIN_MS * NS_PER_MS;
	l->extend_ns = c->now_ns + retry_ns;
	int64_t left_ns = l->until_ns - c->now_ns;
	if (l->next)
		(void)send_update(l, NULL);
	else if (send(l, &command, left_ns, l->patience_ns, lock_extended, NULL) == LOCKER_OK)
		hedge_slow_dial(l);
}

static void lock_timer(struct locker_client *c, struct timer *t)
{
	struct locker_lock *l = container_of(t, struct locker_lock, timer);

	if (!is_held(l)) {
		lose(l, l->reason);
		return;
	}
	/* The client's time runs ahead of both clocks, where a reading of them is interrupted. */
	l->until_ns = c->now_ns + lock_left_ns(l, &c->now);
	if (!l->warned && c->now_ns >= l->until_ns - l->risk_ns) {
		l->warned = true;
		l->tell(l, LOCKER_AT_RISK, l->reason);
	}
	if (l->extend && !l->request && c->now_ns >= l->extend_ns)
		extend_by_itself(l);
	if (l->request && c->now_ns >= l->hedge_ns) {
		l->hedge_ns = NEVER_NS;
		(void)request_hedge(c, l->request);
	}
	/* A promise that came meanwhile has set it already, to the same. */
	schedule(l);
}

static void lock_extended(
	struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct locker_lock *l = r->context;
	enum locker_outcome outcome = reply->outcome;
	int64_t end_ns = c->now_ns + r->command.ttl_ms * NS_PER_MS;

	l->request = NULL;
	if (l->state == LOCK_RELEASING) {
		hear(l, &l->hearer, outcome, reply);
		send_queued(l);
		return;
	}
	if (outcome == LOCKER_NOTOWNER || outcome == LOCKER_NOTFOUND) {
		hear(l, &l->hearer, outcome, reply);
		lose(l, outcome);
		return;
	}
	/* An answer that comes after the end does not revive it: somebody may have asked, and been
	 * told that it is over. */
	if (!is_held(l)) {
		l->may_last_ns = end_ns;
		lose(l, outcome == LOCKER_OK ? l->reason : outcome);
		return;
	}
	if (outcome == LOCKER_OK) {
		promised(l, r, reply->valid_ms);
	} else {
		if (outcome == LOCKER_UNKNOWN && end_ns > l->may_last_ns)
			l->may_last_ns = end_ns;
		l->reason = outcome;
		schedule(l);
	}
	hear(l, &l->hearer, outcome, reply);
	send_queued(l);
}

/* True: it is known which value the lock has. */
static bool settle(struct locker_lock *l, enum locker_outcome outcome)
{
	l->unsettled = !outcome_is_clear(outcome) && (l->unsettled || outcome == LOCKER_UNKNOWN);
	if (l->unsettled)
		return false;
	if (outcome == LOCKER_OK) {
		free(l->updated);
		l->updated = l->next;
		l->next = NULL;
		l->value =
			(struct locker_bytes){.data = l->updated->data, .bytes = l->updated->bytes};
	}
	forget_next(l);
	return true;
}

/* What waits for that cannot be done. */
static void not_settled(struct locker_lock *l, enum locker_outcome outcome)
{
	if (l->state == LOCK_RELEASING) {
		struct locker_command update = update_of(l);
		release_either(l->client, &update);
		forget_next(l);
		l->state = LOCK_IDLE;
	}
	drop_queued(l, outcome);
}

static void lock_updated(
	struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct locker_lock *l = r->context;
	enum locker_outcome outcome = reply->outcome;
	bool settled = settle(l, outcome);

	l->request = NULL;
	if (l->state != LOCK_RELEASING) {
		bool is_another = outcome == LOCKER_NOTOWNER || outcome == LOCKER_NOTFOUND;
		if (is_another || !is_held(l)) {
			if (!is_another)
				release_either(c, &r->command);
			hear(l, &l->hearer, is_another ? outcome : LOCKER_LOST, reply);
			lose(l, is_another ? outcome : l->reason);
			return;
		}
		if (outcome != LOCKER_OK)
			l->reason = outcome;
		else if (!l->hearer && l->queued == QUEUED_NOTHING)
			l->extend_ns = c->now_ns; /* which had to wait for this */
		schedule(l);
	}
	hear(l, &l->hearer, outcome, reply);
	if (settled)
		send_queued(l);
	else
		not_settled(l, LOCKER_UNKNOWN);
}

static void lock_released(
	struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct locker_lock *l = r->context;

	l->request = NULL;
	l->state = LOCK_IDLE;
	hear(l, &l->hearer, reply->outcome, reply);
}

/* Clocks may drift apart during a wait, and the node takes that off the grant: by default a whole
 * lease for a wait of 500. The grant also lacks the time that the LOCK lay unread at a node that
 * hung. The masters keep the whole lease, so an extension brings it back. Without a wait the
 * grant gets one only if that would be due at once anyway. */
static bool is_worn(
	const struct locker_lock *l, const struct request *r, const struct locker_reply *reply)
{
	int64_t ttl_ms = r->command.ttl_ms;
	int64_t least_ms =
		reply->valid_ms > LONG_WAIT_LEASES * ttl_ms ? ttl_ms / 3 * 2 : l->ttl_ms / 3;
	bool is_due = r->command.verb == LOCKER_LOCK && l->extend && reply->left_ms > 0;

	return reply->outcome == LOCKER_OK && (r->command.wait_ms > 0 || is_due) &&
	       reply->left_ms < least_ms;
}

/* @r: the LOCK, or the EXTEND of a grant that is worn. */
static void lock_taken(struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct locker_lock *l = r->context;
	enum locker_outcome outcome = reply->outcome;

	l->request = NULL;
	if (is_worn(l, r, reply)) {
		struct locker_command extend = command_of(l, LOCKER_EXTEND);
		extend.token = reply->token;
		extend.ttl_ms = r->command.ttl_ms;
		if (send(l, &extend, c->call_ns, l->patience_ns, lock_taken, l->hearer) ==
			LOCKER_OK)
			return;
	}
	l->state = LOCK_IDLE;
	if (outcome == LOCKER_OK && reply->left_ms > 0) {
		l->state = LOCK_HELD;
		l->granted_ns = c->now_ns;
		l->may_last_ns = 0;
		atomic_store(&l->token, reply->token);
		promised(l, r, reply->valid_ms);
	} else {
		r->context = l->value_is_given ? NULL : r;
		orphan_done(c, r, reply);
	}
	if ((outcome == LOCKER_OK || r->command.verb == LOCKER_EXTEND) && l->state == LOCK_IDLE)
		outcome = LOCKER_LOST;
	hear(l, &l->hearer, outcome, reply);
}

/* ---- operations: under the mutex ---- */

/* For the next grant: the one that was given, or a new one. False: there is no randomness. */
static bool take_value(struct locker_lock *l)
{
	uint8_t random[LOCK_RANDOM_BYTES];
	char *to = (char *)l->text + l->key.bytes;
	size_t prefix = l->prefix_bytes;

	free(l->updated);
	l->updated = NULL;
	l->value = (struct locker_bytes){.data = to, .bytes = prefix};
	if (l->value_is_given)
		return true;
	while (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random)
		if (errno != EINTR)
			return false;
	for (size_t i = 0; i < sizeof random; i++)
		(void)snprintf(to + prefix + 2 * i, 3, "%02x", random[i]);
	l->value.bytes += 2 * sizeof random;
	return true;
}

void lock_check(struct locker_lock *l)
{
	if (l->state == LOCK_HELD && !is_held(l))
		lose(l, l->reason);
}

enum locker_outcome lock_begin_acquire(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer)
{
	const char *why;

	lock_check(l);
	if (l->state != LOCK_IDLE)
		return LOCKER_USAGE;
	if (!take_value(l))
		return LOCKER_MEMORY;
	struct locker_command command = command_of(l, LOCKER_LOCK);
	command.wait_ms = wish->wait_ms;
	command.token = 0;
	if (command.ttl_ms < l->at_least_ms)
		command.ttl_ms = l->at_least_ms;
	if (command_check(&command, &why) != LOCKER_OK)
		return LOCKER_USAGE;
	l->state = LOCK_TAKING;
	take_back_events(l);
	enum locker_outcome outcome =
		send(l, &command, l->client->call_ns, l->client->answer_ns, lock_taken, hearer);
	if (outcome != LOCKER_OK) {
		l->state = LOCK_IDLE;
		return outcome;
	}
	l->request->once = l->value_is_shared;
	l->request->anew = l->value_is_given; /* the RELEASE of the last grant may be on its way */
	return LOCKER_OK;
}

void lock_cancel(struct locker_lock *l)
{
	if (l->state != LOCK_TAKING)
		return;
	orphan(l);
	l->state = LOCK_IDLE;
	l->hearer = NULL;
}

/* LOCKER_OK: there is a lock to do something with. */
static enum locker_outcome check_held(struct locker_lock *l)
{
	lock_check(l);
	if (l->state == LOCK_IDLE)
		return LOCKER_LOST;
	bool busy = l->hearer || l->queued;
	return l->state == LOCK_HELD && !busy ? LOCKER_OK : LOCKER_USAGE;
}

/* Now, or behind what is under way. */
static enum locker_outcome queue(
	struct locker_lock *l, enum lock_queued what, struct hearer *hearer)
{
	l->queued = what;
	l->queued_hearer = hearer;
	if (l->request)
		return LOCKER_OK;
	if (!l->next)
		send_queued(l);
	else if (send_update(l, NULL) != LOCKER_OK)
		not_settled(l, LOCKER_MEMORY);
	return LOCKER_OK;
}

enum locker_outcome lock_begin_extend(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer)
{
	if (wish->ttl_ms < 1 || wish->ttl_ms > LEASE_MAX_MS)
		return LOCKER_USAGE;
	enum locker_outcome outcome = check_held(l);
	if (outcome != LOCKER_OK)
		return outcome;
	l->queued_ttl_ms = wish->ttl_ms;
	return queue(l, QUEUED_EXTEND, hearer);
}

enum locker_outcome lock_begin_update(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer)
{
	if (wish->value.bytes > 0 && !wish->value.data)
		return LOCKER_USAGE;
	if (wish->value.bytes > LOCKER_VALUE_MAX_BYTES)
		return LOCKER_LIMIT;
	enum locker_outcome outcome = check_held(l);
	if (outcome != LOCKER_OK)
		return outcome;
	struct lock_value *value = malloc(sizeof *value + wish->value.bytes);
	if (!value)
		return LOCKER_MEMORY;
	value->bytes = wish->value.bytes;
	if (value->bytes > 0)
		memcpy(value->data, wish->value.data, value->bytes);
	l->queued_value = value;
	return queue(l, QUEUED_UPDATE, hearer);
}

enum locker_outcome lock_begin_release(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer)
{
	enum locker_outcome outcome = check_held(l);

	if (outcome != LOCKER_OK)
		return outcome;
	invalidate(l);
	l->state = LOCK_RELEASING;
	timer_cancel(&l->client->timers, &l->timer);
	take_back_events(l);
	if (!is_left(l))
		return queue(l, QUEUED_RELEASE, hearer);
	leave(l);
	orphan(l);
	forget_next(l);
	l->state = LOCK_IDLE;
	hear(l, &hearer, LOCKER_OK, NULL);
	return LOCKER_OK;
}

/* ---- beginning and end ---- */

void lock_init(struct locker_lock *l)
{
	int64_t ttl_ns = l->ttl_ms * NS_PER_MS;

	/* A third of the lease is over when it is extended first. */
	l->patience_ns = l->risk_ns > 0 ? (ttl_ns * 2 / 3 - l->risk_ns) / 3 : ttl_ns / 4;
	if (l->patience_ns > ttl_ns / 4)
		l->patience_ns = ttl_ns / 4;
	if (l->patience_ns < PATIENCE_MIN_MS * NS_PER_MS)
		l->patience_ns = PATIENCE_MIN_MS * NS_PER_MS;
	if (l->patience_ns > l->client->answer_ns)
		l->patience_ns = l->client->answer_ns;
	if (l->risk_ns == 0)
		l->risk_ns = ttl_ns / 3;
	l->timer.fire = lock_timer;
	l->tell = tell_caller;
	l->events.run = run_events;
	list_init(&l->events.link);
	invalidate(l);
}

void lock_fini(struct locker_lock *l)
{
	struct locker_client *c = l->client;

	invalidate(l);
	if (l->state == LOCK_HELD && is_left(l)) {
		leave(l);
	} else if (l->state == LOCK_HELD && !l->request) {
		struct locker_command command =
			l->next ? update_of(l) : command_of(l, LOCKER_RELEASE);
		if (l->next)
			release_either(c, &command);
		else
			request_release(c, &command, command.token);
	}
	orphan(l);
	hear(l, &l->hearer, LOCKER_CLOSED, NULL);
	drop_queued(l, LOCKER_CLOSED);
	forget_next(l);
	free(l->updated);
	timer_cancel(&c->timers, &l->timer);
}
