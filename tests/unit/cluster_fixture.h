/* A cluster of engines in memory, on one clock that the test moves. A test reads as a script: lock,
 * cut a link, let messages through, move time, look. Messages go through the real frame codec. */
#pragma once

#include "base/buf.h"
#include "engine/engine.h"

enum { NODES_MAX = MASTERS_MAX, RESULTS_MAX = 4096, MAIL_MAX = 65536, RULES_MAX = 16 };

struct fixture_mail {
	uint8_t from, to;
	bool used;
	bool delayed;    /* until fixture_let_go() */
	unsigned moves;  /* of its sender when it was sent */
	uint64_t due_ns; /* not before */
	uint8_t *bytes;
	size_t len;
};

/* What becomes of messages that match; 0: any. */
struct fixture_rule {
	uint8_t from, to;
	uint8_t type; /* enum msg_type; of a reply: of the request it answers */
	bool reply;
	bool delay; /* keep, instead of losing it */
};

struct fixture_node {
	struct engine *engine;
	void *memory;
	size_t memory_bytes;
	struct engine_config cfg;
	struct engine_time time;
	bool down;
	bool paused;    /* mail waits, time goes on */
	unsigned moves; /* changes of the configuration so far: nodes that differ in it do not talk
			 */
	uint64_t booted_ns;     /* where its clocks begin */
	uint64_t suspended_ns;  /* how long its machine was: counted by the fast clock only */
	unsigned ceilings;      /* FX_CEILING so far */
	uint64_t ceiling_n;     /* the last one */
	uint64_t idle_until_ns; /* 0: it had an event after its last tick */
};

struct fixture_result {
	struct result r;
	char value[64]; /* its beginning */
	char client[64];
	uint64_t at_fast_ns;
};

struct fixture {
	unsigned n;
	struct fixture_node node[NODES_MAX + 1];       /* by id, 1..n */
	bool cut[NODES_MAX + 1][NODES_MAX + 1];        /* from, to: messages are lost */
	unsigned way_ms[NODES_MAX + 1][NODES_MAX + 1]; /* from, to: messages take so long */
	/* Decides the fate of a message beside the cuts: true: lose it. */
	bool (*lose)(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m);
	void *lose_arg;
	struct fixture_rule rules[RULES_MAX];
	unsigned n_rules;
	/* Messages may go by another master. Else these are lost, so that a test can keep
	 * a release from a master with one rule or cut. */
	bool detours;
	bool twice;       /* the network delivers everything two times */
	uint64_t wall_us; /* wall clock at the beginning of the test's time */
	struct fixture_mail mail[MAIL_MAX];
	unsigned mail_head, mail_tail;
	uint64_t now_ns;
	struct fixture_result results[RESULTS_MAX];
	unsigned n_results;
	uint64_t next_tag;
	uint64_t messages; /* delivered so far */
	bool hold;         /* messages stay in the queue */
};

/* Memory for an engine, and its end. */
void *fixture_memory(size_t bytes);
void fixture_memory_free(void *memory, size_t bytes);
/* @change may alter the configuration of every node; NULL: defaults (max-lease 60 s, T_att 1 s). */
struct fixture *fixture_new(unsigned n, void (*change)(struct engine_config *cfg));
/* The same, but only nodes 1 to @masters vote, and that may change: fixture_change_masters(). */
struct fixture *fixture_new_masters(
	unsigned n, unsigned masters, void (*change)(struct engine_config *cfg));
/* For @change: one slot instead of 64; T_att of 100 ms, and 400 ms for an operation; both. */
void fixture_one_slot(struct engine_config *cfg);
void fixture_short_attempts(struct engine_config *cfg);
void fixture_quick_slot(struct engine_config *cfg);
enum { FIXTURE_KEY_BYTES = 16 };
void fixture_key_of_slot(const struct fixture *f, unsigned slot, char key[FIXTURE_KEY_BYTES]);
/* The first one from @i on, which is moved behind it. */
void fixture_next_key_of_slot(
	const struct fixture *f, unsigned slot, unsigned *i, char key[FIXTURE_KEY_BYTES]);
void fixture_free(struct fixture *f);
/* Deliver what is in the queue, and what that causes, until nothing moves. */
void fixture_settle(struct fixture *f);
/* Deliver one message; false: none. */
bool fixture_deliver_one(struct fixture *f);
/* One step of one node, though it may have more to do. Time stands still. */
void fixture_tick(struct fixture *f, unsigned id);
/* Move time in small steps, ticking and settling. */
void fixture_run_ms(struct fixture *f, uint64_t ms);
/* Crash: memory is lost. The node is away until fixture_restart(), which puts it into quarantine.
 */
void fixture_crash(struct fixture *f, unsigned id);
void fixture_restart(struct fixture *f, unsigned id);
void fixture_activate(struct fixture *f, unsigned id, uint64_t floor_n);
/* Crash and restart, wait T_wait, and ask the others (NODE_RESYNC). */
void fixture_resync(struct fixture *f, unsigned id);
/* All its slots vote, and it has made up for what it missed: the next master may restart. */
bool fixture_is_active(const struct fixture *f, unsigned id);
/* As fixture_resync(), and its clocks begin anew. */
void fixture_reboot(struct fixture *f, unsigned id);
/* This node acts by another configuration from now on, and talks to those that do so too. */
void fixture_config(struct fixture *f, unsigned id, const struct engine_members *m);
/* The same, but its links stay as they are, also to nodes that have not moved. */
void fixture_move(struct fixture *f, unsigned id, const struct engine_members *m);
/* The configuration after this one: @joined and @departed, 0: nobody. */
struct engine_members fixture_next(
	const struct engine_members *m, uint8_t joined, uint8_t departed);
/* Until all masters of @m that are up know what was granted before it; at most 5 s. */
void fixture_until_in_sync(struct fixture *f, const struct engine_members *m);
/* All nodes at once, masters that joined ask for what the others know. */
void fixture_config_all(struct fixture *f, const struct engine_members *m);
/* One step from *@m, which all nodes take, until the masters are in sync. 0: nobody. */
void fixture_change_masters(
	struct fixture *f, struct engine_members *m, uint8_t joined, uint8_t departed);
/* The configuration a node was started with. */
struct engine_members fixture_members(const struct fixture *f, unsigned id);
void fixture_settled(struct fixture *f, unsigned id);
/* The node is to stop (EV_STOP). */
void fixture_tell_to_stop(struct fixture *f, unsigned id);
/* For how long it has to stay then. */
uint64_t fixture_linger_ns(const struct fixture *f, unsigned id);
/* Nothing was heard of the others for a while (EV_MISSED). */
void fixture_missed(struct fixture *f, unsigned id);
/* Cut or mend both directions. */
void fixture_cut(struct fixture *f, unsigned a, unsigned b, bool cut);
void fixture_link(struct fixture *f, unsigned a, unsigned b, bool up);
/* Cut both directions, and both nodes notice. */
void fixture_sever(struct fixture *f, unsigned a, unsigned b);
void fixture_pause(struct fixture *f, unsigned id, bool paused);
/* Each message takes @way_ms from now on, and all nodes measure that by locks of other keys. */
void fixture_move_apart(struct fixture *f, unsigned way_ms);

/* Lose requests (or the replies to requests) of a type between two nodes; 0: any. */
void fixture_lose(struct fixture *f, unsigned from, unsigned to, enum msg_type type);
void fixture_lose_reply(struct fixture *f, unsigned from, unsigned to, enum msg_type type);
/* The same, but they arrive at fixture_let_go(). */
void fixture_delay(struct fixture *f, unsigned from, unsigned to, enum msg_type type);
void fixture_delay_reply(struct fixture *f, unsigned from, unsigned to, enum msg_type type);
/* No more rules; what was delayed is delivered. */
void fixture_let_go(struct fixture *f);
/* What was delayed of this type, and replies to it, is delivered; rules stay. */
void fixture_let_go_of(struct fixture *f, enum msg_type type);
void fixture_status(struct fixture *f, unsigned id, enum node_status status);
void fixture_ceiling(struct fixture *f, unsigned id, uint64_t n);
void fixture_cancel(struct fixture *f, unsigned id, uint64_t tag);
void fixture_end_wait(struct fixture *f, unsigned id, uint64_t tag);
/* The grant is dropped, and another reply is to come (EV_REGRANT). */
void fixture_regrant(struct fixture *f, unsigned id, uint64_t tag);
/* The result has reached whoever asked (EV_TAKEN). */
void fixture_taken(struct fixture *f, unsigned id, uint64_t tag);
/* A message out of nowhere. */
void fixture_msg(struct fixture *f, unsigned from, unsigned to, struct msg m);
/* Master @id promises a ballot to a rival, who never writes. */
void fixture_promise_to_rival(struct fixture *f, unsigned id, const char *key);
struct engine_stats fixture_stats(const struct fixture *f, unsigned id);

/* Begin an operation at a node; returns its tag. */
uint64_t fixture_op(struct fixture *f, unsigned id, struct op_request r);
uint64_t fixture_lock(
	struct fixture *f, unsigned id, const char *key, const char *value, uint32_t ttl_ms);
uint64_t fixture_lock_wait(struct fixture *f, unsigned id, const char *key, const char *value,
	uint32_t ttl_ms, uint64_t wait_ms);
/* The outcome when the longest time of an operation is over: it takes that where masters are away.
 */
enum outcome fixture_lock_at_last(
	struct fixture *f, unsigned id, const char *key, const char *value, uint32_t ttl_ms);
/* Move time until the operation has ended, by 5 s at most. */
enum outcome fixture_await(struct fixture *f, uint64_t tag);
/* LOCK ... IDEMPOTENT; @wait_ms of 0: without WAIT. */
uint64_t fixture_lock_idempotent(struct fixture *f, unsigned id, const char *key, const char *value,
	uint32_t ttl_ms, uint64_t wait_ms);
/* Locked, or the test fails. */
void fixture_lock_ok(
	struct fixture *f, unsigned id, const char *key, const char *value, uint32_t ttl_ms);
/* The same, and master @absent neither votes nor hears of it. Ends all rules (fixture_let_go()). */
void fixture_lock_missed_by(struct fixture *f, unsigned id, unsigned absent, const char *key,
	const char *value, uint32_t ttl_ms);
uint64_t fixture_release(struct fixture *f, unsigned id, const char *key, const char *value);
uint64_t fixture_extend(
	struct fixture *f, unsigned id, const char *key, const char *value, uint32_t ttl_ms);
uint64_t fixture_update(
	struct fixture *f, unsigned id, const char *key, const char *value, const char *new_value);
uint64_t fixture_read(struct fixture *f, unsigned id, const char *key, bool quorum);
/* The result of an operation; NULL: not answered yet. */
const struct fixture_result *fixture_result(const struct fixture *f, uint64_t tag);
/* The same; fails the test when there is none. */
const struct result *fixture_reply(const struct fixture *f, uint64_t tag);
/* Answered already, and OK. */
bool fixture_is_ok(const struct fixture *f, uint64_t tag);
/* The outcome, after at most 100 ms of back-off among rivals; fails the test when there is none. */
enum outcome fixture_outcome(struct fixture *f, uint64_t tag);
/* This node's own copy has the key with this value. */
void fixture_assert_copy(struct fixture *f, unsigned id, const char *key, const char *value);
