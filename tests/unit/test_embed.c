/* Nodes inside this process (include/locker/node.h), on the real network. */
#include <arpa/inet.h>
#include <locker/node.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

enum { PATIENCE_MS = 60000, PAUSE_NS = 2000000 };

#define ALONE_BUT_FOR "ephemeral\nnew-cluster\nlisten none\nmax-leases 10000\n"
#define ALONE         ALONE_BUT_FOR "peer-listen 127.0.0.1:0\n"

static void pause_a_little(void)
{
	(void)nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
}

static struct locker_node *start_node(const char *config)
{
	const struct locker_node_options options = {.config = config};
	struct locker_node *node;
	char why[512] = "";
	if (locker_node_new(&options, &node, why, sizeof why) != LOCKER_OK)
		fail_msg("%s", why);
	if (locker_node_start(node, why, sizeof why) != LOCKER_OK)
		fail_msg("%s", why);
	return node;
}

static void until_ready(struct locker_node *node)
{
	for (int ms = 0; !locker_node_ready(node); ms += 2) {
		assert_true(ms < PATIENCE_MS);
		pause_a_little();
	}
}

static struct locker_node *start_alone(void)
{
	struct locker_node *node = start_node(ALONE);
	until_ready(node);
	return node;
}

static struct locker_command command(enum locker_verb verb, const char *key, const char *value)
{
	return (struct locker_command){.verb = verb,
		.key = locker_text(key),
		.value = locker_text(value),
		.ttl_ms = 30000};
}

static struct locker_reply reply;

static enum locker_outcome call(
	struct locker_node *node, enum locker_verb verb, const char *key, const char *value)
{
	const struct locker_command k = command(verb, key, value);
	return locker_node_call(node, &k, &reply);
}

static void test_embed_every_command(void **state)
{
	(void)state;
	struct locker_node *node = start_alone();
	assert_int_equal(call(node, LOCKER_LOCK, "k", "mine"), LOCKER_OK);
	uint64_t token = reply.token;
	assert_true(token > 0);
	assert_in_range(reply.valid_ms, 29000, 30000);
	assert_in_range(reply.left_ms, 1, reply.valid_ms);
	assert_int_equal(call(node, LOCKER_LOCK, "k", "other"), LOCKER_HELD);
	assert_int_equal(call(node, LOCKER_READ, "k", NULL), LOCKER_OK);
	assert_string_equal(reply.value, "mine");
	assert_int_equal(reply.value_bytes, 4);

	struct locker_command k = command(LOCKER_HOLDER, "k", NULL);
	k.quorum = true;
	assert_int_equal(locker_node_call(node, &k, &reply), LOCKER_OK);
	assert_int_equal(reply.token, token);
	assert_int_equal(reply.node, 1);
	assert_string_equal(reply.client, "embedded");
	assert_in_range(reply.remaining_ms, 1, 30001);
	k = command(LOCKER_CHECK, "k", NULL);
	k.token = token;
	assert_int_equal(locker_node_call(node, &k, &reply), LOCKER_OK);
	k.token++;
	assert_int_equal(locker_node_call(node, &k, &reply), LOCKER_NOTOWNER);
	k = command(LOCKER_UPDATE, "k", "mine");
	k.new_value = locker_text("still mine");
	assert_int_equal(locker_node_call(node, &k, &reply), LOCKER_OK);
	assert_int_equal(call(node, LOCKER_EXTEND, "k", "mine"), LOCKER_NOTOWNER);
	assert_non_null(strstr(reply.message, "not with this value"));
	assert_int_equal(call(node, LOCKER_EXTEND, "k", "still mine"), LOCKER_OK);
	assert_int_equal(call(node, LOCKER_WAITFOR, "k", NULL), LOCKER_OK);
	assert_string_equal(reply.value, "still mine");
	assert_int_equal(call(node, LOCKER_WAITRELEASE, "k", NULL), LOCKER_HELD);
	assert_int_equal(call(node, LOCKER_RELEASE, "k", "still mine"), LOCKER_OK);
	assert_int_equal(call(node, LOCKER_RELEASE, "k", "still mine"), LOCKER_NOTFOUND);
	assert_int_equal(call(node, LOCKER_WAITRELEASE, "k", NULL), LOCKER_NOTLOCKED);
	assert_int_equal(call(node, LOCKER_WAITFOR, "k", NULL), LOCKER_NONE);
	assert_int_equal(call(node, LOCKER_READ, "k", NULL), LOCKER_NONE);
	assert_int_equal(locker_node_call(node, &(struct locker_command){.verb = LOCKER_LAG}, NULL),
		LOCKER_OK);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

/* ---- callbacks ---- */

struct heard {
	struct locker_node *node;
	_Atomic unsigned all, ok, limit, closed, other;
	_Atomic unsigned sent; /* by the callback itself */
};

static void hear(void *context, const struct locker_reply *r)
{
	struct heard *h = context;
	atomic_fetch_add(r->outcome == LOCKER_OK       ? &h->ok
			 : r->outcome == LOCKER_LIMIT  ? &h->limit
			 : r->outcome == LOCKER_CLOSED ? &h->closed
						       : &h->other,
		1);
	atomic_fetch_add(&h->all, 1);
}

static void until_all(struct heard *h, unsigned n)
{
	for (int ms = 0; atomic_load(&h->all) < n; ms += 2) {
		assert_true(ms < PATIENCE_MS);
		pause_a_little();
	}
}

/* Nobody takes calls out of the inlet while its reader is in here: it fills up. */
static void flood(void *context, const struct locker_reply *r)
{
	struct heard *h = context;
	const struct locker_command k = command(LOCKER_READ, "k", NULL);
	assert_int_equal(r->outcome, LOCKER_OK);
	assert_int_equal(locker_node_call(h->node, &k, NULL), LOCKER_USAGE);
	assert_int_equal(locker_node_free(h->node), LOCKER_USAGE);
	assert_int_equal(locker_node_wait(h->node, NULL, 0), LOCKER_USAGE);
	unsigned sent = 0;
	enum locker_outcome outcome;
	while ((outcome = locker_node_submit(h->node, &k, hear, h)) == LOCKER_OK)
		sent++;
	assert_int_equal(outcome, LOCKER_LIMIT);
	/* Danger: a crowd of other calls costs a holder its lock. */
	const struct locker_command extend = command(LOCKER_EXTEND, "k", "v");
	for (unsigned i = 0; i < 10000; i++, sent++)
		assert_int_equal(locker_node_submit(h->node, &extend, hear, h), LOCKER_OK);
	atomic_store(&h->sent, sent);
}

static void test_embed_full_inlet(void **state)
{
	(void)state;
	struct heard h = {.node = start_alone()};
	assert_int_equal(call(h.node, LOCKER_LOCK, "k", "v"), LOCKER_OK);
	const struct locker_command k = command(LOCKER_READ, "k", NULL);
	assert_int_equal(locker_node_submit(h.node, &k, flood, &h), LOCKER_OK);
	for (int ms = 0; atomic_load(&h.sent) == 0; ms += 2) {
		assert_true(ms < PATIENCE_MS);
		pause_a_little();
	}
	assert_true(atomic_load(&h.sent) > 10000 + 1000);
	until_all(&h, atomic_load(&h.sent));
	assert_int_equal(call(h.node, LOCKER_READ, "k", NULL), LOCKER_OK);
	assert_int_equal(locker_node_free(h.node), LOCKER_OK);
	assert_int_equal(h.all, h.sent);
	assert_int_equal(h.ok, h.sent);
}

static void test_embed_who_waits_is_next(void **state)
{
	(void)state;
	struct heard h = {.node = start_alone()};
	assert_int_equal(call(h.node, LOCKER_LOCK, "k", "first"), LOCKER_OK);
	struct locker_command k = command(LOCKER_LOCK, "k", "second");
	k.wait_ms = PATIENCE_MS;
	assert_int_equal(locker_node_submit(h.node, &k, hear, &h), LOCKER_OK);
	assert_int_equal(call(h.node, LOCKER_LOCK, "k", "third"), LOCKER_HELD);
	assert_int_equal(h.all, 0);
	assert_int_equal(call(h.node, LOCKER_RELEASE, "k", "first"), LOCKER_OK);
	until_all(&h, 1);
	assert_int_equal(h.ok, 1);
	assert_int_equal(call(h.node, LOCKER_RELEASE, "k", "second"), LOCKER_OK);
	assert_int_equal(locker_node_free(h.node), LOCKER_OK);
}

/* ---- the end ---- */

enum { CALLERS = 3, WAITERS = 200, IN_FLIGHT = 500 };

/* Until the node says that it is gone. */
static void *call_on(void *arg)
{
	struct heard *h = arg;
	char value[32];
	(void)snprintf(value, sizeof value, "%p", (void *)&value);
	const struct locker_command lock = command(LOCKER_LOCK, value, value);
	const struct locker_command release = command(LOCKER_RELEASE, value, value);
	while (locker_node_call(h->node, &lock, NULL) == LOCKER_OK &&
		locker_node_call(h->node, &release, NULL) == LOCKER_OK)
		atomic_fetch_add(&h->ok, 1);
	atomic_fetch_add(&h->closed, 1);
	return NULL;
}

static void *submit_on(void *arg)
{
	struct heard *h = arg;
	const struct locker_command k = command(LOCKER_READ, "held", NULL);
	for (;;) {
		/* Leave the others some room. */
		if (atomic_load(&h->sent) - atomic_load(&h->all) > IN_FLIGHT) {
			sched_yield();
			continue;
		}
		if (locker_node_submit(h->node, &k, hear, h) != LOCKER_OK)
			break;
		atomic_fetch_add(&h->sent, 1);
	}
	return NULL;
}

/* Whatever is under way when the node stops is answered once: who waits in line, who is about to
 * ask, who blocks. */
static void test_embed_stop_answers_everybody_once(void **state)
{
	(void)state;
	struct locker_node *node = start_alone();
	struct heard in_line = {.node = node}, blocked = {.node = node}, flying = {.node = node};
	pthread_t callers[CALLERS], submitter;
	assert_int_equal(call(node, LOCKER_LOCK, "held", "by me"), LOCKER_OK);
	struct locker_command k = command(LOCKER_LOCK, "held", "by another");
	k.wait_ms = 3600000;
	for (unsigned i = 0; i < WAITERS; i++) {
		k.verb = i % 2 == 0 ? LOCKER_LOCK : LOCKER_WAITRELEASE;
		assert_int_equal(locker_node_submit(node, &k, hear, &in_line), LOCKER_OK);
	}
	for (unsigned i = 0; i < CALLERS; i++)
		assert_int_equal(pthread_create(&callers[i], NULL, call_on, &blocked), 0);
	assert_int_equal(pthread_create(&submitter, NULL, submit_on, &flying), 0);
	while (atomic_load(&blocked.ok) < 100 || atomic_load(&flying.all) < 100)
		pause_a_little();
	assert_int_equal(in_line.all, 0);
	locker_node_stop(node);
	locker_node_stop(node);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_OK);
	for (unsigned i = 0; i < CALLERS; i++)
		assert_int_equal(pthread_join(callers[i], NULL), 0);
	assert_int_equal(pthread_join(submitter, NULL), 0);
	assert_int_equal(blocked.closed, CALLERS);
	assert_int_equal(in_line.all, WAITERS);
	assert_int_equal(in_line.closed, WAITERS);
	assert_int_equal(flying.all, flying.sent);
	assert_int_equal(flying.ok + flying.closed, flying.sent);

	struct locker_node_view view;
	assert_int_equal(call(node, LOCKER_READ, "held", NULL), LOCKER_CLOSED);
	assert_int_equal(locker_node_submit(node, &k, hear, &in_line), LOCKER_CLOSED);
	assert_int_equal(locker_node_look(node, locker_text("held"), &view), LOCKER_CLOSED);
	assert_false(locker_node_ready(node));
	assert_int_equal(locker_node_start(node, NULL, 0), LOCKER_USAGE);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_OK);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
	assert_int_equal(in_line.all, WAITERS);
}

/* Danger: the node is gone before the release. Its threads hear of the stop a moment later. */
static void test_embed_no_lock_after_the_stop(void **state)
{
	for (unsigned i = 0; i < 10; i++) {
		struct locker_node *node = start_alone();
		locker_node_stop(node);
		assert_false(locker_node_ready(node));
		assert_int_equal(call(node, LOCKER_LOCK, "k", "v"), LOCKER_CLOSED);
		assert_int_equal(locker_node_free(node), LOCKER_OK);
	}
}

/* Asked before the stop, and not looked at by then. */
static void test_embed_stop_runs_what_was_asked(void **state)
{
	(void)state;
	enum { LOCKS = 500 };
	static char keys[LOCKS][16];
	struct locker_node *node = start_alone();
	struct heard released = {.node = node};
	for (unsigned i = 0; i < LOCKS; i++) {
		(void)snprintf(keys[i], sizeof keys[i], "%u", i);
		assert_int_equal(call(node, LOCKER_LOCK, keys[i], "v"), LOCKER_OK);
	}
	for (unsigned i = 0; i < LOCKS; i++) {
		const struct locker_command k = command(LOCKER_RELEASE, keys[i], "v");
		assert_int_equal(locker_node_submit(node, &k, hear, &released), LOCKER_OK);
	}
	assert_int_equal(locker_node_free(node), LOCKER_OK);
	assert_int_equal(released.ok, LOCKS);
}

/* ---- ports ---- */

static bool accepts(const char *address)
{
	struct sockaddr_in a = {.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
		.sin_port = htons((uint16_t)atoi(strrchr(address, ':') + 1))};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	bool connected = connect(fd, (struct sockaddr *)&a, sizeof a) == 0;
	(void)close(fd);
	return connected;
}

static void test_embed_a_stopped_node_has_no_port(void **state)
{
	(void)state;
	struct locker_node *node = start_node("ephemeral\nnew-cluster\nlisten 127.0.0.1:0\n"
					      "peer-listen 127.0.0.1:0\nmax-leases 10000\n");
	char address[32];
	locker_node_address(node, address, sizeof address);
	assert_true(accepts(address));
	int life[2];
	assert_int_equal(pipe(life), 0);
	pid_t child = fork(); /* which has copies of all descriptors, and uses none */
	if (child == 0) {
		(void)close(life[1]);
		_exit((int)read(life[0], address, 1));
	}
	locker_node_stop(node);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_OK);
	assert_false(accepts(address));
	(void)close(life[0]);
	(void)close(life[1]);
	assert_int_equal(waitpid(child, NULL, 0), child);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

/* ---- misuse ---- */

static void expect_refused(const char *config, enum locker_outcome outcome, const char *reason)
{
	const struct locker_node_options options = {.config = config};
	struct locker_node *node = NULL;
	char why[512] = "";
	enum locker_outcome got = locker_node_new(&options, &node, why, sizeof why);
	if (got == LOCKER_OK)
		got = locker_node_start(node, why, sizeof why);
	assert_int_equal(got, outcome);
	if (strstr(why, reason) == NULL)
		fail_msg("\"%s\" does not say \"%s\"", why, reason);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

static void test_embed_refuses_nonsense(void **state)
{
	(void)state;
	struct locker_node *node = (void *)&state;
	char why[8];
	assert_int_equal(locker_node_new(NULL, &node, why, sizeof why), LOCKER_USAGE);
	assert_null(node);
	assert_int_equal(strlen(why), sizeof why - 1);
	assert_int_equal(
		locker_node_new(&(struct locker_node_options){}, &node, NULL, 0), LOCKER_USAGE);
	expect_refused("id 1\nlisen none\n", LOCKER_USAGE, "config:2: unknown option lisen");
	expect_refused("listen nowhere\n", LOCKER_USAGE, "config:1: listen nowhere");
	expect_refused("masters 1=127.0.0.1:7501\n", LOCKER_USAGE, "needs --id");
	expect_refused("help\n", LOCKER_USAGE, "command line only");
	expect_refused("ephemeral\nlisten 192.0.2.1:1\n", LOCKER_REFUSED, "192.0.2.1:1");
	expect_refused("state-dir /dev/null\n", LOCKER_REFUSED, "/dev/null");

	assert_int_equal(locker_node_start(NULL, NULL, 0), LOCKER_USAGE);
	assert_int_equal(locker_node_wait(NULL, NULL, 0), LOCKER_USAGE);
	assert_int_equal(locker_node_free(NULL), LOCKER_OK);
	locker_node_stop(NULL);
	assert_int_equal(
		locker_node_new(&(struct locker_node_options){.config = ALONE}, &node, NULL, 0),
		LOCKER_OK);
	assert_int_equal(call(node, LOCKER_READ, "k", NULL), LOCKER_CLOSED);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_USAGE);
	locker_node_stop(node);
	assert_int_equal(locker_node_start(node, NULL, 0), LOCKER_CLOSED);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

static void test_embed_refuses_bad_commands(void **state)
{
	(void)state;
	struct locker_node *node = start_alone();
	struct heard h = {.node = node};
	struct locker_node_view view;
	char long_key[600];
	memset(long_key, 'k', sizeof long_key - 1);
	long_key[sizeof long_key - 1] = '\0';
	struct locker_command k = command(LOCKER_LOCK, "k", "v");
	assert_int_equal(locker_node_submit(node, &k, NULL, NULL), LOCKER_USAGE);
	assert_int_equal(locker_node_submit(NULL, &k, hear, &h), LOCKER_USAGE);
	assert_int_equal(locker_node_call(node, NULL, &reply), LOCKER_USAGE);
	k.ttl_ms = 0;
	assert_int_equal(locker_node_call(node, &k, &reply), LOCKER_USAGE);
	assert_string_equal(reply.message, "a lease is 1 ms to 24 h");
	assert_int_equal(locker_node_submit(node, &k, hear, &h), LOCKER_USAGE);
	k.ttl_ms = 60001;
	assert_int_equal(locker_node_call(node, &k, &reply), LOCKER_LIMIT);
	assert_string_equal(reply.message, "the lease is above max-lease");
	assert_int_equal(call(node, LOCKER_READ, "", NULL), LOCKER_USAGE);
	assert_int_equal(call(node, LOCKER_READ, long_key, NULL), LOCKER_LIMIT);
	assert_int_equal(call(node, (enum locker_verb)99, "k", NULL), LOCKER_USAGE);
	k = (struct locker_command){.verb = LOCKER_READ, .key = {"\0locker:probe:x", 15}};
	assert_int_equal(locker_node_call(node, &k, &reply), LOCKER_USAGE);
	assert_int_equal(locker_node_look(node, locker_text(""), &view), LOCKER_USAGE);
	assert_int_equal(locker_node_look(node, locker_text(long_key), &view), LOCKER_USAGE);
	assert_int_equal(locker_node_look(node, locker_text("k"), NULL), LOCKER_USAGE);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
	assert_int_equal(h.all, 0);
}

/* ---- the process ---- */

static void count_line(void *context, enum locker_node_level level, const char *message)
{
	assert_true(level <= LOCKER_NODE_INFO);
	assert_null(strchr(message, '\n'));
	atomic_fetch_add((_Atomic unsigned *)context, 1);
}

static void test_embed_leaves_the_process_alone(void **state)
{
	(void)state;
	struct sigaction pipe_before, pipe_after, size_before, size_after;
	sigset_t mask_before = {}, mask_after = {};
	struct rlimit files_before, files_after;
	_Atomic unsigned lines = 0;
	int ends[2];
	int old_stderr = dup(STDERR_FILENO);
	assert_int_equal(pipe(ends), 0);
	(void)sigaction(SIGPIPE, NULL, &pipe_before);
	(void)sigaction(SIGXFSZ, NULL, &size_before);
	(void)pthread_sigmask(SIG_SETMASK, NULL, &mask_before);
	(void)getrlimit(RLIMIT_NOFILE, &files_before);
	(void)dup2(ends[1], STDERR_FILENO);

	const struct locker_node_options options = {
		.config = ALONE, .on_log = count_line, .context = &lines};
	struct locker_node *node;
	assert_int_equal(locker_node_new(&options, &node, NULL, 0), LOCKER_OK);
	assert_int_equal(locker_node_start(node, NULL, 0), LOCKER_OK);
	until_ready(node);
	char address[32];
	locker_node_address(node, address, sizeof address);
	(void)sigaction(SIGPIPE, NULL, &pipe_after);
	(void)sigaction(SIGXFSZ, NULL, &size_after);
	(void)pthread_sigmask(SIG_SETMASK, NULL, &mask_after);
	(void)getrlimit(RLIMIT_NOFILE, &files_after);
	assert_int_equal(locker_node_free(node), LOCKER_OK);

	(void)dup2(old_stderr, STDERR_FILENO);
	(void)close(old_stderr);
	(void)close(ends[1]);
	assert_int_equal(read(ends[0], address, 1), 0); /* nothing was written */
	(void)close(ends[0]);
	assert_string_equal(address, "none");
	assert_true(lines >= 3);
	assert_true(pipe_before.sa_handler == pipe_after.sa_handler);
	assert_true(size_before.sa_handler == size_after.sa_handler);
	assert_memory_equal(&mask_before, &mask_after, sizeof mask_before);
	assert_int_equal(files_before.rlim_cur, files_after.rlim_cur);
}

/* ---- several nodes ---- */

enum { NODES = 3 };

/* Of this process's own: tests run side by side. */
static void member_address(unsigned id, char *ret, size_t bytes)
{
	unsigned pid = (unsigned)getpid();
	(void)snprintf(ret, bytes, "127.61.%u.%u:%u", pid >> 8 & 0xff, pid & 0xff, 7500 + id);
}

static struct locker_node *start_member(unsigned id, const char *more)
{
	char config[400], address[NODES][32];
	for (unsigned i = 0; i < NODES; i++)
		member_address(i + 1, address[i], sizeof address[i]);
	(void)snprintf(config, sizeof config,
		ALONE_BUT_FOR "id %u\nio %s\nmasters 1=%s,2=%s,3=%s\nop-timeout 20000\n%s", id,
		id % 2 == 0 ? "epoll" : "auto", address[0], address[1], address[2], more);
	return start_node(config);
}

static void start_cluster(struct locker_node *nodes[NODES], const char *more)
{
	for (unsigned i = 0; i < NODES; i++)
		nodes[i] = start_member(i + 1, more);
	for (unsigned i = 0; i < NODES; i++)
		until_ready(nodes[i]);
}

static void test_embed_three_nodes_in_one_process(void **state)
{
	(void)state;
	struct locker_node *nodes[NODES];
	start_cluster(nodes, "threads 2\n");
	char twin[64];
	member_address(2, twin, sizeof twin);
	char config[200];
	(void)snprintf(config, sizeof config, ALONE_BUT_FOR "peer-listen %s\n", twin);
	expect_refused(config, LOCKER_REFUSED, "is in use");
	assert_int_equal(call(nodes[0], LOCKER_LOCK, "k", "v"), LOCKER_OK);
	assert_int_equal(reply.quorum, 2);
	uint64_t token = reply.token;
	assert_int_equal(call(nodes[1], LOCKER_LOCK, "k", "w"), LOCKER_HELD);
	/* A majority has it. One that was late with its vote has not. */
	unsigned seen = 0;
	for (int ms = 0; seen < 2; ms += 2) {
		assert_true(ms < PATIENCE_MS);
		pause_a_little();
		seen = 0;
		for (unsigned i = 0; i < NODES; i++) {
			struct locker_node_view view;
			if (locker_node_look(nodes[i], locker_text("k"), &view) != LOCKER_OK)
				continue;
			assert_string_equal(view.value, "v");
			assert_int_equal(view.token, token);
			assert_int_equal(view.node, 1);
			seen++;
		}
	}
	assert_int_equal(locker_node_free(nodes[2]), LOCKER_OK);
	assert_int_equal(call(nodes[1], LOCKER_RELEASE, "k", "v"), LOCKER_OK);
	assert_int_equal(locker_node_free(nodes[1]), LOCKER_OK);
	assert_int_equal(call(nodes[0], LOCKER_LOCK, "k", "v"), LOCKER_NOQUORUM);
	assert_non_null(strstr(reply.message, "1 of 3 masters"));
	assert_int_equal(locker_node_free(nodes[0]), LOCKER_OK);
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
void *__real_realloc(void *p, size_t bytes);
void *__wrap_realloc(void *p, size_t bytes);

static _Atomic bool has_no_memory;

void *__wrap_realloc(void *p, size_t bytes)
{
	return has_no_memory ? NULL : __real_realloc(p, bytes);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Danger: the news that nodes tell each other all the time need memory, or end the program. */
static void test_embed_outlives_a_time_without_memory(void **state)
{
	struct locker_node *nodes[NODES];
	start_cluster(nodes, "");
	has_no_memory = true;
	(void)nanosleep(&(struct timespec){.tv_sec = 1}, NULL);
	has_no_memory = false;
	for (int ms = 0; call(nodes[0], LOCKER_LOCK, "k", "v") != LOCKER_OK; ms += 2) {
		assert_true(ms < PATIENCE_MS);
		pause_a_little();
	}
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(locker_node_free(nodes[i]), LOCKER_OK);
}

/* It claims a first boot, and the others have seen it before: it may not go on, and whoever asked
 * it meanwhile hears something, once. */
static void test_embed_a_node_that_gives_up(void **state)
{
	(void)state;
	struct locker_node *nodes[NODES];
	struct heard h = {};
	char why[512] = "";
	start_cluster(nodes, "");
	assert_int_equal(locker_node_free(nodes[2]), LOCKER_OK);
	assert_int_equal(call(nodes[0], LOCKER_LOCK, "k", "v"), LOCKER_OK);
	nodes[2] = start_member(3, "");
	struct locker_command k = command(LOCKER_LOCK, "k", "another");
	k.wait_ms = 3600000;
	for (unsigned i = 0; i < WAITERS; i++)
		h.sent += locker_node_submit(nodes[2], &k, hear, &h) == LOCKER_OK;
	assert_int_equal(locker_node_wait(nodes[2], why, sizeof why), LOCKER_REFUSED);
	if (strstr(why, "new-cluster") == NULL)
		fail_msg("\"%s\"", why);
	assert_int_equal(h.all, h.sent);
	assert_int_equal(locker_node_submit(nodes[2], &k, hear, &h), LOCKER_CLOSED);
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(locker_node_free(nodes[i]), LOCKER_OK);
	assert_int_equal(h.all, h.sent);
}

/* ---- looking ---- */

/* A thread of the node that has lost the CPU in the middle of a change is no failure. */
static enum locker_outcome look(
	struct locker_node *node, struct locker_bytes key, struct locker_node_view *ret)
{
	enum locker_outcome outcome;
	while ((outcome = locker_node_look(node, key, ret)) == LOCKER_BUSY)
		sched_yield();
	return outcome;
}

static void test_embed_look_ends_with_the_lease(void **state)
{
	(void)state;
	struct locker_node *node = start_alone();
	struct locker_node_view view;
	struct locker_command k = command(LOCKER_LOCK, "k", "some value");
	assert_int_equal(look(node, k.key, &view), LOCKER_NONE);
	k.ttl_ms = 1500;
	assert_int_equal(locker_node_call(node, &k, &reply), LOCKER_OK);
	assert_int_equal(look(node, k.key, &view), LOCKER_OK);
	assert_int_equal(view.token, reply.token);
	assert_string_equal(view.value, "some value");
	int64_t left_ms = view.remaining_ms;
	assert_in_range(left_ms, 1, 1501);
	while (look(node, k.key, &view) != LOCKER_NONE) {
		assert_true(view.remaining_ms <= left_ms);
		left_ms = view.remaining_ms;
		pause_a_little();
	}
	/* The holder's own time has run out, too. */
	assert_int_equal(call(node, LOCKER_READ, "k", NULL), LOCKER_NONE);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

static void test_embed_look_while_others_lock(void **state)
{
	(void)state;
	struct locker_node *node = start_alone();
	struct heard h = {.node = node};
	pthread_t callers[CALLERS];
	assert_int_equal(call(node, LOCKER_LOCK, "held", "by me"), LOCKER_OK);
	for (unsigned i = 0; i < CALLERS; i++)
		assert_int_equal(pthread_create(&callers[i], NULL, call_on, &h), 0);
	unsigned busy = 0;
	for (unsigned looks = 0; looks < 20000 || atomic_load(&h.ok) < 1000; looks++) {
		struct locker_node_view view;
		enum locker_outcome outcome = locker_node_look(node, locker_text("held"), &view);
		busy += outcome == LOCKER_BUSY;
		if (outcome == LOCKER_BUSY)
			continue;
		assert_int_equal(outcome, LOCKER_OK);
		assert_string_equal(view.value, "by me");
	}
	print_message("busy %u times\n", busy);
	locker_node_stop(node);
	for (unsigned i = 0; i < CALLERS; i++)
		assert_int_equal(pthread_join(callers[i], NULL), 0);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

/* A child inherits the signal handler that stops the node. */
static void test_embed_stop_in_a_child_leaves_the_parent_running(void **state)
{
	(void)state;
	struct locker_node *node = start_alone();
	pid_t child = fork();
	if (child == 0) {
		locker_node_stop(node);
		_exit(0);
	}
	assert_int_equal(waitpid(child, NULL, 0), child);
	for (int i = 0; i < 50; i++) {
		assert_int_equal(call(node, LOCKER_READ, "k", NULL), LOCKER_NONE);
		pause_a_little();
	}
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_embed_every_command),
		cmocka_unit_test(test_embed_full_inlet),
		cmocka_unit_test(test_embed_who_waits_is_next),
		cmocka_unit_test(test_embed_stop_answers_everybody_once),
		cmocka_unit_test(test_embed_no_lock_after_the_stop),
		cmocka_unit_test(test_embed_stop_runs_what_was_asked),
		cmocka_unit_test(test_embed_a_stopped_node_has_no_port),
		cmocka_unit_test(test_embed_refuses_nonsense),
		cmocka_unit_test(test_embed_refuses_bad_commands),
		cmocka_unit_test(test_embed_leaves_the_process_alone),
		cmocka_unit_test(test_embed_three_nodes_in_one_process),
		cmocka_unit_test(test_embed_outlives_a_time_without_memory),
		cmocka_unit_test(test_embed_a_node_that_gives_up),
		cmocka_unit_test(test_embed_look_ends_with_the_lease),
		cmocka_unit_test(test_embed_look_while_others_lock),
		cmocka_unit_test(test_embed_stop_in_a_child_leaves_the_parent_running),
	};
	return cmocka_run_group_tests_name("embed", tests, NULL, NULL);
}
