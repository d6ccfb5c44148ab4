/* What the nodes of a cluster know, and nobody else. */
#pragma once

#include <stdint.h>

enum {
	SECRETS_MAX = 2,
	SECRET_KEY_BYTES = 32,
	SECRET_ID_BYTES = 16,
};

struct secret {
	uint8_t root[SECRET_KEY_BYTES];
	char id[SECRET_ID_BYTES + 1]; /* in hex; says which secret it is, and nothing of it */
	uint32_t short_id;            /* the first bits of @id, but never 0 */
};

struct secrets {
	unsigned n;
	struct secret v[SECRETS_MAX]; /* the first is used, each is accepted */
};

/* False: @why (TLS_WHY_BYTES) names the file, the line and what is wrong there. */
bool secrets_read(const char *path, struct secrets *ret, char *why);
/* Another key for each purpose, none of which tells anything of the others. */
void secret_key(const struct secret *s, const char *purpose, uint8_t ret[SECRET_KEY_BYTES]);
