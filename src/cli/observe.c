#include "programs.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "ask.h"
#include "output.h"

static void print_holder(bool json, const struct locker_reply *reply)
{
	bool held = reply->outcome == LOCKER_OK;
	struct bytes value = bytes_of(reply->value, reply->value_bytes);

	if (json) {
		fputs("{\"time\":\"", stdout);
		print_time(stdout);
		fputs("\",\"value\":", stdout);
		if (held)
			json_string(stdout, value);
		else
			fputs("null", stdout);
		fputs(",\"token\":", stdout);
		if (held)
			printf("%" PRIu64 "}\n", reply->token);
		else
			fputs("null}\n", stdout);
	} else {
		print_time(stdout);
		if (held) {
			printf("  %" PRIu64 "  ", reply->token);
			plain_string(stdout, value);
			putchar('\n');
		} else {
			puts("  -  nobody");
		}
	}
	(void)fflush(stdout);
}

static void on_change(
	void *context, struct locker_observer *observer, const struct locker_reply *reply)
{
	const struct options *o = context;

	if (reply->outcome == LOCKER_OK || reply->outcome == LOCKER_NONE) {
		print_holder(o->json, reply);
		return;
	}
	fputs("locker: nobody can tell at the moment: ", stderr);
	plain_string(stderr, bytes_str(*reply->message ? reply->message
						       : locker_outcome_sentence(reply->outcome)));
	fputc('\n', stderr);
}

/* Returns when nobody can read it any more. As long as nothing happens no write finds that out. */
static void observe(struct locker_client *c)
{
	struct pollfd p[] = {
		{.fd = locker_fd(c), .events = POLLIN}, {.fd = STDOUT_FILENO, .events = 0}};

	while (!ferror(stdout)) {
		(void)poll(p, 2, locker_next_timeout_ms(c));
		if (p[1].revents & (POLLERR | POLLHUP)) {
			(void)raise(SIGPIPE);
			return;
		}
		(void)locker_process(c);
	}
}

int observe_program(const struct options *o, int n, char **words)
{
	struct options options = *o;
	struct locker_observer *observer;
	enum status status;
	char why[256];

	if (n > 0 && strcmp(words[0], "--") == 0) {
		words++;
		n--;
	} else if (n > 0 && strncmp(words[0], "--", 2) == 0) {
		snprintf(why, sizeof why, "observe knows no option '%.64s'", words[0]);
		return usage_error(why);
	}
	if (n != 1)
		return usage_error("usage: locker observe NAME");
	struct locker_client *c = client_open(o, o->nodes, &status);
	if (!c)
		return status;
	enum locker_outcome outcome =
		locker_observer_new(c, locker_text(words[0]), on_change, &options, &observer);
	if (outcome == LOCKER_OK)
		observe(c);
	int write_error = errno; /* main() reports it */
	locker_observer_free(observer);
	(void)locker_client_free(c);
	errno = write_error;
	if (outcome == LOCKER_MEMORY)
		return report_failure(
			o, STATUS_UNSURE, "error", bytes_str(locker_outcome_sentence(outcome)));
	return outcome == LOCKER_OK ? STATUS_UNSURE : usage_error("a name has 1 to 512 bytes");
}
