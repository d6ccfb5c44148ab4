/* A master has missed an extension, and a read by quorum hears two times. Dangers: a script adds to
 * the shorter one, and its client counts on the sum with the longer; a client is shown a time that
 * only one master keeps. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SHORT_MS = 10000, LONG_MS = 40000 };

static uint64_t left_ms(unsigned behind, bool to_add)
{
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 3, "k", "v", SHORT_MS);
	fixture_lose(f, 3, behind, MSG_EXTEND);
	assert_true(fixture_is_ok(f, fixture_extend(f, 3, "k", "v", LONG_MS)));
	fixture_crash(f, 3);
	uint64_t tag = fixture_op(f, 2,
		(struct op_request){
			.kind = OP_READ_QUORUM, .key = bytes_str("k"), .has_ttl = to_add});
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	uint64_t ms = fixture_reply(f, tag)->remaining_ns / 1000000;
	fixture_free(f);
	return ms;
}

static void script_adds_to_the_last_extension(void **state)
{
	(void)state;
	for (unsigned behind = 1; behind <= 2; behind++)
		assert_int_equal(left_ms(behind, true), LONG_MS + 1);
}

static void client_is_shown_what_a_majority_keeps(void **state)
{
	(void)state;
	for (unsigned behind = 1; behind <= 2; behind++)
		assert_int_equal(left_ms(behind, false), SHORT_MS + 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(script_adds_to_the_last_extension),
		cmocka_unit_test(client_is_shown_what_a_majority_keeps),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
