/* What the clients of a random run do next: they lock, extend, update, release, read and wait, ask
 * again elsewhere, and use values that are not theirs. */
#include "sim.h"

#define LAST_MOMENT_NS (8 * MS) /* of a lease: about the time that it takes to shorten one */

static uint32_t some_ttl(struct world *w)
{
	uint32_t most = w->swarm.ttl_ms;
	unsigned dice = (unsigned)below(w, 10);
	if (w->swarm.registers || w->swarm.even_ttl)
		return most;
	if (dice == 0)
		return 1 + (uint32_t)below(w, 5);
	return 1 + (uint32_t)below(w, dice < 6 ? most / 8 + 1 : most);
}

static bool is_value_of_some_client(const struct world *w, uint32_t value)
{
	for (unsigned i = 0; i < w->clients; i++)
		if (w->client[i].value == value)
			return true;
	return false;
}

/* Others who write would have been told of a longer lease than their own. */
static bool may_shorten(const struct world *w, unsigned id)
{
	return w->opt->shorten && !w->shard_level && w->swarm.writers == 0 &&
	       !node_is_older(&w->node[id]);
}

static bool shortens(struct world *w, const struct call *call)
{
	return call->has_ttl && may_shorten(w, call->node) && below(w, 2) == 0;
}

static void ask_as_holder(struct world *w, struct client *c, struct call *call, unsigned dice)
{
	call->key = c->belief.key;
	call->value = c->value;
	call->own_value = true;
	call->new_value = call->kind == OP_UPDATE ? client_new_value(w, call->value) : 0;
	call->has_token = dice % 3 == 0;
	call->token = c->belief.token;
	call->has_ttl = call->kind == OP_EXTEND || (call->kind == OP_UPDATE && dice % 2 == 0);
	call->ttl_ms = call->has_ttl ? some_ttl(w) : 0;
	call->exact = shortens(w, call);
	bool of_this_lock = c->void_value != 0 &&
			    client_first_value(c->void_value) == client_first_value(c->value);
	if (call->kind == OP_RELEASE && of_this_lock && chance(w, w->swarm.void_ppm)) {
		call->own_value = false; /* so it goes on believing */
		call->value = c->void_value;
		/* That client may lock with it again, and a release by value alone rightly ends
		 * such a lock (seed 29672, mixed, drill routes). */
		call->has_token |= is_value_of_some_client(w, call->value);
	}
	if (chance(w, w->swarm.mistake_ppm / 4)) { /* an old token */
		call->has_token = true;
		call->token -= 1 + below(w, 3);
	}
}

static void ask_for_lock(struct world *w, struct client *c, struct call *call)
{
	bool again = c->maybe_locked && !c->gone_release && c->value != 0 &&
		     chance(w, w->swarm.idempotent_ppm);
	bool polls = !again && c->refusal != OUT_OK && chance(w, w->swarm.poll_ppm);
	c->belief.token = 0; /* what it may still hold it gives up in silence */
	call->own_value = true;
	call->wait = below(w, 3) == 0;
	call->wait_ms = call->wait ? below(w, 600) : 0;
	call->has_ttl = true;
	call->ttl_ms = some_ttl(w);
	if (again || polls) {
		call->idempotent = again || chance(w, w->swarm.idempotent_ppm);
	} else {
		c->key = (uint8_t)below(w, w->keys);
		c->value = client_new_value(w, 0);
		c->gone_release = false;
	}
	call->key = c->key;
	call->value = c->value;
	call->exact = call->idempotent && !call->wait && shortens(w, call);
}

/* What is left of the lease that it believes in, on its own clock. */
static uint64_t left_ns(const struct world *w, const struct client *c)
{
	return c->belief.until_own - clock_read(&c->clock, w->now);
}

/* A script that takes or extends. At the last moment the lease may end while it is shortened. */
static void ask_to_retake(struct world *w, const struct client *c, struct call *call)
{
	call->key = c->belief.key;
	call->value = c->value;
	call->own_value = call->idempotent = call->exact = call->has_ttl = true;
	call->ttl_ms = left_ns(w, c) > LAST_MOMENT_NS ? some_ttl(w) : 1 + (uint32_t)below(w, 2);
}

static bool sleeps_until_the_last_moment(struct world *w, unsigned i, unsigned id)
{
	struct client *c = &w->client[i];
	if (!may_shorten(w, id) || !client_believes(w, c) || left_ns(w, c) <= LAST_MOMENT_NS ||
		!chance(w, 200000))
		return false;
	world_push(w, w->now + left_ns(w, c) - below(w, LAST_MOMENT_NS), ITEM_WAKE, 0, i, ++c->gen);
	return true;
}

/* BREAK: the grant that some client believes in, which nothing can be said of from then on, or one
 * before it, which must not do any harm. False: nobody believes in any. */
static bool ask_to_break(struct world *w, struct call *call)
{
	unsigned first = (unsigned)(w->events % w->clients), i = first;
	while (!client_believes(w, &w->client[i]) || w->client[i].belief.key != call->key) {
		i = (i + 1) % w->clients;
		if (i == first)
			return false;
	}
	call->any_value = call->has_token = true;
	call->token = w->client[i].belief.token;
	if (w->now % 4 == 0)
		call->token -= 1 + w->now / 4 % 3;
	else
		client_share(w, w->client[i].value);
	return true;
}

static void ask_as_stranger(struct world *w, struct call *call)
{
	call->key = (uint8_t)below(w, w->keys);
	if (call->kind == OP_RELEASE && w->now / 2 % 2 == 0 && ask_to_break(w, call))
		return;
	if (call->kind == OP_WAITFOR || call->kind == OP_WAITRELEASE) {
		call->wait_ms = below(w, 300);
	} else if (call->kind != OP_READ && call->kind != OP_READ_QUORUM) {
		call->value = w->key[call->key].value;
		call->new_value = call->kind == OP_UPDATE ? client_new_value(w, call->value) : 0;
		call->ttl_ms = some_ttl(w);
		call->has_ttl = call->kind != OP_RELEASE;
		call->idempotent = call->kind == OP_LOCK;
		if (call->kind != OP_UPDATE)
			client_share(w, call->value);
	}
}

static enum op_kind stranger_kind(struct world *w)
{
	static const uint8_t mistakes[] = {OP_UPDATE, OP_RELEASE, OP_EXTEND, OP_LOCK, OP_UPDATE};
	if (chance(w, w->swarm.mistake_ppm))
		return (enum op_kind)mistakes[below(w, sizeof mistakes)];
	unsigned dice = (unsigned)below(w, 10);
	return dice < 7    ? OP_READ_QUORUM
	       : dice == 7 ? OP_READ
	       : dice == 8 ? OP_WAITFOR
			   : OP_WAITRELEASE;
}

/* What its RELEASE or the like has left, perhaps: take it up again, one way or the other. */
static void ask_again(struct world *w, struct client *c, struct call *call)
{
	call->key = c->key;
	call->value = c->value;
	call->own_value = call->has_ttl = true;
	call->ttl_ms = some_ttl(w);
	call->idempotent = call->kind == OP_LOCK;
}

/* What some client last took the value of this lock to be, if that is another; 0: nobody. */
static uint32_t some_earlier_value(struct world *w, uint32_t value)
{
	uint32_t held = w->client[below(w, w->clients)].value;
	return held != value && client_first_value(held) == client_first_value(value) ? held : 0;
}

/* A writer reads what is there, and writes over just that: with the value, or with the token too.
 */
static void ask_as_writer(struct world *w, struct client *c, struct call *call)
{
	if (call->kind == OP_READ_QUORUM) {
		call->key = (uint8_t)below(w, w->keys);
		return;
	}
	call->key = c->seen_key;
	call->value = c->seen_value;
	uint32_t earlier = some_earlier_value(w, call->value);
	bool back = earlier != 0 && chance(w, w->swarm.back_ppm);
	call->new_value = back ? earlier : client_new_value(w, call->value);
	call->has_token = chance(w, 500000);
	call->token = c->seen_token;
	c->seen_token = 0;
}

enum part { PART_HOLDER, PART_RETAKER, PART_WRITER, PART_AGAIN, PART_STRANGER, PART_LOCKER };

static enum part choose(
	struct world *w, unsigned i, unsigned id, unsigned dice, enum op_kind *ret_kind)
{
	const struct client *c = &w->client[i];
	bool holds = client_believes(w, c);
	bool again = !holds && c->belief.token == 0 && c->value != 0 && !c->gone_release &&
		     c->outcome == OUT_UNKNOWN && !c->maybe_locked;
	*ret_kind = OP_LOCK;
	if (i < w->swarm.writers && !(w->swarm.heirs && holds)) {
		*ret_kind = c->seen_token != 0 ? OP_UPDATE : OP_READ_QUORUM;
		return PART_WRITER;
	}
	if (holds && may_shorten(w, id) && (left_ns(w, c) <= LAST_MOMENT_NS || chance(w, 150000)))
		return PART_RETAKER;
	if (holds && dice < 85) {
		*ret_kind = dice < 35   ? w->swarm.registers ? OP_UPDATE : OP_RELEASE
			    : dice < 58 ? OP_EXTEND
			    : dice < 78 ? OP_UPDATE
					: OP_READ_QUORUM;
		return PART_HOLDER;
	}
	if (holds && w->swarm.releases) {
		*ret_kind = OP_RELEASE;
		return PART_HOLDER;
	}
	if (again && dice < 60) {
		*ret_kind = dice < 40 && !c->must_renew ? OP_EXTEND : OP_LOCK;
		return PART_AGAIN;
	}
	if (holds || dice >= w->swarm.read_percent)
		return PART_LOCKER;
	*ret_kind = stranger_kind(w);
	return PART_STRANGER;
}

static unsigned node_to_ask(struct world *w, unsigned i)
{
	unsigned home = i < w->swarm.writers ? w->swarm.writers_home : w->swarm.lockers_home;
	if (home != 0)
		return home;
	return 1 + (w->swarm.homes ? i % w->nodes : (unsigned)below(w, w->nodes));
}

void client_wake(struct world *w, unsigned i)
{
	struct client *c = &w->client[i];
	if (schedule != NULL) {
		schedule->wake(w, i);
		return;
	}
	if (w->calm || c->probe || c->call != CALLS_MAX)
		return;
	unsigned id = node_to_ask(w, i);
	if (sleeps_until_the_last_moment(w, i, id))
		return;
	unsigned dice = (unsigned)below(w, 100);
	enum op_kind kind = OP_LOCK;
	enum part part = choose(w, i, id, dice, &kind);
	struct call *call = w->node[id].up ? ask_new(w, i, id, kind) : NULL;
	if (call == NULL) {
		client_think(w, i);
		return;
	}
	switch (part) {
	case PART_HOLDER:
		ask_as_holder(w, c, call, dice);
		break;
	case PART_RETAKER:
		ask_to_retake(w, c, call);
		break;
	case PART_WRITER:
		ask_as_writer(w, c, call);
		break;
	case PART_AGAIN:
		ask_again(w, c, call);
		break;
	case PART_STRANGER:
		ask_as_stranger(w, call);
		break;
	case PART_LOCKER:
		ask_for_lock(w, c, call);
		break;
	}
	call_send(w, call);
}
