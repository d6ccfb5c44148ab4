/* The census of `locker nodes check`, against three masters that this file plays in place of ask.c.
 * test_upgrade_check.py has real ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "cli/census.h"

enum { MASTERS = 3, VALUES_MAX = 8, STEPS_MAX = 10 };
#define LOCK_TEXT "%2\r\n$3\r\nkey\r\n$1\r\nk\r\n$5\r\ntoken\r\n:7\r\n"

static struct locker_client {
	bool shows;   /* the one lock that there is */
	bool endless; /* its list */
	unsigned opened;
} masters[MASTERS];
static struct readiness cluster;
static struct census census;

struct locker_client *client_open(
	const struct options *o, const char *nodes, enum status *ret_status)
{
	struct locker_client *c = &masters[nodes[0] - '1'];
	c->opened++;
	*ret_status = STATUS_DONE;
	return c;
}

enum locker_outcome locker_client_free(struct locker_client *client)
{
	client->opened--;
	return LOCKER_OK;
}

static void answer(struct reply *r, const char *text)
{
	static struct resp_value values[VALUES_MAX];
	size_t n, used = 0;
	(void)resp_reply_parse((const uint8_t *)text, strlen(text), values, VALUES_MAX, &n, &used);
	assert_int_equal(used, strlen(text));
	r->value = values;
}

void ask(struct locker_client *c, const struct locker_words *words, struct reply *r)
{
	answer(r, c->shows ? LOCK_TEXT : "_\r\n");
}

const struct resp_value *ask_locks(struct locker_client *c, const char *prefix, unsigned count,
	int64_t *cursor, struct reply *r)
{
	answer(r, c->shows ? "*1\r\n" LOCK_TEXT : "*0\r\n");
	*cursor = c->endless;
	return r->value;
}

void reply_free(struct reply *r)
{
}

bool reply_failed(const struct reply *r)
{
	return false;
}

bool reply_is_error(const struct reply *r, const char *word)
{
	return false;
}

static int set_up(void **state)
{
	memset(masters, 0, sizeof masters);
	cluster = (struct readiness){.epoch = 1,
		.n_masters = MASTERS,
		.quorum = 2,
		.masters = {{1, "1"}, {2, "2"}, {3, "3"}}};
	return 0;
}

static int tear_down(void **state)
{
	census_end(&census);
	for (unsigned i = 0; i < MASTERS; i++)
		assert_int_equal(masters[i].opened, 0);
	return 0;
}

static enum census_result go_on(void)
{
	enum census_result result = CENSUS_BUSY;
	for (unsigned i = 0; i < STEPS_MAX && result == CENSUS_BUSY; i++)
		result = census_step(&census, NULL, &cluster);
	return result;
}

/* Danger: the check agrees because of copies on a node that is no master any more. */
static void begins_anew_when_the_masters_change(void **state)
{
	masters[0].shows = masters[1].shows = masters[2].shows = true;
	assert_int_equal(census_step(&census, NULL, &cluster), CENSUS_BUSY);
	cluster.epoch++;
	cluster.masters[2].id = 4;
	masters[2].shows = false;
	assert_int_equal(go_on(), CENSUS_BARE);
	assert_non_null(strstr(cluster.text, "master 4 lacks the lock 'k'"));
}

static void waits_for_no_leftover_of_a_release(void **state)
{
	masters[0].shows = masters[1].shows = true;
	assert_int_equal(go_on(), CENSUS_BARE);
	masters[1].shows = false;
	assert_int_equal(go_on(), CENSUS_COMPLETE);
}

static void gives_up_on_an_endless_list(void **state)
{
	masters[1].endless = true;
	assert_int_equal(go_on(), CENSUS_BUSY);
	census.pages = CENSUS_PAGES_MAX - 1;
	assert_int_equal(go_on(), CENSUS_FAILED);
	assert_non_null(strstr(cluster.text, "master 2: its list has no end"));
}

static void gives_up_on_too_many_locks(void **state)
{
	masters[1].endless = true;
	assert_int_equal(go_on(), CENSUS_BUSY);
	census.n_locks = CENSUS_LOCKS_MAX;
	masters[1].shows = true;
	assert_int_equal(go_on(), CENSUS_FAILED);
	assert_non_null(strstr(cluster.text, "no room"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(begins_anew_when_the_masters_change),
		TEST(waits_for_no_leftover_of_a_release),
		TEST(gives_up_on_an_endless_list),
		TEST(gives_up_on_too_many_locks),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
