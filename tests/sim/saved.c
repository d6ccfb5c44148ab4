/* What a node holds when it stops in good order, and gets back at its next start (protocol.md 2.8).
 */
#include "sim.h"

#include "wire/sync.h"

static void add(void *arg, const struct sync_entry *held)
{
	struct saved_leases *s = arg;
	struct buf b = {.data = s->entries, .len = s->bytes, .cap = sizeof s->entries};
	b.max = b.cap;
	CHECK(sync_entry_encode(&b, held) == 0);
	s->bytes = (uint32_t)b.len;
}

void saved_keep(struct node *n)
{
	n->saved.life = n->life;
	n->saved.bytes = 0;
	engine_save(n->engine, add, &n->saved);
}

bool saved_load(struct node *n)
{
	struct bytes rest = bytes_of(n->saved.entries, n->saved.bytes);
	struct sync_entry held;
	bool mine = n->saved.life != 0 && n->saved.life == n->after_life;
	n->saved.life = 0;
	while (mine && rest.len > 0) {
		CHECK(sync_entry_decode(&rest, &held) == 0);
		CHECK(engine_restore(n->engine, &held));
	}
	bool held_nothing = n->after_life != 0 && n->left_ms == 0;
	if (mine || (held_nothing && !node_is_older(n)))
		engine_restored(n->engine);
	return mine;
}
