#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/log.h"
#include "transport/peering_internal.h"
#include "tls/tls.h"
#include "transport/sock.h"

struct peering *peering_new(struct identity *self, struct io_clock *clock, int listen_fd,
	const struct peering_hooks *hooks, uint64_t seed)
{
	struct peering *p = calloc(1, sizeof *p);
	if (p == NULL)
		return NULL;
	p->self = self;
	p->clock = clock;
	p->listen_fd = listen_fd;
	p->hooks = *hooks;
	prng_seed(&p->prng, seed);
	for (unsigned i = 0; i < CONNS_MAX; i++)
		p->conns[i].fd = -1;
	peering_retarget(p);
	return p;
}

void peering_free(struct peering *p)
{
	if (p == NULL)
		return;
	for (unsigned i = 0; i < CONNS_MAX; i++)
		if (p->conns[i].fd >= 0) {
			tls_free(p->conns[i].tls);
			(void)close(p->conns[i].fd);
		}
	for (unsigned i = 0; i < p->n_targets; i++)
		target_forget_name(&p->targets[i]);
	tls_context_unref(p->tls);
	free(p);
}

void peering_secure(struct peering *p, struct tls_context *tls, bool required)
{
	struct tls_context *was = p->tls;
	p->tls = tls != NULL ? tls_context_ref(tls) : NULL;
	p->tls_required = required;
	tls_context_unref(was);
}

/* ---- dials ---- */

static void dial(struct peering *p, struct target *t, uint16_t link)
{
	struct conn *c = NULL;
	for (unsigned i = PEERING_IN_MAX; i < CONNS_MAX && c == NULL; i++)
		if (p->conns[i].fd < 0)
			c = &p->conns[i];
	if (c == NULL)
		return;
	char why[256] = "";
	int fd = sock_connect(target_address(t), t->dials[link].tries, &t->lookup, p->hooks.wake_fd,
		why, sizeof why);
	if (fd == -EINPROGRESS)
		return;
	if (fd < 0) {
		target_say_absent(t, why);
		target_dial_later(p, &t->dials[link]);
		target_try_other(t);
		return;
	}
	*c = (struct conn){.fd = fd,
		.connecting = true,
		.at_hint = t->at_hint,
		.node = t->node,
		.link = link,
		.deadline = peering_mclk(p) + target_connect_ms(t) * MS};
	(void)snprintf(c->addr, sizeof c->addr, "%.63s", target_address(t));
	sock_set_nonblocking(fd);
	t->dials[link].state = DIAL_RUNNING;
}

static void end_dials(struct peering *p, uint8_t node)
{
	for (unsigned i = PEERING_IN_MAX; i < CONNS_MAX; i++)
		if (p->conns[i].fd >= 0 && p->conns[i].node == node)
			exchange_end(p, &p->conns[i]);
}

void peering_retarget(struct peering *p)
{
	for (unsigned i = 0; i < p->n_targets; i++)
		if (!target_stays(p, &p->targets[i]))
			end_dials(p, p->targets[i].node);
	targets_update(p);
}

static void dial_due(struct peering *p)
{
	uint64_t now = peering_mclk(p);
	for (unsigned i = 0; i < p->n_targets; i++)
		for (unsigned k = 0; k < p->self->threads; k++)
			if (target_dialable(p, &p->targets[i], k) &&
				p->targets[i].dials[k].next_at <= now)
				dial(p, &p->targets[i], (uint16_t)k);
}

bool peering_link_down(struct peering *p, const struct mail_link *link)
{
	struct target *t = target_of(p, link->node);
	if (link->link_index >= THREADS_MAX ||
		link->serial != p->serial[link->node][link->link_index])
		return false;
	handshake_forget(p->self, link->node, link->link_index, link->peer_inc);
	log_debug("link %u to node %u is down", link->link_index, link->node);
	if (t == NULL)
		return true;
	t->plain = false; /* it may be another release by now */
	t->behind = false;
	struct dial *d = &t->dials[link->link_index];
	if (d->state != DIAL_UP || d->inc != link->peer_inc)
		return true;
	if (link->link_index == 0)
		target_tell_move(p, t); /* it may start again with its old options */
	target_dial_later(p, d);
	return true;
}

/* ---- handshakes ---- */

static void note_moved(struct peering *p, uint8_t node, const char *addr)
{
	char text[320];
	(void)snprintf(text, sizeof text,
		"node %u says that it is reached there, the configuration has it at %s, where "
		"nodes that dial it will try",
		node, membership_find(&p->self->config, node)->addr);
	peering_complain(p, addr, text);
}

static void note_misnamed(struct peering *p, const struct conn *c, uint8_t node)
{
	char text[320];
	(void)snprintf(text, sizeof text,
		"node %u knows node %u at %s, this node knows it at %s: SETNODES is refused until "
		"all know it by one address",
		c->theirs.node, node, membership_find(&c->theirs.config, node)->addr,
		membership_find(&p->self->config, node)->addr);
	peering_complain(p, c->addr, text);
}

/* Where the sender of a hello is reached from now on. */
static void learn_address(struct peering *p, const struct conn *c)
{
	char addr[MEMBER_ADDR_MAX_BYTES + 1];
	const struct hello *h = &c->theirs;
	handshake_address(h, c->addr, addr);
	if (!handshake_moved(p->self, h, addr))
		return;
	/* A hello without a configuration, of a member, is sent for this only. An address that has
	 * just been dialled is good, whatever the other end says. */
	bool told = handshake_asks(h) || (p->self->config.epoch > 1 && !conn_is_out(p, c));
	if (told && handshake_may_move(p->self, h, addr, c->addr))
		p->hooks.moved(p->hooks.arg, h->node, addr);
	else
		note_moved(p, h->node, addr);
}

static void hand_over(struct peering *p, struct conn *c)
{
	const struct hello *h = &c->theirs;
	uint16_t links = handshake_links(p->self, h);
	uint16_t link = conn_is_out(p, c) ? c->link : h->link_index;
	struct mail_adopt a = {
		.fd = c->fd,
		.tls = c->tls,
		.node = h->node,
		.status = h->status,
		.misnamed = h->config.epoch == p->self->config.epoch
				    ? handshake_misnamed(p->self, &h->config)
				    : 0,
		.follows = handshake_follows(h),
		.serial = ++p->serial[h->node][link],
		.link_index = link,
		.links = links,
		.peer_inc = h->inc,
		.peer_mclk = h->mclk,
		.peer_mclk_at = c->read_at,
	};
	memcpy(a.addr, c->addr, sizeof a.addr);
	handshake_address(h, c->addr, a.peer_addr);
	size_t version_bytes = strcspn(h->reason, " ");
	if (version_bytes < sizeof a.version)
		memcpy(a.version, h->reason, version_bytes);
	learn_address(p, c);
	if (a.misnamed != 0)
		note_misnamed(p, c, a.misnamed);
	if (handshake_newer(p->self, h))
		p->hooks.learn(p->hooks.arg, &h->config);
	p->links[h->node] = links;
	if (!sock_has_hung_up(c->fd)) /* a hello may have waited here since its sender died */
		handshake_note_alive(p->self, h);
	sock_hand_over(c->fd);
	if (c->tls != NULL)
		tls_detach(c->tls);
	c->fd = -1;
	handshake_note(p->self, h, link);
	if (conn_is_out(p, c)) {
		struct target *t = target_of(p, c->node);
		if (c->at_hint && t->hint[0] != '\0')
			p->hooks.moved(p->hooks.arg, t->node, t->hint);
		else if (!c->at_hint)
			target_reached(p, t);
		t->links = links;
		t->absence_said = false;
		t->dials[link].state = DIAL_UP;
		t->dials[link].backoff_ms = 0;
		t->dials[link].inc = h->inc;
	}
	log_debug(
		"link %u of %u to node %u (%s) goes to its thread", link, links, h->node, c->addr);
	p->hooks.adopt(p->hooks.arg, &a);
}

/* They said no. */
static void take_refusal(struct peering *p, struct conn *c)
{
	c->theirs.reason[sizeof c->theirs.reason - 1] = '\0';
	char text[256];
	(void)snprintf(
		text, sizeof text, "refused by node %u: %s", c->theirs.node, c->theirs.reason);
	peering_complain(p, c->addr, text);
	if (handshake_fatal(p->self, &c->theirs))
		p->hooks.fatal(p->hooks.arg, c->theirs.reason);
	if (handshake_replaced(p->self, &c->theirs))
		p->hooks.replaced(p->hooks.arg, c->theirs.reason);
	if (handshake_outdated(p->self, &c->theirs)) {
		p->self->after_inc = 0;
		p->hooks.outdated(p->hooks.arg, c->theirs.reason);
	}
	if (conn_is_out(p, c))
		target_of(p, c->node)->dials[c->link].backoff_ms = PEERING_BACKOFF_MAX_MS;
	exchange_end(p, c);
}

/* False: nobody is there. */
static bool connected(struct peering *p, struct conn *c, struct target *t)
{
	int r = sock_connected(c->fd);
	c->connecting = false;
	c->deadline = peering_mclk(p) + HANDSHAKE_MS * MS;
	if (r == 0)
		return true;
	t->refusal[0] = '\0'; /* of a process that is gone */
	target_say_absent(t, strerror(-r));
	exchange_end(p, c);
	return false;
}

static void greet(struct peering *p, struct conn *c, const struct target *t)
{
	struct hello h;
	bool probes = t->dials[c->link].probes;
	c->refusing = t->refusal[0] != '\0';
	if (c->refusing)
		handshake_refusal(p->self, peering_mclk(p), t->refusal, &h);
	else
		handshake_offer(p->self, c->link, peering_mclk(p), &h);
	if (probes || (t->tells && !t->behind))
		h.config = (struct membership){}; /* no link is wanted */
	/* The first configuration every node has from its own options, which may name the others by
	 * addresses of their own: there only a move is told. */
	bool is_first = p->self->config.epoch == 1;
	if (is_first ? (probes || t->tells) && !p->self->moved : probes)
		h.peer_addr[0] = '\0';
	exchange_offer(c, &h);
}

/* The answer to a hello that wanted no link. Nobody dials a node that was removed. */
static void take_told(struct peering *p, struct conn *c, struct target *t)
{
	char why[200] = "";
	bool plain = t->plain;
	bool good = handshake_check(
			    p->self, &c->theirs, c->node, exchange_proven(c), why, sizeof why) == 0;
	bool newer = good && handshake_newer(p->self, &c->theirs);
	const struct membership theirs = c->theirs.config;
	/* All the nodes that it knows, and dials, may be gone. */
	t->behind = good && !c->theirs.refused && theirs.epoch != 0 &&
		    theirs.epoch < p->self->config.epoch;
	t->dials[0].backoff_ms = PEERING_BACKOFF_MAX_MS;
	exchange_end(p, c);
	t->plain = plain;
	if (newer)
		p->hooks.learn(p->hooks.arg, &theirs);
}

/* The answer of a member that this node has to dial. */
static void take_answer(struct peering *p, struct conn *c, struct target *t)
{
	char why[200] = "";
	bool good = handshake_check(
			    p->self, &c->theirs, c->node, exchange_proven(c), why, sizeof why) == 0;
	if (good && handshake_asks(&c->theirs)) {
		(void)snprintf(why, sizeof why, "node %u knows no configuration", c->theirs.node);
		good = false;
	}
	struct dial *d = &t->dials[c->link];
	bool was_probe = d->probes;
	d->probes = c->theirs.node != c->node;
	if (was_probe && d->probes) {
		peering_complain(p, c->addr, why);
		exchange_end(p, c);
	} else if (was_probe) {
		exchange_repeat(p, c);
	} else if (!good) {
		/* It let us in and need not know: the next dial tells it. */
		(void)snprintf(t->refusal, sizeof t->refusal, "%s", why);
		peering_complain(p, c->addr, why);
		d->backoff_ms = BACKOFF_MIN_MS;
		exchange_end(p, c);
	} else {
		hand_over(p, c);
	}
}

static void work_out(struct peering *p, struct conn *c)
{
	struct target *t = target_of(p, c->node);
	if (c->connecting && !connected(p, c, t))
		return;
	if (c->out_len == 0) {
		if (!exchange_secure(p, c))
			return;
		greet(p, c, t);
	}
	if (!exchange_push(p, c))
		return;
	if (c->refusing) {
		t->refusal[0] = '\0';
		sock_finish(c->fd);
		t->dials[c->link].backoff_ms = PEERING_BACKOFF_MAX_MS;
		exchange_end(p, c);
		return;
	}
	if (!exchange_pull(p, c))
		return;
	if (c->theirs.refused && exchange_proven(c)) {
		take_refusal(p, c);
		return;
	}
	if (t->tells)
		take_told(p, c, t);
	else
		take_answer(p, c, t);
}

/* A stranger, perhaps: what it says counts for nothing, and it learns no more than it has to. */
static void turn_away(struct peering *p, struct conn *c)
{
	struct hello h = {.version = PROTOCOL_VERSION, .node = p->self->node, .refused = true};
	char text[256];
	(void)snprintf(text, sizeof text,
		"it says that it is node %u and speaks no TLS, which this node requires: give it "
		"the same --cluster-secret file (or certificates of the same CA)",
		c->theirs.node);
	peering_complain(p, c->addr, text);
	(void)snprintf(h.reason, sizeof h.reason,
		"it requires TLS: start this node with the --cluster-secret file (or with "
		"--peer-cert) that the others have");
	exchange_offer(c, &h);
}

/* To its hello. */
static void answer(struct peering *p, struct conn *c)
{
	char why[200] = "";
	struct hello h;
	bool good =
		handshake_check(p->self, &c->theirs, 0, exchange_proven(c), why, sizeof why) == 0;
	c->accepted_ok = good && !handshake_asks(&c->theirs);
	if (good && handshake_asks(&c->theirs))
		learn_address(p, c);
	if (good) {
		handshake_answer(p->self, &c->theirs, c->read_at, peering_mclk(p), &h);
	} else {
		peering_complain(p, c->addr, why);
		handshake_refusal(p->self, peering_mclk(p), why, &h);
	}
	exchange_offer(c, &h);
}

static void work_in(struct peering *p, struct conn *c)
{
	if (!c->in_done) {
		if (!exchange_secure(p, c) || !exchange_pull(p, c))
			return;
		if (c->tls == NULL && p->tls_required) {
			turn_away(p, c);
		} else if (c->theirs.refused && exchange_proven(c)) {
			take_refusal(p, c);
			return;
		} else {
			answer(p, c);
		}
	}
	if (!exchange_push(p, c))
		return;
	if (c->accepted_ok)
		hand_over(p, c);
	else
		exchange_end(p, c);
}

static unsigned count_host(const struct peering *p, uint64_t host)
{
	unsigned n = 0;
	for (unsigned i = 0; i < PEERING_IN_MAX; i++)
		n += p->conns[i].host == host;
	return n;
}

/* A free one, or else the oldest of the address that has most: a stranger who begins many
 * handshakes keeps out no node at another address. */
static struct conn *find_room(struct peering *p)
{
	struct conn *found = NULL;
	unsigned most = 0;
	for (unsigned i = 0; i < PEERING_IN_MAX; i++)
		if (p->conns[i].fd < 0)
			return &p->conns[i];
	for (unsigned i = 0; i < PEERING_IN_MAX; i++) {
		struct conn *c = &p->conns[i];
		unsigned n = count_host(p, c->host);
		if (n < most || (n == most && c->deadline >= found->deadline))
			continue;
		found = c;
		most = n;
	}
	return found;
}

static void accept_one(struct peering *p, int fd)
{
	struct conn *c = find_room(p);
	if (c->fd >= 0) {
		peering_complain(
			p, c->addr, "too many unfinished handshakes: the oldest gives way");
		exchange_end(p, c);
	}
	*c = (struct conn){.fd = fd, .deadline = peering_mclk(p) + HANDSHAKE_MS * MS};
	io_peer_address(fd, c->addr, sizeof c->addr);
	const char *port = strrchr(c->addr, ':');
	c->host = hash_bytes(bytes_of(c->addr, port != NULL ? (size_t)(port - c->addr) : 0));
}

static void accept_some(struct peering *p)
{
	/* No more than can be served: the others wait in the kernel, and none gives way. */
	unsigned n = p->tls != NULL ? TLS_STEPS_PER_TURN : ACCEPTS_PER_TURN;
	for (unsigned i = 0; i < n; i++) {
		int fd = sock_accept(p->listen_fd);
		if (fd >= 0) {
			accept_one(p, fd);
			continue;
		}
		if (fd != -EAGAIN) {
			peering_complain(p, "listener", strerror(-fd));
			p->accept_at = peering_mclk(p) + ACCEPT_PAUSE_MS * MS;
		}
		return;
	}
}

/* ---- the control loop's side ---- */

void peering_poll_set(const struct peering *p, struct pollfd *set)
{
	bool rest = p->accept_at > peering_mclk(p);
	set[0] = (struct pollfd){.fd = rest ? -1 : p->listen_fd, .events = POLLIN};
	for (unsigned i = 0; i < CONNS_MAX; i++) {
		const struct conn *c = &p->conns[i];
		set[i + 1] = (struct pollfd){.fd = c->fd};
		if (c->fd >= 0)
			set[i + 1].events = exchange_wants(c);
	}
}

static void time_out(struct peering *p, struct conn *c)
{
	if (!c->connecting) {
		peering_complain(p, c->addr, "no whole hello within 5 s");
		exchange_end(p, c);
		return;
	}
	struct target *t = target_of(p, c->node);
	target_say_absent(t, "no answer");
	exchange_end(p, c);
	t->dials[c->link].next_at = 0; /* the wait was its pause */
}

void peering_work(struct peering *p, const struct pollfd *set)
{
	unsigned first = p->first;
	p->tls_steps = TLS_STEPS_PER_TURN;
	for (unsigned k = 0; k < CONNS_MAX; k++) {
		unsigned i = (first + k) % CONNS_MAX;
		struct conn *c = &p->conns[i];
		if (c->fd < 0 || c->fd != set[i + 1].fd || set[i + 1].revents == 0)
			continue;
		if (conn_is_out(p, c))
			work_out(p, c);
		else
			work_in(p, c);
	}
	uint64_t now = peering_mclk(p);
	for (unsigned i = 0; i < CONNS_MAX; i++)
		if (p->conns[i].fd >= 0 && p->conns[i].deadline <= now)
			time_out(p, &p->conns[i]);
	if (set[0].revents != 0)
		accept_some(p);
	dial_due(p);
}

uint64_t peering_wait_ns(const struct peering *p)
{
	uint64_t first = p->accept_at > peering_mclk(p) ? p->accept_at : UINT64_MAX;
	bool slot_free = false;
	for (unsigned i = 0; i < CONNS_MAX; i++) {
		if (p->conns[i].fd >= 0 && p->conns[i].deadline < first)
			first = p->conns[i].deadline;
		slot_free |= i >= PEERING_IN_MAX && p->conns[i].fd < 0;
	}
	for (unsigned i = 0; i < p->n_targets; i++)
		for (unsigned k = 0; slot_free && k < p->self->threads; k++)
			if (target_dialable(p, &p->targets[i], k) &&
				p->targets[i].dials[k].next_at < first)
				first = p->targets[i].dials[k].next_at;
	uint64_t now = peering_mclk(p);
	return first == UINT64_MAX ? UINT64_MAX : first > now ? first - now : 0;
}
