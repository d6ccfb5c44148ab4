/* Run, shrink and print a script that is not in the table. */
#include "breed.h"

enum { LEASE_MIN_MS = 30 }; /* shorter leases end before slow answers arrive */

static struct scenario scenario;
static struct traits traits; /* of the written script: the cluster is built for these */

static struct world *world;
static const struct options traced = {.runs = 1, .trace = true, .trace_lines = UINT32_MAX};
static bool tracing;

static void operate(struct world *w)
{
	world = w;
	w->opt = tracing ? &traced : w->opt;
	script_operate(w);
}

void specimen_build(const struct scenario *s, unsigned masters, bool as_written)
{
	static struct schedule hooks;
	scenario = *s;
	scenario.varied = !as_written;
	scenario.keeps = s->keeps && as_written;
	traits = script_traits(s);
	if (masters != 0)
		scenario.masters = (uint8_t)masters;
	run_build(&scenario, 0, false);
	hooks = *schedule;
	hooks.operate = operate;
	schedule = &hooks;
}

bool specimen_takes(const struct act *a)
{
	unsigned nodes = scenario_nodes(&scenario, 0);
	unsigned max_lease_ms = scenario.max_lease_ms != 0 ? scenario.max_lease_ms : 400;
	if (a->node > nodes || (a->joins | a->leaves | a->replicas) >> 1 >> nodes != 0)
		return false;
	if (a->who < OPERATOR)
		return a->key < traits.keys && a->ttl <= max_lease_ms &&
		       (a->ttl == 0 || a->ttl >= LEASE_MIN_MS) &&
		       (a->what != UNDO || traits.undoes);
	if (a->what == SETNODES)
		return scenario.membership && (a->replicas == 0 || traits.replicas);
	return (a->leaves >> a->node & 1) == 0 || a->what == UNLINK;
}

bool specimen_takes_fault(struct placed f)
{
	return f.kind != OLD && (scenario.without >> f.kind & 1) == 0 &&
	       fault_fits((enum fault_kind)f.kind, f.at);
}

struct specimen specimen_of(const struct scenario *s)
{
	struct specimen sp = {};
	for (const struct act *a = s->acts; a->what != END && sp.n_acts < ACTS_MAX - 1; a++) {
		if (specimen_takes(a))
			sp.acts[sp.n_acts++] = *a;
		sp.tail_ms = (uint16_t)(s->ms > a->at ? s->ms - a->at : 1);
	}
	return sp;
}

void specimen_drop_act(struct specimen *sp, unsigned index)
{
	memmove(&sp->acts[index], &sp->acts[index + 1], (sp->n_acts-- - index) * sizeof *sp->acts);
}

void specimen_drop_fault(struct specimen *sp, unsigned index)
{
	struct plan *p = &sp->plan;
	memmove(&p->f[index], &p->f[index + 1], (--p->n - index) * sizeof *p->f);
}

unsigned specimen_count(const struct specimen *sp, enum deed what)
{
	unsigned n = 0;
	for (unsigned i = 0; i < sp->n_acts; i++)
		n += sp->acts[i].what == what;
	return n;
}

/* VOID takes its client's last OK for that of a WRITE. Else it may release a lock by right. */
static bool voids_follow_writes(const struct specimen *sp)
{
	uint8_t last[ACTORS] = {END};
	for (const struct act *a = sp->acts; a->what != END; a++) {
		if (a->what == VOID && last[a->who] != WRITE)
			return false;
		last[a->who] = a->what;
	}
	return true;
}

bool specimen_is_fair(const struct specimen *sp)
{
	unsigned shortens = specimen_count(sp, SHORTEN);
	unsigned writes = shortens + specimen_count(sp, WRITE) + specimen_count(sp, UNDO) +
			  specimen_count(sp, UPDATE);
	/* The simulator has room for the calls of two repeated VANISH. */
	if (specimen_count(sp, VANISH) > 2 || !voids_follow_writes(sp))
		return false;
	/* A client that repeats its lock must still have the value. */
	if (specimen_count(sp, REPEAT) > 0 && writes > 0)
		return false;
	/* Of two clients that share a lock, neither may end it early. Each holder does so after the
	 * script, so the first one must not take the lock up again. */
	unsigned ends = specimen_count(sp, RELEASE) + specimen_count(sp, KEEP);
	if (specimen_count(sp, INHERIT) > 0 && (ends > 0 || (shortens > 0 && writes > 1)))
		return false;
	/* Leases outlast a suspend, and the judge of copies does not allow for that. */
	return !traits.replicas || specimen_count(sp, SUSPEND) == 0;
}

static uint16_t length_ms(const struct specimen *sp)
{
	return (uint16_t)(sp->tail_ms + (sp->n_acts > 0 ? sp->acts[sp->n_acts - 1].at : 0));
}

/* A run that has lost liveness has ended before this check. */
static enum verdict_of_run check_history(void)
{
	world->over = false;
	world->history.closed = true;
	if (setjmp(run.failed_check) == 0)
		linear_check(world);
	return world->verdict;
}

enum verdict_of_run specimen_run(const struct specimen *sp)
{
	static struct specimen running;
	running = *sp;
	scenario.acts = running.acts;
	scenario.ms = length_ms(sp);
	scenario.faults_ms = scenario.faults_from_ms = 0;
	enum verdict_of_run verdict = run_plan(&running.plan);
	if (verdict == RUN_STUCK)
		verdict = check_history();
	run.start = 0; /* from here on a failed check ends the program */
	return verdict;
}

void specimen_trace(const struct specimen *sp)
{
	tracing = true;
	(void)specimen_run(sp);
	tracing = false;
}

bool specimen_bears_single_faults(const struct specimen *sp)
{
	static struct point points[POINTS_MAX];
	struct specimen one = *sp;
	one.plan.n = 0;
	if (specimen_run(&one) != RUN_OK)
		return false;
	unsigned n = run.points;
	memcpy(points, run.point, n * sizeof *points);
	for (unsigned i = 0; i < n * FAULT_KINDS; i++) {
		struct placed f = {points[i / FAULT_KINDS], (uint8_t)(i % FAULT_KINDS)};
		one.plan = (struct plan){1, {f}};
		if (specimen_takes_fault(f) && specimen_run(&one) != RUN_OK)
			return false;
	}
	return true;
}

void specimen_shrink(struct specimen *sp, bool (*shows)(const struct specimen *sp))
{
	for (unsigned i = 0; i < sp->plan.n + sp->n_acts;) {
		struct specimen less = *sp;
		if (i < sp->plan.n)
			specimen_drop_fault(&less, i);
		else
			specimen_drop_act(&less, i - sp->plan.n);
		i++;
		if (specimen_is_fair(&less) && shows(&less)) {
			*sp = less;
			i = 0;
		}
	}
}

static void print_field(const char *name, unsigned value)
{
	if (value != 0)
		(void)printf(", .%s = %u", name, value);
}

static void print_nodes(const char *name, unsigned nodes)
{
	if (nodes != 0)
		(void)printf(", .%s = ", name);
	for (; nodes != 0; nodes &= nodes - 1)
		(void)printf("N(%d)%s", __builtin_ctz(nodes), (nodes & (nodes - 1)) ? " | " : "");
}

static void print_act(const struct act *a)
{
#define DEED(name) [name] = #name
	static const char *const deeds[] = {DEED(LOCK), DEED(LOCK_WAIT), DEED(VANISH), DEED(TAKE),
		DEED(REPEAT), DEED(RELOCK), DEED(EXTEND), DEED(KEEP), DEED(RELEASE), DEED(STRAY),
		DEED(UPDATE), DEED(SHORTEN), DEED(READ), DEED(WAITFOR), DEED(WAITRELEASE),
		DEED(WRITE), DEED(UNDO), DEED(VOID), DEED(INHERIT), DEED(BREAK), DEED(EVICT),
		DEED(SETNODES), DEED(RESTART), DEED(WIPE), DEED(SHUTDOWN), DEED(LINGER),
		DEED(ISOLATE), DEED(UNPOWER), DEED(UNLINK), DEED(SEVER), DEED(DROP), DEED(DELAY),
		DEED(SUSPEND), DEED(WALL)};
	static const char *const operators[] = {"OPERATOR", "OPERATOR_2", "OPERATOR_3"};
	const char client[] = {(char)('A' + a->who), '\0'};
	CHECK(a->what < sizeof deeds / sizeof *deeds && deeds[a->what] != NULL);
	(void)printf("{%u, %s, %s, %u", a->at,
		a->who < OPERATOR ? client : operators[a->who - OPERATOR], deeds[a->what], a->node);
	if (a->ttl != 0)
		(void)printf(", %u", a->ttl);
	print_field("again", a->again);
	print_field("key", a->key);
	print_field("every", a->every);
	print_field("until", a->until);
	print_nodes("joins", a->joins);
	print_nodes("leaves", a->leaves);
	print_nodes("replicas", a->replicas);
	(void)printf("}, ");
}

void specimen_print(const struct specimen *sp)
{
	char text[PLAN_TEXT_MAX];
	(void)printf("  .ms = %u, .acts = ACTS{", length_ms(sp));
	for (unsigned i = 0; i < sp->n_acts; i++)
		print_act(&sp->acts[i]);
	(void)printf("{0}}\n  --faults '%s'\n", plan_text(&sp->plan, text));
}
