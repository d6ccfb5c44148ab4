/* What a load generator met, by kind of request, and how it is told: a table, a line of JSON, and
 * files of percentiles. */
#pragma once

#include "base/bytes.h"
#include "histogram.h"

enum {
	ERROR_WORDS_MAX = 16,
	ERROR_WORD_BYTES = 24,
	ERROR_SENTENCE_BYTES = 200,
};

enum op {
	OP_NONE,
	OP_TAKE, /* LOCK ... IDEMPOTENT, before the clock starts */
	OP_LOCK,
	OP_WAIT, /* LOCK ... WAIT */
	OP_SET,  /* SET ... NX PX */
	OP_EXTEND,
	OP_RELEASE,
	OP_READ,
	OP_QUORUM, /* READ ... QUORUM */
	OPS,
};

struct error_count {
	char word[ERROR_WORD_BYTES];
	char sentence[ERROR_SENTENCE_BYTES]; /* the first one with this word */
	uint64_t count;
};

/* Counted is what ends after the warm-up, whenever it was due. */
struct stats {
	struct histogram latency[OPS]; /* from when a request was due to its answer */
	struct histogram handover;     /* from a release to the next holder's grant */
	uint64_t granted;              /* locks */
	uint64_t refused;              /* answered with null: held by another, or nothing to read */
	uint64_t released;
	uint64_t late, late_granted; /* of these, after the counted time: part of no rate */
	uint64_t unsent;             /* due, and not begun when the time was over */
	uint64_t unanswered;         /* sent, and given up */
	uint64_t lost;               /* connections that ended by themselves */
	struct error_count errors[ERROR_WORDS_MAX];
};

/* How long it took, and what it cost. */
struct account {
	double seconds;
	double cpu_us; /* of the servers, per answer; below 0: was not asked for */
	uint64_t in_flight_max;
};

/* Counts by the first word of @sentence. */
void stats_count_error(struct stats *s, struct bytes sentence, uint64_t n);
void stats_count_late(struct stats *s, bool is_granted);
/* Its time counts, too: else the slowest requests would be missing. */
void stats_count_unanswered(struct stats *s, enum op op, uint64_t waited_ns);
void stats_merge(struct stats *into, const struct stats *from);
uint64_t stats_answers(const struct stats *s);
/* True if there were requests, and each has got an error or no answer. */
bool stats_all_failed(const struct stats *s);

void stats_print_table(const struct stats *s, const struct account *a);
void stats_print_json(const struct stats *s, const struct account *a);
/* PREFIX.lock.hgrm and so on, one for each kind that was met. 0 or -errno. */
int stats_write_percentiles(const struct stats *s, const char *prefix);
