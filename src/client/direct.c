#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "client/internal.h"

/* A node may have a port for each of its threads (SHARDINFO). A command that comes to the thread
 * that serves its key is spared the way from another one, and that is all: any connection takes any
 * command. So direct connections are opened beside the ordinary one of their lane and take commands
 * once they are up. That one cannot be had, is closed or is silent says nothing of the node: what
 * was sent there goes the ordinary way, and that tells whether the node stands still. For this a
 * direct connection has three quarters of the time that a node has: longer than a node takes for
 * any operation, and enough is left of a lease for another node. */

enum { RUN_ID_MAX_BYTES = 16, AGAIN_MS = 30000 };

struct threads {
	unsigned n; /* 0: they have no ports, or there is one only */
	uint16_t slots;
	struct endpoint peer; /* the address that has told of them; a name may have others */
	char run_id[RUN_ID_MAX_BYTES + 1];
	in_port_t ports[THREADS_MAX];
	union {
		struct sockaddr any;
		struct sockaddr_in v4;
		struct sockaddr_in6 v6;
	} host;
	struct addrinfo info; /* direct_address() */
	int64_t again_ns;     /* not before: one of them could not be reached */
};

/* 0: there is none, or it makes no sense. */
static unsigned number(const struct resp_value *map, const char *name, unsigned max)
{
	const struct resp_value *v = resp_map_get(map, name);

	return v && v->type == RESP_INT && v->num >= 0 && v->num <= max ? (unsigned)v->num : 0;
}

/* Of "HOST:PORT" or ":PORT"; 0: it is neither. The host is the one that the node was reached by. */
static in_port_t port_of(const struct resp_value *v)
{
	char text[ADDRESS_MAX_BYTES], *host, *port;

	if (v->type != RESP_BULK || v->str.len == 0 || v->str.len > sizeof text - 2)
		return 0;
	/* A host in front, which address_split() wants to see. */
	(void)snprintf(text, sizeof text, "%s%.*s", v->str.p[0] == ':' ? "-" : "", (int)v->str.len,
		(const char *)v->str.p);
	return address_split(text, &host, &port) ? htons((uint16_t)atoi(port)) : 0;
}

static struct bytes run_id_of(const struct resp_value *info)
{
	const struct resp_value *v = resp_map_get(info, "run-id");

	return v && v->type == RESP_BULK && v->str.len <= RUN_ID_MAX_BYTES ? v->str : bytes_str("");
}

static bool take_ports(struct threads *t, const struct resp_value *direct)
{
	const struct resp_value *v = direct + 1;

	for (unsigned i = 0; i < t->n; i++, v += v->size) {
		t->ports[i] = port_of(v);
		if (t->ports[i] == 0)
			return false;
	}
	return true;
}

/* Behind a port that is forwarded, the ports of the threads may be those of another service. A
 * direct connection logs in before it can ask who is there. */
static bool risks_password(
	const struct locker_client *c, const struct resp_value *info, in_port_t dialled)
{
	const struct resp_value *address = resp_map_get(info, "address");

	return c->credentials && !c->encryption && address && port_of(address) != dialled;
}

/* What the node behind @conn tells of its threads. */
static void learn(struct node *node, const struct conn *conn, const struct resp_value *info)
{
	const struct resp_value *direct = resp_map_get(info, "direct");
	struct bytes run_id = run_id_of(info);
	struct threads t = {.n = number(info, "shards", THREADS_MAX),
		.slots = (uint16_t)number(info, "slots", SLOTS_MAX),
		.peer = conn->peer};
	socklen_t bytes = sizeof t.host;

	if (node->threads)
		node->threads->n = 0;
	if (t.n < 2 || t.slots == 0 || run_id.len == 0 || !direct || direct->type != RESP_ARRAY ||
		direct->num != t.n || !take_ports(&t, direct) ||
		getpeername(conn->fd, &t.host.any, &bytes) < 0 ||
		risks_password(conn->client, info, t.host.v4.sin_port))
		return;
	memcpy(t.run_id, run_id.p, run_id.len);
	if (node->threads && strcmp(node->threads->run_id, t.run_id) == 0)
		t.again_ns = node->threads->again_ns;
	if (!node->threads)
		node->threads = malloc(sizeof t);
	if (node->threads)
		*node->threads = t;
}

bool direct_greeted(struct conn *conn, const struct resp_value *info)
{
	struct node *node = &conn->client->nodes[conn->node];
	unsigned thread = number(info, "shard", THREADS_MAX);

	/* Behind an address that was translated on the way there may be another cluster. */
	if (conn->direct)
		return thread == conn->thread && conn_is_at(conn, node, &node->threads->peer) &&
		       bytes_eq(run_id_of(info), bytes_str(node->threads->run_id));
	conn->thread = thread;
	learn(node, conn, info);
	return true;
}

const struct addrinfo *direct_address(const struct conn *conn)
{
	struct threads *t = conn->client->nodes[conn->node].threads;
	bool v4 = t->host.any.sa_family == AF_INET;

	t->host.v4.sin_port = t->ports[conn->thread]; /* in the same place for both families */
	t->info = (struct addrinfo){.ai_family = t->host.any.sa_family,
		.ai_socktype = SOCK_STREAM,
		.ai_addr = &t->host.any,
		.ai_addrlen = v4 ? sizeof t->host.v4 : sizeof t->host.v6};
	return &t->info;
}

void direct_rest(const struct conn *conn)
{
	struct locker_client *c = conn->client;

	c->nodes[conn->node].threads->again_ns = c->now_ns + AGAIN_MS * NS_PER_MS;
}

/* Whatever becomes of a direct connection, what was sent there is sent again. */
static bool may_go(const struct request *r)
{
	return r->command.key.bytes > 0 &&
	       (r->command.verb != LOCKER_UPDATE || r->command.token > 0);
}

unsigned direct_thread(const struct conn *conn, const struct request *r)
{
	const struct node *node = &conn->client->nodes[conn->node];
	const struct threads *t = node->threads;

	if (conn->state != CONN_READY || !lane_is_direct(conn->lane) || !t || t->n == 0 ||
		!conn_is_at(conn, node, &t->peer) || !may_go(r))
		return conn->thread;
	struct bytes key = bytes_of(r->command.key.data, r->command.key.bytes);
	return hash_slot(hash_bytes(key), t->slots) % t->n;
}

bool direct_is_resting(const struct conn *conn)
{
	const struct locker_client *c = conn->client;

	return c->now_ns < c->nodes[conn->node].threads->again_ns;
}
