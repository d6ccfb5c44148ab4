/* Waits in line, and how long after a release the next one has the lock. For bench/waiters.py.
 * usage: lock-waiters keys|key NODES NODES-OF-WAITERS N RATE
 *   keys: one waits for each of N keys, which are released RATE a second
 *   key:  N wait for one key, and each releases it at once
 * Says "held" when N have been told to wait, and begins on a line of input. Then prints the median,
 * p99 and longest time from a release to the next grant, in microseconds, and how many there were.
 */
#include <locker/locker.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { LEASE_MS = 30000, WAIT_MS = 600000 };

struct waiter {
	struct locker_lock *held, *wanted;
	_Atomic int64_t released_ns;
	int64_t took_ns;
};

static struct waiter *waiters;
static size_t n_waiters;
static atomic_size_t n_held, n_done;
static atomic_bool failed;
static int64_t key_released_ns; /* one key: of the holder before */

static int64_t now_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

static void sleep_until(int64_t at_ns)
{
	struct timespec t = {.tv_sec = at_ns / 1000000000, .tv_nsec = at_ns % 1000000000};

	(void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &t, NULL);
}

static void on_held(void *context, const struct locker_reply *reply)
{
	failed = failed || reply->outcome != LOCKER_OK;
	n_held++;
}

static void on_released(void *context, const struct locker_reply *reply)
{
}

static void on_granted(void *context, const struct locker_reply *reply)
{
	struct waiter *w = context;

	/* A grant before the release: the holder has lost its lock. */
	failed = failed || reply->outcome != LOCKER_OK || w->released_ns == 0;
	w->took_ns = now_ns() - w->released_ns;
	n_done++;
}

static void on_turn(void *context, const struct locker_reply *reply)
{
	struct waiter *w = context;
	int64_t at_ns = now_ns();

	failed = failed || reply->outcome != LOCKER_OK;
	w->took_ns = at_ns - key_released_ns;
	key_released_ns = at_ns;
	(void)locker_release_async(w->wanted, on_released, NULL);
	n_done++;
}

static struct locker_lock *make(struct locker_client *client, size_t i, bool one_key)
{
	char key[32];
	struct locker_lock_options wish = {.ttl_ms = LEASE_MS, .extend = true};
	struct locker_lock *lock;

	if (one_key)
		(void)snprintf(key, sizeof key, "all");
	else
		(void)snprintf(key, sizeof key, "one-%zu", i);
	wish.key = locker_text(key);
	if (locker_lock_new(client, &wish, &lock) != LOCKER_OK)
		exit(1);
	return lock;
}

static void wait_for(atomic_size_t *count, size_t n)
{
	while (*count < n && !failed)
		sleep_until(now_ns() + 5000000);
}

static void hold_and_wait(struct locker_client *holder, struct locker_client *waiter, bool one_key)
{
	size_t n_holders = one_key ? 1 : n_waiters;

	for (size_t i = 0; i < n_holders; i++) {
		waiters[i].held = make(holder, i, one_key);
		(void)locker_acquire_async(waiters[i].held, 0, on_held, NULL);
	}
	wait_for(&n_held, n_holders);
	for (size_t i = 0; i < n_waiters; i++) {
		waiters[i].wanted = make(waiter, i, one_key);
		(void)locker_acquire_async(
			waiters[i].wanted, WAIT_MS, one_key ? on_turn : on_granted, &waiters[i]);
	}
}

static void release_all(bool one_key, int64_t rate)
{
	int64_t start_ns = now_ns();

	key_released_ns = start_ns;
	for (size_t i = 0; i < (one_key ? 1 : n_waiters); i++) {
		if (!one_key)
			sleep_until(start_ns + (int64_t)i * 1000000000 / rate);
		waiters[i].released_ns = now_ns();
		(void)locker_release_async(waiters[i].held, on_released, NULL);
	}
	wait_for(&n_done, n_waiters);
}

static int compare(const void *a, const void *b)
{
	const struct waiter *x = a, *y = b;

	return (x->took_ns > y->took_ns) - (x->took_ns < y->took_ns);
}

int main(int argc, char **argv)
{
	struct locker_client_options options = {.client_name = "waiters"};
	struct locker_client *holder, *waiter;
	char line[8];

	if (argc != 6)
		return 2;
	bool one_key = strcmp(argv[1], "key") == 0;
	n_waiters = (size_t)atoll(argv[4]);
	waiters = calloc(n_waiters, sizeof *waiters);
	options.nodes = argv[2];
	if (!waiters || locker_client_new(&options, &holder) != LOCKER_OK)
		return 2;
	options.nodes = argv[3];
	if (locker_client_new(&options, &waiter) != LOCKER_OK)
		return 2;
	hold_and_wait(holder, waiter, one_key);
	if (failed)
		return 1;
	(void)puts("held");
	(void)fflush(stdout);
	if (!fgets(line, sizeof line, stdin))
		return 1;
	release_all(one_key, atoll(argv[5]));
	if (failed)
		return 1;
	qsort(waiters, n_waiters, sizeof *waiters, compare);
	(void)printf("%.0f %.0f %.0f %zu\n", (double)waiters[n_waiters / 2].took_ns / 1e3,
		(double)waiters[n_waiters * 99 / 100].took_ns / 1e3,
		(double)waiters[n_waiters - 1].took_ns / 1e3, n_waiters);
	return 0;
}
