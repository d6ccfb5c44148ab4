/* TLS towards the nodes: the files, the names, and the bytes of a connection with or without it. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>

#include "client/internal.h"

enum { CACERT, CERT, KEY, FILES };
enum { DOUBT_EVERY_MS = 5000 }; /* extensions wait while the CAs of a machine are read */

struct encryption {
	struct path *paths[FILES]; /* NULL: none */
	bool is_pipe[FILES];       /* read once: a second open may wait for ever */
	struct stat seen[FILES];
	struct stat
		refused[FILES]; /* were no good. Tried again each second: they may become valid */
	time_t refused_s;
	bool is_doubted;
	int64_t next_doubt_ns;
	char *server_name;
	bool insecure;
	struct tls_context *context; /* NULL: never could it be made */
	char why[TLS_WHY_BYTES];
};

/* ---- what the program asks for ---- */

bool encryption_wanted(const struct locker_security *s)
{
	return s->tls || s->insecure || s->cacert || s->cert || s->key || s->server_name;
}

static bool is_path(const char *path)
{
	return !path || *path != '\0';
}

static bool makes_sense(const struct locker_security *s)
{
	return is_path(s->cacert) && is_path(s->cert) && is_path(s->key) &&
	       is_path(s->server_name) && !s->cert == !s->key && !(s->insecure && s->cacert) &&
	       (!s->server_name || strlen(s->server_name) < ADDRESS_MAX_BYTES);
}

void encryption_free(struct encryption *e)
{
	if (!e)
		return;
	for (size_t i = 0; i < FILES; i++)
		free(e->paths[i]);
	free(e->server_name);
	tls_context_unref(e->context);
	free(e);
}

/* False: out of memory. */
static bool copy(const char *path, struct path **ret)
{
	*ret = path ? path_new(path) : NULL;
	return !path || *ret;
}

enum locker_outcome encryption_new(const struct locker_security *s, struct encryption **ret)
{
	if (!makes_sense(s))
		return LOCKER_USAGE;
	struct encryption *e = calloc(1, sizeof *e);

	if (!e)
		return LOCKER_MEMORY;
	e->insecure = s->insecure;
	e->server_name = s->server_name ? strdup(s->server_name) : NULL;
	if (!copy(s->cacert, &e->paths[CACERT]) || !copy(s->cert, &e->paths[CERT]) ||
		!copy(s->key, &e->paths[KEY]) || (s->server_name && !e->server_name)) {
		encryption_free(e);
		return LOCKER_MEMORY;
	}
	*ret = e;
	return LOCKER_OK;
}

/* ---- files ---- */

static bool is_same(const struct stat *a, const struct stat *b)
{
	return a->st_dev == b->st_dev && a->st_ino == b->st_ino && a->st_size == b->st_size &&
	       a->st_mtim.tv_sec == b->st_mtim.tv_sec && a->st_mtim.tv_nsec == b->st_mtim.tv_nsec;
}

static bool is_good_now(const struct tls_context *context)
{
	struct tls_dates d = tls_own_dates(context);
	int64_t now_s = time(NULL);

	return d.from <= now_s && now_s < d.until;
}

/* After a chroot() the CAs of the machine are gone, and OpenSSL takes that for no error. */
static bool is_worse(const struct tls_context *made, const struct tls_context *old, bool changed)
{
	if (!changed && tls_ca_dates(made).until == 0)
		return true;
	return is_good_now(old) && !is_good_now(made);
}

static bool is_refused(const struct encryption *e, const struct stat now[FILES])
{
	for (size_t i = 0; i < FILES; i++)
		if (!e->is_pipe[i] && !is_same(&now[i], &e->refused[i]))
			return false;
	return e->context && e->refused_s == time(NULL);
}

void encryption_doubt(struct encryption *e, int64_t now_ns)
{
	if (now_ns < e->next_doubt_ns)
		return;
	e->is_doubted = true;
	e->next_doubt_ns = now_ns + DOUBT_EVERY_MS * NS_PER_MS;
}

const char *encryption_prepare(struct encryption *e)
{
	struct stat now[FILES] = {};
	bool changed = !e->context, is_doubted = e->is_doubted;

	e->is_doubted = false;
	if (!e->context && (e->is_pipe[CACERT] || e->is_pipe[CERT] || e->is_pipe[KEY]))
		return e->why;
	for (size_t i = 0; i < FILES; i++) {
		if (e->paths[i] && stat(path_now(e->paths[i]), &now[i]) < 0)
			now[i] = (struct stat){};
		else if (e->paths[i])
			e->is_pipe[i] = S_ISFIFO(now[i].st_mode) || S_ISCHR(now[i].st_mode);
		changed |= !e->is_pipe[i] && !is_same(&now[i], &e->seen[i]);
	}
	if ((!changed && !is_doubted) || is_refused(e, now))
		return NULL;
	if (!e->context && e->is_pipe[KEY] && now[KEY].st_dev == now[CERT].st_dev &&
		now[KEY].st_ino == now[CERT].st_ino) {
		(void)snprintf(e->why, sizeof e->why, "certificate and key need a pipe each");
		return e->why;
	}
	const struct tls_client files = {.cacert = path_now(e->paths[CACERT]),
		.cert = path_now(e->paths[CERT]),
		.key = path_now(e->paths[KEY]),
		.insecure = e->insecure,
		.resume = true,
		.shown = e->is_pipe[CERT] || e->is_pipe[KEY] ? e->context : NULL,
		.believed = e->is_pipe[CACERT] ? e->context : NULL};
	struct tls_context *made = tls_client_new(&files, e->why);
	/* A certificate and its key come one after the other: what was good goes on until then. */
	if (!made && !e->context)
		return e->why;
	if (!made || (e->context && is_worse(made, e->context, changed))) {
		tls_context_unref(made);
		memcpy(e->refused, now, sizeof now);
		e->refused_s = time(NULL);
		return NULL;
	}
	if (e->context)
		(void)tls_complete_chain(made, e->context);
	tls_context_unref(e->context);
	e->context = made;
	memcpy(e->seen, now, sizeof now);
	return NULL;
}

/* ---- a connection ---- */

bool encryption_begin(struct conn *conn)
{
	const struct locker_client *c = conn->client;
	const struct encryption *e = c->encryption;
	char address[ADDRESS_MAX_BYTES], *host = address, *port;

	(void)snprintf(address, sizeof address, "%s",
		e->server_name ? e->server_name : c->nodes[conn->node].address);
	if (!e->server_name)
		(void)address_split(address, &host, &port);
	/* Neither the interface of an IPv6 address nor the dot of the root is part of the name. */
	host[strcspn(host, "%")] = '\0';
	size_t n = strlen(host);
	if (n > 1 && host[n - 1] == '.')
		host[n - 1] = '\0';
	conn->tls = tls_dial(e->context, conn->fd, host);
	return conn->tls != NULL;
}

void encryption_end(struct conn *conn)
{
	if (!conn->tls)
		return;
	tls_end(conn->tls);
	tls_free(conn->tls);
	conn->tls = NULL;
	conn->tls_wants_write = false;
}

const char *conn_error(const struct conn *conn, int error)
{
	return error == -EPROTO && conn->tls ? tls_why(conn->tls) : strerror(-error);
}

int conn_handshake(struct conn *conn)
{
	int r = tls_handshake(conn->tls);

	conn->tls_wants_write = r == -EAGAIN && tls_wants(conn->tls) == POLLOUT;
	return r;
}

ssize_t conn_read(struct conn *conn, void *p, size_t n)
{
	if (conn->tls) {
		ssize_t done = tls_read(conn->tls, p, n);
		conn->tls_wants_write = done == -EAGAIN && tls_wants(conn->tls) == POLLOUT;
		return done;
	}
	for (;;) {
		ssize_t done = recv(conn->fd, p, n, 0);
		if (done >= 0 || errno != EINTR)
			return done < 0 ? -errno : done;
	}
}

ssize_t conn_write(struct conn *conn, const void *p, size_t n)
{
	if (conn->tls)
		return tls_write(conn->tls, p, n);
	for (;;) {
		ssize_t done = send(conn->fd, p, n, MSG_NOSIGNAL);
		if (done >= 0 || errno != EINTR)
			return done < 0 ? -errno : done;
	}
}
