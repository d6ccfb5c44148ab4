#include "holder.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "login.h"

enum {
	TIMEOUT_MAX_MS = 12 * 3600 * 1000,
	WAIT_SLICE_MS = 3600000,
	REFUSED_MS = 2000,  /* between two logins of a candidate that is refused */
	PAUSE_MS = 250,     /* when no node could help; and up to twice as long */
	RIVALS_MAX = 8,     /* how often it gives way to others who ask at the same time */
	RELEASE_MS = 2000,  /* for giving the lock back */
	LEASE_LOOK_MS = 10, /* at most so often */
};

int64_t lease_left_ns(const struct lease *l)
{
	return l->valid_ns - elapsed_ns(l->since);
}

/* ---- on the client's thread ---- */

static void tell_news(struct holder *h)
{
	uint64_t one = 1;

	(void)!write(h->news_fd, &one, sizeof one);
}

static void on_reply(void *context, const struct locker_reply *reply)
{
	struct holder *h = context;

	pthread_mutex_lock(&h->mutex);
	h->replied = true;
	h->outcome = reply->outcome;
	h->gone = false; /* that was of an earlier grant */
	h->reason = LOCKER_OK;
	memcpy(h->message, reply->message, sizeof h->message);
	pthread_mutex_unlock(&h->mutex);
	tell_news(h);
}

static void on_event(void *context, struct locker_lock *lock, enum locker_event event,
	enum locker_outcome reason)
{
	struct holder *h = context;

	pthread_mutex_lock(&h->mutex);
	h->gone = event == LOCKER_GONE;
	h->reason = reason;
	pthread_mutex_unlock(&h->mutex);
	tell_news(h);
}

/* ---- taking it ---- */

static int64_t wait_left_ms(const struct holder *h)
{
	if (h->options.wait_ms == WAIT_FOREVER)
		return WAIT_SLICE_MS;
	int64_t left_ms = h->options.wait_ms - elapsed_ns(h->begun) / NS_PER_MS;
	if (left_ms > WAIT_SLICE_MS)
		return WAIT_SLICE_MS;
	return left_ms > 0 ? left_ms : 0;
}

static void pause_for(struct holder *h, int64_t ms)
{
	h->pauses = true;
	h->pause_begun = instant_now();
	h->pause_ns = ms * NS_PER_MS;
}

static void acquire(struct holder *h)
{
	h->pauses = false;
	enum locker_outcome outcome = locker_acquire_async(h->lock, wait_left_ms(h), on_reply, h);
	if (outcome == LOCKER_OK)
		return;
	/* It has just ended, or there is no memory now. */
	bool again = wait_left_ms(h) > 0 || ++h->rivals <= RIVALS_MAX;
	if (outcome == LOCKER_MEMORY || !again)
		(void)snprintf(h->why, sizeof h->why, "%s", locker_outcome_sentence(outcome));
	if (again)
		pause_for(h, PAUSE_MS);
	else
		h->state = HOLDER_REFUSED;
}

/* What is asked for is too much for every node, or makes no sense to any. */
static bool is_hopeless(enum locker_outcome outcome, const char *message)
{
	if (outcome == LOCKER_LIMIT)
		return !strstr(message, "retry later");
	return outcome == LOCKER_REFUSED || outcome == LOCKER_USAGE;
}

/* A refusal at the start is a mistake in the options. Later a password or a certificate is most
 * likely being replaced. */
static bool outlasts_refusal(const struct holder *h)
{
	return h->options.wait_ms == WAIT_FOREVER &&
	       (h->has_led || elapsed_ns(h->begun) / NS_PER_MS / 2 > h->options.timeout_ms);
}

static void take_reply(struct holder *h, enum locker_outcome outcome, const char *message)
{
	bool said = outcome < LOCKER_CONNECT; /* by a node */

	if (outcome == LOCKER_OK) {
		h->state = HOLDER_HOLDS;
		h->why[0] = '\0';
		h->value[locker_lock_value(h->lock, h->value, sizeof h->value - 1)] = '\0';
		return;
	}
	if (outcome == LOCKER_HELD && wait_left_ms(h) > 0) {
		acquire(h);
		return;
	}
	if (outcome == LOCKER_BUSY && ++h->rivals <= RIVALS_MAX) {
		pause_for(h, random() % PAUSE_MS);
		return;
	}
	bool named = said && outcome != LOCKER_HELD && outcome != LOCKER_REFUSED;
	(void)snprintf(h->why, sizeof h->why, "%s%s%s", named ? locker_outcome_word(outcome) : "",
		named && *message ? " " : "",
		*message ? message : locker_outcome_sentence(outcome));
	if (outcome == LOCKER_REFUSED && outlasts_refusal(h))
		pause_for(h, REFUSED_MS);
	else if (wait_left_ms(h) > 0 && !is_hopeless(outcome, message))
		pause_for(h, PAUSE_MS + random() % PAUSE_MS);
	else
		h->state = HOLDER_REFUSED;
}

bool holder_seek_again(struct holder *h)
{
	if (wait_left_ms(h) == 0)
		return false;
	h->state = HOLDER_SEEKS;
	acquire(h);
	tell_news(h); /* the time of the next look has changed */
	return true;
}

/* ---- keeping it ---- */

/* Since before the question: so the end that it gives is never too late. */
static void look_at_lease(struct holder *h)
{
	struct instant now = instant_now();

	h->lease = (struct lease){
		.since = now, .valid_ns = locker_lock_remaining_ms(h->lock) * NS_PER_MS};
	/* With less than a millisecond left the library may yet extend it. */
	if (h->lease.valid_ns == 0 && !locker_lock_valid(h->lock))
		h->state = HOLDER_LOST;
}

/* As the reason of an event, LOCKER_LOST only says that no extension has failed yet. */
static const char *why_not_extended(enum locker_outcome reason)
{
	if (reason == LOCKER_REFUSED)
		return "the nodes refuse the login or the extension: look at the user's rights "
		       "and password";
	return reason == LOCKER_LOST ? "no extension was confirmed in time"
				     : locker_outcome_sentence(reason);
}

int64_t holder_look(struct holder *h)
{
	char message[sizeof h->message];
	uint64_t news;

	(void)!read(h->news_fd, &news, sizeof news);
	pthread_mutex_lock(&h->mutex);
	bool replied = h->replied, gone = h->gone;
	enum locker_outcome outcome = h->outcome, reason = h->reason;
	memcpy(message, h->message, sizeof message);
	h->replied = false;
	pthread_mutex_unlock(&h->mutex);

	if (replied && h->state == HOLDER_SEEKS)
		take_reply(h, outcome, message);
	if (h->state == HOLDER_HOLDS) {
		if (reason != LOCKER_OK)
			(void)snprintf(h->why, sizeof h->why, "%s", why_not_extended(reason));
		look_at_lease(h);
		if (gone)
			h->state = HOLDER_LOST;
		/* An extension is no news. */
		int64_t half_ns = h->lease.valid_ns / 2;
		return half_ns > LEASE_LOOK_MS * NS_PER_MS ? half_ns : LEASE_LOOK_MS * NS_PER_MS;
	}
	if (!h->pauses)
		return INT64_MAX;
	int64_t left_ns = h->pause_ns - elapsed_ns(h->pause_begun);
	if (left_ns > 0)
		return left_ns;
	acquire(h);
	return h->pauses ? h->pause_ns : INT64_MAX;
}

/* ---- beginning and end ---- */

/* Host and process for people; the library makes it the only one. */
static void make_prefix(char *ret, size_t bytes)
{
	char host[64];

	if (gethostname(host, sizeof host) < 0)
		host[0] = '\0';
	host[sizeof host - 1] = '\0';
	(void)snprintf(ret, bytes, "%.48s:%ld:", host, (long)getpid());
}

static int make_lock(struct holder *h)
{
	const struct holder_options *o = &h->options;
	int64_t timeout_ms = o->timeout_ms < TIMEOUT_MAX_MS ? o->timeout_ms : TIMEOUT_MAX_MS;
	char prefix[LOCKER_VALUE_PREFIX_MAX_BYTES + 1];

	make_prefix(prefix, sizeof prefix);
	const struct locker_client_options client = {.nodes = o->nodes,
		.client_name = "",
		.connect_timeout_ms = timeout_ms,
		.answer_timeout_ms = timeout_ms,
		.call_timeout_ms = 2 * timeout_ms};
	const struct locker_lock_options lock = {.key = locker_text(o->key),
		.value = locker_text(o->value),
		.value_prefix = locker_text(prefix),
		.ttl_ms = o->ttl_ms,
		.extend = true,
		.risk_ms = o->risk_ms,
		.on_event = on_event,
		.context = h};
	enum locker_outcome outcome = locker_client_new(&client, &h->client);
	if (outcome == LOCKER_OK) {
		outcome = login_apply(h->client);
		if (outcome != LOCKER_OK && outcome != LOCKER_MEMORY)
			return -EACCES;
	}
	if (outcome == LOCKER_OK)
		outcome = locker_lock_new(h->client, &lock, &h->lock);
	if (outcome != LOCKER_OK)
		return outcome == LOCKER_MEMORY ? -ENOMEM : -EINVAL;
	if (o->value)
		locker_lock_share_value(h->lock);
	locker_lock_hold_at_least(h->lock, o->at_least_ms);
	return 0;
}

int holder_start(struct holder *h, const struct holder_options *options, struct instant begun)
{
	*h = (struct holder){.options = *options,
		.begun = begun,
		.news_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
	if (h->news_fd < 0)
		return -errno;
	srandom((unsigned)getpid());
	pthread_mutex_init(&h->mutex, NULL);
	int r = make_lock(h);
	if (r == 0)
		acquire(h);
	else
		holder_end(h);
	return r;
}

void holder_forget_at_least(struct holder *h)
{
	locker_lock_hold_at_least(h->lock, 0);
}

bool holder_end(struct holder *h)
{
	struct instant begun = instant_now();
	struct pollfd news = {.fd = h->news_fd, .events = POLLIN};
	int64_t left_ms = RELEASE_MS;
	bool released = !h->lock, confirmed = true;

	if (h->lock && h->state == HOLDER_HOLDS)
		released = locker_release_async(h->lock, on_reply, h) != LOCKER_OK;
	while (h->state == HOLDER_HOLDS && !released && left_ms > 0) {
		(void)poll(&news, 1, (int)left_ms);
		(void)!read(h->news_fd, &(uint64_t){}, sizeof(uint64_t));
		pthread_mutex_lock(&h->mutex);
		released = h->replied;
		confirmed = released && (h->outcome == LOCKER_OK || h->outcome == LOCKER_NOTFOUND ||
						h->outcome == LOCKER_NOTOWNER);
		pthread_mutex_unlock(&h->mutex);
		left_ms = RELEASE_MS - elapsed_ns(begun) / NS_PER_MS;
	}
	locker_lock_free(h->lock);
	(void)locker_client_free(h->client);
	pthread_mutex_destroy(&h->mutex);
	close(h->news_fd);
	return confirmed;
}
