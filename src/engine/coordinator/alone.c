/* The only master has nobody to wait for, so its coordinator need not store an operation. Here it
 * takes that master's vote, and answers if the vote is in favour. For all else these functions
 * change no entry, and an operation runs as ever. `sim --twice` compares both ways. */
#include "engine/coordinator/coordinator.h"

static bool is_alone(const struct engine *e, const struct op_request *r)
{
	return e->cfg.n_masters == 1 && !e->cfg.always_rounds &&
	       slot_votes(e, slot_of(e, r->hash)) && ops_have_room(e) &&
	       queue_find(e, r->hash, r->key) == NULL;
}

static struct result *reply_ok(struct engine *e, const struct op_request *r, uint64_t token)
{
	round_rtt_add(e, 0);
	struct result *ret = &effect_new(e, FX_REPLY)->reply;
	*ret = (struct result){
		.tag = r->tag,
		.kind = r->kind,
		.outcome = OUT_OK,
		.token = token,
		.quorum = 1,
		.votes = 1,
		.commits = 1,
		.masters = 1,
		.sent = true,
		.elapsed_ns = e->now.fast_ns - r->asked_fast_ns,
	};
	return ret;
}

static void trylock(struct engine *e, const struct op_request *r, struct msg *ret)
{
	msg_clear(ret);
	ret->type = MSG_TRYLOCK;
	ret->node = e->cfg.self;
	ret->req = 1;
	ret->key = r->key;
	ret->uid = (struct ballot){ballot_next(e), e->cfg.cid};
	ret->lease_ms = r->ttl_ms;
	ret->value = r->value;
	ret->name = r->client;
}

bool alone_lock(struct engine *e, const struct op_request *r)
{
	bool plain = !r->wait && r->ttl_ms <= e->cfg.max_lease_ms &&
		     r->client.len <= CLIENT_NAME_MAX_BYTES;
	/* Near the limit the texts of an operation count, too. */
	size_t room = (size_t)r->key.len + r->value.len + ARENA_BLOCK_MAX;
	if (!plain || !is_alone(e, r) || !lease_is_absent(e, r->hash) || !lease_has_room(e, room))
		return false;
	uint64_t hlc = e->out.hlc, stale = e->stats.stale, full = e->stats.memory_full;
	struct msg m, vote;
	trylock(e, r, &m);
	uint32_t ref = master_vote_on_free_key(e, r->hash, &m, &vote);
	if (ref == 0) { /* nobody has seen that vote: the operation asks for it again */
		e->out.hlc = hlc;
		e->stats.stale = stale;
		e->stats.memory_full = full;
		return false;
	}
	lease_confirm(e, r->hash, ref);
	lease_at(e, ref)->flags |= LEASE_STICKY;
	e->stats.granted++;
	reply_ok(e, r, m.uid.n)->valid_ms = lease_holder_ns(e, r->ttl_ms * NS_PER_MS) / NS_PER_MS;
	return true;
}

bool alone_release(struct engine *e, const struct op_request *r)
{
	if (r->idempotent || !is_alone(e, r) ||
		!release_can_land(e, e->now.fast_ns + e->cfg.op_timeout_ms * NS_PER_MS))
		return false;
	uint32_t ref = lease_find(e, r->hash, r->key);
	const struct lease *l = lease_at(e, ref);
	if (ref == 0 || !lease_is_sticky(e, l, slot_of(e, r->hash)) || l->token >= e->out.ceiling)
		return false;
	if ((r->has_token && r->token != l->token) || !bytes_eq(r->value, lease_value(l)))
		return false;
	uint64_t held_ns = lease_held_ns(l, &e->now);
	struct msg m, vote;
	msg_clear(&m);
	m.type = MSG_RELEASE;
	m.key = r->key;
	m.uid = lease_uid(l);
	m.b = lease_pb(e, l);
	CHECK(master_handle(e, r->hash, &m, &vote) && (vote.flags & MSG_WAS_LIVE));
	e->stats.released++;
	reply_ok(e, r, m.uid.n)->held_ns = held_ns;
	return true;
}
