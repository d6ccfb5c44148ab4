/* A faulty master reports that its locks last for another year. Danger: the node that believes it
 * refuses the key, or shows it as held, for that long. */
#include "copy_fixture.h"

enum { MAX_LEASE_MS = 5000, REPAIRED_MS = 1400 };

static void configure(struct engine_config *cfg)
{
	one_slot(cfg);
	cfg->max_lease_ms = MAX_LEASE_MS;
}

static bool master_1_exaggerates(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	static uint8_t data[SYNC_BODY_MAX_BYTES];
	struct buf body = {.data = data, .cap = sizeof data, .max = sizeof data};
	struct sync_entry entry;
	struct bytes rest = m->value;
	(void)f;
	(void)to;
	bool reports = m->req_type == MSG_SYNC || m->req_type == MSG_FOLLOW;
	if (from != 1 || m->type != MSG_REPLY || !reports ||
		sync_entry_decode(&rest, &entry) != 0 || (entry.flags & SYNC_GONE))
		return false;
	entry.remaining_ns = UINT64_C(365) * 86400 * 1000000000;
	assert_int_equal(sync_entry_encode(&body, &entry), 0);
	((struct msg *)m)->value = bytes_of(body.data, body.len);
	return false;
}

static struct fixture *with_a_faulty_master(void)
{
	struct fixture *f = following(configure);
	f->lose = master_1_exaggerates;
	return f;
}

static void assert_copy_ends(struct fixture *f, unsigned id)
{
	fixture_assert_copy(f, id, "k", "v");
	fixture_run_ms(f, 2 * MAX_LEASE_MS + REPAIRED_MS);
	assert_int_equal(local_read(f, id, "k")->r.outcome, OUT_NULL);
	fixture_free(f);
}

static void recovery_cuts_a_reported_lease(void **state)
{
	(void)state;
	struct fixture *f = with_a_faulty_master();
	fixture_lock_ok(f, 1, "k", "v", MAX_LEASE_MS);
	fixture_resync(f, 3);
	fixture_run_ms(f, 5);
	assert_copy_ends(f, 3);
}

static void repair_cuts_a_reported_lease(void **state)
{
	(void)state;
	struct fixture *f = with_a_faulty_master();
	fixture_lose(f, 1, 3, MSG_TRYLOCK);
	fixture_lock_ok(f, 1, "k", "v", MAX_LEASE_MS);
	fixture_run_ms(f, REPAIRED_MS);
	assert_copy_ends(f, 3);
}

static void replica_cuts_a_reported_lease(void **state)
{
	(void)state;
	struct fixture *f = with_a_faulty_master();
	fixture_lock_ok(f, 1, "k", "v", MAX_LEASE_MS);
	fixture_run_ms(f, INTERVAL_MS + 1);
	assert_copy_ends(f, REPLICA);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(recovery_cuts_a_reported_lease),
		cmocka_unit_test(repair_cuts_a_reported_lease),
		cmocka_unit_test(replica_cuts_a_reported_lease),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
