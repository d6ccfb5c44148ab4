/* Any client can choose keys that have the same hash. Reports and the work on a slot go in order of
 * the hash, and both may be cut in the midst of such keys. */
#include "base/hash.h"
#include "cluster_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { KEYS = 120, TTL_MS = 50000, NAME_BYTES = 40 };

/* XXH3 multiplies the second word of the key by the first one XOR this constant, so by zero. */
static const char *key(unsigned i)
{
	static char names[KEYS][NAME_BYTES];
	(void)snprintf(names[i], NAME_BYTES, "\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe%08u%016u", i, 0U);
	return names[i];
}

static uint64_t hash_of(unsigned i)
{
	return hash_bytes(bytes_of(key(i), strlen(key(i))));
}

static void the_keys_have_one_hash(void **state)
{
	(void)state;
	for (unsigned i = 1; i < KEYS; i++)
		assert_int_equal(hash_of(i), hash_of(0));
}

/* Long values, so that a report has several pages. */
static void restarted_master_learns_each_key_once(void **state)
{
	(void)state;
	static char value[VALUE_MAX_BYTES + 1];
	memset(value, 'v', VALUE_MAX_BYTES);
	struct fixture *f = fixture_new(3, fixture_quick_slot);
	for (unsigned i = 0; i < KEYS; i++)
		fixture_lock_ok(f, 1, key(i), value, TTL_MS);
	fixture_lose(f, 1, 2, MSG_RELEASE);
	for (unsigned i = 0; i < KEYS; i += 2)
		assert_true(fixture_is_ok(f, fixture_release(f, 1, key(i), value)));
	fixture_lose(f, 0, 0, MSG_READ); /* so master 2 keeps its copies */
	fixture_resync(f, 3);
	fixture_run_ms(f, 20);
	assert_int_equal(fixture_stats(f, 3).slots_voting, 1);
	for (unsigned i = 0; i < KEYS; i++)
		assert_int_equal(fixture_is_ok(f, fixture_read(f, 3, key(i), false)), i % 2 == 1);
	fixture_free(f);
}

/* Each promise that master 3 learns of costs a message, and one step has room for few. */
static void no_key_is_settled_twice(void **state)
{
	(void)state;
	struct fixture *f = fixture_new_masters(4, 3, fixture_quick_slot);
	struct engine_members m = fixture_members(f, 1);
	for (unsigned i = 0; i < KEYS / 2; i++)
		fixture_lock_ok(f, 1, key(i), "v", TTL_MS);
	fixture_lose(f, 4, 3, MSG_TRYLOCK);
	fixture_lose(f, 4, 0, MSG_CONFIRM);
	fixture_lose(f, 0, 4, MSG_QUERY);
	for (unsigned i = KEYS / 2; i < KEYS; i++)
		fixture_lock_ok(f, 4, key(i), "v", TTL_MS);
	m = fixture_next(&m, 4, 0);
	fixture_config_all(f, &m);
	for (unsigned ms = 0; ms < 1000 && fixture_stats(f, 3).slots_voting == 0; ms++)
		fixture_run_ms(f, 1);
	assert_int_equal(fixture_stats(f, 3).slots_voting, 1);
	for (unsigned i = 0; i < KEYS / 2; i++)
		fixture_assert_copy(f, 3, key(i), "v");
	fixture_free(f);
}

static void master_repairs_all_that_it_has_missed(void **state)
{
	(void)state;
	enum { MISSED = 4 };
	struct fixture *f = fixture_new(3, fixture_quick_slot);
	for (unsigned i = 0; i < MISSED; i++)
		fixture_lock_missed_by(f, 1, 3, key(i), "v", TTL_MS);
	fixture_missed(f, 3);
	fixture_run_ms(f, 3000);
	for (unsigned i = 0; i < MISSED; i++)
		fixture_assert_copy(f, 3, key(i), "v");
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_keys_have_one_hash),
		cmocka_unit_test(restarted_master_learns_each_key_once),
		cmocka_unit_test(no_key_is_settled_twice),
		cmocka_unit_test(master_repairs_all_that_it_has_missed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
