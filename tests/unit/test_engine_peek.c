/* Looking into an engine from another thread (peek.c). */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/hash.h"
#include "base/prng.h"
#include "cluster_fixture.h"
#include "engine/memory/map.h"

enum { KEYS = 2000, PART_BYTES = 24, LONG_BYTES = 160 * PART_BYTES, READERS = 2 };
#ifdef __SANITIZE_THREAD__ /* it sees a race that does no harm in this run, and is slow */
enum { STEPS = 15000 };
#else
enum { STEPS = 60000 };
#endif

static struct peeked peeked;
static uint8_t value[VALUE_MAX_BYTES];

static enum peek peek(const struct fixture *f, unsigned id, const char *key)
{
	return engine_peek(
		f->node[id].engine, hash_bytes(bytes_str(key)), bytes_str(key), &peeked, value);
}

static void test_engine_peek_sees_what_read_sees(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	assert_int_equal(peek(f, 2, "k"), PEEK_FREE);
	uint64_t tag = fixture_lock(f, 1, "k", "long enough for two words", 10000);
	assert_int_equal(fixture_outcome(f, tag), OUT_OK);
	fixture_run_ms(f, 50);
	for (unsigned id = 1; id <= 3; id++) {
		assert_int_equal(peek(f, id, "k"), PEEK_HELD);
		assert_int_equal(peeked.token, fixture_result(f, tag)->r.token);
		assert_int_equal(peeked.node, 1);
		assert_int_equal(peeked.value_bytes, 25);
		assert_memory_equal(value, "long enough for two words", 25);
		uint64_t now_ns = f->node[id].time.slow_ns;
		assert_in_range(peeked.end_ns, now_ns + 9900000000, now_ns + 10001000000);
		assert_true((int64_t)now_ns - peeked.since_ns >= 50000000);
	}
	assert_int_equal(peek(f, 1, "other"), PEEK_FREE);
	assert_int_equal(peek(f, 1, ""), PEEK_FREE);
	assert_int_equal(
		fixture_outcome(f, fixture_release(f, 2, "k", "long enough for two words")),
		OUT_OK);
	assert_int_equal(peek(f, 2, "k"), PEEK_FREE);
	fixture_free(f);
}

static void test_engine_peek_does_not_see_a_promise(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lose_reply(f, 2, 1, MSG_TRYLOCK);
	fixture_lose_reply(f, 3, 1, MSG_TRYLOCK);
	fixture_lock(f, 1, "k", "v", 10000);
	assert_int_equal(fixture_stats(f, 2).promises, 1);
	assert_int_equal(peek(f, 2, "k"), PEEK_FREE);
	fixture_free(f);
}

static void test_engine_peek_without_a_copy(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_crash(f, 3);
	fixture_restart(f, 3);
	assert_int_equal(peek(f, 3, "k"), PEEK_NOTREADY);
	fixture_free(f);
}

static void test_engine_peek_while_the_masters_change(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(3, NULL);
	fixture_lock_ok(f, 1, "k", "v", 10000);
	struct engine_members before = fixture_members(f, 1), next = fixture_next(&before, 0, 3);
	fixture_config(f, 1, &next);
	assert_int_equal(fixture_outcome(f, fixture_read(f, 1, "k", false)), OUT_OK);
	assert_int_equal(peek(f, 1, "k"), PEEK_HELD);
	fixture_free(f);
}

/* ---- while somebody writes ---- */

struct race {
	const struct engine *engine;
	_Atomic bool over;
	struct {
		uint64_t held, free, busy, torn;
	} seen[READERS];
	_Atomic unsigned next;
};

/* "KEY NUMBER" over and over: one that was read half before and half after a step differs in
 * itself, or from its key. Long, so that this happens often. */
static void write_value(char *to, unsigned key, unsigned number)
{
	char part[PART_BYTES + 1];
	(void)snprintf(part, sizeof part, "%011u %012u", key, number);
	for (size_t i = 0; i < LONG_BYTES; i += PART_BYTES)
		memcpy(to + i, part, PART_BYTES);
}

static void *read_on(void *arg)
{
	struct race *race = arg;
	unsigned self = atomic_fetch_add(&race->next, 1);
	struct prng prng;
	prng_seed(&prng, self + 1);
	while (!atomic_load_explicit(&race->over, memory_order_relaxed)) {
		uint8_t got[VALUE_MAX_BYTES];
		char key[16];
		struct peeked p;
		unsigned n = (unsigned)prng_below(&prng, KEYS);
		(void)snprintf(key, sizeof key, "%011u", n);
		enum peek found = engine_peek(
			race->engine, hash_bytes(bytes_str(key)), bytes_str(key), &p, got);
		race->seen[self].free += found == PEEK_FREE;
		race->seen[self].busy += found == PEEK_BUSY;
		if (found != PEEK_HELD)
			continue;
		race->seen[self].held++;
		bool whole = p.value_bytes == LONG_BYTES && memcmp(got, key, 11) == 0 &&
			     memcmp(got, got + PART_BYTES, LONG_BYTES - PART_BYTES) == 0;
		race->seen[self].torn += !whole;
	}
	return NULL;
}

static void ask(struct fixture_node *node, struct op_request r, struct effects *fx)
{
	r.hash = hash_bytes(r.key);
	r.client = bytes_str("writer");
	engine_step(node->engine, &node->time, &(struct event){.type = EV_OP, .op = r}, fx);
}

/* Take, change, give up: entries come and go, move, and the table grows. */
static void write_on(struct fixture_node *node)
{
	static struct effects fx;
	static char held[KEYS][LONG_BYTES];
	struct prng prng;
	prng_seed(&prng, 77);
	for (unsigned i = 1; i <= STEPS; i++) {
		unsigned n = (unsigned)prng_below(&prng, KEYS);
		char key[16], next[LONG_BYTES];
		(void)snprintf(key, sizeof key, "%011u", n);
		write_value(next, n, i);
		struct op_request r = {
			.tag = i, .key = bytes_str(key), .ttl_ms = 60000, .has_ttl = true};
		if (held[n][0] == '\0') {
			r.kind = OP_LOCK;
			r.value = bytes_of(next, sizeof next);
			memcpy(held[n], next, sizeof next);
		} else {
			r.kind = prng_below(&prng, 2) == 0 ? OP_UPDATE : OP_RELEASE;
			r.has_ttl = false;
			r.value = bytes_of(held[n], sizeof held[n]);
			r.new_value = bytes_of(next, sizeof next);
		}
		ask(node, r, &fx);
		assert_int_equal(fx.n, 1);
		assert_int_equal(fx.v[0].reply.outcome, OUT_OK);
		if (r.kind == OP_UPDATE)
			memcpy(held[n], next, sizeof next);
		else if (r.kind == OP_RELEASE)
			held[n][0] = '\0';
	}
}

static void test_engine_peek_while_another_thread_steps(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(1, NULL);
	struct race race = {.engine = f->node[1].engine};
	pthread_t readers[READERS];
	for (unsigned i = 0; i < READERS; i++)
		assert_int_equal(pthread_create(&readers[i], NULL, read_on, &race), 0);
	while (atomic_load(&race.next) < READERS)
		sched_yield();
	write_on(&f->node[1]);
	atomic_store(&race.over, true);
	for (unsigned i = 0; i < READERS; i++)
		assert_int_equal(pthread_join(readers[i], NULL), 0);
	for (unsigned i = 0; i < READERS; i++) {
		print_message("held %llu, free %llu, busy %llu\n",
			(unsigned long long)race.seen[i].held,
			(unsigned long long)race.seen[i].free,
			(unsigned long long)race.seen[i].busy);
		assert_int_equal(race.seen[i].torn, 0);
	}
	fixture_free(f);
}

/* Danger: a held key looks free. */
static void test_engine_peek_follows_a_key_out_of_its_full_group(void **state)
{
	(void)state;
	struct fixture *f = fixture_new(1, NULL);
	for (unsigned i = 0, held = 0; held < 3 * MAP_GROUP_SLOTS; i++) {
		char key[16];
		(void)snprintf(key, sizeof key, "k%u", i);
		if (map_home_index(hash_bytes(bytes_str(key))) != MAP_SEGMENT_GROUPS - 1)
			continue;
		assert_int_equal(peek(f, 1, key), PEEK_FREE);
		fixture_lock_ok(f, 1, key, "v", 10000);
		assert_int_equal(peek(f, 1, key), PEEK_HELD);
		held++;
	}
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_engine_peek_sees_what_read_sees),
		cmocka_unit_test(test_engine_peek_does_not_see_a_promise),
		cmocka_unit_test(test_engine_peek_without_a_copy),
		cmocka_unit_test(test_engine_peek_while_the_masters_change),
		cmocka_unit_test(test_engine_peek_while_another_thread_steps),
		cmocka_unit_test(test_engine_peek_follows_a_key_out_of_its_full_group),
	};
	return cmocka_run_group_tests_name("engine_peek", tests, NULL, NULL);
}
