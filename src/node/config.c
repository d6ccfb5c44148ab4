#include "node/config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "acl/acl.h"
#include "node/cgroup.h"
#include "node/options.h"

enum { PRINT_COLUMN = 40 };

static int allowed_cpus(struct cpu_list *ret, char *why, size_t why_bytes)
{
	cpu_set_t set;
	CPU_ZERO(&set);
	if (sched_getaffinity(0, sizeof set, &set) != 0) {
		int error = errno;
		(void)snprintf(why, why_bytes, "cannot read the allowed CPUs: %s", strerror(error));
		return -error;
	}
	ret->n = 0;
	for (unsigned cpu = 0; cpu < CPU_SETSIZE; cpu++)
		if (CPU_ISSET(cpu, &set))
			ret->v[ret->n++] = (uint16_t)cpu;
	return 0;
}

static int settle_threads(struct config *c, char *why, size_t why_bytes)
{
	struct cpu_list allowed = {};
	int r = allowed_cpus(&allowed, why, why_bytes);
	if (r != 0)
		return r;
	uint64_t quota = cgroup_limits("").cpus;
	c->shares_cpus = quota != 0 && quota < allowed.n;
	if (!c->said_threads) {
		unsigned cpus = c->shares_cpus ? (unsigned)quota : allowed.n;
		c->threads = cpus < THREADS_MAX ? cpus : THREADS_MAX;
		if (c->threads > c->slots)
			c->threads = c->slots;
	}
	if (c->threads > c->slots) {
		(void)snprintf(why, why_bytes,
			"--threads %u: must not be more than --slots %u, which are shared out "
			"among them",
			c->threads, c->slots);
		return -EINVAL;
	}
	uint32_t last = c->shard_ports > c->tls_shard_ports ? c->shard_ports : c->tls_shard_ports;
	if (last + c->threads - 1 > UINT16_MAX) {
		(void)snprintf(why, why_bytes,
			"--%sshard-ports %u: there are not %u ports from there on, one for each of "
			"--threads",
			last == c->shard_ports ? "" : "tls-", last, c->threads);
		return -EINVAL;
	}
	if (c->pin == PIN_AUTO) {
		c->pin_cpus = allowed;
		return 0;
	}
	if (c->pin == PIN_OFF)
		return 0;
	if (c->pin_cpus.n < c->threads) {
		(void)snprintf(why, why_bytes, "--pin names %u CPUs, --threads is %u",
			c->pin_cpus.n, c->threads);
		return -EINVAL;
	}
	for (unsigned i = 0; i < c->pin_cpus.n; i++) {
		unsigned k = 0;
		while (k < allowed.n && allowed.v[k] != c->pin_cpus.v[i])
			k++;
		if (k == allowed.n) {
			(void)snprintf(why, why_bytes,
				"--pin: CPU %u is not there or not allowed to us",
				c->pin_cpus.v[i]);
			return -EINVAL;
		}
	}
	return 0;
}

static int settle_masters(struct config *c, char *why, size_t why_bytes)
{
	bool joins = c->join[0] != '\0';
	if (c->id == 0 && (c->n_masters != 0 || joins)) {
		(void)snprintf(why, why_bytes, "--%s needs --id: which of the nodes is this one?",
			joins ? "join" : "masters");
		return -EINVAL;
	}
	if (joins && (c->n_masters != 0 || c->new_cluster)) {
		(void)snprintf(why, why_bytes,
			"--join enters a cluster that runs, --%s is for one that is new: leave one "
			"of them out",
			c->n_masters != 0 ? "masters" : "new-cluster");
		return -EINVAL;
	}
	if (c->id == 0)
		c->id = 1;
	const char *own = PEER_LISTEN_DEFAULT;
	for (unsigned i = 0; i < c->n_masters; i++) {
		if (c->masters[i].id != c->id)
			continue;
		own = c->masters[i].addr;
		if (c->peer_advertise[0] == '\0')
			memcpy(c->peer_advertise, own, sizeof c->peer_advertise);
	}
	if (c->peer_listen[0] == '\0')
		(void)snprintf(c->peer_listen, sizeof c->peer_listen, "%s", own);
	return 0;
}

static int settle_op_timeout(struct config *c, char *why, size_t why_bytes)
{
	if (!c->said_op_timeout)
		c->op_timeout_ms = 2 * c->attempt_ms;
	/* A PREPARE and the round behind it each have a window of their own
	 * (src/engine/coordinator/release.c).
	 */
	if (c->op_timeout_ms >= 2 * c->attempt_ms)
		return 0;
	(void)snprintf(why, why_bytes,
		"--op-timeout %u ms is below twice --attempt-time %u ms: raise it to %u or more",
		c->op_timeout_ms, c->attempt_ms, 2 * c->attempt_ms);
	return -EINVAL;
}

const char *config_said_peer_address(const struct config *c)
{
	if (c->peer_advertise[0] != '\0')
		return c->peer_advertise;
	/* An address that only this node could dial says nothing of where it is. */
	bool silent = member_addr_wildcard(c->peer_listen) ||
		      strcmp(c->peer_listen, PEER_LISTEN_DEFAULT) == 0;
	return silent ? NULL : c->peer_listen;
}

void config_first(const struct config *c, const char *addr, struct membership *ret)
{
	*ret = (struct membership){
		.epoch = 1,
		.masters_epoch = 1,
		.slots = (uint16_t)c->slots,
		.max_lease_ms = c->max_lease_ms,
		.attempt_ms = c->attempt_ms,
		.drift_ppm = c->drift_ppm,
		.n_masters = (uint8_t)(c->n_masters == 0 ? 1 : c->n_masters),
	};
	memcpy(ret->masters, c->masters, sizeof ret->masters);
	if (c->n_masters != 0)
		return;
	ret->masters[0].id = (uint8_t)c->id;
	(void)snprintf(ret->masters[0].addr, sizeof ret->masters[0].addr, "%s", addr);
}

int config_adopt(struct config *c, const struct membership *m, const char *source, char *why,
	size_t why_bytes)
{
	const struct {
		const char *name;
		bool said;
		uint32_t flag, force;
	} constants[] = {
		{"slots", c->said_slots, c->slots, m->slots},
		{"max-lease", c->said_max_lease, c->max_lease_ms, m->max_lease_ms},
		{"attempt-time", c->said_attempt, c->attempt_ms, m->attempt_ms},
		{"drift-ppm", c->said_drift, c->drift_ppm, m->drift_ppm},
	};
	for (size_t i = 0; i < sizeof constants / sizeof constants[0]; i++) {
		if (!constants[i].said || constants[i].flag == constants[i].force)
			continue;
		(void)snprintf(why, why_bytes, "--%s %u: %s has %u; say the same or leave it out",
			constants[i].name, constants[i].flag, source, constants[i].force);
		return -EINVAL;
	}
	c->slots = m->slots;
	c->max_lease_ms = m->max_lease_ms;
	c->attempt_ms = m->attempt_ms;
	c->drift_ppm = m->drift_ppm;
	int r = settle_op_timeout(c, why, why_bytes);
	if (r == 0)
		r = settle_threads(c, why, why_bytes);
	return r;
}

bool config_has_state_file(
	const struct config *c, unsigned id, char ret_path[CONFIG_STATE_PATH_BYTES])
{
	(void)snprintf(ret_path, CONFIG_STATE_PATH_BYTES, "%s/node-%u.state", c->state_dir, id);
	return access(ret_path, F_OK) == 0;
}

/* Does a configuration in force tell the constants that were not said? A start finds out; only a
 * check has to know before. */
static bool begins_anew(const struct config *c)
{
	char path[CONFIG_STATE_PATH_BYTES];
	return c->check && c->join[0] == '\0' &&
	       (c->ephemeral || !config_has_state_file(c, c->id, path));
}

/* What a configuration in force may still tell is not judged yet. */
static int settle(struct config *c, char *why, size_t why_bytes)
{
	if (c->shard_ports != 0 && !config_serves_plain(c)) {
		(void)snprintf(why, why_bytes,
			"--shard-ports are for clients%s, and --listen is none",
			c->tls_listen[0] != '\0' ? " that come in clear" : "");
		return -EINVAL;
	}
	int r = config_settle_tls(c, why, why_bytes);
	if (r == 0)
		r = config_settle_peers(c, why, why_bytes);
	if (r == 0)
		r = settle_masters(c, why, why_bytes);
	if (r == 0 && (c->said_attempt || !c->said_op_timeout || begins_anew(c)))
		r = settle_op_timeout(c, why, why_bytes);
	if (r == 0)
		r = settle_threads(c, why, why_bytes);
	return r;
}

int config_embedded(struct config *ret, const char *lines, char *why, size_t why_bytes)
{
	struct config *c = calloc(1, sizeof *c);
	if (c == NULL) {
		(void)snprintf(why, why_bytes, "out of memory");
		return -ENOMEM;
	}
	int r = options_defaults(config_table, c, why, why_bytes);
	if (r == 0)
		r = options_text(config_table, "threads 1\npin off", "embedded", c, why, why_bytes);
	if (r == 0)
		r = options_text(config_table, lines, "config", c, why, why_bytes);
	if (r == 0 && c->http[0] != '\0') {
		(void)snprintf(why, why_bytes,
			"http: served by lockerd, and not by a node inside a program");
		r = -EINVAL;
	}
	if (r == 0)
		r = settle(c, why, why_bytes);
	c->embedded = true;
	if (r == 0)
		*ret = *c;
	free(c);
	return r;
}

/* The line of a file that an option came from; 0: it came from none. */
static uint32_t line_of(const struct config *c, const char *name, size_t len)
{
	for (const struct option *o = config_table; o->name != NULL; o++) {
		uint32_t origin = c->origins[o - config_table];
		if (strlen(o->name) == len && strncmp(o->name, name, len) == 0)
			return origin == ORIGIN_DEFAULT || origin == ORIGIN_FLAG ? 0 : origin;
	}
	return 0;
}

/* @why names options that do not go together: put in front where the first one of a file stands. */
static void locate(const struct config *c, char *why, size_t why_bytes)
{
	char sentence[512];
	for (const char *p = strstr(why, "--"); p != NULL; p = strstr(p, "--")) {
		p += 2;
		uint32_t line = line_of(c, p, strcspn(p, " :,"));
		if (line == 0)
			continue;
		(void)snprintf(sentence, sizeof sentence, "%s", why);
		(void)snprintf(why, why_bytes, "%s:%u: %s", c->config_file, line, sentence);
		return;
	}
}

int config_load(struct config *ret, int argc, char *const *argv, char *why, size_t why_bytes)
{
	struct config *c = calloc(2, sizeof *c);
	if (c == NULL) {
		(void)snprintf(why, why_bytes, "out of memory");
		return -ENOMEM;
	}
	/* The flags are read twice: once to find --config, then again over what the file said. */
	struct config *flags = &c[1];
	int r = options_args(config_table, argc, argv, flags, NULL, why, why_bytes);
	if (r == 0 && (flags->help || flags->version)) {
		*ret = *flags;
		free(c);
		return 0;
	}
	if (r == 0)
		r = options_defaults(config_table, c, why, why_bytes);
	if (r == 0)
		memcpy(c->config_file, flags->config_file, sizeof c->config_file);
	if (r == 0 && flags->config_file[0] != '\0')
		r = options_file(config_table, flags->config_file, c, c->origins, why, why_bytes);
	if (r == 0)
		r = options_args(config_table, argc, argv, c, c->origins, why, why_bytes);
	if (r == 0) {
		r = settle(c, why, why_bytes);
		if (r != 0)
			locate(c, why, why_bytes);
	}
	if (r == 0)
		*ret = *c;
	free(c);
	return r;
}

/* Of processes that share their CPUs, all would pin themselves to the first ones. */
bool config_pins(const struct config *c)
{
	return c->pin == PIN_LIST || (c->pin == PIN_AUTO && !c->shares_cpus);
}

uint64_t config_memory_bytes(const struct config *c)
{
	/* lockerd(8), --max-memory */
	enum { THREAD_BYTES = 30 << 20, SHORT_LEASE_BYTES = 128, KEPT_TIMES = 3 };
	uint64_t leases_bytes = c->max_memory != 0 ? KEPT_TIMES * (uint64_t)c->max_memory
						   : (uint64_t)c->max_leases * SHORT_LEASE_BYTES;
	return (uint64_t)c->threads * THREAD_BYTES + leases_bytes;
}

int config_check_users(const struct config *c, char *why, size_t why_bytes)
{
	struct acl *acl = NULL;
	int r = c->acl_file[0] == '\0' ? 0 : acl_read(c->acl_file, &acl, why, why_bytes);
	acl_free(acl);
	return r;
}

static void print_origin(const struct config *c, const struct option *o, FILE *out)
{
	uint32_t origin = c->origins[o - config_table];
	if (origin == ORIGIN_FLAG)
		(void)fputs("command line", out);
	else if (origin != ORIGIN_DEFAULT)
		(void)fprintf(out, "%s:%u", c->config_file, origin);
	else if (o->shown != NULL)
		(void)fprintf(out, "default: %s", o->shown);
	else
		(void)fputs("default", out);
}

/* Right for a replica; of three machines that got the same file, one line has to differ. */
static void print_stranger(const struct config *c, FILE *out)
{
	for (unsigned i = 0; i < c->n_masters; i++)
		if (c->masters[i].id == c->id)
			return;
	if (c->n_masters != 0)
		(void)fprintf(out, "# id %u is none of masters: this node would not vote\n", c->id);
}

/* The members that a node has written down win over the options. */
static void print_state_file(const struct config *c, FILE *out)
{
	char path[CONFIG_STATE_PATH_BYTES];
	if (!c->ephemeral && config_has_state_file(c, c->id, path))
		(void)fprintf(out,
			"# %s exists: its members win over masters and join, and new-cluster is "
			"ignored\n",
			path);
}

void config_print(const struct config *c, FILE *out)
{
	for (const struct option *o = config_table; o->name != NULL; o++) {
		char value[2048];
		if (o->flags_only)
			continue;
		config_show(o, c, value, sizeof value);
		bool number = o->set == option_u32 || o->set == option_ms || o->set == option_bytes;
		bool zero_is_none = number && o->min > 0;
		bool unset = value[0] == '\0' || (zero_is_none && strcmp(value, "0") == 0);
		bool like_separator = value[0] == '=' || strcmp(value, ":") == 0;
		bool plain = !like_separator && strpbrk(value, " \t#\"'") == NULL;
		const char *quote = plain ? "" : strchr(value, '"') == NULL ? "\"" : "'";
		int n = unset ? fprintf(out, "# %s", o->name)
			      : fprintf(out, "%s %s%s%s", o->name, quote, value, quote);
		(void)fprintf(out, "%*s# ", n < PRINT_COLUMN ? PRINT_COLUMN - n : 1, "");
		print_origin(c, o, out);
		(void)fputc('\n', out);
	}
	print_stranger(c, out);
	print_state_file(c, out);
}

void config_help(FILE *out)
{
	(void)fputs("Usage: lockerd [--config FILE] [--OPTION VALUE ...]\n"
		    "A node of a lock store: leases by majority, Redis protocol.\n\n",
		out);
	options_help(config_table, out);
	(void)fputs(
		"\nTimes are in ms, or have a unit: ms, s, m, h or d. Sizes are in bytes, or have "
		"K, M, "
		"G or T.\n"
		"In a file: `name value`, `name = value` or `name: value`, # comments.\n"
		"A start without --new-cluster waits for attempt-time and a little, then asks the "
		"other masters\n"
		"for its leases before it votes; where too few of them know, it waits for "
		"max-lease instead. It\n"
		"coordinates meanwhile.\n"
		"--new-cluster is ignored where the state file exists; a node that has lost it "
		"starts without.\n"
		"--join is ignored there, too; a node that has always been alone refuses it.\n"
		"Once SETNODES was used, --masters only say where the members are.\n"
		"--join: the node learns who the members are and waits, coordinating, until "
		"SETNODES names it.\n"
		"What is \"the same on all\" it takes from them. Others reach it at "
		"peer-advertise; "
		"where that is\n"
		"not said and peer-listen has no host of its own (0.0.0.0), at the address that it "
		"comes from.\n"
		"Without a file a cluster of this node alone starts with --new-cluster, --join or "
		"--ephemeral only.\n"
		"--redlock-idempotent: SET NX and release are OK again with the same value, which "
		"must be unique.\n"
		"--ephemeral keeps nothing on disk. After a majority has lost its memory, "
		"tokens keep rising\n"
		"only if the wall clocks agree and did not go back. A lock can be granted twice by "
		"a "
		"--new-cluster\n"
		"given to a node that has been in use, or by a restart under the old id after the "
		"members have\n"
		"changed: nothing but its peers' memory stops that.\n"
		"Exit status: 0 stopped by a signal, 1 cannot run, 2 usage, 130 a second signal.\n",
		out);
}
