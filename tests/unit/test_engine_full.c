/* The table of a master is full. Danger: it stays so with what nobody needs. */
#include "cluster_fixture.h"
#include "engine/table/table.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { TTL_MS = 60000, LEASES = 1000 };

/* The result makes room for the next one. */
static enum outcome await(struct fixture *f, uint64_t tag)
{
	enum outcome outcome = fixture_await(f, tag);
	f->n_results = 0;
	return outcome;
}

static const char *numbered(const char *prefix, unsigned number)
{
	static char text[32];
	(void)snprintf(text, sizeof text, "%s%u", prefix, number);
	return text;
}

static void one_mebibyte(struct engine_config *cfg)
{
	cfg->max_bytes = 1 << 20;
	cfg->max_leases = 100000;
}

/* As a shard does: a tick only where the engine asks for one. */
static void run_a_millisecond(struct fixture *f)
{
	struct engine_time next = {f->now_ns + 1000000, f->now_ns + 1000000, 0};
	for (unsigned id = 1; id <= f->n; id++)
		fixture_pause(f, id, engine_wait_ns(f->node[id].engine, &next) > 0);
	fixture_run_ms(f, 1);
	for (unsigned id = 1; id <= f->n; id++)
		fixture_pause(f, id, false);
	fixture_settle(f);
}

/* Each lock comes by a connection of its own. There is never more than one lease. */
static void lock_under_many_names(struct fixture *f, unsigned names)
{
	for (unsigned port = 32768; port < 32768 + names; port++) {
		struct op_request lock = {.kind = OP_LOCK,
			.key = bytes_str("k"),
			.value = bytes_str("v"),
			.ttl_ms = TTL_MS,
			.has_ttl = true,
			.client = bytes_str(numbered("10.0.0.1:", port))};
		assert_int_equal(await(f, fixture_op(f, 1, lock)), OUT_OK);
		assert_int_equal(await(f, fixture_release(f, 1, "k", "v")), OUT_OK);
		run_a_millisecond(f);
	}
}

static void idle_names_do_not_fill_the_memory(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, one_mebibyte);
	lock_under_many_names(f, 20232);
	fixture_free(f);
}

/* The share of one of 64 threads in the least --max-memory. */
static void small_share(struct engine_config *cfg)
{
	cfg->max_bytes = (1 << 20) / 64;
}

/* Danger: too few to be swept, they leave no room for one more, and an empty node says LIMIT. */
static void idle_names_do_not_fill_a_small_share(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, small_share);
	lock_under_many_names(f, 2 * NAMES_IDLE_MAX);
	fixture_free(f);
}

static void few_leases(struct engine_config *cfg)
{
	cfg->max_leases = LEASES;
}

static void lock_many(struct fixture *f, const char *prefix, unsigned n, uint32_t ttl_ms)
{
	for (unsigned i = 0; i < n; i++)
		assert_int_equal(
			await(f, fixture_lock(f, 1, numbered(prefix, i), "v", ttl_ms)), OUT_OK);
}

static void link_third(struct fixture *f, bool up)
{
	for (unsigned id = 1; id <= f->n; id++)
		if (id != 3)
			fixture_link(f, 3, id, up);
}

/* Master 3 is cut off in a change of the masters, until its leases have ended and the others hold
 * new ones. */
static void ended_leases_keep_no_master_from_voting(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 4, few_leases);
	struct engine_members before = fixture_members(f, 1), after = fixture_next(&before, 0, 4);
	lock_many(f, "old", LEASES, 1500);
	fixture_config_all(f, &after);
	link_third(f, false);
	fixture_run_ms(f, 3000);
	lock_many(f, "new", LEASES / 3, TTL_MS);
	link_third(f, true);
	fixture_run_ms(f, 10000);
	assert_int_equal(fixture_stats(f, 3).slots_voting, fixture_stats(f, 3).slots);
	fixture_free(f);
}

/* Of three masters only the first has had room for a longer value of "k". */
static struct fixture *with_a_lone_long_value(void)
{
	static char large[4001];
	struct fixture *f = fixture_new(3, one_mebibyte);
	memset(large, 'x', sizeof large - 1);
	fixture_lock_ok(f, 1, "k", "v", TTL_MS);
	fixture_lock_missed_by(f, 2, 1, "a", large, TTL_MS);
	fixture_lock_missed_by(f, 2, 1, "b", large, TTL_MS);
	fixture_lock_missed_by(f, 2, 1, "c", large, TTL_MS);
	for (unsigned i = 0; await(f, fixture_lock(f, 1, numbered("x", i), "v", TTL_MS)) == OUT_OK;)
		i++;
	assert_int_equal(await(f, fixture_update(f, 1, "k", "v", large)), OUT_UNKNOWN);
	assert_int_equal(
		fixture_reply(f, fixture_read(f, 1, "k", false))->value.len, strlen(large));
	fixture_run_ms(f, 10000);
	return f;
}

/* An idempotent lock extends at the others, and then cannot write that value back. LIMIT would say
 * that nothing has changed. */
static void extension_beside_full_masters_is_unknown(void **state)
{
	(void)state;
	struct fixture *f = with_a_lone_long_value();
	assert_int_equal(await(f, fixture_lock_idempotent(f, 2, "k", "v", TTL_MS, 0)), OUT_UNKNOWN);
	fixture_free(f);
}

/* Danger: each renewal tries to write that value back before master 3 has answered. None succeeds,
 * and the holder loses a lock that a majority extends. */
static void holder_extends_beside_a_value_without_room(void **state)
{
	(void)state;
	for (unsigned way_ms = 1; way_ms <= 100; way_ms *= 10) {
		struct fixture *f = with_a_lone_long_value();
		for (unsigned id = 1; id <= 2; id++)
			f->way_ms[id][3] = f->way_ms[3][id] = way_ms;
		for (unsigned i = 0; i < 6; i++) {
			uint64_t tag = fixture_extend(f, 1 + i % 3, "k", "v", TTL_MS);
			assert_int_equal(await(f, tag), OUT_OK);
			fixture_run_ms(f, 500);
		}
		fixture_free(f);
	}
}

/* Danger: the master that has extended and the one with the longer value pass for a majority. */
static void value_without_room_is_no_vote_for_an_extension(void **state)
{
	(void)state;
	struct fixture *f = with_a_lone_long_value();
	fixture_pause(f, 3, true);
	for (unsigned id = 1; id <= 2; id++)
		assert_int_equal(await(f, fixture_extend(f, id, "k", "v", TTL_MS)), OUT_UNKNOWN);
	fixture_free(f);
}

/* Danger: what their verification has needed stays, and reports take it to the other masters. */
static void repaired_locks_take_no_more_room(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	link_third(f, false);
	lock_many(f, "k", LEASES / 2, TTL_MS);
	link_third(f, true);
	fixture_missed(f, 3);
	fixture_run_ms(f, 8000);
	assert_int_equal(fixture_stats(f, 3).leases, LEASES / 2);
	assert_true(fixture_stats(f, 3).lease_bytes <= fixture_stats(f, 1).lease_bytes);
	fixture_free(f);
}

/* Danger: one crowd of waiters fills the memory, and the master votes for no lock of anybody. */
static void long_waits_leave_room_for_locks(void **state)
{
	(void)state;
	static char value[4001];
	uint64_t tags[400];
	struct fixture *f = fixture_new(1, one_mebibyte);
	memset(value, 'v', sizeof value - 1);
	fixture_lock_ok(f, 1, "busy", "holder", TTL_MS);
	uint64_t before = fixture_stats(f, 1).lease_bytes;
	for (unsigned i = 0; i < 400; i++)
		tags[i] = fixture_lock_wait(f, 1, "busy", value, TTL_MS, TTL_MS);
	assert_int_equal(fixture_stats(f, 1).waiters, 400);
	assert_int_equal(await(f, fixture_lock_wait(f, 1, "free", value, TTL_MS, 1000)), OUT_OK);
	assert_int_equal(await(f, fixture_release(f, 1, "free", value)), OUT_OK);
	for (unsigned i = 0; i < 400; i++)
		fixture_cancel(f, 1, tags[i]);
	fixture_run_ms(f, 1);
	assert_int_equal(fixture_stats(f, 1).lease_bytes, before);
	fixture_free(f);
}

/* Danger: the tickets of waiters at other nodes fill the memory of their queue owner. */
static void tickets_leave_room_for_locks(void **state)
{
	(void)state;
	enum { KEYS = 30 };
	struct fixture *f = fixture_new(3, one_mebibyte);
	uint64_t before = 0, after = 0, tickets = 0;
	lock_many(f, "k", KEYS, TTL_MS);
	fixture_run_ms(f, 1);
	for (unsigned id = 1; id <= 3; id++)
		before += fixture_stats(f, id).lease_bytes;
	for (unsigned i = 0; i < KEYS; i++)
		(void)fixture_lock_wait(f, 2, numbered("k", i), "next", TTL_MS, TTL_MS);
	fixture_run_ms(f, 100);
	for (unsigned id = 1; id <= 3; id++) {
		after += fixture_stats(f, id).lease_bytes;
		tickets += f->node[id].engine->tickets.used;
	}
	assert_true(tickets > 0);
	assert_int_equal(after, before);
	fixture_free(f);
}

static void little_memory(struct engine_config *cfg)
{
	cfg->max_bytes = 100 << 10;
}

static const char *long_value(void)
{
	static char value[4001];
	return memset(value, 'v', sizeof value - 1);
}

/* Danger: releases that are repeated for a dead master fill an empty table, and nobody gets a lock.
 */
static void repeated_releases_leave_room_for_locks(void **state)
{
	(void)state;
	enum { RELEASES = 40 };
	struct fixture *f = fixture_new(3, little_memory);
	fixture_crash(f, 3);
	for (unsigned i = 0; i < RELEASES; i++) {
		const char *key = numbered("k", i);
		assert_int_equal(await(f, fixture_lock(f, 1, key, long_value(), TTL_MS)), OUT_OK);
		assert_int_equal(await(f, fixture_release(f, 1, key, long_value())), OUT_OK);
	}
	assert_int_equal(f->node[1].engine->ops.n_released, RELEASES);
	fixture_free(f);
}

static void little_memory_at_third(struct engine_config *cfg)
{
	if (cfg->self == 3)
		little_memory(cfg);
}

/* Danger: a repair asks for the room of the key alone, and then takes any value. */
static void repairs_stay_within_the_memory(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, little_memory_at_third);
	link_third(f, false);
	for (unsigned i = 0; i < 100; i++)
		assert_int_equal(
			await(f, fixture_lock(f, 1, numbered("k", i), long_value(), TTL_MS)),
			OUT_OK);
	link_third(f, true);
	fixture_missed(f, 3);
	fixture_run_ms(f, 8000);
	assert_in_range(fixture_stats(f, 3).leases, 10, 25);
	assert_true(fixture_stats(f, 3).lease_bytes <= f->node[3].cfg.max_bytes);
	fixture_free(f);
}

/* Danger: the same with the names of clients, where the values take no further room. */
static void names_of_repairs_stay_within_the_memory(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, little_memory_at_third);
	link_third(f, false);
	for (unsigned i = 0; i < 900; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "k%u", i);
		struct op_request lock = {.kind = OP_LOCK,
			.key = bytes_str(key),
			.value = bytes_str("v"),
			.ttl_ms = TTL_MS,
			.has_ttl = true,
			.client = bytes_str(numbered("a-client-with-a-long-name:", 10000 + i))};
		assert_int_equal(await(f, fixture_op(f, 1, lock)), OUT_OK);
	}
	link_third(f, true);
	fixture_missed(f, 3);
	fixture_run_ms(f, 8000);
	assert_in_range(fixture_stats(f, 3).leases, 500, 900);
	assert_true(fixture_stats(f, 3).lease_bytes <= f->node[3].cfg.max_bytes);
	fixture_free(f);
}

/* Danger: dead copies leave room for the keys of repairs, but not for their values. They go, and
 * the master never fetches these locks. */
static void values_that_found_no_room_are_fetched_when_dead_copies_are_gone(void **state)
{
	(void)state;
	enum { KEYS = 20 };
	struct fixture *f = fixture_new(3, little_memory_at_third);
	for (unsigned i = 0; i < KEYS; i++)
		fixture_lock_ok(f, 1, numbered("old", i), long_value(), TTL_MS);
	fixture_run_ms(f, 1500);
	link_third(f, false);
	for (unsigned i = 0; i < KEYS; i++) {
		assert_int_equal(
			await(f, fixture_release(f, 1, numbered("old", i), long_value())), OUT_OK);
		fixture_lock_ok(f, 1, numbered("new", i), long_value(), TTL_MS);
	}
	fixture_run_ms(f, 5000);
	fixture_delay_reply(f, 0, 3, MSG_READ);
	link_third(f, true);
	fixture_missed(f, 3);
	for (unsigned ms = 0; ms < 1500 && fixture_stats(f, 3).memory_full == 0; ms++)
		fixture_run_ms(f, 1);
	assert_true(fixture_stats(f, 3).memory_full > 0);
	fixture_let_go(f);
	fixture_run_ms(f, 10000);
	assert_int_equal(fixture_stats(f, 3).healed, KEYS);
	fixture_free(f);
}

/* Locks until the memory is full, and then each one is written. Returns how many there are. */
static unsigned fill_and_write(struct fixture *f)
{
	unsigned n = 0;
	while (await(f, fixture_lock(f, 1, numbered("k", n), "9", TTL_MS)) == OUT_OK)
		n++;
	for (unsigned i = 0; i < n; i++)
		assert_int_equal(
			await(f, fixture_update(f, 1, numbered("k", i), "9", "8")), OUT_OK);
	assert_true(fixture_stats(f, 1).lease_bytes > f->node[1].cfg.max_bytes);
	return n;
}

/* Danger: holders have renewed by writes, and a master can never take its own locks back. */
static void written_locks_fit_again_after_a_restart(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, little_memory);
	unsigned n = fill_and_write(f);
	/* Its index may be cut otherwise. */
	for (unsigned i = 0; i < n / 20; i++)
		assert_int_equal(await(f, fixture_release(f, 1, numbered("k", i), "8")), OUT_OK);
	fixture_resync(f, 3);
	fixture_run_ms(f, 5000);
	assert_true(fixture_is_active(f, 3));
	assert_int_equal(fixture_stats(f, 3).leases, n - n / 20);
	assert_int_equal(await(f, fixture_lock(f, 1, "new", "v", TTL_MS)), OUT_LIMIT);
	fixture_free(f);
}

/* Danger: a holder renews with a counter, and loses its lock when that gets another digit. */
static void longer_value_in_the_same_room_is_written(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, little_memory);
	(void)fill_and_write(f);
	assert_int_equal(await(f, fixture_update(f, 1, "k0", "8", "10")), OUT_OK);
	fixture_free(f);
}

/* Danger: updates use up the room that the index needs when the master takes its locks back. */
static void grown_locks_leave_room_for_the_index(void **state)
{
	(void)state;
	static char value[200];
	struct fixture *f = fixture_new(1, little_memory);
	memset(value, 'v', sizeof value - 1);
	unsigned n = fill_and_write(f), grown = 0;
	for (unsigned i = 0; i < n / 2; i++)
		assert_int_equal(await(f, fixture_release(f, 1, numbered("k", i), "8")), OUT_OK);
	while (await(f, fixture_update(f, 1, numbered("k", n / 2 + grown), "8", value)) == OUT_OK)
		grown++;
	assert_in_range(grown, 1, n / 2 - 1);
	assert_true(
		table_net_bytes(f->node[1].engine) + MAP_GROWTH_BYTES <= f->node[1].cfg.max_bytes);
	fixture_free(f);
}

static void take_back(void *engine, const struct sync_entry *held)
{
	assert_true(engine_restore(engine, held));
}

static const char *value_of(unsigned length)
{
	return long_value() + strlen(long_value()) - length;
}

/* Until the memory is full. Returns how many locks there are. */
static unsigned fill_with_values_of(struct fixture *f, unsigned length)
{
	const char *value = value_of(length);
	unsigned n = 0;
	while (await(f, fixture_lock(f, 1, numbered("k", n), value, TTL_MS)) == OUT_OK)
		n++;
	return n;
}

static uint64_t chosen_bytes;

static void chosen_memory(struct engine_config *cfg)
{
	cfg->max_bytes = chosen_bytes;
}

/* Returns how many bytes the full table has taken. */
static uint64_t fill_and_take_back(uint64_t max_bytes, unsigned length)
{
	chosen_bytes = max_bytes;
	struct fixture *f = fixture_new(1, chosen_memory), *next = fixture_new(1, chosen_memory);
	unsigned n = fill_with_values_of(f, length);
	uint64_t taken = table_net_bytes(f->node[1].engine);
	fixture_restart(next, 1);
	engine_save(f->node[1].engine, take_back, next->node[1].engine);
	assert_int_equal(next->node[1].engine->table.leases.count, n);
	fixture_free(f);
	fixture_free(next);
	return taken;
}

/* Danger: the last lock has used some of the room that is kept for the index. A master that asks
 * for all of that room again starts without any of its locks. */
static void full_table_fits_again_after_a_stop(void **state)
{
	(void)state;
	for (unsigned length = 1; length <= 100; length++)
		(void)fill_and_take_back(100 << 10, length);
}

/* Danger: the same where the last lock has also doubled the directory of the index. */
static void table_with_a_doubled_directory_fits_again(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(1, NULL);
	for (unsigned n = 0; f->node[1].engine->table.leases.depth < 4; n++)
		assert_int_equal(
			await(f, fixture_lock(f, 1, numbered("k", n), "v", TTL_MS)), OUT_OK);
	uint64_t max_bytes = table_net_bytes(f->node[1].engine);
	fixture_free(f);
	assert_int_equal(fill_and_take_back(max_bytes, 1), max_bytes);
}

/* Danger: the same after a crash. A slot of this master does not vote until a lease has ended. The
 * first master to report has missed a write, so the last entry grows while it is learned. */
static void full_table_is_learned_again(void **state)
{
	(void)state;
	for (unsigned length = 1; length <= 100; length += 4) {
		char key[FIXTURE_KEY_BYTES];
		unsigned unused = 100000;
		struct fixture *f = fixture_new(3, little_memory);
		fixture_next_key_of_slot(f, f->node[1].cfg.slots - 1U, &unused, key);
		fixture_lock_ok(f, 2, key, "v", TTL_MS);
		fixture_lose(f, 2, 1, MSG_ACCEPT);
		assert_int_equal(await(f, fixture_update(f, 2, key, "v", value_of(60))), OUT_OK);
		fixture_let_go(f);
		unsigned n = 1 + fill_with_values_of(f, length);
		fixture_resync(f, 3);
		fixture_run_ms(f, 2000);
		assert_true(fixture_is_active(f, 3));
		assert_int_equal(fixture_stats(f, 3).leases, n);
		fixture_free(f);
	}
}

/* Danger: the same where the first master to report still has a much longer value. The locks for
 * which that master had no room stay in doubt. */
static void full_table_is_learned_beside_an_old_long_value(void **state)
{
	(void)state;
	char key[FIXTURE_KEY_BYTES];
	unsigned unused = 100000;
	struct fixture *f = fixture_new(3, little_memory);
	fixture_next_key_of_slot(f, f->node[1].cfg.slots - 1U, &unused, key);
	fixture_lock_ok(f, 2, key, long_value(), TTL_MS);
	fixture_lose(f, 2, 1, MSG_ACCEPT);
	assert_int_equal(await(f, fixture_update(f, 2, key, long_value(), "v")), OUT_OK);
	fixture_let_go(f);
	(void)fill_with_values_of(f, 1);
	fixture_resync(f, 3);
	fixture_run_ms(f, 2000);
	assert_int_equal(fixture_stats(f, 3).slots_voting, fixture_stats(f, 3).slots);
	fixture_free(f);
}

static unsigned chosen_threads;

/* The first thread of three masters and a replica. */
static void one_of_chosen_threads(struct engine_config *cfg)
{
	chosen_memory(cfg);
	cfg->max_leases = 100000;
	cfg->threads = (uint16_t)chosen_threads;
	cfg->slots = 2 * THREADS_MAX;
	cfg->n_masters = 3;
	cfg->replica = cfg->self == 4;
	cfg->replica_interval_ms = 100;
}

static enum outcome lock_next_of_first_thread(struct fixture *f, unsigned *number)
{
	const char *key;
	do
		key = numbered("k", (*number)++);
	while (slot_of(f->node[1].engine, hash_bytes(bytes_str(key))) % chosen_threads != 0);
	return await(f, fixture_lock(f, 1, key, "v", TTL_MS));
}

struct span {
	uint64_t before, after;
};

/* Around the lock that splits the index down to one slot and beyond. */
static struct span bytes_around_the_splits(void)
{
	chosen_bytes = 0;
	struct fixture *f = fixture_new(4, one_of_chosen_threads);
	const struct engine *e = f->node[1].engine;
	struct span bytes = {};
	fixture_run_ms(f, 200);
	for (unsigned n = 0; 1U << e->table.leases.depth <= f->node[1].cfg.slots;) {
		bytes.before = table_net_bytes(e);
		assert_int_equal(lock_next_of_first_thread(f, &n), OUT_OK);
	}
	bytes.after = table_net_bytes(e);
	fixture_free(f);
	return bytes;
}

static struct fixture *fill_first_thread(void)
{
	struct fixture *f = fixture_new(4, one_of_chosen_threads);
	fixture_run_ms(f, 200);
	for (unsigned n = 0; lock_next_of_first_thread(f, &n) == OUT_OK;)
		continue;
	return f;
}

/* Danger: the same with many threads. Their slots lie apart, so one lock may split the index
 * several times. */
static void table_after_many_splits_is_learned_and_copied(void **state)
{
	(void)state;
	for (chosen_threads = 4; chosen_threads <= THREADS_MAX; chosen_threads *= 2) {
		chosen_bytes = bytes_around_the_splits().after;
		struct fixture *f = fill_first_thread();
		assert_int_equal(table_net_bytes(f->node[1].engine), chosen_bytes);
		fixture_resync(f, 3);
		fixture_crash(f, 4);
		fixture_restart(f, 4);
		fixture_run_ms(f, 3000);
		assert_true(fixture_is_active(f, 3));
		assert_int_equal(fixture_stats(f, 3).leases, fixture_stats(f, 1).leases);
		assert_int_equal(fixture_stats(f, 4).slots_in_sync, fixture_stats(f, 4).slots);
		fixture_free(f);
	}
}

/* Danger: the splits take a thread beyond the limit. Others take the room that is freed meanwhile
 * and do the same, and their tables never fit again. */
static void splits_stay_within_the_memory(void **state)
{
	(void)state;
	for (chosen_threads = 4; chosen_threads <= THREADS_MAX; chosen_threads *= 4) {
		struct span splits = bytes_around_the_splits();
		for (chosen_bytes = splits.after - 1; chosen_bytes > splits.before;
			chosen_bytes -= MAP_GROWTH_BYTES) {
			struct fixture *f = fill_first_thread();
			assert_true(table_net_bytes(f->node[1].engine) <= chosen_bytes);
			fixture_free(f);
		}
	}
}

/* Danger: the same for the index of the names of clients. */
static void names_stay_within_the_memory(void **state)
{
	(void)state;
	chosen_bytes = 64 << 10;
	for (unsigned i = 0; i < 100; i++, chosen_bytes += 211) {
		struct fixture *f = fixture_new(1, chosen_memory);
		struct engine *e = f->node[1].engine;
		for (unsigned n = 0; name_take(e, bytes_str(numbered("client", n))) != 0; n++)
			assert_true(table_net_bytes(e) <= chosen_bytes);
		assert_true(e->table.names.n_segments > 1);
		fixture_free(f);
	}
}

static struct budget net_budget, gross_budget;

static void one_of_two_threads(struct engine_config *cfg)
{
	little_memory(cfg);
	net_budget = (struct budget){.left = cfg->max_bytes, .parts = 2};
	gross_budget = (struct budget){.left = cfg->max_bytes, .parts = 2};
	cfg->byte_budget = &net_budget;
	cfg->gross_byte_budget = &gross_budget;
}

/* Danger: after a restart the side records of one thread take what another needs for its locks. */
static void side_records_leave_other_threads_their_room(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(1, one_of_two_threads);
	uint64_t all = f->node[1].cfg.max_bytes;
	unsigned n = fill_and_write(f);
	for (unsigned i = 0; i < n / 2; i++)
		assert_int_equal(await(f, fixture_release(f, 1, numbered("k", i), "8")), OUT_OK);
	engine_trim_budgets(f->node[1].engine);
	assert_true(gross_budget.left < all / 10);
	assert_true(net_budget.left > all / 3);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(idle_names_do_not_fill_the_memory),
		cmocka_unit_test(idle_names_do_not_fill_a_small_share),
		cmocka_unit_test(ended_leases_keep_no_master_from_voting),
		cmocka_unit_test(extension_beside_full_masters_is_unknown),
		cmocka_unit_test(holder_extends_beside_a_value_without_room),
		cmocka_unit_test(value_without_room_is_no_vote_for_an_extension),
		cmocka_unit_test(repaired_locks_take_no_more_room),
		cmocka_unit_test(long_waits_leave_room_for_locks),
		cmocka_unit_test(tickets_leave_room_for_locks),
		cmocka_unit_test(repeated_releases_leave_room_for_locks),
		cmocka_unit_test(repairs_stay_within_the_memory),
		cmocka_unit_test(names_of_repairs_stay_within_the_memory),
		cmocka_unit_test(values_that_found_no_room_are_fetched_when_dead_copies_are_gone),
		cmocka_unit_test(written_locks_fit_again_after_a_restart),
		cmocka_unit_test(longer_value_in_the_same_room_is_written),
		cmocka_unit_test(grown_locks_leave_room_for_the_index),
		cmocka_unit_test(full_table_fits_again_after_a_stop),
		cmocka_unit_test(table_with_a_doubled_directory_fits_again),
		cmocka_unit_test(full_table_is_learned_again),
		cmocka_unit_test(full_table_is_learned_beside_an_old_long_value),
		cmocka_unit_test(table_after_many_splits_is_learned_and_copied),
		cmocka_unit_test(splits_stay_within_the_memory),
		cmocka_unit_test(names_stay_within_the_memory),
		cmocka_unit_test(side_records_leave_other_threads_their_room),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
