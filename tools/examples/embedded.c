/* A program that is a node of its own lock service: its copies take turns at some work, and each
 * knows who is at it without asking anybody. usage: embedded ID MASTERS TURNS [new-cluster]
 * MASTERS is as lockerd has it: 1=HOST:PORT,2=HOST:PORT,... Say new-cluster at the very first start
 * only. It begins at a line of input, and ends when there is no more: the others need its vote
 * until then. */
#include <locker/node.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { TTL_MS = 30000, WAIT_MS = 60000, STEP_MS = 10 };

static const struct locker_bytes key = {.data = "work", .bytes = 4};

static void pause_ms(int ms)
{
	struct timespec step = {.tv_nsec = ms * 1000000L};

	nanosleep(&step, NULL);
}

static void log_line(void *context, enum locker_node_level level, const char *message)
{
	(void)fprintf(stderr, "node %s: %s\n", (const char *)context, message);
}

/* What this node knows of the lock: no message, so it may be asked in every step. */
static void show_holder(struct locker_node *node)
{
	struct locker_node_view view;

	if (locker_node_look(node, key, &view) == LOCKER_OK)
		printf("held by %s for %lld ms more\n", view.value, (long long)view.remaining_ms);
}

/* Wait for the end of a line. False: there is no more input. */
static bool read_line(void)
{
	int c;

	do
		c = getchar();
	while (c != '\n' && c != EOF);
	return c == '\n';
}

/* Again where too few of the others could be asked: what was meant is clear by its value. */
static enum locker_outcome insist(
	struct locker_node *node, const struct locker_command *command, struct locker_reply *reply)
{
	enum locker_outcome outcome = locker_node_call(node, command, reply);

	while (outcome == LOCKER_NOQUORUM || outcome == LOCKER_UNKNOWN || outcome == LOCKER_BUSY) {
		pause_ms(STEP_MS);
		outcome = locker_node_call(node, command, reply);
	}
	return outcome;
}

static int take_turn(struct locker_node *node, const char *name)
{
	struct locker_command lock = {.verb = LOCKER_LOCK,
		.key = key,
		.value = locker_text(name),
		.ttl_ms = TTL_MS,
		.wait_ms = WAIT_MS,
		.idempotent = true};
	struct locker_command release = {
		.verb = LOCKER_RELEASE, .key = key, .value = locker_text(name)};
	struct locker_reply reply;

	if (insist(node, &lock, &reply) != LOCKER_OK) {
		(void)fprintf(stderr, "not taken: %s: %s\n", locker_outcome_word(reply.outcome),
			reply.message);
		return 1;
	}
	release.token = reply.token;
	printf("taken %llu\n", (unsigned long long)reply.token);
	show_holder(node);
	/* What must not happen twice at a time, within reply.left_ms. */
	pause_ms(STEP_MS);
	printf("released %llu\n", (unsigned long long)reply.token);
	insist(node, &release, &reply);
	return 0;
}

static int run(struct locker_node *node, const char *name, long turns)
{
	char why[512];
	int status = 0;

	if (locker_node_start(node, why, sizeof why) != LOCKER_OK) {
		(void)fprintf(stderr, "%s\n", why);
		return 1;
	}
	while (!locker_node_ready(node)) {
		struct locker_node_view view;

		if (locker_node_look(node, locker_text(name), &view) == LOCKER_CLOSED) {
			(void)locker_node_wait(node, why, sizeof why);
			(void)fprintf(stderr, "%s\n", why);
			return 1;
		}
		pause_ms(STEP_MS);
	}
	printf("ready\n");
	if (!read_line())
		return 0;
	for (long i = 0; i < turns && status == 0; i++)
		status = take_turn(node, name);
	printf("done\n");
	while (read_line())
		;
	return status;
}

int main(int argc, char **argv)
{
	char config[1024], name[64], why[512];
	struct locker_node_options options = {.config = config, .on_log = log_line};
	struct locker_node *node;

	bool first = argc == 5 && strcmp(argv[4], "new-cluster") == 0;
	if (argc != 4 && !first) {
		(void)fprintf(stderr, "usage: embedded ID MASTERS TURNS [new-cluster]\n");
		return 2;
	}
	/* With new-cluster a node votes at once. After a restart that could grant a lock twice. */
	(void)snprintf(config, sizeof config,
		"id %s\nmasters %s\nlisten none\nephemeral\nlog-level warn\n%s", argv[1], argv[2],
		first ? "new-cluster\n" : "");
	(void)snprintf(name, sizeof name, "program %s", argv[1]);
	options.context = argv[1];
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	if (locker_node_new(&options, &node, why, sizeof why) != LOCKER_OK) {
		(void)fprintf(stderr, "%s\n", why);
		return 2;
	}
	int status = run(node, name, atol(argv[3]));
	locker_node_free(node);
	return status;
}
