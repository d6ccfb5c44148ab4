#include "client/raw.h"

/* Who waits in line hears nothing for a long time, and neither does he from a node that stands
 * still: its kernel goes on confirming what is sent to it. So a node where somebody waits is asked
 * now and then whether it is there, on a connection of its own, where the answer has to wait for
 * nothing else.
 *
 * A node that is cut off from the masters answers, and keeps its waiters. They leave it for a node
 * that has a quorum. While there is none they keep their places in line. */

enum {
	PULSES_PER_ANSWER = 2,   /* how often, in the time that an answer may take */
	PULSES_PER_PING_ALL = 4, /* which costs the node about a ping for each thread */
};

static bool waits_at(
	const struct locker_client *c, const struct conn *conn, const struct node *node)
{
	return conn->state == CONN_READY && conn->lane >= LANE_WAIT && conn->load > 0 &&
	       &c->nodes[conn->node] == node;
}

static struct conn *oldest_waiting(const struct locker_client *c, const struct node *node)
{
	struct conn *oldest = NULL;

	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (waits_at(c, conn, node) && (!oldest || conn->number < oldest->number))
			oldest = conn;
	}
	return oldest;
}

/* Directs the pings to the address of @waiting. */
static void watch(struct locker_client *c, struct node *node, const struct conn *waiting)
{
	node->watched = waiting->peer;
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (conn->lane == LANE_PULSE && conn->node == waiting->node)
			conn->retired |= !conn_is_at(conn, node, &node->watched);
	}
}

void pulse_begin(struct locker_client *c, struct node *node)
{
	if (node->pulse.slot == 0 && !node->pinged)
		timer_set(&c->timers, &node->pulse, c->now_ns + c->answer_ns / PULSES_PER_ANSWER);
}

/* A command that must not go to another node stays, and so does one that ends soon by itself. */
static bool may_leave(const struct conn *conn)
{
	if (conn->lane != LANE_RAW)
		return true;
	if (list_empty(&conn->sent))
		return false;
	const struct request *r = container_of(conn->sent.next, const struct request, link);
	return r->command.wait_ms > 0 && !r->once && !r->raw->same_node;
}

static void other_told_reach(
	struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	const struct node *cut_off = r->context;

	if (reply->outcome != LOCKER_OK)
		return;
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (!waits_at(c, conn, cut_off) || !may_leave(conn))
			continue;
		c->preferred = (size_t)(r->node - c->nodes);
		conn_fail(conn, LOCKER_CONNECT, "has no quorum");
		l = &c->conns; /* it has left the list */
	}
}

static void told_reach(struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	if (reply->outcome != LOCKER_NOQUORUM)
		return;
	for (struct node *other = c->nodes; other < c->nodes + c->n_nodes; other++)
		if (other != r->node)
			(void)request_pulse(c, VERB_REACH, other, other_told_reach, r->node);
}

static void leave_watched_address(struct locker_client *c, const struct node *node)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (!waits_at(c, conn, node) || !conn_is_at(conn, node, &node->watched))
			continue;
		conn_fail(conn, LOCKER_CONNECT, "stands still");
		l = &c->conns; /* it has left the list */
	}
}

static void pulse_felt(struct locker_client *c, struct request *r, const struct locker_reply *reply)
{
	struct node *node = r->node;
	bool is_dead = reply->outcome == LOCKER_CONNECT || reply->outcome == LOCKER_TIMEOUT ||
		       reply->outcome == LOCKER_PROTOCOL;

	node->pinged = false;
	if (is_dead)
		leave_watched_address(c, node);
	if (c->closing || !oldest_waiting(c, node)) {
		node->watched.bytes = 0;
		return;
	}
	if (reply->outcome == LOCKER_OK && c->n_nodes > 1)
		(void)request_pulse(c, VERB_REACH, node, told_reach, NULL);
	pulse_begin(c, node);
}

/* A balancer may lead the connection for pings to another node. So a connection on which no answer
 * is due gets a ping of its own, whose timeout ends it. */
static void ping_behind_balancer(struct locker_client *c, const struct node *node)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (waits_at(c, conn, node) && conn->standing && list_empty(&conn->sent) &&
			list_empty(&conn->queued))
			(void)request_probe(conn, VERB_PING, NULL);
	}
}

/* The thread that answers a ping need not be one that a waiter depends on. */
static enum locker_verb next_ping(struct node *node)
{
	return ++node->pulses % PULSES_PER_PING_ALL == 0 && node->has_threads ? VERB_PING_ALL
									      : VERB_PING;
}

void pulse_fire(struct locker_client *c, struct timer *t)
{
	struct node *node = container_of(t, struct node, pulse);
	const struct conn *waiting = oldest_waiting(c, node);

	if (!waiting) {
		node->watched.bytes = 0;
		return;
	}
	watch(c, node, waiting);
	if (c->n_nodes == 1)
		ping_behind_balancer(c, node);
	node->pinged = request_pulse(c, next_ping(node), node, pulse_felt, NULL) != NULL;
	if (!node->pinged)
		pulse_begin(c, node);
}
