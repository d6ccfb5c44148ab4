/* NTP slews BOOTTIME by up to a twelfth. The age of a frame is a difference of two times that may
 * each be many seconds, so a twelfth of them is more than the margin. Danger: a RELEASE lands after
 * its client has heard UNKNOWN, and has extended the lock. */
#include "base/log.h"
#include "peers_world.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SILENT_MS = 3000, SLEW_PARTS = 12 };

static void pass(struct node *slewed, int direction, int64_t ms)
{
	world_ns += (uint64_t)ms * MS;
	slewed->slewed_ns += direction * ms * (int64_t)MS / SLEW_PARTS;
}

/* The sender hears nothing for a while, and sends a message that takes @way_ms. */
static bool is_taken(bool sender_is_fast, bool heard_before, int64_t way_ms)
{
	struct node sender, receiver;
	struct node *slewed = sender_is_fast ? &sender : &receiver;
	int direction = sender_is_fast ? 1 : -1;
	world_reset();
	node_init(&sender, 1, 1);
	node_init(&receiver, 2, 1);
	connect_nodes(&sender, &receiver, 0, 1);
	for (unsigned i = 0; i < 2 && heard_before; i++) {
		world_ns += 100 * MS;
		node_loops(&receiver, 1);
		node_loops(&sender, 1);
	}
	pass(slewed, direction, SILENT_MS);
	queue_msg(&sender, 0, 2, "k", 0);
	node_loops(&sender, 1);
	pass(slewed, direction, way_ms);
	node_loops(&receiver, 1);
	bool taken = engine_of(&receiver, 0)->msgs == 1;
	node_fini(&sender);
	node_fini(&receiver);
	return taken;
}

static void old_message_is_dropped_whichever_clock_is_slewed(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 4; i++)
		assert_false(is_taken(i & 1, i & 2, 1001));
}

static void young_message_is_taken(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 2; i++)
		assert_true(is_taken(i & 1, true, 850));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(old_message_is_dropped_whichever_clock_is_slewed),
		cmocka_unit_test(young_message_is_taken),
	};
	log_set_level(LOG_ERROR);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
