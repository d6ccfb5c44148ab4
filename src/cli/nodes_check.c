/* `locker nodes check`: asks all nodes until one master may stop, or the time is over. */
#include <poll.h>
#include <string.h>

#include "census.h"
#include "elapsed.h"
#include "output.h"
#include "programs.h"
#include "request.h"

enum { PAUSE_MS = 200, FRESH_MS = 1000, PROGRESS_MS = 5000 };

static enum status look(struct watched *all, int64_t patience_ms, struct readiness *ret)
{
	struct pollfd news = {.fd = all->news_fd, .events = POLLIN};
	struct instant since = instant_now();

	watch_ask(all);
	while (!watch_done(all) && elapsed_ns(since) / NS_PER_MS < patience_ms)
		(void)poll(&news, 1, PAUSE_MS);
	watch_lock(all);
	enum status status = readiness_of(all, ret);
	watch_unlock(all);
	return status;
}

static enum status report(const struct options *o, enum status status, const char *text)
{
	static const char *const outcomes[] = {[STATUS_REFUSED] = "refused",
		[STATUS_UNSURE] = "notready",
		[STATUS_UNREACHABLE] = "unreachable"};

	if (status != STATUS_DONE)
		return report_failure(o, status, outcomes[status], bytes_str(text));
	if (o->json) {
		(void)fputs("{\"outcome\":\"ok\",\"reply\":", stdout);
		json_string(stdout, bytes_str(text));
		(void)puts("}");
	} else {
		(void)puts(text);
	}
	return STATUS_DONE;
}

struct check {
	const struct options *options;
	int64_t wait_ms;
	bool quick;  /* a census only beside the first release */
	bool denied; /* the same, for this user may not list the locks */
	struct watched nodes;
	struct census census;
	struct readiness found;
	struct instant reported; /* the last line of progress, or the start */
};

static void show_progress(struct check *c, enum status status)
{
	if (c->options->json || elapsed_ns(c->reported) / NS_PER_MS < PROGRESS_MS)
		return;
	c->reported = instant_now();
	(void)report(c->options, status, c->found.text);
}

static bool takes_census(const struct check *c)
{
	return c->found.needs_census || !(c->quick || c->denied);
}

static enum status compare_locks(struct check *c)
{
	enum census_result result;

	while ((result = census_step(&c->census, c->options, &c->found)) == CENSUS_BUSY)
		show_progress(c, STATUS_UNSURE);
	c->denied = result == CENSUS_DENIED;
	return result == CENSUS_COMPLETE || !takes_census(c) ? STATUS_DONE : STATUS_UNSURE;
}

static enum status check_once(struct check *c)
{
	enum status status = look(&c->nodes, c->options->timeout_ms, &c->found);

	if (status == STATUS_DONE && takes_census(c) && compare_locks(c) != STATUS_DONE)
		return STATUS_UNSURE;
	/* A short look confirms it. The answers may have grown old beside a node that hangs, and a
	 * link may have come back between STATS and NODES. */
	if (status == STATUS_DONE)
		status = look(&c->nodes, FRESH_MS, &c->found);
	if (status == STATUS_DONE && takes_census(c) && c->found.epoch != c->census.epoch) {
		(void)snprintf(
			c->found.text, sizeof c->found.text, "the masters have just changed");
		status = STATUS_UNSURE;
	}
	census_end(&c->census); /* after any other obstacle, further locks may be missing */
	return status;
}

/* What is known of the locks when no obstacle is left. */
static const char *evidence(const struct check *c)
{
	if (c->found.needs_census)
		return "each lock that a majority listed has a copy to spare; those of an earlier "
		       "release cannot report missing locks that came since";
	if (c->denied)
		return "none reports missing locks; their locks were not compared, for this user "
		       "may not list all keys";
	if (c->quick)
		return "none reports missing locks";
	return "none reports missing locks; each lock that a majority listed has a copy to spare";
}

/* No obstacle: such a step may wait for ever, and must not keep masters from being restarted. */
static void warn_of_begun(struct watched *all)
{
	watch_lock(all);
	for (unsigned i = 0; i < all->n; i++)
		if (all->v[i].ok && cluster_view_warn_begun(stderr, &all->v[i].told.view))
			break;
	watch_unlock(all);
}

static bool parse_words(struct check *c, int n, char **words)
{
	for (int i = 0; i < n; i++) {
		if (strcmp(words[i], "--quick") == 0)
			c->quick = true;
		else if (strcmp(words[i], "--wait") != 0 || ++i == n ||
			 !duration_parse(words[i], &c->wait_ms))
			return false;
	}
	return true;
}

int nodes_check_program(const struct options *o, int n, char **words)
{
	static struct check c;
	struct instant since = instant_now();

	if (!parse_words(&c, n, words))
		return usage_error("usage: locker nodes check [--wait TIME] [--quick], with a time "
				   "such as 2m");
	c.options = o;
	c.reported = since;
	enum status status = watch_open(&c.nodes, o);
	if (status != STATUS_DONE)
		return status;
	if (watch_start(&c.nodes) != 0)
		return report_failure(
			o, STATUS_UNSURE, "error", bytes_str("out of files or threads"));
	while ((status = check_once(&c)) != STATUS_DONE && !c.found.lasts &&
		elapsed_ns(since) / NS_PER_MS < c.wait_ms) {
		show_progress(&c, status);
		(void)poll(NULL, 0, PAUSE_MS);
	}
	census_end(&c.census);
	warn_of_begun(&c.nodes);
	if (status == STATUS_DONE)
		(void)snprintf(c.found.text, sizeof c.found.text,
			"one master may stop: all %u vote and hear each other, and %s",
			c.found.n_masters, evidence(&c));
	return report(o, status, c.found.text);
}
