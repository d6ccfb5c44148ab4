/* A refusal says that nothing has changed, or that the lock is not the client's. Both must be true.
 */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* The answer of the one master that has removed its copy is lost. At the other one the next lock
 * takes the place of the copy before the RELEASE arrives. */
static void release_that_ends_a_lock_does_not_say_notfound(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 1, 3, "a", "x", 30000);
	fixture_lose_reply(f, 1, 3, MSG_RELEASE);
	fixture_delay(f, 3, 2, MSG_RELEASE);
	uint64_t tag = fixture_release(f, 3, "a", "x");
	fixture_lock_ok(f, 1, "a", "y", 30000);
	fixture_let_go(f);
	fixture_run_ms(f, 1100);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	fixture_free(f);
}

/* One master has a write that comes to nothing, one lacks the lock, and one is out of reach. */
static void half_a_write_does_not_tell_the_holder_to_stop(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_missed_by(f, 1, 3, "a", "x", 30000);
	fixture_lose(f, 1, 0, MSG_ACCEPT);
	(void)fixture_update(f, 1, "a", "x", "w");
	fixture_link(f, 2, 3, false);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 3, "a", "x", 30000)), OUT_UNKNOWN);
	fixture_free(f);
}

/* Master 1 has missed a write. Master 3 has missed an extension, and its copy has ended. */
static void old_value_does_not_tell_the_holder_to_stop(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 2, "a", "x", 3000);
	fixture_lose(f, 2, 3, MSG_EXTEND);
	assert_true(fixture_is_ok(f, fixture_extend(f, 2, "a", "x", 60000)));
	fixture_lose(f, 2, 1, MSG_ACCEPT);
	assert_true(fixture_is_ok(f, fixture_update(f, 2, "a", "x", "y")));
	fixture_run_ms(f, 3100);
	fixture_link(f, 2, 3, false);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 3, "a", "y", 30000)), OUT_UNKNOWN);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 1, "a", "y", 30000)), OUT_OK);
	fixture_free(f);
}

/* A lock that is held is on a master of each majority. */
static void stranger_hears_notowner_amid_a_race(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose(f, 0, 0, MSG_TRYLOCK);
	(void)fixture_lock(f, 1, "a", "p", 30000);
	(void)fixture_lock(f, 2, "a", "q", 30000);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 3, "a", "y", 30000)), OUT_NOTOWNER);
	fixture_free(f);
}

/* Master 1 extends its copy, and the others will take that end over. */
static void extension_on_one_master_is_not_called_nothing(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "a", "x", 5000);
	fixture_link(f, 1, 3, false);
	fixture_crash(f, 2);
	fixture_restart(f, 2);
	uint64_t tag = fixture_extend(f, 1, "a", "x", 60000);
	fixture_run_ms(f, 2100);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	fixture_free(f);
}

/* The client has lost its grant with its node, and comes while another waiter's attempt runs. */
static void idempotent_waiter_does_not_wait_behind_its_own_lock(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "a", "p", 60000);
	fixture_delay(f, 2, 0, MSG_TRYLOCK);
	(void)fixture_lock_wait(f, 2, "a", "q", 60000, 60000);
	uint64_t tag = fixture_lock_idempotent(f, 2, "a", "p", 60000, 5000);
	fixture_let_go(f);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_free(f);
}

/* Master 3 has lost its power, and the head's attempt waits for it. */
static void idempotent_waiter_stays_in_the_queue_during_a_split(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_pause(f, 3, true);
	fixture_delay(f, 0, 0, MSG_TRYLOCK);
	(void)fixture_lock_wait(f, 1, "a", "p", 60000, 60000);
	(void)fixture_lock_wait(f, 2, "a", "q", 60000, 60000);
	fixture_let_go(f);
	uint64_t first = fixture_lock_idempotent(f, 1, "a", "r", 60000, 60000);
	uint64_t second = fixture_lock_idempotent(f, 2, "a", "s", 60000, 60000);
	fixture_run_ms(f, 3000);
	assert_null(fixture_result(f, first));
	assert_null(fixture_result(f, second));
	fixture_free(f);
}

static void stranger_hears_notowner_where_a_master_has_missed_a_write(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "a", "x", 30000);
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	assert_true(fixture_is_ok(f, fixture_update(f, 1, "a", "x", "w")));
	fixture_link(f, 2, 3, false);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 3, "a", "y", 30000)), OUT_NOTOWNER);
	fixture_free(f);
}

/* The value is "y". Master 2 has missed that write, and master 1 has one that may come to nothing.
 */
static struct fixture *three_values(void)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "a", "x", 30000);
	fixture_lose(f, 1, 2, MSG_ACCEPT);
	assert_true(fixture_is_ok(f, fixture_update(f, 1, "a", "x", "y")));
	fixture_lose(f, 1, 3, MSG_ACCEPT);
	fixture_lose(f, 1, 0, MSG_PREPARE);
	uint64_t tag = fixture_update(f, 1, "a", "y", "z");
	fixture_run_ms(f, 2100);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	fixture_let_go(f);
	return f;
}

/* The write that it calls another's has to be done for good. */
static void half_a_write_does_not_make_an_idempotent_lock_anothers(void **state)
{
	(void)state;
	struct fixture *f = three_values();
	fixture_lose(f, 1, 3, MSG_EXTEND);
	uint64_t tag = fixture_lock_idempotent(f, 1, "a", "y", 30000, 0);
	assert_int_equal(fixture_outcome(f, tag), OUT_HELD);
	fixture_let_go(f);
	fixture_link(f, 1, 2, false);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "a", "y", 30000)), OUT_NOTOWNER);
	fixture_free(f);
}

static void extension_that_was_not_heard_of_is_not_called_nothing(void **state)
{
	(void)state;
	struct fixture *f = three_values();
	fixture_lose_reply(f, 3, 1, MSG_EXTEND);
	uint64_t tag = fixture_extend(f, 1, "a", "y", 60000);
	fixture_link(f, 1, 2, false);
	fixture_link(f, 1, 3, false);
	fixture_run_ms(f, 2100);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	fixture_free(f);
}

/* Master 3 has taken the release and died. Master 2 gets it late, after the end of the wait. */
static void short_wait_does_not_call_a_released_key_held(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "a", "x", 30000);
	fixture_delay(f, 1, 2, MSG_RELEASE);
	assert_true(fixture_is_ok(f, fixture_release(f, 1, "a", "x")));
	fixture_crash(f, 3);
	f->way_ms[2][1] = 5;
	uint64_t tag = fixture_lock_wait(f, 1, "a", "y", 30000, 1);
	fixture_run_ms(f, 10);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(release_that_ends_a_lock_does_not_say_notfound),
		cmocka_unit_test(half_a_write_does_not_tell_the_holder_to_stop),
		cmocka_unit_test(old_value_does_not_tell_the_holder_to_stop),
		cmocka_unit_test(stranger_hears_notowner_amid_a_race),
		cmocka_unit_test(extension_on_one_master_is_not_called_nothing),
		cmocka_unit_test(idempotent_waiter_does_not_wait_behind_its_own_lock),
		cmocka_unit_test(idempotent_waiter_stays_in_the_queue_during_a_split),
		cmocka_unit_test(stranger_hears_notowner_where_a_master_has_missed_a_write),
		cmocka_unit_test(half_a_write_does_not_make_an_idempotent_lock_anothers),
		cmocka_unit_test(extension_that_was_not_heard_of_is_not_called_nothing),
		cmocka_unit_test(short_wait_does_not_call_a_released_key_held),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
