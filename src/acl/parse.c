#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "acl/acl.h"

#define GROUPS "read, lock, list, watch, break, admin or all"

struct parse {
	struct acl *acl;
	const char *name;
	unsigned line;
	char *why;
	size_t why_bytes;
};

[[gnu::format(printf, 2, 3)]] static int refuse(const struct parse *p, const char *format, ...)
{
	va_list args;
	int n = p->line == 0 ? snprintf(p->why, p->why_bytes, "%.300s: ", p->name)
			     : snprintf(p->why, p->why_bytes, "%.300s:%u: ", p->name, p->line);
	if (n < 0 || (size_t)n >= p->why_bytes)
		return -EINVAL;
	va_start(args, format);
	(void)vsnprintf(p->why + n, p->why_bytes - (size_t)n, format, args);
	va_end(args);
	return -EINVAL;
}

/* ---- the words of a user ---- */

static int digit_of(char ch)
{
	if (ch >= '0' && ch <= '9')
		return ch - '0';
	ch |= 0x20;
	return ch >= 'a' && ch <= 'f' ? ch - 'a' + 10 : -1;
}

static int take_password(const struct parse *p, struct acl_user *u, const char *hex)
{
	uint8_t digest[SHA256_BYTES];
	if (*hex == '\0')
		return refuse(p, "a comment takes a whole line, which begins with #");
	if (u->n_passwords == ACL_PASSWORDS_MAX)
		return refuse(p, "a user has at most %d passwords", ACL_PASSWORDS_MAX);
	for (unsigned i = 0; i < SHA256_HEX_BYTES; i++) {
		int digit = digit_of(hex[i]);
		if (digit < 0)
			return refuse(p,
				"behind # stand the 64 digits (0-9, a-f) that `locker password` "
				"prints");
		digest[i / 2] = (uint8_t)(i % 2 == 0 ? digit << 4 : digest[i / 2] | digit);
	}
	if (hex[SHA256_HEX_BYTES] != '\0')
		return refuse(p, "there is more than 64 digits behind #");
	u->nopass = false; /* as in Redis, the later of the two counts */
	for (unsigned i = 0; i < u->n_passwords; i++)
		if (memcmp(u->passwords[i], digest, sizeof digest) == 0)
			return 0;
	memcpy(u->passwords[u->n_passwords++], digest, sizeof digest);
	return 0;
}

/* The name of a certificate, which logs its owner in. */
static int take_cert(const struct parse *p, struct acl_user *u, const char *name)
{
	if (*name == '\0')
		return refuse(p,
			"behind cert= stands what a certificate calls its owner: its CN, a "
			"DNS name or a URI");
	if (u->cert != NULL)
		return refuse(p, "a user has one cert=; name another user for another certificate");
	for (unsigned i = 0; i < p->acl->n_users; i++)
		if (p->acl->users[i].cert != NULL && strcmp(p->acl->users[i].cert, name) == 0)
			return refuse(
				p, "user %s has cert=%.80s already", p->acl->users[i].name, name);
	u->cert = name;
	return 0;
}

/* @text: what is behind the ~. */
static int take_key(const struct parse *p, struct acl_user *u, const char *text, bool reads_only)
{
	size_t bytes = strlen(text);
	if (bytes == 0)
		return refuse(p, "no key stands behind ~; ~* are all keys");
	bool prefix = text[bytes - 1] == '*';
	bytes -= prefix;
	if (strcspn(text, "*?[]\\") < bytes || *text == '"' || *text == '\'')
		return refuse(p,
			"~%.80s: a key is written out, or has a single * at its end; other "
			"patterns and quotation marks are not served",
			text);
	if (bytes > KEY_MAX_BYTES)
		return refuse(p, "a key has at most %d bytes", KEY_MAX_BYTES);
	if (u->n_keys == ACL_KEYS_MAX)
		return refuse(p, "a user has at most %d keys; a prefix like ~jobs:* names many",
			ACL_KEYS_MAX);
	u->keys[u->n_keys++] = (struct acl_key){
		.text = text, .bytes = (uint16_t)bytes, .prefix = prefix, .reads_only = reads_only};
	if (prefix && bytes == 0)
		u->rights |= reads_only ? RIGHT_READS_ANY : RIGHT_READS_ANY | RIGHT_CHANGES_ANY;
	return 0;
}

/* A password that somebody forgot to hash may begin with a -, too: the word is not quoted. */
static int take_group(const struct parse *p, struct acl_user *u, const char *word, unsigned number)
{
	if (strcasecmp(word, "-@all") == 0 || strcasecmp(word, "nocommands") == 0) {
		u->rights &= RIGHT_READS_ANY | RIGHT_CHANGES_ANY;
		return 0;
	}
	if (strcasecmp(word, "allcommands") == 0)
		word = "+@all";
	for (const struct acl_group *g = acl_groups; g->name != NULL; g++) {
		if (strncmp(word, "+@", 2) == 0 && strcasecmp(word + 2, g->name) == 0) {
			u->rights |= g->rights;
			return 0;
		}
	}
	return refuse(p, "word %u: rights are given for whole groups only: +@ and " GROUPS, number);
}

/* Redis writes these into its files. Nothing here has channels, and payloads are always checked. */
static bool says_nothing(const char *word)
{
	static const char *const words[] = {
		"resetchannels", "allchannels", "&*", "sanitize-payload", "skip-sanitize-payload"};
	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
		if (strcasecmp(word, words[i]) == 0)
			return true;
	return false;
}

/* An unknown word may be a password that somebody forgot to hash: it is not quoted. */
static int refuse_word(const struct parse *p, const char *word, unsigned number)
{
	if (*word == '>' || *word == '<')
		return refuse(p,
			"this file holds no passwords: `locker password --ask` makes the # that "
			"stands for one");
	if (*word == '(')
		return refuse(p, "selectors, in parentheses, are not served: name two users");
	return refuse(p,
		"word %u is not understood: a user has on or off, nopass, #SHA256 or cert=NAME, "
		"~KEY, "
		"~PREFIX*, %%R~KEY to look only, and +@ with " GROUPS,
		number);
}

static int take_word(const struct parse *p, struct acl_user *u, char *word, unsigned number)
{
	if (strcasecmp(word, "on") == 0 || strcasecmp(word, "off") == 0) {
		u->on = strcasecmp(word, "on") == 0;
		return 0;
	}
	if (strcasecmp(word, "nopass") == 0) {
		u->nopass = true;
		u->n_passwords = 0;
		return 0;
	}
	if (says_nothing(word))
		return 0;
	if (*word == '#')
		return take_password(p, u, word + 1);
	if (strncasecmp(word, "cert=", 5) == 0)
		return take_cert(p, u, word + 5);
	if (*word == '~' || strncasecmp(word, "%R~", 3) == 0)
		return take_key(p, u, word + (*word == '~' ? 1 : 3), *word != '~');
	if (strncasecmp(word, "%RW~", 4) == 0 || strcasecmp(word, "allkeys") == 0)
		return take_key(p, u, *word == '%' ? word + 4 : "*", false);
	if (*word == '+' || *word == '-' || strcasecmp(word, "allcommands") == 0 ||
		strcasecmp(word, "nocommands") == 0)
		return take_group(p, u, word, number);
	return refuse_word(p, word, number);
}

static int take_name(const struct parse *p, struct acl_user *u, const char *name)
{
	size_t bytes = strlen(name);
	if (bytes > ACL_NAME_MAX_BYTES)
		return refuse(p, "a user's name has at most %d characters", ACL_NAME_MAX_BYTES);
	for (const char *c = name; *c != '\0'; c++)
		if (*c < '!' || *c > '~' || *c == '/' || *c == '"' || *c == '\'')
			return refuse(p,
				"a user's name has letters, digits and signs of ASCII, but "
				"no / and no quotation marks");
	memcpy(u->name, name, bytes);
	u->name_bytes = (uint8_t)bytes;
	const struct acl_user *same = acl_find(p->acl, bytes_str(name));
	return same == NULL ? 0 : refuse(p, "user %s is in line %u already", name, same->line);
}

/* ---- lines ---- */

static char *next_word(char **rest)
{
	char *word;
	do
		word = strsep(rest, " \t\v\f");
	while (word != NULL && *word == '\0');
	return word;
}

static int take_line(const struct parse *p, char *line)
{
	char *word = next_word(&line);
	unsigned number = 2;
	if (word == NULL || *word == '#')
		return 0;
	if (strcasecmp(word, "user") != 0)
		return refuse(p, "a line begins with `user NAME`, or with # for a comment");
	struct acl_user *u = &p->acl->users[p->acl->n_users];
	word = next_word(&line);
	if (word == NULL)
		return refuse(p, "no name stands behind `user`");
	u->line = p->line;
	int r = take_name(p, u, word);
	while (r == 0 && (word = next_word(&line)) != NULL)
		r = take_word(p, u, word, ++number);
	if (r != 0)
		return r;
	bool by_password = u->nopass || u->n_passwords > 0;
	if (u->cert != NULL && by_password)
		return refuse(p,
			"user %s has cert=, and with it no password: leave out nopass and #, or "
			"name "
			"another user for them",
			u->name);
	if (u->on && u->cert == NULL && !by_password)
		return refuse(p,
			"user %s is on and has no password: add # and what `locker password` "
			"prints, or say off",
			u->name);
	p->acl->n_users++;
	return 0;
}

/* What editors leave in a text and nobody sees: a byte order mark, and blanks that do not break. */
static int clean(const struct parse *p, char *text, size_t bytes)
{
	if (bytes >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0))
		return refuse(p, "the file is in UTF-16: save it as UTF-8 text");
	if (memchr(text, '\0', bytes) != NULL)
		return refuse(p, "there is a NUL byte in the file: save it as UTF-8 text");
	if (bytes >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0)
		memset(text, ' ', 3);
	for (char *c = text; (c = strstr(c, "\u00a0")) != NULL;)
		memset(c, ' ', 2);
	return 0;
}

/* Ends of any system: LF, CR LF or CR. */
static char *next_line(char **rest)
{
	char *line = *rest;
	if (line == NULL)
		return NULL;
	char *end = line + strcspn(line, "\r\n");
	*rest = *end == '\0' ? NULL : end + (end[0] == '\r' && end[1] == '\n' ? 2 : 1);
	*end = '\0';
	return line;
}

static unsigned count_lines(const char *text)
{
	unsigned n = 1;
	for (; *text != '\0'; text++)
		n += *text == '\n' || *text == '\r';
	return n;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(((const struct acl_user *)a)->name, ((const struct acl_user *)b)->name);
}

static int settle(struct parse *p)
{
	struct acl *acl = p->acl;
	struct buf all;
	uint8_t digest[SHA256_BYTES];
	char hex[SHA256_HEX_BYTES + 1];
	bool anybody = false;
	p->line = 0;
	for (unsigned i = 0; i < acl->n_users; i++)
		anybody |= acl->users[i].on;
	if (!anybody)
		return refuse(p, "no user is on, so nobody could log in: is this the right file?");
	qsort(acl->users, acl->n_users, sizeof *acl->users, compare_names);
	buf_init(&all, 0);
	for (unsigned i = 0; i < acl->n_users; i++) {
		if (!acl_describe(&acl->users[i], &all) || buf_append(&all, "\n", 1) != 0) {
			buf_fini(&all);
			(void)refuse(p, "out of memory");
			return -ENOMEM;
		}
	}
	sha256_of(bytes_of(all.data, all.len), digest);
	buf_fini(&all);
	sha256_hex(digest, hex);
	memcpy(acl->digest, hex, sizeof acl->digest - 1);
	const struct acl_user *user = acl_find(acl, bytes_str("default"));
	acl->fallback = user != NULL && user->on && user->nopass ? user : NULL;
	return 0;
}

static int take_text(struct parse *p, size_t bytes)
{
	struct acl *acl = p->acl;
	char *rest = acl->text;
	int r = clean(p, acl->text, bytes);
	if (r != 0)
		return r;
	unsigned lines = count_lines(acl->text);
	acl->users = calloc(lines < ACL_USERS_MAX ? lines : ACL_USERS_MAX + 1, sizeof *acl->users);
	if (acl->users == NULL) {
		(void)refuse(p, "out of memory");
		return -ENOMEM;
	}
	for (char *line; r == 0 && (line = next_line(&rest)) != NULL;) {
		p->line++;
		r = take_line(p, line);
		if (r == 0 && acl->n_users > ACL_USERS_MAX)
			r = refuse(p, "there are more than %d users", ACL_USERS_MAX);
	}
	return r == 0 ? settle(p) : r;
}

int acl_parse(const char *text, size_t bytes, const char *name, struct acl **ret, char *why,
	size_t why_bytes)
{
	struct parse p = {.name = name, .why = why, .why_bytes = why_bytes};
	*ret = NULL;
	if (bytes > ACL_FILE_MAX_BYTES)
		return refuse(&p, "the file is larger than %d bytes", ACL_FILE_MAX_BYTES);
	p.acl = calloc(1, sizeof *p.acl);
	if (p.acl != NULL)
		p.acl->text = malloc(bytes + 1);
	if (p.acl == NULL || p.acl->text == NULL) {
		acl_free(p.acl);
		(void)refuse(&p, "out of memory");
		return -ENOMEM;
	}
	if (bytes > 0)
		memcpy(p.acl->text, text, bytes);
	p.acl->text[bytes] = '\0';
	int r = take_text(&p, bytes);
	if (r == 0)
		*ret = p.acl;
	else
		acl_free(p.acl);
	return r;
}

int acl_read(const char *path, struct acl **ret, char *why, size_t why_bytes)
{
	struct parse p = {.name = path, .why = why, .why_bytes = why_bytes};
	char *text = malloc(ACL_FILE_MAX_BYTES + 1);
	FILE *f = text == NULL ? NULL : fopen(path, "re");
	size_t bytes = f == NULL ? 0 : fread(text, 1, ACL_FILE_MAX_BYTES + 1, f);
	int error = f == NULL || ferror(f) ? errno : 0;
	*ret = NULL;
	if (f != NULL)
		(void)fclose(f);
	if (error != 0)
		(void)refuse(&p, "%s", strerror(error));
	int r = error != 0 ? -error : acl_parse(text, bytes, path, ret, why, why_bytes);
	free(text);
	return r;
}

void acl_free(struct acl *acl)
{
	if (acl == NULL)
		return;
	free(acl->users);
	free(acl->text);
	free(acl);
}
