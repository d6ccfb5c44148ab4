/* Runs that share their beginning. The trunk is the run with the faults of one plan. It stands
 * still at each later point, and from there one branch after another runs to the end, each with one
 * more fault. Only what follows that fault costs time.
 *
 * The trunk stands still in the midst of an event. So it has a stack of its own, which is put back
 * with the rest of the memory. */
#include "place.h"

#include "snapshot.h"

#include <ucontext.h>

enum { STACK_BYTES = 1 << 18 };

static ucontext_t search; /* where the search goes on when the run stands still or has ended */
static struct trunk {
	ucontext_t run;
	struct point at;
	bool ended;
	enum verdict_of_run verdict;
} *trunk;
static uint8_t *stack;

/* What a run changes outside the memory of the snapshot, as it was at the marked point. */
static uint8_t marked_run[offsetof(struct run, point)];
static bool is_marked; /* the trunk stands there, or did before another run took place */

void trunk_build(void)
{
	trunk = snapshot_alloc(sizeof *trunk);
	stack = snapshot_alloc(STACK_BYTES);
}

static void run_it(void)
{
	trunk->verdict = run_to_end();
	trunk->ended = true;
}

static void go_on(void)
{
	CHECK(swapcontext(&search, &trunk->run) == 0);
}

void trunk_stand(struct point p)
{
	trunk->at = p;
	CHECK(swapcontext(&trunk->run, &search) == 0);
}

void trunk_begin(const struct plan *p)
{
	is_marked = false;
	run_begin(p);
	run.is_trunk = run.may_merge = true;
	seen_begin();
	CHECK(getcontext(&trunk->run) == 0);
	trunk->run.uc_stack = (stack_t){.ss_sp = stack, .ss_size = STACK_BYTES};
	trunk->run.uc_link = &search;
	makecontext(&trunk->run, run_it, 0);
}

static void mark(void)
{
	snapshot_mark();
	memcpy(marked_run, &run, sizeof marked_run);
	is_marked = true;
}

static void stand_again(void)
{
	snapshot_return();
	memcpy(&run, marked_run, sizeof marked_run);
}

bool trunk_next(struct point *ret)
{
	if (is_marked)
		stand_again();
	is_marked = false;
	go_on();
	*ret = trunk->at;
	return !trunk->ended;
}

enum verdict_of_run trunk_verdict(void)
{
	CHECK(trunk->ended);
	return trunk->verdict;
}

enum verdict_of_run trunk_branch(void)
{
	if (is_marked)
		stand_again();
	else
		mark();
	run.is_trunk = false;
	seen_begin();
	go_on();
	CHECK(trunk->ended);
	return trunk->verdict;
}
