/* When a node votes after its start, or after it was made a master (protocol.md 2.8, 2.10). Pure:
 * told the time and what has happened, it says what is to be done; the control thread does it, and
 * so does the simulator's. */
#pragma once

#include <stdint.h>

#include "wire/frame.h"

/* What it may have forgotten. */
enum restart_kind {
	RESTART_FIRST_BOOT, /* nothing: this cluster has never run */
	RESTART_CLEAN,      /* nothing, says its file: it stopped in good order and held nothing */
	RESTART_STOPPED,    /* leases that end soon, says its file: it stopped in good order */
	RESTART_KEPT,       /* nothing: the same, and it has back what it held */
	RESTART_EMPTY,      /* everything above its ceiling */
	RESTART_JOINED,     /* nothing since its start: it becomes a master now */
};

struct restart {
	enum restart_kind kind;
	enum node_status status;
	bool alone;        /* no other master to ask */
	uint64_t heard_ns; /* FIRST_BOOT: not waiting for objections any longer */
	uint64_t ask_ns;   /* end of T_wait */
	uint64_t free_ns;  /* STOPPED, KEPT: what it voted for has ended, if the file is the last
			    * one */
	uint64_t vote_ns;  /* end of D_Q, or of learn_ns. All on the slow clock */
	uint64_t loaded_n; /* ceiling of the state file; 0: it tells none */
	uint64_t learn_ns; /* so long it may ask at least, beside a majority that votes */
};

struct restart_config {
	enum restart_kind kind;
	uint64_t now_slow_ns;
	uint64_t started_slow_ns; /* JOINED: when the process began */
	uint64_t objections_ns;   /* how long to wait for objections at most */
	uint32_t max_lease_ms, attempt_ms, drift_ppm;
	uint32_t left_ms; /* STOPPED, KEPT: of the longest lease, counted from this start */
	unsigned n_masters;
	uint64_t loaded_n;
};

struct restart_news {
	uint64_t slow_ns;
	uint64_t wall_n;    /* wall clock as a ballot */
	uint64_t durable_n; /* ceiling on disk; BALLOT_MAX: no file */
	bool all_heard;     /* all other masters have accepted what this node claims to be */
	bool others_vote;   /* so many that they may have granted locks while it was away */
	bool others_tell;   /* so many of them vote that it can learn from them */
	bool in_sync;       /* every slot votes, and what was missed meanwhile is here too */
	bool untold; /* nobody has told anything for a while: the others have forgotten it, too */
	bool may_be_behind; /* those that it could ask may have missed a change of the masters */
};

enum restart_action {
	RESTART_WAIT,  /* nothing to be done before restart_due_ns() */
	RESTART_COVER, /* make the ceiling durable up to n, then ask again */
	RESTART_ASK,   /* tell the shards NODE_RESYNC: they forget what they hold */
	RESTART_VOTE,  /* tell the shards NODE_ACTIVE with floor n */
};

void restart_init(struct restart *r, const struct restart_config *cfg);
enum restart_action restart_next(
	struct restart *r, const struct restart_news *news, uint64_t *ret_n);
/* A peer knows a later life of this node than the one that its state file tells of. */
void restart_distrust(struct restart *r);
/* The masters are others now. What this start claims to be they all had to confirm, and who knew
 * better may have departed. True: it was to be a first boot. */
bool restart_changed(struct restart *r);
/* What this node has forgotten may last longer than was known at its start. */
void restart_longer(struct restart *r, uint64_t more_ns);
/* On the slow clock: when restart_next() may say something else, if nothing happens before. */
uint64_t restart_due_ns(const struct restart *r);
/* On the slow clock: when it votes at the latest. Beside a majority that votes, pass false for
 * @all_heard. If it has not begun to ask yet, learn_ns may come on top. */
uint64_t restart_latest_ns(const struct restart *r, bool all_heard);
/* A master stops before it votes: what it has forgotten lasts for *@ret_ns at most. False: nobody
 * can tell. */
bool restart_forgotten_ns(
	const struct restart *r, bool all_heard, uint64_t now_slow_ns, uint64_t *ret_ns);
