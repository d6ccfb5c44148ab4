/* A walk is a question that goes through a table or through all connections. It may take
 * milliseconds, and have an answer of megabytes that votes would wait behind. So the clients of a
 * thread have one under way at a time, and begin one in a loop. They get their turn in order. */
#include "frontend/gather.h"

bool is_walk(const struct ask *ask)
{
	return ask->question == ASK_SCAN || ask->question == ASK_LOCKS ||
	       ask->question == ASK_CLIENT_LIST || ask->question == ASK_CLIENT_KILL ||
	       ask->question == ASK_HOT;
}

bool walkers_admit(struct walkers *w, const struct client_conn *conn)
{
	bool is_next = w->called == NULL ? list_empty(&w->waiting) : w->called == conn;
	if (w->under_way || w->begun || !is_next)
		return false;
	w->under_way = w->begun = true;
	return true;
}

bool walkers_are_due(const struct walkers *w)
{
	return !w->under_way && !list_empty(&w->waiting);
}

void walkers_call_next(struct walkers *w, struct list *turn)
{
	w->begun = false;
	w->called = NULL;
	if (!walkers_are_due(w))
		return;
	w->called = container_of(w->waiting.next, struct client_conn, waiting);
	list_move_tail(turn, w->waiting.next);
}
