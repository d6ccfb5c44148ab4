#include "base/check.h"
#include "shard/state/internal.h"

/* Without a bound a pipeline of changes beside thousands of observers would fill gigabytes in one
 * loop. An event counts with its value, and with a guess for its key and the rest. */
enum { WATCHED_BYTES_PER_LOOP = 16 * 1024 * 1024, EVENT_BYTES = 160 };

static size_t event_bytes(const struct effects *fx)
{
	size_t bytes = EVENT_BYTES; /* a step without effects counts, too */
	for (unsigned i = 0; i < fx->n; i++)
		bytes += EVENT_BYTES + (fx->v[i].type == FX_REPLY ? fx->v[i].reply.value.len : 0);
	return bytes;
}

/* Watchers look at their key before the next event changes it. */
[[gnu::cold, gnu::noinline]] static void serve_watchers(struct shard *s)
{
	if (s->watched_mclk != s->now.mclk)
		s->watched_bytes = 0;
	s->watched_mclk = s->now.mclk;
	while (s->fx.watchers_left && s->watched_bytes < WATCHED_BYTES_PER_LOOP) {
		engine_step(s->engine, &s->time, &(struct event){.type = EV_GO_ON}, &s->fx);
		s->watched_bytes += event_bytes(&s->fx);
		s->carry_out(s);
	}
}

void shard_step(struct shard *s, const struct event *ev)
{
	CHECK(!s->stepping);
	s->stepping = true;
	engine_step(s->engine, &s->time, ev, &s->fx);
	s->carry_out(s);
	if (s->fx.watchers_left)
		serve_watchers(s);
	s->stepping = false;
}
