#include "nodes.h"

#include <inttypes.h>
#include <string.h>

#include "fields.h"
#include "output.h"
#include "table.h"

static uint8_t ids(const struct resp_value *map, const char *name, uint8_t *ret, uint8_t max)
{
	const struct resp_value *v = resp_map_get(map, name);
	uint8_t n = 0;

	if (!v || v->type != RESP_ARRAY)
		return 0;
	for (const struct resp_value *id = v + 1; id < v + v->size && n < max; id += id->size) {
		if (id->type == RESP_INT && id->num >= 1 && id->num <= NODE_ID_MAX)
			ret[n++] = (uint8_t)id->num;
	}
	return n;
}

static void take_node(struct cluster_view *c, const struct resp_value *v)
{
	int64_t id = field_int(v, "id", 0);

	if (id < 1 || id > NODE_ID_MAX || c->n_nodes == NODE_ID_MAX)
		return;
	struct node_view *n = &c->nodes[c->n_nodes++];
	n->id = (uint8_t)id;
	field_text(v, "role", n->role, sizeof n->role);
	field_text(v, "state", n->state, sizeof n->state);
	field_text(v, "address", n->address, sizeof n->address);
	field_text(v, "version", n->version, sizeof n->version);
	n->links = field_int(v, "links", 0);
	n->tls = field_int(v, "tls", 0);
	n->missed = field_int(v, "missed", 0) != 0;
	n->late = field_int(v, "late", 0) != 0;
	n->epoch = field_int(v, "epoch", 0);
	n->slots_in_sync = field_int(v, "slots-in-sync", -1);
	n->lag_ms = field_int(v, "lag-ms", -1);
	n->since_ms = field_int(v, "since-ms", -1);
	n->remaining_ms = field_int(v, "remaining-ms", 0);
}

bool cluster_view_take(struct cluster_view *ret, const struct resp_value *reply)
{
	const struct resp_value *nodes = resp_map_get(reply, "nodes");
	const struct resp_value *change = resp_map_get(reply, "change");

	*ret = (struct cluster_view){.epoch = field_int(reply, "epoch", -1)};
	if (ret->epoch < 0 || !nodes || nodes->type != RESP_ARRAY)
		return false;
	ret->slots = field_int(reply, "slots", 0);
	ret->quorum = field_int(reply, "quorum", 0);
	ret->n_masters = ids(reply, "masters", ret->masters, MASTERS_MAX);
	ret->n_replicas = ids(reply, "replicas", ret->replicas, REPLICAS_MAX);
	ret->max_lease_ms = field_int(reply, "max-lease-ms", 0);
	field_text(reply, "begun", ret->begun, sizeof ret->begun);
	if (change) {
		ret->step = field_int(change, "step", 0);
		ret->steps = field_int(change, "steps", 0);
		field_text(change, "text", ret->text, sizeof ret->text);
	}
	for (const struct resp_value *v = nodes + 1; v < nodes + nodes->size; v += v->size)
		take_node(ret, v);
	return true;
}

bool cluster_view_same_members(const struct cluster_view *a, const struct cluster_view *b)
{
	return a->n_masters == b->n_masters && a->n_replicas == b->n_replicas &&
	       memcmp(a->masters, b->masters, a->n_masters) == 0 &&
	       memcmp(a->replicas, b->replicas, a->n_replicas) == 0;
}

const struct node_view *cluster_view_find(const struct cluster_view *c, uint8_t id)
{
	for (uint8_t i = 0; i < c->n_nodes; i++) {
		if (c->nodes[i].id == id)
			return &c->nodes[i];
	}
	return NULL;
}

/* Servers of older versions do not tell theirs. */
static bool knows_versions(const struct cluster_view *c)
{
	for (uint8_t i = 0; i < c->n_nodes; i++) {
		if (*c->nodes[i].version)
			return true;
	}
	return false;
}

/* Where no node speaks TLS with the one asked, there is nothing to compare. */
static bool shows_tls(const struct cluster_view *c)
{
	for (uint8_t i = 0; i < c->n_nodes; i++) {
		if (c->nodes[i].tls > 0)
			return true;
	}
	return false;
}

static void add_row(struct table *t, const struct cluster_view *c, const struct node_view *n)
{
	char lag[DURATION_TEXT_BYTES], since[DURATION_TEXT_BYTES];

	duration_text(lag, n->lag_ms);
	duration_text(since, n->since_ms);
	table_cell(t, "%u", n->id);
	table_cell(t, "%s", *n->address ? n->address : "-");
	table_cell(t, "%s", *n->role ? n->role : "-");
	table_cell(t, "%s", *n->state ? n->state : "-");
	if (n->epoch > 0)
		table_cell(t, "%" PRId64, n->epoch);
	else
		table_cell(t, "-");
	if (n->slots_in_sync >= 0 && strcmp(n->role, "nonmember") != 0)
		table_cell(t, "%" PRId64 "/%" PRId64, n->slots_in_sync, c->slots);
	else
		table_cell(t, "-");
	table_cell(t, "%s", lag);
	table_cell(t, "%s", since);
	if (knows_versions(c))
		table_cell(t, "%s", *n->version ? n->version : "-");
	if (shows_tls(c))
		table_cell(t, "%s", n->links == 0 ? "-" : n->tls == n->links ? "yes" : "no");
}

static bool print_table(FILE *f, const struct cluster_view *c)
{
	static const struct column columns[] = {{"id", true}, {"address", false}, {"role", false},
		{"state", false}, {"epoch", true}, {"in sync", true}, {"lag", true},
		{"since", false}, {"version", false}, {"tls", false}};
	struct table t;

	/* Whoever tells of TLS tells its version. */
	table_open(
		&t, columns, sizeof columns / sizeof *columns - !knows_versions(c) - !shows_tls(c));
	for (int i = 0; i < c->n_nodes; i++)
		add_row(&t, c, &c->nodes[i]);
	bool is_shown = table_show(&t, f);
	table_close(&t);
	return is_shown;
}

bool cluster_view_warn_begun(FILE *f, const struct cluster_view *c)
{
	if (*c->begun == '\0' || c->steps > 0)
		return false;
	fprintf(f,
		"warning: a change to %s is begun and not decided. If its command has failed, it "
		"may still take effect, also when a node comes back: finish it by "
		"repeating that command\n",
		c->begun);
	return true;
}

bool cluster_view_print(FILE *f, const struct cluster_view *c)
{
	fprintf(f, "epoch %" PRId64 ", quorum %" PRId64 " of %u master%s, %" PRId64 " slots\n\n",
		c->epoch, c->quorum, c->n_masters, c->n_masters == 1 ? "" : "s", c->slots);
	bool is_whole = print_table(f, c);
	for (int i = 0; i < c->n_nodes; i++) {
		char left[DURATION_TEXT_BYTES];

		duration_text(left, c->nodes[i].remaining_ms);
		if (c->nodes[i].remaining_ms > 0)
			fprintf(f, "\nnode %u: %s for %s more at most\n", c->nodes[i].id,
				c->nodes[i].state, left);
		if (c->nodes[i].late)
			fprintf(f,
				"\nnode %u: its link is too slow or silent; late messages do not "
				"count\n",
				c->nodes[i].id);
	}
	if (c->steps > 0)
		fprintf(f, "\nchange: step %" PRId64 " of %" PRId64 ", %s\n", c->step, c->steps,
			c->text);
	else if (*c->begun)
		fputc('\n', f);
	(void)cluster_view_warn_begun(f, c);
	return is_whole;
}
