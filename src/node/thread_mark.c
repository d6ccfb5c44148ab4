/* Which threads of the process belong to a node. */
#include "base/log.h"
#include "node/internal.h"

static _Thread_local bool ours;

void thread_enter(const struct node *n)
{
	ours = true;
	log_divert(n->log);
}

bool thread_is_ours(void)
{
	return ours;
}
