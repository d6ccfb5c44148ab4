/* A build without OpenSSL: no context can be made, so there is never a connection. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "tls/tls.h"

bool tls_is_built(void)
{
	return false;
}

static struct tls_context *refuse(char *why)
{
	(void)snprintf(why, TLS_WHY_BYTES, "built without OpenSSL, so there is no TLS");
	return NULL;
}

struct tls_context *tls_server_new(const struct tls_server *files, char *why)
{
	return refuse(why);
}

struct tls_context *tls_client_new(const struct tls_client *files, char *why)
{
	return refuse(why);
}

struct tls_context *tls_nodes_new(const struct tls_nodes *files, char *why)
{
	return refuse(why);
}

struct tls_context *tls_context_ref(struct tls_context *c)
{
	return c;
}

void tls_context_unref(struct tls_context *c)
{
}

struct tls_dates tls_own_dates(const struct tls_context *c)
{
	return (struct tls_dates){};
}

bool tls_complete_chain(struct tls_context *next, const struct tls_context *old)
{
	return false;
}

bool tls_chain_is_stale(const struct tls_context *next, const struct tls_context *old)
{
	return false;
}

uint32_t tls_secret_id(const struct tls_context *c, unsigned which)
{
	return 0;
}

int tls_rsa_bits(const struct tls_context *c)
{
	return 0;
}

struct tls_dates tls_crl_dates(const struct tls_context *c)
{
	return (struct tls_dates){};
}

unsigned tls_cas_without_crl(const struct tls_context *c)
{
	return 0;
}

struct tls_dates tls_ca_dates(const struct tls_context *c)
{
	return (struct tls_dates){};
}

struct tls *tls_accept(struct tls_context *c, int fd)
{
	return NULL;
}

struct tls *tls_dial(struct tls_context *c, int fd, const char *name)
{
	return NULL;
}

struct tls *tls_dial_node(struct tls_context *c, int fd, uint8_t node)
{
	return NULL;
}

void tls_free(struct tls *t)
{
}

int tls_handshake(struct tls *t)
{
	return -ENOSYS;
}

ssize_t tls_read(struct tls *t, void *p, size_t n)
{
	return -ENOSYS;
}

ssize_t tls_write(struct tls *t, const void *p, size_t n)
{
	return -ENOSYS;
}

void tls_end(struct tls *t)
{
}

size_t tls_names(const struct tls *t, char *ret, size_t bytes)
{
	return 0;
}

bool tls_is_resumed(const struct tls *t)
{
	return false;
}

bool tls_has_answered(const struct tls *t)
{
	return false;
}

short tls_wants(const struct tls *t)
{
	return 0;
}

const char *tls_why(const struct tls *t)
{
	return "";
}

bool tls_is_node(const struct tls *t, uint8_t node)
{
	return false;
}

const char *tls_node_why(struct tls *t)
{
	return "";
}

void tls_detach(struct tls *t)
{
}

bool tls_socket_failed(const struct tls *t)
{
	return false;
}

void tls_bring(struct tls *t, const void *p, size_t n)
{
}

/* Nobody can have a connection to ask about. */
struct buf *tls_out(struct tls *t)
{
	abort();
}

void tls_rest(struct tls *t)
{
}
