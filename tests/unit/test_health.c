/* What a service manager is told of a node: src/node/health.c. */
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "node/internal.h"

enum { PATIENCE_MS = 60000, PAUSE_MS = 2 };

#define ALONE "ephemeral\nnew-cluster\nlisten none\nmax-leases 10000\npeer-listen 127.0.0.1:0\n"

static struct locker_node *start_node(const char *config)
{
	const struct locker_node_options options = {.config = config};
	struct locker_node *node;
	char why[512] = "";
	if (locker_node_new(&options, &node, why, sizeof why) != LOCKER_OK ||
		locker_node_start(node, why, sizeof why) != LOCKER_OK)
		fail_msg("%s", why);
	return node;
}

static void pause_a_little(int *waited_ms)
{
	*waited_ms += PAUSE_MS;
	assert_true(*waited_ms < PATIENCE_MS);
	(void)nanosleep(&(struct timespec){.tv_nsec = PAUSE_MS * 1000000L}, NULL);
}

/* Until the node says @part of itself. */
static struct node_health until_it_says(struct locker_node *node, const char *part)
{
	struct node_health health = {};
	for (int ms = 0; !node_health(node, &health) || strstr(health.text, part) == NULL;)
		pause_a_little(&ms);
	return health;
}

static void test_health_of_a_master_alone(void **state)
{
	struct locker_node *node = start_node(ALONE);
	assert_true(until_it_says(node, "votes, the only master").useful);
	locker_node_stop(node);
	assert_int_equal(locker_node_wait(node, NULL, 0), LOCKER_OK);
	struct node_health health;
	assert_false(node_health(node, &health));
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

static void test_health_tells_what_is_waited_for(void **state)
{
	/* Nobody is at the other two addresses. */
	struct locker_node *node = start_node("ephemeral\nlisten none\nmax-leases 10000\nid 1\n"
					      "masters 1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3\n"
					      "peer-listen 127.0.0.1:0\n");
	assert_false(until_it_says(node, "1 of 3 masters").useful);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
}

static void hang(void *context, const struct locker_reply *reply)
{
	(void)sem_wait(context);
}

static void until_turned(struct locker_node *node, struct node_turns *since)
{
	for (int ms = 0; !node_turned(node, since);)
		pause_a_little(&ms);
}

/* A watchdog that is fed by threads which still turn would never end a node that has lost one. */
static void test_health_one_thread_that_hangs(void **state)
{
	struct locker_node *node = start_node(ALONE "threads 2\n");
	struct node_turns turns = {};
	until_turned(node, &turns);
	until_turned(node, &turns);

	const struct locker_command look = {.verb = LOCKER_READ, .key = locker_text("k")};
	sem_t go_on;
	assert_int_equal(sem_init(&go_on, 0, 0), 0);
	assert_int_equal(locker_node_submit(node, &look, hang, &go_on), LOCKER_OK);
	/* It may have turned once since. The control thread does so each second. */
	_Atomic uint32_t *control = &node->node->turns;
	uint32_t begun = atomic_load(control);
	unsigned fed = 0;
	for (int ms = 0; atomic_load(control) - begun < 5;) {
		fed += node_turned(node, &turns);
		pause_a_little(&ms);
	}
	assert_in_range(fed, 0, 1);
	assert_false(node_turned(node, &turns));

	assert_int_equal(sem_post(&go_on), 0);
	until_turned(node, &turns);
	assert_int_equal(locker_node_free(node), LOCKER_OK);
	(void)sem_destroy(&go_on);
}

/* Danger: the turn of a fatal stop ends by making locker_node_ready() true again. */
static void test_health_of_a_node_that_has_given_up(void **state)
{
	static struct node n;
	const struct clocks now = {};

	n.status_told.status = NODE_ACTIVE;
	health_note(&n, &now);
	assert_true(n.ready);
	n.done = true;
	health_note(&n, &now);
	assert_false(n.ready);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_health_of_a_master_alone),
		cmocka_unit_test(test_health_tells_what_is_waited_for),
		cmocka_unit_test(test_health_one_thread_that_hangs),
		cmocka_unit_test(test_health_of_a_node_that_has_given_up),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
