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

static enum status compare_locks(struct check *c)
{
	enum census_result result;

	while ((result = census_step(&c->census, c->options, &c->found)) == CENSUS_BUSY)
		show_progress(c, STATUS_UNSURE);
	return result == CENSUS_COMPLETE ? STATUS_DONE : STATUS_UNSURE;
}

static enum status check_once(struct check *c)
{
	enum status status = look(&c->nodes, c->options->timeout_ms, &c->found);

	if (status == STATUS_DONE && c->found.needs_census && compare_locks(c) != STATUS_DONE)
		return STATUS_UNSURE;
	/* A short look confirms it. The answers may have grown old beside a node that hangs, and a
	 * link may have come back between STATS and NODES. */
	if (status == STATUS_DONE)
		status = look(&c->nodes, FRESH_MS, &c->found);
	if (status == STATUS_DONE && c->found.needs_census && c->found.epoch != c->census.epoch) {
		(void)snprintf(
			c->found.text, sizeof c->found.text, "the masters have just changed");
		status = STATUS_UNSURE;
	}
	census_end(&c->census); /* after any other obstacle, further locks may be missing */
	return status;
}

int nodes_check_program(const struct options *o, int n, char **words)
{
	static struct check c;
	struct instant since = instant_now();
	int64_t wait_ms = 0;

	if (n != 0 &&
		(n != 2 || strcmp(words[0], "--wait") != 0 || !duration_parse(words[1], &wait_ms)))
		return usage_error(
			"usage: locker nodes check [--wait TIME], with a time such as 2m");
	c.options = o;
	c.reported = since;
	enum status status = watch_open(&c.nodes, o);
	if (status != STATUS_DONE)
		return status;
	if (watch_start(&c.nodes) != 0)
		return report_failure(
			o, STATUS_UNSURE, "error", bytes_str("out of files or threads"));
	while ((status = check_once(&c)) != STATUS_DONE && !c.found.lasts &&
		elapsed_ns(since) / NS_PER_MS < wait_ms) {
		show_progress(&c, status);
		(void)poll(NULL, 0, PAUSE_MS);
	}
	census_end(&c.census);
	return report(o, status, c.found.text);
}
