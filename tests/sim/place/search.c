/* Every plan, the shorter ones first: each fault at each point, then with each of them a second one
 * at each later point, and so on. The points at which the next fault can strike are those of the
 * run with the faults before it. */
#include "search.h"

#include <inttypes.h>
#include <stdlib.h>
#include <time.h>

enum { RULES_MAX = 64, RULE_TEXT_MAX = 32, COMPARED_RUNS = 500, STATE_BITS_MAX = 24 };

static const struct search *search;
static struct search_result *result;
static uint64_t end_cpu_ns, told_cpu_ns;
static char rules[RULES_MAX][RULE_TEXT_MAX];
static unsigned n_rules;
static uint64_t whole_runs; /* branches that went to their end */

uint64_t search_cpu_ns(void)
{
	struct timespec t;
	(void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (uint64_t)t.tv_sec * SEC + (uint64_t)t.tv_nsec;
}

/* Prints the first plan of each kind of violation. */
static void report(const struct plan *p, enum verdict_of_run verdict)
{
	char rule[RULE_TEXT_MAX], text[PLAN_TEXT_MAX];
	size_t len = strcspn(violation_text, ":");
	(void)snprintf(rule, sizeof rule, "%.*s", (int)len, violation_text);
	for (unsigned i = 0; i < n_rules && !search->prints_all; i++)
		if (strcmp(rule, rules[i]) == 0)
			return;
	if (n_rules < RULES_MAX)
		memcpy(rules[n_rules++], rule, sizeof rule);
	(void)printf("FOUND %s: place --scenario %s%s --faults '%s'\n      %s\n",
		verdict == RUN_UNSAFE  ? "unsafe"
		: verdict == RUN_STUCK ? "stuck"
				       : "crash",
		run.scenario->name, search->masters == 5 ? " --masters 5" : "", plan_text(p, text),
		violation_text);
	(void)fflush(stdout);
}

static bool is_over(void)
{
	if (search->first_only && result->found > 0)
		result->cut_short = true;
	if (result->runs % 64 != 0)
		return result->cut_short;
	uint64_t now = search_cpu_ns();
	if (now > end_cpu_ns)
		result->cut_short = true;
	if (search->progress && now > told_cpu_ns + SEC) {
		told_cpu_ns = now;
		(void)printf("%s: %" PRIu64 " runs so far\n", run.scenario->name, result->runs);
		(void)fflush(stdout);
	}
	return result->cut_short;
}

static void found(const struct plan *p, enum verdict_of_run verdict)
{
	result->found++;
	if (verdict > result->worst)
		result->worst = verdict;
	report(p, verdict);
}

/* Returns true if nothing went wrong in the run that has just ended. */
static bool judge(const struct plan *p, enum verdict_of_run verdict)
{
	result->runs++;
	/* A shorter plan has been counted before, unless it was merged into a run that passed. */
	if (verdict == RUN_OK || (p->n < result->depth && result->found > 0))
		return verdict == RUN_OK;
	found(p, verdict);
	return false;
}

/* A branch is the same run as the whole one with its faults, or the search is worth nothing. */
static void compare_with_whole(const struct plan *p, enum verdict_of_run verdict)
{
	char text[PLAN_TEXT_MAX];
	uint64_t hash = run_hash();
	if (run.strayed || (run_plan(p) == verdict && run_hash() == hash))
		return;
	(void)printf("%s: a branch differs from the whole run: %s\n", run.scenario->name,
		plan_text(p, text));
	result->found++;
	result->worst = RUN_CRASHED;
}

static void try_last_fault(struct plan *p, struct placed f)
{
	p->f[p->n++] = f;
	enum verdict_of_run verdict = trunk_branch();
	result->merged += run.merged;
	if (!judge(p, verdict) || (!run.merged && ++whole_runs % COMPARED_RUNS == 0))
		compare_with_whole(p, verdict);
	p->n--;
}

static bool fits(unsigned kind, struct point at)
{
	return ((search->kinds & ~run.scenario->without) >> kind & 1) &&
	       fault_fits((enum fault_kind)kind, at);
}

/* Tries every plan that goes on from @p with one fault. */
static void place_last_fault(struct plan *p)
{
	struct point at;
	trunk_begin(p);
	while (!is_over() && trunk_next(&at))
		for (unsigned k = 0; k < FAULT_KINDS && !is_over(); k++)
			if (fits(k, at))
				try_last_fault(p, (struct placed){at, (uint8_t)k});
	if (!result->cut_short && trunk_verdict() != RUN_OK)
		found(p, trunk_verdict());
}

/* Does the search leave the plans that go on from @p with a fault at point @i of @n to another
 * part? A part is a range of points, for neighbours often end in the same state. The earlier the
 * point, the more plans there are, and the shorter the range. */
static bool is_elsewhere(const struct plan *p, uint64_t i, uint64_t n)
{
	if (p->n != search->after.n || search->parts <= 1)
		return false;
	return search->parts * (n * n - (n - i) * (n - i)) / (n * n) != search->part - 1;
}

/* About as many states as the search will note. */
static unsigned state_bits(unsigned points)
{
	unsigned per_fault = 35 - (unsigned)__builtin_clz(points + 1);
	unsigned bits = 1 + (search->depth - search->after.n) * per_fault;
	return bits < STATE_BITS_MAX ? bits : STATE_BITS_MAX;
}

/* Tries every plan that goes on from @p with @more faults. */
static void extend_plan(struct plan *p, unsigned more)
{
	enum verdict_of_run verdict = run_plan(p);
	if (verdict == RUN_OK && run.struck != p->n) {
		(void)snprintf(
			violation_text, sizeof violation_text, "plan: a fault never strikes");
		verdict = RUN_CRASHED;
	}
	bool passed = judge(p, verdict);
	if (p->n == 0)
		result->points = run.points;
	if (!passed || more == 0 || is_over())
		return;
	unsigned first = run.last_struck, n = run.points;
	CHECK(n < POINTS_MAX); /* or later ones would be left out */
	if (more == 1) {
		if (!search->whole && run.scenario->older == 0) /* no fingerprint of that release */
			seen_build(state_bits(n));
		place_last_fault(p);
		return;
	}
	struct point *point = malloc((n + 1) * sizeof *point);
	CHECK(point != NULL);
	memcpy(point, run.point, n * sizeof *point);
	for (unsigned i = first; i < n && !is_over(); i++)
		for (unsigned k = 0; k < FAULT_KINDS && !is_over(); k++) {
			if (!fits(k, point[i]) || is_elsewhere(p, i - first, n - first))
				continue;
			p->f[p->n++] = (struct placed){point[i], (uint8_t)k};
			extend_plan(p, more - 1);
			p->n--;
		}
	free(point);
}

void search_run(const struct search *s, struct search_result *ret)
{
	uint64_t begin = search_cpu_ns();
	search = s;
	result = ret;
	*ret = (struct search_result){};
	end_cpu_ns = s->seconds != 0 ? begin + s->seconds * SEC : UINT64_MAX;
	struct plan p = s->after;
	for (unsigned depth = p.n; depth <= s->depth && !is_over(); depth++) {
		result->depth = depth;
		extend_plan(&p, depth - p.n);
	}
	ret->cpu_ns = search_cpu_ns() - begin;
}
