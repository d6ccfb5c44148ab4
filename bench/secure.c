#include "secure.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>

enum { PATIENCE_MS = 10000, HOST_BYTES = 256 };

struct tls_context *secure_new(const struct load_config *cfg, char *why, size_t why_bytes)
{
	const struct tls_client files = {.cacert = cfg->cacert, .cert = cfg->cert, .key = cfg->key};
	char text[TLS_WHY_BYTES];
	struct tls_context *c = tls_client_new(&files, text);

	if (!c)
		(void)snprintf(why, why_bytes, "%s", text);
	return c;
}

/* Of "HOST:PORT" or "[v6]:PORT". */
static void host_of(const char *address, char ret[HOST_BYTES])
{
	bool bracket = *address == '[';
	const char *end = strrchr(address, bracket ? ']' : ':');

	address += bracket;
	(void)snprintf(ret, HOST_BYTES, "%.*s",
		(int)(end ? (size_t)(end - address) : strlen(address)), address);
}

struct tls *secure_dial(
	struct tls_context *c, int fd, const char *address, char *why, size_t why_bytes)
{
	char host[HOST_BYTES];

	host_of(address, host);
	struct tls *t = tls_dial(c, fd, host);
	int r = t ? -EAGAIN : -ENOMEM;
	while (r == -EAGAIN) {
		r = tls_handshake(t);
		struct pollfd p = {.fd = fd, .events = tls_wants(t)};
		if (r == -EAGAIN && poll(&p, 1, PATIENCE_MS) == 0)
			r = -ETIMEDOUT;
	}
	if (r == 0)
		return t;
	(void)snprintf(why, why_bytes, "no TLS with %s: %s", address,
		r == -EPROTO ? tls_why(t) : strerror(-r));
	tls_free(t);
	return NULL;
}
