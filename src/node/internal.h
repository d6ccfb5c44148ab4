/* What the files of this room share. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "base/log.h"
#include "io/io.h"
#include "node/config.h"
#include "node/door.h"
#include "node/errand.h"
#include "transport/handshake.h"
#include "membership/members.h"
#include "node/node.h"
#include "transport/peering.h"
#include "node/restart.h"
#include "node/state_writer.h"
#include "shard/loop.h"

enum { ADDR_TEXT_BYTES = 64 };

#define MS  UINT64_C(1000000)
#define SEC UINT64_C(1000000000)

enum {
	RETRY_MS = 1000, /* after a failed write of the state file */
	REPORT_MS = 10000,
	CLIENT_ADDRESSES_MAX = 4,           /* of --listen, where a name has several */
	DIRECT_PORT = CLIENT_ADDRESSES_MAX, /* of --shard-ports */
	LISTEN_MAX,
	TLS_QUEUES = 4, /* of connections that the kernel keeps for --tls-listen */
	TLS_PORTS_MAX = TLS_QUEUES + CLIENT_ADDRESSES_MAX + THREADS_MAX,
	ACL_ASKERS_MAX = 16,
};

/* A limit as the log has it. */
struct limit_watch {
	uint64_t hits;    /* seen so far */
	uint64_t said;    /* of them, in the log */
	uint64_t said_at; /* mclk; 0: it is not being hit */
};

/* A node lacks the locks that it had no room for, or no ceiling. */
struct lacking {
	uint64_t refusals;   /* seen so far */
	uint64_t until_mclk; /* then each such lock has ended, was repaired, or was refused again */
	_Atomic uint64_t left_ms; /* until then; the shards read it */
};

/* One shard thread. What is not atomic belongs to it from its start to its end. */
struct shard_thread {
	struct node *node;
	unsigned index;
	pthread_t id;
	bool created;
	int listen_fds[LISTEN_MAX]; /* ports.c opens and closes them; -1: none */
	/* For guests, who may come as long as the node is there. */
	struct inlet *inlet; /* NULL in a lockerd without --http */
	struct io_clock_view clock;
	struct limit_hits hits;
	const struct engine *engine;
	struct io *io;
	struct shard *shard;
	void *map; /* the engine's memory: node_free() gives it back */
	size_t map_bytes;
	uint8_t *paged[ENGINE_GROWS]; /* the kernel has given the engine memory up to there */
	void (*shard_work)(void *self);
	bool last_turn; /* it has seen `stop`, and reads its mail once more */
	bool stopping;
	_Atomic bool stop;  /* set by the control thread, with a wake */
	_Atomic bool ended; /* io_run() has returned; what follows is read after it */
	int result;         /* of io_run() */
	bool held_nothing;  /* engine_holds_nothing() at the end */
	uint64_t top_n;
	uint64_t left_ns;      /* engine_left_ns() at the end */
	uint64_t synced_epoch; /* of struct engine_stats, at the end */
	int not_back;          /* why it lacks some of what node.kept stands for: -errno, or 0 */
	char why[256];         /* why it could not start */
};

/* As health.c has it: one word, which threads hand over whole. */
struct health {
	uint8_t status; /* enum node_status; 0: nothing yet */
	uint8_t masters, there;
	uint8_t has_copy : 1;    /* voting_has_copy() */
	uint8_t for_masters : 1; /* it waits for the others, and for no lease */
	uint8_t unwritable : 1;  /* the last write of the state file has failed, or hangs */
	uint16_t slots;          /* that vote; of a replica, that are copied */
	uint16_t left_s;         /* UINT16_MAX: not known */
};

/* Where clients come by TLS. ports.c opens and closes them. */
struct tls_ports {
	struct door_port all[TLS_PORTS_MAX];
	unsigned n;
	char addr[ADDR_TEXT_BYTES];        /* as bound; "none": nowhere */
	char direct_host[ADDR_TEXT_BYTES]; /* as node.direct_host */
};

enum gate { GATE_SHUT, GATE_OPEN, GATE_ABORT };

/* users.c: --acl-file as it is in force. */
struct users {
	struct acl *acl;     /* the last one that was read; NULL: there are no users */
	struct acl *old;     /* some shard may act by it still; NULL: none does */
	unsigned left;       /* shards that have not said that they act by `acl` */
	uint32_t closed;     /* connections, for it */
	_Atomic bool wanted; /* any thread: read the file again */
	uint64_t said_at;    /* mclk; the last warning of open ports */
	unsigned n_askers, n_answered_next; /* of ACL LOAD; the first of them hear of this table */
	struct {
		uint64_t tag;
		unsigned shard;
	} askers[ACL_ASKERS_MAX];
	struct errand reading;
	struct acl *next; /* what that has read; NULL: why not is in `why` */
	char why[384];
};

/* peer_tls.c */
struct peer_tls {
	struct tls_context *context; /* NULL: links are plain */
	struct tls_expiry own, ca;
	_Atomic bool wanted; /* any thread: read the files again */
	uint64_t said_at;    /* mclk; the last warning of `allow` */
	struct errand looking;
	/* Of that errand, while it runs. */
	struct tls_files files;
	struct clocks now;
	bool asked;
	struct tls_context *next; /* NULL: nothing new */
};

struct node {
	struct config cfg;
	const struct log_sink *log;        /* of its threads; NULL: stderr */
	int stop_fd;                       /* readable: stop; the caller's */
	char client_addr[ADDR_TEXT_BYTES]; /* as bound, for port 0 */
	char direct_host[ADDR_TEXT_BYTES]; /* of --shard-ports; "": all, as the client reaches us */
	char peer_addr[ADDR_TEXT_BYTES];
	struct identity self;
	uint64_t seed;
	uint64_t cid; /* random: what ballots of all its shards are made unique by */

	struct io_clock clock; /* of the control thread */
	struct state_file file;
	bool has_file;
	bool file_loaded;   /* it had a state */
	bool stopped_clean; /* which says that the last life held nothing at its end, ... */
	uint32_t left_ms;   /* ... or how long what it held lasts at most; 0: it does not say */
	bool kept;          /* the shards have back what the last life held at its end */
	struct state state; /* as it is, or will be, in the file */
	uint64_t start_n;
	uint64_t started_slow_ns;
	uint64_t loaded_ceiling_n; /* 0: none */

	struct mailbox_mesh *mesh;
	struct mailbox *mail; /* the control thread's */
	int wake_fds[THREADS_MAX + 1];
	_Atomic uint32_t n_clients; /* counted by the shards */
	struct budget lease_budget, byte_budget, gross_byte_budget;
	struct limit_watch limits[LIMITS]; /* limits.c */
	struct tls_ports tls_ports;
	struct tls_counts tls_counts;
	struct peer_tls peer_tls;
	struct door *door;   /* NULL: no client comes by TLS */
	unsigned next_shard; /* of those who do */
	int peer_listen_fd;
	struct peering *peering;

	pthread_mutex_t gate_lock; /* over the next three */
	pthread_cond_t gate_moved;
	enum gate gate;
	unsigned started; /* threads that are ready or have failed */
	unsigned failed;
	struct shard_thread threads[THREADS_MAX];

	/* durable.c */
	uint64_t asked_n; /* highest ceiling that a shard or the restart waits for */
	uint64_t durable_n;
	struct state_writer writer;
	bool writes_register; /* the write that runs has the register that waits */
	uint64_t retry_at;    /* mclk; a write of the file failed, or the writer is busy */
	uint64_t failure_said_at;
	_Atomic uint64_t state_file_errors; /* writes that have failed; the shards read it */
	struct lacking lacking;

	/* voting.c */
	enum role role;                             /* in self.config */
	struct restart restart;                     /* of a master */
	bool heard[NODE_ID_MAX + 1];                /* it has accepted what we claim to be */
	struct mail_progress progress[THREADS_MAX]; /* from the shards */
	uint64_t asked_at;                          /* mclk; when NODE_RESYNC began */
	uint64_t told_sum, told_at; /* mclk; what others have told so far, and when it grew last */
	uint64_t report_at;         /* mclk; 0: at once */
	uint64_t spread_at;         /* mclk; not before, tell the shards of progress */
	struct mail_status status_told; /* status 0: nothing yet */
	bool was_in_sync;               /* since NODE_RESYNC began */
	uint64_t awaited_n;             /* the ceiling that had been asked for by then */
	bool covers;                    /* only its ceiling keeps this master from voting */

	/* configuration.c */
	struct members *members;
	bool forgetful;
	uint64_t abstention_warn_at; /* mclk; 0: this node is no master that abstains */
	uint64_t config_at;          /* mclk; when self.config came into force here */
	uint64_t moved[THREADS_MAX]; /* epoch that a shard acts by */
	uint64_t moved_told, synced_told;
	bool peer_has_moved;   /* self.config does not have its new address yet */
	uint64_t in_sync_said; /* masters_epoch of the line in the log */
	uint64_t settled_told; /* masters_epoch that the shards were told of */
	struct mail_change change_told;
	uint64_t bad_said_at; /* mclk */
	struct {
		char addr[MEMBER_ADDR_MAX_BYTES + 1]; /* as it said last; "": never */
		uint64_t inc;                         /* of link 0; 0: none */
		uint64_t met_inc;            /* of the first link; 0: one has gone down since */
		bool voted;                  /* when that link was made */
		uint64_t counts_until;       /* mclk; as a voter, although a link has gone down */
		uint8_t misnamed;            /* mail_adopt */
		struct mail_peer_epoch told; /* to the shards */
	} peers[NODE_ID_MAX + 1];
	struct {
		uint64_t tag;
		unsigned shard;
	} change_of; /* who asked for SETNODES */

	struct users users;

	/* control.c */
	_Atomic bool draining; /* any thread may read it */
	unsigned drained;
	uint64_t drain_until; /* mclk */
	bool done, failed_running;
	bool is_replaced;   /* another process has run under its id, and this one has no mark */
	char why[320];      /* it could not go on */
	_Atomic bool ready; /* locker_node_ready() */
	_Atomic struct health health;
	_Atomic uint32_t max_lease_ms; /* that of `cfg`, for other threads */
	_Atomic uint32_t turns;        /* of the control thread */
	_Atomic uint64_t probes;       /* LAGs of guests */
};

/* A node in somebody's program: embed.c, and its calls in calls.c. */
enum {
	INLET_BYTES = 4 << 20,
	INLET_COMMON_BYTES = 1 << 20, /* the rest is kept for holders */
};

enum life { LIFE_NEW, LIFE_STARTS, LIFE_RUNS, LIFE_STUCK, LIFE_ENDED };

struct locker_node {
	struct config cfg;
	struct log_sink sink;
	locker_node_log_fn on_log;
	void *context;
	bool to_stderr;
	int stop_fd;
	_Atomic(struct node *) open; /* takes calls; NULL: does not, or not any more */
	pthread_t thread;            /* the control thread */
	pthread_mutex_t lock;        /* over the rest */
	pthread_cond_t moved;
	enum life life;
	_Atomic bool reload_wanted; /* it may be asked for while the node starts */
	_Atomic pid_t started_by;   /* 0: not started; read without the lock */
	_Atomic bool told;          /* to stop; read without the lock, too */
	bool stuck_said;
	int result; /* of the start, then of the run: 0 or -errno */
	struct node *node;
	char why[1024];
};

/* ---- node.c ---- */
/* Build a node and start its threads. When this returns 0 its listeners accept and its state file
 * is on disk. With --join it takes as long as nobody tells the configuration. 0, or -errno with a
 * whole sentence in @why; -EINTR: @stop_fd became readable. */
int node_new(const struct config *cfg, int stop_fd, const struct log_sink *log, struct node **ret,
	char *why, size_t why_bytes);
/* Waits for its threads. */
void node_free(struct node *n);

/* ---- mail.c ---- */
void node_wake(void *node, unsigned thread);
void node_wake_control(void *node);
/* The same mail to all shards. */
void control_tell_all(struct node *n, uint16_t type, const void *body, size_t bytes);

/* ---- ports.c ---- */
/* Listen for clients and nodes, and note where. Waits a while for an address that the machine does
 * not have yet. 0; -EINTR: it was told to stop first; or -errno with @why. */
int ports_open(struct node *n, char *why, size_t why_bytes);
/* Those of the shards and of the peers: nobody serves them any more. */
void ports_close(struct node *n);
/* Refuse new clients of a thread that has ended: ports_close() may wait for the disk. */
void ports_refuse(const struct shard_thread *t);
/* The ports for TLS stay open until the door has ended: it may still use their numbers. */
void ports_refuse_tls(const struct node *n);
void ports_close_tls(struct node *n);

/* ---- newcomers.c: clients that come by TLS, from the door to the shards ---- */
/* Start the door if there is to be one. 0, or -errno with @why. */
int newcomers_init(struct node *n, char *why, size_t why_bytes);
/* Hand who is through to the shards. */
void newcomers_serve(struct node *n);
/* Refuse new clients and end the handshakes, without waiting for the door: its files may hang. */
void newcomers_refuse(struct node *n);
/* Wait for the door, and close its ports. */
void newcomers_stop(struct node *n);

/* ---- thread_mark.c ---- */
/* The calling thread is one of a node: it logs where that does, and must not wait for one. */
void thread_enter(const struct node *n);
/* The same as a callback, for the door and errands. */
void thread_enter_aside(void *node);
bool thread_is_ours(void);

/* ---- thread.c ---- */
/* Start all shard threads and wait until each is ready. 0, or -errno with @why. */
int threads_start(struct node *n, char *why, size_t why_bytes);
/* Let them run. */
void threads_open(struct node *n);
void threads_ask_to_stop(struct node *n);
/* Ask all of them to end and wait until @until_mclk at most. 0, and the ports are closed;
 * -ETIMEDOUT: some are still there, and the node's memory with them. */
int threads_stop(struct node *n, uint64_t until_mclk);

/* ---- control.c ---- */
/* The control loop, in the calling thread. 0: it was told to stop, and has; -ECANCELED: it could
 * not go on, see node.why; -ETIMEDOUT: a thread did not end in time. */
int node_run(struct node *n);
/* The rest of node_run(), when all threads have ended. */
int node_finish(struct node *n);
void control_init(struct node *n);
struct peering_hooks control_hooks(struct node *n);

/* ---- users.c ---- */
/* Read --acl-file, if there is one. 0, or -errno with @why. */
int users_init(struct node *n, char *why, size_t why_bytes);
void users_free(struct node *n);
/* Ports that strangers can reach, which are bound now. */
uint8_t users_exposed(const struct node *n);
/* Read the file again where that is due, and warn of open ports. */
void users_serve(struct node *n, const struct clocks *now);
/* Mail of shard @from; false: not of these. */
bool users_mail(struct node *n, unsigned from, uint16_t type, const void *body, size_t bytes);

/* ---- peer_tls.c: TLS between nodes ---- */
/* Read the secret or the certificates, if there are any. 0, or -EINVAL with @why. */
int peer_tls_init(struct node *n, char *why, size_t why_bytes);
void peer_tls_free(struct node *n);
/* Have the peering speak it from now on. */
void peer_tls_use(struct node *n);
/* Read the files again where that is due, and log what is to be known of them. */
void peer_tls_serve(struct node *n, const struct clocks *now);

/* ---- health.c ---- */
/* At the end of a turn of the control thread: note for other threads what the node does now. */
void health_note(struct node *n, const struct clocks *now);

/* ---- limits.c: limits that are reached, in the log ---- */
void limits_log(struct node *n, uint64_t now_mclk);

/* ---- durable.c: what has to be on disk first ---- */
/* The wall clock as ballots count it. */
uint64_t node_wall_n(void);
/* Another configuration, or a vote about it, waits for the disk: nobody is to begin to vote
 * meanwhile. */
bool durable_pending(const struct node *n);
/* The next write raises the ceiling to @ceiling_n at least. */
void durable_want_ceiling(struct node *n, uint64_t ceiling_n);
/* @ceiling_n is not on disk yet, and no write has failed or hangs. */
bool durable_is_raising_to(const struct node *n, uint64_t ceiling_n);
/* Begin to write the ceiling and the register, if one of them is due and no write runs. */
void durable_begin_write(struct node *n, uint64_t now_mclk);
/* If that write has ended, tell the shards the ceiling: they hear of nothing that is not on disk.
 * True: the register that has waited is durable, and configuration_written() is due. */
bool durable_end_write(struct node *n, uint64_t now_mclk);
/* The node stops: wait for the write that runs. */
void durable_settle(struct node *n, uint64_t now_mclk);
/* Then write @reg, and wait for the disk. True: it is there. */
bool durable_register(struct node *n, const struct members_register *reg, uint64_t now_mclk);
/* Then write a register that has waited: nobody tells the next start again that it must abstain. */
void durable_flush(struct node *n, uint64_t now_mclk);
/* Nothing votes any more: note a stop in good order. @left_ms: voting_left_ms(). */
void durable_good_order(struct node *n, uint32_t left_ms);

/* ---- kept.c: what a master held when it stopped ---- */
/* After durable_good_order() has noted how long that lasts. False, and in the log: not saved. */
bool kept_save(const struct node *n, uint64_t *ret_entries);
/* Set node.kept if the last life has left a whole file. */
void kept_find(struct node *n);
/* Give a new shard its part of that. 0, or as lease_file_read(): it has not all of it. */
int kept_take_back(const struct node *n, struct shard *s);
/* @error: of kept_take_back(). */
void kept_log_unusable(const struct node *n, int error);
/* This life is in the state file, so that the file counts no more. */
void kept_remove(const struct node *n);

/* ---- voting.c: what this node is, and when it votes ---- */
void voting_init(struct node *n, const struct clocks *now);
/* self.config has changed from @was, and the shards have been told. */
void voting_role(struct node *n, const struct membership *was, const struct clocks *now);
void voting_serve(struct node *n, const struct clocks *now);
/* A link to that life of the node has been made, or has gone down. @status: as it says. */
void voting_met(struct node *n, uint8_t node, uint64_t inc, uint8_t status);
void voting_lost(struct node *n, uint8_t node, uint64_t inc, const struct clocks *now);
/* Leases may last for @max_lease_ms from now on, and may have been granted for that long already by
 * others; a wait that is on becomes longer. Before the shards hear of it. */
void voting_longer_lease(struct node *n, uint32_t max_lease_ms);
/* It votes earlier than after a loss of memory, because its file tells of a stop in good order. */
bool voting_trusts_file(const struct node *n, const struct clocks *now);
/* A peer knows a later life of this node than its state file. */
void voting_outdated(struct node *n, const char *reason, const struct clocks *now);
uint64_t voting_wait_ns(const struct node *n, const struct clocks *now);
/* It votes no more: how long any lease lasts still that it may have voted for; 0: that is not
 * known. UINT32_MAX ms are never reached. */
uint32_t voting_left_ms(const struct node *n, const struct clocks *now);
/* All slots of all shards are in sync with the masters of this epoch; 0: not all are. */
uint64_t voting_synced_epoch(const struct node *n);
uint16_t voting_slots_in_sync(const struct node *n);
/* This node has locks of its own to answer from, as its shards say. */
bool voting_has_copy(const struct node *n);

/* ---- configuration.c: the register of the configuration, carried out ---- */
/* 0 or -ENOMEM. The identity and the state are whole. */
int configuration_init(struct node *n, const struct clocks *now);
void configuration_log(const struct membership *m, const char *what);
/* The register that has waited is durable: act by it. */
void configuration_written(struct node *n, const struct clocks *now);
/* Send and tell whatever has become due. */
void configuration_serve(struct node *n, const struct clocks *now);
uint64_t configuration_wait_ns(const struct node *n, const struct clocks *now);
/* Mail of shard @from; false: not of these. */
bool configuration_mail(struct node *n, unsigned from, uint16_t type, const void *body,
	size_t bytes, const struct clocks *now);
void configuration_learn(struct node *n, const struct membership *m, const struct clocks *now);
/* Where @node says that it is reached. */
void configuration_address(struct node *n, uint8_t node, const char *addr, uint8_t misnamed);
void configuration_link(
	struct node *n, const struct mail_link *link, bool up, const struct clocks *now);
