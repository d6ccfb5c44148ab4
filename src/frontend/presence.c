/* Is the machine of a client that waits still there? One that lost its power closes no connection,
 * so its waiters would be granted the lock one after another, each for a whole lease.
 *
 * An answer that was handed to the kernel cannot be taken back. That nothing acknowledges it proves
 * nothing: the client may have read it, and only its packets are lost. So the answer is held back
 * while the machine has been silent for longer than a living one can be, and until it is heard
 * again. A grant that was never sent is believed by nobody: the engine takes it back by ABORT,
 * which spares a client that has taken up the same lock elsewhere by its value. A grant that has
 * lost half of its lease meanwhile is not sent either: the engine tries again.
 *
 * A waiter is a suspect after more than two seconds of silence. One whose machine died just before
 * its turn keeps the lock for its lease, as a holder that dies does.
 *
 * A grant and its ABORT cost two round trips. So the first dead waiter of a key starts a sweep that
 * closes the others. It spares other keys, as far as a byte of the hash tells them apart: their
 * waiters hold up nobody, and may still come back. */
#include <stdlib.h>

#include "base/check.h"
#include "frontend/client.h"

#define MS UINT64_C(1000000)

enum {
	SWEEP_MS = 1000,
	SWEEP_CONNS = 64,  /* in one loop */
	PROBED_MS = 1000,  /* whose command waits for so long is probed, every second */
	ALIVE_MS = 2200,   /* silence of a living machine: two seconds when a probe was lost */
	GONE_MS = 4300,    /* the answer to the fourth probe has had its time */
	LOOK_MS = 20,      /* between two looks at one grant */
	LOOKS_PER_MS = 32, /* at all grants of a thread: each look is a system call */
};

/* A grant that is not answered yet. */
struct held {
	struct list all;
	struct call *call;
	uint64_t since_fast_ns;
	uint64_t look_mclk; /* of the next look, in the order of clients.held; 0: it has had none */
	struct result result;
};

/* ---- who waits is probed ---- */

static void probe(struct shard *s, struct client_conn *conn, bool on)
{
	if (on == (conn->probed_mclk != 0))
		return;
	conn->probed_mclk = on ? s->now.mclk : 0;
	s->clients->probed += on ? 1 : UINT32_MAX;
	s->env->ops->probe(s->env, conn->link, on);
}

static uint64_t silent_ns(struct shard *s, const struct client_conn *conn)
{
	uint64_t ns = s->now.mclk - conn->heard_mclk;
	if (ns < ALIVE_MS * MS)
		return ns;
	uint64_t link_ns = s->env->ops->silent_ns(s->env, conn->link);
	return link_ns < ns ? link_ns : ns;
}

/* @conn is being probed. */
static bool is_gone(const struct shard *s, const struct client_conn *conn, uint64_t silent)
{
	return silent >= GONE_MS * MS && s->now.mclk - conn->probed_mclk >= ALIVE_MS * MS;
}

static void close_gone(struct shard *s, struct client_conn *conn, uint64_t silent)
{
	log_info("client %s: nothing heard of its machine for %.1f s, closed", conn->link->addr,
		(double)silent / 1e9);
	client_drop(s, conn, false);
}

static bool follows_dead_waiter(const struct clients *c, const struct list *calls)
{
	for (const struct list *at = calls->next; at != calls; at = at->next) {
		const struct call *call = container_of(at, const struct call, in_conn);
		if ((call->waits || call->async) && !call->setnodes && call->reply == REPLY_LOCK &&
			c->had_dead_waiter[call->awaited_key])
			return true;
	}
	return false;
}

static void look_at(struct shard *s, struct client_conn *conn)
{
	const struct clients *c = s->clients;
	bool waits = conn->waits > 0 || !list_empty(&conn->in_line);
	bool probes = waits && s->now.mclk - conn->heard_mclk >= PROBED_MS * MS;
	probe(s, conn, probes);
	if (!probes || !c->sweeps_dead || conn->link->unheard)
		return;
	uint64_t silent = silent_ns(s, conn);
	if (is_gone(s, conn, silent) &&
		(follows_dead_waiter(c, &conn->calls) || follows_dead_waiter(c, &conn->in_line)))
		close_gone(s, conn, silent);
}

void presence_sweep_key(struct clients *c, uint8_t awaited_key)
{
	if (c->n_conns == 0)
		return;
	c->sweeps_dead = c->had_dead_waiter[awaited_key] = true;
	c->sweep_left = c->n_conns;
}

static void sweep_all_threads(struct shard *s, uint8_t awaited_key)
{
	presence_sweep_key(s->clients, awaited_key);
	for (unsigned i = 0; i < s->cfg.threads; i++)
		if (i != s->cfg.index)
			*(uint8_t *)mailbox_put(s->mail, i, MAIL_DEAD_WAITER, 1) = awaited_key;
}

static bool has_to_sweep(const struct clients *c)
{
	return c->calls_used > 0 || c->probed > 0;
}

static void sweep(struct shard *s)
{
	struct clients *c = s->clients;
	uint64_t now = s->now.mclk;
	if (c->sweep_left == 0) {
		if (now < c->sweep_mclk || !has_to_sweep(c))
			return;
		c->sweep_mclk = now + SWEEP_MS * MS;
		c->sweep_left = c->n_conns;
	}
	for (unsigned i = 0; i < SWEEP_CONNS && c->sweep_left > 0 && !list_empty(&c->sweep); i++) {
		struct client_conn *conn =
			container_of(c->sweep.next, struct client_conn, in_sweep);
		list_move_tail(&c->sweep, &conn->in_sweep);
		c->sweep_left--;
		if (!conn->closing)
			look_at(s, conn);
	}
	if (list_empty(&c->sweep))
		c->sweep_left = 0;
	if (c->sweep_left == 0) {
		c->sweeps_dead = false;
		memset(c->had_dead_waiter, 0, sizeof c->had_dead_waiter);
	}
}

void presence_leave(struct clients *c, struct client_conn *conn)
{
	list_remove(&conn->in_sweep);
	c->probed -= conn->probed_mclk != 0;
}

/* ---- grants ---- */

bool presence_doubted(const struct shard *s, const struct client_conn *conn)
{
	return s->now.mclk - conn->heard_mclk >= ALIVE_MS * MS;
}

bool presence_doubted_soon(const struct shard *s, const struct client_conn *conn)
{
	return s->now.mclk - conn->heard_mclk + RECEIPT_LATE_MS * MS >= ALIVE_MS * MS;
}

bool presence_hold(struct shard *s, struct call *call, const struct result *r)
{
	struct held *h = malloc(sizeof *h);
	if (h == NULL)
		return false;
	CHECK(call->held == NULL);
	*h = (struct held){.call = call, .since_fast_ns = s->now.fast, .result = *r};
	list_add_tail(&s->clients->held_new, &h->all);
	call->held = h;
	return true;
}

void presence_forget(struct call *call)
{
	if (call->held == NULL)
		return;
	list_remove(&call->held->all);
	free(call->held);
	call->held = NULL;
}

/* Never at the first look: no other grant would be younger. */
static bool is_too_old(const struct shard *s, const struct held *h)
{
	uint64_t held_ns = s->now.fast - h->since_fast_ns;
	return h->look_mclk != 0 && h->result.elapsed_ns + 2 * held_ns > h->result.valid_ms * MS;
}

static void ask_for_another_grant(struct shard *s, struct call *call)
{
	uint64_t tag = call_tag(s, call);
	presence_forget(call);
	if (client_is_ending(s, call->conn))
		call_refuse_wait(s, call);
	else if (call->shard != s->cfg.index)
		put_u64(mailbox_put(s->mail, call->shard, MAIL_REGRANT, sizeof tag), tag);
	else
		shard_step(s, &(struct event){.type = EV_REGRANT, .taken_tag = tag});
}

static void look_later(struct shard *s, struct held *h)
{
	struct clients *c = s->clients;
	uint64_t due = s->now.mclk + LOOK_MS * MS, free_at = c->look_mclk + MS / LOOKS_PER_MS;
	h->look_mclk = c->look_mclk = due > free_at ? due : free_at;
	list_move_tail(&c->held, &h->all);
}

/* Answer, or give back, or wait. */
static void settle(struct shard *s, struct held *h)
{
	struct call *call = h->call;
	struct client_conn *conn = call->conn;
	if (conn->closing) {
		list_remove(&h->all); /* calls_abandon() gives the lock back */
		return;
	}
	uint64_t silent = silent_ns(s, conn);
	if (silent >= ALIVE_MS * MS && !conn->link->unheard) {
		look_later(s, h);
		probe(s, conn, true);
		if (is_gone(s, conn, silent)) {
			sweep_all_threads(s, call->awaited_key);
			close_gone(s, conn, silent);
		} else if (conn->killed || s->draining) {
			call_refuse_wait(s, call);
		}
		return;
	}
	if (is_too_old(s, h)) {
		ask_for_another_grant(s, call);
		return;
	}
	struct result r = h->result;
	presence_forget(call);
	call_taken(s, call, !conn->link->unheard);
	call_finish(s, call, &r);
}

static uint64_t next_look_mclk(const struct clients *c)
{
	return list_empty(&c->held) ? UINT64_MAX
				    : container_of(c->held.next, const struct held, all)->look_mclk;
}

void presence_work(struct shard *s)
{
	struct clients *c = s->clients;
	struct list now;
	list_init(&now);
	if (!list_empty(&c->held_new)) {
		list_add_tail(&c->held_new, &now);
		list_remove(&c->held_new);
	}
	while (!list_empty(&now))
		settle(s, container_of(now.next, struct held, all));
	for (unsigned i = 0; i < SWEEP_CONNS && next_look_mclk(c) <= s->now.mclk; i++)
		settle(s, container_of(c->held.next, struct held, all));
	sweep(s);
}

uint64_t presence_wait_ns(const struct shard *s)
{
	const struct clients *c = s->clients;
	uint64_t look_mclk = next_look_mclk(c);
	if (c->sweep_left > 0 || !list_empty(&c->held_new) || look_mclk <= s->now.mclk)
		return 0;
	if (!list_empty(&c->held))
		return look_mclk - s->now.mclk + MS; /* one loop takes the looks of a millisecond */
	if (!has_to_sweep(c))
		return UINT64_MAX;
	return c->sweep_mclk > s->now.mclk ? c->sweep_mclk - s->now.mclk : 0;
}
