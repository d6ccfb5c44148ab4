/* One connection, one node or one key is in trouble. Danger: a lock is lost, or its key stays shut,
 * although the client could reach a quorum. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>

#include <cmocka.h>

#include "fake_node.h"

enum { TTL_MS = 3000, LINGER_MS = 1000 };

static const char granted[] = GRANT("7", "2999");
static const char too_many[] = "-ERR max number of clients reached\r\n";

static struct fake_world world;
static struct locker_lock *lock;
static struct heard heard;

static void answer(const struct fake_command *command, const char *raw)
{
	world_answer(&world, command, raw);
	world_settle(&world);
}

static void pass(int64_t ms)
{
	world_pass(&world, ms);
	world_settle(&world);
}

static struct locker_lock *take(const char *key)
{
	struct locker_lock_options options = {.key = locker_text(key), .ttl_ms = TTL_MS};
	struct locker_lock *ret;

	assert_int_equal(locker_lock_new(world.client, &options, &ret), LOCKER_OK);
	assert_int_equal(locker_acquire_async(ret, 0, heard_fn, &heard), LOCKER_OK);
	answer(world_expect_start(&world, 0, "LOCK"), granted);
	return ret;
}

static const struct fake_command *extend(void)
{
	assert_int_equal(locker_extend_async(lock, TTL_MS, heard_fn, &heard), LOCKER_OK);
	return world_expect_start(&world, 0, "EXTEND k");
}

static const struct fake_command *update(void)
{
	assert_int_equal(locker_update_async(lock, locker_text("w"), heard_fn, &heard), LOCKER_OK);
	return world_expect_start(&world, 0, "UPDATE k");
}

static void submit(enum locker_verb verb, const char *key)
{
	struct locker_command command = {
		.verb = verb, .key = locker_text(key), .value = locker_text("v"), .ttl_ms = TTL_MS};

	assert_int_equal(locker_submit(world.client, &command, heard_fn, &heard), LOCKER_OK);
}

static int setup(void **state)
{
	world_open(&world, (struct locker_client_options){.connect_timeout_ms = LINGER_MS});
	lock = take("k");
	return 0;
}

static int teardown(void **state)
{
	locker_lock_free(lock);
	world_close(&world);
	return 0;
}

static void extension_by_hand_leaves_a_hung_node_within_the_lease(void **state)
{
	pass(TTL_MS / 3);
	(void)extend();
	pass(TTL_MS / 3);
	answer(world_expect_start(&world, 1, "EXTEND k"), granted);
	pass(TTL_MS / 2);
	assert_true(locker_lock_valid(lock));
}

struct both {
	const struct fake_command *first, *second;
};

static struct both extend_at_both_nodes(void)
{
	heard.calls = 0;
	pass(TTL_MS / 3);
	const struct fake_command *first = extend();
	pass(TTL_MS / 3);
	return (struct both){first, world_expect_start(&world, 1, "EXTEND k")};
}

static void slow_answer_still_counts_after_the_next_node_was_asked(void **state)
{
	struct both asked = extend_at_both_nodes();
	answer(asked.first, granted);
	assert_int_equal(heard.reply.outcome, LOCKER_OK);
	answer(asked.second, GRANT("7", "60000"));
	assert_int_equal(heard.calls, 1);
	assert_int_equal(locker_lock_remaining_ms(lock), 2999 - TTL_MS / 3);
	assert_int_equal(extend()->fd, asked.first->fd);
}

static void client_moves_to_the_node_that_has_answered_first(void **state)
{
	answer(extend_at_both_nodes().second, granted);
	assert_int_equal(locker_lock_remaining_ms(lock), 2999);
	submit(LOCKER_RELEASE, "other");
	(void)world_expect_start(&world, 1, "RELEASE other");
}

/* The first answer of the second node brings all extensions there. Danger: each further answer
 * drives them on, and back to the node that hangs. */
static void later_answers_of_the_second_node_do_not_blame_it(void **state)
{
	struct locker_lock *other = take("other");
	struct heard of_other = {};

	pass(TTL_MS / 3);
	(void)extend();
	pass(10);
	assert_int_equal(locker_extend_async(other, TTL_MS, heard_fn, &of_other), LOCKER_OK);
	(void)world_expect_start(&world, 0, "EXTEND other");
	pass(TTL_MS / 3 - 10);
	const struct fake_command *first = world_expect_start(&world, 1, "EXTEND k");
	pass(10);
	const struct fake_command *second = world_expect_start(&world, 1, "EXTEND other");
	pass(100);
	answer(first, granted);
	const struct fake_command *moved = world_expect_start(&world, 1, "EXTEND other");
	answer(second, granted);
	assert_int_equal(locker_lock_remaining_ms(other), 2999 - 100);
	submit(LOCKER_RELEASE, "third");
	assert_int_equal(world_expect_start(&world, 1, "RELEASE third")->fd, moved->fd);
	answer(moved, granted);
	assert_int_equal(of_other.calls, 1);
	locker_lock_free(other);
}

/* Danger: an old copy keeps its connection open, and so the next copy goes to the node that hangs
 * with the extension itself. */
static void copy_does_not_go_to_the_node_of_its_extension(void **state)
{
	answer(extend_at_both_nodes().first, granted);
	fake_hang_up(&world.nodes[0]);
	world_settle(&world);
	assert_int_equal(locker_extend_async(lock, TTL_MS, heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 1, "EXTEND k");
	pass(TTL_MS / 2);
	answer(world_expect_start(&world, 0, "EXTEND k"), granted);
	assert_int_equal(locker_lock_remaining_ms(lock), 2999);
}

static void refusal_of_the_second_node_leaves_the_first_its_time(void **state)
{
	struct both asked = extend_at_both_nodes();
	answer(asked.second, "-BUSY try again\r\n");
	assert_int_equal(heard.calls, 0);
	answer(asked.first, granted);
	assert_int_equal(heard.reply.outcome, LOCKER_OK);
}

static void refusal_of_the_first_node_does_not_speak_for_the_second(void **state)
{
	answer(extend_at_both_nodes().first, "-BUSY try again\r\n");
	assert_int_equal(heard.reply.outcome, LOCKER_UNKNOWN);
}

static void freed_lock_is_released_when_the_second_node_answers(void **state)
{
	struct both asked = extend_at_both_nodes();
	locker_lock_free(lock);
	lock = NULL;
	answer(asked.second, granted);
	(void)world_expect_start(&world, 1, "RELEASE k");
}

static void least_time_is_set_again_behind_the_second_extension(void **state)
{
	locker_lock_hold_at_least(lock, TTL_MS);
	struct both asked = extend_at_both_nodes();
	answer(asked.first, granted);
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 0, "SET k");
	assert_int_equal(world_expect_start(&world, 1, "SET k")->fd, asked.second->fd);
}

/* The connection of that extension takes no new copies, for another lock has needed one elsewhere.
 */
static void least_time_is_set_again_on_a_retired_connection(void **state)
{
	locker_lock_hold_at_least(lock, INT64_C(2) * TTL_MS);
	struct both asked = extend_at_both_nodes();
	answer(asked.first, GRANT("7", "60000"));
	struct locker_lock *other = take("other");
	fake_hang_up(&world.nodes[0]);
	world_settle(&world);
	assert_int_equal(locker_extend_async(other, TTL_MS, heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 1, "EXTEND other");
	pass(TTL_MS / 2);
	answer(world_expect_start(&world, 0, "EXTEND other"), granted);

	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	answer(world_expect_start(&world, 0, "SET k"), "+OK\r\n");
	assert_int_equal(world_expect_start(&world, 1, "SET k")->fd, asked.second->fd);
	locker_lock_free(other);
}

static void least_time_of_another_lock_is_set_once(void **state)
{
	struct locker_lock *other = take("other");

	locker_lock_hold_at_least(other, TTL_MS - 100);
	(void)extend_at_both_nodes();
	assert_int_equal(locker_release_async(other, heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 0, "SET other");
	world_expect_nothing(&world);
	locker_lock_free(other);
}

static const struct fake_command *give_up_early(size_t node)
{
	locker_lock_hold_at_least(lock, 1000);
	locker_lock_free(lock);
	lock = NULL;
	return world_expect_start(&world, node, "SET k");
}

static void least_time_is_not_undone_by_a_repeated_extension(void **state)
{
	submit(LOCKER_EXTEND, "other");
	const struct fake_command *first = world_expect_start(&world, 0, "EXTEND other");
	const struct fake_command *second = extend();
	answer(first, "-UNKNOWN x\r\n");
	answer(world_expect_start(&world, 1, "EXTEND other"), granted);
	answer(give_up_early(1), "+OK\r\n");
	answer(second, "-UNKNOWN x\r\n");
	world_expect_nothing(&world);
}

static void least_time_is_set_again_after_busy(void **state)
{
	answer(give_up_early(0), "-BUSY try again\r\n");
	(void)world_expect_start(&world, 0, "SET k");
}

static void least_time_runs_on_while_a_node_hangs(void **state)
{
	assert_string_equal(strrchr(give_up_early(0)->text, ' '), " 1000");
	pass(TTL_MS / 4);
	assert_string_equal(strrchr(world_expect_start(&world, 1, "SET k")->text, ' '), " 250");
	pass(TTL_MS / 4);
	assert_string_equal(strrchr(world_expect_start(&world, 0, "SET k")->text, ' '), " 1");
}

static void lease_that_was_made_long_has_time_for_a_slow_node(void **state)
{
	answer(extend(), GRANT("7", "60000"));
	(void)extend();
	pass(TTL_MS - 1);
	world_expect_nothing(&world);
}

static void slow_key_goes_last_at_the_next_node_and_keeps_its_order(void **state)
{
	submit(LOCKER_EXTEND, "slow");
	submit(LOCKER_RELEASE, "slow");
	(void)world_expect_start(&world, 0, "EXTEND slow");
	(void)world_expect_start(&world, 0, "RELEASE slow");
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 0, "RELEASE k");
	pass(TTL_MS / 4);
	(void)world_expect_start(&world, 1, "RELEASE k");
	(void)world_expect_start(&world, 1, "EXTEND slow");
	(void)world_expect_start(&world, 1, "RELEASE slow");
}

/* Danger: at each node another slow release holds the extension up, until its lease is over. */
static void releases_keep_apart_from_extensions_at_the_next_node(void **state)
{
	struct locker_lock *a = take("a"), *b = take("b");

	assert_int_equal(locker_release_async(a, heard_fn, &heard), LOCKER_OK);
	locker_lock_free(b);
	(void)world_expect_start(&world, 0, "RELEASE a");
	(void)world_expect_start(&world, 0, "RELEASE b");
	(void)extend();
	locker_lock_free(a);
	pass(TTL_MS / 4);
	int apart = world_expect_start(&world, 1, "RELEASE b")->fd;
	assert_int_equal(world_expect_start(&world, 1, "RELEASE a")->fd, apart);
	const struct fake_command *extension = world_expect_start(&world, 1, "EXTEND k");
	assert_int_not_equal(extension->fd, apart);
	answer(extension, granted);
	pass(TTL_MS / 4); /* they are slow there too, and go on alone */
	submit(LOCKER_EXTEND, "third");
	assert_int_equal(world_expect_start(&world, 1, "EXTEND third")->fd, extension->fd);
}

/* Returns its LOCK. */
static const struct fake_command *free_a_waiter(void)
{
	struct locker_lock_options options = {.key = locker_text("a"), .ttl_ms = TTL_MS};
	struct locker_lock *a;

	assert_int_equal(locker_lock_new(world.client, &options, &a), LOCKER_OK);
	assert_int_equal(locker_acquire_async(a, 9000, heard_fn, &heard), LOCKER_OK);
	const struct fake_command *asked = world_expect_start(&world, 0, "LOCK a");
	locker_lock_free(a);
	return asked;
}

static void release_after_an_unanswered_lock_keeps_apart_if_it_can(void **state)
{
	int keeps = extend()->fd;

	answer(free_a_waiter(), "-UNKNOWN x\r\n");
	const struct fake_command *release = world_expect_start(&world, 0, "RELEASE a");
	assert_int_not_equal(release->fd, keeps);
	answer(release, RELEASED);
	const struct fake_command *asked = free_a_waiter();
	world.nodes[0].greeting = world.nodes[1].greeting = too_many;
	answer(asked, "-UNKNOWN x\r\n");
	assert_int_equal(world_expect_start(&world, 0, "RELEASE a")->fd, keeps);
}

/* Returns the connection that keeps locks. */
static int break_connection_of_update(void)
{
	const struct fake_command *extension = extend();
	answer(extension, granted);
	const struct fake_command *first = update();
	assert_int_not_equal(first->fd, extension->fd);
	assert_int_equal(shutdown(first->fd, SHUT_RDWR), 0);
	return extension->fd;
}

/* Its first try has used up most of its time. Danger: with many such locks no connection to a good
 * node lasts for a round trip. */
static void update_that_runs_out_of_time_does_not_blame_the_next_node(void **state)
{
	pass(1400);
	(void)update();
	pass(TTL_MS / 4);
	const struct fake_command *late = world_expect_start(&world, 1, "UPDATE k");
	pass(50);
	assert_int_equal(heard.reply.outcome, LOCKER_UNKNOWN);
	assert_int_equal(locker_extend_async(lock, TTL_MS, heard_fn, &heard), LOCKER_OK);
	const struct fake_command *again = world_expect_start(&world, 1, "UPDATE k");
	assert_int_equal(again->fd, late->fd);
	pass(600); /* more than half of what is left */
	answer(late, granted);
	answer(again, granted);
	(void)world_expect_start(&world, 1, "EXTEND k w");
}

static void update_does_not_wait_for_a_handshake(void **state)
{
	int keeps = break_connection_of_update();
	world.nodes[0].crowded = world.nodes[1].crowded = true;
	world_expect_nothing(&world);
	pass(BORROW_MS);
	assert_int_equal(world_expect_start(&world, 0, "UPDATE k")->fd, keeps);
}

static void update_borrows_where_no_node_takes_a_connection(void **state)
{
	int keeps = break_connection_of_update();
	world.nodes[0].greeting = world.nodes[1].greeting = too_many;
	assert_int_equal(world_expect_start(&world, 0, "UPDATE k")->fd, keeps);
}

static void slow_update_stays_out_of_the_way_of_extensions(void **state)
{
	(void)update();
	pass(TTL_MS / 4);
	int fd = world_expect_start(&world, 1, "UPDATE k")->fd;
	submit(LOCKER_EXTEND, "other");
	assert_int_not_equal(world_expect_start(&world, 1, "EXTEND other")->fd, fd);
}

static void command_goes_on_when_a_full_node_has_greeted_its_client(void **state)
{
	submit(LOCKER_LOCK, "other");
	answer(world_expect_start(&world, 0, "LOCK other"), too_many);
	answer(world_expect_start(&world, 1, "LOCK other"), too_many);
	assert_int_equal(heard.reply.outcome, LOCKER_REFUSED);
}

static void client_that_ends_releases_at_the_next_node(void **state)
{
	locker_lock_free(take("a"));
	(void)world_expect_start(&world, 0, "RELEASE a");
	linger_begin(world.client);
	pass(LINGER_MS / 2);
	(void)world_expect_start(&world, 1, "RELEASE a");
	assert_false(world.client->given_back);
	pass(LINGER_MS / 2);
	assert_true(world.client->given_back);
}

static void assert_released_at_the_next_node(void)
{
	locker_lock_free(lock);
	lock = NULL;
	linger_begin(world.client);
	world_settle(&world);
	pass(LINGER_MS / 2);
	(void)world_expect_start(&world, 1, "RELEASE k");
}

static void client_that_ends_leaves_a_node_that_does_not_greet(void **state)
{
	world.nodes[0].silent = true;
	assert_released_at_the_next_node();
}

static void client_that_ends_repeats_no_extension(void **state)
{
	(void)extend();
	assert_released_at_the_next_node();
}

/* Danger: the release waits for the update, and that has more patience than the client has time. */
static void client_that_ends_does_not_wait_for_an_update(void **state)
{
	(void)update();
	locker_lock_free(lock);
	lock = NULL;
	linger_begin(world.client);
	pass(LINGER_MS / 2);
	answer(world_expect_start(&world, 1, "UPDATE k"), granted);
	(void)world_expect_start(&world, 1, "RELEASE k w");
}

static void client_that_ends_leaves_a_silent_node_beside_one_that_answers(void **state)
{
	struct locker_lock_options options = {.key = locker_text("a"), .ttl_ms = TTL_MS};
	struct locker_lock *other;

	locker_lock_free(lock);
	lock = NULL;
	(void)world_expect_start(&world, 0, "RELEASE k");
	submit(LOCKER_READ, "b");
	answer(world_expect_start(&world, 0, "READ b"), "-NOTREADY x\r\n");
	answer(world_expect_start(&world, 1, "READ b"), "_\r\n");
	assert_int_equal(locker_lock_new(world.client, &options, &other), LOCKER_OK);
	assert_int_equal(locker_acquire_async(other, 0, heard_fn, &heard), LOCKER_OK);
	const struct fake_command *asked = world_expect_start(&world, 1, "LOCK a");
	locker_lock_free(other);
	linger_begin(world.client);
	answer(asked, "_\r\n");
	pass(LINGER_MS / 2);
	(void)world_expect_start(&world, 1, "RELEASE k");
}

static void client_that_ends_stays_at_a_node_that_answers(void **state)
{
	locker_lock_free(take("a"));
	const struct fake_command *first = world_expect_start(&world, 0, "RELEASE a");
	locker_lock_free(take("b"));
	(void)world_expect_start(&world, 0, "RELEASE b");
	linger_begin(world.client);
	answer(first, RELEASED);
	pass(LINGER_MS / 2);
	world_expect_nothing(&world);
}

static void answer_release(const char *raw)
{
	answer(world_expect_start(&world, 0, "RELEASE k"), raw);
}

/* Danger: the extension has taken effect, and the key stays shut for that long lease. */
static void lock_that_ends_after_an_unknown_extension_is_given_back(void **state)
{
	heard.calls = 0;
	assert_int_equal(locker_extend_async(lock, 60000, heard_fn, &heard), LOCKER_OK);
	for (unsigned node = 0; heard.calls == 0; node = 1 - node)
		answer(world_expect_start(&world, node, "EXTEND k"), "-UNKNOWN x\r\n");
	assert_int_equal(heard.reply.outcome, LOCKER_UNKNOWN);
	size_t before = world.client->background;
	pass(TTL_MS);
	assert_false(locker_lock_valid(lock));
	assert_int_equal(world.client->background, before + 1);
}

static void busy_release_is_repeated_at_the_same_node(void **state)
{
	heard.calls = 0;
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	answer_release("-BUSY try again\r\n");
	answer_release(RELEASED);
	assert_int_equal(heard.calls, 1);
	assert_int_equal(heard.reply.outcome, LOCKER_OK);
}

static void busy_release_of_a_freed_lock_is_repeated_three_times(void **state)
{
	locker_lock_free(lock);
	lock = NULL;
	for (unsigned i = 0; i < 4; i++)
		answer_release("-BUSY try again\r\n");
	world_expect_nothing(&world);
}

/* Danger: the node begins nothing behind the second release until the first has ended. */
static void releases_of_two_values_keep_apart_from_extensions(void **state)
{
	const struct fake_command *extension = extend();

	answer(extension, granted);
	const struct fake_command *asked = update();
	locker_lock_free(lock);
	lock = NULL;
	answer(asked, "-BUSY x\r\n");
	assert_int_not_equal(world_expect_start(&world, 0, "RELEASE k w")->fd, extension->fd);
	assert_int_not_equal(world_expect_start(&world, 0, "RELEASE k")->fd, extension->fd);
}

static void freed_lock_whose_update_succeeds_is_released_once(void **state)
{
	const struct fake_command *asked = update();

	locker_lock_free(lock);
	lock = NULL;
	answer(asked, granted);
	(void)world_expect_start(&world, 0, "RELEASE k w");
	world_expect_nothing(&world);
}

static void wait_that_is_given_up_costs_no_connection(void **state)
{
	int keeps = extend()->fd;

	answer(free_a_waiter(), QUEUED("5"));
	answer(world_expect(&world, 0, "CANCEL 5"), ":1\r\n");
	assert_int_equal(world_expect_start(&world, 0, "RELEASE a")->fd, keeps);
}

static void release_does_not_return_to_the_node_that_has_failed_it(void **state)
{
	answer(free_a_waiter(), "-UNKNOWN x\r\n");
	(void)world_expect_start(&world, 0, "RELEASE a");
	assert_int_equal(locker_release_async(lock, heard_fn, &heard), LOCKER_OK);
	(void)world_expect_start(&world, 0, "RELEASE k");
	pass(TTL_MS / 4);
	(void)world_expect_start(&world, 1, "RELEASE k");
}

/* A lock of 900 ms, taken at a node whose greeting has needed @dial_ms. Its first extension waits
 * for the greeting on another connection. */
static void begin_to_extend_far_away(int64_t dial_ms)
{
	struct locker_lock_options options = {
		.key = locker_text("k"), .ttl_ms = 900, .extend = true};

	teardown(NULL);
	world_open(&world, (struct locker_client_options){});
	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
	world.nodes[0].silent = true;
	assert_int_equal(locker_acquire_async(lock, 0, heard_fn, &heard), LOCKER_OK);
	world_settle(&world);
	pass(dial_ms);
	world.nodes[0].silent = false;
	answer(world_expect_start(&world, 0, "LOCK"), GRANT("7", "899"));
	submit(LOCKER_READ, "busy"); /* so its connection is not borrowed */
	(void)world_expect_start(&world, 0, "READ");
	world.nodes[0].silent = true;
	pass(300);
}

/* Danger: a dial by TLS takes three round trips, and is given up at one good node after another. */
static void dial_has_the_time_that_the_fastest_one_took(void **state)
{
	begin_to_extend_far_away(240);
	pass(240);
	world_expect_nothing(&world);
	pass(121);
	(void)world_expect_start(&world, 1, "EXTEND k");
}

static void extension_that_has_waited_for_a_dial_does_not_blame_the_node(void **state)
{
	begin_to_extend_far_away(590);
	world.nodes[1].silent = true; /* as far away */
	pass(590);
	world.nodes[0].silent = false;
	int keeps = world_expect_start(&world, 0, "EXTEND k")->fd;
	pass(20);
	assert_int_equal(world_expect_start(&world, 0, "RELEASE k")->fd, keeps);
}

/* Danger: the only dial so far was slow because its node was sick, and now that node hangs. */
static void slow_first_dial_does_not_cost_the_lease(void **state)
{
	begin_to_extend_far_away(500);
	pass(300);
	answer(world_expect_start(&world, 1, "EXTEND k"), GRANT("7", "899"));
	world_settle(&world);
	assert_int_equal(locker_lock_remaining_ms(lock), 899);
}

/* Danger: the operator reads that a node was silent for longer than the client has waited. */
static void dial_that_is_cut_short_names_its_own_time(void **state)
{
	locker_lock_free(lock);
	lock = NULL;
	world_close(&world);
	world_open(&world, (struct locker_client_options){.call_timeout_ms = 1200});
	world.nodes[0].silent = true;
	fake_refuse(&world.nodes[1]);
	heard = (struct heard){};
	submit(LOCKER_READ, "k");
	world_settle(&world);
	pass(600);
	pass(300);
	assert_int_equal(world_await(&world, &heard), LOCKER_CONNECT);
	assert_non_null(strstr(heard.reply.message, "no greeting within 300 ms"));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(extension_by_hand_leaves_a_hung_node_within_the_lease),
		TEST(slow_answer_still_counts_after_the_next_node_was_asked),
		TEST(client_moves_to_the_node_that_has_answered_first),
		TEST(copy_does_not_go_to_the_node_of_its_extension),
		TEST(refusal_of_the_second_node_leaves_the_first_its_time),
		TEST(refusal_of_the_first_node_does_not_speak_for_the_second),
		TEST(freed_lock_is_released_when_the_second_node_answers),
		TEST(least_time_is_set_again_behind_the_second_extension),
		TEST(least_time_is_set_again_on_a_retired_connection),
		TEST(least_time_of_another_lock_is_set_once),
		TEST(lease_that_was_made_long_has_time_for_a_slow_node),
		TEST(slow_key_goes_last_at_the_next_node_and_keeps_its_order),
		TEST(update_does_not_wait_for_a_handshake),
		TEST(update_borrows_where_no_node_takes_a_connection),
		TEST(slow_update_stays_out_of_the_way_of_extensions),
		TEST(command_goes_on_when_a_full_node_has_greeted_its_client),
		TEST(client_that_ends_releases_at_the_next_node),
		TEST(client_that_ends_leaves_a_node_that_does_not_greet),
		TEST(client_that_ends_repeats_no_extension),
		TEST(client_that_ends_does_not_wait_for_an_update),
		TEST(client_that_ends_leaves_a_silent_node_beside_one_that_answers),
		TEST(client_that_ends_stays_at_a_node_that_answers),
		TEST(lock_that_ends_after_an_unknown_extension_is_given_back),
		TEST(busy_release_is_repeated_at_the_same_node),
		TEST(busy_release_of_a_freed_lock_is_repeated_three_times),
		TEST(later_answers_of_the_second_node_do_not_blame_it),
		TEST(least_time_is_not_undone_by_a_repeated_extension),
		TEST(least_time_is_set_again_after_busy),
		TEST(least_time_runs_on_while_a_node_hangs),
		TEST(update_that_runs_out_of_time_does_not_blame_the_next_node),
		TEST(releases_keep_apart_from_extensions_at_the_next_node),
		TEST(release_after_an_unanswered_lock_keeps_apart_if_it_can),
		TEST(releases_of_two_values_keep_apart_from_extensions),
		TEST(freed_lock_whose_update_succeeds_is_released_once),
		TEST(wait_that_is_given_up_costs_no_connection),
		TEST(release_does_not_return_to_the_node_that_has_failed_it),
		TEST(dial_has_the_time_that_the_fastest_one_took),
		TEST(extension_that_has_waited_for_a_dial_does_not_blame_the_node),
		TEST(slow_first_dial_does_not_cost_the_lease),
		TEST(dial_that_is_cut_short_names_its_own_time),
	};
	return cmocka_run_group_tests_name("locker_failover", tests, NULL, NULL);
}
