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

/* A release waits behind an update of its lock. */
static bool holds_up_a_release(const struct list *requests)
{
	for (const struct list *at = requests->next; at != requests; at = at->next) {
		const struct request *r = container_of(at, const struct request, link);
		if (r->background && r->command.verb == LOCKER_UPDATE)
			return true;
	}
	return false;
}

/* Also what is not sent yet: it waits for a greeting, or has just left a thread's port. */
static struct conn *find_unanswered(const struct locker_client *c, size_t node)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (conn->node == node && conn->load > 0 &&
			(lane_is_urgent(conn->lane) || holds_up_a_release(&conn->sent) ||
				holds_up_a_release(&conn->queued)))
			return conn;
	}
	return NULL;
}

/* A release may have more patience with a node than the client has time. So a node that has
 * answered none leaves the second half to the next one. */
static void leave_silent_nodes(struct locker_client *c, struct timer *t)
{
	bool is_silent[LOCKER_NODES_MAX] = {false};

	for (size_t i = 0; i < c->n_nodes && c->n_nodes > 1; i++)
		is_silent[i] = !c->nodes[i].has_helped && find_unanswered(c, i) != NULL;
	for (size_t i = 0; i < c->n_nodes; i++)
		for (struct conn *conn; is_silent[i] && (conn = find_unanswered(c, i)) != NULL;)
			conn_time_out(conn);
	wait_half(c, linger_over);
}

void linger_begin(struct locker_client *c)
{
	for (size_t i = 0; i < c->n_nodes; i++)
		c->nodes[i].has_helped = false;
	c->given_back = c->background == 0;
	wait_half(c, leave_silent_nodes);
}
