#include "base/check.h"
#include "shard/state/internal.h"

void shard_step(struct shard *s, const struct event *ev)
{
	CHECK(!s->stepping);
	s->stepping = true;
	engine_step(s->engine, &s->time, ev, &s->fx);
	s->carry_out(s);
	s->stepping = false;
}
