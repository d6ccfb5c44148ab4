/* Histories that break a promise, each beside one that differs in one point and keeps it. */
#include "sim.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

enum { TOKENS = 5000 }; /* more than the judge has chains for them */

static struct world world;

void violation(struct world *w, enum verdict_of_run what, const char *format, ...)
{
	(void)format;
	w->verdict = what;
}

[[noreturn]] void check_fail(const char *condition, const char *file, int line)
{
	(void)fprintf(stderr, "%s:%d: %s\n", file, line, condition);
	abort();
}

uint32_t client_first_value(uint32_t value)
{
	return value;
}

/* Each operation follows the one before, and a lease lasts for 500 of them. */
static struct record *op(uint8_t kind, uint32_t value, uint8_t outcome, uint64_t token)
{
	struct record *r = &world.history.record[world.history.records++];
	world.now += 2 * MS;
	*r = (struct record){.kind = kind,
		.value = value,
		.outcome = outcome,
		.token = token,
		.done = true,
		.optional = outcome == OUT_UNKNOWN,
		.begin = world.now - MS,
		.end = world.now,
		.until = world.now + SEC};
	return r;
}

static void with_token(struct record *r, uint64_t token)
{
	r->has_token = true;
	r->asked_token = token;
}

static void two_holders_after_unknown_releases(bool bad)
{
	for (uint32_t i = 1; i <= 12; i++) {
		op(OP_LOCK, i, OUT_OK, i)->until = 0;
		op(OP_RELEASE, i, OUT_UNKNOWN, 0);
	}
	op(OP_LOCK, 20, OUT_OK, 20);
	op(OP_LOCK, 21, bad ? OUT_OK : OUT_HELD, 21);
}

/* They have 2^30 subsets, and the release, which is tried first, has to come last. */
static void many_reads_at_once(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10);
	op(OP_RELEASE, 1, OUT_OK, 10)->end = SEC / 2;
	for (unsigned i = 0; i < 30; i++)
		op(OP_READ_QUORUM, 0, OUT_NULL, 0)->end = SEC / 2;
	op(OP_READ_QUORUM, bad ? 2 : 1, OUT_OK, 10);
}

/* Danger: the search lets the lease run out before the read, and tries all subsets of waiters. */
static void many_waiters_behind_a_holder(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 1);
	for (uint32_t i = 2; i <= 30; i++)
		op(OP_LOCK, i, OUT_OK, i)->end = 2 * SEC;
	op(OP_READ_QUORUM, bad ? 2 : 1, OUT_OK, bad ? 2 : 1);
}

static void wrong_token(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10);
	with_token(op(OP_RELEASE, 1, OUT_OK, 10), bad ? 9 : 10);
}

static void unknown_with_wrong_token(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10);
	with_token(op(OP_RELEASE, 1, OUT_UNKNOWN, 0), bad ? 9 : 10);
	op(OP_LOCK, 2, OUT_OK, 20);
}

static void holder_denied(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10);
	op(OP_RELEASE, bad ? 1 : 2, OUT_NOTOWNER, 0);
}

static void quick_release_finds_no_lock(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10);
	op(OP_RELEASE, 1, OUT_NOTFOUND, 0)->end += bad ? 7 * MS : 9 * MS;
}

/* The lock is 11 ms old. */
static void release_beside_a_suspend_finds_no_lock(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10);
	world.history.suspend[world.history.suspends++] =
		(struct suspend){world.now, world.now + (bad ? 10 * MS : 12 * MS)};
	world.now += 10 * MS;
	op(OP_RELEASE, 1, OUT_NOTFOUND, 0)->end += MS;
}

static void not_found_and_then_read(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10);
	if (!bad)
		op(OP_RELEASE, 1, OUT_OK, 10)->end = SEC / 2;
	op(OP_UPDATE, 1, OUT_NOTFOUND, 0);
	op(OP_READ_QUORUM, 1, OUT_OK, 10);
	if (bad)
		op(OP_RELEASE, 1, OUT_OK, 10);
}

/* The first lease is over when the release ends, but the extension was answered before. */
static void not_found_beside_an_extension(bool bad)
{
	world.node[1].cfg.attempt_ms = bad ? 40 : 200;
	struct record *lock = op(OP_LOCK, 1, OUT_OK, 10);
	lock->ttl_ms = 40;
	lock->until = lock->begin + 40 * MS;
	struct record *release = op(OP_RELEASE, 1, OUT_NOTFOUND, 0);
	with_token(release, 10);
	release->end += 100 * MS;
	op(OP_EXTEND, 1, OUT_OK, 10);
}

static void not_found_after_an_extension(bool bad)
{
	not_found_beside_an_extension(false);
	if (bad)
		op(OP_UPDATE, 1, OUT_NOTFOUND, 0);
}

/* Danger: the judge takes the long lease of the lock before for that of the short one. */
static void not_found_after_a_released_lock(bool bad)
{
	op(OP_LOCK, 2, OUT_OK, 5);
	op(OP_RELEASE, 2, OUT_OK, 5);
	not_found_beside_an_extension(bad);
}

static void release_of_no_lock(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 5)->until = 0;
	op(OP_LOCK, 2, OUT_OK, 10);
	op(OP_RELEASE, bad ? 2 : 1, OUT_OK, 5);
	op(OP_READ_QUORUM, 2, OUT_OK, 10);
}

static void invented_value(bool bad)
{
	world.shard_level = true;
	op(OP_LOCK, 1, OUT_UNKNOWN, 0);
	op(OP_READ_QUORUM, bad ? 2 : 1, OUT_OK, 10);
}

/* Only a LOCK can bring the written value of one instance into the next. */
static void value_of_the_instance_before(bool bad)
{
	world.shard_level = true;
	op(OP_LOCK, 1, OUT_OK, 10);
	op(OP_UPDATE, 1, OUT_OK, 10)->new_value = 2;
	world.now += SEC;
	op(OP_LOCK, bad ? 3 : 2, OUT_NOQUORUM, 0);
	op(OP_READ_QUORUM, 2, OUT_OK, 20);
}

/* Danger: the judge takes a lock that is back after its release for an attempt that nobody saw. */
static void released_lock_is_read(bool bad)
{
	world.shard_level = true;
	world.forgotten.n = UINT64_MAX; /* tokens need not rise */
	for (uint64_t token = 1; token <= TOKENS; token++) {
		op(OP_LOCK, 1, OUT_OK, token);
		op(OP_RELEASE, 1, OUT_OK, token);
	}
	op(OP_READ_QUORUM, 1, OUT_OK, bad ? 1 : TOKENS + 1);
}

static void token_falls_before_the_loss(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10)->until = 0;
	world.forgotten.n = 10;
	world.forgotten.since = bad ? SEC : world.now;
	op(OP_LOCK, 2, OUT_OK, 5);
}

static void token_falls_from_above_the_lost_ceiling(bool bad)
{
	world.forgotten.n = bad ? 9 : 10;
	op(OP_LOCK, 1, OUT_OK, 10)->until = 0;
	op(OP_LOCK, 2, OUT_OK, 5);
}

enum { ATTEMPTS = 22 };

/* Danger: the search takes attempts before their readers come, and gives up on a good history. */
static void many_attempts_are_read_after_the_loss(bool bad)
{
	world.forgotten.n = ATTEMPTS;
	for (uint32_t n = ATTEMPTS; n > 0; n--)
		world.history.attempt[world.history.attempts++] =
			(struct attempt){.n = n, .value = n};
	for (uint32_t n = 1; n <= ATTEMPTS; n++)
		op(OP_READ_QUORUM, n, OUT_OK, n);
	if (bad)
		op(OP_READ_QUORUM, 1, OUT_OK, 1);
}

/* Danger: the same, where a release without an answer ends an attempt before the next is taken. */
static void many_attempts_are_read_beside_unknown_releases(bool bad)
{
	world.node[1].cfg.attempt_ms = 100;
	for (uint32_t n = 1; n <= ATTEMPTS; n++)
		op(OP_RELEASE, n, OUT_UNKNOWN, 0);
	many_attempts_are_read_after_the_loss(bad);
}

static void refused_shorten(bool bad)
{
	op(OP_LOCK, 1, OUT_OK, 10);
	op(OP_EXTEND, 1, bad ? OUT_NOTREADY : OUT_UNKNOWN, 0)->exact = true;
	op(OP_LOCK, 2, OUT_OK, 20);
}

struct twins {
	void (*make)(bool bad);
};

static void only_the_bad_one_is_rejected(void **state)
{
	const struct twins *twins = *state;
	for (int bad = 0; bad <= 1; bad++) {
		memset(&world, 0, sizeof world);
		world.keys = 1;
		world.next_value = 100;
		world.node[1].cfg.max_lease_ms = 1000;
		twins->make(bad);
		linear_check(&world);
		assert_int_equal(world.verdict, bad ? RUN_UNSAFE : RUN_OK);
	}
}

#define TWINS(make)                                                                                \
	((struct CMUnitTest){                                                                      \
		#make, only_the_bad_one_is_rejected, NULL, NULL, &(struct twins){make}})

int main(void)
{
	const struct CMUnitTest tests[] = {
		TWINS(two_holders_after_unknown_releases),
		TWINS(many_reads_at_once),
		TWINS(many_waiters_behind_a_holder),
		TWINS(wrong_token),
		TWINS(unknown_with_wrong_token),
		TWINS(holder_denied),
		TWINS(quick_release_finds_no_lock),
		TWINS(release_beside_a_suspend_finds_no_lock),
		TWINS(not_found_and_then_read),
		TWINS(not_found_beside_an_extension),
		TWINS(not_found_after_an_extension),
		TWINS(not_found_after_a_released_lock),
		TWINS(release_of_no_lock),
		TWINS(invented_value),
		TWINS(value_of_the_instance_before),
		TWINS(released_lock_is_read),
		TWINS(token_falls_before_the_loss),
		TWINS(token_falls_from_above_the_lost_ceiling),
		TWINS(many_attempts_are_read_after_the_loss),
		TWINS(many_attempts_are_read_beside_unknown_releases),
		TWINS(refused_shorten),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
