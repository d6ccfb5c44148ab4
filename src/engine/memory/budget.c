#include "engine/memory/budget.h"

#include <stddef.h>

/* How much a part may have ahead, of @left: all parts together never more than a quarter. */
static uint64_t ahead(const struct budget *b, uint64_t left)
{
	return left / (4 * (uint64_t)b->parts);
}

bool budget_reserve(struct budget_part *p, uint64_t used)
{
	if (p->of == NULL)
		return false;
	uint64_t left = atomic_load_explicit(&p->of->left, memory_order_relaxed);
	uint64_t more = 0;
	do {
		if (left < used - p->mine)
			return false;
		more = used - p->mine + ahead(p->of, left - (used - p->mine));
	} while (!atomic_compare_exchange_weak_explicit(
		&p->of->left, &left, left - more, memory_order_relaxed, memory_order_relaxed));
	p->mine += more;
	return true;
}

/* As much of @more as is left. */
static void take(struct budget_part *p, uint64_t more)
{
	uint64_t left = atomic_load_explicit(&p->of->left, memory_order_relaxed), got = 0;
	do
		got = left < more ? left : more;
	while (got > 0 && !atomic_compare_exchange_weak_explicit(&p->of->left, &left, left - got,
				  memory_order_relaxed, memory_order_relaxed));
	p->mine += got;
}

void budget_trim(struct budget_part *p, uint64_t used)
{
	if (p->of == NULL || p->mine == used)
		return;
	if (p->mine < used) {
		take(p, used - p->mine);
		return;
	}
	uint64_t keep = ahead(p->of, atomic_load_explicit(&p->of->left, memory_order_relaxed));
	/* Twice that, so that a steady load does not take and give all the time. */
	if (p->mine - used <= 2 * keep)
		return;
	(void)atomic_fetch_add_explicit(&p->of->left, p->mine - used - keep, memory_order_relaxed);
	p->mine = used + keep;
}
