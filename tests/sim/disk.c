/* The state file of a node: two slots in turn, writes that are slow, fail, or are torn by a crash,
 * and files that get lost or are replaced by an old copy (protocol.md 2.3, 2.8). */
#include "sim.h"

const struct record_on_disk *disk_load(const struct disk *d)
{
	const struct record_on_disk *best = NULL;
	for (int i = 0; i < 2; i++)
		if (d->slot[i].valid && (best == NULL || d->slot[i].seq > best->seq))
			best = &d->slot[i];
	return best;
}

static unsigned slot_to_write(const struct disk *d)
{
	if (!d->slot[0].valid || !d->slot[1].valid)
		return d->slot[0].valid ? 1 : 0;
	return d->slot[0].seq < d->slot[1].seq ? 0 : 1;
}

static void commit(struct disk *d, uint64_t n, uint32_t clean, const struct members_register *reg)
{
	unsigned to = slot_to_write(d);
	uint32_t seq = d->slot[!to].valid ? d->slot[!to].seq : 0;
	d->slot[to] = (struct record_on_disk){
		.valid = true, .seq = seq + 1, .ceiling_n = n, .clean = clean, .reg = *reg};
}

void disk_keep_clean(struct node *n, uint64_t ceiling_n, uint32_t left_ms)
{
	commit(&n->disk, ceiling_n, n->life, &n->reg);
	for (int i = 0; i < 2; i++)
		if (disk_load(&n->disk) == &n->disk.slot[i])
			n->disk.slot[i].left_ms = left_ms;
}

void disk_lower_ceiling(struct disk *d, uint64_t ceiling_n)
{
	const struct record_on_disk *best = disk_load(d);
	if (best == NULL)
		return;
	const struct record_on_disk was = *best;
	commit(d, ceiling_n, 0, &was.reg);
}

void disk_forget_clean(struct disk *d)
{
	const struct record_on_disk *best = disk_load(d);
	if (best == NULL || best->clean == 0)
		return;
	const struct record_on_disk was = *best;
	commit(d, was.ceiling_n, 0, &was.reg);
	commit(d, was.ceiling_n, 0, &was.reg);
}

/* As the control thread: one write at a time, of the highest ceiling that is asked for or needed
 * and of what the register wants. */
void disk_want(struct world *w, unsigned id)
{
	struct node *n = &w->node[id];
	if (n->writing)
		return;
	bool reg = w->churn && n->release->members.wants_write(n->members, &n->writing_reg);
	if (n->asked_n == 0 && !reg)
		return;
	if (!reg)
		n->writing_reg.committed.epoch = 0;
	if (n->asked_n != 0) {
		uint64_t want = ceiling_above(node_wall_n(w, id));
		n->writing_n = n->asked_n > want ? n->asked_n : want;
		n->asked_n = 0;
	}
	n->writing = true;
	uint64_t slow = !w->calm && w->swarm.bad_disks && chance(w, 300000) ? 5 * SEC : 10 * MS;
	slow = drill_changes(w->drill) && slow == 10 * MS ? MS : slow;
	world_push(w, w->now + 50000 + below(w, slow), ITEM_DISK, id, 0, n->life);
}

/* What is being written gets there. */
static void land(struct node *n)
{
	if (n->writing_n > n->durable_n)
		n->durable_n = n->writing_n;
	if (n->writing_reg.committed.epoch != 0)
		n->reg = n->writing_reg;
	if (n->has_file)
		commit(&n->disk, n->durable_n, 0, &n->reg);
}

void disk_drop(struct node *n)
{
	n->writing = false;
	n->writing_n = n->asked_n = n->writing_reg.committed.epoch = 0;
}

void disk_done(struct world *w, const struct item *it)
{
	struct node *n = &w->node[it->node];
	if (!n->up || n->life != it->gen)
		return;
	w->events++;
	if (!w->calm && w->swarm.bad_disks && n->has_file && chance(w, 300000)) {
		world_push(w, w->now + SEC, ITEM_DISK, it->node, 0, n->life); /* failed: again */
		return;
	}
	bool reg = n->writing_reg.committed.epoch != 0, ceiling = n->writing_n != 0;
	land(n);
	n->writing = false;
	n->writing_n = 0;
	if (reg)
		change_written(w, it->node);
	if (ceiling) {
		TRACE(w, "%u ceiling %llu is durable", it->node, (unsigned long long)n->durable_n);
		node_step(w, it->node,
			&(struct event){.type = EV_CEILING, .ceiling_n = n->durable_n}, -1);
		if (n->up)
			node_control(w, it->node);
	}
	if (n->up)
		disk_want(w, it->node);
	if (schedule != NULL && reg && n->up && !w->over)
		schedule->agreed(w, it->node, NULL);
}

/* A write that was under way has happened, has not, or has left rubbish. */
void disk_crash(struct world *w, unsigned id)
{
	struct node *n = &w->node[id];
	uint64_t durable_n = n->durable_n;
	if (n->has_file && n->writing) {
		unsigned dice = (unsigned)below(w, 3);
		if (dice == 0)
			land(n);
		else if (dice == 1)
			n->disk.slot[slot_to_write(&n->disk)].valid = false;
	}
	n->durable_n = durable_n;
	disk_drop(n);
}

static void lose_ceiling(struct node *n)
{
	n->has_forgotten = true;
	n->lost_ceiling_n = n->durable_n > n->lost_ceiling_n ? n->durable_n : n->lost_ceiling_n;
}

void disk_lose(struct world *w, unsigned id)
{
	struct disk *d = &w->node[id].disk;
	d->slot[0].valid = d->slot[1].valid = false;
	lose_ceiling(&w->node[id]);
}

void disk_put_back(struct node *n)
{
	n->disk.slot[0] = n->disk.copy;
	n->disk.slot[1].valid = false;
	n->saved = n->saved_copy;
	lose_ceiling(n);
}

void disk_before_start(struct world *w, unsigned id)
{
	if (w->node[id].has_file && !w->calm && w->swarm.lossy_files)
		old_file_draw(w, id);
}
