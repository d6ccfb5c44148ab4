#include <stdio.h>
#include <stdlib.h>

#include "client/raw.h"

/* locker_ask(): for those who wait, and those who are called. */

struct asker {
	bool done;
	pthread_cond_t heard;
	struct answer *answer;
};

static void asker_done(struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct asker *asker = r->context;

	asker->answer = raw_take_answer(r, reply);
	asker->done = true;
	client_wake(c, &asker->heard);
}

struct listener {
	struct callback callback;
	struct answer *answer;
	locker_answer_fn fn;
	void *context;
};

static void listener_run(struct callback *self)
{
	struct listener *l = container_of(self, struct listener, callback);

	l->fn(l->context, &l->answer->seen);
	free(l->answer);
	free(l);
}

static void listener_done(
	struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct listener *l = r->context;

	l->answer = raw_take_answer(r, reply);
	client_callback(c, &l->callback);
}

/* Under the mutex. LOCKER_OK: @done will be called. */
static enum locker_outcome submit(
	struct locker_client *c, const struct locker_words *words, request_fn done, void *context)
{
	struct raw *raw;
	enum locker_outcome outcome = raw_new(words, &raw);

	if (outcome != LOCKER_OK)
		return outcome;
	if (c->closing)
		outcome = LOCKER_USAGE;
	else if (words->same_node && !conn_is_ready(c, LANE_RAW))
		outcome = LOCKER_CONNECT;
	else if (!request_raw(c, raw, words->wait_ms, done, context))
		outcome = LOCKER_MEMORY;
	if (outcome != LOCKER_OK)
		raw_free(raw);
	return outcome;
}

enum locker_outcome locker_ask(
	struct locker_client *client, const struct locker_words *words, struct locker_answer **ret)
{
	struct asker asker = {.heard = PTHREAD_COND_INITIALIZER};

	*ret = NULL;
	client_lock(client);
	enum locker_outcome outcome = client_in_callback(client)
					      ? LOCKER_USAGE
					      : submit(client, words, asker_done, &asker);
	if (outcome == LOCKER_OK) {
		client_wait(client, &asker.done, &asker.heard);
		pthread_cond_destroy(&asker.heard);
		outcome = asker.answer->seen.outcome;
	} else {
		asker.answer = answer_new((struct bytes){});
	}
	client_unlock(client);
	if (!asker.answer)
		return LOCKER_MEMORY;
	if (!asker.done) {
		asker.answer->seen.outcome = outcome;
		(void)snprintf(asker.answer->message, sizeof asker.answer->message, "%s",
			outcome == LOCKER_CONNECT ? "the connection was closed"
						  : locker_outcome_sentence(outcome));
	}
	*ret = &asker.answer->seen;
	return outcome;
}

enum locker_outcome locker_ask_async(struct locker_client *client, const struct locker_words *words,
	locker_answer_fn fn, void *context)
{
	struct listener *l = fn ? malloc(sizeof *l) : NULL;

	if (!l)
		return fn ? LOCKER_MEMORY : LOCKER_USAGE;
	*l = (struct listener){.callback = {.run = listener_run}, .fn = fn, .context = context};
	client_lock(client);
	enum locker_outcome outcome = submit(client, words, listener_done, l);
	client_unlock(client);
	if (outcome != LOCKER_OK)
		free(l);
	return outcome;
}

void locker_answer_free(struct locker_answer *answer)
{
	free(answer ? container_of(answer, struct answer, seen) : NULL);
}
