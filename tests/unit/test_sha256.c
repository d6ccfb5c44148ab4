#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/sha256.h"

static void assert_sha256(const char *text, unsigned times, size_t piece, const char *hex)
{
	struct sha256 s;
	uint8_t digest[SHA256_BYTES];
	char got[2 * SHA256_BYTES + 1];
	sha256_init(&s);
	for (unsigned i = 0; i < times; i++)
		for (size_t at = 0; at < strlen(text); at += piece) {
			size_t left = strlen(text) - at;
			sha256_add(&s, bytes_of(text + at, left < piece ? left : piece));
		}
	sha256_end(&s, digest);
	for (unsigned i = 0; i < SHA256_BYTES; i++)
		(void)snprintf(got + (size_t)i * 2, 3, "%02x", digest[i]);
	assert_string_equal(got, hex);
}

/* FIPS 180-2, appendix B, and the empty text. */
static void test_sha256_known_answers(void **state)
{
	(void)state;
	assert_sha256("", 1, 1, "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
	assert_sha256(
		"abc", 1, 64, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
	assert_sha256("abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq", 1, 64,
		"248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1");
	assert_sha256("a", 1000000, 1,
		"cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0");
}

static void test_sha256_pieces_make_no_difference(void **state)
{
	(void)state;
	for (size_t piece = 1; piece < 60; piece++)
		assert_sha256("abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq", 1, piece,
			"248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1");
}

static void test_sha256_every_byte_counts_in_a_comparison(void **state)
{
	(void)state;
	uint8_t a[SHA256_BYTES] = {}, b[SHA256_BYTES] = {};
	assert_true(same_bytes(a, b, sizeof a));
	for (unsigned i = 0; i < 8 * sizeof a; i++) {
		b[i / 8] = (uint8_t)(1 << i % 8);
		assert_false(same_bytes(a, b, sizeof a));
		b[i / 8] = 0;
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_sha256_known_answers),
		cmocka_unit_test(test_sha256_pieces_make_no_difference),
		cmocka_unit_test(test_sha256_every_byte_counts_in_a_comparison),
	};
	return cmocka_run_group_tests_name("sha256", tests, NULL, NULL);
}
