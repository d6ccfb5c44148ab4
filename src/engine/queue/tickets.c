/* The waiters of other nodes, at the queue owner of a key (protocol.md 2.9). Each node's first
 * waiter has a ticket here. When the lock ends, the queue owner wakes the lowest one. A lost ticket
 * costs time only: its waiter tries by itself. */
#include <string.h>

#include "engine/queue/queue.h"
#include "engine/recovery/recovery.h"

enum {
	/* A woken node has so much time for its TRYLOCK before the next one is woken: at least
	   this, */
	WAKE_LEAST_MS = 100,
	WAKE_TIMES = 2,     /* so many times what the slower nodes take, */
	WAKE_MOST_PART = 2, /* and at most T_att over this. */
	/* This master does not notice the end of a promise, nor of a lock that it has missed. So it
	 * wakes the next waiter: after twice this time at first, then after twice that, ... */
	AGAIN_MS = 1,
	AGAIN_SHIFT_MAX = 10,
	LOOK_MS = 50, /* after the end of a lock: does this master have the next one? */
	SWEEP = 64,   /* looked at in one step */
};

static struct ticket *ticket_at(const struct engine *e, uint32_t ref)
{
	return &e->tickets.pool[ref - 1];
}

static uint32_t ref_of(const struct engine *e, const struct ticket *t)
{
	return (uint32_t)(t - e->tickets.pool) + 1;
}

static struct bytes ticket_key(const struct engine *e, const struct ticket *t)
{
	return bytes_of(arena_at(&e->table.arena, t->block), t->key_bytes);
}

uint64_t ticket_hash(const void *owner, uint32_t value)
{
	return ticket_at(owner, value)->hash;
}

void tickets_init(struct engine *e)
{
	wheel_init(
		&e->tickets.wheel, e->tickets.pool - 1, sizeof(struct ticket), 0, e->now.slow_ns);
}

static void due_at(struct engine *e, struct ticket *t, uint64_t due_ns)
{
	t->due_ns = due_ns < t->end_ns ? due_ns : t->end_ns;
	wheel_remove(&e->tickets.wheel, ref_of(e, t));
	wheel_add(&e->tickets.wheel, ref_of(e, t), t->due_ns);
}

static struct ticket *ticket_find(
	const struct engine *e, uint64_t hash, struct bytes key, uint8_t node)
{
	if (e->tickets.used == 0)
		return NULL;
	const struct map_slot *s = map_find(&e->tickets.map, hash);
	for (; s != NULL; s = map_next(&e->tickets.map, hash, s)) {
		struct ticket *t = ticket_at(e, s->value);
		if (t->node == node && bytes_eq(ticket_key(e, t), key))
			return t;
	}
	return NULL;
}

static struct ticket *ticket_new(struct engine *e, uint64_t hash, struct bytes key, uint8_t node)
{
	bool full = e->tickets.free == 0 && e->tickets.touched == e->cfg.max_ops;
	uint32_t block = full ? 0 : text_alloc(e, key.len);
	if (block == 0)
		return NULL;
	uint32_t ref = e->tickets.free != 0 ? e->tickets.free : e->tickets.touched + 1;
	if (map_insert(&e->tickets.map, hash, ref) != 0) {
		text_free(e, block, key.len);
		return NULL;
	}
	if (ref == e->tickets.free)
		e->tickets.free = ticket_at(e, ref)->next;
	else
		e->tickets.touched = ref;
	if (e->tickets.used == 0) /* nobody has turned the wheel meanwhile */
		CHECK(wheel_pop(&e->tickets.wheel, e->now.slow_ns) == 0);
	e->tickets.used++;
	struct ticket *t = ticket_at(e, ref);
	*t = (struct ticket){.hash = hash,
		.block = block,
		.key_bytes = (uint16_t)key.len,
		.node = node,
		.state = TICKET_WAITS};
	memcpy(arena_at(&e->table.arena, block), key.p, key.len);
	return t;
}

static void ticket_free(struct engine *e, struct ticket *t)
{
	map_remove(&e->tickets.map, t->hash, ref_of(e, t));
	wheel_remove(&e->tickets.wheel, ref_of(e, t));
	text_dispose(e, t->block, t->key_bytes);
	e->tickets.used--;
	t->state = TICKET_FREE;
	if (t->listed) /* goes to the free list when it comes up there */
		return;
	t->next = e->tickets.free;
	e->tickets.free = ref_of(e, t);
}

/* T_again without the round trips of this node, which say nothing of the waiter's. */
static uint64_t repeat_ns(const struct engine *e)
{
	return REPEAT_MS * NS_PER_MS + repeat_load_ns(e);
}

uint64_t ticket_pause_ns(const struct engine *e, uint8_t *tries)
{
	uint64_t most_ns = repeat_ns(e);
	*tries = (uint8_t)(*tries + (*tries < AGAIN_SHIFT_MAX));
	uint64_t ns = AGAIN_MS * NS_PER_MS << *tries;
	return ns < most_ns ? ns : most_ns;
}

/* How long a node may take to answer this master. */
static uint64_t patience_ns(const struct engine *e)
{
	uint64_t wait_ns = WAKE_TIMES * e->tickets.come_ns, least_ns = WAKE_LEAST_MS * NS_PER_MS;
	return wait_ns > least_ns ? wait_ns : least_ns;
}

/* The step may have many effects already, so TURN is sent at its end. A far node answers the first
 * one after the second has left. */
static void wake_later(struct engine *e, struct ticket *t, bool ended)
{
	t->state = TICKET_WOKEN;
	if (ended || t->woken_ns == 0)
		t->woken_ns = e->now.slow_ns;
	uint64_t pass_ns = t->woken_ns + patience_ns(e), again_ns = e->now.slow_ns + repeat_ns(e);
	due_at(e, t, pass_ns > e->now.slow_ns && pass_ns < again_ns ? pass_ns : again_ns);
	if (t->listed)
		return;
	t->listed = true;
	t->next = 0;
	if (e->tickets.head == 0)
		e->tickets.head = ref_of(e, t);
	else
		ticket_at(e, e->tickets.tail)->next = ref_of(e, t);
	e->tickets.tail = ref_of(e, t);
}

/* The least place below @before at nodes that are @mute, or are not; NULL: none. */
static struct ticket *first_of(
	struct engine *e, uint64_t hash, struct bytes key, uint64_t before, bool ended, bool mute)
{
	struct ticket *first = NULL;
	const struct map_slot *s = map_find(&e->tickets.map, hash);
	for (; s != NULL; s = map_next(&e->tickets.map, hash, s)) {
		struct ticket *t = ticket_at(e, s->value);
		bool counts = e->masters.linked[t->node] && t->state != TICKET_PROMISED &&
			      (ended || t->state != TICKET_PASSED);
		bool earlier = t->place < before;
		if (counts && e->tickets.mute[t->node] == mute && earlier &&
			bytes_eq(ticket_key(e, t), key)) {
			before = t->place;
			first = t;
		}
	}
	return first;
}

/* A node that hangs costs the queue its time once. Until it is heard again it is woken together
 * with the next one, and nobody waits for it. */
bool ticket_wake_first(
	struct engine *e, uint64_t hash, struct bytes key, uint64_t before, bool ended)
{
	if (e->tickets.used == 0)
		return false;
	struct ticket *first = first_of(e, hash, key, before, ended, false);
	if (first != NULL)
		before = first->place;
	struct ticket *mute = first_of(e, hash, key, before, ended, true);
	/* This master may miss the next lock, and then nothing ends here. */
	uint64_t look_ns = e->now.slow_ns + LOOK_MS * NS_PER_MS;
	for (const struct map_slot *i = map_find(&e->tickets.map, hash); ended && i != NULL;
		i = map_next(&e->tickets.map, hash, i)) {
		struct ticket *t = ticket_at(e, i->value);
		if (t->state == TICKET_WAITS && t->due_ns > look_ns &&
			bytes_eq(ticket_key(e, t), key))
			due_at(e, t, look_ns);
	}
	if (first != NULL && (ended || first->state != TICKET_WOKEN))
		wake_later(e, first, ended);
	if (mute != NULL && (ended || mute->state != TICKET_WOKEN))
		wake_later(e, mute, ended);
	return first != NULL;
}

bool ticket_is_woken(const struct engine *e, uint64_t hash, struct bytes key, uint8_t node)
{
	const struct map_slot *s = e->tickets.used == 0 ? NULL : map_find(&e->tickets.map, hash);
	for (; s != NULL; s = map_next(&e->tickets.map, hash, s)) {
		const struct ticket *t = ticket_at(e, s->value);
		if (t->state == TICKET_WOKEN && t->node != node && bytes_eq(ticket_key(e, t), key))
			return true;
	}
	return false;
}

/* Note that @node has taken so long from a TURN to its attempt. */
static void note_time(struct engine *e, uint8_t node, uint64_t took_ns)
{
	uint64_t most_ns = e->attempt_ns / WAKE_MOST_PART / WAKE_TIMES;
	took_ns = took_ns < most_ns ? took_ns : most_ns;
	if (took_ns > e->tickets.come_ns) {
		e->tickets.come_ns = took_ns;
		e->tickets.slowest = node;
	} else if (node == e->tickets.slowest || !e->masters.linked[e->tickets.slowest]) {
		e->tickets.come_ns -= (e->tickets.come_ns - took_ns) / 8;
	}
}

void queue_key_granted(struct engine *e, uint64_t hash, struct bytes key, uint8_t node)
{
	struct ticket *t = ticket_find(e, hash, key, node);
	/* Another one may stand for its node already, whose message was faster (simulator, seed
	 * 73000218). */
	if (t == NULL || t->state == TICKET_WAITS || t->state == TICKET_PROMISED)
		return;
	note_time(e, node, e->now.slow_ns - t->woken_ns);
	t->was_late = false;
	t->state = TICKET_PROMISED;
	due_at(e, t, e->now.slow_ns + e->attempt_ns);
}

/* On a busy key each attempt of a far node would come after the next waiter's. */
void ticket_refused(struct engine *e, uint64_t hash, struct bytes key, uint8_t node)
{
	struct ticket *t = ticket_find(e, hash, key, node);
	if (t == NULL || !t->was_late)
		return;
	t->was_late = false;
	note_time(e, node, patience_ns(e));
}

/* Only what is a lock says when it ends: a promise that is given up wakes nobody. Nor does a
 * master hear of it that does not vote. */
bool end_is_noticed(struct engine *e, uint64_t hash, struct bytes key)
{
	return slot_votes(e, slot_of(e, hash)) && lease_shown(e, hash, key) != NULL;
}

/* A young promise is about to become a lock, or to be given up. */
static bool may_be_free(struct engine *e, uint64_t hash, struct bytes key)
{
	uint32_t ref = lease_find(e, hash, key);
	if (ref == 0 || !lease_is_live(lease_at(e, ref)) || !slot_votes(e, slot_of(e, hash)))
		return true;
	const struct lease *l = lease_at(e, ref);
	uint64_t age_ns = lease_held_ns(l, &e->now);
	bool overdue = age_ns >= round_again_ns(e) && age_ns >= patience_ns(e);
	return !lease_is_visible(l) && (overdue || age_ns >= e->attempt_ns);
}

void ticket_expect_next(struct engine *e, struct op *op)
{
	uint64_t due_ns = e->now.fast_ns + LOOK_MS * NS_PER_MS;
	if (op->timer_ns <= due_ns)
		return;
	op->looking = true;
	op->looks = 1; /* this is no reminder */
	op_timer(e, op, due_ns);
}

/* A majority may be linked, and yet too few of its masters vote. */
static bool tries_with_hope(const struct op *op)
{
	bool in_vain = op->attempts >= 3 && op->refusal == OUT_NOQUORUM;
	return (op->state == OPS_LOCK_TRY || op->state == OPS_LOCK_BACKOFF) && !in_vain;
}

void queue_wake_first(struct engine *e, uint64_t hash, struct bytes key, bool ended)
{
	/* A waiter with a ticket elsewhere is woken from there. */
	struct op *head = queue_head_of(e, hash, key);
	bool here = head != NULL && (head->owner == 0 || head->owner == e->cfg.self);
	bool parked = here && head->state == OPS_LOCK_PARKED;
	bool tries = here && tries_with_hope(head);
	bool has_place = (parked || tries) && majority_is_reachable(e, slot_of(e, hash));
	if (!ticket_wake_first(e, hash, key, has_place ? head->place : UINT64_MAX, ended)) {
		if (here)
			queue_wake(e, head);
	} else if (parked && ended && head->owner != 0) {
		ticket_expect_next(e, head);
	}
}

void ticket_wake_next(struct engine *e, uint64_t hash, struct bytes key)
{
	if (may_be_free(e, hash, key))
		queue_wake_first(e, hash, key, false);
}

/* The waiter is not woken on suspicion: a release would meet its attempt, and the next one overtake
 * it. */
void ticket_remind(struct engine *e, uint64_t hash, struct bytes key)
{
	if (!end_is_noticed(e, hash, key))
		ticket_wake_next(e, hash, key);
	else if (count_bits(e->masters.links_up) >= e->masters.blocking)
		promise_verify_for_waiter(e, lease_find(e, hash, key));
}

/* Nobody waits there any more. */
static void leave(struct engine *e, struct ticket *t)
{
	uint64_t hash = t->hash;
	uint8_t copy[KEY_MAX_BYTES];
	memcpy(copy, arena_at(&e->table.arena, t->block), t->key_bytes);
	struct bytes key = bytes_of(copy, t->key_bytes);
	ticket_free(e, t);
	ticket_wake_next(e, hash, key);
}

/* Up to this place nobody waits but the clients of t's node, as far as the queue owner knows.
 * Tickets that are on their way are not waited for. */
static uint64_t first_until(struct engine *e, const struct ticket *t)
{
	const struct op *head = queue_head_of(e, t->hash, ticket_key(e, t));
	uint64_t until = head != NULL ? head->place : e->out.hlc;
	const struct map_slot *s = map_find(&e->tickets.map, t->hash);
	for (; s != NULL; s = map_next(&e->tickets.map, t->hash, s)) {
		const struct ticket *o = ticket_at(e, s->value);
		if (o != t && o->state != TICKET_PROMISED && o->place < until &&
			bytes_eq(ticket_key(e, o), ticket_key(e, t)))
			until = o->place;
	}
	return until;
}

static void look_again(struct engine *e, struct ticket *t)
{
	uint64_t due_ns = t->end_ns;
	bool tells = end_is_noticed(e, t->hash, ticket_key(e, t));
	if (t->state == TICKET_WOKEN)
		return; /* the lease was over, and its end has called this waiter */
	if (tells)
		t->tries = 0;
	else
		due_ns = e->now.slow_ns + ticket_pause_ns(e, &t->tries);
	due_at(e, t, due_ns);
}

/* The waiter that this STAND speaks of has left, and a later one of its node has the ticket. A node
 * whose link was down may have restarted, and count from a lower number. */
static bool is_late(const struct engine *e, const struct ticket *t, const struct msg *m)
{
	uint64_t place = m->n != 0 ? m->n : m->op_id;
	return place != 0 && place < t->place && t->lost == e->tickets.lost[t->node];
}

void ticket_take(struct engine *e, uint8_t from, const struct msg *m)
{
	uint64_t hash = hash_bytes(m->key);
	struct ticket *t = ticket_find(e, hash, m->key, from);
	if (t != NULL && is_late(e, t, m))
		return;
	if (m->n == 0) {
		if (t != NULL)
			leave(e, t);
		else /* it had this master's promise, and has given it up */
			ticket_wake_next(e, hash, m->key);
		return;
	}
	/* The waiter before may have given its grant back, and an ABORT wakes nobody. */
	bool moves_up = t != NULL && t->place != m->n;
	if (t == NULL)
		t = ticket_new(e, hash, m->key, from);
	struct msg reply = {.type = MSG_REPLY,
		.req_type = MSG_STAND,
		.slot = m->slot,
		.req = m->req,
		.verdict = t != NULL ? VERDICT_ACK : VERDICT_RESYNC,
		.n = t != NULL ? first_until(e, t) : 0};
	if (m->req != 0)
		send_node(e, from, &reply);
	if (t == NULL)
		return;
	t->place = m->n;
	t->lost = e->tickets.lost[from];
	t->end_ns = e->now.slow_ns + m->remaining_ns;
	if (!t->listed) {
		t->state = TICKET_WAITS;
		t->woken_ns = 0;
	}
	uint64_t planned_ns = t->due_ns;
	look_again(e, t);
	bool ends_before_look = planned_ns == 0 && t->due_ns == t->end_ns; /* and is new */
	if (planned_ns != 0 && planned_ns < t->due_ns) /* repetitions must not put off a look */
		due_at(e, t, planned_ns);
	if (m->req == 0)
		ticket_remind(e, hash, m->key);
	else if (moves_up || (m->flags & MSG_UNTRIED) || ends_before_look)
		ticket_wake_next(e, hash, m->key);
}

static void ticket_due(struct engine *e, struct ticket *t)
{
	if (t->state == TICKET_PROMISED) {
		ticket_free(e, t);
	} else if (e->now.slow_ns >= t->end_ns) {
		leave(e, t);
	} else if (t->state == TICKET_WOKEN && e->now.slow_ns < t->woken_ns + patience_ns(e)) {
		wake_later(e, t, false);
	} else if (t->state == TICKET_WOKEN) {
		/* It does not come: the next one may. Or its TURN was lost. */
		t->state = TICKET_PASSED;
		t->was_late = true;
		e->tickets.mute[t->node] = true;
		due_at(e, t, e->now.slow_ns + NS_PER_MS + repeat_load_ns(e));
		ticket_wake_next(e, t->hash, ticket_key(e, t));
	} else {
		/* Lower tickets are woken first, and this one if they do not try. */
		t->state = TICKET_WAITS;
		look_again(e, t);
		ticket_wake_next(e, t->hash, ticket_key(e, t));
	}
}

void tickets_link_down(struct engine *e, uint8_t node)
{
	e->tickets.lost[node]++;
	e->tickets.unswept = e->tickets.touched;
}

/* Drop the tickets of nodes that are gone. A node that has asked since its link went down is back.
 */
static void sweep(struct engine *e)
{
	for (unsigned i = 0; i < SWEEP && e->tickets.unswept != 0; i++) {
		if (!effects_room(e))
			return;
		struct ticket *t = ticket_at(e, e->tickets.unswept--);
		if (t->state != TICKET_FREE && !e->masters.linked[t->node] &&
			t->lost != e->tickets.lost[t->node])
			leave(e, t);
	}
}

void tickets_tick(struct engine *e)
{
	uint32_t ref;
	if (e->tickets.used == 0) {
		e->tickets.unswept = 0;
		return;
	}
	sweep(e);
	while (effects_room(e) && (ref = wheel_pop(&e->tickets.wheel, e->now.slow_ns)) != 0) {
		struct ticket *t = ticket_at(e, ref);
		if (e->now.slow_ns < t->due_ns)
			wheel_add(&e->tickets.wheel, ref, t->due_ns);
		else
			ticket_due(e, t);
	}
}

void tickets_run(struct engine *e)
{
	while (e->tickets.head != 0 && effects_room(e)) {
		struct ticket *t = ticket_at(e, e->tickets.head);
		e->tickets.head = t->next;
		t->listed = false;
		if (t->state == TICKET_FREE) {
			t->next = e->tickets.free;
			e->tickets.free = ref_of(e, t);
			continue;
		}
		struct msg m = {.type = MSG_TURN,
			.slot = slot_of(e, t->hash),
			.key = ticket_key(e, t),
			.n = t->place};
		send_node(e, t->node, &m);
	}
}

void tickets_validate(const struct engine *e)
{
	uint32_t used = 0;
	wheel_validate(&e->tickets.wheel);
	for (uint32_t ref = 1; ref <= e->tickets.touched; ref++) {
		const struct ticket *t = ticket_at(e, ref);
		if (t->state == TICKET_FREE)
			continue;
		used++;
		CHECK(wheel_has(&e->tickets.wheel, ref));
		CHECK(ticket_find(e, t->hash, ticket_key(e, t), t->node) == t);
	}
	CHECK(used == e->tickets.used && used == e->tickets.map.count);
}
