#include "node/options.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "base/check.h"

enum {
	LINE_MAX_BYTES = 4096,
	NAME_MAX_BYTES = 40,
	HELP_COLUMN = 31,
};

int options_defaults(const struct option *table, void *into, char *why, size_t why_bytes)
{
	for (const struct option *o = table; o->name != NULL; o++) {
		char reason[256] = "";
		if (o->initial != NULL && o->set(o, o->initial, into, reason, sizeof reason) != 0)
			return option_refuse(why, why_bytes, "default of %s: %s", o->name, reason);
	}
	return 0;
}

/* ---- names ---- */

/* Levenshtein distance with neighbours swapped counting one (Damerau, restricted). */
static unsigned distance(const char *a, const char *b)
{
	unsigned rows[3][NAME_MAX_BYTES + 1];
	size_t la = strnlen(a, NAME_MAX_BYTES);
	size_t lb = strnlen(b, NAME_MAX_BYTES);
	for (size_t j = 0; j <= lb; j++)
		rows[0][j] = (unsigned)j;
	for (size_t i = 1; i <= la; i++) {
		unsigned *row = rows[i % 3];
		const unsigned *above = rows[(i + 2) % 3];
		const unsigned *above2 = rows[(i + 1) % 3];
		row[0] = (unsigned)i;
		for (size_t j = 1; j <= lb; j++) {
			unsigned best = above[j - 1] + (a[i - 1] != b[j - 1]);
			if (above[j] + 1 < best)
				best = above[j] + 1;
			if (row[j - 1] + 1 < best)
				best = row[j - 1] + 1;
			if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] &&
				above2[j - 2] + 1 < best)
				best = above2[j - 2] + 1;
			row[j] = best;
		}
	}
	return rows[la % 3][lb];
}

static const char *nearest(const struct option *table, const char *name)
{
	const char *best = NULL;
	/* Further away is no typing error any more. */
	size_t best_distance = strlen(name) < 4 ? strlen(name) : 4;
	for (const struct option *o = table; o->name != NULL; o++) {
		unsigned d = distance(name, o->name);
		size_t len = strlen(name);
		if (len >= 3 && strncmp(o->name, name, len) == 0)
			d = 1;
		if (d < best_distance) {
			best_distance = d;
			best = o->name;
		}
	}
	return best;
}

/* People also write max_leases and MAX-LEASES. */
static bool same_name(const char *a, const char *b)
{
	for (; *a != '\0' && *b != '\0'; a++, b++) {
		char x = *a == '_' ? '-' : (char)tolower((unsigned char)*a);
		char y = *b == '_' ? '-' : (char)tolower((unsigned char)*b);
		if (x != y)
			return false;
	}
	return *a == *b;
}

static const struct option *find(const struct option *table, const char *name)
{
	for (const struct option *o = table; o->name != NULL; o++)
		if (same_name(o->name, name))
			return o;
	return NULL;
}

/* What is being read, and where it goes. */
struct reading {
	const struct option *table;
	void *into;
	uint32_t *origins;  /* NULL: nobody asks */
	const char *prefix; /* of a message: file and line; "": the command line */
	uint32_t origin;
	char *why;
	size_t why_bytes;
};

static int unknown(const struct reading *r, const char *name)
{
	const char *near = nearest(r->table, name);
	const char *dashes = r->prefix[0] == '\0' ? "--" : "";
	if (near == NULL)
		return option_refuse(r->why, r->why_bytes,
			"%sunknown option %s%.40s; --help lists them", r->prefix, dashes, name);
	return option_refuse(r->why, r->why_bytes, "%sunknown option %s%.40s; did you mean %s%s?",
		r->prefix, dashes, name, dashes, near);
}

static int apply(const struct reading *r, const struct option *o, const char *value)
{
	char plain[LINE_MAX_BYTES];
	char reason[512] = "";
	int err = option_unquote(value, plain, sizeof plain, reason, sizeof reason);
	if (err == 0)
		err = o->set(o, plain, r->into, reason, sizeof reason);
	if (err != 0)
		return option_refuse(r->why, r->why_bytes, "%s%s%s%s%.80s: %s", r->prefix,
			r->prefix[0] == '\0' ? "--" : "", o->name, value[0] == '\0' ? "" : " ",
			value, reason);
	if (o->said != 0)
		*(bool *)((char *)r->into + o->said) = true;
	if (r->origins != NULL)
		r->origins[o - r->table] = r->origin;
	return 0;
}

/* ---- command line ---- */

static int not_an_option(const struct reading *r, const char *arg)
{
	static const char *const dashes[] = {"\u2013", "\u2014", "\u2212"};
	for (size_t i = 0; i < sizeof dashes / sizeof dashes[0]; i++)
		if (strncmp(arg, dashes[i], strlen(dashes[i])) == 0)
			return option_refuse(r->why, r->why_bytes,
				"%.80s: begins with the dash of a text program: write two hyphens, "
				"--name value",
				arg);
	return option_refuse(r->why, r->why_bytes,
		"%.80s: options look like --name value, and --config FILE reads a file; --help "
		"lists them",
		arg);
}

static bool argument_is_optional(const struct option *o)
{
	return o->argument != NULL && o->argument[0] == '[';
}

/* The option that "--name" or "--name=value" names, or NULL. */
static const struct option *find_flag(
	const struct option *table, const char *arg, char ret_name[NAME_MAX_BYTES + 1])
{
	if (strncmp(arg, "--", 2) != 0)
		return NULL;
	size_t len = strcspn(arg + 2, "=");
	(void)snprintf(ret_name, NAME_MAX_BYTES + 1, "%.*s",
		(int)(len < NAME_MAX_BYTES ? len : NAME_MAX_BYTES), arg + 2);
	return find(table, ret_name);
}

int options_args(const struct option *table, int argc, char *const *argv, void *into,
	uint32_t *origins, char *why, size_t why_bytes)
{
	const struct reading r = {.table = table,
		.into = into,
		.origins = origins,
		.prefix = "",
		.origin = ORIGIN_FLAG,
		.why = why,
		.why_bytes = why_bytes};
	for (int i = 1; i < argc; i++) {
		const char *arg = argv[i];
		if (strcmp(arg, "-h") == 0)
			arg = "--help";
		if (strncmp(arg, "--", 2) != 0 || arg[2] == '\0')
			return not_an_option(&r, arg);
		char name[NAME_MAX_BYTES + 1];
		const char *equals = strchr(arg, '=');
		const struct option *o = find_flag(table, arg, name);
		if (o == NULL)
			return unknown(&r, name);
		const char *value = equals == NULL ? "" : equals + 1;
		bool last = i + 1 == argc;
		bool alone =
			argument_is_optional(o) && (last || strncmp(argv[i + 1], "--", 2) == 0);
		if (o->argument != NULL && equals == NULL && !alone) {
			if (last || find_flag(table, argv[i + 1], name) != NULL)
				return option_refuse(why, why_bytes, "--%s needs a value: --%s %s",
					o->name, o->name, o->argument);
			value = argv[++i];
		}
		int err = apply(&r, o, value);
		if (err != 0)
			return err;
	}
	return 0;
}

/* ---- file ---- */

/* A # that begins a word begins a comment, but not inside quotation marks. */
static void cut_comment(char *line)
{
	char quote = '\0';
	for (char *p = line; *p != '\0'; p++) {
		bool begins = p == line || strchr(" \t=:", p[-1]) != NULL;
		if (quote != '\0') {
			quote = *p == quote ? '\0' : quote;
		} else if (begins && (*p == '"' || *p == '\'')) {
			quote = *p;
		} else if (*p == '#' && (p == line || isspace((unsigned char)p[-1]))) {
			*p = '\0';
			return;
		}
	}
}

/* `name value`, `name = value`, `name: value` or `name`, with -- before the name or not: split in
 * place; an empty line gives an empty name. */
static void split(char *line, char **ret_name, char **ret_value)
{
	cut_comment(line);
	size_t len = strlen(line);
	while (len > 0 && isspace((unsigned char)line[len - 1]))
		line[--len] = '\0';
	char *name = line + strspn(line, " \t");
	if (strncmp(name, "--", 2) == 0)
		name += 2;
	char *value = name + strcspn(name, " \t=:");
	if (*value != '\0') {
		size_t gap = strspn(value, " \t");
		const char *at = value + gap;
		/* "listen :7401" is a value that begins with a colon. */
		bool colon =
			*at == ':' && (gap == 0 || at[1] == '\0' || isspace((unsigned char)at[1]));
		bool separated = colon || *at == '=';
		*value = '\0';
		value += gap + (separated ? 1 : 0);
		value += strspn(value, " \t");
	}
	*ret_name = name;
	*ret_value = value;
}

static int file_line(const struct reading *r, char *line, uint32_t *seen)
{
	char *name = NULL;
	char *value = NULL;
	if (line[strspn(line, " \t")] == ';')
		return 0;
	split(line, &name, &value);
	bool yaml_begins = strcmp(name, "-") == 0; /* "---" */
	if ((name[0] == '\0' || yaml_begins) && value[0] == '\0')
		return 0;
	if (name[0] == '[')
		return option_refuse(r->why, r->why_bytes,
			"%s%.40s: there are no sections in this file: leave the line out",
			r->prefix, name);
	const struct option *o = find(r->table, name);
	if (o == NULL)
		return unknown(r, name);
	if (o->flags_only)
		return option_refuse(r->why, r->why_bytes, "%s%s works on the command line only",
			r->prefix, o->name);
	if (seen[o - r->table] != 0)
		return option_refuse(r->why, r->why_bytes, "%s%s was given in line %u already",
			r->prefix, o->name, seen[o - r->table]);
	seen[o - r->table] = r->origin;
	if (o->argument != NULL && value[0] == '\0')
		return option_refuse(r->why, r->why_bytes, "%s%s needs a value: %s %s", r->prefix,
			o->name, o->name, o->argument);
	return apply(r, o, value);
}

/* Bytes up to the end of the line, which may be that of any system. 1; 0: no more; -1: why not. */
static int read_line(FILE *f, const struct reading *r, char *line)
{
	size_t n = 0;
	int ch = getc(f);
	if (ch == EOF)
		return 0;
	for (; ch != EOF && ch != '\n' && ch != '\r'; ch = getc(f)) {
		if (ch == '\0')
			return option_refuse(r->why, r->why_bytes,
				"%sthere is a NUL byte in the line: save the file as UTF-8 text",
				r->prefix);
		if (n == LINE_MAX_BYTES - 1)
			return option_refuse(r->why, r->why_bytes,
				"%sthe line is longer than %d bytes", r->prefix,
				LINE_MAX_BYTES - 1);
		line[n++] = (char)ch;
	}
	line[n] = '\0';
	if (ch == '\r') {
		ch = getc(f);
		if (ch != '\n' && ch != EOF)
			(void)ungetc(ch, f);
	}
	return 1;
}

/* What editors and web pages leave in a text and nobody sees: byte order marks, and blanks that do
 * not break. */
static int clean_line(const struct reading *r, char *line)
{
	static const char mark[] = "\xef\xbb\xbf";
	if (strncmp(line, "\xff\xfe", 2) == 0 || strncmp(line, "\xfe\xff", 2) == 0)
		return option_refuse(r->why, r->why_bytes,
			"%sthe file is in UTF-16: save it as UTF-8 text", r->prefix);
	if (strncmp(line, mark, 3) == 0)
		memmove(line, line + 3, strlen(line + 3) + 1);
	for (char *p = line; (p = strstr(p, "\u00a0")) != NULL;)
		memset(p, ' ', 2);
	return 0;
}

/* Until the end of @f, or the first line that is wrong. */
static int take_lines(struct reading *r, FILE *f, const char *name)
{
	uint32_t seen[OPTIONS_MAX] = {};
	for (const struct option *o = r->table; o->name != NULL; o++)
		CHECK(o - r->table < OPTIONS_MAX);
	char line[LINE_MAX_BYTES];
	char prefix[256];
	r->prefix = prefix;
	for (r->origin = 1;; r->origin++) {
		(void)snprintf(prefix, sizeof prefix, "%.200s:%u: ", name, r->origin);
		int more = read_line(f, r, line);
		if (more == 0)
			return 0;
		int err = more < 0 ? more : clean_line(r, line);
		if (err == 0)
			err = file_line(r, line, seen);
		if (err != 0)
			return err;
	}
}

int options_file(const struct option *table, const char *path, void *into, uint32_t *origins,
	char *why, size_t why_bytes)
{
	FILE *f = fopen(path, "re");
	if (f == NULL) {
		int error = errno;
		(void)option_refuse(why, why_bytes, "--config %s: %s", path, strerror(error));
		return -error;
	}
	struct reading r = {.table = table,
		.into = into,
		.origins = origins,
		.why = why,
		.why_bytes = why_bytes};
	int err = take_lines(&r, f, path);
	if (err == 0 && ferror(f)) {
		err = -(errno != 0 ? errno : EIO);
		(void)option_refuse(why, why_bytes, "--config %s: %s", path, strerror(-err));
	}
	(void)fclose(f);
	return err;
}

int options_text(const struct option *table, const char *text, const char *name, void *into,
	char *why, size_t why_bytes)
{
	if (text[0] == '\0')
		return 0;
	FILE *f = fmemopen((void *)(uintptr_t)text, strlen(text), "r");
	if (f == NULL) {
		(void)option_refuse(why, why_bytes, "out of memory");
		return -ENOMEM;
	}
	struct reading r = {.table = table, .into = into, .why = why, .why_bytes = why_bytes};
	int err = take_lines(&r, f, name);
	(void)fclose(f);
	return err;
}

void options_help(const struct option *table, FILE *out)
{
	for (const struct option *o = table; o->name != NULL; o++) {
		const char *shown = o->shown != NULL ? o->shown : o->initial;
		int n = fprintf(out, "  --%s%s%s", o->name, o->argument == NULL ? "" : " ",
			o->argument == NULL ? "" : o->argument);
		(void)fprintf(out, "%*s%s", n < HELP_COLUMN ? HELP_COLUMN - n : 1, "", o->help);
		if (shown != NULL)
			(void)fprintf(out, " [%s]", shown);
		(void)fputc('\n', out);
	}
}
