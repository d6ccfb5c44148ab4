/* What can go wrong at a point, and how it is done. */
#include "place.h"

#include <ctype.h>

static const struct {
	const char *name, *story;
} faults[FAULT_KINDS] = {
	[LOST] = {"lost", "the message is lost"},
	[LATE] = {"late", "messages of the next round pass it"},
	[LATER] = {"later", "it arrives just before it would be too old"},
	[TWICE] = {"twice", "it arrives twice at once"},
	[ECHO] = {"echo", "it arrives again, just before it would be too old"},
	[DEAF] = {"deaf", "the link loses it and all that follows for one attempt-time"},
	[MUTED] = {"muted", "the link loses all of its kind for 2.25 attempt-times"},
	[OLD] = {"old", "it arrives too old: only a broken rule accepts it"},
	[RESET] = {"reset", "its link breaks, and is made again after two round trips"},
	[CRASH] = {"crash", "the node loses its memory and starts again at once"},
	[GONE] = {"gone", "the node ends and starts again after the script"},
	[STOP] = {"stop", "the node stops in good order and starts again at once"},
	[PAUSE] = {"pause", "the node stands still for 1.25 of the longest lease"},
	[NAP] = {"nap", "the node stands still for 0.8 attempt-times"},
	[CUTOFF] = {"cutoff", "no message to or from the node for 2.25 attempt-times"},
	[UNLINKED] = {"unlinked", "its links break, and are made again after 2.25 attempt-times"},
	[HEARS_NOT] = {"hears-not", "no message to the node for 2.25 attempt-times"},
	[HELD] = {"held", "what the node sends is held back for 0.8 attempt-times"},
	[HANGUP] = {"hangup", "the node's clients lose their connections and ask elsewhere"},
	[SLOW] = {"slow", "messages to the node take most of an attempt-time until the end"},
	[FULL] = {"full", "the node cannot raise its ballot ceiling until the end"},
};

const char *fault_name(enum fault_kind kind)
{
	return faults[kind].name;
}

const char *fault_story(enum fault_kind kind)
{
	return faults[kind].story;
}

enum fault_kind fault_named(const char *name, size_t len)
{
	unsigned kind = 0;
	while (kind < FAULT_KINDS &&
		(strlen(faults[kind].name) != len || memcmp(faults[kind].name, name, len) != 0))
		kind++;
	return (enum fault_kind)kind;
}

bool fault_fits(enum fault_kind kind, struct point p)
{
	bool letter = !point_is_event(p) && p.kind >= POINT_LETTER;
	if (point_is_event(p) != (kind >= CRASH))
		return false;
	return !letter || kind == LOST || kind == LATER;
}

const char *plan_text(const struct plan *p, char ret[PLAN_TEXT_MAX])
{
	char point[POINT_TEXT_MAX];
	int at = 0;
	(void)snprintf(ret, PLAN_TEXT_MAX, "none");
	for (unsigned i = 0; i < p->n; i++)
		at += snprintf(ret + at, PLAN_TEXT_MAX - (size_t)at, "%s%s:%s", i > 0 ? ", " : "",
			point_text(p->f[i].at, point), faults[p->f[i].kind].name);
	return ret;
}

const char *plan_parse(const char *text, struct plan *ret)
{
	*ret = (struct plan){};
	if (strcmp(text, "none") == 0)
		return NULL;
	for (const char *at = text;;) {
		struct placed f;
		const char *name = point_parse(at, &f.at);
		if (name == NULL || *name != ':' || ret->n == PLAN_MAX)
			return at;
		size_t len = strcspn(++name, ",");
		f.kind = (uint8_t)fault_named(name, len);
		if (f.kind == FAULT_KINDS || !fault_fits((enum fault_kind)f.kind, f.at))
			return at;
		ret->f[ret->n++] = f;
		if (name[len] == '\0')
			return NULL;
		for (at = name + len + 1; isspace((unsigned char)*at);)
			at++;
	}
}

/* Notes that the run has come by this point. Returns the fault of the plan there, or FAULT_KINDS.
 */
static enum fault_kind fault_at(struct world *w, unsigned kind, unsigned from, unsigned to)
{
	const struct scenario *s = run.scenario;
	if (kind == POINT_NONE || run.start == 0 || w->calm || run.points == POINTS_MAX ||
		w->now < run.start + s->faults_from_ms * MS ||
		(s->faults_ms != 0 && w->now > run.start + s->faults_ms * MS))
		return FAULT_KINDS;
	struct point p = {.kind = (uint8_t)kind,
		.from = (uint8_t)from,
		.to = (uint8_t)to,
		.nth = ++run.nth[kind][from][to]};
	run.point[run.points++] = p;
	if (run.is_trunk && !run.is_covered && run.struck == run.plan->n)
		trunk_stand(p);
	for (unsigned i = 0; i < run.plan->n; i++) {
		char text[POINT_TEXT_MAX];
		if (memcmp(&run.plan->f[i].at, &p, sizeof p) != 0)
			continue;
		run.struck++;
		run.touched |= (1u << from | 1u << to) & ~1u;
		run.striking = trouble_begins(w, TROUBLE_FAULT);
		variant_struck(w, run.plan->f[i]);
		rest_struck(run.plan->f[i]);
		run.last_struck = run.points;
		run.struck_at = w->now;
		TRACE(w, "*** %s: %s", point_text(p, text), faults[run.plan->f[i].kind].name);
		return (enum fault_kind)run.plan->f[i].kind;
	}
	return FAULT_KINDS;
}

/* ---- to a message ---- */

static void mute(struct world *w, unsigned kind, unsigned from, unsigned to, uint64_t ns)
{
	unsigned i = 0;
	while (run.muted[i].until > w->now)
		i++;
	CHECK(i < PLAN_MAX);
	run.muted[i] = (struct muted){w->now + ns, (uint8_t)kind, (uint8_t)from, (uint8_t)to};
}

static bool is_muted(const struct world *w, unsigned kind, unsigned from, unsigned to)
{
	for (unsigned i = 0; i < PLAN_MAX; i++) {
		const struct muted *m = &run.muted[i];
		if (m->until > w->now && m->kind == kind && m->from == from && m->to == to)
			return true;
	}
	return false;
}

/* Faults may overlap on a link: the last end counts. */
static void keep_broken(struct world *w, unsigned from, unsigned to, uint64_t ns)
{
	if (w->broken_until[from][to] < w->now + ns)
		w->broken_until[from][to] = w->now + ns;
}

static void cut(struct world *w, unsigned from, unsigned to, uint64_t ns)
{
	w->cut[from][to] = true;
	keep_broken(w, from, to, ns);
}

void fault_drop(struct world *w, unsigned from, unsigned to, uint64_t ns)
{
	cut(w, from, to, ns);
	world_push(w, w->now + ns, ITEM_MEND, from, to, 0);
}

/* The nodes hear of it after the step that may be under way. */
void fault_break_link(struct world *w, unsigned a, unsigned b, uint64_t ns)
{
	cut(w, a, b, ns);
	cut(w, b, a, ns);
	world_push(w, w->now, ITEM_CUT, a, b, w->stream[a][b]);
	world_push(w, w->now + ns, ITEM_MEND, a, b, 0);
	rest_link_returns(w, a, b, w->now + ns);
}

static struct fate strike(struct world *w, unsigned kind, unsigned from, unsigned to)
{
	unsigned far = run.scenario != NULL ? run.scenario->far : 0;
	uint64_t far_ns = far != 0 && (from == far || to == far) ? 5 * MS / 2 : 0;
	uint64_t delay = w->swarm.delay_ns, attempt = w->node[to].cfg.attempt_ms * MS;
	uint64_t longest = attempt * 17 / 20 - delay, lasts = attempt;
	struct fate f = {.copies = 1, .more_ns = {far_ns, far_ns}};
	enum fault_kind fault = fault_at(w, kind, from, to);
	if (fault == FAULT_KINDS) {
		f.copies = is_muted(w, kind, from, to) ? 0 : 1;
		return f;
	}
	switch (fault) {
	case LATE:
		f.more_ns[0] += 5 * delay / 2;
		break;
	case LATER:
		f.more_ns[0] = longest;
		break;
	case TWICE:
		f.copies = 2;
		break;
	case ECHO:
		f.copies = 2;
		f.more_ns[1] = longest;
		break;
	case OLD:
		f.more_ns[0] = lasts = 3 * attempt;
		break;
	case MUTED:
		f.copies = 0;
		lasts = attempt * 9 / 4;
		mute(w, kind, from, to, lasts);
		break;
	case DEAF:
		f.copies = 0;
		fault_drop(w, from, to, attempt);
		break;
	case RESET:
		f.copies = 0;
		lasts = 4 * delay;
		fault_break_link(w, from, to, lasts);
		break;
	default: /* LOST */
		f.copies = 0;
		lasts = SHORT_ATTEMPT_MS * MS;
		break;
	}
	trouble_lasts(run.striking, lasts);
	if (is_muted(w, kind, from, to))
		f.copies = 0;
	return f;
}

/* Messages by which nodes see that a master is there are many, and change nothing. */
static bool is_sign_of_life(const struct msg *m)
{
	bool reply = m->type == MSG_REPLY;
	return (reply ? m->req_type : m->type) == MSG_READ && (uint32_t)m->req == UINT32_MAX;
}

static unsigned message_kind(const struct msg *m)
{
	if (is_sign_of_life(m))
		return POINT_NONE;
	return m->type == MSG_REPLY ? POINT_REPLY + m->req_type : POINT_MSG + m->type;
}

struct fate fault_message(struct world *w, unsigned from, unsigned to, const struct msg *m)
{
	return strike(w, message_kind(m), from, to);
}

struct fate fault_letter(struct world *w, unsigned from, unsigned to, const struct config_msg *m)
{
	return strike(w, POINT_LETTER + m->kind, from, to);
}

/* ---- to a node ---- */

static void hang_up(struct world *w, unsigned id)
{
	for (unsigned i = 0; i < CALLS_MAX; i++)
		if (w->call[i].state == CALL_RUNS && w->call[i].node == id)
			world_push(w, w->now, ITEM_GIVE_UP, 0, i, w->call[i].gen);
}

void fault_cut_off(struct world *w, unsigned id, bool both_ways, uint64_t ns)
{
	for (unsigned o = 1; o <= w->nodes; o++) {
		if (o == id)
			continue;
		if (both_ways)
			cut(w, id, o, ns);
		cut(w, o, id, ns);
		world_push(w, w->now + ns, ITEM_MEND, id, o, 0);
	}
}

void fault_unlink(struct world *w, unsigned id, uint64_t ns)
{
	for (unsigned o = 1; o <= w->nodes; o++) {
		keep_broken(w, id, o, ns);
		net_link(w, id, o, false);
		world_push(w, w->now + ns, ITEM_MEND, id, o, 0);
		rest_link_returns(w, id, o, w->now + ns);
	}
}

/* As a minute after its disk has filled up: the engine has asked for a higher ceiling in vain. */
void fault_fill_disk(struct node *n)
{
	if (!node_is_older(n) && n->engine->out.hlc < n->engine->out.ceiling)
		n->engine->out.ceiling = n->engine->out.hlc + 1;
}

bool fault_disk_is_full(const struct node *n)
{
	return n->up && !node_is_older(n) && n->engine->out.ceiling < n->durable_n;
}

void fault_mend_disk(struct world *w, unsigned id)
{
	const struct node *n = &w->node[id];
	if (fault_disk_is_full(n))
		node_step(
			w, id, &(struct event){.type = EV_CEILING, .ceiling_n = n->durable_n}, -1);
}

static unsigned event_kind(const struct event *ev)
{
	if (ev->type == EV_OP)
		return POINT_OP + ev->op.kind;
	if (ev->type != EV_MSG)
		return POINT_EVENT + ev->type;
	return message_kind(ev->msg.msg);
}

static bool says_nothing(const struct effects *fx)
{
	for (unsigned i = 0; i < fx->n; i++)
		if (fx->v[i].type != FX_SEND || !is_sign_of_life(&fx->v[i].send.msg))
			return false;
	return true;
}

static void strike_node(struct world *w, unsigned id, unsigned kind)
{
	struct node *n = &w->node[id];
	uint64_t attempt = n->cfg.attempt_ms * MS, lasts = attempt * 9 / 4;
	enum fault_kind fault = fault_at(w, kind, 0, id);
	if (fault == FAULT_KINDS)
		return;
	variant_node_struck(w, id, fault);
	switch (fault) {
	case CRASH:
		node_crash_for(w, id, 100000);
		break;
	case GONE:
		lasts = 0; /* the others do without it at once */
		node_crash_for(w, id, 3600 * SEC);
		break;
	case STOP:
		node_stop(w, id);
		break;
	case PAUSE:
	case NAP:
		lasts = fault == PAUSE ? n->cfg.max_lease_ms * MS * 5 / 4 : attempt * 4 / 5;
		n->paused_until = w->now + lasts;
		break;
	case HELD:
		lasts = attempt * 4 / 5;
		for (unsigned o = 1; o <= w->nodes; o++)
			w->clogged_until[id][o] = w->now + lasts;
		break;
	case UNLINKED:
		fault_unlink(w, id, lasts);
		break;
	case HANGUP:
		lasts = 0;
		hang_up(w, id);
		break;
	case SLOW:
		lasts = UINT64_MAX / 2;
		n->slow_ns = attempt * 3 / 2;
		break;
	case FULL:
		lasts = 0; /* the others do without it at once */
		fault_fill_disk(n);
		break;
	default: /* CUTOFF, HEARS_NOT */
		fault_cut_off(w, id, fault == CUTOFF, lasts);
		break;
	}
	trouble_lasts(run.striking, lasts);
}

void fault_stepped(struct world *w, unsigned id, const struct event *ev)
{
	struct node *n = &w->node[id];
	CHECK(node_is_older(n) || n->engine->table.n_aborted < ABORTED_MAX); /* small_limits.py */
	bool quiet = ev->type == EV_TICK || ev->type == EV_LINK || ev->type == EV_MISSED ||
		     ev->type == EV_TAKEN || ev->type == EV_STOP;
	if (!n->up || (quiet && says_nothing(&w->fx)))
		return;
	strike_node(w, id, event_kind(ev));
}

void fault_agreed(struct world *w, unsigned id, const struct config_msg *m)
{
	strike_node(w, id, m == NULL ? POINT_STORED : POINT_LETTER + m->kind);
}
