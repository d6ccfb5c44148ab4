/* The input that a link keeps while its handler is behind, fed by hand. */
#include "io_world.h"

enum { LIMIT_BYTES = 1024 * 1024, SLACK_BYTES = 64 * 1024, STEP_BYTES = 4096 };

static struct io io;
static struct conn conn;
static size_t appetite, fed, used;

static uint8_t byte_at(size_t position)
{
	return (uint8_t)(position % 251);
}

static ssize_t take(void *self, struct link *link, const uint8_t *data, size_t len)
{
	size_t n = len < appetite ? len : appetite;
	for (size_t i = 0; i < n; i++)
		if (data[i] != byte_at(used++))
			fail_msg("byte %zu is out of order", used);
	appetite -= n;
	return (ssize_t)n;
}

static void feed(size_t bytes, size_t handler_takes)
{
	uint8_t piece[STEP_BYTES];
	appetite = handler_takes;
	for (; bytes > 0; bytes -= STEP_BYTES) {
		for (size_t i = 0; i < STEP_BYTES; i++)
			piece[i] = byte_at(fed++);
		stream_feed(&io, &conn, piece, STEP_BYTES);
		assert_int_equal(conn.state, CONN_OPEN);
	}
	assert_int_equal(io.kept_bytes, fed - used);
}

static int setup(void **state)
{
	static const struct env_handler handler = {.data = take};
	io = (struct io){.handler = &handler, .cfg.input_max_bytes = LIMIT_BYTES};
	conn = (struct conn){.state = CONN_OPEN, .link.kind = LINK_CLIENT};
	buf_init(&conn.input, LIMIT_BYTES + SLACK_BYTES);
	fed = used = 0;
	return 0;
}

static int teardown(void **state)
{
	stream_release_input(&io, &conn);
	return 0;
}

/* Danger: what is used already fills the buffer, and a client within its limit is closed. */
static void test_input_may_stay_near_a_large_limit(void **state)
{
	feed(LIMIT_BYTES - STEP_BYTES, 0);
	for (size_t i = 0; i < 2 * LIMIT_BYTES / STEP_BYTES; i++)
		feed(STEP_BYTES, STEP_BYTES);
}

/* Danger: each connection keeps megabytes for a whole wait, and no limit counts them. */
static void test_input_that_waits_keeps_no_large_buffer(void **state)
{
	feed(LIMIT_BYTES - STEP_BYTES, 0);
	feed(STEP_BYTES, LIMIT_BYTES - 30);
	assert_true(conn.input.cap <= STEP_BYTES);
	feed(STEP_BYTES, SIZE_MAX);
	assert_int_equal(used, fed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_input_may_stay_near_a_large_limit, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_input_that_waits_keeps_no_large_buffer, setup, teardown),
	};
	return cmocka_run_group_tests_name("io_input", tests, NULL, NULL);
}
