/* Decimal numbers, strict as Redis takes them: no spaces, no plus sign, no leading zeros. */
#pragma once

#include "base/bytes.h"

/* All of [p, p+len) is one integer: true and *ret, or false (also when it overflows). */
static inline bool decimal_parse(const uint8_t *p, size_t len, int64_t *ret)
{
	bool negative = len != 0 && p[0] == '-';
	if (negative) {
		p++;
		len--;
	}
	if (len == 0 || len > 19) /* 2^63 has 19 digits, so v below cannot wrap */
		return false;
	if (p[0] == '0' && (len > 1 || negative))
		return false;
	uint64_t v = 0;
	for (size_t i = 0; i < len; i++) {
		unsigned digit = (unsigned)p[i] - '0';
		if (digit > 9)
			return false;
		v = v * 10 + digit;
	}
	if (v > (uint64_t)INT64_MAX + negative)
		return false;
	*ret = negative ? (int64_t)(0 - v) : (int64_t)v;
	return true;
}

static inline unsigned decimal_digits(uint64_t v)
{
	static const uint64_t power[] = {0, 10, 100, 1000, 10000, 100000, 1000000, 10000000,
		100000000, 1000000000, 10000000000, 100000000000, 1000000000000, 10000000000000,
		100000000000000, 1000000000000000, 10000000000000000, 100000000000000000,
		1000000000000000000, UINT64_C(10000000000000000000)};
	unsigned bits = 64 - (unsigned)__builtin_clzll(v | 1);
	unsigned least = bits * 1233 >> 12; /* 1233 / 4096 is the logarithm of 2 */
	return least + (v >= power[least]);
}

/* The eight digits of @v < 10^8 as text. Each step halves all parts of the word at once. */
static inline uint64_t decimal_eight(uint32_t v)
{
	uint64_t fours = v / 10000 | (uint64_t)(v % 10000) << 32;
	uint64_t hundreds = fours * 10486 >> 20 & UINT64_C(0x0000007f0000007f);
	uint64_t twos = hundreds | (fours - 100 * hundreds) << 16;
	uint64_t tens = twos * 103 >> 10 & UINT64_C(0x000f000f000f000f);
	return tens | (twos - 10 * tens) << 8 | UINT64_C(0x3030303030303030);
}

/* Write @v at @p; returns the end. */
static inline uint8_t *decimal_write(uint8_t *p, uint64_t v)
{
	enum { EIGHT_DIGITS = 100000000 };
	if (v < 10) {
		*p = (uint8_t)('0' + v);
		return p + 1;
	}
	unsigned left = decimal_digits(v);
	uint8_t *end = p + left;
	for (; left > 8; left -= 8, v /= EIGHT_DIGITS)
		put_u64(p + left - 8, decimal_eight((uint32_t)(v % EIGHT_DIGITS)));
	uint64_t text = decimal_eight((uint32_t)v);
	uint64_t first = text >> 8 * (8 - left);
	if (left >= 4) { /* two words that may overlap */
		put_u32(p, (uint32_t)first);
		put_u32(p + left - 4, (uint32_t)(text >> 32));
		return end;
	}
	for (unsigned i = 0; i < left; i++)
		p[i] = (uint8_t)(first >> 8 * i);
	return end;
}
