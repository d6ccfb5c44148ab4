/* The command line client: one command to the first node that can serve it. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "ask.h"
#include "change.h"
#include "hold.h"
#include "login.h"
#include "max_lease.h"
#include "nodes.h"
#include "output.h"
#include "programs.h"
#include "report.h"
#include "request.h"

#define DEFAULT_NODES "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"

enum {
	DEFAULT_TIMEOUT_MS = 5000,
};

static void print_usage(FILE *f)
{
	fputs("usage: locker [--node HOST[:PORT],...] [--json] [--timeout TIME]\n"
	      "              [--user NAME] [--askpass | --passfile FILE]\n"
	      "              [--tls] [--cacert FILE] [--cert FILE --key FILE] [--sni NAME]\n"
	      "              [--insecure] COMMAND ...\n\n",
		f);
	for (const struct command *c = commands; c->name; c++)
		fprintf(f, "  %-*s%s\n", *c->usage ? 14 : 0, c->name, c->usage);
	fputs("  help          [COMMAND]\n\n"
	      "--node     nodes to try, in this order; any node takes any command; without a\n"
	      "           port it is 7401\n"
	      "           (default LOCKER_NODES, or " DEFAULT_NODES ")\n"
	      "--json     one line of JSON: outcome, and reply or error\n"
	      "--timeout  for connecting, and for the answer (default 5s); times to wait add to "
	      "it\n"
	      "--user     log in as NAME, with the password that --askpass asks for, or that is\n"
	      "           the first line of --passfile (default LOCKER_AUTH=NAME:PASSWORD)\n"
	      "--tls      speak TLS, and trust the CAs that this machine trusts\n"
	      "--cacert   speak TLS, and trust the CAs in FILE (default LOCKER_CACERT)\n"
	      "--cert     speak TLS, and show this certificate, whose key is in --key\n"
	      "--sni      what the certificates of the nodes name, if not the host in --node\n"
	      "--insecure speak TLS with whoever answers: for tries only\n"
	      "--version  print the version\n\n"
	      "TTL, TIME and TIMEOUT are milliseconds, or 500ms, 10s, 1m, 1h.\n"
	      "Exit status: 0 done; 1 refused (held, not the owner, not held); 2 usage;\n"
	      "3 no quorum, unknown whether it took effect, or busy, not ready, at a limit;\n"
	      "4 no node could be reached. Of run and elect: that of their COMMAND, or 123 lock\n"
	      "lost and COMMAND stopped, 124 not acquired, 125 usage.\n",
		f);
}

static int print_help(const char *name)
{
	const struct command *c = name ? command_find(name) : NULL;

	if (name && !c && strcmp(name, "help") != 0) {
		fprintf(stderr, "locker: no command '%s'; see locker --help\n", name);
		return STATUS_USAGE;
	}
	if (!c)
		print_usage(stdout);
	else
		printf("usage: locker %s%s%s\n\n%s\n", c->name, *c->usage ? " " : "", c->usage,
			c->help);
	return STATUS_DONE;
}

static void report_null(const struct options *o, const struct command *c)
{
	if (o->json)
		printf("{\"outcome\":\"%s\",\"reply\":null}\n",
			c->null_word ? c->null_word : "null");
	else
		fprintf(stderr, "locker: %s\n", c->null_means ? c->null_means : "nothing");
}

/* False: a part is missing, for lack of memory. */
static bool report_value(
	const struct options *o, const struct command *c, const struct resp_value *v, bool refused)
{
	static struct cluster_view cluster;

	if (o->json) {
		printf("{\"outcome\":\"%s\",\"reply\":", refused ? "refused" : "ok");
		json_value(stdout, v);
		puts("}");
	} else if (strcmp(c->name, "nodes") == 0 && cluster_view_take(&cluster, v)) {
		return cluster_view_print(stdout, &cluster);
	} else if (v->type == RESP_VERBATIM || strcmp(c->name, "info") == 0) {
		for (size_t i = 0; i < v->str.len; i++) {
			if (v->str.p[i] != '\r')
				putchar(v->str.p[i]);
		}
	} else if (v->type == RESP_BULK && !isatty(STDOUT_FILENO)) {
		fwrite(v->str.p, 1, v->str.len, stdout);
		putchar('\n');
	} else {
		plain_value(stdout, v);
	}
	return true;
}

/* What the reply promises counts from when the command was sent. */
static void take_age(struct resp_value *reply, int64_t age_ms)
{
	struct resp_value *valid = (struct resp_value *)resp_map_get(reply, "valid-ms");

	if (!valid || valid->type != RESP_INT)
		return;
	valid->num = valid->num > age_ms ? valid->num - age_ms : 0;
	if (valid->num == 0)
		(void)fputs("locker: the lease may be over already: choose a longer one, or use "
			    "'locker run'\n",
			stderr);
}

static int report(const struct options *o, const struct command *c, const struct reply *r)
{
	enum locker_outcome outcome = r->answer->outcome;

	if (c->gives_up && r->answer->unsure &&
		(outcome == LOCKER_NOTFOUND || outcome == LOCKER_NOTOWNER))
		return report_failure(o, STATUS_UNSURE, "unknown",
			bytes_str("the lock is not held with this value or token; an earlier try, "
				  "whose answer was lost, may have released it"));
	if (reply_failed(r))
		return reply_report(o, r);
	if (r->value->type == RESP_NULL) {
		report_null(o, c);
		return STATUS_REFUSED;
	}
	bool refused = c->zero_is_refusal && r->value->type == RESP_INT && r->value->num == 0;
	take_age(r->value, r->answer->age_ms);
	if (!report_value(o, c, r->value, refused))
		return STATUS_UNSURE;
	return refused ? STATUS_REFUSED : STATUS_DONE;
}

static int run(const struct options *o, const struct request *request)
{
	struct reply reply = {};
	enum status failure;
	struct locker_client *client = client_open(o, o->nodes, &failure);

	if (!client)
		return failure;
	bool locks = strcmp(request->command->name, "lock") == 0;
	if (locks)
		(void)signal(SIGPIPE, SIG_IGN);
	ask(client, &request->words, &reply);
	int status = report(o, request->command, &reply);
	/* No release: the status of a pipeline may hide ours, and its script goes on as the holder.
	 */
	if (locks && status == STATUS_DONE && (fflush(stdout) != 0 || ferror(stdout))) {
		perror("locker: the lock is taken, but writing its grant has failed");
		clearerr(stdout);
		status = STATUS_UNSURE;
	}
	if (request->command->gives_up && reply.answer->unsure && !request->has_token)
		(void)fputs(
			"locker: a try whose outcome is not known may still release a lock with "
			"this value: take the next one with another value\n",
			stderr);
	reply_free(&reply);
	(void)locker_client_free(client);
	return status;
}

static bool is_among(const char *word, const char *const *names)
{
	while (*names && strcmp(word, *names) != 0)
		names++;
	return *names != NULL;
}

/* "--name=value" is "--name value", up to a "--". @ret has room for twice @n and a NULL; returns
 * how many there are now. A switch stays whole, and so is no option. */
static int split_options(char **ret, int n, char **words)
{
	static const char *const switches[] = {"--ask", "--askpass", "--help", "--idempotent",
		"--insecure", "--json", "--once", "--quick", "--quorum", "--tls", "--version",
		"--yes", NULL};
	int kept = 0, i = 0;

	for (; i < n && strcmp(words[i], "--") != 0; i++) {
		char *equals = strncmp(words[i], "--", 2) == 0 ? strchr(words[i], '=') : NULL;

		ret[kept++] = words[i];
		if (!equals)
			continue;
		*equals = '\0';
		if (is_among(words[i], switches))
			*equals = '=';
		else
			ret[kept++] = equals + 1;
	}
	while (i < n)
		ret[kept++] = words[i++];
	return kept;
}

/* Help ends with status 0, which a script takes for success. So behind the key of such a command -h
 * is an ordinary word. @before: the command and its words so far. */
static bool asks_for_help(char **before, int n, const char *word)
{
	static const char *const of_holders[] = {
		"lock", "extend", "update", "release", "check", "run", "elect", NULL};
	bool locks = n >= 2 && is_among(before[0], of_holders);

	return strcmp(word, "--help") == 0 || (strcmp(word, "-h") == 0 && !locks);
}

/* Take the options of all commands out of words[0..*n), up to a "--". 0, or -1 with a sentence
 * about one that is wrong. words[*n] is NULL, before and after. */
static int take_options(struct options *o, int *n, char **words, char *why, size_t why_bytes)
{
	int kept = 0, r = 0;

	for (int i = 0; i < *n; i++) {
		bool node = strcmp(words[i], "--node") == 0;
		bool timeout = strcmp(words[i], "--timeout") == 0;
		int login = strcmp(words[i], "--") == 0
				    ? 0
				    : login_option(*n, words, &i, why, why_bytes);

		if (login != 0) {
			r = login < 0 ? -1 : r;
		} else if (strcmp(words[i], "--") == 0) {
			while (i < *n)
				words[kept++] = words[i++];
		} else if (strcmp(words[i], "--json") == 0) {
			o->json = true;
		} else if (asks_for_help(words, kept, words[i])) {
			o->help = true;
		} else if (strcmp(words[i], "--version") == 0) {
			o->version = true;
		} else if ((node || timeout) && i + 1 == *n) {
			snprintf(why, why_bytes, "%s needs a value", words[i]);
			r = -1;
		} else if (node) {
			o->nodes = words[++i];
			o->nodes_said = true;
		} else if (timeout) {
			if (!duration_parse(words[++i], &o->timeout_ms) || o->timeout_ms == 0) {
				snprintf(why, why_bytes, "--timeout: '%s' is no time", words[i]);
				r = -1;
			}
		} else {
			words[kept++] = words[i];
		}
	}
	*n = kept;
	words[kept] = NULL;
	return r;
}

static int run_command(const struct options *o, const struct command *command, int n, char **words)
{
	static const struct {
		const char *name;
		int (*run)(const struct options *, int, char **);
	} programs[] = {{"run", run_program}, {"elect", elect_program},
		{"observe", observe_program}, {"list", list_program}, {"top", top_program},
		{"acl", acl_program}, {"password", password_program}, {"secret", secret_program}};
	static struct request request;
	char why[256];

	for (size_t i = 0; i < sizeof programs / sizeof *programs; i++) {
		if (strcmp(command->name, programs[i].name) == 0)
			return programs[i].run(o, n, words);
	}
	if (n > 0 && strcmp(command->name, "nodes") == 0 && strcmp(words[0], "set") == 0)
		return max_lease_meant(n - 1, words + 1) ? max_lease_run(o, n - 1, words + 1)
							 : change_run(o, n - 1, words + 1);
	if (n > 0 && strcmp(command->name, "nodes") == 0 && strcmp(words[0], "check") == 0)
		return nodes_check_program(o, n - 1, words + 1);
	if (request_build(&request, command, (size_t)n, words, why, sizeof why) < 0)
		return usage_error(why);
	return run(o, &request);
}

/* Scripts tell wrong usage of `run` from what the command under it answers. */
static int usage_status(int n, char **words)
{
	bool runs = n > 0 && (strcmp(words[0], "run") == 0 || strcmp(words[0], "elect") == 0);

	return runs ? (int)STATUS_RUN_USAGE : (int)STATUS_USAGE;
}

/* One that is closed would be the next file to be opened, and what we print go to a node. So it is
 * taken, in the direction that nobody uses, and closed again to what we run. */
static void take_standard_files(void)
{
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
		if (fcntl(fd, F_GETFD) < 0)
			(void)!open("/dev/null",
				(fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
	}
}

static int run_words(int n, char **words)
{
	const char *nodes = getenv("LOCKER_NODES");
	struct options o = {
		.nodes = nodes && *nodes ? nodes : DEFAULT_NODES, .timeout_ms = DEFAULT_TIMEOUT_MS};
	char why[256];

	if (take_options(&o, &n, words, why, sizeof why) < 0) {
		(void)usage_error(why);
		return usage_status(n, words);
	}
	if (o.version) {
		puts("locker " LOCKER_VERSION);
		return STATUS_DONE;
	}
	if (n > 0 && strcmp(words[0], "help") == 0)
		return print_help(n > 1 ? words[1] : NULL);
	if (o.help)
		return print_help(n > 0 ? words[0] : NULL);
	if (n == 0) {
		print_usage(stderr);
		return STATUS_USAGE;
	}
	const struct command *command = command_find(words[0]);
	if (!command) {
		snprintf(why, sizeof why, "no %s '%.64s'; see locker --help",
			strncmp(words[0], "--", 2) == 0 ? "option" : "command", words[0]);
		return usage_error(why);
	}
	if (login_settle(why, sizeof why) < 0) {
		(void)usage_error(why);
		return usage_status(n, words);
	}
	return run_command(&o, command, n - 1, words + 1);
}

int main(int argc, char **argv)
{
	take_standard_files();
	char **words = argc > 0 ? calloc(2 * (size_t)argc, sizeof *words) : NULL;
	if (!words)
		return usage_error(argc > 0 ? "out of memory" : "no arguments at all");
	int status = run_words(split_options(words, argc - 1, argv + 1), words);
	free(words);
	if (fflush(stdout) != 0 || ferror(stdout)) {
		perror("locker: writing");
		return STATUS_UNSURE;
	}
	return status;
}
