#include "programs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ask.h"
#include "base/limits.h"
#include "fields.h"
#include "memory_text.h"
#include "output.h"
#include "table.h"

enum {
	PAGE_LOCKS = 100,    /* asked for at a time */
	SORTED_LOCKS = 1000, /* printed at a time */
	VALUE_SHOWN_BYTES = 40,
};

static const struct column columns[] = {{"key", false}, {"value", false}, {"token", true},
	{"age", true}, {"remaining", true}, {"node", true}, {"client", false}, {"waiters", true}};

struct entry {
	uint8_t *key;
	size_t key_bytes;
	struct buf text; /* its JSON, or its cells, each with a NUL */
};

struct listing {
	struct options options;
	struct table table;
	struct entry *entries; /* that have come and are not printed yet */
	size_t n, room;
};

/* ---- what came ---- */

static void put_value(FILE *f, struct bytes value)
{
	struct bytes shown = value;

	if (value.len > VALUE_SHOWN_BYTES) {
		shown.len = VALUE_SHOWN_BYTES;
		while (shown.len > 0 && (value.p[shown.len] & 0xC0) == 0x80)
			shown.len--;
	}
	plain_string(f, shown);
	if (shown.len < value.len)
		fputs("...", f);
}

static void put_time(FILE *f, int64_t ms)
{
	char text[DURATION_TEXT_BYTES];

	duration_text(text, ms);
	fputs(text, f);
}

static void put_cells(FILE *f, const struct resp_value *lock)
{
	plain_string(f, field_bytes(lock, "key"));
	fputc('\0', f);
	put_value(f, field_bytes(lock, "value"));
	fprintf(f, "%c%" PRId64 "%c", '\0', field_int(lock, "token", -1), '\0');
	put_time(f, field_int(lock, "held-ms", -1));
	fputc('\0', f);
	put_time(f, field_int(lock, "remaining-ms", -1));
	fprintf(f, "%c%" PRId64 "%c", '\0', field_int(lock, "node", -1), '\0');
	plain_string(f, field_bytes(lock, "client"));
	fprintf(f, "%c%" PRId64 "%c", '\0', field_int(lock, "waiters", -1), '\0');
}

/* 0 or -ENOMEM. */
static int add_entry(struct listing *l, const struct resp_value *lock)
{
	struct bytes key = field_bytes(lock, "key");

	if (l->n == l->room) {
		size_t room = l->room ? 2 * l->room : 256;
		struct entry *more = realloc(l->entries, room * sizeof *more);

		if (!more)
			return -ENOMEM;
		l->entries = more;
		l->room = room;
	}
	struct entry *e = &l->entries[l->n];
	*e = (struct entry){.key = malloc(key.len + 1), .key_bytes = key.len};
	FILE *f = e->key ? memory_text_open(&e->text) : NULL;
	if (!f) {
		free(e->key);
		return -ENOMEM;
	}
	if (key.len > 0)
		memcpy(e->key, key.p, key.len);
	if (l->options.json)
		json_value(f, lock);
	else
		put_cells(f, lock);
	l->n++;
	return memory_text_close(f) ? 0 : -ENOMEM;
}

/* 0, -EPROTO: @locks are none, -ENOMEM. */
static int add_page(struct listing *l, const struct resp_value *locks)
{
	for (const struct resp_value *v = locks + 1; v < locks + locks->size; v += v->size) {
		int r = v->type == RESP_MAP ? add_entry(l, v) : -EPROTO;

		if (r < 0)
			return r;
	}
	return 0;
}

/* ---- what is shown ---- */

static int by_key(const void *a, const void *b)
{
	const struct entry *x = a, *y = b;
	size_t n = x->key_bytes < y->key_bytes ? x->key_bytes : y->key_bytes;
	int order = memcmp(x->key, y->key, n);

	if (order != 0)
		return order;
	return x->key_bytes < y->key_bytes ? -1 : x->key_bytes > y->key_bytes;
}

/* A lock may come twice when the node's table grows meanwhile. */
static void sort_entries(struct listing *l)
{
	size_t kept = 0;

	if (l->n == 0)
		return;
	qsort(l->entries, l->n, sizeof *l->entries, by_key);
	for (size_t i = 0; i < l->n; i++) {
		if (kept > 0 && by_key(&l->entries[kept - 1], &l->entries[i]) == 0) {
			free(l->entries[i].key);
			buf_fini(&l->entries[i].text);
		} else {
			l->entries[kept++] = l->entries[i];
		}
	}
	l->n = kept;
}

static void forget_entries(struct listing *l)
{
	for (size_t i = 0; i < l->n; i++) {
		free(l->entries[i].key);
		buf_fini(&l->entries[i].text);
	}
	l->n = 0;
}

/* 0, -ENOMEM, or -EPIPE: nobody can read it any more. */
static int print_entries(struct listing *l)
{
	int r = 0;

	sort_entries(l);
	for (size_t i = 0; i < l->n && (l->options.json || l->table.cells); i++) {
		if (l->options.json)
			fputs(l->options.in_list ? "," : "{\"reply\":[", stdout);
		l->options.in_list = l->options.json;
		fwrite(l->entries[i].text.data, 1, l->entries[i].text.len,
			l->options.json ? stdout : l->table.cells);
	}
	if (!l->options.json && !table_print(&l->table, stdout))
		r = -ENOMEM;
	forget_entries(l);
	return r == 0 && (fflush(stdout) != 0 || ferror(stdout)) ? -EPIPE : r;
}

/* ---- the walk ---- */

/* @r: what add_page() or print_entries() said. */
static enum status failed(const struct options *o, const struct reply *reply, int r)
{
	char text[512];

	if (r == -EPIPE)
		return STATUS_UNSURE; /* main() says so */
	snprintf(text, sizeof text, "%s: %s", reply->answer->node,
		r == -ENOMEM ? "out of memory" : "no answer to LOCKS");
	return report_failure(o, STATUS_UNSURE, "unknown", bytes_str(text));
}

/* Print whenever there is enough: few locks come out sorted, and many take no memory. */
static enum status walk(
	struct listing *l, struct locker_client *c, const char *prefix, struct reply *reply)
{
	const struct options *o = &l->options;
	int64_t cursor = 0;

	do {
		bool begun = cursor != 0;
		const struct resp_value *locks = ask_locks(c, prefix, PAGE_LOCKS, &cursor, reply);

		if (!reply->value && begun)
			return report_failure(
				o, STATUS_UNSURE, "unknown", bytes_str(reply->answer->message));
		if (!reply->value || reply_failed(reply))
			return reply_report(o, reply);
		int r = locks ? add_page(l, locks) : -EPROTO;
		if (r == 0 && (l->n >= SORTED_LOCKS || cursor == 0))
			r = print_entries(l);
		if (r < 0)
			return failed(o, reply, r);
	} while (cursor != 0);
	if (o->json)
		puts(o->in_list ? "],\"outcome\":\"ok\"}" : "{\"reply\":[],\"outcome\":\"ok\"}");
	return STATUS_DONE;
}

int list_program(const struct options *o, int n, char **words)
{
	struct listing l = {.options = *o};
	struct reply reply = {};
	enum status status;
	bool plain = n > 0 && strcmp(words[0], "--") == 0;

	n -= plain;
	words += plain;
	if (n > 1)
		return usage_error("usage: locker list [PREFIX]");
	if (n == 1 && !plain && strncmp(words[0], "--", 2) == 0)
		return usage_error(
			"list knows no options (write -- before a prefix that begins with --)");
	if (n == 1 && strlen(words[0]) > KEY_MAX_BYTES)
		return usage_error("no key is as long as this prefix");
	struct locker_client *c = client_open(o, o->nodes, &status);
	if (!c)
		return status;
	table_open(&l.table, columns, sizeof columns / sizeof *columns);
	status = walk(&l, c, n == 1 ? words[0] : NULL, &reply);
	reply_free(&reply);
	(void)locker_client_free(c);
	forget_entries(&l);
	free(l.entries);
	table_close(&l.table);
	return status;
}
