/* Who the client says that it is: the words that a greeting has more for that. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/internal.h"

enum { SECRET_MAX_BYTES = 512 };

struct credentials {
	char *user;
	char *password; /* NULL: read it from the file each time */
	struct path *password_file;
	const char *unreadable; /* why a pipe gave no password; it is not opened again */
};

static bool is_word(const char *text)
{
	return text && *text != '\0' && strlen(text) <= SECRET_MAX_BYTES;
}

/* A later version may give these a meaning: what it is asked for must not be passed over here. */
static bool makes_sense(const struct locker_security *s)
{
	for (size_t i = 0; i < sizeof s->reserved / sizeof *s->reserved; i++)
		if (s->reserved[i])
			return false;
	for (size_t i = 0; i < sizeof s->reserved_bools; i++)
		if (s->reserved_bools[i])
			return false;
	if (!s->user && !s->password && !s->password_file)
		return encryption_wanted(s);
	return (!s->user || is_word(s->user)) && !s->password != !s->password_file &&
	       (!s->password || is_word(s->password)) &&
	       (!s->password_file || *s->password_file != '\0');
}

void credentials_free(struct credentials *k)
{
	if (!k)
		return;
	if (k->password)
		explicit_bzero(k->password, strlen(k->password));
	free(k->user);
	free(k->password);
	free(k->password_file);
	free(k);
}

/* A pipe may bring it in parts. */
static ssize_t read_line(int fd, char *to, size_t room)
{
	size_t used = 0;
	ssize_t n = 1;

	while (n > 0 && used < room && !memchr(to, '\n', used)) {
		do
			n = read(fd, to + used, room - used);
		while (n < 0 && errno == EINTR);
		used += n > 0 ? (size_t)n : 0;
	}
	return n < 0 ? n : (ssize_t)used;
}

/* The first line, however its end was written. NULL, or what is wrong with the file. */
static const char *read_password(const char *path, char ret[SECRET_MAX_BYTES + 1])
{
	int fd;

	do /* a named pipe waits for its writer */
		fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
	while (fd < 0 && errno == EINTR);
	ssize_t n = fd < 0 ? -1 : read_line(fd, ret, SECRET_MAX_BYTES + 1);
	int error = errno;

	if (fd >= 0)
		close(fd);
	if (n < 0)
		return strerror(error);
	size_t used = (size_t)n;
	size_t from = used >= 3 && memcmp(ret, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
	size_t bytes = 0;
	while (from + bytes < used && ret[from + bytes] != '\n' && ret[from + bytes] != '\r')
		bytes++;
	if (bytes == 0)
		return "its first line is empty";
	if (from + bytes > SECRET_MAX_BYTES)
		return "its first line is too long";
	memmove(ret, ret + from, bytes);
	ret[bytes] = '\0';
	return NULL;
}

/* As in `--passfile <(vault ...)`: it can be read only once, and each connection needs it. What is
 * wrong with it the greeting tells. False: out of memory. */
static bool keep_what_is_no_file(struct credentials *k)
{
	char read[SECRET_MAX_BYTES + 1];
	struct stat st;

	if (!k->password_file || stat(path_now(k->password_file), &st) < 0 || S_ISREG(st.st_mode))
		return true;
	k->unreadable = read_password(path_now(k->password_file), read);
	if (k->unreadable)
		return true;
	k->password = strdup(read);
	explicit_bzero(read, sizeof read);
	return k->password != NULL;
}

enum locker_outcome credentials_new(const struct locker_security *s, struct credentials **ret)
{
	if (!makes_sense(s))
		return LOCKER_USAGE;
	if (!s->password && !s->password_file)
		return LOCKER_OK;
	struct credentials *k = calloc(1, sizeof *k);

	if (!k)
		return LOCKER_MEMORY;
	k->user = strdup(s->user ? s->user : "default");
	k->password = s->password ? strdup(s->password) : NULL;
	k->password_file = s->password_file ? path_new(s->password_file) : NULL;
	if (!k->user || (!k->password && !k->password_file) || !keep_what_is_no_file(k)) {
		credentials_free(k);
		return LOCKER_MEMORY;
	}
	*ret = k;
	return LOCKER_OK;
}

const char GREETING_NO_MEMORY[] = "out of memory";

const char *credentials_greet(const struct credentials *k, const char *name, struct buf *out)
{
	char read[SECRET_MAX_BYTES + 1];
	const char *password = k ? k->password : NULL, *why = NULL;
	struct bytes words[7] = {bytes_str("HELLO"), bytes_str("3")};
	size_t n = 2;

	if (k && !k->password) {
		why = k->unreadable ? k->unreadable
				    : read_password(path_now(k->password_file), read);
		password = read;
	}
	if (why)
		return why;
	if (k) {
		words[n++] = bytes_str("AUTH");
		words[n++] = bytes_str(k->user);
		words[n++] = bytes_str(password);
	}
	if (name) {
		words[n++] = bytes_str("SETNAME");
		words[n++] = bytes_str(name);
	}
	if (resp_command(out, n, words) < 0)
		why = GREETING_NO_MEMORY;
	explicit_bzero(read, sizeof read);
	return why;
}

static bool begins_with(struct bytes error, const char *words)
{
	return error.len >= strlen(words) && memcmp(error.p, words, strlen(words)) == 0;
}

bool credentials_refused(struct bytes error)
{
	return begins_with(error, "WRONGPASS ") || begins_with(error, "NOAUTH ");
}

struct bytes credentials_advice(struct bytes error)
{
	if (!begins_with(error, "NOAUTH HELLO "))
		return error;
	return bytes_str(
		"NOAUTH this node serves only clients that log in: give a user and a password");
}
