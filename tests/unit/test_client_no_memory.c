/* The node finds no memory in the middle of a command. The program is linked with --wrap for calloc
 * and realloc. */
#include "client_world.h"

#include <errno.h>

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
void *__real_calloc(size_t n, size_t bytes);
void *__wrap_calloc(size_t n, size_t bytes);
void *__real_realloc(void *p, size_t bytes);
void *__wrap_realloc(void *p, size_t bytes);

static bool has_no_memory;
static unsigned fails_in; /* calls of realloc(); 0: never */

void *__wrap_realloc(void *p, size_t bytes)
{
	return fails_in > 0 && --fails_in == 0 ? NULL : __real_realloc(p, bytes);
}

void *__wrap_calloc(size_t n, size_t bytes)
{
	return has_no_memory ? NULL : __real_calloc(n, bytes);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Danger: the engine has queued the waiter already. It later grants the key, waits for a receipt
 * that nobody sends, and all other clients of the node wait behind it. */
static void wait_without_room_for_its_reply_is_cancelled(void **state)
{
	(void)state;
	const char *key = key_of(0, "k");
	struct wire *first = dial(0), *second = dial(0);
	w.defer = true;
	say(first, with("LOCK $ v 100 WAIT 1000", key));

	has_no_memory = true;
	say(second, with("LOCK $ w 100 WAIT 1000", key));
	has_no_memory = false;
	turns(2);
	assert_false(second->open);
	assert_int_equal(w.n_ops, 2);
	assert_int_equal(w.cancelled, 1);
	assert_int_equal(w.cancel_tag, w.ops[1].op.tag);
}

/* Danger: `locker acl check` counts too few connections that would be closed. */
static void list_of_clients_is_whole_or_refused(void **state)
{
	unsigned whole = 0;
	for (unsigned n = 1; n <= 12; n++) {
		assert_int_equal(world_setup(state), 0);
		struct wire *x = dial(0);
		say(dial(1), "PING");
		queue(x, "CLIENT LIST");
		fails_in = n;
		feed(x);
		turns(2);
		fails_in = 0;
		if (x->open && x->link.out.data[0] != '-') {
			expect_has(x, "id=100 ");
			expect_has(x, "id=101 ");
			whole++;
		}
		assert_int_equal(world_teardown(state), 0);
	}
	assert_in_range(whole, 1, 11);
}

/* The blanks and line ends in the reply to @command if realloc() fails at its call @n; 0: the
 * client is closed. */
static size_t count_gaps(void **state, const char *command, unsigned n)
{
	assert_int_equal(world_setup(state), 0);
	struct wire *x = dial(0);
	queue(x, command);
	fails_in = n;
	feed(x);
	turns(2);
	fails_in = 0;
	size_t gaps = 0; /* not bytes: INFO has figures that vary */
	for (size_t i = 0; x->open && i < x->link.out.len; i++)
		gaps += x->link.out.data[i] <= ' ';
	assert_int_equal(world_teardown(state), 0);
	return gaps;
}

/* Danger: a script reads an INFO without its `state`, or a user without the rights. */
static void texts_are_whole_or_not_sent(void **state)
{
	static const char *const texts[] = {
		"INFO", "CLIENT INFO", "ACL LIST", "ACL GETUSER default"};
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		size_t whole = count_gaps(state, texts[i], 0);
		unsigned closed = 0;
		for (unsigned n = 1; n <= 12; n++) {
			size_t gaps = count_gaps(state, texts[i], n);
			if (gaps != 0 && gaps != whole)
				fail_msg("%s: %zu of %zu gaps", texts[i], gaps, whole);
			closed += gaps == 0;
		}
		assert_in_range(closed, 1, 11);
	}
}

/* Danger: two nodes with one file show two digests, and the operator looks for a difference. */
static void digest_of_users_is_right_or_the_file_is_refused(void **state)
{
	(void)state;
	static const char file[] = "user default on nopass ~* +@all\n";
	struct acl *acl = NULL;
	char why[256];
	fails_in = 1;
	assert_int_equal(acl_parse(file, sizeof file - 1, "users", &acl, why, sizeof why), -ENOMEM);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			wait_without_room_for_its_reply_is_cancelled, world_setup, world_teardown),
		cmocka_unit_test(list_of_clients_is_whole_or_refused),
		cmocka_unit_test(texts_are_whole_or_not_sent),
		cmocka_unit_test(digest_of_users_is_right_or_the_file_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
