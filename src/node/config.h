/* What a node was told to be: parsed, checked, with every default filled in. */
#pragma once

#include <sched.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/log.h"
#include "io/io.h"
#include "node/options.h"
#include "tls/tls.h"
#include "wire/membership.h"

enum {
	ADDRESS_MAX_BYTES = 255, /* "HOST:PORT" */
	PATH_MAX_BYTES = 511,
	PREFIXES_MAX_BYTES = 255,
};

struct cpu_list {
	unsigned n;
	uint16_t v[CPU_SETSIZE];
};

#define NO_CLIENTS          "none"
#define PEER_LISTEN_DEFAULT "127.0.0.1:7501"

/* TLS between nodes. */
enum peer_tls_mode {
	PEER_TLS_UNSAID, /* required where there is a secret or a certificate */
	PEER_TLS_ALLOW,  /* and links without it */
	PEER_TLS_REQUIRE,
};

enum pin_mode { PIN_AUTO, PIN_OFF, PIN_LIST };

struct config {
	uint32_t id;
	char cluster[CLUSTER_NAME_MAX_BYTES + 1];
	char listen[ADDRESS_MAX_BYTES + 1];                               /* NO_CLIENTS: nowhere */
	uint32_t shard_ports;                                             /* of thread 0; 0: none */
	char http[ADDRESS_MAX_BYTES + 1];                                 /* "": nowhere */
	char tls_listen[ADDRESS_MAX_BYTES + 1];                           /* "": nowhere */
	uint32_t tls_shard_ports;                                         /* as shard_ports */
	char tls_cert[PATH_MAX_BYTES + 1], tls_key[PATH_MAX_BYTES + 1];   /* "": not said, ... */
	char tls_cacert[PATH_MAX_BYTES + 1], tls_crl[PATH_MAX_BYTES + 1]; /* ... nor these */
	enum tls_ask tls_clients;
	char cluster_secret[PATH_MAX_BYTES + 1]; /* "": not said */
	char peer_cert[PATH_MAX_BYTES + 1], peer_key[PATH_MAX_BYTES + 1];
	char peer_cacert[PATH_MAX_BYTES + 1];
	enum peer_tls_mode peer_tls;
	char peer_listen[ADDRESS_MAX_BYTES + 1];
	char peer_advertise[MEMBER_ADDR_MAX_BYTES + 1]; /* "": own entry, or peer_listen */
	char join[ADDRESS_MAX_BYTES + 1];               /* "": not said */
	unsigned n_masters;                             /* as --masters has them; 0: not said */
	struct member masters[MASTERS_MAX];             /* by id, ascending */
	/* Constants of the configuration. The one in force tells those that were not said. */
	uint32_t slots;
	uint32_t threads;
	enum pin_mode pin;
	bool shares_cpus; /* the quota of its container or service is below the allowed CPUs */
	struct cpu_list
		pin_cpus; /* thread i runs on v[i]; with PIN_LIST as given, PIN_AUTO allowed ones */
	enum io_kind io;
	uint32_t spin_us;
	uint32_t max_lease_ms;
	uint32_t max_leases;
	size_t max_memory; /* 0: any */
	uint32_t op_timeout_ms;
	uint32_t attempt_ms;
	uint32_t drift_ppm;
	bool said_slots, said_max_lease, said_attempt, said_drift;
	bool said_threads, said_op_timeout;
	uint32_t replica_interval_ms;
	size_t replica_batch_bytes;
	uint32_t max_clients;
	size_t input_limit_bytes;
	size_t output_limit_bytes;
	char redlock_idempotent[PREFIXES_MAX_BYTES + 1];
	char redis_del[PREFIXES_MAX_BYTES + 1];
	char log_locks[PREFIXES_MAX_BYTES + 1];
	char acl_file[PATH_MAX_BYTES + 1]; /* "": nobody is asked who he is */
	uint8_t open;                      /* enum exposed: ports that strangers are to reach */
	char state_dir[PATH_MAX_BYTES + 1];
	bool embedded; /* the program has more to do than to wait for a network */
	bool new_cluster;
	bool own_state_dir; /* no other node uses it */
	bool ephemeral;
	char config_file[PATH_MAX_BYTES + 1];
	enum log_level log_level;
	bool check; /* start nothing */
	bool help;
	bool version;
	uint32_t origins[OPTIONS_MAX]; /* of the rows of config_table */
};

/* Defaults, then the file that --config names, then the flags. With --help or --version nothing
 * further is looked at. 0; -EINVAL or -errno with a whole sentence in @why. */
int config_load(struct config *ret, int argc, char *const *argv, char *why, size_t why_bytes);
/* The same from lines as a file has them, for a node inside another program: one thread, not
 * pinned, where they say nothing else. */
int config_embedded(struct config *ret, const char *lines, char *why, size_t why_bytes);
/* Does it listen for clients at all, and for those that come in clear? */
bool config_serves_clients(const struct config *c);
bool config_serves_plain(const struct config *c);
/* Where others reach this node. NULL: the options do not tell. */
const char *config_said_peer_address(const struct config *c);
/* The configuration of a first boot: --masters, or this node alone at @addr. */
void config_first(const struct config *c, const char *addr, struct membership *ret);
/* @m is in force: take over its constants. 0, or -EINVAL: what was said differs from one of them,
 * or does not go with it; @why says which. @source: who has it so ("the cluster"). */
int config_adopt(struct config *c, const struct membership *m, const char *source, char *why,
	size_t why_bytes);
/* Does each thread keep to its CPU of @pin_cpus? */
bool config_pins(const struct config *c);
/* About what a node may come to take by a full table; without --max-memory, one of short leases. */
uint64_t config_memory_bytes(const struct config *c);
/* Would a node load --acl-file? 0, or -errno with a whole sentence in @why. */
int config_check_users(const struct config *c, char *why, size_t why_bytes);
void config_help(FILE *out);
/* What a node would use, and from where, as lines that --config reads. */
void config_print(const struct config *c, FILE *out);
enum { CONFIG_STATE_PATH_BYTES = PATH_MAX_BYTES + 32 };
/* Has --state-dir a state file of node @id? */
bool config_has_state_file(
	const struct config *c, unsigned id, char ret_path[CONFIG_STATE_PATH_BYTES]);

/* ---- config_state.c: the options beside the state file ---- */
struct state;
/* 0, or -EINVAL with a whole sentence in @why: @found, read from @path, is of another node, cluster
 * or constants. */
int config_fits_state(const struct config *c, const struct state *found, const char *path,
	char *why, size_t why_bytes);
/* The same of a file without bytes. With --new-cluster the node would vote at once. */
int config_fits_empty_file(const struct config *c, const char *path, char *why, size_t why_bytes);
/* The same of the files of other ids, with --own-state-dir: a node that would be alone does not
 * start beside one of a cluster. */
int config_fits_other_files(const struct config *c, char *why, size_t why_bytes);
/* The same of the file that a start would find, if this user may read it. A node may be using it.
 * Where the file wins over an option, or this user cannot write it, @out gets a comment. */
int config_check_state(const struct config *c, FILE *out, char *why, size_t why_bytes);
/* At a start without a state: log the files that stand for locks of which it will not know. */
void config_warn_of_state_files(const struct config *c, bool first_boot, bool alone);

/* ---- config_tls.c: TLS for clients ---- */
/* Do the options go together? 0, or -EINVAL with @why. */
int config_settle_tls(const struct config *c, char *why, size_t why_bytes);
/* What tls_server_new() wants. The strings are those of @c. */
struct tls_server config_tls_files(const struct config *c);
/* Could a node use the files? 0, or -EINVAL with a whole sentence in @why. */
int config_check_tls(const struct config *c, char *why, size_t why_bytes);

/* ---- config_peers.c: TLS between nodes ---- */
/* Do the options go together? 0, or -EINVAL with @why. */
int config_settle_peers(const struct config *c, char *why, size_t why_bytes);
/* Has a link to speak TLS, or may it? */
bool config_peers_require_tls(const struct config *c);
bool config_peers_speak_tls(const struct config *c);
/* What tls_nodes_new() wants. The strings are those of @c. */
struct tls_nodes config_peer_files(const struct config *c);
/* Could a node use the files? 0, or -EINVAL with a whole sentence in @why. */
int config_check_peers(const struct config *c, char *why, size_t why_bytes);

/* ---- config_table.c ---- */
/* Every limit that the engine has of its own is at least as wide as the bounds in these. */
extern const struct option config_table[];
/* The value of @o in @c, as its setter reads it; "": not set. */
void config_show(const struct option *o, const struct config *c, char *ret, size_t bytes);
