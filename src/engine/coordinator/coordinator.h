/* What a coordinator does for a client: lock, extend, update, release, read. */
#pragma once

#include "engine/queue/queue.h"

/* How long the votes for a lock or an extension may take, and still count. A lease too short to be
 * believed at all is granted with a validity of nothing. */
static inline uint64_t lease_window_ns(const struct engine *e, const struct op *op)
{
	if (op->ttl_ms > 2 * e->cfg.attempt_ms) /* at any drift its holder believes for longer */
		return e->attempt_ns;
	uint64_t belief_ns = lease_holder_ns(e, op->ttl_ms * NS_PER_MS);
	return belief_ns == 0 || belief_ns > e->attempt_ns ? e->attempt_ns : belief_ns;
}

/* The client counts from its request. It has waited at least as long as @op did for its round. */
static inline uint64_t lease_valid_ms(const struct engine *e, const struct op *op)
{
	uint64_t belief_ns = lease_holder_ns(e, op->ttl_ms * NS_PER_MS);
	uint64_t waited_ns = less_drift(e, op->t0_slow_ns - op->asked_slow_ns);
	return belief_ns == 0 ? 0 : (waited_ns + belief_ns) / NS_PER_MS;
}

/* ---- steps.c ---- */
extern const struct op_steps op_steps[OP_STATES];

/* ---- alone.c: true if the request is answered ---- */
bool alone_lock(struct engine *e, const struct op_request *r);
bool alone_release(struct engine *e, const struct op_request *r);

/* ---- config.c ---- */
void config_init(struct engine *e);
void config_change(struct engine *e, const struct engine_members *m);
void config_tick(struct engine *e);
bool config_tick_due(const struct engine *e);
void config_link(struct engine *e, uint8_t node, bool up);

/* ---- lock.c ---- */
void lock_start(struct engine *e, struct op *op);
void lock_attempt(struct engine *e, struct op *op);
void lock_answered(struct engine *e, struct op *op);
void lock_timer(struct engine *e, struct op *op);
/* The client is gone. */
void lock_leave(struct engine *e, struct op *op);
void lock_voided(struct engine *e, struct op *op);
/* The client has heard of the grant for which a receipt was wanted. */
void lock_taken(struct engine *e, struct op *op);
/* The client will not hear of that grant. It counts as a failed attempt, and the wait goes on. */
void lock_regrant(struct engine *e, struct op *op);
/* The EXTEND of an idempotent LOCK has ended with op->adopted. */
void lock_adopted(struct engine *e, struct op *op);

/* ---- extend.c ---- */
void extend_start(struct engine *e, struct op *op);
void extend_answered(struct engine *e, struct op *op);
void extend_timeout(struct engine *e, struct op *op);

/* ---- update.c ---- */
void update_start(struct engine *e, struct op *op);
/* Prepare a ballot for op->goal. */
void prepare_start(struct engine *e, struct op *op);
void prepare_answered(struct engine *e, struct op *op);
void accept_answered(struct engine *e, struct op *op);
void prepare_timeout(struct engine *e, struct op *op); /* also of ACCEPT */

/* ---- release.c ---- */
void release_start(struct engine *e, struct op *op);
/* Can a RELEASE that is sent now land before @deadline_ns, on the fast clock? */
bool release_can_land(const struct engine *e, uint64_t deadline_ns);
/* Does the client want to release this grant, with this value? */
bool release_is_of(const struct engine *e, const struct op *op, uint64_t token, struct bytes value);
/* May it take the instance that the masters have promised? The next holder may use the same value.
 * So it keeps to the one for which it has sent a RELEASE, and takes none that is younger than its
 * request. */
bool release_may_take(const struct engine *e, const struct op *op, struct ballot uid);
/* The token that was released by this value lately, by the masters' answers to PREPARE; 0: none. */
uint64_t release_before(const struct engine *e, const struct op *op);
/* If there is one, answer OK and free @op. */
bool release_is_repeated(struct engine *e, struct op *op);
/* After a RELEASE: count the masters that acknowledge or promise in this round, and hold a
 * later lock that the client may mean. The first call after an answer judges its age. */
unsigned release_later_locks(const struct engine *e, struct op *op);
/* @guard: release no copy that has prepared a later ballot. @base_op: the operation that wrote the
 * value which was compared. */
void release_send(
	struct engine *e, struct op *op, struct ballot uid, struct version guard, uint64_t base_op);
/* End with @outcome; if a RELEASE was sent, with UNKNOWN when that cannot land any more. */
void release_fail(struct engine *e, struct op *op, enum outcome outcome);
void release_answered(struct engine *e, struct op *op);
void release_voided(struct engine *e, struct op *op);
/* Links have changed. A master that acts by the change later has to note such a RELEASE, too. */
void release_relinked(struct engine *e, struct op *op);
void release_timer(struct engine *e, struct op *op);
void release_heard(struct engine *e, struct op *op);
/* Repeat a RELEASE that succeeded to masters that have not acknowledged it. */
void release_repeat(struct engine *e, struct op *op);
/* The same after a change of the configuration. */
void release_repeat_to_all(struct engine *e, struct op *op);

/* ---- read.c ---- */
void read_local(struct engine *e, const struct op_request *r);
void read_start(struct engine *e, struct op *op);
void read_answered(struct engine *e, struct op *op);
void read_timer(struct engine *e, struct op *op);
