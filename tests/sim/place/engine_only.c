/* The clusters of this program are made of bare engines: no shard can be asked for anything.
 * And only its scripts take away a state file. */
#include "../shard_node.h"

void old_file_draw(struct world *w, unsigned id)
{
	CHECK(!w->swarm.lossy_files);
	(void)id;
}

void shard_start(struct world *w, unsigned id)
{
	CHECK(!w->shard_level);
	(void)id;
}

void shard_end(struct world *w, unsigned id)
{
	shard_start(w, id);
}

void shard_observe(struct world *w, unsigned id)
{
	shard_start(w, id);
}

void shard_event(struct world *w, unsigned id, const struct event *ev)
{
	(void)ev;
	shard_start(w, id);
}

void shard_loop(struct world *w, unsigned id)
{
	shard_start(w, id);
}

void shard_arm(struct world *w, unsigned id)
{
	shard_start(w, id);
}

void shard_stream(struct world *w, const struct item *it)
{
	shard_start(w, it->node);
}
