/* A handshake may wait behind a crowd, and a lease does not wait. So extensions and releases whose
 * connection is slow to come up borrow an idle one of another lane. That one may hang, or its node
 * may have no quorum: it is asked first, while the handshake goes on. The update of a lock
 * borrows theirs in turn, without that question. */
#include "client/internal.h"

static struct conn *find_stalled_in(const struct locker_client *c, enum lane lane)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (conn->lane == lane && conn->state != CONN_READY && conn->load > 0)
			return conn;
	}
	return NULL;
}

static struct conn *find_stalled(const struct locker_client *c)
{
	struct conn *keeps = find_stalled_in(c, LANE_KEEP);

	return keeps ? keeps : find_stalled_in(c, LANE_APART);
}

static void probe_answered(
	struct locker_client *c, struct request *probe, const struct locker_reply *reply)
{
	struct conn *lender = probe->context; /* CONN_DEAD if it has not answered */
	struct conn *stalled = find_stalled(c);
	if (!stalled || !conn_can_lend(lender) || reply->outcome == LOCKER_NOQUORUM)
		return;
	bool is_same_node = conn_is_at(lender, &c->nodes[stalled->node], &stalled->peer);
	for (struct list *l = stalled->queued.next; l != &stalled->queued;) {
		struct request *r = container_of(l, struct request, link);
		l = l->next;
		if (r->attempts > 0 && !is_same_node)
			continue; /* not back to a node that has failed it */
		request_take_off(r);
		conn_enqueue(lender, r);
	}
}

static struct request *find_stalled_update(const struct locker_client *c)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if ((conn->lane != LANE_ASK && conn->lane != LANE_REPEAT) ||
			conn->state == CONN_READY)
			continue;
		for (struct list *at = conn->queued.next; at != &conn->queued; at = at->next) {
			struct request *r = container_of(at, struct request, link);
			if (r->updates_lock)
				return r;
		}
	}
	return NULL;
}

/* The connection on which an update has used up its time, and is still unanswered; or NULL. Its
 * node may hang, so the repetition has to reach another one, if there is any. */
static const struct conn *find_silent(const struct locker_client *c)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		const struct conn *conn = container_of(l, struct conn, link);
		for (struct list *at = conn->sent.next; at != &conn->sent; at = at->next) {
			const struct request *r = container_of(at, struct request, link);
			if (r->updates_lock && r->unwanted)
				return client_count_hosts(c) > 1 ? conn : NULL;
		}
	}
	return NULL;
}

void borrow_fire(struct locker_client *c, struct timer *t)
{
	struct request *update = find_stalled_update(c);
	const struct conn *stalled = find_stalled(c);
	if (!update && !stalled)
		return;
	if (update)
		(void)conn_lend_to_update(c, update, update->is_repeat ? find_silent(c) : NULL);
	struct conn *lender = stalled ? conn_find_lender(c) : NULL;
	if (lender)
		(void)request_probe(lender, VERB_REACH, probe_answered);
	timer_set(&c->timers, t, c->now_ns + BORROW_MS * NS_PER_MS);
}
