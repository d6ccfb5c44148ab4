/* The file with the secret of a cluster, and the keys that are made of it. */
#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/sha256.h"
#include "tls/secret.h"
#include "tls/tls.h"

enum {
	FILE_MAX_BYTES = 8192,
	SECRET_MIN_BYTES = 32, /* a shorter one can be guessed by whoever sees a handshake */
	SECRET_MAX_BYTES = 512,
};

struct place {
	const char *path;
	unsigned line; /* 0: all of the file */
	char *why;
};

[[gnu::format(printf, 2, 3)]] static bool refuse(const struct place *at, const char *format, ...)
{
	char text[TLS_WHY_BYTES / 2];
	char line[16] = "";
	va_list args;
	va_start(args, format);
	(void)vsnprintf(text, sizeof text, format, args);
	va_end(args);
	if (at->line > 0)
		(void)snprintf(line, sizeof line, ":%u", at->line);
	(void)snprintf(at->why, TLS_WHY_BYTES, "%.170s%s: %s", at->path, line, text);
	return false;
}

/* ---- keys: HKDF (RFC 5869) with SHA-256, and no salt ---- */

static_assert((int)SECRET_KEY_BYTES == (int)SHA256_BYTES, "a key is a digest");

static void keyed_digest(const uint8_t key[SECRET_KEY_BYTES], uint8_t pad, struct bytes text,
	uint8_t ret[SHA256_BYTES])
{
	uint8_t block[SHA256_BLOCK_BYTES];
	struct sha256 s;
	for (unsigned i = 0; i < sizeof block; i++)
		block[i] = i < SECRET_KEY_BYTES ? key[i] ^ pad : pad;
	sha256_init(&s);
	sha256_add(&s, bytes_of(block, sizeof block));
	sha256_add(&s, text);
	sha256_end(&s, ret);
	OPENSSL_cleanse(block, sizeof block);
}

/* RFC 2104. That of OpenSSL allocates, and may fail in the middle of a handshake. */
static void hmac(
	const uint8_t key[SECRET_KEY_BYTES], const void *p, size_t n, uint8_t ret[SECRET_KEY_BYTES])
{
	enum { INNER_PAD = 0x36, OUTER_PAD = 0x5c };
	uint8_t inner[SHA256_BYTES];
	keyed_digest(key, INNER_PAD, bytes_of(p, n), inner);
	keyed_digest(key, OUTER_PAD, bytes_of(inner, sizeof inner), ret);
	OPENSSL_cleanse(inner, sizeof inner);
}

void secret_key(const struct secret *s, const char *purpose, uint8_t ret[SECRET_KEY_BYTES])
{
	char info[256];
	/* \1: the first block, and the only one. */
	int n = snprintf(info, sizeof info, "%s\1", purpose);
	CHECK(n > 0 && (size_t)n < sizeof info);
	hmac(s->root, info, (size_t)n, ret);
}

static void take_secret(struct secret *s, const char *text, size_t bytes)
{
	static const uint8_t salt[SECRET_KEY_BYTES];
	uint8_t id[SECRET_KEY_BYTES];
	hmac(salt, text, bytes, s->root);
	secret_key(s, "locker: name of the secret", id);
	for (unsigned i = 0; i < SECRET_ID_BYTES / 2; i++)
		(void)snprintf(&s->id[2 * (size_t)i], 3, "%02x", id[i]);
	uint32_t first =
		(uint32_t)id[0] << 24 | (uint32_t)id[1] << 16 | (uint32_t)id[2] << 8 | id[3];
	s->short_id = first != 0 ? first : 1;
}

/* ---- the file ---- */

static bool is_blank(char ch)
{
	return ch == ' ' || ch == '\t' || ch == '\r';
}

/* One line, without its end. */
static bool take_line(struct secrets *s, const struct place *at, const char *p, size_t n)
{
	size_t bytes = 0;
	while (n > 0 && is_blank(p[0])) {
		p++;
		n--;
	}
	if (n == 0 || p[0] == '#')
		return true;
	while (bytes < n && !is_blank(p[bytes])) {
		if (p[bytes] <= ' ' || p[bytes] > '~')
			return refuse(at, "a secret has letters, digits and signs of ASCII only: "
					  "`locker secret` makes one");
		bytes++;
	}
	size_t rest = bytes;
	while (rest < n && is_blank(p[rest]))
		rest++;
	if (rest < n && p[rest] != '#')
		return refuse(at, "there is a blank inside: a line has one secret, and # in front "
				  "of a comment");
	if (bytes < SECRET_MIN_BYTES || bytes > SECRET_MAX_BYTES)
		return refuse(at,
			"this secret has %zu characters, and %d to %d are allowed: `locker secret` "
			"makes one",
			bytes, SECRET_MIN_BYTES, SECRET_MAX_BYTES);
	if (s->n == SECRETS_MAX)
		return refuse(at, "a third secret: the first is used, the second is accepted too, "
				  "so take out what is no longer used");
	take_secret(&s->v[s->n++], p, bytes);
	return true;
}

static bool take_text(struct secrets *s, struct place *at, const char *p, size_t n)
{
	if (n >= 3 && memcmp(p, "\xef\xbb\xbf", 3) == 0) {
		p += 3;
		n -= 3;
	}
	if (memchr(p, '\0', n) != NULL)
		return refuse(at, "this is no plain text (it may be UTF-16): save it as UTF-8");
	for (at->line = 1; n > 0; at->line++) {
		const char *end = memchr(p, '\n', n);
		size_t bytes = end != NULL ? (size_t)(end - p) : n;
		if (!take_line(s, at, p, bytes))
			return false;
		bytes += end != NULL;
		p += bytes;
		n -= bytes;
	}
	at->line = 0;
	return s->n > 0 || refuse(at, "there is no secret in it: `locker secret` makes one");
}

/* A node reads it again while it runs, and must not wait for whoever writes into a pipe. */
static ssize_t read_file(const struct place *at, char *to, size_t room)
{
	struct stat st;
	int fd = open(at->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	if (fd < 0 || fstat(fd, &st) != 0) {
		int error = errno;
		(void)refuse(at, "%s%s", strerror(error),
			error == EACCES ? ": let the user that this node runs as read it" : "");
		if (fd >= 0)
			(void)close(fd);
		return -1;
	}
	ssize_t n = S_ISREG(st.st_mode) ? read(fd, to, room) : -1;
	if (n < 0)
		(void)refuse(at, "%s",
			S_ISREG(st.st_mode) ? strerror(errno)
					    : "this is no regular file, which can be read again");
	(void)close(fd);
	return n;
}

bool secrets_read(const char *path, struct secrets *ret, char *why)
{
	char text[FILE_MAX_BYTES + 1];
	struct place at = {.path = path, .why = why};
	ssize_t n = read_file(&at, text, sizeof text);
	*ret = (struct secrets){};
	bool good = n >= 0 && (n <= FILE_MAX_BYTES ||
				      refuse(&at, "this is too long for a file with a secret"));
	good = good && take_text(ret, &at, text, (size_t)n);
	OPENSSL_cleanse(text, sizeof text);
	return good;
}
