/* Why a script may lose liveness with all rules intact. The questions of `place` suit one fault at
 * a time, and locks that have one owner. Section 4 of the protocol has the limits of the engine. */
#include "breed.h"

#include <stdlib.h>

enum { RACE_MS = 6 }; /* two attempts that begin so close may split the votes */

static bool has_failed(const char *question)
{
	return strncmp(violation_text, question, strlen(question)) == 0;
}

bool has_failed_a_question(void)
{
	static const char *const questions[] = {"abstains:", "blocked:", "extend:", "members:",
		"order:", "refused:", "release:", "rest:", "waiter:"};
	for (unsigned i = 0; i < sizeof questions / sizeof *questions; i++)
		if (has_failed(questions[i]))
			return true;
	return false;
}

unsigned count_faults(const struct specimen *sp)
{
	unsigned n = sp->plan.n + (specimen_count(sp, VANISH) > 0);
	for (const struct act *a = sp->acts; a->what != END; a++)
		if (a->who >= OPERATOR && a->what != SETNODES && a->what != WALL)
			n += a->leaves != 0 ? count_bits(a->leaves) : 1;
	return n + (run.scenario->full != 0) + (run.scenario->small != 0) +
	       (run.scenario->away != 0);
}

static bool has_several_faults(const struct specimen *sp)
{
	return count_faults(sp) > 1;
}

static bool has_no_master_to_spare(const struct specimen *sp)
{
	unsigned leaves = 0;
	for (const struct act *a = sp->acts; a->what != END; a++)
		leaves |= a->what == SETNODES ? a->leaves : 0;
	unsigned masters = ((1U << scenario_masters(run.scenario)) - 1) << 1;
	unsigned left = count_bits(masters & ~leaves);
	return left == 0 || (left < 3 && count_faults(sp) > 0);
}

static bool asks_node_without_power(const struct specimen *sp)
{
	for (const struct act *a = sp->acts; a->what != END; a++)
		for (const struct act *c = sp->acts; a->what == UNPOWER && c->what != END; c++)
			if (c->who < OPERATOR && c->node == a->node)
				return has_failed("waiter:");
	return false;
}

/* check.c judges whether that answer is true. */
static bool is_written_over(const struct specimen *sp)
{
	const char *outcome = strrchr(violation_text, ' ');
	return has_failed("extend:") && strtol(outcome, NULL, 10) == OUT_NOTOWNER;
}

static bool has_lock_of_two_clients(const struct specimen *sp)
{
	static const enum deed deeds[] = {WRITE, UNDO, INHERIT, EVICT};
	for (unsigned i = 0; i < sizeof deeds / sizeof *deeds; i++)
		if (specimen_count(sp, deeds[i]) > 0)
			return true;
	return false;
}

/* The judge of waits knows the leases of LOCK and EXTEND once a client has heard of them. A waiter
 * that has hung up may still be served. */
static bool has_lease_unknown_to_judge(const struct specimen *sp)
{
	bool adopts = specimen_count(sp, VANISH) > 0 &&
		      specimen_count(sp, KEEP) + specimen_count(sp, TAKE) > 0;
	bool renews = specimen_count(sp, SHORTEN) + specimen_count(sp, REPEAT) > 0;
	bool hangs_up = sp->plan.n > 0 && sp->plan.f[0].kind == HANGUP;
	return !has_failed("extend:") && (adopts || renews || hangs_up);
}

static bool locks_one_value_twice(const struct specimen *sp)
{
	return specimen_count(sp, RELOCK) > 0 && !has_failed("extend:");
}

static bool takes_lock(const struct act *a)
{
	return a->what == LOCK || a->what == LOCK_WAIT || a->what == TAKE || a->what == RELOCK;
}

/* A simulated client forgets its lock when it asks for another one. */
static bool forgets_its_lock(const struct specimen *sp)
{
	bool holds[ACTORS] = {}, forgets = false;
	for (const struct act *a = sp->acts; a->what != END; a++) {
		forgets |= holds[a->who] && (takes_lock(a) || a->what == VANISH);
		holds[a->who] = takes_lock(a) || (holds[a->who] && a->what != RELEASE);
	}
	return forgets && has_failed("rest:") && strstr(violation_text, "is over") != NULL;
}

static bool has_fault_after_race(const struct specimen *sp)
{
	for (const struct act *a = sp->acts; a->what != END; a++)
		for (const struct act *b = a + 1; b->what != END && b->at <= a->at + RACE_MS; b++)
			if (takes_lock(a) && takes_lock(b) && a->node != b->node)
				return count_faults(sp) > 0 && has_failed("extend:");
	return false;
}

static bool has_fault_beside_change(const struct specimen *sp)
{
	return specimen_count(sp, SETNODES) > 0 && count_faults(sp) > 0 && !has_failed("members:");
}

/* The judge allows a second, and a server's restart takes longer. It also asks a node that is no
 * master. */
static bool abstains_by_right(const struct specimen *sp)
{
	bool by_right = run.scenario->attempt_ms > SHORT_ATTEMPT_MS;
	for (const struct act *a = sp->acts; a->what != END; a++)
		by_right |= a->what == WIPE && a->node > scenario_masters(run.scenario);
	return by_right && has_failed("abstains:");
}

const struct limit limits[LIMITS_KNOWN] = {
	{"the holder's value is written over", is_written_over},
	{"several faults", has_several_faults},
	{"no master to spare", has_no_master_to_spare},
	{"a waiter at a node without power", asks_node_without_power},
	{"a client acts on the lock of another", has_lock_of_two_clients},
	{"a lease that the judge does not know", has_lease_unknown_to_judge},
	{"two locks of one value", locks_one_value_twice},
	{"a client that forgets its lock", forgets_its_lock},
	{"a fault after a race", has_fault_after_race},
	{"a fault beside a change of the members", has_fault_beside_change},
	{"a node that cannot vote on changes yet", abstains_by_right},
};

const struct limit *limit_met(const struct specimen *sp)
{
	for (unsigned i = 0; i < LIMITS_KNOWN && has_failed_a_question(); i++)
		if (limits[i].is_met(sp))
			return &limits[i];
	return NULL;
}
