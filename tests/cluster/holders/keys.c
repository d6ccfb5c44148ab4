/* Who holds a key, and the judges of that. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "trial.h"

struct trial trial;
static int keys_granted;
static int64_t ready_ms;

int64_t now_ms(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

void report(const char *kind, const struct key *k, const char *what, const char *detail)
{
	printf("%s: %s %s%s, at %lld ms\n", kind, k->name, what, detail,
		(long long)(ready_ms ? now_ms() - ready_ms : 0));
}

static bool is_valid(const struct actor *a)
{
	return (a->lock && locker_lock_valid(a->lock)) ||
	       (a->election && locker_election_valid(a->election));
}

void begin_turn(struct actor *a, uint64_t token)
{
	struct key *k = a->key;

	if (k->last && k->last != a && is_valid(k->last) && is_valid(a))
		report("unsafe", k, "has two holders", "");
	if (token <= k->state.token && is_valid(a))
		report("unsafe", k, "has a token that did not grow", "");
	if (!k->last && ++keys_granted == trial.keys) {
		ready_ms = now_ms();
		puts("ready");
	}
	trial.grants++;
	k->last = a;
	k->state = (struct state){.token = token, .is_held = true};
	k->unused_since_ms = 0;
	a->holds = true;
	a->end_ms = now_ms() + random() % HOLD_MAX_MS;
}

void end_turn(struct actor *a)
{
	a->holds = false;
	a->next_ms = 0;
	if (a->key->last != a)
		return;
	a->key->state.is_held = false;
	a->key->unused_since_ms = now_ms();
}

void lose_turn(struct actor *a, enum locker_outcome reason)
{
	report("late", a->key, "was lost: ", locker_outcome_word(reason));
	end_turn(a);
}

void judge_unused(struct key *k, int64_t at_ms)
{
	if (k->unused_since_ms == 0 || at_ms - k->unused_since_ms <= trial.ttl_ms + FAILOVER_MS)
		return;
	report("late", k, "stays shut", "");
	k->unused_since_ms = 0;
}
