#include "node/questions.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "node/internal.h"

static void answer(const struct guest *g, const struct result *r)
{
	bool known = r != NULL && r->outcome == OUT_OK;
	((node_answer_fn)g->fn)(g->context, known ? r->value : (struct bytes){});
}

unsigned node_shards(struct locker_node *node)
{
	const struct node *n = atomic_load_explicit(&node->open, memory_order_acquire);
	return n == NULL ? 0 : n->cfg.threads;
}

bool node_stops(struct locker_node *node)
{
	const struct node *n = atomic_load_explicit(&node->open, memory_order_acquire);
	return n != NULL && n->draining;
}

int node_ask(struct locker_node *node, unsigned shard, const struct node_question *q,
	node_answer_fn fn, void *context)
{
	static const uint8_t asks[] = {
		[ABOUT_STATS] = GUEST_ASKS_STATS,
		[ABOUT_NODES] = GUEST_ASKS_NODES,
		[ABOUT_PEERS] = GUEST_ASKS_PEERS,
		[ABOUT_HOT] = GUEST_ASKS_HOT,
		[ABOUT_TIMES] = GUEST_ASKS_TIMES,
		[ABOUT_LOCKS] = GUEST_ASKS_LOCKS,
		[ABOUT_PULSE] = GUEST_ASKS_PULSE,
	};
	struct node *n = atomic_load_explicit(&node->open, memory_order_acquire);
	if (n == NULL || (n->draining && q->about != ABOUT_PULSE))
		return -ESHUTDOWN;
	CHECK(q->prefix.len <= KEY_MAX_BYTES);
	struct guest_question question = {
		.guest = {.answer = answer,
			.fn = (void (*)(void))fn,
			.context = context,
			.asks = asks[q->about]},
		.cursor = q->cursor,
		.count = q->count,
		.prefix_bytes = (uint16_t)q->prefix.len,
	};
	if (q->prefix.len > 0)
		memcpy(question.prefix, q->prefix.p, q->prefix.len);
	struct shard_thread *t = &n->threads[shard % n->cfg.threads];
	CHECK(t->inlet != NULL);
	const struct bytes record = bytes_of(&question, sizeof question);
	int r = inlet_put(t->inlet, &record, 1);
	if (r != 0)
		return r == -ENOBUFS ? -EAGAIN : -ESHUTDOWN;
	if (mailbox_rouse(mailbox_of(n->mesh, t->index)))
		node_wake(n, t->index);
	return 0;
}
