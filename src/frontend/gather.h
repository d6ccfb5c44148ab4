/* Questions that a connection asks of several threads, or of the table of another one. */
#pragma once

#include "frontend/client.h"

/* ---- gather.c ---- */
enum question {
	ASK_SUMMARY,
	ASK_DBSIZE,
	ASK_INFO,
	ASK_NODES,
	ASK_CLIENT_LIST,
	ASK_CLIENT_KILL,
	ASK_SCAN,
	ASK_LOCKS,
	ASK_STATS,
	ASK_HOT,
	ASK_TIMES,
};

struct ask {
	uint64_t tag;
	uint64_t cursor;   /* SCAN, LOCKS: the engine's */
	uint64_t id;       /* CLIENT KILL; 0: any */
	uint64_t asker_id; /* connection that asks */
	uint32_t count;    /* SCAN, LOCKS, HOT */
	uint32_t sections; /* INFO */
	uint16_t rights;   /* INFO, STATS: of who asks; 0: a guest, who may show it to anybody */
	uint16_t text_bytes;
	uint16_t shard; /* SCAN, LOCKS: that is asked */
	uint8_t question;
	bool has_text;
	bool skip_me;
	bool old_form;            /* CLIENT KILL addr: OK, or an error */
	bool resp3;               /* LOCKS */
	char text[KEY_MAX_BYTES]; /* SCAN: pattern; LOCKS: prefix; CLIENT KILL: address */
};

struct tally_peer {
	struct peer_info info; /* links and counters added up, heard_ago_ns the least */
	uint8_t node;
};

enum { TALLY_PEERS_MAX = MASTERS_MAX + REPLICAS_MAX + NONMEMBERS_SHOWN };

/* What one shard, or all of them together, have to say. */
struct tally {
	struct engine_stats stats; /* added up */
	uint64_t clients, commands, connections, calls, closed_slow;
	uint64_t limits[LIMITS]; /* hits */
	uint64_t denied[DENIALS];
	uint64_t cpu_ms; /* used by the threads of the shards */
	uint64_t killed;
	uint64_t cursor;
	uint32_t keys;
	bool no_copy;   /* some shard does not vote, nor copies all: no local answers */
	bool comparing; /* some shard has to look for locks that it may have missed */
	bool failed;    /* out of memory */
	uint16_t n_peers;
	struct tally_peer peers[TALLY_PEERS_MAX]; /* members, and who else is linked */
};

/* Ask every shard. */
enum run gather_start(struct request *rq, struct ask *ask);
/* Ask one shard, @ask->shard. */
enum run gather_start_one(struct request *rq, struct ask *ask);
/* Nobody is left to answer it: its guest hears that the node stops. */
void gather_drop(struct gather *g);

/* ---- walkers.c ---- */
bool is_walk(const struct ask *ask);
/* True: the walk of @conn is under way from now on. */
bool walkers_admit(struct walkers *w, const struct client_conn *conn);
bool walkers_are_due(const struct walkers *w);
/* Once in a loop: moves the connection that may walk to @turn. */
void walkers_call_next(struct walkers *w, struct list *turn);

/* ---- walk.c ---- */
/* A cursor is engine cursor * threads + thread; each call visits one thread. These answer the error
 * themselves when they return false. */
bool arg_cursor(struct request *rq, unsigned i, struct ask *ask);
/* The same without an answer; false: it is none. */
bool walk_from(const struct shard *s, uint64_t cursor, struct ask *ask);
bool arg_count(struct request *rq, unsigned i, unsigned max, struct ask *ask);
/* @max: at most sizeof ask->text. */
bool arg_text(struct request *rq, unsigned i, const char *what, unsigned max, struct ask *ask);
/* The shard's part: entries, encoded already, to @text. */
void walk_answer(struct shard *s, const struct ask *ask, struct tally *t, struct buf *text);
void walk_reply(const struct shard *s, const struct ask *ask, const struct tally *t,
	const struct buf *text, size_t unsent_bytes, struct buf *b);

/* ---- command_info.c ---- */
/* Of a node, or NULL: nothing is known of it. */
const struct tally_peer *tally_find(const struct tally *t, uint8_t node);
/* Bits of struct ask.sections for these arguments; 0: none of them is known. */
uint32_t info_sections(uint32_t argc, const struct bytes *argv);
/* False: memory has run out, and the text lacks lines. */
bool info_text(const struct shard *s, const struct tally *t, const struct ask *ask, struct buf *b);
void nodes_reply(const struct shard *s, const struct tally *t, bool resp3, struct buf *b);
/* STATS: a shard's part, and all of it. */
void stats_answer(const struct shard *s, struct tally *t, struct buf *text);
void stats_reply(const struct shard *s, const struct tally *t, const struct ask *ask,
	const struct buf *text, bool resp3, struct buf *b);

/* ---- hot_command.c ---- */
enum run hot_command(struct request *rq);
/* A shard's part, and the reply made of all. */
void hot_answer(struct shard *s, const struct ask *ask, struct tally *t, struct buf *text);
void hot_reply(const struct ask *ask, const struct buf *text, bool resp3, struct buf *b);

/* ---- times_command.c ---- */
enum run times_command(struct request *rq);
/* A shard's part, and the reply made of all. */
void times_answer(const struct shard *s, struct tally *t, struct buf *text);
void times_reply(const struct buf *text, bool resp3, struct buf *b);
