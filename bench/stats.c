#include "stats.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

static const char *const op_names[OPS] = {
	[OP_NONE] = "none",
	[OP_TAKE] = "take",
	[OP_LOCK] = "lock",
	[OP_WAIT] = "wait",
	[OP_SET] = "set",
	[OP_EXTEND] = "extend",
	[OP_RELEASE] = "release",
	[OP_READ] = "read",
	[OP_QUORUM] = "quorum-read",
};

static const struct {
	const char *name;
	double share;
} quantiles[] = {{"p50", 0.5}, {"p90", 0.9}, {"p99", 0.99}, {"p99.9", 0.999}, {"p99.99", 0.9999}};

enum { QUANTILES = sizeof quantiles / sizeof *quantiles };

/* A server's words must not end a string of JSON, or steer a terminal. */
static void copy_plain(char *ret, size_t bytes, struct bytes text)
{
	size_t n = 0;

	for (; n < text.len && n + 1 < bytes; n++) {
		uint8_t c = text.p[n];

		ret[n] = c >= ' ' && c < 0x7F && c != '"' && c != '\\' ? (char)c : '?';
	}
	ret[n] = '\0';
}

void stats_count_error(struct stats *s, struct bytes sentence, uint64_t n)
{
	char word[ERROR_WORD_BYTES];

	copy_plain(word, sizeof word, sentence);
	word[strcspn(word, " ")] = '\0';
	for (unsigned i = 0; i < ERROR_WORDS_MAX; i++) {
		struct error_count *e = &s->errors[i];

		/* A server with more words than that has its others counted together. */
		bool last = i == ERROR_WORDS_MAX - 1;
		if (e->count == 0) {
			(void)snprintf(e->word, sizeof e->word, "%s", last ? "others" : word);
			copy_plain(e->sentence, sizeof e->sentence, sentence);
		} else if (!last && strcmp(e->word, word) != 0) {
			continue;
		}
		e->count += n;
		return;
	}
}

void stats_count_late(struct stats *s, bool is_granted)
{
	s->late++;
	s->late_granted += is_granted;
}

void stats_count_unanswered(struct stats *s, enum op op, uint64_t waited_ns)
{
	histogram_add(&s->latency[op], waited_ns);
	s->unanswered++;
	stats_count_error(s, bytes_str("no-answer"), 1);
}

void stats_merge(struct stats *into, const struct stats *from)
{
	for (unsigned i = 0; i < OPS; i++)
		histogram_merge(&into->latency[i], &from->latency[i]);
	histogram_merge(&into->handover, &from->handover);
	into->granted += from->granted;
	into->refused += from->refused;
	into->released += from->released;
	into->late += from->late;
	into->late_granted += from->late_granted;
	into->unsent += from->unsent;
	into->unanswered += from->unanswered;
	into->lost += from->lost;
	for (unsigned i = 0; i < ERROR_WORDS_MAX && from->errors[i].count; i++)
		stats_count_error(into, bytes_str(from->errors[i].sentence), from->errors[i].count);
}

uint64_t stats_answers(const struct stats *s)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < OPS; i++)
		n += s->latency[i].count;
	return n - s->unsent - s->unanswered;
}

bool stats_all_failed(const struct stats *s)
{
	uint64_t errors = 0;

	for (unsigned i = 0; i < ERROR_WORDS_MAX; i++)
		errors += s->errors[i].count;
	return errors > 0 && s->granted == 0 && errors >= stats_answers(s) + s->unanswered;
}

static double answers_per_s(const struct stats *s, const struct account *a)
{
	return (double)(stats_answers(s) - s->late) / a->seconds;
}

static double granted_per_s(const struct stats *s, const struct account *a)
{
	return (double)(s->granted - s->late_granted) / a->seconds;
}

/* The histograms in the order they are told; NULL behind the last. */
static const struct histogram *told(const struct stats *s, unsigned i, const char **ret_name)
{
	*ret_name = i < OPS ? op_names[i] : "handover";
	return i < OPS ? &s->latency[i] : i == OPS ? &s->handover : NULL;
}

static double mean_us(const struct histogram *h)
{
	return h->count ? (double)h->sum_ns / (double)h->count / 1e3 : 0;
}

void stats_print_table(const struct stats *s, const struct account *a)
{
	const struct histogram *h;
	const char *name;

	printf("%.0f answers/s, %.0f locks granted/s in %.1f s\n", answers_per_s(s, a),
		granted_per_s(s, a), a->seconds);
	if (a->cpu_us >= 0)
		printf("%.3f us of the servers' CPU time per answer\n", a->cpu_us);
	printf("\n%-12s %10s %9s", "us", "count", "mean");
	for (unsigned i = 0; i < QUANTILES; i++)
		printf(" %9s", quantiles[i].name);
	printf(" %9s\n", "max");
	for (unsigned i = 0; (h = told(s, i, &name)) != NULL; i++) {
		if (h->count == 0)
			continue;
		printf("%-12s %10" PRIu64 " %9.1f", name, h->count, mean_us(h));
		for (unsigned k = 0; k < QUANTILES; k++)
			printf(" %9.1f", (double)histogram_quantile(h, quantiles[k].share) / 1e3);
		printf(" %9.1f\n", (double)h->max_ns / 1e3);
	}
	putchar('\n');
	if (s->refused)
		printf("refused or absent: %" PRIu64 "\n", s->refused);
	if (s->unsent)
		printf("due and never sent, the servers being behind: %" PRIu64 "\n"
		       "  %" PRIu64
		       " can be in flight: if the servers are far, not busy, raise --pipeline\n",
			s->unsent, a->in_flight_max);
	for (unsigned i = 0; i < ERROR_WORDS_MAX && s->errors[i].count; i++) {
		const struct error_count *e = &s->errors[i];

		printf("error %s: %" PRIu64 "\n", e->word, e->count);
		if (strcmp(e->sentence, e->word) != 0)
			printf("  %s\n", e->sentence);
	}
	if (s->lost)
		printf("connections lost: %" PRIu64 "\n", s->lost);
}

void stats_print_json(const struct stats *s, const struct account *a)
{
	const struct histogram *h;
	const char *name, *comma = "";

	printf("{\"seconds\":%.3f,\"answers\":%" PRIu64
	       ",\"answers_per_s\":%.1f,\"granted\":%" PRIu64
	       ",\"granted_per_s\":%.1f,\"refused\":%" PRIu64 ",\"released\":%" PRIu64
	       ",\"unsent\":%" PRIu64 ",\"lost_connections\":%" PRIu64,
		a->seconds, stats_answers(s), answers_per_s(s, a), s->granted, granted_per_s(s, a),
		s->refused, s->released, s->unsent, s->lost);
	if (a->cpu_us >= 0)
		printf(",\"server_cpu_us\":%.4f", a->cpu_us);
	printf(",\"latency_us\":{");
	for (unsigned i = 0; (h = told(s, i, &name)) != NULL; i++) {
		if (h->count == 0)
			continue;
		printf("%s\"%s\":{\"count\":%" PRIu64 ",\"mean\":%.1f", comma, name, h->count,
			mean_us(h));
		for (unsigned k = 0; k < QUANTILES; k++)
			printf(",\"%s\":%.1f", quantiles[k].name,
				(double)histogram_quantile(h, quantiles[k].share) / 1e3);
		printf(",\"max\":%.1f}", (double)h->max_ns / 1e3);
		comma = ",";
	}
	printf("},\"errors\":{");
	for (unsigned i = 0; i < ERROR_WORDS_MAX && s->errors[i].count; i++)
		printf("%s\"%s\":%" PRIu64, i ? "," : "", s->errors[i].word, s->errors[i].count);
	puts("}}");
}

int stats_write_percentiles(const struct stats *s, const char *prefix)
{
	const struct histogram *h;
	const char *name;
	char path[PATH_MAX];

	for (unsigned i = 0; (h = told(s, i, &name)) != NULL; i++) {
		if (h->count == 0)
			continue;
		int n = snprintf(path, sizeof path, "%s.%s.hgrm", prefix, name);
		if (n < 0 || (size_t)n >= sizeof path)
			return -ENAMETOOLONG;
		FILE *f = fopen(path, "w");
		if (!f)
			return -errno;
		histogram_write(h, f);
		if (fclose(f) != 0)
			return -errno;
	}
	return 0;
}
