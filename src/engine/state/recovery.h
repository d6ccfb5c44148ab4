/* What a master learns from others: of whole slots, of single keys, of old promises
 * (protocol.md 2.8, 2.11). */
#pragma once

#include "engine/memory/map.h"
#include "engine/memory/wheel.h"
#include "engine/state/events.h"

enum { PEERS_MAX = MASTERS_MAX + 1 /* the masters, and one that was until the last change */ };

enum {
	PROBES_MAX = 1024, /* entries that the other masters are asked about at one time */
	SLOT_JOBS = 8,     /* slots worked on at one time */
};

enum slot_state {
	SLOT_SILENT, /* this node knows nothing of the slot */
	SLOT_LEARNS, /* it asks the masters, to vote for the first time since its start */
	SLOT_KEPT,  /* it voted until the masters changed, and votes when it has asked the others */
	SLOT_VOTES, /* it refuses every lock that a client may believe in */
	SLOT_RETIRED, /* it voted until a change took its vote, and reports what it knew */
	SLOT_COPIES,  /* a replica has a whole copy, and follows the log */
};

enum job_kind : uint8_t {
	JOB_LEARN,   /* LEARNS, KEPT: learn what the others hold, then vote. RETIRED: get ready to
			report */
	JOB_FORGET,  /* this node is no master any more */
	JOB_COMPARE, /* VOTES: find locks that were missed, and copies that the others let go */
};

/* In the order in which a job passes through them. */
enum job_state : uint8_t {
	JOB_NONE,
	JOB_CLEARING, /* drops what is not this master's own memory, and settles its promises */
	JOB_ASKING,
	JOB_WEIGHING, /* some have not reported: does any key depend on them? */
	JOB_SETTLING, /* decides what becomes of each key */
	JOB_COVERING, /* waits until the ceiling is durable above all that was reported */
	JOB_ENDING,   /* ends what was over while it waited for that */
};

/* One master's report on a slot, as far as it has come. */
struct pull {
	uint64_t req;      /* of the question out; 0: none */
	uint64_t asked_ns; /* slow clock */
	uint64_t due_ns;   /* slow clock: ask, or ask again */
	uint64_t cursor;
	uint16_t key_bytes;
	bool silent;                /* it has not reported when asked, ... */
	bool forgot;                /* ... and has nothing to report */
	uint8_t key[KEY_MAX_BYTES]; /* last key reported, when the report was cut at its hash */
};

/* Work on one slot. */
struct slot_job {
	enum job_state state;
	enum job_kind kind;
	bool keeps;    /* LEARN: this master's own entries count as a report */
	bool gives_up; /* LEARN: nobody can report; vote when the slot is empty */
	bool open;     /* CLEARING: a promise has not been settled yet. COVERING: it has to wait */
	bool was_full; /* CLEARING: a report has found no room */
	uint16_t slot;
	uint16_t finished;                /* bit per master index: its report is complete */
	uint64_t floor_n;                 /* of the slot, the highest reported */
	uint64_t cover_n;                 /* highest n of any entry reported */
	uint64_t cursor;                  /* CLEARING, SETTLING: hash to go on from */
	uint64_t begun_ns, rest_until_ns; /* slow clock */
	uint64_t news_ns;   /* slow clock: the last report was complete, or the questions began */
	uint16_t key_bytes; /* not 0: of the keys with the hash of the cursor, ... */
	uint8_t key[KEY_MAX_BYTES]; /* ... those before this one are done */
	struct pull pulls[PEERS_MAX];
};

/* The `req` of a verification holds, from the lowest bit on: the index of its probe, the round, the
 * time of req_stamped(), and PROBE_REQ. */
enum { PROBE_ROUND_SHIFT = 16, PROBE_ROUND_MASK = (1 << 20) - 1 };

/* What the other masters have answered about one entry: promise.c. */
struct probe {
	struct ballot uid;
	uint32_t lease; /* arena reference, 0: free */
	uint32_t round;
	uint16_t good;  /* masters that are sealed and do not hold it */
	uint16_t holds; /* masters that do */
	uint32_t next_free;
};

enum repair_state {
	REPAIR_FREE,
	REPAIR_LATER, /* the master has missed a lock a moment ago, and waits */
	REPAIR_CHECK, /* it asks whether enough others hold it, and still votes */
	REPAIR_WAIT, /* it does not vote on the key, until its earlier answers cannot count any more
		      */
	REPAIR_ASK,  /* it asks what the others hold now */
};

/* A lock or a value that other masters hold and this one lacks: repair.c. */
struct repair {
	struct wheel_link wheel; /* must be first */
	uint64_t due_ns;         /* slow clock */
	uint64_t begun_ns;
	uint64_t end_ns;     /* ASK: the latest end that was reported */
	uint64_t released_n; /* of the latest instance whose RELEASE has come meanwhile */
	uint64_t hash;
	struct ballot found;    /* a comparison has met this instance: its promises count, too */
	struct version missed;  /* another master has this version, and another value */
	struct version written; /* CHECK: the latest of such versions among the answers */
	struct ballot uid;
	uint32_t block; /* the key, arena */
	uint32_t round; /* counts questions: answers to older ones are not ours */
	uint32_t next_free;
	uint16_t key_bytes;
	uint16_t asked, answered;
	uint8_t state;
	bool again;      /* another lock or write may have come since it asked */
	uint8_t reports; /* CHECK: of a lock */
	uint8_t holders; /* CHECK: of `found`, as a lock or a promise */
	uint8_t writers; /* CHECK: masters that have accepted `written` */
	uint8_t tries;   /* CHECK */
	bool unsaid;     /* CHECK: a master could not report, or has another lock */
	bool of_pass;
	bool rival; /* LATER: enough others hold it, but this master has promised it to a rival */
};

struct recovery {
	uint8_t slot_state[SLOTS_MAX]; /* enum slot_state */
	bool slot_voted[SLOTS_MAX];    /* since this node is a master: what it holds may be shown */
	bool slot_reports[SLOTS_MAX];  /* KEPT, RETIRED: its promises are settled, so it can report
					*/
	uint16_t slots_mine, slots_voting;
	uint16_t next_learn, next_forget, next_compare; /* slots to be taken up next */
	uint16_t learn_first; /* a client, or another master, waits for this slot; NO_SLOT */
	bool in_background;   /* a new master recovers, or compares after that */
	bool restarted;       /* SILENT slots are to be learnt */
	bool restored;        /* this master was in sync with the present masters when it stopped */
	bool gave_up; /* all that was granted before the start has ended: gave_up_n is the floor */
	uint64_t gave_up_n;
	bool report_waited_for; /* learn_first was asked for by another master */
	bool forgetting;        /* RETIRED slots are to be emptied */
	bool compare_wanted;    /* this master may have missed something */
	bool comparing;
	bool left_promises; /* a comparison had too few links to repair them; until the next link */
	bool was_full; /* a repair has found no room in the table since this comparison began */
	uint64_t mending_until_ns; /* slow clock: so long at most, the next change of the masters
				    * waits for the comparison after the last one */
	uint64_t compared_ns;      /* slow clock; not 0: since then all slots are compared */
	uint64_t compare_after_ns; /* slow clock; not before: the last pass left something out */
	uint64_t probes_full_ns;   /* slow clock: the last free probe was taken, or a link came up
				      since */
	uint64_t due_ns;           /* slow clock; UINT64_MAX: nothing to do */
	uint64_t job_seq;
	uint64_t dissolved_before; /* stats.dissolved when this comparison began */
	struct slot_job jobs[SLOT_JOBS];
	uint8_t *sync_body; /* of the report in this step's effects */
	struct probe probes[PROBES_MAX];
	uint32_t probe_free;
};

struct repairs {
	uint8_t *pool;
	struct map map;
	struct wheel wheel; /* slow clock */
	uint32_t free, touched, used;
	uint32_t of_pass; /* begun by the comparison that runs */
};
