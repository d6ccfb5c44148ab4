/* A node inside this process that must stop while its disk hangs. */
#include <locker/node.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

enum { PATIENCE_MS = 60000, PAUSE_MS = 2 };

static atomic_bool disk_hangs, write_hangs;

int fsync(int fd)
{
	while (disk_hangs) {
		write_hangs = true;
		(void)usleep(PAUSE_MS * 1000);
	}
	return 0;
}

static void hang_at_the_stop(void *context, enum locker_node_level level, const char *message)
{
	if (strstr(message, "stopping: ") != NULL)
		disk_hangs = true;
}

/* The addresses are this process's own: tests run side by side. */
static struct locker_node *start_master(unsigned id, const char *more)
{
	char host[24], config[400], why[512] = "";
	const struct locker_node_options options = {.config = config, .on_log = hang_at_the_stop};
	unsigned pid = (unsigned)getpid();
	struct locker_node *node;

	(void)snprintf(host, sizeof host, "127.61.%u.%u", pid >> 8 & 0xff, pid & 0xff);
	(void)snprintf(config, sizeof config,
		"id %u\nmasters 1=%s:7511,2=%s:7512\nnew-cluster\nlisten none\nmax-leases 1000\n%s",
		id, host, host, more);
	if (locker_node_new(&options, &node, why, sizeof why) != LOCKER_OK ||
		locker_node_start(node, why, sizeof why) != LOCKER_OK)
		fail_msg("%s", why);
	return node;
}

static void pause_within_patience(int *ms)
{
	assert_true(*ms < PATIENCE_MS);
	*ms += PAUSE_MS;
	(void)usleep(PAUSE_MS * 1000);
}

/* Danger: looks are answered from a copy that no shard keeps, for as long as the disk hangs. */
static void test_a_node_that_must_stop_shows_no_copy(void **state)
{
	char dir[] = "/tmp/locker-embed-XXXXXX", text[64];
	struct locker_node_view view;
	struct locker_node *one = start_master(1, "ephemeral\n");
	struct locker_node *two = start_master(2, "ephemeral\n");

	for (int ms = 0; !locker_node_ready(one) || !locker_node_ready(two);)
		pause_within_patience(&ms);
	assert_int_equal(locker_node_free(two), LOCKER_OK);
	assert_non_null(mkdtemp(dir));
	(void)snprintf(text, sizeof text, "state-dir %s\n", dir);
	two = start_master(2, text); /* claims a second first boot */
	for (int ms = 0; !write_hangs;)
		pause_within_patience(&ms);
	enum locker_outcome outcome = locker_node_look(two, locker_text("k"), &view);

	disk_hangs = false;
	assert_int_equal(locker_node_wait(two, NULL, 0), LOCKER_REFUSED);
	assert_int_equal(locker_node_free(two), LOCKER_OK);
	assert_int_equal(locker_node_free(one), LOCKER_OK);
	(void)snprintf(text, sizeof text, "%s/node-2.state", dir);
	assert_int_equal(unlink(text), 0);
	assert_int_equal(rmdir(dir), 0);
	assert_int_equal(outcome, LOCKER_CLOSED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_node_that_must_stop_shows_no_copy),
	};
	return cmocka_run_group_tests_name("embed_hung_disk", tests, NULL, NULL);
}
