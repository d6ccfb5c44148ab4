/* What this master holds, told to another that lost its memory or missed something (protocol.md
 * 2.4, SYNC). Nothing is remembered between two questions: each names the place to go on from. */
#include <string.h>

#include "engine/master/master.h"

bool lease_describe(const struct engine *e, const struct lease *l, struct sync_entry *ret)
{
	/* What this master was told of a slot that it is learning is nobody's report. */
	if (e->now.slow_ns >= l->end_ns || (l->flags & (LEASE_REPORTED | LEASE_SEALED)) ||
		(l->flags & (LEASE_IN_REPAIR | LEASE_IN_DOUBT)) == LEASE_IN_REPAIR)
		return false;
	*ret = (struct sync_entry){
		.key = lease_key(l),
		.maxn = l->maxn,
		.remaining_ns = l->end_ns - e->now.slow_ns,
	};
	if (l->flags & LEASE_IN_DOUBT) {
		ret->flags = SYNC_SHADOW;
		ret->uid = lease_doubted(l);
		if (ret->uid.n != 0 && (l->flags & LEASE_UNCONFIRMED))
			ret->flags |= SYNC_UNCONFIRMED; /* it is known as a promise only */
		return true;
	}
	ret->value = lease_value(l);
	ret->name = name_at(e, l->name);
	ret->uid = lease_uid(l);
	ret->vb = lease_vb(e, l);
	ret->pb = lease_pb(e, l);
	ret->held_ns = lease_held_ns(l, &e->now);
	ret->node = l->node;
	ret->flags = l->flags & LEASE_UNCONFIRMED ? SYNC_UNCONFIRMED : 0;
	ret->flags |= l->flags & LEASE_LEARNED ? SYNC_HEARSAY : 0;
	if (l->side != 0) {
		ret->flags |= SYNC_WRITTEN;
		ret->op_id = lease_last_op(e, l);
	}
	return true;
}

/* A replica gets what is held, and nothing that may be. */
static bool is_copied(const struct lease *l)
{
	return lease_is_visible(l) && !(l->flags & LEASE_HIDDEN);
}

static struct buf empty_body(struct engine *e)
{
	return (struct buf){.data = e->recovery.sync_body,
		.cap = SYNC_BODY_MAX_BYTES,
		.max = SYNC_BODY_MAX_BYTES};
}

/* Append those of one segment that are not known yet. False: one did not fit, and *ret_cursor is
 * its hash. *floor_n covers those that say nothing: a lease may be over and its tombstone not there
 * yet (seed 112638: the token that it had was granted again). */
static bool append(struct engine *e, const struct msg *m, const struct gathered *v, unsigned n,
	struct buf *body, uint64_t *ret_cursor, uint64_t *floor_n)
{
	/* Once all masters vote, what a removed one has is a replica's copy, or left over. */
	uint8_t state = e->recovery.slot_state[m->slot];
	bool knows = state == SLOT_VOTES || state == SLOT_KEPT || state == SLOT_RETIRED;
	for (unsigned i = 0; i < n; i++) {
		const struct lease *l = lease_at(e, v[i].ref);
		struct sync_entry s;
		bool known = m->key.len != 0 && v[i].hash == m->cursor &&
			     key_cmp(lease_key(l), m->key) <= 0;
		bool secret = (m->flags & MSG_COPY) && !is_copied(l);
		if (known || secret)
			continue;
		size_t before = body->len;
		if (!knows || !lease_describe(e, l, &s)) {
			*floor_n = l->maxn > *floor_n ? l->maxn : *floor_n;
			continue;
		}
		if (sync_entry_encode(body, &s) != 0) {
			body->len = before;
			*ret_cursor = v[i].hash;
			return false;
		}
	}
	return true;
}

static void report_slot(struct engine *e, const struct msg *m, struct msg *reply)
{
	struct buf body = empty_body(e);
	struct gathered v[MAP_SEGMENT_SLOTS];
	uint64_t at = m->cursor != 0 ? m->cursor : slot_first_hash(e, m->slot);
	bool room = slot_of(e, at) == m->slot;
	uint64_t next = 0, floor_n = tombs_top(&e->table.tombs, m->slot);
	for (unsigned i = 0; room && i < SYNC_SEGMENTS; i++) {
		unsigned n;
		next = slot_gather(e, m->slot, at, v, &n);
		room = append(e, m, v, n, &body, &next, &floor_n) && next != 0;
		at = next;
	}
	reply->cursor = next;
	reply->n = floor_n;
	if (m->flags & MSG_COPY)
		reply->op_id = log_of(e, m->slot)->next;
	reply->value = bytes_of(body.data, body.len);
}

static void report_key(struct engine *e, const struct msg *m, struct msg *reply)
{
	uint64_t hash = hash_bytes(m->key);
	uint32_t ref = lease_find(e, hash, m->key);
	struct buf body = empty_body(e);
	struct sync_entry s;
	if (ref != 0 && (lease_at(e, ref)->flags & LEASE_IN_REPAIR)) {
		reply->verdict = VERDICT_RESYNC;
		return;
	}
	if (ref != 0 && lease_describe(e, lease_at(e, ref), &s))
		CHECK(sync_entry_encode(&body, &s) == 0);
	reply->n = ref == 0 ? free_maxn(e, hash) : lease_at(e, ref)->maxn;
	reply->value = bytes_of(body.data, body.len);
}

/* A master that kept its memory asks those of before the change, whether they vote again or not. */
static bool may_report(const struct engine *e, const struct msg *m)
{
	if (m->flags & MSG_COPY)
		return may_be_copied(e, m->slot);
	bool merge = (m->flags & (MSG_MERGE | MSG_ONE_KEY)) == MSG_MERGE;
	return slot_votes(e, m->slot) || (merge && e->recovery.slot_reports[m->slot]);
}

bool report_handle(struct engine *e, const struct msg *m, struct msg *reply)
{
	bool one_key = (m->flags & MSG_ONE_KEY) != 0;
	if (m->slot >= e->cfg.slots)
		return false;
	if (one_key && (m->key.len == 0 || slot_of(e, hash_bytes(m->key)) != m->slot))
		return false;
	*reply = (struct msg){.type = MSG_REPLY,
		.req_type = MSG_SYNC,
		.slot = m->slot,
		.req = m->req,
		.flags = m->flags & (MSG_ONE_KEY | MSG_COPY),
		.verdict = VERDICT_SYNC};
	if (m->flags & MSG_COPY)
		log_keep(e, m->slot);
	if (!may_report(e, m)) {
		uint8_t state = e->recovery.slot_state[m->slot];
		reply->verdict = VERDICT_RESYNC;
		reply->flags |= state == SLOT_SILENT || state == SLOT_LEARNS ? MSG_FORGOT : 0;
		recovery_report_first(e, m->slot);
	} else if (one_key) {
		report_key(e, m, reply);
	} else {
		report_slot(e, m, reply);
	}
	return true;
}
