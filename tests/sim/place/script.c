/* Clients and operators do what the scenario says. Each does one thing after another, none earlier
 * than its time; a client leaves out what makes no sense any more, like the release of a lock that
 * it did not get. */
#include "place.h"

static const struct act *next_act(unsigned who)
{
	const struct act *a = &run.scenario->acts[run.next[who]];
	return a->what != END ? a : NULL;
}

static void find_act(unsigned who, unsigned from)
{
	const struct act *acts = run.scenario->acts;
	while (acts[from].what != END && acts[from].who != who)
		from++;
	run.next[who] = from;
}

static void act_over(unsigned who)
{
	find_act(who, run.next[who] + 1);
	run.tries[who] = 0;
	run.tried[who] = false;
}

static uint64_t after(unsigned ms)
{
	return run.start + ms * MS;
}

/* ---- clients ---- */

/* The node that the client wants to ask, or the next one that is up; 0: none is. */
static unsigned node_to_ask(const struct world *w, unsigned wanted)
{
	for (unsigned i = 0; i < w->nodes; i++) {
		unsigned id = 1 + (wanted - 1 + i) % w->nodes;
		if (w->node[id].up)
			return id;
	}
	return 0;
}

static enum op_kind kind_of(enum deed what)
{
	switch (what) {
	case EXTEND:
	case KEEP:
	case INHERIT:
		return OP_EXTEND;
	case RELEASE:
	case STRAY:
	case VOID:
	case BREAK:
	case EVICT:
		return OP_RELEASE;
	case UPDATE:
	case SHORTEN:
	case WRITE:
	case UNDO:
		return OP_UPDATE;
	case READ:
		return OP_READ_QUORUM;
	case WAITFOR:
		return OP_WAITFOR;
	case WAITRELEASE:
		return OP_WAITRELEASE;
	default:
		return OP_LOCK;
	}
}

static void ask_for_lock(struct world *w, struct client *c, struct call *call, const struct act *a)
{
	bool unclear = c->maybe_locked || c->refusal == OUT_UNKNOWN;
	bool again = unclear && !c->gone_release && c->value != 0 && c->key == a->key;
	bool repeats = a->what == REPEAT || a->what == RETAKE;
	if (!repeats)
		c->belief.token = 0;
	call->exact = a->what == RETAKE;
	call->ttl_ms = a->ttl;
	call->has_ttl = true;
	call->wait = a->what == LOCK_WAIT || a->what == VANISH;
	call->wait_ms = a->what == VANISH ? VANISH_MS : call->wait ? WAIT_MS : 0;
	if (a->wait_ms != 0)
		call->wait_ms = a->wait_ms;
	if (again || a->what == TAKE || repeats) {
		call->idempotent = true;
	} else if (a->what == RELOCK) {
		c->gone_release = false;
	} else {
		c->key = a->key;
		c->value = client_new_value(w, 0);
		c->gone_release = false;
	}
	call->value = c->value;
}

static void ask_as_holder(
	struct world *w, const struct client *c, struct call *call, const struct act *a)
{
	call->value = c->value;
	call->new_value = call->kind == OP_UPDATE ? client_new_value(w, call->value) : 0;
	call->exact = a->what == SHORTEN;
	call->has_ttl = call->kind == OP_EXTEND || call->exact;
	call->ttl_ms = call->has_ttl ? a->ttl : 0;
}

static void write_over(struct world *w, struct client *c, struct call *call, bool back)
{
	call->own_value = false;
	call->key = c->seen_key;
	call->value = c->seen_value;
	call->new_value = back ? client_first_value(call->value) : client_new_value(w, call->value);
	c->seen_token = 0;
}

static void fill_in(struct world *w, struct client *c, struct call *call, const struct act *a)
{
	call->key = a->key;
	call->own_value = true;
	if (call->kind == OP_LOCK) {
		ask_for_lock(w, c, call, a);
	} else if (a->what == WRITE || a->what == UNDO) {
		write_over(w, c, call, a->what == UNDO);
	} else if (a->what == VOID) {
		call->own_value = false;
		call->value = c->seen_value;
	} else if (a->what == INHERIT) {
		c->key = c->seen_key;
		c->value = c->seen_value;
		ask_as_holder(w, c, call, a);
	} else if (a->what == STRAY) {
		call->own_value = false;
		call->value = client_new_value(w, 0);
	} else if (a->what == BREAK) {
		call->own_value = false;
		call->any_value = call->has_token = true;
		call->token = c->seen_token;
	} else if (a->what == EVICT) {
		call->own_value = false;
		call->value = c->seen_value;
		client_share(w, call->value);
	} else if (call->kind == OP_WAITFOR || call->kind == OP_WAITRELEASE) {
		call->wait_ms = 300;
	} else if (call->kind != OP_READ_QUORUM) {
		ask_as_holder(w, c, call, a);
	}
}

/* The holder of the lock that client @c has read has nothing more to do: BREAK wrongs nobody. */
static bool is_abandoned(const struct world *w, const struct client *c)
{
	for (unsigned i = 0; i < w->clients; i++)
		if (w->client[i].belief.token == c->seen_token ||
			(i < 2 && w->client[i].call < CALLS_MAX))
			return false;
	return c->seen_token != 0 && next_act(0) == NULL;
}

static bool makes_sense(const struct world *w, const struct client *c, const struct act *a)
{
	bool holds = client_believes(w, c);
	switch (a->what) {
	case EXTEND:
	case RELEASE:
	case UPDATE:
	case SHORTEN:
	case REPEAT:
	case RETAKE:
		return holds && c->belief.key == a->key;
	case KEEP:
	case TAKE:
		return c->value != 0 && !c->gone_release && !holds &&
		       (a->what == TAKE || !c->must_renew);
	case RELOCK:
		return c->gone_release && c->outcome == OUT_OK;
	case BREAK:
		return is_abandoned(w, c);
	case WRITE:
	case UNDO:
	case EVICT:
		return c->seen_token != 0;
	case VOID:
		return c->seen_value != 0 && c->seen_token == 0 && c->outcome == OUT_OK;
	case INHERIT: /* not the value that the lock was taken with: that is its holder's */
		return c->seen_token != 0 && c->seen_value != client_first_value(c->seen_value);
	default:
		return true;
	}
}

/* At the end a holder is asked only if it still believes in its lock, and a key is only tried if
 * its release has succeeded. */
static void holder_failed(struct world *w, unsigned i, const struct act *a)
{
	if (!run.scenario->keeps || run.crowded || run.scenario->older != 0)
		return;
	if (run.touched >> a->node & 1)
		return;
	violation(w, RUN_STUCK, "%s: client %u has asked in time, and %shears outcome %u",
		a->what == RELEASE ? "release" : "extend", i,
		client_has_lapsed(w, &w->client[i]) ? "after its lease " : "",
		w->client[i].outcome);
}

/* The client has heard an answer to its present act. */
static void take_answer(struct world *w, unsigned i, const struct act *a)
{
	const struct client *c = &w->client[i];
	bool ok = c->outcome == OUT_OK;
	bool locks =
		a->what == LOCK || a->what == LOCK_WAIT || a->what == TAKE || a->what == RELOCK;
	bool waits = a->what == LOCK_WAIT || a->what == WAITFOR || a->what == WAITRELEASE;
	bool holds = a->what == EXTEND || a->what == RELEASE;
	if ((a->what == EXTEND || a->what == UPDATE) && ok)
		trouble_extended(w, i);
	bool fails = !ok || client_has_lapsed(w, c);
	if (holds && fails && c->outcome != OUT_NOTOWNER) /* check.c judges that */
		holder_failed(w, i, a);
	if (a->what == EXTEND && a->until != 0 && w->now + a->every * MS < after(a->until) &&
		client_believes(w, c))
		return;
	if ((locks || a->what == VANISH) && !ok && run.tries[i] <= a->again)
		return;
	run.refused |= waits && !ok;
	act_over(i);
}

/* When the client does its next act, or the same one again. */
static uint64_t due_at(const struct world *w, unsigned i, const struct act *a)
{
	if (!run.tried[i])
		return after(a->at);
	return w->now + (a->every != 0 ? a->every : 10 * run.tries[i]) * MS;
}

void script_wake(struct world *w, unsigned client)
{
	struct client *c = &w->client[client];
	if (run.start == 0 || w->calm || c->call < CALLS_MAX)
		return;
	const struct act *a = next_act(client);
	if (a != NULL && run.tried[client] && !run.put_off[client])
		take_answer(w, client, a);
	for (a = next_act(client); a != NULL && !run.tried[client] && w->now >= after(a->at);
		a = next_act(client)) {
		if (makes_sense(w, c, a))
			break;
		act_over(client);
	}
	if (a == NULL)
		return;
	uint64_t due = due_at(w, client, a);
	if (w->now < due && !(run.tried[client] && run.put_off[client])) {
		run.put_off[client] = run.tried[client];
		world_push(w, due, ITEM_WAKE, 0, client, ++c->gen);
		return;
	}
	run.put_off[client] = false;
	unsigned id = node_to_ask(w, a->every != 0 ? a->node : a->node + run.tries[client]);
	struct call *call = id != 0 ? ask_new(w, client, id, kind_of((enum deed)a->what)) : NULL;
	if (call == NULL) {
		world_push(w, w->now + MS, ITEM_WAKE, 0, client, ++c->gen);
		return;
	}
	run.tried[client] = true;
	run.tries[client]++;
	c->outcome = OUT_UNKNOWN;
	fill_in(w, c, call, a);
	call_send(w, call);
	if (a->what == VANISH)
		call_vanish(w, call);
}

/* ---- operators ---- */

#define LOOK_NS (2 * MS)

/* An operator repeats SETNODES until it succeeds. */
static void set_nodes(struct world *w, unsigned who, const struct act *a)
{
	struct node *n = &w->node[a->node];
	if (run.tried[who] && !n->asked && n->done) {
		trouble_ends(w, run.change[who]);
		act_over(who);
		return;
	}
	if (!n->up || n->asked)
		return;
	if (run.tries[who]++ == 0) {
		run.masters[who] = (uint16_t)((run.masters[who] | a->joins) & ~a->leaves);
		run.change[who] = trouble_begins(w, a->leaves != 0 ? TROUBLE_LEAVE : TROUBLE_JOIN);
		trouble_lasts(run.change[who], UINT64_MAX / 2);
	}
	struct members_target t = change_target(run.masters[who], a->replicas, true);
	run.tried[who] |= change_ask(w, a->node, &t);
}

/* Tell the node to stop. False: it has done so, or has ended otherwise. As the control thread does,
 * the operator gives it no more than the longest time. */
static bool lingers(struct world *w, unsigned who, const struct act *a)
{
	struct node *n = &w->node[a->node];
	uint64_t most_ns = engine_linger_max_ns(n->cfg.attempt_ms, n->cfg.drift_ppm) + 10 * MS;
	if (!run.tried[who]) {
		run.tried[who] = true;
		run.change[who] = trouble_begins(w, TROUBLE_RESTART);
		trouble_lasts(run.change[who], most_ns + a->ttl * MS);
		if (node_is_older(n)) /* the first release does not linger */
			node_stop_for(w, a->node, a->ttl * MS);
		else
			node_step(w, a->node, &(struct event){.type = EV_STOP}, -1);
	}
	if (!node_lingers(n))
		return false;
	node_clocks(w, a->node);
	bool in_time = w->now < run.trouble[run.change[who]].begin + most_ns;
	if (n->paused_until > w->now || (in_time && engine_linger_ns(n->engine, &n->time) > 0))
		return true;
	node_stop_for(w, a->node, a->ttl * MS);
	return false;
}

/* For node @id of the act's `leaves`. */
static void disturb_link(struct world *w, const struct act *a, unsigned id)
{
	uint64_t lasts = a->ttl * MS;
	if (a->what == UNLINK)
		fault_unlink(w, id, lasts);
	else if (a->what == SEVER)
		fault_break_link(w, a->node, id, lasts);
	else if (a->what == DROP)
		fault_drop(w, a->node, id, lasts);
	else
		w->clogged_until[a->node][id] = w->now + lasts;
}

static void operate(struct world *w, unsigned who)
{
	const struct act *a = next_act(who);
	if (a == NULL || w->now < after(a->at))
		return;
	if (a->what == SETNODES) {
		set_nodes(w, who, a);
		return;
	}
	if (a->what == LINGER) {
		if ((run.tried[who] || spaced_masters_work(w)) && !lingers(w, who, a))
			act_over(who);
		return;
	}
	/* Who restarts one node after another goes on when all masters vote. */
	bool planned = a->what == SHUTDOWN && a->ttl != 0;
	if (planned && !spaced_masters_work(w))
		return;
	uint64_t lasts = a->ttl * MS, attempt = w->node[a->node].cfg.attempt_ms * MS;
	uint64_t excused = a->what == UNPOWER ? attempt : a->what == SEVER ? 0 : lasts;
	if (a->what != WALL)
		trouble_lasts(
			trouble_begins(w, planned ? TROUBLE_RESTART : TROUBLE_FAULT), excused);
	switch (a->what) {
	case WALL:
		w->node[a->node].wall_skew_us += INT64_C(1000000) * a->ttl;
		break;
	case SUSPEND:
		if (w->node[a->node].up && w->node[a->node].paused_until <= w->now)
			node_suspend(w, a->node, w->now + lasts);
		break;
	case RESTART:
		node_crash_for(w, a->node, lasts + 100000);
		break;
	case WIPE:
		node_crash_for(w, a->node, lasts + 100000);
		disk_lose(w, a->node);
		break;
	case SHUTDOWN:
		if (planned)
			node_stop_for(w, a->node, lasts);
		else
			node_stop(w, a->node);
		break;
	case UNLINK:
	case SEVER:
	case DROP:
	case DELAY:
		for (unsigned id = 1; id <= w->nodes; id++)
			if (a->leaves >> id & 1)
				disturb_link(w, a, id);
		break;
	default: /* ISOLATE, UNPOWER */
		fault_cut_off(w, a->node, true, lasts);
		break;
	}
	act_over(who);
}

bool script_finish_changes(struct world *w)
{
	bool finished = true;
	for (unsigned who = OPERATOR; who < ACTORS; who++) {
		const struct act *a = next_act(who);
		if (a != NULL && a->what == SETNODES && run.tries[who] != 0) {
			set_nodes(w, who, a);
			finished = false;
		}
	}
	return finished;
}

bool script_operates(void)
{
	for (unsigned who = OPERATOR; who < ACTORS; who++)
		if (next_act(who) != NULL)
			return true;
	return false;
}

/* Operators look every LOOK_NS, from the time of the next act on. */
static uint64_t next_look(const struct world *w)
{
	uint64_t due = UINT64_MAX;
	for (unsigned who = OPERATOR; who < ACTORS; who++)
		if (next_act(who) != NULL && after(next_act(who)->at) < due)
			due = after(next_act(who)->at);
	uint64_t looks = due > w->now ? (due - w->now - 1) / LOOK_NS : 0;
	return w->now + (looks > 1 ? looks : 1) * LOOK_NS;
}

void script_operate(struct world *w)
{
	if (w->calm || run.start == 0)
		return;
	for (unsigned who = OPERATOR; who < ACTORS; who++)
		operate(w, who);
	if (script_operates())
		world_push(w, next_look(w), ITEM_FAULT, 0, 0, 0);
}

void script_begin(struct world *w)
{
	for (unsigned who = 0; who < ACTORS; who++)
		find_act(who, 0);
	for (unsigned i = 0; i < w->clients; i++)
		world_push(w, w->now, ITEM_WAKE, 0, i, ++w->client[i].gen);
	world_push(w, w->now, ITEM_FAULT, 0, 0, 0);
}

struct traits script_traits(const struct scenario *s)
{
	struct traits t = {.keys = 1};
	for (const struct act *a = s->acts; a->what != END; a++) {
		t.keys = a->key < t.keys ? t.keys : a->key + 1U;
		t.replicas |= a->replicas != 0;
		t.changes |= a->what == SETNODES && (a->joins | a->leaves) != 0;
		t.stops |= a->what == SHUTDOWN || a->what == LINGER;
		t.lingers |= a->what == LINGER;
		t.undoes |= a->what == UNDO;
		t.waiters |= a->what == LOCK_WAIT;
	}
	return t;
}
