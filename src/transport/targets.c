/* Whom a node dials, when, and where. */
#include <string.h>

#include "api/lookup.h"
#include "base/check.h"
#include "base/log.h"
#include "transport/peering_internal.h"

void target_forget_name(struct target *t)
{
	if (t->lookup != NULL)
		lookup_drop(t->lookup);
	t->lookup = NULL;
}

struct target *target_of(struct peering *p, uint8_t node)
{
	for (unsigned i = 0; i < p->n_targets; i++)
		if (p->targets[i].node == node)
			return &p->targets[i];
	return NULL;
}

/* A master that starts again learns after an attempt time. By then every coordinator should have
 * dialled it: a lock of one that has not is on a bare majority when the next master stops. */
static uint32_t backoff_max_ms(const struct peering *p)
{
	uint32_t ms = p->self->config.attempt_ms;
	if (ms < BACKOFF_MIN_MS)
		return BACKOFF_MIN_MS;
	return ms < PEERING_BACKOFF_MAX_MS ? ms : PEERING_BACKOFF_MAX_MS;
}

void target_dial_later(struct peering *p, struct dial *d)
{
	if (d->backoff_ms == 0)
		d->backoff_ms = BACKOFF_MIN_MS;
	uint64_t half = d->backoff_ms * MS / 2;
	d->state = DIAL_IDLE;
	d->next_at = peering_mclk(p) + half + prng_below(&p->prng, half);
	uint32_t most_ms = backoff_max_ms(p);
	d->backoff_ms = d->backoff_ms * 2 < most_ms ? d->backoff_ms * 2 : most_ms;
}

void target_dial_plain(struct peering *p, struct target *t, unsigned link)
{
	t->plain = true;
	target_dial_later(p, &t->dials[link]);
	t->dials[link].next_at = peering_mclk(p) + BACKOFF_MIN_MS * MS;
}

const char *target_address(const struct target *t)
{
	return t->at_hint ? t->hint : t->addr;
}

/* A machine that is gone says nothing, and the node may be back at the other address meanwhile. */
uint32_t target_connect_ms(const struct target *t)
{
	return t->hint[0] != '\0' ? SHORT_CONNECT_MS : HANDSHAKE_MS;
}

void target_try_other(struct target *t)
{
	if (t->hint[0] == '\0')
		return;
	t->at_hint = !t->at_hint;
	target_forget_name(t);
}

void target_dial_next(struct peering *p, struct target *t, unsigned link, bool at_hint)
{
	struct dial *d = &t->dials[link];
	t->plain = false;
	/* Both have their turn before the next one of a name. */
	d->tries += t->hint[0] == '\0' || at_hint;
	target_dial_later(p, d);
	if (at_hint == t->at_hint) /* else another link has failed there already */
		target_try_other(t);
}

void target_say_absent(struct target *t, const char *why)
{
	if (t->absence_said || t->tells)
		return;
	t->absence_said = true;
	log_info("node %u at %s cannot be reached: %s; trying on", t->node, target_address(t), why);
}

/* Members with greater ids dial this one. If they do not, it tells them where it is, and hears
 * whether it is a member still. */
static bool to_be_dialled(const struct identity *self, uint8_t node)
{
	bool member = membership_role(&self->config, self->node) != ROLE_NONE;
	return node != self->node && (!member || node < self->node);
}

static void set_hint(const struct identity *self, struct target *t)
{
	char hint[sizeof t->hint] = "";
	for (unsigned i = 0; i < self->n_hints; i++)
		if (self->hints[i].id == t->node && strcmp(self->hints[i].addr, t->addr) != 0)
			memcpy(hint, self->hints[i].addr, sizeof hint);
	if (t->before[0] != '\0')
		memcpy(hint, t->before, sizeof hint);
	t->at_hint = t->at_hint && strcmp(hint, t->hint) == 0;
	memcpy(t->hint, hint, sizeof hint);
}

/* Somebody else may get the address that it has left. */
void target_reached(const struct peering *p, struct target *t)
{
	t->before[0] = '\0';
	set_hint(p->self, t);
}

/* In the first configuration a node behind NAT may tell an address that nobody can dial. */
static void change_address(const struct peering *p, struct target *t, const char *addr)
{
	bool is_tried = strcmp(addr, t->hint) == 0;
	if (is_tried || t->tells || p->self->config.epoch != 1)
		t->before[0] = '\0';
	else if (t->before[0] == '\0')
		memcpy(t->before, t->addr, sizeof t->before);
	memcpy(t->addr, addr, sizeof t->addr);
}

void target_tell_move(const struct peering *p, struct target *t)
{
	/* In the first configuration only a hello that wants no link tells of it. */
	t->dials[0].probes |= !t->tells && p->self->moved && p->self->config.epoch == 1;
}

/* Links to it may be up already: it dialled us, or was one of the targets before. */
static void target_init(const struct peering *p, struct target *t, const struct member *m)
{
	*t = (struct target){.node = m->id, .links = p->links[m->id]};
	memcpy(t->addr, m->addr, sizeof t->addr);
	set_hint(p->self, t);
	t->tells = !to_be_dialled(p->self, m->id);
	target_tell_move(p, t);
	/* It is given time to dial, unless this node could vote by an old configuration meanwhile.
	 */
	if (t->tells && !(p->self->from_options && p->self->config.epoch == 1))
		t->dials[0].next_at = peering_mclk(p) + 2 * MS * PEERING_BACKOFF_MAX_MS;
	for (unsigned k = 0; k < THREADS_MAX; k++) {
		if ((p->self->live[m->id].links >> k & 1) == 0)
			continue;
		t->dials[k].state = DIAL_UP;
		t->dials[k].inc = p->self->live[m->id].inc;
	}
}

/* It is a member still, and to be dialled for the same reason. */
static bool is_wanted(const struct peering *p, const struct target *t)
{
	bool dialled = to_be_dialled(p->self, t->node);
	return membership_find(&p->self->config, t->node) != NULL && t->tells == !dialled;
}

bool target_stays(const struct peering *p, const struct target *t)
{
	return is_wanted(p, t) &&
	       strcmp(membership_find(&p->self->config, t->node)->addr, t->addr) == 0;
}

static void keep_or_drop(struct peering *p)
{
	unsigned kept = 0;
	for (unsigned i = 0; i < p->n_targets; i++) {
		struct target *t = &p->targets[i];
		if (!target_stays(p, t))
			target_forget_name(t);
		if (!is_wanted(p, t))
			continue;
		if (!target_stays(p, t))
			change_address(p, t, membership_find(&p->self->config, t->node)->addr);
		set_hint(p->self, t);
		if (kept != i)
			p->targets[kept] = *t;
		kept++;
	}
	p->n_targets = kept;
}

static void add_targets(struct peering *p, const struct member *members, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		uint8_t node = members[i].id;
		if (node == p->self->node || target_of(p, node) != NULL)
			continue;
		CHECK(p->n_targets < PEERING_TARGETS_MAX);
		target_init(p, &p->targets[p->n_targets++], &members[i]);
	}
}

void targets_update(struct peering *p)
{
	const struct membership *m = &p->self->config;
	keep_or_drop(p);
	add_targets(p, m->masters, m->n_masters);
	add_targets(p, m->replicas, m->n_replicas);
}

/* The links after the first wait for it: it tells how many there are. */
bool target_dialable(const struct peering *p, const struct target *t, unsigned link)
{
	if (t->tells && (link != 0 || p->self->live[t->node].links != 0))
		return false;
	return t->dials[link].state == DIAL_IDLE &&
	       (t->lookup == NULL || lookup_is_done(t->lookup)) &&
	       (link == 0 || (link < t->links && t->dials[0].state == DIAL_UP));
}
