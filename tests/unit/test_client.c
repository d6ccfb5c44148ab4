/* Connections of a shard: order of replies, limits, ends. */
#include "client_world.h"

/* ---- order ---- */

static void test_client_replies_in_request_order(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *a = key_of(0, "a");
	const char *b = key_of(0, "b");
	w.defer = true;
	queue(x, with("LOCK $ v 1000", a));
	queue(x, with("SET $ v NX PX 1000", b));
	queue(x, "PING");
	queue(x, "NOSUCH x");
	feed(x);
	assert_int_equal(w.n_ops, 2);
	complete(b, granted);
	expect(x, "");
	complete(a, granted);
	expect(x, "*10\r\n$5\r\ntoken\r\n:77\r\n$8\r\nvalid-ms\r\n:990\r\n$6\r\nquorum\r\n:2\r\n"
		  "$5\r\nvotes\r\n:3\r\n$7\r\ncommits\r\n:2\r\n+OK\r\n+PONG\r\n"
		  "-ERR unknown command 'NOSUCH', with args beginning with: 'x' \r\n");
	say(x, "PING");
	expect(x, "+PONG\r\n");
}

static void test_client_same_key_waits_for_the_first(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *a = key_of(0, "a");
	const char *b = key_of(0, "b");
	w.defer = true;
	queue(x, with("SET $ v NX PX 1000", b));
	queue(x, with("SET $ v NX PX 1000", a));
	queue(x, with("DELIFEQ $ v", a));
	queue(x, with("GET $", b));
	feed(x);
	assert_int_equal(w.n_ops, 2);
	assert_true(x->link.paused);
	turn();
	assert_int_equal(w.n_ops, 2);
	complete(a, granted);
	assert_int_equal(w.n_ops, 2); /* not from inside a result */
	assert_true(clients_wait_ns(x->s) == 0);
	turn();
	assert_int_equal(w.n_ops, 3);
	assert_int_equal(op_on(a)->op.kind, OP_RELEASE);
	complete(a, granted);
	complete(b, granted);
	turn();
	complete(b, (struct result){.outcome = OUT_OK, .value = bytes_str("v")});
	expect(x, "+OK\r\n+OK\r\n:1\r\n$1\r\nv\r\n");
}

static void test_client_key_of_other_thread(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *key = key_of(1, "far");
	say(x, "CLIENT SETNAME me");
	forget(x);
	w.sh[1].now.fast = 900000;
	w.next.value = bytes_str("value");
	w.next.client = bytes_str("cli");
	queue(x, with("LOCK $ value 1000 WAIT 50 IDEMPOTENT", key));
	queue(x, with("UPDATE $ value new TOKEN 9", key_of(1, "other")));
	queue(x, with("GET $", key_of(1, "third")));
	feed(x);
	assert_int_equal(w.n_ops, 0);
	turns(2);
	assert_int_equal(w.n_ops, 3);
	const struct op_request *op = &w.ops[0].op;
	assert_ptr_equal(w.ops[0].s, &w.sh[1]);
	assert_true(op->wait && op->idempotent && !op->keeps_ballot && op->wait_ms == 50 &&
		    op->ttl_ms == 1000);
	assert_int_equal(op->asked_fast_ns, 900000);
	assert_int_equal(op->client.len, 2);
	assert_int_equal(w.ops[1].op.new_value.len, 3);
	assert_true(w.ops[1].op.has_token && w.ops[1].op.token == 9);
	turns(2);
	expect_has(x, "*10\r\n$5\r\ntoken\r\n:77");
	expect_has(x, ":2\r\n$5\r\nvalue\r\n");
}

/* A packet for the answer from here and one for that from the other thread would cost more than
 * both operations. */
static void test_client_answers_of_two_threads_leave_together(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	queue(x, with("SET $ v NX PX 1000", key_of(0, "here")));
	queue(x, with("SET $ v NX PX 1000", key_of(1, "there")));
	feed(x);
	assert_int_equal(x->link.out.len, 5);
	assert_false(x->link.dirty);
	turns(2);
	assert_true(x->link.dirty);
	expect(x, "+OK\r\n+OK\r\n");
}

static void test_client_answers_wait_for_a_slow_thread_not_long(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *there = key_of(1, "there");
	queue(x, with("SET $ v NX PX 1000", key_of(0, "here")));
	queue(x, with("SET $ v NX PX 1000", there));
	feed(x);
	w.defer = true;
	turns(2);
	assert_false(x->link.dirty);
	assert_true(clients_wait_ns(x->s) <= 200000);
	pass_ms(1);
	turn();
	assert_true(x->link.dirty);
	expect(x, "+OK\r\n");
	complete(there, (struct result){.outcome = OUT_OK});
	turns(2);
	expect(x, "+OK\r\n");
}

static void test_client_pending_replies_are_bounded(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	char text[64];
	enum { N = PENDING_MAX + 50 };
	x->s->clients->calls_max = 4 * PENDING_MAX;
	w.defer = true;
	for (unsigned i = 0; i < N; i++) {
		(void)snprintf(text, sizeof text, "SET %s%u v NX PX 1000", "key", i);
		queue(x, text);
	}
	queue(x, "PING");
	feed(x);
	turns(2 * N / TURN_COMMANDS_MAX);
	assert_int_equal(w.n_ops, PENDING_MAX);
	for (unsigned round = 0; round < 2; round++) {
		for (unsigned i = w.n_ops; i-- > 0;)
			if (w.ops[i].used)
				complete(w.ops[i].key, granted);
		turns(8);
	}
	assert_int_equal(w.n_ops, N);
	turns(4);
	assert_int_equal(x->link.out.len, N * 5 + 7);
}

static void test_client_gives_a_long_ring_back(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	struct client_conn *conn = x->link.user;
	char text[64];
	w.defer = true;
	for (unsigned i = 0; i < 600; i++) {
		(void)snprintf(text, sizeof text, "SET key%u v NX PX 1000", i);
		queue(x, text);
	}
	feed(x);
	turns(40);
	assert_int_equal(conn->slots_cap, 1024);
	for (unsigned i = w.n_ops; i-- > 0;)
		complete(w.ops[i].key, granted);
	turns(4);
	assert_int_equal(x->link.out.len, 600 * 5);
	assert_int_equal(conn->slots_cap, 0);
	w.defer = false;
	forget(x);
	say(x, "SET again v NX PX 1000");
	turns(2);
	expect(x, "+OK\r\n");
}

static void test_client_deep_pipeline_leaves_room_for_others(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	struct wire *y = dial(0);
	char text[64];
	enum { MANY = 400, CALLS = 300 };
	x->s->clients->calls_max = CALLS;
	w.defer = true;
	for (unsigned i = 0; i < MANY; i++) {
		(void)snprintf(text, sizeof text, "SET key%u v NX PX 1000", i);
		queue(x, text);
	}
	feed(x);
	turns(40);
	assert_int_equal(x->s->clients->calls_used, CALLS / 2 + 1);
	w.defer = false;
	say(y, with("SET $ v NX PX 1000", key_of(0, "other")));
	expect(y, "+OK\r\n");
	for (unsigned i = 0; i < CALLS / 2 + 1; i++)
		complete(w.ops[i].key, granted);
	turns(40);
	assert_int_equal(x->link.out.len, MANY * 5);
}

static void test_client_in_flight_limit_is_told(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	x->s->clients->calls_max = 1;
	w.defer = true;
	const char *a = key_of(0, "a");
	queue(x, with("GET $", a));
	queue(x, with("GET $", key_of(0, "b")));
	queue(x, "EXISTS a b");
	feed(x);
	complete(a, (struct result){.outcome = OUT_NULL});
	turn();
	expect_start(x, "$-1\r\n-LIMIT 1 commands in flight");
}

/* Danger: an operator looks for a flood of commands while the machine lacks memory. */
static void test_client_without_memory_for_a_call_hears_so(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	struct clients *c = x->s->clients;
	uint32_t chunks_max = c->chunks_max;
	c->chunks_max = 0; /* add_chunk() fails as if calloc() had */
	queue(x, with("GET $", key_of(0, "a")));
	feed(x);
	expect_start(x, "-LIMIT this node is out of memory");
	c->chunks_max = chunks_max;
}

static void test_client_crowded_mailbox_holds_input(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	char value[4001];
	memset(value, 'v', 4000);
	value[4000] = '\0';
	enum { N = 60 };
	char name[16];
	for (unsigned i = 0; i < N; i++) {
		(void)snprintf(name, sizeof name, "%c%u-", 'a' + (int)(i % 20), i);
		const char *key = key_of(1, name);
		struct bytes argv[] = {bytes_str("SET"), bytes_str(key), bytes_str(value),
			bytes_str("NX"), bytes_str("PX"), bytes_str("1000")};
		assert_int_equal(resp_command(&x->in, 6, argv), 0);
	}
	/* Only the mailbox may stop it, not the turn's bytes. */
	while (x->in.len > 0 && !mailbox_crowded(x->s->mail, 1)) {
		feed(x);
		clients_work(x->s);
	}
	size_t left = x->in.len;
	assert_true(left > 4000);
	clients_work(x->s);
	assert_int_equal(x->in.len, left);
	assert_true(clients_wait_ns(x->s) == 0);
	turns(20);
	assert_int_equal(x->link.out.len, N * 5);
}

/* ---- limits and ends ---- */

static void test_client_gone_cancels_what_waits(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *here = key_of(0, "here");
	const char *there = key_of(1, "there");
	const char *plain = key_of(0, "plain");
	w.defer = true;
	queue(x, with("LOCK $ v 10 WAIT 1000", here));
	queue(x, with("WAITFOR $ 1000", there));
	queue(x, with("LOCK $ v 10", plain));
	feed(x);
	turn();
	assert_int_equal(w.n_ops, 3);
	hang_up(x);
	assert_int_equal(w.cancelled, 1);
	turns(2);
	assert_int_equal(w.cancelled, 2);
	assert_true(w.cancel_tag == op_on(there)->op.tag);
	assert_int_equal(w.sh[0].clients->calls_used, 1);
	/* Late results of the cancelled and of the orphan. */
	struct wire *y = dial(0);
	complete(here, granted);
	complete(there, granted);
	turns(2);
	complete(plain, granted);
	assert_int_equal(w.sh[0].clients->calls_used, 0);
	expect(y, "");
}

static void test_client_late_result_meets_no_newer_call(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, with("WAITFOR $ 1000", key));
	uint64_t old = op_on(key)->op.tag;
	hang_up(x);
	struct wire *y = dial(0);
	say(y, with("WAITFOR $ 1000", key));
	assert_true(op_on(key)->op.tag != old);
	struct result late = {.tag = old, .outcome = OUT_OK};
	client_result(&w.sh[0], &late);
	expect(y, "");
	complete(key, (struct result){.outcome = OUT_NULL});
	expect(y, "$-1\r\n");
}

static void test_client_waits_per_connection_are_limited(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	char text[64];
	w.defer = true;
	for (unsigned i = 0; i < WAITS_MAX + 1; i++) {
		(void)snprintf(text, sizeof text, "WAITFOR key%u 1000", i);
		queue(x, text);
	}
	feed(x);
	turns(2 * WAITS_MAX / TURN_COMMANDS_MAX);
	assert_int_equal(w.n_ops, WAITS_MAX);
	assert_int_equal(x->in.len, 0);
}

static void test_client_turns_are_bounded(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	for (unsigned i = 0; i < 2 * TURN_COMMANDS_MAX + 1; i++)
		queue(x, "PING");
	feed(x);
	assert_int_equal(x->link.out.len, TURN_COMMANDS_MAX * 7);
	assert_true(x->link.paused && clients_wait_ns(x->s) == 0);
	turn();
	assert_int_equal(x->link.out.len, 2 * TURN_COMMANDS_MAX * 7);
	turn();
	assert_int_equal(x->link.out.len, (2 * TURN_COMMANDS_MAX + 1) * 7);
	assert_true(clients_wait_ns(x->s) == UINT64_MAX);
}

static void test_client_unread_output_pauses_input(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	x->s->cfg.output_soft_bytes = 1000;
	x->link.in_flight_bytes = 1001;
	say(x, "PING");
	expect(x, "");
	assert_true(x->link.paused);
	x->link.in_flight_bytes = 501;
	turns(2);
	expect(x, "");
	assert_int_not_equal(clients_wait_ns(x->s), 0);
	x->link.in_flight_bytes = 500;
	assert_int_equal(clients_wait_ns(x->s), 0); /* with epoll no event tells of that */
	turns(2);
	expect(x, "+PONG\r\n");
}

static void test_client_slow_reader_is_closed(void **state)
{
	(void)state;
	log_set_level(LOG_ERROR);
	struct wire *x = dial(0);
	const char *a = key_of(0, "a");
	const char *b = key_of(0, "b");
	w.defer = true;
	queue(x, with("GET $", a));
	queue(x, with("GET $", b));
	feed(x);
	x->s->cfg.output_max_bytes = 8000;
	/* The real length counts, not the bound. */
	x->link.in_flight_bytes = 7900;
	complete(b, (struct result){.outcome = OUT_NULL});
	assert_false(x->close_wanted);
	char value[200] = {};
	complete(a, (struct result){.outcome = OUT_OK, .value = bytes_of(value, sizeof value)});
	assert_true(x->close_wanted && !x->flushed);
	expect(x, "");
	turn();
	assert_false(x->open);
}

/* Danger: all answers of a pipeline come in one turn, and a quick reader is closed as too slow. */
static void test_client_reads_wait_for_room_for_their_answers(void **state)
{
	(void)state;
	enum { READS = 40 };
	static const char value[VALUE_MAX_BYTES];
	struct wire *x = dial(0);
	x->s->cfg.output_max_bytes = 64 << 10;
	x->s->cfg.output_soft_bytes = 16 << 10;
	w.defer = true;
	for (unsigned i = 0; i < READS; i++)
		queue(x, with("READ k$ QUORUM", (char[]){(char)('A' + i), '\0'}));
	feed(x);
	for (unsigned done = 0; done < READS; forget(x)) {
		turns(3);
		assert_true(w.n_ops > done);
		for (; done < w.n_ops; done++)
			complete(w.ops[done].key,
				(struct result){.value = bytes_of(value, sizeof value)});
		turns(3);
		assert_true(x->open);
	}
}

static void test_client_protocol_error_ends_after_replies(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	queue(x, with("GET $", key));
	resp_command(&x->in, 1, &(struct bytes){(const uint8_t *)"PING", 4});
	assert_int_equal(buf_append(&x->in, "*1\r\n$x\r\n", 8), 0);
	feed(x);
	assert_false(x->close_wanted);
	say(x, "PING");
	complete(key, (struct result){.outcome = OUT_NULL});
	expect(x, "$-1\r\n+PONG\r\n-ERR Protocol error: invalid bulk length\r\n");
	assert_true(x->close_wanted && x->flushed);
	struct wire *y = dial(0);
	type_line(y, "*2\r\n:65\r\n");
	expect_start(y, "-ERR Protocol error: ");
	assert_true(y->close_wanted);
}

/* A SET whose value has @bytes, in pieces. */
static void send_long(struct wire *x, const char *head, size_t bytes, const char *tail)
{
	static char some[10000];
	char length[32];
	memset(some, '$', sizeof some);
	(void)snprintf(length, sizeof length, "$%zu\r\n", bytes);
	type_line(x, head);
	type_line(x, length);
	for (size_t n; bytes > 0; bytes -= n) {
		n = bytes < sizeof some ? bytes : sizeof some;
		send_bytes(x, some, n);
		turns(3);
	}
	type_line(x, tail);
	turns(3);
}

static void test_client_too_long_is_the_same_at_any_size(void **state)
{
	(void)state;
	static const size_t sizes[] = {4097, 8193, 70000, 3000000};
	struct wire *x = dial(0);
	for (unsigned i = 0; i < 4; i++) {
		char text[200];
		send_long(x, "*6\r\n$3\r\nSET\r\n$1\r\nk\r\n", sizes[i],
			"\r\n$2\r\nNX\r\n$2\r\nPX\r\n$3\r\n100\r\n*1\r\n$4\r\nPING\r\n");
		(void)snprintf(text, sizeof text,
			"-LIMIT value of %zu bytes is above the limit of 4096\r\n+PONG\r\n",
			sizes[i]);
		expect(x, text);
		send_long(x, "*2\r\n$3\r\nGET\r\n", sizes[i], "\r\n");
		(void)snprintf(text, sizeof text,
			"-LIMIT key of %zu bytes is above the limit of 512\r\n", sizes[i]);
		expect(x, text);
	}
	send_long(x, "*3\r\n$4\r\nEVAL\r\n", 9000, "\r\n$1\r\n0\r\n");
	expect(x, "-LIMIT argument of 9000 bytes is above the limit of 8192\r\n");
	assert_int_equal(w.n_ops, 0);
	struct wire *broken = dial(0);
	type_line(broken, "*3\r\n$3\r\nSETxx$9000\r\n");
	expect(broken, "-ERR Protocol error: no CRLF behind an argument\r\n");
	send_long(x, "*3\r\n$4\r\nEVAL\r\n", 9000, "\r\nno length\r\n");
	expect(x, "-LIMIT argument of 9000 bytes is above the limit of 8192\r\n"
		  "-ERR Protocol error: expected '$' and a length\r\n");
	assert_true(x->close_wanted);
}

static void test_client_too_many_words_are_refused(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	type_line(x, "*100\r\n");
	for (unsigned i = 0; i < 100; i++)
		type_line(x, "$1\r\nx\r\n");
	type_line(x, "*1\r\n$4\r\nPING\r\n");
	expect(x, "-LIMIT command of 100 words is above the limit of 64\r\n+PONG\r\n");
	/* All at once, and more than a connection may buffer although no word is too long. */
	static char words[9 * 8200 + 100];
	size_t n = (size_t)snprintf(words, sizeof words, "*9\r\n");
	for (unsigned i = 0; i < 9; i++) {
		n += (size_t)snprintf(words + n, sizeof words - n, "$8000\r\n");
		memset(words + n, 'w', 8000);
		n += 8000;
		n += (size_t)snprintf(words + n, sizeof words - n, "\r\n");
	}
	send_bytes(x, words, n);
	turns(9);
	type_line(x, "*1\r\n$4\r\nPING\r\n");
	expect(x, "-LIMIT request is above the limit of 65536 bytes\r\n+PONG\r\n");
}

static void test_client_input_beyond_limit_is_closed(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	x->s->cfg.input_max_bytes = 64;
	type_line(x, "*2\r\n$4\r\nECHO\r\n$1000\r\n");
	assert_false(x->close_wanted);
	type_line(x, "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx");
	expect(x, "-ERR Protocol error: too big request\r\n");
	assert_true(x->close_wanted);
}

static void test_client_unfinished_request_times_out(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	struct wire *idle = dial(0);
	log_set_level(LOG_ERROR);
	say(idle, "PING");
	type_line(x, "*1\r\n$4\r\nPI");
	pass_ms(9000);
	type_line(x, "N");
	turn();
	assert_true(x->open);
	assert_true(clients_wait_ns(x->s) == 1000000000);
	type_line(x, "G\r\n*1\r\n");
	expect(x, "+PONG\r\n");
	pass_ms(9999);
	turn();
	assert_true(x->open);
	pass_ms(1);
	turn();
	assert_false(x->open);
	assert_true(idle->open);
}

static void test_client_inline_is_parsed_once(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	char text[64];
	const char *key = key_of(0, "k");
	w.defer = true;
	(void)snprintf(
		text, sizeof text, "SET %s v NX PX 10\r\nDELIFEQ \"%s\" \"\\x76\"\r\n", key, key);
	type_line(x, text);
	assert_int_equal(w.n_ops, 1);
	complete(key, granted);
	turn();
	assert_int_equal(w.n_ops, 2);
	assert_int_equal(w.ops[1].op.value.len, 1);
	complete(key, granted);
	expect(x, "+OK\r\n:1\r\n");
}

/* Requests are parsed ahead of their turn: whatever ends or interrupts the row, none is lost, run
 * twice or overtaken. */
static void test_client_looks_ahead_without_overtaking(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *lock = key_of(0, "lock");
	for (unsigned i = 0; i < AHEAD_MAX + 3; i++)
		queue(x, "PING");
	type_line(x, "ECHO \"a\\x41b\"\r\n*0\r\n*2\r\n$4\r\nECHO\r\n$1\r\nx\r\n*2\r\n$4\r\nEC");
	assert_int_equal(x->link.out.len, (AHEAD_MAX + 3) * 7 + 9 + 7);
	forget(x);
	type_line(x, "HO\r\n$1\r\ny\r\n");
	expect(x, "$1\r\ny\r\n");
	w.defer = true;
	queue(x, with("SET $ v NX PX 10", lock));
	queue(x, with("GET $", lock));
	queue(x, "PING");
	feed(x);
	assert_int_equal(w.n_ops, 1);
	complete(lock, granted);
	turns(2);
	assert_int_equal(w.n_ops, 2);
	complete(lock, (struct result){.outcome = OUT_NULL});
	turns(2);
	expect(x, "+OK\r\n$-1\r\n+PONG\r\n");
	/* Keys of other threads are not looked for here. */
	unsigned before = w.prefetched;
	queue(x, with("GET $", key_of(0, "near")));
	queue(x, with("GET $", key_of(1, "far")));
	feed(x);
	assert_int_equal(w.prefetched, before + 1);
	turns(2);
	complete(key_of(0, "near"), (struct result){.outcome = OUT_NULL});
	complete(key_of(1, "far"), (struct result){.outcome = OUT_NULL});
	turns(2);
	expect(x, "$-1\r\n$-1\r\n");
	/* A broken one behind good ones is told after their replies. */
	queue(x, "PING");
	queue(x, "PING");
	type_line(x, "*1\r\n!4\r\n");
	expect(x, "+PONG\r\n+PONG\r\n-ERR Protocol error: expected '$', got '!'\r\n");
	assert_true(x->close_wanted);
}

static void test_client_full_house_is_refused(void **state)
{
	(void)state;
	dial(0);
	dial(0);
	dial(0);
	struct link one_more = {.serial = 9};
	buf_init(&one_more.out, 0);
	assert_int_equal(client_open(&w.sh[0], &one_more), -1);
	assert_memory_equal(one_more.out.data, "-ERR max number of clients reached\r\n", 36);
	client_close(&w.sh[0], &one_more);
	buf_fini(&one_more.out);
}

static void test_client_reserved_places_are_for_looking(void **state)
{
	(void)state;
	struct wire *first = dial(0);
	dial(0);
	dial(0);
	struct wire *looks = dial(0);
	say(looks, "HELLO 2");
	say(looks, "CONFIG GET maxclients");
	expect_has(looks, "maxclients");
	forget(looks);
	assert_false(looks->close_wanted);
	say(looks, "PING");
	expect(looks, "-ERR max number of clients reached\r\n");
	assert_true(looks->close_wanted);
	turn();
	/* The one that has been silent longest gives way to the fifth. */
	struct wire *idle[5];
	for (unsigned i = 0; i < 5; i++) {
		pass_ms(1);
		idle[i] = dial(0);
	}
	expect(idle[0], "-ERR max number of clients reached\r\n");
	for (unsigned i = 0; i < 5; i++)
		assert_int_equal(idle[i]->close_wanted, i == 0);
	turn();
	/* One that finds a place free takes it. */
	hang_up(first);
	turn();
	say(idle[4], "PING");
	expect(idle[4], "+PONG\r\n");
	dial(0);
	for (unsigned i = 1; i < 5; i++)
		assert_false(idle[i]->close_wanted);
	say(idle[3], "PING");
	expect(idle[3], "-ERR max number of clients reached\r\n");
}

static void test_client_limit_is_of_the_node(void **state)
{
	(void)state;
	_Atomic uint32_t n = 0;
	w.sh[0].cfg.n_clients = w.sh[1].cfg.n_clients = &n;
	struct wire *x = dial(0);
	dial(0);
	dial(1);
	struct link one_more = {.serial = 9};
	buf_init(&one_more.out, 0);
	assert_int_equal(client_open(&w.sh[1], &one_more), -1);
	client_close(&w.sh[1], &one_more);
	assert_int_equal(n, 3);
	hang_up(x);
	turn();
	assert_int_equal(n, 2);
	dial(1);
	buf_fini(&one_more.out);
	hang_up(&w.wires[1]);
	hang_up(&w.wires[2]);
	hang_up(&w.wires[3]);
	turn();
	assert_int_equal(n, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

/* There is no place for an error where as many replies wait as may: what follows is left alone. */
static void test_client_large_request_behind_a_full_ring(void **state)
{
	(void)state;
	static const char *const rests[] = {"nonsense", "$"};
	for (unsigned i = 0; i < 2; i++) {
		struct wire *x = dial(0);
		const char *key = key_of(0, "k");
		w.defer = true;
		say(x, with("LOCK $ v 10 WAIT 100000", key));
		for (unsigned n = 0; n < PENDING_MAX - 2; n++)
			queue(x, "PING");
		feed(x);
		turns(PENDING_MAX / TURN_COMMANDS_MAX + 2);
		assert_false(x->link.paused);
		type_line(x, "*100\r\n");
		type_line(x, rests[i]);
		turns(2);
		pass_ms(PARTIAL_MAX_MS + 1);
		turns(2);
		assert_true(x->open);
		complete(key, granted);
		turns(2);
		pass_ms(PARTIAL_MAX_MS + 1);
		turns(2);
		expect_has(x, "-LIMIT command of 100 words is above the limit of 64\r\n"
			      "-ERR Protocol error: ");
		assert_false(x->open);
	}
}

/* The last reply of a connection is the last one, however long an earlier command takes. */
static void test_client_says_nothing_after_the_last_reply(void **state)
{
	(void)state;
	struct wire *x = dial(0);
	const char *key = key_of(0, "k");
	w.defer = true;
	say(x, with("LOCK $ v 10 WAIT 100000", key));
	type_line(x, "*1\r\n$4\r\nQU");
	type_line(x, "IT\r\n");
	pass_ms(PARTIAL_MAX_MS + 1);
	turns(2);
	complete(key, (struct result){.outcome = OUT_HELD});
	expect(x, "$-1\r\n+OK\r\n");
	assert_true(x->close_wanted);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_client_replies_in_request_order),
		TEST(test_client_same_key_waits_for_the_first),
		TEST(test_client_key_of_other_thread),
		TEST(test_client_answers_of_two_threads_leave_together),
		TEST(test_client_answers_wait_for_a_slow_thread_not_long),
		TEST(test_client_pending_replies_are_bounded),
		TEST(test_client_gives_a_long_ring_back),
		TEST(test_client_deep_pipeline_leaves_room_for_others),
		TEST(test_client_in_flight_limit_is_told),
		TEST(test_client_without_memory_for_a_call_hears_so),
		TEST(test_client_crowded_mailbox_holds_input),
		TEST(test_client_gone_cancels_what_waits),
		TEST(test_client_late_result_meets_no_newer_call),
		TEST(test_client_waits_per_connection_are_limited),
		TEST(test_client_turns_are_bounded),
		TEST(test_client_unread_output_pauses_input),
		TEST(test_client_slow_reader_is_closed),
		TEST(test_client_reads_wait_for_room_for_their_answers),
		TEST(test_client_protocol_error_ends_after_replies),
		TEST(test_client_too_long_is_the_same_at_any_size),
		TEST(test_client_too_many_words_are_refused),
		TEST(test_client_input_beyond_limit_is_closed),
		TEST(test_client_unfinished_request_times_out),
		TEST(test_client_inline_is_parsed_once),
		TEST(test_client_looks_ahead_without_overtaking),
		TEST(test_client_full_house_is_refused),
		TEST(test_client_reserved_places_are_for_looking),
		TEST(test_client_limit_is_of_the_node),
		TEST(test_client_large_request_behind_a_full_ring),
		TEST(test_client_says_nothing_after_the_last_reply),
	};
	return cmocka_run_group_tests_name("client", tests, NULL, NULL);
}
