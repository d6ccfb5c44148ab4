#include "options.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/limits.h"
#include "pace.h"

#define DEFAULT_NODES "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"

enum {
	CONNECTIONS_MAX = 100000,
	PIPELINE_MAX = 65536,
	RATE_MAX = 100000000,
	DIRECT_KEYS_MIN = 64 * THREADS_MAX, /* so that no thread is without */
	WAITING_KEYS_MAX = 10000000,        /* each costs a word to measure its handover */
};
static_assert(RATE_MAX <= PACE_MAX_RATE, "an open loop can be that fast");

/* What getopt tells them apart by. */
enum {
	OPT_NODE = 256,
	OPT_DIRECT,
	OPT_TLS,
	OPT_CACERT,
	OPT_CERT,
	OPT_CERT_KEY,
	OPT_WORKLOAD,
	OPT_CONNECTIONS,
	OPT_PIPELINE,
	OPT_THREADS,
	OPT_RATE,
	OPT_KEYS,
	OPT_ZIPF,
	OPT_PREFIX,
	OPT_KEY_BYTES,
	OPT_VALUE_BYTES,
	OPT_TTL,
	OPT_WAIT,
	OPT_WARMUP,
	OPT_SECONDS,
	OPT_SEED,
	OPT_CPU_OF,
	OPT_PERCENTILES,
	OPT_JSON,
	OPT_QUIET,
	OPT_HELP,
};

static const struct option long_options[] = {
	{"node", required_argument, NULL, OPT_NODE},
	{"direct", no_argument, NULL, OPT_DIRECT},
	{"tls", no_argument, NULL, OPT_TLS},
	{"cacert", required_argument, NULL, OPT_CACERT},
	{"cert", required_argument, NULL, OPT_CERT},
	{"key", required_argument, NULL, OPT_CERT_KEY},
	{"workload", required_argument, NULL, OPT_WORKLOAD},
	{"connections", required_argument, NULL, OPT_CONNECTIONS},
	{"pipeline", required_argument, NULL, OPT_PIPELINE},
	{"threads", required_argument, NULL, OPT_THREADS},
	{"rate", required_argument, NULL, OPT_RATE},
	{"keys", required_argument, NULL, OPT_KEYS},
	{"zipf", required_argument, NULL, OPT_ZIPF},
	{"prefix", required_argument, NULL, OPT_PREFIX},
	{"key-bytes", required_argument, NULL, OPT_KEY_BYTES},
	{"value-bytes", required_argument, NULL, OPT_VALUE_BYTES},
	{"ttl", required_argument, NULL, OPT_TTL},
	{"wait", required_argument, NULL, OPT_WAIT},
	{"warmup", required_argument, NULL, OPT_WARMUP},
	{"seconds", required_argument, NULL, OPT_SECONDS},
	{"seed", required_argument, NULL, OPT_SEED},
	{"cpu-of", required_argument, NULL, OPT_CPU_OF},
	{"percentiles", required_argument, NULL, OPT_PERCENTILES},
	{"json", no_argument, NULL, OPT_JSON},
	{"quiet", no_argument, NULL, OPT_QUIET},
	{"help", no_argument, NULL, OPT_HELP},
	{0},
};

static void usage(void)
{
	printf("usage: %s [OPTION]...\n\n", program_invocation_short_name);
	fputs("Puts a load on lock servers and tells how fast they answer. Ctrl-C ends it early, "
	      "with\n"
	      "the figures so far. Its locks are real and stay for --ttl: they count against\n"
	      "--max-leases and --max-memory, and can shut out other clients of the servers.\n\n"
	      "  --node LIST         HOST:PORT,... connections are spread over them\n"
	      "                      [" DEFAULT_NODES "]\n"
	      "  --direct            ask each thread of the first of them, by a port of its own "
	      "(see\n"
	      "                      --shard-ports of lockerd), for keys that it serves itself\n"
	      "  --tls               speak TLS with servers that a CA of this machine vouches for\n"
	      "  --cacert FILE       the same, with a CA in this file; either way each\n"
	      "                      connection has its own handshake, before the warm-up\n"
	      "  --cert FILE, --key FILE\n"
	      "                      the certificate of this client and its key, for TLS\n"
	      "  --workload NAME     one of those below; what follows a lock is sent once it is "
	      "granted\n"
	      "  --connections N     [50]\n"
	      "  --pipeline N        requests in flight per connection, at most [1]\n"
	      "  --threads N         of this program [1]\n"
	      "  --rate N            begin so many a second at fixed times, and count latencies "
	      "from\n"
	      "                      then [as fast as answers come]\n"
	      "  --keys N            how many different ones [in brackets below]\n"
	      "  --zipf THETA        the first keys more often, by 1/rank^THETA [all alike]\n"
	      "  --key-bytes N       a k and digits, as in k000000000618267 [16]\n"
	      "  --prefix TEXT       stands before these bytes, for a user with rights to some "
	      "keys\n"
	      "  --value-bytes N     [16]\n"
	      "  --ttl MS            [30000]\n"
	      "  --wait MS           how long LOCK ... WAIT does [10000]\n"
	      "  --warmup SECONDS    not counted [1]\n"
	      "  --seconds SECONDS   counted [10]\n"
	      "  --seed N            of the keys, to repeat them [another each time]\n"
	      "  --cpu-of PID,...    tell how much CPU time these processes use per answer\n"
	      "  --percentiles NAME  write whole distributions to NAME.lock.hgrm and so on,\n"
	      "                      for the plotters of HdrHistogram\n"
	      "  --json              one line of JSON instead of a table\n"
	      "  --quiet             no progress line\n\n"
	      "Workloads, the first unless told otherwise:\n",
		stdout);
	for (const struct workload *w = workloads; w->name; w++)
		printf("  %-14s %s [%" PRIu64 "]\n", w->name, w->about, w->keys);
	fputs("\nhandover: from a release to the grant of a client that was waiting already.\n"
	      "\nLOCKER_AUTH=NAME:PASSWORD in the environment: log in, at locker or Redis.\n"
	      "LOCKER_CACERT=FILE stands for --cacert. LOCKER_NODES is not read: name the "
	      "servers.\n"
	      "\nExit status: 0; 1 could not connect, lost connections, or no request succeeded;\n"
	      "2 usage.\n",
		stdout);
}

static int complain(const char *what, const char *value, const char *why)
{
	fprintf(stderr, "%s: %s '%s': %s; see --help\n", program_invocation_short_name, what, value,
		why);
	return -1;
}

static bool parse_u64(const char *text, uint64_t min, uint64_t max, uint64_t *ret)
{
	char *end;

	errno = 0;
	unsigned long long n = strtoull(text, &end, 10);
	if (*text < '0' || *text > '9' || *end != '\0' || errno || n < min || n > max)
		return false;
	*ret = n;
	return true;
}

static bool parse_unsigned(const char *text, unsigned min, unsigned max, unsigned *ret)
{
	uint64_t n;

	if (!parse_u64(text, min, max, &n))
		return false;
	*ret = (unsigned)n;
	return true;
}

static bool parse_double(const char *text, double max, double *ret)
{
	char *end;
	double d = strtod(text, &end);

	if (end == text || *end != '\0' || !(d >= 0 && d <= max))
		return false;
	*ret = d;
	return true;
}

static bool parse_seconds(const char *text, uint64_t *ret_ns)
{
	double s;

	if (!parse_double(text, 1e7, &s))
		return false;
	*ret_ns = (uint64_t)(s * 1e9);
	return true;
}

/* The codec marks the places of key and value with control characters. */
static bool is_prefix(const char *text)
{
	for (const char *c = text; *c != '\0'; c++) {
		if ((unsigned char)*c < ' ')
			return false;
	}
	return true;
}

static bool parse_nodes(char *list, struct options *o)
{
	char *save;

	o->load.n_addresses = 0;
	for (char *a = strtok_r(list, ",", &save); a; a = strtok_r(NULL, ",", &save)) {
		if (o->load.n_addresses == ADDRESSES_MAX)
			return false;
		o->addresses[o->load.n_addresses++] = a;
	}
	return o->load.n_addresses > 0;
}

static bool parse_workload(const char *name, const struct workload **ret)
{
	for (const struct workload *w = workloads; w->name; w++) {
		if (strcmp(name, w->name) == 0) {
			*ret = w;
			return true;
		}
	}
	return false;
}

/* Store one option; false: its value is none. */
static bool set_option(struct options *o, int option, char *value)
{
	struct load_config *l = &o->load;

	switch (option) {
	case OPT_NODE:
		return parse_nodes(value, o);
	case OPT_DIRECT:
		o->direct = true;
		return true;
	case OPT_CACERT:
		l->cacert = value;
		l->tls = true;
		return *value != '\0';
	case OPT_CERT:
		l->cert = value;
		l->tls = true;
		return *value != '\0';
	case OPT_CERT_KEY:
		l->key = value;
		return *value != '\0';
	case OPT_PREFIX:
		l->prefix = value;
		return is_prefix(value);
	case OPT_TLS:
		l->tls = true;
		return true;
	case OPT_WORKLOAD:
		return parse_workload(value, &l->workload);
	case OPT_CONNECTIONS:
		return parse_unsigned(value, 1, CONNECTIONS_MAX, &l->connections);
	case OPT_PIPELINE:
		return parse_unsigned(value, 1, PIPELINE_MAX, &l->pipeline);
	case OPT_THREADS:
		return parse_unsigned(value, 1, 256, &l->threads);
	case OPT_RATE:
		return parse_u64(value, 1, RATE_MAX, &l->rate);
	case OPT_KEYS:
		return parse_u64(value, 1, UINT64_MAX / 2, &l->keys);
	case OPT_ZIPF:
		return parse_double(value, 10, &l->zipf);
	case OPT_KEY_BYTES:
		return parse_unsigned(value, KEY_BYTES_MIN, KEY_MAX_BYTES, &l->key_bytes);
	case OPT_VALUE_BYTES:
		return parse_unsigned(value, 0, VALUE_MAX_BYTES, &l->value_bytes);
	case OPT_TTL:
		return parse_unsigned(value, 1, LEASE_MAX_MS, &l->ttl_ms);
	case OPT_WAIT:
		return parse_unsigned(value, 1, LEASE_MAX_MS, &l->wait_ms);
	case OPT_WARMUP:
		return parse_seconds(value, &l->warmup_ns);
	case OPT_SECONDS:
		return parse_seconds(value, &l->measure_ns);
	case OPT_SEED:
		return parse_u64(value, 0, UINT64_MAX, &l->seed);
	case OPT_CPU_OF:
		return meter_init(&o->meter, value);
	case OPT_PERCENTILES:
		o->percentiles = value;
		return true;
	case OPT_JSON:
		o->json = true;
		return true;
	default:
		o->quiet = true;
		return true;
	}
}

/* The three check functions return 0, or -1 when they have said what does not go together. */
static int check_keys(struct load_config *l)
{
	uint64_t most = 1;
	char keys[24];

	if (l->keys == 0)
		l->keys = l->workload->keys;
	for (uint32_t i = 1; i < l->key_bytes && most <= UINT64_MAX / 10; i++)
		most *= 10;
	(void)snprintf(keys, sizeof keys, "%" PRIu64, l->keys);
	if (l->keys > most / 2)
		return complain("--keys", keys, "more than --key-bytes can tell apart");
	if (strlen(l->prefix) + l->key_bytes > KEY_MAX_BYTES)
		return complain(
			"--prefix", l->prefix, "with --key-bytes it is longer than a key may be");
	if (*l->prefix != '\0' && (!l->workload->codec || !l->workload->codec->find_threads))
		return complain("--workload", l->workload->name, "takes no --prefix");
	return 0;
}

static int check_tls(struct load_config *l)
{
	const char *variable = getenv("LOCKER_CACERT");

	/* Else the password of LOCKER_AUTH would go in clear where the program `locker` hides it.
	 */
	if (!l->cacert && variable && *variable != '\0') {
		l->cacert = variable;
		l->tls = true;
	}
	if (!l->cert != !l->key)
		return complain(l->cert ? "--cert" : "--key", l->cert ? l->cert : l->key,
			"--cert and --key go together, and name files");
	if (l->tls && !l->workload->codec)
		return complain("--workload", l->workload->name, "speaks no TLS here");
	return 0;
}

static int check(struct options *o)
{
	struct load_config *l = &o->load;
	const struct workload *w = l->workload;

	if (check_keys(l) < 0 || check_tls(l) < 0)
		return -1;
	if (workload_is(w, WAITS) && l->pipeline > 1)
		return complain("--workload", w->name,
			"a connection that waits holds up what is behind it, so --pipeline is 1");
	if (workload_is(w, WAITS) && l->keys > WAITING_KEYS_MAX)
		return complain("--workload", w->name, "--keys is 10000000 at most");
	if (workload_is(w, ONCE) && (l->rate > 0 || l->zipf > 0 || o->direct))
		return complain("--workload", w->name, "takes none of --rate, --zipf, --direct");
	if (o->direct && (!w->codec || !w->codec->find_threads))
		return complain("--workload", w->name, "is not for --direct");
	if (o->direct && (l->zipf > 0 || l->keys < DIRECT_KEYS_MIN))
		return complain("--direct", "",
			"each thread needs keys of its own: 4096 --keys at least, and no --zipf");
	if (workload_is(w, DECAYS) && l->ttl_ms * UINT64_C(1000000) < l->warmup_ns + l->measure_ns)
		return complain("--workload", w->name,
			"its leases would end before it does: give a longer --ttl");
	if (l->threads > l->connections)
		l->threads = l->connections;
	if (workload_is(w, ONCE))
		l->warmup_ns = 0;
	return 0;
}

static const char *name_of(int option)
{
	for (const struct option *o = long_options; o->name; o++) {
		if (o->val == option)
			return o->name;
	}
	return "";
}

int options_parse(struct options *o, int argc, char **argv)
{
	static char nodes[] = DEFAULT_NODES;
	int option;

	*o = (struct options){.load = {.connections = 50,
				      .threads = 1,
				      .pipeline = 1,
				      .workload = workloads,
				      .prefix = "",
				      .key_bytes = 16,
				      .value_bytes = 16,
				      .ttl_ms = 30000,
				      .wait_ms = 10000,
				      .warmup_ns = 1000000000,
				      .measure_ns = UINT64_C(10000000000),
				      .seed = meter_now_ns(),
				      .auth = getenv("LOCKER_AUTH")}};
	o->load.addresses = o->addresses;
	(void)parse_nodes(nodes, o);
	while ((option = getopt_long(argc, argv, "", long_options, NULL)) != -1) {
		if (option == OPT_HELP) {
			usage();
			return 1;
		}
		if (option == '?')
			return -1;
		if (!set_option(o, option, optarg)) {
			fprintf(stderr, "%s: --%s does not take '%s'; see --help\n",
				program_invocation_short_name, name_of(option), optarg);
			return -1;
		}
	}
	if (optind < argc)
		return complain("what is", argv[optind], "options begin with --");
	return check(o);
}
