/* Users: who may log in, and what a user may do to which keys. --acl-file, in a subset of Redis'
 * syntax, becomes one table that nobody changes any more; another file becomes another table.
 *
 *   parse.c     the text of a file to a table
 *   users.c     logging in, keys, and what a user keeps in another table
 *   describe.c  users as text again */
#pragma once

#include "base/buf.h"
#include "base/limits.h"
#include "base/sha256.h"

enum {
	ACL_NAME_MAX_BYTES = 31,
	ACL_PASSWORDS_MAX = 4, /* of a user: more than the old one and the new one */
	ACL_KEYS_MAX = 32,
	ACL_USERS_MAX = 4096,
	ACL_FILE_MAX_BYTES = 1 << 20,
	ACL_NO_PASSWORD = ACL_PASSWORDS_MAX, /* the user logged in without one */
};

/* What a connection may do. A new connection has none of these. */
enum right {
	RIGHT_GREET = 1 << 0, /* log in, or leave */
	RIGHT_USER = 1 << 1,  /* what every user may do */
	RIGHT_READ = 1 << 2,
	RIGHT_LOCK = 1 << 3,
	RIGHT_LIST = 1 << 4,
	RIGHT_WATCH = 1 << 5,
	RIGHT_BREAK = 1 << 6,
	RIGHT_ADMIN = 1 << 7,
	RIGHT_READS_ANY = 1 << 8, /* keys are looked at, and every key may be */
	RIGHT_CHANGES_ANY =
		1 << 9, /* locks are taken, changed or ended, and those of every key may be */
	RIGHTS_ALL = (1 << 10) - 1,
};

/* `~text`, `~text*` or `%R~text`. */
struct acl_key {
	const char *text;
	uint16_t bytes;
	bool prefix;
	bool reads_only;
};

struct acl_user {
	char name[ACL_NAME_MAX_BYTES + 1]; /* zeroes behind it */
	uint8_t name_bytes;
	bool on;
	bool nopass;
	uint8_t n_passwords, n_keys;
	uint16_t rights; /* enum right, but RIGHT_GREET and RIGHT_USER */
	uint32_t line;
	const char *cert; /* NULL, or what a certificate calls the user, who has no password */
	uint8_t passwords[ACL_PASSWORDS_MAX][SHA256_BYTES]; /* their digests */
	struct acl_key keys[ACL_KEYS_MAX];
};

struct acl {
	struct acl_user *users; /* by name, ascending */
	unsigned n_users;
	const struct acl_user *fallback; /* who does not log in is `default`; NULL: nobody */
	char digest[17];                 /* the same for tables that mean the same */
	char *text;                      /* keys are in it */
};

struct acl_group {
	const char *name;
	uint16_t rights;
};
/* By name, without the @. The last one has no name. */
extern const struct acl_group acl_groups[];

/* ---- parse.c ---- */
/* 0 and *@ret; or -EINVAL or -ENOMEM with a whole sentence in @why. @name stands for the file
 * there. No password is quoted. */
int acl_parse(const char *text, size_t bytes, const char *name, struct acl **ret, char *why,
	size_t why_bytes);
/* The same of a file; also -errno where it cannot be read. */
int acl_read(const char *path, struct acl **ret, char *why, size_t why_bytes);
void acl_free(struct acl *acl);

/* ---- users.c ---- */
/* NULL: no such user. Its time tells whether there is one: not for those who log in. */
const struct acl_user *acl_find(const struct acl *acl, struct bytes name);
/* Reads the names of all users, so that the time does not tell which there are. A user without a
 * name: no such one. */
const struct acl_user *acl_find_evenly(const struct acl *acl, struct bytes name);
/* NULL: the user is not there or is off, or the password is wrong; how long it takes does not tell
 * which. *@ret_password: which of the user's it is, or ACL_NO_PASSWORD. */
const struct acl_user *acl_login(
	const struct acl *acl, struct bytes name, struct bytes password, unsigned *ret_password);
/* The user who has one of the names of a certificate, each of which ends with a NUL. NULL: nobody.
 */
const struct acl_user *acl_find_certified(const struct acl *acl, struct bytes names);
/* Is somebody served who does not say who he is? @acl NULL: there are no users. */
bool acl_admits_anybody(const struct acl *acl);
/* What a connection of @user may do. */
uint16_t acl_rights(const struct acl_user *user);
/* May @user look at @key, or, with @changes, take, change and end its lock? */
bool acl_has_key(const struct acl_user *user, struct bytes key, bool changes);
/* May @user look at every key with this prefix? */
bool acl_has_prefix(const struct acl_user *user, struct bytes prefix);
/* The user of @next that a connection goes on as, which logged in as @was with @password; NULL: the
 * user, the password or a right is gone. */
const struct acl_user *acl_successor(
	const struct acl *next, const struct acl_user *was, unsigned password);
/* Which of the passwords of @now is @password of @was; or ACL_NO_PASSWORD. */
unsigned acl_same_password(
	const struct acl_user *now, const struct acl_user *was, unsigned password);

/* ---- describe.c ---- */
/* As a line of the file, without its end. False: memory has run out, and words are missing. */
bool acl_describe(const struct acl_user *user, struct buf *b);
bool acl_describe_keys(const struct acl_user *user, struct buf *b);
bool acl_describe_groups(const struct acl_user *user, struct buf *b);
