/* Answers come in order, and beside a master that hangs the operation on one key may take a second.
 * The leases of other keys cannot wait for that at one node after another. So the client sends
 * OVERTAKE when the first answer of a connection is late, and the node pushes those behind it. */
#include "client/internal.h"

static struct request *request_at(struct list *link)
{
	return container_of(link, struct request, link);
}

static bool has_several(const struct conn *conn)
{
	return conn->sent.next != conn->sent.prev;
}

/* A program that only submits commands may count on the order of their answers. */
static bool holds_up_a_lock(const struct conn *conn)
{
	for (struct list *at = conn->sent.next->next; at != &conn->sent; at = at->next)
		if (request_at(at)->of_lock)
			return true;
	return false;
}

static void ask(struct conn *conn)
{
	struct request *r = request_probe(conn, VERB_OVERTAKE, NULL);

	if (!r)
		return;
	list_remove(&r->link);
	list_add_tail(conn->queued.next, &r->link); /* it goes out first */
	conn->overtaken_before = conn->requests_sent;
}

static void look_at_first(struct locker_client *c, struct timer *t)
{
	struct conn *conn = container_of(t, struct conn, timer);

	if (!has_several(conn))
		return;
	const struct request *first = request_at(conn->sent.next);
	int64_t left_ns = OVERTAKE_MS * NS_PER_MS - instant_between_ns(first->sent_at, c->now);

	if (left_ns <= 0 && first->serial >= conn->overtaken_before && holds_up_a_lock(conn))
		ask(conn);
	timer_set(&c->timers, t, c->now_ns + (left_ns > 0 ? left_ns : OVERTAKE_MS * NS_PER_MS));
}

void overtake_watch(struct conn *conn)
{
	struct locker_client *c = conn->client;

	if (!c->may_overtake || conn->lane >= LANE_PULSE || conn->timer.slot != 0 ||
		!has_several(conn))
		return;
	conn->timer.fire = look_at_first;
	timer_set(&c->timers, &conn->timer, c->now_ns + OVERTAKE_MS * NS_PER_MS);
}

bool overtake_is_reply(const struct conn *conn, const struct resp_value *push)
{
	return conn->overtaken_before > 0 && push->num == 3 && push[1].type == RESP_BULK &&
	       bytes_eq(push[1].str, bytes_str("reply")) && push[2].type == RESP_INT;
}

/* Each thread of the node answers mostly in order, so the search begins where the last one ended.
 */
struct request *overtake_find(struct conn *conn, int64_t distance)
{
	if (list_empty(&conn->sent) || distance < 1)
		return NULL;
	uint64_t serial = request_at(conn->sent.next)->serial + (uint64_t)distance;
	struct request *r = conn->overtaken ? conn->overtaken : request_at(conn->sent.next);

	while (r->serial > serial)
		r = request_at(r->link.prev);
	while (r->serial < serial && r->link.next != &conn->sent)
		r = request_at(r->link.next);
	if (r->serial != serial)
		return NULL;
	conn->overtaken = request_at(r->link.prev);
	return r;
}
