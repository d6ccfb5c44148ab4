/* A node in a program that has ways of its own: handlers, limits, locked memory, slow callbacks. */
#include <ftw.h>
#include <locker/node.h>
#include <semaphore.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/internal.h"

enum { PATIENCE_S = 100, FEW_LEASES = 1024 };

static char dir[64];
static struct locker_node *node;

static void start(unsigned max_leases)
{
	char config[256];
	char why[512] = "";
	(void)snprintf(config, sizeof config,
		"state-dir %s\nnew-cluster\nlisten none\npeer-listen 127.0.0.1:0\nmax-leases %u\n",
		dir, max_leases);
	const struct locker_node_options options = {.config = config};
	if (locker_node_new(&options, &node, why, sizeof why) != LOCKER_OK ||
		locker_node_start(node, why, sizeof why) != LOCKER_OK)
		fail_msg("%s", why);
}

static enum locker_outcome lock(unsigned key)
{
	const struct locker_command k = {.verb = LOCKER_LOCK,
		.key = {&key, sizeof key},
		.value = locker_text("v"),
		.ttl_ms = 60000};
	return locker_node_call(node, &k, NULL);
}

static int setup(void **state)
{
	(void)alarm(PATIENCE_S);
	(void)snprintf(dir, sizeof dir, "/tmp/locker-host-XXXXXX");
	assert_non_null(mkdtemp(dir));
	start(8 * FEW_LEASES);
	while (!locker_node_ready(node))
		(void)usleep(1000);
	assert_int_equal(lock(0), LOCKER_OK);
	return 0;
}

static int remove_one(const char *path, const struct stat *about, int kind, struct FTW *walk)
{
	return remove(path);
}

static int teardown(void **state)
{
	assert_int_equal(locker_node_free(node), LOCKER_OK);
	return nftw(dir, remove_one, 2, FTW_DEPTH | FTW_PHYS);
}

static void stop_by_signal(int number)
{
	locker_node_stop(node);
}

/* The handler interrupts a call that holds the mutex, as locker_node_start() does. */
static void stop_in_a_signal_handler_is_no_deadlock(void **state)
{
	const struct sigaction action = {.sa_handler = stop_by_signal};
	assert_int_equal(sigaction(SIGUSR1, &action, NULL), 0);
	assert_int_equal(pthread_mutex_lock(&node->lock), 0);
	assert_int_equal(raise(SIGUSR1), 0);
	assert_int_equal(pthread_mutex_unlock(&node->lock), 0);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_OK);
}

static void assert_successor_has_the_lock(void)
{
	struct locker_node *stopped = node;
	start(FEW_LEASES);
	assert_int_equal(locker_node_free(stopped), LOCKER_OK);
	while (!locker_node_ready(node))
		(void)usleep(1000);
	assert_int_equal(lock(0), LOCKER_HELD);
}

static void stopped_node_leaves_its_files_to_a_successor(void **state)
{
	locker_node_stop(node);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_OK);
	assert_successor_has_the_lock();
}

static void hang(void *context, const struct locker_reply *reply)
{
	(void)sem_wait(context);
}

static void late_stop_saves_the_leases(void **state)
{
	sem_t go_on;
	assert_int_equal(sem_init(&go_on, 0, 0), 0);
	const struct locker_command lag = {.verb = LOCKER_LAG};
	assert_int_equal(locker_node_submit(node, &lag, hang, &go_on), LOCKER_OK);
	locker_node_stop(node);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_TIMEOUT);
	assert_int_equal(sem_post(&go_on), 0);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_OK);
	assert_successor_has_the_lock();
}

static void low_limit_of_files_ends_the_node_and_not_its_host(void **state)
{
	struct rlimit was;
	char why[512] = "";
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &was), 0);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){64, was.rlim_max}), 0);
	assert_int_equal(locker_node_wait(node, why, sizeof why), LOCKER_REFUSED);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &was), 0);
	assert_non_null(strstr(why, "RLIMIT_NOFILE"));
}

/* Sanitizers ignore mlockall(), hence syscall(). */
static void locked_memory_is_no_abort_when_saved_leases_do_not_fit(void **state)
{
	for (unsigned key = 1; key < 5 * FEW_LEASES; key++)
		assert_int_equal(lock(key), LOCKER_OK);
	const struct shard_thread *t = &node->node->threads[0];
	if (mlock2(t->map, t->map_bytes, MLOCK_ONFAULT) != 0)
		skip(); /* RLIMIT_MEMLOCK */
	assert_int_equal(locker_node_free(node), LOCKER_OK);
	assert_int_equal(syscall(SYS_mlockall, MCL_FUTURE | MCL_ONFAULT), 0);
	start(FEW_LEASES);
	assert_int_equal(syscall(SYS_munlockall), 0);
	assert_int_equal(lock(0), LOCKER_NOQUORUM);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(stop_in_a_signal_handler_is_no_deadlock),
		TEST(stopped_node_leaves_its_files_to_a_successor),
		TEST(late_stop_saves_the_leases),
		TEST(low_limit_of_files_ends_the_node_and_not_its_host),
		TEST(locked_memory_is_no_abort_when_saved_leases_do_not_fit),
	};
	return cmocka_run_group_tests_name("embed_host", tests, NULL, NULL);
}
