/* Bytes of a client who may change keys that begin with k and look at those with r: whatever they
 * are, no other key reaches an engine. */
#include "../unit/client_world.h"

#include "base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_MAX_BYTES = 4096, TURNS = 8 };

static const char users[] =
	"user kit on #ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad ~k* %R~r* "
	"+@lock\n"
	"user ops on #e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b8ff ~* +@all\n";

static bool looks(const struct op_request *op)
{
	return op->kind == OP_READ || op->kind == OP_READ_QUORUM || op->kind == OP_WAITFOR ||
	       op->kind == OP_WAITRELEASE || op->kind == OP_OBSERVE;
}

static void check_ops(void)
{
	for (unsigned i = 0; i < w.n_ops; i++) {
		const struct pending *p = &w.ops[i];
		CHECK(p->op.key.len > 0);
		CHECK(p->key[0] == 'k' || (p->key[0] == 'r' && looks(&p->op)));
		CHECK(p->op.client.len > 4);
	}
	CHECK(w.n_setnodes == 0 && w.n_acl_loads == 0);
}

/* Once: its memory is large. */
static void make_world(void)
{
	log_set_level(LOG_ERROR);
	CHECK(world_setup(NULL) == 0);
	for (unsigned i = 0; i < THREADS; i++)
		w.sh[i].cfg.redis_del = "*";
	(void)set_users(users);
}

static struct wire *dial_anew(void)
{
	struct wire *x = &w.wires[0];
	if (x->open)
		hang_up(x);
	buf_fini(&x->link.out);
	buf_fini(&x->in);
	*x = (struct wire){};
	w.n_ops = 0;
	return dial(0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size > INPUT_MAX_BYTES)
		return 0;
	if (w.ops == NULL)
		make_world();
	struct wire *x = dial_anew();
	say(x, "HELLO 3 AUTH kit abc");
	CHECK(x->link.out.len > 0 && x->link.out.data[0] == '%');
	CHECK(buf_append(&x->in, data, size) == 0);
	for (unsigned i = 0; i < TURNS; i++) {
		feed(x);
		turn();
	}
	check_ops();
	return 0;
}
