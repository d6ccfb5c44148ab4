/* Random runs lose the state file of a node that is down, copy it, or put an old copy back. */
#include "sim.h"

static bool same_register(const struct members_register *a, const struct members_register *b)
{
	return a->committed.epoch == b->committed.epoch && a->promised.n == b->promised.n &&
	       a->promised.node == b->promised.node && a->accepted_at.n == b->accepted_at.n &&
	       a->accepted_at.node == b->accepted_at.node;
}

/* At its next start, or at a later one. */
static bool may_run_first_release(const struct world *w, unsigned id)
{
	return (w->older >> id & 1) || w->swarm.rollback_ppm != 0;
}

/* Could those who do not know what followed @epoch decide it again, with @id among them? A node of
 * which @epoch consists does not act by it, if it only hears of it (members.c). One of the
 * first release does (protocol.md 4). */
static bool may_decide_again(const struct world *w, unsigned id, uint64_t epoch, bool hears)
{
	const struct shape *c = &w->epoch[epoch % EPOCHS_MAX];
	unsigned beyond = 0;
	if (c->masters == 1u << id && hears && !may_run_first_release(w, id))
		return false;
	for (unsigned o = 1; o <= w->nodes; o++) {
		const struct node *n = &w->node[o];
		/* Shards act by a configuration some time after it is on disk. */
		uint64_t its = n->up ? n->config.epoch : n->reg.committed.epoch;
		beyond += o != id && (c->masters >> o & 1) && its > epoch;
	}
	return c->epoch != epoch || shape_masters(c) - beyond >= shape_majority(c);
}

/* An old copy makes a node go back to what it was: no harm where each change that it forgets stays
 * known to so many of those who voted in it that the others cannot make another one, and nothing
 * was promised about the next one; any other is the operator's mistake (src/server/README.md). */
static bool copy_is_harmless(const struct world *w, unsigned id)
{
	const struct record_on_disk *copy = &w->node[id].disk.copy;
	const struct record_on_disk *now = disk_load(&w->node[id].disk);
	uint64_t first = copy->reg.committed.epoch;
	if (!w->churn || same_register(&copy->reg, &now->reg))
		return true;
	for (uint64_t epoch = first; epoch < now->reg.committed.epoch; epoch++) {
		/* A change that the copy has accepted is no news to its node. */
		bool only_hears = epoch != first && epoch != copy->reg.accepted.epoch;
		if (may_decide_again(w, id, epoch, only_hears))
			return false;
	}
	return now->reg.promised.n == 0;
}

void old_file_draw(struct world *w, unsigned id)
{
	struct node *n = &w->node[id];
	struct disk *d = &n->disk;
	const struct record_on_disk *now = disk_load(d);
	unsigned dice = (unsigned)below(w, 100);
	if (dice < 20 && !epochs_stuck(w, id)) {
		disk_lose(w, id);
	} else if (dice < 40 && d->copy.valid && now != NULL && d->copy.seq < now->seq &&
		   copy_is_harmless(w, id)) {
		TRACE(w, "%u gets an old copy of its file: epoch %llu, accepted %llu", id,
			(unsigned long long)d->copy.reg.committed.epoch,
			(unsigned long long)d->copy.reg.accepted.epoch);
		disk_put_back(n);
	} else if (now != NULL && (dice < 60 || now->clean != 0)) {
		d->copy = *now; /* somebody makes a copy */
		n->saved_copy = n->saved;
	}
}
