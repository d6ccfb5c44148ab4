/* Connections that end while commands are under way. */
#include "client_world.h"

#define DRAINING "-NOTREADY this node is shutting down; use another\r\n"

static const struct result refused = {.outcome = OUT_HELD};

static void end_input(struct wire *x)
{
	client_ended(x->s, &x->link);
}

static void stop_node(void)
{
	w.sh[0].cfg.engine.attempt_ms = 1000;
	w.sh[0].draining = true;
	assert_false(clients_drain(&w.sh[0]));
}

/* ---- by the client ---- */

static void test_ending_waits_for_answers(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, with("LOCK $ v 10", key));
	end_input(x);
	assert_false(x->close_wanted);
	complete(key, granted);
	expect_has(x, "valid-ms");
	assert_true(x->close_wanted && x->flushed);
}

/* Plain lines run one after another: the rest waits while the first is under way. */
static void test_ending_runs_what_was_kept(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *a = key_of(0, "a"), *b = key_of(0, "b");
	char text[100];
	w.defer = true;
	(void)snprintf(text, sizeof text, "RELEASE %s v\r\nRELEASE %s v\r\nRELEA", a, b);
	type_line(x, text);
	assert_null(op_on(b));
	end_input(x);
	complete(a, granted);
	turn();
	assert_non_null(op_on(b));
	assert_false(x->close_wanted);
	complete(b, granted);
	turn(); /* half a command follows */
	assert_false(x->open);
}

/* A wait that begins then is one try, and what is answered at once does not end the rest. */
static void test_ending_runs_all_that_was_kept(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *a = key_of(0, "a"), *b = key_of(0, "b");
	char text[100];
	w.defer = true;
	(void)snprintf(text, sizeof text,
		"RELEASE %s v\r\nLOCK %s v 10 WAIT 1000\r\nGET %s\r\nGET %s\r\n", a, b, a, a);
	type_line(x, text);
	end_input(x);
	complete(a, granted);
	turn();
	assert_int_equal(op_on(b)->op.wait_ms, 0);
	w.defer = false;
	complete(b, refused);
	turn();
	assert_int_equal(w.n_ops, 4);
	assert_false(x->open);
}

static void test_ending_ends_waits_with_an_answer(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *held = key_of(0, "held"), *free = key_of(0, "free"), *far = key_of(1, "far");
	w.defer = true;
	queue(x, with("LOCK $ v 10 WAIT 1000", held));
	queue(x, with("LOCK $ v 10 WAIT 1000", free));
	queue(x, with("WAITFOR $ 1000", far));
	feed(x);
	turn();
	end_input(x);
	turn();
	assert_int_equal(w.ended_waits, 3);
	assert_int_equal(w.cancelled, 0);
	complete(held, refused);
	expect(x, "-NOTREADY the connection is ending, so this waits no longer; ask again and keep "
		  "the connection open until the answer\r\n");
	/* An attempt that was under way has its usual end. */
	complete(free, granted);
	expect_has(x, "valid-ms");
	assert_false(x->close_wanted);
	complete(far, (struct result){.outcome = OUT_NULL});
	turns(2);
	expect_has(x, "-NOTREADY");
	assert_false(x->open);
}

/* Danger: a waiter that has exited gets the lock, and the key is shut for its lease. */
static void test_ending_long_after_the_request_takes_back_a_grant(void **state)
{
	w.defer = true;
	for (unsigned i = 0; i < 4; i++) {
		struct wire *x = dial(0);
		const char *key = key_of(i % 2, "k");
		say(x, "HELLO 3");
		say(x, with(i < 2 ? "LOCK $ v 10 WAIT 1000" : "LOCK $ v 10 WAIT 1000 ASYNC", key));
		turns(2);
		pass_ms(200);
		end_input(x);
		turns(2);
		assert_int_equal(w.cancelled, i + 1);
		expect_has(x, "-NOTREADY the connection is ending");
		assert_false(x->open);
		complete(key, granted);
		turns(2);
		assert_int_equal(w.taken, 0);
	}
}

static void test_ending_cancels_only_old_waits_of_a_client_that_closes(void **state)
{
	struct wire *x = dial(0), *stays = dial(0);
	w.defer = true;
	say(stays, with("LOCK $ v 10 WAIT 1000", key_of(0, "a")));
	say(x, "HELLO 3");
	say(x, with("LOCK $ v 10 WAIT 1000 ASYNC", key_of(0, "b")));
	pass_ms(200);
	say(x, with("LOCK $ v 10 WAIT 1000 ASYNC", key_of(0, "c")));
	say(x, with("LOCK $ v 10 WAIT 1000", key_of(0, "d")));
	end_input(x);
	stop_node();
	assert_int_equal(w.cancelled, 1);
	assert_int_equal(w.ended_waits, 3);
}

static void test_ending_broken_connection_gets_nothing_new(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *a = key_of(0, "a"), *b = key_of(0, "b"), *c = key_of(0, "c");
	char text[200];
	w.defer = true;
	(void)snprintf(text, sizeof text,
		"LOCK %s v 10 WAIT 1000\r\nLOCK %s v 10\r\nRELEASE %s v\r\n", a, b, c);
	type_line(x, text);
	x->link.unheard = true;
	end_input(x);
	assert_int_equal(w.cancelled, 1);
	turns(2);
	assert_null(op_on(b));
	assert_non_null(op_on(c));
	complete(c, granted);
	assert_true(x->close_wanted);
}

static void test_ending_broken_connection_leaves_its_lines(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	w.defer = true;
	say(x, "HELLO 3");
	say(x, with("LOCK $ v 10 WAIT 1000 ASYNC", key_of(0, "k")));
	x->link.unheard = true;
	end_input(x);
	assert_int_equal(w.cancelled, 1);
	assert_int_equal(w.ended_waits, 0);
	assert_true(x->close_wanted);
}

/* Danger: the grant of its first wait is taken back, and goes to its second one for a whole lease.
 */
static void test_ending_connection_leaves_its_first_place_last(void **state)
{
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, "HELLO 3");
	say(x, with("LOCK $ a 10 WAIT 1000 ASYNC", key));
	uint64_t first = op_on(key)->op.tag;
	say(x, with("LOCK $ b 10 WAIT 1000 ASYNC", key));
	say(x, "QUIT");
	assert_int_equal(w.cancelled, 2);
	assert_int_equal(w.cancel_tag, first);
}

/* The same, with a plain wait behind it. */
static void test_ending_closed_connection_leaves_its_first_place_last(void **state)
{
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, "HELLO 3");
	say(x, with("LOCK $ a 10 WAIT 1000 ASYNC", key));
	uint64_t first = op_on(key)->op.tag;
	say(x, with("LOCK $ b 10 WAIT 1000", key));
	client_drop(x->s, x->link.user, false);
	turns(2);
	assert_int_equal(w.cancelled, 2);
	assert_int_equal(w.cancel_tag, first);
}

/* The same, where the client resets the connection, or has given up and closes it. */
static void test_ending_client_leaves_its_first_place_last(void **state)
{
	static const char *const seconds[] = {
		"LOCK $ b 10 WAIT 9000", "LOCK $ b 10 WAIT 9000 ASYNC"};
	const char *key = key_of(0, "k");
	w.defer = true;
	for (unsigned i = 0; i < 4; i++) {
		struct wire *x = dial(0);
		w.cancelled = 0;
		say(x, "HELLO 3");
		say(x, with("LOCK $ a 10 WAIT 9000 ASYNC", key));
		uint64_t first = op_on(key)->op.tag;
		say(x, with(seconds[i / 2], key));
		pass_ms(300);
		x->link.unheard = i % 2 == 0;
		end_input(x);
		turns(2);
		assert_int_equal(w.cancelled, 2);
		assert_int_equal(w.cancel_tag, first);
	}
}

/* ---- by a loss of power: nothing is heard any more ---- */

/* A wait of 3 seconds ends with a grant, and the client's machine was heard @silent_ms ago. */
static const char *result_after_silence(
	struct wire **ret, unsigned thread, uint64_t silent_ms, struct result grant)
{
	struct wire *x = *ret = dial(0);
	const char *key = key_of(thread, "k");
	w.defer = true;
	say(x, with("LOCK $ v 100 WAIT 100000", key));
	assert_false(x->probed);
	turns(2);
	pass_ms(3000);
	turns(2);
	assert_true(x->probed);
	x->silent_ns = silent_ms * 1000000;
	op_on(key)->op.receipt = true; /* as the engine wants it after such a time */
	grant.elapsed_ns = UINT64_C(3000) * 1000000;
	complete(key, grant);
	turns(3);
	return key;
}

static const char *grant_after_silence(struct wire **ret, unsigned thread, uint64_t silent_ms)
{
	struct result grant = granted;
	grant.valid_ms += 3000; /* it counts from the request */
	return result_after_silence(ret, thread, silent_ms, grant);
}

/* A grant that is held back is looked at every 20 ms. */
static void next_look(void)
{
	pass_ms(21);
	turns(3);
}

static void test_ending_living_waiter_is_answered_at_once(void **state)
{
	(void)state;
	for (unsigned thread = 0; thread < 2; thread++) {
		struct wire *x;
		w.taken = 0;
		(void)grant_after_silence(&x, thread, 900);
		expect_has(x, "valid-ms");
		turns(1);
		assert_int_equal(w.taken, 1);
		/* Nobody asks a connection that does not wait. */
		pass_ms(1000);
		turns(1);
		assert_false(x->probed);
	}
}

static void test_ending_silent_waiter_is_answered_when_heard(void **state)
{
	(void)state;
	for (unsigned thread = 0; thread < 2; thread++) {
		struct wire *x;
		w.taken = 0;
		(void)grant_after_silence(&x, thread, 2500);
		pass_ms(400);
		turns(2);
		expect(x, "");
		assert_int_equal(w.taken, 0);
		x->silent_ns = 0;
		next_look();
		expect_has(x, "valid-ms");
		assert_int_equal(w.taken, 1);
	}
}

/* Danger: a waiter that comes back is told of a lock that another client holds by then. */
static void test_ending_silent_waiter_gets_no_old_grant(void **state)
{
	for (unsigned thread = 0; thread < 2; thread++) {
		struct wire *x;
		w.taken = w.regrants = 0;
		const char *key = grant_after_silence(&x, thread, 2500);
		pass_ms(granted.valid_ms / 2);
		x->silent_ns = 0;
		next_look();
		expect(x, "");
		assert_int_equal(w.regrants, 1);
		w.ops[w.n_ops - 1].used = true;
		complete(key, granted);
		turns(3);
		expect_has(x, "valid-ms");
		assert_int_equal(w.taken, 1);
	}
}

/* The allowance for drift in a long wait may be more than a short lease. Danger: each grant looks
 * too old, and the waiter takes the key again and again. */
static void test_ending_living_waiter_gets_its_first_grant(void **state)
{
	struct wire *x;
	(void)result_after_silence(&x, 0, 900, granted);
	expect_has(x, "valid-ms");
	assert_int_equal(w.regrants, 0);
}

/* Danger: the engine has ignored the end of that wait, and a new attempt outlasts the stop. */
static void test_ending_old_grant_is_given_back_at_a_stop(void **state)
{
	struct wire *x;
	(void)grant_after_silence(&x, 0, 2500);
	pass_ms(granted.valid_ms);
	x->silent_ns = 0;
	stop_node();
	next_look();
	expect(x, DRAINING);
	assert_int_equal(w.regrants, 0);
	assert_int_equal(w.cancelled, 1);
}

/* Danger: each loop makes a system call for each grant, and all clients of the thread wait. */
static void test_ending_many_held_grants_take_few_looks(void **state)
{
	enum { GRANTS = 2000, LOOPS = 100 };
	struct wire *x = dial(0);
	w.defer = true;
	say(x, "HELLO 3");
	for (unsigned i = 0; i < GRANTS; i++) {
		say(x, with("LOCK $ v 100 WAIT 100000 ASYNC", key_of(0, "k")));
		turn();
		forget(x);
	}
	pass_ms(3000);
	x->silent_ns = UINT64_C(3000) * 1000000;
	for (unsigned i = 0; i < GRANTS; i++) {
		op_on(key_of(0, "k"))->op.receipt = true;
		complete(key_of(0, "k"), granted);
	}
	turn();
	w.looks = 0;
	for (unsigned i = 0; i < LOOPS; i++) {
		pass_ms(1);
		turn();
	}
	assert_in_range(w.looks, GRANTS, 32 * LOOPS);
}

static void test_ending_dead_waiter_gets_nothing(void **state)
{
	(void)state;
	log_set_level(LOG_ERROR);
	for (unsigned thread = 0; thread < 2; thread++) {
		struct wire *x;
		w.taken = w.cancelled = 0;
		(void)grant_after_silence(&x, thread, 3000);
		assert_true(x->open);
		pass_ms(2200);
		x->silent_ns = UINT64_C(5200) * 1000000;
		turns(3);
		assert_false(x->open);
		expect(x, "");
		assert_int_equal(w.taken, 0);
		assert_int_equal(w.cancelled, 1);
	}
}

static struct wire *silent_waiter(unsigned thread, const char *key, uint64_t silent_ms)
{
	struct wire *x = dial(thread);
	say(x, with("LOCK $ v 100 WAIT 100000", key));
	x->silent_ns = silent_ms * 1000000;
	return x;
}

static void pass_seconds(unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		pass_ms(1000);
		turns(2);
	}
}

/* Danger: each dead waiter holds up the living for a grant and its ABORT. */
static void test_ending_dead_waiters_of_a_key_leave_together(void **state)
{
	struct wire *first;
	w.sh[0].cfg.max_clients = 4;
	log_set_level(LOG_ERROR);
	const char *key = grant_after_silence(&first, 0, 3000);
	struct wire *dead = silent_waiter(0, key, 5000), *suspect = silent_waiter(0, key, 3000);
	struct wire *elsewhere = silent_waiter(0, "another", 5000);
	pass_seconds(5);
	assert_true(dead->open);
	first->silent_ns = dead->silent_ns;
	next_look();
	assert_false(first->open || dead->open);
	assert_int_equal(w.cancelled, 2);
	assert_true(suspect->open && elsewhere->open);
	/* Nobody holds up this key any more. */
	suspect->silent_ns = elsewhere->silent_ns;
	pass_seconds(2);
	assert_true(suspect->open);
}

/* Danger: the same for each thread, and for each client that waits for several keys. */
static void test_ending_dead_waiters_leave_wherever_they_are(void **state)
{
	struct wire *first, *several = dial(1);
	log_set_level(LOG_ERROR);
	const char *key = grant_after_silence(&first, 0, 3000);
	struct wire *plain = silent_waiter(1, key, 5000);
	say(several, "HELLO 3");
	say(several, with("LOCK $ v 100 WAIT 100000 ASYNC", key));
	say(several, "LOCK another v 100 WAIT 100000 ASYNC");
	pass_seconds(5);
	first->silent_ns = several->silent_ns = plain->silent_ns;
	next_look();
	assert_false(plain->open);
	assert_false(several->open);
}

/* Danger: the key stays shut for a suspect although the operator has ended its connection. */
static void test_ending_killed_suspect_gives_its_grant_back(void **state)
{
	struct wire *x;
	(void)grant_after_silence(&x, 0, 2500);
	say(dial(0), "CLIENT KILL ID 100");
	turn();
	next_look();
	expect_start(x, "-NOTREADY");
	assert_int_equal(w.taken, 0);
	assert_int_equal(w.cancelled, 1);
}

/* Danger: the loop sleeps over each grant that is given to the next of many dead waiters. */
static void test_ending_new_grant_is_looked_at_before_the_loop_sleeps(void **state)
{
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, with("LOCK $ v 100 WAIT 100000", key));
	pass_ms(3000);
	turns(2);
	x->silent_ns = UINT64_C(3000) * 1000000;
	op_on(key)->op.receipt = true;
	complete(key, granted);
	assert_true(clients_wait_ns(x->s) == 0);
	turn();
	expect(x, "");
	assert_true(clients_wait_ns(x->s) > 0);
}

/* Until the fourth probe can have its answer, and for more than two seconds under probes. */
static void test_ending_silent_waiter_has_time_to_be_heard(void **state)
{
	(void)state;
	struct wire *x;
	log_set_level(LOG_ERROR);
	(void)grant_after_silence(&x, 0, 4200);
	pass_ms(2500);
	turns(2);
	assert_true(x->open);

	x = dial(0);
	const char *key = key_of(0, "other");
	say(x, with("LOCK $ v 100 WAIT 100000", key));
	pass_ms(5000);
	x->silent_ns = UINT64_C(5000) * 1000000;
	op_on(key)->op.receipt = true;
	complete(key, granted);
	turns(2);
	assert_true(x->open && x->probed);
	pass_ms(2200);
	turns(2);
	assert_false(x->open);
}

/* A command that was received long ago says nothing of the machine when it begins. */
static void test_ending_kept_input_is_no_sign_of_life(void **state)
{
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, with("LOCK $ a 100 WAIT 3000", key));
	say(x, with("LOCK $ b 100 WAIT 100000", key));
	pass_ms(3000);
	x->silent_ns = UINT64_C(3000) * 1000000;
	complete(key, (struct result){.outcome = OUT_NULL});
	turns(2);
	forget(x);
	assert_true(op_on(key)->op.receipt); /* also if it is granted at once */
	complete(key, granted);
	turns(2);
	expect(x, "");
	assert_int_equal(w.taken, 0);
}

/* Danger: neither the time before it begins nor its own wait is long enough to raise a doubt. */
static void test_ending_silence_counts_from_the_request(void **state)
{
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, with("LOCK $ a 100 WAIT 1900", key));
	say(x, with("LOCK $ b 100 WAIT 100000", key));
	pass_ms(1900);
	complete(key, (struct result){.outcome = OUT_NULL});
	turns(2);
	forget(x);
	pass_ms(1900);
	x->silent_ns = UINT64_C(3800) * 1000000;
	complete(key, granted);
	turns(2);
	expect(x, "");
}

/* ---- by CLIENT KILL ---- */

static void test_ending_killed_client_is_answered(void **state)
{
	(void)state;
	struct wire *x = dial(0), *killer = dial(0);
	const char *key = key_of(0, "k"), *line = key_of(0, "line");
	w.defer = true;
	queue(x, with("RELEASE $ v", key));
	queue(x, with("LOCK $ v 10 WAIT 1000", line));
	feed(x);
	say(killer, "CLIENT KILL ID 100");
	turns(3);
	expect(killer, ":1\r\n");
	assert_true(x->deaf);
	assert_false(x->close_wanted);
	complete(line, refused);
	complete(key, granted);
	expect_has(x, "token");
	expect_has(x, "-NOTREADY the connection is ending");
	assert_true(x->close_wanted && x->flushed);
}

static void test_ending_kill_after_a_half_close_drops_no_release(void **state)
{
	struct wire *x = dial(0), *killer = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, with("EXTEND $ v 100", key));
	say(x, with("RELEASE $ v", key));
	end_input(x);
	say(killer, "CLIENT KILL ID 100");
	turns(3);
	complete(key, granted);
	turn();
	assert_non_null(op_on(key));
}

/* Danger: its answers pile up to the output limit, and its last commands are lost. */
static void test_ending_half_closed_client_may_read_slowly_until_it_is_killed(void **state)
{
	struct wire *x = dial(0), *killer = dial(0);
	w.sh[0].cfg.output_soft_bytes = 5;
	type_line(x, "PING\r\nPING\r\nPING\r\n");
	end_input(x);
	turns(2);
	expect(x, "+PONG\r\n");
	turns(2);
	assert_true(x->link.paused);
	say(killer, "CLIENT KILL ID 100");
	turns(3);
	expect(x, "+PONG\r\n+PONG\r\n");
}

static void test_ending_killed_twice_is_closed(void **state)
{
	(void)state;
	struct wire *x = dial(0), *killer = dial(0);
	w.defer = true;
	say(x, with("RELEASE $ v", key_of(0, "k")));
	say(killer, "CLIENT KILL ID 100");
	turns(3);
	assert_true(x->open);
	say(killer, "CLIENT KILL ID 100");
	turns(3);
	assert_false(x->open);
}

/* ---- with the node ---- */

static void test_ending_node_finishes_what_runs(void **state)
{
	(void)state;
	struct wire *x = dial(0), *idle = dial(0);
	const char *wait = key_of(0, "wait"), *line = key_of(0, "line"), *lock = key_of(0, "lock");
	w.defer = true;
	pass_ms(2000);
	queue(x, with("WAITFOR $ 1000", wait));
	queue(x, with("LOCK $ v 10 WAIT 1000", line));
	queue(x, with("LOCK $ v 10", lock));
	feed(x);
	stop_node();
	assert_true(idle->close_wanted && idle->flushed);
	assert_int_equal(w.ended_waits, 2);
	complete(wait, (struct result){.outcome = OUT_NULL});
	complete(line, refused);
	expect(x, DRAINING DRAINING);
	complete(lock, granted);
	expect_has(x, "valid-ms");
	forget(x);
	assert_false(clients_drain(&w.sh[0]));
	assert_false(x->close_wanted);

	/* Its client gives back what it has, and gets nothing new. */
	say(x, with("RELEASE $ v", lock));
	complete(lock, granted);
	expect_has(x, "commits");
	forget(x);
	say(x, with("LOCK $ v 10", lock));
	expect(x, DRAINING);
	assert_null(op_on(lock));
	say(x, "SETNODES MASTERS 1 2");
	expect(x, DRAINING);
	say(x, "HELLO 3");
	forget(x);
	say(x, "OBSERVE k");
	expect(x, DRAINING);
}

/* One that always has something to say is told the end in half of the time. */
static void test_ending_node_parts_from_a_busy_client(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	say(x, "PING");
	stop_node();
	for (unsigned ms = 0; ms < 500; ms += 20) {
		assert_false(x->parted);
		pass_ms(20);
		say(x, "PING");
		assert_false(clients_drain(&w.sh[0]));
	}
	assert_true(x->parted);
}

static void test_ending_node_hears_last_words(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, "PING");
	forget(x);
	stop_node();
	assert_false(x->parted);
	pass_ms(50);
	assert_false(clients_drain(&w.sh[0]));
	assert_true(x->parted);
	/* It crossed the end of the stream. */
	say(x, with("RELEASE $ v", key));
	assert_non_null(op_on(key));
	end_input(x);
	assert_false(x->close_wanted);
	complete(key, granted);
	assert_true(x->close_wanted);
	turn();
	/* The last one has gone since the last look: the shard must not sleep through that. */
	assert_true(clients_drain_wait_ns(&w.sh[0]) < UINT64_MAX);
	assert_true(clients_drain(&w.sh[0]));
	assert_true(clients_drain_wait_ns(&w.sh[0]) == UINT64_MAX);
}

static void test_ending_node_waits_a_bounded_time(void **state)
{
	(void)state;
	struct wire *x = dial(0), *silent = dial(0);
	w.defer = true;
	say(x, with("RELEASE $ v", key_of(0, "k")));
	stop_node();
	pass_ms(50);
	assert_false(clients_drain(&w.sh[0]));
	pass_ms(100);
	assert_false(clients_drain(&w.sh[0]));
	assert_true(silent->close_wanted);
	assert_false(x->close_wanted);
	pass_ms(850);
	assert_false(clients_drain(&w.sh[0]));
	assert_true(x->close_wanted);
}

static void test_ending_slow_reader_is_no_reason_to_stop(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	w.sh[0].cfg.output_soft_bytes = 5;
	say(x, "PING");
	say(x, with("RELEASE $ v", key));
	assert_true(x->link.paused);
	stop_node();
	turns(2);
	assert_non_null(op_on(key));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_ending_waits_for_answers),
		TEST(test_ending_runs_what_was_kept),
		TEST(test_ending_ends_waits_with_an_answer),
		TEST(test_ending_long_after_the_request_takes_back_a_grant),
		TEST(test_ending_cancels_only_old_waits_of_a_client_that_closes),
		TEST(test_ending_broken_connection_gets_nothing_new),
		TEST(test_ending_living_waiter_is_answered_at_once),
		TEST(test_ending_silent_waiter_is_answered_when_heard),
		TEST(test_ending_silent_waiter_gets_no_old_grant),
		TEST(test_ending_living_waiter_gets_its_first_grant),
		TEST(test_ending_old_grant_is_given_back_at_a_stop),
		TEST(test_ending_many_held_grants_take_few_looks),
		TEST(test_ending_dead_waiter_gets_nothing),
		TEST(test_ending_new_grant_is_looked_at_before_the_loop_sleeps),
		TEST(test_ending_killed_client_is_answered),
		TEST(test_ending_kill_after_a_half_close_drops_no_release),
		TEST(test_ending_half_closed_client_may_read_slowly_until_it_is_killed),
		TEST(test_ending_killed_twice_is_closed),
		TEST(test_ending_node_finishes_what_runs),
		TEST(test_ending_node_hears_last_words),
		TEST(test_ending_node_waits_a_bounded_time),
		TEST(test_ending_slow_reader_is_no_reason_to_stop),
		TEST(test_ending_runs_all_that_was_kept),
		TEST(test_ending_dead_waiters_of_a_key_leave_together),
		TEST(test_ending_dead_waiters_leave_wherever_they_are),
		TEST(test_ending_killed_suspect_gives_its_grant_back),
		TEST(test_ending_silent_waiter_has_time_to_be_heard),
		TEST(test_ending_kept_input_is_no_sign_of_life),
		TEST(test_ending_silence_counts_from_the_request),
		TEST(test_ending_broken_connection_leaves_its_lines),
		TEST(test_ending_connection_leaves_its_first_place_last),
		TEST(test_ending_closed_connection_leaves_its_first_place_last),
		TEST(test_ending_client_leaves_its_first_place_last),
		TEST(test_ending_node_parts_from_a_busy_client),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
