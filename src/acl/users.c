#include <stdlib.h>

#include "acl/acl.h"

const struct acl_user *acl_find(const struct acl *acl, struct bytes name)
{
	for (unsigned i = 0; i < acl->n_users; i++)
		if (bytes_eq(name, bytes_of(acl->users[i].name, acl->users[i].name_bytes)))
			return &acl->users[i];
	return NULL;
}

/* Without a branch that depends on the names, which have zeroes behind them. */
static bool same_name(const char a[ACL_NAME_MAX_BYTES + 1], const char b[ACL_NAME_MAX_BYTES + 1])
{
	uint64_t differ = 0;
	for (size_t i = 0; i <= ACL_NAME_MAX_BYTES; i += sizeof differ)
		differ |= get_u64((const uint8_t *)a + i) ^ get_u64((const uint8_t *)b + i);
	return differ == 0;
}
static_assert((ACL_NAME_MAX_BYTES + 1) % sizeof(uint64_t) == 0, "names are whole words");

const struct acl_user *acl_find_evenly(const struct acl *acl, struct bytes name)
{
	static const struct acl_user nobody;
	char padded[sizeof nobody.name] = "";
	unsigned found = acl->n_users;
	if (name.len <= ACL_NAME_MAX_BYTES && name.len > 0)
		memcpy(padded, name.p, name.len);
	for (unsigned i = 0; i < acl->n_users; i++) {
		const struct acl_user *user = &acl->users[i];
		bool same = same_name(user->name, padded) & (user->name_bytes == name.len);
		found = same ? i : found;
	}
	return found < acl->n_users ? &acl->users[found] : &nobody;
}

const struct acl_user *acl_login(
	const struct acl *acl, struct bytes name, struct bytes password, unsigned *ret_password)
{
	uint8_t digest[SHA256_BYTES];
	const struct acl_user *user = acl_find_evenly(acl, name);
	unsigned which = ACL_NO_PASSWORD;
	sha256_of(password, digest);
	for (unsigned i = 0; i < ACL_PASSWORDS_MAX; i++) {
		bool same = same_bytes(user->passwords[i], digest, sizeof digest) &
			    (i < user->n_passwords);
		which = same ? i : which;
	}
	explicit_bzero(digest, sizeof digest);
	*ret_password = which;
	return user->on && (which != ACL_NO_PASSWORD || user->nopass) ? user : NULL;
}

static const struct acl_user *find_certificate(const struct acl *acl, const char *name)
{
	for (unsigned i = 0; i < acl->n_users; i++)
		if (acl->users[i].on && acl->users[i].cert != NULL &&
			strcmp(acl->users[i].cert, name) == 0)
			return &acl->users[i];
	return NULL;
}

const struct acl_user *acl_find_certified(const struct acl *acl, struct bytes names)
{
	const struct acl_user *user = NULL;
	if (names.len == 0)
		return NULL;
	const char *end = (const char *)names.p + names.len;
	for (const char *name = (const char *)names.p; user == NULL && name < end;
		name += strlen(name) + 1)
		user = find_certificate(acl, name);
	return user;
}

bool acl_admits_anybody(const struct acl *acl)
{
	unsigned keys = RIGHT_READS_ANY | RIGHT_CHANGES_ANY;
	return acl == NULL || (acl->fallback != NULL && (acl->fallback->rights & ~keys) != 0);
}

uint16_t acl_rights(const struct acl_user *user)
{
	return user->rights | RIGHT_GREET | RIGHT_USER;
}

static bool begins(const struct acl_key *k, struct bytes text)
{
	return k->bytes <= text.len && memcmp(k->text, text.p, k->bytes) == 0;
}

bool acl_has_key(const struct acl_user *user, struct bytes key, bool changes)
{
	for (unsigned i = 0; i < user->n_keys; i++) {
		const struct acl_key *k = &user->keys[i];
		if ((k->prefix || k->bytes == key.len) && begins(k, key) &&
			!(changes && k->reads_only))
			return true;
	}
	return false;
}

bool acl_has_prefix(const struct acl_user *user, struct bytes prefix)
{
	for (unsigned i = 0; i < user->n_keys; i++)
		if (user->keys[i].prefix && begins(&user->keys[i], prefix))
			return true;
	return false;
}

/* All that @key names, @user has by a single entry. */
static bool covers(const struct acl_user *user, const struct acl_key *key)
{
	struct bytes text = bytes_of(key->text, key->bytes);
	for (unsigned i = 0; i < user->n_keys; i++) {
		const struct acl_key *k = &user->keys[i];
		bool wide = k->prefix || (!key->prefix && k->bytes == key->bytes);
		if (wide && begins(k, text) && (key->reads_only || !k->reads_only))
			return true;
	}
	return false;
}

unsigned acl_same_password(
	const struct acl_user *now, const struct acl_user *was, unsigned password)
{
	for (unsigned i = 0; password < was->n_passwords && i < now->n_passwords; i++)
		if (same_bytes(now->passwords[i], was->passwords[password], SHA256_BYTES))
			return i;
	return ACL_NO_PASSWORD;
}

static bool keeps_password(
	const struct acl_user *now, const struct acl_user *was, unsigned password)
{
	if (was->cert != NULL)
		return now->cert != NULL && strcmp(now->cert, was->cert) == 0;
	return now->nopass || acl_same_password(now, was, password) != ACL_NO_PASSWORD;
}

const struct acl_user *acl_successor(
	const struct acl *next, const struct acl_user *was, unsigned password)
{
	const struct acl_user *now = acl_find(next, bytes_of(was->name, was->name_bytes));
	if (now == NULL || !now->on || !keeps_password(now, was, password) ||
		(was->rights & ~now->rights) != 0)
		return NULL;
	for (unsigned i = 0; i < was->n_keys; i++)
		if (!covers(now, &was->keys[i]))
			return NULL;
	return now;
}
