/* Which grants were released here lately, and by which value. A Redlock client that is given
 * several nodes has its lock released by each of them: one finds it, and the others hear by this
 * that it was this client's. A later release may take the place of an earlier one: then the answer
 * is that nothing is held, which is as true. Other releases are noted apart: master.c.
 * Owner  the shard thread. */
#pragma once

#include "base/hash.h"

enum { RELEASES_NOTED = 1024 };

struct release {
	uint64_t name;  /* of key and value */
	uint64_t token; /* of the grant; 0: none */
};

struct releases {
	struct release noted[RELEASES_NOTED];
};

static inline uint64_t release_name(uint64_t key_hash, struct bytes value)
{
	return hash_mix(key_hash, hash_bytes(value));
}

static inline void releases_note(struct releases *r, uint64_t name, uint64_t token)
{
	r->noted[name % RELEASES_NOTED] = (struct release){name, token};
}

/* The token of the last grant that was released by this name; 0: none is known. */
static inline uint64_t releases_token(const struct releases *r, uint64_t name)
{
	const struct release *noted = &r->noted[name % RELEASES_NOTED];
	return noted->name == name ? noted->token : 0;
}
