/* The waiters of a key at this node. LOCK WAIT is served first come, first served, and only the
 * first one has an attempt running. WAITFOR and WAITRELEASE are in a second list, OBSERVE in a
 * third. */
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
	uint32_t watcher = l->watch_head != 0 ? l->watch_head : l->observe_head;
	return op_at(e, (l->lock_head != 0 ? l->lock_head : watcher) - 1);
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

struct ends {
	uint32_t *head, *tail;
};

static struct ends list_of(struct queue *q, const struct op *op)
{
	if (op->kind == OP_OBSERVE)
		return (struct ends){&q->observe_head, &q->observe_tail};
	if (op->state == OPS_WATCH)
		return (struct ends){&q->watch_head, &q->watch_tail};
	return (struct ends){&q->lock_head, &q->lock_tail};
}

void queue_append(struct engine *e, struct op *op)
{
	struct ends list = list_of(op_queue(e, op), op);
	op->q_next = 0;
	op->q_prev = *list.tail;
	*(op->q_prev != 0 ? &op_at(e, op->q_prev - 1)->q_next : list.head) = op->index + 1;
	*list.tail = op->index + 1;
}

void queue_unlink(struct engine *e, const struct op *op)
{
	struct ends list = list_of(op_queue(e, op), op);
	*(op->q_prev != 0 ? &op_at(e, op->q_prev - 1)->q_next : list.head) = op->q_next;
	*(op->q_next != 0 ? &op_at(e, op->q_next - 1)->q_prev : list.tail) = op->q_prev;
}

bool queue_join(struct engine *e, struct op *op)
{
	CHECK(!op->in_queue);
	struct queue *l = queue_find(e, op->hash, op_key(e, op));
	if (l != NULL && l->count >= e->cfg.max_waiters_per_key)
		return false;
	if (l == NULL)
		l = queue_new(e, op->hash);
	if (l == NULL)
		return false;
	op->queue = (uint32_t)(l - e->queues.pool) + 1;
	queue_append(e, op);
	op->in_queue = true;
	l->count++;
	l->watchers += op->state == OPS_WATCH;
	e->queues.n_heads += l->lock_head == op->index + 1;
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
