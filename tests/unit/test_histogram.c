#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "../../bench/histogram.h"

static void test_histogram_small_values_are_exact(void **state)
{
	struct histogram h = {};

	(void)state;
	assert_int_equal(histogram_quantile(&h, 0.5), 0);
	for (uint64_t ns = 0; ns < 100; ns++)
		histogram_add(&h, ns);
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(histogram_quantile(&h, (i + 0.5) / 100), i);
	assert_int_equal(histogram_quantile(&h, 1), 99);
	assert_int_equal(h.sum_ns, 99 * 50);
}

static void test_histogram_is_off_by_little(void **state)
{
	(void)state;
	for (uint64_t ns = 1; ns < UINT64_C(1) << 40; ns += ns / 7 + 1) {
		struct histogram h = {};

		histogram_add(&h, ns);
		histogram_add(&h, UINT64_MAX / 2);
		uint64_t told = histogram_quantile(&h, 0);
		assert_in_range(told, ns, ns + ns / 64);
		assert_int_equal(histogram_quantile(&h, 0.99), UINT64_MAX / 2);
	}
}

static void test_histogram_merge_is_as_if_in_one(void **state)
{
	struct histogram all = {}, some[2] = {{0}, {0}};

	(void)state;
	for (uint64_t i = 0; i < 1000; i++) {
		histogram_add(&all, i * i);
		histogram_add(&some[i % 2], i * i);
	}
	histogram_merge(&some[0], &some[1]);
	assert_memory_equal(&some[0], &all, sizeof all);
}

static void test_histogram_file(void **state)
{
	struct histogram h = {};
	char *text = NULL;
	size_t bytes = 0;
	FILE *f = open_memstream(&text, &bytes);

	(void)state;
	for (unsigned i = 0; i < 3; i++)
		histogram_add(&h, 100);
	histogram_add(&h, 2000000);
	histogram_write(&h, f);
	assert_int_equal(fclose(f), 0);
	assert_non_null(strstr(text, "\n       0.100 0.750000000000          3           4.00\n"));
	assert_non_null(strstr(text, "\n    2000.000 1.000000000000          4\n#["));
	assert_non_null(strstr(text, "#[Max     =     2000.000, Total count    =            4]\n"));
	free(text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_histogram_small_values_are_exact),
		cmocka_unit_test(test_histogram_is_off_by_little),
		cmocka_unit_test(test_histogram_merge_is_as_if_in_one),
		cmocka_unit_test(test_histogram_file),
	};
	return cmocka_run_group_tests_name("histogram", tests, NULL, NULL);
}
