/* Each answer is a step that must take effect. An operation without an answer is an optional step,
 * if some answer may depend on it. */
#include "linear_steps.h"

#include <stdlib.h>

enum { ORIGIN_CHAINS = 4093 };

static struct step steps[4 * HISTORY_MAX];
static uint32_t n_steps;
static uint64_t *last_use;     /* by value */
static uint64_t *last_of_lock; /* by the value it was taken with: of any of its values */

static void used(uint32_t value, uint64_t at)
{
	if (at > last_use[value])
		last_use[value] = at;
}

static struct step *step_add(uint8_t kind, const struct record *r)
{
	struct step *p = &steps[n_steps++];
	*p = (struct step){.kind = kind,
		.value = r->value,
		.new_value = r->new_value,
		.token = r->token,
		.has_token = r->has_token && r->kind != OP_READ_QUORUM,
		.asked_token = r->asked_token,
		.any_value = r->any_value,
		.exact = r->exact,
		.until = r->until,
		.begin = r->begin,
		.end = r->end,
		.told = r->end};
	return p;
}

static bool is_denial(const struct record *r)
{
	return !r->optional && (r->outcome == OUT_NOTFOUND || r->outcome == OUT_NOTOWNER);
}

static uint64_t suspended_ns(const struct history *h, uint64_t begin, uint64_t end)
{
	uint64_t ns = 0;
	for (const struct suspend *s = h->suspend; s < h->suspend + h->suspends; s++)
		if (s->begin >= begin && s->end <= end)
			ns += s->end - s->begin;
	return ns;
}

/* A suspend, or a slewed clock, a tenth slower at most, can make a lock look younger than a release
 * that comes right after it and is held up. That release says NOTFOUND (protocol.md 4). */
static bool may_misjudge_age(const struct history *h, const struct record *r)
{
	if (r->kind != OP_RELEASE || r->outcome != OUT_NOTFOUND || r->has_token)
		return false;
	uint64_t error_ns = (r->end - r->begin) / 9;
	for (const struct record *lock = h->record; lock < r; lock++)
		if (lock->kind == OP_LOCK && lock->key == r->key &&
			lock->value == client_first_value(r->value) &&
			(lock->end > r->begin ||
				r->begin - lock->end <
					error_ns + suspended_ns(h, lock->begin, r->end)))
			return true;
	return false;
}

/* NOTFOUND seals nothing: a lock that is half released may be seen again (protocol.md 4). */
static bool meets_a_release(const struct history *h, const struct record *r)
{
	if (r->outcome != OUT_NOTFOUND)
		return false;
	for (const struct record *o = h->record; o < h->record + h->records && o->begin < r->end;
		o++)
		if (o->end > r->end && o->kind == OP_RELEASE && o->outcome == OUT_OK &&
			o->key == r->key && (o->any_value || r->any_value || o->value == r->value))
			return true;
	return false;
}

/* A lease that is shorter than T_msg can end at one master before its TRYLOCK reaches another. An
 * extension may keep the lock on that late vote, beside a NOTFOUND (protocol.md 4). */
static bool misses_a_late_vote(const struct world *w, const struct record *r)
{
	uint32_t attempt_ms = w->node[1].cfg.attempt_ms;
	if (r->outcome != OUT_NOTFOUND)
		return false;
	bool is_short = false;
	for (const struct record *o = w->history.record; o < r; o++) {
		if (o->outcome != OUT_OK || o->key != r->key ||
			client_first_value(o->value) != client_first_value(r->value))
			continue;
		if (o->end < r->begin && o->until > r->end)
			return false;
		is_short |= o->kind == OP_LOCK && o->value == client_first_value(r->value) &&
			    o->ttl_ms < attempt_ms && r->begin < o->end + attempt_ms * MS;
	}
	return is_short;
}

static void add_done(const struct world *w, const struct record *r)
{
	const struct history *h = &w->history;
	static const uint8_t kinds[] = {[OP_LOCK] = STEP_LOCK,
		[OP_UPDATE] = STEP_UPDATE,
		[OP_EXTEND] = STEP_EXTEND,
		[OP_RELEASE] = STEP_RELEASE,
		[OP_READ_QUORUM] = STEP_READ};
	if (r->kind == OP_READ_QUORUM && r->outcome == OUT_NULL) {
		step_add(STEP_READ_NULL, r);
	} else if (is_denial(r) && !may_misjudge_age(h, r) && !meets_a_release(h, r) &&
		   !misses_a_late_vote(w, r)) {
		step_add(STEP_DENIED, r)->token = 0;
	} else if (r->outcome == OUT_OK && r->kind <= OP_READ_QUORUM && r->kind != OP_READ) {
		struct step *p = step_add(kinds[r->kind], r);
		p->repeats = r->kind == OP_UPDATE && r->has_token;
		if (r->kind == OP_LOCK && r->new_value != 0)
			p->kind = STEP_ADOPT;
		used(r->value, r->end);
		if (r->kind == OP_UPDATE)
			used(r->new_value, r->end);
	}
}

static bool is_maybe(const struct record *r, unsigned k, uint8_t kind)
{
	return r->key == k && r->optional && r->kind == kind;
}

/* A write that was seen makes the one that it was written over matter, and values may come back. */
static void use_bases(const struct history *h, unsigned k)
{
	for (bool more = true; more;) {
		more = false;
		for (uint32_t i = h->records; i-- > 0;) {
			const struct record *r = &h->record[i];
			if (!is_maybe(r, k, OP_UPDATE) || last_use[r->new_value] < r->begin ||
				last_use[r->value] >= last_use[r->new_value])
				continue;
			used(r->value, last_use[r->new_value]);
			more = true;
		}
	}
}

static void find_last_of_locks(const struct world *w)
{
	for (uint32_t value = 1; value <= w->next_value; value++) {
		uint64_t *last = &last_of_lock[client_first_value(value)];
		*last = last_use[value] > *last ? last_use[value] : *last;
	}
}

/* When the lease that a BREAK names was told of last. */
static uint64_t last_of_token(const struct world *w, const struct record *r)
{
	const struct history *h = &w->history;
	uint64_t last = 0;
	for (uint32_t i = 0; i < h->records; i++) {
		const struct record *o = &h->record[i];
		if (o->key == r->key && !o->optional && o->token == r->asked_token && o->end > last)
			last = o->end;
	}
	return last;
}

static void add_maybe_release(const struct world *w, const struct record *r)
{
	uint64_t lease_ns =
		w->node[1].cfg.max_lease_ms * MS * 4 / 3 + 4 * MS * w->node[1].cfg.attempt_ms;
	struct step *p = step_add(STEP_MAYBE_RELEASE, r);
	/* The coordinator goes on when its client has hung up. */
	if (r->lost)
		p->told += (w->node[1].cfg.op_timeout_ms + w->node[1].cfg.attempt_ms) * MS;
	/* What comes back may have been extended under another value. */
	uint64_t used_at = w->swarm.back_ppm == 0 ? last_use[r->value]
						  : last_of_lock[client_first_value(r->value)];
	if (r->any_value) {
		used_at = last_of_token(w, r);
		p->token = r->asked_token;
	}
	uint64_t last = used_at > r->begin ? used_at : r->begin;
	p->optional = true;
	p->end = last + lease_ns;
	if (!r->any_value)
		used(r->value, p->end); /* what wrote it matters */
	steps[n_steps] = *p;
	steps[n_steps++].kind = STEP_PART_RELEASE;
}

/* Before an operation that shortens a lease is answered, and after it was answered UNKNOWN, the
 * lease may end after the shorter time. */
static void add_maybe_shorten(const struct world *w, const struct record *r)
{
	if (!r->optional && r->outcome != OUT_OK)
		return;
	struct step *p = step_add(STEP_MAYBE_SHORTEN, r);
	p->optional = true;
	p->until = r->exact_until;
	p->end = r->begin + w->node[1].cfg.max_lease_ms * MS * 4 / 3;
}

/* A write that nobody has read may be why the value before it was refused. */
static void use_denials(const struct history *h, unsigned k)
{
	for (uint32_t i = 0; i < h->records; i++) {
		const struct record *r = &h->record[i];
		if (!is_maybe(r, k, OP_UPDATE))
			continue;
		for (uint32_t j = 0; j < n_steps; j++)
			if (steps[j].kind == STEP_DENIED && steps[j].value == r->value)
				used(r->new_value, steps[j].end);
	}
}

static void add_maybes(const struct world *w, unsigned k)
{
	const struct history *h = &w->history;
	for (uint32_t i = h->records; i-- > 0;)
		if (h->record[i].key == k && h->record[i].exact)
			add_maybe_shorten(w, &h->record[i]);
	use_denials(h, k);
	use_bases(h, k);
	find_last_of_locks(w);
	for (uint32_t i = h->records; i-- > 0;)
		if (is_maybe(&h->record[i], k, OP_RELEASE))
			add_maybe_release(w, &h->record[i]);
	use_bases(h, k);
	for (uint32_t i = h->records; i-- > 0;) {
		const struct record *r = &h->record[i];
		if (!is_maybe(r, k, OP_UPDATE) || last_use[r->new_value] < r->begin)
			continue;
		struct step *p = step_add(STEP_MAYBE_UPDATE, r);
		p->optional = true;
		p->end = last_use[r->new_value];
	}
}

struct instance {
	uint64_t token;
	uint32_t value; /* that it began with: two coordinators may make one token */
};

static int by_token(const void *a, const void *b)
{
	const struct instance *x = a, *y = b;
	if (x->token != y->token)
		return x->token < y->token ? -1 : 1;
	return x->value < y->value ? -1 : x->value > y->value;
}

static int by_token_only(const void *a, const void *b)
{
	const struct instance *x = a, *y = b;
	return x->token < y->token ? -1 : x->token > y->token;
}

/* When a LOCK first asked for this value; UINT64_MAX: none did. */
static uint64_t first_asked(const struct history *h, unsigned k, uint32_t value)
{
	for (uint32_t i = 0; i < h->records; i++) {
		const struct record *r = &h->record[i];
		if (r->key == k && r->kind == OP_LOCK && r->value == value)
			return r->begin;
	}
	return UINT64_MAX;
}

/* Attempts that somebody saw, though no plain LOCK was granted with that token. At shard level they
 * are noticed when they are live somewhere, which may be after somebody saw them. */
static void add_ghosts(const struct world *w, unsigned k)
{
	static struct instance locked[4 * HISTORY_MAX], named[4 * HISTORY_MAX];
	/* A message that asks for a vote lives for T_msg = T_att on the receiver's clock, which NTP
	 * may slew; votes after that are none. */
	uint64_t ghost_ns = 2 * MS * w->node[1].cfg.attempt_ms + 50 * MS;
	uint32_t n_locked = 0, n_named = 0, end = n_steps;
	for (uint32_t i = 0; i < end; i++) {
		const struct step *p = &steps[i];
		struct instance one = {p->token, p->value};
		if (p->kind == STEP_LOCK)
			locked[n_locked++] = one;
		else if (!p->optional && p->kind != STEP_READ_NULL)
			named[n_named++] = one;
	}
	qsort(locked, n_locked, sizeof locked[0], by_token);
	qsort(named, n_named, sizeof named[0], by_token);
	for (uint32_t i = 0; i < w->history.attempts; i++) {
		const struct attempt *a = &w->history.attempt[i];
		struct instance one = {a->n, a->value};
		if (a->key != k || bsearch(&one, locked, n_locked, sizeof one, by_token) != NULL ||
			bsearch(&one, named, n_named, sizeof one, by_token_only) == NULL)
			continue;
		steps[n_steps++] = (struct step){.kind = STEP_GHOST,
			.optional = true,
			.value = a->value,
			.token = a->n,
			.begin = w->shard_level ? first_asked(&w->history, k, a->value) : a->sent,
			.end = a->sent + ghost_ns};
	}
}

/* The steps that make an instance or write its value, in chains by token. Links are indexes + 1. */
struct origins {
	uint32_t first[ORIGIN_CHAINS];
	uint32_t next[4 * HISTORY_MAX];
};

static void origins_add(struct origins *o, uint32_t i)
{
	const struct step *p = &steps[i];
	if (p->kind != STEP_LOCK && p->kind != STEP_GHOST && p->kind != STEP_UPDATE)
		return;
	o->next[i] = o->first[p->token % ORIGIN_CHAINS];
	o->first[p->token % ORIGIN_CHAINS] = i + 1;
}

/* Is there something that made the instance, or wrote its value, which nothing else has? */
static bool has_origin(const struct origins *o, const struct step *p)
{
	for (uint32_t link = o->first[p->token % ORIGIN_CHAINS]; link != 0;
		link = o->next[link - 1]) {
		const struct step *q = &steps[link - 1];
		bool same = q->kind == STEP_UPDATE ? q->new_value == p->value
						   : p->any_value || q->value == p->value;
		if (q->token == p->token && same)
			return true;
	}
	return false;
}

/* Shard level: an attempt that came and went within one loop was not seen by the world. */
static void add_unseen_ghosts(const struct history *h, unsigned k, uint32_t end)
{
	struct origins *origins = calloc(1, sizeof *origins);
	CHECK(origins != NULL);
	for (uint32_t i = 0; i < n_steps; i++)
		origins_add(origins, i);
	for (uint32_t i = 0; i < end; i++) {
		const struct step *p = &steps[i];
		if (p->optional || p->token == 0 || p->kind == STEP_LOCK || has_origin(origins, p))
			continue;
		steps[n_steps] = (struct step){.kind = STEP_GHOST,
			.optional = true,
			.value = p->value,
			.token = p->token,
			.begin = p->any_value ? 0 : first_asked(h, k, p->value),
			.end = UINT64_MAX};
		origins_add(origins, n_steps++);
	}
	free(origins);
}

static uint64_t last_found_held(const struct step *ghost)
{
	uint64_t last = 0;
	for (const struct step *p = steps; p < ghost; p++) {
		bool held =
			p->kind == STEP_READ || p->kind == STEP_EXTEND || p->kind == STEP_UPDATE;
		if (held && p->token == ghost->token && p->value == ghost->value && p->begin > last)
			last = p->begin;
	}
	return last;
}

uint32_t steps_of_key(const struct world *w, unsigned k, const struct step **ret)
{
	last_use = calloc(2 * ((size_t)w->next_value + 1), sizeof *last_use);
	CHECK(last_use != NULL);
	last_of_lock = last_use + w->next_value + 1;
	n_steps = 0;
	for (uint32_t i = 0; i < w->history.records; i++)
		if (w->history.record[i].key == k && !w->history.record[i].optional)
			add_done(w, &w->history.record[i]);
	add_maybes(w, k);
	uint32_t end = n_steps;
	add_ghosts(w, k);
	if (w->shard_level)
		add_unseen_ghosts(&w->history, k, end);
	for (uint32_t i = end; i < n_steps; i++)
		steps[i].needed_at = last_found_held(&steps[i]);
	free(last_use);
	*ret = steps;
	return n_steps;
}
