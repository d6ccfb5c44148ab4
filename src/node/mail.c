/* How the threads of a node reach one another. */
#include "node/internal.h"

#include <string.h>
#include <unistd.h>

void node_wake(void *node, unsigned thread)
{
	const struct node *n = node;
	uint64_t one = 1;
	/* Fails only when the counter is full, which wakes as well. */
	(void)!write(n->wake_fds[thread], &one, sizeof one);
}

void node_wake_control(void *node)
{
	const struct node *n = node;
	node_wake(node, n->cfg.threads);
}

void control_tell_all(struct node *n, uint16_t type, const void *body, size_t bytes)
{
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		void *to = mailbox_put(n->mail, i, type, bytes);
		if (bytes != 0)
			memcpy(to, body, bytes);
	}
}
