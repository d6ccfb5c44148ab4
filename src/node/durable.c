/* What has to be on disk before anybody acts by it: the ballot ceiling and the register of the
 * configuration, in one file. */
#include "node/internal.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "engine/engine.h"

/* 2020-01-01 UTC, where ballots count from (protocol.md 2.2). */
#define BALLOT_EPOCH_US UINT64_C(1577836800000000)

enum { HANG_MIN_MS = 5000, HANG_MAX_MS = 15000 };

uint64_t node_wall_n(void)
{
	uint64_t now = io_wall_us();
	if (now <= BALLOT_EPOCH_US)
		return 1;
	now -= BALLOT_EPOCH_US;
	return now < BALLOT_MAX ? now : BALLOT_MAX;
}

/* How it may start again depends on who the members were and are. */
static void log_removed(const struct node *n)
{
	log_error("cannot write %s: it was removed or replaced. Take --new-cluster out of the "
		  "options now. Before a restart read \"The state file\" in the manual: the node "
		  "may need a new --id, or locks may be granted twice",
		n->file.path);
}

static void log_unwritten(const struct node *n, int error)
{
	bool hangs = error == -EINPROGRESS;

	if (error == -ENOENT)
		log_removed(n);
	else
		log_error("cannot write %s: %s%s. New locks wait for it; after a change of the "
			  "members, extensions here do, too",
			n->file.path, hangs ? "the disk does not answer" : strerror(-error),
			hangs ? "" : "; trying every second");
}

static void note_failure(struct node *n, int error, uint64_t now_mclk)
{
	(void)atomic_fetch_add_explicit(&n->state_file_errors, 1, memory_order_relaxed);
	n->retry_at = now_mclk + RETRY_MS * MS;
	if (n->failure_said_at == 0 || now_mclk - n->failure_said_at >= REPORT_MS * MS) {
		n->failure_said_at = now_mclk;
		log_unwritten(n, error);
	}
}

/* A write of @s has ended. True: @s is on disk. */
static bool note_result(struct node *n, const struct state *s, int result, uint64_t now_mclk)
{
	if (result != 0) {
		note_failure(n, result, now_mclk);
		return false;
	}
	if (n->failure_said_at != 0)
		log_info("%s is written again", n->file.path);
	n->failure_said_at = n->retry_at = 0;
	struct state written = *s;
	memcpy(written.unheard, n->state.unheard, sizeof written.unheard); /* may be fewer by now */
	n->state = written;
	n->durable_n = s->ceiling_n;
	return true;
}

bool durable_pending(const struct node *n)
{
	struct members_register reg;
	return members_wants_write(n->members, &reg);
}

/* ---- while the node runs: the writer's thread waits for the disk ---- */

void durable_want_ceiling(struct node *n, uint64_t ceiling_n)
{
	if (ceiling_n > n->asked_n)
		n->asked_n = ceiling_n;
}

bool durable_is_raising_to(const struct node *n, uint64_t ceiling_n)
{
	return ceiling_n > n->durable_n && n->failure_said_at == 0;
}

/* The ceiling of the next write; that of the file if it need not rise. */
static uint64_t next_ceiling(struct node *n)
{
	/* Ahead of the wall clock also while nothing is locked: the first lock after an idle hour
	 * is not to wait for a disk. */
	if (n->self.status == NODE_ACTIVE && n->durable_n < node_wall_n() + CEILING_STEP_N / 2)
		durable_want_ceiling(n, node_wall_n());
	if (n->asked_n == 0)
		return n->durable_n;
	uint64_t want = ceiling_above(node_wall_n());
	if (want < n->asked_n)
		want = n->asked_n < BALLOT_MAX ? n->asked_n : BALLOT_MAX;
	return want > n->durable_n ? want : n->durable_n;
}

/* A write of @ceiling_n hangs once it has taken half of the time that the old ceiling lasts. */
static uint64_t hang_ms(const struct node *n, uint64_t ceiling_n)
{
	uint64_t rise_n = ceiling_n - n->durable_n;
	uint64_t ms = rise_n < CEILING_STEP_N ? (CEILING_STEP_N - rise_n) / 1000 / 2 : 0;

	return ms < HANG_MIN_MS ? HANG_MIN_MS : ms < HANG_MAX_MS ? ms : HANG_MAX_MS;
}

static void tell_ceiling(struct node *n)
{
	control_tell_all(n, MAIL_CEILING, &n->durable_n, sizeof n->durable_n);
}

void durable_begin_write(struct node *n, uint64_t now_mclk)
{
	if (n->writer.busy)
		return;
	uint64_t ceiling_n = next_ceiling(n);
	bool rises = ceiling_n > n->durable_n;
	if (!rises && n->asked_n != 0) {
		tell_ceiling(n);
		n->asked_n = 0;
	}
	if (!n->has_file || now_mclk < n->retry_at || (!rises && !durable_pending(n)))
		return;
	struct state s = n->state;
	s.ceiling_n = ceiling_n;
	n->writes_register = members_wants_write(n->members, &s.reg);
	n->retry_at = now_mclk + (n->writes_register ? HANG_MIN_MS : hang_ms(n, ceiling_n)) * MS;
	state_writer_begin(&n->writer, &s);
}

static bool finish_writer(struct node *n, uint64_t now_mclk)
{
	n->writes_register = false;
	return note_result(n, &n->writer.state, state_writer_finish(&n->writer), now_mclk);
}

bool durable_end_write(struct node *n, uint64_t now_mclk)
{
	if (!n->has_file)
		return members_wants_write(n->members, &n->state.reg);
	if (!n->writer.busy)
		return false;
	if (!n->writer.ended) {
		/* A write that hangs costs the same locks as one that fails. */
		if (now_mclk >= n->retry_at)
			note_failure(n, -EINPROGRESS, now_mclk);
		return false;
	}
	/* For the watchdog, although the next write may begin in this turn. */
	(void)atomic_fetch_add_explicit(&n->turns, 1, memory_order_relaxed);
	bool of_register = n->writes_register;
	if (!finish_writer(n, now_mclk))
		return false;
	tell_ceiling(n);
	if (n->asked_n <= n->durable_n)
		n->asked_n = 0;
	return of_register;
}

/* ---- at the end: the control thread waits for the disk ---- */

void durable_settle(struct node *n, uint64_t now_mclk)
{
	if (!n->writer.busy)
		return;
	if (!n->writer.ended)
		log_info("the stop waits for a write of %s", n->file.path);
	/* The shards cannot act by another epoch any more, so that one stays pending. */
	bool is_vote =
		n->writes_register && n->writer.state.reg.committed.epoch == n->self.config.epoch;
	if (finish_writer(n, now_mclk) && is_vote)
		members_written(n->members, now_mclk);
}

bool durable_register(struct node *n, const struct members_register *reg, uint64_t now_mclk)
{
	struct state s = n->state;

	CHECK(!n->writer.busy);
	s.reg = *reg;
	int result = n->has_file ? state_file_write_both(&n->file, &s) : 0;
	return note_result(n, &s, result, now_mclk);
}

void durable_flush(struct node *n, uint64_t now_mclk)
{
	struct members_register reg;

	/* The register that waits may be older than the abstention of a fatal stop. */
	if (n->failed_running && n->state.reg.promised.n == BALLOT_MAX)
		return;
	/* The register that waits, and the changes behind it. */
	for (unsigned i = 0; i < 2 && members_wants_write(n->members, &reg); i++) {
		if (!durable_register(n, &reg, now_mclk))
			return;
		members_written(n->members, now_mclk);
	}
}

/* The state file has the note that they last for @left_s. */
static void keep_leases(const struct node *n, double left_s)
{
	uint64_t entries = 0;
	if (n->self.status == NODE_ACTIVE && kept_save(n, &entries))
		log_info("what this node voted for ends in %.1f s at most, and is saved: if all "
			 "nodes are stopped, the next start has the %llu leases back",
			left_s, (unsigned long long)entries);
	else
		log_info("what this node voted for ends in %.1f s at most: if all nodes are "
			 "stopped, the next start waits for that long",
			left_s);
}

/* The first release ignores left_ms. Started next, it may extend what is held, and the note must
 * not outlive that: it has to write the file. It does so once it votes in all slots (protocol.md
 * 4), unless the ceiling is far ahead of the wall clock, as ballots are after a kill. */
static bool may_note_leases(uint64_t ceiling_n)
{
	return ceiling_n < node_wall_n() + CEILING_STEP_N / 2;
}

/* Why a master that votes has written no note. */
static void warn_unsaved(uint64_t top_n, uint32_t left_ms)
{
	const char *cost = "If all nodes are stopped now, the next start waits for --max-lease";
	double ahead_s = ((double)top_n - (double)node_wall_n()) / 1e6;
	if (left_ms == 0)
		log_warn("leases are not saved: a change of the members is under way. %s", cost);
	else
		log_warn("leases are not saved: tokens are %.0f s ahead of the clock. %s. After a "
			 "kill or an upgrade that passes; else set the clocks right, and wait "
			 "until they have caught up",
			ahead_s, cost);
}

/* A node that holds nothing may say so, and vote at once the next time: all that it has to remember
 * is one number (protocol.md 2.8). One that holds something says for how long that lasts. One that
 * is not in sync with a change of the masters yet may hold something without knowing.
 *
 * Each node gives back what it has not used of its ceiling. Its next start begins there, and the
 * ballots of all nodes follow. */
void durable_good_order(struct node *n, uint32_t left_ms)
{
	struct state s = n->state;
	uint64_t top_n = 0;
	s.clean = n->self.status == NODE_ACTIVE && left_ms != 0;
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		s.clean = s.clean && n->threads[i].held_nothing;
		top_n = n->threads[i].top_n > top_n ? n->threads[i].top_n : top_n;
	}
	/* A replaced node knows nothing of the votes of its successor. */
	if (!n->has_file || n->failed_running || n->is_replaced || top_n == 0)
		return;
	s.left_ms = !s.clean && left_ms != 0 && may_note_leases(top_n) ? left_ms : 0;
	bool noted = s.clean || s.left_ms != 0;
	if (!noted && n->self.status == NODE_ACTIVE)
		warn_unsaved(top_n, left_ms);
	if (top_n > n->state.ceiling_n + (noted ? CEILING_STEP_N : 0) || top_n > BALLOT_MAX)
		return;
	s.ceiling_n = top_n;
	int r = state_file_write(&n->file, &s);
	if (r == -ENOENT)
		log_removed(n);
	if (!noted && r != 0)
		log_warn("cannot note the last token in %s: %s; after the next start tokens are "
			 "ahead of the clock, as after a kill",
			n->file.path, strerror(-r));
	if (!noted || r == -ENOENT)
		return;
	if (r != 0)
		log_warn(
			"cannot note in %s how long what is held lasts: %s; the next start waits a "
			"while",
			n->file.path, strerror(-r));
	else if (s.clean)
		log_info("nothing is held: if all nodes are stopped, the next start votes at once");
	else
		keep_leases(n, (double)s.left_ms / 1000);
}
