/* Many holders with different habits share two clients, and judge what happens to their locks.
 * usage: holders NODES RIVALS-NODES KEYS TTL-MS SEED HABIT...
 * Prints "ready" when each key was granted, and runs until its input ends. Then it prints "grants
 * N". Every other line is a violation: "unsafe: ..." or "late: ...". See single_faults.py. */
#include <locker/locker.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum {
	KEYS_MAX = 2000,
	TURN_MS = 3,
	HOLD_MAX_MS = 1500, /* by a holder that has a rival */
	WAIT_MS = 20000,
	PAUSE_MS = 100, /* after a refusal */
	/* A key with a waiter may be unused for a lease, if its grant was lost with a node, and
	 * then for this long, until the waiter has left that node. */
	FAILOVER_MS = 3000,
};

static const struct habit {
	const char *name;
	bool by_hand;   /* extends when half of the lease is over */
	bool updates;   /* changes the value */
	bool has_rival; /* takes turns with a holder of the other client */
	bool frees;     /* frees the lock in place of a release, whatever is under way */
} habits[] = {
	{.name = "keeps"},
	{.name = "extends", .by_hand = true},
	{.name = "updates", .updates = true},
	{.name = "releases", .has_rival = true},
	{.name = "frees", .has_rival = true, .frees = true, .updates = true},
};

struct key {
	char name[32];
	const struct habit *habit;
	struct holder *last; /* has got the last grant */
	uint64_t token;
	int64_t unused_since_ms; /* 0: it is held, or that was reported */
};

struct holder {
	struct key *key;
	struct locker_client *client;
	struct locker_lock *lock; /* NULL: freed, and a callback is still to come */
	bool holds, has_asked;
	int64_t next_ms; /* of the next acquisition or update */
	int64_t end_ms;  /* of its turn */
};

static struct key keys[KEYS_MAX];
static struct holder holders[2 * KEYS_MAX];
static int n_keys, n_holders, keys_granted, grants;
static int64_t ttl_ms, ready_ms;

static int64_t now_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static void report(const char *kind, const struct key *k, const char *what, const char *detail)
{
	printf("%s: %s %s%s, at %lld ms\n", kind, k->name, what, detail,
		(long long)(ready_ms ? now_ms() - ready_ms : 0));
}

static void end_turn(struct holder *h)
{
	h->holds = false;
	h->next_ms = 0;
	if (h->key->last == h)
		h->key->unused_since_ms = now_ms();
}

static void on_event(void *context, struct locker_lock *lock, enum locker_event event,
	enum locker_outcome reason)
{
	struct holder *h = context;

	if (event != LOCKER_GONE)
		return;
	report("late", h->key, "was lost: ", locker_outcome_word(reason));
	end_turn(h);
}

static void on_reply(void *context, const struct locker_reply *reply)
{
	((struct holder *)context)->has_asked = false;
}

static void on_acquired(void *context, const struct locker_reply *reply)
{
	struct holder *h = context;
	struct key *k = h->key;

	h->has_asked = false;
	h->next_ms = now_ms() + PAUSE_MS;
	if (reply->outcome != LOCKER_OK || !h->lock)
		return;
	if (k->last && k->last != h && k->last->lock && locker_lock_valid(k->last->lock) &&
		locker_lock_valid(h->lock))
		report("unsafe", k, "has two holders", "");
	if (reply->token <= k->token && locker_lock_valid(h->lock))
		report("unsafe", k, "has a token that did not grow", "");
	if (!k->last && ++keys_granted == n_keys) {
		ready_ms = now_ms();
		puts("ready");
	}
	grants++;
	k->last = h;
	k->token = reply->token;
	k->unused_since_ms = 0;
	h->holds = true;
	h->end_ms = now_ms() + random() % HOLD_MAX_MS;
}

static enum locker_outcome acquire(struct holder *h)
{
	const struct locker_lock_options options = {.key = locker_text(h->key->name),
		.ttl_ms = ttl_ms,
		.extend = !h->key->habit->by_hand,
		.on_event = on_event,
		.context = h};

	if (!h->lock && locker_lock_new(h->client, &options, &h->lock) != LOCKER_OK)
		abort();
	return locker_acquire_async(h->lock, WAIT_MS, on_acquired, h);
}

static enum locker_outcome update(struct holder *h)
{
	static unsigned serial;
	char value[16];

	(void)snprintf(value, sizeof value, "%u", serial++);
	h->next_ms = now_ms() + random() % ttl_ms;
	return locker_update_async(h->lock, locker_text(value), on_reply, h);
}

static void free_lock(struct holder *h)
{
	locker_lock_free(h->lock);
	h->lock = NULL;
}

static void step(struct holder *h, int64_t at_ms)
{
	const struct habit *habit = h->key->habit;
	bool turn_is_over = h->holds && habit->has_rival && at_ms >= h->end_ms;

	if (turn_is_over && habit->frees) {
		end_turn(h);
		free_lock(h);
	}
	if (h->has_asked)
		return;
	if (!h->holds) {
		h->has_asked = at_ms >= h->next_ms && acquire(h) == LOCKER_OK;
	} else if (turn_is_over) {
		end_turn(h);
		h->has_asked = locker_release_async(h->lock, on_reply, h) == LOCKER_OK;
	} else if (habit->by_hand && locker_lock_remaining_ms(h->lock) < ttl_ms / 2) {
		h->has_asked = locker_extend_async(h->lock, ttl_ms, on_reply, h) == LOCKER_OK;
	} else if (habit->updates && at_ms >= h->next_ms) {
		h->has_asked = update(h) == LOCKER_OK;
	}
}

static void judge_unused(struct key *k, int64_t at_ms)
{
	if (k->unused_since_ms == 0 || at_ms - k->unused_since_ms <= ttl_ms + FAILOVER_MS)
		return;
	report("late", k, "stays shut", "");
	k->unused_since_ms = 0;
}

static const struct habit *find_habit(const char *name)
{
	for (size_t i = 0; i < sizeof habits / sizeof *habits; i++)
		if (strcmp(habits[i].name, name) == 0)
			return &habits[i];
	(void)fprintf(stderr, "holders: there is no habit '%s'\n", name);
	exit(2);
}

static void add_key(int number, const struct habit *habit, struct locker_client **clients)
{
	struct key *k = &keys[number];

	k->habit = habit;
	(void)snprintf(k->name, sizeof k->name, "%s-%d", habit->name, number);
	for (int i = 0; i <= habit->has_rival; i++)
		holders[n_holders++] = (struct holder){.key = k,
			.client = clients[i],
			.next_ms = now_ms() + random() % (ttl_ms / 2)};
}

static void run(struct locker_client **clients)
{
	struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};

	while (poll(&input, 1, TURN_MS) == 0) {
		int64_t at_ms = now_ms();

		for (int i = 0; i < n_holders; i++)
			step(&holders[i], at_ms);
		locker_process(clients[0]);
		locker_process(clients[1]);
		for (int i = 0; i < n_keys; i++)
			judge_unused(&keys[i], at_ms);
	}
}

int main(int argc, char **argv)
{
	struct locker_client *clients[2];

	if (argc < 7)
		return 2;
	n_keys = (int)strtol(argv[3], NULL, 10);
	ttl_ms = strtol(argv[4], NULL, 10);
	if (n_keys > KEYS_MAX || ttl_ms < 2)
		return 2;
	srandom((unsigned)strtoul(argv[5], NULL, 10));
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	for (int i = 0; i < 2; i++) {
		const struct locker_client_options options = {
			.nodes = argv[1 + i], .own_loop = true};
		if (locker_client_new(&options, &clients[i]) != LOCKER_OK)
			return 2;
	}
	for (int i = 0; i < n_keys; i++)
		add_key(i, find_habit(argv[6 + i % (argc - 6)]), clients);
	run(clients);
	for (int i = 0; i < n_holders; i++)
		free_lock(&holders[i]);
	for (int i = 0; i < 2; i++)
		(void)locker_client_free(clients[i]);
	printf("grants %d\n", grants);
	return 0;
}
