/* `locker password`: a password, and what the file of users has for it. `locker secret`: what the
 * nodes of a cluster know. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "acl/acl.h"
#include "base/sha256.h"
#include "login.h"
#include "programs.h"

enum {
	RANDOM_BYTES = 32,
	TEXT_BYTES = 43, /* of them, six bits a character */
	ASKED_MAX_BYTES = 512,
};

/* These need no quotation marks in a shell, nor escapes in a URL. */
static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static bool make_one(char ret[TEXT_BYTES + 1])
{
	uint8_t random[RANDOM_BYTES + 1] = {};

	if (getrandom(random, RANDOM_BYTES, 0) != RANDOM_BYTES)
		return false;
	for (unsigned i = 0; i < TEXT_BYTES; i++) {
		unsigned bit = 6 * i;
		unsigned two = (unsigned)random[bit / 8] << 8 | random[bit / 8 + 1];
		ret[i] = digits[two >> (10 - bit % 8) & 63];
	}
	ret[TEXT_BYTES] = '\0';
	return true;
}

/* After `>>FILE`: its last line may lack an end, and would swallow the new one. */
static void begin_line(void)
{
	struct stat st;
	char last = '\0';

	if (fstat(STDOUT_FILENO, &st) != 0 || !S_ISREG(st.st_mode) || st.st_size == 0)
		return;
	int fd = open("/proc/self/fd/1", O_RDONLY | O_CLOEXEC);
	if (fd >= 0) {
		(void)!pread(fd, &last, 1, st.st_size - 1);
		(void)close(fd);
	}
	if (last != '\n')
		putchar('\n');
}

/* Alone on stdout, for `>>users.acl`. */
static int print_user(const char *user, const char *hex, const char *password)
{
	char line[ACL_NAME_MAX_BYTES + SHA256_HEX_BYTES + 32], why[256];
	struct acl *acl = NULL;
	int n = snprintf(line, sizeof line, "user %s on #%s ~* +@all\n", user, hex);

	if (n < 0 || (size_t)n >= sizeof line || strpbrk(user, " \t\r\n") != NULL)
		return usage_error("the name of a user has at most 31 bytes, and no blanks");
	if (acl_parse(line, (size_t)n, "USER", &acl, why, sizeof why) != 0)
		return usage_error(why);
	acl_free(acl);
	if (password)
		fprintf(stderr, "the password of %s, which is shown this once: %s\n", user,
			password);
	begin_line();
	fputs(line, stdout);
	return STATUS_DONE;
}

/* @user: whose it is, or NULL. */
static int print(const struct options *o, const char *user, const char *password, bool made)
{
	uint8_t digest[SHA256_BYTES];
	char hex[SHA256_HEX_BYTES + 1];

	sha256_of(bytes_str(password), digest);
	sha256_hex(digest, hex);
	if (user && !o->json)
		return print_user(user, hex, made ? password : NULL);
	if (o->json && made)
		printf("{\"outcome\":\"ok\",\"reply\":{\"password\":\"%s\",\"hash\":\"#%s\"}}\n",
			password, hex);
	else if (o->json)
		printf("{\"outcome\":\"ok\",\"reply\":{\"hash\":\"#%s\"}}\n", hex);
	else
		printf("%s%s#%s\n", made ? password : "", made ? "\n" : "", hex);
	return STATUS_DONE;
}

static int ask_for_one(const struct options *o, const char *user)
{
	char once[ASKED_MAX_BYTES + 1], again[ASKED_MAX_BYTES + 1];

	if (!secret_ask("password: ", true, once, sizeof once) || *once == '\0')
		return usage_error("no password was given, or one of more than 512 bytes");
	if (isatty(STDIN_FILENO) &&
		(!secret_ask("once more: ", true, again, sizeof again) || strcmp(once, again) != 0))
		return usage_error("these were two different ones");
	fputs("locker: a password that somebody can think of falls to whoever reads the file: "
	      "`locker password` makes a better one\n",
		stderr);
	return print(o, user, once, false);
}

int password_program(const struct options *o, int n, char **words)
{
	char password[TEXT_BYTES + 1];
	bool asks = n > 0 && strcmp(words[0], "--ask") == 0;
	const char *user = n > asks ? words[asks] : NULL;

	if (n > asks + 1 || (user && user[0] == '-'))
		return usage_error("usage: locker password " PASSWORD_USAGE);
	if (asks)
		return ask_for_one(o, user);
	if (!make_one(password))
		return usage_error("the kernel has no random numbers");
	return print(o, user, password, true);
}

/* It is usually written by `>`, with the rights that the shell gives to any file. */
static bool others_can_read_it(void)
{
	struct stat st;

	return fstat(STDOUT_FILENO, &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & S_IROTH) != 0;
}

int secret_program(const struct options *o, int n, char **words)
{
	char secret[TEXT_BYTES + 1];

	if (n > 0)
		return usage_error("usage: locker secret >FILE");
	if (!make_one(secret))
		return usage_error("the kernel has no random numbers");
	if (others_can_read_it())
		fputs("locker: every user of this machine can read that file: chmod 600, or 640 "
		      "with "
		      "the group of the nodes\n",
			stderr);
	begin_line();
	if (o->json)
		printf("{\"outcome\":\"ok\",\"reply\":{\"secret\":\"%s\"}}\n", secret);
	else
		puts(secret);
	return STATUS_DONE;
}
