/* Jobs on slots (protocol.md 2.8): which slot is learnt, emptied or compared next, how many at a
 * time, and how a job asks a master. */
#include "engine/recovery/recovery.h"

enum {
	LOST_PARTS = 8, /* after a change, a question is repeated after T_att over this */
};

bool slot_is_mine(const struct engine *e, unsigned slot)
{
	return slot % e->cfg.threads == e->cfg.shard;
}

void recovery_look_at(struct engine *e, uint64_t at_slow_ns)
{
	if (at_slow_ns < e->recovery.due_ns)
		e->recovery.due_ns = at_slow_ns;
}

bool slots_all_vote(const struct engine *e)
{
	return e->recovery.slots_voting == e->recovery.slots_mine;
}

static bool has_job(const struct engine *e, uint16_t slot)
{
	for (unsigned i = 0; i < SLOT_JOBS; i++)
		if (e->recovery.jobs[i].state != JOB_NONE && e->recovery.jobs[i].slot == slot)
			return true;
	return false;
}

bool slot_is_settled(const struct engine *e, uint16_t slot)
{
	for (unsigned i = 0; i < SLOT_JOBS; i++) {
		const struct slot_job *j = &e->recovery.jobs[i];
		bool soon = j->state == JOB_SETTLING || j->state == JOB_ENDING ||
			    (j->state == JOB_COVERING && !j->open);
		if (j->slot == slot && soon)
			return true;
	}
	return false;
}

static bool is_to_learn(const struct engine *e, uint16_t slot)
{
	uint8_t state = e->recovery.slot_state[slot];
	bool waits = state == SLOT_KEPT || (state == SLOT_SILENT && e->recovery.restarted) ||
		     (state == SLOT_RETIRED && !e->recovery.slot_reports[slot]);
	return waits && slot_is_mine(e, slot) && !has_job(e, slot);
}

void recovery_first(struct engine *e, uint16_t slot)
{
	bool taken = e->recovery.learn_first != NO_SLOT && is_to_learn(e, e->recovery.learn_first);
	if (taken || !is_to_learn(e, slot))
		return; /* whoever waits comes back */
	e->recovery.learn_first = slot;
	recovery_look_at(e, e->now.slow_ns);
}

bool recovery_is_paced(const struct engine *e)
{
	uint16_t there = e->masters.links_up & (uint16_t)~masters_silent(e);
	return e->recovery.in_background && count_bits(there) >= e->masters.majority;
}

bool slot_jobs_have_place(const struct engine *e)
{
	unsigned used = 0;
	for (unsigned i = 0; i < SLOT_JOBS; i++)
		used += e->recovery.jobs[i].state != JOB_NONE;
	return used < (recovery_is_paced(e) ? 1 : SLOT_JOBS);
}

void recovery_report_first(struct engine *e, uint16_t slot)
{
	if (e->recovery.slot_reports[slot] || !is_to_learn(e, slot))
		return;
	e->recovery.learn_first = slot;
	e->recovery.report_waited_for = true;
	recovery_look_at(e, e->now.slow_ns);
}

/* Another master waits for a report, and this one for the reports of others. If each kept to the
 * slots that it has begun, both would wait for ever. The slot that was begun last gives way, and is
 * begun anew later. */
void slot_jobs_make_room(struct engine *e)
{
	struct slot_job *youngest = NULL;
	for (unsigned i = 0; i < SLOT_JOBS; i++) {
		struct slot_job *j = &e->recovery.jobs[i];
		bool waits = j->state == JOB_ASKING && j->keeps;
		if (waits && (youngest == NULL || j->begun_ns >= youngest->begun_ns))
			youngest = j;
	}
	e->recovery.report_waited_for = false;
	if (youngest == NULL || slot_jobs_have_place(e))
		return;
	youngest->state = JOB_NONE;
	e->recovery.next_learn =
		youngest->slot < e->recovery.next_learn ? youngest->slot : e->recovery.next_learn;
}

void slot_job_begin(struct engine *e, struct slot_job *j, enum job_kind kind, uint16_t slot)
{
	*j = (struct slot_job){.state = JOB_CLEARING,
		.kind = (uint8_t)kind,
		.slot = slot,
		.keeps = e->recovery.slot_state[slot] == SLOT_KEPT,
		.cursor = slot_first_hash(e, slot),
		.begun_ns = e->now.slow_ns};
	if (kind == JOB_COMPARE)
		j->state = JOB_ASKING;
	else if (e->recovery.slot_state[slot] == SLOT_SILENT && kind == JOB_LEARN)
		e->recovery.slot_state[slot] = SLOT_LEARNS;
}

void slot_job_ask(struct engine *e, struct slot_job *j, unsigned master)
{
	struct pull *p = &j->pulls[master];
	unsigned place = (unsigned)(j - e->recovery.jobs);
	/* A question that is repeated keeps its number: a late answer to the first is as good. */
	if (p->req == 0) {
		p->req = ++e->recovery.job_seq << REQ_SEQ_SHIFT | (uint64_t)place << REQ_JOB_SHIFT |
			 master;
		p->asked_ns = e->now.slow_ns;
	}
	p->due_ns = e->now.slow_ns + e->attempt_ns / (j->keeps ? LOST_PARTS : 2);
	struct msg m = {
		.type = MSG_SYNC,
		.flags = j->keeps ? MSG_MERGE : 0,
		.slot = j->slot,
		.req = req_stamped(e, p->req),
		.cursor = p->cursor,
		.key = bytes_of(p->key, p->key_bytes),
	};
	send_node(e, peer_at(e, master), &m);
}

static bool take_learn(struct engine *e, struct slot_job *j)
{
	uint16_t first = e->recovery.learn_first;
	e->recovery.learn_first = NO_SLOT;
	if (first != NO_SLOT && is_to_learn(e, first)) {
		slot_job_begin(e, j, JOB_LEARN, first);
		return true;
	}
	for (; e->recovery.next_learn < e->cfg.slots; e->recovery.next_learn++) {
		if (!is_to_learn(e, e->recovery.next_learn))
			continue;
		slot_job_begin(e, j, JOB_LEARN, e->recovery.next_learn++);
		return true;
	}
	return false;
}

static bool take_next(struct engine *e, struct slot_job *j, enum job_kind kind, uint16_t *next_slot)
{
	while (*next_slot < e->cfg.slots) {
		uint16_t slot = (*next_slot)++;
		if (!slot_is_mine(e, slot))
			continue;
		slot_job_begin(e, j, kind, slot);
		return true;
	}
	return false;
}

static void begin_compare(struct engine *e)
{
	if (!e->recovery.compare_wanted || e->recovery.comparing || !slots_all_vote(e))
		return;
	if (e->now.slow_ns < e->recovery.compare_after_ns) {
		recovery_look_at(e, e->recovery.compare_after_ns);
		return;
	}
	e->recovery.compare_wanted = false;
	e->recovery.comparing = true;
	e->recovery.was_full = false;
	e->recovery.dissolved_before = e->stats.dissolved;
	/* The other masters may have left since it was wanted. */
	e->recovery.next_compare = e->cfg.n_masters > 1 ? 0 : e->cfg.slots;
}

/* The next slot that a free place can take up. */
bool slot_job_take(struct engine *e, struct slot_job *j)
{
	if (take_learn(e, j))
		return true;
	if (e->recovery.forgetting && take_next(e, j, JOB_FORGET, &e->recovery.next_forget))
		return true;
	begin_compare(e);
	return e->recovery.comparing && take_next(e, j, JOB_COMPARE, &e->recovery.next_compare);
}

void recovery_compare_again(struct engine *e)
{
	if (!e->recovery.compare_wanted) /* failures that follow each other must not put it off */
		e->recovery.compare_after_ns = e->now.slow_ns + e->wait_ns;
	e->recovery.compare_wanted = true;
	recovery_look_at(e, e->recovery.compare_after_ns);
}

void recovery_repair_ended(struct engine *e)
{
	if (--e->repairs.of_pass == 0)
		recovery_look_at(e, e->now.slow_ns);
}
