/* A lock begins on a bare majority, and its holder renews it for a long time. Danger: the third
 * master never gets it, and an ordinary restart of another one takes it from its holder. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { HOLDER_NODE = 3, SHORT_MS = 2500, LONG_MS = 10000, HELD_MS = 10000 };

/* OP_UPDATE is SET k v IFEQ v PX. */
static bool renew(struct fixture *f, unsigned node, enum op_kind how, uint32_t ttl_ms)
{
	uint64_t tag = fixture_op(f, node,
		(struct op_request){.kind = how,
			.key = bytes_str("k"),
			.value = bytes_str("holder"),
			.new_value = bytes_str("holder"),
			.ttl_ms = ttl_ms,
			.has_ttl = true,
			.exact = how == OP_UPDATE});
	while (fixture_result(f, tag) == NULL)
		fixture_run_ms(f, 1);
	return fixture_is_ok(f, tag);
}

static void outlives_a_restart(struct fixture *f, unsigned node, enum op_kind how, uint32_t ttl_ms)
{
	for (unsigned ms = 0; ms < HELD_MS; ms += ttl_ms / 4) {
		fixture_run_ms(f, ttl_ms / 4);
		assert_true(renew(f, node, how, ttl_ms));
	}
	fixture_resync(f, 2);
	assert_true(renew(f, node, how, ttl_ms));
	fixture_free(f);
}

/* Node 1 asks a moment later for @rival, and its own master promises that. It is the last to hear
 * who has won. Messages are still under way. */
static struct fixture *race(const char *rival, uint32_t ttl_ms)
{
	struct fixture *f = fixture_new(3, fixture_one_slot);
	fixture_run_ms(f, 10);
	fixture_delay_reply(f, 0, 1, MSG_TRYLOCK);
	f->hold = true;
	uint64_t tag = fixture_lock(f, HOLDER_NODE, "k", "holder", ttl_ms);
	f->now_ns += 20000;
	(void)fixture_lock(f, 1, "k", rival, ttl_ms);
	while (fixture_result(f, tag) == NULL)
		assert_true(fixture_deliver_one(f));
	assert_true(fixture_is_ok(f, tag));
	return f;
}

static void end_race(struct fixture *f)
{
	f->hold = false;
	fixture_settle(f);
	fixture_let_go(f);
}

/* The first lease is too short for a repair. */
static void writes_repair_the_winner_of_a_race(void **state)
{
	(void)state;
	struct fixture *f = race("rival", SHORT_MS);
	end_race(f);
	outlives_a_restart(f, HOLDER_NODE, OP_UPDATE, SHORT_MS);
}

/* Also where the holder asks the very master that has missed it. */
static void writes_repair_a_missed_lock(void **state)
{
	(void)state;
	for (unsigned node = 1; node <= 3; node += 2) {
		struct fixture *f = fixture_new(3, fixture_one_slot);
		fixture_lock_missed_by(f, HOLDER_NODE, 1, "k", "holder", LONG_MS);
		outlives_a_restart(f, node, OP_UPDATE, LONG_MS);
	}
}

/* The EXTEND makes a lock of the loser's promise, which has the same value. */
static void extend_by_value_keeps_no_loser_alive(void **state)
{
	(void)state;
	struct fixture *f = race("holder", LONG_MS);
	(void)fixture_extend(f, HOLDER_NODE, "k", "holder", LONG_MS);
	end_race(f);
	outlives_a_restart(f, HOLDER_NODE, OP_EXTEND, LONG_MS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(writes_repair_the_winner_of_a_race),
		cmocka_unit_test(writes_repair_a_missed_lock),
		cmocka_unit_test(extend_by_value_keeps_no_loser_alive),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
