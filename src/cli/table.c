#include "table.h"

#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include "memory_text.h"

/* Of UTF-8: bytes that continue a character take no place. */
static int columns_of(const char *text)
{
	int n = 0;

	for (; *text; text++)
		n += ((uint8_t)*text & 0xC0) != 0x80;
	return n;
}

/* A number that is cut would be another number. The first column is always shown. */
static unsigned count_shown(const struct table *t)
{
	unsigned n = 1;

	for (int end = t->width[0]; n < t->n; n++) {
		end += 2 + t->width[n];
		if (t->room > 0 && end > t->room)
			break;
	}
	return n;
}

static void print_cell(const struct table *t, FILE *f, unsigned column, const char *text)
{
	unsigned shown = count_shown(t);
	int pad = t->width[column] - columns_of(text);

	if (column >= shown)
		return;
	fprintf(f, "%*s%s", t->columns[column].right ? pad : 0, "", text);
	if (column + 1 < shown)
		fprintf(f, "%*s", (t->columns[column].right ? 0 : pad) + 2, "");
	else
		fputc('\n', f);
}

void table_open(struct table *t, const struct column *columns, unsigned n)
{
	*t = (struct table){.columns = columns, .n = n};
	for (unsigned i = 0; i < n; i++)
		t->width[i] = columns_of(columns[i].name);
	t->cells = memory_text_open(&t->text);
}

void table_cell(struct table *t, const char *format, ...)
{
	va_list ap;

	if (!t->cells)
		return;
	va_start(ap, format);
	(void)vfprintf(t->cells, format, ap);
	va_end(ap);
	fputc('\0', t->cells);
}

static void print_rows(struct table *t, FILE *f)
{
	const char *text = t->text.len > 0 ? (const char *)t->text.data : "";
	unsigned k = 0;

	for (const char *cell = text; cell < text + t->text.len; cell += strlen(cell) + 1) {
		int n = columns_of(cell);

		t->width[k] = n > t->width[k] ? n : t->width[k];
		k = (k + 1) % t->n;
	}
	for (; !t->begun && k < t->n; k++)
		print_cell(t, f, k, t->columns[k].name);
	t->begun = true;
	k = 0;
	for (const char *cell = text; cell < text + t->text.len; cell += strlen(cell) + 1) {
		print_cell(t, f, k, cell);
		k = (k + 1) % t->n;
	}
}

bool table_print(struct table *t, FILE *f)
{
	if (!t->cells || !memory_text_flush(t->cells))
		return false;
	print_rows(t, f);
	t->text.len = 0;
	return true;
}

bool table_show(struct table *t, FILE *f)
{
	bool is_shown = table_print(t, f);

	if (!is_shown)
		fputs("(out of memory: a table is missing here)\n", f);
	return is_shown;
}

void table_close(struct table *t)
{
	if (t->cells)
		(void)fclose(t->cells);
	buf_fini(&t->text);
}
