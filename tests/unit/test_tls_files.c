/* Files that change while they are in use, and certificates that end, by a clock of the test's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"
#include "node/tls_files.h"

#define SECOND UINT64_C(1000000000)
#define DAY    INT64_C(86400)

static struct {
	char folder[64], cert[96], key[96];
	struct clocks now;
	struct tls_files files;
	unsigned loads;
	char in_force[32];
	unsigned lines; /* in the log */
	enum log_level level;
	char line[512];
} w;

static void write_file(const char *path, const char *text)
{
	FILE *f = fopen(path, "we");
	assert_non_null(f);
	assert_true(fputs(text, f) >= 0);
	assert_int_equal(fclose(f), 0);
}

static void read_file(const char *path, char ret[16])
{
	FILE *f = fopen(path, "re");
	size_t n = f != NULL ? fread(ret, 1, 15, f) : 0;
	ret[n] = '\0';
	if (f != NULL)
		(void)fclose(f);
}

/* They go together when they say the same. */
static bool load(void *arg, const struct clocks *now, char *why)
{
	char cert[16], key[16];
	w.loads++;
	read_file(w.cert, cert);
	read_file(w.key, key);
	if (cert[0] == '\0' || strcmp(cert, key) != 0) {
		(void)snprintf(why, TLS_WHY_BYTES, "%s does not go with %s", w.key, w.cert);
		return false;
	}
	(void)snprintf(w.in_force, sizeof w.in_force, "%s", cert);
	return true;
}

static void hear(void *context, enum log_level level, const char *message)
{
	w.lines++;
	w.level = level;
	(void)snprintf(w.line, sizeof w.line, "%s", message);
}

static int set_up(void **state)
{
	static const struct log_sink sink = {.write = hear, .level = LOG_INFO};
	memset(&w, 0, sizeof w);
	(void)snprintf(w.folder, sizeof w.folder, "/tmp/locker-tls-files.XXXXXX");
	assert_non_null(mkdtemp(w.folder));
	(void)snprintf(w.cert, sizeof w.cert, "%s/cert", w.folder);
	(void)snprintf(w.key, sizeof w.key, "%s/key", w.folder);
	write_file(w.cert, "one");
	write_file(w.key, "one");
	w.files = (struct tls_files){.paths = {w.cert, w.key, NULL, ""}, .load = load};
	w.now = (struct clocks){.mclk = 100 * SECOND, .wall_us = UINT64_C(1700000000000000)};
	log_divert(&sink);
	char why[TLS_WHY_BYTES] = "";
	assert_true(tls_files_begin(&w.files, &w.now, why));
	return 0;
}

static int tear_down(void **state)
{
	log_divert(NULL);
	(void)unlink(w.cert);
	(void)unlink(w.key);
	(void)rmdir(w.folder);
	return 0;
}

static void pass(unsigned seconds)
{
	w.now.mclk += seconds * SECOND;
	w.now.wall_us += seconds * UINT64_C(1000000);
	tls_files_serve(&w.files, &w.now, false);
}

static void another_content_is_taken_over(void **state)
{
	pass(10);
	assert_int_equal(w.loads, 1);
	write_file(w.cert, "two");
	write_file(w.key, "two");
	pass(9);
	assert_int_equal(w.loads, 1);
	assert_int_equal(tls_files_wait_ns(&w.files, &w.now), SECOND);
	pass(1);
	assert_string_equal(w.in_force, "two");
	assert_int_equal(w.files.errors, 0);
	assert_int_equal(w.lines, 1);
}

/* Kubernetes writes a new folder and changes the link to it. */
static void a_link_that_changes_is_followed(void **state)
{
	char other[128];
	(void)snprintf(other, sizeof other, "%s/other", w.folder);
	write_file(other, "two");
	(void)unlink(w.cert);
	(void)unlink(w.key);
	assert_int_equal(symlink(other, w.cert), 0);
	assert_int_equal(symlink("cert", w.key), 0);
	pass(10);
	assert_string_equal(w.in_force, "two");
	(void)unlink(other);
}

static void files_may_arrive_one_after_the_other(void **state)
{
	write_file(w.cert, "two");
	pass(10);
	pass(10);
	assert_int_equal(w.lines, 0);
	write_file(w.key, "two");
	pass(10);
	assert_string_equal(w.in_force, "two");
	assert_int_equal(w.files.errors, 0);
}

static void what_stays_wrong_is_said_once(void **state)
{
	write_file(w.cert, "two");
	pass(10);
	pass(20);
	assert_int_equal(w.lines, 0);
	pass(10);
	assert_int_equal(w.lines, 1);
	assert_int_equal(w.level, LOG_ERROR);
	assert_non_null(strstr(w.line, "/key does not go with "));
	assert_non_null(strstr(w.line, "what was read before stays in force"));
	assert_int_equal(w.files.errors, 1);
	pass(100);
	assert_int_equal(w.lines, 1);
	assert_string_equal(w.in_force, "one");
	(void)unlink(w.cert);
	pass(10);
	assert_true(w.files.refuses); /* a failed repair does not end the alert */
	pass(30);
	assert_int_equal(w.files.errors, 2);
	write_file(w.cert, "one");
	pass(10);
	assert_false(w.files.refuses);
	assert_int_equal(w.level, LOG_INFO);
}

static void who_asks_hears_at_once(void **state)
{
	write_file(w.cert, "two");
	tls_files_serve(&w.files, &w.now, true);
	assert_int_equal(w.level, LOG_ERROR);
	write_file(w.cert, "one");
	tls_files_serve(&w.files, &w.now, true);
	assert_int_equal(w.level, LOG_INFO);
	assert_int_equal(w.files.errors, 1);
}

static struct tls_expiry expiry(int64_t left_s, int64_t lifetime_s)
{
	int64_t until = (int64_t)(w.now.wall_us / 1000000) + left_s;
	return (struct tls_expiry){
		.path = "node.crt", .dates = {.from = until - lifetime_s, .until = until}};
}

/* @hours lines of the log, an hour apart. */
static unsigned lines_within(struct tls_expiry *e, unsigned hours)
{
	w.lines = 0;
	for (unsigned i = 0; i < hours; i++) {
		tls_expiry_serve(e, &w.now);
		w.now.mclk += 3600 * SECOND;
		w.now.wall_us += UINT64_C(3600000000);
	}
	return w.lines;
}

static void the_end_of_a_certificate_is_told_in_time(void **state)
{
	struct tls_expiry e = expiry(31 * DAY, 90 * DAY);
	assert_int_equal(lines_within(&e, 24), 0);
	assert_int_equal(lines_within(&e, 48), 2);
	assert_non_null(strstr(w.line, "node.crt ends in 29 days"));
	e = expiry(DAY / 2, 90 * DAY);
	assert_int_equal(lines_within(&e, 12), 12);
	assert_int_equal(w.level, LOG_WARN);
	assert_int_equal(lines_within(&e, 2), 2);
	assert_int_equal(w.level, LOG_ERROR);
	assert_non_null(strstr(w.line, "node.crt ended 1 h ago"));
	assert_false(tls_dates_hold(e.dates, &w.now));
	assert_int_equal(tls_dates_left_s(e.dates, &w.now), -7200);
	e = expiry(60, 90 * DAY);
	tls_expiry_serve(&e, &w.now);
	assert_int_equal(w.level, LOG_WARN);
	pass(60);
	tls_expiry_serve(&e, &w.now);
	assert_int_equal(w.level, LOG_ERROR); /* not an hour later */
	e = (struct tls_expiry){.path = "none"};
	assert_int_equal(lines_within(&e, 1), 0);
}

static void a_certificate_of_tomorrow_is_told_of(void **state)
{
	struct tls_expiry e = expiry(100 * DAY, 99 * DAY);
	assert_int_equal(lines_within(&e, 1), 1);
	assert_non_null(strstr(w.line, "is not good yet"));
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(another_content_is_taken_over),
		TEST(a_link_that_changes_is_followed),
		TEST(files_may_arrive_one_after_the_other),
		TEST(what_stays_wrong_is_said_once),
		TEST(who_asks_hears_at_once),
		TEST(the_end_of_a_certificate_is_told_in_time),
		TEST(a_certificate_of_tomorrow_is_told_of),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
