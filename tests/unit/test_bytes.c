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
		uint8_t a[LONGEST] = {0}, b[LONGEST] = {0};
		for (size_t at = 0; at < LONGEST; at++) {
			b[at] = 1;
			bool expected = at >= len && len >= 8 && len <= 32;
			assert_int_equal(
				bytes_eq_usual(bytes_of(a, len), bytes_of(b, len)), expected);
			b[at] = 0;
		}
		assert_false(bytes_eq_usual(bytes_of(a, len), bytes_of(b, len + 1)));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(every_byte_of_every_length_counts)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
