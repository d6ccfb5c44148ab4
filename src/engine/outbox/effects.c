/* What a step has to say: messages, answers to clients, and the blocks of memory that these still
 * refer to. */
#include "engine/outbox/outbox.h"

struct effect *effect_new(struct engine *e, enum effect_type type)
{
	CHECK(e->out.fx->n < EFFECTS_MAX);
	struct effect *f = &e->out.fx->v[e->out.fx->n++];
	f->type = type;
	return f;
}

bool effects_room(const struct engine *e)
{
	return e->out.fx->n + STEP_EFFECTS <= EFFECTS_MAX &&
	       e->out.n_limbo + STEP_BLOCKS <= LIMBO_MAX;
}

void block_dispose(struct engine *e, uint32_t ref, size_t bytes)
{
	CHECK(e->out.n_limbo < LIMBO_MAX);
	e->out.limbo[e->out.n_limbo++] = (struct block){ref, (uint32_t)bytes};
}

uint64_t blocks_disposed_bytes(const struct engine *e)
{
	uint64_t bytes = 0;
	for (uint32_t i = 0; i < e->out.n_limbo; i++)
		bytes += arena_block_bytes(e->out.limbo[i].bytes);
	return bytes - e->table.disposed_texts_bytes;
}

void blocks_free(struct engine *e)
{
	if (__builtin_expect(e->out.n_limbo == 0, 1))
		return;
	for (uint32_t i = 0; i < e->out.n_limbo; i++)
		arena_free(&e->table.arena, e->out.limbo[i].ref, e->out.limbo[i].bytes);
	e->out.n_limbo = 0;
	e->table.texts_bytes -= e->table.disposed_texts_bytes;
	e->table.disposed_texts_bytes = 0;
}

uint32_t text_alloc(struct engine *e, size_t bytes)
{
	uint32_t ref = arena_alloc(&e->table.arena, bytes);
	if (ref != 0)
		e->table.texts_bytes += arena_block_bytes(bytes);
	return ref;
}

void text_dispose(struct engine *e, uint32_t ref, size_t bytes)
{
	e->table.disposed_texts_bytes += arena_block_bytes(bytes);
	block_dispose(e, ref, bytes);
}

void text_free(struct engine *e, uint32_t ref, size_t bytes)
{
	e->table.texts_bytes -= arena_block_bytes(bytes);
	arena_free(&e->table.arena, ref, bytes);
}

/* @mask names linked masters, one at least. */
static struct msg *address_masters(struct engine *e, uint16_t mask)
{
	struct effect *f = effect_new(e, FX_SEND);
	uint8_t n = 0;
	for (unsigned left = mask; left != 0; left &= left - 1)
		f->send.to[n++] = e->cfg.masters[__builtin_ctz(left)];
	f->send.to_count = n;
	e->stats.msgs_out += n;
	return &f->send.msg;
}

static struct msg *address_node(struct engine *e, uint8_t node)
{
	CHECK_SLOW(node != 0 && node != e->cfg.self);
	struct effect *f = effect_new(e, FX_SEND);
	f->send.to_count = 1;
	f->send.to[0] = node;
	e->stats.msgs_out++;
	return &f->send.msg;
}

void send_masters(struct engine *e, uint16_t mask, const struct msg *m)
{
	mask &= e->masters.links_up;
	if (mask != 0)
		*address_masters(e, mask) = *m;
}

struct msg *send_masters_blank(struct engine *e, uint16_t mask, struct msg *unsent)
{
	mask &= e->masters.links_up;
	struct msg *m = mask != 0 ? address_masters(e, mask) : unsent;
	msg_clear(m);
	return m;
}

void send_node(struct engine *e, uint8_t node, const struct msg *m)
{
	*address_node(e, node) = *m;
}

void send_plain_vote(struct engine *e, uint8_t node, const struct msg *vote)
{
	CHECK_SLOW(msg_is_plain_vote(vote) && msg_is_head_only(vote));
	struct msg *m = address_node(e, node);
	msg_clear(m);
	m->type = MSG_REPLY;
	m->verdict = VERDICT_ACK;
	m->flags = vote->flags;
	m->req_type = vote->req_type;
	m->slot = vote->slot;
	m->req = vote->req;
}
