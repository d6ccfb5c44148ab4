/* What a master holds when it stops in good order, and has back at its next start (protocol.md
 * 2.8). The note in the state file stands alone: where this fails, the next start waits until all
 * of it has ended. */
#include "node/internal.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"
#include "engine/engine.h"
#include "node/lease_file.h"

enum { SAID_LEASES = 200000 }; /* so many take a while: it is said before, and after */

static uint64_t held_here(const struct node *n)
{
	uint64_t sum = 0;
	for (unsigned i = 0; i < n->cfg.threads; i++) {
		struct engine_stats stats;
		engine_stats(n->threads[i].engine, &stats);
		sum += stats.leases;
	}
	return sum;
}

bool kept_save(const struct node *n, uint64_t *ret_entries)
{
	struct lease_file file;
	uint64_t leases = held_here(n);
	if (leases >= SAID_LEASES)
		log_info("saving %llu leases for the next start", (unsigned long long)leases);
	struct stat state;
	bool knows_state = fstat(n->file.fd, &state) == 0;
	mode_t mode = knows_state ? state.st_mode & 0777 : 0600;
	int r = lease_file_create(&file, n->file.dir_fd, n->self.node, n->self.inc, mode);
	/* Root may run the node once by hand; the service has to read the file then. */
	if (r == 0 && knows_state)
		(void)!fchown(file.fd, state.st_uid, state.st_gid);
	if (r == 0) {
		for (unsigned i = 0; i < n->cfg.threads; i++)
			engine_save(n->threads[i].engine, lease_file_add, &file);
		r = lease_file_finish(&file);
	}
	if (r != 0)
		log_warn("cannot save the leases that this node holds in %s/node-%u.leases: %s; %s",
			n->cfg.state_dir, n->self.node, strerror(-r),
			r == -ENOMEM ? "give this node more memory"
				     : "make room on its disk, or let this user write it");
	*ret_entries = file.entries;
	return r == 0;
}

void kept_log_unusable(const struct node *n, int error)
{
	if (error == -ECANCELED)
		log_warn(
			"no room for all leases that this node held when it was stopped: it starts "
			"without them, and waits until they have ended. They are gone now: raise "
			"--max-leases or --max-memory for the next time");
	else
		log_warn("%s/node-%u.leases cannot be used: %s; this node starts without the "
			 "leases that it held",
			n->cfg.state_dir, n->self.node,
			error == -EBADMSG ? "it is damaged" : strerror(-error));
}

static void log_unmatched(const struct node *n)
{
	if (n->self.first_boot)
		log_warn("%s/node-%u.leases shows that this node has run before, yet --new-cluster "
			 "lets it vote at once: if those leases last, stop it now, or their keys "
			 "are granted twice",
			n->cfg.state_dir, n->self.node);
	else
		log_warn("%s/node-%u.leases cannot be used: the state file does not tell of the "
			 "stop that saved it; this node starts without the leases that it held",
			n->cfg.state_dir, n->self.node);
}

void kept_find(struct node *n)
{
	if (!n->has_file || membership_role(&n->self.config, n->self.node) != ROLE_MASTER)
		return;
	int r = n->left_ms == 0 ? -ENOENT
				: lease_file_read(n->file.dir_fd, n->self.node, n->self.after_inc,
					  NULL, NULL);
	n->kept = r == 0;
	if (r == -ENOENT && lease_file_exists(n->file.dir_fd, n->self.node))
		log_unmatched(n);
	else if (r != 0 && r != -ENOENT)
		kept_log_unusable(n, r);
}

static bool take_back(void *shard, const struct sync_entry *held)
{
	return shard_restore(shard, held);
}

int kept_take_back(const struct node *n, struct shard *s)
{
	return lease_file_read(n->file.dir_fd, n->self.node, n->self.after_inc, take_back, s);
}

void kept_remove(const struct node *n)
{
	lease_file_remove(n->file.dir_fd, n->self.node);
}
