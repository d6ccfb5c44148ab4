/* A view of bytes owned by somebody else, and little-endian loads and stores. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct bytes {
	const uint8_t *p;
	uint32_t len;
};

static inline struct bytes bytes_of(const void *p, size_t len)
{
	return (struct bytes){.p = p, .len = (uint32_t)len};
}

static inline struct bytes bytes_str(const char *s)
{
	return bytes_of(s, strlen(s));
}

static inline void put_u16(uint8_t *p, uint16_t v)
{
	memcpy(p, &v, sizeof v);
}

static inline void put_u32(uint8_t *p, uint32_t v)
{
	memcpy(p, &v, sizeof v);
}

static inline void put_u64(uint8_t *p, uint64_t v)
{
	memcpy(p, &v, sizeof v);
}

static inline uint16_t get_u16(const uint8_t *p)
{
	uint16_t v;
	memcpy(&v, p, sizeof v);
	return v;
}

static inline uint32_t get_u32(const uint8_t *p)
{
	uint32_t v;
	memcpy(&v, p, sizeof v);
	return v;
}

static inline uint64_t get_u64(const uint8_t *p)
{
	uint64_t v;
	memcpy(&v, p, sizeof v);
	return v;
}

/* True if both are equal, and 8 to 32 bytes long as most keys are. It makes no call: words from
 * both ends cover all bytes. */
static inline bool bytes_eq_usual(struct bytes a, struct bytes b)
{
	size_t n = a.len;
	if (n != b.len || n < 8 || n > 32)
		return false;
	if (get_u64(a.p) != get_u64(b.p) || get_u64(a.p + n - 8) != get_u64(b.p + n - 8))
		return false;
	return n <= 16 || (get_u64(a.p + 8) == get_u64(b.p + 8) &&
				  get_u64(a.p + n - 16) == get_u64(b.p + n - 16));
}

/* memcmp() reads whole vectors, and may wait for a cache line that has none of the bytes. */
static inline bool bytes_eq(struct bytes a, struct bytes b)
{
	return a.len == b.len &&
	       (a.len == 0 || bytes_eq_usual(a, b) || memcmp(a.p, b.p, a.len) == 0);
}

/* Copy @from to @to, and return the end of the copy. Usual lengths need no call. */
static inline uint8_t *bytes_put(uint8_t *to, struct bytes from)
{
	size_t n = from.len;
	if (n - 8 <= 8) {
		put_u64(to, get_u64(from.p));
		put_u64(to + n - 8, get_u64(from.p + n - 8));
	} else if (n - 16 <= 16) {
		memcpy(to, from.p, 16);
		memcpy(to + n - 16, from.p + n - 16, 16);
	} else if (n != 0) {
		memcpy(to, from.p, n);
	}
	return to + n;
}

/* The wire and the state file are little-endian; so is every machine this builds for. */
static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "little-endian machines only");
