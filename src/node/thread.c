#include "node/internal.h"

#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/log.h"

enum {
	MAX_OPS = 1 << 20,
	MAX_WAITERS_PER_KEY = 16384,
	PEER_LINKS_MAX = NODE_ID_MAX, /* one a node and thread */
	PEER_INPUT_BYTES = 2 * FRAME_MAX_BYTES,
	PAGE_BYTES = 4096,
	HUGE_BYTES = 2 * 1024 * 1024,
	PAGED_AHEAD_BYTES = 512 * 1024,
	CLIENTS_SLACK = 128,
	LEASES_SLACK = 4096,
	RESTORE_SLACK_BYTES = 16384, /* a thread may have gone a little beyond the limit */
};

/* The handler's self is the shard's, so its one function of ours finds the thread here. */
static thread_local struct shard_thread *this_thread;

/* A page fault at a time would cost a growing table a fifth more, and huge pages, 2 MB of zeroes at
 * a time, stop all clients for milliseconds on some virtual machines. So pages are had a little
 * ahead. The kernel may refuse (before 5.14): then they come when they are touched. */
static void page_ahead(struct shard_thread *t)
{
	uint8_t *grows[ENGINE_GROWS], *end = (uint8_t *)t->map + t->map_bytes;
	engine_grows_at(t->engine, grows);
	for (unsigned i = 0; i < ENGINE_GROWS; i++) {
		uint8_t *from = grows[i] - (uintptr_t)grows[i] % PAGE_BYTES;
		uint8_t *until = end - from > PAGED_AHEAD_BYTES ? from + PAGED_AHEAD_BYTES : end;
		if (t->paged[i] != NULL && until - t->paged[i] < PAGED_AHEAD_BYTES / 2)
			continue;
		from = t->paged[i] > from ? t->paged[i] : from;
		t->paged[i] = until;
		(void)!madvise(from, (size_t)(until - from), MADV_POPULATE_WRITE);
	}
}

/* The shard, which has just counted its own, does not see them. */
static void note_refusals(struct shard_thread *t)
{
	const struct io_stats *io = io_stats(t->io);
	uint64_t refused = atomic_load_explicit(&io->refused, memory_order_relaxed);
	uint64_t failed = atomic_load_explicit(&io->accepts_failed, memory_order_relaxed);
	if (refused != 0)
		(void)atomic_fetch_add_explicit(
			&t->hits.n[LIMIT_CLIENTS], refused, memory_order_relaxed);
	atomic_store_explicit(&t->hits.n[LIMIT_FILES], failed, memory_order_relaxed);
}

static void work_or_stop(void *self)
{
	struct shard_thread *t = this_thread;
	t->shard_work(self);
	note_refusals(t);
	page_ahead(t);
	if (t->stopping || !atomic_load_explicit(&t->stop, memory_order_acquire))
		return;
	/* Another thread's last messages for this one's links may have come during this turn. */
	if (!t->last_turn) {
		t->last_turn = true;
		node_wake(t->node, (unsigned)(t - t->node->threads));
		return;
	}
	t->stopping = true;
	io_stop(t->io);
}

static uint32_t share(uint32_t total, uint32_t threads)
{
	return (uint32_t)(((uint64_t)total + threads - 1) / threads);
}

/* Keys do not spread quite evenly: more address space than an even share lets all of them in. The
 * limit of the node is its budget. */
static uint32_t share_of_keys(uint32_t total, uint32_t threads)
{
	uint64_t most = (uint64_t)share(total, threads) * 5 / 4 + LEASES_SLACK;
	return threads == 1 || most > total ? total : (uint32_t)most;
}

/* The kernel spreads connections by hash: room for a thread that gets more than its share. The
 * limit of the node is counted by the shards. */
static uint32_t share_of_clients(uint32_t total, uint32_t threads)
{
	uint64_t most = (uint64_t)share(total, threads) * 5 / 4 + CLIENTS_SLACK;
	return threads == 1 || most > total ? total : (uint32_t)most;
}

static struct shard_config shard_config_of(struct shard_thread *t)
{
	struct node *n = t->node;
	unsigned index = t->index;
	bool alone = n->cfg.threads == 1, shares_bytes = !alone && n->cfg.max_memory != 0;
	const struct config *c = &n->cfg;
	const struct membership *m = &n->self.config;
	struct shard_config s = {
		.engine =
			{
				.self = (uint8_t)c->id,
				.n_masters = m->n_masters,
				.masters_epoch = m->masters_epoch,
				.joined = m->joined,
				.departed = m->departed,
				.replica = membership_role(m, (uint8_t)c->id) == ROLE_REPLICA,
				.replica_interval_ms = c->replica_interval_ms,
				.replica_batch_bytes = (uint32_t)c->replica_batch_bytes,
				.slots = (uint16_t)c->slots,
				.threads = (uint16_t)c->threads,
				.shard = (uint16_t)index,
				.max_lease_ms = c->max_lease_ms,
				.attempt_ms = c->attempt_ms,
				.drift_ppm = c->drift_ppm,
				.op_timeout_ms = c->op_timeout_ms,
				.max_leases = share_of_keys(c->max_leases, c->threads),
				.max_bytes = c->max_memory,
				.lease_budget = alone ? NULL : &n->lease_budget,
				.byte_budget = shares_bytes ? &n->byte_budget : NULL,
				.gross_byte_budget = shares_bytes ? &n->gross_byte_budget : NULL,
				.max_ops = MAX_OPS,
				.max_waiters_per_key = MAX_WAITERS_PER_KEY,
				.cid = hash_mix(n->cid, index + 1),
				.seed = hash_mix(n->seed, index + 1),
				.ceiling_n = n->state.ceiling_n,
				.start_n = n->start_n,
			},
		.index = index,
		.threads = c->threads,
		.inc = n->self.inc,
		.cluster = hash_bytes(bytes_str(c->cluster)),
		.max_clients = c->max_clients,
		.max_leases = c->max_leases,
		.max_memory = c->max_memory,
		.hits = &t->hits,
		.n_clients = &t->node->n_clients,
		.input_max_bytes = c->input_limit_bytes,
		.output_max_bytes = c->output_limit_bytes,
		.output_soft_bytes = c->output_limit_bytes / 4,
		.version = node_version(),
		.cluster_name = c->cluster,
		.client_addr = n->client_addr,
		.direct_host = n->direct_host,
		.direct_port = c->shard_ports,
		.tls_addr = n->tls_ports.addr,
		.tls_direct_host = n->tls_ports.direct_host,
		.tls_direct_port = c->tls_shard_ports,
		.tls_counts = c->tls_listen[0] != '\0' || config_peers_speak_tls(c) ? &n->tls_counts
										    : NULL,
		.state_file_errors = n->has_file ? &n->state_file_errors : NULL,
		.lacking_ms = &n->lacking.left_ms,
		.peer_addr = n->self.peer_addr,
		.redlock_idempotent = c->redlock_idempotent,
		.redis_del = c->redis_del,
		.log_locks = *c->log_locks ? c->log_locks : NULL,
		.acl = n->users.acl,
		.exposed = users_exposed(n),
		.inlet = t->inlet,
		.members = *m,
	};
	for (unsigned i = 0; i < m->n_masters; i++)
		s.engine.masters[i] = m->masters[i].id;
	return s;
}

static int pin(const struct node *n, unsigned index, char *why, size_t why_bytes)
{
	if (!config_pins(&n->cfg))
		return 0;
	unsigned cpu = n->cfg.pin_cpus.v[index % n->cfg.pin_cpus.n];
	cpu_set_t set;
	CPU_ZERO(&set);
	CPU_SET(cpu, &set);
	if (sched_setaffinity(0, sizeof set, &set) == 0)
		return 0;
	int error = errno;
	(void)snprintf(why, why_bytes, "cannot pin thread %u to CPU %u: %s; try --pin off", index,
		cpu, strerror(error));
	return -error;
}

/* Address space only: see page_ahead(). Its beginning is used all over by every request, and has
 * huge pages where the kernel gives them: zeroed once, at the start. */
static void *reserve(struct shard_thread *t, size_t bytes)
{
	uint8_t *map = mmap(NULL, bytes + HUGE_BYTES, PROT_READ | PROT_WRITE,
		MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	if (map == MAP_FAILED)
		return NULL;
	size_t before = -(uintptr_t)map % HUGE_BYTES;
	t->map = map + before;
	t->map_bytes = bytes + HUGE_BYTES - before;
	if (before > 0)
		(void)munmap(map, before);
	(void)madvise(t->map, ENGINE_HOT_BYTES, MADV_HUGEPAGE);
	return t->map;
}

/* The kernel keeps pages that the host program has locked. So new ones take their place. */
static void zero_map(struct shard_thread *t)
{
	void *map = mmap(t->map, t->map_bytes, PROT_READ | PROT_WRITE,
		MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED, -1, 0);
	CHECK(map == t->map);
	(void)madvise(t->map, ENGINE_HOT_BYTES, MADV_HUGEPAGE);
}

static int make_shard(struct shard_thread *t, char *why, size_t why_bytes)
{
	struct shard_config cfg = shard_config_of(t);
	size_t bytes = engine_memory_bytes(&cfg.engine);
	if (bytes == 0) {
		(void)snprintf(why, why_bytes,
			"the engine refuses these limits: --max-leases %u, --slots %u, "
			"--max-lease %u, --attempt-time %u, --drift-ppm %u, --op-timeout %u",
			t->node->cfg.max_leases, cfg.engine.slots, cfg.engine.max_lease_ms,
			cfg.engine.attempt_ms, cfg.engine.drift_ppm, cfg.engine.op_timeout_ms);
		return -EINVAL;
	}
	void *memory = reserve(t, bytes);
	if (memory == NULL) {
		int error = errno;
		(void)snprintf(why, why_bytes,
			"cannot reserve %zu MiB of address space in each thread for --max-leases "
			"%u: %s",
			bytes >> 20, t->node->cfg.max_leases, strerror(error));
		return -error;
	}
	struct clocks now;
	io_read_clocks(t->io, &now);
	t->shard = shard_new(
		&cfg, io_env(t->io), mailbox_of(t->node->mesh, t->index), &now, memory, bytes);
	if (t->shard == NULL) {
		(void)snprintf(why, why_bytes, "out of memory");
		return -ENOMEM;
	}
	t->engine = shard_engine(t->shard);
	t->not_back = t->node->kept ? kept_take_back(t->node, t->shard) : 0;
	return 0;
}

static int build(struct shard_thread *t)
{
	const struct node *n = t->node;
	int r = pin(n, t->index, t->why, sizeof t->why);
	if (r != 0)
		return r;
	struct io_config io_cfg = {
		.kind = n->cfg.io,
		.thread = t->index,
		.max_links = share_of_clients(n->cfg.max_clients, n->cfg.threads) + PEER_LINKS_MAX,
		.full_reply = "-ERR max number of clients reached\r\n",
		.listen_fd = t->listen_fds[0],
		.more_fds = &t->listen_fds[1],
		.n_more_fds = LISTEN_MAX - 1,
		.wake_fds = n->wake_fds,
		.input_max_bytes = n->cfg.input_limit_bytes,
		.peer_input_max_bytes = PEER_INPUT_BYTES,
		.output_max_bytes = n->cfg.output_limit_bytes,
		.peer_output_max_bytes = PEER_OUTPUT_MAX_BYTES,
		.clock_view = &t->clock,
		.spin_us = n->cfg.spin_us,
	};
	r = io_new(&io_cfg, &t->io, t->why, sizeof t->why);
	/* One ring could be had when the node tried, but not one for each thread. */
	if (r == 0 && t->why[0] != '\0')
		log_warn("thread %u has epoll in place of io_uring, so a request takes more "
			 "processor time: %s",
			t->index, t->why);
	if (r == 0)
		r = make_shard(t, t->why, sizeof t->why);
	return r;
}

/* Report, then wait for the others. True: run. */
static bool pass_gate(struct shard_thread *t, int result)
{
	struct node *n = t->node;
	(void)pthread_mutex_lock(&n->gate_lock);
	n->started++;
	n->failed += result != 0;
	t->result = result;
	(void)pthread_cond_broadcast(&n->gate_moved);
	while (n->gate == GATE_SHUT)
		(void)pthread_cond_wait(&n->gate_moved, &n->gate_lock);
	bool open = n->gate == GATE_OPEN;
	(void)pthread_mutex_unlock(&n->gate_lock);
	return open;
}

static void *thread_main(void *arg)
{
	struct shard_thread *t = arg;
	this_thread = t;
	thread_enter(t->node);
	char name[16];
	(void)snprintf(name, sizeof name, "shard-%u", t->index);
	(void)pthread_setname_np(pthread_self(), name);
	if (pass_gate(t, build(t))) {
		if (t->index == 0)
			log_info("waits by %s", io_describe(t->io));
		struct env_handler handler = shard_handler(t->shard);
		t->shard_work = handler.work;
		handler.work = work_or_stop;
		t->result = io_run(t->io, &handler);
	}
	if (t->shard != NULL) {
		t->held_nothing = shard_holds_nothing(t->shard, &t->top_n);
		t->left_ns = engine_left_ns(t->engine);
		struct engine_stats stats;
		engine_stats(t->engine, &stats);
		t->synced_epoch = stats.synced_epoch;
		shard_free(t->shard);
	}
	if (t->io != NULL)
		io_free(t->io);
	ports_refuse(t);
	atomic_store_explicit(&t->ended, true, memory_order_release);
	node_wake(t->node, t->node->cfg.threads);
	return NULL;
}

static void set_gate(struct node *n, enum gate gate)
{
	(void)pthread_mutex_lock(&n->gate_lock);
	n->gate = gate;
	(void)pthread_cond_broadcast(&n->gate_moved);
	(void)pthread_mutex_unlock(&n->gate_lock);
}

static void fill_budgets(struct node *n, unsigned parts)
{
	n->lease_budget = (struct budget){.left = n->cfg.max_leases, .parts = parts};
	n->byte_budget = (struct budget){.left = n->cfg.max_memory, .parts = parts};
	n->gross_byte_budget = (struct budget){.left = n->cfg.max_memory, .parts = n->cfg.threads};
}

/* What was held in all fits again, if no shard reserves more than it has back. */
static void fill_budgets_to_restore(struct node *n)
{
	fill_budgets(n, UINT32_MAX);
	n->byte_budget.left += (uint64_t)n->cfg.threads * RESTORE_SLACK_BYTES;
}

static void budgets_restored(struct node *n)
{
	uint64_t slack = (uint64_t)n->cfg.threads * RESTORE_SLACK_BYTES, left = n->byte_budget.left;
	n->byte_budget.left = left > slack ? left - slack : 0;
	n->lease_budget.parts = n->byte_budget.parts = n->cfg.threads;
}

/* All shards have back what they held, or none has: what one lacks may be held still. They wait at
 * the gate. */
static void settle_kept(struct node *n)
{
	int error = 0;
	for (unsigned i = 0; i < n->cfg.threads && error == 0; i++)
		error = n->threads[i].not_back;
	budgets_restored(n);
	if (error == 0)
		return;
	kept_log_unusable(n, error);
	n->kept = false;
	fill_budgets(n, n->cfg.threads);
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		struct shard_thread *t = &n->threads[i];
		zero_map(t);
		shard_forget(t->shard, t->map);
		t->engine = shard_engine(t->shard);
	}
}

int threads_start(struct node *n, char *why, size_t why_bytes)
{
	int r = 0;
	unsigned created = 0;
	if (n->kept)
		fill_budgets_to_restore(n);
	else
		fill_budgets(n, n->cfg.threads);
	for (; created < n->cfg.threads; created++) {
		struct shard_thread *t = &n->threads[created];
		r = -pthread_create(&t->id, NULL, thread_main, t);
		if (r != 0) {
			(void)snprintf(why, why_bytes, "cannot start thread %u: %s", created,
				strerror(-r));
			break;
		}
		t->created = true;
	}
	(void)pthread_mutex_lock(&n->gate_lock);
	while (n->started < created)
		(void)pthread_cond_wait(&n->gate_moved, &n->gate_lock);
	bool failed = n->failed != 0;
	(void)pthread_mutex_unlock(&n->gate_lock);
	for (unsigned i = 0; failed && r == 0 && i < created; i++) {
		r = n->threads[i].result;
		if (r != 0)
			(void)snprintf(why, why_bytes, "%s", n->threads[i].why);
	}
	if (r != 0)
		return r;
	if (n->kept)
		settle_kept(n);
	for (unsigned i = 0; i < n->cfg.threads && (n->kept || n->stopped_clean); i++)
		shard_restored(n->threads[i].shard);
	return 0;
}

void threads_open(struct node *n)
{
	set_gate(n, GATE_OPEN);
}

/* A thread that ends wakes the control thread. */
static bool await_end(struct shard_thread *t, uint64_t until_mclk)
{
	struct node *n = t->node;
	int wake_fd = n->wake_fds[n->cfg.threads];
	while (!atomic_load_explicit(&t->ended, memory_order_acquire)) {
		struct clocks now;
		io_clock_read(&n->clock, &now);
		if (now.mclk >= until_mclk)
			return false;
		uint64_t left_ms = (until_mclk - now.mclk) / 1000000 + 1;
		struct pollfd set = {.fd = wake_fd, .events = POLLIN};
		(void)poll(&set, 1, left_ms < 100 ? (int)left_ms : 100);
		uint64_t wakes = 0;
		(void)!read(wake_fd, &wakes, sizeof wakes);
	}
	return true;
}

void threads_ask_to_stop(struct node *n)
{
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		atomic_store_explicit(&n->threads[i].stop, true, memory_order_release);
		if (n->threads[i].created)
			node_wake(n, i);
	}
}

int threads_stop(struct node *n, uint64_t until_mclk)
{
	threads_ask_to_stop(n);
	if (n->gate == GATE_SHUT)
		set_gate(n, GATE_ABORT);
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		struct shard_thread *t = &n->threads[i];
		if (!t->created)
			continue;
		if (!await_end(t, until_mclk))
			return -ETIMEDOUT;
		(void)pthread_join(t->id, NULL);
		t->created = false;
	}
	ports_close(n);
	return 0;
}
