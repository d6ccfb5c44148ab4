/* breed: changes the scripts of `place` at random, and goes on with those that reach new code. */
#pragma once

#include "../place/place.h"

/* A script and its placed faults. The cluster is that of the process. */
struct specimen {
	unsigned n_acts;
	struct act acts[ACTS_MAX]; /* by time; END follows the last one */
	struct plan plan;
	uint16_t tail_ms; /* the script goes on for so long after its last act */
};

/* ---- specimen.c ---- */

/* Build the cluster of @s, with its own number of masters if @masters is 0. Runs have the excuses
 * of a variant, unless @as_written. Once in a process. */
void specimen_build(const struct scenario *s, unsigned masters, bool as_written);
/* The acts of @s that the cluster can do. */
struct specimen specimen_of(const struct scenario *s);
bool specimen_takes(const struct act *a);
bool specimen_takes_fault(struct placed f);
/* False if the script does what the checks take to be impossible. */
bool specimen_is_fair(const struct specimen *sp);
unsigned specimen_count(const struct specimen *sp, enum deed what);
void specimen_drop_act(struct specimen *sp, unsigned index);
void specimen_drop_fault(struct specimen *sp, unsigned index);
enum verdict_of_run specimen_run(const struct specimen *sp);
/* Print the events of a run that fails. */
void specimen_trace(const struct specimen *sp);
/* True if its script passes as each one of place/scenarios.c has to. */
bool specimen_bears_single_faults(const struct specimen *sp);
/* Leave out each act and fault without which @shows stays true. */
void specimen_shrink(struct specimen *sp, bool (*shows)(const struct specimen *sp));
/* As a row of place/scenarios.c has it, and the faults as `place` takes them. */
void specimen_print(const struct specimen *sp);

/* ---- limits.c ---- */

enum { LIMITS_KNOWN = 11 };

extern const struct limit {
	const char *name;
	bool (*is_met)(const struct specimen *sp);
} limits[LIMITS_KNOWN];

/* Placed faults, and those of the script and its cluster. Each link that an act disturbs is one,
 * and so is the machine of vanished waiters. */
unsigned count_faults(const struct specimen *sp);
/* True if the last run has failed one of the questions of `place`. */
bool has_failed_a_question(void);
/* What excuses the last run, in which @sp has lost liveness; NULL: nothing. Shrink @sp first, or an
 * act that plays no part may excuse it. */
const struct limit *limit_met(const struct specimen *sp);

/* ---- mutate.c ---- */

void mutate_script(struct prng *rng, struct specimen *sp);
/* Add a fault at a point of the last run, which was that of @sp. False: none was added. */
bool mutate_plan(struct prng *rng, struct specimen *sp, unsigned depth);

/* ---- coverage.c ---- */

/* True if the engines have taken a new branch since the last call, or one far more often. */
bool coverage_has_grown(void);
/* The runs since then do not count. */
void coverage_discard(void);
