/* A client that is freed first gives back its locks. It waits for the answers: to close a
 * connection with answers unread would take back what was sent. */
#include "client/internal.h"

enum { LINGER_MAX_MS = 2000 };

static void wait_half(struct locker_client *c, void (*then)(struct locker_client *, struct timer *))
{
	int64_t most_ns = LINGER_MAX_MS * NS_PER_MS;

	c->linger.fire = then;
	timer_set(&c->timers, &c->linger,
		c->now_ns + (c->connect_ns < most_ns ? c->connect_ns : most_ns) / 2);
}

static void linger_over(struct locker_client *c, struct timer *t)
{
	c->given_back = true;
	pthread_cond_broadcast(&c->changed);
}

/* At @node also what is not sent yet: it waits for a greeting, or has just left a thread's port. */
static struct conn *find_unanswered(const struct locker_client *c, size_t node)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		bool waits = conn->node == node ? conn->load > 0 : !list_empty(&conn->sent);
		if (lane_is_urgent(conn->lane) && waits)
			return conn;
	}
	return NULL;
}

/* A release may have more patience with a node than the client has time. So a node that has
 * answered none leaves the second half to the next one. */
static void leave_silent_node(struct locker_client *c, struct timer *t)
{
	bool leaves = c->n_nodes > 1 && c->background >= c->lingered_for;
	size_t node = c->preferred;

	for (struct conn *conn; leaves && (conn = find_unanswered(c, node)) != NULL;)
		conn_time_out(conn);
	wait_half(c, linger_over);
}

void linger_begin(struct locker_client *c)
{
	c->lingered_for = c->background;
	c->given_back = c->background == 0;
	wait_half(c, leave_silent_node);
}
