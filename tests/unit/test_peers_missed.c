/* When a shard tells its engine that messages of a peer may be lost (EV_MISSED). */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/log.h"
#include "peers_world.h"

static unsigned missed_events(struct node *n, unsigned thread)
{
	const struct engine *e = engine_of(n, thread);
	unsigned found = 0;
	for (unsigned i = 0; i < e->seen_n; i++)
		found += e->seen[i].type == EV_MISSED;
	return found;
}

static void send_with_age(struct raw *r, uint64_t age_ns)
{
	r->h.echo_mclk = node_ns(r->n) - age_ns;
	r->h.held_ns = 0;
	raw_send(r);
	node_loops(r->n, 2);
}

/* For an attempt and some heartbeats nothing fresh was heard of a peer that lived all the while.
 * What it granted then would be known to a bare majority until its holder extends. */
static void test_peers_notice_that_something_was_missed(void **state)
{
	struct node n;
	struct raw r;
	node_init(&n, 1, 2);
	raw_connect(&r, &n, 0, 1);
	send_with_age(&r, 0);
	world_ns += 1300 * MS;
	send_with_age(&r, 0);
	assert_int_equal(missed_events(&n, 0), 0);
	world_ns += 1301 * MS;
	send_with_age(&r, 1001 * MS); /* what lay about while we stood still */
	assert_int_equal(missed_events(&n, 0), 0);
	send_with_age(&r, 1 * MS);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(missed_events(&n, i), 1);
	send_with_age(&r, 1 * MS);
	assert_int_equal(missed_events(&n, 0), 1);
	for (unsigned s = 2; s < 8; s += 2) { /* an overloaded node compares only now and then */
		world_ns += 2000 * MS;
		send_with_age(&r, 1 * MS);
		assert_int_equal(missed_events(&n, 0), s < 5 ? 1 : 2);
	}

	/* Somebody who was not there has done nothing. */
	world_ns += 5001 * MS;
	int fd = new_stream();
	struct raw next = {.n = &n, .end = &ends[fd], .h = r.h};
	next.h.src_inc = RAW_INC + 1;
	adopt(&n, fd, RAW_ID, RAW_INC + 1, 0, 1);
	node_loops(&n, 1);
	send_with_age(&next, 0);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(missed_events(&n, i), 2);
	node_fini(&n);
}

/* Danger: a lock that was granted in a short break is on a bare majority until its holder extends
 * it, and a restart of one of these masters loses it. */
static void test_peers_notice_a_short_break(void **state)
{
	struct node n;
	struct raw before, after;
	node_init(&n, 1, 2);
	raw_connect(&before, &n, 0, 1);
	send_with_age(&before, 0);
	assert_int_equal(missed_events(&n, 0), 0);
	raw_connect(&after, &n, 0, 1);
	send_with_age(&after, 0);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(missed_events(&n, i), 1);
	node_fini(&n);
}

/* The same after a pause that is just long enough for messages to become too old. */
static void test_peers_notice_a_dropped_message(void **state)
{
	struct node n;
	struct raw r;
	node_init(&n, 1, 1);
	raw_connect(&r, &n, 0, 1);
	send_with_age(&r, 0);
	world_ns += 1000 * MS;
	send_with_age(&r, 950 * MS); /* a heartbeat */
	send_with_age(&r, 0);
	assert_int_equal(missed_events(&n, 0), 0);
	raw_msg(&r, "k", 0);
	send_with_age(&r, 950 * MS);
	send_with_age(&r, 0);
	assert_int_equal(missed_events(&n, 0), 1);
	node_fini(&n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_peers_notice_that_something_was_missed, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_peers_notice_a_short_break, world_setup, world_teardown),
		cmocka_unit_test_setup_teardown(
			test_peers_notice_a_dropped_message, world_setup, world_teardown),
	};
	log_set_level(LOG_ERROR);
	return cmocka_run_group_tests_name("peers_missed", tests, NULL, NULL);
}
