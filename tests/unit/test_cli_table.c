/* Tables of the program `locker`, and the memory that they are written to. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "cli/memory_text.h"
#include "cli/table.h"

static const struct column columns[] = {{"key", false}, {"n", true}};

static void assert_shown(struct table *t, const char *text)
{
	struct buf shown = {};
	FILE *f = memory_text_open(&shown);

	assert_int_equal(table_show(t, f), !strstr(text, "out of memory"));
	(void)fputc('\0', f);
	assert_true(memory_text_close(f));
	assert_string_equal((const char *)shown.data, text);
	buf_fini(&shown);
}

static void test_table_shows_each_row_once(void **state)
{
	struct table t;

	table_open(&t, columns, 2);
	table_cell(&t, "deploy");
	table_cell(&t, "%d", 12);
	assert_shown(&t, "key      n\ndeploy  12\n");
	table_cell(&t, "a");
	table_cell(&t, "%d", 1);
	assert_shown(&t, "a        1\n");
	table_close(&t);
}

/* Danger: `locker list` leaves locks out, and ends with status 0. */
static void test_table_that_has_lost_a_row_says_so(void **state)
{
	struct table t;

	table_open(&t, columns, 2);
	t.text.max = 1; /* as if it could not grow, for a while */
	table_cell(&t, "%20000s", "long");
	t.text.max = 0;
	table_cell(&t, "%d", 1);
	assert_shown(&t, "(out of memory: a table is missing here)\n");
	table_close(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_table_shows_each_row_once),
		cmocka_unit_test(test_table_that_has_lost_a_row_says_so),
	};
	return cmocka_run_group_tests_name("cli_table", tests, NULL, NULL);
}
