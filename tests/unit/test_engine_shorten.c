/* A lease that is given a shorter time ends then, and no message that comes late or twice ends it
 * before what its holder was told last. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "cluster_fixture.h"

static uint64_t exactly(
	struct fixture *f, unsigned id, enum op_kind kind, const char *value, uint32_t ttl_ms)
{
	return fixture_op(f, id,
		(struct op_request){.kind = kind,
			.key = bytes_str("k"),
			.value = bytes_str(value),
			.new_value = bytes_str(value),
			.ttl_ms = ttl_ms,
			.has_ttl = true,
			.exact = true,
			.idempotent = kind == OP_LOCK});
}

static uint64_t shorten(struct fixture *f, unsigned id, uint32_t ttl_ms)
{
	return exactly(f, id, OP_EXTEND, "V", ttl_ms);
}

static enum outcome rival(struct fixture *f, unsigned id)
{
	return fixture_outcome(f, fixture_lock(f, id, "k", "rival", 100));
}

static struct fixture *held(uint32_t ttl_ms)
{
	struct fixture *f = fixture_new(3, NULL);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "k", "V", ttl_ms)), OUT_OK);
	return f;
}

static void test_shorten_ends_the_lease_when_told(void **state)
{
	(void)state;
	static const enum op_kind kinds[] = {OP_EXTEND, OP_UPDATE, OP_LOCK};
	for (unsigned id = 1; id <= 3; id++) {
		for (unsigned i = 0; i < 3; i++) {
			struct fixture *f = held(30000);
			uint64_t tag = exactly(f, id, kinds[i], "V", 500);
			assert_int_equal(fixture_outcome(f, tag), OUT_OK);
			assert_in_range(fixture_result(f, tag)->r.valid_ms, 400, 500);
			fixture_run_ms(f, 400);
			assert_int_equal(rival(f, 2), OUT_HELD);
			fixture_run_ms(f, 110);
			assert_int_equal(rival(f, 2), OUT_OK);
			fixture_free(f);
		}
	}
}

/* The coordinator does not know how long the lease lasts. */
static void test_shorten_by_a_node_without_a_copy(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose(f, 0, 3, MSG_TRYLOCK);
	fixture_lose(f, 0, 3, MSG_CONFIRM);
	assert_int_equal(fixture_outcome(f, fixture_lock(f, 1, "k", "V", 30000)), OUT_OK);
	f->n_rules = 0;
	assert_int_equal(fixture_outcome(f, shorten(f, 3, 500)), OUT_OK);
	fixture_run_ms(f, 510);
	assert_int_equal(rival(f, 2), OUT_OK);
	fixture_free(f);
}

static void test_shorten_lengthens_as_well(void **state)
{
	(void)state;
	struct fixture *f = held(500);
	assert_int_equal(fixture_outcome(f, shorten(f, 2, 5000)), OUT_OK);
	fixture_run_ms(f, 4900);
	assert_int_equal(rival(f, 3), OUT_HELD);
	fixture_free(f);
}

static void test_shorten_only_by_its_holder(void **state)
{
	(void)state;
	struct fixture *f = held(30000);
	assert_int_equal(fixture_outcome(f, exactly(f, 1, OP_EXTEND, "W", 100)), OUT_NOTOWNER);
	assert_int_equal(fixture_outcome(f, exactly(f, 2, OP_UPDATE, "W", 100)), OUT_NOTOWNER);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "V", 100)), OUT_OK);
	fixture_run_ms(f, 1000);
	assert_int_equal(rival(f, 3), OUT_HELD); /* EXTEND never shortens */
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "V")), OUT_OK);
	assert_int_equal(fixture_outcome(f, shorten(f, 2, 100)), OUT_NOTFOUND);
	fixture_free(f);
}

/* Its answer was UNKNOWN, the holder has extended since, and counts on that. */
static void test_shorten_arrives_after_an_extension(void **state)
{
	(void)state;
	struct fixture *f = held(30000);
	fixture_delay(f, 1, 0, MSG_ACCEPT);
	uint64_t tag = shorten(f, 1, 500);
	fixture_run_ms(f, 100);
	assert_null(fixture_result(f, tag));
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "V", 20000)), OUT_OK);
	fixture_let_go(f);
	fixture_run_ms(f, 2000);
	assert_int_equal(fixture_outcome(f, tag), OUT_UNKNOWN);
	assert_int_equal(rival(f, 3), OUT_HELD);
	fixture_run_ms(f, 17000);
	assert_int_equal(rival(f, 3), OUT_HELD);
	fixture_free(f);
}

/* One master has not heard of it when it is answered. That one is in the majority of the extension
 * that follows, and then hears of it. */
static void test_shorten_arrives_at_one_master_late(void **state)
{
	(void)state;
	struct fixture *f = held(30000);
	fixture_delay(f, 1, 3, MSG_ACCEPT);
	assert_int_equal(fixture_outcome(f, shorten(f, 1, 500)), OUT_OK);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "V", 20000)), OUT_OK);
	fixture_let_go(f);
	fixture_crash(f, 1);
	fixture_run_ms(f, 2000);
	for (unsigned id = 2; id <= 3; id++)
		assert_int_equal(fixture_stats(f, id).leases, 1);
	fixture_free(f);
}

static void test_shorten_delivered_twice(void **state)
{
	(void)state;
	struct fixture *f = held(30000);
	f->twice = true;
	assert_int_equal(fixture_outcome(f, shorten(f, 1, 500)), OUT_OK);
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "V", 5000)), OUT_OK);
	fixture_run_ms(f, 4900);
	assert_int_equal(rival(f, 3), OUT_HELD);
	fixture_run_ms(f, 200);
	assert_int_equal(rival(f, 3), OUT_OK);
	fixture_free(f);
}

/* A master that has not promised the ballot of the write cannot know of every EXTEND before it. */
static void test_shorten_without_a_promise_lengthens_only(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	uint64_t tag = fixture_lock(f, 1, "k", "V", 30000);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	uint64_t token = fixture_result(f, tag)->r.token;
	for (unsigned id = 2; id <= 3; id++)
		fixture_msg(f, 1, id,
			(struct msg){.type = MSG_ACCEPT,
				.req = 1,
				.key = bytes_str("k"),
				.value = bytes_str("V"),
				.uid = {token, f->node[1].cfg.cid},
				.b = {token + 1, f->node[1].cfg.cid, 0},
				.remaining_ns = 1,
				.lease_ms = 500,
				.flags = MSG_HAS_VALUE | MSG_SHORTEN});
	fixture_run_ms(f, 1000);
	for (unsigned id = 2; id <= 3; id++)
		assert_int_equal(fixture_stats(f, id).leases, 1);
	fixture_free(f);
}

/* What nodes that do not know the bit make of it: a write that lengthens. */
static bool without_the_bit(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)f, (void)from, (void)to;
	if (m->type == MSG_ACCEPT)
		((struct msg *)m)->flags &= (uint8_t)~MSG_SHORTEN;
	return false;
}

static void test_shorten_among_older_nodes_is_not_claimed(void **state)
{
	(void)state;
	struct fixture *f = held(30000);
	f->lose = without_the_bit;
	assert_int_equal(fixture_outcome(f, shorten(f, 1, 500)), OUT_UNKNOWN);
	fixture_run_ms(f, 1000);
	assert_int_equal(rival(f, 2), OUT_HELD);
	/* Once it would end by then anyway, there is nothing to be shortened. */
	fixture_run_ms(f, 20000);
	assert_int_equal(fixture_outcome(f, shorten(f, 2, 20000)), OUT_OK);
	fixture_free(f);
}

static uint64_t write_for_3_s(
	struct fixture *f, unsigned id, const char *value, const char *new_value)
{
	return fixture_op(f, id,
		(struct op_request){.kind = OP_UPDATE,
			.key = bytes_str("k"),
			.value = bytes_str(value),
			.new_value = bytes_str(new_value),
			.ttl_ms = 3000,
			.has_ttl = true,
			.exact = true});
}

/* A hands its lock over, with a short lease. B reads that, which finishes the write, and extends.
 * Danger: A's coordinator has been overtaken, writes once more, and cuts B's lease. */
static void test_shorten_does_not_cut_the_lease_of_the_next_owner(void **state)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_lock_ok(f, 1, "k", "a", 30000);
	fixture_delay(f, 1, 0, MSG_ACCEPT);
	fixture_delay(f, 2, 3, MSG_READ);
	uint64_t set = write_for_3_s(f, 1, "a", "b");
	fixture_run_ms(f, 60);
	uint64_t read = fixture_read(f, 2, "k", true);
	assert_int_equal(fixture_await(f, read), OUT_OK);
	assert_string_equal(fixture_result(f, read)->value, "b");
	assert_int_equal(fixture_outcome(f, fixture_extend(f, 2, "k", "b", 60000)), OUT_OK);
	fixture_let_go(f);
	fixture_run_ms(f, 3500);
	assert_int_equal(fixture_lock_at_last(f, 3, "k", "c", 10000), OUT_HELD);
	assert_int_equal(fixture_outcome(f, set), OUT_UNKNOWN);
	fixture_free(f);
}

/* Master 3 has taken W and its short lease, and master 2 gets them only after an extension by V.
 * Danger: W is decided, a release by V takes the copy of master 1, and the extension rests on
 * master 2 alone. */
static void extension_outlasts_late_write(struct fixture *f)
{
	fixture_cut(f, 3, 1, true);
	fixture_delay(f, 3, 2, MSG_PREPARE);
	fixture_delay(f, 3, 2, MSG_ACCEPT);
	uint64_t tag = write_for_3_s(f, 3, "V", "W");
	fixture_run_ms(f, 450);
	fixture_let_go_of(f, MSG_PREPARE);
	assert_int_equal(fixture_await(f, tag), OUT_UNKNOWN);
	assert_int_equal(fixture_await(f, fixture_extend(f, 1, "k", "V", 20000)), OUT_OK);
	fixture_let_go(f);
	tag = fixture_read(f, 3, "k", true);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	assert_string_equal(fixture_result(f, tag)->value, "W");
	fixture_cut(f, 3, 1, false);
	assert_int_not_equal(fixture_await(f, fixture_release(f, 1, "k", "V")), OUT_OK);
	fixture_run_ms(f, 2000);
	assert_int_equal(rival(f, 3), OUT_HELD);
}

static void test_late_new_value_makes_no_second_holder(void **state)
{
	struct fixture *f = held(30000);
	extension_outlasts_late_write(f);
	fixture_free(f);
}

static bool second_is_older(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	if (from == 2 && m->verdict == VERDICT_PROMISE)
		((struct msg *)m)->flags &= (uint8_t)~MSG_CAN_SHORTEN;
	return to == 2 && without_the_bit(f, from, to, m);
}

static void test_older_master_makes_no_second_holder(void **state)
{
	struct fixture *f = held(30000);
	f->lose = second_is_older;
	extension_outlasts_late_write(f);
	fixture_free(f);
}

static void test_majority_shortens_beside_an_older_master(void **state)
{
	struct fixture *f = held(30000);
	f->lose = second_is_older;
	assert_int_equal(fixture_outcome(f, write_for_3_s(f, 3, "V", "W")), OUT_OK);
	fixture_assert_copy(f, 2, "k", "W");
	fixture_run_ms(f, 3010);
	assert_int_equal(rival(f, 3), OUT_OK);
	fixture_free(f);
}

/* Danger: a script that takes or extends is refused a key that was only ever its own or free. */
static void test_take_that_shortens_gets_a_key_released_meanwhile(void **state)
{
	(void)state;
	struct fixture *f = held(30000);
	fixture_delay(f, 2, 0, MSG_PREPARE);
	uint64_t tag = exactly(f, 2, OP_LOCK, "V", 500);
	assert_int_equal(fixture_outcome(f, fixture_release(f, 1, "k", "V")), OUT_OK);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	assert_int_equal(rival(f, 3), OUT_HELD);
	fixture_run_ms(f, 510);
	assert_int_equal(rival(f, 3), OUT_OK);
	fixture_free(f);
}

static void test_take_that_shortens_gets_a_key_expired_meanwhile(void **state)
{
	(void)state;
	struct fixture *f = held(600);
	fixture_delay(f, 2, 0, MSG_PREPARE);
	uint64_t tag = exactly(f, 2, OP_LOCK, "V", 500);
	fixture_run_ms(f, 610);
	fixture_let_go(f);
	assert_int_equal(fixture_await(f, tag), OUT_OK);
	assert_int_equal(rival(f, 3), OUT_HELD);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_shorten_ends_the_lease_when_told),
		cmocka_unit_test(test_shorten_by_a_node_without_a_copy),
		cmocka_unit_test(test_shorten_lengthens_as_well),
		cmocka_unit_test(test_shorten_only_by_its_holder),
		cmocka_unit_test(test_shorten_arrives_after_an_extension),
		cmocka_unit_test(test_shorten_arrives_at_one_master_late),
		cmocka_unit_test(test_shorten_delivered_twice),
		cmocka_unit_test(test_shorten_without_a_promise_lengthens_only),
		cmocka_unit_test(test_shorten_among_older_nodes_is_not_claimed),
		cmocka_unit_test(test_shorten_does_not_cut_the_lease_of_the_next_owner),
		cmocka_unit_test(test_late_new_value_makes_no_second_holder),
		cmocka_unit_test(test_older_master_makes_no_second_holder),
		cmocka_unit_test(test_majority_shortens_beside_an_older_master),
		cmocka_unit_test(test_take_that_shortens_gets_a_key_released_meanwhile),
		cmocka_unit_test(test_take_that_shortens_gets_a_key_expired_meanwhile),
	};
	return cmocka_run_group_tests_name("engine_shorten", tests, NULL, NULL);
}
