/* A master that votes compares its locks with those of others, after it may have missed something
 * (protocol.md 2.8). It repairs what it lacks, and verifies what too few others hold. */
#include "engine/recovery/recovery.h"

void recovery_compare(struct engine *e)
{
	if (e->masters.self_index == NO_MASTER || e->cfg.n_masters == 1)
		return;
	e->recovery.compare_wanted = true;
	recovery_look_at(e, e->now.slow_ns);
}

/* A comparison needs one report more than there are masters that may lack a lock. */
unsigned compare_needs(const struct engine *e)
{
	return e->cfg.n_masters - e->masters.blocking;
}

/* A comparison asks no more masters at a time than it needs. They take turns over the slots, and
 * those that could not report come last, all together: any of them may be the first that can. */
void compare_ask(struct engine *e, struct slot_job *j)
{
	unsigned n = e->cfg.n_masters, wanted = compare_needs(e) - count_bits(j->finished);
	CHECK(n > 0);
	for (unsigned k = 0; k < 2 * n && wanted > 0 && effects_room(e); k++) {
		unsigned i = (j->slot + k) % n;
		struct pull *p = &j->pulls[i];
		p->silent |= p->req != 0 && e->now.slow_ns >= p->due_ns; /* no answer in time */
		if (!(e->masters.links_up & (1u << i)) || (j->finished & (1u << i)) ||
			p->silent != (k >= n))
			continue;
		wanted -= !p->silent;
		if (e->now.slow_ns >= p->due_ns && repairs_have_room(e))
			slot_job_ask(e, j, i);
		recovery_look_at(e, p->due_ns > e->now.slow_ns
					    ? p->due_ns
					    : e->now.slow_ns + e->attempt_ns / REST_PARTS);
	}
}

/* One step takes a whole report, and has room for only some questions. */
static void verify_soon(struct engine *e, uint32_t ref)
{
	if (effects_room(e))
		promise_verify_now(e, ref);
	else
		lease_verify(e, ref);
}

void compare_entry(struct engine *e, uint64_t hash, const struct sync_entry *s, uint64_t req)
{
	uint32_t ref = lease_find(e, hash, s->key);
	struct lease *l = ref == 0 ? NULL : lease_at(e, ref);
	if (l == NULL || !lease_is_live(l) || !ballot_eq(lease_uid(l), s->uid)) {
		repair_found(e, hash, s);
		return;
	}
	l->reports += !(s->flags & SYNC_SHADOW); /* a doubt may rest on this very copy */
	if ((l->flags & LEASE_UNCONFIRMED) && !(s->flags & (SYNC_SHADOW | SYNC_UNCONFIRMED))) {
		/* A client may have adopted the attempt, and its ABORT may still come. */
		lease_confirm(e, hash, ref);
		lease_verify(e, ref);
	}
	struct sync_entry theirs = *s;
	theirs.remaining_ns = time_left_ns(e, req, s->remaining_ns);
	repair_end(e, l, &theirs);
	struct version own = lease_vb(e, l);
	bool behind = s->vb.n == own.n && s->vb.cid == own.cid && s->vb.seq < own.seq;
	if (behind && end_is_open(e, l, e->now.slow_ns + theirs.remaining_ns))
		verify_soon(e, ref);
	if (s->flags & SYNC_WRITTEN)
		repair_value(e, hash, s->key, s->uid, s->vb, s->value);
}

/* A lock or promise that too few of the masters asked have reported: the others may have let it go
 * while this master, and some that were cut off together with it, did not hear of that. Such copies
 * block the key as soon as there is a blocking set of them, or other masters are away. */
void compare_settle(struct engine *e, const struct slot_job *j, uint32_t ref)
{
	struct lease *l = lease_at(e, ref);
	if (!lease_is_live(l))
		return;
	bool old = l->since_ns < (int64_t)j->begun_ns;
	bool few = l->reports + 1U < e->masters.blocking;
	if (old && few)
		promise_verify_now(e, ref); /* the next restart would spread the copy */
	l->reports = 0;
}

/* An operator restarts the next master when this one is through. Once that one is away, too few may
 * be left to rule a copy or a doubt out, or to repair a lock that this master has refused. The
 * first wait is for answers and CONFIRMs under way. The longer one is enough to verify a doubt
 * three times, and for three repairs in a row. */
static bool waits_for_keys(struct engine *e)
{
	if (e->recovery.compared_ns == 0)
		e->recovery.compared_ns = e->now.slow_ns;
	bool open = e->table.n_in_doubt > 0 || e->repairs.used > 0;
	uint64_t wait_ns = e->attempt_ns / AGAIN_PARTS + (open ? 2 * e->promise_ns : 0);
	if (e->recovery.compare_wanted || e->now.slow_ns >= e->recovery.compared_ns + wait_ns)
		return false;
	recovery_look_at(e, e->now.slow_ns + e->attempt_ns / REST_PARTS);
	return true;
}

void compare_finish(struct engine *e)
{
	bool busy = e->recovery.next_compare < e->cfg.slots;
	for (unsigned i = 0; i < SLOT_JOBS && !busy; i++)
		busy = e->recovery.jobs[i].state != JOB_NONE &&
		       e->recovery.jobs[i].kind == JOB_COMPARE;
	if (busy || e->repairs.of_pass > 0) {
		e->recovery.compared_ns = 0;
		return;
	}
	/* The room that it has made by ruling out dead copies came too late for some repairs. */
	if (e->recovery.was_full && e->stats.dissolved != e->recovery.dissolved_before)
		e->recovery.compare_wanted = true;
	if (waits_for_keys(e))
		return;
	e->recovery.compared_ns = 0;
	e->recovery.comparing = false;
	e->recovery.in_background = e->recovery.in_background && e->recovery.compare_wanted;
	if (e->recovery.compare_wanted) /* again: something was missed since it began */
		recovery_look_at(e, e->now.slow_ns);
	else
		e->recovery.mending_until_ns = 0;
}
