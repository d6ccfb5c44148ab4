/* Which masters are silent. A machine that has lost its power leaves its links up for seconds. So
 * while clients wait for this node, it looks whether the masters are still there. Only answers
 * count: a master that hears nothing still sends requests. */
#include <string.h>

#include "engine/operation/operation.h"
#include "engine/recovery/recovery.h"

enum { ANSWER_RTTS = 4 }; /* a master has silence_look_ns() to answer, and so many round trips */

#define NO_OP UINT32_MAX /* no operation waits for the answer */

static void set_silent(struct engine *e, uint8_t node, bool silent)
{
	e->silence.silent[node] = silent;
	e->silence.n_silent = silent ? e->silence.n_silent + 1 : e->silence.n_silent - 1;
	e->masters.void_next = 0; /* keys may have another queue owner */
}

void silence_ends(struct engine *e, uint8_t node)
{
	if (e->silence.silent[node])
		set_silent(e, node, false);
}

/* A key that this thread serves: messages find their way by its slot. */
static struct bytes any_key(struct engine *e)
{
	struct master_silence *s = &e->silence;
	while (!slot_is_mine(e, slot_of(e, hash_bytes(bytes_of(&s->any_key, sizeof s->any_key)))))
		s->any_key++;
	return bytes_of(&s->any_key, sizeof s->any_key);
}

/* Every master answers a READ, which changes nothing. */
static void ask(struct engine *e, uint8_t node)
{
	struct bytes key = any_key(e);
	struct msg m = {
		.type = MSG_READ, .slot = slot_of(e, hash_bytes(key)), .key = key, .req = NO_OP};
	send_node(e, node, &m);
}

/* A master that sends requests may only be further away than the majority. */
static uint64_t answer_ns(const struct engine *e, uint8_t node)
{
	uint64_t ns = silence_look_ns(e), rtts_ns = ANSWER_RTTS * e->rtt_ns;
	return (ns > rtts_ns ? ns : rtts_ns) * (e->silence.spoke[node] ? 2 : 1);
}

/* Returns when the master is to be asked or becomes silent, if no answer comes until then. */
static uint64_t look_at(struct engine *e, uint8_t node)
{
	struct master_silence *s = &e->silence;
	if (e->now.slow_ns - s->heard_ns[node] < silence_look_ns(e))
		return s->heard_ns[node] + silence_look_ns(e);
	if (s->asked_ns[node] <= s->heard_ns[node]) {
		s->asked_ns[node] = e->now.slow_ns;
		s->spoke[node] = false;
	}
	uint64_t silent_ns = s->asked_ns[node] + answer_ns(e, node);
	if (!s->silent[node] && e->now.slow_ns >= silent_ns)
		set_silent(e, node, true);
	ask(e, node);
	return s->silent[node] ? UINT64_MAX : silent_ns;
}

/* There was no operation, or this node stood still: what it asked before says nothing. */
static void begin_anew(struct engine *e)
{
	memset(e->silence.asked_ns, 0, sizeof e->silence.asked_ns);
	for (unsigned node = 1; e->silence.n_silent != 0 && node <= NODE_ID_MAX; node++)
		silence_ends(e, (uint8_t)node);
}

void silence_tick(struct engine *e)
{
	struct master_silence *s = &e->silence;
	if (e->ops.used == 0 || e->now.slow_ns < s->due_ns || !effects_room(e))
		return;
	if (e->now.slow_ns > s->due_ns + silence_look_ns(e))
		begin_anew(e);
	s->due_ns = e->now.slow_ns + silence_look_ns(e);
	for (unsigned left = e->masters.links_up; left != 0; left &= left - 1) {
		uint64_t due_ns = look_at(e, e->cfg.masters[__builtin_ctz(left)]);
		s->due_ns = due_ns < s->due_ns ? due_ns : s->due_ns;
	}
}

uint64_t silence_next_ns(const struct engine *e)
{
	return e->ops.used == 0 ? UINT64_MAX : e->silence.due_ns;
}
