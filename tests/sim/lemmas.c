/* What the proofs of protocol.md 3 assume of a single master, checked after each of its steps. A
 * master that breaks one of these does harm only together with others, which takes far more luck.
 */
#include "sim.h"

#include <inttypes.h>

static bool is_message(const struct event *ev, enum msg_type type)
{
	return ev->type == EV_MSG && ev->msg.msg->type == type;
}

/* The master has got a RELEASE of the instance, or sends one as its coordinator. */
static bool is_release(const struct world *w, const struct event *ev, struct ballot uid)
{
	for (unsigned i = 0; i < w->fx.n; i++) {
		const struct msg *m = &w->fx.v[i].send.msg;
		if (w->fx.v[i].type == FX_SEND && m->type == MSG_RELEASE && ballot_eq(m->uid, uid))
			return true;
	}
	return is_message(ev, MSG_RELEASE) && ballot_eq(ev->msg.msg->uid, uid);
}

/* CLIENTS_MAX: no client believes in the instance. */
static unsigned holder_of(const struct world *w, unsigned k, struct ballot uid)
{
	for (unsigned i = 0; i < w->clients; i++) {
		const struct belief *b = &w->client[i].belief;
		if (b->key == k && b->token == uid.n && b->cid == uid.cid && !b->passed_on &&
			client_believes(w, &w->client[i]))
			return i;
	}
	return CLIENTS_MAX;
}

/* Lemma 1: only its end takes a valid lock from a master. Or a RELEASE, which may be of an earlier
 * value: check.c judges what is left after that. */
static void check_dropped(
	struct world *w, unsigned id, unsigned k, const struct event *ev, const struct lease *l)
{
	const struct node *n = &w->node[id];
	const struct master_words *was = &n->words[k];
	if (n->time.slow_ns >= was->end_ns || is_release(w, ev, was->lock) ||
		(l != NULL && !lease_is_live(l)))
		return;
	unsigned client = holder_of(w, k, was->lock);
	if (client != CLIENTS_MAX)
		violation(w, RUN_UNSAFE,
			"dropped: client %u believes in token %" PRIu64
			" of key %u, and node %u lets go of it",
			client, was->lock.n, k, id);
}

/* A value that a master shows is one that a client has sent. */
static void check_value(struct world *w, unsigned id, unsigned k, const struct lease *l)
{
	if (l->value_bytes < sizeof(uint32_t) ||
		l->value_bytes != client_value_bytes(w, get_u32(lease_value(l).p)))
		violation(w, RUN_UNSAFE,
			"value: node %u holds token %" PRIu64 " of key %u with one of %u bytes", id,
			l->token, k, l->value_bytes);
}

/* A master votes for nothing that it has called free, or whose release it has acknowledged. */
static void check_vote(struct world *w, unsigned id, unsigned k, struct ballot uid)
{
	const struct master_words *said = &w->node[id].words[k];
	if (uid.n <= said->free_n)
		violation(w, RUN_UNSAFE,
			"seal: node %u votes for %" PRIu64
			" of key %u, and has called it free up to %" PRIu64,
			id, uid.n, k, said->free_n);
	if (ballot_eq(uid, said->released) && check_was_released(&w->key[k], uid))
		violation(w, RUN_UNSAFE,
			"seal: node %u votes for %" PRIu64
			" of key %u, and has acknowledged its release",
			id, uid.n, k);
}

static void note_answer(struct world *w, struct master_words *said, const struct msg *request)
{
	for (unsigned i = 0; i < w->fx.n; i++) {
		const struct msg *m = &w->fx.v[i].send.msg;
		if (w->fx.v[i].type != FX_SEND || m->type != MSG_REPLY || m->req != request->req ||
			m->req_type != request->type)
			continue;
		if (m->req_type == MSG_READ && m->verdict == VERDICT_FREE && m->n > said->free_n)
			said->free_n = m->n;
		if (m->req_type == MSG_RELEASE && m->verdict == VERDICT_ACK &&
			request->uid.n > said->released.n)
			said->released = request->uid;
	}
}

/* The copy of @uid at a master that votes, or NULL. */
static const struct lease *copy_at(
	const struct world *w, unsigned id, unsigned k, struct ballot uid)
{
	if (!w->node[id].up || !is_master(w, id) || !node_votes(w, id, w->key[k].hash))
		return NULL;
	const struct lease *l = lease_of(w, id, k);
	return l != NULL && lease_is_live(l) && ballot_eq(lease_uid(l), uid) ? l : NULL;
}

/* An eighth is allowed for the rates of the clocks. */
static bool ends_before(
	const struct world *w, unsigned id, const struct lease *l, const struct client *c)
{
	uint64_t believed_ns = c->belief.until_own - clock_read(&c->clock, w->now);
	return l->end_ns < clock_read(&w->node[id].slow, w->now) + believed_ns / 8 * 7;
}

/* Lemma 1: once a majority has accepted the value of @written, a RELEASE by an earlier value may
 * take each copy that has an earlier ballot. The other copies must outlast the belief by
 * themselves. */
static void check_writers(struct world *w, unsigned id, unsigned k, const struct lease *written)
{
	unsigned client = holder_of(w, k, lease_uid(written)), writers = 0, unsure = 0;
	if (client == CLIENTS_MAX)
		return;
	struct version vb = lease_vb(w->node[id].engine, written), ballot = {vb.n, vb.cid, 0};
	for (unsigned other = 1; other <= w->nodes; other++) {
		const struct node *n = &w->node[other];
		const struct lease *l = copy_at(w, other, k, lease_uid(written));
		if (l == NULL || n->config.epoch != w->node[id].config.epoch)
			continue;
		bool is_void = version_cmp(lease_pb(n->engine, l), ballot) < 0 &&
			       !bytes_eq(lease_value(l), lease_value(written));
		writers +=
			version_cmp(lease_vb(n->engine, l), vb) == 0 && !(l->flags & LEASE_LEARNED);
		unsure += is_void || ends_before(w, other, l, &w->client[client]);
	}
	unsigned majority = shape_majority(&w->node[id].config);
	if (writers >= majority && unsure >= majority)
		violation(w, RUN_UNSAFE,
			"writers: client %u believes in token %" PRIu64
			" of key %u, and %u copies end earlier or have a value that is written "
			"over",
			client, written->token, k, unsure);
}

static void check_key_of(struct world *w, unsigned id, unsigned k, const struct event *ev)
{
	struct master_words *was = &w->node[id].words[k];
	if (!is_master(w, id) || ev->type == EV_CONFIG || !node_votes(w, id, w->key[k].hash)) {
		*was = (struct master_words){.released = was->released};
		return;
	}
	const struct lease *l = lease_of(w, id, k);
	bool holds = l != NULL && lease_is_live(l);
	struct ballot uid = holds ? lease_uid(l) : (struct ballot){};
	if (was->lock.n != 0 && !ballot_eq(uid, was->lock))
		check_dropped(w, id, k, ev, l);
	if (holds)
		check_value(w, id, k, l);
	if (holds && l->side != 0 && !world_is_mixed(w))
		check_writers(w, id, k, l);
	if (holds && !ballot_eq(uid, was->entry) && is_message(ev, MSG_TRYLOCK))
		check_vote(w, id, k, uid);
	was->entry = uid;
	was->lock = holds && lease_is_visible(l) ? uid : (struct ballot){};
	was->end_ns = holds ? l->end_ns : 0;
}

void lemmas_check(struct world *w, unsigned id, const struct event *ev, int key)
{
	for (unsigned k = 0; k < w->keys; k++)
		check_key_of(w, id, k, ev);
	if (ev->type == EV_MSG && key >= 0)
		note_answer(w, &w->node[id].words[key], ev->msg.msg);
}

void lemmas_forget(struct node *n)
{
	for (unsigned k = 0; k < KEYS_MAX; k++)
		n->words[k] = (struct master_words){.released = n->words[k].released};
}
