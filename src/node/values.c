#include "node/options.h"

#include <ctype.h>
#include <errno.h>
#include <stdckdint.h>
#include <stdarg.h>
#include <string.h>

#include "base/check.h"

enum { FRACTION_DIGITS_MAX = 9 };

int option_refuse(char *why, size_t why_bytes, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	(void)vsnprintf(why, why_bytes, format, args);
	va_end(args);
	return -EINVAL;
}

int option_number(const char *text, uint64_t *ret, const char **ret_end)
{
	uint64_t n = 0;
	if (!isdigit((unsigned char)*text))
		return -EINVAL;
	for (; isdigit((unsigned char)*text); text++) {
		uint64_t digit = (uint64_t)(*text - '0');
		if (ckd_mul(&n, n, 10) || ckd_add(&n, n, digit))
			return -ERANGE;
	}
	*ret = n;
	*ret_end = text;
	return 0;
}

static void *field(const struct option *o, void *into)
{
	return (char *)into + o->offset;
}

/* ---- quotation marks ---- */

/* Length of a quotation mark of a text program at @p, which no program understands; 0: none. */
static size_t typographic_quote(const char *p)
{
	static const char *const marks[] = {
		"\u201c", "\u201d", "\u201e", "\u2018", "\u2019", "\u201a", "\u00ab", "\u00bb"};
	for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++)
		if (strncmp(p, marks[i], strlen(marks[i])) == 0)
			return strlen(marks[i]);
	return 0;
}

int option_unquote(const char *value, char *ret, size_t ret_bytes, char *why, size_t why_bytes)
{
	size_t len = strlen(value);
	bool quoted = value[0] == '"' || value[0] == '\'';
	if (typographic_quote(value) != 0)
		return option_refuse(
			why, why_bytes, "has typographic quotation marks: write \" or none at all");
	if (quoted && (len < 2 || strchr(value + 1, value[0]) != value + len - 1))
		return option_refuse(why, why_bytes,
			"the quotation marks do not match: write one before and one behind the "
			"value, or none at all");
	if (len >= ret_bytes)
		return option_refuse(
			why, why_bytes, "must have at most %zu characters", ret_bytes - 1);
	(void)snprintf(
		ret, ret_bytes, "%.*s", (int)(quoted ? len - 2 : len), value + (quoted ? 1 : 0));
	return 0;
}

/* ---- switches ---- */

static bool listed(const char *value, const char *const *words, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (strcasecmp(value, words[i]) == 0)
			return true;
	return false;
}

int option_switch(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	static const char *const yes[] = {"", "yes", "true", "on", "1", "enabled"};
	static const char *const no[] = {"no", "false", "off", "0", "disabled"};
	bool *to = field(o, into);
	*to = listed(value, yes, sizeof yes / sizeof yes[0]);
	if (*to || listed(value, no, sizeof no / sizeof no[0]))
		return 0;
	return option_refuse(why, why_bytes, "is a switch: give it alone, or with yes or no");
}

/* ---- numbers with units ---- */

struct unit {
	const char *suffix;
	uint64_t factor;
};

struct measure {
	const char *name; /* of the smallest unit, with a blank before it */
	const char *form; /* how people write it right */
	const struct unit *units;
	size_t n_units;
};

static const struct unit counts[] = {{"", 1}};
static const struct measure count = {"", "write digits only", counts, 1};

enum { SECOND = 1000, MINUTE = 60 * SECOND, HOUR = 60 * MINUTE, DAY = 24 * HOUR };

static const struct unit times[] = {{"", 1}, {"ms", 1}, {"msec", 1}, {"s", SECOND}, {"sec", SECOND},
	{"secs", SECOND}, {"second", SECOND}, {"seconds", SECOND}, {"m", MINUTE}, {"min", MINUTE},
	{"mins", MINUTE}, {"minute", MINUTE}, {"minutes", MINUTE}, {"h", HOUR}, {"hour", HOUR},
	{"hours", HOUR}, {"d", DAY}, {"day", DAY}, {"days", DAY}};
static const struct measure milliseconds = {" ms",
	"write a number of ms, or one with a unit (ms, s, m, h, d), like 500ms, 1.5s or 10m", times,
	sizeof times / sizeof times[0]};

/* MB is what people call 1024 * 1024 bytes of memory. */
static const struct unit sizes[] = {{"", 1}, {"B", 1}, {"K", 1 << 10}, {"KB", 1 << 10},
	{"KiB", 1 << 10}, {"M", 1 << 20}, {"MB", 1 << 20}, {"MiB", 1 << 20}, {"G", 1 << 30},
	{"GB", 1 << 30}, {"GiB", 1 << 30}, {"T", UINT64_C(1) << 40}, {"TB", UINT64_C(1) << 40},
	{"TiB", UINT64_C(1) << 40}};
static const struct measure bytes_measure = {" bytes",
	"write a number of bytes, or one with a unit (K, M, G, T), like 64K, 8M or 1.5G", sizes,
	sizeof sizes / sizeof sizes[0]};

static uint64_t factor_of(const struct measure *m, const char *suffix)
{
	for (size_t i = 0; i < m->n_units; i++)
		if (strcasecmp(suffix, m->units[i].suffix) == 0)
			return m->units[i].factor;
	return 0;
}

/* The digits behind a point: *ret / *ret_parts. Their number is limited, so nothing overflows. */
static int fraction(const char *text, uint64_t *ret, uint64_t *ret_parts, const char **ret_end)
{
	const char *end = NULL;
	int r = option_number(text, ret, &end);
	if (r != 0 || end - text > FRACTION_DIGITS_MAX)
		return -EINVAL;
	*ret_parts = 1;
	for (; text < end; text++)
		*ret_parts *= 10;
	*ret_end = end;
	return 0;
}

/* "1500", "2 s", "1.5s" in the smallest unit, rounded down. -EINVAL: no such form; -ERANGE. */
static int read_amount(const struct measure *m, const char *value, uint64_t *ret)
{
	const char *end = NULL;
	uint64_t whole = 0;
	uint64_t part = 0;
	uint64_t parts = 1;
	int r = option_number(value, &whole, &end);
	if (r == 0 && *end == '.')
		r = fraction(end + 1, &part, &parts, &end);
	if (r != 0)
		return r;
	end += strspn(end, " \t");
	uint64_t factor = factor_of(m, end);
	/* To many people 60.000 is sixty thousand. */
	if (factor == 0 || (factor == 1 && (part != 0 || parts >= 1000)))
		return -EINVAL;
	if (whole >= UINT64_MAX / factor)
		return -ERANGE;
	/* part < parts <= 10^9, so neither product overflows. */
	*ret = whole * factor + part * (factor / parts) + part * (factor % parts) / parts;
	return 0;
}

static int amount(const struct measure *m, const struct option *o, const char *value, uint64_t *ret,
	char *why, size_t why_bytes)
{
	uint64_t n = 0;
	int r = read_amount(m, value, &n);
	if (r == -EINVAL)
		return option_refuse(why, why_bytes, "is not a number between %llu and %llu%s: %s",
			(unsigned long long)o->min, (unsigned long long)o->max, m->name, m->form);
	if (r == -ERANGE || n < o->min || n > o->max)
		return option_refuse(why, why_bytes, "must be between %llu and %llu%s",
			(unsigned long long)o->min, (unsigned long long)o->max, m->name);
	*ret = n;
	return 0;
}

int option_u32(const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	uint64_t n = 0;
	CHECK(o->max <= UINT32_MAX);
	int r = amount(&count, o, value, &n, why, why_bytes);
	if (r == 0)
		*(uint32_t *)field(o, into) = (uint32_t)n;
	return r;
}

int option_ms(const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	uint64_t n = 0;
	CHECK(o->max <= UINT32_MAX);
	int r = amount(&milliseconds, o, value, &n, why, why_bytes);
	if (r == 0)
		*(uint32_t *)field(o, into) = (uint32_t)n;
	return r;
}

int option_bytes(const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	uint64_t n = 0;
	int r = amount(&bytes_measure, o, value, &n, why, why_bytes);
	if (r == 0)
		*(size_t *)field(o, into) = n;
	return r;
}

int option_text(const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	size_t len = strlen(value);
	if (len < o->min || len > o->max)
		return option_refuse(why, why_bytes, "must have %llu to %llu characters",
			(unsigned long long)o->min, (unsigned long long)o->max);
	memcpy(field(o, into), value, len + 1);
	return 0;
}
