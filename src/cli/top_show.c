#include "top_show.h"

#include <inttypes.h>
#include <string.h>

#include "base/rank.h"
#include "output.h"
#include "table.h"

#define RED   "\033[31m"
#define PLAIN "\033[0m"

enum {
	KEYS_SHOWN = 10,
	KEYS_SHOWN_LEAST = 3,
	AMOUNT_SHOWN_LEAST = 50, /* thousandths: less is shown as none */
	OWN_COMMANDS = 3,        /* that a node gets from us between two looks: watch.c */
};

/* What is known of one node: what it tells itself, what others tell of it. */
struct row {
	uint8_t id;
	const char *role, *state;
	const struct watch *watch; /* NULL: its address was not given */
	const struct told *told;   /* NULL: it does not answer */
};

struct rates {
	double commands, granted, refused, cpu; /* -1: not known */
};

struct hottest {
	unsigned n;
	struct ranked v[KEYS_SHOWN]; /* thousandths, and a struct hot_key with one of the shares */
};

/* ---- putting together ---- */

/* Of the nodes that answer, the one with the latest configuration; or NULL. */
static const struct told *best_informed(const struct watched *all)
{
	const struct told *best = NULL;

	for (unsigned i = 0; i < all->n; i++) {
		const struct told *t = &all->v[i].told;

		if (watch_answers(&all->v[i]) && (!best || t->view.epoch > best->view.epoch))
			best = t;
	}
	return best;
}

bool top_anybody(const struct watched *all)
{
	return best_informed(all) != NULL;
}

/* Two addresses may lead to one node: the first that answers counts. */
static const struct watch *watch_of(const struct watched *all, uint8_t id)
{
	const struct watch *found = NULL;

	for (unsigned i = 0; i < all->n; i++) {
		const struct watch *w = &all->v[i];

		if (w->told.id == id && (!found || (!watch_answers(found) && watch_answers(w))))
			found = w;
	}
	return found;
}

static struct row row_of(const struct watched *all, uint8_t id, const struct node_view *seen)
{
	const struct watch *w = watch_of(all, id);
	struct row r = {.id = id, .watch = w, .role = "-", .state = "down"};

	if (w && watch_answers(w)) {
		r.told = &w->told;
		r.role = w->told.role;
		r.state = w->told.state;
	} else if (seen) {
		r.role = seen->role;
		/* Others have links to it, and it does not answer here. */
		r.state = w && strcmp(seen->state, "down") != 0 ? "silent" : seen->state;
	} else if (w) {
		r.role = w->told.role;
	}
	return r;
}

/* The nodes that the best informed one knows, then those that it does not. */
static unsigned list_rows(const struct watched *all, struct row ret[NODE_ID_MAX])
{
	const struct told *best = best_informed(all);
	bool listed[NODE_ID_MAX + 1] = {false};
	unsigned n = 0;

	for (unsigned i = 0; best && i < best->view.n_nodes; i++) {
		const struct node_view *seen = &best->view.nodes[i];

		if (!listed[seen->id])
			ret[n++] = row_of(all, seen->id, seen);
		listed[seen->id] = true;
	}
	for (unsigned i = 0; i < all->n; i++) {
		uint8_t id = all->v[i].told.id;

		if (id != 0 && !listed[id])
			ret[n++] = row_of(all, id, NULL);
		listed[id] = true;
	}
	return n;
}

static double rate(int64_t now, int64_t before, double seconds)
{
	return before < 0 || now < before ? -1 : (double)(now - before) / seconds;
}

static struct rates rates_of(const struct told *t)
{
	struct rates r = {-1, -1, -1, -1};

	if (!t || t->before.at_ns == 0 || t->now.at_ns <= t->before.at_ns)
		return r;
	double seconds = (double)(t->now.at_ns - t->before.at_ns) / 1e9;
	r.commands = rate(t->now.commands - OWN_COMMANDS, t->before.commands, seconds);
	r.granted = rate(t->now.granted, t->before.granted, seconds);
	r.refused = rate(t->now.refused, t->before.refused, seconds);
	r.cpu = rate(t->now.cpu_ms, t->before.cpu_ms, seconds);
	r.cpu = r.cpu < 0 ? -1 : r.cpu / 10;
	return r;
}

static const struct hot_list *list_of(const struct watch *w, bool lines)
{
	return lines ? &w->told.lines : &w->told.keys;
}

/* What all nodes together have to do for the key that @k names. */
static double amount_of(const struct watched *all, const struct hot_key *k, bool lines)
{
	double sum = 0;

	for (unsigned i = 0; i < all->n; i++) {
		const struct hot_list *l = list_of(&all->v[i], lines);

		if (watch_of(all, all->v[i].told.id) != &all->v[i] || !watch_answers(&all->v[i]))
			continue;
		for (unsigned j = 0; j < l->n; j++) {
			if (bytes_eq(bytes_of(l->v[j].key, l->v[j].key_bytes),
				    bytes_of(k->key, k->key_bytes)))
				sum += l->v[j].amount;
		}
	}
	return sum;
}

static bool is_there(const struct hottest *h, const struct hot_key *k)
{
	for (unsigned i = 0; i < h->n; i++) {
		const struct hot_key *other = h->v[i].what;

		if (bytes_eq(
			    bytes_of(other->key, other->key_bytes), bytes_of(k->key, k->key_bytes)))
			return true;
	}
	return false;
}

static void find_hottest(const struct watched *all, bool lines, unsigned max, struct hottest *ret)
{
	ret->n = 0;
	for (unsigned i = 0; i < all->n; i++) {
		const struct hot_list *l = list_of(&all->v[i], lines);

		for (unsigned j = 0; watch_answers(&all->v[i]) && j < l->n; j++) {
			uint64_t amount = (uint64_t)(amount_of(all, &l->v[j], lines) * 1000);

			if (amount >= AMOUNT_SHOWN_LEAST && !is_there(ret, &l->v[j]))
				ret->n = rank_put(ret->v, ret->n, max, amount, &l->v[j]);
		}
	}
}

/* ---- for people ---- */

static void cell_rate(struct table *t, double v, const char *unit)
{
	if (v < 0)
		table_cell(t, "-");
	else
		table_cell(t, v > 0 && v < 9.95 ? "%.1f%s" : "%.0f%s", v, unit);
}

static void cell_gauge(struct table *t, int64_t v)
{
	if (v < 0)
		table_cell(t, "-");
	else
		table_cell(t, "%" PRId64, v);
}

static bool print_nodes(FILE *f, const struct row *rows, unsigned n, unsigned room)
{
	/* A narrow terminal leaves out what comes last. */
	static const struct column columns[] = {{"id", true}, {"address", false}, {"role", false},
		{"state", false}, {"ops/s", true}, {"cpu", true}, {"grants/s", true},
		{"refused/s", true}, {"leases", true}, {"waiters", true}, {"clients", true}};
	struct table t;

	table_open(&t, columns, sizeof columns / sizeof *columns);
	t.room = (int)room;
	for (unsigned i = 0; i < n; i++) {
		const struct told *told = rows[i].told;
		struct rates r = rates_of(told);

		table_cell(&t, "%u", rows[i].id);
		table_cell(&t, "%s", rows[i].watch ? rows[i].watch->address : "-");
		table_cell(&t, "%s", rows[i].role);
		table_cell(&t, "%s", rows[i].state);
		cell_rate(&t, r.commands, "");
		cell_rate(&t, r.cpu, "%");
		cell_rate(&t, r.granted, "");
		cell_rate(&t, r.refused, "");
		cell_gauge(&t, told ? told->leases : -1);
		cell_gauge(&t, told ? told->waiters : -1);
		cell_gauge(&t, told ? told->clients : -1);
	}
	bool is_shown = table_show(&t, f);
	table_close(&t);
	return is_shown;
}

static unsigned print_silent(FILE *f, const struct watched *all)
{
	unsigned n = 0;

	for (unsigned i = 0; i < all->n; i++) {
		if (watch_answers(&all->v[i]))
			continue;
		fprintf(f, "%s: ", all->v[i].address);
		plain_string(f, bytes_str(all->v[i].why));
		fputc('\n', f);
		n++;
	}
	return n;
}

/* Strangers can reach a node, or it has other users than the one before it. */
static unsigned print_warnings(FILE *f, const struct row *rows, unsigned n, bool red)
{
	const struct told *first = NULL;
	unsigned lines = 0;

	for (unsigned i = 0; i < n; i++) {
		const struct told *t = rows[i].told;

		if (!t)
			continue;
		first = first ? first : t;
		bool open = *t->open && strcmp(t->open, "none") != 0;
		bool differs = strcmp(t->digest, first->digest) != 0;
		if (!open && !differs)
			continue;
		fprintf(f, "%snode %u:", red ? RED : "", t->id);
		if (open)
			fprintf(f, " strangers can reach it (%s)", t->open);
		if (differs)
			fprintf(f, "%s other users than node %u", open ? ";" : "", first->id);
		fprintf(f, "%s\n", red ? PLAIN : "");
		lines++;
	}
	return lines;
}

/* Names each node whose secrets differ from those of the first node that tells of any. */
static unsigned print_other_secrets(FILE *f, const struct row *rows, unsigned n, bool red)
{
	const struct told *first = NULL;
	unsigned lines = 0;

	for (unsigned i = 0; i < n; i++) {
		const struct told *t = rows[i].told;

		if (!t || !*t->secret_ids)
			continue;
		first = first ? first : t;
		if (strcmp(t->secret_ids, first->secret_ids) == 0)
			continue;
		fprintf(f, "%snode %u: other secrets than node %u%s\n", red ? RED : "", t->id,
			first->id, red ? PLAIN : "");
		lines++;
	}
	return lines;
}

/* Names the peers whose messages reach @t too late. Returns the number of lines. */
static unsigned print_late(FILE *f, const struct told *t, bool red)
{
	bool any = false;

	for (unsigned i = 0; t && i < t->view.n_nodes; i++) {
		if (!t->view.nodes[i].late)
			continue;
		if (!any)
			fprintf(f, "%snode %u: links too slow or silent, from", red ? RED : "",
				t->id);
		fprintf(f, " %u", t->view.nodes[i].id);
		any = true;
	}
	if (any)
		fprintf(f, "%s\n", red ? PLAIN : "");
	return any;
}

/* A change of the members that runs, or that a node has accepted and nobody has finished. Only the
 * node that runs a change tells of its steps. Returns the number of lines. */
static unsigned print_change(FILE *f, const struct row *rows, unsigned n, bool red)
{
	const struct told *accepted = NULL;

	for (unsigned i = 0; i < n; i++) {
		const struct told *t = rows[i].told;

		if (t && t->view.steps > 0) {
			fprintf(f, "node %u: change, step %" PRId64 " of %" PRId64 ", %s\n", t->id,
				t->view.step, t->view.steps, t->view.text);
			return 1;
		}
		if (t && *t->view.begun && !accepted)
			accepted = t;
	}
	if (accepted)
		fprintf(f, "%snode %u: a change to %s is begun and not decided%s\n", red ? RED : "",
			accepted->id, accepted->view.begun, red ? PLAIN : "");
	return accepted != NULL;
}

static bool print_hottest(FILE *f, const struct watched *all, bool lines, unsigned max)
{
	static const struct column of_keys[] = {{"ops/s", true}, {"hot keys", false}};
	static const struct column of_lines[] = {{"waiters", true}, {"longest lines", false}};
	struct hottest h;
	struct table t;

	find_hottest(all, lines, max, &h);
	table_open(&t, lines ? of_lines : of_keys, 2);
	for (unsigned i = 0; t.cells && i < h.n; i++) {
		const struct hot_key *k = h.v[i].what;

		if (lines)
			cell_gauge(&t, (int64_t)(h.v[i].amount / 1000));
		else
			cell_rate(&t, (double)h.v[i].amount / 1000, "");
		plain_string(t.cells, bytes_of(k->key, k->key_bytes));
		table_cell(&t, "%s", "");
	}
	fputc('\n', f);
	bool is_shown = table_show(&t, f);
	table_close(&t);
	return is_shown;
}

bool top_text(FILE *f, const struct watched *all, unsigned rows, unsigned room)
{
	static struct row nodes[NODE_ID_MAX];
	const struct told *best = best_informed(all);
	unsigned n = list_rows(all, nodes), max = KEYS_SHOWN;

	print_time(f);
	if (best)
		fprintf(f, "  cluster %s, epoch %" PRId64 ", quorum %" PRId64 " of %u master%s",
			best->cluster, best->view.epoch, best->view.quorum, best->view.n_masters,
			best->view.n_masters == 1 ? "" : "s");
	fputs(best ? "\n\n" : "  no node answers\n\n", f);
	if (n > 0 && !print_nodes(f, nodes, n, room))
		return false;
	/* Two heads, and a blank before each. */
	unsigned used = 2 + 1 + n + print_silent(f, all) + 4;
	used += print_warnings(f, nodes, n, rows > 0);
	used += print_other_secrets(f, nodes, n, rows > 0);
	used += print_change(f, nodes, n, rows > 0);
	for (unsigned i = 0; i < n; i++)
		used += print_late(f, nodes[i].told, rows > 0);
	if (rows > 0 && used + 2 * KEYS_SHOWN > rows)
		max = rows > used ? (rows - used) / 2 : 0;
	max = max < KEYS_SHOWN_LEAST ? KEYS_SHOWN_LEAST : max;
	return !best || (print_hottest(f, all, false, max) && print_hottest(f, all, true, max));
}

/* ---- for machines ---- */

static void json_rate(FILE *f, const char *name, double v)
{
	fprintf(f, ",\"%s\":", name);
	if (v < 0)
		fputs("null", f);
	else
		fprintf(f, "%.3f", v);
}

static void json_gauge(FILE *f, const char *name, int64_t v)
{
	fprintf(f, ",\"%s\":", name);
	if (v < 0)
		fputs("null", f);
	else
		fprintf(f, "%" PRId64, v);
}

static void json_node(FILE *f, const struct row *row)
{
	const struct told *t = row->told;
	struct rates r = rates_of(t);

	fprintf(f, "{\"id\":%u,\"address\":", row->id);
	if (row->watch)
		json_string(f, bytes_str(row->watch->address));
	else
		fputs("null", f);
	fputs(",\"role\":", f);
	json_string(f, bytes_str(row->role));
	fputs(",\"state\":", f);
	json_string(f, bytes_str(row->state));
	fputs(",\"open\":", f);
	json_string(f, bytes_str(t ? t->open : ""));
	fputs(",\"acl-digest\":", f);
	json_string(f, bytes_str(t ? t->digest : ""));
	fputs(",\"secret-ids\":", f);
	json_string(f, bytes_str(t ? t->secret_ids : ""));
	fputs(",\"begun\":", f);
	json_string(f, bytes_str(t ? t->view.begun : ""));
	json_rate(f, "ops-per-second", r.commands);
	json_rate(f, "grants-per-second", r.granted);
	json_rate(f, "refusals-per-second", r.refused);
	json_gauge(f, "leases", t ? t->leases : -1);
	json_gauge(f, "promises", t ? t->promises : -1);
	json_gauge(f, "waiters", t ? t->waiters : -1);
	json_gauge(f, "clients", t ? t->clients : -1);
	json_rate(f, "cpu-percent", r.cpu);
	fputc('}', f);
}

static void json_hottest(FILE *f, const struct watched *all, bool lines)
{
	struct hottest h;

	find_hottest(all, lines, KEYS_SHOWN, &h);
	for (unsigned i = 0; i < h.n; i++) {
		const struct hot_key *k = h.v[i].what;

		fputs(i ? ",{\"key\":" : "{\"key\":", f);
		json_string(f, bytes_of(k->key, k->key_bytes));
		if (lines)
			json_gauge(f, "waiters", (int64_t)(h.v[i].amount / 1000));
		else
			json_rate(f, "ops-per-second", (double)h.v[i].amount / 1000);
		fputc('}', f);
	}
}

void top_json(FILE *f, const struct watched *all)
{
	static struct row nodes[NODE_ID_MAX];
	unsigned n = list_rows(all, nodes);
	bool more = false;

	fprintf(f, "{\"outcome\":\"%s\",\"reply\":{\"time\":\"",
		top_anybody(all) ? "ok" : "unreachable");
	print_time(f);
	fputs("\",\"nodes\":[", f);
	for (unsigned i = 0; i < n; i++) {
		fputs(i ? "," : "", f);
		json_node(f, &nodes[i]);
	}
	fputs("],\"keys\":[", f);
	json_hottest(f, all, false);
	fputs("],\"lines\":[", f);
	json_hottest(f, all, true);
	fputs("],\"silent\":[", f);
	for (unsigned i = 0; i < all->n; i++) {
		if (watch_answers(&all->v[i]))
			continue;
		fputs(more ? ",{\"address\":" : "{\"address\":", f);
		json_string(f, bytes_str(all->v[i].address));
		fputs(",\"error\":", f);
		json_string(f, bytes_str(all->v[i].why));
		fputc('}', f);
		more = true;
	}
	fputs("]}}\n", f);
}
