/* How the HTTP thread asks a node that is well, busy, hanging or gone. The test plays the node. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "http/collector.h"

enum { ASKED_MAX = 64 };

static struct {
	int refuses; /* what node_ask() returns */
	unsigned n;  /* queries that it took */
	bool control_hangs;
	struct {
		node_answer_fn fn;
		void *context;
		bool answered;
	} v[ASKED_MAX];
	locker_reply_fn probe;
	void *probe_context;
} node;

static struct collector *c;
static uint64_t now_ms;

unsigned node_shards(struct locker_node *n)
{
	return node.refuses == -ESHUTDOWN ? 0 : 3;
}

bool node_turned(struct locker_node *n, struct node_turns *since)
{
	return node_shards(n) != 0 && !node.control_hangs;
}

int node_ask(struct locker_node *n, unsigned shard, const struct node_question *q,
	node_answer_fn fn, void *context)
{
	if (node.refuses != 0)
		return node.refuses;
	assert_true(node.n < ASKED_MAX);
	node.v[node.n].answered = false;
	node.v[node.n].fn = fn;
	node.v[node.n++].context = context;
	return 0;
}

enum locker_outcome locker_node_submit(struct locker_node *n, const struct locker_command *command,
	locker_reply_fn fn, void *context)
{
	assert_int_equal(command->verb, LOCKER_LAG);
	if (node.refuses != 0)
		return LOCKER_CLOSED;
	assert_null(node.probe);
	node.probe = fn;
	node.probe_context = context;
	return LOCKER_OK;
}

struct resp_value *report_decode(struct bytes reply)
{
	struct resp_value *v = calloc(1, sizeof *v);
	v->str = reply;
	return v;
}

static void answer(const char *reply)
{
	for (unsigned i = 0; i < node.n; i++) {
		if (!node.v[i].answered)
			node.v[i].fn(node.v[i].context, bytes_str(reply));
		node.v[i].answered = true;
	}
}

static void answer_probe(void)
{
	static const struct locker_reply reply = {.outcome = LOCKER_OK, .lag_ms = 250};
	locker_reply_fn fn = node.probe;
	node.probe = NULL;
	if (fn != NULL)
		fn(node.probe_context, &reply);
}

static void pass_ms(uint64_t ms)
{
	now_ms += ms;
	collector_work(c, now_ms);
}

static int setup(void **state)
{
	(void)state;
	node.n = 0;
	node.refuses = 0;
	node.control_hangs = false;
	now_ms = 1000000;
	c = collector_new(NULL);
	return c == NULL ? -1 : 0;
}

static int teardown(void **state)
{
	(void)state;
	answer("");
	answer_probe();
	collector_free(c);
	return 0;
}

static void test_collector_report(void **state)
{
	(void)state;
	struct report r;
	uint64_t number = collector_want_report(c);
	pass_ms(0);
	assert_int_equal(node.n, TOPICS);
	assert_int_equal(collector_report(c, number, &r), COLLECT_PENDING);
	answer("fine");
	pass_ms(1);
	assert_int_equal(collector_report(c, number, &r), COLLECT_PENDING); /* the probe */
	answer_probe();
	pass_ms(1);
	assert_int_equal(collector_report(c, number, &r), COLLECT_DONE);
	assert_true(r.probe.done && r.probe.granted && r.probe.seconds == 0.25);
	for (unsigned i = 0; i < TOPICS; i++)
		assert_true(bytes_eq(r.about[i]->str, bytes_str("fine")));
}

/* Without a majority a probe takes seconds, and then somebody looks at the page. */
static void test_collector_report_does_not_wait_for_a_slow_probe(void **state)
{
	(void)state;
	struct report r;
	uint64_t number = collector_want_report(c);
	pass_ms(0);
	answer("fine");
	pass_ms(600);
	assert_int_equal(collector_report(c, number, &r), COLLECT_DONE);
	assert_false(r.probe.done);
	assert_true(r.probe.seconds == 0.6);
	/* The next report does not start another one, nor wait for this one. */
	number = collector_want_report(c);
	pass_ms(200);
	answer("fine");
	pass_ms(1);
	assert_int_equal(collector_report(c, number, &r), COLLECT_DONE);
}

/* Whoever probes /health ends a process that hangs. One that is busy must not look like it. */
static void test_collector_pulse(void **state)
{
	(void)state;
	uint64_t number = collector_want_pulse(c);
	pass_ms(0);
	assert_int_equal(node.n, 3);
	answer(""); /* busy */
	pass_ms(1);
	assert_int_equal(collector_pulse(c, number), COLLECT_DONE);
	number = collector_want_pulse(c);
	pass_ms(100);
	node.v[node.n - 1].answered = true; /* this one hangs */
	answer("");
	pass_ms(2999);
	assert_int_equal(collector_pulse(c, number), COLLECT_PENDING);
	pass_ms(1);
	assert_int_equal(collector_pulse(c, number), COLLECT_TIMEOUT);
	node.v[node.n - 1].answered = false;
	node.refuses = -ESHUTDOWN;
	number = collector_want_pulse(c);
	pass_ms(1);
	assert_int_equal(collector_pulse(c, number), COLLECT_NO_NODE);
}

static enum collected pulse_after_ms(uint64_t ms)
{
	uint64_t number = collector_want_pulse(c);
	pass_ms(ms);
	answer("");
	pass_ms(0);
	return collector_pulse(c, number);
}

/* Danger: the shards answer, but the node links to no peer that restarts, and nothing ends it. */
static void test_collector_control_thread_hangs(void **state)
{
	(void)state;
	node.refuses = -ESHUTDOWN; /* a long start does not count */
	pass_ms(0);
	pass_ms(600000);
	node.refuses = 0;
	node.control_hangs = true;
	assert_int_equal(pulse_after_ms(89000), COLLECT_DONE);
	assert_int_equal(pulse_after_ms(1000), COLLECT_TIMEOUT);
	node.control_hangs = false;
	assert_int_equal(pulse_after_ms(1000), COLLECT_DONE);
}

static void test_collector_shard_hangs(void **state)
{
	(void)state;
	struct report r;
	uint64_t number = collector_want_report(c);
	pass_ms(0);
	pass_ms(2999);
	assert_int_equal(collector_report(c, number, &r), COLLECT_PENDING);
	pass_ms(1);
	assert_int_equal(collector_report(c, number, &r), COLLECT_TIMEOUT);
	/* Its late answers are not those of the next report. */
	number = collector_want_report(c);
	pass_ms(1);
	unsigned late = node.n - TOPICS;
	for (unsigned i = late; i < node.n; i++)
		node.v[i].answered = true; /* not yet */
	answer("late");
	pass_ms(1);
	assert_int_equal(collector_report(c, number, &r), COLLECT_PENDING);
	for (unsigned i = late; i < node.n; i++)
		node.v[i].answered = false;
	answer("fine");
	pass_ms(500);
	assert_int_equal(collector_report(c, number, &r), COLLECT_DONE);
	assert_true(bytes_eq(r.about[TOPIC_STATS]->str, bytes_str("fine")));
}

static void test_collector_busy_shard_is_asked_again(void **state)
{
	(void)state;
	struct report r;
	uint64_t number = collector_want_report(c);
	node.refuses = -EAGAIN;
	pass_ms(0);
	pass_ms(30);
	node.refuses = 0;
	pass_ms(30);
	assert_int_equal(node.n, TOPICS);
	answer(""); /* taken, and then it had no room */
	pass_ms(1);
	pass_ms(30);
	assert_int_equal(node.n, 2 * TOPICS);
	answer("fine");
	pass_ms(1);
	assert_int_equal(collector_report(c, number, &r), COLLECT_DONE);
}

static void test_collector_no_node(void **state)
{
	(void)state;
	struct report r;
	node.refuses = -ESHUTDOWN;
	uint64_t number = collector_want_report(c);
	pass_ms(0);
	pass_ms(1);
	assert_int_equal(collector_report(c, number, &r), COLLECT_NO_NODE);
}

/* However many clients ask, the node is asked ten times a second; and none of them is told what was
 * true before it asked. */
static void test_collector_bounds_the_work_of_the_node(void **state)
{
	(void)state;
	struct report r;
	uint64_t first = collector_want_report(c);
	pass_ms(0);
	uint64_t second = collector_want_report(c);
	assert_int_equal(collector_want_report(c), second);
	assert_int_not_equal(first, second);
	answer("old");
	answer_probe();
	pass_ms(1);
	assert_int_equal(collector_report(c, first, &r), COLLECT_DONE);
	assert_int_equal(collector_report(c, second, &r), COLLECT_PENDING);
	pass_ms(98);
	assert_int_equal(node.n, TOPICS);
	pass_ms(1);
	assert_int_equal(node.n, 2 * TOPICS);
}

static void test_collector_locks_one_after_the_other(void **state)
{
	(void)state;
	struct locks_query q[3] = {{.question = {.about = ABOUT_LOCKS}},
		{.question = {.about = ABOUT_LOCKS}}, {.question = {.about = ABOUT_LOCKS}}};
	for (unsigned i = 0; i < 3; i++)
		collector_find_locks(c, &q[i], now_ms);
	pass_ms(10);
	pass_ms(10);
	assert_int_equal(node.n, 1);
	collector_cancel(c, &q[0]); /* its answer is for nobody */
	answer("first");
	pass_ms(10);
	assert_int_equal(node.n, 2);
	answer("second");
	pass_ms(1);
	assert_int_equal(q[1].state, COLLECT_DONE);
	assert_int_equal(q[1].reply.len, strlen("second"));
	assert_memory_equal(q[1].reply.data, "second", q[1].reply.len);
	pass_ms(10);
	pass_ms(3000);
	assert_int_equal(q[2].state, COLLECT_TIMEOUT);
	buf_fini(&q[1].reply);
}

#define COLLECTOR(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		COLLECTOR(test_collector_report),
		COLLECTOR(test_collector_report_does_not_wait_for_a_slow_probe),
		COLLECTOR(test_collector_pulse),
		COLLECTOR(test_collector_control_thread_hangs),
		COLLECTOR(test_collector_shard_hangs),
		COLLECTOR(test_collector_busy_shard_is_asked_again),
		COLLECTOR(test_collector_no_node),
		COLLECTOR(test_collector_bounds_the_work_of_the_node),
		COLLECTOR(test_collector_locks_one_after_the_other),
	};
	return cmocka_run_group_tests_name("collector", tests, NULL, NULL);
}
