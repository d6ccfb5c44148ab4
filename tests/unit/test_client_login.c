/* Logging in, what strangers may cost, and another file of users. */
#include "client_world.h"

#define ABC       "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad" /* "abc" */
#define ONE       "ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb" /* "a" */
#define NOAUTH    "-NOAUTH Authentication required.\r\n"
#define WRONGPASS "-WRONGPASS invalid username-password pair or user is disabled.\r\n"

static const char users[] = "user default on #" ABC " ~* +@all\n"
			    "user kit on #" ABC " ~k* +@lock\n"
			    "user gone off #" ABC " ~* +@all\n";

static void test_auth_with_one_word_and_two(void **state)
{
	(void)state;
	static const struct {
		const char *say, *start, *who;
	} cases[] = {
		{"AUTH abc", "+OK", "default"},
		{"AUTH default abc", "+OK", "default"},
		{"AUTH kit abc", "+OK", "kit"},
		{"AUTH xyz", WRONGPASS, NULL},
		{"AUTH kit xyz", WRONGPASS, NULL},
		{"AUTH gone abc", WRONGPASS, NULL},
		{"AUTH nobody abc", WRONGPASS, NULL},
		{"AUTH @ @", WRONGPASS, NULL},
		{"AUTH a b c", "-ERR wrong number of arguments for 'auth' command", NULL},
		{"HELLO 3 AUTH kit abc SETNAME x", "%7", "kit"},
		{"HELLO 2 SETNAME x AUTH default abc", "*14", "default"},
		{"HELLO 3 AUTH kit xyz", WRONGPASS, NULL},
		{"HELLO 3 AUTH kit abc SETNAME a\tb", "-ERR Client names cannot contain", NULL},
		{"HELLO 3", "-NOAUTH HELLO must be called with the client already authenticated, ",
			NULL},
		{"HELLO", "-NOAUTH HELLO must be called with the client already authenticated, ",
			NULL},
		{"HELLO 4 AUTH kit abc", "-NOPROTO", NULL},
		{"HELLO 3 AUTH kit", "-ERR Syntax error in HELLO option", NULL},
	};
	set_users(users);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct wire *x = &w.wires[0];
		if (x->open)
			hang_up(x);
		buf_fini(&x->link.out);
		buf_fini(&x->in);
		memset(x, 0, sizeof *x);
		(void)dial(0);
		say(x, cases[i].say);
		expect_start(x, cases[i].start);
		say(x, "ACL WHOAMI");
		if (cases[i].who != NULL)
			expect_has(x, cases[i].who);
		else
			expect(x, NOAUTH);
	}
}

/* Where `default` needs no password, one word has nothing to be compared with. */
static void test_auth_where_nobody_has_to_log_in(void **state)
{
	(void)state;
	set_users("user default on nopass ~* +@all\nuser kit on #" ABC " ~k* +@lock");
	struct wire *x = dial(0);
	say(x, "AUTH abc");
	expect_start(x, "-ERR AUTH <password> called without any password");
	say(x, "LOCK x v 1000");
	expect_start(x, "*10");
	say(x, "AUTH kit abc");
	expect(x, "+OK\r\n");
	say(x, "LOCK x v 1000");
	expect_start(x, "-NOPERM");
	say(x, "RESET");
	expect(x, "+RESET\r\n");
	say(x, "LOCK x v 1000");
	expect_start(x, "*10");
}

static void test_reset_logs_out(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0);
	say(x, "AUTH kit abc");
	say(x, "RESET");
	expect(x, "+OK\r\n+RESET\r\n");
	say(x, "PING");
	expect(x, NOAUTH);
}

/* Memory that is swapped or dumped must not hold passwords. */
static void test_passwords_are_wiped_from_the_input(void **state)
{
	(void)state;
	static const char *const lines[] = {"AUTH geheim", "AUTH kit geheim", "AUTH a b geheim",
		"HELLO 3 AUTH kit geheim SETNAME x", "HELLO 9 AUTH kit geheim",
		"ACL SETUSER kit >geheim"};
	set_users(users);
	for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
		struct buf b;
		char copy[64], *save = NULL;
		struct bytes argv[ARGS_MAX];
		size_t argc = 0;
		struct wire *x = dial(0);
		buf_init(&b, 0);
		say(x, "AUTH default abc");
		memcpy(copy, lines[i], strlen(lines[i]) + 1);
		for (char *word = strtok_r(copy, " ", &save); word != NULL;
			word = strtok_r(NULL, " ", &save))
			argv[argc++] = bytes_str(word);
		assert_int_equal(resp_command(&b, argc, argv), 0);
		assert_int_equal(client_data(x->s, &x->link, b.data, b.len), b.len);
		if (memmem(b.data, b.len, "geheim", 6) != NULL)
			fail_msg("after %s the password is still there", lines[i]);
		buf_fini(&b);
		hang_up(x);
	}
}

static void test_the_fifth_failure_closes(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0);
	for (unsigned i = 0; i < 4; i++) {
		say(x, "AUTH kit xyz");
		expect(x, WRONGPASS);
		assert_false(x->close_wanted);
	}
	say(x, "AUTH kit xyz");
	expect(x, WRONGPASS);
	assert_true(x->close_wanted && x->flushed);
	assert_int_equal(w.sh[0].clients->denied[DENIED_LOGIN], 5);
}

static void test_a_stranger_has_ten_seconds(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0), *y = dial(0);
	say(y, "AUTH kit abc");
	expect(y, "+OK\r\n");
	assert_true(clients_wait_ns(&w.sh[0]) <= (uint64_t)STRANGER_MAX_MS * 1000000);
	pass_ms(STRANGER_MAX_MS - 1);
	say(x, "RESET"); /* does not begin anew */
	forget(x);
	turn();
	assert_true(x->open);
	pass_ms(1);
	clients_work(&w.sh[0]);
	assert_true(x->close_wanted && x->flushed && !y->close_wanted);
	expect_start(x, "-NOAUTH");
}

static void test_a_stranger_is_heard_for_four_kilobytes(void **state)
{
	(void)state;
	static const char begun[] = "*2\r\n$4\r\nAUTH\r\n$8000\r\n";
	char text[STRANGER_MAX_BYTES + 1];
	set_users(users);
	struct wire *x = dial(0), *y = dial(0), *z = dial(1);
	memset(text, 'x', sizeof text);
	memcpy(text, begun, sizeof begun - 1);
	send_bytes(x, text, STRANGER_MAX_BYTES - 1);
	assert_false(x->close_wanted);
	send_bytes(x, text, 1);
	assert_true(x->close_wanted);
	/* A length far beyond what any command takes is not waited for either. */
	type_line(y, "*2\r\n$4\r\nAUTH\r\n$500000000\r\n");
	assert_true(y->close_wanted);
	say(z, "AUTH kit abc");
	expect(z, "+OK\r\n");
	type_line(z, "*2\r\n$4\r\nPING\r\n$500000000\r\n");
	assert_false(z->close_wanted);
}

static void test_a_stranger_who_does_not_read_is_closed(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0), *y = dial(1);
	for (unsigned i = 0; i < 200 && !x->close_wanted; i++)
		say(x, "PING");
	assert_true(x->close_wanted);
	assert_true(x->link.out.len <= STRANGER_MAX_BYTES + 64);
	for (unsigned i = 0; i < 600 && !y->close_wanted; i++)
		say(y, "RESET");
	assert_true(y->close_wanted);
}

static void test_errors_count_as_unread_answers_too(void **state)
{
	(void)state;
	static const char *const lines[] = {"HELLO 9", "HELLO 3 AUTH", "AUTH", "AUTH a b c"};
	set_users(users);
	for (size_t k = 0; k < sizeof lines / sizeof lines[0]; k++) {
		struct wire *x = dial(k % 2);
		for (unsigned i = 0; i < 200 && !x->close_wanted; i++)
			say(x, lines[k]);
		if (!x->close_wanted)
			fail_msg("the answers to %s pile up", lines[k]);
	}
}

static struct op_request last_op(void)
{
	return w.ops[w.n_ops - 1].op;
}

/* Other nodes show who holds a lock. Nobody passes for another user by the name he gives himself.
 */
static void test_locks_carry_the_user(void **state)
{
	(void)state;
	set_users("user default on nopass ~* +@all\nuser kit on #" ABC " ~k* +@lock");
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, "CLIENT SETNAME kit/a");
	say(x, with("LOCK $ v 1000", key));
	struct op_request op = last_op();
	assert_true(bytes_eq(op.client, bytes_str("default/kit/a")));
	complete(key, granted);
	say(x, "AUTH kit abc");
	say(x, with("LOCK $ v 1000", key));
	op = last_op();
	assert_true(bytes_eq(op.client, bytes_str("kit/kit/a")));
	complete(key, granted);
	char name[CLIENT_NAME_MAX_BYTES + 32] = "CLIENT SETNAME ";
	memset(name + strlen(name), 'n', CLIENT_NAME_MAX_BYTES);
	say(x, name);
	say(x, with("LOCK $ v 1000", key));
	op = last_op();
	assert_int_equal(op.client.len, CLIENT_NAME_MAX_BYTES);
	complete(key, granted);
}

/* ---- another file ---- */

static void test_only_who_loses_something_is_closed(void **state)
{
	(void)state;
	w.sh[0].cfg.max_clients = 9;
	set_users(users);
	struct wire *kit = dial(0), *all = dial(0), *stranger = dial(0);
	say(kit, "AUTH kit abc");
	say(all, "AUTH abc");
	forget(kit);
	forget(all);
	assert_int_equal(set_users("user default on #" ABC " ~* +@all\nuser kit on #" ABC
				   " ~k* ~more* +@lock"),
		0);
	say(kit, "LOCK more v 1000");
	turns(2);
	expect_start(kit, "*10");
	assert_int_equal(
		set_users("user default on #" ABC " ~* +@all\nuser kit on #" ABC " ~k* +@lock"), 1);
	assert_true(kit->close_wanted);
	assert_false(all->close_wanted || stranger->close_wanted);
	say(all, "PING");
	expect(all, "+PONG\r\n");
	say(stranger, "PING");
	expect(stranger, NOAUTH);
}

/* Each file gives the password of a connection another place among those of its user. */
static void test_a_password_is_followed_from_file_to_file(void **state)
{
	(void)state;
	set_users("user kit on #" ONE " #" ABC " ~k* +@lock");
	struct wire *x = dial(0);
	say(x, "AUTH kit abc");
	expect(x, "+OK\r\n");
	assert_int_equal(set_users("user kit on #" ABC " ~k* +@lock"), 0);
	assert_int_equal(set_users("user kit on #" ABC " ~k* +@lock"), 0);
	assert_int_equal(set_users("user kit on #" ONE " #" ABC " ~k* +@lock"), 0);
	assert_int_equal(set_users("user kit on #" ONE " ~k* +@lock"), 1);
}

static void test_a_password_that_has_moved_is_still_revoked(void **state)
{
	(void)state;
	set_users("user kit on #" ABC " ~k* +@lock");
	struct wire *x = dial(0);
	say(x, "AUTH kit abc");
	expect(x, "+OK\r\n");
	assert_int_equal(set_users("user kit on #" ONE " #" ABC " ~k* +@lock"), 0);
	assert_int_equal(set_users("user kit on #" ONE " ~k* +@lock"), 1);
	assert_true(x->close_wanted);
}

/* A wait may last for a day: it must not outlast the right to the lock. */
static void test_waits_end_with_the_right(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0), *y = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, "AUTH kit abc");
	say(x, with("LOCK $ v 1000 WAIT 60000", key));
	say(y, "HELLO 3 AUTH kit abc");
	say(y, with("OBSERVE $", key));
	assert_int_equal(set_users("user default on #" ABC " ~* +@all"), 2);
	assert_int_equal(w.ended_waits, 1);
	assert_int_equal(w.cancelled, 1);
	complete(key, granted);
	turn();
	assert_false(y->open);
}

/* What was received before the change is answered, and must not run with rights that are gone, nor
 * log in anew: a script or DEL that had begun would go on with what it found for another user. */
static void test_who_is_closed_can_do_nothing_more(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, "AUTH kit abc");
	forget(x);
	say(x, with("LOCK $ v 1000", key));
	queue(x, with("RELEASE $ v", key));
	queue(x, "AUTH default abc");
	queue(x, "LOCK other v 1000");
	unsigned before = w.n_ops;
	feed(x); /* RELEASE waits for LOCK */
	assert_int_equal(set_users("user default on #" ABC " ~* +@all"), 1);
	complete(key, granted);
	clients_work(&w.sh[0]);
	assert_int_equal(w.n_ops, before);
	expect_start(x, "*10");
	assert_true(x->close_wanted);
}

/* A connection that becomes another user leaves behind what the first one followed. */
static void test_another_login_ends_what_was_followed(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0);
	w.next = (struct result){.outcome = OUT_OK, .event = OBSERVED_RELEASED};
	say(x, "HELLO 3 AUTH default abc");
	say(x, with("OBSERVE $", key_of(0, "x")));
	assert_int_equal(w.sh[0].clients->observers, 1);
	say(x, "AUTH default abc");
	assert_int_equal(w.sh[0].clients->observers, 1);
	say(x, "AUTH kit abc");
	assert_int_equal(w.sh[0].clients->observers, 0);
}

/* Else a wait would go on under the rights of a user who is not there any more. */
static void test_another_login_waits_for_what_runs(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, "AUTH kit abc");
	say(x, with("LOCK $ v 1000 WAIT 60000", key));
	say(x, "AUTH default abc");
	const struct client_conn *conn = x->link.user;
	assert_string_equal(conn->user->name, "kit");
	complete(key, granted);
	turn();
	assert_string_equal(conn->user->name, "default");
}

static void test_strangers_are_let_in_when_default_opens(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0);
	assert_int_equal(set_users("user default on nopass ~* +@all"), 0);
	say(x, "PING");
	expect(x, "+PONG\r\n");
	assert_int_equal(set_users(users), 1);
	assert_true(x->close_wanted);
}

/* Who takes the right from himself still hears that it worked. */
static void test_acl_load_is_answered(void **state)
{
	(void)state;
	set_users(users);
	struct wire *x = dial(0), *y = dial(0);
	say(x, "AUTH abc");
	say(y, "AUTH abc");
	forget(x);
	forget(y);
	say(x, "ACL LOAD");
	turn();
	assert_int_equal(w.n_acl_loads, 1);
	assert_int_equal(set_users("user kit on #" ABC " ~k* +@lock"), 2);
	setnodes_done("");
	expect(x, "+OK\r\n");
	assert_true(x->close_wanted && x->flushed);
}

static void test_a_full_node_lets_an_operator_log_in(void **state)
{
	(void)state;
	set_users(users);
	for (unsigned i = 0; i < 3; i++)
		(void)dial(0);
	struct wire *x = dial(0); /* from this machine: in a reserved place */
	say(x, "AUTH default abc");
	expect(x, "+OK\r\n");
	say(x, "HELLO 3 AUTH default abc");
	expect_start(x, "%7");
	say(x, "CLIENT LIST");
	turns(2);
	expect_start(x, "=");
	say(x, "LOCK k v 1000");
	expect_start(x, "-ERR max number of clients");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_auth_with_one_word_and_two),
		TEST(test_auth_where_nobody_has_to_log_in),
		TEST(test_reset_logs_out),
		TEST(test_passwords_are_wiped_from_the_input),
		TEST(test_the_fifth_failure_closes),
		TEST(test_a_stranger_has_ten_seconds),
		TEST(test_a_stranger_is_heard_for_four_kilobytes),
		TEST(test_a_stranger_who_does_not_read_is_closed),
		TEST(test_errors_count_as_unread_answers_too),
		TEST(test_locks_carry_the_user),
		TEST(test_only_who_loses_something_is_closed),
		TEST(test_a_password_is_followed_from_file_to_file),
		TEST(test_a_password_that_has_moved_is_still_revoked),
		TEST(test_waits_end_with_the_right),
		TEST(test_who_is_closed_can_do_nothing_more),
		TEST(test_another_login_ends_what_was_followed),
		TEST(test_another_login_waits_for_what_runs),
		TEST(test_strangers_are_let_in_when_default_opens),
		TEST(test_acl_load_is_answered),
		TEST(test_a_full_node_lets_an_operator_log_in),
	};
	return cmocka_run_group_tests_name("client_login", tests, NULL, NULL);
}
