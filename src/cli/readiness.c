#include "readiness.h"

#include <stdarg.h>
#include <string.h>

#include "base/list.h"
#include "output.h"

struct verdict {
	const struct watched *all;
	const struct told *latest; /* of the node with the highest epoch */
	struct readiness *ret;
};

[[gnu::format(printf, 2, 3)]] static bool obstacle(const struct verdict *v, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	(void)vsnprintf(v->ret->text, sizeof v->ret->text, format, args);
	va_end(args);
	return false;
}

/* A node that is away may come back with other users. */
static bool all_deny(const struct watched *all)
{
	for (unsigned i = 0; i < all->n; i++) {
		if (!all->v[i].denies)
			return false;
	}
	return true;
}

static bool find_latest(struct verdict *v)
{
	for (const struct watch *w = v->all->v; w < v->all->v + v->all->n; w++) {
		if (!watch_answers(w))
			continue;
		if (!v->latest)
			v->latest = &w->told;
		if (w->told.view.epoch < 0)
			return obstacle(v, "%s refuses NODES to this user", w->address);
		v->ret->lasts = strcmp(w->told.cluster, v->latest->cluster) != 0;
		if (v->ret->lasts)
			return obstacle(v, "--node names two clusters, %s and %s",
				v->latest->cluster, w->told.cluster);
		if (w->told.view.steps > 0)
			return obstacle(v, "the members are changing: %s", w->told.view.text);
		if (w->told.view.epoch > v->latest->view.epoch)
			v->latest = &w->told;
	}
	if (v->latest)
		return true;
	v->ret->lasts = all_deny(v->all);
	(void)obstacle(v, "no node answers; %s: %s", v->all->v[0].address, v->all->v[0].why);
	return false;
}

static const struct told *report_of(const struct watched *all, uint8_t id)
{
	for (unsigned i = 0; i < all->n; i++) {
		if (watch_answers(&all->v[i]) && all->v[i].told.id == id)
			return &all->v[i].told;
	}
	return NULL;
}

static bool is_missing(const struct verdict *v, uint8_t id)
{
	for (const struct watch *w = v->all->v; w < v->all->v + v->all->n; w++) {
		if (!watch_answers(w))
			return obstacle(
				v, "master %u does not answer; %s: %s", id, w->address, w->why);
	}
	return obstacle(v, "master %u was not asked: name all masters in --node", id);
}

static bool votes(const struct verdict *v, const struct told *master)
{
	if (master->view.epoch != v->latest->view.epoch)
		return obstacle(
			v, "master %u has not heard of the last change of the members", master->id);
	if (strcmp(master->state, "active") != 0)
		return obstacle(v, "master %u is not active yet: %s", master->id, master->state);
	return true;
}

static bool hears_the_others(const struct verdict *v, const struct told *master)
{
	for (unsigned i = 0; i < master->view.n_masters; i++) {
		uint8_t id = master->view.masters[i];
		const struct node_view *other = cluster_view_find(&master->view, id);

		if (!other || strcmp(other->state, "active") != 0)
			return obstacle(v, "master %u sees master %u as %s: look at their logs",
				master->id, id, other ? other->state : "down");
		const struct told *peer = report_of(v->all, id);
		if (!peer)
			return is_missing(v, id);
		int64_t links = master->threads < peer->threads ? master->threads : peer->threads;
		if (id != master->id && other->links < links)
			return obstacle(v, "master %u has %lld of %lld links to master %u",
				master->id, (long long)other->links, (long long)links, id);
	}
	return true;
}

static bool is_linked(const struct node_view *node)
{
	return node && node->links > 0;
}

/* Replicas and nodes that are no members grant locks, too. A master looks for those that it has
 * missed only when the link is back. */
static bool hears_all_coordinators(const struct verdict *v, const struct told *master)
{
	for (unsigned i = 0; i < v->latest->view.n_masters; i++) {
		const struct told *peer = report_of(v->all, v->latest->view.masters[i]);

		for (unsigned k = 0; peer && k < peer->view.n_nodes; k++) {
			const struct node_view *node = &peer->view.nodes[k];

			if (node->id != master->id && is_linked(node) &&
				!is_linked(cluster_view_find(&master->view, node->id)))
				return obstacle(v,
					"master %u has no link to node %u, and misses the locks "
					"that are taken there: look at their logs",
					master->id, node->id);
		}
	}
	return true;
}

static bool has_the_locks(const struct verdict *v, const struct told *master)
{
	char left[DURATION_TEXT_BYTES];

	if (master->lacking_ms > 0) {
		duration_text(left, master->lacking_ms);
		return obstacle(v,
			"master %u may lack locks for %s more: it had no room, or could not write "
			"its state file. See its log, and restart no other master",
			master->id, left);
	}
	for (unsigned i = 0; i < master->view.n_nodes; i++) {
		if (master->view.nodes[i].missed)
			return obstacle(v,
				"master %u may have missed messages of node %u: if that lasts, "
				"a link between them is too slow or down",
				master->id, master->view.nodes[i].id);
	}
	if (master->comparing > 0)
		return obstacle(v, "master %u looks for locks that it may have missed", master->id);
	return true;
}

static bool can_come_back(const struct verdict *v, const struct told *master)
{
	if (master->refuses_files)
		return obstacle(v,
			"master %u cannot use a file of certificates or secrets, and may not start "
			"with it: see its log",
			master->id);
	if (master->cert_has_ended)
		return obstacle(v,
			"the --peer-cert of master %u has ended, so it gets no new links: renew it",
			master->id);
	return true;
}

/* Also true if one of the two tells of no secret. */
static bool accepts_secret(const struct told *dialled, const struct told *dialler)
{
	size_t bytes = strcspn(dialler->secret_ids, ",");

	return !*dialled->secret_ids || !bytes ||
	       memmem(dialled->secret_ids, strlen(dialled->secret_ids), dialler->secret_ids, bytes);
}

/* A link that is up does not notice that the secrets of its ends differ. */
static bool shares_the_secret(const struct verdict *v, const struct told *master)
{
	for (unsigned i = 0; i < master->view.n_nodes; i++) {
		const struct told *peer = report_of(v->all, master->view.nodes[i].id);

		if (!peer || !is_linked(&master->view.nodes[i]))
			continue;
		if (!accepts_secret(peer, master) || !accepts_secret(master, peer))
			return obstacle(v,
				"master %u and node %u have different secrets, so a new link may "
				"fail: give both the same --cluster-secret file",
				master->id, peer->id);
	}
	return true;
}

static bool each_master(
	const struct verdict *v, bool (*holds)(const struct verdict *, const struct told *))
{
	const struct cluster_view *view = &v->latest->view;

	for (unsigned i = 0; i < view->n_masters; i++) {
		const struct told *master = report_of(v->all, view->masters[i]);

		if (!master)
			return is_missing(v, view->masters[i]);
		if (!holds(v, master))
			return false;
	}
	return true;
}

static bool note_master(const struct verdict *v, const struct told *master)
{
	struct readiness *ret = v->ret;

	ret->masters[ret->n_masters].id = master->id;
	ret->masters[ret->n_masters++].address = container_of(master, struct watch, told)->address;
	ret->needs_census |= master->comparing < 0;
	return true;
}

enum status readiness_of(const struct watched *all, struct readiness *ret)
{
	struct verdict v = {.all = all, .ret = ret};

	*ret = (struct readiness){};
	if (!find_latest(&v))
		return v.latest ? STATUS_UNSURE : STATUS_UNREACHABLE;
	unsigned masters = v.latest->view.n_masters;
	if (masters <= v.latest->view.quorum) {
		ret->lasts = true;
		(void)obstacle(&v, "the quorum needs every master: it takes three to spare one");
		return STATUS_REFUSED;
	}
	if (!each_master(&v, votes) || !each_master(&v, hears_the_others) ||
		!each_master(&v, hears_all_coordinators) || !each_master(&v, has_the_locks) ||
		!each_master(&v, can_come_back) || !each_master(&v, shares_the_secret))
		return STATUS_UNSURE;
	ret->epoch = v.latest->view.epoch;
	ret->quorum = masters / 2 + 1;
	(void)each_master(&v, note_master);
	return STATUS_DONE;
}
