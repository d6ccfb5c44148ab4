/* The bytes of a handshake, and its end. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/log.h"
#include "transport/peering_internal.h"
#include "tls/tls.h"
#include "transport/sock.h"

/* ---- saying things once ---- */

/* Has @text not been said of @who for a while? The port of a stranger changes with each try. */
static bool may_say(struct peering *p, const char *who, const char *text)
{
	const char *colon = strrchr(who, ':');
	struct bytes host = bytes_of(who, colon == NULL ? strlen(who) : (size_t)(colon - who));
	uint64_t what = hash_mix(hash_bytes(host), hash_bytes(bytes_str(text)));
	uint64_t now = peering_mclk(p);
	unsigned oldest = 0;
	for (unsigned i = 0; i < SAID_MAX; i++) {
		if (p->said[i].what == what && p->said[i].at != 0 &&
			now - p->said[i].at < SAID_AGAIN_MS * MS)
			return false;
		if (p->said[i].what == what || p->said[i].at < p->said[oldest].at)
			oldest = i;
		if (p->said[i].what == what)
			break;
	}
	p->said[oldest].what = what;
	p->said[oldest].at = now;
	return true;
}

void peering_complain(struct peering *p, const char *addr, const char *text)
{
	if (may_say(p, addr, text))
		log_warn("peer %s: %s", addr, text);
}

static void drop(struct conn *c)
{
	tls_free(c->tls);
	(void)close(c->fd);
	c->fd = -1;
}

void exchange_end(struct peering *p, struct conn *c)
{
	drop(c);
	if (conn_is_out(p, c))
		target_dial_next(p, target_of(p, c->node), c->link, c->at_hint);
}

void exchange_repeat(struct peering *p, struct conn *c)
{
	drop(c);
	target_of(p, c->node)->dials[c->link].state = DIAL_IDLE;
}

/* ---- TLS ---- */

/* In `allow` the next dial is plain: the other node may be of an earlier release, or not have the
 * secret yet. */
static void end_handshake(struct peering *p, struct conn *c, const char *why)
{
	bool plain = conn_is_out(p, c) && !p->tls_required;
	char text[512];
	(void)snprintf(text, sizeof text, "no TLS with it: %s%s", why,
		plain ? "; this node goes on without, as --peer-tls allow says" : "");
	peering_complain(p, c->addr, text);
	if (!plain) {
		exchange_end(p, c);
		return;
	}
	drop(c);
	target_dial_plain(p, target_of(p, c->node), c->link);
}

static void shake_hands(struct peering *p, struct conn *c)
{
	if (p->tls_steps == 0)
		return;
	if (--p->tls_steps == 0)
		p->first = (unsigned)(c - p->conns + 1) % CONNS_MAX;
	int r = tls_handshake(c->tls);
	if (r == 0 && conn_is_out(p, c) && !tls_is_node(c->tls, c->node))
		end_handshake(p, c, "it has not proved who it is");
	else if (r == 0)
		c->shaking = false;
	else if (r == -EPROTO)
		end_handshake(p, c, tls_node_why(c->tls));
	else if (r == -ECONNRESET)
		end_handshake(p, c,
			"it closed the connection: give it the same --cluster-secret file (or "
			"certificates of the same CA) as this node, unless it is just stopping");
	else if (r != -EAGAIN)
		end_handshake(p, c, strerror(-r));
}

static void begin_tls(struct peering *p, struct conn *c)
{
	c->tls = conn_is_out(p, c) ? tls_dial_node(p->tls, c->fd, c->node)
				   : tls_accept(p->tls, c->fd);
	c->shaking = c->tls != NULL;
	if (c->tls == NULL)
		end_handshake(p, c, "out of memory");
}

/* The first byte of who came in tells. */
static void find_out(struct peering *p, struct conn *c)
{
	uint8_t first = 0;
	ssize_t n = sock_peek(c->fd, &first, 1);
	if (n == -EAGAIN)
		return;
	c->begun = true;
	if (n != 1 || first != TLS_FIRST_BYTE)
		return; /* exchange_pull() sees the same */
	if (p->tls != NULL) {
		begin_tls(p, c);
		return;
	}
	peering_complain(p, c->addr,
		"it speaks TLS, and this node does not: start this one with the --cluster-secret "
		"file (or with --peer-cert) that it has");
	exchange_end(p, c);
}

bool exchange_secure(struct peering *p, struct conn *c)
{
	if (!c->begun && !conn_is_out(p, c)) {
		find_out(p, c);
	} else if (!c->begun) {
		c->begun = true;
		if (p->tls != NULL && !target_of(p, c->node)->plain)
			begin_tls(p, c);
	}
	if (c->fd >= 0 && c->shaking)
		shake_hands(p, c);
	return c->fd >= 0 && c->begun && !c->shaking;
}

bool exchange_proven(const struct conn *c)
{
	return c->tls == NULL || tls_is_node(c->tls, c->theirs.node);
}

/* ---- hellos ---- */

short exchange_wants(const struct conn *c)
{
	if (c->shaking)
		return tls_wants(c->tls);
	return c->connecting || c->out_done < c->out_len ? POLLOUT : POLLIN;
}

/* @r: of a call that moved bytes. Who dials is done with TLS before its certificate is judged, so
 * it may hear of that here, or not at all: the end may overtake the reason. */
static void broken(struct peering *p, struct conn *c, ssize_t r)
{
	bool dialled_tls = c->tls != NULL && conn_is_out(p, c);
	if (c->tls != NULL && r == -EPROTO) {
		end_handshake(p, c, tls_node_why(c->tls));
	} else if (dialled_tls && (r == 0 || r == -ECONNRESET)) {
		end_handshake(
			p, c, "it closed the connection after the handshake: its log says why");
	} else {
		peering_complain(
			p, c->addr, r == 0 ? "closed during the handshake" : strerror((int)-r));
		exchange_end(p, c);
	}
}

void exchange_offer(struct conn *c, const struct hello *h)
{
	c->out_len = hello_encode(c->out, h);
	c->out_done = 0;
	CHECK(c->out_len <= sizeof c->out);
}

bool exchange_push(struct peering *p, struct conn *c)
{
	while (c->out_done < c->out_len) {
		const uint8_t *from = c->out + c->out_done;
		size_t left = c->out_len - c->out_done;
		ssize_t n = c->tls != NULL ? tls_write(c->tls, from, left)
					   : sock_send(c->fd, from, left);
		if (n == -EAGAIN)
			return false;
		if (n < 0) {
			broken(p, c, n);
			return false;
		}
		c->out_done += (size_t)n;
	}
	return true;
}

bool exchange_pull(struct peering *p, struct conn *c)
{
	for (;;) {
		size_t want = 0;
		int r = hello_decode(c->in, c->in_len, &c->theirs, &want);
		if (r == 0)
			break;
		if (r == -EAGAIN && c->in_len < HELLO_PREFIX_BYTES)
			want = HELLO_PREFIX_BYTES;
		if (r != -EAGAIN || want <= c->in_len || want > sizeof c->in) {
			peering_complain(p, c->addr,
				r == -EPROTO
					? "does not speak the peer protocol (this is the peer port)"
					: "sent a malformed hello");
			exchange_end(p, c);
			return false;
		}
		uint8_t *to = c->in + c->in_len;
		size_t room = want - c->in_len;
		ssize_t n =
			c->tls != NULL ? tls_read(c->tls, to, room) : sock_recv(c->fd, to, room);
		if (n == -EAGAIN)
			return false;
		if (n <= 0) {
			broken(p, c, n);
			return false;
		}
		c->in_len += (size_t)n;
	}
	c->read_at = peering_mclk(p);
	c->in_done = true;
	return true;
}
