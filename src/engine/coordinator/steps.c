/* What a running operation does next: when a master has answered, when its time has come, when the
 * masters have changed in the middle of its round, and when something has woken it. */
#include "engine/coordinator/coordinator.h"

static void retry(struct engine *e, struct op *op)
{
	bool late = e->now.fast_ns >= op->deadline_ns;
	if (op->kind == OP_UPDATE || op->kind == OP_RELEASE) {
		if (late && op->kind == OP_RELEASE)
			release_fail(e, op, OUT_BUSY);
		else if (late)
			op_finish(e, op, op->maybe ? OUT_UNKNOWN : OUT_BUSY);
		else if (!op->sent && op->kind == OP_UPDATE) /* put off: one round may do */
			update_start(e, op);
		else /* a release too: only PREPARE tells whether a lock is younger than the request
		      */
			op_prepare(e, op, op->kind == OP_UPDATE ? GOAL_UPDATE : GOAL_RELEASE);
	} else if (op->kind == OP_READ_QUORUM) {
		if (late)
			op_finish(e, op, OUT_NOQUORUM);
		else
			read_start(e, op);
	} else if (!late) {
		extend_start(e, op);
	} else if (op->adopting) {
		op_adopted(e, op, OUT_UNKNOWN);
	} else {
		op_finish(e, op, OUT_BUSY);
	}
}

static void wait_is_over(struct engine *e, struct op *op)
{
	op_finish(e, op, slot_readable(e, op->slot) ? OUT_NULL : OUT_NOTREADY);
}

const struct op_steps op_steps[OP_STATES] = {
	[OPS_LOCK_TRY] = {lock_attempt, lock_answered, lock_timer, lock_voided},
	[OPS_LOCK_BACKOFF] = {.due = lock_timer},
	[OPS_LOCK_PARKED] = {lock_attempt, ticket_owner_answered, lock_timer, NULL},
	[OPS_LOCK_QUEUED] = {.due = lock_timer},
	[OPS_LOCK_ADOPTED] = {.start = lock_adopted},
	[OPS_EXTEND] = {extend_start, extend_answered, extend_timeout, extend_start},
	[OPS_PREPARE] = {prepare_start, prepare_answered, prepare_timeout, prepare_start},
	[OPS_ACCEPT] = {update_start, accept_answered, prepare_timeout, prepare_start},
	[OPS_RELEASE] = {release_start, release_answered, release_timer, release_voided},
	[OPS_LANDING] = {.due = release_timer},
	[OPS_RELEASED] = {NULL, release_heard, release_repeat, release_repeat_to_all},
	[OPS_READ] = {read_start, read_answered, read_timer, read_start},
	[OPS_RETRY] = {.due = retry},
	[OPS_WATCH] = {.start = watch_run, .due = wait_is_over},
};
