/* A lock of liblocker at two fake nodes: key "k", value "v", a lease of 900 ms. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "fake_node.h"

static struct fake_world world;
static struct locker_lock *lock;
static struct heard heard;
static struct {
	unsigned at_risk, gone;
	enum locker_outcome reason;
	bool valid; /* as locker_lock_valid() said inside the callback */
} events;

static inline void event_fn(
	void *context, struct locker_lock *l, enum locker_event event, enum locker_outcome reason)
{
	events.at_risk += event == LOCKER_AT_RISK;
	events.gone += event == LOCKER_GONE;
	events.reason = reason;
	events.valid = locker_lock_valid(l);
}

static inline void make_lock(bool extend, const char *value)
{
	struct locker_lock_options options = {.key = locker_text("k"),
		.value = locker_text(value),
		.ttl_ms = 900,
		.extend = extend,
		.on_event = event_fn};

	assert_int_equal(locker_lock_new(world.client, &options, &lock), LOCKER_OK);
}

static inline int setup(void **state)
{
	memset(&events, 0, sizeof events);
	heard = (struct heard){};
	world_open(&world, (struct locker_client_options){.value_prefix = "p-"});
	make_lock(true, "v");
	return 0;
}

static inline int teardown(void **state)
{
	locker_lock_free(lock);
	world_close(&world);
	return 0;
}

static inline void remake(bool extend, const char *value)
{
	locker_lock_free(lock);
	make_lock(extend, value);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
