/* A handshake may wait behind a crowd, and a lease does not wait. So extensions and releases whose
 * connection is slow to come up borrow an idle one of another lane. That one may hang, or its node
 * may have no quorum: it is asked first, while the handshake goes on. */
#include "client/internal.h"

static struct conn *find_stalled(const struct locker_client *c)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (conn->lane == LANE_KEEP && conn->state != CONN_READY && conn->load > 0)
			return conn;
	}
	return NULL;
}

static void probe_answered(
	struct locker_client *c, struct request *probe, const struct locker_reply *reply)
{
	struct conn *lender = probe->context; /* CONN_DEAD if it has not answered */
	struct conn *stalled = find_stalled(c);
	if (!stalled || !conn_can_lend(lender) || reply->outcome == LOCKER_NOQUORUM)
		return;
	for (struct list *l = stalled->queued.next; l != &stalled->queued;) {
		struct request *r = container_of(l, struct request, link);
		l = l->next;
		if (r->attempts > 0 && lender->node != stalled->node)
			continue; /* not back to a node that has failed it */
		request_take_off(r);
		conn_enqueue(lender, r);
	}
}

void borrow_fire(struct locker_client *c, struct timer *t)
{
	if (!find_stalled(c))
		return;
	struct conn *lender = conn_find_lender(c);
	if (lender)
		(void)request_probe(lender, probe_answered);
	timer_set(&c->timers, t, c->now_ns + BORROW_MS * NS_PER_MS);
}
