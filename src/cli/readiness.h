/* May any one master stop, without the loss of the quorum or of a lock? */
#pragma once

#include "watch.h"

struct readiness {
	char text[768]; /* the first obstacle */
	bool lasts;     /* no wait removes that obstacle */
	/* The rest is known if it may. */
	bool needs_census; /* some master cannot report missing locks: census.h */
	int64_t epoch;
	unsigned n_masters, quorum;
	struct {
		uint8_t id;
		const char *address;
	} masters[MASTERS_MAX];
};

/* By what the nodes have reported in this round; under watch_lock(). STATUS_DONE: it may. */
enum status readiness_of(const struct watched *all, struct readiness *ret);
