/* One thread of a load generator: connections with pipelines on the server's own loop. */
#pragma once

#include <stdatomic.h>

#include "pace.h"
#include "stats.h"
#include "workload.h"

enum { KEY_BYTES_MIN = 8, ADDRESSES_MAX = 64 };

struct load_config {
	const char *const *addresses;
	unsigned n_addresses;
	uint16_t slots; /* the addresses are those of one server's threads, which share these
			 * out: see direct.h; 0: any takes any key */
	bool tls;
	const char *cacert;     /* whose certificates are good; NULL: those of the machine's CAs */
	const char *cert, *key; /* of this client; NULL: none */
	const char *auth;       /* LOCKER_AUTH; NULL: do not log in */
	unsigned connections;   /* of all threads */
	unsigned threads;
	unsigned pipeline;
	const struct workload *workload;
	uint64_t keys; /* key space; with workload->once: how many to take */
	double zipf;   /* 0: uniform */
	uint64_t rate; /* flows a second of all threads, at fixed times; 0: as fast as answers come
			*/
	const char *prefix; /* of each key, before its @key_bytes */
	uint32_t key_bytes;
	uint32_t value_bytes;
	uint32_t ttl_ms;
	uint32_t wait_ms;
	uint64_t warmup_ns;
	uint64_t measure_ns;
	uint64_t seed;
};

/* What the threads share. They start their clock together, when all of them are connected and the
 * leases that the workload wants are held. */
struct load_shared {
	_Atomic bool stop;         /* asked for from outside */
	_Atomic unsigned unready;  /* threads */
	_Atomic uint64_t start_ns; /* 0: not yet */
	_Atomic uint64_t next_key; /* of those that are taken once */
	/* When a key was given back last and nobody has it yet, for the time of a handover; NULL
	 * when nobody waits. */
	_Atomic uint64_t *released_ns;
};

struct load {
	const struct load_config *config;
	struct load_shared *shared;
	unsigned index; /* of the thread */
	int wake_fd;    /* an eventfd of its own */
	struct stats stats;
	_Atomic uint64_t answers; /* so far, for the progress line */
	uint64_t end_ns;          /* of the counted time; with workload ONCE: of the last answer */
	/* Of an open loop, one for each address: a slow node does not shed its load on others. */
	struct pace paces[ADDRESSES_MAX];
	unsigned n_paces;
	bool is_cut_off; /* it has lost all its connections: its requests stay due all the same */
	char why[256];   /* why it could not run, or "" */
};

/* Body of a thread; @arg: struct load. Returns NULL; load->why tells of failure. */
void *load_run(void *arg);
