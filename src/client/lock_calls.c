#include <stdlib.h>

#include "client/lock.h"

/* What the caller has of a lock: lock.c is the lock itself. */

/* ---- operations, blocking and called back ---- */

typedef enum locker_outcome (*begin_fn)(
	struct locker_lock *l, const struct lock_wish *wish, struct hearer *hearer);

static enum locker_outcome begin_and_wait(
	struct locker_lock *l, begin_fn begin, struct lock_wish wish, struct locker_reply *ret)
{
	struct locker_client *c = l->client;
	enum locker_outcome outcome = LOCKER_USAGE;
	struct waiter w;

	waiter_init(&w, ret);
	client_lock(c);
	if (!client_in_callback(c))
		outcome = begin(l, &wish, &w.hearer);
	if (outcome == LOCKER_OK)
		outcome = waiter_wait(c, &w);
	else
		reply_usage(ret, outcome, locker_outcome_sentence(outcome));
	client_unlock(c);
	return outcome;
}

static enum locker_outcome begin_and_call(struct locker_lock *l, begin_fn begin,
	struct lock_wish wish, locker_reply_fn fn, void *context)
{
	if (!fn)
		return LOCKER_USAGE;
	struct hearer *callee = callee_new(fn, context);
	if (!callee)
		return LOCKER_MEMORY;
	client_lock(l->client);
	enum locker_outcome outcome = begin(l, &wish, callee);
	client_unlock(l->client);
	if (outcome != LOCKER_OK)
		callee_free(callee);
	return outcome;
}

enum locker_outcome locker_acquire(
	struct locker_lock *lock, int64_t wait_ms, struct locker_reply *ret)
{
	return begin_and_wait(
		lock, lock_begin_acquire, (struct lock_wish){.wait_ms = wait_ms}, ret);
}

enum locker_outcome locker_acquire_async(
	struct locker_lock *lock, int64_t wait_ms, locker_reply_fn fn, void *context)
{
	return begin_and_call(
		lock, lock_begin_acquire, (struct lock_wish){.wait_ms = wait_ms}, fn, context);
}

enum locker_outcome locker_extend(
	struct locker_lock *lock, int64_t ttl_ms, struct locker_reply *ret)
{
	return begin_and_wait(lock, lock_begin_extend, (struct lock_wish){.ttl_ms = ttl_ms}, ret);
}

enum locker_outcome locker_extend_async(
	struct locker_lock *lock, int64_t ttl_ms, locker_reply_fn fn, void *context)
{
	return begin_and_call(
		lock, lock_begin_extend, (struct lock_wish){.ttl_ms = ttl_ms}, fn, context);
}

enum locker_outcome locker_update(
	struct locker_lock *lock, struct locker_bytes value, struct locker_reply *ret)
{
	return begin_and_wait(lock, lock_begin_update, (struct lock_wish){.value = value}, ret);
}

enum locker_outcome locker_update_async(
	struct locker_lock *lock, struct locker_bytes value, locker_reply_fn fn, void *context)
{
	return begin_and_call(
		lock, lock_begin_update, (struct lock_wish){.value = value}, fn, context);
}

enum locker_outcome locker_release(struct locker_lock *lock, struct locker_reply *ret)
{
	return begin_and_wait(lock, lock_begin_release, (struct lock_wish){}, ret);
}

enum locker_outcome locker_release_async(
	struct locker_lock *lock, locker_reply_fn fn, void *context)
{
	const struct lock_wish wish = {};
	enum locker_outcome outcome = begin_and_call(lock, lock_begin_release, wish, fn, context);

	if (outcome == LOCKER_MEMORY) { /* for the callback: the lock ends all the same */
		client_lock(lock->client);
		(void)lock_begin_release(lock, &wish, NULL);
		client_unlock(lock->client);
	}
	return outcome;
}

/* ---- making, freeing, asking ---- */

enum locker_outcome locker_lock_new(struct locker_client *client,
	const struct locker_lock_options *options, struct locker_lock **ret)
{
	if (ret)
		*ret = NULL;
	if (!client || !options || !ret)
		return LOCKER_USAGE;
	struct locker_command would_send = {.verb = LOCKER_LOCK,
		.key = options->key,
		.value = options->value,
		.ttl_ms = options->ttl_ms};
	bool given = options->value.bytes > 0;
	struct locker_bytes head = given                             ? options->value
				   : options->value_prefix.bytes > 0 ? options->value_prefix
								     : locker_text(client->prefix);
	const char *why;

	enum locker_outcome bad = command_check(&would_send, &why);
	if (bad != LOCKER_OK)
		return bad;
	if (!head.data || options->risk_ms < 0 || options->risk_ms > options->ttl_ms ||
		(!given && head.bytes > LOCKER_VALUE_PREFIX_MAX_BYTES))
		return LOCKER_USAGE;
	size_t bytes = options->key.bytes + head.bytes + (size_t)2 * LOCK_RANDOM_BYTES + 1;
	struct locker_lock *l = calloc(1, sizeof *l + bytes);
	if (!l)
		return LOCKER_MEMORY;
	l->client = client;
	l->ttl_ms = options->ttl_ms;
	l->risk_ns = options->risk_ms * NS_PER_MS;
	l->extend = options->extend;
	l->on_event = options->on_event;
	l->context = options->context;
	l->value_is_given = given;
	l->prefix_bytes = head.bytes;
	memcpy(l->text, options->key.data, options->key.bytes);
	if (head.bytes > 0)
		memcpy(l->text + options->key.bytes, head.data, head.bytes);
	l->key = (struct locker_bytes){.data = l->text, .bytes = options->key.bytes};
	l->value = (struct locker_bytes){.data = l->text + options->key.bytes, .bytes = head.bytes};
	lock_init(l);
	client_lock(client);
	int r = timer_reserve(&client->timers);
	client->owned += r == 0;
	client_unlock(client);
	if (r < 0) {
		free(l);
		return LOCKER_MEMORY;
	}
	*ret = l;
	return LOCKER_OK;
}

void locker_lock_free(struct locker_lock *lock)
{
	if (!lock)
		return;
	struct locker_client *c = lock->client;
	client_lock(c);
	client_wait_callback(c, &lock->events);
	lock_fini(lock);
	timer_unreserve(&c->timers);
	c->owned--;
	client_unlock(c);
	free(lock);
}

bool locker_lock_valid(struct locker_lock *lock)
{
	struct locker_client *c = lock->client;
	struct instant now;

	if (atomic_load(&lock->until_boot_ns) == INT64_MIN)
		return false;
	c->clock.read(c->clock.context, &now);
	if (lock_left_ns(lock, &now) > 0)
		return true;
	client_lock(c);
	lock_check(lock);
	bool valid = lock->state == LOCK_HELD;
	client_unlock(c);
	return valid;
}

int64_t locker_lock_remaining_ms(struct locker_lock *lock)
{
	struct instant now;

	if (!locker_lock_valid(lock))
		return 0;
	lock->client->clock.read(lock->client->clock.context, &now);
	int64_t ns = lock_left_ns(lock, &now);
	return ns > 0 ? ns / NS_PER_MS : 0;
}

void locker_lock_share_value(struct locker_lock *lock)
{
	client_lock(lock->client);
	lock->value_is_shared = lock->value_is_given;
	client_unlock(lock->client);
}

void locker_lock_hold_at_least(struct locker_lock *lock, int64_t ms)
{
	client_lock(lock->client);
	lock->at_least_ms = ms;
	client_unlock(lock->client);
}

size_t locker_lock_value(struct locker_lock *lock, void *ret, size_t bytes)
{
	client_lock(lock->client);
	size_t n = lock->value.bytes;
	if (n > 0 && bytes > 0)
		memcpy(ret, lock->value.data, n < bytes ? n : bytes);
	client_unlock(lock->client);
	return n;
}

uint64_t locker_lock_token(struct locker_lock *lock)
{
	return atomic_load(&lock->token);
}
