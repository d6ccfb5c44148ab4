#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>

#include <cmocka.h>

#include "base/prng.h"
#include "mail/inlet.h"

enum { RING = 4096, WRITERS = 4, RECORDS = 30000, PARTS_MAX = 3, PART_MAX_BYTES = 300 };

static int put(struct inlet *in, const char *text)
{
	const struct bytes part = bytes_str(text);
	return inlet_put(in, &part, 1);
}

static void expect(struct inlet *in, const char *text)
{
	size_t bytes = 0;
	const void *p = inlet_next(in, &bytes);
	if (text == NULL) {
		assert_null(p);
		return;
	}
	assert_non_null(p);
	assert_int_equal((uintptr_t)p % 8, 0);
	assert_int_equal(bytes, strlen(text));
	assert_memory_equal(p, text, bytes);
}

static void test_inlet_takes_what_was_collected(void **state)
{
	(void)state;
	struct inlet *in = inlet_new(RING);
	assert_false(inlet_has_news(in));
	assert_int_equal(put(in, "one"), 0);
	const struct bytes parts[] = {bytes_str("t"), {0}, bytes_str("wo")};
	assert_int_equal(inlet_put(in, parts, 3), 0);
	assert_true(inlet_has_news(in));
	expect(in, NULL);
	inlet_collect(in);
	assert_int_equal(put(in, "three"), 0);
	expect(in, "one");
	expect(in, "two");
	expect(in, NULL);
	assert_true(inlet_has_news(in));
	inlet_collect(in);
	expect(in, "three");
	expect(in, NULL);
	assert_false(inlet_has_news(in));
	inlet_free(in);
}

static void test_inlet_full_and_empty_again(void **state)
{
	(void)state;
	struct inlet *in = inlet_new(RING);
	char text[101] = "";
	memset(text, 'x', 100);
	for (unsigned lap = 0; lap < 50; lap++) {
		unsigned n = 0;
		while (put(in, text) == 0)
			n++;
		assert_int_equal(put(in, text), -ENOBUFS);
		/* 112 bytes each; what is left at the end of the ring may be too short for one. */
		assert_in_range(n, RING / 112 - 1, RING / 112);
		assert_true(inlet_has_news(in));
		inlet_collect(in);
		for (unsigned i = 0; i < n; i++)
			expect(in, text);
		expect(in, NULL);
		assert_false(inlet_has_news(in));
	}
	/* To the last byte: its reader must not take the oldest record for the next one. */
	inlet_free(in);
	in = inlet_new(RING);
	text[56] = '\0';
	for (unsigned i = 0; i < RING / 64; i++)
		assert_int_equal(put(in, text), 0);
	assert_int_equal(put(in, text), -ENOBUFS);
	inlet_collect(in);
	for (unsigned i = 0; i < RING / 64; i++)
		expect(in, text);
	expect(in, NULL);
	assert_false(inlet_has_news(in));
	inlet_free(in);
}

static void test_inlet_closed(void **state)
{
	(void)state;
	struct inlet *in = inlet_new(RING);
	assert_int_equal(put(in, "before"), 0);
	inlet_close(in);
	assert_int_equal(put(in, "after"), -EPIPE);
	expect(in, "before");
	expect(in, NULL);
	inlet_free(in);
}

/* ---- many writers ---- */

struct writers {
	struct inlet *inlet;
	_Atomic unsigned next;
	_Atomic unsigned written;
};

/* Each record: writer, number, and a length's worth of a byte made of both, in several parts. */
static void *write_on(void *arg)
{
	struct writers *w = arg;
	uint32_t head[2] = {atomic_fetch_add(&w->next, 1), 0};
	uint8_t fill[PART_MAX_BYTES];
	struct prng prng;
	prng_seed(&prng, head[0]);
	for (;;) {
		struct bytes parts[PARTS_MAX] = {bytes_of(head, sizeof head)};
		memset(fill, (int)(head[0] + head[1]), sizeof fill);
		for (unsigned i = 1; i < PARTS_MAX; i++)
			parts[i] = bytes_of(fill, prng_below(&prng, PART_MAX_BYTES + 1));
		int r;
		while ((r = inlet_put(w->inlet, parts, PARTS_MAX)) == -ENOBUFS)
			sched_yield();
		if (r != 0)
			break;
		head[1]++;
	}
	atomic_fetch_add(&w->written, head[1]);
	return NULL;
}

static void check(const uint8_t *p, size_t bytes, uint32_t *next)
{
	uint32_t head[2];
	assert_true(bytes >= sizeof head);
	memcpy(head, p, sizeof head);
	assert_true(head[0] < WRITERS);
	assert_int_equal(head[1], next[head[0]]++);
	for (size_t i = sizeof head; i < bytes; i++)
		if (p[i] != (uint8_t)(head[0] + head[1]))
			fail_msg("byte %zu of record %u is not its own", i, head[1]);
}

static void test_inlet_many_writers(void **state)
{
	(void)state;
	struct writers w = {.inlet = inlet_new(RING)};
	pthread_t threads[WRITERS];
	uint32_t next[WRITERS] = {};
	const void *p;
	size_t bytes;
	for (unsigned i = 0; i < WRITERS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, write_on, &w), 0);
	for (unsigned taken = 0; taken < RECORDS;) {
		inlet_collect(w.inlet);
		if (!inlet_has_news(w.inlet))
			sched_yield();
		for (; (p = inlet_next(w.inlet, &bytes)) != NULL; taken++)
			check(p, bytes, next);
	}
	inlet_close(w.inlet);
	while ((p = inlet_next(w.inlet, &bytes)) != NULL)
		check(p, bytes, next);
	unsigned all = 0;
	for (unsigned i = 0; i < WRITERS; i++) {
		assert_int_equal(pthread_join(threads[i], NULL), 0);
		all += next[i];
	}
	/* Each record that was let in was taken. */
	assert_int_equal(w.written, all);
	inlet_free(w.inlet);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_inlet_takes_what_was_collected),
		cmocka_unit_test(test_inlet_full_and_empty_again),
		cmocka_unit_test(test_inlet_closed),
		cmocka_unit_test(test_inlet_many_writers),
	};
	return cmocka_run_group_tests_name("inlet", tests, NULL, NULL);
}
