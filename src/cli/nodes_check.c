/* `locker nodes check`: asks all nodes until one master may stop, or the time is over. */
#include <poll.h>
#include <string.h>

#include "elapsed.h"
#include "output.h"
#include "programs.h"
#include "readiness.h"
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

int nodes_check_program(const struct options *o, int n, char **words)
{
	static struct watched nodes;
	struct instant since = instant_now();
	int64_t wait_ms = 0, progress_ms = PROGRESS_MS;
	struct readiness found;

	if (n != 0 &&
		(n != 2 || strcmp(words[0], "--wait") != 0 || !duration_parse(words[1], &wait_ms)))
		return usage_error(
			"usage: locker nodes check [--wait TIME], with a time such as 2m");
	enum status status = watch_open(&nodes, o);
	if (status != STATUS_DONE)
		return status;
	if (watch_start(&nodes) != 0)
		return report_failure(
			o, STATUS_UNSURE, "error", bytes_str("out of files or threads"));
	for (;;) {
		status = look(&nodes, o->timeout_ms, &found);
		/* A short look confirms it. The answers may have grown old beside a node that
		 * hangs, and a link may have come back between STATS and NODES. */
		if (status == STATUS_DONE)
			status = look(&nodes, FRESH_MS, &found);
		int64_t waited_ms = elapsed_ns(since) / NS_PER_MS;

		if (status == STATUS_DONE || found.lasts || waited_ms >= wait_ms)
			return report(o, status, found.text);
		if (waited_ms >= progress_ms && !o->json) {
			progress_ms = waited_ms + PROGRESS_MS;
			(void)report(o, status, found.text);
		}
		(void)poll(NULL, 0, PAUSE_MS);
	}
}
