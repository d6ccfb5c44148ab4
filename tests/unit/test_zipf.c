#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <math.h>

#include "../../bench/zipf.h"

enum {
	DRAWS = 200000,
	RANKS = 10,
};

/* Five times the standard deviation: the seed is fixed, so this holds for ever or never. */
static void assert_share(unsigned seen, double share)
{
	double wanted = DRAWS * share, slack = 5 * sqrt(wanted * (1 - share)) + 1;

	assert_true(fabs(seen - wanted) < slack);
}

static void check_shares(uint64_t n, double theta)
{
	struct prng r;
	struct zipf z;
	unsigned seen[RANKS] = {};
	double sum = 0;

	prng_seed(&r, 1);
	zipf_init(&z, n, theta);
	for (uint64_t i = 1; i <= n; i++)
		sum += pow((double)i, -theta);
	for (unsigned i = 0; i < DRAWS; i++) {
		uint64_t k = zipf_draw(&z, &r);

		assert_true(k < n);
		if (k < RANKS)
			seen[k]++;
	}
	for (unsigned i = 0; i < RANKS && i < n; i++)
		assert_share(seen[i], pow(i + 1, -theta) / sum);
}

static void test_zipf_few(void **state)
{
	(void)state;
	check_shares(1, 0.99);
	check_shares(2, 0.99);
	check_shares(RANKS, 0.5);
	check_shares(RANKS, 0.99);
	check_shares(RANKS, 3);
}

static void test_zipf_theta_of_one(void **state)
{
	(void)state;
	check_shares(RANKS, 1);
	check_shares(1000, 1);
}

static void test_zipf_many(void **state)
{
	(void)state;
	check_shares(1000000, 0.99);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_zipf_few),
		cmocka_unit_test(test_zipf_theta_of_one),
		cmocka_unit_test(test_zipf_many),
	};
	return cmocka_run_group_tests_name("zipf", tests, NULL, NULL);
}
