/* When a master that stops may note what it holds: voting_left_ms() of src/node/voting.c. With the
 * note its next start votes without learning, among the masters that its state file names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "node/internal.h"

enum { THREADS = 2, LEFT_MS = 5000 };

static const struct clocks now = {.slow = SEC, .mclk = SEC};

/* It votes, and all its threads are in sync with the masters of epoch 1. */
static int set_up(void **state)
{
	struct node *n = calloc(1, sizeof *n);
	assert_non_null(n);
	n->cfg.threads = THREADS;
	n->cfg.attempt_ms = 1000;
	n->role = ROLE_MASTER;
	n->self.node = 1;
	n->self.status = NODE_ACTIVE;
	n->self.config = n->state.reg.committed = (struct membership){.epoch = 1,
		.masters_epoch = 1,
		.n_masters = 3,
		.masters = {{.id = 1}, {.id = 2}, {.id = 3}}};
	for (unsigned i = 0; i < THREADS; i++) {
		n->threads[i].synced_epoch = 1;
		n->threads[i].left_ns = LEFT_MS * MS;
	}
	*state = n;
	return configuration_init(n, &now);
}

static int tear_down(void **state)
{
	struct node *n = *state;
	free(n->members);
	free(n);
	return 0;
}

static void hear_of_a_removal(struct node *n)
{
	struct membership next = n->self.config;
	next.epoch = next.masters_epoch = 2;
	next.n_masters = 2;
	next.departed = 3;
	configuration_learn(n, &next, &now);
}

/* A write that has failed may have reached the file all the same. */
static void test_no_note_while_new_masters_are_being_written(void **state)
{
	struct node *n = *state;
	assert_true(voting_left_ms(n, &now) >= LEFT_MS);
	hear_of_a_removal(n);
	assert_int_equal(voting_left_ms(n, &now), 0);
}

/* Danger: the master has missed a RELEASE, and of two masters one brings the lock back. */
static void test_no_note_until_all_threads_know_the_masters_of_the_file(void **state)
{
	struct node *n = *state;
	struct members_register reg;
	hear_of_a_removal(n);
	assert_true(members_wants_write(n->members, &reg));
	assert_true(durable_register(n, &reg, now.mclk));
	members_written(n->members, now.mclk);
	for (unsigned i = 0; i < THREADS; i++) {
		assert_int_equal(voting_left_ms(n, &now), 0);
		n->threads[i].synced_epoch = 2;
	}
	assert_true(voting_left_ms(n, &now) >= LEFT_MS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_no_note_while_new_masters_are_being_written, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_no_note_until_all_threads_know_the_masters_of_the_file, set_up,
			tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
