/* Each wait and each locker_ask() that runs beside another one opens a connection. These count
 * against the node's --max-clients, so those that are no longer used are closed. The first one of
 * each lane stays: it gets the next command, and a cursor may depend on it. */
#include "client/internal.h"

enum { LOOK_MS = 5000 }; /* a look closes what has been idle for as long */

void surplus_watch(struct locker_client *c)
{
	if (c->surplus.slot == 0)
		timer_set(&c->timers, &c->surplus, c->now_ns + LOOK_MS * NS_PER_MS);
}

void surplus_fire(struct locker_client *c, struct timer *t)
{
	bool has_first[LANE_RAW + 1] = {false};

	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (!lane_is_single(conn->lane) || conn->retired)
			continue;
		bool is_first = !has_first[conn->lane];
		bool is_used = conn->load > 0 || c->now_ns - conn->idle_ns < LOOK_MS * NS_PER_MS;

		has_first[conn->lane] = true;
		if (is_first)
			continue;
		if (is_used) {
			surplus_watch(c);
		} else {
			conn->retired = true;
			conn_make_due(conn);
		}
	}
}
