/* A node inside this process whose port asks for a password: the program around it has all rights.
 */
#include <arpa/inet.h>
#include <locker/node.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#define ABC "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad" /* "abc" */

enum { PATIENCE_MS = 60000, PAUSE_NS = 2000000 };

static char path[] = "/tmp/locker-users-XXXXXX";

static void write_users(const char *text)
{
	FILE *f = fopen(path, "w");
	assert_non_null(f);
	assert_true(fputs(text, f) >= 0);
	assert_int_equal(fclose(f), 0);
}

static int dial(struct locker_node *node)
{
	char address[64];
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	locker_node_address(node, address, sizeof address);
	to.sin_port = htons((uint16_t)strtoul(strrchr(address, ':') + 1, NULL, 10));
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
	return fd;
}

static void assert_answer(int fd, const char *line, const char *answer)
{
	char got[256];
	size_t n = 0;
	assert_int_equal(write(fd, line, strlen(line)), strlen(line));
	do {
		assert_int_equal(read(fd, got + n, 1), 1);
	} while (got[n++] != '\n' && n < sizeof got - 1);
	got[n] = '\0';
	assert_string_equal(got, answer);
}

static struct locker_node *start(void)
{
	char config[512], why[512] = "";
	struct locker_node *node;
	(void)snprintf(config, sizeof config,
		"ephemeral\nnew-cluster\nlisten 127.0.0.1:0\npeer-listen 127.0.0.1:0\n"
		"max-leases 10000\nacl-file %s\n",
		path);
	const struct locker_node_options options = {.config = config};
	if (locker_node_new(&options, &node, why, sizeof why) != LOCKER_OK ||
		locker_node_start(node, why, sizeof why) != LOCKER_OK)
		fail_msg("%s", why);
	for (int ms = 0; !locker_node_ready(node); ms += 2) {
		assert_true(ms < PATIENCE_MS);
		(void)nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
	}
	return node;
}

static void test_embed_users(void **state)
{
	(void)state;
	const struct locker_command lock = {.verb = LOCKER_LOCK,
		.key = locker_text("k"),
		.value = locker_text("v"),
		.ttl_ms = 30000};
	char last;
	int fd = mkstemp(path);
	assert_true(fd >= 0);
	(void)close(fd);
	write_users("user kit on #" ABC " ~k* +@lock\n");
	struct locker_node *node = start();
	assert_int_equal(locker_node_call(node, &lock, NULL), LOCKER_OK);
	int kit = dial(node);
	assert_answer(kit, "GET k\r\n", "-NOAUTH Authentication required.\r\n");
	assert_answer(kit, "AUTH kit abc\r\n", "+OK\r\n");
	assert_answer(kit, "GET x\r\n", "-NOPERM No permissions to access a key\r\n");
	write_users("user ops on #" ABC " ~* +@all\n");
	assert_int_equal(locker_node_reload(node), LOCKER_OK);
	assert_int_equal(read(kit, &last, 1), 0); /* closed, and the program's lock stays */
	const struct locker_command read_it = {.verb = LOCKER_READ, .key = locker_text("k")};
	assert_int_equal(locker_node_call(node, &read_it, NULL), LOCKER_OK);
	(void)close(kit);
	locker_node_stop(node);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_OK);
	assert_int_equal(locker_node_reload(node), LOCKER_CLOSED);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
	assert_int_equal(locker_node_reload(NULL), LOCKER_USAGE);
	(void)unlink(path);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_embed_users)};
	return cmocka_run_group_tests_name("embed_users", tests, NULL, NULL);
}
