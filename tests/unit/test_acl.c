/* The file of users: what it means, how people save it, and what is refused with which words. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "acl/acl.h"

#define ABC "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad" /* "abc" */
#define NIL "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855" /* "" */

static struct acl *parse(const char *text)
{
	struct acl *acl = NULL;
	char why[512] = "";
	if (acl_parse(text, strlen(text), "users", &acl, why, sizeof why) != 0)
		fail_msg("%s", why);
	return acl;
}

static void expect_refusal(const char *text, size_t bytes, const char *start, const char *has)
{
	struct acl *acl = NULL;
	char why[512] = "";
	assert_int_not_equal(acl_parse(text, bytes, "users", &acl, why, sizeof why), 0);
	assert_null(acl);
	if (strncmp(why, start, strlen(start)) != 0 || strstr(why, has) == NULL)
		fail_msg("%s: \"%s\" instead of %s ... %s", text, why, start, has);
}

static const struct acl_user *login(const struct acl *acl, const char *name, const char *password)
{
	unsigned which;
	return acl_login(acl, bytes_str(name), bytes_str(password), &which);
}

static bool has(const struct acl_user *user, const char *key, bool changes)
{
	return acl_has_key(user, bytes_str(key), changes);
}

static void test_acl_passwords(void **state)
{
	(void)state;
	struct acl *acl = parse("user a on #" ABC " #" NIL " ~* +@all\nuser b off #" ABC
				"\nuser c on nopass\nuser default on #" ABC);
	assert_string_equal(login(acl, "a", "abc")->name, "a");
	assert_string_equal(login(acl, "a", "")->name, "a");
	assert_null(login(acl, "a", "abd"));
	assert_null(login(acl, "b", "abc"));
	assert_string_equal(login(acl, "c", "anything")->name, "c");
	assert_null(login(acl, "nobody", "abc"));
	assert_null(login(acl, "", ""));
	assert_null(acl_login(acl, bytes_of("a\0", 2), bytes_str("abc"), &(unsigned){}));
	assert_null(login(acl, "a-name-that-is-longer-than-any-user-may-have", "abc"));
	assert_null(acl->fallback);
	acl_free(acl);
	/* A user without a password must not have that of all zeroes, or the empty one. */
	acl = parse("user a on nopass\nuser b off");
	assert_null(login(acl, "b", ""));
	acl_free(acl);
}

/* As in Redis. A line that has got a password must not stay open to everybody. */
static void test_acl_the_later_of_nopass_and_a_password_counts(void **state)
{
	(void)state;
	struct acl *acl = parse("user default on nopass #" ABC "\nuser b on #" ABC " nopass #" NIL
				"\nuser c on #" ABC " nopass");
	assert_null(acl->fallback);
	assert_null(login(acl, "default", "anything"));
	assert_non_null(login(acl, "default", "abc"));
	assert_null(login(acl, "b", "abc"));
	assert_non_null(login(acl, "b", ""));
	assert_non_null(login(acl, "c", "anything"));
	acl_free(acl);
}

static void test_acl_who_does_not_log_in(void **state)
{
	(void)state;
	static const struct {
		const char *text;
		bool open;
	} cases[] = {{"user a on nopass", false},
		{"user default off nopass\nuser a on nopass", false},
		{"user default on #" ABC, false}, {"user default on nopass", true}};
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct acl *acl = parse(cases[i].text);
		assert_int_equal(acl->fallback != NULL, cases[i].open);
		acl_free(acl);
	}
}

static const char *certified(const struct acl *acl, const char *names, size_t bytes)
{
	const struct acl_user *user = acl_find_certified(acl, bytes_of(names, bytes));
	return user != NULL ? user->name : "";
}

static void test_acl_certificates(void **state)
{
	struct acl *acl = parse("user ci on cert=ci.example.net ~ci:* +@lock\n"
				"user robot on cert=spiffe://example/robot ~* +@all\n"
				"user gone off cert=gone.example.net ~* +@all");
#define CERTIFIED(names) certified(acl, names, sizeof(names))
	assert_string_equal(CERTIFIED("ci.example.net"), "ci");
	assert_string_equal(CERTIFIED("Somebody\0ci.example.net"), "ci");
	assert_string_equal(CERTIFIED("x\0spiffe://example/robot\0ci.example.net"), "robot");
	assert_string_equal(CERTIFIED("ci.example.net.evil.org"), "");
	assert_string_equal(CERTIFIED("ci.example"), "");
	assert_string_equal(CERTIFIED("gone.example.net"), "");
	assert_string_equal(certified(acl, NULL, 0), "");
	/* There is no password for it, not even the empty one. */
	assert_null(login(acl, "ci", ""));
	assert_false(acl_admits_anybody(acl));
	acl_free(acl);
	expect_refusal(
		"user a on cert=x\nuser b on cert=x", 33, "users:2: ", "user a has cert=x already");
}

static void test_acl_a_certificate_that_stays_keeps_the_user(void **state)
{
	static const struct {
		const char *next;
		bool stays;
	} cases[] = {{"user ci on cert=ci ~* +@all", true}, {"user ci on cert=cj ~* +@all", false},
		{"user ci on nopass ~* +@all", false},
		{"user ci off cert=ci ~* +@all\nuser x on nopass", false}};
	struct acl *acl = parse("user ci on cert=ci ~ci:* +@lock");
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct acl *next = parse(cases[i].next);
		const struct acl_user *user = acl_successor(next, &acl->users[0], ACL_NO_PASSWORD);
		assert_int_equal(user != NULL, cases[i].stays);
		acl_free(next);
	}
	acl_free(acl);
}

static void test_acl_keys(void **state)
{
	(void)state;
	struct acl *acl = parse("user a on nopass ~deploy:* ~shared %R~log:* +@lock");
	const struct acl_user *a = acl_find(acl, bytes_str("a"));
	assert_true(has(a, "deploy:", true) && has(a, "deploy:x", true));
	assert_false(has(a, "deploy", false));
	assert_true(has(a, "shared", true));
	assert_false(has(a, "shared2", false) || has(a, "share", false));
	assert_true(has(a, "log:1", false));
	assert_false(has(a, "log:1", true));
	assert_true(
		acl_has_prefix(a, bytes_str("deploy:")) && acl_has_prefix(a, bytes_str("log:2")));
	assert_false(acl_has_prefix(a, bytes_str("deploy")) || acl_has_prefix(a, bytes_str("")) ||
		     acl_has_prefix(a, bytes_str("shared")));
	assert_int_equal(acl_rights(a), RIGHT_GREET | RIGHT_USER | RIGHT_READ | RIGHT_LOCK);
	acl_free(acl);
	acl = parse("user a on nopass %R~* +@read\nuser b on nopass ~* +@all");
	assert_int_equal(acl_rights(&acl->users[0]),
		RIGHT_GREET | RIGHT_USER | RIGHT_READ | RIGHT_READS_ANY);
	assert_int_equal(acl_rights(&acl->users[1]), RIGHTS_ALL);
	acl_free(acl);
}

/* The same users, as editors, other systems and Redis itself write them. */
static void test_acl_variants_mean_the_same(void **state)
{
	(void)state;
	static const char *const same[] = {
		"user a on #" ABC " ~x:* +@lock\nuser default off\n",
		"user a on #" ABC " ~x:* +@lock\r\nuser default off\r\n",
		"user a on #" ABC " ~x:* +@lock\ruser default off",
		"\xef\xbb\xbfuser a on #" ABC " ~x:* +@lock\nuser default off",
		"\n\n  # a comment\n\tuser\ta  on\t#" ABC
		"\t~x:*   +@lock \t\n\n#user a on\nuser default "
		"off\n\n",
		"user default off\nuser a on #" ABC " ~x:* +@lock",
		"USER a ON #BA7816BF8F01CFEA414140DE5DAE2223B00361A396177A9CB410FF61F20015AD "
		"%RW~x:* "
		"+@WRITE\nUser default OFF",
		"user a on\u00a0#" ABC " ~x:* +@read +@lock\nuser default off",
		"user a on sanitize-payload #" ABC
		" ~x:* resetchannels -@all +@write\nuser default off "
		"sanitize-payload resetchannels -@all",
		"user a off on #" ABC " #" ABC " &* ~x:* +@all -@all +@lock\nuser default off",
	};
	struct acl *first = parse(same[0]);
	for (size_t i = 1; i < sizeof same / sizeof same[0]; i++) {
		struct acl *acl = parse(same[i]);
		if (strcmp(acl->digest, first->digest) != 0)
			fail_msg("%s means something else", same[i]);
		assert_string_equal(login(acl, "a", "abc")->name, "a");
		acl_free(acl);
	}
	struct acl *other = parse("user a on #" NIL " ~x:* +@lock\nuser default off\n");
	assert_string_not_equal(other->digest, first->digest);
	acl_free(other);
	acl_free(first);
}

static void test_acl_refusals_name_the_line(void **state)
{
	(void)state;
	static const struct {
		const char *text, *has;
	} cases[] = {
		{"user a on >geheim ~*", "no passwords"},
		{"user a on geheim ~*", "word 4 is not understood"},
		{"user a on #abc", "64 digits"},
		{"user a on #" ABC "0", "more than 64"},
		{"user a on nopass # comment", "whole line"},
		{"user a on nopass ~x*y", "single * at its end"},
		{"user a on nopass ~x?", "single * at its end"},
		{"user a on nopass ~\"x\"", "quotation marks"},
		{"user a on nopass ~", "no key"},
		{"user a on nopass %W~x", "not understood"},
		{"user a on nopass +get", "whole groups"},
		{"user a on nopass +@all -@break", "whole groups"},
		{"user a on nopass +@scripting", "whole groups"},
		{"user a on nopass (~x +@all)", "selectors"},
		{"user a on cert= ~ci:* +@lock", "a DNS name or a URI"},
		{"user a on cert=ci nopass ~ci:*", "with it no password"},
		{"user a on #" ABC " cert=ci ~ci:*", "with it no password"},
		{"user a on cert=ci cert=cj ~ci:*", "one cert="},
		{"user a on ~*", "has no password"},
		{"user", "no name"},
		{"user a/b on nopass", "name"},
		{"user \"a\" on nopass", "name"},
		{"user a-name-that-is-longer-than-it-may-be on nopass", "at most 31"},
		{"users a on nopass", "begins with"},
		{"user b on nopass", "in line 2 already"},
	};
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char text[512];
		(void)snprintf(
			text, sizeof text, "# first\nuser b on nopass\r\n%s\n", cases[i].text);
		expect_refusal(text, strlen(text), "users:3: ", cases[i].has);
	}
	expect_refusal("", 0, "users: ", "no user is on");
	expect_refusal("user a off", 10, "users: ", "no user is on");
	expect_refusal("\xff\xfeu\0s\0", 6, "users: ", "UTF-16");
	expect_refusal("user a\0 on", 10, "users: ", "NUL");
}

/* Log and terminal show the sentence: what may be a password is not in it. */
static void test_acl_refusals_quote_no_password(void **state)
{
	(void)state;
	static const char *const words[] = {">geheim", "<geheim", "geheim", "\"geheim\"", "#geheim",
		"pass=geheim", "-geheim", "+geheim"};
	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
		char text[64], why[512];
		struct acl *acl;
		(void)snprintf(text, sizeof text, "user a on %s ~*", words[i]);
		assert_int_not_equal(acl_parse(text, strlen(text), "f", &acl, why, sizeof why), 0);
		assert_null(strstr(why, "geheim"));
	}
}

static void test_acl_limits(void **state)
{
	(void)state;
	enum { MANY = ACL_USERS_MAX };
	struct buf b;
	buf_init(&b, 0);
	for (unsigned i = 0; i <= MANY; i++) {
		char line[64];
		int n = snprintf(line, sizeof line, "user u%u on nopass\n", i);
		if (i == MANY) {
			struct acl *acl = NULL;
			char why[256];
			assert_int_equal(
				acl_parse((char *)b.data, b.len, "f", &acl, why, sizeof why), 0);
			assert_int_equal(acl->n_users, MANY);
			assert_non_null(login(acl, "u4095", ""));
			acl_free(acl);
		}
		assert_int_equal(buf_append(&b, line, (size_t)n), 0);
	}
	expect_refusal((char *)b.data, b.len, "users:4097: ", "more than 4096 users");
	b.len = 0;
	assert_int_equal(buf_append(&b, "user a on nopass", 16), 0);
	for (unsigned i = 0; i <= ACL_KEYS_MAX; i++)
		assert_int_equal(buf_append(&b, " ~k", 3), 0);
	expect_refusal((char *)b.data, b.len, "users:1: ", "at most 32 keys");
	buf_fini(&b);
}

/* What ACL LIST shows can be put into a file. */
static void test_acl_description_is_a_line_of_the_file(void **state)
{
	(void)state;
	static const char text[] = "user a on #" ABC " #" NIL " ~x:* %R~y +@lock +@watch\n"
				   "user b off -@all\nuser c on nopass ~* +@all\n";
	struct acl *acl = parse(text);
	struct buf b;
	buf_init(&b, 0);
	for (unsigned i = 0; i < acl->n_users; i++) {
		acl_describe(&acl->users[i], &b);
		assert_int_equal(buf_append(&b, "\n", 1), 0);
	}
	assert_int_equal(buf_append(&b, "", 1), 0);
	assert_string_equal((char *)b.data, text);
	buf_fini(&b);
	acl_free(acl);
}

/* Who goes on after another file was loaded. @second: logged in with the second password. */
static bool goes_on(const char *was, const char *now, unsigned password)
{
	struct acl *old = parse(was), *next = parse(now);
	const struct acl_user *user = acl_find(old, bytes_str("a"));
	bool stays = acl_successor(next, user, password) != NULL;
	acl_free(old);
	acl_free(next);
	return stays;
}

static void test_acl_only_who_loses_something_goes(void **state)
{
	(void)state;
	static const char was[] = "user a on #" ABC " #" NIL " ~x:* %R~y:* ~z +@lock";
	static const struct {
		const char *now;
		bool first, second;
	} cases[] = {
		{"user a on #" ABC " #" NIL " ~x:* %R~y:* ~z +@lock", true, true},
		{"user b on nopass\nuser a on #" NIL " ~* +@all", false, true},
		{"user a on #" ABC " ~x:* %R~y:* ~z +@lock +@list", true, false},
		{"user a on nopass ~x* ~y:* ~z* +@lock", true, true},
		{"user a off #" ABC " ~* +@all\nuser b on nopass", false, false},
		{"user b on nopass ~* +@all", false, false},
		{"user a on #" ABC " ~x:* %R~y:* ~z +@read", false, false},
		{"user a on #" ABC " %R~x:* %R~y:* ~z +@lock", false, false},
		{"user a on #" ABC " ~x:1* %R~y:* ~z +@lock", false, false},
		{"user a on #" ABC " ~x:* %R~y:* ~zz +@lock", false, false},
	};
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		if (goes_on(was, cases[i].now, 0) != cases[i].first ||
			goes_on(was, cases[i].now, 1) != cases[i].second)
			fail_msg("after %s", cases[i].now);
	}
	assert_false(goes_on("user a on nopass", "user a on #" ABC, ACL_NO_PASSWORD));
	assert_true(goes_on("user a on nopass", "user a on nopass", ACL_NO_PASSWORD));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_acl_passwords),
		cmocka_unit_test(test_acl_the_later_of_nopass_and_a_password_counts),
		cmocka_unit_test(test_acl_who_does_not_log_in),
		cmocka_unit_test(test_acl_certificates),
		cmocka_unit_test(test_acl_a_certificate_that_stays_keeps_the_user),
		cmocka_unit_test(test_acl_keys),
		cmocka_unit_test(test_acl_variants_mean_the_same),
		cmocka_unit_test(test_acl_refusals_name_the_line),
		cmocka_unit_test(test_acl_refusals_quote_no_password),
		cmocka_unit_test(test_acl_limits),
		cmocka_unit_test(test_acl_description_is_a_line_of_the_file),
		cmocka_unit_test(test_acl_only_who_loses_something_goes),
	};
	return cmocka_run_group_tests_name("acl", tests, NULL, NULL);
}
