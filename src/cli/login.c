#include "login.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

#include "pipe_copy.h"

enum { SECRET_MAX_BYTES = 512, NODE_MAX_BYTES = 256 };

static struct {
	const char *user, *file;
	bool ask;
	struct locker_security security; /* all zero: nobody, and no TLS */
	char secret[SECRET_MAX_BYTES + 1];
	char host[NODE_MAX_BYTES];
} login;

static const struct {
	const char *name;
	const char **value;
} values[] = {{"--user", &login.user}, {"--passfile", &login.file},
	{"--cacert", &login.security.cacert}, {"--cert", &login.security.cert},
	{"--key", &login.security.key}, {"--sni", &login.security.server_name}};

static const struct {
	const char *name;
	bool *is_set;
} switches[] = {{"--askpass", &login.ask}, {"--tls", &login.security.tls},
	{"--insecure", &login.security.insecure}};

int login_option(int n, char **words, int *i, char *why, size_t why_bytes)
{
	const char *word = words[*i];

	if (strcmp(word, "--pass") == 0 || strcmp(word, "--password") == 0) {
		(void)snprintf(why, why_bytes,
			"a password on the command line is seen by all users of this machine: use "
			"--askpass, --passfile or LOCKER_AUTH");
		return -1;
	}
	for (size_t k = 0; k < sizeof switches / sizeof *switches; k++) {
		if (strcmp(word, switches[k].name) == 0) {
			*switches[k].is_set = true;
			return 1;
		}
	}
	for (size_t k = 0; k < sizeof values / sizeof *values; k++) {
		if (strcmp(word, values[k].name) != 0)
			continue;
		if (*i + 1 == n || *words[*i + 1] == '\0') {
			(void)snprintf(why, why_bytes, "%s needs a value", word);
			return -1;
		}
		*values[k].value = words[++*i];
		return 1;
	}
	return 0;
}

/* USER:PASSWORD, or a PASSWORD alone. A name has no colon here, a password may. */
static void take_variable(const char *text)
{
	const char *colon = strchr(text, ':');

	login.security.password = colon ? colon + 1 : text;
	if (!colon || colon == text || login.user)
		return;
	(void)snprintf(login.secret, sizeof login.secret, "%.*s", (int)(colon - text), text);
	login.security.user = login.secret;
}

static bool is_one_file(const char *a, const char *b)
{
	struct stat x, y;

	return a && b && stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev &&
	       x.st_ino == y.st_ino;
}

/* One pipe for certificate and key is left to the library, which refuses it. */
static int copy_pipes(struct locker_security *s, char *why, size_t why_bytes)
{
	static struct pipe_copy copies[3];
	const char **paths[] = {&s->cacert, &s->cert, &s->key};
	size_t n = is_one_file(s->cert, s->key) ? 1 : 3;

	for (size_t i = 0; i < n; i++) {
		const char *reason = pipe_copy_take(&copies[i], paths[i]);

		if (reason) {
			(void)snprintf(why, why_bytes, "cannot read %s: %s", *paths[i], reason);
			return -1;
		}
	}
	return 0;
}

static int settle_tls(char *why, size_t why_bytes)
{
	struct locker_security *s = &login.security;
	const char *variable = getenv("LOCKER_CACERT");

	if (!s->cert != !s->key) {
		(void)snprintf(why, why_bytes, "--cert and --key go together: name both files");
		return -1;
	}
	if (s->insecure && s->cacert) {
		(void)snprintf(why, why_bytes,
			"--insecure believes every node, --cacert only some: leave one of them "
			"out");
		return -1;
	}
	if (!s->insecure && !s->cacert && variable && *variable)
		s->cacert = variable;
	return copy_pipes(s, why, why_bytes);
}

/* Without its end. False: there is none, or it is too long. */
static bool read_line(FILE *from, char *ret, size_t bytes)
{
	if (!fgets(ret, (int)bytes, from))
		return false;
	size_t n = strcspn(ret, "\r\n");
	bool whole = ret[n] != '\0' || n + 1 < bytes;
	ret[n] = '\0';
	return whole;
}

/* A pipe can be read once, and `elect` makes a client for each term. A regular file is left to the
 * library, which reads it for each connection. */
static int settle_file(char *why, size_t why_bytes)
{
	struct stat st;

	if (stat(login.file, &st) != 0 || S_ISREG(st.st_mode)) {
		login.security.password_file = login.file;
		return 0;
	}
	FILE *pipe = fopen(login.file, "re");
	if (pipe)
		(void)setvbuf(pipe, NULL, _IONBF, 0); /* what follows the line is for others */
	bool has_line = pipe && read_line(pipe, login.secret, sizeof login.secret);
	if (pipe)
		(void)fclose(pipe);
	login.security.password = login.secret + (memcmp(login.secret, "\xef\xbb\xbf", 3) ? 0 : 3);
	if (has_line && *login.security.password != '\0')
		return 0;
	(void)snprintf(why, why_bytes, "--passfile: no password can be read from %s", login.file);
	return -1;
}

int login_settle(char *why, size_t why_bytes)
{
	const char *variable = getenv("LOCKER_AUTH");

	if (settle_tls(why, why_bytes) < 0)
		return -1;
	if (login.ask && login.file) {
		(void)snprintf(why, why_bytes, "--askpass and --passfile: one of them is enough");
		return -1;
	}
	login.security.user = login.user;
	if (login.ask) {
		if (!secret_ask("password: ", false, login.secret, sizeof login.secret) ||
			*login.secret == '\0') {
			(void)snprintf(why, why_bytes, "--askpass: no password was given");
			return -1;
		}
		login.security.password = login.secret;
	} else if (login.file) {
		return settle_file(why, why_bytes);
	} else if (variable && *variable) {
		take_variable(variable);
	} else if (login.user) {
		(void)snprintf(why, why_bytes,
			"--user needs a password: --askpass, --passfile FILE, or the variable "
			"LOCKER_AUTH");
		return -1;
	}
	return 0;
}

enum locker_outcome login_apply(struct locker_client *client)
{
	static const struct locker_security nothing;

	return memcmp(&login.security, &nothing, sizeof nothing) == 0
		       ? LOCKER_OK
		       : locker_client_secure(client, &login.security);
}

void login_by_number(struct locker_client *client)
{
	struct locker_security *s = &login.security;
	char *host = login.host;

	if (s->server_name || (!s->tls && !s->cacert && !s->cert))
		return;
	locker_client_node(client, host, sizeof login.host);
	char *end = host[0] == '[' ? strchr(host, ']') : strrchr(host, ':');
	if (end)
		*end = '\0';
	s->server_name = host + (host[0] == '[');
}

static struct {
	int fd;
	struct termios before;
} muted;

static void unmute_and_die(int number)
{
	(void)tcsetattr(muted.fd, TCSAFLUSH, &muted.before);
	(void)signal(number, SIG_DFL);
	(void)raise(number);
}

static bool read_muted(FILE *tty, const char *prompt, char *ret, size_t bytes)
{
	struct termios quiet = muted.before;

	muted.fd = fileno(tty);
	sighandler_t on_interrupt = signal(SIGINT, SIG_IGN);
	if (on_interrupt != SIG_IGN)
		(void)signal(SIGINT, unmute_and_die);
	quiet.c_lflag &= ~(tcflag_t)ECHO;
	(void)tcsetattr(muted.fd, TCSAFLUSH, &quiet);
	(void)fputs(prompt, tty);
	(void)fflush(tty);
	bool ok = read_line(tty, ret, bytes);
	(void)fputs("\n", tty);
	(void)tcsetattr(muted.fd, TCSAFLUSH, &muted.before);
	(void)signal(SIGINT, on_interrupt);
	return ok;
}

bool secret_ask(const char *prompt, bool piped, char *ret, size_t bytes)
{
	FILE *tty = piped && !isatty(STDIN_FILENO) ? NULL : fopen("/dev/tty", "r+e");

	if (!tty) {
		(void)setvbuf(stdin, NULL, _IONBF, 0); /* what follows the line is for others */
		return read_line(stdin, ret, bytes);
	}
	bool ok = tcgetattr(fileno(tty), &muted.before) == 0 ? read_muted(tty, prompt, ret, bytes)
							     : read_line(tty, ret, bytes);
	(void)fclose(tty);
	return ok;
}
