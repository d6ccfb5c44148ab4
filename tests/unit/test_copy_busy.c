/* A replica copies a slot that changes more often during the copy than its log can keep
 * (protocol.md 2.9). */
#include "base/prng.h"
#include "copy_fixture.h"
#include "engine/state/state.h"

enum { KEYS = 600, LONG_BYTES = 3000, CHANGES_A_MS = 18, COPY_MS = 8000 };

struct busy {
	struct fixture *f;
	struct prng prng;
	unsigned writes[KEYS]; /* so far; the value begins with this number. 0: the key is free */
	unsigned last_write;
	unsigned pages, follows; /* questions of the replica before it had the last page */
	bool paged;
	unsigned loss_percent;
};

/* The masters grant alone, so that the replica's messages are the only ones under way. */
static void one_master(struct engine_config *cfg)
{
	one_slot(cfg);
	cfg->n_masters = 1;
}

static void key_of(unsigned i, char key[FIXTURE_KEY_BYTES])
{
	(void)snprintf(key, FIXTURE_KEY_BYTES, "key%u", i);
}

/* One key of four has a long value: these make the pages many. */
static void value_of(unsigned i, unsigned write, char value[LONG_BYTES])
{
	int bytes = i % 4 == 0 ? LONG_BYTES - 1 : 10;
	(void)snprintf(value, LONG_BYTES, "%-*u", bytes, write);
}

/* Lock a free key. Release, write or extend a held one. */
static void change(struct busy *b, unsigned i)
{
	char key[FIXTURE_KEY_BYTES], old[LONG_BYTES], next[LONG_BYTES];
	unsigned write = ++b->last_write;
	key_of(i, key);
	value_of(i, b->writes[i], old);
	value_of(i, write, next);
	b->f->n_results = 0;
	uint64_t tag = 0, way = prng_below(&b->prng, 3);
	if (b->writes[i] == 0) {
		tag = fixture_lock(b->f, 1, key, next, 60000);
	} else if (way == 0) {
		tag = fixture_release(b->f, 1, key, old);
		write = 0;
	} else if (way == 1) {
		tag = fixture_update(b->f, 1, key, old, next);
	} else {
		tag = fixture_extend(b->f, 1, key, old, 60000);
		write = b->writes[i];
	}
	assert_true(fixture_is_ok(b->f, tag));
	b->writes[i] = write;
}

static bool count_and_lose(struct fixture *f, uint8_t from, uint8_t to, const struct msg *m)
{
	(void)to;
	struct busy *b = f->lose_arg;
	b->paged |= m->type == MSG_REPLY && m->req_type == MSG_SYNC && m->cursor == 0;
	b->pages += !b->paged && m->type == MSG_SYNC;
	b->follows += !b->paged && from == REPLICA && m->type == MSG_FOLLOW;
	return prng_below(&b->prng, 100) < b->loss_percent;
}

/* The master has all keys, and the replica has just started. */
static void begin(struct busy *b, uint64_t seed)
{
	*b = (struct busy){.f = fixture_new(REPLICA, one_master)};
	prng_seed(&b->prng, seed);
	fixture_crash(b->f, REPLICA);
	for (unsigned i = 0; i < KEYS; i++)
		change(b, i);
	b->f->way_ms[1][REPLICA] = b->f->way_ms[REPLICA][1] = 2;
	b->f->lose = count_and_lose;
	b->f->lose_arg = b;
	fixture_restart(b->f, REPLICA);
}

/* Mostly keys with short values: a log of long ones grows faster than any replica fetches it. */
static void keep_changing_until_whole(struct busy *b, unsigned changes_a_ms)
{
	for (unsigned ms = 0; ms < COPY_MS && !is_whole(b->f); ms++) {
		for (unsigned k = 0; k < changes_a_ms; k++) {
			unsigned i = (unsigned)prng_below(&b->prng, KEYS);
			change(b, prng_below(&b->prng, 100) == 0 ? i : i | 1);
		}
		fixture_run_ms(b->f, 1);
	}
	assert_true(is_whole(b->f));
}

static void assert_true_copy(struct busy *b)
{
	b->loss_percent = 0;
	fixture_run_ms(b->f, 2000);
	for (unsigned i = 0; i < KEYS; i++) {
		char key[FIXTURE_KEY_BYTES];
		key_of(i, key);
		b->f->n_results = 0;
		const struct fixture_result *copy = local_read(b->f, REPLICA, key);
		assert_int_equal(copy->r.outcome, b->writes[i] == 0 ? OUT_NULL : OUT_OK);
		assert_int_equal(strtoul(copy->value, nullptr, 10), b->writes[i]);
		assert_int_equal(copy->r.token, local_read(b->f, 1, key)->r.token);
	}
}

/* Danger: the log has run away after the last page, time after time, and the replica never gets a
 * copy. Or a page and the log, taken in turns, leave a released lock or an old value. */
static void busy_slot_is_copied_at_the_first_try([[maybe_unused]] void **state)
{
	for (uint64_t seed = 1; seed <= 3; seed++) {
		struct busy b;
		begin(&b, seed);
		keep_changing_until_whole(&b, CHANGES_A_MS);
		assert_true(fixture_stats(b.f, 1).log_records > LOG_RECORDS);
		assert_int_equal(fixture_stats(b.f, REPLICA).snapshots, 1);
		assert_true_copy(&b);
		fixture_free(b.f);
	}
}

/* Danger: a repeated question is for a page and its first answer of the log, or the reverse. */
static void busy_slot_is_copied_over_a_bad_link([[maybe_unused]] void **state)
{
	for (uint64_t seed = 1; seed <= 3; seed++) {
		struct busy b;
		begin(&b, seed);
		b.loss_percent = 1;
		b.f->twice = true;
		keep_changing_until_whole(&b, 2);
		assert_true(b.follows > 1);
		assert_true_copy(&b);
		fixture_free(b.f);
	}
}

/* Danger: each page waits for the answer of a log that has no news, 100 ms. */
static void quiet_slot_is_copied_by_pages_alone([[maybe_unused]] void **state)
{
	struct busy b;
	begin(&b, 1);
	keep_changing_until_whole(&b, 0);
	assert_true(b.pages > 50);
	assert_int_equal(b.follows, 1);
	assert_true_copy(&b);
	fixture_free(b.f);
}

/* Danger: a near master is asked without a rest. Or each rest lasts a whole tick of the wheel, and
 * the copy takes many times as long as it has to. */
static void near_master_rests_twice_as_long_as_it_works([[maybe_unused]] void **state)
{
	enum { WAY_NS = 50000 };
	struct busy b;
	begin(&b, 1);
	b.f->way_ms[1][REPLICA] = b.f->way_ms[REPLICA][1] = 0;
	b.f->hold = true;
	unsigned ways = 0;
	for (; !b.paged && ways < 100000; ways++) {
		b.f->now_ns += WAY_NS;
		if (fixture_deliver_one(b.f))
			continue;
		fixture_tick(b.f, 1);
		fixture_tick(b.f, REPLICA);
	}
	assert_in_range(ways / b.pages, 2 * 3, 2 * 5);
	fixture_free(b.f);
}

int main()
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(busy_slot_is_copied_at_the_first_try),
		cmocka_unit_test(busy_slot_is_copied_over_a_bad_link),
		cmocka_unit_test(quiet_slot_is_copied_by_pages_alone),
		cmocka_unit_test(near_master_rests_twice_as_long_as_it_works),
	};
	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
