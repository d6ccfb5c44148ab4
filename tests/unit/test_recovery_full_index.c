/* The index of repairs has no room. Danger: a master aborts, or leaves locks unrepaired. */
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/hash.h"
#include "engine/state/state.h"
#include "wire/sync.h"

enum { REPORTED = LIMBO_MAX / 4 + 2, KEYS = REPORTED + 240, OLD_N = 100, NEW_N = 1000 };

static uint32_t keys[KEYS]; /* short, so that one page has many */

static void choose_keys(const struct engine *e)
{
	unsigned shift = 64U - e->repairs.map.depth_max;
	for (uint32_t key = 0, n = 0; n < KEYS; key++)
		if (hash_mix(hash_bytes(bytes_of(&key, sizeof key)), 0) >> shift == 0)
			keys[n++] = key;
}

static void send_for_key(struct fixture *f, unsigned i, struct msg m)
{
	m.key = bytes_of(&keys[i], sizeof *keys);
	m.req = m.type != MSG_CONFIRM;
	fixture_msg(f, 2, 1, m);
}

/* Master 1 gets a lock, and of its release only the PREPARE. */
static void leave_old_copy(struct fixture *f, unsigned i)
{
	struct ballot uid = {OLD_N + i, 2};
	send_for_key(f, i,
		(struct msg){.type = MSG_TRYLOCK,
			.flags = MSG_HAS_VALUE,
			.uid = uid,
			.lease_ms = 1000,
			.node = 2});
	send_for_key(f, i, (struct msg){.type = MSG_CONFIRM, .flags = MSG_FRESH, .uid = uid});
	send_for_key(f, i, (struct msg){.type = MSG_PREPARE, .b = {NEW_N - 1, 2, 0}});
}

static bool note_question(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	if (to == 2 && m->type == MSG_SYNC && m->flags == 0)
		*(uint64_t *)f->lose_arg = m->req;
	return from == 1;
}

static void report_new_locks(struct fixture *f, uint64_t req)
{
	static uint8_t page[SYNC_BODY_MAX_BYTES];
	struct buf b = {.data = page, .cap = sizeof page, .max = sizeof page};
	for (unsigned i = 0; i < REPORTED; i++) {
		struct sync_entry s = {.key = bytes_of(&keys[i], sizeof *keys),
			.uid = {NEW_N + i, 2},
			.maxn = NEW_N + i,
			.node = 2,
			.remaining_ns = 8000 * NS_PER_MS};
		assert_int_equal(sync_entry_encode(&b, &s), 0);
	}
	fixture_msg(f, 2, 1,
		(struct msg){.type = MSG_REPLY,
			.req_type = MSG_SYNC,
			.verdict = VERDICT_SYNC,
			.req = req,
			.value = bytes_of(page, b.len)});
}

static void room_for_repairs(struct engine_config *cfg)
{
	cfg->slots = 1;
	cfg->max_ops = 8192;
}

/* Keys that a client has chosen fill one part of the index. A repair that cannot begin must leave
 * no block for the end of the step. */
static void report_beside_a_full_index_fits_into_a_step(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, room_for_repairs);
	uint64_t req = 0;
	f->lose = note_question;
	f->lose_arg = &req;
	choose_keys(f->node[1].engine);
	for (unsigned i = 0; i < REPORTED; i++)
		leave_old_copy(f, i);
	fixture_run_ms(f, 950);
	for (unsigned i = 0; i < KEYS; i++)
		send_for_key(
			f, i, (struct msg){.type = MSG_EXTEND, .n = NEW_N + i, .lease_ms = 9000});
	fixture_missed(f, 1);
	fixture_run_ms(f, 45);
	fixture_pause(f, 1, true); /* the old copies end, and no tick removes them */
	fixture_run_ms(f, 8);
	fixture_pause(f, 1, false);
	assert_int_equal(fixture_stats(f, 1).leases, REPORTED);
	report_new_locks(f, req);
	assert_int_equal(fixture_stats(f, 1).leases, 0);
	fixture_free(f);
}

static void room_for_locks(struct engine_config *cfg)
{
	cfg->max_leases = 1 << 16;
	cfg->max_ops = 8192;
}

/* A comparison goes by the order of the hashes. Its first slots must not use up the index. */
static void comparison_repairs_many_more_locks_than_the_index_holds(void **state)
{
	(void)state;
	enum { MISSED = 32000 };
	struct fixture *f = fixture_new(3, room_for_locks);
	fixture_cut(f, 1, 3, true);
	for (unsigned i = 0; i < MISSED; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "k%u", i);
		f->n_results = 0;
		fixture_lock_ok(f, 1, key, "v", 60000);
	}
	fixture_cut(f, 1, 3, false);
	fixture_missed(f, 3);
	fixture_run_ms(f, 50000);
	assert_int_equal(fixture_stats(f, 3).leases, MISSED);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(report_beside_a_full_index_fits_into_a_step),
		cmocka_unit_test(comparison_repairs_many_more_locks_than_the_index_holds),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
