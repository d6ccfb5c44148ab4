/* The cluster as NODES shows it, for people: `locker nodes`. */
#pragma once

#include <stdio.h>

#include "base/limits.h"
#include "wire/resp.h"

enum { NODES_TEXT_MAX_BYTES = 160 };

struct node_view {
	uint8_t id;
	char role[16], state[16]; /* "": not told */
	char address[96];
	char version[24];
	int64_t links, tls;    /* connections; of them, those that speak TLS */
	bool missed;           /* its messages were lost, or came too late */
	bool late;             /* it is linked, and its messages do not come in time */
	int64_t epoch;         /* that it acts by; 0 or less: not known */
	int64_t slots_in_sync; /* -1: not told */
	int64_t lag_ms;        /* of a replica's copy; -1: none */
	int64_t since_ms;      /* in this state; -1: not known */
	int64_t remaining_ms;  /* until it votes, at most; 0: it does, or is not the one asked */
};

struct cluster_view {
	int64_t epoch, slots, quorum;
	uint8_t n_masters, n_replicas;
	uint8_t masters[MASTERS_MAX], replicas[REPLICAS_MAX];
	int64_t step, steps; /* of the change that runs; steps 0: none does */
	char text[NODES_TEXT_MAX_BYTES + 1];
	char begun[NODES_TEXT_MAX_BYTES + 16]; /* "", or a step that is accepted and not decided */
	int64_t max_lease_ms;                  /* 0: not told */
	uint8_t n_nodes;
	struct node_view nodes[NODE_ID_MAX];
};

/* Take a reply of NODES in; false: that is none. Texts are cut to their room, and what is no
 * printable ASCII becomes '?'. */
bool cluster_view_take(struct cluster_view *ret, const struct resp_value *reply);
/* A line about the cluster, a table of its nodes, and lines about the change that runs, about
 * how long a start takes yet, and about late nodes. False: no memory for the table. */
bool cluster_view_print(FILE *f, const struct cluster_view *c);
/* Warn of a step that is begun. False: there is none. */
bool cluster_view_warn_begun(FILE *f, const struct cluster_view *c);
bool cluster_view_same_members(const struct cluster_view *a, const struct cluster_view *b);
/* NULL: nothing is known of @id. */
const struct node_view *cluster_view_find(const struct cluster_view *c, uint8_t id);
