#include "acl/acl.h"

#define GROUPS (RIGHT_READ | RIGHT_LOCK | RIGHT_LIST | RIGHT_WATCH | RIGHT_BREAK | RIGHT_ADMIN)

static bool add(struct buf *b, const char *text)
{
	return buf_append(b, text, strlen(text)) == 0;
}

/* The widest first, so that a description is short. */
const struct acl_group acl_groups[] = {
	{"all", RIGHT_READ | RIGHT_LOCK | RIGHT_LIST | RIGHT_WATCH | RIGHT_BREAK | RIGHT_ADMIN},
	{"lock", RIGHT_READ | RIGHT_LOCK},
	{"write", RIGHT_READ | RIGHT_LOCK}, /* Redis' word for it */
	{"read", RIGHT_READ},
	{"list", RIGHT_LIST},
	{"watch", RIGHT_WATCH},
	{"break", RIGHT_BREAK},
	{"admin", RIGHT_ADMIN},
	{0},
};

bool acl_describe_keys(const struct acl_user *user, struct buf *b)
{
	bool whole = true;
	for (unsigned i = 0; i < user->n_keys; i++) {
		const struct acl_key *k = &user->keys[i];
		whole &= add(b, i > 0 ? " " : "");
		whole &= add(b, k->reads_only ? "%R~" : "~");
		whole &= buf_append(b, k->text, k->bytes) == 0;
		whole &= add(b, k->prefix ? "*" : "");
	}
	return whole;
}

bool acl_describe_groups(const struct acl_user *user, struct buf *b)
{
	bool whole = true;
	unsigned left = user->rights & GROUPS;
	const char *gap = "";
	if (left == 0)
		whole &= add(b, "-@all");
	while (left != 0) {
		const struct acl_group *g = acl_groups;
		while ((g->rights & left) == 0 || (g->rights & ~user->rights) != 0)
			g++;
		whole &= add(b, gap);
		whole &= add(b, "+@");
		whole &= add(b, g->name);
		gap = " ";
		left &= ~(unsigned)g->rights;
	}
	return whole;
}

bool acl_describe(const struct acl_user *user, struct buf *b)
{
	bool whole = true;
	char hex[SHA256_HEX_BYTES + 1];
	whole &= add(b, "user ");
	whole &= buf_append(b, user->name, user->name_bytes) == 0;
	whole &= add(b, user->on ? " on" : " off");
	whole &= add(b, user->nopass ? " nopass" : "");
	whole &= add(b, user->cert != NULL ? " cert=" : "");
	whole &= add(b, user->cert != NULL ? user->cert : "");
	for (unsigned i = 0; i < user->n_passwords; i++) {
		sha256_hex(user->passwords[i], hex);
		whole &= add(b, " #");
		whole &= add(b, hex);
	}
	whole &= add(b, user->n_keys > 0 ? " " : "");
	whole &= acl_describe_keys(user, b);
	whole &= add(b, " ");
	whole &= acl_describe_groups(user, b);
	return whole;
}
