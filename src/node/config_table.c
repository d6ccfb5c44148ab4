/* What each option of a node means: its setter and its row. */
#include "node/config.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "node/options.h"
#include "shard/state/shard.h"
#include "wire/sync.h"

#define STATE_DIR "/var/lib/locker"

struct scale {
	const char *suffix;
	uint64_t factor;
};

/* "a, b" is "a,b". What does not fit into @ret is left out. */
static void drop_blanks_at_commas(const char *list, char *ret, size_t bytes)
{
	size_t n = 0;
	for (const char *p = list; *p != '\0' && n + 1 < bytes; p++) {
		bool beside = (n > 0 && ret[n - 1] == ',') || p[strspn(p, " \t")] == ',';
		if (!beside || (*p != ' ' && *p != '\t'))
			ret[n++] = *p;
	}
	ret[n] = '\0';
}

static int set_prefixes(
	const struct option *o, const char *list, void *into, char *why, size_t why_bytes)
{
	char value[PREFIXES_MAX_BYTES + 2]; /* what is too long stays so */
	drop_blanks_at_commas(list, value, sizeof value);
	size_t len = strlen(value);
	if (len == 0 || value[0] == ',' || value[len - 1] == ',' || strstr(value, ",,") != NULL) {
		(void)snprintf(why, why_bytes,
			"is a list of prefixes with commas between, none of them empty, or *");
		return -EINVAL;
	}
	return option_text(o, value, into, why, why_bytes);
}

static int set_level(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	int level = log_level_parse(value);
	if (level < 0) {
		(void)snprintf(why, why_bytes, "is one of error, warn, info, debug");
		return -EINVAL;
	}
	*(enum log_level *)(void *)((char *)into + o->offset) = (enum log_level)level;
	return 0;
}

/* A name goes into logs, file names' contents and INFO: keep it printable and free of blanks. */
static int set_name(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	for (const char *p = value; *p != '\0'; p++) {
		if (!isalnum((unsigned char)*p) && strchr("._-", *p) == NULL) {
			(void)snprintf(why, why_bytes, "has letters, digits and . _ - only");
			return -EINVAL;
		}
	}
	return option_text(o, value, into, why, why_bytes);
}

/* "HOST:PORT", "[V6]:PORT", ":PORT" or "PORT" to "HOST:PORT"; no host means this machine only. */
static int parse_address(
	const char *value, uint64_t port_min, size_t max, char *ret, char *why, size_t why_bytes)
{
	const char *colon = strrchr(value, ':');
	const char *port_text = colon == NULL ? value : colon + 1;
	const char *scheme = strstr(value, "://");
	const char *end = NULL;
	uint64_t port = 0;
	if (scheme != NULL)
		return option_refuse(why, why_bytes, "is not HOST:PORT: leave %.*s:// out",
			(int)(scheme - value), value);
	if (option_number(port_text, &port, &end) != 0 || *end != '\0')
		return option_refuse(why, why_bytes,
			colon == NULL ? "is not HOST:PORT: the port is missing"
				      : "is not HOST:PORT: the port has to be a number");
	if (port < port_min || port > 65535) {
		(void)snprintf(why, why_bytes, "the port must be between %llu and 65535",
			(unsigned long long)port_min);
		return -EINVAL;
	}
	size_t host = colon == NULL ? 0 : (size_t)(colon - value);
	if (memchr(value, ':', host) != NULL && (value[0] != '[' || value[host - 1] != ']')) {
		(void)snprintf(why, why_bytes, "write an IPv6 address as [ADDRESS]:PORT");
		return -EINVAL;
	}
	int n = snprintf(ret, max + 1, "%.*s:%u", host == 0 ? 9 : (int)host,
		host == 0 ? "127.0.0.1" : value, (unsigned)port);
	if (n < 0 || (size_t)n > max) {
		(void)snprintf(why, why_bytes, "is longer than %zu characters", max);
		return -EINVAL;
	}
	return 0;
}

static int set_address(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	return parse_address(
		value, o->min, ADDRESS_MAX_BYTES, (char *)into + o->offset, why, why_bytes);
}

static int set_listen(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	if (strcasecmp(value, NO_CLIENTS) != 0)
		return set_address(o, value, into, why, why_bytes);
	(void)snprintf(c->listen, sizeof c->listen, NO_CLIENTS);
	return 0;
}

bool config_serves_plain(const struct config *c)
{
	return strcmp(c->listen, NO_CLIENTS) != 0;
}

bool config_serves_clients(const struct config *c)
{
	return config_serves_plain(c) || c->tls_listen[0] != '\0';
}

/* An address that others are told: it is in configurations, in printable ASCII. */
static int parse_member(
	const char *value, uint64_t port_min, char *ret, char *why, size_t why_bytes)
{
	for (const char *p = value; *p != '\0'; p++) {
		if (*p <= ' ' || *p > '~') {
			(void)snprintf(why, why_bytes, "is not HOST:PORT");
			return -EINVAL;
		}
	}
	return parse_address(value, port_min, MEMBER_ADDR_MAX_BYTES, ret, why, why_bytes);
}

static int set_peer_listen(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	return parse_member(value, 0, (char *)into + o->offset, why, why_bytes);
}

static int set_advertise(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	int r = parse_member(value, 1, c->peer_advertise, why, why_bytes);
	if (r == 0 && member_addr_wildcard(c->peer_advertise)) {
		(void)snprintf(why, why_bytes, "nobody can dial that");
		return -EINVAL;
	}
	return r;
}

static int add_master(struct config *c, const char *entry, char *why, size_t why_bytes)
{
	const char *end = NULL;
	uint64_t id = 0;
	if (option_number(entry, &id, &end) != 0 || *end != '=' || id < 1 || id > NODE_ID_MAX) {
		(void)snprintf(why, why_bytes, "\"%.60s\" is not ID=HOST:PORT with an id of 1..%d",
			entry, NODE_ID_MAX);
		return -EINVAL;
	}
	if (c->n_masters == MASTERS_MAX) {
		(void)snprintf(why, why_bytes, "more than %d masters", MASTERS_MAX);
		return -EINVAL;
	}
	struct member m = {.id = (uint8_t)id};
	char reason[128] = "";
	if (parse_member(end + 1, 1, m.addr, reason, sizeof reason) != 0) {
		(void)snprintf(why, why_bytes, "\"%.60s\": %s", entry, reason);
		return -EINVAL;
	}
	unsigned at = 0;
	for (unsigned i = 0; i < c->n_masters; i++) {
		if (c->masters[i].id == m.id || strcmp(c->masters[i].addr, m.addr) == 0) {
			(void)snprintf(why, why_bytes, "%s %s is there twice",
				c->masters[i].id == m.id ? "id" : "address",
				c->masters[i].id == m.id ? entry : m.addr);
			return -EINVAL;
		}
		at += c->masters[i].id < m.id;
	}
	memmove(&c->masters[at + 1], &c->masters[at], (c->n_masters - at) * sizeof m);
	c->masters[at] = m;
	c->n_masters++;
	return 0;
}

static int set_masters(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	char *copy = strdup(value);
	if (copy == NULL) {
		(void)snprintf(why, why_bytes, "out of memory");
		return -ENOMEM;
	}
	c->n_masters = 0;
	int r = 0;
	char *rest = copy;
	for (char *part = NULL; r == 0 && (part = strsep(&rest, ",")) != NULL;) {
		char *more = NULL;
		char *entry = strtok_r(part, " \t", &more);
		if (entry == NULL)
			r = add_master(c, "", why, why_bytes);
		for (; r == 0 && entry != NULL; entry = strtok_r(NULL, " \t", &more))
			r = add_master(c, entry, why, why_bytes);
	}
	free(copy);
	return r;
}

static int parse_cpus(const char *text, struct cpu_list *ret)
{
	struct cpu_list list = {};
	for (;;) {
		uint64_t from = 0;
		if (option_number(text, &from, &text) != 0)
			return -EINVAL;
		uint64_t to = from;
		if (*text == '-' && option_number(text + 1, &to, &text) != 0)
			return -EINVAL;
		if (to < from || to >= CPU_SETSIZE)
			return -EINVAL;
		for (uint64_t cpu = from; cpu <= to; cpu++) {
			if (list.n == CPU_SETSIZE)
				return -EINVAL;
			list.v[list.n++] = (uint16_t)cpu;
		}
		if (*text == '\0')
			break;
		if (*text++ != ',')
			return -EINVAL;
	}
	*ret = list;
	return 0;
}

static int set_pin(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	if (strcasecmp(value, "auto") == 0) {
		c->pin = PIN_AUTO;
	} else if (strcasecmp(value, "off") == 0) {
		c->pin = PIN_OFF;
	} else if (parse_cpus(value, &c->pin_cpus) == 0) {
		c->pin = PIN_LIST;
	} else {
		(void)snprintf(
			why, why_bytes, "is auto, off, or CPUs below %d like 0,2,4-6", CPU_SETSIZE);
		return -EINVAL;
	}
	return 0;
}

static const char *const io_names[] = {
	[IO_AUTO] = "auto", [IO_URING] = "uring", [IO_EPOLL] = "epoll"};

static int set_io(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	for (unsigned i = 0; i < sizeof io_names / sizeof io_names[0]; i++) {
		if (strcasecmp(value, io_names[i]) == 0) {
			c->io = (enum io_kind)i;
			return 0;
		}
	}
	return option_refuse(why, why_bytes, "is one of auto, uring, epoll");
}

static int set_peer_tls(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	if (strcasecmp(value, "allow") != 0 && strcasecmp(value, "require") != 0)
		return option_refuse(why, why_bytes, "is allow or require");
	c->peer_tls = strcasecmp(value, "allow") == 0 ? PEER_TLS_ALLOW : PEER_TLS_REQUIRE;
	return 0;
}

static int set_http(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	if (strcasecmp(value, "none") == 0) {
		c->http[0] = '\0';
		return 0;
	}
	if (!LOCKER_HTTP)
		return option_refuse(why, why_bytes,
			"cannot be served: this lockerd was built without libmicrohttpd");
	return set_address(o, value, into, why, why_bytes);
}

static int refuse_tls(char *why, size_t why_bytes)
{
	return option_refuse(why, why_bytes,
		"cannot be had: this lockerd was built without OpenSSL (-Dtls=disabled)");
}

static int set_tls_listen(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	if (strcasecmp(value, NO_CLIENTS) == 0) {
		c->tls_listen[0] = '\0';
		return 0;
	}
	return tls_is_built() ? set_address(o, value, into, why, why_bytes)
			      : refuse_tls(why, why_bytes);
}

static int set_tls_file(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	return tls_is_built() ? option_text(o, value, into, why, why_bytes)
			      : refuse_tls(why, why_bytes);
}

static const char *const ask_names[] = {
	[TLS_ASK_NOBODY] = "no", [TLS_ASK] = "ask", [TLS_REQUIRE] = "require"};

static int set_tls_clients(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	for (unsigned i = 0; i < sizeof ask_names / sizeof ask_names[0]; i++) {
		if (strcasecmp(value, ask_names[i]) == 0) {
			c->tls_clients = (enum tls_ask)i;
			return 0;
		}
	}
	return option_refuse(
		why, why_bytes, "is no, ask (who shows a certificate is known by it) or require");
}

static int set_open(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	uint8_t open = 0;
	for (const char *at = value;;) {
		size_t n = strcspn(at, ", ");
		if (n == 7 && strncasecmp(at, "clients", n) == 0)
			open |= EXPOSED_CLIENTS;
		else if (n == 5 && strncasecmp(at, "peers", n) == 0)
			open |= EXPOSED_PEERS;
		else if (n == 4 && strncasecmp(at, "http", n) == 0)
			open |= EXPOSED_HTTP;
		else
			return option_refuse(why, why_bytes,
				"is clients, peers or http, or several with commas between");
		at += n;
		if (*at == '\0')
			break;
		at += strspn(at, ", ");
	}
	c->open = open;
	return 0;
}

/* With a file: like --config, too. */
static int set_check(
	const struct option *o, const char *value, void *into, char *why, size_t why_bytes)
{
	struct config *c = into;
	c->check = true;
	return value[0] == '\0' ? 0 : option_text(o, value, into, why, why_bytes);
}

#define AT(field) offsetof(struct config, field)

/* Every limit that the engine has of its own is at least as wide as these. */
const struct option config_table[] = {
	{"id", "N", "number of this node in the cluster", NULL, "1 without --masters", option_u32,
		AT(id), 1, NODE_ID_MAX, false, 0},
	{"cluster", "NAME", "nodes of another cluster are refused", "locker", NULL, set_name,
		AT(cluster), 1, CLUSTER_NAME_MAX_BYTES, false, 0},
	{"listen", "HOST:PORT", "for clients; none: no port for them", "127.0.0.1:7401", NULL,
		set_listen, AT(listen), 0, 0, false, 0},
	{"shard-ports", "PORT", "thread i listens at PORT + i too", NULL, "none", option_u32,
		AT(shard_ports), 1, UINT16_MAX, false, 0},
	{"tls-listen", "HOST:PORT", "for clients that come by TLS", NULL, "none", set_tls_listen,
		AT(tls_listen), 0, 0, false, 0},
	{"tls-shard-ports", "PORT", "shard-ports for those", NULL, "none", option_u32,
		AT(tls_shard_ports), 1, UINT16_MAX, false, 0},
	{"tls-cert", "FILE", "certificate of this node for clients, and its chain", NULL, NULL,
		set_tls_file, AT(tls_cert), 1, PATH_MAX_BYTES, false, 0},
	{"tls-key", "FILE", "the key to it", NULL, NULL, set_tls_file, AT(tls_key), 1,
		PATH_MAX_BYTES, false, 0},
	{"tls-clients", "no|ask|require", "are clients asked for a certificate?", "no", NULL,
		set_tls_clients, 0, 0, 0, false, 0},
	{"tls-cacert", "FILE", "CAs whose certificates of clients are good", NULL, NULL,
		set_tls_file, AT(tls_cacert), 1, PATH_MAX_BYTES, false, 0},
	{"tls-crl", "FILE", "certificates of clients that are revoked", NULL, "none", set_tls_file,
		AT(tls_crl), 1, PATH_MAX_BYTES, false, 0},
	{"http", "HOST:PORT", "for a browser, probes and Prometheus", NULL, "none", set_http,
		AT(http), 0, 0, false, 0},
	{"peer-listen", "HOST:PORT", "for other nodes", NULL,
		"own entry of --masters, or 127.0.0.1:7501", set_peer_listen, AT(peer_listen), 0, 0,
		false, 0},
	{"peer-advertise", "HOST:PORT", "where others reach this node", NULL,
		"own entry of --masters, or peer-listen", set_advertise, AT(peer_advertise), 0, 0,
		false, 0},
	{"cluster-secret", "FILE", "the same on all nodes, which then speak TLS", NULL, "none",
		set_tls_file, AT(cluster_secret), 1, PATH_MAX_BYTES, false, 0},
	{"peer-tls", "allow|require", "may other nodes come without TLS?", NULL,
		"require, with a secret", set_peer_tls, 0, 0, 0, false, 0},
	{"peer-cert", "FILE", "in place of a secret: for ID.CLUSTER.locker", NULL, NULL,
		set_tls_file, AT(peer_cert), 1, PATH_MAX_BYTES, false, 0},
	{"peer-key", "FILE", "the key to it", NULL, NULL, set_tls_file, AT(peer_key), 1,
		PATH_MAX_BYTES, false, 0},
	{"peer-cacert", "FILE", "the CA of all nodes' certificates", NULL, NULL, set_tls_file,
		AT(peer_cacert), 1, PATH_MAX_BYTES, false, 0},
	{"masters", "1=HOST:PORT,2=...", "of a new cluster: all that vote, and where", NULL,
		"this node alone", set_masters, 0, 0, 0, false, 0},
	{"join", "HOST:PORT", "of any member, to enter a cluster that runs: see below", NULL, NULL,
		set_address, AT(join), 1, 0, false, 0},
	{"slots", "N", "partitions of the keys; the same on all nodes", "64", NULL, option_u32,
		AT(slots), 1, SLOTS_MAX, false, AT(said_slots)},
	{"threads", "N", "shards of this node", NULL, "CPUs allowed, or their quota", option_u32,
		AT(threads), 1, THREADS_MAX, false, AT(said_threads)},
	{"pin", "auto|off|LIST", "CPUs of the threads, like 0,2,4-6", "auto", NULL, set_pin, 0, 0,
		0, false, 0},
	{"io", "auto|uring|epoll", "how the threads wait for the network", "auto", NULL, set_io, 0,
		0, 0, false, 0},
	{"spin-us", "N", "spin this long before sleeping", "0", NULL, option_u32, AT(spin_us), 0,
		10000, false, 0},
	{"max-lease", "MS", "longest lease; the same on all nodes", "60000", NULL, option_ms,
		AT(max_lease_ms), 1, LEASE_MAX_MS, false, AT(said_max_lease)},
	{"max-leases", "N", "leases of this node", "4000000", NULL, option_u32, AT(max_leases), 1,
		1000000000, false, 0},
	{"max-memory", "BYTES", "of leases, with their keys and values", NULL, "none", option_bytes,
		AT(max_memory), 1 << 20, UINT64_C(1) << 42, false, 0},
	{"op-timeout", "MS", "an operation without WAIT ends within it", NULL, "2 x attempt-time",
		option_ms, AT(op_timeout_ms), 1, 600000, false, AT(said_op_timeout)},
	{"attempt-time", "MS", "votes older than this are void; the same on all", "1000", NULL,
		option_ms, AT(attempt_ms), 10, 60000, false, AT(said_attempt)},
	{"drift-ppm", "N", "bound of the clocks' rate error; the same on all", "1000", NULL,
		option_u32, AT(drift_ppm), 0, 100000, false, AT(said_drift)},
	{"replica-interval", "MS", "between two batches to a replica", "5", NULL, option_ms,
		AT(replica_interval_ms), 1, 1000, false, 0},
	{"replica-batch", "BYTES", "of one such batch, at most", "7424", NULL, option_bytes,
		AT(replica_batch_bytes), 256, SYNC_BODY_MAX_BYTES, false, 0},
	{"max-clients", "N", "connections, shared out among the threads", "10000", NULL, option_u32,
		AT(max_clients), 1, 1000000, false, 0},
	{"input-limit", "BYTES", "unparsed input per connection", "64K", NULL, option_bytes,
		AT(input_limit_bytes), 16 << 10, 64 << 20, false, 0},
	{"output-limit", "BYTES", "unsent output per connection", "8M", NULL, option_bytes,
		AT(output_limit_bytes), 64 << 10, 1 << 30, false, 0},
	{"redlock-idempotent", "PREFIX,...",
		"keys (*: all) whose SET NX may be repeated, see below", NULL, "none", set_prefixes,
		AT(redlock_idempotent), 1, PREFIXES_MAX_BYTES, false, 0},
	{"redis-del", "PREFIX,...", "keys (*: all) whose lock DEL ends, whoever has it", NULL,
		"none", set_prefixes, AT(redis_del), 1, PREFIXES_MAX_BYTES, false, 0},
	{"log-locks", "PREFIX,...", "keys (*: all): who takes and gives back their locks", NULL,
		"none", set_prefixes, AT(log_locks), 1, PREFIXES_MAX_BYTES, false, 0},
	{"acl-file", "FILE", "users, their passwords and rights", NULL, "none: anybody may do all",
		option_text, AT(acl_file), 1, PATH_MAX_BYTES, false, 0},
	{"open", "clients,peers,http", "the network keeps strangers from these ports: no warning",
		NULL, "none", set_open, 0, 0, 0, false, 0},
	{"state-dir", "DIR", "for the state file, and leases while it is stopped", STATE_DIR, NULL,
		option_text, AT(state_dir), 1, PATH_MAX_BYTES, false, 0},
	{"new-cluster", NULL, "first boot ever: create the state file, vote at once", NULL, NULL,
		option_switch, AT(new_cluster), 0, 0, false, 0},
	{"own-state-dir", NULL, "do not start alone beside another id's state file", NULL, NULL,
		option_switch, AT(own_state_dir), 0, 0, false, 0},
	{"ephemeral", NULL, "no state file, see below", NULL, NULL, option_switch, AT(ephemeral), 0,
		0, false, 0},
	{"config", "FILE", "lines of `name value`; flags win over it", NULL, NULL, option_text,
		AT(config_file), 1, PATH_MAX_BYTES, true, 0},
	{"check-config", "[FILE]", "say what would be used, and from where; start nothing", NULL,
		NULL, set_check, AT(config_file), 0, PATH_MAX_BYTES, true, 0},
	{"log-level", "LEVEL", "error, warn, info or debug", "info", NULL, set_level, AT(log_level),
		0, 0, false, 0},
	{"version", NULL, "print the version and exit", NULL, NULL, option_switch, AT(version), 0,
		0, true, 0},
	{"help", NULL, "print this and exit", NULL, NULL, option_switch, AT(help), 0, 0, true, 0},
	{0},
};

/* ---- back to text ---- */

/* In the largest unit that leaves no rest, so that it can be read again. */
static void show_scaled(uint64_t n, const struct scale *units, char *ret, size_t bytes)
{
	while (units->factor > 1 && (n == 0 || n % units->factor != 0))
		units++;
	(void)snprintf(
		ret, bytes, "%llu%s", (unsigned long long)(n / units->factor), units->suffix);
}

static void show_masters(const struct config *c, char *ret, size_t bytes)
{
	size_t n = 0;
	for (unsigned i = 0; i < c->n_masters && n < bytes; i++)
		n += (size_t)snprintf(ret + n, bytes - n, "%s%u=%s", i == 0 ? "" : ",",
			c->masters[i].id, c->masters[i].addr);
}

static void show_pin(const struct config *c, char *ret, size_t bytes)
{
	if (c->pin != PIN_LIST) {
		(void)snprintf(ret, bytes, "%s", c->pin == PIN_AUTO ? "auto" : "off");
		return;
	}
	size_t n = 0;
	for (unsigned i = 0; i < c->pin_cpus.n && n < bytes; i++)
		n += (size_t)snprintf(
			ret + n, bytes - n, "%s%u", i == 0 ? "" : ",", c->pin_cpus.v[i]);
}

void config_show(const struct option *o, const struct config *c, char *ret, size_t bytes)
{
	static const struct scale times[] = {{"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}};
	static const struct scale sizes[] = {
		{"G", 1 << 30}, {"M", 1 << 20}, {"K", 1 << 10}, {"", 1}};
	const void *from = (const char *)c + o->offset;
	ret[0] = '\0';
	if (o->set == option_u32)
		(void)snprintf(ret, bytes, "%u", *(const uint32_t *)from);
	else if (o->set == option_ms)
		show_scaled(*(const uint32_t *)from, times, ret, bytes);
	else if (o->set == option_bytes)
		show_scaled(*(const size_t *)from, sizes, ret, bytes);
	else if (o->set == option_switch)
		(void)snprintf(ret, bytes, "%s", *(const bool *)from ? "yes" : "no");
	else if (o->set == set_masters)
		show_masters(c, ret, bytes);
	else if (o->set == set_pin)
		show_pin(c, ret, bytes);
	else if (o->set == set_io)
		(void)snprintf(ret, bytes, "%s", io_names[c->io]);
	else if (o->set == set_open)
		(void)snprintf(ret, bytes, "%s", exposed_names(c->open));
	else if (o->set == set_peer_tls)
		(void)snprintf(ret, bytes, "%s",
			c->peer_tls == PEER_TLS_UNSAID  ? ""
			: c->peer_tls == PEER_TLS_ALLOW ? "allow"
							: "require");
	else if (o->set == set_tls_clients)
		(void)snprintf(ret, bytes, "%s", ask_names[c->tls_clients]);
	else if (o->set == set_level)
		(void)snprintf(ret, bytes, "%s", log_level_name(c->log_level));
	else
		(void)snprintf(ret, bytes, "%s", (const char *)from);
}
