/* Many holders with different habits share three clients, and judge what happens to their locks.
 * usage: holders NODES NODES NODES KEYS TTL-MS SEED HABIT...
 * Prints "ready" when each key was granted, and runs until its input ends. Then it prints "grants
 * N". Every other line is a violation: "unsafe: ...", "late: ..." or "excused: ...". See
 * single_faults.py. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "trial.h"

enum { KEYS_MAX = 2000, TURN_MS = 3, NODE_LISTS = 3 };
enum { ARG_NODES = 1, ARG_KEYS = ARG_NODES + NODE_LISTS, ARG_TTL, ARG_SEED, ARG_HABITS };
/* Watchers have clients of their own, which no extension moves away from a bad node. */
enum { HOLDERS = 0, OBSERVERS = NODE_LISTS, FOLLOWERS = 2 * NODE_LISTS, CLIENTS = 3 * NODE_LISTS };

static const struct habit habits[] = {
	{"keeps", .role = &role_holder},
	{"extends", &role_holder, .by_hand = true},
	{"updates", &role_holder, .updates = true},
	{"releases", &role_holder, .rivals = 1, .takes_turns = true},
	{"frees", &role_holder, .rivals = 1, .takes_turns = true, .frees = true, .updates = true},
	{"publishes", &role_holder, .updates = true, .is_watched = true},
	{"leads", &role_candidate, .rivals = 2, .is_watched = true},
	{"resigns", &role_candidate, .rivals = 2, .takes_turns = true, .is_watched = true},
	{"withdraws", &role_candidate, .rivals = 2, .takes_turns = true, .frees = true},
};

static struct locker_client *clients[CLIENTS];
static struct key keys[KEYS_MAX];
static struct actor actors[CLIENTS * KEYS_MAX];
static int n_actors;

static const struct habit *find_habit(const char *name)
{
	for (size_t i = 0; i < sizeof habits / sizeof *habits; i++)
		if (strcmp(habits[i].name, name) == 0)
			return &habits[i];
	(void)fprintf(stderr, "holders: there is no habit '%s'\n", name);
	exit(2);
}

static void add_actors(struct key *k, const struct role *role, int first_client, int count)
{
	for (int i = 0; i < count; i++)
		actors[n_actors++] = (struct actor){.role = role,
			.key = k,
			.client = clients[first_client + i],
			.next_ms = now_ms() + random() % (trial.ttl_ms / 2)};
}

static void add_key(int number, const struct habit *habit)
{
	struct key *k = &keys[number];

	k->habit = habit;
	(void)snprintf(k->name, sizeof k->name, "%s-%d", habit->name, number);
	add_actors(k, habit->role, HOLDERS, 1 + habit->rivals);
	if (habit->is_watched) {
		add_actors(k, &role_observer, OBSERVERS, NODE_LISTS);
		add_actors(k, &role_follower, FOLLOWERS, NODE_LISTS);
	}
}

static void run(void)
{
	struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};

	while (poll(&input, 1, TURN_MS) == 0) {
		int64_t at_ms = now_ms();

		for (int i = 0; i < n_actors; i++)
			actors[i].role->step(&actors[i], at_ms);
		for (int i = 0; i < CLIENTS; i++)
			locker_process(clients[i]);
		for (int i = 0; i < trial.keys; i++)
			judge_unused(&keys[i], at_ms);
	}
}

int main(int argc, char **argv)
{
	if (argc <= ARG_HABITS)
		return 2;
	trial.keys = (int)strtol(argv[ARG_KEYS], NULL, 10);
	trial.ttl_ms = strtol(argv[ARG_TTL], NULL, 10);
	if (trial.keys > KEYS_MAX || trial.ttl_ms < 2)
		return 2;
	srandom((unsigned)strtoul(argv[ARG_SEED], NULL, 10));
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	for (int i = 0; i < CLIENTS; i++) {
		const struct locker_client_options options = {
			.nodes = argv[ARG_NODES + i % NODE_LISTS], .own_loop = true};
		if (locker_client_new(&options, &clients[i]) != LOCKER_OK)
			return 2;
	}
	for (int i = 0; i < trial.keys; i++)
		add_key(i, find_habit(argv[ARG_HABITS + i % (argc - ARG_HABITS)]));
	run();
	for (int i = 0; i < n_actors; i++)
		actors[i].role->end(&actors[i]);
	for (int i = 0; i < CLIENTS; i++)
		(void)locker_client_free(clients[i]);
	printf("grants %d\n", trial.grants);
	return 0;
}
