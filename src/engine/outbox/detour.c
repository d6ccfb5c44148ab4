/* A message goes by a third node where the link between two has failed (protocol.md 2.4). It may
 * then live for twice T_msg, so this is only for messages that do no harm however late they are. */
#include "engine/outbox/outbox.h"

void send_by_detour(struct engine *e, uint16_t avoid, const struct msg *m)
{
	CHECK_SLOW(msg_is_on_detour(m));
	unsigned others = e->masters.links_up & ~(unsigned)avoid;
	if (others != 0)
		send_node(e, e->cfg.masters[__builtin_ctz(others)], m);
}

void detour_pass_on(struct engine *e, uint8_t from, const struct msg *m)
{
	struct msg copy = {.type = m->type,
		.slot = m->slot,
		.key = m->key,
		.uid = m->uid,
		.prev = m->prev,
		.op_id = m->type == MSG_QUERY ? from : 0};
	if (m->node != e->cfg.self && e->masters.linked[m->node])
		send_node(e, m->node, &copy);
}
