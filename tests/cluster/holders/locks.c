/* The holder of a locker_lock. */
#include <stdio.h>
#include <stdlib.h>

#include "trial.h"

enum {
	WAIT_MS = 20000,
	PAUSE_MS = 100, /* after a refusal */
};

static void on_event(void *context, struct locker_lock *lock, enum locker_event event,
	enum locker_outcome reason)
{
	if (event == LOCKER_GONE)
		lose_turn(context, reason);
}

static void on_reply(void *context, const struct locker_reply *reply)
{
	((struct actor *)context)->has_asked = false;
}

static void on_updated(void *context, const struct locker_reply *reply)
{
	struct actor *h = context;

	h->has_asked = false;
	if (reply->outcome != LOCKER_OK || h->key->last != h)
		return;
	h->key->state.updates = h->updates;
	trial.succeeded_ms[h->updates % UPDATES_KEPT] = now_ms();
}

static void on_acquired(void *context, const struct locker_reply *reply)
{
	struct actor *h = context;

	h->has_asked = false;
	h->next_ms = now_ms() + PAUSE_MS;
	if (reply->outcome == LOCKER_OK && h->lock)
		begin_turn(h, reply->token);
}

static enum locker_outcome acquire(struct actor *h)
{
	const struct locker_lock_options options = {.key = locker_text(h->key->name),
		.value_prefix = locker_text("0:"),
		.ttl_ms = trial.ttl_ms,
		.extend = !h->key->habit->by_hand,
		.on_event = on_event,
		.context = h};

	if (!h->lock && locker_lock_new(h->client, &options, &h->lock) != LOCKER_OK)
		abort();
	return locker_acquire_async(h->lock, WAIT_MS, on_acquired, h);
}

static enum locker_outcome update(struct actor *h)
{
	static long serial;
	char value[48];

	h->updates = ++serial;
	trial.succeeded_ms[h->updates % UPDATES_KEPT] = 0;
	(void)snprintf(value, sizeof value, "%ld/%ld", h->updates, h->key->state.updates);
	h->next_ms = now_ms() + random() % trial.ttl_ms;
	return locker_update_async(h->lock, locker_text(value), on_updated, h);
}

static void free_lock(struct actor *h)
{
	locker_lock_free(h->lock);
	h->lock = NULL;
}

static void step(struct actor *h, int64_t at_ms)
{
	const struct habit *habit = h->key->habit;
	bool turn_is_over = h->holds && habit->takes_turns && at_ms >= h->end_ms;

	if (turn_is_over && habit->frees) {
		end_turn(h);
		free_lock(h);
	}
	if (h->has_asked)
		return;
	if (!h->holds) {
		h->has_asked = at_ms >= h->next_ms && acquire(h) == LOCKER_OK;
	} else if (turn_is_over) {
		end_turn(h);
		h->has_asked = locker_release_async(h->lock, on_reply, h) == LOCKER_OK;
	} else if (habit->by_hand && locker_lock_remaining_ms(h->lock) < trial.ttl_ms / 2) {
		h->has_asked = locker_extend_async(h->lock, trial.ttl_ms, on_reply, h) == LOCKER_OK;
	} else if (habit->updates && at_ms >= h->next_ms) {
		h->has_asked = update(h) == LOCKER_OK;
	}
}

const struct role role_holder = {.step = step, .end = free_lock};
