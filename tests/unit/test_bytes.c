/* Danger: two keys that differ in one byte pass for the same. */
#include "base/bytes.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LONGEST = 48 };

static void every_byte_of_every_length_counts(void **state)
{
	(void)state;
	for (size_t len = 0; len < LONGEST; len++) {
		uint8_t a[LONGEST] = {}, b[LONGEST] = {};
		for (size_t at = 0; at < LONGEST; at++) {
			b[at] = 1;
			bool expected = at >= len && len >= 8 && len <= 32;
			assert_int_equal(
				bytes_eq_usual(bytes_of(a, len), bytes_of(b, len)), expected);
			assert_int_equal(bytes_eq(bytes_of(a, len), bytes_of(b, len)), at >= len);
			b[at] = 0;
		}
		assert_false(bytes_eq_usual(bytes_of(a, len), bytes_of(b, len + 1)));
	}
}

static void copy_has_every_byte_and_no_more(void **state)
{
	(void)state;
	uint8_t from[LONGEST];
	for (size_t at = 0; at < LONGEST; at++)
		from[at] = (uint8_t)(at + 1);
	for (size_t len = 0; len < LONGEST - 1; len++) {
		uint8_t to[LONGEST] = {}, expected[LONGEST] = {};
		memcpy(expected + 1, from + 1, len);
		assert_ptr_equal(bytes_put(to + 1, bytes_of(from + 1, len)), to + 1 + len);
		assert_memory_equal(to, expected, LONGEST);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_byte_of_every_length_counts),
		cmocka_unit_test(copy_has_every_byte_and_no_more),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
