/* client/follow.c against a model: one key with a random history, nodes that lag, and quorum reads
 * that cross their pushes. The test takes the place of the requests below the follower.
 * usage: test_follow_random [RUNS [FIRST-SEED]]; a single run prints its steps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "client/follow.h"

enum {
	STEP_MS = 10,
	FAULTS_MS = 6000, /* a run has faults and writes, */
	CALM_MS = 1500,   /* then perhaps writes alone, */
	SETTLE_MS = 400,  /* and so much later the follower must be right */
	REST_MS = 20000,
	QUICK_MS = 50, /* the longest lag or read without a fault */
	SLOW_MS = 1500,
	LEASE_MS = 3000,
	LOOK_MS = 2000,      /* an observer asks a majority so often */
	BUSY_READS_MAX = 20, /* for 200 writes */
	HISTORY_MAX = (FAULTS_MS + CALM_MS + LOOK_MS) / STEP_MS + 2,
};

/* The value of a held key is the number of its entry in the history. */
struct entry {
	int at_ms;
	uint64_t token;
	bool is_held, expired;
};

static unsigned runs = 3000, first_seed = 1;
static struct request watch, question;
static struct model {
	unsigned seed;
	struct prng dice;
	int now_ms;
	bool has_faults;
	struct entry history[HISTORY_MAX];
	int last;

	bool is_watched, is_silent;
	int shown, lag_ms;   /* of the node */
	uint64_t lost_token; /* the node's copy has run out, though the holder has extended */

	int reads, read_entry, read_at_ms, answer_at_ms;

	struct locker_client client;
	struct follower follower;
	int reported; /* the last value */
} m;

static int draw(int bound)
{
	return (int)prng_below(&m.dice, (uint64_t)bound);
}

static void trace(const char *what, int entry)
{
	if (runs == 1)
		print_message("%5d ms: %s %d (token %d, %s)\n", m.now_ms, what, entry,
			(int)m.history[entry].token, m.history[entry].is_held ? "held" : "free");
}

static int draw_delay_ms(void)
{
	return draw(m.has_faults && draw(3) == 0 ? SLOW_MS : QUICK_MS);
}

/* ---- what follow.c calls ---- */

struct request *request_observe(struct locker_client *c, struct locker_bytes key, news_fn news,
	request_fn done, void *context)
{
	watch = (struct request){.news = news, .done = done, .context = context, .stands = true};
	return &watch;
}

struct request *request_submit(struct locker_client *c, const struct locker_command *command,
	int64_t timeout_ns, int64_t answer_ns, request_fn done, void *context)
{
	int takes_ms = draw_delay_ms();

	assert_null(question.done);
	question = (struct request){.done = done, .context = context};
	m.reads++;
	m.read_entry = m.last;
	m.read_at_ms = m.now_ms + draw(takes_ms);
	m.answer_at_ms = m.now_ms + takes_ms;
	trace("the follower asks at", m.last);
	return &question;
}

void request_cancel(struct locker_client *c, struct request *r)
{
}

void conn_fail(struct conn *conn, enum locker_outcome failure, const char *format, ...)
{
	m.is_watched = false;
}

size_t client_count_hosts(const struct locker_client *c)
{
	return 3;
}

static size_t whole_value(const uint8_t *value, size_t bytes)
{
	return bytes;
}

static void judge_report(struct follower *f, const struct locker_reply *trouble)
{
	int entry = 0;

	if (trouble)
		return;
	if (f->state == LOCKER_OK)
		memcpy(&entry, f->value->data, sizeof entry);
	trace("the follower reports", entry);
	if (f->state != LOCKER_OK)
		return;
	if (entry < m.reported)
		fail_msg("seed %u: back from %d to %d", m.seed, m.reported, entry);
	m.reported = entry;
}

/* ---- the cluster ---- */

static void write_key(int writes_per_term)
{
	struct entry e = m.history[m.last];

	e.at_ms = m.now_ms;
	e.token += !e.is_held;
	e.is_held = !e.is_held || draw(writes_per_term) > 0;
	e.expired = !e.is_held && draw(2);
	m.history[++m.last] = e;
}

static void push(struct news news)
{
	static const char *const words[] = {[NEWS_HELD] = "the node shows",
		[NEWS_FREE] = "the node says free at",
		[NEWS_LOST] = "the node cannot tell at"};

	trace(words[news.state], m.shown);
	m.is_silent = news.state == NEWS_LOST;
	news.value = bytes_of(&m.shown, sizeof m.shown);
	watch.news(&m.client, &watch, &news);
}

static void push_state(void)
{
	const struct entry *e = &m.history[m.shown];
	bool is_held = e->is_held && e->token != m.lost_token;

	push((struct news){
		.state = is_held ? NEWS_HELD : NEWS_FREE, .token = is_held ? e->token : 0});
}

static void serve_watch(void)
{
	if (!m.is_watched) {
		m.shown = 0;
		m.lost_token = 0;
		m.lag_ms = draw_delay_ms();
	}
	while (m.shown < m.last && m.history[m.shown + 1].at_ms + m.lag_ms <= m.now_ms) {
		const struct entry *e = &m.history[++m.shown];
		if (m.is_watched && !m.is_silent && e->token != m.lost_token)
			push((struct news){.state = e->is_held ? NEWS_HELD : NEWS_FREE,
				.token = e->token,
				.expired = e->expired});
	}
	if (m.is_watched)
		return;
	trace("another node is at", m.shown);
	m.is_watched = true;
	watch.attempts++;
	if (m.has_faults && draw(5) == 0)
		push((struct news){.state = NEWS_LOST});
	else
		push_state();
}

static void serve_read(void)
{
	static struct locker_reply reply = {.remaining_ms = LEASE_MS, .value_bytes = sizeof(int)};
	request_fn done = question.done;

	if (m.now_ms <= m.read_at_ms)
		m.read_entry = m.last;
	if (m.now_ms < m.answer_at_ms)
		return;
	bool fails = m.has_faults && draw(5) == 0;
	const struct entry *e = &m.history[m.read_entry];

	reply.outcome = fails ? LOCKER_NOQUORUM : e->is_held ? LOCKER_OK : LOCKER_NONE;
	reply.token = e->token;
	memcpy(reply.value, &m.read_entry, sizeof m.read_entry);
	trace(fails ? "the read fails at" : "a majority tells", m.read_entry);
	question.done = NULL;
	done(&m.client, &question, &reply);
}

static void lose_copy(void)
{
	const struct entry *e = &m.history[m.shown];

	if (m.is_silent || !e->is_held || e->token == m.lost_token)
		return;
	m.lost_token = e->token;
	push((struct news){.state = NEWS_FREE, .expired = true, .token = e->token});
}

static void strike(void)
{
	static const struct locker_reply no_node = {.outcome = LOCKER_CONNECT};
	enum { MOVE, NO_NODE, LAG, SILENCE, NEWCOMER, LOSS, REPAIR, KINDS };
	int kind = draw(KINDS);

	if (kind == MOVE || kind == NO_NODE)
		m.is_watched = false;
	if (kind == NO_NODE)
		watch.done(&m.client, &watch, &no_node);
	if (kind == LAG)
		m.lag_ms = draw_delay_ms();
	if (kind == SILENCE)
		push((struct news){.state = NEWS_LOST});
	if (kind == LOSS)
		lose_copy();
	if (kind == REPAIR)
		m.lost_token = 0;
	if (kind == NEWCOMER || kind == REPAIR)
		push_state();
}

static void fire_if_due(struct timer *t)
{
	if (t->slot == 0 || t->at_ns > m.client.now_ns)
		return;
	timer_cancel(&m.client.timers, t);
	t->fire(&m.client, t);
}

static void step(void)
{
	m.now_ms += STEP_MS;
	m.client.now_ns = m.now_ms * NS_PER_MS;
	if (m.follower.watch)
		serve_watch();
	if (question.done)
		serve_read();
	fire_if_due(&m.follower.look);
	fire_if_due(&m.follower.check);
}

static void pass(int ms)
{
	for (int i = 0; i < ms / STEP_MS; i++)
		step();
}

/* ---- runs ---- */

static void end_faults(bool repairs)
{
	bool is_repaired = repairs && m.lost_token == m.history[m.shown].token;

	trace("the faults end at", m.last);
	m.has_faults = false;
	m.lag_ms = draw_delay_ms();
	m.answer_at_ms = m.now_ms;
	if (is_repaired)
		m.lost_token = 0;
	if (m.is_watched && (m.is_silent || is_repaired))
		push_state();
}

static void play(unsigned seed, bool repairs)
{
	m = (struct model){.seed = seed, .has_faults = true};
	m.follower = (struct follower){.client = &m.client,
		.shown = whole_value,
		.changed = judge_report,
		.thorough = seed % 2};
	prng_seed(&m.dice, seed);
	assert_int_equal(follower_init(&m.follower), 0);
	follower_start(&m.follower);
	int steps_per_write = 1 << draw(8), writes_per_term = 1 << draw(10);
	int steps_per_fault = 4 << draw(6), end_ms = FAULTS_MS + draw(2) * draw(CALM_MS);

	for (; m.now_ms <= end_ms; step()) {
		if (m.now_ms == FAULTS_MS)
			end_faults(repairs);
		if (draw(steps_per_write) == 0)
			write_key(writes_per_term);
		if (m.has_faults && m.is_watched && draw(steps_per_fault) == 0)
			strike();
	}
}

static void judge_state(void)
{
	bool is_held = m.history[m.last].is_held;

	if (m.follower.state != (is_held ? LOCKER_OK : LOCKER_NONE) ||
		(is_held && m.reported != m.last))
		fail_msg("seed %u: not at %d after %d ms", m.seed, m.last, m.now_ms);
}

static void finish(void)
{
	follower_fini(&m.follower);
	free((void *)m.client.timers.at);
}

/* Danger: the follower goes back, withholds the last change, or never stops asking. */
static void test_follower_catches_up_with_its_node_and_rests(void **state)
{
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++) {
		play(seed, true);
		pass(SETTLE_MS);
		judge_state();
		m.reads = 0;
		pass(REST_MS);
		judge_state();
		if (m.reads > (m.follower.thorough ? REST_MS / LOOK_MS : 1))
			fail_msg("seed %u: %d reads of a key at rest", seed, m.reads);
		finish();
	}
}

/* Danger: nobody seems to lead for a whole term, or a leader that has gone seems to stay. */
static void test_follower_does_without_the_copy_that_its_node_has_lost(void **state)
{
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++) {
		play(seed, false);
		pass(SETTLE_MS + (m.follower.thorough ? LOOK_MS : REST_MS));
		judge_state();
		finish();
	}
}

/* As behind a link that comes and goes: each repair of the key fails.
 * Danger: each push puts the question to a majority off, and nobody seems to lead for good. */
static void test_follower_does_without_a_node_that_wavers(void **state)
{
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++) {
		play(seed, false);
		pass(m.follower.thorough ? SETTLE_MS : REST_MS);
		lose_copy();
		int steps_per_push = 1 << draw(8);

		for (int i = 0; i < (LOOK_MS + SETTLE_MS) / STEP_MS; i++, step()) {
			if (draw(steps_per_push) > 0)
				continue;
			if (m.is_silent)
				push_state();
			if (draw(2))
				push((struct news){.state = NEWS_LOST});
		}
		judge_state();
		finish();
	}
}

/* Danger: each answer is ahead of the node, so the follower reads by quorum for each write. */
static void test_follower_lets_a_node_catch_up_with_a_busy_key(void **state)
{
	for (unsigned seed = first_seed; seed < first_seed + runs; seed++) {
		play(seed, true);
		m.lag_ms = draw(4 * QUICK_MS);
		m.reads = 0;
		for (int i = 0; i < LOOK_MS / STEP_MS; i++) {
			write_key(HISTORY_MAX);
			step();
		}
		if (m.reads > BUSY_READS_MAX)
			fail_msg("seed %u: %d reads of a busy key", seed, m.reads);
		finish();
	}
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_follower_catches_up_with_its_node_and_rests),
		cmocka_unit_test(test_follower_does_without_the_copy_that_its_node_has_lost),
		cmocka_unit_test(test_follower_does_without_a_node_that_wavers),
		cmocka_unit_test(test_follower_lets_a_node_catch_up_with_a_busy_key),
	};

	if (argc > 1)
		runs = (unsigned)strtoul(argv[1], NULL, 10);
	if (argc > 2)
		first_seed = (unsigned)strtoul(argv[2], NULL, 10);
	return cmocka_run_group_tests_name("follow_random", tests, NULL, NULL);
}
