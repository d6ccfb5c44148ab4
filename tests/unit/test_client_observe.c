/* OBSERVE and UNOBSERVE: pushes, the order of pushes and replies, limits, ends. */
#include "client_world.h"

static struct result seen(enum observed event, const char *value, uint64_t token)
{
	return (struct result){.outcome = OUT_OK,
		.event = (uint8_t)event,
		.value = bytes_str(value),
		.token = token};
}

/* Another thing that happened to a key that is observed. */
static void happen(const char *key, struct result r)
{
	for (unsigned i = w.n_ops; i-- > 0;) {
		if (w.ops[i].op.kind != OP_OBSERVE || strcmp(w.ops[i].key, key) != 0)
			continue;
		r.tag = w.ops[i].op.tag;
		r.kind = OP_OBSERVE;
		client_result(w.ops[i].s, &r);
		return;
	}
	fail_msg("nobody observes %s", key);
}

static struct wire *dial3(unsigned thread)
{
	struct wire *x = dial(thread);
	say(x, "HELLO 3");
	forget(x);
	return x;
}

/* Thread 1 has more than @mib MiB waiting for thread 0: results for a client that has gone. */
static void crowd_mail(size_t mib)
{
	static const uint8_t value[VALUE_MAX_BYTES];
	struct result r = {
		.tag = UINT32_MAX, .kind = OP_READ, .value = bytes_of(value, sizeof value)};
	while (mailbox_overflow_bytes(w.sh[1].mail, 0) <= mib << 20)
		client_result(&w.sh[1], &r);
}

static void drain_mail(void)
{
	while (mailbox_crowded(w.sh[1].mail, 0))
		turn();
	turns(3);
}

static struct wire *observe_across_threads(const char *key)
{
	struct wire *x = dial3(0);
	w.defer = true;
	say(x, with("OBSERVE $", key));
	turn();
	happen(key, seen(OBSERVED_GRANTED, "v", 7));
	turns(2);
	expect_has(x, "+OK");
	forget(x);
	return x;
}

#define PUSH(key, event, value, token)                                                             \
	">5\r\n$7\r\nobserve\r\n$" key "\r\n$" event "\r\n" value "\r\n" token "\r\n"

static void test_observe_needs_pushes_and_keys(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	say(x, "OBSERVE");
	expect(x, "-ERR wrong number of arguments for 'observe' command\r\n");
	say(x, "OBSERVE k");
	expect(x, "-ERR OBSERVE answers with pushes: say HELLO 3 first\r\n");
	say(x, "HELLO 3");
	forget(x);
	say(x, "OBSERVE k @");
	expect_start(x, "-ERR the key is empty");
	say(x, "UNOBSERVE");
	say(x, "UNOBSERVE k");
	expect(x, "+OK\r\n+OK\r\n");
	assert_int_equal(w.n_ops, 0);
}

static void test_observe_tells_the_present_and_then_all(void **state)
{
	(void)state;
	struct wire *x = dial3(0);
	char text[128];
	const char *here = key_of(0, "h"), *there = key_of(1, "t");
	w.defer = true;
	(void)snprintf(text, sizeof text, "OBSERVE %s %s %s", here, there, here);
	queue(x, text);
	queue(x, "PING");
	feed(x);
	turn();
	assert_int_equal(w.n_ops, 2);
	happen(here, seen(OBSERVED_RELEASED, "", 0));
	turns(2);
	expect(x, PUSH("2\r\nh0", "8\r\nreleased", "_", "_"));
	happen(here, seen(OBSERVED_GRANTED, "v", 7));
	happen(here, seen(OBSERVED_UPDATED, "", 7));
	happen(there, seen(OBSERVED_GRANTED, "w", 9));
	turns(2);
	char expected[1024];
	(void)snprintf(expected, sizeof expected,
		PUSH("2\r\nh0", "7\r\ngranted", "$1\r\nv", ":7")
			PUSH("2\r\nh0", "7\r\nupdated", "$0\r\n", ":7") PUSH(
				"%zu\r\n%s", "7\r\ngranted", "$1\r\nw", ":9") "+OK\r\n+PONG\r\n",
		strlen(there), there);
	expect(x, expected);
	happen(there, seen(OBSERVED_EXPIRED, "", 9));
	happen(here, seen(OBSERVED_LOST, "", 0));
	turns(2);
	(void)snprintf(expected, sizeof expected,
		PUSH("2\r\nh0", "4\r\nlost", "_", "_") PUSH("%zu\r\n%s", "7\r\nexpired", "_", ":9"),
		strlen(there), there);
	expect(x, expected);
	/* What is observed already is not begun again. */
	say(x, with("OBSERVE $", there));
	expect(x, "+OK\r\n");
	assert_int_equal(w.n_ops, 2);
}

static void test_observe_between_other_replies(void **state)
{
	(void)state;
	struct wire *x = dial3(0);
	const char *key = key_of(0, "k");
	w.next = seen(OBSERVED_RELEASED, "", 0);
	say(x, with("OBSERVE $", key));
	forget(x);
	w.defer = true;
	queue(x, with("READ $ QUORUM", key));
	queue(x, "PING");
	feed(x);
	happen(key, seen(OBSERVED_GRANTED, "v", 7));
	expect(x, PUSH("2\r\nk0", "7\r\ngranted", "$1\r\nv", ":7"));
	complete(key, (struct result){.outcome = OUT_NULL});
	expect(x, "_\r\n+PONG\r\n");
}

static void test_unobserve_ends_them(void **state)
{
	(void)state;
	struct wire *x = dial3(0);
	struct clients *c = w.sh[0].clients;
	char text[128];
	const char *a = key_of(0, "a"), *b = key_of(0, "b"), *far = key_of(1, "far");
	w.next = seen(OBSERVED_RELEASED, "", 0);
	(void)snprintf(text, sizeof text, "OBSERVE %s %s %s", a, b, far);
	say(x, text);
	turns(3);
	forget(x);
	assert_int_equal(c->observers, 3);
	say(x, with("UNOBSERVE $", a));
	expect(x, "+OK\r\n");
	assert_int_equal(w.cancelled, 1);
	happen(a, seen(OBSERVED_GRANTED, "v", 7)); /* on its way when it was told */
	expect(x, "");
	happen(b, seen(OBSERVED_GRANTED, "v", 7));
	expect_start(x, PUSH("2\r\nb0", "7\r\ngranted", "$1\r\nv", ":7"));
	say(x, "UNOBSERVE");
	turns(2);
	expect(x, "+OK\r\n");
	assert_int_equal(w.cancelled, 3);
	assert_int_equal(c->observers + c->calls_used, 0);
	for (unsigned i = 0; i < 2; i++) {
		say(x, with("OBSERVE $", a));
		say(x, i == 0 ? "RESET" : "HELLO 2");
		assert_int_equal(w.cancelled, 4 + i);
		say(x, "HELLO 3");
		forget(x);
	}
	say(x, with("OBSERVE $", far));
	turns(2);
	hang_up(x);
	turns(2);
	assert_int_equal(w.cancelled, 6);
	assert_int_equal(c->observers + c->calls_used, 0);
}

static void test_observers_are_limited(void **state)
{
	(void)state;
	struct wire *x = dial3(0);
	char text[16];
	w.next = seen(OBSERVED_RELEASED, "", 0);
	for (unsigned i = 0; i < OBSERVERS_MAX; i++) {
		(void)snprintf(text, sizeof text, "OBSERVE k%u", i);
		say(x, text);
		turns(2);
		expect_start(x, ">5");
	}
	say(x, "OBSERVE k0");
	expect(x, "+OK\r\n");
	say(x, "OBSERVE more");
	expect(x, "-LIMIT 1024 observed keys on this connection; use another one\r\n");
	w.next = (struct result){.outcome = OUT_LIMIT, .limit = "observers"};
	struct wire *y = dial3(1);
	say(y, with("OBSERVE $", key_of(0, "k")));
	turns(3);
	expect_start(y, "-LIMIT too many observers on this node");
	assert_int_equal(w.sh[1].clients->observers + w.sh[1].clients->calls_used, 0);
}

static void test_observe_a_slow_reader_is_closed(void **state)
{
	(void)state;
	struct wire *x = dial3(0);
	const char *key = key_of(0, "k");
	static char value[VALUE_MAX_BYTES + 1];
	memset(value, 'v', VALUE_MAX_BYTES);
	w.next = seen(OBSERVED_RELEASED, "", 0);
	say(x, with("OBSERVE $", key));
	for (unsigned i = 0; i < 3000 && !x->close_wanted; i++)
		happen(key, seen(OBSERVED_UPDATED, value, i + 1));
	assert_true(x->close_wanted && !x->flushed);
	assert_int_equal(w.sh[0].clients->closed_slow, 1);
	turns(2);
	assert_int_equal(w.sh[0].clients->observers + w.sh[0].clients->calls_used, 0);
}

/* Danger: a command's own step brings a push, which takes the room that was made for its reply. */
static void test_observe_leaves_room_for_a_reply(void **state)
{
	struct wire *x = dial3(0);
	const char *key = key_of(0, "k");
	w.next = seen(OBSERVED_RELEASED, "", 0);
	say(x, with("OBSERVE $", key));
	for (unsigned i = 0; i < 200; i++) {
		happen(key, seen(OBSERVED_EXPIRED, "", 7));
		assert_true(x->link.out.cap - x->link.out.len >= ERROR_MAX_BYTES);
	}
}

/* Danger: events pile up between threads without bound, and extensions wait behind them. */
static void test_observer_that_is_overrun_hears_lost_and_then_the_state(void **state)
{
	const char *key = key_of(1, "k");
	struct wire *x = observe_across_threads(key);
	char lost[100];
	(void)snprintf(
		lost, sizeof lost, PUSH("%zu\r\n%s", "4\r\nlost", "_", "_"), strlen(key), key);
	for (unsigned round = 0; round < 2; round++) {
		w.cancelled = 0;
		crowd_mail(16);
		happen(key, seen(OBSERVED_UPDATED, "missed", 7));
		clients_work(&w.sh[1]);
		assert_int_equal(w.cancelled, 1); /* even if thread 0 stands still */
		turns(10);
		happen(key, seen(OBSERVED_UPDATED, "behind the gap", 7));
		drain_mail();
		expect(x, round == 0 ? lost : "");
		assert_int_equal(w.cancelled, 2);
	}
	crowd_mail(15);
	happen(key, seen(OBSERVED_GRANTED, "present", 7));
	drain_mail();
	expect_has(x, "present");
}

/* Danger: the client waits for the state for ever. */
static void test_observer_that_cannot_start_anew_is_closed(void **state)
{
	const char *key = key_of(1, "k");
	struct wire *x = observe_across_threads(key);
	log_set_level(LOG_ERROR);
	crowd_mail(16);
	happen(key, seen(OBSERVED_UPDATED, "missed", 7));
	drain_mail();
	happen(key, (struct result){.outcome = OUT_LIMIT, .limit = "observers"});
	turns(3);
	assert_false(x->open);
}

static void test_observers_do_not_keep_an_extension_from_the_mailbox(void **state)
{
	struct wire *holder = dial(1), *late = dial(1);
	char name[16];
	crowd_mail(16);
	for (unsigned i = 0; i < 300; i++) {
		(void)snprintf(name, sizeof name, "k%u-", i);
		queue(holder, with("EXTEND $ v 1000", key_of(0, name)));
	}
	feed(holder);
	for (unsigned i = 0; i < 20; i++)
		clients_work(&w.sh[1]);
	uint32_t away = w.sh[1].clients->away;
	assert_in_range(away, 150, 200); /* 16 KiB */
	crowd_mail(32);
	queue(late, with("EXTEND $ v 1000", key_of(0, "late")));
	feed(late);
	assert_int_equal(w.sh[1].clients->away, away);
}

static void test_crowded_mailbox_starves_no_kind_of_command(void **state)
{
	static const char *const asks[] = {"EXISTS $ other", "OBSERVE $", "SCAN 0 MATCH $"};
	const char *key = key_of(0, "k");
	char line[1000];
	crowd_mail(1);
	for (unsigned i = 0; i < 4; i++) {
		struct wire *x = dial3(1);
		size_t before = mailbox_overflow_bytes(w.sh[1].mail, 0);
		(void)snprintf(line, sizeof line, "EXTEND %s %0600d 1000\r\n", key, 0);
		if (i < 3)
			say(x, with(asks[i], key));
		else
			type_line(x, line);
		assert_true(mailbox_overflow_bytes(w.sh[1].mail, 0) > before);
		hang_up(x);
	}
}

static void test_waits_have_only_their_share_of_a_crowded_mailbox(void **state)
{
	struct wire *x = dial3(1);
	crowd_mail(1);
	for (unsigned i = 0; i < 300; i++)
		queue(x, with("LOCK $ v 1000 WAIT 1000 ASYNC", key_of(0, "k")));
	feed(x);
	for (unsigned i = 0; i < 20; i++)
		clients_work(&w.sh[1]);
	assert_in_range(w.sh[1].clients->calls_used, 100, 200); /* 16 KiB */
}

/* Danger: beside thousands of observers, one turn of 64 changes takes seconds. */
static void test_observe_events_count_as_commands_of_a_turn(void **state)
{
	const char *key = key_of(0, "k");
	struct wire *x = dial(0), *observer = dial3(0);
	w.defer = true;
	say(observer, with("OBSERVE $", key));
	x->s->clients->turn_commands = 0;
	for (unsigned i = 0; i < TURN_COMMANDS_MAX; i++)
		happen(key, seen(OBSERVED_UPDATED, "v", 7));
	assert_int_equal(x->s->clients->turn_commands, TURN_COMMANDS_MAX);
}

static void test_observe_while_the_node_shuts_down(void **state)
{
	(void)state;
	struct wire *x = dial3(0), *y = dial3(0);
	w.next = seen(OBSERVED_RELEASED, "", 0);
	say(x, with("OBSERVE $", key_of(0, "k")));
	forget(x);
	w.defer = true;
	say(y, with("OBSERVE $", key_of(1, "k")));
	w.sh[0].draining = true;
	clients_drain(&w.sh[0]);
	turns(3);
	assert_false(x->open);
	assert_false(y->open);
	expect_start(y, "-NOTREADY "); /* OK says that the state has come */
	assert_int_equal(w.cancelled, 2);
	assert_int_equal(w.sh[0].clients->observers + w.sh[0].clients->calls_used, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_observe_needs_pushes_and_keys),
		TEST(test_observe_tells_the_present_and_then_all),
		TEST(test_observe_between_other_replies),
		TEST(test_unobserve_ends_them),
		TEST(test_observers_are_limited),
		TEST(test_observe_a_slow_reader_is_closed),
		TEST(test_observe_leaves_room_for_a_reply),
		TEST(test_observer_that_is_overrun_hears_lost_and_then_the_state),
		TEST(test_observer_that_cannot_start_anew_is_closed),
		TEST(test_observers_do_not_keep_an_extension_from_the_mailbox),
		TEST(test_crowded_mailbox_starves_no_kind_of_command),
		TEST(test_waits_have_only_their_share_of_a_crowded_mailbox),
		TEST(test_observe_events_count_as_commands_of_a_turn),
		TEST(test_observe_while_the_node_shuts_down),
	};
	return cmocka_run_group_tests_name("client_observe", tests, NULL, NULL);
}
