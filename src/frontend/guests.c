/* Calls from within the process: in by the inlet, to this shard's engine, and back by a function of
 * the caller. No bytes are parsed, and no other thread of the node has a part in it, since the
 * caller picks the shard that serves his key. */
#include <stdlib.h>

#include "base/check.h"
#include "frontend/frontend.h"

enum {
	CALLS_PER_LOOP = 1024,
	TAG_THREAD_SHIFT = 56,
	TAG_INDEX_SHIFT = 32,
};

/* A call in flight; its tag: GUEST_THREAD (8 bits) | index (24 bits) | generation (32 bits). */
struct stay {
	struct guest guest;
	uint32_t generation;
	uint32_t next_free; /* index + 1 */
	bool used, waits;
};

struct guests {
	struct stay *stays; /* as many as there may be operations; touched as needed */
	uint32_t max, touched, used, free;
	uint64_t last_calls; /* inlet_end(), when it was told */
	bool told;           /* of the stop */
	bool ending; /* the node stops: waits were ended, and only a RELEASE is still taken */
	bool closed; /* nothing runs any more */
};

bool guests_init(struct shard *s)
{
	if (s->cfg.inlet == NULL)
		return true;
	struct guests *g = calloc(1, sizeof *g);
	s->guests = g;
	if (g == NULL)
		return false;
	g->max = s->cfg.engine.max_ops;
	g->stays = calloc(g->max, sizeof *g->stays);
	return g->stays != NULL;
}

static uint64_t tag_of(const struct guests *g, const struct stay *stay)
{
	return (uint64_t)GUEST_THREAD << TAG_THREAD_SHIFT |
	       (uint64_t)(stay - g->stays) << TAG_INDEX_SHIFT | stay->generation;
}

static struct stay *check_in(struct guests *g, const struct guest_call *call)
{
	struct stay *stay;
	if (g->free != 0) {
		stay = &g->stays[g->free - 1];
		g->free = stay->next_free;
	} else if (g->touched < g->max) {
		stay = &g->stays[g->touched++];
	} else {
		return NULL;
	}
	g->used++;
	*stay = (struct stay){.guest = call->guest,
		.generation = stay->generation + 1,
		.used = true,
		.waits = call->op.wait};
	return stay;
}

/* He may ask again from inside his answer: his place is free by then. */
static void check_out(struct guests *g, struct stay *stay, const struct result *r)
{
	struct guest guest = stay->guest;
	stay->used = false;
	stay->next_free = g->free;
	g->free = (uint32_t)(stay - g->stays) + 1;
	g->used--;
	guest.answer(&guest, r);
}

static struct bytes take(const uint8_t **p, uint32_t len)
{
	struct bytes b = bytes_of(*p, len);
	*p += len;
	return b;
}

static void run(struct shard *s, const struct guest_call *call, size_t bytes)
{
	struct stay *stay = check_in(s->guests, call);
	if (stay == NULL) {
		const struct result full = {
			.kind = call->op.kind, .outcome = OUT_LIMIT, .limit = "calls in flight"};
		call->guest.answer(&call->guest, &full);
		return;
	}
	struct event ev = {.type = EV_OP, .op = call->op};
	const uint8_t *p = (const uint8_t *)(call + 1);
	ev.op.key = take(&p, call->op.key.len);
	ev.op.value = take(&p, call->op.value.len);
	ev.op.new_value = take(&p, call->op.new_value.len);
	CHECK((size_t)(p - (const uint8_t *)call) == bytes);
	ev.op.client = bytes_str("embedded");
	ev.op.tag = tag_of(s->guests, stay);
	ev.op.asked_fast_ns = s->now.fast;
	hot_count(&s->hot, s->now.mclk, ev.op.hash, ev.op.key);
	shard_step(s, &ev);
}

void guests_collect(struct shard *s)
{
	if (s->guests != NULL)
		inlet_collect(s->cfg.inlet);
}

bool guests_have_news(const struct shard *s)
{
	return s->guests != NULL && inlet_has_news(s->cfg.inlet);
}

static unsigned take_calls(struct shard *s, unsigned most)
{
	const struct guests *g = s->guests;
	const struct guest *from;
	size_t bytes;
	unsigned i = 0;
	for (; i < most && (from = inlet_next(s->cfg.inlet, &bytes)) != NULL; i++) {
		const struct guest_call *call = (const void *)from;
		bool asks = from->asks != GUEST_ASKS_NOTHING;
		if (g->closed || from->asks == GUEST_ASKS_PULSE ||
			(g->ending && (asks || call->op.kind != OP_RELEASE)))
			from->answer(from, NULL);
		else if (asks)
			gather_guest(s, (const void *)from);
		else
			run(s, call, bytes);
	}
	return i;
}

/* What was there when the node was told to stop is run, all of it. */
unsigned guests_work(struct shard *s)
{
	return s->guests == NULL ? 0 : take_calls(s, s->draining ? UINT32_MAX : CALLS_PER_LOOP);
}

void guest_result(struct shard *s, const struct result *r)
{
	struct guests *g = s->guests;
	uint32_t index = (uint32_t)(r->tag >> TAG_INDEX_SHIFT) & 0xffffff;
	CHECK(g != NULL && index < g->touched);
	struct stay *stay = &g->stays[index];
	if (!stay->used || stay->generation != (uint32_t)r->tag)
		return;
	times_count(&s->times, r, stay->waits);
	bool gave_up = r->outcome == OUT_HELD || r->outcome == OUT_BUSY || r->outcome == OUT_NULL;
	check_out(g, stay, g->ending && stay->waits && gave_up ? NULL : r);
}

bool guests_drain(struct shard *s)
{
	struct guests *g = s->guests;
	if (g == NULL)
		return true;
	/* A call may have come between the look at the inlet and that at the mail, or stand behind
	 * one that is not whole yet. */
	if (!g->told)
		g->last_calls = inlet_end(s->cfg.inlet);
	g->told = true;
	if (!inlet_has_passed(s->cfg.inlet, g->last_calls))
		return false;
	bool began = g->ending;
	g->ending = true;
	for (uint32_t i = 0; !began && i < g->touched; i++) {
		struct stay *stay = &g->stays[i];
		if (!stay->used || !stay->waits)
			continue;
		struct event ev = {.type = EV_END_WAIT, .wait_tag = tag_of(g, stay)};
		shard_step(s, &ev);
	}
	return g->used == 0;
}

void guests_free(struct shard *s)
{
	struct guests *g = s->guests;
	if (g == NULL)
		return;
	/* Nothing runs any more: as in a drain, without an engine. */
	g->closed = true;
	for (uint32_t i = 0; i < g->touched; i++)
		if (g->stays[i].used)
			check_out(g, &g->stays[i], NULL);
	inlet_close(s->cfg.inlet);
	(void)take_calls(s, UINT32_MAX);
	free(g->stays);
	free(g);
	s->guests = NULL;
}
