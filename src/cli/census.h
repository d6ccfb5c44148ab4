/* Finds the locks that only a bare majority of the masters shows. Their holders may be unable to
 * extend them if one of these masters stops. Masters of the first release do not report them,
 * and no master knows what it has missed of a node that has not come back.
 * Bounds Memory for the locks that some masters have listed and others not yet. */
#pragma once

#include "base/list.h"
#include "readiness.h"

enum { CENSUS_LOCKS_MAX = 1 << 24, CENSUS_PAGES_MAX = 1 << 22 };

struct census_master {
	struct locker_client *client;
	uint8_t id;
	int64_t cursor; /* of LOCKS */
	bool listed;    /* its last page has come */
};

/* {0}: not begun. */
struct census {
	int64_t epoch;
	unsigned n_masters, quorum;
	struct census_master masters[MASTERS_MAX];
	void *index;       /* of @locks, for tsearch() */
	struct list locks; /* that some master has not shown, the first one seen first */
	size_t n_locks, pages;
	struct reply reply;
};

enum census_result {
	CENSUS_BUSY,     /* call again at once */
	CENSUS_BARE,     /* a lock is on a bare majority: call again later */
	CENSUS_FAILED,   /* it is over, without a result */
	CENSUS_DENIED,   /* the same, for the user may not list the locks */
	CENSUS_COMPLETE, /* each lock that a majority has listed has a copy to spare, or is over */
};

/* Asks each master of @cluster one question. Unless the census is complete, it writes the reason
 * to @cluster->text. */
enum census_result census_step(
	struct census *c, const struct options *o, struct readiness *cluster);
/* Frees everything. The next step begins anew. */
void census_end(struct census *c);
