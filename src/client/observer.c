#include <stdlib.h>

#include "client/follow.h"

struct locker_observer {
	struct follower follower;
	struct callback callback;
	locker_observer_fn fn;
	void *context;
	bool changed;
	struct locker_reply *trouble; /* to be reported; NULL: none, or it is over */
	uint8_t key[];
};

static size_t whole_value(const uint8_t *value, size_t bytes)
{
	return bytes;
}

/* What is to be reported next: a change before the trouble that followed it. */
static void take_report(struct locker_observer *o, struct locker_reply *ret)
{
	const struct lock_value *value = o->follower.value;

	if (!o->changed) {
		reply_copy(ret, o->trouble);
		free(o->trouble);
		o->trouble = NULL;
		return;
	}
	o->changed = false;
	reply_usage(
		ret, o->follower.state, o->follower.state == LOCKER_MEMORY ? "out of memory" : "");
	list_remove(&o->callback.link); /* another thread may have told of one since its turn */
	if (o->trouble)
		client_callback(o->follower.client, &o->callback);
	if (ret->outcome != LOCKER_OK)
		return;
	ret->token = o->follower.token;
	ret->value_bytes = value->bytes;
	memcpy(ret->value, value->data, value->bytes);
	ret->value[value->bytes] = '\0';
}

static void run_callback(struct callback *self)
{
	struct locker_observer *o = container_of(self, struct locker_observer, callback);
	struct locker_reply reply;

	client_lock(o->follower.client);
	/* Between its turn and this it may have been taken back. */
	bool pending = o->changed || o->trouble;
	if (pending)
		take_report(o, &reply);
	client_unlock(o->follower.client);
	if (pending)
		o->fn(o->context, o, &reply);
}

static void holder_changed(struct follower *f, const struct locker_reply *trouble)
{
	struct locker_observer *o = container_of(f, struct locker_observer, follower);

	if (!trouble && f->state == LOCKER_REFUSED)
		return; /* the reason follows */
	free(o->trouble);
	o->trouble = NULL;
	if (trouble) {
		o->trouble = malloc(sizeof *trouble);
		if (!o->trouble)
			return;
		reply_copy(o->trouble, trouble);
	} else {
		o->changed = true;
	}
	client_callback_once(f->client, &o->callback);
}

enum locker_outcome locker_observer_new(struct locker_client *client, struct locker_bytes key,
	locker_observer_fn fn, void *context, struct locker_observer **ret)
{
	struct locker_command would_send = {.verb = LOCKER_HOLDER, .key = key};
	const char *why;

	if (ret)
		*ret = NULL;
	if (!client || !fn || !ret)
		return LOCKER_USAGE;
	enum locker_outcome bad = command_check(&would_send, &why);
	if (bad != LOCKER_OK)
		return bad;
	struct locker_observer *o = calloc(1, sizeof *o + key.bytes);
	if (!o)
		return LOCKER_MEMORY;
	memcpy(o->key, key.data, key.bytes);
	o->follower = (struct follower){.client = client,
		.key = {.data = o->key, .bytes = key.bytes},
		.shown = whole_value,
		.changed = holder_changed,
		.thorough = true};
	o->fn = fn;
	o->context = context;
	o->callback.run = run_callback;
	list_init(&o->callback.link);
	client_lock(client);
	int r = follower_init(&o->follower);
	if (r == 0) {
		client->owned++;
		follower_start(&o->follower);
	}
	client_unlock(client);
	if (r < 0) {
		free(o);
		return LOCKER_MEMORY;
	}
	*ret = o;
	return LOCKER_OK;
}

void locker_observer_free(struct locker_observer *observer)
{
	if (!observer)
		return;
	struct locker_client *c = observer->follower.client;
	client_lock(c);
	client_wait_callback(c, &observer->callback);
	follower_fini(&observer->follower);
	free(observer->trouble);
	c->owned--;
	client_unlock(c);
	free(observer);
}
