/* Operations in flight, and the rounds that they run. */
#pragma once

#include <string.h>

#include "engine/master/master.h"

/* Append to a block that was made for it. */
static inline void copy_in(uint8_t **to, struct bytes from)
{
	*to = bytes_put(*to, from);
}

/* ---- from one state to the next: coordinator/steps.c has the table ---- */
static inline void op_go(struct engine *e, struct op *op, enum op_state state)
{
	e->op_steps[state].start(e, op);
}

static inline void op_prepare(struct engine *e, struct op *op, enum prepare_goal goal)
{
	op->goal = (uint8_t)goal;
	op_go(e, op, OPS_PREPARE);
}

/* An idempotent LOCK has tried to extend the lock that it found. */
static inline void op_adopted(struct engine *e, struct op *op, enum outcome outcome)
{
	op->adopted = (uint8_t)outcome;
	op_go(e, op, OPS_LOCK_ADOPTED);
}

/* ---- attempts of this coordinator to take a lock, for QUERY: table/attempts.c ---- */
static inline void attempt_begins(struct engine *e, const struct op *op)
{
	e->ops.trying[op->index / 64] |= UINT64_C(1) << op->index % 64;
}

static inline void attempt_ends(struct engine *e, const struct op *op)
{
	e->ops.trying[op->index / 64] &= ~(UINT64_C(1) << op->index % 64);
}

/* ---- op.c ---- */
struct op *op_new(struct engine *e, const struct op_request *r); /* NULL: full */
static inline bool ops_have_room(const struct engine *e)
{
	return e->ops.free != 0 || e->ops.touched < e->cfg.max_ops;
}

/* Copy the texts that are still in its event: the operation has to wait. */
void op_keep(struct op *op);
/* Ask for the cache lines of the answers to the operation at @index. */
void op_prefetch_answers(const struct engine *e, uint32_t index);
void op_free(struct engine *e, struct op *op);
/* The waiting operation of this tag, or NULL. */
struct op *op_waiting(const struct engine *e, uint64_t tag);
map_hash_fn op_waiting_hash;
/* Answer the client. The operation stays until op_free(). */
struct result *op_reply(struct engine *e, struct op *op, enum outcome outcome);
/* Answer the client, and free the operation. */
void op_finish(struct engine *e, struct op *op, enum outcome outcome);
void op_timer(struct engine *e, struct op *op, uint64_t due_fast_ns);
/* Start its state again at the end of this step. */
void op_run_later(struct engine *e, struct op *op);
/* Start its round again after a random pause. */
void op_retry_later(struct engine *e, struct op *op);
/* Operations of one kind and key can keep undoing one another's rounds. @op goes on for all of
 * this thread, until it ends or another one takes its place. */
void op_race(struct engine *e, struct op *op);
/* The operation that does so in place of @op, or NULL. */
const struct op *op_other_racer(const struct engine *e, const struct op *op);
/* Begin the round again if the masters have changed since it began. False: no round is cut off. */
bool op_renew(struct engine *e, struct op *op);
void round_reset(struct engine *e, struct op *op);
void ops_tick(struct engine *e);
void ops_run(struct engine *e);

/* ---- silence.c: masters whose machines have lost their power, though they are linked ---- */
/* An answer has come from this node, and some are silent. */
void silence_ends(struct engine *e, uint8_t node);
void silence_tick(struct engine *e);
uint64_t silence_next_ns(const struct engine *e);

/* ---- round.c ---- */
/* Send a request to @mask, as send_masters_blank() does. It has key, slot and number of the round.
 * The caller fills in the rest, and ends with round_self(), which asks the local master and sets
 * the timer. That answer may free the operation. */
struct msg *round_begin(struct engine *e, struct op *op, uint16_t mask, struct msg *unsent);
void round_self(struct engine *e, struct op *op, const struct msg *m, uint64_t due_fast_ns);
/* Send the request of this round to the other masters that have not answered it. */
void round_repeat(struct engine *e, const struct op *op, struct msg *m);
/* Send @m to the masters of @mask, this node's included, and ask for no answer. */
void op_tell(struct engine *e, const struct op *op, struct msg *m, uint16_t mask);
void round_answer(struct engine *e, unsigned from_index, const struct msg *m);
/* The round could go on, but the missing answers may save work. Wait two round trips for them. With
 * a @patience of 1, 2, 3, ... wait 25, 50, 100, ... ms for a far master: not long at once, for that
 * master may be dead. Beyond 25 ms the two round trips are at most twice the time of this round.
 * The answers of the round count for @window_ns. With hears_all the patience is the greatest. */
void round_wait(struct engine *e, struct op *op, unsigned patience, uint64_t window_ns);
/* 0, unless an answer is a learned copy: masters further away may have accepted that value. Each
 * write-back lengthens the lease, and leaves learned copies for the next one. Also 0 in the last
 * half attempt-time of the operation. */
unsigned round_patience_for_accepted(const struct engine *e, const struct op *op);
/* True: fewer than a majority are linked, but the masters changed a moment ago, so the operation
 * tries again later. */
bool round_put_off(struct engine *e, struct op *op, uint16_t mask);
/* op_retry_later(), and later still for one of many waiters that find too few masters voting. */
void round_retry_later(struct engine *e, struct op *op);
/* True: all have answered, and masters that could not vote may do so in a moment. */
bool round_is_early(const struct engine *e, const struct op *op);
/* True: only silent masters could still answer, and the others are a majority. */
bool round_hangs_on_the_silent(const struct engine *e, const struct op *op);
/* True while the masters may still be learning after a change. Beside one that has only restarted,
 * a master that seems silent is more likely far than gone. */
bool round_follows_a_change(const struct engine *e);
/* True: a master that is not silent was not asked, or has said RESYNC after a change of the
 * masters. It may vote in the next round. */
bool round_lacks_a_voter(const struct engine *e, const struct op *op);
/* When to look whether the masters that have not answered have fallen silent. It is within the
 * window of the round; PREPARE and ACCEPT have one together (protocol.md 2.1, T_att). */
uint64_t round_next_look_ns(const struct engine *e, const struct op *op);
/* T_again: what the next holder depends on is sent again after so long without an answer. */
uint64_t round_again_ns(const struct engine *e);
/* Without a round trip it is REPEAT_MS, and this much more for the work that the thread has. */
enum { REPEAT_MS = 100 };
uint64_t repeat_load_ns(const struct engine *e);
/* Do answers still count? */
bool round_in_window(const struct engine *e, const struct op *op);
/* Count a round of @took_ns into the estimate of a round trip. */
void round_rtt_add(struct engine *e, uint64_t took_ns);
void round_rtt(struct engine *e, const struct op *op);
/* The same of a round that was refused. It may have stood still for any time, so it counts less. */
void round_rtt_refused(struct engine *e, const struct op *op);
unsigned round_outstanding(const struct op *op);
/* May a master still answer that is not silent? */
bool round_is_awaited(const struct engine *e, const struct op *op);
unsigned round_count(const struct engine *e, const struct op *op, uint8_t verdict);
unsigned round_count_uid(
	const struct engine *e, const struct op *op, uint8_t verdict, struct ballot uid);
/* Count accepted copies of the instance and version of @like. */
unsigned round_count_version(
	const struct engine *e, const struct op *op, uint8_t verdict, const struct answer *like);
/* Count the answers for the instance that most masters name. */
unsigned round_best_uid(
	const struct engine *e, const struct op *op, uint8_t verdict, struct ballot *ret_uid);
