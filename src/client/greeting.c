/* The first exchange on a connection: HELLO, and the question for the threads of the node. */
#include "client/internal.h"

/* A node at --max-clients greets a local client that sets no name, but only lets it look. Who needs
 * more sets even an empty name, and so is refused while it can still go elsewhere. */
static const char *name_to_set(const struct conn *conn)
{
	const char *name = conn->client->name;
	bool looks = conn->lane == LANE_RAW || conn->lane == LANE_PULSE ||
		     (!list_empty(&conn->queued) &&
			     container_of(conn->queued.next, struct request, link)->command.verb ==
				     LOCKER_LAG);

	return *name == '\0' && looks ? NULL : name;
}

void conn_greet(struct conn *conn)
{
	struct locker_client *c = conn->client;
	struct bytes threads = bytes_str("SHARDINFO");

	conn->state = CONN_GREETING;
	conn->greeted = false;
	const char *why = credentials_greet(c->credentials, name_to_set(conn), &conn->out);
	if (why && why != GREETING_NO_MEMORY)
		conn_fail(conn, LOCKER_REFUSED, "no password to log in with: %s", why);
	else if (why || (lane_is_direct(conn->lane) && resp_command(&conn->out, 1, &threads) < 0))
		conn_fail(conn, LOCKER_MEMORY, "out of memory");
}

/* False: the connection has failed. */
static bool take_hello(struct conn *conn, const struct resp_value *v)
{
	const struct resp_value *server = resp_map_get(v, "server");

	if (v->type == RESP_ERR) {
		/* One that takes no more clients is alive for those that it has. */
		bool refused = conn->lane == LANE_PULSE || credentials_refused(v->str);
		struct bytes why = credentials_advice(v->str);
		conn_fail(conn, refused ? LOCKER_REFUSED : LOCKER_CONNECT, "refused: %.*s",
			(int)why.len, (const char *)why.p);
		return false;
	}
	if (!server || !bytes_eq(server->str, bytes_str("locker"))) {
		conn_fail(conn, LOCKER_PROTOCOL, "is no node of locker");
		return false;
	}
	return true;
}

bool conn_greeted(struct conn *conn, const struct resp_value *v)
{
	struct locker_client *c = conn->client;

	if (!conn->greeted) {
		if (!take_hello(conn, v))
			return false;
		conn->greeted = true;
		if (lane_is_direct(conn->lane))
			return true;
	} else if (!direct_greeted(conn, v)) {
		conn_fail(conn, LOCKER_CONNECT, "is another thread, or of another node");
		return false;
	}
	c->may_overtake |= resp_map_get(v, "overtake") != NULL;
	timer_cancel(&c->timers, &conn->timer);
	conn->state = CONN_READY;
	conn->ready_ns = c->now_ns;
	if (c->fastest_dial_ns == 0 || c->now_ns - conn->dialled_ns < c->fastest_dial_ns)
		c->fastest_dial_ns = c->now_ns - conn->dialled_ns + 1;
	conn->next = NULL;
	conn->failures = 0;
	conn->slow = conn->cut_short = conn->mistrusted = false;
	conn->why[0] = '\0';
	if (conn->lane != LANE_PULSE && !conn->direct)
		c->preferred = conn->node;
	return true;
}
