/* States that runs have been in. Most faults end in the same state as another one: a crash after
 * either of two messages that came together, a copy of a message that changed nothing. A run that
 * comes to such a state ends there, for all that can follow has been tried.
 *
 * A fingerprint that leaves out too much would hide runs. So some runs go on all the same, and must
 * come to the same state at the end of the script as the run before them. */
#include "fingerprint.h"

#include <sys/mman.h>

enum {
	END_BITS = 24,
	OWN_MAX = 256,      /* states that one run notes */
	CHECKED_RUNS = 100, /* one of so many branches goes on, and each trunk */
};

struct state {
	uint64_t print;
	uint64_t end : END_BITS; /* of the print at the end of the script; 0: not known yet */
	uint64_t lenience : 64 - END_BITS;
};

/* A trunk, or the branch that runs from it. */
struct walker {
	struct state *own[OWN_MAX];
	unsigned n_own;
	uint32_t expected_end; /* it has gone on from a known state; 0: it has not */
};

static struct state *states; /* a new one takes the place of an old one */
static unsigned index_bits;
static struct walker walkers[2];
static uint64_t merges;

void seen_build(unsigned bits)
{
	if (states != NULL)
		return;
	size_t bytes = sizeof *states << bits;
	states = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
		MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	CHECK(states != MAP_FAILED);
	(void)madvise(states, bytes, MADV_HUGEPAGE);
	index_bits = bits;
}

void seen_begin(void)
{
	struct walker *me = &walkers[run.is_trunk];
	/* The run before it has failed on the way. */
	while (me->n_own > 0)
		*me->own[--me->n_own] = (struct state){};
	me->expected_end = 0;
}

static void set_ends(struct walker *me, uint32_t end)
{
	for (unsigned i = 0; i < me->n_own; i++)
		me->own[i]->end = end & ((1u << END_BITS) - 1);
	me->n_own = 0;
}

/* The run that has noted it is still under way. */
static bool is_open(const struct state *s)
{
	return s->print != 0 && s->end == 0;
}

/* Notes the state. Returns the end of a run that was in it and was judged as strictly; else 0. */
static uint32_t visit(const struct world *w, struct walker *me, struct fingerprint f)
{
	/* A crowded run has another ending, not only a more lenient one. */
	struct state *s = &states[(f.high >> (64 - index_bits)) ^ run.crowded];
	uint64_t lenience = trouble_lenience(w, run.is_trunk);
	bool same_questions = (s->lenience == LENIENCE_MAX) == run.crowded;
	if (s->print == f.low && s->end != 0 && s->lenience <= lenience && same_questions)
		return s->end;
	if (is_open(s) || me->n_own == OWN_MAX)
		return 0;
	*s = (struct state){.print = f.low, .lenience = lenience & LENIENCE_MAX};
	me->own[me->n_own++] = s;
	return 0;
}

static struct fingerprint take(struct world *w)
{
	return fingerprint_take(w, trouble_print(w) << 1 | run.is_trunk);
}

bool seen_before(struct world *w)
{
	struct walker *me = &walkers[run.is_trunk];
	if (states == NULL || me->expected_end != 0)
		return false;
	uint32_t end = visit(w, me, take(w));
	if (end == 0)
		return false;
	set_ends(me, end);
	if (!run.is_trunk && ++merges % CHECKED_RUNS != 0)
		return true;
	me->expected_end = end;
	run.is_covered = true;
	return false;
}

bool seen_at_end(struct world *w)
{
	struct walker *me = &walkers[run.is_trunk];
	if (states == NULL)
		return false;
	struct fingerprint f = take(w);
	uint32_t end = (uint32_t)(f.low >> (64 - END_BITS)) | 1;
	if (me->expected_end != 0) {
		run.strayed = end != me->expected_end;
		if (run.strayed)
			violation(w, RUN_CRASHED,
				"fingerprint: two runs had the same one and went different ways; "
				"fingerprint*.c lacks a part of the state");
		return false;
	}
	bool known = visit(w, me, f) != 0;
	set_ends(me, end);
	return known;
}
