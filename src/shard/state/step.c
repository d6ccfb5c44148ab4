#include "base/check.h"
#include "shard/state/internal.h"

/* Some 100,000 events. Without a bound a pipeline of changes beside thousands of observers would
 * fill gigabytes in one loop. */
enum { WATCHER_STEPS_PER_LOOP = 4096 };

/* Watchers look at their key before the next event changes it. */
__attribute__((cold, noinline)) static void serve_watchers(struct shard *s)
{
	if (s->watched_mclk != s->now.mclk)
		s->watcher_steps = 0;
	s->watched_mclk = s->now.mclk;
	for (; s->fx.watchers_left && s->watcher_steps < WATCHER_STEPS_PER_LOOP;
		s->watcher_steps++) {
		engine_step(s->engine, &s->time, &(struct event){.type = EV_GO_ON}, &s->fx);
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
