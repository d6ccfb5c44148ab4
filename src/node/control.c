/* The control thread: peer handshakes, mail of the shards, the end. What it tells the
 * shards is decided beside: voting.c, configuration.c, durable.c. */
#include "node/internal.h"
#include "node/replaced.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/log.h"
#include "engine/engine.h"

enum {
	DRAIN_MORE_MS = 500, /* shards close their clients within the attempt time; then threads end
			      * whatever is left, which takes them no time */
	LINGER_MORE_MS = 200, /* for a shard to tell that it has lingered */
	STOP_MS = 10000, /* one that has not ended by then hangs; a machine may stand for seconds */
	MAIL_PER_TURN = 1024,
	POLL_STOP = 0,
	POLL_WAKE = 1,
	POLL_PEERING = 2,
	POLL_MAX = POLL_PEERING + PEERING_POLL_MAX,
};

static struct clocks clocks(struct node *n)
{
	struct clocks now;
	io_clock_read(&n->clock, &now);
	return now;
}

void control_init(struct node *n)
{
	struct clocks now = clocks(n);
	voting_init(n, &now);
}

/* ---- mail ---- */

static void adopt(void *arg, const struct mail_adopt *link)
{
	struct node *n = arg;
	CHECK(link->link_index < n->cfg.threads);
	memcpy(mailbox_put(n->mail, link->link_index, MAIL_ADOPT, sizeof *link), link,
		sizeof *link);
	voting_met(n, link->node, link->peer_inc, link->status);
	if (link->link_index != 0)
		return;
	const struct member *known = membership_find(&n->self.config, link->node);
	if (known != NULL &&
		(strcmp(known->addr, link->peer_addr) == 0 || strcmp(known->addr, link->addr) == 0))
		state_heard(&n->state, link->node);
	configuration_address(n, link->node, link->peer_addr, link->misnamed);
	members_follows(n->members, link->node, link->follows);
}

static void give_up(struct node *n, const char *why)
{
	n->done = n->failed_running = true;
	(void)snprintf(n->why, sizeof n->why, "%s", why);
}

static void fatal(void *arg, const char *reason)
{
	struct node *n = arg;
	if (n->done)
		return;
	log_error("stopping: %s", reason);
	/* First, for the disk may hang. */
	atomic_store_explicit(&n->ready, false, memory_order_release);
	threads_ask_to_stop(n);
	newcomers_refuse(n);
	durable_settle(n, clocks(n).mclk);
	/* The file stays, and must not say that it knows all that was promised. */
	struct members_register reg = n->state.reg;
	members_abstain(&reg);
	members_forget(n->members, clocks(n).mclk);
	(void)durable_register(n, &reg, clocks(n).mclk);
	give_up(n, reason);
}

/* Without a mark it is safer to stay: peers refuse this life, and would accept the next. */
static void replaced(void *arg, const char *reason)
{
	struct node *n = arg;
	if (n->has_file && replaced_mark(&n->file)) {
		fatal(n, reason);
		return;
	}
	if (!n->is_replaced)
		log_error("%s. This node can leave no mark of that in a state directory, so it "
			  "stays, refused. End it, and do not let it restart: a lock could get two "
			  "holders",
			reason);
	n->is_replaced = true;
}

static void outdated(void *arg, const char *reason)
{
	struct node *n = arg;
	struct clocks now = clocks(n);
	if (voting_trusts_file(n, &now))
		fatal(n, "the state file is an old copy, and this node has voted by it: a lock may "
			 "have two holders. Start the node again: it then waits as after a crash");
	else
		voting_outdated(n, reason, &now);
}

static void stop_if_left_alone(struct node *n)
{
	if (members_must_stop(n->members))
		fatal(n, "this node has forgotten the change that made it the only master, and "
			 "others may have followed. Remove its state file, if it has one, and "
			 "name a node that knows the present members: --join HOST:PORT");
}

static void learn(void *arg, const struct membership *config)
{
	struct node *n = arg;
	struct clocks now = clocks(n);
	configuration_learn(n, config, &now);
}

static void moved(void *arg, uint8_t node, const char *addr)
{
	struct node *n = arg;
	struct clocks now = clocks(n);
	state_heard(&n->state, node);
	if (!members_moved(n->members, now.mclk, node, addr))
		return;
	n->peer_has_moved = true;
	log_info("node %u has moved to %s", node, addr);
}

struct peering_hooks control_hooks(struct node *n)
{
	return (struct peering_hooks){.arg = n,
		.wake_fd = n->wake_fds[n->cfg.threads],
		.adopt = adopt,
		.fatal = fatal,
		.replaced = replaced,
		.outdated = outdated,
		.learn = learn,
		.moved = moved};
}

static void take_link(
	struct node *n, const void *body, size_t bytes, bool up, const struct clocks *now)
{
	struct mail_link link;
	CHECK(bytes == sizeof link);
	memcpy(&link, body, sizeof link);
	if (up) {
		n->heard[link.node] = true;
	} else {
		if (!peering_link_down(n->peering, &link))
			return;
		voting_lost(n, link.node, link.peer_inc, now);
		door_expect_holders(n->door);
	}
	configuration_link(n, &link, up, now);
}

static void take_mail(struct node *n, const struct clocks *now)
{
	unsigned from = 0;
	uint16_t type = 0;
	size_t bytes = 0;
	const void *body = NULL;
	for (unsigned i = 0; i < MAIL_PER_TURN; i++) {
		body = mailbox_next(n->mail, &from, &type, &bytes);
		if (body == NULL)
			return;
		if (type == MAIL_RAISE_CEILING) {
			uint64_t asked = 0;
			CHECK(bytes == sizeof asked);
			memcpy(&asked, body, sizeof asked);
			durable_want_ceiling(n, asked);
		} else if (type == MAIL_LINK_DOWN || type == MAIL_LINK_HEARD) {
			take_link(n, body, bytes, type == MAIL_LINK_HEARD, now);
		} else if (type == MAIL_PROGRESS) {
			CHECK(bytes == sizeof n->progress[from]);
			CHECK(from < n->cfg.threads);
			memcpy(&n->progress[from], body, sizeof n->progress[from]);
		} else if (type == MAIL_DRAINED) {
			n->drained++;
		} else {
			bool known = users_mail(n, from, type, body, bytes) ||
				     configuration_mail(n, from, type, body, bytes, now);
			CHECK(known);
		}
	}
}

/* ---- the end ---- */

static uint64_t drain_ms(const struct node *n)
{
	uint64_t clients_ms = n->cfg.attempt_ms + DRAIN_MORE_MS;
	uint64_t linger_ms =
		engine_linger_max_ns(n->cfg.attempt_ms, n->cfg.drift_ppm) / MS + LINGER_MORE_MS;
	return clients_ms > linger_ms ? clients_ms : linger_ms;
}

/* A master that stops before it votes saves no leases, and its start has removed their file. So the
 * drain begins after the write of its ceiling, unless that write fails or hangs. */
static bool may_begin_to_drain(const struct node *n)
{
	return !n->draining && !(n->covers && n->writer.busy && n->failure_said_at == 0);
}

static void begin_to_drain(struct node *n)
{
	log_debug("draining");
	/* Who is through comes to his shard before it hears of the end. */
	newcomers_refuse(n);
	newcomers_serve(n);
	n->draining = true;
	n->drain_until = clocks(n).mclk + drain_ms(n) * MS;
	control_tell_all(n, MAIL_DRAIN, NULL, 0);
}

static void check_end(struct node *n, const struct clocks *now)
{
	if (n->done)
		return;
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		struct shard_thread *t = &n->threads[i];
		if (!atomic_load_explicit(&t->ended, memory_order_acquire))
			continue;
		char why[128];
		(void)snprintf(why, sizeof why, "thread %u ended: %s", i,
			t->result == 0 ? "unasked" : strerror(-t->result));
		log_error("%s", why);
		give_up(n, why);
	}
	if (!n->draining || n->done)
		return;
	bool answered = n->drained >= n->cfg.threads;
	/* A stop saves no leases while a new epoch, or a further vote, waits for the disk. */
	n->done = (answered && !n->writes_register) || now->mclk >= n->drain_until;
	if (n->done && !answered)
		log_warn("not everything was answered within %llu ms",
			(unsigned long long)drain_ms(n));
}

static uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static uint64_t until(uint64_t at_mclk, const struct clocks *now)
{
	return at_mclk > now->mclk ? at_mclk - now->mclk : 0;
}

static int wait_ms(struct node *n)
{
	struct clocks now = clocks(n);
	uint64_t wait = n->draining ? until(n->drain_until, &now) : peering_wait_ns(n->peering);
	if (n->asked_n != 0)
		wait = min_u64(wait, until(n->retry_at, &now));
	wait = min_u64(wait, voting_wait_ns(n, &now));
	wait = min_u64(wait, configuration_wait_ns(n, &now));
	/* Rounded up: a timer that is not yet due must not make us spin. The cap turns a bug in the
	 * wake-ups into a delay. */
	uint64_t ms = min_u64(wait, SEC) / MS + 1;
	return ms < 1000 ? (int)ms : 1000;
}

/* Act by what the disk has now, then give it what has to follow. */
static void serve_state(struct node *n, const struct clocks *now)
{
	if (durable_end_write(n, now->mclk))
		configuration_written(n, now);
	voting_serve(n, now);
	configuration_serve(n, now);
	durable_begin_write(n, now->mclk);
}

static void turn(struct node *n)
{
	struct pollfd set[POLL_MAX];
	/* A negative one is passed over: it stays readable. */
	int stop_fd = may_begin_to_drain(n) ? n->stop_fd : -1;
	set[POLL_STOP] = (struct pollfd){.fd = stop_fd, .events = POLLIN};
	set[POLL_WAKE] = (struct pollfd){.fd = n->wake_fds[n->cfg.threads], .events = POLLIN};
	peering_poll_set(n->peering, &set[POLL_PEERING]);
	int timeout = wait_ms(n);
	bool asleep = mailbox_sleep(n->mail);
	int r = poll(set, n->draining ? POLL_PEERING : POLL_MAX, asleep ? timeout : 0);
	if (asleep)
		mailbox_awake(n->mail);
	if (r < 0 && errno == EINVAL) {
		give_up(n, "the limit of open files (RLIMIT_NOFILE) was lowered too far: raise it");
		log_error("stopping: %s", n->why);
		return;
	}
	if (r < 0) {
		CHECK(errno == EINTR || errno == EAGAIN || errno == ENOMEM);
		return;
	}
	uint64_t wakes = 0;
	(void)!read(n->wake_fds[n->cfg.threads], &wakes, sizeof wakes);
	mailbox_collect(n->mail);
	struct clocks now = clocks(n);
	take_mail(n, &now);
	if (!n->draining)
		peering_work(n->peering, &set[POLL_PEERING]);
	stop_if_left_alone(n);
	if (!n->done)
		serve_state(n, &now);
	users_serve(n, &now);
	peer_tls_serve(n, &now);
	if (!n->done)
		newcomers_serve(n);
	limits_log(n, now.mclk);
	if (set[POLL_STOP].revents != 0 && may_begin_to_drain(n))
		begin_to_drain(n);
	mailbox_publish(n->mail, node_wake, n);
	health_note(n, &now);
	check_end(n, &now);
}

int node_run(struct node *n)
{
	struct clocks now = clocks(n);
	serve_state(n, &now);
	mailbox_publish(n->mail, node_wake, n);
	while (!n->done)
		turn(n);
	newcomers_refuse(n);
	uint64_t end_by = clocks(n).mclk + STOP_MS * MS;
	atomic_store_explicit(&n->ready, false, memory_order_release);
	if (threads_stop(n, end_by) != 0) {
		log_error("a thread did not end in time");
		return -ETIMEDOUT;
	}
	return node_finish(n);
}

int node_finish(struct node *n)
{
	durable_settle(n, clocks(n).mclk);
	struct clocks now = clocks(n);
	/* First: no note may rest on a configuration that the shards have not acted by. */
	uint32_t left_ms = voting_left_ms(n, &now);
	durable_flush(n, now.mclk);
	durable_good_order(n, left_ms);
	state_writer_stop(&n->writer);
	state_file_close(&n->file);
	/* Last, for their files may hang. */
	newcomers_stop(n);
	errand_await(&n->peer_tls.looking);
	errand_await(&n->users.reading);
	log_info("stopped");
	return n->failed_running ? -ECANCELED : 0;
}
