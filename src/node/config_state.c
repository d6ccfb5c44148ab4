/* The options beside the state files in --state-dir. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "node/config.h"
#include "node/replaced.h"
#include "node/state_file.h"

static bool join_is_new(const struct config *c, const struct state *found)
{
	return c->join[0] != '\0' && !found->has_joined && found->starts_noted;
}

/* As after the package's first start. Its clients would take it for a member of that cluster. */
static bool joins_after_a_life_alone(const struct config *c, const struct state *found)
{
	return join_is_new(c, found) && state_was_always_alone(found) &&
	       strcmp(c->join, found->reg.committed.masters[0].addr) != 0;
}

/* As a machine that was cloned from a sole master. That master may name itself with --join. */
static bool joins_its_original(const struct config *c, const struct state *found)
{
	const struct membership *m = &found->reg.committed;
	const char *own = config_said_peer_address(c);
	return join_is_new(c, found) && m->n_masters == 1 && m->masters[0].id == c->id &&
	       strcmp(c->join, m->masters[0].addr) == 0 && own != NULL && strcmp(c->join, own) != 0;
}

int config_fits_state(const struct config *c, const struct state *found, const char *path,
	char *why, size_t why_bytes)
{
	/* 0 for what was not said. */
	struct state said = {.node = (uint8_t)c->id,
		.reg.committed = {
			.slots = (uint16_t)(c->said_slots ? c->slots : 0),
			.max_lease_ms = c->said_max_lease ? c->max_lease_ms : 0,
			.attempt_ms = c->said_attempt ? c->attempt_ms : 0,
			.drift_ppm = c->said_drift ? c->drift_ppm : 0,
			.n_masters = (uint8_t)c->n_masters,
		}};
	memcpy(said.reg.committed.masters, c->masters, sizeof said.reg.committed.masters);
	memcpy(said.cluster, c->cluster, sizeof said.cluster);
	int r = state_check(&said, found, path, why, why_bytes);
	if (r == 0 && joins_its_original(c, found)) {
		(void)snprintf(why, why_bytes,
			"%s is of the only master, at %s. If it is a copy, this node would grant "
			"the same locks: take another --id and an empty --state-dir. If that "
			"master has moved here, leave --join out",
			path, c->join);
		return -EINVAL;
	}
	if (r != 0 || !joins_after_a_life_alone(c, found))
		return r;
	(void)snprintf(why, why_bytes,
		"%s is of a cluster of this node alone, which would grant the same locks as that "
		"of "
		"--join. To join, let its leases end and take another --id. To stay alone, leave "
		"--join out",
		path);
	return -EINVAL;
}

int config_fits_empty_file(const struct config *c, const char *path, char *why, size_t why_bytes)
{
	if (!c->new_cluster)
		return 0;
	(void)snprintf(why, why_bytes,
		"%s is empty: it was emptied, or the machine lost power at the very first start. "
		"If this cluster has never granted a lock, remove it. If it "
		"has, " STATE_LOST_ADVICE,
		path);
	return -EINVAL;
}

enum past { PAST_ALONE, PAST_CLUSTER, PAST_UNKNOWN };

/* What the state file of @id tells. Without a file: PAST_ALONE. */
static enum past past_of(const struct config *c, unsigned id, char path[CONFIG_STATE_PATH_BYTES])
{
	char why[256];
	struct state found;
	if (!config_has_state_file(c, id, path))
		return PAST_ALONE;
	if (state_file_peek(path, &found, why, sizeof why) != STATE_LOADED)
		return PAST_UNKNOWN;
	return state_was_always_alone(&found) ? PAST_ALONE : PAST_CLUSTER;
}

/* The package's options may come back, after a purge or with an upgrade. The programs of that
 * machine would then take a node alone for their cluster. */
int config_fits_other_files(const struct config *c, char *why, size_t why_bytes)
{
	char path[CONFIG_STATE_PATH_BYTES];
	bool names_others = c->join[0] != '\0' || c->n_masters > 1 ||
			    (c->n_masters == 1 && c->masters[0].id != c->id);
	if (!c->own_state_dir || names_others || past_of(c, c->id, path) == PAST_CLUSTER)
		return 0;
	for (unsigned id = 1; id <= NODE_ID_MAX; id++) {
		enum past past = past_of(c, id, path);
		if (id == c->id || past == PAST_ALONE)
			continue;
		(void)snprintf(why, why_bytes,
			"%s %s of a cluster, and node %u would grant the same locks alone: put "
			"back the options of node %u. If this machine has left that cluster for "
			"good, remove that file",
			path, past == PAST_CLUSTER ? "is" : "cannot be read. It may be", c->id, id);
		return -EINVAL;
	}
	return 0;
}

/* No error: a check may run as another user than the node, or with other mounts. */
static void comment_if_not_writable(const char *path, FILE *out)
{
	if (access(path, W_OK) != 0 && errno != ENOENT)
		(void)fprintf(out, "# this user could not start the node: cannot write %s: %s\n",
			path, strerror(errno));
}

int config_check_state(const struct config *c, FILE *out, char *why, size_t why_bytes)
{
	char path[CONFIG_STATE_PATH_BYTES];
	struct state found;
	if (c->ephemeral)
		return 0;
	bool has_file = config_has_state_file(c, c->id, path);
	if (replaced_check(path, why, why_bytes) != 0 ||
		config_fits_other_files(c, why, why_bytes) != 0)
		return -EINVAL;
	comment_if_not_writable(has_file ? path : c->state_dir, out);
	if (!has_file)
		return 0;
	int r = state_file_peek(path, &found, why, why_bytes);
	if (r == STATE_EMPTIED)
		return config_fits_empty_file(c, path, why, why_bytes);
	if (r != STATE_LOADED)
		return r < 0 ? r : 0;
	r = config_fits_state(c, &found, path, why, why_bytes);
	const struct membership *m = &found.reg.committed;
	if (r == 0 && m->epoch != 0 && m->max_lease_ms != c->max_lease_ms)
		(void)fprintf(out,
			"# the state file has max-lease %u, which wins: write that into the "
			"options, "
			"for a start without the file\n",
			m->max_lease_ms);
	return r;
}

static bool is_of_a_sole_master(const char *path)
{
	char why[256];
	struct state found;
	return state_file_peek(path, &found, why, sizeof why) == STATE_LOADED &&
	       found.reg.committed.n_masters == 1;
}

void config_warn_of_state_files(const struct config *c, bool first_boot, bool alone)
{
	char path[CONFIG_STATE_PATH_BYTES];
	if (c->ephemeral && config_has_state_file(c, c->id, path))
		log_warn("%s is passed over, and will not know of the locks that are granted now: "
			 "before a start with it, stop this node, wait for --max-lease, and remove "
			 "node-%u.leases beside it",
			path, c->id);
	/* The masters of a new cluster may share a folder. */
	for (unsigned id = 1; first_boot && !c->ephemeral && id <= NODE_ID_MAX; id++)
		if (id != c->id && config_has_state_file(c, id, path) &&
			(alone || is_of_a_sole_master(path)))
			log_warn("%s is of another node. If that was this one with another --id, "
				 "its "
				 "locks are forgotten, and may be granted a second time",
				path);
}
