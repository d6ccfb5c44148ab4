#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "fake_node.h"

static struct fake_world world;
static struct locker_election *election;
static struct {
	unsigned n[4];
	enum locker_outcome reason;
	bool campaign_again, two_led;
} told;

static void event_fn(void *context, struct locker_election *e, enum locker_election_event event,
	enum locker_outcome reason)
{
	told.n[event]++;
	if (reason != LOCKER_OK)
		told.reason = reason;
	if (event == LOCKER_DEPOSED && told.campaign_again)
		assert_int_equal(locker_election_campaign(e), LOCKER_OK);
}

static void make_election(bool observe)
{
	struct locker_election_options options = {.key = locker_text("k"),
		.name = locker_text("me"),
		.ttl_ms = 1200,
		.observe = observe,
		.on_event = event_fn};

	assert_int_equal(locker_election_new(world.client, &options, &election), LOCKER_OK);
}

static int setup(void **state)
{
	memset(&told, 0, sizeof told);
	world_open(&world, (struct locker_client_options){.client_name = "tester"});
	make_election(false);
	return 0;
}

static int teardown(void **state)
{
	locker_election_free(election);
	world_close(&world);
	return 0;
}

static void assert_told(unsigned elected, unsigned at_risk, unsigned deposed, unsigned changed)
{
	assert_int_equal(told.n[LOCKER_ELECTED], elected);
	assert_int_equal(told.n[LOCKER_LEAD_AT_RISK], at_risk);
	assert_int_equal(told.n[LOCKER_DEPOSED], deposed);
	assert_int_equal(told.n[LOCKER_LEADER_CHANGED], changed);
}

static void elect_by(size_t node)
{
	world_answer(&world, world_expect_start(&world, node, "LOCK k me:"),
		QUEUED("1") PUSH("1", GRANT("7", "1199")));
	world_settle(&world);
	assert_true(locker_election_valid(election));
	assert_int_equal(locker_election_token(election), 7);
}

static void elect(void)
{
	elect_by(0);
}

static void test_election_campaign_and_resign(void **state)
{
	assert_false(locker_election_valid(election));
	assert_int_equal(locker_election_resign(election), LOCKER_LOST);
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	assert_int_equal(locker_election_campaign(election), LOCKER_USAGE);
	elect();
	assert_told(1, 0, 0, 0);
	assert_int_equal(locker_election_campaign(election), LOCKER_USAGE);
	assert_int_equal(locker_election_resign(election), LOCKER_OK);
	assert_false(locker_election_valid(election));
	world_answer(&world, world_expect_start(&world, 0, "RELEASE k me:"), RELEASED);
	world_pass(&world, 5000);
	world_expect_nothing(&world);
	assert_told(1, 0, 0, 0);
}

static void test_election_stands_again_as_soon_as_its_term_is_given_back(void **state)
{
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	elect();
	assert_int_equal(locker_election_resign(election), LOCKER_OK);
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "RELEASE k me:"), RELEASED);
	elect();
}

static struct client_clock usual_clock;

/* A callback has its turn and takes the mutex. Another thread gets it first, after the lease. */
static void read_after_a_rival(void *context, struct instant *ret)
{
	struct locker_client *c = world.client;

	if (c->called) {
		c->clock = usual_clock;
		pthread_mutex_unlock(&c->mutex);
		world.now.boot_ns += 2000 * NS_PER_MS;
		assert_false(locker_election_valid(election));
		pthread_mutex_lock(&c->mutex);
	}
	usual_clock.read(context, ret);
}

/* Danger: its events are on the list twice, and the client's thread runs in a circle for ever. */
static void test_election_deposed_by_another_thread_before_it_is_told(void **state)
{
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	struct fake_command *line = world_expect_start(&world, 0, "LOCK k me:");
	usual_clock = world.client->clock;
	world.client->clock.read = read_after_a_rival;
	world_answer(&world, line, QUEUED("1") PUSH("1", GRANT("7", "1199")));
	world_settle(&world);
	assert_told(1, 0, 1, 0);
	assert_true(list_empty(&world.client->callbacks));
}

static void count_leaders(void *context, struct locker_election *e,
	enum locker_election_event event, enum locker_outcome reason)
{
	event_fn(context, e, event, reason);
	told.two_led |= told.n[LOCKER_ELECTED] > told.n[LOCKER_DEPOSED] + 1;
}

/* Its context is the line of the second candidate, who wins meanwhile. */
static void outlast_a_lease(void *context, const struct locker_reply *reply)
{
	world_pass(&world, 1300);
	world_answer(&world, context, PUSH("2", GRANT("8", "2499")));
}

/* Danger: a whole term passes behind a slow callback, and by its events a program has two leaders.
 */
static void test_election_is_deposed_before_the_next_one_is_elected(void **state)
{
	const struct locker_command read = {.verb = LOCKER_READ, .key = locker_text("k")};
	const struct locker_election_options options = {.key = read.key,
		.name = locker_text("me"),
		.ttl_ms = 1200,
		.on_event = count_leaders};
	struct locker_election *two[2];
	struct fake_command *line = NULL;

	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(locker_election_new(world.client, &options, &two[i]), LOCKER_OK);
		assert_int_equal(locker_election_campaign(two[i]), LOCKER_OK);
		line = world_expect_start(&world, 0, "LOCK k me:");
	}
	world_answer(&world, line, QUEUED("1") QUEUED("2"));
	assert_int_equal(locker_submit(world.client, &read, outlast_a_lease, line), LOCKER_OK);
	world_answer(&world, world_expect(&world, 0, "READ k"), "_\r\n");
	world_answer(&world, line, PUSH("1", GRANT("7", "1199")));
	world_settle(&world);
	assert_told(2, 0, 1, 0);
	assert_true(locker_election_valid(two[1]));
	for (size_t i = 0; i < 2; i++)
		locker_election_free(two[i]);
	assert_false(told.two_led);
}

static void end_slowly(void *context, struct locker_election *e, enum locker_election_event event,
	enum locker_outcome reason)
{
	if (event == LOCKER_DEPOSED)
		world_pass(&world, 1300);
}

/* The same, where the first one's DEPOSED still waits when the second one's term is over, too. */
static void test_election_that_is_over_untold_keeps_its_place(void **state)
{
	struct locker_election *all[3];
	struct fake_command *line = NULL;

	for (size_t i = 0; i < 3; i++) {
		const struct locker_election_options options = {
			.key = locker_text(i == 2 ? "x" : "k"),
			.name = locker_text("me"),
			.ttl_ms = 1200,
			.on_event = i == 2 ? end_slowly : count_leaders};
		assert_int_equal(locker_election_new(world.client, &options, &all[i]), LOCKER_OK);
		assert_int_equal(locker_election_campaign(all[i]), LOCKER_OK);
		line = world_expect_start(&world, 0, "LOCK ");
	}
	world_answer(&world, line, QUEUED("1") QUEUED("2") QUEUED("3"));
	world_answer(&world, line, PUSH("1", GRANT("7", "1190")) PUSH("3", GRANT("8", "1199")));
	world_settle(&world);
	world_answer(&world, line, PUSH("2", GRANT("9", "2399")));
	world_pass(&world, 1200);
	world_settle(&world);
	assert_told(2, 0, 2, 0);
	for (size_t i = 0; i < 3; i++)
		locker_election_free(all[i]);
	assert_false(told.two_led);
}

static void test_election_stands_over_all_failures(void **state)
{
	static const struct {
		size_t node;
		const char *answer;
	} rows[] = {{0, "_\r\n"}, {0, "-BUSY x\r\n"}, {0, "-NOQUORUM x\r\n"},
		{1, "-NOQUORUM x\r\n"}, {1, "-NOQUORUM x\r\n"}, {0, "-NOQUORUM x\r\n"},
		{0, "-LIMIT x\r\n"}, {1, "-LIMIT x\r\n"}, {1, "_\r\n"}};

	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		world_answer(&world, world_expect_start(&world, rows[i].node, "LOCK k me:"),
			rows[i].answer);
		world_settle(&world);
		world_pass(&world, 250);
	}
	elect_by(1);
	assert_told(1, 0, 0, 0);
}

static void test_election_of_a_long_lease_waits_as_long_as_nodes_allow(void **state)
{
	struct locker_election_options options = {.key = locker_text("k"),
		.name = locker_text("me"),
		.ttl_ms = LEASE_MAX_MS,
		.on_event = event_fn};

	locker_election_free(election);
	assert_int_equal(locker_election_new(world.client, &options, &election), LOCKER_OK);
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	assert_non_null(strstr(
		world_expect_start(&world, 0, "LOCK k me:")->text, " 86400000 WAIT 86400000 "));
}

static void test_election_deposed_stands_again_when_told(void **state)
{
	for (unsigned i = 0; i < 2; i++) {
		told.campaign_again = i == 1;
		assert_int_equal(locker_election_campaign(election), LOCKER_OK);
		elect();
		world_pass(&world, 400);
		world_answer(
			&world, world_expect_start(&world, 0, "EXTEND k me:"), "-NOTOWNER x\r\n");
		world_settle(&world);
		assert_told(i + 1, 0, i + 1, 0);
		assert_int_equal(told.reason, LOCKER_NOTOWNER);
		assert_false(locker_election_valid(election));
		if (i == 0)
			world_expect_nothing(&world);
	}
	elect();
	assert_told(3, 0, 2, 0);
}

/* Danger: the call takes back the event, and by their events two programs lead. */
static void test_election_that_stands_again_after_a_stall_is_told_of_its_end(void **state)
{
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	elect();
	world.now.boot_ns += 2000 * NS_PER_MS;
	world.now.raw_ns += 2000 * NS_PER_MS;
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	world_settle(&world);
	assert_told(1, 0, 1, 0);
	elect();
	assert_told(2, 0, 1, 0);
}

static void test_election_at_risk_then_deposed(void **state)
{
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	elect();
	fake_refuse(&world.nodes[0]);
	fake_refuse(&world.nodes[1]);
	world_pass(&world, 900);
	world_settle(&world);
	assert_told(1, 1, 0, 0);
	world_pass(&world, 300);
	world_settle(&world);
	assert_told(1, 1, 1, 0);
	assert_int_equal(told.reason, LOCKER_CONNECT);
}

static void test_election_withdrawn_leaves_the_line(void **state)
{
	for (int i = 0; i < 2; i++) {
		assert_int_equal(locker_election_campaign(election), LOCKER_OK);
		world_answer(&world, world_expect_start(&world, 0, "LOCK k me:"), QUEUED("3"));
		world_settle(&world);
		assert_int_equal(locker_election_resign(election), LOCKER_OK);
		world_answer(&world, world_expect(&world, 0, "CANCEL 3"), ":1\r\n");
		/* A grant may have been on its way from one thread of the node to another. */
		world_answer(
			&world, world_expect_start(&world, 0, "RELEASE k me:"), "-NOTFOUND x\r\n");
		world_expect_nothing(&world);
	}
	assert_told(0, 0, 0, 0);
}

/* ---- following ---- */

#define DIGITS              "0123456789abcdef0123456789abcdef"
#define NEWS(what)          ">5\r\n$7\r\nobserve\r\n$1\r\nk\r\n" what
#define GRANTED(name, term) NEWS("$7\r\ngranted\r\n$36\r\n" name ":" DIGITS "\r\n:" term "\r\n")
#define UPDATED(name, term) NEWS("$7\r\nupdated\r\n$36\r\n" name ":" DIGITS "\r\n:" term "\r\n")
#define FREED(term)         NEWS("$8\r\nreleased\r\n_\r\n:" term "\r\n")
#define ENDED(term)         NEWS("$7\r\nexpired\r\n_\r\n:" term "\r\n")
#define IS_FREE             NEWS("$8\r\nreleased\r\n_\r\n_\r\n")
#define LOST                NEWS("$4\r\nlost\r\n_\r\n_\r\n")
#define HOLDER(name, term, left)                                                                   \
	"%3\r\n$5\r\nvalue\r\n$36\r\n" name ":" DIGITS "\r\n$5\r\ntoken\r\n:" term                 \
	"\r\n$12\r\nremaining-ms\r\n:" left "\r\n"

static struct fake_command *follow(size_t node, const char *state)
{
	struct fake_command *command = world_expect(&world, node, "OBSERVE k");

	world_answer(&world, command, state);
	world_answer(&world, command, "+OK\r\n");
	world_settle(&world);
	return command;
}

/* @name: of the leader; NULL: nobody leads. */
static void assert_leader(const char *name, uint64_t term, unsigned changes)
{
	struct locker_reply leader;

	assert_int_equal(locker_election_leader(election, &leader), name ? LOCKER_OK : LOCKER_NONE);
	if (name) {
		assert_string_equal(leader.value, name);
		assert_int_equal(leader.token, term);
	}
	assert_told(0, 0, 0, changes);
}

static void refollow(void)
{
	locker_election_free(election);
	make_election(true);
}

/* Danger: a newcomer or a new connection ends the check, and nobody seems to lead. */
static void test_election_checks_an_expiry_though_the_node_repeats_it(void **state)
{
	refollow();
	world_answer(&world, follow(0, GRANTED("you", "9")), ENDED("9") IS_FREE);
	world_settle(&world);
	world_pass(&world, 1000);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("you", "9", "500"));
	world_settle(&world);
	assert_int_equal(locker_election_leader(election, NULL), LOCKER_OK);
}

static void test_election_follows(void **state)
{
	struct locker_reply leader;

	assert_int_equal(locker_election_leader(election, &leader), LOCKER_UNKNOWN);
	refollow();
	struct fake_command *watch = follow(0, IS_FREE);
	assert_leader(NULL, 0, 1);
	world_answer(&world, watch, GRANTED("you", "9"));
	world_settle(&world);
	assert_leader("you", 9, 2);
	world_answer(&world, watch, UPDATED("you", "9"));
	world_settle(&world);
	assert_leader("you", 9, 2);
	world_answer(&world, watch, UPDATED("he!", "9"));
	world_settle(&world);
	assert_leader("he!", 9, 3);
	world_answer(&world, watch, FREED("9"));
	world_settle(&world);
	assert_leader(NULL, 0, 4);
	world_answer(&world, watch, GRANTED("she", "12") ENDED("12") GRANTED("you", "13"));
	world_settle(&world);
	assert_leader("you", 13, 5);
	world_expect_nothing(&world);
	locker_election_free(election);
	world_answer(&world, world_expect(&world, 0, "UNOBSERVE k"), "+OK\r\n");
	make_election(false);
}

/* Danger: the answer cancels the timer by which the election is observed anew, for good. */
static void test_election_is_followed_again_after_a_late_answer(void **state)
{
	refollow();
	struct fake_command *watch = follow(0, GRANTED("you", "9"));
	world_answer(&world, watch, IS_FREE);
	struct fake_command *asked = world_expect(&world, 0, "HOLDER k QUORUM");
	assert_int_equal(shutdown(watch->fd, SHUT_RDWR), 0);
	for (size_t i = 0; i < WORLD_NODES; i++)
		world.nodes[i].greeting = "-ERR max number of clients reached\r\n";
	for (size_t i = 0; i < 4; i++)
		world_settle(&world);
	world_answer(&world, asked, "_\r\n");
	world_settle(&world);
	for (size_t i = 0; i < WORLD_NODES; i++)
		world.nodes[i].greeting = NULL;
	world_pass(&world, 250);
	follow(1, GRANTED("she", "12"));
	struct locker_reply leader;
	assert_int_equal(locker_election_leader(election, &leader), LOCKER_OK);
	assert_string_equal(leader.value, "she");
}

static void test_election_names_of_others_stay_whole(void **state)
{
	refollow();
	follow(0, NEWS("$7\r\ngranted\r\n$36\r\nyou:0123456789abcdef0123456789abcdeg\r\n:9\r\n"));
	assert_leader("you:0123456789abcdef0123456789abcdeg", 9, 1);
}

/* Another node may know less than the one before. */
static void test_election_followed_at_another_node(void **state)
{
	refollow();
	follow(0, GRANTED("you", "9"));
	fake_refuse(&world.nodes[0]);
	struct fake_command *watch = follow(1, IS_FREE);
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), HOLDER("you", "9", "800"));
	world_settle(&world);
	assert_leader("you", 9, 1);
	/* That node may hear neither of the leader nor of his end. */
	world_expect_nothing(&world);
	world_pass(&world, 1050);
	struct fake_command *ask = world_expect(&world, 1, "HOLDER k QUORUM");
	world_answer(&world, watch, GRANTED("old", "8") ENDED("8"));
	world_settle(&world);
	assert_leader("you", 9, 1);
	world_answer(&world, watch, GRANTED("she", "10"));
	world_settle(&world);
	assert_leader("she", 10, 2);
	world_answer(&world, ask, "_\r\n");
	world_settle(&world);
	assert_leader("she", 10, 2);
	fake_hang_up(&world.nodes[1]);
	follow(1, IS_FREE);
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), "_\r\n");
	world_settle(&world);
	assert_leader(NULL, 0, 3);
}

/* Danger: that node hears neither of the leader nor of its end, and it leads for ever. */
static void test_election_followed_at_a_node_with_an_earlier_term(void **state)
{
	refollow();
	follow(0, GRANTED("you", "9"));
	fake_refuse(&world.nodes[0]);
	follow(1, GRANTED("old", "8"));
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), "_\r\n");
	world_settle(&world);
	assert_leader(NULL, 0, 2);
}

static void test_election_believes_no_impossible_numbers(void **state)
{
	refollow();
	world_answer(&world, follow(0, GRANTED("you", "9")), GRANTED("bad", "-1"));
	struct fake_command *watch = follow(1, IS_FREE);
	assert_leader("you", 9, 1);
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"),
		HOLDER("you", "9", "9223372036854775807"));
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("you", "9", "800"));
	world_answer(&world, watch, GRANTED("she", "10"));
	world_settle(&world);
	assert_leader("she", 10, 2);
}

static void test_election_a_node_that_cannot_tell_changes_no_leader(void **state)
{
	refollow();
	struct fake_command *watch = follow(0, GRANTED("you", "9"));
	world_answer(&world, watch, LOST);
	world_settle(&world);
	assert_leader("you", 9, 1);
	world_pass(&world, 4900);
	world_answer(&world, watch, GRANTED("you", "9"));
	world_settle(&world);
	world_answer(&world, watch, LOST);
	world_settle(&world);
	world_pass(&world, 4900);
	world_expect_nothing(&world);
	world_pass(&world, 100);
	follow(1, GRANTED("you", "9"));
	assert_leader("you", 9, 1);
}

static void test_election_of_one_key_followed_twice(void **state)
{
	struct locker_election *first;

	refollow();
	struct fake_command *watch = follow(0, GRANTED("you", "9"));
	first = election;
	make_election(true);
	world_expect(&world, 0, "UNOBSERVE k");
	world_answer(&world, watch, "+OK\r\n");
	assert_int_equal(follow(0, GRANTED("you", "9"))->fd, watch->fd);
	assert_leader("you", 9, 2);
	locker_election_free(first);
	world_expect_nothing(&world);
	world_answer(&world, watch, ENDED("9"));
	world_settle(&world);
	assert_leader(NULL, 0, 3);
}

static void test_election_at_a_node_that_cannot_be_followed(void **state)
{
	struct locker_reply leader;

	refollow();
	world_answer(&world, world_expect(&world, 0, "OBSERVE k"),
		"-ERR unknown command 'OBSERVE', with args beginning with: 'k' \r\n");
	world_settle(&world);
	assert_int_equal(locker_election_leader(election, &leader), LOCKER_REFUSED);
	assert_told(0, 0, 0, 1);
	world_pass(&world, 60000);
	world_answer(&world, world_expect(&world, 0, "OBSERVE k"), "-LIMIT x\r\n");
	follow(1, GRANTED("you", "9"));
	assert_leader("you", 9, 2);
}

static void free_fn(void *context, struct locker_election *e, enum locker_election_event event,
	enum locker_outcome reason)
{
	told.n[event]++;
	locker_election_free(e);
}

static void test_election_freed_in_its_own_callback(void **state)
{
	struct locker_election_options options = {.key = locker_text("k"),
		.name = locker_text("me"),
		.ttl_ms = 1200,
		.on_event = free_fn};

	locker_election_free(election);
	assert_int_equal(locker_election_new(world.client, &options, &election), LOCKER_OK);
	assert_int_equal(locker_election_campaign(election), LOCKER_OK);
	world_answer(&world, world_expect_start(&world, 0, "LOCK k me:"), GRANT("7", "1199"));
	world_answer(&world, world_expect_start(&world, 0, "RELEASE k me:"), RELEASED);
	assert_told(1, 0, 0, 0);
	make_election(false);
}

static void test_election_misuse(void **state)
{
	struct locker_election_options options = {.key = locker_text("k"), .ttl_ms = 1200};
	struct locker_election *none = election;

	assert_int_equal(locker_election_new(world.client, &options, &none), LOCKER_USAGE);
	assert_null(none);
	options.on_event = event_fn;
	assert_int_equal(locker_election_new(world.client, &options, &none), LOCKER_USAGE);
	options.name = locker_text("me");
	options.ttl_ms = 0;
	assert_int_equal(locker_election_new(world.client, &options, &none), LOCKER_USAGE);
	locker_election_free(NULL);
	assert_int_equal(locker_client_free(world.client), LOCKER_USAGE);
}

/* Danger: the node misses the leader's extensions, and nobody seems to lead for the whole term. */
static void test_election_asks_a_majority_when_no_leader_follows_an_expiry(void **state)
{
	refollow();
	world_answer(&world, follow(0, GRANTED("you", "9")), ENDED("9"));
	world_settle(&world);
	world_pass(&world, 1000);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), "-BUSY x\r\n");
	world_settle(&world);
	world_pass(&world, 4999);
	world_expect_nothing(&world);
	world_pass(&world, 1);
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), HOLDER("you", "9", "500"));
	world_settle(&world);
	assert_leader("you", 9, 3);
}

/* Danger: all elections keep the last node busy for as long as it has no majority. */
static void test_election_checks_an_expiry_ever_more_rarely(void **state)
{
	refollow();
	world_answer(&world, follow(0, GRANTED("you", "9")), ENDED("9"));
	world_settle(&world);
	world_pass(&world, 1000);
	for (int64_t ms = 5000; ms <= 20000; ms *= 2) {
		world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), "-BUSY x\r\n");
		world_settle(&world);
		world_pass(&world, ms - 1);
		world_expect_nothing(&world);
		world_pass(&world, 1);
	}
	world_answer(&world, world_expect(&world, 0, "HOLDER k QUORUM"), "_\r\n");
}

/* Danger: the first push has said "free", so a leader that is long gone seems to stay while no
 * majority is there, and all elections ask four times a second. */
static void test_election_believes_its_next_node_where_no_majority_answers(void **state)
{
	refollow();
	follow(0, GRANTED("you", "9"));
	fake_refuse(&world.nodes[0]);
	follow(1, IS_FREE);
	for (int i = 0; i < 8; i++) {
		assert_leader("you", 9, 1);
		world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), "-BUSY x\r\n");
		world_settle(&world);
		world_pass(&world, 250);
	}
	assert_leader(NULL, 0, 2);
	world_pass(&world, 4749);
	world_expect_nothing(&world);
	world_pass(&world, 1);
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), HOLDER("you", "9", "500"));
	world_settle(&world);
	assert_leader("you", 9, 3);
}

/* Danger: each push puts the check off, and nobody seems to lead. */
static void test_election_checks_an_expiry_though_the_node_wavers(void **state)
{
	refollow();
	struct fake_command *watch = follow(0, GRANTED("you", "9"));
	world_answer(&world, watch, ENDED("9"));
	for (int i = 0; i < 4; i++) {
		world_answer(&world, watch, LOST IS_FREE);
		world_settle(&world);
		world_pass(&world, 250);
	}
	struct fake_command *asked = world_expect(&world, 0, "HOLDER k QUORUM");
	world_answer(&world, watch, LOST);
	world_settle(&world);
	world_answer(&world, asked, HOLDER("you", "9", "500"));
	world_settle(&world);
	assert_leader("you", 9, 3);
}

/* After term 9 the user is refused, and then let in at a node that shows @shown. */
static void refuse_for_a_while(const char *before, const char *shown)
{
	refollow();
	world_answer(&world, follow(0, GRANTED("you", "9")), before);
	world_settle(&world);
	fake_refuse(&world.nodes[0]);
	world_answer(&world, world_expect(&world, 1, "OBSERVE k"), "-NOPERM x\r\n");
	world_settle(&world);
	assert_int_equal(locker_election_leader(election, NULL), LOCKER_REFUSED);
	world_pass(&world, 1000);
	follow(1, shown);
	world_answer(&world, world_expect(&world, 1, "HOLDER k QUORUM"), "_\r\n");
	world_settle(&world);
	assert_int_equal(locker_election_leader(election, NULL), LOCKER_NONE);
}

/* Danger: it says LOCKER_REFUSED until somebody leads again. */
static void test_election_is_let_in_again_at_a_node_with_an_earlier_term(void **state)
{
	refuse_for_a_while(GRANTED("you", "9"), GRANTED("old", "8"));
}

/* Danger: a term that was reported as over leads again. */
static void test_election_is_let_in_again_at_a_node_that_has_missed_the_end(void **state)
{
	refuse_for_a_while(FREED("9"), GRANTED("you", "9"));
}

/* Danger: the node pushes nothing for a key that is observed, and the leader stays unknown. */
static void test_election_follows_a_key_that_a_freed_one_has_yet_to_leave(void **state)
{
	refollow();
	struct fake_command *first = world_expect(&world, 0, "OBSERVE k");
	world_answer(&world, first, GRANTED("you", "9"));
	world_settle(&world);
	refollow();
	world_expect(&world, 0, "UNOBSERVE k");
	world_answer(&world, first, "+OK\r\n+OK\r\n");
	follow(0, GRANTED("you", "9"));
	assert_leader("you", 9, 2);
	world_expect_nothing(&world);
}

static void test_election_asks_nobody_when_a_leader_follows_an_expiry(void **state)
{
	refollow();
	world_answer(&world, follow(0, GRANTED("you", "9")), ENDED("9") GRANTED("she", "10"));
	world_settle(&world);
	world_pass(&world, 1000);
	world_expect_nothing(&world);
}

/* Danger: another thread answers the pings, and the election has no leader until the hang ends. */
static void test_election_leaves_a_node_of_which_one_thread_hangs(void **state)
{
	const int64_t pulse_ms = world.client->answer_ns / NS_PER_MS / 2;

	world.nodes[0].shardinfo = "%1\r\n$6\r\nshards\r\n:2\r\n";
	refollow();
	follow(0, GRANTED("you", "9"));
	for (int hangs = 0; hangs < 2; hangs++) {
		for (int i = 0; i < 4; i++) {
			world_expect_nothing(&world);
			world_pass(&world, pulse_ms);
		}
		struct fake_command *info = world_expect(&world, 0, "INFO keyspace");
		if (!hangs)
			world_answer(&world, info, "$0\r\n\r\n");
	}
	world_pass(&world, 2 * pulse_ms);
	follow(1, GRANTED("she", "10"));
	assert_leader("she", 10, 2);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_election_campaign_and_resign),
		TEST(test_election_is_deposed_before_the_next_one_is_elected),
		TEST(test_election_that_is_over_untold_keeps_its_place),
		TEST(test_election_stands_over_all_failures),
		TEST(test_election_of_a_long_lease_waits_as_long_as_nodes_allow),
		TEST(test_election_deposed_stands_again_when_told),
		TEST(test_election_that_stands_again_after_a_stall_is_told_of_its_end),
		TEST(test_election_at_risk_then_deposed),
		TEST(test_election_withdrawn_leaves_the_line),
		TEST(test_election_checks_an_expiry_though_the_node_repeats_it),
		TEST(test_election_follows),
		TEST(test_election_names_of_others_stay_whole),
		TEST(test_election_followed_at_another_node),
		TEST(test_election_believes_no_impossible_numbers),
		TEST(test_election_a_node_that_cannot_tell_changes_no_leader),
		TEST(test_election_of_one_key_followed_twice),
		TEST(test_election_at_a_node_that_cannot_be_followed),
		TEST(test_election_freed_in_its_own_callback),
		TEST(test_election_deposed_by_another_thread_before_it_is_told),
		TEST(test_election_followed_at_a_node_with_an_earlier_term),
		TEST(test_election_is_followed_again_after_a_late_answer),
		TEST(test_election_misuse),
		TEST(test_election_stands_again_as_soon_as_its_term_is_given_back),
		TEST(test_election_asks_a_majority_when_no_leader_follows_an_expiry),
		TEST(test_election_checks_an_expiry_ever_more_rarely),
		TEST(test_election_believes_its_next_node_where_no_majority_answers),
		TEST(test_election_checks_an_expiry_though_the_node_wavers),
		TEST(test_election_is_let_in_again_at_a_node_with_an_earlier_term),
		TEST(test_election_is_let_in_again_at_a_node_that_has_missed_the_end),
		TEST(test_election_follows_a_key_that_a_freed_one_has_yet_to_leave),
		TEST(test_election_asks_nobody_when_a_leader_follows_an_expiry),
		TEST(test_election_leaves_a_node_of_which_one_thread_hangs),
	};
	return cmocka_run_group_tests_name("locker_election", tests, NULL, NULL);
}
