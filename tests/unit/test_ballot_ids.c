/* Danger: two coordinators make the same ballot, and a master takes the second TRYLOCK for a double
 * of the first. Both clients would hold the lock. The simulators hand out these ids themselves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "engine/state/state.h"
#include "node/internal.h"

enum { STARTS = 3, THREADS = 2 };

static void ids_of_one_start(uint64_t ret[THREADS])
{
	const struct locker_node_options options = {
		.config = "ephemeral\nnew-cluster\nlisten none\nmax-leases 10000\nthreads 2\n"
			  "peer-listen 127.0.0.1:0\n"};
	struct locker_node *node;
	assert_int_equal(locker_node_new(&options, &node, NULL, 0), LOCKER_OK);
	assert_int_equal(locker_node_start(node, NULL, 0), LOCKER_OK);
	const struct node *n = atomic_load(&node->open);
	for (unsigned i = 0; i < THREADS; i++)
		ret[i] = n->threads[i].engine->cfg.cid;
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

static void test_each_thread_of_each_start_has_its_own_id(void **state)
{
	uint64_t ids[STARTS * THREADS];
	for (size_t i = 0; i < STARTS; i++)
		ids_of_one_start(&ids[i * THREADS]);
	for (unsigned i = 0; i < STARTS * THREADS; i++)
		for (unsigned k = 0; k < i; k++)
			assert_int_not_equal(ids[i], ids[k]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_each_thread_of_each_start_has_its_own_id),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
