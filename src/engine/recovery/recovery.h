/* What a master asks others: about whole slots, single keys and old promises. */
#pragma once

#include "engine/replica/replica.h"

enum {
	AGAIN_PARTS = 4, /* a master that cannot report yet is asked again after T_att over this */
	REST_PARTS = 16, /* a job that waits looks again after T_att over this */
};

/* The `req` of a slot's question holds, from the lowest bit on: the master asked, the job, the
 * number of the question, and the time of req_stamped(). */
enum {
	REQ_JOB_SHIFT = 8,
	REQ_SEQ_SHIFT = 16,
	REQ_TIME_SHIFT = 36,
	REQ_TIME_MASK = (1 << 27) - 1, /* ms: 37 hours; no message lives longer than T_msg */
};

static inline uint64_t req_unstamped(uint64_t req)
{
	return req & ((UINT64_C(1) << REQ_TIME_SHIFT) - 1);
}

/* Add the slow clock to @req. A question may be repeated, and each answer brings back the time of
 * its own one. */
static inline uint64_t req_stamped(const struct engine *e, uint64_t req)
{
	return req_unstamped(req) | (e->now.slow_ns / NS_PER_MS & REQ_TIME_MASK) << REQ_TIME_SHIFT;
}

/* The time that a copy has at least, if the answer to @req reports @remaining_ns. It counts from
 * the question: else the masters would add the way of each answer to one another's ends, and a
 * lease might never end. */
static inline uint64_t time_left_ns(const struct engine *e, uint64_t req, uint64_t remaining_ns)
{
	uint64_t age_ms = (e->now.slow_ns / NS_PER_MS - (req >> REQ_TIME_SHIFT)) & REQ_TIME_MASK;
	uint64_t age_ns = age_ms * NS_PER_MS + e->now.slow_ns % NS_PER_MS;
	return remaining_ns > age_ns ? remaining_ns - age_ns : 0;
}

/* ---- recovery.c: whole slots ---- */
void recovery_init(struct engine *e);
/* Learn every slot that does not vote: the master has restarted and T_wait is over. */
void recovery_restart(struct engine *e);
/* Vote without reports: all that this master granted before its start is over, or it never granted
 * anything. */
void recovery_give_up(struct engine *e, uint64_t floor_n);
void recovery_stop(struct engine *e);
/* This node is no master any more. It keeps its memory for those that learn. */
void recovery_retire(struct engine *e);
/* A configuration came. @changed: its masters differ; @voted: this node was one of them. */
void recovery_config(struct engine *e, bool voted, bool changed);
/* All masters vote by the new configuration: this node may forget what it kept for them. */
void recovery_settled(struct engine *e);
void recovery_answer(struct engine *e, unsigned from_index, const struct msg *m);
void recovery_link(struct engine *e, unsigned index, bool up);
void recovery_ceiling(struct engine *e);
void recovery_tick(struct engine *e);

/* 1 if this master's own memory counts as a report. That of a master which the change has added
 * does not. */
static inline unsigned own_report(const struct engine *e, const struct slot_job *j)
{
	return j->keeps && e->cfg.joined != e->cfg.self;
}

/* ---- compare.c: slots that vote ---- */
/* This master may have missed something: compare its locks with those of others. */
void recovery_compare(struct engine *e);
unsigned compare_needs(const struct engine *e);
void compare_ask(struct engine *e, struct slot_job *j);
/* Take in an entry of the report that answers @req. */
void compare_entry(struct engine *e, uint64_t hash, const struct sync_entry *s, uint64_t req);
void compare_settle(struct engine *e, const struct slot_job *j, uint32_t ref);
/* End the comparison if all its slots and keys are through. */
void compare_finish(struct engine *e);

/* ---- recovery_queue.c: jobs on slots ---- */
/* There is work at that time, or before it. */
void recovery_look_at(struct engine *e, uint64_t at_slow_ns);
/* A client waits for this slot: learn it before the others. */
void recovery_first(struct engine *e, uint16_t slot);
/* Another master waits for the report of this one. */
void recovery_report_first(struct engine *e, uint16_t slot);
/* Compare once more, T_wait later: a key could not be repaired. */
void recovery_compare_again(struct engine *e);
/* A repair that the comparison began has ended. */
void recovery_repair_ended(struct engine *e);
bool slot_is_mine(const struct engine *e, unsigned slot);
bool slots_all_vote(const struct engine *e);
/* The master decides on the slot's entries, and votes soon. */
bool slot_is_settled(const struct engine *e, uint16_t slot);
void slot_job_begin(struct engine *e, struct slot_job *j, enum job_kind kind, uint16_t slot);
/* Send SYNC for the next page of the report of @master. */
void slot_job_ask(struct engine *e, struct slot_job *j, unsigned master);
/* Give the free job @j the next slot. False: there is none. */
bool slot_job_take(struct engine *e, struct slot_job *j);
/* True for a new master while the others are a majority without it. It must not hold up their
 * clients, so it learns one slot at a time, with rests. */
bool recovery_is_paced(const struct engine *e);
bool slot_jobs_have_place(const struct engine *e);
void slot_jobs_make_room(struct engine *e);

/* ---- learn.c: what reports make of a key ---- */
/* Take in what another master reports of a key. False: no room. */
bool learn_entry(
	struct engine *e, const struct slot_job *j, uint64_t hash, const struct sync_entry *s);
/* Could the reports of @missing more masters make the entry, or its rival, a lock? */
bool learn_depends(
	const struct engine *e, const struct slot_job *j, uint32_t ref, unsigned missing);
/* True if the reports so far show that the key is free, or that a confirmed lock holds it. */
bool learn_is_plain(const struct engine *e, const struct slot_job *j, uint32_t ref);
/* Enough masters have reported: decide whether the key is held, free or in doubt. */
void learn_settle(struct engine *e, const struct slot_job *j, uint64_t hash, uint32_t ref);

/* ---- repair.c: single keys ---- */
void repairs_init(struct engine *e);
map_hash_fn repair_hash;
/* Is there room for as many as a few reports can bring? */
bool repairs_have_room(const struct engine *e);
/* Other masters may hold this key, and this one does not: ask them in a moment. */
void repair_later(struct engine *e, uint64_t hash, struct bytes key);
/* The same when only a client says so. Clients get a part of the room, for they may be wrong. */
void repair_hinted(struct engine *e, uint64_t hash, struct bytes key);
/* Other masters may have accepted this write. If this one lacks it, ask them in a moment. */
void repair_value(struct engine *e, uint64_t hash, struct bytes key, struct ballot uid,
	struct version vb, struct bytes value);
/* Would the repair of this key, which does not vote, bring that instance back? */
bool repair_is_of(const struct engine *e, uint64_t hash, struct bytes key, struct ballot uid);
/* The same for an instance before @n. */
bool repair_is_before(const struct engine *e, uint64_t hash, struct bytes key, uint64_t n);
/* An attempt to lock this key has been given up: it may have kept a repair waiting. */
void repair_rival_gone(struct engine *e, uint64_t hash, struct bytes key);
/* This instance is released: no repair stops the vote for it, or for an earlier one. */
void repair_released(struct engine *e, uint64_t hash, struct bytes key, struct ballot uid);
/* Another master has reported a lock that this one lacks. */
void repair_found(struct engine *e, uint64_t hash, const struct sync_entry *s);
/* End the repair of this entry. Returns the entry if the key is still in doubt, else 0. */
uint32_t repair_stop(struct engine *e, uint64_t hash, uint32_t ref);
/* Another master holds the same instance as @l: take over its end, if that is later. */
void repair_end(struct engine *e, struct lease *l, const struct sync_entry *s);
/* After repair_end(): true if it has left a later @end_ns, which a third master may vouch for. */
bool end_is_open(const struct engine *e, const struct lease *l, uint64_t end_ns);
void repair_answer(struct engine *e, unsigned from_index, const struct msg *m);
/* This node is no master any more: the next ticks give up all repairs. */
void repairs_end(struct engine *e);
/* @l goes during its verification. The reason for that may have been a renewal: of this lock, if it
 * has run out, or of the next one. */
void repair_unverified(struct engine *e, uint64_t hash, const struct lease *l);
void repairs_tick(struct engine *e);

/* ---- promise.c: promises that nobody confirms, and locks to verify ---- */
void promises_init(struct engine *e);
/* The time of such an entry has come: ask the coordinator, then the other masters. */
void promise_due(struct engine *e, uint32_t ref);
/* Ask the other masters at once whether they hold this lock. */
[[gnu::cold]] void promise_verify_now(struct engine *e, uint32_t ref);
/* The same, but their later ends are not taken over. */
[[gnu::cold]] void promise_verify_for_waiter(struct engine *e, uint32_t ref);
/* True if all probes are in use, but one is worth a wait: they were taken lately, or are yet to
 * be asked again. */
bool promise_probe_is_near(const struct engine *e);
/* A young lock or promise: if its coordinator may be gone, let the other masters vote for it, too.
 */
void promise_pass_on(struct engine *e, uint32_t ref);
/* Ask the coordinator alone. */
void promise_ask(struct engine *e, uint32_t ref);
/* The same, where the attempt may still run: the coordinator need not search all that do. */
void promise_ask_if_aborted(struct engine *e, uint32_t ref);
/* The masters have changed: earlier answers do not count. */
void promises_forget_answers(struct engine *e);
/* A master asks this coordinator with QUERY. */
void promise_query(struct engine *e, uint8_t from, const struct msg *m);

/* ---- promise_answer.c ---- */
void promise_answer(struct engine *e, unsigned from_index, const struct msg *m);

/* ---- expiry.c ---- */
/* Look at entries whose time has come, a bounded number. */
void leases_tick(struct engine *e);
