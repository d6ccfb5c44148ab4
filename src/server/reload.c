#include "server/reload.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"

/* Owner: the main thread until the one that takes the signals starts, then that. */
static struct {
	const struct config *cfg; /* of the start */
	int argc;
	char *const *argv;
} from;

void reload_from(const struct config *cfg, int argc, char *const *argv)
{
	from.cfg = cfg;
	from.argc = argc;
	from.argv = argv;
}

/* The names of the options that a start would take otherwise now, but for the log level. */
static void find_changes(const struct config *now, char *ret, size_t bytes)
{
	size_t n = 0;
	ret[0] = '\0';
	for (const struct option *o = config_table; o->name != NULL && n < bytes; o++) {
		char was[2048], is[2048];
		if (o->flags_only || strcmp(o->name, "log-level") == 0)
			continue;
		config_show(o, from.cfg, was, sizeof was);
		config_show(o, now, is, sizeof is);
		if (strcmp(was, is) != 0)
			n += (size_t)snprintf(
				ret + n, bytes - n, "%s%s", n == 0 ? "" : ", ", o->name);
	}
}

enum log_level reload_options(enum log_level level, bool *ret_any)
{
	static struct config now;
	char why[1024] = "", changes[512];
	*ret_any = from.cfg->config_file[0] != '\0';
	if (!*ret_any)
		return level;
	struct stat st;
	if (stat(from.cfg->config_file, &st) == 0 &&
		S_ISFIFO(st.st_mode)) /* it may block for ever */
		(void)snprintf(why, sizeof why, "%.256s is no regular file", from.cfg->config_file);
	if (why[0] != '\0' || config_load(&now, from.argc, from.argv, why, sizeof why) != 0) {
		log_error("SIGHUP: options stay as they are: %s", why);
		return level;
	}
	find_changes(&now, changes, sizeof changes);
	log_set_level(now.log_level);
	if (changes[0] == '\0')
		log_info("SIGHUP: %s read again: log-level is %s; nothing else has changed",
			from.cfg->config_file, log_level_name(now.log_level));
	else
		log_warn("SIGHUP: %s read again: log-level is %s; needs a restart: %s",
			from.cfg->config_file, log_level_name(now.log_level), changes);
	return now.log_level;
}

bool reload_files(struct locker_node *node)
{
	const struct config *c = from.cfg;
	const char *const all[] = {c->acl_file, c->tls_cert, c->cluster_secret, c->peer_cert};
	const char *first = NULL;
	for (size_t i = 0; i < sizeof all / sizeof all[0] && first == NULL; i++)
		if (all[i][0] != '\0')
			first = all[i];
	if (first == NULL)
		return false;
	if (locker_node_reload(node) != LOCKER_OK)
		log_warn("SIGHUP: %s is not read again before this node runs: it is starting or "
			 "stopping",
			first);
	return true;
}
