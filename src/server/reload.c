#include "server/reload.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"

enum { PATIENCE_MS = 1000, LOOK_MS = 2 };

/* Owner: the main thread until the one that takes the signals starts, then that. */
static struct {
	const struct config *cfg; /* of the start */
	int argc;
	char *const *argv;
} from;

/* A thread of its own reads --config: the thread that takes SIGTERM must not hang on a mount.
 * Owner: that thread while busy. */
static struct {
	_Atomic bool busy;
	struct config cfg;
	char why[1024]; /* "": cfg is good */
} reading;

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

static void *read_options(void *arg)
{
	const char *path = from.cfg->config_file;
	struct stat st;
	(void)pthread_setname_np(pthread_self(), "options");
	if (stat(path, &st) == 0 && S_ISFIFO(st.st_mode)) /* it may block for ever */
		(void)snprintf(reading.why, sizeof reading.why, "%.256s is no regular file", path);
	else if (config_load(&reading.cfg, from.argc, from.argv, reading.why, sizeof reading.why) ==
		 0)
		reading.why[0] = '\0';
	atomic_store(&reading.busy, false);
	return arg;
}

bool reload_hangs(void)
{
	return atomic_load(&reading.busy);
}

/* NULL: reading.cfg has the options. Else why not. What a thread reads too late is not used. */
static const char *read_aside(void)
{
	static const char hangs[] = "the file of --config does not answer: does its mount hang? "
				    "Send SIGHUP again when it answers";
	pthread_t thread;
	if (atomic_exchange(&reading.busy, true))
		return hangs;
	if (pthread_create(&thread, NULL, read_options, NULL) != 0) {
		atomic_store(&reading.busy, false);
		return "no thread can be had to read them: raise the limit of threads";
	}
	(void)pthread_detach(thread);
	for (unsigned ms = 0; reload_hangs(); ms += LOOK_MS) {
		if (ms >= PATIENCE_MS)
			return hangs;
		(void)poll(NULL, 0, LOOK_MS);
	}
	return reading.why[0] != '\0' ? reading.why : NULL;
}

enum log_level reload_options(enum log_level level, bool *ret_any)
{
	const struct config *now = &reading.cfg;
	char changes[512];
	*ret_any = from.cfg->config_file[0] != '\0';
	if (!*ret_any)
		return level;
	const char *why = read_aside();
	if (why != NULL) {
		log_error("SIGHUP: options stay as they are: %s", why);
		return level;
	}
	find_changes(now, changes, sizeof changes);
	log_set_level(now->log_level);
	if (changes[0] == '\0')
		log_info("SIGHUP: %s read again: log-level is %s; nothing else has changed",
			from.cfg->config_file, log_level_name(now->log_level));
	else
		log_warn("SIGHUP: %s read again: log-level is %s; needs a restart: %s",
			from.cfg->config_file, log_level_name(now->log_level), changes);
	return now->log_level;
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
