/* Every command, by users who lack one thing each: its group, its key, or a login. The table of
 * commands is walked, so that a new command needs a line here. */
#include "client_world.h"

#define SHA_RELEASE "e9f69f2beb755be68b5e456ee2ce9aadfbc4ebf4" /* redis-py's Lock.release */

/* One group each, with the keys that begin with "a"; "$" of a call below is a key. */
static const char users[] = "user read on nopass ~a* +@read\n"
			    "user lock on nopass ~a* +@lock\n"
			    "user look on nopass %R~a* +@lock\n"
			    "user list on nopass ~a* +@list\n"
			    "user watch on nopass ~a* +@watch\n"
			    "user break on nopass ~a* +@break\n"
			    "user admin on nopass ~a* +@admin\n"
			    "user none on nopass\n"
			    "user nokeys on nopass +@all\n"
			    "user all on nopass ~* +@all\n";

/* @group: the user above who may; NULL: every user. Calls with a "$" need that key. */
static const struct {
	const char *group, *call;
} calls[] = {
	{"lock", "LOCK $ v 1000"},
	{"lock", "UPDATE $ v w"},
	{"lock", "EXTEND $ v 1000"},
	{"lock", "RELEASE $ v"},
	{"read", "READ $"},
	{"read", "HOLDER $"},
	{"read", "HOLDER $ QUORUM"},
	{"read", "CHECK $ 1"},
	{"read", "WAITFOR $ 10"},
	{"read", "WAITRELEASE $ 10"},
	{"lock", "CANCEL 1"},
	{"list", "LOCKS CURSOR 0 PREFIX $"},
	{"list", "LOCKS CURSOR 0 COUNT 5 PREFIX $"},
	{"break", "BREAK $ TOKEN 1"},
	{"read", "OBSERVE $"},
	{"read", "OBSERVE axx $"},
	{NULL, "UNOBSERVE"},
	{NULL, "OVERTAKE"},
	{"watch", "LAG"},
	{"watch", "SUMMARY"},
	{"watch", "NODES"},
	{"watch", "STATS"},
	{"watch", "TIMES"},
	{"admin", "SETNODES MASTERS 1"},
	{"admin", "SETNODES MAXLEASE 70000"},
	{NULL, "SHARDINFO"},
	{"lock", "SET $ v NX PX 1000"},
	{"lock", "SET $ w IFEQ v"},
	{"read", "GET $"},
	{"read", "EXISTS $"},
	{"read", "EXISTS axx $"},
	{"read", "TTL $"},
	{"read", "PTTL $"},
	{"lock", "DELIFEQ $ v"},
	{"lock", "DELEX $ IFEQ v"},
	{"list", "SCAN 0 MATCH $*"},
	{"list", "SCAN 0 COUNT 5 MATCH $x?"},
	{"watch", "DBSIZE"},
	{"lock", "DEL $"},
	{"lock", "UNLINK $"},
	{NULL, "GETDEL k"},
	{NULL, "EXPIRE k 1"},
	{NULL, "PEXPIRE k 1"},
	{NULL, "EXPIREAT k 1"},
	{NULL, "PEXPIREAT k 1"},
	{NULL, "PERSIST k"},
	{NULL, "GETEX k"},
	{NULL, "SETNX k v"},
	{NULL, "SETEX k 1 v"},
	{NULL, "PSETEX k 1 v"},
	{NULL, "GETSET k v"},
	{NULL, "MSET k v"},
	{NULL, "MSETNX k v"},
	{"lock", "EVAL x 1 $"},
	{"lock", "EVAL_RO x 1 $"},
	{"lock", "EVALSHA " SHA_RELEASE " 1 $ v"},
	{"lock", "EVALSHA_RO " SHA_RELEASE " 1 $ v"},
	{"lock", "SCRIPT EXISTS " SHA_RELEASE},
	{NULL, "MULTI"},
	{NULL, "EXEC"},
	{NULL, "DISCARD"},
	{NULL, "WATCH k"},
	{NULL, "UNWATCH"},
	{NULL, "CLUSTER INFO"},
	{NULL, "READONLY"},
	{NULL, "READWRITE"},
	{NULL, "PING"},
	{NULL, "ECHO x"},
	{NULL, "SELECT 0"},
	{NULL, "COMMAND COUNT"},
	{NULL, "INFO"},
	{NULL, "TIME"},
	{NULL, "CLIENT ID"},
	{NULL, "CLIENT GETNAME"},
	{NULL, "CLIENT SETNAME x"},
	{NULL, "CLIENT SETINFO LIB-NAME x"},
	{NULL, "CLIENT INFO"},
	{NULL, "CLIENT HELP"},
	{NULL, "CLIENT NO-EVICT ON"},
	{NULL, "CLIENT NO-TOUCH ON"},
	{NULL, "CLIENT CAPA x"},
	{NULL, "CLIENT TRACKING OFF"},
	{NULL, "CLIENT CACHING NO"},
	{"admin", "CLIENT LIST"},
	{"admin", "CLIENT KILL ID 9999"},
	{"admin", "CLIENT SOMETHING-NEW"},
	{NULL, "ACL WHOAMI"},
	{NULL, "ACL CAT"},
	{NULL, "ACL HELP"},
	{NULL, "ACL SETUSER x"},
	{NULL, "ACL DELUSER x"},
	{NULL, "ACL SAVE"},
	{"admin", "ACL LIST"},
	{"admin", "ACL GETUSER x"},
	{"admin", "ACL DRYRUN all PING"},
	{"admin", "ACL LOAD"},
	{"admin", "ACL SOMETHING-NEW"},
	{"admin", "CONFIG GET x"},
};
enum { CALLS = sizeof calls / sizeof calls[0] };

/* Of these a stranger is to have an answer, or they close the connection. */
static const char *const greetings[] = {"HELLO", "AUTH", "RESET", "QUIT", "POST", "HOST:"};

static const char *const names[] = {
	"read", "lock", "look", "list", "watch", "break", "admin", "none", "nokeys", "all"};
enum { NAMES = sizeof names / sizeof names[0] };

static bool starts(const struct wire *x, const char *text)
{
	return x->link.out.len >= strlen(text) && memcmp(x->link.out.data, text, strlen(text)) == 0;
}

/* A fresh connection each time: some calls change it, and some wait. */
static void ask(struct wire *x, const char *user, const char *call, const char *key)
{
	char greeting[64];
	struct wire fresh = {};
	if (x->open)
		hang_up(x);
	buf_fini(&x->link.out);
	buf_fini(&x->in);
	*x = fresh;
	x = dial(0);
	if (user != NULL) {
		(void)snprintf(greeting, sizeof greeting, "HELLO 3 AUTH %s x", user);
		say(x, greeting);
		assert_true(starts(x, "%7"));
		forget(x);
	}
	say(x, strchr(call, '$') != NULL ? with(call, key) : call);
	turns(2);
}

/* @look reads like a user of @read, and changes nothing. */
static bool may(const char *user, const char *group)
{
	if (group == NULL || strcmp(user, "all") == 0)
		return true;
	if (strcmp(user, "look") == 0 || strcmp(user, "lock") == 0)
		return strcmp(group, "read") == 0 || strcmp(group, "lock") == 0;
	return strcmp(user, group) == 0 || strcmp(user, "nokeys") == 0;
}

static void test_every_command_needs_its_group(void **state)
{
	(void)state;
	set_users(users);
	for (unsigned i = 0; i < CALLS; i++) {
		for (unsigned k = 0; k < NAMES; k++) {
			struct wire *x = &w.wires[0];
			char refusal[128];
			(void)snprintf(refusal, sizeof refusal,
				"-NOPERM User %s has no permissions to run the '", names[k]);
			ask(x, names[k], calls[i].call, "a1");
			if (starts(x, refusal) == may(names[k], calls[i].group))
				fail_msg("%s by %s: %.*s", calls[i].call, names[k],
					(int)x->link.out.len, (char *)x->link.out.data);
		}
	}
}

static void test_every_command_needs_its_key(void **state)
{
	(void)state;
	static const char refusal[] = "-NOPERM No permissions to access a key\r\n";
	set_users(users);
	for (unsigned i = 0; i < CALLS; i++) {
		const char *call = calls[i].call;
		struct wire *x = &w.wires[0];
		if (strchr(call, '$') == NULL)
			continue;
		ask(x, calls[i].group, call, "a1");
		if (starts(x, refusal))
			fail_msg("%s is refused for a key that the user has", call);
		unsigned before = w.n_ops;
		ask(x, calls[i].group, call, "b1");
		if (!starts(x, refusal))
			fail_msg("%s with another key: %.*s", call, (int)x->link.out.len,
				(char *)x->link.out.data);
		ask(x, "nokeys", call, "a1");
		assert_true(starts(x, refusal));
		if (strcmp(calls[i].group, "lock") == 0) {
			ask(x, "look", call, "a1");
			if (!starts(x, refusal))
				fail_msg("%s changes a key that may be looked at only", call);
		}
		assert_int_equal(w.n_ops, before);
	}
}

/* Danger: the connection is closed, and the replies before the list are lost. */
static void test_users_behind_unsent_replies_are_refused(void **state)
{
	(void)state;
	struct wire *x = &w.wires[0];
	set_users(users);
	ask(x, "admin", "PING", "");
	forget(x);
	x->link.in_flight_bytes = 8000 - 100;
	x->s->cfg.output_max_bytes = 8000;
	say(x, "ACL LIST");
	turns(2);
	assert_true(x->open);
	expect_start(x, "-LIMIT ");
}

static void test_strangers_may_only_log_in(void **state)
{
	(void)state;
	set_users(users);
	for (unsigned i = 0; i < CALLS; i++) {
		ask(&w.wires[0], NULL, calls[i].call, "a1");
		expect(&w.wires[0], "-NOAUTH Authentication required.\r\n");
	}
	ask(&w.wires[0], NULL, "NOSUCHCOMMAND secret", "");
	expect(&w.wires[0], "-NOAUTH Authentication required.\r\n");
	assert_int_equal(w.n_ops, 0);
}

/* A command that is not in the lists above has not been thought of here. */
static void test_no_command_is_forgotten(void **state)
{
	(void)state;
	for (unsigned i = 0; i < commands_count; i++) {
		size_t len = strlen(commands[i].name);
		bool found = strcmp(commands[i].name, "HOT") == 0; /* below */
		for (unsigned k = 0; k < CALLS; k++)
			found |= strncmp(calls[k].call, commands[i].name, len) == 0 &&
				 (calls[k].call[len] == ' ' || calls[k].call[len] == '\0');
		bool greets = false;
		for (size_t k = 0; k < sizeof greetings / sizeof greetings[0]; k++)
			greets |= strcmp(greetings[k], commands[i].name) == 0;
		assert_int_equal(greets, commands[i].rights == RIGHT_GREET);
		if (!found && !greets)
			fail_msg("%s: say here who may run it", commands[i].name);
	}
}

/* What tells of all keys is for those who may see all. */
static void test_views_of_all_keys(void **state)
{
	(void)state;
	static const char *const views[] = {"LOCKS CURSOR 0", "LOCKS CURSOR 0 PREFIX @", "SCAN 0",
		"SCAN 0 MATCH *", "SCAN 0 MATCH *a", "SCAN 0 MATCH [a]1", "SCAN 0 MATCH ?",
		"SCAN 0 MATCH \\a", "HOT", "HOT COUNT 3"};
	set_users("user some on nopass ~a* %R~b* +@all\nuser board on nopass %R~* +@list +@watch");
	for (size_t i = 0; i < sizeof views / sizeof views[0]; i++) {
		ask(&w.wires[0], "some", views[i], "");
		expect(&w.wires[0], "-NOPERM No permissions to access a key\r\n");
		ask(&w.wires[0], "board", views[i], "");
		assert_false(starts(&w.wires[0], "-"));
	}
	ask(&w.wires[0], "some", "LOCKS CURSOR 0 PREFIX b2", "");
	assert_true(starts(&w.wires[0], "*2"));
}

/* DEL by --redis-del ends a lock whoever has it. */
static void test_redis_del_needs_the_key(void **state)
{
	(void)state;
	for (unsigned i = 0; i < THREADS; i++)
		w.sh[i].cfg.redis_del = "*";
	set_users(users);
	w.defer = true;
	ask(&w.wires[0], "lock", "DEL b1", "");
	expect(&w.wires[0], "-NOPERM No permissions to access a key\r\n");
	ask(&w.wires[0], "read", "DEL a1", "");
	expect_start(&w.wires[0], "-NOPERM User read");
	assert_int_equal(w.n_ops, 0);
	ask(&w.wires[0], "lock", "DEL a1", "");
	assert_int_equal(w.n_ops, 1);
}

static void eval(struct wire *x, const char *text, const char *n, const char *a, const char *b)
{
	struct bytes argv[] = {
		bytes_str("EVAL"), bytes_str(text), bytes_str(n), bytes_str(a), bytes_str(b)};
	assert_int_equal(resp_command(&x->in, 5, argv), 0);
	feed(x);
}

/* A script may name a key that is not among its KEYS, where its rights were looked at. */
static void test_a_script_cannot_smuggle_a_key(void **state)
{
	(void)state;
	static const char take[] = "return redis.call('set', ARGV[1], 'v', 'NX', 'PX', 1000)";
	static const char second[] = "return redis.call('set', KEYS[2], 'v', 'NX', 'PX', 1000)";
	static const char refusal[] = "-NOPERM No permissions to access a key\r\n";
	set_users(users);
	ask(&w.wires[0], "lock", "PING", "");
	forget(&w.wires[0]);
	eval(&w.wires[0], take, "0", "b1", "x");
	expect(&w.wires[0], refusal);
	eval(&w.wires[0], take, "1", "a1", "b1");
	expect(&w.wires[0], refusal);
	eval(&w.wires[0], second, "2", "a1", "b1");
	expect(&w.wires[0], refusal);
	assert_int_equal(w.n_ops, 0);
	eval(&w.wires[0], second, "2", "b1", "a1"); /* as Redis: all KEYS count */
	expect(&w.wires[0], refusal);
	eval(&w.wires[0], second, "2", "a1", "a2");
	assert_true(w.n_ops > 0);
}

/* MULTI is refused, and opens no door around the rights. */
static void test_a_transaction_gives_no_rights(void **state)
{
	(void)state;
	struct wire *x = &w.wires[0];
	set_users(users);
	ask(x, "read", "MULTI", "");
	expect_start(x, "-ERR MULTI is not served");
	say(x, "LOCK a1 v 1000");
	expect_start(x, "-ERR not done");
	say(x, "EXEC");
	expect_start(x, "-EXECABORT");
	say(x, "LOCK a1 v 1000");
	expect_start(x, "-NOPERM User read");
	assert_int_equal(w.n_ops, 0);
}

static void test_dryrun_tells_what_would_happen(void **state)
{
	(void)state;
	static const struct {
		const char *call, *reply;
	} cases[] = {
		{"ACL DRYRUN lock LOCK a1 v 1", "+OK\r\n"},
		{"ACL DRYRUN lock LOCK b1 v 1",
			"$44\r\nUser lock has no permissions to access a key\r\n"},
		{"ACL DRYRUN read LOCK a1 v 1",
			"$52\r\nUser read has no permissions to run the 'lock' command\r\n"},
		{"ACL DRYRUN read CLIENT LIST",
			"$59\r\nUser read has no permissions to run the 'client|list' command\r\n"},
		{"ACL DRYRUN nobody PING", "-ERR User 'nobody' not found\r\n"},
		{"ACL DRYRUN read NOSUCH", "-ERR Command 'NOSUCH' not found\r\n"},
	};
	set_users(users);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		ask(&w.wires[0], "admin", cases[i].call, "");
		const char *reply = strchr(cases[i].reply, '\n') + 1;
		expect_has(&w.wires[0], *reply != '\0' ? reply : cases[i].reply);
	}
}

/* Without --acl-file everything is as it was. */
static void test_without_users_anybody_may_do_all(void **state)
{
	(void)state;
	struct wire *x = &w.wires[0];
	for (unsigned i = 0; i < CALLS; i++) {
		ask(x, NULL, calls[i].call, "a1");
		assert_false(starts(x, "-NOPERM") || starts(x, "-NOAUTH"));
	}
	ask(x, NULL, "ACL WHOAMI", "");
	expect(x, "$7\r\ndefault\r\n");
	say(x, "ACL LIST");
	expect(x, "*1\r\n$31\r\nuser default on nopass ~* +@all\r\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_every_command_needs_its_group, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_every_command_needs_its_key, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_users_behind_unsent_replies_are_refused, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_strangers_may_only_log_in, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_no_command_is_forgotten, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_views_of_all_keys, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_redis_del_needs_the_key, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_a_script_cannot_smuggle_a_key, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_a_transaction_gives_no_rights, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_dryrun_tells_what_would_happen, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_without_users_anybody_may_do_all, world_setup, world_teardown),
	};
	return cmocka_run_group_tests_name("client_rights", tests, NULL, NULL);
}
