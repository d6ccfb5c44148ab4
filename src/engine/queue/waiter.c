/* The first waiter of this node asks the queue owner for a ticket. It tries to take the lock when
 * the queue owner wakes it, or by itself when it hears nothing (protocol.md 2.9). */
#include "engine/queue/queue.h"

enum {
	/* With a ticket a waiter tries by itself after this, without one after POLL_MS. */
	TICKET_LOOK_MS = 10000,
	ASK_AGAIN_MS = 50,  /* STAND without an answer is first repeated after this, or ... */
	ASK_AGAIN_RTTS = 4, /* ... so many round trips */
	MOVES_MAX = 3,      /* where masters fall silent and speak again */
	/* One thread of the queue owner hangs. A whole node would be silent before. */
	UNANSWERED_MAX = 8,
	REMIND_LOADS = 100, /* so that a thread sends a thousand reminders a second at most */
};

uint64_t lock_wait_until_ns(const struct engine *e, const struct op *op)
{
	return op->deadline_ns - e->cfg.op_timeout_ms * NS_PER_MS;
}

/* The key may be free although the queue owner holds it, or be held by this very client. */
static bool is_untried(const struct op *op)
{
	return op->yields && !op->sent;
}

static uint64_t try_due_ns(const struct engine *e, const struct op *op)
{
	uint64_t until_ns = lock_wait_until_ns(e, op);
	return op->try_ns < until_ns ? op->try_ns : until_ns;
}

static uint64_t remind_after_ns(const struct engine *e)
{
	return POLL_MS * NS_PER_MS + REMIND_LOADS * repeat_load_ns(e);
}

/* Where the lock has ended at this node, the queue owner may have missed that: ask_owner(). Else
 * the waiter only reminds it now and then. */
static void wait_for_turn(struct engine *e, struct op *op)
{
	uint64_t pause_ns = op->has_ticket && op->saw_end ? round_again_ns(e) : remind_after_ns(e);
	uint64_t look_ns = e->now.fast_ns + pause_ns, due_ns = try_due_ns(e, op);
	op->looking = (op->has_ticket || op->owner == e->cfg.self) && look_ns < due_ns;
	op_timer(e, op, op->looking ? look_ns : due_ns);
}

/* The waiter does not just try: the owner may be waiting for a far node that came before. */
static void ask_owner(struct engine *e, struct op *op)
{
	uint8_t owner = e->masters.index_of[op->owner];
	struct msg m = {.type = MSG_READ};
	round_reset(e, op);
	op->asked = owner < e->cfg.n_masters ? (uint16_t)(1u << owner) : 0;
	round_repeat(e, op, &m);
	wait_for_turn(e, op);
}

void ticket_owner_answered(struct engine *e, struct op *op)
{
	unsigned owner = (unsigned)__builtin_ctz(op->answered);
	bool holds = op->verdicts[owner] == VERDICT_LIVE && !(op->flags[owner] & MSG_UNCONFIRMED);
	if (holds && op->saw_end)
		op_run_later(e, op);
	op->saw_end = false;
	wait_for_turn(e, op);
}

static void look_at_last(struct engine *e, struct op *op)
{
	uint64_t look_ns = (is_untried(op) ? YIELD_MS : TICKET_LOOK_MS) * NS_PER_MS;
	op->try_ns = e->now.fast_ns + look_ns + prng_below(&e->prng, look_ns / 4);
	wait_for_turn(e, op);
}

void ticket_note_key(struct engine *e, struct op *head, bool ended)
{
	op_queue(e, head)->news_ns = e->now.fast_ns;
	head->saw_end = ended;
	if (head->state == OPS_LOCK_PARKED && head->has_ticket)
		wait_for_turn(e, head);
}

static void look_as_owner(struct engine *e, struct op *op)
{
	if (end_is_noticed(e, op->hash, op_key(e, op))) {
		op->looks = 0;
		look_at_last(e, op);
		return;
	}
	uint64_t due_ns = e->now.fast_ns + ticket_pause_ns(e, &op->looks);
	uint64_t until_ns = lock_wait_until_ns(e, op);
	op->looking = true;
	op_timer(e, op, due_ns < until_ns ? due_ns : until_ns);
}

/* Until the waiter would try by itself anyway. */
static void ask_again_after(struct engine *e, struct op *op, uint64_t again_ns)
{
	op->looking = e->now.fast_ns + again_ns < op->try_ns;
	op_timer(e, op, op->looking ? e->now.fast_ns + again_ns : op->try_ns);
}

/* A reminder wants no answer. */
static void stand(struct engine *e, const struct op *op, bool reminds)
{
	struct msg m = {.type = MSG_STAND,
		.flags = is_untried(op) ? MSG_UNTRIED : 0,
		.slot = op->slot,
		.key = op_key(e, op),
		.n = op->place,
		.remaining_ns = lock_wait_until_ns(e, op) - e->now.fast_ns,
		.req = reminds ? 0 : (uint64_t)op->round << 32 | (op->index + 1)};
	send_node(e, op->owner, &m);
}

static void remind_owner(struct engine *e, const struct op *op)
{
	if (op->owner == e->cfg.self)
		ticket_remind(e, op->hash, op_key(e, op));
	else if (op->owner != 0)
		stand(e, op, true);
}

/* While the key is free here, the waiter that was woken may still be on its way. */
static bool yields_on(struct engine *e, struct op *op)
{
	bool owner_lives = op->has_ticket || op->owner == e->cfg.self;
	uint64_t most_ns = e->attempt_ns / (owner_lives ? 2 : 5);
	if (!is_untried(op) || op->owner == 0 || e->now.fast_ns < op->try_ns ||
		e->now.slow_ns - op->asked_slow_ns >= most_ns ||
		lease_shown(e, op->hash, op_key(e, op)) != NULL)
		return false;
	look_at_last(e, op);
	return true;
}

bool ticket_look(struct engine *e, struct op *op)
{
	if (!op->looking)
		return yields_on(e, op);
	op->looking = false;
	if (op->has_ticket && op->saw_end) {
		op->unanswered = op->asked != op->answered ? op->unanswered + 1 : 0;
		if (op->unanswered >= UNANSWERED_MAX)
			return false;
		ask_owner(e, op);
	} else if (op->has_ticket) {
		wait_for_turn(e, op);
		remind_owner(e, op);
	} else if (op->owner != e->cfg.self) {
		/* The message was lost, or its answer. */
		ask_again_after(e, op, round_again_ns(e));
		stand(e, op, false);
	} else if (op->looks == 0 && end_is_noticed(e, op->hash, op_key(e, op))) {
		wait_for_turn(e, op);
		remind_owner(e, op);
	} else {
		look_as_owner(e, op);
		/* Perhaps it is the first itself. */
		ticket_wake_next(e, op->hash, op_key(e, op));
	}
	return true;
}

void ticket_ask(struct engine *e, struct op *op)
{
	CHECK_SLOW(op->state == OPS_LOCK_PARKED);
	uint64_t until_ns = lock_wait_until_ns(e, op);
	unsigned owner = ticket_owner(e, op);
	op->has_ticket = false;
	if (e->now.fast_ns >= until_ns)
		return; /* it leaves in a moment, and gives its ticket back */
	op->owner = 0;
	op->looking = false;
	if (!majority_is_reachable(e, op->slot))
		return; /* it could not use its turn, and would keep it from the next waiter */
	op->owner = e->cfg.masters[owner];
	op->owner_lost = e->tickets.lost[op->owner];
	if (owner == e->masters.self_index) {
		op_queue(e, op)->asked_ns = 0;
		look_as_owner(e, op);
		return;
	}
	if (op_queue(e, op)->asked_ns == 0)
		op_queue(e, op)->asked_ns = e->now.fast_ns;
	op->try_ns = op->timer_ns;
	uint64_t first_ns = ASK_AGAIN_MS * NS_PER_MS, rtts_ns = ASK_AGAIN_RTTS * e->rtt_ns;
	ask_again_after(e, op, first_ns > rtts_ns ? first_ns : rtts_ns);
	stand(e, op, false);
}

void lock_park(struct engine *e, struct op *op, uint64_t look_again_ns)
{
	CHECK_SLOW(op->in_queue && op->wait);
	if (op->state != OPS_LOCK_PARKED)
		op_queue(e, op)->news_ns = e->now.fast_ns;
	round_reset(e, op);
	op->round = (op->round + 1) & ROUND_MASK;
	op->state = OPS_LOCK_PARKED;
	op->has_waited = true;
	op->handed = false;
	op->attempts = op->patience = 0;
	if (look_again_ns > POLL_MS * NS_PER_MS)
		look_again_ns = POLL_MS * NS_PER_MS;
	look_again_ns += prng_below(&e->prng, look_again_ns / 4 + NS_PER_MS);
	uint64_t due_ns = e->now.fast_ns + look_again_ns, until_ns = lock_wait_until_ns(e, op);
	op_timer(e, op, due_ns < until_ns ? due_ns : until_ns);
	ticket_ask(e, op);
}

/* The key may be held with the value of @next, unless @left has just got it with another one. */
static bool may_adopt(const struct engine *e, const struct op *next, const struct op *left)
{
	return next->idempotent &&
	       (left->quorum_seen == 0 || bytes_eq(op_value(e, next), op_value(e, left)));
}

/* The timers begin anew with each ticket. Where waits keep ending, or other clients keep trying,
 * none of them may ever be due. */
static void make_up_for_timers(struct engine *e, struct op *head)
{
	struct queue *q = op_queue(e, head);
	uint64_t now_ns = e->now.fast_ns, quiet_ns = now_ns - q->news_ns;
	if (quiet_ns < remind_after_ns(e) || now_ns >= lock_wait_until_ns(e, head))
		return;
	/* Only as a last resort: an attempt may overtake a waiter that was woken. */
	bool unanswered = q->asked_ns != 0 && now_ns - q->asked_ns >= e->attempt_ns / 2;
	if (unanswered || quiet_ns >= TICKET_LOOK_MS * NS_PER_MS)
		op_run_later(e, head);
	if (now_ns - q->reminded_ns < remind_after_ns(e))
		return;
	q->reminded_ns = now_ns;
	remind_owner(e, head);
}

void lock_next_in_queue(struct engine *e, struct op *next, const struct op *left)
{
	/* An attempt has used up what @left had seen, and the key may still be free. */
	bool has_tried = left->state != OPS_LOCK_PARKED;
	bool tries = may_adopt(e, next, left) || (left->quorum_seen == 0 && left->owner == 0);
	next->saw_end = (left->saw_end || has_tried) && left->quorum_seen == 0;
	next->refusal = OUT_HELD;  /* known without trying, unless nobody has tried */
	next->owner = left->owner; /* it has the ticket of this node to give back */
	next->owner_lost = left->owner_lost;
	if (has_tried)
		op_queue(e, next)->news_ns = e->now.fast_ns;
	if (next->adopting) { /* that goes on */
		next->called = tries;
		return;
	}
	next->state = OPS_LOCK_PARKED;
	if (tries) {
		op_run_later(e, next);
		return;
	}
	next->yields = is_untried(left);
	/* A waiter that leaves does not pass the lock on: another node may have a lower ticket. */
	lock_park(e, next, (left->quorum_seen != 0 ? left->ttl_ms : POLL_MS) * NS_PER_MS);
	make_up_for_timers(e, next);
}

void ticket_give_back(struct engine *e, const struct op *op)
{
	if (op->owner == e->cfg.self) {
		ticket_wake_next(e, op->hash, op_key(e, op));
	} else if (op->owner != 0 && queue_head_of(e, op->hash, op_key(e, op)) == NULL) {
		struct msg nobody = {.type = MSG_STAND,
			.slot = op->slot,
			.key = op_key(e, op),
			.op_id = op->place};
		send_node(e, op->owner, &nobody);
	}
}

void ticket_taken(struct engine *e, const struct msg *m)
{
	uint32_t index = (uint32_t)m->req;
	if (index == 0 || index > e->ops.touched)
		return;
	struct op *op = op_at(e, index - 1);
	if (op->state != OPS_LOCK_PARKED || op->round != (uint32_t)(m->req >> 32) || op->owner == 0)
		return; /* it went on meanwhile, or was refused */
	op->looking = false;
	op->has_ticket = m->verdict == VERDICT_ACK;
	if (op->has_ticket) {
		look_at_last(e, op);
		op_queue(e, op)->first_until = m->n;
		op_queue(e, op)->asked_ns = 0;
	} else { /* the waiter tries by itself, although an earlier answer may have put that off */
		uint64_t poll_ns = e->now.fast_ns + POLL_MS * NS_PER_MS;
		op->try_ns = op->try_ns < poll_ns ? op->try_ns : poll_ns;
		op->owner = 0;
		wait_for_turn(e, op);
	}
}

void ticket_hand_over(struct engine *e, uint64_t hash, struct bytes key)
{
	const struct queue *l = queue_find(e, hash, key);
	struct op *head = l == NULL || l->lock_head == 0 ? NULL : op_at(e, l->lock_head - 1);
	if (head != NULL && head->state == OPS_LOCK_PARKED && head->place < l->first_until) {
		head->handed = true;
		op_run_later(e, head);
	}
}

void ticket_used(struct engine *e, const struct op *op)
{
	struct op *head = op->in_queue ? NULL : queue_head_of(e, op->hash, op_key(e, op));
	if (head == NULL || head->state != OPS_LOCK_PARKED || head->in_run)
		return;
	/* As for the tickets of other nodes: repetitions must not put off a look. */
	bool look_is_due = head->owner == e->cfg.self && head->looking;
	if (!look_is_due) {
		lock_park(e, head, op->ttl_ms * NS_PER_MS);
		make_up_for_timers(e, head);
	}
}

/* The waiter has moved on from @master, which does not know all earlier tickets. But a queue owner
 * that is silent may be back, and its answers under way. */
static bool waits_elsewhere(const struct engine *e, const struct op *head, uint8_t master)
{
	return head->state == OPS_LOCK_PARKED && head->owner != 0 && head->owner != master &&
	       e->cfg.masters[ticket_owner(e, head)] != master && !e->silence.silent[master];
}

void ticket_woken(struct engine *e, uint8_t from, const struct msg *m)
{
	struct op *head = queue_head_of(e, hash_bytes(m->key), m->key);
	if (head != NULL && !waits_elsewhere(e, head, from)) {
		/* Otherwise the woken waiter has left. The next one has a ticket of its own, but
		 * may leave before a TURN for that can come, and so may all behind it. */
		bool leaves = lock_wait_until_ns(e, head) < e->now.fast_ns + round_again_ns(e);
		if (head->place <= m->n || leaves)
			queue_wake(e, head);
		return;
	}
	struct msg nobody = {.type = MSG_STAND, .slot = m->slot, .key = m->key, .op_id = m->n};
	send_node(e, from, &nobody);
}

void ticket_check_owner(struct engine *e, struct op *op)
{
	if (op->state != OPS_LOCK_PARKED || op->in_run)
		return;
	uint16_t reachable = masters_reachable(e, op->slot);
	if (op->owner == 0) { /* there was none, and the key may have ended since */
		if (count_bits(reachable) >= e->masters.majority)
			op_run_later(e, op);
		return;
	}
	unsigned owner = ticket_owner(e, op);
	if (reachable == 0 || e->cfg.masters[owner] != op->owner ||
		e->tickets.lost[op->owner] != op->owner_lost) {
		op_queue(e, op)->first_until = 0;
		/* Each move puts off the time at which it tries by itself. */
		if (++op->moves >= MOVES_MAX)
			op_run_later(e, op);
		else
			lock_park(e, op, e->attempt_ns);
	} else if (op->owner == e->cfg.self && !slot_votes(e, op->slot)) {
		look_as_owner(e, op); /* no lock ends here until the slot is learnt */
	}
}

void queue_leave(struct engine *e, struct op *op)
{
	if (!op->in_queue)
		return;
	struct queue *l = op_queue(e, op);
	bool was_lock_head = l->lock_head == op->index + 1;
	queue_unlink(e, op);
	op->in_queue = false;
	op->queue = 0;
	e->queues.n_waiters -= op->kind != OP_OBSERVE;
	l->count--;
	l->watchers -= op->state == OPS_WATCH;
	uint32_t next = l->lock_head;
	e->queues.n_heads -= was_lock_head && next == 0;
	if (l->count == 0)
		queue_drop(e, l);
	if (was_lock_head && next != 0)
		lock_next_in_queue(e, op_at(e, next - 1), op);
	if (was_lock_head && op->quorum_seen == 0)
		ticket_give_back(e, op);
}
