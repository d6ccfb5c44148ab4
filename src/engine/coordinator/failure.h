/* An attempt of a lock has failed: what its answers show, and which rival goes on (protocol.md 2.6,
 * Lock 2 and 3). Safety depends on none of this. */
#pragma once

#include "engine/coordinator/coordinator.h"

struct failure {
	unsigned refused, held_confirmed, limit;
	unsigned leftovers, rival_promises;
	bool stale;
	bool promised_to_one; /* one instance, confirmed or not, on a majority */
	bool in_the_way;  /* one instance, and what may be it, leaves no majority of the asked */
	bool held_by_one; /* one confirmed instance on a blocking set */
	uint64_t remaining_ns;
	unsigned before_ms; /* failure_note_time() */
};

struct failure failure_explain(const struct engine *e, const struct op *op);
/* Keep the time of this attempt for the next one. Returns that of the attempt before. */
unsigned failure_note_time(const struct engine *e, struct op *op);

/* True if @op keeps its promises, and its rivals withdraw. */
bool split_is_won(const struct engine *e, const struct op *op, const struct failure *f);
/* Lengthen the pause of a loser. */
void split_give_way(struct engine *e, struct op *op, const struct failure *f);

/* Move this thread's ballots ahead of its clock. False if no lead is due. */
bool stale_take_lead(struct engine *e, const struct op *op, const struct failure *f);
/* True if @op tries again at once, whoever wins the split. */
bool stale_needs_only_a_ballot(const struct op *op, const struct failure *f);
