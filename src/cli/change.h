/* `locker nodes set`: make these nodes the masters and those the replicas, before people's eyes. */
#pragma once

#include <stdio.h>

#include "ask.h"
#include "nodes.h"
#include "report.h"

/* Ask on the terminal whether to go on, unless @yes. DONE: go on. */
enum status change_confirm(const struct options *o, bool yes, FILE *talk);

/* Ask the node that has answered last for NODES. False: it does not tell. */
bool change_look(struct locker_client *c, struct cluster_view *ret);

/* Warn if max-lease is above @expected_ms. */
void change_warn_of_lease(const struct cluster_view *now, int64_t expected_ms);

/* @words: what follows "set". */
enum status change_run(const struct options *o, int n, char **words);
