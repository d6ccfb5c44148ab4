/* What a shard is made with, and what it and the control thread send one another. */
#pragma once

#include "acl/acl.h"
#include "base/hash.h"
#include "engine/engine.h"
#include "mail/inlet.h"
#include "shard/state/limits.h"
#include "shard/state/tls_counts.h"
#include "mail/mailbox.h"

/* Somebody in this process who asks without a socket, as a shard remembers him. */
struct guest {
	/* Called once, on the shard's thread; NULL: the node stops, and nobody knows what became of
	 * it. It may not step the engine, so all it can do here is to leave another call. */
	void (*answer)(const struct guest *g, const struct result *r);
	/* For answer(). */
	void (*fn)(void);
	void *context;
	int64_t boot_ns, raw_ns; /* when the caller asked */
	uint64_t token;
	uint8_t verb;
	uint8_t asks; /* enum guest_asks: which record of the inlet this is the beginning of */
};

/* What somebody in this process wants to know of the node. */
enum guest_asks {
	GUEST_ASKS_NOTHING, /* struct guest_call: an operation */
	GUEST_ASKS_STATS,   /* struct guest_question, from here on */
	GUEST_ASKS_NODES,
	GUEST_ASKS_PEERS, /* the section of INFO */
	GUEST_ASKS_HOT,
	GUEST_ASKS_TIMES,
	GUEST_ASKS_LOCKS,
	GUEST_ASKS_PULSE, /* nothing: this shard alone answers, with nothing, to show that it turns
			   */
};

/* A record of the inlet; followed by key, value and new value, whose lengths are in `op`. */
struct guest_call {
	struct guest guest;
	struct op_request op;
};

/* A record of the inlet, for any shard, which asks the others. The answer is an OUT_OK whose value
 * is the reply of the command of that name in RESP3, or an OUT_LIMIT: ask again later. */
struct guest_question {
	struct guest guest;
	uint64_t cursor; /* LOCKS, as is the prefix */
	uint32_t count;  /* HOT, LOCKS */
	uint16_t prefix_bytes;
	char prefix[KEY_MAX_BYTES];
};

enum { GUEST_CALL_MAX_BYTES = sizeof(struct guest_call) + KEY_MAX_BYTES + 2UL * VALUE_MAX_BYTES };

struct shard_config {
	struct engine_config engine;
	unsigned index;
	unsigned threads;     /* shards of this node; the control thread is mailbox `threads` */
	uint64_t inc;         /* this process's incarnation */
	uint64_t cluster;     /* hash of the cluster name */
	uint32_t max_clients; /* of the node, and the next two */
	uint32_t max_leases;
	uint64_t max_memory; /* 0: any */
	/* Connections of all threads together; NULL: this shard's are all. The kernel spreads them
	 * by hash, so equal shares would refuse some while others have room. */
	_Atomic uint32_t *n_clients;
	struct limit_hits *hits;  /* of this shard; NULL: nobody else looks */
	size_t input_max_bytes;   /* unparsed input per connection */
	size_t output_max_bytes;  /* unsent output per connection: closed beyond */
	size_t output_soft_bytes; /* parse no more of its input beyond */
	const char *version;      /* texts for INFO, HELLO, NODES; valid for the shard's life */
	const char *cluster_name;
	const char *client_addr; /* "127.0.0.1:7401" */
	/* Where thread 0 alone listens, and thread 1 at the next port, and so on; "": the host that
	 * the client knows. Port 0: nowhere. */
	const char *direct_host;
	uint32_t direct_port;
	/* The same for clients that come by TLS; "none": nowhere, which NULL means as well. */
	const char *tls_addr;
	const char *tls_direct_host;
	uint32_t tls_direct_port;
	const struct tls_counts *tls_counts;
	const _Atomic uint64_t *state_file_errors; /* NULL: the node has no state file */
	const _Atomic uint64_t *lacking_ms;        /* as in struct lacking; may be NULL */
	const char *peer_addr;
	const char *redlock_idempotent; /* prefixes of keys, with commas between; * is any; or NULL
					 */
	const char *redis_del;          /* the same: keys whose lock DEL ends */
	const char *log_locks;          /* the same: keys whose locks the log tells of */
	const struct acl *acl;          /* users; NULL: nobody is asked who he is */
	uint8_t exposed; /* enum exposed: ports that strangers can reach, and nobody said that they
			    should */
	struct inlet *inlet;       /* calls of guests for keys of this shard; NULL: none */
	struct membership members; /* at the start; engine.masters and so on agree with it */
};

enum exposed {
	EXPOSED_CLIENTS = 1 << 0,
	EXPOSED_PEERS = 1 << 1,
	EXPOSED_HTTP = 1 << 2,
	EXPOSED_ALL = (1 << 3) - 1,
};

/* As --open reads them; "": none. */
static inline const char *exposed_names(unsigned exposed)
{
	static const char *const names[EXPOSED_ALL + 1] = {"", "clients", "peers", "clients,peers",
		"http", "clients,http", "peers,http", "clients,peers,http"};
	return names[exposed & EXPOSED_ALL];
}

/* Mail between shards and the control thread. */
enum control_mail {
	MAIL_CONTROL_FIRST = 100,
	MAIL_ADOPT = MAIL_CONTROL_FIRST, /* control -> shard: struct mail_adopt */
	MAIL_STATUS,                     /* control -> shard: struct mail_status */
	MAIL_CEILING,                    /* control -> shard: u64, ballots up to it are durable */
	MAIL_DRAIN, /* control -> shard: take no new work, answer what runs, close clients */
	MAIL_RAISE_CEILING, /* shard -> control: u64 */
	MAIL_LINK_DOWN,     /* shard -> control: struct mail_link */
	MAIL_LINK_HEARD,    /* shard -> control: struct mail_link; its first frame is here */
	MAIL_PROGRESS, /* shard -> control, while something is to be told: struct mail_progress */
	MAIL_DRAINED,  /* shard -> control: no body; nothing of this shard is left to send */
	MAIL_CONFIG,   /* control -> shard: struct membership, to act by from now on */
	MAIL_CONFIG_DONE,   /* shard -> control: u64 epoch that it acts by */
	MAIL_PEER_EPOCH,    /* control -> shard: struct mail_peer_epoch */
	MAIL_SETTLED,       /* control -> shard: u64 masters_epoch; EV_SETTLED */
	MAIL_CHANGE,        /* control -> shard: struct mail_change, for NODES */
	MAIL_CONFIG_OUT,    /* control -> shard 0: struct mail_config_msg, and its bytes: send it */
	MAIL_CONFIG_IN,     /* shard -> control: likewise: it came */
	MAIL_SETNODES,      /* shard -> control: struct mail_setnodes */
	MAIL_SETNODES_DONE, /* control -> shard: struct mail_setnodes_done */
	MAIL_ADDRESSES, /* control -> shard: struct membership, the same but for where they are */
	MAIL_ACL, /* control -> shard: struct acl *, which stays until all shards have another one
		   */
	MAIL_ACL_DONE,     /* shard -> control: u32, connections that were closed for it */
	MAIL_ACL_LOAD,     /* shard -> control: u64 tag; answered by MAIL_SETNODES_DONE */
	MAIL_ADOPT_CLIENT, /* control -> shard: struct mail_adopt_client, and the names of its
			      certificate */
};

/* All shards of @node act by this epoch. A node of another epoch than ours is as if not linked. */
struct mail_peer_epoch {
	uint64_t inc; /* its incarnation that said so; of another one nothing is known by it */
	uint64_t epoch;
	uint64_t synced_epoch; /* masters_epoch with which it is in sync */
	uint8_t node;
};

/* Where SETNODES stands; steps 0: none is being done by this node. */
struct mail_change {
	uint16_t step, steps; /* step counts from 1 */
	char text[160];       /* "add master 4: in sync 37 of 64 slots" */
	char begun[176];      /* "", or the undecided step that this node has accepted */
};

/* Followed by bytes of an encoded struct config_msg. */
struct mail_config_msg {
	uint64_t inc;           /* IN: of the sender */
	uint16_t slots_in_sync; /* IN: of the sender, as its last frame told */
	uint8_t node;
};

struct mail_setnodes {
	uint64_t tag; /* comes back */
	bool plan;    /* change nothing, reply with the steps */
	uint8_t n_masters, n_replicas;
	bool has_replicas; /* REPLICAS was said: else they stay, less those that become masters */
	uint32_t max_lease_ms; /* not 0: nothing else is asked for */
	uint8_t masters[MASTERS_MAX], replicas[REPLICAS_MAX];
};

/* One change of one node, and how many masters there are after it. */
struct mail_step {
	uint8_t node;
	uint8_t from, to; /* enum role */
	uint8_t masters;
};

struct mail_setnodes_done {
	uint64_t tag;
	char error[400]; /* "": OK. Else the whole error, beginning with its word */
	bool plan;       /* as it was asked */
	uint8_t n_steps;
	struct mail_step steps[2 * (MASTERS_MAX + REPLICAS_MAX)];
};

enum { VERSION_MAX_BYTES = 23 };

/* A connected, handshaken peer socket. */
struct mail_adopt {
	int fd;
	struct tls *tls; /* that it speaks; NULL: plain */
	uint8_t node;
	uint8_t status;   /* enum node_status, from the hello */
	uint8_t misnamed; /* the first member that it knows by another address; 0: none */
	bool follows;     /* it can act by a configuration with a longer max-lease */
	uint8_t serial;   /* counts the connections of this link */
	uint16_t link_index;
	uint16_t links; /* links to this node: min(threads here, threads there) */
	uint64_t peer_inc;
	uint64_t peer_mclk;    /* from the peer's hello */
	uint64_t peer_mclk_at; /* our mclk when it arrived */
	char addr[64];
	char peer_addr[MEMBER_ADDR_MAX_BYTES + 1]; /* where it listens for other nodes */
	char version[VERSION_MAX_BYTES + 1];       /* of its program; "": it does not say */
};

/* A client that has shaken hands by TLS. Followed by what its certificate calls it, each name with
 * a NUL behind it. */
struct mail_adopt_client {
	struct tls *tls;
	int fd;
	uint16_t names_bytes;
	char addr[64];
};

struct mail_status {
	uint8_t status;      /* enum node_status */
	uint64_t floor_n;    /* with NODE_ACTIVE */
	uint64_t until_mclk; /* NODE_QUARANTINE, NODE_RESYNC: over by then, for NODES and INFO */
	uint64_t vote_mclk;  /* likewise: all slots vote by then; 0: it waits for reports only */
	uint64_t longest_ns; /* from its start on, until any master votes */
	bool kept;           /* NODE_QUARANTINE: it has back what it held, and waits for masters */
	/* Of the node; for NODES, here and elsewhere. */
	uint16_t slots_voting;
	uint16_t slots_in_sync; /* as in struct frame_header */
	uint32_t lag_ms;        /* likewise */
};

struct mail_progress {
	uint16_t slots_voting;
	bool in_sync;           /* all of them, and what was missed meanwhile has been looked for */
	uint16_t slots_in_sync; /* with the configuration; replica: has a copy */
	uint64_t synced_epoch;  /* 0: not all slots of this shard are */
	uint64_t lag_ns;        /* as in struct engine_stats */
	uint64_t leases, shadows, staged;
	uint64_t full; /* slots that were given up for want of room so far */
};

struct mail_link {
	uint8_t node;
	uint8_t serial; /* as in struct mail_adopt */
	uint16_t link_index;
	uint64_t peer_inc;
};

/* Unsent on a link to another node. Beyond, the link is dropped. */
enum { PEER_OUTPUT_MAX_BYTES = 12 << 20 };

/* Which shard serves a key. */
static inline unsigned shard_of_key(uint64_t hash, uint16_t slots, unsigned threads)
{
	return hash_slot(hash, slots) % threads;
}
