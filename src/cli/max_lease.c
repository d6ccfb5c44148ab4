#include "max_lease.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "ask.h"
#include "change.h"
#include "output.h"
#include "request.h"

/* Every master writes it down, and the node asks for that at most so long. */
enum { RAISE_MAX_MS = 60000 };

static const char flag[] = "--max-lease";

bool max_lease_meant(int n, char **words)
{
	for (int i = 0; i < n; i++) {
		if (strncmp(words[i], flag, sizeof flag - 1) == 0)
			return true;
	}
	return false;
}

/* 0, or -1 with a sentence. */
static int take_words(
	int n, char **words, int64_t *ret_ms, bool *ret_yes, char *why, size_t why_bytes)
{
	const char *text = NULL;

	*ret_yes = false;
	for (int i = 0; i < n; i++) {
		size_t bytes = sizeof flag - 1;

		if (strcmp(words[i], "--yes") == 0) {
			*ret_yes = true;
		} else if (strncmp(words[i], flag, bytes) == 0 && words[i][bytes] == '=') {
			text = words[i] + bytes + 1;
		} else if (strcmp(words[i], flag) == 0) {
			text = i + 1 < n ? words[++i] : "";
		} else {
			snprintf(why, why_bytes,
				"nodes set --max-lease TIME [--yes] stands alone, without '%.64s'",
				words[i]);
			return -1;
		}
	}
	if (!text || !duration_parse(text, ret_ms) || *ret_ms < 1) {
		snprintf(why, why_bytes, "%s wants a time, such as 5m: not '%.64s'", flag,
			text ? text : "");
		return -1;
	}
	return 0;
}

/* NULL: the node did not tell. */
static void warn_of_more(
	const struct cluster_view *before, const struct cluster_view *now, int64_t asked_ms)
{
	if (!before || !now) {
		(void)fputs(
			"locker: warning: cannot tell whether the members have changed, too, or "
			"the limit is higher: see locker --json nodes\n",
			stderr);
		return;
	}
	change_warn_of_lease(
		now, asked_ms > before->max_lease_ms ? asked_ms : before->max_lease_ms);
	if (cluster_view_same_members(before, now))
		return;
	(void)fputs("locker: warning: the members have changed, too: any change may finish a step "
		    "that had failed halfway. Check them before you restart a node:\n",
		stderr);
	(void)cluster_view_print(stderr, now);
}

enum status max_lease_run(const struct options *o, int n, char **words)
{
	static struct cluster_view before, now;
	FILE *talk = o->json ? stderr : stdout; /* stdout is for the one line */
	struct reply r = {};
	char why[256], number[24];
	enum status status;
	int64_t ms;
	bool yes;

	if (take_words(n, words, &ms, &yes, why, sizeof why) < 0)
		return usage_error(why);
	if (!yes)
		fputs("leases may be longer then, and so may the wait after the loss of a "
		      "majority;\nthis cannot be taken back while the cluster lives\n",
			talk);
	status = change_confirm(o, yes, talk);
	if (status != STATUS_DONE)
		return status;

	struct locker_client *c = client_open(o, o->nodes, &status);
	if (!c)
		return status;
	snprintf(number, sizeof number, "%" PRId64, ms);
	struct locker_bytes argv[] = {
		locker_text("SETNODES"), locker_text("MAXLEASE"), locker_text(number)};
	struct locker_bytes ping = locker_text("PING");
	/* To one node, once: after a refusal the library would go on trying for RAISE_MAX_MS. */
	struct locker_words order = {.at = argv,
		.n = sizeof argv / sizeof *argv,
		.repeat = LOCKER_REPEAT_NEVER,
		.wait_ms = RAISE_MAX_MS,
		.same_node = true};
	ask(c, &(struct locker_words){.at = &ping, .n = 1, .repeat = LOCKER_REPEAT_READ}, &r);
	bool knows_members = !reply_failed(&r) && change_look(c, &before);
	if (!reply_failed(&r)) {
		reply_free(&r);
		ask(c, &order, &r);
	}
	bool knows_result = knows_members && change_look(c, &now);
	if (reply_failed(&r)) {
		status = reply_report(o, &r);
	} else if (o->json) {
		fputs("{\"outcome\":\"ok\",\"reply\":", stdout);
		json_value(stdout, r.value);
		puts("}");
	} else {
		printf("done: write max-lease %" PRId64 "ms into the options of all nodes, too\n",
			knows_result && now.max_lease_ms > ms ? now.max_lease_ms : ms);
	}
	if (knows_members || status == STATUS_DONE)
		warn_of_more(knows_members ? &before : NULL, knows_result ? &now : NULL, ms);
	reply_free(&r);
	(void)locker_client_free(c);
	return status;
}
