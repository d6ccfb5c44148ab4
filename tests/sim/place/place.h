/* place: short scripts on real engines, in which each fault strikes at a chosen point instead of at
 * random. A run is a scenario and a plan. The same scenario and plan give the same run. */
#pragma once

#include "../sim.h"

#include <setjmp.h>

/* ---- points.c: where a fault can strike ---- */

/* The nth message of a kind on a link, or the nth event of a kind that a node has handled. Unlike a
 * running number this name outlives most changes of the engine. */
struct point {
	uint8_t kind; /* enum point_kind */
	uint8_t from; /* 0: an event of node @to */
	uint8_t to;
	uint8_t reserved;
	uint32_t nth; /* from 1 on */
};

enum point_kind {
	POINT_MSG = 0,     /* + enum msg_type */
	POINT_REPLY = 16,  /* + type of the request */
	POINT_LETTER = 32, /* + enum config_msg_kind: control threads agree on the masters */
	POINT_STORED = 39, /* of that agreement; events of a node only, as all that follow */
	POINT_OP = 40,     /* + enum op_kind */
	POINT_EVENT = 50,  /* + enum event_type */
	POINT_NONE = 63,   /* no fault strikes there */
	POINT_KINDS = 64,
};

enum { POINTS_MAX = 16384, POINT_TEXT_MAX = 48 };

const char *point_text(struct point p, char ret[POINT_TEXT_MAX]);
/* Reads "RELEASE 2->3 #1" or "node 2 tick #4"; returns what follows, NULL if it is neither. */
const char *point_parse(const char *text, struct point *ret);

static inline bool point_is_event(struct point p)
{
	return p.from == 0;
}

/* ---- faults.c: what can happen at a point ---- */

enum fault_kind {
	/* to a message */
	LOST,
	LATE,  /* messages of the next round pass it */
	LATER, /* it arrives just before it would be too old */
	TWICE,
	ECHO,  /* it arrives at once, and again just before it would be too old */
	DEAF,  /* it is lost, and so is all that follows on this link for one attempt-time */
	MUTED, /* it is lost, and so is all of its kind on this link for 2.25 attempt-times */
	OLD,   /* it arrives when it is too old: only a broken rule accepts it */
	RESET, /* its link breaks, with all that is under way, and is made again at once */
	/* to a node that has handled an event */
	CRASH,     /* the node loses its memory and starts again at once */
	GONE,      /* the node ends, and does not start again before the end of the script */
	STOP,      /* the node stops in good order and starts again at once */
	PAUSE,     /* for 1.25 of the longest lease */
	NAP,       /* for 0.8 attempt-times */
	CUTOFF,    /* no message to or from the node for 2.25 attempt-times */
	UNLINKED,  /* the links of the node break, and are made again after 2.25 attempt-times */
	HEARS_NOT, /* no message to the node for 2.25 attempt-times */
	HELD,      /* what the node sends is held back for 0.8 attempt-times */
	HANGUP,    /* its clients lose their connections, and ask other nodes */
	SLOW,      /* until the end, what is sent to the node takes most of an attempt-time */
	FULL,      /* until the end, or a restart, the node cannot raise its ballot ceiling */
	FAULT_KINDS,
};

/* No master makes up for these before the next request: their simulated links lose messages without
 * breaking, or a client or the disk is gone. A bit per kind. */
enum {
	UNNOTICED = 1 << LOST | 1 << DEAF | 1 << MUTED | 1 << OLD | 1 << PAUSE | 1 << CUTOFF |
		    1 << HEARS_NOT | 1 << HANGUP | 1 << SLOW | 1 << FULL,
};

enum { PLAN_MAX = 4, PLAN_TEXT_MAX = PLAN_MAX * (POINT_TEXT_MAX + 12) };

struct placed {
	struct point at;
	uint8_t kind; /* enum fault_kind */
};

struct plan {
	unsigned n;
	struct placed f[PLAN_MAX];
};

const char *fault_name(enum fault_kind kind);
/* What it does, for --list. */
const char *fault_story(enum fault_kind kind);
/* FAULT_KINDS: there is none of that name. */
enum fault_kind fault_named(const char *name, size_t len);
bool fault_fits(enum fault_kind kind, struct point p);
const char *plan_text(const struct plan *p, char ret[PLAN_TEXT_MAX]);
/* Reads "POINT:FAULT, POINT:FAULT" or "none". Returns NULL, or the part that is wrong. */
const char *plan_parse(const char *text, struct plan *ret);

/* Hooks of the simulator (struct schedule). */
struct fate fault_message(struct world *w, unsigned from, unsigned to, const struct msg *m);
struct fate fault_letter(struct world *w, unsigned from, unsigned to, const struct config_msg *m);
void fault_stepped(struct world *w, unsigned id, const struct event *ev);
void fault_agreed(struct world *w, unsigned id, const struct config_msg *m);
/* No message reaches the node for so long, nor any of its messages another one if @both_ways. */
void fault_cut_off(struct world *w, unsigned id, bool both_ways, uint64_t ns);
/* One direction of a link loses all messages for so long. */
void fault_drop(struct world *w, unsigned from, unsigned to, uint64_t ns);
/* The link between two nodes breaks, and is made again later. */
void fault_break_link(struct world *w, unsigned a, unsigned b, uint64_t ns);
/* The links of the node break, and are made again later. */
void fault_unlink(struct world *w, unsigned id, uint64_t ns);
/* The node cannot raise its ceiling until its disk is mended. No effect on the first release. */
void fault_fill_disk(struct node *n);
bool fault_disk_is_full(const struct node *n);
void fault_mend_disk(struct world *w, unsigned id);

/* ---- scenarios.c, moments/ ---- */

enum deed {
	END,
	/* of a client, one after another */
	LOCK,
	LOCK_WAIT,
	VANISH, /* LOCK_WAIT from a machine that is gone: nobody takes the grant */
	TAKE,   /* LOCK IDEMPOTENT with the value of before, if the client may have lost the lock */
	REPEAT, /* LOCK IDEMPOTENT by the holder, as if its answer was lost */
	RETAKE, /* the same, and the lease ends after `ttl`, also if that is earlier */
	RELOCK, /* LOCK with the value that the client has just released */
	EXTEND, /* once; with `until`: every `every` ms */
	KEEP,   /* EXTEND, if the client may have lost the lock */
	RELEASE,
	STRAY, /* RELEASE with a value that nobody has locked with */
	UPDATE,
	SHORTEN, /* UPDATE that ends the lease after `ttl`, also if that is earlier */
	READ,
	WAITFOR,
	WAITRELEASE,
	WRITE,   /* UPDATE of a value that the client has read */
	UNDO,    /* the same, and the new value is the one that the lock was taken with */
	VOID,    /* RELEASE by the value that the client has just written over */
	INHERIT, /* EXTEND by the value that the client has read, which makes it a holder */
	BREAK,   /* RELEASE by the token that the client has read, when its holder is gone */
	EVICT,   /* RELEASE by the value that the client has read, whatever its holder does */
	/* of an operator, one after another */
	SETNODES, /* at `node`: the masters, with `joins` and without `leaves`, and `replicas` */
	RESTART,  /* the node is killed, and starts again after `ttl` */
	WIPE,     /* the same, and its state file is lost */
	SHUTDOWN, /* the node stops in good order, and starts again; with `ttl`: after that, and not
		   * before all masters vote */
	LINGER,   /* as SHUTDOWN with `ttl`, and the node lingers before it stops */
	ISOLATE,  /* no message to or from the node for `ttl` */
	UNPOWER,  /* the same, and the others are to do without it after one attempt-time */
	UNLINK,   /* the links of the nodes in `leaves` break, and are made again after `ttl` */
	SEVER,    /* the same for the links between the node and those; the others do without */
	DROP,     /* what the node sends to those is lost for `ttl`, and the links stay */
	DELAY,    /* the same, but it arrives after that time */
	SUSPEND,  /* the node stands still for `ttl`, and so does its slow clock */
	WALL,     /* the wall clock of the node is set forward by `ttl` seconds */
};

enum { WAIT_MS = 9000 /* of LOCK_WAIT */, VANISH_MS = 1000 };

enum { OPERATOR = CLIENTS_MAX, OPERATOR_2, OPERATOR_3, ACTORS };

struct act {
	uint16_t at;  /* ms from the start, at the earliest */
	uint8_t who;  /* a client or an operator */
	uint8_t what; /* enum deed */
	uint8_t node;
	uint16_t ttl;  /* ms, unless said otherwise */
	uint8_t again; /* LOCK: how often the client repeats it after a refusal */
	uint8_t key;
	uint8_t every;                   /* ms */
	uint16_t until;                  /* ms from the start */
	uint16_t wait_ms;                /* of LOCK_WAIT; 0: WAIT_MS */
	uint8_t joins, leaves, replicas; /* a bit per node */
};

/* Most scripts have this attempt-time. What takes one or two of them then passes for quick, so some
 * have that of a server. */
enum { SHORT_ATTEMPT_MS = 50, SERVER_ATTEMPT_MS = 1000 };

enum drawn { WRITTEN, DRAWN_ANY, DRAWN_BROKEN_LINK, DRAWN_REST };

struct scenario {
	const char *name, *story;
	uint16_t ms;             /* length of the script */
	uint16_t faults_ms;      /* no fault strikes later than that; 0: at any time */
	uint16_t faults_from_ms; /* nor earlier than that */
	uint8_t masters;         /* 0: 3 */
	uint8_t nodes;           /* 0: the masters only */
	uint8_t slots;           /* 0: 1 */
	uint8_t delay_ms;        /* of a message; 0: 1 */
	uint8_t slow_nodes;      /* a bit per node whose clock runs slow; the others run fast */
	uint8_t far;             /* messages to and from this node take 2.5 ms more */
	uint8_t away;     /* without a fault free keys can be locked while this node is away */
	uint8_t full;     /* the disk of this node is full from the start */
	uint8_t small;    /* the table of this node has room for one entry */
	bool membership;  /* the masters change, or there are replicas */
	uint32_t without; /* a bit per fault_kind that is not placed: too few masters would be left
			   * that know the lock */
	bool varied;      /* not as it is written: variants.c */
	bool last_words;  /* messages under way arrive, also if their node dies or their link breaks
			   */
	bool by_options;  /* a node that has lost its file begins in epoch 1 */
	bool keeps;       /* no EXTEND or RELEASE may fail for one fault that spares its node */
	bool rests;       /* all masters must agree when the clients are idle: rest.c */
	bool exact;       /* it has no variants */
	uint8_t drawn;    /* its variants are scripts of their own: enum drawn */
	uint16_t older;   /* a bit per node that runs the first release */
	bool upgraded;    /* they start again with the present one */
	bool unslewed;    /* BOOTTIME runs like RAW; else it differs by 5 % */
	uint16_t attempt_ms;            /* 0: SHORT_ATTEMPT_MS */
	uint16_t max_lease_ms;          /* 0: 400 */
	int8_t behind_s[NODES_MAX + 1]; /* by node: its wall clock is behind by so much */
	const struct act *acts;
};

/* The last one of each list has no name. */
extern const struct scenario scenarios[], queue_moments[], recovery_moments[], write_moments[];

static inline unsigned scenario_masters(const struct scenario *s)
{
	return s->masters != 0 ? s->masters : 3;
}

/* What follows from the acts of a scenario. */
struct traits {
	unsigned keys;
	bool replicas, changes, waiters, stops, lingers, undoes;
};

/* ---- drawn.c ---- */

enum { ACTS_MAX = 24 };

/* Draws the cluster of @s, and its @acts. */
void scenario_draw(struct prng *rng, struct scenario *s, struct act acts[ACTS_MAX]);

/* ---- variants.c ---- */

/* The same number gives the same variant; 0: @s itself. Valid until the next call. */
const struct scenario *scenario_variant(const struct scenario *s, uint32_t number);
/* A variant may have a moment at which a single fault does what protocol.md 4 describes. If this is
 * one, the run is crowded. To be called before @fault strikes node @id. */
void variant_node_struck(struct world *w, unsigned id, enum fault_kind fault);
/* Notes what else of that section excuses a wait: a node misses a change of the masters, or a
 * master begins a lease late. To be called when the trouble of @f has begun. */
void variant_struck(const struct world *w, struct placed f);

/* ---- names.c ---- */

/* Goes through all lists, from scenarios[0] on. NULL: @s is the last one. */
const struct scenario *scenario_after(const struct scenario *s);
/* Reads a name up to a comma or the end. NULL: there is no such scenario. */
const struct scenario *scenario_named(const char *name);
/* @s, in which the @older nodes run the first release. Valid until the next call. */
const struct scenario *scenario_mixed(const struct scenario *s, uint16_t older, bool upgraded);

/* ---- script.c: clients and operators do what the scenario says ---- */

/* Hooks of the simulator. */
void script_wake(struct world *w, unsigned client);
void script_operate(struct world *w);
void script_begin(struct world *w);
struct traits script_traits(const struct scenario *s);
/* Has an operator anything left to do? */
bool script_operates(void);
/* Operators repeat each SETNODES that they have begun. True: none is left. */
bool script_finish_changes(struct world *w);

/* ---- run.c ---- */

/* A time in which something was out of order. */
enum trouble_kind {
	TROUBLE_JOIN,    /* masters join, or replicas change */
	TROUBLE_LEAVE,   /* a master leaves, and takes its copy of each lock with it */
	TROUBLE_RESTART, /* planned: LINGER, or SHUTDOWN with `ttl` */
	TROUBLE_FAULT,
};

struct trouble {
	uint64_t begin, end;
	uint64_t aftermath_ns; /* waiters may wait so much longer: variants.c */
	enum trouble_kind kind;
};

/* Until then messages of this kind are lost on this link. */
struct muted {
	uint64_t until;
	uint8_t kind, from, to;
};

enum { TROUBLES_MAX = 16 };

/* What is known of the run that is under way. */
struct run {
	const struct scenario *scenario;
	struct traits traits;
	const struct plan *plan;
	uint64_t start; /* 0: the cluster is still being built */
	unsigned points;
	unsigned struck;      /* how many faults of the plan have struck */
	unsigned last_struck; /* index of the last point at which one did, + 1 */
	bool is_trunk;        /* it stands still at each point after that */
	bool may_merge;       /* it ends in a state that another run has been in */
	bool is_covered;      /* it was in such a state, and goes on to be compared */
	bool strayed;         /* and has come to another end than the run before it */
	bool merged;          /* it has ended in such a state */
	uint32_t touched;     /* a bit for each node that a fault has struck, or a message of it */
	uint64_t struck_at;   /* when the last fault struck */
	jmp_buf failed_check; /* where a failed check ends the run */
	/* script.c */
	unsigned next[ACTORS]; /* index in the scenario's acts */
	unsigned tries[ACTORS];
	bool tried[ACTORS];
	bool put_off[CLIENTS_MAX];
	bool refused;             /* a client was refused what it gets where nothing goes wrong */
	uint16_t masters[ACTORS]; /* by operator: those that it wants; a bit per node */
	unsigned change[ACTORS];  /* by operator: index of the trouble that its SETNODES is */
	unsigned striking;        /* index of the trouble that the last fault is */
	/* trouble.c */
	struct trouble trouble[TROUBLES_MAX];
	unsigned troubles;
	uint64_t extended_at[CLIENTS_MAX]; /* first EXTEND that succeeded after the last fault */
	/* A fault struck before the one before it was repaired, or nodes run the first release. */
	bool crowded;
	uint64_t leases_late_ns; /* a master may have begun a lease so late: variants.c */
	struct muted muted[PLAN_MAX];
	/* rest.c */
	bool has_died;  /* a placed fault has ended a node */
	bool unnoticed; /* a master may have missed messages, and has no reason to compare */
	/* The points that came by, in order. */
	uint16_t nth[POINT_KINDS][NODES_MAX + 1][NODES_MAX + 1];
	struct point point[POINTS_MAX];
};
extern struct run run;

/* Of the cluster that run_build() makes. */
unsigned scenario_nodes(const struct scenario *s, unsigned masters);
/* Builds the cluster of the scenario, with that many masters at least, and takes the snapshot with
 * which every run begins. Once in a process. */
void run_build(const struct scenario *s, unsigned masters, bool trace);
enum verdict_of_run run_plan(const struct plan *p);
/* The same in two steps. */
void run_begin(const struct plan *p);
enum verdict_of_run run_to_end(void);
/* Of the last run. */
uint64_t run_events(void);
uint64_t run_hash(void);
/* Prints what happened last. */
void run_print_trace(void);

/* ---- trunk.c: runs that share their beginning ---- */

/* To be called before the snapshot is taken. */
void trunk_build(void);
/* Begins the run with the faults of @p. It stands still at each later point. */
void trunk_begin(const struct plan *p);
/* Goes on to the next point. False: the run has ended. */
bool trunk_next(struct point *ret);
/* Of the trunk itself, when it has ended. */
enum verdict_of_run trunk_verdict(void);
/* From the point at which the trunk stands: runs to the end with the fault that has been added to
 * the plan there. Before the trunk goes on, the plan has to be what it was. */
enum verdict_of_run trunk_branch(void);
/* Called by the run. */
void trunk_stand(struct point p);

/* ---- seen.c: states that runs have been in ---- */

/* Room for 2^@bits states. Only the first call counts. Without one every run goes to its end. */
void seen_build(unsigned bits);
/* A trunk or a branch begins. */
void seen_begin(void);
/* Between two events of the script; at its end. True: the run can end. */
bool seen_before(struct world *w);
bool seen_at_end(struct world *w);

/* ---- trouble.c ---- */

/* To be called before it happens. Returns the index in run.trouble. */
unsigned trouble_begins(const struct world *w, enum trouble_kind kind);
void trouble_lasts(unsigned index, uint64_t ns);
void trouble_ends(const struct world *w, unsigned index);
/* A holder has extended its lock. */
void trouble_extended(const struct world *w, unsigned client);

#define LENIENCE_MAX ((UINT64_C(1) << 40) - 1)
/* How much the questions at the end will excuse. A run that passes with less has
 * passed for one with more. @more_faults: one may still strike. */
uint64_t trouble_lenience(const struct world *w, bool more_faults);
/* A hash of all else that the troubles so far do to the rest of the run. */
uint64_t trouble_print(const struct world *w);

/* ---- waits.c ---- */

/* True time by which the key is free of all leases that clients were told of, or may have got, in
 * answers before @before. */
uint64_t waits_held_until(const struct world *w, unsigned key, uint64_t before);
void waits_check(struct world *w);
/* Has a waiter had its answer too late? */
bool waits_were_long(const struct world *w);

/* ---- rest.c ---- */

/* A link is made anew @at that time. A server compares once more an attempt-time later. */
void rest_link_returns(struct world *w, unsigned a, unsigned b, uint64_t at);
/* A hook of the simulator. A server that has dropped a message compares. */
void rest_too_old(struct world *w, unsigned id);
void rest_struck(struct placed f);
void rest_check(struct world *w);

/* ---- ends.c ---- */
void ends_check(struct world *w);
