/* Which threads of the process belong to a node. */
#include "base/log.h"
#include "node/internal.h"

static thread_local bool ours;

void thread_enter(const struct node *n)
{
	ours = true;
	log_divert(n->log);
}

void thread_enter_aside(void *node)
{
	thread_enter(node);
}

bool thread_is_ours(void)
{
	return ours;
}
