/* Each result fits the room that reply_bound_bytes() asks for. Danger: a node aborts when a
 * pipeline has left exactly that much. */
#include "client_world.h"
#include "frontend/scripts.h"

static void assert_fits(enum reply_kind kind, bool resp3, const struct result *r)
{
	size_t bound = reply_bound_bytes(r);
	struct buf room = {.data = malloc(bound), .cap = bound, .max = bound};
	assert_non_null(room.data);
	reply_result(&room, resp3, kind, 0, r);
	assert_true(resp_reply_is_whole(bytes_of(room.data, room.len)));
	free(room.data);
}

static void assert_all_kinds_fit(struct bytes value)
{
	struct result r = {.token = INT64_MAX,
		.remaining_ns = INT64_MAX,
		.held_ns = INT64_MAX,
		.value = value,
		.client = value};
	for (unsigned kind = 0; kind < REPLY_SCRIPT + scripts_count; kind++) {
		for (r.outcome = OUT_OK; r.outcome <= OUT_LIMIT; r.outcome++) {
			assert_fits(kind, false, &r);
			assert_fits(kind, true, &r);
		}
	}
}

static void results_without_a_value_fit(void **state)
{
	assert_all_kinds_fit(bytes_str(""));
}

static void results_with_the_longest_value_fit(void **state)
{
	static const uint8_t value[VALUE_MAX_BYTES];
	assert_all_kinds_fit(bytes_of(value, sizeof value));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(results_without_a_value_fit),
		cmocka_unit_test(results_with_the_longest_value_fit),
	};
	return cmocka_run_group_tests_name("reply_room", tests, NULL, NULL);
}
