/* A client that logs in: what it says, what it makes of refusals, and what its program may ask. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "fake_node.h"

#define WRONGPASS "-WRONGPASS invalid username-password pair or user is disabled.\r\n"

static struct fake_world world;
static struct heard heard;

static int setup(void **state)
{
	heard = (struct heard){};
	world_open(&world, (struct locker_client_options){.client_name = "tester"});
	return 0;
}

static int teardown(void **state)
{
	world_close(&world);
	return 0;
}

static void be_kit(void)
{
	const struct locker_security kit = {.user = "kit", .password = "geheim"};
	assert_int_equal(locker_client_secure(world.client, &kit), LOCKER_OK);
}

static void submit(enum locker_verb verb)
{
	const struct locker_command command = {
		.verb = verb, .key = locker_text("k"), .value = locker_text("v"), .ttl_ms = 1000};
	heard.calls = 0;
	assert_int_equal(locker_submit(world.client, &command, heard_fn, &heard), LOCKER_OK);
}

static void expect_greeting(const char *start)
{
	struct buf b;
	buf_init(&b, 0);
	assert_null(credentials_greet(world.client->credentials, "tester", &b));
	assert_int_equal(buf_append(&b, "", 1), 0);
	assert_string_equal((char *)b.data, start);
	buf_fini(&b);
}

#define NAME "$7\r\nSETNAME\r\n$6\r\ntester\r\n"

static void test_secure_greets_with_user_and_password(void **state)
{
	(void)state;
	expect_greeting("*4\r\n$5\r\nHELLO\r\n$1\r\n3\r\n" NAME);
	be_kit();
	expect_greeting(
		"*7\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$3\r\nkit\r\n$6\r\ngeheim\r\n" NAME);
}

static void write_file(const char *path, const char *text)
{
	FILE *f = fopen(path, "w");
	assert_non_null(f);
	assert_true(fputs(text, f) >= 0);
	assert_int_equal(fclose(f), 0);
}

/* Saved by any editor, and changed while the program runs. */
static void test_secure_reads_the_file_each_time(void **state)
{
	(void)state;
	static const char *const same[] = {
		"geheim", "geheim\n", "geheim\r\nmore\n", "\xef\xbb\xbfgeheim\n"};
	char path[] = "/tmp/locker-secure-XXXXXX";
	int fd = mkstemp(path);
	assert_true(fd >= 0);
	close(fd);
	const struct locker_security from_file = {.password_file = path};
	assert_int_equal(locker_client_secure(world.client, &from_file), LOCKER_OK);
	for (size_t i = 0; i < sizeof same / sizeof *same; i++) {
		write_file(path, same[i]);
		expect_greeting("*7\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n"
				"$6\r\ngeheim\r\n" NAME);
	}
	write_file(path, "\n");
	submit(LOCKER_READ);
	assert_int_equal(world_await(&world, &heard), LOCKER_REFUSED);
	assert_non_null(strstr(heard.reply.message, "first line is empty"));
	assert_int_equal(unlink(path), 0);
	submit(LOCKER_READ);
	assert_int_equal(world_await(&world, &heard), LOCKER_REFUSED);
}

/* Danger: a daemon goes to /, and loses its locks with the first node that fails. */
static void test_secure_finds_the_file_after_chdir(void **state)
{
	char path[] = "/tmp/locker-secure-XXXXXX";
	const struct locker_security relative = {.user = "kit", .password_file = path + 5};

	close(mkstemp(path));
	write_file(path, "geheim");
	assert_int_equal(chdir("/tmp"), 0);
	assert_int_equal(locker_client_secure(world.client, &relative), LOCKER_OK);
	assert_int_equal(chdir("/"), 0);
	expect_greeting(
		"*7\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$3\r\nkit\r\n$6\r\ngeheim\r\n" NAME);
	assert_int_equal(unlink(path), 0);
}

/* Danger: a deployment renames the directory of a holder, and it can log in no more. */
static void test_secure_finds_the_file_in_a_renamed_directory(void **state)
{
	char folder[] = "/tmp/locker-secure-XXXXXX", renamed[sizeof folder + 1];
	const struct locker_security relative = {.user = "kit", .password_file = "password"};

	assert_non_null(mkdtemp(folder));
	(void)snprintf(renamed, sizeof renamed, "%s~", folder);
	assert_int_equal(chdir(folder), 0);
	write_file("password", "geheim");
	assert_int_equal(locker_client_secure(world.client, &relative), LOCKER_OK);
	assert_int_equal(rename(folder, renamed), 0);
	expect_greeting(
		"*7\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$3\r\nkit\r\n$6\r\ngeheim\r\n" NAME);
	/* The next deployment removes it, and makes it anew. */
	char anew[sizeof folder + sizeof "/password"];
	(void)snprintf(anew, sizeof anew, "%s/password", folder);
	assert_int_equal(mkdir(folder, 0700), 0);
	assert_int_equal(rename("password", anew), 0);
	assert_int_equal(rmdir(renamed), 0);
	expect_greeting(
		"*7\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$3\r\nkit\r\n$6\r\ngeheim\r\n" NAME);
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(unlink(anew), 0);
	assert_int_equal(rmdir(folder), 0);
}

/* `--passfile <(vault ...)`: there is more than one connection, and a pipe is read once. */
static void test_secure_keeps_what_a_pipe_said(void **state)
{
	(void)state;
	int fds[2];
	char path[32];
	assert_int_equal(pipe(fds), 0);
	assert_int_equal(write(fds[1], "geheim\n", 7), 7);
	close(fds[1]);
	(void)snprintf(path, sizeof path, "/dev/fd/%d", fds[0]);
	const struct locker_security from_pipe = {.user = "kit", .password_file = path};
	assert_int_equal(locker_client_secure(world.client, &from_pipe), LOCKER_OK);
	for (int i = 0; i < 3; i++)
		expect_greeting("*7\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$3\r\nkit\r\n"
				"$6\r\ngeheim\r\n" NAME);
	close(fds[0]);
}

/* One node may have an old file of users. */
static void test_secure_goes_on_where_one_node_refuses(void **state)
{
	(void)state;
	be_kit();
	world.nodes[0].greeting = WRONGPASS;
	submit(LOCKER_READ);
	world_answer(&world, world_expect(&world, 1, "READ k"), "_\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_NONE);
}

static void test_secure_all_refuse(void **state)
{
	(void)state;
	be_kit();
	world.nodes[0].greeting = world.nodes[1].greeting = WRONGPASS;
	submit(LOCKER_LOCK);
	assert_int_equal(world_await(&world, &heard), LOCKER_REFUSED);
	assert_non_null(strstr(heard.reply.message, "WRONGPASS"));
	assert_int_equal(heard.reply.attempts, 0);
}

/* Danger: a user that was removed hears NOTREADY, and tries on for ever. */
static void test_secure_all_refuse_after_one_was_not_ready(void **state)
{
	be_kit();
	submit(LOCKER_LOCK);
	const struct fake_command *lock = world_expect_start(&world, 0, "LOCK k ");
	world.nodes[0].greeting = world.nodes[1].greeting = WRONGPASS;
	world_answer(&world, lock, "-NOTREADY this connection ends\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_REFUSED);
}

/* Whoever is away may take the password: that passes, and a refusal does not. */
static void test_secure_one_refuses_and_one_is_away(void **state)
{
	(void)state;
	be_kit();
	world.nodes[0].greeting = WRONGPASS;
	fake_refuse(&world.nodes[1]);
	submit(LOCKER_READ);
	assert_int_equal(world_await(&world, &heard), LOCKER_CONNECT);
}

static void test_secure_without_a_password(void **state)
{
	(void)state;
	world.nodes[0].greeting = world.nodes[1].greeting =
		"-NOAUTH HELLO must be called with the client already authenticated\r\n";
	submit(LOCKER_READ);
	assert_int_equal(world_await(&world, &heard), LOCKER_REFUSED);
}

static enum locker_event last_event;
static enum locker_outcome last_reason;
static unsigned events;

static void on_event(void *context, struct locker_lock *lock, enum locker_event event,
	enum locker_outcome reason)
{
	events++;
	last_event = event;
	last_reason = reason;
}

/* The password was changed at all nodes, and the program has the old one: it hears in time. */
static void test_secure_a_kept_lock_is_at_risk(void **state)
{
	(void)state;
	const struct locker_lock_options wish = {
		.key = locker_text("k"), .ttl_ms = 3000, .extend = true, .on_event = on_event};
	struct locker_lock *lock;
	be_kit();
	events = 0;
	assert_int_equal(locker_lock_new(world.client, &wish, &lock), LOCKER_OK);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k "), GRANT("7", "2990"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	world.nodes[0].greeting = world.nodes[1].greeting = WRONGPASS;
	for (unsigned i = 0; i < 29 && events == 0; i++) {
		world_pass(&world, 100);
		world_settle(&world);
	}
	assert_int_equal(events, 1);
	assert_int_equal(last_event, LOCKER_AT_RISK);
	assert_int_equal(last_reason, LOCKER_REFUSED);
	assert_true(locker_lock_valid(lock));
	locker_lock_free(lock);
}

/* Danger: one node that has missed a change of the rights costs the holder its lock. */
static void test_secure_an_extension_goes_past_a_node_with_old_rights(void **state)
{
	const struct locker_lock_options wish = {.key = locker_text("k"), .ttl_ms = 3000};
	struct locker_lock *lock;

	assert_int_equal(locker_lock_new(world.client, &wish, &lock), LOCKER_OK);
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k "), GRANT("7", "2990"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	heard.calls = 0;
	assert_int_equal(locker_extend_async(lock, 3000, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "EXTEND k "), "-NOPERM no\r\n");
	world_answer(&world, world_expect_start(&world, 1, "EXTEND k "), GRANT("7", "2990"));
	assert_int_equal(world_await(&world, &heard), LOCKER_OK);
	/* Where all refuse, each is asked once. */
	heard.calls = 0;
	assert_int_equal(locker_extend_async(lock, 3000, heard_fn, &heard), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 1, "EXTEND k "), "-NOPERM no\r\n");
	world_answer(&world, world_expect_start(&world, 0, "EXTEND k "), "-NOPERM no\r\n");
	assert_int_equal(world_await(&world, &heard), LOCKER_REFUSED);
	locker_lock_free(lock);
}

static void test_secure_refuses_what_makes_no_sense(void **state)
{
	(void)state;
	static const struct locker_security bad[] = {
		{.user = "kit"},
		{.password = "x", .password_file = "y"},
		{.password = ""},
		{.user = "", .password = "x"},
		{.password_file = ""},
		{.password = "x", .reserved = {"a certificate, say"}},
	};
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		assert_int_equal(locker_client_secure(world.client, &bad[i]), LOCKER_USAGE);
	assert_int_equal(locker_client_secure(world.client, NULL), LOCKER_USAGE);
	be_kit();
	const struct locker_security again = {.password = "x"};
	assert_int_equal(locker_client_secure(world.client, &again), LOCKER_USAGE);
}

/* Danger: the greeting opens a named pipe again, and the whole client hangs there. */
static void test_secure_reads_a_pipe_without_a_password_once(void **state)
{
	int fds[2];
	char path[32];
	assert_int_equal(pipe(fds), 0);
	close(fds[1]);
	(void)snprintf(path, sizeof path, "/dev/fd/%d", fds[0]);
	const struct locker_security from_pipe = {.password_file = path};
	assert_int_equal(locker_client_secure(world.client, &from_pipe), LOCKER_OK);
	close(fds[0]);
	submit(LOCKER_READ);
	assert_int_equal(world_await(&world, &heard), LOCKER_REFUSED);
	assert_non_null(strstr(heard.reply.message, "first line is empty"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_secure_greets_with_user_and_password),
		TEST(test_secure_reads_a_pipe_without_a_password_once),
		TEST(test_secure_reads_the_file_each_time),
		TEST(test_secure_finds_the_file_after_chdir),
		TEST(test_secure_finds_the_file_in_a_renamed_directory),
		TEST(test_secure_keeps_what_a_pipe_said),
		TEST(test_secure_goes_on_where_one_node_refuses),
		TEST(test_secure_all_refuse),
		TEST(test_secure_all_refuse_after_one_was_not_ready),
		TEST(test_secure_one_refuses_and_one_is_away),
		TEST(test_secure_without_a_password),
		TEST(test_secure_a_kept_lock_is_at_risk),
		TEST(test_secure_an_extension_goes_past_a_node_with_old_rights),
		TEST(test_secure_refuses_what_makes_no_sense),
	};
	return cmocka_run_group_tests_name("locker_secure", tests, NULL, NULL);
}
