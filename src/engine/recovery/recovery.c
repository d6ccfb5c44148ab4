/* Work on whole slots (protocol.md 2.8). A slot that may lack something does not vote: after a
 * restart, when this node has become a master, and when the masters have changed. This master then
 * learns what the others hold (learn.c), makes its ceiling durable above it, and votes.
 *
 * The same walk takes a comparison (compare.c) through the slots, and empties those of a node that
 * is no master any more. */
#include <string.h>

#include "engine/recovery/recovery.h"

enum {
	KEEPS_PARTS = 64, /* AGAIN_PARTS where a slot has stopped for a change of the masters */
	PATIENCE = 4,     /* times T_att for a master that is slow, where a lock hangs on it */
	LINKS_PARTS = 8,  /* links come up within T_att over this */
	MENDING = 2,      /* times T_att: the next change waits for repairs that long */
};

void recovery_init(struct engine *e)
{
	for (unsigned i = 0; i < e->cfg.slots; i++)
		e->recovery.slots_mine += slot_is_mine(e, i);
	e->recovery.due_ns = UINT64_MAX;
	e->recovery.learn_first = NO_SLOT;
}

static void vote(struct engine *e, uint16_t slot)
{
	CHECK(!slot_votes(e, slot));
	/* The log of a master that kept its memory has no gap. */
	if (e->recovery.slot_state[slot] != SLOT_KEPT)
		log_break(e, slot);
	e->recovery.slot_state[slot] = SLOT_VOTES;
	e->recovery.slot_voted[slot] = true;
	e->recovery.slots_voting++;
	e->hooks->copied(e, slot);
	recovery_look_at(e, e->now.slow_ns);
}

/* Whatever was forgotten may be of the last moment. */
static void raise_floor(struct engine *e, uint16_t slot, uint64_t floor_n)
{
	tombs_raise_floor(&e->table.tombs, slot, floor_n, e->now.slow_ns);
}

/* ---- clearing: only this master's own memory is left, or nothing ---- */

/* False: a promise of before the change is open, and its coordinator has been asked. */
static bool clear(struct engine *e, const struct slot_job *j, struct gathered g)
{
	bool keeps = j->keeps || e->recovery.slot_state[j->slot] == SLOT_RETIRED;
	/* What a replica has copied since it was a master is not what it has to forget. */
	if (!keeps && j->kind == JOB_FORGET && (lease_at(e, g.ref)->flags & LEASE_COPY))
		return true;
	if (lease_at(e, g.ref)->flags & LEASE_IN_REPAIR)
		g.ref = repair_stop(e, g.hash, g.ref);
	if (g.ref == 0)
		return true;
	struct lease *l = lease_at(e, g.ref);
	/* A replica's copy may be of a released lock. It is still here if the masters have changed
	 * twice before this node, a new master, came to this slot. */
	if (!keeps || (l->flags & (LEASE_REPORTED | LEASE_SEALED | LEASE_COPY))) {
		lease_withdraw(e, g.hash, g.ref);
		return true;
	}
	/* Nothing else ends an entry before its slot votes, so there would never be room. */
	if (j->was_full && e->now.slow_ns >= l->end_ns) {
		e->stats.expired += lease_is_live(l);
		lease_end(e, g.hash, g.ref);
		return true;
	}
	learn_forget_reports(e, l);
	/* A coordinator that is away does not answer, but it may only act by the change later. */
	bool there = l->node == e->cfg.self || e->masters.linked[l->node];
	uint64_t patience_ns = there ? e->promise_ns : e->attempt_ns / AGAIN_PARTS;
	bool asked_in_vain = lease_held_ns(l, &e->now) >= 2 * e->promise_ns;
	if (!lease_is_live(l) || !(l->flags & LEASE_UNCONFIRMED) || asked_in_vain ||
		e->now.slow_ns >= e->masters.changed_ns + patience_ns)
		return true;
	promise_ask(e, g.ref);
	return false;
}

/* ---- asking ---- */

static uint16_t asked_by(const struct engine *e, const struct slot_job *j)
{
	return j->keeps ? peers_before(e) : e->masters.links_up;
}

/* Masters of before the change that are there and have not reported, but may. */
static uint16_t missing(const struct engine *e, const struct slot_job *j)
{
	bool away = e->now.slow_ns >= e->masters.changed_ns + PATIENCE * e->attempt_ns;
	uint16_t there = away ? 0 : e->masters.there_before, told = j->finished;
	/* Links to those who acted by the change long before are only coming up. */
	if (e->now.slow_ns < e->masters.changed_ns + e->attempt_ns / LINKS_PARTS)
		there |= all_before(e);
	/* Masters that start together all say for a moment that they have lost their memory. */
	for (unsigned i = 0; i < PEERS_MAX && e->recovery.slot_voted[j->slot]; i++)
		told |= (uint16_t)(j->pulls[i].forgot << i);
	return (uint16_t)((peers_before(e) | there) & ~told);
}

/* True if the entry is worth a wait for the missing reports. For a moment after the slot's turn or
 * its last report has come, that is any entry which is not plainly held or free. */
static bool is_worth_a_wait(const struct engine *e, const struct slot_job *j, uint32_t ref)
{
	bool fresh = e->now.slow_ns < j->news_ns + e->attempt_ns / AGAIN_PARTS;
	bool patient = fresh || e->now.slow_ns < e->masters.changed_ns + PATIENCE * e->attempt_ns;
	return (fresh && !learn_is_plain(e, j, ref)) ||
	       (patient && learn_depends(e, j, ref, count_bits(missing(e, j))));
}

/* True: wait for the missing reports. Meanwhile the coordinator of a reported promise may tell that
 * it has given up: its ABORT went only to the masters that had voted. */
static bool weigh(struct engine *e, const struct slot_job *j, uint32_t ref)
{
	const uint16_t promised = LEASE_REPORTED | LEASE_UNCONFIRMED;
	if (!is_worth_a_wait(e, j, ref))
		return false;
	if ((lease_at(e, ref)->flags & (promised | LEASE_IN_DOUBT)) == promised)
		promise_ask_if_aborted(e, ref);
	return true;
}

/* A lock that a client believes in is known to a master of every blocking set. A master that kept
 * its memory asks those of before the change, and waits T_att for all that were there then: the
 * holders of a lock on a bare majority have to see that it is one. */
static bool has_learnt(const struct engine *e, const struct slot_job *j)
{
	unsigned told = count_bits(j->finished);
	if (!j->keeps)
		return told >= e->masters.blocking;
	bool late = e->now.slow_ns >= e->masters.changed_ns + e->attempt_ns;
	return told + own_report(e, j) >= e->masters.blocking_before &&
	       (missing(e, j) == 0 || late);
}

static void settle(struct engine *e, struct slot_job *j)
{
	j->state = j->keeps && missing(e, j) != 0 ? JOB_WEIGHING : JOB_SETTLING;
	j->cursor = slot_first_hash(e, j->slot);
	recovery_look_at(e, e->now.slow_ns);
}

static void ask_on(struct engine *e, struct slot_job *j)
{
	if (j->kind == JOB_COMPARE) {
		compare_ask(e, j);
		return;
	}
	if (e->now.slow_ns >= j->rest_until_ns && has_learnt(e, j)) {
		settle(e, j);
		return;
	}
	uint16_t mask = asked_by(e, j) & (uint16_t)~j->finished;
	for (unsigned i = 0; i < PEERS_MAX; i++) {
		if (!(mask & (1u << i)))
			continue;
		if (e->now.slow_ns >= j->pulls[i].due_ns && effects_room(e))
			slot_job_ask(e, j, i);
		recovery_look_at(e, j->pulls[i].due_ns);
	}
	if (j->keeps)
		recovery_look_at(e, e->now.slow_ns + e->attempt_ns / REST_PARTS);
}

/* ---- taking reports in ---- */

/* All entries of a report. False: no room, or one is malformed. */
static bool take_entries(struct engine *e, struct slot_job *j, struct pull *p, const struct msg *m)
{
	struct bytes rest = m->value;
	struct sync_entry entry = {};
	while (rest.len > 0) {
		if (!report_next(e, &rest, &entry))
			return false;
		uint64_t hash = hash_bytes(entry.key);
		if (slot_of(e, hash) != j->slot || (entry.flags & SYNC_GONE))
			return false;
		if (entry.maxn > j->cover_n)
			j->cover_n = entry.maxn;
		if (j->kind == JOB_COMPARE)
			compare_entry(e, hash, &entry, m->req);
		else if (!learn_entry(e, j, hash, &entry))
			return false;
	}
	/* Keys of one hash may be cut apart: the last one says where. */
	bool cut = entry.key.len > 0 && map_nonzero_hash(hash_bytes(entry.key)) == m->cursor;
	p->key_bytes = (uint16_t)(cut ? entry.key.len : 0);
	if (cut)
		memcpy(p->key, entry.key.p, entry.key.len);
	p->cursor = m->cursor;
	return true;
}

static void finish_report(struct engine *e, struct slot_job *j, unsigned master)
{
	j->finished |= (uint16_t)(1u << master);
	j->news_ns = e->now.slow_ns;
	if (j->rest_until_ns > e->now.slow_ns)
		j->rest_until_ns = e->now.slow_ns; /* it may be the report that it waits for */
	if (j->kind != JOB_COMPARE)
		ask_on(e, j);
	else if (count_bits(j->finished) >= compare_needs(e))
		settle(e, j);
	recovery_look_at(e, e->now.slow_ns);
}

/* No report may be counted twice, so a slot that cannot take one begins again. */
static void refuse_report(struct engine *e, struct slot_job *j)
{
	if (j->kind == JOB_COMPARE) {
		j->state = JOB_NONE;
	} else {
		e->stats.sync_full++;
		j->was_full = true;
		j->state = JOB_CLEARING;
		j->rest_until_ns = e->now.slow_ns + e->attempt_ns;
		j->cursor = slot_first_hash(e, j->slot);
	}
	recovery_look_at(e, e->now.slow_ns);
}

static uint64_t rest_ns(uint64_t took_ns)
{
	uint64_t most_ns = BACKGROUND_MAX_MS * NS_PER_MS;
	return took_ns < most_ns / BACKGROUND_PARTS ? BACKGROUND_PARTS * took_ns : most_ns;
}

void recovery_answer(struct engine *e, unsigned from_index, const struct msg *m)
{
	unsigned place = (m->req >> REQ_JOB_SHIFT) & 0xff;
	if (place >= SLOT_JOBS || e->recovery.jobs[place].state != JOB_ASKING)
		return;
	struct slot_job *j = &e->recovery.jobs[place];
	struct pull *p = &j->pulls[from_index];
	if (p->req == 0 || req_unstamped(p->req) != req_unstamped(m->req) || m->slot != j->slot)
		return; /* to an older question */
	p->req = 0;
	p->silent = m->verdict != VERDICT_SYNC;
	p->forgot = p->silent && (m->flags & MSG_FORGOT);
	if (p->silent) {
		p->due_ns = e->now.slow_ns + e->attempt_ns / (j->keeps ? KEEPS_PARTS : AGAIN_PARTS);
		recovery_look_at(e, p->due_ns);
		return;
	}
	if (m->n > j->floor_n)
		j->floor_n = m->n;
	if (!take_entries(e, j, p, m)) {
		refuse_report(e, j);
	} else if (m->cursor == 0) {
		finish_report(e, j, from_index);
	} else {
		uint64_t took_ns = e->now.slow_ns - p->asked_ns;
		p->due_ns = recovery_is_paced(e) ? e->now.slow_ns + rest_ns(took_ns) : 0;
		ask_on(e, j);
	}
}

/* ---- settling ---- */

static void end_if_over(struct engine *e, struct gathered g)
{
	const struct lease *l = lease_at(e, g.ref);
	if (e->now.slow_ns < l->end_ns)
		return;
	e->stats.expired += lease_is_live(l);
	lease_end(e, g.hash, g.ref);
}

/* A comparison verifies no faster than the others answer. Else most copies would find no probe, and
 * still be here when this master is active. */
static bool waits_for_probe(struct engine *e, struct slot_job *j)
{
	if (j->kind != JOB_COMPARE || !promise_probe_is_near(e))
		return false;
	j->rest_until_ns = e->now.slow_ns + WHEEL_TICK_NS;
	return true;
}

/* One segment of the slot. False: there is more to do in it. No key is settled twice: the first
 * time forgets its reports. */
static bool work_off(struct engine *e, struct slot_job *j)
{
	struct gathered v[MAP_SEGMENT_SLOTS];
	unsigned n;
	uint64_t next = slot_gather(e, j->slot, j->cursor, v, &n);
	for (unsigned i = 0; i < n; i++) {
		struct bytes key = lease_key(lease_at(e, v[i].ref));
		if (v[i].hash == j->cursor && key_cmp(key, bytes_of(j->key, j->key_bytes)) < 0)
			continue;
		if (!effects_room(e) || waits_for_probe(e, j)) {
			j->cursor = v[i].hash;
			j->key_bytes = (uint16_t)key.len;
			memcpy(j->key, key.p, key.len);
			return false;
		}
		if (j->state == JOB_CLEARING)
			j->open |= !clear(e, j, v[i]);
		else if (j->state == JOB_WEIGHING)
			j->open |= weigh(e, j, v[i].ref);
		else if (j->state == JOB_ENDING)
			end_if_over(e, v[i]);
		else if (j->kind == JOB_COMPARE)
			compare_settle(e, j, v[i].ref);
		else
			learn_settle(e, j, v[i].hash, v[i].ref);
	}
	j->cursor = next;
	j->key_bytes = 0;
	return next == 0;
}

static void begin_to_vote(struct engine *e, struct slot_job *j)
{
	raise_floor(e, j->slot, j->floor_n);
	uint64_t reported_n = j->cover_n > j->floor_n ? j->cover_n : j->floor_n;
	ballot_merge(e, reported_n);
	if (reported_n > e->table.learnt_n)
		e->table.learnt_n = reported_n;
	j->state = JOB_NONE;
	vote(e, j->slot);
	if (!slots_all_vote(e))
		return;
	e->recovery.restarted = false;
	if (e->cfg.n_masters > 1)
		e->recovery.mending_until_ns = e->now.slow_ns + MENDING * e->attempt_ns;
	recovery_compare(e); /* what was locked and released while this went on */
}

/* Nothing that this master granted in the slot lasts, or it has that back: what it remembers is all
 * there is. Where the masters have changed, others may hold locks of before that it was never asked
 * for, unless it had learnt of them when it stopped. */
static void remember_nothing(struct engine *e, uint16_t slot, uint64_t floor_n)
{
	if (floor_n != 0)
		raise_floor(e, slot, floor_n);
	if (!e->masters.changed || e->recovery.restored) {
		vote(e, slot);
		return;
	}
	e->recovery.slot_state[slot] = SLOT_KEPT;
	e->recovery.next_learn = slot < e->recovery.next_learn ? slot : e->recovery.next_learn;
	recovery_look_at(e, e->now.slow_ns);
}

static void ask_now(struct engine *e, struct slot_job *j)
{
	*j = (struct slot_job){.state = JOB_ASKING,
		.kind = j->kind,
		.slot = j->slot,
		.keeps = j->keeps,
		.begun_ns = e->now.slow_ns,
		.news_ns = e->now.slow_ns};
	e->recovery.slot_reports[j->slot] = j->keeps;
}

/* A promise is open, or there was no room a moment ago. */
static void clear_again(struct engine *e, struct slot_job *j)
{
	uint64_t soon_ns = e->now.slow_ns + e->attempt_ns / KEEPS_PARTS;
	if (j->rest_until_ns < soon_ns)
		j->rest_until_ns = soon_ns;
	j->open = false;
	j->cursor = slot_first_hash(e, j->slot);
	recovery_look_at(e, j->rest_until_ns);
}

/* The slot holds nothing that this master was told before. */
static void cleared(struct engine *e, struct slot_job *j)
{
	recovery_look_at(e, e->now.slow_ns);
	if (j->open) {
		clear_again(e, j);
	} else if (e->recovery.slot_state[j->slot] == SLOT_RETIRED) {
		e->recovery.slot_reports[j->slot] = true;
		j->state = JOB_NONE;
	} else if (j->kind == JOB_FORGET) {
		j->state = JOB_NONE;
	} else if (j->gives_up) {
		j->state = JOB_NONE;
		remember_nothing(e, j->slot, j->floor_n);
	} else {
		ask_now(e, j);
	}
}

/* If the fate of a lock hangs on a master that is there and slow, it gets more time. */
static void weighed(struct engine *e, struct slot_job *j)
{
	j->state = j->open ? JOB_ASKING : JOB_SETTLING;
	j->cursor = slot_first_hash(e, j->slot);
	j->rest_until_ns = j->open ? e->now.slow_ns + e->attempt_ns / AGAIN_PARTS : 0;
	j->open = false;
	recovery_look_at(e, e->now.slow_ns);
}

/* All entries of the slot have been settled. */
static void settled(struct engine *e, struct slot_job *j)
{
	j->state = j->kind == JOB_COMPARE ? JOB_NONE : JOB_COVERING;
	recovery_look_at(e, e->now.slow_ns);
}

static void work_slices(struct engine *e, struct slot_job *j)
{
	unsigned slice = recovery_is_paced(e) ? BACKGROUND_SEGMENTS : SYNC_SEGMENTS;
	if (e->now.slow_ns < j->rest_until_ns) {
		recovery_look_at(e, j->rest_until_ns);
		return;
	}
	for (unsigned i = 0; i < slice && effects_room(e) && e->now.slow_ns >= j->rest_until_ns;
		i++) {
		if (!work_off(e, j))
			continue;
		if (j->state == JOB_WEIGHING)
			weighed(e, j);
		else if (j->state == JOB_SETTLING)
			settled(e, j);
		else if (j->state == JOB_ENDING)
			begin_to_vote(e, j);
		else
			cleared(e, j);
		return;
	}
	recovery_look_at(e, e->now.slow_ns + (recovery_is_paced(e) ? WHEEL_TICK_NS : 0));
}

/* A floor that was learnt and forgotten in the next crash would let old ballots in. A full disk may
 * hold this up for hours: leases that end meanwhile are left alone until it is over. */
static void cover(struct engine *e, struct slot_job *j)
{
	uint64_t highest = j->cover_n > j->floor_n ? j->cover_n : j->floor_n;
	if (!ballot_cover(e, highest)) {
		j->open = true;
	} else if (j->open) {
		j->state = JOB_ENDING;
		j->open = false;
		j->cursor = slot_first_hash(e, j->slot);
		recovery_look_at(e, e->now.slow_ns);
	} else {
		begin_to_vote(e, j);
	}
}

static void work_on(struct engine *e, struct slot_job *j)
{
	switch ((enum job_state)j->state) {
	case JOB_NONE:
		if (slot_jobs_have_place(e) && slot_job_take(e, j))
			work_on(e, j);
		break;
	case JOB_ASKING:
		ask_on(e, j);
		break;
	case JOB_CLEARING:
	case JOB_WEIGHING:
	case JOB_SETTLING:
	case JOB_ENDING:
		work_slices(e, j);
		break;
	case JOB_COVERING:
		cover(e, j);
		break;
	}
}

void recovery_tick(struct engine *e)
{
	if (e->now.slow_ns < e->recovery.due_ns)
		return;
	e->recovery.due_ns = UINT64_MAX;
	if (e->recovery.report_waited_for)
		slot_jobs_make_room(e);
	for (unsigned i = 0; i < SLOT_JOBS; i++) {
		if (!effects_room(e)) {
			recovery_look_at(e, e->now.slow_ns);
			return;
		}
		work_on(e, &e->recovery.jobs[i]);
	}
	if (e->recovery.comparing)
		compare_finish(e);
}

/* ---- what begins and ends it ---- */

void recovery_restart(struct engine *e)
{
	CHECK(e->masters.self_index != NO_MASTER);
	e->recovery.restarted = true;
	e->recovery.next_learn = 0;
	recovery_look_at(e, e->now.slow_ns);
}

static void remember_nothing_of_silent(struct engine *e)
{
	for (uint16_t i = 0; i < e->cfg.slots; i++)
		if (slot_is_mine(e, i) && e->recovery.slot_state[i] == SLOT_SILENT)
			remember_nothing(e, i, e->recovery.gave_up_n);
}

void recovery_give_up(struct engine *e, uint64_t floor_n)
{
	e->recovery.restarted = false;
	e->recovery.gave_up = true;
	e->recovery.gave_up_n = floor_n;
	if (!slots_all_vote(e)) /* then its waits for reports count from now */
		e->masters.changed_ns = e->now.slow_ns;
	for (unsigned i = 0; i < SLOT_JOBS; i++) {
		struct slot_job *j = &e->recovery.jobs[i];
		if (j->state == JOB_NONE || e->recovery.slot_state[j->slot] != SLOT_LEARNS)
			continue;
		slot_job_begin(e, j, JOB_LEARN, j->slot);
		j->gives_up = true;
		j->floor_n = floor_n;
		recovery_look_at(e, e->now.slow_ns);
	}
	remember_nothing_of_silent(e);
}

void recovery_stop(struct engine *e)
{
	for (unsigned i = 0; i < SLOT_JOBS; i++)
		if (e->recovery.jobs[i].state != JOB_NONE && e->recovery.jobs[i].kind == JOB_LEARN)
			return;
	memset(e->recovery.slot_state, SLOT_SILENT, sizeof e->recovery.slot_state);
	memset(e->recovery.slot_reports, 0, sizeof e->recovery.slot_reports);
	memset(e->recovery.slot_voted, 0, sizeof e->recovery.slot_voted);
	memset(e->recovery.jobs, 0, sizeof e->recovery.jobs);
	e->recovery.slots_voting = 0;
	e->recovery.restarted = e->recovery.gave_up = e->recovery.compare_wanted =
		e->recovery.comparing = false;
	e->recovery.due_ns = UINT64_MAX;
}

/* What this node knew as a master until now stays, for others to learn from. One that was added and
 * has not voted yet has nothing to report: it may have voted in a life that it knows nothing of. */
static void stop_voting(struct engine *e, enum slot_state next)
{
	for (unsigned i = 0; i < e->cfg.slots; i++) {
		uint8_t state = e->recovery.slot_state[i];
		bool knows = state == SLOT_VOTES || state == SLOT_KEPT;
		e->recovery.slot_state[i] = (uint8_t)(knows ? next : SLOT_SILENT);
	}
	memset(e->recovery.slot_reports, 0, sizeof e->recovery.slot_reports);
	memset(e->recovery.jobs, 0, sizeof e->recovery.jobs);
	e->recovery.slots_voting = 0;
	e->recovery.next_learn = 0;
	e->recovery.in_background = false;
	e->recovery.compare_wanted |= e->recovery.comparing;
	e->recovery.comparing = false;
}

void recovery_retire(struct engine *e)
{
	stop_voting(e, SLOT_RETIRED);
	e->recovery.restarted = e->recovery.compare_wanted = false;
}

void recovery_config(struct engine *e, bool voted, bool changed)
{
	bool votes = e->masters.self_index != NO_MASTER;
	e->recovery.restored = e->recovery.restored && !changed;
	if (voted && votes && changed) {
		stop_voting(e, SLOT_KEPT);
		if (e->recovery.gave_up) /* in the middle of that */
			remember_nothing_of_silent(e);
	} else if (voted && !votes) {
		recovery_retire(e);
	} else if (!voted && votes) {
		/* It votes when NODE_RESYNC has brought it what the others know. */
		memset(e->recovery.slot_state, SLOT_SILENT, sizeof e->recovery.slot_state);
		memset(e->recovery.slot_voted, 0, sizeof e->recovery.slot_voted);
		memset(e->recovery.jobs, 0, sizeof e->recovery.jobs);
		e->recovery.in_background = true;
		e->recovery.forgetting = e->recovery.gave_up = false;
	}
	if (e->cfg.replica)
		e->recovery.forgetting = false; /* a slot is emptied before it is copied */
	recovery_look_at(e, e->now.slow_ns);
}

void recovery_settled(struct engine *e)
{
	if (e->masters.self_index != NO_MASTER)
		return;
	memset(e->recovery.jobs, 0, sizeof e->recovery.jobs);
	for (unsigned i = 0; i < e->cfg.slots; i++) {
		if (e->recovery.slot_state[i] != SLOT_RETIRED)
			continue;
		e->recovery.slot_state[i] = SLOT_SILENT;
		e->recovery.forgetting = !e->cfg.replica;
	}
	repairs_end(e);
	copy_begin(e); /* throws away what is here */
	e->recovery.next_forget = 0;
	recovery_look_at(e, e->now.slow_ns);
}

void recovery_ceiling(struct engine *e)
{
	for (unsigned i = 0; i < SLOT_JOBS; i++)
		if (e->recovery.jobs[i].state == JOB_COVERING)
			recovery_look_at(e, e->now.slow_ns);
}

void recovery_link(struct engine *e, unsigned index, bool up)
{
	for (unsigned i = 0; i < SLOT_JOBS; i++)
		e->recovery.jobs[i].pulls[index].due_ns = 0;
	if (up && e->recovery.probe_free == 0)
		e->recovery.probes_full_ns = e->now.slow_ns; /* its answers may free them */
	if (up && e->recovery.left_promises) {
		e->recovery.left_promises = false;
		recovery_compare(e);
	}
	if (up)
		recovery_look_at(e, e->now.slow_ns);
}
