/* WAITFOR and WAITRELEASE. What the lower folders report of a key wakes its waiters here. */
#include <string.h>

#include "engine/queue/queue.h"

/* WAITRELEASE also looks when a lock begins: that may be another one than it waits for. */
static void run_watchers(struct engine *e, const struct queue *l, enum op_kind kind)
{
	for (uint32_t i = l->watch_head; i != 0;) {
		struct op *op = op_at(e, i - 1);
		i = op->q_next;
		if (op->kind != kind && op->kind != OP_WAITRELEASE)
			continue;
		op->happened = op->happened || op->kind == kind;
		op_run_later(e, op);
	}
}

static void tell_waiters(struct engine *e, const struct queue *l, enum op_kind waited_for)
{
	if (l->lock_head != 0)
		ticket_note_key(e, op_at(e, l->lock_head - 1), waited_for == OP_WAITRELEASE);
	/* What is left from a time as a master hears of no EXTEND, so its end says nothing. */
	if (slot_readable(e, slot_of(e, l->hash)))
		run_watchers(e, l, waited_for);
}

void queue_key_ended(struct engine *e, uint64_t hash, struct bytes key)
{
	if (e->queues.map.count + e->tickets.used == 0)
		return;
	queue_wake_first(e, hash, key, true);
	const struct queue *l = queue_find(e, hash, key);
	if (l != NULL)
		tell_waiters(e, l, OP_WAITRELEASE);
}

/* A master that does not vote has seen no grant either: the waiter that it woke may be through. */
void queue_key_missed(struct engine *e, uint64_t hash, struct bytes key)
{
	if (e->queues.map.count + e->tickets.used > 0)
		queue_wake_first(e, hash, key, !slot_votes(e, slot_of(e, hash)));
}

void queue_key_held(struct engine *e, uint64_t hash, struct bytes key)
{
	struct queue *l = queue_find(e, hash, key);
	if (l != NULL)
		tell_waiters(e, l, OP_WAITFOR);
}

static bool held_here(struct engine *e, const struct op *op, struct lease **ret)
{
	*ret = lease_shown(e, op->hash, op_key(e, op));
	return *ret != NULL;
}

struct looking {
	struct engine *e;
	uint16_t slot;
};

static void look_again(void *arg, struct map_slot entry)
{
	const struct looking *look = arg;
	struct engine *e = look->e;
	const struct queue *l = &e->queues.pool[entry.value];
	if (slot_of(e, l->hash) != look->slot)
		return;
	struct op *head = l->lock_head == 0 ? NULL : op_at(e, l->lock_head - 1);
	if (head != NULL && head->state == OPS_LOCK_PARKED && head->owner == 0)
		op_run_later(e, head); /* it may have lacked only the vote of this master */
	for (uint32_t i = l->watch_head; i != 0; i = op_at(e, i - 1)->q_next)
		op_run_later(e, op_at(e, i - 1));
	observers_wake(e, l);
}

void queue_slot_copied(struct engine *e, uint16_t slot)
{
	struct looking look = {e, slot};
	uint64_t cursor = slot_first_hash(e, slot) >> 32;
	while (e->queues.map.count > 0 && slot_of(e, cursor << 32) == slot) {
		cursor = map_scan(&e->queues.map, cursor, look_again, &look);
		if (cursor == 0)
			break;
	}
}

static void answer_held(struct engine *e, struct op *op, const struct lease *l)
{
	struct result *r = op_reply(e, op, OUT_OK);
	r->value = lease_value(l);
	r->token = l->token;
	op_free(e, op);
}

void watch_start(struct engine *e, struct op *op)
{
	struct lease *l = NULL;
	if (!slot_readable(e, op->slot)) {
		op_finish(e, op, OUT_NOTREADY);
		return;
	}
	bool held = held_here(e, op, &l);
	if (op->kind == OP_WAITFOR && held) {
		answer_held(e, op, l);
		return;
	}
	if (op->kind == OP_WAITRELEASE && !held) {
		op_finish(e, op, key_is_in_doubt(e, op) ? OUT_NOTREADY : OUT_NOTLOCKED);
		return;
	}
	if (held)
		op->uid = lease_uid(l);
	op->state = OPS_WATCH;
	if (!queue_join(e, op)) {
		op_reply(e, op, OUT_LIMIT)->limit = "waiters of this key";
		op_free(e, op);
		return;
	}
	/* The time to wait is exact: op-timeout is for rounds, and there is none here. */
	op_timer(e, op, op->deadline_ns - e->cfg.op_timeout_ms * NS_PER_MS);
}

/* An entry that is in doubt, or is being repaired, may be that lock. */
static bool is_over(struct engine *e, const struct op *op)
{
	uint32_t ref = lease_find(e, op->hash, op_key(e, op));
	const struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	return l == NULL || (lease_is_live(l) && !ballot_eq(lease_uid(l), op->uid));
}

void watch_run(struct engine *e, struct op *op)
{
	struct lease *l = NULL;
	if (op->kind == OP_OBSERVE) {
		observe_look(e, op);
		return;
	}
	/* What ends and begins again in one step has ended all the same. */
	bool happened = op->happened;
	if (!happened && !slot_readable(e, op->slot))
		return;
	op->happened = false;
	bool held = held_here(e, op, &l);
	if (op->kind == OP_WAITFOR && held)
		answer_held(e, op, l);
	else if (op->kind == OP_WAITRELEASE && (happened || is_over(e, op)))
		op_finish(e, op, OUT_OK);
}
