#include <errno.h>
#include <netdb.h>
#include <string.h>

#include "api/lookup.h"
#include "client/internal.h"

enum {
	FRESH_MS = 1000, /* dials share one look-up for so long */
	SPARE_MS = 5000, /* between two look-ups of a spare name that has no address */
};

static int look_up(const struct locker_client *c, struct node *node)
{
	char copy[ADDRESS_MAX_BYTES], *host, *port;

	memcpy(copy, node->address, sizeof copy);
	if (!address_split(copy, &host, &port))
		return -EHOSTUNREACH;
	node->fresh_until_ns = c->now_ns + FRESH_MS * NS_PER_MS;
	return lookup_start(host, port, c->wake_fd, &node->lookup);
}

bool node_is_looked_up(const struct node *node)
{
	return !node->lookup || lookup_is_done(node->lookup);
}

struct endpoint endpoint_of(const struct addrinfo *a)
{
	struct endpoint e = {.family = a->ai_family};

	if (a->ai_addrlen <= sizeof e.address) {
		e.bytes = a->ai_addrlen;
		memcpy(e.address, a->ai_addr, e.bytes);
	}
	return e;
}

static bool endpoint_eq(const struct endpoint *a, const struct endpoint *b)
{
	return bytes_eq(bytes_of(a->address, a->bytes), bytes_of(b->address, b->bytes));
}

bool conn_is_at(const struct conn *conn, const struct node *node, const struct endpoint *at)
{
	return &conn->client->nodes[conn->node] == node &&
	       (node->n_hosts < 2 || endpoint_eq(&conn->peer, at));
}

static struct addrinfo *find_in(struct addrinfo *list, struct endpoint wanted)
{
	for (struct addrinfo *a = list; a; a = a->ai_next) {
		struct endpoint e = endpoint_of(a);
		if (endpoint_eq(&e, &wanted))
			return a;
	}
	return NULL;
}

/* Falls back to the first address. */
static struct addrinfo *find_address(const struct node *node, struct endpoint wanted)
{
	struct addrinfo *a = find_in(node->found, wanted);

	return a ? a : node->found;
}

struct addrinfo *node_first_address(const struct node *node)
{
	return find_address(node, node->start);
}

struct addrinfo *node_next_address(const struct node *node, const struct addrinfo *a)
{
	/* A hosts file may have an address twice. */
	for (struct addrinfo *next = a->ai_next; next; next = next->ai_next)
		if (find_address(node, endpoint_of(next)) == next)
			return next;
	return node->found;
}

void node_pass_address(struct node *node, const struct endpoint *failed)
{
	if (node->n_hosts < 2)
		return;
	const struct addrinfo *first = node_first_address(node);
	struct endpoint start = endpoint_of(first);
	if (endpoint_eq(&start, failed))
		node->start = endpoint_of(node_next_address(node, first));
}

/* One node may have an address of each family, as localhost has. */
static size_t count_hosts(const struct node *node)
{
	size_t v4 = 0, v6 = 0;
	const struct addrinfo *a = node->found;

	do {
		v4 += a->ai_family == AF_INET;
		v6 += a->ai_family == AF_INET6;
		a = node_next_address(node, a);
	} while (a != node->found);
	return v4 > v6 ? v4 : v6;
}

size_t client_count_hosts(const struct locker_client *c)
{
	size_t n = c->n_nodes;

	for (size_t i = 0; i < c->n_nodes; i++)
		if (c->nodes[i].n_hosts > 1)
			n += c->nodes[i].n_hosts - 1;
	return n;
}

static bool contains(struct addrinfo *list, const struct addrinfo *others)
{
	while (others && find_in(list, endpoint_of(others)))
		others = others->ai_next;
	return !others;
}

static bool dials_by_name(const struct conn *conn)
{
	return conn->next || (conn->state >= CONN_CONNECTING && conn->state < CONN_READY &&
				     !conn->direct && conn->lane != LANE_PULSE);
}

/* The name has other addresses now. The dial tries each of them after its present one. It follows
 * one change only: a name server that rotates its answers would keep it here. */
static void redirect(struct conn *conn, const struct node *node)
{
	struct addrinfo *at = find_in(node->found, conn->peer);

	if (conn->redirected) {
		conn->next = NULL;
		conn->peer_has_left = false;
		return;
	}
	conn->redirected = true;
	conn->peer_has_left = !at;
	conn->first = at ? at : node_first_address(node);
	conn->next = at ? node_next_address(node, at) : conn->first;
	if (conn->next == at)
		conn->next = NULL;
}

void node_take_addresses(const struct locker_client *c, struct node *node)
{
	struct addrinfo *found = NULL;

	if (!node->lookup || !lookup_is_done(node->lookup))
		return;
	int r = lookup_take(node->lookup, &found);
	node->lookup = NULL;
	if (r != 0)
		return;
	if (contains(found, node->found) && contains(node->found, found)) {
		freeaddrinfo(found);
		return;
	}
	if (node->found)
		freeaddrinfo(node->found);
	node->found = found;
	node->n_hosts = count_hosts(node);
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (&c->nodes[conn->node] == node && dials_by_name(conn))
			redirect(conn, node);
	}
}

int node_look_up(struct locker_client *c, struct node *node)
{
	int r = node->found || node->lookup ? 0 : look_up(c, node);

	if (r < 0)
		return r;
	node_take_addresses(c, node);
	if (node->found)
		return 0;
	return node->lookup ? -EINPROGRESS : -ENOENT;
}

void node_look_up_again(struct locker_client *c, struct node *node)
{
	if (!node->found)
		return;
	node_take_addresses(c, node);
	if (!node->lookup)
		(void)look_up(c, node);
}

void node_refresh(struct locker_client *c, struct node *node)
{
	node_take_addresses(c, node);
	if (!node->lookup && c->now_ns >= node->fresh_until_ns)
		(void)look_up(c, node);
}

void client_look_up_spares(struct locker_client *c)
{
	if (c->now_ns < c->spares_due_ns)
		return;
	c->spares_due_ns = c->now_ns + SPARE_MS * NS_PER_MS;
	for (struct node *node = c->nodes; node < c->nodes + c->n_nodes; node++) {
		node_take_addresses(c, node);
		if (!node->found && !node->lookup)
			node->is_spare = look_up(c, node) == 0;
	}
}

void node_forget(struct node *node)
{
	if (node->found)
		freeaddrinfo(node->found);
	if (node->lookup)
		lookup_drop(node->lookup);
}
