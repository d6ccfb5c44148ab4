/* The command line of place. Each scenario, and each row of a table, runs in a process of its own:
 * a snapshot is taken once, and a broken rule stays broken. */
#include "search.h"

#include "base/log.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static const char help[] =
	"usage: place [OPTION]...\n"
	"Runs short scripts on clusters of real engines, with every placement of one fault, of "
	"two, "
	"...\n"
	"The same scenario and faults give the same run.\n"
	"\n"
	"  --scenario NAME,...  these scenarios (all); NAME~N: variant N of it\n"
	"                       NAME@13: nodes 1 and 3 run the first release; NAME@13+: until they "
	"restart\n"
	"  --mixed              each of them with every choice of such nodes\n"
	"  --variants FROM-TO   these variants of each: other times, other nodes (0: as written)\n"
	"  --depth N            most faults in a run, at most 4 (1)\n"
	"  --fixed-masters      only scenarios in which the masters stay the same\n"
	"  --masters 3|5        of the cluster (3, unless the scenario has more)\n"
	"  --kinds NAME,...     these faults (all but old)\n"
	"  --after FAULTS       every run has these faults, and up to N in all\n"
	"  --part K/N           with more than one fault: the Kth of N parts of about one size\n"
	"  --whole              no run ends because another one has been in its state\n"
	"  --seconds S          of processor time for each scenario (no limit)\n"
	"  --progress           say how far it is, after each second of processor time\n"
	"  --first              stop at the first violation\n"
	"  --all                print each violation, not only the first of its kind\n"
	"  --mutant NAME        break this rule, or NAME+NAME: these\n"
	"  --list               scenarios, faults and what they do\n"
	"\n"
	"One run:\n"
	"  --faults FAULTS      of one scenario, like 'RELEASE 2->3 #1:lost, node 1 tick "
	"#2:crash':\n"
	"                       the first RELEASE from 2 to 3, the second tick of node 1; or "
	"'none'\n"
	"  --trace              what happened\n"
	"  --points             where faults can strike\n"
	"\n"
	"  --table FILE         each line names a broken rule, a scenario and faults that show "
	"it:\n"
	"                       the run must fail, a search must find that, and the run must\n"
	"                       pass when the rule is not broken\n"
	"\n"
	"Exit status: 0 nothing that must not happen, 1 wrong usage, 2 safety lost, 3 liveness "
	"lost,\n"
	"4 crashed.\n";

struct arguments {
	struct search search;
	const char *scenarios, *faults, *mutant, *table;
	uint32_t first_variant, last_variant;
	bool trace, points, fixed_masters, mixed;
};

/* exit() in a child would make its parent read the table again. */
[[noreturn]] static void usage(const char *what, const char *value)
{
	(void)fprintf(stderr, "place: %s%s; place --help tells more\n", what, value);
	(void)fflush(stdout);
	_exit(RUN_USAGE);
}

/* What follows the first name of a list; NULL: nothing. */
static const char *next_name(const char *names)
{
	const char *comma = strchr(names, ',');
	return comma != NULL && comma[1] != '\0' ? comma + 1 : NULL;
}

/* ---- one run ---- */

static int run_once(const struct scenario *s, const struct arguments *a)
{
	struct plan p;
	char text[POINT_TEXT_MAX];
	const char *wrong = plan_parse(a->faults, &p);
	if (wrong != NULL)
		usage("a fault is 'MESSAGE FROM->TO #N:FAULT' or 'node ID EVENT #N:FAULT', "
		      "see --list and --points; not ",
			wrong);
	run_build(s, a->search.masters, a->trace);
	enum verdict_of_run verdict = run_plan(&p);
	if (a->trace)
		run_print_trace();
	for (unsigned i = 0; i < run.points && a->points; i++)
		(void)printf("%s\n", point_text(run.point[i], text));
	if (verdict == RUN_OK && run.struck < p.n)
		usage("not all of these faults could strike, --points lists what happens in this "
		      "scenario: ",
			a->faults);
	(void)printf("%s: %u points, %" PRIu64 " events%s: %s\n", s->name, run.points, run_events(),
		run.crowded ? ", crowded" : "",
		verdict == RUN_OK ? "no violation" : violation_text);
	return (int)verdict;
}

/* ---- all placements ---- */

static int run_all(const struct scenario *s, const struct arguments *a)
{
	struct search_result r;
	run_build(s, a->search.masters, false);
	search_run(&a->search, &r);
	double seconds = (double)r.cpu_ns / 1e9;
	(void)printf("%-20s %4u points %8" PRIu64 " runs %3.0f %% merged %6.1f s  %" PRIu64
		     " violations%s\n",
		s->name, r.points, r.runs, 100.0 * (double)r.merged / (double)r.runs, seconds,
		r.found, r.cut_short ? " (cut short)" : "");
	return (int)r.worst;
}

/* ---- in processes of their own ---- */

static int in_a_child(int (*work)(const struct scenario *s, const struct arguments *a),
	const struct scenario *s, const struct arguments *a)
{
	(void)fflush(stdout);
	pid_t child = fork();
	if (child == 0) {
		if (a->mutant != NULL && !mutants_break(a->mutant))
			usage("there is no rule of the name ", a->mutant);
		int status = work(s, a);
		(void)fflush(stdout);
		if (a->table == NULL)
			exit(status); /* a build that gathers a profile writes it now */
		_exit(status);
	}
	int status = 0;
	if (child < 0 || waitpid(child, &status, 0) != child) {
		perror("place: fork");
		exit(RUN_CRASHED);
	}
	if (!WIFEXITED(status))
		(void)printf("%s: ended by signal %d\n", s->name, WTERMSIG(status));
	return WIFEXITED(status) ? WEXITSTATUS(status) : RUN_CRASHED;
}

static int run_quietly(const struct scenario *s, const struct arguments *a)
{
	if (freopen("/dev/null", "w", stdout) == NULL)
		return RUN_CRASHED;
	return run_once(s, a);
}

/* A search among the kinds of faults in the row: no run that would fail may be merged away. */
static int search_quietly(const struct scenario *s, const struct arguments *from)
{
	struct arguments a = *from;
	struct plan p;
	if (freopen("/dev/null", "w", stdout) == NULL || plan_parse(a.faults, &p) != NULL)
		return RUN_USAGE;
	a.search = (struct search){.depth = p.n, .masters = a.search.masters, .first_only = true};
	for (unsigned i = 0; i < p.n; i++)
		a.search.kinds |= 1u << p.f[i].kind;
	return run_all(s, &a);
}

/* A row is "RULE SCENARIO FAULTS". False: it is not true any more. */
static bool check_row(char *row, const struct arguments *from)
{
	struct arguments a = *from;
	char *rest = row;
	a.mutant = strsep(&rest, " ");
	const char *name = rest != NULL ? strsep(&rest, " ") : "";
	const struct scenario *s = scenario_named(name);
	if (s == NULL || rest == NULL)
		usage("a row of the table is RULE SCENARIO FAULTS, not ", row);
	a.faults = rest;
	int broken = in_a_child(run_quietly, s, &a);
	int searched = in_a_child(search_quietly, s, &a);
	const char *rule = a.mutant;
	a.mutant = NULL;
	int whole = in_a_child(run_quietly, s, &a);
	if (broken > RUN_USAGE && searched > RUN_USAGE && whole == RUN_OK)
		return true;
	(void)printf("%s: --scenario %s --faults '%s' %s\n", rule, name, a.faults,
		whole != RUN_OK      ? "fails without a broken rule, or its faults do not strike"
		: broken > RUN_USAGE ? "shows it, but a search does not"
				     : "does not show it any more");
	return false;
}

static int check_table(const struct arguments *a)
{
	char line[512];
	unsigned rows = 0, wrong = 0;
	FILE *f = fopen(a->table, "r");
	if (f == NULL) {
		perror(a->table);
		return RUN_USAGE;
	}
	while (fgets(line, sizeof line, f) != NULL) {
		line[strcspn(line, "\n")] = '\0';
		if (line[0] == '#' || line[0] == '\0')
			continue;
		if (release_first == NULL && strchr(line, '@') != NULL) {
			(void)printf(
				"left out, for this build lacks the first release: %s\n", line);
			continue;
		}
		rows++;
		wrong += !check_row(line, a);
	}
	(void)fclose(f);
	(void)printf("%u broken rules, %u not found\n", rows, wrong);
	return rows == 0 || wrong > 0 ? RUN_STUCK : RUN_OK;
}

/* ---- options ---- */

static void list(void)
{
	(void)printf("scenarios:\n");
	for (const struct scenario *s = scenarios; s != NULL; s = scenario_after(s))
		(void)printf("  %-20s %s\n", s->name, s->story);
	(void)printf("\nfaults:\n");
	for (unsigned k = 0; k < FAULT_KINDS; k++)
		(void)printf("  %-20s %s\n", fault_name((enum fault_kind)k),
			fault_story((enum fault_kind)k));
}

static uint64_t number(const char *option, const char *text, uint64_t most)
{
	char *end;
	uint64_t n = strtoull(text, &end, 10);
	if (*text < '0' || *text > '9' || *end != '\0' || n > most)
		usage(option, text);
	return n;
}

static uint32_t kinds_of(const char *names)
{
	uint32_t kinds = 0;
	for (const char *at = names; *at != '\0';) {
		size_t len = strcspn(at, ",");
		enum fault_kind kind = fault_named(at, len);
		if (kind == FAULT_KINDS)
			usage("there is no such fault: ", at);
		kinds |= 1u << kind;
		at += len + (at[len] == ',');
	}
	return kinds;
}

static void parse_part(struct search *s, char *text)
{
	static const char wanted[] = "--part is K/N, with K from 1 to N, not ";
	char *parts = strchr(text, '/');
	if (parts == NULL)
		usage(wanted, text);
	*parts++ = '\0';
	s->part = (unsigned)number(wanted, text, 1u << 20);
	s->parts = (unsigned)number(wanted, parts, 1u << 20);
	if (s->part == 0 || s->part > s->parts)
		usage(wanted, parts);
}

static void parse_variants(struct arguments *a, char *text)
{
	static const char wanted[] = "--variants is FROM-TO, the lower number first, not ";
	char *last = strchr(text, '-');
	if (last == NULL)
		usage(wanted, text);
	*last++ = '\0';
	a->first_variant = (uint32_t)number(wanted, text, 1u << 30);
	a->last_variant = (uint32_t)number(wanted, last, 1u << 30);
	if (a->last_variant < a->first_variant)
		usage(wanted, last);
}

static void check_names(const struct arguments *a)
{
	for (const char *at = a->scenarios; at != NULL; at = next_name(at)) {
		const struct scenario *s = scenario_named(at);
		if (s == NULL)
			usage("there is no such scenario, --list names them: ", at);
		if (s->older != 0 && (a->mixed || a->last_variant != 0))
			usage("--mixed and --variants take a name without @, not ", s->name);
		if (s->older >> 1 >> scenario_nodes(s, a->search.masters) != 0)
			usage("the scenario has not so many nodes: ", s->name);
		if (s->varied && a->last_variant != 0)
			usage("--variants are of a scenario as it is written, not of ", s->name);
	}
}

static void parse(struct arguments *a, int argc, char **argv)
{
	static const struct option names[] = {{"scenario", 1, NULL, 's'}, {"depth", 1, NULL, 'd'},
		{"masters", 1, NULL, 'M'}, {"fixed-masters", 0, NULL, 'x'}, {"kinds", 1, NULL, 'k'},
		{"after", 1, NULL, 'a'}, {"seconds", 1, NULL, 'S'}, {"part", 1, NULL, 'n'},
		{"whole", 0, NULL, 'w'}, {"first", 0, NULL, '1'}, {"progress", 0, NULL, 'P'},
		{"mutant", 1, NULL, 'm'}, {"faults", 1, NULL, 'f'}, {"trace", 0, NULL, 't'},
		{"points", 0, NULL, 'p'}, {"table", 1, NULL, 'T'}, {"list", 0, NULL, 'l'},
		{"mixed", 0, NULL, 'X'}, {"all", 0, NULL, 'A'}, {"variants", 1, NULL, 'V'},
		{"help", 0, NULL, 'h'}, {0}};
	int c;
	*a = (struct arguments){.search = {.depth = 1,
					.masters = 3,
					.kinds = ((1u << FAULT_KINDS) - 1) & ~(1u << OLD)}};
	while ((c = getopt_long(argc, argv, "", names, NULL)) != -1) {
		if (c == 's')
			a->scenarios = optarg;
		else if (c == 'd')
			a->search.depth = (unsigned)number("--depth is 0 to 4, not ", optarg, 4);
		else if (c == 'M')
			a->search.masters =
				(unsigned)number("--masters is 3 or 5, not ", optarg, 5);
		else if (c == 'x')
			a->fixed_masters = true;
		else if (c == 'X')
			a->mixed = true;
		else if (c == 'k')
			a->search.kinds = kinds_of(optarg);
		else if (c == 'a' && plan_parse(optarg, &a->search.after) != NULL)
			usage("these are no faults: ", optarg);
		else if (c == 'S')
			a->search.seconds =
				number("--seconds takes a number, not ", optarg, 1u << 30);
		else if (c == 'n')
			parse_part(&a->search, optarg);
		else if (c == 'V')
			parse_variants(a, optarg);
		else if (c == 'w')
			a->search.whole = true;
		else if (c == '1')
			a->search.first_only = true;
		else if (c == 'A')
			a->search.prints_all = true;
		else if (c == 'P')
			a->search.progress = true;
		else if (c == 'm')
			a->mutant = optarg;
		else if (c == 'f')
			a->faults = optarg;
		else if (c == 't')
			a->trace = true;
		else if (c == 'p')
			a->points = true;
		else if (c == 'T')
			a->table = optarg;
		else if (c == 'l' || c == 'h') {
			c == 'l' ? list() : (void)fputs(help, stdout);
			exit(RUN_OK);
		} else if (c == '?')
			usage("that is not an option, or it lacks its value", "");
	}
	if (optind != argc)
		usage("this is no option: ", argv[optind]);
	if (a->search.masters != 3 && a->search.masters != 5)
		usage("--masters is 3 or 5", "");
	check_names(a);
	bool older = a->mixed || (a->scenarios != NULL && strchr(a->scenarios, '@') != NULL);
	if (older && release_first == NULL)
		usage("nodes of the first release need a build from a clone with its history", "");
	if (a->mixed && a->faults != NULL)
		usage("--faults are those of one cluster: name its older nodes, as in NAME@13", "");
	if ((a->trace || a->points) && a->faults == NULL)
		usage("--trace and --points are of one run: give its --faults, or none", "");
	if (a->faults != NULL && (a->scenarios == NULL || strchr(a->scenarios, ',') != NULL))
		usage("--faults are those of one --scenario", "");
}

/* Returns the worst status so far, as the next two do. */
static int run_scenario(const struct scenario *s, const struct arguments *a, int worst)
{
	if (a->search.first_only && worst != RUN_OK)
		return worst;
	int status = in_a_child(a->faults != NULL ? run_once : run_all, s, a);
	return status > worst ? status : worst;
}

/* Any of the nodes run the first release, and keep it or are upgraded when they start again. */
static int run_mixes(const struct scenario *s, const struct arguments *a, int worst)
{
	uint16_t all = (uint16_t)((2U << scenario_nodes(s, a->search.masters)) - 2);
	for (uint16_t older = 2; older <= all; older += 2) {
		if (older != all)
			worst = run_scenario(scenario_mixed(s, older, false), a, worst);
		worst = run_scenario(scenario_mixed(s, older, true), a, worst);
	}
	return worst;
}

static int run_variant(const struct scenario *s, uint32_t n, const struct arguments *a, int worst)
{
	if ((a->fixed_masters && s->membership) || (n != 0 && s->exact))
		return worst;
	return (a->mixed ? run_mixes : run_scenario)(scenario_variant(s, n), a, worst);
}

int main(int argc, char **argv)
{
	struct arguments a;
	int worst = RUN_OK;
	parse(&a, argc, argv);
	log_set_level(LOG_ERROR);
	if (a.table != NULL)
		return check_table(&a);
	for (uint32_t n = a.first_variant; n <= a.last_variant; n++) {
		for (const char *at = a.scenarios; at != NULL; at = next_name(at))
			worst = run_variant(scenario_named(at), n, &a, worst);
		for (const struct scenario *s = scenarios; a.scenarios == NULL && s != NULL;
			s = scenario_after(s))
			worst = run_variant(s, n, &a, worst);
	}
	return worst;
}
