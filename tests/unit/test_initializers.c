/* An initializer must clear every byte that it does not name. Events and results are unions: the
 * engine would read stale bytes of the stack as a field, and a thread would mail them. GCC leaves
 * such bytes alone unless meson.build tells it otherwise. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "engine/state/events.h"

enum { STALE = 0xaa };

static void make_cancel(struct event *ev)
{
	*ev = (struct event){.type = EV_CANCEL, .cancel_tag = 1};
}

static void make_ceiling(struct effect *fx)
{
	*fx = (struct effect){.type = FX_CEILING, .ceiling_n = 1};
}

static void test_no_stale_byte_stays_in_an_event(void **state)
{
	/* The compiler must not see the memset and the initializer together. */
	void (*volatile make)(struct event *) = make_cancel;
	struct event ev;
	memset(&ev, STALE, sizeof ev);
	make(&ev);
	assert_null(memchr(&ev, STALE, sizeof ev));
}

static void test_no_stale_byte_stays_in_an_effect(void **state)
{
	void (*volatile make)(struct effect *) = make_ceiling;
	struct effect fx;
	memset(&fx, STALE, sizeof fx);
	make(&fx);
	assert_null(memchr(&fx, STALE, sizeof fx));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_no_stale_byte_stays_in_an_event),
		cmocka_unit_test(test_no_stale_byte_stays_in_an_effect),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
