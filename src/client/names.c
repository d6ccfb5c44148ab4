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

/* A name that has no address now keeps the one that it had. */
static void take_addresses(struct locker_client *c, struct node *node)
{
	struct addrinfo *found = NULL;
	int r = lookup_take(node->lookup, &found);

	node->lookup = NULL;
	if (r != 0)
		return;
	for (struct list *l = c->conns.next; l != &c->conns; l = l->next) {
		struct conn *conn = container_of(l, struct conn, link);
		if (&c->nodes[conn->node] == node)
			conn->next = NULL; /* it points into the old ones */
	}
	if (node->found)
		freeaddrinfo(node->found);
	node->found = found;
}

int node_look_up(struct locker_client *c, struct node *node)
{
	int r = node->found || node->lookup ? 0 : look_up(node, c->wake_fd);

	if (r < 0)
		return r;
	if (node->lookup && lookup_is_done(node->lookup))
		take_addresses(c, node);
	if (node->found)
		return 0;
	return node->lookup ? -EINPROGRESS : -ENOENT;
}

void node_look_up_again(struct locker_client *c, struct node *node)
{
	if (!node->found)
		return;
	if (node->lookup && lookup_is_done(node->lookup))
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
