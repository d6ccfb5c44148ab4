#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/prng.h"
#include "engine/memory/budget.h"

enum { PARTS = 4, ALL = 1000 };

static void test_budget_gives_all_and_no_more(void **state)
{
	(void)state;
	struct prng random;
	for (unsigned seed = 1; seed <= 100; seed++) {
		struct budget all = {.left = ALL, .parts = PARTS};
		struct budget_part parts[PARTS];
		uint64_t used[PARTS] = {};
		unsigned taken = 0;
		prng_seed(&random, seed);
		for (unsigned i = 0; i < PARTS; i++)
			parts[i] = (struct budget_part){.of = &all};
		for (unsigned i = 0; i < 3 * ALL; i++) {
			unsigned k = (unsigned)prng_below(&random, PARTS);
			bool fits = budget_fits(&parts[k], used[k] + 1);
			/* What another part has ahead is there once that one has looked. */
			for (unsigned j = 0; j < PARTS && !fits; j++)
				budget_trim(&parts[j], used[j]);
			fits = fits || budget_fits(&parts[k], used[k] + 1);
			assert_int_equal(fits, taken < ALL);
			used[k] += fits;
			taken += fits;
			if (used[k] > 0 && prng_below(&random, 3) == 0) {
				used[k]--;
				taken--;
			}
		}
		assert_true(taken <= ALL);
	}
}

/* Danger: two threads have their locks back. The first one reserves ahead, and the other one never
 * finds enough for what it has. */
static void test_budget_takes_in_what_is_used_unasked(void **state)
{
	(void)state;
	struct budget all = {.left = ALL, .parts = 2};
	struct budget_part first = {.of = &all}, second = {.of = &all};
	assert_true(budget_fits(&first, 476));
	budget_trim(&second, 475);
	budget_trim(&first, 476);
	assert_true(budget_fits(&second, 476));
	budget_trim(&second, 600);
	assert_int_equal(first.mine + second.mine, ALL);
	assert_int_equal(all.left, 0);
}

static void test_budget_alone_never_changes(void **state)
{
	(void)state;
	struct budget_part p = {.mine = 3};
	assert_true(budget_fits(&p, 3));
	assert_false(budget_fits(&p, 4));
	budget_trim(&p, 0);
	assert_true(budget_fits(&p, 3));
}

static struct budget shared = {.left = ALL, .parts = PARTS};
static _Atomic int64_t in_use;

static void *take_and_give(void *arg)
{
	struct budget_part p = {.of = &shared};
	struct prng random;
	uint64_t used = 0;
	prng_seed(&random, (uint64_t)(uintptr_t)arg);
	for (unsigned i = 0; i < 200000; i++) {
		if (prng_below(&random, 2) == 0 && budget_fits(&p, used + 1)) {
			used++;
			if (atomic_fetch_add(&in_use, 1) >= ALL)
				return "too many";
		} else if (used > 0 && prng_below(&random, 3) == 0) {
			(void)atomic_fetch_sub(&in_use, 1);
			used--;
			budget_trim(&p, used);
		}
	}
	(void)atomic_fetch_sub(&in_use, (int64_t)used);
	budget_trim(&p, 0);
	return NULL;
}

static void test_budget_of_threads(void **state)
{
	(void)state;
	pthread_t threads[PARTS];
	for (uintptr_t i = 0; i < PARTS; i++)
		assert_int_equal(
			pthread_create(&threads[i], NULL, take_and_give, (void *)(i + 1)), 0);
	for (unsigned i = 0; i < PARTS; i++) {
		void *wrong = NULL;
		assert_int_equal(pthread_join(threads[i], &wrong), 0);
		assert_null(wrong);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_budget_gives_all_and_no_more),
		cmocka_unit_test(test_budget_takes_in_what_is_used_unasked),
		cmocka_unit_test(test_budget_alone_never_changes),
		cmocka_unit_test(test_budget_of_threads),
	};
	return cmocka_run_group_tests_name("budget", tests, NULL, NULL);
}
