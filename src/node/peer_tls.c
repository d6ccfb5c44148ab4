/* TLS between nodes: the secret or the certificates, which may change while the node runs. */
#include <stdio.h>

#include "node/internal.h"

enum { SAY_ALLOW_S = 3600 };

/* One that does not run any more cannot take over a better certificate, so one that has ended is
 * refused only in favour of one that has not. */
static bool is_worse(
	const struct peer_tls *p, const struct tls_context *next, const struct clocks *now)
{
	return p->context != NULL && p->own.dates.until != 0 && tls_dates_hold(p->own.dates, now) &&
	       !tls_dates_hold(tls_own_dates(next), now);
}

static void note_dates(struct node *n)
{
	struct peer_tls *p = &n->peer_tls;
	p->own = (struct tls_expiry){.path = n->cfg.peer_cert, .dates = tls_own_dates(p->context)};
	p->ca = (struct tls_expiry){.path = n->cfg.peer_cacert, .dates = tls_ca_dates(p->context)};
	atomic_store_explicit(
		&n->tls_counts.peer_cert_until, p->own.dates.until, memory_order_relaxed);
	atomic_store_explicit(
		&n->tls_counts.peer_ca_until, p->ca.dates.until, memory_order_relaxed);
}

static bool load(void *arg, const struct clocks *now, char *why)
{
	struct node *n = arg;
	struct peer_tls *p = &n->peer_tls;
	struct tls_nodes files = config_peer_files(&n->cfg);
	struct tls_context *next = tls_nodes_new(&files, why);
	if (next == NULL)
		return false;
	if (is_worse(p, next, now)) {
		(void)snprintf(why, TLS_WHY_BYTES,
			"the certificate in %.256s is not good now, by its dates or by this "
			"machine's "
			"clock",
			n->cfg.peer_cert);
		tls_context_unref(next);
		return false;
	}
	p->next = next;
	return true;
}

static void take_next(struct node *n)
{
	struct peer_tls *p = &n->peer_tls;
	tls_context_unref(p->context);
	p->context = p->next;
	p->next = NULL;
	note_dates(n);
	atomic_store_explicit(&n->tls_counts.secret_ids,
		(uint64_t)tls_secret_id(p->context, 1) << 32 | tls_secret_id(p->context, 0),
		memory_order_relaxed);
}

/* The errand. */
static void look(void *arg)
{
	struct node *n = arg;
	struct peer_tls *p = &n->peer_tls;
	(void)tls_files_look(&p->files, &p->now, p->asked);
	atomic_store_explicit(&n->tls_counts.peer_reload_errors,
		atomic_load_explicit(&p->files.errors, memory_order_relaxed), memory_order_relaxed);
	atomic_store_explicit(&n->tls_counts.peer_refused, p->files.refuses, memory_order_relaxed);
}

static void serve_files(struct node *n, const struct clocks *now)
{
	struct peer_tls *p = &n->peer_tls;
	if (errand_has_ended(&p->looking, now->mclk) && p->next != NULL) {
		take_next(n);
		peer_tls_use(n);
		tls_files_log_read(&p->files);
	}
	if (p->looking.busy)
		return;
	p->asked = atomic_exchange_explicit(&p->wanted, false, memory_order_acquire);
	p->now = *now;
	if (p->asked || tls_files_wait_ns(&p->files, now) == 0)
		errand_begin(&p->looking, now->mclk);
}

int peer_tls_init(struct node *n, char *why, size_t why_bytes)
{
	char reason[TLS_WHY_BYTES] = "";
	struct clocks now;
	struct config *c = &n->cfg;
	if (!config_peers_speak_tls(c))
		return 0;
	io_clock_read(&n->clock, &now);
	n->peer_tls.files = (struct tls_files){
		.paths = {c->cluster_secret[0] != '\0' ? c->cluster_secret : c->peer_cert,
			c->peer_key, c->peer_cacert},
		.load = load,
		.arg = n};
	n->peer_tls.looking = (struct errand){.enter = thread_enter_aside,
		.run = look,
		.wake = node_wake_control,
		.arg = n,
		.path = n->peer_tls.files.paths[0]};
	if (!tls_files_begin(&n->peer_tls.files, &now, reason))
		return option_refuse(why, why_bytes, "%s", reason);
	take_next(n);
	return 0;
}

void peer_tls_free(struct node *n)
{
	errand_await(&n->peer_tls.looking);
	tls_context_unref(n->peer_tls.next);
	tls_context_unref(n->peer_tls.context);
}

void peer_tls_use(struct node *n)
{
	peering_secure(n->peering, n->peer_tls.context, config_peers_require_tls(&n->cfg));
}

void peer_tls_serve(struct node *n, const struct clocks *now)
{
	struct peer_tls *p = &n->peer_tls;
	if (p->context == NULL)
		return;
	serve_files(n, now);
	tls_expiry_serve(&p->own, now);
	tls_expiry_serve(&p->ca, now);
	bool due = p->said_at == 0 || now->mclk - p->said_at >= SAY_ALLOW_S * SEC;
	if (config_peers_require_tls(&n->cfg) || !due)
		return;
	p->said_at = now->mclk;
	log_warn("--peer-tls allow: whoever reaches %s without TLS is taken for a node. When NODES "
		 "shows tls for all links, restart the nodes one by one without this option",
		n->peer_addr);
}
