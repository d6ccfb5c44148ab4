/* How requests become bytes and bytes become answers, for each kind of server. */
#pragma once

#include <sys/types.h>

#include "base/buf.h"
#include "stats.h"

struct load_config;
struct conn;

/* One request. Both numbers are written out in decimal, padded to the configured length. */
struct ask {
	enum op op;
	unsigned place; /* of the connection's pipeline */
	uint64_t key;
	uint64_t value;
};

enum verdict {
	VERDICT_YES,
	VERDICT_NO, /* held by another, or nothing there */
	VERDICT_ERROR,
};

/* Answers in the order of the requests do not name their place. */
#define PLACE_OLDEST (~0u)

struct answer {
	unsigned place;
	enum verdict verdict;
	struct bytes word; /* the error; it is counted by what stands before the first blank */
};

struct codec {
	/* What the connections of a thread share; NULL: out of memory. */
	void *(*new)(const struct load_config *cfg);
	void (*free)(void *shared);
	/* What a connection needs, with its greeting in @out; NULL: out of memory. It calls
	 * load_ready() when requests may follow, from here or from hear(). */
	void *(*open)(void *shared, struct conn *conn, struct buf *out);
	void (*close)(void *talk);
	/* False: no room. */
	bool (*ask)(void *talk, struct buf *out, const struct ask *ask);
	/* Calls load_answered() for each answer in @data. How many bytes were used; -1: they make
	 * no sense. */
	ssize_t (*hear)(void *talk, struct buf *out, const uint8_t *data, size_t len);
	/* direct_find(); NULL: such servers have no ports for their threads. */
	bool (*find_threads)(struct load_config *cfg, char *why, size_t why_bytes);
};

void load_ready(struct conn *c);
void load_answered(struct conn *c, const struct answer *a);

extern const struct codec codec_resp;
/* Appends AUTH to @out. @auth: USER:PASSWORD, or a PASSWORD alone, as the program `locker` reads
 * it. */
bool resp_login(struct buf *out, const char *auth);

/* Write @n at the end of @len bytes, zeros before it. */
static inline void put_digits(uint8_t *p, uint32_t len, uint64_t n)
{
	memset(p, '0', len);
	for (uint32_t i = len; n > 0 && i > 0; n /= 10)
		p[--i] = (uint8_t)('0' + n % 10);
}
