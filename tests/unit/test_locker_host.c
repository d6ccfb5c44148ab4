/* What the program around liblocker may do to it: close its standard streams, run out of memory
 * or threads, take signals. The test is linked with --wrap for malloc, calloc and pthread_create.
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "lock_fixture.h"

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
void *__real_malloc(size_t bytes);
void *__real_calloc(size_t n, size_t bytes);
void *__wrap_malloc(size_t bytes);
void *__wrap_calloc(size_t n, size_t bytes);
int __real_pthread_create(
	pthread_t *id, const pthread_attr_t *how, void *(*run)(void *), void *arg);
int __wrap_pthread_create(
	pthread_t *id, const pthread_attr_t *how, void *(*run)(void *), void *arg);

static bool has_no_memory, has_no_threads;

int __wrap_pthread_create(pthread_t *id, const pthread_attr_t *how, void *(*run)(void *), void *arg)
{
	return has_no_threads ? EAGAIN : __real_pthread_create(id, how, run, arg);
}

void *__wrap_malloc(size_t bytes)
{
	return has_no_memory ? NULL : __real_malloc(bytes);
}

void *__wrap_calloc(size_t n, size_t bytes)
{
	return has_no_memory ? NULL : __real_calloc(n, bytes);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Danger: the node answers a line that the program logs. Each request then gets the answer of the
 * one before, and a held key the grant of another. */
static void test_host_keeps_its_closed_streams(void **state)
{
	const struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};
	char node[32];
	struct locker_client *client = NULL;
	int saved[STDERR_FILENO + 1], taken = 0;

	(void)snprintf(node, sizeof node, "127.0.0.1:%d", world.nodes[0].port);
	const struct locker_client_options options = {.nodes = node, .own_loop = true};
	for (int fd = 0; fd <= STDERR_FILENO; fd++) {
		saved[fd] = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
		close(fd);
	}
	if (locker_client_new(&options, &client) == LOCKER_OK &&
		locker_submit(client, &read, heard_fn, &heard) == LOCKER_OK)
		(void)locker_process(client);
	for (int fd = 0; fd <= STDERR_FILENO; fd++) {
		taken += fcntl(fd, F_GETFD) >= 0;
		(void)dup2(saved[fd], fd);
		close(saved[fd]);
	}
	assert_int_equal(taken, 0);
	world_settle(&world);
	assert_int_equal(world.nodes[0].n_conns, 1);
	assert_int_equal(locker_client_free(client), LOCKER_OK);
}

/* Danger: the operator gives a container more memory, when it lacks room for a task. */
static void test_host_without_a_thread_for_a_name_says_so(void **state)
{
	const struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};
	const struct locker_client_options options = {.nodes = "localhost:1", .own_loop = true};
	struct locker_client *client = NULL;
	struct locker_reply reply;

	assert_int_equal(locker_client_new(&options, &client), LOCKER_OK);
	has_no_threads = true;
	enum locker_outcome outcome = locker_call(client, &read, &reply);
	has_no_threads = false;
	assert_int_equal(locker_client_free(client), LOCKER_OK);
	assert_int_equal(outcome, LOCKER_MEMORY);
	assert_non_null(strstr(reply.message, "pids.max), or give an address"));
}

/* Danger: the caller counts on the end of the lock, and it is extended for ever. */
static void test_host_without_memory_gives_its_lock_up(void **state)
{
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, "LOCK k v 900"), GRANT("7", "899"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	has_no_memory = true;
	enum locker_outcome outcome = locker_release_async(lock, heard_fn, &heard);
	has_no_memory = false;
	assert_int_equal(outcome, LOCKER_MEMORY);
	assert_false(locker_lock_valid(lock));
	world_pass(&world, 400);
	world_expect_nothing(&world);
	assert_int_equal(heard.calls, 1);
}

static void settle_without_memory(void)
{
	has_no_memory = true;
	world_settle(&world);
	has_no_memory = false;
}

static void answer_fn(void *context, const struct locker_answer *answer)
{
	heard.calls++;
	heard.reply.outcome = answer->outcome;
}

/* Danger: a grant passes for an empty OK, or for a command that was never sent. */
static void test_host_without_memory_for_a_reply_hears_unknown(void **state)
{
	const struct locker_bytes at[] = {
		locker_text("LOCK"), locker_text("k"), locker_text("v"), locker_text("900")};
	const struct locker_words words = {.at = at, .n = 4};

	assert_int_equal(locker_ask_async(world.client, &words, answer_fn, NULL), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, "LOCK k v 900"), GRANT("7", "899"));
	settle_without_memory();
	assert_int_equal(world_await(&world, &heard), LOCKER_UNKNOWN);
}

static void ignore_event(void *context, struct locker_election *e, enum locker_election_event event,
	enum locker_outcome reason)
{
}

/* Danger: nobody seems to lead until the next change. */
static void test_host_without_memory_for_a_leader_asks_again(void **state)
{
	static const char holder[] = "%3\r\n$5\r\nvalue\r\n$3\r\nyou\r\n$5\r\ntoken\r\n:9\r\n"
				     "$12\r\nremaining-ms\r\n:900\r\n";
	const struct locker_election_options options = {.key = locker_text("k"),
		.name = locker_text("me"),
		.ttl_ms = 900,
		.observe = true,
		.on_event = ignore_event};
	struct locker_election *election;

	assert_int_equal(locker_election_new(world.client, &options, &election), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, "OBSERVE k"),
		">5\r\n$7\r\nobserve\r\n$1\r\nk\r\n$7\r\ngranted\r\n$3\r\nyou\r\n:9\r\n+OK\r\n");
	for (int failures = 0; failures < 2; failures++) {
		settle_without_memory();
		assert_int_equal(locker_election_leader(election, NULL), LOCKER_MEMORY);
		world_pass(&world, 250);
		world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), holder);
	}
	world_settle(&world);
	assert_int_equal(locker_election_leader(election, NULL), LOCKER_OK);
	locker_election_free(election);
}

static char pipe_path[64];
static volatile sig_atomic_t pipe_fd = -1;

static void write_password(int number)
{
	pipe_fd = open(pipe_path, O_RDWR | O_CLOEXEC);
	(void)!write(pipe_fd, "geheim\n", 7);
}

/* Danger: the pipe is opened only once, so the client could never log in. */
static void test_host_takes_a_signal_before_the_password_comes(void **state)
{
	char folder[] = "/tmp/locker-host.XXXXXX";
	struct buf greeting;

	assert_non_null(mkdtemp(folder));
	(void)snprintf(pipe_path, sizeof pipe_path, "%s/pipe", folder);
	assert_int_equal(mkfifo(pipe_path, 0600), 0);
	(void)sigaction(SIGALRM, &(struct sigaction){.sa_handler = write_password}, NULL);
	(void)setitimer(ITIMER_REAL, &(struct itimerval){.it_value.tv_usec = 100000}, NULL);
	const struct locker_security from_pipe = {.password_file = pipe_path};
	enum locker_outcome outcome = locker_client_secure(world.client, &from_pipe);
	close(pipe_fd);
	(void)unlink(pipe_path);
	(void)rmdir(folder);
	assert_int_equal(outcome, LOCKER_OK);
	buf_init(&greeting, 0);
	assert_null(credentials_greet(world.client->credentials, "", &greeting));
	assert_non_null(memmem(greeting.data, greeting.len, "geheim", 6));
	buf_fini(&greeting);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_host_keeps_its_closed_streams),
		TEST(test_host_without_a_thread_for_a_name_says_so),
		TEST(test_host_without_memory_gives_its_lock_up),
		TEST(test_host_without_memory_for_a_reply_hears_unknown),
		TEST(test_host_without_memory_for_a_leader_asks_again),
		TEST(test_host_takes_a_signal_before_the_password_comes),
	};
	return cmocka_run_group_tests_name("locker_host", tests, NULL, NULL);
}
