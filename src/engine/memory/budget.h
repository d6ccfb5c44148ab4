/* What the shards of a node may take together, of leases or of bytes. Each shard reserves a part
 * ahead, so that it seldom has to look at what is left for all; the parts shrink as that does, down
 * to what is used. So no more is taken than there is, and nearly all of it can be. Owner of a part:
 * the shard thread. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

struct budget {
	_Atomic uint64_t left; /* in no part */
	unsigned parts;
};

struct budget_part {
	struct budget *of; /* NULL: nobody shares it, and the part never changes */
	uint64_t mine;
};

/* Of one engine. */
struct budgets {
	struct budget_part leases;
	/* Both share out max_bytes. All entries need the first, which leaves out side records. New
	 * locks also need the second, which counts them. */
	struct budget_part bytes, gross_bytes;
};

/* Reserve up to @used in all. False: there is not enough left. */
[[nodiscard]] bool budget_reserve(struct budget_part *p, uint64_t used);
/* Give back most of what is reserved beyond @used. If more is used than reserved, take what there
 * is for it: the other parts then give back what they have ahead. */
void budget_trim(struct budget_part *p, uint64_t used);

[[nodiscard]] static inline bool budget_fits(struct budget_part *p, uint64_t used)
{
	return used <= p->mine || budget_reserve(p, used);
}
