/* The command line of breed, and its search. */
#include "breed.h"

#include "../mutant.h"
#include "base/log.h"

#include <getopt.h>
#include <stdlib.h>

static const char help[] =
	"usage: breed [OPTION]... [RULE]...\n"
	"Changes the scripts of `place` at random, places faults in them, and goes on with those "
	"that\n"
	"reach new code of the engine. Prints violations, each with a short script "
	"for\n"
	"place/scenarios.c. With RULEs it looks for a script that fails only if one of them is "
	"broken.\n"
	"\n"
	"  --scenario NAME  take the cluster, clocks and network of this one (same-value)\n"
	"  --masters N      2 to 5 (those of the scenario)\n"
	"  --depth N        most placed faults in a run, up to 4 (2)\n"
	"  --single         at most one fault in a run, those of its script included\n"
	"  --runs N         (100000)\n"
	"  --seed N         the same program and seed make the same runs (1)\n"
	"  --liveness       also print lost liveness that a known limit explains\n"
	"  --trace          print the events of each script that is printed\n"
	"\n"
	"Exit status: 0 nothing printed, 1 wrong usage, 2 a script was printed, 4 crashed.\n";

enum { KEPT_MAX = 1 << 14, KINDS_MAX = 1024, KIND_BYTES = 256 };

static struct {
	const char *scenario;
	unsigned masters, depth, runs, seed;
	bool single, liveness, trace;
	char **rules; /* that no script has shown yet */
	unsigned n_rules;
} wanted = {.scenario = "same-value", .depth = 2, .runs = 100000, .seed = 1};

static struct specimen kept[KEPT_MAX];
static unsigned n_kept, runs, stuck, unsafe, printed, excused[LIMITS_KNOWN];
static char kind[KIND_BYTES]; /* of the violation that is being shrunk */
static char *suspect;         /* the rule whose script is being shrunk */

[[noreturn]] static void usage(const char *what, const char *value)
{
	(void)fprintf(stderr, "breed: %s%s; breed --help tells more\n", what, value);
	exit(RUN_USAGE);
}

static void break_only(char *const *rules, unsigned n)
{
	memset(mutant_broken, 0, sizeof mutant_broken);
	for (unsigned i = 0; i < n; i++)
		if (!mutants_break(rules[i]))
			usage("there is no rule of the name ", rules[i]);
}

static bool fails_with(const struct specimen *sp, char *const *rules, unsigned n)
{
	break_only(rules, n);
	return specimen_run(sp) != RUN_OK;
}

/* The last violation without its numbers. A failed check keeps that of its line. */
static void kind_of_violation(char ret[KIND_BYTES])
{
	bool whole = strncmp(violation_text, "check ", 6) == 0;
	unsigned n = 0;
	for (const char *p = violation_text; *p != '\0' && n < KIND_BYTES - 1; p++)
		if (whole || *p < '0' || *p > '9')
			ret[n++] = *p;
	ret[n] = '\0';
}

static bool shows_kind(const struct specimen *sp)
{
	char now[KIND_BYTES];
	if (specimen_run(sp) == RUN_OK)
		return false;
	kind_of_violation(now);
	return strcmp(now, kind) == 0;
}

static bool shows_suspect(const struct specimen *sp)
{
	return !fails_with(sp, NULL, 0) && run.struck == sp->plan.n && fails_with(sp, &suspect, 1);
}

static void report(const char *cause, const struct specimen *sp)
{
	CHECK(specimen_run(sp) != RUN_OK);
	(void)printf("%s, in the cluster of %s with %u masters: %s\n", cause, wanted.scenario,
		scenario_masters(run.scenario), violation_text);
	specimen_print(sp);
	if (wanted.trace)
		specimen_trace(sp);
	(void)fflush(stdout);
	printed++;
}

/* True once for each kind of violation with each choice of deeds and faults. */
static bool is_new(const struct specimen *sp)
{
	static uint64_t seen[KINDS_MAX];
	static unsigned n_seen;
	uint64_t deeds = 0, faults = 0;
	for (unsigned i = 0; i < sp->n_acts; i++)
		deeds |= UINT64_C(1) << sp->acts[i].what;
	for (unsigned i = 0; i < sp->plan.n; i++)
		faults |= UINT64_C(1) << sp->plan.f[i].kind;
	uint64_t print = hash_mix(hash_bytes(bytes_str(kind)), hash_mix(deeds, faults));
	for (unsigned i = 0; i < n_seen; i++)
		if (seen[i] == print)
			return false;
	if (n_seen < KINDS_MAX)
		seen[n_seen++] = print;
	return true;
}

static void report_violation(const struct specimen *sp)
{
	kind_of_violation(kind);
	struct specimen shortest = *sp;
	specimen_shrink(&shortest, shows_kind);
	const struct limit *limit =
		specimen_run(&shortest) == RUN_STUCK ? limit_met(&shortest) : NULL;
	if (limit != NULL)
		excused[limit - limits]++;
	if ((limit == NULL || wanted.liveness) && is_new(&shortest))
		report(limit != NULL ? limit->name : "no rule broken", &shortest);
}

/* @sp fails with all rules broken. Halve them until one is left. */
static void report_rule(const struct specimen *sp)
{
	char **first = wanted.rules;
	for (unsigned n = wanted.n_rules; n > 1;) {
		bool in_front = fails_with(sp, first, n / 2);
		first += in_front ? 0 : n / 2;
		n = in_front ? n / 2 : n - n / 2;
	}
	suspect = *first;
	if (!shows_suspect(sp))
		return;
	struct specimen shortest = *sp;
	specimen_shrink(&shortest, shows_suspect);
	break_only(NULL, 0);
	/* Else the script lies at some limit, and any change of timing may make it fail. */
	if (!specimen_bears_single_faults(&shortest))
		return;
	break_only(first, 1);
	report(suspect, &shortest);
	*first = wanted.rules[--wanted.n_rules];
}

/* A search for rules asks the stricter questions of written scripts, which many others fail. */
static void examine_failure(const struct specimen *sp, enum verdict_of_run verdict)
{
	break_only(NULL, 0);
	if (wanted.n_rules > 0)
		verdict = specimen_run(sp);
	stuck += verdict == RUN_STUCK;
	unsafe += verdict != RUN_STUCK && verdict != RUN_OK;
	if (verdict == RUN_OK)
		report_rule(sp);
	else if (wanted.n_rules == 0 || verdict != RUN_STUCK || !has_failed_a_question())
		report_violation(sp);
	break_only(wanted.rules, wanted.n_rules);
	coverage_discard();
}

/* True if it has passed, and all of its faults have struck. */
static bool try_out(struct prng *rng, const struct specimen *sp)
{
	runs++;
	enum verdict_of_run verdict = specimen_run(sp);
	if (verdict != RUN_OK) {
		examine_failure(sp, verdict);
		return false;
	}
	if (run.struck < sp->plan.n) {
		coverage_discard();
		return false;
	}
	if (coverage_has_grown())
		kept[n_kept < KEPT_MAX ? n_kept++ : prng_below(rng, KEPT_MAX)] = *sp;
	return true;
}

static bool is_wanted(const struct specimen *sp)
{
	return specimen_is_fair(sp) && (!wanted.single || count_faults(sp) <= 1);
}

static void search(void)
{
	struct prng rng;
	bool for_rules = wanted.n_rules > 0;
	prng_seed(&rng, wanted.seed);
	for (const struct scenario *s = scenarios; s->name != NULL; s++)
		kept[n_kept++] = specimen_of(s);
	while (runs < wanted.runs && (!for_rules || wanted.n_rules > 0)) {
		/* The latest ones have reached the rarest code. */
		uint64_t age = prng_below(&rng, 1 + prng_below(&rng, n_kept));
		struct specimen sp = kept[runs % 4 == 0 ? age / 8 : n_kept - 1 - age];
		mutate_script(&rng, &sp);
		if (!is_wanted(&sp))
			continue;
		while (try_out(&rng, &sp) && mutate_plan(&rng, &sp, wanted.depth) && is_wanted(&sp))
			continue;
	}
}

static unsigned number_within(const char *what, unsigned least, unsigned most)
{
	char *end;
	unsigned long n = strtoul(optarg, &end, 10);
	if (end == optarg || *end != '\0' || n < least || n > most)
		usage(what, optarg);
	return (unsigned)n;
}

static void parse(int argc, char **argv)
{
	static const struct option names[] = {{"scenario", 1, NULL, 's'}, {"masters", 1, NULL, 'm'},
		{"depth", 1, NULL, 'd'}, {"runs", 1, NULL, 'r'}, {"seed", 1, NULL, 'S'},
		{"liveness", 0, NULL, 'l'}, {"single", 0, NULL, '1'}, {"trace", 0, NULL, 't'},
		{"help", 0, NULL, 'h'}, {0}};
	for (int c; (c = getopt_long(argc, argv, "", names, NULL)) != -1;) {
		if (c == 's')
			wanted.scenario = optarg;
		else if (c == 'm')
			wanted.masters = number_within("--masters is 2 to 5, not ", 2, 5);
		else if (c == 'd')
			wanted.depth = number_within("--depth is 0 to 4, not ", 0, PLAN_MAX);
		else if (c == 'r')
			wanted.runs = number_within(
				"--runs takes a number from 1 on, not ", 1, INT32_MAX);
		else if (c == 'S')
			wanted.seed = number_within("--seed takes a number, not ", 0, UINT32_MAX);
		else if (c == 'l')
			wanted.liveness = true;
		else if (c == '1')
			wanted.single = true;
		else if (c == 't')
			wanted.trace = true;
		else if (c == 'h')
			exit(fputs(help, stdout) < 0);
		else
			usage("that is not an option, or it lacks its value", "");
	}
	wanted.rules = argv + optind;
	wanted.n_rules = (unsigned)(argc - optind);
}

int main(int argc, char **argv)
{
	parse(argc, argv);
	log_set_level(LOG_ERROR);
	const struct scenario *s = scenario_named(wanted.scenario);
	if (s == NULL)
		usage("there is no such scenario, place --list names them: ", wanted.scenario);
	specimen_build(s, wanted.masters, wanted.n_rules > 0);
	break_only(wanted.rules, wanted.n_rules);
	search();
	(void)printf(
		"%u runs, %u scripts kept, %u runs lost liveness, %u safety; %u scripts printed\n",
		runs, n_kept, stuck, unsafe, printed);
	for (unsigned i = 0; i < LIMITS_KNOWN; i++)
		if (excused[i] > 0)
			(void)printf("%8u excused: %s\n", excused[i], limits[i].name);
	return printed > 0 ? 2 : 0;
}
