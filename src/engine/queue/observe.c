/* OBSERVE: a client that is told of all that becomes of a key, as far as this node's copy shows it.
 * It is in the key's queue; whenever something may have changed it looks at what is there, after
 * the step that changed it, and tells what is new since it looked last.
 *
 * Each look moves an observer to the end of its list. So a change finds those that have looked
 * since the one before at that end, and costs nothing for thousands that are still behind. */
#include "engine/queue/queue.h"

/* What an observer has been told last. */
enum seen { SEEN_NOTHING, SEEN_FREE, SEEN_HELD, SEEN_LOST };

static uint32_t observers_max(const struct engine *e)
{
	return e->cfg.max_ops / OBSERVERS_PART;
}

static struct result *tell(struct engine *e, struct op *op, enum observed event)
{
	struct result *r = op_reply(e, op, OUT_OK);
	r->event = event;
	return r;
}

static void tell_lease(struct engine *e, struct op *op, enum observed event, const struct lease *l)
{
	struct result *r = tell(e, op, event);
	r->token = l->token;
	r->value = lease_value(l);
}

bool key_is_in_doubt(struct engine *e, const struct op *op)
{
	uint32_t ref = lease_find(e, op->hash, op_key(e, op));
	return ref != 0 && !lease_is_live(lease_at(e, ref));
}

/* False: this node cannot say who holds the key. *ret NULL: nobody does. */
static bool look(struct engine *e, const struct op *op, struct lease **ret)
{
	*ret = NULL;
	if (!slot_readable(e, op->slot))
		return false;
	*ret = lease_shown(e, op->hash, op_key(e, op));
	return !key_is_in_doubt(e, op);
}

static void tell_news(struct engine *e, struct op *op)
{
	struct lease *l;
	bool known = look(e, op, &l);
	bool was_held = op->seen == SEEN_HELD;
	bool same = was_held && l != NULL && ballot_eq(lease_uid(l), op->uid);
	if (!known) {
		if (op->seen != SEEN_LOST)
			tell(e, op, OBSERVED_LOST);
		op->seen = SEEN_LOST;
		return;
	}
	if (was_held && !same)
		tell(e, op, e->now.slow_ns < op->end_ns ? OBSERVED_RELEASED : OBSERVED_EXPIRED)
			->token = op->uid.n;
	if (l == NULL) {
		if (op->seen == SEEN_NOTHING || op->seen == SEEN_LOST)
			tell(e, op, OBSERVED_RELEASED);
		op->seen = SEEN_FREE;
		return;
	}
	if (!same)
		tell_lease(e, op, OBSERVED_GRANTED, l);
	else if (version_cmp(lease_vb(e, l), op->b) != 0)
		tell_lease(e, op, OBSERVED_UPDATED, l);
	op->seen = SEEN_HELD;
	op->uid = lease_uid(l);
	op->b = lease_vb(e, l);
	op->end_ns = UINT64_MAX; /* told by key_lease_over() */
}

void observe_look(struct engine *e, struct op *op)
{
	struct queue *q = op_queue(e, op);
	/* It moves first: the look may end a lease, and so walk the list. */
	queue_unlink(e, op);
	queue_append(e, op);
	op->shown_n = q->shown_n;
	tell_news(e, op);
	if (op->uid.n > q->shown_n)
		op->shown_n = q->shown_n = op->uid.n;
}

void observe_start(struct engine *e, struct op *op)
{
	e->queues.n_observers++;
	op->state = OPS_WATCH;
	if (e->queues.n_observers > observers_max(e) || !queue_join(e, op)) {
		op_reply(e, op, OUT_LIMIT)->limit = "observers";
		op_free(e, op);
		return;
	}
	observe_look(e, op);
}

static const struct queue *queue_of_key(const struct engine *e, struct bytes key)
{
	return e->queues.n_observers == 0 ? NULL : queue_find(e, hash_bytes(key), key);
}

void queue_lease_over(struct engine *e, const struct lease *l)
{
	const struct queue *q = queue_of_key(e, lease_key(l));
	for (uint32_t i = q == NULL ? 0 : q->observe_tail; i != 0; i = op_at(e, i - 1)->q_prev) {
		struct op *op = op_at(e, i - 1);
		if (op->shown_n < l->token)
			return; /* nobody knew this lease when it, or one before it, looked last */
		if (ballot_eq(op->uid, lease_uid(l)))
			op->end_ns = l->end_ns;
	}
}

void observers_wake(struct engine *e, const struct queue *q)
{
	uint32_t first = 0;
	for (uint32_t i = q->observe_tail; i != 0 && !op_at(e, i - 1)->in_run;) {
		first = i;
		i = op_at(e, i - 1)->q_prev;
	}
	for (uint32_t i = first; i != 0; i = op_at(e, i - 1)->q_next)
		op_run_later(e, op_at(e, i - 1));
}

void queue_key_changed(struct engine *e, struct bytes key)
{
	const struct queue *l = queue_of_key(e, key);
	if (l != NULL)
		observers_wake(e, l);
}

static void wake_queue(void *arg, struct map_slot entry)
{
	struct engine *e = arg;
	observers_wake(e, &e->queues.pool[entry.value]);
}

void queue_all_changed(struct engine *e)
{
	uint64_t cursor = 0;
	if (e->queues.n_observers == 0)
		return;
	do
		cursor = map_scan(&e->queues.map, cursor, wake_queue, e);
	while (cursor != 0);
}

static const struct lease *entry_of(const struct engine *e, const struct op *op)
{
	const struct map_slot *s = map_find(&e->table.leases, op->hash);
	while (s != NULL && !bytes_eq(lease_key(lease_at(e, s->value)), op_key(e, op)))
		s = map_next(&e->table.leases, op->hash, s);
	return s == NULL ? NULL : lease_at(e, s->value);
}

void observe_validate(const struct engine *e, const struct op *op)
{
	const struct lease *l = entry_of(e, op);
	bool over =
		l != NULL && e->now.slow_ns >= l->end_ns; /* its turn to be cleared away comes */
	const struct op *before = op->q_prev == 0 ? op : op_at(e, op->q_prev - 1);
	CHECK(before->in_run >= op->in_run && before->shown_n <= op->shown_n);
	if (op->in_run || over)
		return;
	if (!slot_readable(e, op->slot) || (l != NULL && !lease_is_live(l))) {
		CHECK(op->seen == SEEN_LOST);
	} else if (l == NULL || !lease_is_visible(l)) {
		CHECK(op->seen == SEEN_FREE);
	} else {
		CHECK(op->seen == SEEN_HELD && ballot_eq(op->uid, lease_uid(l)));
		CHECK(version_cmp(op->b, lease_vb(e, l)) == 0);
	}
}
