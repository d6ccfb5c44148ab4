/* The waiters of a key at this node. LOCK WAIT is served first come, first served, and only the
 * first one has an attempt running. WAITFOR, WAITRELEASE and OBSERVE are in a list of their own. */
#include "engine/queue/queue.h"

void queues_init(struct engine *e)
{
	e->queues.free = 0;
	e->queues.touched = 0;
}

uint64_t queue_hash(const void *owner, uint32_t value)
{
	const struct engine *e = owner;
	return e->queues.pool[value].hash;
}

static struct op *first_of(const struct engine *e, const struct queue *l)
{
	return op_at(e, (l->lock_head != 0 ? l->lock_head : l->watch_head) - 1);
}

struct queue *queue_look_up(const struct engine *e, uint64_t hash, struct bytes key)
{
	struct map_slot *s = map_find(&e->queues.map, hash);
	while (s != NULL && !bytes_eq(op_key(e, first_of(e, &e->queues.pool[s->value])), key))
		s = map_next(&e->queues.map, hash, s);
	return s == NULL ? NULL : &e->queues.pool[s->value];
}

static struct queue *queue_new(struct engine *e, uint64_t hash)
{
	uint32_t index = e->queues.free;
	if (index != 0)
		e->queues.free = e->queues.pool[index - 1].next_free;
	else
		index = ++e->queues.touched; /* as many lines as operations: never used up */
	struct queue *l = &e->queues.pool[index - 1];
	*l = (struct queue){.hash = hash};
	if (map_insert(&e->queues.map, hash, index - 1) == 0)
		return l;
	l->next_free = e->queues.free;
	e->queues.free = index;
	return NULL;
}

void queue_drop(struct engine *e, struct queue *q)
{
	CHECK(q->count == 0);
	uint32_t index = (uint32_t)(q - e->queues.pool);
	map_remove(&e->queues.map, q->hash, index);
	q->next_free = e->queues.free;
	e->queues.free = index + 1;
}

bool queue_join(struct engine *e, struct op *op, bool watch)
{
	CHECK(!op->in_queue);
	struct queue *l = queue_find(e, op->hash, op_key(e, op));
	if (l != NULL && l->count >= e->cfg.max_waiters_per_key)
		return false;
	if (l == NULL)
		l = queue_new(e, op->hash);
	if (l == NULL)
		return false;
	uint32_t me = op->index + 1;
	uint32_t *head = watch ? &l->watch_head : &l->lock_head;
	uint32_t *tail = watch ? &l->watch_tail : &l->lock_tail;
	op->queue = (uint32_t)(l - e->queues.pool) + 1;
	op->q_next = 0;
	op->q_prev = *tail;
	if (*tail != 0)
		op_at(e, *tail - 1)->q_next = me;
	else
		*head = me;
	*tail = me;
	op->in_queue = true;
	l->count++;
	l->watchers += watch;
	e->queues.n_heads += l->lock_head == me;
	e->queues.n_waiters += op->kind != OP_OBSERVE;
	return true;
}

bool queue_is_head(const struct engine *e, const struct op *op)
{
	return op->in_queue && op_queue(e, op)->lock_head == op->index + 1;
}

struct op *queue_head_of(const struct engine *e, uint64_t hash, struct bytes key)
{
	const struct queue *l = queue_find(e, hash, key);
	return l == NULL || l->lock_head == 0 ? NULL : op_at(e, l->lock_head - 1);
}

void queue_wake(struct engine *e, struct op *head)
{
	CHECK_SLOW(queue_is_head(e, head));
	if (head->state == OPS_LOCK_PARKED)
		op_run_later(e, head);
	else
		head->called = true;
}
