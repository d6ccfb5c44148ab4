#include <errno.h>
#include <netdb.h>
#include <string.h>

#include "api/lookup.h"
#include "client/internal.h"

static int look_up(struct node *node, int wake_fd)
{
	char copy[ADDRESS_MAX_BYTES], *host, *port;

	memcpy(copy, node->address, sizeof copy);
	if (!address_split(copy, &host, &port))
		return -EHOSTUNREACH;
	int r = lookup_start(host, port, wake_fd, &node->lookup);
	return r == -EAGAIN ? -ENOMEM : r;
}

bool node_is_looked_up(const struct node *node)
{
	return !node->lookup || lookup_is_done(node->lookup);
}

/* A connection has yet to try some of the present addresses. */
static bool is_being_dialled(const struct locker_client *c, const struct node *node)
{
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		const struct conn *conn = container_of(l, const struct conn, link);
		if (&c->nodes[conn->node] == node && conn->next)
			return true;
	}
	return false;
}

/* If a look-up is done. A name that has no address now keeps the one that it had. */
static void take_addresses(const struct locker_client *c, struct node *node)
{
	struct addrinfo *found = NULL;

	if (!node->lookup || !lookup_is_done(node->lookup) || is_being_dialled(c, node))
		return;
	int r = lookup_take(node->lookup, &found);
	node->lookup = NULL;
	if (r != 0)
		return;
	if (node->found)
		freeaddrinfo(node->found);
	node->found = found;
}

int node_look_up(struct locker_client *c, struct node *node)
{
	int r = node->found || node->lookup ? 0 : look_up(node, c->wake_fd);

	if (r < 0)
		return r;
	take_addresses(c, node);
	if (node->found)
		return 0;
	return node->lookup ? -EINPROGRESS : -ENOENT;
}

void node_look_up_again(struct locker_client *c, struct node *node)
{
	if (!node->found)
		return;
	take_addresses(c, node);
	if (!node->lookup)
		(void)look_up(node, c->wake_fd);
}

void node_forget(struct node *node)
{
	if (node->found)
		freeaddrinfo(node->found);
	if (node->lookup)
		lookup_drop(node->lookup);
}
