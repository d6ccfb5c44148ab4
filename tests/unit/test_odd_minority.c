/* A majority holds a lock and works. So each operation has its right answer within a second,
 * whatever the last master has of the key, and whether its answers come first or last. The random
 * simulator allows a failure during any fault, and cannot see this. */
#include "cluster_fixture.h"
#include "engine/state/state.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { LEASE_MS = 30000, FAR_MS = 20, PROMPT_MS = 1000 };

enum oddity {
	LACKS,
	EARLIER_LOCK,
	RIVALS_PROMISE,
	MISSED_WRITE,
	LONE_BALLOT,
	RESTARTED,
	ODDITIES,
};

static const struct question {
	const char *name, *value;
	struct op_request request;
	enum outcome outcome;
} questions[] = {
	{"quorum read", "", {.kind = OP_READ_QUORUM}, OUT_OK},
	{"stranger's lock", "x", {.kind = OP_LOCK, .ttl_ms = LEASE_MS}, OUT_HELD},
	{"stranger's release", "x", {.kind = OP_RELEASE}, OUT_NOTOWNER},
	{"own lock", "v", {.kind = OP_LOCK, .ttl_ms = LEASE_MS, .idempotent = true}, OUT_OK},
	{"extend", "v", {.kind = OP_EXTEND, .ttl_ms = LEASE_MS}, OUT_OK},
	{"shorten", "v", {.kind = OP_EXTEND, .ttl_ms = LEASE_MS / 2, .exact = true}, OUT_OK},
	{"update", "v", {.kind = OP_UPDATE}, OUT_OK},
	{"release", "v", {.kind = OP_RELEASE}, OUT_OK},
};

struct setting {
	unsigned masters; /* the last one is odd */
	enum oddity oddity;
	bool near; /* the odd master to all others, which are far from each other; or the reverse */
	unsigned coordinator;
};

static void small_tables(struct engine_config *cfg)
{
	fixture_one_slot(cfg);
	cfg->max_leases = cfg->max_ops = 64;
	cfg->max_waiters_per_key = 8;
}

/* So that the odd master stays as it is: no repair, no verification, no repeated RELEASE. */
static bool would_mend(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	return m->type == MSG_SYNC || m->type == MSG_QUERY ||
	       (m->type == MSG_READ && (m->flags & MSG_PROBE)) ||
	       (m->type == MSG_RELEASE && to == f->n);
}

static void lock_beside(struct fixture *f, enum oddity oddity)
{
	unsigned odd = f->n;
	if (oddity == EARLIER_LOCK) {
		fixture_lock_ok(f, 1, "k", "earlier", LEASE_MS);
		assert_true(fixture_is_ok(f, fixture_release(f, 1, "k", "earlier")));
	}
	if (oddity <= RIVALS_PROMISE)
		fixture_lock_missed_by(f, 1, odd, "k", "first", LEASE_MS);
	else
		fixture_lock_ok(f, 1, "k", "first", LEASE_MS);
	if (oddity == RIVALS_PROMISE) {
		fixture_lose(f, 2, odd, MSG_ABORT);
		assert_int_equal(
			fixture_outcome(f, fixture_lock(f, 2, "k", "rival", LEASE_MS)), OUT_HELD);
		assert_int_equal(fixture_stats(f, odd).promises, 1);
	}
	if (oddity == MISSED_WRITE)
		fixture_lose(f, 1, odd, MSG_ACCEPT);
	assert_true(fixture_is_ok(f, fixture_update(f, 1, "k", "first", "v")));
	fixture_let_go(f);
	if (oddity == LONE_BALLOT)
		fixture_promise_to_rival(f, odd, "k");
	if (oddity == RESTARTED) {
		fixture_crash(f, odd);
		fixture_restart(f, odd);
	}
}

static void ask(struct setting s, const struct question *q)
{
	struct fixture *f = fixture_new(s.masters, small_tables);
	f->lose = would_mend;
	lock_beside(f, s.oddity);
	for (unsigned a = 1; a <= s.masters; a++)
		for (unsigned b = 1; b < a; b++)
			f->way_ms[a][b] = f->way_ms[b][a] = (a == s.masters) == s.near ? 1 : FAR_MS;
	struct op_request r = q->request;
	r.key = bytes_str("k");
	r.value = bytes_str(q->value);
	r.new_value = r.kind == OP_UPDATE ? bytes_str("w") : r.value;
	r.has_ttl = r.ttl_ms != 0;
	uint64_t begin_ns = f->now_ns;
	enum outcome outcome = fixture_await(f, fixture_op(f, s.coordinator, r));
	unsigned ms = (unsigned)((f->now_ns - begin_ns) / NS_PER_MS);
	fixture_free(f);
	if (outcome != q->outcome || ms > PROMPT_MS)
		fail_msg("%s at node %u of %u, oddity %d: outcome %d after %u ms", q->name,
			s.coordinator, s.masters, s.oddity, outcome, ms);
}

/* At the sticky coordinator, at another master, and at the odd one. */
static void ask_everything(unsigned masters, bool near)
{
	const unsigned nodes[] = {1, 2, masters};
	for (enum oddity oddity = 0; oddity < ODDITIES; oddity++)
		for (size_t i = 0; i < sizeof nodes / sizeof *nodes; i++)
			for (size_t q = 0; q < sizeof questions / sizeof *questions; q++)
				ask((struct setting){masters, oddity, near, nodes[i]},
					&questions[q]);
}

static void odd_master_answers_first(void **state)
{
	for (unsigned masters = 3; masters <= 4; masters++)
		ask_everything(masters, true);
}

static void odd_master_answers_last(void **state)
{
	ask_everything(3, false);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(odd_master_answers_first),
		cmocka_unit_test(odd_master_answers_last),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
