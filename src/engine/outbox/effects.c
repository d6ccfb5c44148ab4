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

void blocks_free(struct engine *e)
{
	if (__builtin_expect(e->out.n_limbo == 0, 1))
		return;
	for (uint32_t i = 0; i < e->out.n_limbo; i++)
		arena_free(&e->table.arena, e->out.limbo[i].ref, e->out.limbo[i].bytes);
	e->out.n_limbo = 0;
}

void send_masters(struct engine *e, uint16_t mask, const struct msg *m)
{
	mask &= e->masters.links_up;
	if (mask == 0)
		return;
	struct effect *f = effect_new(e, FX_SEND);
	f->send.to_count = 0;
	for (uint8_t i = 0; i < e->cfg.n_masters; i++)
		if (mask & (1u << i))
			f->send.to[f->send.to_count++] = e->cfg.masters[i];
	f->send.msg = *m;
	e->stats.msgs_out += f->send.to_count;
}

void send_node(struct engine *e, uint8_t node, const struct msg *m)
{
	CHECK_SLOW(node != 0 && node != e->cfg.self);
	struct effect *f = effect_new(e, FX_SEND);
	f->send.to_count = 1;
	f->send.to[0] = node;
	f->send.msg = *m;
	e->stats.msgs_out++;
}
