#include "change.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "ask.h"
#include "elapsed.h"
#include "fields.h"
#include "login.h"
#include "nodes.h"
#include "output.h"

enum {
	POLL_MS = 200,
	LINE_MS = 1000,      /* between two lines about one step, where there is no bar */
	PATIENCE_MS = 10000, /* with replicas that get no further */
	BAR_CELLS = 20,
	LINE_MAX_BYTES = 240,
	REPLY_MAX_BYTES = 1024,
};

#define CHANGE_MAX_MS INT64_C(30000000000) /* nearly a year: it takes as long as it takes */

static const char resume_hint[] = "the same command again goes on where this one ended";

struct wish {
	uint8_t n_masters, n_replicas;
	bool has_replicas; /* else they stay, less those that become masters */
	bool yes;
	uint8_t masters[MASTERS_MAX], replicas[REPLICAS_MAX];
};

enum part { PART_NONE, PART_MASTER, PART_REPLICA };

/* Who is what, before and after. */
struct plan {
	enum part now[NODE_ID_MAX + 1], then[NODE_ID_MAX + 1];
	unsigned masters_now, masters_then;
};

struct progress {
	FILE *f;
	bool bar; /* one line on a terminal, written again and again; else a line for each news */
	bool drawn;
	int64_t step;
	int64_t quiet_ms; /* since the last line, in polls */
	char text[NODES_TEXT_MAX_BYTES + 1];
};

/* ---- words ---- */

/* "1,2,3"; "" and "none" are nobody. 0, or -1 with a sentence. */
static int take_ids(const char *word, const char *flag, uint8_t *ret, uint8_t max, uint8_t *ret_n,
	char *why, size_t why_bytes)
{
	const char *p = strcmp(word, "none") == 0 ? "" : word;

	*ret_n = 0;
	while (*p) {
		char *end;
		unsigned long id = *p >= '0' && *p <= '9' ? strtoul(p, &end, 10) : 0;

		if (id < 1 || id > NODE_ID_MAX || (*end != '\0' && *end != ',') ||
			(*end == ',' && end[1] == '\0')) {
			snprintf(why, why_bytes, "%s: '%.64s' is no list of ids of 1 to %d: 1,2,3",
				flag, word, NODE_ID_MAX);
			return -1;
		}
		if (*ret_n == max) {
			snprintf(why, why_bytes, "%s: at most %u", flag, max);
			return -1;
		}
		ret[(*ret_n)++] = (uint8_t)id;
		p = *end == ',' ? end + 1 : end;
	}
	return 0;
}

static int take_wish(struct wish *ret, int n, char **words, char *why, size_t why_bytes)
{
	bool has_masters = false;
	bool seen[NODE_ID_MAX + 1] = {false};
	int r = 0;

	*ret = (struct wish){};
	for (int i = 0; i < n && r == 0; i++) {
		bool masters = strcmp(words[i], "--masters") == 0;
		bool replicas = strcmp(words[i], "--replicas") == 0;

		if (strcmp(words[i], "--yes") == 0) {
			ret->yes = true;
		} else if (!masters && !replicas) {
			snprintf(why, why_bytes, "nodes set knows no '%.64s'", words[i]);
			r = -1;
		} else if (i + 1 == n) {
			snprintf(why, why_bytes, "%s needs a list of ids", words[i]);
			r = -1;
		} else if (masters ? has_masters : ret->has_replicas) {
			snprintf(why, why_bytes, "%s is there twice: give one list, like 1,2,3",
				words[i]);
			r = -1;
		} else if (masters) {
			has_masters = true;
			r = take_ids(words[++i], "--masters", ret->masters, MASTERS_MAX,
				&ret->n_masters, why, why_bytes);
		} else {
			ret->has_replicas = true;
			r = take_ids(words[++i], "--replicas", ret->replicas, REPLICAS_MAX,
				&ret->n_replicas, why, why_bytes);
		}
	}
	if (r == 0 && (!has_masters || ret->n_masters == 0)) {
		snprintf(why, why_bytes, "%s",
			has_masters ? "no master is named: a cluster needs at least one"
				    : "nodes set needs --masters ID,...");
		r = -1;
	}
	for (unsigned i = 0; r == 0 && i < ret->n_masters + (unsigned)ret->n_replicas; i++) {
		uint8_t id =
			i < ret->n_masters ? ret->masters[i] : ret->replicas[i - ret->n_masters];

		if (seen[id]) {
			snprintf(why, why_bytes, "node %u is named twice", id);
			r = -1;
		}
		seen[id] = true;
	}
	return r;
}

/* ---- what will change ---- */

static bool is_down(const struct cluster_view *c, unsigned id)
{
	const struct node_view *n = cluster_view_find(c, (uint8_t)id);

	return !n || strcmp(n->state, "down") == 0;
}

static void make_plan(struct plan *p, const struct cluster_view *c, const struct wish *w)
{
	*p = (struct plan){.masters_now = c->n_masters, .masters_then = w->n_masters};
	for (unsigned i = 0; i < c->n_replicas; i++) {
		p->now[c->replicas[i]] = PART_REPLICA;
		p->then[c->replicas[i]] = w->has_replicas ? PART_NONE : PART_REPLICA;
	}
	for (unsigned i = 0; i < c->n_masters; i++)
		p->now[c->masters[i]] = PART_MASTER;
	for (unsigned i = 0; i < w->n_replicas; i++)
		p->then[w->replicas[i]] = PART_REPLICA;
	for (unsigned i = 0; i < w->n_masters; i++)
		p->then[w->masters[i]] = PART_MASTER;
}

static void print_parts(FILE *f, const char *name, const enum part *parts, unsigned masters)
{
	unsigned replicas = 0;

	fprintf(f, "%-7s quorum %u of %u; masters", name, masters / 2 + 1, masters);
	for (unsigned id = 1; id <= NODE_ID_MAX; id++) {
		if (parts[id] == PART_MASTER)
			fprintf(f, " %u", id);
		replicas += parts[id] == PART_REPLICA;
	}
	if (replicas > 0)
		fputs(replicas == 1 ? "; replica" : "; replicas", f);
	for (unsigned id = 1; id <= NODE_ID_MAX; id++) {
		if (parts[id] == PART_REPLICA)
			fprintf(f, " %u", id);
	}
	fputc('\n', f);
}

/* A step as the server plans it. */
static void print_step(FILE *f, unsigned number, const struct resp_value *step)
{
	struct bytes none = bytes_str("none"), master = bytes_str("master");
	struct bytes from = field_bytes(step, "from"), to = field_bytes(step, "to");
	int64_t id = field_int(step, "node", 0), masters = field_int(step, "masters", 0);
	bool was_master = bytes_eq(from, master), is_master = bytes_eq(to, master);
	char what[64];

	if (bytes_eq(from, none))
		snprintf(
			what, sizeof what, "add %s %" PRId64, is_master ? "master" : "replica", id);
	else if (bytes_eq(to, none))
		snprintf(what, sizeof what, "remove %s %" PRId64, was_master ? "master" : "replica",
			id);
	else if (is_master)
		snprintf(what, sizeof what, "promote replica %" PRId64 " to master", id);
	else
		snprintf(what, sizeof what, "demote master %" PRId64 " to replica", id);
	fprintf(f, "%4u  %-32s quorum %" PRId64 " of %" PRId64 "\n", number, what, masters / 2 + 1,
		masters);
}

/* A command waits only for the masters that it has added itself. */
static void warn_of_fewer_votes(FILE *f, const struct plan *p, const struct cluster_view *c)
{
	unsigned absent = 0, leaving = 0;

	for (unsigned id = 1; id <= NODE_ID_MAX; id++) {
		bool stays = p->then[id] == PART_MASTER;

		if (p->now[id] == PART_MASTER && stays && is_down(c, id))
			absent = id;
		if (p->now[id] == PART_MASTER && !stays && !is_down(c, id))
			leaving = id;
	}
	if (absent != 0 && leaving != 0)
		fprintf(f,
			"warning: master %u runs, and leaves without a wait for master %u. The "
			"next "
			"failure may then take the majority: start %u first\n",
			leaving, absent, absent);
}

static void print_warnings(FILE *f, const struct plan *p, const struct cluster_view *c)
{
	if (p->masters_then % 2 == 0)
		fprintf(f, "warning: %u masters tolerate no more failures than %u\n",
			p->masters_then, p->masters_then - 1);
	for (unsigned id = 1; id <= NODE_ID_MAX; id++) {
		if (p->then[id] == PART_NONE || !is_down(c, id))
			continue;
		if (p->now[id] == PART_NONE && !cluster_view_find(c, (uint8_t)id))
			fprintf(f,
				"warning: node %u is not known here: start it with --join first\n",
				id);
		else
			fprintf(f, "warning: node %u is down\n", id);
	}
	warn_of_fewer_votes(f, p, c);
	(void)cluster_view_warn_begun(f, c);
}

/* @reply: what the server says to SETNODES PLAN. */
static void print_plan(
	FILE *f, const struct plan *p, const struct cluster_view *c, const struct resp_value *reply)
{
	const struct resp_value *steps = resp_map_get(reply, "steps");
	unsigned n = 0;

	print_parts(f, "now", p->now, p->masters_now);
	print_parts(f, "target", p->then, p->masters_then);
	if (memcmp(p->now, p->then, sizeof p->now) == 0)
		fputs("nothing to change; waiting until all are in sync\n", f);
	else if (!steps)
		fputs("the nodes are changed one after another\n", f);
	for (const struct resp_value *v = steps ? steps + 1 : NULL; v && v < steps + steps->size;
		v += v->size)
		print_step(f, ++n, v);
	print_warnings(f, p, c);
}

/* ---- how far it is ---- */

static void clear_bar(struct progress *p)
{
	if (p->drawn)
		fputs("\r\033[K", p->f);
	p->drawn = false;
	(void)fflush(p->f);
}

/* A full bar where @steps is 0. */
static void draw_bar(struct progress *p, int64_t step, int64_t steps, const char *line)
{
	char cells[BAR_CELLS + 1];
	struct winsize size;
	int columns = 80;
	int64_t full = steps > 0 ? (step - 1) * BAR_CELLS / steps : BAR_CELLS;

	if (ioctl(fileno(p->f), TIOCGWINSZ, &size) == 0 && size.ws_col > BAR_CELLS + 4)
		columns = size.ws_col;
	for (int i = 0; i < BAR_CELLS; i++)
		cells[i] = i < full ? '#' : '-';
	cells[BAR_CELLS] = '\0';
	/* A line that wraps could not be written over. */
	fprintf(p->f, "\r[%s] %.*s\033[K", cells, columns - BAR_CELLS - 4, line);
	p->drawn = true;
	(void)fflush(p->f);
}

/* @steps 0: @text is about what follows them. */
static void show(struct progress *p, int64_t step, int64_t steps, const char *text)
{
	char line[LINE_MAX_BYTES];

	if (steps > 0)
		snprintf(line, sizeof line, "step %" PRId64 " of %" PRId64 ": %s", step, steps,
			text);
	else
		snprintf(line, sizeof line, "%s", text);
	p->quiet_ms += POLL_MS;
	if (p->bar) {
		draw_bar(p, step, steps, line);
		return;
	}
	bool news = strcmp(text, p->text) != 0 && p->quiet_ms >= LINE_MS;
	if (step == p->step && !news)
		return;
	fprintf(p->f, "%s\n", line);
	(void)fflush(p->f);
	p->step = step;
	p->quiet_ms = 0;
	snprintf(p->text, sizeof p->text, "%s", text);
}

/* ---- carrying it out ---- */

/* False: @r->answer says why, or what came is no map of nodes. */
static bool ask_nodes(struct locker_client *c, struct reply *r, struct cluster_view *ret)
{
	ask_word(c, "NODES", r);
	return r->value && cluster_view_take(ret, r->value);
}

/* SETNODES, or what it would do. */
struct order {
	struct locker_words words;
	struct locker_bytes argv[4 + MASTERS_MAX + REPLICAS_MAX];
	char numbers[MASTERS_MAX + REPLICAS_MAX][4];
};

static void add_ids(struct order *order, const uint8_t *ids, unsigned n, unsigned before)
{
	for (unsigned i = 0; i < n; i++) {
		char *number = order->numbers[before + i];

		snprintf(number, sizeof order->numbers[0], "%u", ids[i]);
		order->argv[order->words.n++] = locker_text(number);
	}
}

/* To the node that told of the others: the plan is made by whoever carries it out. */
static void make_order(struct order *order, const struct wish *w, bool plan)
{
	order->words = (struct locker_words){.at = order->argv,
		.repeat = plan ? LOCKER_REPEAT_READ : LOCKER_REPEAT_NEVER,
		.wait_ms = plan ? 0 : CHANGE_MAX_MS,
		.same_node = true};
	order->argv[order->words.n++] = locker_text("SETNODES");
	if (plan)
		order->argv[order->words.n++] = locker_text("PLAN");
	order->argv[order->words.n++] = locker_text("MASTERS");
	add_ids(order, w->masters, w->n_masters, 0);
	if (w->has_replicas)
		order->argv[order->words.n++] = locker_text("REPLICAS");
	add_ids(order, w->replicas, w->n_replicas, MASTERS_MAX);
}

/* What came of the change. */
struct outcome {
	bool done;
	size_t reply_bytes; /* 0: no reply */
	char reply[REPLY_MAX_BYTES];
	char why[256];
};

static void on_answer(void *context, const struct locker_answer *answer)
{
	struct outcome *o = context;

	o->done = true;
	if (answer->reply.bytes <= sizeof o->reply) {
		o->reply_bytes = answer->reply.bytes;
		memcpy(o->reply, answer->reply.data, o->reply_bytes);
	}
	snprintf(o->why, sizeof o->why, "%s", answer->message);
}

static void drive(struct locker_client *c, int at_most_ms)
{
	struct pollfd p = {.fd = locker_fd(c), .events = POLLIN};
	int ms = locker_next_timeout_ms(c);

	(void)poll(&p, 1, ms >= 0 && ms < at_most_ms ? ms : at_most_ms);
	(void)locker_process(c);
}

/* Wait for the answer as long as the node answers NODES on @watch. */
static void await_answer(struct locker_client *c, struct outcome *outcome,
	struct locker_client *watch, struct progress *p, int64_t timeout_ms)
{
	static struct cluster_view view;
	struct reply r = {};
	struct instant since;

	while (!outcome->done) {
		since = instant_now();
		while (!outcome->done && elapsed_ns(since) < POLL_MS * NS_PER_MS)
			drive(c, POLL_MS);
		if (outcome->done)
			break;
		if (ask_nodes(watch, &r, &view)) {
			if (view.steps > 0 && view.step > 0 && view.step <= view.steps)
				show(p, view.step, view.steps, view.text);
			continue;
		}
		since = instant_now();
		while (!outcome->done && elapsed_ns(since) < timeout_ms * NS_PER_MS)
			drive(c, POLL_MS);
		if (!outcome->done)
			snprintf(outcome->why, sizeof outcome->why, "it answers no more: %.200s",
				r.answer->message);
		break;
	}
	clear_bar(p);
	reply_free(&r);
}

/* Put the replicas that are there and have no copy of all yet into @ret. Returns their number. */
static unsigned find_copying(
	const struct cluster_view *c, const struct node_view *ret[REPLICAS_MAX])
{
	unsigned found = 0;

	for (uint8_t i = 0; i < c->n_replicas; i++) {
		const struct node_view *n = cluster_view_find(c, c->replicas[i]);

		if (n && !is_down(c, n->id) && n->slots_in_sync >= 0 && n->slots_in_sync < c->slots)
			ret[found++] = n;
	}
	return found;
}

/* OK speaks of the masters. Replicas may still copy, which is worth waiting for but no failure.
 * Only more slots than ever before count as progress: a busy slot may be copied again and again. */
static void await_replicas(struct locker_client *watch, struct reply *r, struct progress *p)
{
	static struct cluster_view c;
	const struct node_view *copying[REPLICAS_MAX];
	int64_t most_slots[NODE_ID_MAX + 1] = {};
	char text[NODES_TEXT_MAX_BYTES + 1];
	unsigned n = 0;

	for (int64_t left_ms = PATIENCE_MS; left_ms > 0; left_ms -= POLL_MS) {
		n = ask_nodes(watch, r, &c) ? find_copying(&c, copying) : 0;
		if (n == 0)
			break;
		for (unsigned i = 0; i < n; i++) {
			if (copying[i]->slots_in_sync > most_slots[copying[i]->id]) {
				most_slots[copying[i]->id] = copying[i]->slots_in_sync;
				left_ms = PATIENCE_MS + POLL_MS;
			}
		}
		snprintf(text, sizeof text,
			"replica %u has copied %" PRId64 " of %" PRId64 " slots", copying[0]->id,
			copying[0]->slots_in_sync, c.slots);
		show(p, 0, 0, text);
		(void)usleep(POLL_MS * 1000);
	}
	clear_bar(p);
	for (unsigned i = 0; i < n; i++)
		fprintf(stderr,
			"locker: warning: replica %u has copied %" PRId64 " of %" PRId64
			" slots, and has finished no further one in %d s. It goes on: see locker "
			"nodes\n",
			copying[i]->id, copying[i]->slots_in_sync, c.slots, PATIENCE_MS / 1000);
}

static enum status report_end(const struct options *o, struct locker_client *watch, struct reply *r)
{
	static struct cluster_view c;
	bool known = ask_nodes(watch, r, &c);

	if (o->json) {
		fputs("{\"outcome\":\"ok\",\"reply\":", stdout);
		if (known)
			json_value(stdout, r->value);
		else
			fputs("null", stdout);
		puts("}");
	} else if (known) {
		(void)cluster_view_print(stdout, &c);
	} else {
		puts("done");
	}
	return STATUS_DONE;
}

static enum status report_outcome(const struct options *o, const char *node,
	const struct outcome *outcome, struct locker_client *watch, struct progress *p)
{
	struct resp_value value;
	struct reply r = {};
	size_t n, used;
	char text[512];
	enum status status;

	if (outcome->reply_bytes == 0 ||
		resp_reply_parse((const uint8_t *)outcome->reply, outcome->reply_bytes, &value, 1,
			&n, &used) != RESP_OK) {
		bool is_named = strncmp(outcome->why, node, strlen(node)) == 0;
		snprintf(text, sizeof text, "%s%s%s; it is unknown how far it came",
			is_named ? "" : node, is_named ? "" : ": ", outcome->why);
		return report_failure(o, STATUS_UNSURE, "unknown", bytes_str(text));
	}
	if (value.type == RESP_ERR || value.type == RESP_BLOB_ERR)
		return report_error(o, value.str);
	await_replicas(watch, &r, p);
	status = report_end(o, watch, &r);
	reply_free(&r);
	return status;
}

static void on_interrupt(int number)
{
	static const char text[] = "\nlocker: the node goes on with the change: see locker nodes\n";

	(void)!write(STDERR_FILENO, text, sizeof text - 1);
	(void)signal(number, SIG_DFL);
	(void)raise(number);
}

static enum status carry_out(const struct options *o, const struct wish *w, struct locker_client *c,
	const char *node, int64_t max_lease_ms, FILE *talk)
{
	static struct cluster_view after;
	struct progress p = {.f = talk, .bar = isatty(fileno(talk)) == 1, .quiet_ms = LINE_MS};
	static struct outcome outcome;
	struct order order;
	enum status status;

	/* By number, so that it is the same node. */
	login_by_number(c);
	struct locker_client *watch = client_open(o, node, &status);
	if (!watch)
		return status;
	make_order(&order, w, false);
	outcome = (struct outcome){.why = "the connection was closed"};
	sighandler_t before = signal(SIGINT, SIG_IGN);
	if (before != SIG_IGN)
		(void)signal(SIGINT, on_interrupt);
	if (locker_ask_async(c, &order.words, on_answer, &outcome) == LOCKER_OK)
		await_answer(c, &outcome, watch, &p, o->timeout_ms);
	(void)signal(SIGINT, before);
	status = report_outcome(o, node, &outcome, watch, &p);
	if (outcome.reply_bytes > 0 && change_look(c, &after))
		change_warn_of_lease(&after, max_lease_ms);
	if (status == STATUS_UNSURE)
		fprintf(stderr, "locker: %s\n", resume_hint);
	(void)locker_client_free(watch);
	return status;
}

enum status change_confirm(const struct options *o, bool yes, FILE *talk)
{
	char answer[16] = "";

	if (yes)
		return STATUS_DONE;
	if (!isatty(STDIN_FILENO))
		return report_failure(o, STATUS_USAGE, "error",
			bytes_str("there is no terminal to ask on, and no --yes: nothing was "
				  "changed"));
	fputs("go on? [y/N] ", talk);
	(void)fflush(talk);
	if (fgets(answer, sizeof answer, stdin) && (answer[0] == 'y' || answer[0] == 'Y'))
		return STATUS_DONE;
	return report_failure(o, STATUS_REFUSED, "refused", bytes_str("nothing was changed"));
}

bool change_look(struct locker_client *c, struct cluster_view *ret)
{
	const struct locker_bytes word = locker_text("NODES");
	const struct locker_words words = {
		.at = &word, .n = 1, .repeat = LOCKER_REPEAT_NEVER, .same_node = true};
	struct reply r = {};

	ask(c, &words, &r);
	bool has_told = r.value && cluster_view_take(ret, r.value);
	reply_free(&r);
	return has_told;
}

void change_warn_of_lease(const struct cluster_view *now, int64_t expected_ms)
{
	if (now->max_lease_ms <= expected_ms)
		return;
	fprintf(stderr,
		"locker: warning: max-lease is %" PRId64 "ms now, not %" PRId64
		"ms: any change may finish a step that had failed halfway. Write the greater value "
		"into the options of all nodes\n",
		now->max_lease_ms, expected_ms);
}

/* SETNODES names the goal, not the steps. From other members it would take other steps. */
static enum status confirm_plan(const struct options *o, struct locker_client *c,
	const struct cluster_view *shown, FILE *talk)
{
	static struct cluster_view now;
	enum status status = change_confirm(o, false, talk);

	if (status != STATUS_DONE)
		return status;
	if (!change_look(c, &now))
		return report_failure(o, STATUS_UNSURE, "unknown",
			bytes_str("the node answers no more, and nothing was changed: run the "
				  "command again"));
	if (!cluster_view_same_members(shown, &now))
		return report_failure(o, STATUS_REFUSED, "refused",
			bytes_str("the members have changed since the plan was shown: run the "
				  "command again for a new plan"));
	return STATUS_DONE;
}

/* Show what would be done. DONE: the node agrees. */
static enum status preview(const struct options *o, const struct wish *w, struct locker_client *c,
	const struct cluster_view *view, FILE *talk)
{
	static struct plan plan;
	struct order order;
	struct reply r = {};
	enum status status = STATUS_DONE;

	make_plan(&plan, view, w);
	make_order(&order, w, true);
	ask(c, &order.words, &r);
	/* Nodes of older versions make a plan, and do not show it. */
	bool is_old = r.value && r.value->type == RESP_ERR &&
		      strncmp((const char *)r.value->str.p, "ERR syntax error", 16) == 0;
	print_plan(talk, &plan, view, r.value ? r.value : &(struct resp_value){.type = RESP_NULL});
	(void)fflush(talk);
	if (reply_failed(&r) && !is_old)
		status = reply_report(o, &r);
	else if (!w->yes && memcmp(plan.now, plan.then, sizeof plan.now) != 0)
		status = confirm_plan(o, c, view, talk);
	reply_free(&r);
	return status;
}

enum status change_run(const struct options *o, int n, char **words)
{
	static struct cluster_view view;
	FILE *talk = o->json ? stderr : stdout; /* stdout is for the one line */
	struct reply r = {};
	struct wish w;
	char why[256], text[512];
	enum status status;

	if (take_wish(&w, n, words, why, sizeof why) < 0)
		return usage_error(why);
	struct locker_client *c = client_open(o, o->nodes, &status);
	if (!c)
		return status;
	if (ask_nodes(c, &r, &view)) {
		status = preview(o, &w, c, &view, talk);
		if (status == STATUS_DONE)
			status = carry_out(o, &w, c, r.answer->node, view.max_lease_ms, talk);
	} else if (r.answer->outcome == LOCKER_CONNECT || r.answer->outcome == LOCKER_PROTOCOL ||
		   r.answer->outcome == LOCKER_MEMORY) {
		status = reply_report(o, &r);
	} else {
		snprintf(text, sizeof text, "no answer to NODES: %s; nothing was changed",
			r.answer->message);
		status = report_failure(o, STATUS_UNSURE, "unknown", bytes_str(text));
	}
	reply_free(&r);
	(void)locker_client_free(c);
	return status;
}
