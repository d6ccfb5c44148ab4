#include "node/node.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/hash.h"
#include "node/internal.h"
#include "node/replaced.h"
#include "transport/join.h"

enum {
	MAIL_RING_BYTES = 1 << 20,
	/* File descriptors besides clients: standard ones, state file, control thread, handshakes,
	 * and room for listeners that other libraries of the process may want. */
	FDS_FIXED = 64 + PEERING_POLL_MAX,
	FDS_PER_THREAD = 16, /* listeners, ring, reserved clients */
	FDS_PEERS = NODE_ID_MAX,
	FDS_DOOR = 2 * DOOR_SHAKES_MAX, /* handshakes by TLS, and who is on the way to a shard */
};

[[gnu::format(printf, 4, 5)]] static int fail(
	int r, char *why, size_t why_bytes, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	(void)vsnprintf(why, why_bytes, format, args);
	va_end(args);
	return r;
}

/* ---- what the machine allows ---- */

/* The limit is the process's: it is for the program to raise it. */
static int fit_nofile(struct config *cfg, char *why, size_t why_bytes)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
		return fail(
			-errno, why, why_bytes, "cannot read RLIMIT_NOFILE: %s", strerror(errno));
	uint64_t others = FDS_FIXED + FDS_PEERS + (uint64_t)FDS_PER_THREAD * cfg->threads;
	if (!config_serves_clients(cfg))
		cfg->max_clients = 0;
	if (cfg->tls_listen[0] != '\0')
		others += FDS_DOOR;
	uint64_t need = cfg->max_clients + others;
	if (limit.rlim_cur >= need)
		return 0;
	if (limit.rlim_cur <= others)
		return fail(-EMFILE, why, why_bytes,
			"RLIMIT_NOFILE is %llu: raise it (ulimit -n, LimitNOFILE) to %llu for "
			"--max-clients %u",
			(unsigned long long)limit.rlim_cur, (unsigned long long)need,
			cfg->max_clients);
	log_warn("--max-clients lowered from %u to %llu: RLIMIT_NOFILE is %llu, %llu are needed "
		 "(ulimit -n, "
		 "LimitNOFILE)",
		cfg->max_clients, (unsigned long long)(limit.rlim_cur - others),
		(unsigned long long)limit.rlim_cur, (unsigned long long)need);
	cfg->max_clients = (uint32_t)(limit.rlim_cur - others);
	return 0;
}

static int random_words(uint64_t *to, size_t n)
{
	size_t bytes = n * sizeof *to;
	if (getrandom(to, bytes, 0) != (ssize_t)bytes)
		return -EIO;
	return 0;
}

/* ---- parts ---- */

/* Of two lives with one file the later one has the greater incarnation, so that peers can tell an
 * old copy of a state file from one of a life that they have missed. @after: what the file tells.
 */
static uint64_t incarnation(uint64_t after, uint64_t random)
{
	uint64_t low = (random & UINT32_MAX) | 1; /* never 0, whatever the wall clock says */
	uint64_t now = ((node_wall_n() / 1000000) << 32) | low;
	uint64_t next = after + 1 + low;
	return now > after || next < after ? now : next;
}

static int init_identity(struct node *n, char *why, size_t why_bytes)
{
	const struct config *c = &n->cfg;
	uint64_t words[3];
	if (random_words(words, 3) != 0)
		return fail(-EIO, why, why_bytes, "no random numbers from the kernel");
	n->seed = words[1];
	n->cid = words[2];
	n->self = (struct identity){
		.node = (uint8_t)c->id,
		.status = NODE_NONMEMBER,
		.threads = (uint16_t)c->threads,
		.inc = incarnation(0, words[0]),
	};
	memcpy(n->self.cluster, c->cluster, sizeof n->self.cluster);
	(void)snprintf(n->self.peer_addr, sizeof n->self.peer_addr, "%s", c->peer_advertise);
	return 0;
}

/* --masters and the file both say where the others are. As long as --masters say who they are, too,
 * they come first. What comes second is tried when the first does not answer: a machine may have
 * moved, and either may not know it yet. */
static void take_addresses(struct node *n)
{
	struct membership *m = &n->state.reg.committed;
	for (unsigned i = 0; i < n->cfg.n_masters; i++) {
		const struct member *said = &n->cfg.masters[i];
		const struct member *known = membership_find(m, said->id);
		if (known == NULL || strcmp(known->addr, said->addr) == 0)
			continue;
		n->self.moved |= said->id == n->self.node;
		n->self.hints[n->self.n_hints++] = m->epoch == 1 ? *known : *said;
		if (m->epoch == 1 && said->id != n->self.node)
			n->state.unheard[i] = *known;
	}
	for (unsigned i = 0; i < n->cfg.n_masters && m->epoch == 1; i++)
		m->masters[i] = n->cfg.masters[i];
}

static void log_ignored(const struct node *n)
{
	const struct config *c = &n->cfg;
	const struct membership *m = &n->state.reg.committed;
	if (c->new_cluster)
		log_info("--new-cluster ignored: %s exists, this node has been here before",
			n->file.path);
	if (c->join[0] != '\0' && state_was_always_alone(&n->state))
		log_warn("--join ignored: by %s this node is a cluster of its own", n->file.path);
	else if (c->join[0] != '\0')
		log_info("--join ignored: %s knows who the members are", n->file.path);
	if (c->n_masters != 0 && m->epoch > 1)
		log_info("--masters only say where the members are: %s has a later configuration",
			n->file.path);
}

/* Opens the file. STATE_LOADED, STATE_FRESH (or no file is kept), or -errno. */
static int load_state(struct node *n, char *why, size_t why_bytes)
{
	if (n->cfg.ephemeral)
		return STATE_FRESH;
	if (config_fits_other_files(&n->cfg, why, why_bytes) != 0)
		return -EINVAL;
	struct state found;
	int r = state_file_open(&n->file, n->cfg.state_dir, n->self.node, &found, why, why_bytes);
	if (r < 0)
		return r;
	n->has_file = true;
	if (r == STATE_EMPTIED &&
		config_fits_empty_file(&n->cfg, n->file.path, why, why_bytes) != 0)
		return -EINVAL;
	if (r == STATE_EMPTIED)
		log_warn("%s is empty: what was in it is lost", n->file.path);
	if (r != STATE_LOADED)
		return STATE_FRESH;
	r = config_fits_state(&n->cfg, &found, n->file.path, why, why_bytes);
	if (r != 0)
		return r;
	n->file_loaded = true;
	n->stopped_clean = found.clean;
	n->left_ms = found.left_ms;
	/* It may have been raised since this start was written down. */
	if (found.reg.committed.epoch > 1 && n->cfg.said_max_lease &&
		n->cfg.max_lease_ms != found.reg.committed.max_lease_ms) {
		log_warn("--max-lease %u ignored: %s has a later configuration with %u",
			n->cfg.max_lease_ms, n->file.path, found.reg.committed.max_lease_ms);
		n->cfg.said_max_lease = false;
	}
	n->self.after_inc = found.clean || found.starts_noted ? found.inc : 0;
	n->self.inc = n->state.inc = incarnation(found.inc, n->self.inc);
	n->loaded_ceiling_n = found.ceiling_n;
	n->state.ceiling_n = found.ceiling_n;
	n->state.reg = found.reg;
	n->state.has_moved = found.has_moved;
	n->state.has_joined = found.has_joined || (!found.starts_noted && n->cfg.join[0] != '\0');
	take_addresses(n);
	if (n->start_n < found.ceiling_n)
		n->start_n = found.ceiling_n;
	log_ignored(n);
	return STATE_LOADED;
}

/* Without a file that tells: from the flags, or from the cluster. */
static int first_configuration(struct node *n, char *why, size_t why_bytes)
{
	const struct config *c = &n->cfg;
	struct membership *m = &n->state.reg.committed;
	if (n->has_file)
		n->state.ceiling_n = ceiling_above(n->start_n);
	if (c->join[0] != '\0') {
		const struct join from = {.self = &n->self,
			.clock = &n->clock,
			.address = c->join,
			.stop_fd = n->stop_fd,
			.tls = n->peer_tls.context,
			.tls_required = config_peers_require_tls(c)};
		int r = join_fetch(&from, m, why, why_bytes);
		if (r != 0)
			return r;
		n->state.has_joined = true;
	} else {
		config_first(c, c->peer_listen, m);
		n->self.from_options = true;
	}
	bool master = membership_role(m, n->self.node) == ROLE_MASTER;
	bool alone = master && m->n_masters == 1;
	n->self.first_boot = c->new_cluster && master;
	config_warn_of_state_files(c, n->self.first_boot, alone);
	/* A file may have been lost. A cluster of this node alone has nobody who could know better:
	 * what it may have promised is over with the leases that it may have granted. */
	n->forgetful = !n->self.first_boot && !alone;
	if (n->forgetful)
		members_abstain(&n->state.reg);
	if (alone && n->has_file && !n->self.first_boot && c->join[0] == '\0')
		return fail(-ENOENT, why, why_bytes,
			"%s is not there, and a cluster of this node alone has nobody to ask what "
			"was in it. If it has never run, say --new-cluster. If nodes were added to "
			"it since, name one that knows the present members: --join HOST:PORT. If "
			"it was alone, wait for its longest lease (--max-lease), and for a minute "
			"for each recent crash, or tokens go back; then say --new-cluster",
			n->file.path);
	if (alone && c->join[0] != '\0')
		log_warn("%s says that this node is the only master. If it may have missed a "
			 "change of the members, stop this node before it votes: the cluster "
			 "would split",
			c->join);
	if (n->has_file && master && !n->self.first_boot)
		log_warn("%s is not there: waiting as after a loss of memory (a first boot of a "
			 "new cluster says --new-cluster)",
			n->file.path);
	return 0;
}

/* Reads the state and settles what this start is; what a new file will hold is written last of
 * all, so that a start that fails for another reason leaves a first boot possible. */
static int init_state(struct node *n, char *why, size_t why_bytes)
{
	n->start_n = node_wall_n();
	n->state = (struct state){.node = n->self.node,
		.inc = n->self.inc,
		.ceiling_n = BALLOT_MAX,
		.starts_noted = true};
	memcpy(n->state.cluster, n->cfg.cluster, sizeof n->state.cluster);
	int r = load_state(n, why, why_bytes);
	if (r >= 0 && n->has_file && replaced_check(n->file.path, why, why_bytes) != 0)
		return -EEXIST;
	if (r == STATE_FRESH)
		r = first_configuration(n, why, why_bytes);
	if (r < 0)
		return r;
	r = config_adopt(&n->cfg, &n->state.reg.committed,
		n->file_loaded ? n->file.path : "the cluster", why, why_bytes);
	n->self.threads = (uint16_t)n->cfg.threads;
	n->max_lease_ms = n->cfg.max_lease_ms;
	return r;
}

/* Where others are told to dial, and what a cluster of this node alone says of it; port 0 is known
 * only now. */
static void init_addresses(struct node *n)
{
	struct membership *m = &n->state.reg.committed;
	const char *host = n->cfg.peer_listen;
	const char *bound = n->cfg.peer_listen;
	const struct member *own = membership_find(m, n->self.node);
	if (n->self.peer_addr[0] == '\0') {
		bool silent = config_said_peer_address(&n->cfg) == NULL;
		bool any_port = strcmp(strrchr(host, ':'), ":0") == 0;
		if (any_port)
			bound = n->peer_addr;
		if (n->file_loaded && own != NULL && !any_port && silent)
			(void)snprintf(
				n->self.peer_addr, sizeof n->self.peer_addr, "%s", own->addr);
		else
			(void)snprintf(n->self.peer_addr, sizeof n->self.peer_addr, "%.*s%s",
				(int)(strrchr(host, ':') - host), host, strrchr(bound, ':'));
	}
	bool alone = n->cfg.n_masters == 0 && n->cfg.join[0] == '\0' && !n->file_loaded;
	if (alone)
		memcpy(m->masters[0].addr, n->self.peer_addr, sizeof m->masters[0].addr);
	if (alone && member_addr_wildcard(n->self.peer_addr))
		log_warn("other nodes cannot dial %s: say --peer-advertise before this cluster "
			 "grows",
			n->self.peer_addr);
	if (n->file_loaded && own != NULL && !member_addr_wildcard(n->self.peer_addr) &&
		strcmp(own->addr, n->self.peer_addr) != 0) {
		n->self.moved = true;
		membership_move(m, n->self.node, n->self.peer_addr);
	}
	if (n->self.moved)
		log_info("this node has moved to %s: it tells the others", n->self.peer_addr);
	n->state.has_moved = n->self.moved = n->state.has_moved || n->self.moved;
	n->self.config = *m;
	n->self.follows = n->has_file;
}

static int open_mail(struct node *n, char *why, size_t why_bytes)
{
	for (unsigned i = 0; i <= n->cfg.threads; i++) {
		n->wake_fds[i] = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
		if (n->wake_fds[i] < 0)
			return fail(-errno, why, why_bytes, "eventfd: %s", strerror(errno));
	}
	n->mesh = mailbox_mesh_new(n->cfg.threads + 1, MAIL_RING_BYTES);
	if (n->mesh == NULL)
		return fail(-ENOMEM, why, why_bytes, "out of memory");
	n->mail = mailbox_of(n->mesh, n->cfg.threads);
	/* Only the program around a node and the server of --http call from within the process. */
	bool has_callers = n->cfg.embedded || n->cfg.http[0] != '\0';
	for (unsigned i = 0; has_callers && i < n->cfg.threads; i++) {
		n->threads[i].inlet = inlet_new(INLET_BYTES);
		if (n->threads[i].inlet == NULL)
			return fail(-ENOMEM, why, why_bytes, "out of memory");
	}
	return 0;
}

static int open_control(struct node *n, char *why, size_t why_bytes)
{
	struct clocks now;
	struct peering_hooks hooks = control_hooks(n);
	io_clock_read(&n->clock, &now);
	n->peering = peering_new(&n->self, &n->clock, n->peer_listen_fd, &hooks, n->seed);
	if (n->peering == NULL || configuration_init(n, &now) != 0)
		return fail(-ENOMEM, why, why_bytes, "out of memory");
	peer_tls_use(n);
	return 0;
}

static int write_first_state(struct node *n, char *why, size_t why_bytes)
{
	n->durable_n = n->state.ceiling_n;
	if (!n->has_file)
		return 0;
	/* Its incarnation, before anybody hears of it: peers know an old copy of the file by that.
	 * And that it stopped in good order counts once: it must be gone before the first vote. A
	 * disk that fills up later has room for both slots. */
	int r = state_file_write_both(&n->file, &n->state);
	if (r != 0 && n->file_loaded)
		return fail(r, why, why_bytes,
			"cannot write %s: %s; make room on its disk, or let this user write it. "
			"With another --state-dir it has lost its memory, and must never go back "
			"to this file; " STATE_LOST_ADVICE,
			n->file.path, strerror(-r));
	if (r != 0)
		state_file_undo(&n->file); /* the next start is a first one still */
	if (r != 0)
		return fail(r, why, why_bytes,
			"cannot write %s: %s; name another directory with --state-dir, or run "
			"without one with "
			"--ephemeral (see --help)",
			n->file.path, strerror(-r));
	return 0;
}

static void log_start(const struct node *n)
{
	const struct config *c = &n->cfg;
	log_info("lockerd %s: node %u of cluster \"%s\", masters %u, slots %u, threads %u, pinning "
		 "%s, %s",
		node_version(), c->id, c->cluster, n->self.config.n_masters, c->slots, c->threads,
		!config_pins(c)      ? "off"
		: c->pin == PIN_AUTO ? "auto"
				     : "by list",
		n->has_file ? n->file.path : "ephemeral");
	configuration_log(
		&n->self.config, n->file_loaded ? "is known" : "is the one to begin with");
}

/* A kernel that refuses io_uring, or a filter that does, costs speed and not the service. */
static int choose_io(struct node *n, char *why, size_t why_bytes)
{
	char reason[256] = "";
	if (n->cfg.io == IO_EPOLL)
		return 0;
	int r = io_probe(reason, sizeof reason);
	if (r == 0)
		return 0;
	if (n->cfg.io == IO_URING)
		return fail(r, why, why_bytes, "%s; or choose epoll with --io auto", reason);
	log_warn("epoll in place of io_uring, so a request takes more processor time: %s", reason);
	n->cfg.io = IO_EPOLL;
	return 0;
}

static int build(struct node *n, char *why, size_t why_bytes)
{
	int r = choose_io(n, why, why_bytes);
	if (r == 0)
		r = init_identity(n, why, why_bytes);
	if (r == 0)
		r = users_init(n, why, why_bytes);
	if (r == 0)
		r = peer_tls_init(n, why, why_bytes);
	if (r == 0)
		r = init_state(n, why, why_bytes);
	if (r == 0)
		r = fit_nofile(&n->cfg, why, why_bytes);
	if (r == 0)
		r = ports_open(n, why, why_bytes);
	if (r == 0)
		init_addresses(n);
	if (r == 0)
		r = open_mail(n, why, why_bytes);
	if (r == 0)
		r = open_control(n, why, why_bytes);
	if (r == 0)
		kept_find(n);
	if (r == 0)
		r = threads_start(n, why, why_bytes);
	if (r == 0)
		r = newcomers_init(n, why, why_bytes);
	if (r == 0)
		r = write_first_state(n, why, why_bytes);
	if (r == 0 && n->has_file) {
		kept_remove(n);
		state_writer_start(&n->writer, &n->file, n->wake_fds[n->cfg.threads]);
	}
	return r;
}

void node_set_log(const struct config *cfg)
{
	char prefix[32];
	(void)snprintf(prefix, sizeof prefix, "node %u", (unsigned)cfg->id);
	log_set_clock(io_wall_us);
	log_set_level(cfg->log_level);
	log_set_prefix(prefix);
}

int node_new(const struct config *cfg, int stop_fd, const struct log_sink *log, struct node **ret,
	char *why, size_t why_bytes)
{
	struct node *n = calloc(1, sizeof *n);
	if (n == NULL)
		return fail(-ENOMEM, why, why_bytes, "out of memory");
	n->cfg = *cfg;
	n->stop_fd = stop_fd;
	n->log = log;
	thread_enter(n);
	n->file.fd = n->file.dir_fd = n->peer_listen_fd = -1;
	for (unsigned i = 0; i < THREADS_MAX; i++) {
		n->wake_fds[i] = -1;
		n->threads[i].node = n;
		n->threads[i].index = i;
		for (unsigned k = 0; k < LISTEN_MAX; k++)
			n->threads[i].listen_fds[k] = -1;
	}
	n->wake_fds[THREADS_MAX] = -1;
	(void)pthread_mutex_init(&n->gate_lock, NULL);
	(void)pthread_cond_init(&n->gate_moved, NULL);
	io_clock_init(&n->clock);
	int r = build(n, why, why_bytes);
	if (r != 0) {
		node_free(n);
		return r;
	}
	log_start(n);
	control_init(n);
	threads_open(n);
	*ret = n;
	return 0;
}

void node_free(struct node *n)
{
	if (n == NULL)
		return;
	newcomers_stop(n);
	(void)threads_stop(n, UINT64_MAX);
	state_writer_stop(&n->writer);
	door_free(n->door);
	users_free(n);
	peering_free(n->peering);
	peer_tls_free(n);
	free(n->members);
	if (n->mesh != NULL)
		mailbox_mesh_free(n->mesh);
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		struct shard_thread *t = &n->threads[i];
		inlet_free(t->inlet);
		if (t->map != NULL)
			(void)munmap(t->map, t->map_bytes);
	}
	for (unsigned i = 0; i <= n->cfg.threads; i++)
		if (n->wake_fds[i] >= 0)
			(void)close(n->wake_fds[i]);
	state_file_close(&n->file);
	(void)pthread_mutex_destroy(&n->gate_lock);
	(void)pthread_cond_destroy(&n->gate_moved);
	free(n);
}

void node_ready_line(const struct locker_node *node, char *ret, size_t bytes)
{
	const struct node *n = node->node;
	const struct config *c = &n->cfg;
	char wait[96] = "";
	uint64_t ask_ns = engine_restart_wait_ns(c->attempt_ms, c->drift_ppm);
	bool stopped = n->restart.kind == RESTART_STOPPED;
	uint64_t vote_ns = engine_quarantine_ns(
		stopped ? n->left_ms : n->max_lease_ms, c->attempt_ms, c->drift_ppm);
	bool waits = n->role == ROLE_MASTER && (stopped || n->restart.kind == RESTART_EMPTY);
	if (n->restart.kind == RESTART_KEPT && !n->restart.alone)
		(void)snprintf(wait, sizeof wait,
			" (quarantine: votes when all masters are back, or asks those that vote)");
	else if (waits && !n->restart.alone)
		(void)snprintf(wait, sizeof wait,
			" (quarantine: asks the others for their leases in %.1f s)",
			(double)ask_ns / 1e9);
	else if (waits)
		(void)snprintf(
			wait, sizeof wait, " (quarantine: votes in %.0f s)", (double)vote_ns / 1e9);
	bool tls = n->door != NULL;
	(void)snprintf(ret, bytes,
		"lockerd: node %u of cluster \"%s\" ready%s: clients %s%s%s, peers %s, %u thread%s",
		n->cfg.id, n->cfg.cluster, wait, n->client_addr, tls ? ", by TLS " : "",
		tls ? n->tls_ports.addr : "", n->peer_addr, n->cfg.threads,
		n->cfg.threads == 1 ? "" : "s");
}
